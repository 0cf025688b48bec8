//! [`AppCodec`]: the encoding of application-defined data in the store.

use openraft::RaftTypeConfig;

/// Encodes and decodes the application's entry data and nodes.
///
/// The encoding is stored in the log, so implementations must version it. The store verifies
/// checksums, but decoders must still return an error for unexpected bytes and never panic.
pub trait AppCodec<C: RaftTypeConfig>: Clone + Send + Sync + 'static {
    /// Encodes `data` and appends it to `out`.
    ///
    /// # Errors
    /// Fails if the data cannot be encoded.
    fn encode_data(data: &C::D, out: &mut Vec<u8>) -> Result<(), CodecError>;

    /// Decodes the output of [`Self::encode_data`].
    ///
    /// # Errors
    /// Fails if the bytes are not in a format that this release supports.
    fn decode_data(bytes: &[u8]) -> Result<C::D, CodecError>;

    /// Estimates the memory that `data` keeps allocated while it is cached. With `None`, the cache
    /// counts its stored size.
    fn memory_bytes(_data: &C::D) -> Option<usize> {
        None
    }

    /// Encodes `node` and appends it to `out`.
    ///
    /// # Errors
    /// Fails if the node cannot be encoded.
    fn encode_node(node: &C::Node, out: &mut Vec<u8>) -> Result<(), CodecError>;

    /// Decodes the output of [`Self::encode_node`].
    ///
    /// # Errors
    /// Fails if the bytes are not in a format that this release supports.
    fn decode_node(bytes: &[u8]) -> Result<C::Node, CodecError>;
}

/// An error in encoding or decoding application data.
#[derive(Debug, thiserror::Error)]
#[error("{what}: {cause}")]
pub struct CodecError {
    /// What was being encoded or decoded.
    pub what: &'static str,
    /// The codec's error message.
    pub cause: String,
}

impl CodecError {
    /// Creates an error for a failure to encode or decode `what`.
    pub fn new(what: &'static str, cause: impl std::fmt::Display) -> Self {
        Self {
            what,
            cause: cause.to_string(),
        }
    }
}
