//! Handlers that create, describe and delete topics.

mod create_partitions;
mod create_topics;
mod delete_topics;
mod describe_topic_partitions;
mod metadata;

#[cfg(test)]
mod offline_replicas_test;
#[cfg(test)]
mod topics_test;

use trimaran_kafka_wire::topics::create_partitions::CreatePartitionsRequest;
use trimaran_kafka_wire::topics::create_topics::CreateTopicsRequest;
use trimaran_kafka_wire::topics::delete_topics::DeleteTopicsRequest;
use trimaran_kafka_wire::topics::describe_topic_partitions::DescribeTopicPartitionsRequest;
use trimaran_kafka_wire::topics::metadata::MetadataRequest;

use crate::kafka::apis::Api;
use crate::kafka::positional::positional_api;

/// The APIs that this module serves.
pub(super) static APIS: &[Api] = &[
    positional_api!(MetadataRequest, metadata::handle, 0..=13),
    positional_api!(CreateTopicsRequest, create_topics::handle, 2..=7),
    positional_api!(DeleteTopicsRequest, delete_topics::handle, 1..=6),
    positional_api!(CreatePartitionsRequest, create_partitions::handle, 0..=3),
    positional_api!(
        DescribeTopicPartitionsRequest,
        describe_topic_partitions::handle,
        0..=0
    ),
];
