//! Finds the version of a subject that has a submitted schema, which may be in another notation.

use trimaran_api::rest::schemas::error_codes;
use trimaran_metadata::{SchemasImage, VersionEntry};
use trimaran_schemas::contract::Contract;
use trimaran_schemas::{Equivalence, Origin, differ_only_in_fractions};
use trimaran_types::schemas::{SchemaId, SchemaType, SchemaVersion, SubjectName};

use super::lookup::find_subject;
use super::parsing::{Candidate, SchemaCache};
use super::{SchemaSubmission, SubjectSchema, registry_error, stored_schema};
use crate::OpResult;

/// The versions of one subject. Its methods parse schemas, so they must run on a blocking thread.
#[derive(Debug, Clone, Copy)]
pub(super) struct Versions<'a> {
    pub(super) schemas: &'a SchemasImage,
    pub(super) cache: &'a SchemaCache,
    pub(super) subject: &'a SubjectName,
}

impl Versions<'_> {
    pub(super) fn latest(self) -> Option<VersionEntry> {
        self.schemas.subject(self.subject.as_str())?.latest()
    }

    pub(super) fn contract(self, entry: Option<VersionEntry>) -> Contract {
        let stored = entry.and_then(|it| self.schemas.schema(&self.subject.context(), it.id));
        stored
            .map(|it| Contract::of(&it.definition))
            .unwrap_or_default()
    }

    /// Gives the candidate the contract that it would have as the next version.
    pub(super) fn inherit(self, candidate: &mut Candidate) -> OpResult<()> {
        let options = self.schemas.effective_options(Some(self.subject.as_str()));
        let contract = std::mem::take(&mut candidate.contract);
        candidate.set_contract(contract.completed(self.contract(self.latest()), &options))
    }

    /// Returns the admitted version with the candidate's definition, or else the highest one that is
    /// at least as close as `minimum`.
    pub(super) fn find(
        self,
        candidate: &Candidate,
        minimum: Equivalence,
        admits: impl Fn(&VersionEntry) -> bool,
    ) -> Option<VersionEntry> {
        let exact = self
            .schemas
            .find_version(self.subject.as_str(), &candidate.definition);
        exact.filter(&admits).or_else(|| {
            let mut entries = self
                .schemas
                .subject(self.subject.as_str())?
                .versions()
                .into_iter();
            entries.rfind(|it| admits(it) && self.equivalence(candidate, *it) >= Some(minimum))
        })
    }

    /// Gives an imported schema the definition that its id already has, if they are equivalent. An
    /// earlier release may have imported it for another subject, in another notation.
    pub(super) fn adopt_stored_notation(self, candidate: &mut Candidate, id: SchemaId) {
        let entry = VersionEntry {
            id,
            version: SchemaVersion(0),
            deleted: false,
        };
        if self.equivalence(candidate, entry) >= Some(Equivalence::EarlierIndexes)
            && let Ok(stored) = stored_schema(self.schemas, self.subject, id)
            && stored.definition.references == candidate.definition.references
        {
            candidate.definition = stored.definition.clone();
        }
    }

    fn equivalence(self, candidate: &Candidate, entry: VersionEntry) -> Option<Equivalence> {
        let stored = stored_schema(self.schemas, self.subject, entry.id).ok()?;
        let (own, other) = (&candidate.definition, &stored.definition);
        let has_same_references = own.references == other.references;
        let is_json = own.schema_type != SchemaType::Protobuf;
        let is_same_text = has_same_references
            && (own.text == other.text
                || (is_json && differ_only_in_fractions(&own.text, &other.text)));
        let may_be_equivalent = match own.schema_type {
            // Classes that Avro's Java library generates send their referenced types inline.
            SchemaType::Avro => own.references.is_empty() && !has_same_references,
            SchemaType::Protobuf => has_same_references,
            SchemaType::Json => false,
        };
        if own.schema_type != other.schema_type
            || !(is_same_text || may_be_equivalent)
            || !candidate
                .contract
                .matches(Contract::of(other), entry.version)
        {
            return None;
        }
        if is_same_text {
            return Some(Equivalence::Same);
        }
        Some(
            candidate
                .schema
                .equivalence(&*self.cache.get_or_parse(self.schemas, stored).ok()?),
        )
    }

    /// Looks a schema up with its own contract and with the inherited one, and then likewise in its
    /// normalised form: serialisers do not normalise by default, but the tool that registered may have.
    pub(super) fn look_up(
        self,
        submission: &SchemaSubmission,
        include_deleted: bool,
    ) -> OpResult<SubjectSchema> {
        let Self {
            schemas, subject, ..
        } = self;
        find_subject(schemas, subject, include_deleted)?;
        let admits = |entry: &VersionEntry| include_deleted || !entry.deleted;
        let find = |candidate: &mut Candidate, minimum| {
            candidate.set_contract(submission.contract.clone()).ok()?;
            self.find(candidate, minimum, admits).or_else(|| {
                self.inherit(candidate)
                    .ok()
                    .filter(|()| candidate.contract != submission.contract)?;
                self.find(candidate, minimum, admits)
            })
        };
        let mut candidate = submission.parse_for(schemas, subject)?;
        let entry = find(&mut candidate, Equivalence::EarlierIndexes).or_else(|| {
            let mut normalized = submission
                .parse(schemas, &subject.context(), Origin::Submitted, true)
                .ok()?;
            let entry = find(&mut normalized, Equivalence::EarlierIndexes)?;
            // The client writes the message indexes of the text that it has sent.
            let stored = self
                .cache
                .get_or_parse(schemas, stored_schema(schemas, subject, entry.id).ok()?)
                .ok()?;
            (candidate.schema.index_equivalence(&stored) >= Equivalence::EarlierIndexes)
                .then_some(entry)
        });
        if let Some(entry) = entry {
            return SubjectSchema::new(schemas, subject, entry);
        }
        let mut message = format!("subject '{subject}' has no version with this schema");
        if let Some(VersionEntry { version, .. }) = find(&mut candidate, Equivalence::OtherIndexes)
        {
            message += &format!(
                "; version {version} has the same types, but declares its maps in another way, which \
                 changes the indexes of nested messages; let the serialiser register its schema"
            );
        }
        Err(registry_error(error_codes::SCHEMA_NOT_FOUND, message))
    }
}
