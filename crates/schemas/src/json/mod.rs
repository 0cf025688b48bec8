//! JSON Schema, drafts 4 to 2020-12. A payload is JSON text, and is stored as it was written.
//!
//! Parsing resolves all references into a [`Graph`] (`resolver`, `link`), bounds the cost of
//! validating with it (`cost`), and only then compiles it with the `jsonschema` crate. That crate
//! receives one self-contained document, so it has no reference to fetch.

mod coerce;
mod compatibility;
mod cost;
mod graph;
mod link;
mod resolver;
#[cfg(test)]
mod tests;

use std::fmt;

use jsonschema::{Draft, PatternOptions, ValidationError, Validator};
use serde_json::Value;
use serde_json::value::RawValue;
use trimaran_types::schemas::CompatibilityPolicy;

use crate::json_text::{OrderedJson, exceeds_depth};
use crate::limits::{DATA_DEPTH_MAX, DECODED_BYTES_MAX, JSON_SCHEMA_DEPTH_MAX};
use crate::{DataError, Dependency, Incompatibility, SchemaError};
use cost::Cost;
use graph::Graph;

/// Maximum backtracking steps of one match. Only look-around and backreferences backtrack; other
/// patterns run in linear time.
const BACKTRACK_STEPS_MAX: usize = 20_000;
/// Maximum size of one compiled pattern, in bytes.
const PATTERN_BYTES_MAX: usize = 1 << 20;
/// Maximum length of a name or value that a message quotes, in bytes.
const EXCERPT_BYTES_MAX: usize = 120;
/// Maximum length of a message of the validator, which can quote parts of the schema, in bytes.
const MESSAGE_BYTES_MAX: usize = 500;
/// The estimated memory of a subschema and of a compiled pattern.
const NODE_BYTES: usize = 2048;
const PATTERN_BYTES: usize = 64 * 1024;

/// A parsed and compiled JSON Schema.
pub(crate) struct JsonSchema {
    canonical_text: String,
    title: Option<String>,
    graph: Graph,
    cost: Cost,
    validator: Validator,
}

