//! The supported subset of the v3 REST API (Confluent's REST API v3).

mod acls;
mod broker_configs;
mod brokers;
mod cluster_request;
mod clusters;
mod config_changes;
pub(crate) mod consumer_groups;
mod election;
mod links;
mod partition_offset;
mod partitions;
pub(in crate::rest) mod produce;
mod reassignments;
mod response;
pub(in crate::rest) mod strict_body;
mod topic_configs;
mod topics;
mod truncate;

pub(super) use acls::acls;
pub(super) use broker_configs::{
    batch_alter_broker_configs, batch_alter_cluster_configs, reset_broker_config,
    reset_cluster_config, set_broker_config, set_cluster_config,
};
pub(super) use broker_configs::{
    get_for_broker as broker_config, get_for_cluster as cluster_config,
    list_for_all_brokers as all_broker_configs, list_for_broker as broker_configs,
    list_for_cluster as cluster_configs,
};
pub(super) use brokers::{broker, brokers};
pub(super) use clusters::{cluster, clusters};
pub(super) use election::elect;
pub(super) use partition_offset::partition_offset;
pub(super) use partitions::{broker_replicas, replica, replicas};
pub(super) use partitions::{partition, partitions};
pub(super) use reassignments::{
    cancel as cancel_reassignment, start as begin_reassignment, start_many as begin_reassignments,
};
pub(super) use reassignments::{
    list_all as reassignments, list_for_topic as topic_reassignments, reassignment,
};
pub(super) use topic_configs::{
    alter_topics, batch_alter_topic_configs, reset_topic_config, set_topic_config,
};
pub(super) use topic_configs::{config, configs, list_for_all_topics as all_topic_configs};
pub(super) use topics::add_partitions;
pub(super) use topics::create;
pub(super) use topics::{delete, topic, topics};
pub(super) use truncate::truncate;
