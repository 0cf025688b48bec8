//! The duties of a mirrored partition's leader besides fetching: it reports a stop, seals its log for a
//! promotion, and saves diverged records for a reversal.
//!
//! Each step derives what is left to do from the log and the metadata, so the next leader can repeat it.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use trimaran_api::controller::{
    ConfigEntry, CreateTopicRequest, MirrorChange, MirrorEvent, MirrorLeaderReport,
};
use trimaran_broker_cluster::wall_clock;
use trimaran_data_plane::partition::{AppendOrigin, PartitionHandle, PartitionRole};
use trimaran_metadata::record::{CopyEnd, Mirror, MirrorPhase};
use trimaran_metadata::{MetadataImage, MirroredTopic};
use trimaran_mirror::fetcher::Progress;
use trimaran_mirror::rules::ending::{
    closing_markers, copy_end, diverged_records, diverged_topic, first_diverged, last_saved_offset,
};
use trimaran_records::{RecordBatch, split};
use trimaran_types::limits::BATCH_BYTES_MAX;
use trimaran_types::replica::{Isolation, ReadQuery, RequiredAcks};
use trimaran_types::{Backoff, KafkaError, LeaderEpoch, Offset, TopicIdPartition, TopicName};

use super::{INTERNAL_TIMEOUT, MirrorOps};
use crate::RequestContext;
use crate::fan_out::{join_bounded, join_changes};

/// How often the fetchers' stops are collected.
const IDLE_INTERVAL: Duration = Duration::from_millis(500);
/// The delays while a partition is not done.
const RETRY_BACKOFF: Backoff = Backoff::from_millis(10, 500);
/// How long one partition may delay the reports of the others.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);
/// The most reports in one metadata entry.
const REPORTS_MAX: usize = 1_000;
const READ_BYTES: usize = 1024 * 1024;

/// A step that failed is repeated. Its error is shown in the partition's status.
type StepResult<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// A partition that this broker leads, and for which the controllers expect a report.
#[derive(Clone, Copy)]
struct Duty<'a> {
    topic: &'a MirroredTopic,
    id: TopicIdPartition,
    leader_epoch: LeaderEpoch,
}

impl MirrorOps {
    /// Does the duties of this broker's leaders in a mirror.
    pub(super) async fn lead(self, mirror: Arc<Mirror>, progress: Arc<Progress>) -> Infallible {
        let (mut images, mut backoff) = (self.metadata.images(), RETRY_BACKOFF);
        loop {
            let image = Arc::clone(&images.borrow_and_update());
            let has_duties = self.do_duties(&image, &mirror, &progress).await;
            drop(image);
            if has_duties {
                sleep(backoff.next_delay()).await;
                continue;
            }
            backoff.reset();
            tokio::select! {
                Ok(()) = images.changed() => sleep(backoff.next_delay()).await,
                () = sleep(IDLE_INTERVAL) => {}
            }
        }
    }

    /// Takes one step in each partition, and returns whether there were any.
    async fn do_duties(&self, image: &MetadataImage, mirror: &Mirror, progress: &Progress) -> bool {
        let duties = self.duties(image, mirror, progress);
        let step = |index: usize| Box::pin(self.step(image, duties[index], progress));
        // Saving holds records in memory, so fewer partitions do that at once.
        let events = match duties
            .iter()
            .any(|it| it.topic.link.phase == MirrorPhase::Reversing)
        {
            true => join_changes((0..duties.len()).map(step)).await,
            false => join_bounded((0..duties.len()).map(step)).await,
        };
        let mut reports = Vec::new();
        for (duty, event) in duties.iter().zip(events) {
            let (partition, leader_epoch) = (duty.id, duty.leader_epoch);
            match event {
                Ok(Some(event)) => reports.push(MirrorLeaderReport {
                    partition,
                    leader_epoch,
                    event,
                }),
                Ok(None) => progress.advance(partition),
                Err(error) => progress.fail(partition, &error),
            }
        }
        for part in reports.chunks(REPORTS_MAX) {
            let (context, change) = (
                RequestContext::internal(INTERNAL_TIMEOUT),
                MirrorChange::Report(part.to_vec()),
            );
            if let Err(error) = self.change(&context, &mirror.name, change).await {
                part.iter()
                    .for_each(|it| progress.fail(it.partition, &error));
            }
        }
        !duties.is_empty()
    }

