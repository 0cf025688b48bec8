//! Compares with their leaders the logs that were moved away while this broker was down or cut off (ADR 0060).
//!
//! A log is deleted once its leader is known to have all its records, and kept as a stray log if the leader lacks
//! any. A comparison without a result is repeated. Some damaged logs are compared in the same way, and always kept.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use trimaran_commit_log::{LastRecords, LogReader, RetireReason, UncomparedStray};
use trimaran_metadata::{MetadataImage, PartitionRef};
use trimaran_types::{DirectoryId, LeaderEpoch, Offset, TopicIdPartition, TopicPartition};

use super::create::{LogOrigin, open_log};
use super::startup_scan::has_moved;
use super::{DataDir, Replicas};
use crate::network::LeaderRecord;
use crate::partition::TopicSettings;

const CONCURRENT_COMPARISONS_MAX: usize = 16;
/// The timeout of one request to a leader.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the queries may delay the start. The remaining logs are compared in the background.
const COMPARISON_TIME_MAX: Duration = Duration::from_secs(20);
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// The names of logs, by their directories.
pub(super) type LogsByDirectory = BTreeMap<DirectoryId, Vec<TopicPartition>>;

impl Replicas {
    /// Groups the stray logs that were found at start-up by the way in which they are set aside.
    pub(super) async fn classify_strays(
        self: &Arc<Self>,
        image: &MetadataImage,
        strays: LogsByDirectory,
    ) -> BTreeMap<RetireReason, LogsByDirectory> {
        let deadline = tokio::time::Instant::now() + COMPARISON_TIME_MAX;
        let classify = |directory: DirectoryId, name: TopicPartition| async move {
            let reason = self.classify_stray(image, directory, &name, deadline).await;
            (reason, directory, name)
        };
        let mut comparisons = Vec::new();
        for (directory, names) in strays {
            comparisons.extend(names.into_iter().map(|name| classify(directory, name)));
        }
        let mut results = stream::iter(comparisons).buffered(CONCURRENT_COMPARISONS_MAX);
        let mut classified: BTreeMap<_, LogsByDirectory> = BTreeMap::new();
        while let Some((reason, directory, name)) = results.next().await {
            let logs = classified.entry(reason).or_default();
            logs.entry(directory).or_default().push(name);
        }
        classified
    }

    async fn classify_stray(
        self: &Arc<Self>,
        image: &MetadataImage,
        directory: DirectoryId,
        name: &TopicPartition,
        deadline: tokio::time::Instant,
    ) -> RetireReason {
        let topic_id = self
            .dirs
            .get(directory)
            .and_then(|dir| dir.dir.stored_topic_id(name));
        let partition = topic_id.and_then(|topic_id| {
            let partition = name.partition;
            image.partition_ref(TopicIdPartition {
                topic_id,
                partition,
            })
        });
        // This spares the recovery of the log.
        if let Some(partition) = partition.filter(|it| it.topic.name == name.topic)
            && tokio::time::Instant::now() < deadline
            && self.is_move_confirmed(image, partition).await
        {
            return RetireReason::Delete;
        }
        let (replicas, log) = (Arc::clone(self), name.clone());
        let read = trimaran_runtime::spawn_blocking(move || {
            let image = replicas.context.current_image();
            replicas.read_moved_log(&image, replicas.dirs.get(directory)?, &log)
        });
        match read.await.ok().flatten() {
            Some((id, records)) => {
                let reason = self.compare_before(image, id, records, deadline).await;
                self.keep_unadopted(reason, id, records, (directory, name.to_string()))
                    .await
            }
            None => RetireReason::Stray,
        }
    }

