//! Runs the background tasks of this broker's share group coordinators, and implements the one that
//! reports a partition's offsets.

use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::JoinSet;
use trimaran_api::replica::{PartitionOffsets, ReadBounds, TimestampQuery};
use trimaran_broker_cluster::peer::routing::BoundsWatch;
use trimaran_broker_coordinators::groups::queues::{
    ObserveLog, QueueTask, QueueTaskKind, UNREAD_RECORDS_LOW,
};
use trimaran_coordinator::{LogBounds, LogEpochs};
use trimaran_metadata::settings::is_compacted;
use trimaran_metadata::{MetadataVersion, ShareOffsetReset};
use trimaran_types::{Backoff, Offset, Timestamp, TopicIdPartition};

use super::{QueueOps, isolation};
use crate::OpResult;
use crate::records::ReadStart;

/// The longest interval between two reports of a partition.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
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
            if let Err(error) = following.await {
                let (group, partition) = (&task.group, task.partition);
                tracing::debug!(%group, %partition, %error, "cannot follow the partition of a queue");
                tokio::time::sleep(backoff.next_delay()).await;
            }
        }
    }

    /// Requests the offsets of a partition from its confirmed leader, and its leader epochs if every broker can report them.
    pub(super) async fn offsets_and_epochs(
        &self,
        id: TopicIdPartition,
    ) -> OpResult<(PartitionOffsets, Option<LogEpochs>)> {
        let (version, is_compacted) = self.metadata.with_image(|image| {
            let topic = image.topics.get(id.topic_id);
            let is_compacted = topic.is_some_and(|topic| is_compacted(image, &topic.name));
            (image.metadata_version(), is_compacted)
        });
        if version < MetadataVersion::V11 {
            return Ok((self.router.offsets(id, None).await?, None));
        }
        let history = self.router.history(id).await?;
        let epochs = LogEpochs {
            leader_epoch: history.offsets.leader_epoch,
            log_end: history.offsets.log_end,
            starts: history.epochs,
            is_compacted,
        };
        Ok((history.offsets, Some(epochs)))
    }

    /// Reports the partition's offsets until it has a new leader epoch. The first report has the log's end and
    /// epochs, so that the coordinator notices records that were removed or replaced.
    async fn follow_log(
        &self,
        task: &QueueTask,
        starts_at_earliest: bool,
        demand: &Notify,
        backoff: &mut Backoff,
    ) -> OpResult<()> {
        let mut watch = self.router.watch(std::iter::once(task.partition));
        // An earlier reader may have left the partition paused.
        drop(watch.refresh());
        let (offsets, mut epochs) = self.offsets_and_epochs(task.partition).await?;
        // Until the leader has written a record of its own epoch, the epoch of the next record is unknown.
        let epochs_end = epochs.as_ref().and_then(|epochs| {
            let last = epochs.starts.last().map(|(epoch, _)| *epoch);
            (last != Some(epochs.leader_epoch)).then_some(epochs.log_end)
        });
        let (mut known, mut log_end) = (offsets.bounds(), Some(offsets.log_end));
        let mut start = None;
        loop {
            let bounds = LogBounds {
                log_start: known.log_start,
                // If a Kafka client has started this task, an HTTP worker returns the records that it may not read yet.
                readable_end: known.end_for(isolation(
                    &self.share_settings(&task.group),
                    starts_at_earliest,
                )),
                log_end: log_end.take(),
                epochs: epochs.take(),
            };
            let report = ObserveLog {
                task: task.clone(),
                bounds: bounds.clone(),
                start: start.take(),
            };
            let unread = self
                .forwarder
                .local_coordinator(&task.group)?
                .send(report)
                .await?;
            let Some(unread) = unread else {
                start = Some(self.start_offset(task, starts_at_earliest, &bounds).await?);
                epochs = bounds.epochs;
                continue;
            };
            backoff.reset();
            if unread >= UNREAD_RECORDS_LOW {
                // The end of a busy partition changes constantly, so wait until it matters.
                let _ = tokio::time::timeout(REPORT_INTERVAL, demand.notified()).await;
            }
            let changed = tokio::time::timeout(REPORT_INTERVAL, newer_bounds(&mut watch, known));
            match changed.await {
                Ok(newer) if newer.leader_epoch > known.leader_epoch => return Ok(()),
                Ok(newer) if epochs_end.is_some_and(|end| newer.high_watermark > end) => {
                    return Ok(());
                }
                Ok(newer) => known = newer,
                Err(_) => {}
            }
        }
    }

    /// Resolves `share.auto.offset.reset`. The group's dead-letter topic is always read from its start.
    async fn start_offset(
        &self,
        task: &QueueTask,
        starts_at_earliest: bool,
        bounds: &LogBounds,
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
                let time = Timestamp(self.metadata.now().0.saturating_sub_unsigned(ms).max(0));
                let start = ReadStart::Time(TimestampQuery::AtLeast(time));
                self.records
                    .resolve_start(
                        task.partition,
                        start,
                        isolation(&settings, starts_at_earliest),
                    )
                    .await
            }
        }
    }
}

/// Waits for bounds that differ from `known`. Those that the leader reported before `known` are ignored.
async fn newer_bounds(watch: &mut BoundsWatch, known: ReadBounds) -> ReadBounds {
    let age = |bounds: &ReadBounds| (bounds.leader_epoch, bounds.high_watermark);
    loop {
        watch.take_changes();
        match watch.bounds(0) {
            Some(bounds) if bounds != known && age(&bounds) >= age(&known) => return bounds,
            _ => watch.changed().await,
        };
    }
}
