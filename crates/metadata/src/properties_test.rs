//! Property tests over random metadata logs: replay is deterministic, snapshots restore the same
//! image, the invariants hold, and a delta lists exactly the differences.

use proptest::prelude::*;
use trimaran_security::SecurityProtocol;
use trimaran_security::acl::{Acl, Operation, PatternType, Permission, ResourceType};
use trimaran_security::quota::{EntityName, QuotaEntity, QuotaKind};
use trimaran_security::users::{ScramCredential, ScramMechanism};
use trimaran_types::{
    BrokerEpoch, BrokerId, LeaderEpoch, MetadataOffset, PartitionEpoch, PartitionIndex, Timestamp,
    TopicId, TopicName,
};

use crate::record::*;
use crate::{ApplyOutcome, ImageDelta, MetadataEntry, MetadataImage, Snapshot};

/// The random input for one record. The record that it produces depends on the current image.
type Choice = (u8, u8, u8, u8);

/// A choice whose first number is at least this yields an ACL, credential or quota record.
const FIRST_SECURITY_CHOICE: u8 = 60;

/// Returns an id derived from `number`, so that different choices can refer to the same id.
fn id<T: std::str::FromStr<Err: std::fmt::Debug>>(number: u8) -> T {
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let digit = char::from(DIGITS[usize::from(number % 64)]);
    format!("{}{digit}AAA", "A".repeat(18)).parse().unwrap()
}

fn broker(number: u8) -> BrokerId {
    BrokerId(u32::from(number % 5))
}

fn partition(topic_id: TopicId, count: usize, (_, b, c, d): Choice) -> Partition {
    let replicas = vec![broker(b), broker(b + 1), broker(b + 2)];
    let isr: Vec<BrokerId> = replicas[..usize::from(c % 4)].to_vec();
    Partition {
        topic_id,
        partition: PartitionIndex(u32::try_from(count).unwrap()),
        directories: vec![id(d), id(d + 1), id(c)],
        leader: isr.first().copied(),
        eligible_leader_replicas: if c % 4 == 0 {
            vec![broker(b + 1)]
        } else {
            Vec::new()
        },
        last_known_eligible: if c % 4 == 0 {
            vec![broker(b + 2)]
        } else {
            Vec::new()
        },
        isr,
        replicas,
        leader_epoch: LeaderEpoch::FIRST,
        partition_epoch: PartitionEpoch::FIRST,
        leader_recovery: LeaderRecovery::Recovered,
        history: crate::record::ReplicaHistory::default(),
        adding_replicas: Vec::new(),
        removing_replicas: Vec::new(),
        reason: ChangeReason::Created,
        reason_broker: None,
        origin: None,
    }
}

fn partition_change(topic_id: TopicId, (a, b, c, d): Choice) -> PartitionChange {
    PartitionChange {
        isr: (a % 2 == 0).then(|| (0..c % 4).map(|position| broker(b + position)).collect()),
        leader: (d % 3 != 0).then_some((d % 3 == 1).then_some(broker(b))),
        eligible_leader_replicas: (c % 3 == 0).then(Vec::new),
        leader_recovery: (d % 5 == 0).then_some(LeaderRecovery::Recovering),
        reason_broker: (a % 3 == 0).then_some(broker(a)),
        ..PartitionChange::new(
            topic_id,
            PartitionIndex(u32::from(a % 3)),
            if c % 2 == 0 {
                ChangeReason::Elected
            } else {
                ChangeReason::BrokerFenced
            },
        )
    }
}

fn registration(image: &MetadataImage, (_, b, c, d): Choice) -> RegisterBroker {
    let listener = |number: u8| ListenerEndpoint {
        name: format!("L{number}"),
        address: format!("127.0.0.1:{number}"),
        protocol: SecurityProtocol::ALL[usize::from((c + number) % 6)],
    };
    RegisterBroker {
        broker_id: broker(b),
        incarnation_id: id(c),
        broker_epoch: BrokerEpoch(image.position.next_offset.0),
        client_address: format!("127.0.0.1:{c}"),
        inter_node_address: format!("127.0.0.1:{d}"),
        kafka_address: (d % 2 == 0).then(|| format!("127.0.0.1:{d}")),
        listeners: (0..d % 3).map(listener).collect(),
        rack: (c % 2 == 0).then(|| "west".to_owned()),
        directories: vec![id(d)],
        fenced: c % 3 == 0,
        in_controlled_shutdown: false,
        reason: FenceReason::Registered,
        origin: None,
    }
}

