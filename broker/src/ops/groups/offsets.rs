//! Commits, fetches and deletes a group's offsets.
//!
//! Consumers get a result for each partition. The administrative operations `set_offsets`,
//! `list_group_offsets` and `clear_offsets` send the same requests to the coordinator, but have one
//! result for the whole request.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use trimaran_coordinator::{
    CommitOptions, CommittedOffset, Committer, GroupId, MemberEpoch, MemberId, OffsetCommit,
    OffsetToCommit, RejectedOffset,
};
use trimaran_metadata::MetadataImage;
use trimaran_types::{KafkaError, PartitionIndex, TopicName, TopicPartition};

use super::coordinator::parse_group_id_allowing_empty;
use super::partitions::{PartitionResults, RequestedPartitions, TopicEntries};
use crate::coordinators::groups::{
    CommitOffsets, CoordinatorHandle, DeleteOffsets, FetchOffsets, SnapshotGroup, StoredOffsets,
    ensure_none_rejected,
};
use crate::ops::forwarding::GroupOperation;
use crate::ops::records::TopicRef;
use crate::ops::{OpResult, Ops, RequestContext};

/// A consumer's request to commit offsets.
#[derive(Debug, Clone)]
pub(crate) struct OffsetCommitRequest {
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
pub(crate) struct OffsetFetchRequest {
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
pub(crate) type FetchedOffsets = Vec<TopicEntries<Result<Option<CommittedOffset>, KafkaError>>>;

impl Ops {
    /// Commits a consumer's offsets. An error of the whole group is the result of every partition
    /// that exists.
    pub(crate) async fn commit_offsets(
        &self,
        _context: &RequestContext,
        request: OffsetCommitRequest,
    ) -> PartitionResults {
        let (requested, offsets) = RequestedPartitions::resolve(&self.image(), request.topics);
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
        let coordinator = self.local_coordinator(&group)?;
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
    /// # Errors
    /// Fails if the member is fenced, or this broker does not coordinate the group.
    pub(crate) async fn fetch_offsets(
        &self,
        _context: &RequestContext,
        request: OffsetFetchRequest,
    ) -> OpResult<FetchedOffsets> {
        let group = parse_group_id_allowing_empty(&request.group)?;
        let coordinator = self.local_coordinator(&group)?;
        let image = self.image();
        let topics = request.topics.map(|topics| resolve_fetch(&image, topics));
        let partitions = topics.as_ref().map(|topics| {
            let entries = topics.iter().flat_map(|topic| &topic.partitions);
            let partitions = entries.filter_map(|(_, partition)| partition.clone().ok()?);
            partitions.collect::<BTreeSet<_>>()
        });
        let fetch = FetchOffsets {
            group,
            member: request.member,
            partitions,
            reports_pending: request.requires_stable,
        };
        let stored = coordinator.send(fetch).await?;
        let topics = topics.unwrap_or_else(|| all_topics(&image, &stored, request.uses_topic_ids));
        Ok(topics.into_iter().map(|it| look_up(&stored, it)).collect())
    }

    /// Deletes offsets, except those of topics to which the group subscribes.
    ///
    /// # Errors
    /// Fails if the group does not exist, or this broker does not coordinate it.
    pub(crate) async fn delete_offsets(
        &self,
        _context: &RequestContext,
        group: &str,
        topics: Vec<TopicEntries<()>>,
    ) -> OpResult<PartitionResults> {
        let (group, coordinator) = self.local_group_coordinator(group)?;
        let (requested, existing) = RequestedPartitions::resolve(&self.image(), topics);
        let existing = existing.into_iter().map(|(partition, ())| partition);
        let partitions = Some(existing.collect());
        let retained = coordinator
            .send(DeleteOffsets { group, partitions })
            .await?;
        Ok(requested.into_results(&Ok(retained)))
    }

    /// Returns a group's committed positions, sorted by partition. Negative offsets are left out.
    ///
    /// # Errors
    /// Fails if the group does not exist or its coordinator is unavailable.
    pub(crate) async fn list_group_offsets(
        &self,
        context: &RequestContext,
        group: &GroupId,
    ) -> OpResult<Vec<(TopicPartition, CommittedOffset)>> {
        let group = group.clone();
        self.run_at_coordinator(context, &ListOffsets { group })
            .await
    }

    /// Sets offsets of a group without members, and creates the group if necessary.
    ///
    /// # Errors
    /// Fails without storing an offset if the group has members or a partition does not exist. If
    /// the coordinator rejects a single offset, the others are still stored.
    pub(crate) async fn set_offsets(
        &self,
        context: &RequestContext,
        group: &GroupId,
        offsets: Vec<(TopicPartition, OffsetToCommit)>,
    ) -> OpResult<()> {
        let group = group.clone();
        self.run_at_coordinator(context, &SetOffsets { group, offsets })
            .await
    }

    /// Deletes a group's offsets for `partitions`, or all its offsets if that is `None`.
    ///
    /// # Errors
    /// Fails if the group does not exist or subscribes to one of the topics.
    pub(crate) async fn clear_offsets(
        &self,
        context: &RequestContext,
        group: &GroupId,
        partitions: Option<Vec<TopicPartition>>,
    ) -> OpResult<()> {
        let group = group.clone();
        self.run_at_coordinator(context, &ClearOffsets { group, partitions })
            .await
    }
}

/// The partitions of a topic whose offsets are fetched. A partition is `None` if its topic name or
/// its index is invalid.
type PartitionsToFetch = TopicEntries<Result<Option<TopicPartition>, KafkaError>>;

fn resolve_fetch(image: &MetadataImage, topics: Vec<TopicEntries<()>>) -> Vec<PartitionsToFetch> {
    let topics = topics
        .into_iter()
        .map(|TopicEntries { topic, partitions }| {
            // A name need not be in the metadata, which may lag behind the coordinator's log.
            let name = match &topic {
                TopicRef::Name(name) => Ok(TopicName::new(name).ok()),
                TopicRef::Id(_) => topic.find(image).map(|topic| Some(topic.name.clone())),
            };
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
    topics.collect()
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

/// The part of [`Ops::list_group_offsets`] that runs at the coordinator.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ListOffsets {
    group: GroupId,
}

impl GroupOperation for ListOffsets {
    const NAME: &'static str = "list-group-offsets";
    type Output = Vec<(TopicPartition, CommittedOffset)>;

    fn group(&self) -> &GroupId {
        &self.group
    }

    async fn run(
        &self,
        _ops: &Ops,
        _context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<Self::Output> {
        let group = self.group.clone();
        let snapshot = coordinator.send(SnapshotGroup { group }).await?;
        Ok(snapshot.offsets.into_iter().collect())
    }
}

/// The part of [`Ops::set_offsets`] that runs at the coordinator.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SetOffsets {
    group: GroupId,
    offsets: Vec<(TopicPartition, OffsetToCommit)>,
}

impl GroupOperation for SetOffsets {
    const NAME: &'static str = "set-group-offsets";
    type Output = ();

    fn group(&self) -> &GroupId {
        &self.group
    }

    async fn run(
        &self,
        ops: &Ops,
        _context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<()> {
        for (partition, _) in &self.offsets {
            ops.partition_id(partition)?;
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

/// The part of [`Ops::clear_offsets`] that runs at the coordinator.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ClearOffsets {
    group: GroupId,
    partitions: Option<Vec<TopicPartition>>,
}

impl GroupOperation for ClearOffsets {
    const NAME: &'static str = "clear-group-offsets";
    type Output = ();

    fn group(&self) -> &GroupId {
        &self.group
    }

    async fn run(
        &self,
        _ops: &Ops,
        _context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<()> {
        let request = DeleteOffsets {
            group: self.group.clone(),
            partitions: self.partitions.clone(),
        };
        Ok(ensure_none_rejected(coordinator.send(request).await?)?)
    }
}
