//! [`Coordinators`]: runs a coordinator for each partition of an internal topic that this broker leads, and locates the others.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio::task::AbortHandle;
use tokio::time::Instant;
use trimaran_api::ApiError;
use trimaran_broker_cluster::ControllerClient;
use trimaran_broker_cluster::peer::routing::{Location, locate};
use trimaran_data_plane::partition::Clock;
use trimaran_data_plane::replicas::Replicas;
use trimaran_metadata::MetadataImage;
use trimaran_types::{
    BrokerId, KafkaError, LeaderEpoch, PartitionIndex, TopicId, TopicIdPartition,
};

use super::handle::{Handle, MAILBOX_JOBS_MAX};
use super::internal_topic::{self, InternalTopicConfig, find_topic, partition_of_key};
use super::owner::{LoadingGauge, Owner};
use super::partition_log::PartitionLog;
use super::state::CoordinatedState;

/// How long a lookup waits for the partition to get a leader before it fails.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a replaced coordinator is still given to respond.
const MOVED_GRACE: Duration = Duration::from_millis(250);

/// The location of the coordinator for a group or transactional id.
#[derive(Debug)]
pub enum CoordinatorLocation<S> {
    /// On this broker.
    Local(Handle<S>),
    /// On another broker.
    Remote {
        /// The broker's id.
        broker_id: BrokerId,
        /// The broker's inter-node listener, as `host:port`.
        address: String,
    },
}

/// The coordinators of this broker for one internal topic.
#[derive(Debug)]
pub struct Coordinators<S: CoordinatedState> {
    broker_id: BrokerId,
    images: watch::Receiver<Arc<MetadataImage>>,
    local: Arc<Replicas>,
    controllers: Arc<ControllerClient>,
    shared: S::Shared,
    clock: Clock,
    loading: LoadingGauge,
    active: Mutex<ActiveCoordinators<S>>,
    /// Ensures that only one request to create the topic is in flight.
    creation_lock: tokio::sync::Mutex<()>,
}

/// The running coordinators, and the metadata image that they correspond to.
#[derive(Debug)]
struct ActiveCoordinators<S> {
    image: Option<Arc<MetadataImage>>,
    by_partition: BTreeMap<PartitionIndex, ActiveCoordinator<S>>,
}

/// A running coordinator. Dropping it stops its task.
#[derive(Debug)]
struct ActiveCoordinator<S> {
    topic_id: TopicId,
    epoch: LeaderEpoch,
    handle: Handle<S>,
    task: AbortHandle,
}

impl<S> Drop for ActiveCoordinator<S> {
    fn drop(&mut self) {
        // Waiting callers fail immediately with `NotCoordinator`.
        self.task.abort();
    }
}

impl<S: CoordinatedState> Coordinators<S> {
    /// Creates the coordinators of a broker over its `local` replicas. None runs until the first
    /// metadata image is applied.
    pub fn new(
        broker_id: BrokerId,
        images: watch::Receiver<Arc<MetadataImage>>,
        local: Arc<Replicas>,
        controllers: Arc<ControllerClient>,
        shared: impl Into<S::Shared>,
    ) -> Self {
        Self {
            broker_id,
            images,
            local,
            controllers,
            shared: shared.into(),
            clock: Clock::start(),
            loading: LoadingGauge::default(),
            active: Mutex::new(ActiveCoordinators {
                image: None,
                by_partition: BTreeMap::new(),
            }),
            creation_lock: tokio::sync::Mutex::default(),
        }
    }

