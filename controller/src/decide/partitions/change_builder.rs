//! [`ChangeBuilder`]: turns a target ISR into a partition change record.
//!
//! It maintains these invariants for every caller:
//! - The ISR contains the leader, and only active brokers that still have the replica's directory.
//! - The ISR is empty only if none of its members can stay, and then there is no leader.
//! - While the ISR is below the minimum, a replica that leaves it becomes an eligible leader
//!   replica, unless it may have lost records. The high watermark cannot advance below the minimum
//!   (strict minimum ISR), so such a replica holds every acknowledged record (KIP-966).
//! - A replica that enters the ISR is assigned to a directory that its broker has.
//! - The record sets the leader, and so bumps the leader epoch, only when the leader changes,
//!   because an ISR change alone must not stall producers (KAFKA-15021). The exceptions are an
//!   explicit request for a new epoch, and the completion of a reassignment that removes replicas:
//!   the leader must discard their fetch positions in case they return with empty logs.
//! - A reassignment completes with the first change after which all target replicas are in the ISR,
//!   and never earlier. While a replica that is being removed is also in the ISR, only the leader
//!   may request that change.
//!
//! The last rule protects leader leases (ADR 0015). A current or recent leader may report the log
//! end offset under its lease until it learns of a new leader. A live broker must therefore not
//! leave the ISR without knowing it, or the others could commit records without it. If it stays in
//! the ISR, as after an election, nothing commits until it follows the new leader. If it leaves at
//! its own request, as in a controlled shutdown, it has released its lease. For a reassignment, the
//! leader sends its request only after it has seen the reassignment, during which it relies on no
//! lease (`leader_proof`), and after every other replica that is being removed has fetched from it
//! in its epoch.

use trimaran_metadata::record::PartitionChange;
use trimaran_metadata::{
    ChangeReason, LeaderRecovery, MetadataImage, MetadataVersion, PartitionRef, PartitionState,
    directory_for,
};
use trimaran_types::{BrokerId, DirectoryId, TopicName};

use super::election::{Election, ElectionResult, has_assigned_directory};

/// Builds the change of one partition.
pub(super) struct ChangeBuilder<'a> {
    view: &'a MetadataImage,
    partition: PartitionRef<'a>,
    isr: Vec<BrokerId>,
    lost: Option<BrokerId>,
    damaged: Option<BrokerId>,
    bumps_epoch: bool,
    requested_leader: Option<BrokerId>,
    is_unclean_requested: bool,
    most_up_to_date: Option<BrokerId>,
    is_compared: bool,
    is_leader_request: bool,
    reason: ChangeReason,
    reason_broker: Option<BrokerId>,
}

impl<'a> ChangeBuilder<'a> {
    /// Creates a builder for `partition` that retains as much of the current ISR as possible.
    ///
    /// `view` must show the brokers as they will be once the decision is committed.
    pub(super) fn new(
        view: &'a MetadataImage,
        partition: PartitionRef<'a>,
        reason: ChangeReason,
        reason_broker: Option<BrokerId>,
    ) -> Self {
        let isr = partition.state.isr.clone();
        Self {
            view,
            partition,
            isr,
            lost: None,
            damaged: None,
            bumps_epoch: false,
            requested_leader: None,
            is_unclean_requested: false,
            most_up_to_date: None,
            is_compared: false,
            is_leader_request: false,
            reason,
            reason_broker,
        }
    }

    /// Sets the target ISR. New members are assigned to a directory that their broker has.
    pub(super) fn with_isr(mut self, isr: Vec<BrokerId>) -> Self {
        self.isr = isr;
        self
    }

    /// Treats `replica` as having possibly lost records: it leaves the ISR and is not eligible.
    pub(super) const fn with_lost(mut self, replica: BrokerId) -> Self {
        self.lost = Some(replica);
        self
    }

    /// Treats `replica` as corrupt or missing. It is marked as lost until it rejoins the ISR, and
    /// cannot win any kind of election.
    pub(super) const fn with_damaged(mut self, replica: BrokerId) -> Self {
        self.lost = Some(replica);
        self.damaged = Some(replica);
        self
    }

