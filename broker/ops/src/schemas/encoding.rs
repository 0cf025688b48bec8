//! Encodes the JSON of produced keys and values with the schemas that a request selects.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use trimaran_api::rest::schemas::error_codes;
use trimaran_metadata::settings::{SchemaValidation, SubjectNameStrategy};
use trimaran_metadata::{SchemasImage, StoredSchema, VersionEntry};
use trimaran_rest_body::{RecordError, SchemaSelector, SchemaSource, SubjectSource};
use trimaran_schemas::limits::DECODED_BYTES_MAX;
use trimaran_schemas::{DataError, Origin, Schema, wire};
use trimaran_security::acl::Operation;
use trimaran_types::TopicName;
use trimaran_types::schemas::{ContextName, SchemaId, SchemaType, SubjectName};

use super::controllers::possibly_stale;
use super::lookup::{select_version, unregistered_id};
use super::matching::Versions;
use super::records::{Field, Permission, RecordSchemas};
use super::{
    ImportedIdentity, SchemaKey, SchemaOps, SchemaSubmission, SubjectSchema, VersionSelector,
    registry_error, subject_resource,
};
use crate::{OpError, OpResult, RequestContext};

/// The maximum number of entries in the [`TextCache`].
const CACHED_TEXTS_MAX: usize = 16 * 1024;

/// Maps the digests of the schema texts in produce requests to the stored schemas that they denote,
/// so that a text is parsed only once.
#[derive(Debug, Default)]
pub(super) struct TextCache(Mutex<HashMap<TextDigest, Weak<StoredSchema>>>);

type TextDigest = (SchemaType, [u8; 32]);

impl TextCache {
    fn get(&self, digest: &TextDigest) -> Option<Arc<StoredSchema>> {
        self.0.lock().get(digest).and_then(Weak::upgrade)
    }

    fn insert(&self, digest: TextDigest, stored: &Arc<StoredSchema>) {
        let mut entries = self.0.lock();
        if entries.len() == CACHED_TEXTS_MAX {
            entries.clear();
        }
        entries.insert(digest, Arc::downgrade(stored));
    }
}

type Registration = (SubjectName, SchemaType, Arc<str>);

/// The schemas that a request has sent as text, and that their subjects lack.
#[derive(Debug, Default)]
pub(super) struct Registrations {
    pending: Vec<Registration>,
    /// For each attempt, the error to report if the image still lacks the schema.
    attempted: HashMap<Registration, OpError>,
}

impl Registrations {
    pub(super) const fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Registers the pending schemas in the order of their records, until the deadline.
    pub(super) async fn register(&mut self, ops: &SchemaOps, context: &RequestContext) {
        for registration in std::mem::take(&mut self.pending) {
            let (subject, schema_type, text) = &registration;
            let error = if context.remaining().is_zero() {
                possibly_stale("the request has timed out")
            } else {
                let submission = submission(*schema_type, text);
                let identity = ImportedIdentity::default();
                let result = ops.register_schema(context, subject, submission, identity);
                let error = result.await.err();
                error.unwrap_or_else(|| possibly_stale("its metadata is behind"))
            };
            self.attempted.insert(registration, error);
        }
    }
}

/// The schema that encodes the keys or the values of a request.
#[derive(Debug)]
pub(crate) struct WriterSchema {
    pub(crate) version: SubjectSchema,
    parsed: Arc<Schema>,
    field: Field,
    is_latest: bool,
}

/// The inputs from which the subject of a key or value is derived.
#[derive(Debug, Clone, Copy)]
pub(super) struct SubjectRule<'a> {
    pub(super) topic: &'a TopicName,
    pub(super) field: Field,
    pub(super) strategy: SubjectNameStrategy,
}

