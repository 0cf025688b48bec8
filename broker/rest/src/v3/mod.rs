//! The supported subset of the v3 REST API (Confluent's REST API v3).

mod acls;
mod cluster_request;
mod clusters;
mod configs;
pub(crate) mod consumer_groups;
mod links;
mod partitions;
pub(crate) mod produce;
mod reassignments;
mod response;
pub(crate) mod strict_body;
mod topics;

pub(super) use acls::{acls, create_acl, create_acls, delete_acls};
pub(super) use clusters::{broker, brokers, cluster, clusters};
pub(super) use configs::{
    all_broker_configs, all_topic_configs, alter_topics, batch_alter_broker_configs,
    batch_alter_cluster_configs, batch_alter_topic_configs, broker_config, broker_configs,
    cluster_config, cluster_configs, config, configs, reset_broker_config, reset_cluster_config,
    reset_topic_config, set_broker_config, set_cluster_config, set_topic_config,
};
pub(super) use partitions::{
    broker_replicas, elect, partition, partition_offset, partitions, replica, replicas, truncate,
};
pub(super) use reassignments::{
    begin_reassignment, begin_reassignments, cancel_reassignment, reassignment, reassignments,
    topic_reassignments,
};
pub(super) use topics::{add_partitions, create, delete, topic, topics};
