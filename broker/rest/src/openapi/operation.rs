//! [`Operation`]: a builder that describes the request and responses of one method on one path.

use axum::http::Method;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::Value;

/// Generates the schema of a request or response body.
pub(super) type SchemaFn = fn(&mut SchemaGenerator) -> Schema;

/// The properties that all operations of one API share.
#[derive(Debug)]
pub(super) struct ApiGroup {
    /// The OpenAPI tag under which the operations are listed.
    pub(super) name: &'static str,
    /// The description of the tag.
    pub(super) description: &'static str,
    /// Default media types of successful responses.
    pub(super) media: &'static [&'static str],
    /// Media types of error responses.
    pub(super) error_media: &'static [&'static str],
    /// Error statuses that every operation of the API may return.
    pub(super) error_statuses: &'static [u16],
}

/// One HTTP method on one path.
#[derive(Debug)]
pub(super) struct Operation {
    pub(super) group: &'static ApiGroup,
    pub(super) method: Method,
    /// The path as registered with the router.
    pub(super) route: String,
    /// The path as documented, if it differs from `route`.
    pub(super) documented_path: Option<String>,
    pub(super) summary: &'static str,
    pub(super) description: Option<&'static str>,
    /// Query and header parameters. Path parameters are derived from the path.
    pub(super) parameters: Vec<Parameter>,
    pub(super) bodies: Vec<RequestBodySpec>,
    /// Whether the request body may be omitted.
    pub(super) is_body_optional: bool,
    pub(super) responses: Vec<ResponseSpec>,
    /// The name and description of a header of successful responses.
    pub(super) response_header: Option<(&'static str, &'static str)>,
    pub(super) error_statuses: Vec<u16>,
    /// Whether a listener with authentication rejects a caller who has not logged in.
    pub(super) needs_login: bool,
}

/// A query or header parameter.
#[derive(Debug)]
pub(super) struct Parameter {
    pub(super) location: &'static str,
    pub(super) name: &'static str,
    pub(super) schema: Value,
    pub(super) description: &'static str,
    pub(super) is_required: bool,
}

/// A request body in one media type.
#[derive(Debug)]
pub(super) struct RequestBodySpec {
    pub(super) media: &'static str,
    pub(super) schema: SchemaFn,
    pub(super) example: Value,
}

/// A successful response. It has no body if `schema` is `None`.
#[derive(Debug)]
pub(super) struct ResponseSpec {
    pub(super) status: u16,
    pub(super) media: &'static [&'static str],
    pub(super) schema: Option<SchemaFn>,
}

impl Operation {
    /// Starts the description of `method` on `route`.
    pub(super) fn new(
        group: &'static ApiGroup,
        method: Method,
        route: impl Into<String>,
        summary: &'static str,
    ) -> Self {
        Self {
            group,
            method,
            route: route.into(),
            documented_path: None,
            summary,
            description: None,
            parameters: Vec::new(),
            bodies: Vec::new(),
            is_body_optional: false,
            responses: Vec::new(),
            response_header: None,
            error_statuses: Vec::new(),
            needs_login: true,
        }
    }

    /// Sets a longer description than the summary.
    pub(super) fn text(mut self, text: &'static str) -> Self {
        self.description = Some(text);
        self
    }

    /// Sets the documented path, for a route that the router has to register differently.
    pub(super) fn documented_as(mut self, path: impl Into<String>) -> Self {
        self.documented_path = Some(path.into());
        self
    }

    /// Adds an optional query parameter.
    pub(super) fn query(
        mut self,
        name: &'static str,
        schema: Value,
        description: &'static str,
    ) -> Self {
        self.parameters.push(Parameter {
            location: "query",
            name,
            schema,
            description,
            is_required: false,
        });
        self
    }

    /// Adds an optional header.
    pub(super) fn header(
        mut self,
        name: &'static str,
        schema: Value,
        description: &'static str,
    ) -> Self {
        self.parameters.push(Parameter {
            location: "header",
            name,
            schema,
            description,
            is_required: false,
        });
        self
    }

    /// Marks parameters that have already been added as required.
    pub(super) fn required(mut self, names: &[&str]) -> Self {
        for parameter in &mut self.parameters {
            parameter.is_required |= names.contains(&parameter.name);
        }
        self
    }

    /// Marks the operation as open to callers who have not logged in.
    pub(super) fn without_login(mut self) -> Self {
        self.needs_login = false;
        self
    }

    /// Adds a JSON request body of type `T`. The tests in `openapi_test` send the example.
    pub(super) fn body<T: JsonSchema>(self, example: Value) -> Self {
        self.body_as::<T>("application/json", example)
    }

    /// Adds a request body of type `T` in the media type `media`. Call it once per media type.
    pub(super) fn body_as<T: JsonSchema>(mut self, media: &'static str, example: Value) -> Self {
        self.bodies.push(RequestBodySpec {
            media,
            schema: |schemas| schemas.subschema_for::<T>(),
            example,
        });
        self
    }

    /// Marks the request body as optional; otherwise generated clients require one.
    pub(super) fn optional_body(mut self) -> Self {
        self.is_body_optional = true;
        self
    }

    /// Adds a response with `status` and a body of type `T`, in the API's default media types.
    pub(super) fn response<T: JsonSchema>(self, status: u16) -> Self {
        let media = self.group.media;
        self.response_as::<T>(status, media)
    }

    /// Adds a response with `status` and a body of type `T`, in the given media types.
    pub(super) fn response_as<T: JsonSchema>(
        mut self,
        status: u16,
        media: &'static [&'static str],
    ) -> Self {
        self.responses.push(ResponseSpec {
            status,
            media,
            schema: Some(|schemas| schemas.subschema_for::<T>()),
        });
        self
    }

    /// Adds a response with `status` and no body.
    pub(super) fn empty_response(mut self, status: u16) -> Self {
        self.responses.push(ResponseSpec {
            status,
            media: &[],
            schema: None,
        });
        self
    }

    /// Describes a header of successful responses.
    pub(super) fn response_header(mut self, name: &'static str, description: &'static str) -> Self {
        self.response_header = Some((name, description));
        self
    }

    /// Adds error statuses beyond those implied by the API, the path, the request body and the
    /// parameters.
    pub(super) fn errors(mut self, statuses: &[u16]) -> Self {
        self.error_statuses.extend(statuses);
        self
    }

    /// Returns the path as it appears in the document.
    pub(super) fn path(&self) -> String {
        let documented_path = self.documented_path.as_ref().unwrap_or(&self.route);
        documented_path.replace("{*", "{")
    }
}
