//! Kafka's record batch format, batch compression and the default partitioner.
//!
//! A batch is the unit that producers send, logs store, followers replicate and consumers read.
//! Listeners, the log, coordinators and tools all use this crate to build, parse and validate
//! batches. It performs no I/O.
//!
//! Start with `RecordBatch` (an encoded batch) and `BatchBuilder` in `record_batch`. The
//! `compression` module holds the codecs.

mod compression;
mod partitioner;
mod record_batch;
mod timestamp_bounds;
mod validation;

pub use compression::{
    Codec, CompressError, DecompressError, DecompressLimits, PlainRecords, TopicCompression,
    UnknownCompressionType, compress, decompress, decompress_bytes, decompression_effort,
};
pub use partitioner::{murmur2, partition_for_key};
pub use record_batch::{
    Attributes, BASE_OFFSET_BYTES, BATCH_HEADER_BYTES, BatchBuilder, BatchError, BatchHeader,
    BatchProducer, BatchTooLarge, Compression, EndMarker, FilteredBatch, HeaderView, HeaderViews,
    LOG_OVERHEAD, OFFSET_SPAN_MAX, Record, RecordBatch, RecordHeader, RecordIter, RecordSummary,
    RecordView, RecordViews, ScanError, Split, TimestampType, TransactionEnd, VarintError, fillers,
    put_varint, put_varlong, read_varint, read_varlong, scan_records, split, stamp_in_place,
    varint_bytes, varlong_bytes,
};
pub use timestamp_bounds::{TimestampBounds, TimestampOutOfBounds};
pub use validation::{
    ProducedBatch, RecordFault, RecordRules, RejectedRecord, ValidationError, validate_batch,
    validate_forwarded_batch,
};
