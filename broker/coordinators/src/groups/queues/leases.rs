//! The requests of workers: acknowledgements, and requests for leases that may wait for records.
//!
//! Waiting requests are served in order of arrival, in the round in which records become available.
//! A new record therefore wakes only the worker that receives it.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use trimaran_coordinator::{
    AcknowledgeError, Acknowledgement, Acquire, Context, Disposition, GroupId, Holder, Lease,
};
use trimaran_types::{MonotonicTime, Offset, TopicIdPartition};

use super::Queues;
use crate::groups::shard::Shard;
use crate::runtime::{CoordinationError, Request};

/// The most requests that wait for one group. Further ones return at once, without records.
const WAITERS_MAX: usize = 10_000;
/// How long even a request that does not wait is held until the leaders of its partitions have first
/// reported their offsets.
const FIRST_REPORT_TIMEOUT_MS: u64 = 1_000;

type LeaseResult = Result<Vec<Lease>, CoordinationError>;

/// A request for leases.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LeaseRequest {
    /// What to lease.
    pub acquire: Acquire,
    /// How long to wait for the first record, in milliseconds.
    pub wait_ms: u32,
    /// Whether a partition that the group has never read starts at its first record, unless the group
    /// sets `share.auto.offset.reset`.
    pub starts_at_earliest: bool,
}

/// Applies acknowledgements and then requests leases, so that both share one write.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Exchange {
    /// The group. A request for leases creates it.
    pub group: GroupId,
    /// The acknowledgements, each of which succeeds or fails by itself.
    pub acknowledgements: Vec<Acknowledgement>,
    /// The request for leases, if any.
    pub leases: Option<LeaseRequest>,
}

/// The leases of an [`Exchange`].
#[derive(Debug)]
pub enum PendingLeases {
    /// The request did not have to wait.
    Ready(Vec<Lease>),
    /// The request waits for records.
    Waiting(oneshot::Receiver<LeaseResult>),
}

impl PendingLeases {
    /// Returns the leases once they are committed, or none once the wait is over.
    pub async fn wait(self) -> LeaseResult {
        match self {
            Self::Ready(leases) => Ok(leases),
            Self::Waiting(receiver) => receiver
                .await
                .unwrap_or(Err(CoordinationError::NotCoordinator)),
        }
    }
}

impl Request<Shard> for Exchange {
    type Response = (Vec<Result<(), AcknowledgeError>>, PendingLeases);

    const IS_CANCELLABLE: bool = true;

    fn apply(self, shard: &mut Shard) -> Result<Self::Response, CoordinationError> {
        let group = &self.group;
        shard.admit_share_group(group)?;
        Ok(shard.with_queues(|queues, context| {
            let acknowledgements = self.acknowledgements.iter();
            let results = acknowledgements.map(|it| queues.groups.acknowledge(context, group, it));
            let results = results.collect();
            let leases = match self.leases {
                // A failover during a wait would make the caller repeat its acknowledgements.
                Some(request) => {
                    queues.request_leases(context, group, request, self.acknowledgements.is_empty())
                }
                None => PendingLeases::Ready(Vec::new()),
            };
            (results, leases)
        }))
    }
}

/// Ends all leases of a share session.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ReleaseAll {
    /// The group.
    pub group: GroupId,
    /// The session's holder.
    pub holder: Holder,
}

impl Request<Shard> for ReleaseAll {
    type Response = ();

    fn apply(self, shard: &mut Shard) -> Result<(), CoordinationError> {
        shard.with_queues(|queues, context| {
            // A request that still waits would lease the released records to the same session.
            let waiters = &mut queues.waiters;
            waiters.complete_empty(&self.group, |it| it.acquire.holder == self.holder);
            queues.groups.release_all(context, &self.group, self.holder);
        });
        Ok(())
    }
}

/// Makes records that were given up available again. It returns, for each, whether it did.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Requeue {
    /// The group.
    pub group: GroupId,
    /// The records.
    pub records: Vec<(TopicIdPartition, Offset)>,
}

impl Request<Shard> for Requeue {
    type Response = Vec<bool>;

    fn apply(self, shard: &mut Shard) -> Result<Vec<bool>, CoordinationError> {
        Ok(shard.with_queues(|queues, context| {
            for (partition, _) in &self.records {
                queues.tasks.restart_writer(&self.group, *partition);
            }
            let requeue = |(partition, offset): &(TopicIdPartition, Offset)| {
                queues
                    .groups
                    .requeue(context, &self.group, *partition, *offset)
            };
            self.records.iter().map(requeue).collect()
        }))
    }
}

/// A request that waits for records.
#[derive(Debug)]
struct Waiter {
    acquire: Acquire,
    deadline: MonotonicTime,
    /// The later deadline that applies until all its partitions have been reported.
    first_report_deadline: MonotonicTime,
    response: oneshot::Sender<LeaseResult>,
}

/// A response that is sent once the round's records are committed.
#[derive(Debug)]
struct Completion {
    group: GroupId,
    waiter: Waiter,
    leases: Vec<Lease>,
}

/// The waiting requests of one shard.
#[derive(Debug, Default)]
pub(super) struct Waiters {
    by_group: BTreeMap<GroupId, VecDeque<Waiter>>,
    completions: Vec<Completion>,
}

impl Waiters {
    pub(super) const fn has_completions(&self) -> bool {
        !self.completions.is_empty()
    }

