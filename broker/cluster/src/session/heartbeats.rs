//! [`Session`]: the task that sends heartbeats, one at a time (KIP-631).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, oneshot, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use trimaran_api::controller::{HeartbeatRequest, HeartbeatResponse, RegisterBrokerResponse};
use trimaran_api::rpc::{CallError, Request};
use trimaran_api::{headers, paths};
use trimaran_clock::{ClusterClock, local_time};
use trimaran_data_plane::disks::LogDisks;
use trimaran_metadata::MetadataImage;
use trimaran_types::heartbeat::StragglingLeaders;
use trimaran_types::{Backoff, ClusterId, DirectoryId, KafkaError};

use super::registration::register_once;
use super::{
    BrokerIdentity, DamageReport, LeaderLease, SessionError, SessionIntent, SessionState,
    connection, controller_clock, register,
};
use crate::ControllerClient;
use crate::metadata_follower::FeedStatus;

/// The intervals and timeouts of registration, heartbeats and shutdown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionConfig {
    /// `broker.heartbeat.interval.ms`: default 250.
    pub heartbeat_interval: Duration,
    /// `broker.session.timeout.ms`: should match the controllers' value; default 9,000. A heartbeat
    /// times out after half of it (KAFKA-14392).
    pub session_timeout: Duration,
    /// `initial.broker.registration.timeout.ms`: how long a previous process may block the
    /// registration; default 60,000.
    pub registration_timeout: Duration,
    /// `controlled.shutdown.timeout.ms`: how long to wait for the leaderships to move; default
    /// 30,000.
    pub shutdown_timeout: Duration,
}

/// The heartbeat interval while the broker waits to be unfenced or for permission to shut down.
const WAITING_INTERVAL: Duration = Duration::from_millis(25);
/// Delays after failed heartbeats, before the next controller is tried. The maximum is far below a session timeout.
const RETRY_BACKOFF: Backoff = Backoff::from_millis(10, 100);

/// Timeout of amending the registration. It is short because the request delays heartbeats.
const AMENDMENT_TIMEOUT: Duration = Duration::from_secs(1);
/// How often per session timeout the main runtime signals progress.
const PROGRESS_SIGNALS_PER_SESSION: u32 = 10;

/// When the main runtime last signalled progress.
type LastProgress = watch::Receiver<Instant>;

/// The inputs of a session, after the broker has registered.
#[derive(Debug)]
pub struct SessionStart {
    /// A client that follows the active controller.
    pub controllers: Arc<ControllerClient>,
    /// The identity that was registered.
    pub identity: BrokerIdentity,
    /// The cluster in which the broker is registered.
    pub cluster_id: ClusterId,
    /// The state that the registration produced.
    pub state: SessionState,
    /// The broker's metadata image. Each heartbeat reports its position.
    pub image: watch::Receiver<Arc<MetadataImage>>,
    /// The status of the metadata feed. Each heartbeat reports any problem with it.
    pub feed: watch::Receiver<FeedStatus>,
    /// Log directories that failed.
    pub offline_directories: watch::Receiver<Vec<DirectoryId>>,
    /// The per-replica status to report: corrupt, restored, out of disk space or written.
    pub damage: watch::Receiver<Arc<DamageReport>>,
    /// The log directories, which the session measures and reports.
    pub disks: Arc<LogDisks>,
    /// Whether the controllers may bypass a slow log directory of this broker.
    pub allows_bypass: bool,
    /// The cluster's time, which each response updates.
    pub clock: ClusterClock,
    /// Whether this process also runs the controller with the broker's id.
    pub is_combined: bool,
    /// The topic defaults in the broker's configuration.
    pub file_defaults: BTreeMap<String, String>,
    /// Intervals and timeouts.
    pub config: SessionConfig,
    /// How long a follower may go without fetching before its leader removes it from the ISR.
    pub lag_time_max: Duration,
    /// Cancelling this token ends the session.
    pub stop: CancellationToken,
}

/// A registered broker's session with the controllers.
#[derive(Debug)]
pub struct Session {
    start: SessionStart,
    intent: watch::Sender<SessionIntent>,
    state: watch::Sender<SessionState>,
    lease: watch::Sender<Option<LeaderLease>>,
    /// When the broker's main runtime last made progress. `None` if the session runs on that
    /// runtime.
    progress: Option<LastProgress>,
    backoff: Backoff,
    /// Notified by each response without the cluster's time.
    lacks_time: Arc<Notify>,
}

