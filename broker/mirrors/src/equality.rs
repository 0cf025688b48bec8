//! [`Comparison`]: compares everything of a mirror but its records with the source. It changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Instant, sleep};
use trimaran_broker_ops::fan_out::join_changes;
use trimaran_broker_ops::groups::parse_group_id_allowing_empty;
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_metadata::record::{GroupPosition, Mirror, MirrorPhase, MirrorTopic};
use trimaran_mirror::rules::catalog::Deviation;
use trimaran_mirror::rules::selection::Selection;
use trimaran_mirror::source::{Boundary, Source, SourceCluster, SourceOffsets};
use trimaran_types::{KafkaError, Offset, PartitionIndex, TopicIdPartition};

use super::group_offsets::SourceGroups;
use super::log_starts::find_short_logs;
use super::readiness::omissions;
use super::schemas::SchemaMirror;
use super::standby::SourceCatalog;
use super::status::{StatusFacts, explain_stop};
use super::sync::{TopicPlan, link_of, plan_topics};
use super::{INTERNAL_TIMEOUT, LiveTopic, MirrorOps};

/// How long a difference may last while the mirror is copying it.
const PATIENCE: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The most names in one entry of the findings.
const NAMES_MAX: usize = 10;

/// The result of a comparison.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// How each item differs.
    pub mismatches: BTreeMap<String, String>,
    pub not_compared: Vec<String>,
    /// Whether only an operator can remove one of the differences.
    needs_operator: bool,
}

impl Findings {
    pub(super) fn add(&mut self, subject: String, cause: impl Into<String>) {
        self.mismatches.insert(subject, cause.into());
    }

    /// Notes the `items` that are not compared, if there are any.
    fn omit(&mut self, description: &str, items: impl IntoIterator<Item = impl ToString>) {
        let mut items = items.into_iter();
        let mut names: Vec<String> = items
            .by_ref()
            .take(NAMES_MAX)
            .map(|item| item.to_string())
            .collect();
        if let more @ 1.. = items.count() {
            names.push(format!("and {more} more"));
        }
        if !names.is_empty() {
            self.not_compared
                .push(format!("{description}: {}", names.join("; ")));
        }
    }
}

/// A group, a topic and a partition.
type PositionKey = (String, String, PartitionIndex);

/// A comparison that can be repeated while the source changes.
pub(super) struct Comparison<'a> {
    ops: &'a MirrorOps,
    mirror: &'a Mirror,
    /// The read-only topics to compare.
    names: BTreeSet<&'a str>,
    /// Whether the source's other selected topics must be here too.
    is_whole: bool,
    /// The source's metadata of those topics.
    cluster: SourceCluster,
    /// The source's log start and end offsets when they were first read. The copies must reach them.
    targets: BTreeMap<(String, usize), (Offset, Offset)>,
    /// The offsets on both sides when each was first read.
    first_positions: BTreeMap<PositionKey, (Option<Offset>, Option<Offset>)>,
    /// The number of offsets that each queue had finished in the source then.
    first_finished: BTreeMap<PositionKey, i64>,
    catalog: SourceCatalog,
}

impl<'a> Comparison<'a> {
    pub(super) fn new(
        ops: &'a MirrorOps,
        mirror: &'a Mirror,
        topics: &'a [MirrorTopic],
        is_whole: bool,
    ) -> Self {
        Self {
            ops,
            mirror,
            names: topics.iter().map(|link| link.name.as_str()).collect(),
            is_whole,
            cluster: SourceCluster::default(),
            targets: BTreeMap::new(),
            first_positions: BTreeMap::new(),
            first_finished: BTreeMap::new(),
            catalog: SourceCatalog::default(),
        }
    }