impl JsonSchema {
    pub(crate) fn parse(text: &str, dependencies: &[Dependency<'_>]) -> Result<Self, SchemaError> {
        let (canonical_text, root) = parse_document(text)?;
        let mut documents = Vec::new();
        for Dependency { name, text } in dependencies {
            let (_, document) = parse_document(text).map_err(|error| {
                SchemaError::Invalid(format!("in the reference `{}`: {error}", excerpt(name)))
            })?;
            documents.push((*name, document));
        }
        let graph = link::link(&root, &documents)?;
        let cost = Cost::analyze(&graph)?;
        let validator = compile(&graph.to_document()).map_err(|cause| {
            let cause = metaschema_violation(&root).unwrap_or(cause);
            SchemaError::Invalid(format!("invalid JSON Schema: {cause}"))
        })?;
        Ok(Self {
            canonical_text,
            title: root.get("title").and_then(Value::as_str).map(str::to_owned),
            graph,
            cost,
            validator,
        })
    }

    /// Returns the schema without whitespace. Keys keep their order, and numbers their spelling.
    pub(crate) fn canonical_text(&self) -> &str {
        &self.canonical_text
    }

    /// Returns the canonical text with sorted keys.
    pub(crate) fn normalized_text(&self) -> String {
        let mut document = OrderedJson::parse_schema(&self.canonical_text, JSON_SCHEMA_DEPTH_MAX)
            .expect("the canonical text was printed from a parsed schema");
        document.sort_keys();
        document.to_string()
    }

    pub(crate) fn record_name(&self) -> Option<String> {
        self.title.clone()
    }

    pub(crate) fn top_level_fields(&self) -> Vec<String> {
        let root = self.graph.reference_chain(self.graph.root);
        root.flat_map(|node| node.map("properties").keys().cloned())
            .collect()
    }

    /// Returns the estimated memory of the graph and the validator.
    pub(crate) fn compiled_bytes(&self) -> usize {
        let patterns = |node: &graph::Node| {
            usize::from(node.assertions.contains_key("pattern"))
                + node.map("patternProperties").len()
        };
        self.graph
            .nodes
            .iter()
            .map(|node| NODE_BYTES + PATTERN_BYTES * patterns(node))
            .sum()
    }

    pub(crate) fn incompatibilities(
        &self,
        writer: &Self,
        policy: CompatibilityPolicy,
    ) -> Vec<Incompatibility> {
        compatibility::check(&self.graph, &writer.graph, policy)
    }

    pub(crate) fn encode(&self, json: &str, out: &mut Vec<u8>) -> Result<(), DataError> {
        self.validate(json.as_bytes())?;
        out.extend_from_slice(json.as_bytes());
        Ok(())
    }

    /// Converts strings only if the value is invalid as it stands.
    pub(crate) fn encode_plain(&self, json: &str, out: &mut Vec<u8>) -> Result<(), DataError> {
        if self.encode(json, out).is_ok() {
            return Ok(());
        }
        let mut value = OrderedJson::parse_data(json, self.cost.payload_depth_max())?;
        coerce::convert_strings(&self.graph, &[self.graph.root], &mut value);
        self.encode(&value.to_string(), out)
    }

    /// Appends any well-formed payload. Like Confluent's deserialiser, it does not apply the
    /// schema, so that consumers can read records that producers did not validate.
    pub(crate) fn decode(&self, payload: &[u8], out: &mut Vec<u8>) -> Result<(), DataError> {
        let text = payload_text(payload)?;
        if exceeds_depth(payload, DATA_DEPTH_MAX) {
            return Err(DataError::new(format!(
                "the JSON is nested more than {DATA_DEPTH_MAX} levels deep"
            )));
        }
        serde_json::from_str::<&RawValue>(text).map_err(invalid_json)?;
        out.extend_from_slice(payload);
        Ok(())
    }

    pub(crate) fn validate(&self, payload: &[u8]) -> Result<(), DataError> {
        let text = payload_text(payload)?;
        let value = to_value(OrderedJson::parse_data(
            text,
            self.cost.payload_depth_max(),
        )?)
        .map_err(invalid_json)?;
        if self.validator.is_valid(&value) {
            return Ok(());
        }
        let (depth, values) = measure(&value);
        if self.cost.can_locate_error(depth, values)
            && let Err(error) = self.validator.validate(&value)
        {
            return Err(locate(&error, &value));
        }
        Err(DataError::new(
            "the value does not match the schema, and is too large or too deep to locate the \
             cause; validate its parts separately",
        ))
    }
}

impl fmt::Debug for JsonSchema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = &self.canonical_text;
        f.debug_tuple("JsonSchema").field(text).finish()
    }
}

/// Returns the canonical text and the value of a schema document.
fn parse_document(text: &str) -> Result<(String, Value), SchemaError> {
    let document = OrderedJson::parse_schema(text, JSON_SCHEMA_DEPTH_MAX)?;
    let canonical_text = document.to_string();
    let value = to_value(document)
        .map_err(|error| SchemaError::Invalid(format!("invalid JSON Schema: {error}")))?;
    Ok((canonical_text, value))
}

/// Compiles a self-contained draft 2020-12 document, or returns why it is invalid.
fn compile(document: &Value) -> Result<Validator, String> {
    let patterns = PatternOptions::fancy_regex()
        .backtrack_limit(BACKTRACK_STEPS_MAX)
        .size_limit(PATTERN_BYTES_MAX)
        .dfa_size_limit(PATTERN_BYTES_MAX);
    jsonschema::options()
        .with_draft(Draft::Draft202012)
        .offline()
        .should_validate_formats(true)
        .with_pattern_options(patterns)
        .build(document)
        .map_err(|error| describe(&error))
}

