//! Runs the background tasks of this broker's share group coordinators, and implements the one that
//! reports a partition's offsets.

use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::JoinSet;
use trimaran_api::replica::{ReadQuery, TimestampQuery};
use trimaran_broker_cluster::wall_clock;
use trimaran_broker_coordinators::groups::queues::{
    ObserveLog, QueueTask, QueueTaskKind, UNREAD_RECORDS_LOW,
};
use trimaran_coordinator::LogBounds;
use trimaran_metadata::ShareOffsetReset;
use trimaran_types::{Backoff, Offset, Timestamp};

use super::reading::readable_end;
use super::{QueueOps, isolation};
use crate::OpResult;
use crate::records::ReadStart;

/// The longest interval between two reports of a partition, in milliseconds.
const REPORT_INTERVAL_MS: u64 = 5_000;
/// Delays after a leader or the coordinator has failed to respond.
const RETRY_BACKOFF: Backoff = Backoff::from_millis(20, 1_000);

impl QueueOps {
    /// Runs the tasks that the coordinators start. It never returns, and dropping it stops them.
    pub async fn run_queue_tasks(self) {
        let mut running = JoinSet::new();
        loop {
            tokio::select! {
                task = self.group_coordinators.queue_tasks().next() => {
                    running.spawn(self.clone().run_queue_task(task));
                }
                Some(result) = running.join_next() => {
                    if let Some(panic) = result.err().and_then(|it| it.try_into_panic().ok()) {
                        std::panic::resume_unwind(panic);
                    }
                }
            }
        }
    }

    async fn run_queue_task(self, task: QueueTask) {
        let work = async {
            match &task.kind {
                QueueTaskKind::WatchLog {
                    starts_at_earliest,
                    demand,
                } => Box::pin(self.watch_log(&task, *starts_at_earliest, demand)).await,
                QueueTaskKind::StoreDeadLetters => Box::pin(self.store_dead_letters(&task)).await,
            }
        };
        task.stop.run_until_cancelled(work).await;
    }

    async fn watch_log(&self, task: &QueueTask, starts_at_earliest: bool, demand: &Notify) {
        let mut backoff = RETRY_BACKOFF;
        loop {
            let following = self.follow_log(task, starts_at_earliest, demand, &mut backoff);
            let Err(error) = following.await;
            let (group, partition) = (&task.group, task.partition);
            tracing::debug!(%group, %partition, %error, "cannot follow the partition of a queue");
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    /// Reports the partition's offsets until an error occurs. The first report has the log end offset,
    /// so that the coordinator notices a log that has become shorter.
    async fn follow_log(
        &self,
        task: &QueueTask,
        starts_at_earliest: bool,
        demand: &Notify,
        backoff: &mut Backoff,
    ) -> OpResult<std::convert::Infallible> {
        let offsets = self.router.offsets(task.partition, None).await?;
        let mut bounds = LogBounds {
            log_start: offsets.log_start,
            readable_end: offsets.end_for(isolation(&self.share_settings(&task.group))),
            log_end: Some(offsets.log_end),
        };
        let mut start = None;
        loop {
            let report = ObserveLog {
                task: task.clone(),
                bounds,
                start: start.take(),
            };
            let unread = self
                .forwarder
                .local_coordinator(&task.group)?
                .send(report)
                .await?;
            bounds.log_end = None;
            let Some(unread) = unread else {
                start = Some(self.start_offset(task, starts_at_earliest, bounds).await?);
                continue;
            };
            if unread >= UNREAD_RECORDS_LOW {
                // Following a busy partition would read it a second time, so wait until it matters.
                let interval = Duration::from_millis(REPORT_INTERVAL_MS);
                let _ = tokio::time::timeout(interval, demand.notified()).await;
            }
            let isolation = isolation(&self.share_settings(&task.group));
            let query = ReadQuery {
                offset: bounds.readable_end,
                bytes_max: 1,
                bytes_min: 1,
                wait_ms: REPORT_INTERVAL_MS,
                isolation,
            };
            let read = self.router.read(task.partition, query).await?;
            (bounds.log_start, bounds.readable_end) =
                (read.log_start, readable_end(&read, isolation));
            backoff.reset();
        }
    }

    /// Resolves `share.auto.offset.reset`. The group's dead-letter topic is always read from its start.
    async fn start_offset(
        &self,
        task: &QueueTask,
        starts_at_earliest: bool,
        bounds: LogBounds,
    ) -> OpResult<Offset> {
        let settings = self.share_settings(&task.group);
        let is_dead_letter_topic = self.metadata.with_image(|image| {
            let topic = image.topics.get(task.partition.topic_id);
            topic.is_some_and(|it| Some(&it.name) == settings.dead_letter_topic.as_ref())
        });
        match settings.offset_reset {
            _ if is_dead_letter_topic => Ok(bounds.log_start),
            None if starts_at_earliest => Ok(bounds.log_start),
            Some(ShareOffsetReset::Earliest) => Ok(bounds.log_start),
            None | Some(ShareOffsetReset::Latest) => Ok(bounds.readable_end),
            Some(ShareOffsetReset::ByDuration { ms }) => {
                let time = Timestamp(wall_clock::now().0.saturating_sub_unsigned(ms).max(0));
                let start = ReadStart::Time(TimestampQuery::AtLeast(time));
                self.records
                    .resolve_start(task.partition, start, isolation(&settings))
                    .await
            }
        }
    }
}
