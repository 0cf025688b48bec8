//! Starts the data plane: opens the logs, applies the replica assignments and spawns the background
//! tasks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use trimaran_broker_cluster::ControllerClient;
use trimaran_broker_cluster::peer::PeerClient;
use trimaran_broker_cluster::peer::network::NodeNetwork;
use trimaran_broker_cluster::session::{DamageReport, SessionState};
use trimaran_broker_ops::readiness::{OutOfService, Phase, Readiness};
use trimaran_data_plane::assignments::Assignments;
use trimaran_data_plane::context::BrokerContext;
use trimaran_data_plane::fetcher::Fetchers;
use trimaran_data_plane::isr_changes::IsrWorker;
use trimaran_data_plane::log_cleaner::LogCleaner;
use trimaran_data_plane::log_retention::LogRetention;
use trimaran_data_plane::log_scrub::LogScrub;
use trimaran_data_plane::log_tiering::{LogTiering, TieringConfig};
use trimaran_data_plane::partition::LogDefaults;
use trimaran_data_plane::replicas::{DataDirs, OpenProgress, Replicas};
use trimaran_metadata::MetadataImage;
use trimaran_remote_log::store::{Store, StoreClient};
use trimaran_types::{BrokerEpoch, BrokerId, DirectoryId, TopicId};

use super::directory::LogDirs;
use super::membership::RegisteredBroker;
use super::tasks::Tasks;
use super::{Fatal, advertised, rollout};
use crate::server::config::{BrokerConfig, RemoteConfig};

/// The running data plane, whose parts must be stopped in order.
#[derive(Debug)]
pub(super) struct DataPlane {
    pub(super) replicas: Arc<Replicas>,
    pub(super) fetchers: Arc<Fetchers>,
    pub(super) log_cleaner: Arc<LogCleaner>,
    pub(super) log_scrub: Arc<LogScrub>,
    pub(super) tiering: Option<Arc<LogTiering>>,
    pub(super) controllers: Arc<ControllerClient>,
    pub(super) peers: PeerClient,
    /// Stops the tasks that change replicas.
    pub(super) stop: CancellationToken,
}

fn recovery_threads(config: &BrokerConfig, image: &MetadataImage) -> usize {
    let dynamic = image.broker_config(config.broker_id, "num.recovery.threads.per.data.dir");
    let dynamic = dynamic.and_then(|text| text.parse().ok());
    dynamic.unwrap_or(config.logs.recovery_threads)
}

