//! Encodes and decodes the MessagePack bodies of messages between nodes. A body is one value, with
//! field names.
//!
//! A generic function that is never inlined is compiled by the first crate that uses it with a type, and
//! the crates that depend on that one reuse the code.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// An error in encoding or decoding a body.
#[derive(Debug, thiserror::Error)]
pub enum BodyError {
    /// The value has no MessagePack form.
    #[error("cannot encode the body: {0}")]
    Encode(#[source] rmp_serde::encode::Error),
    /// The bytes are not the expected message.
    #[error("cannot decode the body: {0}")]
    Decode(#[source] rmp_serde::decode::Error),
}

/// Encodes `value` as MessagePack with field names.
///
/// # Errors
/// Fails if MessagePack cannot represent a part of the value.
#[inline(never)]
pub fn to_msgpack<T: Serialize>(value: &T) -> Result<Vec<u8>, BodyError> {
    rmp_serde::to_vec_named(value).map_err(BodyError::Encode)
}

/// Appends `value` to `output` as MessagePack with field names.
///
/// # Errors
/// Fails if MessagePack cannot represent a part of the value. `output` may then end with a partial
/// encoding.
pub fn append_msgpack<T: Serialize>(value: &T, output: &mut Vec<u8>) -> Result<(), BodyError> {
    rmp_serde::encode::write_named(output, value).map_err(BodyError::Encode)
}

/// Decodes a value from MessagePack.
///
/// # Errors
/// Fails if the bytes do not encode a `T`.
#[inline(never)]
pub fn from_msgpack<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, BodyError> {
    rmp_serde::from_slice(bytes).map_err(BodyError::Decode)
}
