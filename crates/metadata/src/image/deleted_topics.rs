//! [`DeletedTopicsImage`]: the deleted topics that can still be restored. Several may have the same
//! name.

use std::sync::Arc;

use imbl::OrdMap;
use serde::Serialize;
use trimaran_types::{TopicId, TopicName};

use super::TopicImage;
use crate::record::SoftDeleteTopic;

/// A topic as it was when it was deleted, except that its partitions have no leaders.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct DeletedTopic {
    /// The topic and its partitions.
    pub topic: TopicImage,
    /// The topic's own settings.
    pub configs: OrdMap<String, String>,
    /// When it was deleted, and until when it is kept.
    pub deletion: SoftDeleteTopic,
}

/// The deleted topics that have not been purged, by id.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct DeletedTopicsImage {
    pub(crate) by_id: OrdMap<TopicId, Arc<DeletedTopic>>,
}

impl DeletedTopicsImage {
    /// Returns the deleted topic with this id.
    pub fn get(&self, id: TopicId) -> Option<&DeletedTopic> {
        self.by_id.get(&id).map(Arc::as_ref)
    }

    /// Iterates over the deleted topics in order of id.
    pub fn iter(&self) -> impl Iterator<Item = &DeletedTopic> {
        self.by_id.values().map(Arc::as_ref)
    }

    /// Iterates over the deleted topics that had this name.
    pub fn named(&self, name: &TopicName) -> impl Iterator<Item = &DeletedTopic> {
        self.iter().filter(move |it| it.topic.name == *name)
    }

    /// Returns whether there is no deleted topic.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }
}