    /// Starts and stops coordinators as partition leadership changes. Never returns.
    pub async fn run(self: Arc<Self>) {
        let mut images = self.images.clone();
        loop {
            images.mark_unchanged();
            self.sync_with_image();
            if images.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Returns the context that all coordinators share.
    pub const fn shared(&self) -> &S::Shared {
        &self.shared
    }

    /// Returns the local partitions, which store the coordinators' state.
    pub fn local(&self) -> &Replicas {
        &self.local
    }

    /// Returns the count of coordinators that are still loading.
    pub const fn loading(&self) -> &LoadingGauge {
        &self.loading
    }

    fn topic(&self) -> &InternalTopicConfig {
        S::topic(&self.shared)
    }

    /// Returns the partition that stores `key`, a group id or transactional id, or `None` if the
    /// topic does not exist yet.
    pub fn partition_of(&self, image: &MetadataImage, key: &str) -> Option<TopicIdPartition> {
        let topic = find_topic(image, self.topic().name)?;
        let partition = partition_of_key(key, topic.partition_count())?;
        Some(TopicIdPartition {
            topic_id: topic.topic_id,
            partition,
        })
    }

    /// Returns the latest known leader epoch of the partition that stores `key`.
    pub fn leader_epoch(&self, key: &str) -> Option<LeaderEpoch> {
        let image = self.images.borrow();
        let state = image.partition(self.partition_of(&image, key)?)?;
        Some(state.leader_epoch)
    }

    /// Returns the coordinator of `key`, if it runs on this broker.
    pub fn local_for_key(&self, key: &str) -> Option<Handle<S>> {
        let partition = self.partition_of(&self.images.borrow(), key);
        self.local_for_partition(partition?)
    }

    /// Sends a request to the coordinator of each partition, even if some of them fail.
    ///
    /// # Errors
    /// Fails unless all these coordinators run on this broker and respond.
    pub async fn send_to_each<R: super::Request<S> + Clone>(
        &self,
        partitions: &[TopicIdPartition],
        request: R,
    ) -> Result<Vec<R::Response>, super::CoordinationError> {
        let mut responses = Vec::new();
        for partition in partitions {
            let handle = self
                .local_for_partition(*partition)
                .ok_or(super::CoordinationError::NotCoordinator);
            let request = request.clone();
            responses.push(async move { handle?.send(request).await });
        }
        futures_util::future::join_all(responses)
            .await
            .into_iter()
            .collect()
    }

    /// Returns the coordinator of `partition`, if it runs on this broker.
    pub(crate) fn local_for_partition(&self, partition: TopicIdPartition) -> Option<Handle<S>> {
        let image = Arc::clone(&self.images.borrow());
        match self.locate_coordinator(&image, partition) {
            Ok(CoordinatorLocation::Local(handle)) => Some(handle),
            _ => None,
        }
    }

    /// Returns whether `partition` belongs to these coordinators' internal topic.
    pub(crate) fn is_state_partition(&self, partition: TopicIdPartition) -> bool {
        let image = self.images.borrow();
        find_topic(&image, self.topic().name).is_some_and(|it| it.topic_id == partition.topic_id)
    }

    /// Waits until `broker` is no longer the coordinator of `key`, plus a grace period for its
    /// response to arrive.
    pub async fn wait_until_moved(&self, key: &str, broker: BrokerId) {
        let mut images = self.images.clone();
        let moved = images.wait_for(|image| {
            let state = self.partition_of(image, key);
            let state = state.and_then(|id| image.partition(id));
            state.is_none_or(|state| state.leader != Some(broker))
        });
        if moved.await.is_err() {
            // The broker is shutting down. The caller has its own deadline.
            std::future::pending::<()>().await;
        }
        tokio::time::sleep(MOVED_GRACE).await;
    }

    /// Returns the coordinators on this broker, in partition order.
    pub fn all_local(&self) -> Vec<Handle<S>> {
        self.sync_with_image();
        let active = self.active.lock();
        active
            .by_partition
            .values()
            .map(|coordinator| coordinator.handle.clone())
            .collect()
    }

    /// Returns a receiver for waiting on newer metadata images.
    pub(crate) fn images(&self) -> watch::Receiver<Arc<MetadataImage>> {
        self.images.clone()
    }

    /// Finds the coordinator of `key`, and creates the internal topic on first use.
    ///
    /// # Errors
    /// Returns the retriable `COORDINATOR_NOT_AVAILABLE` if there is currently no coordinator.
    pub async fn find(&self, key: &str) -> Result<CoordinatorLocation<S>, ApiError> {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        let mut images = self.images.clone();
        loop {
            let image = Arc::clone(&images.borrow_and_update());
            let Some(partition) = self.partition_of(&image, key) else {
                self.create_topic().await?;
                continue;
            };
            let error = match self.locate_coordinator(&image, partition) {
                Ok(location) => return Ok(location),
                Err(error) => error,
            };
            let newer = tokio::time::timeout_at(deadline, images.changed()).await;
            if !matches!(newer, Ok(Ok(()))) {
                let message = format!("no coordinator is available: {error}");
                return Err(ApiError::kafka(
                    KafkaError::CoordinatorNotAvailable,
                    message,
                ));
            }
        }
    }

    /// Returns the coordinator of `partition`, or the reason why it has none.
    fn locate_coordinator(
        &self,
        image: &MetadataImage,
        partition: TopicIdPartition,
    ) -> Result<CoordinatorLocation<S>, String> {
        match locate(image, partition, self.broker_id).map_err(|error| error.to_string())? {
            Location::Remote { broker_id, address } => {
                Ok(CoordinatorLocation::Remote { broker_id, address })
            }
            Location::Local => {
                self.sync_with_image();
                let active = self.active.lock();
                let coordinator = active.by_partition.get(&partition.partition);
                let coordinator = coordinator
                    .map(|coordinator| CoordinatorLocation::Local(coordinator.handle.clone()));
                coordinator.ok_or_else(|| {
                    let topic = self.topic().name;
                    format!(
                        "{topic}-{} has another leader now; try again",
                        partition.partition
                    )
                })
            }
        }
    }

    async fn create_topic(&self) -> Result<(), ApiError> {
        let _one_at_a_time = self.creation_lock.lock().await;
        {
            let image = self.images.borrow();
            if find_topic(&image, self.topic().name).is_some() {
                return Ok(());
            }
            internal_topic::check_metadata_version(S::STATE_NAME, image.metadata_version())?;
        }
        internal_topic::ensure_exists(self.topic(), &self.controllers, &self.images).await
    }

    /// Starts and stops coordinators so that one runs for the current leader epoch of each
    /// partition that this broker leads.
    fn sync_with_image(&self) {
        let mut active = self.active.lock();
        // Read the image under the lock, so that no caller can apply an older one afterwards.
        let image = Arc::clone(&self.images.borrow());
        if active
            .image
            .as_ref()
            .is_some_and(|it| Arc::ptr_eq(it, &image))
        {
            return;
        }
        let mut led_partitions = BTreeMap::new();
        if let Some(topic) = find_topic(&image, self.topic().name) {
            for (index, state) in topic.partitions() {
                if state.leader == Some(self.broker_id) {
                    led_partitions.insert(index, (topic.topic_id, state.leader_epoch));
                }
            }
        }
        let running = &mut active.by_partition;
        running.retain(|index, coordinator| {
            led_partitions.get(index) == Some(&(coordinator.topic_id, coordinator.epoch))
        });
        for (partition, (topic_id, epoch)) in led_partitions {
            running.entry(partition).or_insert_with(|| {
                let id = TopicIdPartition {
                    topic_id,
                    partition,
                };
                self.start(id, epoch)
            });
        }
        active.image = Some(image);
    }

    // Without the attribute, every crate that looks up a coordinator would compile its whole task again.
    #[inline(never)]
    fn start(&self, id: TopicIdPartition, epoch: LeaderEpoch) -> ActiveCoordinator<S> {
        let (sender, jobs) = mpsc::channel(MAILBOX_JOBS_MAX);
        let handle = Handle::new(sender);
        let owner = Owner {
            log: PartitionLog::new(id, epoch, Arc::clone(&self.local)),
            images: self.images.clone(),
            shared: self.shared.clone(),
            clock: self.clock,
            jobs,
            handle: handle.clone(),
            loading: self.loading.clone(),
        };
        ActiveCoordinator {
            topic_id: id.topic_id,
            epoch,
            handle,
            task: tokio::spawn(owner.run()).abort_handle(),
        }
    }
}
