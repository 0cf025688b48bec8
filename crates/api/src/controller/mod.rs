//! The requests and responses of the controller's listener.

mod alter_partition;
mod bootstrap;
mod brokers;
mod cluster;
mod configs;
mod features;
mod feed;
mod leaders;
mod mirrors;
mod producer_ids;
mod quorum;
mod reassignments;
mod rebalance;
mod remote;
mod schemas;
mod security;
mod snapshot_stream;
mod topics;

pub use alter_partition::{
    AlterPartitionsRequest, AlterPartitionsResponse, IsrMember, PartitionAlteration,
    PartitionAlterationResult,
};
pub use bootstrap::{BootstrapRequest, BootstrapStatus, BootstrapVoter};
pub use brokers::{
    BrokerState, BrokerStatus, BrokersResponse, ClusterTime, DamageCause, DamagedReplica,
    DiskVerdict, HeartbeatRequest, HeartbeatResponse, REPLICAS_REPORTED_MAX, RegisterBrokerRequest,
    RegisterBrokerResponse, RemoveBrokerRequest, RemoveBrokerResponse, SessionLease,
    WRITTEN_REPORTED_MAX,
};
pub use cluster::{CertificateStatus, ClusterStatus};
pub use configs::{
    AlterBrokerConfigsRequest, AlterGroupConfigsRequest, AlterSubscriptionRequest, BrokerConfigs,
    BrokerFile, GroupConfigs, SubscriptionConfigs,
};
pub use features::{
    ClockOffset, FeaturesStatus, NodeFeatures, UpdateFeaturesRequest, UpdateFeaturesResponse,
};
pub use feed::{
    FeedEntry, MetadataLogPage, MetadataLogQuery, MetadataSnapshot, MetadataSnapshotQuery,
    RelayedViews, SnapshotPointer,
};
pub use leaders::{
    ElectLeadersRequest, ElectLeadersResponse, ElectionType, PossibleLoss, UncleanElection,
};
pub use mirrors::{
    MirrorChange, MirrorChangeRequest, MirrorChanged, MirrorEvent, MirrorLeaderReport, SideTopic,
};
pub use producer_ids::{ProducerIdBlock, ProducerIdsRequest};
pub use quorum::{
    AddControllerRequest, QuorumChange, QuorumStatus, RemoveControllerRequest,
    TransferLeadershipRequest, VoterRole, VoterStatus,
};
pub use reassignments::{ReassignRequest, ReassignResponse, ReassignedPartition, Reassignment};
pub use rebalance::{BrokerLoad, LoadReport, PartitionSize, RebalancePlan, RebalanceRequest};
pub use remote::{RemoteChange, RemoteChanged};
pub use schemas::{
    RegisterSchema, RegistryConfig, SchemaChange, SchemaChanged, SchemaOutcome, SchemaRejection,
    SchemaRejectionKind,
};
pub use security::{
    DelegationTokenChange, QuotaChange, SecurityChanged, SecurityChanges, TokenChange, UserChange,
};
pub use snapshot_stream::{
    SNAPSHOT_FRAME_BYTES_MAX, SNAPSHOT_PART_BYTES, SNAPSHOT_RECORDS_MAX, SNAPSHOT_STREAM,
    SnapshotFrame, SnapshotFrames, SnapshotHeader, SnapshotReader, SnapshotStreamError,
};
pub use topics::{
    AddPartitionsRequest, AlterTopicConfigsRequest, ConfigEntry, CreateTopicRequest,
    CreateTopicResponse, DeletedLogs, DeletedTopicStatus, DeletedTopics, PartitionCounts,
    PartitionStatus, RestoredTopic, TopicStatus, TopicsResponse, UndeleteTopicRequest,
};
