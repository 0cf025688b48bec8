//! Copies everything of a mirror but its records: topics, partitions, settings, group offsets, schemas,
//! ACLs and quotas. It also watches the source of writable topics for forgotten producers.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use trimaran_api::controller::{
    AlterTopicConfigsRequest, ConfigEntry, CreateTopicRequest, MirrorChange, QuotaChange,
    SecurityChanged, SecurityChanges, TopicStatus,
};
use trimaran_api::paths;
use trimaran_api::rest::mirrors::SkippedTopic;
use trimaran_broker_cluster::wall_clock;
use trimaran_metadata::record::{Mirror, MirrorPhase, MirrorScope};
use trimaran_metadata::{MetadataImage, MirroredTopic};
use trimaran_mirror::rules::selection::Selection;
use trimaran_mirror::rules::settings::SettingsPlan;
use trimaran_mirror::source::{Boundary, Source, SourceCluster, SourceTopic};
use trimaran_types::{KafkaError, TopicName};

use super::fence::is_fence;
use super::schemas::SchemaMirror;
use super::status::SyncReport;
use super::{INTERNAL_TIMEOUT, MirrorOps, conflict, source_of};
use crate::fan_out::join_changes;
use crate::{OpResult, RequestContext};

/// The pause between two rounds. A slow round is followed by a pause of its own length.
const SYNC_INTERVAL: Duration = Duration::from_secs(5);
/// The most groups that a report remembers.
const GROUPS_MAX: usize = 10_000;
/// The most errors that a report lists.
const ERRORS_MAX: usize = 20;

/// What a mirror does with each topic of its source.
#[derive(Debug, Default)]
pub(super) struct TopicPlan {
    /// The topics that it copies or will copy, with their settings.
    pub copied: BTreeMap<String, SettingsPlan>,
    /// The selected topics that it cannot copy.
    pub skipped: Vec<SkippedTopic>,
    /// The topics that are not selected.
    pub excluded: Vec<SkippedTopic>,
}

/// Sorts the topics of the source. `mirror` is `None` for one that does not exist yet.
pub(super) async fn plan_topics(
    source: &mut Source,
    cluster: &SourceCluster,
    image: &MetadataImage,
    mirror: Option<&Mirror>,
    scope: &MirrorScope,
) -> OpResult<TopicPlan> {
    let (selection, mut plan, mut wanted) =
        (Selection::new(scope)?, TopicPlan::default(), Vec::new());
    let skip = |name: &str, reason: String| SkippedTopic {
        name: name.to_owned(),
        reason,
    };
    let links = mirror
        .iter()
        .flat_map(|it| image.mirrors.topics_of(&it.name));
    let ended: BTreeSet<&str> = (links.filter(|it| it.link.phase.is_writable()))
        .map(|it| it.link.name.as_str())
        .collect();
    for (name, topic) in &cluster.topics {
        let local = TopicName::new(name)
            .ok()
            .and_then(|it| image.topics.colliding_name(&it).cloned());
        match (
            mirror.and_then(|it| link_of(image, it, name)),
            selection.exclusion(name, topic.is_internal),
        ) {
            (Some(MirroredTopic { link, .. }), _) => {
                let is_followed =
                    link.phase == MirrorPhase::Mirroring && !topic.replaces(link.source_topic_id);
                wanted.extend(is_followed.then_some(name.as_str()));
            }
            (None, Some(reason)) => plan.excluded.push(skip(name, reason.to_owned())),
            _ if ended.contains(name.as_str()) || mirror.is_some_and(|it| !it.adds_topics) => {}
            _ => match local {
                Some(local) => plan.skipped.push(skip(
                    name,
                    format!("topic {local} already exists in this cluster"),
                )),
                None => wanted.push(name),
            },
        }
    }
    for (name, settings) in Box::pin(source.settings(&wanted)).await? {
        match settings {
            _ if !cluster.topics.contains_key(&name) => {}
            Ok(settings) => drop(plan.copied.insert(
                name,
                SettingsPlan::new(&settings, scope.keep_deleted_records),
            )),
            // With this cluster's default retention, the copy could lose records.
            Err(error) => plan.skipped.push(skip(
                &name,
                format!("its settings cannot be read, which needs DescribeConfigs: {error}"),
            )),
        }
    }
    Ok(plan)
}

/// Returns the mirror's topic of this name, unless it is deleted.
pub(super) fn link_of<'a>(
    image: &'a MetadataImage,
    mirror: &Mirror,
    name: &str,
) -> Option<&'a MirroredTopic> {
    let topic = image.topics.by_name(&TopicName::new(name).ok()?)?;
    image
        .mirrors
        .topic(topic.topic_id)
        .filter(|it| it.link.mirror == mirror.name)
}

