//! Derives each partition's [`ReplicaHistory`] from its changes.

use trimaran_types::limits::LOST_RANGES_MAX;
use trimaran_types::offset_ranges::merged;
use trimaran_types::{BrokerId, LeaderEpoch};

use super::topics::live_or_deleted;
use crate::MetadataVersion;
use crate::image::{MetadataImage, PartitionState};
use crate::record::{ChangeReason, Holders, MirrorPhase, PartitionChange, ReplicaHistory};

/// The number of removed brokers that a partition remembers. A broker that was removed before them
/// keeps its log as a stray log.
const REMOVED_MAX: usize = 16;

/// Returns the history of the partition `old` after `change`, which results in `leader_epoch`.
pub(super) fn after_change(
    image: &MetadataImage,
    old: &PartitionState,
    change: &PartitionChange,
    leader_epoch: LeaderEpoch,
) -> ReplicaHistory {
    if image.metadata_version() < MetadataVersion::V11 {
        return ReplicaHistory::default();
    }
    let replicas = change.replicas.as_ref().unwrap_or(&old.replicas);
    let isr = change.isr.as_ref().unwrap_or(&old.isr);
    let mut history = old.history.clone();

    let is_admission = is_admission(old, change);
    if let Some(leader) = change.leader.flatten().filter(|_| !is_admission) {
        if old.leader.is_none() || !old.isr.contains(&leader) {
            history.uncompared.clone_from(&old.replicas);
        }
        if is_recovery(old, change, leader) {
            history.is_recovering = true;
            history.recovery_epoch = Some(leader_epoch);
        }
    }

    let is_compared = |broker: &&BrokerId| !history.uncompared.contains(broker);
    history
        .removed
        .extend(old.replicas.iter().filter(is_compared));
    history.removed.retain(|broker| !replicas.contains(broker));
    let excess = history.removed.len().saturating_sub(REMOVED_MAX);
    history.removed.drain(..excess);

    history
        .uncompared
        .retain(|broker| replicas.contains(broker) && !isr.contains(broker));
    history.is_recovering &= !history.uncompared.is_empty();
    history.joined.retain(|broker| replicas.contains(broker));
    history
        .never_in_sync
        .retain(|broker| replicas.contains(broker) && !isr.contains(broker));
    match change.reason {
        _ if is_admission => {
            let was_behind = |broker: &BrokerId| !old.isr.contains(broker);
            for member in isr.iter().copied().filter(was_behind) {
                if !history.joined.contains(&member) {
                    history.joined.push(member);
                }
            }
            // The last replica that was behind has joined, or was removed.
            if isr.len() == replicas.len() && old.replicas.iter().chain(isr).any(was_behind) {
                history
                    .unclean_epoch
                    .take_if(|_| !has_manifest(image, change));
            }
        }
        // A leader that syncs before it acknowledges has every committed record, so its return is no evidence.
        ChangeReason::ElectedLastKnown if acks_survive_crash(image, change) => {}
        // The new leader may start empty, and a removed replica may have records that it lacks.
        ChangeReason::ElectedUncleanly | ChangeReason::ElectedLastKnown => {
            history = ReplicaHistory {
                unclean_epoch: Some(leader_epoch),
                recovery_epoch: history.recovery_epoch,
                uncompared: history.uncompared,
                never_in_sync: history.never_in_sync,
                growth: history.growth,
                ..ReplicaHistory::default()
            };
        }
        _ => {}
    }
    // A replica that is away for the whole life of the mirror never sees the order to truncate.
    if change.leader.is_some() && truncates_mirror(image, change, leader_epoch) {
        history.unclean_epoch = Some(leader_epoch);
    }
    history.exempt = exempt_replicas(image, old, change, history.unclean_epoch);
    if image.metadata_version() >= MetadataVersion::V12 {
        track_doubtful_logs(&mut history, old, change, leader_epoch);
        history.holders = holders_after(image, &history, old, change, leader_epoch);
        track_losses(&mut history, image, old, change);
    }
    history.removed.shrink_to_fit();
    history
}

