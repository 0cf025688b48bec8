//! [`LogTiering`]: keeps the partitions that this broker leads in the bucket (ADR 0058).
//!
//! Each leadership of a tiered or copied partition has a task, which ends with it. `leader` is that
//! task, `upload` moves records to the bucket, and `load` moves those of a restored copy back. `checkpoint`
//! saves snapshots, `cleanup` deletes objects, and `repair` replaces damaged ones.

mod checkpoint;
mod cleanup;
mod leader;
mod load;
mod repair;
mod upload;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;
use trimaran_metadata::record::RemoteState;
use trimaran_metadata::settings::{REMOTE_COPY_RATE, REMOTE_FETCH_RATE, RemoteMode};
use trimaran_metadata::{MetadataImage, MetadataVersion};
use trimaran_remote_log::store::{Store, StoreUrl};
use trimaran_remote_log::{
    Bucket, ClusterIdentity, DatedId, Horizon, Owner, RateLimiter, RemoteError, RemoteReader,
    SnapshotState,
};
use trimaran_types::{BrokerId, ClusterId, LeaderEpoch, TopicIdPartition, TopicPartition};

use crate::network::RpcError;
use crate::partition::{PartitionHandle, PartitionRole, RemoteShared, RemoteStorage};
use crate::replicas::{Replicas, leads_in};
pub use checkpoint::CutRequest;
use leader::LeaderTask;

/// The most manifests that a broker claims at once.
const CLAIMS_MAX: usize = 32;

/// The most partitions that a broker sweeps at once.
const SWEEPS_MAX: usize = 4;

/// How often a broker checks that the prefix still belongs to its cluster.
const OWNER_CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// How often a broker looks for the objects of the brokers that it has not seen in the bucket.
const BROKERS_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The longest pause after a failure.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(2);

/// The settings of tiered storage.
#[derive(Debug, Clone)]
pub struct TieringConfig {
    /// The store.
    pub store: Arc<dyn Store>,
    /// The URL of the cluster's prefix.
    pub location: StoreUrl,
    /// `remote.log.restore.url`.
    pub restore_url: Option<StoreUrl>,
    /// The configured `remote.log.manager.copy.max.bytes.per.second`, which a dynamic value overrides.
    pub copy_rate: u64,
    /// The configured `remote.log.manager.fetch.max.bytes.per.second`, which a dynamic value overrides.
    pub fetch_rate: u64,
    /// `remote.log.manager.task.interval.ms`.
    pub task_interval: Duration,
    /// `remote.log.upload.interval.ms`.
    pub upload_interval: Duration,
    /// The time after the start in which retention deletes nothing from the bucket.
    pub retention_delay: Duration,
    /// `remote.log.cache.bytes`.
    pub cache_bytes: u64,
    /// The most segments that the broker holds in memory for uploads.
    pub uploads_max: usize,
}

/// Records in the metadata that a partition has a manifest. The broker crate provides the transport.
pub trait Registrar: Debug + Send + Sync {
    /// Sets the partition's state, if `leader_epoch` is current.
    fn register(
        &self,
        partition: TopicIdPartition,
        leader_epoch: LeaderEpoch,
        state: Option<RemoteState>,
    ) -> BoxFuture<'_, Result<(), RpcError>>;
}

/// A failure that has not ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failing {
    /// When the first attempt failed.
    pub since: Instant,
    /// The error of the latest attempt.
    pub cause: String,
}

impl Failing {
    /// Records that another attempt has failed. Returns whether it is the first.
    pub fn record(slot: &mut Option<Self>, cause: String) -> bool {
        let earlier = slot.take().map(|it| it.since);
        let since = earlier.unwrap_or_else(Instant::now);
        *slot = Some(Self { since, cause });
        earlier.is_none()
    }
}

/// The state of a partition that this broker leads and keeps in the bucket.
#[derive(Debug, Clone)]
pub struct UploadStatus {
    /// The partition.
    pub partition: TopicPartition,
    /// The number of offsets below the last stable offset that are not uploaded.
    pub lag: u64,
    /// For how long the oldest of them has been waiting.
    pub lag_time: Duration,
    /// The size of the partition's segments in the bucket.
    pub remote_bytes: u64,
    /// Whether the leader serves no clients until it has read from the bucket.
    pub is_restoring: bool,
    /// The cut that holds the partition's records, and for how long it has.
    pub hold: Option<(DatedId, Duration)>,
    /// Why the task makes no progress.
    pub failing: Option<Failing>,
    /// Whether `failing` reports that the leader lacks uploaded records.
    pub is_outdated: bool,
    /// Why the store keeps objects that the partition no longer needs.
    pub denied_deletion: Option<String>,
    /// The objects that are missing or corrupt.
    pub damage: Vec<String>,
}

