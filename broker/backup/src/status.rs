//! Describes a backup and its checkpoints. That reads only the bucket, so it shows what a restore would get.

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use trimaran_api::rest::backup::{
    BackupPartition, BackupQuery, BackupRecords, BackupStatus, BackupTopic, BackupTopicState,
    BackupTransaction, CheckpointList, RequestedCheckpoint,
};
use trimaran_broker_ops::security::is_topic_visible;
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_metadata::settings::{REMOTE_COPY_DISABLE, has_checkpoints};
use trimaran_recovery::verdict::Verdict;
use trimaran_remote_log::{Manifest, Owner, RemoteError, RemoteSegment, RestoreStage};
use trimaran_security::acl::Operation;
use trimaran_types::{Offset, PartitionIndex, Timestamp, TopicIdPartition, TopicName};

use super::checkpoint::restorability;
use super::document::SavedTopic;
use super::participant::BackupStep;
use super::source::{Source, read_owner, select_cluster};
use super::writer::writer_of;
use super::{BackupOps, MANIFESTS_AT_ONCE, conflict, known_damage, unavailable};

/// How closely a description looks for damage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Depth {
    Manifests,
    /// It also checks that all objects exist.
    Objects,
}

impl BackupOps {
    /// Describes the backup in this broker's bucket, whichever cluster wrote it. It needs Describe on
    /// the cluster, and leaves out the topics that the caller may not describe.
    ///
    /// # Errors
    /// Fails if the broker has no bucket, the store fails, or there is no backup.
    pub async fn backup_status(
        &self,
        context: &RequestContext,
        query: BackupQuery,
    ) -> OpResult<BackupStatus> {
        self.authorizer
            .require_on_cluster(context, Operation::Describe)?;
        let bucket = self.bucket()?;
        let owner = read_owner(bucket).await?;
        let cluster = select_cluster(bucket, owner.as_ref(), query.cluster.as_deref()).await?;
        let mut source = Source::open(bucket.clone(), cluster).await?;
        source
            .select(
                source.find_checkpoint(query.at, query.latest)?,
                query.at.is_none(),
            )
            .await?;
        let access = self.authorizer.access(context);
        let is_shown = |name: &TopicName| {
            is_topic_visible(&access, name)
                && query
                    .topic
                    .as_ref()
                    .is_none_or(|requested| requested == name.as_str())
        };
        let topics: Vec<&SavedTopic> = source
            .topics
            .iter()
            .filter(|topic| is_shown(&topic.name))
            .collect();
        let mut status =
            Box::pin(source.describe(&topics, Depth::Manifests, self.metadata.now())).await?;
        if query.at.is_none() && status.verdict.as_ref().is_some_and(|it| it.is_restorable) {
            let is_selected = |id: TopicIdPartition| {
                topics
                    .iter()
                    .any(|it| it.topic_id == id.topic_id && it.state == BackupTopicState::Live)
            };
            if let Some(damage) =
                Box::pin(known_damage::first(bucket, &source.cluster, is_selected)).await?
            {
                status.verdict = Some(restorability(
                    &Verdict::default(),
                    Some(damage.cause),
                    self.metadata.now(),
                ));
            }
        }
        status.later_topics.retain(is_shown);
        status.has_hidden_topics = query.topic.is_none() && topics.len() < source.topics.len();
        status.restored_from = owner
            .as_ref()
            .and_then(Owner::takeover)
            .filter(|restore| restore.from != *bucket.cluster())
            .map(|restore| restore.from.to_string());
        match &query.topic {
            Some(name) if topics.is_empty() && status.later_topics.is_empty() => {
                Err(conflict(format!("the backup has no topic '{name:.300}'")))
            }
            _ => Ok(status),
        }
    }

    /// Lists the checkpoints in this broker's bucket, or in the prefix `from`. It needs Describe on the cluster, or
    /// Alter for `from`.
    ///
    /// # Errors
    /// Fails like [`Self::backup_status`].
    pub async fn list_checkpoints(
        &self,
        context: &RequestContext,
        from: Option<&str>,
        cluster: Option<&str>,
    ) -> OpResult<CheckpointList> {
        self.authorizer.require_on_cluster(
            context,
            from.map_or(Operation::Describe, |_| Operation::Alter),
        )?;
        let bucket = match from {
            Some(url) => self.open_prefix(url).await?,
            None => self.bucket()?.clone(),
        };
        let owner = read_owner(&bucket).await?;
        let cluster = select_cluster(&bucket, owner.as_ref(), cluster).await?;
        let source = Source::open(bucket, cluster).await?;
        let is_live = |id: TopicIdPartition| {
            source
                .latest
                .topic(id.topic_id)
                .is_some_and(|it| it.state == BackupTopicState::Live)
        };
        let damage = Box::pin(known_damage::first(
            &source.bucket,
            &source.cluster,
            is_live,
        ))
        .await?;
        Ok(CheckpointList {
            url: source.bucket.location().to_owned(),
            cluster: source.cluster.to_string(),
            verdict: Some(restorability(
                &source.latest.history.verdict(),
                damage.map(|damage| damage.cause),
                self.metadata.now(),
            )),
            checkpoints: source
                .latest
                .history
                .entries()
                .iter()
                .map(|entry| entry.summary.clone())
                .collect(),
        })
    }

