//! Resolves `$ref` within a schema and its dependencies. A URI is only a name: nothing is fetched.

use std::collections::HashMap;

use jsonschema::{Draft, uri};
use serde_json::Value;

use super::excerpt;
use crate::SchemaError;

/// Bounds the cost of resolving many references against one base URI.
const URI_BYTES_MAX: usize = 2048;
/// The base URI of a schema without `$id`.
const DEFAULT_BASE: &str = "json-schema:///";

/// A subschema, and the index of the resource that contains it.
#[derive(Clone, Copy)]
pub(super) struct Located<'a> {
    pub(super) value: &'a Value,
    resource: usize,
}

/// A document, or a subschema with an `$id` of its own.
struct Resource<'a> {
    root: &'a Value,
    base: String,
    draft: Draft,
}

/// The resources and anchors of a schema and its dependencies.
#[derive(Default)]
pub(super) struct Resolver<'a> {
    resources: Vec<Resource<'a>>,
    by_address: HashMap<*const Value, usize>,
    by_uri: HashMap<String, usize>,
    by_reference_name: HashMap<&'a str, usize>,
    anchors: HashMap<(usize, &'a str), &'a Value>,
}

impl<'a> Resolver<'a> {
    /// Indexes the documents, and returns the location of `root` too.
    pub(super) fn new(root: &'a Value, dependencies: &'a [(&str, Value)]) -> (Self, Located<'a>) {
        let mut resolver = Self::default();
        let resource = resolver.add_document(root, DEFAULT_BASE.to_owned());
        let root_base = resolver.resources[resource].base.clone();
        for (name, document) in dependencies {
            let base = join(&root_base, name).unwrap_or_else(|| DEFAULT_BASE.to_owned());
            let index = resolver.add_document(document, base);
            resolver.by_reference_name.insert(*name, index);
        }
        let value = root;
        (resolver, Located { value, resource })
    }

    pub(super) fn draft(&self, schema: Located<'a>) -> Draft {
        self.resources[schema.resource].draft
    }

