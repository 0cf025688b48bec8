//! Tests of the stored form of share groups, and of what a new coordinator restores from it.
//!
//! The expected bytes follow from the layout, not from the encoder. Existing logs contain them, so
//! they must never change.

use trimaran_types::{MonotonicTime, Offset, PartitionIndex, Timestamp, TopicId, TopicIdPartition};
use uuid::Uuid;

use super::fixture_test::{A, B, DEAD_LETTER_TOPIC, LEASE_MS, Queue, range, release_after};
use super::{DeadLetterCause, Disposition, Holder, Progress, RecordState, Run, ShareTotals};
use crate::EncodedRecord;
use crate::records::share::ShareRecord;
use crate::test_world::group;

/// "TQ" and the group id "g".
const KEY_PREFIX: &str = "5451 0001 67";
const PARTITION_BYTES: &str = "000102030405060708090a0b0c0d0e0f 00000003";
const PARTITION: TopicIdPartition = TopicIdPartition {
    topic_id: TopicId::from_uuid(Uuid::from_u128(0x0001_0203_0405_0607_0809_0a0b_0c0d_0e0f)),
    partition: PartitionIndex(3),
};

fn from_hex(text: &str) -> Vec<u8> {
    let digits: String = text.split_whitespace().collect();
    let byte = |index: usize| u8::from_str_radix(&digits[index..index + 2], 16).unwrap();
    (0..digits.len()).step_by(2).map(byte).collect()
}

/// Checks both directions for a record and its tombstone, and that no shortened value is accepted.
#[track_caller]
fn assert_bytes(record: ShareRecord, tombstone: ShareRecord, key: &str, value: &str) {
    let (key, value) = (from_hex(&format!("{KEY_PREFIX} {key}")), from_hex(value));
    for length in 0..value.len() {
        let is_earlier_form = matches!(record, ShareRecord::Progress(..)) && length == 50;
        assert_eq!(
            ShareRecord::decode(&key, Some(&value[..length])).is_ok(),
            is_earlier_form
        );
    }
    for (record, value) in [(record, Some(value)), (tombstone, None)] {
        let key = key.clone();
        let expected = EncodedRecord { key, value };
        assert_eq!(record.encode(&group("g")), expected);
        let decoded = ShareRecord::decode(&expected.key, expected.value.as_deref());
        assert_eq!(decoded, Ok((group("g"), record)));
    }
}

#[test]
fn group_record_matches_its_golden_bytes() {
    let (record, tombstone) = (ShareRecord::Group(Some(7)), ShareRecord::Group(None));
    assert_bytes(record, tombstone, "00", "0000 00000007");
}

#[test]
fn progress_record_extends_the_golden_bytes_of_earlier_releases() {
    let key = format!("01 {PARTITION_BYTES}");
    let earlier = "0000 000000000000012c
         0000000000000001 0000000000000002 0000000000000003 0000000000000004 0000000000000005";
    let mut progress = Progress::starting_at(Offset(300), 0);
    progress.totals = ShareTotals {
        accepted: 1,
        redelivered: 2,
        dead_lettered: 3,
        discarded: 4,
        expired: 5,
        ..ShareTotals::default()
    };
    let decoded = ShareRecord::decode(
        &from_hex(&format!("{KEY_PREFIX} {key}")),
        Some(&from_hex(earlier)),
    );
    assert_eq!(
        decoded.unwrap().1,
        ShareRecord::Progress(PARTITION, Some(progress.clone()))
    );

    progress.totals = ShareTotals {
        skipped: 6,
        purged: 7,
        requeued: 8,
        ..progress.totals
    };
    progress.initial_partitions = 9;
    progress.losses.discarded = Some(range(10..11));
    progress.losses.discarded_at = Some(Timestamp(12));
    progress.outcomes.exceptions =
        [(range(10..11), None), (range(13..14), Some(Holder(15)))].into();
    let value = format!(
        "{earlier} 0000000000000006 0000000000000007 0000000000000008 09
         000000000000000a 000000000000000b 000000000000000c ffffffffffffffff
         000000000000012c 00000002
         000000000000000a 000000000000000b 00
         000000000000000d 000000000000000e 01 000000000000000f"
    );
    assert_bytes(
        ShareRecord::Progress(PARTITION, Some(progress)),
        ShareRecord::Progress(PARTITION, None),
        &key,
        &value,
    );
}

