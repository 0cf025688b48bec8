//! Content negotiation for the media types of Confluent's REST Proxy API v2, which select an
//! [`EmbeddedFormat`].

use std::borrow::Cow;
use std::convert::Infallible;

use axum::Router;
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, header};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use axum::routing::Route;
use tower::layer::layer_fn;
use tower::{Service as _, service_fn};
use trimaran_api::rest::EmbeddedFormat;
use trimaran_api::{ApiError, accepted_media_types};
use trimaran_broker_rest_common::{HttpError, request_body};

use super::RestCompat;
use super::compat::with_status_as_code;
use super::record_stream::StreamFormat;

/// Middleware that rejects a request, before its handler runs, if `Accept` lists no supported media
/// type.
pub(super) async fn require_supported_accept(request: Request, next: Next) -> Response {
    match accepted_format(request.headers()) {
        Ok(_) => next.run(request).await,
        Err(error) => {
            request_body::discard(request.into_body());
            HttpError(error).into_response()
        }
    }
}

/// Adds the v2 middleware: it checks `Accept` and gives error responses the v2 media type. Like the
/// layer in `measure`, it avoids cloning the route for each request.
pub(super) fn with_v2_middleware<S: Clone + Send + Sync + 'static>(router: Router<S>) -> Router<S> {
    router.layer(layer_fn(|mut route: Route| {
        service_fn(move |request: Request| {
            let compat = RestCompat::from_headers(request.headers()).unwrap_or_default();
            let pending = match accepted_format(request.headers()) {
                Ok(_) => Ok(route.call(request)),
                Err(_) if StreamFormat::from_request(&request).is_some() => Ok(route.call(request)),
                Err(error) => {
                    request_body::discard(request.into_body());
                    Err(HttpError(error))
                }
            };
            async move {
                let response = match pending {
                    Ok(pending) => pending.await?,
                    Err(error) => error.into_response(),
                };
                let response = set_v2_error_content_type(response);
                let is_error = !response.status().is_success();
                Ok::<_, Infallible>(if is_error && compat.behaviour().error_code_is_status {
                    with_status_as_code(response).await
                } else {
                    response
                })
            }
        })
    }))
}

/// Sets the v2 media type on error responses.
pub(super) fn set_v2_error_content_type(mut response: Response) -> Response {
    let status = response.status();
    if status.is_client_error() || status.is_server_error() {
        let content_type = HeaderValue::from_static(V2);
        response
            .headers_mut()
            .insert(header::CONTENT_TYPE, content_type);
    }
    response
}

/// The media types of records, for error messages.
const RECORD_MEDIA_TYPES: &str = "application/vnd.kafka.json.v2+json, or that type with binary, \
                                  text, avro, jsonschema or protobuf in place of the first json";

/// Returns the format of a request body. A missing or generic media type means binary.
///
/// # Errors
/// Returns 415 if the media type is unknown.
pub(super) fn request_format(headers: &HeaderMap) -> Result<EmbeddedFormat, ApiError> {
    let media_type = headers
        .get(header::CONTENT_TYPE)
        .map(|value| value.to_str().unwrap_or("unreadable"));
    let Some(media_type) = media_type.filter(|text| !text.trim().is_empty()) else {
        return Ok(EmbeddedFormat::Binary);
    };
    parse_media_type(media_type).ok_or_else(|| {
        let message =
            format!("content type '{media_type:.100}' is not supported; send {RECORD_MEDIA_TYPES}");
        ApiError::new(415, message)
    })
}

/// Returns the client's most preferred supported format, or binary if there is no `Accept`
/// header. A format with schemas is chosen only if no other is accepted, because it cannot
/// represent plain records, and earlier releases ignored it.
///
/// # Errors
/// Returns 406 if every accepted type is unknown.
pub(super) fn accepted_format(headers: &HeaderMap) -> Result<EmbeddedFormat, ApiError> {
    let Some(accepted) = accepted_media_types(headers) else {
        return Ok(EmbeddedFormat::Binary);
    };
    let formats = accepted.iter().filter_map(|range| parse_media_type(range));
    if let Some(format) = formats.min_by_key(|it| it.uses_schemas()) {
        return Ok(format);
    }
    let message = format!(
        "no supported media type in Accept '{:.100}'; accept application/json or {V2}, or for \
             records {RECORD_MEDIA_TYPES}",
        accepted.join(", ")
    );
    Err(ApiError::new(406, message))
}

/// Returns whether the client accepts records in `format`, either by naming it or by naming
/// no specific format.
pub(super) fn is_accepted(format: EmbeddedFormat, headers: &HeaderMap) -> bool {
    let Some(accepted) = accepted_media_types(headers) else {
        return true;
    };
    accepted.iter().any(|range| {
        parse_media_type(range).is_some_and(|it| it == format || is_generic_media_type(range))
    })
}

/// The media type of v2 responses that contain no records.
pub(super) const V2: &str = "application/vnd.kafka.v2+json";