impl Session {
    /// Creates the session of a registered broker. [`Session::run`] keeps it alive.
    pub fn new(start: SessionStart) -> Self {
        let state = watch::Sender::new(start.state);
        start.controllers.mark_joined();
        Self {
            start,
            intent: watch::Sender::new(SessionIntent::STARTING),
            state,
            lease: watch::Sender::new(None),
            progress: None,
            backoff: RETRY_BACKOFF,
            lacks_time: Arc::default(),
        }
    }

    /// Returns the sender for the state that the broker requests. A change triggers an immediate
    /// heartbeat.
    pub fn intent_sender(&self) -> watch::Sender<SessionIntent> {
        self.intent.clone()
    }

    /// Returns a receiver of the state that the controllers last reported.
    pub fn state(&self) -> watch::Receiver<SessionState> {
        self.state.subscribe()
    }

    /// Returns a receiver of the lease that this broker's partition leaders rely on.
    pub fn lease(&self) -> watch::Receiver<Option<LeaderLease>> {
        self.lease.subscribe()
    }

    /// Sends heartbeats until the session is stopped.
    ///
    /// # Errors
    /// Fails if the controllers permanently reject the broker.
    pub async fn run(mut self) -> Result<(), SessionError> {
        let stop = self.start.stop.clone();
        let disks = Arc::clone(&self.start.disks);
        let connection = connection::maintain(
            Arc::clone(&self.start.controllers),
            self.start.identity.broker_id,
            self.start.cluster_id,
            self.state.subscribe(),
        );
        let comparison = controller_clock::compare(
            Arc::clone(&self.start.controllers),
            self.start.clock.clone(),
            Arc::clone(&self.lacks_time),
        );
        tokio::select! {
            () = stop.cancelled() => Ok(()),
            () = comparison => Ok(()),
            () = connection => Ok(()),
            () = disks.watch() => Ok(()),
            result = self.heartbeat_loop() => result,
        }
    }

    /// Runs [`Session::run`] on a dedicated thread. The returned future must be polled on the
    /// broker's main runtime. The session's connector must not be shared, because its connections
    /// run on the dedicated thread.
    ///
    /// When the kernel has gigabytes to write back, a plain file write can take seconds. It blocks
    /// its thread and every task on it, which on a small machine is the whole broker. Heartbeats must
    /// continue, or the controllers would fence a broker merely for a slow disk.
    ///
    /// A broker that is stalled permanently must lose its leaderships, however. The main runtime
    /// therefore signals its progress, and heartbeats stop when there has been none for a session
    /// timeout.
    ///
    /// # Errors
    /// Fails like [`Session::run`], and also if the thread cannot be started.
    pub async fn run_on_own_thread(mut self) -> Result<(), SessionError> {
        let last_progress = watch::Sender::new(Instant::now());
        self.progress = Some(last_progress.subscribe());
        let interval = self.start.config.session_timeout / PROGRESS_SIGNALS_PER_SESSION;
        let (result_sender, result) = oneshot::channel();
        let running = async move {
            // Sending fails only if the process is exiting.
            drop(result_sender.send(Box::pin(self.run()).await));
        };
        trimaran_runtime::spawn_isolated("session", running).map_err(SessionError::Thread)?;
        let progress = async {
            loop {
                tokio::time::sleep(interval).await;
                last_progress.send_replace(Instant::now());
            }
        };
        tokio::select! {
            // A panic has already been reported. Returning before a stop request shuts the broker
            // down.
            result = result => result.unwrap_or(Ok(())),
            () = progress => Ok(()),
        }
    }

    async fn heartbeat_loop(&mut self) -> Result<(), SessionError> {
        let mut intent = self.intent.subscribe();
        loop {
            self.wait_for_broker_progress().await;
            let sent = Instant::now();
            let reported = *intent.borrow_and_update();
            if reported != SessionIntent::SERVING
                || !self.start.offline_directories.borrow().is_empty()
            {
                // This heartbeat can remove the live broker from ISRs, so give up the lease first.
                self.lease.send_replace(None);
            }
            let pause = match self.heartbeat(reported).await {
                Ok(response) => {
                    self.lease
                        .send_replace(self.lease_from(sent, reported, &response));
                    self.backoff.reset();
                    self.update_clock(sent, &response);
                    self.on_response(response);
                    self.complete_registration().await;
                    self.interval(reported)
                }
                Err(error) => self.on_failure(&error).await?,
            };
            tokio::select! {
                () = tokio::time::sleep_until(sent + pause) => {}
                // This cannot fail, because the session owns a sender.
                _ = intent.changed() => {}
                Ok(()) = self.start.offline_directories.changed() => {}
                Ok(()) = self.start.damage.changed() => {}
            }
        }
    }

