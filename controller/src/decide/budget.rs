//! [`RecordBudget`]: limits the records and bytes that one decision may write.
//!
//! A log entry has limits on records and bytes, and is shared with other requests. A decision that
//! can be split uses at most half of each limit; an atomic decision may fill an entry.

use trimaran_metadata::record::{
    AccessControlEntry, DeleteSubjectVersions, FailoverPoint, Mirror, MirrorPartitionState,
    MirrorTopic, Partition, PartitionChange, RegisterBroker, RemoveAccessControlEntry,
    ReservedSchemaIds, RetiredSchemaId, SchemaCompatibility, SchemaMode, SubjectVersion,
};
use trimaran_metadata::{ListenerEndpoint, MetadataRecord};
use trimaran_security::acl::Acl;
use trimaran_security::quota::{EntityName, QuotaEntity};
use trimaran_types::heartbeat::LogDirectory;
use trimaran_types::limits::{
    METADATA_ENTRY_BYTES_MAX, METADATA_ENTRY_RECORDS_MAX, SUBJECT_NAME_BYTES_MAX,
};
use trimaran_types::schemas::SchemaDefinition;

/// An upper bound on the envelope, field names, numbers and fixed-length strings of any record.
const FIXED_BYTES_MAX: usize = 512;
/// One broker id in MessagePack.
const BROKER_BYTES_MAX: usize = 5;
/// The length of a string in MessagePack.
const LENGTH_BYTES_MAX: usize = 5;
/// A producer id and an offset in MessagePack.
const TRANSACTION_BYTES_MAX: usize = 19;
/// One 22-character id in MessagePack.
const ID_BYTES_MAX: usize = 23;
/// An upper bound on the field names, length prefixes and protocol of one listener.
const LISTENER_FIXED_BYTES_MAX: usize = 64;
/// An upper bound on the field names, length prefixes and version of one schema reference.
const REFERENCE_FIXED_BYTES_MAX: usize = 64;

/// The records and bytes that a decision may still write.
#[derive(Debug, Clone)]
pub(super) struct RecordBudget {
    records: usize,
    bytes: usize,
}

impl RecordBudget {
    /// Returns the budget for a decision that can be split.
    pub(super) const fn half_entry() -> Self {
        Self {
            records: METADATA_ENTRY_RECORDS_MAX / 2,
            bytes: METADATA_ENTRY_BYTES_MAX / 2,
        }
    }

    /// Returns the small budget used when a broker fails or stops, because the other brokers serve no
    /// client while they apply an entry.
    pub(super) const fn small_batch() -> Self {
        Self {
            records: METADATA_ENTRY_RECORDS_MAX / 40,
            bytes: METADATA_ENTRY_BYTES_MAX / 2,
        }
    }

    /// Returns the budget for an atomic decision: a full entry minus space for the entry's own
    /// fields.
    pub(super) const fn full_entry() -> Self {
        Self {
            records: METADATA_ENTRY_RECORDS_MAX,
            bytes: METADATA_ENTRY_BYTES_MAX - 1024,
        }
    }

    #[cfg(test)]
    pub(super) const fn with_record_limit(records: usize) -> Self {
        Self {
            records,
            bytes: METADATA_ENTRY_BYTES_MAX,
        }
    }

    /// Reserves space for `record`. Returns false if it does not fit.
    pub(super) fn try_reserve(&mut self, record: &MetadataRecord) -> bool {
        self.try_reserve_bytes(encoded_bytes_max(record))
    }

    /// Reserves space for the record of `change`. Returns false if it does not fit.
    pub(super) fn try_reserve_change(&mut self, change: &PartitionChange) -> bool {
        self.try_reserve_bytes(change_bytes_max(change))
    }

    const fn try_reserve_bytes(&mut self, bytes: usize) -> bool {
        if self.records == 0 || self.bytes < bytes {
            return false;
        }
        self.records -= 1;
        self.bytes -= bytes;
        true
    }
}

