//! Random operations on one partition, compared with a model that has one entry for each offset.
//!
//! The coordinator writes at random moments and fails over, also after a compaction. Checked after
//! every step:
//! - The results, the states of all offsets, the counters and the next timer agree with the model.
//! - No record is leased while it has a lease, or after it was accepted.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use trimaran_types::{MonotonicTime, Offset};

use super::fixture_test::{
    BACKOFF, BACKOFF_MAX, DEAD_LETTER_TOPIC, DELIVERY_LIMIT, LEASE_MS, LEASED_RECORDS_MAX, Queue,
    RELEASE, release_after,
};
use super::{AcknowledgeError, DeadLetterCause, Disposition, Holder, RecordState, ShareTotals};
use crate::test_world::{context, group};
use crate::{Context, GroupId};

const DELIVERIES_MAX: u16 = 3;
const LEASES_MAX: usize = 50;
/// The delays after the first and after the second delivery, in milliseconds.
const BACKOFF_MS: [u32; 2] = [100, 150];
/// The first offset of the log, which is just before the slots wrap around.
const FIRST_OFFSET: i64 = 2_000;

const DISPOSITIONS: [Disposition; 11] = [
    Disposition::Accept,
    Disposition::Accept,
    RELEASE,
    release_after(0),
    release_after(300),
    Disposition::Reject,
    Disposition::Renew {
        lease_ms: Some(2_000),
    },
    Disposition::Renew { lease_ms: None },
    Disposition::Gap,
    Disposition::Unsent,
    Disposition::Missing,
];

/// One random step: the action and three parameters.
type Choice = (u8, u8, u8, u8);

#[derive(Debug, Clone, Default)]
struct Model {
    has_dead_letter_topic: bool,
    next: i64,
    /// The number of leased offsets that were used again after the log had lost its end.
    truncated: i64,
    /// The delivery count and the state of each unfinished offset.
    unfinished: BTreeMap<i64, (u16, RecordState)>,
    accepted: BTreeSet<i64>,
    given_up: BTreeSet<i64>,
    totals: ShareTotals,
}

fn lease(now: MonotonicTime, holder: Holder, duration_ms: u32) -> RecordState {
    RecordState::Leased {
        holder,
        duration_ms,
        expires_at: now.plus_ms(duration_ms.into()),
    }
}

fn holder_of(state: RecordState) -> Option<Holder> {
    match state {
        RecordState::Leased { holder, .. } => Some(holder),
        _ => None,
    }
}

fn deadline_of(state: RecordState) -> Option<MonotonicTime> {
    match state {
        RecordState::Leased { expires_at, .. } => Some(expires_at),
        RecordState::Delayed { due_at, .. } => Some(due_at),
        RecordState::Available | RecordState::Dead(_) => None,
    }
}

impl Model {
    fn state(&self, offset: i64) -> Option<RecordState> {
        self.unfinished.get(&offset).map(|it| it.1)
    }

    fn offsets(&self, is_selected: impl Fn(RecordState) -> bool) -> Vec<i64> {
        let selected = self.unfinished.iter().filter(|(_, it)| is_selected(it.1));
        selected.map(|(offset, _)| *offset).collect()
    }

    /// Returns each leased offset with its delivery count.
    fn acquire(&mut self, lease: RecordState, records_max: usize, end: i64) -> Vec<(i64, u16)> {
        let free = LEASES_MAX - self.offsets(|it| holder_of(it).is_some()).len();
        let available = self.offsets(|it| it == RecordState::Available);
        let candidates = available.into_iter().chain(self.next..end);
        let mut leased = Vec::new();
        for offset in candidates.take(records_max.min(free)) {
            let count = self.unfinished.get(&offset).map_or(0, |it| it.0) + 1;
            if count == DELIVERIES_MAX && !leased.is_empty() {
                break;
            }
            self.unfinished.insert(offset, (count, lease));
            self.next = self.next.max(offset + 1);
            self.totals.redelivered += u64::from(count > 1);
            leased.push((offset, count));
            if count == DELIVERIES_MAX {
                break;
            }
        }
        leased
    }

