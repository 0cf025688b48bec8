//! Commits, fetches and deletes a group's offsets.
//!
//! Consumers get a result for each partition. The administrative operations `set_offsets`,
//! `list_group_offsets` and `clear_offsets` send the same requests to the coordinator, but have one
//! result for the whole request.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use trimaran_broker_coordinators::groups::{
    CommitOffsets, CoordinatorHandle, DeleteOffsets, FetchOffsets, SnapshotGroup, StoredOffsets,
    ensure_none_rejected,
};
use trimaran_coordinator::{
    CommitOptions, CommittedOffset, Committer, GroupId, MemberEpoch, MemberId, OffsetCommit,
    OffsetToCommit, RejectedOffset,
};
use trimaran_metadata::MetadataImage;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, PartitionIndex, TopicName, TopicPartition};

use super::GroupOps;
use super::coordinator::parse_group_id_allowing_empty;
use super::partitions::{
    PartitionResults, RequestedPartitions, TopicEntries, authorize_topic, reject_partitions,
};
use crate::forwarding::GroupOperation;
use crate::security::{
    Access, AuthorizerMode, is_topic_visible, partition_details, require_on_topics,
};
use crate::topics::{TopicRef, TopicUse};
use crate::{OpError, OpResult, RequestContext};

/// A consumer's request to commit offsets.
#[derive(Debug, Clone)]
pub struct OffsetCommitRequest {
    /// The group id, which may be empty.
    pub group: String,
    /// The sender.
    pub committer: Committer,
    /// The options of old clients.
    pub options: CommitOptions,
    /// The offsets.
    pub topics: Vec<TopicEntries<OffsetToCommit>>,
}

/// A consumer's request for committed offsets.
#[derive(Debug, Clone)]
pub struct OffsetFetchRequest {
    /// The group id, which may be empty.
    pub group: String,
    /// The member that sent the request, which must be at this epoch.
    pub member: Option<(MemberId, MemberEpoch)>,
    /// The partitions, or `None` for all that have an offset.
    pub topics: Option<Vec<TopicEntries<()>>>,
    /// Whether the response to a request for all partitions identifies topics by id.
    pub uses_topic_ids: bool,
    /// Whether an offset that an open transaction may change is withheld with
    /// `UNSTABLE_OFFSET_COMMIT`.
    pub requires_stable: bool,
}

/// The offset of each partition exactly as it was committed, or `None` if it has none.
pub(super) type FetchedOffsets = Vec<TopicEntries<Result<Option<CommittedOffset>, KafkaError>>>;

impl GroupOps {
    /// Commits a consumer's offsets. An error of the whole group is the result of every partition
    /// that exists.
    ///
    /// It needs Read on the group and on each topic.
    pub async fn commit_offsets(
        &self,
        context: &RequestContext,
        request: OffsetCommitRequest,
    ) -> PartitionResults {
        let access = self.authorizer.access(context);
        if let Err(error) = access.require(Operation::Read, Resource::group(&request.group)) {
            return reject_partitions(request.topics, error.code);
        }
        let image = self.metadata.image();
        let (requested, offsets) = RequestedPartitions::resolve(&image, &access, request.topics);
        for of_topic in offsets.chunk_by(|left, right| left.0.topic == right.0.topic) {
            if let Some(topic) = image.topics.by_name(&of_topic[0].0.topic) {
                let usage = TopicUse::Commit {
                    group: &request.group,
                };
                self.topics.users.record(context, &image, topic, usage);
            }
        }
        let outcome = self
            .commit_existing(&request.group, request.committer, request.options, offsets)
            .await;
        requested.into_results(&outcome.map_err(|error| error.code))
    }

    async fn commit_existing(
        &self,
        group: &str,
        committer: Committer,
        options: CommitOptions,
        offsets: Vec<(TopicPartition, OffsetToCommit)>,
    ) -> OpResult<Vec<RejectedOffset>> {
        if offsets.is_empty() {
            return Ok(Vec::new());
        }
        let group = parse_group_id_allowing_empty(group)?;
        let coordinator = self.forwarder.local_coordinator(&group)?;
        let request = CommitOffsets {
            commit: OffsetCommit {
                group,
                committer,
                offsets,
            },
            options,
            always_creates_group: true,
        };
        Ok(coordinator.send(request).await?)
    }