    /// Returns the number of connected workers that wait for records of `group`.
    pub(super) fn count(&self, group: &GroupId) -> usize {
        let waiters = self.by_group.get(group).into_iter().flatten();
        waiters.filter(|it| !it.response.is_closed()).count()
    }

    pub(super) fn next_deadline(&self, now: MonotonicTime) -> Option<MonotonicTime> {
        let waiters = self.by_group.values().flatten();
        let deadlines = waiters.map(|it| match it.deadline > now {
            true => it.deadline,
            false => it.first_report_deadline,
        });
        deadlines.min()
    }

    /// Responds to the selected requests of `group` without records.
    fn complete_empty(&mut self, group: &GroupId, is_selected: impl Fn(&Waiter) -> bool) {
        let Some(waiters) = self.by_group.get_mut(group) else {
            return;
        };
        if waiters.iter().any(&is_selected) {
            let (selected, others): (VecDeque<_>, _) = waiters.drain(..).partition(&is_selected);
            *waiters = others;
            let completions = selected.into_iter().map(|waiter| Completion {
                group: group.clone(),
                waiter,
                leases: Vec::new(),
            });
            self.completions.extend(completions);
        }
        if waiters.is_empty() {
            self.by_group.remove(group);
        }
    }
}

impl Queues {
    fn request_leases(
        &mut self,
        context: Context<'_>,
        group: &GroupId,
        request: LeaseRequest,
        may_wait: bool,
    ) -> PendingLeases {
        self.groups.create(group);
        let unreported_since = self.watch_partitions(context, group, &request);
        let leases = self.acquire(context, group, &request.acquire);
        let waiter_count = self.waiters.by_group.get(group).map_or(0, VecDeque::len);
        let deadline = context.now.plus_ms(request.wait_ms.into());
        let first_report_deadline = unreported_since.map_or(deadline, |since| {
            deadline.max(since.plus_ms(FIRST_REPORT_TIMEOUT_MS))
        });
        let may_wait =
            may_wait && first_report_deadline > context.now && waiter_count < WAITERS_MAX;
        if !leases.is_empty() || !may_wait {
            return PendingLeases::Ready(leases);
        }
        let (response, receiver) = oneshot::channel();
        let waiters = self.waiters.by_group.entry(group.clone()).or_default();
        waiters.push_back(Waiter {
            acquire: request.acquire,
            deadline,
            first_report_deadline,
            response,
        });
        PendingLeases::Waiting(receiver)
    }

    fn acquire(&mut self, context: Context<'_>, group: &GroupId, request: &Acquire) -> Vec<Lease> {
        let leases = self.groups.acquire(context, group, request);
        for lease in &leases {
            self.request_report_if_low(group, lease.partition);
        }
        leases
    }

    /// Gives the available records of `partitions` to the requests that wait for them.
    pub(super) fn serve_waiters(
        &mut self,
        context: Context<'_>,
        group: &GroupId,
        mut partitions: Vec<TopicIdPartition>,
    ) {
        let Some(mut waiters) = self.waiters.by_group.remove(group) else {
            return;
        };
        loop {
            partitions.retain(|it| self.groups.can_acquire(context, group, *it));
            let can_be_served = |waiter: &Waiter| {
                let is_requested = |it| waiter.acquire.partitions.binary_search(it).is_ok();
                partitions.iter().any(is_requested) && !waiter.response.is_closed()
            };
            let next = waiters.iter().position(can_be_served);
            let Some(waiter) = next.and_then(|index| waiters.remove(index)) else {
                break;
            };
            let leases = self.acquire(context, group, &waiter.acquire);
            self.waiters.completions.push(Completion {
                group: group.clone(),
                waiter,
                leases,
            });
        }
        self.waiters.by_group.insert(group.clone(), waiters);
    }

    /// Responds to the requests whose wait is over, and forgets those whose workers have gone.
    pub(super) fn expire_waiters(&mut self, now: MonotonicTime) {
        let tasks = &self.tasks;
        for group in self.waiters.by_group.keys().cloned().collect::<Vec<_>>() {
            self.waiters.complete_empty(&group, |waiter| {
                let mut partitions = waiter.acquire.partitions.iter();
                waiter.response.is_closed()
                    || now >= waiter.first_report_deadline
                    || (now >= waiter.deadline
                        && partitions.all(|it| tasks.is_reported(&group, *it)))
            });
        }
    }

    /// Sends the responses of the round. The leases of a worker that has gone in the meantime are
    /// returned, so that their records need not wait for them to expire.
    pub(in crate::groups) fn send_responses(
        &mut self,
        context: Context<'_>,
        outcome: &Result<(), CoordinationError>,
    ) {
        for completion in std::mem::take(&mut self.waiters.completions) {
            let Completion {
                group,
                waiter,
                leases,
            } = completion;
            let Err(Ok(unsent)) = waiter.response.send(outcome.clone().map(|()| leases)) else {
                continue;
            };
            for lease in unsent {
                let request = Acknowledgement {
                    partition: lease.partition,
                    holder: waiter.acquire.holder,
                    ranges: vec![(lease.range, Disposition::Unsent)],
                    ignores_finished_prefix: true,
                    is_repeatable: false,
                };
                // Returning unsent records cannot fail.
                let _ = self.groups.acknowledge(context, &group, &request);
            }
        }
    }
}
