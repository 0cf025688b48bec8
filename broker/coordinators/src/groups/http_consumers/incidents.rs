//! `Incidents`: what has gone wrong for HTTP consumers whose clients may not notice it.
//!
//! They are held only in memory, so they count from the time at which the coordinator was loaded.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use trimaran_coordinator::GroupId;
use trimaran_types::{MonotonicTime, Offset, TopicIdPartition, TopicPartition};

use super::ConsumerName;
use crate::groups::shard::Shard;
use crate::runtime::{CoordinationError, Request};

/// How long `health` reports an incident.
const REPORT_MS: u64 = 60 * 60 * 1_000;
/// The most groups with incidents that a coordinator remembers. It forgets the least recent one.
const GROUPS_MAX: usize = 1_000;

/// The incidents of a coordinator's groups.
#[derive(Debug, Default)]
pub(in crate::groups) struct Incidents(BTreeMap<GroupId, GroupIncidents>);

#[derive(Debug, Default)]
struct GroupIncidents {
    counts: IncidentCounts,
    latest_at: MonotonicTime,
    /// The latest lost work in each partition.
    lost: BTreeMap<TopicIdPartition, LostWork>,
    skipped: Option<(MonotonicTime, TopicIdPartition, Range<Offset>)>,
    /// The consumer whose creation was repeated with other settings, and their names.
    ignored: Option<(MonotonicTime, String, Vec<&'static str>)>,
}

/// How often a group's HTTP consumers have lost work or records.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct IncidentCounts {
    /// The times that a consumer's timeout has passed while it had records.
    pub expired_leases: u64,
    /// The offsets that were deleted before a consumer read them.
    pub skipped_offsets: u64,
}

#[derive(Debug, Clone, Copy)]
struct LostWork {
    at: MonotonicTime,
    offset: Option<Offset>,
    /// How often in a row the records from `offset` were lost.
    count: u32,
    timeout_ms: u64,
}

/// An incident that deserves a report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Incident {
    /// The workers have exceeded their timeout several times on the same records.
    RepeatedWork {
        partition: TopicPartition,
        count: u32,
        timeout_ms: u64,
    },
    /// A consumer has continued after records that were deleted.
    SkippedRecords {
        partition: TopicPartition,
        offsets: Range<Offset>,
    },
    /// A consumer lacks the settings with which its creation was repeated.
    IgnoredSettings {
        instance: String,
        settings: Vec<&'static str>,
    },
}

impl Incidents {
    fn update(&mut self, group: &GroupId, now: MonotonicTime) -> &mut GroupIncidents {
        if self.0.len() >= GROUPS_MAX && !self.0.contains_key(group) {
            let oldest = self
                .0
                .iter()
                .min_by_key(|(_, incidents)| incidents.latest_at);
            if let Some(oldest) = oldest.map(|(group, _)| group.clone()) {
                self.0.remove(&oldest);
            }
        }
        let incidents = self.0.entry(group.clone()).or_default();
        incidents.latest_at = now;
        incidents
    }

    pub(in crate::groups) fn forget(&mut self, group: &GroupId) {
        self.0.remove(group);
    }

    /// Records that a consumer continues after offsets whose records were deleted.
    pub(super) fn record_skip(
        &mut self,
        group: &GroupId,
        id: TopicIdPartition,
        offsets: Range<Offset>,
        now: MonotonicTime,
    ) {
        self.count_skip(group, &offsets, now);
        self.update(group, now).skipped = Some((now, id, offsets));
    }

    /// Counts deleted offsets without reporting them, as for a worker that has accepted their gap.
    pub(super) fn count_skip(
        &mut self,
        group: &GroupId,
        offsets: &Range<Offset>,
        now: MonotonicTime,
    ) {
        self.update(group, now).counts.skipped_offsets +=
            u64::try_from(offsets.end.0 - offsets.start.0).unwrap_or(0);
    }

