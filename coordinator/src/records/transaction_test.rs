//! Our bytes are Kafka's: `golden_transactions.txt` was written by the classes of Kafka 4.1.0, one record a
//! line, as name, key and value in hexadecimal.

use proptest::prelude::*;
use trimaran_types::{ProducerEpoch, ProducerId, Timestamp};

use super::records_test::records_in;
use super::transaction::{decode, encode};
use crate::test_world::partition;
use crate::{Protocol, SkippedRecord, Transaction, TransactionState, TransactionalId};

const GOLDEN: &str = include_str!("golden_transactions.txt");

fn expected(name: &str) -> Option<Transaction> {
    let known = Transaction {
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
        protocol: Protocol(0),
    };
    let ongoing = |known: Transaction| Transaction {
        state: TransactionState::Ongoing,
        partitions: [
            partition("flights", 0),
            partition("flights", 3),
            partition("trains", 1),
        ]
        .into(),
        started_at: Some(Timestamp(1_700_000_000_000)),
        ..known
    };
    match name {
        "empty" => Some(known),
        "ongoing" => Some(Transaction {
            protocol: Protocol(2),
            ..ongoing(known)
        }),
        "ongoing-0" => Some(ongoing(known)),
        "rotated" => Some(Transaction {
            state: TransactionState::CompleteCommit,
            previous_producer: Some(ProducerId(4000)),
            next_producer: Some(ProducerId(5000)),
            ..known
        }),
        "gone" => None,
        other => panic!("{other}"),
    }
}

#[test]
fn records_are_kafkas_bytes_both_ways() {
    let id = TransactionalId::new("billing").unwrap();
    let golden = records_in(GOLDEN);
    assert_eq!(golden.len(), 5);
    for (name, record) in golden {
        let transaction = expected(name);
        let decoded = decode(&record.key, record.value.as_deref());
        assert_eq!(decoded, Ok((id.clone(), transaction.clone())), "{name}");
        // Of the older form Kafka writes the newer one, and so do we.
        if name != "ongoing-0" {
            assert_eq!(encode(&id, transaction.as_ref()), record, "{name}");
        }
        let value = record.value.unwrap_or_default();
        for length in 0..value.len() {
            let cut = decode(&record.key, Some(&value[..length]));
            assert!(
                matches!(cut, Err(SkippedRecord::Unreadable { .. })),
                "{name} {length}"
            );
        }
    }
}

proptest! {
    #[test]
    fn any_bytes_are_read_or_refused(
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