    /// Returns committed offsets to a consumer. An unknown group, topic name or partition has no
    /// offset, whereas an unknown topic id is an error of its partitions.
    ///
    /// It needs Describe on the group and on each topic that it names. A request for all offsets
    /// leaves out the topics that the caller may not describe.
    ///
    /// # Errors
    /// Fails if the member is fenced, or this broker does not coordinate the group.
    pub async fn fetch_offsets(
        &self,
        context: &RequestContext,
        request: OffsetFetchRequest,
    ) -> OpResult<FetchedOffsets> {
        let access = self.authorizer.access(context);
        access.require(Operation::Describe, Resource::group(&request.group))?;
        let group = parse_group_id_allowing_empty(&request.group)?;
        let coordinator = self.forwarder.local_coordinator(&group)?;
        let image = self.metadata.image();
        let topics = request
            .topics
            .map(|topics| resolve_fetch(&image, &access, topics));
        let partitions = topics.as_ref().map(|topics| {
            let entries = topics.iter().flat_map(|topic| &topic.partitions);
            let partitions = entries.filter_map(|(_, partition)| partition.clone().ok()?);
            partitions.collect::<BTreeSet<_>>()
        });
        if let Some(partitions) = &partitions {
            self.wait_for_restorations(&image, partitions).await?;
        }
        let fetch = FetchOffsets {
            group,
            member: request.member,
            partitions,
            reports_pending: request.requires_stable,
        };
        let mut stored = coordinator.send(fetch).await?;
        if topics.is_none() {
            stored
                .committed
                .retain(|it, _| is_topic_visible(&access, &it.topic));
        }
        let topics = topics.unwrap_or_else(|| all_topics(&image, &stored, request.uses_topic_ids));
        Ok(topics.into_iter().map(|it| look_up(&stored, it)).collect())
    }

    /// Confirms with the controllers that the deleted topics among `partitions` are still deleted.
    /// A consumer may have learnt of a restoration from another broker, and would reset its position
    /// if it were told that it has no offset.
    async fn wait_for_restorations(
        &self,
        image: &MetadataImage,
        partitions: &BTreeSet<TopicPartition>,
    ) -> OpResult<()> {
        let mut missing: BTreeSet<_> = partitions
            .iter()
            .map(|partition| &partition.topic)
            .collect();
        missing.retain(|name| image.topics.by_name(name).is_none());
        if missing.is_empty() {
            return Ok(());
        }
        let deleted: BTreeSet<_> = image
            .deleted_topics
            .iter()
            .map(|deleted| &deleted.topic.name)
            .collect();
        for name in missing.intersection(&deleted) {
            if let Err(error) = Box::pin(self.topics.resolve_topic(name)).await
                && error.is_retriable
            {
                return Err(OpError::new(
                    KafkaError::CoordinatorLoadInProgress,
                    error.message,
                ));
            }
        }
        Ok(())
    }

    /// Deletes offsets, except those of topics to which the group subscribes.
    ///
    /// It needs Delete on the group and Read on each topic.
    ///
    /// # Errors
    /// Fails if the group does not exist, or this broker does not coordinate it.
    pub async fn delete_offsets(
        &self,
        context: &RequestContext,
        group: &str,
        topics: Vec<TopicEntries<()>>,
    ) -> OpResult<PartitionResults> {
        let access = self.authorizer.access(context);
        access.require(Operation::Delete, Resource::group(group))?;
        let (group, coordinator) = self.local_group_coordinator(group)?;
        let (requested, existing) =
            RequestedPartitions::resolve(&self.metadata.image(), &access, topics);
        let existing: Vec<_> = existing.into_iter().map(|(it, ())| it).collect();
        let request = DeleteOffsets {
            group: group.clone(),
            partitions: Some(existing.clone()),
        };
        let result = coordinator.send(request).await.map_err(OpError::from);
        if !existing.is_empty() {
            let mut details = deletion_details(&existing);
            details["retained_count"] = json!(result.as_ref().ok().map(Vec::len));
            self.authorizer.audit_group_change(
                context,
                "delete_offsets",
                group.as_str(),
                details,
                &result,
            );
        }
        Ok(requested.into_results(&Ok(result?)))
    }

    /// Returns a group's committed positions, sorted by partition. Negative offsets are left out.
    ///
    /// It needs Describe on the group, and leaves out the topics that the caller may not describe.
    ///
    /// # Errors
    /// Fails if the group does not exist or its coordinator is unavailable.
    pub async fn list_group_offsets(
        &self,
        context: &RequestContext,
        group: &GroupId,
    ) -> OpResult<Vec<(TopicPartition, CommittedOffset)>> {
        let group = group.clone();
        let mut offsets = self
            .forwarder
            .run_at_coordinator(self, context, &ListOffsets { group })
            .await?;
        let access = self.authorizer.access(context);
        offsets.retain(|(it, _)| is_topic_visible(&access, &it.topic));
        Ok(offsets)
    }

