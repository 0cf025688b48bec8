//! `POST /v3/clusters/{cluster}/topics/{topic}/records:batch`: several records at once, and what became
//! of each, under its id.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse as _;
use tokio::time::Instant;
use trimaran_api::ApiError;
use trimaran_api::replica::RequiredAcks;
use trimaran_api::rest::{BatchFailure, BatchResults, BatchSuccess};
use trimaran_types::TopicName;

use super::batch_body::{self, Entries};
use super::chunk::{Chunk, ChunkContext};
use super::receipt::Receipts;
use crate::http::app::{App, ForClients};
use crate::http::idempotency_key::{idempotency_key, replayed};
use crate::http::path_names::{PathParts, check_cluster, topic_name};
use crate::http::topic_lookup::{self, UNKNOWN_TOPIC_ON_PRODUCE};
use crate::http::v2::required_acks;
use crate::http::v3::answer::json;
use crate::http::v3::strict_body::check_content_type;
use crate::http::{Answer, Service, request_body};
use crate::produce::RequestKey;

/// Answers with 207 once the batch was read, whatever became of its records.
pub(in crate::http) async fn batch(
    State(app): State<Arc<App>>,
    ForClients(service): ForClients,
    path: PathParts,
    headers: HeaderMap,
    body: Body,
) -> Answer {
    let (topic, acks, key) = match head(&service, &path, &headers) {
        Ok(head) => head,
        Err(refusal) => {
            request_body::discard(body);
            return Err(refusal.into());
        }
    };
    let bytes_max = request_body::produce_limit(&service, &topic, &headers).await;
    let body = request_body::read_up_to(bytes_max, &app.body_budget, &headers, body).await?;
    // The time that the client took to send it does not count.
    let deadline = Instant::now() + service.request_timeout();
    let found = topic_lookup::topic(&service, &topic, UNKNOWN_TOPIC_ON_PRODUCE).await?;
    let context = ChunkContext {
        topic_id: found.topic().topic_id,
        topic: topic.clone(),
        acks,
        receipts: Receipts {
            cluster_id: service.cluster_id(),
            topic,
        },
        key: key.map(|key| RequestKey::new(key, &body.bytes)),
    };
    let Entries { ids, records } = batch_body::parse(&body.bytes)?;
    let mut chunk = Chunk::of(&service, &context, records);
    if let Some(gone) = chunk.end.take() {
        return Err(gone.into());
    }
    let (count, bytes) = chunk.volume();
    let mut results = BatchResults::default();
    let (receipts, is_replayed) = chunk.send_each(&service, &context, deadline).await;
    for (id, receipt) in ids.into_iter().zip(receipts) {
        match receipt {
            Ok(receipt) => results.successes.push(BatchSuccess::new(id, receipt)),
            Err(error) => results.failures.push(BatchFailure {
                id,
                error: *error.body,
            }),
        }
    }
    // The body's share of the memory stood for the batches, too.
    drop(body);
    app.metrics.produced(count, bytes);
    let answer = json(StatusCode::MULTI_STATUS, &results)?;
    Ok((replayed(is_replayed), answer).into_response())
}

/// What a request says before its body.
fn head<'a>(
    service: &Service,
    path: &PathParts,
    headers: &'a HeaderMap,
) -> Result<(TopicName, RequiredAcks, Option<&'a [u8]>), ApiError> {
    check_cluster(service, path.at(0))?;
    let topic = topic_name(path.at(1))?;
    check_content_type(headers)?;
    Ok((topic, required_acks(headers)?, idempotency_key(headers)?))
}
