//! Parses submitted and stored schemas together with their references, and caches the stored ones.
//!
//! Everything here that parses must run on a blocking thread.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;
use trimaran_api::limits::Limit;
use trimaran_api::rest::schemas::error_codes;
use trimaran_metadata::{SchemasImage, StoredSchema};
use trimaran_schemas::contract::{Contract, ContractPart};
use trimaran_schemas::limits::{DEPENDENCIES_MAX, SCHEMA_BYTES_MAX};
use trimaran_schemas::{Dependency, Origin, Schema, SchemaError, TextFormat};
use trimaran_security::acl::Operation;
use trimaran_types::schemas::{
    ContextName, SchemaDefinition, SchemaId, SchemaReference, SchemaType, SubjectName,
};

use super::lookup::select_version;
use super::{SchemaOps, VersionSelector, registry_error, stored_schema, subject_resource};
use crate::{OpError, OpResult, RequestContext};

/// The estimated memory of one of the cache's two generations.
const GENERATION_BYTES_MAX: usize = 32 * 1024 * 1024;
/// The estimated memory of a parsed schema: its compiled types, a fixed part, and its copies of texts.
const PARSED_BYTES_FIXED: usize = 8 * 1024;
const PARSED_BYTES_PER_TEXT_BYTE: usize = 6;

/// A schema as a client sent it.
#[derive(Debug, Clone, Default)]
pub struct SchemaSubmission {
    pub schema_type: SchemaType,
    pub text: Arc<str>,
    pub references: Vec<SubmittedReference>,
    pub contract: Contract,
    /// Whether to use the normalised text instead of the canonical one.
    pub normalize: bool,
}

/// A reference whose version may still have to be resolved.
#[derive(Debug, Clone)]
pub struct SubmittedReference {
    pub name: String,
    pub subject: SubjectName,
    pub version: VersionSelector,
}

/// A submitted schema that has been parsed.
#[derive(Debug)]
pub(super) struct Candidate {
    pub(super) schema: Schema,
    /// The definition under which the registry would store it.
    pub(super) definition: SchemaDefinition,
    pub(super) contract: Contract,
}

impl Candidate {
    pub(super) fn set_contract(&mut self, contract: Contract) -> OpResult<()> {
        let definition = &mut self.definition;
        definition.metadata = contract.metadata.as_ref().map(ContractPart::to_stored);
        definition.rule_set = contract.rule_set.as_ref().map(ContractPart::to_stored);
        self.contract = contract;
        let parts = definition.metadata.iter().chain(&definition.rule_set);
        if parts.map(|text| text.len()).sum::<usize>() > SCHEMA_BYTES_MAX {
            let message = format!("metadata and ruleSet exceed {SCHEMA_BYTES_MAX} bytes together");
            return Err(too_large(message));
        }
        Ok(())
    }
}

impl SchemaSubmission {
    /// Parses a new schema for a subject, whose configuration may ask for normalisation.
    pub(super) fn parse_for(
        &self,
        schemas: &SchemasImage,
        subject: &SubjectName,
    ) -> OpResult<Candidate> {
        let normalize = self.normalize
            || schemas.effective_options(Some(subject.as_str())).normalize == Some(true);
        self.parse(schemas, &subject.context(), Origin::Submitted, normalize)
    }

    pub(super) fn parse(
        &self,
        schemas: &SchemasImage,
        context: &ContextName,
        origin: Origin,
        normalize: bool,
    ) -> OpResult<Candidate> {
        let mut references = self.resolve_references(schemas, context)?;
        if normalize {
            references.sort_unstable();
            references.dedup();
        }
        let dependencies = dependencies(schemas, context, &references)?;
        let parse = |text: &str| {
            Schema::parse_from(origin, self.schema_type, text, &dependencies).map_err(parse_error)
        };
        let mut schema = parse(&self.text)?;
        if normalize {
            schema = parse(&schema.normalized_text())?;
        }
        let definition = SchemaDefinition {
            schema_type: self.schema_type,
            text: schema.canonical_text().into(),
            references,
            metadata: None,
            rule_set: None,
        };
        let mut candidate = Candidate {
            schema,
            definition,
            contract: Contract::default(),
        };
        candidate.set_contract(self.contract.clone())?;
        Ok(candidate)
    }

    fn resolve_references(
        &self,
        schemas: &SchemasImage,
        context: &ContextName,
    ) -> OpResult<Vec<SchemaReference>> {
        let mut resolved: Vec<SchemaReference> = Vec::new();
        for reference in &self.references {
            let invalid = |cause: &str| {
                let message = format!("invalid reference '{:.200}': {cause}", reference.name);
                registry_error(error_codes::INVALID_SCHEMA, message)
            };
            // A soft-deleted version still resolves for lookups. The controller rejects new uses.
            let is_numbered = reference.version != VersionSelector::Latest;
            let subject = reference.subject.within(context);
            let entry = select_version(schemas, &subject, reference.version, is_numbered)
                .map_err(|error| invalid(&format!("{error}; register it first")))?;
            let actual_type = stored_schema(schemas, &subject, entry.id)?
                .definition
                .schema_type;
            if actual_type != self.schema_type {
                let expected = self.schema_type;
                return Err(invalid(&format!("it is {actual_type}, not {expected}")));
            }
            let next = SchemaReference {
                name: reference.name.clone(),
                subject: reference.subject.clone(),
                version: entry.version,
            };
            if (resolved.iter()).any(|other| other.name == next.name && *other != next) {
                return Err(invalid("another reference has the same name"));
            }
            resolved.push(next);
        }
        Ok(resolved)
    }
}

