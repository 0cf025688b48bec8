//! The load generator of `trimaran bench` and `make bench`.
//!
//! A [`Load`] keeps one request of each [`Sender`] in flight, or spreads a fixed rate over them, and
//! times the responses. The senders know the protocol.

mod generator;
mod values;

pub use generator::{Load, Measurement, Progress, Sender, histogram};
pub use values::json_records;
