//! Parses a node's configuration file: TOML with Kafka's dotted names, or a Java properties file.
//! Start with `Settings`.
//!
//! Dotted keys and TOML tables are equivalent: `broker.session.timeout.ms = 1500` and
//! `[broker.session]` with `timeout.ms = 1500` set the same key. A key that the node never reads is
//! an error, so a typo cannot silently select a default. The error suggests the closest key. The
//! values of passwords and private keys appear in no error.

mod address;
mod deployment;
mod directory;
mod error;
mod flatten;
pub mod jaas;
mod listener_keys;
mod properties;
mod resources;
mod sensitive;
mod settings;
mod spelling;
mod text;
mod unit;
mod unlimited;
mod values;

pub use address::{Address, InvalidAddress, split_scheme};
pub use deployment::Deployment;
pub use directory::{
    DirectoryRole, IMPORT_MARKER, IMPORT_VARIABLE, UnusableDirectory, check_data_directory,
    directory_advice, sync_parents,
};
pub use error::{ConfigError, UnknownKey};
pub use listener_keys::general_setting;
pub use resources::Resources;
pub use sensitive::is_sensitive;
pub use settings::{LISTENER_PREFIX, Settings, listener_prefix, read_file};
pub use spelling::nearest_key;
pub use unit::without_unit;
