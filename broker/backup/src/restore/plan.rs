//! [`Plan`]: the checkpoint and the topics of a restore. It is saved in this cluster's prefix, so that every
//! step uses the same ones while the source adds checkpoints.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use serde::{Deserialize, Serialize};
use trimaran_api::rest::backup::{BackupStatus, BackupTopic, BackupTopicState, RestoreRequest};
use trimaran_broker_ops::{OpError, OpResult, Reason};
use trimaran_metadata::settings::{COORDINATOR_TOPICS, has_checkpoints};
use trimaran_metadata::{MetadataImage, MetadataRecord, portable_records};
use trimaran_remote_log::store::Version;
use trimaran_remote_log::{Bucket, ClusterIdentity, DatedId, Owner, Restore, RestoreStage};
use trimaran_types::{Timestamp, TopicId, TopicName};

use super::ownership::Ownership;
use super::partition::TopicProgress;
use crate::checkpoint::HistoryEntry;
use crate::claims::{Claim, ClaimedTopic, restores_key, warnings_key};
use crate::document::{Backup, SavedTopic};
use crate::source::{Source, other_backups, read_owner, select_cluster};
use crate::status::damage;
use crate::{BackupOps, conflict, format_time, list_names};

const TORN: &str = "transactions may be torn, and offsets may be ahead of their output";

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Plan {
    pub id: DatedId,
    cluster: ClusterIdentity,
    checkpoint: Option<HistoryEntry>,
    /// The time in the request.
    at: Option<Timestamp>,
    /// Each topic's id in this cluster, by its id in the backup.
    pub topics: BTreeMap<TopicId, TopicId>,
    pub warnings: Vec<String>,
    pub is_complete: bool,
    /// Whether a repetition of the complete restore should try some groups again.
    pub has_skipped_groups: bool,
    /// Whether the users, ACLs and schemas are restored. Doing that again would undo later changes.
    pub has_metadata: bool,
    /// The users that the cluster had before, which get no further credentials.
    pub existing_users: BTreeSet<String>,
    /// The topics that earlier steps have created, and an index of the metadata log that has them.
    pub created: BTreeSet<TopicId>,
    pub created_index: u64,
    /// See [`trimaran_api::rest::backup::Restoration`].
    #[serde(default)]
    pub differences: Vec<String>,
    #[serde(default)]
    pub effects: Vec<String>,
    /// The topics that are being copied, by their ids in this cluster.
    #[serde(default)]
    pub progress: BTreeMap<TopicId, TopicProgress>,
    /// How many of the backup's groups have been given their offsets.
    #[serde(default)]
    pub passed_groups: usize,
    /// The warnings about those groups.
    #[serde(default)]
    pub group_warnings: Vec<String>,
    /// When the restore last removed members from their groups.
    #[serde(default)]
    pub members_removed_at: Option<Timestamp>,
}

impl Plan {
    /// Returns whether `request` asks for what this plan restores.
    fn matches(&self, request: &RestoreRequest, source: &Source) -> bool {
        let history = &source.latest.history;
        let is_same_point = match &self.checkpoint {
            None => request.latest || history.newest().is_none(),
            Some(planned) => {
                let requested = request.at.and_then(|at| history.at(at));
                let is_requested =
                    request.at == self.at || requested.is_some_and(|entry| entry.id == planned.id);
                !request.latest && is_requested && history.oldest() <= Some(planned.id)
            }
        };
        is_same_point && self.cluster == source.cluster
    }

    /// Adds the effects and the warnings that the plan does not have yet.
    pub(super) fn add_notes(&mut self, effects: Vec<String>, warnings: Vec<String>) {
        for (notes, mut new) in [(&mut self.effects, effects), (&mut self.warnings, warnings)] {
            new.retain(|note| !notes.contains(note));
            notes.extend(new);
        }
    }

