//! Checks the JSON and MessagePack encodings of every record against `golden.txt`.
//!
//! A mismatch means that existing logs can no longer be read. Add lines to `golden.txt`, but never
//! change existing ones.

mod mirrors;

use std::collections::BTreeMap;

use mirrors::{mirror_samples, standby_samples};
use trimaran_security::SecurityProtocol;
use trimaran_security::acl::{Acl, Operation, PatternType, Permission, ResourceType};
use trimaran_security::quota::{EntityName, QuotaEntity, QuotaKind};
use trimaran_security::users::{ScramCredential, ScramMechanism};
use trimaran_types::heartbeat::{LogDirectory, SpaceLevel};
use trimaran_types::schemas::{
    CompatibilityLevel, ContextName, RegistryMode, RegistryOptions, SchemaDefinition, SchemaGuid,
    SchemaId, SchemaReference, SchemaType, SchemaVersion, SubjectName,
};
use trimaran_types::{
    BrokerEpoch, BrokerId, DirectoryId, IncarnationId, LeaderEpoch, MetadataOffset, Offset,
    PartitionEpoch, PartitionIndex, ProducerEpoch, ProducerId, Timestamp, TopicId,
    TopicIdPartition, TopicName,
};

use super::*;
use crate::metadata_version::MetadataVersion;

const GOLDEN: &str = include_str!("golden.txt");

const IDS: [&str; 3] = [
    "AAAAAAAAAAAAAAAAAAAAAQ",
    "AAAAAAAAAAAAAAAAAAAAAg",
    "AAAAAAAAAAAAAAAAAAAAAw",
];

fn origin() -> ChangeOrigin {
    ChangeOrigin {
        at: Timestamp(1_700_000_000_000),
        index: 77,
        offset: MetadataOffset(500),
    }
}

fn topic_id() -> TopicId {
    IDS[0].parse().unwrap()
}

fn directories() -> Vec<DirectoryId> {
    vec![IDS[1].parse().unwrap(), IDS[2].parse().unwrap()]
}

