//! [`MetadataFollower`]: the task that fetches and replays the metadata log, and publishes and checkpoints the image.

use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use trimaran_api::controller::SnapshotPointer;
use trimaran_api::problems::{RECOVER_FROM_BROKERS, RESTART_AFTER_RECOVERY};
use trimaran_api::rpc::CallError;
use trimaran_metadata::{History, MetadataImage, MetadataVersion};
use trimaran_types::{Backoff, BrokerId, ClusterId, KafkaError};

use super::checkpoint::Schedule;
use super::replay::{
    Fork, ReplayOutcome, VerifiedController, next_index, replay_page, shorter_fork, snapshot_fork,
};
use super::{MetadataCheckpoint, RemovedTopics, feed};
use crate::ControllerClient;

/// Delays between attempts once every controller has failed.
const RETRY_BACKOFF: Backoff = Backoff::from_millis(50, 250);
/// How long after the broker's start a controller may still be starting without a warning. A
/// controller in the same process is always starting at first.
const START_GRACE: Duration = Duration::from_secs(1);
/// Delay between attempts during [`START_GRACE`]. It adds to the start-up time.
const START_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Delay after a response from a controller whose metadata history has diverged.
const FORK_PAUSE: Duration = Duration::from_millis(100);
/// Delay after a response from a controller that lags behind this broker.
const LAGGING_RETRY_DELAY: Duration = Duration::from_millis(50);
/// The number of consecutive responses from lagging controllers after which an error is logged. One
/// controller may still be starting, but some controller must have every committed entry.
const LAGGING_RESPONSES_MAX: usize = 60;

/// Returns the remedy for a quorum that has lost metadata which this broker has.
fn recovery_advice() -> String {
    format!(
        "this broker keeps its own metadata and all its logs. Start the controllers with their \
         latest disks, or {RECOVER_FROM_BROKERS}"
    )
}

/// The inputs of a metadata follower.
#[derive(Debug)]
pub struct FollowerStart {
    /// The broker that follows.
    pub broker_id: BrokerId,
    /// A client that follows the active controller.
    pub controllers: Arc<ControllerClient>,
    /// The cluster of the log directory. `None` for an empty directory, which joins the cluster of
    /// the first controller that responds.
    pub cluster_id: Option<ClusterId>,
    /// The location of the checkpoint.
    pub checkpoint: MetadataCheckpoint,
    /// Ends the task.
    pub stop: CancellationToken,
}

/// Follows the metadata log of one cluster.
#[derive(Debug)]
pub struct MetadataFollower {
    start: FollowerStart,
    image: watch::Sender<Arc<MetadataImage>>,
    status: watch::Sender<FeedStatus>,
    /// The end of the committed log at the time of the first response.
    catch_up_to: Option<u64>,
    opened_at: Instant,
    failures: usize,
    backoff: Backoff,
    lagging_responses: usize,
    verified: VerifiedController,
    /// The last fork that was logged, so that it is logged only once.
    logged_fork: Option<Fork>,
    checkpointed_index: u64,
    checkpoint_schedule: Schedule,
    checkpoint_task: Option<JoinHandle<()>>,
    removed: RemovedTopics,
}

impl MetadataFollower {
    /// Loads the checkpoint, if there is one. [`MetadataFollower::run`] then follows the log.
    pub async fn open(start: FollowerStart) -> Self {
        let image = match start.cluster_id {
            Some(cluster_id) => load_checkpoint(&start.checkpoint, cluster_id).await,
            None => MetadataImage::default(),
        };
        let checkpointed_index = image.position.index;
        let status = FeedStatus {
            cluster_id: start.cluster_id,
            ..FeedStatus::default()
        };
        Self {
            start,
            image: watch::Sender::new(Arc::new(image)),
            status: watch::Sender::new(status),
            catch_up_to: None,
            opened_at: Instant::now(),
            failures: 0,
            backoff: RETRY_BACKOFF,
            lagging_responses: 0,
            verified: VerifiedController::default(),
            logged_fork: None,
            checkpointed_index,
            checkpoint_schedule: Schedule::after_change(Instant::now()),
            checkpoint_task: None,
            removed: RemovedTopics::default(),
        }
    }

    /// Returns a receiver of the latest image.
    pub fn image(&self) -> watch::Receiver<Arc<MetadataImage>> {
        self.image.subscribe()
    }