    /// Sets offsets of a group without members, and creates the group if necessary.
    ///
    /// Like a commit, it needs Read on the group and on each topic.
    ///
    /// # Errors
    /// Fails without storing an offset if the group has members or a partition does not exist. If
    /// the coordinator rejects a single offset, the others are still stored.
    pub async fn set_offsets(
        &self,
        context: &RequestContext,
        group: &GroupId,
        offsets: Vec<(TopicPartition, OffsetToCommit)>,
    ) -> OpResult<()> {
        let details = partition_details(offsets.iter().map(|(it, offset)| {
            json!({ "topic": it.topic, "partition": it.partition, "offset": offset.next_offset })
        }));
        let operation = SetOffsets {
            group: group.clone(),
            offsets,
        };
        let result = self
            .forwarder
            .run_at_coordinator(self, context, &operation)
            .await;
        self.authorizer.audit_group_change(
            context,
            "set_offsets",
            group.as_str(),
            details,
            &result,
        );
        result
    }

    /// Deletes a group's offsets for `partitions`, or all its offsets if that is `None`.
    ///
    /// It needs Delete on the group and Read on each topic. A request for all offsets keeps those
    /// of the topics that the caller may not describe.
    ///
    /// # Errors
    /// Fails if the group does not exist or subscribes to one of the topics.
    pub async fn clear_offsets(
        &self,
        context: &RequestContext,
        group: &GroupId,
        partitions: Option<Vec<TopicPartition>>,
    ) -> OpResult<()> {
        let details = partitions
            .as_deref()
            .map_or_else(|| json!({ "all": true }), deletion_details);
        let operation = ClearOffsets {
            group: group.clone(),
            partitions,
        };
        let result = self
            .forwarder
            .run_at_coordinator(self, context, &operation)
            .await;
        self.authorizer.audit_group_change(
            context,
            "delete_offsets",
            group.as_str(),
            details,
            &result,
        );
        result
    }
}

fn deletion_details(partitions: &[TopicPartition]) -> Value {
    let partitions = partitions.iter();
    partition_details(partitions.map(|it| json!({ "topic": it.topic, "partition": it.partition })))
}

/// The partitions of a topic whose offsets are fetched. A partition is `None` if its topic name or
/// its index is invalid.
type PartitionsToFetch = TopicEntries<Result<Option<TopicPartition>, KafkaError>>;

fn resolve_fetch(
    image: &MetadataImage,
    access: &Access<'_>,
    topics: Vec<TopicEntries<()>>,
) -> Vec<PartitionsToFetch> {
    let topics = topics
        .into_iter()
        .map(|TopicEntries { topic, partitions }| {
            // A name need not be in the metadata, which may lag behind the coordinator's log.
            let name = match &topic {
                TopicRef::Name(name) => Ok(TopicName::new(name).ok()),
                TopicRef::Id(_) => topic.find(image).map(|topic| Some(topic.name.clone())),
            };
            let name = authorize_topic(image, access, Operation::Describe, &topic).and(name);
            let partitions = partitions.into_iter().map(|(index, ())| {
                let partition = name.clone().map(|name| {
                    Some(TopicPartition {
                        topic: name?,
                        partition: PartitionIndex(u32::try_from(index).ok()?),
                    })
                });
                (index, partition)
            });
            let partitions = partitions.collect();
            TopicEntries { topic, partitions }
        });
    let mut topics: Vec<PartitionsToFetch> = topics.collect();
    // As in Kafka, the unknown and the forbidden topics come last.
    topics.sort_by_key(|topic| topic.partitions.iter().any(|(_, it)| it.is_err()));
    topics
}

/// Returns the partitions that have an offset. As in Kafka, a topic that must be identified by id
/// is left out if it has none.
fn all_topics(
    image: &MetadataImage,
    stored: &StoredOffsets,
    by_id: bool,
) -> Vec<PartitionsToFetch> {
    let partitions: Vec<_> = stored.committed.keys().collect();
    let topics = partitions.chunk_by(|previous, next| previous.topic == next.topic);
    let topics = topics.filter_map(|partitions| {
        let name = &partitions[0].topic;
        let topic = if by_id {
            TopicRef::Id(image.topics.by_name(name)?.topic_id)
        } else {
            TopicRef::Name(name.to_string())
        };
        let partitions = partitions.iter().map(|&partition| {
            let index = i32::try_from(partition.partition.0).unwrap_or(i32::MAX);
            (index, Ok(Some(partition.clone())))
        });
        let partitions = partitions.collect();
        Some(TopicEntries { topic, partitions })
    });
    topics.collect()
}

