//! Tests of connections between nodes: mutual TLS, node identity and the fallback to plaintext.

use std::time::Duration;

use futures_util::StreamExt as _;
use http::Request;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::fixture::{LONG, Pki, Server, days};
use crate::{Body, Connector, NodeName, NodeRole, Tls, TlsSettings, TransportError};

fn connector(tls: Tls) -> Connector {
    Connector::new(LONG).with_tls(Some(tls), NodeRole::Broker)
}

/// Returns the body of `GET /`, which says how the server saw the caller.
async fn call(
    connector: &Connector,
    server: &Server,
    target: Option<NodeName>,
) -> Result<String, TransportError> {
    let mut request = Request::new(Body::empty());
    if let Some(target) = target {
        request.extensions_mut().insert(target);
    }
    let address = server.address.to_string();
    let response = connector.send(&address, request, Some(LONG)).await?;
    let chunk = response.into_body().next().await.unwrap()?;
    Ok(String::from_utf8(chunk.to_vec()).unwrap())
}

fn assert_unreachable(result: Result<String, TransportError>, expected: &str) {
    assert!(
        matches!(&result, Err(TransportError::Unreachable(cause)) if cause.contains(expected)),
        "{result:?}"
    );
}

#[tokio::test]
async fn pooled_connection_is_not_used_for_another_node() {
    let pki = Pki::new();
    let server = Server::http(Some(pki.node("broker-1", false))).await;
    let connector = connector(pki.node("broker-2", false));
    for target in [None, Some(NodeName::broker(1))] {
        let caller = call(&connector, &server, target).await;
        assert_eq!(caller.unwrap(), "CN=broker-2");
    }
    assert_unreachable(
        call(&connector, &server, Some(NodeName::broker(3))).await,
        "expected broker-3, but the peer's certificate belongs to broker-1",
    );
}

#[tokio::test]
async fn node_of_another_role_must_be_named() {
    let pki = Pki::new();
    let server = Server::http(Some(pki.node("controller-1", true))).await;
    let connector = connector(pki.node("broker-2", true));
    assert_unreachable(call(&connector, &server, None).await, "expected a broker");
    let named = call(&connector, &server, Some(NodeName::controller(1))).await;
    assert_eq!(named.unwrap(), "CN=broker-2");
}

#[tokio::test]
async fn plaintext_node_is_called_only_during_a_migration() {
    let (pki, server) = (Pki::new(), Server::http(None).await);
    let target = Some(NodeName::broker(1));
    let migrating = connector(pki.node("broker-2", true));
    let caller = call(&migrating, &server, target).await;
    assert_eq!(caller.unwrap(), "plaintext");
    let strict = connector(pki.node("broker-2", false));
    assert_unreachable(call(&strict, &server, target).await, "ssl.allow.plaintext");
}

#[tokio::test]
async fn node_that_closes_without_a_response_is_called_in_plaintext() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let serving = async {
        drop(listener.accept().await.unwrap());
        let (mut stream, _) = listener.accept().await.unwrap();
        assert_eq!(stream.read_u8().await.unwrap(), b'G');
        let response = b"HTTP/1.1 204 No Content\r\n\r\n";
        stream.write_all(response).await.unwrap();
        stream
    };
    let connector = connector(Pki::new().node("broker-2", true));
    let calling = connector.send(&address, Request::new(Body::empty()), Some(LONG));
    assert_eq!(tokio::join!(calling, serving).0.unwrap().status(), 204);
}

#[tokio::test]
async fn certificate_error_never_falls_back_to_plaintext() {
    let (ours, theirs) = (Pki::new(), Pki::new());
    let mut server = Server::http(Some(theirs.node("broker-1", true))).await;
    let distrusting = connector(ours.node("broker-2", true));
    assert_unreachable(
        call(&distrusting, &server, None).await,
        "not issued by a CA in the truststore",
    );
    server.assert_rejected("does not trust").await;

    let both = format!("{}{}", ours.0.certificate_pem(), theirs.0.certificate_pem());
    let keystore = ours.node_keystore("broker-2", days(-1, 1));
    let mut settings = TlsSettings::from_pem(&keystore, Some(&both));
    settings.allow_plaintext = true;
    let distrusted = connector(Tls::load_for_node(&settings, NodeName::broker(2)).unwrap());
    call(&distrusted, &server, None).await.unwrap_err();
    server.assert_rejected("not issued by a CA").await;
}

#[tokio::test]
async fn handshake_with_a_busy_node_may_take_longer_than_the_connect_timeout() {
    let connect_timeout = Duration::from_millis(500);
    let pki = Pki::new();
    let server = Server::http(Some(pki.node("broker-1", false))).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, upstream) = (listener.local_addr().unwrap().to_string(), server.address);
    tokio::spawn(async move {
        let (mut caller, _) = listener.accept().await.unwrap();
        tokio::time::sleep(connect_timeout * 2).await;
        let mut node = TcpStream::connect(upstream).await.unwrap();
        tokio::io::copy_bidirectional(&mut caller, &mut node).await
    });
    let tls = Some(pki.node("broker-2", false));
    let connector = Connector::new(connect_timeout).with_tls(tls, NodeRole::Broker);
    let request = Request::new(Body::empty());
    let response = connector.send(&address, request, Some(LONG)).await;
    assert_eq!(response.unwrap().status(), 200);
}