/// Returns whether the media type is generic, and so matches whichever format the consumer was
/// created with.
fn is_generic_media_type(essence: &str) -> bool {
    let kafka = essence.strip_prefix("application/vnd.kafka");
    kafka.is_none_or(|rest| matches!(rest, "+json" | ".v1+json" | ".v2+json"))
}

/// Returns the embedded format that a media type selects.
fn parse_media_type(media_type: &str) -> Option<EmbeddedFormat> {
    let essence = media_type.split(';').next().unwrap_or_default().trim();
    let essence = match essence.bytes().any(|byte| byte.is_ascii_uppercase()) {
        true => Cow::Owned(essence.to_ascii_lowercase()),
        false => Cow::Borrowed(essence),
    };
    if matches!(
        &*essence,
        "application/json" | "application/octet-stream" | "*/*" | "application/*" | "*/json" | ""
    ) {
        return Some(EmbeddedFormat::Binary);
    }
    let kafka = essence.strip_prefix("application/vnd.kafka")?;
    let kafka = kafka.strip_suffix("+json")?;
    match kafka.trim_end_matches(".v2").trim_end_matches(".v1") {
        "" | ".binary" => Some(EmbeddedFormat::Binary),
        ".json" => Some(EmbeddedFormat::Json),
        ".text" => Some(EmbeddedFormat::Text),
        ".avro" => Some(EmbeddedFormat::Avro),
        ".jsonschema" => Some(EmbeddedFormat::JsonSchema),
        ".protobuf" => Some(EmbeddedFormat::Protobuf),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    fn single_header(name: header::HeaderName, value: &'static str) -> HeaderMap {
        HeaderMap::from_iter([(name, HeaderValue::from_static(value))])
    }

    #[test]
    fn content_type_selects_the_embedded_format() {
        use EmbeddedFormat::{Binary, Json, Text};
        for (value, format) in [
            ("application/vnd.kafka.json.v2+json", Json),
            ("application/vnd.kafka.JSON.v1+json; charset=utf-8", Json),
            ("application/vnd.kafka.binary.v2+json", Binary),
            ("application/vnd.kafka.text.v2+json", Text),
            ("application/vnd.kafka.v2+json", Binary),
            ("application/vnd.kafka+json", Binary),
            ("application/json", Binary),
            ("", Binary),
            (
                "application/vnd.kafka.jsonschema.v2+json",
                EmbeddedFormat::JsonSchema,
            ),
        ] {
            let headers = single_header(header::CONTENT_TYPE, value);
            assert_eq!(request_format(&headers).unwrap(), format, "{value}");
        }
        for value in ["text/html", "application/vnd.kafka.x+json"] {
            let headers = single_header(header::CONTENT_TYPE, value);
            let error = request_format(&headers).unwrap_err();
            assert_eq!(error.body.error_code, 415);
            assert!(error.body.message.contains(value), "{error}");
        }
    }

    #[test]
    fn format_is_accepted_by_its_own_or_a_generic_media_type() {
        use EmbeddedFormat::Json;
        for (value, expected) in [
            ("application/vnd.kafka.json.v2+json", true),
            ("application/vnd.kafka.v2+json", true),
            ("application/json", true),
            ("*/*", true),
            ("text/html, application/vnd.kafka.json.v1+json;q=0.1", true),
            ("application/vnd.kafka.binary.v2+json", false),
            ("application/vnd.kafka.avro.v2+json", false),
        ] {
            assert_eq!(
                is_accepted(Json, &single_header(header::ACCEPT, value)),
                expected,
                "{value}"
            );
        }
        assert!(is_accepted(Json, &HeaderMap::new()));
    }

    #[test]
    fn accept_selects_the_most_preferred_supported_type() {
        use EmbeddedFormat::{Binary, Json};
        for (value, format) in [
            (
                "application/vnd.kafka.avro.v2+json, application/vnd.kafka.json.v2+json;q=0.5",
                Json,
            ),
            ("application/vnd.kafka.avro.v2+json, */*", Binary),
            (
                "application/vnd.kafka.protobuf.v2+json;q=0.5, application/vnd.kafka.avro.v2+json",
                EmbeddedFormat::Avro,
            ),
            ("*/*, application/vnd.kafka.json.v2+json", Json),
            (
                "application/vnd.kafka.binary.v2+json;q=0.1, application/vnd.kafka.json.v2+json",
                Json,
            ),
            ("text/html, */*", Binary),
            ("", Binary),
        ] {
            let headers = single_header(header::ACCEPT, value);
            assert_eq!(accepted_format(&headers).unwrap(), format, "{value}");
        }
        for value in [
            "application/vnd.kafka.thrift.v2+json",
            "text/html, application/xml;q=0.9",
            "application/json;q=0",
        ] {
            let error = accepted_format(&single_header(header::ACCEPT, value));
            assert_eq!(error.unwrap_err().body.error_code, 406, "{value}");
        }
    }
}
