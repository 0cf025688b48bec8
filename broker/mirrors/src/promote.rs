//! Executes a [`PromotionAttempt`], which makes mirrored topics writable and omits no committed record (P-MIRROR).

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::BoxFuture;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};
use trimaran_api::controller::MirrorChange;
use trimaran_api::rest::mirrors::{
    MirroredTopicStatus, OffsetConflict, PromoteMirrorRequest, Promotion, SkippedTopic,
};
use trimaran_broker_ops::{OpError, OpResult, RequestContext};
use trimaran_metadata::record::{Mirror, MirrorPhase, MirrorTopic};
use trimaran_mirror::rules::promotion::{Action, Event, PromotionAttempt, PromotionFacts};
use trimaran_mirror::rules::selection::Selection;
use trimaran_mirror::source::{Boundary, Source, SourceCluster};
use trimaran_recovery::position::Precedence;
use trimaran_types::{Offset, PartitionIndex, TopicId, TopicIdPartition};

use super::equality::Comparison;
use super::fence::Fence;
use super::group_offsets::{CopiedGroups, GroupMemory, SourceGroups};
use super::group_operations::Stage;
use super::schemas::SchemaMirror;
use super::status::{SyncReport, explain_stop};
use super::sync::SyncState;
use super::{MirrorOps, conflict, invalid, select, source_of, to_completion};

const QUIET_MS_DEFAULT: u32 = 2_000;
const TIMEOUT_MS_DEFAULT: u32 = 60_000;
const TIMEOUT_MS_MAX: u32 = 600_000;

/// How long a response waits for the leaders to seal their logs.
const SEAL_TIMEOUT: Duration = Duration::from_secs(15);

/// The state of the actions of one promotion.
struct Promoter<'a> {
    ops: &'a MirrorOps,
    mirror: &'a Mirror,
    request: &'a PromoteMirrorRequest,
    source: Source,
    sync: SyncState,
    schemas: Option<SchemaMirror>,
    /// The topics that are still being copied, and their metadata in the source.
    topics: Vec<MirrorTopic>,
    cluster: SourceCluster,
    /// The source's groups at the latest copy, and what became of them.
    groups: SourceGroups,
    copied: CopiedGroups,
    warnings: Vec<String>,
}