    pub(super) fn record_ignored_settings(
        &mut self,
        name: &ConsumerName,
        settings: Vec<&'static str>,
        now: MonotonicTime,
    ) {
        self.update(&name.group, now).ignored = Some((now, name.instance.clone(), settings));
    }

    /// Withdraws the report about a consumer that no longer exists.
    pub(super) fn forget_settings(&mut self, name: &ConsumerName) {
        if let Some(incidents) = self.0.get_mut(&name.group) {
            incidents
                .ignored
                .take_if(|(_, instance, _)| *instance == name.instance);
        }
    }
}

impl Shard {
    /// Records that a consumer has exceeded a timeout, if it has unfinished records.
    pub(super) fn record_lost_work(&mut self, name: &ConsumerName, timeout_ms: u64) {
        let Some(consumer) = self
            .consumers
            .get(name)
            .filter(|consumer| consumer.progress.has_unfinished_records())
        else {
            return;
        };
        let incidents = self.incidents.update(&name.group, self.now);
        incidents.counts.expired_leases += 1;
        for (id, offset) in consumer.progress.leased_starts() {
            let earlier = incidents.lost.get(&id).filter(|lost| lost.offset == offset);
            let count = earlier.map_or(1, |lost| lost.count.saturating_add(1));
            incidents.lost.insert(
                id,
                LostWork {
                    at: self.now,
                    offset,
                    count,
                    timeout_ms,
                },
            );
        }
    }

    fn recent_incidents(&self, group: &GroupId, incidents: &GroupIncidents) -> Vec<Incident> {
        let is_recent = |time: MonotonicTime| self.now.ms_since(time) < REPORT_MS;
        let committed = self.committed_by_id(group);
        let unresolved = incidents.lost.iter().filter(|(id, lost)| {
            let is_passed = committed
                .get(id)
                .is_some_and(|commit| Some(commit.next_offset) > lost.offset);
            lost.count > 1 && is_recent(lost.at) && !is_passed
        });
        let repeated = unresolved
            .max_by_key(|(_, lost)| lost.count)
            .and_then(|(id, lost)| {
                let partition = self.resolve_partition(*id)?;
                Some(Incident::RepeatedWork {
                    partition,
                    count: lost.count,
                    timeout_ms: lost.timeout_ms,
                })
            });
        let skipped = incidents
            .skipped
            .clone()
            .filter(|(time, ..)| is_recent(*time));
        let skipped = skipped.and_then(|(_, id, offsets)| {
            Some(Incident::SkippedRecords {
                partition: self.resolve_partition(id)?,
                offsets,
            })
        });
        let ignored = incidents
            .ignored
            .clone()
            .filter(|(time, ..)| is_recent(*time));
        let ignored =
            ignored.map(|(_, instance, settings)| Incident::IgnoredSettings { instance, settings });
        [repeated, skipped, ignored].into_iter().flatten().collect()
    }
}

/// Lists the recent incidents of all groups.
#[derive(Debug, Clone, Copy)]
pub struct ListIncidents;

impl Request<Shard> for ListIncidents {
    type Response = Vec<(GroupId, Incident)>;

    fn apply(self, shard: &mut Shard) -> Result<Self::Response, CoordinationError> {
        let mut all = Vec::new();
        for (group, incidents) in &shard.incidents.0 {
            let recent = shard.recent_incidents(group, incidents).into_iter();
            all.extend(recent.map(|incident| (group.clone(), incident)));
        }
        Ok(all)
    }
}

/// Counts the incidents of a group.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CountIncidents {
    pub group: GroupId,
}

impl Request<Shard> for CountIncidents {
    type Response = IncidentCounts;

    fn apply(self, shard: &mut Shard) -> Result<IncidentCounts, CoordinationError> {
        Ok(shard
            .incidents
            .0
            .get(&self.group)
            .map(|incidents| incidents.counts)
            .unwrap_or_default())
    }
}
