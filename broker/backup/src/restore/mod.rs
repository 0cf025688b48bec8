//! Restores a backup into this cluster (ADR 0078).
//!
//! The first request saves a `plan` with its `differences`. The order is then the `ownership` of the prefix, the users and
//! ACLs with their `revocations`, the `old_clients` of its names, each `partition` and its `topic`, and the offsets.
//! The topics stay closed until the end.
//! Each part skips what is done, so a request does a bounded amount of work, and repeating it continues even on another broker.

mod differences;
mod old_clients;
mod opening;
mod ownership;
mod partition;
mod plan;
mod revocations;
mod topic;

use std::collections::BTreeSet;
use std::time::Duration;

use differences::Merge;
pub(crate) use old_clients::Detachment;
use ownership::Ownership;
use plan::{Job, Plan};
use revocations::Revocations;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout_at};
pub use topic::Provenance;
use trimaran_api::controller::{RemoteChange, RemoteChanged};
use trimaran_api::paths;
use trimaran_api::rest::backup::{
    BackupRecords, BackupStatus, EndedRestores, Restoration, RestorePreview, RestoreRequest,
};
use trimaran_broker_ops::security::AuthorizerMode;
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_metadata::record::RemoteState;
use trimaran_metadata::settings::ORIGIN_TOPICS;
use trimaran_metadata::{
    MetadataImage, MetadataRecord, MetadataVersion, origins_of, portable_records,
};
use trimaran_remote_log::RestoreStage;
use trimaran_remote_log::store::StoreUrl;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, Timestamp, TopicId};

use super::claims::{Claim, Claims};
use super::offsets::RestoredTopics;
use super::source::{Source, read_backup};
use super::status::Depth;
use super::{BackupOps, conflict, list_names};

/// After this time, a request begins no further object, topic or group.
const STEP: Duration = Duration::from_secs(5);

/// The most records, and roughly the most bytes, in one request to the controllers.
const RECORDS_MAX: usize = 500;
const RECORDS_BYTES: usize = 256 << 10;

impl BackupOps {
    /// Performs the next step of a restore. It needs Alter on the cluster.
    ///
    /// # Errors
    /// Fails before changing anything if the backup conflicts with the cluster, or its cluster seems to be
    /// running. Fails if the store or the controllers do, and can then be repeated.
    pub async fn restore(
        &self,
        context: &RequestContext,
        request: RestoreRequest,
    ) -> OpResult<Restoration> {
        self.authorizer
            .require_on_cluster(context, Operation::Alter)?;
        let result = Box::pin(self.restore_step(context, &request)).await;
        if request.dry_run {
            return result;
        }
        let from = request
            .from
            .parse::<StoreUrl>()
            .ok()
            .map(|url| url.to_string());
        let details = json!({
            "from": from, "topics": request.topics, "force": request.force, "at": request.at,
            "latest": request.latest, "new_name": request.new_name, "partial": request.partial,
            "undo_revocations": request.undo_revocations,
        });
        self.authorizer.audit_change(
            context,
            "restore_backup",
            Resource::CLUSTER,
            details,
            &result,
        );
        result
    }

