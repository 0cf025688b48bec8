//! The leader's side of replication: it serves the followers' fetches, changes the ISR and executes
//! the actions of the leader state machine.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use trimaran_commit_log::EpochCache;
use trimaran_replication::leader::Straggler;
use trimaran_replication::leader::{Action, FetchDecision};
use trimaran_types::{BrokerId, KafkaError, LeaderEpoch, Offset};

use super::Owner;
use crate::partition::error::{PartitionError, not_serving};
use crate::partition::mailbox::{EpochEnd, FetchReply, FollowerRequest, IsrResponded};
use crate::partition::role::Role;
use crate::stragglers::StragglerReport;

/// A timer that fires this late shows that the broker itself has stalled.
const STALL_MIN: Duration = Duration::from_millis(150);

impl Owner {
    /// Records the follower's position and replies with the range that it may read. An empty fetch
    /// is parked until there are new records, and an ISR member's stream then has them pushed to it.
    pub(super) fn follower_fetch(&mut self, request: FollowerRequest) {
        let FollowerRequest {
            fetch,
            waiter,
            sends_ahead,
            reply,
        } = request;
        let now = self.context.now();
        let mut actions = Vec::new();
        let own_epoch = self.replication.role().leader_epoch();
        let mut is_in_isr = false;
        let remote_end = self.remote_epoch_end(&fetch);
        let lost_from = self.log.lost_from();
        let lacks_start = lost_from.is_some_and(|from| Some(from) < self.visible_start());
        let decision = match (self.replication.role_mut(), remote_end) {
            (_, Err(error)) => FetchDecision::Rejected(error),
            // The follower would adopt the start, and nothing would show the loss any more (ADR 0069).
            (Role::Leader(_), _) if lacks_start => {
                FetchDecision::Rejected(KafkaError::KafkaStorageError)
            }
            (Role::Leader(leader), Ok(remote_end)) => {
                let (epochs, log_end) = (self.log.epochs(), self.log.log_end());
                let epoch = leader.leader_epoch();
                let lookup = |requested| {
                    remote_end.or_else(|| end_offset_for_epoch(epochs, log_end, epoch, requested))
                };
                let decision = leader.on_fetch(now, &fetch, lookup, &mut actions);
                is_in_isr = leader.isr().contains(&fetch.replica);
                decision
            }
            (Role::Failed, _) => FetchDecision::Rejected(KafkaError::KafkaStorageError),
            // The follower knows a newer leader epoch than this broker.
            (Role::Idle(_) | Role::Follower(_), _) if Some(fetch.leader_epoch) > own_epoch => {
                FetchDecision::Rejected(KafkaError::UnknownLeaderEpoch)
            }
            (Role::Idle(_) | Role::Follower(_), _) => {
                FetchDecision::Rejected(KafkaError::NotLeaderOrFollower)
            }
        };
        let (mut pushes, parked) = (false, self.status.parked_fetches());
        if let FetchDecision::Read { from, before } = decision {
            pushes = sends_ahead && is_in_isr;
            if pushes {
                parked.park_for_pushes(fetch, &waiter);
            } else if from == before {
                // A replica outside the ISR may become able to join merely because time passes.
                parked.park(fetch, is_in_isr, Arc::clone(&waiter));
            } else {
                parked.unpark(fetch.replica, &waiter);
            }
            parked.wake_ahead_of(&fetch);
        }
        self.execute_actions(actions);
        self.complete_deletions();
        let Some(reply) = reply else {
            if !pushes {
                waiter.wake(self.context.id);
            }
            return;
        };
        let high_watermark = self.replication.high_watermark();
        let mut log_start = self.log.log_start();
        if let (FetchDecision::Diverging { .. }, Ok(Some(_))) = (&decision, remote_end) {
            // With a divergence, this offset tells the follower from where the leader knows the epochs.
            log_start = self.visible_start().unwrap_or(log_start);
        }
        let _ = reply.send(FetchReply {
            decision,
            is_in_isr,
            pushes,
            high_watermark,
            log_start,
            purge_count: self.log.purge_count(),
        });
    }

    /// Executes the actions of the leader state machine.
    pub(super) fn execute_actions(&mut self, actions: Vec<Action>) {
        for action in actions {
            match action {
                Action::AdvanceHighWatermark { .. } => self.publish(),
                Action::Acknowledge { waiter, .. } => {
                    if let Some(times) = self.appends.acknowledge(waiter)
                        && let Some(observer) = self.context.broker.append_observer.get()
                    {
                        observer.observe(&self.context.name, times);
                    }
                }
                Action::Reject {
                    waiter,
                    error,
                    outcome,
                } => self
                    .appends
                    .reject(waiter, &self.context.name, error, outcome),
                Action::ReportStraggler(straggler) => self.report_straggler(straggler),
                Action::RecordPace { follower, is_late } => {
                    let broker = &self.context.broker;
                    broker
                        .stragglers
                        .record_pace(follower, is_late, &broker.clock);
                }
                Action::ProposeIsr(proposal) => {
                    tracing::info!(
                        partition = %self.context.name,
                        change = ?proposal.change,
                        partition_epoch = %proposal.partition_epoch,
                        "proposing an ISR change"
                    );
                    self.context
                        .broker
                        .isr_changes
                        .propose(self.context.id, proposal);
                }
            }
        }
    }