impl MirrorOps {
    /// Makes topics writable once the source is quiet, and this cluster has committed all its records
    /// and group offsets.
    ///
    /// # Errors
    /// Fails without a change if the source is still written to, or something is missing in time.
    pub fn promote_mirror<'a>(
        &'a self,
        context: &'a RequestContext,
        name: &'a str,
        request: PromoteMirrorRequest,
    ) -> BoxFuture<'a, OpResult<Promotion>> {
        Box::pin(async move {
            let ops = self.clone();
            let context = context.clone();
            let name = name.to_owned();
            // A client that disconnects must not leave a fence without a promotion.
            to_completion(async move {
                let details = json!({ "mirror": name, "request": request });
                ops.administer(
                    &context,
                    "promote_mirror",
                    details,
                    ops.promote(&context, &name, &request),
                )
                .await
            })
            .await
        })
    }

    async fn promote(
        &self,
        context: &RequestContext,
        name: &str,
        request: &PromoteMirrorRequest,
    ) -> OpResult<Promotion> {
        let mirror = self.mirror(name)?;
        if request.timeout_ms.max(request.quiet_ms) > Some(TIMEOUT_MS_MAX) {
            return Err(invalid(format!(
                "quiet_ms and timeout_ms may be {TIMEOUT_MS_MAX} at most"
            )));
        }
        if mirror.is_paused {
            return Err(conflict(format!(
                "mirror '{name}' is paused; resume it first, or fail over"
            )));
        }
        let mut promoter = Promoter {
            ops: self,
            mirror: &mirror,
            request,
            source: source_of(&mirror).await?,
            sync: SyncState::default(),
            schemas: None,
            topics: Vec::new(),
            cluster: SourceCluster::default(),
            groups: SourceGroups::default(),
            copied: CopiedGroups::default(),
            warnings: Vec::new(),
        };
        if !request.dry_run {
            Box::pin(promoter.copy_definitions()).await?;
        }
        let (selected, topics) = self.topics_to_end(name, &request.topics)?;
        let end = MirrorChange::End {
            topics: topics.iter().map(|link| link.topic_id).collect(),
            phase: MirrorPhase::Promoting,
            is_final: request.topics.is_empty(),
        };
        promoter.topics = topics;
        let mut promotion = Promotion {
            topics: Vec::new(),
            groups: Vec::new(),
            offsets_copied_at: None,
            consistent_at: None,
            warnings: Vec::new(),
        };
        if request.dry_run {
            promotion.warnings = ended_earlier(selected.len() - promoter.topics.len());
            promotion
                .warnings
                .extend(Box::pin(promoter.rehearse()).await?);
            promotion.topics = self.status(context, name).await?.topics;
            promotion
                .topics
                .retain(|topic| selected.contains(&topic.topic_id));
            return Ok(promotion);
        }
        if !promoter.topics.is_empty() {
            Box::pin(promoter.wait_until_complete()).await?;
            promotion.offsets_copied_at = Some(self.metadata.now());
        }
        self.change(context, name, end).await?;
        promotion.warnings = ended_earlier(selected.len() - promoter.topics.len());
        Box::pin(promoter.finish(&mut promotion)).await;
        promotion.topics = self.sealed_topics(&mirror, &selected).await;
        Ok(promotion)
    }

    /// Returns the ids of the selected topics, and those of them that are still being copied.
    pub(super) fn topics_to_end(
        &self,
        mirror: &str,
        patterns: &[String],
    ) -> OpResult<(Vec<TopicId>, Vec<MirrorTopic>)> {
        let image = self.metadata.image();
        let links: Vec<_> = select(&image, mirror, patterns)?
            .into_iter()
            .map(|(mirrored, _)| &mirrored.link)
            .collect();
        let pending = links
            .iter()
            .filter(|link| !link.phase.is_ending() && !link.phase.is_writable());
        Ok((
            links.iter().map(|link| link.topic_id).collect(),
            pending.copied().cloned().collect(),
        ))
    }

    /// Waits for a while until the topics are writable, and returns their status.
    pub(super) async fn sealed_topics(
        &self,
        mirror: &Mirror,
        ids: &[TopicId],
    ) -> Vec<MirroredTopicStatus> {
        let mut images = self.metadata.images();
        let sealed = images.wait_for(|image| {
            ids.iter()
                .all(|id| image.mirrors.read_only_phase(*id).is_none())
        });
        let _ = timeout(SEAL_TIMEOUT, sealed).await;
        let facts = self.facts().await;
        let topics = ids.iter().filter_map(|id| {
            facts
                .image
                .mirrors
                .topic(*id)
                .zip(facts.image.topics.get(*id))
        });
        topics
            .map(|topic| facts.topic_status(mirror, topic))
            .collect()
    }
}

