//! `/v1/brokers`, `/v1/broker-configs` and `/v1/producer-ids`: registration, removal, heartbeats,
//! session connections, status, dynamic settings and blocks of producer ids.

use std::sync::{Arc, Weak};
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Path, Query, Request, State};
use axum::http::header;
use axum::response::IntoResponse as _;
use bytes::Bytes;
use futures_util::stream;
use serde::Deserialize;
use tokio::sync::oneshot;
use trimaran_api::ApiError;
use trimaran_api::controller::{
    AlterBrokerConfigsRequest, BrokerState, BrokerStatus, BrokersResponse, ClusterTime,
    HeartbeatRequest, HeartbeatResponse, ProducerIdsRequest, RegisterBrokerRequest,
    RemoveBrokerRequest, RemoveBrokerResponse, SessionLease,
};
use trimaran_api::problems::RECOVER_FROM_BROKERS;
use trimaran_clock::local_time;
use trimaran_metadata::{BrokerRegistration, MetadataImage, MetadataVersion};
use trimaran_types::{BrokerEpoch, BrokerId, KafkaError};

use super::app::{App, Node};
use super::codec::{HandlerResult, encode_response};
use super::forward::{ADMIN_WAIT, HEARTBEAT_WAIT, on_leader, on_leader_or_locally};
use crate::decide::brokers::{self, HeartbeatContext, HeartbeatOutcome, RegisterContext};
use crate::decide::settings::{alter_broker_configs, unreported_broker};
use crate::decide::{Decision, FollowUp, allocate_producer_ids, choose_lowest_producer_id};
use crate::proposer::Confirm;
use crate::sessions::SILENCE_MS_MIN;
use crate::sessions::{DELAY_AFTER_URGENT, SessionGuard, log_disk_verdicts};

/// The maximum lease duration (ADR 0015). It spans several heartbeats. Controllers of earlier
/// builds also honour it, because their default session timeout is equally long.
const LEASE_MAX: Duration = Duration::from_millis(1_500);
const _: () = assert!(LEASE_MAX.as_millis() < SILENCE_MS_MIN as u128);

/// Interval between keep-alive line feeds, which let both sides detect a dead peer.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);

/// How long a change waits for the first heartbeats at a new active controller.
const REPORTS_WAIT: Duration = Duration::from_secs(2);

/// How long a report of lost metadata in a request for the log counts. The broker tries the controllers in turn, and two
/// that hang delay it by four seconds.
const LOSS_REPORT_MS: u64 = 5_000;

/// Registers a broker, and responds after the commit.
pub(super) async fn register(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: RegisterBrokerRequest = call.message()?;
        let broker = request.broker_id;
        reject_copy(&call.node, &request)?;
        let request = Arc::new(request);
        loop {
            let (node, request) = (Arc::clone(&call.node), Arc::clone(&request));
            let proposal = call.propose(Confirm::Quorum, move |view| {
                let now = node.raft.clock().now();
                let sessions = node.sessions.lock();
                let context = RegisterContext {
                    cluster_id: node.raft.identity().cluster_id,
                    session_is_valid: sessions.blocks_registration(broker, now)
                        && !sessions.is_restart_in_place(&request, view),
                };
                drop(sessions);
                brokers::register(view, &request, context)
            });
            let outcome = proposal.await?;
            if let (Some(response), FollowUp::Nothing) = (outcome.response, outcome.follow_up) {
                let now = call.node.raft.clock().now();
                call.node.sessions.lock().record_registration(broker, now);
                tracing::info!(%broker, epoch = %response.broker_epoch, "a broker registered");
                return call.respond(&response);
            }
        }
    })
    .await
}

/// Fails for good if the process has the log directories of a broker that keeps sending heartbeats.
fn reject_copy(node: &Node, request: &RegisterBrokerRequest) -> Result<(), ApiError> {
    let (image, broker) = (node.raft.published().image(), request.broker_id);
    let last_heartbeat = node.sessions.lock().last_heartbeat_at(broker);
    let now = node.raft.clock().now();
    let is_copy = node
        .broker_copies
        .lock()
        .is_copy(&image, request, last_heartbeat, now);
    image
        .brokers
        .get(broker)
        .filter(|_| is_copy)
        .map_or(Ok(()), |original| {
            let address = &original.inter_node_address;
            let message =
                format!("this process is a copy of broker {broker}, which runs at {address}");
            Err(ApiError::kafka(KafkaError::DuplicateResource, message))
        })
}

