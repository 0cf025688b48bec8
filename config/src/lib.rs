//! A node's configuration file: TOML under Kafka's dotted names, or a Java properties file.
//!
//! TOML's dotted keys and tables are one and the same here: `broker.session.timeout.ms = 1500` and
//! `[broker.session]` with `timeout.ms = 1500` set the same key. A key that nobody asks for is an
//! error that names its nearest neighbour, or what Kafka's setting is here, so that a typing mistake
//! never runs as a default.

mod address;
mod directory;
mod error;
mod flatten;
mod kafka;
mod properties;
mod settings;
mod text;
mod unit;
mod unlimited;
mod values;

pub use address::{Address, InvalidAddress};
pub use directory::directory_advice;
pub use error::{ConfigError, UnknownKey};
pub use settings::Settings;
pub use unit::without_unit;
