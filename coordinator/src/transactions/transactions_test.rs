//! What a transactional id goes through, request by request.

use std::collections::BTreeSet;

use trimaran_records::TransactionEnd;
use trimaran_records::TransactionEnd::{Abort, Commit};
use trimaran_types::{ProducerEpoch, ProducerId, Timestamp, TopicPartition};

use super::*;
use crate::test_world::partition;
use crate::{EncodedRecord, TransactionalId};

pub(super) const TIMEOUT_MS: i32 = 60_000;

/// A coordinator with its log and a clock.
pub(super) struct World {
    pub(super) transactions: Transactions,
    pub(super) log: Vec<EncodedRecord>,
    pub(super) endings: Vec<Ending>,
    pub(super) now: i64,
    last_producer: i64,
}

impl World {
    pub(super) fn new() -> Self {
        Self {
            transactions: Transactions::new(TransactionSettings::default()),
            log: Vec::new(),
            endings: Vec::new(),
            now: 1_700_000_000_000,
            last_producer: 0,
        }
    }

    pub(super) fn take<T>(&mut self, step: Step<T>) -> Result<T, TransactionError> {
        self.log.extend(step.record);
        self.endings.extend(step.ending);
        step.reply
    }

    /// Does something that may need a new producer id, which is drawn only then.
    fn with_id<T>(
        &mut self,
        ask: impl Fn(&mut Transactions, Timestamp, Option<ProducerId>) -> Step<T>,
    ) -> Result<T, TransactionError> {
        let now = Timestamp(self.now);
        let step = ask(&mut self.transactions, now, None);
        let step = if let Err(TransactionError::NeedsProducerId) = step.reply {
            assert_eq!(step.record, None);
            self.last_producer += 1;
            ask(
                &mut self.transactions,
                now,
                Some(ProducerId(self.last_producer)),
            )
        } else {
            step
        };
        self.take(step)
    }

    pub(super) fn initialize(
        &mut self,
        current: Option<ProducerIdentity>,
    ) -> Result<ProducerIdentity, TransactionError> {
        let request = Initialize {
            id: id(),
            timeout_ms: TIMEOUT_MS,
            current,
        };
        self.with_id(|it, now, fresh| it.initialize(now, &request, fresh))
    }

    pub(super) fn add(
        &mut self,
        sender: ProducerIdentity,
        number: u32,
        protocol: Protocol,
    ) -> Result<(), TransactionError> {
        let partitions = BTreeSet::from([at(number)]);
        let now = Timestamp(self.now);
        let step = self
            .transactions
            .add_partitions(now, &id(), sender, partitions, protocol);
        self.take(step)
    }

    pub(super) fn end(
        &mut self,
        sender: ProducerIdentity,
        end: TransactionEnd,
        protocol: Protocol,
    ) -> Result<ProducerIdentity, TransactionError> {
        let request = EndTransaction {
            id: id(),
            sender,
            end,
            protocol,
        };
        self.with_id(|it, now, fresh| it.end(now, &request, fresh))
    }

    /// Every marker that is due is written.
    fn mark(&mut self) -> Vec<Ending> {
        let endings = std::mem::take(&mut self.endings);
        for ending in &endings {
            let now = Timestamp(self.now);
            let step = self.transactions.marked(now, &ending.id, ending.identity);
            self.take(step).unwrap();
        }
        endings
    }

    pub(super) fn tick(&mut self) {
        for step in self.transactions.tick(Timestamp(self.now)) {
            self.take(step).unwrap();
        }
    }

    fn state(&self) -> TransactionState {
        self.transactions.get(&id()).unwrap().state
    }

    /// A coordinator that has read the log so far.
    pub(super) fn replayed(&self) -> Transactions {
        let mut transactions = Transactions::new(TransactionSettings::default());
        for record in &self.log {
            let replayed = transactions.replay(&record.key, record.value.as_deref());
            replayed.expect("our own record");
        }
        transactions
    }
}

pub(super) fn id() -> TransactionalId {
    TransactionalId::new("tx").unwrap()
}

pub(super) fn at(number: u32) -> TopicPartition {
    partition("t", number)
}

const V1: Protocol = Protocol(1);
const V2: Protocol = Protocol::EPOCH_EACH;

fn with_epoch(identity: ProducerIdentity, epoch: i16) -> ProducerIdentity {
    ProducerIdentity {
        epoch: ProducerEpoch(epoch),
        ..identity
    }
}

