//! Checks the encoding against `golden.txt`, which the classes of Kafka 4.1.0 wrote. Each line has
//! a record's name, and its key and value in hexadecimal.

use proptest::prelude::*;
use trimaran_types::{Offset, PartitionIndex, Timestamp, TopicId, TopicIdPartition};
use uuid::Uuid;

use super::{ClassicGroupValue, ClassicMemberValue, GroupEpoch, Payload, Record, SubscribedTopic};
use crate::consumer::MemberMetadata;
use crate::reconcile::{CurrentAssignment, MemberState};
use crate::test_world::{group, member, names, partition, topic};
use crate::{
    AssignorName, Client, CommittedOffset, EncodedRecord, InstanceId, MemberEpoch, SkippedRecord,
    Subscription, TopicPattern,
};

const GOLDEN: &str = include_str!("golden.txt");

/// Records in versions that are decoded but never written.
const DECODE_ONLY: [&str; 3] = ["offset-0", "offset-3", "classic-4"];

fn bytes(hex: &str) -> Vec<u8> {
    let digits = hex
        .as_bytes()
        .chunks(2)
        .map(|pair| std::str::from_utf8(pair).unwrap());
    digits
        .map(|pair| u8::from_str_radix(pair, 16).unwrap())
        .collect()
}

fn golden() -> Vec<(&'static str, EncodedRecord)> {
    records_in(GOLDEN)
}

/// Parses the records of a file such as `golden.txt`.
pub(super) fn records_in(text: &'static str) -> Vec<(&'static str, EncodedRecord)> {
    let record = |line: &'static str| {
        let [name, key, value] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("three fields: {line}");
        };
        let value = (value != "-").then(|| bytes(value));
        (
            name,
            EncodedRecord {
                key: bytes(key),
                value,
            },
        )
    };
    text.lines().map(record).collect()
}

fn partition_at(topic: u8, number: u32) -> TopicIdPartition {
    let id: Vec<u8> = (1..=16).map(|byte| byte + topic * 16).collect();
    let topic_id = TopicId::from_uuid(Uuid::from_slice(&id).unwrap());
    TopicIdPartition {
        topic_id,
        partition: PartitionIndex(number),
    }
}

fn offset(name: &str) -> CommittedOffset {
    CommittedOffset {
        next_offset: Offset(42),
        leader_epoch: (!["offset-0", "offset-1"].contains(&name)).then_some(7),
        metadata: "note".to_owned(),
        committed_at: Timestamp(1_700_000_000_000),
        expires_at: (name == "offset-1").then_some(Timestamp(1_700_000_000_999)),
        topic_id: (name == "offset-4-topic").then(|| partition_at(0, 0).topic_id),
    }
}

fn client() -> Client {
    Client {
        id: "c".to_owned(),
        host: "/127.0.0.1".to_owned(),
    }
}

fn classic(name: &str) -> ClassicGroupValue {
    let value = ClassicGroupValue {
        protocol_type: "consumer".to_owned(),
        generation: 6,
        state_timestamp: Some(Timestamp(1_700_000_000_000)),
        ..ClassicGroupValue::default()
    };
    if name == "classic-empty" {
        return value;
    }
    let only = ClassicMemberValue {
        member: member("m-1"),
        instance: Some(InstanceId::new("one").unwrap()),
        client: client(),
        rebalance_timeout_ms: 300_000,
        session_timeout_ms: 45_000,
        subscription: vec![1, 2],
        assignment: vec![3, 4, 5],
    };
    ClassicGroupValue {
        generation: 5,
        protocol: Some("range".to_owned()),
        leader: Some(member("m-1")),
        members: vec![only],
        ..value
    }
}

fn metadata(name: &str) -> MemberMetadata {
    if name == "member-plain" {
        return MemberMetadata {
            instance: None,
            rack: None,
            client: Client::default(),
            subscription: Subscription::default(),
            rebalance_timeout_ms: 60_000,
            session_timeout_ms: Some(300_000),
            assignor: None,
            classic_protocols: None,
        };
    }
    let pattern = (name == "member").then(|| TopicPattern::new("f.*").unwrap());
    let protocols = [("range", vec![1, 2]), ("sticky", vec![3])];
    let classic = protocols.map(|(name, metadata_bytes)| (name.to_owned(), metadata_bytes));
    let is_classic = name == "member-classic";
    MemberMetadata {
        instance: Some(InstanceId::new("one").unwrap()),
        rack: Some("r1".to_owned()),
        client: client(),
        subscription: Subscription {
            pattern,
            ..names(&["flights", "hotels"])
        },
        rebalance_timeout_ms: 60_000,
        session_timeout_ms: is_classic.then_some(45_000),
        assignor: (!is_classic).then_some(AssignorName::Range),
        classic_protocols: is_classic.then(|| classic.to_vec()),
    }
}

