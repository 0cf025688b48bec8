//! [`Connection`]: an HTTP client that fails over between the brokers of a cluster.
//!
//! `options` and `target` select the servers and the credentials, `servers` sends one request, and
//! this module retries.

mod binding;
mod credentials;
mod options;
mod probes;
mod request_error;
mod server_address;
mod servers;
mod target;

use std::time::Duration;

use futures_util::future::BoxFuture;
use reqwest::{Client, RequestBuilder, StatusCode, Url};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;
use trimaran_api::client::{
    BufferedResponse, CallError, ClientError, ClientSecurity, secure_http_client,
};
use trimaran_api::rest::{ClusterData, ResourceList};
use trimaran_types::{ClusterId, KafkaError};

pub(crate) use binding::Binding;
pub(crate) use credentials::{Credentials, Login, Material};
pub(crate) use options::ConnectionOptions;
pub(crate) use request_error::{NOT_AUTHORIZED, RequestError};
pub(crate) use server_address::{Scheme, ServerAddress};
pub(crate) use target::{Overrides, Target};

use crate::failure::{Failure, Result};
use crate::output::notice;
use servers::Servers;

/// Builds the request of one attempt from the client and a server's base URL.
type BuildRequest<'a> = &'a (dyn Fn(&Client, &str) -> RequestBuilder + Sync);

/// How long to wait for a connection, including its TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout of one request, in addition to any long-poll wait that it specifies.
const CALL_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a read is retried after retriable errors.
const READ_RETRY_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of a mutating request. It is long because topic creation waits until the partition
/// leaders are serving.
pub(crate) const MUTATION_TIMEOUT: Duration = Duration::from_secs(45);
/// Pause between rounds over all servers.
const ROUND_PAUSE: Duration = Duration::from_millis(100);
/// How often a read waits for a `Retry-After`. Concurrent reads share one quota, so a read may be
/// throttled several times before it succeeds.
const READ_THROTTLES_MAX: usize = 60;
/// How often a mutating request waits for a `Retry-After`.
const MUTATION_THROTTLES_MAX: usize = 3;
/// A `Retry-After` of at least this duration is reported to the user.
const THROTTLE_NOTICE_DELAY: Duration = Duration::from_secs(3);

/// Sends requests to the brokers' client listeners, preferring the broker that responded last.
#[derive(Debug)]
pub(crate) struct Connection {
    servers: Servers,
    target: Target,
    /// The name and value of a header that is added to reads.
    read_header: Option<(&'static str, &'static str)>,
}

impl Connection {
    /// Creates a connection to the servers of `target`, of which there must be at least one. It
    /// reads the credentials, and may prompt for a password.
    pub(crate) fn to_target(target: &Target) -> Result<Self> {
        Ok(Self {
            servers: Servers::new(
                http_client(target)?,
                target.servers.clone(),
                target.binding.clone(),
            ),
            target: target.clone(),
            read_header: None,
        })
    }

    /// Adds a header to the requests of [`Connection::read_undecoded`] and of its callers.
    pub(crate) fn with_read_header(mut self, name: &'static str, value: &'static str) -> Self {
        self.read_header = Some((name, value));
        self
    }

    /// Creates a plaintext connection to one or more `host:port` addresses.
    #[cfg(test)]
    pub(crate) fn open(addresses: Vec<String>) -> Result<Self> {
        let servers = addresses.into_iter();
        Self::to_target(&Target {
            servers: servers
                .map(|it| ServerAddress::from_authority(&it))
                .collect(),
            ..Target::default()
        })
    }

    /// Returns a connection that prefers the server at `index`, modulo the number of servers.
    pub(crate) fn starting_at(&self, index: usize) -> Self {
        let mut addresses = self.addresses().to_vec();
        let first = index % addresses.len();
        addresses.rotate_left(first);
        self.with_addresses(addresses)
    }

