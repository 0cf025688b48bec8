//! [`InvalidRecord`]: the reasons why a record cannot be applied to an image.

use trimaran_security::acl::Acl;
use trimaran_security::users::ScramMechanism;
use trimaran_types::schemas::{SchemaId, SchemaVersion, SubjectName};
use trimaran_types::{BrokerEpoch, BrokerId, PartitionIndex, TopicId, TopicName};

use crate::image::InvalidPartition;

/// The reason why a record cannot be applied to an image.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidRecord {
    /// The record refers to an unregistered broker.
    #[error("broker {broker} is not registered")]
    UnknownBroker {
        /// The broker.
        broker: BrokerId,
    },
    /// The record refers to a different registration of the broker, or would lower its epoch.
    #[error(
        "broker {broker} is registered with epoch {registered}, but the record has epoch \
         {record_epoch}"
    )]
    BrokerEpochMismatch {
        /// The broker.
        broker: BrokerId,
        /// The epoch in the record.
        record_epoch: BrokerEpoch,
        /// The epoch in the image.
        registered: BrokerEpoch,
    },
    /// The record would cancel a controlled shutdown.
    #[error("controlled shutdown of broker {broker} cannot be cancelled")]
    ShutdownCancelled {
        /// The broker.
        broker: BrokerId,
    },
    /// The record unregisters a broker that still leads a partition.
    #[error("broker {broker} still leads partition {partition} of topic {topic}")]
    BrokerStillLeads {
        /// The broker.
        broker: BrokerId,
        /// The topic of a partition that the broker leads.
        topic: TopicName,
        /// The index of the partition that the broker leads.
        partition: PartitionIndex,
    },
    /// The record refers to a topic that does not exist.
    #[error("topic {topic_id} does not exist")]
    UnknownTopic {
        /// The topic.
        topic_id: TopicId,
    },
    /// The record refers to a mirror that does not exist.
    #[error("mirror {name} does not exist")]
    UnknownMirror {
        /// The mirror.
        name: String,
    },
    /// The record creates a topic whose id is already in use.
    #[error("topic id {topic_id} is already in use")]
    TopicIdTaken {
        /// The id.
        topic_id: TopicId,
    },
    /// The record creates a topic whose name equals or collides with an existing name.
    #[error("topic name {name} collides with {existing}")]
    TopicNameTaken {
        /// The name.
        name: TopicName,
        /// The existing name.
        existing: TopicName,
    },
    /// The record refers to a partition that does not exist.
    #[error("partition {partition} of topic {topic_id} does not exist")]
    UnknownPartition {
        /// The topic.
        topic_id: TopicId,
        /// The partition.
        partition: PartitionIndex,
    },
    /// The record creates a partition out of order.
    #[error("partition {partition} of topic {topic_id} created out of order, expected {next}")]
    PartitionOutOfOrder {
        /// The topic.
        topic_id: TopicId,
        /// The partition.
        partition: PartitionIndex,
        /// The expected partition index.
        next: usize,
    },
    /// The record would put a partition into an invalid state.
    #[error("partition {partition} of topic {topic_id} would be invalid")]
    Partition {
        /// The topic.
        topic_id: TopicId,
        /// The partition.
        partition: PartitionIndex,
        /// The partition invariant that would be violated.
        #[source]
        cause: InvalidPartition,
    },
    /// The record changes the replicas without specifying their log directories.
    #[error("replicas of partition {partition} of topic {topic_id} change without directories")]
    ReplicasWithoutDirectories {
        /// The topic.
        topic_id: TopicId,
        /// The partition.
        partition: PartitionIndex,
    },
    /// The leader epoch or partition epoch would overflow.
    #[error("epoch overflow in partition {partition} of topic {topic_id}")]
    EpochOverflow {
        /// The topic.
        topic_id: TopicId,
        /// The partition.
        partition: PartitionIndex,
    },
    /// The record configures a resource that does not exist.
    #[error("unknown configuration resource {name:?}")]
    UnknownConfigResource {
        /// The name in the record.
        name: String,
    },
    /// The record would reallocate producer ids that are already allocated.
    #[error("next producer id {requested} is below {next}")]
    ProducerIdsReused {
        /// The next producer id according to the record.
        requested: u64,
        /// The next producer id according to the image.
        next: u64,
    },
    /// The record creates an ACL that exists.
    #[error("the ACL exists already: {acl}")]
    AclExists {
        /// The ACL.
        acl: Box<Acl>,
    },
    /// The record deletes an ACL that does not exist.
    #[error("the ACL does not exist: {acl}")]
    UnknownAcl {
        /// The ACL.
        acl: Box<Acl>,
    },
    /// The record deletes a credential that does not exist.
    #[error("user {user:?} has no {mechanism} credential")]
    UnknownCredential {
        /// The user's name.
        user: String,
        /// The mechanism.
        mechanism: ScramMechanism,
    },
    /// The record uses an id that belongs, or belonged, to another schema.
    #[error("schema id {id} is already in use")]
    SchemaIdTaken {
        /// The id.
        id: SchemaId,
    },
    /// The record refers to a schema that does not exist.
    #[error("schema {id} does not exist")]
    UnknownSchema {
        /// The id.
        id: SchemaId,
    },
    /// The record adds a version that exists.
    #[error("subject '{subject}' already has version {version}")]
    SubjectVersionExists {
        /// The subject.
        subject: SubjectName,
        /// The version.
        version: SchemaVersion,
    },
    /// The record deletes versions, but none is in the state that the deletion requires.
    #[error("the deletion applies to no version of subject '{subject}'")]
    NoVersionToDelete {
        /// The subject.
        subject: SubjectName,
    },
}
