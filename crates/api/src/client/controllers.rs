//! [`Controllers`]: a client for the controller quorum, which fails over between the controllers' addresses.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use http::HeaderMap;
use reqwest::{Client, RequestBuilder};
use serde::de::DeserializeOwned;
use trimaran_types::Backoff;

use super::{CallError, call_with_headers};

/// Sends requests to any controller that responds. A follower forwards those that only the active
/// controller can handle.
///
/// It remembers which controller responded last, so a healthy quorum needs only one connection.
#[derive(Debug)]
pub struct Controllers {
    http: Client,
    addresses: Vec<String>,
    preferred: AtomicUsize,
}

/// Delays after each round in which every address failed.
const ROUND_BACKOFF: Backoff = Backoff::from_millis(50, 250);

impl Controllers {
    /// Creates a client for these `host:port` addresses, of which there must be at least one.
    pub fn new(http: Client, addresses: Vec<String>) -> Self {
        Self {
            http,
            addresses,
            preferred: AtomicUsize::new(0),
        }
    }

    /// Returns the addresses of all controllers.
    pub fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// Returns the address that the next request tries first.
    pub fn preferred(&self) -> &str {
        let index = self.preferred.load(Ordering::Relaxed);
        self.addresses
            .get(index % self.addresses.len().max(1))
            .map_or("", String::as_str)
    }

    /// Moves on to the next address, if `failed` is still the preferred one.
    pub fn avoid(&self, failed: &str) {
        if self.preferred() == failed {
            self.preferred.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Tries `address` first from now on, if it is one of the addresses.
    pub fn prefer(&self, address: &str) {
        if let Some(index) = self.addresses.iter().position(|it| it == address) {
            self.preferred.store(index, Ordering::Relaxed);
        }
    }

    /// Returns the pooled HTTP client, for requests that do not fit [`Controllers::call`].
    pub fn http(&self) -> &Client {
        &self.http
    }

    /// Sends one request to the preferred address. After a retriable error, the next request goes
    /// to another address.
    ///
    /// `request` receives the client and the base URL (`http://host:port`).
    pub async fn try_once<T: DeserializeOwned>(
        &self,
        request: impl Fn(&Client, &str) -> RequestBuilder,
    ) -> Result<T, CallError> {
        let (_, response) = self.try_once_with_headers(request).await?;
        Ok(response)
    }

    /// Sends one request as `try_once` does, and also returns the response headers.
    pub async fn try_once_with_headers<T: DeserializeOwned>(
        &self,
        request: impl Fn(&Client, &str) -> RequestBuilder,
    ) -> Result<(HeaderMap, T), CallError> {
        let address = self.preferred().to_owned();
        let result =
            call_with_headers(request(&self.http, &format!("http://{address}")), &address).await;
        if let Err(error) = &result
            && error.is_retriable()
        {
            self.avoid(&address);
        }
        result
    }

    /// Tries the controllers in turn until one responds, an error is not retriable, or `timeout`
    /// expires.
    ///
    /// Use it only for requests that are safe to execute twice.
    ///
    /// # Errors
    /// Returns the last error.
    pub async fn call<T: DeserializeOwned>(
        &self,
        timeout: Duration,
        request: impl Fn(&Client, &str) -> RequestBuilder,
    ) -> Result<T, CallError> {
        let deadline = tokio::time::Instant::now() + timeout;
        let mut attempts = 0_usize;
        let mut backoff = ROUND_BACKOFF;
        loop {
            match self.try_once(&request).await {
                Err(error) if error.is_retriable() && tokio::time::Instant::now() < deadline => {
                    attempts += 1;
                    if attempts.is_multiple_of(self.addresses.len().max(1)) {
                        tokio::time::sleep(backoff.next_delay()).await;
                    }
                }
                result => return result,
            }
        }
    }
}
