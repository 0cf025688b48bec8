//! Copies everything of a mirror but its records: topics, partitions, settings, group offsets, schemas,
//! ACLs and quotas. It also watches the source of writable topics for forgotten producers.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use trimaran_api::controller::{
    AlterTopicConfigsRequest, ConfigEntry, CreateTopicRequest, MirrorChange, TopicStatus,
};
use trimaran_api::paths;
use trimaran_api::rest::mirrors::SkippedTopic;
use trimaran_broker_cluster::wall_clock;
use trimaran_broker_ops::fan_out::join_changes;
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_metadata::record::{Mirror, MirrorPhase, MirrorScope, SourceHistory};
use trimaran_metadata::settings::{
    RemoteMode, SchemaValidation, TopicSetting, backs_up_all_topics,
};
use trimaran_metadata::{MetadataImage, MetadataVersion, MirroredTopic};
use trimaran_mirror::rules::selection::Selection;
use trimaran_mirror::rules::settings::{SettingsPlan, SourceSetting};
use trimaran_mirror::source::{Boundary, Source, SourceCluster, SourceTopic};
use trimaran_recovery::position::Precedence;
use trimaran_types::schemas::ContextName;
use trimaran_types::{KafkaError, Offset, PartitionIndex, TopicName};

use super::group_offsets::{GroupMemory, SourceGroups};
use super::group_operations::Stage;
use super::history::pinned_history;
use super::schemas::{SchemaMirror, reserve_ids};
use super::source_queries::{SourceQuery, SourceSummary};
use super::standby::{Cuts, SourceCatalog};
use super::status::SyncReport;
use super::{INTERNAL_TIMEOUT, MirrorOps, conflict, source_of};

/// The pause between two rounds. A slow round is followed by a pause of its own length.
const SYNC_INTERVAL: Duration = Duration::from_secs(5);
/// The pause after a query that the source does not support or permit.
const SUMMARY_RETRY_INTERVAL: Duration = Duration::from_secs(600);
/// The most groups that a report remembers.
const GROUPS_MAX: usize = 10_000;
/// The number of its source's groups at which a standby begins to collect their ids anew.
const SOURCE_GROUPS_MAX: usize = 100_000;
/// The most errors that a report lists.
const ERRORS_MAX: usize = 20;

/// The most topics that an omission names.
const NAMES_MAX: usize = 10;

/// The most skipped topics that the metadata records.
const SKIPPED_TOPICS_MAX: usize = 1_000;

/// What one round leaves to the next.
#[derive(Debug, Default)]
pub(super) struct SyncState {
    /// When to query a source again that has not responded as Trimaran does.
    next_summary_at: Option<Instant>,
    pub catalog: SourceCatalog,
    cuts: Cuts,
    groups: GroupMemory,
}

/// What a mirror does with each topic of its source.
#[derive(Debug, Default)]
pub(super) struct TopicPlan {
    /// The topics that it copies or will copy, with their settings.
    pub copied: BTreeMap<String, SettingsPlan>,
    /// The selected topics that it cannot copy.
    pub skipped: Vec<SkippedTopic>,
    /// The topics that are not selected.
    pub excluded: Vec<SkippedTopic>,
    /// Whether the backup of a standby's source has all topics.
    is_backed_up: bool,
}

impl TopicPlan {
    /// Describes how the copies are less usable or less protected than their origins. A new copy is tiered if `tiers_copies`.
    pub(super) fn omissions(
        &self,
        image: &MetadataImage,
        scope: &MirrorScope,
        tiers_copies: bool,
    ) -> Vec<String> {
        let describe = |text: &str, applies: &dyn Fn(&str, &SettingsPlan) -> bool| {
            let topics = self
                .copied
                .iter()
                .filter(|(name, settings)| applies(name, settings));
            let names: Vec<&str> = topics.map(|(name, _)| name.as_str()).collect();
            let rest = if names.len() > NAMES_MAX {
                ", and others"
            } else {
                ""
            };
            (!names.is_empty()).then(|| {
                format!(
                    "{text}: {}{rest}",
                    names[..names.len().min(NAMES_MAX)].join(", ")
                )
            })
        };
        let is_tiered_here = |name: &str| {
            let topic = TopicName::new(name)
                .ok()
                .filter(|name| image.topics.by_name(name).is_some());
            topic.map_or(tiers_copies, |name| {
                RemoteMode::of(image, &name) == RemoteMode::Tiered
            })
        };
        let validates = |(name, value): (&String, &String)| {
            SchemaValidation::is_setting(name) && value == "true"
        };
        let lacks_schemas = !scope.standby && scope.schema_registry.is_none();
        let omissions = [
            describe(
                "tiered storage, so these topics keep their whole history on the brokers' disks until they have remote.storage.enable here",
                &|name, settings| settings.is_source_tiered && !is_tiered_here(name),
            ),
            describe(
                "the schemas against which these topics validate, so they will reject their producers' records unless you pass --schema-registry",
                &|_, settings| lacks_schemas && settings.copied.iter().any(validates),
            ),
            (self.is_backed_up && !backs_up_all_topics(image)).then(|| {
                "the backup of all topics, which needs a bucket and remote.log.backup.all.topics here too".to_owned()
            }),
        ];
        omissions.into_iter().flatten().collect()
    }
}

