//! [`FormatError`]: errors in encoding or decoding stored values.

use crate::app_codec::CodecError;

/// The reason why a stored value is invalid.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    /// The value ends before its last field.
    #[error("truncated value: {needed} more bytes needed, {left} left")]
    Short {
        /// Bytes that the next field needs.
        needed: usize,
        /// Bytes that remain.
        left: usize,
    },
    /// Bytes follow the last field.
    #[error("{0} bytes follow the last field")]
    Trailing(usize),
    /// The value was written by a newer release.
    #[error("unsupported format version {found}, the newest supported is {known}")]
    Version {
        /// The version of the stored value.
        found: u8,
        /// The newest version that this release supports.
        known: u8,
    },
    /// The checksum does not match.
    #[error("checksum mismatch: stored {found:08x}, computed {computed:08x}")]
    Checksum {
        /// The stored checksum.
        found: u32,
        /// The checksum computed from the bytes.
        computed: u32,
    },
    /// A field has an invalid value.
    #[error("invalid {field}: {value}")]
    Field {
        /// The field's name.
        field: &'static str,
        /// The invalid value.
        value: u64,
    },
    /// The application's codec failed.
    #[error(transparent)]
    App(#[from] CodecError),
}