    /// Makes sure that no request continues the plan.
    pub(super) fn end(&mut self) {
        (self.is_complete, self.has_skipped_groups) = (true, false);
        self.progress.clear();
    }

    fn is_resumable(&self, image: &MetadataImage) -> bool {
        let mut ids = self.topics.values();
        match self.is_complete {
            true => self.has_skipped_groups && ids.all(|id| image.topics.get(*id).is_some()),
            false => !ids.any(|id| self.was_removed(*id, image)) || self.has_created_topics(image),
        }
    }

    /// Returns whether a client has removed a topic since this restore created it. Its id must not return.
    pub(super) fn was_removed(&self, id: TopicId, image: &MetadataImage) -> bool {
        let was_created = self.created.contains(&id) && image.position.index >= self.created_index;
        image.purged_backups.contains(&id)
            || (was_created && image.live_or_deleted_topic(id).is_none())
    }

    fn has_created_topics(&self, image: &MetadataImage) -> bool {
        self.topics
            .values()
            .any(|id| image.live_or_deleted_topic(*id).is_some())
    }

    fn unfinished_error(&self) -> OpError {
        let point = self.checkpoint.as_ref().map_or_else(
            || "--latest".to_owned(),
            |entry| format!("--at {}", format_time(entry.summary.at)),
        );
        conflict(format!(
            "an unfinished restore has created topics from another point in time; continue it with --cluster {} {point}, \
             unless that has expired; or start again in a new cluster; or mix both points with --partial; or end it with --give-up",
            self.cluster
        ))
    }
}

/// A plan with its source.
#[derive(Debug)]
pub(super) struct Job {
    pub source: Source,
    pub plan: Plan,
    /// Whether this request has made the plan.
    pub is_new: bool,
    key: String,
    warnings_lock: tokio::sync::Mutex<()>,
    version: Option<Version>,
}

impl Job {
    /// Returns the topics to restore, each with its id in this cluster.
    pub(super) fn topics(&self) -> Vec<(&SavedTopic, TopicId)> {
        let topics = self.source.topics.iter();
        topics
            .filter_map(|topic| Some((topic, *self.plan.topics.get(&topic.topic_id)?)))
            .collect()
    }

    pub(super) fn checkpoint_id(&self) -> Option<DatedId> {
        self.plan.checkpoint.as_ref().map(|entry| entry.id)
    }

    pub(super) fn saved_topics(&self) -> Vec<&SavedTopic> {
        self.topics().into_iter().map(|(topic, _)| topic).collect()
    }

    /// Returns those of [`Self::topics`] that the restore has yet to create.
    pub(super) fn missing_topics(&self, image: &MetadataImage) -> Vec<(&SavedTopic, TopicId)> {
        let mut topics = self.topics();
        topics.retain(|(_, id)| {
            image.live_or_deleted_topic(*id).is_none() && !self.plan.was_removed(*id, image)
        });
        topics
    }

    /// Returns whether the cluster has topics of clients besides those that are restored.
    pub(super) fn has_other_topics(&self, image: &MetadataImage) -> bool {
        let restored: BTreeSet<&TopicId> = self.plan.topics.values().collect();
        let mut topics = image.topics.iter();
        topics.any(|it| {
            !restored.contains(&it.topic_id) && !COORDINATOR_TOPICS.contains(&it.name.as_str())
        })
    }

    /// Returns what the restore owns and needs from `now` on.
    pub(super) fn claim(&self, request: &RestoreRequest, now: Timestamp) -> Claim {
        let topics = self.topics();
        let deletions = topics
            .iter()
            .filter_map(|(topic, _)| Some(Timestamp(topic.deleted_at?.0 - 1)));
        let checkpoint = self.plan.checkpoint.iter().map(|entry| entry.summary.at);
        let since = deletions
            .chain(checkpoint)
            .fold(self.plan.id.at, Timestamp::min);
        let is_elsewhere = self.source.bucket.is_read_only();
        let claimed = topics.iter().map(|(topic, id)| ClaimedTopic {
            name: request.new_name.as_ref().unwrap_or(&topic.name).clone(),
            origin: topic.topic_id,
            copy: (is_elsewhere || *id != topic.topic_id).then_some(*id),
        });
        Claim {
            restore: self.plan.id,
            plan_key: self.key.clone(),
            topics: claimed.collect(),
            hold: self.source.is_own().then(|| Claim::hold(since, now)),
            ended: None,
        }
    }

