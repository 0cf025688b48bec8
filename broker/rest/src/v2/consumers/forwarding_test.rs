//! Tests of consumers whose client connects to another broker than their coordinator.

use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, Method, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;
use trimaran_api::forwarding::group_operation_path;
use trimaran_api::{ApiError, body, headers, paths};
use trimaran_broker_coordinators::groups::OFFSETS_TOPIC;
use trimaran_broker_ops::{ClientListener, OpResult, RequestContext};
use trimaran_metadata::record::PartitionChange;
use trimaran_metadata::{ChangeReason, MetadataRecord, MetadataVersion};
use trimaran_test_broker::{TestBroker, cluster_id};
use trimaran_test_replicas::{image, partition, with_address};
use trimaran_transport::{Limits, Peer, bind, serve};
use trimaran_types::{BrokerId, KafkaError};

use crate::consumers_test::ConsumerClient;
use crate::test_client::HttpClient;

/// The level at which brokers relay raw HTTP, and the one at which they forward typed requests.
const LEVELS: [MetadataVersion; 2] = [MetadataVersion::V2, MetadataVersion::V3];

/// What happens to one request between the brokers.
#[derive(Debug, Clone, Copy)]
enum Fault {
    /// The coordinator runs the request, and the connection breaks before the response.
    LoseResponse,
    /// The coordinator is still loading.
    Loading,
    /// The sender gives up, and the request stays in the network.
    Delay,
}

/// The connection between the brokers.
#[derive(Debug, Default)]
struct Link {
    next_fault: Option<Fault>,
    paths: Vec<String>,
    delayed: Option<Request>,
}

/// A coordinator, and a broker that reaches it over a loopback listener.
struct Brokers {
    entry: TestBroker,
    coordinator: TestBroker,
    link: Arc<Mutex<Link>>,
}

impl Brokers {
    async fn start(level: MetadataVersion) -> Self {
        let (entry, coordinator) = (
            TestBroker::serving().await,
            TestBroker::coordinating().await,
        );
        let link = Arc::default();
        let layer = from_fn_with_state(Arc::clone(&link), cross_link);
        let routes = coordinator.inter_node_routes().layer(layer);
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move { axum::serve(listener, routes).await.unwrap() });
        let metadata = with_address(&image(OFFSETS_TOPIC, &[Some(2)]), BrokerId(2), &address);
        let metadata = metadata.replay_pending(&[level.record().into()]).unwrap();
        entry.images.send_replace(Arc::new(metadata));
        Self {
            entry,
            coordinator,
            link,
        }
    }

    fn inject(&self, fault: Fault) {
        self.link.lock().next_fault = Some(fault);
    }

    /// Elects the same coordinator in a new leader epoch, so that it loads its groups again.
    async fn reelect_coordinator(&self) {
        // The two brokers know `__consumer_offsets` under different ids.
        for (broker, topic, count) in [(&self.coordinator, 2, 3), (&self.entry, 1, 1)] {
            let image = broker.images.borrow().clone();
            let elect = |number| {
                let id = partition(topic, number);
                let mut change =
                    PartitionChange::new(id.topic_id, id.partition, ChangeReason::Elected);
                change.leader = Some(image.partition(id).unwrap().leader);
                change.into()
            };
            let records: Vec<MetadataRecord> = (0..count).map(elect).collect();
            let changed = image.replay_pending(&records).unwrap();
            broker.set_image(changed).await;
        }
    }

    fn take_paths(&self) -> Vec<String> {
        std::mem::take(&mut self.link.lock().paths)
    }
}

async fn cross_link(
    State(link): State<Arc<Mutex<Link>>>,
    mut request: Request,
    next: Next,
) -> Response {
    link.lock().paths.push(request.uri().path().to_owned());
    // Every test broker has the id 1, but the other broker knows the coordinator as broker 2.
    let target = HeaderValue::from_static("broker-1");
    request.headers_mut().insert(headers::TARGET_NODE, target);
    let fault = link.lock().next_fault.take();
    match fault {
        None => next.run(request).await,
        Some(Fault::Loading) => {
            ApiError::kafka(KafkaError::CoordinatorLoadInProgress, "loading").to_response()
        }
        Some(Fault::Delay) => {
            let (parts, body) = request.into_parts();
            let bytes = axum::body::to_bytes(body, usize::MAX).await.unwrap();
            let mut delayed = Request::post(parts.uri).body(bytes.into()).unwrap();
            *delayed.headers_mut() = parts.headers;
            link.lock().delayed = Some(delayed);
            ApiError::kafka(KafkaError::CoordinatorNotAvailable, "timed out").to_response()
        }
        Some(Fault::LoseResponse) => {
            assert!(next.run(request).await.status().is_success());
            let broken = stream::iter([Err::<Vec<u8>, _>(io::Error::other("reset"))]);
            (StatusCode::BAD_GATEWAY, Body::from_stream(broken)).into_response()
        }
    }
}

