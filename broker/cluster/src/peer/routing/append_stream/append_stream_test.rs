//! Tests the client side of an append stream against a scripted leader.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use trimaran_api::ApiError;
use trimaran_api::replica::append_stream::{AppendFrame, AppendResponseFrame, PROTOCOL};
use trimaran_api::replica::{AppendResponse, RequiredAcks};
use trimaran_api::rpc::{CallError, Connector};
use trimaran_test_replicas::{partition, uuid};
use trimaran_types::{BrokerEpoch, BrokerId, ClusterId, KafkaError, LeaderEpoch, Offset};

use super::AppendStreams;
use crate::peer::PeerClient;
use crate::peer::routing::remote::Callee;

const TIMEOUT: Duration = Duration::from_secs(30);

/// A fake leader's listener and the streams that connect to it.
struct Fixture {
    listener: TcpListener,
    streams: AppendStreams,
    callee: Callee,
}

impl Fixture {
    async fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let peers = PeerClient::new(Connector::new(TIMEOUT), ClusterId::from_uuid(uuid(1)));
        let callee = Callee {
            broker_id: BrokerId(2),
            broker_epoch: Some(BrokerEpoch(5)),
            address,
            partition: partition(1, 0),
        };
        Self {
            listener,
            streams: AppendStreams::new(peers),
            callee,
        }
    }

    async fn append(&self, batches: &'static str, timeout: Duration) -> super::AppendResult {
        let batches = Bytes::from_static(batches.as_bytes());
        let appended = self
            .streams
            .append(&self.callee, batches, RequiredAcks::All, timeout);
        appended.await
    }

    /// Accepts the next connection and responds to its upgrade request with `status`.
    async fn accept(&self, status: &str) -> Leader {
        let (mut stream, _) = self.listener.accept().await.unwrap();
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(stream.read_u8().await.unwrap());
        }
        let head = String::from_utf8(head).unwrap();
        assert!(head.starts_with("GET /v1/append-stream "), "{head}");
        let response = format!(
            "HTTP/1.1 {status}\r\nconnection: upgrade\r\nupgrade: {PROTOCOL}\r\n\
             content-length: 0\r\n\r\n"
        );
        stream.write_all(response.as_bytes()).await.unwrap();
        Leader {
            stream,
            input: BytesMut::new(),
        }
    }
}

/// The leader's end of a stream.
struct Leader {
    stream: TcpStream,
    input: BytesMut,
}

impl Leader {
    async fn next_frame(&mut self) -> AppendFrame {
        loop {
            if let Some(frame) = AppendFrame::decode(&mut self.input).unwrap() {
                return frame;
            }
            let count = self.stream.read_buf(&mut self.input).await.unwrap();
            assert!(count > 0, "the stream was closed");
        }
    }

    async fn respond(&mut self, id: u64, result: Result<AppendResponse, ApiError>) {
        let mut output = BytesMut::new();
        AppendResponseFrame { id, result }
            .encode(&mut output)
            .unwrap();
        self.stream.write_all(&output).await.unwrap();
    }
}

fn appended_at(offset: i64) -> AppendResponse {
    AppendResponse {
        base_offset: Some(Offset(offset)),
        log_append_time: None,
        leader_epoch: LeaderEpoch(0),
        is_duplicate: false,
    }
}

#[tokio::test]
async fn out_of_order_responses_are_matched_to_their_appends() {
    let fixture = Fixture::new().await;
    let leader = async {
        let mut leader = fixture.accept("101 Switching Protocols").await;
        let (first, second) = (leader.next_frame().await, leader.next_frame().await);
        assert_eq!(first.partition, fixture.callee.partition);
        assert!(first.timeout_ms > 0);
        let api_error = ApiError::kafka(KafkaError::NotEnoughReplicas, "too few");
        for frame in [second, first] {
            match &frame.batches[..] {
                b"good" => leader.respond(frame.id, Ok(appended_at(7))).await,
                _ => leader.respond(frame.id, Err(api_error.clone())).await,
            }
        }
        leader
    };
    let (good, bad, _leader) = tokio::join!(
        fixture.append("good", TIMEOUT),
        fixture.append("bad", TIMEOUT),
        leader
    );
    assert_eq!(good.unwrap(), appended_at(7));
    let Err(CallError::Refused(api_error)) = bad else {
        panic!("{bad:?}");
    };
    assert_eq!(
        api_error.body.kafka_error,
        Some(KafkaError::NotEnoughReplicas)
    );
}

