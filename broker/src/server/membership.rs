//! Joins the cluster: catches up with the metadata log, locks the log directories and registers.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use trimaran_api::rpc::Connector;
use trimaran_broker_cluster::metadata_follower::{
    FeedStatus, FollowerStart, MetadataCheckpoint, MetadataFollower, RemovedTopics,
};
use trimaran_broker_cluster::peer::PeerClient;
use trimaran_broker_cluster::session::{
    BrokerIdentity, DamageReport, LeaderLease, Session, SessionError, SessionIntent, SessionStart,
    SessionState, register,
};
use trimaran_broker_cluster::{ControllerClient, KnownControllers};
use trimaran_broker_ops::App;
use trimaran_broker_ops::diagnosis::support::SupportConfig;
use trimaran_broker_ops::readiness::{Phase, Readiness};
use trimaran_broker_rest::inter_node::NodeLinks;
use trimaran_clock::ClusterClock;
use trimaran_commit_log::{Disk, LogDir};
use trimaran_config::ConfigError;
use trimaran_metadata::MetadataImage;
use trimaran_transport::NodeRole;
use trimaran_types::{BrokerEpoch, ClusterId, DirectoryId, IncarnationId};
use uuid::Uuid;

use super::Fatal;
use super::directory::{self, LogDirs};
use super::listeners::Addresses;
use super::tasks::Tasks;
use crate::server::config::BrokerConfig;

/// Timeout for connecting to another node. On a healthy network, connections open immediately.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// A registered broker, which stays fenced until it reports that it is ready.
#[derive(Debug)]
pub(super) struct RegisteredBroker {
    pub(super) cluster_id: ClusterId,
    pub(super) peers: PeerClient,
    /// The client for all requests to the controllers except the metadata feed and the session.
    pub(super) controllers: Arc<ControllerClient>,
    pub(super) locked_dirs: LogDirs,
    pub(super) clock: ClusterClock,
    pub(super) image: watch::Receiver<Arc<MetadataImage>>,
    /// The topics that the metadata log removes while the broker catches up.
    pub(super) removed: RemovedTopics,
    pub(super) feed: watch::Receiver<FeedStatus>,
    pub(super) state: watch::Receiver<SessionState>,
    pub(super) intent: watch::Sender<SessionIntent>,
    pub(super) lease: watch::Receiver<Option<LeaderLease>>,
    pub(super) offline_directories: watch::Sender<Vec<DirectoryId>>,
    /// The per-replica status that the heartbeats report.
    pub(super) damage: watch::Sender<Arc<DamageReport>>,
}

/// Joins the controllers' cluster, waiting indefinitely for them to respond.
pub(super) async fn join(
    config: &BrokerConfig,
    disk: &Arc<dyn Disk>,
    addresses: Addresses,
    links: &NodeLinks,
    app: &App,
    tasks: &Tasks,
    stop: &CancellationToken,
) -> Result<RegisteredBroker, Fatal> {
    let readiness = &app.readiness;
    let shared = connector(links, NodeRole::Controller);
    let known = KnownControllers::new(config.controllers.clone());
    let controller_client = || ControllerClient::sharing(shared.clone(), Arc::clone(&known));
    let feed_client = Arc::new(controller_client().following_active());
    let log_dirs = &config.logs.dirs;
    let stored_cluster = directory::stored_cluster_id(disk.as_ref(), log_dirs)?;
    if let Some(stored) = stored_cluster {
        check_cluster_id(config, stored, "the log directories", "log.dirs")?;
    }
    let clock = ClusterClock::unknown();
    // Lock initialised directories before reading or writing anything else in them.
    let locked_dirs = match stored_cluster {
        Some(cluster_id) => Some(lock_dirs(config, disk, cluster_id, &clock).await?),
        None => None,
    };
    let checkpoint = MetadataCheckpoint::in_log_dir(Arc::clone(disk), &log_dirs[0]);
    if let Some(message) = checkpoint.load_copy_rejection() {
        return Err(SessionError::Copy { message }.into());
    }
    let stored_voters = checkpoint.load_voters();
    known.restore(stored_voters.clone());
    let follower = MetadataFollower::open(FollowerStart {
        broker_id: config.broker_id,
        controllers: Arc::clone(&feed_client),
        cluster_id: stored_cluster,
        checkpoint: checkpoint.clone(),
        stop: stop.clone(),
    })
    .await;
    let (image, mut feed) = (follower.image(), follower.status());
    app.status.problems.watch_metadata_feed(feed.clone());
    let removed = follower.watch_removals();
    tasks.run("metadata follower", stop, follower.run());
    report_diverged_history(readiness, feed.clone(), tasks, stop);
    let cluster_id = wait_until_caught_up(&mut feed, readiness).await?;
    let controllers_key = "controller.quorum.bootstrap.servers";
    check_cluster_id(config, cluster_id, "the controllers", controllers_key)?;
    let locked_dirs = match locked_dirs {
        Some(locked_dirs) => locked_dirs,
        None => lock_dirs(config, disk, cluster_id, &clock).await?,
    };
    let storing = store_voters(Arc::clone(&known), checkpoint.clone(), stored_voters);
    tasks.run_forever("voters", stop, storing);
    readiness.set_phase(Phase::Registering);
    let identity = identity(config, addresses, &locked_dirs);
    let broker_epoch =
        register_unless_copy(config, &feed_client, &identity, cluster_id, &checkpoint).await?;
    let (offline_directories, reported) = watch::channel(Vec::new());
    let (damage, damage_reported) = watch::channel(Arc::default());
    let controllers = Arc::new(controller_client());
    let session = Session::new(SessionStart {
        controllers: session_client(&controllers, Arc::clone(&known), links),
        identity,
        cluster_id,
        state: SessionState::registered(broker_epoch),
        image: image.clone(),
        feed: feed.clone(),
        offline_directories: reported,
        damage: damage_reported,
        config: config.session.clone(),
        disks: Arc::clone(&locked_dirs.disks),
        allows_bypass: config.replication.detects_stragglers,
        clock: clock.clone(),
        is_combined: config.is_combined,
        file_defaults: config.logs.topic_defaults.clone(),
        lag_time_max: config.replication.lag_time_max,
        stop: stop.clone(),
    });
    let (state, intent, lease) = (session.state(), session.intent_sender(), session.lease());
    tasks.run("session", stop, session.run_on_own_thread());
    Ok(RegisteredBroker {
        cluster_id,
        peers: PeerClient::new(peer_connector(config, links), cluster_id),
        controllers,
        locked_dirs,
        clock,
        image,
        removed,
        feed,
        state,
        intent,
        lease,
        offline_directories,
        damage,
    })
}

