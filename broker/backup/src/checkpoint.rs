//! [`Checkpoint`]: an immutable cut of the whole cluster, and the [`History`] of the retained ones. Performs no I/O.

use serde::{Deserialize, Serialize};
use trimaran_api::rest::backup::BackupCheckpoint;
use trimaran_remote_log::{ClusterIdentity, DatedId, Horizon, SnapshotSummary};
use trimaran_types::{Timestamp, TopicId, TopicIdPartition};

use super::document::Backup;

pub(super) fn checkpoint_folder(cluster: &ClusterIdentity) -> String {
    format!("checkpoints/{cluster}")
}

pub(super) fn checkpoint_key(cluster: &ClusterIdentity, id: DatedId) -> String {
    format!("{}/{id}", checkpoint_folder(cluster))
}

/// The metadata and the offsets at a cut, and the snapshots with the records before it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    /// Its time is the beginning of the cut.
    pub id: DatedId,
    /// When all snapshots were written.
    pub written_at: Timestamp,
    pub backup: Backup,
    /// Sorted by partition.
    pub snapshots: Vec<(TopicIdPartition, SnapshotSummary)>,
    pub inconsistencies: Vec<Inconsistency>,
}

/// A part of the cluster that missed a cut. The checkpoint has its earlier state instead.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Inconsistency {
    /// `None` concerns all topics.
    pub topic: Option<TopicId>,
    pub cause: String,
}

impl Checkpoint {
    pub(super) fn snapshot(&self, id: TopicIdPartition) -> Option<SnapshotSummary> {
        let position = self
            .snapshots
            .binary_search_by_key(&id, |(partition, _)| *partition);
        Some(self.snapshots[position.ok()?].1)
    }

    pub(super) fn has_records_of(&self, topic: TopicId) -> bool {
        self.snapshots
            .binary_search_by_key(&topic, |(partition, _)| partition.topic_id)
            .is_ok()
    }

    /// Returns what a partition must keep while this is the oldest checkpoint.
    pub(super) fn horizon(&self, id: TopicIdPartition) -> Horizon {
        Horizon {
            at: self.id.at,
            snapshot: self.snapshot(id).map(|snapshot| snapshot.id),
        }
    }

    /// Returns whether a restore of either checkpoint has the same result.
    pub(super) fn has_same_content(&self, other: &Self) -> bool {
        self.snapshots == other.snapshots
            && self.inconsistencies == other.inconsistencies
            && self.backup.topics == other.backup.topics
            && self.backup.records == other.backup.records
            && self.backup.groups() == other.backup.groups()
    }

    pub(super) fn entry(&self) -> HistoryEntry {
        let snapshots = self.snapshots.iter().map(|(_, snapshot)| snapshot);
        let summary = BackupCheckpoint {
            at: self.written_at,
            complete_at: self.id.at,
            topics: self.backup.topics.len(),
            offsets: snapshots
                .clone()
                .map(|snapshot| snapshot.end.0.abs_diff(snapshot.start.0))
                .fold(0, u64::saturating_add),
            bytes: snapshots.map(|snapshot| snapshot.bytes).sum(),
            inconsistency: self
                .inconsistencies
                .first()
                .map(|first| first.cause.clone()),
        };
        HistoryEntry {
            id: self.id,
            summary,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct HistoryEntry {
    pub id: DatedId,
    pub summary: BackupCheckpoint,
}

/// The retained checkpoints, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct History(Vec<HistoryEntry>);

impl History {
    pub(super) fn entries(&self) -> &[HistoryEntry] {
        &self.0
    }

    pub(super) fn oldest(&self) -> Option<DatedId> {
        self.0.first().map(|entry| entry.id)
    }

    pub(super) fn newest(&self) -> Option<DatedId> {
        self.0.last().map(|entry| entry.id)
    }

    /// Returns the time of the next cut, which follows all earlier ones even if a clock is behind.
    pub(super) fn next_time(&self, now: Timestamp) -> Timestamp {
        self.0
            .last()
            .map_or(now, |last| now.max(Timestamp(last.summary.at.0 + 1)))
    }

    pub(super) fn push(&mut self, entry: HistoryEntry) {
        assert!(
            self.newest() < Some(entry.id),
            "an older checkpoint could name swept snapshots"
        );
        self.0.push(entry);
    }

    /// Records that a cut at the time `at` equals the newest checkpoint.
    pub(super) fn confirm(&mut self, at: Timestamp) {
        if let Some(last) = self.0.last_mut() {
            last.summary.complete_at = at.max(last.summary.complete_at);
        }
    }

    /// Returns the checkpoint that a restore to the time `at` uses.
    pub(super) fn at(&self, at: Timestamp) -> Option<&HistoryEntry> {
        self.0.iter().rfind(|entry| entry.summary.at <= at)
    }

    /// Drops the checkpoints that no restore to `earliest` or later uses. The newest one always stays.
    pub(super) fn expire(&mut self, earliest: Timestamp) {
        let first_needed = self
            .0
            .iter()
            .rposition(|entry| entry.summary.at <= earliest);
        self.0.drain(..first_needed.unwrap_or(0));
    }
}

#[cfg(test)]
pub(super) fn history_at(times: &[i64]) -> History {
    let mut history = History::default();
    for at in times.iter().copied().map(Timestamp) {
        let summary = BackupCheckpoint {
            at,
            complete_at: at,
            topics: 0,
            offsets: 0,
            bytes: 0,
            inconsistency: None,
        };
        history.push(HistoryEntry {
            id: DatedId { at, nonce: 0 },
            summary,
        });
    }
    history
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expiry_keeps_a_checkpoint_for_every_time_in_the_retention() {
        for (earliest, kept) in [
            (5, &[10, 20, 30][..]),
            (19, &[10, 20, 30]),
            (20, &[20, 30]),
            (999, &[30]),
        ] {
            let mut history = history_at(&[10, 20, 30]);
            history.expire(Timestamp(earliest));
            assert_eq!(history, history_at(kept));
        }
    }

    #[test]
    fn restore_never_uses_a_later_checkpoint() {
        let history = history_at(&[10, 20]);
        let selected = [9, 10, 19, 21].map(|at| Some(history.at(Timestamp(at))?.id.at.0));
        assert_eq!(selected, [None, Some(10), Some(10), Some(20)]);
        assert_eq!(history.next_time(Timestamp(3)), Timestamp(21));
    }
}
