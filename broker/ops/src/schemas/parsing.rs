//! Parses submitted and stored schemas together with their references, and caches the stored ones.
//!
//! Everything here that parses must run on a blocking thread.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;
use trimaran_api::rest::schemas::error_codes;
use trimaran_metadata::{SchemasImage, StoredSchema};
use trimaran_schemas::limits::{DEPENDENCIES_MAX, SCHEMA_BYTES_MAX};
use trimaran_schemas::{Dependency, Schema, SchemaError};
use trimaran_security::acl::Operation;
use trimaran_types::schemas::{
    SchemaDefinition, SchemaId, SchemaReference, SchemaType, SubjectName,
};

use super::lookup::select_version;
use super::{SchemaOps, VersionSelector, registry_error, stored_schema, subject_resource};
use crate::{OpError, OpResult, RequestContext};

/// The estimated memory of one of the cache's two generations.
const GENERATION_BYTES_MAX: usize = 32 * 1024 * 1024;
/// The estimated memory of a parsed schema: a fixed part, and a part for each byte of text.
const PARSED_BYTES_FIXED: usize = 8 * 1024;
const PARSED_BYTES_PER_TEXT_BYTE: usize = 12;

/// A schema as a client sent it.
#[derive(Debug, Clone, Default)]
pub struct SchemaSubmission {
    pub schema_type: SchemaType,
    pub text: Arc<str>,
    pub references: Vec<SubmittedReference>,
    /// Confluent's `metadata`, as JSON text.
    pub metadata: Option<Arc<str>>,
    /// Confluent's `ruleSet`, as JSON text.
    pub rule_set: Option<Arc<str>>,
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

impl SchemaSubmission {
    /// Parses the schema, and returns it with the definition under which the registry stores it.
    pub(super) fn parse(&self, schemas: &SchemasImage) -> OpResult<(Schema, SchemaDefinition)> {
        let extras = [&self.metadata, &self.rule_set].into_iter().flatten();
        if extras.map(|text| text.len()).sum::<usize>() > SCHEMA_BYTES_MAX {
            let message = format!("metadata and ruleSet exceed {SCHEMA_BYTES_MAX} bytes together");
            return Err(registry_error(error_codes::SCHEMA_TOO_LARGE, message));
        }
        let mut references = self.resolve_references(schemas)?;
        if self.normalize {
            references.sort_unstable();
        }
        let dependencies = dependencies(schemas, &references)?;
        let schema = Schema::parse(self.schema_type, &self.text, &dependencies);
        let schema = schema.map_err(parse_error)?;
        let text: Arc<str> = match self.normalize {
            true => schema.normalized_text().into(),
            false => schema.canonical_text().into(),
        };
        // A stored text that exceeded the limit could not be parsed again.
        if text.len() > SCHEMA_BYTES_MAX {
            let message = format!("the schema's canonical text exceeds {SCHEMA_BYTES_MAX} bytes");
            return Err(registry_error(error_codes::SCHEMA_TOO_LARGE, message));
        }
        let definition = SchemaDefinition {
            schema_type: self.schema_type,
            text,
            references,
            metadata: self.metadata.clone(),
            rule_set: self.rule_set.clone(),
        };
        Ok((schema, definition))
    }

    fn resolve_references(&self, schemas: &SchemasImage) -> OpResult<Vec<SchemaReference>> {
        let mut resolved: Vec<SchemaReference> = Vec::new();
        for reference in &self.references {
            let invalid = |cause: &str| {
                let message = format!("invalid reference '{:.200}': {cause}", reference.name);
                registry_error(error_codes::INVALID_SCHEMA, message)
            };
            // A soft-deleted version still resolves for lookups. The controller rejects new uses.
            let is_numbered = reference.version != VersionSelector::Latest;
            let entry = select_version(schemas, &reference.subject, reference.version, is_numbered)
                .map_err(|error| invalid(&format!("{error}; register it first")))?;
            let actual_type = stored_schema(schemas, entry.id)?.definition.schema_type;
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
        references.try_for_each(|it| access.require(Operation::Read, subject_resource(&it.subject)))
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

    /// Returns a Protobuf schema as a base64 `FileDescriptorProto`, and `None` for other formats.
    ///
    /// # Errors
    /// Fails as `SchemaOps::parsed_schema` does.
    pub async fn serialized_schema(&self, stored: &Arc<StoredSchema>) -> OpResult<Option<String>> {
        if stored.definition.schema_type != SchemaType::Protobuf {
            return Ok(None);
        }
        let schema = self.parsed_schema(stored).await?;
        self.run_schema_work(move |_, _| Ok(schema.serialized_text()))
            .await
    }
}

/// Returns the transitive references, each before its users. The first use of a name defines it.
fn dependencies<'a>(
    schemas: &'a SchemasImage,
    references: &'a [SchemaReference],
) -> OpResult<Vec<Dependency<'a>>> {
    let mut ordered = Vec::new();
    add_dependencies(schemas, references, &mut HashSet::new(), &mut ordered)?;
    Ok(ordered)
}

/// Each level of the recursion adds a name, so `DEPENDENCIES_MAX` bounds its depth.
fn add_dependencies<'a>(
    schemas: &'a SchemasImage,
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
        let entry = select_version(schemas, &reference.subject, selector, true)?;
        let definition = &stored_schema(schemas, entry.id)?.definition;
        add_dependencies(schemas, &definition.references, names, ordered)?;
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
    registry_error(error_codes::SCHEMA_TOO_LARGE, message)
}

fn parse_error(error: SchemaError) -> OpError {
    let error_code = match error {
        SchemaError::Invalid(_) => error_codes::INVALID_SCHEMA,
        SchemaError::TooLarge(_) => error_codes::SCHEMA_TOO_LARGE,
    };
    registry_error(error_code, error.to_string())
}

/// A cache of parsed schemas, with a bound on their estimated memory.
#[derive(Debug, Default)]
pub(super) struct SchemaCache(Mutex<Generations>);

/// New and used entries go to `current`. When that is full it replaces `previous`, which evicts the
/// entries that nothing has used for a whole generation.
#[derive(Debug, Default)]
struct Generations {
    current: HashMap<SchemaId, CacheEntry>,
    current_bytes: usize,
    previous: HashMap<SchemaId, CacheEntry>,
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
        if let Some(replaced) = self.current.insert(entry.stored.id, entry) {
            self.current_bytes -= replaced.bytes;
        }
    }
}

impl SchemaCache {
    fn get(&self, stored: &Arc<StoredSchema>) -> Option<Arc<Schema>> {
        let mut generations = self.0.lock();
        if let Some(entry) = generations.previous.remove(&stored.id)
            && !generations.current.contains_key(&stored.id)
        {
            generations.insert(entry);
        }
        // A schema that was deleted and imported again may refer to versions with other content.
        let entry = generations.current.get(&stored.id)?;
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
        let dependencies = dependencies(schemas, &definition.references)?;
        let schema = Schema::parse(definition.schema_type, &definition.text, &dependencies);
        let schema = Arc::new(schema.map_err(parse_error)?);
        let dependency_bytes: usize = dependencies.iter().map(|it| it.text.len()).sum();
        let text_bytes = definition.text.len() + dependency_bytes;
        self.0.lock().insert(CacheEntry {
            stored: Arc::clone(stored),
            schema: Arc::clone(&schema),
            bytes: PARSED_BYTES_FIXED + PARSED_BYTES_PER_TEXT_BYTE * text_bytes,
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
        let definition = submission.parse(&schemas).unwrap().1;
        let stored = |id| {
            Arc::new(StoredSchema {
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
}