    pub(super) async fn save(&mut self, own: &Bucket) -> OpResult<()> {
        self.version = Some(own.save(&self.key, &self.plan, self.version.take()).await?);
        Ok(())
    }

    /// Saves warnings about a change before it is made, and returns all that are saved. A response can be lost,
    /// and no later step sees their cause again.
    pub(super) async fn record_warnings(
        &self,
        own: &Bucket,
        new: Vec<String>,
    ) -> OpResult<BTreeSet<String>> {
        let _turn = self.warnings_lock.lock().await;
        let key = warnings_key(own, self.plan.id);
        let (saved, version) = own.load_if_intact::<BTreeSet<String>>(&key).await?;
        let mut warnings = saved.unwrap_or_default();
        if !new.is_empty() {
            warnings.extend(new);
            own.save(&key, &warnings, version).await?;
        }
        Ok(warnings)
    }

    /// Returns a warning if the request means the newest checkpoint, and that is no longer the planned one.
    pub(super) fn outdated_warning(&self) -> Option<String> {
        let planned = self
            .plan
            .checkpoint
            .as_ref()
            .filter(|_| self.plan.at.is_none())?;
        (self.source.latest.history.newest() > Some(planned.id)).then(|| {
        format!(
            "the backup has newer checkpoints than that of {}, with which this restore began; they need a new restore",
            format_time(planned.summary.at)
        )
    })
    }

    /// Gives the plan up after a permanent `error`, unless it has created a topic. The next attempt can then use
    /// a checkpoint that a repair has written.
    pub(super) fn fail(&mut self, image: &MetadataImage, error: &mut OpError) {
        if error.reason != Some(Reason::BackupConflict) {
            return;
        }
        if self.plan.has_created_topics(image) {
            error.message += "; another checkpoint needs a new cluster, or --at with --partial, which mixes both";
        } else {
            self.plan.end();
        }
    }

    /// Rejects damage and inconsistency unless the request accepts them, and notes what the restore leaves out.
    pub(super) fn assess(
        &mut self,
        status: &BackupStatus,
        request: &RestoreRequest,
    ) -> OpResult<()> {
        let partitions = status.topics.iter().flat_map(|topic| &topic.partitions);
        let damage: Vec<String> = damage(&status.topics).collect();
        if let Some(first) = damage.first().filter(|_| !request.partial) {
            return Err(damage_error(&format!(
                "{first} (damaged partitions: {})",
                damage.len()
            )));
        }
        let mut warnings: Vec<String> = self.check_consistency(request)?.into_iter().collect();
        warnings.extend(self.mirror_warnings());
        warnings.extend(status.topics.iter().filter_map(topic_warning));
        let later: i64 = partitions
            .filter_map(|partition| Some(partition.uploaded_end_offset?.0 - partition.end_offset.0))
            .sum();
        if later > 0 && request.at.is_none() {
            warnings.push(format!(
                "the bucket has {later} records after the checkpoint, which only --latest restores"
            ));
        }
        for (backup, cause) in [
            (&self.source.latest, "were created after the checkpoint"),
            (self.source.backup(), "were purged after the checkpoint"),
        ] {
            let omitted: Vec<&str> = self
                .source
                .omitted(backup)
                .into_iter()
                .map(|topic| topic.name.as_str())
                .collect();
            if request.topics.is_empty() && !omitted.is_empty() {
                warnings.push(format!(
                    "these topics {cause}, and are not restored: {}",
                    omitted.join(", ")
                ));
            }
        }
        self.plan.warnings.extend(warnings);
        Ok(())
    }

