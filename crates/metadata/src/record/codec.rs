//! [`MetadataRecord`] and its envelope: `{"type": .., "version": .., "data": {..}}`.
//!
//! JSON and MessagePack both use these three fields in this order. The type and version precede the
//! data so that the decoder always knows which schema applies. Any other order is rejected.

use std::fmt;

use serde::de::{self, Deserialize, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde::ser::{Serialize, SerializeStruct, Serializer};
use trimaran_security::acl::ResourceType;
use trimaran_security::quota::QuotaKind;
use trimaran_types::schemas::SubjectName;

use super::{
    AccessControlEntry, Annotation, BrokerRegistrationChange, ClientQuota, Config,
    ConfigResourceType, DeferredMarker, DelegationToken, DeleteSubjectVersions, FailoverPoint,
    FeatureLevel, FileDefaults, LogDirectories, Mirror, MirrorAcl, MirrorPartition, MirrorTopic,
    NoOp, Partition, PartitionChange, ProducerIds, PurgeBackup, RegisterBroker, RemotePartition,
    RemoveAccessControlEntry, RemoveMirror, RemoveTopic, RemoveUserScramCredential,
    ReservedSchemaIds, RestoreTopic, RetiredSchemaId, Schema, SchemaCompatibility, SchemaMode,
    SchemaOptions, ScopedToken, SoftDeleteTopic, SubjectVersion, Topic, TopicClosure, TopicOrigin,
    UnregisterBroker, UserScramCredential,
};
use crate::metadata_version::MetadataVersion;
use crate::settings::{is_consumer_setting, is_streams_setting};

/// Maximum number of characters of an unknown type name to include in an error.
const UNKNOWN_TYPE_CHARACTERS_MAX: usize = 64;

macro_rules! metadata_records {
    ($($(#[doc = $doc:literal])* $name:ident = $version:literal;)*) => {
        /// A single change to the cluster metadata.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum MetadataRecord {
            $($(#[doc = $doc])* $name($name),)*
        }

        /// The record types. Their names are stored in the log and must never change.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum RecordType {
            $($(#[doc = $doc])* $name,)*
        }

        impl RecordType {
            /// All record types.
            pub const ALL: &'static [Self] = &[$(Self::$name),*];

            /// Returns the type name used in the envelope.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => stringify!($name)),* }
            }

            /// Returns the newest version that this release can read.
            pub const fn version_max(self) -> u16 {
                match self { $(Self::$name => $version),* }
            }

            /// This function contains the decoders of all records. Because it is never inlined, crates
            /// share its instance for a format instead of each compiling their own.
            #[inline(never)]
            fn decode_data<'de, A: MapAccess<'de>>(
                self,
                map: &mut A,
            ) -> Result<MetadataRecord, A::Error> {
                match self {
                    $(Self::$name => map.next_value().map(MetadataRecord::$name),)*
                }
            }
        }

        impl MetadataRecord {
            /// Returns the record's type.
            pub const fn record_type(&self) -> RecordType {
                match self { $(Self::$name(_) => RecordType::$name),* }
            }
        }

        impl Serialize for MetadataRecord {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                let record_type = self.record_type();
                let mut envelope = serializer.serialize_struct("MetadataRecord", 3)?;
                envelope.serialize_field("type", record_type.name())?;
                envelope.serialize_field("version", &self.version())?;
                match self {
                    $(Self::$name(data) => envelope.serialize_field("data", data)?,)*
                }
                envelope.end()
            }
        }

        $(impl From<$name> for MetadataRecord {
            fn from(record: $name) -> Self {
                Self::$name(record)
            }
        })*
    };
}

metadata_records! {
    /// A broker process registered.
    RegisterBroker = 2;
    /// A broker was permanently removed from the cluster.
    UnregisterBroker = 0;
    /// A broker was fenced, unfenced, began to shut down or lost a directory.
    BrokerRegistrationChange = 0;
    /// A topic was created.
    Topic = 1;
    /// A topic was deleted, with its partitions and its configuration.
    RemoveTopic = 0;
    /// A partition was created.
    Partition = 2;
    /// A partition's state changed.
    PartitionChange = 1;
    /// A configuration value was set or removed.
    Config = 2;
    /// A block of producer ids was allocated.
    ProducerIds = 0;
    /// A feature's level was set.
    FeatureLevel = 2;
    /// Advances the log without changing any metadata.
    NoOp = 0;
    /// An ACL was created.
    AccessControlEntry = 0;
    /// An ACL was deleted.
    RemoveAccessControlEntry = 0;
    /// A user's SCRAM credential was created or replaced.
    UserScramCredential = 0;
    /// A user's SCRAM credential was deleted.
    RemoveUserScramCredential = 0;
    /// A client quota was set or removed.
    ClientQuota = 0;
    /// A schema received an id.
    Schema = 1;
    /// A version was added to a subject.
    SubjectVersion = 1;
    /// Versions of a subject were deleted.
    DeleteSubjectVersions = 1;
    /// A schema id must not be reused.
    RetiredSchemaId = 1;
    /// A compatibility level was set or removed.
    SchemaCompatibility = 1;
    /// A mode of the schema registry was set or removed.
    SchemaMode = 1;
    /// A topic was deleted, and can still be restored.
    SoftDeleteTopic = 1;
    /// A deleted topic was restored.
    RestoreTopic = 0;
    /// A transaction ended while one of its topics was deleted.
    DeferredMarker = 0;
    /// A broker's log directories were described.
    LogDirectories = 0;
    /// Explains the next record.
    Annotation = 0;
    /// The options of a subject or a context were replaced.
    SchemaOptions = 0;
    /// Schema ids were reserved for an import.
    ReservedSchemaIds = 0;
    /// A mirror was created or changed.
    Mirror = 2;
    /// A mirror was deleted.
    RemoveMirror = 0;
    /// A topic joined a mirror, or entered another phase.
    MirrorTopic = 2;
    /// The state of a mirrored partition was replaced.
    MirrorPartition = 2;
    /// A mirror copied an ACL, or no longer follows it.
    MirrorAcl = 0;
    /// A partition got a manifest in the bucket, or no longer has one.
    RemotePartition = 0;
    /// A purged topic must leave the backup too.
    PurgeBackup = 0;
    /// The failover point of a standby's topic has moved.
    FailoverPoint = 0;
    /// A scoped token was issued or removed.
    ScopedToken = 0;
    /// A delegation token was created, renewed or removed.
    DelegationToken = 0;
    /// The topic defaults of the brokers' files were replaced.
    FileDefaults = 0;
    /// A restore closed or opened a topic.
    TopicClosure = 0;
    /// A topic stopped following its origin in another cluster, or follows it again.
    TopicOrigin = 0;
}

impl MetadataRecord {
    /// Returns whether the record changes the schema registry.
    pub const fn is_of_schema_registry(&self) -> bool {
        matches!(
            self,
            Self::Schema(_)
                | Self::RetiredSchemaId(_)
                | Self::ReservedSchemaIds(_)
                | Self::SchemaOptions(_)
                | Self::SubjectVersion(_)
                | Self::DeleteSubjectVersions(_)
                | Self::SchemaCompatibility(_)
                | Self::SchemaMode(_)
        )
    }

    /// For the registry's records that predate contexts, returns whether the record names one.
    fn has_schema_context(&self) -> Option<bool> {
        let is_qualified = |subject: &SubjectName| !subject.context().is_default();
        Some(match self {
            Self::Schema(it) => {
                !it.context.is_default()
                    || it
                        .definition
                        .references
                        .iter()
                        .any(|it| is_qualified(&it.subject))
            }
            Self::RetiredSchemaId(it) => !it.context.is_default(),
            Self::SubjectVersion(it) => is_qualified(&it.subject),
            Self::DeleteSubjectVersions(it) => is_qualified(&it.subject),
            Self::SchemaCompatibility(it) => it.subject.iter().any(is_qualified),
            Self::SchemaMode(it) => it.subject.iter().any(is_qualified),
            _ => return None,
        })
    }

    /// Returns the oldest version that can represent this record, so that earlier releases can read
    /// it whenever possible.
    fn version(&self) -> u16 {
        if let Some(has_context) = self.has_schema_context() {
            return has_context.into();
        }
        match self {
            Self::RegisterBroker(record) if !record.listeners.is_empty() => 2,
            Self::RegisterBroker(record) if record.kafka_address.is_some() => 1,
            Self::Config(record) if matches!(record.resource_type, ConfigResourceType::Group) => 1,
            Self::Config(record) if record.resource_type == ConfigResourceType::ClientMetrics => 2,
            Self::FeatureLevel(record) if record.level_12_at.is_some() => 2,
            Self::FeatureLevel(record) if record.origin.is_some() => 1,
            Self::Topic(record) => record.has_kafka_min_isr.into(),
            Self::Partition(record)
                if record.history.needs_version_12() || record.reason.needs_version_12() =>
            {
                2
            }
            Self::Partition(record) => (!record.history.is_empty()).into(),
            Self::PartitionChange(record) => {
                (record.reason.needs_version_12() || !record.lost_offsets.is_empty()).into()
            }
            Self::SoftDeleteTopic(record) => {
                (record.has_purged_namesake || record.was_mirrored).into()
            }
            Self::Mirror(record) if record.source_history.is_some() => 2,
            Self::MirrorTopic(record)
                if record.diverged.is_some()
                    || record.replaces.is_some()
                    || record.has_rejoined =>
            {
                2
            }
            Self::MirrorPartition(record)
                if record.state.saved_tail.is_some()
                    || record.state.replacement.is_some()
                    || !record.state.replaced_losses.is_empty()
                    || record.state.end.iter().any(|end| end.last_crc.is_some()) =>
            {
                2
            }
            Self::Mirror(record) => {
                (record.scope.standby || !record.skipped_topics.is_empty()).into()
            }
            Self::MirrorTopic(record) => (*record != record.to_version_0()).into(),
            Self::MirrorPartition(record) => (record.state != record.state.to_version_0()).into(),
            Self::RegisterBroker(_) | Self::Config(_) | Self::FeatureLevel(_) => 0,
            _ => self.record_type().version_max(),
        }
    }

    /// Returns the `metadata.version` that introduced this version of the record. Below that level,
    /// the cluster may contain nodes of earlier releases that cannot decode the record.
    pub fn metadata_version(&self) -> MetadataVersion {
        if let Some(has_context) = self.has_schema_context() {
            return if has_context {
                MetadataVersion::V9
            } else {
                MetadataVersion::V5
            };
        }
        if let Self::AccessControlEntry(AccessControlEntry { acl })
        | Self::RemoveAccessControlEntry(RemoveAccessControlEntry { acl }) = self
            && matches!(acl.resource_type, ResourceType::Subject)
        {
            return MetadataVersion::V5;
        }
        match self {
            Self::ClientQuota(quota) if quota.kind == QuotaKind::ControllerMutationRate => {
                return MetadataVersion::V9;
            }
            Self::Config(config) if config.resource_type == ConfigResourceType::Group => {
                if is_consumer_setting(&config.name) {
                    return MetadataVersion::V9;
                }
                if is_streams_setting(&config.name) {
                    return MetadataVersion::V11;
                }
            }
            _ => {}
        }
        self.level_of_version()
    }

    fn level_of_version(&self) -> MetadataVersion {
        match (self.record_type(), self.version()) {
            (RecordType::RegisterBroker, 1) => MetadataVersion::V2,
            (RecordType::RegisterBroker, 2)
            | (
                RecordType::AccessControlEntry
                | RecordType::RemoveAccessControlEntry
                | RecordType::UserScramCredential
                | RecordType::RemoveUserScramCredential
                | RecordType::ClientQuota,
                _,
            ) => MetadataVersion::V4,
            (RecordType::Config, 1) => MetadataVersion::V6,
            (RecordType::Config, 2) => MetadataVersion::V11,
            (RecordType::FeatureLevel, 1) => MetadataVersion::V7,
            (RecordType::Partition | RecordType::FeatureLevel, 2)
            | (RecordType::Mirror | RecordType::MirrorTopic | RecordType::MirrorPartition, 2)
            | (RecordType::FileDefaults | RecordType::TopicClosure | RecordType::TopicOrigin, _)
            | (RecordType::PartitionChange | RecordType::Topic, 1) => MetadataVersion::V12,
            (RecordType::Partition | RecordType::SoftDeleteTopic, 1)
            | (RecordType::Mirror | RecordType::MirrorTopic | RecordType::MirrorPartition, 1)
            | (RecordType::DelegationToken, _)
            | (RecordType::PurgeBackup | RecordType::FailoverPoint | RecordType::ScopedToken, _) => {
                MetadataVersion::V11
            }
            (
                RecordType::SoftDeleteTopic
                | RecordType::RestoreTopic
                | RecordType::DeferredMarker
                | RecordType::LogDirectories
                | RecordType::Annotation,
                _,
            ) => MetadataVersion::V8,
            (RecordType::SchemaOptions | RecordType::ReservedSchemaIds, _) => MetadataVersion::V9,
            (
                RecordType::Mirror
                | RecordType::RemoveMirror
                | RecordType::MirrorTopic
                | RecordType::MirrorPartition
                | RecordType::MirrorAcl
                | RecordType::RemotePartition,
                _,
            ) => MetadataVersion::V10,
            _ => MetadataVersion::V1,
        }
    }

    /// Returns the `metadata.version` that this record sets, if this release does not support that
    /// level.
    fn unknown_level(&self) -> Option<u16> {
        match self {
            Self::FeatureLevel(feature) if feature.name == MetadataVersion::FEATURE => {
                Some(feature.level).filter(|level| *level > MetadataVersion::LATEST.0)
            }
            _ => None,
        }
    }
}

/// A decoded record, or the reason why it is too new for this release.
#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "almost every record is known; boxing would add an allocation per record"
)]
pub(crate) enum DecodedRecord {
    Known(MetadataRecord),
    UnknownType {
        type_name: String,
        version: u16,
    },
    UnknownVersion {
        record_type: RecordType,
        version: u16,
    },
    /// The record raises `metadata.version` to a level that this release does not support.
    UnknownLevel {
        level: u16,
    },
}

impl DecodedRecord {
    fn from_record(record: MetadataRecord) -> Self {
        match record.unknown_level() {
            Some(level) => Self::UnknownLevel { level },
            None => Self::Known(record),
        }
    }
}

enum TypeTag {
    Known(RecordType),
    Unknown(String),
}

impl<'de> Deserialize<'de> for TypeTag {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct TagVisitor;

        impl Visitor<'_> for TagVisitor {
            type Value = TypeTag;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("the name of a record type")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<TypeTag, E> {
                let record_type = RecordType::ALL
                    .iter()
                    .find(|record_type| record_type.name() == text);
                Ok(record_type.map_or_else(
                    || TypeTag::Unknown(text.chars().take(UNKNOWN_TYPE_CHARACTERS_MAX).collect()),
                    |record_type| TypeTag::Known(*record_type),
                ))
            }
        }

        deserializer.deserialize_str(TagVisitor)
    }
}

