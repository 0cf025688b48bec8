//! The [`Topic`] record, which creates a topic.

use serde::{Deserialize, Serialize};
use trimaran_types::{TopicId, TopicName};

/// A topic was created (Kafka's `TopicRecord`). Its partitions follow as records of their own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Topic {
    /// The topic's name.
    pub name: TopicName,
    /// The topic's id. Ids are never reused.
    pub topic_id: TopicId,
    /// Whether the default of `min.insync.replicas` is Kafka's 1, from `metadata.version` 12.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_kafka_min_isr: bool,
}

impl Topic {
    /// Returns the record of a topic with Trimaran's defaults.
    pub const fn new(name: TopicName, topic_id: TopicId) -> Self {
        Self {
            name,
            topic_id,
            has_kafka_min_isr: false,
        }
    }
}