    /// Bumps the leader epoch even if the leader stays, so that the leader discards its follower
    /// state.
    pub(super) const fn with_new_epoch(mut self) -> Self {
        self.bumps_epoch = true;
        self
    }

    /// Requests this ISR member as leader, if it is electable, even if the current leader could
    /// stay.
    pub(super) const fn with_leader(mut self, requested_leader: BrokerId) -> Self {
        self.requested_leader = Some(requested_leader);
        self
    }

    /// Allows an unclean election if no clean one is possible, regardless of the topic's setting.
    /// Prefers `most_up_to_date`.
    pub(super) const fn with_unclean(mut self, most_up_to_date: Option<BrokerId>) -> Self {
        self.is_unclean_requested = true;
        self.after_comparison(most_up_to_date)
    }

    /// Allows the elections that wait for a comparison of the logs. Prefers `most_up_to_date`.
    pub(super) const fn after_comparison(mut self, most_up_to_date: Option<BrokerId>) -> Self {
        self.is_compared = true;
        self.most_up_to_date = most_up_to_date;
        self
    }

    /// Marks the change as requested by the leader, which implies that the leader has recovered and
    /// has the current partition state.
    pub(super) const fn requested_by_leader(mut self) -> Self {
        self.is_leader_request = true;
        self
    }

    /// Builds the record, or returns `None` if nothing changes. Completes the partition's
    /// reassignment if possible.
    pub(super) fn build(self) -> Option<PartitionChange> {
        let state = self.partition.state;
        let isr = self.valid_isr();
        let is_complete = state.is_reassigning()
            && state
                .target_replicas()
                .all(|replica| isr.contains(&replica));
        let is_removing = |member| state.removing_replicas.contains(member);
        if is_complete && (self.is_leader_request || !isr.iter().any(is_removing)) {
            return Some(self.build_without(&state.removing_replicas));
        }
        self.build_for_isr(isr)
    }

    /// Builds the record that ends the partition's reassignment and removes the `leaving` replicas.
    /// At least one other replica must be in the ISR.
    pub(super) fn build_without(self, leaving: &[BrokerId]) -> PartitionChange {
        let (old, id) = (self.partition.state, self.partition.id());
        let state = without_replicas(old, leaving);
        let isr = self.isr.iter().copied();
        let builder = ChangeBuilder {
            partition: PartitionRef {
                state: &state,
                ..self.partition
            },
            isr: isr.filter(|member| !leaving.contains(member)).collect(),
            bumps_epoch: self.bumps_epoch || !leaving.is_empty(),
            reason: ChangeReason::Reassigned,
            reason_broker: None,
            ..self
        };
        let isr = builder.valid_isr();
        let change = builder.build_for_isr(isr).unwrap_or_else(|| {
            PartitionChange::new(id.topic_id, id.partition, ChangeReason::Reassigned)
        });
        rebase_change(old, state, change)
    }

    /// Builds the record for `isr`, or returns `None` if nothing changes.
    fn build_for_isr(self, mut isr: Vec<BrokerId>) -> Option<PartitionChange> {
        let state = self.partition.state;
        let mut eligible = self.eligible_for(&isr);
        let last_known = self.last_known(&isr);
        // A replica that joins from another directory is electable in the same change.
        let with_directories = self
            .directories_for(&isr)
            .map(|directories| PartitionState {
                directories,
                ..state.clone()
            });
        let elected = Election {
            brokers: &self.view.brokers,
            state: with_directories.as_ref().unwrap_or(state),
            isr: &isr,
            eligible: &eligible,
            last_known,
            damaged: self.damaged,
            requested_leader: self.requested_leader,
            unclean_allowed: self.is_unclean_requested
                || self
                    .view
                    .unclean_leader_election_enabled(&self.partition.topic.name),
            is_requested: self.is_unclean_requested,
            most_up_to_date: self.most_up_to_date,
            needs_comparison: !self.is_compared
                && state.replicas.len() > 1
                && self.view.metadata_version() >= MetadataVersion::V12,
        }
        .run();
        let leader = match elected {
            ElectionResult::FromIsr(leader) => Some(leader),
            ElectionResult::FromEligible(leader) => {
                isr = vec![leader];
                eligible = self.eligible_for(&isr);
                Some(leader)
            }
            ElectionResult::LastKnown(leader) | ElectionResult::Unclean(leader) => {
                isr = vec![leader];
                eligible = Vec::new();
                Some(leader)
            }
            ElectionResult::NoLeader => None,
        };
        let recovery = self.recovery(elected);
        let last_known = if leader.is_some() { None } else { last_known };
        let topic_id = self.partition.topic.topic_id;
        let change = PartitionChange {
            directories: self.directories_for(&isr),
            isr: (isr != state.isr).then_some(isr),
            leader: (leader != state.leader || (self.bumps_epoch && leader.is_some()))
                .then_some(leader),
            leader_recovery: (recovery != state.leader_recovery).then_some(recovery),
            eligible_leader_replicas: if_changed(eligible, &state.eligible_leader_replicas),
            last_known_eligible: if_changed(
                last_known.into_iter().collect(),
                &state.last_known_eligible,
            ),
            reason: election_reason(elected).unwrap_or(self.reason),
            reason_broker: self.reason_broker,
            ..PartitionChange::new(topic_id, self.partition.partition, self.reason)
        };
        changes_anything(&change).then_some(change)
    }

