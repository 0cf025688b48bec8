//! Builds the [`Graph`] of a schema, translating the keywords of each document's draft.

use std::collections::{BTreeMap, HashMap, HashSet};

use jsonschema::Draft;
use serde_json::{Map, Value};

use super::excerpt;
use super::graph::{FALSE, Graph, Node, NodeId, TRUE, types};
use super::resolver::{Located, Resolver};
use crate::SchemaError;

/// Maximum number of subschemas and references that the root reaches.
pub(super) const SUBSCHEMAS_MAX: usize = 100_000;
/// Maximum number of distinct regular expressions, each of which is compiled.
pub(super) const PATTERNS_MAX: usize = 256;
/// Subschemas at this depth become definitions. The validator compiles nested subschemas on the
/// stack, but only a few nested references.
const INLINE_DEPTH_MAX: usize = 6;

/// The keywords without subschemas that all drafts share, or that older drafts do not define.
const ASSERTIONS: [&str; 17] = [
    "const",
    "enum",
    "exclusiveMaximum",
    "exclusiveMinimum",
    "maxItems",
    "maxLength",
    "maxProperties",
    "maximum",
    "minItems",
    "minLength",
    "minProperties",
    "minimum",
    "multipleOf",
    "pattern",
    "required",
    "type",
    "uniqueItems",
];

/// The keywords with one subschema, and the draft that introduced each.
const SINGLES: [(&str, Draft); 9] = [
    ("additionalProperties", Draft::Draft4),
    ("not", Draft::Draft4),
    ("contains", Draft::Draft6),
    ("propertyNames", Draft::Draft6),
    ("if", Draft::Draft7),
    ("then", Draft::Draft7),
    ("else", Draft::Draft7),
    ("unevaluatedItems", Draft::Draft201909),
    ("unevaluatedProperties", Draft::Draft201909),
];

/// Returns the graph of `root`, whose references may name the `dependencies`.
pub(super) fn link(root: &Value, dependencies: &[(&str, Value)]) -> Result<Graph, SchemaError> {
    let (resolver, root) = Resolver::new(root, dependencies);
    let rejects_all = Node {
        excluded_types: types::ALL,
        ..Node::default()
    };
    let mut linker = Linker {
        resolver,
        nodes: vec![Node::default(), rejects_all],
        ids: HashMap::new(),
        pending: Vec::new(),
        subschemas: 0,
    };
    let root = linker.node_id(root, 0, "the schema")?;
    while let Some(source) = linker.pending.pop() {
        let mut node = linker.translate(source)?;
        node.summarize();
        node.is_definition = linker.nodes[source.id].is_definition;
        linker.nodes[source.id] = node;
    }
    let nodes = linker.nodes;
    check_pattern_count(&nodes)?;
    Ok(Graph { nodes, root })
}

/// A subschema that has an id, and awaits translation.
#[derive(Clone, Copy)]
struct Source<'a> {
    id: NodeId,
    schema: Located<'a>,
    keywords: &'a Map<String, Value>,
    /// The distance from the enclosing definition.
    depth: usize,
}

struct Linker<'a> {
    resolver: Resolver<'a>,
    nodes: Vec<Node>,
    ids: HashMap<*const Value, NodeId>,
    pending: Vec<Source<'a>>,
    subschemas: usize,
}

impl<'a> Linker<'a> {
    /// Returns the id of `schema`, and queues it if it is new. A depth of 0 makes it a definition.
    fn node_id(
        &mut self,
        schema: Located<'a>,
        depth: usize,
        role: &str,
    ) -> Result<NodeId, SchemaError> {
        self.subschemas += 1;
        if self.subschemas > SUBSCHEMAS_MAX {
            return Err(SchemaError::TooLarge(format!(
                "the schema has more than {SUBSCHEMAS_MAX} subschemas; split or simplify it"
            )));
        }
        let keywords = match schema.value {
            Value::Bool(true) => return Ok(TRUE),
            Value::Bool(false) => return Ok(FALSE),
            Value::Object(keywords) => keywords,
            other => return Err(malformed(role, "an object or a boolean", other)),
        };
        let new_id = self.nodes.len();
        let address = std::ptr::from_ref(schema.value);
        let id = *self.ids.entry(address).or_insert(new_id);
        if id == new_id {
            self.nodes.push(Node::default());
            self.pending.push(Source {
                id,
                schema,
                keywords,
                depth,
            });
        }
        self.nodes[id].is_definition = depth == 0 || id != new_id;
        Ok(id)
    }

