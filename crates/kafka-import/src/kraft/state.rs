//! [`KafkaMetadata`]: the part of Kafka's metadata that an import needs, and the replay of its records.
//!
//! The records are defined in Kafka's `metadata/src/main/resources/common/metadata`. A value consists of
//! three varints (frame version, type and version) and the message.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_security::acl::{Acl, Operation, PatternType, Permission, ResourceType};
use trimaran_security::users::{ScramCredential, ScramMechanism};
use trimaran_types::{DirectoryId, LeaderEpoch, PartitionIndex, TopicId, TopicName};
use uuid::Uuid;

use super::fields::Fields;

const FRAME_VERSION: usize = 1;
/// The codes of `ConfigResource.Type`.
pub(crate) const TOPIC_RESOURCE: i8 = 2;
pub(crate) const BROKER_RESOURCE: i8 = 4;
pub(crate) const CLIENT_METRICS_RESOURCE: i8 = 16;
pub(crate) const GROUP_RESOURCE: i8 = 32;
/// The directory ids below this one, `MIGRATING` and `UNASSIGNED`, name no directory.
const FIRST_ASSIGNED_DIRECTORY: u128 = 2;
/// The value of a `PartitionChangeRecord`'s leader that changes nothing.
const NO_LEADER_CHANGE: i32 = -2;

const BEGIN_TRANSACTION: usize = 23;
const END_TRANSACTION: usize = 24;
const ABORT_TRANSACTION: usize = 25;

/// The pairs of entity type and name that a quota applies to. A missing name is the default.
pub(crate) type KafkaQuotaEntity = BTreeMap<String, Option<String>>;

/// Why a record cannot be replayed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ReplayError {
    #[error("version {version} of the metadata record type {kind} is newer than Kafka 4.4")]
    Unknown { kind: usize, version: usize },
    #[error("a metadata record of type {0} is malformed, or contradicts earlier records")]
    Invalid(usize),
    #[error("a metadata record has an invalid header")]
    Header,
}

#[derive(Debug, Default)]
pub(crate) struct KafkaMetadata {
    pub(crate) topics: BTreeMap<TopicId, KafkaTopic>,
    /// The values by resource type, resource name and setting.
    pub(crate) configs: BTreeMap<(i8, String, String), String>,
    pub(crate) acls: BTreeMap<Uuid, Acl>,
    pub(crate) credentials: BTreeMap<(String, ScramMechanism), ScramCredential>,
    pub(crate) quotas: BTreeMap<(KafkaQuotaEntity, String), f64>,
    pub(crate) delegation_tokens: BTreeSet<String>,
    pub(crate) next_producer_id: u64,
    pub(super) controllers: BTreeSet<i32>,
    /// Whether ZooKeeper still holds a part of the metadata.
    pub(super) is_migrating: bool,
    /// The records of a metadata transaction (KIP-868), which take effect only at its end.
    transaction: Option<Vec<Vec<u8>>>,
}

#[derive(Debug)]
pub(crate) struct KafkaTopic {
    pub(crate) name: TopicName,
    pub(crate) partitions: BTreeMap<PartitionIndex, KafkaPartition>,
}

#[derive(Debug)]
pub(crate) struct KafkaPartition {
    pub(super) replicas: Vec<i32>,
    /// The directory of the first replica, if one is assigned.
    pub(crate) directory: Option<DirectoryId>,
    pub(crate) leader_epoch: LeaderEpoch,
}

