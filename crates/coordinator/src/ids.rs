//! [`GroupId`], [`MemberId`], [`InstanceId`] and [`TransactionalId`]: ids that clients choose. They may contain any Unicode character.

use std::sync::Arc;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};

/// Maximum length of an id, in bytes. It keeps a record key with two ids and a topic name below 64
/// KiB, and fits the 15-bit length of Kafka's string encoding.
const ID_BYTES_MAX: usize = 16 * 1024;

/// The reason why a string is not a valid id.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidId {
    /// The id is empty.
    #[error("the {kind} is empty")]
    Empty {
        /// The kind of id.
        kind: &'static str,
    },
    /// The id is longer than 16 KiB.
    #[error("the {kind} has {length} bytes, the limit is {ID_BYTES_MAX}")]
    TooLong {
        /// The kind of id.
        kind: &'static str,
        /// The length in bytes.
        length: usize,
    },
}

macro_rules! text_id {
    ($(#[doc = $doc:literal])* $name:ident, $kind:literal) => {
        $(#[doc = $doc])*
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
        #[serde(transparent)]
        pub struct $name(Arc<str>);

        impl $name {
            /// Creates an id from `text`, which may contain any character.
            ///
            /// # Errors
            /// Fails if `text` is empty or too long.
            pub fn new(text: &str) -> Result<Self, InvalidId> {
                if text.is_empty() {
                    return Err(InvalidId::Empty { kind: $kind });
                }
                if text.len() > ID_BYTES_MAX {
                    return Err(InvalidId::TooLong { kind: $kind, length: text.len() });
                }
                Ok(Self(Arc::from(text)))
            }

            /// Creates an id without validation, for lookups. It may be empty or too long.
            pub fn unchecked(text: &str) -> Self {
                Self(Arc::from(text))
            }

            /// Returns the id as a string.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        /// Rejects an id that is too long for a record key. An empty id is valid in some requests.
        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                match Self::new(&String::deserialize(deserializer)?) {
                    Err(InvalidId::Empty { .. }) => Ok(Self::unchecked("")),
                    checked => checked.map_err(D::Error::custom),
                }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}

text_id! {
    /// The name of a group.
    GroupId, "group id"
}

impl GroupId {
    /// Like [`Self::new`], but accepts the empty id. Old clients commit offsets under it by default, so Kafka
    /// accepts it wherever no membership is involved.
    ///
    /// # Errors
    /// The id is too long.
    pub fn allowing_empty(text: &str) -> Result<Self, InvalidId> {
        match Self::new(text) {
            Err(InvalidId::Empty { .. }) => Ok(Self::unchecked(text)),
            checked => checked,
        }
    }
}

text_id! {
    /// The id of a group member. It is generated when the member starts and is valid until it
    /// leaves.
    MemberId, "member id"
}
text_id! {
    /// The id of a static member (`group.instance.id`), which is stable across restarts.
    InstanceId, "group instance id"
}
text_id! {
    /// The id of a transactional producer (`transactional.id`), which is stable across restarts.
    TransactionalId, "transactional id"
}

#[cfg(test)]
mod tests {
    use serde::de::value::{Error, StrDeserializer};

    use super::*;

    #[test]
    fn deserialization_accepts_an_empty_id_and_rejects_an_oversized_one() {
        let parse = |text: &str| GroupId::deserialize(StrDeserializer::<Error>::new(text));
        assert_eq!(parse("g").unwrap().as_str(), "g");
        assert_eq!(parse("").unwrap().as_str(), "");
        assert!(parse(&"g".repeat(ID_BYTES_MAX + 1)).is_err());
    }
}
