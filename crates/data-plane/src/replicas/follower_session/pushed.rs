//! The partitions of a pipelined session whose owners push their appends to it (ADR 0049).
//!
//! A partition becomes *pushed* once its owner has confirmed that the follower is in the ISR, and the session has sent
//! the whole log. Neither side waits for the other from then on: the owner queues each append for the stream, and the
//! session reports each acknowledgement without a reply. Anything unexpected makes the partition due for a query again.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use trimaran_types::replica::FetchPartitionResult;
use trimaran_types::{BrokerEpoch, BrokerId, LeaderEpoch, TopicIdPartition};

use super::FollowerSession;
use crate::partition::{Event, FollowerRequest, PartitionHandle, PartitionRole, PushedAppend};
use crate::replicas::fetch::{ResponseBudget, follower_fetch};

/// The replica that pushes a partition, and the leader epoch in which it has checked the follower's log.
#[derive(Debug)]
pub(super) struct Pusher {
    pub(super) handle: PartitionHandle,
    pub(super) epoch: LeaderEpoch,
}

impl FollowerSession {
    /// Reports the position of a pushed partition to its owner. Returns `false` if the owner must be queried instead.
    pub(super) fn report_position(
        &self,
        (replica, broker_epoch): (BrokerId, BrokerEpoch),
        id: TopicIdPartition,
    ) -> bool {
        let Some((pusher, position)) = self.pushers.get(&id).zip(self.positions.get(&id)) else {
            return false;
        };
        // The owner takes an empty log for the start of a copy.
        position.current_leader_epoch == pusher.epoch
            && position.last_fetched_epoch.is_some()
            && pusher
                .handle
                .send_now(Event::FollowerFetch(Box::new(FollowerRequest {
                    fetch: follower_fetch(replica, broker_epoch, position),
                    waiter: Arc::clone(&self.waiter),
                    sends_ahead: true,
                    reply: None,
                })))
    }

    /// Returns one result for each partition whose queued appends can be sent, and makes the other partitions due.
    pub(super) fn take_pushed(&mut self, budget: &mut ResponseBudget) -> Vec<FetchPartitionResult> {
        let mut appends = std::mem::take(&mut self.spare_appends);
        self.waiter.swap_pushed(&mut appends);
        appends.sort_by_key(|append| append.partition);
        let mut results = Vec::new();
        for appends in appends.chunk_by(|a, b| a.partition == b.partition) {
            let id = appends[0].partition;
            let fits = budget.next_limit().is_some();
            match fits.then(|| self.pushed_result(id, appends)).flatten() {
                Some(result) => {
                    budget.consume(result.records.len());
                    self.record_sent(&result, None);
                    results.push(result);
                }
                None if self.positions.contains_key(&id) => self.mark_due(id),
                None => {}
            }
        }
        appends.clear();
        self.spare_appends = appends;
        results
    }

    /// Returns the result with a partition's `appends`, if they continue exactly where the stream has stopped.
    fn pushed_result(
        &self,
        id: TopicIdPartition,
        appends: &[PushedAppend],
    ) -> Option<FetchPartitionResult> {
        let pusher = self.pushers.get(&id)?;
        let mut next = self.next_offset(id, true)?;
        for append in appends {
            if append.offsets.start != next || append.leader_epoch != pusher.epoch {
                return None;
            }
            next = append.offsets.end;
        }
        // In another epoch, the high watermark could lie beyond a divergence.
        let status = pusher.handle.status();
        let leads =
            status.role == PartitionRole::Leader && status.leader_epoch == Some(pusher.epoch);
        leads.then(|| FetchPartitionResult {
            partition: id,
            error: None,
            high_watermark: status.high_watermark,
            log_start: status.local_start,
            diverging: None,
            records: join(appends),
        })
    }
}

/// Concatenates the batches, so that the follower writes them with one call.
fn join(appends: &[PushedAppend]) -> Bytes {
    if let [only] = appends {
        return only.batches.clone();
    }
    let mut joined = BytesMut::with_capacity(appends.iter().map(|it| it.batches.len()).sum());
    for append in appends {
        joined.extend_from_slice(&append.batches);
    }
    joined.freeze()
}