/// Returns a record about one of a few ACLs, credentials or quotas, so that removals often succeed.
fn security_record((a, b, c, d): Choice) -> MetadataRecord {
    let name = format!("user-{}", b % 2);
    let mechanism = ScramMechanism::ALL[usize::from(c % 2)];
    let acl = Acl {
        resource_type: ResourceType::Topic,
        resource_name: "a".to_owned(),
        pattern_type: PatternType::VALUES[usize::from(c % 2)],
        principal: format!("User:{name}"),
        host: "*".to_owned(),
        operation: Operation::Read,
        permission: Permission::VALUES[usize::from(d % 2)],
    };
    match a % 5 {
        0 => AccessControlEntry { acl }.into(),
        1 => RemoveAccessControlEntry { acl }.into(),
        2 => UserScramCredential {
            name,
            mechanism,
            credential: ScramCredential {
                salt: vec![d],
                iterations: 4_096 + u32::from(d),
                stored_key: vec![200, d],
                server_key: vec![201, d],
            },
        }
        .into(),
        3 => RemoveUserScramCredential { name, mechanism }.into(),
        _ => ClientQuota {
            entity: QuotaEntity {
                user: Some(EntityName::Named(name)),
                client_id: (c % 3 == 0).then_some(EntityName::Default),
                ip: None,
            },
            kind: QuotaKind::ALL[usize::from(c % 2)],
            // Zero is not a valid quota, so it yields a removal.
            value: f64::from(d % 3).try_into().ok(),
        }
        .into(),
    }
}

fn record(image: &MetadataImage, choice: Choice) -> MetadataRecord {
    let (a, b, c, d) = choice;
    let topic_id: TopicId = id(b % 6);
    let existing = image.brokers.get(broker(b));
    let broker_epoch = existing.map_or(BrokerEpoch(0), |existing| existing.broker_epoch);
    match a % 12 {
        _ if a >= FIRST_SECURITY_CHOICE => security_record(choice),
        0 | 1 => registration(image, choice).into(),
        2 => UnregisterBroker {
            broker_id: broker(b),
            broker_epoch,
        }
        .into(),
        3 => BrokerRegistrationChange {
            broker_id: broker(b),
            broker_epoch,
            fenced: (c % 2 == 0).then_some(d % 2 == 0),
            in_controlled_shutdown: (c % 5 == 0).then_some(true),
            directories: (c % 7 == 0).then(|| vec![id(c)]),
            reason: FenceReason::Requested,
        }
        .into(),
        4 => {
            let name = ["a", "b.c", "b_c", "d-e", "f"][usize::from(c % 5)];
            Topic::new(TopicName::new(name).unwrap(), topic_id).into()
        }
        5 if c % 3 == 0 => RemoveTopic { topic_id }.into(),
        5..=7 => {
            let count = image
                .topics
                .get(topic_id)
                .map_or(0, crate::TopicImage::partition_count);
            partition(topic_id, count, choice).into()
        }
        8 | 9 => partition_change(topic_id, choice).into(),
        10 => Config {
            resource_type: ConfigResourceType::Broker,
            resource_name: if c % 2 == 0 {
                String::new()
            } else {
                b.to_string()
            },
            name: "retention.ms".to_owned(),
            value: (d % 2 == 0).then(|| d.to_string()),
        }
        .into(),
        _ if c % 2 == 0 => ProducerIds {
            broker_id: broker(b),
            broker_epoch,
            next_producer_id: u64::from(d) * 1000,
        }
        .into(),
        _ => FeatureLevel {
            level_12_at: None,
            origin: None,
            name: format!("feature-{}", b % 2),
            level: u16::from(c % 3),
        }
        .into(),
    }
}