    fn check(&self, holder: Holder, offset: i64) -> Result<(), AcknowledgeError> {
        let at = Offset(offset);
        match self.state(offset) {
            None if offset >= self.next => Err(AcknowledgeError::NotDelivered(at)),
            None | Some(RecordState::Dead(_)) => Err(AcknowledgeError::Finished(at)),
            Some(state) if holder_of(state) == Some(holder) => Ok(()),
            Some(_) => Err(AcknowledgeError::NotLeased(at)),
        }
    }

    fn acknowledge(
        &mut self,
        context: Context<'_>,
        holder: Holder,
        offsets: Range<i64>,
        disposition: Disposition,
    ) -> Result<(), AcknowledgeError> {
        for offset in offsets.clone() {
            match disposition {
                Disposition::Missing => {
                    self.totals.skipped += u64::from(self.skip(offset, Some(holder)));
                }
                Disposition::Unsent => {}
                _ => self.check(holder, offset)?,
            }
        }
        for offset in offsets {
            if self.check(holder, offset).is_ok() {
                self.dispose(context, offset, disposition);
            }
        }
        Ok(())
    }

    /// Finishes an offset that has no record, and returns whether that changed anything.
    fn skip(&mut self, offset: i64, holder: Option<Holder>) -> bool {
        if offset == self.next {
            self.next += 1;
            return true;
        }
        match self.state(offset) {
            Some(RecordState::Dead(_)) => false,
            Some(RecordState::Leased { holder: it, .. }) if Some(it) != holder => false,
            _ => self.unfinished.remove(&offset).is_some(),
        }
    }

    fn dispose(&mut self, context: Context<'_>, offset: i64, disposition: Disposition) {
        let (mut count, state) = self.unfinished.remove(&offset).unwrap();
        let RecordState::Leased {
            holder,
            duration_ms,
            ..
        } = state
        else {
            panic!("offset {offset} is not leased");
        };
        let state = match disposition {
            Disposition::Accept => {
                self.accepted.insert(offset);
                self.totals.accepted += 1;
                return;
            }
            Disposition::Gap | Disposition::Missing | Disposition::Expired => {
                self.totals.skipped += 1;
                return;
            }
            Disposition::Reject => RecordState::Dead(DeadLetterCause::Rejected),
            Disposition::Release { .. } if count == DELIVERIES_MAX => {
                RecordState::Dead(DeadLetterCause::DeliveryLimit)
            }
            Disposition::Release { delay_ms: Some(0) } => RecordState::Available,
            Disposition::Release { delay_ms } => {
                let delay_ms = delay_ms.unwrap_or(BACKOFF_MS[usize::from(count) - 1]);
                let mut until = context.wall_time;
                until.0 += i64::from(delay_ms);
                let due_at = context.now.plus_ms(delay_ms.into());
                RecordState::Delayed {
                    until,
                    duration_ms: delay_ms,
                    due_at,
                }
            }
            Disposition::Renew { lease_ms } => {
                lease(context.now, holder, lease_ms.unwrap_or(duration_ms))
            }
            Disposition::Unsent => {
                count -= 1;
                RecordState::Available
            }
        };
        if matches!(state, RecordState::Dead(_)) && !self.has_dead_letter_topic {
            self.given_up.insert(offset);
            self.totals.discarded += 1;
        } else {
            self.unfinished.insert(offset, (count, state));
        }
    }

    fn expire(&mut self, context: Context<'_>) {
        for offset in self.offsets(|it| deadline_of(it).is_some_and(|at| at <= context.now)) {
            match self.unfinished.get_mut(&offset) {
                Some((_, state)) if holder_of(*state).is_none() => *state = RecordState::Available,
                _ => self.dispose(context, offset, RELEASE),
            }
        }
    }

