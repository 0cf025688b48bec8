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
    let names: Option<Vec<_>> = choices.iter().map(|it| it["const"].as_str()).collect();
    if let Some(names) = names.filter(|it| !it.is_empty()) {
        let meanings = names
            .iter()
            .zip(&choices)
            .filter_map(|(name, it)| Some(format!("- `{name}`: {}", it["description"].as_str()?)));
        let about = schema
            .get("description")
            .and_then(Value::as_str)
            .map(str::to_owned);
        let description: Vec<_> = about.into_iter().chain(meanings).collect();
        schema.remove("oneOf");
        schema.insert("type".to_owned(), "string".into());
        schema.insert("enum".to_owned(), names.into());
        schema.insert("description".to_owned(), description.join("\n").into());
    }
    transform_subschemas(&mut simplify, schema);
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