    /// Starts recording the topics that later entries remove. No checkpoint is written until the
    /// caller calls [`RemovedTopics::finish`].
    pub fn watch_removals(&self) -> RemovedTopics {
        self.removed.recorder()
    }

    /// Returns a receiver of the follower's status.
    pub fn status(&self) -> watch::Receiver<FeedStatus> {
        self.status.subscribe()
    }

    /// Follows the log until it is stopped, and then writes a final checkpoint.
    ///
    /// # Errors
    /// Fails if the controllers belong to another cluster.
    pub async fn run(mut self) -> Result<(), FollowerError> {
        let stop = self.start.stop.clone();
        loop {
            tokio::select! {
                () = stop.cancelled() => break,
                polled = self.poll() => polled?,
            }
            self.checkpoint_if_due();
        }
        if let Some(checkpoint_task) = self.checkpoint_task.take() {
            let _ = checkpoint_task.await;
        }
        if let Some(final_checkpoint) = self.start_checkpoint() {
            let _ = final_checkpoint.await;
        }
        Ok(())
    }

    fn current(&self) -> Arc<MetadataImage> {
        Arc::clone(&self.image.borrow())
    }

    fn cluster_id(&self) -> Option<ClusterId> {
        self.status.borrow().cluster_id
    }

    fn reader(&self) -> feed::Reader {
        let status = self.status.borrow();
        let problem = status.problem.as_deref();
        let has_lost_metadata = problem.is_some_and(|it| it.contains(RECOVER_FROM_BROKERS));
        feed::Reader {
            cluster_id: status.cluster_id,
            witness: has_lost_metadata.then_some(self.start.broker_id),
        }
    }

    async fn poll(&mut self) -> Result<(), FollowerError> {
        let image = self.current();
        let poll = if self.status.borrow().is_caught_up {
            feed::PollMode::Long
        } else {
            feed::PollMode::Immediate
        };
        let from = self
            .verified
            .first_index(&image, &self.start.controllers.address());
        let result = feed::fetch_page(&self.start.controllers, self.reader(), from, poll).await;
        let feed::FetchedPage {
            address,
            page,
            has_quorum,
            headers,
        } = match result {
            Ok(page) => page,
            Err(error) => return self.on_failure(&error).await,
        };
        self.check_cluster(&address, page.cluster_id)?;
        if !self.check_history(&address, page.history).await? {
            return Ok(());
        }
        self.start.controllers.learn_voters(&address, &headers);
        if !self.verified.may_replay(&image, &address, from) {
            return Ok(());
        }
        let outcome = replay_page(&image, &page);
        // Ignore the log end of a diverged history, which this broker would never reach.
        if !matches!(outcome, Ok(ReplayOutcome::Forked(_))) {
            self.catch_up_to.get_or_insert(page.applied_end);
        }
        match outcome {
            Ok(ReplayOutcome::Idle) => {
                self.on_success(&address, page.applied_end, None);
                // Another controller may have a quorum and newer metadata. Switch only after an
                // empty page, which means that the long poll expired, so that this loop does not
                // spin while no controller has a quorum.
                if !has_quorum && page.entries.is_empty() && page.snapshot.is_none() {
                    self.start.controllers.mark_failed(&address);
                }
            }
            Ok(ReplayOutcome::Advanced(image)) => {
                // Record the removals before publishing the image without those topics.
                self.removed.record_page(&page);
                self.on_success(&address, page.applied_end, Some(*image));
            }
            Ok(ReplayOutcome::LoadSnapshot(pointer)) => {
                return self
                    .load_snapshot(&address, &pointer, page.applied_end)
                    .await;
            }
            Ok(ReplayOutcome::ControllerLagging) => {
                self.on_lagging_controller(&address, page.applied_end).await
            }
            Ok(ReplayOutcome::Forked(fork)) => self.on_fork(&address, fork).await,
            Err(error) => {
                let cause = error.to_string();
                self.start.controllers.mark_failed(&address);
                return self
                    .on_failure(&CallError::Unreadable { address, cause })
                    .await;
            }
        }
        Ok(())
    }

