//! A model-based test of P-COMMIT for HTTP consumers.
//!
//! Seeded histories of polls, streams, seeks, commits, elapsed time, rebalances and failovers run against a real
//! [`Shard`]. The model holds only what a client can know: the records that it received and acknowledged. After
//! every step, it must account for each change of the group's committed offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use trimaran_api::replica::Isolation;
use trimaran_api::rest::EmbeddedFormat;
use trimaran_coordinator::{
    CheckpointDue, DeliveryId, DeliveryRanges, DeliveryVerdict, EncodedRecord, GroupId,
    OffsetRange, ReadAttempt, ReadKind, Subscription,
};
use trimaran_test_replicas::image;
use trimaran_types::{KafkaError, MonotonicTime, Offset, Timestamp, TopicIdPartition, TopicName};

use super::requests::{ConsumerAction, Deliver, Update};
use super::{ConsumerName, ConsumerSettings, OffsetReset, PositionToCommit, ReadPlan};
use crate::groups::{ClientIdentity, GroupsConfig, Shard};
use crate::runtime::{CoordinatedState, LogRecord, PendingWrite};

const CONSUMERS: usize = 3;
const STEPS: usize = 120;
const INSTANCE_TIMEOUT_MS: u64 = 60_000;
const AUTO_COMMIT_INTERVAL_MS: u64 = 5_000;
/// The offset that `auto.offset.reset` resolves to. It is not zero, so that no default value can hide an error.
const LOG_START: i64 = 100;

type Offsets = BTreeMap<TopicIdPartition, i64>;

#[derive(Debug, Clone, Copy)]
enum Step {
    /// Creates the consumer or, if it exists, deletes it. Both cause a rebalance.
    JoinOrLeave,
    Poll,
    /// A poll whose response is lost, and its retry under the same number.
    RetriedPoll {
        with_failover: bool,
    },
    ReadStream,
    Seek,
    CommitAll,
    CommitOffset,
    Wait {
        ms: u64,
    },
    Failover,
}

/// What a client knows about an assigned partition.
#[derive(Debug, Clone, Copy)]
struct Progress {
    /// The end of the records that it received.
    received: i64,
    /// The end of the records that it acknowledged.
    acknowledged: i64,
    /// The last offset that it committed, sought or started at. No failover may rewind beyond it.
    durable: i64,
    /// Whether `received` lies beyond the client's last commit.
    has_uncommitted: bool,
}

impl Progress {
    const fn at(offset: i64) -> Self {
        Self {
            received: offset,
            acknowledged: offset,
            durable: offset,
            has_uncommitted: false,
        }
    }
}

#[derive(Debug, Default)]
struct Client {
    auto_commit: bool,
    /// The assigned partitions; `None` until a read resolves the start of one without a committed offset.
    partitions: BTreeMap<TopicIdPartition, Option<Progress>>,
    /// The assigned partitions that it is about to release, even if the group then assigns them to it again.
    handing_over: BTreeSet<TopicIdPartition>,
    /// The ends of the uncommitted records of revoked and rewound partitions.
    revoked: Offsets,
    /// Whether a partition was revoked or rewound since the last commit without a body.
    has_lost_partitions: bool,
    stream: Option<ReadAttempt>,
    has_committed_all: bool,
    /// Whether the coordinator changed since the last read.
    has_failed_over: bool,
    /// Whether the documentation permits a commit without a body to fail because of a failover.
    may_lose_deliveries: bool,
    last_read_ms: u64,
    last_request_ms: u64,
}

struct World {
    rng: StdRng,
    /// `None` lets each consumer choose.
    auto_commit: Option<bool>,
    /// Whether consumers subscribe, or assign themselves one partition each.
    subscribes: bool,
    shard: Shard,
    log: Vec<(Timestamp, EncodedRecord)>,
    now_ms: u64,
    reads: u64,
    /// The read that is in progress.
    attempt: ReadAttempt,
    clients: BTreeMap<usize, Client>,
    /// The committed offsets that the model has accounted for.
    committed: Offsets,
    history: Vec<(usize, Step)>,
}

impl Drop for World {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("history: {:?}\nclients: {:?}", self.history, self.clients);
        }
    }
}

