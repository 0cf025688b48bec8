//! [`SharePartition`]: a share group's progress in one partition, and the transitions of its records.
//!
//! An offset at or after `next_offset` was never leased. An earlier one is unfinished if a run
//! contains it, and otherwise finished. A record has one state, and therefore at most one lease.

use trimaran_metadata::ShareGroupSettings;
use trimaran_types::{MonotonicTime, Offset, Timestamp, TopicIdPartition};

use super::runs::{RecordState, Run, Runs};
use super::{
    AcknowledgeError, Acknowledgement, Acquire, DELAY_MS_MAX, DeadLetter, DeadLetterCause,
    Disposition, Holder, Lease, LogBounds, OffsetRange, SharePartitionDescription, ShareTotals,
    UNFINISHED_RECORDS_MAX,
};
use crate::Context;

/// Every offset of a log.
const ALL_OFFSETS: OffsetRange = OffsetRange::new(Offset::ZERO, Offset(i64::MAX));

/// The time and the settings that apply to an operation on one partition.
#[derive(Debug, Clone, Copy)]
pub(super) struct Rules<'a> {
    now: MonotonicTime,
    wall_time: Timestamp,
    settings: &'a ShareGroupSettings,
    /// The group reads its own dead-letter topic to redrive it. Those records have no delivery
    /// limit, and never become dead letters again.
    is_dead_letter_topic: bool,
}

impl<'a> Rules<'a> {
    pub(super) fn new(
        context: Context<'_>,
        settings: &'a ShareGroupSettings,
        partition: TopicIdPartition,
    ) -> Self {
        let name = settings.dead_letter_topic.as_ref();
        let topic = name.and_then(|name| context.image.topics.by_name(name));
        Self {
            now: context.now,
            wall_time: context.wall_time,
            settings,
            is_dead_letter_topic: topic.is_some_and(|it| it.topic_id == partition.topic_id),
        }
    }

    const fn is_exhausted(self, delivery_count: u16) -> bool {
        !self.is_dead_letter_topic && delivery_count >= self.settings.delivery_count_limit
    }

    /// Whether the next delivery is the last, and is made alone. A record that crashes its worker
    /// then takes no other record with it. As in Kafka, limits up to 2 leave no room for that.
    const fn is_delivered_alone(self, delivery_count: u16) -> bool {
        self.settings.delivery_count_limit > 2
            && self.is_exhausted(delivery_count.saturating_add(1))
    }

    fn backoff_ms(self, delivery_count: u16) -> u32 {
        let factor = 2_u32.saturating_pow(delivery_count.saturating_sub(1).into());
        let (first, max) = (
            self.settings.retry_backoff_ms,
            self.settings.retry_backoff_max_ms,
        );
        first.saturating_mul(factor).min(max.max(first))
    }

    fn lease(self, holder: Holder, duration_ms: u32) -> RecordState {
        RecordState::Leased {
            holder,
            duration_ms,
            expires_at: self.now.plus_ms(duration_ms.into()),
        }
    }
}

/// A share group's progress in one partition.
#[derive(Debug)]
pub(super) struct SharePartition {
    /// The first offset that was never leased.
    pub(super) next_offset: Offset,
    pub(super) runs: Runs,
    pub(super) totals: ShareTotals,
    /// The `next_offset` and `totals` in the log.
    pub(super) stored: Option<(Offset, ShareTotals)>,
    /// The end of the readable records, as last reported. It is not persisted.
    readable_end: Offset,
}

impl SharePartition {
    pub(super) fn starting_at(next_offset: Offset) -> Self {
        Self {
            next_offset,
            runs: Runs::default(),
            totals: ShareTotals::default(),
            stored: None,
            readable_end: Offset::ZERO,
        }
    }

    pub(super) fn has_changed(&self) -> bool {
        self.runs.has_changed() || self.stored != Some((self.next_offset, self.totals))
    }

    fn start_offset(&self) -> Offset {
        let first = self.runs.iter().next();
        first.map_or(self.next_offset, |run| run.range.first)
    }

    /// Returns the number of readable offsets that were never leased.
    pub(super) const fn unread_count(&self) -> u64 {
        OffsetRange::new(self.next_offset, self.readable_end).count()
    }

    /// Returns the records that the next lease may contain.
    pub(super) fn next_leasable(&self, settings: &ShareGroupSettings) -> Option<Run> {
        let counts = self.runs.counts();
        let free_locks = u64::from(settings.record_locks_max).saturating_sub(counts.leased);
        let run = self.runs.first_available().unwrap_or_else(|| {
            let free_entries = UNFINISHED_RECORDS_MAX.saturating_sub(counts.total());
            let unread = OffsetRange::new(self.next_offset, self.readable_end);
            Run {
                range: truncate(unread, free_entries),
                delivery_count: 0,
                state: RecordState::Available,
            }
        });
        let range = truncate(run.range, free_locks);
        (range.count() > 0).then_some(Run { range, ..run })
    }

