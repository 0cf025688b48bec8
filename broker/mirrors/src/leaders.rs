//! The duties of a mirrored partition's leader besides fetching: it reports a stop, seals its log for a
//! promotion, and saves diverged records for a reversal.
//!
//! Each step derives what is left to do from the log and the metadata, so the next leader can repeat it.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::OnceCell;
use tokio::time::sleep;
use trimaran_api::controller::{MirrorChange, MirrorEvent, MirrorLeaderReport};
use trimaran_broker_ops::fan_out::{join_bounded, join_changes};
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_data_plane::partition::{AppendOrigin, PartitionHandle, PartitionRole};
use trimaran_metadata::record::{Mirror, MirrorPhase, Replacement};
use trimaran_metadata::{MetadataImage, MetadataVersion, MirroredTopic};
use trimaran_mirror::fetcher::Progress;
use trimaran_mirror::rules::copy::Remedy;
use trimaran_mirror::rules::ending::{closing_markers, copy_end};
use trimaran_mirror::rules::group_offsets::are_consumed;
use trimaran_mirror::rules::selection::Patterns;
use trimaran_mirror::source::SourceGroup;
use trimaran_types::replica::RequiredAcks;
use trimaran_types::{Backoff, LeaderEpoch, Offset, TopicIdPartition};

use super::diverged::last_crc;
use super::source_queries::SourceQuery;
use super::{INTERNAL_TIMEOUT, MirrorOps, source_of};

/// How often the fetchers' stops are collected.
const IDLE_INTERVAL: Duration = Duration::from_millis(500);
/// The delays while a partition is not done.
const RETRY_BACKOFF: Backoff = Backoff::from_millis(10, 500);
/// How long one partition may delay the reports of the others.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(2);
/// The most reports in one metadata entry.
pub(super) const REPORTS_MAX: usize = 1_000;

/// A step that failed is repeated. Its error is shown in the partition's status.
pub(super) type StepResult<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// A partition that this broker leads, and for which the controllers expect a report.
#[derive(Clone, Copy)]
pub(super) struct Duty<'a> {
    pub topic: &'a MirroredTopic,
    pub id: TopicIdPartition,
    pub leader_epoch: LeaderEpoch,
}

impl Duty<'_> {
    /// Returns the stage of the partition's second copy, which begins once its whole topic has been reversed.
    fn replacement(&self) -> Option<Replacement> {
        self.topic
            .replacement(self.id.partition)
            .filter(|_| self.topic.link.phase != MirrorPhase::Reversing)
    }

    /// Returns whether the leader must save diverged records.
    fn saves(&self) -> bool {
        self.topic.link.phase == MirrorPhase::Reversing
            || self.topic.partition(self.id.partition).is_rewinding
    }
}

/// The source's groups, which are read at most once for all duties of a round.
type LazyGroups = OnceCell<OpResult<Vec<SourceGroup>>>;

