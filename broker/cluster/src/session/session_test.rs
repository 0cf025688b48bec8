//! Tests of the session against a scripted mock controller.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use trimaran_api::controller::{
    DamageCause, DamagedReplica, HeartbeatRequest, HeartbeatResponse, RegisterBrokerRequest,
    RegisterBrokerResponse, SessionLease,
};
use trimaran_api::rpc::Connector;
use trimaran_api::{ApiError, paths};
use trimaran_metadata::MetadataImage;
use trimaran_types::{
    BrokerEpoch, BrokerId, ClusterId, DirectoryId, IncarnationId, KafkaError, MetadataOffset,
    PartitionIndex, TopicId, TopicIdPartition,
};

use super::{
    BrokerIdentity, DamageReport, LeaderLease, Session, SessionIntent, SessionStart, SessionState,
};
use crate::ControllerClient;
use crate::metadata_follower::FeedStatus;
use crate::session::SessionConfig;

const TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, Default)]
struct MockController {
    /// If set, the next heartbeat gets no response.
    hangs: AtomicBool,
    errors: Mutex<VecDeque<KafkaError>>,
    received: Mutex<Vec<HeartbeatRequest>>,
    next_epoch: AtomicU64,
    sessions: Mutex<Vec<u64>>,
}

impl MockController {
    /// Waits for a heartbeat that satisfies `predicate`, ignoring the first `skip` heartbeats.
    async fn wait_for_heartbeat(&self, skip: usize, predicate: impl Fn(&HeartbeatRequest) -> bool) {
        let matched = async {
            while !self.received.lock().unwrap()[skip..].iter().any(&predicate) {
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        };
        tokio::time::timeout(TIMEOUT, matched).await.unwrap();
    }
}

fn uuid(number: u128) -> uuid::Uuid {
    uuid::Uuid::from_u128(number)
}

fn cluster_id() -> ClusterId {
    ClusterId::from_uuid(uuid(1))
}

async fn heartbeat(
    State(controller): State<Arc<MockController>>,
    Json(request): Json<HeartbeatRequest>,
) -> Response {
    if controller.hangs.swap(false, Ordering::Relaxed) {
        std::future::pending::<()>().await;
    }
    let rejection = controller.errors.lock().unwrap().pop_front();
    if let Some(error) = rejection {
        let rejection = ApiError::kafka(error, "no");
        return (rejection.status, Json(rejection.body)).into_response();
    }
    let response = HeartbeatResponse {
        disks: Default::default(),
        time: Some(Default::default()),
        is_caught_up: true,
        is_fenced: request.want_fence,
        should_shut_down: request.want_shutdown,
        lease: Some(SessionLease {
            session_ms: 600_000,
            quorum_age_ms: 0,
            metadata_end: MetadataOffset(0),
        }),
    };
    controller.received.lock().unwrap().push(request);
    Json(response).into_response()
}

async fn register(
    State(controller): State<Arc<MockController>>,
    Json(_): Json<RegisterBrokerRequest>,
) -> Json<RegisterBrokerResponse> {
    let broker_epoch = BrokerEpoch(controller.next_epoch.fetch_add(1, Ordering::Relaxed));
    Json(RegisterBrokerResponse {
        cluster_id: cluster_id(),
        broker_epoch,
    })
}

async fn session(
    State(controller): State<Arc<MockController>>,
    axum::extract::Query(query): axum::extract::Query<Vec<(String, u64)>>,
) -> (StatusCode, Body) {
    controller.sessions.lock().unwrap().push(query[0].1);
    let endless = futures_util::stream::pending::<Result<Vec<u8>, std::io::Error>>();
    (StatusCode::OK, Body::from_stream(endless))
}

struct TestSession {
    state: watch::Receiver<SessionState>,
    intent: watch::Sender<SessionIntent>,
    lease: watch::Receiver<Option<LeaderLease>>,
    running: SessionTask,
    _image: watch::Sender<Arc<MetadataImage>>,
    _offline: watch::Sender<Vec<DirectoryId>>,
    damage: watch::Sender<Arc<DamageReport>>,
    feed: watch::Sender<FeedStatus>,
}

async fn start_session(controller: &Arc<MockController>) -> TestSession {
    let address = serve(controller).await;
    start_session_with(address, TIMEOUT, |session| tokio::spawn(session.run()))
}

/// Serves the mock controller on the current runtime and returns its address.
async fn serve(controller: &Arc<MockController>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let router = Router::new()
        .route(paths::BROKER_HEARTBEAT, post(heartbeat))
        .route(paths::BROKERS, post(register))
        .route(paths::BROKER_SESSION, get(session))
        .with_state(Arc::clone(controller));
    let (limits, never) = (
        trimaran_transport::Limits::default(),
        CancellationToken::new(),
    );
    tokio::spawn(trimaran_transport::serve(listener, router, limits, never));
    address
}

type SessionTask = tokio::task::JoinHandle<Result<(), super::SessionError>>;

fn start_session_with(
    address: String,
    session_timeout: Duration,
    run: impl FnOnce(Session) -> SessionTask,
) -> TestSession {
    let connector = Connector::new(Duration::from_secs(10));
    let (image_sender, image) = watch::channel(Arc::new(MetadataImage::default().advance(3, 1)));
    let (offline_sender, offline_directories) = watch::channel(Vec::new());
    let (damage_sender, damage) = watch::channel(Arc::default());
    let (feed_sender, feed) = watch::channel(FeedStatus::default());
    let session = Session::new(SessionStart {
        disks: Arc::default(),
        allows_bypass: true,
        clock: Default::default(),
        is_combined: false,
        file_defaults: Default::default(),
        controllers: Arc::new(ControllerClient::new(connector, vec![address]).following_active()),
        identity: BrokerIdentity {
            broker_id: BrokerId(1),
            incarnation_id: IncarnationId::from_uuid(uuid(2)),
            client_address: "127.0.0.1:1".to_owned(),
            inter_node_address: "127.0.0.1:2".to_owned(),
            kafka_address: "127.0.0.1:3".to_owned(),
            listeners: Vec::new(),
            rack: None,
            directories: vec![DirectoryId::from_uuid(uuid(3))],
            previous_broker_epoch: None,
        },
        cluster_id: cluster_id(),
        state: SessionState::registered(BrokerEpoch(5)),
        image,
        feed,
        offline_directories,
        damage,
        config: SessionConfig {
            heartbeat_interval: Duration::from_millis(20),
            session_timeout,
            registration_timeout: TIMEOUT,
            shutdown_timeout: TIMEOUT,
        },
        lag_time_max: TIMEOUT,
        stop: CancellationToken::new(),
    });
    TestSession {
        state: session.state(),
        intent: session.intent_sender(),
        lease: session.lease(),
        running: run(session),
        _image: image_sender,
        _offline: offline_sender,
        damage: damage_sender,
        feed: feed_sender,
    }
}

async fn wait_for_state(
    state: &mut watch::Receiver<SessionState>,
    reached: impl Fn(&SessionState) -> bool,
) -> SessionState {
    let waited = tokio::time::timeout(TIMEOUT, state.wait_for(|state| reached(state))).await;
    *waited.expect("in time").expect("the session runs")
}

#[tokio::test]
async fn heartbeats_carry_the_intent_and_update_the_state() {
    let controller = Arc::new(MockController::default());
    let mut session = start_session(&controller).await;
    wait_for_state(&mut session.state, |state| state.is_caught_up).await;
    assert!(session.state.borrow().is_fenced);
    session.intent.send_replace(SessionIntent::SERVING);
    wait_for_state(&mut session.state, |state| !state.is_fenced).await;
    session.intent.send_replace(SessionIntent::STOPPING);
    wait_for_state(&mut session.state, |state| state.should_shut_down).await;
    let received = controller.received.lock().unwrap();
    assert!(
        received
            .iter()
            .all(|request| request.broker_epoch == BrokerEpoch(5))
    );
    assert_eq!(
        received.last().map(|request| request.want_shutdown),
        Some(true)
    );
}

#[tokio::test]
async fn lost_registration_is_renewed_and_the_connection_uses_the_new_epoch() {
    let controller = Arc::new(MockController::default());
    controller.next_epoch.store(40, Ordering::Relaxed);
    controller
        .errors
        .lock()
        .unwrap()
        .extend([KafkaError::NotController, KafkaError::StaleBrokerEpoch]);
    let mut session = start_session(&controller).await;
    let again = wait_for_state(&mut session.state, |state| {
        state.broker_epoch == BrokerEpoch(40) && state.is_caught_up
    })
    .await;
    assert!(again.is_connected);
    let follows = async {
        while controller.sessions.lock().unwrap().last() != Some(&40) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, follows).await.unwrap();
}

#[tokio::test]
async fn hanging_heartbeat_is_retried_within_the_session_timeout() {
    let controller = Arc::new(MockController::default());
    let address = serve(&controller).await;
    let session_timeout = Duration::from_secs(3);
    let run = |session: Session| tokio::spawn(session.run());
    let mut session = start_session_with(address, session_timeout, run);
    wait_for_state(&mut session.state, |state| state.is_caught_up).await;
    controller.hangs.store(true, Ordering::Relaxed);
    let hangs = async {
        while controller.hangs.load(Ordering::Relaxed) {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, hangs).await.unwrap();
    let heartbeat_count = controller.received.lock().unwrap().len();
    let next = async {
        while controller.received.lock().unwrap().len() == heartbeat_count {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    // KAFKA-14392: the retry must arrive within a session timeout of the last received heartbeat.
    tokio::time::timeout(session_timeout, next).await.unwrap();
}

#[tokio::test]
async fn losing_the_registration_drops_the_lease() {
    let controller = Arc::new(MockController::default());
    let mut session = start_session(&controller).await;
    wait_for_state(&mut session.state, |state| state.is_caught_up).await;
    assert_eq!(*session.lease.borrow(), None, "fenced brokers lead nothing");
    session.intent.send_replace(SessionIntent::SERVING);
    let granted = session.lease.wait_for(Option::is_some);
    tokio::time::timeout(TIMEOUT, granted)
        .await
        .unwrap()
        .unwrap();
    // All later heartbeats fail too, so only the lost registration can clear the lease.
    let lost = [KafkaError::StaleBrokerEpoch];
    let silence = std::iter::repeat_n(KafkaError::NotController, 10_000);
    let errors = lost.into_iter().chain(silence);
    controller.errors.lock().unwrap().extend(errors);
    let ended = session.lease.wait_for(Option::is_none);
    tokio::time::timeout(TIMEOUT, ended).await.unwrap().unwrap();
}

#[tokio::test]
async fn controller_of_another_cluster_does_not_end_the_session() {
    let controller = Arc::new(MockController::default());
    controller
        .errors
        .lock()
        .unwrap()
        .push_back(KafkaError::InconsistentClusterId);
    let mut session = start_session(&controller).await;
    wait_for_state(&mut session.state, |state| state.is_caught_up).await;
    assert!(controller.errors.lock().unwrap().is_empty());
    assert!(!session.running.is_finished());
}

#[tokio::test]
async fn broker_stays_fenced_until_all_corrupt_replicas_are_reported() {
    let controller = Arc::new(MockController::default());
    let mut session = start_session(&controller).await;
    let replica = |number| DamagedReplica {
        partition: TopicIdPartition {
            topic_id: TopicId::from_uuid(uuid(number)),
            partition: PartitionIndex(0),
        },
        cause: DamageCause::Corrupt,
        served_up_to: None,
    };
    let report = |number, has_more| {
        Arc::new(DamageReport {
            damaged: vec![replica(number)],
            has_more,
            ..DamageReport::default()
        })
    };
    session.damage.send_replace(report(7, true));
    session.intent.send_replace(SessionIntent::SERVING);
    let wait_for_report = |number| {
        let controller = Arc::clone(&controller);
        async move {
            let is_reported =
                |request: &HeartbeatRequest| request.damaged_replicas == [replica(number)];
            while !controller.received.lock().unwrap().iter().any(is_reported) {
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        }
    };
    tokio::time::timeout(TIMEOUT, wait_for_report(7))
        .await
        .unwrap();
    session.damage.send_replace(report(8, false));
    wait_for_state(&mut session.state, |state| !state.is_fenced).await;
    for request in controller.received.lock().unwrap().iter() {
        let is_first_part = request.damaged_replicas == [replica(7)];
        assert!(request.want_fence || !is_first_part, "{request:?}");
    }
    // An incomplete report does not fence a broker that is already unfenced.
    session.damage.send_replace(report(9, true));
    tokio::time::timeout(TIMEOUT, wait_for_report(9))
        .await
        .unwrap();
    assert!(!session.state.borrow().is_fenced);
}

#[tokio::test]
async fn heartbeats_report_replicas_on_full_disks_until_space_is_freed() {
    let controller = Arc::new(MockController::default());
    let session = start_session(&controller).await;
    session.intent.send_replace(SessionIntent::SERVING);
    let partition = TopicIdPartition {
        topic_id: TopicId::from_uuid(uuid(7)),
        partition: PartitionIndex(3),
    };
    for lacking_space in [vec![partition], Vec::new()] {
        let heartbeat_count = controller.received.lock().unwrap().len();
        let report = DamageReport {
            lacking_space: lacking_space.clone(),
            ..DamageReport::default()
        };
        session.damage.send_replace(Arc::new(report));
        let predicate =
            |request: &HeartbeatRequest| request.replicas_lacking_space == lacking_space;
        controller
            .wait_for_heartbeat(heartbeat_count, predicate)
            .await;
    }
    assert!(!session.state.borrow().is_fenced);
    assert!(session.lease.borrow().is_some(), "it stays in every ISR");
}

#[tokio::test]
async fn heartbeats_report_metadata_feed_problems() {
    let controller = Arc::new(MockController::default());
    let session = start_session(&controller).await;
    for problem in [None, Some("another metadata history"), None] {
        let heartbeat_count = controller.received.lock().unwrap().len();
        session.feed.send_replace(FeedStatus {
            diverged_history: problem.map(str::to_owned),
            ..FeedStatus::default()
        });
        let predicate = |request: &HeartbeatRequest| request.metadata_problem.as_deref() == problem;
        controller
            .wait_for_heartbeat(heartbeat_count, predicate)
            .await;
    }
}

/// Blocks the current thread until `is_done`, like a file write while the disk is busy.
fn block_thread_until(what: &str, mut is_done: impl FnMut() -> bool) {
    let started_at = std::time::Instant::now();
    while !is_done() {
        assert!(
            started_at.elapsed() < TIMEOUT,
            "timed out waiting for {what}"
        );
        std::thread::sleep(Duration::from_millis(1));
    }
}

#[test]
fn heartbeats_survive_a_blocked_runtime_for_one_session_timeout() {
    let controller = Arc::new(MockController::default());
    let controller_runtime = tokio::runtime::Runtime::new().unwrap();
    let address = controller_runtime.block_on(serve(&controller));
    let heartbeat_count = || controller.received.lock().unwrap().len();
    let broker = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    broker.block_on(async {
        let spawn_on_own_thread = |session: Session| tokio::spawn(session.run_on_own_thread());
        let mut session = start_session_with(address, Duration::from_secs(1), spawn_on_own_thread);
        wait_for_state(&mut session.state, |state| state.is_caught_up).await;
        let before = heartbeat_count();
        block_thread_until("more heartbeats", || heartbeat_count() > before + 3);
        let (mut last, mut since) = (heartbeat_count(), std::time::Instant::now());
        block_thread_until("the heartbeats to end", || {
            if heartbeat_count() != last {
                (last, since) = (heartbeat_count(), std::time::Instant::now());
            }
            since.elapsed() > Duration::from_millis(400)
        });
        let resumes = async {
            while heartbeat_count() == last {
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        };
        tokio::time::timeout(TIMEOUT, resumes).await.unwrap();
    });
}

#[test]
fn heartbeat_without_the_disk_space_field_is_accepted() {
    let text = r#"{"broker_id":1,"broker_epoch":5,"metadata_end":3,"want_fence":false,"want_shutdown":false}"#;
    let request: HeartbeatRequest = serde_json::from_str(text).unwrap();
    assert_eq!(request.replicas_lacking_space, []);
    assert!(!serde_json::to_string(&request).unwrap().contains("room"));
}