/// Opens the logs that `image` assigns to this broker, and applies the assignments.
pub(super) async fn open(
    config: &BrokerConfig,
    member: RegisteredBroker,
    (image, store): (Arc<MetadataImage>, Option<Arc<dyn Store>>),
    readiness: &Arc<Readiness>,
    tasks: &Tasks,
) -> Result<DataPlane, Fatal> {
    let stop = CancellationToken::new();
    let controllers = member.controllers;
    controllers.bind_to_cluster(member.cluster_id);
    let network = Arc::new(NodeNetwork {
        broker_id: config.broker_id,
        peers: member.peers.clone(),
        controllers: Arc::clone(&controllers),
    });
    let context = BrokerContext {
        broker_id: config.broker_id,
        broker_epoch: watch_broker_epoch(&member.state, tasks, &stop),
        network: Arc::clone(&network) as _,
        image: member.image.clone(),
        lease: member.lease.clone(),
        clock: member.clock,
        replication: config.replication.clone(),
        log_defaults: Arc::new(LogDefaults {
            broker_id: config.broker_id,
            log: config.logs.log_defaults(),
            file: config.logs.topic_defaults.clone(),
        }),
        disks: Arc::clone(&member.locked_dirs.disks),
        failures: Arc::default(),
        follower_reads: Arc::default(),
    };
    let replicas = Replicas::new(context.clone(), start_directories(member.locked_dirs)?);
    let budget = Arc::clone(&replicas).enforce_producer_budget();
    tasks.run_forever("producer budget", &stop, budget);
    replicas.set_min_free_percent(config.logs.min_free_percent);
    let tiering = config.remote.as_ref().zip(store).map(|(remote, store)| {
        let config = tiering_config(remote, store, config.logs.remote_retention_delay());
        let tiering = LogTiering::new(Arc::clone(&replicas), config, network);
        let run = Arc::clone(&tiering).run(member.cluster_id);
        tasks.run_forever("tiered storage", &stop, run);
        tiering
    });
    let (removed, threads) = (member.removed.topic_ids(), recovery_threads(config, &image));
    recover(&replicas, &image, &removed, threads, readiness).await?;
    member.removed.finish();
    replicas.estimate_deduplication_window().await;
    set_storage_probes(readiness, &replicas);
    replicas.remove_deleted();
    let fetchers = Arc::new(Fetchers::new(context.clone()));
    let mut assignments = Assignments::new(Arc::clone(&replicas), Arc::clone(&fetchers));
    check_advertised_names(&image, config.broker_id, tasks, &stop);
    assignments.apply(image).await;
    report_damage(&replicas, member.damage, tasks, &stop);
    tasks.run_forever("assignments", &stop, assignments.run(member.image.clone()));
    tasks.run_forever("replicas", &stop, Arc::clone(&replicas).watch_replicas());
    watch_peers(&replicas, &fetchers, tasks, &stop);
    start_maintenance_tasks(config, &context, &replicas, tasks, &stop);
    let reporting = report_failed_directories(
        Arc::clone(&replicas),
        member.offline_directories,
        Arc::clone(readiness),
    );
    let reporting = stop.clone().run_until_cancelled_owned(reporting);
    tasks.run("failed directories", &stop, async {
        reporting.await.map_or(Ok(()), Err)
    });
    watch_catch_up(&context, member.state, readiness, tasks, &stop);
    let (log_cleaner, log_scrub) = start_threads(config, &replicas)?;
    Ok(DataPlane {
        replicas,
        fetchers,
        log_cleaner,
        log_scrub,
        tiering,
        controllers,
        peers: member.peers,
        stop,
    })
}

/// Creates the client of the store, without contacting it. A broker must start during an outage.
pub(super) fn open_store(remote: &RemoteConfig) -> Result<Arc<dyn Store>, Fatal> {
    let client = StoreClient::open(&remote.url).map_err(|cause| Fatal::Store {
        url: remote.url.to_string(),
        cause,
    })?;
    Ok(Arc::new(client))
}

fn start_directories(LogDirs { dirs, unusable, .. }: LogDirs) -> Result<DataDirs, Fatal> {
    DataDirs::new(dirs, unusable).map_err(|cause| Fatal::System {
        what: "threads for the flushers",
        cause,
    })
}

fn tiering_config(
    remote: &RemoteConfig,
    store: Arc<dyn Store>,
    retention_delay: Duration,
) -> TieringConfig {
    TieringConfig {
        store,
        location: remote.url.clone(),
        restore_url: remote.restore_url.clone(),
        copy_rate: remote.copy_rate,
        fetch_rate: remote.fetch_rate,
        task_interval: remote.task_interval,
        upload_interval: remote.upload_interval,
        retention_delay,
        cache_bytes: remote.cache_bytes,
        uploads_max: remote.uploads_max,
    }
}

/// Starts the tasks that report unreachable, slow and silent brokers, and records that leaders lack.
fn watch_peers(
    replicas: &Arc<Replicas>,
    fetchers: &Arc<Fetchers>,
    tasks: &Tasks,
    stop: &CancellationToken,
) {
    let probes = Arc::clone(fetchers).probe_peers(Arc::clone(replicas));
    tasks.run_forever("peer probes", stop, probes);
    tasks.run_forever("moved logs", stop, Arc::clone(replicas).watch_moved_logs());
    tasks.run_forever(
        "saved tails",
        stop,
        Arc::clone(replicas).watch_saved_tails(),
    );
    let set_aside = Arc::clone(replicas).watch_set_aside_logs();
    tasks.run_forever("set-aside logs", stop, set_aside);
    if replicas.context().replication.detects_stragglers {
        let fetchers = Arc::clone(fetchers);
        let watch = Arc::clone(replicas).watch_stragglers(move || fetchers.silent_leaders());
        tasks.run_forever("stragglers", stop, watch);
    }
}