    /// Returns a connection to the broker at `host:port`, an address that the cluster may have
    /// reported. It has this connection's credentials only if the broker is one of its servers.
    pub(crate) fn to_broker(&self, authority: &str) -> Result<Self> {
        let address = ServerAddress::from_authority(authority);
        if let Some(own) = self.addresses().iter().find(|own| address.matches(own)) {
            return Ok(self.with_addresses(vec![own.clone()]));
        }
        let scheme = self.addresses().first().map(ServerAddress::scheme);
        Self::to_target(&Target {
            servers: vec![address.with_default_scheme(scheme.unwrap_or(Scheme::Http))],
            authorities: self.target.authorities.clone(),
            ..Target::default()
        })
    }

    /// Returns one connection for each server, in the order of [`Connection::addresses`].
    pub(crate) fn to_each_server(&self) -> impl Iterator<Item = Self> {
        let addresses = self.addresses().iter();
        addresses.map(|address| self.with_addresses(vec![address.clone()]))
    }

    fn with_addresses(&self, addresses: Vec<ServerAddress>) -> Self {
        Self {
            servers: self.servers.with_addresses(addresses),
            target: self.target.clone(),
            read_header: self.read_header,
        }
    }

    /// Returns the address of every server.
    pub(crate) fn addresses(&self) -> &[ServerAddress] {
        self.servers.addresses()
    }

    /// Sends one request to the preferred server without retrying. After a failure, the next
    /// request uses another server.
    pub(crate) async fn try_once<T: DeserializeOwned>(
        &self,
        request: impl Fn(&Client, &str) -> RequestBuilder + Sync,
    ) -> Result<T, RequestError> {
        Ok(self.try_once_undecoded(&request).await?.json()?)
    }