/// Derives the facts that show which logs may lack committed records (ADR 0070).
fn track_doubtful_logs(
    history: &mut ReplicaHistory,
    old: &PartitionState,
    change: &PartitionChange,
    leader_epoch: LeaderEpoch,
) {
    let replicas = change.replicas.as_ref().unwrap_or(&old.replicas);
    let eligible = change.eligible_leader_replicas.as_ref();
    let eligible = eligible.unwrap_or(&old.eligible_leader_replicas);
    history.restarted.clone_from(&old.history.restarted);
    history.empty_isr_epoch = old.history.empty_isr_epoch;

    if let (ChangeReason::ReplicaUncleanRestart, Some(broker)) =
        (change.reason, change.reason_broker)
        && replicas.len() > 1
        && !history.restarted.contains(&broker)
    {
        history.restarted.push(broker);
    }
    if let Some(leader) = change.leader.flatten()
        && !is_admission(old, change)
    {
        let is_unclean = history.unclean_epoch == Some(leader_epoch);
        if old.leader.is_none() || !old.isr.contains(&leader) || is_unclean {
            if replicas.len() > 1 {
                history.empty_isr_epoch = Some(leader_epoch);
            }
            // The new leader may have lost what the removed replicas gave it.
            history.removed.clear();
        }
    }
    history.restarted.retain(|broker| eligible.contains(broker));
}

/// Returns the replicas that keep committed records which the leader lacks. One that loses its log stays among
/// them until an operator decides, because nothing else shows the loss any more (P-LOUD).
fn holders_after(
    image: &MetadataImage,
    history: &ReplicaHistory,
    old: &PartitionState,
    change: &PartitionChange,
    leader_epoch: LeaderEpoch,
) -> Option<Box<Holders>> {
    let replicas = change.replicas.as_ref().unwrap_or(&old.replicas);
    let isr = change.isr.as_ref().unwrap_or(&old.isr);
    let directories = change.directories.as_ref().unwrap_or(&old.directories);
    let mut holders = old.history.holders().to_vec();
    let mut former = old.history.former_holders().to_vec();
    let mut epoch = old.history.holders.as_ref().map(|it| it.epoch);

    if let (ChangeReason::RecordsKept, Some(broker)) = (change.reason, change.reason_broker)
        && !holders.contains(&broker)
    {
        holders.push(broker);
        epoch = Some(leader_epoch);
    }
    // A replica that the new leader's log does not satisfy reports that again.
    if let Some(leader) = change.leader.flatten()
        && !is_admission(old, change)
        && (history.unclean_epoch == Some(leader_epoch)
            || (holders.contains(&leader) && !former.contains(&leader))
            || is_recovery(old, change, leader))
    {
        return None;
    }
    // The leader's log gains records only from another disk or from the bucket.
    let leader_may_have_records = history.empty_isr_epoch > epoch
        || (has_manifest(image, change) && Some(leader_epoch) > epoch);
    holders.retain(|broker| {
        let mut assigned = replicas.iter().zip(directories);
        let is_resolved = match assigned.find(|(replica, _)| *replica == broker) {
            _ if former.contains(broker) => return true,
            // A running broker reports the log that it sets aside.
            None => image.brokers.is_active(*broker),
            Some((_, directory)) if isr.contains(broker) => {
                leader_may_have_records && old.directory_of(*broker) == Some(*directory)
            }
            Some(_) => return true,
        };
        former.extend((!is_resolved).then_some(*broker));
        !is_resolved
    });
    let epoch = epoch.filter(|_| !holders.is_empty())?;
    Some(Box::new(Holders {
        brokers: holders,
        epoch,
        former,
    }))
}

/// Returns whether a leader has requested `change` to add replicas to its ISR, or to end a reassignment.
const fn is_admission(old: &PartitionState, change: &PartitionChange) -> bool {
    old.leader.is_some()
        && matches!(
            change.reason,
            ChangeReason::IsrExpanded | ChangeReason::Reassigned
        )
}

fn truncates_mirror(
    image: &MetadataImage,
    change: &PartitionChange,
    leader_epoch: LeaderEpoch,
) -> bool {
    image.mirrors.topic(change.topic_id).is_some_and(|topic| {
        let cut = topic.partition(change.partition).cut;
        topic.link.phase == MirrorPhase::Reversing
            || cut.is_some_and(|cut| cut.leader_epoch == leader_epoch)
    })
}

/// Returns whether `change` elects `leader` for the records that it has kept.
fn is_recovery(old: &PartitionState, change: &PartitionChange, leader: BrokerId) -> bool {
    !old.isr.contains(&leader)
        && !old.eligible_leader_replicas.contains(&leader)
        && !matches!(
            change.reason,
            ChangeReason::ElectedLastKnown | ChangeReason::ElectedUncleanly
        )
}

