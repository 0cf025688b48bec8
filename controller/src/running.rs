//! [`RunningNode`]: the node and its background tasks, from the end of bootstrap to shutdown.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;

use futures_util::future::select_all;
use openraft::async_runtime::WatchReceiver as _;
use openraft::storage::RaftLogReader as _;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use trimaran_api::controller::BootstrapStatus;
use trimaran_raft_store::RaftStore;

use crate::bootstrap::{AdoptError, BootstrapError, BootstrapState};
use crate::clock::Clock;
use crate::config::ControllerConfig;
use crate::directory::DirectoryError;
use crate::downgrade::follow_downgrades;
use crate::fatal::Fatal;
use crate::handover::transfer_leadership;
use crate::leader_watch::watch_leader;
use crate::leadership::{self, Leadership};
use crate::node::{Node, NodeParts};
use crate::proposer::ProposerTask;
use crate::published::Published;
use crate::raft_group;
use crate::raft_network::{Identity, Peers};
use crate::sessions::{Sessions, SharedSessions, restore_leaders, watch_sessions};
use crate::state_machine::StateMachine;
use crate::stored_codec::StoredCodec;
use crate::sync_times::SyncTimes;
use crate::type_config::{Raft, TypeConfig};
use crate::unclean_elections::UncleanElections;

/// The raft store of a controller.
pub(crate) type Store = RaftStore<TypeConfig, StoredCodec>;

/// A node with its tasks.
pub(crate) struct RunningNode {
    node: Arc<Node>,
    store: Store,
    tasks: TaskTracker,
    /// The tasks whose exit is fatal, because the controller would look healthy but do no work.
    critical_tasks: Vec<(&'static str, JoinHandle<()>)>,
    stop: CancellationToken,
}

impl RunningNode {
    /// Starts Raft and the background tasks on an open store.
    pub(crate) async fn start(
        config: ControllerConfig,
        bootstrap: &Arc<BootstrapState>,
        store: Store,
        bootstrap_status: BootstrapStatus,
        http: reqwest::Client,
        sync_times: SyncTimes,
    ) -> Result<Self, Fatal> {
        let cluster_id = bootstrap_status.cluster_id.ok_or_else(|| {
            Fatal::TaskFailed("bootstrap finished without a cluster id".to_owned())
        })?;
        let identity = Identity {
            cluster_id,
            controller_id: bootstrap_status.controller_id,
            directory_id: bootstrap_status.directory_id,
        };
        let addresses: BTreeMap<u64, String> = config
            .voters
            .iter()
            .map(|voter| (voter.controller_id.0, voter.address.clone()))
            .collect();
        let published = Arc::new(Published::new(config.feed_cache_bytes_max));
        let raft = Raft::build(
            config.node_id.0,
            raft_group::config(&config).map_err(|error| Fatal::Config(error.to_string()))?,
            Peers::new(http.clone(), identity, addresses.clone()),
            store.log(),
            StateMachine::new(Arc::clone(&published), store.snapshots()),
        )
        .await
        .map_err(|error| Fatal::Raft(error.to_string()))?;
        let clock = Clock::start();
        let leadership = watch::Sender::new(Leadership::default());
        let (proposer_task, proposer) = ProposerTask::new(
            raft.clone(),
            Arc::clone(&published),
            clock,
            leadership.subscribe(),
            config.request_timeout,
        );
        let unclean_elections = UncleanElections::default();
        let proposer_task = proposer_task
            .with_initial_version(bootstrap_status.metadata_version)
            .with_unclean_elections(unclean_elections.clone());
        let session_ms =
            u64::try_from(config.broker_session_timeout.as_millis()).unwrap_or(u64::MAX);
        let stop = CancellationToken::new();
        let node = Arc::new(Node::new(NodeParts {
            config,
            identity,
            clock,
            raft: raft.clone(),
            published,
            leadership: leadership.subscribe(),
            proposer,
            sessions: SharedSessions::new(Sessions::new(session_ms)),
            log_reader: store.log().reader(),
            snapshots: store.snapshots(),
            http,
            sync_times,
            unclean_elections,
            addresses,
            is_initial_voter: bootstrap_status.is_initial_voter(),
            stopping: stop.clone(),
        }));
        raft.run();
        let mut running = Self {
            node,
            store,
            tasks: TaskTracker::new(),
            critical_tasks: Vec::new(),
            stop,
        };
        let bootstrap = Arc::clone(bootstrap);
        running.spawn_tasks(leadership, proposer_task, bootstrap_status, bootstrap);
        Ok(running)
    }

    fn spawn_tasks(
        &mut self,
        leadership: watch::Sender<Leadership>,
        proposer: ProposerTask,
        bootstrap_status: BootstrapStatus,
        bootstrap: Arc<BootstrapState>,
    ) {
        let (tasks, node) = (&self.tasks, &self.node);
        let follow = tasks.spawn(leadership::publish_leadership(
            node.raft().clone(),
            leadership,
        ));
        let propose = tasks.spawn(proposer.run(self.stop.clone()));
        let sessions = tasks.spawn(watch_sessions(Arc::clone(node), self.stop.clone()));
        self.critical_tasks = vec![
            ("proposer", propose),
            ("sessions", sessions),
            ("leadership", follow),
        ];
        tasks.spawn(follow_downgrades(Arc::clone(node), self.stop.clone()));
        tasks.spawn(restore_leaders(Arc::clone(node), self.stop.clone()));
        tasks.spawn(watch_leader(Arc::clone(node), self.stop.clone()));
        let (initializing_node, stop) = (Arc::clone(node), self.stop.clone());
        tasks.spawn(async move {
            tokio::select! {
                () = initialize_log(&initializing_node, bootstrap_status, bootstrap) => {}
                () = stop.cancelled() => {}
            }
        });
    }

