//! Tests of read streams and watch streams, between a router and a leader on a real listener.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::http::StatusCode;
use axum::middleware::{self, Next};
use axum::response::IntoResponse as _;
use futures_util::future::join_all;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use trimaran_api::replica::{Isolation, ReadQuery};
use trimaran_api::rpc::Connector;
use trimaran_api::{ApiError, paths};
use trimaran_data_plane::byte_budget::ByteBudget;
use trimaran_data_plane::codec_work::CodecWork;
use trimaran_metadata::MetadataImage;
use trimaran_test_replicas::{TestReplicas, image, partition, uuid, with_address};
use trimaran_transport::{Limits, bind, serve};
use trimaran_types::{BrokerId, ClusterId, KafkaError, Offset};

use super::{LocalBroker, PeerServer};
use crate::peer::PeerClient;
use crate::peer::routing::{BoundsWatch, PartitionRouter};

const TIMEOUT: Duration = Duration::from_secs(30);

/// Broker 1, which leads both partitions of a topic, and the router of broker 3.
struct Brokers {
    leader: TestReplicas,
    router: PartitionRouter,
    router_replicas: TestReplicas,
    images: watch::Sender<Arc<MetadataImage>>,
}

impl Brokers {
    async fn start(connections_max: usize, has_streams: bool) -> Self {
        let (leader, cluster_id) = (TestReplicas::new().await, ClusterId::from_uuid(uuid(77)));
        let budget = || ByteBudget::new(64 * 1024 * 1024);
        let server = PeerServer::new(budget(), budget(), || ApiError::new(503, "starting"));
        server.start(LocalBroker {
            broker_id: BrokerId(1),
            cluster_id,
            images: watch::channel(Arc::default()).1,
            partitions: leader.replicas(),
            codecs: CodecWork::default(),
        });
        let hide_streams = move |request: Request, next: Next| async move {
            match request.uri().path() {
                paths::READ_STREAM | paths::WATCH_STREAM if !has_streams => {
                    StatusCode::NOT_FOUND.into_response()
                }
                _ => next.run(request).await,
            }
        };
        let routes = server
            .routes_with::<()>(axum::Router::new())
            .layer(middleware::from_fn(hide_streams));
        let listener = bind("127.0.0.1:0", false).await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let limits = Limits {
            connections_max,
            ..Limits::default()
        };
        tokio::spawn(serve(listener, routes, limits, CancellationToken::new()));
        let image = with_address(&image("t", &[Some(1), Some(1)]), BrokerId(1), &address);
        let images = watch::Sender::new(Arc::new(image));
        let peers = PeerClient::new(Connector::new(TIMEOUT), cluster_id);
        let router_replicas = TestReplicas::new().await;
        Self {
            router: PartitionRouter::new(
                BrokerId(3),
                images.subscribe(),
                router_replicas.replicas(),
                peers,
            ),
            leader,
            router_replicas,
            images,
        }
    }

    async fn fresh_watch(&self) -> BoundsWatch {
        let mut watch = self
            .router
            .watch([partition(1, 0), partition(1, 1)].into_iter());
        timeout(TIMEOUT, watch.refresh()).await.unwrap();
        watch.take_changes();
        watch
    }
}

fn end(watch: &BoundsWatch, index: usize) -> Option<i64> {
    watch.bounds(index).map(|bounds| bounds.high_watermark.0)
}

async fn wait_for_end(watch: &mut BoundsWatch, index: usize, expected: Option<i64>) {
    while end(watch, index) != expected {
        timeout(TIMEOUT, watch.changed()).await.unwrap();
    }
}

fn query(offset: i64, wait_ms: u64) -> ReadQuery {
    ReadQuery {
        offset: Offset(offset),
        bytes_max: 1024,
        bytes_min: 1,
        wait_ms,
        isolation: Isolation::ReadUncommitted,
    }
}

#[tokio::test]
async fn new_watch_has_every_earlier_append_and_waiting_ones_get_each_later_one() {
    for has_streams in [true, false] {
        let brokers = Brokers::start(100, has_streams).await;
        let mut waiting = [brokers.fresh_watch().await, brokers.fresh_watch().await];
        for count in 1..=3 {
            brokers.leader.append_values(partition(1, 1), &["a"]).await;
            for watch in &mut waiting {
                wait_for_end(watch, 1, Some(count)).await;
            }
        }
        drop(waiting);
        for count in 4..=9 {
            brokers.leader.append_values(partition(1, 1), &["a"]).await;
            brokers.leader.append_values(partition(1, 0), &["a"]).await;
            let watch = brokers.fresh_watch().await;
            assert_eq!(
                [end(&watch, 0), end(&watch, 1)],
                [Some(count - 3), Some(count)]
            );
        }
        assert_eq!(brokers.leader.replicas().read_count(), 0);
        let records = brokers
            .router
            .read(partition(1, 1), query(8, 0))
            .await
            .unwrap();
        assert!(!records.bytes.is_empty());
    }
}

