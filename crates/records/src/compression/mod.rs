//! Compresses and decompresses the records of a batch with gzip, snappy, lz4 or zstd, in Kafka's
//! framing.
//!
//! A compressed batch holds its records as one block after the header. [`decompress()`] returns the
//! records, [`compress`] builds the block, and [`TopicCompression`] determines which conversion a
//! topic requires. Validation instead reads the records incrementally through a `DecompressStream`.
//!
//! Decompression returns distinct errors for a block that exceeds [`DecompressLimits`] and for a
//! malformed block, including one with trailing bytes. A length declared in a block is never
//! trusted for allocation: the decoder either calculates the possible output size first or grows
//! its buffer as output is produced.

mod codec;
mod decompress;
mod effort;
mod error;
mod gzip;
mod limits;
mod lz4;
mod lz4_high;
mod output;
mod recode;
mod snappy;
mod stream;
mod topic_compression;
mod zstd;

#[cfg(test)]
mod compression_test;

pub use codec::Codec;
pub use decompress::{PlainRecords, decompress, decompress_bytes};
pub use effort::decompression_effort;
pub use error::{CompressError, DecompressError};
pub use limits::DecompressLimits;
pub use recode::compress;
pub(crate) use stream::DecompressStream;
pub use topic_compression::{TopicCompression, UnknownCompressionType};
