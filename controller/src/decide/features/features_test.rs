//! The cluster's level rises with its slowest node, and falls only without loss.

use super::*;
use crate::decide::world::{World, id, ids, refused};

const V1: MetadataVersion = MetadataVersion::V1;
const V2: MetadataVersion = MetadataVersion::V2;
const V3: MetadataVersion = MetadataVersion::V3;

/// Three controllers and all brokers know the newest level.
fn all_know(world: &World) -> KnownLevels {
    let newest = Some(MetadataVersion::LATEST);
    let brokers = world.image.brokers.iter();
    KnownLevels {
        controllers: (1..=3).map(|id| (ControllerId(id), newest)).collect(),
        brokers: brokers
            .map(|broker| ((broker.broker_id, broker.broker_epoch), newest))
            .collect(),
    }
}

fn to(level: MetadataVersion) -> UpdateFeaturesRequest {
    UpdateFeaturesRequest {
        metadata_version: Some(level),
        ..UpdateFeaturesRequest::default()
    }
}

const fn back_to(level: MetadataVersion) -> UpdateFeaturesRequest {
    UpdateFeaturesRequest {
        metadata_version: Some(level),
        allow_downgrade: true,
        validate_only: false,
    }
}

fn message(world: &World, request: &UpdateFeaturesRequest, known: &KnownLevels) -> String {
    let refusal = refused(update_features(&world.image, request, known));
    assert_eq!(refusal.error, KafkaError::FeatureUpdateFailed);
    refusal.message
}

#[test]
fn it_rises_once_every_node_knows_the_level() {
    let mut world = World::at_level(V1, 3);
    let mut known = all_know(&world);
    let newest = UpdateFeaturesRequest::default();
    known.controllers.insert(ControllerId(2), Some(V1));
    let told = message(&world, &to(V2), &known);
    assert!(told.starts_with("controller 2 knows metadata.version 1 at most"));
    let stays = update_features(&world.image, &newest, &known).unwrap();
    assert_eq!(stays.records, []);
    known.controllers.insert(ControllerId(2), None);
    assert!(message(&world, &newest, &known).starts_with("controller 2 does not say"));
    known.controllers.insert(ControllerId(2), Some(V2));

    let broker = (BrokerId(3), world.epoch(3));
    known.brokers.insert(broker, Some(V1));
    assert!(message(&world, &to(V2), &known).starts_with("broker 3 knows"));
    // Another run of it has registered since it was asked.
    known.brokers.remove(&broker);
    assert!(message(&world, &to(V2), &known).starts_with("broker 3 does not say"));
    // Out of service it does not count, unless it holds something.
    world.fence(3);
    update_features(&world.image, &to(V2), &known).unwrap();
    world.create("t", &[&[1, 2, 3]], &[]);
    assert!(message(&world, &to(V2), &known).starts_with("broker 3 does not say"));

    let known = all_know(&world);
    let decided = update_features(&world.image, &newest, &known).unwrap();
    assert_eq!((decided.response.from, decided.response.to), (V1, V3));
    world.commit(decided);
    assert_eq!(world.image.metadata_version(), V3);
    let beyond = MetadataVersion(MetadataVersion::LATEST.0 + 1);
    assert!(message(&world, &to(beyond), &known).contains("there is no metadata.version"));
}

#[test]
fn addresses_for_kafka_come_with_the_level_and_go_with_it() {
    let mut world = World::at_level(V1, 1);
    let kafka = |world: &World| {
        let broker = world.image.brokers.get(BrokerId(1)).unwrap();
        (broker.kafka_address.clone(), broker.last_change.reason)
    };
    let request = world.request(1);
    let epoch = world.register(&request);
    assert_eq!(kafka(&world).0, None);
    let known = all_know(&world);
    world.commit(update_features(&world.image, &to(V2), &known).unwrap());
    // The same run says it again, and keeps its epoch.
    assert_eq!(world.register(&request), epoch);
    assert_eq!(kafka(&world).0, request.kafka_address);

    let reason = kafka(&world).1;
    assert!(message(&world, &to(V1), &known).contains("is a downgrade"));
    world.commit(update_features(&world.image, &back_to(V1), &known).unwrap());
    assert_eq!(kafka(&world), (None, reason));
    assert_eq!(world.image.metadata_version(), V1);
    assert!(message(&world, &back_to(MetadataVersion(0)), &known).contains("there is no"));
}

#[test]
fn nothing_is_lost_by_a_downgrade_and_nothing_done_by_a_check() {
    let mut world = World::with_brokers(3);
    world.create("t", &[&[1, 2]], &[]);
    let known = all_know(&world);
    let checked = UpdateFeaturesRequest {
        validate_only: true,
        ..back_to(V1)
    };
    let decided = update_features(&world.image, &checked, &known).unwrap();
    assert_eq!((decided.records, decided.response.to), (Vec::new(), V1));
    let moves = trimaran_api::controller::ReassignRequest {
        reassignments: vec![trimaran_api::controller::Reassignment {
            topic: trimaran_types::TopicName::new("t").unwrap(),
            partition: trimaran_types::PartitionIndex(0),
            from: None,
            to: Some(ids(&[1, 3])),
        }],
        planned_for: None,
        validate_only: false,
    };
    let begun =
        crate::decide::partitions::reassign(&world.image, &world.lacking_space, &moves).unwrap();
    world.commit(begun);
    assert!(message(&world, &back_to(V1), &known).starts_with("t-0 is being moved"));
    let old = World::at_level(V1, 3);
    let refusal = refused(crate::decide::partitions::reassign(
        &old.image,
        &old.lacking_space,
        &moves,
    ));
    assert_eq!(refusal.error, KafkaError::UnsupportedVersion);
}

#[test]
fn who_does_not_know_the_level_stays_outside() {
    let mut world = World::with_brokers(1);
    let mut request = world.request(2);
    request.metadata_version_max = V1;
    let context = crate::decide::brokers::RegisterContext {
        cluster_id: id(1),
        session_is_valid: false,
    };
    let refusal = refused(crate::decide::brokers::register(
        &world.image,
        &request,
        context,
    ));
    assert_eq!(refusal.error, KafkaError::InvalidRegistration);
    assert!(refusal.message.contains("install the release"));
}

#[test]
fn downgrade_to_level_2_keeps_kafka_addresses() {
    let mut world = World::at_level(V3, 1);
    world.create("t", &[&[1]], &[("max.message.bytes", "9437184")]);
    let decided = update_features(&world.image, &back_to(V2), &all_know(&world)).unwrap();
    assert_eq!(decided.records, [V2.record().into()]);
}

#[test]
fn downgrade_from_level_3_is_rejected_while_a_topic_accepts_large_batches() {
    let large = [("max.message.bytes", "9437185")];
    let mut world = World::at_level(V3, 1);
    world.create("large", &[&[1]], &large);
    for level in [V1, V2] {
        let message = message(&world, &back_to(level), &all_know(&world));
        assert!(message.starts_with("topic large has max.message.bytes=9437185"));
    }
    // At level 2 the setting has never let a larger batch in.
    let mut world = World::at_level(V2, 1);
    world.create("large", &[&[1]], &large);
    update_features(&world.image, &back_to(V1), &all_know(&world)).unwrap();
}
