//! The group coordinators of this broker, and the `__consumer_offsets` topic that stores their
//! state.
//!
//! The group protocols are implemented in the `coordinator` crate. This module connects them to the
//! log and adds the consumers that clients use over HTTP. The tasks that own the topic's partitions
//! are in `runtime`.
//!
//! Reading order: `shard` (the groups of one partition); the requests to it in `classic`,
//! `members`, `offsets` and `inspection`; `transactional` (offsets in transactions);
//! `access` (ACLs); `http_consumers`; `queues` (share groups).

mod access;
mod classic;
mod config;
pub(crate) mod http_consumers;
mod inspection;
mod members;
mod metrics;
mod offsets;
pub(crate) mod queues;
mod shard;
pub(crate) mod transactional;

use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_security::acl::AclPolicy;
use trimaran_types::TopicName;

use crate::coordinators::runtime;

#[cfg(test)]
mod instances_test;

pub(crate) use access::ClientIdentity;
pub(crate) use classic::{ClassicHeartbeat, RemoveMembers};
pub(crate) use config::GroupsConfig;
pub(crate) use http_consumers::{
    CommittedPosition, ConsumerName, ConsumerSettings, ConsumerSubscription, HTTP_HOST,
    OffsetReset, PositionToCommit, ReadPlan, ReadPosition, RecordFormat,
};
pub(crate) use inspection::{
    DeleteGroup, DescribeGroup, GroupSnapshot, ListGroups, SnapshotGroup, SnapshotGroups,
    ensure_none_rejected,
};
pub(crate) use members::{ConsumerHeartbeat, SubscriptionChange};
pub(crate) use metrics::{ConsumerLag, GroupCounts, GroupMetrics};
pub(crate) use offsets::{CommitOffsets, DeleteOffsets, FetchOffsets, StoredOffsets};
pub(crate) use runtime::{CoordinationError, OFFSETS_TOPIC};
pub(crate) use shard::Shard;

/// The coordinators of consumer groups on this broker.
pub(crate) type Coordinators = runtime::Coordinators<Shard>;

/// The location of a group's coordinator.
pub(crate) type Coordinator = runtime::CoordinatorLocation<Shard>;

/// A handle for sending requests to the task that owns one partition's groups.
pub(crate) type CoordinatorHandle = runtime::Handle<Shard>;

impl Coordinators {
    /// Returns the group configuration.
    pub(crate) const fn config(&self) -> &GroupsConfig {
        &self.shared().config
    }

    /// Makes all coordinators enforce ACLs in the decisions that they make by themselves. Only the
    /// first call takes effect.
    pub(crate) fn enforce_acls(&self, policy: &AclPolicy) {
        self.shared().policy.get_or_init(|| policy.clone());
    }

    /// Returns the background tasks that the share groups have started.
    pub(crate) fn queue_tasks(&self) -> &queues::TaskQueue {
        &self.shared().queue_tasks
    }

    /// Returns this broker's group counters.
    pub(crate) const fn counts(&self) -> &GroupCounts {
        &self.shared().counts
    }
}

/// Returns `__consumer_offsets` from `image`, if the topic exists.
pub(crate) fn offsets_topic(image: &MetadataImage) -> Option<&TopicImage> {
    let name = TopicName::new(OFFSETS_TOPIC).expect("a valid name");
    image.topics.by_name(&name)
}