    /// Groups replicas that this broker has lost by the way in which their logs are set aside.
    pub(super) async fn classify_replicas(
        self: &Arc<Self>,
        partitions: &[TopicIdPartition],
    ) -> BTreeMap<RetireReason, Vec<TopicIdPartition>> {
        let image = &self.context.current_image();
        let deadline = tokio::time::Instant::now() + COMPARISON_TIME_MAX;
        let classify = |id: TopicIdPartition| async move {
            let handle = self.table.get(id)?;
            let status = handle.status();
            if status.kept_from.is_some() {
                return Some(RetireReason::CommittedStray);
            }
            let records = last_records(handle.reader(), status.high_watermark);
            let reason = self.compare_before(image, id, records, deadline).await;
            Some(
                self.keep_unadopted(
                    reason,
                    id,
                    records,
                    (handle.directory_id(), handle.topic().to_string()),
                )
                .await,
            )
        };
        let comparisons: Vec<_> = partitions.iter().copied().map(classify).collect();
        let results = stream::iter(comparisons).buffered(CONCURRENT_COMPARISONS_MAX);
        let reasons: Vec<_> = results.collect().await;
        let mut classified: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (id, reason) in partitions.iter().zip(reasons) {
            let reason = reason.unwrap_or(RetireReason::Stray);
            classified.entry(reason).or_default().push(*id);
        }
        classified
    }

    /// Returns `reason`, unless the log is from before a salvage. The leader's log agrees with it in every
    /// epoch, although it lacks some of its records.
    async fn keep_unadopted(
        self: &Arc<Self>,
        reason: RetireReason,
        id: TopicIdPartition,
        records: LastRecords,
        (directory, name): (DirectoryId, String),
    ) -> RetireReason {
        let mut lost = self.lost_offsets(id);
        lost.retain(|offsets| records.last.is_some_and(|(last, _)| offsets.start <= last));
        if reason == RetireReason::CommittedStray || lost.is_empty() {
            return reason;
        }
        let replicas = Arc::clone(self);
        let is_adopted = trimaran_runtime::spawn_blocking(move || {
            (replicas.dirs.get(directory)).is_some_and(|dir| dir.dir.has_adopted(&name, &lost))
        });
        match is_adopted.await {
            Ok(true) => reason,
            _ => RetireReason::UnmatchedDamaged,
        }
    }

    fn lost_offsets(&self, id: TopicIdPartition) -> Vec<Range<Offset>> {
        let image = self.context.current_image();
        let topic = image.live_or_deleted_topic(id.topic_id);
        let state = topic.and_then(|topic| topic.partition(id.partition));
        state.map_or_else(Vec::new, |state| state.history.lost_offsets.to_vec())
    }

    /// Completes the comparisons that were postponed, until the future is dropped.
    pub async fn watch_moved_logs(self: Arc<Self>) {
        loop {
            tokio::time::sleep(RETRY_INTERVAL).await;
            if self.dirs.has_uncompared_strays() {
                for directory in self.dirs.ids() {
                    self.compare_postponed(directory).await;
                }
            }
        }
    }

    async fn compare_postponed(self: &Arc<Self>, directory: DirectoryId) {
        let replicas = Arc::clone(self);
        let listed = trimaran_runtime::spawn_blocking(move || {
            let dir = replicas
                .dirs
                .get(directory)
                .filter(|dir| !dir.has_failed())?;
            dir.dir.uncompared_strays().ok()
        });
        let mut results = Vec::new();
        for stray in listed.await.ok().flatten().unwrap_or_default() {
            let image = self.context.current_image();
            let reason = match stray.is_damaged {
                true => self.compare_damaged(&image, &stray).await,
                false => self.compare(&image, stray.id, stray.records).await,
            };
            if let Some(reason) = reason {
                let log = (directory, stray.dir_name().to_owned());
                let reason = self
                    .keep_unadopted(reason, stray.id, stray.records, log)
                    .await;
                results.push((stray, reason));
            }
        }
        if !results.is_empty() {
            let replicas = Arc::clone(self);
            // The next round repeats whatever fails.
            drop(
                trimaran_runtime::spawn_blocking(move || replicas.reclassify(directory, &results))
                    .await,
            );
        }
    }

