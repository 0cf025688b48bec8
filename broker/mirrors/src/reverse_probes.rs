//! What a reversal finds out before it changes anything: whether clients still write, and which records both clusters have.

use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::time::{Instant, sleep_until};
use trimaran_broker_ops::OpResult;
use trimaran_broker_ops::fan_out::join_bounded;
use trimaran_metadata::record::{CopyEnd, Mirror, SavedTail};
use trimaran_mirror::rules::compare::compare;
use trimaran_mirror::source::{Boundary, Source, SourceError};
use trimaran_records::{RecordBatch, split};
use trimaran_types::replica::{Isolation, ReadQuery};
use trimaran_types::{KafkaError, Offset, TopicId, TopicIdPartition, TopicName};

use super::{MirrorOps, conflict, source_of};

/// What is read from each side to compare the last common records.
const PROBE_BYTES: i32 = 64 * 1024;
/// The most connections to the source on which partitions are compared at once.
const CONNECTIONS_MAX: usize = 64;
/// A further connection pays for itself only with this many partitions.
const PROBES_PER_CONNECTION_MIN: usize = 4;
/// How long the logs must stay unchanged.
const QUIET_PERIOD: Duration = Duration::from_secs(2);

/// A writable partition that is to follow another cluster.
#[derive(Debug)]
pub(super) struct Probe<'a> {
    pub id: TopicIdPartition,
    /// The topic's name, and its id in the other cluster.
    pub source_topic: (&'a TopicName, TopicId),
    pub common_end: &'a mut CopyEnd,
    pub saved_tail: &'a mut Option<SavedTail>,
}

/// Returns, for each partition of the other cluster's topic with diverged records, whether it still has them all.
pub(super) async fn intact_saved_tails(source: &mut Source, topic: &str) -> OpResult<Vec<bool>> {
    let cluster = source.describe(Some(&[topic])).await?;
    let mut starts = source.offsets(&cluster, Boundary::Start).await;
    let mut ends = source.offsets(&cluster, Boundary::End).await;
    let (starts, ends) = (starts.remove(topic), ends.remove(topic));
    let logs = starts.into_iter().flatten().zip(ends.into_iter().flatten());
    Ok(logs
        .map(|(start, end)| start == Some(Offset::ZERO) && end > start)
        .collect())
}