/// Registers the broker. A copy of a running broker records its rejection, so that it cannot take over when the
/// original restarts.
async fn register_unless_copy(
    config: &BrokerConfig,
    controllers: &ControllerClient,
    identity: &BrokerIdentity,
    cluster_id: ClusterId,
    checkpoint: &MetadataCheckpoint,
) -> Result<BrokerEpoch, SessionError> {
    let timeout = config.session.registration_timeout;
    let registered = register(controllers, identity, Some(cluster_id), timeout).await;
    // Blocking is harmless here, because the broker does not serve.
    if let Err(SessionError::Copy { message }) = &registered
        && let Err(error) = checkpoint.save_copy_rejection(message)
    {
        tracing::error!(%error, "cannot record that these log directories are a copy; do not start this broker again");
    }
    let epoch = registered?.broker_epoch;
    tracing::info!(%epoch, "registered");
    Ok(epoch)
}

/// Locks the log directories, and limits their caches.
async fn lock_dirs(
    config: &BrokerConfig,
    disk: &Arc<dyn Disk>,
    cluster_id: ClusterId,
    clock: &ClusterClock,
) -> Result<LogDirs, Fatal> {
    let (dirs, journal) = (&config.logs.dirs, config.logs.journal);
    let mut locked = directory::lock_directories(
        disk,
        dirs,
        cluster_id,
        config.broker_id,
        journal,
        clock.clone(),
    )
    .await?;
    for dir in &mut locked.dirs {
        dir.limit_caches(config.logs.cache_bytes, config.logs.cached_files);
    }
    Ok(locked)
}

/// Fails if `cluster.id` is set and differs from `found`, which is the id of `owners`. The setting `key`
/// selects those.
fn check_cluster_id(
    config: &BrokerConfig,
    found: ClusterId,
    owners: &str,
    key: &str,
) -> Result<(), Fatal> {
    let Some(configured) = config.cluster_id.filter(|id| *id != found) else {
        return Ok(());
    };
    let text = config.explicit_settings.get("cluster.id").cloned();
    Err(Fatal::Setting(ConfigError::Value {
        key: "cluster.id".to_owned(),
        value: text.unwrap_or_else(|| configured.to_string()),
        cause: format!("{owners} belong to cluster {found}; correct cluster.id or {key}"),
    }))
}

/// Creates a connector that, with TLS, accepts only nodes of `role` at the other end.
fn connector(links: &NodeLinks, role: NodeRole) -> Connector {
    let security = match role {
        NodeRole::Broker => &links.brokers,
        NodeRole::Controller => &links.controllers,
    };
    Connector::new(CONNECT_TIMEOUT).secured(security, role)
}

fn peer_connector(config: &BrokerConfig, links: &NodeLinks) -> Connector {
    let buffers = config.listeners.peer_socket_buffers.within_kernel_limits();
    connector(links, NodeRole::Broker).with_buffers(buffers)
}