#[test]
fn slot_record_matches_its_golden_bytes() {
    let leased = RecordState::Leased {
        holder: Holder(0xfedc_ba98_7654_3210),
        duration_ms: 30_000,
        expires_at: MonotonicTime::default(),
    };
    let delayed = RecordState::Delayed {
        until: Timestamp(1_700_000_000_000),
        duration_ms: 500,
        due_at: MonotonicTime::default(),
    };
    let runs = [
        (256..258, 0, RecordState::Available),
        (258..259, 2, delayed),
        (259..260, 3, RecordState::Dead(DeadLetterCause::Rejected)),
        (
            260..261,
            1_000,
            RecordState::Dead(DeadLetterCause::DeliveryLimit),
        ),
        (261..461, 1, leased),
    ];
    let runs = runs.map(|(offsets, delivery_count, state)| Run {
        range: range(offsets),
        delivery_count,
        state,
    });
    // Each run has its first offset, its length, its delivery count, its state and that state's fields.
    assert_bytes(
        ShareRecord::Slot(PARTITION, 4, runs.to_vec()),
        ShareRecord::Slot(PARTITION, 4, Vec::new()),
        &format!("02 {PARTITION_BYTES} 04"),
        "0000 00000005
         0000000000000100 02   00   00
         0000000000000102 01   02   02 0000018bcfe56800 f403
         0000000000000103 01   03   03
         0000000000000104 01   e807 04
         0000000000000105 c801 01   01 fedcba9876543210 b0ea01",
    );
}

#[test]
fn unknown_versions_kinds_and_states_are_rejected() {
    let slot = format!("02 {PARTITION_BYTES} 00");
    let cases = [
        ("00", "0001 00000007"),
        ("03", "0000 00000007"),
        (slot.as_str(), "0000 00000001 0000000000000000 01 01 05"),
    ];
    for (key, value) in cases {
        let (key, value) = (from_hex(&format!("{KEY_PREFIX} {key}")), from_hex(value));
        assert!(ShareRecord::decode(&key, Some(value.as_slice())).is_err());
    }
}

/// The slot of a run is part of the format: with another one, its old record would never be replaced.
#[test]
fn change_rewrites_only_its_slot_and_the_progress() {
    let mut queue = Queue::new(2_047..3_000, &[]);
    for (records, expected_slot) in [(1, 31), (63, 0), (1, 0), (1, 1)] {
        queue.write();
        queue.acquire(A, records);
        let written = queue.write();
        let decode = |it: &EncodedRecord| ShareRecord::decode(&it.key, it.value.as_deref());
        let written: Vec<_> = written.iter().map(|it| decode(it).unwrap().1).collect();
        let [ShareRecord::Slot(_, slot, _), ShareRecord::Progress(..)] = written.as_slice() else {
            panic!("{written:?}");
        };
        assert_eq!(*slot, expected_slot);
    }
    queue.observe(2_047..4_000);
    assert!(queue.write().is_empty());
    assert!(!queue.groups.has_pending_writes());
}

#[test]
fn failover_restarts_leases_and_continues_delays() {
    let mut queue = Queue::new(0..4, &[(DEAD_LETTER_TOPIC, "dead")]);
    queue.acquire(A, 4);
    queue.apply(A, 0..1, Disposition::Accept);
    queue.apply(A, 1..2, Disposition::Reject);
    queue.apply(A, 2..3, release_after(700));
    queue.write();
    queue.advance(600);
    let state = queue.state();
    queue.fail_over();
    assert_eq!(queue.state(), state);
    // The owner starts storing dead letters for the touched partitions.
    assert_eq!(queue.groups.touched_partitions().count(), 1);
    assert!(queue.write().is_empty());
    assert_eq!(queue.ms_until_deadline(), Some(100));
    queue.advance(LEASE_MS - 1);
    assert_eq!(queue.acquire(B, 9), [(2..3, 2)]);
    queue.advance(1);
    assert_eq!(queue.acquire(B, 9), [(3..4, 2)]);
}

#[test]
fn delay_after_a_failover_is_not_prolonged_by_a_slow_wall_clock() {
    let mut queue = Queue::new(0..1, &[]);
    queue.advance(60_000);
    queue.acquire(A, 1);
    queue.apply(A, 0..1, release_after(700));
    queue.write();
    queue.world.now -= 60_000;
    queue.fail_over();
    assert_eq!(queue.ms_until_deadline(), Some(700));
}

#[test]
fn deletion_that_is_written_in_part_never_finishes_a_record() {
    for written in 0..=4 {
        let mut queue = Queue::new(0..200, &[]);
        queue.acquire(A, 100);
        queue.acquire(A, 100);
        queue.write();
        let length = queue.log.len();
        queue.groups.delete(&group("g")).unwrap();
        assert_eq!(queue.write().len(), 4, "progress, two slots and the group");
        queue.log.truncate(length + written);
        queue.fail_over();
        // The slots that the deletion left behind must not join the new progress.
        queue.groups.create(&group("g"));
        queue.observe(0..200);
        queue.write();
        queue.fail_over();
        let state = queue.state();
        assert_eq!(state.leased, if written == 0 { 200 } else { 0 });
        assert_eq!(state.backlog(Offset(0), Offset(200)), 200);
    }
}
