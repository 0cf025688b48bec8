//! [`get_document`]: fetches a small document from a server outside the cluster, such as the keys of
//! an identity provider.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use http::header::{ACCEPT, LOCATION, TRANSFER_ENCODING};
use http::{StatusCode, Uri};
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use reqwest::{Client, ClientBuilder, Proxy};
use rustls::ClientConfig;
use trimaran_certificates::{crypto_provider, read_truststore};
use url::Url;

use crate::dial::{io_error_kind, root_cause};
use crate::http_client::{http_client_builder, tls_cause};
use crate::tls::{ServerVerifier, to_io_error};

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
        let has_user = !url.username().is_empty() || url.password().is_some();
        if has_user || !matches!(url.scheme(), "http" | "https") {
            return Err(DocumentError::InvalidUrl);
        }
        let token = access.token.as_deref().filter(|_| url.origin() == origin);
        let attempt = |proxy: Option<Intercept>| {
            let url = &url;
            Box::pin(async move {
                let fetching = async {
                    let client = client_builder(url, proxy, access, timeout).await;
                    let client = client.and_then(|builder| builder.build().map_err(invalid_client));
                    let client =
                        client.map_err(|error| DocumentError::Unreachable(error.to_string()))?;
                    exchange(&client, url, token, bytes_max).await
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

fn invalid_client(error: reqwest::Error) -> io::Error {
    io::Error::other(root_cause(&error.without_url()))
}

async fn client_builder(
    url: &Url,
    proxy: Option<Intercept>,
    access: &DocumentAccess,
    timeout: Duration,
) -> io::Result<ClientBuilder> {
    // The addresses of a host share this time, so that a silent one cannot use all of it.
    let mut builder = http_client_builder()
        .connect_timeout(timeout)
        .user_agent("trimaran");
    if let Some(selected) = proxy {
        if selected.uri().scheme_str() != Some("http") {
            return Err(io::Error::other("the proxy's URL must start with http://"));
        }
        let mut proxy = Proxy::all(selected.uri().to_string()).map_err(invalid_client)?;
        if let Some(login) = selected.basic_auth() {
            proxy = proxy.custom_http_auth(login.clone());
        }
        builder = builder.proxy(proxy);
    }
    Ok(if url.scheme() == "https" {
        let authorities = access.authorities.clone();
        let password = access.authorities_password.clone();
        let read_config = move || trust_config(authorities.as_deref(), password.as_deref());
        builder.tls_backend_preconfigured(trimaran_runtime::spawn_blocking(read_config).await??)
    } else {
        builder.tls_certs_only([])
    })
}

/// Reads the system's trust store, unless `authorities` replace it. This function blocks.
fn trust_config(authorities: Option<&[u8]>, password: Option<&str>) -> io::Result<ClientConfig> {
    let verifier = ServerVerifier::new(match authorities {
        Some(store) => read_truststore(store, password).map_err(io::Error::other)?,
        None => rustls_native_certs::load_native_certs().certs,
    })?;
    let builder = ClientConfig::builder_with_provider(crypto_provider());
    let builder = builder.with_safe_default_protocol_versions();
    let builder = builder.map_err(io::Error::other)?.dangerous();
    let builder = builder.with_custom_certificate_verifier(Arc::new(verifier));
    Ok(builder.with_no_client_auth())
}

async fn exchange(
    client: &Client,
    url: &Url,
    token: Option<&str>,
    bytes_max: usize,
) -> Result<Reply, DocumentError> {
    let mut request = client
        .get(url.clone())
        .header(ACCEPT, "application/json, */*");
    if let Some(token) = token {
        request = request.bearer_auth(token);
    }
    let mut response = request.send().await.map_err(request_error)?;
    if response.status().is_redirection()
        && let Some(location) = response.headers().get(LOCATION)
    {
        let location = String::from_utf8_lossy(location.as_bytes());
        return Ok(Reply::Redirect(location.into_owned()));
    }
    if response.status() != StatusCode::OK {
        return Err(DocumentError::Status(response.status()));
    }
    let ends_with_connection =
        response.content_length().is_none() && !response.headers().contains_key(TRANSFER_ENCODING);
    let mut document = Vec::new();
    loop {
        let chunk = match response.chunk().await {
            Ok(Some(chunk)) => chunk,
            Ok(None) => break,
            // Simple servers close a TLS connection without notice. A truncated JSON document does not parse.
            Err(error)
                if ends_with_connection
                    && io_error_kind(&error) == Some(io::ErrorKind::UnexpectedEof) =>
            {
                break;
            }
            Err(error) => return Err(request_error(error)),
        };
        if document.len() + chunk.len() > bytes_max {
            return Err(DocumentError::TooLarge(bytes_max));
        }
        document.extend_from_slice(&chunk);
    }
    Ok(Reply::Document(document.into()))
}

fn request_error(error: reqwest::Error) -> DocumentError {
    let error = error.without_url();
    if error.is_builder() {
        return DocumentError::Broken("the token is not one line of text".to_owned());
    }
    let cause = match tls_cause(&error) {
        Some(rustls::Error::InvalidMessage(_)) => "the server does not speak TLS".to_owned(),
        Some(cause) => to_io_error(cause.clone()).to_string(),
        // These errors of reqwest's connector have no public type.
        None => match root_cause(&error).as_str() {
            "tls handshake eof" => "the server does not speak TLS".to_owned(),
            "tunnel error: unsuccessful" => {
                "the proxy denies access to the server, or cannot reach it".to_owned()
            }
            cause => cause.to_owned(),
        },
    };
    if error.is_connect() {
        DocumentError::Unreachable(cause)
    } else {
        DocumentError::Broken(cause)
    }
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::routing::get;
    use http::header::AUTHORIZATION;
    use rustls::pki_types::pem::PemObject as _;
    use rustls::pki_types::{CertificateDer, PrivateKeyDer};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpStream;
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::Limits;
    use crate::tls::fixture::{LONG, Pki, Server, days};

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

    #[tokio::test]
    async fn plaintext_server_at_an_https_url_is_named() {
        let server = Server::http(None).await;
        let url = format!("https://{}/", server.address);
        let cause = "the server does not speak TLS".to_owned();
        let result = get_directly(&url, LONG, 100).await;
        assert_eq!(result, Err(DocumentError::Unreachable(cause)));
    }

    #[tokio::test]
    async fn silent_address_leaves_time_for_the_next_one() {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let listener = socket.listen(0).unwrap();
        let silent = listener.local_addr().unwrap();
        // Once its queue is full, the listener ignores further connections.
        let _queued = TcpStream::connect(silent).await.unwrap();
        let server = Server::http(None).await;
        let url = Url::parse("http://keys.test/").unwrap();
        let access = DocumentAccess::default();
        let builder = client_builder(&url, None, &access, Duration::from_secs(8))
            .await
            .unwrap();
        let client = builder
            .resolve_to_addrs("keys.test", &[silent, server.address])
            .build()
            .unwrap();
        let reply = tokio::time::timeout(LONG, exchange(&client, &url, None, 100)).await;
        assert!(matches!(reply, Ok(Ok(Reply::Document(_)))));
    }

    #[tokio::test]
    async fn only_a_body_without_a_length_may_end_with_an_abrupt_close() {
        let pki = Pki::new();
        let keystore = pki.node_keystore("broker-1", days(-1, 1));
        let chain = CertificateDer::pem_slice_iter(keystore.as_bytes()).map(Result::unwrap);
        let key = PrivateKeyDer::from_pem_slice(keystore.as_bytes()).unwrap();
        let config = rustls::ServerConfig::builder_with_provider(crypto_provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(chain.collect(), key)
            .unwrap();
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("https://{}/", listener.local_addr().unwrap());
        let access = DocumentAccess {
            authorities: Some(pki.0.certificate_pem().into()),
            ..DocumentAccess::default()
        };
        for (rest, expected) in [
            ("\r\n{}", Some("{}")),
            ("Content-Length: 9\r\n\r\n{}", None),
            ("Transfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n", None),
        ] {
            let respond = async {
                let socket = listener.accept().await.unwrap().0;
                let mut stream = acceptor.accept(socket).await.unwrap();
                read_head(&mut stream).await;
                let response = format!("HTTP/1.1 200 OK\r\n{rest}");
                stream.write_all(response.as_bytes()).await.unwrap();
                stream.flush().await.unwrap();
            };
            let proxies = Matcher::builder().build_lossy();
            let (document, ()) =
                tokio::join!(get_through(&proxies, &url, &access, LONG, 100), respond);
            assert_eq!(document.ok(), expected.map(Bytes::from), "{rest}");
        }
    }

    #[tokio::test]
    async fn error_names_a_proxy_that_denies_and_a_server_that_closes() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let serve = async {
            let mut tunnel = listener.accept().await.unwrap().0;
            read_head(&mut tunnel).await;
            tunnel
                .write_all(b"HTTP/1.1 403 Forbidden\r\n\r\n")
                .await
                .unwrap();
            let mut direct = listener.accept().await.unwrap().0;
            direct.shutdown().await.unwrap();
            let _ = direct.read_to_end(&mut Vec::new()).await;
        };
        let proxies = Matcher::builder()
            .https(format!("http://{address}"))
            .build_lossy();
        let url = format!("https://{address}/");
        let access = DocumentAccess {
            authorities: Some(Pki::new().0.certificate_pem().into()),
            ..DocumentAccess::default()
        };
        let (result, ()) = tokio::join!(get_through(&proxies, &url, &access, LONG, 100), serve);
        let error = result.unwrap_err().to_string();
        assert!(
            error.contains("the proxy denies") && error.ends_with("does not speak TLS"),
            "{error}"
        );
    }

    async fn read_head(stream: &mut (impl tokio::io::AsyncRead + Unpin)) -> String {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            head.push(stream.read_u8().await.unwrap().into());
        }
        head
    }

    async fn get_directly(
        url: &str,
        timeout: Duration,
        bytes_max: usize,
    ) -> Result<Bytes, DocumentError> {
        get_through(
            &Matcher::builder().build_lossy(),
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
                &Matcher::builder().build_lossy(),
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
            .build_lossy();
        let relay = async {
            let mut client = proxy.accept().await.unwrap().0;
            let head = read_head(&mut client).await;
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