    /// Leases up to `remaining` records, lowest offsets first, and subtracts them from `remaining`.
    pub(super) fn acquire(
        &mut self,
        rules: Rules<'_>,
        (partition, request): (TopicIdPartition, &Acquire),
        remaining: &mut u64,
        leases: &mut Vec<Lease>,
    ) {
        while *remaining > 0
            && let Some(run) = self.next_leasable(rules.settings)
        {
            if rules.is_delivered_alone(run.delivery_count) {
                if !leases.is_empty() {
                    return;
                }
                *remaining = 1;
            }
            let range = truncate(run.range, *remaining);
            *remaining -= range.count();
            if range.first < self.next_offset {
                self.runs.remove(range);
            } else {
                self.next_offset = range.end;
            }
            if run.delivery_count > 0 {
                self.totals.redelivered += range.count();
            }
            let delivery_count = run.delivery_count.saturating_add(1);
            self.runs.insert(Run {
                range,
                delivery_count,
                state: rules.lease(request.holder, request.lease_ms),
            });
            match leases.last_mut() {
                Some(last)
                    if (last.partition, last.range.end, last.delivery_count)
                        == (partition, range.first, delivery_count) =>
                {
                    last.range.end = range.end;
                }
                _ => leases.push(Lease {
                    partition,
                    range,
                    delivery_count,
                }),
            }
        }
    }

    pub(super) fn acknowledge(
        &mut self,
        rules: Rules<'_>,
        request: &Acknowledgement,
    ) -> Result<(), AcknowledgeError> {
        for (range, disposition) in &request.ranges {
            self.check(rules, request, *range, *disposition)?;
        }
        let is_own = |state: RecordState| state.is_leased_by(request.holder);
        for (range, disposition) in &request.ranges {
            match disposition {
                Disposition::Missing => drop(self.skip(*range, Some(request.holder))),
                Disposition::Expired => {
                    self.totals.expired += self.skip(*range, Some(request.holder));
                }
                _ => {
                    for run in self.runs.take(*range, is_own) {
                        self.dispose(rules, run, *disposition);
                    }
                }
            }
        }
        Ok(())
    }

    /// Checks that the holder has a lease on every offset of `range`, if `disposition` needs one.
    fn check(
        &self,
        rules: Rules<'_>,
        request: &Acknowledgement,
        mut range: OffsetRange,
        disposition: Disposition,
    ) -> Result<(), AcknowledgeError> {
        match disposition {
            Disposition::Unsent | Disposition::Missing | Disposition::Expired => return Ok(()),
            Disposition::Renew { .. } if !rules.settings.is_renew_enabled => {
                return Err(AcknowledgeError::RenewDisabled);
            }
            _ => {}
        }
        if request.ignores_finished_prefix {
            range.first = range.first.max(self.start_offset());
        }
        let mut position = range.first;
        for run in self.runs.within(range) {
            if run.range.first > position || matches!(run.state, RecordState::Dead(_)) {
                return Err(AcknowledgeError::Finished(position));
            }
            if !run.state.is_leased_by(request.holder) {
                return Err(AcknowledgeError::NotLeased(position));
            }
            position = run.range.end;
        }
        if position >= range.end {
            Ok(())
        } else if position < self.next_offset {
            Err(AcknowledgeError::Finished(position))
        } else {
            Err(AcknowledgeError::NotDelivered(position))
        }
    }

    /// Applies `disposition` to a leased run that has been removed from `runs`.
    fn dispose(&mut self, rules: Rules<'_>, mut run: Run, disposition: Disposition) {
        let count = run.range.count();
        run.state = match (disposition, run.state) {
            (Disposition::Accept, _) => {
                self.totals.accepted += count;
                return;
            }
            (Disposition::Gap | Disposition::Missing | Disposition::Expired, _) => return,
            (Disposition::Reject, _) => RecordState::Dead(DeadLetterCause::Rejected),
            (Disposition::Release { .. }, _) if rules.is_exhausted(run.delivery_count) => {
                RecordState::Dead(DeadLetterCause::DeliveryLimit)
            }
            (Disposition::Release { delay_ms }, _) => {
                let delay_ms = delay_ms.unwrap_or_else(|| rules.backoff_ms(run.delivery_count));
                match delay_ms.min(DELAY_MS_MAX) {
                    0 => RecordState::Available,
                    ms => RecordState::Delayed {
                        until: Timestamp(rules.wall_time.0.saturating_add(ms.into())),
                        duration_ms: ms,
                        due_at: rules.now.plus_ms(ms.into()),
                    },
                }
            }
            (
                Disposition::Renew { lease_ms },
                RecordState::Leased {
                    holder,
                    duration_ms,
                    ..
                },
            ) => rules.lease(holder, lease_ms.unwrap_or(duration_ms)),
            (Disposition::Renew { .. }, state) => state,
            (Disposition::Unsent, _) => {
                run.delivery_count = run.delivery_count.saturating_sub(1);
                RecordState::Available
            }
        };
        let stores_dead_letters =
            rules.settings.dead_letter_topic.is_some() && !rules.is_dead_letter_topic;
        if matches!(run.state, RecordState::Dead(_)) && !stores_dead_letters {
            self.totals.discarded += count;
        } else {
            self.runs.insert(run);
        }
    }

