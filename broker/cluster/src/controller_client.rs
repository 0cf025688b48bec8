//! [`ControllerClient`]: sends the broker's requests to the controller quorum, and retries them.
//!
//! Any controller accepts any request, and forwards it to the active controller if necessary. After
//! a failure the client moves on to the next address. Retries pause only after each round over all
//! addresses, so that one dead controller costs no delay.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use http::HeaderMap;
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use tokio::time::Instant;
use trimaran_api::rpc::{BufferedResponse, CallError, Connector, Request, Response};
use trimaran_api::{headers, paths};
use trimaran_types::{Backoff, ClusterId, KafkaError};

use crate::known_controllers::KnownControllers;

/// Delays after each round in which every controller failed.
const ROUND_BACKOFF: Backoff = Backoff::from_millis(20, 200);
/// How long a change is retried while no controller is active.
const CHANGE_RETRY_TIMEOUT: Duration = Duration::from_secs(5);
/// An attempt at a change needs at least `1 / ATTEMPT_TIME_DIVISOR` of the change's timeout. With
/// less, the controller's response that nothing was applied might arrive too late, leaving the
/// outcome unknown.
const ATTEMPT_TIME_DIVISOR: u32 = 4;
/// How long a view is retried while no controller responds.
const VIEW_RETRY_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for the active controller's view, after which another controller's view is used.
const ACTIVE_VIEW_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for probing whether a controller is in contact with a quorum.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);

/// A broker's client for the controller quorum.
#[derive(Debug)]
pub struct ControllerClient {
    connector: Connector,
    known: Arc<KnownControllers>,
    target: Mutex<Target>,
    follows_active: bool,
    /// Another client, which is told to prefer the active controller whenever that responds here.
    informed_client: Option<Arc<Self>>,
    has_joined: AtomicBool,
    /// The cluster that every request names, once it is set.
    cluster_id: OnceLock<ClusterId>,
}

/// The controller that receives the next request.
#[derive(Debug, Default)]
struct Target {
    /// The active controller's address, which takes precedence and need not be a configured one.
    active: Option<String>,
    /// An index into the known addresses.
    index: usize,
    /// The number of failures since a response has named an active controller.
    failures: usize,
}

impl Target {
    fn address<'a>(&'a self, addresses: &'a [String]) -> &'a str {
        let address = self
            .active
            .as_ref()
            .or(addresses.get(self.index % addresses.len().max(1)));
        address.map_or("", String::as_str)
    }
}

/// The attempt that would follow a failed one.
#[derive(Debug, Clone, Copy)]
struct NextAttempt {
    starts_at: Instant,
    /// Whether every controller has been tried equally often.
    starts_round: bool,
}

impl ControllerClient {
    /// Creates a client for these `host:port` addresses, of which there must be at least one. It
    /// stays with a controller for as long as that responds, so it keeps working if this broker
    /// cannot reach the active controller directly.
    pub fn new(connector: Connector, addresses: Vec<String>) -> Self {
        Self::sharing(connector, KnownControllers::new(addresses))
    }

    /// Creates a client that shares the addresses, and those that it learns, with other clients.
    pub fn sharing(connector: Connector, known: Arc<KnownControllers>) -> Self {
        Self {
            connector,
            known,
            target: Mutex::default(),
            follows_active: false,
            informed_client: None,
            has_joined: AtomicBool::new(false),
            cluster_id: OnceLock::new(),
        }
    }

    /// Makes the client switch to the active controller as soon as a response names it.
    #[must_use]
    pub fn following_active(mut self) -> Self {
        self.follows_active = true;
        self
    }

    /// Makes `other` prefer the active controller each time this client gets a response from it.
    #[must_use]
    pub fn share_active_controller_with(mut self, other: Arc<Self>) -> Self {
        self.informed_client = Some(other);
        self
    }

    /// Returns the configured controller addresses, and those of the voters.
    pub fn addresses(&self) -> Vec<String> {
        self.known.rotation().addresses.clone()
    }

    /// Returns the address for the next request.
    pub fn address(&self) -> String {
        let (rotation, mut target) = (self.known.rotation(), self.target.lock());
        if self.known.is_foreign(target.address(&rotation.addresses)) {
            self.avoid_foreign(&mut target, &rotation.addresses);
        }
        target.address(&rotation.addresses).to_owned()
    }

