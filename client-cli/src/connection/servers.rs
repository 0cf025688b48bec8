//! [`Servers`]: the addresses of a cluster's brokers, and the one that the next request goes to.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use reqwest::header::RETRY_AFTER;
use reqwest::{Client, RequestBuilder, Response, StatusCode};
use trimaran_api::client::{BufferedResponse, CallError, TlsFailure, buffer_response};
use trimaran_api::controller::ClusterStatus;
use trimaran_api::paths;
use trimaran_types::{ClusterId, KafkaError};

use super::probes::{serves, serves_kafka};
use super::{Binding, BuildRequest, CALL_TIMEOUT, RequestError, ServerAddress};

/// The longest `Retry-After` that is honoured in full.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3600);
/// After a longer pause, a port forwarder may lead to another cluster without any request having failed.
const VERIFIED_PAUSE_MAX: Duration = Duration::from_millis(250);
/// The phrases that identify a broker's response to a client that is over its quota.
const QUOTA_PHRASES: [&str; 2] = ["the client exceeds its", "quota is exceeded"];

/// Stays with the server that responded last, so a healthy cluster needs only one connection.
#[derive(Debug)]
pub(super) struct Servers {
    http: Client,
    addresses: Vec<ServerAddress>,
    preferred: AtomicUsize,
    /// Whether a server has responded, which shows that the scheme is right.
    has_response: AtomicBool,
    binding: Option<Arc<Mutex<Binding>>>,
    /// For each address, the time of its last response, if it has reported the bound cluster since it was last unreachable.
    verified_at: Vec<Mutex<Option<Instant>>>,
}

impl Servers {
    /// Creates a client for these addresses, of which there must be at least one.
    pub(super) fn new(
        http: Client,
        addresses: Vec<ServerAddress>,
        binding: Option<Binding>,
    ) -> Self {
        Self {
            http,
            binding: binding.map(|binding| Arc::new(Mutex::new(binding))),
            verified_at: addresses.iter().map(|_| Mutex::new(None)).collect(),
            addresses,
            preferred: AtomicUsize::new(0),
            has_response: AtomicBool::new(false),
        }
    }

    /// Returns a client with the same credentials for other addresses.
    pub(super) fn with_addresses(&self, addresses: Vec<ServerAddress>) -> Self {
        Self {
            binding: self.binding.clone(),
            ..Self::new(self.http.clone(), addresses, None)
        }
    }

    /// Returns the addresses of all servers.
    pub(super) fn addresses(&self) -> &[ServerAddress] {
        &self.addresses
    }

