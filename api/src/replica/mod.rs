//! Messages of the inter-node listener, between brokers.

pub mod append_stream;
pub mod fetch_stream;
mod leaderships;
mod queries;
mod transaction;

pub use leaderships::{LeadershipsQuery, LeadershipsResponse};
pub use queries::{
    ABORTED, AppendQuery, DeleteRecordsQuery, DeleteRecordsResponse, HIGH_WATERMARK, LAST_STABLE,
    LEADER_EPOCH, LOG_START, OffsetsQuery, REPLICA_FETCH_PROTOCOL,
};
pub use transaction::TransactionPartition;
pub use trimaran_types::replica::{
    Aborted, AppendResponse, DivergingEpoch, FetchPartition, FetchPartitionResult, FetchQuestion,
    Isolation, OffsetAndTimestamp, PartitionOffsets, ReadQuery, ReplicaEnd, ReplicaFetchRequest,
    ReplicaFetchResponse, ReplicaSize, RequiredAcks, TimestampQuery, UnknownIsolation,
};
