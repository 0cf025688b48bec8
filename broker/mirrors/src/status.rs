//! The status of mirrors, assembled from the metadata and from the reports of all brokers.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::{BoxFuture, join_all};
use serde::{Deserialize, Serialize};
use trimaran_api::paths;
use trimaran_api::rest::mirrors::{
    MirrorList, MirrorState, MirrorStatus, MirroredPartitionStatus, MirroredTopicStatus,
    OffsetConflict, OpenTransaction, RejoinStatus, SavedTailStatus, SkippedTopic,
};
use trimaran_broker_ops::security::{AuthorizerMode, is_topic_visible};
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_metadata::record::{
    CopyEnd, Mirror, MirrorPhase, MirrorStop, MirrorTopic, Replacement,
};
use trimaran_metadata::{MetadataImage, MirroredTopic};
use trimaran_mirror::fetcher::PartitionProgress;
use trimaran_mirror::rules::ending::diverged_topic;
use trimaran_mirror::rules::fence::recorded_fence;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{
    BrokerId, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId, TopicIdPartition,
};

use super::background::syncing_broker;
use super::group_offsets::CopiedGroups;
use super::readiness::{assess, assess_sync, omissions};
use super::{LiveTopic, MirrorOps};

/// After this long without a successful fetch, the lag in records is unknown.
const FRESH_MS: u64 = 10_000;

/// One broker's progress with all mirrors. Its serialised form is a message between brokers.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct MirrorReport {
    partitions: Vec<(TopicIdPartition, PartitionReport)>,
    syncs: BTreeMap<String, SyncReport>,
    #[serde(default)]
    blocked_topics: Vec<(TopicId, String)>,
    /// The free space of the broker's log directories.
    pub(super) free_bytes: Option<u64>,
}

/// A leader's progress with one partition. The durations are measured on its own clock.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct PartitionReport {
    /// The epoch of the offsets. A broker of an earlier release reports neither it nor the log start offset.
    pub leader_epoch: Option<LeaderEpoch>,
    pub log_start: Option<Offset>,
    pub bytes: u64,
    /// The time since the last gap in the copied records.
    pub dense_ms: u64,
    pub committed_end: Option<Offset>,
    /// The source's end and when it was seen.
    pub source_end: Option<(Offset, Timestamp)>,
    /// The source's end, if the source has confirmed the copy just now.
    pub current_source_end: Option<Offset>,
    /// The time since the last progress.
    pub idle_ms: u64,
    /// The time since the copy was complete.
    pub behind_ms: Option<u64>,
    pub error: Option<String>,
}

/// The result of the latest round of a mirror's sync.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct SyncReport {
    pub synced_at: Option<Timestamp>,
    pub errors: Vec<String>,
    pub failing_since: Option<Timestamp>,
    pub skipped_topics: Vec<SkippedTopic>,
    /// The groups whose offsets this broker has copied.
    pub groups: Vec<String>,
    /// The source's ends of the writable topics.
    pub source_ends: BTreeMap<String, Vec<Option<Offset>>>,
    pub source_seen_at: Option<Timestamp>,
    pub conflicts: Vec<OffsetConflict>,
    /// What a standby has found that it does not copy.
    pub omissions: Vec<String>,
    /// What the copies lack of their origins' settings.
    pub topic_omissions: Vec<String>,
    /// The time of a standby's latest complete cut. The metadata has it only if something had changed.
    pub cut_at: Option<Timestamp>,
    /// When this broker first completed a round.
    pub first_synced_at: Option<Timestamp>,
    /// Whether no round of this broker has copied all positions yet.
    pub lacks_positions: bool,
}

impl SyncReport {
    /// Keeps what stays true while the source is unknown.
    pub(super) fn into_lasting(self) -> Self {
        Self {
            errors: Vec::new(),
            failing_since: None,
            source_ends: BTreeMap::new(),
            source_seen_at: None,
            ..self
        }
    }

    pub(super) fn add_groups(&mut self, groups: CopiedGroups, started_at: Timestamp) {
        self.lacks_positions =
            groups.is_incomplete && (self.lacks_positions || self.synced_at.is_none());
        self.errors.extend(groups.errors);
        self.groups = groups.copied;
        self.conflicts = groups.conflicts;
        self.synced_at = Some(started_at);
        self.first_synced_at.get_or_insert(started_at);
    }
}

pub(super) type PartitionReports = BTreeMap<TopicIdPartition, PartitionReport>;

