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
}