    /// Returns a warning if transactions may be torn.
    fn check_consistency(&self, request: &RestoreRequest) -> OpResult<Option<String>> {
        let Some((entry, _)) = &self.source.checkpoint else {
            return Ok(Some(format!("this restore uses no checkpoint, so {TORN}")));
        };
        let verdict = self.source.verdict(&self.saved_topics());
        let Some(cause) = verdict.objection else {
            return Ok(None);
        };
        let description = format!(
            "the checkpoint of {} is inconsistent ({cause}), so {TORN}",
            format_time(entry.summary.at)
        );
        if request.partial {
            return Ok(Some(description + &self.affected_groups()));
        }
        let alternative = verdict.consistent.map(|earlier| {
            format!(
                ", or restore the last consistent one with --at {}",
                format_time(earlier.at)
            )
        });
        Err(conflict(format!(
            "{description}; accept that with --partial{}",
            alternative.unwrap_or_default()
        )))
    }

    /// Returns the end of a warning, which names the groups with offsets in the restored topics. The cluster cannot
    /// see where they write.
    fn affected_groups(&self) -> String {
        let groups = self.source.backup().groups().iter();
        let readers = groups.filter(|group| {
            (group.offsets.iter()).any(|(id, ..)| self.plan.topics.contains_key(&id.topic_id))
        });
        let names = list_names(readers.map(|group| format!("'{}'", group.id)));
        match names.is_empty() {
            true => names,
            false => format!("; check these groups: {names}"),
        }
    }

    /// Returns the warnings about topics that a mirror wrote.
    fn mirror_warnings(&self) -> Vec<String> {
        let Some((_, checkpoint)) = &self.source.checkpoint else {
            return Vec::new();
        };
        let caveat = checkpoint.caveat(|id| self.plan.topics.contains_key(&id));
        let torn = caveat.map(|caveat| format!("{caveat}; so {TORN}{}", self.affected_groups()));
        let earlier = checkpoint.source_cut_at.map(|at| {
            format!(
                "the topics of the standby end at their source's cut of {}",
                format_time(at)
            )
        });
        torn.into_iter().chain(earlier).collect()
    }
}

/// Returns a warning if a topic's records are not those of the checkpoint.
fn topic_warning(topic: &BackupTopic) -> Option<String> {
    let name = &topic.name;
    match topic.state {
        BackupTopicState::Live => topic.is_frozen.then(|| {
            format!("'{name}' lacks its records since remote.log.copy.disable was set, so transactions with it may be torn")
        }),
        BackupTopicState::Deleted | BackupTopicState::SetAside => Some(format!(
            "'{name}' gets its last uploads, but no offsets of groups; --at a time before its deletion restores a checkpoint with them"
        )),
    }
}

pub(super) fn damage_error(damage: &str) -> OpError {
    conflict(format!(
        "{damage}; put the object back, or restore the intact rest with --partial"
    ))
}

