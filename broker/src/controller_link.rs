//! [`ControllerLink`]: the broker's own calls to the quorum, with a memory of who is active.
//!
//! Any controller answers; the active one answers soonest, so its address, which every answer
//! carries, is tried first. Users' admin requests do not go through here.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use http::HeaderMap;
use parking_lot::Mutex;
use reqwest::{Client, RequestBuilder, Response};
use serde::de::DeserializeOwned;
use trimaran_api::client::{CallError, Controllers, call_bytes, read_body};
use trimaran_api::{body, headers};
use trimaran_types::KafkaError;

/// The controllers as a broker reaches them.
#[derive(Debug)]
pub struct ControllerLink {
    http: Client,
    bootstrap: Vec<String>,
    turn: AtomicUsize,
    active: Mutex<Option<String>>,
    has_joined: AtomicBool,
    /// That a controller belongs to another cluster is in the log.
    foreign_told: AtomicBool,
    /// Another client, which is directed to the active controller whenever that responds here.
    directed: Option<Arc<Controllers>>,
}

impl ControllerLink {
    /// Over these `host:port` addresses; at least one.
    pub fn new(http: Client, bootstrap: Vec<String>) -> Self {
        Self {
            http,
            bootstrap,
            turn: AtomicUsize::new(0),
            active: Mutex::new(None),
            has_joined: AtomicBool::new(false),
            foreign_told: AtomicBool::new(false),
            directed: None,
        }
    }

    /// Makes `controllers` prefer the active controller whenever that responds on this link.
    #[must_use]
    pub fn directing(mut self, controllers: Arc<Controllers>) -> Self {
        self.directed = Some(controllers);
        self
    }

    /// The client, for a call that must go to one certain controller.
    pub const fn http(&self) -> &Client {
        &self.http
    }

    /// The addresses from the configuration.
    pub fn bootstrap(&self) -> &[String] {
        &self.bootstrap
    }

    /// Where the next call goes: the active controller where it is known.
    pub fn address(&self) -> String {
        let active = self.active.lock();
        if let Some(address) = active.as_ref() {
            return address.clone();
        }
        let turn = self.turn.load(Ordering::Relaxed);
        let place = turn.checked_rem(self.bootstrap.len()).unwrap_or_default();
        self.bootstrap.get(place).cloned().unwrap_or_default()
    }

    /// The next call goes elsewhere, unless it does so already.
    pub fn failed(&self, address: &str) {
        if self.address() != address {
            return;
        }
        let mut active = self.active.lock();
        *active = None;
        self.turn.fetch_add(1, Ordering::Relaxed);
    }

    /// The broker belongs to the controllers' cluster. Whoever of them refuses it from now on because of its cluster
    /// was founded anew, or has the address of one that is gone: another one is asked.
    pub fn joined(&self) {
        self.has_joined.store(true, Ordering::Relaxed);
    }

    /// What the error means to a broker that has joined, or not yet.
    fn judged(&self, error: CallError, address: &str) -> CallError {
        let foreign = match &error {
            CallError::Refused(refusal) => Some(&refusal.body)
                .filter(|it| it.kafka_error == Some(KafkaError::InconsistentClusterId)),
            _ => None,
        };
        let Some(refusal) = foreign.filter(|_| self.has_joined.load(Ordering::Relaxed)) else {
            return error;
        };
        let cause = refusal.message.clone();
        if !self.foreign_told.swap(true, Ordering::Relaxed) {
            tracing::error!(
                address,
                cause,
                "a controller belongs to another cluster; the others are asked. Check its \
                 metadata.log.dir, and this broker's controller.quorum.bootstrap.servers"
            );
        }
        let address = address.to_owned();
        CallError::Unreachable { address, cause }
    }

    /// One call at [`ControllerLink::address`]; `request` gets the client and the base URL.
    ///
    /// # Errors
    /// As the call says; after one that another controller may answer, the next goes elsewhere.
    pub async fn call<T: DeserializeOwned>(
        &self,
        request: impl FnOnce(&Client, &str) -> RequestBuilder,
    ) -> Result<T, CallError> {
        let (address, response) = self.open(request).await?;
        self.read(response, &address).await
    }

    /// Reads the answer that `address` gave, JSON or MessagePack by its content type.
    ///
    /// # Errors
    /// When it breaks off or is something else; the next call then goes elsewhere.
    pub async fn read<T: DeserializeOwned>(
        &self,
        response: Response,
        address: &str,
    ) -> Result<T, CallError> {
        let is_msgpack = response
            .headers()
            .get(http::header::CONTENT_TYPE)
            .is_some_and(|kind| kind.as_bytes().starts_with(headers::MSGPACK.as_bytes()));
        let bytes = read_body(response, address)
            .await
            .inspect_err(|_| self.failed(address))?;
        let read = if is_msgpack {
            body::from_msgpack(&bytes).map_err(|error| error.to_string())
        } else {
            serde_json::from_slice(&bytes).map_err(|error| error.to_string())
        };
        read.map_err(|cause| {
            self.failed(address);
            CallError::Unreadable {
                address: address.to_owned(),
                cause,
            }
        })
    }

    /// One call whose answer is read by the caller; also tells where it went.
    pub async fn open(
        &self,
        request: impl FnOnce(&Client, &str) -> RequestBuilder,
    ) -> Result<(String, Response), CallError> {
        let address = self.address();
        let request = request(&self.http, &format!("http://{address}"));
        match call_bytes(request, &address).await {
            Ok(response) => {
                self.learn(response.headers());
                if let Some(controllers) = &self.directed
                    && active_controller(response.headers()) == Some(&address)
                {
                    controllers.prefer(&address);
                }
                Ok((address, response))
            }
            Err(error) => {
                let error = self.judged(error, &address);
                if error.is_retriable() {
                    self.failed(&address);
                }
                Err(error)
            }
        }
    }

    /// Takes the active controller's address from an answer, where it stands.
    fn learn(&self, answer: &HeaderMap) {
        if let Some(address) = active_controller(answer) {
            let mut active = self.active.lock();
            if active.as_deref() != Some(address) {
                *active = Some(address.to_owned());
            }
        }
    }
}

/// The address of the active controller according to a controller's response. It is absent if that controller
/// is not in contact with a quorum, so its metadata may be stale.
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
    fn the_active_controller_comes_first_until_it_fails() {
        let link = link();
        assert_eq!(link.address(), "a:1");
        let mut answer = HeaderMap::new();
        answer.insert(headers::CONTROLLER_LEADER, "3@c:3".parse().unwrap());
        link.learn(&answer);
        assert_eq!(link.address(), "c:3");
        link.failed("c:3");
        assert_eq!(link.address(), "b:2");
        link.failed("b:2");
        assert_eq!(link.address(), "a:1");
    }

    #[test]
    fn a_controller_of_another_cluster_is_fatal_only_to_a_broker_that_has_not_joined() {
        let link = link();
        let refusal = ApiError::kafka(KafkaError::InconsistentClusterId, "no");
        let refusal = CallError::Refused(refusal);
        assert_eq!(link.judged(refusal.clone(), "a:1"), refusal);
        link.joined();
        assert!(link.judged(refusal, "a:1").is_retriable());
        let other = CallError::Refused(ApiError::kafka(KafkaError::InvalidRequest, "no"));
        assert_eq!(link.judged(other.clone(), "a:1"), other);
    }

    #[test]
    fn a_late_failure_of_another_address_changes_nothing() {
        let link = link();
        link.failed("b:2");
        assert_eq!(link.address(), "a:1");
        link.learn(&HeaderMap::new());
        assert_eq!(link.address(), "a:1");
    }
}
