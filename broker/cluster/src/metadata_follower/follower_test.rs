//! Tests of the metadata follower against a scripted mock controller.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Query, State};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderValue};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Json, Router};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use trimaran_api::controller::{
    FeedEntry, MetadataLogPage, MetadataLogQuery, SNAPSHOT_STREAM, SnapshotFrames, SnapshotPointer,
};
use trimaran_api::rpc::Connector;
use trimaran_api::{ApiError, headers, paths};
use trimaran_commit_log::RealDisk;
use trimaran_metadata::record::{Topic, UserScramCredential};
use trimaran_metadata::{MetadataImage, MetadataRecord, Snapshot};
use trimaran_security::users::{ScramCredential, ScramMechanism};
use trimaran_types::{ClusterId, KafkaError, MetadataOffset, Timestamp, TopicId, TopicName};

use super::{FollowerError, FollowerStart, MetadataCheckpoint, MetadataFollower};
use crate::ControllerClient;

const TIMEOUT: Duration = Duration::from_secs(20);

fn cluster(number: u128) -> ClusterId {
    ClusterId::from_uuid(uuid::Uuid::from_u128(number))
}

fn blank(index: u64, term: u64) -> FeedEntry {
    FeedEntry {
        index,
        term,
        timestamp: None,
        base_offset: None,
        decided_in_term: None,
        records: Vec::new(),
    }
}

fn page(indices: std::ops::Range<u64>, applied_end: u64) -> MetadataLogPage {
    page_of_term(1, indices, applied_end)
}

fn page_of_term(term: u64, indices: std::ops::Range<u64>, applied_end: u64) -> MetadataLogPage {
    MetadataLogPage {
        history: trimaran_metadata::History::Unknown,
        cluster_id: cluster(1),
        next: indices.end,
        entries: indices.map(|index| blank(index, term)).collect(),
        applied_end,
        snapshot: None,
    }
}

/// A mock controller that returns each page once, in order, and then empty pages.
#[derive(Debug, Default)]
struct Script {
    pages: Mutex<VecDeque<MetadataLogPage>>,
    requested_indexes: Mutex<Vec<u64>>,
    snapshot_index: u64,
    snapshots: AtomicUsize,
    /// If set, the next request is rejected with a cluster id mismatch.
    rejects_next: AtomicBool,
}

impl Script {
    fn new(pages: impl IntoIterator<Item = MetadataLogPage>) -> Self {
        Self {
            pages: Mutex::new(pages.into_iter().collect()),
            ..Self::default()
        }
    }
}

async fn log(
    State(script): State<Arc<Script>>,
    Query(query): Query<MetadataLogQuery>,
    request_headers: HeaderMap,
) -> Response {
    assert!(request_headers.contains_key(headers::WITH_CREDENTIALS));
    if script.rejects_next.swap(false, Ordering::Relaxed) {
        let rejection = ApiError::kafka(KafkaError::InconsistentClusterId, "no");
        return (rejection.status, Json(rejection.body)).into_response();
    }
    let from = query.from.unwrap_or_default();
    script.requested_indexes.lock().unwrap().push(from);
    let next = script.pages.lock().unwrap().pop_front();
    if next.is_none() {
        tokio::time::sleep(Duration::from_millis(query.wait_ms.unwrap_or_default())).await;
    }
    Json(next.unwrap_or_else(|| page(from..from, from))).into_response()
}

fn credential_record() -> MetadataRecord {
    let mechanism = ScramMechanism::Sha256;
    MetadataRecord::UserScramCredential(UserScramCredential {
        name: "alice".to_owned(),
        mechanism,
        credential: ScramCredential::from_salted_password(mechanism, b"p", vec![1], 4_096),
    })
}

/// An image of many small topics and one user.
fn large_image(index: u64) -> MetadataImage {
    let topic = |number: u128| {
        MetadataRecord::Topic(Topic::new(
            TopicName::new(&format!("topic-{number}")).unwrap(),
            TopicId::from_uuid(uuid::Uuid::from_u128(number)),
        ))
    };
    let records: Vec<_> = (1..=2_000)
        .map(topic)
        .chain([credential_record()])
        .collect();
    let image = MetadataImage::default().replay_pending(&records).unwrap();
    image.advance(index, 1)
}

/// Streams the snapshot in frames of a few hundred bytes. The first response is cut off after 100
/// frames, and the second has blank credentials.
async fn snapshot(
    State(script): State<Arc<Script>>,
    request_headers: HeaderMap,
) -> (HeaderMap, Body) {
    assert!(request_headers.contains_key(headers::WITH_CREDENTIALS));
    let mut snapshot = Snapshot::from_image(&large_image(script.snapshot_index));
    let attempt = script.snapshots.fetch_add(1, Ordering::Relaxed);
    if attempt == 1 {
        snapshot.blank_credentials();
    }
    let frames = SnapshotFrames::new(cluster(1), snapshot, 300);
    let frames = frames.take(if attempt == 0 { 100 } else { usize::MAX });
    let kind = HeaderValue::from_static(SNAPSHOT_STREAM);
    let headers = HeaderMap::from_iter([(CONTENT_TYPE, kind)]);
    (
        headers,
        Body::from_stream(futures_util::stream::iter(frames)),
    )
}