impl BackupOps {
    /// Continues the unfinished plan for the same topics, or makes one.
    pub(super) async fn plan_restore(
        &self,
        bucket: Bucket,
        ownership: &Ownership<'_>,
        request: &RestoreRequest,
    ) -> OpResult<Job> {
        let own = self.bucket()?;
        let names: BTreeSet<&String> = request.topics.iter().collect();
        let digest = BuildHasherDefault::<DefaultHasher>::new().hash_one((
            bucket.location(),
            names,
            &request.new_name,
        ));
        let key = restores_key(own, format_args!("{digest:016x}"));
        let (saved, version) = own.load_if_intact::<Plan>(&key).await?;
        let image = self.metadata.image();
        let saved = saved.filter(|plan| plan.is_resumable(&image));
        let owner = read_owner(&bucket).await?;
        let cluster = match (&request.cluster, &saved) {
            (None, Some(plan)) => plan.cluster.clone(),
            (None, None) if !bucket.is_read_only() => ownership.default_source(request).clone(),
            (named, _) => select_cluster(&bucket, owner.as_ref(), named.as_deref()).await?,
        };
        let is_finished =
            ownership.is_own() && ownership.owner.stage() == Some(RestoreStage::Complete);
        if request.topics.is_empty()
            && saved.is_none()
            && (is_finished || cluster == *own.cluster())
        {
            let advice = other_backups(own).await?;
            let cause = if cluster == *own.cluster() {
                "the prefix belongs to this cluster"
            } else {
                "this cluster has already completed a restore"
            };
            return Err(conflict(format!(
                "{cause}, and there is nothing left to restore; a whole restore needs a new cluster{advice}"
            )));
        }
        let mut source = Source::open(bucket, cluster).await?;
        if source.latest.history.newest().is_some() && !has_checkpoints(&image) {
            return Err(conflict(
                "this backup needs metadata.version 11; run: trimaran features upgrade",
            ));
        }
        let (plan, is_new) = match saved {
            Some(plan) if plan.matches(request, &source) => {
                source
                    .select(plan.checkpoint.clone(), plan.at.is_none())
                    .await?;
                (plan, false)
            }
            Some(plan) if plan.has_created_topics(&image) && !request.partial => {
                return Err(plan.unfinished_error());
            }
            _ => {
                source
                    .select(
                        source.find_checkpoint(request.at, request.latest)?,
                        request.at.is_none(),
                    )
                    .await?;
                (
                    new_plan(
                        &source,
                        owner.as_ref(),
                        ownership,
                        request,
                        &image,
                        self.metadata.now(),
                    )?,
                    true,
                )
            }
        };
        let job = Job {
            source,
            plan,
            is_new,
            key,
            version,
            warnings_lock: tokio::sync::Mutex::default(),
        };
        check_conflicts(&job, request, &image)?;
        Ok(job)
    }
}

fn new_plan(
    source: &Source,
    owner: Option<&Owner>,
    ownership: &Ownership<'_>,
    request: &RestoreRequest,
    image: &MetadataImage,
    now: Timestamp,
) -> OpResult<Plan> {
    let is_whole = request.topics.is_empty();
    // Brokers discard the log of a topic whose removal they replay, so an id never returns to a cluster.
    let was_deleted = |id: TopicId| {
        let own = ownership.own_backup.as_ref();
        let is_listed = own
            .and_then(|backup| backup.topic(id))
            .is_some_and(|topic| topic.state != BackupTopicState::SetAside);
        image.live_or_deleted_topic(id).is_none()
            && (is_listed || image.purged_backups.contains(&id))
    };
    let selects_other_records = !is_whole && (request.at.is_some() || request.latest);
    let mut topics = BTreeMap::new();
    for topic in select_topics(source, request)? {
        let id = topic.topic_id;
        let is_copy = request.new_name.is_some()
            || was_deleted(id)
            || (source.bucket.is_read_only() && !is_whole)
            || (selects_other_records && image.live_or_deleted_topic(id).is_some());
        topics.insert(
            id,
            if is_copy {
                TopicId::from_uuid(uuid::Uuid::new_v4())
            } else {
                id
            },
        );
    }
    Ok(Plan {
        id: DatedId::new(now),
        cluster: source.cluster.clone(),
        checkpoint: source.checkpoint.as_ref().map(|(entry, _)| entry.clone()),
        at: request.at,
        topics,
        warnings: owner
            .filter(|_| is_whole)
            .and_then(|owner| partial_backup_warning(owner, &source.cluster))
            .into_iter()
            .chain(schema_warning(source, image).filter(|_| !is_whole))
            .collect(),
        is_complete: false,
        has_skipped_groups: false,
        has_metadata: false,
        existing_users: portable_records(image).iter().filter_map(user_of).collect(),
        created: BTreeSet::new(),
        created_index: 0,
        differences: Vec::new(),
        effects: Vec::new(),
        progress: BTreeMap::new(),
        passed_groups: 0,
        group_warnings: Vec::new(),
        members_removed_at: None,
    })
}

