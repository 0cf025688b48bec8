//! Forwards metadata changes to the controllers and relays their response.
//!
//! A change that definitely was not applied is retried for a while, because a new active controller
//! may be about to be elected. A change that may have been applied is reported with an unknown
//! outcome.

use std::time::Duration;

use reqwest::{Client, RequestBuilder};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;
use trimaran_api::client::CallError;
use trimaran_api::rest::WriteOutcome;
use trimaran_api::{ApiError, body, headers, unknown_outcome, with_outcome};
use trimaran_types::{Backoff, KafkaError};

use super::Ops;

/// How long a change is retried while no active controller is available.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Delays after each round in which no controller accepted the change.
const ROUND_BACKOFF: Backoff = Backoff::from_millis(20, 200);

/// An attempt needs at least `1 / ATTEMPT_TIME_DIVISOR` of the request timeout. With less, the
/// controller's response that nothing was applied might arrive too late, leaving the outcome
/// unknown.
const ATTEMPT_TIME_DIVISOR: u32 = 4;

/// Sends a change to the controllers. `request` builds the request from the HTTP client and a
/// controller's base URL.
///
/// # Errors
/// Returns the controllers' error, 50302 if no controller is active, or 50003 if the outcome is
/// unknown.
pub(super) async fn send_change<T: DeserializeOwned>(
    service: &Ops,
    request: impl Fn(&Client, &str) -> RequestBuilder,
) -> Result<T, ApiError> {
    let started = Instant::now();
    let timeout = TIMEOUT.min(service.request_timeout());
    let deadline = started + service.request_timeout();
    let mut attempts = 0_usize;
    let mut backoff = ROUND_BACKOFF;
    loop {
        let remaining = deadline.saturating_duration_since(Instant::now());
        let controller_timeout = controller_timeout_ms(remaining);
        let attempt = service.controllers().try_once(|http, base| {
            request(http, base)
                .timeout(remaining)
                .header(headers::TIMEOUT_MS, controller_timeout)
        });
        let error = match attempt.await {
            Ok(response) => return Ok(response),
            Err(error) => error,
        };
        let may_retry = match &error {
            CallError::Unreachable { .. } => true,
            CallError::Refused(api_error) => {
                api_error.body.kafka_error == Some(KafkaError::NotController)
            }
            _ => false,
        };
        attempts += 1;
        let ends_round = attempts.is_multiple_of(service.controllers().addresses().len().max(1));
        let delay = if ends_round {
            backoff.next_delay()
        } else {
            Duration::ZERO
        };
        let remaining = deadline.saturating_duration_since(Instant::now() + delay);
        let is_too_late = remaining < service.request_timeout() / ATTEMPT_TIME_DIVISOR;
        if !may_retry || is_too_late || started.elapsed() >= timeout {
            return Err(call_error_to_api_error(error));
        }
        if ends_round {
            tokio::time::sleep(delay).await;
        }
    }
}

/// Posts a change as JSON to `path` on the controllers, with the retries of `send_change`.
pub(super) async fn post<T: DeserializeOwned>(
    service: &Ops,
    path: &str,
    request: &impl Serialize,
) -> Result<T, ApiError> {
    let post = |http: &Client, base: &str| http.post(format!("{base}{path}")).json(request);
    send_change(service, post).await
}

/// Returns the timeout to send to a controller, in milliseconds. It is shorter than the caller's
/// `remaining` time, so that the controller's response arrives before the caller gives up.
fn controller_timeout_ms(remaining: Duration) -> u64 {
    let timeout = remaining - remaining / ATTEMPT_TIME_DIVISOR;
    u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX)
}

/// Converts a failed call to the controllers into the error for the client.
fn call_error_to_api_error(error: CallError) -> ApiError {
    match error {
        CallError::Refused(api_error) => to_client_error(api_error),
        CallError::Unreachable { .. } => {
            let message = format!("no controller can be reached: {error}");
            let api_error = ApiError::kafka(KafkaError::BrokerNotAvailable, message);
            with_outcome(api_error, WriteOutcome::NothingWritten)
        }
        CallError::TimedOut { .. } => {
            let cause = format!("the controllers did not respond in time: {error}");
            unknown_outcome_error(KafkaError::RequestTimedOut, cause)
        }
        CallError::Broken { .. } | CallError::Unreadable { .. } => {
            unknown_outcome_error(KafkaError::NetworkException, error.to_string())
        }
    }
}

fn unknown_outcome_error(error: KafkaError, cause: String) -> ApiError {
    let mut api_error = unknown_outcome(error, "");
    api_error.body.message = format!("{cause}; the change may have been made");
    api_error
}

/// Translates a controller's error into the error codes of the client listener.
pub(super) fn to_client_error(mut api_error: ApiError) -> ApiError {
    match api_error.body.kafka_error {
        Some(KafkaError::NotController) => {
            // No controller was active, so nothing was applied.
            api_error = with_outcome(
                api_error.with_code(50302).retriable(),
                WriteOutcome::NothingWritten,
            );
        }
        // A retry cannot succeed unless the topic is created first.
        Some(KafkaError::UnknownTopicOrPartition) => api_error.body.retriable = false,
        _ => {}
    }
    api_error
}

/// Serialises a successful response as JSON.
pub(super) fn json_bytes<T: Serialize>(value: &T) -> Result<Vec<u8>, ApiError> {
    serde_json::to_vec(value).map_err(|error| ApiError::new(500, error.to_string()))
}

/// Serialises an inter-node message as MessagePack.
pub(super) fn msgpack_bytes<T: Serialize>(value: &T) -> Result<Vec<u8>, ApiError> {
    body::to_msgpack(value).map_err(|error| ApiError::new(500, error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn controller_timeout_is_shorter_than_the_caller_timeout() {
        assert_eq!(controller_timeout_ms(Duration::from_millis(1_000)), 750);
        assert_eq!(controller_timeout_ms(Duration::ZERO), 0);
        assert_eq!(controller_timeout_ms(Duration::from_millis(3)), 2);
    }

    #[test]
    fn lost_quorum_and_unknown_outcome_map_to_their_error_codes() {
        let no_quorum =
            ApiError::kafka(KafkaError::NotController, "no active controller").with_code(503);
        let error = call_error_to_api_error(CallError::Refused(no_quorum));
        assert_eq!((error.status.as_u16(), error.body.error_code), (503, 50302));
        assert!(error.body.retriable);
        let outcome = |error: &ApiError| trimaran_api::write_outcome(error);
        assert_eq!(outcome(&error), WriteOutcome::NothingWritten);
        let address = || "127.0.0.1:1".to_owned();
        let error = call_error_to_api_error(CallError::Unreachable {
            address: address(),
            cause: "refused".to_owned(),
        });
        assert_eq!(error.body.error_code, 50302);
        assert!(error.body.message.contains("controller"));
        let error = call_error_to_api_error(CallError::TimedOut { address: address() });
        assert_eq!(error.body.error_code, 50003);
        assert!(error.body.message.contains("may have been made"));
        let unknown = ApiError::kafka(KafkaError::UnknownTopicOrPartition, "no topic");
        assert!(
            !call_error_to_api_error(CallError::Refused(unknown))
                .body
                .retriable
        );
    }
}
