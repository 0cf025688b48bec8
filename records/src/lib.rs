//! Records: how they lie in batches, how batches are compressed, and which partition a key belongs to.
//!
//! A batch is the unit that producers send, logs keep, replicas copy and consumers read. Everybody who
//! makes, opens or judges one does it here: listeners, log, coordinators and tools. Pure: bytes come in, bytes
//! and errors go out.

mod compression;
mod partitioner;
mod record_batch;
mod timestamp_bounds;
mod validation;

pub use compression::{
    Codec, CompressError, DecompressError, DecompressLimits, PlainRecords, TopicCompression,
    UnknownCompressionType, compress, decompress, decompression_effort,
};
pub use partitioner::{murmur2, partition_of_key};
pub use record_batch::{
    Attributes, BASE_OFFSET_BYTES, BATCH_HEADER_BYTES, BatchBuilder, BatchError, BatchHeader,
    BatchProducer, BatchTooLarge, Compression, EndMarker, FilteredBatch, HeaderView, HeaderViews,
    LOG_OVERHEAD, Record, RecordBatch, RecordHeader, RecordIter, RecordSummary, RecordView,
    RecordViews, ScanError, Split, TimestampType, TransactionEnd, VarintError, put_varint,
    put_varlong, read_varint, read_varlong, scan_records, split, stamp_in_place, varint_bytes,
    varlong_bytes,
};
pub use timestamp_bounds::{TimestampBounds, TimestampOutOfBounds};
pub use validation::{
    ProducedBatch, RecordFault, RecordRules, RejectedRecord, ValidationError, validate_batch,
    validate_forwarded_batch,
};