    /// Renames stray logs for the results of their comparisons. Blocks.
    fn reclassify(
        self: &Arc<Self>,
        directory: DirectoryId,
        results: &[(UncomparedStray, RetireReason)],
    ) {
        for (stray, reason) in results {
            if let Some(dir) = self.dirs.get(directory)
                && let Err(error) = dir.dir.reclassify(stray, *reason)
            {
                tracing::warn!(%error, ?reason, "cannot rename a stray log after its comparison with the leader");
            }
        }
        self.dirs.count_strays();
        self.remove_deleted_in(directory);
    }

    /// Compares a log with its leader, or postpones that if it has no result before `deadline`.
    async fn compare_before(
        &self,
        image: &MetadataImage,
        id: TopicIdPartition,
        records: LastRecords,
        deadline: tokio::time::Instant,
    ) -> RetireReason {
        if records.last.is_none() && image.live_or_deleted_topic(id.topic_id).is_some() {
            // The log is empty.
            return RetireReason::Delete;
        }
        let compared = tokio::time::timeout_at(deadline, self.compare(image, id, records)).await;
        compared
            .ok()
            .flatten()
            .unwrap_or(RetireReason::UncomparedStray(records))
    }

    /// Returns what becomes of a log with these last `records`, or `None` if that cannot be decided yet. A deleted
    /// topic has no leader, and one whose ISR is below the minimum may still need the log.
    async fn compare(
        &self,
        image: &MetadataImage,
        id: TopicIdPartition,
        records: LastRecords,
    ) -> Option<RetireReason> {
        let Some(partition) = image.partition_ref(id) else {
            let is_restorable = image.deleted_topics.get(id.topic_id).is_some();
            return (!is_restorable).then_some(RetireReason::Stray);
        };
        if self.is_move_confirmed(image, partition).await {
            return Some(RetireReason::Delete);
        }
        // Two logs that have a record of the same epoch at an offset are equal up to there.
        let is_covered =
            |found, epoch| found == LeaderRecord::InEpoch(epoch) || found == LeaderRecord::Deleted;
        if let Some((offset, epoch)) = records.last {
            let found = self.query_leader(image, partition, offset).await?;
            // An outdated leader may have written the record at an offset that the elected log had already deleted.
            let history = &partition.state.history;
            if found == LeaderRecord::Deleted
                && Some(epoch) < history.recovery_epoch.max(history.unclean_epoch)
            {
                return Some(RetireReason::Stray);
            }
            if is_covered(found, epoch) {
                let minimum = image.min_insync_replicas(&partition.topic.name, partition.state);
                return (partition.state.isr.len() >= minimum).then_some(RetireReason::Delete);
            }
        }
        let Some((offset, epoch)) = records.committed else {
            return Some(RetireReason::Stray);
        };
        let found = self.query_leader(image, partition, offset).await?;
        Some(
            match is_covered(found, epoch) || found == LeaderRecord::Compacted {
                true => RetireReason::Stray,
                false => RetireReason::CommittedStray,
            },
        )
    }

    /// Returns the name for a damaged log that was set aside, or `None` if that cannot be decided yet.
    async fn compare_damaged(
        &self,
        image: &MetadataImage,
        log: &UncomparedStray,
    ) -> Option<RetireReason> {
        let mut id = log.id;
        // The damage may be the loss of the file with the topic id.
        if let (true, Some(topic)) = (
            id.topic_id.as_uuid().is_nil(),
            image.topics.by_name(&log.name.topic),
        ) {
            id.topic_id = topic.topic_id;
        }
        let (Some(partition), Some((offset, epoch))) = (image.partition_ref(id), log.records.last)
        else {
            let is_restorable = image.deleted_topics.get(log.id.topic_id).is_some();
            return (!is_restorable).then_some(RetireReason::Damaged);
        };
        Some(match self.query_leader(image, partition, offset).await? {
            LeaderRecord::InEpoch(found) if found == epoch => RetireReason::Damaged,
            LeaderRecord::Deleted | LeaderRecord::Compacted => RetireReason::Damaged,
            // A leader that has taken over from a running ISR lacks only records that were never committed.
            _ if partition.state.history.empty_isr_epoch <= Some(epoch) => RetireReason::Damaged,
            LeaderRecord::InEpoch(_) | LeaderRecord::Missing | LeaderRecord::LostStart => {
                RetireReason::UnmatchedDamaged
            }
        })
    }

