//! Committed offsets: `OffsetCommit` (8), `OffsetFetch` (9) and `OffsetDelete` (47).

use trimaran_broker_ops::fan_out::join_bounded;
use trimaran_broker_ops::groups::{
    self, CommitOptions, CommittedOffset, MemberEpoch, MemberId, TopicEntries,
};
use trimaran_broker_ops::topics::TopicRef;
use trimaran_kafka_wire::groups::offset_commit::{self, OffsetCommitRequest, OffsetCommitResponse};
use trimaran_kafka_wire::groups::offset_delete::{self, OffsetDeleteRequest, OffsetDeleteResponse};
use trimaran_kafka_wire::groups::offset_fetch::{self, OffsetFetchRequest, OffsetFetchResponse};
use trimaran_types::KafkaError;

use crate::error::{admin_error, legacy_commit_error, member_error};
use crate::partition_offsets::{committer, name_and_id, offset_to_commit, offset_topic};
use crate::{Context, Request};

/// The first version of `OffsetCommit` that knows `STALE_MEMBER_EPOCH` and `GROUP_ID_NOT_FOUND`
/// (KIP-848).
const MEMBER_EPOCH_FROM: i16 = 9;
/// The first version of `OffsetCommit` and `OffsetFetch` that identifies topics by id.
const TOPIC_IDS_FROM: i16 = 10;
/// The first version of `OffsetFetch` with an error code for the group. Before it, each partition
/// reports the group's error.
const GROUP_ERROR_FROM: i16 = 2;
/// The first version of `OffsetFetch` that can query several groups in one request.
const BATCHED_FETCH_FROM: i16 = 8;

/// Stores a group's positions.
pub(super) async fn commit(
    context: &Context,
    request: Request<OffsetCommitRequest>,
) -> OffsetCommitResponse {
    let (version, caller, body) = (request.version, &request.context, request.body);
    let topics = body.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|it| {
            let (offset, epoch) = (it.committed_offset, it.committed_leader_epoch);
            let offset = offset_to_commit(offset, epoch, it.committed_metadata);
            (it.partition_index, offset)
        });
        TopicEntries {
            topic: offset_topic(version >= TOPIC_IDS_FROM, topic.name, topic.topic_id),
            partitions: partitions.collect(),
        }
    });
    let (generation, instance) = (body.generation_id_or_member_epoch, body.group_instance_id);
    let commit = groups::OffsetCommitRequest {
        group: body.group_id,
        committer: committer(generation, &body.member_id, instance.as_deref()),
        options: CommitOptions {
            retention_ms: Some(body.retention_time_ms).filter(|ms| *ms != -1),
            predates_member_epochs: version < MEMBER_EPOCH_FROM,
        },
        topics: topics.collect(),
    };
    let results = context.ops.groups.commit_offsets(caller, commit).await;
    let convert_error = |code| match version {
        MEMBER_EPOCH_FROM.. => admin_error(code),
        _ => legacy_commit_error(code),
    };
    let topics = results.into_iter().map(|entries| {
        let (name, topic_id) = name_and_id(entries.topic);
        let partitions = entries.partitions.into_iter();
        let partitions = partitions.map(|(index, result)| offset_commit::ResponsePartition {
            partition_index: index,
            error_code: result.err().map(convert_error).into(),
        });
        offset_commit::ResponseTopic {
            name,
            topic_id,
            partitions: partitions.collect(),
        }
    });
    OffsetCommitResponse {
        topics: topics.collect(),
        ..Default::default()
    }
}

/// Returns the committed offsets of one or several groups.
pub(super) async fn fetch(
    context: &Context,
    request: Request<OffsetFetchRequest>,
) -> OffsetFetchResponse {
    let body = &request.body;
    if request.version >= BATCHED_FETCH_FROM {
        let groups = body.groups.iter();
        return OffsetFetchResponse {
            groups: join_bounded(groups.map(|group| fetch_group(context, &request, group))).await,
            ..Default::default()
        };
    }
    let group = offset_fetch::RequestGroup {
        group_id: body.group_id.clone(),
        topics: body.topics.clone(),
        ..Default::default()
    };
    let group = fetch_group(context, &request, &group).await;
    OffsetFetchResponse {
        topics: group.topics,
        error_code: group.error_code,
        ..Default::default()
    }
}

