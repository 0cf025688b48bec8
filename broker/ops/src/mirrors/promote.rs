//! Makes mirrored topics writable: by a promotion, which omits no committed record (P-MIRROR), or by a
//! failover, which needs no source.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::BoxFuture;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};
use trimaran_api::controller::MirrorChange;
use trimaran_api::rest::mirrors::{
    FailOverMirrorRequest, MirroredTopicStatus, PromoteMirrorRequest, Promotion,
};
use trimaran_broker_cluster::wall_clock;
use trimaran_metadata::record::{Mirror, MirrorPhase, MirrorTopic};
use trimaran_mirror::rules::ending::PromotionFacts;
use trimaran_mirror::rules::selection::Selection;
use trimaran_mirror::source::{Boundary, Source, SourceCluster, SourceGroup};
use trimaran_types::{KafkaError, Offset, PartitionIndex, TopicId, TopicIdPartition};

use super::fence::Fence;
use super::schemas::SchemaMirror;
use super::{MirrorOps, conflict, invalid, select, source_of};
use crate::{OpError, OpResult, RequestContext};

const QUIET_MS_DEFAULT: u32 = 2_000;
const TIMEOUT_MS_DEFAULT: u32 = 60_000;
const TIMEOUT_MS_MAX: u32 = 600_000;
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a response waits for the leaders to seal their logs.
const SEAL_TIMEOUT: Duration = Duration::from_secs(15);
/// How often a source with open transactions may change, as their markers arrive, before it counts
/// as written to.
const MARKER_CHANGES_MAX: u32 = 5;

/// One look at both clusters.
struct Observation {
    cluster: SourceCluster,
    /// The source's end of each partition that reports one.
    ends: BTreeMap<(String, usize), Offset>,
    has_open_transactions: bool,
    /// Why the topics cannot be promoted yet.
    obstacle: Option<String>,
}

/// A promotion that has not changed anything in this cluster yet.
struct Attempt<'a> {
    mirror: &'a Mirror,
    topics: Vec<MirrorTopic>,
    request: &'a PromoteMirrorRequest,
}

