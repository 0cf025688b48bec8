//! Compares with their leaders the logs that were moved away while this broker was down or cut off, if the metadata
//! does not prove that the other replicas have their records (ADR 0060).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use trimaran_commit_log::{RetireReason, UncomparedStray};
use trimaran_metadata::{MetadataImage, MetadataVersion, PartitionRef};
use trimaran_types::{DirectoryId, LeaderEpoch, Offset, TopicIdPartition, TopicPartition};

use super::create::{LogOrigin, open_log};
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
type LogsByDirectory = BTreeMap<DirectoryId, Vec<TopicPartition>>;
/// The offset and the leader epoch of a log's last committed record.
type LastRecord = (Offset, LeaderEpoch);

impl Replicas {
    /// Groups the stray logs that were found at start-up by the way in which they are set aside.
    pub(super) async fn classify_strays(
        self: &Arc<Self>,
        image: &MetadataImage,
        strays: LogsByDirectory,
    ) -> BTreeMap<RetireReason, LogsByDirectory> {
        let deadline = tokio::time::Instant::now() + COMPARISON_TIME_MAX;
        let classify = |directory: DirectoryId, name: TopicPartition| async move {
            let replicas = Arc::clone(self);
            let log = name.clone();
            let read = trimaran_runtime::spawn_blocking(move || {
                let image = replicas.context.current_image();
                replicas.read_moved_log(&image, replicas.dirs.get(directory)?, &log)
            });
            let reason = match read.await.ok().flatten() {
                Some((id, last)) => self.compare(image, id, last, deadline).await,
                None => RetireReason::Stray,
            };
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

    /// Groups replicas that this broker has lost by the way in which their logs are set aside.
    pub(super) async fn classify_replicas(
        &self,
        partitions: &[TopicIdPartition],
    ) -> BTreeMap<RetireReason, Vec<TopicIdPartition>> {
        let image = &self.context.current_image();
        let deadline = tokio::time::Instant::now() + COMPARISON_TIME_MAX;
        let classify = |id: TopicIdPartition| async move {
            let handle = self.table.get(id)?;
            if handle.status().kept_from.is_some() {
                return Some(RetireReason::CommittedStray);
            }
            let read = trimaran_runtime::spawn_blocking(move || handle.last_committed_record());
            let last = read.await.ok()??;
            Some(self.compare(image, id, last, deadline).await)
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
            let reason = match image.partition_ref(stray.id) {
                Some(partition) => {
                    self.query_leader(&image, partition, stray.last_committed)
                        .await
                }
                None if image.deleted_topics.get(stray.id.topic_id).is_some() => None,
                None => Some(RetireReason::Stray),
            };
            results.extend(reason.map(|reason| (stray, reason)));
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
    fn reclassify(&self, directory: DirectoryId, results: &[(UncomparedStray, RetireReason)]) {
        for (stray, reason) in results {
            if let Some(dir) = self.dirs.get(directory)
                && let Err(error) = dir.dir.reclassify(stray, *reason)
            {
                tracing::warn!(%error, ?reason, "cannot rename a stray log after its comparison with the leader");
            }
        }
        self.dirs.count_strays();
    }

    /// Compares a log with its leader, or postpones that, since a deleted topic has none. Without a
    /// response, only the history can show that the records were copied.
    async fn compare(
        &self,
        image: &MetadataImage,
        id: TopicIdPartition,
        last @ (offset, epoch): LastRecord,
        deadline: tokio::time::Instant,
    ) -> RetireReason {
        if image.deleted_topics.get(id.topic_id).is_some()
            || tokio::time::Instant::now() >= deadline
        {
            return RetireReason::UncomparedStray(offset, epoch);
        }
        let Some(partition) = image.partition_ref(id) else {
            return RetireReason::Stray;
        };
        let is_unexplained = image.metadata_version() >= MetadataVersion::V11
            && !partition
                .state
                .history
                .removed
                .contains(&self.context.broker_id);
        match self.query_leader(image, partition, last).await {
            Some(reason) => reason,
            None if is_unexplained => RetireReason::CommittedStray,
            None => RetireReason::Stray,
        }
    }

    /// Queries the leader for a record. Two logs that have one of the same epoch at an offset are equal up to
    /// there. Returns `None` without a response.
    async fn query_leader(
        &self,
        image: &MetadataImage,
        partition: PartitionRef<'_>,
        (offset, epoch): LastRecord,
    ) -> Option<RetireReason> {
        let leader = partition.state.leader?;
        let address = &image.brokers.get(leader)?.inter_node_address;
        let network = &self.context.network;
        let record = network
            .leader_record(leader, address, partition.id(), offset, QUERY_TIMEOUT)
            .await?;
        if record == LeaderRecord::InEpoch(epoch) || record == LeaderRecord::Removed {
            Some(RetireReason::Stray)
        } else {
            Some(RetireReason::CommittedStray)
        }
    }

    /// Opens a log briefly, and returns its partition and its last committed record. Returns `None` if the log was
    /// not moved away, has no committed record, or cannot be read. Blocks.
    pub(super) fn read_moved_log(
        &self,
        image: &MetadataImage,
        dir: &DataDir,
        name: &TopicPartition,
    ) -> Option<(TopicIdPartition, LastRecord)> {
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
        let high_watermark = dir.dir.high_watermark(name).max(when_parked)?;
        let settings =
            TopicSettings::from_image(image, &topic.name, state, &self.context.log_defaults);
        let (log, _) = open_log(&dir.dir, name, id, &settings, LogOrigin::FromLastRun).ok()?;
        let last = high_watermark.min(log.log_end()).plus(-1);
        let epoch = log.epochs().epoch_at(last)?;
        (last >= log.log_start()).then_some((id, (last, epoch)))
    }
}
