//! Tests of a transactional id's state transitions, request by request.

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
    pub(super) pending_markers: Vec<PendingMarkers>,
    pub(super) now: i64,
    last_producer: i64,
}

impl World {
    pub(super) fn new() -> Self {
        Self {
            transactions: Transactions::new(TransactionSettings::default()),
            log: Vec::new(),
            pending_markers: Vec::new(),
            now: 1_700_000_000_000,
            last_producer: 0,
        }
    }

    pub(super) fn append_decision<T>(
        &mut self,
        step: TransactionDecision<T>,
    ) -> Result<T, TransactionError> {
        self.log.extend(step.record);
        self.pending_markers.extend(step.markers);
        step.reply
    }

    /// Runs an operation, and retries it with a new producer id if it needs one.
    fn with_new_producer_id<T>(
        &mut self,
        operation: impl Fn(&mut Transactions, Timestamp, Option<ProducerId>) -> TransactionDecision<T>,
    ) -> Result<T, TransactionError> {
        let now = Timestamp(self.now);
        let step = operation(&mut self.transactions, now, None);
        let step = if let Err(TransactionError::NeedsProducerId) = step.reply {
            assert_eq!(step.record, None);
            self.last_producer += 1;
            operation(
                &mut self.transactions,
                now,
                Some(ProducerId(self.last_producer)),
            )
        } else {
            step
        };
        self.append_decision(step)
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
        self.with_new_producer_id(|it, now, fresh| it.init_producer_id(now, &request, fresh))
    }

    pub(super) fn add(
        &mut self,
        sender: ProducerIdentity,
        number: u32,
        protocol: TransactionVersion,
    ) -> Result<(), TransactionError> {
        let partitions = BTreeSet::from([test_partition(number)]);
        let now = Timestamp(self.now);
        let step = self
            .transactions
            .add_partitions(now, &id(), sender, partitions, protocol);
        self.append_decision(step)
    }

    pub(super) fn end(
        &mut self,
        sender: ProducerIdentity,
        end: TransactionEnd,
        protocol: TransactionVersion,
    ) -> Result<ProducerIdentity, TransactionError> {
        let request = EndTransaction {
            id: id(),
            sender,
            end,
            protocol,
        };
        self.with_new_producer_id(|it, now, fresh| it.end(now, &request, fresh))
    }

    /// Completes all prepared transactions, as if their markers were written.
    fn write_markers(&mut self) -> Vec<PendingMarkers> {
        let pending_markers = std::mem::take(&mut self.pending_markers);
        for ending in &pending_markers {
            let now = Timestamp(self.now);
            let step = self
                .transactions
                .markers_written(now, &ending.id, ending.identity);
            self.append_decision(step).unwrap();
        }
        pending_markers
    }

    pub(super) fn tick(&mut self) {
        for step in self
            .transactions
            .tick(Timestamp(self.now), Timestamp(self.now))
        {
            self.append_decision(step).unwrap();
        }
    }

    fn state(&self) -> TransactionState {
        self.transactions.get(&id()).unwrap().state
    }