/// What a task shares with [`LogTiering`].
#[derive(Debug, Default)]
struct Progress {
    /// Since when the oldest stable record has not been uploaded.
    pending_since: Option<Instant>,
    failing: Option<Failing>,
    denied_deletion: Option<String>,
    /// The damage that the latest check of the objects has found.
    missing: Option<Failing>,
    /// The latest finished cut, and its result.
    snapshot: Option<(DatedId, SnapshotState)>,
    horizon: Option<Horizon>,
    repair: Option<repair::RepairRequest>,
    /// Whether the failure is a missing or corrupt manifest.
    is_damaged: bool,
    /// Whether the failure is that the leader lacks uploaded records.
    is_outdated: bool,
}

/// The task of one leadership.
#[derive(Debug)]
struct Leadership {
    handle: PartitionHandle,
    epoch: LeaderEpoch,
    progress: Mutex<Progress>,
    task: OnceLock<AbortHandle>,
}

/// The tiered storage of one broker.
#[derive(Debug)]
pub struct LogTiering {
    replicas: Arc<Replicas>,
    config: TieringConfig,
    started_at: Instant,
    registrar: Arc<dyn Registrar>,
    /// The prefix's owner, while that is this cluster according to the latest response.
    owner: watch::Sender<Option<Owner>>,
    store_failure: Mutex<Option<(Failing, RemoteError)>>,
    unshared_bucket: Mutex<Option<Failing>>,
    leaderships: Mutex<BTreeMap<TopicIdPartition, Arc<Leadership>>>,
    uploads: Arc<Semaphore>,
    claims: Semaphore,
    sweeps: Semaphore,
    copy_rate: RateLimiter,
    uploaded_bytes: AtomicU64,
}

impl LogTiering {
    /// Creates the broker's tiered storage. Call it before the replicas get their roles.
    pub fn new(
        replicas: Arc<Replicas>,
        config: TieringConfig,
        registrar: Arc<dyn Registrar>,
    ) -> Arc<Self> {
        let shared = replicas.remote_shared();
        shared.is_configured.store(true, Ordering::Relaxed);
        Arc::new(Self {
            replicas,
            uploads: Arc::new(Semaphore::new(config.uploads_max)),
            config,
            started_at: Instant::now(),
            registrar,
            owner: watch::Sender::new(None),
            store_failure: Mutex::default(),
            unshared_bucket: Mutex::default(),
            leaderships: Mutex::default(),
            claims: Semaphore::new(CLAIMS_MAX),
            sweeps: Semaphore::new(SWEEPS_MAX),
            copy_rate: RateLimiter::default(),
            uploaded_bytes: AtomicU64::new(0),
        })
    }

    /// Returns the settings.
    pub const fn config(&self) -> &TieringConfig {
        &self.config
    }

    /// Returns the bucket and its reader, once the cluster's `metadata.version` allows them.
    pub fn storage(&self) -> Option<&RemoteStorage> {
        self.shared().storage.get()
    }

    /// Returns why the latest check of the prefix failed.
    pub fn store_failure(&self) -> Option<(Failing, RemoteError)> {
        self.store_failure.lock().clone()
    }

    /// Returns which active broker has left no trace in this broker's bucket.
    pub fn unshared_bucket(&self) -> Option<Failing> {
        self.unshared_bucket.lock().clone()
    }

    /// Returns how many bytes this broker has uploaded.
    pub fn uploaded_bytes(&self) -> u64 {
        self.uploaded_bytes.load(Ordering::Relaxed)
    }

    /// Returns the state of each partition that this broker leads and keeps in the bucket.
    pub fn statuses(&self) -> Vec<UploadStatus> {
        let leaderships: Vec<_> = self.leaderships.lock().values().cloned().collect();
        let status = |it: &Arc<Leadership>| it.status(self.storage());
        let current = leaderships
            .iter()
            .filter(|it| leads_in(&it.handle, it.epoch));
        current.map(status).collect()
    }

    fn leadership(&self, id: TopicIdPartition) -> Result<Arc<Leadership>, String> {
        let leadership = self.leaderships.lock().get(&id).cloned();
        let current =
            leadership.filter(|leadership| leads_in(&leadership.handle, leadership.epoch));
        current.ok_or_else(|| {
            format!(
                "broker {} does not upload it now",
                self.replicas.context().broker_id
            )
        })
    }

