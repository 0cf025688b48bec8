//! The administrative APIs: settings, partitions, record deletion, reassignments and descriptions
//! of the cluster.
//!
//! Each file handles one API. Changes are forwarded to the controllers by the same functions that
//! the HTTP API uses.

pub(super) mod acls;
pub(super) mod alter_configs;
pub(super) mod alter_reassignments;
mod config_resource;
pub(super) mod create_partitions;
pub(super) mod delete_records;
pub(super) mod describe_client_quotas;
pub(super) mod describe_cluster;
pub(super) mod describe_configs;
pub(super) mod describe_log_dirs;
pub(super) mod describe_quorum;
pub(super) mod describe_topic_partitions;
pub(super) mod elect_leaders;
pub(super) mod incremental_alter_configs;
pub(super) mod list_config_resources;
pub(super) mod list_reassignments;
mod partitions;
pub(super) mod unregister_broker;
pub(super) mod update_features;

#[cfg(test)]
mod admin_test;
#[cfg(test)]
mod unsupported_features_test;