    /// Returns immediately, unless the rest of the broker has been stalled for a session timeout.
    /// In that case it waits for progress, so that heartbeats stop and other brokers take over.
    async fn wait_for_broker_progress(&mut self) {
        let timeout = self.start.config.session_timeout;
        let Some(progress) = &mut self.progress else {
            return;
        };
        let stalled_for = progress.borrow_and_update().elapsed();
        // If the whole process was paused, the other threads resume within moments.
        let grace = timeout / PROGRESS_SIGNALS_PER_SESSION * 2;
        if stalled_for <= timeout
            || matches!(
                tokio::time::timeout(grace, progress.changed()).await,
                Ok(Ok(()))
            )
        {
            return;
        }
        tracing::error!(
            ?stalled_for,
            "this broker made no progress for a whole session timeout, possibly because of a \
             stalled disk; suspending heartbeats so that other brokers take over its leaderships"
        );
        if progress.changed().await.is_err() {
            // The main runtime has shut down, and the process is exiting.
            std::future::pending::<()>().await;
        }
        tracing::warn!("this broker is making progress again; resuming heartbeats");
    }

    async fn heartbeat(&self, intent: SessionIntent) -> Result<HeartbeatResponse, CallError> {
        let damage = Arc::clone(&self.start.damage.borrow());
        // Each borrow is a read lock that lasts to the end of its statement. Nesting them could
        // deadlock with a thread that takes them in another order.
        let SessionState {
            is_fenced,
            broker_epoch,
            ..
        } = *self.state.borrow();
        let metadata_end = self.start.image.borrow().position.next_offset;
        let offline_directories = self.start.offline_directories.borrow().clone();
        let request = HeartbeatRequest {
            broker_id: self.start.identity.broker_id,
            broker_epoch,
            metadata_end,
            // An unfenced broker is not fenced merely because its replica report is incomplete.
            want_fence: intent.fence || (is_fenced && damage.has_more),
            want_shutdown: intent.shutdown,
            offline_directories,
            damaged_replicas: damage.damaged.clone(),
            restored_replicas: damage.restored.clone(),
            holding_replicas: damage.holding.clone(),
            salvaged_replicas: damage.salvaged.clone(),
            replicas_lacking_space: damage.lacking_space.clone(),
            peers: damage.peers.clone(),
            log_dirs: damage.log_dirs.clone(),
            disks: self.start.disks.statuses(),
            allows_bypass: self.start.allows_bypass,
            clock: Some(local_time()),
            is_combined: self.start.is_combined,
            file_defaults: self.start.file_defaults.clone(),
            stragglers: StragglingLeaders {
                heartbeat_interval_ms: u64::try_from(
                    self.start.config.heartbeat_interval.as_millis(),
                )
                .unwrap_or(u64::MAX),
                ..damage.stragglers.clone()
            },
            written_partitions: damage.written.clone(),
            metadata_problem: self
                .start
                .feed
                .borrow()
                .current_problem()
                .map(str::to_owned),
        };
        let cluster_id = self.start.cluster_id.to_string();
        // KAFKA-14392: waiting for a response longer than the session timeout gets the broker
        // fenced.
        let timeout = self.start.config.session_timeout / 2;
        let call = Request::post(paths::BROKER_HEARTBEAT)
            .header(headers::CLUSTER_ID, cluster_id)
            .json(&request)
            .timeout(timeout);
        self.start.controllers.call(call).await
    }

    /// Returns the lease that `response` grants, if the broker may use it after reporting
    /// `reported`.
    fn lease_from(
        &self,
        sent: Instant,
        reported: SessionIntent,
        response: &HeartbeatResponse,
    ) -> Option<LeaderLease> {
        let all_directories_online = self.start.offline_directories.borrow().is_empty();
        let may_hold_lease =
            reported == SessionIntent::SERVING && all_directories_online && !response.is_fenced;
        let granted = response.lease.filter(|_| may_hold_lease)?;
        Some(LeaderLease::new(sent, granted, self.start.lag_time_max))
    }

    fn update_clock(&self, sent: Instant, response: &HeartbeatResponse) {
        match response.time.map(|time| time.median) {
            Some(Some(median)) => self.start.clock.update(median, sent.elapsed()),
            Some(None) => {}
            None => self.lacks_time.notify_one(),
        }
    }

