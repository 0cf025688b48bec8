//! `POST /topics/{topic}` and `POST /topics/{topic}/partitions/{partition}`.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::IntoResponse;
use tokio::time::Instant;
use trimaran_api::replica::RequiredAcks;
use trimaran_api::{ApiError, headers};
use trimaran_data_plane::codec_work::CodecWork;
use trimaran_types::{KafkaError, PartitionIndex, TopicName};

use super::{produce_body, produce_response};
use crate::ops::records::produce::{
    DeliveryMode, Draft, PartitionBatches, ProduceTarget, RecordResult, RequestKey,
    are_all_duplicates, assign, send, topic_compression,
};
use crate::rest::app::{App, ProduceService};
use crate::rest::content_type::{EmbeddedFormat, V2};
use crate::rest::idempotency_key::{idempotency_key, replayed_header};
use crate::rest::partition_errors::work_failed;
use crate::rest::path_params::{PathParams, partition_index, topic_name};
use crate::rest::topic_lookup::{self, ResolvedTopic, UNKNOWN_TOPIC_ON_PRODUCE};
use crate::rest::{HttpResult, Ops, RestCompat, request_body};
use crate::wall_clock;

/// Produces each record to its explicit partition, the partition of its key, or otherwise the
/// sticky partition.
pub(in crate::rest) async fn produce_to_topic(
    State(app): State<Arc<App>>,
    ProduceService(service): ProduceService,
    path: PathParams,
    headers: HeaderMap,
    body: Body,
) -> HttpResult {
    produce(&app, &service, (path.at(0), None), (headers, body)).await
}

/// Produces all records to the partition in the path.
pub(in crate::rest) async fn produce_to_partition(
    State(app): State<Arc<App>>,
    ProduceService(service): ProduceService,
    path: PathParams,
    headers: HeaderMap,
    body: Body,
) -> HttpResult {
    let target = (path.at(0), Some(path.at(1)));
    produce(&app, &service, target, (headers, body)).await
}

/// Produces the records in `body` to a topic, or to one of its partitions. Both are given as raw
/// path parameters.
pub(in crate::rest) async fn produce(
    app: &App,
    service: &Ops,
    (topic, partition): (&str, Option<&str>),
    (headers, body): (HeaderMap, Body),
) -> HttpResult {
    let ProduceParams {
        name,
        partition,
        format,
        acks,
        key,
        compat,
    } = match parse_params(topic, partition, &headers) {
        Ok(params) => params,
        Err(error) => {
            request_body::discard(body);
            return Err(error.into());
        }
    };
    let bytes_max = request_body::produce_limit(service, &name, &headers).await;
    let body = request_body::read_up_to(bytes_max, &app.body_budget, &headers, body).await?;
    // The timeout starts here, so the time that the client took to send the body does not count.
    let deadline = Instant::now() + service.request_timeout();
    let resolved = topic_lookup::resolve_topic(service, &name, UNKNOWN_TOPIC_ON_PRODUCE).await?;
    // Hold the budget share until the last batch is acknowledged, because the batches use about as
    // much memory as the body did.
    let (body, share) = body.into_parts();
    let (effort, target_topic) = (CodecWork::json_effort(body.len()), resolved.clone());
    let key = key.map(|key| RequestKey::new(key, &body));
    let sticky = service.sticky_partition(resolved.topic(), body.len());
    let build = move || {
        let sent_as = key
            .as_ref()
            .map_or(DeliveryMode::Once { sticky }, DeliveryMode::Keyed);
        build_batches(&body, format, partition, (&target_topic, sent_as))
    };
    let (assigned, count) = service
        .codecs
        .run(effort, build)
        .await
        .map_err(work_failed)??;
    let bytes: usize = assigned
        .iter()
        .flat_map(|assigned| &assigned.batches)
        .map(|batch| batch.bytes().len())
        .sum();
    let destination = ProduceTarget {
        router: service.router(),
        codecs: &service.codecs,
        compression: topic_compression(resolved.image(), &name),
        topic_id: resolved.topic().topic_id,
        acks,
        deadline,
    };
    let results = send(destination, assigned, count).await;
    drop(share);
    app.metrics.produced(count, bytes);
    let replayed = replayed_header(are_all_duplicates(&results));
    let is_written = |it: &Option<RecordResult>| it.as_ref().is_some_and(|it| it.result.is_ok());
    let status = if results.iter().all(is_written) {
        StatusCode::OK
    } else {
        compat.behaviour().partial_failure_status
    };
    let response_json = produce_response::encode(results)?;
    let content_type = [(CONTENT_TYPE, HeaderValue::from_static(V2))];
    Ok((status, content_type, replayed, response_json).into_response())
}

/// Parses the body and builds the batches for each partition. Also returns the number of records.
fn build_batches(
    body: &[u8],
    format: EmbeddedFormat,
    partition: Option<PartitionIndex>,
    (resolved, sent_as): (&ResolvedTopic, DeliveryMode<'_>),
) -> Result<(Vec<PartitionBatches>, usize), ApiError> {
    let mut drafts = produce_body::parse(body, format)?;
    apply_path_partition(&mut drafts, partition)?;
    let now = wall_clock::now();
    let assigned = assign(resolved.image(), resolved.topic(), &drafts, now, sent_as);
    let assigned = assigned.map_err(|(index, error)| error.to_api_error(Some(index)))?;
    Ok((assigned, drafts.len()))
}

/// The parameters of a produce request that come from its path and headers.
struct ProduceParams<'a> {
    name: TopicName,
    partition: Option<PartitionIndex>,
    format: EmbeddedFormat,
    acks: RequiredAcks,
    key: Option<&'a [u8]>,
    compat: RestCompat,
}

fn parse_params<'a>(
    topic: &str,
    partition: Option<&str>,
    headers: &'a HeaderMap,
) -> Result<ProduceParams<'a>, ApiError> {
    Ok(ProduceParams {
        name: topic_name(topic)?,
        partition: partition.map(partition_index).transpose()?,
        format: EmbeddedFormat::from_content_type(headers)?,
        acks: required_acks(headers)?,
        key: idempotency_key(headers)?,
        compat: RestCompat::from_headers(headers)?,
    })
}

/// Assigns every record to the partition in the path, if there is one. A record that names a
/// different partition is an error.
fn apply_path_partition(
    drafts: &mut [Draft<'_>],
    partition: Option<PartitionIndex>,
) -> Result<(), ApiError> {
    let Some(partition) = partition else {
        return Ok(());
    };
    for (index, draft) in drafts.iter_mut().enumerate() {
        match draft.partition {
            Some(other) if other != partition => {
                let message = format!(
                    "record {index} names partition {other}, but the path names partition \
                         {partition}"
                );
                return Err(ApiError::new(422, message));
            }
            _ => draft.partition = Some(partition),
        }
    }
    Ok(())
}

/// Parses the `kafka-acks` header, which defaults to `all`.
pub(in crate::rest) fn required_acks(headers: &HeaderMap) -> Result<RequiredAcks, ApiError> {
    let Some(value) = headers.get(headers::KAFKA_ACKS) else {
        return Ok(RequiredAcks::All);
    };
    let text = value.to_str().unwrap_or("unreadable").trim();
    text.parse().map_err(|cause: String| {
        let cause: String = cause.chars().take(200).collect();
        ApiError::kafka(KafkaError::InvalidRequiredAcks, cause)
    })
}