    /// Has the leader time its replicas while appends are waiting.
    pub(super) fn sample_pace(&mut self) {
        let broker = &self.context.broker;
        if broker.detects_stragglers
            && let Role::Leader(leader) = self.replication.role_mut()
            && leader.waiter_count() > 0
        {
            leader.sample_pace(broker.append_budget.used_bytes() as u64);
        }
    }

    /// Gives the leader what it needs to judge its replicas in a tick that is `timer_delay` late.
    pub(super) fn prepare_verdicts(&mut self, timer_delay: Duration) {
        if let Role::Leader(leader) = self.replication.role_mut() {
            // If all disks slow down at once, the peers may have reached the sample just before.
            let disks = &self.context.broker.disks;
            if timer_delay >= STALL_MIN || disks.is_stalled(self.context.dir.directory_id) {
                leader.discard_pace(self.context.now());
            }
            leader.update_contacts(|id| self.context.broker.stragglers.last_contact(id));
        }
    }

    fn report_straggler(&self, straggler: Straggler) {
        let Some(leader_epoch) = self.replication.role().leader_epoch() else {
            return;
        };
        let report = StragglerReport {
            partition: self.context.id,
            leader_epoch,
            straggler,
        };
        if self.context.broker.stragglers.record(report) {
            tracing::info!(partition = %self.context.name, broker = %straggler.replica, straggler.is_silent,
                "a follower makes no progress");
        }
    }

    /// Handles the controllers' response to an ISR proposal. A response for an earlier leader epoch
    /// is ignored.
    pub(super) fn on_isr_response(&mut self, event: IsrResponded) {
        let IsrResponded {
            leader_epoch,
            base_epoch,
            response,
        } = event;
        let now = self.context.now();
        let mut actions = Vec::new();
        if let Role::Leader(leader) = self.replication.role_mut()
            && leader.leader_epoch() == leader_epoch
        {
            tracing::info!(partition = %self.context.name, ?response, "ISR change response received");
            leader.on_isr_response(now, base_epoch, response, &mut actions);
        }
        self.execute_actions(actions);
        self.complete_deletions();
        self.status.parked_fetches().unsettle();
    }

    /// Replies with the followers in the committed ISR and those whose addition is in flight.
    /// A replica that does not lead drops `reply`.
    pub(super) fn report_maximal_isr(&self, reply: oneshot::Sender<Vec<BrokerId>>) {
        if let Role::Leader(leader) = self.replication.role() {
            // The caller may have timed out.
            let _ = reply.send(leader.followers_in_maximal_isr());
        }
    }

    pub(super) fn reply_end_of_epoch(
        &self,
        epoch: LeaderEpoch,
        reply: oneshot::Sender<Result<EpochEnd, PartitionError>>,
    ) {
        let reject = |error| Err(not_serving(&self.context.name, error));
        let result = match self.replication.role() {
            Role::Leader(leader) => {
                let (epochs, log_end) = (self.log.epochs(), self.log.log_end());
                Ok(end_offset_for_epoch(
                    epochs,
                    log_end,
                    leader.leader_epoch(),
                    epoch,
                ))
            }
            Role::Failed => reject(KafkaError::KafkaStorageError),
            Role::Idle(_) | Role::Follower(_) => reject(KafkaError::NotLeaderOrFollower),
        };
        // The send fails only if the caller has stopped waiting.
        let _ = reply.send(result);
    }
}

/// Returns the largest epoch in the leader's log that is not above `epoch`, with its end offset, or
/// `None` if `epoch` is above `leader_epoch`. Mirrors Kafka's `endOffsetFor` (KIP-101, KIP-279).
///
/// The log records a leader epoch only with its first record, because an empty epoch would block
/// records of older epochs that a later leader may send. Until then, this function treats the current
/// epoch as starting at the log end offset.
fn end_offset_for_epoch(
    epochs: &EpochCache,
    log_end: Offset,
    leader_epoch: LeaderEpoch,
    epoch: LeaderEpoch,
) -> Option<(LeaderEpoch, Offset)> {
    if epoch > leader_epoch {
        return None;
    }
    match epochs.latest() {
        Some(latest) if epoch <= latest => epochs.end_offset_for(epoch, log_end),
        // `epoch` lies between the last record's epoch and the current one, which starts at the log
        // end offset.
        Some(latest) if epoch < leader_epoch => Some((latest, log_end)),
        _ => Some((epoch, log_end)),
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn the_leaders_own_epoch_counts_before_its_first_record() {
        let mut epochs = EpochCache::default();
        for (epoch, start) in [(2, 0), (4, 20)] {
            epochs.assign(LeaderEpoch(epoch), Offset(start)).unwrap();
        }
        let mut assigned = epochs.clone();
        assigned.assign(LeaderEpoch(7), Offset(35)).unwrap();
        for epoch in 0..10 {
            let actual =
                end_offset_for_epoch(&epochs, Offset(35), LeaderEpoch(7), LeaderEpoch(epoch));
            let expected = assigned.end_offset_for(LeaderEpoch(epoch), Offset(35));
            assert_eq!(actual, expected, "epoch {epoch}");
        }
    }

    #[test]
    fn empty_log_matches_an_eagerly_assigned_epoch() {
        let mut assigned = EpochCache::default();
        assigned.assign(LeaderEpoch(3), Offset(0)).unwrap();
        for epoch in 0..5 {
            let actual = end_offset_for_epoch(
                &EpochCache::default(),
                Offset(0),
                LeaderEpoch(3),
                LeaderEpoch(epoch),
            );
            assert_eq!(
                actual,
                assigned.end_offset_for(LeaderEpoch(epoch), Offset(0))
            );
        }
    }
}