/// Lets `readiness` report the state of the replicas and the log directories.
fn set_storage_probes(readiness: &Readiness, replicas: &Arc<Replicas>) {
    let probed_replicas = Arc::clone(replicas);
    readiness.set_replica_probe(move || OutOfService {
        names: probed_replicas.out_of_service(),
        reasons: probed_replicas.out_of_service_reasons(),
        out_of_space: probed_replicas.lacking_space(),
        retained_strays: probed_replicas.dirs().strays_kept(),
    });
    let probed_replicas = Arc::clone(replicas);
    readiness.set_dir_probe(move || probed_replicas.dir_statuses());
}

/// Starts the task that checks the host names that this broker has registered.
fn check_advertised_names(
    image: &MetadataImage,
    broker: BrokerId,
    tasks: &Tasks,
    stop: &CancellationToken,
) {
    let Some(registration) = image.brokers.get(broker).cloned() else {
        return;
    };
    tasks.run_forever("advertised names", stop, async move {
        advertised::warn_about_unresolved_names(&registration).await;
        std::future::pending::<()>().await;
    });
}

/// Starts the task that decides when a rolling update may continue.
fn watch_catch_up(
    context: &BrokerContext,
    state: watch::Receiver<SessionState>,
    readiness: &Arc<Readiness>,
    tasks: &Tasks,
    stop: &CancellationToken,
) {
    let (broker, image) = (context.broker_id, context.image.clone());
    let readiness = Arc::clone(readiness);
    tasks.run_forever("catch-up", stop, async move {
        rollout::watch_blockers(broker, image, state, &readiness).await;
        std::future::pending::<()>().await;
    });
}

/// Starts the log cleaner and the log scrub, which run on their own threads.
fn start_threads(
    config: &BrokerConfig,
    replicas: &Arc<Replicas>,
) -> Result<(Arc<LogCleaner>, Arc<LogScrub>), Fatal> {
    let system_error = |what| move |cause| Fatal::System { what, cause };
    let cleaner = LogCleaner::start(Arc::clone(replicas), config.log_cleaner.clone());
    let scrub = LogScrub::start(
        Arc::clone(replicas),
        config.log_scrub.clone(),
        config.logs.initial_task_delay,
        rand::random(),
    );
    Ok((
        cleaner.map_err(system_error("threads for the log cleaner"))?,
        scrub.map_err(system_error("a thread for the log scrub"))?,
    ))
}

/// Starts the background tasks of the logs, such as ISR changes, checkpoints and retention.
fn start_maintenance_tasks(
    config: &BrokerConfig,
    context: &BrokerContext,
    replicas: &Arc<Replicas>,
    tasks: &Tasks,
    stop: &CancellationToken,
) {
    let worker = IsrWorker::new(
        context.clone(),
        replicas.isr_changes().clone(),
        Arc::clone(replicas.table()),
    );
    tasks.run_forever("isr changes", stop, worker.run());
    let checkpoints = Arc::clone(replicas).write_checkpoints();
    tasks.run_forever("checkpoints", stop, checkpoints);
    let flushed_ends = Arc::clone(replicas).sync_flushed_ends();
    tasks.run_forever("flushed ends", stop, flushed_ends);
    let logs = &config.logs;
    let retention = LogRetention::new(
        Arc::clone(replicas),
        logs.initial_task_delay,
        logs.retention_check_interval,
    );
    tasks.run_forever("log retention", stop, retention.run());
    let directories = Arc::clone(replicas).watch_directories();
    tasks.run_forever("log directories", stop, directories);
    let watch = Arc::clone(replicas).watch_free_space();
    tasks.run_forever("free space", stop, watch);
    tasks.run_forever("disk space", stop, Arc::clone(replicas).measure_space());
    tasks.run_forever(
        "directory moves",
        stop,
        Arc::clone(replicas).run_dir_moves(),
    );
    let writes = Arc::clone(replicas).watch_writes();
    tasks.run_forever("written partitions", stop, writes);
    let failures = Arc::clone(replicas).watch_failures();
    tasks.run_forever("failures", stop, failures);
}