/// The metadata and the reports from which statuses are derived.
pub(super) struct StatusFacts {
    /// When the reports were collected.
    pub now: Timestamp,
    pub image: std::sync::Arc<MetadataImage>,
    pub partitions: PartitionReports,
    pub syncs: BTreeMap<String, SyncReport>,
    /// What keeps the groups of a topic from returning to its failover point.
    blocked_topics: BTreeMap<TopicId, String>,
    pub enforces_acls: bool,
    /// The broker whose report this is, unless all were queried.
    only_broker: Option<BrokerId>,
}

impl MirrorOps {
    /// Lists the mirrors, without the partitions of their topics.
    ///
    /// # Errors
    /// Fails unless the caller has Describe on the cluster.
    pub fn list_mirrors<'a>(
        &'a self,
        context: &'a RequestContext,
    ) -> BoxFuture<'a, OpResult<MirrorList>> {
        Box::pin(async move {
            self.authorizer
                .require_on_cluster(context, Operation::Describe)?;
            if self.metadata.with_image(|image| image.mirrors.is_empty()) {
                return Ok(MirrorList::default());
            }
            let facts = self.facts().await;
            let mirrors = facts.image.mirrors.iter().map(|mirror| {
                let mut status = self.visible_part(context, facts.mirror_status(mirror));
                status
                    .topics
                    .iter_mut()
                    .for_each(|topic| topic.partitions.clear());
                status
            });
            Ok(MirrorList {
                mirrors: mirrors.collect(),
            })
        })
    }

    /// Describes a mirror.
    ///
    /// # Errors
    /// Fails unless the caller has Describe on the cluster, and the mirror exists.
    pub fn describe_mirror<'a>(
        &'a self,
        context: &'a RequestContext,
        name: &'a str,
    ) -> BoxFuture<'a, OpResult<MirrorStatus>> {
        Box::pin(async move {
            self.authorizer
                .require_on_cluster(context, Operation::Describe)?;
            self.status(context, name).await
        })
    }

    pub(super) fn status<'a>(
        &'a self,
        context: &'a RequestContext,
        name: &'a str,
    ) -> BoxFuture<'a, OpResult<MirrorStatus>> {
        Box::pin(async move {
            let mirror = self.mirror(name)?;
            let facts = self.facts().await;
            Ok(self.visible_part(context, facts.mirror_status(&mirror)))
        })
    }

    fn visible_part(&self, context: &RequestContext, mut status: MirrorStatus) -> MirrorStatus {
        let access = self.authorizer.access(context);
        status
            .topics
            .retain(|topic| is_topic_visible(&access, &topic.name));
        status
            .skipped_topics
            .retain(|topic| access.is_visible(Operation::Describe, Resource::topic(&topic.name)));
        status.conflicts.retain(|conflict| {
            is_topic_visible(&access, &conflict.topic)
                && access.is_visible(Operation::Describe, Resource::group(&conflict.group))
        });
        status
    }

    /// Reports this broker's progress to another broker.
    pub fn report_mirrors(&self) -> MirrorReport {
        let dirs = self.router.local().log_dirs();
        let usable = dirs.iter().filter(|dir| !dir.has_failed);
        MirrorReport {
            free_bytes: usable.map(|dir| Some(dir.space?.1)).sum(),
            ..self.local_progress()
        }
    }

    fn local_progress(&self) -> MirrorReport {
        let mut report = MirrorReport::default();
        let now = self.metadata.now();
        let age = |at: Timestamp| u64::try_from(now.0.saturating_sub(at.0)).unwrap_or(0);
        for (name, local) in self.local.lock().iter() {
            report
                .syncs
                .extend(local.sync.clone().map(|sync| (name.clone(), sync)));
            report.blocked_topics.extend(local.blocked_topics.clone());
            for (&id, progress) in local.progress.partitions().iter() {
                let PartitionProgress {
                    source_end,
                    clock,
                    last_timestamp,
                    ..
                } = *progress;
                let offsets = self.router.local().unconfirmed_offsets(id);
                let offsets = offsets.as_ref().ok();
                let handle = self
                    .router
                    .local()
                    .get(id)
                    .filter(|handle| !handle.status().is_start_unknown);
                let stop = progress.stop.as_ref().map(|stop| stop.cause.clone());
                let error = stop.or_else(|| progress.error.clone());
                let is_current = |(_, at): &(Offset, Timestamp)| {
                    error.is_none() && *at >= progress.active_at && age(*at) <= FRESH_MS
                };
                report.partitions.push((
                    id,
                    PartitionReport {
                        committed_end: offsets.map(|offsets| offsets.high_watermark),
                        leader_epoch: offsets.map(|offsets| offsets.leader_epoch),
                        log_start: offsets
                            .filter(|_| handle.is_some())
                            .map(|offsets| offsets.log_start),
                        bytes: handle.map_or(0, |handle| {
                            handle.reader().bytes().max(
                                handle
                                    .tiered_manifest()
                                    .map_or(0, |manifest| manifest.bytes()),
                            )
                        }),
                        dense_ms: u64::try_from(progress.dense_since.elapsed().as_millis())
                            .unwrap_or(u64::MAX),
                        source_end,
                        current_source_end: source_end.filter(is_current).map(|(end, _)| end),
                        idle_ms: age(progress.active_at),
                        // Until the copy has been complete once, its last record is the best estimate.
                        behind_ms: clock
                            .complete_at()
                            .or(source_end.and(last_timestamp))
                            .map(age),
                        error,
                    },
                ));
            }
        }
        report
    }

    /// Returns the report of each broker that is not fenced, or `None` if it does not respond.
    pub(super) async fn reports(&self) -> BTreeMap<BrokerId, Option<MirrorReport>> {
        let image = self.metadata.image();
        let reports =
            image
                .brokers
                .iter()
                .filter(|broker| !broker.fenced)
                .map(|broker| async move {
                    let report = match broker.broker_id == self.metadata.broker_id() {
                        true => Some(self.report_mirrors()),
                        false => self.peers.query(broker, paths::MIRROR_REPORT).await,
                    };
                    (broker.broker_id, report)
                });
        Box::pin(join_all(reports)).await.into_iter().collect()
    }

    pub(super) async fn facts(&self) -> StatusFacts {
        let reports = self.reports().await;
        self.combine(
            reports
                .into_iter()
                .filter_map(|(id, report)| Some((id, report?))),
        )
    }

    /// Returns the facts that this broker knows by itself.
    pub(super) fn local_facts(&self) -> StatusFacts {
        StatusFacts {
            only_broker: Some(self.metadata.broker_id()),
            ..self.combine([(self.metadata.broker_id(), self.local_progress())].into_iter())
        }
    }

    /// Keeps what each broker reports about its current duties.
    fn combine(&self, reports: impl Iterator<Item = (BrokerId, MirrorReport)>) -> StatusFacts {
        let image = self.metadata.image();
        let mut partitions = BTreeMap::new();
        let mut syncs = BTreeMap::new();
        let mut blocked_topics = BTreeMap::new();
        for (broker, report) in reports {
            blocked_topics.extend(report.blocked_topics);
            let leads = |id| {
                image
                    .partition(id)
                    .is_some_and(|partition| partition.leader == Some(broker))
            };
            partitions.extend(report.partitions.into_iter().filter(|(id, _)| leads(*id)));
            syncs.extend(
                report
                    .syncs
                    .into_iter()
                    .filter(|(name, _)| syncing_broker(&image, name) == Some(broker)),
            );
        }
        StatusFacts {
            now: self.metadata.now(),
            image,
            partitions,
            syncs,
            blocked_topics,
            enforces_acls: self.authorizer.security.mode() == AuthorizerMode::Enforce,
            only_broker: None,
        }
    }
}

