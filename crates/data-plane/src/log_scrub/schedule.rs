//! The scrub's schedule: which log it checks next, in which order it reads the segments, and how
//! fast.

use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::{Duration, Instant};

use trimaran_commit_log::{LogReader, ScrubCursor};
use trimaran_types::{Offset, TopicIdPartition};

/// The time at which each local replica was last scrubbed.
///
/// The order is not persisted, because that would cost a write per log only to save reads. After a
/// restart, logs are visited in a new random order, each from a random segment
/// ([`ScrubRound`]). Every segment is therefore checked eventually, even
/// on a broker that never runs for a whole interval.
#[derive(Debug)]
pub(super) struct ScrubOrder {
    seed: u64,
    started_at: Instant,
    last_scrubbed: HashMap<TopicIdPartition, Instant>,
}

impl ScrubOrder {
    pub(super) fn new(seed: u64, now: Instant) -> Self {
        Self {
            seed,
            started_at: now,
            last_scrubbed: HashMap::new(),
        }
    }

    /// Returns the least recently scrubbed log and when it was scrubbed, or the start time if it
    /// never was.
    pub(super) fn next_log(
        &self,
        logs: impl Iterator<Item = TopicIdPartition>,
    ) -> Option<(TopicIdPartition, Instant)> {
        let next =
            logs.min_by_key(|id| (self.last_scrubbed.get(id).copied(), self.random_key(*id)))?;
        let since = self
            .last_scrubbed
            .get(&next)
            .copied()
            .unwrap_or(self.started_at);
        Some((next, since))
    }

    /// Returns a pseudo-random number for the log that differs between processes.
    pub(super) fn random_key(&self, id: TopicIdPartition) -> u64 {
        let mut hasher = DefaultHasher::new();
        (self.seed, id).hash(&mut hasher);
        hasher.finish()
    }

    /// Records that the log was scrubbed at `now`.
    pub(super) fn mark_scrubbed(&mut self, id: TopicIdPartition, now: Instant) {
        self.last_scrubbed.insert(id, now);
    }

    /// Drops the entries of logs that are not in `hosted`.
    pub(super) fn retain(&mut self, hosted: &HashSet<TopicIdPartition>) {
        self.last_scrubbed.retain(|id, _| hosted.contains(id));
    }
}

/// The progress of one pass. It holds no file or replica handle, because it may be idle for hours.
#[derive(Debug, Clone, Copy)]
pub(super) struct ScrubRound {
    id: TopicIdPartition,
    /// The base offset of the segment where the pass started.
    first_segment: Offset,
    /// Whether the pass has wrapped around to the log start.
    has_wrapped: bool,
    position: ScrubCursor,
}

impl ScrubRound {
    /// Starts at the segment that `random` selects. Returns `None` if the log has no closed
    /// segment.
    pub(super) fn start(id: TopicIdPartition, reader: &LogReader, random: u64) -> Option<Self> {
        let segments = reader.sealed_segments();
        let number = random.checked_rem(segments.len() as u64)?;
        let first_segment = segments.get(usize::try_from(number).ok()?)?.base;
        Some(Self {
            id,
            first_segment,
            has_wrapped: false,
            position: reader.scrub_cursor(first_segment)?,
        })
    }

    pub(super) const fn id(&self) -> TopicIdPartition {
        self.id
    }

    pub(super) const fn position(&self) -> ScrubCursor {
        self.position
    }

    /// Moves to `next`, where the last step ended. Returns `None` when the pass is complete.
    pub(super) fn advance(self, next: Option<ScrubCursor>, reader: &LogReader) -> Option<Self> {
        let mut round = self;
        let next = match next {
            Some(next) => next,
            None if round.has_wrapped => return None,
            None => {
                round.has_wrapped = true;
                reader.scrub_cursor(reader.log_start())?
            }
        };
        round.position = next;
        (!round.has_wrapped || next.base() < round.first_segment).then_some(round)
    }
}

/// Tracks the bytes that were read but not yet paid for by waiting. The rate depends on the total
/// size of the logs, which changes, so the caller recomputes the delay during long waits.
#[derive(Debug)]
pub(super) struct ReadRate {
    bytes_per_second_max: u64,
    interval: Duration,
    /// Data read ahead of the allowed rate, in billionths of a byte.
    debt: u128,
}

const NANOS: u128 = 1_000_000_000;

impl ReadRate {
    pub(super) const fn new(bytes_per_second_max: u64, interval: Duration) -> Self {
        Self {
            bytes_per_second_max,
            interval,
            debt: 0,
        }
    }

    pub(super) fn record_read(&mut self, bytes: u64) {
        self.debt += u128::from(bytes) * NANOS;
    }

    /// Returns the remaining delay if `total_bytes` must be read per interval, or `None` if there
    /// is none.
    pub(super) fn required_delay(&self, total_bytes: u64) -> Option<Duration> {
        if self.debt == 0 {
            return None;
        }
        let per_second = self.per_second(total_bytes);
        let nanos = self.debt.saturating_mul(NANOS).div_ceil(per_second);
        Some(Duration::from_nanos(
            u64::try_from(nanos).unwrap_or(u64::MAX),
        ))
    }

