//! Replaces a partition's log with a second copy of its source (ADR 0065).
//!
//! A side topic receives that copy first. The partition is emptied only when the side topic is complete, and is then
//! filled from it. A failover at any moment therefore finds one whole copy in this cluster.

use tokio::time::Instant;
use trimaran_api::controller::{MirrorChange, MirrorEvent, MirrorLeaderReport, SideTopic};
use trimaran_broker_ops::OpResult;
use trimaran_data_plane::partition::AppendOrigin;
use trimaran_metadata::MetadataImage;
use trimaran_metadata::record::{Mirror, MirrorStop, Replacement};
use trimaran_mirror::fetcher::Progress;
use trimaran_mirror::rules::batches::SourceBatches;
use trimaran_mirror::rules::compare::compare;
use trimaran_mirror::rules::copy::{PartitionCopy, Step};
use trimaran_types::replica::{Isolation, ReadQuery, RequiredAcks};
use trimaran_types::{Offset, TopicIdPartition};

use super::MirrorOps;
use super::leaders::{Duty, REPORTS_MAX, STEP_TIMEOUT, StepResult};
use super::status::StatusFacts;

const READ_BYTES: usize = 4 * 1024 * 1024;
const READ_WAIT_MS: u32 = 500;

impl MirrorOps {
    /// Starts the replacement of the partitions `ids`.
    pub(super) async fn copy_again(
        &self,
        mirror: &Mirror,
        facts: &StatusFacts,
        ids: &[TopicIdPartition],
    ) -> OpResult<()> {
        let reports = ids.iter().filter_map(|&partition| {
            // The source must have every record that the second copy discards.
            let report = facts
                .current_report(partition)
                .filter(|report| report.current_source_end >= report.committed_end)?;
            Some(MirrorLeaderReport {
                partition,
                leader_epoch: report.leader_epoch?,
                event: MirrorEvent::CopyAgain,
            })
        });
        let reports: Vec<_> = reports.take(REPORTS_MAX).collect();
        if reports.is_empty() {
            return Ok(());
        }
        self.change_internally(mirror, MirrorChange::Report(reports))
            .await
    }

    /// Takes the next step of a partition's replacement.
    pub(super) async fn replace(
        &self,
        image: &MetadataImage,
        duty: Duty<'_>,
        stage: Replacement,
        progress: &Progress,
    ) -> StepResult<Option<MirrorEvent>> {
        match (stage, image.second_copy_partition(duty.id)) {
            (Replacement::Copying, None) => {
                // An existing side topic has served this partition before, and is removed when the others are done.
                if self
                    .metadata
                    .image()
                    .second_copy_of(duty.id.topic_id)
                    .is_none()
                {
                    self.create_side_topic(image, duty.topic, SideTopic::Replacement)
                        .await?;
                }
                Ok(None)
            }
            (Replacement::Copying, Some((side, _)))
                if side.partition(duty.id.partition).end.is_none() =>
            {
                Ok(None)
            }
            (Replacement::Copying, Some((_, copy))) => {
                let event = self.compare_with_copy(duty, copy).await?;
                progress.update(duty.id, |entry| entry.restart(self.metadata.now()));
                Ok(Some(event))
            }
            (Replacement::Filling(end), Some((_, copy))) => self.fill(duty, copy, end).await,
            // An operator has deleted the side topic, so the rest must come from the source.
            (Replacement::Filling(_), None) => Ok(Some(MirrorEvent::Replaced)),
        }
    }

    /// Checks that the second copy continues the first. Otherwise the source has lost records that only the first has.
    async fn compare_with_copy(
        &self,
        duty: Duty<'_>,
        copy: TopicIdPartition,
    ) -> StepResult<MirrorEvent> {
        let (handle, end) = self.settled_log(duty).await?;
        let new = self.router.offsets(copy, None).await?;
        let stop = |is_skippable: bool, cause: String| {
            MirrorEvent::Stopped(MirrorStop {
                at: end,
                is_skippable,
                cause,
            })
        };
        if new.high_watermark < end {
            return Err(format!(
                "its second copy ends at offset {}, and the first one at {end}",
                new.high_watermark
            )
            .into());
        }
        let (start, last) = (handle.status().log_start.max(new.log_start), end.plus(-1));
        if last >= start {
            let (old, second) = (
                self.read_batches(duty.id, last).await?,
                self.read_batches(copy, last).await?,
            );
            if old.is_empty() || second.is_empty() {
                return Err("the last records of its two copies cannot be read yet".into());
            }
            if let Some((offset, cause)) = compare(&old, &second, last..end, true).difference {
                return Ok(stop(
                    false,
                    format!(
                        "the source's log has been truncated and rewritten: at offset {offset}, {cause}"
                    ),
                ));
            }
        }
        let (old, second) = (
            handle.status().log_start..end,
            new.log_start..new.high_watermark,
        );
        if let Some(offset) = Box::pin(self.first_lost_in_source(duty, copy, old, second)).await? {
            return Ok(stop(
                true,
                format!(
                    "it may lack records or deletions, but a second copy would remove the record at offset {offset}, which the source \
                 has lost"
                ),
            ));
        }
        Ok(MirrorEvent::Replaceable(new.high_watermark))
    }

    /// Appends the records of the second copy for a while. Returns the report once those before `end` are committed.
    async fn fill(
        &self,
        duty: Duty<'_>,
        copy: TopicIdPartition,
        end: Offset,
    ) -> StepResult<Option<MirrorEvent>> {
        let (handle, mut log_end) = self.settled_log(duty).await?;
        let start = self.router.offsets(copy, None).await?.log_start;
        let deadline = Instant::now() + STEP_TIMEOUT;
        while log_end < end {
            if Instant::now() > deadline {
                return Ok(None);
            }
            let query = ReadQuery {
                offset: log_end.max(start),
                bytes_max: READ_BYTES,
                bytes_min: 1,
                wait_ms: READ_WAIT_MS.into(),
                isolation: Isolation::ReadUncommitted,
            };
            let content = SourceBatches::parse(self.router.read(copy, query).await?.bytes);
            if content.batches.is_empty() && start < end {
                return Err(
                    format!("its second copy has not delivered offset {log_end} yet").into(),
                );
            }
            let batches = match PartitionCopy::continue_from_copy(
                log_end,
                start,
                content,
                self.metadata.now(),
            ) {
                Step::Append(batches) => batches,
                Step::Continue => return Ok(None),
                Step::Stop(stop, _) => return Err(stop.cause.into()),
            };
            let origin = AppendOrigin::Mirror {
                leader_epoch: duty.leader_epoch,
                phase: duty.topic.link.phase,
            };
            self.router
                .local()
                .append_from(origin, duty.id, batches, RequiredAcks::All, STEP_TIMEOUT)
                .await?;
            log_end = handle.status().log_end;
        }
        // Only empty batches lie below that offset.
        handle
            .follow_log_start(start.min(log_end), STEP_TIMEOUT)
            .await?;
        Ok(Some(MirrorEvent::Replaced))
    }
}