    fn observe(&mut self, log: &Range<i64>) {
        for offset in FIRST_OFFSET..log.start {
            let is_skipped = self.skip(offset, None);
            self.totals.expired += u64::from(is_skipped);
        }
        self.totals.expired += self.unfinished.range(log.end..).count() as u64;
        self.truncated += (self.next - log.end).max(0);
        self.next = self.next.min(log.end);
        self.unfinished.retain(|offset, _| *offset < log.end);
        self.accepted.retain(|offset| *offset < log.end);
        self.given_up.retain(|offset| *offset < log.end);
    }
}

struct History {
    queue: Queue,
    group: GroupId,
    model: Model,
    /// The model at the last write, to which a failover returns.
    written: Model,
    log: Range<i64>,
}

impl History {
    fn new(has_dead_letter_topic: bool) -> Self {
        let numbers = [
            DELIVERIES_MAX.to_string(),
            LEASES_MAX.to_string(),
            BACKOFF_MS[0].to_string(),
            BACKOFF_MS[1].to_string(),
        ];
        let names = [DELIVERY_LIMIT, LEASED_RECORDS_MAX, BACKOFF, BACKOFF_MAX].into_iter();
        let mut settings: Vec<_> = names.zip(numbers.iter().map(String::as_str)).collect();
        settings.extend(has_dead_letter_topic.then_some((DEAD_LETTER_TOPIC, "dead")));
        let log = FIRST_OFFSET..FIRST_OFFSET + 100;
        let mut queue = Queue::new(log.clone(), &settings);
        queue.write();
        let model = Model {
            has_dead_letter_topic,
            next: FIRST_OFFSET,
            ..Model::default()
        };
        Self {
            queue,
            group: group("g"),
            written: model.clone(),
            model,
            log,
        }
    }

    fn step(&mut self, (action, first, second, third): Choice) {
        let holder = Holder((first % 3).into());
        let (start, end, amount) = (self.log.start, self.log.end, i64::from(second));
        match action % 32 {
            0..=7 => self.acquire(holder, second % 30 + 1),
            8..=19 => self.acknowledge(first, second, third),
            20..=22 => self.advance(u32::from(second) * 3),
            23..=25 => self.observe(start..end + amount % 64),
            26 if first < 192 => self.observe((start + amount % 32).min(end)..end),
            26 => self.observe(start..(end - amount).max(start)),
            27 => self.release_all(holder),
            28 => self.store_dead_letters(second % 8),
            29 => self.requeue(),
            _ => self.fail_over(second < 128),
        }
        if action < 192 {
            self.queue.write();
            self.written = self.model.clone();
        }
        self.compare();
    }

    fn acquire(&mut self, holder: Holder, records_max: u8) {
        let mut leased = Vec::new();
        for (offsets, count) in self.queue.acquire(holder, records_max.into()) {
            for offset in offsets {
                let previous = self.model.state(offset).and_then(holder_of);
                assert_eq!(previous, None, "{offset} has two leases");
                let is_accepted = self.model.accepted.contains(&offset);
                assert!(!is_accepted, "{offset} was accepted");
                leased.push((offset, count));
            }
        }
        let lease = lease(MonotonicTime(self.queue.world.now), holder, LEASE_MS);
        let expected = self.model.acquire(lease, records_max.into(), self.log.end);
        assert_eq!(leased, expected);
    }

    /// Acknowledges a few offsets from a leased one on, usually as its holder.
    fn acknowledge(&mut self, position: u8, shape: u8, kind: u8) {
        let leased = self.model.offsets(|it| holder_of(it).is_some());
        let first = leased.get(usize::from(position) % leased.len().max(1));
        let first = first.copied().unwrap_or(self.model.next);
        let owner = self.model.state(first).and_then(holder_of);
        let holder = owner.filter(|_| shape < 224).unwrap_or(Holder(0));
        let offsets = first..first + i64::from(shape % 5) + 1;
        let disposition = DISPOSITIONS[usize::from(kind) % DISPOSITIONS.len()];
        let result = self.queue.try_apply(holder, offsets.clone(), disposition);
        let context = context(&self.queue.world.image, self.queue.world.now);
        let expected = self
            .model
            .acknowledge(context, holder, offsets, disposition);
        assert_eq!(result, expected);
    }

