//! [`Snapshot`]: an image expressed as the records that rebuild it.
//!
//! Taking a snapshot of an image and rebuilding it gives the same image, including epochs, change
//! reasons and log position. A snapshot is encoded like an entry: one format byte, then MessagePack
//! with named fields. The code that stores it adds the checksum.

use serde::{Deserialize, Serialize};
use trimaran_types::TopicIdPartition;

use crate::MetadataVersion;
use crate::entry::{EntryError, decode_formatted, require_supported_records};
use crate::image::{
    BrokerRegistration, ConfigsImage, ImagePosition, MetadataImage, PartitionRef, TopicImage,
};
use crate::record::{
    AccessControlEntry, ClientQuota, Config, ConfigResourceType, DecodedRecord, DelegationToken,
    FeatureLevel, FileDefaults, LogDirectories, MetadataRecord, Partition, ProducerIds,
    PurgeBackup, RegisterBroker, RemotePartition, ScopedToken, Topic, TopicClosure,
    UserScramCredential,
};
use crate::replay::InvalidRecord;
use crate::snapshot_replay::SnapshotReplay;

/// The only snapshot format.
const SNAPSHOT_FORMAT: u8 = 1;

/// The records that rebuild an image, and the image's log position.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Snapshot {
    /// The log position of the image.
    pub position: ImagePosition,
    /// The records, in replay order.
    pub records: Vec<MetadataRecord>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct DecodedSnapshot {
    position: ImagePosition,
    records: Vec<DecodedRecord>,
}

/// An error in encoding, decoding or replaying a snapshot.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// Encoding failed, or the bytes are not a snapshot that this release supports.
    #[error("metadata snapshot cannot be read or written")]
    Bytes(#[from] EntryError),
    /// A record is inconsistent with the preceding records.
    #[error("record {record} of the metadata snapshot is invalid")]
    Invalid {
        /// The zero-based index of the record.
        record: usize,
        /// The reason why the record is invalid.
        #[source]
        cause: InvalidRecord,
    },
}

impl Snapshot {
    /// Takes a snapshot of `image`.
    pub fn from_image(image: &MetadataImage) -> Self {
        Self {
            position: image.position,
            records: image_to_records(image),
        }
    }

    /// Removes the salts and keys of all credentials, for a reader that is not a node.
    pub fn blank_credentials(&mut self) {
        self.records
            .iter_mut()
            .for_each(MetadataRecord::blank_credential);
    }

    /// Rebuilds the image.
    ///
    /// # Errors
    /// Fails if a record is invalid, which means that the snapshot is corrupt.
    pub fn image(&self) -> Result<MetadataImage, SnapshotError> {
        let mut replay = SnapshotReplay::begin(self.position);
        replay.replay(&self.records)?;
        Ok(replay.finish())
    }

    /// Encodes the snapshot.
    pub fn encode(&self) -> Result<Vec<u8>, SnapshotError> {
        let mut bytes = vec![SNAPSHOT_FORMAT];
        rmp_serde::encode::write_named(&mut bytes, self).map_err(EntryError::Unencodable)?;
        Ok(bytes)
    }

    /// Decodes a snapshot.
    ///
    /// # Errors
    /// Fails unless `bytes` hold exactly one snapshot and this release supports all its records.
    pub fn decode(bytes: &[u8]) -> Result<Self, SnapshotError> {
        let decoded: DecodedSnapshot = decode_formatted(bytes)?;
        Ok(Self {
            position: decoded.position,
            records: require_supported_records(decoded.records)?,
        })
    }
}