    fn on_response(&self, response: HeartbeatResponse) {
        let verdict = &response.disks;
        self.start
            .disks
            .set_bypassed(&verdict.bypassed, verdict.is_incomplete);
        let old = *self.state.borrow();
        let new = SessionState {
            broker_epoch: old.broker_epoch,
            is_fenced: response.is_fenced,
            is_caught_up: response.is_caught_up,
            should_shut_down: response.should_shut_down,
            is_connected: true,
        };
        if new == old {
            return;
        }
        if !old.is_connected {
            tracing::info!("heartbeats succeed again");
        }
        match (old.is_fenced, new.is_fenced) {
            (true, false) => tracing::info!(epoch = %new.broker_epoch, "in service"),
            // A controlled shutdown ends with the broker being fenced.
            (false, true) if !new.should_shut_down => tracing::warn!(
                epoch = %new.broker_epoch,
                "the controllers have fenced this broker; it will be unfenced once its \
                 heartbeats reach them"
            ),
            _ => {}
        }
        self.state.send_replace(new);
    }

    /// Returns the time from one heartbeat to the next.
    fn interval(&self, intent: SessionIntent) -> Duration {
        let state = *self.state.borrow();
        let awaits_decision = (state.is_fenced && !intent.fence) || intent.shutdown;
        if awaits_decision {
            WAITING_INTERVAL.min(self.start.config.heartbeat_interval)
        } else {
            self.start.config.heartbeat_interval
        }
    }

    /// Handles a failed heartbeat: registers again if the registration is lost, and otherwise logs
    /// the failure once. Returns the retry delay, measured from when the heartbeat was sent.
    async fn on_failure(&mut self, error: &CallError) -> Result<Duration, SessionError> {
        let kafka_error = match error {
            CallError::Refused(rejection) => rejection.body.kafka_error,
            _ => None,
        };
        match kafka_error {
            Some(KafkaError::StaleBrokerEpoch | KafkaError::BrokerIdNotRegistered) => {
                // The registration is void, and so is the lease that came with it.
                self.lease.send_replace(None);
                tracing::warn!(
                    %error,
                    "the controllers no longer recognise this broker's registration; registering \
                     again"
                );
                self.register_again().await?;
                Ok(Duration::ZERO)
            }
            _ => {
                let was_connected = self
                    .state
                    .send_if_modified(|state| std::mem::replace(&mut state.is_connected, false));
                if was_connected {
                    tracing::warn!(
                        %error,
                        "a heartbeat failed; trying another controller"
                    );
                }
                let timeout = self.start.config.session_timeout / 2;
                let timed_out = matches!(error, CallError::TimedOut { .. });
                // After a timeout the delay has already elapsed. Other failures back off briefly.
                let delay = self.backoff.next_delay();
                Ok(if timed_out { timeout } else { delay })
            }
        }
    }

    /// Registers again under the current epoch if the metadata version can store an address that
    /// the registration lacks. A failure is retried after the next heartbeat.
    async fn complete_registration(&self) {
        if !self.is_registration_incomplete() {
            return;
        }
        let start = &self.start;
        let mut request = start.identity.request(Some(start.cluster_id));
        // The amended registration must not bring back a directory that has failed.
        let offline = start.offline_directories.borrow().clone();
        request.directories.retain(|id| !offline.contains(id));
        let result = register_once(&start.controllers, &request, AMENDMENT_TIMEOUT).await;
        match result {
            Ok(RegisterBrokerResponse { .. }) => {
                tracing::info!("registered the addresses of the client listeners");
            }
            Err(error) => {
                tracing::warn!(
                    %error,
                    "cannot register the addresses of the client listeners; retrying after the \
                     next heartbeat"
                );
            }
        }
    }

    fn is_registration_incomplete(&self) -> bool {
        let epoch = self.state.borrow().broker_epoch;
        let identity = &self.start.identity;
        let image = self.start.image.borrow();
        let registration = image.brokers.get(identity.broker_id);
        registration.is_some_and(|registration| {
            registration.broker_epoch == epoch
                && !identity.is_fully_registered(registration, image.metadata_version())
        })
    }

    async fn register_again(&mut self) -> Result<(), SessionError> {
        // The clean shutdown of the previous process does not apply to this registration.
        self.start.identity.previous_broker_epoch = None;
        let registered = register(
            &self.start.controllers,
            &self.start.identity,
            Some(self.start.cluster_id),
            self.start.config.registration_timeout,
        )
        .await?;
        self.state
            .send_replace(SessionState::registered(registered.broker_epoch));
        Ok(())
    }
}
