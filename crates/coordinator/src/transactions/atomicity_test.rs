//! Random histories in which producers share a transactional id, write, commit, abort, miss replies
//! and fence each other, while markers are written one at a time and the coordinator crashes.
//!
//! Checked at the end, once every marker is written:
//! - The records of each transaction are all committed or all aborted.
//! - The outcome matches the response that the producer received, if any.
//! - Replaying the log yields the state of the coordinator that wrote it.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use trimaran_records::TransactionEnd;
use trimaran_types::{ProducerEpoch, ProducerId, Timestamp};

use super::transactions_test::{World, id, test_partition};
use super::{ProducerIdentity, TransactionError, TransactionVersion};

const PARTITIONS: u32 = 3;

/// Identifies one transaction attempt of one producer.
type Attempt = u32;

/// A model of a partition leader, which fences by epoch and verifies writes with the coordinator.
#[derive(Default)]
struct Partition {
    epochs: BTreeMap<ProducerId, ProducerEpoch>,
    open: Vec<(ProducerId, Attempt)>,
    committed: Vec<Attempt>,
    aborted: Vec<Attempt>,
}

struct Producer {
    protocol: TransactionVersion,
    identity: Option<ProducerIdentity>,
    attempt: Attempt,
    /// The EndTxn request whose response the producer missed.
    unacknowledged_end: Option<TransactionEnd>,
}

struct History {
    world: World,
    partitions: Vec<Partition>,
    producers: Vec<Producer>,
    count_acknowledged: BTreeMap<Attempt, TransactionEnd>,
    attempts: Attempt,
    written: usize,
}

impl History {
    fn new() -> Self {
        let producer = |version| Producer {
            protocol: TransactionVersion(version),
            identity: None,
            attempt: 0,
            unacknowledged_end: None,
        };
        Self {
            world: World::new(),
            partitions: (0..PARTITIONS).map(|_| Partition::default()).collect(),
            producers: [1, 2, 2].map(producer).into(),
            count_acknowledged: BTreeMap::new(),
            attempts: 0,
            written: 0,
        }
    }

    fn step(&mut self, (action, producer_index, variant): (u8, u8, u8)) {
        let producer_index = usize::from(producer_index) % self.producers.len();
        match action % 12 {
            0 => self.initialize(producer_index, variant),
            1..=5 => self.write(producer_index, u32::from(variant) % PARTITIONS),
            6..=7 => self.end(producer_index, variant),
            8..=9 => self.write_marker(usize::from(variant)),
            10 => {
                self.world.now += i64::from(variant) * 1_000;
                self.world.tick();
            }
            _ => {
                self.world.transactions = self.world.replayed();
                self.world.pending_markers = self.world.transactions.pending_markers().collect();
            }
        }
    }

    fn begin(&mut self, producer_index: usize, identity: Option<ProducerIdentity>) {
        self.attempts += 1;
        let producer = &mut self.producers[producer_index];
        producer.identity = identity;
        producer.attempt = self.attempts;
        producer.unacknowledged_end = None;
    }

    fn initialize(&mut self, producer_index: usize, variant: u8) {
        let current = self.producers[producer_index]
            .identity
            .filter(|_| variant.is_multiple_of(2));
        let result = self.world.initialize(current);
        // After an error the producer has no identity until it initialises again.
        self.begin(producer_index, result.ok());
    }

    fn write(&mut self, producer_index: usize, number: u32) {
        let Producer {
            protocol,
            identity: Some(sender),
            attempt,
            unacknowledged_end: None,
        } = self.producers[producer_index]
        else {
            return;
        };
        match self.world.add(sender, number, protocol) {
            Ok(()) => {}
            Err(TransactionError::ConcurrentTransactions { .. }) => return,
            Err(_) => return self.begin(producer_index, None),
        }
        let checked =
            self.world
                .transactions
                .check_partition(&id(), sender, &test_partition(number));
        assert_eq!(checked, Ok(()));
        let partition = &mut self.partitions[number as usize];
        let latest = partition
            .epochs
            .entry(sender.producer)
            .or_insert(sender.epoch);
        assert!(
            *latest <= sender.epoch,
            "the coordinator would have fenced it"
        );
        *latest = sender.epoch;
        partition.open.push((sender.producer, attempt));
        self.written += 1;
    }