fn name(consumer: usize) -> ConsumerName {
    ConsumerName {
        group: GroupId::new("g").unwrap(),
        instance: format!("c{consumer}"),
    }
}

fn empty_shard() -> Shard {
    let image = image("t", &[Some(1); CONSUMERS]);
    Shard::empty(&GroupsConfig::default().into(), Arc::new(image))
}

impl World {
    fn new(seed: u64, auto_commit: Option<bool>) -> Self {
        let mut world = Self {
            rng: StdRng::seed_from_u64(seed),
            auto_commit,
            subscribes: !seed.is_multiple_of(4),
            shard: empty_shard(),
            log: Vec::new(),
            now_ms: 1,
            reads: 0,
            attempt: ReadAttempt {
                id: DeliveryId::START,
                kind: ReadKind::Plain,
            },
            clients: BTreeMap::new(),
            committed: Offsets::new(),
            history: Vec::new(),
        };
        world.failover();
        world
    }

    fn random_step(&mut self) -> Step {
        match self.rng.random_range(0..100) {
            0..5 => Step::JoinOrLeave,
            5..40 => Step::Poll,
            40..46 => Step::RetriedPoll {
                with_failover: self.rng.random_bool(0.3),
            },
            46..52 => Step::ReadStream,
            52..58 => Step::Seek,
            58..72 => Step::CommitAll,
            72..78 => Step::CommitOffset,
            78..91 => Step::Wait {
                ms: self.rng.random_range(1..8_000),
            },
            91..93 => Step::Wait { ms: 45_000 },
            _ => Step::Failover,
        }
    }

    fn step(&mut self) {
        let (consumer, step) = (self.rng.random_range(0..CONSUMERS), self.random_step());
        let step = match step {
            Step::Wait { .. } | Step::Failover => step,
            _ if !self.clients.contains_key(&consumer) => Step::JoinOrLeave,
            _ => step,
        };
        self.history.push((consumer, step));
        match step {
            Step::JoinOrLeave if self.clients.contains_key(&consumer) => self.leave(consumer),
            Step::JoinOrLeave => self.join(consumer),
            Step::Poll => self.poll(consumer),
            Step::RetriedPoll { with_failover } => self.retried_poll(consumer, with_failover),
            Step::ReadStream => self.read_stream(consumer),
            Step::Seek => self.seek(consumer),
            Step::CommitAll => self.commit_all(consumer),
            Step::CommitOffset => self.commit_offset(consumer),
            Step::Wait { ms } => self.wait(ms),
            Step::Failover => self.failover(),
        }
        self.shard.finish_hand_over_if_due(&name(consumer));
        self.append_to_log();
        self.check_committed_offsets();
        self.follow_assignments();
    }

    /// The client that is about to send a request.
    fn client(&mut self, consumer: usize) -> &mut Client {
        let client = self.clients.get_mut(&consumer).unwrap();
        client.last_request_ms = self.now_ms;
        client
    }

    fn wall(&self) -> Timestamp {
        Timestamp(i64::try_from(self.now_ms).unwrap())
    }

    fn group_offsets(&self) -> Offsets {
        let committed = self.shard.committed_by_id(&name(0).group);
        committed
            .iter()
            .map(|(id, it)| (*id, it.next_offset.0))
            .collect()
    }

    fn append_to_log(&mut self) {
        // The core's own tests cover a failover before a verdict's checkpoint.
        for name in self.shard.consumers.names() {
            if self
                .shard
                .consumers
                .get(&name)
                .unwrap()
                .progress
                .checkpoint_due()
                >= CheckpointDue::Soon
            {
                self.shard.checkpoint(&name);
            }
        }
        let wall = self.wall();
        for written in self.shard.take_pending_writes() {
            let PendingWrite::Records(records) = written else {
                panic!("HTTP consumers write no transactions");
            };
            self.log.extend(records.into_iter().map(|it| (wall, it)));
        }
        CoordinatedState::on_round_finished(&mut self.shard, &Ok(()), None);
    }

