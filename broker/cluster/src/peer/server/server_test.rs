//! Tests of the partition routes and of append streams, over a real listener and over an in-memory pipe.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use bytes::{Bytes, BytesMut};
use futures_util::future::join_all;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use trimaran_api::replica::append_stream::{AppendFrame, AppendResponseFrame, STREAMED_BYTES_MAX};
use trimaran_api::replica::{
    IncrementalFetchRequest, Isolation, LeadershipsQuery, REPLICA_FETCH_PROTOCOL, ReadQuery,
    ReplicaFetchRequest, RequiredAcks, fetch_stream,
};
use trimaran_api::rest::WriteOutcome;
use trimaran_api::rpc::{CallError, Connector, Request};
use trimaran_api::{ApiError, paths, write_outcome};
use trimaran_certificates::{Authority, valid_for_days};
use trimaran_data_plane::byte_budget::ByteBudget;
use trimaran_data_plane::codec_work::CodecWork;
use trimaran_records::{BatchBuilder, RecordBatch, TimestampType};
use trimaran_test_replicas::{TestReplicas, image, partition, uuid, with_address};
use trimaran_transport::{Limits, NodeName, NodeRole, Tls, TlsSettings, bind, serve};
use trimaran_types::{
    BrokerEpoch, BrokerId, ClusterId, KafkaError, MetadataOffset, Offset, Timestamp,
};

use super::append::serve_stream;
use super::{LocalBroker, PeerServer};
use crate::peer::PeerClient;
use crate::peer::routing::PartitionRouter;
use crate::peer::stream::{read_frame, write_message};

fn batch(value: &str) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    let value = Some(value.as_bytes());
    builder.push(Timestamp(1), None, value, &[]).unwrap();
    builder.build().unwrap()
}

fn cluster_id() -> ClusterId {
    ClusterId::from_uuid(uuid(77))
}

fn connector() -> Connector {
    Connector::new(Duration::from_secs(10))
}

/// The server of broker 1, on a loopback port.
struct Leader {
    server: Arc<PeerServer>,
    partitions: TestReplicas,
    address: String,
}

impl Leader {
    async fn starting(tls: Option<Tls>) -> Self {
        let budget = || ByteBudget::new(64 * 1024 * 1024);
        let server = PeerServer::new(budget(), budget(), || ApiError::new(503, "starting"));
        let listener = bind("127.0.0.1:0", false).await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let routes = server.routes_with::<()>(Router::new());
        tokio::spawn(serve(
            listener,
            routes,
            Limits {
                tls,
                ..Limits::default()
            },
            CancellationToken::new(),
        ));
        Self {
            server,
            partitions: TestReplicas::new().await,
            address,
        }
    }

    async fn serving() -> Self {
        Self::serving_with(None).await
    }

    async fn serving_with(tls: Option<Tls>) -> Self {
        let leader = Self::starting(tls).await;
        leader.server.start(LocalBroker {
            broker_id: BrokerId(1),
            cluster_id: cluster_id(),
            images: watch::channel(Arc::default()).1,
            partitions: leader.partitions.replicas(),
            codecs: CodecWork::default(),
        });
        leader
    }

    /// Sends `GET path` as a broker of the same cluster, and returns the error.
    async fn rejection(&self, path: &str) -> ApiError {
        let peers = PeerClient::new(connector(), cluster_id());
        match peers
            .send(BrokerId(1), &self.address, Request::get(path))
            .await
        {
            Err(CallError::Refused(error)) => error,
            other => panic!("{other:?}"),
        }
    }
}

/// Starts a leader, and returns it with the router of another broker that forwards to it.
async fn leader_and_forwarder() -> (Leader, PartitionRouter) {
    let leader = Leader::serving().await;
    let image = with_address(
        &image("t", &[Some(1), Some(1)]),
        BrokerId(1),
        &leader.address,
    );
    let (sender, images) = watch::channel(Arc::new(image));
    // The sender must outlive the router, which otherwise assumes that the broker is shutting down.
    tokio::spawn(async move { sender.closed().await });
    let router = PartitionRouter::new(
        BrokerId(3),
        images,
        TestReplicas::new().await.replicas(),
        PeerClient::new(connector(), cluster_id()),
    );
    (leader, router)
}

#[tokio::test]
async fn concurrent_appends_on_one_stream_get_distinct_offsets() {
    let (_leader, router) = leader_and_forwarder().await;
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
    let (leader, router) = leader_and_forwarder().await;
    let partition_id = partition(1, 0);
    leader.partitions.require_more_replicas(partition_id).await;
    let deadline = Instant::now() + Duration::from_secs(60);
    let appended = router.append(partition_id, vec![batch("a")], RequiredAcks::All, deadline);
    let error = appended.await.unwrap_err();
    assert_eq!(error.kafka_error(), KafkaError::NotEnoughReplicas);
    assert_eq!(error.outcome(), WriteOutcome::NothingWritten);
}

#[tokio::test]
async fn stream_requires_the_cluster_id_and_an_upgrade_header() {
    let leader = Leader::serving().await;
    let foreign = PeerClient::new(connector(), ClusterId::from_uuid(uuid(1)));
    let request = Request::get(paths::APPEND_STREAM);
    let result = foreign.send(BrokerId(1), &leader.address, request).await;
    // The caller treats a broker of another cluster like a failed connection.
    assert!(
        matches!(&result, Err(CallError::Unreachable { cause, .. }) if cause.contains("belongs to cluster")),
        "{result:?}"
    );
    let plain = leader.rejection(paths::APPEND_STREAM).await;
    assert_eq!(plain.status, 426);
    assert_eq!(plain.body.details.unwrap()["outcome"], "nothing-written");
}