    async fn restore_step(
        &self,
        context: &RequestContext,
        request: &RestoreRequest,
    ) -> OpResult<Restoration> {
        if request.new_name.is_some() && request.topics.len() != 1 {
            return Err(conflict("a new name needs exactly one topic"));
        }
        let bucket = self.open_prefix(&request.from).await?;
        let mut ownership = Ownership::read(self.bucket()?).await?;
        if !bucket.is_read_only() && ownership.has_lost_prefix() {
            return Box::pin(self.reclaim(ownership, request)).await;
        }
        let mut job = Box::pin(self.plan_restore(bucket, &ownership, request)).await?;
        ownership
            .check_owner_has_stopped(request, self.metadata.expiry_time())
            .await?;
        let mut result = empty_result(&job.source);
        result.warnings.extend(job.outdated_warning());
        result
            .warnings
            .extend(self.unenforced_acls_warning(&job.source));
        if job.is_new || request.dry_run {
            let (topics, now) = (job.saved_topics(), self.metadata.now());
            let backup = job.source.describe(&topics, Depth::Objects, now).await?;
            let image = self.projected_image(&job, request);
            // The restore itself finds the damage of an earlier plan, and gives that up.
            if job.is_new {
                job.assess(&backup, request)?;
                Box::pin(self.check_earlier_topics(&mut job, request)).await?;
                self.note_differences(&mut job, request, &backup, &image);
                job.plan
                    .warnings
                    .extend(self.missing_acls_warnings(&job, request));
                Box::pin(self.require_idle_groups(&job, request)).await?;
            }
            if request.dry_run {
                if request.topics.is_empty() && !job.plan.has_metadata {
                    result.warnings.extend(self.select_records(&job, request).1);
                }
                result
                    .warnings
                    .extend(Box::pin(self.preview_topics(&job, request, &image)).await?);
                add_notes(&mut result, &job.plan);
                let detached = Box::pin(self.detach_old_clients(&job, request, true)).await;
                result.effects.extend(detached.effects);
                result.warnings.extend(detached.warnings);
                result.preview = Some(RestorePreview {
                    backup,
                    displaced_cluster: ownership.other_owner(),
                });
                return Ok(result);
            }
        }
        let (own, now) = (self.bucket()?, self.metadata.now());
        ownership
            .begin(&job, request, &self.metadata.image(), now)
            .await?;
        let mut claims = Claims::load(own).await?;
        claims.assert(job.claim(request, now), self.claim_end());
        claims.save(own).await?;
        if job.is_new {
            job.save(own).await?;
        }
        Box::pin(self.execute(context, job, ownership, request, result)).await
    }

    /// Does one step's work, and saves how far the plan has come.
    async fn execute(
        &self,
        context: &RequestContext,
        mut job: Job,
        mut ownership: Ownership<'_>,
        request: &RestoreRequest,
        mut result: Restoration,
    ) -> OpResult<Restoration> {
        let (own, restore) = (self.bucket()?, job.plan.id);
        if std::mem::take(&mut job.plan.is_complete) {
            job.plan.passed_groups = 0;
        }
        let step = Box::pin(self.continue_restore(context, &mut job, request, &mut result)).await;
        let image = self.metadata.image();
        job.plan
            .created
            .extend(result.topics.iter().map(|topic| topic.topic_id));
        job.plan.created_index = job.plan.created_index.max(image.position.index);
        if let Err(mut error) = step {
            job.fail(&image, &mut error);
            let saved = job.save(own).await;
            if job.plan.is_complete {
                saved?;
                self.end_claims(|claim| claim.restore == restore).await?;
                // A failed takeover stays unfinished, so that the old cluster's backup remains the prefix's default.
                if job.source.bucket.is_read_only() {
                    ownership.finish(RestoreStage::Partial).await?;
                }
            }
            return Err(error);
        }
        if result.is_complete {
            let ids = job.plan.topics.values().copied().collect();
            Box::pin(self.forget_own_producers(&ids)).await?;
            let (warnings, changes) =
                Box::pin(self.review_retention(&ids, !request.topics.is_empty())).await?;
            job.record_warnings(own, warnings).await?;
            self.change_settings(context, changes).await?;
        }
        add_notes(&mut result, &job.plan);
        result
            .warnings
            .extend(job.record_warnings(own, Vec::new()).await?);
        if result.is_complete {
            self.end_claims(|claim| claim.restore == restore).await?;
            self.open_topics(context, job.plan.topics.values().copied())
                .await?;
            let stage = match request.topics.is_empty() {
                true => RestoreStage::Complete,
                false => RestoreStage::Partial,
            };
            ownership.finish(stage).await?;
            job.plan.is_complete = true;
        }
        job.save(own).await?;
        Ok(result)
    }

