//! Finds the schemas of keys and values, for work on many records.
//!
//! The work runs on a codec thread against one metadata image, and cannot wait. If it misses a
//! schema, [`SchemaScope`] catches up with the registry, or registers the schema, and repeats the
//! work. A request whose schemas are known therefore never involves the controllers.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::time::Instant;
use trimaran_api::limits::Limit;
use trimaran_metadata::settings::{FieldValidation, SchemaValidation};
use trimaran_metadata::{MetadataImage, StoredSchema};
use trimaran_records::RecordView;
use trimaran_schemas::{DataError, Schema, wire};
use trimaran_types::schemas::{ContextName, SchemaGuid, SchemaId, SchemaType, SubjectName};
use trimaran_types::{KafkaError, TopicName};

use super::encoding::Registrations;
use super::lookup::version_of_id;
use super::{SchemaKey, SchemaOps, schema_not_found};
use crate::{OpError, OpResult, RequestContext};

/// The maximum number of parsed schemas that one run of work keeps alive.
const RESOLVED_MAX: usize = 256;
/// The time after which one run of work stops validating or searching records. Each record has its
/// own limits, but a compressed batch can have millions of records.
const RUN_TIME_MAX: Duration = Duration::from_secs(30);

/// A part of a record that can have a schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Field {
    Key,
    Value,
}

impl Field {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::Value => "value",
        }
    }

    pub(super) const fn header_name(self) -> &'static str {
        match self {
            Self::Key => wire::KEY_HEADER,
            Self::Value => wire::VALUE_HEADER,
        }
    }

    pub(super) const fn rules(self, validation: SchemaValidation) -> FieldValidation {
        match self {
            Self::Key => validation.key,
            Self::Value => validation.value,
        }
    }

    /// Returns this field of a record, or `None` if it is null.
    pub(crate) fn read<'a>(self, record: &RecordView<'a>) -> Option<FieldData<'a>> {
        let bytes = match self {
            Self::Key => record.key,
            Self::Value => record.value,
        }?;
        let name = self.header_name().as_bytes();
        let header = record.headers.filter(|header| header.key == name).last();
        let header = header.and_then(|header| header.value);
        Some(FieldData { bytes, header })
    }
}

/// A key or value that is not null.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FieldData<'a> {
    pub(crate) bytes: &'a [u8],
    /// The value of the record's last schema header for this field. It takes precedence over a prefix.
    pub(crate) header: Option<&'a [u8]>,
}

impl FieldData<'_> {
    /// Returns whether the field can have a schema id. It avoids creating an error for plain data.
    pub(crate) fn may_have_schema(&self) -> bool {
        self.header.is_some() || self.bytes.first() == Some(&0)
    }
}

/// A stored schema and its parsed form.
#[derive(Debug)]
pub(super) struct ResolvedSchema {
    pub(super) stored: Arc<StoredSchema>,
    pub(super) parsed: Arc<Schema>,
}

/// A key or value, split into its schema and its payload.
#[derive(Debug)]
pub(super) struct Payload<'a> {
    pub(super) schema: Arc<ResolvedSchema>,
    pub(super) message_indexes: Vec<u32>,
    pub(super) bytes: &'a [u8],
}

/// Which permission the use of a schema requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Permission {
    /// None, because the broker uses the schema for itself.
    NotRequired,
    /// Read on one of its subjects.
    Read,
}

/// Runs the work of one request that needs schemas. It catches up with the registry at most once.
#[derive(Debug)]
pub(crate) struct SchemaScope<'a> {
    ops: &'a SchemaOps,
    context: &'a RequestContext,
    caught_up: OnceLock<OpResult<()>>,
}

impl<'a> SchemaScope<'a> {
    pub(crate) const fn new(ops: &'a SchemaOps, context: &'a RequestContext) -> Self {
        Self {
            ops,
            context,
            caught_up: OnceLock::new(),
        }
    }