/// Unregisters a stopped broker without replicas, and responds after the commit.
pub(super) async fn remove(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: RemoveBrokerRequest = call.message()?;
        let broker = request.broker_id;
        let proposal = call.propose(Confirm::Quorum, move |view| {
            brokers::unregister(view, broker)
        });
        proposal.await?;
        tracing::info!(%broker, "a broker has left the cluster");
        let image = call.node.raft.published().image();
        let remaining = image.brokers.iter().map(|broker| broker.broker_id);
        call.respond(&RemoveBrokerResponse {
            brokers: remaining.collect(),
        })
    })
    .await
}

/// Handles a broker heartbeat.
pub(super) async fn heartbeat(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    // Fail immediately, so that the broker tries another controller.
    if app.node()?.raft.has_lost_quorum() {
        let message = "this controller cannot reach a majority of the controllers";
        return Err(ApiError::kafka(KafkaError::NotController, message).into());
    }
    on_leader(&app, request, HEARTBEAT_WAIT, |call| async move {
        let mut request: HeartbeatRequest = call.message()?;
        clamp_metadata_end(&call.node, &mut request);
        record_heartbeat(&call.node, &request);
        let respond = |response: HeartbeatResponse| {
            let time = Some(cluster_time(&call.node));
            call.respond(&HeartbeatResponse { time, ..response })
        };
        let request = Arc::new(request);
        let logged_request = Arc::clone(&request);
        loop {
            let (node, request) = (Arc::clone(&call.node), Arc::clone(&request));
            let (early_response_tx, early_response_rx) = oneshot::channel();
            let proposal = call.propose(Confirm::Nothing, move |view| {
                let context = heartbeat_context(&node, &request, view);
                let decision = brokers::heartbeat(view, &request, context)?;
                // Do this before the commit, because a disconnect would cancel this handler.
                if decision.response.follow_up == FollowUp::ElectLeaderless {
                    node.sessions.request_elections();
                }
                if can_respond_before_commit(
                    &decision,
                    &request,
                    view,
                    &node.raft.published().image(),
                ) {
                    let response = with_lease(&node, decision.response.response.clone(), view);
                    // The caller may have disconnected.
                    drop(early_response_tx.send(response));
                }
                Ok(decision)
            });
            let outcome = tokio::select! {
                biased;
                Ok(response) = early_response_rx => return respond(response),
                outcome = proposal => outcome?,
            };
            if outcome.follow_up == FollowUp::DecideAgain {
                log_damaged_replicas(&logged_request);
                log_full_replicas(&logged_request);
                log_stragglers(&logged_request);
                if !logged_request.want_shutdown {
                    continue;
                }
                // Each heartbeat takes one step of a planned stop, so that the other brokers keep up.
                tokio::time::sleep(DELAY_AFTER_URGENT).await;
                return respond(outcome.response);
            }
            let image = call.node.raft.published().image();
            return respond(with_lease(&call.node, outcome.response, &image));
        }
    })
    .await
}

/// Updates the cluster's time from the latest readings. While there are too few, the previous time continues.
fn cluster_time(node: &Node) -> ClusterTime {
    let (image, clock) = (node.raft.published().image(), node.raft.clock());
    let brokers = image.brokers.iter().map(|broker| broker.broker_id);
    let mut census = node.clocks.lock();
    let now = clock.now();
    census.record_voter(node.raft.identity().controller_id, local_time(), now);
    if let Some(median) = census.median(brokers, now) {
        clock.cluster().update(median, Duration::ZERO);
    }
    ClusterTime {
        median: clock.cluster().bounds(),
    }
}

fn heartbeat_context(
    node: &Node,
    request: &HeartbeatRequest,
    view: &MetadataImage,
) -> HeartbeatContext {
    let sessions = node.sessions.lock();
    HeartbeatContext {
        lowest_active_metadata_end: sessions.lowest_active_metadata_end(view),
        full_replicas: sessions.full_replicas(),
        connectivity: sessions.connectivity(),
        disks: sessions.disk_verdict(node.raft.clock().now()),
        silent_brokers: sessions.silent_brokers(
            node.proposer.active_term(),
            view,
            node.raft.clock().now(),
        ),
        written_partitions: if request.want_shutdown {
            sessions.written_partitions()
        } else {
            Vec::new()
        },
    }
}

