//! Elections that run across many partitions, outside any change of a broker's state.
//!
//! [`elect_leaderless`] completes the elections that other decisions left unfinished.
//!
//! [`elect_preferred`] is Kafka's `auto.leader.rebalance.enable`. A returning broker never
//! displaces a leader, so leaderships accumulate on the brokers that fail least. Running this
//! election periodically rebalances them.
//!
//! [`elect_unclean`] runs on an operator's request (KIP-460). It elects the replica with the
//! latest record, by leader epoch and then by offset. The other replicas must truncate any records
//! that the new leader does not have. The response reports which records may be lost.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_api::controller::{PossibleLoss, UncleanElection};
use trimaran_api::replica::ReplicaEnd;
use trimaran_metadata::record::PartitionChange;
use trimaran_metadata::{ChangeReason, MetadataImage, MetadataRecord, PartitionRef};
use trimaran_types::{BrokerId, LeaderEpoch, Offset, TopicIdPartition};

use super::broker_changes::collect_within_budget;
use super::change_builder::ChangeBuilder;
use super::election::is_usable;
use super::free_space::FullReplicas;
use super::isolation::Connectivity;
use crate::decide::budget::RecordBudget;
use crate::decide::{Decision, FollowUp};

/// Elects a leader for every leaderless partition that has an electable replica.
///
/// Every new active controller must call this once, because its predecessor may have failed in the
/// middle of a split decision. Other decisions request it as a follow-up.
pub(crate) fn elect_leaderless(view: &MetadataImage) -> Decision<FollowUp> {
    elect_leaderless_with_budget(view, RecordBudget::half_entry())
}

fn elect_leaderless_with_budget(
    view: &MetadataImage,
    mut budget: RecordBudget,
) -> Decision<FollowUp> {
    let changes = view.leaderless_partitions().filter_map(|partition| {
        ChangeBuilder::new(view, partition, ChangeReason::Elected, None).build()
    });
    let (changes, is_complete) = collect_within_budget(changes, &mut budget);
    let records = changes.into_iter().map(MetadataRecord::from).collect();
    let response = if is_complete {
        FollowUp::Nothing
    } else {
        FollowUp::DecideAgain
    };
    Decision { records, response }
}

/// The maximum number of leaderships that one decision moves, as in Kafka. Each move briefly stalls
/// producers.
const ELECTIONS_MAX: usize = 1_000;

/// Returns each partition's leadership to its first replica, if that replica is in sync, has free
/// space and is reachable from the other replicas. The election covers the partitions that
/// `is_selected` accepts.
pub(crate) fn elect_preferred(
    view: &MetadataImage,
    full_replicas: &FullReplicas,
    connectivity: &Connectivity,
    is_selected: impl Fn(&PartitionRef<'_>) -> bool,
) -> Decision<FollowUp> {
    let mut changes = view
        .partitions()
        .filter(is_selected)
        .filter_map(|partition| {
            preferred_leader_change(view, partition, full_replicas, connectivity)
        });
    let records: Vec<MetadataRecord> = changes
        .by_ref()
        .take(ELECTIONS_MAX)
        .map(MetadataRecord::from)
        .collect();
    let response = match changes.next() {
        Some(_) => FollowUp::DecideAgain,
        None => FollowUp::Nothing,
    };
    Decision { records, response }
}

fn preferred_leader_change(
    view: &MetadataImage,
    partition: PartitionRef<'_>,
    full_replicas: &FullReplicas,
    connectivity: &Connectivity,
) -> Option<PartitionChange> {
    let state = partition.state;
    let preferred = *state.replicas.first()?;
    let is_led_by_another = state.leader.is_some_and(|leader| leader != preferred);
    if !is_led_by_another
        || !state.isr.contains(&preferred)
        || full_replicas.contains(preferred, partition.id())
    {
        return None;
    }
    if connectivity.is_unreachable_for_a_replica(view, state, preferred) {
        return None;
    }
    let change = ChangeBuilder::new(view, partition, ChangeReason::Elected, Some(preferred))
        .with_leader(preferred)
        .build()?;
    (change.leader == Some(Some(preferred))).then_some(change)
}

/// The log end of each replica, as reported by its broker.
pub(crate) type ReplicaEnds = BTreeMap<(TopicIdPartition, BrokerId), ReplicaEnd>;

/// The result of unclean elections for leaderless partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct UncleanElectionOutcome {
    /// One result for each partition that this decision covers.
    pub elected: Vec<UncleanElection>,
    /// `DecideAgain` if more partitions remain.
    pub follow_up: FollowUp,
}

/// Returns the leaderless partitions, restricted to `only` if it is given.
pub(crate) fn select_leaderless<'a>(
    view: &'a MetadataImage,
    only: Option<&'a BTreeSet<TopicIdPartition>>,
) -> impl Iterator<Item = PartitionRef<'a>> {
    view.leaderless_partitions()
        .filter(move |partition_ref| only.is_none_or(|only| only.contains(&partition_ref.id())))
}

