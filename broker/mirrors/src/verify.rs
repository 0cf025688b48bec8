//! [`MirrorOps::verify_mirror`]: compares a mirror with its source. [`Verifier`] compares the records, also those of a restore.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::Instant;
use trimaran_api::rest::mirrors::{
    Difference, Mismatch, Verification, VerifyCursor, VerifyMirrorRequest,
};
use trimaran_broker_ops::{OpError, OpResult, RequestContext};
use trimaran_metadata::record::{Mirror, PartitionPoint};
use trimaran_metadata::settings::is_compacted;
use trimaran_metadata::{MetadataImage, MirroredTopic, TopicImage};
use trimaran_mirror::rules::compare::compare;
use trimaran_mirror::source::{Boundary, Source, SourceCluster};
use trimaran_records::{RecordBatch, split};
use trimaran_security::acl::Operation;
use trimaran_types::replica::{Isolation, ReadQuery};
use trimaran_types::{KafkaError, Offset, PartitionIndex, TopicIdPartition, TopicName};

use super::equality::Comparison;
use super::key_scan::ScanResult;
use super::{MirrorOps, conflict, select, source_of};

/// How long one request compares records.
const STEP_TIME: Duration = Duration::from_secs(3);
/// What is read from each side at once.
pub(super) const WINDOW_BYTES: i32 = 2 * 1024 * 1024;

/// A topic of this cluster, and its original in the source.
pub(super) struct TopicPair<'a> {
    pub topic: &'a TopicImage,
    pub source_name: &'a str,
    pub origin: Origin<'a>,
}

/// How a topic has got its records.
#[derive(Clone, Copy)]
pub(super) enum Origin<'a> {
    Mirrored(&'a MirroredTopic),
    /// A restore has given its partitions these offsets.
    Restored(&'a [PartitionPoint]),
}

/// The state of one request.
pub(super) struct Verifier<'a> {
    ops: &'a MirrorOps,
    image: &'a MetadataImage,
    source: Source,
    cluster: SourceCluster,
    starts: BTreeMap<String, Vec<Option<Offset>>>,
    ends: BTreeMap<String, Vec<Option<Offset>>>,
    deadline: Instant,
    pub result: Verification,
}

impl MirrorOps {
    /// Compares records for a few seconds, and returns where to continue. It compares the offsets that
    /// both sides have when a partition's turn comes, up to the end of the copy. The first request also compares everything else.
    ///
    /// # Errors
    /// Fails without Alter on the cluster, or if either side cannot be read.
    pub fn verify_mirror<'a>(
        &'a self,
        context: &'a RequestContext,
        name: &'a str,
        request: VerifyMirrorRequest,
    ) -> BoxFuture<'a, OpResult<Verification>> {
        Box::pin(async move {
            self.authorizer
                .require_on_cluster(context, Operation::Alter)?;
            let mirror = self.mirror(name)?;
            let mut source = source_of(&mirror).await?;
            let mut result = Box::pin(self.verify_state(&mirror, &mut source, &request)).await?;
            let image = self.metadata.image();
            let topics = select(&image, name, &request.topics)?;
            let names: Vec<&str> = topics
                .iter()
                .map(|(_, topic)| topic.name.as_str())
                .collect();

            result.partitions_total = topics
                .iter()
                .map(|(_, topic)| topic.partition_count())
                .sum();
            let mut verifier = Verifier::new(self, &image, source, &names, result).await?;
            for (mirrored, topic) in topics {
                let pair = TopicPair {
                    topic,
                    source_name: mirrored.link.name.as_str(),
                    origin: Origin::Mirrored(mirrored),
                };
                if !verifier.verify_topic(&pair, request.from.as_ref()).await? {
                    break;
                }
            }
            Ok(verifier.result)
        })
    }

    /// Compares everything but the records, if the verification begins with this request.
    async fn verify_state(
        &self,
        mirror: &Mirror,
        source: &mut Source,
        request: &VerifyMirrorRequest,
    ) -> OpResult<Verification> {
        let mut result = Verification::default();
        if request.from.is_some() {
            return Ok(result);
        }
        let (selected, copied) = self.topics_to_end(&mirror.name, &request.topics)?;
        if let writable @ 1.. = selected.len() - copied.len() {
            result.not_compared.push(format!("everything but the copied records of {writable} topics that no longer follow the source"));
        }
        if !copied.is_empty() || mirror.adds_topics {
            let findings = Comparison::new(self, mirror, &copied, request.topics.is_empty())
                .compare_all(source)
                .await?;
            result.mismatches.extend(
                findings
                    .mismatches
                    .into_iter()
                    .map(|(subject, cause)| Mismatch { subject, cause }),
            );
            result.not_compared.extend(findings.not_compared);
        }
        Ok(result)
    }
}

