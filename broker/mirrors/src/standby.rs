//! What a standby copies beyond any other mirror: the source's catalog, and its cuts as failover points (ADR 0065).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use trimaran_api::controller::MirrorChange;
use trimaran_broker_ops::OpResult;
use trimaran_metadata::record::{FeatureLevel, Mirror, MirrorPhase, SourceHistory};
use trimaran_metadata::{MetadataImage, MetadataRecord, MetadataVersion, has_same_catalog};
use trimaran_mirror::rules::catalog::{CatalogChange, CatalogPlan, Deviation, Exceptions};
use trimaran_mirror::rules::failover_points::{CopyFacts, CutState, Obstacle, SourceCut, TopicCut};
use trimaran_mirror::rules::fence::fence_acls;
use trimaran_mirror::rules::selection::Selection;
use trimaran_mirror::source::Source;
use trimaran_security::acl::Acl;
use trimaran_types::{KafkaError, Timestamp, TopicId, TopicIdPartition};

use super::history::pinned_history;
use super::source_queries::{
    CatalogPage, CatalogVersion, SourceQuery, SourceSummary, record_bytes,
};
use super::status::{StatusFacts, SyncReport};
use super::{LiveTopic, MirrorOps, conflict, invalid};

/// The limits at which an entry with changes of the catalog ends.
const ENTRY_RECORDS: usize = 2_000;
const ENTRY_BYTES: usize = 1024 * 1024;
/// The pause after a hold of the source's commits, as a multiple of the hold, and its limit.
const HOLD_PAUSE_FACTOR: u32 = 20;
const HOLD_PAUSE_MAX: Duration = Duration::from_secs(30);
/// How often, and after which pause, one round checks whether the copies have reached a cut.
const CUT_CHECKS: usize = 4;
const CUT_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How long a cut may hold back deletions and compaction while the source responds.
const CUT_AGE_MAX: Duration = Duration::from_secs(3_600);

/// The source's catalog as it was last read.
#[derive(Debug, Default)]
pub(super) struct SourceCatalog {
    version: Option<CatalogVersion>,
    /// The position at which the source had this catalog.
    history: Option<SourceHistory>,
    /// Whether the latest attempt has found that the source's log continues the pinned one.
    pub is_of_pinned_log: bool,
    image: MetadataImage,
    /// This cluster's metadata when it needed no change, with the result of that comparison.
    settled: Option<(Arc<MetadataImage>, Arc<CatalogPlan>)>,
}

impl SourceCatalog {
    /// Returns the source's current position in its metadata log.
    pub(super) async fn read_history(source: &mut Source) -> OpResult<Option<SourceHistory>> {
        let query = SourceQuery::Catalog {
            known: None,
            from: u32::MAX as usize,
            continued: None,
        };
        Ok(query.send::<CatalogPage>(source).await?.history)
    }

    async fn refresh(&mut self, source: &mut Source) -> OpResult<()> {
        let mut page: CatalogPage = SourceQuery::Catalog {
            known: self.version,
            from: 0,
            continued: None,
        }
        .send(source)
        .await?;
        let (version, history) = (page.version, page.history);
        let began_at = |history: Option<SourceHistory>| history.map(|it| it.began_at);
        if self.version == Some(version) {
            // Another log may have the same revision.
            self.version
                .take_if(|_| began_at(history) != began_at(self.history));
            if self.version.is_none() {
                return Box::pin(self.refresh(source)).await;
            }
            self.history = history;
            return Ok(());
        }
        let level = FeatureLevel {
            level_12_at: None,
            name: MetadataVersion::FEATURE.to_owned(),
            level: MetadataVersion::LATEST.0,
            origin: None,
        };
        let mut records = std::mem::take(&mut page.records);
        while page.has_more {
            page = SourceQuery::Catalog {
                known: None,
                from: records.len(),
                continued: Some(version),
            }
            .send(source)
            .await?;
            if page.version != version
                || began_at(page.history) != began_at(history)
                || page.records.is_empty()
            {
                return Err(conflict(
                    "the source's schemas or access rules have changed while they were read",
                )
                .with_retriable(true));
            }
            records.append(&mut page.records);
        }
        records.insert(0, MetadataRecord::from(level));
        let image = MetadataImage::default()
            .replay_pending(&records)
            .map_err(|error| invalid(format!("the source's metadata is invalid: {error}")))?;
        *self = Self {
            version: Some(version),
            history,
            is_of_pinned_log: false,
            image,
            settled: None,
        };
        Ok(())
    }

    fn lacks_credentials(&self) -> bool {
        self.version.is_none_or(|version| !version.has_credentials)
    }