async fn controller(script: Arc<Script>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let router = Router::new()
        .route(paths::METADATA_LOG, get(log))
        .route(paths::METADATA_SNAPSHOT, get(snapshot))
        .with_state(script);
    let serving = trimaran_transport::serve(
        listener,
        router,
        trimaran_transport::Limits::default(),
        CancellationToken::new(),
    );
    tokio::spawn(serving);
    address
}

async fn follower(
    script: &Arc<Script>,
    cluster_id: Option<ClusterId>,
    directory: &std::path::Path,
    stop: &CancellationToken,
) -> MetadataFollower {
    let address = controller(Arc::clone(script)).await;
    let connector = Connector::new(Duration::from_secs(10));
    MetadataFollower::open(FollowerStart {
        broker_id: trimaran_types::BrokerId(1),
        controllers: Arc::new(ControllerClient::new(connector, vec![address]).following_active()),
        cluster_id,
        checkpoint: MetadataCheckpoint::in_log_dir(Arc::new(RealDisk), directory),
        stop: stop.clone(),
    })
    .await
}

/// Runs a follower until its image reaches `index`, and then stops it.
async fn follow_to(index: u64, script: &Arc<Script>, directory: &std::path::Path) {
    let stop = CancellationToken::new();
    let follower = follower(script, Some(cluster(1)), directory, &stop).await;
    let (mut image, mut status) = (follower.image(), follower.status());
    let running = tokio::spawn(follower.run());
    let arrives = async {
        image
            .wait_for(|image| image.position.index == index)
            .await
            .unwrap();
        status.wait_for(|status| status.is_caught_up).await.unwrap();
    };
    tokio::time::timeout(TIMEOUT, arrives).await.unwrap();
    stop.cancel();
    tokio::time::timeout(TIMEOUT, running)
        .await
        .unwrap()
        .unwrap()
        .unwrap();
}

#[tokio::test]
async fn restart_fetches_from_the_last_checkpointed_entry() {
    let directory = tempfile::tempdir().unwrap();
    let first = Arc::new(Script::new([page(1..4, 6), page(4..6, 6)]));
    follow_to(5, &first, directory.path()).await;
    assert_eq!(first.requested_indexes.lock().unwrap()[..2], [1, 4]);
    let second = Arc::new(Script::new([page(5..8, 10), page(8..10, 10)]));
    follow_to(9, &second, directory.path()).await;
    assert_eq!(second.requested_indexes.lock().unwrap()[..2], [5, 8]);
}

#[tokio::test]
async fn starting_broker_with_a_diverged_history_reloads_its_metadata() {
    let directory = tempfile::tempdir().unwrap();
    let first = Arc::new(Script::new([page(1..6, 6)]));
    follow_to(5, &first, directory.path()).await;
    // The controller's entry at this broker's last index has a later term.
    let forked = Script::new([page_of_term(2, 5..8, 8), page_of_term(2, 1..8, 8)]);
    let forked = Arc::new(forked);
    follow_to(7, &forked, directory.path()).await;
    assert_eq!(forked.requested_indexes.lock().unwrap()[..2], [5, 1]);
    // The checkpoint now has the controller's history.
    let third = Arc::new(Script::new([page_of_term(2, 7..9, 9)]));
    follow_to(8, &third, directory.path()).await;
}

#[tokio::test]
async fn starting_broker_with_a_longer_log_than_a_recovered_quorum_reloads() {
    let directory = tempfile::tempdir().unwrap();
    let first = Arc::new(Script::new([page(1..6, 6)]));
    follow_to(5, &first, directory.path()).await;
    let recovered = Script::new([
        page(5..5, 3),
        page_of_term(2, 2..3, 3),
        page_of_term(2, 1..3, 3),
    ]);
    let recovered = Arc::new(recovered);
    follow_to(2, &recovered, directory.path()).await;
    assert_eq!(recovered.requested_indexes.lock().unwrap()[..3], [5, 2, 1]);
}

#[tokio::test]
async fn serving_broker_keeps_its_history_and_reports_the_fork() {
    let directory = tempfile::tempdir().unwrap();
    let mut pointer = page(0..0, 9);
    pointer.snapshot = Some(SnapshotPointer {
        index: 3,
        term: 2,
        path: paths::METADATA_SNAPSHOT.to_owned(),
    });
    let script = Arc::new(Script::new([page(1..4, 4), pointer]));
    let stop = CancellationToken::new();
    let follower = follower(&script, Some(cluster(1)), directory.path(), &stop).await;
    let (image, mut status) = (follower.image(), follower.status());
    let running = tokio::spawn(follower.run());
    let diverged = status.wait_for(|status| status.diverged_history.is_some());
    let diverged = tokio::time::timeout(TIMEOUT, diverged)
        .await
        .unwrap()
        .unwrap()
        .clone();
    let reason = diverged.diverged_history.unwrap();
    assert!(
        reason.contains("entry 3 is of term 2 there, and of term 1 here"),
        "{reason}"
    );
    assert!(reason.contains("restart this broker"), "{reason}");
    assert_eq!(image.borrow().position.index, 3);
    assert_eq!(image.borrow().position.term, 1);
    stop.cancel();
    running.await.unwrap().unwrap();
}

