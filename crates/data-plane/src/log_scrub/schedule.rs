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

/// Returns the bytes per second at which `total_bytes` are read once per `interval`, within the maximum. It is never 0.
pub(super) fn read_rate(total_bytes: u64, interval: Duration, bytes_per_second_max: u64) -> f64 {
    const SMALLEST: f64 = 1e-9;
    let even_rate = total_bytes as f64 / interval.as_secs_f64().max(SMALLEST);
    even_rate.clamp(SMALLEST, bytes_per_second_max.max(1) as f64)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;
    use trimaran_types::{BytePacer, PartitionIndex, TopicId};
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
    fn reads_are_spread_over_the_interval_within_the_maximum_rate() {
        let pause = |total_bytes, interval, bytes_per_second_max| {
            let rate = read_rate(total_bytes, interval, bytes_per_second_max);
            BytePacer::default().pause_at_exact_rate(1_000, rate, Instant::now())
        };
        assert_eq!(pause(864_000, DAY, u64::MAX), Duration::from_secs(100));
        assert_eq!(pause(1_000, DAY, u64::MAX), DAY);
        assert_eq!(pause(u64::MAX, DAY, 200), Duration::from_secs(5));
        // With no data left the pause is effectively infinite, and nothing overflows.
        assert!(pause(0, DAY, u64::MAX) > 365 * DAY);
        assert_eq!(pause(1, Duration::ZERO, 0), Duration::from_secs(1_000));
    }
}