    /// An offset that no client asked for may only be an automatic commit of acknowledged records.
    fn check_committed_offsets(&mut self) {
        let actual = self.group_offsets();
        assert!(self.committed.keys().all(|id| actual.contains_key(id)));
        for (id, offset) in &actual {
            if self.committed.get(id) == Some(offset) {
                continue;
            }
            let explains = |client: &Client| match client.partitions.get(id) {
                Some(Some(it)) if client.auto_commit && client.has_failed_over => {
                    (it.durable.min(it.acknowledged)..=it.acknowledged).contains(offset)
                }
                Some(Some(it)) => client.auto_commit && it.acknowledged == *offset,
                _ => false,
            };
            let expected = self.committed.get(id);
            assert!(
                self.clients.values().any(explains),
                "{id} has the committed offset {offset}, expected {expected:?}"
            );
        }
        self.committed = actual;
    }

    /// Mirrors rebalances. A new owner must start at the committed offset, which the next read checks.
    fn follow_assignments(&mut self) {
        let consumers = &self.shard.consumers;
        for (consumer, client) in &mut self.clients {
            let actual = consumers.get(&name(*consumer)).expect("it exists");
            let held = &actual.progress;
            let handing_over = held.partitions().filter(|id| actual.is_handing_over(*id));
            let was_handing_over =
                std::mem::replace(&mut client.handing_over, handing_over.collect());
            for (id, progress) in std::mem::take(&mut client.partitions) {
                let is_released = was_handing_over.contains(&id) && !actual.is_handing_over(id);
                if held.holds(id) && !is_released {
                    client.partitions.insert(id, progress);
                    continue;
                }
                client.has_lost_partitions = true;
                if let Some(progress) = progress.filter(|it| it.has_uncommitted)
                    && self.committed.get(&id) < Some(&progress.received)
                {
                    client.revoked.insert(id, progress.received);
                }
            }
            for id in held.partitions() {
                let start = self.committed.get(&id).copied().map(Progress::at);
                client.partitions.entry(id).or_insert(start);
            }
        }
    }

    fn join(&mut self, consumer: usize) {
        let auto_commit = self.auto_commit.unwrap_or(self.rng.random_bool(0.5));
        let settings = ConsumerSettings {
            format: EmbeddedFormat::Json,
            key_format: None,
            poll_records_max: None,
            hand_over_timeout_ms: None,
            reset: OffsetReset::Earliest,
            auto_commit,
            fetch_min_bytes: None,
            request_timeout_ms: None,
            instance_timeout_ms: INSTANCE_TIMEOUT_MS,
            isolation: Isolation::default(),
        };
        let (name, topic) = (name(consumer), TopicName::new("t").unwrap());
        self.shard
            .create_consumer(&name, settings, ClientIdentity::default())
            .unwrap();
        if self.subscribes {
            let subscription = Subscription {
                names: BTreeSet::from([topic]),
                pattern: None,
            };
            self.shard.subscribe(&name, subscription).unwrap();
        } else {
            let id = TopicIdPartition {
                topic_id: self.shard.image.topics.by_name(&topic).unwrap().topic_id,
                partition: trimaran_types::PartitionIndex(u32::try_from(consumer).unwrap()),
            };
            self.shard.assign(&name, BTreeSet::from([id])).unwrap();
        }
        let client = Client {
            auto_commit,
            last_read_ms: self.now_ms,
            last_request_ms: self.now_ms,
            ..Client::default()
        };
        self.clients.insert(consumer, client);
    }

    fn leave(&mut self, consumer: usize) {
        self.shard.delete_consumer(&name(consumer)).unwrap();
        self.acknowledge_last_poll(consumer);
        if !self.client(consumer).has_failed_over {
            self.check_auto_commit(consumer);
        }
        self.check_committed_offsets();
        self.clients.remove(&consumer);
    }

    fn acknowledge_last_poll(&mut self, consumer: usize) {
        let client = self.client(consumer);
        if client.stream.is_none() && !client.has_failed_over {
            for progress in client.partitions.values_mut().flatten() {
                progress.acknowledged = progress.received;
            }
        }
    }

    /// An automatic commit is due, so all acknowledged records must be committed.
    fn check_auto_commit(&self, consumer: usize) {
        let (client, actual) = (&self.clients[&consumer], self.group_offsets());
        for (id, progress) in client.partitions.iter().filter(|_| client.auto_commit) {
            if let Some(progress) = progress {
                assert_eq!(actual.get(id), Some(&progress.acknowledged), "{id}");
            }
        }
    }