/// Returns the records that rebuild `image` from an empty image: features, brokers, each topic with
/// its partitions, settings, producer ids, ACLs, credentials, quotas, the schema registry and mirrors.
pub fn image_to_records(image: &MetadataImage) -> Vec<MetadataRecord> {
    let mut records = Vec::new();
    for (name, level) in image.features.iter() {
        records.push(
            FeatureLevel {
                level_12_at: image
                    .features
                    .level_12_at()
                    .filter(|_| name == MetadataVersion::FEATURE),
                name: name.to_owned(),
                level,
                origin: image
                    .features
                    .history_origin()
                    .filter(|_| name == MetadataVersion::FEATURE),
            }
            .into(),
        );
    }
    records.extend(
        image
            .brokers
            .iter()
            .map(|broker| RegisterBroker::from(broker).into()),
    );
    for (broker_id, directories) in image.log_directories.clone() {
        records.push(
            LogDirectories {
                broker_id,
                log_dirs: directories,
            }
            .into(),
        );
    }
    // Each deleted topic releases its name before another topic can need it.
    for deleted in image.deleted_topics.iter() {
        append_topic_records(&deleted.topic, &mut records);
        records.extend(deleted.configs.iter().map(|(name, value)| {
            MetadataRecord::from(Config {
                resource_type: ConfigResourceType::Topic,
                resource_name: deleted.topic.name.to_string(),
                name: name.clone(),
                value: Some(value.clone()),
            })
        }));
        records.push(deleted.deletion.clone().into());
    }
    for topic in image.topics.iter() {
        append_topic_records(topic, &mut records);
    }
    append_config_records(&image.configs, &mut records);
    append_file_defaults(&image.configs, &mut records);
    let producer_ids = &image.producer_ids;
    if let Some(owner) = producer_ids.last_block {
        records.push(
            ProducerIds {
                broker_id: owner.broker_id,
                broker_epoch: owner.broker_epoch,
                next_producer_id: producer_ids.next_producer_id,
            }
            .into(),
        );
    }
    append_security_records(image, &mut records);
    image.schemas.append_records(&mut records);
    image.mirrors.append_records(&mut records);
    for &topic_id in &image.purged_backups {
        records.push(PurgeBackup { topic_id }.into());
    }
    records
}

/// Returns the records that a backup carries to another cluster, whatever its nodes and topics: the
/// settings of the cluster and of groups, ACLs, credentials, quotas and the schema registry.
pub fn portable_records(image: &MetadataImage) -> Vec<MetadataRecord> {
    let mut records = Vec::new();
    // The other cluster has other files, so this one's defaults travel as dynamic values.
    let mut configs = image.configs.clone();
    configs.merge_file_defaults();
    append_config_records(&configs, &mut records);
    append_security_records(image, &mut records);
    image.schemas.append_records(&mut records);
    records.retain(is_portable);
    records
}

/// Returns the records of the *catalog*, which a standby copies: ACLs, credentials, quotas, the settings of groups
/// and the schema registry.
pub fn catalog_records(image: &MetadataImage) -> Vec<MetadataRecord> {
    let mut records = portable_records(image);
    records.retain(|record| record_class(record) == RecordClass::Mirrored);
    records
}

/// Returns `false` if the [`catalog_records`] of two images may differ.
pub fn has_same_catalog(left: &MetadataImage, right: &MetadataImage) -> bool {
    left.acls == right.acls
        && left.users == right.users
        && left.quotas == right.quotas
        && left.tokens == right.tokens
        && left.delegation_tokens == right.delegation_tokens
        && left.schemas == right.schemas
        && left.configs.groups_map() == right.configs.groups_map()
}

/// Returns whether [`portable_records`] can return this record.
pub fn is_portable(record: &MetadataRecord) -> bool {
    matches!(
        record_class(record),
        RecordClass::BackedUp | RecordClass::Mirrored
    )
}

/// Whether a record reaches other clusters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordClass {
    /// It stays in its cluster.
    Local,
    /// Backups and mirrors describe the topic, and the other cluster writes records of its own.
    OfTopic,
    /// A backup has it, but no mirror copies it.
    BackedUp,
    /// A backup has it, and a standby copies it.
    Mirrored,
}

