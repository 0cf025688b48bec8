//! [`Subscription`]: the topics that a member subscribes to, by name and by pattern.

use std::collections::BTreeSet;
use std::sync::Arc;

use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_types::{TopicName, side_topic_origin};

use crate::{InvalidPattern, Pattern};

/// The topics that a member subscribes to. They need not exist yet.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Subscription {
    /// The topics subscribed to by name.
    pub names: BTreeSet<TopicName>,
    /// Subscribes to every topic whose name matches this pattern.
    pub pattern: Option<TopicPattern>,
}

impl Subscription {
    /// Returns whether the subscription includes `topic`.
    pub fn includes(&self, topic: &TopicName) -> bool {
        self.names.contains(topic)
            || self
                .pattern
                .as_ref()
                .is_some_and(|pattern| pattern.matches(topic))
    }

    /// Returns the subscribed topics that exist, without duplicates.
    pub(crate) fn existing_topics<'a>(&self, image: &'a MetadataImage) -> Vec<&'a TopicImage> {
        let by_name = self
            .names
            .iter()
            .filter_map(|name| image.topics.by_name(name));
        match &self.pattern {
            None => by_name.collect(),
            Some(_) => image
                .topics
                .iter()
                .filter(|topic| self.includes(&topic.name))
                .collect(),
        }
    }
}

/// The topics to which a pattern is restricted, or `None` if it includes every topic that it matches.
pub type VisibleTopics = Option<Arc<BTreeSet<TopicName>>>;

/// A pattern of topic names. Its syntax and scope depend on the API through which it arrived.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicPattern {
    pattern: Pattern,
    is_from_heartbeat: bool,
    visible_topics: VisibleTopics,
}

impl TopicPattern {
    /// Compiles the pattern of an HTTP consumer. As in the REST Proxy, it matches no internal topic.
    ///
    /// The syntax is that of the `regex` crate, which is close to the Java syntax that the REST Proxy uses.
    /// A pattern that the crate rejects is read as RE2, which adds `\Q…\E`.
    ///
    /// # Errors
    /// The pattern is invalid or too large.
    pub fn new(text: &str) -> Result<Self, InvalidPattern> {
        Ok(Self {
            pattern: Pattern::native(text).or_else(|_| Pattern::new(text))?,
            is_from_heartbeat: false,
            visible_topics: None,
        })
    }

    /// Compiles the pattern of a `ConsumerGroupHeartbeat` request. As in Kafka, the syntax is that of RE2/J,
    /// and internal topics can match.
    ///
    /// # Errors
    /// The pattern is invalid or too large.
    pub fn from_heartbeat(text: &str) -> Result<Self, InvalidPattern> {
        Ok(Self {
            pattern: Pattern::new(text)?,
            is_from_heartbeat: true,
            visible_topics: None,
        })
    }

    pub(crate) const fn is_from_heartbeat(&self) -> bool {
        self.is_from_heartbeat
    }

    /// The pattern as the client sent it.
    pub fn as_str(&self) -> &str {
        self.pattern.as_str()
    }

    /// Whether the subscription includes the topic.
    pub fn matches(&self, topic: &TopicName) -> bool {
        match &self.visible_topics {
            Some(topics) => topics.contains(topic),
            None => self.matches_name(topic),
        }
    }

    /// Returns the matching topics that a member may see, or `None` if none is hidden from it. The
    /// current restriction does not affect the result.
    pub fn resolve_visible_topics(
        &self,
        image: &MetadataImage,
        is_visible: impl Fn(&TopicName) -> bool,
    ) -> VisibleTopics {
        let names = image.topics.iter().map(|topic| &topic.name);
        let matching = names.filter(|name| self.matches_name(name));
        let (visible, hidden): (Vec<_>, Vec<_>) = matching.partition(|name| is_visible(name));
        (!hidden.is_empty()).then(|| Arc::new(visible.into_iter().cloned().collect()))
    }

    /// Replaces the restriction with a result of [`Self::resolve_visible_topics`], and returns
    /// whether it has changed.
    pub fn restrict(&mut self, topics: VisibleTopics) -> bool {
        let has_changed = self.visible_topics != topics;
        self.visible_topics = topics;
        has_changed
    }

    /// Returns whether both patterns match the same names, apart from their restrictions.
    pub fn has_same_expression(&self, other: &Self) -> bool {
        self.is_from_heartbeat == other.is_from_heartbeat && self.pattern == other.pattern
    }

    pub(crate) fn visible_topics(&self) -> Option<&BTreeSet<TopicName>> {
        self.visible_topics.as_deref()
    }

    fn matches_name(&self, topic: &TopicName) -> bool {
        // Diverged records were removed from their topic, so an application must not process them unasked.
        side_topic_origin(topic.as_str()).is_none()
            && (self.is_from_heartbeat || !topic.is_internal())
            && self.pattern.matches(topic.as_str())
    }
}