    /// Checks that a new poll or stream starts directly after the acknowledged records.
    fn check_start(&mut self, consumer: usize, plan: &ReadPlan) {
        self.check_committed_offsets();
        // The read rewinds every partition, also those whose hand-over it then completes.
        let client = self.client(consumer);
        for (id, progress) in &mut client.partitions {
            let is_planned = plan.positions.iter().any(|position| position.id == *id);
            let is_released = !is_planned || client.handing_over.contains(id);
            let Some(progress) = progress.as_mut().filter(|_| is_released) else {
                continue;
            };
            if !client.has_failed_over {
                progress.received = progress.acknowledged;
            } else if client.may_lose_deliveries {
                progress.received = progress.durable.min(progress.acknowledged);
            }
        }
        self.follow_assignments();
        let now_ms = self.now_ms;
        let client = self.client(consumer);
        assert_eq!(plan.positions.len(), client.partitions.len());
        for position in &plan.positions {
            let next = position.next_offset.map(|it| it.0);
            let Some(progress) = client.partitions.get_mut(&position.id).unwrap() else {
                assert_eq!(next, None);
                continue;
            };
            let next = next.expect("a known position survives");
            if client.has_failed_over {
                let lowest = progress.durable.min(progress.acknowledged);
                assert!(
                    (lowest..=progress.acknowledged).contains(&next),
                    "{position:?}"
                );
                client.has_lost_partitions = true;
                if !client.may_lose_deliveries
                    && progress.has_uncommitted
                    && progress.received > next
                {
                    client.revoked.insert(position.id, progress.received);
                }
            } else {
                assert_eq!(next, progress.acknowledged, "{position:?}");
            }
            (progress.received, progress.acknowledged) = (next, next);
        }
        (client.has_failed_over, client.may_lose_deliveries) = (false, false);
        let last_read_ms = std::mem::replace(&mut client.last_read_ms, now_ms);
        if now_ms - last_read_ms >= AUTO_COMMIT_INTERVAL_MS {
            self.check_auto_commit(consumer);
        }
    }

    /// Does what the HTTP handler does with a plan: resolves missing starts, fetches records, and advances.
    fn fetch(&mut self, consumer: usize, plan: &ReadPlan) -> DeliveryRanges {
        let name = name(consumer);
        let mut moved = DeliveryRanges::new();
        for position in &plan.positions {
            let (id, from) = (
                position.id,
                position.next_offset.unwrap_or(Offset(LOG_START)),
            );
            if position.next_offset.is_none() {
                self.shard.set_start_offsets(&name, &[(id, from)]).unwrap();
                let start = Some(Progress::at(LOG_START));
                self.client(consumer).partitions.insert(id, start);
            }
            if self.rng.random_bool(0.6) && position.end.is_none_or(|end| from < end) {
                let next = from.plus(self.rng.random_range(1..10));
                let next = position.end.map_or(next, |end| end.min(next));
                moved.insert(id, OffsetRange::new(from, next));
            }
        }
        let id = DeliveryId(self.rng.random());
        let deliver = Deliver {
            attempt: self.attempt,
            id,
            ranges: moved.clone(),
        };
        assert!(deliver.apply(&mut self.shard, &name).unwrap().is_some());
        self.shard
            .judge_delivery(&name, id, DeliveryVerdict::Written);
        moved
    }

    fn receive(&mut self, consumer: usize, plan: &ReadPlan) {
        for (id, range) in self.fetch(consumer, plan) {
            let progress = self.progress(consumer, id);
            assert_eq!(range.first.0, progress.received);
            progress.received = range.end.0;
            progress.has_uncommitted = true;
        }
    }

    fn progress(&mut self, consumer: usize, id: TopicIdPartition) -> &mut Progress {
        let partition = self.client(consumer).partitions.get_mut(&id);
        partition.unwrap().as_mut().unwrap()
    }

    fn start_read(&mut self, consumer: usize, kind: ReadKind) -> ReadPlan {
        self.attempt = ReadAttempt {
            id: DeliveryId(self.rng.random()),
            kind,
        };
        self.shard
            .start_read(&name(consumer), self.attempt)
            .unwrap()
    }

