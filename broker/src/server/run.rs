//! [`run`]: runs a broker from start-up to shutdown.

use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Runtime;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use trimaran_metadata::MetadataImage;

use super::data_plane::{self, DataPlane};
use super::listeners::{self, Addresses};
use super::observations::{self, MetricSources};
use super::process::{self, StopSignals};
use super::tasks::Tasks;
use super::{Fatal, controlled_shutdown, membership};
use crate::cluster::session::{SessionIntent, SessionState};
use crate::coordinators::groups::Coordinators;
use crate::coordinators::runtime::ReplicaGrowth;
use crate::coordinators::transactions::{
    MarkerWriter, TransactionCoordinators, TransactionsContext,
};
use crate::ops::status::metrics::Metrics;
use crate::ops::status::problems::Problems;
use crate::ops::status::readiness::{Phase, Readiness};
use crate::ops::{App, Ops, OpsParts};
use crate::peer::routing::PartitionRouter;
use crate::peer::server::PeerServer;
use crate::server::config::BrokerConfig;

/// How long accepted appends may take to be acknowledged before the leaderships move.
const RESIGN_TIMEOUT: Duration = Duration::from_secs(1);

/// A broker that has started and is serving.
struct Running {
    data_plane: DataPlane,
    state: watch::Receiver<SessionState>,
    intent: watch::Sender<SessionIntent>,
}

/// Runs a broker until it receives a stop signal or fails.
///
/// This function blocks instead of returning a future, because the binary that awaited the future
/// would compile the whole broker again.
///
/// # Errors
/// Returns an unrecoverable error. Nothing was shut down cleanly in that case, and the process must
/// exit immediately.
pub fn run(runtime: &Runtime, config: BrokerConfig) -> Result<(), Fatal> {
    runtime.block_on(serve(config))
}

async fn serve(config: BrokerConfig) -> Result<(), Fatal> {
    let mut signals = StopSignals::listen()?;
    process::raise_open_file_limit(config.listeners.connections_max);
    let (tasks, mut failures) = Tasks::new();
    let readiness = Arc::new(Readiness::default());
    let app = Arc::new(App::new(
        Arc::clone(&readiness),
        Arc::new(Metrics::default()),
        &config.requests,
        crate::ops::security::Security::default(),
    ));
    let (stop_listening, stop_membership) = (CancellationToken::new(), CancellationToken::new());
    let peer_server = listeners::peer_server(&app);
    let addresses = listeners::open(
        &config,
        &app,
        listeners::inter_node_router(&app, &peer_server),
        &tasks,
        &stop_listening,
    )
    .await?;
    let starting = start(
        &config,
        addresses,
        &app,
        &peer_server,
        &tasks,
        &stop_membership,
    );
    let running = tokio::select! {
        started = starting => started?,
        failure = next_failure(&mut failures) => return Err(failure),
        name = signals.next() => {
            tracing::info!(signal = name, "stopped before start-up completed");
            return Ok(());
        }
    };
    tokio::select! {
        failure = next_failure(&mut failures) => return Err(failure),
        name = signals.next() => tracing::info!(signal = name, "stopping"),
    }
    let stopping = stop(
        &config,
        running,
        &readiness,
        [stop_listening, stop_membership],
        &tasks,
    );
    tokio::select! {
        () = stopping => Ok(()),
        failure = next_failure(&mut failures) => Err(failure),
        name = signals.next() => {
            tracing::warn!(signal = name, "received a second signal; stopping immediately");
            Ok(())
        }
    }
}

async fn next_failure(failures: &mut mpsc::Receiver<Fatal>) -> Fatal {
    match failures.recv().await {
        Some(failure) => failure,
        None => std::future::pending().await,
    }
}

/// Starts the broker, and returns once it is unfenced and serving.
async fn start(
    config: &BrokerConfig,
    addresses: Addresses,
    app: &Arc<App>,
    peer_server: &PeerServer,
    tasks: &Tasks,
    stop: &CancellationToken,
) -> Result<Running, Fatal> {
    let readiness = &app.readiness;
    let client_address = addresses.client.clone();
    let member = membership::join(config, addresses, readiness, tasks, stop).await?;
    let image = membership::wait_for_own_registration(config, &member.image, &member.state).await?;
    let (state, intent) = (member.state.clone(), member.intent.clone());
    let (images, feed, cluster_id) = (member.image.clone(), member.feed.clone(), member.cluster_id);
    follow_fencing(readiness, &state, tasks, stop);
    let data_plane = data_plane::open(config, member, image, readiness, tasks).await?;
    let problems = &app.problems;
    problems.watch_metadata_feed(feed.clone());
    problems.watch_replicas(Arc::clone(&data_plane.replicas));
    let metric_sources = MetricSources {
        broker_id: config.broker_id,
        image: images.clone(),
        feed,
        state: state.clone(),
        replicas: Arc::clone(&data_plane.replicas),
        log_cleaner: Arc::clone(&data_plane.log_cleaner),
        log_scrub: Arc::clone(&data_plane.log_scrub),
        body_budget: Arc::clone(&app.body_budget),
        response_budget: Arc::clone(&app.response_budget),
    };
    observe_metrics(app, metric_sources);
    let local = Arc::clone(&data_plane.replicas);
    let peers = data_plane.peers.clone();
    let router = PartitionRouter::new(config.broker_id, images.clone(), local, peers.clone());
    let (groups, transactions) =
        start_coordinators(config, &images, &data_plane, &router, problems, tasks);
    let ops = Ops::new(OpsParts {
        broker_id: config.broker_id,
        cluster_id,
        image: images,
        groups,
        transactions,
        router,
        peers,
        controllers: Arc::clone(&data_plane.controllers),
        requests: config.requests.clone(),
        topic_defaults: config.topics.clone(),
        file_settings: config.explicit_settings.clone(),
        default_settings: config.defaults.clone(),
        client_address,
        security: Arc::clone(&app.security),
    });
    listeners::start_serving(app, peer_server, ops);
    readiness.set_phase(Phase::WaitingToServe);
    intent.send_replace(SessionIntent::SERVING);
    let mut unfenced = state.clone();
    if unfenced.wait_for(|state| !state.is_fenced).await.is_err() {
        // The session's task reports why it has ended.
        std::future::pending::<()>().await;
    }
    readiness.set_phase(Phase::Serving);
    tracing::info!("serving");
    Ok(Running {
        data_plane,
        state,
        intent,
    })
}

