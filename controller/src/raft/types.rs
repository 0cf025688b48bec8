//! The application types for openraft: log entries, apply outcomes and nodes.
//!
//! Their serde forms are part of the `messages` between controllers.
//! `StoredCodec` defines the on-disk encoding.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use openraft::vote::leader_id_std::LeaderId;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use trimaran_metadata::{EntryError, MetadataEntry, MetadataRecord};
use trimaran_types::DirectoryId;

openraft::declare_raft_types!(
    /// The controllers' raft group.
    pub(crate) TypeConfig:
        D = LogData,
        R = EntryOutcome,
        NodeId = u64,
        Node = ControllerNode,
        Term = u64,
        LeaderId = LeaderId<u64, u64>,
);

/// One metadata entry, in both decoded and encoded form. Cheap to clone.
#[derive(Clone)]
pub(crate) struct LogData {
    inner: Arc<(MetadataEntry, Bytes)>,
}

impl LogData {
    /// Encodes an entry.
    ///
    /// # Errors
    /// Fails if the entry exceeds the size limits.
    pub(crate) fn new(entry: MetadataEntry) -> Result<Self, EntryError> {
        let bytes = Bytes::from(entry.encode()?.into_boxed_slice());
        Ok(Self {
            inner: Arc::new((entry, bytes)),
        })
    }

    /// Decodes an entry.
    ///
    /// # Errors
    /// Fails unless the bytes are exactly one entry that this build supports.
    pub(crate) fn from_bytes(bytes: Bytes) -> Result<Self, EntryError> {
        let entry = MetadataEntry::decode(&bytes)?;
        Ok(Self {
            inner: Arc::new((entry, bytes)),
        })
    }

    pub(crate) fn entry(&self) -> &MetadataEntry {
        &self.inner.0
    }

    /// Returns the encoded entry.
    pub(crate) fn bytes(&self) -> &Bytes {
        &self.inner.1
    }

    /// Estimates the memory of both forms. Every decoded record has the size of the largest type, and
    /// the strings and lists that it owns are assumed to take as much as its encoding.
    pub(crate) fn memory_bytes(&self) -> usize {
        size_of::<(MetadataEntry, Bytes)>()
            + self.entry().records.capacity() * size_of::<MetadataRecord>()
            + 2 * self.bytes().len()
    }
}

impl fmt::Debug for LogData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for LogData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entry = self.entry();
        write!(
            f,
            "{} records at {}",
            entry.records.len(),
            entry.base_offset
        )
    }
}

impl Serialize for LogData {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.bytes().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for LogData {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::from_bytes(Bytes::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}

/// The result of applying an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum EntryOutcome {
    /// The entry carries no records.
    NoRecords,
    /// The entry's records were applied to the image.
    Applied,
    /// The guard or replay rejected the entry; none of its records are in the image.
    Rejected {
        /// The reason, for logging.
        cause: String,
    },
}

impl fmt::Display for EntryOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoRecords => f.write_str("no records"),
            Self::Applied => f.write_str("applied"),
            Self::Rejected { cause } => write!(f, "rejected: {cause}"),
        }
    }
}

/// A controller in the raft membership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ControllerNode {
    /// Its listener, `host:port`.
    pub address: String,
    /// The voter's directory id. The same controller id with another directory is a different
    /// voter.
    pub directory_id: DirectoryId,
}

impl fmt::Display for ControllerNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.address, self.directory_id)
    }
}