/// Returns the replicas whose committed records `unclean_epoch` gives no reason to truncate after `change`.
fn exempt_replicas(
    image: &MetadataImage,
    old: &PartitionState,
    change: &PartitionChange,
    unclean_epoch: Option<LeaderEpoch>,
) -> Vec<BrokerId> {
    let isr = change.isr.as_ref().unwrap_or(&old.isr);
    let replicas = change.replicas.as_ref().unwrap_or(&old.replicas);
    let is_election = matches!(
        change.reason,
        ChangeReason::ElectedUncleanly | ChangeReason::ElectedLastKnown
    );
    let is_discard =
        change.reason == ChangeReason::ElectedUncleanly && change.leader == Some(old.leader);
    let is_exempt = |broker: &BrokerId| {
        if unclean_epoch.is_none() {
            false
        } else if unclean_epoch == old.history.unclean_epoch {
            let has_joined =
                old.leader.is_some() && isr.contains(broker) && !old.isr.contains(broker);
            let is_complete = old.isr.len() < old.replicas.len() && isr.len() == replicas.len();
            has_joined || is_complete || old.history.exempt.contains(broker)
        } else {
            (is_election && isr.contains(broker))
                || (is_discard && !image.brokers.is_active(*broker))
        }
    };
    replicas.iter().copied().filter(is_exempt).collect()
}

fn has_manifest(image: &MetadataImage, change: &PartitionChange) -> bool {
    let topic = image.topics.get(change.topic_id);
    topic.is_some_and(|topic| topic.remote_state(change.partition).is_some())
}

/// Adds what `change` gives up to the losses of the partition `old`.
fn track_losses(
    history: &mut ReplicaHistory,
    image: &MetadataImage,
    old: &PartitionState,
    change: &PartitionChange,
) {
    let lost = old.history.lost_offsets.iter().chain(&change.lost_offsets);
    history.lost_offsets = merged(lost.cloned(), LOST_RANGES_MAX).into();
    let topic = image.topics.get(change.topic_id);
    let gives_up_commits = change.reason == ChangeReason::ElectedUncleanly
        && topic.is_some_and(|topic| topic.name.as_str() == "__consumer_offsets");
    history.may_lack_commits = old.history.may_lack_commits || gives_up_commits;
}

fn acks_survive_crash(image: &MetadataImage, change: &PartitionChange) -> bool {
    let topic = image.topics.get(change.topic_id);
    topic.is_some_and(|topic| image.acks_survive_crash(&topic.name))
}

/// Starts the histories at an upgrade to `metadata.version` 11, and clears them at a downgrade.
pub(super) fn on_level_change(image: &mut MetadataImage, previous_level: MetadataVersion) {
    if previous_level >= MetadataVersion::V12 && image.metadata_version() < MetadataVersion::V12 {
        remove_version_12(image);
    }
    let has_histories = image.metadata_version() >= MetadataVersion::V11;
    if has_histories == (previous_level >= MetadataVersion::V11) {
        return;
    }
    // The same level has introduced this list, and several fields of mirrors.
    image.purged_backups.clear();
    image.mirrors.downgrade();
    let before = image.clone();
    let deleted = before.deleted_topics.iter().map(|deleted| &deleted.topic);
    for topic in before.topics.iter().chain(deleted) {
        for (index, state) in topic.partitions() {
            // A replica outside the ISR may have missed an unclean election before the upgrade.
            let may_have_diverged = has_histories && state.isr.len() < state.replicas.len();
            let history = ReplicaHistory {
                unclean_epoch: may_have_diverged.then_some(state.leader_epoch),
                exempt: state
                    .isr
                    .iter()
                    .copied()
                    .filter(|_| may_have_diverged)
                    .collect(),
                ..ReplicaHistory::default()
            };
            if history != state.history
                && let Ok(topic) = live_or_deleted(image, topic.topic_id)
            {
                let state = state.clone();
                topic.set_partition(index, PartitionState { history, ..state });
            }
        }
    }
}

/// Removes from every partition what a snapshot below `metadata.version` 12 cannot hold.
fn remove_version_12(image: &mut MetadataImage) {
    image.mirrors.remove_version_12();
    let before = image.clone();
    let deleted = before.deleted_topics.iter().map(|deleted| &deleted.topic);
    for topic in before.topics.iter().chain(deleted) {
        if topic.origin.is_some()
            && let Ok(topic) = live_or_deleted(image, topic.topic_id)
        {
            topic.origin = None;
        }
        for (index, state) in topic.partitions() {
            let has_new_reason = state.last_change.reason.needs_version_12();
            if (has_new_reason || state.history.needs_version_12())
                && let Ok(topic) = live_or_deleted(image, topic.topic_id)
            {
                let mut state = state.clone();
                state.history.restarted.clear();
                state.history.holders = None;
                state.history.lost_offsets = Box::default();
                state.history.may_lack_commits = false;
                state.history.empty_isr_epoch = None;
                if has_new_reason {
                    state.last_change.reason = ChangeReason::IsrConfirmed;
                }
                topic.set_partition(index, state);
            }
        }
    }
}