/// Returns an upper bound on a record's encoded size without encoding it.
pub(crate) fn encoded_bytes_max(record: &MetadataRecord) -> usize {
    let (brokers, ids, texts) = match record {
        MetadataRecord::RegisterBroker(record) => {
            (0, record.directories.len(), registration_text_bytes(record))
        }
        MetadataRecord::BrokerRegistrationChange(record) => {
            (0, record.directories.as_ref().map_or(0, Vec::len), 0)
        }
        MetadataRecord::Topic(record) => (0, 0, record.name.as_str().len()),
        MetadataRecord::Partition(record) => (broker_count(record), record.directories.len(), 0),
        MetadataRecord::PartitionChange(record) => return change_bytes_max(record),
        MetadataRecord::Config(record) => {
            let value = record.value.as_ref().map_or(0, String::len);
            (0, 0, record.resource_name.len() + record.name.len() + value)
        }
        MetadataRecord::FeatureLevel(record) => (0, 0, record.name.len()),
        MetadataRecord::AccessControlEntry(AccessControlEntry { acl })
        | MetadataRecord::RemoveAccessControlEntry(RemoveAccessControlEntry { acl }) => {
            (0, 0, acl_bytes(acl))
        }
        MetadataRecord::UserScramCredential(record) => {
            let credential = &record.credential;
            let keys = credential.stored_key.len() + credential.server_key.len();
            // MessagePack needs up to two bytes for each element of a byte array.
            (0, 0, record.name.len() + 2 * (credential.salt.len() + keys))
        }
        MetadataRecord::RemoveUserScramCredential(record) => (0, 0, record.name.len()),
        MetadataRecord::ScopedToken(record) => (0, 0, token_text_bytes(record)),
        MetadataRecord::DelegationToken(record) => (0, 0, delegation_token_text_bytes(record)),
        MetadataRecord::ClientQuota(record) => (0, 0, entity_name_bytes(&record.entity)),
        MetadataRecord::Schema(record) => (
            0,
            0,
            definition_bytes_max(&record.definition) + record.context.qualify("").len(),
        ),
        MetadataRecord::RetiredSchemaId(RetiredSchemaId { context, .. })
        | MetadataRecord::ReservedSchemaIds(ReservedSchemaIds { context, .. }) => {
            (0, 0, context.qualify("").len())
        }
        MetadataRecord::SchemaOptions(record) => {
            (0, 0, record.options.text_bytes() + SUBJECT_NAME_BYTES_MAX)
        }
        MetadataRecord::SubjectVersion(SubjectVersion { subject, .. })
        | MetadataRecord::DeleteSubjectVersions(DeleteSubjectVersions { subject, .. }) => {
            (0, 0, subject.as_str().len())
        }
        MetadataRecord::SchemaCompatibility(SchemaCompatibility { subject, .. })
        | MetadataRecord::SchemaMode(SchemaMode { subject, .. }) => {
            (0, 0, subject.as_ref().map_or(0, |name| name.as_str().len()))
        }
        MetadataRecord::FileDefaults(record) => {
            // MessagePack puts at most five bytes before a string.
            let values = record.values.iter();
            (
                0,
                0,
                values.map(|(name, it)| name.len() + it.len() + 10).sum(),
            )
        }
        MetadataRecord::Annotation(record) => (0, 0, record.text.len()),
        MetadataRecord::LogDirectories(record) => {
            (0, 0, record.log_dirs.iter().map(directory_bytes_max).sum())
        }
        MetadataRecord::Mirror(record) => (0, 0, mirror_bytes_max(record)),
        MetadataRecord::TopicOrigin(record) => (0, 0, origin_bytes_max(record)),
        MetadataRecord::RemoveMirror(record) => (0, 0, record.name.len()),
        MetadataRecord::MirrorTopic(record) => (0, 0, link_bytes_max(record)),
        MetadataRecord::FailoverPoint(record) => (0, 0, point_bytes_max(record)),
        MetadataRecord::MirrorPartition(record) => (0, 0, state_bytes_max(&record.state)),
        MetadataRecord::MirrorAcl(record) => (0, 0, record.mirror.len() + acl_bytes(&record.acl)),
        MetadataRecord::UnregisterBroker(_)
        | MetadataRecord::SoftDeleteTopic(_)
        | MetadataRecord::RestoreTopic(_)
        | MetadataRecord::DeferredMarker(_)
        | MetadataRecord::RemotePartition(_)
        | MetadataRecord::PurgeBackup(_)
        | MetadataRecord::TopicClosure(_)
        | MetadataRecord::RemoveTopic(_)
        | MetadataRecord::ProducerIds(_)
        | MetadataRecord::NoOp(_) => (0, 0, 0),
    };
    FIXED_BYTES_MAX + brokers * BROKER_BYTES_MAX + ids * ID_BYTES_MAX + texts
}

const fn broker_count(record: &Partition) -> usize {
    record.replicas.len()
        + record.isr.len()
        + record.adding_replicas.len()
        + record.removing_replicas.len()
        + record.eligible_leader_replicas.len()
        + record.last_known_eligible.len()
}

const fn acl_bytes(acl: &Acl) -> usize {
    acl.resource_name.len() + acl.principal.len() + acl.host.len()
}

fn mirror_bytes_max(mirror: &Mirror) -> usize {
    let settings = mirror.credentials.iter().flat_map(|it| &it.0);
    let scope = &mirror.scope;
    let texts = [&mirror.name, &mirror.source, &mirror.source_cluster_id]
        .into_iter()
        .chain(settings.flat_map(|(key, value)| [key, value]))
        .chain(
            [&scope.topics, &scope.exclude_topics, &scope.groups]
                .into_iter()
                .flatten(),
        )
        .chain(&mirror.skipped_topics)
        .chain(&scope.schema_registry);
    let history = mirror.source_history.map_or(0, |_| FIXED_BYTES_MAX);
    history
        + texts
            .map(|text| LENGTH_BYTES_MAX + text.len())
            .sum::<usize>()
}