async fn fetch_group(
    context: &Context,
    request: &Request<OffsetFetchRequest>,
    group: &offset_fetch::RequestGroup,
) -> offset_fetch::ResponseGroup {
    let uses_topic_ids = request.version >= TOPIC_IDS_FROM;
    let is_from_member = group.member_id.is_some() || group.member_epoch >= 0;
    let member_id = group.member_id.as_deref().unwrap_or_default();
    let topics = group.topics.as_deref();
    let fetch = groups::OffsetFetchRequest {
        group: group.group_id.clone(),
        member: is_from_member.then(|| {
            (
                MemberId::unchecked(member_id),
                MemberEpoch(group.member_epoch),
            )
        }),
        topics: topics.map(|topics| with_value(topics, uses_topic_ids, &())),
        uses_topic_ids,
        requires_stable: request.body.require_stable,
    };
    let result = context
        .ops
        .groups
        .fetch_offsets(&request.context, fetch)
        .await;
    let (error, offsets) = match result.map_err(|error| member_error(error.code)) {
        Ok(offsets) => (None, offsets),
        Err(code) if request.version >= GROUP_ERROR_FROM => (Some(code), Vec::new()),
        Err(code) => {
            let topics = topics.unwrap_or_default();
            (Some(code), with_value(topics, uses_topic_ids, &Err(code)))
        }
    };
    offset_fetch::ResponseGroup {
        group_id: group.group_id.clone(),
        topics: offsets.into_iter().map(encode_fetched_topic).collect(),
        error_code: error.into(),
    }
}

/// Pairs each requested partition with `value`.
fn with_value<T: Clone>(
    topics: &[offset_fetch::RequestTopic],
    is_by_id: bool,
    value: &T,
) -> Vec<TopicEntries<T>> {
    let topics = topics.iter().map(|topic| {
        let indexes = topic.partition_indexes.iter();
        TopicEntries {
            topic: offset_topic(is_by_id, topic.name.clone(), topic.topic_id),
            partitions: indexes.map(|index| (*index, value.clone())).collect(),
        }
    });
    topics.collect()
}

fn encode_fetched_topic(
    entries: TopicEntries<Result<Option<CommittedOffset>, KafkaError>>,
) -> offset_fetch::ResponseTopic {
    let (name, topic_id) = name_and_id(entries.topic);
    let partitions = entries.partitions.into_iter().map(|(index, result)| {
        let error_code = (&result).into();
        let offset = result.ok().flatten();
        let leader_epoch = offset.as_ref().and_then(|offset| offset.leader_epoch);
        offset_fetch::ResponsePartition {
            partition_index: index,
            committed_offset: offset.as_ref().map_or(-1, |offset| offset.next_offset.0),
            committed_leader_epoch: leader_epoch.unwrap_or(-1),
            metadata: Some(offset.map(|offset| offset.metadata).unwrap_or_default()),
            error_code,
        }
    });
    offset_fetch::ResponseTopic {
        name,
        topic_id,
        partitions: partitions.collect(),
    }
}

/// Deletes a group's committed offsets, except for topics to which the group subscribes.
pub(super) async fn delete(
    context: &Context,
    request: Request<OffsetDeleteRequest>,
) -> OffsetDeleteResponse {
    let (caller, body) = (&request.context, request.body);
    let topics = body.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter();
        TopicEntries {
            topic: TopicRef::Name(topic.name),
            partitions: partitions.map(|it| (it.partition_index, ())).collect(),
        }
    });
    let topics = topics.collect();
    let results = context
        .ops
        .groups
        .delete_offsets(caller, &body.group_id, topics)
        .await;
    let error = results.as_ref().err().map(|error| admin_error(error.code));
    let topics = results.into_iter().flatten().map(|entries| {
        let partitions = entries.partitions.iter();
        let partitions = partitions.map(|(index, result)| offset_delete::ResponsePartition {
            partition_index: *index,
            error_code: result.into(),
        });
        offset_delete::ResponseTopic {
            name: name_and_id(entries.topic).0,
            partitions: partitions.collect(),
        }
    });
    OffsetDeleteResponse {
        error_code: error.into(),
        topics: topics.collect(),
        ..Default::default()
    }
}