impl Attempt<'_> {
    /// Returns how long the source must stay unchanged, and when an attempt that starts now is refused.
    fn limits(&self) -> (Duration, Instant) {
        let millis =
            |value: Option<u32>, default| Duration::from_millis(value.unwrap_or(default).into());
        let quiet = millis(self.request.quiet_ms, QUIET_MS_DEFAULT);
        (
            quiet,
            Instant::now() + quiet + millis(self.request.timeout_ms, TIMEOUT_MS_DEFAULT),
        )
    }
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
            let (ops, context, name) = (self.clone(), context.clone(), name.to_owned());
            // A client that disconnects must not leave a fence without a promotion.
            let task = tokio::spawn(async move {
                let details = json!({ "mirror": name, "request": request });
                ops.administer(
                    &context,
                    "promote_mirror",
                    details,
                    ops.promote(&context, &name, &request),
                )
                .await
            });
            task.await
                .map_err(|error| OpError::new(KafkaError::UnknownServerError, error.to_string()))?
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
        let mut source = source_of(&mirror).await?;
        Box::pin(self.sync_before_promotion(&mirror, &mut source, request)).await?;
        let (selected, topics) = self.topics_to_end(name, &request.topics)?;
        let attempt = Attempt {
            mirror: &mirror,
            topics,
            request,
        };
        let mut fence = Fence::default();
        let groups =
            match Box::pin(self.wait_until_complete(&attempt, &mut source, &mut fence)).await {
                Ok(groups) => groups,
                Err(mut error) => {
                    if let Err(cause) = fence.remove(&mut source).await {
                        error.message += &format!(
                            "; the ACLs that deny writing to the source may remain, because {cause}"
                        );
                    }
                    return Err(error);
                }
            };
        let offsets_copied_at = Some(wall_clock::now());
        let ids = attempt.topics.iter().map(|it| it.topic_id).collect();
        self.end(
            context,
            name,
            ids,
            MirrorPhase::Promoting,
            request.topics.is_empty(),
        )
        .await?;
        // A round of the sync that began earlier may have written older offsets, but cannot any more.
        let copied = Box::pin(self.copy_offsets(&mirror, &groups, true)).await;
        let mut warnings = copied.errors;
        warnings.extend(copied.moved.iter().map(|it| {
            format!("group {it} already has members here, so its offsets were not copied")
        }));
        let active = groups
            .iter()
            .filter(|it| it.is_active && copied.copied.contains(&it.id));
        warnings.extend(active.map(|it| format!("group {} still has members in the source; what they commit from now on is not copied", it.id)));
        let topics = self.sealed_topics(&mirror, &selected).await;
        Ok(Promotion {
            topics,
            groups: copied.copied,
            offsets_copied_at,
            warnings,
        })
    }

    /// Brings the topics and the access rules up to date.
    async fn sync_before_promotion(
        &self,
        mirror: &Mirror,
        source: &mut Source,
        request: &PromoteMirrorRequest,
    ) -> OpResult<()> {
        let cluster = source.describe(None).await?;
        let skipped = self.sync_topics(mirror, source, &cluster).await?;
        if let Some(first) = skipped.first().filter(|_| request.topics.is_empty()) {
            return Err(conflict(format!(
                "topic {} is selected but not mirrored: {}; exclude it from the mirror, or name the topics to promote",
                first.name, first.reason
            )));
        }
        if mirror.adds_topics
            && let Some(error) = self.sync_access(mirror, source).await.pop()
        {
            return Err(conflict(error));
        }
        Ok(())
    }

    /// Returns the ids of the selected topics, and those of them that are still being copied.
    fn topics_to_end(
        &self,
        mirror: &str,
        patterns: &[String],
    ) -> OpResult<(Vec<TopicId>, Vec<MirrorTopic>)> {
        let image = self.metadata.image();
        let links: Vec<_> = select(&image, mirror, patterns)?
            .into_iter()
            .map(|(it, _)| &it.link)
            .collect();
        let pending = links
            .iter()
            .filter(|it| !it.phase.is_ending() && !it.phase.is_writable());
        Ok((
            links.iter().map(|it| it.topic_id).collect(),
            pending.copied().cloned().collect(),
        ))
    }

    /// Waits until the source is quiet and everything is here. Returns the source's groups, whose
    /// offsets it has copied before its last look at the source.
    async fn wait_until_complete(
        &self,
        attempt: &Attempt<'_>,
        source: &mut Source,
        fence: &mut Fence,
    ) -> OpResult<Vec<SourceGroup>> {
        let (request, topics) = (attempt.request, &attempt.topics);
        if topics.is_empty() {
            return Ok(Vec::new());
        }
        let mut schemas = Box::pin(SchemaMirror::prepare(&self.schemas, attempt.mirror)).await?;
        let names: Vec<&str> = topics.iter().map(|it| it.name.as_str()).collect();
        if request.fence_source {
            fence.create(source, &names).await?;
        }
        let (quiet, deadline) = attempt.limits();
        let (mut known_ends, mut changed_at, mut groups) = (BTreeMap::new(), Instant::now(), None);
        let (mut changes, mut changes_max, mut last_change) = (0, 0, None);
        loop {
            self.reject_stopped(attempt)?;
            let started = Instant::now();
            let obstacle = match Box::pin(self.observe(attempt, source, &names)).await {
                Ok(seen) => {
                    if let Some(((topic, index), _)) = (seen.ends.iter())
                        .find(|(key, end)| known_ends.get(*key).is_some_and(|it| it != *end))
                    {
                        changes += 1;
                        last_change = Some(format!(
                            "the source's partition {topic}-{index} is still written to; stop its producers"
                        ));
                    }
                    if (seen.ends.iter()).any(|(key, end)| known_ends.get(key) != Some(end)) {
                        (changed_at, groups) = (Instant::now(), None);
                    }
                    known_ends.extend(seen.ends);
                    if seen.has_open_transactions {
                        changes_max = MARKER_CHANGES_MAX;
                    }
                    let is_quiet = started >= changed_at + quiet;
                    if changes > changes_max && !request.fence_source {
                        return Err(conflict(last_change.unwrap_or_default()));
                    }
                    match (seen.obstacle, groups.take()) {
                        (None, Some(groups)) => return Ok(groups),
                        (None, None) if is_quiet => {
                            if let Some(schemas) = &mut schemas {
                                Box::pin(schemas.complete(deadline)).await?;
                            }
                            let copying = self.copy_final_offsets(attempt, source, &seen.cluster);
                            match Box::pin(copying).await {
                                Ok(copied) => {
                                    groups = Some(copied);
                                    continue;
                                }
                                Err(error) => Some(error.message),
                            }
                        }
                        (obstacle, _) => last_change.clone().filter(|_| !is_quiet).or(obstacle),
                    }
                }
                Err(error) => Some(error.message),
            };
            if let Some(obstacle) = obstacle.filter(|_| Instant::now() >= deadline) {
                return Err(conflict(format!("nothing was promoted: {obstacle}")));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn reject_stopped(&self, attempt: &Attempt<'_>) -> OpResult<()> {
        let image = self.metadata.image();
        for MirrorTopic { topic_id, name, .. } in &attempt.topics {
            let found = image
                .mirrors
                .topic(*topic_id)
                .zip(image.topics.get(*topic_id));
            let (mirrored, topic) =
                found.ok_or_else(|| conflict(format!("topic {name} has been deleted")))?;
            if let Some((index, stop)) = topic
                .partitions()
                .find_map(|(it, _)| Some((it, mirrored.partition(it).stop.as_ref()?)))
            {
                return Err(conflict(format!(
                    "partition {name}-{index} has stopped: {}",
                    super::status::explain_stop(&mirrored.link, stop)
                )));
            }
        }
        Ok(())
    }

    /// Reads this cluster first and the source's ends last, so that no stale value hides a record.
    async fn observe(
        &self,
        attempt: &Attempt<'_>,
        source: &mut Source,
        names: &[&str],
    ) -> OpResult<Observation> {
        let local = self.facts().await;
        let cluster = source.describe(Some(names)).await?;
        let stable = source.offsets(&cluster, Boundary::Stable).await;
        let ends = source.offsets(&cluster, Boundary::End).await;
        let mut seen = Observation {
            cluster,
            ends: BTreeMap::new(),
            has_open_transactions: false,
            obstacle: None,
        };
        for link in &attempt.topics {
            let name = link.name.as_str();
            let source_topic = seen
                .cluster
                .topics
                .get(name)
                .filter(|it| !it.replaces(link.source_topic_id));
            if source_topic.is_none()
                || local.image.mirrors.read_only_phase(link.topic_id)
                    == Some(MirrorPhase::Reversing)
            {
                seen.obstacle = Some(format!(
                    "topic {name} is unavailable in the source, or is still being reversed"
                ));
                continue;
            }
            let local_count = local
                .image
                .topics
                .get(link.topic_id)
                .map_or(0, |it| it.partition_count());
            for index in 0..local_count.max(ends[name].len()) {
                let partition = PartitionIndex(index as u32);
                let report = local.partitions.get(&TopicIdPartition {
                    topic_id: link.topic_id,
                    partition,
                });
                // A partition that only this cluster has must be empty.
                let of_source = |offsets: &[Option<Offset>]| {
                    offsets.get(index).copied().unwrap_or(Some(Offset::ZERO))
                };
                let facts = PromotionFacts {
                    source_end: of_source(&ends[name]),
                    source_stable: of_source(&stable[name]),
                    confirmed_end: report.and_then(|it| it.current_source_end),
                    committed_end: report.and_then(|it| it.committed_end),
                };
                seen.ends
                    .extend(facts.source_end.map(|end| ((name.to_owned(), index), end)));
                seen.has_open_transactions |=
                    facts.source_stable.is_some() && facts.source_stable < facts.source_end;
                seen.obstacle = seen
                    .obstacle
                    .or_else(|| Some(format!("in {name}-{index}, {}", facts.obstacle()?)));
            }
        }
        Ok(seen)
    }

    async fn copy_final_offsets(
        &self,
        attempt: &Attempt<'_>,
        source: &mut Source,
        cluster: &SourceCluster,
    ) -> OpResult<Vec<SourceGroup>> {
        let patterns = Selection::new(&attempt.mirror.scope)?.groups;
        let sync = self.facts().await.syncs.remove(&attempt.mirror.name);
        let known = sync.map(|it| it.groups).unwrap_or_default();
        let groups = source.final_groups(cluster, &patterns, &known).await?;
        match self
            .copy_offsets(attempt.mirror, &groups, true)
            .await
            .errors
            .pop()
        {
            Some(error) => Err(conflict(error)),
            None => Ok(groups),
        }
    }

    /// Makes topics writable with what they have, and aborts their open transactions.
    ///
    /// # Errors
    /// Fails if the mirror does not exist, or a topic is still being reversed.
    pub fn fail_over_mirror<'a>(
        &'a self,
        context: &'a RequestContext,
        name: &'a str,
        request: FailOverMirrorRequest,
    ) -> BoxFuture<'a, OpResult<Promotion>> {
        Box::pin(async move {
            let details = json!({ "mirror": name, "request": request });
            self.administer(context, "fail_over_mirror", details, async {
                let mirror = self.mirror(name)?;
                let before = self.facts().await.mirror_status(&mirror);
                let (selected, _) = self.topics_to_end(name, &request.topics)?;
                self.end(
                    context,
                    name,
                    selected.clone(),
                    MirrorPhase::FailingOver,
                    request.topics.is_empty(),
                )
                .await?;
                let mut topics = self.sealed_topics(&mirror, &selected).await;
                let earlier: BTreeMap<_, _> =
                    before.topics.iter().map(|it| (it.topic_id, it)).collect();
                for (topic, earlier) in topics
                    .iter_mut()
                    .filter_map(|it| earlier.get(&it.topic_id).map(|earlier| (it, earlier)))
                {
                    topic.lag_ms = earlier.lag_ms;
                    topic
                        .partitions
                        .iter_mut()
                        .zip(&earlier.partitions)
                        .for_each(|(it, earlier)| it.lag_ms = earlier.lag_ms);
                }
                let skipped = before
                    .skipped_topics
                    .iter()
                    .map(|it| format!("topic {} was not copied: {}", it.name, it.reason));
                let warnings = losses(&topics).into_iter().chain(skipped).collect();
                Ok(Promotion {
                    topics,
                    groups: Vec::new(),
                    offsets_copied_at: before.synced_at,
                    warnings,
                })
            })
            .await
        })
    }

    async fn end(
        &self,
        context: &RequestContext,
        mirror: &str,
        topics: Vec<TopicId>,
        phase: MirrorPhase,
        is_final: bool,
    ) -> OpResult<()> {
        self.change(
            context,
            mirror,
            MirrorChange::End {
                topics,
                phase,
                is_final,
            },
        )
        .await
    }

    /// Waits for a while until the topics are writable, and returns their status.
    async fn sealed_topics(&self, mirror: &Mirror, ids: &[TopicId]) -> Vec<MirroredTopicStatus> {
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

/// Describes what the topics may lack after a failover.
fn losses(topics: &[MirroredTopicStatus]) -> Vec<String> {
    let partitions = || topics.iter().flat_map(|topic| &topic.partitions);
    let missing =
        partitions().filter_map(|it| Some(it.source_end?.distance_from(it.mirrored_end?).max(0)));
    let (missing, unseen) = (
        missing.sum::<i64>(),
        partitions().filter(|it| it.source_end.is_none()).count(),
    );
    let aborted: usize = partitions().map(|it| it.aborted_transactions.len()).sum();
    let since = partitions()
        .filter_map(|it| it.source_seen_at)
        .min()
        .map(wall_clock::to_rfc3339);
    let warnings = [
        (missing > 0).then(|| format!("{missing} offsets that the source is known to have are missing")),
        since.map(|time| format!("whatever the source received after {time} may be missing")),
        (unseen > 0).then(|| format!("what is missing in {unseen} partitions is unknown, because their leaders have not seen the source")),
        (aborted > 0).then(|| format!("{aborted} open transactions were aborted; one may be committed in other partitions")),
    ];
    warnings.into_iter().flatten().collect()
}
