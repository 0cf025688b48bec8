//! [`Connection`]: an HTTP client that fails over between the brokers of a cluster.

use std::time::Duration;

use reqwest::header::HeaderMap;
use reqwest::{Client, RequestBuilder, Url};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;
use trimaran_api::client::{CallError, http_client};
use trimaran_api::rest::{ClusterData, ResourceList};
use trimaran_types::{ClusterId, KafkaError};

use crate::failure::{Failure, Result};
use crate::servers::Servers;

/// How long to wait for a TCP connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout of one request, in addition to any long-poll wait that it specifies.
const CALL_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a read is retried after retriable errors.
const READ_RETRY_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of a mutating request. It is long because topic creation waits until the partition
/// leaders are serving.
const MUTATION_TIMEOUT: Duration = Duration::from_secs(45);
/// Pause between rounds over all servers.
const ROUND_PAUSE: Duration = Duration::from_millis(100);

/// Sends requests to the brokers' client listeners, preferring the broker that responded last.
#[derive(Debug)]
pub(crate) struct Connection {
    servers: Servers,
}

impl Connection {
    /// Creates a connection to one or more `host:port` addresses.
    pub(crate) fn open(addresses: Vec<String>) -> Result<Self> {
        let http = http_client(CONNECT_TIMEOUT)
            .map_err(|error| Failure::failed(format!("cannot create an HTTP client: {error}")))?;
        Ok(Self {
            servers: Servers::new(http, addresses),
        })
    }

    /// Returns a connection that prefers the server at `index`, modulo the number of servers.
    pub(crate) fn starting_at(&self, index: usize) -> Result<Self> {
        let mut addresses = self.servers.addresses().to_vec();
        let first = index % addresses.len().max(1);
        addresses.rotate_left(first);
        Self::open(addresses)
    }

    /// Returns the `host:port` address of every server.
    pub(crate) fn addresses(&self) -> &[String] {
        self.servers.addresses()
    }

    /// Sends one request to the preferred server without retrying. After a failure, the next
    /// request uses another server.
    pub(crate) async fn try_once<T: DeserializeOwned>(
        &self,
        request: impl Fn(&Client, &str) -> RequestBuilder,
    ) -> Result<T, CallError> {
        self.servers.try_once(request).await
    }

    /// Sends a `GET` for `path`, which is given unescaped, with `query`.
    pub(crate) async fn get<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &[(&str, String)],
    ) -> Result<T> {
        self.long_poll(path, query, Duration::ZERO).await
    }

    /// Sends a `GET` as [`Connection::get`] does, but returns `None` for a 404, which includes a
    /// route that a controller or a broker of an earlier release does not have.
    pub(crate) async fn get_optional<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &[(&str, String)],
    ) -> Result<Option<T>> {
        match self.read(path, query, Duration::ZERO, None).await {
            Ok(response) => Ok(Some(response)),
            Err(error) if is_not_found(&error) => Ok(None),
            Err(error) => Err(Failure::from_read_error(&error)),
        }
    }

    /// Sends a `GET` as a long poll that may take up to `wait`. See [`Connection::get`].
    pub(crate) async fn long_poll<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &[(&str, String)],
        wait: Duration,
    ) -> Result<T> {
        let response = self.read(path, query, wait, None).await;
        response.map_err(|error| Failure::from_read_error(&error))
    }

    /// Sends a `GET` with an optional `Accept` header, and returns errors unconverted.
    pub(crate) async fn read<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &[(&str, String)],
        wait: Duration,
        accept: Option<&str>,
    ) -> Result<T, CallError> {
        let (_, response) = self.read_with_headers(path, query, wait, accept).await?;
        Ok(response)
    }

    /// Sends a `GET` with an optional `Accept` header, and returns the response headers and body.
    /// Errors are returned unconverted.
    pub(crate) async fn read_with_headers<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &[(&str, String)],
        wait: Duration,
        accept: Option<&str>,
    ) -> Result<(HeaderMap, T), CallError> {
        let request = |http: &Client, base: &str| {
            let mut request = http
                .get(url(base, path))
                .query(query)
                .timeout(CALL_TIMEOUT.saturating_add(wait));
            if let Some(accept) = accept {
                request = request.header(reqwest::header::ACCEPT, accept);
            }
            request
        };
        self.send_with_retries(request).await
    }

    /// Sends an idempotent mutating request, retrying it like a read.
    pub(crate) async fn send_idempotent<B, T>(
        &self,
        method: reqwest::Method,
        path: &str,
        body: &B,
    ) -> Result<T>
    where
        B: Serialize + ?Sized,
        T: DeserializeOwned,
    {
        let request = |http: &Client, base: &str| {
            let request = http.request(method.clone(), url(base, path));
            request.timeout(CALL_TIMEOUT).json(body)
        };
        let (_, response) = self.send_with_retries(request).await?;
        Ok(response)
    }

    async fn send_with_retries<T: DeserializeOwned>(
        &self,
        request: impl Fn(&Client, &str) -> RequestBuilder,
    ) -> Result<(HeaderMap, T), CallError> {
        let deadline = Instant::now() + READ_RETRY_TIMEOUT;
        let mut tries = 0_usize;
        let mut unreachable = 0_usize;
        loop {
            let response = self.servers.try_once_with_headers(&request).await;
            let Err(error) = response else {
                return response;
            };
            tries += 1;
            unreachable += usize::from(matches!(error, CallError::Unreachable { .. }));
            let is_round_over = tries.is_multiple_of(self.servers.addresses().len().max(1));
            let all_unreachable = is_round_over && unreachable == tries;
            let is_final = !error.is_retriable() || is_not_found(&error);
            if is_final || all_unreachable || Instant::now() >= deadline {
                return Err(error);
            }
            if is_round_over {
                tokio::time::sleep(ROUND_PAUSE).await;
            }
        }
    }

    /// Sends a mutating request. Fails over to another server only if the request certainly had no
    /// effect.
    pub(crate) async fn send_mutation<B, T>(
        &self,
        method: reqwest::Method,
        path: &str,
        body: Option<&B>,
    ) -> Result<T>
    where
        B: Serialize + ?Sized,
        T: DeserializeOwned,
    {
        let mut tries = 0_usize;
        loop {
            let response = self
                .try_once(|http, base| {
                    let request = http
                        .request(method.clone(), url(base, path))
                        .timeout(MUTATION_TIMEOUT);
                    match body {
                        Some(body) => request.json(body),
                        None => request,
                    }
                })
                .await;
            tries += 1;
            match response {
                Err(error) if had_no_effect(&error) && tries < self.servers.addresses().len() => {}
                response => return response.map_err(Into::into),
            }
        }
    }

    /// Fetches the cluster id.
    pub(crate) async fn cluster_id(&self) -> Result<ClusterId> {
        let clusters: ResourceList<ClusterData> = self.get("v3/clusters", &[]).await?;
        clusters
            .data
            .first()
            .map(|cluster| cluster.cluster_id)
            .ok_or_else(|| Failure::failed("the broker has not joined a cluster yet"))
    }
}

