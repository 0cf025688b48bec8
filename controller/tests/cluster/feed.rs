//! Tests the metadata feed: gap-free paging from any controller, long polling and snapshot
//! streaming.

use std::time::{Duration, Instant};

use serde_json::json;
use trimaran_api::client::buffer_response;
use trimaran_api::controller::{
    MetadataLogPage, SNAPSHOT_FRAME_BYTES_MAX, SNAPSHOT_STREAM, SnapshotFrame, SnapshotReader,
};
use trimaran_metadata::{MetadataEntry, MetadataImage, SnapshotReplay};
use trimaran_types::MetadataOffset;

use crate::support::{Cluster, broker_addresses};

async fn fetch_page(cluster: &Cluster, index: usize, query: &str) -> MetadataLogPage {
    let url = format!(
        "http://{}/v1/metadata/log?{query}",
        cluster.addresses[index]
    );
    let request = cluster
        .http
        .get(url)
        .header("accept", "application/msgpack");
    let response = buffer_response(request.send().await.unwrap(), "test").await;
    response.unwrap().metadata_log_page().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn replaying_the_feed_builds_the_same_image() {
    let cluster = Cluster::start_with_stable_leader("broker.session.timeout.ms = 60000").await;
    let broker_addresses = broker_addresses(3).await;
    let leader = cluster.leader().await;
    for broker in 1..=3 {
        cluster
            .join(leader, broker, broker_addresses[broker as usize - 1])
            .await;
    }
    for name in ["a", "b"] {
        assert_eq!(cluster.create_topic(leader, name).await.0, 200);
    }
    let follower = cluster.follower().await;
    let end = cluster.applied_end(leader).await;
    let mut image = MetadataImage::default();
    let mut next = 0;
    while next < end {
        // Use a small page size to force several pages.
        let page = fetch_page(
            &cluster,
            follower,
            &format!("from={next}&max_bytes=300&wait_ms=5000"),
        )
        .await;
        assert!(!page.entries.is_empty() && page.snapshot.is_none());
        for entry in page.entries {
            assert_eq!(entry.index, next);
            image = match entry.decided_in_term {
                Some(term) => {
                    let replayed = MetadataEntry {
                        term,
                        base_offset: entry.base_offset.unwrap(),
                        timestamp: entry.timestamp.unwrap(),
                        records: entry.records,
                    };
                    image.apply(entry.index, entry.term, &replayed).0
                }
                None => image.advance(entry.index, entry.term),
            };
            next += 1;
        }
        assert_eq!(page.next, next);
    }
    let (_, tree) = cluster.get(leader, "/v1/metadata/get").await;
    let rebuilt = serde_json::to_value(&image).unwrap();
    assert_eq!(rebuilt["topics"], tree["topics"]);
    assert_eq!(rebuilt["brokers"], tree["brokers"]);
    assert!(image.position.next_offset > MetadataOffset(0));
    assert_eq!(image.topics.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn long_poll_returns_on_next_change_or_timeout() {
    let cluster = Cluster::start(1, "broker.session.timeout.ms = 60000").await;
    let broker_addresses = broker_addresses(2).await;
    // A new cluster writes its feature level on its own. Once this registration is acknowledged, no
    // further entries are pending.
    cluster.join(0, 1, broker_addresses[0]).await;
    let end = cluster.applied_end(0).await;
    let started_at = Instant::now();
    let empty = fetch_page(&cluster, 0, &format!("from={end}&wait_ms=100")).await;
    assert!(empty.entries.is_empty() && empty.next == end && empty.snapshot.is_none());
    assert!(started_at.elapsed() >= Duration::from_millis(100));

    let query = format!("from={end}&wait_ms=30000");
    let waiting = fetch_page(&cluster, 0, &query);
    let joining = cluster.join(0, 2, broker_addresses[1]);
    let (next_page, _) = tokio::join!(waiting, joining);
    assert_eq!(next_page.entries[0].index, end);
    assert!(
        started_at.elapsed() < Duration::from_secs(20),
        "the poll must return before its timeout"
    );

    let beyond_end = fetch_page(&cluster, 0, &format!("from={}&wait_ms=10", end + 1_000)).await;
    assert_eq!(
        (beyond_end.entries.len(), beyond_end.next),
        (0, end + 1_000)
    );
    let (status, body) = cluster.get(0, "/v1/metadata/log?from=x").await;
    assert_eq!(
        (status, &body["kafka_error"]),
        (400, &json!("INVALID_REQUEST")),
        "{body}"
    );
    let (status, body) = cluster.get(0, "/v1/metadata/get/topics/none").await;
    assert_eq!(status, 404, "{body}");
}

#[tokio::test(flavor = "multi_thread")]
async fn streamed_snapshot_builds_the_same_image() {
    let cluster = Cluster::start(1, "broker.session.timeout.ms = 60000").await;
    let broker_addresses = broker_addresses(1).await;
    cluster.join(0, 1, broker_addresses[0]).await;
    for name in ["a", "b", "c"] {
        assert_eq!(cluster.create_topic(0, name).await.0, 200);
    }
    let url = format!("http://{}/v1/metadata/snapshot", cluster.addresses[0]);
    let request = cluster.http.get(url).header("accept", SNAPSHOT_STREAM);
    let mut response = request.send().await.unwrap();
    assert_eq!(response.headers()["content-type"], SNAPSHOT_STREAM);
    let mut reader = SnapshotReader::new(SNAPSHOT_FRAME_BYTES_MAX);
    let mut replay = None;
    while let Some(bytes) = response.chunk().await.unwrap() {
        reader.fill(&bytes);
        while let Some(frame) = reader.next_frame().unwrap() {
            match frame {
                SnapshotFrame::Header(head) => replay = Some(SnapshotReplay::begin(head.position)),
                SnapshotFrame::Records(records) => {
                    replay.as_mut().unwrap().replay(&records).unwrap();
                }
            }
        }
    }
    reader.finish().unwrap();
    let rebuilt = serde_json::to_value(replay.unwrap().finish()).unwrap();
    let (_, tree) = cluster.get(0, "/v1/metadata/get").await;
    assert_eq!(rebuilt["topics"], tree["topics"]);
    assert_eq!(rebuilt["brokers"], tree["brokers"]);
}
