//! Elections that compare the replicas' logs, because no disk is known to be current (ADR 0070, KIP-966).
//!
//! A replica that has restarted without a clean shutdown should have every committed record, but its disk
//! may have lost writes or be an old copy. [`Comparisons`] waits briefly for the other replicas, and
//! [`elect_by_comparison`] then elects the best log:
//!
//! 1. Among the electable replicas, the highest last epoch wins, and then the highest end.
//! 2. Any other replica wins if its log continues that one. A later epoch alone is not enough, because
//!    its records may never have been committed, while those that it lacks were.
//!
//! Time decides only when to stop waiting. A replica that arrives later saves what it must truncate.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use trimaran_api::replica::ReplicaEnd;
use trimaran_metadata::record::PartitionChange;
use trimaran_metadata::{
    ChangeReason, MetadataImage, MetadataRecord, PartitionRef, PartitionState,
};
use trimaran_types::{BrokerId, LeaderEpoch, MonotonicTime, TopicIdPartition};

use super::change_builder::ChangeBuilder;
use super::elect_leaders::ReplicaEnds;
use super::election::{has_assigned_directory, is_marked_lost, is_new, is_usable};
use crate::decide::Decision;
use crate::decide::budget::RecordBudget;

/// How long an election waits for a replica whose broker gives no sign of life.
const ABSENT_WAIT_MS: u64 = 10_000;
/// How long an election waits for a replica whose broker is opening its logs.
const STARTING_WAIT_MS: u64 = 60_000;

/// The elections that wait for a comparison, with their leader epochs and the times at which they began to wait.
#[derive(Debug, Default)]
pub(crate) struct Comparisons(BTreeMap<TopicIdPartition, (LeaderEpoch, MonotonicTime)>);

impl Comparisons {
    /// Returns the partitions whose logs can be compared now, each with whether its wait is over.
    /// `has_session` tells whether a broker sends heartbeats.
    pub(crate) fn due(
        &mut self,
        image: &MetadataImage,
        has_session: impl Fn(BrokerId) -> bool,
        now: MonotonicTime,
    ) -> Vec<(TopicIdPartition, bool)> {
        let previous = std::mem::take(&mut self.0);
        let mut due = Vec::new();
        for partition in image.leaderless_partitions() {
            if !needs_comparison(image, partition) {
                continue;
            }
            let (id, state) = (partition.id(), partition.state);
            let known = previous.get(&id);
            let known = known.filter(|(epoch, _)| *epoch == state.leader_epoch);
            let since = known.map_or(now, |(_, since)| *since);
            self.0.insert(id, (state.leader_epoch, since));
            let mut absent: Vec<BrokerId> = possible_holders(image, state).collect();
            absent.retain(|broker| !image.brokers.is_active(*broker));
            let wait_ms = match absent.iter().any(|broker| has_session(*broker)) {
                true => STARTING_WAIT_MS,
                false => ABSENT_WAIT_MS,
            };
            let is_overdue = now.ms_since(since) >= wait_ms;
            if is_overdue || absent.is_empty() || is_unclean_failover(image, state) {
                due.push((id, is_overdue));
            }
        }
        due
    }

