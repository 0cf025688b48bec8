//! Decisions that create, alter and delete topics, and the topic status that they return.

mod add_partitions;
mod alter_configs;
mod assignment;
mod deletion;
mod lifecycle;
mod placement;
mod purging;
mod status;

pub(crate) use add_partitions::add_partitions;
pub(super) use add_partitions::extend_topic;
pub(crate) use alter_configs::alter_topic_configs;
pub(super) use assignment::DirectoryLoad;
pub(crate) use deletion::{Deletion, defer_marker, delete_topic, purge_deleted, undelete_topic};
pub(crate) use lifecycle::{create_topic, create_topic_with_kafka_defaults, with_kafka_min_isr};
pub(crate) use purging::{
    DeletionAges, SizeReport, early_purge_in, nearly_full_directories, purge_due,
};
pub(crate) use status::{counted_topic_status, single_partition_topic_status, topic_status};

#[cfg(test)]
mod deletion_test;
