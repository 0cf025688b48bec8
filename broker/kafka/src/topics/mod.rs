//! Handlers that create, describe and delete topics.

mod create_partitions;
mod create_topics;
mod delete_topics;
mod describe_topic_partitions;
mod metadata;

#[cfg(test)]
mod access_test;
#[cfg(test)]
mod offline_replicas_test;
#[cfg(test)]
mod topics_test;

use std::collections::BTreeMap;

use trimaran_kafka_wire::topics::create_partitions::CreatePartitionsRequest;
use trimaran_kafka_wire::topics::create_topics::CreateTopicsRequest;
use trimaran_kafka_wire::topics::delete_topics::DeleteTopicsRequest;
use trimaran_kafka_wire::topics::describe_topic_partitions::DescribeTopicPartitionsRequest;
use trimaran_kafka_wire::topics::metadata::MetadataRequest;

use crate::apis::{Api, api};

/// The APIs that this module serves.
pub(super) static APIS: &[Api] = &[
    api!(MetadataRequest, metadata::handle),
    api!(CreateTopicsRequest, create_topics::handle),
    api!(DeleteTopicsRequest, delete_topics::handle),
    api!(CreatePartitionsRequest, create_partitions::handle),
    api!(
        DescribeTopicPartitionsRequest,
        describe_topic_partitions::handle
    ),
];

/// Returns the first entry for each topic name in a request, and whether the name is repeated. A
/// response has one entry for each name.
fn distinct_topics<T>(topics: &[T], name: impl Fn(&T) -> &str) -> Vec<(&T, bool)> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for topic in topics {
        *counts.entry(name(topic)).or_default() += 1;
    }
    let first_entry = |topic| Some((topic, counts.remove(name(topic))? > 1));
    topics.iter().filter_map(first_entry).collect()
}