fn look_up(
    stored: &StoredOffsets,
    TopicEntries { topic, partitions }: PartitionsToFetch,
) -> TopicEntries<Result<Option<CommittedOffset>, KafkaError>> {
    let offset_of = |partition: Option<TopicPartition>| match partition {
        None => Ok(None),
        Some(it) if stored.pending.contains(&it) => Err(KafkaError::UnstableOffsetCommit),
        Some(it) => Ok(stored.committed.get(&it).cloned()),
    };
    let partitions = partitions.into_iter();
    let partitions = partitions.map(|(index, partition)| (index, partition.and_then(offset_of)));
    let partitions = partitions.collect();
    TopicEntries { topic, partitions }
}

/// The part of [`GroupOps::list_group_offsets`] that runs at the coordinator.
#[derive(Debug, Serialize, Deserialize)]
pub struct ListOffsets {
    group: GroupId,
}

impl GroupOperation for ListOffsets {
    const NAME: &'static str = "list-group-offsets";
    type Subject = GroupOps;
    type Output = Vec<(TopicPartition, CommittedOffset)>;

    fn group(&self) -> &GroupId {
        &self.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        access.require(Operation::Describe, Resource::group(self.group.as_str()))
    }

    async fn run(
        &self,
        _ops: &GroupOps,
        _context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<Self::Output> {
        let group = self.group.clone();
        let snapshot = coordinator.send(SnapshotGroup { group }).await?;
        Ok(snapshot.offsets.into_iter().collect())
    }
}

/// The part of [`GroupOps::set_offsets`] that runs at the coordinator.
#[derive(Debug, Serialize, Deserialize)]
pub struct SetOffsets {
    group: GroupId,
    offsets: Vec<(TopicPartition, OffsetToCommit)>,
}

impl GroupOperation for SetOffsets {
    const NAME: &'static str = "set-group-offsets";
    type Subject = GroupOps;
    type Output = ();

    fn group(&self) -> &GroupId {
        &self.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        access.require(Operation::Read, Resource::group(self.group.as_str()))?;
        let topics = self.offsets.iter().map(|(it, _)| &it.topic);
        require_on_topics(access, Operation::Read, topics)
    }

    async fn run(
        &self,
        ops: &GroupOps,
        _context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<()> {
        for (partition, _) in &self.offsets {
            ops.metadata.partition_id(partition)?;
        }
        let request = CommitOffsets {
            commit: OffsetCommit {
                group: self.group.clone(),
                committer: Committer::Standalone,
                offsets: self.offsets.clone(),
            },
            options: CommitOptions::default(),
            always_creates_group: false,
        };
        Ok(ensure_none_rejected(coordinator.send(request).await?)?)
    }
}

/// The part of [`GroupOps::clear_offsets`] that runs at the coordinator.
#[derive(Debug, Serialize, Deserialize)]
pub struct ClearOffsets {
    group: GroupId,
    partitions: Option<Vec<TopicPartition>>,
}

impl GroupOperation for ClearOffsets {
    const NAME: &'static str = "clear-group-offsets";
    type Subject = GroupOps;
    type Output = ();

    fn group(&self) -> &GroupId {
        &self.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        access.require(Operation::Delete, Resource::group(self.group.as_str()))?;
        let topics = self.partitions.iter().flatten().map(|it| &it.topic);
        require_on_topics(access, Operation::Read, topics)
    }

    async fn run(
        &self,
        ops: &GroupOps,
        context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<()> {
        let mut partitions = self.partitions.clone();
        if partitions.is_none() && ops.authorizer.security.mode() != AuthorizerMode::Off {
            let fetch = FetchOffsets {
                group: self.group.clone(),
                member: None,
                partitions: None,
                reports_pending: false,
            };
            let stored = coordinator.send(fetch).await?.committed.into_keys();
            let access = ops.authorizer.access(context);
            let visible: Vec<_> = stored
                .filter(|it| is_topic_visible(&access, &it.topic))
                .collect();
            require_on_topics(&access, Operation::Read, visible.iter().map(|it| &it.topic))?;
            partitions = Some(visible);
        }
        let request = DeleteOffsets {
            group: self.group.clone(),
            partitions,
        };
        Ok(ensure_none_rejected(coordinator.send(request).await?)?)
    }
}