    fn check_cluster(
        &self,
        address: &str,
        controller_cluster_id: ClusterId,
    ) -> Result<(), FollowerError> {
        match self.cluster_id() {
            Some(local_cluster_id) if local_cluster_id != controller_cluster_id => {
                Err(FollowerError::ForeignCluster {
                    address: address.to_owned(),
                    local_cluster_id,
                    controller_cluster_id,
                })
            }
            Some(_) => Ok(()),
            None => {
                self.status
                    .send_modify(|status| status.cluster_id = Some(controller_cluster_id));
                Ok(())
            }
        }
    }

    /// Returns whether a controller's log may continue this broker's image. After the loss of all
    /// controllers, that image may be the last copy of the metadata, so another log never replaces it.
    async fn check_history(
        &mut self,
        address: &str,
        history: History,
    ) -> Result<bool, FollowerError> {
        let image = self.current();
        if image.is_foreign(history) {
            let error = FollowerError::ForeignHistory {
                address: address.to_owned(),
            };
            if self.start.controllers.mark_foreign(address) {
                return Err(error);
            }
            let problem = Some(error.to_string());
            if self.status.borrow().problem != problem {
                tracing::error!("{error}");
                self.status.send_modify(|status| status.problem = problem);
            }
        } else if history != History::Empty || image.history() == History::Empty {
            return Ok(true);
        }
        self.verified.clear();
        self.start.controllers.mark_failed(address);
        tokio::time::sleep(FORK_PAUSE).await;
        Ok(false)
    }

    fn on_success(&mut self, address: &str, applied_end: u64, newer_image: Option<MetadataImage>) {
        if let Some(image) = newer_image {
            let previous = self.image.send_replace(Arc::new(image));
            if previous.position.index == self.checkpointed_index {
                // Delay the checkpoint, because a change such as a broker failure causes enough
                // work already.
                self.checkpoint_schedule = Schedule::after_change(Instant::now());
            }
        }
        if self.failures >= self.start.controllers.addresses().len() {
            tracing::info!("the controllers are reachable again");
        }
        self.failures = 0;
        self.backoff.reset();
        self.lagging_responses = 0;
        self.verified.mark_verified(address);
        let position = next_index(&self.image.borrow());
        let is_caught_up = self.catch_up_to.is_some_and(|end| position >= end);
        if is_caught_up {
            self.start.controllers.mark_joined();
        }
        self.status.send_if_modified(|status| {
            let old = status.clone();
            status.applied_end = applied_end;
            status.is_caught_up |= is_caught_up;
            status.problem = None;
            *status != old
        });
    }

    /// Counts a failed request, and logs a warning once when every controller has failed.
    async fn on_failure(&mut self, error: &CallError) -> Result<(), FollowerError> {
        if let CallError::Refused(rejection) = error
            && rejection.body.kafka_error == Some(KafkaError::InconsistentClusterId)
        {
            let message = rejection.body.message.clone();
            return Err(FollowerError::Rejected { message });
        }
        tracing::debug!(%error, "failed to fetch the metadata log");
        self.verified.clear();
        if self.is_controller_starting(error) {
            tokio::time::sleep(START_POLL_INTERVAL).await;
            return Ok(());
        }
        self.failures = self.failures.saturating_add(1);
        let controllers = self.start.controllers.addresses().len();
        if self.failures == controllers {
            let problem = format!("no controller is reachable: {error}");
            let addresses = self.start.controllers.addresses().join(", ");
            tracing::warn!(controllers = addresses, %error, "waiting for a controller to respond");
            // The failures may come from one controller, while the others have another history.
            self.status.send_modify(|status| {
                let known = status.problem.take();
                let known = known.filter(|it| it.contains(RECOVER_FROM_BROKERS));
                status.problem = known.or(Some(problem));
            });
        }
        if self.failures >= controllers {
            tokio::time::sleep(self.backoff.next_delay()).await;
        }
        Ok(())
    }

    /// Returns whether `error` comes from a controller that was started together with this broker,
    /// and listens but does not serve yet.
    fn is_controller_starting(&self, error: &CallError) -> bool {
        self.catch_up_to.is_none()
            && self.opened_at.elapsed() < START_GRACE
            && matches!(error, CallError::Refused(rejection)
                if rejection.status == StatusCode::SERVICE_UNAVAILABLE)
    }