impl SubjectRule<'_> {
    /// Returns the subject. It calls `record_name` only if the strategy needs that name.
    pub(super) fn subject(
        self,
        record_name: impl FnOnce() -> OpResult<Option<String>>,
    ) -> OpResult<SubjectName> {
        let invalid = |message: String| registry_error(error_codes::INVALID_SUBJECT, message);
        let (topic, field) = (self.topic, self.field.name());
        let record_name = || {
            record_name()?.ok_or_else(|| {
                invalid(format!(
                    "the subject name strategy needs the record name of the {field}'s schema; \
                     select a schema that has one by its id or text"
                ))
            })
        };
        let name = match self.strategy {
            SubjectNameStrategy::TopicName => format!("{topic}-{field}"),
            SubjectNameStrategy::RecordName => record_name()?,
            SubjectNameStrategy::TopicRecordName => format!("{topic}-{}", record_name()?),
        };
        SubjectName::new(&name).map_err(|error| invalid(error.to_string()))
    }
}

/// The subject that a request names, or else the rule that derives it.
#[derive(Debug, Clone, Copy)]
enum RequestedSubject<'a> {
    Named(&'a SubjectName),
    Derived(SubjectRule<'a>),
}

impl RequestedSubject<'_> {
    fn resolve(
        self,
        schemas: &SchemasImage,
        record_name: impl FnOnce() -> OpResult<Option<String>>,
    ) -> OpResult<SubjectName> {
        Ok(schemas.resolve_alias(match self {
            Self::Named(subject) => subject.clone(),
            Self::Derived(rule) => rule.subject(record_name)?,
        }))
    }
}

impl RecordSchemas {
    /// Returns the schema that a request selects. The latest version is that of this broker's image.
    ///
    /// # Errors
    /// Fails without Read on the subject, or if the subject lacks the schema. A schema that is sent as
    /// text is registered instead, which needs Write.
    pub(crate) fn writer_schema(
        &mut self,
        topic: &TopicName,
        field: Field,
        selector: &SchemaSelector,
    ) -> OpResult<WriterSchema> {
        let derived = |strategy| {
            RequestedSubject::Derived(SubjectRule {
                topic,
                field,
                strategy,
            })
        };
        let subject = match &selector.subject {
            SubjectSource::Named(subject) => RequestedSubject::Named(subject),
            SubjectSource::TopicName => derived(SubjectNameStrategy::TopicName),
            SubjectSource::RecordName => derived(SubjectNameStrategy::RecordName),
            SubjectSource::TopicRecordName => derived(SubjectNameStrategy::TopicRecordName),
            SubjectSource::TopicSetting => {
                let validation = SchemaValidation::for_topic(&self.image, topic);
                derived(field.rules(validation).strategy)
            }
        };
        let version = match &selector.source {
            SchemaSource::Text(schema_type, text) => self.by_text(subject, *schema_type, text),
            SchemaSource::Id(id, schema_type) => self.by_id(subject, *id, *schema_type),
            SchemaSource::Version(it) => self.by_version(subject, VersionSelector::Number(*it)),
            SchemaSource::Latest => self.by_version(subject, VersionSelector::Latest),
        }?;
        Ok(WriterSchema {
            parsed: self.parse(&version.schema)?,
            version,
            field,
            is_latest: selector.source == SchemaSource::Latest,
        })
    }

    fn by_version(
        &mut self,
        subject: RequestedSubject<'_>,
        selector: VersionSelector,
    ) -> OpResult<SubjectSchema> {
        let subject = subject.resolve(&self.image.schemas, || Ok(None))?;
        self.require_read(&subject)?;
        let entry = select_version(&self.image.schemas, &subject, selector, false);
        let entry = entry.map_err(|error| self.miss(error))?;
        SubjectSchema::new(&self.image.schemas, &subject, entry)
    }

