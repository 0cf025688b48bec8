//! Operations on records: produce, fetch, follow, search, offset queries and deletion.
//!
//! Clients are of two kinds. One kind finds each partition's leader itself and exchanges finished
//! batches, so this broker serves it from its own replicas or redirects it. The other kind sends
//! and receives single records through any broker, which routes them to and from the leader.

mod delete;
pub mod errors;
pub mod fetch;
pub mod follow;
pub mod json;
mod many;
mod offsets;
pub mod produce;
mod read;
mod search;
mod slow_reads;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use trimaran_broker_cluster::peer::routing::{PartitionRouter, RoutingError};
use trimaran_data_plane::codec_work::CodecWork;
use trimaran_data_plane::replicas::Replicas;

use self::produce::Sticky;
use self::slow_reads::SlowReads;
use crate::ReplicaSelector;
use crate::leaders::Leaders;
use crate::memory::MemoryBudgets;
use crate::metadata::BrokerMetadata;
use crate::schemas::SchemaOps;
use crate::security::{Authorizer, SecurityOps};
use crate::topics::TopicOps;
use crate::traffic::Traffic;
use crate::transactions::TransactionOps;

pub use delete::{DeleteBefore, DeleteRecords};
pub(crate) use many::{CollectedRecords, PartitionCursor, PartitionRanges, ReadOptions};
pub use offsets::{
    AuthorizedTopic, ListedOffset, OffsetQuery, OffsetReader, OffsetSpec, ReplicaAddress,
};
pub use read::{PartitionRead, ReadPosition, ReadStart, RecordPage};
pub use trimaran_commit_log::FileRange;
pub use trimaran_data_plane::partition::PartitionRecords;

/// The operations on records.
#[derive(Debug, Clone)]
pub struct RecordOps {
    pub(crate) metadata: Arc<BrokerMetadata>,
    pub(crate) leaders: Arc<Leaders>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) security: Arc<SecurityOps>,
    pub(crate) topics: Arc<TopicOps>,
    pub(crate) schemas: Arc<SchemaOps>,
    pub(crate) transactions: Arc<TransactionOps>,
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) router: Arc<PartitionRouter>,
    pub(crate) codecs: CodecWork,
    pub(crate) memory: Arc<MemoryBudgets>,
    pub(crate) traffic: Arc<Traffic>,
    pub(crate) request_timeout: Duration,
    pub(crate) replica_selector: ReplicaSelector,
    pub(crate) is_zero_copy_enabled: bool,
    /// The limit on the records in one response to a Kafka consumer.
    pub(crate) fetch_bytes_max: usize,
    pub(crate) file_settings: Arc<BTreeMap<String, String>>,
    /// One permit for each open produce stream.
    pub(crate) streams: Arc<Semaphore>,
    /// Tracks the current partition for records without a key.
    pub(crate) sticky: Arc<Sticky>,
    pub(crate) followers: Arc<follow::Followers>,
    pub(crate) slow_reads: Arc<SlowReads<Result<PartitionRecords, RoutingError>>>,
}
