//! The background tasks of a shard's queues, and the requests with which they report back.
//!
//! A coordinator never waits for another partition. It starts one task for each partition that workers
//! read, which reports the leader's offsets, and one for each partition that has dead letters to store.
//! The operations run them; see `ops::queues`.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::{Mutex, Notify, mpsc};
use tokio_util::sync::{CancellationToken, DropGuard};
use trimaran_coordinator::{Context, DeadLetter, GroupId, LogBounds, OffsetRange};
use trimaran_types::limits::LONG_POLL_MS_MAX;
use trimaran_types::{MonotonicTime, Offset, TopicIdPartition};

use super::{LeaseRequest, Queues};
use crate::groups::shard::Shard;
use crate::runtime::{CoordinationError, Request};

/// A partition is no longer watched once no worker has requested it for this long.
const WATCH_IDLE_MS: u64 = LONG_POLL_MS_MAX + 10_000;
/// A partition is followed closely while it has fewer known unread records than one request may lease.
pub const UNREAD_RECORDS_LOW: u64 = 10_000;
/// The most dead letters that are stored together.
const DEAD_LETTERS_MAX: u64 = 500;

/// What a task does.
#[derive(Debug, Clone)]
pub enum QueueTaskKind {
    /// It sends [`ObserveLog`] whenever the partition may have grown.
    WatchLog {
        /// See [`LeaseRequest::starts_at_earliest`].
        starts_at_earliest: bool,
        /// Notified when the coordinator is running out of known records.
        demand: Arc<Notify>,
    },
    /// It stores the results of [`NextDeadLetters`] until there are none.
    StoreDeadLetters,
}

/// Work for one partition of one group.
#[derive(Debug, Clone)]
pub struct QueueTask {
    /// The group.
    pub group: GroupId,
    /// The partition.
    pub partition: TopicIdPartition,
    /// What to do.
    pub kind: QueueTaskKind,
    /// Cancelled when the task must end, and when the state that started it is discarded. The
    /// coordinator then ignores its requests.
    pub stop: CancellationToken,
}

/// Passes tasks from all shards of a broker to the loop that runs them.
#[derive(Debug)]
pub struct TaskQueue {
    // A shard has at most two tasks for each partition, which bounds the channel.
    sender: mpsc::UnboundedSender<QueueTask>,
    receiver: Mutex<mpsc::UnboundedReceiver<QueueTask>>,
}

impl Default for TaskQueue {
    fn default() -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        let receiver = Mutex::new(receiver);
        Self { sender, receiver }
    }
}

impl TaskQueue {
    /// Waits for the next task. This method is cancel safe.
    pub async fn next(&self) -> QueueTask {
        let task = self.receiver.lock().await.recv().await;
        task.expect("the queue owns a sender")
    }

    fn start(
        &self,
        group: &GroupId,
        partition: TopicIdPartition,
        kind: QueueTaskKind,
    ) -> DropGuard {
        let stop = CancellationToken::new();
        let task = QueueTask {
            group: group.clone(),
            partition,
            kind,
            stop: stop.clone(),
        };
        self.sender.send(task).expect("the queue owns the receiver");
        stop.drop_guard()
    }
}

#[derive(Debug)]
struct LogWatch {
    _task: DropGuard,
    demand: Arc<Notify>,
    started_at: MonotonicTime,
    requested_at: MonotonicTime,
    is_reported: bool,
}

#[derive(Debug)]
struct DeadLetterWriter {
    _task: DropGuard,
    /// The error of the last attempt.
    error: Option<String>,
}

type ByPartition<T> = BTreeMap<(GroupId, TopicIdPartition), T>;

/// The tasks of one shard. Dropping an entry stops its task.
#[derive(Debug)]
pub(super) struct RunningTasks {
    queue: Arc<TaskQueue>,
    watches: ByPartition<LogWatch>,
    writers: ByPartition<DeadLetterWriter>,
}

impl RunningTasks {
    pub(super) const fn new(queue: Arc<TaskQueue>) -> Self {
        Self {
            queue,
            watches: BTreeMap::new(),
            writers: BTreeMap::new(),
        }
    }

    pub(super) fn stop(&mut self, is_selected: impl Fn(&GroupId, TopicIdPartition) -> bool) {
        self.watches
            .retain(|(group, id), _| !is_selected(group, *id));
        self.writers
            .retain(|(group, id), _| !is_selected(group, *id));
    }

    /// Stops the partition's writer of dead letters; the end of the round starts a new one if necessary.
    /// The old one could otherwise give up a requeued record that has failed again, without a new letter.
    pub(super) fn restart_writer(&mut self, group: &GroupId, partition: TopicIdPartition) {
        self.writers.remove(&(group.clone(), partition));
    }

    pub(super) fn is_reported(&self, group: &GroupId, partition: TopicIdPartition) -> bool {
        let watch = self.watches.get(&(group.clone(), partition));
        watch.is_none_or(|it| it.is_reported)
    }

    /// Returns why the dead letters of one of the group's partitions cannot be stored.
    pub(super) fn dead_letter_error(&self, group: &GroupId) -> Option<String> {
        let mut writers = self.writers.iter().filter(|((id, _), _)| id == group);
        writers.find_map(|(_, writer)| writer.error.clone())
    }
}