/// Clamps the broker's reported metadata end to this controller's. This is harmless for a broker
/// that saw a commit first.
fn clamp_metadata_end(node: &Node, request: &mut HeartbeatRequest) {
    let own_end = node.raft.published().image().position.next_offset;
    request.metadata_end = request.metadata_end.min(own_end);
}

/// Logs the damaged replicas in a heartbeat that required another decision.
fn log_damaged_replicas(request: &HeartbeatRequest) {
    if let Some(first) = request.damaged_replicas.first() {
        tracing::warn!(
            broker = %request.broker_id, replicas = request.damaged_replicas.len(),
            first = %first.partition, cause = first.cause.description(),
            "broker reported damaged replicas; removing them from the ISR"
        );
    }
}

/// Logs the full replicas in a heartbeat that required another decision.
fn log_full_replicas(request: &HeartbeatRequest) {
    if let Some(first) = request.replicas_lacking_space.first() {
        tracing::warn!(
            broker = %request.broker_id, replicas = request.replicas_lacking_space.len(), %first,
            "a broker has no free space for replicas; moving their leadership to other ISR \
             members"
        );
    }
}

fn log_stragglers(request: &HeartbeatRequest) {
    let stragglers = &request.stragglers;
    if !stragglers.is_empty() {
        let silent_leaders: Vec<u32> = stragglers.silent.iter().map(|(id, _)| id.0).collect();
        tracing::warn!(reporter = %request.broker_id, ?silent_leaders,
            "replacing leaders that are silent");
    }
}

/// Returns whether the response is valid regardless of uncommitted changes: it needs no records,
/// and no pending change affects the broker. It can then be sent without waiting for a commit.
fn can_respond_before_commit(
    decision: &Decision<HeartbeatOutcome>,
    request: &HeartbeatRequest,
    pending: &MetadataImage,
    applied: &MetadataImage,
) -> bool {
    let outcome = &decision.response;
    let last_change = |image: &MetadataImage| {
        let broker = image.brokers.get(request.broker_id)?;
        Some(broker.last_change.origin.offset)
    };
    decision.records.is_empty()
        && outcome.follow_up == FollowUp::Nothing
        && !outcome.response.should_shut_down
        && last_change(pending) == last_change(applied)
}