    /// Moves on to a controller of this cluster. After all of those have failed, the others are tried too, because
    /// they may have been repaired.
    fn avoid_foreign(&self, target: &mut Target, addresses: &[String]) {
        let indexes = (0..addresses.len()).map(|step| (target.index + step) % addresses.len());
        let is_own = |index: &usize| {
            addresses
                .get(*index)
                .is_some_and(|it| !self.known.is_foreign(it))
        };
        let own: Vec<usize> = indexes.filter(is_own).collect();
        if let Some(&index) = own.first().filter(|_| target.failures < own.len()) {
            (target.active, target.index) = (None, index);
        }
    }

    /// Switches to the next controller, unless the client has already moved on from `address`.
    pub(crate) fn mark_failed(&self, address: &str) {
        let (rotation, mut target) = (self.known.rotation(), self.target.lock());
        if target.address(&rotation.addresses) == address {
            let failures = target.failures.saturating_add(1);
            let candidates = match failures <= rotation.preferred {
                true => rotation.preferred,
                false => rotation.addresses.len(),
            };
            *target = Target {
                active: None,
                index: (target.index + 1) % candidates.max(1),
                failures,
            };
        }
    }

    /// Records that the broker has joined the cluster. From now on a cluster id mismatch means that
    /// the controller was reformatted or has taken over an old address, so another controller is
    /// tried.
    pub(crate) fn mark_joined(&self) {
        self.has_joined.store(true, Ordering::Relaxed);
    }

    /// Makes every later request name the broker's cluster. A controller of another cluster that has
    /// taken over an old address then rejects the request, and the next controller is tried.
    pub fn bind_to_cluster(&self, cluster_id: ClusterId) {
        self.cluster_id.get_or_init(|| cluster_id);
        self.mark_joined();
    }

    /// Makes one attempt, and decodes the JSON response.
    ///
    /// # Errors
    /// Fails as [`ControllerClient::send`] does, or if the body is truncated or malformed. The next
    /// request then goes to another controller.
    pub async fn call<T: DeserializeOwned>(&self, request: Request) -> Result<T, CallError> {
        self.decode_json(&self.fetch(request).await?)
    }

    /// Makes one attempt like [`ControllerClient::call`], with a MessagePack response.
    pub(crate) async fn call_msgpack<T: DeserializeOwned>(
        &self,
        request: Request,
    ) -> Result<T, CallError> {
        let request = request.header(http::header::ACCEPT, headers::MSGPACK);
        let response = self.fetch(request).await?;
        response
            .msgpack()
            .inspect_err(|_| self.mark_failed(&response.address))
    }

    /// Makes one attempt, and returns the response with its body unread.
    ///
    /// # Errors
    /// Returns the request's error. Unless a controller rejected the request for good, the next
    /// request goes to another controller.
    pub async fn send(&self, request: Request) -> Result<Response, CallError> {
        let address = self.address();
        match self.send_to(&address, request).await {
            Ok(response) => {
                self.track_active(&address, response.headers());
                Ok(response)
            }
            Err(error) => {
                let error = self.classify_error(error, &address);
                // Kafka's code for an unknown topic is retriable, but the controller that returns it is healthy.
                let is_not_found = matches!(&error, CallError::Refused(rejection) if rejection.status == http::StatusCode::NOT_FOUND);
                if (error.is_retriable() && !is_not_found)
                    || matches!(error, CallError::Unreadable { .. })
                {
                    self.mark_failed(&address);
                }
                Err(error)
            }
        }
    }

    /// Makes one attempt at a specific controller. It does not affect where other requests go.
    ///
    /// # Errors
    /// Returns the request's error.
    pub async fn send_to(&self, address: &str, request: Request) -> Result<Response, CallError> {
        let request = match self.cluster_id.get() {
            Some(cluster_id) => request.header(headers::CLUSTER_ID, cluster_id.to_string()),
            None => request,
        };
        request.send(&self.connector, address).await
    }