    /// Compares everything, and returns the differences that the mirror does not remove in time.
    pub(super) async fn compare_all(&mut self, source: &mut Source) -> OpResult<Findings> {
        let deadline = Instant::now() + PATIENCE;
        let mut schemas = SchemaMirror::new(
            &self.ops.schemas,
            &self.mirror.scope,
            self.mirror.credentials.as_ref(),
        )
        .await?;
        let mut lasting: Option<BTreeMap<String, String>> = None;
        loop {
            let mut findings = Box::pin(self.compare_definitions(source)).await?;
            Box::pin(self.compare_groups(source, &mut findings)).await?;
            if let Some(schemas) = &mut schemas {
                schemas.compare(&mut findings).await;
            }
            // An item that was equal earlier has only changed in the source since.
            findings.mismatches.retain(|subject, _| {
                lasting
                    .as_ref()
                    .is_none_or(|earlier| earlier.contains_key(subject))
            });
            if findings.mismatches.is_empty()
                || findings.needs_operator
                || self.mirror.is_paused
                || Instant::now() >= deadline
            {
                return Ok(findings);
            }
            lasting = Some(findings.mismatches);
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Compares the topics, their settings, the ends of their logs, and the access rules or the catalog.
    pub(super) async fn compare_definitions(&mut self, source: &mut Source) -> OpResult<Findings> {
        let mut findings = Findings::default();
        let facts = self.ops.facts().await;
        let mut cluster = source.describe(None).await?;
        let plan = plan_topics(
            source,
            &cluster,
            &facts.image,
            Some(self.mirror),
            &self.mirror.scope,
        )
        .await?;
        self.compare_selection(&facts, &cluster, &plan, &mut findings)?;
        cluster
            .topics
            .retain(|name, _| self.names.contains(name.as_str()));
        self.cluster = self
            .ops
            .in_phase(self.mirror, cluster, |phase| !phase.is_writable());
        let starts = source.offsets(&self.cluster, Boundary::Start).await;
        self.add_targets(&starts, source.offsets(&self.cluster, Boundary::End).await);
        for topic in facts.image.mirrored_topics(&self.mirror.name) {
            if self.names.contains(topic.1.name.as_str()) {
                self.compare_topic(&facts, topic, &plan, &mut findings);
            }
        }
        let mut expired = Vec::new();
        for log in find_short_logs(&facts, self.mirror, source, &self.cluster, &plan.copied).await {
            let cause = format!(
                "its log begins at offset {} here, and at {} in the source",
                log.missing.end, log.missing.start
            );
            match log.has_expired {
                Some(true) => expired.push(log.name),
                _ if self.mirror.scope.keep_deleted_records => findings.not_compared.push(format!(
                    "the oldest records of {}, which has its own retention: {cause}",
                    log.name
                )),
                _ => findings.add(format!("partition {}", log.name), cause),
            }
        }
        findings.omit(
            "expired records that only the source still has, in",
            expired,
        );
        if self.mirror.is_active_standby() {
            Box::pin(self.compare_catalog(source, &mut findings)).await?;
        } else if self.mirror.adds_topics {
            Box::pin(self.compare_access(source, &mut findings)).await;
        }
        findings.not_compared.extend(omissions(&facts, self.mirror));
        Ok(findings)
    }

    fn add_targets(&mut self, starts: &SourceOffsets, ends: SourceOffsets) {
        for (name, ends) in ends {
            for (index, (start, end)) in starts[&name].iter().zip(ends).enumerate() {
                if let Some(target) = start.zip(end) {
                    self.targets.entry((name.clone(), index)).or_insert(target);
                }
            }
        }
    }

    fn compare_selection(
        &self,
        facts: &StatusFacts,
        cluster: &SourceCluster,
        plan: &TopicPlan,
        findings: &mut Findings,
    ) -> OpResult<()> {
        for skipped in plan
            .skipped
            .iter()
            .filter(|topic| self.is_whole || self.names.contains(topic.name.as_str()))
        {
            findings.needs_operator = true;
            findings.add(
                format!("topic {}", skipped.name),
                format!("it is not copied: {}", skipped.reason),
            );
        }
        if !self.is_whole {
            return Ok(());
        }
        for name in plan
            .copied
            .keys()
            .filter(|name| link_of(&facts.image, self.mirror, name).is_none())
        {
            findings.add(format!("topic {name}"), Deviation::Missing.text());
        }
        let selection = Selection::new(&self.mirror.scope)?;
        let own = facts
            .image
            .topics
            .iter()
            .map(|topic| topic.name.as_str())
            .filter(|name| {
                self.mirror.scope.standby
                    && !cluster.topics.contains_key(*name)
                    && !self.names.contains(name)
                    && selection.exclusion(name, false).is_none()
            });
        findings.omit("topics that only this cluster has", own);
        Ok(())
    }

    fn compare_topic(
        &self,
        facts: &StatusFacts,
        (mirrored, topic): LiveTopic<'_>,
        plan: &TopicPlan,
        findings: &mut Findings,
    ) {
        let name = topic.name.as_str();
        let Some(original) = self.cluster.topics.get(name) else {
            findings.needs_operator = true;
            return findings.add(
                format!("topic {name}"),
                "the source does not have the topic that was copied",
            );
        };
        let counts = format!(
            "it has {} partitions here, and {} in the source",
            topic.partition_count(),
            original.leaders.len()
        );
        if topic.partition_count() < original.leaders.len() {
            findings.add(format!("topic {name}"), counts);
        } else if topic.partition_count() > original.leaders.len() {
            findings
                .not_compared
                .push(format!("the partition count of topic {name}: {counts}"));
        }
        if let Some(settings) = plan.copied.get(name) {
            let own: BTreeMap<&str, &str> = facts.image.configs.topic(&topic.name).collect();
            for (key, value) in settings.changes(&own) {
                let cause = format!(
                    "it is {} here, and {} in the source",
                    own.get(key).unwrap_or(&"unset"),
                    value.as_deref().unwrap_or("unset")
                );
                findings.add(format!("{key} of topic {name}"), cause);
            }
        }
        for (partition, _) in topic.partitions().take(original.leaders.len()) {
            let report = facts.current_report(TopicIdPartition {
                topic_id: topic.topic_id,
                partition,
            });
            let own = report.and_then(|report| Some((report.log_start, report.committed_end?)));
            let target = self.targets.get(&(name.to_owned(), partition.0 as usize));
            let cause = match (&mirrored.partition(partition).stop, own, target) {
                (Some(stop), ..) => {
                    format!("it has stopped: {}", explain_stop(&mirrored.link, stop))
                }
                _ if mirrored.link.phase == MirrorPhase::Reversing => {
                    "it is still being reversed".to_owned()
                }
                (_, None, _) => "its leader in this cluster does not respond".to_owned(),
                (_, _, None) => "its leader in the source does not respond".to_owned(),
                (_, Some((_, own)), Some((_, end))) if own < *end => {
                    format!("its log ends at offset {own} here, and at {end} in the source")
                }
                (_, Some((Some(own), _)), Some((start, _)))
                    if own < *start && !self.mirror.scope.keep_deleted_records =>
                {
                    format!("its log begins at offset {own} here, and at {start} in the source")
                }
                (_, Some((_, own)), Some((_, end)))
                    if own > *end
                        && report.is_some_and(|report| report.current_source_end < Some(own)) =>
                {
                    format!("its log ends at offset {own} here, and at {end} in the source")
                }
                _ => continue,
            };
            findings.needs_operator |= mirrored.partition(partition).stop.is_some();
            findings.add(format!("partition {name}-{partition}"), cause);
        }
    }

    async fn compare_catalog(
        &mut self,
        source: &mut Source,
        findings: &mut Findings,
    ) -> OpResult<()> {
        let plan = self
            .ops
            .plan_catalog(self.mirror, source, &mut self.catalog)
            .await?;
        for change in &plan.changes {
            findings.add(change.subject.clone(), change.deviation.text());
        }
        for (name, deviation) in &plan.unequal_users {
            findings.add(format!("user {name}"), deviation.text());
        }
        findings.mismatches.extend(plan.conflicts.iter().cloned());
        findings.not_compared.extend(self.catalog.omissions(&plan));
        Ok(())
    }

    async fn compare_access(&self, source: &mut Source, findings: &mut Findings) {
        if self.mirror.scope.copy_acls {
            match self.ops.expected_acls(self.mirror, source).await {
                Ok(expected) => {
                    let image = self.ops.metadata.image();
                    for acl in expected.iter().filter(|acl| !image.acls.contains(acl)) {
                        findings.add(format!("ACL {acl}"), Deviation::Missing.text());
                    }
                    for acl in image
                        .mirrors
                        .acls_of(&self.mirror.name)
                        .filter(|acl| image.acls.contains(acl) && !expected.contains(acl))
                    {
                        findings.add(format!("ACL {acl}"), Deviation::Extra.text());
                    }
                    findings.omit(
                        "ACLs that only this cluster has",
                        image.acls.iter().filter(|acl| !expected.contains(acl)),
                    );
                }
                Err(error) => findings.add("the source's ACLs".to_owned(), error.message),
            }
        }
        if self.mirror.scope.copy_quotas {
            match self.ops.quota_changes(source).await {
                Ok(changes) => {
                    for change in changes {
                        findings.add(
                            format!("the quota of {}", change.entity),
                            Deviation::Different.text(),
                        );
                    }
                }
                Err(error) => findings.add("the source's quotas".to_owned(), error.message),
            }
        }
    }

    async fn compare_groups(
        &mut self,
        source: &mut Source,
        findings: &mut Findings,
    ) -> OpResult<()> {
        let mut local = self.local_positions().await?;
        let own_queues = self.local_queue_progress().await;
        let groups = SourceGroups::read(self.ops, source, &self.cluster, self.mirror).await?;
        findings.not_compared.extend(groups.error);
        let mut moving = BTreeSet::new();
        for group in groups.groups {
            if let Err(error) = &group.offsets {
                findings
                    .not_compared
                    .push(format!("the offsets of group {}: {error}", group.id));
            }
            for (topic, partition, position) in group.offsets.into_iter().flatten() {
                let subject = format!("group {} in {topic}-{partition}", group.id);
                let end = self
                    .targets
                    .get(&(topic.clone(), partition.0 as usize))
                    .map(|(_, end)| *end);
                let key = (group.id.clone(), topic, partition);
                let own = local.remove(&key);
                let original = Some(position.start());
                let (first_own, first_original) = *self
                    .first_positions
                    .entry(key.clone())
                    .or_insert((own, original));
                let finished = own_queues
                    .get(&key)
                    .map(finished_count)
                    .filter(|_| own == original);
                let expected = *self
                    .first_finished
                    .entry(key)
                    .or_insert(finished_count(&position));
                if let Some(finished) =
                    finished.filter(|count| !(expected..=finished_count(&position)).contains(count))
                {
                    findings.add(
                        subject,
                        format!(
                            "it has finished {finished} offsets here, and {} in the source",
                            finished_count(&position)
                        ),
                    );
                    continue;
                }
                if own == original || own == first_original || (original > end && own == end) {
                    continue;
                }
                if own != first_own && original != first_original && own <= original {
                    moving.insert(group.id.clone());
                    continue;
                }
                let own = own.map_or_else(|| "none".to_owned(), |offset| offset.to_string());
                findings.add(
                    subject,
                    format!(
                        "its offset is {own} here, and {} in the source",
                        position.start()
                    ),
                );
            }
        }
        findings.omit("the offsets of groups that are consuming", moving);
        findings.omit(
            "the offsets that groups have only here",
            local
                .into_keys()
                .map(|(group, ..)| group)
                .collect::<BTreeSet<_>>(),
        );
        Ok(())
    }

    /// Returns the whole progress of a standby's queues.
    async fn local_queue_progress(&self) -> BTreeMap<PositionKey, GroupPosition> {
        let mut progress = BTreeMap::new();
        if !self.mirror.is_active_standby() {
            return progress;
        }
        let image = self.ops.metadata.image();
        let mut cut = Box::pin(self.ops.backup.cut_for_standby(&image, false)).await;
        for (_, topic) in image.mirrored_topics(&self.mirror.name) {
            let groups = cut
                .topics
                .remove(&topic.topic_id)
                .unwrap_or_default()
                .groups;
            for queue in groups.into_iter().filter(|group| group.is_queue) {
                progress.extend(queue.positions.into_iter().map(|(index, position)| {
                    ((queue.id.clone(), topic.name.to_string(), index), position)
                }));
            }
        }
        progress
    }

    /// Returns the first unfinished offset of each selected group in the compared topics.
    async fn local_positions(&self) -> OpResult<BTreeMap<PositionKey, Offset>> {
        let ops = self.ops;
        let mut positions = BTreeMap::new();
        let groups = BTreeSet::from_iter(ops.selected_local_groups(self.mirror).await?);
        for queue in Box::pin(ops.queues.all_queues()).await? {
            if groups.contains(&(queue.group.clone(), true)) {
                positions.extend(queue.partitions.iter().map(|state| {
                    (
                        (
                            queue.group.clone(),
                            state.topic.to_string(),
                            state.partition,
                        ),
                        state.start_offset,
                    )
                }));
            }
        }
        let ids: Vec<String> = groups
            .into_iter()
            .filter_map(|(id, is_queue)| (!is_queue).then_some(id))
            .collect();
        let reads = ids.into_iter().map(|id| {
            Box::pin(async move {
                let group = parse_group_id_allowing_empty(&id)?;
                match ops
                    .groups
                    .list_group_offsets(&RequestContext::internal(INTERNAL_TIMEOUT), &group)
                    .await
                {
                    Err(error) if error.code == KafkaError::GroupIdNotFound => Ok((id, Vec::new())),
                    result => result.map(|offsets| (id, offsets)),
                }
            })
        });
        for result in join_changes(reads).await {
            let (id, offsets) = result?;
            positions.extend(offsets.iter().map(|(partition, offset)| {
                (
                    (id.clone(), partition.topic.to_string(), partition.partition),
                    offset.next_offset,
                )
            }));
        }
        positions.retain(|(_, topic, _), _| self.names.contains(topic.as_str()));
        Ok(positions)
    }
}

fn finished_count(position: &GroupPosition) -> i64 {
    let unfinished: i64 = position
        .unfinished
        .iter()
        .map(|run| run.end.distance_from(run.first))
        .sum();
    position.next_offset.0 - unfinished
}
