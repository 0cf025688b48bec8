//! Runs a broker from start-up to shutdown.

use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Runtime;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use trimaran_api::limits::{self, Reporter};
use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_broker_backup::BackupOps;
use trimaran_broker_cluster::peer::routing::PartitionRouter;
use trimaran_broker_cluster::session::{SessionIntent, SessionState};
use trimaran_broker_coordinators::groups::GroupCoordinators;
use trimaran_broker_coordinators::runtime::ReplicaGrowth;
use trimaran_broker_coordinators::transactions::{
    MarkerSender, TransactionCoordinators, TransactionsContext,
};
use trimaran_broker_mirrors::{MirrorOps, attach_with_backup};
use trimaran_broker_ops::groups::GroupOps;
use trimaran_broker_ops::queues::QueueOps;
use trimaran_broker_ops::readiness::{Phase, Readiness};
use trimaran_broker_ops::security::{Security, SecurityOps};
use trimaran_broker_ops::status::problems::{Problems, RecurringLogs};
use trimaran_broker_ops::transactions::TransactionOps;
use trimaran_broker_ops::{App, Ops, OpsParts};
use trimaran_broker_rest::inter_node;
use trimaran_commit_log::{Disk, RealDisk};
use trimaran_data_plane::codec_work::CodecWork;
use trimaran_metadata::MetadataImage;
use trimaran_remote_log::store::Store;

use super::data_plane::{self, DataPlane};
use super::dynamic_settings::{self, ConnectionLimits};
use super::listeners::{self, Addresses};
use super::observations::{self, MetricSources};
use super::process::{self, StopSignals};
use super::security::{self, ListenerGuards};
use super::tasks::Tasks;
use super::{
    Environment, Fatal, ReadinessProbe, controlled_shutdown, directory, isolation, logging,
    membership, topic_defaults,
};
use crate::server::config::BrokerConfig;

/// How long accepted appends may take to be acknowledged before the leaderships move.
const RESIGN_TIMEOUT: Duration = Duration::from_secs(1);

/// The results of opening the listeners that the rest of the start-up needs.
struct Network {
    addresses: Addresses,
    links: inter_node::NodeLinks,
    client_limits: ConnectionLimits,
}

/// A broker that has started and is serving.
struct Running {
    data_plane: DataPlane,
    state: watch::Receiver<SessionState>,
    intent: watch::Sender<SessionIntent>,
}

/// Where a broker keeps records.
struct Storage {
    disk: Arc<dyn Disk>,
    store: Option<Arc<dyn Store>>,
}

/// What differs between a broker that owns its process and an embedded one.
struct Host {
    storage: Storage,
    signals: StopSignals,
    recurring_logs: RecurringLogs,
}

/// Runs a broker until it receives a stop signal or fails. `probe` follows its readiness.
pub(super) fn serve_on(
    runtime: &Runtime,
    config: BrokerConfig,
    probe: &ReadinessProbe,
) -> Result<(), Fatal> {
    super::check_log_directories(&config)?;
    let guards = ListenerGuards::load(&config)?;
    let host = Host {
        storage: Storage {
            disk: Arc::new(RealDisk),
            store: config
                .remote
                .as_ref()
                .map(data_plane::open_store)
                .transpose()?,
        },
        signals: runtime.block_on(async { StopSignals::listen() })?,
        recurring_logs: logging::RECURRING_LOGS.clone(),
    };
    let authorizer = security::open_authorizer(&config)?;
    let audit = authorizer.audit.clone();
    process::log_resources(config.resources);
    process::raise_open_file_limit(config.listeners.connections_max);
    limits::start_recording(Reporter::Broker);
    let result = runtime.block_on(serve(config, host, guards, authorizer, probe.readiness()));
    audit.flush();
    result
}

/// Runs a broker on the current runtime until `environment` stops it or it fails.
pub(super) async fn serve_in(config: BrokerConfig, environment: Environment) -> Result<(), Fatal> {
    for log_dir in &config.logs.dirs {
        directory::check_owner(environment.disk.as_ref(), log_dir, config.broker_id)?;
    }
    let guards = ListenerGuards::load(&config)?;
    let authorizer = security::open_authorizer(&config)?;
    let audit = authorizer.audit.clone();
    let host = Host {
        storage: Storage {
            disk: environment.disk,
            store: environment.store,
        },
        signals: StopSignals::Embedded(Some(environment.stop)),
        recurring_logs: environment.recurring_logs,
    };
    let result = Box::pin(serve(config, host, guards, authorizer, Arc::default())).await;
    audit.flush();
    result
}

