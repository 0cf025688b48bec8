//! [`RecoveryReport`]: the metadata that a recovery retains and the voters that it drops.

use std::time::{Duration, UNIX_EPOCH};

use serde::Serialize;
use trimaran_types::{ClusterId, ControllerId, Timestamp};

/// The summary shown before a recovery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct RecoveryReport {
    /// The cluster.
    pub(super) cluster_id: ClusterId,
    /// Who will be the whole quorum.
    pub(super) controller_id: ControllerId,
    /// Voters that are given up, as `id@host:port`.
    pub(super) lost_voters: Vec<String>,
    /// The source of the retained metadata.
    pub(super) source: String,
    /// Its last entry.
    pub(super) last_index: u64,
    /// The term of that.
    pub(super) last_term: u64,
    /// When the last change was made that is there.
    pub(super) last_change: Option<Timestamp>,
    pub(super) topics: usize,
    pub(super) partitions: usize,
    pub(super) brokers: usize,
}

impl RecoveryReport {
    /// The report for people.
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
        // Nobody, when an earlier run was broken off.
        let lost = match &self.lost_voters[..] {
            [] => String::new(),
            lost => format!(", without {}", lost.join(", ")),
        };
        let when = self.last_change.and_then(|at| u64::try_from(at.0).ok());
        let when = when.and_then(|ms| UNIX_EPOCH.checked_add(Duration::from_millis(ms)));
        let when = when.map_or_else(String::new, |when| {
            format!(", of {}", humantime::format_rfc3339_seconds(when))
        });
        format!(
            "Controller {controller_id} becomes the whole quorum of cluster {cluster_id}{lost}.\n\n\
             It goes on with the metadata in {source}: entry {last_index} of term {last_term}{when}; \
             {topics} topics, {partitions} partitions, {brokers} brokers.\n\n\
             LOST is every later change that only the others had: topics, settings and brokers that came or \
             went, and who leads. Where another replica leads since, acknowledged records can be lost, too.\n\
             A broker may know more: stop one, and give its log directory by --image.\n\n\
             Never start the others with their old folders again: they would go on with the old quorum."
        )
    }
}