    /// Describes what stays different by design.
    pub(super) fn omissions(&self, plan: &CatalogPlan) -> Vec<String> {
        let own_users = plan.own_users.iter().map(|name| {
            format!("the password or the deletion of {name}, who is a super user here")
        });
        let passwords = (self.lacks_credentials() && !self.image.users.is_empty()).then(|| "users and their passwords, which only a super user of the source can read, over TLS".to_owned());
        passwords.into_iter().chain(own_users).collect()
    }
}

/// A cut that the copies have yet to reach.
#[derive(Debug)]
pub(super) struct PendingCut {
    pub cut: SourceCut,
    requested_at: Instant,
    taken_at: Timestamp,
}

/// The cuts of one standby, between the rounds of its sync.
#[derive(Debug, Default)]
pub(super) struct Cuts {
    pending: Option<PendingCut>,
    next_hold_at: Option<Instant>,
    /// When the source responded first after the latest complete cut.
    waiting_since: Option<Instant>,
    /// Since when each topic has had an obstacle.
    impeded_since: BTreeMap<TopicId, Instant>,
}

impl Cuts {
    /// Returns the topics for which the others no longer wait.
    fn exclude_stuck(
        &mut self,
        cut: &PendingCut,
        facts: &StatusFacts,
        mirror: &Mirror,
    ) -> BTreeSet<TopicId> {
        let earlier = std::mem::take(&mut self.impeded_since);
        let (mut excluded, mut count) = (BTreeSet::new(), 0);
        for (topic, topic_cut) in cut.topics(&facts.image, mirror) {
            count += 1;
            let id = topic.1.topic_id;
            if let Some(obstacle) = obstacle_of(facts, topic, topic_cut) {
                let since = earlier.get(&id).copied().unwrap_or_else(Instant::now);
                self.impeded_since.insert(id, since);
                excluded.extend(obstacle.excludes(since.elapsed()).then_some(id));
            }
        }
        // No topic would gain anything, and all would lose their last complete cut.
        if excluded.len() == count {
            excluded.clear();
        }
        excluded
    }

    pub(super) async fn take(
        &mut self,
        source: &mut Source,
        taken_at: Timestamp,
    ) -> OpResult<PendingCut> {
        let requested_at = Instant::now();
        let holds_commits = self.next_hold_at.is_none_or(|time| time <= requested_at);
        let result: OpResult<SourceCut> = SourceQuery::Cut { holds_commits }.send(source).await;
        if holds_commits {
            let held = result
                .as_ref()
                .map_or(requested_at.elapsed(), |cut| cut.held);
            self.next_hold_at =
                Some(Instant::now() + held.saturating_mul(HOLD_PAUSE_FACTOR).min(HOLD_PAUSE_MAX));
        }
        Ok(PendingCut {
            cut: result?,
            requested_at,
            taken_at,
        })
    }
}

fn obstacle_of(
    facts: &StatusFacts,
    (mirrored, topic): LiveTopic<'_>,
    cut: &TopicCut,
) -> Option<Obstacle> {
    let of_copies = topic.partitions().map(|(partition, _)| {
        let report = facts.current_report(TopicIdPartition {
            topic_id: topic.topic_id,
            partition,
        });
        match &mirrored.partition(partition).stop {
            Some(stop) if stop.is_skippable => Some(Obstacle::Lasting),
            None if mirrored.replacement(partition).is_some() => Some(Obstacle::Failure),
            None if report.is_some_and(|report| report.error.is_none()) => None,
            _ => Some(Obstacle::Failure),
        }
    });
    let of_source = [
        cut.is_mirrored.then_some(Obstacle::Lasting),
        cut.partitions.contains(&None).then_some(Obstacle::Failure),
    ];
    of_copies.chain(of_source).max().flatten()
}

impl PendingCut {
    /// Iterates over the copied topics that the cut has.
    fn topics<'a>(
        &'a self,
        image: &'a MetadataImage,
        mirror: &'a Mirror,
    ) -> impl Iterator<Item = (LiveTopic<'a>, &'a TopicCut)> {
        let copied = image
            .mirrored_topics(&mirror.name)
            .filter(|(topic, _)| topic.link.phase == MirrorPhase::Mirroring);
        copied
            .filter_map(|topic| Some((topic, self.cut.topics.get(&topic.0.link.source_topic_id?)?)))
    }

    fn state(
        &self,
        facts: &StatusFacts,
        mirror: &Mirror,
        excluded: &BTreeSet<TopicId>,
    ) -> CutState {
        let age = self.requested_at.elapsed();
        if self.cut.inconsistency.is_some() || self.cut.groups_error.is_some() || age > CUT_AGE_MAX
        {
            return CutState::Missed;
        }
        let topics = self.topics(&facts.image, mirror);
        let included = topics.filter(|((_, topic), _)| !excluded.contains(&topic.topic_id));
        let states = included.map(|((_, topic), cut)| {
            cut.state(age, |partition| {
                let report = facts.current_report(TopicIdPartition {
                    topic_id: topic.topic_id,
                    partition,
                })?;
                Some(CopyFacts {
                    committed_end: report.committed_end?,
                    is_confirmed: report.current_source_end.is_some(),
                    dense_for: Duration::from_millis(report.dense_ms),
                })
            })
        });
        states.max().unwrap_or(CutState::Reached)
    }
}

