//! Looks up a partition's leader in a metadata image, without any I/O.

use trimaran_metadata::MetadataImage;
use trimaran_types::{BrokerId, TopicIdPartition};

use super::RoutingError;

/// The location of a partition's leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Location {
    /// This broker.
    Local,
    /// Another broker.
    Remote {
        /// The leader's id.
        broker_id: BrokerId,
        /// The leader's inter-node listener, as `host:port`.
        address: String,
    },
}

/// Finds the leader of `partition`, as seen from the broker `local_id`.
///
/// # Errors
/// Returns `UNKNOWN_TOPIC_OR_PARTITION` if the image does not contain the partition, and
/// `LEADER_NOT_AVAILABLE` if it has no leader; the message names the change that caused this.
pub fn locate(
    image: &MetadataImage,
    partition: TopicIdPartition,
    local_id: BrokerId,
) -> Result<Location, RoutingError> {
    let Some(topic) = image.topics.get(partition.topic_id) else {
        return Err(RoutingError::UnknownTopic(partition.topic_id));
    };
    let (topic_name, partition) = (|| topic.name.clone(), partition.partition);
    let Some(state) = topic.partition(partition) else {
        return Err(RoutingError::UnknownPartition {
            topic: topic_name(),
            partition,
        });
    };
    let Some(leader) = state.leader else {
        return Err(RoutingError::NoLeader {
            topic: topic_name(),
            partition,
            since: state.last_change.reason,
        });
    };
    if leader == local_id {
        return Ok(Location::Local);
    }
    match image.brokers.get(leader) {
        Some(registration) => Ok(Location::Remote {
            broker_id: leader,
            address: registration.inter_node_address.clone(),
        }),
        None => Err(RoutingError::LeaderNotRegistered {
            topic: topic_name(),
            partition,
            leader,
        }),
    }
}
