//! [`SharePartition`]: a share group's progress in one partition, and the transitions of its records.
//!
//! An offset at or after `next_offset` was never leased. An earlier one is unfinished if a run
//! contains it, and otherwise finished. A record has one state, and therefore at most one lease.

use trimaran_metadata::ShareGroupSettings;
use trimaran_metadata::record::{GroupPosition, UnfinishedRun};
use trimaran_types::{
    EpochStarts, LeaderEpoch, MonotonicTime, Offset, Timestamp, TopicIdPartition,
};

use super::messages::Losses;
use super::outcomes::{Outcomes, RecordOutcome};
use super::runs::{RecordState, Run, Runs};
use super::{
    AcknowledgeError, Acknowledgement, Acquire, DELAY_MS_MAX, DeadLetter, DeadLetterCause,
    Disposition, Holder, Lease, LogBounds, LogEpochs, OffsetRange, SharePartitionDescription,
    ShareTotals, UNFINISHED_RECORDS_MAX,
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

/// What is stored of a partition besides its unfinished records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Progress {
    /// The first offset that was never leased.
    pub(crate) next_offset: Offset,
    /// The leader epoch of the record before `next_offset`, if it is known.
    pub(crate) record_epoch: Option<LeaderEpoch>,
    pub(crate) totals: ShareTotals,
    /// The topic's partition count when the group began to read this partition, or 0 if an earlier release
    /// stored the progress.
    pub(crate) initial_partitions: u32,
    pub(crate) losses: Losses,
    pub(crate) outcomes: Outcomes,
}

impl Progress {
    pub(crate) fn starting_at(next_offset: Offset, initial_partitions: u32) -> Self {
        Self {
            next_offset,
            record_epoch: None,
            totals: ShareTotals::default(),
            initial_partitions,
            losses: Losses::default(),
            outcomes: Outcomes::known_from(next_offset),
        }
    }
}

/// A share group's progress in one partition.
#[derive(Debug)]
pub(super) struct SharePartition {
    pub(super) progress: Progress,
    pub(super) runs: Runs,
    /// The progress in the log.
    pub(super) stored: Option<Progress>,
    /// The end of the readable records, as last reported. It is not persisted.
    readable_end: Offset,
    /// The log's leader epochs, as last reported. They are not persisted.
    epochs: Option<LogEpochs>,
    /// The number of delayed records that hold up no others.
    pub(super) delayed_max: u64,
}

impl SharePartition {
    pub(super) fn new(progress: Progress, delayed_max: u64) -> Self {
        Self {
            progress,
            runs: Runs::default(),
            stored: None,
            readable_end: Offset::ZERO,
            epochs: None,
            delayed_max,
        }
    }

    /// Returns how many more records may become unfinished.
    fn free_entries(&self) -> u64 {
        let counts = self.runs.counts();
        UNFINISHED_RECORDS_MAX.saturating_sub(counts.total() - counts.delayed.min(self.delayed_max))
    }

    pub(super) fn has_changed(&self) -> bool {
        self.runs.has_changed() || self.stored.as_ref() != Some(&self.progress)
    }

    fn start_offset(&self) -> Offset {
        let first = self.runs.iter().next();
        first.map_or(self.progress.next_offset, |run| run.range.first)
    }

    /// Returns the number of readable offsets that were never leased.
    pub(super) const fn unread_count(&self) -> u64 {
        OffsetRange::new(self.progress.next_offset, self.readable_end).count()
    }

    /// Returns the records that the next lease may contain.
    pub(super) fn next_leasable(&self, rules: Rules<'_>) -> Option<Run> {
        // A redrive holds the letters that it cannot send back while it continues with the others.
        let leased_max = if rules.is_dead_letter_topic {
            u64::MAX
        } else {
            rules.settings.leased_records_max.into()
        };
        let leasable = leased_max.saturating_sub(self.runs.counts().leased);
        let run = self.runs.first_available().unwrap_or_else(|| {
            let unread = OffsetRange::new(self.progress.next_offset, self.readable_end);
            Run {
                range: truncate(unread, self.free_entries()),
                delivery_count: 0,
                state: RecordState::Available,
            }
        });
        let range = truncate(run.range, leasable);
        (range.count() > 0).then_some(Run { range, ..run })
    }

