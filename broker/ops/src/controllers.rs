//! Sends a client's changes and queries to the controllers, and converts their errors.
//!
//! A change that may have been applied is reported with an unknown outcome. The controllers trust
//! this broker, so the operations that call these methods check the client's permission first.

use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use trimaran_api::controller::{FeedEntry, MetadataLogPage};
use trimaran_api::rest::WriteOutcome;
use trimaran_api::rpc::{BufferedResponse, CallError, Request, Response};
use trimaran_api::{ApiError, paths};
use trimaran_broker_cluster::ControllerClient;
use trimaran_types::KafkaError;

use crate::{OpError, OpResult, Reason, RequestContext};

/// Sends clients' requests to the controllers.
#[derive(Debug, Clone)]
pub struct Controllers {
    pub(crate) request_timeout: Duration,
    pub(crate) client: Arc<ControllerClient>,
}

impl Controllers {
    /// Sends a change to the controllers on behalf of a client.
    ///
    /// Each change gets the broker's whole request timeout, even if the context's deadline is nearer,
    /// because an attempt that is cut short has an unknown outcome.
    ///
    /// # Errors
    /// Returns the controllers' rejection, or an error whose outcome states whether the change may
    /// have been made.
    pub(crate) async fn send_change<T: DeserializeOwned>(
        &self,
        context: &RequestContext,
        request: Request,
    ) -> OpResult<T> {
        let request = request.on_behalf_of(&context.to_forwarded());
        let response = self.client.change(request, self.request_timeout);
        response.await.map_err(change_error)
    }

    /// Posts a change as JSON to `path` on the controllers.
    ///
    /// # Errors
    /// Fails as `send_change` does.
    pub async fn post_change<T: DeserializeOwned>(
        &self,
        context: &RequestContext,
        path: &str,
        change: &impl Serialize,
    ) -> OpResult<T> {
        self.send_change(context, Request::post(path).json(change))
            .await
    }

    /// Returns an entry of the metadata log that has been committed, or `None` if it is purged.
    ///
    /// # Errors
    /// Fails if no controller responds, or the one that does is behind.
    pub async fn metadata_entry(&self, index: u64) -> OpResult<Option<FeedEntry>> {
        let request = Request::get(format!("{}?from={index}&max_bytes=1", paths::METADATA_LOG));
        let page = self
            .client
            .query::<MetadataLogPage>(request, self.request_timeout);
        let page = page.await.map_err(view_error)?;
        match page.entries.into_iter().next() {
            None if page.applied_end <= index => Err(OpError::new(
                KafkaError::NotController,
                "a controller is behind",
            )),
            entry => Ok(entry),
        }
    }

    /// Returns a read-only view with its body unread, from a controller that has a quorum if there is
    /// one. The timeout of `request` applies to each attempt.
    ///
    /// # Errors
    /// Returns a controller's rejection, or `BROKER_NOT_AVAILABLE` if none responds.
    pub(crate) async fn controller_view(
        &self,
        context: &RequestContext,
        request: Request,
    ) -> OpResult<Response> {
        let request = request.on_behalf_of(&context.to_forwarded());
        self.client.view(&request).await.map_err(view_error)
    }

    /// Returns the active controller's view, or another controller's if that one does not respond.
    ///
    /// # Errors
    /// Fails as [`Controllers::controller_view`] does.
    pub(crate) async fn active_controller_view(
        &self,
        context: &RequestContext,
        request: Request,
    ) -> OpResult<Response> {
        let request = request.on_behalf_of(&context.to_forwarded());
        self.client.active_view(&request).await.map_err(view_error)
    }
}

/// Decodes a controller's view with `decode`.
///
/// # Errors
/// Returns `NETWORK_EXCEPTION` if the body is truncated or malformed.
pub(crate) async fn decode_view<T>(
    view: Response,
    decode: fn(&BufferedResponse) -> Result<T, CallError>,
) -> OpResult<T> {
    let decoded = view.buffer().await.and_then(|view| decode(&view));
    decoded.map_err(|error| {
        let message = format!("failed to read the controller's response: {error}");
        OpError::new(KafkaError::NetworkException, message)
    })
}

fn change_error(error: CallError) -> OpError {
    match error {
        CallError::Refused(response) => rejection(response),
        CallError::Unreachable { .. } => {
            view_error(error).with_outcome(WriteOutcome::NothingWritten)
        }
        CallError::TimedOut { .. } => {
            let cause = format!("the controllers did not respond in time: {error}");
            unknown_outcome(KafkaError::RequestTimedOut, &cause)
        }
        CallError::Broken { .. } | CallError::Unreadable { .. } => {
            unknown_outcome(KafkaError::NetworkException, &error.to_string())
        }
    }
}

fn view_error(error: CallError) -> OpError {
    match error {
        CallError::Refused(response) => rejection(response),
        error => {
            let message = format!("no controller can be reached: {error}");
            OpError::new(KafkaError::BrokerNotAvailable, message)
        }
    }
}

fn unknown_outcome(code: KafkaError, cause: &str) -> OpError {
    OpError::new(code, format!("{cause}; the change may have been made"))
        .with_reason(Reason::OutcomeUnknown)
        .with_retriable(true)
        .with_outcome(WriteOutcome::Unknown)
}

/// Converts a controller's error response.
fn rejection(response: ApiError) -> OpError {
    let error = OpError::relayed(response);
    match error.code {
        // No controller was active, so nothing was applied.
        KafkaError::NotController => error
            .with_reason(Reason::NoController)
            .with_retriable(true)
            .with_outcome(WriteOutcome::NothingWritten),
        // A retry cannot succeed unless the topic is created first.
        KafkaError::UnknownTopicOrPartition => error.with_retriable(false),
        _ => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_quorum_and_unknown_outcome_map_to_their_error_codes() {
        let to_response = |error| ApiError::from(change_error(error));
        let no_quorum =
            ApiError::kafka(KafkaError::NotController, "no active controller").with_code(503);
        let error = to_response(CallError::Refused(no_quorum));
        assert_eq!((error.status.as_u16(), error.body.error_code), (503, 50302));
        assert!(error.body.retriable);
        let outcome = |error: &ApiError| trimaran_api::write_outcome(error);
        assert_eq!(outcome(&error), WriteOutcome::NothingWritten);
        let address = || "127.0.0.1:1".to_owned();
        let error = to_response(CallError::Unreachable {
            address: address(),
            cause: "refused".to_owned(),
        });
        assert_eq!(error.body.error_code, 50302);
        assert!(error.body.message.contains("controller"));
        let error = to_response(CallError::TimedOut { address: address() });
        assert_eq!(error.body.error_code, 50003);
        assert!(error.body.message.contains("may have been made"));
        let unknown = ApiError::kafka(KafkaError::UnknownTopicOrPartition, "no topic");
        assert!(!to_response(CallError::Refused(unknown)).body.retriable);
    }
}