/// Classifies a record. The match is exhaustive, so that no new record is omitted by accident.
pub fn record_class(record: &MetadataRecord) -> RecordClass {
    use MetadataRecord as R;
    match record {
        R::Config(config) => match config.resource_type {
            ConfigResourceType::Topic => RecordClass::OfTopic,
            ConfigResourceType::Broker if !config.resource_name.is_empty() => RecordClass::Local,
            ConfigResourceType::Broker | ConfigResourceType::ClientMetrics => RecordClass::BackedUp,
            ConfigResourceType::Group => RecordClass::Mirrored,
        },
        R::ReservedSchemaIds(_) => RecordClass::BackedUp,
        R::AccessControlEntry(_)
        | R::UserScramCredential(_)
        | R::ClientQuota(_)
        | R::ScopedToken(_)
        | R::DelegationToken(_)
        | R::Schema(_)
        | R::RetiredSchemaId(_)
        | R::SchemaOptions(_)
        | R::SubjectVersion(_)
        | R::DeleteSubjectVersions(_)
        | R::SchemaCompatibility(_)
        | R::SchemaMode(_) => RecordClass::Mirrored,
        R::Topic(_)
        | R::Partition(_)
        | R::RemotePartition(_)
        | R::SoftDeleteTopic(_)
        | R::DeferredMarker(_) => RecordClass::OfTopic,
        R::RegisterBroker(_)
        | R::LogDirectories(_)
        | R::ProducerIds(_)
        | R::FeatureLevel(_)
        | R::Mirror(_)
        | R::MirrorTopic(_)
        | R::MirrorPartition(_)
        | R::MirrorAcl(_)
        | R::FailoverPoint(_)
        | R::FileDefaults(_)
        | R::TopicClosure(_)
        | R::TopicOrigin(_)
        | R::PurgeBackup(_) => RecordClass::Local,
        // A snapshot has only the results of these changes.
        R::UnregisterBroker(_)
        | R::BrokerRegistrationChange(_)
        | R::RemoveTopic(_)
        | R::RestoreTopic(_)
        | R::PartitionChange(_)
        | R::RemoveAccessControlEntry(_)
        | R::RemoveUserScramCredential(_)
        | R::RemoveMirror(_)
        | R::Annotation(_)
        | R::NoOp(_) => RecordClass::Local,
    }
}

impl From<&BrokerRegistration> for RegisterBroker {
    /// Returns the record that recreates this registration, including the reason for its last
    /// change.
    fn from(broker: &BrokerRegistration) -> Self {
        Self {
            broker_id: broker.broker_id,
            incarnation_id: broker.incarnation_id,
            broker_epoch: broker.broker_epoch,
            client_address: broker.client_address.clone(),
            inter_node_address: broker.inter_node_address.clone(),
            kafka_address: broker.kafka_address.clone(),
            listeners: broker.listeners.clone(),
            rack: broker.rack.clone(),
            directories: broker.directories.clone(),
            fenced: broker.fenced,
            in_controlled_shutdown: broker.in_controlled_shutdown,
            reason: broker.last_change.reason,
            origin: Some(broker.last_change.origin),
        }
    }
}

fn append_topic_records(topic: &TopicImage, records: &mut Vec<MetadataRecord>) {
    records.push(
        Topic {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            has_kafka_min_isr: topic.has_kafka_min_isr,
        }
        .into(),
    );
    if topic.is_closed {
        let closure = TopicClosure {
            topic_id: topic.topic_id,
            is_closed: true,
        };
        records.push(closure.into());
    }
    records.extend(topic.origin.as_deref().cloned().map(MetadataRecord::from));
    for (partition, state) in topic.partitions() {
        records.push(
            partition_record(PartitionRef {
                topic,
                partition,
                state,
            })
            .into(),
        );
        records.extend(
            topic
                .deferred_markers(partition)
                .copied()
                .map(MetadataRecord::from),
        );
        records.extend(topic.remote_state(partition).map(|state| {
            let topic_id = topic.topic_id;
            MetadataRecord::from(RemotePartition {
                partition: TopicIdPartition {
                    topic_id,
                    partition,
                },
                state: Some(state),
            })
        }));
    }
}

fn partition_record(partition_ref: PartitionRef<'_>) -> Partition {
    let state = partition_ref.state;
    Partition {
        topic_id: partition_ref.topic.topic_id,
        partition: partition_ref.partition,
        replicas: state.replicas.clone(),
        directories: state.directories.clone(),
        isr: state.isr.clone(),
        leader: state.leader,
        leader_epoch: state.leader_epoch,
        partition_epoch: state.partition_epoch,
        leader_recovery: state.leader_recovery,
        adding_replicas: state.adding_replicas.clone(),
        removing_replicas: state.removing_replicas.clone(),
        eligible_leader_replicas: state.eligible_leader_replicas.clone(),
        last_known_eligible: state.last_known_eligible.clone(),
        history: state.history.clone(),
        reason: state.last_change.reason,
        reason_broker: state.last_change.broker,
        origin: Some(state.last_change.origin),
    }
}

fn append_file_defaults(configs: &ConfigsImage, records: &mut Vec<MetadataRecord>) {
    let of_brokers = configs.broker_files().iter();
    let of_brokers = of_brokers.map(|(id, values)| (Some(*id), values));
    for (broker_id, values) in of_brokers.chain([(None, configs.file_defaults())]) {
        if !values.is_empty() {
            let values = values.clone();
            records.push(FileDefaults { broker_id, values }.into());
        }
    }
}

