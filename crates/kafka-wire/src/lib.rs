//! The messages of the Kafka protocol and their codecs.
//!
//! Each API has one module, in a folder for its subject, that declares its request and response
//! once: the fields with their versions, defaults and tags. The `messages!` macro derives the
//! codecs from the declarations. [`ApiKey`] lists the APIs and their versions. A server calls
//! [`RequestHeader::decode`], [`RequestHeader::decode_body`] and [`encode_response`].
//!
//! Field names are those of Kafka's message definitions, in snake case. The defaults are Kafka's
//! too, except that every nullable field defaults to `None`.
//!
//! Decoding is safe for untrusted input: it allocates only for bytes that are present, and limits
//! the number of array elements. Decoded records and large encoded ones are not copied. The tests
//! compare the codecs with the `kafka-protocol` crate, which preallocates memory from untrusted
//! lengths and therefore cannot serve clients itself.
//!
//! The crate is pure: it uses no clock, disk, socket or randomness.

mod api_key;
pub mod cluster;
mod codec;
pub mod connection;
mod error_code;
pub mod groups;
mod header;
pub mod records;
pub mod security;
pub mod settings;
pub mod share;
pub mod telemetry;
pub mod topics;
pub mod transactions;

pub use api_key::{AnyRequest, ApiKey, ApiRequest};
#[cfg(any(test, feature = "samples"))]
pub use codec::sample::{Inflation, limit_usage};
pub use codec::{Codec, DecodeError, Frame, Gap, Reader, Records, SecretBytes, Writer};
pub use error_code::ErrorCode;
pub use header::{
    RequestHeader, ResponseHeader, decode_request, decode_response, encode_request, encode_response,
};

#[cfg(test)]
mod reference_test;