    fn child(
        &mut self,
        parent: Source<'a>,
        keyword: &str,
        value: &'a Value,
    ) -> Result<NodeId, SchemaError> {
        let schema = self.resolver.descend(parent.schema, value);
        let depth = (parent.depth + 1) % INLINE_DEPTH_MAX;
        self.node_id(schema, depth, &format!("a subschema in `{keyword}`"))
    }

    fn list(
        &mut self,
        parent: Source<'a>,
        keyword: &str,
        value: &'a Value,
    ) -> Result<Vec<NodeId>, SchemaError> {
        let Value::Array(items) = value else {
            return Err(malformed(&format!("`{keyword}`"), "an array", value));
        };
        let ids = items.iter().map(|item| self.child(parent, keyword, item));
        ids.collect()
    }

    fn translate(&mut self, source: Source<'a>) -> Result<Node, SchemaError> {
        let keywords = source.keywords;
        let draft = self.resolver.draft(source.schema);
        let mut node = Node {
            has_default: keywords.contains_key("default"),
            ..Node::default()
        };
        if let Some(value) = keywords.get("$ref") {
            let reference = value.as_str();
            let reference = reference.ok_or_else(|| malformed("`$ref`", "a string", value))?;
            let target = self.resolver.resolve(source.schema, reference)?;
            let id = self.node_id(target, 0, "the target of `$ref`")?;
            node.singles.insert("$ref", id);
            // These drafts ignore the other keywords beside `$ref`.
            if draft <= Draft::Draft7 {
                return Ok(node);
            }
        }
        node.assertions = assertions(keywords, draft)?;
        for (keyword, since) in SINGLES {
            if let Some(value) = keywords.get(keyword).filter(|_| draft >= since) {
                let id = self.child(source, keyword, value)?;
                node.singles.insert(keyword, id);
            }
        }
        for keyword in ["allOf", "anyOf", "oneOf"] {
            if let Some(value) = keywords.get(keyword) {
                let ids = self.list(source, keyword, value)?;
                node.lists.insert(keyword, ids);
            }
        }
        for keyword in ["properties", "patternProperties"] {
            for (name, value) in entries(keywords, keyword)? {
                let id = self.child(source, keyword, value)?;
                let key = match keyword {
                    "properties" => name.clone(),
                    _ => escape_literal_hyphens(name),
                };
                node.maps.entry(keyword).or_default().insert(key, id);
            }
        }
        self.translate_items(source, draft, &mut node)?;
        self.translate_dependencies(source, draft, &mut node)?;
        Ok(node)
    }

    /// Before draft 2020-12, an array in `items` describes a tuple, and `additionalItems` its rest.
    fn translate_items(
        &mut self,
        source: Source<'a>,
        draft: Draft,
        node: &mut Node,
    ) -> Result<(), SchemaError> {
        let is_tuple = source.keywords.get("items").is_some_and(Value::is_array);
        let (prefix, rest) = match draft {
            Draft::Draft202012 => (Some("prefixItems"), "items"),
            _ if is_tuple => (Some("items"), "additionalItems"),
            _ => (None, "items"),
        };
        if let Some((keyword, value)) = prefix.and_then(|key| source.keywords.get_key_value(key)) {
            let ids = self.list(source, keyword, value)?;
            if !ids.is_empty() {
                node.lists.insert("prefixItems", ids);
            }
        }
        if let Some(value) = source.keywords.get(rest) {
            let id = self.child(source, rest, value)?;
            node.singles.insert("items", id);
        }
        Ok(())
    }

    /// Draft 2019-09 splits `dependencies` into `dependentRequired` and `dependentSchemas`.
    fn translate_dependencies(
        &mut self,
        source: Source<'a>,
        draft: Draft,
        node: &mut Node,
    ) -> Result<(), SchemaError> {
        let mut required = Map::new();
        let mut schemas = BTreeMap::new();
        let keywords: &[&str] = if draft <= Draft::Draft7 {
            &["dependencies"]
        } else {
            &["dependencies", "dependentRequired", "dependentSchemas"]
        };
        for keyword in keywords {
            for (name, value) in entries(source.keywords, keyword)? {
                if value.is_array() {
                    required.insert(name.clone(), value.clone());
                } else {
                    schemas.insert(name.clone(), self.child(source, keyword, value)?);
                }
            }
        }
        if !required.is_empty() {
            let keyword = "dependentRequired".to_owned();
            node.assertions.insert(keyword, Value::Object(required));
        }
        if !schemas.is_empty() {
            node.maps.insert("dependentSchemas", schemas);
        }
        Ok(())
    }
}