#[tokio::test]
async fn consumer_works_through_another_broker_with_one_request_for_each_operation() {
    for (level, prefix) in LEVELS
        .into_iter()
        .zip([paths::COORDINATOR.to_owned(), group_operation_path("")])
    {
        let brokers = Brokers::start(level).await;
        let entry = &brokers.entry;
        brokers.coordinator.produce_values(0, 0..3).await;
        let a = entry.create_consumer("a", Value::Null).await;
        assert_eq!(entry.assigned_partition_count(&a).await, 3);
        assert_eq!(entry.poll_values(&a).await, [0, 1, 2]);
        let offsets = format!("{a}/offsets");
        let commit = entry.send(Method::POST, &offsets, Value::Null).await;
        assert_eq!(commit.status, StatusCode::OK, "{commit:?}");
        assert_eq!(entry.get(&offsets).await.json()["offsets"][0]["offset"], 3);
        let seek = json!({ "offsets": [{ "topic": "t", "partition": 0, "offset": 1 }] });
        let positions = format!("{a}/positions");
        entry.send(Method::POST, &positions, seek).await;
        assert_eq!(entry.poll_values(&a).await, [1, 2]);
        let deleted = entry.send(Method::DELETE, &a, Value::Null).await;
        assert_eq!(deleted.status, StatusCode::NO_CONTENT, "{deleted:?}");
        let paths = brokers.take_paths();
        let verdicts = paths
            .iter()
            .filter(|it| it.ends_with("judge-delivery"))
            .count();
        assert_eq!(verdicts, if level == MetadataVersion::V2 { 0 } else { 2 });
        assert_eq!(paths.len() - verdicts, 9, "{paths:?}");
        assert!(paths.iter().all(|it| it.starts_with(&prefix)), "{paths:?}");
    }
}

#[tokio::test]
async fn responses_are_the_same_on_both_brokers() {
    for level in LEVELS {
        let brokers = Brokers::start(level).await;
        let a = brokers.entry.create_consumer("a", Value::Null).await;
        let json = "application/vnd.kafka.json.v2+json";
        for (path, accept, status) in [
            (format!("{a}/records?timeout=0"), json, 200),
            (format!("{a}/subscription"), json, 200),
            (format!("{a}x/records"), json, 404),
            (
                format!("{a}/records"),
                "application/vnd.kafka.text.v2+json",
                406,
            ),
            (format!("{a}/topics/{OFFSETS_TOPIC}"), json, 409),
        ] {
            let request = || {
                let request = Request::get(&path).header("accept", accept);
                request.body(Body::empty()).unwrap()
            };
            let direct = brokers.coordinator.request(request()).await;
            let forwarded = brokers.entry.request(request()).await;
            assert_eq!(forwarded.status, status, "{path} {forwarded:?}");
            assert_eq!(forwarded.text, direct.text, "{path}");
            assert_eq!(forwarded.headers, direct.headers, "{path}");
        }
    }
}

#[tokio::test]
async fn records_of_a_lost_response_are_delivered_by_the_retry() {
    for level in LEVELS {
        let brokers = Brokers::start(level).await;
        brokers.coordinator.produce_values(0, 0..3).await;
        let a = brokers.entry.create_consumer("a", Value::Null).await;
        brokers.take_paths();
        brokers.inject(Fault::LoseResponse);
        assert_eq!(brokers.entry.poll_values(&a).await, [0, 1, 2]);
        assert_eq!(
            brokers
                .take_paths()
                .iter()
                .filter(|it| !it.ends_with("judge-delivery"))
                .count(),
            2
        );
        assert!(brokers.entry.poll_values(&a).await.is_empty());
    }
}