    fn by_id(
        &mut self,
        subject: RequestedSubject<'_>,
        id: SchemaId,
        expected_type: Option<SchemaType>,
    ) -> OpResult<SubjectSchema> {
        let image = Arc::clone(&self.image);
        let subject = subject.resolve(&image.schemas, || {
            let schema = self.resolve(ContextName::DEFAULT, SchemaKey::Id(id), Permission::Read)?;
            Ok(schema.parsed.record_name(&[]))
        })?;
        self.require_read(&subject)?;
        let entry = self.version_with_id(&subject, id)?;
        let version = SubjectSchema::new(&self.image.schemas, &subject, entry)?;
        let actual = version.schema.definition.schema_type;
        if let Some(expected) = expected_type.filter(|expected| *expected != actual) {
            let message =
                format!("schema {id} is {actual}, not {expected}; send the matching Content-Type");
            return Err(registry_error(error_codes::INVALID_SCHEMA, message));
        }
        Ok(version)
    }

    /// Returns the version under which a subject has a schema, even if it is soft-deleted.
    pub(super) fn version_with_id(
        &mut self,
        subject: &SubjectName,
        id: SchemaId,
    ) -> OpResult<VersionEntry> {
        let entry = self.image.schemas.version_with_id(subject, id);
        entry.ok_or_else(|| self.miss(unregistered_id(subject, id)))
    }

    fn by_text(
        &mut self,
        subject: RequestedSubject<'_>,
        schema_type: SchemaType,
        text: &Arc<str>,
    ) -> OpResult<SubjectSchema> {
        let digest: TextDigest = (schema_type, Sha256::digest(text.as_bytes()).into());
        let (schemas, texts) = (&self.image.schemas, &self.ops.registry.texts);
        let (subject, cached) = match texts.get(&digest) {
            Some(stored) => {
                let record_name = || Ok(self.parse(&stored)?.record_name(&[]));
                (subject.resolve(schemas, record_name)?, Some(stored))
            }
            None => {
                let parsed = submission(schema_type, text).parse(
                    schemas,
                    &ContextName::DEFAULT,
                    Origin::Submitted,
                    false,
                )?;
                (
                    subject.resolve(schemas, || Ok(parsed.schema.record_name(&[])))?,
                    None,
                )
            }
        };
        let access = self.ops.authorizer.access(&self.context);
        if !access.is_granted(Operation::Write, subject_resource(&subject)) {
            self.require_read(&subject)?;
        }
        let cached = cached.filter(|it| it.context == subject.context());
        let entry = cached.and_then(|it| schemas.version_with_id(&subject, it.id));
        if let Some(entry) = entry.filter(|entry| !entry.deleted) {
            return SubjectSchema::new(schemas, &subject, entry);
        }
        let versions = Versions {
            schemas,
            cache: &self.ops.registry.cache,
            subject: &subject,
        };
        if let Ok(version) = versions.look_up(&submission(schema_type, text), false) {
            texts.insert(digest, &version.schema);
            return Ok(version);
        }
        let registration = (subject, schema_type, Arc::clone(text));
        if let Some(error) = self.registrations.attempted.get(&registration) {
            return Err(error.clone());
        }
        // Catching up comes first, because a caller without Write may use a registered schema.
        if matches!(self.caught_up, Some(Ok(()))) {
            self.registrations.pending.push(registration);
        }
        Err(self.miss(possibly_stale("its metadata is behind")))
    }

    fn require_read(&self, subject: &SubjectName) -> OpResult<()> {
        let access = self.ops.authorizer.access(&self.context);
        access.require(Operation::Read, subject_resource(subject))
    }

