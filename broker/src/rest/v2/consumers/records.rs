//! `GET …/records`: returns a consumer's next records, or streams them as they arrive.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use tokio::time::Instant;
use trimaran_api::ApiError;
use trimaran_transport::Peer;
use trimaran_types::limits::{LONG_POLL_MS_MAX, READ_BYTES_MAX};

use super::read::ConsumerPoll;
use super::request::ConsumerPath;
use super::streaming::ConsumerStream;
use super::subscription::subscribe_to_one;
use crate::coordinators::groups::{ReadPlan, RecordFormat};
use crate::response_body::budgeted_body;
use crate::rest::app::{App, ClientService};
use crate::rest::content_type::EmbeddedFormat;
use crate::rest::group_forwarding::GroupHttpError;
use crate::rest::path_params::{PathParams, topic_name};
use crate::rest::query::QueryArgs;
use crate::rest::record_stream::StreamFormat;
use crate::rest::{Caller, RestCompat};

/// Returns the consumer's next records, waiting for the first one if necessary.
pub(in crate::rest) async fn records(
    State(app): State<Arc<App>>,
    ClientService(service): ClientService,
    consumer: ConsumerPath,
    query: QueryArgs,
    client: (HeaderMap, Peer),
) -> Result<Response, GroupHttpError> {
    poll_records((app, service), consumer, &query, client, false).await
}

/// Returns the next records of one topic for a v1 client. The first request subscribes the consumer
/// to the topic.
pub(in crate::rest) async fn records_of_topic(
    State(app): State<Arc<App>>,
    ClientService(service): ClientService,
    (consumer, path): (ConsumerPath, PathParams),
    query: QueryArgs,
    client: (HeaderMap, Peer),
) -> Result<Response, GroupHttpError> {
    let topic = topic_name(path.at(2))?;
    subscribe_to_one(&service, &consumer, topic).await?;
    poll_records((app, service), consumer, &query, client, true).await
}

async fn poll_records(
    (app, service): (Arc<App>, Arc<Caller>),
    ConsumerPath { coordinator, name }: ConsumerPath,
    query: &QueryArgs,
    (headers, peer): (HeaderMap, Peer),
    is_v1: bool,
) -> Result<Response, GroupHttpError> {
    let started = Instant::now();
    let behaviour = RestCompat::from_headers(&headers)?.behaviour();
    let (timeout_ms, read_number) = (query.number("timeout")?, query.number("read")?);
    let bytes_max = query.number("max_bytes")?.map_or(READ_BYTES_MAX, |bytes| {
        usize::try_from(bytes)
            .unwrap_or(READ_BYTES_MAX)
            .clamp(1, READ_BYTES_MAX)
    });
    let consumer_name = name.clone();
    if let Some(framing) = StreamFormat::from_accept(&headers) {
        let plan = coordinator
            .call(move |shard| shard.open_stream(&consumer_name))
            .await?;
        let consumer_stream = ConsumerStream {
            app,
            service,
            coordinator,
            peer,
            name,
            format: embedded_format(&plan),
            framing,
        };
        return Ok(consumer_stream.into_stream_response(plan));
    }
    let plan = coordinator
        .call(move |shard| shard.plan_read(&consumer_name, read_number))
        .await?;
    let format = embedded_format(&plan);
    if !format.is_accepted(&headers) {
        let message = format!(
            "the consumer was created for {}, which the Accept header does not allow",
            format.content_type()
        );
        return Err(ApiError::new(40601, message).into());
    }
    let wait_ms = timeout_ms.or(plan.settings.request_timeout_ms);
    let wait_ms = wait_ms.unwrap_or(behaviour.read_timeout_ms);
    let poll = ConsumerPoll {
        app: &app,
        service: &service,
        coordinator: &coordinator,
        name,
        reader: plan.reader.clone(),
        format,
        is_v1,
        isolation: plan.settings.isolation,
        bytes_max,
        bytes_min: plan.settings.fetch_min_bytes.unwrap_or(1).max(1),
        deadline: started + Duration::from_millis(wait_ms.min(LONG_POLL_MS_MAX)),
    };
    let (json, share) = poll.next_records(plan).await?;
    let body = budgeted_body(json.into(), share);
    let content_type = match is_v1 {
        true => format.content_type_v1(),
        false => format.content_type(),
    };
    Ok(([(CONTENT_TYPE, content_type)], body).into_response())
}

fn embedded_format(plan: &ReadPlan) -> EmbeddedFormat {
    match plan.settings.format {
        RecordFormat::Binary => EmbeddedFormat::Binary,
        RecordFormat::Json => EmbeddedFormat::Json,
        RecordFormat::Text => EmbeddedFormat::Text,
    }
}
