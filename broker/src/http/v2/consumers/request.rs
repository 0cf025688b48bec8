//! What requests about consumers have in common: the consumer's name, and bodies that may be missing.

use std::sync::Arc;

use axum::extract::{FromRequest, FromRequestParts, Request};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use trimaran_api::ApiError;
use trimaran_coordinator::{GroupId, MemberId};
use trimaran_metadata::MetadataImage;
use trimaran_types::{KafkaError, TopicIdPartition, TopicPartition};

use crate::groups::{ConsumerName, CoordinatorHandle};
use crate::http::admin::json_bytes;
use crate::http::app::App;
use crate::http::content_type::V2;
use crate::http::coordinated::{Coordinated, GroupRefusal};
use crate::http::path_names::PathParts;
use crate::http::{Refusal, json_error, request_body};

/// The group of a path.
pub(in crate::http) fn group_id(text: &str) -> Result<GroupId, ApiError> {
    GroupId::new(text)
        .map_err(|invalid| ApiError::kafka(KafkaError::InvalidGroupId, invalid.to_string()))
}

/// The consumer of a path, or of a body.
pub(super) fn name(group: &str, instance: &str) -> Result<ConsumerName, ApiError> {
    let checked = MemberId::new(instance);
    checked.map_err(|invalid| ApiError::new(422, invalid.to_string()))?;
    Ok(ConsumerName {
        group: group_id(group)?,
        instance: instance.to_owned(),
    })
}

/// A request about a consumer, asked of its group's coordinator.
#[derive(Debug)]
pub(in crate::http) struct ConsumerPath {
    pub(super) coordinator: CoordinatorHandle,
    pub(super) name: ConsumerName,
}

impl FromRequestParts<Arc<App>> for ConsumerPath {
    type Rejection = GroupRefusal;

    async fn from_request_parts(parts: &mut Parts, app: &Arc<App>) -> Result<Self, GroupRefusal> {
        let Coordinated(coordinator) = Coordinated::from_request_parts(parts, app).await?;
        let path = PathParts::from_request_parts(parts, app).await;
        let path = path.map_err(|Refusal(refusal)| refusal)?;
        let name = name(path.at(0), path.at(1))?;
        Ok(Self { coordinator, name })
    }
}

/// A body that may be left out, which says as much as an empty object.
#[derive(Debug)]
pub(in crate::http) struct OptionalBody<T>(pub(super) T);

impl<T: DeserializeOwned + Default + Send> FromRequest<Arc<App>> for OptionalBody<T> {
    type Rejection = Refusal;

    async fn from_request(request: Request, app: &Arc<App>) -> Result<Self, Refusal> {
        let RawBody(body) = RawBody::from_request(request, app).await?;
        Ok(Self(parse(&body)?))
    }
}

/// A body that the handler parses itself.
#[derive(Debug)]
pub(in crate::http) struct RawBody(pub(super) Bytes);

impl FromRequest<Arc<App>> for RawBody {
    type Rejection = Refusal;

    async fn from_request(request: Request, app: &Arc<App>) -> Result<Self, Refusal> {
        let (parts, body) = request.into_parts();
        let body = request_body::read(&app.body_budget, &parts.headers, body).await?;
        Ok(Self(body.bytes))
    }
}

/// Parses an optional JSON object.
pub(super) fn parse<T: DeserializeOwned + Default>(body: &[u8]) -> Result<T, ApiError> {
    if matches!(body.trim_ascii(), b"" | b"null") {
        return Ok(T::default());
    }
    // Serde takes a list for the fields in their order, and an empty one for none.
    if body.trim_ascii_start().starts_with(b"[") {
        let message = "the body is JSON of the wrong shape: this is a list, expected an object";
        return Err(ApiError::new(400, message));
    }
    serde_json::from_slice(body).map_err(|error| match json_error::unknown_field(&error) {
        Some(field) => ApiError::new(422, format!("Unrecognized field: {field}")),
        None => json_error::refused(&error),
    })
}

/// A success in v2's own media type.
pub(super) fn json<T: Serialize>(value: &T) -> Result<Response, ApiError> {
    Ok((StatusCode::OK, [(CONTENT_TYPE, V2)], json_bytes(value)?).into_response())
}

/// A success that has nothing to say.
pub(super) fn done() -> Response {
    StatusCode::NO_CONTENT.into_response()
}

/// The id of a partition.
///
/// # Errors
/// 40403: no such topic. 40402: it has no such partition.
pub(in crate::http) fn partition_id(
    image: &MetadataImage,
    partition: &TopicPartition,
) -> Result<TopicIdPartition, ApiError> {
    let unknown = |code, message: String| {
        let mut refusal = ApiError::new(code, message);
        refusal.body.kafka_error = Some(KafkaError::UnknownTopicOrPartition);
        refusal
    };
    let TopicPartition { topic, partition } = partition;
    let Some(found) = image.topics.by_name(topic) else {
        return Err(unknown(40403, format!("topic {topic} does not exist")));
    };
    if found.partition(*partition).is_none() {
        return Err(unknown(
            40402,
            format!("topic {topic} has no partition {partition}"),
        ));
    }
    Ok(TopicIdPartition {
        topic_id: found.topic_id,
        partition: *partition,
    })
}