impl MirrorOps {
    /// Rejects a new standby that would delete something here, or could not become equal to its source.
    pub(super) async fn check_new_standby(
        &self,
        mirror: &Mirror,
        source: &mut Source,
    ) -> OpResult<Arc<CatalogPlan>> {
        if !self.has_standbys() {
            return Err(conflict(
                "a standby needs metadata.version 11; run: trimaran features upgrade",
            ));
        }
        if self.is_followed_by(&SourceQuery::Summary.send(source).await?) {
            return Err(conflict("the source is a standby of this cluster"));
        }
        let plan = self
            .plan_catalog(mirror, source, &mut SourceCatalog::default())
            .await?;
        let extra = plan
            .changes
            .iter()
            .filter(|change| change.deviation == Deviation::Extra)
            .map(|change| &change.subject);
        let obstacles: Vec<&str> = extra
            .chain(plan.conflicts.iter().map(|(subject, _)| subject))
            .map(String::as_str)
            .take(10)
            .collect();
        if obstacles.is_empty() {
            return Ok(plan);
        }
        Err(conflict(format!(
            "a standby has only its source's schemas, users, ACLs, quotas and group settings, and this cluster has others, such as: {}. Delete them here, or use an empty cluster",
            obstacles.join("; ")
        )))
    }

    /// Returns whether a source is itself a standby of this cluster.
    pub(super) fn is_followed_by(&self, source: &SourceSummary) -> bool {
        source.standby_of == Some(self.metadata.cluster_id().to_string())
    }

    /// Reads the source's catalog, and fails unless its log continues the pinned one.
    pub(super) async fn confirm_history(
        &self,
        mirror: &Mirror,
        source: &mut Source,
        catalog: &mut SourceCatalog,
    ) -> OpResult<()> {
        let pinned = pinned_history(&self.metadata.image(), mirror);
        catalog.is_of_pinned_log = false;
        Box::pin(catalog.refresh(source)).await?;
        Box::pin(self.require_pinned_entry(mirror, source, pinned, catalog.history)).await?;
        catalog.is_of_pinned_log = true;
        Ok(())
    }

    /// Compares this cluster's catalog with the source's current one.
    pub(super) async fn plan_catalog(
        &self,
        mirror: &Mirror,
        source: &mut Source,
        catalog: &mut SourceCatalog,
    ) -> OpResult<Arc<CatalogPlan>> {
        // With a later image, a slow response would undo what another broker has copied meanwhile.
        let local = self.metadata.image();
        self.confirm_history(mirror, source, catalog).await?;
        if let Some((_, plan)) = catalog
            .settled
            .as_ref()
            .filter(|(image, _)| has_same_catalog(image, &local))
        {
            return Ok(Arc::clone(plan));
        }
        let super_users = self.authorizer.security.policy.super_users.iter();
        let exceptions = Exceptions {
            fences: self.fences_since(&local, mirror).await?,
            super_users: super_users.map(|user| user.name().to_owned()).collect(),
            lacks_credentials: catalog.lacks_credentials(),
        };
        let images = (Arc::clone(&local), catalog.image.clone());
        let plan = Arc::new(
            self.codecs
                .run(ENTRY_BYTES, move || {
                    CatalogPlan::new(&images.0, &images.1, &exceptions)
                })
                .await?,
        );
        catalog.settled = plan.changes.is_empty().then(|| (local, Arc::clone(&plan)));
        Ok(plan)
    }

    /// Returns the ACLs of the fences that the source may have had at any time since the image `before`.
    pub(super) async fn fences_since(
        &self,
        before: &MetadataImage,
        mirror: &Mirror,
    ) -> OpResult<BTreeSet<Acl>> {
        self.schemas.catch_up_with_registry().await?;
        Ok(&fence_acls(before, mirror) | &fence_acls(&self.metadata.image(), mirror))
    }

