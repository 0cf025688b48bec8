//! Writes the document in the subset of OpenAPI 3.1 from which common generators make working clients.

use schemars::Schema;
use schemars::transform::{RecursiveTransform, Transform as _, transform_subschemas};
use serde::{Serialize, Serializer};
use serde_json::Value;
use trimaran_api::rest::EmbeddedFormat;

/// Distinguishes the schema of a type in requests from its schema in responses.
pub(super) const REQUEST_SUFFIX: &str = "Input";

/// Replaces the schema `true` with `{}`, and a choice between strings with an `enum`. Removes the default
/// null, with which a generated Python client fails on import.
pub(super) fn simplify(schema: &mut Schema) {
    if schema.as_bool() == Some(true) {
        schema.ensure_object();
    }
    if schema.get("default").is_some_and(Value::is_null) {
        schema.remove("default");
    }
    let choices = schema
        .get("oneOf")
        .and_then(Value::as_array)
        .cloned()
        .unwrap_or_default();
    let (names, others): (Vec<_>, Vec<_>) = choices
        .into_iter()
        .partition(|choice| choice["const"].is_string());
    if !names.is_empty() && others.is_empty() {
        let about = schema.get("description").and_then(Value::as_str);
        let merged = string_enum(about, &names);
        schema.remove("oneOf");
        schema.ensure_object().extend(merged);
    } else if names.len() > 1 {
        // openapi-generator ignores `const`, so a string would match several choices.
        let choices = std::iter::once(string_enum(None, &names).into()).chain(others);
        schema.insert("oneOf".to_owned(), choices.collect::<Vec<Value>>().into());
    }
    transform_subschemas(&mut simplify, schema);
}

/// Returns the schema that allows the constant of each choice. Its description lists their meanings after `about`.
fn string_enum(about: Option<&str>, choices: &[Value]) -> serde_json::Map<String, Value> {
    let meanings = choices.iter().filter_map(|choice| {
        Some(format!(
            "- `{}`: {}",
            choice["const"].as_str()?,
            choice["description"].as_str()?
        ))
    });
    let description: Vec<_> = about
        .map(str::to_owned)
        .into_iter()
        .chain(meanings)
        .collect();
    let names = choices.iter().map(|choice| choice["const"].clone());
    serde_json::Map::from_iter([
        ("type".to_owned(), "string".into()),
        ("enum".to_owned(), names.collect()),
        ("description".to_owned(), description.join("\n").into()),
    ])
}

/// Like [`simplify`], and also adds [`REQUEST_SUFFIX`] to references. It removes defaults, because
/// openapi-typescript makes a field with one required.
pub(super) fn simplify_request(schema: &mut Schema) {
    simplify(schema);
    let adapt = |schema: &mut Schema| {
        schema.remove("default");
        if let Some(Value::String(target)) = schema.get_mut("$ref") {
            target.push_str(REQUEST_SUFFIX);
        }
    };
    RecursiveTransform(adapt).transform(schema);
}

/// Serialises a document with the media type of JSON records before the others. Generated clients use the first.
pub(super) struct JsonRecordsFirst<'a>(pub(super) &'a Value);

impl Serialize for JsonRecordsFirst<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Value::Object(object) = self.0 else {
            return self.0.serialize(serializer);
        };
        let mut entries: Vec<_> = object
            .iter()
            .map(|(key, value)| (key, Self(value)))
            .collect();
        entries.sort_by_key(|(key, _)| *key != EmbeddedFormat::Json.content_type());
        serializer.collect_map(entries)
    }
}