    /// Returns whether no election is waiting.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// The logs of leaderless partitions, as their brokers have reported them.
#[derive(Debug)]
pub(crate) struct ComparedLogs {
    /// The metadata before the brokers were queried.
    pub image: Arc<MetadataImage>,
    /// The partitions, each with whether its election may omit the replicas that have not reported.
    pub partitions: Vec<(TopicIdPartition, bool)>,
    pub ends: ReplicaEnds,
}

/// Elects the best log of each partition whose reports are complete and still valid. The response is the
/// number of elections. The caller compares the remaining partitions again.
pub(crate) fn elect_by_comparison(view: &MetadataImage, logs: &ComparedLogs) -> Decision<usize> {
    let (mut budget, mut records) = (RecordBudget::half_entry(), Vec::new());
    let mut elected = 0;
    for (id, is_overdue) in &logs.partitions {
        let Some(partition) = view.partition_ref(*id) else {
            continue;
        };
        let comparison = Comparison {
            view,
            partition,
            ends: &logs.ends,
        };
        if !comparison.is_unchanged_since(&logs.image) || !(*is_overdue || comparison.is_complete())
        {
            continue;
        }
        let changes = comparison.elect();
        if !changes
            .iter()
            .all(|change| budget.try_reserve_change(change))
        {
            break;
        }
        elected += usize::from(!changes.is_empty());
        records.extend(changes.into_iter().map(MetadataRecord::from));
    }
    Decision {
        records,
        response: elected,
    }
}

/// Returns whether a comparison can give a leaderless partition a leader.
fn needs_comparison(image: &MetadataImage, partition: PartitionRef<'_>) -> bool {
    let state = partition.state;
    let is_running = |broker| is_usable(&image.brokers, state, broker);
    if state.replicas.len() == 1 || !state.replicas.iter().any(|it| image.brokers.is_active(*it)) {
        return false;
    }
    election(image, partition, None).is_some()
        || (damaged_last_leader(image, state).is_some()
            && possible_holders(image, state).any(is_running))
}

/// Returns whether only an unclean election is possible, among replicas that have been running for a while. The
/// topic then prefers availability, and the leader has failed alone, so nothing suggests that it returns soon.
fn is_unclean_failover(image: &MetadataImage, state: &PartitionState) -> bool {
    let offline_at = state.last_change.origin.at;
    let running = possible_holders(image, state).filter(|it| image.brokers.is_active(*it));
    let running: BTreeSet<BrokerId> = running.collect();
    let has_just_started = |broker: &BrokerId| {
        image.brokers.get(*broker).is_some_and(|it| {
            let uptime_ms = offline_at.0.saturating_sub(it.last_change.origin.at.0);
            u64::try_from(uptime_ms).unwrap_or(0) < ABSENT_WAIT_MS
        })
    };
    let mut relied_on = state
        .eligible_leader_replicas
        .iter()
        .chain(&state.last_known_eligible);
    !relied_on.any(|it| image.brokers.is_active(*it)) && !running.iter().any(has_just_started)
}

/// Iterates over the replicas that have had a log and, as far as the controller knows, still have it.
fn possible_holders(
    image: &MetadataImage,
    state: &PartitionState,
) -> impl Iterator<Item = BrokerId> {
    state.replicas.iter().copied().filter(move |replica| {
        !is_new(state, *replica) && has_assigned_directory(&image.brokers, state, *replica)
    })
}

/// Returns the last leader if no other replica is eligible, and its running broker has reported its log as damaged.
fn damaged_last_leader(image: &MetadataImage, state: &PartitionState) -> Option<BrokerId> {
    let last = state.last_known_eligible.first().copied();
    last.filter(|last| {
        state.eligible_leader_replicas.is_empty()
            && is_marked_lost(state, *last)
            && image.brokers.is_active(*last)
    })
}

/// Returns the change that elects a leader by the ordinary rules, preferring `best`.
fn election(
    view: &MetadataImage,
    partition: PartitionRef<'_>,
    best: Option<BrokerId>,
) -> Option<PartitionChange> {
    let builder = ChangeBuilder::new(view, partition, ChangeReason::Elected, None);
    let change = builder.after_comparison(best).build();
    change.filter(|change| matches!(change.leader, Some(Some(_))))
}

/// The reported logs of one partition.
struct Comparison<'a> {
    view: &'a MetadataImage,
    partition: PartitionRef<'a>,
    ends: &'a ReplicaEnds,
}