/// Returns whether the server was unreachable, or reported that it is unavailable and wrote
/// nothing.
fn had_no_effect(error: &CallError) -> bool {
    match error {
        CallError::Unreachable { .. } => true,
        CallError::Refused(api_error) => {
            let outcome = api_error
                .body
                .details
                .as_ref()
                .and_then(|details| details.get("outcome"));
            api_error.body.kafka_error == Some(KafkaError::BrokerNotAvailable)
                && outcome.is_some_and(|outcome| outcome == "nothing-written")
        }
        _ => false,
    }
}

/// Returns whether the error is a 404, which is final here although Kafka classifies it as
/// retriable.
fn is_not_found(error: &CallError) -> bool {
    matches!(error, CallError::Refused(api_error) if api_error.status == reqwest::StatusCode::NOT_FOUND)
}

/// Escapes a name so that [`Connection`] treats it as a single path segment.
pub(crate) fn escape_segment(name: &str) -> String {
    name.replace('%', "%25").replace('/', "%2F")
}

/// Appends `path` to `base`, escaping each segment so that user input cannot alter the URL
/// structure.
fn url(base: &str, path: &str) -> String {
    let Ok(mut url) = Url::parse(base) else {
        return format!("{base}/{path}");
    };
    if let Ok(mut segments) = url.path_segments_mut() {
        let input_segments = path.split('/').filter(|segment| !segment.is_empty());
        let input_segments =
            input_segments.map(|segment| segment.replace("%2F", "/").replace("%25", "%"));
        segments.clear().extend(input_segments);
    }
    url.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_segments_are_escaped() {
        let base = "http://127.0.0.1:8082";
        assert_eq!(url(base, "/v1/quorum"), "http://127.0.0.1:8082/v1/quorum");
        assert_eq!(
            url(base, "a b/c?d#e"),
            "http://127.0.0.1:8082/a%20b/c%3Fd%23e"
        );
        assert_eq!(url(base, "v1//x/"), "http://127.0.0.1:8082/v1/x");
        let group = escape_segment("a/b %2F");
        assert_eq!(url(base, &group), "http://127.0.0.1:8082/a%2Fb%20%252F");
    }

    #[tokio::test]
    async fn request_fails_immediately_if_all_servers_are_unreachable() {
        let free = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = free.local_addr().unwrap().to_string();
        drop(free);
        let connection = Connection::open(vec![address.clone(), address]).unwrap();
        let failure = connection.get::<()>("v1/quorum", &[]).await.unwrap_err();
        assert!(
            failure.message().starts_with("cannot reach 127.0.0.1:"),
            "{failure:?}"
        );
    }
}
