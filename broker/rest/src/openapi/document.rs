//! Builds an OpenAPI 3.1 document from the operation descriptions.

use std::collections::BTreeSet;

use http::StatusCode;
use schemars::generate::{SchemaGenerator, SchemaSettings};
use serde_json::{Map, Value, json};
use trimaran_api::ErrorBody;

use super::describe::JSON;
use super::generators::{REQUEST_SUFFIX, simplify, simplify_request};
use super::operation::{Operation, Parameter, RequestBodySpec, ResponseSpec};
use super::path_params;

/// Some routes are also served under this prefix, as on other servers of this API.
const ALTERNATE_PREFIX: &str = "/kafka";

/// Error statuses that any operation with a request body may return.
const BODY_ERROR_STATUSES: &[u16] = &[400, 408, 413, 415, 422, 429];

/// Error statuses that any operation with a login may return. The listener sends them as plain JSON
/// if it rejects the request before the route sees it.
const LOGIN_ERROR_STATUSES: &[u16] = &[401, 403, 429, 503];

/// Builds the document for `operations`. `paths` lists all routes of the listener.
pub(super) fn document(operations: &[Operation], paths: &[String]) -> Value {
    let mut schemas = Schemas::new();
    let mut items: Map<String, Value> = Map::new();
    for operation in operations {
        let item = items.entry(operation.path()).or_insert_with(|| json!({}));
        let prefixed = format!("{ALTERNATE_PREFIX}{}", operation.route);
        if paths.contains(&prefixed) {
            item["servers"] = json!([{ "url": "/" }, { "url": ALTERNATE_PREFIX }]);
        }
        item[operation.method.as_str().to_ascii_lowercase()] = schemas.operation(operation);
    }
    let mut tags: Vec<Value> = Vec::new();
    for family in operations.iter().map(|operation| operation.group) {
        let tag = json!({ "name": family.name, "description": family.description });
        if !tags.contains(&tag) {
            tags.push(tag);
        }
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Trimaran",
            "version": env!("CARGO_PKG_VERSION"),
            "summary": "The client API, which every broker serves.",
            "license": { "name": "Apache-2.0", "identifier": "Apache-2.0" },
        },
        "servers": [{ "url": "/" }],
        "tags": tags,
        "paths": items,
        // The empty requirement stands for a client certificate, or a listener without a login.
        "security": [{ "basic": [] }, { "bearer": [] }, {}],
        "components": {
            "schemas": schemas.take_definitions(),
            "securitySchemes": security_schemes(),
        },
    })
}

/// Describes the schemes that a listener's `http.authentication` can enable.
fn security_schemes() -> Value {
    json!({
        "basic": {
            "type": "http",
            "scheme": "basic",
            "description": "The name and password of a user, as for SASL in the Kafka protocol.",
        },
        "bearer": {
            "type": "http",
            "scheme": "bearer",
            "bearerFormat": "JWT",
            "description": "An access token of the cluster's identity provider, or a scoped token.",
        },
    })
}

/// Schema generators for responses and for request bodies.
/// The two differ because a field with a default is optional in a request but always
/// present in a response.
struct Schemas {
    response_schemas: SchemaGenerator,
    request_schemas: SchemaGenerator,
}

impl Schemas {
    fn new() -> Self {
        let settings = SchemaSettings::draft2020_12().with(|settings| {
            settings.definitions_path = "/components/schemas".into();
            settings.meta_schema = None;
        });
        Self {
            response_schemas: settings
                .clone()
                .with_transform(simplify)
                .for_serialize()
                .into_generator(),
            request_schemas: settings
                .with_transform(simplify_request)
                .for_deserialize()
                .into_generator(),
        }
    }

    fn take_definitions(&mut self) -> Map<String, Value> {
        let requests = self.request_schemas.take_definitions(true).into_iter();
        let requests = requests.map(|(name, schema)| (name + REQUEST_SUFFIX, schema));
        requests
            .chain(self.response_schemas.take_definitions(true))
            .collect()
    }

    fn operation(&mut self, operation: &Operation) -> Value {
        let path = operation.path();
        let mut parameters: Vec<Value> = path_params::param_names(&path)
            .map(path_parameter)
            .collect();
        parameters.extend(operation.parameters.iter().map(query_or_header_parameter));
        let mut description = json!({
            "operationId": operation_id(operation),
            "summary": operation.summary,
            "tags": [operation.group.name],
            "parameters": parameters,
            "responses": self.responses(operation),
        });
        if let Some(about) = operation.description {
            description["description"] = about.into();
        }
        if !operation.needs_login {
            description["security"] = json!([]);
        }
        if !operation.bodies.is_empty() {
            let bodies = operation.bodies.iter();
            let content: Map<String, Value> = bodies.map(|body| self.body(body)).collect();
            let is_required = !operation.is_body_optional;
            description["requestBody"] = json!({ "required": is_required, "content": content });
        }
        description
    }

    fn body(&mut self, body: &RequestBodySpec) -> (String, Value) {
        let mut schema = (body.schema)(&mut self.request_schemas);
        simplify_request(&mut schema);
        let content = json!({ "schema": schema, "example": body.example });
        (body.media.to_owned(), content)
    }