    /// Ends all unfinished restores: it deletes the copies that have no topic, and opens the closed topics. It needs
    /// Alter on the cluster.
    ///
    /// # Errors
    /// Fails if the store or the controllers do, and can then be repeated.
    pub async fn give_up_restores(&self, context: &RequestContext) -> OpResult<EndedRestores> {
        self.authorizer
            .require_on_cluster(context, Operation::Alter)?;
        let result = Box::pin(self.end_restores(context)).await;
        let details = json!(result.as_ref().ok());
        self.authorizer.audit_change(
            context,
            "give_up_restores",
            Resource::CLUSTER,
            details,
            &result,
        );
        result
    }

    async fn end_restores(&self, context: &RequestContext) -> OpResult<EndedRestores> {
        let own = self.bucket()?;
        own.check_owner().await?;
        let claims = Claims::load(own).await?;
        for claim in claims.running() {
            if let (Some(mut plan), version) = own.load_if_intact::<Plan>(&claim.plan_key).await? {
                plan.end();
                own.save(&claim.plan_key, &plan, version).await?;
            }
        }
        let restores: BTreeSet<_> = claims.running().map(|claim| claim.restore).collect();
        self.end_claims(|claim| restores.contains(&claim.restore))
            .await?;
        let image = self.metadata.image();
        let deleted = image.deleted_topics.iter().map(|deleted| &deleted.topic);
        let closed: Vec<_> = image
            .topics
            .iter()
            .chain(deleted)
            .filter(|it| it.is_closed)
            .collect();
        let ids: BTreeSet<TopicId> = closed.iter().map(|topic| topic.topic_id).collect();
        // This command must also end a restore whose partitions are offline, or still loading.
        let reset = Box::pin(self.forget_own_producers(&ids)).await.err();
        let (mut warnings, changes) = Box::pin(self.review_retention(&ids, true)).await?;
        warnings.extend(reset.map(|error| format!("restart the producers of these topics, because their old state is still known: {error}")));
        self.change_settings(context, changes).await?;
        self.open_topics(context, ids).await?;
        let mut ownership = Ownership::read(own).await?;
        if !ownership.has_lost_prefix() {
            ownership.finish(RestoreStage::Partial).await?;
        }
        Ok(EndedRestores {
            restores: restores.len(),
            warnings,
            opened_topics: closed.iter().map(|topic| topic.name.clone()).collect(),
        })
    }

    /// Returns the end of a claim whose restore creates no further topic.
    fn claim_end(&self) -> (Timestamp, u64) {
        (self.metadata.now(), self.metadata.image().position.index)
    }

    /// Ends the selected claims, and deletes their unused copies.
    async fn end_claims(&self, is_selected: impl Fn(&Claim) -> bool + Send) -> OpResult<()> {
        let own = self.bucket()?;
        let mut claims = Claims::load(own).await?;
        claims.end(is_selected, self.claim_end());
        claims.save(own).await?;
        let (backup, _) = read_backup(own, own.cluster()).await?;
        for id in claims.abandoned_copies(&self.metadata.image(), backup.as_ref()) {
            // The backup's writer repeats the deletion, and reports a failure.
            if own.delete_topic(id).await.is_err() {
                break;
            }
        }
        Ok(())
    }

    async fn open_topics(
        &self,
        context: &RequestContext,
        ids: impl IntoIterator<Item = TopicId>,
    ) -> OpResult<()> {
        // This broker may not know yet that another has closed a topic, so the controllers select them.
        let ids: Vec<TopicId> = ids.into_iter().collect();
        if self.metadata.image().metadata_version() >= MetadataVersion::V12 {
            for ids in ids.chunks(RECORDS_MAX) {
                self.change(context, RemoteChange::OpenTopics(ids.to_vec()))
                    .await?;
            }
        }
        Ok(())
    }

