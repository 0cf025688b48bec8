//! Consumer groups: their coordinators on this broker, and the log that they live in.
//!
//! The groups' rules are in the crate `coordinator`. Here is what carries them out: the topic
//! `__consumer_offsets`, and the consumers that clients reach over HTTP. The tasks that own its partitions are
//! those of `coordination`.
//!
//! Reading order: `shard` (the groups of a partition), `transactional` (their part in transactions),
//! `http_consumers`.

mod classic;
mod config;
mod http_consumers;
mod inspection;
mod members;
mod metrics;
mod shard;
mod transactional;

use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_types::TopicName;

use crate::coordination;

#[cfg(test)]
mod instances_test;

pub use config::GroupsConfig;
pub use coordination::{CoordinationError, partition_of_key as partition_of_group};
pub(crate) use http_consumers::HTTP_HOST;
pub use http_consumers::{
    CommittedPosition, ConsumerName, ConsumerSettings, Interest, Moved, OffsetReset,
    PositionToCommit, ReadPlan, ReadPosition, ReaderId, RecordFormat, Settled,
};
pub use inspection::GroupFacts;
pub use members::SubscriptionChange;
pub use metrics::{Behind, GroupCounts, GroupMetrics};
pub use shard::{Shard, SharedByGroups};
pub use transactional::CommitInTransaction;

/// Kafka's name of the topic that holds the groups.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// The coordinators of consumer groups on this broker.
pub type Coordinators = coordination::Coordinators<Shard>;

/// Where the coordinator of a group is.
pub type Coordinator = coordination::Coordinator<Shard>;

/// The coordinator of one partition's groups, to everybody but its owner.
pub type CoordinatorHandle = coordination::Handle<Shard>;

impl Coordinators {
    /// How groups are kept.
    pub const fn config(&self) -> &GroupsConfig {
        &self.shared().config
    }

    /// What has happened here.
    pub const fn counts(&self) -> &GroupCounts {
        &self.shared().counts
    }
}

/// The groups' topic in an image.
pub fn offsets_topic(image: &MetadataImage) -> Option<&TopicImage> {
    let name = TopicName::new(OFFSETS_TOPIC).expect("a legal name");
    image.topics.by_name(&name)
}
