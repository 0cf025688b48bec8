//! Our bytes are Kafka's: `golden.txt` was written by the classes of Kafka 4.1.0, one record a line,
//! as name, key and value in hexadecimal.

use proptest::prelude::*;
use trimaran_types::{Offset, PartitionIndex, Timestamp, TopicId, TopicIdPartition};
use uuid::Uuid;

use super::{ClassicGroupValue, ClassicMemberValue, Fact, GroupEpoch, Record, SubscribedTopic};
use crate::consumer::{Current, MemberMetadata, MemberState};
use crate::test_world::{group, member, names, partition, topic};
use crate::{
    AssignorName, Client, CommittedOffset, EncodedRecord, InstanceId, MemberEpoch, SkippedRecord,
    Subscription, TopicPattern,
};

const GOLDEN: &str = include_str!("golden.txt");

/// Of these Kafka writes newer versions, and so do we.
const OLD: [&str; 3] = ["offset-0", "offset-3", "classic-4"];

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

/// The records of a text such as `golden.txt`.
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

fn at(topic: u8, number: u32) -> TopicIdPartition {
    let id: Vec<u8> = (1..=16).map(|byte| byte + topic * 16).collect();
    let topic_id = TopicId::from_uuid(Uuid::from_slice(&id).unwrap());
    TopicIdPartition {
        topic_id,
        partition: PartitionIndex(number),
    }
}

fn offset(name: &str) -> CommittedOffset {
    CommittedOffset {
        next: Offset(42),
        leader_epoch: (!["offset-0", "offset-1"].contains(&name)).then_some(7),
        metadata: "note".to_owned(),
        committed_at: Timestamp(1_700_000_000_000),
        expires_at: (name == "offset-1").then_some(Timestamp(1_700_000_000_999)),
        topic_id: (name == "offset-4-topic").then(|| at(0, 0).topic_id),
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
        since: Some(Timestamp(1_700_000_000_000)),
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
            classic: None,
        };
    }
    let pattern = (name == "member").then(|| TopicPattern::new("f.*").unwrap());
    let protocols = [("range", vec![1, 2]), ("sticky", vec![3])];
    let classic = protocols.map(|(name, wish)| (name.to_owned(), wish));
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
        classic: is_classic.then(|| classic.to_vec()),
    }
}

fn expected(name: &str) -> Record {
    let epoch = |epoch, since: Option<i64>| {
        Fact::Epoch(Some(GroupEpoch {
            epoch,
            empty_since: since.map(Timestamp),
        }))
    };
    let flights = SubscribedTopic {
        topic_id: at(0, 0).topic_id,
        partitions: 300,
    };
    let current = Current {
        epoch: MemberEpoch(9),
        previous_epoch: MemberEpoch(8),
        state: MemberState::Releasing,
        assigned: [at(0, 0), at(0, 200)].into(),
        releasing: [at(1, 1)].into(),
        assignment_epochs: match name {
            "current-epochs" => [(at(0, 0), 4), (at(0, 200), 9), (at(1, 1), 7)]
                .map(|(partition, epoch)| (partition, MemberEpoch(epoch)))
                .into(),
            _ => [].into(),
        },
    };
    let fact = match name {
        "offset-tombstone" => Fact::Offset(partition("flights", 3), None),
        _ if name.starts_with("offset") => {
            Fact::Offset(partition("flights", 3), Some(offset(name)))
        }
        _ if name.starts_with("classic") => Fact::Classic(Some(classic(name))),
        "epoch" => epoch(9, None),
        "epoch-empty" => epoch(10, Some(1_700_000_000_000)),
        "topics" => Fact::Topics(Some([(topic("flights"), flights)].into())),
        "target-epoch" => Fact::TargetEpoch(Some(9)),
        "target" => Fact::Target(member("m-1"), Some([at(0, 0), at(0, 200), at(1, 1)].into())),
        "current" | "current-epochs" => Fact::Current(member("m-1"), Some(current)),
        _ => Fact::Member(member("m-1"), Some(metadata(name))),
    };
    let id = if name.starts_with("offset") {
        "grüße"
    } else {
        "g"
    };
    Record {
        group: group(id),
        fact,
    }
}

#[test]
fn kafkas_records_are_read_and_ours_are_its_own() {
    let golden = golden();
    assert_eq!(golden.len(), 19);
    for (name, encoded) in golden {
        let record = Record::decode(&encoded.key, encoded.value.as_deref());
        assert_eq!(record, Ok(expected(name)), "{name}");
        if !OLD.contains(&name) {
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
            let fact = Fact::Member(member("m-1"), Some(value));
            Record {
                group: group("g"),
                fact,
            }
        };
        let written = record(Some(TopicPattern::from_heartbeat(text).unwrap()));
        let encoded = written.encode();
        let value = encoded.value.unwrap();
        assert_eq!(Record::decode(&encoded.key, Some(&value)), Ok(written));
        // Older releases skip the tagged fields, which start at the last byte of a record without any.
        let old = record(pattern_field.map(|it| TopicPattern::new(it).unwrap()));
        let old = old.encode().value.unwrap();
        assert!(value.starts_with(&old[..old.len() - 1]), "{text}");
    }
}

#[test]
fn what_is_not_known_is_skipped_with_a_note() {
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
fn cut_records_are_unreadable_and_never_worse() {
    for (name, encoded) in golden() {
        for length in 0..encoded.key.len() {
            let cut = Record::decode(&encoded.key[..length], encoded.value.as_deref());
            assert!(
                matches!(cut, Err(SkippedRecord::Unreadable { .. })),
                "{name} {length}"
            );
        }
        let value = encoded.value.unwrap_or_default();
        // What may follow the epoch of a target assignment is of no interest.
        for length in 0..value.len().min(6) {
            let cut = Record::decode(&encoded.key, Some(&value[..length]));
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
    fn long_notes_are_cut_at_a_character(length in 32_700..32_800_usize) {
        let mut committed = offset("offset-1");
        committed.metadata = format!("{}é", "x".repeat(length));
        let record = Record {
            group: group("g"),
            fact: Fact::Offset(partition("flights", 3), Some(committed)),
        };
        let encoded = record.encode();
        prop_assert!(Record::decode(&encoded.key, encoded.value.as_deref()).is_ok());
    }
}
