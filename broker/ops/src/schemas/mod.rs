//! The schema registry. Its state is part of the metadata, so every broker reads it from its image.
//!
//! - `lookup` and `listing` read schemas and subjects, and `settings` the configuration and modes.
//! - `matching` finds the version that has a submitted schema.
//! - `register` parses a schema, checks it with `compatibility`, and proposes it on condition that
//!   the subject has not changed. `delete` removes versions.
//! - `controllers` sends changes, and catches up with those made through other brokers.
//! - `messages` converts the bodies of the API, and `parsing` resolves references and caches parsed schemas.
//! - `records` finds the schemas of keys and values, and decodes them. `encoding` and `validation`
//!   build on it for produce requests.
//!
//! Methods without a [`RequestContext`](super::RequestContext) check no ACL. They serve operations on
//! records, which the ACLs of the topic govern.

mod compatibility;
mod controllers;
mod delete;
mod encoding;
mod listing;
mod lookup;
mod matching;
pub mod messages;
mod parsing;
mod records;
mod register;
mod settings;
mod validation;

use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, MutexGuard};
use trimaran_api::rest::schemas::error_codes;
use trimaran_data_plane::codec_work::CodecWork;
use trimaran_metadata::{SchemasImage, StoredSchema, VersionEntry};
use trimaran_security::acl::Resource;
use trimaran_types::KafkaError;
use trimaran_types::schemas::{SchemaId, SubjectName};

use crate::controllers::Controllers;
use crate::metadata::BrokerMetadata;
use crate::security::Authorizer;

pub use listing::{DeletedVersions, SchemaSearch};
pub use lookup::{SchemaKey, VersionSelector};
pub use parsing::{SchemaSubmission, SubmittedReference};
pub use records::Field;
pub(super) use records::{FieldData, RecordSchemas, SchemaScope};
pub use register::ImportedIdentity;
pub use settings::ConfigChange;
pub use trimaran_schemas::{TextFormat, contract};
pub(super) use validation::Validator;

use controllers::ReadBarrier;
use encoding::TextCache;
use parsing::SchemaCache;

use crate::{OpError, OpResult, Reason};

/// The number of locks among which the subjects are distributed.
const SUBJECT_LOCKS: usize = 32;

/// The operations on schemas.
#[derive(Debug, Clone)]
pub struct SchemaOps {
    pub metadata: Arc<BrokerMetadata>,
    pub(crate) controllers: Arc<Controllers>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) codecs: CodecWork,
    pub request_timeout: Duration,
    /// The caches and limits of the schema registry.
    pub(crate) registry: Arc<RegistryState>,
}

/// What a broker keeps for the registry besides its metadata image.
#[derive(Debug, Default)]
pub(super) struct RegistryState {
    cache: SchemaCache,
    texts: TextCache,
    barrier: ReadBarrier,
    /// Limits the parsing and checking of schemas. It is separate from the limit for codecs, so that
    /// large schemas do not delay produce requests.
    work: CodecWork,
    subject_locks: [Mutex<()>; SUBJECT_LOCKS],
    hasher: RandomState,
}

impl RegistryState {
    /// Creates the state, with as many concurrent jobs as `memory_bytes` can hold.
    pub(super) fn within(memory_bytes: u64) -> Self {
        Self {
            work: CodecWork::within(memory_bytes),
            ..Self::default()
        }
    }

    /// Waits for the lock with which conflicting registrations of a subject take turns.
    async fn lock_subject(&self, subject: &SubjectName) -> MutexGuard<'_, ()> {
        let index = usize::from(self.hasher.hash_one(subject).to_le_bytes()[0]) % SUBJECT_LOCKS;
        self.subject_locks[index].lock().await
    }
}

/// A version of a subject, with its schema.
#[derive(Debug, Clone)]
pub struct SubjectSchema {
    pub subject: SubjectName,
    pub entry: VersionEntry,
    pub schema: Arc<StoredSchema>,
}

impl SubjectSchema {
    fn new(schemas: &SchemasImage, subject: &SubjectName, entry: VersionEntry) -> OpResult<Self> {
        Ok(Self {
            subject: subject.clone(),
            entry,
            schema: Arc::clone(stored_schema(schemas, subject, entry.id)?),
        })
    }
}

impl SchemaOps {
    /// Runs `work` with the current registry on a blocking thread.
    async fn run_schema_work<T: Send + 'static>(
        &self,
        work: impl FnOnce(&SchemasImage, &SchemaCache) -> OpResult<T> + Send + 'static,
    ) -> OpResult<T> {
        let ops = self.clone();
        let job = move || work(&ops.metadata.image().schemas, &ops.registry.cache);
        // The size of a schema does not bound its cost, so no job runs inline.
        let result = self.registry.work.run(usize::MAX, job).await;
        result.map_err(|error| {
            let message = format!("failed to process the schema: {error}");
            OpError::new(KafkaError::UnknownServerError, message)
        })?
    }
}

/// Returns the schema with this id in the subject's context.
fn stored_schema<'a>(
    schemas: &'a SchemasImage,
    subject: &SubjectName,
    id: SchemaId,
) -> OpResult<&'a Arc<StoredSchema>> {
    let schema = schemas.schema(&subject.context(), id);
    schema.ok_or_else(|| schema_not_found(SchemaKey::Id(id)))
}

fn subject_resource(subject: &SubjectName) -> Resource<'_> {
    Resource::subject(subject.as_str())
}

/// Creates an error with one of the codes of Confluent's registry API.
fn registry_error(error_code: u32, message: impl Into<String>) -> OpError {
    let code = match error_code / 100 {
        404 => KafkaError::ResourceNotFound,
        500 => KafkaError::RequestTimedOut,
        _ => KafkaError::InvalidRequest,
    };
    OpError::new(code, message).with_reason(Reason::Registry { error_code })
}

fn subject_not_found(subject: &SubjectName) -> OpError {
    let message = format!("subject '{subject}' does not exist or is deleted");
    registry_error(error_codes::SUBJECT_NOT_FOUND, message)
}

fn schema_not_found(key: SchemaKey) -> OpError {
    registry_error(
        error_codes::SCHEMA_NOT_FOUND,
        format!("no schema has the {key}"),
    )
}
