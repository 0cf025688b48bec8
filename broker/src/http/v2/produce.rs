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

use super::{produce_answer, produce_body};
use crate::http::app::{App, ForProducers};
use crate::http::content_type::{EmbeddedFormat, V2};
use crate::http::idempotency_key::{idempotency_key, replayed};
use crate::http::partition_refusal::work_failed;
use crate::http::path_names::{PathParts, partition_index, topic_name};
use crate::http::topic_lookup::{self, FoundTopic, UNKNOWN_TOPIC_ON_PRODUCE};
use crate::http::{Answer, RestCompat, Service, request_body};
use crate::produce::{
    Assigned, Draft, ProduceTo, RecordResult, RequestKey, SentAs, are_repetitions, assign, send,
    topic_compression,
};
use crate::wall_clock;

/// Each record to the partition that it names, or its key, or chance.
pub(in crate::http) async fn produce_to_topic(
    State(app): State<Arc<App>>,
    ForProducers(service): ForProducers,
    path: PathParts,
    headers: HeaderMap,
    body: Body,
) -> Answer {
    produce(&app, &service, (path.at(0), None), (headers, body)).await
}

/// Every record to one partition.
pub(in crate::http) async fn produce_to_partition(
    State(app): State<Arc<App>>,
    ForProducers(service): ForProducers,
    path: PathParts,
    headers: HeaderMap,
    body: Body,
) -> Answer {
    let place = (path.at(0), Some(path.at(1)));
    produce(&app, &service, place, (headers, body)).await
}

/// The same for the parts of a path: a topic, and perhaps a partition.
pub(in crate::http) async fn produce(
    app: &App,
    service: &Service,
    (topic, partition): (&str, Option<&str>),
    (headers, body): (HeaderMap, Body),
) -> Answer {
    let Head {
        name,
        partition,
        format,
        acks,
        key,
        compat,
    } = match head(topic, partition, &headers) {
        Ok(head) => head,
        Err(refusal) => {
            request_body::discard(body);
            return Err(refusal.into());
        }
    };
    let bytes_max = request_body::produce_limit(service, &name, &headers).await;
    let body = request_body::read_up_to(bytes_max, &app.body_budget, &headers, body).await?;
    // The time that the client took to send it does not count.
    let deadline = Instant::now() + service.request_timeout();
    let found = topic_lookup::topic(service, &name, UNKNOWN_TOPIC_ON_PRODUCE).await?;
    // The share stays until the last batch is acknowledged: the batches take about as much as the
    // body did.
    let (body, share) = body.into_parts();
    let (effort, of) = (CodecWork::json_effort(body.len()), found.clone());
    let key = key.map(|key| RequestKey::new(key, &body));
    let sticky = service.sticky_partition(found.topic(), body.len());
    let build = move || {
        let sent_as = key.as_ref().map_or(SentAs::Once { sticky }, SentAs::Keyed);
        batches(&body, format, partition, (&of, sent_as))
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
    let to = ProduceTo {
        router: service.router(),
        codecs: &service.codecs,
        compression: topic_compression(found.image(), &name),
        topic_id: found.topic().topic_id,
        acks,
        deadline,
    };
    let results = send(to, assigned, count).await;
    drop(share);
    app.metrics.produced(count, bytes);
    let replayed = replayed(are_repetitions(&results));
    let is_whole = |it: &Option<RecordResult>| it.as_ref().is_some_and(|it| it.result.is_ok());
    let status = if results.iter().all(is_whole) {
        StatusCode::OK
    } else {
        compat.expected().some_failed
    };
    let answer = produce_answer::answer(results)?;
    let kind = [(CONTENT_TYPE, HeaderValue::from_static(V2))];
    Ok((status, kind, replayed, answer).into_response())
}

/// The batches that the records of a body make, and how many records these are.
fn batches(
    body: &[u8],
    format: EmbeddedFormat,
    partition: Option<PartitionIndex>,
    (found, sent_as): (&FoundTopic, SentAs<'_>),
) -> Result<(Vec<Assigned>, usize), ApiError> {
    let mut drafts = produce_body::parse(body, format)?;
    pin(&mut drafts, partition)?;
    let now = wall_clock::now();
    let assigned = assign(found.image(), found.topic(), &drafts, now, sent_as);
    let assigned = assigned.map_err(|(place, error)| error.refusal(Some(place)))?;
    Ok((assigned, drafts.len()))
}

/// What a request says before its body.
struct Head<'a> {
    name: TopicName,
    partition: Option<PartitionIndex>,
    format: EmbeddedFormat,
    acks: RequiredAcks,
    key: Option<&'a [u8]>,
    compat: RestCompat,
}

fn head<'a>(
    topic: &str,
    partition: Option<&str>,
    headers: &'a HeaderMap,
) -> Result<Head<'a>, ApiError> {
    Ok(Head {
        name: topic_name(topic)?,
        partition: partition.map(partition_index).transpose()?,
        format: EmbeddedFormat::of_content_type(headers)?,
        acks: required_acks(headers)?,
        key: idempotency_key(headers)?,
        compat: RestCompat::of(headers)?,
    })
}

/// Lets the path's partition win over none; a record that names another one is a contradiction.
fn pin(drafts: &mut [Draft<'_>], partition: Option<PartitionIndex>) -> Result<(), ApiError> {
    let Some(partition) = partition else {
        return Ok(());
    };
    for (place, draft) in drafts.iter_mut().enumerate() {
        match draft.partition {
            Some(other) if other != partition => {
                let message =
                    format!("record {place} asks for partition {other}, the path for {partition}");
                return Err(ApiError::new(422, message));
            }
            _ => draft.partition = Some(partition),
        }
    }
    Ok(())
}

/// `kafka-acks` of a request; `all` where nothing is said.
pub(in crate::http) fn required_acks(headers: &HeaderMap) -> Result<RequiredAcks, ApiError> {
    let Some(value) = headers.get(headers::KAFKA_ACKS) else {
        return Ok(RequiredAcks::All);
    };
    let text = value.to_str().unwrap_or("unreadable").trim();
    text.parse().map_err(|cause: String| {
        let cause: String = cause.chars().take(200).collect();
        ApiError::kafka(KafkaError::InvalidRequiredAcks, cause)
    })
}
