//! [`WriteOutcome`]: whether the records of a failed produce request may have been written.

use serde::{Deserialize, Serialize};

/// Whether the records of a failed write may nevertheless be in the log.
///
/// It appears in each failed entry of a produce response, and as `outcome` in the details of an
/// error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum WriteOutcome {
    /// The records were not written, so a retry cannot create duplicates.
    NothingWritten,
    /// The records may have been written, or may still be written.
    Unknown,
}