    /// Returns a new coordinator that has replayed the log.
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

pub(super) fn test_partition(number: u32) -> TopicPartition {
    partition("t", number)
}

const V1: TransactionVersion = TransactionVersion(1);
const V2: TransactionVersion = TransactionVersion::V2;

fn with_epoch(identity: ProducerIdentity, epoch: i16) -> ProducerIdentity {
    ProducerIdentity {
        epoch: ProducerEpoch(epoch),
        ..identity
    }
}

#[test]
fn transaction_is_prepared_once_and_completed_after_its_markers() {
    for (protocol, end, complete) in [
        (V1, Commit, TransactionState::CompleteCommit),
        (V1, Abort, TransactionState::CompleteAbort),
        (V2, Commit, TransactionState::CompleteCommit),
        (V2, Abort, TransactionState::CompleteAbort),
    ] {
        let mut world = World::new();
        let identity = world.initialize(None).unwrap();
        assert_eq!(
            (identity.producer, identity.epoch),
            (ProducerId(1), ProducerEpoch(0))
        );
        world.add(identity, 0, protocol).unwrap();
        world.add(identity, 3, protocol).unwrap();
        let records = world.log.len();
        world.add(identity, 3, protocol).unwrap();
        assert_eq!(world.log.len(), records, "nothing new, nothing to write");

        let next = world.end(identity, end, protocol).unwrap();
        assert_eq!(next.epoch.0, if protocol == V2 { 1 } else { 0 });
        // Until the markers are written, new transactions and retries have to wait.
        let busy = TransactionError::ConcurrentTransactions { id: id() };
        assert_eq!(world.add(next, 1, protocol), Err(busy.clone()));
        assert_eq!(world.end(identity, end, protocol), Err(busy.clone()));
        assert_eq!(world.initialize(None), Err(busy));
        let pending_markers = world.write_markers();
        assert_eq!(pending_markers.len(), 1);
        assert_eq!(
            (pending_markers[0].end, pending_markers[0].identity),
            (end, next)
        );
        assert_eq!(
            pending_markers[0].partitions,
            BTreeSet::from([test_partition(0), test_partition(3)])
        );
        assert_eq!(world.state(), complete);
        assert_eq!(world.end(identity, end, protocol), Ok(next));
        world.add(next, 1, protocol).unwrap();
        assert_eq!(world.replayed().get(&id()), world.transactions.get(&id()));
    }
}

#[test]
fn abort_right_after_end_txn_waits_for_the_markers() {
    for end in [Commit, Abort] {
        let mut world = World::new();
        let identity = world.initialize(None).unwrap();
        world.add(identity, 0, V2).unwrap();
        let next = world.end(identity, end, V2).unwrap();
        let busy = TransactionError::ConcurrentTransactions { id: id() };
        assert_eq!(world.end(next, Abort, V2), Err(busy));
        assert_eq!(world.write_markers()[0].end, end);
        // The abort now applies to the new, empty transaction and not to the previous one.
        assert_eq!(world.end(next, Abort, V2), Ok(with_epoch(identity, 2)));
        assert_eq!(world.write_markers()[0].partitions, BTreeSet::new());
    }
}

#[test]
fn init_aborts_the_open_transaction_and_fences_the_old_producer() {
    for protocol in [V1, V2] {
        let mut world = World::new();
        let zombie = world.initialize(None).unwrap();
        world.add(zombie, 0, protocol).unwrap();
        assert_eq!(
            world.initialize(None),
            Err(TransactionError::ConcurrentTransactions { id: id() })
        );
        let pending_markers = world.write_markers();
        assert_eq!(pending_markers[0].end, Abort);
        assert!(pending_markers[0].identity.epoch > zombie.epoch);
        let next = world.initialize(None).unwrap();
        assert_eq!((next.producer, next.epoch.0), (zombie.producer, 2));
        let fenced = TransactionError::Fenced {
            id: id(),
            sent: zombie.epoch,
        };
        assert_eq!(world.add(zombie, 0, protocol), Err(fenced.clone()));
        assert_eq!(world.end(zombie, Commit, protocol), Err(fenced.clone()));
        assert_eq!(world.initialize(Some(zombie)), Err(fenced.clone()));
        let checked = world
            .transactions
            .check_partition(&id(), zombie, &test_partition(0));
        assert_eq!(checked, Err(fenced));
        world.add(next, 0, protocol).unwrap();
        let checked = world
            .transactions
            .check_partition(&id(), next, &test_partition(0));
        assert_eq!(checked, Ok(()));
        assert!(matches!(
            world
                .transactions
                .check_partition(&id(), next, &test_partition(1)),
            Err(TransactionError::NotInTransaction { .. })
        ));
    }
}

#[test]
fn a_transaction_that_takes_too_long_is_aborted() {
    for protocol in [V1, V2] {
        let mut world = World::new();
        let identity = world.initialize(None).unwrap();
        world.add(identity, 0, protocol).unwrap();
        world.now += i64::from(TIMEOUT_MS) - 1;
        world.tick();
        assert_eq!(world.state(), TransactionState::Ongoing);
        world.now += 1;
        assert_eq!(
            world.transactions.next_timeout(),
            Some(Timestamp(world.now))
        );
        world.tick();
        assert_eq!(world.write_markers()[0].end, Abort);
        let committed = world.end(identity, Commit, protocol).unwrap_err();
        let aborted = world.end(identity, Abort, protocol);
        if protocol == V2 {
            // The producer aborts the transaction that it could not commit, and continues.
            assert_eq!(committed, TransactionError::AlreadyAborted { id: id() });
            world.add(aborted.unwrap(), 0, protocol).unwrap();
        } else {
            assert!(matches!(committed, TransactionError::Fenced { .. }));
            assert!(aborted.is_err());
        }
    }
}

/// Begins a transaction of `producer`, and lets the coordinator abort it.
fn time_out(world: &mut World, producer: ProducerIdentity, protocol: TransactionVersion) {
    world.add(producer, 0, protocol).unwrap();
    world.now += i64::from(TIMEOUT_MS);
    world.tick();
    world.write_markers();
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
        world.write_markers();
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
        world.write_markers();
        let opposite = if end == Commit { Abort } else { Commit };
        let rejected = world.end(producer, opposite, V2);
        assert!(matches!(
            rejected,
            Err(TransactionError::InvalidState { .. })
        ));
    }
}