impl SchemaOps {
    /// Requires `operation` on the subject, and Read on the subjects that the schema refers to,
    /// whose content would otherwise show in errors.
    pub(super) fn authorize_submission(
        &self,
        context: &RequestContext,
        operation: Operation,
        subject: &SubjectName,
        submission: &SchemaSubmission,
    ) -> OpResult<()> {
        let access = self.authorizer.access(context);
        access.require(operation, subject_resource(subject))?;
        if submission.references.len() > DEPENDENCIES_MAX {
            return Err(too_many_dependencies());
        }
        let mut references = submission.references.iter();
        references.try_for_each(|it| {
            access.require(
                Operation::Read,
                subject_resource(&it.subject.within(&subject.context())),
            )
        })
    }

    /// Returns the parsed form of a stored schema.
    ///
    /// # Errors
    /// Fails if the schema's references have been deleted permanently since the caller found it.
    pub(crate) async fn parsed_schema(&self, stored: &Arc<StoredSchema>) -> OpResult<Arc<Schema>> {
        if let Some(schema) = self.registry.cache.get(stored) {
            return Ok(schema);
        }
        let stored = Arc::clone(stored);
        self.run_schema_work(move |schemas, cache| cache.get_or_parse(schemas, &stored))
            .await
    }

    /// Returns a schema's text in a notation, or `None` if that belongs to another schema type.
    ///
    /// # Errors
    /// Fails as `SchemaOps::parsed_schema` does, or if the notation cannot express the schema.
    pub async fn formatted_schema(
        &self,
        stored: &Arc<StoredSchema>,
        format: TextFormat,
    ) -> OpResult<Option<String>> {
        let schema = self.parsed_schema(stored).await?;
        self.run_schema_work(move |_, _| schema.formatted_text(format).map_err(parse_error))
            .await
    }
}

/// Returns the transitive references, each before its users. The first use of a name defines it.
fn dependencies<'a>(
    schemas: &'a SchemasImage,
    context: &ContextName,
    references: &'a [SchemaReference],
) -> OpResult<Vec<Dependency<'a>>> {
    let mut ordered = Vec::new();
    add_dependencies(
        schemas,
        context,
        references,
        &mut HashSet::new(),
        &mut ordered,
    )?;
    Ok(ordered)
}

/// Each level of the recursion adds a name, so `DEPENDENCIES_MAX` bounds its depth.
fn add_dependencies<'a>(
    schemas: &'a SchemasImage,
    context: &ContextName,
    references: &'a [SchemaReference],
    names: &mut HashSet<&'a str>,
    ordered: &mut Vec<Dependency<'a>>,
) -> OpResult<()> {
    for reference in references {
        if !names.insert(&reference.name) {
            continue;
        }
        if names.len() > DEPENDENCIES_MAX {
            return Err(too_many_dependencies());
        }
        let selector = VersionSelector::Number(reference.version);
        let subject = reference.subject.within(context);
        let entry = select_version(schemas, &subject, selector, true)?;
        let definition = &stored_schema(schemas, &subject, entry.id)?.definition;
        add_dependencies(
            schemas,
            &subject.context(),
            &definition.references,
            names,
            ordered,
        )?;
        ordered.push(Dependency {
            name: &reference.name,
            text: &definition.text,
        });
    }
    Ok(())
}

fn too_many_dependencies() -> OpError {
    let message =
        format!("the schema has more than {DEPENDENCIES_MAX} direct and indirect references");
    too_large(message)
}

pub(super) fn parse_error(error: SchemaError) -> OpError {
    match error {
        SchemaError::Invalid(_) => registry_error(error_codes::INVALID_SCHEMA, error.to_string()),
        SchemaError::TooLarge(_) => too_large(error.to_string()),
    }
}

fn too_large(message: String) -> OpError {
    Limit::SchemaSize.report(&message);
    registry_error(error_codes::SCHEMA_TOO_LARGE, message)
}

/// A cache of parsed schemas, with a bound on their estimated memory.
#[derive(Debug, Default)]
pub(super) struct SchemaCache(Mutex<Generations>);

/// New and used entries go to `current`. When that is full it replaces `previous`, which evicts the
/// entries that nothing has used for a whole generation.
#[derive(Debug, Default)]
struct Generations {
    current: HashMap<(ContextName, SchemaId), CacheEntry>,
    current_bytes: usize,
    previous: HashMap<(ContextName, SchemaId), CacheEntry>,
}

