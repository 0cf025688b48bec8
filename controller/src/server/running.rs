//! [`RunningNode`]: the node and its background tasks, from the end of bootstrap to shutdown.

use std::future::Future;
use std::sync::{Arc, OnceLock};

use futures_util::future::select_all;
use openraft::async_runtime::WatchReceiver as _;
use openraft::storage::RaftLogReader as _;
use parking_lot::Mutex;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use trimaran_api::controller::BootstrapStatus;
use trimaran_api::rpc::Connector;
use trimaran_metadata::record::{
    Config, ConfigResourceType, FeatureLevel, ProducerIds, UserScramCredential,
};
use trimaran_metadata::settings::HEALING_MODE;
use trimaran_metadata::{MetadataRecord, MetadataVersion};
use trimaran_types::{BrokerEpoch, BrokerId};

use super::error::Fatal;
use crate::bootstrap::{BootstrapState, DirectoryError, Storage, join_quorum};
use crate::config::{ControllerConfig, VoterAddress};
use crate::http::Node;
use crate::proposer::{ProposerTask, UncleanElections};
use crate::raft::{
    DiskTimes, Identity, RaftNode, Store, campaign_once_member, complete_membership_changes,
    elect_if_sole_voter, follow_downgrades, initialize_membership, resolve_addresses,
    transfer_leadership, wait_until_superseded, watch_leader,
};
use crate::sessions::{BrokerSessions, ReportedFiles, restore_leaders, watch_sessions};

/// A node with its tasks.
pub(super) struct RunningNode {
    node: Arc<Node>,
    store: Store,
    tasks: TaskTracker,
    /// The tasks whose exit is fatal, because the controller would look healthy but do no work.
    critical_tasks: Vec<(&'static str, JoinHandle<()>)>,
    stop: CancellationToken,
}

impl RunningNode {
    /// Starts Raft and the background tasks on an open store.
    pub(super) async fn start(
        config: ControllerConfig,
        bootstrap: &Arc<BootstrapState>,
        store: Store,
        bootstrap_status: BootstrapStatus,
        connector: Connector,
        disk_times: DiskTimes,
    ) -> Result<Self, Fatal> {
        let cluster_id = bootstrap_status.cluster_id.ok_or_else(|| {
            Fatal::TaskFailed("bootstrap finished without a cluster id".to_owned())
        })?;
        let identity = Identity {
            cluster_id,
            controller_id: bootstrap_status.controller_id,
            directory_id: bootstrap_status.directory_id,
            incarnation: trimaran_types::IncarnationId::from_uuid(uuid::Uuid::new_v4()),
        };
        let stop = CancellationToken::new();
        let is_initial_voter = bootstrap_status.is_initial_voter();
        let (raft, publish_leadership) = RaftNode::start(
            &config,
            identity,
            is_initial_voter,
            &store,
            connector.clone(),
            stop.clone(),
        )
        .await?;
        let (proposer_task, proposer) = ProposerTask::new(
            raft.handle().clone(),
            Arc::clone(raft.published()),
            raft.clock().clone(),
            raft.watch_leadership(),
            config.request_timeout,
        );
        let unclean_elections = UncleanElections::default();
        let proposer_task = proposer_task
            .with_initial_version(bootstrap_status.metadata_version)
            .with_initial_records(initial_records(&config))
            .with_unclean_elections(unclean_elections.clone());
        let sessions = BrokerSessions::new(&raft, proposer.clone(), config.broker_session_timeout);
        let node = Arc::new(Node {
            config,
            raft,
            proposer,
            sessions: Arc::new(sessions),
            connector,
            disk_times,
            unclean_elections,
            initial_version: bootstrap_status.metadata_version,
            voter_disks: Mutex::default(),
            clocks: Mutex::default(),
            reported_files: ReportedFiles::default(),
            problems: Mutex::default(),
            broker_copies: Mutex::default(),
            loss_reported_at: Mutex::default(),
            settled_end: Mutex::default(),
            lowest_producer_id: OnceLock::new(),
        });
        let tasks = TaskTracker::new();
        let critical_tasks = vec![
            ("proposer", tasks.spawn(proposer_task.run(stop.clone()))),
            (
                "sessions",
                tasks.spawn(watch_sessions(Arc::clone(&node.sessions))),
            ),
            ("leadership", tasks.spawn(publish_leadership)),
        ];
        let running = Self {
            node,
            store,
            tasks,
            critical_tasks,
            stop,
        };
        running.spawn_background_tasks(bootstrap_status, Arc::clone(bootstrap));
        Ok(running)
    }

