//! The Kafka wire encoding: big-endian fields in message order. Newer versions of a message are
//! *flexible* (KIP-482), which means that lengths are varints and each struct ends with tagged
//! fields. The reader and the writer track which encoding applies, so one function handles both.
//!
//! Trimaran has its own codec because the `kafka-protocol` decoder preallocates memory from
//! untrusted lengths. The tests use that crate as an independent implementation.

mod reader;
mod response;
mod writer;

pub(crate) use reader::{DecodeError, Reader};
pub(crate) use response::Response;
pub(crate) use writer::Writer;