    pub(crate) fn node(&self) -> Arc<Node> {
        Arc::clone(&self.node)
    }

    /// Waits for a fatal error in the store, in Raft or in a critical task.
    pub(crate) async fn wait_for_fatal_error(&mut self) -> Fatal {
        let mut fault = self.store.fault();
        let mut metrics = self.node.raft().metrics();
        let stopped = async {
            loop {
                if let Err(fatal) = &metrics.borrow_watched().running_state {
                    return Fatal::Raft(fatal.to_string());
                }
                if metrics.changed().await.is_err() {
                    return Fatal::Raft("its metrics channel closed".to_owned());
                }
            }
        };
        tokio::select! {
            biased;
            fault = fault.wait_for(Option::is_some) => {
                let fault = fault.ok().and_then(|fault| fault.clone());
                fault.map_or_else(
                    || Fatal::Store("the metadata log was lost".to_owned()),
                    |fault| Fatal::from(fault.as_ref()),
                )
            }
            fatal = stopped => fatal,
            fatal = wait_for_task_exit(&mut self.critical_tasks) => fatal,
        }
    }

    /// Shuts down in order: leadership transfer, Raft, tasks, store.
    pub(crate) async fn stop(self, transfers_leadership: bool) -> Result<(), Fatal> {
        // If all controllers stop together there is no successor, and the transfer fails without
        // waiting.
        if transfers_leadership
            && self.node.is_leader()
            && let Err(cause) = transfer_leadership(&self.node, None).await
        {
            tracing::info!(%cause, "leadership was not transferred");
        }
        self.stop.cancel();
        if let Err(error) = self.node.raft().shutdown().await {
            tracing::warn!(
                %error,
                "the metadata log was not closed cleanly; the next start recovers it"
            );
        }
        self.tasks.close();
        self.tasks.wait().await;
        self.store.close().await?;
        tracing::info!(controller = %self.node.identity().controller_id, "controller stopped");
        Ok(())
    }

    /// Stops the tasks after a fatal error, without writing anything more.
    pub(crate) fn abandon(self) {
        self.stop.cancel();
    }
}

/// Waits until one of `tasks` exits, which is a failure unless shutdown was requested.
async fn wait_for_task_exit(tasks: &mut [(&'static str, JoinHandle<()>)]) -> Fatal {
    let watched = tasks.iter_mut().map(|(name, task)| {
        Box::pin(async move {
            match task.await {
                Ok(()) => Fatal::TaskFailed(format!("{name} exited unexpectedly")),
                Err(error) => Fatal::TaskFailed(format!("{name}: {error}")),
            }
        })
    });
    select_all(watched).await.0
}

/// Starts opening the store in the background and returns a future for the result.
pub(crate) fn open_store(
    bootstrap: Arc<BootstrapState>,
    sync_times: SyncTimes,
) -> impl Future<Output = Result<Store, Fatal>> + Send + use<> {
    let opening = tokio::spawn(async move {
        let path = bootstrap.raft_path();
        let display_path = path.display().to_string();
        let store =
            tokio::task::spawn_blocking(move || Store::open(&path, sync_times.store_options()))
                .await
                .map_err(|error| Fatal::TaskFailed(error.to_string()))??;
        let mut reader = store.log().reader();
        let vote = reader
            .read_vote()
            .await
            .map_err(|error| Fatal::Store(error.to_string()))?;
        if bootstrap.is_raft_initialized()
            && vote.is_none()
            && store.snapshots().current().is_none()
        {
            let error = DirectoryError::LogMissing {
                path: display_path,
                node: bootstrap.controller_id(),
            };
            return Err(Fatal::from(error));
        }
        Ok(store)
    });
    async move {
        opening
            .await
            .unwrap_or_else(|error| Err(Fatal::TaskFailed(error.to_string())))
    }
}

/// Initialises the log at the first start, and records that in `meta.properties`.
async fn initialize_log(
    node: &Node,
    bootstrap_status: BootstrapStatus,
    bootstrap: Arc<BootstrapState>,
) {
    let mut leadership = node.watch_leadership();
    // A controller that joins later receives the log through replication.
    if bootstrap_status.is_initial_voter()
        && let Err(error) = raft_group::initialize(node, &bootstrap_status.voters).await
    {
        tracing::error!(%error, "cannot initialise the metadata log: restart this controller");
        return;
    }
    // Once a leader is known, this node has persisted a vote or a log entry.
    if leadership
        .wait_for(|leadership| leadership.leader.is_some())
        .await
        .is_err()
    {
        return;
    }
    if let Err(error) = bootstrap.set_raft_initialized().await {
        tracing::error!(
            %error,
            "cannot record in meta.properties that the metadata log is initialised: check the \
             disk"
        );
    }
}

impl From<AdoptError> for Fatal {
    fn from(error: AdoptError) -> Self {
        Self::Bootstrap(BootstrapError::Adopt(error))
    }
}
