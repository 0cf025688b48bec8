//! `GET …/records`: the next records of a consumer, or all as they come.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use tokio::time::Instant;
use trimaran_api::ApiError;
use trimaran_listener::Peer;
use trimaran_types::limits::{LONG_POLL_MS_MAX, READ_BYTES_MAX};

use super::follow::Following;
use super::read::Reading;
use super::request::ConsumerPath;
use super::subscription::subscribe_to_one;
use crate::groups::{ReadPlan, RecordFormat};
use crate::http::answer_body::answer_body;
use crate::http::app::{App, ForClients};
use crate::http::content_type::EmbeddedFormat;
use crate::http::coordinated::GroupRefusal;
use crate::http::path_names::{PathParts, topic_name};
use crate::http::query::QueryArgs;
use crate::http::record_stream::StreamFormat;
use crate::http::{RestCompat, Service};

/// The next records; waits for the first one.
pub(in crate::http) async fn records(
    State(app): State<Arc<App>>,
    ForClients(service): ForClients,
    consumer: ConsumerPath,
    query: QueryArgs,
    client: (HeaderMap, Peer),
) -> Result<Response, GroupRefusal> {
    answer((app, service), consumer, &query, client, false).await
}

/// The same of one topic, as v1's clients ask for them: who reads it first is subscribed to it.
pub(in crate::http) async fn records_of_topic(
    State(app): State<Arc<App>>,
    ForClients(service): ForClients,
    (consumer, path): (ConsumerPath, PathParts),
    query: QueryArgs,
    client: (HeaderMap, Peer),
) -> Result<Response, GroupRefusal> {
    let topic = topic_name(path.at(2))?;
    subscribe_to_one(&service, &consumer, topic).await?;
    answer((app, service), consumer, &query, client, true).await
}

async fn answer(
    (app, service): (Arc<App>, Arc<Service>),
    ConsumerPath { coordinator, name }: ConsumerPath,
    query: &QueryArgs,
    (headers, peer): (HeaderMap, Peer),
    is_v1: bool,
) -> Result<Response, GroupRefusal> {
    let started = Instant::now();
    let expected = RestCompat::of(&headers)?.expected();
    let (timeout_ms, read) = (query.number("timeout")?, query.number("read")?);
    let bytes_max = query.number("max_bytes")?.map_or(READ_BYTES_MAX, |bytes| {
        usize::try_from(bytes)
            .unwrap_or(READ_BYTES_MAX)
            .clamp(1, READ_BYTES_MAX)
    });
    let asking = name.clone();
    if let Some(items) = StreamFormat::of_accept(&headers) {
        let plan = coordinator
            .call(move |shard| shard.open_stream(&asking))
            .await?;
        let following = Following {
            app,
            service,
            coordinator,
            peer,
            name,
            format: format_of(&plan),
            items,
        };
        return Ok(following.answer(plan));
    }
    let plan = coordinator
        .call(move |shard| shard.plan_read(&asking, read))
        .await?;
    let format = format_of(&plan);
    if !format.is_accepted(&headers) {
        let message = format!(
            "the consumer was made for {}, which Accept does not name",
            format.content_type()
        );
        return Err(ApiError::new(40601, message).into());
    }
    let wait_ms = timeout_ms.or(plan.settings.request_timeout_ms);
    let wait_ms = wait_ms.unwrap_or(expected.read_timeout_ms);
    let reading = Reading {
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
    let (json, share) = reading.next_records(plan).await?;
    let body = answer_body(json.into(), share);
    let kind = match is_v1 {
        true => format.content_type_v1(),
        false => format.content_type(),
    };
    Ok(([(CONTENT_TYPE, kind)], body).into_response())
}

fn format_of(plan: &ReadPlan) -> EmbeddedFormat {
    match plan.settings.format {
        RecordFormat::Binary => EmbeddedFormat::Binary,
        RecordFormat::Json => EmbeddedFormat::Json,
        RecordFormat::Text => EmbeddedFormat::Text,
    }
}
