//! Record batch v2, the unit that producers send, logs store, followers replicate and consumers
//! read.
//!
//! The format is identical to Kafka's (KIP-98; `DefaultRecordBatch.java`): a 61-byte header
//! followed by the records. The checksum does not cover the first 17 bytes (base offset, length,
//! leader epoch, magic), so the leader can set the offset and epoch without changing what the
//! producer wrote.
//!
//! All input is untrusted: no count or length read from a batch is used to allocate memory, and no
//! input can cause a panic.

mod attributes;
mod batch;
mod builder;
mod checksum;
mod end_marker;
mod error;
mod fillers;
mod filtered;
mod header;
mod record;
mod record_iter;
mod scan;
mod scan_short;
mod split;
mod varint;

#[cfg(test)]
mod record_batch_test;
#[cfg(test)]
mod rewrite_test;

pub use attributes::{Attributes, Compression, TimestampType};
pub use batch::{RecordBatch, stamp_in_place};
pub use builder::{BatchBuilder, BatchTooLarge};
pub(crate) use checksum::has_valid_checksum;
pub use end_marker::{EndMarker, TransactionEnd};
pub use error::BatchError;
pub use fillers::{OFFSET_SPAN_MAX, fillers};
pub use filtered::FilteredBatch;
pub use header::{BASE_OFFSET_BYTES, BATCH_HEADER_BYTES, BatchHeader, BatchProducer, LOG_OVERHEAD};
pub use record::{HeaderView, HeaderViews, Record, RecordHeader, RecordView};
pub use record_iter::{RecordIter, RecordViews};
pub use scan::{RecordSummary, ScanError, scan_records};
pub use split::{Split, split};
pub use varint::{
    VarintError, put_varint, put_varlong, read_varint, read_varlong, varint_bytes, varlong_bytes,
};
