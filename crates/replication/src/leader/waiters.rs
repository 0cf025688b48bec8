//! [`Waiters`]: written appends that wait for the high watermark.
//!
//! The owner bounds their number through its limits on pending bytes and requests.

use std::collections::VecDeque;

use trimaran_types::{KafkaError, MonotonicTime, Offset};

use super::{Action, Appended, Outcome, WaiterId};

/// An append that awaits acknowledgement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Waiter {
    pub(super) id: WaiterId,
    pub(super) base_offset: Offset,
    pub(super) end: Offset,
    deadline: MonotonicTime,
}

/// Pending appends, sorted by end offset.
#[derive(Debug, Default)]
pub(super) struct Waiters {
    queue: VecDeque<Waiter>,
    /// A lower bound on all deadlines. It is not raised when a waiter is acknowledged.
    earliest_deadline: Option<MonotonicTime>,
}

impl Waiters {
    /// Adds an append that ends above the high watermark.
    pub(super) fn push(&mut self, appended: &Appended, deadline: MonotonicTime) {
        let waiter = Waiter {
            id: appended.waiter,
            base_offset: appended.base_offset,
            end: appended.end,
            deadline,
        };
        // Search from the back: only a duplicate append can end before an existing waiter.
        let later = self.queue.iter().rev();
        let later = later.take_while(|other| other.end > waiter.end).count();
        self.queue.insert(self.queue.len() - later, waiter);
        let earliest = self
            .earliest_deadline
            .map_or(deadline, |current| current.min(deadline));
        self.earliest_deadline = Some(earliest);
    }

    pub(super) fn pop_committed(&mut self, high_watermark: Offset) -> Option<Waiter> {
        let is_committed = self
            .queue
            .front()
            .is_some_and(|waiter| waiter.end <= high_watermark);
        let waiter = if is_committed {
            self.queue.pop_front()
        } else {
            None
        };
        if self.queue.is_empty() {
            self.earliest_deadline = None;
        }
        waiter
    }

    /// Rejects the appends whose deadline has passed. Their records stay in the log.
    pub(super) fn reject_expired(
        &mut self,
        now: MonotonicTime,
        error: KafkaError,
        actions: &mut Vec<Action>,
    ) {
        let outcome = Outcome::Unknown;
        let reject = |waiter: Waiter| Action::Reject {
            waiter: waiter.id,
            error,
            outcome,
        };
        actions.extend(self.take_expired(now).into_iter().map(reject));
    }

    fn take_expired(&mut self, now: MonotonicTime) -> Vec<Waiter> {
        if self.earliest_deadline.is_none_or(|earliest| now < earliest) {
            return Vec::new();
        }
        let (expired, waiting): (Vec<_>, VecDeque<_>) = {
            let expired = self.queue.iter().filter(|waiter| waiter.deadline <= now);
            let waiting = self.queue.iter().filter(|waiter| waiter.deadline > now);
            (expired.copied().collect(), waiting.copied().collect())
        };
        self.queue = waiting;
        self.earliest_deadline = self.queue.iter().map(|waiter| waiter.deadline).min();
        expired
    }

    pub(super) fn take_all(&mut self) -> impl Iterator<Item = Waiter> + '_ {
        self.earliest_deadline = None;
        self.queue.drain(..)
    }

    pub(super) const fn earliest_deadline(&self) -> Option<MonotonicTime> {
        self.earliest_deadline
    }

    pub(super) fn len(&self) -> usize {
        self.queue.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Waiter> {
        self.queue.iter()
    }
}