/// Sorts the topics of the source. `mirror` is `None` for one that does not exist yet.
pub(super) async fn plan_topics(
    source: &mut Source,
    cluster: &SourceCluster,
    image: &MetadataImage,
    mirror: Option<&Mirror>,
    scope: &MirrorScope,
) -> OpResult<TopicPlan> {
    let selection = Selection::new(scope)?;
    let mut plan = TopicPlan::default();
    let mut wanted = Vec::new();
    let skip = |name: &str, reason: String| SkippedTopic {
        name: name.to_owned(),
        reason,
    };
    let links = mirror
        .iter()
        .flat_map(|mirror| image.mirrors.topics_of(&mirror.name));
    let links: Vec<_> = links.collect();
    let links = links.into_iter();
    // After a drill, the copies that it has deleted are needed again.
    let has_rejoined = links.clone().any(|topic| topic.link.has_rejoined);
    let ended: BTreeSet<&str> = links
        .filter(|topic| topic.link.phase.is_writable())
        .filter(|topic| !has_rejoined || image.topics.get(topic.link.topic_id).is_some())
        .map(|topic| topic.link.name.as_str())
        .collect();
    for (name, topic) in &cluster.topics {
        let local = TopicName::new(name)
            .ok()
            .and_then(|name| image.topics.colliding_name(&name).cloned());
        match (
            mirror.and_then(|mirror| link_of(image, mirror, name)),
            selection.exclusion(name, topic.is_internal),
        ) {
            (Some(MirroredTopic { link, .. }), _) => {
                // Before version 11, a reversal relies on the topic's own cleanup policy.
                let is_reversing = link.phase == MirrorPhase::Reversing
                    && image.metadata_version() >= MetadataVersion::V11;
                let is_followed = (link.phase == MirrorPhase::Mirroring || is_reversing)
                    && !topic.replaces(link.source_topic_id);
                wanted.extend(is_followed.then_some(name.as_str()));
            }
            (None, Some(reason)) => plan.excluded.push(skip(name, reason.to_owned())),
            _ if ended.contains(name.as_str())
                || mirror.is_some_and(|mirror| !mirror.adds_topics) => {}
            _ => match local {
                Some(local) => plan.skipped.push(skip(
                    name,
                    format!("topic {local} already exists in this cluster"),
                )),
                None => wanted.push(name),
            },
        }
    }
    if scope.standby
        && mirror.is_none_or(|mirror| mirror.adds_topics)
        && let Some(summary) = SourceQuery::Summary
            .try_send::<SourceSummary>(source)
            .await?
    {
        let hidden = summary.hidden_topics.iter();
        let hidden = hidden.filter(|name| {
            selection.exclusion(name, false).is_none() && !ended.contains(name.as_str())
        });
        let reason =
            "the mirror's login cannot see it; allow that login Read and DescribeConfigs on it";
        plan.skipped
            .extend(hidden.map(|name| skip(name, reason.to_owned())));
        plan.is_backed_up = summary.backs_up_all_topics;
    }
    for (name, settings) in Box::pin(source.settings(&wanted)).await? {
        match settings {
            _ if !cluster.topics.contains_key(&name) => {}
            Ok(settings) => {
                let local = mirror.and_then(|mirror| link_of(image, mirror, &name));
                plan.copied
                    .insert(name, plan_settings(&settings, image, local, scope));
            }
            // With this cluster's default retention, the copy could lose records.
            Err(error) => plan.skipped.push(skip(
                &name,
                format!("its settings cannot be read, which needs DescribeConfigs: {error}"),
            )),
        }
    }
    Ok(plan)
}