/// Starts the group and transaction coordinators.
fn start_coordinators(
    config: &BrokerConfig,
    images: &watch::Receiver<Arc<MetadataImage>>,
    data_plane: &DataPlane,
    router: &PartitionRouter,
    problems: &Problems,
    tasks: &Tasks,
) -> (Arc<Coordinators>, Arc<TransactionCoordinators>) {
    let replicas = &data_plane.replicas;
    let groups = Arc::new(Coordinators::new(
        config.broker_id,
        images.clone(),
        Arc::clone(replicas) as _,
        Arc::clone(&data_plane.controllers),
        config.groups.clone(),
    ));
    let running = Arc::clone(&groups).run();
    tasks.run_forever("group coordinators", &data_plane.stop, running);
    replicas.set_marker_writer(Arc::clone(&groups) as _);
    let transactions = Arc::new(TransactionCoordinators::new(
        config.broker_id,
        images.clone(),
        Arc::clone(replicas) as _,
        Arc::clone(&data_plane.controllers),
        TransactionsContext::new(
            config.transactions.clone(),
            MarkerWriter::new(images.clone(), router.clone()),
        ),
    ));
    let running = Arc::clone(&transactions).run();
    tasks.run_forever("transaction coordinators", &data_plane.stop, running);
    for (topic, loading) in [
        (&config.groups.topic, groups.loading()),
        (&config.transactions.topic, transactions.loading()),
    ] {
        problems.watch_coordinators(topic.name, loading.clone());
        let growth = Arc::new(ReplicaGrowth::new(
            config.broker_id,
            topic.clone(),
            images.clone(),
            Arc::clone(&data_plane.controllers),
        ));
        let running = Arc::clone(&growth).run();
        tasks.run_forever("internal topic replicas", &data_plane.stop, running);
        problems.add_source(move || growth.problem().into_iter().collect());
    }
    (groups, transactions)
}

fn observe_metrics(app: &App, sources: MetricSources) {
    let replicas = Arc::clone(&sources.replicas);
    observations::watch_syncs(&replicas, app.metrics.sync_times());
    app.metrics
        .observe_dirs(move || observations::dir_observations(&replicas));
    app.metrics.observe(move || sources.read());
}

fn follow_fencing(
    readiness: &Arc<Readiness>,
    state: &watch::Receiver<SessionState>,
    tasks: &Tasks,
    stop: &CancellationToken,
) {
    let (readiness, mut state) = (Arc::clone(readiness), state.clone());
    tasks.run_forever("fencing", stop, async move {
        loop {
            readiness.set_fenced(state.borrow_and_update().is_fenced);
            if state.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    });
}

/// Hands over the leaderships, and then stops all components in order.
async fn stop(
    config: &BrokerConfig,
    running: Running,
    readiness: &Readiness,
    [stop_listening, stop_membership]: [CancellationToken; 2],
    tasks: &Tasks,
) {
    readiness.set_phase(Phase::Stopping);
    if !running.data_plane.replicas.resign(RESIGN_TIMEOUT).await {
        tracing::warn!(
            waited = ?RESIGN_TIMEOUT,
            "stopping before every append was acknowledged; their producers do not know whether \
             the records were written"
        );
    }
    controlled_shutdown::hand_over(
        &running.intent,
        &running.state,
        config.session.session_timeout,
        config.session.shutdown_timeout,
    )
    .await;
    stop_listening.cancel();
    let DataPlane {
        replicas,
        fetchers,
        log_cleaner,
        log_scrub,
        stop: stop_data_plane,
        ..
    } = running.data_plane;
    stop_data_plane.cancel();
    fetchers.stop();
    let stopping = tokio::task::spawn_blocking(move || {
        log_scrub.stop();
        log_cleaner.stop();
    });
    if let Err(error) = stopping.await {
        tracing::error!(
            %error,
            "cannot stop the log cleaner and log scrub threads because a task panicked; please \
             report this bug"
        );
    }
    let was_clean = replicas.shutdown().await;
    stop_membership.cancel();
    tasks.wait_for_all().await;
    tracing::info!(was_clean, "stopped");
}