fn select_topics<'a>(
    source: &'a Source,
    request: &RestoreRequest,
) -> OpResult<Vec<&'a SavedTopic>> {
    let is_live = |topic: &&SavedTopic| topic.state == BackupTopicState::Live;
    if request.topics.is_empty() {
        return Ok(source.topics.iter().filter(is_live).collect());
    }
    let find = |name: &String| {
        let mut named = source
            .topics
            .iter()
            .filter(|topic| topic.name.as_str() == name);
        let found = named.clone().find(is_live).or_else(|| named.next_back());
        let exists = source
            .latest
            .topics
            .iter()
            .any(|topic| topic.name.as_str() == name);
        let advice = if exists {
            " at that checkpoint; use another time, or --latest"
        } else {
            ""
        };
        found.ok_or_else(|| conflict(format!("the backup has no topic '{name:.300}'{advice}")))
    };
    request.topics.iter().map(find).collect()
}

fn check_conflicts(job: &Job, request: &RestoreRequest, image: &MetadataImage) -> OpResult<()> {
    for (topic, id) in job.topics() {
        if job.plan.was_removed(id, image) {
            continue;
        }
        let name: &TopicName = request.new_name.as_ref().unwrap_or(&topic.name);
        if COORDINATOR_TOPICS.contains(&name.as_str()) {
            return Err(conflict(format!(
                "'{name}' is the name of an internal topic"
            )));
        }
        if let Some(other) = image
            .topics
            .colliding_name(name)
            .filter(|_| image.topics.get(id).is_none())
        {
            return Err(conflict(format!(
                "this cluster has another topic named '{other}'; delete it and stop the clients that create it, or \
                 choose a free name with --topic {} --as NAME",
                topic.name
            )));
        }
        if image.deleted_topics.get(id).is_some() {
            return Err(conflict(format!(
                "topic '{name}' is deleted in this cluster; run: trimaran topic undelete {name}"
            )));
        }
    }
    match request.topics.is_empty() && !job.plan.has_metadata {
        true => check_registry(job.source.backup(), image),
        false => Ok(()),
    }
}

/// Returns a warning if the backup's cluster had itself restored only some topics, as in a trial.
fn partial_backup_warning(owner: &Owner, source: &ClusterIdentity) -> Option<String> {
    let Restore { from, stage, .. } = owner.takeover()?;
    (owner.cluster == *source && *stage == RestoreStage::Partial).then(|| {
        format!(
            "cluster {source} had restored only some topics of cluster {from}, and none of its schemas, users \
             and ACLs; to get everything, restore into an empty cluster with --cluster {from}"
        )
    })
}

pub(super) fn user_of(record: &MetadataRecord) -> Option<String> {
    match record {
        MetadataRecord::UserScramCredential(credential) => Some(credential.name.to_string()),
        _ => None,
    }
}

fn schema_warning(source: &Source, image: &MetadataImage) -> Option<String> {
    let has_schemas = !source.is_own() && source.contents().schemas > 0;
    (has_schemas && check_registry(source.backup(), image).is_err()).then(|| {
        "this cluster has other schemas than the backup, so the ids in the restored records may name the wrong ones".to_owned()
    })
}

/// Records name their schemas by id, so the backup's schemas cannot join others.
fn check_registry(backup: &Backup, image: &MetadataImage) -> OpResult<()> {
    let mut existing = portable_records(image).into_iter();
    let is_foreign = |record: &MetadataRecord| {
        matches!(record, MetadataRecord::Schema(_)) && !backup.records.contains(record)
    };
    match existing.any(|record| is_foreign(&record)) {
        true => Err(conflict(
            "this cluster has schemas of its own; restore into an empty cluster",
        )),
        false => Ok(()),
    }
}
