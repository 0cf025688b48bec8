//! `/v1/cluster`, `/healthz`, `/readyz` and `/metrics`: this controller's identity, health and
//! metrics, computed when they are requested.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, UNIX_EPOCH};

use axum::Json;
use axum::extract::{Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use openraft::async_runtime::WatchReceiver as _;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::Registry;
use serde_json::json;
use trimaran_api::controller::{CertificateStatus, ClusterStatus};
use trimaran_api::limits::Reporter;
use trimaran_api::rest::nodes::{LogLevelChanges, LogLevels};
use trimaran_api::{ApiError, Probe, exposition};
use trimaran_clock::local_time;
use trimaran_logging::levels;
use trimaran_metadata::{MetadataImage, MetadataVersion};
use trimaran_transport::{CertificateInfo, Peer, TlsStatus};
use trimaran_types::{KafkaError, Timestamp};

use super::access::LISTENER_NAME;
use super::app::{App, Node};
use super::can_stop::stop_reasons;
use super::codec::{HandlerResult, encode_response};
use crate::http::codec::decode_body;

/// Returns the node's status, even before bootstrap completes.
pub(super) async fn cluster(State(app): State<Arc<App>>, headers: HeaderMap) -> HandlerResult {
    encode_response(&headers, &cluster_status(&app))
}

/// Returns this controller's identity, release and certificate.
pub(super) fn cluster_status(app: &App) -> ClusterStatus {
    ClusterStatus {
        cluster_id: app.bootstrap().status().cluster_id,
        node: app.name().to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        metadata_version_max: MetadataVersion::LATEST,
        panics: trimaran_logging::describe_panics(),
        limits: trimaran_api::problems::Problem::of_limits(Reporter::Controller),
        clock: Some(local_time()),
        certificate: app
            .access()
            .tls()
            .map(|tls| certificate_status(&tls.status())),
    }
}

fn certificate_status(status: &TlsStatus) -> CertificateStatus {
    let own = &status.certificate;
    let authority =
        earliest_authority(status).filter(|authority| authority.not_after < own.not_after);
    let earliest = authority.unwrap_or(own);
    CertificateStatus {
        expires_at: Timestamp(expiry_seconds(earliest).saturating_mul(1_000)),
        subject: earliest.subject.clone(),
        is_authority: authority.is_some(),
        reload_error: status.reload_error.clone(),
    }
}

fn earliest_authority(status: &TlsStatus) -> Option<&CertificateInfo> {
    status
        .authorities
        .iter()
        .min_by_key(|authority| authority.not_after)
}

/// Returns a certificate's expiry in seconds since the Unix epoch.
fn expiry_seconds(certificate: &CertificateInfo) -> i64 {
    let since_epoch = certificate.not_after.duration_since(UNIX_EPOCH);
    i64::try_from(since_epoch.unwrap_or_default().as_secs()).unwrap_or(i64::MAX)
}

/// Reports that the process is alive.
pub(super) async fn healthz() -> Response {
    Json(json!({"status": "ok"})).into_response()
}

/// Reports whether this controller is ready, with the reasons if not.
pub(super) async fn readyz(
    State(app): State<Arc<App>>,
    peer: Peer,
    Query(query): Query<Vec<(String, String)>>,
) -> HandlerResult {
    let probe = Probe::from_query(&query)?;
    let mut reasons = match app.node() {
        Ok(_) if probe == Probe::Stop => stop_reasons(&app).await,
        Ok(node) if probe == Probe::Rollout => rollout_reasons(&app, &node),
        Ok(node) => not_ready_reasons(&node),
        Err(error) if app.access().is_authenticated(&peer) => vec![error.body.message.clone()],
        // The full reason names the addresses of other controllers.
        Err(_) => vec!["it is starting; see its log".to_owned()],
    };
    reasons.extend(Probe::cluster_mismatch(
        &query,
        app.bootstrap().status().cluster_id,
    ));
    let status = if reasons.is_empty() {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    let runs_broker = app.node().ok().map(|node| node.config.shares_process);
    let body = json!({"ready": reasons.is_empty(), "reasons": reasons, "runs_broker": runs_broker});
    Ok((status, Json(body)).into_response())
}

/// Returns the reasons why a rolling update must wait for this controller; empty if it need not.
fn rollout_reasons(app: &App, node: &Node) -> Vec<String> {
    if app.catch_up().is_complete() && !node.raft.stopping().is_cancelled() {
        return Vec::new();
    }
    let mut reasons = not_ready_reasons(node);
    if reasons.is_empty() {
        reasons.push("it has not caught up with the committed metadata log yet".to_owned());
    }
    reasons
}

/// Returns what `/readyz` reports to an authenticated caller.
pub(crate) fn readiness_reasons(app: &App) -> Vec<String> {
    match app.node() {
        Ok(node) => not_ready_reasons(&node),
        Err(error) => vec![error.body.message.clone()],
    }
}

/// Returns the reasons why this controller is not ready; empty if it is ready.
fn not_ready_reasons(node: &Node) -> Vec<String> {
    let mut reasons = Vec::new();
    if node.raft.stopping().is_cancelled() {
        reasons.push("it is stopping".to_owned());
    }
    let leadership = node.raft.leadership();
    if node.raft.has_lost_quorum() {
        reasons
            .push("it is the leader, but no majority of the controllers is reachable".to_owned());
    } else if node.raft.is_non_voter() {
        reasons.push(format!(
            "it is not a voter: trimaran quorum add {}@{}",
            node.raft.identity().controller_id,
            node.config.own_address()
        ));
    } else if node.raft.leader().is_none() {
        reasons.push("no active controller is known".to_owned());
    } else if leadership.is_leader && !node.is_active() {
        reasons.push("it is the leader, but is still applying earlier entries".to_owned());
    }
    reasons
}

/// Returns the metrics. They are computed from the node's state at scrape time.
pub(super) async fn metrics(State(app): State<Arc<App>>, headers: HeaderMap) -> HandlerResult {
    let text = render_metrics(&app, app.node()?.as_ref());
    let (content_type, text) = exposition(&headers, text);
    Ok(([(header::CONTENT_TYPE, content_type)], text).into_response())
}

/// Renders the current metrics as OpenMetrics text.
fn render_metrics(app: &App, node: &Node) -> String {
    let mut registry = Registry::with_prefix("trimaran");
    registry.register(
        "uptime_seconds",
        "Time since this node started",
        ConstGauge::new(Duration::from_millis(node.raft.clock().now().0).as_secs_f64()),
    );
    let tasks = tokio::runtime::Handle::current()
        .metrics()
        .num_alive_tasks();
    registry.register(
        "controller_tasks",
        "Tasks of this controller, running or waiting",
        ConstGauge::new(tasks as u64),
    );
    register_controller_metrics(registry.sub_registry_with_prefix("controller"), node);
    if let Some(tls) = app.access().tls() {
        register_expiry_metrics(&mut registry, &tls.status());
    }
    let mut text = String::new();
    if let Err(error) = encode(&mut text, &registry) {
        tracing::error!(%error, "cannot encode the metrics");
    }
    text
}

/// Registers the expiry of the listener's certificates, under the name that brokers use too.
fn register_expiry_metrics(registry: &mut Registry, status: &TlsStatus) {
    let expiry: Family<[(&'static str, &'static str); 2], Gauge> = Family::default();
    let certificates = [
        ("own", Some(&status.certificate)),
        ("authority", earliest_authority(status)),
    ];
    for (kind, certificate) in certificates {
        if let Some(certificate) = certificate {
            let labels = [("listener", LISTENER_NAME), ("certificate", kind)];
            expiry
                .get_or_create(&labels)
                .set(expiry_seconds(certificate));
        }
    }
    registry.register(
        "tls_certificate_expiry_timestamp_seconds",
        "When a listener's own certificate, or the first of its trusted authorities, expires",
        expiry,
    );
}

/// Registers the metrics of Raft and of the metadata image.
fn register_controller_metrics(registry: &mut Registry, node: &Node) {
    let mut gauge = |name: &str, help: &str, value: u64| {
        let gauge: Gauge<u64, AtomicU64> = Gauge::default();
        gauge.set(value);
        registry.register(name, help, gauge);
    };
    let raft = node.raft.handle().metrics().borrow_watched().clone();
    let image = node.raft.published().image();
    gauge(
        "active",
        "1 on the active controller, while it reaches a majority",
        (node.proposer.active_term().is_some() && !node.raft.has_lost_quorum()).into(),
    );
    gauge("raft_term", "The raft term", raft.current_term);
    gauge(
        "raft_has_leader",
        "1 while this controller knows a leader",
        raft.current_leader.is_some().into(),
    );
    let log_end = raft.last_log_index.map_or(0, |last| last.saturating_add(1));
    gauge("raft_log_end", "First unwritten index of the log", log_end);
    gauge(
        "raft_log_start",
        "First index of the log",
        node.raft.log_start(),
    );
    gauge(
        "applied_end",
        "First index that is not applied",
        node.raft.published().applied_end(),
    );
    gauge(
        "metadata_next_offset",
        "Metadata records replayed",
        image.position.next_offset.0,
    );
    gauge("brokers", "Registered brokers", image.brokers.len() as u64);
    let fenced = image.brokers.iter().filter(|broker| broker.fenced).count();
    gauge(
        "brokers_fenced",
        "Registered brokers that are fenced",
        fenced as u64,
    );
    let (mut partitions, mut leaderless, mut under_replicated) = (0_u64, 0_u64, 0_u64);
    for topic in image.topics.iter() {
        for (_, partition) in topic.partitions() {
            partitions += 1;
            leaderless += u64::from(partition.leader.is_none());
            under_replicated += u64::from(partition.is_under_replicated());
        }
    }
    gauge("topics", "Topics in the cluster", image.topics.len() as u64);
    gauge("partitions", "Partitions of all topics", partitions);
    gauge(
        "partitions_leaderless",
        "Partitions without a leader",
        leaderless,
    );
    gauge(
        "partitions_under_replicated",
        "Partitions with a replica outside the ISR, excluding replicas that a reassignment is \
         adding",
        under_replicated,
    );
    register_availability_metrics(registry, node, &image);
    register_health_metrics(registry, node, &image);
}

/// Registers the metrics that show whether the quorum and the partitions can accept writes.
fn register_availability_metrics(registry: &mut Registry, node: &Node, image: &MetadataImage) {
    let raft = node.raft.handle().metrics();
    let voters = raft.borrow_watched().membership_config.voter_ids().count();
    let under_min_isr = image.partitions().filter(|partition| {
        let minimum = image.min_insync_replicas(&partition.topic.name, partition.state);
        partition.state.leader.is_some() && partition.state.isr.len() < minimum
    });
    for (name, help, value) in [
        ("voters", "Controllers that may vote in the quorum", voters),
        // `raft_has_leader` stays at 1 on a leader that has lost its majority.
        (
            "quorum_available",
            "1 while this controller leads a reachable majority, or is in contact with a leader",
            usize::from(node.raft.leader().is_some()),
        ),
        (
            "partitions_under_min_isr",
            "Partitions that have a leader, but fewer in-sync replicas than min.insync.replicas",
            under_min_isr.count(),
        ),
    ] {
        let gauge: Gauge<u64, AtomicU64> = Gauge::default();
        gauge.set(value as u64);
        registry.register(name, help, gauge);
    }
}

/// Registers the unclean election, sync duration and heartbeat age metrics.
fn register_health_metrics(registry: &mut Registry, node: &Node, image: &MetadataImage) {
    registry.register(
        "unclean_elections",
        "Leader elections by this controller that may have lost acknowledged records",
        node.unclean_elections.counter(),
    );
    registry.register(
        "sync_seconds",
        "Duration of metadata log syncs",
        node.disk_times.syncs.clone(),
    );
    let heartbeat_age_ms = node.proposer.active_term().and_then(|_| {
        node.sessions
            .lock()
            .longest_silence_ms(image, node.raft.clock().now())
    });
    let heartbeat_age: Gauge<f64, AtomicU64> = Gauge::default();
    heartbeat_age.set(Duration::from_millis(heartbeat_age_ms.unwrap_or(0)).as_secs_f64());
    registry.register(
        "heartbeat_age_seconds_max",
        "Longest time since the last heartbeat of any unfenced broker",
        heartbeat_age,
    );
}

/// Returns the log levels of this process.
pub(super) async fn log_levels(headers: HeaderMap) -> HandlerResult {
    encode_response(
        &headers,
        &LogLevels {
            levels: levels::current(),
        },
    )
}

/// Changes the log levels of this process.
pub(super) async fn change_log_levels(headers: HeaderMap, body: Bytes) -> HandlerResult {
    let changes: LogLevelChanges = decode_body(&headers, &body)?;
    levels::change(&changes.levels, false)
        .map_err(|message| ApiError::kafka(KafkaError::InvalidConfig, message))?;
    log_levels(headers).await
}
