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
use std::sync::Arc;

use tokio::time::Instant;
use trimaran_limits::Limit;
use trimaran_replication::leader::{Leader, Outcome};
use trimaran_types::replica::RequiredAcks;
use trimaran_types::{KafkaError, MonotonicTime};

use super::broker_shared::Clock;
use super::error::{PartitionError, append_rejected};
use super::mailbox::AppendRequest;
use super::role::Role;

/// The appends that wait before being written, in one queue per cause.
#[derive(Debug, Default)]
pub(super) struct DelayedAppends {
    /// Appends that are throttled by a lagging ISR member.
    throttled: AppendQueue,
    /// `acks=all` appends that wait for a new partition's replicas.
    for_replicas: AppendQueue,
    /// Appends that wait for a flush.
    for_disk: AppendQueue,
    /// Whether the partition is new and some of its replicas may not have been created yet.
    awaits_replicas: bool,
}

impl DelayedAppends {
    /// Queues the requests that must wait, and returns those to write now.
    pub(super) fn delay(
        &mut self,
        requests: Vec<AppendRequest>,
        leader: &Leader,
        now: MonotonicTime,
        is_disk_behind: bool,
    ) -> Vec<AppendRequest> {
        let mut bytes_ahead = 0;
        let waits_for_disk = is_disk_behind || self.waits_for_disk();
        let unless_delayed = |request: AppendRequest| {
            if waits_for_disk {
                self.for_disk.push(request);
                return None;
            }
            // `acks=all` provides its own back-pressure, so it bypasses the throttle.
            if request.acks == RequiredAcks::All {
                let is_behind_others = !self.for_replicas.queue.is_empty();
                if is_behind_others || !self.are_replicas_ready(leader) {
                    self.for_replicas.push_with_short_deadline(request);
                    return None;
                }
            } else if self.is_throttling() || leader.should_throttle(now, bytes_ahead) {
                self.throttled.push(request);
                return None;
            }
            bytes_ahead += request.bytes();
            Some(request)
        };
        requests.into_iter().filter_map(unless_delayed).collect()
    }

    pub(super) const fn awaits_replicas(&self) -> bool {
        self.awaits_replicas
    }

    pub(super) const fn set_awaits_replicas(&mut self, awaits_replicas: bool) {
        self.awaits_replicas = awaits_replicas;
    }

    /// Returns whether the replicas are still being created, or appends are still queued for them.
    pub(super) fn waits_for_replicas(&self) -> bool {
        self.awaits_replicas || !self.for_replicas.queue.is_empty()
    }

    /// Returns whether `acks=all` appends need not wait for the creation of replicas.
    pub(super) fn are_replicas_ready(&self, leader: &Leader) -> bool {
        !self.awaits_replicas || is_isr_ready(leader)
    }

    pub(super) fn take_waiting_for_replicas(&mut self) -> Vec<AppendRequest> {
        self.for_replicas.take_all()
    }

    pub(super) fn expire_waiting_for_replicas(&mut self, name: &Arc<str>) {
        self.for_replicas
            .reject_expired(|| PartitionError::ReplicasBeingCreated {
                partition: Arc::clone(name),
            });
    }

    pub(super) fn waits_for_disk(&self) -> bool {
        !self.for_disk.queue.is_empty()
    }

    pub(super) fn take_waiting_for_disk(&mut self) -> Vec<AppendRequest> {
        self.for_disk.take_all()
    }

    pub(super) fn expire_waiting_for_disk(&mut self, name: &Arc<str>) {
        self.for_disk.reject_expired(|| {
            PartitionError::DiskIsBehind {
                partition: Arc::clone(name),
            }
            .reported_as(Limit::UnflushedBytes)
        });
    }

    pub(super) fn is_throttling(&self) -> bool {
        !self.throttled.queue.is_empty()
    }

    /// Returns the throttled appends that the followers' lag now allows.
    pub(super) fn take_unthrottled(
        &mut self,
        leader: &Leader,
        now: MonotonicTime,
    ) -> Vec<AppendRequest> {
        self.throttled
            .take_while(|bytes_ahead| !leader.should_throttle(now, bytes_ahead))
    }

    pub(super) fn expire_throttled(&mut self, name: &Arc<str>) {
        self.throttled.reject_expired(|| {
            PartitionError::Throttled {
                partition: Arc::clone(name),
            }
            .reported_as(Limit::ReplicaLag)
        });
    }

    /// Rejects all appends as unwritten, so that clients can retry on the new leader.
    pub(super) fn reject_all(&mut self, name: &str, role: &Role) {
        let error = match role {
            Role::Failed => KafkaError::KafkaStorageError,
            _ => KafkaError::NotLeaderOrFollower,
        };
        for queue in [
            &mut self.throttled,
            &mut self.for_replicas,
            &mut self.for_disk,
        ] {
            for request in queue.take_all() {
                let rejection = append_rejected(name, error, Outcome::NothingWritten);
                let _ = request.reply.send(Err(rejection));
            }
        }
    }

    /// Returns when the appends must next be checked.
    pub(super) fn next_deadline(&self, role: &Role, clock: &Clock) -> Option<Instant> {
        let others = [&self.for_replicas, &self.for_disk];
        let others = others
            .into_iter()
            .filter_map(|queue| queue.earliest_deadline);
        let others = others.min();
        let Some(earliest) = self.throttled.earliest_deadline else {
            return others;
        };
        let throttle_end = match role {
            Role::Leader(leader) => leader.throttled_until(clock.now()),
            _ => None,
        };
        let throttle_end = throttle_end.map(|at| clock.instant(at));
        [Some(earliest), throttle_end, others]
            .into_iter()
            .flatten()
            .min()
    }
}

/// A queue of delayed appends, in arrival order.
#[derive(Debug, Default)]
struct AppendQueue {
    /// Each append with its deadline.
    queue: VecDeque<(Instant, AppendRequest)>,
    /// A lower bound on all deadlines.
    earliest_deadline: Option<Instant>,
}

impl AppendQueue {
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

    fn reject_expired(&mut self, rejection: impl Fn() -> PartitionError) {
        for request in self.take_expired(Instant::now()) {
            let _ = request.reply.send(Err(rejection()));
        }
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