impl StatusFacts {
    /// Returns a leader's report, unless the log may have been truncated since.
    pub(super) fn current_report(&self, id: TopicIdPartition) -> Option<&PartitionReport> {
        let epoch = self.image.partition(id)?.leader_epoch;
        self.partitions
            .get(&id)
            .filter(|report| report.leader_epoch.is_none_or(|reported| reported == epoch))
    }

    /// Returns the end of the records that a partition has after a failover.
    pub(super) fn kept_end(&self, id: TopicIdPartition) -> Option<Offset> {
        match self
            .image
            .mirrors
            .topic(id.topic_id)?
            .replacement(id.partition)
        {
            Some(Replacement::Filling(end)) => Some(end),
            _ => self.partitions.get(&id)?.committed_end,
        }
    }

    /// Returns the report on a partition's fetches. During a second copy, they are those of its side topic.
    pub(super) fn fetch_report(&self, id: TopicIdPartition) -> Option<&PartitionReport> {
        let own = self.partitions.get(&id);
        let copy = self
            .second_copy(id)
            .filter(|_| own.is_some_and(|it| it.error.is_none()));
        copy.and_then(|(_, copy)| self.partitions.get(&copy))
            .or(own)
    }

    /// Returns the side topic into which a partition's source is being copied.
    fn second_copy(&self, id: TopicIdPartition) -> Option<(&MirroredTopic, TopicIdPartition)> {
        let stage = self
            .image
            .mirrors
            .topic(id.topic_id)?
            .replacement(id.partition)?;
        self.image
            .second_copy_partition(id)
            .filter(|_| stage == Replacement::Copying)
    }