fn origin_bytes_max(origin: &trimaran_metadata::record::TopicOrigin) -> usize {
    const PARTITION_BYTES_MAX: usize = 40;
    const REJOIN_BYTES_MAX: usize = 32;
    let partitions = origin.partitions.iter();
    let rejoins = partitions.flat_map(|it| it.own_rejoin.iter().chain(&it.origin_rejoin));
    origin.cluster_id.len()
        + origin.partitions.len() * PARTITION_BYTES_MAX
        + rejoins.count() * REJOIN_BYTES_MAX
}

fn link_bytes_max(link: &MirrorTopic) -> usize {
    let indexes = link.trimmed_partitions.as_ref().map_or(0, Vec::len);
    link.mirror.len() + link.name.as_str().len() + indexes * BROKER_BYTES_MAX
}

fn point_bytes_max(point: &FailoverPoint) -> usize {
    /// The size of a partition, a group, a position or a run, without its texts.
    const ITEM_BYTES_MAX: usize = 64;
    let mut bytes = point.partitions.len() * ITEM_BYTES_MAX;
    for group in &point.groups {
        bytes += ITEM_BYTES_MAX + group.id.len();
        for (_, position) in &group.positions {
            bytes += (1 + position.unfinished.len()) * ITEM_BYTES_MAX + position.metadata.len();
        }
    }
    bytes
}

fn state_bytes_max(state: &MirrorPartitionState) -> usize {
    /// A range of offsets, with the name of its list.
    const RANGE_BYTES_MAX: usize = 48;
    /// A checksum, with its name.
    const CRC_BYTES_MAX: usize = 14;
    let tail = state.saved_tail.as_ref().map(|tail| &tail.end);
    let ends = state.end.iter().chain(&state.reversed_from).chain(tail);
    let transactions: usize = ends.map(|end| end.open_transactions.len()).sum();
    tail.map_or(0, |_| FIXED_BYTES_MAX / 2)
        + transactions * TRANSACTION_BYTES_MAX
        + state.end.iter().filter_map(|end| end.last_crc).count() * CRC_BYTES_MAX
        + state.replaced_losses.len() * RANGE_BYTES_MAX
        + state.stop.as_ref().map_or(0, |it| it.cause.len())
}

const fn directory_bytes_max(directory: &LogDirectory) -> usize {
    FIXED_BYTES_MAX + directory.path.len()
}

fn definition_bytes_max(definition: &SchemaDefinition) -> usize {
    definition.text_bytes() + definition.references.len() * REFERENCE_FIXED_BYTES_MAX
}

const fn listener_bytes_max(listener: &ListenerEndpoint) -> usize {
    LISTENER_FIXED_BYTES_MAX + listener.name.len() + listener.address.len()
}

fn registration_text_bytes(record: &RegisterBroker) -> usize {
    let optional: usize = record
        .rack
        .iter()
        .chain(&record.kafka_address)
        .map(String::len)
        .sum();
    let listeners: usize = record.listeners.iter().map(listener_bytes_max).sum();
    record.client_address.len() + record.inter_node_address.len() + optional + listeners
}

fn entity_name_bytes(entity: &QuotaEntity) -> usize {
    let parts = [&entity.user, &entity.client_id, &entity.ip];
    let lengths = parts.into_iter().flatten().map(|part| match part {
        EntityName::Named(name) => name.len(),
        EntityName::Default => 0,
    });
    lengths.sum()
}

fn change_bytes_max(change: &PartitionChange) -> usize {
    let brokers: usize = [
        &change.replicas,
        &change.isr,
        &change.adding_replicas,
        &change.removing_replicas,
        &change.eligible_leader_replicas,
        &change.last_known_eligible,
    ]
    .into_iter()
    .flatten()
    .map(Vec::len)
    .sum();
    let directories = change.directories.as_ref().map_or(0, Vec::len);
    FIXED_BYTES_MAX + brokers * BROKER_BYTES_MAX + directories * ID_BYTES_MAX
}

fn delegation_token_text_bytes(record: &trimaran_metadata::record::DelegationToken) -> usize {
    let principals = record.token.iter().flat_map(|token| token.principals());
    let lengths = principals.map(|principal| LENGTH_BYTES_MAX + principal.as_str().len());
    record.id.len() + lengths.sum::<usize>()
}

fn token_text_bytes(record: &trimaran_metadata::record::ScopedToken) -> usize {
    let grant_bytes = record.grant.as_ref().map_or(0, |grant| {
        grant.issuer.as_str().len() + grant.topic.len() + grant.key.as_ref().map_or(0, String::len)
    });
    record.id.0.len() + grant_bytes
}