fn plan_settings(
    source: &[SourceSetting],
    image: &MetadataImage,
    local: Option<&MirroredTopic>,
    scope: &MirrorScope,
) -> SettingsPlan {
    let mut plan = SettingsPlan::new(source, scope.keep_deleted_records);
    let reversed = local.filter(|topic| topic.partition(PartitionIndex(0)).reversed_from.is_some());
    let is_default = |setting: &TopicSetting, value: &str| {
        image.brokers.iter().all(|broker| {
            let configured = setting
                .cluster_name
                .and_then(|name| image.broker_config(broker.broker_id, name));
            configured.or(setting.default) == Some(value)
        })
    };
    let was_inherited = |name: &str| {
        reversed.is_some_and(|topic| {
            image
                .configs
                .topic(&topic.link.name)
                .all(|(own, _)| own != name)
        })
    };
    if scope.standby || reversed.is_some() {
        plan.inherit_defaults(is_default, was_inherited);
    }
    plan
}

/// Describes the copies that have more partitions than their origins, as after a drill or a reversal.
fn extra_partitions(
    image: &MetadataImage,
    mirror: &Mirror,
    cluster: &SourceCluster,
) -> Vec<String> {
    let larger = image.mirrored_topics(&mirror.name).filter_map(|(_, topic)| {
        let (name, own) = (&topic.name, topic.partition_count());
        let count = cluster.topics.get(name.as_str())?.leaders.len();
        (own > count).then(|| {
            format!("the number of partitions of {name}, which is {own} here and {count} in the source, so keys would move to other partitions after a failover")
        })
    });
    larger.take(NAMES_MAX).collect()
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
        .filter(|mirrored| mirrored.link.mirror == mirror.name)
}