fn expected(name: &str) -> Record {
    let epoch = |epoch, since: Option<i64>| {
        Payload::Epoch(Some(GroupEpoch {
            epoch,
            empty_since: since.map(Timestamp),
        }))
    };
    let flights = SubscribedTopic {
        topic_id: partition_at(0, 0).topic_id,
        partitions: 300,
    };
    let current = CurrentAssignment {
        epoch: MemberEpoch(9),
        previous_epoch: MemberEpoch(8),
        state: MemberState::Releasing,
        assigned: [partition_at(0, 0), partition_at(0, 200)].into(),
        releasing: [partition_at(1, 1)].into(),
        assignment_epochs: match name {
            "current-epochs" => [
                (partition_at(0, 0), 4),
                (partition_at(0, 200), 9),
                (partition_at(1, 1), 7),
            ]
            .map(|(partition, epoch)| (partition, MemberEpoch(epoch)))
            .into(),
            _ => [].into(),
        },
    };
    let payload = match name {
        "offset-tombstone" => Payload::Offset(partition("flights", 3), None),
        _ if name.starts_with("offset") => {
            Payload::Offset(partition("flights", 3), Some(offset(name)))
        }
        _ if name.starts_with("classic") => Payload::Classic(Some(classic(name))),
        "epoch" => epoch(9, None),
        "epoch-empty" => epoch(10, Some(1_700_000_000_000)),
        "topics" => Payload::Topics(Some([(topic("flights"), flights)].into())),
        "target-epoch" => Payload::TargetEpoch(Some(9)),
        "target" => Payload::Target(
            member("m-1"),
            Some([partition_at(0, 0), partition_at(0, 200), partition_at(1, 1)].into()),
        ),
        "current" | "current-epochs" => Payload::Current(member("m-1"), Some(current)),
        _ => Payload::Member(member("m-1"), Some(metadata(name))),
    };
    let id = if name.starts_with("offset") {
        "grüße"
    } else {
        "g"
    };
    Record {
        group: group(id),
        payload,
    }
}

#[test]
fn encoding_matches_kafka_golden_records() {
    let golden = golden();
    assert_eq!(golden.len(), 19);
    for (name, encoded) in golden {
        let record = Record::decode(&encoded.key, encoded.value.as_deref());
        assert_eq!(record, Ok(expected(name)), "{name}");
        if !DECODE_ONLY.contains(&name) {
            assert_eq!(expected(name).encode(), encoded, "{name}");
        }
    }
}

#[test]
fn a_heartbeat_pattern_is_restored_and_older_releases_can_read_its_record() {
    for (text, pattern_field) in [("f.*", Some("f.*")), (r"\Qf.\E.*", None)] {
        let record = |pattern| {
            let mut value = metadata("member");
            value.subscription.pattern = pattern;
            let payload = Payload::Member(member("m-1"), Some(value));
            Record {
                group: group("g"),
                payload,
            }
        };
        let written = record(Some(TopicPattern::from_heartbeat(text).unwrap()));
        let encoded = written.encode();
        let value = encoded.value.unwrap();
        assert_eq!(Record::decode(&encoded.key, Some(&value)), Ok(written));
        // Older releases skip the tagged fields. In a record that has none, they are just the last byte
        // (the count), so all earlier bytes must match.
        let old = record(pattern_field.map(|it| TopicPattern::new(it).unwrap()));
        let old = old.encode().value.unwrap();
        assert!(value.starts_with(&old[..old.len() - 1]), "{text}");
    }
}

#[test]
fn unknown_key_and_value_versions_are_skipped() {
    let share_group = [0, 11, 0, 1, b'g'];
    assert_eq!(
        Record::decode(&share_group, None),
        Err(SkippedRecord::UnknownKind { version: 11 })
    );
    let newer = Record::decode(&[0, 3, 0, 1, b'g'], Some(&[0, 1, 9, 9]));
    assert_eq!(
        newer.unwrap_err().to_string(),
        "a group's epoch cannot be read: version 1 of the value is unknown"
    );
}

#[test]
fn truncated_records_are_reported_as_unreadable() {
    for (name, encoded) in golden() {
        for length in 0..encoded.key.len() {
            let truncated = Record::decode(&encoded.key[..length], encoded.value.as_deref());
            assert!(
                matches!(truncated, Err(SkippedRecord::Unreadable { .. })),
                "{name} {length}"
            );
        }
        let value = encoded.value.unwrap_or_default();
        // The decoder ignores the bytes after a target epoch, so only truncate within the first
        // six.
        for length in 0..value.len().min(6) {
            let truncated = Record::decode(&encoded.key, Some(&value[..length]));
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
        version in 0..9_u8,
        key in prop::collection::vec(any::<u8>(), 0..40),
        value in prop::collection::vec(any::<u8>(), 0..80),
    ) {
        let key = [&[0, version, 0, 1, b'g', 0, 1, b'm'][..], &key].concat();
        let value = [&[0, version % 5][..], &value].concat();
        if let Ok(record) = Record::decode(&key, Some(&value)) {
            let again = record.encode();
            prop_assert_eq!(Record::decode(&again.key, again.value.as_deref()), Ok(record));
        }
    }

    #[test]
    fn long_metadata_is_truncated_at_a_character_boundary(length in 32_700..32_800_usize) {
        let mut committed = offset("offset-1");
        committed.metadata = format!("{}é", "x".repeat(length));
        let record = Record {
            group: group("g"),
            payload: Payload::Offset(partition("flights", 3), Some(committed)),
        };
        let encoded = record.encode();
        prop_assert!(Record::decode(&encoded.key, encoded.value.as_deref()).is_ok());
    }
}

#[test]
fn restriction_of_a_pattern_is_restored_from_its_record() {
    let [visible, hidden] = ["f1", "f2"].map(|name| trimaran_types::TopicName::new(name).unwrap());
    let mut pattern = TopicPattern::from_heartbeat("f.*").unwrap();
    assert!(pattern.matches(&hidden));
    assert!(pattern.restrict(Some(std::sync::Arc::new([visible.clone()].into()))));
    assert!(pattern.matches(&visible) && !pattern.matches(&hidden));
    let mut value = metadata("member");
    value.subscription.pattern = Some(pattern);
    let written = Record {
        group: group("g"),
        payload: Payload::Member(member("m-1"), Some(value)),
    };
    let encoded = written.encode();
    assert_eq!(
        Record::decode(&encoded.key, encoded.value.as_deref()),
        Ok(written)
    );
}
