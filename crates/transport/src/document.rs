//! [`get_document`]: fetches a small document from a server outside the cluster, such as the keys of
//! an identity provider.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use futures_util::StreamExt as _;
use http::header::{ACCEPT, HOST, USER_AGENT};
use http::{Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use rustls::{ClientConfig, RootCertStore};
use trimaran_certificates::crypto_provider;

use crate::dial::{Dialer, root_cause};
use crate::stream::Stream;
use crate::tls::outbound;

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
    /// The status is not 200. Redirects are not followed.
    #[error("the server responded with status {0} instead of the document")]
    Status(StatusCode),
    /// The body exceeds the limit, in bytes.
    #[error("the document is larger than {0} bytes")]
    TooLarge(usize),
}

/// Sends `GET url` on a new connection, and returns the body. An `https` server must have a
/// certificate from the system's trust store, which `SSL_CERT_FILE` and `SSL_CERT_DIR` replace.
///
/// # Errors
/// Fails unless a response with status 200 and at most `bytes_max` bytes arrives within `timeout`.
pub async fn get_document(
    url: &str,
    timeout: Duration,
    bytes_max: usize,
) -> Result<Bytes, DocumentError> {
    let url: Uri = url.parse().map_err(|_| DocumentError::InvalidUrl)?;
    let fetching = Box::pin(async {
        let stream = connect(&url, timeout).await?;
        exchange(stream, &url, bytes_max).await
    });
    let result = tokio::time::timeout(timeout, fetching).await;
    result.unwrap_or(Err(DocumentError::TimedOut(timeout)))
}

async fn connect(url: &Uri, timeout: Duration) -> Result<Stream, DocumentError> {
    let (is_https, default_port) = match url.scheme_str() {
        Some("http") => (false, 80),
        Some("https") => (true, 443),
        _ => return Err(DocumentError::InvalidUrl),
    };
    let authority = url.authority().filter(|it| !it.as_str().contains('@'));
    let host = authority.ok_or(DocumentError::InvalidUrl)?.host();
    let address = format!("{host}:{}", url.port_u16().unwrap_or(default_port));
    let connecting = async {
        let mut socket = Dialer::new(timeout).connect_tcp(&address).await?;
        if !is_https {
            return Ok(Stream::new(socket, None));
        }
        let config = trimaran_runtime::spawn_blocking(system_trust_config).await??;
        match outbound::handshake(config, &mut socket, host).await? {
            Some(session) => Ok(Stream::new(socket, Some(session))),
            None => Err(io::Error::other("the server does not speak TLS")),
        }
    };
    let stream: io::Result<Stream> = connecting.await;
    stream.map_err(|error| DocumentError::Unreachable(error.to_string()))
}

/// Reads the system's trust store. This function blocks.
fn system_trust_config() -> io::Result<Arc<ClientConfig>> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    if roots.is_empty() {
        return Err(io::Error::other(
            "the system trusts no CA; install the package ca-certificates, or set SSL_CERT_FILE",
        ));
    }
    let builder = ClientConfig::builder_with_provider(crypto_provider());
    let builder = builder.with_safe_default_protocol_versions();
    let builder = builder.map_err(io::Error::other)?;
    Ok(Arc::new(
        builder.with_root_certificates(roots).with_no_client_auth(),
    ))
}

async fn exchange(stream: Stream, url: &Uri, bytes_max: usize) -> Result<Bytes, DocumentError> {
    let broken =
        |error: &(dyn std::error::Error + 'static)| DocumentError::Broken(root_cause(error));
    let request = Request::get(url.path_and_query().map_or("/", |target| target.as_str()))
        .header(HOST, url.authority().map_or("", |it| it.as_str()))
        .header(ACCEPT, "application/json, */*")
        .header(USER_AGENT, "trimaran")
        .body(Body::empty())
        .map_err(|_| DocumentError::InvalidUrl)?;
    let http = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await;
    let (mut sender, connection) = http.map_err(|error| broken(&error))?;
    let receiving = async {
        let response = sender.send_request(request).await;
        let response = response.map_err(|error| broken(&error))?;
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
        Ok(Bytes::from(document))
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
            get_document(&format!("http://{address}{path}"), timeout, bytes_max).await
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
            let invalid = get_document(&url, LONG, 5).await;
            assert_eq!(invalid, Err(DocumentError::InvalidUrl));
        }
    }

    #[tokio::test]
    async fn https_server_with_an_untrusted_certificate_is_rejected() {
        let server = Server::http(Some(Pki::new().node("broker-1", false))).await;
        let url = format!("https://{}/", server.address);
        let error = get_document(&url, LONG, 100).await.unwrap_err().to_string();
        let causes = ["not issued by a CA in the truststore", "trusts no CA"];
        assert!(causes.iter().any(|cause| error.contains(cause)), "{error}");
    }
}
