//! Registers a schema.
//!
//! The broker checks the schema against its image, and sends the state that it used along with the
//! schema. The controller rejects the proposal if that state has changed, and the broker starts over.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use serde_json::json;
use trimaran_api::controller::{RegisterSchema, SchemaChange, SchemaOutcome, SchemaRejectionKind};
use trimaran_api::rest::schemas::error_codes;
use trimaran_metadata::{SchemasImage, StoredSchema, VersionEntry, schema_fingerprint};
use trimaran_schemas::{Equivalence, Origin};
use trimaran_security::acl::Operation;
use trimaran_types::Backoff;
use trimaran_types::schemas::{
    RegistryMode, SchemaDefinition, SchemaGuid, SchemaId, SchemaVersion, SubjectName,
};

use super::compatibility::violations;
use super::controllers::{rejection_error, unexpected_outcome};
use super::matching::Versions;
use super::parsing::{Candidate, SchemaCache};
use super::{
    SchemaOps, SchemaSubmission, SubjectSchema, SubmittedReference, VersionSelector,
    registry_error, stored_schema, subject_resource,
};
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
    /// Whether the schema must become the latest version, even if an earlier one has it.
    pub is_latest: bool,
    /// Whether the version is soft-deleted at its source, so that the import must not restore it.
    pub is_deleted: bool,
    /// Whether a mirror imports the version, so that the mode need not be `IMPORT`.
    pub is_mirrored: bool,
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
    /// Parses the schema. A request without one repeats that of the latest version.
    fn candidate(&self, versions: Versions<'_>) -> OpResult<Candidate> {
        let (schemas, submission, context) =
            (versions.schemas, &self.submission, self.subject.context());
        if self.identity.id.is_some() {
            return submission.parse(schemas, &context, Origin::Stored, submission.normalize);
        }
        let Some(latest) = versions
            .latest()
            .filter(|_| submission.text.trim().is_empty())
        else {
            return submission.parse_for(schemas, &self.subject);
        };
        let latest = stored_schema(schemas, &self.subject, latest.id)?
            .definition
            .clone();
        let references = latest.references.into_iter().map(|it| SubmittedReference {
            name: it.name,
            subject: it.subject,
            version: VersionSelector::Number(it.version),
        });
        let repeated = SchemaSubmission {
            schema_type: latest.schema_type,
            text: latest.text,
            references: references.collect(),
            ..submission.clone()
        };
        repeated.parse(schemas, &context, Origin::Stored, submission.normalize)
    }

    /// Returns the version that satisfies the request. Otherwise it completes the candidate's contract.
    fn existing(
        &self,
        versions: Versions<'_>,
        candidate: &mut Candidate,
    ) -> OpResult<Option<VersionEntry>> {
        let (name, identity) = (Some(self.subject.as_str()), self.identity);
        // A version without an id is a compare-and-set, which an existing version cannot satisfy.
        let is_exact = identity.id.is_some() && identity.version.is_some();
        let admits = |entry: &VersionEntry| {
            identity.id.is_none_or(|it| it == entry.id)
                && identity
                    .version
                    .is_none_or(|it| is_exact && it == entry.version)
                && (!identity.is_latest || Some(*entry) == versions.latest())
                && (!entry.deleted || is_exact && identity.is_deleted)
        };
        // A new version with the client's own indexes is better, if the mode allows one.
        let minimum = match versions.schemas.effective_mode(name) {
            RegistryMode::ReadWrite => Equivalence::Same,
            _ => Equivalence::EarlierIndexes,
        };
        if identity.id.is_some() {
            return Ok(versions.find(candidate, minimum, admits));
        }
        let is_complete = !self.submission.text.trim().is_empty()
            && !versions.schemas.effective_options(name).has_contract();
        if is_complete && let Some(entry) = versions.find(candidate, minimum, admits) {
            return Ok(Some(entry));
        }
        versions.inherit(candidate)?;
        let is_searched = is_complete && candidate.contract == self.submission.contract;
        // As in Confluent's registry, the version -1 matches only without an inherited contract.
        Ok(if is_searched || identity.is_latest {
            None
        } else {
            versions.find(candidate, minimum, admits)
        })
    }

    /// Returns the version that the proposal requires. If the request chooses its version, or the metadata
    /// has `confluent:version`, that property receives the number.
    fn number(
        &self,
        schemas: &SchemasImage,
        candidate: &mut Candidate,
    ) -> OpResult<Option<SchemaVersion>> {
        let identity = self.identity;
        if identity.id.is_some() {
            return Ok(identity.version);
        }
        let highest = schemas
            .subject(self.subject.as_str())
            .and_then(|it| it.highest());
        let next = SchemaVersion(highest.map_or(1, |it| it.version.0.saturating_add(1)));
        if identity.version.is_none() && !identity.is_latest && !candidate.contract.has_version() {
            return Ok(self.submission.text.trim().is_empty().then_some(next));
        }
        if let Some(version) = identity.version.filter(|it| *it != next) {
            let subject = &self.subject;
            let message = format!(
                "the next version of subject '{subject}' is {next}, not {version}; omit the version"
            );
            return Err(registry_error(error_codes::INVALID_SCHEMA, message));
        }
        let mut contract = candidate.contract.clone();
        contract.set_version(next);
        candidate.set_contract(contract)?;
        Ok(Some(next))
    }

    fn plan(&self, schemas: &SchemasImage, cache: &SchemaCache) -> OpResult<Plan> {
        let (subject, identity) = (&self.subject, self.identity);
        let versions = Versions {
            schemas,
            cache,
            subject,
        };
        let mut candidate = self.candidate(versions)?;
        if let Some(entry) = self.existing(versions, &mut candidate)? {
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
        let version = self.number(schemas, &mut candidate)?;
        let basis = schemas.registration_basis(subject.as_str(), &candidate.definition.references);
        let mut messages = match identity.id {
            Some(id) => {
                versions.adopt_stored_notation(&mut candidate, id);
                Vec::new()
            }
            None => violations(versions, &candidate, basis.level, &basis.versions)?,
        };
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
            definition: candidate.definition,
            basis,
            id: identity.id,
            version,
            guid: identity.guid,
            is_mirrored: identity.is_mirrored,
        }))
    }

    /// Returns whether the registry has this imported version, or fails if its number or id is taken.
    fn is_imported(&self, schemas: &SchemasImage, cache: &SchemaCache) -> OpResult<bool> {
        let conflict = |message| registry_error(error_codes::OPERATION_NOT_PERMITTED, message);
        let (Some(id), Some(version)) = (self.identity.id, self.identity.version) else {
            return Err(conflict(
                "the source gives it no valid id or number".to_owned(),
            ));
        };
        let own = schemas.version(self.subject.as_str(), version);
        if let Some(own) = own.filter(|it| it.id != id) {
            return Err(conflict(format!(
                "it has id {id} in the source, but id {} here; delete it permanently here",
                own.id
            )));
        }
        let context = self.subject.context();
        let stored = schemas.schema(&context, id);
        let stored = stored.map(|it| schema_fingerprint(&it.definition));
        let Some(taken) = stored.or_else(|| schemas.retired_fingerprint(&context, id)) else {
            return Ok(false);
        };
        match self.plan(schemas, cache)? {
            Plan::Existing(_) => Ok(true),
            Plan::Propose(it) if schema_fingerprint(&it.definition) == taken => Ok(false),
            Plan::Propose(_) => Err(conflict(format!(
                "this cluster has given its id {id} to another schema, and never reuses an id"
            ))),
        }
    }
}