#[tokio::test]
async fn broken_stream_gives_unknown_outcome_and_reconnects() {
    let fixture = Fixture::new().await;
    let leader = async {
        let mut leader = fixture.accept("101 Switching Protocols").await;
        leader.next_frame().await;
    };
    let (result, ()) = tokio::join!(fixture.append("sent", TIMEOUT), leader);
    let error = result.unwrap_err();
    assert!(!error.is_surely_without_effect(), "{error}");

    let leader = async {
        let mut leader = fixture.accept("101 Switching Protocols").await;
        let frame = leader.next_frame().await;
        leader.respond(frame.id, Ok(appended_at(1))).await;
        leader
    };
    // An append that races with the closing of the old stream reports that it was not sent.
    let retry = async {
        loop {
            match fixture.append("again", TIMEOUT).await {
                Err(error) if error.is_surely_without_effect() => {}
                result => return result,
            }
        }
    };
    let (result, _leader) = tokio::join!(retry, leader);
    assert_eq!(result.unwrap(), appended_at(1));
}

#[tokio::test]
async fn restarted_leader_gets_a_new_stream_although_the_old_one_is_open() {
    let mut fixture = Fixture::new().await;
    let mut open_streams = Vec::new();
    for (epoch, offset) in [(5, 0), (9, 1)] {
        fixture.callee.broker_epoch = Some(BrokerEpoch(epoch));
        let leader = tokio::time::timeout(TIMEOUT, async {
            let mut leader = fixture.accept("101 Switching Protocols").await;
            let frame = leader.next_frame().await;
            leader.respond(frame.id, Ok(appended_at(offset))).await;
            leader
        });
        let (result, leader) = tokio::join!(fixture.append("a", TIMEOUT), leader);
        assert_eq!(result.unwrap(), appended_at(offset));
        open_streams.push(leader.unwrap());
    }
}

#[tokio::test]
async fn failed_upgrade_or_connect_sends_nothing() {
    let fixture = Fixture::new().await;
    let (result, _leader) = tokio::join!(fixture.append("a", TIMEOUT), fixture.accept("200 OK"));
    let error = result.unwrap_err();
    assert!(error.is_surely_without_effect(), "{error}");

    let fixture = Fixture::new().await;
    let (result, _leader) = tokio::join!(
        fixture.append("b", TIMEOUT),
        fixture.accept("503 Service Unavailable")
    );
    assert!(matches!(result, Err(CallError::Refused(_))), "{result:?}");

    let Fixture {
        listener,
        streams,
        callee,
    } = Fixture::new().await;
    drop(listener);
    let appended = streams.append(&callee, Bytes::new(), RequiredAcks::All, TIMEOUT);
    let error = appended.await.unwrap_err();
    assert!(error.is_surely_without_effect(), "{error}");
}

#[tokio::test]
async fn silent_stream_is_closed_after_a_timeout() {
    let fixture = Fixture::new().await;
    let leader = async {
        let mut silent = fixture.accept("101 Switching Protocols").await;
        silent.next_frame().await;
        // The client closes the stream even though the leader keeps it open.
        let count = silent.stream.read_buf(&mut silent.input).await.unwrap();
        assert_eq!(count, 0);
    };
    let (result, ()) = tokio::join!(fixture.append("lost", Duration::from_millis(20)), leader);
    assert!(
        matches!(result, Err(CallError::TimedOut { .. })),
        "{result:?}"
    );
}