    /// Returns the target ISR without the replicas that cannot be members.
    fn valid_isr(&self) -> Vec<BrokerId> {
        let state = self.partition.state;
        let brokers = &self.view.brokers;
        let stays = |member: &BrokerId| {
            let enters = !state.isr.contains(member);
            Some(*member) != self.lost
                && brokers.is_active(*member)
                && (enters || has_assigned_directory(brokers, state, *member))
        };
        self.isr.iter().copied().filter(stays).collect()
    }

    /// Returns the eligible leader replicas for `isr`, in replica order.
    fn eligible_for(&self, isr: &[BrokerId]) -> Vec<BrokerId> {
        let state = self.partition.state;
        if isr.len()
            >= self
                .view
                .min_insync_replicas(&self.partition.topic.name, state)
        {
            return Vec::new();
        }
        let was_safe = |replica: &BrokerId| {
            state.isr.contains(replica) || state.eligible_leader_replicas.contains(replica)
        };
        let is_eligible = |replica: &BrokerId| {
            was_safe(replica) && !isr.contains(replica) && Some(*replica) != self.lost
        };
        state.replicas.iter().copied().filter(is_eligible).collect()
    }

    /// Returns the last known leader if `isr` is empty.
    fn last_known(&self, isr: &[BrokerId]) -> Option<BrokerId> {
        let state = self.partition.state;
        let recorded = state.last_known_eligible.first().copied();
        if isr.is_empty() {
            state.leader.or(recorded)
        } else {
            None
        }
    }

    fn recovery(&self, elected: ElectionResult) -> LeaderRecovery {
        match elected {
            ElectionResult::LastKnown(_) | ElectionResult::Unclean(_) => LeaderRecovery::Recovering,
            _ if self.is_leader_request => LeaderRecovery::Recovered,
            _ => self.partition.state.leader_recovery,
        }
    }

    /// Returns the new directory list if a replica is marked as lost or enters the ISR from a
    /// different directory.
    pub(super) fn directories_for(&self, isr: &[BrokerId]) -> Option<Vec<DirectoryId>> {
        let state = self.partition.state;
        let directories: Vec<DirectoryId> = state
            .replicas
            .iter()
            .zip(&state.directories)
            .map(|(replica, recorded)| self.replica_directory(isr, *replica, *recorded, state))
            .collect();
        (directories != state.directories).then_some(directories)
    }

    fn replica_directory(
        &self,
        isr: &[BrokerId],
        replica: BrokerId,
        recorded: DirectoryId,
        state: &PartitionState,
    ) -> DirectoryId {
        if Some(replica) == self.damaged {
            return DirectoryId::LOST;
        }
        let enters = isr.contains(&replica) && !state.isr.contains(&replica);
        match self.view.brokers.get(replica) {
            Some(broker) if enters => {
                directory_for(&broker.directories, self.partition.id(), Some(recorded))
                    .unwrap_or(recorded)
            }
            _ => recorded,
        }
    }
}