    fn duties<'a>(
        &self,
        image: &'a MetadataImage,
        mirror: &'a Mirror,
        progress: &Progress,
    ) -> Vec<Duty<'a>> {
        let mut duties = Vec::new();
        for (&id, entry) in progress.partitions().iter() {
            let led = image
                .partition(id)
                .filter(|it| it.leader == Some(self.metadata.broker_id()));
            let topic = image
                .mirrors
                .topic(id.topic_id)
                .filter(|it| it.link.mirror == mirror.name);
            let Some((led, topic)) = led.zip(topic) else {
                continue;
            };
            let state = topic.partition(id.partition);
            let has_duty = match topic.link.phase {
                MirrorPhase::Mirroring => entry.stop.is_some() && state.stop.is_none(),
                MirrorPhase::Reversing => state.cut.is_none(),
                phase => phase.is_ending() && !state.is_sealed,
            };
            duties.extend(has_duty.then_some(Duty {
                topic,
                id,
                leader_epoch: led.leader_epoch,
            }));
        }
        duties
    }

    async fn step(
        &self,
        image: &MetadataImage,
        duty: Duty<'_>,
        progress: &Progress,
    ) -> StepResult<Option<MirrorEvent>> {
        let state = duty.topic.partition(duty.id.partition);
        match (duty.topic.link.phase, &state.reversed_from) {
            (MirrorPhase::Mirroring, _) => {
                let stop = progress.update(duty.id, |it| it.stop.clone()).flatten();
                Ok(stop.map(MirrorEvent::Stopped))
            }
            (MirrorPhase::Reversing, Some(copy)) => self.save(image, duty, copy).await,
            _ => self.seal(image, duty).await.map(Some),
        }
    }

    /// Returns the replica and its log end, once nothing else can be appended and every in-sync
    /// replica has exactly that log.
    async fn settled_log(&self, duty: Duty<'_>) -> StepResult<(PartitionHandle, Offset)> {
        let expected = (
            PartitionRole::Leader,
            Some(duty.leader_epoch),
            Some(duty.topic.link.phase),
        );
        let handle = self
            .router
            .local()
            .get(duty.id)
            .ok_or("this broker has not opened its replica")?;
        let status = handle.status();
        if (status.role, status.leader_epoch, status.mirror) != expected {
            return Err("this broker's replica is not ready to lead".into());
        }
        let waiting = "the in-sync replicas have not confirmed the end of the log; start the brokers of the partition's replicas";
        // A follower that has fetched in this epoch has no records beyond the leader's end.
        let have_fetched = handle
            .follow_log_start(Offset::ZERO, STEP_TIMEOUT)
            .await
            .is_ok();
        if !have_fetched || handle.status().high_watermark < status.log_end {
            return Err(waiting.into());
        }
        Ok((handle, status.log_end))
    }

    async fn seal(&self, image: &MetadataImage, duty: Duty<'_>) -> StepResult<MirrorEvent> {
        let (handle, log_end) = self.settled_log(duty).await?;
        let producers = handle.producers().await?;
        let end = copy_end(log_end, &producers);
        let markers = closing_markers(log_end, &producers, &image.producer_ids, wall_clock::now());
        if !markers.is_empty() {
            if duty.topic.partition(duty.id.partition).end.is_none() {
                return Ok(MirrorEvent::Ended(end));
            }
            let origin = AppendOrigin::Mirror {
                leader_epoch: duty.leader_epoch,
                phase: duty.topic.link.phase,
            };
            self.router
                .local()
                .append_from(origin, duty.id, markers, RequiredAcks::All, STEP_TIMEOUT)
                .await?;
        }
        Ok(MirrorEvent::Sealed(end))
    }

    /// Saves diverged records for a while. Returns the report once all are committed.
    async fn save(
        &self,
        image: &MetadataImage,
        duty: Duty<'_>,
        copy: &CopyEnd,
    ) -> StepResult<Option<MirrorEvent>> {
        let (handle, log_end) = self.settled_log(duty).await?;
        let log_start = self.router.local().log_start(handle.id()).await?;
        let mut from = first_diverged(copy).max(log_start);
        if first_diverged(copy) >= log_end {
            return Ok(Some(MirrorEvent::Saved {
                cut_at: copy.offset,
                records: 0,
            }));
        }
        let Some(target) = self.diverged_partition(image, duty).await? else {
            return Ok(None);
        };
        let (mut records, last_saved) = self.saved_so_far(target).await?;
        from = last_saved.map_or(from, |it| from.max(it.next()));
        let deadline = Instant::now() + STEP_TIMEOUT;
        let mut is_resumable = false;
        while from < log_end {
            if is_resumable && Instant::now() > deadline {
                return Ok(None);
            }
            let (batches, next) = self.read_diverged(&handle, copy, from, log_end).await?;
            // The next step continues after the last saved record.
            is_resumable = !batches.is_empty();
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
            from = next;
        }
        // The diverged records may have replaced older ones in a compaction, so all are copied again.
        let policy = image.effective_config(&duty.topic.link.name, "cleanup.policy");
        let is_compacted = policy.is_some_and(|it| it.contains("compact"));
        let cut_at = if is_compacted && records > 0 {
            Offset::ZERO
        } else {
            copy.offset
        };
        Ok(Some(MirrorEvent::Saved { cut_at, records }))
    }

    /// Returns the records to save among the next batches, and the offset after those batches.
    async fn read_diverged(
        &self,
        handle: &PartitionHandle,
        copy: &CopyEnd,
        from: Offset,
        end: Offset,
    ) -> StepResult<(Vec<RecordBatch>, Offset)> {
        let (bytes, aborted) = handle.read_whole(from..end, READ_BYTES).await?;
        let batches: Vec<RecordBatch> = split(bytes).collect::<Result<_, _>>()?;
        let next = batches.last().map_or(end, |it| it.header().next_offset());
        let copy = copy.clone();
        let saved = self.codecs.run(READ_BYTES, move || {
            diverged_records(&batches, from, &copy, &aborted)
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
        let name = TopicName::new(&diverged_topic(&duty.topic.link))?;
        if let Some(topic) = image.topics.by_name(&name) {
            return Ok(Some(TopicIdPartition {
                topic_id: topic.topic_id,
                ..duty.id
            }));
        }
        let settings = [
            ("cleanup.policy", "delete".to_owned()),
            ("retention.ms", "-1".to_owned()),
            ("retention.bytes", "-1".to_owned()),
            ("flush.messages", "1".to_owned()),
            ("message.timestamp.type", "CreateTime".to_owned()),
            ("max.message.bytes", BATCH_BYTES_MAX.to_string()),
            ("segment.bytes", BATCH_BYTES_MAX.to_string()),
        ];
        let original = image
            .topics
            .get(duty.id.topic_id)
            .ok_or("the topic is deleted")?;
        // The same brokers have room for the records, which they are about to truncate.
        let assignments = original
            .partitions()
            .map(|(index, state)| (index, state.target_replicas().collect()));
        let request = CreateTopicRequest {
            name: name.to_string(),
            partitions: None,
            replication_factor: None,
            assignments: Some(assignments.collect()),
            configs: settings
                .map(|(name, value)| ConfigEntry {
                    name: name.to_owned(),
                    value: Some(value),
                })
                .into(),
            validate_only: false,
        };
        let anywhere = CreateTopicRequest {
            partitions: i64::try_from(original.partition_count()).ok(),
            assignments: None,
            ..request.clone()
        };
        let context = RequestContext::internal(INTERNAL_TIMEOUT);
        match self.topics.create_topic(&context, request).await {
            Err(error) if error.code == KafkaError::InvalidReplicaAssignment => {
                self.topics.create_topic(&context, anywhere).await
            }
            created => created,
        }?;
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
