//! Extractors and helpers shared by the consumer handlers: the consumer's name, optional bodies and
//! responses.

use std::sync::Arc;

use axum::extract::{FromRequest, FromRequestParts, Request};
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use trimaran_api::ApiError;
use trimaran_api::headers::CONSUMER_TOKEN;
use trimaran_api::rest::ConsumerPartitions;
use trimaran_broker_ops::App;
use trimaran_broker_ops::consumers::{ConsumerName, DeliveryId, MemberId};
use trimaran_broker_rest_common::json::json_bytes;
use trimaran_broker_rest_common::params::{
    PREFIXED_CONSUMER_TOKEN, PathParams, QueryArgs, group_id,
};
use trimaran_broker_rest_common::{HttpError, request_body};
use trimaran_rest_body::json_error;
use trimaran_types::TopicPartition;

use crate::content_type::V2;

/// The names of the query parameter with the token.
const TOKEN_PARAMETERS: [&str; 2] = ["token", "consumer_token"];

/// Validates a group id and an instance name from a path or a body.
pub(super) fn consumer_name(group: &str, instance: &str) -> Result<ConsumerName, ApiError> {
    let checked = MemberId::new(instance);
    checked.map_err(|invalid| ApiError::new(422, invalid.to_string()))?;
    Ok(ConsumerName {
        group: group_id(group)?,
        instance: instance.to_owned(),
    })
}

/// Extracts the consumer that the path names.
#[derive(Debug)]
pub(crate) struct ConsumerPath(pub(super) ConsumerName);

impl FromRequestParts<Arc<App>> for ConsumerPath {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, app: &Arc<App>) -> Result<Self, HttpError> {
        let path = PathParams::from_request_parts(parts, app).await?;
        Ok(Self(consumer_name(&path.group, &path.instance)?))
    }
}

/// An optional JSON body. A missing body is equivalent to an empty object.
#[derive(Debug)]
pub(crate) struct OptionalBody<T>(pub(super) T);

impl<T: DeserializeOwned + Default + Send> FromRequest<Arc<App>> for OptionalBody<T> {
    type Rejection = HttpError;

    async fn from_request(request: Request, app: &Arc<App>) -> Result<Self, HttpError> {
        let RawBody(body) = RawBody::from_request(request, app).await?;
        Ok(Self(parse(&body)?))
    }
}

/// A body that the handler parses itself.
#[derive(Debug)]
pub(crate) struct RawBody(pub(super) Bytes);

impl FromRequest<Arc<App>> for RawBody {
    type Rejection = HttpError;

    async fn from_request(request: Request, app: &Arc<App>) -> Result<Self, HttpError> {
        let (parts, body) = request.into_parts();
        let body = request_body::read(app, &parts.headers, body).await?;
        Ok(Self(body.bytes))
    }
}

/// Parses an optional JSON object.
pub(super) fn parse<T: DeserializeOwned + Default>(body: &[u8]) -> Result<T, ApiError> {
    if matches!(body.trim_ascii(), b"" | b"null") {
        return Ok(T::default());
    }
    // Reject arrays, which serde would otherwise accept as the struct's fields in order, or as no
    // fields if empty.
    if body.trim_ascii_start().starts_with(b"[") {
        let message = "invalid request body: expected an object, not an array";
        return Err(ApiError::new(400, message));
    }
    serde_json::from_slice(body).map_err(|error| match json_error::unknown_field(&error) {
        Some(field) => ApiError::new(422, format!("Unrecognized field: {field}")),
        None => json_error::invalid_json(&error),
    })
}

/// Builds a 200 response with the v2 media type.
pub(super) fn json<T: Serialize>(value: &T) -> Result<Response, ApiError> {
    Ok((StatusCode::OK, [(CONTENT_TYPE, V2)], json_bytes(value)?).into_response())
}

/// Builds a 204 response.
pub(super) fn no_content() -> Response {
    StatusCode::NO_CONTENT.into_response()
}

/// Returns the partitions that a body lists.
pub(super) fn listed_partitions(body: ConsumerPartitions) -> Vec<TopicPartition> {
    let partitions = body.partitions.into_iter().map(|entry| TopicPartition {
        topic: entry.topic,
        partition: entry.partition,
    });
    partitions.collect()
}

/// Parses the token, which is the parameter `token` or the header `Consumer-Token`. An empty one counts
/// as `start`, so that a client can begin with an empty variable.
pub(super) fn token(
    query: &QueryArgs,
    headers: &HeaderMap,
) -> Result<Option<DeliveryId>, ApiError> {
    let invalid = |cause: &str| ApiError::new(400, format!("invalid token: {cause}"));
    let in_query = TOKEN_PARAMETERS
        .into_iter()
        .filter_map(|name| query.all(name).into_iter().next());
    let in_header = [CONSUMER_TOKEN, PREFIXED_CONSUMER_TOKEN]
        .into_iter()
        .filter_map(|name| headers.get(name))
        .map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
    let mut found = None;
    for text in in_query.chain(in_header) {
        let token = match text.trim() {
            "" => DeliveryId::START,
            text => text.parse().map_err(invalid)?,
        };
        if *found.get_or_insert(token) != token {
            return Err(invalid("the request has two different ones"));
        }
    }
    Ok(found)
}