impl MirrorOps {
    /// Syncs a mirror in rounds, and publishes the result of each.
    pub(super) async fn keep_in_sync(self, mirror: Arc<Mirror>) -> Infallible {
        let mut source = source_of(&mirror).await;
        let mut schemas =
            SchemaMirror::new(&self.schemas, &mirror.scope, mirror.credentials.as_ref()).await;
        loop {
            let (started, mut report) = (Instant::now(), SyncReport::default());
            let syncing = async {
                match &mut source {
                    Ok(source) => self.sync(&mirror, source, &mut report).await,
                    Err(error) => Err(error.clone()),
                }
            };
            let (result, problems) = tokio::join!(
                Box::pin(syncing),
                Box::pin(self.sync_schemas(&mirror, &mut schemas))
            );
            report
                .errors
                .extend(result.err().map(|error| error.message));
            report.errors.extend(problems);
            report.errors.truncate(ERRORS_MAX);
            if let Some(local) = self.local.lock().get_mut(&mirror.name) {
                let previous = local.sync.take().unwrap_or_default();
                // A group may be missing from one round because its coordinator has failed.
                report.groups.extend(previous.groups);
                report.groups.sort();
                report.groups.dedup();
                report.groups.truncate(GROUPS_MAX);
                report.synced_at = report.synced_at.or(previous.synced_at);
                let failing_since = previous.failing_since.unwrap_or_else(wall_clock::now);
                report.failing_since = (!report.errors.is_empty()).then_some(failing_since);
                local.sync = Some(report);
            }
            sleep(SYNC_INTERVAL.max(started.elapsed())).await;
        }
    }

    async fn sync(
        &self,
        mirror: &Mirror,
        source: &mut Source,
        report: &mut SyncReport,
    ) -> OpResult<()> {
        let cluster = Box::pin(source.describe(None)).await?;
        Box::pin(self.watch_source(mirror, source, &cluster, report)).await;
        let is_read_only = |(it, _): super::LiveTopic<'_>| !it.link.phase.is_writable();
        if !mirror.adds_topics
            && !self
                .metadata
                .image()
                .mirrored_topics(&mirror.name)
                .any(is_read_only)
        {
            return Ok(());
        }
        report.skipped_topics = Box::pin(self.sync_topics(mirror, source, &cluster)).await?;
        report
            .errors
            .extend(Box::pin(self.sync_access(mirror, source)).await);
        let cluster = self.in_phase(mirror, cluster, |phase| phase == MirrorPhase::Mirroring);
        let started_at = wall_clock::now();
        let groups =
            Box::pin(source.groups(&cluster, &Selection::new(&mirror.scope)?.groups)).await?;
        let copied = Box::pin(self.copy_offsets(mirror, &groups, false)).await;
        report.errors.extend(copied.errors);
        (report.synced_at, report.groups) = (Some(started_at), copied.copied);
        Ok(())
    }