    /// Makes the backup's writer take a cut soon. It needs Alter on the cluster.
    ///
    /// # Errors
    /// Fails if the cluster writes no checkpoints, or the writer is unavailable.
    pub async fn request_checkpoint(
        &self,
        context: &RequestContext,
    ) -> OpResult<RequestedCheckpoint> {
        self.authorizer
            .require_on_cluster(context, Operation::Alter)?;
        if self.bucket()?.check_owner().await?.stage() == Some(RestoreStage::Running) {
            return Err(conflict(
                "a restore is unfinished; run 'trimaran restore' again",
            ));
        }
        let image = self.metadata.image();
        if !has_checkpoints(&image) {
            return Err(conflict(
                "checkpoints need metadata.version 11; run: trimaran features upgrade",
            ));
        }
        let writer = writer_of(&image).ok_or_else(|| unavailable("no broker is in service"))?;
        let result = self
            .run_step_at(writer, BackupStep::RequestCheckpoint)
            .await?;
        Ok(RequestedCheckpoint {
            requested_at: result.at,
        })
    }
}

impl Source {
    pub(super) async fn describe(
        &self,
        topics: &[&SavedTopic],
        depth: Depth,
        now: Timestamp,
    ) -> OpResult<BackupStatus> {
        let mut ids = Vec::new();
        for (index, topic) in topics.iter().enumerate() {
            ids.extend(topic.partition_ids().map(|id| (index, id)));
        }
        let described =
            stream::iter(ids).map(|(index, id)| self.describe_partition(topics[index], id, depth));
        let partitions: Vec<_> = described
            .buffered(MANIFESTS_AT_ONCE)
            .boxed()
            .try_collect()
            .await?;
        let mut partitions = partitions.into_iter();
        let described = topics.iter().map(|topic| {
            describe_topic(
                topic,
                partitions
                    .by_ref()
                    .take(topic.partitions as usize)
                    .collect(),
            )
        });
        let described: Vec<BackupTopic> = described.collect();
        let verdict = restorability(&self.verdict(topics), damage(&described).next(), now);
        Ok(BackupStatus {
            verdict: Some(verdict),
            keeps_versions: self.bucket.keeps_versions(),
            url: self.bucket.location().to_owned(),
            is_own: self.is_own(),
            restored_from: None,
            has_hidden_topics: false,
            contents: self.contents(),
            topics: described,
            later_topics: self
                .omitted(&self.latest)
                .into_iter()
                .map(|topic| topic.name.clone())
                .collect(),
        })
    }

    async fn describe_partition(
        &self,
        topic: &SavedTopic,
        id: TopicIdPartition,
        depth: Depth,
    ) -> Result<BackupPartition, RemoteError> {
        let (manifest, mut error) = match self.manifest(topic, id).await {
            Err(error) if error.is_damage() => (None, Some(error)),
            result => (result?, None),
        };
        if let Some(manifest) = &manifest {
            error = self.bucket.check_gaps(id, manifest, manifest.end).err();
            if depth == Depth::Objects {
                let existing = self.bucket.object_names(id).await?;
                let damage = self.bucket.examine(id, manifest, &existing).await?.damage;
                error = damage.into_iter().next().map(|(_, error)| error).or(error);
            }
        }
        let mut partition = self.describe_selected(topic, id, manifest.as_ref());
        partition.error = error.map(|error| error.to_string());
        if self.checkpoint_of(topic).is_some() {
            let uploaded = match self.latest_manifest(topic, id).await {
                Err(error) if error.is_damage() => None,
                result => result?,
            };
            partition.uploaded_end_offset = uploaded
                .map(|manifest| manifest.end)
                .filter(|end| *end > partition.end_offset);
        }
        Ok(partition)
    }

    /// Describes a manifest that comes from the selected point.
    pub(super) fn describe_selected(
        &self,
        topic: &SavedTopic,
        id: TopicIdPartition,
        manifest: Option<&Manifest>,
    ) -> BackupPartition {
        let mut partition = describe_manifest(id.partition, manifest);
        if let Some((_, checkpoint)) = self.checkpoint_of(topic) {
            partition.snapshot = checkpoint
                .snapshot(id)
                .map(|snapshot| snapshot.id.to_string());
        }
        partition
    }
}

/// Returns the errors of the partitions, each with the partition's name.
pub(super) fn damage(topics: &[BackupTopic]) -> impl Iterator<Item = String> {
    topics.iter().flat_map(|topic| {
        let partitions = topic.partitions.iter();
        partitions.filter_map(|it| {
            Some(format!(
                "{}-{}: {}",
                topic.name,
                it.partition,
                it.error.as_ref()?
            ))
        })
    })
}

fn describe_manifest(partition: PartitionIndex, manifest: Option<&Manifest>) -> BackupPartition {
    let open = manifest
        .iter()
        .flat_map(|manifest| &manifest.open_transactions);
    let open = open.map(|transaction| BackupTransaction {
        producer_id: transaction.producer,
        first_offset: transaction.first,
    });
    BackupPartition {
        partition,
        start_offset: manifest.map_or(Offset::ZERO, |manifest| manifest.start),
        end_offset: manifest.map_or(Offset::ZERO, |manifest| manifest.end),
        bytes: manifest.map_or(0, Manifest::bytes),
        segments: manifest.map_or(0, |manifest| {
            manifest.segments.iter().map(RemoteSegment::count).sum()
        }),
        complete_at: manifest.and_then(|manifest| manifest.complete_at),
        open_transactions: open.collect(),
        error: None,
        uploaded_end_offset: None,
        snapshot: None,
    }
}

pub(super) fn describe_topic(topic: &SavedTopic, partitions: Vec<BackupPartition>) -> BackupTopic {
    BackupTopic {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        state: topic.state,
        records: topic.records,
        is_frozen: topic.records != BackupRecords::None
            && topic
                .configs
                .get(REMOTE_COPY_DISABLE)
                .is_some_and(|value| value == "true"),
        partitions,
    }
}