async fn serve(
    config: BrokerConfig,
    host: Host,
    guards: ListenerGuards,
    authorizer: Security,
    readiness: Arc<Readiness>,
) -> Result<(), Fatal> {
    let mut signals = host.signals;
    let (tasks, mut failures) = Tasks::new();
    let app = Arc::new(App::new(
        Arc::clone(&readiness),
        &config.requests,
        authorizer,
    ));
    app.status.problems.watch_log(host.recurring_logs);
    app.status.problems.watch_start(Arc::clone(&readiness));
    let (stop_listening, stop_membership) = (CancellationToken::new(), CancellationToken::new());

    guards.maintain(&app, &tasks, &stop_listening);
    let sampling = Arc::clone(&app.status.metrics.traffic).sample_throughput();
    tasks.run_forever("throughput history", &stop_listening, sampling);
    let support = membership::support_config(&config, &guards.nodes);
    app.support.configure(support);
    let routes = inter_node::router(&app);
    let (addresses, client_limits) =
        listeners::open(&config, &app, &guards, routes, &tasks, &stop_listening).await?;
    let network = Network {
        addresses,
        client_limits,
        links: guards.nodes,
    };
    let starting = start(
        &config,
        &host.storage,
        network,
        &app,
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
    isolation::start(&config, &app, &running.data_plane, &tasks);
    tokio::select! {
        failure = next_failure(&mut failures) => return Err(failure),
        name = signals.next() => tracing::info!(signal = name, "stopping"),
    }
    let stopping = stop(
        &config,
        running,
        &readiness,
        stop_listening,
        stop_membership,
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
    Storage { disk, store }: &Storage,
    network: Network,
    app: &Arc<App>,
    tasks: &Tasks,
    stop: &CancellationToken,
) -> Result<Running, Fatal> {
    let readiness = &app.readiness;
    let (addresses, links) = (network.addresses, &network.links);
    let client_address = addresses.client.clone();
    let member = membership::join(config, disk, addresses, links, app, tasks, stop).await?;
    membership::wait_for_own_registration(config, &member.image, &member.state).await?;
    topic_defaults::apply(config, disk, &member, tasks, stop).await?;
    let image = Arc::clone(&member.image.borrow());
    let (state, intent) = (member.state.clone(), member.intent.clone());
    let (images, feed, cluster_id) = (member.image.clone(), member.feed.clone(), member.cluster_id);
    follow_fencing(readiness, &state, tasks, stop);
    let data_plane =
        data_plane::open(config, member, (image, store.clone()), readiness, tasks).await?;
    let (limits, cleaner) = (network.client_limits, Arc::clone(&data_plane.log_cleaner));
    let following = dynamic_settings::follow(config.broker_id, images.clone(), limits, cleaner);
    tasks.run_forever("dynamic settings", &data_plane.stop, following);
    let problems = &app.status.problems;
    problems.watch_replicas(Arc::clone(&data_plane.replicas));
    let metric_sources = MetricSources {
        broker_id: config.broker_id,
        image: images.clone(),
        feed,
        state: state.clone(),
        replicas: Arc::clone(&data_plane.replicas),
        log_cleaner: Arc::clone(&data_plane.log_cleaner),
        log_scrub: Arc::clone(&data_plane.log_scrub),
        body_budget: Arc::clone(&app.memory.bodies),
        response_budget: Arc::clone(&app.memory.responses),
        producer_expiration_ms: config.logs.log_defaults().producer_id_expiration_ms,
    };
    observe_metrics(app, metric_sources);
    let local = Arc::clone(&data_plane.replicas);
    let peers = data_plane.peers.for_clients();
    let router = PartitionRouter::new(config.broker_id, images.clone(), local, peers.clone());
    let (groups, transactions) =
        start_coordinators(config, &images, &data_plane, &router, problems, tasks);
    report_ignored_settings(config, app);
    let ops = app.start(OpsParts {
        broker_id: config.broker_id,
        cluster_id,
        image: images.clone(),
        groups,
        transactions,
        router,
        tiering: data_plane.tiering.clone(),
        peers,
        controllers: Arc::clone(&data_plane.controllers),
        requests: config.requests.clone(),
        topic_defaults: config.topics.clone(),
        file_settings: config.explicit_settings.clone(),
        default_settings: config.defaults.clone(),
        client_address,
        codecs: CodecWork::within(config.requests.codec_bytes_max),
        producer_ids: Arc::default(),
        attach: attach_with_backup,
    });
    start_operation_tasks(config, ops, &images, tasks, &data_plane.stop);
    prepare_logins(config, app, ops, images, tasks, &data_plane.stop).await;
    become_unfenced(readiness, &intent, state.clone()).await;
    Ok(Running {
        data_plane,
        state,
        intent,
    })
}

/// Starts the background work of queues, transactions, delegation tokens, mirrors and backups.
fn start_operation_tasks(
    config: &BrokerConfig,
    ops: &Ops,
    images: &watch::Receiver<Arc<MetadataImage>>,
    tasks: &Tasks,
    stop: &CancellationToken,
) {
    tasks.run_forever(
        "queue tasks",
        stop,
        QueueOps::clone(&ops.queues).run_queue_tasks(),
    );
    tasks.run_forever(
        "hanging transactions",
        stop,
        TransactionOps::clone(&ops.transactions).watch_hanging_transactions(),
    );
    let watching = GroupOps::clone(&ops.groups).watch_committed_offsets();
    tasks.run_forever("committed offsets", stop, watching);
    tasks.run_forever(
        "delegation tokens",
        stop,
        SecurityOps::clone(&ops.security).remove_expired_delegation_tokens(),
    );
    tasks.run_forever(
        "producer ids",
        stop,
        TransactionOps::clone(&ops.transactions).keep_spare_producer_ids(),
    );
    tasks.run_forever(
        "mirrors",
        stop,
        MirrorOps::clone(ops.subject()).run_mirror_tasks(),
    );
    if let Some(remote) = &config.remote {
        let backups =
            BackupOps::clone(ops.subject()).run_backups(images.clone(), remote.backup_interval);
        tasks.run_forever("backups", stop, backups);
    }
}

/// Returns once the first administrator can log in, unless the cluster cannot store users yet.
async fn prepare_logins(
    config: &BrokerConfig,
    app: &App,
    ops: &Ops,
    mut images: watch::Receiver<Arc<MetadataImage>>,
    tasks: &Tasks,
    stop: &CancellationToken,
) {
    security::warn_if_locked_out(&app.security, &images.borrow());
    security::watch_metadata_version(config, app, images.clone());
    security::watch_token_lifetimes(config, app, images.clone());
    let Some(admin) = &config.authorization.bootstrap_admin else {
        return;
    };
    app.readiness.set_phase(Phase::CreatingAdministrator);
    tasks.run_forever(
        "first administrator",
        stop,
        SecurityOps::clone(&ops.security).maintain_bootstrap_admin(admin.clone()),
    );
    let is_closed = images
        .wait_for(|it| !admin.needs_creation(it))
        .await
        .is_err();
    if is_closed {
        // The metadata follower's task reports why it has ended.
        std::future::pending::<()>().await;
    }
}

/// Asks the controllers to unfence the broker, and starts serving clients once they have.
async fn become_unfenced(
    readiness: &Readiness,
    intent: &watch::Sender<SessionIntent>,
    mut state: watch::Receiver<SessionState>,
) {
    readiness.set_phase(Phase::WaitingToServe);
    intent.send_replace(SessionIntent::SERVING);
    if state.wait_for(|state| !state.is_fenced).await.is_err() {
        // The session's task reports why it has ended.
        std::future::pending::<()>().await;
    }
    readiness.set_phase(Phase::Serving);
    tracing::info!("serving");
}

/// Starts the group and transaction coordinators.
fn start_coordinators(
    config: &BrokerConfig,
    images: &watch::Receiver<Arc<MetadataImage>>,
    data_plane: &DataPlane,
    router: &PartitionRouter,
    problems: &Problems,
    tasks: &Tasks,
) -> (Arc<GroupCoordinators>, Arc<TransactionCoordinators>) {
    let replicas = &data_plane.replicas;
    let groups = Arc::new(GroupCoordinators::new(
        config.broker_id,
        images.clone(),
        Arc::clone(replicas),
        Arc::clone(&data_plane.controllers),
        config.groups.clone(),
    ));
    let running = Arc::clone(&groups).run();
    tasks.run_forever("group coordinators", &data_plane.stop, running);
    replicas.set_marker_writer(Arc::clone(&groups) as _);
    let transactions = Arc::new(TransactionCoordinators::new(
        config.broker_id,
        images.clone(),
        Arc::clone(replicas),
        Arc::clone(&data_plane.controllers),
        TransactionsContext::new(
            config.transactions.clone(),
            MarkerSender::new(
                images.clone(),
                router.clone(),
                Arc::clone(&data_plane.controllers),
            ),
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
    observations::watch_syncs(&replicas, app.status.metrics.sync_times());
    app.status
        .metrics
        .observe_dirs(move || observations::dir_observations(&replicas));
    app.status.metrics.observe(move || sources.read());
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
    stop_listening: CancellationToken,
    stop_membership: CancellationToken,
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
    let stopping = trimaran_runtime::spawn_blocking(move || {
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

fn report_ignored_settings(config: &BrokerConfig, app: &App) {
    if config.ignored_settings.is_empty() {
        return;
    }
    let problem = Problem {
        kind: kinds::IGNORED_SETTINGS.to_owned(),
        severity: Severity::Note,
        summary: "some settings have no effect".to_owned(),
        cause: config.ignored_settings.join("; "),
        remedy: "correct or remove them, and restart the broker".to_owned(),
        partitions: 0,
    };
    app.status
        .problems
        .add_source(move || vec![problem.clone()]);
}