/// Builds a random log as `(index, term, entry)` triples. Replay rejects some of the entries.
fn history(choices: &[Vec<Choice>]) -> Vec<(u64, u64, MetadataEntry)> {
    let mut image = MetadataImage::default();
    let mut entries = Vec::new();
    for (position, entry_choices) in choices.iter().enumerate() {
        let index = position as u64 + 1;
        let mut view = image.clone();
        let mut records = Vec::new();
        for choice in entry_choices {
            let record = record(&view, *choice);
            if let Ok(next) = view.replay_pending(std::slice::from_ref(&record)) {
                view = next;
                records.push(record);
            } else if choice.3 % 8 == 0 {
                records.push(record);
            }
        }
        let stale = entry_choices
            .first()
            .is_some_and(|choice| choice.3 % 16 == 1);
        let base_offset = MetadataOffset(image.position.next_offset.0 + u64::from(stale));
        let timestamp = Timestamp(1_000 + i64::try_from(index).unwrap());
        let entry = MetadataEntry {
            term: 1 + index / 20,
            base_offset,
            timestamp,
            records,
        };
        image = image.apply(index, entry.term, &entry).0;
        entries.push((index, entry.term, entry));
    }
    entries
}

fn replay_all(entries: &[(u64, u64, MetadataEntry)]) -> MetadataImage {
    entries
        .iter()
        .fold(MetadataImage::default(), |image, (index, term, entry)| {
            image.apply(*index, *term, entry).0
        })
}

