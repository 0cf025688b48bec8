//! Moves a group without members to a position in a topic.

use std::collections::BTreeMap;

use trimaran_api::replica::{Isolation, TimestampQuery};
use trimaran_api::rest::groups::{GroupMove, GroupMoves, GroupPosition, GroupSeekBody};
use trimaran_coordinator::{CommittedOffset, GroupId, OffsetToCommit};
use trimaran_rest_body::native::Position;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{
    KafkaError, LeaderEpoch, Offset, Timestamp, TopicIdPartition, TopicPartition,
};

use super::ConsumerOps;
use crate::fan_out::join_bounded;
use crate::groups::GroupOps;
use crate::records::ReadStart;
use crate::records::follow::confirm;
use crate::{OpError, OpResult, RequestContext};

impl ConsumerOps {
    /// Sets a group's offsets, and creates the group if necessary. It needs Read on the group and on the topic.
    ///
    /// # Errors
    /// Fails without effect if the group has members, an offset is outside its log, or a leader is unavailable.
    pub async fn seek_group(
        &self,
        context: &RequestContext,
        groups: &GroupOps,
        group: &GroupId,
        request: GroupSeekBody,
    ) -> OpResult<GroupMoves> {
        self.authorizer
            .access(context)
            .require(Operation::Read, Resource::group(group.as_str()))?;
        self.authorizer
            .require_on_topic(context, Operation::Read, request.topic.as_str())?;
        let topic = self.topics.resolve_topic(&request.topic).await?;
        let indexes: Vec<_> = match request.partition {
            Some(index) => vec![index],
            None => topic.topic().partitions().map(|(index, _)| index).collect(),
        };
        let ids = indexes
            .into_iter()
            .map(|index| topic.partition(index))
            .collect::<OpResult<Vec<_>>>()?;
        let earlier: BTreeMap<_, _> =
            match Box::pin(groups.list_group_offsets(context, group)).await {
                Err(error) if error.code == KafkaError::GroupIdNotFound => BTreeMap::new(),
                offsets => offsets?.into_iter().collect(),
            };
        let targets =
            join_bounded(ids.iter().map(|id| self.resolve_position(*id, request.to))).await;
        let mut offsets = Vec::with_capacity(ids.len());
        let mut partitions = Vec::with_capacity(ids.len());
        for (id, target) in ids.iter().zip(targets) {
            let (after, record_epoch) = target?;
            let partition = TopicPartition {
                topic: request.topic.clone(),
                partition: id.partition,
            };
            partitions.push(GroupMove {
                topic: request.topic.clone(),
                partition: id.partition,
                before: earlier.get(&partition).map(|offset| offset.next_offset),
                after,
            });
            offsets.push((
                partition,
                OffsetToCommit {
                    next_offset: after,
                    leader_epoch: record_epoch.map(|epoch| epoch.0),
                    metadata: CommittedOffset::LEASE_METADATA.to_owned(),
                },
            ));
        }
        if !request.dry_run {
            Box::pin(groups.set_offsets(context, group, offsets)).await?;
        }
        Ok(GroupMoves { partitions })
    }

    /// Like `GroupOps::set_offsets`, but the offsets of a group under `/v1` keep their protection against expiry and
    /// replaced records, unless the caller gives them metadata.
    ///
    /// # Errors
    /// Fails without effect if the group has members.
    pub async fn set_offsets(
        &self,
        context: &RequestContext,
        groups: &GroupOps,
        group: &GroupId,
        mut offsets: Vec<(TopicPartition, OffsetToCommit)>,
    ) -> OpResult<()> {
        // The change itself reports a denial or a missing coordinator.
        let earlier = Box::pin(groups.list_group_offsets(context, group)).await;
        if earlier.is_ok_and(|earlier| earlier.into_iter().any(|(_, offset)| offset.is_native())) {
            let plain = offsets
                .iter_mut()
                .filter(|(_, offset)| offset.metadata.is_empty());
            let protections: Vec<_> = plain
                .map(|(partition, offset)| self.protect(partition, offset))
                .collect();
            join_bounded(protections.into_iter()).await;
        }
        Box::pin(groups.set_offsets(context, group, offsets)).await
    }

    /// If the leader cannot tell the epoch, the next worker adds it.
    async fn protect(&self, partition: &TopicPartition, offset: &mut OffsetToCommit) {
        CommittedOffset::LEASE_METADATA.clone_into(&mut offset.metadata);
        if let Some(id) = self
            .metadata
            .with_image(|image| image.resolve_partition_id(partition))
            && let Ok((_, epoch)) = self
                .resolve_position(id, GroupPosition::Offset(offset.next_offset))
                .await
        {
            offset.leader_epoch = epoch.map(|epoch| epoch.0);
        }
    }

    /// Returns an offset, and the leader epoch of the record before it, which reveals a later truncation.
    async fn resolve_position(
        &self,
        id: TopicIdPartition,
        position: GroupPosition,
    ) -> OpResult<(Offset, Option<LeaderEpoch>)> {
        let start = match position {
            GroupPosition::Earliest => ReadStart::Earliest,
            GroupPosition::Latest => ReadStart::Latest,
            GroupPosition::Timestamp(Timestamp(
                1_000_000_000..10_000_000_000 | 1_000_000_000_000_000..,
            )) => {
                let message =
                    "the timestamp appears to be in seconds or microseconds; send milliseconds";
                return Err(OpError::new(KafkaError::InvalidRequest, message));
            }
            GroupPosition::Timestamp(time) => {
                ReadStart::Time(TimestampQuery::AtLeast(time.max(Timestamp(0))))
            }
            GroupPosition::Offset(offset) => {
                let log = self.router.offsets(id, None).await?;
                if !(log.log_start..=log.high_watermark).contains(&offset) {
                    let message = format!(
                        "offset {offset} is outside partition {}, which spans {} to {}",
                        id.partition, log.log_start, log.high_watermark
                    );
                    return Err(OpError::new(KafkaError::InvalidRequest, message));
                }
                ReadStart::At(offset)
            }
        };
        let offset = Box::pin(
            self.records
                .resolve_start(id, start, Isolation::ReadCommitted),
        )
        .await?;
        let history = self.router.history(id).await?;
        let confirmed = confirm(
            Position::unconfirmed(id.partition, Some(offset)),
            &history,
            false,
        );
        Ok((
            offset,
            confirmed.ok().and_then(|position| position.record_epoch),
        ))
    }
}