/// Adds the session lease to the response. `image` includes everything decided before the heartbeat
/// was recorded, so any later change took the heartbeat into account.
fn with_lease(
    node: &Node,
    mut response: HeartbeatResponse,
    image: &MetadataImage,
) -> HeartbeatResponse {
    let grants_lease = !response.is_fenced && !response.should_shut_down;
    let quorum_age = node.raft.quorum_age().filter(|_| grants_lease);
    response.lease = quorum_age.map(|quorum_age| SessionLease {
        session_ms: milliseconds(node.config.broker_session_timeout.min(LEASE_MAX)),
        quorum_age_ms: milliseconds(quorum_age),
        metadata_end: image.position.next_offset,
    });
    response
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Records the heartbeat in the session table, if it is from the broker's current registration.
fn record_heartbeat(node: &Node, request: &HeartbeatRequest) {
    let image = node.raft.published().image();
    let is_current = image
        .brokers
        .get(request.broker_id)
        .is_some_and(|broker| broker.broker_epoch == request.broker_epoch);
    if is_current && let Some(term) = node.proposer.active_term() {
        let now = node.raft.clock().now();
        if let Some(time) = request.clock {
            let mut census = node.clocks.lock();
            census.record_broker(request.broker_id, request.is_combined, time, now);
        }
        node.reported_files.record(request);
        let mut sessions = node.sessions.lock();
        sessions.begin_term(term, &image, now);
        sessions.record_heartbeat(request.broker_id, request.metadata_end, now);
        let (log_end, problem) = (image.position.next_offset, &request.metadata_problem);
        sessions.record_metadata_progress(request.broker_id, log_end, problem.as_deref(), now);
        sessions.record_full_replicas(request.broker_id, &request.replicas_lacking_space);
        sessions.record_peer_reachability(request.broker_id, &request.peers);
        sessions.record_stragglers(request.broker_id, &request.stragglers, now);
        let changed = sessions.disks_mut().record(request, now);
        log_disk_verdicts(format_args!("broker {}", request.broker_id), &changed);
        sessions.record_written_partitions(request.broker_id, &request.written_partitions);
    }
}

/// Lists all registered brokers, using the active controller's state if there is an active
/// controller.
pub(super) async fn list(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader_or_locally(&app, request, |node, headers| {
        encode_response(headers, &list_brokers(node))
    })
    .await
}

fn list_brokers(node: &Node) -> BrokersResponse {
    let image = node.raft.published().image();
    let brokers = image
        .brokers
        .iter()
        .map(|broker| broker_status(node, &image, broker));
    BrokersResponse {
        brokers: brokers.collect(),
    }
}

fn broker_status(node: &Node, image: &MetadataImage, broker: &BrokerRegistration) -> BrokerStatus {
    let id = broker.broker_id;
    let counts = image.replica_counts(id);
    let contact = node.proposer.active_term().and_then(|_| {
        node.sessions
            .lock()
            .last_contact(id, node.raft.clock().now())
    });
    let disk_problems = contact.as_ref().map(|_| {
        let now = node.raft.clock().now();
        node.sessions.lock().disks().problems(id, now)
    });
    let state = if broker.fenced {
        BrokerState::Fenced
    } else if broker.in_controlled_shutdown {
        BrokerState::ControlledShutdown
    } else {
        BrokerState::Active
    };
    // A starting broker sends no heartbeats, and may no longer listen at its registered address.
    let reported_loss = (broker.fenced && loss_witnesses(node).contains(&id))
        .then(|| format!("it has metadata that the controllers have lost; {RECOVER_FROM_BROKERS}"));
    let cordoned = image.is_cordoned(id);
    BrokerStatus {
        broker_id: id,
        broker_epoch: broker.broker_epoch,
        state,
        reason: broker.last_change.reason.to_string(),
        client_address: broker.client_address.clone(),
        inter_node_address: broker.inter_node_address.clone(),
        kafka_address: broker.kafka_address.clone(),
        rack: broker.rack.clone(),
        cordoned,
        drained: cordoned && counts.replicas == 0,
        leaders: counts.leaders,
        replicas: counts.replicas,
        in_sync: counts.in_sync,
        last_contact_ms: contact.as_ref().map(|contact| contact.ms),
        metadata_end: contact.as_ref().and_then(|contact| contact.metadata_end),
        metadata_lag_ms: contact.as_ref().and_then(|contact| contact.metadata_lag_ms),
        metadata_problem: reported_loss.or(contact.and_then(|contact| contact.metadata_problem)),
        disk_problems: disk_problems.unwrap_or_default(),
    }
}

/// Returns the brokers whose recent requests for the log have reported metadata that the controllers have lost.
fn loss_witnesses(node: &Node) -> Vec<BrokerId> {
    let (now, mut reports) = (node.raft.clock().now(), node.loss_reported_at.lock());
    reports.retain(|_, at| now.ms_since(*at) < LOSS_REPORT_MS);
    reports.keys().copied().collect()
}

/// Fails while a node reports metadata that the controllers have lost. They would issue its ids again, and their changes
/// would not reach that node, nor survive the recovery.
pub(super) fn require_complete_metadata(node: &Node) -> Result<(), ApiError> {
    let (image, now) = (node.raft.published().image(), node.raft.clock().now());
    let sessions = node.sessions.lock();
    let witness = image.brokers.iter().find(|broker| {
        let contact = sessions.last_contact(broker.broker_id, now);
        let is_live = |ms| Duration::from_millis(ms) < node.config.broker_session_timeout;
        let problem = contact.filter(|it| is_live(it.ms));
        let problem = problem.and_then(|it| it.metadata_problem);
        problem.is_some_and(|it| it.contains(RECOVER_FROM_BROKERS))
    });
    let witness = witness.map(|broker| broker.broker_id);
    let witness = witness.or_else(|| loss_witnesses(node).pop());
    let diverged = || {
        Some(format!(
            "controller {}",
            node.raft.diverged_members().pop()?
        ))
    };
    let witness = witness.map(|id| format!("broker {id}")).or_else(diverged);
    witness.map_or(Ok(()), |witness| {
        let message = format!(
            "{witness} has metadata that the controllers have lost, so they issue no ids and reject changes; {RECOVER_FROM_BROKERS}"
        );
        Err(ApiError::kafka(KafkaError::CoordinatorLoadInProgress, message))
    })
}

/// Parses a broker id from a path segment.
fn parse_broker_id(text: &str) -> Result<BrokerId, ApiError> {
    text.parse().map(BrokerId).map_err(|_| {
        ApiError::kafka(
            KafkaError::InvalidRequest,
            format!("'{text}' is not a broker id"),
        )
        .with_code(400)
    })
}

#[derive(Debug, Deserialize)]
pub(super) struct SessionQuery {
    broker_epoch: u64,
}

/// Opens a broker's session connection. Only the active controller accepts it. The controller
/// closes the connection when it stops being active or loses its quorum, so that the broker
/// connects to the next active controller.
pub(super) async fn open_session(
    State(app): State<Arc<App>>,
    Path(broker): Path<String>,
    query: Result<Query<SessionQuery>, axum::extract::rejection::QueryRejection>,
) -> HandlerResult {
    let node = app.node()?;
    let broker = parse_broker_id(&broker)?;
    let Query(query) = query.map_err(|error| {
        ApiError::kafka(KafkaError::InvalidRequest, error.body_text()).with_code(400)
    })?;
    let epoch = BrokerEpoch(query.broker_epoch);
    let active_term = node.proposer.watch_active_term();
    let Some(term) = active_term
        .borrow()
        .filter(|_| !node.raft.has_lost_quorum())
    else {
        let message = "this controller is not the active one";
        return Err(ApiError::kafka(KafkaError::NotController, message).into());
    };
    let image = node.raft.published().image();
    let registered = image.brokers.get(broker).map(|broker| broker.broker_epoch);
    match registered {
        Some(registered) if registered == epoch => {}
        Some(registered) => {
            let message = format!("broker {broker} is registered under epoch {registered}");
            return Err(ApiError::kafka(KafkaError::StaleBrokerEpoch, message).into());
        }
        None => {
            let message = format!("broker {broker} is not registered");
            return Err(ApiError::kafka(KafkaError::BrokerIdNotRegistered, message).into());
        }
    }
    let guard = SessionGuard::open(&node.sessions, broker, epoch);
    let state = (guard, active_term, node.raft.stopping(), true);
    let node = Arc::downgrade(&node);
    let lines = stream::unfold(state, move |(mut guard, mut active, stop, is_first)| {
        let node = Weak::clone(&node);
        async move {
            if !is_first {
                tokio::select! {
                    () = tokio::time::sleep(KEEP_ALIVE_INTERVAL) => {
                        if node.upgrade().is_none_or(|node| node.raft.has_lost_quorum()) {
                            guard.disarm();
                            return None;
                        }
                    }
                    _ = active.wait_for(|current_term| *current_term != Some(term)) => {
                        guard.disarm();
                        return None;
                    }
                    () = stop.cancelled() => {
                        guard.disarm();
                        return None;
                    }
                }
            }
            let line = Ok::<_, std::convert::Infallible>(Bytes::from_static(b"\n"));
            Some((line, (guard, active, stop, false)))
        }
    });
    let content_type = [(header::CONTENT_TYPE, "text/plain")];
    Ok((content_type, Body::from_stream(lines)).into_response())
}

/// Changes the settings of one or all brokers, and responds after the commit.
pub(super) async fn alter_configs(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: AlterBrokerConfigsRequest = call.message()?;
        if request.broker_id.is_none() && request.configs.iter().any(|it| it.value.is_none()) {
            wait_for_reported_files(&call.node).await;
        }
        let node = Arc::clone(&call.node);
        let decided = call.propose_with_follow_up(
            move |view| alter_broker_configs(view, &request, &node.reported_files.current(view)),
            |altered| altered.follow_up,
        );
        call.respond(&decided.await?.configs)
    })
    .await
}

/// Gives the brokers a moment to report their files to a controller that has just become active.
pub(super) async fn wait_for_reported_files(node: &Node) {
    let deadline = tokio::time::Instant::now() + REPORTS_WAIT;
    while tokio::time::Instant::now() < deadline {
        let image = node.raft.published().image();
        if image.metadata_version() >= MetadataVersion::V12
            || unreported_broker(&image, &node.reported_files.current(&image)).is_none()
        {
            return;
        }
        tokio::time::sleep(REPORTS_WAIT / 40).await;
    }
}

/// Allocates a block of producer ids, and responds after the commit.
pub(super) async fn producer_ids(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: ProducerIdsRequest = call.message()?;
        require_complete_metadata(&call.node)?;
        let (node, seed) = (Arc::clone(&call.node), rand::random());
        let proposal = call.propose(Confirm::Quorum, move |view| {
            let choose = || match node.config.first_producer_id {
                0 => choose_lowest_producer_id(&view.producer_ids, seed),
                fixed => fixed,
            };
            allocate_producer_ids(view, &request, *node.lowest_producer_id.get_or_init(choose))
        });
        call.respond(&proposal.await?)
    })
    .await
}