    fn end(&mut self, producer_index: usize, variant: u8) {
        let producer = &self.producers[producer_index];
        let (attempt, protocol) = (producer.attempt, producer.protocol);
        let Some(sender) = producer.identity else {
            return;
        };
        let requested = match variant % 3 {
            0 => TransactionEnd::Abort,
            _ => TransactionEnd::Commit,
        };
        let end = producer.unacknowledged_end.unwrap_or(requested);
        match self.world.end(sender, end, protocol) {
            Ok(_) if variant % 4 == 3 => {
                self.producers[producer_index].unacknowledged_end = Some(end)
            }
            Ok(next) => {
                self.count_acknowledged.insert(attempt, end);
                self.begin(producer_index, Some(next));
            }
            Err(TransactionError::ConcurrentTransactions { .. }) => {}
            Err(TransactionError::AlreadyAborted { .. }) => {
                self.producers[producer_index].unacknowledged_end = Some(TransactionEnd::Abort);
            }
            // No transaction was started.
            Err(TransactionError::InvalidState { .. }) => {}
            Err(_) => self.begin(producer_index, None),
        }
    }

    /// Writes one pending marker, or reports completion if the chosen transaction has none left.
    fn write_marker(&mut self, variant: usize) {
        if self.world.pending_markers.is_empty() {
            return;
        }
        let index = variant % self.world.pending_markers.len();
        let ending = &mut self.world.pending_markers[index];
        let (identity, end) = (ending.identity, ending.end);
        if let Some(partition) = ending.partitions.pop_first() {
            let partition = &mut self.partitions[partition.partition.0 as usize];
            let latest = partition.epochs.entry(identity.producer);
            let latest = latest.or_insert(identity.epoch);
            // A marker that is rewritten after a coordinator crash can arrive after the next
            // transaction has started. Its lower epoch identifies it as stale.
            if *latest > identity.epoch {
                return;
            }
            *latest = identity.epoch;
            let (ended, open) = partition
                .open
                .drain(..)
                .partition(|(producer, _)| *producer == identity.producer);
            partition.open = open;
            let ended: Vec<(ProducerId, Attempt)> = ended;
            let ended = ended.into_iter().map(|(_, attempt)| attempt);
            match end {
                TransactionEnd::Commit => partition.committed.extend(ended),
                TransactionEnd::Abort => partition.aborted.extend(ended),
            }
            return;
        }
        let ending = self.world.pending_markers.remove(index);
        let now = Timestamp(self.world.now);
        let step = self
            .world
            .transactions
            .markers_written(now, &ending.id, ending.identity);
        self.world
            .append_decision(step)
            .expect("completing a transaction cannot fail");
    }

    fn finish(&mut self) {
        self.world.now += i64::from(super::transactions_test::TIMEOUT_MS);
        self.world.tick();
        while !self.world.pending_markers.is_empty() {
            self.write_marker(0);
        }
        let replayed: Vec<_> = {
            let transactions = self.world.replayed();
            let entries = transactions.iter();
            entries.map(|(id, it)| (id.clone(), it.clone())).collect()
        };
        let entries = self.world.transactions.iter();
        assert!(entries.eq(replayed.iter().map(|(id, it)| (id, it))));
        for partition in &self.partitions {
            assert_eq!(partition.open, []);
        }
        let committed = |attempt| {
            self.partitions
                .iter()
                .any(|it| it.committed.contains(&attempt))
        };
        let aborted = |attempt| {
            self.partitions
                .iter()
                .any(|it| it.aborted.contains(&attempt))
        };
        for attempt in 0..=self.attempts {
            assert!(
                !(committed(attempt) && aborted(attempt)),
                "{attempt} is partly committed"
            );
            match self.count_acknowledged.get(&attempt) {
                Some(TransactionEnd::Commit) => assert!(!aborted(attempt), "{attempt} is lost"),
                Some(TransactionEnd::Abort) => assert!(
                    !committed(attempt),
                    "{attempt} is committed despite its abort"
                ),
                None => {}
            }
        }
    }
}

fn config(cases: u32) -> ProptestConfig {
    ProptestConfig {
        cases,
        failure_persistence: None,
        rng_seed: RngSeed::Fixed(7),
        ..ProptestConfig::default()
    }
}

proptest! {
    #![proptest_config(config(2_000))]

    #[test]
    fn transactions_are_atomic(
        choices in prop::collection::vec(any::<(u8, u8, u8)>(), 1..120),
    ) {
        let mut history = History::new();
        for choice in choices {
            history.step(choice);
        }
        history.finish();
    }
}

#[test]
fn random_histories_cover_writes_commits_and_aborts() {
    let mut history = History::new();
    let mut random = 1_u64;
    for _ in 0..5_000 {
        random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        let [.., a, b, c] = (random >> 24).to_be_bytes();
        history.step((a, b, c));
    }
    let count_acknowledged = |end| {
        history
            .count_acknowledged
            .values()
            .filter(|count_acknowledged| **count_acknowledged == end)
            .count()
    };
    let (commits, aborts) = (
        count_acknowledged(TransactionEnd::Commit),
        count_acknowledged(TransactionEnd::Abort),
    );
    assert!(
        history.written > 100 && commits > 10 && aborts > 10,
        "{} written, {commits} commits, {aborts} aborts",
        history.written
    );
    history.finish();
}