#[tokio::test]
async fn requests_are_rejected_until_the_server_is_started() {
    let leader = Leader::starting(None).await;
    let error = leader.rejection(paths::REPLICA_FETCH).await;
    assert_eq!(error, ApiError::new(503, "starting"));
}

#[tokio::test]
async fn large_append_is_forwarded_and_read_back() {
    let (leader, router) = leader_and_forwarder().await;
    let (partition_id, deadline) = (partition(1, 0), Instant::now() + Duration::from_secs(60));
    let batches = vec![batch(&"x".repeat(STREAMED_BYTES_MAX))];
    let appended = router.append(partition_id, batches, RequiredAcks::All, deadline);
    appended.await.unwrap();
    let offsets = router.offsets(partition_id, None).await.unwrap();
    assert_eq!(offsets.high_watermark, Offset(1));
    let query = ReadQuery {
        offset: Offset(0),
        bytes_max: 1024 * 1024,
        bytes_min: 1,
        wait_ms: 0,
        isolation: Isolation::default(),
    };
    let records = router.read(partition_id, query).await.unwrap();
    assert_eq!(
        records.bytes,
        leader.partitions.stored(partition_id)[0].bytes()
    );
}

#[tokio::test]
async fn replica_ends_request_for_100_000_partitions_is_accepted() {
    let leader = Leader::serving().await;
    let request = Request::post(paths::REPLICA_ENDS).json(&vec![partition(7, 9_999); 100_000]);
    let peers = PeerClient::new(connector(), cluster_id());
    let response = peers.send(BrokerId(1), &leader.address, request).await;
    assert_eq!(response.unwrap().status(), 200);
}

#[tokio::test]
async fn corrupt_batch_is_rejected_and_an_invalid_frame_ends_the_stream() {
    let partitions = TestReplicas::new().await;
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
    let (cause, response) = tokio::join!(serve_stream(stream, &partitions), client);
    assert_eq!(response.id, 5);
    let error = response.result.unwrap_err();
    assert_eq!(error.body.kafka_error, Some(KafkaError::CorruptMessage));
    assert_eq!(write_outcome(&error), WriteOutcome::NothingWritten);
    assert!(cause.contains("exceeds the limit"), "{cause}");
}

/// Starts a leader with mutual TLS, and returns it with the client of broker 2.
async fn tls_leader_and_follower() -> (Leader, PeerClient) {
    let authority = Authority::create("CA", valid_for_days(1)).unwrap();
    let [leader, follower] = [1, 2].map(NodeName::broker).map(|name| {
        let issued = authority.issue_node(&[name], &[], valid_for_days(1));
        let keystore = issued.unwrap().keystore_pem();
        let settings = TlsSettings::from_pem(&keystore, Some(authority.certificate_pem()));
        Tls::load_for_node(&settings, name).unwrap()
    });
    let connector = connector().with_tls(Some(follower), NodeRole::Broker);
    let peers = PeerClient::new(connector, cluster_id());
    (Leader::serving_with(Some(leader)).await, peers)
}

#[tokio::test]
async fn fetch_in_another_brokers_name_ends_the_stream() {
    let (leader, peers) = tls_leader_and_follower().await;
    for protocol in [
        fetch_stream::PIPELINED_PROTOCOL,
        fetch_stream::PROTOCOL,
        REPLICA_FETCH_PROTOCOL,
    ] {
        let path = paths::REPLICA_FETCH;
        let opening = peers.open_stream(BrokerId(1), &leader.address, path, protocol);
        let (mut stream, mut input) = (opening.await.unwrap(), BytesMut::new());
        for (replica_id, is_served) in [(BrokerId(2), true), (BrokerId(3), false)] {
            let (broker_epoch, wait_ms, bytes_max) = (BrokerEpoch(1), 0, 1);
            if protocol == REPLICA_FETCH_PROTOCOL {
                let request = ReplicaFetchRequest {
                    replica_id,
                    broker_epoch,
                    wait_ms,
                    bytes_max,
                    partitions: Vec::new(),
                };
                let written = write_message(&mut stream, &mut Vec::new(), &request).await;
                written.unwrap();
            } else {
                let request = IncrementalFetchRequest {
                    replica_id,
                    broker_epoch,
                    wait_ms,
                    bytes_max,
                    first_partition: None,
                    changed: Vec::new(),
                    removed: Vec::new(),
                    serves_consumers: false,
                };
                let mut wire = BytesMut::new();
                fetch_stream::encode_request(&request, &mut wire);
                stream.write_all(&wire).await.unwrap();
            }
            let response = read_frame(&mut stream, &mut input, 1024).await;
            assert_eq!(response.is_ok(), is_served, "{protocol} {replica_id}");
        }
    }
}

#[tokio::test]
async fn both_ends_of_a_request_must_be_the_named_brokers() {
    let (leader, peers) = tls_leader_and_follower().await;
    let send = async |callee, caller| {
        let query = LeadershipsQuery {
            leader: BrokerId(caller),
            metadata_end: MetadataOffset(0),
        };
        let request = Request::get(paths::REPLICA_LEADERSHIPS).query(&query);
        peers.send(BrokerId(callee), &leader.address, request).await
    };
    send(1, 2).await.unwrap();
    let wrong_caller = send(1, 3).await.unwrap_err();
    assert!(
        matches!(&wrong_caller, CallError::Refused(error) if error.status == 403),
        "{wrong_caller}"
    );
    let wrong_callee = send(3, 2).await.unwrap_err();
    assert!(
        matches!(wrong_callee, CallError::Unreachable { .. }),
        "{wrong_callee}"
    );
}
