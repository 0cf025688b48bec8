//! `GET …/records`: returns a consumer's next records, or streams them as they arrive.

use axum::body::Body;
use axum::http::HeaderMap;
use axum::http::header::{CACHE_CONTROL, CONTENT_LENGTH, CONTENT_TYPE};
use axum::response::IntoResponse as _;
use trimaran_api::ApiError;
use trimaran_api::headers::CONSUMER_TOKEN;
use trimaran_api::rest::EmbeddedFormat;
use trimaran_broker_ops::consumers::{
    Consume, ConsumeMode, ConsumeOutcome, ConsumeRejection, ConsumerName, PollOptions,
};
use trimaran_broker_ops::{OpError, Reason};
use trimaran_broker_rest_common::Caller;
use trimaran_broker_rest_common::HttpResult;
use trimaran_broker_rest_common::params::{PathParams, QueryArgs, topic_name};
use trimaran_types::TopicName;

use super::request::{ConsumerPath, token};
use crate::RestCompat;
use crate::content_type::is_accepted;
use crate::record_stream::{StreamFormat, UNBUFFERED, last_event};
use crate::v2::records::requested_isolation;

/// Returns the consumer's next records, waiting for the first one if necessary.
pub(crate) async fn records(
    caller: Caller,
    ConsumerPath(name): ConsumerPath,
    query: QueryArgs,
    headers: HeaderMap,
) -> HttpResult {
    consume(&caller, name, None, &query, &headers).await
}

/// Returns the next records of one topic for a v1 client. The first request subscribes the consumer
/// to the topic.
pub(crate) async fn records_of_topic(
    caller: Caller,
    ConsumerPath(name): ConsumerPath,
    path: PathParams,
    query: QueryArgs,
    headers: HeaderMap,
) -> HttpResult {
    let topic = topic_name(&path.topic)?;
    consume(&caller, name, Some(topic), &query, &headers).await
}

async fn consume(
    Caller { ops, context, .. }: &Caller,
    name: ConsumerName,
    single_topic: Option<TopicName>,
    query: &QueryArgs,
    headers: &HeaderMap,
) -> HttpResult {
    let options = poll_options(query, headers)?;
    let (is_v1, framing) = (single_topic.is_some(), StreamFormat::from_accept(headers));
    if framing.is_some() && options.records_max.is_some() {
        let message = "a stream has no limit on its records; omit 'max_records', or poll";
        return Err(ApiError::new(40002, message).into());
    }
    let request = Consume {
        name,
        single_topic,
        mode: framing.map_or(ConsumeMode::Poll(options), |_| ConsumeMode::Stream),
        last_event: match framing {
            Some(_) => last_event(query, headers)?,
            None => None,
        },
        isolation: requested_isolation(query)?,
        attempt: None,
    };
    let outcome = ops.consumers.consume(context, request).await;
    match outcome.map_err(consume_error)? {
        ConsumeOutcome::Records {
            format,
            json,
            length,
            token,
        } => {
            let content_type = match is_v1 {
                true => format.content_type_v1(),
                false => format.content_type(),
            };
            let length = [(CONTENT_LENGTH, length)];
            let token = token.map(|it| [(CONSUMER_TOKEN, it.to_string())]);
            Ok((
                [(CONTENT_TYPE, content_type), (CACHE_CONTROL, "no-store")],
                length,
                token,
                json,
            )
                .into_response())
        }
        ConsumeOutcome::Stream { records, token } => {
            let framing = framing.unwrap_or(StreamFormat::Lines);
            let content_type = match framing {
                StreamFormat::Lines => framing.content_type(),
                StreamFormat::Events => framing.content_type_with_charset(),
            };
            let response_headers = [(CONTENT_TYPE, content_type), (CACHE_CONTROL, "no-cache")];
            let body = Body::from_stream(framing.encode_stream(records, token));
            Ok((response_headers, [UNBUFFERED], body).into_response())
        }
        ConsumeOutcome::Rejected(rejection) => Err(rejection_error(rejection).into()),
    }
}

fn poll_options(query: &QueryArgs, headers: &HeaderMap) -> Result<PollOptions, ApiError> {
    let behaviour = RestCompat::from_headers(headers)?.behaviour();
    let is_accepted = |format: &EmbeddedFormat| is_accepted(*format, headers);
    Ok(PollOptions {
        timeout_ms: query.wait_ms()?,
        number: query.number("read")?,
        token: token(query, headers)?,
        default_timeout_ms: behaviour.read_timeout_ms,
        bytes_max: query.number("max_bytes")?,
        records_max: query.records_max()?,
        accepted_formats: EmbeddedFormat::ALL
            .into_iter()
            .filter(is_accepted)
            .collect(),
    })
}

/// Gives an unknown topic the error code of the v1 API, whose route is the only one that names a topic.
fn consume_error(error: OpError) -> ApiError {
    match error.reason {
        Some(Reason::UnknownTopic) => ApiError::from(error).with_code(40401),
        _ => error.into(),
    }
}

fn rejection_error(rejection: ConsumeRejection) -> ApiError {
    match rejection {
        ConsumeRejection::FormatNotAccepted(format) => {
            let message = format!(
                "the consumer was created for {}, which the Accept header does not allow",
                format.content_type()
            );
            ApiError::new(40601, message)
        }
        ConsumeRejection::OtherSubscription => {
            let message = "the consumer has already subscribed to other topics: create one consumer per \
                 topic";
            ApiError::new(40901, message)
        }
    }
}