#[test]
fn a_transaction_is_decided_once_and_then_marked_everywhere() {
    for (protocol, end, complete) in [
        (V1, Commit, TransactionState::CompleteCommit),
        (V1, Abort, TransactionState::CompleteAbort),
        (V2, Commit, TransactionState::CompleteCommit),
        (V2, Abort, TransactionState::CompleteAbort),
    ] {
        let mut world = World::new();
        let me = world.initialize(None).unwrap();
        assert_eq!((me.producer, me.epoch), (ProducerId(1), ProducerEpoch(0)));
        world.add(me, 0, protocol).unwrap();
        world.add(me, 3, protocol).unwrap();
        let records = world.log.len();
        world.add(me, 3, protocol).unwrap();
        assert_eq!(world.log.len(), records, "nothing new, nothing to write");

        let next = world.end(me, end, protocol).unwrap();
        assert_eq!(next.epoch.0, if protocol == V2 { 1 } else { 0 });
        // Until the markers are written nothing new begins; the repetition waits, too.
        let busy = TransactionError::Ending { id: id() };
        assert_eq!(world.add(next, 1, protocol), Err(busy.clone()));
        assert_eq!(world.end(me, end, protocol), Err(busy.clone()));
        assert_eq!(world.initialize(None), Err(busy));
        let endings = world.mark();
        assert_eq!(endings.len(), 1);
        assert_eq!((endings[0].end, endings[0].identity), (end, next));
        assert_eq!(endings[0].partitions, BTreeSet::from([at(0), at(3)]));
        assert_eq!(world.state(), complete);
        assert_eq!(world.end(me, end, protocol), Ok(next));
        world.add(next, 1, protocol).unwrap();
        assert_eq!(world.replayed().get(&id()), world.transactions.get(&id()));
    }
}

#[test]
fn who_aborts_right_after_an_end_waits_for_its_markers() {
    for end in [Commit, Abort] {
        let mut world = World::new();
        let me = world.initialize(None).unwrap();
        world.add(me, 0, V2).unwrap();
        let next = world.end(me, end, V2).unwrap();
        let busy = TransactionError::Ending { id: id() };
        assert_eq!(world.end(next, Abort, V2), Err(busy));
        assert_eq!(world.mark()[0].end, end);
        // What it aborts then is its own transaction, and not the one before.
        assert_eq!(world.end(next, Abort, V2), Ok(with_epoch(me, 2)));
        assert_eq!(world.mark()[0].partitions, BTreeSet::new());
    }
}

#[test]
fn who_takes_over_aborts_what_was_left_and_fences_the_one_before() {
    for protocol in [V1, V2] {
        let mut world = World::new();
        let zombie = world.initialize(None).unwrap();
        world.add(zombie, 0, protocol).unwrap();
        assert_eq!(
            world.initialize(None),
            Err(TransactionError::Ending { id: id() })
        );
        let endings = world.mark();
        assert_eq!(endings[0].end, Abort);
        assert!(endings[0].identity.epoch > zombie.epoch);
        let next = world.initialize(None).unwrap();
        assert_eq!((next.producer, next.epoch.0), (zombie.producer, 2));
        let fenced = TransactionError::Fenced {
            id: id(),
            sent: zombie.epoch,
        };
        assert_eq!(world.add(zombie, 0, protocol), Err(fenced.clone()));
        assert_eq!(world.end(zombie, Commit, protocol), Err(fenced.clone()));
        assert_eq!(world.initialize(Some(zombie)), Err(fenced.clone()));
        let checked = world.transactions.check_partition(&id(), zombie, &at(0));
        assert_eq!(checked, Err(fenced));
        world.add(next, 0, protocol).unwrap();
        let checked = world.transactions.check_partition(&id(), next, &at(0));
        assert_eq!(checked, Ok(()));
        assert!(matches!(
            world.transactions.check_partition(&id(), next, &at(1)),
            Err(TransactionError::NotInTransaction { .. })
        ));
    }
}

#[test]
fn a_transaction_that_takes_too_long_is_aborted() {
    for protocol in [V1, V2] {
        let mut world = World::new();
        let me = world.initialize(None).unwrap();
        world.add(me, 0, protocol).unwrap();
        world.now += i64::from(TIMEOUT_MS) - 1;
        world.tick();
        assert_eq!(world.state(), TransactionState::Ongoing);
        world.now += 1;
        assert_eq!(world.transactions.next_due(), Some(Timestamp(world.now)));
        world.tick();
        assert_eq!(world.mark()[0].end, Abort);
        let committed = world.end(me, Commit, protocol).unwrap_err();
        let aborted = world.end(me, Abort, protocol);
        if protocol == V2 {
            // It aborts what it could not commit, and goes on.
            assert_eq!(committed, TransactionError::AbortedBefore { id: id() });
            world.add(aborted.unwrap(), 0, protocol).unwrap();
        } else {
            assert!(matches!(committed, TransactionError::Fenced { .. }));
            assert!(aborted.is_err());
        }
    }
}