#[tokio::test]
async fn poll_that_is_delayed_until_a_later_leader_epoch_consumes_no_record() {
    let brokers = Brokers::start(MetadataVersion::V3).await;
    let a = brokers.entry.create_consumer("a", Value::Null).await;
    brokers.inject(Fault::Delay);
    assert!(brokers.entry.poll_values(&a).await.is_empty());
    brokers.reelect_coordinator().await;
    assert_eq!(brokers.entry.assigned_partition_count(&a).await, 3);
    brokers.coordinator.produce_values(0, 0..3).await;
    let delayed = brokers.link.lock().delayed.take().unwrap();
    let response = brokers.coordinator.inter_node_routes().oneshot(delayed);
    assert_eq!(response.await.unwrap().status(), StatusCode::OK);
    assert_eq!(brokers.entry.poll_values(&a).await, [0, 1, 2]);
}

#[tokio::test]
async fn records_that_the_forwarding_broker_never_writes_are_not_committed() {
    for accept in ["application/vnd.kafka.json.v2+json", "application/x-ndjson"] {
        let Brokers {
            entry, coordinator, ..
        } = &Brokers::start(MetadataVersion::V3).await;
        coordinator.produce_values(0, 0..3).await;
        let a = entry.create_consumer("a", Value::Null).await;
        let request = Request::get(format!("{a}/records")).header("accept", accept);
        let _unwritten = entry
            .client_routes()
            .oneshot(request.body(Body::empty()).unwrap())
            .await
            .unwrap();
        let offsets = format!("{a}/offsets");
        // A stream makes its first delivery a moment after it opens.
        let commit_fails = async {
            while coordinator
                .send(Method::POST, &offsets, Value::Null)
                .await
                .status
                != 409
            {}
        };
        timeout(Duration::from_secs(60), commit_fails)
            .await
            .unwrap();
        assert_eq!(
            coordinator.get(&offsets).await.json()["offsets"][0]["offset"],
            0
        );
        assert_eq!(coordinator.poll_values(&a).await, [0, 1, 2]);
    }
}

#[tokio::test]
async fn verdict_becomes_overdue_for_a_client_that_gives_up_each_poll_sooner() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..3).await;
    let a = broker.create_consumer("a", Value::Null).await;
    let request = Request::get(format!("{a}/records")).body(Body::empty());
    let _unwritten = broker.client_routes().oneshot(request.unwrap()).await;
    for _ in 0..60 {
        if let Ok(values) = timeout(Duration::from_secs(1), broker.poll_values(&a)).await {
            return assert_eq!(values, [0, 1, 2]);
        }
    }
    panic!("every poll waited for the verdict again");
}

#[tokio::test]
async fn creation_is_retried_only_if_it_had_no_effect() {
    for level in LEVELS {
        let brokers = Brokers::start(level).await;
        let create = || (brokers.entry).send(Method::POST, "/consumers/g", Value::Null);
        brokers.inject(Fault::Loading);
        assert_eq!(create().await.status, StatusCode::OK);
        assert_eq!(brokers.take_paths().len(), 2);
        brokers.inject(Fault::LoseResponse);
        let unknown = create().await;
        assert_eq!(unknown.error_code(), 50003, "{unknown:?}");
        assert!(unknown.text.contains("may have been created"));
        assert_eq!(brokers.take_paths().len(), 1);
    }
}

