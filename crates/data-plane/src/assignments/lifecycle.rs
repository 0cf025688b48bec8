//! [`ReplicaLifecycle`]: creates, opens and deletes replicas' logs in the background.
//!
//! Creating thousands of logs takes seconds and must not delay partitions that are already open.
//! Log directories also must not wait for each other, because a disk may hang.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use trimaran_metadata::MetadataImage;
use trimaran_types::{DirectoryId, PartitionIndex, TopicId, TopicIdPartition, TopicPartition};

use crate::replicas::{ReadyCopy, Replicas};

/// The maximum number of concurrent opens across all directories. Creating a log takes several
/// syncs, which concurrent opens share.
const CONCURRENT_OPENS_MAX: usize = 128;

/// The log directory that holds or will hold a log, or `None` if it is unknown.
type LogDirId = Option<DirectoryId>;

/// What happens to the log of a replica that the metadata no longer assigns to this broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Removal {
    /// A committed record has purged its topic or completed its move.
    Delete,
    /// Its topic can be restored.
    Park,
    /// It may have the only copy of committed records, so it becomes a stray log.
    SetAside,
}

/// The result of a finished task.
enum Completion {
    /// An attempt to open the replica finished, successfully or not.
    OpenAttempted(TopicIdPartition),
    Deleted(LogDirId, Vec<(TopicPartition, TopicId)>),
}

/// The queued and running tasks that open and delete replicas.
#[derive(Debug)]
pub(super) struct ReplicaLifecycle {
    replicas: Arc<Replicas>,
    /// Removed replicas whose logs are not deleted yet. A new topic with the same name uses the
    /// same directory names, so it must wait for them.
    topic_ids: BTreeMap<TopicPartition, BTreeSet<TopicId>>,
    /// Removed replicas whose deletion has not started.
    to_delete: BTreeMap<(TopicPartition, TopicId), Removal>,
    /// The log directories with a deletion in progress.
    deleting: BTreeSet<LogDirId>,
    /// The replicas to open, sorted by partition index first, so that a small topic does not wait for all
    /// partitions of a large one.
    to_open: BTreeSet<(PartitionIndex, TopicId)>,
    opening: BTreeMap<TopicIdPartition, LogDirId>,
    running: FuturesUnordered<BoxFuture<'static, Completion>>,
}

impl ReplicaLifecycle {
    pub(super) fn new(replicas: Arc<Replicas>) -> Self {
        Self {
            replicas,
            topic_ids: BTreeMap::new(),
            to_delete: BTreeMap::new(),
            deleting: BTreeSet::new(),
            to_open: BTreeSet::new(),
            opening: BTreeMap::new(),
            running: FuturesUnordered::new(),
        }
    }

    /// Queues the replica to be opened, or created if it has no log.
    pub(super) fn open(&mut self, id: TopicIdPartition) {
        self.to_open.insert((id.partition, id.topic_id));
    }

    /// Queues the replica for removal.
    pub(super) fn delete(&mut self, name: TopicPartition, topic_id: TopicId, removal: Removal) {
        self.to_open.remove(&(name.partition, topic_id));
        // The replica may be added and removed again during its deletion, without being opened. A
        // second deletion would finish early and let a successor use the directory that the first
        // is still removing.
        if self
            .topic_ids
            .entry(name.clone())
            .or_default()
            .insert(topic_id)
        {
            self.to_delete.insert((name, topic_id), removal);
        }
    }

    /// Reopens a replica from its copy in another log directory.
    pub(super) fn switch_directory(
        &mut self,
        image: &Arc<MetadataImage>,
        id: TopicIdPartition,
        copy: ReadyCopy,
    ) {
        self.opening
            .insert(id, self.replicas.table().directory_of(id));
        let replicas = Arc::clone(&self.replicas);
        let reopen = open(Arc::clone(&replicas), Arc::clone(image), id);
        self.running.push(Box::pin(async move {
            replicas.switch_directory(copy, reopen).await
        }));
    }

    /// Returns whether the replica awaits deletion, even if it is still open.
    pub(super) fn is_pending_deletion(&self, name: &TopicPartition, topic_id: TopicId) -> bool {
        let topic_ids = self.topic_ids.get(name);
        topic_ids.is_some_and(|ids| ids.contains(&topic_id))
    }

    /// Returns whether the replica is being opened.
    pub(super) fn is_opening(&self, id: TopicIdPartition) -> bool {
        self.opening.contains_key(&id)
    }

    /// Runs tasks until at least one finishes, and returns the replicas whose open attempt
    /// finished. Returns `None` if there is no work left. This method is cancel safe.
    pub(super) async fn next_completed(
        &mut self,
        image: &Arc<MetadataImage>,
    ) -> Option<Vec<TopicIdPartition>> {
        self.start_tasks(image);
        let first = self.running.next().await?;
        let mut attempted = Vec::new();
        let mut completed = Some(first);
        while let Some(done) = completed {
            match done {
                Completion::OpenAttempted(id) => {
                    self.opening.remove(&id);
                    attempted.push(id);
                }
                Completion::Deleted(log_dir, removed) => self.on_deleted(log_dir, removed),
            }
            completed = self.running.next().now_or_never().flatten();
        }
        Some(attempted)
    }