    /// Runs `work` on a codec thread, repeatedly if it misses schemas, and returns its last result.
    ///
    /// # Errors
    /// Fails if the runtime is shutting down or `work` panics.
    pub(crate) async fn run<T, W>(&self, mut work: W) -> OpResult<T>
    where
        T: Send + 'static,
        W: FnMut(&mut RecordSchemas) -> T + Send + 'static,
    {
        let mut registrations = Registrations::default();
        loop {
            // This is read before the image, so that the image is at least as current.
            let caught_up = self.caught_up.get().cloned();
            let may_catch_up = caught_up.is_none();
            let image = self.ops.metadata.image();
            let has_other_contexts = image.schemas.contexts().nth(1).is_some();
            let mut schemas = RecordSchemas {
                has_other_contexts,
                ops: self.ops.clone(),
                context: self.context.clone(),
                image,
                caught_up,
                has_missed: false,
                resolved: HashMap::new(),
                registrations,
                encoded_bytes: 0,
                deadline: Instant::now() + RUN_TIME_MAX,
            };
            let job = move || {
                let result = work(&mut schemas);
                (result, work, schemas.has_missed, schemas.registrations)
            };
            // The size of the records does not bound the cost of a schema, so no job runs inline.
            let (result, has_missed);
            (result, work, has_missed, registrations) =
                self.ops.codecs.run(usize::MAX, job).await?;
            if has_missed && may_catch_up {
                drop(result);
                let caught_up = self.ops.catch_up_with_registry().await;
                self.caught_up.get_or_init(|| caught_up);
            } else if registrations.has_pending() {
                drop(result);
                Box::pin(registrations.register(self.ops, self.context)).await;
            } else {
                return Ok(result);
            }
        }
    }
}

/// The registry as one run of work sees it.
#[derive(Debug)]
pub(crate) struct RecordSchemas {
    pub(super) ops: SchemaOps,
    pub(super) context: RequestContext,
    pub(super) image: Arc<MetadataImage>,
    /// The result of catching up with the registry, if the scope has tried that.
    pub(super) caught_up: Option<OpResult<()>>,
    /// Whether a newer image could change the result of the work.
    pub(super) has_missed: bool,
    resolved: HashMap<(ContextName, SchemaKey, Permission), OpResult<Arc<ResolvedSchema>>>,
    /// Whether the registry has schemas outside the default context.
    has_other_contexts: bool,
    pub(super) registrations: Registrations,
    /// The total size of the keys and values that this run has encoded.
    pub(super) encoded_bytes: usize,
    pub(super) deadline: Instant,
}

impl RecordSchemas {
    /// Checks that this run may process another record.
    ///
    /// # Errors
    /// Fails with `REQUEST_TIMED_OUT` once the run has taken too long.
    pub(crate) fn check_deadline(&self) -> OpResult<()> {
        if Instant::now() < self.deadline {
            return Ok(());
        }
        let message = format!(
            "applying the records' schemas takes longer than {} s; produce smaller batches, or use \
             a simpler schema",
            RUN_TIME_MAX.as_secs()
        );
        Limit::SchemaTime.report(&message);
        Err(OpError::new(KafkaError::RequestTimedOut, message))
    }

    /// Appends a key or value as JSON, and returns the id and the type of its schema. `is_readable` shows
    /// Avro's logical types as text.
    ///
    /// # Errors
    /// Fails with `INVALID_RECORD` if it has no known schema or does not match it. Also fails without
    /// Read on a subject of the schema, or if it is uncertain whether the schema exists.
    pub(crate) fn decode(
        &mut self,
        source: (&TopicName, Field),
        data: FieldData<'_>,
        is_readable: bool,
        out: &mut Vec<u8>,
    ) -> OpResult<(SchemaId, SchemaType)> {
        let payload = self.split(source, data, Permission::Read)?;
        let ResolvedSchema { stored, parsed } = &*payload.schema;
        let decode = if is_readable {
            Schema::decode_readable
        } else {
            Schema::decode
        };
        let decoded = decode(parsed, &payload.message_indexes, payload.bytes, out);
        decoded.map_err(|error| mismatch_error(stored.id, &error))?;
        Ok((stored.id, stored.definition.schema_type))
    }

    /// Returns the context of a record's schema. Like Confluent's deserialisers, it prefers the context in
    /// which the topic's subject has the id.
    fn context_of(&mut self, (topic, field): (&TopicName, Field), key: SchemaKey) -> ContextName {
        let subject = self
            .has_other_contexts
            .then(|| SubjectName::new(&format!("{topic}-{}", field.name())));
        let Some(Ok(subject)) = subject else {
            return ContextName::DEFAULT;
        };
        let subject = self.image.schemas.resolve_alias(subject);
        let SchemaKey::Id(id) = key else {
            return subject.context();
        };
        let version = version_of_id(&self.image.schemas, &subject, id);
        self.has_missed |=
            version.is_none() && self.image.schemas.namesakes(&subject).nth(1).is_some();
        version.map_or(subject, |it| it.subject).context()
    }

