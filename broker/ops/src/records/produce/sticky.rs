//! [`Sticky`]: a sticky partitioner for records without a key, shared by concurrent requests.
//!
//! Requests that arrive together go to the same partition, so its leader writes and syncs them
//! together and each follower fetches them together. Kafka's producers do the same within a batch
//! (KIP-794).
//!
//! A busy broker prefers partitions that it leads, which avoids forwarding. It skips partitions
//! that have received more records than the others, so the load evens out over time whichever
//! brokers the clients use.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use trimaran_metadata::TopicImage;
use trimaran_types::{BrokerId, Offset, PartitionIndex, TopicId};

/// A window ends after this many bytes, which is Kafka's default `batch.size`.
const WINDOW_BYTES: usize = 16 * 1024;
/// A window also ends after this time. Later requests could not share a write anyway, and a failing
/// partition is abandoned quickly.
const WINDOW_DURATION: Duration = Duration::from_millis(10);
/// The broker counts as busy if the previous window has only just ended, and was full or had this many requests. It
/// also does for a request that fills a window by itself.
const BUSY_REQUESTS: u32 = 4;

/// A partition may exceed the mean record count by one sixteenth plus this many records.
const SKEW_RECORDS_MAX: usize = 64;
/// Large records reduce that allowance, so that it holds at most this many bytes.
const SKEW_BYTES_MAX: usize = 64 * 1024;
/// The counts are halved once their mean exceeds this, so that a partition that had no leader for a
/// long time does not receive all later records.
const DECAY_THRESHOLD_RECORDS: i64 = 10_000;
/// Per-partition counts are not tracked for topics with more partitions than this.
const COUNTED_PARTITIONS_MAX: usize = 256;
/// The number of locks over which the topics are spread. Each has its own windows.
const SHARDS: usize = 16;
/// The maximum number of topics that a shard tracks.
const TOPICS_MAX: usize = 256;

/// A sticky partitioner that all requests on a broker share.
#[derive(Debug, Default)]
pub struct Sticky([Mutex<Shared>; SHARDS]);

#[derive(Debug, Default)]
struct Shared {
    window: Option<Window>,
    topics: HashMap<TopicId, TopicChoice>,
}

/// A period during which each topic's sticky partition stays the same.
#[derive(Debug, Clone, Copy)]
struct Window {
    number: u64,
    random_value: u32,
    is_busy: bool,
    /// The allowance of records above the mean, if they are as large as the window's first request.
    skew_records: i64,
    requests: u32,
    bytes_left: usize,
    until: Instant,
}

/// A topic's sticky partition and the window in which it was chosen.
#[derive(Debug)]
struct TopicChoice {
    window: u64,
    partition: PartitionIndex,
    load: LoadTracker,
}

/// The local broker's view of the candidate partitions.
pub struct LocalLogs<'a> {
    /// This broker's id.
    pub broker_id: BrokerId,
    /// Returns the log end offset of the local replica of a partition, if there is one.
    pub log_end: &'a dyn Fn(PartitionIndex) -> Option<Offset>,
}

impl std::fmt::Debug for LocalLogs<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("LocalBroker").field(&self.broker_id).finish()
    }
}

impl Sticky {
    /// Returns the partition for a request of `bytes` bytes, preferring partitions that have a
    /// leader.
    pub fn partition(
        &self,
        topic: &TopicImage,
        bytes: usize,
        local: &LocalLogs<'_>,
    ) -> PartitionIndex {
        let shard = topic.topic_id.as_uuid().as_u128() % SHARDS as u128;
        let mut shared = self.0[shard as usize].lock();
        let window = Window::advance(shared.window, bytes, Instant::now(), rand::random);
        shared.window = Some(window);
        shared.partition(topic, window, local)
    }
}