    /// Returns the metadata in which the restore will create its topics.
    fn projected_image(&self, job: &Job, request: &RestoreRequest) -> MetadataImage {
        let image = self.metadata.image();
        let mut settings = Vec::new();
        if request.topics.is_empty() && !job.plan.has_metadata {
            settings = self.select_records(job, request).0.records;
            settings.retain(|record| matches!(record, MetadataRecord::Config(_)));
        }
        // The controllers reject invalid settings later, with their cause.
        image
            .replay_pending(&settings)
            .unwrap_or_else(|_| MetadataImage::clone(&image))
    }

    fn note_differences(
        &self,
        job: &mut Job,
        request: &RestoreRequest,
        status: &BackupStatus,
        image: &MetadataImage,
    ) {
        let backup = job.source.backup();
        let mut notes = match request.topics.is_empty() {
            true => self.select_records(job, request).0,
            false => Merge::default(),
        };
        notes.differences.extend(differences::of_topics(
            &job.missing_topics(image),
            backup,
            image,
        ));
        match &request.new_name {
            Some(name) => notes
                .differences
                .push(format!("no group gets offsets in '{name}'")),
            None => notes
                .differences
                .extend(differences::of_groups(backup, status)),
        }
        if !job.source.is_own() && !job.source.latest.skipped_schema_ids(image).is_empty() {
            notes.effects.push(
                "the schema registry skips the ids that the backup's cluster may have issued"
                    .to_owned(),
            );
        }
        (job.plan.differences, job.plan.effects) = (notes.differences, notes.effects);
    }

    /// Below `metadata.version` 12, no topic can be closed. A running consumer would then begin before it has its offsets.
    async fn require_idle_groups(&self, job: &Job, request: &RestoreRequest) -> OpResult<()> {
        if self.metadata.image().metadata_version() >= MetadataVersion::V12
            || request.new_name.is_some()
        {
            return Ok(());
        }
        let active = self.groups_with_members().await;
        let readers = job.source.backup().groups().iter().filter(|group| {
            active.contains(&group.id)
                && (group.offsets.iter()).any(|(id, ..)| job.plan.topics.contains_key(&id.topic_id))
        });
        let names = list_names(readers.map(|group| format!("'{}'", group.id)));
        match names.is_empty() {
            true => Ok(()),
            false => Err(conflict(format!(
                "these groups have members, which could skip restored records: {names}; stop them, or run: trimaran features upgrade"
            ))),
        }
    }

    fn unenforced_acls_warning(&self, source: &Source) -> Option<String> {
        (source.contents().acls > 0 && self.authorizer.security.mode() != AuthorizerMode::Enforce).then(|| {
            "the backup has ACLs, but this cluster does not enforce any now, so all its clients can read the restored records".to_owned()
        })
    }

    /// A restore of single topics brings no ACLs, so this cluster may allow more than was allowed at the checkpoint or since.
    fn missing_acls_warnings(&self, job: &Job, request: &RestoreRequest) -> Vec<String> {
        let security = &self.authorizer.security;
        if request.topics.is_empty() || security.mode() != AuthorizerMode::Enforce {
            return Vec::new();
        }
        let image = self.metadata.image();
        let records = [job.source.backup(), &job.source.latest]
            .map(|backup| &backup.records[..])
            .concat();
        // The ACLs of a copy's origins protect it too.
        let names = job.saved_topics().into_iter().flat_map(|topic| {
            let (name, origins) = (topic.name.as_str(), topic.configs.get(ORIGIN_TOPICS));
            origins_of(name, origins.map(String::as_str)).chain([name])
        });
        let warnings = BTreeSet::from_iter(names).into_iter().filter_map(|name| {
            differences::of_access(name, &records, &image, security.policy.allow_if_no_acl)
        });
        warnings.collect()
    }