    fn on_deleted(&mut self, log_dir: LogDirId, removed: Vec<(TopicPartition, TopicId)>) {
        self.deleting.remove(&log_dir);
        for (name, topic_id) in removed {
            if let Some(ids) = self.topic_ids.get_mut(&name) {
                ids.remove(&topic_id);
                if ids.is_empty() {
                    self.topic_ids.remove(&name);
                }
            }
        }
    }

    fn start_tasks(&mut self, image: &Arc<MetadataImage>) {
        self.start_deletions();
        self.start_opens(image);
    }

    /// Starts at most one deletion per directory, so that a hung disk blocks only one thread.
    fn start_deletions(&mut self) {
        let mut batch: BTreeMap<LogDirId, Vec<(TopicPartition, TopicId)>> = BTreeMap::new();
        for (name, topic_id) in self.to_delete.keys() {
            let id = id_of(name, *topic_id);
            let log_dir = self.replicas.table().directory_of(id);
            if !self.is_opening(id) && !self.deleting.contains(&log_dir) {
                batch
                    .entry(log_dir)
                    .or_default()
                    .push((name.clone(), *topic_id));
            }
        }
        for (log_dir, replica) in batch {
            let mut deleted = Vec::new();
            let mut parked = Vec::new();
            let mut strays = Vec::new();
            for key @ (name, topic_id) in &replica {
                let id = id_of(name, *topic_id);
                match self.to_delete.remove(key) {
                    Some(Removal::Delete) => deleted.push(id),
                    Some(Removal::Park) => parked.push(id),
                    Some(Removal::SetAside) | None => strays.push(id),
                }
            }
            self.deleting.insert(log_dir);
            let replicas = Arc::clone(&self.replicas);
            self.running.push(Box::pin(async move {
                replicas.delete(&deleted).await;
                replicas.keep_as_strays(&strays).await;
                replicas.park(&parked).await;
                Completion::Deleted(log_dir, replica)
            }));
        }
    }

    fn log_dir_for(&self, image: &MetadataImage, id: TopicIdPartition) -> LogDirId {
        let current = self.replicas.table().directory_of(id);
        current.or_else(|| {
            self.replicas
                .assigned_directory(image, id, image.partition(id)?)
        })
    }

    /// Starts queued opens, giving each directory an equal share of the concurrency limit.
    fn start_opens(&mut self, image: &Arc<MetadataImage>) {
        let dirs = self.replicas.dirs().iter().len().max(1);
        let per_dir_limit = (CONCURRENT_OPENS_MAX / dirs).max(1);
        let mut busy: BTreeMap<LogDirId, usize> = BTreeMap::new();
        for log_dir in self.opening.values() {
            *busy.entry(*log_dir).or_default() += 1;
        }
        let mut full = busy
            .values()
            .filter(|count| **count >= per_dir_limit)
            .count();
        let mut batch = Vec::new();
        for (partition, topic_id) in &self.to_open {
            if full >= dirs {
                break;
            }
            let (partition, topic_id) = (*partition, *topic_id);
            let id = TopicIdPartition {
                topic_id,
                partition,
            };
            let name = image.topics.get(topic_id).map(|topic| TopicPartition {
                topic: topic.name.clone(),
                partition,
            });
            let awaits_deletion = name.is_some_and(|name| self.topic_ids.contains_key(&name));
            if awaits_deletion || self.is_opening(id) {
                continue;
            }
            let log_dir = self.log_dir_for(image, id);
            let count = busy.entry(log_dir).or_default();
            if *count < per_dir_limit {
                *count += 1;
                full += usize::from(*count == per_dir_limit);
                batch.push((id, log_dir));
            }
        }
        for (id, log_dir) in batch {
            self.to_open.remove(&(id.partition, id.topic_id));
            self.opening.insert(id, log_dir);
            let (replicas, image) = (Arc::clone(&self.replicas), Arc::clone(image));
            self.running.push(open(replicas, image, id));
        }
    }
}

const fn id_of(name: &TopicPartition, topic_id: TopicId) -> TopicIdPartition {
    TopicIdPartition {
        topic_id,
        partition: name.partition,
    }
}

fn open(
    replicas: Arc<Replicas>,
    image: Arc<MetadataImage>,
    id: TopicIdPartition,
) -> BoxFuture<'static, Completion> {
    async move {
        let local_id = replicas.context().broker_id;
        // An offline replica may have been reassigned since its retry was queued.
        let state = image
            .partition(id)
            .filter(|state| state.replicas.contains(&local_id));
        if let (Some(topic), Some(state)) = (image.topics.get(id.topic_id), state) {
            let name = TopicPartition {
                topic: topic.name.clone(),
                partition: id.partition,
            };
            replicas.ensure_open(&image, name, id, state).await;
        }
        Completion::OpenAttempted(id)
    }
    .boxed()
}