/// Converts `change`, which was built on the `intermediate` state, into a change relative to the
/// partition's actual state `old`.
pub(super) fn rebase_change(
    old: &PartitionState,
    intermediate: PartitionState,
    change: PartitionChange,
) -> PartitionChange {
    let rebase_list =
        |new: Option<Vec<BrokerId>>, intermediate: Vec<BrokerId>, original: &[BrokerId]| {
            new.or_else(|| if_changed(intermediate, original))
        };
    let leader = (intermediate.leader != old.leader).then_some(intermediate.leader);
    PartitionChange {
        isr: rebase_list(change.isr, intermediate.isr, &old.isr),
        leader: change.leader.or(leader),
        eligible_leader_replicas: rebase_list(
            change.eligible_leader_replicas,
            intermediate.eligible_leader_replicas,
            &old.eligible_leader_replicas,
        ),
        last_known_eligible: rebase_list(
            change.last_known_eligible,
            intermediate.last_known_eligible,
            &old.last_known_eligible,
        ),
        directories: change.directories.or(Some(intermediate.directories)),
        replicas: change.replicas.or(Some(intermediate.replicas)),
        adding_replicas: change
            .adding_replicas
            .or(Some(intermediate.adding_replicas)),
        removing_replicas: change
            .removing_replicas
            .or(Some(intermediate.removing_replicas)),
        ..change
    }
}

/// Returns the partition state without the `leaving` replicas and without a reassignment.
pub(super) fn without_replicas(state: &PartitionState, leaving: &[BrokerId]) -> PartitionState {
    let stays = |broker: &BrokerId| !leaving.contains(broker);
    let remaining = |list: &[BrokerId]| list.iter().copied().filter(stays).collect();
    let assignments = state.replicas.iter().zip(&state.directories);
    PartitionState {
        replicas: remaining(&state.replicas),
        directories: assignments
            .filter(|(replica, _)| stays(replica))
            .map(|(_, directory)| *directory)
            .collect(),
        isr: remaining(&state.isr),
        leader: state.leader.filter(stays),
        eligible_leader_replicas: remaining(&state.eligible_leader_replicas),
        last_known_eligible: remaining(&state.last_known_eligible),
        adding_replicas: Vec::new(),
        removing_replicas: Vec::new(),
        ..state.clone()
    }
}

/// Returns the reason for a possibly lossy election, which overrides the caller's reason.
const fn election_reason(elected: ElectionResult) -> Option<ChangeReason> {
    match elected {
        ElectionResult::LastKnown(_) => Some(ChangeReason::ElectedLastKnown),
        ElectionResult::Unclean(_) => Some(ChangeReason::ElectedUncleanly),
        ElectionResult::FromIsr(_) | ElectionResult::FromEligible(_) | ElectionResult::NoLeader => {
            None
        }
    }
}

fn if_changed(new: Vec<BrokerId>, old: &[BrokerId]) -> Option<Vec<BrokerId>> {
    (new != old).then_some(new)
}

const fn changes_anything(change: &PartitionChange) -> bool {
    change.isr.is_some()
        || change.leader.is_some()
        || change.directories.is_some()
        || change.leader_recovery.is_some()
        || change.eligible_leader_replicas.is_some()
        || change.last_known_eligible.is_some()
}

/// Returns the changes that clear the eligible leader replicas of partitions whose ISR is no longer
/// below the minimum, for one topic or for all. `view` must show the new minimum.
///
/// The changes must be in the same entry that lowers the minimum, because a leader may advance its
/// high watermark as soon as it sees the new value.
pub(in crate::decide) fn min_isr_changes(
    view: &MetadataImage,
    topic: Option<&TopicName>,
) -> Vec<PartitionChange> {
    view.partitions()
        .filter(|partition| topic.is_none_or(|topic| partition.topic.name == *topic))
        .filter(|partition| !partition.state.eligible_leader_replicas.is_empty())
        .filter_map(|partition| {
            ChangeBuilder::new(view, partition, ChangeReason::MinIsrLowered, None).build()
        })
        .collect()
}

#[cfg(test)]
mod change_builder_test;
