//! Checks the encoding against `golden_transactions.txt`, which the classes of Kafka 4.1.0 wrote.
//! Each line has a record's name, and its key and value in hexadecimal.

use proptest::prelude::*;
use trimaran_types::{ProducerEpoch, ProducerId, Timestamp};

use super::records_test::records_in;
use super::transaction::{decode, encode};
use crate::test_world::partition;
use crate::{SkippedRecord, Transaction, TransactionState, TransactionVersion, TransactionalId};

const GOLDEN: &str = include_str!("golden_transactions.txt");

fn expected(name: &str) -> Option<Transaction> {
    let base = Transaction {
        producer: ProducerId(4711),
        epoch: ProducerEpoch(3),
        last_epoch: None,
        previous_producer: None,
        next_producer: None,
        timeout_ms: 60_000,
        state: TransactionState::Empty,
        partitions: [].into(),
        updated_at: Timestamp(1_700_000_000_001),
        started_at: None,
        protocol: TransactionVersion(0),
    };
    let ongoing = |base: Transaction| Transaction {
        state: TransactionState::Ongoing,
        partitions: [
            partition("flights", 0),
            partition("flights", 3),
            partition("trains", 1),
        ]
        .into(),
        started_at: Some(Timestamp(1_700_000_000_000)),
        ..base
    };
    match name {
        "empty" => Some(base),
        "ongoing" => Some(Transaction {
            protocol: TransactionVersion(2),
            ..ongoing(base)
        }),
        "ongoing-0" => Some(ongoing(base)),
        "rotated" => Some(Transaction {
            state: TransactionState::CompleteCommit,
            previous_producer: Some(ProducerId(4000)),
            next_producer: Some(ProducerId(5000)),
            ..base
        }),
        "gone" => None,
        other => panic!("{other}"),
    }
}

#[test]
fn encoding_matches_kafka_golden_records() {
    let id = TransactionalId::new("billing").unwrap();
    let golden = records_in(GOLDEN);
    assert_eq!(golden.len(), 5);
    for (name, record) in golden {
        let transaction = expected(name);
        let decoded = decode(&record.key, record.value.as_deref());
        assert_eq!(decoded, Ok((id.clone(), transaction.clone())), "{name}");
        // Version 0 is decoded but never written.
        if name != "ongoing-0" {
            assert_eq!(encode(&id, transaction.as_ref()), record, "{name}");
        }
        let value = record.value.unwrap_or_default();
        for length in 0..value.len() {
            let truncated = decode(&record.key, Some(&value[..length]));
            assert!(
                matches!(truncated, Err(SkippedRecord::Unreadable { .. })),
                "{name} {length}"
            );
        }
    }
}

proptest! {
    #[test]
    fn arbitrary_bytes_round_trip_or_are_rejected(
        version in 0..3_u8,
        value in prop::collection::vec(any::<u8>(), 0..90),
    ) {
        let value = [&[0, version][..], &value].concat();
        if let Ok((id, Some(transaction))) = decode(&[0, 0, 0, 1, b'x'], Some(&value)) {
            let again = encode(&id, Some(&transaction));
            prop_assert_eq!(decode(&again.key, again.value.as_deref()), Ok((id, Some(transaction))));
        }
    }
}