#[test]
fn init_with_the_current_identity_bumps_the_epoch_idempotently() {
    let mut world = World::new();
    let identity = world.initialize(None).unwrap();
    let next = world.initialize(Some(identity)).unwrap();
    assert_eq!(next, with_epoch(identity, 1));
    assert_eq!(world.initialize(Some(identity)), Ok(next), "a retry");
    assert_eq!(world.initialize(None), Ok(with_epoch(identity, 2)));
    assert!(
        world.initialize(Some(next)).is_err(),
        "another producer took over"
    );
    // With an open transaction the first request fails, and the retry is recognised.
    let identity = with_epoch(identity, 2);
    world.add(identity, 0, V1).unwrap();
    assert!(world.initialize(Some(identity)).is_err());
    world.write_markers();
    assert_eq!(
        world.initialize(Some(identity)),
        Ok(with_epoch(identity, 3))
    );
}

#[test]
fn producer_id_rotates_when_its_epochs_are_exhausted() {
    let last = i16::MAX - 1;
    let at_last_epoch = || {
        let mut world = World::new();
        let identity = with_epoch(world.initialize(None).unwrap(), last);
        let mut stored = world.transactions.get(&id()).unwrap().clone();
        stored.epoch = identity.epoch;
        let step = world.transactions.write(&id(), stored, Ok(()));
        world.append_decision(step).unwrap();
        (world, identity)
    };
    let (mut world, identity) = at_last_epoch();
    let next = world.initialize(Some(identity)).unwrap();
    assert_eq!((next.producer, next.epoch.0), (ProducerId(2), 0));
    assert_eq!(world.initialize(Some(identity)), Ok(next), "a retry");

    let (mut world, identity) = at_last_epoch();
    world.add(identity, 0, V2).unwrap();
    let next = world.end(identity, Commit, V2).unwrap();
    assert_eq!((next.producer, next.epoch.0), (ProducerId(2), 0));
    // The producer knows its new id, so it can send requests before the markers are written.
    let busy = TransactionError::ConcurrentTransactions { id: id() };
    assert_eq!(world.add(next, 0, V2), Err(busy.clone()));
    for protocol in [V1, V2] {
        assert_eq!(world.end(next, Commit, protocol), Err(busy.clone()));
    }
    assert_eq!(world.initialize(Some(next)), Err(busy));
    assert_eq!(
        world.write_markers()[0].identity,
        with_epoch(identity, i16::MAX)
    );
    assert_eq!(world.end(identity, Commit, V2), Ok(next), "a retry");
    world.add(next, 0, V2).unwrap();

    // Fencing uses the reserved maximum epoch, so the next producer gets a new id.
    let (mut world, identity) = at_last_epoch();
    world.add(identity, 0, V2).unwrap();
    assert!(world.initialize(None).is_err());
    world.write_markers();
    assert!(world.end(identity, Abort, V2).is_err());
    assert_eq!(world.initialize(None).unwrap().producer, ProducerId(2));

    // A timeout also uses the maximum epoch. The producer then gets a new id from either EndTxn or
    // InitProducerId.
    for aborts in [true, false] {
        let (mut world, identity) = at_last_epoch();
        time_out(&mut world, identity, V2);
        let mut recover = || match aborts {
            true => world.end(identity, Abort, V2),
            false => world.initialize(Some(identity)),
        };
        let next = recover().unwrap();
        assert_eq!((next.producer, next.epoch.0), (ProducerId(2), 0));
        assert_eq!(recover(), Ok(next), "a retry");
    }

    // The same producer also gets a new id when it recovers from an error.
    let (mut world, identity) = at_last_epoch();
    world.add(identity, 0, V1).unwrap();
    assert!(world.initialize(Some(identity)).is_err());
    world.write_markers();
    let next = world.initialize(Some(identity)).unwrap();
    assert_eq!((next.producer, next.epoch.0), (ProducerId(2), 0));
    assert_eq!(world.initialize(Some(identity)), Ok(next), "a retry");
}