    /// Starts a poll under the current read number.
    fn start_poll(&mut self, consumer: usize) -> ReadPlan {
        let plan = self.start_read(consumer, ReadKind::Numbered(self.reads));
        self.client(consumer).stream = None;
        self.check_start(consumer, &plan);
        plan
    }

    fn poll(&mut self, consumer: usize) {
        self.reads += 1;
        self.acknowledge_last_poll(consumer);
        let plan = self.start_poll(consumer);
        self.receive(consumer, &plan);
    }

    fn retried_poll(&mut self, consumer: usize, with_failover: bool) {
        self.reads += 1;
        self.acknowledge_last_poll(consumer);
        let first = self.start_poll(consumer);
        let lost = Deliver {
            attempt: self.attempt,
            id: self.attempt.id,
            ranges: self.fetch(consumer, &first),
        };
        let was_empty = lost.ranges.is_empty();
        if with_failover {
            self.failover();
        }
        let retry = self.start_poll(consumer);
        // The first attempt may still be running, and must not take records away from the retry.
        let late = lost.apply(&mut self.shard, &name(consumer));
        assert!(late.is_err(), "{late:?}");
        // What only the retry of an empty response contains is delivered again.
        if !was_empty {
            self.receive(consumer, &retry);
        }
    }

    fn read_stream(&mut self, consumer: usize) {
        let name = name(consumer);
        let plan = if let Some(stream) = self.client(consumer).stream {
            self.client(consumer).last_read_ms = self.now_ms;
            self.attempt = stream;
            self.shard.plan_read(&name, stream).unwrap()
        } else {
            self.acknowledge_last_poll(consumer);
            let plan = self.start_read(consumer, ReadKind::Stream);
            self.client(consumer).stream = Some(self.attempt);
            self.check_start(consumer, &plan);
            plan
        };
        self.receive(consumer, &plan);
    }

    /// A random assigned partition with a known position.
    fn random_partition(&mut self, consumer: usize) -> Option<(TopicIdPartition, Progress)> {
        let partitions = self.clients[&consumer].partitions.iter();
        let known: Vec<_> = partitions
            .filter_map(|(id, it)| Some((*id, (*it)?)))
            .collect();
        known
            .get(self.rng.random_range(0..known.len().max(1)))
            .copied()
    }

    fn seek(&mut self, consumer: usize) {
        let Some((id, progress)) = self.random_partition(consumer) else {
            return;
        };
        let offset = self.rng.random_range(LOG_START..progress.received + 20);
        let target = (self.shard.resolve_partition(id).unwrap(), Offset(offset));
        self.shard.seek(&name(consumer), &[target]).unwrap();
        *self.progress(consumer, id) = Progress::at(offset);
    }

    fn commit_offset(&mut self, consumer: usize) {
        let Some((id, progress)) = self.random_partition(consumer) else {
            return;
        };
        let offset = self.rng.random_range(LOG_START..=progress.received);
        let position = PositionToCommit {
            partition: self.shard.resolve_partition(id).unwrap(),
            next_offset: Offset(offset),
            metadata: String::new(),
        };
        let committed = self.shard.commit_positions(&name(consumer), &[position]);
        assert_eq!(committed, Ok(()));
        *self.progress(consumer, id) = Progress {
            received: progress.received,
            has_uncommitted: offset < progress.received,
            ..Progress::at(offset)
        };
        assert_eq!(self.group_offsets().get(&id), Some(&offset));
        self.committed.insert(id, offset);
    }