impl Queues {
    /// Makes sure that the requested partitions are watched. Returns when the newest watch that has
    /// not reported yet was started.
    pub(super) fn watch_partitions(
        &mut self,
        context: Context<'_>,
        group: &GroupId,
        request: &LeaseRequest,
    ) -> Option<MonotonicTime> {
        let RunningTasks { queue, watches, .. } = &mut self.tasks;
        let mut unreported_since = None;
        for partition in &request.acquire.partitions {
            let watch = watches.entry((group.clone(), *partition));
            let watch = watch.or_insert_with(|| {
                let demand = Arc::default();
                let kind = QueueTaskKind::WatchLog {
                    starts_at_earliest: request.starts_at_earliest,
                    demand: Arc::clone(&demand),
                };
                LogWatch {
                    _task: queue.start(group, *partition, kind),
                    demand,
                    started_at: context.now,
                    requested_at: context.now,
                    is_reported: false,
                }
            });
            watch.requested_at = context.now;
            if !watch.is_reported {
                unreported_since = unreported_since.max(Some(watch.started_at));
            }
        }
        unreported_since
    }

    pub(super) fn request_report_if_low(&self, group: &GroupId, partition: TopicIdPartition) {
        if self.groups.unread_count(group, partition) < Some(UNREAD_RECORDS_LOW)
            && let Some(watch) = self.tasks.watches.get(&(group.clone(), partition))
        {
            watch.demand.notify_one();
        }
    }

    pub(super) fn start_dead_letter_tasks(
        &mut self,
        group: &GroupId,
        partitions: &[TopicIdPartition],
    ) {
        let RunningTasks { queue, writers, .. } = &mut self.tasks;
        for partition in partitions {
            if !self.groups.dead_letters(group, *partition, 1).is_empty() {
                let writer = writers.entry((group.clone(), *partition));
                writer.or_insert_with(|| DeadLetterWriter {
                    _task: queue.start(group, *partition, QueueTaskKind::StoreDeadLetters),
                    error: None,
                });
            }
        }
    }
}

impl QueueTask {
    /// Returns the task's key, or an error if the task was stopped while its request was queued.
    fn key(&self) -> Result<(GroupId, TopicIdPartition), CoordinationError> {
        match self.stop.is_cancelled() {
            true => Err(CoordinationError::NotCoordinator),
            false => Ok((self.group.clone(), self.partition)),
        }
    }
}

/// Reports the offsets of a partition. It returns the number of readable records that were never leased,
/// or `None` if the group needs a start offset.
#[derive(Debug)]
pub struct ObserveLog {
    /// The reporting task.
    pub task: QueueTask,
    /// The leader's offsets.
    pub bounds: LogBounds,
    /// Where the group starts if it has never read the partition.
    pub start: Option<Offset>,
}

impl Request<Shard> for ObserveLog {
    type Response = Option<u64>;

    fn apply(self, shard: &mut Shard) -> Result<Option<u64>, CoordinationError> {
        let key = self.task.key()?;
        Ok(shard.with_queues(|queues, context| {
            let (group, partition) = (&key.0, key.1);
            queues
                .groups
                .observe(context, group, partition, self.bounds, self.start);
            let unread = queues.groups.unread_count(group, partition);
            if let Some(watch) = queues.tasks.watches.get_mut(&key) {
                watch.is_reported = unread.is_some();
                if context.now.ms_since(watch.requested_at) > WATCH_IDLE_MS {
                    queues.tasks.watches.remove(&key);
                }
            }
            unread
        }))
    }
}

/// Returns the next records whose dead letters must be stored. If there are none, it stops the task.
#[derive(Debug)]
pub struct NextDeadLetters {
    /// The task that stores them.
    pub task: QueueTask,
    /// The error of its last attempt.
    pub error: Option<String>,
}

impl Request<Shard> for NextDeadLetters {
    type Response = Vec<DeadLetter>;

    fn apply(self, shard: &mut Shard) -> Result<Vec<DeadLetter>, CoordinationError> {
        let key = self.task.key()?;
        let Queues { groups, tasks, .. } = &mut shard.queues;
        let letters = groups.dead_letters(&key.0, key.1, DEAD_LETTERS_MAX);
        if letters.is_empty() {
            tasks.writers.remove(&key);
        } else if let Some(writer) = tasks.writers.get_mut(&key) {
            writer.error = self.error;
        }
        Ok(letters)
    }
}

/// Gives up records whose dead letters are stored.
#[derive(Debug)]
pub struct FinishDeadLetters {
    /// The task that stored them.
    pub task: QueueTask,
    /// The records.
    pub ranges: Vec<OffsetRange>,
    /// False if nothing was stored, because the group no longer has a dead-letter topic.
    pub are_stored: bool,
}

impl Request<Shard> for FinishDeadLetters {
    type Response = ();

    fn apply(self, shard: &mut Shard) -> Result<(), CoordinationError> {
        let (group, partition) = self.task.key()?;
        shard.with_queues(|queues, context| {
            let groups = &mut queues.groups;
            groups.finish_dead_letters(context, &group, partition, &self.ranges, self.are_stored);
        });
        Ok(())
    }
}