type Replay = fn(&mut KafkaMetadata, &mut Fields<'_>) -> Option<()>;

impl KafkaMetadata {
    /// Replays the value of one record.
    pub(super) fn replay(&mut self, value: &[u8]) -> Result<(), ReplayError> {
        let mut fields = Fields(value);
        let header = [fields.varint(), fields.varint(), fields.varint()];
        let [Some(FRAME_VERSION), Some(kind), Some(version)] = header else {
            return Err(ReplayError::Header);
        };
        match (kind, &mut self.transaction) {
            (BEGIN_TRANSACTION, None) => self.transaction = Some(Vec::new()),
            (END_TRANSACTION, Some(_)) => {
                for value in self.transaction.take().unwrap_or_default() {
                    self.replay(&value)?;
                }
            }
            (ABORT_TRANSACTION, Some(_)) => self.transaction = None,
            (BEGIN_TRANSACTION | END_TRANSACTION | ABORT_TRANSACTION, _) => {
                return Err(ReplayError::Invalid(kind));
            }
            (_, Some(pending)) => pending.push(value.to_vec()),
            (_, None) => {
                let replay =
                    replay_of(kind, version).ok_or(ReplayError::Unknown { kind, version })?;
                replay(self, &mut fields).ok_or(ReplayError::Invalid(kind))?;
            }
        }
        Ok(())
    }

    fn add_topic(&mut self, fields: &mut Fields<'_>) -> Option<()> {
        let topic = KafkaTopic {
            name: TopicName::new(&fields.string()?).ok()?,
            partitions: BTreeMap::new(),
        };
        self.topics
            .insert(TopicId::from_uuid(fields.uuid()?), topic);
        Some(())
    }

    /// Removes a topic and its settings, for which Kafka writes no records of their own.
    fn remove_topic(&mut self, fields: &mut Fields<'_>) -> Option<()> {
        let topic = self.topics.remove(&TopicId::from_uuid(fields.uuid()?))?;
        let is_owned = |kind: i8, name: &str| kind == TOPIC_RESOURCE && name == topic.name.as_str();
        self.configs
            .retain(|(kind, name, _), _| !is_owned(*kind, name));
        Some(())
    }

    fn add_partition(&mut self, fields: &mut Fields<'_>, has_directories: bool) -> Option<()> {
        let index = PartitionIndex(fields.i32()?.try_into().ok()?);
        let topic = self.topics.get_mut(&TopicId::from_uuid(fields.uuid()?))?;
        let replicas = fields.array(Fields::i32)?;
        // The ISR, and the replicas that a reassignment removes and adds.
        for _ in 0..3 {
            fields.array(Fields::i32)?;
        }
        let (_leader, leader_epoch, _partition_epoch) =
            (fields.i32()?, fields.i32()?, fields.i32()?);
        let directories = match has_directories {
            true => fields.array(Fields::uuid)?,
            false => Vec::new(),
        };
        let partition = KafkaPartition {
            replicas,
            directory: first_directory(&directories),
            leader_epoch: LeaderEpoch(leader_epoch),
        };
        topic.partitions.insert(index, partition);
        Some(())
    }

    fn change_partition(&mut self, fields: &mut Fields<'_>) -> Option<()> {
        let index = PartitionIndex(fields.i32()?.try_into().ok()?);
        let topic = self.topics.get_mut(&TopicId::from_uuid(fields.uuid()?))?;
        let partition = topic.partitions.get_mut(&index)?;
        for (tag, mut field) in fields.tagged()? {
            match tag {
                1 if field.i32()? != NO_LEADER_CHANGE => {
                    partition.leader_epoch.0 = partition.leader_epoch.0.checked_add(1)?;
                }
                2 => partition.replicas = field.array(Fields::i32)?,
                8 => partition.directory = first_directory(&field.array(Fields::uuid)?),
                _ => {}
            }
        }
        Some(())
    }

    fn configure(&mut self, fields: &mut Fields<'_>) -> Option<()> {
        let key = (fields.i8()?, fields.string()?, fields.string()?);
        match fields.nullable(Fields::string)? {
            Some(value) => self.configs.insert(key, value),
            None => self.configs.remove(&key),
        };
        Some(())
    }

    fn add_acl(&mut self, fields: &mut Fields<'_>) -> Option<()> {
        let id = fields.uuid()?;
        let acl = Acl {
            resource_type: ResourceType::from_code(fields.i8()?)?,
            resource_name: fields.string()?,
            pattern_type: PatternType::from_code(fields.i8()?)?,
            principal: fields.string()?,
            host: fields.string()?,
            operation: Operation::from_code(fields.i8()?)?,
            permission: Permission::from_code(fields.i8()?)?,
        };
        self.acls.insert(id, acl);
        Some(())
    }

    fn remove_acl(&mut self, fields: &mut Fields<'_>) -> Option<()> {
        self.acls.remove(&fields.uuid()?);
        Some(())
    }

    fn add_credential(&mut self, fields: &mut Fields<'_>) -> Option<()> {
        let key = (fields.string()?, ScramMechanism::from_code(fields.i8()?)?);
        let credential = ScramCredential {
            salt: fields.bytes()?,
            stored_key: fields.bytes()?,
            server_key: fields.bytes()?,
            iterations: fields.i32()?.try_into().ok()?,
        };
        self.credentials.insert(key, credential);
        Some(())
    }

    fn remove_credential(&mut self, fields: &mut Fields<'_>) -> Option<()> {
        let key = (fields.string()?, ScramMechanism::from_code(fields.i8()?)?);
        self.credentials.remove(&key);
        Some(())
    }

    fn set_quota(&mut self, fields: &mut Fields<'_>) -> Option<()> {
        let entity = fields.array(|part| {
            let pair = (part.string()?, part.nullable(Fields::string)?);
            part.tagged().map(|_| pair)
        })?;
        let key = (entity.into_iter().collect(), fields.string()?);
        let value = f64::from_be_bytes(fields.fixed()?);
        match fields.i8()? {
            0 => self.quotas.insert(key, value),
            _ => self.quotas.remove(&key),
        };
        Some(())
    }

    fn add_delegation_token(&mut self, fields: &mut Fields<'_>) -> Option<()> {
        let (_owner, _requester) = (fields.string()?, fields.string()?);
        let (_renewers, _timestamps) = (fields.array(Fields::string)?, fields.fixed::<24>()?);
        self.delegation_tokens.insert(fields.string()?);
        Some(())
    }

    fn remove_delegation_token(&mut self, fields: &mut Fields<'_>) -> Option<()> {
        self.delegation_tokens.remove(&fields.string()?);
        Some(())
    }

    fn allocate_producer_ids(&mut self, fields: &mut Fields<'_>) -> Option<()> {
        let (_broker, _broker_epoch) = (fields.i32()?, fields.fixed::<8>()?);
        self.next_producer_id = i64::from_be_bytes(fields.fixed()?).try_into().ok()?;
        Some(())
    }

    fn set_migration_state(&mut self, fields: &mut Fields<'_>) -> Option<()> {
        // `ZkMigrationState.NONE` and `POST_MIGRATION`.
        self.is_migrating = !matches!(fields.i8()?, 0 | 3);
        Some(())
    }

    fn register_controller(&mut self, fields: &mut Fields<'_>) -> Option<()> {
        self.controllers.insert(fields.i32()?);
        Some(())
    }

    fn unregister_controller(&mut self, fields: &mut Fields<'_>) -> Option<()> {
        self.controllers.remove(&fields.i32()?);
        Some(())
    }
}

/// Returns the function that replays a type of record, unless the type or version is unknown.
fn replay_of(kind: usize, version: usize) -> Option<Replay> {
    Some(match (kind, version) {
        (2, 0) => KafkaMetadata::add_topic,
        (3, 0) => |metadata, fields| metadata.add_partition(fields, false),
        (3, 1 | 2) => |metadata, fields| metadata.add_partition(fields, true),
        (4, 0) => KafkaMetadata::configure,
        (5, 0..=2) => KafkaMetadata::change_partition,
        (9, 0) => KafkaMetadata::remove_topic,
        (10, 0) => KafkaMetadata::add_delegation_token,
        (11, 0) => KafkaMetadata::add_credential,
        (14, 0) => KafkaMetadata::set_quota,
        (15, 0) => KafkaMetadata::allocate_producer_ids,
        (18, 0) => KafkaMetadata::add_acl,
        (19, 0) => KafkaMetadata::remove_acl,
        (21, 0) => KafkaMetadata::set_migration_state,
        (22, 0) => KafkaMetadata::remove_credential,
        (26, 0) => KafkaMetadata::remove_delegation_token,
        (27, _) => KafkaMetadata::register_controller,
        (29, _) => KafkaMetadata::unregister_controller,
        // Brokers and their fencing, feature levels, no-ops and eligible leaders do not concern a new node.
        (0 | 1 | 7 | 8 | 12 | 17 | 20 | 28, _) => |_, _| Some(()),
        _ => return None,
    })
}

fn first_directory(directories: &[Uuid]) -> Option<DirectoryId> {
    let first = directories.first().copied();
    let assigned = first.filter(|it| it.as_u128() >= FIRST_ASSIGNED_DIRECTORY);
    assigned.map(DirectoryId::from_uuid)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a `TopicRecord` whose name is one letter.
    fn topic(name: u8) -> Vec<u8> {
        [&[1, 2, 0, 2, name][..], &[name; 16], &[0]].concat()
    }

    #[test]
    fn metadata_transaction_takes_effect_only_at_its_end() {
        let [begin, end, abort] = [23, 24, 25].map(|kind| vec![1, kind, 0, 0]);
        let [a, b, c, d] = b"abcd".map(topic);
        let mut metadata = KafkaMetadata::default();
        for value in [&begin, &a, &end, &begin, &b, &abort, &c, &begin, &d] {
            metadata.replay(value).unwrap();
        }
        let names: Vec<_> = metadata
            .topics
            .values()
            .map(|it| it.name.as_str())
            .collect();
        assert_eq!(names, ["a", "c"]);
    }

    #[test]
    fn unknown_and_truncated_records_are_errors() {
        let mut metadata = KafkaMetadata::default();
        for (kind, version) in [(99, 0), (18, 1)] {
            let unknown = ReplayError::Unknown {
                kind: kind.into(),
                version: version.into(),
            };
            assert_eq!(metadata.replay(&[1, kind, version, 0]), Err(unknown));
        }
        assert_eq!(
            metadata.replay(&topic(b'a')[..9]),
            Err(ReplayError::Invalid(2))
        );
    }
}