    fn shared(&self) -> &RemoteShared {
        self.replicas.remote_shared()
    }

    /// Runs until dropped.
    pub async fn run(self: Arc<Self>, cluster_id: ClusterId) {
        let mut images = self.replicas.context().image.clone();
        let created_at = |image: &MetadataImage| {
            let origin = image.features.history_origin();
            origin.filter(|_| image.metadata_version() >= MetadataVersion::V10)
        };
        let supported = images.wait_for(|it| created_at(it).is_some()).await;
        let Some(origin) = supported.ok().and_then(|it| created_at(&it)) else {
            return std::future::pending().await;
        };
        let identity = ClusterIdentity::new(cluster_id, origin.at);
        let config = &self.config;
        let bucket = Bucket::new(
            Arc::clone(&config.store),
            &config.location.to_string(),
            identity,
        );
        let storage = self.shared().storage.get_or_init(|| RemoteStorage {
            bucket: bucket.clone(),
            reader: RemoteReader::new(bucket.clone(), config.cache_bytes),
        });
        tokio::join!(
            self.follow_rates(&storage.reader),
            self.watch_owner(&bucket),
            self.watch_brokers(&bucket),
            self.supervise(&bucket)
        );
    }

    async fn follow_rates(&self, reader: &RemoteReader) {
        let context = self.replicas.context();
        let mut images = context.image.clone();
        images.mark_changed();
        while images.changed().await.is_ok() {
            let image = images.borrow_and_update();
            let dynamic = |name| image.broker_config(context.broker_id, name)?.parse().ok();
            self.copy_rate
                .set(dynamic(REMOTE_COPY_RATE.name).unwrap_or(self.config.copy_rate));
            reader
                .rate()
                .set(dynamic(REMOTE_FETCH_RATE.name).unwrap_or(self.config.fetch_rate));
        }
    }

    /// Checks the store and the prefix's owner periodically.
    async fn watch_owner(&self, bucket: &Bucket) {
        let mut has_conditions = false;
        loop {
            let checked = async {
                let owner = bucket.check_owner().await?;
                if !has_conditions {
                    let broker = self.replicas.context().broker_id;
                    bucket.check_conditions(broker).await?;
                    has_conditions = true;
                }
                Ok(owner)
            };
            let result = checked.await;
            let pause = match result {
                Ok(_) => OWNER_CHECK_INTERVAL,
                Err(_) => RETRY_PAUSE_MAX,
            };
            self.on_owner_checked(result);
            tokio::time::sleep(pause).await;
        }
    }

    /// Checks that all active brokers see the same prefix. Each of them writes an object there when it starts.
    async fn watch_brokers(&self, bucket: &Bucket) {
        let mut seen = Vec::new();
        loop {
            tokio::time::sleep(BROKERS_CHECK_INTERVAL).await;
            let image = self.replicas.context().current_image();
            let find_unseen = |seen: &[BrokerId]| {
                let active = image.brokers.iter().filter(|broker| broker.is_active());
                active
                    .map(|broker| broker.broker_id)
                    .find(|id| !seen.contains(id))
            };
            // The check of the owner reports a store that this broker cannot use.
            let is_usable = self.owner.borrow().is_some();
            let mut unseen = None;
            if is_usable
                && find_unseen(&seen).is_some()
                && let Ok(brokers) = bucket.brokers().await
            {
                seen = brokers;
                unseen = find_unseen(&seen);
            }
            let mut failing = self.unshared_bucket.lock();
            if let Some(id) = unseen {
                let cause = format!(
                    "broker {id} has written nothing there, so the brokers cannot read each other's uploads"
                );
                Failing::record(&mut failing, cause);
            } else {
                *failing = None;
            }
        }
    }

    fn on_owner_checked(&self, result: Result<Owner, RemoteError>) {
        let mut failure = self.store_failure.lock();
        let earlier = failure.take();
        match result {
            Ok(owner) => drop(self.owner.send_replace(Some(owner))),
            Err(error) => {
                let is_same_kind = |it: &(Failing, RemoteError)| {
                    std::mem::discriminant(&it.1) == std::mem::discriminant(&error)
                };
                let mut failing = earlier.filter(is_same_kind).map(|it| it.0);
                if Failing::record(&mut failing, error.to_string()) {
                    tracing::error!(%error, "cannot use the bucket; trying again");
                }
                if matches!(error, RemoteError::Foreign { .. }) {
                    self.owner.send_replace(None);
                }
                *failure = failing.map(|failing| (failing, error));
            }
        }
    }

