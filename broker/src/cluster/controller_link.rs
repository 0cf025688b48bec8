//! [`ControllerLink`]: the broker's own requests to the controller quorum, with tracking of the active controller.
//!
//! Any controller can respond, but the active one is fastest. Every response carries its address,
//! which is then tried first. Users' admin requests do not use this link.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use http::HeaderMap;
use parking_lot::Mutex;
use reqwest::{Client, RequestBuilder, Response};
use serde::de::DeserializeOwned;
use trimaran_api::client::{CallError, Controllers, call_bytes, read_body};
use trimaran_api::{body, headers};
use trimaran_types::KafkaError;

/// A broker's client for the controller quorum.
#[derive(Debug)]
pub struct ControllerLink {
    http: Client,
    bootstrap: Vec<String>,
    bootstrap_cursor: AtomicUsize,
    active: Mutex<Option<String>>,
    has_joined: AtomicBool,
    /// Whether a controller of another cluster has already been logged.
    foreign_cluster_logged: AtomicBool,
    /// Another controller client. Whenever the active controller responds on this link, that client
    /// is updated to prefer it.
    shared_client: Option<Arc<Controllers>>,
}

impl ControllerLink {
    /// Creates a link to the `bootstrap` addresses (`host:port`), of which there must be at least
    /// one.
    pub fn new(http: Client, bootstrap: Vec<String>) -> Self {
        Self {
            http,
            bootstrap,
            bootstrap_cursor: AtomicUsize::new(0),
            active: Mutex::new(None),
            has_joined: AtomicBool::new(false),
            foreign_cluster_logged: AtomicBool::new(false),
            shared_client: None,
        }
    }

    /// Makes `controllers` prefer the active controller each time this link gets a response from it.
    #[must_use]
    pub fn share_active_controller_with(mut self, controllers: Arc<Controllers>) -> Self {
        self.shared_client = Some(controllers);
        self
    }

    /// Returns the HTTP client, for a request that must go to one specific controller.
    pub const fn http(&self) -> &Client {
        &self.http
    }

    /// Returns the configured controller addresses.
    pub fn bootstrap(&self) -> &[String] {
        &self.bootstrap
    }

    /// Returns the address for the next request, which is the active controller's if that is known.
    pub fn address(&self) -> String {
        let active = self.active.lock();
        if let Some(address) = active.as_ref() {
            return address.clone();
        }
        let bootstrap_cursor = self.bootstrap_cursor.load(Ordering::Relaxed);
        let index = bootstrap_cursor
            .checked_rem(self.bootstrap.len())
            .unwrap_or_default();
        self.bootstrap.get(index).cloned().unwrap_or_default()
    }

    /// Switches to the next controller, unless the link has already moved on from `address`.
    pub fn mark_failed(&self, address: &str) {
        if self.address() != address {
            return;
        }
        let mut active = self.active.lock();
        *active = None;
        self.bootstrap_cursor.fetch_add(1, Ordering::Relaxed);
    }

    /// Records that the broker has joined the cluster. From now on a cluster id mismatch means that
    /// the controller was reformatted or has taken over an old address, so another controller is
    /// tried.
    pub fn mark_joined(&self) {
        self.has_joined.store(true, Ordering::Relaxed);
    }

    /// Turns a cluster id mismatch into a retriable error if the broker has already joined.
    fn classify_error(&self, error: CallError, address: &str) -> CallError {
        let cluster_id_mismatch = match &error {
            CallError::Refused(rejection) => Some(&rejection.body).filter(|error_body| {
                error_body.kafka_error == Some(KafkaError::InconsistentClusterId)
            }),
            _ => None,
        };
        let Some(rejection) =
            cluster_id_mismatch.filter(|_| self.has_joined.load(Ordering::Relaxed))
        else {
            return error;
        };
        let cause = rejection.message.clone();
        if !self.foreign_cluster_logged.swap(true, Ordering::Relaxed) {
            tracing::error!(
                address,
                cause,
                "a controller belongs to another cluster; trying the others. Check its \
                 metadata.log.dir, and this broker's controller.quorum.bootstrap.servers"
            );
        }
        let address = address.to_owned();
        CallError::Unreachable { address, cause }
    }

    /// Sends one request to [`ControllerLink::address`] and decodes the response. `request`
    /// receives the client and the base URL.
    ///
    /// # Errors
    /// Returns the request's error. After a retriable one, the next request goes to another
    /// controller.
    pub async fn call<T: DeserializeOwned>(
        &self,
        request: impl FnOnce(&Client, &str) -> RequestBuilder,
    ) -> Result<T, CallError> {
        let (address, response) = self.send_request(request).await?;
        self.decode_response(response, &address).await
    }