#[derive(serde::Deserialize)]
#[serde(field_identifier, rename_all = "lowercase")]
enum EnvelopeField {
    Type,
    Version,
    Data,
}

struct EnvelopeVisitor;

impl<'de> Visitor<'de> for EnvelopeVisitor {
    type Value = DecodedRecord;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a metadata record with the fields type, version and data, in this order")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<DecodedRecord, A::Error> {
        let out_of_order = || de::Error::custom("expected the fields type, version, data in order");
        let Some(EnvelopeField::Type) = map.next_key()? else {
            return Err(out_of_order());
        };
        let tag: TypeTag = map.next_value()?;
        let Some(EnvelopeField::Version) = map.next_key()? else {
            return Err(out_of_order());
        };
        let version: u16 = map.next_value()?;
        let Some(EnvelopeField::Data) = map.next_key()? else {
            return Err(out_of_order());
        };
        let decoded = match tag {
            TypeTag::Known(record_type) if version <= record_type.version_max() => {
                DecodedRecord::from_record(record_type.decode_data(&mut map)?)
            }
            TypeTag::Known(record_type) => {
                map.next_value::<IgnoredAny>()?;
                DecodedRecord::UnknownVersion {
                    record_type,
                    version,
                }
            }
            TypeTag::Unknown(type_name) => {
                map.next_value::<IgnoredAny>()?;
                DecodedRecord::UnknownType { type_name, version }
            }
        };
        match map.next_key::<EnvelopeField>()? {
            None => Ok(decoded),
            Some(_) => Err(out_of_order()),
        }
    }
}

impl<'de> Deserialize<'de> for DecodedRecord {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_struct(
            "MetadataRecord",
            &["type", "version", "data"],
            EnvelopeVisitor,
        )
    }
}

impl<'de> Deserialize<'de> for MetadataRecord {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match DecodedRecord::deserialize(deserializer)? {
            DecodedRecord::Known(record) => Ok(record),
            DecodedRecord::UnknownType { type_name, version } => Err(de::Error::custom(format!(
                "unknown record type '{type_name}' (version {version})"
            ))),
            DecodedRecord::UnknownVersion {
                record_type,
                version,
            } => Err(de::Error::custom(format!(
                "version {version} of record type '{}' is unknown; the newest known is {}",
                record_type.name(),
                record_type.version_max()
            ))),
            DecodedRecord::UnknownLevel { level } => Err(de::Error::custom(format!(
                "the cluster is at metadata.version {level}; the newest known is {}",
                MetadataVersion::LATEST
            ))),
        }
    }
}