fn assertions(
    keywords: &Map<String, Value>,
    draft: Draft,
) -> Result<Map<String, Value>, SchemaError> {
    // From draft 2019-09 on, `format` is only an annotation.
    let specific: &[&str] = if draft <= Draft::Draft7 {
        &["format"]
    } else if keywords.contains_key("$dynamicRef") || keywords.contains_key("$recursiveRef") {
        return Err(SchemaError::Invalid(
            "`$dynamicRef` and `$recursiveRef` are not supported; use `$ref`".to_owned(),
        ));
    } else {
        &["maxContains", "minContains"]
    };
    let mut assertions: Map<String, Value> = (ASSERTIONS.iter().chain(specific))
        .filter_map(|keyword| keywords.get_key_value(*keyword))
        .map(|(keyword, value)| (keyword.clone(), value.clone()))
        .collect();
    // In draft 4, a boolean makes the inclusive bound exclusive.
    for (flag, bound) in [
        ("exclusiveMaximum", "maximum"),
        ("exclusiveMinimum", "minimum"),
    ] {
        if draft == Draft::Draft4
            && let Some(is_exclusive) = assertions.get(flag).and_then(Value::as_bool)
        {
            assertions.remove(flag);
            if is_exclusive && let Some(limit) = assertions.remove(bound) {
                assertions.insert(flag.to_owned(), limit);
            }
        }
    }
    if let Some(Value::String(pattern)) = assertions.get_mut("pattern") {
        *pattern = escape_literal_hyphens(pattern);
    }
    // The validator rejects a repeated name, but other registries accept it.
    if let Some(Value::Array(names)) = assertions.get_mut("required") {
        let mut seen = HashSet::new();
        names.retain(|name| seen.insert(name.to_string()));
    }
    // Only drafts that do not enforce `format` define these two.
    let format = assertions.get("format").and_then(Value::as_str);
    if matches!(format, Some("duration" | "uuid")) {
        assertions.remove("format");
    }
    Ok(assertions)
}

/// Escapes the hyphen in a class such as `[\w-.]`. Java and JavaScript read it as a literal, but
/// the validator reads it as an invalid range.
fn escape_literal_hyphens(pattern: &str) -> String {
    let mut escaped = String::with_capacity(pattern.len());
    let mut in_class = false;
    let mut chars = pattern.chars();
    while let Some(character) = chars.next() {
        escaped.push(character);
        match character {
            '[' => in_class = true,
            ']' => in_class = false,
            '\\' => {
                let next = chars.next();
                escaped.extend(next);
                let is_set = matches!(next, Some('d' | 'D' | 's' | 'S' | 'w' | 'W'));
                // The validator reads a doubled hyphen correctly.
                let rest = chars.as_str();
                if in_class && is_set && rest.starts_with('-') && !rest.starts_with("--") {
                    escaped.push('\\');
                }
            }
            _ => {}
        }
    }
    escaped
}

/// Returns the entries of the object in `keyword`, or none if the keyword is absent.
fn entries<'a>(
    keywords: &'a Map<String, Value>,
    keyword: &str,
) -> Result<Vec<(&'a String, &'a Value)>, SchemaError> {
    match keywords.get(keyword) {
        None => Ok(Vec::new()),
        Some(Value::Object(entries)) => Ok(entries.iter().collect()),
        Some(other) => Err(malformed(&format!("`{keyword}`"), "an object", other)),
    }
}

fn check_pattern_count(nodes: &[Node]) -> Result<(), SchemaError> {
    let mut patterns = HashSet::new();
    for node in nodes {
        patterns.extend(node.assertions.get("pattern").and_then(Value::as_str));
        patterns.extend(node.map("patternProperties").keys().map(String::as_str));
    }
    if patterns.len() > PATTERNS_MAX {
        return Err(SchemaError::TooLarge(format!(
            "the schema has {} different patterns; the limit is {PATTERNS_MAX}",
            patterns.len()
        )));
    }
    Ok(())
}

fn malformed(role: &str, expected: &str, actual: &Value) -> SchemaError {
    SchemaError::Invalid(format!(
        "invalid JSON Schema: {role} must be {expected}, not {}",
        excerpt(&actual.to_string())
    ))
}
