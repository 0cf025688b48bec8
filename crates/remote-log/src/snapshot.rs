//! A snapshot is the immutable copy of a manifest that a checkpoint names. Performs no I/O.

use std::fmt;

use serde::{Deserialize, Serialize};
use trimaran_types::{Offset, Timestamp};

const SUFFIX: &str = ".snapshot";

/// The unique name of a checkpoint, a snapshot or a restore. Names sort by time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct DatedId {
    /// The time. A snapshot has that of the checkpoint for which it was written.
    pub at: Timestamp,
    /// Distinguishes attempts, so that a delayed request cannot affect another's object.
    pub nonce: u32,
}

impl DatedId {
    /// Returns a new name.
    pub fn new(at: Timestamp) -> Self {
        Self {
            at,
            nonce: rand::random(),
        }
    }

    /// Parses the displayed form.
    pub fn parse(text: &str) -> Option<Self> {
        let (at, nonce) = text.split_once('-')?;
        Some(Self {
            at: Timestamp(at.parse().ok()?),
            nonce: u32::from_str_radix(nonce, 16).ok()?,
        })
    }

    pub(crate) fn snapshot_name(self) -> String {
        format!("{self}{SUFFIX}")
    }

    pub(crate) fn of_snapshot(name: &str) -> Option<Self> {
        Self::parse(name.strip_suffix(SUFFIX)?)
    }
}

impl fmt::Display for DatedId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:013}-{:08x}", self.at.0, self.nonce)
    }
}

/// A partition's entry in a checkpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotSummary {
    /// The snapshot.
    pub id: DatedId,
    /// Its first offset.
    pub start: Offset,
    /// The first offset after its records.
    pub end: Offset,
    /// The size of its batches.
    pub bytes: u64,
}

/// How far a leader has come with its part of a checkpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SnapshotState {
    /// It is uploading.
    Pending,
    /// The partition has no records in the bucket.
    Empty,
    /// The bucket has all records before the cut.
    Written(SnapshotSummary),
    /// It has given the cut up, for this reason.
    Failed(String),
}

/// The oldest retained checkpoint, as far as it concerns one partition.
///
/// Each checkpoint names either a new snapshot or that of its predecessor. So no retained or future
/// checkpoint names an earlier snapshot than the horizon's own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Horizon {
    /// The checkpoint's time.
    pub at: Timestamp,
    /// The snapshot that it names.
    pub snapshot: Option<DatedId>,
}

impl Horizon {
    /// Returns whether a checkpoint may need `snapshot`. Without a horizon, any may be needed.
    pub(crate) fn retains(horizon: Option<Self>, snapshot: DatedId) -> bool {
        horizon
            .is_none_or(|horizon| snapshot.at >= horizon.at || horizon.snapshot == Some(snapshot))
    }
}
