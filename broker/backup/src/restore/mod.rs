//! Restores a backup into this cluster.
//!
//! The first request saves a `plan`. The order is then the `ownership` of the prefix, the users and ACLs with their
//! `revocations`, each `topic`, and the offsets. Each part skips what is done, so a request does a bounded amount of work, and
//! repeating it continues even on another broker.

mod ownership;
mod plan;
mod revocations;
mod topic;

use std::collections::BTreeSet;
use std::time::Duration;

use ownership::Ownership;
use plan::{Job, user_of};
use revocations::Revocations;
use serde_json::json;
use tokio::time::Instant;
use trimaran_api::controller::{RemoteChange, RemoteChanged};
use trimaran_api::paths;
use trimaran_api::rest::backup::{BackupRecords, Restoration, RestorePreview, RestoreRequest};
use trimaran_broker_ops::security::AuthorizerMode;
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_metadata::{MetadataRecord, portable_records};
use trimaran_remote_log::RestoreStage;
use trimaran_remote_log::store::StoreUrl;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::KafkaError;

use super::offsets::RestoredTopics;
use super::source::Source;
use super::status::Depth;
use super::{BackupOps, conflict};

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
            let backup = job
                .source
                .describe(&job.saved_topics(), Depth::Objects)
                .await?;
            // The restore itself finds the damage of an earlier plan, and gives that up.
            if job.is_new {
                job.assess(&backup, request)?;
            }
            if request.dry_run {
                if request.topics.is_empty() && !job.plan.has_metadata {
                    result.warnings.extend(self.select_records(&job, request).1);
                }
                result.warnings.extend(job.plan.warnings);
                result.preview = Some(RestorePreview {
                    backup,
                    displaced_cluster: ownership.other_owner(),
                });
                return Ok(result);
            }
        }
        ownership
            .begin(&job, request, &self.metadata.image(), self.metadata.now())
            .await?;
        if job.is_new {
            job.save(self.bucket()?).await?;
        }
        self.execute(context, job, ownership, request, result).await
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
        result.warnings.extend(job.plan.warnings.clone());
        if let Err(error) =
            Box::pin(self.continue_restore(context, &mut job, request, &mut result)).await
        {
            let error = job
                .fail(self.bucket()?, &self.metadata.image(), error)
                .await?;
            // A failed takeover stays unfinished, so that the old cluster's backup remains the prefix's default.
            if job.plan.is_complete && job.source.bucket.is_read_only() {
                ownership.finish(RestoreStage::Partial).await?;
            }
            return Err(error);
        }
        result
            .warnings
            .extend(job.record_warnings(self.bucket()?, Vec::new()).await?);
        if result.is_complete {
            let stage = match request.topics.is_empty() {
                true => RestoreStage::Complete,
                false => RestoreStage::Partial,
            };
            ownership.finish(stage).await?;
            job.plan.is_complete = true;
        }
        job.plan
            .created
            .extend(result.topics.iter().map(|topic| topic.topic_id));
        job.plan.created_index = job
            .plan
            .created_index
            .max(self.metadata.image().position.index);
        job.save(self.bucket()?).await?;
        Ok(result)
    }

    fn unenforced_acls_warning(&self, source: &Source) -> Option<String> {
        (source.contents().acls > 0 && self.authorizer.security.mode() != AuthorizerMode::Enforce).then(|| {
            "the backup has ACLs, but this cluster does not enforce any now, so all its clients can read the restored records".to_owned()
        })
    }

    /// Returns the metadata of a whole restore, and a warning for each revocation since its checkpoint.
    fn select_records(
        &self,
        job: &Job,
        request: &RestoreRequest,
    ) -> (Vec<MetadataRecord>, Vec<String>) {
        let selected = job.source.backup();
        let latest = &job.source.latest;
        let mut records = selected.records.clone();
        records.retain(|record| {
            user_of(record).is_none_or(|name| !job.plan.existing_users.contains(&name))
        });
        if !job.source.has_newer_metadata() {
            return (records, Vec::new());
        }
        let is_open_without_acls = self.authorizer.security.policy.allow_if_no_acl;
        let revocations = Revocations::find(&records, latest, is_open_without_acls);
        let warnings = revocations.warnings(request.undo_revocations);
        match request.undo_revocations {
            true => (records, warnings),
            false => (revocations.into_records(), warnings),
        }
    }

    async fn restore_metadata(
        &self,
        context: &RequestContext,
        job: &mut Job,
        request: &RestoreRequest,
    ) -> OpResult<()> {
        if request.topics.is_empty() {
            let (records, warnings) = self.select_records(job, request);
            job.record_warnings(self.bucket()?, warnings).await?;
            self.restore_records(context, &records).await?;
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
        let deadline = Instant::now() + STEP;
        let mut restored = RestoredTopics::default();
        for (topic, id) in job.topics() {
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
                self.restore_topic(context, job, topic, request, deadline, result)
                    .await?;
            }
        }
        if result.remaining_topics > 0 || !result.topics.is_empty() {
            return Ok(());
        }
        // The groups read the original topic, and would only appear to lag in its copy.
        restored.ids.retain(|_, _| request.new_name.is_none());
        let earlier_warnings = result.warnings.len();
        self.restore_groups(&job.source, &restored, deadline, result)
            .await?;
        job.plan.has_skipped_groups = result.warnings.len() > earlier_warnings;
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

    async fn restore_groups(
        &self,
        source: &Source,
        topics: &RestoredTopics,
        deadline: Instant,
        result: &mut Restoration,
    ) -> OpResult<()> {
        for group in source.backup().groups() {
            if result.restored_groups > 0 && Instant::now() > deadline {
                return Ok(());
            }
            match Box::pin(self.restore_group(group, topics)).await {
                Ok(None) => {}
                Ok(Some(lowered)) => {
                    result.restored_groups += 1;
                    result.lowered_offsets += lowered;
                }
                Err(error)
                    if error.code.is_retriable() && error.code != KafkaError::GroupIdNotFound =>
                {
                    return Err(error);
                }
                Err(error) => {
                    let id = &group.id;
                    result.warnings.push(format!(
                        "the offsets of group '{id}' were not restored: {error}; the same command tries again"
                    ));
                }
            }
        }
        result.is_complete = true;
        Ok(())
    }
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
        warnings: Vec::new(),
        is_complete: false,
    }
}