#[tokio::test]
async fn stream_delivers_records_and_its_final_error_through_another_broker() {
    for level in LEVELS {
        let brokers = Brokers::start(level).await;
        let a = brokers.entry.create_consumer("a", Value::Null).await;
        let request = Request::get(format!("{a}/records")).header("accept", "text/event-stream");
        let request = request.body(Body::empty()).unwrap();
        let response = brokers
            .entry
            .client_routes()
            .oneshot(request)
            .await
            .unwrap();
        assert_eq!(
            response.headers()["content-type"],
            "text/event-stream; charset=utf-8"
        );
        let mut chunks = response.into_body().into_data_stream();
        let mut next_event = async || {
            let chunk = timeout(Duration::from_secs(30), chunks.next()).await;
            let chunk = chunk.expect("timed out reading the stream")?.unwrap();
            Some(String::from_utf8(chunk.to_vec()).unwrap())
        };
        brokers.coordinator.produce_values(0, 7..8).await;
        let record = next_event().await.unwrap();
        assert!(record.starts_with("event: record\ndata: {"), "{record}");
        assert!(record.contains(r#""value":7"#), "{record}");
        brokers.entry.send(Method::DELETE, &a, Value::Null).await;
        let error = next_event().await.unwrap();
        assert!(
            error.starts_with("event: error\ndata: {\"error_code\":40403"),
            "{error}"
        );
        assert_eq!(next_event().await, None);
    }
}

#[tokio::test]
async fn request_from_another_broker_is_never_forwarded_again() {
    let brokers = Brokers::start(MetadataVersion::V3).await;
    let from_node = |request: http::request::Builder, body: Body| {
        let request = request.header(headers::CLUSTER_ID, cluster_id().to_string());
        request.body(body).unwrap()
    };
    for resource in ["subscription", "records"] {
        let path = format!("{}/consumers/g/instances/a/{resource}", paths::COORDINATOR);
        let request = from_node(Request::get(path), Body::empty());
        let relayed = brokers.entry.request_as_node(request).await;
        assert_eq!(relayed.json()["kafka_error"], "NOT_COORDINATOR");
    }
    let context = RequestContext::new(
        ClientListener::Http,
        Peer::default(),
        Duration::from_secs(1),
    );
    let operation = json!({ "name": { "group": "g", "instance": "a" } });
    let forwarded = json!({ "context": context.to_forwarded(), "operation": operation });
    let request = from_node(
        Request::post(group_operation_path("delete-consumer")),
        body::to_msgpack(&forwarded).unwrap().into(),
    );
    let response = brokers.entry.inter_node_routes().oneshot(request).await;
    let bytes = axum::body::to_bytes(response.unwrap().into_body(), usize::MAX).await;
    let result: OpResult<()> = body::from_msgpack(&bytes.unwrap()).unwrap();
    assert_eq!(result.unwrap_err().code, KafkaError::NotCoordinator);
    assert!(brokers.take_paths().is_empty());
}

#[tokio::test]
async fn abandoned_long_poll_consumes_no_later_record() {
    for is_forwarded in [false, true] {
        let brokers = Brokers::start(MetadataVersion::V3).await;
        let broker = if is_forwarded {
            &brokers.entry
        } else {
            &brokers.coordinator
        };
        let a = broker.create_consumer("a", Value::Null).await;
        let listener = bind("127.0.0.1:0", false).await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        let limits = Limits {
            half_close: true,
            ..Limits::default()
        };
        tokio::spawn(serve(
            listener,
            broker.client_routes(),
            limits,
            CancellationToken::new(),
        ));
        let request = format!("GET {a}/records?timeout=60000 HTTP/1.1\r\nhost: localhost\r\n\r\n");
        client.write_all(request.as_bytes()).await.unwrap();
        let mut response = Vec::new();
        let patience = Duration::from_secs(1);
        assert!(
            timeout(patience, client.read_buf(&mut response))
                .await
                .is_err()
        );
        // The broker cannot distinguish this from a disconnect, and the response shows that it has reacted.
        client.shutdown().await.unwrap();
        let ended = timeout(Duration::from_secs(30), client.read_to_end(&mut response)).await;
        ended.expect("the poll continues").unwrap();
        assert!(broker.poll_values(&a).await.is_empty());
        brokers.coordinator.produce_values(0, 0..3).await;
        let records = broker
            .get(&format!("{a}/records?timeout=30000"))
            .await
            .json();
        assert_eq!(records.as_array().unwrap().len(), 3, "{records}");
    }
}

#[tokio::test]
async fn poll_that_is_cancelled_at_any_point_consumes_no_record() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..3).await;
    let a = broker.create_consumer("a", Value::Null).await;
    // Each attempt is cancelled one wake-up later than the previous one.
    for wake_ups in 1..1_000 {
        let (mut request, mut remaining) = (pin!(broker.poll_values(&a)), wake_ups);
        let attempt = poll_fn(|cx| {
            if remaining == 0 {
                return Poll::Ready(None);
            }
            remaining -= 1;
            request.as_mut().poll(cx).map(Some)
        });
        if let Some(values) = attempt.await {
            assert_eq!(values, [0, 1, 2], "after {wake_ups} wake-ups");
            return;
        }
    }
    panic!("no poll completed");
}
