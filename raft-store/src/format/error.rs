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
    /// A build newer than this one wrote the value.
    #[error("format version {found} is not known, the newest known is {known}")]
    Version {
        /// The version of the stored value.
        found: u8,
        /// The newest version of this build.
        known: u8,
    },
    /// The checksum does not match.
    #[error("checksum {found:08x} where {computed:08x} was expected")]
    Checksum {
        /// The stored sum.
        found: u32,
        /// The sum of the bytes.
        computed: u32,
    },
    /// A field has an invalid value.
    #[error("invalid {field}: {value}")]
    Field {
        /// The field's name.
        field: &'static str,
        /// Its value.
        value: u64,
    },
    /// The application's codec failed.
    #[error(transparent)]
    App(#[from] CodecError),
}
