//! [`Checkpoint`]: an immutable cut of the whole cluster, and the [`History`] of the retained ones. Performs no I/O.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use trimaran_api::rest::backup::{BackupCheckpoint, Restorability};
use trimaran_recovery::checkpoint::Inconsistency;
use trimaran_recovery::verdict::{Point, Verdict, judge};
use trimaran_remote_log::{ClusterIdentity, DatedId, Horizon, SnapshotSummary};
use trimaran_types::{Timestamp, TopicId, TopicIdPartition};

use super::document::Backup;
use super::list_names;

/// The most inconsistent topics that the history names for a checkpoint. More count as all topics.
const LISTED_TOPICS_MAX: usize = 20;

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
    /// The mirrored topics that do not end at a cut of their source, so that their transactions may be torn.
    #[serde(default)]
    pub uncut_copies: BTreeSet<TopicId>,
    /// The time of the source's cut, if a standby has later records.
    #[serde(default)]
    pub source_cut_at: Option<Timestamp>,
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
            && self.uncut_copies == other.uncut_copies
            && self.source_cut_at == other.source_cut_at
            && self.backup.topics == other.backup.topics
            && self.backup.records == other.backup.records
            && self.backup.groups() == other.backup.groups()
    }

    /// Describes the selected topics whose transactions this cut cannot keep whole.
    pub(super) fn caveat(&self, is_selected: impl Fn(TopicId) -> bool) -> Option<String> {
        let topics = self.backup.topics.iter();
        let uncut = topics
            .filter(|it| self.uncut_copies.contains(&it.topic_id) && is_selected(it.topic_id));
        let names = list_names(uncut.map(|topic| &topic.name));
        (!names.is_empty())
            .then(|| format!("a mirror writes these topics without a cut of its source: {names}"))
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
            caveat: self.caveat(|_| true),
            source_cut_at: self.source_cut_at,
        };
        let mut inconsistencies = self.inconsistencies.clone();
        inconsistencies.dedup_by_key(|inconsistency| inconsistency.topic);
        if inconsistencies.len() > LISTED_TOPICS_MAX {
            inconsistencies.clear();
        }
        HistoryEntry {
            id: self.id,
            summary,
            inconsistencies,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct HistoryEntry {
    pub id: DatedId,
    pub summary: BackupCheckpoint,
    /// One for each topic. Without any, the summary's inconsistency concerns all topics.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    inconsistencies: Vec<Inconsistency>,
}

impl HistoryEntry {
    fn point(&self) -> Point {
        let mut inconsistencies = self.inconsistencies.clone();
        if inconsistencies.is_empty() {
            let cause = self.summary.inconsistency.clone();
            inconsistencies.extend(cause.map(|cause| Inconsistency { topic: None, cause }));
        }
        Point {
            at: self.summary.at,
            complete_at: self
                .summary
                .source_cut_at
                .unwrap_or(self.summary.complete_at),
            inconsistencies,
        }
    }
}

/// Converts a verdict for the API. `damage` is the first damage of the checkpoint's objects.
pub(super) fn restorability(
    verdict: &Verdict,
    damage: Option<String>,
    now: Timestamp,
) -> Restorability {
    // Earlier checkpoints may need the same object.
    let verdict = if damage.is_some() {
        &Verdict::default()
    } else {
        verdict
    };
    let cause = damage.or_else(|| verdict.objection.clone());
    Restorability {
        is_restorable: cause.is_none(),
        cause,
        consistent_at: verdict.consistent.as_ref().map(|point| point.at),
        age_ms: verdict.age_ms(now),
    }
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

    /// Judges a restore of all topics from the newest checkpoint.
    pub(super) fn verdict(&self) -> Verdict {
        judge(self.0.iter().rev().map(HistoryEntry::point), |_| true)
    }

    /// Judges a restore of some topics from `checkpoint`.
    pub(super) fn verdict_on(
        &self,
        (entry, checkpoint): &(HistoryEntry, Checkpoint),
        is_selected: impl Fn(TopicId) -> bool,
    ) -> Verdict {
        let selected = Point {
            inconsistencies: checkpoint.inconsistencies.clone(),
            ..entry.point()
        };
        let earlier = self.0.iter().rev().filter(|other| other.id < entry.id);
        judge(
            std::iter::once(selected).chain(earlier.map(HistoryEntry::point)),
            is_selected,
        )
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
            caveat: None,
            source_cut_at: None,
        };
        history.push(HistoryEntry {
            id: DatedId { at, nonce: 0 },
            summary,
            inconsistencies: Vec::new(),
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