/// Explains a failed compilation in terms of the user's document instead of the compiled one.
///
/// A violation alone does not reject a schema, because other registries accept malformed
/// annotations, such as a `description` of `null`.
fn metaschema_violation(document: &Value) -> Option<String> {
    // The metaschema needs much more stack for each level than the compiler does.
    const DEPTH_MAX: usize = 64;
    if measure(document).0 > DEPTH_MAX {
        return None;
    }
    let result = match resolver::draft_of(document) {
        Draft::Draft4 => jsonschema::draft4::meta::validate(document),
        Draft::Draft6 => jsonschema::draft6::meta::validate(document),
        Draft::Draft201909 => jsonschema::draft201909::meta::validate(document),
        Draft::Draft202012 => jsonschema::draft202012::meta::validate(document),
        _ => jsonschema::draft7::meta::validate(document),
    };
    Some(locate(&result.err()?, document).to_string())
}

fn payload_text(payload: &[u8]) -> Result<&str, DataError> {
    if payload.len() > DECODED_BYTES_MAX {
        return Err(DataError::new(format!(
            "the JSON has {} bytes, but the limit is {DECODED_BYTES_MAX}",
            payload.len()
        )));
    }
    str::from_utf8(payload).map_err(invalid_json)
}

fn invalid_json(cause: impl fmt::Display) -> DataError {
    DataError::new(format!("invalid JSON: {cause}"))
}

/// Converts parsed JSON for the validator. Fails if a number exceeds the range of a double.
///
/// Deserialising a `Value` is not equivalent: `serde_json` replaces an object that begins with the
/// key `$serde_json::private::RawValue` by the JSON in that key's string, which no depth limit has
/// checked and which is not the value that consumers read.
pub(crate) fn to_value(json: OrderedJson<'_>) -> Result<Value, String> {
    Ok(match json {
        OrderedJson::Null => Value::Null,
        OrderedJson::Bool(value) => Value::Bool(value),
        OrderedJson::Number(text) => match text.parse() {
            Ok(number) => Value::Number(number),
            Err(_) => return Err(format!("the number {} is out of range", excerpt(&text))),
        },
        OrderedJson::String(text) => Value::String(text.into_owned()),
        OrderedJson::Array(items) => {
            Value::Array(items.into_iter().map(to_value).collect::<Result<_, _>>()?)
        }
        OrderedJson::Object(members) => {
            let mut object = serde_json::Map::new();
            for (key, value) in members {
                object.insert(key.into_owned(), to_value(value)?);
            }
            Value::Object(object)
        }
    })
}

/// Returns the depth of `value`, which is 0 for a scalar, and the number of values in it.
fn measure(value: &Value) -> (usize, usize) {
    let add = |(depth, values): (usize, usize), child: &Value| {
        let (child_depth, child_values) = measure(child);
        (depth.max(child_depth + 1), values + child_values)
    };
    match value {
        Value::Array(items) => items.iter().fold((1, 1), add),
        Value::Object(members) => members.values().fold((1, 1), add),
        _ => (0, 1),
    }
}

/// Converts the JSON pointer of `error` to a path. Only `root` tells an index from a numeric key.
fn locate(error: &ValidationError<'_>, root: &Value) -> DataError {
    let mut steps = Vec::new();
    let mut current = root;
    for segment in error.instance_path().as_str().split('/').skip(1) {
        let name = resolver::unescape(segment);
        let index = name.parse::<usize>().ok().filter(|_| current.is_array());
        current = match index {
            Some(index) => &current[index],
            None => &current[name.as_str()],
        };
        steps.push((name, index));
    }
    let prepend = |error: DataError, (name, index): (String, Option<usize>)| match index {
        Some(index) => error.at_index(index),
        None => error.in_field(&excerpt(&name)),
    };
    let innermost = DataError::new(describe(error));
    steps.into_iter().rev().fold(innermost, prepend)
}

fn describe(error: &ValidationError<'_>) -> String {
    let value = excerpt(&error.instance().to_string());
    truncate(&error.masked_with(value).to_string(), MESSAGE_BYTES_MAX)
}

/// Shortens a name or value for a message.
fn excerpt(text: &str) -> String {
    truncate(text, EXCERPT_BYTES_MAX)
}

fn truncate(text: &str, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    format!("{}...", &text[..text.floor_char_boundary(bytes_max)])
}