    /// Finishes the offsets of `range`, which have no records, and returns their number. Other
    /// holders keep their leases, and pending dead letters are still stored.
    fn skip(&mut self, range: OffsetRange, holder: Option<Holder>) -> u64 {
        let skipped = self.runs.take(range, |state| match state {
            RecordState::Available | RecordState::Delayed { .. } => true,
            RecordState::Leased { holder: it, .. } => Some(it) == holder,
            RecordState::Dead(_) => false,
        });
        let mut count = skipped.iter().map(|run| run.range.count()).sum();
        if (range.first..range.end).contains(&self.next_offset) {
            count += OffsetRange::new(self.next_offset, range.end).count();
            self.next_offset = range.end;
        }
        count
    }

    /// Ends all leases of `holder`. Their records are available at once.
    pub(super) fn release_all(&mut self, rules: Rules<'_>, holder: Holder) {
        for run in self.runs.take(ALL_OFFSETS, |it| it.is_leased_by(holder)) {
            self.dispose(rules, run, Disposition::Release { delay_ms: Some(0) });
        }
    }

    /// Ends the leases and the delays that are due.
    pub(super) fn expire(&mut self, rules: Rules<'_>) {
        while let Some((deadline, run)) = self.runs.next_deadline()
            && deadline <= rules.now
        {
            self.runs.remove(run.range);
            if matches!(run.state, RecordState::Leased { .. }) {
                self.dispose(rules, run, Disposition::Release { delay_ms: None });
            } else {
                let state = RecordState::Available;
                self.runs.insert(Run { state, ..run });
            }
        }
    }

    /// Follows the log: it grows, retention deletes its start, and an unclean election its end.
    pub(super) fn observe(&mut self, bounds: LogBounds) {
        self.readable_end = bounds.readable_end;
        self.totals.expired += self.skip(OffsetRange::new(Offset::ZERO, bounds.log_start), None);
        if let Some(log_end) = bounds.log_end.filter(|end| *end < self.next_offset) {
            self.runs
                .take(OffsetRange::new(log_end, ALL_OFFSETS.end), |_| true);
            self.next_offset = log_end;
        }
    }

    /// Returns the first records that wait for their dead letters, at most `records_max`.
    pub(super) fn dead_letters(&self, mut records_max: u64) -> Vec<DeadLetter> {
        let letters = self.runs.iter().filter_map(|run| {
            let RecordState::Dead(cause) = run.state else {
                return None;
            };
            let range = truncate(run.range, records_max);
            records_max -= range.count();
            Some(DeadLetter {
                range,
                delivery_count: run.delivery_count,
                cause,
            })
        });
        letters.take_while(|it| it.range.count() > 0).collect()
    }

    /// Gives up the records of `range` that wait for their dead letters.
    pub(super) fn finish_dead_letters(&mut self, range: OffsetRange, are_stored: bool) {
        let finished = self
            .runs
            .take(range, |state| matches!(state, RecordState::Dead(_)));
        let count: u64 = finished.iter().map(|run| run.range.count()).sum();
        if are_stored {
            self.totals.dead_lettered += count;
        } else {
            self.totals.discarded += count;
        }
    }

    /// Makes a record that was given up available again, with no deliveries. Returns `false` if the
    /// partition has too many unfinished records.
    pub(super) fn requeue(&mut self, offset: Offset) -> bool {
        let range = OffsetRange::single(offset);
        // The dead letter exists, although the coordinator has not learnt that yet.
        self.finish_dead_letters(range, true);
        if offset >= self.next_offset || self.runs.within(range).next().is_some() {
            return true;
        }
        if self.runs.counts().total() >= UNFINISHED_RECORDS_MAX {
            return false;
        }
        self.runs.insert(Run {
            range,
            delivery_count: 0,
            state: RecordState::Available,
        });
        true
    }

    /// Forgets all unfinished records, and continues at `offset`.
    pub(super) fn reset(&mut self, offset: Offset) {
        self.runs.take(ALL_OFFSETS, |_| true);
        self.next_offset = offset;
    }

    pub(super) fn describe(&self, partition: TopicIdPartition) -> SharePartitionDescription {
        let counts = self.runs.counts();
        SharePartitionDescription {
            partition,
            start_offset: self.start_offset(),
            next_offset: self.next_offset,
            available: counts.available,
            leased: counts.leased,
            delayed: counts.delayed,
            dead: counts.dead,
            totals: self.totals,
        }
    }
}

/// Returns the first `count_max` offsets of `range`.
fn truncate(range: OffsetRange, count_max: u64) -> OffsetRange {
    let count = range.count().min(count_max).cast_signed();
    OffsetRange::new(range.first, range.first.plus(count))
}
