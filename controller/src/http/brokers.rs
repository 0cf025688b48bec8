//! `/v1/brokers`: registration, heartbeats, and the list with reasons.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use tokio::sync::oneshot;
use trimaran_api::ApiError;
use trimaran_api::controller::{
    BrokerState, BrokerStatus, BrokersResponse, HeartbeatRequest, HeartbeatResponse,
    RegisterBrokerRequest, RemoveBrokerRequest, RemoveBrokerResponse, SessionLease,
};
use trimaran_metadata::{BrokerRegistration, MetadataImage};
use trimaran_types::KafkaError;

use super::answer::answer;
use super::forward::{ADMIN_WAIT, HEARTBEAT_WAIT, on_leader, on_leader_or_here};
use super::{Answer, App};
use crate::decide::brokers::{self, HeartbeatContext, HeartbeatOutcome, RegisterContext};
use crate::decide::{Decision, FollowUp};
use crate::node::Node;
use crate::proposer::Confirm;

/// The longest lease (ADR 0015). Several heartbeats fit into it, and a controller of an earlier
/// build, whose sessions are as short unless told otherwise, keeps to it, too.
const LEASE_MAX: Duration = Duration::from_millis(1_500);

/// A broker registers; answered when that is committed.
pub(super) async fn register(State(app): State<Arc<App>>, request: Request) -> Answer {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: RegisterBrokerRequest = call.message()?;
        let broker = request.broker_id;
        let request = Arc::new(request);
        loop {
            let (node, request) = (Arc::clone(&call.node), Arc::clone(&request));
            let decided = call.propose(Confirm::Quorum, move |view| {
                let now = node.clock().now();
                let context = RegisterContext {
                    cluster_id: node.identity().cluster_id,
                    session_is_valid: node.sessions().lock().is_held(broker, now),
                };
                brokers::register(view, &request, context)
            });
            let outcome = decided.await?;
            if let (Some(response), FollowUp::Nothing) = (outcome.response, outcome.follow_up) {
                let now = call.node.clock().now();
                call.node.sessions().lock().registered(broker, now);
                tracing::info!(%broker, epoch = %response.broker_epoch, "a broker registered");
                return call.answer(&response);
            }
        }
    })
    .await
}

/// A broker that is stopped and empty is forgotten; answered when that is committed.
pub(super) async fn remove(State(app): State<Arc<App>>, request: Request) -> Answer {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: RemoveBrokerRequest = call.message()?;
        let broker = request.broker_id;
        let decided = call.propose(Confirm::Quorum, move |view| brokers::remove(view, broker));
        decided.await?;
        tracing::info!(%broker, "a broker has left the cluster");
        let image = call.node.published().image();
        let left = image.brokers.iter().map(|broker| broker.broker_id);
        call.answer(&RemoveBrokerResponse {
            brokers: left.collect(),
        })
    })
    .await
}

/// A broker says that it lives, and what it wants.
pub(super) async fn heartbeat(State(app): State<Arc<App>>, request: Request) -> Answer {
    // At once: the broker is to look for the active controller elsewhere.
    if app.node()?.has_lost_quorum() {
        let message = "no majority of the controllers answers this one";
        return Err(ApiError::kafka(KafkaError::NotController, message).into());
    }
    on_leader(&app, request, HEARTBEAT_WAIT, |call| async move {
        let mut request: HeartbeatRequest = call.message()?;
        bound_claim(&call.node, &mut request);
        note(&call.node, &request);
        let request = Arc::new(request);
        let beat = Arc::clone(&request);
        loop {
            let (node, request) = (Arc::clone(&call.node), Arc::clone(&request));
            let (at_once, settled) = oneshot::channel();
            let decided = call.propose(Confirm::Nothing, move |view| {
                let sessions = node.sessions().lock();
                let context = HeartbeatContext {
                    lowest_active_metadata_end: sessions.lowest_active_metadata_end(view),
                    lacking_space: sessions.lacking_space(),
                    connectivity: sessions.connectivity(),
                    written: if request.want_shutdown {
                        sessions.written()
                    } else {
                        Vec::new()
                    },
                };
                drop(sessions);
                let decision = brokers::heartbeat(view, &request, context)?;
                // Not after the commit: the caller may be gone by then, and this call with it.
                if decision.response.follow_up == FollowUp::ElectLeaderless {
                    node.sessions().request_elections();
                }
                if is_settled(&decision, &request, view, &node.published().image()) {
                    let response = with_lease(&node, decision.response.response.clone(), view);
                    // A caller that went away needs no answer.
                    drop(at_once.send(response));
                }
                Ok(decision)
            });
            let outcome = tokio::select! {
                biased;
                Ok(response) = settled => return call.answer(&response),
                outcome = decided => outcome?,
            };
            if outcome.follow_up == FollowUp::DecideAgain {
                tell_damage(&beat);
                tell_handover(&beat);
                continue;
            }
            let image = call.node.published().image();
            return call.answer(&with_lease(&call.node, outcome.response, &image));
        }
    })
    .await
}