impl SchemaOps {
    /// Returns the live version of a subject that has the schema, after registering it if there is
    /// none. Only the attempts to change the registry are written to the audit log.
    ///
    /// # Errors
    /// Fails without Write on the subject and Read on the referenced ones, if the schema is invalid or
    /// incompatible, if the mode forbids the change, or if the controllers fail.
    pub fn register_schema<'a>(
        &'a self,
        context: &'a RequestContext,
        subject: &'a SubjectName,
        submission: SchemaSubmission,
        identity: ImportedIdentity,
    ) -> BoxFuture<'a, OpResult<SubjectSchema>> {
        Box::pin(async move {
            self.authorize_submission(context, Operation::Write, subject, &submission)?;
            // The response to a request without a schema reveals the latest one.
            if submission.text.trim().is_empty() {
                self.authorize_submission(context, Operation::Read, subject, &submission)?;
            }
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
        })
    }

    /// Returns whether this broker's image has a version of another registry. It changes nothing.
    ///
    /// # Errors
    /// Fails if the version's number or id belongs to another schema.
    pub async fn is_imported(
        &self,
        subject: SubjectName,
        submission: SchemaSubmission,
        identity: ImportedIdentity,
    ) -> OpResult<bool> {
        let registration = Registration {
            subject,
            submission,
            identity,
        };
        self.run_schema_work(move |schemas, cache| registration.is_imported(schemas, cache))
            .await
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
            let has_chosen_version = proposal.version != registration.identity.version;
            let change = SchemaChange::Register(proposal);
            let rejection = match self.propose_schema_change(context, &change).await? {
                Ok(outcome) => return registered(subject, definition, &outcome),
                Err(rejection) => rejection,
            };
            let is_conflict = rejection.kind == SchemaRejectionKind::Conflict
                || rejection.kind == SchemaRejectionKind::InvalidVersion && has_chosen_version;
            if !is_conflict || context.remaining().is_zero() {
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
            context: subject.context(),
            id,
            guid,
            definition,
        }),
    })
}