impl Window {
    /// Adds a request to the current window, first starting a new window if that one has ended or the request fills one.
    fn advance(
        last: Option<Self>,
        bytes: usize,
        now: Instant,
        next_random: impl FnOnce() -> u32,
    ) -> Self {
        let is_active =
            |window: &Self| window.bytes_left > 0 && now < window.until && bytes < WINDOW_BYTES;
        let mut window = last.filter(is_active).unwrap_or_else(|| Self {
            number: last.map_or(0, |last| last.number + 1),
            random_value: next_random(),
            is_busy: bytes >= WINDOW_BYTES
                || last.is_some_and(|last| {
                    (last.requests >= BUSY_REQUESTS || last.bytes_left == 0)
                        && now < last.until + WINDOW_DURATION
                }),
            skew_records: i64::try_from((SKEW_BYTES_MAX / bytes.max(1)).min(SKEW_RECORDS_MAX))
                .unwrap_or(0),
            requests: 0,
            bytes_left: WINDOW_BYTES,
            until: now + WINDOW_DURATION,
        });
        window.requests += 1;
        window.bytes_left = window.bytes_left.saturating_sub(bytes);
        window
    }
}

impl Shared {
    fn partition(
        &mut self,
        topic: &TopicImage,
        window: Window,
        local: &LocalLogs<'_>,
    ) -> PartitionIndex {
        let cached = self.topics.get(&topic.topic_id);
        if let Some(chosen) = cached.filter(|chosen| chosen.window == window.number) {
            return chosen.partition;
        }
        if cached.is_none() && self.topics.len() >= TOPICS_MAX {
            self.topics.clear();
        }
        let chosen = self
            .topics
            .entry(topic.topic_id)
            .or_insert_with(|| TopicChoice {
                window: window.number,
                partition: PartitionIndex(0),
                load: LoadTracker::default(),
            });
        chosen.window = window.number;
        chosen.partition = choose(topic, window, local, &mut chosen.load);
        chosen.partition
    }
}

/// A partition with a leader.
#[derive(Debug, Clone, Copy)]
struct Candidate {
    partition: PartitionIndex,
    is_local: bool,
}

fn choose(
    topic: &TopicImage,
    window: Window,
    local: &LocalLogs<'_>,
    load: &mut LoadTracker,
) -> PartitionIndex {
    let count = u32::try_from(topic.partition_count()).unwrap_or(u32::MAX);
    let drawn = PartitionIndex(window.random_value.checked_rem(count).unwrap_or(0));
    // Listing the partitions of a wide topic would cost more than the write itself.
    if topic.partition_count() > COUNTED_PARTITIONS_MAX
        && topic
            .partition(drawn)
            .is_some_and(|state| state.leader.is_some())
    {
        return drawn;
    }
    let candidates: Vec<Candidate> = topic
        .partitions()
        .filter_map(|(partition, state)| {
            let is_local = state.leader? == local.broker_id;
            Some(Candidate {
                partition,
                is_local,
            })
        })
        .collect();
    let eligible = match window.is_busy && candidates.len() <= COUNTED_PARTITIONS_MAX {
        true => load.eligible_partitions(&candidates, local.log_end, window.skew_records),
        false => Vec::new(),
    };
    let pool = if eligible.is_empty() {
        &candidates
    } else {
        &eligible
    };
    match (window.random_value as usize).checked_rem(pool.len()) {
        Some(index) => pool[index].partition,
        None => drawn,
    }
}

/// The baseline log end offsets from which each partition's received records are counted.
#[derive(Debug, Default)]
struct LoadTracker(HashMap<PartitionIndex, i64>);

