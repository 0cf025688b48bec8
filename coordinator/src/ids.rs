//! [`GroupId`], [`MemberId`], [`InstanceId`] and [`TransactionalId`]: names that clients choose, in any
//! script.

use std::sync::Arc;

/// Longest id, in bytes: with two ids and a topic name a record's key stays below 64 KiB, and Kafka's
/// own form counts an id in 15 bits.
const ID_BYTES_MAX: usize = 16 * 1024;

/// Why a text is no id.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidId {
    /// Nothing was given.
    #[error("the {what} is empty")]
    Empty {
        /// Which id.
        what: &'static str,
    },
    /// More than 16 KiB.
    #[error("the {what} has {length} bytes, the limit is {ID_BYTES_MAX}")]
    TooLong {
        /// Which id.
        what: &'static str,
        /// Its bytes.
        length: usize,
    },
}

macro_rules! text_id {
    ($(#[doc = $doc:literal])* $name:ident, $what:literal) => {
        $(#[doc = $doc])*
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Arc<str>);

        impl $name {
            /// Checks the length of `text`; any character may stand in it.
            ///
            /// # Errors
            /// When it is empty or too long.
            pub fn new(text: &str) -> Result<Self, InvalidId> {
                if text.is_empty() {
                    return Err(InvalidId::Empty { what: $what });
                }
                if text.len() > ID_BYTES_MAX {
                    return Err(InvalidId::TooLong { what: $what, length: text.len() });
                }
                Ok(Self(Arc::from(text)))
            }

            /// An id exactly as a request has it, for looking something up. It may be empty or too long.
            pub fn unchecked(text: &str) -> Self {
                Self(Arc::from(text))
            }

            /// The text.
            pub fn as_str(&self) -> &str {
                &self.0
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
    /// One run of one member: drawn when it starts, gone when it leaves.
    MemberId, "member id"
}
text_id! {
    /// The lasting name of a static member (`group.instance.id`), kept from run to run.
    InstanceId, "group instance id"
}
text_id! {
    /// The lasting name of a producer that writes in transactions (`transactional.id`).
    TransactionalId, "transactional id"
}
