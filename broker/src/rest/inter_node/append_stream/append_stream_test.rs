//! Tests of append streams, over a real listener and over an in-memory pipe.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::join_all;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use trimaran_api::replica::RequiredAcks;
use trimaran_api::replica::append_stream::{AppendFrame, AppendResponseFrame};
use trimaran_api::rest::WriteOutcome;
use trimaran_api::{headers, paths, write_outcome};
use trimaran_data_plane::partition::not_serving;
use trimaran_records::{BatchBuilder, RecordBatch, TimestampType};
use trimaran_transport::{Limits, bind};
use trimaran_types::{BrokerId, KafkaError, Timestamp};

use crate::peer::routing::fake::{FakePartitions, image, partition, with_address};
use crate::peer::routing::{PartitionRouter, Remote};
use crate::rest::test_client::{TestBroker, cluster_id};

fn batch(value: &str) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    let value = Some(value.as_bytes());
    builder.push(Timestamp(1), None, value, &[]).unwrap();
    builder.build().unwrap()
}

/// Starts a leader broker, and returns it with the router of another broker that forwards to it.
async fn leader_and_forwarder() -> (TestBroker, PartitionRouter, CancellationToken) {
    let leader = TestBroker::serving();
    let listener = bind("127.0.0.1:0", false).await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let stop = CancellationToken::new();
    let serving = trimaran_transport::serve(
        listener,
        leader.inter_node_routes(),
        Limits::default(),
        stop.clone(),
    );
    tokio::spawn(serving);
    let image = with_address(&image("t", &[Some(1), Some(1)]), BrokerId(1), &address);
    let (sender, images) = watch::channel(Arc::new(image));
    // The sender must outlive the router, which otherwise assumes that the broker is shutting down.
    tokio::spawn(async move { sender.closed().await });
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    let router = PartitionRouter::new(
        BrokerId(3),
        images,
        Arc::new(FakePartitions::default()),
        Remote::new(http, cluster_id()),
    );
    (leader, router, stop)
}

#[tokio::test]
async fn concurrent_appends_on_one_stream_get_distinct_offsets() {
    let (_leader, router, _stop) = leader_and_forwarder().await;
    let deadline = Instant::now() + Duration::from_secs(60);
    let appends = (0..200_u32).map(|number| {
        let (router, batch) = (&router, batch(&number.to_string()));
        async move {
            let partition_id = partition(1, number % 2);
            let appended = router.append(partition_id, vec![batch], RequiredAcks::All, deadline);
            (partition_id, appended.await.unwrap().base_offset.unwrap().0)
        }
    });
    let mut offsets = join_all(appends).await;
    offsets.sort_unstable();
    let expected: Vec<_> = (0..2)
        .flat_map(|number| (0..100_i64).map(move |offset| (partition(1, number), offset)))
        .collect();
    assert_eq!(offsets, expected);
}

#[tokio::test]
async fn forwarded_error_keeps_the_leaders_code_and_write_outcome() {
    let (leader, router, _stop) = leader_and_forwarder().await;
    let partition_id = partition(1, 0);
    leader.partitions.fail_appends(
        partition_id,
        not_serving("t-0", KafkaError::NotEnoughReplicas),
    );
    let deadline = Instant::now() + Duration::from_secs(60);
    let appended = router.append(partition_id, vec![batch("a")], RequiredAcks::All, deadline);
    let error = appended.await.unwrap_err();
    assert_eq!(error.kafka_error(), KafkaError::NotEnoughReplicas);
    assert_eq!(error.outcome(), WriteOutcome::NothingWritten);
}

#[tokio::test]
async fn stream_requires_the_cluster_id_and_an_upgrade_header() {
    let broker = TestBroker::serving();
    let open_stream = |cluster: String| {
        let request = axum::http::Request::get(paths::APPEND_STREAM)
            .header(headers::CLUSTER_ID, cluster)
            .body(axum::body::Body::empty())
            .unwrap();
        broker.request_as_node(request)
    };
    let foreign = open_stream(
        trimaran_types::ClusterId::from_uuid(crate::peer::routing::fake::uuid(1)).to_string(),
    );
    assert_eq!(
        foreign.await.json()["kafka_error"],
        "INCONSISTENT_CLUSTER_ID"
    );
    let plain = open_stream(cluster_id().to_string()).await;
    assert_eq!(plain.status, 426);
    assert_eq!(plain.json()["details"]["outcome"], "nothing-written");
}

#[tokio::test]
async fn corrupt_batch_is_rejected_and_an_invalid_frame_ends_the_stream() {
    let partitions = FakePartitions::default();
    let (mut caller, stream) = tokio::io::duplex(64 * 1024);
    let mut corrupt = BytesMut::from(&batch("a").into_bytes()[..]);
    *corrupt.last_mut().unwrap() ^= 1;
    let mut wire = BytesMut::new();
    let frame = AppendFrame {
        id: 5,
        partition: partition(1, 0),
        acks: RequiredAcks::Leader,
        timeout_ms: 1_000,
        batches: Bytes::from(corrupt),
    };
    frame.encode(&mut wire).unwrap();
    let client = async {
        caller.write_all(&wire).await.unwrap();
        let mut input = BytesMut::new();
        let response = loop {
            if let Some(response) = AppendResponseFrame::decode(&mut input).unwrap() {
                break response;
            }
            assert!(caller.read_buf(&mut input).await.unwrap() > 0);
        };
        caller.write_all(&[0xff; 8]).await.unwrap();
        response
    };
    let (cause, response) = tokio::join!(super::serve(stream, &partitions), client);
    assert_eq!(response.id, 5);
    let error = response.result.unwrap_err();
    assert_eq!(error.body.kafka_error, Some(KafkaError::CorruptMessage));
    assert_eq!(write_outcome(&error), WriteOutcome::NothingWritten);
    assert!(cause.contains("exceeds the limit"), "{cause}");
}