    /// Copies schemas for as long as the mirror copies records, and returns what failed.
    async fn sync_schemas(
        &self,
        mirror: &Mirror,
        schemas: &mut OpResult<Option<SchemaMirror>>,
    ) -> Vec<String> {
        let is_copied = |(it, _): super::LiveTopic<'_>| {
            !it.link.phase.is_ending() && !it.link.phase.is_writable()
        };
        let is_active = mirror.adds_topics
            || self
                .metadata
                .with_image(|it| it.mirrored_topics(&mirror.name).any(is_copied));
        match schemas {
            Ok(Some(schemas)) if is_active => schemas.sync().await,
            Err(error) if is_active => vec![error.message.clone()],
            _ => Vec::new(),
        }
    }

    /// Keeps those topics of the source that the mirror has in a certain phase.
    pub(super) fn in_phase(
        &self,
        mirror: &Mirror,
        mut cluster: SourceCluster,
        is_wanted: fn(MirrorPhase) -> bool,
    ) -> SourceCluster {
        let image = self.metadata.image();
        cluster.topics.retain(|name, topic| {
            let link = link_of(&image, mirror, name).map(|it| &it.link);
            link.is_some_and(|it| is_wanted(it.phase) && !topic.replaces(it.source_topic_id))
        });
        cluster
    }

    /// Reads the source's ends of the writable topics.
    async fn watch_source(
        &self,
        mirror: &Mirror,
        source: &mut Source,
        cluster: &SourceCluster,
        report: &mut SyncReport,
    ) {
        let cluster = self.in_phase(mirror, cluster.clone(), MirrorPhase::is_writable);
        report.source_ends = source.offsets(&cluster, Boundary::End).await;
        report.source_seen_at = Some(wall_clock::now());
    }

    /// Creates and updates the mirror's topics, and returns those for which that failed.
    pub(super) async fn sync_topics(
        &self,
        mirror: &Mirror,
        source: &mut Source,
        cluster: &SourceCluster,
    ) -> OpResult<Vec<SkippedTopic>> {
        let image = self.metadata.image();
        let mut plan = plan_topics(source, cluster, &image, Some(mirror), &mirror.scope).await?;
        let copied: Vec<_> = plan.copied.into_iter().collect();
        let changes = (0..copied.len()).map(|index| {
            let (name, settings) = &copied[index];
            Box::pin(self.sync_topic(&image, mirror, (name, &cluster.topics[name]), settings))
        });
        for ((name, _), result) in copied.iter().zip(join_changes(changes).await) {
            // Another broker may be syncing too. The next round shows whose topic it is.
            if let Some(error) = result
                .err()
                .filter(|it| it.code != KafkaError::TopicAlreadyExists)
            {
                plan.skipped.push(SkippedTopic {
                    name: name.clone(),
                    reason: error.message,
                });
            }
        }
        Ok(plan.skipped)
    }

    async fn sync_topic(
        &self,
        image: &MetadataImage,
        mirror: &Mirror,
        (name, source): (&str, &SourceTopic),
        settings: &SettingsPlan,
    ) -> OpResult<()> {
        let context = RequestContext::internal(INTERNAL_TIMEOUT);
        let entry = |(name, value): (&str, Option<String>)| ConfigEntry {
            name: name.to_owned(),
            value,
        };
        let count = u32::try_from(source.leaders.len()).unwrap_or(u32::MAX);
        let Some(local) =
            link_of(image, mirror, name).and_then(|it| image.topics.get(it.link.topic_id))
        else {
            let topic = CreateTopicRequest {
                name: name.to_owned(),
                partitions: Some(count.into()),
                replication_factor: self.topics.default_replication_factor(),
                assignments: None,
                configs: (settings.copied.iter())
                    .map(|(key, value)| entry((key, Some(value.clone()))))
                    .collect(),
                validate_only: false,
            };
            let change = MirrorChange::AddTopic {
                topic,
                source_topic_id: source.id,
            };
            return self.change(&context, &mirror.name, change).await;
        };
        if local.partition_count() < source.leaders.len() {
            self.change(
                &context,
                &mirror.name,
                MirrorChange::AddPartitions(local.topic_id, count),
            )
            .await?;
        }
        let changes = settings.changes(&image.configs.topic(&local.name).collect());
        if !changes.is_empty() {
            let request = AlterTopicConfigsRequest {
                configs: changes.into_iter().map(entry).collect(),
                validate_only: false,
            };
            let path = paths::fill(paths::TOPIC_CONFIGS, &[&local.name]);
            let _: TopicStatus = self
                .controllers
                .post_change(&context, &path, &request)
                .await?;
        }
        Ok(())
    }

    /// Copies the ACLs and the quotas, if the mirror asks for them, and returns what failed.
    pub(super) async fn sync_access(&self, mirror: &Mirror, source: &mut Source) -> Vec<String> {
        let mut errors = Vec::new();
        if mirror.scope.copy_acls
            && let Err(error) = self.sync_acls(mirror, source).await
        {
            errors.push(format!("cannot copy the ACLs: {error}"));
        }
        if mirror.scope.copy_quotas
            && let Err(error) = self.sync_quotas(source).await
        {
            errors.push(format!("cannot copy the quotas: {error}"));
        }
        errors
    }

    async fn sync_acls(&self, mirror: &Mirror, source: &mut Source) -> OpResult<()> {
        let acls = source
            .acls()
            .await?
            .ok_or_else(|| conflict("the source has no authoriser"))?;
        let image = self.metadata.image();
        let is_own_fence =
            |acl: &_| is_fence(acl) && link_of(&image, mirror, &acl.resource_name).is_some();
        let mut acls: BTreeSet<_> = acls
            .into_iter()
            .filter(|it| it.validate().is_ok() && !is_own_fence(it))
            .collect();
        // Once clients have moved here, tidying the source's ACLs must not lock them out.
        if image
            .mirrors
            .topics_of(&mirror.name)
            .any(|it| it.link.phase.is_writable())
        {
            acls.extend(
                image
                    .mirrors
                    .acls_of(&mirror.name)
                    .filter(|it| image.acls.contains(it))
                    .cloned(),
            );
        }
        let is_current = acls.iter().all(|it| image.acls.contains(it))
            && image
                .mirrors
                .acls_of(&mirror.name)
                .all(|it| acls.contains(it));
        if is_current {
            return Ok(());
        }
        let change = MirrorChange::FollowAcls(acls.into_iter().collect());
        self.change(
            &RequestContext::internal(INTERNAL_TIMEOUT),
            &mirror.name,
            change,
        )
        .await
    }

    async fn sync_quotas(&self, source: &mut Source) -> OpResult<()> {
        let (quotas, image) = (source.quotas().await?, self.metadata.image());
        let changes = quotas.into_iter().filter_map(|(entity, values)| {
            let changed = values.into_iter().map(|(kind, value)| (kind, Some(value)));
            let values: Vec<_> = changed
                .filter(|(kind, value)| image.quotas.get(&entity, *kind) != *value)
                .collect();
            (!values.is_empty()).then_some(QuotaChange { entity, values })
        });
        let changes = SecurityChanges {
            quotas: changes.collect(),
            ..SecurityChanges::default()
        };
        if !changes.quotas.is_empty() {
            let context = RequestContext::internal(INTERNAL_TIMEOUT);
            let _: SecurityChanged = self
                .controllers
                .post_change(&context, paths::SECURITY, &changes)
                .await?;
        }
        Ok(())
    }
}