    fn responses(&mut self, operation: &Operation) -> Value {
        let mut responses: Map<String, Value> = Map::new();
        for response in &operation.responses {
            let mut description = self.response(response);
            if let Some((name, about)) = operation.response_header {
                description["headers"] = header(name, about);
            }
            let existing = responses.entry(response.status.to_string());
            add_media(
                existing.or_insert_with(|| description.clone()),
                &description,
            );
        }
        for status in error_statuses(operation) {
            let error_response = |media| ResponseSpec {
                status,
                media,
                schema: Some(|schemas| schemas.subschema_for::<ErrorBody>()),
            };
            // The operation may already declare its own response for this status.
            let described = responses
                .entry(status.to_string())
                .or_insert_with(|| self.response(&error_response(operation.group.error_media)));
            let is_login_error = operation.needs_login && LOGIN_ERROR_STATUSES.contains(&status);
            if is_login_error && described["content"].get(JSON).is_none() {
                add_media(described, &self.response(&error_response(&[JSON])));
            }
            if status == 401 {
                described["headers"] = header("WWW-Authenticate", "The accepted schemes.");
            } else if status == 429 {
                described["headers"] = header("Retry-After", "The seconds to wait, if known.");
            }
        }
        Value::Object(responses)
    }

    fn response(&mut self, response: &ResponseSpec) -> Value {
        let mut description = json!({ "description": status_description(response.status) });
        if let Some(schema) = response.schema {
            let mut schema = schema(&mut self.response_schemas);
            simplify(&mut schema);
            let media = response.media.iter();
            let content: Map<String, Value> = media
                .map(|media| ((*media).to_owned(), json!({ "schema": schema })))
                .collect();
            description["content"] = Value::Object(content);
        }
        description
    }
}

/// Describes an optional response header.
fn header(name: &str, description: &str) -> Value {
    json!({ name: { "description": description, "schema": { "type": "string" } } })
}

/// Merges the media types of `description` into `existing`, because one status can have a different
/// schema per media type.
fn add_media(existing: &mut Value, description: &Value) {
    if let (Some(Value::Object(existing)), Some(Value::Object(additional))) =
        (existing.get_mut("content"), description.get("content"))
    {
        existing.extend(additional.clone());
    }
}

/// Returns every error status that the operation may return.
pub(super) fn error_statuses(operation: &Operation) -> BTreeSet<u16> {
    let mut statuses: BTreeSet<u16> = operation.error_statuses.iter().copied().collect();
    statuses.extend(operation.group.error_statuses);
    if !operation.bodies.is_empty() {
        statuses.extend(BODY_ERROR_STATUSES);
    }
    if operation.needs_login {
        statuses.extend(LOGIN_ERROR_STATUSES);
    }
    // Any query or header parameter may have an invalid value.
    if !operation.parameters.is_empty() {
        statuses.insert(400);
    }
    let path = operation.path();
    let parts = path_params::param_names(&path).filter_map(path_params::find);
    statuses.extend(parts.flat_map(|part| part.error_statuses));
    statuses
}

fn path_parameter(name: &str) -> Value {
    let param = path_params::find(name);
    json!({
        "name": name,
        "in": "path",
        "required": true,
        "description": param.map(|part| part.description),
        "schema": param.map_or_else(|| json!({ "type": "string" }), |part| (part.schema)()),
    })
}

fn query_or_header_parameter(parameter: &Parameter) -> Value {
    json!({
        "name": parameter.name,
        "in": parameter.location,
        "required": parameter.is_required,
        "description": parameter.description,
        "schema": parameter.schema,
    })
}

/// Returns the operation id, for example `get-topics-topic` for `GET /topics/{topic}`.
fn operation_id(operation: &Operation) -> String {
    let path = operation.path();
    let segments = path.split(|c: char| !c.is_ascii_alphanumeric());
    let mut id = operation.method.as_str().to_ascii_lowercase();
    for segment in segments.filter(|segment| !segment.is_empty()) {
        id.push('-');
        id.push_str(segment);
    }
    // A path with a trailing slash, such as `/console/`, needs another id than the one without it.
    if path != "/" && path.ends_with('/') {
        id.push_str("-index");
    }
    id
}

/// Returns the description of an HTTP status for the document.
fn status_description(status: u16) -> &'static str {
    match status {
        200 => "The request succeeded.",
        201 => "Created.",
        204 => "The request succeeded; the response has no body.",
        207 => "Each entry has its own result code.",
        400 => "The request is malformed or contains an invalid value.",
        401 => "The credentials are missing or wrong.",
        403 => "The caller lacks a permission that the request needs.",
        404 => "The resource does not exist.",
        406 => "None of the media types in `Accept` is supported.",
        408 => "The body did not arrive in time, or a schema was not found (error code 40801).",
        409 => "The request conflicts with another change, or the resource already exists.",
        410 => "Records at the cursor no longer exist. `details.cursor` continues after them.",
        412 => "The partition ends at `details.end_offset`, not at the expected offset.",
        413 => "The body, or a record in it, is too large.",
        415 => "The body's media type or content encoding is not supported.",
        422 => "The request is well-formed but contains a value that is not allowed.",
        429 => "A quota or a broker limit has been reached; try again in a moment.",
        500 => "The request failed or its outcome is unknown. For records, see `details.outcome`.",
        503 => {
            "The responsible node is unreachable or cannot serve the request now; nothing was \
             changed."
        }
        _ => StatusCode::from_u16(status)
            .ok()
            .and_then(|status| status.canonical_reason())
            .unwrap_or("See the error message."),
    }
}