    /// Sends one request to the preferred address. After a retriable error other than throttling,
    /// the next request goes to another address.
    ///
    /// After a TLS failure the other addresses are tried at once, because the certificate of a
    /// single broker may be at fault.
    pub(super) async fn try_once(
        &self,
        request: BuildRequest<'_>,
    ) -> Result<BufferedResponse, RequestError> {
        let mut tls_error = None;
        let mut untried = self.addresses.len();
        loop {
            let index = self.preferred.load(Ordering::Relaxed);
            let server = &self.addresses[index];
            let request = request(&self.http, &server.url());
            let error = match self.send_if_verified(request, index).await {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            if error.cause.is_retriable() && error.retry_after.is_none() {
                self.avoid(index);
            }
            if !error.is_unreachable() || (error.remedy.is_none() && tls_error.is_none()) {
                return Err(error);
            }
            let first = tls_error.take().unwrap_or(error);
            untried -= 1;
            if untried == 0 {
                return Err(first);
            }
            tls_error = Some(first);
        }
    }

    /// Moves on to the next address, if the one at `index` is still the preferred one.
    fn avoid(&self, index: usize) {
        if self.preferred.load(Ordering::Relaxed) == index {
            let next = (index + 1) % self.addresses.len();
            self.preferred.store(next, Ordering::Relaxed);
        }
    }

    async fn send_if_verified(
        &self,
        request: RequestBuilder,
        index: usize,
    ) -> Result<BufferedResponse, RequestError> {
        let (server, verified_at) = (&self.addresses[index], &self.verified_at[index]);
        verified_at
            .lock()
            .take_if(|time| time.elapsed() > VERIFIED_PAUSE_MAX);
        if let Some(binding) = self
            .binding
            .as_deref()
            .filter(|_| verified_at.lock().is_none())
        {
            match Box::pin(self.fetch_cluster_id(server)).await {
                Ok(Some(cluster_id)) => {
                    binding.lock().check(server, cluster_id)?;
                    *verified_at.lock() = Some(Instant::now());
                }
                // This controller belongs to no cluster yet.
                Ok(None) => {}
                // A broker that is not ready can still report why.
                Err(error)
                    if error.has_status(StatusCode::SERVICE_UNAVAILABLE) && is_read(&request) => {}
                Err(error)
                    if matches!(error.cause, CallError::Refused(_))
                        && !error.has_status(StatusCode::SERVICE_UNAVAILABLE) =>
                {
                    return Err(error);
                }
                Err(error) if error.is_unreachable() => return Err(error),
                // The request itself was not sent, so another server may take it.
                Err(error) => {
                    return Err(CallError::Unreachable {
                        address: server.url(),
                        cause: error.cause.to_string(),
                    }
                    .into());
                }
            }
        }
        let response = self.send(request, server).await;
        let is_broken =
            (response.as_ref()).is_err_and(|error| !matches!(error.cause, CallError::Refused(_)));
        let mut verified_at = verified_at.lock();
        *verified_at = verified_at.filter(|_| !is_broken).map(|_| Instant::now());
        response
    }

    async fn fetch_cluster_id(
        &self,
        server: &ServerAddress,
    ) -> Result<Option<ClusterId>, RequestError> {
        let request = self
            .http
            .get(format!("{}{}", server.url(), paths::CLUSTER))
            .timeout(CALL_TIMEOUT);
        let status: ClusterStatus = self.send(request, server).await?.json()?;
        Ok(status.cluster_id)
    }

    async fn send(
        &self,
        request: RequestBuilder,
        server: &ServerAddress,
    ) -> Result<BufferedResponse, RequestError> {
        let response = match request.send().await {
            Ok(response) => response,
            Err(error) => return Err(Box::pin(self.classify(&error, server)).await),
        };
        self.has_response.store(true, Ordering::Relaxed);
        let retry_after = retry_after(&response);
        let response = buffer_response(response, server.authority()).await;
        response.map_err(|cause| match cause {
            CallError::Refused(error) if demands_tls(&error) && !server.uses_tls() => {
                RequestError::tls_required(server)
            }
            CallError::Refused(error) if is_broker_limit(&error) => {
                CallError::Refused(error).into()
            }
            cause => RequestError {
                retry_after,
                ..cause.into()
            },
        })
    }

    /// Finds the cause of a request that got no response.
    async fn classify(&self, error: &reqwest::Error, server: &ServerAddress) -> RequestError {
        if let Some(failure) = TlsFailure::of(error) {
            return RequestError::tls(server, &failure);
        }
        let cause = CallError::of(error, server.authority());
        if error.is_timeout() || self.has_response.load(Ordering::Relaxed) {
            return cause.into();
        }
        // A server may close the connection without a response if it expects the other protocol.
        match (server.uses_tls(), &cause) {
            (true, CallError::Unreachable { .. }) if serves(server, "http").await => {
                RequestError::tls(server, &TlsFailure::NotTls)
            }
            (false, CallError::Broken { .. }) if serves(server, "https").await => {
                RequestError::tls_required(server)
            }
            (false, CallError::Broken { .. }) if serves_kafka(server).await => {
                RequestError::kafka_listener(server)
            }
            _ => cause.into(),
        }
    }
}

fn is_read(request: &RequestBuilder) -> bool {
    let copy = request.try_clone().and_then(|copy| copy.build().ok());
    copy.is_some_and(|copy| copy.method().is_safe())
}

/// Returns whether this is the response of a broker or a proxy to plaintext at its TLS port.
fn demands_tls(error: &trimaran_api::ApiError) -> bool {
    let phrases = ["use https://", "sent to HTTPS port", "to an HTTPS server"];
    error.status == StatusCode::BAD_REQUEST
        && phrases.iter().any(|it| error.body.message.contains(it))
}

/// Returns whether a broker has reached a limit of its own, such as that on its memory, rather than
/// a quota of the client. Its `Retry-After` is then only a default, and another broker may have room.
fn is_broker_limit(error: &trimaran_api::ApiError) -> bool {
    error.body.kafka_error == Some(KafkaError::ThrottlingQuotaExceeded)
        && !QUOTA_PHRASES
            .iter()
            .any(|phrase| error.body.message.contains(phrase))
}

/// Returns the delay that a response with status 429 asks for.
fn retry_after(response: &Response) -> Option<Duration> {
    if response.status() != StatusCode::TOO_MANY_REQUESTS {
        return None;
    }
    let seconds = response.headers().get(RETRY_AFTER)?.to_str().ok()?;
    Some(Duration::from_secs(seconds.parse().ok()?).min(RETRY_AFTER_MAX))
}
