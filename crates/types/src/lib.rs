//! The basic types of the cluster: ids, epochs, offsets, error codes, limits, and the requests that
//! replicas serve.
//!
//! Start with `number` for [`Offset`] and the epochs, then read [`KafkaError`] and [`replica`].
//!
//! The crate is pure: it uses no clock, disk, socket or randomness. Every other crate may depend on
//! it, and it depends on no other crate of the workspace. A type belongs here only if at least two
//! crates use it.

mod backoff;
mod epoch_starts;
mod error_code;
pub mod heartbeat;
pub mod limits;
mod number;
pub mod offset_ranges;
mod pacer;
mod probation;
pub mod replica;
pub mod schemas;
mod time;
mod topic_name;
mod topic_partition;
mod uuid_id;

pub use backoff::Backoff;
pub use epoch_starts::EpochStarts;
pub use error_code::KafkaError;
pub use number::{
    BrokerEpoch, BrokerId, ControllerId, LeaderEpoch, MetadataOffset, Offset, PartitionEpoch,
    PartitionIndex, ProducerEpoch, ProducerId, Timestamp,
};
pub use pacer::BytePacer;
pub use probation::Probation;
pub use time::MonotonicTime;
pub use topic_name::{
    DIVERGED_INFIX, DIVERGED_SCHEMA_PREFIX, InvalidTopicName, REPLACEMENT_INFIX, TopicName,
    diverged_schema_origin, is_replacement_name, side_topic_origin,
};
pub use topic_partition::{TopicIdPartition, TopicPartition};
pub use uuid_id::{
    ClientInstanceId, ClusterId, DirectoryId, IncarnationId, InvalidUuidText, TopicId,
};
