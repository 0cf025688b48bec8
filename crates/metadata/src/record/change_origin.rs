//! [`ChangeOrigin`]: the time and log position of a metadata change.

use serde::{Deserialize, Serialize};
use trimaran_types::{MetadataOffset, Timestamp};

/// The time and metadata log position of the last change to a broker or partition.
///
/// Records in the log omit the origin, because their entry implies it. Records in a snapshot
/// include it, because the original entry is no longer available.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChangeOrigin {
    /// When the change was decided, by the deciding controller's wall clock.
    pub at: Timestamp,
    /// The log index of the entry that carried the change.
    pub index: u64,
    /// The offset of the record that made the change.
    pub offset: MetadataOffset,
}
