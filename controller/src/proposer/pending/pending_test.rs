//! Tests `Pending`: which entry each waiter waits for, and the base offset of each batch.

use trimaran_metadata::record::NoOp;
use trimaran_metadata::{MetadataImage, MetadataRecord, MetadataVersion};
use trimaran_types::MetadataOffset;

use super::{BATCH_BYTES_MAX, EnqueueOutcome, Pending};

fn records(count: usize) -> Vec<MetadataRecord> {
    vec![NoOp {}.into(); count]
}

#[test]
fn decisions_are_batched_at_consecutive_offsets() {
    let mut pending = Pending::begin(3, MetadataImage::default());
    assert_eq!(pending.enqueue(records(2), "a"), EnqueueOutcome::InBatch);
    assert_eq!(pending.enqueue(records(1), "b"), EnqueueOutcome::InBatch);
    let first = pending.take_batch().unwrap();
    assert_eq!(
        (first.base_offset, first.records.len()),
        (MetadataOffset(0), 3)
    );
    pending.mark_in_flight(first.waiters);
    assert_eq!(pending.view().position.next_offset, MetadataOffset(3));
    assert_eq!(pending.enqueue(records(1), "c"), EnqueueOutcome::InBatch);
    let second = pending.take_batch().unwrap();
    assert_eq!(
        (second.base_offset, second.records.len()),
        (MetadataOffset(3), 1)
    );
    pending.mark_in_flight(second.waiters);
    assert_eq!(pending.in_flight(), 2);
    assert_eq!(pending.pop_in_flight(), ["a", "b"]);
    assert_eq!(pending.pop_in_flight(), ["c"]);
    assert_eq!(pending.in_flight(), 0);
}

#[test]
fn empty_decision_waits_for_pending_records() {
    let mut pending = Pending::begin(3, MetadataImage::default());
    assert_eq!(
        pending.enqueue(records(0), "alone"),
        EnqueueOutcome::NothingPending("alone")
    );
    pending.enqueue(records(1), "a");
    assert_eq!(
        pending.enqueue(records(0), "with the batch"),
        EnqueueOutcome::InBatch
    );
    let batch = pending.take_batch().unwrap();
    assert_eq!(batch.waiters, ["a", "with the batch"]);
    pending.mark_in_flight(batch.waiters);
    assert_eq!(
        pending.enqueue(records(0), "behind"),
        EnqueueOutcome::AfterInFlight
    );
    assert!(
        pending.take_batch().is_none(),
        "an empty decision must not create an entry"
    );
    assert_eq!(pending.pop_in_flight(), ["a", "with the batch", "behind"]);
}

#[test]
fn batch_is_bounded_but_accepts_one_large_decision() {
    let mut pending = Pending::begin(1, MetadataImage::default());
    assert!(
        pending.fits(1_000_000),
        "a single decision may exceed the batch limit"
    );
    pending.enqueue(records(499), "a");
    assert!(!pending.is_batch_full());
    assert!(pending.fits(1) && !pending.fits(2));
    pending.enqueue(records(1), "b");
    assert!(pending.is_batch_full());
}

#[test]
fn contradiction_leaves_view_and_batch_unchanged() {
    let mut pending = Pending::begin(1, MetadataImage::default());
    let unknown = trimaran_metadata::record::RemoveTopic {
        topic_id: trimaran_types::TopicId::from_uuid(uuid::Uuid::from_u128(1)),
    };
    let outcome = pending.enqueue(vec![unknown.into()], "a");
    assert!(
        matches!(outcome, EnqueueOutcome::Contradiction("a", _)),
        "{outcome:?}"
    );
    assert_eq!(pending.view(), &MetadataImage::default());
    assert!(pending.take_batch().is_none());
}

#[test]
fn record_above_metadata_version_is_never_proposed() {
    let mut pending = Pending::begin(1, MetadataImage::default());
    let broker = r#"{"type":"RegisterBroker","version":1,"data":{"broker_id":1,"broker_epoch":0,
        "incarnation_id":"AAAAAAAAAAAAAAAAAAAAAQ","client_address":"a:1","inter_node_address":"a:2",
        "kafka_address":"a:3","directories":[],"fenced":true,"in_controlled_shutdown":false,
        "reason":"registered"}}"#;
    let broker: MetadataRecord = serde_json::from_str(broker).unwrap();
    let outcome = pending.enqueue(vec![broker.clone()], "a");
    let EnqueueOutcome::Contradiction("a", cause) = outcome else {
        panic!("{outcome:?}");
    };
    assert!(cause.contains("metadata.version 2"), "{cause}");
    assert!(pending.take_batch().is_none());
    let level = MetadataVersion::V2.record().into();
    assert_eq!(
        pending.enqueue(vec![level, broker], "b"),
        EnqueueOutcome::InBatch
    );
}

#[test]
fn batch_is_limited_by_its_encoded_size() {
    let large = || {
        vec![MetadataRecord::from(trimaran_metadata::record::Config {
            resource_type: trimaran_metadata::record::ConfigResourceType::Broker,
            resource_name: String::new(),
            name: "key".to_owned(),
            value: Some("x".repeat(BATCH_BYTES_MAX / 3)),
        })]
    };
    let mut pending = Pending::begin(1, MetadataImage::default());
    for _ in 0..2 {
        for _ in 0..2 {
            assert!(pending.fits_bytes(&large()));
            assert_eq!(pending.enqueue(large(), ()), EnqueueOutcome::InBatch);
        }
        assert!(!pending.fits_bytes(&large()));
        assert!(pending.take_batch().is_some());
    }
}