/// Reports failed log directories to the controllers through the heartbeats, and stops the broker
/// once all have failed.
async fn report_failed_directories(
    replicas: Arc<Replicas>,
    offline: watch::Sender<Vec<DirectoryId>>,
    readiness: Arc<Readiness>,
) -> Fatal {
    let mut failed = replicas.failed_dirs();
    while failed.changed().await.is_ok() {
        let failed_ids = failed.borrow_and_update().clone();
        tracing::error!(
            failed = ?failed_ids,
            "these log directories are offline because a write or sync failed; their replicas \
             are being rebuilt elsewhere. Check the disks, then restart this broker, removing \
             any unusable directory from log.dirs"
        );
        offline.send_replace(failed_ids);
        if replicas.dirs().have_all_failed() {
            readiness.set_failure(Fatal::DirectoriesFailed.to_string());
            // Let a heartbeat report the failure, and pending requests receive their errors.
            tokio::time::sleep(Duration::from_secs(2)).await;
            return Fatal::DirectoriesFailed;
        }
    }
    std::future::pending().await
}

/// Forwards the replicas' corruption reports to the heartbeats. Corruption found during start-up is
/// forwarded immediately, so that the controllers know of it before the broker requests to be
/// unfenced.
fn report_damage(
    replicas: &Replicas,
    session_reports: watch::Sender<Arc<DamageReport>>,
    tasks: &Tasks,
    stop: &CancellationToken,
) {
    let mut reports = replicas.reports();
    session_reports.send_replace(Arc::clone(&reports.borrow_and_update()));
    tasks.run_forever("damage reports", stop, async move {
        while reports.changed().await.is_ok() {
            session_reports.send_replace(Arc::clone(&reports.borrow_and_update()));
        }
        // The replicas were dropped, so the broker is shutting down.
        std::future::pending::<()>().await;
    });
}

/// Returns a watch of the current broker epoch, in the form that the data plane needs.
fn watch_broker_epoch(
    state: &watch::Receiver<SessionState>,
    tasks: &Tasks,
    stop: &CancellationToken,
) -> watch::Receiver<Option<BrokerEpoch>> {
    let mut state = state.clone();
    let initial_epoch = Some(state.borrow_and_update().broker_epoch);
    let (sender, receiver) = watch::channel(initial_epoch);
    tasks.run_forever("broker epoch", stop, async move {
        while state.changed().await.is_ok() {
            let epoch = Some(state.borrow_and_update().broker_epoch);
            sender.send_if_modified(|current| std::mem::replace(current, epoch) != epoch);
        }
        // The session has ended, so the broker is shutting down.
        std::future::pending::<()>().await;
    });
    receiver
}

async fn recover(
    replicas: &Arc<Replicas>,
    image: &MetadataImage,
    removed: &BTreeSet<TopicId>,
    recovery_threads: usize,
    readiness: &Readiness,
) -> Result<(), Fatal> {
    let (progress_sender, mut progress) = watch::channel(OpenProgress::default());
    readiness.set_phase(Phase::Recovering {
        opened: 0,
        total: 0,
    });
    let opening = replicas.open_all(image, removed, recovery_threads, &progress_sender);
    tokio::pin!(opening);
    loop {
        tokio::select! {
            opened = &mut opening => {
                opened?;
                return Ok(());
            }
            Ok(()) = progress.changed() => {
                let current = *progress.borrow_and_update();
                readiness.set_phase(Phase::Recovering { opened: current.done, total: current.total });
            }
        }
    }
}
