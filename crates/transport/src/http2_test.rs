//! Tests of HTTP/2 listeners, with the `h2` crate as the client.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::routing::{get, post};
use bytes::Bytes;
use futures_util::stream;
use h2::RecvStream;
use h2::client::{ResponseFuture, SendRequest};
use http::{Request, Response, StatusCode};
use rustls::version::TLS13;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::tls::fixture::{LONG, Pki, Server};
use crate::{Limits, Peer, Tls};

struct Client {
    server: Server,
    sender: SendRequest<Bytes>,
}

impl Client {
    /// Starts a listener with `router` and two further routes, and connects to it.
    async fn connect(mut limits: Limits, router: Router) -> Self {
        let pki = Pki::new();
        limits.tls = Some(Tls::load(&pki.settings("broker-1")).unwrap());
        limits.offers_http2 = true;
        let silent = async || Body::from_stream(stream::pending::<Result<Bytes, Infallible>>());
        let router = router
            .route("/silent", get(silent))
            .route("/echo", post(async |body: Bytes| body));
        let server = Server::with_router(limits, router).await;
        let mut config = pki.client_config(None, &TLS13);
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        let socket = TcpStream::connect(server.address).await.unwrap();
        let socket = TlsConnector::from(Arc::new(config))
            .connect(server.address.ip().into(), socket)
            .await
            .unwrap();
        assert_eq!(socket.get_ref().1.alpn_protocol(), Some(&b"h2"[..]));
        let handshake = h2::client::Builder::new()
            .initial_connection_window_size(1 << 24)
            .handshake(socket);
        let (sender, connection) = handshake.await.unwrap();
        tokio::spawn(connection);
        Self { server, sender }
    }

    /// Sends a POST request if there is a body, and otherwise a GET request.
    async fn send(&self, path: &str, body: Option<Bytes>) -> ResponseFuture {
        let method = if body.is_some() { "POST" } else { "GET" };
        let request = Request::builder()
            .method(method)
            .uri(format!("https://{}{path}", self.server.address));
        let mut sender = self.sender.clone().ready().await.unwrap();
        let (response, mut stream) = sender
            .send_request(request.body(()).unwrap(), body.is_none())
            .unwrap();
        if let Some(body) = body {
            stream.send_data(body, true).unwrap();
        }
        response
    }

    async fn get(&self, path: &str) -> Response<RecvStream> {
        self.send(path, None).await.await.unwrap()
    }

    async fn assert_echo(&self, body: Bytes) {
        let mut stream = self
            .send("/echo", Some(body.clone()))
            .await
            .await
            .unwrap()
            .into_body();
        let mut received = Vec::new();
        while let Some(data) = stream.data().await {
            let data = data.unwrap();
            stream.flow_control().release_capacity(data.len()).unwrap();
            received.extend(data);
        }
        assert!(
            received == body,
            "{} of {} bytes",
            received.len(),
            body.len()
        );
    }
}

#[tokio::test]
async fn open_streams_block_no_other_request() {
    let client = Client::connect(Limits::default(), Router::new()).await;
    let mut open = Vec::new();
    for _ in 0..20 {
        open.push(client.get("/silent").await);
    }
    assert!(
        open.iter()
            .all(|response| response.status() == StatusCode::OK)
    );
    client
        .assert_echo((0..=255).cycle().take(1_500_000).collect())
        .await;
}

#[tokio::test]
async fn client_can_finish_a_body_that_the_handler_does_not_read() {
    let client = Client::connect(Limits::default(), Router::new()).await;
    let request = Request::post(format!("https://{}/missing", client.server.address));
    let mut sender = client.sender.clone().ready().await.unwrap();
    let (response, mut stream) = sender
        .send_request(request.body(()).unwrap(), false)
        .unwrap();
    let mut remaining = 1_500_000;
    while remaining > 0 {
        stream.reserve_capacity(remaining);
        let capacity = timeout(LONG, std::future::poll_fn(|cx| stream.poll_capacity(cx))).await;
        let capacity = capacity
            .unwrap()
            .expect("the server has reset the stream")
            .unwrap();
        remaining -= capacity;
        stream
            .send_data(vec![0; capacity].into(), remaining == 0)
            .unwrap();
    }
    assert_eq!(response.await.unwrap().status(), StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn each_stream_counts_as_a_connection_until_it_ends() {
    let limits = Limits {
        connections_max: 2,
        ..Limits::default()
    };
    let client = Client::connect(limits, Router::new()).await;
    let first = client.get("/silent").await;
    let second = client.get("/silent").await;
    let statuses = [
        first.status(),
        second.status(),
        client.get("/silent").await.status(),
    ];
    assert_eq!(statuses, [200, 200, 503]);
    drop(second);
    let admitted = async { while client.get("/silent").await.status() != StatusCode::OK {} };
    timeout(LONG, admitted).await.unwrap();
}

#[tokio::test]
async fn reset_closes_the_peer_of_its_stream_and_the_handler_completes() {
    let (events, mut observed) = mpsc::unbounded_channel();
    let wait = async move |peer: Peer| {
        events.send("started").unwrap();
        peer.while_open(pending::<()>()).await;
        events.send("completed").unwrap();
    };
    let client = Client::connect(Limits::default(), Router::new().route("/wait", get(wait))).await;
    let response = client.send("/wait", None).await;
    assert_eq!(observed.recv().await, Some("started"));
    drop(response);
    assert_eq!(timeout(LONG, observed.recv()).await, Ok(Some("completed")));
    client.assert_echo("still open".into()).await;
}

#[tokio::test]
async fn unread_stream_is_not_buffered_and_ends_at_the_write_timeout() {
    let (pieces, mut produced) = mpsc::unbounded_channel();
    let endless = async move || {
        Body::from_stream(stream::repeat_with(move || {
            pieces.send(()).unwrap();
            Ok::<_, Infallible>(Bytes::from(vec![0; 16 * 1024]))
        }))
    };
    let limits = Limits {
        write_timeout: Duration::from_secs(2),
        ..Limits::default()
    };
    let client = Client::connect(limits, Router::new().route("/endless", get(endless))).await;
    let mut unread = client.get("/endless").await.into_body();
    let failure = async { while unread.data().await.unwrap().is_ok() {} };
    timeout(LONG, failure).await.unwrap();
    // The client's window has 64 KiB.
    assert!(std::iter::from_fn(|| produced.try_recv().ok()).count() <= 5);
    client.assert_echo("still open".into()).await;
}