impl Comparison<'_> {
    fn end_of(&self, replica: BrokerId) -> Option<&ReplicaEnd> {
        self.ends.get(&(self.partition.id(), replica))
    }

    /// Returns whether the reports still describe the logs: no leader has written, and no broker has restarted.
    fn is_unchanged_since(&self, queried: &MetadataImage) -> bool {
        let state = self.partition.state;
        let registration = |image: &MetadataImage, broker| {
            let registration = image.brokers.get(broker);
            registration.map(|it| (it.broker_epoch, it.is_active()))
        };
        let is_same =
            |broker: &BrokerId| registration(queried, *broker) == registration(self.view, *broker);
        let before = queried.partition(self.partition.id());
        state.leader.is_none()
            && before.is_some_and(|before| before.partition_epoch == state.partition_epoch)
            && state.replicas.iter().all(is_same)
    }

    fn is_complete(&self) -> bool {
        possible_holders(self.view, self.partition.state)
            .all(|it| !self.view.brokers.is_active(it) || self.end_of(it).is_some())
    }

    /// Returns the usable replica with the latest record among those that `is_candidate` accepts. Ties go
    /// to the first in replica order.
    fn best(
        &self,
        is_candidate: impl Fn(BrokerId, &ReplicaEnd) -> bool,
    ) -> Option<(BrokerId, &ReplicaEnd)> {
        let state = self.partition.state;
        let replicas = state.replicas.iter().rev().copied();
        replicas
            .filter(|replica| is_usable(&self.view.brokers, state, *replica))
            .filter_map(|replica| Some((replica, self.end_of(replica)?)))
            .filter(|(replica, end)| !end.lacks_start && is_candidate(*replica, end))
            .max_by_key(|(_, end)| (end.last_epoch, end.log_end))
    }

    /// Returns the best of the logs that continue `base`. One from before an unclean election does not count,
    /// because that election has given up its further records.
    fn best_continuation(&self, base: &ReplicaEnd) -> Option<(BrokerId, &ReplicaEnd)> {
        let state = self.partition.state;
        self.best(|replica, end| {
            let is_current = end.last_epoch >= state.history.unclean_epoch
                || state.history.exempt.contains(&replica);
            end.continues(base)
                && !is_new(state, replica)
                && (is_current || end.log_end == base.log_end)
        })
    }

    /// Returns the changes that elect the best log, or none if no replica may lead.
    fn elect(&self) -> Vec<PartitionChange> {
        let state = self.partition.state;
        let electable = match state.eligible_leader_replicas.is_empty() {
            true => &state.last_known_eligible,
            false => &state.eligible_leader_replicas,
        };
        if let Some((best, base)) = self.best(|replica, _| electable.contains(&replica)) {
            return match self.best_continuation(base) {
                Some((longer, end)) if end.log_end > base.log_end => {
                    self.promote(longer, !state.eligible_leader_replicas.is_empty())
                }
                _ => Vec::from_iter(election(self.view, self.partition, Some(best))),
            };
        }
        // A log that has lost only its oldest segments still shows where the committed records end.
        let damaged = damaged_last_leader(self.view, state).and_then(|last| self.end_of(last));
        let damaged = damaged.filter(|end| end.lacks_start);
        if let Some((complete, _)) = damaged.and_then(|base| self.best_continuation(base)) {
            return self.promote(complete, true);
        }
        let best = self.best(|replica, _| !is_new(state, replica));
        Vec::from_iter(election(
            self.view,
            self.partition,
            best.map(|(replica, _)| replica),
        ))
    }

    /// Returns the changes that make `replica` electable, and then elect it. Unless it `has_all_records`, it takes
    /// the place of the last leader, so that the election counts as that one's would.
    fn promote(&self, replica: BrokerId, has_all_records: bool) -> Vec<PartitionChange> {
        let (id, mut state) = (self.partition.id(), self.partition.state.clone());
        let mut promotion = PartitionChange {
            reason_broker: Some(replica),
            ..PartitionChange::new(id.topic_id, id.partition, ChangeReason::Elected)
        };
        let eligible = &mut state.eligible_leader_replicas;
        if !has_all_records {
            state.last_known_eligible = vec![replica];
            promotion.last_known_eligible = Some(vec![replica]);
        } else if !eligible.contains(&replica) {
            eligible.push(replica);
            promotion.eligible_leader_replicas = Some(eligible.clone());
        }
        let promoted = PartitionRef {
            state: &state,
            ..self.partition
        };
        let election = election(self.view, promoted, Some(replica));
        election.map_or_else(Vec::new, |election| vec![promotion, election])
    }
}

#[cfg(test)]
mod comparison_test;