impl LoadTracker {
    /// Returns the partitions that are not overloaded, limited to locally led ones if there are
    /// any. Otherwise other brokers send too little, so those without a local replica are included.
    /// Returns an empty list if this broker follows none of the partitions, because it then cannot
    /// compare the load.
    fn eligible_partitions(
        &mut self,
        candidates: &[Candidate],
        log_end: &dyn Fn(PartitionIndex) -> Option<Offset>,
        skew_records: i64,
    ) -> Vec<Candidate> {
        let ends: Vec<(Candidate, i64)> = candidates
            .iter()
            .filter_map(|it| Some((*it, log_end(it.partition)?.0)))
            .collect();
        if ends.iter().all(|(it, _)| it.is_local) {
            return Vec::new();
        }
        let is_tracked = |(it, _): &(Candidate, i64)| self.0.contains_key(&it.partition);
        if ends.len() != self.0.len() || !ends.iter().all(is_tracked) {
            self.0 = ends.iter().map(|(it, end)| (it.partition, *end)).collect();
        }
        let received =
            |(it, end): &(Candidate, i64)| (end - self.0.get(&it.partition).unwrap_or(end)).max(0);
        let received: Vec<i64> = ends.iter().map(received).collect();
        let mean = received.iter().sum::<i64>() / i64::try_from(received.len()).unwrap_or(i64::MAX);
        let limit = mean + mean / 16 + skew_records;
        if mean > DECAY_THRESHOLD_RECORDS {
            for ((it, end), received) in ends.iter().zip(&received) {
                self.0.insert(it.partition, end - received / 2);
            }
        }
        let within_limit = ends
            .iter()
            .zip(&received)
            .filter(|(_, received)| **received <= limit);
        let mut eligible: Vec<Candidate> = within_limit.map(|((it, _), _)| *it).collect();
        let led_locally: Vec<Candidate> =
            eligible.iter().filter(|it| it.is_local).copied().collect();
        if led_locally.is_empty() {
            eligible.extend(
                candidates
                    .iter()
                    .filter(|it| !self.0.contains_key(&it.partition)),
            );
            eligible
        } else {
            led_locally
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use trimaran_test_replicas::image;

    use super::*;

    #[test]
    fn requests_share_a_window_until_its_size_or_time_limit() {
        let (start, mut last, mut draws) = (Instant::now(), None, 0);
        let mut draw = |bytes, after_ms| {
            let now = start + Duration::from_millis(after_ms);
            let window = Window::advance(last, bytes, now, || {
                draws += 1;
                draws
            });
            last = Some(window);
            window.random_value
        };
        assert_eq!([draw(8_000, 0), draw(8_000, 9), draw(8_000, 9)], [1, 1, 1]);
        assert_eq!(draw(1, 9), 2, "the batch is full");
        assert_eq!([draw(1, 18), draw(1, 19)], [2, 3], "the window has expired");
        assert_eq!([draw(9_999, 19), draw(9_999, 19)], [3, 3]);
        assert_eq!(
            [draw(1, 19), draw(99_999, 19)],
            [4, 5],
            "a large request has its own"
        );
    }

    #[test]
    fn large_requests_make_a_broker_busy() {
        for (bytes, pause_ms, expected) in [
            (100_000, 1_000, [true; 4]),
            (9_000, 1, [false, false, true, true]),
            (9_000, 1_000, [false; 4]),
        ] {
            let (mut now, mut last) = (Instant::now(), None);
            let are_busy = [(); 4].map(|()| {
                now += Duration::from_millis(pause_ms);
                let window = Window::advance(last, bytes, now, || 0);
                last.insert(window).is_busy
            });
            assert_eq!(are_busy, expected, "{bytes} bytes every {pause_ms} ms");
        }
    }

    /// Returns how many records each of six partitions receives from `requests` requests of 1 KiB,
    /// sent `pause` apart to each of `entry_brokers`. Brokers 1, 2 and 3 lead two partitions each.
    fn spread_over(entry_brokers: &[u32], requests: usize, pause: Duration) -> Vec<i64> {
        let image = image("t", &[Some(1), Some(2), Some(3), Some(1), Some(2), Some(3)]);
        let topic = image.topics.iter().next().expect("a topic");
        let ends = RefCell::new(vec![0_i64; 6]);
        let log_end = |partition: PartitionIndex| Some(Offset(ends.borrow()[partition.0 as usize]));
        let (mut now, mut seed) = (Instant::now(), 1_u32);
        let mut brokers: Vec<Shared> = entry_brokers.iter().map(|_| Shared::default()).collect();
        for _ in 0..requests {
            now += pause;
            for (broker, shared) in entry_brokers.iter().zip(&mut brokers) {
                let window = Window::advance(shared.window, 1_024, now, || {
                    seed = seed.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                    seed >> 8
                });
                shared.window = Some(window);
                let local = LocalLogs {
                    broker_id: BrokerId(*broker),
                    log_end: &log_end,
                };
                let partition = shared.partition(topic, window, &local);
                if window.is_busy && entry_brokers.len() == 3 {
                    let leader = topic.partition(partition).and_then(|state| state.leader);
                    assert_eq!(
                        leader,
                        Some(local.broker_id),
                        "a busy broker chooses a partition that it leads"
                    );
                }
                ends.borrow_mut()[partition.0 as usize] += 1;
            }
        }
        ends.into_inner()
    }

    #[test]
    fn load_is_balanced_whichever_brokers_receive_requests() {
        let busy = Duration::from_micros(200);
        for entry_brokers in [&[1, 2, 3][..], &[1], &[2, 3]] {
            let received = spread_over(entry_brokers, 60_000, busy);
            let mean = received.iter().sum::<i64>() / 6;
            let is_close_to_mean = |received: &i64| (received - mean).abs() < mean / 4;
            assert!(
                received.iter().all(is_close_to_mean),
                "{entry_brokers:?}: {received:?}"
            );
        }
        let received = spread_over(&[1], 3_000, Duration::from_secs(1));
        assert!(
            received
                .iter()
                .all(|received| (400..600).contains(received)),
            "{received:?}"
        );
    }

    #[test]
    fn partitions_without_a_replica_on_the_only_entry_broker_get_their_share() {
        let image = image("t", &[1, 2, 3, 2, 3, 2].map(Some));
        let topic = image.topics.iter().next().expect("a topic");
        let ends = RefCell::new([0_i64; 6]);
        let local = LocalLogs {
            broker_id: BrokerId(1),
            log_end: &|it| (it.0 < 3).then(|| Offset(ends.borrow()[it.0 as usize])),
        };
        let (mut shared, mut seed) = (Shared::default(), 1_u32);
        for _ in 0..6_000 {
            seed = seed.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            let window = Window::advance(shared.window, 100_000, Instant::now(), || seed >> 8);
            shared.window = Some(window);
            let partition = shared.partition(topic, window, &local);
            ends.borrow_mut()[partition.0 as usize] += 100;
        }
        let ends = ends.into_inner();
        assert!(
            ends.iter().all(|end| (75_000..125_000).contains(end)),
            "{ends:?}"
        );
    }

    #[test]
    fn burst_of_large_records_is_spread_evenly() {
        let image = image("t", &[1, 2, 3].map(Some));
        let topic = image.topics.iter().next().expect("a topic");
        let ends = RefCell::new([0_i64; 3]);
        let local = LocalLogs {
            broker_id: BrokerId(1),
            log_end: &|it| Some(Offset(ends.borrow()[it.0 as usize])),
        };
        let mut shared = Shared::default();
        for draw in 0..90 {
            let window = Window::advance(shared.window, 20_000, Instant::now(), || draw);
            shared.window = Some(window);
            let partition = shared.partition(topic, window, &local);
            ends.borrow_mut()[partition.0 as usize] += 1;
        }
        let ends = ends.into_inner();
        assert!(ends.iter().all(|end| (24..=36).contains(end)), "{ends:?}");
    }

    #[test]
    fn only_partitions_with_a_leader_are_chosen_while_there_is_one() {
        let local = LocalLogs {
            broker_id: BrokerId(1),
            log_end: &|_| None,
        };
        let mut wide = [None; COUNTED_PARTITIONS_MAX + 1];
        wide[2] = Some(1);
        for (leaders, expected) in [
            (&[Some(1), None, Some(2)][..], &[0, 2][..]),
            (&[None, None], &[0, 1]),
            (&wide, &[2]),
        ] {
            let image = image("t", leaders);
            let topic = image.topics.iter().next().expect("a topic");
            let mut chosen: Vec<u32> = (0..4)
                .map(|draw| {
                    let window = Window::advance(None, 1, Instant::now(), || draw);
                    Shared::default().partition(topic, window, &local).0
                })
                .collect();
            chosen.sort_unstable();
            chosen.dedup();
            assert_eq!(chosen, expected);
        }
    }
}