    fn advance(&mut self, ms: u32) {
        self.queue.advance(ms);
        let context = context(&self.queue.world.image, self.queue.world.now);
        self.model.expire(context);
    }

    fn observe(&mut self, log: Range<i64>) {
        self.queue.observe(log.clone());
        self.model.observe(&log);
        self.log = log;
    }

    fn release_all(&mut self, holder: Holder) {
        self.queue.release_all(holder);
        let context = context(&self.queue.world.image, self.queue.world.now);
        for offset in self.model.offsets(|it| holder_of(it) == Some(holder)) {
            self.model.dispose(context, offset, release_after(0));
        }
    }

    fn store_dead_letters(&mut self, records_max: u8) {
        let (groups, partition) = (&self.queue.groups, self.queue.partition);
        let letters = groups.dead_letters(&self.group, partition, records_max.into());
        for letter in letters {
            let offsets = letter.range.first.0..letter.range.end.0;
            self.queue.finish_dead_letters(offsets, true);
        }
        let dead = self.model.offsets(|it| matches!(it, RecordState::Dead(_)));
        for offset in dead.into_iter().take(records_max.into()) {
            self.model.unfinished.remove(&offset);
            self.model.given_up.insert(offset);
            self.model.totals.dead_lettered += 1;
        }
    }

    fn requeue(&mut self) {
        if let Some(offset) = self.model.given_up.pop_last() {
            assert!(self.queue.requeue(offset));
            self.model.totals.requeued += 1;
            let record = (0, RecordState::Available);
            self.model.unfinished.insert(offset, record);
        }
    }

    fn fail_over(&mut self, compacts: bool) {
        if compacts {
            self.queue.compact();
        }
        self.queue.fail_over();
        self.model = self.written.clone();
        let now = MonotonicTime(self.queue.world.now);
        for (_, state) in self.model.unfinished.values_mut() {
            if let RecordState::Leased {
                holder,
                duration_ms,
                ..
            } = *state
            {
                *state = lease(now, holder, duration_ms);
            }
        }
        self.advance(0);
        self.observe(self.log.clone());
    }

    fn compare(&self) {
        let partitions = &self.queue.groups.by_id[&self.group].partitions;
        let mut unfinished = BTreeMap::new();
        for run in partitions[&self.queue.partition].runs.iter() {
            for offset in run.range.offsets() {
                let previous = unfinished.insert(offset.0, (run.delivery_count, run.state));
                assert_eq!(previous, None, "{offset} is in two runs");
            }
        }
        assert_eq!(unfinished, self.model.unfinished);
        let (state, model) = (self.queue.state(), &self.model);
        assert_eq!(state.totals, model.totals);
        assert_eq!(state.next_offset.0, model.next);
        let start = unfinished.keys().next().copied().unwrap_or(model.next);
        assert_eq!(state.start_offset.0, start);
        let total = state.available + state.leased + state.delayed + state.dead;
        assert_eq!(total, u64::try_from(unfinished.len()).unwrap());
        let totals = state.totals;
        let finished = totals.accepted
            + totals.dead_lettered
            + totals.discarded
            + totals.expired
            + totals.skipped;
        let offsets = (model.next + model.truncated - FIRST_OFFSET).unsigned_abs();
        assert_eq!(
            finished + total,
            offsets + totals.requeued,
            "an offset is in no total"
        );
        let deadlines = unfinished.values().filter_map(|it| deadline_of(it.1));
        assert_eq!(self.queue.groups.next_deadline(), deadlines.min());
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 48,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn random_histories_agree_with_the_model(
        has_dead_letter_topic in any::<bool>(),
        choices in prop::collection::vec(any::<Choice>(), 1..400),
    ) {
        let mut history = History::new(has_dead_letter_topic);
        for choice in choices {
            history.step(choice);
        }
    }
}
