//! Operations on queues, which Kafka calls share groups.
//!
//! The group's coordinator leases offsets and applies acknowledgements. The broker that the worker
//! contacted reads the leased records from their leaders, so records never pass through the
//! coordinator. HTTP and Kafka workers differ only in how they name their leases.
//!
//! Reading order: `leases` (the calls to the coordinator), `receive`, `reading`, `receipts` and
//! `json_records` (HTTP), `share_sessions`, `share_fetch`, `share_groups` and `share_offsets` (Kafka),
//! `background`, `letters`, `dead_letters`, `redrive`, `seek`, `describe`, `problems`.

mod background;
mod dead_letters;
mod describe;
mod json_records;
mod leases;
mod letters;
mod metrics;
mod problems;
mod reading;
mod receipts;
mod receive;
mod redrive;
mod seek;
mod share_fetch;
mod share_groups;
mod share_offsets;
mod share_sessions;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use trimaran_broker_cluster::peer::routing::PartitionRouter;
use trimaran_broker_coordinators::groups::GroupCoordinators;
use trimaran_data_plane::codec_work::CodecWork;
use trimaran_metadata::{MetadataVersion, ShareGroupSettings};
use trimaran_types::KafkaError;
use trimaran_types::replica::Isolation;

use crate::forwarding::Forwarder;
use crate::groups::{GroupId, GroupOps};
use crate::memory::MemoryBudgets;
use crate::metadata::BrokerMetadata;
use crate::records::RecordOps;
use crate::schemas::SchemaOps;
use crate::security::{Authorizer, SecurityOps};
use crate::topics::TopicOps;
use crate::traffic::Traffic;
use crate::{OpError, OpResult};

pub use describe::DescribeQueue;
pub use json_records::{ReceiveFormat, ReceiveJson};
pub use leases::CorrectLeases;
pub use letters::UnrelatedCounts;
pub use receive::LongPollSlots;
pub use seek::SeekQueue;
pub use share_fetch::{Dispositions, ShareFetch, SharePartitionOutcome, ShareRequest};
pub use share_groups::ShareGroupHeartbeat;
pub use share_offsets::SharePosition;
pub use share_sessions::{PartitionKey, ShareConnection, ShareSessions};

// These types are part of the operations' signatures.
pub use trimaran_broker_coordinators::groups::queues::{Exchange, ReleaseAll, Requeue};
pub use trimaran_coordinator::{DELAY_MS_MAX, Disposition, OffsetRange, ShareMember};

/// The operations on queues.
#[derive(Debug, Clone)]
pub struct QueueOps {
    pub(crate) share_defaults: ShareGroupSettings,
    pub(crate) metadata: Arc<BrokerMetadata>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) forwarder: Arc<Forwarder>,
    pub(crate) security: Arc<SecurityOps>,
    pub(crate) topics: Arc<TopicOps>,
    pub(crate) schemas: Arc<SchemaOps>,
    pub(crate) groups: Arc<GroupOps>,
    pub(crate) records: Arc<RecordOps>,
    pub(crate) router: Arc<PartitionRouter>,
    pub(crate) group_coordinators: Arc<GroupCoordinators>,
    pub(crate) codecs: CodecWork,
    pub(crate) memory: Arc<MemoryBudgets>,
    pub(crate) traffic: Arc<Traffic>,
    pub(crate) request_timeout: Duration,
    /// Limits the workers that wait at the coordinators of their queues.
    pub(crate) long_polls: Arc<LongPollSlots>,
    /// How many records of dead-letter topics are not their queues' letters.
    pub(crate) unrelated_counts: Arc<UnrelatedCounts>,
    /// The share sessions of the Kafka workers that fetch from this broker.
    pub(crate) share_sessions: Arc<Mutex<ShareSessions>>,
}

impl QueueOps {
    /// Fails unless every broker can store queues, and so can take over as their coordinator.
    fn require_queues(&self) -> OpResult<()> {
        let level = self.metadata.with_image(|image| image.metadata_version());
        if level >= MetadataVersion::V6 {
            return Ok(());
        }
        let message = format!(
            "queues need metadata.version 6, but the cluster is at {level}; upgrade every node, \
             then run: trimaran features upgrade"
        );
        Err(OpError::new(KafkaError::UnsupportedVersion, message))
    }

    fn share_settings(&self, group: &GroupId) -> ShareGroupSettings {
        self.metadata
            .with_image(|image| self.share_defaults.for_group(image, group.as_str()))
    }
}

/// Returns the isolation level of a queue's workers. Unless the group sets it, it depends on their protocol.
fn isolation(settings: &ShareGroupSettings, is_http: bool) -> Isolation {
    match settings.is_read_committed.unwrap_or(is_http) {
        true => Isolation::ReadCommitted,
        false => Isolation::ReadUncommitted,
    }
}