    /// Returns the time of the cut at which all the topics `ids` can fail over.
    pub(super) fn consistent_at(&self, mirror: &Mirror, ids: &[TopicId]) -> Option<Timestamp> {
        let mut latest = self.syncs.get(&mirror.name).and_then(|sync| sync.cut_at);
        for id in ids {
            let point = self
                .image
                .mirrors
                .topic(*id)?
                .point
                .as_ref()
                .filter(|point| point.is_complete)?;
            latest = latest.max(Some(point.taken_at));
        }
        latest.filter(|_| !ids.is_empty())
    }

    pub(super) fn mirror_status(&self, mirror: &Mirror) -> MirrorStatus {
        let mut status = self.copy_status(mirror);
        if status.state.is_writable() {
            return status;
        }
        let sync = self.syncs.get(&mirror.name);
        let mut recorded: BTreeSet<&String> = mirror.skipped_topics.iter().collect();
        for topic in &status.skipped_topics {
            recorded.remove(&topic.name);
        }
        let reason = "it could not be copied when the source last responded";
        status
            .skipped_topics
            .extend(recorded.into_iter().map(|name| SkippedTopic {
                name: name.clone(),
                reason: reason.to_owned(),
            }));
        status
            .skipped_topics
            .extend(self.deleted_copies(mirror, status.synced_at));
        status.omissions = [
            sync.map(|sync| sync.omissions.clone()).unwrap_or_default(),
            sync.map(|sync| sync.topic_omissions.clone())
                .unwrap_or_default(),
            omissions(self, mirror),
        ]
        .concat();
        status.conflicts = sync.map(|sync| sync.conflicts.clone()).unwrap_or_default();

        let copied: Vec<TopicId> = status
            .topics
            .iter()
            .filter(|topic| !topic.state.is_writable())
            .map(|topic| topic.topic_id)
            .collect();
        let is_known = |partition: &MirroredPartitionStatus| {
            self.only_broker
                .zip(partition.leader)
                .is_none_or(|(broker, leader)| broker == leader)
        };
        let now = self.now;
        let mut readiness = assess(&status, is_known, self.consistent_at(mirror, &copied), now);
        if self.only_broker.is_none()
            || self.only_broker == syncing_broker(&self.image, &mirror.name)
        {
            assess_sync(
                &mut readiness,
                &status,
                sync.is_some_and(|it| it.lacks_positions),
                now,
            );
        }
        status.failover = Some(readiness);
        status
    }

    /// Returns the topics that were deleted here after the latest sync, which would have created them again.
    fn deleted_copies(&self, mirror: &Mirror, synced_at: Option<Timestamp>) -> Vec<SkippedTopic> {
        let links = self
            .image
            .mirrors
            .topics_of(&mirror.name)
            .map(|topic| &topic.link);
        let deleted = links.filter(|link| {
            let deleted_at = self
                .image
                .deleted_topics
                .get(link.topic_id)
                .map(|deleted| deleted.deletion.deleted_at);
            !link.phase.is_writable()
                && deleted_at > synced_at
                && self.image.topics.by_name(&link.name).is_none()
        });
        let reason = "it was deleted here, and has not been copied again; `trimaran topic undelete` restores it";
        deleted
            .map(|link| SkippedTopic {
                name: link.name.to_string(),
                reason: reason.to_owned(),
            })
            .collect()
    }

