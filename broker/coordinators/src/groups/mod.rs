//! The group coordinators of this broker, and the `__consumer_offsets` topic that stores their
//! state.
//!
//! The group protocols are implemented in the `coordinator` crate. This module connects them to the
//! log and adds the consumers that clients use over HTTP. The tasks that own the topic's partitions
//! are in `runtime`.
//!
//! Reading order: `shard` (the groups of one partition); the requests to it in `classic`,
//! `members`, `streams`, `offsets` and `inspection`; `transactional` (offsets in transactions);
//! `access` (ACLs); `http_consumers`; `queues` (share groups).

mod access;
mod classic;
mod config;
pub mod http_consumers;
mod inspection;
mod members;
mod metrics;
mod offsets;
pub mod queues;
mod shard;
mod streams;
pub mod transactional;

use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_security::acl::AclPolicy;
use trimaran_types::TopicName;

use crate::runtime;

#[cfg(test)]
mod instances_test;

pub use access::ClientIdentity;
pub use classic::{ClassicHeartbeat, RemoveMembers};
pub use config::GroupsConfig;
pub use http_consumers::{
    CommittedPosition, ConsumerName, ConsumerPosition, ConsumerSettings, ConsumerSubscription,
    HTTP_HOST, OffsetReset, PositionToCommit, ReadPlan, StreamEvent,
};
pub use inspection::{
    DeleteGroup, DescribeGroup, GroupSnapshot, ListGroups, ListTopicReaders, SnapshotGroup,
    SnapshotGroups, ensure_none_rejected,
};
pub use members::{ConsumerHeartbeat, HeartbeatSubscription, RemoveTopicOwners};
pub use metrics::{ConsumerLag, GroupCounts, GroupMetrics, LagDetail};
pub use offsets::{
    CommitOffsets, DeleteOffsets, FetchOffsets, RestoreOffsets, RewindGroup, StoredOffsets,
    WithoutMembers,
};
pub use runtime::{CoordinationError, OFFSETS_TOPIC};
pub use shard::Shard;
pub use streams::{DescribeStreamsGroup, ListStalledStreamsGroups};

/// The coordinators of consumer groups on this broker.
pub type GroupCoordinators = runtime::Coordinators<Shard>;

/// The location of a group's coordinator.
pub type GroupCoordinatorLocation = runtime::CoordinatorLocation<Shard>;

/// A handle for sending requests to the task that owns one partition's groups.
pub type CoordinatorHandle = runtime::Handle<Shard>;

impl GroupCoordinators {
    /// Returns the group configuration.
    pub const fn config(&self) -> &GroupsConfig {
        &self.shared().config
    }

    /// Makes all coordinators enforce ACLs in the decisions that they make by themselves. Only the
    /// first call takes effect.
    pub fn enforce_acls(&self, policy: &AclPolicy) {
        self.shared().policy.get_or_init(|| policy.clone());
    }

    /// Returns the background tasks that the share groups have started.
    pub fn queue_tasks(&self) -> &queues::TaskQueue {
        &self.shared().queue_tasks
    }

    /// Returns this broker's group counters.
    pub const fn counts(&self) -> &GroupCounts {
        &self.shared().counts
    }
}

/// Returns `__consumer_offsets` from `image`, if the topic exists.
pub fn offsets_topic(image: &MetadataImage) -> Option<&TopicImage> {
    let name = TopicName::new(OFFSETS_TOPIC).expect("a valid name");
    image.topics.by_name(&name)
}
