//! Compares with their leaders the logs that were moved away while this broker was down or cut off, if the metadata
//! does not prove that the other replicas have their records (ADR 0060).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use trimaran_metadata::{MetadataImage, MetadataVersion, PartitionRef};
use trimaran_types::{DirectoryId, LeaderEpoch, Offset, TopicIdPartition, TopicPartition};

use super::Replicas;
use super::create::{LogOrigin, open_log};
use crate::network::LeaderRecord;
use crate::partition::TopicSettings;

const CONCURRENT_COMPARISONS_MAX: usize = 16;
/// The timeout of one request to a leader.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the comparisons may delay the start. The remaining logs become ordinary stray logs.
const COMPARISON_TIME_MAX: Duration = Duration::from_secs(20);

/// The names of logs, by their directories.
type LogsByDirectory = BTreeMap<DirectoryId, Vec<TopicPartition>>;

impl Replicas {
    /// Removes from `strays` the logs whose last committed record their leader lacks, and returns them.
    pub(super) async fn take_committed_strays(
        self: &Arc<Self>,
        image: &MetadataImage,
        strays: &mut LogsByDirectory,
    ) -> LogsByDirectory {
        let deadline = tokio::time::Instant::now() + COMPARISON_TIME_MAX;
        let mut comparisons = Vec::new();
        for (&directory, names) in &*strays {
            for name in names.iter().cloned() {
                comparisons.push(async move {
                    if tokio::time::Instant::now() >= deadline {
                        return None;
                    }
                    let is_missing = self.leader_lacks_records(image, directory, &name).await?;
                    is_missing.then_some((directory, name))
                });
            }
        }
        let results = stream::iter(comparisons).buffered(CONCURRENT_COMPARISONS_MAX);
        let results: Vec<_> = results.collect().await;
        let mut committed = LogsByDirectory::new();
        for (directory, name) in results.into_iter().flatten() {
            strays
                .entry(directory)
                .or_default()
                .retain(|stray| *stray != name);
            committed.entry(directory).or_default().push(name);
        }
        committed
    }

    /// Returns those of the open replicas that have committed records which their leaders lack.
    pub(super) async fn select_with_missing_records(
        &self,
        partitions: &[TopicIdPartition],
    ) -> BTreeSet<TopicIdPartition> {
        let image = &self.context.current_image();
        let deadline = tokio::time::Instant::now() + COMPARISON_TIME_MAX;
        let compare = |id: TopicIdPartition| async move {
            let handle = self.table.get(id)?;
            if handle.status().kept_from.is_some() {
                return Some(id);
            }
            if tokio::time::Instant::now() >= deadline {
                return None;
            }
            let read = trimaran_runtime::spawn_blocking(move || handle.last_committed_record());
            let last = read.await.ok()??;
            let is_missing = self
                .leader_may_lack(image, image.partition_ref(id)?, last)
                .await;
            is_missing.then_some(id)
        };
        let comparisons: Vec<_> = partitions.iter().copied().map(compare).collect();
        let results = stream::iter(comparisons).buffered(CONCURRENT_COMPARISONS_MAX);
        results
            .collect::<Vec<_>>()
            .await
            .into_iter()
            .flatten()
            .collect()
    }

    /// Returns `None` if the log was not moved away, has no committed record, or cannot be read.
    async fn leader_lacks_records(
        self: &Arc<Self>,
        image: &MetadataImage,
        directory: DirectoryId,
        name: &TopicPartition,
    ) -> Option<bool> {
        let partition = image.partition_ref(image.resolve_partition_id(name)?)?;
        if partition.state.replicas.contains(&self.context.broker_id) {
            return None;
        }
        let last = self
            .last_committed(image, partition, directory, name)
            .await?;
        Some(self.leader_may_lack(image, partition, last).await)
    }

    /// Queries the leader for a record. Two logs that have one of the same epoch at an offset are equal up to
    /// there. Without a response, only the history can show that the record was copied.
    async fn leader_may_lack(
        &self,
        image: &MetadataImage,
        partition: PartitionRef<'_>,
        (offset, epoch): (Offset, LeaderEpoch),
    ) -> bool {
        let query = async {
            let leader = partition.state.leader?;
            let address = &image.brokers.get(leader)?.inter_node_address;
            let network = &self.context.network;
            network
                .leader_record(leader, address, partition.id(), offset, QUERY_TIMEOUT)
                .await
        };
        let is_unexplained = image.metadata_version() >= MetadataVersion::V11
            && !partition
                .state
                .history
                .removed
                .contains(&self.context.broker_id);
        query.await.map_or(is_unexplained, |record| {
            record != LeaderRecord::InEpoch(epoch) && record != LeaderRecord::Removed
        })
    }

    /// Opens a log briefly, and returns the offset and the leader epoch of its last committed record.
    async fn last_committed(
        self: &Arc<Self>,
        image: &MetadataImage,
        partition: PartitionRef<'_>,
        directory: DirectoryId,
        name: &TopicPartition,
    ) -> Option<(Offset, LeaderEpoch)> {
        let defaults = &self.context.log_defaults;
        let settings = TopicSettings::from_image(image, &name.topic, partition.state, defaults);
        let (replicas, id, name) = (Arc::clone(self), partition.id(), name.clone());
        let read = trimaran_runtime::spawn_blocking(move || {
            let dir = &replicas.dirs.get(directory)?.dir;
            let is_same_topic = dir.stored_topic_id(&name) == Some(id.topic_id);
            let when_parked = replicas.closed_high_watermarks.lock().remove(&id);
            let high_watermark = dir
                .high_watermark(&name)
                .max(when_parked)
                .filter(|_| is_same_topic)?;
            let (log, _) = open_log(dir, &name, id, &settings, LogOrigin::FromLastRun).ok()?;
            let last = high_watermark.min(log.log_end()).plus(-1);
            let epoch = log.epochs().epoch_at(last)?;
            (last >= log.log_start()).then_some((last, epoch))
        });
        read.await.ok()?
    }
}
