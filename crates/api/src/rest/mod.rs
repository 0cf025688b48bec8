//! Messages of the client HTTP listener: the established Kafka REST APIs and Trimaran's extensions
//! to them.

pub mod backup;
pub mod clients;
mod consumers;
mod embedded_format;
pub mod groups;
pub(crate) mod lenient;
pub mod mirrors;
pub mod native;
pub mod nodes;
mod produce_batch;
pub mod queue_settings;
pub mod queues;
pub mod registry_snapshot;
pub mod schemas;
pub mod search;
pub mod security;
pub mod summary;
pub mod tokens;
pub mod top;
pub mod topics;
pub mod transactions;
mod v2;
mod v3;
mod write_outcome;

pub use consumers::{
    CommitBody, CommittedOffsets, ConsumerOffset, ConsumerPartitions, ConsumerTime,
    CreateConsumerBody, CreatedConsumer, SeekBody, SubscriptionBody, SubscriptionV2,
    TopicPartitionV2,
};
pub use embedded_format::EmbeddedFormat;
pub use produce_batch::{BatchFailure, BatchResults, BatchSuccess};
pub use v2::{
    BrokersV2, FetchedRecord, MessageV1, OffsetsAtTimeV2, OffsetsOfEpochV2, OffsetsV2, PartitionV2,
    ProduceOffset, ProduceResponseV2, RecordHeaderV2, ReplicaV2, TopicV2,
};
pub use v3::{
    AlterConfigEntry, AlterConfigsBody, AlterTopicsConfigsBody, BrokerConfigData, BrokerData,
    ClusterData, ConfigOperation, ConfigSource, ConfigSynonym, CreateTopicBody, ElectionBody,
    ElectionData, GroupData, GroupMemberData, GroupOffsetData, GroupOverview, GroupStateV3,
    GroupTypeV3, LagData, LagSummaryData, Link, ListMetadata, MemberAssignmentData,
    MemberProtocolV3, Metadata, PartitionData, PartitionOffsetsData, PartitionsCountBody,
    PlannedReassignment, ProducedData, ProducedRecord, ReassignBody, ReassignmentData,
    ReassignmentPlan, ReplicaData, ResourceList, SetConfigBody, SetGroupOffset,
    SetGroupOffsetsBody, SettingData, TopicConfigChanges, TopicConfigData, TopicConfigFailure,
    TopicConfigFailures, TopicData, TruncateBody, TruncationData,
};
pub use write_outcome::WriteOutcome;