/// Begins a transaction of `producer`, and lets the coordinator abort it.
fn time_out(world: &mut World, producer: ProducerIdentity, protocol: Protocol) {
    world.add(producer, 0, protocol).unwrap();
    world.now += i64::from(TIMEOUT_MS);
    world.tick();
    world.mark();
}

fn is_fenced<T>(result: &Result<T, TransactionError>) -> bool {
    matches!(result, Err(TransactionError::Fenced { .. }))
}

#[test]
fn a_producer_recovers_from_a_timeout_even_after_a_coordinator_failover() {
    for protocol in [V1, V2] {
        let mut world = World::new();
        let producer = world.initialize(None).unwrap();
        time_out(&mut world, producer, protocol);
        world.transactions = world.replayed();
        let next = with_epoch(producer, 1);
        assert_eq!(world.initialize(Some(producer)), Ok(next));
        assert_eq!(world.state(), TransactionState::Empty);
        world.transactions = world.replayed();
        assert_eq!(world.initialize(Some(producer)), Ok(next), "a retry");
        world.add(next, 0, protocol).unwrap();
        // A delayed retry must not abort the transaction that has begun since.
        assert!(is_fenced(&world.initialize(Some(producer))));
        assert_eq!(world.state(), TransactionState::Ongoing);
    }
}

#[test]
fn a_timed_out_producer_stays_fenced_once_another_has_taken_over() {
    let mut world = World::new();
    let zombie = world.initialize(None).unwrap();
    time_out(&mut world, zombie, V1);
    assert_eq!(world.initialize(None), Ok(with_epoch(zombie, 2)));
    for epoch in [0, 1] {
        assert!(is_fenced(
            &world.initialize(Some(with_epoch(zombie, epoch)))
        ));
    }
}

#[test]
fn a_producer_that_missed_the_end_txn_response_can_initialize_with_its_old_epoch() {
    for end in [Commit, Abort] {
        let mut world = World::new();
        let producer = world.initialize(None).unwrap();
        world.add(producer, 0, V2).unwrap();
        let next = world.end(producer, end, V2).unwrap();
        world.mark();
        assert_eq!(world.initialize(Some(producer)), Ok(next));
    }
}

#[test]
fn end_txn_with_the_previous_epoch_is_fenced_unless_it_can_be_a_retry() {
    for end in [Commit, Abort] {
        let mut world = World::new();
        let zombie = world.initialize(None).unwrap();
        let producer = world.initialize(None).unwrap();
        assert!(is_fenced(&world.end(zombie, end, V2)));
        world.add(producer, 0, V2).unwrap();
        assert!(is_fenced(&world.end(zombie, end, V2)));
        world.end(producer, end, V2).unwrap();
        world.mark();
        let opposite = if end == Commit { Abort } else { Commit };
        let rejected = world.end(producer, opposite, V2);
        assert!(matches!(
            rejected,
            Err(TransactionError::InvalidState { .. })
        ));
    }
}

#[test]
fn a_producer_goes_on_after_an_error_and_may_ask_twice() {
    let mut world = World::new();
    let me = world.initialize(None).unwrap();
    let next = world.initialize(Some(me)).unwrap();
    assert_eq!(next, with_epoch(me, 1));
    assert_eq!(world.initialize(Some(me)), Ok(next), "a repetition");
    assert_eq!(world.initialize(None), Ok(with_epoch(me, 2)));
    assert!(world.initialize(Some(next)).is_err(), "somebody took over");
    // With a transaction left open, it has to come again, and is known all the same.
    let me = with_epoch(me, 2);
    world.add(me, 0, V1).unwrap();
    assert!(world.initialize(Some(me)).is_err());
    world.mark();
    assert_eq!(world.initialize(Some(me)), Ok(with_epoch(me, 3)));
}

