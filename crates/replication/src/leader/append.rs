//! Admits appends before the write and tracks them after it.
//!
//! As in Kafka, the minimum ISR is enforced twice: before anything is written, and again by the
//! high watermark, which does not advance while the ISR is below the minimum (KIP-966).

use trimaran_types::{KafkaError, MonotonicTime, Offset};

use super::{Action, Leader, WaiterId};

/// An append that was written to the leader's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Appended {
    /// Identifies the append in the resulting actions.
    pub waiter: WaiterId,
    /// When the append times out, or `None` if it waits only for the leader's write.
    pub deadline: Option<MonotonicTime>,
    /// Offset of its first record.
    pub base_offset: Offset,
    /// First offset after its last record.
    pub end: Offset,
    /// The number of bytes added to the log.
    pub bytes: u64,
}

impl Leader {
    /// Checks whether an append may be written now. `wait_for_isr` means `acks=all`.
    ///
    /// # Errors
    /// Returns `NOT_ENOUGH_REPLICAS` if `wait_for_isr` is set and the committed ISR is below the
    /// minimum.
    pub fn admit(&self, wait_for_isr: bool) -> Result<(), KafkaError> {
        if wait_for_isr && self.is_under_min_isr() {
            return Err(KafkaError::NotEnoughReplicas);
        }
        Ok(())
    }

    /// Records that an admitted append was written. The owner reports appends in offset order,
    /// except for duplicates, which the log does not write again.
    ///
    /// An append without a deadline (`acks=1`) is acknowledged immediately, and any other once the
    /// high watermark passes it. This includes duplicates, because the followers may not have the
    /// original records yet (P-ONCE and P-ACKED).
    pub fn on_append(
        &mut self,
        now: MonotonicTime,
        on_append: Appended,
        actions: &mut Vec<Action>,
    ) {
        self.mark_caught_up_members(now);
        if on_append.end > self.positions.log_end {
            self.positions.log_end = on_append.end;
            self.pace.on_append(now);
            let bytes_max = self.settings.lag_bytes_max;
            self.backlog
                .record_append(on_append.end, on_append.bytes, bytes_max);
        }
        match on_append.deadline {
            Some(deadline) if on_append.end > self.high_watermark => {
                self.waiters.push(&on_append, deadline);
            }
            _ => actions.push(Action::Acknowledge {
                waiter: on_append.waiter,
                base_offset: on_append.base_offset,
            }),
        }
        self.advance_high_watermark(now, actions);
        self.debug_assert_valid();
    }

    /// Marks the ISR members that have the whole log as caught up at `now`.
    ///
    /// The repeated fetches of an idle partition need not reach the state machine, so the last
    /// recorded fetch may be old. Each such member has the full lag time from `now` to fetch again.
    pub(super) fn mark_caught_up_members(&mut self, now: MonotonicTime) {
        let log_end = self.positions.log_end;
        for (id, follower) in self.followers.iter_mut() {
            let in_isr = self.committed.isr.contains(id);
            if in_isr && follower.effective_end(self.settings.durability) == Some(log_end) {
                follower.mark_caught_up(now);
            }
        }
    }
}