impl Promoter<'_> {
    /// Brings the topics, their settings and the access rules up to date.
    async fn copy_definitions(&mut self) -> OpResult<()> {
        let Self {
            ops,
            mirror,
            source,
            sync,
            ..
        } = self;
        if mirror.is_active_standby() {
            Box::pin(ops.confirm_history(mirror, source, &mut sync.catalog)).await?;
        }
        let cluster = source.describe(None).await?;
        let skipped = Box::pin(ops.sync_topics(mirror, source, &cluster))
            .await?
            .skipped;
        if let Some(first) = skipped.first().filter(|_| self.request.topics.is_empty()) {
            return Err(not_mirrored(first));
        }
        if !mirror.adds_topics {
            return Ok(());
        }
        Box::pin(ops.protect_schema_ids(mirror, source, sync)).await?;
        let mut report = SyncReport::default();
        if mirror.is_active_standby() {
            Box::pin(ops.follow_catalog(mirror, source, &mut sync.catalog, &mut report)).await?;
        } else {
            report.errors = Box::pin(ops.sync_access(mirror, source)).await;
        }
        report
            .errors
            .pop()
            .map_or(Ok(()), |error| Err(conflict(error)))
    }

    /// Checks what can be checked without a change, and returns the warnings.
    async fn rehearse(&mut self) -> OpResult<Vec<String>> {
        let status = self.ops.facts().await.mirror_status(self.mirror);
        if let Some(first) = status
            .skipped_topics
            .first()
            .filter(|_| self.request.topics.is_empty())
        {
            return Err(not_mirrored(first));
        }
        if self.topics.is_empty() {
            return Ok(Vec::new());
        }
        if let Some(error) = status.errors.first() {
            return Err(conflict(error));
        }
        if self.request.fence_source {
            // The source may still be written to, because there is no fence yet.
            if let Event::Failed(cause) = Box::pin(self.observe()).await? {
                return Err(conflict(cause));
            }
        } else {
            Box::pin(self.wait_until_complete()).await?;
        }
        let mut warnings = Vec::new();
        warnings.extend(
            status
                .omissions
                .iter()
                .map(|item| format!("not copied: {item}")),
        );
        if self.mirror.scope.standby && !self.request.keep_local_offsets {
            Box::pin(self.read_groups()).await?;
            warnings.extend(Box::pin(self.ops.waiting_members(&self.groups.groups)).await);
        }
        Ok(warnings)
    }

    /// Executes the attempt's actions, until it commits or rejects.
    async fn wait_until_complete(&mut self) -> OpResult<()> {
        if !self.request.dry_run {
            self.schemas = Box::pin(SchemaMirror::prepare(&self.ops.schemas, self.mirror)).await?;
        }
        let topics = self.topics.clone();
        let mut fence = Fence::new(self.ops, self.mirror, &topics);
        let mut comparison = Comparison::new(
            self.ops,
            self.mirror,
            &topics,
            self.request.topics.is_empty(),
        );
        let quiet = Duration::from_millis(self.request.quiet_ms.unwrap_or(QUIET_MS_DEFAULT).into());
        let limit =
            Duration::from_millis(self.request.timeout_ms.unwrap_or(TIMEOUT_MS_DEFAULT).into());
        let started = Instant::now();
        let (mut attempt, mut action) =
            PromotionAttempt::start(self.request.fence_source, quiet, limit);
        loop {
            let event = match action {
                Action::Fence => Box::pin(fence.create(&mut self.source))
                    .await
                    .map(|()| Event::Done),
                Action::Observe(delay) => {
                    sleep(delay).await;
                    Box::pin(self.observe()).await
                }
                Action::Complete if self.request.dry_run => return Ok(()),
                Action::Complete => {
                    Box::pin(self.complete(&mut comparison, started + quiet + limit)).await
                }
                Action::Commit => return Ok(()),
                Action::Reject(mut cause) => {
                    if let Err(error) = Box::pin(fence.remove(&mut self.source)).await {
                        cause += &format!(
                            "; the ACLs that deny writing to the source may remain, because {error}"
                        );
                    }
                    return Err(conflict(cause));
                }
            };
            action = attempt.on_event(
                event.unwrap_or_else(|error| Event::Delayed(error.message)),
                started.elapsed(),
            );
        }
    }

    /// Returns why a topic can never be promoted as it is.
    fn lasting_obstacle(&self) -> Option<String> {
        let image = self.ops.metadata.image();
        self.topics
            .iter()
            .find_map(|MirrorTopic { topic_id, name, .. }| {
                let Some((mirrored, topic)) = image
                    .mirrors
                    .topic(*topic_id)
                    .zip(image.topics.get(*topic_id))
                else {
                    return Some(format!("topic {name} has been deleted"));
                };
                let (index, stop) = topic.partitions().find_map(|(index, _)| {
                    Some((index, mirrored.partition(index).stop.as_ref()?))
                })?;
                Some(format!(
                    "partition {name}-{index} has stopped: {}",
                    explain_stop(&mirrored.link, stop)
                ))
            })
    }

    /// Reads this cluster first and the source's ends last, so that no stale value hides a record.
    async fn observe(&mut self) -> OpResult<Event> {
        if let Some(cause) = self.lasting_obstacle() {
            return Ok(Event::Failed(cause));
        }
        let local = self.ops.facts().await;
        let names: Vec<&str> = self.topics.iter().map(|link| link.name.as_str()).collect();
        self.cluster = self.source.describe(Some(&names)).await?;
        let stable = self.source.offsets(&self.cluster, Boundary::Stable).await;
        let ends = self.source.offsets(&self.cluster, Boundary::End).await;
        let mut partitions = BTreeMap::new();
        for link in &self.topics {
            let name = link.name.as_str();
            if self
                .cluster
                .topics
                .get(name)
                .is_none_or(|topic| topic.replaces(link.source_topic_id))
                || local.image.mirrors.read_only_phase(link.topic_id)
                    == Some(MirrorPhase::Reversing)
            {
                return Err(conflict(format!(
                    "topic {name} is unavailable in the source, or is still being reversed"
                )));
            }
            let local_count = local
                .image
                .topics
                .get(link.topic_id)
                .map_or(0, |topic| topic.partition_count());
            for index in 0..local_count.max(ends[name].len()) {
                let id = TopicIdPartition {
                    topic_id: link.topic_id,
                    partition: PartitionIndex(index as u32),
                };
                let report = local.current_report(id);
                // A partition that only this cluster has must be empty.
                let of_source = |offsets: &[Option<Offset>]| {
                    offsets.get(index).copied().unwrap_or(Some(Offset::ZERO))
                };
                let facts = PromotionFacts {
                    source_end: of_source(&ends[name]),
                    source_stable: of_source(&stable[name]),
                    confirmed_end: report.and_then(|report| report.current_source_end),
                    committed_end: report.and_then(|report| report.committed_end),
                    has_hole: local.hole(id).is_some(),
                };
                partitions.insert(format!("{name}-{index}"), facts);
            }
        }
        Ok(Event::Observed(partitions))
    }

    /// Copies and compares everything but the records. The groups come last, because their copy may discard local progress.
    async fn complete(
        &mut self,
        comparison: &mut Comparison<'_>,
        deadline: Instant,
    ) -> OpResult<Event> {
        Box::pin(self.copy_definitions()).await?;
        let findings = Box::pin(comparison.compare_definitions(&mut self.source)).await?;
        if let Some((subject, cause)) = findings.mismatches.first_key_value() {
            return Err(conflict(format!("{subject}: {cause}")));
        }
        self.warnings = findings
            .not_compared
            .iter()
            .map(|item| format!("not copied or compared: {item}"))
            .collect();
        if let Some(schemas) = &mut self.schemas
            && let Err(error) = Box::pin(schemas.complete(deadline)).await
        {
            return Ok(Event::Failed(error.message));
        }
        Box::pin(self.read_groups()).await?;
        self.copy_groups(Precedence::Further).await?;
        if self.request.keep_local_offsets {
            return Ok(Event::Done);
        }
        self.copy_groups(Precedence::Offered).await?;
        if let Some(group) = self
            .copied
            .moved
            .first()
            .filter(|_| self.mirror.scope.standby)
        {
            return Err(conflict(format!(
                "group {group} has members here, and cannot get the source's offsets; stop them, or pass --keep-local-offsets"
            )));
        }
        Ok(Event::Done)
    }

    async fn read_groups(&mut self) -> OpResult<()> {
        let patterns = Selection::new(&self.mirror.scope)?.groups;
        let sync = self.ops.facts().await.syncs.remove(&self.mirror.name);
        let known = sync.map(|sync| sync.groups).unwrap_or_default();
        let groups = self
            .source
            .all_groups(&self.cluster, &patterns, Some(&known))
            .await?;
        // Only a cut has the whole progress of queues, but it does not show the offsets of open transactions.
        self.groups = match self.mirror.is_active_standby()
            && groups.iter().all(|group| group.offsets.is_ok())
        {
            true => {
                SourceGroups::read(self.ops, &mut self.source, &self.cluster, self.mirror).await?
            }
            false => SourceGroups {
                groups,
                ..SourceGroups::default()
            },
        };
        Ok(())
    }

    async fn copy_groups(&mut self, precedence: Precedence) -> OpResult<()> {
        let mut copied = self
            .ops
            .copy_groups(
                self.mirror,
                &self.groups,
                (Stage::Final, precedence),
                &GroupMemory::default(),
            )
            .await;
        copied.replaced.append(&mut self.copied.replaced);
        copied.emptied.append(&mut self.copied.emptied);
        self.copied = copied;
        self.copied
            .errors
            .first()
            .map_or(Ok(()), |error| Err(conflict(error)))
    }

    /// Adds what has happened to the result.
    async fn finish(&mut self, promotion: &mut Promotion) {
        // A round of the sync that began earlier may have written older offsets, but cannot any more.
        let _ = self.copy_groups(Precedence::Further).await;
        let CopiedGroups {
            mut copied,
            mut moved,
            mut conflicts,
            emptied,
            replaced,
            errors,
            ..
        } = std::mem::take(&mut self.copied);
        // The members of these groups have joined again, at the source's offsets.
        copied.extend(moved.extract_if(.., |id| emptied.contains(id)));
        conflicts.retain(|conflict| !emptied.contains(&conflict.group));
        let warnings = &mut promotion.warnings;
        warnings.extend(
            std::collections::BTreeSet::from_iter(&emptied)
                .into_iter()
                .map(|id| removed_members(id)),
        );
        warnings.extend(errors);
        warnings.extend(moved.iter().map(|id| {
            format!("group {id} already has members here, so its offsets were not copied")
        }));
        warnings.extend(describe_conflicts(&replaced, &conflicts));
        let active = self
            .groups
            .groups
            .iter()
            .filter(|group| group.is_active && copied.contains(&group.id));
        warnings.extend(active.map(|group| format!("group {} still has members in the source; what they commit from now on is not copied", group.id)));
        if self.request.topics.is_empty()
            && let Ok((_, added)) = self.ops.topics_to_end(&self.mirror.name, &[])
        {
            warnings.extend(added.iter().map(|link| {
                format!(
                    "topic {} appeared meanwhile, and is not promoted; repeat the command",
                    link.name
                )
            }));
        }
        warnings.append(&mut self.warnings);
        promotion.groups = copied;
    }
}

fn not_mirrored(topic: &SkippedTopic) -> OpError {
    conflict(format!(
        "topic {} is selected but not mirrored: {}; exclude it from the mirror, or name the topics to promote",
        topic.name, topic.reason
    ))
}

pub(super) fn removed_members(group: &str) -> String {
    format!(
        "group {group} has members here, which are removed; running ones join again, and continue at the group's new offsets"
    )
}

/// Returns the warning for `count` selected topics that the request has not changed.
pub(super) fn ended_earlier(count: usize) -> Vec<String> {
    Vec::from_iter((count > 0).then(|| format!("{count} of the topics had stopped following the source before this request, which has not changed them")))
}

/// Describes which side each conflicting position now has.
pub(super) fn describe_conflicts(
    replaced: &[OffsetConflict],
    kept: &[OffsetConflict],
) -> Vec<String> {
    let replaced = replaced
        .iter()
        .map(|conflict| format!("{conflict}; it continues at the source's offset"));
    replaced
        .chain(
            kept.iter()
                .map(|conflict| format!("{conflict}; it keeps its offset here")),
        )
        .collect()
}
