//! [`Servers`]: the addresses of a cluster's brokers, and the one that the next request goes to.

use std::sync::atomic::{AtomicUsize, Ordering};

use reqwest::header::HeaderMap;
use reqwest::{Client, RequestBuilder};
use serde::de::DeserializeOwned;
use trimaran_api::client::{CallError, call_with_headers};

/// Stays with the server that responded last, so a healthy cluster needs only one connection.
#[derive(Debug)]
pub(crate) struct Servers {
    http: Client,
    addresses: Vec<String>,
    preferred: AtomicUsize,
}

impl Servers {
    /// Creates a client for these `host:port` addresses, of which there must be at least one.
    pub(crate) fn new(http: Client, addresses: Vec<String>) -> Self {
        Self {
            http,
            addresses,
            preferred: AtomicUsize::new(0),
        }
    }

    /// Returns the addresses of all servers.
    pub(crate) fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// Returns the address that the next request tries first.
    fn preferred(&self) -> &str {
        let index = self.preferred.load(Ordering::Relaxed);
        self.addresses
            .get(index % self.addresses.len().max(1))
            .map_or("", String::as_str)
    }

    /// Moves on to the next address, if `failed` is still the preferred one.
    fn avoid(&self, failed: &str) {
        if self.preferred() == failed {
            self.preferred.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Sends one request to the preferred address. After a retriable error, the next request goes
    /// to another address.
    ///
    /// `request` receives the client and the base URL (`http://host:port`).
    pub(crate) async fn try_once<T: DeserializeOwned>(
        &self,
        request: impl Fn(&Client, &str) -> RequestBuilder,
    ) -> Result<T, CallError> {
        let (_, response) = self.try_once_with_headers(request).await?;
        Ok(response)
    }

    /// Sends one request as `try_once` does, and also returns the response headers.
    pub(crate) async fn try_once_with_headers<T: DeserializeOwned>(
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
}
