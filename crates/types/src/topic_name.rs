//! [`TopicName`]: a topic name that is valid under Kafka's rules.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::TopicId;
use crate::limits::TOPIC_NAME_LENGTH_MAX;

/// A legal topic name: 1 to 249 of `[a-zA-Z0-9._-]`, and neither `.` nor `..`.
#[cfg_attr(
    feature = "schema",
    derive(schemars::JsonSchema),
    schemars(inline, extend("pattern" = "^[a-zA-Z0-9._-]{1,249}$"))
)]
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct TopicName(Arc<str>);

/// The reason why a string is not a valid topic name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTopicName {
    /// The name is empty.
    #[error("topic name is empty")]
    Empty,
    /// The name is `.` or `..`, which have special meanings as directory names.
    #[error("topic name cannot be '.' or '..'")]
    Dots,
    /// The name is longer than [`TOPIC_NAME_LENGTH_MAX`].
    #[error("topic name has {length} characters, the limit is {TOPIC_NAME_LENGTH_MAX}")]
    TooLong {
        /// The length of the name in bytes.
        length: usize,
    },
    /// The name contains an illegal character.
    #[error(
        "topic name contains the character {character:?}; only ASCII letters, digits, '.', '_' \
         and '-' are legal"
    )]
    IllegalCharacter {
        /// The first illegal character.
        character: char,
    },
}

const PARKED_SUFFIX: &str = ".parked";
/// What separates a topic's name from the time in the name of the topic with its diverged records.
pub const DIVERGED_INFIX: &str = ".diverged-";

/// What separates a topic's name from the time in the name of the topic that receives its second copy.
pub const REPLACEMENT_INFIX: &str = ".replacement-";

/// Returns `TOPIC` for the name of a mirror's side topic: `TOPIC.diverged-SECONDS` or `TOPIC.replacement-SECONDS`.
pub fn side_topic_origin(name: &str) -> Option<&str> {
    let stem = without_time(name)?;
    stem.strip_suffix(DIVERGED_INFIX)
        .or_else(|| stem.strip_suffix(REPLACEMENT_INFIX))
}

/// Returns whether a name has the form `TOPIC.replacement-SECONDS`.
pub fn is_replacement_name(name: &str) -> bool {
    without_time(name).is_some_and(|stem| stem.ends_with(REPLACEMENT_INFIX))
}

fn without_time(name: &str) -> Option<&str> {
    let stem = name.trim_end_matches(|it: char| it.is_ascii_digit());
    // Every Unix time since 2001 has ten digits.
    (name.len() - stem.len() >= 10).then_some(stem)
}

/// What precedes the id in the subject of a schema that only diverged records use.
pub const DIVERGED_SCHEMA_PREFIX: &str = "diverged-schema-";

/// Returns `SUBJECT` for a name of the form `SUBJECT.diverged-schema-ID`.
pub fn diverged_schema_origin(name: &str) -> Option<&str> {
    let stem = name.trim_end_matches(|letter: char| letter.is_ascii_digit());
    let origin = stem.strip_suffix(DIVERGED_SCHEMA_PREFIX)?.strip_suffix('.');
    origin.filter(|_| stem.len() < name.len())
}

impl TopicName {
    /// Returns the reserved name under which a topic's logs and offsets are kept while its own name
    /// may belong to another topic.
    pub fn parked(topic_id: TopicId) -> Self {
        Self(format!("{}{PARKED_SUFFIX}", topic_id.as_uuid().simple()).into())
    }

    /// Returns the topic id if this is a [parked](Self::parked) name.
    pub fn parked_id(&self) -> Option<TopicId> {
        let topic_id = TopicId::from_uuid(self.0.strip_suffix(PARKED_SUFFIX)?.parse().ok()?);
        (Self::parked(topic_id) == *self).then_some(topic_id)
    }

    /// Validates `name`.
    ///
    /// # Errors
    /// Returns the first rule that the name breaks.
    pub fn new(name: &str) -> Result<Self, InvalidTopicName> {
        if name.is_empty() {
            return Err(InvalidTopicName::Empty);
        }
        if name == "." || name == ".." {
            return Err(InvalidTopicName::Dots);
        }
        if name.len() > TOPIC_NAME_LENGTH_MAX {
            return Err(InvalidTopicName::TooLong { length: name.len() });
        }
        let illegal = |c: &char| !(c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-'));
        match name.chars().find(illegal) {
            Some(character) => Err(InvalidTopicName::IllegalCharacter { character }),
            None => Ok(Self(Arc::from(name))),
        }
    }

    /// Returns the name as a string slice.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns whether coordinators store their state in this topic. Other names that start with
    /// two underscores, such as those of Debezium's heartbeat topics, belong to users.
    pub fn is_internal(&self) -> bool {
        matches!(self.as_str(), "__consumer_offsets" | "__transaction_state")
    }

    /// Returns the name with each `.` replaced by `_`. Two topics with the same key would collide
    /// in metric names, so Kafka rejects the second.
    pub fn collision_key(&self) -> String {
        self.0.replace('.', "_")
    }
}

impl std::borrow::Borrow<str> for TopicName {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl std::fmt::Display for TopicName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::str::FromStr for TopicName {
    type Err = InvalidTopicName;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Self::new(name)
    }
}

impl TryFrom<String> for TopicName {
    type Error = InvalidTopicName;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        Self::new(&name)
    }
}

impl From<TopicName> for String {
    fn from(name: TopicName) -> Self {
        name.0.as_ref().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_names_are_accepted_and_invalid_ones_report_the_reason() {
        for legal in ["a", "flights", "a.b_c-D9", "...", "__x", &"x".repeat(249)] {
            assert!(TopicName::new(legal).is_ok(), "{legal}");
        }
        assert_eq!(TopicName::new(""), Err(InvalidTopicName::Empty));
        assert_eq!(TopicName::new("."), Err(InvalidTopicName::Dots));
        assert_eq!(TopicName::new(".."), Err(InvalidTopicName::Dots));
        assert_eq!(
            TopicName::new(&"x".repeat(250)),
            Err(InvalidTopicName::TooLong { length: 250 })
        );
        for (name, character) in [("a/b", '/'), ("a b", ' '), ("é", 'é'), ("a\0", '\0')] {
            assert_eq!(
                TopicName::new(name),
                Err(InvalidTopicName::IllegalCharacter { character })
            );
        }
    }

    #[test]
    fn only_a_name_that_ends_in_a_time_is_that_of_a_side_topic() {
        assert_eq!(side_topic_origin("a.b.diverged-1799040356"), Some("a.b"));
        assert_eq!(side_topic_origin("a.replacement-1799040356"), Some("a"));
        for name in ["a.diverged-2", "a.diverged-1799040356-x", "a-1799040356"] {
            assert_eq!(side_topic_origin(name), None, "{name}");
        }
    }

    #[test]
    fn dots_and_underscores_collide() {
        let key = |name: &str| TopicName::new(name).expect("legal").collision_key();
        assert_eq!(key("a.b"), key("a_b"));
        assert_ne!(key("a.b"), key("a-b"));
    }
}