#[derive(Debug)]
struct CacheEntry {
    stored: Arc<StoredSchema>,
    schema: Arc<Schema>,
    bytes: usize,
}

impl Generations {
    fn insert(&mut self, entry: CacheEntry) {
        if self.current_bytes + entry.bytes > GENERATION_BYTES_MAX {
            self.previous = std::mem::take(&mut self.current);
            self.current_bytes = 0;
        }
        self.current_bytes += entry.bytes;
        if let Some(replaced) = self
            .current
            .insert((entry.stored.context.clone(), entry.stored.id), entry)
        {
            self.current_bytes -= replaced.bytes;
        }
    }
}

impl SchemaCache {
    fn get(&self, stored: &Arc<StoredSchema>) -> Option<Arc<Schema>> {
        let key = (stored.context.clone(), stored.id);
        let mut generations = self.0.lock();
        if let Some(entry) = generations.previous.remove(&key)
            && !generations.current.contains_key(&key)
        {
            generations.insert(entry);
        }
        // A schema that was deleted and imported again may refer to versions with other content.
        let entry = generations.current.get(&key)?;
        Arc::ptr_eq(&entry.stored, stored).then(|| Arc::clone(&entry.schema))
    }

    pub(super) fn get_or_parse(
        &self,
        schemas: &SchemasImage,
        stored: &Arc<StoredSchema>,
    ) -> OpResult<Arc<Schema>> {
        if let Some(schema) = self.get(stored) {
            return Ok(schema);
        }
        let definition = &stored.definition;
        let dependencies = dependencies(schemas, &stored.context, &definition.references)?;
        let schema = Schema::parse(definition.schema_type, &definition.text, &dependencies);
        let schema = Arc::new(schema.map_err(parse_error)?);
        let dependency_bytes: usize = dependencies.iter().map(|it| it.text.len()).sum();
        let text_bytes = definition.text.len() + dependency_bytes;
        self.0.lock().insert(CacheEntry {
            stored: Arc::clone(stored),
            schema: Arc::clone(&schema),
            bytes: schema.compiled_bytes()
                + PARSED_BYTES_FIXED
                + PARSED_BYTES_PER_TEXT_BYTE * text_bytes,
        });
        Ok(schema)
    }
}

#[cfg(test)]
mod tests {
    use trimaran_types::schemas::SchemaGuid;

    use super::*;

    #[test]
    fn cache_evicts_unused_schemas_and_keeps_used_ones() {
        let (cache, schemas) = (SchemaCache::default(), SchemasImage::default());
        let submission = SchemaSubmission {
            text: r#""int""#.into(),
            ..SchemaSubmission::default()
        };
        let definition = submission
            .parse(&schemas, &ContextName::DEFAULT, Origin::Submitted, false)
            .unwrap()
            .definition;
        let stored = |id| {
            Arc::new(StoredSchema {
                context: Default::default(),
                id: SchemaId(id),
                guid: SchemaGuid([0; 16]),
                definition: definition.clone(),
            })
        };
        let (used, unused) = (stored(0), stored(1));
        let first = cache.get_or_parse(&schemas, &used).unwrap();
        cache.get_or_parse(&schemas, &unused).unwrap();
        let capacity = i32::try_from(2 * GENERATION_BYTES_MAX / PARSED_BYTES_FIXED).unwrap();
        for id in 2..=capacity {
            cache.get_or_parse(&schemas, &stored(id)).unwrap();
            assert!(Arc::ptr_eq(&cache.get(&used).unwrap(), &first));
        }
        assert!(cache.get(&unused).is_none());
        assert!(cache.get(&stored(0)).is_none(), "another import of the id");
    }

    #[test]
    fn concurrent_parses_keep_the_size_of_a_generation_exact() {
        let cache = &SchemaCache::default();
        let schemas = &SchemasImage::default();
        let submission = SchemaSubmission {
            text: r#""int""#.into(),
            ..SchemaSubmission::default()
        };
        let parsed = submission.parse(schemas, &ContextName::DEFAULT, Origin::Submitted, false);
        let definition = &parsed.unwrap().definition;
        let capacity = i32::try_from(GENERATION_BYTES_MAX / PARSED_BYTES_FIXED).unwrap();
        std::thread::scope(|scope| {
            for thread in 0..8 {
                scope.spawn(move || {
                    for round in 0..capacity / 3 {
                        let stored = Arc::new(StoredSchema {
                            context: ContextName::DEFAULT,
                            id: SchemaId(round * 4 + thread),
                            guid: SchemaGuid([0; 16]),
                            definition: definition.clone(),
                        });
                        cache.get_or_parse(schemas, &stored).unwrap();
                    }
                });
            }
        });
        let generations = cache.0.lock();
        let bytes: usize = generations.current.values().map(|entry| entry.bytes).sum();
        assert_eq!(generations.current_bytes, bytes);
        assert!(bytes <= GENERATION_BYTES_MAX && !generations.previous.is_empty());
    }
}