#[test]
fn invalid_requests_are_rejected_without_writing() {
    let mut world = World::new();
    let unknown_producer = ProducerIdentity {
        producer: ProducerId(9),
        epoch: ProducerEpoch(0),
    };
    let other = TransactionError::ProducerMismatch {
        id: id(),
        producer: unknown_producer.producer,
    };
    assert_eq!(world.add(unknown_producer, 0, V1), Err(other.clone()));
    assert_eq!(world.end(unknown_producer, Commit, V2), Err(other.clone()));
    for timeout_ms in [-1, 0, 15 * 60 * 1_000 + 1] {
        let request = Initialize {
            id: id(),
            timeout_ms,
            current: None,
        };
        let now = Timestamp(world.now);
        let step = world.transactions.init_producer_id(now, &request, None);
        assert!(matches!(
            step.reply,
            Err(TransactionError::InvalidTimeout { .. })
        ));
    }
    let identity = world.initialize(None).unwrap();
    let records = world.log.len();
    assert_eq!(world.add(unknown_producer, 0, V1), Err(other.clone()));
    assert_eq!(world.end(unknown_producer, Abort, V2), Err(other));
    for (end, protocol) in [(Commit, V1), (Abort, V1), (Commit, V2)] {
        let result = world.end(identity, end, protocol);
        assert!(matches!(result, Err(TransactionError::InvalidState { .. })));
    }
    assert_eq!(world.log.len(), records);
    // A client that does not know whether it has written anything may still abort.
    assert_eq!(world.end(identity, Abort, V2), Ok(with_epoch(identity, 1)));
}

#[test]
fn unused_transactional_id_expires() {
    let mut world = World::new();
    world.initialize(None).unwrap();
    world.now += 7 * 24 * 60 * 60 * 1_000;
    let (now, expiry_time) = (Timestamp(world.now), Timestamp(world.now - 1));
    assert!(world.transactions.tick(now, expiry_time).is_empty());
    world.tick();
    assert_eq!(world.transactions.iter().count(), 0);
    assert_eq!(world.replayed().iter().count(), 0);
    assert_eq!(world.transactions.next_timeout(), None);
    assert_eq!(world.transactions.next_expiry(), None);
    assert_eq!(world.initialize(None).unwrap().producer, ProducerId(2));
}
