//! Connects the share groups of the `coordinator` crate to the log, to waiting workers and to the
//! background tasks that need other partitions.
//!
//! Reading order: `leases` (the requests of workers, and their long polls), `tasks` (following the
//! leaders' offsets and storing dead letters), `admin`.

mod admin;
mod leases;
mod tasks;

use std::collections::BTreeMap;
use std::sync::Arc;

use trimaran_coordinator::{Context, GroupError, GroupId, ShareGroups};
use trimaran_metadata::MetadataImage;
use trimaran_types::{MonotonicTime, TopicIdPartition};

use self::leases::Waiters;
use self::tasks::RunningTasks;
use super::shard::Shard;
use crate::runtime::{CoordinationError, OFFSETS_TOPIC, batch_bytes_max};

pub use admin::{
    DeleteShareOffsets, ExportQueues, ImportQueue, QueueSnapshot, ResetShareOffsets,
    RestoreShareOffsets, SeekPartitions, SnapshotQueue, SnapshotQueues,
};
pub use leases::{Exchange, LeaseRequest, ReleaseAll, Requeue};
pub use tasks::{
    FinishDeadLetters, NextDeadLetters, ObserveLog, QueueTask, QueueTaskKind, TaskQueue,
    UNREAD_RECORDS_LOW,
};

/// The most share groups of one shard. They never expire, because that would repeat their work.
const QUEUES_MAX: usize = 2_000;

/// The share groups of one shard, with their state that is not persisted.
#[derive(Debug)]
pub(super) struct Queues {
    pub(super) groups: ShareGroups,
    waiters: Waiters,
    tasks: RunningTasks,
}

impl Queues {
    pub(super) fn new(groups: ShareGroups, task_queue: Arc<TaskQueue>) -> Self {
        Self {
            groups,
            waiters: Waiters::default(),
            tasks: RunningTasks::new(task_queue),
        }
    }

    pub(super) fn next_deadline(&self, now: MonotonicTime) -> Option<MonotonicTime> {
        let deadlines = [
            self.groups.has_pending_writes().then_some(now),
            self.groups.next_deadline(),
            self.waiters.next_deadline(now),
        ];
        deadlines.into_iter().flatten().min()
    }

    pub(super) const fn has_pending_responses(&self) -> bool {
        self.waiters.has_completions()
    }

    /// Follows a new metadata image, in which topics may be gone or have more partitions.
    pub(super) fn apply_image(&mut self, context: Context<'_>, previous: &MetadataImage) {
        self.groups
            .set_batch_bytes_max(batch_bytes_max(context.image, OFFSETS_TOPIC));
        self.groups.remove_deleted_topics(context);
        self.groups.adopt_new_partitions(context, previous);
        self.tasks
            .stop(|_, partition| context.image.partition(partition).is_none());
    }
}

impl Shard {
    /// Runs `operation` on the queues at the current time.
    pub(super) fn with_queues<T>(
        &mut self,
        operation: impl FnOnce(&mut Queues, Context<'_>) -> T,
    ) -> T {
        let image = Arc::clone(&self.image);
        let context = self.context(&image);
        operation(&mut self.queues, context)
    }

    /// Ends a round: handles the timers, serves waiting workers, and queues the records of all
    /// changes.
    pub(super) fn finish_queue_round(&mut self) {
        let writes = self.with_queues(|queues, context| {
            queues.groups.tick(context);
            let mut touched: BTreeMap<GroupId, Vec<TopicIdPartition>> = BTreeMap::new();
            for (group, partition) in queues.groups.touched_partitions() {
                touched.entry(group.clone()).or_default().push(partition);
            }
            for (group, partitions) in touched {
                queues.start_dead_letter_tasks(&group, &partitions);
                queues.serve_waiters(context, &group, partitions);
            }
            queues.expire_waiters(context.now);
            queues.groups.take_writes()
        });
        for records in writes {
            self.write(records);
        }
    }

    /// Fails if `group` is a share group, so that a consumer group cannot take its id.
    pub(super) fn reject_share_group(&self, group: &GroupId) -> Result<(), CoordinationError> {
        ensure_type(group, self.queues.groups.contains(group), "share")
    }

    /// Fails unless `group` is a share group or may become one.
    fn admit_share_group(&self, group: &GroupId) -> Result<(), CoordinationError> {
        self.reject_consumer_group(group)?;
        let groups = &self.queues.groups;
        if !groups.contains(group) && groups.ids().len() >= QUEUES_MAX {
            return Err(CoordinationError::TooManyQueues { count: QUEUES_MAX });
        }
        Ok(())
    }

    /// Fails if `group` is a consumer group, so that a share group cannot take its id.
    fn reject_consumer_group(&self, group: &GroupId) -> Result<(), CoordinationError> {
        let exists = !self.queues.groups.contains(group)
            && (self.groups.contains(group) || self.consumers.groups().any(|it| it == group));
        ensure_type(group, exists, "consumer")
    }
}

fn ensure_type(
    group: &GroupId,
    has_other_type: bool,
    existing: &'static str,
) -> Result<(), CoordinationError> {
    if has_other_type {
        let group = group.clone();
        return Err(GroupError::WrongType { group, existing }.into());
    }
    Ok(())
}
