//! Tests of v3 streaming produce, including full-duplex operation over a real connection.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::Request;
use futures_util::StreamExt as _;
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use trimaran_test_broker::{TestBroker, cluster_id};
use trimaran_transport::{Limits, bind, serve};

use crate::test_client::HttpClient;

const VALID_RECORD: &str = r#"{"partition_id":0,"value":{"type":"JSON","data":{"a":1}}}"#;

struct Connection {
    stream: TcpStream,
    received: String,
}

impl Connection {
    async fn open(broker: &TestBroker) -> Self {
        let listener = bind("127.0.0.1:0", false).await.unwrap();
        let address = listener.local_addr().unwrap();
        let stop = CancellationToken::new();
        tokio::spawn(serve(
            listener,
            broker.client_routes(),
            Limits::default(),
            stop,
        ));
        let mut stream = TcpStream::connect(address).await.unwrap();
        let head = format!(
            "POST /v3/clusters/{}/topics/t/records HTTP/1.1\r\nhost: x\r\n\
             content-type: application/json\r\ntransfer-encoding: chunked\r\n\r\n",
            cluster_id()
        );
        stream.write_all(head.as_bytes()).await.unwrap();
        Self {
            stream,
            received: String::new(),
        }
    }

    async fn send(&mut self, text: &str) {
        let chunk = format!("{:x}\r\n{text}\r\n", text.len());
        self.stream.write_all(chunk.as_bytes()).await.unwrap();
    }

    async fn receive_until(&mut self, is_complete: impl Fn(&str) -> bool) {
        let reading = async {
            while !is_complete(&self.received) {
                let mut chunk = [0; 4096];
                let read = self.stream.read(&mut chunk).await.unwrap();
                assert!(read > 0, "closed after {}", self.received);
                self.received
                    .push_str(std::str::from_utf8(&chunk[..read]).unwrap());
            }
        };
        let waited = tokio::time::timeout(Duration::from_secs(20), reading).await;
        assert!(
            waited.is_ok(),
            "timed out after receiving {}",
            self.received
        );
    }
}

fn error_codes(text: &str) -> Vec<u64> {
    let objects = serde_json::Deserializer::from_str(text).into_iter::<Value>();
    objects
        .map(|object| object.unwrap()["error_code"].as_u64().unwrap())
        .collect()
}

#[tokio::test]
async fn receipts_arrive_while_the_request_is_still_being_sent() {
    let broker = TestBroker::serving().await;
    let mut connection = Connection::open(&broker).await;
    connection
        .receive_until(|text| text.contains("HTTP/1.1 200") && text.contains("\r\n\r\n"))
        .await;
    for offset in 0..3 {
        let (first, second) = VALID_RECORD.split_at(10 + offset);
        connection.send(first).await;
        connection.send(second).await;
        let receipt = format!(r#""offset":{offset},"#);
        connection
            .receive_until(|text| text.contains(&receipt))
            .await;
    }
    connection.stream.write_all(b"0\r\n\r\n").await.unwrap();
    connection
        .receive_until(|text| text.ends_with("0\r\n\r\n"))
        .await;
    assert!(
        connection
            .received
            .contains(r#""value":{"type":"JSON","size":7}"#)
    );
}

/// Streams `body`, and returns the response's status and text and the resulting end offset of
/// partition 0.
async fn produce_stream(body: &str) -> (u16, String, u64) {
    let broker = TestBroker::serving().await;
    let path = format!("/v3/clusters/{}/topics/t/records", cluster_id());
    let response = broker.post(&path, "application/json", body).await;
    let offsets = broker.get("/topics/t/partitions/0/offsets").await.json();
    let end = offsets["end_offset"].as_u64().unwrap();
    (response.status.as_u16(), response.text, end)
}

#[tokio::test]
async fn invalid_record_fails_alone_and_malformed_json_ends_the_stream() {
    let bad_base64 = r#"{"partition_id":0,"value":{"type":"BINARY","data":"!!"}}"#;
    let bad_partition = r#"{"partition_id":7,"value":{"type":"JSON","data":1}}"#;
    let too_large = format!(
        r#"{{"value":{{"type":"STRING","data":"{}"}}}}"#,
        "x".repeat(trimaran_types::limits::BATCH_BYTES_DEFAULT)
    );
    for (body, expected) in [
        (format!("{VALID_RECORD}\n{VALID_RECORD}"), vec![200, 200]),
        (
            format!("{VALID_RECORD}{bad_base64} {VALID_RECORD}"),
            vec![200, 400, 200],
        ),
        (format!("{bad_partition}{VALID_RECORD}"), vec![40402, 200]),
        (
            format!(
                "{bad_base64}{bad_partition}{VALID_RECORD}{bad_base64}{bad_partition}{VALID_RECORD}"
            ),
            vec![400, 40402, 200, 400, 40402, 200],
        ),
        (
            format!(r#"{VALID_RECORD}{{"partition_id":0,"Value":{{}}}}{VALID_RECORD}"#),
            vec![200, 400, 200],
        ),
        (
            format!("{VALID_RECORD} no JSON {VALID_RECORD}"),
            vec![200, 400],
        ),
        (
            format!("{VALID_RECORD}{}", &VALID_RECORD[..20]),
            vec![200, 400],
        ),
        (
            format!("{VALID_RECORD}{{\"a\":]}}{VALID_RECORD}"),
            vec![200, 400],
        ),
        (
            format!("{VALID_RECORD}{too_large}{VALID_RECORD}"),
            vec![200, 413, 200],
        ),
        ("  ".to_owned(), vec![42206]),
    ] {
        let (status, text, end) = produce_stream(&body).await;
        let truncated: String = body.chars().take(100).collect();
        let stored = expected.iter().filter(|code| **code == 200).count();
        assert_eq!(end, stored as u64, "{truncated}");
        assert_eq!((status, error_codes(&text)), (200, expected), "{truncated}");
    }
    let (status, text, _) = produce_stream("").await;
    assert_eq!((status, error_codes(&text)), (422, vec![42206]));
}

#[tokio::test]
async fn long_stream_returns_every_receipt_in_order() {
    let broker = TestBroker::serving().await;
    let path = format!("/v3/clusters/{}/topics/t/records", cluster_id());
    let body = VALID_RECORD.repeat(5_000);
    let response = broker.post(&path, "application/json", &body).await;
    let offsets: Vec<u64> = serde_json::Deserializer::from_str(&response.text)
        .into_iter::<Value>()
        .map(|receipt| receipt.unwrap()["offset"].as_u64().unwrap())
        .collect();
    assert!(offsets.iter().copied().eq(0..5_000));
    let _ = Arc::clone(&broker.app);
}

#[tokio::test]
async fn body_of_a_rejected_stream_is_drained() {
    let broker = TestBroker::serving().await;
    let cluster = cluster_id().to_string();
    for (cluster, topic, content_type) in [
        (&*cluster, "u", "application/json"),
        (&cluster, "t", "text/plain"),
        ("another", "t", "application/json"),
    ] {
        let (sender, chunks) = mpsc::channel(1);
        let chunks = ReceiverStream::new(chunks).map(Ok::<_, std::convert::Infallible>);
        let request = Request::post(format!("/v3/clusters/{cluster}/topics/{topic}/records"))
            .header("content-type", content_type)
            .body(Body::from_stream(chunks));
        let response = broker.request(request.unwrap()).await;
        assert!(response.status.is_client_error(), "{response:?}");
        for _ in 0..10 {
            let chunk = sender.send(VALID_RECORD);
            assert!(
                chunk.await.is_ok(),
                "the body was not drained: {response:?}"
            );
        }
    }
}
