//! [`get_document`]: fetches a small document from a server outside the cluster, such as the keys of
//! an identity provider.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use futures_util::StreamExt as _;
use http::header::{ACCEPT, AUTHORIZATION, HOST, LOCATION, PROXY_AUTHORIZATION, USER_AGENT};
use http::{HeaderValue, Request, StatusCode, Uri};
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use trimaran_certificates::{crypto_provider, read_truststore};
use url::Url;

use crate::dial::{Dialer, root_cause};
use crate::stream::Stream;
use crate::tls::{ServerVerifier, outbound};

/// Why a document could not be fetched. No message repeats the URL, which may hold a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DocumentError {
    /// The URL is not an `http` or `https` URL, or has a user name.
    #[error("the URL must have the form http(s)://host[:port]/path")]
    InvalidUrl,
    /// The connection or the TLS handshake failed.
    #[error("cannot connect: {0}")]
    Unreachable(String),
    /// The connection broke, or the response is not HTTP.
    #[error("the connection broke: {0}")]
    Broken(String),
    /// The timeout expired.
    #[error("no complete response within {0:?}")]
    TimedOut(Duration),
    /// The status is not 200.
    #[error("the server responded with status {0} instead of the document")]
    Status(StatusCode),
    /// The body exceeds the limit, in bytes.
    #[error("the document is larger than {0} bytes")]
    TooLarge(usize),
    /// A redirect is malformed, drops TLS, or is one too many.
    #[error(
        "the server redirects to an invalid URL, from https to http, or more than {REDIRECTS_MAX} times"
    )]
    Redirect,
}

const REDIRECTS_MAX: usize = 5;
/// The maximum size of a proxy's response to `CONNECT`.
const TUNNEL_RESPONSE_BYTES_MAX: usize = 16 * 1024;

/// What a server requires besides its URL. It has no `Debug` output, because it holds a secret.
#[derive(Default)]
pub struct DocumentAccess {
    /// The certificates to trust instead of the system's, as a PEM, JKS or PKCS#12 store.
    pub authorities: Option<Vec<u8>>,
    /// The password of that store.
    pub authorities_password: Option<String>,
    /// A bearer token. A redirect to another server does not receive it.
    pub token: Option<String>,
}

enum Reply {
    Document(Bytes),
    Redirect(String),
}

/// Sends `GET url`, follows redirects, and returns the body. It uses the proxy that `https_proxy`,
/// `http_proxy` and `no_proxy` select, and tries a direct connection if that fails. `SSL_CERT_FILE` and
/// `SSL_CERT_DIR` replace the system's trust store.
///
/// # Errors
/// Fails unless a response with status 200 and at most `bytes_max` bytes arrives within `timeout` of
/// each request.
pub async fn get_document(
    url: &str,
    access: &DocumentAccess,
    timeout: Duration,
    bytes_max: usize,
) -> Result<Bytes, DocumentError> {
    get_through(&Matcher::from_env(), url, access, timeout, bytes_max).await
}

async fn get_through(
    proxies: &Matcher,
    url: &str,
    access: &DocumentAccess,
    timeout: Duration,
    bytes_max: usize,
) -> Result<Bytes, DocumentError> {
    let mut url = Url::parse(url).map_err(|_| DocumentError::InvalidUrl)?;
    let origin = url.origin();
    for _ in 0..=REDIRECTS_MAX {
        let uri: Uri = url
            .as_str()
            .parse()
            .map_err(|_| DocumentError::InvalidUrl)?;
        let token = access.token.as_deref().filter(|_| url.origin() == origin);
        let attempt = |proxy: Option<Intercept>| {
            let uri = &uri;
            Box::pin(async move {
                let fetching = async {
                    let stream = connect(uri, proxy.as_ref(), access, timeout).await?;
                    exchange(stream, request(uri, proxy.as_ref(), token)?, bytes_max).await
                };
                tokio::time::timeout(timeout, fetching)
                    .await
                    .unwrap_or(Err(DocumentError::TimedOut(timeout)))
            })
        };
        let proxy = proxies.intercept(&uri);
        let reply = match attempt(proxy.clone()).await {
            Err(error) if proxy.is_some() => attempt(None).await.map_err(|direct| {
                DocumentError::Unreachable(format!(
                    "through the proxy, {error}; directly, {direct}"
                ))
            }),
            reply => reply,
        };
        match reply? {
            Reply::Document(document) => return Ok(document),
            Reply::Redirect(location) => {
                let next = url
                    .join(&location)
                    .ok()
                    .filter(|it| it.scheme() == "https" || url.scheme() == "http");
                url = next.ok_or(DocumentError::Redirect)?;
            }
        }
    }
    Err(DocumentError::Redirect)
}

