//! The APIs that describe and administer brokers, replicas, features and the controller quorum.

pub mod add_raft_voter;
pub mod alter_partition_reassignments;
pub mod alter_replica_log_dirs;
pub mod describe_cluster;
pub mod describe_log_dirs;
pub mod describe_quorum;
pub mod describe_source;
pub mod elect_leaders;
pub mod list_partition_reassignments;
pub mod remove_raft_voter;
pub mod unregister_broker;
pub mod update_features;