#[tokio::test]
async fn watch_follows_a_partition_through_a_lost_leadership_and_to_another_broker() {
    let (brokers, id) = (Brokers::start(100, true).await, partition(1, 0));
    brokers.leader.append_values(id, &["a"]).await;
    let mut watch = brokers.fresh_watch().await;
    brokers.leader.set_leading(id, false).await;
    wait_for_end(&mut watch, 0, None).await;
    brokers.leader.set_leading(id, true).await;
    wait_for_end(&mut watch, 0, Some(1)).await;
    brokers.router_replicas.append_values(id, &["a", "b"]).await;
    brokers
        .images
        .send_replace(Arc::new(image("t", &[Some(3), None])));
    wait_for_end(&mut watch, 0, Some(2)).await;
    assert_eq!(end(&watch, 1), None);
}

#[tokio::test]
async fn waiting_reads_share_one_connection_and_each_gets_its_own_result() {
    let brokers = Brokers::start(1, true).await;
    let waiting =
        join_all((0..200).map(|_| brokers.router.read(partition(1, 0), query(0, 30_000))));
    let others = async {
        let error = brokers
            .router
            .read(partition(1, 1), query(-1, 0))
            .await
            .unwrap_err();
        assert_eq!(error.kafka_error(), KafkaError::OffsetOutOfRange);
        brokers.leader.append_values(partition(1, 0), &["a"]).await;
    };
    let (results, ()) = tokio::join!(waiting, others);
    for result in results {
        assert_eq!(result.unwrap().high_watermark, Offset(1));
    }
}

/// Waits at the end of partition 0 until the leader pushes a record, and returns the end after that record.
async fn start_pushes(brokers: &Brokers, watch: &mut BoundsWatch) -> i64 {
    let (id, before) = (partition(1, 0), end(watch, 0).unwrap());
    watch.await_records([(0, id)].into_iter());
    timeout(TIMEOUT, watch.refresh()).await.unwrap();
    brokers.leader.append_values(id, &["a"]).await;
    wait_for_end(watch, 0, Some(before + 1)).await;
    let pushed = watch.read_pushed(id, &query(before, 0));
    assert_eq!(pushed, brokers.router.read(id, query(before, 0)).await.ok());
    before + 1
}

#[tokio::test]
async fn leader_pushes_to_a_waiting_reader_until_its_credit_is_used_up() {
    let (brokers, id) = (Brokers::start(100, true).await, partition(1, 0));
    let mut watch = brokers.fresh_watch().await;
    let mut offset = start_pushes(&brokers, &mut watch).await;
    while watch.read_pushed(id, &query(offset - 1, 0)).is_some() {
        assert!(watch.is_current() && offset < 200, "{offset}");
        brokers.leader.append_values(id, &["a"]).await;
        offset += 1;
        wait_for_end(&mut watch, 0, Some(offset)).await;
    }
    assert!(offset > 100 && !watch.is_current(), "{offset}");
    start_pushes(&brokers, &mut watch).await;
}

#[tokio::test]
async fn leader_pushes_neither_large_records_nor_open_transactions_nor_after_its_leadership() {
    let (brokers, id) = (Brokers::start(100, true).await, partition(1, 0));
    let mut watch = brokers.fresh_watch().await;
    let offset = start_pushes(&brokers, &mut watch).await;
    brokers
        .leader
        .append_values(id, &[&"x".repeat(70_000)])
        .await;
    wait_for_end(&mut watch, 0, Some(offset + 1)).await;
    assert_eq!(watch.read_pushed(id, &query(offset, 0)), None);

    let offset = start_pushes(&brokers, &mut watch).await;
    brokers.leader.append_in_transaction(id, &["a"]).await;
    wait_for_end(&mut watch, 0, Some(offset + 1)).await;
    assert_eq!(watch.read_pushed(id, &query(offset, 0)), None);
    brokers.leader.commit_transaction(id).await;
    wait_for_end(&mut watch, 0, Some(offset + 2)).await;
    assert!(watch.read_pushed(id, &query(offset, 0)).is_some());

    brokers.leader.set_leading(id, false).await;
    wait_for_end(&mut watch, 0, None).await;
    assert_eq!(watch.read_pushed(id, &query(offset, 0)), None);
}