fn append_config_records(configs: &ConfigsImage, records: &mut Vec<MetadataRecord>) {
    let topics = configs
        .topics_map()
        .iter()
        .map(|(name, values)| (name.to_string(), values));
    let brokers = configs
        .brokers_map()
        .iter()
        .map(|(id, values)| (id.to_string(), values));
    let cluster = std::iter::once((String::new(), configs.cluster_map()));
    let groups = configs
        .groups_map()
        .iter()
        .map(|(id, values)| (id.clone(), values));
    let subscriptions = configs
        .subscriptions_map()
        .iter()
        .map(|(name, values)| (ConfigResourceType::ClientMetrics, (name.clone(), values)));
    let resources = topics
        .map(|resource| (ConfigResourceType::Topic, resource))
        .chain(
            brokers
                .chain(cluster)
                .map(|resource| (ConfigResourceType::Broker, resource)),
        )
        .chain(groups.map(|resource| (ConfigResourceType::Group, resource)))
        .chain(subscriptions);
    for (resource_type, (resource_name, values)) in resources {
        records.extend(values.iter().map(|(key, value)| {
            MetadataRecord::from(Config {
                resource_type,
                resource_name: resource_name.clone(),
                name: key.clone(),
                value: Some(value.clone()),
            })
        }));
    }
}

fn append_security_records(image: &MetadataImage, records: &mut Vec<MetadataRecord>) {
    let acls = image.acls.iter().cloned();
    records.extend(acls.map(|acl| MetadataRecord::from(AccessControlEntry { acl })));
    for (name, credentials) in image.users.iter() {
        records.extend(credentials.iter().map(|(mechanism, credential)| {
            MetadataRecord::from(UserScramCredential {
                name: name.to_owned(),
                mechanism: *mechanism,
                credential: credential.clone(),
            })
        }));
    }
    records.extend(image.tokens.iter().map(|(id, grant)| {
        MetadataRecord::from(ScopedToken {
            id: id.clone(),
            grant: Some(grant.clone()),
        })
    }));
    records.extend(image.delegation_tokens.iter().map(|(id, token)| {
        MetadataRecord::from(DelegationToken {
            id: id.clone(),
            token: Some(token.clone()),
        })
    }));
    for (entity, values) in image.quotas.iter() {
        records.extend(values.iter().map(|(kind, value)| {
            MetadataRecord::from(ClientQuota {
                entity: entity.clone(),
                kind: *kind,
                value: Some(*value),
            })
        }));
    }
}

#[cfg(test)]
mod tests {
    use trimaran_types::MetadataOffset;

    use super::*;
    use crate::record::NoOp;

    fn snapshot() -> Snapshot {
        let position = ImagePosition {
            index: 9,
            term: 2,
            next_offset: MetadataOffset(5),
            entry_time: None,
        };
        Snapshot {
            position,
            records: vec![NoOp {}.into()],
        }
    }

    #[test]
    fn snapshot_encoding_matches_golden_bytes() {
        let golden = b"\x01\x82\xa8position\x83\xa5index\x09\xa4term\x02\xabnext_offset\x05\
            \xa7records\x91\x83\xa4type\xa4NoOp\xa7version\0\xa4data\x80";
        assert_eq!(snapshot().encode().unwrap(), golden);
        assert_eq!(Snapshot::decode(golden).unwrap(), snapshot());
    }

    #[test]
    fn truncated_or_inconsistent_snapshot_is_rejected() {
        let bytes = snapshot().encode().unwrap();
        for length in 0..bytes.len() {
            assert!(
                Snapshot::decode(&bytes[..length]).is_err(),
                "truncated to {length} bytes"
            );
        }
        let partition = trimaran_types::PartitionIndex(0);
        let topic_id = "AAAAAAAAAAAAAAAAAAAAAQ".parse().unwrap();
        let unknown_topic_change = crate::record::PartitionChange::new(
            topic_id,
            partition,
            crate::record::ChangeReason::Elected,
        );
        let damaged = Snapshot {
            records: vec![NoOp {}.into(), unknown_topic_change.into()],
            ..snapshot()
        };
        assert!(matches!(
            damaged.image(),
            Err(SnapshotError::Invalid { record: 1, .. })
        ));
    }
}
