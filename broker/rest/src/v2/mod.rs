//! The v2 REST API (Confluent's REST Proxy API v2), plus the stateless reads of Redpanda's HTTP
//! Proxy.

pub(crate) mod consumers;
mod messages;
mod metadata;
mod offsets;
mod produce;
mod produce_response;
mod records;
mod time_query;

pub(super) use messages::messages;
pub(super) use metadata::{brokers, partition, partitions, topic, topics};
pub(super) use offsets::offsets;
pub(super) use produce::{produce, produce_to_partition, produce_to_topic, required_acks};
pub(super) use records::records;

#[cfg(test)]
mod access_test;