impl MirrorOps {
    /// Does the duties of this broker's leaders in a mirror.
    pub(super) async fn lead(self, mirror: Arc<Mirror>, progress: Arc<Progress>) -> Infallible {
        let mut images = self.metadata.images();
        let mut backoff = RETRY_BACKOFF;
        loop {
            let image = Arc::clone(&images.borrow_and_update());
            let has_duties = self.do_duties(&image, &mirror, &progress).await;
            let awaits_groups = Box::pin(self.rewind_to_points(&image, &mirror)).await;
            self.expire_key_scans();
            drop(image);
            if has_duties || awaits_groups {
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
        let groups = LazyGroups::new();
        let step = |index: usize| Box::pin(self.step(image, duties[index], progress, &groups));
        // Saving and filling hold records in memory, so fewer partitions do that at once.
        let events = match duties
            .iter()
            .any(|it| it.saves() || it.replacement().is_some())
        {
            true => join_changes((0..duties.len()).map(step)).await,
            false => join_bounded((0..duties.len()).map(step)).await,
        };
        let mut reports = Vec::new();
        for (duty, event) in duties.iter().zip(events) {
            let partition = duty.id;
            let leader_epoch = duty.leader_epoch;
            match event {
                Ok(Some(event)) => reports.push(MirrorLeaderReport {
                    partition,
                    leader_epoch,
                    event,
                }),
                Ok(None) => progress.advance(partition, self.metadata.now()),
                Err(error) => progress.fail(partition, &error),
            }
        }
        for part in reports.chunks(REPORTS_MAX) {
            let context = RequestContext::internal(INTERNAL_TIMEOUT);
            let change = MirrorChange::Report(part.to_vec());
            if let Err(error) = self.change(&context, &mirror.name, change).await {
                part.iter()
                    .for_each(|copy| progress.fail(copy.partition, &error));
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
                .filter(|partition| partition.leader == Some(self.metadata.broker_id()));
            let topic = image
                .mirrors
                .topic(id.topic_id)
                .filter(|topic| topic.link.mirror == mirror.name);
            let Some((led, topic)) = led.zip(topic) else {
                continue;
            };
            let state = topic.partition(id.partition);
            let has_caught_up = topic.link.replaces.is_some()
                && state.end.is_none()
                && entry.clock.complete_at().is_some();
            let has_duty = match topic.link.phase {
                MirrorPhase::Mirroring if topic.replacement(id.partition).is_some() => true,
                MirrorPhase::Mirroring => {
                    (entry.stop.is_some() || has_caught_up) && state.stop.is_none()
                }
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
        groups: &LazyGroups,
    ) -> StepResult<Option<MirrorEvent>> {
        if let Some(stage) = duty.replacement() {
            return Box::pin(self.replace(image, duty, stage, progress)).await;
        }
        let has_stopped = progress.update(duty.id, |entry| entry.stop.is_some()) == Some(true);
        match duty.topic.link.phase {
            MirrorPhase::Mirroring if duty.topic.link.replaces.is_some() && !has_stopped => {
                let is_complete =
                    progress.update(duty.id, |entry| entry.clock.complete_at().is_some());
                let end = self.router.local().offsets(duty.id).await?.high_watermark;
                Ok((is_complete == Some(true)).then_some(MirrorEvent::CaughtUp(end)))
            }
            MirrorPhase::Mirroring => self.resolve_stop(duty, progress, groups).await,
            _ if duty.saves() => self.save(image, duty).await,
            _ => self.seal(image, duty, progress).await.map(Some),
        }
    }

    /// Reports the fetcher's stop, or how the copy continues instead.
    async fn resolve_stop(
        &self,
        duty: Duty<'_>,
        progress: &Progress,
        groups: &LazyGroups,
    ) -> StepResult<Option<MirrorEvent>> {
        let stopped = progress.update(duty.id, |it| (it.stop.clone(), it.remedy, it.accepted_loss));
        let Some((Some(stop), remedy, accepted_loss)) = stopped else {
            return Ok(None);
        };
        let state = duty.topic.partition(duty.id.partition);
        if accepted_loss != (state.accepts_loss_at, state.skips_until) {
            // The fetcher has yet to notice that the loss was accepted.
            return Ok(None);
        }
        let until = match remedy {
            None => return Ok(Some(MirrorEvent::Stopped(stop))),
            // The fetcher has yet to notice that the remedy was applied.
            Some((_, epoch)) if epoch != duty.leader_epoch => return Ok(None),
            Some((Remedy::SkipTo(until), _))
                if state.accepts_loss_at == Some(stop.at) && state.skips_until >= Some(until) =>
            {
                return Ok(None);
            }
            Some((Remedy::CopyAgain, _)) => return Ok(Some(MirrorEvent::CopyAgain)),
            Some((Remedy::SkipTo(until), _)) => until,
        };
        let groups = groups
            .get_or_init(|| Box::pin(self.all_source_groups(&duty.topic.link.mirror)))
            .await;
        let mut positions = Vec::new();
        for group in groups.as_ref().map_err(Clone::clone)? {
            match &group.offsets {
                Ok(offsets) => {
                    let mut in_topic = offsets
                        .iter()
                        .filter(|(topic, ..)| topic == duty.topic.link.name.as_str())
                        .peekable();
                    if in_topic.peek().is_some() {
                        positions.push(
                            in_topic
                                .find(|(_, index, _)| *index == duty.id.partition)
                                .map(|(.., position)| position.start()),
                        );
                    }
                }
                Err(error) if error.is_retriable() => return Err(error.clone().into()),
                Err(_) => positions.push(None),
            }
        }
        let is_purged = are_consumed(&positions, until)
            && !Box::pin(self.has_source_lost_start(duty, until)).await?;
        Ok(Some(match is_purged {
            true => MirrorEvent::Purged {
                from: stop.at,
                until,
            },
            false => MirrorEvent::Stopped(stop),
        }))
    }

    async fn all_source_groups(&self, mirror: &str) -> OpResult<Vec<SourceGroup>> {
        let mut source = source_of(&*self.mirror(mirror)?).await?;
        let cluster = source.describe(None).await?;
        let mut groups = source
            .all_groups(&cluster, &Patterns::new(&[])?, None)
            .await?;
        // A deletion itself advances a queue, so its offset alone does not show that it has read the records.
        let reliable: Vec<String> = SourceQuery::QueuesWithoutLoss
            .try_send(&mut source)
            .await?
            .unwrap_or_default();
        for queue in groups
            .iter_mut()
            .filter(|group| group.is_queue && !reliable.contains(&group.id))
        {
            for (.., position) in queue.offsets.iter_mut().flatten() {
                position.next_offset = Offset::ZERO;
            }
        }
        Ok(groups)
    }

    /// Returns the replica and its log end, once nothing else can be appended and every in-sync
    /// replica has exactly that log.
    pub(super) async fn settled_log(
        &self,
        duty: Duty<'_>,
    ) -> StepResult<(PartitionHandle, Offset)> {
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

    async fn seal(
        &self,
        image: &MetadataImage,
        duty: Duty<'_>,
        progress: &Progress,
    ) -> StepResult<MirrorEvent> {
        let (handle, log_end) = self.settled_log(duty).await?;
        let producers = handle.producers().await?;
        let mut end = copy_end(log_end, &producers);
        if duty.topic.link.phase == MirrorPhase::FailingOver
            && image.mirrors.follows_deletions(duty.id.topic_id)
            && self.has_standbys()
        {
            // A failover must not wait for a bucket.
            let status = handle.status();
            end.start = Some(status.log_start)
                .filter(|start| *start > Offset::ZERO && !status.is_start_unknown);
        }
        if image.metadata_version() >= MetadataVersion::V12 && handle.status().local_start < log_end
        {
            end.last_crc = last_crc(&handle, log_end).await?;
        }
        // What the source itself has deleted must not return as diverged records if it comes back from a snapshot.
        let source_start = progress.update(duty.id, |entry| entry.source_start);
        if end.last_crc.is_some() {
            end.start.take_if(|start| Some(*start) <= source_start);
        }
        let markers = closing_markers(
            log_end,
            &producers,
            &image.producer_ids,
            self.metadata.now(),
        );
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
}