    fn commit_all(&mut self, consumer: usize) {
        let id = Some(self.rng.random());
        let result = self.shard.commit_delivered(&name(consumer), id, None);
        let actual = self.group_offsets();
        let client = self.client(consumer);
        client.has_committed_all |= !client.may_lose_deliveries;
        if let Err(error) = &result {
            assert_eq!(
                error.kafka_error(),
                KafkaError::IllegalGeneration,
                "{error}"
            );
            if error.to_string().contains("coordinator changed") {
                assert!(client.may_lose_deliveries, "{error}");
                return;
            }
            assert!(client.has_lost_partitions, "{error}");
        }
        client.has_lost_partitions = false;
        for (id, end) in std::mem::take(&mut client.revoked) {
            assert!(
                result.is_err() || actual.get(&id) >= Some(&end),
                "the commit succeeded without the records of {id} up to {end}"
            );
        }
        let mut committed = Offsets::new();
        for (id, progress) in &mut client.partitions {
            if let Some(progress) = progress {
                assert_eq!(
                    actual.get(id),
                    Some(&progress.received),
                    "the commit must cover exactly the received records of {id}"
                );
                *progress = Progress::at(progress.received);
                committed.insert(*id, progress.received);
            }
        }
        self.committed.extend(committed);
        if result.is_err() {
            self.retry_failed_commit(consumer, id);
        }
    }

    /// Repeats a commit as a broker does that has not received the coordinator's error.
    fn retry_failed_commit(&mut self, consumer: usize, id: Option<u64>) {
        self.check_committed_offsets();
        if self.rng.random_bool(0.5) {
            self.failover();
        }
        let result = self.shard.commit_delivered(&name(consumer), id, None);
        assert!(result.is_err(), "the retry of a failed commit succeeded");
    }

    /// Lets time pass in steps of at most one expiry, so that the model sees every rebalance.
    fn wait(&mut self, ms: u64) {
        let expiry = |client: &Client| client.last_request_ms + INSTANCE_TIMEOUT_MS;
        let first_expiry = self.clients.values().map(expiry).min();
        self.now_ms = first_expiry.unwrap_or(u64::MAX).min(self.now_ms + ms);
        self.shard.set_time(MonotonicTime(self.now_ms), self.wall());
        self.shard.tick();
        self.check_committed_offsets();
        let now_ms = self.now_ms;
        self.clients.retain(|_, client| expiry(client) > now_ms);
    }

    /// Replaces the shard with one that has only the log.
    fn failover(&mut self) {
        self.append_to_log();
        let previous = std::mem::replace(&mut self.shard, empty_shard());
        for (timestamp, record) in &self.log {
            self.shard.replay(&LogRecord {
                timestamp: *timestamp,
                leader_epoch: None,
                key: &record.key,
                value: record.value.as_deref(),
                writer: None,
            });
        }
        self.shard.set_time(MonotonicTime(self.now_ms), self.wall());
        self.shard.start();
        assert_eq!(self.group_offsets(), self.committed);
        for (consumer, client) in &mut self.clients {
            let holds = |shard: &Shard, id| {
                shard
                    .consumers
                    .get(&name(*consumer))
                    .unwrap()
                    .progress
                    .holds(id)
            };
            for (id, progress) in &client.partitions {
                if progress.is_some_and(|progress| progress.received > progress.acknowledged) {
                    assert_eq!(
                        holds(&self.shard, *id),
                        holds(&previous, *id),
                        "the failover ended the hand-over of {id}"
                    );
                }
            }
            let commits_manually = !client.auto_commit || client.has_committed_all;
            client.may_lose_deliveries |= client.stream.take().is_some() || !commits_manually;
            client.has_committed_all &= !client.may_lose_deliveries;
            client.has_failed_over = true;
            (client.last_read_ms, client.last_request_ms) = (self.now_ms, self.now_ms);
        }
    }
}

fn run_histories(auto_commit: Option<bool>) {
    let is_long = std::env::var_os("TRIMARAN_LONG").is_some_and(|it| it != "0" && !it.is_empty());
    for seed in 0..if is_long { 5_000 } else { 100 } {
        eprintln!("seed {seed}");
        let mut world = World::new(seed, auto_commit);
        for _ in 0..STEPS {
            world.step();
        }
    }
}

#[test]
fn histories_with_manual_commits_match_the_model() {
    run_histories(Some(false));
}

#[test]
fn histories_with_automatic_commits_match_the_model() {
    run_histories(Some(true));
}

#[test]
fn histories_with_both_kinds_of_consumer_match_the_model() {
    run_histories(None);
}