/// Returns where the comparison of a partition begins, or `None` if earlier requests have finished it.
fn cursor_in(
    topic: &TopicName,
    partition: PartitionIndex,
    from: Option<&VerifyCursor>,
) -> Option<VerifyCursor> {
    match from {
        Some(from) if (&from.topic, from.partition) > (topic, partition) => None,
        Some(from) if (&from.topic, from.partition) == (topic, partition) => Some(from.clone()),
        _ => Some(VerifyCursor {
            topic: topic.clone(),
            partition,
            offset: Offset::ZERO,
            end: None,
        }),
    }
}

impl<'a> Verifier<'a> {
    /// Reads the offsets of the source's topics with these `names`, and begins the request's time.
    pub(super) async fn new(
        ops: &'a MirrorOps,
        image: &'a MetadataImage,
        mut source: Source,
        names: &[&str],
        result: Verification,
    ) -> OpResult<Self> {
        let cluster = Box::pin(source.describe(Some(names))).await?;
        let starts = Box::pin(source.offsets(&cluster, Boundary::Start)).await;
        let ends = Box::pin(source.offsets(&cluster, Boundary::End)).await;
        Ok(Self {
            ops,
            image,
            source,
            cluster,
            starts,
            ends,
            deadline: Instant::now() + STEP_TIME,
            result,
        })
    }

    /// Compares a topic's partitions from the cursor on. Returns `false` if the time has run out.
    pub(super) async fn verify_topic(
        &mut self,
        pair: &TopicPair<'_>,
        from: Option<&VerifyCursor>,
    ) -> OpResult<bool> {
        for partition in (0..pair.topic.partition_count() as u32).map(PartitionIndex) {
            let Some(cursor) = cursor_in(&pair.topic.name, partition, from) else {
                continue;
            };
            self.result.next = Box::pin(self.verify(pair, cursor)).await?;
            if self.result.next.is_some() {
                return Ok(false);
            }
            self.result.partitions += 1;
        }
        Ok(true)
    }

    /// Compares one partition, and returns where to continue if the time has run out.
    async fn verify(
        &mut self,
        pair: &TopicPair<'_>,
        mut cursor: VerifyCursor,
    ) -> OpResult<Option<VerifyCursor>> {
        if Instant::now() >= self.deadline {
            return Ok(Some(cursor));
        }
        let name = pair.source_name;
        let index = cursor.partition.0 as usize;
        let id = TopicIdPartition {
            topic_id: pair.topic.topic_id,
            partition: cursor.partition,
        };
        let pinned = match pair.origin {
            Origin::Mirrored(topic) => topic.link.source_topic_id,
            // The backup may be that of a standby, whose topics have other ids.
            Origin::Restored(_) => None,
        };
        if self
            .cluster
            .topics
            .get(name)
            .is_none_or(|source| source.replaces(pinned))
        {
            return Ok(self.differ(
                &cursor,
                Offset::ZERO,
                "the source does not have the topic that was copied",
            ));
        }
        let of_source =
            |offsets: &[Option<Offset>]| offsets.get(index).copied().unwrap_or(Some(Offset::ZERO));
        let (source_start, source_end) =
            (of_source(&self.starts[name]).zip(of_source(&self.ends[name]))).ok_or_else(|| {
                conflict(format!(
                    "the source does not report the offsets of {name}-{index}"
                ))
                .with_retriable(true)
            })?;
        let local = self.ops.router.offsets(id, None).await?;
        // The end of the copy, whether it has stopped growing, and the offset at which its keys must agree.
        let (copied_end, has_ended, keys_end) = match pair.origin {
            Origin::Mirrored(topic) => {
                let stored = topic.partition(cursor.partition);
                let end = (stored.end.as_ref()).map_or(local.high_watermark, |end| end.offset);
                let has_ended = stored.stop.is_some() || stored.end.is_some();
                (
                    end,
                    has_ended,
                    (!topic.link.phase.is_writable()).then_some(end),
                )
            }
            Origin::Restored(points) => {
                let point = points.get(index).copied().unwrap_or(PartitionPoint::EMPTY);
                if source_start < point.start {
                    return Ok(self.differ(
                        &cursor,
                        source_start,
                        "the backup lacks a record that the source still has",
                    ));
                }
                let start = source_start.max(local.log_start).min(point.end);
                if cursor.end.is_none() && start > point.start {
                    self.result.not_compared.push(format!(
                        "the offsets {} to {} of {}-{index}, which one side has deleted since",
                        point.start,
                        start.0 - 1,
                        pair.topic.name
                    ));
                }
                (point.end, true, Some(point.stable_end))
            }
        };
        if cursor.end.is_none() {
            self.result.uncopied_offsets +=
                source_end.distance_from(copied_end).max(0).unsigned_abs();
        }
        let end = *cursor.end.get_or_insert(copied_end.min(source_end));
        let start = source_start.max(local.log_start);
        cursor.offset = cursor.offset.max(start);
        while cursor.offset < end {
            let (next, difference) = self.compare_window(pair, id, cursor.offset, end).await?;
            if let Some((offset, cause)) = difference {
                return Ok(self.differ(&cursor, offset, cause));
            }
            cursor.offset = next;
            if next < end && Instant::now() >= self.deadline {
                return Ok(Some(cursor));
            }
        }
        // A running copy can be ahead of the source's end as it was read earlier.
        if source_end < copied_end && has_ended {
            return Ok(self.differ(&cursor, source_end, "the source's log ends before the copy"));
        }
        let keys_end = keys_end.map_or(start, |keys_end| keys_end.min(end));
        self.verify_keys(pair, id, start..keys_end, cursor).await
    }

