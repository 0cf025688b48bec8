//! [`RecoveryReport`]: the metadata that a recovery retains and the voters that it drops.

use std::time::{Duration, UNIX_EPOCH};

use serde::Serialize;
use trimaran_types::{ClusterId, ControllerId, Timestamp};

/// The summary shown before a recovery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct RecoveryReport {
    /// The cluster.
    pub(super) cluster_id: ClusterId,
    /// The controller that becomes the only voter.
    pub(super) controller_id: ControllerId,
    /// The voters that the recovery removes, as `id@host:port`.
    pub(super) lost_voters: Vec<String>,
    /// The source of the retained metadata.
    pub(super) source: String,
    /// The index of the last retained entry.
    pub(super) last_index: u64,
    /// The term of the last retained entry.
    pub(super) last_term: u64,
    /// The time of the last retained change.
    pub(super) last_change: Option<Timestamp>,
    pub(super) topics: usize,
    pub(super) partitions: usize,
    pub(super) brokers: usize,
}

impl RecoveryReport {
    /// Formats the report for the operator.
    pub(super) fn text(&self) -> String {
        let Self {
            cluster_id,
            controller_id,
            source,
            last_index,
            last_term,
            topics,
            partitions,
            brokers,
            ..
        } = self;
        // The list is empty if an earlier run was interrupted.
        let lost = match &self.lost_voters[..] {
            [] => String::new(),
            lost => format!(", without {}", lost.join(", ")),
        };
        let when = self.last_change.and_then(|at| u64::try_from(at.0).ok());
        let when = when.and_then(|ms| UNIX_EPOCH.checked_add(Duration::from_millis(ms)));
        let when = when.map_or_else(String::new, |when| {
            format!(", written at {}", humantime::format_rfc3339_seconds(when))
        });
        format!(
            "Controller {controller_id} will become the only voter of cluster \
             {cluster_id}{lost}.\n\nIt will continue from the metadata in {source}: entry \
             {last_index} of term {last_term}{when}; {topics} topics, {partitions} partitions, \
             {brokers} brokers.\n\nLater changes that only the other controllers had will be \
             LOST: changes to topics, settings, brokers and partition leaders. If a partition's \
             leader has changed since, acknowledged records can be lost too.\nA broker may have \
             newer metadata: stop one, and pass its log directory with --image.\n\nNever restart \
             the other controllers with their old directories: they would continue the old \
             quorum."
        )
    }
}