    /// Starts a task for each leadership that asks for one.
    async fn supervise(self: &Arc<Self>, bucket: &Bucket) {
        let mut tasks = JoinSet::new();
        loop {
            let due = std::mem::take(&mut *self.shared().due.lock());
            for leadership in due.into_iter().filter_map(|id| self.new_leadership(id)) {
                let task =
                    LeaderTask::new(Arc::clone(self), bucket.clone(), Arc::clone(&leadership));
                leadership.task.get_or_init(|| tasks.spawn(task.run()));
            }
            tokio::select! {
                () = self.shared().wake.notified() => {}
                Some(ended) = tasks.join_next() => {
                    if let Some(error) = ended.err().filter(|error| error.is_panic()) {
                        tracing::error!(%error, "uploads have stopped: a task has panicked, please report it");
                    }
                }
            }
        }
    }

    /// Returns the partition's leadership, unless it has a task already.
    fn new_leadership(&self, id: TopicIdPartition) -> Option<Arc<Leadership>> {
        let handle = self.replicas.get(id)?;
        let status = handle.status();
        let epoch = status.leader_epoch;
        let epoch = epoch.filter(|_| status.role == PartitionRole::Leader)?;
        let mut leaderships = self.leaderships.lock();
        let current = leaderships.get(&id);
        if current.is_some_and(|it| it.epoch == epoch && it.handle.is_same(&handle)) {
            return None;
        }
        let leadership = Arc::new(Leadership {
            handle,
            epoch,
            progress: Mutex::default(),
            task: OnceLock::new(),
        });
        let replaced = leaderships.insert(id, Arc::clone(&leadership));
        // A replica that was reopened may lead in the same epoch, so its old task could sweep the new
        // one's uploads.
        if let Some(task) = replaced.as_ref().and_then(|it| it.task.get()) {
            task.abort();
        }
        Some(leadership)
    }

    /// Forgets a leadership whose task has ended.
    fn end_leadership(&self, ended: &Arc<Leadership>) {
        let (mut leaderships, id) = (self.leaderships.lock(), ended.handle.id());
        if leaderships
            .get(&id)
            .is_some_and(|it| Arc::ptr_eq(it, ended))
        {
            leaderships.remove(&id);
        }
    }
}

impl Leadership {
    fn status(&self, storage: Option<&RemoteStorage>) -> UploadStatus {
        let (handle, status) = (&self.handle, self.handle.status());
        let (manifest, settings) = {
            let state = handle.remote().state.lock();
            (state.manifest.clone(), state.settings)
        };
        let progress = self.progress.lock();
        let failing = progress.failing.iter().filter(|_| progress.is_damaged);
        let mut damage: Vec<_> = failing.map(|failing| failing.cause.clone()).collect();
        if let Some((manifest, storage)) = manifest.as_ref().zip(storage) {
            let errors = storage.reader.damage(handle.id(), manifest).into_iter();
            let gap = handle.tiered_manifest().and_then(|it| {
                (storage.bucket)
                    .check_gaps(handle.id(), &it, status.local_start)
                    .err()
            });
            damage.extend(errors.chain(gap).map(|error| error.to_string()));
        }
        if let Some(missing) = progress
            .missing
            .as_ref()
            .filter(|missing| !damage.contains(&missing.cause))
        {
            damage.push(missing.cause.clone());
        }
        let uploaded_end = manifest.as_ref().map_or(status.local_start, |it| it.end);
        let lag = upload::stable_end(&status).distance_from(uploaded_end.max(status.local_start));
        let lag = u64::try_from(lag)
            .ok()
            .filter(|_| !settings.is_frozen && settings.mode != RemoteMode::Local);
        UploadStatus {
            partition: handle.topic().clone(),
            lag: lag.unwrap_or(0),
            lag_time: progress
                .pending_since
                .map_or(Duration::ZERO, |it| it.elapsed()),
            remote_bytes: manifest.map_or(0, |it| it.bytes()),
            is_restoring: status.is_restoring,
            hold: (handle.remote().hold()).map(|hold| (hold.owner, hold.since.elapsed())),
            failing: progress.failing.clone(),
            is_outdated: progress.is_outdated,
            denied_deletion: progress.denied_deletion.clone(),
            damage,
        }
    }
}