impl MirrorOps {
    /// Corrects each probe's common end and saved tail by what the logs have.
    ///
    /// # Errors
    /// Fails if a partition is unavailable, or a client writes to one meanwhile, unless the operator `accepts_writers`.
    pub(super) async fn probe_partitions(
        &self,
        mirror: &Mirror,
        probes: &mut [Probe<'_>],
        accepts_writers: bool,
    ) -> OpResult<()> {
        let (before, quiet_until) = (self.log_ends(probes).await?, Instant::now() + QUIET_PERIOD);
        let share = probes
            .len()
            .div_ceil(CONNECTIONS_MAX)
            .max(PROBES_PER_CONNECTION_MIN);
        let mut shares = Vec::new();
        for probes in probes.chunks_mut(share) {
            shares.push(Box::pin(self.probe_each(mirror, probes)));
        }
        try_join_all(shares).await?;
        if accepts_writers || probes.is_empty() {
            return Ok(());
        }
        sleep_until(quiet_until).await;
        let after = self.log_ends(probes).await?;
        match (0..probes.len()).find(|index| before[*index] != after[*index]) {
            Some(index) => Err(conflict(format!(
                "clients are writing to {}-{} in this cluster, which would become read-only; stop them, and try again. After a drill or a \
                 false alarm, this cluster should keep serving: run `trimaran mirror resume {} --rejoin` against the other one",
                probes[index].source_topic.0, probes[index].id.partition, mirror.name
            ))),
            None => Ok(()),
        }
    }

    async fn log_ends(&self, probes: &[Probe<'_>]) -> OpResult<Vec<Offset>> {
        let ids: Vec<TopicIdPartition> = probes.iter().map(|probe| probe.id).collect();
        let ends = ids
            .into_iter()
            .map(|id| async move { Ok(self.router.offsets(id, None).await?.log_end) });
        join_bounded(ends).await.into_iter().collect()
    }

    async fn probe_each(&self, mirror: &Mirror, probes: &mut [Probe<'_>]) -> OpResult<()> {
        let mut source = source_of(mirror).await?;
        for probe in probes {
            if Box::pin(self.is_rewritten(&mut source, probe)).await? {
                // The end of the common records is unknown, so the whole log is saved.
                *probe.common_end = CopyEnd {
                    offset: Offset::ZERO,
                    open_transactions: Vec::new(),
                    start: None,
                    last_crc: None,
                };
                *probe.saved_tail = None;
            } else if !Box::pin(self.has_saved_tail(probe)).await? {
                *probe.saved_tail = None;
            }
        }
        Ok(())
    }

    /// Returns whether this cluster's log has the last batch that the other cluster has saved, and so the earlier ones.
    async fn has_saved_tail(&self, probe: &Probe<'_>) -> OpResult<bool> {
        match &*probe.saved_tail {
            Some(tail) => {
                self.has_batch(probe.id, tail.end.offset, tail.last_crc)
                    .await
            }
            None => Ok(false),
        }
    }

    /// Returns whether one batch has the records on both sides of `offset`.
    async fn is_within_batch(&self, id: TopicIdPartition, offset: Offset) -> OpResult<bool> {
        let batches = self.read_batches(id, offset.plus(-1)).await?;
        let header = batches.first().map(RecordBatch::header);
        Ok(header.is_some_and(|it| it.base_offset < offset && offset < it.next_offset()))
    }

    /// Returns whether a partition has a batch with this checksum that ends at `end`.
    async fn has_batch(&self, id: TopicIdPartition, end: Offset, crc: u32) -> OpResult<bool> {
        let (offsets, last) = (self.router.offsets(id, None).await?, end.plus(-1));
        if !(offsets.log_start..offsets.high_watermark).contains(&last) {
            return Ok(false);
        }
        let batches = self.read_batches(id, last).await?;
        let header = batches.first().map(RecordBatch::header);
        Ok(header.is_some_and(|header| (header.last_offset(), header.crc) == (last, crc)))
    }

    /// Returns whether this cluster's log differs from the other's before their common end, as after a restore or an unclean election.
    async fn is_rewritten(&self, source: &mut Source, probe: &Probe<'_>) -> OpResult<bool> {
        let (id, (name, source_id)) = (probe.id, probe.source_topic);
        let offsets = self.router.offsets(id, None).await?;
        let end = probe.common_end.offset.min(offsets.high_watermark);
        // Compaction may have removed the last records on either side, so the search widens until both have one.
        let mut distance = 1_i64;
        let mut from = end;
        while from > offsets.log_start {
            from = end.plus(-distance).max(offsets.log_start);
            distance = distance.saturating_mul(8);
            let theirs = match source
                .read(
                    (name.as_str(), Some(source_id)),
                    id.partition.0,
                    from,
                    PROBE_BYTES,
                )
                .await
            {
                Err(SourceError::Client(error))
                    if error.kafka_error() == Some(KafkaError::OffsetOutOfRange) =>
                {
                    // The other cluster has deleted these records, so only the checksum of its last one is left.
                    return match probe.common_end.last_crc {
                        Some(crc) => Ok(!self.has_batch(id, probe.common_end.offset, crc).await?),
                        None => {
                            Ok(end < probe.common_end.offset
                                || self.is_within_batch(id, end).await?)
                        }
                    };
                }
                read => read?.batches,
            };
            let ours = self.read_batches(id, from).await?;
            let comparison = self
                .codecs
                .run(PROBE_BYTES as usize, move || {
                    compare(&ours, &theirs, from..end, true)
                })
                .await?;
            if comparison.difference.is_some() || comparison.equal > 0 {
                return Ok(comparison.difference.is_some());
            }
        }
        Ok(false)
    }

    pub(super) async fn read_batches(
        &self,
        id: TopicIdPartition,
        offset: Offset,
    ) -> OpResult<Vec<RecordBatch>> {
        let query = ReadQuery {
            offset,
            bytes_max: PROBE_BYTES as usize,
            bytes_min: 0,
            wait_ms: 0,
            isolation: Isolation::ReadUncommitted,
        };
        Ok(split(self.router.read(id, query).await?.bytes)
            .flatten()
            .collect())
    }
}