    fn copy_status(&self, mirror: &Mirror) -> MirrorStatus {
        let topics = self.image.mirrored_topics(&mirror.name);
        let mut topics: Vec<_> = topics
            .map(|topic| self.topic_status(mirror, topic))
            .collect();
        topics.sort_by(|left, right| left.name.cmp(&right.name));
        let read_only = || topics.iter().filter(|topic| !topic.state.is_writable());
        let sync = self.syncs.get(&mirror.name);
        let own_state = match mirror.adds_topics {
            _ if mirror.is_paused => MirrorState::Paused,
            true if topics.is_empty() => MirrorState::Mirroring,
            _ => MirrorState::Promoted,
        };
        // Before the first sync, the source may have topics that are missing here.
        let is_known = !topics.is_empty()
            || !mirror.adds_topics
            || sync.is_some_and(|sync| sync.errors.is_empty());
        MirrorStatus {
            name: mirror.name.clone(),
            source: mirror.source.clone(),
            source_cluster_id: mirror.source_cluster_id.clone(),
            options: mirror.scope.clone().into(),
            state: topics
                .iter()
                .map(|topic| topic.state)
                .fold(own_state, Ord::min),
            lag_records: read_only()
                .map(|topic| topic.lag_records)
                .sum::<Option<u64>>()
                .filter(|_| is_known),
            lag_ms: largest(read_only().map(|topic| topic.lag_ms)).filter(|_| is_known),
            synced_at: sync.and_then(|sync| sync.synced_at),
            errors: sync.map(|sync| sync.errors.clone()).unwrap_or_default(),
            skipped_topics: sync
                .map(|sync| sync.skipped_topics.clone())
                .unwrap_or_default(),
            topics,
            omissions: Vec::new(),
            conflicts: Vec::new(),
            failover: None,
        }
    }

    pub(super) fn topic_status(
        &self,
        mirror: &Mirror,
        (mirrored, topic): LiveTopic<'_>,
    ) -> MirroredTopicStatus {
        let partitions = topic
            .partitions()
            .map(|(index, state)| self.partition_status(mirror, mirrored, index, state.leader));
        let partitions: Vec<_> = partitions.collect();
        let cuts = topic
            .partitions()
            .filter_map(|(index, _)| mirrored.partition(index).cut);
        let diverged_records = cuts.map(|cut| cut.saved_records).sum();
        MirroredTopicStatus {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            source_topic_id: mirrored.link.source_topic_id,
            state: partitions
                .iter()
                .map(|partition| partition.state)
                .fold(MirrorState::Promoted, Ord::min),
            partition_count: partitions.len(),
            lag_records: partitions
                .iter()
                .map(|partition| partition.lag_records)
                .sum(),
            lag_ms: largest(partitions.iter().map(|partition| partition.lag_ms)),
            diverged_records,
            diverged_topic: (diverged_records > 0).then(|| diverged_topic(&mirrored.link)),
            purged_records: partitions
                .iter()
                .map(|partition| partition.purged_records)
                .sum(),
            fence: recorded_fence(&mirrored.link)
                .map(|fence| fence.iter().map(ToString::to_string).collect()),
            partitions,
        }
    }

    fn rejoin(&self, id: TopicIdPartition) -> Option<RejoinStatus> {
        let origin = self.image.topics.get(id.topic_id)?.origin.as_ref()?;
        let (epoch, offset) = origin.partitions.get(id.partition.0 as usize)?.own_rejoin?;
        Some(RejoinStatus {
            leader_epoch: epoch.0,
            offset,
        })
    }

