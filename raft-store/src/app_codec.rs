//! [`AppCodec`]: the encoding of application-defined data in the store.

use openraft::RaftTypeConfig;

/// Encodes and decodes the application's entry data and nodes.
///
/// The encoding is stored in the log, so implementations must version it. The store verifies
/// checksums, but decoders must still return an error for unexpected bytes and never panic.
pub trait AppCodec<C: RaftTypeConfig>: Clone + Send + Sync + 'static {
    /// Appends the bytes of `data` to `out`.
    ///
    /// # Errors
    /// When the data has no stored form.
    fn encode_data(data: &C::D, out: &mut Vec<u8>) -> Result<(), CodecError>;

    /// Reads back what [`Self::encode_data`] wrote.
    ///
    /// # Errors
    /// When the bytes are not a stored form that this build knows.
    fn decode_data(bytes: &[u8]) -> Result<C::D, CodecError>;

    /// Appends the bytes of `node` to `out`.
    ///
    /// # Errors
    /// When the node has no stored form.
    fn encode_node(node: &C::Node, out: &mut Vec<u8>) -> Result<(), CodecError>;

    /// Reads back what [`Self::encode_node`] wrote.
    ///
    /// # Errors
    /// When the bytes are not a stored form that this build knows.
    fn decode_node(bytes: &[u8]) -> Result<C::Node, CodecError>;
}

/// Why application bytes could not be written or read.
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
