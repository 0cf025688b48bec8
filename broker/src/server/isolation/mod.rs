//! Detects that the broker is cut off from its cluster, so that it can release its clients (ADR 0067).
//!
//! While heartbeats renew the lease, the task sends nothing. Otherwise it probes all other nodes in
//! rounds, which `rules` evaluates.

mod rules;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use trimaran_api::rpc::{CallError, Request};
use trimaran_api::{headers, paths};
use trimaran_broker_cluster::ControllerClient;
use trimaran_broker_cluster::peer::PeerClient;
use trimaran_broker_cluster::session::LeaderLease;
use trimaran_broker_ops::App;
use trimaran_broker_ops::readiness::Readiness;
use trimaran_broker_ops::readiness::isolation::NetworkIsolation;
use trimaran_metadata::MetadataImage;
use trimaran_types::BrokerId;

use self::rules::{IsolationDetector, ProbeResult, ProbeRound};
use super::config::BrokerConfig;
use super::data_plane::DataPlane;
use super::tasks::Tasks;

/// A round lasts this fraction of the session timeout, so two rounds take 3 s by default.
const ROUNDS_PER_SESSION: u32 = 6;
/// The shortest round, which is also the time that a busy node has to respond.
const ROUND_MIN: Duration = Duration::from_millis(1_500);
/// A round that ends this late is discarded: this process was stalled, and may have missed responses.
const STALL_MIN: Duration = Duration::from_millis(500);

struct IsolationWatch {
    broker: BrokerId,
    image: watch::Receiver<Arc<MetadataImage>>,
    controllers: Arc<ControllerClient>,
    peers: PeerClient,
    readiness: Arc<Readiness>,
    /// The time without a new lease after which probing begins.
    renewal_timeout: Duration,
    round: Duration,
}

/// Starts the task that publishes the broker's isolation in its readiness and its problems.
pub(super) fn start(config: &BrokerConfig, app: &App, data_plane: &DataPlane, tasks: &Tasks) {
    let context = data_plane.replicas.context();
    let task = IsolationWatch {
        broker: config.broker_id,
        image: context.image.clone(),
        controllers: Arc::clone(&data_plane.controllers),
        peers: data_plane.peers.clone(),
        readiness: Arc::clone(&app.readiness),
        renewal_timeout: config.session.heartbeat_interval * 2,
        round: ROUND_MIN.max(config.session.session_timeout / ROUNDS_PER_SESSION),
    };
    tasks.run_forever(
        "isolation",
        &data_plane.stop,
        task.run(context.lease.clone()),
    );
    let readiness = Arc::clone(&app.readiness);
    app.status
        .problems
        .add_source(move || Vec::from_iter(readiness.isolation().map(NetworkIsolation::problem)));
}

impl IsolationWatch {
    async fn run(self, mut lease: watch::Receiver<Option<LeaderLease>>) {
        loop {
            if timeout(self.renewal_timeout, wait_for_renewal(&mut lease))
                .await
                .is_ok()
            {
                continue;
            }
            tokio::select! {
                biased;
                () = wait_for_renewal(&mut lease) => self.publish(None),
                () = self.probe_forever() => {}
            }
        }
    }

    async fn probe_forever(&self) {
        let mut detector = IsolationDetector::default();
        loop {
            let started = Instant::now();
            let (round, ()) = tokio::join!(self.probe_all(), sleep(self.round));
            let image = Arc::clone(&self.image.borrow());
            let was_stalled = started.elapsed() >= self.round + STALL_MIN;
            let observed = round.isolation(self.broker, &image);
            if observed.is_none() || !was_stalled {
                self.publish(detector.observe(observed));
            }
        }
    }

    async fn probe_all(&self) -> ProbeRound {
        let image = Arc::clone(&self.image.borrow());
        let mut controllers = Vec::new();
        for address in self.controllers.addresses() {
            controllers.push(async move {
                let request = Request::get(paths::CLUSTER).timeout(self.round);
                let response = self.controllers.send_to(&address, request).await;
                classify(
                    response.map(|response| {
                        response.headers().contains_key(headers::CONTROLLER_LEADER)
                    }),
                )
            });
        }
        let mut brokers = Vec::new();
        // Fenced brokers are probed too, because this broker's metadata may be stale.
        for peer in image
            .brokers
            .iter()
            .filter(|peer| peer.broker_id != self.broker)
        {
            brokers.push(async move {
                let request = Request::get(paths::FENCED_BROKERS).timeout(self.round);
                let response = self
                    .peers
                    .call(peer.broker_id, &peer.inter_node_address, request);
                (peer.broker_id, classify(response.await))
            });
        }
        let (controllers, brokers) = tokio::join!(join_all(controllers), join_all(brokers));
        ProbeRound {
            controllers,
            brokers: brokers.into_iter().collect(),
        }
    }

    fn publish(&self, isolation: Option<NetworkIsolation>) {
        if !self.readiness.set_isolation(isolation) {
            return;
        }
        match isolation {
            Some(isolation) => tracing::warn!("{}", isolation.problem().summary),
            None => tracing::info!("this broker is no longer cut off from the cluster"),
        }
    }
}

/// Waits for a heartbeat response that grants a lease, which only an unfenced broker gets.
async fn wait_for_renewal(lease: &mut watch::Receiver<Option<LeaderLease>>) {
    while lease.changed().await.is_ok() {
        if lease.borrow_and_update().is_some() {
            return;
        }
    }
    // The session's task reports why it has ended.
    std::future::pending().await
}

fn classify<T>(result: Result<T, CallError>) -> ProbeResult<T> {
    match result {
        Ok(value) => ProbeResult::Responded(Some(value)),
        // This includes the 404 of a broker of an earlier release.
        Err(CallError::Refused(_) | CallError::Unreadable { .. }) => ProbeResult::Responded(None),
        Err(CallError::Unreachable { cause, .. }) if cause.contains("refused") => {
            ProbeResult::Refused
        }
        Err(_) => ProbeResult::Silent,
    }
}