    /// Decodes a response from `address` as JSON or MessagePack, according to its content type.
    ///
    /// # Errors
    /// Fails if the body is truncated or malformed. The next request then goes to another
    /// controller.
    pub async fn decode_response<T: DeserializeOwned>(
        &self,
        response: Response,
        address: &str,
    ) -> Result<T, CallError> {
        let is_msgpack = response
            .headers()
            .get(http::header::CONTENT_TYPE)
            .is_some_and(|content_type| {
                content_type
                    .as_bytes()
                    .starts_with(headers::MSGPACK.as_bytes())
            });
        let bytes = read_body(response, address)
            .await
            .inspect_err(|_| self.mark_failed(address))?;
        let decoded = if is_msgpack {
            body::from_msgpack(&bytes).map_err(|error| error.to_string())
        } else {
            serde_json::from_slice(&bytes).map_err(|error| error.to_string())
        };
        decoded.map_err(|cause| {
            self.mark_failed(address);
            CallError::Unreadable {
                address: address.to_owned(),
                cause,
            }
        })
    }

    /// Sends one request, and returns the controller's address and the unread response.
    pub async fn send_request(
        &self,
        request: impl FnOnce(&Client, &str) -> RequestBuilder,
    ) -> Result<(String, Response), CallError> {
        let address = self.address();
        let request = request(&self.http, &format!("http://{address}"));
        match call_bytes(request, &address).await {
            Ok(response) => {
                self.update_active(response.headers());
                if let Some(controllers) = &self.shared_client
                    && active_controller(response.headers()) == Some(&address)
                {
                    controllers.prefer(&address);
                }
                Ok((address, response))
            }
            Err(error) => {
                let error = self.classify_error(error, &address);
                if error.is_retriable() {
                    self.mark_failed(&address);
                }
                Err(error)
            }
        }
    }

    /// Stores the active controller's address, if the response headers have it.
    fn update_active(&self, response_headers: &HeaderMap) {
        if let Some(address) = active_controller(response_headers) {
            let mut active = self.active.lock();
            if active.as_deref() != Some(address) {
                *active = Some(address.to_owned());
            }
        }
    }
}

/// Returns the active controller's address from a controller's response headers. The header is
/// absent if the responder is not in contact with a quorum, in which case its metadata may be
/// stale.
pub(crate) fn active_controller(response: &HeaderMap) -> Option<&str> {
    let value = response.get(headers::CONTROLLER_LEADER)?.to_str().ok()?;
    value.split_once('@').map(|(_, address)| address)
}

#[cfg(test)]
mod tests {
    use super::*;
    use trimaran_api::ApiError;

    fn link() -> ControllerLink {
        ControllerLink::new(Client::new(), vec!["a:1".to_owned(), "b:2".to_owned()])
    }

    #[test]
    fn active_controller_is_preferred_until_it_fails() {
        let link = link();
        assert_eq!(link.address(), "a:1");
        let mut response_headers = HeaderMap::new();
        response_headers.insert(headers::CONTROLLER_LEADER, "3@c:3".parse().unwrap());
        link.update_active(&response_headers);
        assert_eq!(link.address(), "c:3");
        link.mark_failed("c:3");
        assert_eq!(link.address(), "b:2");
        link.mark_failed("b:2");
        assert_eq!(link.address(), "a:1");
    }

    #[test]
    fn cluster_id_mismatch_is_fatal_only_before_joining() {
        let link = link();
        let rejection = ApiError::kafka(KafkaError::InconsistentClusterId, "no");
        let rejection = CallError::Refused(rejection);
        assert_eq!(link.classify_error(rejection.clone(), "a:1"), rejection);
        link.mark_joined();
        assert!(link.classify_error(rejection, "a:1").is_retriable());
        let other = CallError::Refused(ApiError::kafka(KafkaError::InvalidRequest, "no"));
        assert_eq!(link.classify_error(other.clone(), "a:1"), other);
    }

    #[test]
    fn mark_failed_ignores_an_address_that_is_not_current() {
        let link = link();
        link.mark_failed("b:2");
        assert_eq!(link.address(), "a:1");
        link.update_active(&HeaderMap::new());
        assert_eq!(link.address(), "a:1");
    }
}
