//! [`Controllers`]: the quorum as its callers see it, a list of addresses of which some answer.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use http::HeaderMap;
use reqwest::{Client, RequestBuilder};
use serde::de::DeserializeOwned;
use trimaran_types::Backoff;

use super::{CallError, call_with_headers};

/// Calls any controller that answers; a follower forwards what only the active one can do.
///
/// Remembers which one answered last, so a healthy quorum costs one connection.
#[derive(Debug)]
pub struct Controllers {
    http: Client,
    addresses: Vec<String>,
    preferred: AtomicUsize,
}

/// Delays after each round in which every address failed.
const ROUND_BACKOFF: Backoff = Backoff::from_millis(50, 250);

impl Controllers {
    /// Over these `host:port` addresses; at least one.
    pub fn new(http: Client, addresses: Vec<String>) -> Self {
        Self {
            http,
            addresses,
            preferred: AtomicUsize::new(0),
        }
    }

    /// All addresses.
    pub fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// The address to try first now.
    pub fn preferred(&self) -> &str {
        let place = self.preferred.load(Ordering::Relaxed);
        self.addresses
            .get(place % self.addresses.len().max(1))
            .map_or("", String::as_str)
    }

    /// Prefers another address from now on, if `failed` is still the preferred one.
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

    /// The pooled client, for calls that do not fit [`Controllers::call`].
    pub fn http(&self) -> &Client {
        &self.http
    }

    /// One try at the preferred address; on failure the next try goes elsewhere.
    ///
    /// `request` gets the client and the base URL (`http://host:port`).
    pub async fn try_once<T: DeserializeOwned>(
        &self,
        request: impl Fn(&Client, &str) -> RequestBuilder,
    ) -> Result<T, CallError> {
        let (_, answer) = self.try_once_with_headers(request).await?;
        Ok(answer)
    }

    /// The same, with the answer's headers.
    pub async fn try_once_with_headers<T: DeserializeOwned>(
        &self,
        request: impl Fn(&Client, &str) -> RequestBuilder,
    ) -> Result<(HeaderMap, T), CallError> {
        let address = self.preferred().to_owned();
        let answer =
            call_with_headers(request(&self.http, &format!("http://{address}")), &address).await;
        if let Err(error) = &answer
            && error.is_retriable()
        {
            self.avoid(&address);
        }
        answer
    }

    /// Tries every controller in turn until one answers, the refusal is final, or `timeout` ends.
    ///
    /// Only for requests that may be carried out twice.
    ///
    /// # Errors
    /// The last error met.
    pub async fn call<T: DeserializeOwned>(
        &self,
        timeout: Duration,
        request: impl Fn(&Client, &str) -> RequestBuilder,
    ) -> Result<T, CallError> {
        let deadline = tokio::time::Instant::now() + timeout;
        let mut tries = 0_usize;
        let mut backoff = ROUND_BACKOFF;
        loop {
            match self.try_once(&request).await {
                Err(error) if error.is_retriable() && tokio::time::Instant::now() < deadline => {
                    tries += 1;
                    if tries.is_multiple_of(self.addresses.len().max(1)) {
                        tokio::time::sleep(backoff.next_delay()).await;
                    }
                }
                answer => return answer,
            }
        }
    }
}
