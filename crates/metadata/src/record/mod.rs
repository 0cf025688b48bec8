//! The record types of the metadata log, with one file per subject.
//!
//! Every record carries its type and version, so an older reader reports an error instead of
//! misreading it. Change records contain only the fields that change: an absent field means
//! "unchanged". Adding a field requires a new version of the record.

mod access_control_entry;
mod annotation;
mod broker_registration_change;
mod change_origin;
mod client_quota;
mod codec;
mod config;
mod delegation_token;
mod failover_point;
mod feature_level;
mod file_defaults;
mod leader_recovery;
mod log_directories;
mod mirror;
mod no_op;
mod partition;
mod partition_change;
mod producer_ids;
mod reason;
mod register_broker;
mod remote_partition;
mod remove_topic;
mod replica_history;
mod schemas;
mod scoped_token;
mod soft_deletion;
mod topic;
mod topic_origin;
mod unregister_broker;
mod user_scram_credential;

pub use access_control_entry::{AccessControlEntry, RemoveAccessControlEntry};
pub use annotation::Annotation;
pub use broker_registration_change::BrokerRegistrationChange;
pub use change_origin::ChangeOrigin;
pub use client_quota::ClientQuota;
pub(crate) use codec::DecodedRecord;
pub use codec::{MetadataRecord, RecordType};
pub use config::{Config, ConfigResourceType};
pub use delegation_token::DelegationToken;
pub use failover_point::{FailoverPoint, GroupPoint, GroupPosition, PartitionPoint, UnfinishedRun};
pub use feature_level::FeatureLevel;
pub use file_defaults::FileDefaults;
pub use leader_recovery::LeaderRecovery;
pub use log_directories::LogDirectories;
pub use mirror::{
    CopyEnd, Mirror, MirrorAcl, MirrorCut, MirrorPartition, MirrorPartitionState, MirrorPhase,
    MirrorScope, MirrorStop, MirrorTopic, RemoveMirror, Replacement, SavedTail, SourceCredentials,
    SourceHistory, TopicRewind,
};
pub use no_op::NoOp;
pub use partition::Partition;
pub use partition_change::PartitionChange;
pub use producer_ids::ProducerIds;
pub use reason::{ChangeReason, FenceReason};
pub use register_broker::{ListenerEndpoint, RegisterBroker};
pub use remote_partition::{RemotePartition, RemoteState, TopicClosure};
pub use remove_topic::RemoveTopic;
pub use replica_history::{Holders, ReplicaHistory, TopicGrowth};
pub use schemas::{
    DeleteSubjectVersions, ReservedSchemaIds, RetiredSchemaId, Schema, SchemaCompatibility,
    SchemaMode, SchemaOptions, SubjectVersion,
};
pub use scoped_token::ScopedToken;
pub use soft_deletion::{DeferredMarker, PurgeBackup, RestoreTopic, SoftDeleteTopic};
pub use topic::Topic;
pub use topic_origin::{Divergence, TopicOrigin};
pub use unregister_broker::UnregisterBroker;
pub use user_scram_credential::{RemoveUserScramCredential, UserScramCredential};

#[cfg(test)]
mod golden_test;