#[test]
fn another_producer_id_follows_when_the_epochs_are_used_up() {
    let last = i16::MAX - 1;
    let at_last_epoch = || {
        let mut world = World::new();
        let me = with_epoch(world.initialize(None).unwrap(), last);
        let mut known = world.transactions.get(&id()).unwrap().clone();
        known.epoch = me.epoch;
        let step = world.transactions.write(&id(), known, Ok(()));
        world.take(step).unwrap();
        (world, me)
    };
    let (mut world, me) = at_last_epoch();
    let next = world.initialize(Some(me)).unwrap();
    assert_eq!((next.producer, next.epoch.0), (ProducerId(2), 0));
    assert_eq!(world.initialize(Some(me)), Ok(next), "a repetition");

    let (mut world, me) = at_last_epoch();
    world.add(me, 0, V2).unwrap();
    let next = world.end(me, Commit, V2).unwrap();
    assert_eq!((next.producer, next.epoch.0), (ProducerId(2), 0));
    // It was told who it is now, so it may begin before the markers are written.
    let busy = TransactionError::Ending { id: id() };
    assert_eq!(world.add(next, 0, V2), Err(busy.clone()));
    for protocol in [V1, V2] {
        assert_eq!(world.end(next, Commit, protocol), Err(busy.clone()));
    }
    assert_eq!(world.initialize(Some(next)), Err(busy));
    assert_eq!(world.mark()[0].identity, with_epoch(me, i16::MAX));
    assert_eq!(world.end(me, Commit, V2), Ok(next), "a repetition");
    world.add(next, 0, V2).unwrap();

    // Fencing spends the epoch that is kept for it; the next producer has another id.
    let (mut world, me) = at_last_epoch();
    world.add(me, 0, V2).unwrap();
    assert!(world.initialize(None).is_err());
    world.mark();
    assert!(world.end(me, Abort, V2).is_err());
    assert_eq!(world.initialize(None).unwrap().producer, ProducerId(2));

    // A timeout spends it too, and the producer continues with a new id by either request.
    for aborts in [true, false] {
        let (mut world, me) = at_last_epoch();
        time_out(&mut world, me, V2);
        let mut recover = || match aborts {
            true => world.end(me, Abort, V2),
            false => world.initialize(Some(me)),
        };
        let next = recover().unwrap();
        assert_eq!((next.producer, next.epoch.0), (ProducerId(2), 0));
        assert_eq!(recover(), Ok(next), "a retry");
    }

    // So has the same producer, when it goes on after an error.
    let (mut world, me) = at_last_epoch();
    world.add(me, 0, V1).unwrap();
    assert!(world.initialize(Some(me)).is_err());
    world.mark();
    let next = world.initialize(Some(me)).unwrap();
    assert_eq!((next.producer, next.epoch.0), (ProducerId(2), 0));
    assert_eq!(world.initialize(Some(me)), Ok(next), "a repetition");
}

#[test]
fn what_makes_no_sense_is_refused_and_changes_nothing() {
    let mut world = World::new();
    let stranger = ProducerIdentity {
        producer: ProducerId(9),
        epoch: ProducerEpoch(0),
    };
    let other = TransactionError::OtherProducer {
        id: id(),
        producer: stranger.producer,
    };
    assert_eq!(world.add(stranger, 0, V1), Err(other.clone()));
    assert_eq!(world.end(stranger, Commit, V2), Err(other.clone()));
    for timeout_ms in [-1, 0, 15 * 60 * 1_000 + 1] {
        let request = Initialize {
            id: id(),
            timeout_ms,
            current: None,
        };
        let now = Timestamp(world.now);
        let step = world.transactions.initialize(now, &request, None);
        assert!(matches!(
            step.reply,
            Err(TransactionError::InvalidTimeout { .. })
        ));
    }
    let me = world.initialize(None).unwrap();
    let records = world.log.len();
    assert_eq!(world.add(stranger, 0, V1), Err(other.clone()));
    assert_eq!(world.end(stranger, Abort, V2), Err(other));
    for (end, protocol) in [(Commit, V1), (Abort, V1), (Commit, V2)] {
        let refused = world.end(me, end, protocol);
        assert!(matches!(
            refused,
            Err(TransactionError::InvalidState { .. })
        ));
    }
    assert_eq!(world.log.len(), records);
    // A client that does not know whether anything was written may abort all the same.
    assert_eq!(world.end(me, Abort, V2), Ok(with_epoch(me, 1)));
}

#[test]
fn an_id_that_nobody_uses_is_forgotten() {
    let mut world = World::new();
    world.initialize(None).unwrap();
    world.now += 7 * 24 * 60 * 60 * 1_000;
    world.tick();
    assert_eq!(world.transactions.iter().count(), 0);
    assert_eq!(world.replayed().iter().count(), 0);
    assert_eq!(world.transactions.next_due(), None);
    assert_eq!(world.initialize(None).unwrap().producer, ProducerId(2));
}
