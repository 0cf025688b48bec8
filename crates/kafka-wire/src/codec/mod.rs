//! The wire encoding: big-endian fields in message order.
//!
//! Newer versions of a message are *flexible* (KIP-482): lengths are varints, and each struct ends
//! with tagged fields. The reader and the writer track which encoding applies, so one codec
//! handles both.

mod field;
mod frame;
mod message;
mod reader;
mod records;
#[cfg(any(test, feature = "samples"))]
pub(crate) mod sample;
mod secret_bytes;
mod writer;

pub use field::Codec;
pub(crate) use field::{Struct, encode_empty};
pub use frame::{Frame, Gap};
pub(crate) use message::messages;
pub use reader::{DecodeError, Reader};
pub use records::Records;
pub use secret_bytes::SecretBytes;
pub use writer::Writer;