#[test]
fn commit_of_a_member_writes_idle_partitions_only_now_and_then() {
    let mut world = member_with_uncommitted_records();
    world.commit_all(0);
    let id = *world.committed.keys().next().unwrap();
    let commit_at = |world: &mut World, offset| {
        let target = (world.shard.resolve_partition(id).unwrap(), Offset(offset));
        world.shard.seek(&name(0), &[target]).unwrap();
        world.append_to_log();
        world.log.clear();
        world.shard.commit_delivered(&name(0), None, None).unwrap();
        world.append_to_log();
        assert_eq!(world.group_offsets()[&id], offset);
        world.committed.insert(id, offset);
        let checkpoint = world.log.pop().unwrap().1.value.unwrap();
        assert!(!String::from_utf8(checkpoint).unwrap().contains("positions"));
        world.log.len()
    };
    assert_eq!(commit_at(&mut world, 500), 1);
    world.wait(30_000);
    assert_eq!(commit_at(&mut world, 501), CONSUMERS);
}

/// Returns a member with manual commits, which has committed once and has polled further records since.
fn member_with_uncommitted_records() -> World {
    let mut world = World::new(1, Some(false));
    world.join(0);
    world.follow_assignments();
    world.poll(0);
    world.commit_all(0);
    for _ in 0..5 {
        world.poll(0);
    }
    world
}

#[test]
fn uncommitted_records_go_to_the_restarted_worker_and_not_to_its_earlier_read() {
    for kind in [ReadKind::Plain, ReadKind::Stream] {
        let mut world = member_with_uncommitted_records();
        let settings = world.start_read(0, kind).settings;
        // Without enforced ACLs, any principal may take the consumer over.
        let successor = ClientIdentity {
            principal: trimaran_security::Principal::user("bob"),
            address: None,
        };
        world
            .shard
            .create_consumer(&name(0), settings, successor)
            .unwrap_err();
        let earlier = world.shard.plan_read(&name(0), world.attempt);
        assert!(earlier.is_err());
        world.failover();
        for position in world.start_read(0, ReadKind::Plain).positions {
            assert_eq!(
                position.next_offset,
                Some(Offset(world.committed[&position.id]))
            );
        }
    }
}

#[test]
fn reset_to_the_end_replaces_a_manual_commit_below_the_log_start() {
    let mut world = member_with_uncommitted_records();
    world
        .shard
        .consumers
        .get_mut(&name(0))
        .unwrap()
        .settings
        .reset = OffsetReset::Latest;
    let position = world.start_read(0, ReadKind::Plain).positions.remove(0);
    let reset = Update::ResetPosition {
        id: position.id,
        offset: position.next_offset.unwrap(),
        valid: Offset(900)..=Offset(950),
    };
    reset.apply(&mut world.shard, &name(0)).unwrap();
    world
        .shard
        .set_start_offsets(&name(0), &[(position.id, Offset(950))])
        .unwrap();
    assert_eq!(world.group_offsets()[&position.id], 950);
}

#[test]
fn automatic_commits_of_idle_partitions_are_renewed() {
    let mut world = World::new(1, Some(true));
    world.join(0);
    world.follow_assignments();
    world.poll(0);
    for ms in [AUTO_COMMIT_INTERVAL_MS, 30_000] {
        world.wait(ms);
        world.start_read(0, ReadKind::Plain);
        world.committed = world.group_offsets();
    }
    let committed = world.shard.committed_by_id(&name(0).group);
    let times: Vec<_> = committed
        .values()
        .map(|offset| offset.committed_at)
        .collect();
    assert_eq!(times, [world.wall(); CONSUMERS]);
}

#[test]
fn manual_assignment_keeps_its_position_through_a_failover_after_a_commit_of_another_consumer() {
    let mut world = World::new(0, Some(false));
    world.join(0);
    world.join(1);
    let id = world.start_read(0, ReadKind::Plain).positions[0].id;
    world
        .shard
        .set_start_offsets(&name(0), &[(id, Offset(5))])
        .unwrap();
    world.shard.assign(&name(1), [id].into()).unwrap();
    world.append_to_log();
    world.wait(1);
    let other = world.shard.position_to_commit(id, Offset(20)).unwrap();
    world.shard.commit_positions(&name(1), &[other]).unwrap();
    world.committed.insert(id, 20);
    world.failover();
    let plan = world.start_read(0, ReadKind::Plain);
    assert_eq!(plan.positions[0].next_offset, Some(Offset(5)));
}
