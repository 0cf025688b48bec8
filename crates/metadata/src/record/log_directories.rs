//! The [`LogDirectories`] record, which describes a broker's log directories.

use serde::{Deserialize, Serialize};
use trimaran_types::BrokerId;
use trimaran_types::heartbeat::LogDirectory;

/// The paths of a broker's log directories, or their space levels, changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LogDirectories {
    /// The broker.
    pub broker_id: BrokerId,
    /// All of its directories.
    pub log_dirs: Vec<LogDirectory>,
}
