//! Records each Kafka request in the metrics, and for `trimaran top` if it is slow or rejected.

use std::time::Duration;

use tokio::time::Instant;
use trimaran_broker_ops::notable::SLOW;
use trimaran_kafka_wire::{ApiKey, RequestHeader};
use trimaran_types::KafkaError;

use crate::apis::Api;
use crate::request::{Context, EncodedRequest, request_context};
use crate::response::{NoResponse, Response};

/// The APIs whose requests wait by design.
const LONG_POLLS: [ApiKey; 4] = [
    ApiKey::Fetch,
    ApiKey::ShareFetch,
    ApiKey::JoinGroup,
    ApiKey::SyncGroup,
];

/// The errors that are regular steps of their protocols.
const ROUTINE_ERRORS: [KafkaError; 3] = [
    KafkaError::MemberIdRequired,
    KafkaError::RebalanceInProgress,
    KafkaError::ConcurrentTransactions,
];

/// Runs the request's handler.
pub(super) async fn serve_and_record(
    api: &Api,
    context: &Context,
    request: EncodedRequest,
) -> Result<Response, NoResponse> {
    let (header, started) = (request.header.clone(), Instant::now());
    let result = (api.handler)(context, request).await;
    record(context, &header, started.elapsed(), &result);
    result
}

fn record(
    context: &Context,
    header: &RequestHeader,
    duration: Duration,
    result: &Result<Response, NoResponse>,
) {
    let (metrics, key) = (&context.app.status.metrics, header.api_key);
    let (name, notable, caller) = (key.name(), &metrics.traffic.notable, || {
        request_context(context, header.clone())
    });
    metrics.requests.record_kafka(name, duration);
    if duration >= SLOW && !LONG_POLLS.contains(&key) {
        notable.record_slow(&caller(), name, "", duration);
    }
    match result {
        Ok(response) => {
            for error in response
                .errors()
                .iter()
                .filter_map(|code| KafkaError::ALL.iter().find(|it| it.code() == code.0))
            {
                metrics.requests.count_error("kafka", name, error.name());
                // The produce operation records its failures with their topics and messages.
                if key != ApiKey::Produce && !ROUTINE_ERRORS.contains(error) {
                    notable.record(Some(&caller()), name, "", Some(error.name()), "");
                }
            }
        }
        Err(NoResponse::NotRequested) => {}
        Err(NoResponse::UnacknowledgedProduceFailed(error)) => {
            metrics.requests.count_error("kafka", name, error.name())
        }
        Err(cause) => {
            let error = "CONNECTION_CLOSED";
            metrics.requests.count_error("kafka", name, error);
            notable.record(Some(&caller()), name, "", Some(error), &cause.to_string());
        }
    }
}