    /// Sends one request as [`Connection::try_once`] does, but does not decode the response. The
    /// future is boxed to keep it out of the future of every command.
    pub(crate) fn try_once_undecoded<'a>(
        &'a self,
        request: BuildRequest<'a>,
    ) -> BoxFuture<'a, Result<BufferedResponse, RequestError>> {
        Box::pin(async move {
            let response = self.servers.try_once(request).await;
            response.map_err(|error| error.with_access_remedy(&self.target))
        })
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
    ) -> Result<T, RequestError> {
        let response = self.read_undecoded(path, query, wait, accept).await?;
        Ok(response.json()?)
    }

    /// Sends a `GET` with an optional `Accept` header, and returns the response headers and body.
    /// Errors are returned unconverted.
    pub(crate) async fn read_undecoded(
        &self,
        path: &str,
        query: &[(&str, String)],
        wait: Duration,
        accept: Option<&str>,
    ) -> Result<BufferedResponse, RequestError> {
        let request = |http: &Client, base: &str| {
            let mut request = http
                .get(url(base, path))
                .query(query)
                .timeout(CALL_TIMEOUT.saturating_add(wait));
            if let Some(accept) = accept {
                request = request.header(reqwest::header::ACCEPT, accept);
            }
            if let Some((name, value)) = self.read_header {
                request = request.header(name, value);
            }
            request
        };
        self.send_with_retries(&request).await
    }

    /// Sends a `POST` that changes nothing, and returns errors unconverted.
    pub(crate) async fn read_with_body<B: Serialize + Sync, T: DeserializeOwned>(
        &self,
        path: &str,
        body: &B,
    ) -> Result<T, RequestError> {
        let request =
            |http: &Client, base: &str| http.post(url(base, path)).timeout(CALL_TIMEOUT).json(body);
        Ok(self.send_with_retries(&request).await?.json()?)
    }

    /// Sends an idempotent mutating request, retrying it like a read.
    pub(crate) async fn send_idempotent<B, T>(
        &self,
        method: reqwest::Method,
        path: &str,
        body: &B,
    ) -> Result<T>
    where
        B: Serialize + Sync + ?Sized,
        T: DeserializeOwned,
    {
        self.send_idempotent_with_query(method, path, &[], Some(body))
            .await
    }

    /// Sends a request as [`Connection::send_idempotent`] does, with `query` and an optional body.
    pub(crate) async fn send_idempotent_with_query<B, T>(
        &self,
        method: reqwest::Method,
        path: &str,
        query: &[(&str, String)],
        body: Option<&B>,
    ) -> Result<T>
    where
        B: Serialize + Sync + ?Sized,
        T: DeserializeOwned,
    {
        let request = |http: &Client, base: &str| {
            let request = http.request(method.clone(), url(base, path));
            let request = request.query(query).timeout(CALL_TIMEOUT);
            match body {
                Some(body) => request.json(body),
                None => request,
            }
        };
        let response = self.send_with_retries(&request).await?;
        Ok(response.json().map_err(RequestError::from)?)
    }

    /// Sends a request that may take effect more than once, and retries it like a read.
    pub(crate) async fn send_with_retries(
        &self,
        request: BuildRequest<'_>,
    ) -> Result<BufferedResponse, RequestError> {
        let mut deadline = Instant::now() + READ_RETRY_TIMEOUT;
        let (mut tries, mut unreachable, mut throttles) = (0_usize, 0_usize, 0_usize);
        loop {
            let response = self.try_once_undecoded(request).await;
            let Err(error) = response else {
                return response;
            };
            if let Some(delay) = error.retry_after {
                if throttles == READ_THROTTLES_MAX {
                    return Err(error);
                }
                throttles += 1;
                wait_for_quota(&error, delay).await;
                deadline = Instant::now() + READ_RETRY_TIMEOUT;
                continue;
            }
            tries += 1;
            unreachable += usize::from(error.is_unreachable());
            let is_round_over = tries.is_multiple_of(self.servers.addresses().len().max(1));
            let all_unreachable = is_round_over && unreachable == tries;
            if !error.is_transient() || all_unreachable || Instant::now() >= deadline {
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
        B: Serialize + Sync + ?Sized,
        T: DeserializeOwned,
    {
        self.send_mutation_with_query(method, path, &[], body).await
    }

    /// Like [`Self::send_mutation`], with query parameters.
    pub(crate) async fn send_mutation_with_query<B, T>(
        &self,
        method: reqwest::Method,
        path: &str,
        query: &[(&str, String)],
        body: Option<&B>,
    ) -> Result<T>
    where
        B: Serialize + Sync + ?Sized,
        T: DeserializeOwned,
    {
        let request = |http: &Client, base: &str| {
            let request = http.request(method.clone(), url(base, path)).query(query);
            match body {
                Some(body) => request.json(body),
                None => request,
            }
        };
        let response = self.send_at_most_once(&request, MUTATION_TIMEOUT).await?;
        Ok(response.json().map_err(RequestError::from)?)
    }

    /// Sends a `POST` as [`Connection::send_mutation`] does, but with its own timeout, and returns
    /// errors unconverted.
    pub(crate) async fn post_at_most_once<B: Serialize + Sync, T: DeserializeOwned>(
        &self,
        path: &str,
        body: &B,
        timeout: Duration,
    ) -> Result<T, RequestError> {
        let request = |http: &Client, base: &str| http.post(url(base, path)).json(body);
        Ok(self.send_at_most_once(&request, timeout).await?.json()?)
    }

    /// Sends a `DELETE` with `query`, as [`Connection::send_mutation`] does.
    pub(crate) async fn delete_matching<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &[(&str, String)],
    ) -> Result<T> {
        let request = |http: &Client, base: &str| http.delete(url(base, path)).query(query);
        let response = self.send_at_most_once(&request, MUTATION_TIMEOUT).await?;
        Ok(response.json().map_err(RequestError::from)?)
    }

    async fn send_at_most_once(
        &self,
        request: BuildRequest<'_>,
        timeout: Duration,
    ) -> Result<BufferedResponse, RequestError> {
        let request = |http: &Client, base: &str| request(http, base).timeout(timeout);
        let (mut tries, mut throttles) = (0_usize, 0_usize);
        loop {
            let error = match self.try_once_undecoded(&request).await {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            match error.retry_after {
                Some(delay) if throttles < MUTATION_THROTTLES_MAX => {
                    throttles += 1;
                    wait_for_quota(&error, delay).await;
                }
                _ if had_no_effect(&error.cause) && tries + 1 < self.addresses().len() => {
                    tries += 1
                }
                _ => return Err(error),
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

/// Creates an HTTP client with the trusted CAs and the credentials of `target`.
pub(crate) fn http_client(target: &Target) -> Result<Client> {
    let uses_tls = target.servers.iter().any(ServerAddress::uses_tls);
    let authorities = target.authorities.as_ref().filter(|_| uses_tls);
    let certificate = target.credentials.certificate.as_ref().filter(|_| uses_tls);
    let login = target.credentials.login.as_ref();
    let security = ClientSecurity {
        ca_pem: authorities.map(Material::read).transpose()?,
        system_roots: uses_tls,
        identity_pem: certificate.map(Material::read).transpose()?,
        authorization: login.map(Login::authorization).transpose()?,
    };
    let location =
        |material: Option<&Material>| material.map(Material::location).unwrap_or_default();
    secure_http_client(CONNECT_TIMEOUT, &security).map_err(|error| match error {
        ClientError::Authority => Failure::failed(format!(
            "cannot use the CA file {}: {error}",
            location(authorities)
        )),
        ClientError::Identity => Failure::failed(format!(
            "cannot use the client certificate {}: {error}",
            location(certificate)
        ))
        .try_next("cat KEY_FILE CERTIFICATE_FILE > FILE, or: trimaran certs create-client NAME"),
        ClientError::Authorization => Failure::failed(format!("cannot use the token: {error}")),
        ClientError::Build(_) if uses_tls => Failure::failed(format!("cannot set up TLS: {error}"))
            .try_next("check the files in --ca-file and --cert-file"),
        ClientError::Build(_) => Failure::failed(format!("cannot create an HTTP client: {error}")),
    })
}

/// Waits for the `Retry-After` of a throttled request, and reports a long wait.
async fn wait_for_quota(error: &RequestError, delay: Duration) {
    if delay >= THROTTLE_NOTICE_DELAY {
        notice(&format!("waiting {} s: {}", delay.as_secs(), error.cause));
    }
    tokio::time::sleep(delay.max(ROUND_PAUSE)).await;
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
fn is_not_found(error: &RequestError) -> bool {
    error.has_status(StatusCode::NOT_FOUND)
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
    let mut escaped = url.path().trim_end_matches('/').to_owned();
    for segment in path.split('/').filter(|it| !matches!(*it, "" | "." | "..")) {
        escaped.push('/');
        // URLs allow characters such as `;` and `+` in a path, but Java's servers interpret them.
        for byte in segment.replace("%2F", "/").replace("%25", "%").bytes() {
            match byte.is_ascii_alphanumeric() || b"-._~:".contains(&byte) {
                true => escaped.push(byte.into()),
                false => escaped += &format!("%{byte:02X}"),
            }
        }
    }
    url.set_path(&escaped);
    url.into()
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::task::JoinHandle;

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

    /// Starts a server that sends `responses` in order, one per connection. Its task returns the
    /// first bytes of each request.
    async fn server(responses: &'static [&'static str]) -> (String, JoinHandle<Vec<String>>) {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let task = tokio::spawn(async move {
            let mut requests = Vec::new();
            for response in responses {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut request = vec![0; 8192];
                let length = stream.read(&mut request).await.unwrap();
                requests.push(String::from_utf8_lossy(&request[..length]).into_owned());
                stream.write_all(response.as_bytes()).await.unwrap();
            }
            requests
        });
        (address, task)
    }

    fn connect_as_alice(url: &str) -> Connection {
        let login = Login::Password {
            user: "alice".to_owned(),
            password: Some(Material::inline("secret")),
        };
        let mut target = Target {
            servers: vec![url.parse().unwrap()],
            ..Target::default()
        };
        target.credentials.login = Some(login);
        Connection::to_target(&target).unwrap()
    }

    const OK: &str = "HTTP/1.1 200 X\r\nconnection: close\r\n\r\n7";

    #[tokio::test]
    async fn rejected_login_names_the_remedy() {
        let (address, _server) = server(&["HTTP/1.1 401 X\r\nconnection: close\r\n\r\n"]).await;
        let failure = connect_as_alice(&address).get::<u8>("x", &[]).await;
        let failure = failure.unwrap_err();
        assert!(failure.is_permanent());
        assert!(failure.text().ends_with("trimaran user password alice"));
    }

    #[tokio::test]
    async fn read_waits_for_retry_after() {
        const THROTTLED: &str = "HTTP/1.1 429 X\r\nretry-after: 1\r\nconnection: close\r\n\r\n";
        let (address, _server) = server(&[THROTTLED, OK]).await;
        let started = Instant::now();
        assert_eq!(connect_as_alice(&address).get("x", &[]).await, Ok(7_u8));
        assert!(started.elapsed() >= Duration::from_secs(1));
    }

    #[tokio::test]
    async fn read_leaves_a_broker_that_is_at_its_own_limit_but_not_at_a_quota() {
        const AT_LIMIT: &str = "HTTP/1.1 429 X\r\nretry-after: 0\r\nconnection: close\r\n\r\n\
            {\"error_code\":42901,\"message\":\"x\",\"retriable\":true,\
            \"kafka_error\":\"THROTTLING_QUOTA_EXCEEDED\"}";
        const AT_QUOTA: &str = "HTTP/1.1 429 X\r\nretry-after: 0\r\nconnection: close\r\n\r\n\
            {\"error_code\":42901,\"message\":\"the client exceeds its x quota\",\
            \"retriable\":true,\"kafka_error\":\"THROTTLING_QUOTA_EXCEEDED\"}";
        const OTHER: &str = "HTTP/1.1 200 X\r\nconnection: close\r\n\r\n8";
        for (responses, expected) in [(&[AT_LIMIT, OK], 8_u8), (&[AT_QUOTA, OK], 7)] {
            let (first, _first_server) = server(responses).await;
            let (second, _second_server) = server(&[OTHER]).await;
            let connection = Connection::open(vec![first, second]).unwrap();
            assert_eq!(connection.get("x", &[]).await, Ok(expected));
        }
    }

    #[tokio::test]
    async fn https_to_a_plaintext_server_suggests_http_without_sending_the_login() {
        // The first server responds to the handshake in plaintext, and the second one closes.
        for responses in [&[OK][..], &["", OK][..]] {
            let (address, server) = server(responses).await;
            let connection = connect_as_alice(&format!("https://{address}"));
            let text = connection.get::<u8>("x", &[]).await.unwrap_err().text();
            assert!(
                text.ends_with(&format!("--server http://{address}")),
                "{text}"
            );
            assert!(!server.await.unwrap().concat().contains("authorization"));
        }
    }

    #[tokio::test]
    async fn read_header_is_sent() {
        let (address, server) = server(&[OK]).await;
        let connection = connect_as_alice(&address).with_read_header("X-Extra", "true");
        assert_eq!(connection.get("x", &[]).await, Ok(7_u8));
        assert!(server.await.unwrap()[0].contains("x-extra: true"));
    }

    #[tokio::test]
    async fn http_to_a_tls_server_suggests_https() {
        const FATAL_ALERT: &str = "\x15\x03\x03\x00\x02\x02\x28";
        let (address, _server) = server(&["", FATAL_ALERT]).await;
        let failure = connect_as_alice(&address).get::<u8>("x", &[]).await;
        let text = failure.unwrap_err().text();
        assert!(
            text.contains(&format!("--server https://{address}")),
            "{text}"
        );
    }

    #[tokio::test]
    async fn reported_broker_gets_the_login_only_if_it_is_a_configured_server() {
        let (configured, configured_server) = server(&[OK]).await;
        let (other, other_server) = server(&[OK]).await;
        let connection = connect_as_alice(&configured);
        for address in [configured, other] {
            let broker = connection.to_broker(&address).unwrap();
            assert_eq!(broker.get("x", &[]).await, Ok(7_u8));
        }
        let header = "authorization: Basic YWxpY2U6c2VjcmV0";
        assert!(configured_server.await.unwrap()[0].contains(header));
        assert!(!other_server.await.unwrap()[0].contains("authorization"));
    }
}
