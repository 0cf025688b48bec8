//! Registers a schema.
//!
//! The broker checks the schema against its image, and sends the state that it used along with the
//! schema. The controller rejects the proposal if that state has changed, and the broker starts over.

use std::sync::Arc;

use serde_json::json;
use trimaran_api::controller::{RegisterSchema, SchemaChange, SchemaOutcome, SchemaRejectionKind};
use trimaran_api::rest::schemas::error_codes;
use trimaran_metadata::{SchemasImage, StoredSchema, VersionEntry};
use trimaran_security::acl::Operation;
use trimaran_types::Backoff;
use trimaran_types::schemas::{SchemaDefinition, SchemaGuid, SchemaId, SchemaVersion, SubjectName};

use super::compatibility::violations;
use super::controllers::{rejection_error, unexpected_outcome};
use super::lookup::find_inlined;
use super::parsing::SchemaCache;
use super::{SchemaOps, SchemaSubmission, SubjectSchema, registry_error, subject_resource};
use crate::{OpResult, RequestContext};

/// The delays after conflicts with registrations through other brokers.
const CONFLICT_BACKOFF: Backoff = Backoff::from_millis(1, 20);
/// The maximum number of incompatibilities in the message of a rejection.
const REPORTED_MAX: usize = 10;

/// The identity that a schema had in another registry, and that an import keeps.
#[derive(Debug, Clone, Copy, Default)]
pub struct ImportedIdentity {
    pub id: Option<SchemaId>,
    pub version: Option<SchemaVersion>,
    pub guid: Option<SchemaGuid>,
}

/// A request to register a schema.
#[derive(Debug)]
struct Registration {
    subject: SubjectName,
    submission: SchemaSubmission,
    identity: ImportedIdentity,
}

/// What a registration requires, according to one image.
#[derive(Debug)]
enum Plan {
    /// A live version has the schema.
    Existing(SubjectSchema),
    Propose(RegisterSchema),
}

impl Registration {
    fn plan(&self, schemas: &SchemasImage, cache: &SchemaCache) -> OpResult<Plan> {
        let (subject, identity) = (&self.subject, self.identity);
        let (schema, definition) = self.submission.parse(schemas)?;
        let existing = schemas.find_version(subject.as_str(), &definition);
        let existing = (existing.filter(|entry| !entry.deleted))
            .or_else(|| find_inlined(schemas, cache, subject, &schema, &definition, false));
        if let Some(entry) = existing
            && identity.id.is_none_or(|id| id == entry.id)
            && identity.version.is_none_or(|it| it == entry.version)
        {
            return SubjectSchema::new(schemas, subject, entry).map(Plan::Existing);
        }
        let mode = schemas.effective_mode(Some(subject.as_str()));
        if mode.is_read_only() {
            let message = format!(
                "subject '{subject}' is in the mode {mode}; set the mode READWRITE to register schemas"
            );
            return Err(registry_error(
                error_codes::OPERATION_NOT_PERMITTED,
                message,
            ));
        }
        let basis = schemas.registration_basis(subject.as_str(), &definition.references);
        let mut messages = violations(schemas, cache, &schema, basis.level, &basis.versions)?;
        if !messages.is_empty() {
            messages.truncate(REPORTED_MAX);
            let message = format!(
                "the schema is incompatible with subject '{subject}', whose level is {}: {}",
                basis.level,
                messages.join("; ")
            );
            return Err(registry_error(error_codes::INCOMPATIBLE_SCHEMA, message));
        }
        Ok(Plan::Propose(RegisterSchema {
            subject: subject.clone(),
            definition,
            basis,
            id: identity.id,
            version: identity.version,
            guid: identity.guid,
        }))
    }
}

impl SchemaOps {
    /// Returns the live version of a subject that has the schema, after registering it if there is
    /// none. Only the attempts to change the registry are written to the audit log.
    ///
    /// # Errors
    /// Fails without Write on the subject and Read on the referenced ones, if the schema is invalid or
    /// incompatible, if the mode forbids the change, or if the controllers fail.
    pub async fn register_schema(
        &self,
        context: &RequestContext,
        subject: &SubjectName,
        submission: SchemaSubmission,
        identity: ImportedIdentity,
    ) -> OpResult<SubjectSchema> {
        self.authorize_submission(context, Operation::Write, subject, &submission)?;
        let schema_type = submission.schema_type;
        let registration = Arc::new(Registration {
            subject: subject.clone(),
            submission,
            identity,
        });
        // Without a controller, producers can still start with the schemas that are registered.
        let caught_up = self.catch_up_with_registry().await;
        let result = match (self.plan_registration(&registration).await, caught_up) {
            (Ok(Plan::Existing(existing)), _) => return Ok(existing),
            (Ok(Plan::Propose(proposal)), _) => {
                Box::pin(self.commit_registration(context, &registration, proposal)).await
            }
            (Err(error), Ok(())) | (Err(_), Err(error)) => Err(error),
        };
        let entry = result.as_ref().ok().map(|registered| registered.entry);
        let details = json!({
            "schema_type": schema_type,
            "id": entry.map(|entry| entry.id),
            "version": entry.map(|entry| entry.version),
        });
        let resource = subject_resource(subject);
        self.authorizer
            .audit_change(context, "register_schema", resource, details, &result);
        result
    }

    async fn plan_registration(&self, registration: &Arc<Registration>) -> OpResult<Plan> {
        let registration = Arc::clone(registration);
        self.run_schema_work(move |schemas, cache| registration.plan(schemas, cache))
            .await
    }

    /// Proposes the registration, and plans it again after each conflict until the deadline.
    async fn commit_registration(
        &self,
        context: &RequestContext,
        registration: &Arc<Registration>,
        mut proposal: RegisterSchema,
    ) -> OpResult<SubjectSchema> {
        let (subject, mut backoff) = (&registration.subject, CONFLICT_BACKOFF);
        let mut subject_lock = None;
        loop {
            let definition = proposal.definition.clone();
            let change = SchemaChange::Register(proposal);
            let rejection = match self.propose_schema_change(context, &change).await? {
                Ok(outcome) => return registered(subject, definition, &outcome),
                Err(rejection) => rejection,
            };
            if rejection.kind != SchemaRejectionKind::Conflict || context.remaining().is_zero() {
                return Err(rejection_error(rejection));
            }
            // Only one of several concurrent proposals for a subject can succeed. If all of them
            // were retried at once, n registrations would cost n² proposals.
            if subject_lock.is_none() {
                let lock = self.registry.lock_subject(subject);
                let lock = tokio::time::timeout_at(context.deadline, lock).await;
                subject_lock = Some(lock.map_err(|_| rejection_error(rejection))?);
            } else {
                tokio::time::sleep(backoff.next_delay()).await;
            }
            proposal = match self.plan_registration(registration).await? {
                Plan::Existing(existing) => return Ok(existing),
                Plan::Propose(proposal) => proposal,
            };
        }
    }
}

/// Builds the result from the controller's response, because the image may still be behind.
fn registered(
    subject: &SubjectName,
    definition: SchemaDefinition,
    outcome: &SchemaOutcome,
) -> OpResult<SubjectSchema> {
    let &SchemaOutcome::Registered {
        id, guid, version, ..
    } = outcome
    else {
        return Err(unexpected_outcome(outcome));
    };
    Ok(SubjectSchema {
        subject: subject.clone(),
        entry: VersionEntry {
            version,
            id,
            deleted: false,
        },
        schema: Arc::new(StoredSchema {
            id,
            guid,
            definition,
        }),
    })
}