fn choices() -> impl Strategy<Value = Vec<Vec<Choice>>> {
    let choice = (0..FIRST_SECURITY_CHOICE + 20, 0..60_u8, 0..60_u8, 0..60_u8);
    prop::collection::vec(prop::collection::vec(choice, 1..5), 1..60)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn replay_gives_the_same_image_for_every_encoding(choices in choices()) {
        let entries = history(&choices);
        let mut first = MetadataImage::default();
        let mut second = MetadataImage::default();
        let mut third = MetadataImage::default();
        for (index, term, entry) in &entries {
            let bytes = MetadataEntry::decode(&entry.encode().unwrap()).unwrap();
            let json = serde_json::to_string(entry).unwrap();
            let json: MetadataEntry = serde_json::from_str(&json).unwrap();
            prop_assert_eq!(&bytes, entry);
            prop_assert_eq!(&json, entry);
            let outcome;
            (first, outcome) = first.apply(*index, *term, entry);
            let (next, other) = second.apply(*index, *term, &bytes);
            prop_assert_eq!(&outcome, &other);
            second = next;
            third = third.apply(*index, *term, &json).0;
        }
        prop_assert_eq!(&first, &second);
        prop_assert_eq!(&first, &third);
    }

    #[test]
    fn invariants_hold_and_rejected_entries_only_advance_the_position(choices in choices()) {
        let mut image = MetadataImage::default();
        for (index, term, entry) in history(&choices) {
            let (next, outcome) = image.apply(index, term, &entry);
            prop_assert_eq!(next.validate(), Ok(()));
            assert_index_matches_partitions(&next);
            match outcome {
                ApplyOutcome::Rejected(_) => prop_assert_eq!(&next, &image.advance(index, term)),
                ApplyOutcome::Applied { base_offset, end_offset } => {
                    prop_assert_eq!(base_offset, image.position.next_offset);
                    prop_assert_eq!(end_offset, next.position.next_offset);
                    prop_assert_eq!(
                        end_offset.0 - base_offset.0,
                        entry.records.len() as u64
                    );
                }
            }
            prop_assert_eq!((next.position.index, next.position.term), (index, term));
            image = next;
        }
    }

    #[test]
    fn snapshot_restores_the_original_image(choices in choices()) {
        let entries = history(&choices);
        let image = replay_all(&entries);
        let snapshot = Snapshot::from_image(&image);
        prop_assert_eq!(&snapshot.image().unwrap(), &image);
        let bytes = Snapshot::decode(&snapshot.encode().unwrap()).unwrap();
        prop_assert_eq!(&bytes, &snapshot);
        let json: Snapshot =
            serde_json::from_str(&serde_json::to_string(&snapshot).unwrap()).unwrap();
        prop_assert_eq!(&json.image().unwrap(), &image);
    }

    #[test]
    fn replay_from_a_snapshot_equals_full_replay(choices in choices(), at in 0..60_usize) {
        let entries = history(&choices);
        let middle = at % entries.len();
        let mut image = Snapshot::from_image(&replay_all(&entries[..middle])).image().unwrap();
        for (index, term, entry) in &entries[middle..] {
            image = image.apply(*index, *term, entry).0;
        }
        prop_assert_eq!(image, replay_all(&entries));
    }

    #[test]
    fn blanked_log_and_blanked_snapshot_give_the_same_image(choices in choices()) {
        let mut entries = history(&choices);
        let image = replay_all(&entries);
        for (_, _, entry) in &mut entries {
            entry.records.iter_mut().for_each(MetadataRecord::blank_credential);
        }
        let blanked = replay_all(&entries);
        let mut snapshot = Snapshot::from_image(&image);
        snapshot.blank_credentials();
        prop_assert_eq!(&snapshot.image().unwrap(), &blanked);
        prop_assert!(!image.has_blank_credentials());
        prop_assert_eq!(blanked.has_blank_credentials(), !image.users.is_empty());
        // Neither the tree nor `Debug` shows anything that blanking removes.
        prop_assert_eq!(serde_json::json!(image), serde_json::json!(blanked));
        prop_assert_eq!(format!("{image:?}"), format!("{blanked:?}"));
    }

    #[test]
    fn delta_lists_exactly_the_differences(choices in choices(), at in 0..60_usize) {
        let entries = history(&choices);
        let old = replay_all(&entries[..at % entries.len()]);
        let new = replay_all(&entries);
        let delta = ImageDelta::between(&old, &new);
        for partition in &delta.partitions {
            prop_assert_ne!(&partition.old, &partition.new);
            prop_assert_eq!(old.partition(partition.partition), partition.old.as_deref());
            prop_assert_eq!(new.partition(partition.partition), partition.new.as_deref());
        }
        let changed = new
            .partitions()
            .filter(|found| old.partition(found.id()) != Some(found.state))
            .count();
        let removed =
            old.partitions().filter(|found| new.partition(found.id()).is_none()).count();
        prop_assert_eq!(delta.partitions.len(), changed + removed);
        prop_assert_eq!(delta.brokers.is_empty(), old.brokers == new.brokers);
        prop_assert_eq!(delta.features, old.features != new.features);
        prop_assert_eq!(delta.acls, !old.acls.iter().eq(new.acls.iter()));
        prop_assert_eq!(delta.users, !old.users.iter().eq(new.users.iter()));
        prop_assert_eq!(delta.quotas, !old.quotas.iter().eq(new.quotas.iter()));
        let topics = old.topics.len() + delta.topics_created.len();
        prop_assert_eq!(topics, new.topics.len() + delta.topics_removed.len());
        prop_assert!(ImageDelta::between(&new, &new).is_empty());
        prop_assert_eq!(
            ImageDelta::between(&MetadataImage::default(), &new).partitions.len(),
            new.partitions().count()
        );
    }
}

#[test]
fn random_logs_contain_brokers_partitions_and_rejected_entries() {
    let mut seed = 7_u64;
    let mut next = || {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        u8::try_from((seed >> 33) % 60).unwrap()
    };
    let choices: Vec<Vec<Choice>> = (0..400)
        .map(|_| (0..3).map(|_| (next(), next(), next(), next())).collect())
        .collect();
    let entries = history(&choices);
    let mut image = MetadataImage::default();
    let mut rejected = 0;
    let mut partitions_max = 0;
    for (index, term, entry) in &entries {
        let (after, outcome) = image.apply(*index, *term, entry);
        rejected += usize::from(matches!(outcome, ApplyOutcome::Rejected(_)));
        image = after;
        partitions_max = partitions_max.max(image.partitions().count());
    }
    assert!(
        rejected > 10 && rejected < 300,
        "{rejected} of 400 entries were rejected"
    );
    assert!(partitions_max > 5, "at most {partitions_max} partitions");
    assert!(image.brokers.len() > 2);
}