    /// Returns the metadata of a whole restore, and a warning for each revocation since its checkpoint.
    fn select_records(&self, job: &Job, request: &RestoreRequest) -> (Merge, Vec<String>) {
        let (image, users) = (self.metadata.image(), &job.plan.existing_users);
        let records = job.source.backup().records.clone();
        let mut merge = Merge::new(records, &image, users, job.has_other_topics(&image));
        if !job.source.has_newer_metadata() {
            return (merge, Vec::new());
        }
        let is_open_without_acls = self.authorizer.security.policy.allow_if_no_acl;
        let revocations =
            Revocations::find(&merge.records, &job.source.latest, is_open_without_acls);
        let warnings = revocations.warnings(request.undo_revocations);
        if !request.undo_revocations {
            merge.records = revocations.into_records();
        }
        (merge, warnings)
    }

    async fn restore_metadata(
        &self,
        context: &RequestContext,
        job: &mut Job,
        request: &RestoreRequest,
    ) -> OpResult<()> {
        if request.topics.is_empty() {
            let (merge, warnings) = self.select_records(job, request);
            job.record_warnings(self.bucket()?, warnings).await?;
            self.restore_records(context, &merge.records).await?;
        }
        if !job.source.is_own() {
            let skipped = job.source.latest.skipped_schema_ids(&self.metadata.image());
            self.restore_records(context, &skipped).await?;
        }
        job.plan.has_metadata = true;
        job.save(self.bucket()?).await
    }

    async fn continue_restore(
        &self,
        context: &RequestContext,
        job: &mut Job,
        request: &RestoreRequest,
        result: &mut Restoration,
    ) -> OpResult<()> {
        if !job.plan.has_metadata {
            self.restore_metadata(context, job, request).await?;
        }
        let detached = Box::pin(self.detach_old_clients(job, request, false)).await;
        if detached.has_removed_members {
            job.plan.members_removed_at = Some(self.metadata.now());
        }
        job.plan.add_notes(detached.effects, detached.warnings);
        let deadline = Instant::now() + STEP;
        let mut restored = RestoredTopics::default();
        let topics = job
            .topics()
            .into_iter()
            .map(|(topic, id)| (topic.clone(), id));
        for (topic, id) in topics.collect::<Vec<_>>() {
            if job.plan.was_removed(id, &self.metadata.image()) {
                result.warnings.push(format!(
                    "'{}' was deleted during the restore, and stays deleted",
                    topic.name
                ));
                continue;
            }
            restored.ids.insert(topic.topic_id, id);
            restored
                .copied
                .extend((topic.records == BackupRecords::Copied).then_some(id));
            if self.metadata.image().live_or_deleted_topic(id).is_some() {
                continue;
            }
            if result.remaining_topics > 0
                || (!result.topics.is_empty() && Instant::now() > deadline)
            {
                result.remaining_topics += 1;
            } else {
                self.restore_topic(context, job, &topic, request, deadline, result)
                    .await?;
            }
        }
        if result.remaining_topics > 0 || !result.topics.is_empty() {
            return Ok(());
        }
        // The groups read the original topic, and would only appear to lag in its copy.
        restored.ids.retain(|_, _| request.new_name.is_none());
        if Box::pin(self.restore_groups(job, &mut restored, deadline, result)).await? {
            let loading = |image: &MetadataImage| count_loading(&job.plan, image);
            let _ = timeout_at(
                deadline,
                self.metadata.wait_until(|image| loading(image) == 0),
            )
            .await;
            if let Some(removed_at) = job.plan.members_removed_at {
                let elapsed = Duration::from_millis(self.metadata.now().0.abs_diff(removed_at.0));
                sleep(old_clients::REJOIN_TIME.saturating_sub(elapsed)).await;
            }
            result.loading_partitions = loading(&self.metadata.image());
            result.is_complete = result.loading_partitions == 0;
        }
        Ok(())
    }

