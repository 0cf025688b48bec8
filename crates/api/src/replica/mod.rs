//! The messages that brokers exchange on the inter-node listener.

pub mod append_stream;
mod fenced;
pub mod fetch_stream;
pub mod frame;
mod leaderships;
mod queries;
pub mod read_stream;
mod transaction;

pub use fenced::FencedBrokers;
pub use leaderships::{LeadershipsQuery, LeadershipsResponse};
pub use queries::{
    ABORTED, AppendQuery, DeleteRecordsQuery, DeleteRecordsResponse, HIGH_WATERMARK, LAST_STABLE,
    LEADER_EPOCH, LOG_START, OffsetsQuery, REPLICA_FETCH_PROTOCOL,
};
pub use transaction::{MissingMarker, RunningTransactionsQuery, TransactionPartition};
pub use trimaran_types::replica::{
    AbortedRange, AppendCondition, AppendResponse, DivergingEpoch, FetchPartition,
    FetchPartitionResult, IncrementalFetchRequest, Isolation, OffsetAndTimestamp, PartitionOffsets,
    ReadBounds, ReadQuery, ReplicaEnd, ReplicaFetchRequest, ReplicaFetchResponse, ReplicaSize,
    RequiredAcks, TimestampQuery, UnknownIsolation,
};