    /// Reads the schema header or the prefix of a key or value.
    pub(super) fn split<'a>(
        &mut self,
        source: (&TopicName, Field),
        data: FieldData<'a>,
        permission: Permission,
    ) -> OpResult<Payload<'a>> {
        let malformed = |error: DataError| invalid_record(error.to_string());
        let (key, rest) = split_key(data).map_err(malformed)?;
        let context = self.context_of(source, key);
        let schema = self
            .resolve(context, key, permission)
            .map_err(|error| match error.code {
                KafkaError::ResourceNotFound => invalid_record(error.message),
                _ => error,
            })?;
        let (message_indexes, rest) = match schema.stored.definition.schema_type {
            SchemaType::Protobuf => wire::split_message_indexes(rest).map_err(malformed)?,
            SchemaType::Avro | SchemaType::Json => (Vec::new(), rest),
        };
        Ok(Payload {
            schema,
            message_indexes,
            bytes: data.header.map_or(rest, |_| data.bytes),
        })
    }

    /// Returns a schema. Only the first call for a key takes a lock or checks the permission.
    pub(super) fn resolve(
        &mut self,
        context: ContextName,
        key: SchemaKey,
        permission: Permission,
    ) -> OpResult<Arc<ResolvedSchema>> {
        if let Some(result) = self.resolved.get(&(context.clone(), key, permission)) {
            return result.clone();
        }
        let result = self.load(&context, key, permission);
        if self.resolved.len() == RESOLVED_MAX {
            self.resolved.clear();
        }
        self.resolved
            .insert((context, key, permission), result.clone());
        result
    }

    fn load(
        &mut self,
        context: &ContextName,
        key: SchemaKey,
        permission: Permission,
    ) -> OpResult<Arc<ResolvedSchema>> {
        let Some(stored) = key.find(&self.image.schemas, context).cloned() else {
            return Err(self.miss(schema_not_found(key)));
        };
        if permission == Permission::Read {
            let schemas = &self.image.schemas;
            self.ops
                .require_schema_read(&self.context, schemas, key, &stored)?;
        }
        let parsed = self.parse(&stored)?;
        Ok(Arc::new(ResolvedSchema { stored, parsed }))
    }

    pub(super) fn parse(&self, stored: &Arc<StoredSchema>) -> OpResult<Arc<Schema>> {
        let cache = &self.ops.registry.cache;
        cache.get_or_parse(&self.image.schemas, stored)
    }

    /// Notes that the image lacks something. Returns `error`, or a retriable error if the broker has
    /// failed to catch up.
    pub(super) fn miss(&mut self, error: OpError) -> OpError {
        self.has_missed = true;
        match &self.caught_up {
            Some(Err(uncertainty)) => uncertainty.clone(),
            _ => error,
        }
    }
}

/// Returns the id or GUID of a field's schema, and the rest of the header or of the field.
fn split_key(data: FieldData<'_>) -> Result<(SchemaKey, &[u8]), DataError> {
    if let Some(header) = data.header.filter(|header| header.first() != Some(&0)) {
        let (guid, rest) = wire::split_guid(header)?;
        return Ok((SchemaKey::Guid(SchemaGuid(guid)), rest));
    }
    let (id, rest) = wire::split_id(data.header.unwrap_or(data.bytes))?;
    Ok((SchemaKey::Id(SchemaId(id)), rest))
}

pub(super) fn invalid_record(message: String) -> OpError {
    OpError::new(KafkaError::InvalidRecord, message)
}

pub(super) fn mismatch_error(id: SchemaId, error: &DataError) -> OpError {
    invalid_record(format!("it does not match schema {id}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schema_header_takes_precedence_over_the_prefix() {
        let bytes = [0, 0, 0, 0, 7, 42];
        let key = |header: Option<&[u8]>| {
            let data = FieldData {
                bytes: &bytes,
                header,
            };
            split_key(data).ok().map(|(key, _)| key)
        };
        assert_eq!(key(None), Some(SchemaKey::Id(SchemaId(7))));
        let guid = SchemaKey::Guid(SchemaGuid([1; 16]));
        assert_eq!(key(Some(&[1; 17])), Some(guid));
        let id = SchemaKey::Id(SchemaId(9));
        assert_eq!(key(Some(&[0, 0, 0, 0, 9])), Some(id));
        assert_eq!(key(Some(&[1; 16])), None);
        assert_eq!(key(Some(&[])), None);
    }
}