    fn partition_status(
        &self,
        mirror: &Mirror,
        topic: &MirroredTopic,
        partition: PartitionIndex,
        leader: Option<BrokerId>,
    ) -> MirroredPartitionStatus {
        let stored = topic.partition(partition);
        let phase = topic.link.phase;
        let topic_id = topic.link.topic_id;
        let id = TopicIdPartition {
            topic_id,
            partition,
        };
        let report = self.fetch_report(id);
        let is_copied_again = topic.replacement(partition).is_some()
            || (self.hole(id).is_some() && !mirror.scope.keep_deleted_records);
        let fetched = self
            .second_copy(id)
            .map_or(stored, |(side, _)| side.partition(partition));
        let (state, problem) =
            state_of(&topic.link, fetched.stop.as_ref(), mirror.is_paused, report);
        let blocker = self
            .blocked_topics
            .get(&topic.link.topic_id)
            .filter(|_| topic.link.awaits_groups());
        let problem = blocker.cloned().or(problem);
        let mut source_end = report.and_then(|report| report.source_end);
        let mut current_end = report
            .and_then(|report| report.current_source_end)
            .filter(|_| state == MirrorState::Mirroring);
        if phase.is_writable()
            && let Some(sync) = self.syncs.get(&mirror.name)
        {
            let ends = sync.source_ends.get(topic.link.name.as_str());
            current_end = ends.and_then(|ends| *ends.get(partition.0 as usize)?);
            source_end = current_end.zip(sync.source_seen_at).or(source_end);
        }
        let mirrored_end = stored
            .end
            .as_ref()
            .map(|end| end.offset)
            .or(self.kept_end(id));
        let fetched_end = report
            .filter(|_| is_copied_again)
            .map_or(mirrored_end, |it| it.committed_end);
        // A second copy lags until it has replaced the first.
        let lag_records = current_end.zip(fetched_end).map(|(source, end)| {
            source
                .distance_from(end)
                .max(is_copied_again.into())
                .unsigned_abs()
        });
        let saved_tail = stored
            .saved_tail
            .as_ref()
            .filter(|_| topic.link.rewind.is_some());
        MirroredPartitionStatus {
            partition,
            leader,
            state,
            mirrored_end,
            mirrored_start: stored.end.as_ref().and_then(|end| end.start),
            mirrored_crc: stored.end.as_ref().and_then(|end| end.last_crc),
            rejoin: self.rejoin(id),
            purged_records: stored.purged_records.unwrap_or(0),
            source_end: source_end.map(|(end, _)| end),
            source_seen_at: source_end.map(|(_, at)| at),
            lag_records,
            lag_ms: match lag_records {
                _ if phase.is_writable() => None,
                Some(0) => Some(0),
                _ => report.and_then(|report| report.behind_ms),
            },
            is_copied_again,
            problem,
            aborted_transactions: stored
                .end
                .as_ref()
                .map(open_transactions)
                .unwrap_or_default(),
            saved_tail: saved_tail.map(|tail| SavedTailStatus {
                end_offset: tail.end.offset,
                last_crc: tail.last_crc,
                open_transactions: open_transactions(&tail.end),
            }),
        }
    }
}

fn open_transactions(end: &CopyEnd) -> Vec<OpenTransaction> {
    let open = end.open_transactions.iter();
    open.map(|&(id, first_offset)| OpenTransaction {
        producer_id: id.0,
        first_offset,
    })
    .collect()
}

/// Returns a partition's state, and what keeps it from making progress.
fn state_of(
    link: &MirrorTopic,
    stop: Option<&MirrorStop>,
    is_paused: bool,
    report: Option<&PartitionReport>,
) -> (MirrorState, Option<String>) {
    let problem = match report {
        None => Some("its leader in this cluster has not reported on it".to_owned()),
        Some(report) => report.error.clone().or_else(|| {
            let seconds = report.idle_ms / 1_000;
            (report.idle_ms > FRESH_MS).then(|| format!("nothing has been fetched for {seconds} s"))
        }),
    };
    match (link.phase, stop) {
        (MirrorPhase::Promoted, _) => (MirrorState::Promoted, None),
        (MirrorPhase::FailedOver, _) => (MirrorState::FailedOver, None),
        _ if link.awaits_groups() => (
            MirrorState::Promoting,
            problem.or_else(|| Some("its records and groups are returning to the cut".to_owned())),
        ),
        (MirrorPhase::Promoting | MirrorPhase::FailingOver, _) => (MirrorState::Promoting, problem),
        (MirrorPhase::Reversing, _) => (MirrorState::Reversing, problem),
        (MirrorPhase::Mirroring, Some(stop)) => {
            (MirrorState::Stopped, Some(explain_stop(link, stop)))
        }
        _ if is_paused => (MirrorState::Paused, None),
        _ if problem.is_some() => (MirrorState::Retrying, problem),
        _ => (MirrorState::Mirroring, None),
    }
}

/// Returns why a partition has stopped, and what an operator can do.
pub(super) fn explain_stop(link: &MirrorTopic, stop: &MirrorStop) -> String {
    let cause = &stop.cause;
    let selection = format!("{} --topics {}", link.mirror, link.name);
    let remedy = match stop.is_skippable {
        true => format!(
            "to accept that and continue, run `trimaran mirror resume {selection} --accept-loss`"
        ),
        false => format!(
            "to keep the records that only this cluster may have, run `trimaran mirror failover {selection}`"
        ),
    };
    format!(
        "{cause}; {remedy}; to give up the records here and copy the topic again, delete it here"
    )
}

/// Returns the largest value, or `None` if one is unknown.
pub(super) fn largest(mut values: impl Iterator<Item = Option<u64>>) -> Option<u64> {
    values.try_fold(0, |max: u64, value| Some(max.max(value?)))
}
