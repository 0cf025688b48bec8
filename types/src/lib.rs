//! The vocabulary of the cluster: ids, epochs, offsets, error codes, limits, and what replicas are asked.
//!
//! Pure: nothing here touches a clock, a disk, a socket or randomness. Every other crate may name
//! this one; it names none of ours. A word belongs here only when two crates use it.

mod backoff;
mod error_code;
pub mod heartbeat;
pub mod limits;
mod number;
pub mod replica;
mod time;
mod topic_name;
mod topic_partition;
mod uuid_id;

pub use backoff::Backoff;
pub use error_code::KafkaError;
pub use number::{
    BrokerEpoch, BrokerId, ControllerId, LeaderEpoch, MetadataOffset, Offset, PartitionEpoch,
    PartitionIndex, ProducerEpoch, ProducerId, Timestamp,
};
pub use time::MonotonicTime;
pub use topic_name::{InvalidTopicName, TopicName};
pub use topic_partition::{TopicIdPartition, TopicPartition};
pub use uuid_id::{ClusterId, DirectoryId, IncarnationId, InvalidUuidText, TopicId};