    /// Returns whether the history shows that the other replicas got all records of this broker's log, and their
    /// leader still runs. After a failure of that one, the history may not show yet that its disk has lost some.
    async fn is_move_confirmed(&self, image: &MetadataImage, partition: PartitionRef<'_>) -> bool {
        let name = TopicPartition {
            topic: partition.topic.name.clone(),
            partition: partition.partition,
        };
        has_moved(
            image,
            partition.topic.topic_id,
            &name,
            self.context.broker_id,
        ) && self
            .query_leader(image, partition, Offset(i64::MAX))
            .await
            .is_some_and(|found| found != LeaderRecord::LostStart)
    }

    /// Returns whether the leader that `image` names responds in its epoch.
    pub(super) async fn has_live_leader(
        &self,
        image: &MetadataImage,
        id: TopicIdPartition,
    ) -> bool {
        match image.partition_ref(id) {
            Some(partition) => {
                (self.query_leader(image, partition, Offset(i64::MAX)).await).is_some()
            }
            None => false,
        }
    }

    /// Queries the leader that `image` names for a record. Returns `None` without a response.
    async fn query_leader(
        &self,
        image: &MetadataImage,
        partition: PartitionRef<'_>,
        offset: Offset,
    ) -> Option<LeaderRecord> {
        let leader = partition.state.leader?;
        let address = &image.brokers.get(leader)?.inter_node_address;
        let leader = (leader, partition.state.leader_epoch);
        let network = &self.context.network;
        network
            .leader_record(leader, address, partition.id(), offset, QUERY_TIMEOUT)
            .await
    }

    /// Opens a log briefly, and returns its partition and its last records. Returns `None` if the log was
    /// not moved away, or cannot be read. Blocks.
    pub(super) fn read_moved_log(
        &self,
        image: &MetadataImage,
        dir: &DataDir,
        name: &TopicPartition,
    ) -> Option<(TopicIdPartition, LastRecords)> {
        let id = TopicIdPartition {
            topic_id: dir.dir.stored_topic_id(name)?,
            partition: name.partition,
        };
        let topic = image.live_or_deleted_topic(id.topic_id)?;
        let state = topic.partition(id.partition)?;
        if state.replicas.contains(&self.context.broker_id) {
            return None;
        }
        let when_parked = self.closed_high_watermarks.lock().remove(&id);
        let high_watermark = dir.dir.high_watermark(name).max(when_parked);
        let settings =
            TopicSettings::from_image(image, &topic.name, state, &self.context.log_defaults);
        let (log, _) = open_log(&dir.dir, name, id, &settings, LogOrigin::FromLastRun).ok()?;
        Some((
            id,
            last_records(&log.reader(), high_watermark.unwrap_or(Offset::ZERO)),
        ))
    }
}

fn last_records(log: &LogReader, high_watermark: Offset) -> LastRecords {
    let (log_start, log_end, epochs) = (log.log_start(), log.log_end(), log.epochs());
    let record_before = |end: Offset| {
        let offset = end.plus(-1);
        // No leader has an epoch of this value, so a record without a known epoch is never taken for copied.
        let epoch = epochs.epoch_at(offset).unwrap_or(LeaderEpoch(i32::MAX));
        (offset >= log_start).then_some((offset, epoch))
    };
    LastRecords {
        last: record_before(log_end),
        committed: record_before(high_watermark.min(log_end)),
    }
}