fn brokers(ids: &[u32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

fn register(rack: Option<&str>, origin: Option<ChangeOrigin>) -> MetadataRecord {
    RegisterBroker {
        broker_id: BrokerId(1),
        incarnation_id: IDS[0].parse::<IncarnationId>().unwrap(),
        broker_epoch: BrokerEpoch(300),
        client_address: "127.0.0.1:8082".to_owned(),
        inter_node_address: "127.0.0.1:9092".to_owned(),
        kafka_address: None,
        listeners: Vec::new(),
        rack: rack.map(str::to_owned),
        directories: directories(),
        fenced: true,
        in_controlled_shutdown: false,
        reason: FenceReason::Registered,
        origin,
    }
    .into()
}

fn register_with_kafka() -> MetadataRecord {
    let MetadataRecord::RegisterBroker(record) = register(None, None) else {
        unreachable!("`register` returns a RegisterBroker record");
    };
    RegisterBroker {
        kafka_address: Some("127.0.0.1:9094".to_owned()),
        ..record
    }
    .into()
}

fn deletion_with_purged_namesake() -> MetadataRecord {
    MetadataRecord::from(SoftDeleteTopic {
        topic_id: topic_id(),
        deleted_at: Timestamp(1_000),
        offset: MetadataOffset(7),
        expires_at: Timestamp(901_000),
        was_mirrored: false,
        has_purged_namesake: true,
    })
}

fn partition_with_history() -> MetadataRecord {
    let history = ReplicaHistory {
        unclean_epoch: Some(LeaderEpoch(0)),
        joined: brokers(&[2]),
        never_in_sync: Vec::new(),
        exempt: Vec::new(),
        is_recovering: true,
        recovery_epoch: None,
        uncompared: brokers(&[1]),
        removed: brokers(&[3]),
        ..ReplicaHistory::default()
    };
    let created = Partition::created(
        topic_id(),
        PartitionIndex(5),
        brokers(&[1, 2]),
        directories(),
    );
    Partition { history, ..created }.into()
}

fn partition_with_holders() -> MetadataRecord {
    let history = ReplicaHistory {
        restarted: brokers(&[1]),
        empty_isr_epoch: Some(LeaderEpoch(0)),
        holders: Some(Box::new(Holders {
            brokers: brokers(&[2]),
            epoch: LeaderEpoch(0),
            former: brokers(&[2]),
        })),
        lost_offsets: Box::new([Offset(5)..Offset(6), Offset(8)..Offset(9)]),
        may_lack_commits: true,
        ..ReplicaHistory::default()
    };
    let created = Partition::created(
        topic_id(),
        PartitionIndex(5),
        brokers(&[1, 2]),
        directories(),
    );
    Partition { history, ..created }.into()
}

fn salvaged() -> MetadataRecord {
    PartitionChange {
        lost_offsets: vec![Offset(5)..Offset(6), Offset(8)..Offset(9)],
        reason_broker: Some(BrokerId(2)),
        ..PartitionChange::new(topic_id(), PartitionIndex(5), ChangeReason::Salvaged)
    }
    .into()
}

fn records_kept() -> MetadataRecord {
    PartitionChange {
        reason_broker: Some(BrokerId(2)),
        ..PartitionChange::new(topic_id(), PartitionIndex(5), ChangeReason::RecordsKept)
    }
    .into()
}

fn partition(full: bool) -> MetadataRecord {
    let when_full = |ids: &[u32]| if full { brokers(ids) } else { Vec::new() };
    Partition {
        topic_id: topic_id(),
        partition: PartitionIndex(5),
        replicas: brokers(&[1, 2]),
        directories: directories(),
        isr: brokers(&[2]),
        leader: full.then_some(BrokerId(2)),
        leader_epoch: LeaderEpoch(4),
        partition_epoch: PartitionEpoch(9),
        leader_recovery: if full {
            LeaderRecovery::Recovering
        } else {
            LeaderRecovery::Recovered
        },
        adding_replicas: when_full(&[2]),
        removing_replicas: when_full(&[1]),
        eligible_leader_replicas: when_full(&[1]),
        last_known_eligible: when_full(&[1]),
        history: ReplicaHistory::default(),
        reason: ChangeReason::BrokerFenced,
        reason_broker: full.then_some(BrokerId(1)),
        origin: full.then_some(origin()),
    }
    .into()
}

fn full_change() -> MetadataRecord {
    PartitionChange {
        isr: Some(brokers(&[2])),
        leader: Some(Some(BrokerId(2))),
        replicas: Some(brokers(&[1, 2])),
        directories: Some(directories()),
        adding_replicas: Some(Vec::new()),
        removing_replicas: Some(Vec::new()),
        leader_recovery: Some(LeaderRecovery::Recovered),
        eligible_leader_replicas: Some(brokers(&[1])),
        last_known_eligible: Some(brokers(&[2])),
        reason_broker: Some(BrokerId(1)),
        ..PartitionChange::new(
            topic_id(),
            PartitionIndex(5),
            ChangeReason::ControlledShutdown,
        )
    }
    .into()
}

fn leader_change(leader: Option<Option<BrokerId>>) -> MetadataRecord {
    PartitionChange {
        leader,
        ..PartitionChange::new(topic_id(), PartitionIndex(5), ChangeReason::Elected)
    }
    .into()
}

fn registration_change(full: bool) -> MetadataRecord {
    BrokerRegistrationChange {
        broker_id: BrokerId(1),
        broker_epoch: BrokerEpoch(300),
        fenced: Some(!full),
        in_controlled_shutdown: full.then_some(true),
        directories: full.then(directories),
        reason: FenceReason::SessionTimeout,
    }
    .into()
}

fn config(resource_type: ConfigResourceType, owner: &str, value: Option<&str>) -> MetadataRecord {
    Config {
        resource_type,
        resource_name: owner.to_owned(),
        name: "retention.ms".to_owned(),
        value: value.map(str::to_owned),
    }
    .into()
}

fn register_with_listeners() -> MetadataRecord {
    let MetadataRecord::RegisterBroker(record) = register_with_kafka() else {
        unreachable!("`register_with_kafka` returns a RegisterBroker record");
    };
    let listeners = SecurityProtocol::ALL.into_iter().zip(1..);
    let listeners = listeners.map(|(protocol, number)| ListenerEndpoint {
        name: format!("L{number}"),
        address: format!("h:{number}"),
        protocol,
    });
    RegisterBroker {
        listeners: listeners.collect(),
        ..record
    }
    .into()
}

/// The records that `metadata.version` 4 introduced.
fn security_samples() -> Vec<(&'static str, MetadataRecord)> {
    let acl = Acl {
        resource_type: ResourceType::TransactionalId,
        resource_name: "orders-".to_owned(),
        pattern_type: PatternType::Prefixed,
        principal: "User:alice".to_owned(),
        host: "10.0.0.0/8".to_owned(),
        operation: Operation::Write,
        permission: Permission::Allow,
    };
    let credential = UserScramCredential {
        name: "alice".to_owned(),
        mechanism: ScramMechanism::Sha256,
        credential: ScramCredential {
            salt: vec![1, 2],
            iterations: 4_096,
            stored_key: vec![3, 200],
            server_key: vec![5, 6],
        },
    };
    let removed_credential = RemoveUserScramCredential {
        name: "alice".to_owned(),
        mechanism: ScramMechanism::Sha512,
    };
    let quota = ClientQuota {
        entity: QuotaEntity {
            user: Some(EntityName::Named("alice".to_owned())),
            client_id: Some(EntityName::Default),
            ip: None,
        },
        kind: QuotaKind::RequestPercentage,
        value: Some(12.5.try_into().unwrap()),
    };
    let removed_quota = ClientQuota {
        entity: QuotaEntity {
            ip: Some(EntityName::Named("10.0.0.1".to_owned())),
            ..QuotaEntity::default()
        },
        kind: QuotaKind::ConnectionCreationRate,
        value: None,
    };
    vec![
        ("register-broker-listeners", register_with_listeners()),
        ("acl", AccessControlEntry { acl: acl.clone() }.into()),
        ("remove-acl", RemoveAccessControlEntry { acl }.into()),
        ("credential", credential.into()),
        ("remove-credential", removed_credential.into()),
        ("quota", quota.into()),
        ("quota-removed", removed_quota.into()),
    ]
}

/// The records that `metadata.version` 5 introduced.
#[rustfmt::skip]
fn schema_samples() -> Vec<(&'static str, MetadataRecord)> {
    let subject = || SubjectName::new("s").unwrap();
    let (id, guid, version) = (SchemaId(7), SchemaGuid([1; 16]), SchemaVersion(2));
    let definition = SchemaDefinition {
        schema_type: SchemaType::Json,
        text: "{}".into(),
        references: vec![SchemaReference { name: "n".to_owned(), subject: subject(), version }],
        metadata: Some("{}".into()),
        rule_set: Some("{}".into()),
    };
    let deletion = DeleteSubjectVersions { subject: subject(), version: Some(version), permanent: false };
    let level = Some(CompatibilityLevel::FullTransitive);
    let acl = Acl {
        resource_type: ResourceType::Subject,
        resource_name: "s".to_owned(),
        pattern_type: PatternType::Literal,
        principal: "User:alice".to_owned(),
        host: "*".to_owned(),
        operation: Operation::Read,
        permission: Permission::Allow,
    };
    vec![
        ("schema", Schema { context: ContextName::DEFAULT, id, guid, definition }.into()),
        ("subject-version", SubjectVersion { subject: subject(), version, id, deleted: true }.into()),
        ("delete-subject-versions", deletion.into()),
        ("retired-schema-id", RetiredSchemaId { context: ContextName::DEFAULT, id, fingerprint: guid }.into()),
        ("schema-compatibility", SchemaCompatibility { subject: Some(subject()), level }.into()),
        ("schema-mode", SchemaMode { subject: None, mode: Some(RegistryMode::ReadOnly) }.into()),
        ("acl-subject", AccessControlEntry { acl: acl.clone() }.into()),
        ("remove-acl-subject", RemoveAccessControlEntry { acl }.into()),
    ]
}

/// The record that `metadata.version` 6 introduced.
fn group_config() -> MetadataRecord {
    config(ConfigResourceType::Group, "workers", Some("1000"))
}

fn subscription_config() -> MetadataRecord {
    config(ConfigResourceType::ClientMetrics, "workers", Some("1000"))
}

fn maintenance_samples() -> Vec<(&'static str, MetadataRecord)> {
    let topic_id = topic_id();
    let deletion = SoftDeleteTopic {
        topic_id,
        deleted_at: Timestamp(1_000),
        offset: MetadataOffset(7),
        expires_at: Timestamp(901_000),
        was_mirrored: false,
        has_purged_namesake: false,
    };
    let marker = DeferredMarker {
        partition: TopicIdPartition {
            topic_id,
            partition: PartitionIndex(2),
        },
        leader_epoch: LeaderEpoch(3),
        producer_id: ProducerId(4),
        producer_epoch: ProducerEpoch(5),
        coordinator_epoch: 6,
        is_commit: true,
    };
    let directory = |space| LogDirectory {
        id: directories()[0],
        path: "/data".to_owned(),
        space,
    };
    let directories = LogDirectories {
        broker_id: BrokerId(1),
        log_dirs: [
            SpaceLevel::Sufficient,
            SpaceLevel::Low,
            SpaceLevel::Critical,
        ]
        .map(directory)
        .into(),
    };
    let text = "purging topic t".to_owned();
    vec![
        ("soft-delete-topic", deletion.into()),
        ("restore-topic", RestoreTopic { topic_id }.into()),
        ("deferred-marker", marker.into()),
        ("log-directories", directories.into()),
        ("annotation", Annotation { text }.into()),
    ]
}

/// The records that `metadata.version` 9 introduced.
fn context_samples() -> Vec<(&'static str, MetadataRecord)> {
    let subject = SubjectName::new(":.test:s").unwrap();
    let (context, id, fingerprint) = (subject.context(), SchemaId(7), SchemaGuid([1; 16]));
    let options = RegistryOptions {
        alias: Some(subject.clone()),
        normalize: Some(true),
        default_metadata: Some("{}".into()),
        ..RegistryOptions::default()
    };
    vec![
        (
            "schema-options",
            SchemaOptions {
                subject: Some(subject),
                options,
            }
            .into(),
        ),
        (
            "schema-mode-context",
            SchemaMode {
                subject: context.scope(),
                mode: None,
            }
            .into(),
        ),
        (
            "reserved-schema-ids",
            ReservedSchemaIds {
                context: context.clone(),
                highest: id,
            }
            .into(),
        ),
        (
            "retired-schema-id-context",
            RetiredSchemaId {
                context,
                id,
                fingerprint,
            }
            .into(),
        ),
    ]
}

fn remote_samples() -> Vec<(&'static str, MetadataRecord)> {
    use crate::record::{RemotePartition, RemoteState};
    let partition = TopicIdPartition {
        topic_id: topic_id(),
        partition: PartitionIndex(5),
    };
    let record = |state| MetadataRecord::from(RemotePartition { partition, state });
    let end = trimaran_types::Offset(9);
    vec![
        ("remote-uploaded", record(Some(RemoteState::Uploaded))),
        (
            "remote-restored",
            record(Some(RemoteState::RestoredAt(end))),
        ),
        (
            "remote-loading",
            record(Some(RemoteState::LoadingUntil(end))),
        ),
        ("remote-removed", record(None)),
    ]
}

fn scoped_token() -> MetadataRecord {
    use trimaran_security::tokens::{TokenGrant, TokenId};
    let grant = TokenGrant {
        issuer: trimaran_security::Principal::user("alice"),
        operation: trimaran_security::acl::Operation::Read,
        topic: "t".to_owned(),
        is_prefix: true,
        key: Some("k".to_owned()),
        issued_at: Timestamp(1),
        expires_at: Timestamp(2),
    };
    crate::record::ScopedToken {
        id: TokenId("ab".into()),
        grant: Some(grant.into()),
    }
    .into()
}

fn delegation_token() -> MetadataRecord {
    let user = trimaran_security::Principal::user;
    let token = trimaran_security::delegation::TokenInformation {
        owner: user("alice"),
        requester: user("bob"),
        renewers: vec![user("carol")],
        issued_at: Timestamp(1),
        expires_at: Timestamp(2),
        expires_at_max: Timestamp(3),
    };
    crate::record::DelegationToken {
        id: "ab".to_owned(),
        token: Some(token.into()),
    }
    .into()
}

fn file_defaults() -> MetadataRecord {
    let record = crate::record::FileDefaults {
        broker_id: Some(BrokerId(1)),
        values: [("log.roll.ms".to_owned(), "5".to_owned())].into(),
    };
    record.into()
}

fn topic_with_kafka_min_isr() -> MetadataRecord {
    MetadataRecord::from(Topic {
        has_kafka_min_isr: true,
        ..Topic::new("flights".parse().unwrap(), topic_id())
    })
}

fn samples() -> Vec<(&'static str, MetadataRecord)> {
    let groups = vec![
        ("config-group", group_config()),
        ("config-client-metrics", subscription_config()),
    ];
    [
        earlier_samples(),
        security_samples(),
        schema_samples(),
        groups,
        maintenance_samples(),
        context_samples(),
        mirror_samples(),
        standby_samples(),
        remote_samples(),
        vec![
            ("partition-history", partition_with_history()),
            ("partition-holders", partition_with_holders()),
            ("records-kept", records_kept()),
            ("salvaged", salvaged()),
            ("purged-namesake", deletion_with_purged_namesake()),
            ("scoped-token", scoped_token()),
            ("delegation-token", delegation_token()),
            ("file-defaults", file_defaults()),
            ("topic-kafka-min-isr", topic_with_kafka_min_isr()),
            (
                "topic-closure",
                TopicClosure {
                    topic_id: topic_id(),
                    is_closed: true,
                }
                .into(),
            ),
            (
                "purge-backup",
                crate::record::PurgeBackup {
                    topic_id: topic_id(),
                }
                .into(),
            ),
        ],
    ]
    .concat()
}

fn earlier_samples() -> Vec<(&'static str, MetadataRecord)> {
    let (broker_id, broker_epoch) = (BrokerId(1), BrokerEpoch(300));
    let name = TopicName::new("flights").unwrap();
    vec![
        ("register-broker", register(None, None)),
        (
            "register-broker-full",
            register(Some("west"), Some(origin())),
        ),
        ("register-broker-kafka", register_with_kafka()),
        (
            "unregister-broker",
            UnregisterBroker {
                broker_id,
                broker_epoch,
            }
            .into(),
        ),
        ("broker-registration-change", registration_change(false)),
        ("broker-registration-change-full", registration_change(true)),
        ("topic", Topic::new(name, topic_id()).into()),
        (
            "remove-topic",
            RemoveTopic {
                topic_id: topic_id(),
            }
            .into(),
        ),
        ("partition", partition(false)),
        ("partition-full", partition(true)),
        ("partition-change-nothing", leader_change(None)),
        ("partition-change-no-leader", leader_change(Some(None))),
        ("partition-change-full", full_change()),
        (
            "config-topic",
            config(ConfigResourceType::Topic, "flights", Some("1000")),
        ),
        (
            "config-cluster-removed",
            config(ConfigResourceType::Broker, "", None),
        ),
        (
            "producer-ids",
            ProducerIds {
                broker_id,
                broker_epoch,
                next_producer_id: 5_000_000_000,
            }
            .into(),
        ),
        (
            "feature-level",
            FeatureLevel {
                level_12_at: None,
                origin: None,
                name: "metadata.version".to_owned(),
                level: 1,
            }
            .into(),
        ),
        ("no-op", NoOp {}.into()),
    ]
}

fn golden() -> BTreeMap<(&'static str, &'static str), &'static str> {
    GOLDEN
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .map(|line| {
            let mut parts = line.splitn(3, ' ');
            let mut next = || parts.next().expect("a line has name, encoding and value");
            ((next(), next()), next())
        })
        .collect()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn unhex(text: &str) -> Vec<u8> {
    let digits: Vec<u32> = text
        .chars()
        .map(|digit| digit.to_digit(16).unwrap())
        .collect();
    digits
        .chunks(2)
        .map(|pair| u8::try_from(pair[0] * 16 + pair[1]).unwrap())
        .collect()
}

#[test]
fn record_encodings_match_golden_file() {
    let golden = golden();
    let mut missing = String::new();
    for (name, record) in samples() {
        let json = serde_json::to_string(&record).unwrap();
        let bytes = rmp_serde::to_vec_named(&record).unwrap();
        let Some(golden_json) = golden.get(&(name, "json")) else {
            missing.push_str(&format!("{name} json {json}\n{name} hex {}\n", hex(&bytes)));
            continue;
        };
        let golden_hex = golden[&(name, "hex")];
        assert_eq!(json, *golden_json, "{name}");
        assert_eq!(hex(&bytes), golden_hex, "{name}");
        assert_eq!(
            serde_json::from_str::<MetadataRecord>(golden_json).unwrap(),
            record,
            "{name}"
        );
        let read: MetadataRecord = rmp_serde::from_slice(&unhex(golden_hex)).unwrap();
        assert_eq!(read, record, "{name}");
    }
    assert!(
        missing.is_empty(),
        "golden.txt is missing these lines:\n{missing}"
    );
    assert_eq!(
        golden.len(),
        samples().len() * 2,
        "golden.txt has lines without a matching sample"
    );
}

#[test]
fn every_type_has_a_sample() {
    for record_type in RecordType::ALL {
        let has_sample = samples()
            .iter()
            .any(|(_, sample)| sample.record_type() == *record_type);
        assert!(has_sample, "{}", record_type.name());
    }
}

/// The record types that release 0.1 can read, each in version 0. This list must never change.
const METADATA_VERSION_1_TYPES: [RecordType; 11] = [
    RecordType::RegisterBroker,
    RecordType::UnregisterBroker,
    RecordType::BrokerRegistrationChange,
    RecordType::Topic,
    RecordType::RemoveTopic,
    RecordType::Partition,
    RecordType::PartitionChange,
    RecordType::Config,
    RecordType::ProducerIds,
    RecordType::FeatureLevel,
    RecordType::NoOp,
];

#[test]
fn newer_records_require_a_higher_metadata_version() {
    for (name, record) in samples() {
        let json = serde_json::to_value(&record).unwrap();
        let is_old =
            METADATA_VERSION_1_TYPES.contains(&record.record_type()) && json["version"] == 0;
        let level = record.metadata_version();
        assert_eq!(level == MetadataVersion::V1, is_old, "{name} at {level}");
        assert!(level <= MetadataVersion::LATEST, "{name}");
    }
}

#[test]
fn exactly_the_security_records_require_metadata_version_4() {
    for (name, record) in security_samples() {
        assert_eq!(record.metadata_version(), MetadataVersion::V4, "{name}");
    }
    for (name, record) in earlier_samples() {
        assert!(record.metadata_version() < MetadataVersion::V4, "{name}");
    }
}

#[test]
fn schema_records_and_acls_on_subjects_require_metadata_version_5() {
    for (name, record) in schema_samples() {
        assert_eq!(record.metadata_version(), MetadataVersion::V5, "{name}");
    }
}

#[test]
fn group_settings_require_metadata_version_6() {
    assert_eq!(group_config().metadata_version(), MetadataVersion::V6);
}

#[test]
fn client_metrics_subscriptions_require_metadata_version_11() {
    assert_eq!(
        subscription_config().metadata_version(),
        MetadataVersion::V11
    );
}

#[test]
fn holders_of_committed_records_require_metadata_version_12() {
    for record in [partition_with_holders(), records_kept(), salvaged()] {
        assert_eq!(record.metadata_version(), MetadataVersion::V12);
    }
}

#[test]
fn file_defaults_require_metadata_version_12() {
    assert_eq!(file_defaults().metadata_version(), MetadataVersion::V12);
}

#[test]
fn maintenance_records_require_metadata_version_8() {
    for (name, record) in context_samples() {
        assert_eq!(record.metadata_version(), MetadataVersion::V9, "{name}");
    }
    for (name, record) in maintenance_samples() {
        assert_eq!(record.metadata_version(), MetadataVersion::V8, "{name}");
    }
}

#[test]
fn mirrors_require_metadata_version_10_and_standbys_11() {
    for (name, record) in mirror_samples() {
        assert_eq!(record.metadata_version(), MetadataVersion::V10, "{name}");
    }
    for (name, record) in standby_samples() {
        let level = match name {
            "standby-history"
            | "standby-saved-tail"
            | "standby-side-topics"
            | "standby-replacement"
            | "standby-replaced-losses"
            | "standby-end-checksum"
            | "topic-origin"
            | "topic-origin-rejoins" => MetadataVersion::V12,
            _ => MetadataVersion::V11,
        };
        assert_eq!(record.metadata_version(), level, "{name}");
    }
}

#[test]
fn stored_names_of_acl_elements_and_quota_kinds_do_not_change() {
    let names = serde_json::json!([
        ResourceType::VALUES,
        PatternType::VALUES,
        Permission::VALUES,
        Operation::VALUES,
        QuotaKind::ALL,
    ]);
    assert_eq!(
        names.to_string().replace('"', ""),
        "[[TOPIC,GROUP,CLUSTER,TRANSACTIONAL_ID,DELEGATION_TOKEN,USER,SUBJECT],[LITERAL,PREFIXED],\
         [DENY,ALLOW],[ALL,READ,WRITE,CREATE,DELETE,ALTER,DESCRIBE,CLUSTER_ACTION,\
         DESCRIBE_CONFIGS,ALTER_CONFIGS,IDEMPOTENT_WRITE,CREATE_TOKENS,DESCRIBE_TOKENS,\
         TWO_PHASE_COMMIT],[producer_byte_rate,consumer_byte_rate,request_percentage,\
         connection_creation_rate,controller_mutation_rate]]"
    );
}

#[test]
fn decoding_rejects_unknown_types_versions_and_fields() {
    let decode_error = |json: &str| {
        serde_json::from_str::<MetadataRecord>(json)
            .unwrap_err()
            .to_string()
    };
    let message = decode_error(r#"{"type":"Quota","version":2,"data":{"x":[1]}}"#);
    assert!(
        message.contains("unknown record type 'Quota' (version 2)"),
        "{message}"
    );
    let message = decode_error(r#"{"type":"NoOp","version":1,"data":{}}"#);
    assert!(
        message.contains("version 1 of record type 'NoOp' is unknown"),
        "{message}"
    );
    let message = decode_error(r#"{"type":"NoOp","version":0,"data":{"x":1}}"#);
    assert!(message.contains("unknown field `x`"), "{message}");
    let message = decode_error(r#"{"data":{},"type":"NoOp","version":0}"#);
    assert!(message.contains("in order"), "{message}");
    let message = decode_error(r#"{"type":"NoOp","version":0}"#);
    assert!(message.contains("in order"), "{message}");
}

#[test]
fn reason_display_matches_serialised_value() {
    for reason in [
        ChangeReason::Created,
        ChangeReason::IsrShrunkByLag,
        ChangeReason::DiskReplaced,
    ] {
        assert_eq!(
            serde_json::to_string(&reason).unwrap(),
            format!("\"{reason}\"")
        );
    }
    for reason in [
        FenceReason::Registered,
        FenceReason::SessionTimeout,
        FenceReason::ShutDown,
    ] {
        assert_eq!(
            serde_json::to_string(&reason).unwrap(),
            format!("\"{reason}\"")
        );
    }
}