impl MirrorOps {
    /// Syncs a mirror in rounds, and publishes the result of each.
    pub(super) async fn keep_in_sync(self, mirror: Arc<Mirror>) -> Infallible {
        let mut source = source_of(&mirror).await;
        let mut schemas =
            SchemaMirror::new(&self.schemas, &mirror.scope, mirror.credentials.as_ref()).await;
        let mut state = SyncState::default();
        loop {
            let started = Instant::now();
            let previous = self
                .local
                .lock()
                .get(&mirror.name)
                .and_then(|local| local.sync.clone());
            let mut report = previous.map(SyncReport::into_lasting).unwrap_or_default();
            let syncing = async {
                match &mut source {
                    Ok(source) => self.sync(&mirror, source, &mut state, &mut report).await,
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
        state: &mut SyncState,
        report: &mut SyncReport,
    ) -> OpResult<()> {
        let cluster = Box::pin(source.describe(None)).await?;
        Box::pin(self.watch_source(mirror, source, &cluster, report)).await;
        let is_read_only = |(mirrored, _): super::LiveTopic<'_>| !mirrored.link.phase.is_writable();
        if !mirror.adds_topics
            && !self
                .metadata
                .image()
                .mirrored_topics(&mirror.name)
                .any(is_read_only)
        {
            report.skipped_topics = Vec::new();
            return Ok(());
        }
        // Another log would also take the topics back to earlier settings.
        if mirror.is_active_standby() && pinned_history(&self.metadata.image(), mirror).is_some() {
            Box::pin(self.confirm_history(mirror, source, &mut state.catalog)).await?;
        }
        if let Err(error) = Box::pin(self.protect_schema_ids(mirror, source, state)).await {
            if mirror.scope.standby {
                return Err(error);
            }
            report.errors.push(error.message);
        }
        let plan = Box::pin(self.sync_topics(mirror, source, &cluster)).await?;
        report.skipped_topics.clone_from(&plan.skipped);
        report.topic_omissions = plan.omissions(
            &self.metadata.image(),
            &mirror.scope,
            self.tiers_copies(&mirror.scope),
        );
        self.record_skipped(mirror, &plan).await?;
        let cluster = self.in_phase(mirror, cluster, |phase| phase == MirrorPhase::Mirroring);
        report
            .topic_omissions
            .extend(extra_partitions(&self.metadata.image(), mirror, &cluster));
        let restored =
            Box::pin(self.restore_log_starts(mirror, source, &cluster, &plan.copied)).await;
        let filled = Box::pin(self.fill_holes(mirror)).await;
        let errors = [restored, filled].into_iter().filter_map(Result::err);
        report.errors.extend(errors.map(|error| error.message));
        if mirror.is_active_standby() {
            return Box::pin(self.sync_standby(mirror, source, &cluster, state, report)).await;
        }
        report
            .errors
            .extend(Box::pin(self.sync_access(mirror, source)).await);
        let started_at = self.metadata.now();
        let groups =
            Box::pin(source.groups(&cluster, &Selection::new(&mirror.scope)?.groups)).await?;
        let groups = SourceGroups {
            groups,
            ..SourceGroups::default()
        };
        let precedence = if mirror.scope.standby {
            Precedence::Offered
        } else {
            Precedence::Further
        };
        let copied = self
            .copy_groups(
                mirror,
                &groups,
                (Stage::Mirroring, precedence),
                &state.groups,
            )
            .await;
        state.groups.remember(&groups, &copied);
        report.add_groups(copied, started_at);
        Ok(())
    }

    /// Copies the catalog after the cut, so that a failover point has the schemas of all its records.
    async fn sync_standby(
        &self,
        mirror: &Mirror,
        source: &mut Source,
        cluster: &SourceCluster,
        state: &mut SyncState,
        report: &mut SyncReport,
    ) -> OpResult<()> {
        let started_at = self.metadata.now();
        let latest = state.cuts.take(source, self.metadata.now()).await;
        let followed =
            Box::pin(self.follow_catalog(mirror, source, &mut state.catalog, report)).await;
        let mut latest = latest?;
        if !state.catalog.is_of_pinned_log {
            return followed;
        }
        // A topic that has been reversed gets its newer records from here.
        let is_reversed = |id| latest.cut.topics.get(&id).is_some_and(|it| it.is_mirrored);
        let image = self.metadata.image();
        report.source_ends.retain(|name, _| {
            let link = link_of(&image, mirror, name);
            !link
                .and_then(|it| it.link.source_topic_id)
                .is_some_and(is_reversed)
        });
        drop(image);
        let kept = Box::pin(self.keep_lost_positions(mirror, &mut latest.cut)).await?;
        report.topic_omissions.extend(kept);
        let groups = SourceGroups::of_cut(&latest.cut, cluster, mirror)?;
        if let Some(local) = self.local.lock().get_mut(&mirror.name) {
            let (_, known) = local
                .source_groups
                .get_or_insert_with(|| (started_at, BTreeSet::new()));
            known.extend(groups.groups.iter().map(|group| group.id.clone()));
            local
                .source_groups
                .take_if(|(_, known)| known.len() > SOURCE_GROUPS_MAX);
        }
        let copied = self
            .copy_groups(
                mirror,
                &groups,
                (Stage::Mirroring, Precedence::Offered),
                &state.groups,
            )
            .await;
        state.groups.remember(&groups, &copied);
        report.add_groups(copied, started_at);
        followed?;
        Box::pin(self.advance_points(mirror, &mut state.cuts, latest, report)).await
    }

    /// Keeps this cluster from assigning the schema ids that copied records may have.
    pub(super) async fn protect_schema_ids(
        &self,
        mirror: &Mirror,
        source: &mut Source,
        state: &mut SyncState,
    ) -> OpResult<()> {
        if mirror.scope.schema_registry.is_some() || state.next_summary_at > Some(Instant::now()) {
            return Ok(());
        }
        let pinned =
            pinned_history(&self.metadata.image(), mirror).filter(|_| mirror.is_active_standby());
        let summary: Option<SourceSummary> = match mirror.scope.standby {
            true => Some(SourceQuery::Summary.send(source).await?),
            false => SourceQuery::Summary.try_send(source).await?,
        };
        let Some(summary) = summary else {
            reserve_ids(&self.schemas, ContextName::DEFAULT, 0, 0).await?;
            state.next_summary_at = Some(Instant::now() + SUMMARY_RETRY_INTERVAL);
            return Ok(());
        };
        if mirror.is_active_standby() && self.is_followed_by(&summary) {
            return Err(conflict(
                "the source is a standby of this cluster; run `trimaran mirror update --standby=false` in one of them",
            ));
        }
        // That broker may be behind, so only the catalog shows whether the log has become shorter.
        let current = summary
            .history
            .zip(pinned)
            .map(|(current, pinned)| SourceHistory {
                term: current.term.max(pinned.term),
                index: pinned.index,
                ..current
            });
        self.require_history(mirror, pinned, current).await?;
        for (context, used, assigned) in summary.schema_ids {
            reserve_ids(&self.schemas, context, used, assigned).await?;
        }
        Ok(())
    }

    /// Stores the names of the skipped topics, so that a failover can report them after a restart without the source.
    async fn record_skipped(&self, mirror: &Mirror, plan: &TopicPlan) -> OpResult<()> {
        let names: Vec<String> = plan
            .skipped
            .iter()
            .take(SKIPPED_TOPICS_MAX)
            .map(|topic| topic.name.clone())
            .collect();
        if !self.has_standbys() || self.mirror(&mirror.name)?.skipped_topics == names {
            return Ok(());
        }
        self.change_internally(mirror, MirrorChange::SetSkippedTopics(names))
            .await
    }

    /// Copies schemas for as long as the mirror copies records, and returns what failed.
    async fn sync_schemas(
        &self,
        mirror: &Mirror,
        schemas: &mut OpResult<Option<SchemaMirror>>,
    ) -> Vec<String> {
        let is_copied = |(mirrored, _): super::LiveTopic<'_>| {
            !mirrored.link.phase.is_ending() && !mirrored.link.phase.is_writable()
        };
        let is_active = mirror.adds_topics
            || self
                .metadata
                .with_image(|image| image.mirrored_topics(&mirror.name).any(is_copied));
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
            let link = link_of(&image, mirror, name).map(|mirrored| &mirrored.link);
            link.is_some_and(|link| is_wanted(link.phase) && !topic.replaces(link.source_topic_id))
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
        report.source_seen_at = Some(self.metadata.now());
    }

    /// Creates and updates the mirror's topics, and returns the plan, in which those that failed are skipped.
    pub(super) async fn sync_topics(
        &self,
        mirror: &Mirror,
        source: &mut Source,
        cluster: &SourceCluster,
    ) -> OpResult<TopicPlan> {
        let image = self.metadata.image();
        let mut plan = plan_topics(source, cluster, &image, Some(mirror), &mirror.scope).await?;
        let mut added = cluster.clone();
        added.topics.retain(|name, _| {
            plan.copied.contains_key(name) && link_of(&image, mirror, name).is_none()
        });
        let starts = Box::pin(source.offsets(&added, Boundary::Start)).await;
        let copied: Vec<_> = plan.copied.iter().collect();
        let changes = (0..copied.len()).map(|index| {
            let (name, settings) = copied[index];
            let starts = starts.get(name).map_or(&[][..], Vec::as_slice);
            Box::pin(self.sync_topic(
                &image,
                mirror,
                (name, &cluster.topics[name]),
                settings,
                starts,
            ))
        });
        for ((name, _), result) in copied.iter().zip(join_changes(changes).await) {
            // Another broker may be syncing too. The next round shows whose topic it is.
            if let Some(error) = result
                .err()
                .filter(|error| error.code != KafkaError::TopicAlreadyExists)
            {
                plan.skipped.push(SkippedTopic {
                    name: (*name).clone(),
                    reason: error.message,
                });
            }
        }
        Ok(plan)
    }

    /// Returns whether the new copy of a tiered topic is tiered too.
    pub(super) fn tiers_copies(&self, scope: &MirrorScope) -> bool {
        scope.standby && self.backup.require_bucket().is_ok()
    }

    async fn sync_topic(
        &self,
        image: &MetadataImage,
        mirror: &Mirror,
        (name, source): (&str, &SourceTopic),
        settings: &SettingsPlan,
        starts: &[Option<Offset>],
    ) -> OpResult<()> {
        let context = RequestContext::internal(INTERNAL_TIMEOUT);
        let entry = |(name, value): (&str, Option<String>)| ConfigEntry {
            name: name.to_owned(),
            value,
        };
        let count = u32::try_from(source.leaders.len()).unwrap_or(u32::MAX);
        let Some(local) = link_of(image, mirror, name)
            .and_then(|mirrored| image.topics.get(mirrored.link.topic_id))
        else {
            let tiering = settings
                .tiering
                .iter()
                .filter(|_| self.tiers_copies(&mirror.scope));
            let topic = CreateTopicRequest {
                name: name.to_owned(),
                partitions: Some(count.into()),
                replication_factor: self.topics.default_replication_factor(),
                assignments: None,
                configs: (settings.copied.iter().chain(tiering))
                    .map(|(key, value)| entry((key, Some(value.clone()))))
                    .collect(),
                validate_only: false,
            };
            let trimmed = (0..)
                .zip(starts)
                .filter(|(_, start)| **start != Some(Offset::ZERO));
            let change = MirrorChange::AddTopic {
                topic,
                trimmed_partitions: Some(trimmed.map(|(index, _)| PartitionIndex(index)).collect()),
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
}
