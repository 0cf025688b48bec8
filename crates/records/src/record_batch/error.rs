//! [`BatchError`]: errors from parsing a record batch.

use super::attributes::Compression;

/// The reason why bytes cannot be read as a record batch.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// The input is shorter than a header, or than the length that the header declares.
    #[error("batch is cut short: {actual_bytes} of {expected_bytes} bytes")]
    Truncated {
        /// The size of the input.
        actual_bytes: usize,
        /// The size of the complete header or batch.
        expected_bytes: usize,
    },
    /// The input continues after the end of the batch.
    #[error("{actual_bytes} bytes where one batch of {expected_bytes} bytes was expected")]
    TrailingBytes {
        /// The size of the input.
        actual_bytes: usize,
        /// The size of the batch.
        expected_bytes: usize,
    },
    /// The length field is out of bounds.
    #[error("batch length {length} is out of bounds")]
    LengthOutOfBounds {
        /// The length field, which does not count the first 12 bytes.
        length: i32,
    },
    /// The batch is not in format v2.
    #[error("batch has magic {magic}, only 2 is supported")]
    UnsupportedMagic {
        /// The magic byte.
        magic: i8,
    },
    /// The attributes contain an unknown compression type.
    #[error("batch attributes {attributes:#06x} name an unknown compression codec")]
    UnknownCompression {
        /// The attribute bits.
        attributes: i16,
    },
    /// The offsets are negative or overflow.
    #[error("batch has base offset {base_offset} and last offset delta {last_offset_delta}")]
    OffsetOutOfBounds {
        /// The base offset field.
        base_offset: i64,
        /// The last offset delta field.
        last_offset_delta: i32,
    },
    /// The record count is inconsistent with the offsets or the batch size.
    #[error(
        "batch counts {count} records in {bytes} bytes with last offset delta {last_offset_delta}"
    )]
    RecordCount {
        /// The record count field.
        count: i32,
        /// The last offset delta field.
        last_offset_delta: i32,
        /// The number of bytes after the header.
        bytes: usize,
    },
    /// The stored checksum does not match the data.
    #[error("batch checksum mismatch: stored {stored:#010x}, computed {computed:#010x}")]
    Checksum {
        /// The checksum field.
        stored: u32,
        /// The CRC-32C computed from the data.
        computed: u32,
    },
    /// The records must be decompressed before they can be read.
    #[error("records are compressed with {}", codec.name())]
    Compressed {
        /// The codec.
        codec: Compression,
    },
    /// A record cannot be parsed.
    #[error("record {number} of the batch is malformed: {what}")]
    MalformedRecord {
        /// The zero-based index of the record in the batch.
        number: u32,
        /// A description of the problem.
        what: &'static str,
    },
}