    /// Makes one attempt, and reads the whole response. The future is boxed to keep it out of the
    /// future of every administrative operation.
    fn fetch(&self, request: Request) -> BoxFuture<'_, Result<BufferedResponse, CallError>> {
        Box::pin(async move {
            let response = self.send(request).await?;
            let address = response.address().to_owned();
            response
                .buffer()
                .await
                .inspect_err(|_| self.mark_failed(&address))
        })
    }

    fn decode_json<T: DeserializeOwned>(
        &self,
        response: &BufferedResponse,
    ) -> Result<T, CallError> {
        response
            .json()
            .inspect_err(|_| self.mark_failed(&response.address))
    }

    /// Sends a request that is safe to execute twice, and retries it while its error is retriable.
    /// `timeout` limits each attempt, and also the time during which attempts are made.
    ///
    /// # Errors
    /// Returns the last error.
    pub async fn query<T: DeserializeOwned>(
        &self,
        request: Request,
        timeout: Duration,
    ) -> Result<T, CallError> {
        self.decode_json(&self.retry_query(request, timeout).boxed().await?)
    }

    async fn retry_query(
        &self,
        request: Request,
        timeout: Duration,
    ) -> Result<BufferedResponse, CallError> {
        let deadline = Instant::now() + timeout;
        let attempt = || self.fetch(request.clone().timeout(timeout));
        let may_retry = |error: &CallError, _| error.is_retriable() && Instant::now() < deadline;
        self.retry(attempt, may_retry).await
    }

    /// Sends a change, and retries it only while it surely was not applied, because a controller may
    /// be about to be elected. It returns within `timeout`.
    ///
    /// # Errors
    /// Returns the last error, which shows whether the change may have been applied.
    pub async fn change<T: DeserializeOwned>(
        &self,
        request: Request,
        timeout: Duration,
    ) -> Result<T, CallError> {
        self.decode_json(&self.retry_change(request, timeout).boxed().await?)
    }

    async fn retry_change(
        &self,
        request: Request,
        timeout: Duration,
    ) -> Result<BufferedResponse, CallError> {
        let started = Instant::now();
        let deadline = started + timeout;
        let attempt = || {
            let remaining = deadline.saturating_duration_since(Instant::now());
            let request = request.clone().timeout(remaining);
            self.fetch(request.header(headers::TIMEOUT_MS, controller_timeout_ms(remaining)))
        };
        let may_retry = |error: &CallError, next: NextAttempt| {
            let remaining = deadline.saturating_duration_since(next.starts_at);
            (matches!(error, CallError::Unreachable { .. }) || is_not_controller(error))
                && remaining >= timeout / ATTEMPT_TIME_DIVISOR
                && started.elapsed() < CHANGE_RETRY_TIMEOUT
        };
        self.retry(attempt, may_retry).await
    }

    /// Returns a read-only view with its body unread. A controller without a quorum may be cut off
    /// from the others, so its view is used only if no other controller has a quorum.
    ///
    /// # Errors
    /// Returns a controller's rejection, or the last error if no controller responds.
    pub async fn view(&self, request: &Request) -> Result<Response, CallError> {
        let first_result = self.first_view(request).await;
        let lacks_quorum = match &first_result {
            Ok(response) => active_controller(response.headers()).is_none(),
            Err(error) => is_not_controller(error),
        };
        if lacks_quorum && let Some(address) = self.find_controller_with_quorum().await {
            self.prefer(&address);
            return self.first_view(request).await;
        }
        first_result
    }

    /// Returns the active controller's view, or another controller's if none is active or the
    /// active one does not respond.
    ///
    /// # Errors
    /// Fails as [`ControllerClient::view`] does.
    pub async fn active_view(&self, request: &Request) -> Result<Response, CallError> {
        let response = self.view(request).await?;
        let active = active_address(response.address(), response.headers());
        let Some(active) = active.filter(|active| *active != response.address()) else {
            return Ok(response);
        };
        let request = request.clone().timeout(ACTIVE_VIEW_TIMEOUT);
        let active_response = self.send_to(active, request).await;
        Ok(active_response.unwrap_or(response))
    }

    /// Returns the first response, after trying every controller at least once.
    async fn first_view(&self, request: &Request) -> Result<Response, CallError> {
        let deadline = Instant::now() + VIEW_RETRY_TIMEOUT;
        let may_retry = |error: &CallError, next: NextAttempt| {
            !matches!(error, CallError::Refused(_))
                && (!next.starts_round || Instant::now() < deadline)
        };
        self.retry(|| self.send(request.clone()), may_retry).await
    }

    /// Probes all controllers at once, and returns the first that is in contact with a quorum.
    async fn find_controller_with_quorum(&self) -> Option<String> {
        let (rotation, mut probes) = (self.known.rotation(), FuturesUnordered::new());
        for address in &rotation.addresses {
            let request = Request::get(paths::CLUSTER).timeout(PROBE_TIMEOUT);
            probes.push(async move { (address, self.send_to(address, request).await) });
        }
        while let Some((address, response)) = probes.next().await {
            if response.is_ok_and(|response| active_controller(response.headers()).is_some()) {
                return Some(address.clone());
            }
        }
        None
    }

    /// Repeats `attempt` until it succeeds or `may_retry` returns false.
    async fn retry<T, F>(
        &self,
        attempt: impl Fn() -> F,
        may_retry: impl Fn(&CallError, NextAttempt) -> bool,
    ) -> Result<T, CallError>
    where
        F: Future<Output = Result<T, CallError>>,
    {
        let mut backoff = ROUND_BACKOFF;
        let mut attempts = 0_usize;
        loop {
            let error = match attempt().await {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            attempts += 1;
            let starts_round =
                attempts.is_multiple_of(self.known.rotation().addresses.len().max(1));
            let mut starts_at = Instant::now();
            if starts_round {
                starts_at += backoff.next_delay();
            }
            if !may_retry(
                &error,
                NextAttempt {
                    starts_at,
                    starts_round,
                },
            ) {
                return Err(error);
            }
            if starts_round {
                tokio::time::sleep_until(starts_at).await;
            }
        }
    }

    /// Tries `address` first from now on, if it is a known address.
    fn prefer(&self, address: &str) {
        if let Some(index) = self
            .known
            .rotation()
            .addresses
            .iter()
            .position(|it| it == address)
        {
            *self.target.lock() = Target {
                index,
                ..Target::default()
            };
        }
    }

    /// Takes note of the voters that a response from `responder` names. Only a controller with this broker's
    /// metadata log may be trusted, because one with an emptied disk can have the same cluster id.
    pub(crate) fn learn_voters(&self, responder: &str, response_headers: &HeaderMap) {
        self.known.set_foreign(responder, false);
        let Some(active) = active_address(responder, response_headers) else {
            return;
        };
        self.known.set_foreign(active, false);
        match response_headers.get(headers::VOTERS).map(|it| it.to_str()) {
            Some(_) if response_headers.contains_key(headers::SOLE_VOTER) => {
                self.known.learn(responder, std::iter::once(responder));
            }
            Some(Ok(voters)) => {
                let addresses = voters
                    .split(',')
                    .filter_map(|it| Some(it.split_once('@')?.1));
                self.known.learn(responder, addresses);
            }
            _ => {}
        }
    }

    /// Takes note of a controller with another cluster or another log. Returns whether the broker must give up,
    /// because it has not joined yet and every address that it knows has led to such a controller.
    pub(crate) fn mark_foreign(&self, address: &str) -> bool {
        self.known.set_foreign(address, true);
        let rotation = self.known.rotation();
        !self.has_joined.load(Ordering::Relaxed)
            && rotation
                .addresses
                .iter()
                .all(|it| self.known.is_foreign(it))
    }

    /// Takes note of the active controller that a response from `responder` names.
    fn track_active(&self, responder: &str, response_headers: &HeaderMap) {
        let active = active_address(responder, response_headers);
        let Some(active) = active.filter(|_| !self.known.is_foreign(responder)) else {
            return;
        };
        let mut target = self.target.lock();
        target.failures = 0;
        if self.follows_active && target.active.as_deref() != Some(active) {
            target.active = Some(active.to_owned());
        }
        drop(target);
        if let Some(other) = &self.informed_client
            && active == responder
        {
            other.prefer(active);
        }
    }

    /// Turns a cluster id mismatch into a retriable error unless the broker must give up.
    fn classify_error(&self, error: CallError, address: &str) -> CallError {
        let is_logged = self.known.is_foreign(address);
        let cause = match error {
            CallError::Refused(rejection)
                if rejection.body.kafka_error == Some(KafkaError::InconsistentClusterId)
                    && !self.mark_foreign(address) =>
            {
                rejection.body.message
            }
            other => return other,
        };
        if !is_logged {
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
}

/// Returns the active controller's address from a controller's response headers. The header is
/// absent if the responder is not in contact with a quorum, in which case its metadata may be
/// stale.
pub(super) fn active_controller(response: &HeaderMap) -> Option<&str> {
    let value = response.get(headers::CONTROLLER_LEADER)?.to_str().ok()?;
    value.split_once('@').map(|(_, address)| address)
}

/// Returns the address at which to contact the active controller, after a response from `responder`.
/// A sole voter never uses its own voter address, which therefore may not even resolve.
fn active_address<'a>(responder: &'a str, response: &'a HeaderMap) -> Option<&'a str> {
    if response.contains_key(headers::SOLE_VOTER) {
        return Some(responder);
    }
    active_controller(response)
}

/// Returns whether a controller responded that none is active, so that nothing was applied.
fn is_not_controller(error: &CallError) -> bool {
    matches!(error, CallError::Refused(rejection)
        if rejection.body.kafka_error == Some(KafkaError::NotController))
}

/// Returns the timeout to send to a controller, in milliseconds. It is shorter than the caller's
/// `remaining` time, so that the controller's response arrives before the caller gives up.
fn controller_timeout_ms(remaining: Duration) -> u64 {
    let timeout = remaining - remaining / ATTEMPT_TIME_DIVISOR;
    u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;
    use trimaran_api::ApiError;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(30);

    fn client_of(addresses: &[&str]) -> ControllerClient {
        let addresses = addresses.iter().map(|&address| address.to_owned());
        ControllerClient::new(Connector::new(TIMEOUT), addresses.collect())
    }

    fn client() -> ControllerClient {
        client_of(&["a:1", "b:2"])
    }

    fn naming_active(address: &str) -> HeaderMap {
        let mut response_headers = HeaderMap::new();
        let value = format!("3@{address}").parse().unwrap();
        response_headers.insert(headers::CONTROLLER_LEADER, value);
        response_headers
    }

    /// Starts a controller that sends `response` to every request and closes the connection.
    async fn controller(response: String) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") {
                    head.push(stream.read_u8().await.unwrap());
                }
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        });
        address
    }

    async fn responding(status: u16, body: &str) -> String {
        controller(format!(
            "HTTP/1.1 {status} X\r\nconnection: close\r\n\r\n{body}"
        ))
        .await
    }

    #[tokio::test]
    async fn change_is_retried_only_while_it_surely_was_not_applied() {
        let inactive = ApiError::kafka(KafkaError::NotController, "no");
        let inactive = responding(503, &serde_json::to_string(&inactive.body).unwrap()).await;
        let (active, breaking) = (responding(200, "7").await, controller(String::new()).await);
        let request = || Request::post("/");
        let client = client_of(&["not an address", &inactive, &active]);
        assert_eq!(client.change(request(), TIMEOUT).await, Ok(7));
        let client = client_of(&[&breaking, &active]);
        let changed = client.change::<u8>(request(), TIMEOUT).await;
        assert!(
            matches!(changed, Err(CallError::Broken { .. })),
            "{changed:?}"
        );
        let client = client_of(&[&breaking, &active]);
        assert_eq!(client.query(request(), TIMEOUT).await, Ok(7));
    }

    #[tokio::test]
    async fn controller_that_reports_an_unknown_topic_stays_selected() {
        let unknown = ApiError::kafka(KafkaError::UnknownTopicOrPartition, "no");
        let healthy = responding(404, &serde_json::to_string(&unknown.body).unwrap()).await;
        let client = client_of(&[&healthy, "not an address"]);
        client.call::<u8>(Request::get("/")).await.unwrap_err();
        assert_eq!(client.address(), healthy);
    }

    #[test]
    fn active_controller_is_preferred_until_it_fails() {
        let client = client().following_active();
        assert_eq!(client.address(), "a:1");
        client.track_active("a:1", &naming_active("c:3"));
        assert_eq!(client.address(), "c:3");
        client.mark_failed("c:3");
        assert_eq!(client.address(), "b:2");
        client.mark_failed("b:2");
        assert_eq!(client.address(), "a:1");
    }

    #[tokio::test]
    async fn sole_voter_is_contacted_at_the_address_that_worked() {
        let naming = |other_headers: &str, active: &str, body: &str| {
            controller(format!(
                "HTTP/1.1 200 X\r\nconnection: close\r\n{}: 1@{active}\r\n{other_headers}\r\n{body}",
                headers::CONTROLLER_LEADER
            ))
        };
        let voter_address = responding(200, "2").await;
        let sole_voter = format!("{}: 1\r\n", headers::SOLE_VOTER);
        for (other_headers, expected) in [(sole_voter.as_str(), 1), ("", 2)] {
            let address = naming(other_headers, &voter_address, "1").await;
            let client = client_of(&[&address]).following_active();
            let view = client.active_view(&Request::get("/")).await.unwrap();
            assert_eq!(view.buffer().await.unwrap().json::<u8>(), Ok(expected));
            assert_eq!(client.call::<u8>(Request::get("/")).await, Ok(expected));
        }
    }

    #[test]
    fn informed_client_switches_only_to_an_active_controller_that_has_responded() {
        let informed = Arc::new(client());
        let session = client().share_active_controller_with(Arc::clone(&informed));
        informed.track_active("a:1", &naming_active("b:2"));
        session.track_active("a:1", &naming_active("b:2"));
        assert_eq!(informed.address(), "a:1");
        session.track_active("b:2", &naming_active("b:2"));
        assert_eq!(informed.address(), "b:2");
    }

    #[test]
    fn cluster_id_mismatch_is_fatal_only_at_every_address_and_before_joining() {
        let client = client();
        let rejection = ApiError::kafka(KafkaError::InconsistentClusterId, "no");
        let rejection = CallError::Refused(rejection);
        assert!(
            client
                .classify_error(rejection.clone(), "b:2")
                .is_retriable()
        );
        assert_eq!(client.classify_error(rejection.clone(), "a:1"), rejection);
        client.mark_joined();
        assert!(client.classify_error(rejection, "a:1").is_retriable());
        let other = CallError::Refused(ApiError::kafka(KafkaError::InvalidRequest, "no"));
        assert_eq!(client.classify_error(other.clone(), "a:1"), other);
    }

    #[tokio::test]
    async fn learned_voters_are_tried_before_the_configured_addresses_once_one_has_responded() {
        let client = client();
        let tried = |count| {
            let next = |_| {
                client.mark_failed(&client.address());
                client.address()
            };
            (0..count).map(next).collect::<Vec<_>>()
        };
        let mut response_headers = naming_active("c:3");
        response_headers.insert(headers::VOTERS, "3@c:3,4@d:4".parse().unwrap());
        client.learn_voters("a:1", &response_headers);
        assert_eq!(tried(6), ["b:2", "a:1", "b:2", "c:3", "d:4", "a:1"]);
        client.learn_voters("c:3", &response_headers);
        client.track_active("c:3", &response_headers);
        assert_eq!(tried(6), ["d:4", "c:3", "d:4", "a:1", "b:2", "c:3"]);
        assert_eq!(client.known.changed_from(&[]).await, ["c:3", "d:4"]);
    }

    #[test]
    fn foreign_controller_is_avoided_by_all_clients_until_the_others_fail() {
        let follower = client().following_active();
        let session =
            ControllerClient::sharing(Connector::new(TIMEOUT), Arc::clone(&follower.known));
        follower.track_active("a:1", &naming_active("a:1"));
        assert!(!follower.mark_foreign("a:1"));
        assert_eq!([follower.address(), session.address()], ["b:2", "b:2"]);
        follower.mark_failed("b:2");
        assert_eq!([follower.address(), session.address()], ["a:1", "b:2"]);
        follower.learn_voters("a:1", &HeaderMap::new());
        assert!(!session.known.is_foreign("a:1"));
    }

    #[test]
    fn mark_failed_ignores_an_address_that_is_not_current() {
        let client = client().following_active();
        client.mark_failed("b:2");
        assert_eq!(client.address(), "a:1");
        client.track_active("a:1", &HeaderMap::new());
        assert_eq!(client.address(), "a:1");
    }

    #[test]
    fn controller_timeout_is_shorter_than_the_caller_timeout() {
        assert_eq!(controller_timeout_ms(Duration::from_millis(1_000)), 750);
        assert_eq!(controller_timeout_ms(Duration::ZERO), 0);
        assert_eq!(controller_timeout_ms(Duration::from_millis(3)), 2);
    }
}
