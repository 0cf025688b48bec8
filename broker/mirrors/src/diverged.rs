//! Executes a [`PartitionReversal`]: saves the records that a truncation will remove in another topic.

use std::collections::BTreeMap;

use tokio::time::Instant;
use trimaran_api::controller::{MirrorEvent, SideTopic};
use trimaran_data_plane::partition::PartitionHandle;
use trimaran_metadata::record::{CopyEnd, SavedTail};
use trimaran_metadata::settings::is_compacted;
use trimaran_metadata::{MetadataImage, MetadataVersion};
use trimaran_mirror::rules::ending::{
    copy_end, diverged_records, diverged_topic, last_saved_offset, track_transactions,
};
use trimaran_mirror::rules::reversal::{CommonPart, PartitionReversal, ReversalStep};
use trimaran_records::{RecordBatch, split};
use trimaran_types::replica::{Isolation, ReadQuery, RequiredAcks};
use trimaran_types::{Offset, TopicIdPartition, TopicName};

use super::leaders::{Duty, STEP_TIMEOUT, StepResult};
use super::{INTERNAL_TIMEOUT, MirrorOps};

const READ_BYTES: usize = 1024 * 1024;

/// Returns the end of the records that stay, and how far they can be trusted.
async fn kept_part(
    image: &MetadataImage,
    duty: Duty<'_>,
    handle: &PartitionHandle,
    log: &std::ops::Range<Offset>,
) -> StepResult<(CopyEnd, CommonPart)> {
    let state = duty.topic.partition(duty.id.partition);
    if let Some(copy) = state.reversed_from.clone().filter(|_| !state.is_rewinding) {
        let common = match is_compacted(image, &duty.topic.link.name) {
            _ if state.needs_new_copy => CommonPart::Unusable,
            true => CommonPart::Compacted,
            false => CommonPart::Intact,
        };
        return Ok((copy, common));
    }
    let point = duty
        .topic
        .point
        .as_ref()
        .ok_or("the topic has no failover point")?
        .partition(duty.id.partition);
    let end = point.end.min(log.end);
    let mut open = BTreeMap::new();
    let mut from = point.stable_end.max(log.start);
    while from < end {
        let (bytes, _) = handle.read_whole(from..end, READ_BYTES).await?;
        let batches: Vec<RecordBatch> = split(bytes).collect::<Result<_, _>>()?;
        track_transactions(&mut open, &batches);
        from = batches
            .last()
            .map_or(end, |batch| batch.header().next_offset());
    }
    // No compaction passes a failover point.
    Ok((
        CopyEnd {
            offset: end,
            open_transactions: open.into_iter().collect(),
            start: None,
            last_crc: None,
        },
        CommonPart::Intact,
    ))
}

/// Returns the checksum of the batch that ends at `end`.
pub(super) async fn last_crc(handle: &PartitionHandle, end: Offset) -> StepResult<Option<u32>> {
    let (bytes, _) = handle.read_whole(end.plus(-1)..end, READ_BYTES).await?;
    let last = split(bytes).last().transpose()?;
    Ok(last.map(|batch| batch.header().crc))
}

