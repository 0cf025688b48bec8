//! [`DelayedAppends`]: appends that wait before being written.
//!
//! - Appends without `acks=all` wait while an ISR member lags too far.
//! - Appends with `acks=all` wait while a new partition's replicas are being created, so that a
//!   timeout has a definite outcome.
//! - All appends wait while too much data is unflushed.
//!
//! They stay in arrival order until they are released, time out or leadership ends. They keep their
//! memory reservations, which bounds the queues.

use std::collections::VecDeque;

use tokio::time::Instant;
use trimaran_replication::leader::{Leader, Outcome};
use trimaran_types::KafkaError;
use trimaran_types::replica::RequiredAcks;

use super::error::PartitionError;
use super::event::AppendRequest;
use super::owner::Owner;
use super::role::Role;

/// A queue of delayed appends, in arrival order.
#[derive(Debug, Default)]
pub(super) struct DelayedAppends {
    /// Each append with its deadline.
    queue: VecDeque<(Instant, AppendRequest)>,
    /// A lower bound on all deadlines.
    earliest_deadline: Option<Instant>,
}

impl DelayedAppends {
    fn push(&mut self, request: AppendRequest) {
        self.push_until(request.deadline, request);
    }

    /// Queues the append for three quarters of its remaining time. A later write could hardly be
    /// acknowledged, and the caller must receive the rejection in time.
    fn push_with_short_deadline(&mut self, request: AppendRequest) {
        let now = Instant::now();
        let left = request.deadline.saturating_duration_since(now);
        self.push_until(now + left * 3 / 4, request);
    }

    fn push_until(&mut self, deadline: Instant, request: AppendRequest) {
        let earliest = self
            .earliest_deadline
            .map_or(deadline, |it| it.min(deadline));
        self.earliest_deadline = Some(earliest);
        self.queue.push_back((deadline, request));
    }

    /// Pops appends while the predicate `may` returns true for the total bytes popped so far.
    fn take_while(&mut self, may: impl Fn(u64) -> bool) -> Vec<AppendRequest> {
        let (mut taken, mut bytes_ahead) = (Vec::new(), 0);
        while !self.queue.is_empty() && may(bytes_ahead) {
            let Some((_, request)) = self.queue.pop_front() else {
                break;
            };
            bytes_ahead += request.bytes();
            taken.push(request);
        }
        if self.queue.is_empty() {
            *self = Self::default();
        }
        taken
    }

    fn take_all(&mut self) -> Vec<AppendRequest> {
        let queue = std::mem::take(self).queue.into_iter();
        queue.map(|(_, request)| request).collect()
    }

    fn take_expired(&mut self, now: Instant) -> Vec<AppendRequest> {
        if self.earliest_deadline.is_none_or(|earliest| now < earliest) {
            return Vec::new();
        }
        let (expired, waiting): (Vec<_>, Vec<_>) = std::mem::take(&mut self.queue)
            .into_iter()
            .partition(|(deadline, _)| *deadline <= now);
        self.queue = waiting.into();
        self.earliest_deadline = self.queue.iter().map(|(deadline, _)| *deadline).min();
        expired.into_iter().map(|(_, request)| request).collect()
    }
}

/// Returns whether a new partition can acknowledge records: all ISR members have fetched, and the
/// ISR meets the minimum.
fn is_isr_ready(leader: &Leader) -> bool {
    leader.all_isr_members_have_fetched() && leader.admit(true).is_ok()
}

impl Owner {
    /// Queues the requests that must wait, and returns those to write now.
    pub(super) fn delay_appends(&mut self, requests: Vec<AppendRequest>) -> Vec<AppendRequest> {
        let Role::Leader(leader) = &self.role else {
            return requests;
        };
        let (now, mut bytes_ahead) = (self.broker.clock.now(), 0);
        let mut ready = Vec::with_capacity(requests.len());
        let waits_for_disk = self.waits_for_disk() || !self.delayed_for_disk.queue.is_empty();
        for request in requests {
            if waits_for_disk {
                self.delayed_for_disk.push(request);
                continue;
            }
            // `acks=all` provides its own back-pressure, so it bypasses the throttle.
            if request.acks == RequiredAcks::All {
                let is_behind_others = !self.delayed_for_replicas.queue.is_empty();
                if is_behind_others || (self.awaits_replicas && !is_isr_ready(leader)) {
                    self.delayed_for_replicas.push_with_short_deadline(request);
                    continue;
                }
                bytes_ahead += request.bytes();
                ready.push(request);
            } else if !self.throttled.queue.is_empty() || leader.should_throttle(now, bytes_ahead) {
                self.throttled.push(request);
            } else {
                bytes_ahead += request.bytes();
                ready.push(request);
            }
        }
        ready
    }