    /// Switches away from a controller that has fewer entries than this broker.
    async fn on_lagging_controller(&mut self, address: &str, applied_end: u64) {
        if let Some(fork) = self.detect_shorter_fork(address, applied_end).await {
            return self.on_fork(address, fork).await;
        }
        tracing::debug!(address, applied_end, "controller lags behind");
        self.lagging_responses = self.lagging_responses.saturating_add(1);
        if self.lagging_responses == LAGGING_RESPONSES_MAX {
            let index = self.current().position.index;
            let problem = format!(
                "the controllers have less metadata than this broker: this broker is at entry \
                 {index}, but the controller at {address} is at {applied_end}; a controller may \
                 have lost synced data; {}",
                recovery_advice()
            );
            tracing::error!("{problem}");
            self.status
                .send_modify(|status| status.problem = Some(problem));
        }
        self.start.controllers.mark_failed(address);
        tokio::time::sleep(LAGGING_RETRY_DELAY).await;
    }

    /// Returns a fork if a controller with a shorter log ends in a later term, which a merely
    /// lagging controller cannot. This happens after the quorum is recovered from a controller that
    /// was missing entries.
    async fn detect_shorter_fork(&self, address: &str, applied_end: u64) -> Option<Fork> {
        let last_index = applied_end.checked_sub(1)?;
        let fetch = feed::fetch_page(
            &self.start.controllers,
            self.reader(),
            last_index,
            feed::PollMode::Immediate,
        );
        let feed::FetchedPage { page, .. } = fetch
            .await
            .ok()
            .filter(|fetched| fetched.address == address)?;
        shorter_fork(self.current().position, &page)
    }

    /// Handles a controller whose history has diverged. If the quorum has adopted that history, a
    /// broker that has not opened its logs reloads its metadata from the start. A serving broker
    /// must not, because it would treat partitions that the new history lacks as deleted.
    async fn on_fork(&mut self, address: &str, fork: Fork) {
        // From `metadata.version` 12, only a recovery counts. Any other history would issue some ids again.
        let needs_recovery =
            self.current().metadata_version() >= MetadataVersion::V12 && !fork.is_recovery();
        let is_controller_newer = fork.is_controller_history_newer() && !needs_recovery;
        let resets_image = is_controller_newer && !self.status.borrow().is_caught_up;
        let remedy = match (resets_image, is_controller_newer) {
            (true, _) => "this broker discards its own metadata and loads the controller's",
            (false, true) => {
                &format!("{RESTART_AFTER_RECOVERY}; logs that it does not list are kept as strays")
            }
            (false, false) if needs_recovery => &recovery_advice(),
            (false, false) => "trying another controller; restart or repair that one",
        };
        let problem = format!(
            "the controller at {address} has another metadata history than this broker: {fork}; a \
             controller has lost synced data; {remedy}"
        );
        if self.logged_fork.as_ref() != Some(&fork) {
            tracing::error!("{problem}");
            self.logged_fork = Some(fork);
        }
        self.verified.clear();
        // The catch-up target of one history does not apply to another.
        self.catch_up_to = None;
        if resets_image {
            self.image.send_replace(Arc::default());
            return;
        }
        self.status.send_if_modified(|status| {
            let old = status.clone();
            if is_controller_newer && status.diverged_history.is_none() {
                status.diverged_history = Some(problem.clone());
            }
            status.problem = Some(problem);
            *status != old
        });
        self.start.controllers.mark_failed(address);
        tokio::time::sleep(FORK_PAUSE).await;
    }

    async fn load_snapshot(
        &mut self,
        address: &str,
        pointer: &SnapshotPointer,
        applied_end: u64,
    ) -> Result<(), FollowerError> {
        let Some(cluster_id) = self.cluster_id() else {
            return Ok(());
        };
        tracing::info!(
            address,
            index = pointer.index,
            "loading a metadata snapshot"
        );
        let controllers = &self.start.controllers;
        let loaded = match feed::load_snapshot(controllers, cluster_id, address, pointer).await {
            Ok(loaded) => loaded,
            Err(error) => {
                controllers.mark_failed(address);
                return self.on_failure(&error).await;
            }
        };
        self.check_cluster(address, loaded.cluster_id)?;
        let (loaded, current) = (loaded.image, self.current());
        if !self.check_history(address, loaded.history()).await?
            || loaded.position.index <= current.position.index
        {
            return Ok(());
        }
        if let Some(fork) = snapshot_fork(&current, &loaded) {
            self.on_fork(address, fork).await;
        } else {
            self.on_success(address, applied_end, Some(loaded));
        }
        Ok(())
    }