/// Elects the most up-to-date replica of each leaderless partition. With `is_dry_run`, writes no
/// records and only reports the results.
pub(crate) fn elect_unclean(
    view: &MetadataImage,
    only: Option<&BTreeSet<TopicIdPartition>>,
    ends: &ReplicaEnds,
    is_dry_run: bool,
) -> Decision<UncleanElectionOutcome> {
    elect_unclean_with_budget(view, only, ends, is_dry_run, RecordBudget::half_entry())
}

fn elect_unclean_with_budget(
    view: &MetadataImage,
    only: Option<&BTreeSet<TopicIdPartition>>,
    ends: &ReplicaEnds,
    is_dry_run: bool,
    mut budget: RecordBudget,
) -> Decision<UncleanElectionOutcome> {
    let (mut records, mut elected) = (Vec::new(), Vec::new());
    let mut follow_up = FollowUp::Nothing;
    for partition_ref in select_leaderless(view, only) {
        let candidate = most_up_to_date_replica(view, partition_ref, ends);
        let change = ChangeBuilder::new(view, partition_ref, ChangeReason::Elected, None)
            .with_unclean(candidate)
            .build();
        let change = change.filter(|change| matches!(change.leader, Some(Some(_))));
        elected.push(election_report(partition_ref, change.as_ref(), ends));
        let Some(change) = change.filter(|_| !is_dry_run) else {
            continue;
        };
        if !budget.try_reserve_change(&change) {
            elected.pop();
            // Partitions that remain leaderless are visited and reported by the next decision.
            elected.retain(|election| election.leader.is_some());
            follow_up = FollowUp::DecideAgain;
            break;
        }
        records.push(MetadataRecord::from(change));
    }
    let response = UncleanElectionOutcome { elected, follow_up };
    Decision { records, response }
}

/// Returns the replica that has reported the latest record. Ties go to one that the controller knows to
/// have its log, and then to the first in replica order.
///
/// A broker reports only logs that it can serve, so a report also qualifies a replica whose directory has
/// failed once or was replaced. Such a log may be partial, and does not beat a usable one that is silent.
fn most_up_to_date_replica(
    view: &MetadataImage,
    partition_ref: PartitionRef<'_>,
    ends: &ReplicaEnds,
) -> Option<BrokerId> {
    let state = partition_ref.state;
    let end_of = |replica: BrokerId| {
        let end = ends.get(&(partition_ref.id(), replica));
        end.filter(|end| !end.lacks_start)
    };
    let is_established = |replica: BrokerId| {
        is_usable(&view.brokers, state, replica) && !state.adding_replicas.contains(&replica)
    };
    let replicas = || state.replicas.iter().rev().copied();
    let has_silent_replica =
        replicas().any(|replica| is_established(replica) && end_of(replica).is_none());
    let candidates = replicas().filter(|replica| match has_silent_replica {
        true => is_established(*replica),
        false => view.brokers.is_active(*replica),
    });
    let with_ends = candidates.filter_map(|replica| Some((replica, end_of(replica)?)));
    let latest = with_ends
        .max_by_key(|(replica, end)| (end.last_epoch, end.log_end, is_established(*replica)));
    latest.map(|(replica, _)| replica)
}

fn election_report(
    partition_ref: PartitionRef<'_>,
    change: Option<&PartitionChange>,
    ends: &ReplicaEnds,
) -> UncleanElection {
    let leader = change.and_then(|change| change.leader.flatten());
    let may_lose_records = change.is_some_and(|change| {
        let reason = change.reason;
        matches!(
            reason,
            ChangeReason::ElectedUncleanly | ChangeReason::ElectedLastKnown
        )
    });
    let possible_loss = leader.filter(|_| may_lose_records).map(|leader| {
        let (id, state) = (partition_ref.id(), partition_ref.state);
        let end = ends.get(&(id, leader));
        let holders = state.isr.iter().chain(&state.eligible_leader_replicas);
        let holders: BTreeSet<BrokerId> = holders
            .chain(&state.last_known_eligible)
            .copied()
            .filter(|holder| *holder != leader)
            .collect();
        PossibleLoss {
            from_offset: end.map(|end| first_possibly_lost(end, state.leader_epoch)),
            since: end.and_then(|end| end.last_timestamp),
            held_by: holders.into_iter().collect(),
        }
    });
    UncleanElection {
        partition: partition_ref.id(),
        leader,
        possible_loss,
    }
}

/// Returns the offset from which a log may lack acknowledged records, in a partition that has no leader in
/// `leader_epoch`. Above its high watermark, a later leader may have written other records.
fn first_possibly_lost(end: &ReplicaEnd, leader_epoch: LeaderEpoch) -> Offset {
    let has_last_leaders_epoch = end
        .last_epoch
        .is_some_and(|epoch| epoch.0 + 1 >= leader_epoch.0);
    let high_watermark = end.high_watermark.filter(|_| !has_last_leaders_epoch);
    high_watermark.map_or(end.log_end, |offset| offset.min(end.log_end))
}

#[cfg(test)]
mod elect_leaders_test;