/// Nobody has replayed more than the active controller has: what a broker claims beyond it is not
/// believed. One that saw a commit before this controller applied it loses nothing by that.
fn bound_claim(node: &Node, request: &mut HeartbeatRequest) {
    let own_end = node.published().image().position.next_offset;
    request.metadata_end = request.metadata_end.min(own_end);
}

/// Tells the log of damaged replicas, once something was decided because of them.
fn tell_damage(request: &HeartbeatRequest) {
    if let Some(first) = request.damaged_replicas.first() {
        tracing::warn!(
            broker = %request.broker_id, replicas = request.damaged_replicas.len(),
            first = %first.partition, cause = first.cause.text(),
            "a broker reports damaged replicas; they leave the ISR"
        );
    }
}

/// The same of leaders without free space.
fn tell_handover(request: &HeartbeatRequest) {
    if let Some(first) = request.replicas_lacking_space.first() {
        tracing::warn!(
            broker = %request.broker_id, replicas = request.replicas_lacking_space.len(), %first,
            "a broker has no free space for replicas; others in sync lead where it led"
        );
    }
}

/// Whether the answer is true whatever becomes of the changes that are on their way to the disks: it
/// decides nothing, and none of them is about the broker itself. Such an answer waits for no disk.
fn is_settled(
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

/// The answer with what the broker may rely on. `known` has all that was decided before the
/// heartbeat was noted, so a change that it does not show was decided with the heartbeat known.
fn with_lease(
    node: &Node,
    mut response: HeartbeatResponse,
    known: &MetadataImage,
) -> HeartbeatResponse {
    let may_rely = !response.is_fenced && !response.should_shut_down;
    let quorum_age = node.quorum_age().filter(|_| may_rely);
    response.lease = quorum_age.map(|quorum_age| SessionLease {
        session_ms: milliseconds(node.config().broker_session_timeout.min(LEASE_MAX)),
        quorum_age_ms: milliseconds(quorum_age),
        metadata_end: known.position.next_offset,
    });
    response
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// The broker lives, whatever becomes of the heartbeat. Only its current registration counts.
fn note(node: &Node, request: &HeartbeatRequest) {
    let image = node.published().image();
    let is_current = image
        .brokers
        .get(request.broker_id)
        .is_some_and(|broker| broker.broker_epoch == request.broker_epoch);
    if is_current && let Some(term) = node.proposer().active_term() {
        let now = node.clock().now();
        let mut sessions = node.sessions().lock();
        sessions.begin_term(term, &image, now);
        sessions.heard(request.broker_id, request.metadata_end, now);
        let (log_end, problem) = (image.position.next_offset, &request.metadata_problem);
        sessions.follows(request.broker_id, log_end, problem.as_deref(), now);
        sessions.reported_without_space(request.broker_id, &request.replicas_lacking_space);
        sessions.reported_peers(request.broker_id, &request.peers);
        sessions.reported_writes(request.broker_id, &request.written_partitions);
    }
}

/// Every registered broker, as the active controller sees it where there is one.
pub(super) async fn list(State(app): State<Arc<App>>, request: Request) -> Answer {
    on_leader_or_here(&app, request, |node, headers| {
        answer(headers, &brokers_of(node))
    })
    .await
}

fn brokers_of(node: &Node) -> BrokersResponse {
    let image = node.published().image();
    let brokers = image
        .brokers
        .iter()
        .map(|broker| status(node, &image, broker))
        .collect();
    BrokersResponse { brokers }
}

fn status(node: &Node, image: &MetadataImage, broker: &BrokerRegistration) -> BrokerStatus {
    let id = broker.broker_id;
    let heard = node
        .proposer()
        .active_term()
        .and_then(|_| node.sessions().lock().last_contact(id, node.clock().now()));
    let state = if broker.fenced {
        BrokerState::Fenced
    } else if broker.in_controlled_shutdown {
        BrokerState::ControlledShutdown
    } else {
        BrokerState::Active
    };
    let replicas = image.partitions_hosted_on(id).count();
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
        drained: cordoned && replicas == 0,
        leaders: image.partitions_led_by(id).count(),
        replicas,
        in_sync: image.partitions_in_sync_on(id).count(),
        last_contact_ms: heard.as_ref().map(|heard| heard.ms),
        metadata_end: heard.as_ref().and_then(|heard| heard.metadata_end),
        metadata_lag_ms: heard.as_ref().and_then(|heard| heard.metadata_lag_ms),
        metadata_problem: heard.and_then(|heard| heard.metadata_problem),
    }
}

/// The broker id in a path.
pub(super) fn broker_id(text: &str) -> Result<trimaran_types::BrokerId, ApiError> {
    text.parse().map(trimaran_types::BrokerId).map_err(|_| {
        ApiError::kafka(
            KafkaError::InvalidRequest,
            format!("'{text}' is not a broker id"),
        )
        .with_code(400)
    })
}