    /// Writes the appends that are ready and rejects those that timed out. Cheap if none is
    /// delayed.
    pub(super) fn release_delayed(&mut self) {
        self.release_for_replicas();
        self.release_for_disk();
        while !self.throttled.queue.is_empty() {
            let Role::Leader(leader) = &self.role else {
                self.reject_delayed();
                return;
            };
            let now = self.broker.clock.now();
            let held = &mut self.throttled;
            let ready = held.take_while(|bytes_ahead| !leader.should_throttle(now, bytes_ahead));
            if ready.is_empty() {
                break;
            }
            // If these are rejected, the next iteration can release more.
            self.append_now(ready);
        }
        for request in self.throttled.take_expired(Instant::now()) {
            let partition = self.name.clone();
            let rejection = PartitionError::Throttled { partition };
            let _ = request.reply.send(Err(rejection));
        }
    }

    /// Writes the appends that waited for a new partition's replicas, once the ISR is ready.
    fn release_for_replicas(&mut self) {
        if !self.awaits_replicas && self.delayed_for_replicas.queue.is_empty() {
            return;
        }
        let Role::Leader(leader) = &self.role else {
            self.awaits_replicas = false;
            self.reject_delayed();
            return;
        };
        if !self.awaits_replicas || is_isr_ready(leader) {
            self.end_creation_grace();
            let ready = self.delayed_for_replicas.take_all();
            self.append_now(ready);
        }
        for request in self.delayed_for_replicas.take_expired(Instant::now()) {
            let partition = self.name.clone();
            let rejection = PartitionError::ReplicasBeingCreated { partition };
            let _ = request.reply.send(Err(rejection));
        }
    }

    /// Resubmits the appends that waited for a flush, in order.
    fn release_for_disk(&mut self) {
        if self.delayed_for_disk.queue.is_empty() {
            return;
        }
        if !matches!(self.role, Role::Leader(_)) {
            self.reject_delayed();
        } else if !self.waits_for_disk() {
            let ready = self.delayed_for_disk.take_all();
            self.append(ready);
        }
        for request in self.delayed_for_disk.take_expired(Instant::now()) {
            let partition = self.name.clone();
            let rejection = PartitionError::DiskIsBehind { partition };
            let _ = request.reply.send(Err(rejection));
        }
    }

    /// Restores the normal lag time once the replicas exist.
    fn end_creation_grace(&mut self) {
        if !std::mem::take(&mut self.awaits_replicas) {
            return;
        }
        let (now, settings) = (self.now(), self.leader_settings());
        let mut actions = Vec::new();
        if let Role::Leader(leader) = &mut self.role {
            leader.on_settings_changed(now, settings, &mut actions);
        }
        self.execute_actions(actions);
    }

    /// Rejects all delayed appends as unwritten, so that clients can retry on the new leader.
    fn reject_delayed(&mut self) {
        let error = match self.role {
            Role::Failed => KafkaError::KafkaStorageError,
            _ => KafkaError::NotLeaderOrFollower,
        };
        let for_replicas = self.delayed_for_replicas.take_all();
        let for_disk = self.delayed_for_disk.take_all();
        let others = for_replicas.into_iter().chain(for_disk);
        for request in self.throttled.take_all().into_iter().chain(others) {
            self.reject(request, error, Outcome::NothingWritten);
        }
    }

    /// Returns when the delayed appends must next be checked.
    pub(super) fn delayed_deadline(&self) -> Option<Instant> {
        let others = [&self.delayed_for_replicas, &self.delayed_for_disk];
        let others = others.into_iter().filter_map(|held| held.earliest_deadline);
        let others = others.min();
        let Some(earliest) = self.throttled.earliest_deadline else {
            return others;
        };
        let throttle_end = match &self.role {
            Role::Leader(leader) => leader.throttled_until(self.broker.clock.now()),
            _ => None,
        };
        let throttle_end = throttle_end.map(|at| self.broker.clock.instant(at));
        [Some(earliest), throttle_end, others]
            .into_iter()
            .flatten()
            .min()
    }
}
