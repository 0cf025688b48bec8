//! Operations on consumer groups and their committed offsets.
//!
//! Kafka clients connect to a group's coordinator themselves, and any other broker rejects their
//! requests with `NOT_COORDINATOR`. The operations that the REST API offers are forwarded to the
//! coordinator; see `forwarding`.

mod access;
mod beyond_end;
mod classic;
mod consumer_heartbeat;
mod coordinator;
mod describe;
mod incidents;
mod lag;
mod list;
mod metrics;
mod offsets;
mod partitions;
mod streams;
mod unread;

#[cfg(test)]
mod access_test;
#[cfg(test)]
mod groups_test;

use std::sync::Arc;

use parking_lot::Mutex;
use trimaran_broker_cluster::peer::PeerClient;
use trimaran_broker_cluster::peer::routing::PartitionRouter;
use trimaran_broker_coordinators::groups::GroupCoordinators;
use trimaran_broker_coordinators::transactions::TransactionCoordinators;

use crate::forwarding::Forwarder;
use crate::metadata::BrokerMetadata;
use crate::security::Authorizer;
use crate::topics::TopicOps;

pub(crate) use access::caller_identity;
pub use classic::{GroupSender, JoinGroup, JoinOutcome, SyncGroup};
pub use consumer_heartbeat::ConsumerGroupHeartbeat;
pub(crate) use coordinator::client_identity;
pub use coordinator::{CoordinatorKind, parse_group_id, parse_group_id_allowing_empty};
pub(crate) use describe::resolve_ids;
pub use describe::{AssignedTopic, DescribedGroup, DescribedMember};
pub(crate) use lag::lag_in_records;
pub use lag::{MeasureLag, PartitionLag};
pub(crate) use list::{is_listed, share_group_state};
pub use metrics::UnreadScans;
pub(crate) use metrics::query_leaders;
pub use offsets::{ClearOffsets, ListOffsets, OffsetCommitRequest, OffsetFetchRequest, SetOffsets};
pub use partitions::{PartitionResults, TopicEntries};
pub(crate) use partitions::{RequestedPartitions, reject_partitions};
pub use trimaran_broker_coordinators::groups::http_consumers::incidents::CountIncidents;
// These types are part of the operations' signatures.
pub use trimaran_coordinator::{
    ClassicLeave, Client, CommitOptions, CommittedOffset, Committer, GroupId, GroupKind,
    GroupState, InstanceId, Join, MemberEpoch, MemberId, OffsetToCommit,
};

pub use trimaran_broker_coordinators::groups::{DeleteGroup, DescribeGroup};

/// The types in the signatures of the operations on streams groups.
pub mod streams_types {
    pub use trimaran_coordinator::{
        CopartitionGroup, Endpoint, EndpointPartitions, InternalTopic, StatusCode,
        StreamsGroupDescription, StreamsHeartbeat, StreamsHeartbeatReply, StreamsMemberDescription,
        Subtopology, SubtopologyId, Task, TaskId, TaskOffsets, TaskRole, Tasks, Topology,
    };
}

/// The operations on consumer groups.
#[derive(Debug, Clone)]
pub struct GroupOps {
    pub metadata: Arc<BrokerMetadata>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub forwarder: Arc<Forwarder>,
    pub(crate) topics: Arc<TopicOps>,
    pub(crate) router: Arc<PartitionRouter>,
    pub(crate) peers: PeerClient,
    pub(crate) group_coordinators: Arc<GroupCoordinators>,
    pub(crate) transaction_coordinators: Arc<TransactionCoordinators>,
    /// The metrics page's cache of the timestamps of the records that groups will read next.
    pub(crate) unread_scans: Arc<Mutex<UnreadScans>>,
    /// The findings of the last check of the committed offsets.
    pub(crate) offsets_beyond_end: Arc<Mutex<beyond_end::OffsetsBeyondEnd>>,
}