fn request(
    url: &Uri,
    proxy: Option<&Intercept>,
    token: Option<&str>,
) -> Result<Request<Body>, DocumentError> {
    // A proxy reads only the requests that it does not tunnel.
    let proxy = proxy.filter(|_| url.scheme_str() == Some("http"));
    let path = url.path_and_query().map_or("/", |target| target.as_str());
    let mut request = Request::get(if proxy.is_some() {
        url.to_string()
    } else {
        path.to_owned()
    })
    .header(HOST, url.authority().map_or("", |it| it.as_str()))
    .header(ACCEPT, "application/json, */*")
    .header(USER_AGENT, "trimaran");
    if let Some(login) = proxy.and_then(Intercept::basic_auth) {
        request = request.header(PROXY_AUTHORIZATION, login);
    }
    if let Some(token) = token {
        request = request.header(AUTHORIZATION, format!("Bearer {token}"));
    }
    request
        .body(Body::empty())
        .map_err(|_| DocumentError::Broken("the token is not one line of text".to_owned()))
}

async fn open_tunnel(
    socket: &mut TcpStream,
    address: &str,
    login: Option<&HeaderValue>,
) -> io::Result<()> {
    let login = login
        .and_then(|it| it.to_str().ok())
        .map(|it| format!("Proxy-Authorization: {it}\r\n"))
        .unwrap_or_default();
    socket
        .write_all(
            format!("CONNECT {address} HTTP/1.1\r\nHost: {address}\r\n{login}\r\n").as_bytes(),
        )
        .await?;
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") && head.len() < TUNNEL_RESPONSE_BYTES_MAX {
        head.push(socket.read_u8().await?.into());
    }
    match head.split_whitespace().nth(1).unwrap_or_default() {
        "200" => Ok(()),
        status => Err(io::Error::other(format!(
            "the proxy responded with status {status:.3}"
        ))),
    }
}

async fn connect(
    url: &Uri,
    proxy: Option<&Intercept>,
    access: &DocumentAccess,
    timeout: Duration,
) -> Result<Stream, DocumentError> {
    let (is_https, default_port) = match url.scheme_str() {
        Some("http") => (false, 80),
        Some("https") => (true, 443),
        _ => return Err(DocumentError::InvalidUrl),
    };
    let authority = url.authority().filter(|it| !it.as_str().contains('@'));
    let host = authority.ok_or(DocumentError::InvalidUrl)?.host();
    let address = format!("{host}:{}", url.port_u16().unwrap_or(default_port));
    let connecting = async {
        let next_hop = match proxy.map(Intercept::uri) {
            Some(it) if it.scheme_str() != Some("http") => {
                return Err(io::Error::other("the proxy's URL must start with http://"));
            }
            Some(it) => format!(
                "{}:{}",
                it.host().unwrap_or_default(),
                it.port_u16().unwrap_or(80)
            ),
            None => address.clone(),
        };
        let mut socket = Dialer::new(timeout).connect_tcp(&next_hop).await?;
        if !is_https {
            return Ok(Stream::new(socket, None));
        }
        if let Some(proxy) = proxy {
            open_tunnel(&mut socket, &address, proxy.basic_auth()).await?;
        }
        let authorities = access.authorities.clone();
        let password = access.authorities_password.clone();
        let read_config = move || trust_config(authorities.as_deref(), password.as_deref());
        let config = trimaran_runtime::spawn_blocking(read_config).await??;
        match outbound::handshake(config, &mut socket, host).await? {
            Some(session) => Ok(Stream::new(socket, Some(session))),
            None => Err(io::Error::other("the server does not speak TLS")),
        }
    };
    let stream: io::Result<Stream> = connecting.await;
    stream.map_err(|error| DocumentError::Unreachable(error.to_string()))
}

