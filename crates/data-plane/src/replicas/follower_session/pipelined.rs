//! [`PipelinedSession`]: a fetch session in which the leader sends records without waiting for a
//! request (ADR 0049).
//!
//! Some response follows each request within its wait time, and the follower sends another request once all
//! are answered. Each side therefore notices when the other falls silent.

use std::ops::Bound::{Excluded, Unbounded};
use std::time::Duration;

use tokio::time::Instant;
use trimaran_types::TopicIdPartition;
use trimaran_types::replica::{FetchPartitionResult, IncrementalFetchRequest, StreamedResponse};

use super::{FollowerSession, LONG_POLL_MS_MAX, OWNER_REPLY_TIMEOUT, Replicas, SendWindow};
use crate::replicas::fetch::ResponseBudget;
use crate::scheduling::run_queued_tasks;

/// A session pauses if its follower has owed a request for this long, so that an abandoned stream does
/// not keep reporting old positions.
const PAUSE_AFTER: Duration = Duration::from_millis(500);
/// The least interval at which a follower is prompted to report the partitions that it has not synced.
const PROMPT_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Copy)]
enum Turn {
    /// The leader must respond by this time.
    Leader(Instant),
    /// The leader answered the last request at this time.
    Follower(Instant),
}

/// The leader's state for one pipelined stream.
#[derive(Debug)]
pub struct PipelinedSession {
    session: FollowerSession,
    requests_applied: u64,
    turn: Turn,
    prompted_at: Instant,
    bytes_max: usize,
    serves_consumers: bool,
    /// The first partition that did not fit into the last response.
    first_partition: Option<TopicIdPartition>,
}

impl Default for PipelinedSession {
    fn default() -> Self {
        let mut session = FollowerSession::default();
        session.window = Some(SendWindow::default());
        Self {
            session,
            requests_applied: 0,
            turn: Turn::Follower(Instant::now()),
            prompted_at: Instant::now(),
            bytes_max: 0,
            serves_consumers: false,
            first_partition: None,
        }
    }
}

impl PipelinedSession {
    /// Applies the follower's next request.
    pub fn apply(&mut self, replicas: &Replicas, mut request: IncrementalFetchRequest) {
        let wait = Duration::from_millis(request.wait_ms.min(LONG_POLL_MS_MAX));
        replicas.record_request(&self.session, request.replica_id, wait);
        self.requests_applied += 1;
        (self.bytes_max, self.serves_consumers) = (request.bytes_max, request.serves_consumers);
        let deadline = Instant::now() + wait;
        self.turn = Turn::Leader(match self.turn {
            Turn::Leader(earlier) => earlier.min(deadline),
            Turn::Follower(_) => deadline,
        });
        let mut removed = std::mem::take(&mut request.removed);
        removed.sort_unstable();
        for id in &removed {
            self.session.remove(*id);
        }
        request.changed.retain(|position| {
            let starts = removed.binary_search(&position.partition).is_ok();
            if starts && let Some(handle) = replicas.table.get(position.partition) {
                // The follower has discarded the results that were in flight.
                handle.parked_fetches().resend_bounds(request.replica_id);
            }
            // An acknowledgement that has crossed an error does not start the partition again.
            starts || self.session.positions.contains_key(&position.partition)
        });
        self.session.apply_request(request);
    }

    /// Returns the number of partitions in the session.
    #[must_use]
    pub fn partitions(&self) -> usize {
        self.session.partitions()
    }

    #[cfg(test)]
    pub(crate) const fn query_count(&self) -> usize {
        self.session.query_count
    }

    fn is_paused(&self) -> bool {
        matches!(self.turn, Turn::Follower(since) if since.elapsed() >= PAUSE_AFTER)
    }

    /// Waits until [`Self::next_response`] may have work without another request. Cancel safe.
    pub async fn changed(&self) {
        if self.is_paused() {
            return std::future::pending().await;
        }
        let woken = self.session.waiter.woken();
        match self.turn {
            // An overdue reply does not wake the waiter, so poll for it.
            _ if !self.session.overdue.is_empty() => {
                _ = tokio::time::timeout(OWNER_REPLY_TIMEOUT, woken).await
            }
            Turn::Leader(deadline) => _ = tokio::time::timeout_at(deadline, woken).await,
            Turn::Follower(_) => woken.await,
        }
    }

    /// Passes the new positions to the partitions, and returns the response to send now, if any. If the
    /// future is cancelled, the session must be dropped.
    pub async fn next_response(&mut self, replicas: &Replicas) -> Option<StreamedResponse> {
        let follower = self.session.follower.filter(|_| !self.is_paused())?;
        // Partitions that are about to append can then join this response.
        run_queued_tasks().await;
        self.session.apply_updates();
        let mut budget = ResponseBudget::new(self.bytes_max);
        let mut results = self.session.take_pushed(&mut budget);
        if !(self.session.due.is_empty() && self.session.reads.is_empty()) {
            let (first, bytes_max) = (self.first_partition, budget.bytes_left());
            let queried = replicas.query_owners(&mut self.session, follower, first, bytes_max);
            results.extend(queried.await);
        }
        self.on_results(&results);
        if self.serves_consumers && results.is_empty() {
            results = replicas.take_new_bounds(&mut self.session, follower.0);
        }
        let now = Instant::now();
        match self.turn {
            Turn::Leader(deadline) if now >= deadline || !results.is_empty() => {
                self.turn = Turn::Follower(now)
            }
            _ if results.is_empty() => return None,
            _ => {}
        }
        let prompts = now >= self.prompted_at + PROMPT_INTERVAL;
        if prompts {
            self.prompted_at = now;
        }
        Some(StreamedResponse {
            requests_applied: self.requests_applied,
            response: replicas.build_response(&mut self.session, follower.0, results, prompts),
        })
    }

    fn on_results(&mut self, results: &[FetchPartitionResult]) {
        for stopped in results
            .iter()
            .filter(|it| it.error.is_some() || it.diverging.is_some())
        {
            self.session.remove(stopped.partition);
        }
        if let Some(last) = results.iter().rfind(|it| !it.records.is_empty())
            && !self.session.due.is_empty()
        {
            self.first_partition = self
                .session
                .due
                .range((Excluded(last.partition), Unbounded))
                .next()
                .copied();
            self.session.waiter.wake_poll();
        }
    }
}