    /// Locates `value`, which is nested in `parent`.
    pub(super) fn descend(&self, parent: Located<'a>, value: &'a Value) -> Located<'a> {
        let own = self.by_address.get(&std::ptr::from_ref(value));
        let resource = own.copied().unwrap_or(parent.resource);
        Located { value, resource }
    }

    /// Returns the target of `reference`, which is the `$ref` of `schema`.
    pub(super) fn resolve(
        &self,
        schema: Located<'a>,
        reference: &str,
    ) -> Result<Located<'a>, SchemaError> {
        let (document, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        let Some(resource) = self.find_resource(schema.resource, document) else {
            return Err(SchemaError::Invalid(format!(
                "cannot resolve $ref `{}`: schemas are never fetched; register that schema, and \
                 list it in `references` with the name `{}`",
                excerpt(reference),
                excerpt(document)
            )));
        };
        self.find_fragment(resource, fragment).ok_or_else(|| {
            SchemaError::Invalid(format!(
                "cannot resolve $ref `{}`: the schema has no such definition or anchor",
                excerpt(reference)
            ))
        })
    }

    fn find_resource(&self, current: usize, document: &str) -> Option<usize> {
        if document.is_empty() {
            return Some(current);
        }
        let by_uri = |base: &str| self.by_uri.get(&join(base, document)?);
        let index = self.by_reference_name.get(document);
        index
            .or_else(|| by_uri(&self.resources[current].base))
            .copied()
    }

    fn find_fragment(&self, resource: usize, fragment: &str) -> Option<Located<'a>> {
        let fragment = percent_decode(fragment)?;
        if !fragment.is_empty() && !fragment.starts_with('/') {
            let value = *self.anchors.get(&(resource, fragment.as_str()))?;
            return Some(Located { value, resource });
        }
        let value = self.resources[resource].root;
        let mut target = Located { value, resource };
        for segment in fragment.split('/').skip(1) {
            let value = match target.value {
                Value::Array(items) => items.get(segment.parse::<usize>().ok()?)?,
                other => other.get(unescape(segment))?,
            };
            target = self.descend(target, value);
        }
        Some(target)
    }

    fn add_document(&mut self, root: &'a Value, base: String) -> usize {
        let draft = draft_of(root);
        let own_base = identifier(root, draft).and_then(|id| join(&base, id));
        let resource = self.add_resource(root, own_base.unwrap_or_else(|| base.clone()), draft);
        self.by_uri.entry(base).or_insert(resource);
        self.index_keywords(root, resource);
        resource
    }

    fn add_resource(&mut self, root: &'a Value, base: String, draft: Draft) -> usize {
        let index = self.resources.len();
        self.by_address.insert(std::ptr::from_ref(root), index);
        self.by_uri.entry(base.clone()).or_insert(index);
        self.resources.push(Resource { root, base, draft });
        index
    }

    /// Indexes a subschema, or an array of subschemas.
    fn index(&mut self, value: &'a Value, mut resource: usize) {
        if let Value::Array(items) = value {
            for item in items {
                self.index(item, resource);
            }
            return;
        }
        let parent = &self.resources[resource];
        let draft = parent.draft;
        let is_ignored = draft <= Draft::Draft7 && value.get("$ref").is_some();
        let base = identifier(value, draft)
            .filter(|id| !is_ignored && !id.is_empty() && !id.starts_with('#'))
            .and_then(|id| join(&parent.base, id));
        if let Some(base) = base {
            resource = self.add_resource(value, base, draft);
        }
        self.index_keywords(value, resource);
    }

    fn index_keywords(&mut self, value: &'a Value, resource: usize) {
        let id = identifier(value, self.resources[resource].draft);
        let anchors = [
            id.and_then(|id| id.split_once('#')).map(|(_, name)| name),
            value.get("$anchor").and_then(Value::as_str),
            value.get("$dynamicAnchor").and_then(Value::as_str),
        ];
        for name in anchors.into_iter().flatten() {
            self.anchors.entry((resource, name)).or_insert(value);
        }
        for (keyword, child) in value.as_object().into_iter().flatten() {
            match keyword.as_str() {
                "const" | "default" | "enum" | "examples" => {}
                "$defs" | "definitions" | "dependencies" | "dependentSchemas"
                | "patternProperties" | "properties" => {
                    for (_, subschema) in child.as_object().into_iter().flatten() {
                        self.index(subschema, resource);
                    }
                }
                _ => self.index(child, resource),
            }
        }
    }
}

/// Returns the draft that `$schema` names. The default is draft 7, as in Confluent's registry.
pub(super) fn draft_of(document: &Value) -> Draft {
    let uri = document.get("$schema").and_then(Value::as_str);
    let name = uri.and_then(|uri| uri.split_once("://json-schema.org/"));
    match name.map(|(_, name)| name.trim_end_matches('#')) {
        Some("draft-04/schema") => Draft::Draft4,
        Some("draft-06/schema") => Draft::Draft6,
        Some("draft/2019-09/schema") => Draft::Draft201909,
        Some("draft/2020-12/schema") => Draft::Draft202012,
        _ => Draft::Draft7,
    }
}

fn identifier(schema: &Value, draft: Draft) -> Option<&str> {
    let keyword = if draft == Draft::Draft4 { "id" } else { "$id" };
    schema.get(keyword)?.as_str()
}

/// Resolves `reference`, without its fragment, against `base`.
fn join(base: &str, reference: &str) -> Option<String> {
    let document = reference.split('#').next()?;
    let base = uri::from_str(base).ok()?;
    let joined = uri::resolve_against(&base.borrow(), document).ok()?;
    (joined.as_str().len() <= URI_BYTES_MAX).then(|| joined.as_str().to_owned())
}

/// Decodes one segment of a JSON pointer.
pub(super) fn unescape(segment: &str) -> String {
    segment.replace("~1", "/").replace("~0", "~")
}

fn percent_decode(text: &str) -> Option<String> {
    let mut pieces = text.split('%');
    let mut bytes = pieces.next()?.as_bytes().to_vec();
    for piece in pieces {
        let (digits, rest) = piece.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend_from_slice(rest.as_bytes());
    }
    String::from_utf8(bytes).ok()
}