impl MirrorOps {
    /// Saves diverged records for a while. Returns the report once all are committed.
    pub(super) async fn save(
        &self,
        image: &MetadataImage,
        duty: Duty<'_>,
    ) -> StepResult<Option<MirrorEvent>> {
        let (handle, log_end) = self.settled_log(duty).await?;
        let log = self.router.local().log_start(duty.id).await?..log_end;
        let (copy, common) = kept_part(image, duty, &handle, &log).await?;
        let mut reversal = PartitionReversal::new(log, &copy, common);
        let own_end = copy_end(log_end, &handle.producers().await?);
        let state = duty.topic.partition(duty.id.partition);
        // The other cluster has saved the records up to its own end, but lacks the outcomes of the transactions that were open there.
        let covered = match state.saved_tail.clone().filter(|_| !state.is_rewinding) {
            Some(tail) => CopyEnd {
                start: copy.start,
                ..tail.end
            },
            None => copy,
        };
        let deadline = Instant::now() + STEP_TIMEOUT;
        loop {
            let range = match reversal.step() {
                ReversalStep::Truncate {
                    offset,
                    records,
                    copies_again,
                } => {
                    // Earlier releases have no side topic for a second copy, which then begins in the emptied log.
                    let is_emptied =
                        copies_again && image.metadata_version() < MetadataVersion::V12;
                    let tail = match state.is_rewinding && records > 0 {
                        true => last_crc(&handle, own_end.offset).await?,
                        false => None,
                    };
                    return Ok(Some(MirrorEvent::Saved {
                        cut_at: if is_emptied { Offset::ZERO } else { offset },
                        records,
                        tail: tail.map(|last_crc| SavedTail {
                            end: own_end,
                            last_crc,
                        }),
                        copies_again: copies_again && !is_emptied,
                    }));
                }
                ReversalStep::ReadProgress => None,
                ReversalStep::Save(range) => Some(range),
            };
            let Some(target) = self.diverged_partition(image, duty).await? else {
                return Ok(None);
            };
            let Some(range) = range else {
                let (records, last_saved) = self.saved_so_far(target).await?;
                reversal.on_progress(records, last_saved);
                continue;
            };
            // The range may end within a batch, which a read up to there would omit.
            let (batches, next) = self
                .read_diverged(&handle, &covered, range.start, &own_end)
                .await?;
            let mut records = 0;
            for batch in batches {
                records += u64::from(batch.header().record_count);
                self.router
                    .append(
                        target,
                        vec![batch],
                        RequiredAcks::All,
                        Instant::now() + INTERNAL_TIMEOUT,
                    )
                    .await?;
            }
            reversal.on_saved(records, next);
            // The next attempt continues after the last saved record.
            if records > 0 && Instant::now() > deadline {
                return Ok(None);
            }
        }
    }

    /// Returns the records to save among the next batches, and the offset after those batches.
    async fn read_diverged(
        &self,
        handle: &PartitionHandle,
        copy: &CopyEnd,
        from: Offset,
        own_end: &CopyEnd,
    ) -> StepResult<(Vec<RecordBatch>, Offset)> {
        let (end, unfinished) = (own_end.offset, own_end.open_transactions.clone());
        let (bytes, aborted) = handle.read_whole(from..end, READ_BYTES).await?;
        let batches: Vec<RecordBatch> = split(bytes).collect::<Result<_, _>>()?;
        let next = batches
            .last()
            .map_or(end, |batch| batch.header().next_offset());
        let copy = copy.clone();
        let saved = self.codecs.run(READ_BYTES, move || {
            diverged_records(&batches, from, &copy, &aborted, &unfinished)
        });
        let saved = saved
            .await?
            .map_err(|offset| format!("the batch at offset {offset} cannot be saved"))?;
        Ok((saved, next))
    }

    /// Returns the partition that receives diverged records, or creates its topic.
    async fn diverged_partition(
        &self,
        image: &MetadataImage,
        duty: Duty<'_>,
    ) -> StepResult<Option<TopicIdPartition>> {
        let link = &duty.topic.link;
        let existing = match &link.diverged {
            Some((id, _)) => image.topics.get(*id),
            None if image.metadata_version() >= MetadataVersion::V12 => None,
            None => image
                .topics
                .by_name(&TopicName::new(&diverged_topic(link))?),
        };
        if let Some(topic) = existing {
            let topic_id = topic.topic_id;
            return Ok(Some(TopicIdPartition {
                topic_id,
                ..duty.id
            }));
        }
        // Another partition of this round may have created it.
        let is_unchanged = self
            .metadata
            .image()
            .mirrors
            .topic(link.topic_id)
            .is_some_and(|it| it.link == *link);
        if is_unchanged {
            self.create_side_topic(image, duty.topic, SideTopic::Diverged)
                .await?;
        }
        Ok(None)
    }

    /// Returns the number of saved records, and the original offset of the last.
    async fn saved_so_far(&self, partition: TopicIdPartition) -> StepResult<(u64, Option<Offset>)> {
        let offsets = self.router.offsets(partition, None).await?;
        if offsets.high_watermark < offsets.log_end {
            return Err("the saved records are not committed yet".into());
        }
        if offsets.log_start == offsets.log_end {
            return Ok((0, None));
        }
        let query = ReadQuery {
            offset: offsets.log_end.plus(-1),
            bytes_max: 1,
            bytes_min: 0,
            wait_ms: 0,
            isolation: Isolation::ReadUncommitted,
        };
        let last = split(self.router.read(partition, query).await?.bytes)
            .next()
            .transpose()?;
        Ok((
            offsets.log_end.0.unsigned_abs(),
            last.as_ref().and_then(last_saved_offset),
        ))
    }
}