    /// Leases up to `remaining` records, lowest offsets first, and subtracts them from `remaining`.
    pub(super) fn acquire(
        &mut self,
        rules: Rules<'_>,
        partition: TopicIdPartition,
        request: &Acquire,
        remaining: &mut u64,
        leases: &mut Vec<Lease>,
    ) {
        while *remaining > 0
            && let Some(run) = self.next_leasable(rules)
        {
            if rules.is_delivered_alone(run.delivery_count) {
                if !leases.is_empty() {
                    return;
                }
                *remaining = 1;
            }
            let range = truncate(run.range, *remaining);
            *remaining -= range.count();
            if range.first < self.progress.next_offset {
                self.runs.remove(range);
            } else {
                self.advance_to(range.end);
            }
            if run.delivery_count > 0 {
                self.progress.totals.redelivered += range.count();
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
            match self.check(rules, request, *range, *disposition) {
                Err(AcknowledgeError::Finished(offset))
                    if request.is_repeatable && range.count() == 1 =>
                {
                    self.check_repetition(offset, request.holder, *disposition)?
                }
                result => result?,
            }
        }
        let is_own = |state: RecordState| state.is_leased_by(request.holder);
        for (range, disposition) in &request.ranges {
            match disposition {
                Disposition::Missing => {
                    self.progress.totals.skipped += self.skip(*range, Some(request.holder))
                }
                Disposition::Expired => {
                    let count = self.skip(*range, Some(request.holder));
                    self.count_expired(rules, count);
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
        } else if position < self.progress.next_offset {
            Err(AcknowledgeError::Finished(position))
        } else {
            Err(AcknowledgeError::NotDelivered(position))
        }
    }

    /// Checks that a request for a finished record repeats the one that accepted it.
    fn check_repetition(
        &self,
        offset: Offset,
        holder: Holder,
        disposition: Disposition,
    ) -> Result<(), AcknowledgeError> {
        match self.progress.outcomes.of(offset) {
            None => Err(AcknowledgeError::Finished(offset)),
            Some(RecordOutcome::GivenUp) => Err(AcknowledgeError::GivenUp(offset)),
            Some(RecordOutcome::AcceptedBy(other)) if other != holder => {
                Err(AcknowledgeError::Accepted(offset))
            }
            Some(_) if disposition == Disposition::Accept => Ok(()),
            Some(_) => Err(AcknowledgeError::Accepted(offset)),
        }
    }

    const fn count_expired(&mut self, rules: Rules<'_>, count: u64) {
        if count > 0 {
            self.progress.totals.expired += count;
            self.progress.losses.expired_at = Some(rules.wall_time);
        }
    }

    fn discard(&mut self, rules: Rules<'_>, range: OffsetRange) {
        self.progress.totals.discarded += range.count();
        let losses = &mut self.progress.losses;
        let earlier = losses.discarded.unwrap_or(range);
        losses.discarded = Some(OffsetRange::new(
            earlier.first.min(range.first),
            earlier.end.max(range.end),
        ));
        losses.discarded_at = Some(rules.wall_time);
    }

    /// Applies `disposition` to a leased run that has been removed from `runs`.
    fn dispose(&mut self, rules: Rules<'_>, mut run: Run, disposition: Disposition) {
        let count = run.range.count();
        run.state = match (disposition, run.state) {
            (Disposition::Accept, state) => {
                if let RecordState::Leased { holder, .. } = state {
                    self.progress
                        .outcomes
                        .accept(run.range, holder, run.delivery_count);
                }
                self.progress.totals.accepted += count;
                return;
            }
            (Disposition::Gap | Disposition::Missing | Disposition::Expired, _) => {
                self.progress.totals.skipped += count;
                return self.note_skipped(run);
            }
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
        if matches!(run.state, RecordState::Dead(_)) {
            self.progress.outcomes.give_up(run.range);
            if !stores_dead_letters {
                return self.discard(rules, run.range);
            }
        }
        self.runs.insert(run);
    }

    /// Records the outcome of offsets whose records have vanished, if a worker received them earlier.
    fn note_skipped(&mut self, run: Run) {
        let is_leased = matches!(run.state, RecordState::Leased { .. });
        if run.delivery_count > u16::from(is_leased) {
            self.progress.outcomes.give_up(run.range);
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
        let mut count = count_offsets(&skipped);
        skipped.into_iter().for_each(|run| self.note_skipped(run));
        if (range.first..range.end).contains(&self.progress.next_offset) {
            count += OffsetRange::new(self.progress.next_offset, range.end).count();
            self.advance_to(range.end);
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
    pub(super) fn observe(&mut self, rules: Rules<'_>, bounds: LogBounds) {
        self.readable_end = bounds.readable_end;
        let mut expired = self.skip(OffsetRange::new(Offset::ZERO, bounds.log_start), None);
        let replaced = bounds
            .epochs
            .and_then(|epochs| self.adopt_epochs(epochs, bounds.log_start));
        let common_end = replaced.into_iter().chain(bounds.log_end).min();
        if let Some(end) = common_end.filter(|end| *end < self.progress.next_offset) {
            let lost = self
                .runs
                .take(OffsetRange::new(end, ALL_OFFSETS.end), |_| true);
            expired += count_offsets(&lost);
            self.continue_at(end);
        }
        if self.progress.record_epoch.is_none() {
            self.progress.record_epoch = self.epoch_before(self.progress.next_offset);
        }
        self.count_expired(rules, expired);
    }

    /// Stores `epochs` unless later ones are known. Returns the first offset whose record they show as replaced.
    fn adopt_epochs(&mut self, epochs: LogEpochs, log_start: Offset) -> Option<Offset> {
        let age = |epochs: &LogEpochs| (epochs.leader_epoch, epochs.log_end);
        if self
            .epochs
            .as_ref()
            .is_some_and(|known| age(known) > age(&epochs))
        {
            return None;
        }
        let epochs = self.epochs.insert(epochs);
        let (offset, read) = (self.progress.next_offset, self.progress.record_epoch?);
        let starts = EpochStarts(&epochs.starts);
        (offset > log_start && starts.is_replaced(offset, read, epochs.is_compacted)).then(|| {
            starts
                .common_end(read, log_start..epochs.log_end)
                .max(log_start)
        })
    }

    /// Returns the leader epoch of the record before `offset`, if the reports cover it.
    fn epoch_before(&self, offset: Offset) -> Option<LeaderEpoch> {
        let epochs = self.epochs.as_ref()?;
        let is_reported = offset <= epochs.log_end.max(self.readable_end);
        EpochStarts(&epochs.starts)
            .epoch_before(offset)
            .filter(|_| is_reported)
    }

    /// Keeps the earlier epoch if the new one is unknown, which at worst delivers the offsets in between again.
    fn advance_to(&mut self, offset: Offset) {
        self.progress.record_epoch = self.epoch_before(offset).or(self.progress.record_epoch);
        self.progress.next_offset = offset;
    }

    fn continue_at(&mut self, offset: Offset) {
        self.progress.record_epoch = self.epoch_before(offset);
        let progress = &mut self.progress;
        let known_from = progress
            .outcomes
            .known_from
            .max(progress.next_offset)
            .max(offset);
        (progress.next_offset, progress.outcomes) = (offset, Outcomes::known_from(known_from));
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
    pub(super) fn finish_dead_letters(
        &mut self,
        rules: Rules<'_>,
        range: OffsetRange,
        are_stored: bool,
    ) {
        for run in self
            .runs
            .take(range, |state| matches!(state, RecordState::Dead(_)))
        {
            if are_stored {
                self.progress.totals.dead_lettered += run.range.count();
            } else {
                self.discard(rules, run.range);
            }
        }
    }

    /// Makes a record that was given up available again, with no deliveries. Returns `false` if the
    /// partition has too many unfinished records.
    pub(super) fn requeue(&mut self, rules: Rules<'_>, offset: Offset) -> bool {
        let range = OffsetRange::single(offset);
        // The dead letter exists, although the coordinator has not learnt that yet.
        self.finish_dead_letters(rules, range, true);
        if offset >= self.progress.next_offset || self.runs.within(range).next().is_some() {
            return true;
        }
        if self.free_entries() == 0 {
            return false;
        }
        self.progress.totals.requeued = self.progress.totals.requeued.saturating_add(1);
        self.runs.insert(Run {
            range,
            delivery_count: 0,
            state: RecordState::Available,
        });
        true
    }

    /// Finishes every offset before `offset`, and makes all others new. It ends all leases.
    pub(super) fn reset(&mut self, offset: Offset) {
        let next = self.progress.next_offset;
        let before = count_offsets(
            &self
                .runs
                .take(OffsetRange::new(Offset::ZERO, offset), |_| true),
        );
        let after = count_offsets(&self.runs.take(ALL_OFFSETS, |_| true));
        // Kafka's clients may set any offset, up to the largest.
        let totals = &mut self.progress.totals;
        totals.purged = totals
            .purged
            .saturating_add(before + OffsetRange::new(next, offset).count());
        totals.requeued = totals
            .requeued
            .saturating_add(OffsetRange::new(offset, next).count() - after);
        self.progress.losses = Losses::default();
        self.continue_at(offset);
    }

    /// Returns the progress for another cluster. Leased records and pending dead letters are delivered again there.
    pub(super) fn position(&self) -> GroupPosition {
        let unfinished = self.runs.iter().map(|run| UnfinishedRun {
            first: run.range.first,
            end: run.range.end,
            delivery_count: run.delivery_count,
            due_at: match run.state {
                RecordState::Delayed { until, .. } => Some(until),
                _ => None,
            },
        });
        GroupPosition {
            unfinished: unfinished.collect(),
            ..GroupPosition::at(self.progress.next_offset)
        }
    }

    /// Replaces the progress with another cluster's. The records from the first run that does not fit are new again.
    pub(super) fn set_position(&mut self, rules: Rules<'_>, position: &GroupPosition) {
        if self.position() == *position {
            return;
        }
        self.runs.take(ALL_OFFSETS, |_| true);
        let mut next_offset = position.next_offset;
        let mut previous_end = Offset::ZERO;
        for run in &position.unfinished {
            let range = OffsetRange::new(run.first, run.end);
            if !(previous_end <= run.first && run.first < run.end && run.end <= next_offset)
                || self.runs.counts().total() + range.count()
                    > UNFINISHED_RECORDS_MAX + self.delayed_max
            {
                next_offset = run.first.min(next_offset).max(previous_end);
                break;
            }
            let state = run.due_at.map_or(RecordState::Available, |until| {
                let remaining_ms = until.0.saturating_sub(rules.wall_time.0);
                let duration_ms = remaining_ms.clamp(0, DELAY_MS_MAX.into()) as u32;
                RecordState::Delayed {
                    until,
                    duration_ms,
                    due_at: rules.now.plus_ms(duration_ms.into()),
                }
            });
            self.runs.insert(Run {
                range,
                delivery_count: run.delivery_count,
                state,
            });
            previous_end = run.end;
        }
        // The log may have been truncated, so its end must be reported again.
        (self.readable_end, self.epochs) = (Offset::ZERO, None);
        self.continue_at(next_offset);
    }

    pub(super) fn describe(&self, partition: TopicIdPartition) -> SharePartitionDescription {
        let counts = self.runs.counts();
        SharePartitionDescription {
            partition,
            start_offset: self.start_offset(),
            next_offset: self.progress.next_offset,
            available: counts.available,
            leased: counts.leased,
            delayed: counts.delayed,
            dead: counts.dead,
            totals: self.progress.totals,
            losses: self.progress.losses,
            is_full: self.free_entries() == 0 && counts.available == 0,
        }
    }
}

/// Returns the first `count_max` offsets of `range`.
fn truncate(range: OffsetRange, count_max: u64) -> OffsetRange {
    let count = range.count().min(count_max).cast_signed();
    OffsetRange::new(range.first, range.first.plus(count))
}

fn count_offsets(runs: &[Run]) -> u64 {
    runs.iter().map(|run| run.range.count()).sum()
}