    async fn change(&self, context: &RequestContext, change: RemoteChange) -> OpResult<()> {
        let changed = self
            .controllers
            .post_change(context, paths::REMOTE_CHANGES, &change);
        let RemoteChanged { index } = Box::pin(changed).await?;
        self.metadata
            .wait_until(|image| image.position.index >= index)
            .await;
        Ok(())
    }

    async fn restore_records(
        &self,
        context: &RequestContext,
        records: &[MetadataRecord],
    ) -> OpResult<()> {
        let encode = |record: &MetadataRecord| serde_json::to_vec(record).unwrap_or_default();
        let existing = portable_records(&self.metadata.image());
        let existing: BTreeSet<Vec<u8>> = existing.iter().map(encode).collect();
        let mut records = records.to_vec();
        records.retain(|record| !existing.contains(&encode(record)));
        let mut batch = Vec::new();
        let mut bytes = 0;
        for (index, record) in records.iter().enumerate() {
            bytes += encode(record).len();
            batch.push(record.clone());
            if batch.len() == RECORDS_MAX || bytes >= RECORDS_BYTES || index + 1 == records.len() {
                let change = RemoteChange::RestoreRecords(std::mem::take(&mut batch));
                self.change(context, change).await?;
                bytes = 0;
            }
        }
        Ok(())
    }

    /// Gives groups their offsets until the deadline, and returns whether none remains.
    async fn restore_groups(
        &self,
        job: &mut Job,
        topics: &mut RestoredTopics,
        deadline: Instant,
        result: &mut Restoration,
    ) -> OpResult<bool> {
        let (groups, plan) = (job.source.backup().groups(), &mut job.plan);
        let first = plan.passed_groups;
        if first == 0 {
            (plan.has_skipped_groups, plan.group_warnings) = (false, Vec::new());
        }
        for group in groups.iter().skip(first) {
            if plan.passed_groups > first && Instant::now() > deadline {
                return Ok(false);
            }
            match Box::pin(self.restore_group(group, topics)).await {
                Ok(restored) => {
                    result.restored_groups += usize::from(restored.has_offsets);
                    result.lowered_offsets += restored.lowered;
                    plan.group_warnings.extend(restored.warnings);
                }
                Err(error)
                    if error.code.is_retriable() && error.code != KafkaError::GroupIdNotFound =>
                {
                    return Err(error);
                }
                Err(error) => {
                    let id = &group.id;
                    plan.has_skipped_groups = true;
                    plan.group_warnings.push(format!(
                        "the offsets of group '{id}' were not restored: {error}; the same command tries again"
                    ));
                }
            }
            plan.passed_groups += 1;
        }
        result.warnings.extend(plan.group_warnings.clone());
        Ok(true)
    }
}

/// Counts the partitions of closed topics whose leaders are still downloading their records.
fn count_loading(plan: &Plan, image: &MetadataImage) -> usize {
    let topics = plan.topics.values().filter_map(|id| image.topics.get(*id));
    let closed = topics.filter(|topic| topic.is_closed);
    let states = closed.flat_map(|topic| {
        topic
            .partitions()
            .map(|(index, _)| topic.remote_state(index))
    });
    states
        .filter(|state| matches!(state, Some(RemoteState::LoadingUntil(_))))
        .count()
}

fn add_notes(result: &mut Restoration, plan: &Plan) {
    result.warnings.extend(plan.warnings.clone());
    (result.differences, result.effects) = (plan.differences.clone(), plan.effects.clone());
}

fn empty_result(source: &Source) -> Restoration {
    Restoration {
        contents: source.contents(),
        topics: Vec::new(),
        remaining_topics: 0,
        restored_groups: 0,
        lowered_offsets: 0,
        copied_bytes: 0,
        is_reclaim: false,
        preview: None,
        differences: Vec::new(),
        effects: Vec::new(),
        loading_partitions: 0,
        warnings: Vec::new(),
        is_complete: false,
    }
}
