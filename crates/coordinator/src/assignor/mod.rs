//! The server-side partition assignors.
//!
//! Both assignors are deterministic, and assign each partition to exactly one subscriber of its
//! topic.

mod range;
mod uniform;

#[cfg(test)]
mod assignor_test;

use trimaran_types::{PartitionIndex, TopicId, TopicIdPartition};

use crate::records::Partitions;
use crate::{InstanceId, MemberId};

/// A server-side assignment strategy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum AssignorName {
    /// Balances partitions across all topics and moves as few as possible. If racks are known, it
    /// prefers members in the rack of a replica.
    #[default]
    Uniform,
    /// Splits each topic into ranges. For topics with the same subscribers and partition count,
    /// partitions with the same index go to the same member.
    Range,
}

impl AssignorName {
    /// Every assignor.
    pub const ALL: [Self; 2] = [Self::Uniform, Self::Range];

    /// Returns the name by which clients select the assignor.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    /// Returns the assignor called `name`.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|assignor| assignor.as_str() == name)
    }
}

/// A topic whose partitions are to be assigned.
#[derive(Debug, Clone)]
pub(crate) struct TopicToAssign<'a> {
    pub(crate) topic_id: TopicId,
    /// The replica racks of each partition, empty if they are unknown.
    pub(crate) partitions: Vec<Vec<&'a str>>,
}

/// A member as the assignors see it.
#[derive(Debug, Clone)]
pub(crate) struct MemberSpec<'a> {
    pub(crate) member: &'a MemberId,
    pub(crate) instance: Option<&'a InstanceId>,
    pub(crate) rack: Option<&'a str>,
    /// The subscribed topics, as ascending indexes into the topic list.
    pub(crate) topics: &'a [usize],
    /// The previous target assignment.
    pub(crate) target: &'a Partitions,
}

/// Returns each member's target assignment, in the order of `members`.
pub(crate) fn assign(
    assignor: AssignorName,
    topics: &[TopicToAssign<'_>],
    members: &[MemberSpec<'_>],
) -> Vec<Partitions> {
    let owners = match assignor {
        AssignorName::Uniform => uniform::owners(topics, members),
        AssignorName::Range => range::owners(topics, members),
    };
    let mut assigned = vec![Partitions::new(); members.len()];
    for (topic, owners) in topics.iter().zip(owners) {
        for (partition, owner) in (0..).zip(owners) {
            if let Some(partitions) = owner.and_then(|owner| assigned.get_mut(owner)) {
                let partition = PartitionIndex(partition);
                partitions.insert(TopicIdPartition {
                    topic_id: topic.topic_id,
                    partition,
                });
            }
        }
    }
    assigned
}

/// Returns, for each topic, the indexes of its subscribers in ascending order.
fn subscribers(topics: usize, members: &[MemberSpec<'_>]) -> Vec<Vec<usize>> {
    let mut subscribers = vec![Vec::new(); topics];
    for (index, member) in members.iter().enumerate() {
        for topic in member.topics {
            subscribers[*topic].push(index);
        }
    }
    subscribers
}