/// Reads the system's trust store, unless `authorities` replace it. This function blocks.
fn trust_config(
    authorities: Option<&[u8]>,
    password: Option<&str>,
) -> io::Result<Arc<ClientConfig>> {
    let verifier = ServerVerifier::new(match authorities {
        Some(store) => read_truststore(store, password).map_err(io::Error::other)?,
        None => rustls_native_certs::load_native_certs().certs,
    })?;
    let builder = ClientConfig::builder_with_provider(crypto_provider());
    let builder = builder.with_safe_default_protocol_versions();
    let builder = builder.map_err(io::Error::other)?.dangerous();
    let builder = builder.with_custom_certificate_verifier(Arc::new(verifier));
    Ok(Arc::new(builder.with_no_client_auth()))
}

async fn exchange(
    stream: Stream,
    request: Request<Body>,
    bytes_max: usize,
) -> Result<Reply, DocumentError> {
    let broken =
        |error: &(dyn std::error::Error + 'static)| DocumentError::Broken(root_cause(error));

    let http = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await;
    let (mut sender, connection) = http.map_err(|error| broken(&error))?;
    let receiving = async {
        let response = sender.send_request(request).await;
        let response = response.map_err(|error| broken(&error))?;
        if response.status().is_redirection()
            && let Some(location) = response.headers().get(LOCATION)
        {
            return Ok(Reply::Redirect(
                String::from_utf8_lossy(location.as_bytes()).into_owned(),
            ));
        }
        if response.status() != StatusCode::OK {
            return Err(DocumentError::Status(response.status()));
        }
        let mut chunks = Body::new(response.into_body()).into_data_stream();
        let mut document = Vec::new();
        while let Some(chunk) = chunks.next().await {
            let chunk = chunk.map_err(|error| broken(&error))?;
            if document.len() + chunk.len() > bytes_max {
                return Err(DocumentError::TooLarge(bytes_max));
            }
            document.extend_from_slice(&chunk);
        }
        Ok(Reply::Document(document.into()))
    };
    tokio::pin!(receiving);
    tokio::select! {
        document = &mut receiving => document,
        // The connection passes its data or its error to the response before it ends.
        _ = connection => receiving.await,
    }
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::routing::get;
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::Limits;
    use crate::tls::fixture::{LONG, Pki, Server};

    #[tokio::test]
    async fn document_must_be_present_small_and_punctual() {
        let listener = crate::bind("127.0.0.1:0", false).await.unwrap();
        let address = listener.local_addr().unwrap();
        let router = Router::new()
            .route("/keys", get(async || "12345"))
            .route("/slow", get(std::future::pending::<()>));
        let stop = CancellationToken::new();
        tokio::spawn(crate::serve(listener, router, Limits::default(), stop));
        let fetch = async |path: &str, timeout, bytes_max| {
            get_directly(&format!("http://{address}{path}"), timeout, bytes_max).await
        };
        assert_eq!(fetch("/keys?a=b", LONG, 5).await.unwrap(), "12345");
        let too_large = fetch("/keys", LONG, 4).await;
        assert_eq!(too_large, Err(DocumentError::TooLarge(4)));
        let missing = fetch("/other", LONG, 5).await;
        assert_eq!(missing, Err(DocumentError::Status(StatusCode::NOT_FOUND)));
        let short = Duration::from_millis(20);
        let slow = fetch("/slow", short, 5).await;
        assert_eq!(slow, Err(DocumentError::TimedOut(short)));
        for url in [
            format!("ftp://{address}/"),
            format!("http://a:b@{address}/"),
        ] {
            let invalid = get_directly(&url, LONG, 5).await;
            assert_eq!(invalid, Err(DocumentError::InvalidUrl));
        }
    }

    #[tokio::test]
    async fn https_server_with_an_untrusted_certificate_is_rejected() {
        let server = Server::http(Some(Pki::new().node("broker-1", false))).await;
        let url = format!("https://{}/", server.address);
        let error = get_directly(&url, LONG, 100).await.unwrap_err().to_string();
        let causes = ["not issued by a CA in the truststore", "trusts no CA"];
        assert!(causes.iter().any(|cause| error.contains(cause)), "{error}");
    }

    async fn get_directly(
        url: &str,
        timeout: Duration,
        bytes_max: usize,
    ) -> Result<Bytes, DocumentError> {
        get_through(
            &Matcher::builder().build(),
            url,
            &DocumentAccess::default(),
            timeout,
            bytes_max,
        )
        .await
    }

    #[tokio::test]
    async fn token_follows_redirects_only_within_its_server() {
        let redirect =
            async |uri: Uri| axum::response::Redirect::temporary(uri.query().unwrap_or("/go"));
        let has_token =
            async |headers: http::HeaderMap| headers.contains_key(AUTHORIZATION).to_string();
        let start = async || {
            let listener = crate::bind("127.0.0.1:0", false).await.unwrap();
            let address = listener.local_addr().unwrap();
            let router = Router::new()
                .route("/go", get(redirect))
                .route("/keys", get(has_token));
            tokio::spawn(crate::serve(
                listener,
                router,
                Limits::default(),
                CancellationToken::new(),
            ));
            address
        };
        let (own, other) = (start().await, start().await);
        let access = DocumentAccess {
            token: Some("secret".to_owned()),
            ..DocumentAccess::default()
        };
        let fetch = async |query: &str| {
            get_through(
                &Matcher::builder().build(),
                &format!("http://{own}/go{query}"),
                &access,
                LONG,
                5,
            )
            .await
        };
        assert_eq!(fetch("?keys").await.unwrap(), "true");
        assert_eq!(
            fetch(&format!("?http://{other}/keys")).await.unwrap(),
            "false"
        );
        assert_eq!(fetch("").await, Err(DocumentError::Redirect));
    }

    #[tokio::test]
    async fn server_of_a_private_authority_is_reached_through_a_tunnel() {
        let pki = Pki::new();
        let server = Server::http(Some(pki.node("broker-1", false))).await;
        let proxy = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxies = Matcher::builder()
            .https(format!("http://a:b@{}", proxy.local_addr().unwrap()))
            .build();
        let relay = async {
            let (mut client, mut head) = (proxy.accept().await.unwrap().0, String::new());
            while !head.ends_with("\r\n\r\n") {
                head.push(client.read_u8().await.unwrap().into());
            }
            client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            let mut upstream = TcpStream::connect(server.address).await.unwrap();
            assert!(
                upstream
                    .peer_addr()
                    .is_ok_and(|it| head.starts_with(&format!("CONNECT {it} ")))
                    && head.contains("Basic YTpi"),
                "{head}"
            );
            let _ = tokio::io::copy_bidirectional(&mut client, &mut upstream).await;
        };
        let access = DocumentAccess {
            authorities: Some(pki.0.certificate_pem().into()),
            ..DocumentAccess::default()
        };
        let url = format!("https://{}/", server.address);
        let both = async { tokio::join!(get_through(&proxies, &url, &access, LONG, 100), relay) };
        assert_eq!(
            tokio::time::timeout(LONG, both).await.unwrap().0.unwrap(),
            "anonymous"
        );
    }
}