    /// Spawns the tasks whose exit is not fatal.
    fn spawn_background_tasks(
        &self,
        bootstrap_status: BootstrapStatus,
        bootstrap: Arc<BootstrapState>,
    ) {
        let (tasks, raft) = (&self.tasks, &self.node.raft);
        tasks.spawn(follow_downgrades(Arc::clone(raft), self.stop.clone()));
        if let Some(interval) = self.node.config.leader_check_interval {
            tasks.spawn(restore_leaders(Arc::clone(&self.node.sessions), interval));
        }
        tasks.spawn(complete_membership_changes(
            Arc::clone(raft),
            self.stop.clone(),
        ));
        tasks.spawn(super::maintenance::maintain(Arc::clone(&self.node)));
        let purging = super::deleted_topics::watch_deleted_topics(self.node(), bootstrap.storage());
        tasks.spawn(self.stop.clone().run_until_cancelled_owned(purging));
        let measuring = super::disks::measure_disk(self.node(), bootstrap.storage());
        tasks.spawn(self.stop.clone().run_until_cancelled_owned(measuring));
        let resolving = resolve_addresses(Arc::clone(raft));
        tasks.spawn(self.stop.clone().run_until_cancelled_owned(resolving));
        let campaigning = campaign_once_member(Arc::clone(raft), self.node.config.voters.clone());
        tasks.spawn(self.stop.clone().run_until_cancelled_owned(campaigning));
        tasks.spawn(watch_leader(Arc::clone(raft), self.stop.clone()));
        let node = self.node();
        tasks.spawn(self.stop.clone().run_until_cancelled_owned(async move {
            let is_voter = || !node.raft.is_non_voter();
            join_quorum(&node.config, &node.connector, is_voter).await;
        }));
        let (node, stop) = (self.node(), self.stop.clone());
        tasks.spawn(async move {
            tokio::select! {
                () = initialize_log(&node.raft, &node.config.voters, bootstrap_status, bootstrap) => {}
                () = stop.cancelled() => {}
            }
        });
    }

    pub(super) fn node(&self) -> Arc<Node> {
        Arc::clone(&self.node)
    }

    /// Waits for a fatal error in the store, in Raft or in a critical task.
    pub(super) async fn wait_for_fatal_error(&mut self) -> Fatal {
        let directory = self.node.config.metadata_directory.clone();
        let mut fault = self.store.fault();
        let mut metrics = self.node.raft.handle().metrics();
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
            message = self.node.raft.wait_until_known_as_copy() => Fatal::Copy(message, directory),
            message = wait_until_superseded(&self.node.raft) => Fatal::Superseded(message, directory),
            fatal = wait_for_task_exit(&mut self.critical_tasks) => fatal,
        }
    }

    /// Shuts down in order: leadership transfer, Raft, tasks, store.
    pub(super) async fn stop(self, transfers_leadership: bool) -> Result<(), Fatal> {
        // If all controllers stop together there is no successor, and the transfer fails without
        // waiting.
        if transfers_leadership
            && self.node.raft.is_leader()
            && let Err(cause) = transfer_leadership(&self.node.raft, None).await
        {
            tracing::info!(%cause, "leadership was not transferred");
        }
        self.stop.cancel();
        if let Err(error) = self.node.raft.handle().shutdown().await {
            tracing::warn!(
                %error,
                "the metadata log was not closed cleanly; the next start recovers it"
            );
        }
        self.tasks.close();
        self.tasks.wait().await;
        self.store.close().await?;
        tracing::info!(controller = %self.node.raft.identity().controller_id, "controller stopped");
        Ok(())
    }

    /// Stops the tasks after a fatal error, without writing anything more.
    pub(super) fn abandon(self) {
        self.stop.cancel();
        // The process may outlive the controller, which must then send no further request.
        let raft = self.node.raft.handle();
        raft.runtime_config().tick(false);
    }
}

/// Returns the records with which `config` starts a new cluster, after its metadata version.
fn initial_records(config: &ControllerConfig) -> Vec<MetadataRecord> {
    let mut records = Vec::new();
    if let value @ Some(_) = config.initial_healing_mode.clone() {
        let mode = Config {
            resource_type: ConfigResourceType::Broker,
            resource_name: String::new(),
            name: HEALING_MODE.name.to_owned(),
            value,
        };
        records.push(mode.into());
    }
    if config.founds_open_cluster {
        let feature = FeatureLevel {
            level_12_at: None,
            name: MetadataVersion::OPTIONAL_AUTHORIZER.to_owned(),
            level: 1,
            origin: None,
        };
        records.push(feature.into());
    }
    if config.first_producer_id > 0 {
        let skipped = ProducerIds {
            broker_id: BrokerId(0),
            broker_epoch: BrokerEpoch(0),
            next_producer_id: config.first_producer_id,
        };
        records.push(skipped.into());
    }
    for (name, credentials) in config.initial_users.iter() {
        for (mechanism, credential) in credentials {
            let user = UserScramCredential {
                name: name.to_owned(),
                mechanism: *mechanism,
                credential: credential.clone(),
            };
            records.push(user.into());
        }
    }
    records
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
pub(super) fn open_store(
    bootstrap: Arc<BootstrapState>,
    disk_times: DiskTimes,
) -> impl Future<Output = Result<Store, Fatal>> + Send + use<> {
    let opening = tokio::spawn(async move {
        let path = bootstrap.raft_path();
        let display_path = path.display().to_string();
        let (storage, options) = (bootstrap.storage(), disk_times.store_options());
        let store = trimaran_runtime::spawn_blocking(move || match storage {
            Storage::FileSystem => Store::open(&path, options),
            Storage::Memory(disk) => Store::open_in_memory(&disk, options),
        })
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

/// Initialises the log at the first start, and records that in `meta.properties`. At a later start,
/// a sole voter elects itself.
async fn initialize_log(
    node: &RaftNode,
    configured: &[VoterAddress],
    bootstrap_status: BootstrapStatus,
    bootstrap: Arc<BootstrapState>,
) {
    let mut leadership = node.watch_leadership();
    // An empty log has no voters yet, and its initialisation starts the first election.
    elect_if_sole_voter(node, configured).await;
    // A controller that joins later receives the log through replication.
    if bootstrap_status.is_initial_voter()
        && let Err(error) = initialize_membership(node, &bootstrap_status.voters).await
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