    /// Records that the caller waited for `time`. Excess waiting earns no credit for a burst.
    pub(super) fn record_wait(&mut self, time: Duration, total_bytes: u64) {
        let paid = self
            .per_second(total_bytes)
            .saturating_mul(time.as_nanos())
            .div_ceil(NANOS);
        self.debt = self.debt.saturating_sub(paid);
    }

    /// Returns the rate in billionths of a byte per second, which is never 0.
    fn per_second(&self, total_bytes: u64) -> u128 {
        let even_rate = u128::from(total_bytes) * NANOS * NANOS / self.interval.as_nanos().max(1);
        even_rate.clamp(1, u128::from(self.bytes_per_second_max.max(1)) * NANOS)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;
    use trimaran_types::{PartitionIndex, TopicId};
    use uuid::Uuid;

    use super::*;

    fn logs(count: u32) -> Vec<TopicIdPartition> {
        let topic_id = TopicId::from_uuid(Uuid::from_u128(7));
        let log = |number| TopicIdPartition {
            topic_id,
            partition: PartitionIndex(number),
        };
        (0..count).map(log).collect()
    }

    /// Visits every log once, a second apart, and returns the order.
    fn round(order: &mut ScrubOrder, logs: &[TopicIdPartition], now: &mut Instant) -> Vec<u32> {
        let mut visited = Vec::new();
        for _ in logs {
            let (next, _) = order.next_log(logs.iter().copied()).unwrap();
            *now += Duration::from_secs(1);
            order.mark_scrubbed(next, *now);
            visited.push(next.partition.0);
        }
        visited
    }

    #[test]
    fn least_recently_scrubbed_log_comes_first() {
        let (start, mut now) = (Instant::now(), Instant::now());
        let mut order = ScrubOrder::new(1, start);
        assert_eq!(order.next_log(std::iter::empty()), None);
        let mut all = logs(10);
        let first = round(&mut order, &all, &mut now);
        let mut sorted = first.clone();
        sorted.sort_unstable();
        assert_eq!(sorted, (0..10).collect::<Vec<_>>());
        assert_eq!(round(&mut order, &all, &mut now), first, "the same order");
        all = logs(11);
        let (next, since) = order.next_log(all.iter().copied()).unwrap();
        assert_eq!((next.partition.0, since), (10, start));
        order.mark_scrubbed(next, now);
        let (next, since) = order.next_log(all.iter().copied()).unwrap();
        assert_eq!(next.partition.0, first[0]);
        assert!(since > start && since < now);
        order.retain(&all[..2].iter().copied().collect());
        assert_eq!(order.last_scrubbed.len(), 2);
    }

    #[test]
    fn first_log_depends_on_the_seed() {
        let all = logs(10);
        let mut now = Instant::now();
        let firsts: HashSet<u32> = (0..20)
            .map(|seed| round(&mut ScrubOrder::new(seed, now), &all, &mut now)[0])
            .collect();
        assert!(firsts.len() > 3, "{firsts:?}");
    }

    const DAY: Duration = Duration::from_secs(24 * 3600);

    #[test]
    fn reading_all_bytes_takes_one_interval() {
        let total = 864_000;
        let mut read_rate = ReadRate::new(u64::MAX, DAY);
        assert_eq!(read_rate.required_delay(total), None);
        let mut elapsed = Duration::ZERO;
        for _ in 0..total / 1000 {
            read_rate.record_read(1000);
            let wait = read_rate.required_delay(total).unwrap();
            assert_eq!(wait, Duration::from_secs(100));
            read_rate.record_wait(wait, total);
            assert_eq!(read_rate.required_delay(total), None);
            elapsed += wait;
        }
        assert_eq!(elapsed, DAY);
    }

    #[test]
    fn rate_is_capped_at_the_configured_maximum() {
        let mut read_rate = ReadRate::new(1000, Duration::from_secs(1));
        read_rate.record_read(5000);
        assert_eq!(
            read_rate.required_delay(u64::MAX),
            Some(Duration::from_secs(5))
        );
        read_rate.record_wait(Duration::from_secs(2), u64::MAX);
        assert_eq!(
            read_rate.required_delay(u64::MAX),
            Some(Duration::from_secs(3))
        );
        read_rate.record_wait(DAY, u64::MAX);
        read_rate.record_read(1000);
        let one_second = Some(Duration::from_secs(1));
        assert_eq!(
            read_rate.required_delay(u64::MAX),
            one_second,
            "excess waiting earns no credit"
        );
    }

    #[test]
    fn delay_adapts_to_the_total_size() {
        let seconds = Duration::from_secs;
        let mut read_rate = ReadRate::new(u64::MAX, seconds(1000));
        read_rate.record_read(1000);
        // The read covered all data, so the delay is a full interval.
        assert_eq!(read_rate.required_delay(1000), Some(seconds(1000)));
        read_rate.record_wait(seconds(400), 1000);
        assert_eq!(read_rate.required_delay(1000), Some(seconds(600)));
        assert_eq!(read_rate.required_delay(100_000), Some(seconds(6)));
        // With no data left the delay is effectively infinite, and nothing overflows.
        assert!(read_rate.required_delay(0).unwrap() > 365 * DAY);
        read_rate.record_read(u64::MAX);
        read_rate.record_wait(Duration::MAX, u64::MAX);
        assert!(
            ReadRate::new(0, Duration::ZERO)
                .required_delay(u64::MAX)
                .is_none()
        );
    }
}
