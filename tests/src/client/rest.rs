//! [`Rest`]: a JSON client that sends each request to a random responsive broker.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use parking_lot::Mutex;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use serde_json::Value;

use super::JsonResponse;

/// Timeout of a `GET`, which detects a hung broker.
const GET_TIMEOUT: Duration = Duration::from_secs(2);

/// Timeout of a mutating request, which the cluster may delay until it has elected a leader.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long to avoid an unresponsive broker, as a load balancer would.
const UNRESPONSIVE_BACKOFF: Duration = Duration::from_secs(3);

/// A client of the whole cluster. Clones share connections, the random generator and the list of
/// unresponsive brokers.
#[derive(Debug, Clone)]
pub struct Rest {
    http: reqwest::Client,
    brokers: Arc<[String]>,
    is_tls: bool,
    /// Replaces `http` once [`Rest::switch_to_tls`] has been called on any clone.
    tls_replacement: Arc<OnceLock<reqwest::Client>>,
    selector: Arc<Mutex<BrokerSelector>>,
}

#[derive(Debug)]
struct BrokerSelector {
    rng: StdRng,
    avoid_until: BTreeMap<String, Instant>,
}

impl Rest {
    /// Creates a client for these `host:port` addresses. `seed` determines the choice of broker
    /// while all of them respond.
    pub fn new(http: reqwest::Client, brokers: Vec<String>, seed: u64) -> Result<Self> {
        ensure!(!brokers.is_empty(), "a client needs a broker");
        let rng = StdRng::seed_from_u64(seed);
        let selector = BrokerSelector {
            rng,
            avoid_until: BTreeMap::new(),
        };
        Ok(Self {
            http,
            brokers: brokers.into(),
            is_tls: false,
            tls_replacement: Arc::default(),
            selector: Arc::new(Mutex::new(selector)),
        })
    }

    /// Sets whether requests use HTTPS.
    #[must_use]
    pub const fn with_tls(mut self, is_tls: bool) -> Self {
        self.is_tls = is_tls;
        self
    }

    /// Makes this client and all its clones send their later requests through `https`.
    pub fn switch_to_tls(&self, https: reqwest::Client) -> Result<()> {
        let switched = self.tls_replacement.set(https);
        switched.map_err(|_| anyhow!("the client has already switched to TLS"))
    }

    /// Returns the URL of `path` at `broker`.
    pub fn url(&self, broker: &str, path: &str) -> String {
        let is_tls = self.is_tls || self.tls_replacement.get().is_some();
        let scheme = if is_tls { "https" } else { "http" };
        format!("{scheme}://{broker}{path}")
    }

    /// Returns the addresses of all brokers.
    pub fn brokers(&self) -> &[String] {
        &self.brokers
    }

    /// Returns the underlying HTTP client.
    pub fn http(&self) -> &reqwest::Client {
        self.tls_replacement.get().unwrap_or(&self.http)
    }

    /// Returns a random broker, preferring responsive ones.
    pub fn any_broker(&self) -> &str {
        self.brokers_by_preference()[0]
    }

    /// Returns all brokers in random order, with recently unresponsive ones last.
    fn brokers_by_preference(&self) -> Vec<&str> {
        let mut selector = self.selector.lock();
        let now = Instant::now();
        selector.avoid_until.retain(|_, until| *until > now);
        let mut brokers: Vec<&str> = self.brokers.iter().map(String::as_str).collect();
        brokers.shuffle(&mut selector.rng);
        brokers.sort_by_key(|broker| selector.avoid_until.contains_key(*broker));
        brokers
    }

    /// Avoids `broker` for a while after it failed to respond.
    pub fn mark_unresponsive(&self, broker: &str) {
        let mut selector = self.selector.lock();
        selector
            .avoid_until
            .insert(broker.to_owned(), Instant::now() + UNRESPONSIVE_BACKOFF);
    }

    /// Sends a `GET`, trying brokers in turn until one responds.
    pub async fn get(&self, path: &str) -> Result<JsonResponse> {
        let mut last_error = None;
        for broker in self.brokers_by_preference() {
            match self.get_at(broker, path).await {
                Ok(reply) => return Ok(reply),
                Err(error) => last_error = Some(error),
            }
        }
        Err(last_error.unwrap_or_else(|| anyhow!("no broker was tried for {path}")))
    }

    /// Sends a `GET` to `broker`.
    pub async fn get_at(&self, broker: &str, path: &str) -> Result<JsonResponse> {
        let request = self.http().get(self.url(broker, path)).timeout(GET_TIMEOUT);
        let reply = self.send(request, broker).await;
        reply.with_context(|| format!("GET {path} at {broker}"))
    }

    /// Sends a `POST` with a JSON body to any broker.
    pub async fn post(&self, path: &str, body: &Value) -> Result<JsonResponse> {
        self.send_mutation(path, |url| self.http().post(url).json(body))
            .await
    }

    /// Sends a `PATCH` with a JSON body to any broker.
    pub async fn patch(&self, path: &str, body: &Value) -> Result<JsonResponse> {
        self.send_mutation(path, |url| self.http().patch(url).json(body))
            .await
    }

    /// Sends a `DELETE` to any broker.
    pub async fn delete(&self, path: &str) -> Result<JsonResponse> {
        self.send_mutation(path, |url| self.http().delete(url))
            .await
    }

    /// Sends a non-idempotent request. Tries another broker only if connecting fails.
    async fn send_mutation(
        &self,
        path: &str,
        request: impl Fn(String) -> reqwest::RequestBuilder,
    ) -> Result<JsonResponse> {
        let mut last_error = None;
        for broker in self.brokers_by_preference() {
            let request = request(self.url(broker, path)).timeout(CHANGE_TIMEOUT);
            match self.send(request, broker).await {
                Err(error) if error.is_connect() => last_error = Some(error),
                reply => return reply.with_context(|| format!("{path} at {broker}")),
            }
        }
        let error = last_error.map_or_else(|| anyhow!("no broker was tried"), Into::into);
        Err(error.context(path.to_owned()))
    }

    async fn send(
        &self,
        request: reqwest::RequestBuilder,
        broker: &str,
    ) -> reqwest::Result<JsonResponse> {
        let reply = match request.send().await {
            Ok(response) => JsonResponse::read(response).await,
            Err(error) => Err(error),
        };
        if reply.is_err() {
            self.mark_unresponsive(broker);
        }
        reply
    }
}