#[test]
fn serialised_image_keys_topics_by_name() {
    let topic_id: TopicId = id(1);
    let records = [
        Topic::new(TopicName::new("flights").unwrap(), topic_id).into(),
        Partition {
            leader: None,
            isr: Vec::new(),
            ..partition(topic_id, 0, (0, 1, 1, 1))
        }
        .into(),
    ];
    let image = MetadataImage::default().replay_pending(&records).unwrap();
    let tree = serde_json::to_value(&image).unwrap();
    let partition = &tree["topics"]["flights"]["partitions"]["0"];
    assert_eq!(partition["replicas"], serde_json::json!([1, 2, 3]));
    assert_eq!(partition["last_change"]["reason"], "created");
    assert_eq!(tree["position"]["next_offset"], 2);
}

#[test]
fn repeated_acl_and_removal_of_an_absent_acl_or_credential_are_invalid() {
    let [create, remove, _, remove_credential] =
        [60, 61, 62, 63].map(|a| security_record((a, 0, 0, 0)));
    let empty = MetadataImage::default();
    let error = |records: &[MetadataRecord]| empty.replay_pending(records).unwrap_err().to_string();
    assert!(error(&[create.clone(), create.clone()]).starts_with("the ACL exists already"));
    assert!(error(&[create, remove.clone(), remove]).starts_with("the ACL does not exist"));
    assert_eq!(
        error(&[remove_credential]),
        "user \"user-0\" has no SCRAM-SHA-256 credential"
    );
}

#[test]
fn client_gets_the_address_of_the_listener_that_it_used() {
    let listener = |name: &str, address: &str, protocol| ListenerEndpoint {
        name: name.to_owned(),
        address: address.to_owned(),
        protocol,
    };
    let empty = MetadataImage::default();
    let register = |listeners| {
        let record = RegisterBroker {
            listeners,
            ..registration(&empty, (0, 1, 7, 8))
        };
        let image = empty.replay_pending(&[record.into()]).unwrap();
        image.brokers.get(broker(1)).cloned().unwrap()
    };
    let unnamed = register(Vec::new());
    assert_eq!(unnamed.kafka_address_for("ANY"), Some("127.0.0.1:8"));
    assert_eq!(unnamed.http_address_for("ANY"), Some("127.0.0.1:7"));
    let named = register(vec![
        listener("INSIDE", "broker:1", SecurityProtocol::Plaintext),
        listener("OUTSIDE", "host:2", SecurityProtocol::SaslSsl),
        listener("REST", "host:3", SecurityProtocol::Https),
    ]);
    for (name, kafka, http) in [
        ("outside", Some("host:2"), None),
        ("REST", None, Some("host:3")),
        ("OTHER", None, None),
    ] {
        let addresses = (named.kafka_address_for(name), named.http_address_for(name));
        assert_eq!(addresses, (kafka, http), "{name}");
    }
}

/// Compares the queries that use the index by broker with a scan of all partitions.
fn assert_index_matches_partitions(image: &MetadataImage) {
    for broker in (0..10).map(BrokerId) {
        let hosted: Vec<_> = image
            .partitions()
            .filter(|partition| partition.state.replicas.contains(&broker))
            .collect();
        let indexed = image
            .partitions_hosted_on(broker)
            .map(|partition| partition.id());
        assert!(indexed.eq(hosted.iter().map(crate::PartitionRef::id)));
        let states = || hosted.iter().map(|partition| partition.state);
        let expected = crate::ReplicaCounts {
            leaders: states()
                .filter(|state| state.leader == Some(broker))
                .count(),
            replicas: hosted.len(),
            in_sync: states().filter(|state| state.isr.contains(&broker)).count(),
        };
        assert_eq!(image.replica_counts(broker), expected);
        let directories = || states().filter_map(|state| state.directory_of(broker));
        for directory in directories() {
            let count = directories().filter(|other| *other == directory).count();
            assert_eq!(image.replicas_in_directory(broker, directory), count);
        }
    }
}