    /// Compares the live keys, if the partition is compacted.
    async fn verify_keys(
        &mut self,
        pair: &TopicPair<'_>,
        id: TopicIdPartition,
        offsets: std::ops::Range<Offset>,
        cursor: VerifyCursor,
    ) -> OpResult<Option<VerifyCursor>> {
        let name = &pair.topic.name;
        if offsets.is_empty() || !is_compacted(self.image, name) {
            return Ok(None);
        }
        // A source that was upgraded has given its topics ids.
        let original = (pair.source_name, self.cluster.topics[pair.source_name].id);
        Ok(
            match Box::pin(self.ops.scan_keys(
                &mut self.source,
                (original, id),
                offsets,
                self.deadline,
            ))
            .await?
            {
                ScanResult::Unfinished => Some(cursor),
                ScanResult::Compared(difference) => {
                    difference.and_then(|(offset, cause)| self.differ(&cursor, offset, cause))
                }
                ScanResult::Impossible(cause) => {
                    self.result
                        .not_compared
                        .push(format!("the live keys of {name}-{}: {cause}", id.partition));
                    None
                }
            },
        )
    }

    /// Compares what one read of each side covers, and returns the offset after that.
    async fn compare_window(
        &mut self,
        pair: &TopicPair<'_>,
        id: TopicIdPartition,
        from: Offset,
        end: Offset,
    ) -> OpResult<(Offset, Option<(Offset, &'static str)>)> {
        let name = pair.source_name;
        let source_id = self.cluster.topics[name].id;
        let theirs = self
            .source
            .read((name, source_id), id.partition.0, from, WINDOW_BYTES)
            .await?;
        if let Some(old_end) = theirs.old_format_end.filter(|end| *end > from) {
            self.result.uncopied_offsets += old_end.min(end).distance_from(from).unsigned_abs();
            return Ok((old_end, None));
        }
        if theirs.damage.is_some() {
            return Ok((end, Some((from, "the source's batch is invalid"))));
        }
        if theirs.batches.is_empty() && !is_compacted(self.image, &pair.topic.name) {
            let cause = format!(
                "the source returns no records of {name}-{} at offset {from}",
                id.partition
            );
            return Err(conflict(cause).with_retriable(true));
        }
        let query = ReadQuery {
            offset: from,
            bytes_max: WINDOW_BYTES as usize,
            bytes_min: 0,
            wait_ms: 0,
            isolation: Isolation::ReadUncommitted,
        };
        let ours: Result<Vec<RecordBatch>, _> =
            split(self.ops.router.read(id, query).await?.bytes).collect();
        let ours =
            ours.map_err(|error| OpError::new(KafkaError::CorruptMessage, error.to_string()))?;
        let covered = |batches: &[RecordBatch]| {
            batches
                .last()
                .map_or(end, |batch| batch.header().next_offset())
        };
        let next = covered(&ours).min(covered(&theirs.batches)).min(end);
        if next <= from {
            return Ok((
                end,
                Some((from, "the source returned records of earlier offsets")),
            ));
        }
        let is_compacted = is_compacted(self.image, &pair.topic.name);
        let comparing = move || compare(&ours, &theirs.batches, from..next, is_compacted);
        let comparison = self
            .ops
            .codecs
            .run(WINDOW_BYTES as usize, comparing)
            .await?;
        self.result.equal_records += comparison.equal;
        self.result.compacted_records += comparison.compacted;
        Ok((next, comparison.difference))
    }

    fn differ(
        &mut self,
        cursor: &VerifyCursor,
        offset: Offset,
        cause: &str,
    ) -> Option<VerifyCursor> {
        let topic = cursor.topic.clone();
        let partition = cursor.partition;
        self.result.differences.push(Difference {
            topic,
            partition,
            offset,
            cause: cause.to_owned(),
        });
        None
    }
}