    /// Converts JSON into the wire format. With `is_readable`, Avro's logical types are given as text.
    ///
    /// # Errors
    /// Fails if the JSON does not match the schema, or if the request's encoded data is too large.
    pub(crate) fn encode(
        &mut self,
        writer: &WriterSchema,
        json: &[u8],
        is_readable: bool,
    ) -> Result<Vec<u8>, RecordError> {
        self.check_encoded_bytes()?;
        let stored = &writer.version.schema;
        let mut out = Vec::with_capacity(json.len() / 2 + 16);
        wire::write_prefix(stored.id.0, stored.definition.schema_type, &[], &mut out);
        let json = std::str::from_utf8(json).map_err(|error| DataError::new(error.to_string()));
        let result = json.and_then(|json| match stored.definition.schema_type {
            SchemaType::Avro if is_readable => {
                writer.parsed.encode_plain(&[], json, None, &mut out)
            }
            _ => writer.parsed.encode(&[], json, &mut out),
        });
        if let Err(error) = result {
            // The data may match a version that was registered through another broker just now.
            self.has_missed |= writer.is_latest;
            return Err(RecordError::SchemaMismatch {
                what: writer.field.name(),
                id: stored.id,
                cause: error.to_string(),
            });
        }
        self.encoded_bytes += out.len();
        self.check_encoded_bytes()?;
        Ok(out)
    }

    /// The size of the JSON does not bound that of the encoded data, because omitted fields take
    /// their defaults.
    const fn check_encoded_bytes(&self) -> Result<(), RecordError> {
        if self.encoded_bytes <= DECODED_BYTES_MAX {
            return Ok(());
        }
        Err(RecordError::TooLarge {
            bytes: self.encoded_bytes,
            bytes_max: DECODED_BYTES_MAX,
            limit: "the encoded size of the request's records together",
        })
    }
}

fn submission(schema_type: SchemaType, text: &Arc<str>) -> SchemaSubmission {
    SchemaSubmission {
        schema_type,
        text: Arc::clone(text),
        ..SchemaSubmission::default()
    }
}

#[cfg(test)]
mod tests {
    use trimaran_types::schemas::SchemaGuid;

    use super::*;

    #[test]
    fn concurrent_producers_get_their_own_schemas_from_a_bounded_cache() {
        let cache = &TextCache::default();
        let submission = SchemaSubmission {
            text: r#""int""#.into(),
            ..SchemaSubmission::default()
        };
        let schemas = SchemasImage::default();
        let parsed = submission.parse(&schemas, &ContextName::DEFAULT, Origin::Submitted, false);
        let definition = &parsed.unwrap().definition;
        std::thread::scope(|scope| {
            for thread in 0..8_u8 {
                scope.spawn(move || {
                    let stored = Arc::new(StoredSchema {
                        context: ContextName::DEFAULT,
                        id: SchemaId(thread.into()),
                        guid: SchemaGuid([0; 16]),
                        definition: definition.clone(),
                    });
                    for text in 0..CACHED_TEXTS_MAX / 3 {
                        let mut digest = (SchemaType::Avro, [thread; 32]);
                        digest.1[..8].copy_from_slice(&text.to_be_bytes());
                        cache.insert(digest, &stored);
                        assert!(cache.get(&digest).is_none_or(|found| found.id == stored.id));
                        assert!(cache.0.lock().len() <= CACHED_TEXTS_MAX);
                    }
                });
            }
        });
        assert_eq!(
            cache.0.lock().len(),
            8 * (CACHED_TEXTS_MAX / 3) % CACHED_TEXTS_MAX
        );
    }

    #[test]
    fn each_strategy_derives_its_subject() {
        let topic = TopicName::new("t").unwrap();
        let subject = |strategy, name: Option<&str>| {
            let rule = SubjectRule {
                topic: &topic,
                field: Field::Key,
                strategy,
            };
            let subject = rule.subject(|| Ok(name.map(str::to_owned)));
            subject.ok().map(|subject| subject.to_string())
        };
        for (strategy, name, expected) in [
            (SubjectNameStrategy::TopicName, None, Some("t-key")),
            (SubjectNameStrategy::RecordName, Some("a.B"), Some("a.B")),
            (SubjectNameStrategy::TopicRecordName, Some("B"), Some("t-B")),
            (SubjectNameStrategy::RecordName, None, None),
        ] {
            assert_eq!(subject(strategy, name).as_deref(), expected);
        }
    }
}