#[tokio::test]
async fn a_controller_of_an_older_history_is_not_followed() {
    let directory = tempfile::tempdir().unwrap();
    let first = Arc::new(Script::new([page_of_term(4, 1..6, 6)]));
    follow_to(5, &first, directory.path()).await;
    let older = page_of_term(3, 5..8, 8);
    let script = Arc::new(Script::new([older, page_of_term(4, 5..7, 7)]));
    follow_to(6, &script, directory.path()).await;
    assert_eq!(script.requested_indexes.lock().unwrap()[..2], [5, 5]);
}

#[tokio::test]
async fn snapshot_replaces_purged_entries() {
    let directory = tempfile::tempdir().unwrap();
    let mut pointer = page(0..0, 52);
    pointer.next = 51;
    pointer.snapshot = Some(SnapshotPointer {
        index: 50,
        term: 1,
        path: paths::METADATA_SNAPSHOT.to_owned(),
    });
    // The first two snapshots are unusable, so the follower fetches the log again.
    let script = Script::new([pointer.clone(), pointer.clone(), pointer, page(51..52, 52)]);
    let script = Arc::new(Script {
        snapshot_index: 50,
        ..script
    });
    follow_to(51, &script, directory.path()).await;
    assert_eq!(script.requested_indexes.lock().unwrap()[..4], [1, 1, 1, 51]);
    assert_eq!(script.snapshots.load(Ordering::Relaxed), 3);
    let checkpointed =
        MetadataCheckpoint::in_log_dir(Arc::new(RealDisk), directory.path()).load(cluster(1));
    assert_eq!(
        checkpointed.unwrap().unwrap().topics,
        large_image(51).topics
    );
}

#[tokio::test]
async fn page_with_a_blank_credential_is_fetched_again() {
    let directory = tempfile::tempdir().unwrap();
    let mut complete = page(1..2, 2);
    complete.entries[0] = FeedEntry {
        timestamp: Some(Timestamp(1)),
        base_offset: Some(MetadataOffset::ZERO),
        decided_in_term: Some(1),
        records: vec![credential_record()],
        ..blank(1, 1)
    };
    let mut blanked = complete.clone();
    blanked.entries[0].records[0].blank_credential();
    let script = Arc::new(Script::new([blanked, complete]));
    follow_to(1, &script, directory.path()).await;
    let checkpointed =
        MetadataCheckpoint::in_log_dir(Arc::new(RealDisk), directory.path()).load(cluster(1));
    assert_eq!(checkpointed.unwrap().unwrap().users, large_image(1).users);
}

#[tokio::test]
async fn feed_of_another_cluster_stops_the_follower() {
    let directory = tempfile::tempdir().unwrap();
    let script = Arc::new(Script::new([page(1..2, 2)]));
    let stop = CancellationToken::new();
    let follower = follower(&script, Some(cluster(2)), directory.path(), &stop).await;
    let image = follower.image();
    let result = tokio::time::timeout(TIMEOUT, follower.run()).await.unwrap();
    assert!(matches!(result, Err(FollowerError::ForeignCluster { .. })));
    assert_eq!(image.borrow().position.index, 0);
}

#[tokio::test]
async fn cluster_id_mismatch_does_not_stop_a_serving_broker() {
    let directory = tempfile::tempdir().unwrap();
    let script = Arc::new(Script::new([page(1..4, 4)]));
    let stop = CancellationToken::new();
    let follower = follower(&script, Some(cluster(1)), directory.path(), &stop).await;
    let (mut image, mut status) = (follower.image(), follower.status());
    let running = tokio::spawn(follower.run());
    let caught_up = status.wait_for(|status| status.is_caught_up);
    let caught_up = tokio::time::timeout(TIMEOUT, caught_up).await.unwrap();
    drop(caught_up.unwrap());
    script.rejects_next.store(true, Ordering::Relaxed);
    let rejected = async {
        while script.rejects_next.load(Ordering::Relaxed) {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, rejected).await.unwrap();
    script.pages.lock().unwrap().push_back(page(4..6, 6));
    let advanced = image.wait_for(|image| image.position.index == 5);
    drop(
        tokio::time::timeout(TIMEOUT, advanced)
            .await
            .unwrap()
            .unwrap(),
    );
    stop.cancel();
    running.await.unwrap().unwrap();
}

#[tokio::test]
async fn empty_directory_adopts_the_controllers_cluster_id() {
    let directory = tempfile::tempdir().unwrap();
    let script = Arc::new(Script::new([page(1..2, 2)]));
    let stop = CancellationToken::new();
    let follower = follower(&script, None, directory.path(), &stop).await;
    let mut status = follower.status();
    tokio::spawn(follower.run());
    let adopted = status.wait_for(|status| status.cluster_id == Some(cluster(1)));
    tokio::time::timeout(TIMEOUT, adopted)
        .await
        .unwrap()
        .unwrap();
    stop.cancel();
}