/// Creates the session's controller client. It has its own connector, because a shared connection hangs if
/// the thread that opened it is blocked. Heartbeats discover a new active controller first, so the client
/// shares that address with `controllers`.
fn session_client(
    controllers: &Arc<ControllerClient>,
    known: Arc<KnownControllers>,
    links: &NodeLinks,
) -> Arc<ControllerClient> {
    let client = ControllerClient::sharing(connector(links, NodeRole::Controller), known);
    Arc::new(
        client
            .following_active()
            .share_active_controller_with(Arc::clone(controllers)),
    )
}

/// Stores the voters whenever they change, so that the next start finds a quorum that has replaced all of its controllers.
async fn store_voters(
    known: Arc<KnownControllers>,
    checkpoint: MetadataCheckpoint,
    mut stored: Vec<String>,
) {
    const RETRY_DELAY: Duration = Duration::from_secs(10);
    loop {
        let (voters, checkpoint) = (known.changed_from(&stored).await, checkpoint.clone());
        let save = move || checkpoint.save_voters(&voters).map(|()| voters);
        match trimaran_runtime::spawn_blocking(save).await {
            Ok(Ok(voters)) => stored = voters,
            failed => {
                tracing::warn!(result = ?failed, "cannot store the addresses of the controllers; trying again");
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}

/// Returns what a broker needs to serve a support bundle while it cannot join the cluster.
pub(super) fn support_config(config: &BrokerConfig, links: &NodeLinks) -> SupportConfig {
    let connector = connector(links, NodeRole::Controller);
    SupportConfig {
        broker_id: config.broker_id,
        file_settings: config.explicit_settings.clone(),
        default_settings: config.defaults.clone(),
        controllers: Arc::new(ControllerClient::new(connector, config.controllers.clone())),
    }
}

/// Fails the readiness check once the quorum has adopted a different metadata history.
fn report_diverged_history(
    readiness: &Arc<Readiness>,
    mut feed: watch::Receiver<FeedStatus>,
    tasks: &Tasks,
    stop: &CancellationToken,
) {
    let readiness = Arc::clone(readiness);
    tasks.run_forever("metadata history", stop, async move {
        let diverged = feed.wait_for(|status| status.diverged_history.is_some());
        if let Ok(diverged) = diverged.await
            && let Some(problem) = diverged.diverged_history.clone()
        {
            readiness.set_failure(problem);
        }
        std::future::pending::<()>().await;
    });
}

/// Waits until everything that was committed at the first controller response has been replayed.
async fn wait_until_caught_up(
    feed: &mut watch::Receiver<FeedStatus>,
    readiness: &Readiness,
) -> Result<ClusterId, Fatal> {
    loop {
        let status = feed.borrow_and_update().clone();
        if let (true, Some(cluster_id)) = (status.is_caught_up, status.cluster_id) {
            return Ok(cluster_id);
        }
        readiness.set_phase(Phase::Metadata {
            problem: status.problem,
        });
        // The follower only ends this early if it fails, and its task then reports the error.
        if feed.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

fn identity(config: &BrokerConfig, addresses: Addresses, locked_dirs: &LogDirs) -> BrokerIdentity {
    // The shutdown counts as clean only if every directory has a marker with the same epoch
    // (KIP-966).
    let mut marks = locked_dirs
        .dirs
        .iter()
        .map(|dir| dir.clean_shutdown().and_then(|mark| mark.broker_epoch));
    let first = marks.next().flatten();
    let is_clean_everywhere = locked_dirs.unusable.is_empty() && marks.all(|mark| mark == first);
    BrokerIdentity {
        broker_id: config.broker_id,
        incarnation_id: IncarnationId::from_uuid(Uuid::new_v4()),
        client_address: addresses.client,
        inter_node_address: addresses.inter_node,
        kafka_address: addresses.kafka,
        listeners: addresses.named,
        rack: config.rack.clone(),
        directories: locked_dirs.dirs.iter().map(LogDir::directory_id).collect(),
        previous_broker_epoch: first.filter(|_| is_clean_everywhere),
    }
}

/// Waits until the image contains this broker's current registration. From then on the broker knows
/// whether its restart was unclean, and sees every later change that concerns it.
pub(super) async fn wait_for_own_registration(
    config: &BrokerConfig,
    image: &watch::Receiver<Arc<MetadataImage>>,
    state: &watch::Receiver<SessionState>,
) -> Result<(), Fatal> {
    let (mut image, state) = (image.clone(), state.clone());
    let has_registration = |image: &Arc<MetadataImage>| {
        let epoch: BrokerEpoch = state.borrow().broker_epoch;
        let registration = image.brokers.get(config.broker_id);
        registration.is_some_and(|registration| registration.broker_epoch >= epoch)
    };
    let result = image.wait_for(has_registration).await.map(drop);
    result.map_err(|_| Fatal::TaskEnded {
        task: "metadata follower",
    })
}