    /// Makes the catalog equal to the source's, and reports what remains different.
    pub(super) async fn follow_catalog(
        &self,
        mirror: &Mirror,
        source: &mut Source,
        catalog: &mut SourceCatalog,
        report: &mut SyncReport,
    ) -> OpResult<()> {
        let mut plan = self.plan_catalog(mirror, source, catalog).await?;
        self.pin_history(mirror, catalog.history).await?;
        match self.commit_catalog(mirror, &plan.changes).await {
            // A promotion and the sync may copy at the same time.
            Err(error) if error.code == KafkaError::InvalidUpdateVersion => {
                self.schemas.catch_up_with_registry().await?;
                plan = self.plan_catalog(mirror, source, catalog).await?;
                self.commit_catalog(mirror, &plan.changes).await?;
            }
            result => result?,
        }
        report.omissions = catalog.omissions(&plan);
        report.errors.extend(
            plan.conflicts
                .iter()
                .map(|(subject, cause)| format!("cannot copy {subject}: {cause}")),
        );
        report.errors.extend(plan.unequal_users.iter().map(|(name, deviation)| format!(
"cannot follow user {name}: {}; let the mirror log in as a super user over TLS, or pause it and change the user here", deviation.text())));
        Ok(())
    }

    async fn commit_catalog(&self, mirror: &Mirror, changes: &[CatalogChange]) -> OpResult<()> {
        let mut changes = changes.iter().peekable();
        while changes.peek().is_some() {
            let mut records = Vec::new();
            let mut bytes = 0;
            while let Some(change) =
                changes.next_if(|_| records.len() < ENTRY_RECORDS && bytes < ENTRY_BYTES)
            {
                bytes += change.records.iter().map(record_bytes).sum::<usize>();
                records.extend_from_slice(&change.records);
            }
            self.change_internally(mirror, MirrorChange::FollowCatalog(records))
                .await?;
        }
        Ok(())
    }

    /// Moves the failover points to the `latest` cut or to the pending one, if the copies have reached it.
    pub(super) async fn advance_points(
        &self,
        mirror: &Mirror,
        cuts: &mut Cuts,
        latest: PendingCut,
        report: &mut SyncReport,
    ) -> OpResult<()> {
        let mut facts = self.facts().await;
        let excluded = cuts.exclude_stuck(&latest, &facts, mirror);
        for _ in 0..CUT_CHECKS {
            if latest.state(&facts, mirror, &excluded) != CutState::Pending {
                break;
            }
            sleep(CUT_CHECK_INTERVAL).await;
            facts = self.facts().await;
        }
        let earlier = cuts
            .pending
            .take()
            .filter(|cut| cut.state(&facts, mirror, &excluded) != CutState::Missed);
        let is_reached =
            |cut: &&PendingCut| cut.state(&facts, mirror, &excluded) == CutState::Reached;
        let reached = [&latest].into_iter().chain(&earlier).find(is_reached);
        if let Some(reached) = reached {
            if self
                .set_points(&facts.image, mirror, reached, &|id| !excluded.contains(&id))
                .await?
            {
                report.cut_at = Some(reached.taken_at);
                cuts.waiting_since = None;
            }
            cuts.pending = Some(latest).filter(|latest| report.cut_at != Some(latest.taken_at));
            return Ok(());
        }
        let pending = cuts.pending.insert(earlier.unwrap_or(latest));
        let has_complete_point = pending
            .topics(&facts.image, mirror)
            .any(|((topic, _), _)| topic.point.as_ref().is_some_and(|point| point.is_complete));
        let waiting_since = cuts.waiting_since.get_or_insert_with(Instant::now);
        if !has_complete_point || waiting_since.elapsed() > CUT_AGE_MAX {
            self.set_points(&facts.image, mirror, pending, &|_| false)
                .await?;
        }
        Ok(())
    }

    /// Returns `false` if the metadata has changed since `image`.
    async fn set_points(
        &self,
        image: &MetadataImage,
        mirror: &Mirror,
        cut: &PendingCut,
        is_complete: &(dyn Fn(TopicId) -> bool + Sync),
    ) -> OpResult<bool> {
        let selection = Selection::new(&mirror.scope)?;
        let mut points = Vec::new();
        let mut has_changed = false;
        for ((mirrored, topic), topic_cut) in cut.topics(image, mirror) {
            let mut point = topic_cut.to_point(mirrored, cut.taken_at, is_complete(topic.topic_id));
            point
                .groups
                .retain(|group| selection.groups.selects(&group.id));
            has_changed |= mirrored
                .point
                .as_ref()
                .is_none_or(|old| !old.has_same_content(&point));
            points.push((
                point,
                topic
                    .partitions()
                    .map(|(_, state)| state.leader_epoch)
                    .collect(),
            ));
        }
        if !has_changed {
            return Ok(true);
        }
        match self
            .change_internally(mirror, MirrorChange::SetFailoverPoints(points))
            .await
        {
            Err(error) if error.code == KafkaError::InvalidUpdateVersion => Ok(false),
            result => result.map(|()| true),
        }
    }
}