    fn checkpoint_if_due(&mut self) {
        if self
            .checkpoint_task
            .as_ref()
            .is_some_and(JoinHandle::is_finished)
        {
            self.checkpoint_task = None;
        }
        let image = self.current();
        if self.checkpoint_task.is_none()
            && image.position.index != self.checkpointed_index
            && self.checkpoint_schedule.is_due(Instant::now(), &image)
        {
            self.checkpoint_task = self.start_checkpoint();
        }
    }

    /// Writes a checkpoint in the background, unless the current image is already checkpointed or
    /// topic removals are being recorded. An interrupted start-up must replay those removals again.
    fn start_checkpoint(&mut self) -> Option<JoinHandle<()>> {
        let cluster_id = self.cluster_id()?;
        let image = self.current();
        if image.position.index == self.checkpointed_index || self.removed.is_recording() {
            return None;
        }
        self.checkpointed_index = image.position.index;
        let checkpoint = self.start.checkpoint.clone();
        Some(trimaran_runtime::spawn_blocking(move || {
            if let Err(error) = checkpoint.save(cluster_id, &image) {
                tracing::warn!(
                    ?error,
                    "cannot write the metadata image; the next start loads it from the controllers"
                );
            }
        }))
    }
}

async fn load_checkpoint(checkpoint: &MetadataCheckpoint, cluster_id: ClusterId) -> MetadataImage {
    let checkpoint = checkpoint.clone();
    let loaded = trimaran_runtime::spawn_blocking(move || checkpoint.load(cluster_id)).await;
    match loaded {
        Ok(Ok(Some(image))) => {
            tracing::info!(index = image.position.index, "metadata image found on disk");
            image
        }
        Ok(Ok(None)) | Err(_) => MetadataImage::default(),
        Ok(Err(error)) => {
            tracing::warn!(
                ?error,
                "the metadata image on disk is not usable; loading it from the controllers"
            );
            MetadataImage::default()
        }
    }
}

/// The status of the metadata follower.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FeedStatus {
    /// The cluster whose log is followed, or `None` before the first response.
    pub cluster_id: Option<ClusterId>,
    /// The first index that the most recently responding controller had not applied.
    pub applied_end: u64,
    /// Whether the follower has replayed everything that was committed at its first response since
    /// start-up.
    pub is_caught_up: bool,
    /// Set if the quorum has adopted a different history than the one that this process has served
    /// from. It is never cleared: the local replicas derive from the old history, and only a
    /// restart can set aside the logs that the new one does not list.
    pub diverged_history: Option<String>,
    /// Why the feed is currently failing, if it is.
    pub problem: Option<String>,
}

impl FeedStatus {
    /// Returns why the broker is not following the metadata log, or `None` if it is.
    pub fn current_problem(&self) -> Option<&str> {
        self.diverged_history.as_deref().or(self.problem.as_deref())
    }
}

/// A fatal error of the metadata follower. All other failures are retried.
#[derive(Debug, thiserror::Error)]
pub enum FollowerError {
    /// The controllers belong to another cluster than this broker's data.
    #[error(
        "the controllers at {address} belong to cluster {controller_cluster_id}, but this \
         broker's log directory belongs to cluster {local_cluster_id}; correct \
         controller.quorum.bootstrap.servers or log.dirs"
    )]
    ForeignCluster {
        /// The controller's address.
        address: String,
        /// The cluster id stored in the log directory.
        local_cluster_id: ClusterId,
        /// The cluster id reported by the controller.
        controller_cluster_id: ClusterId,
    },
    /// The controllers have this broker's cluster id, but have started a new metadata log.
    #[error(
        "the controller at {address} has started a new metadata log, as it does with an empty disk. \
         This broker keeps its own metadata and all its logs. Restore the controllers' disks, or \
         {RECOVER_FROM_BROKERS}"
    )]
    ForeignHistory {
        /// The controller's address.
        address: String,
    },
    /// A controller rejected the request because of its cluster id.
    #[error("{message}")]
    Rejected {
        /// The controller's error message.
        message: String,
    },
}
