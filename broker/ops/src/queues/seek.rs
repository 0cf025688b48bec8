//! Moves a queue back to deliver records again, or forward to give up its backlog.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::json;
use trimaran_api::rest::queues::{QueueMove, QueueMoves, QueuePosition, QueueSeekBody};
use trimaran_broker_coordinators::groups::CoordinatorHandle;
use trimaran_broker_coordinators::groups::queues::{SeekPartitions, SnapshotQueue};
use trimaran_coordinator::{GroupId, LogBounds, SharePartitionDescription};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::replica::TimestampQuery;
use trimaran_types::{KafkaError, Offset, Timestamp, TopicIdPartition, TopicName};

use super::leases::require_read;
use super::{QueueOps, isolation};
use crate::fan_out::join_bounded;
use crate::forwarding::GroupOperation;
use crate::records::ReadStart;
use crate::security::Access;
use crate::{OpError, OpResult, RequestContext};

impl QueueOps {
    /// Moves a queue, and ends the leases in the partitions concerned. Like Kafka's reset of share
    /// offsets, it needs Read on the group and on the topics.
    ///
    /// # Errors
    /// Fails without effect if the queue or a partition does not exist, an offset is outside its log,
    /// or a leader is unavailable.
    pub async fn seek_queue(
        &self,
        context: &RequestContext,
        group: &GroupId,
        request: QueueSeekBody,
    ) -> OpResult<QueueMoves> {
        require_read(&self.authorizer.access(context), group)?;
        let topics: BTreeSet<_> = match &request.topic {
            Some(topic) => [topic.clone()].into(),
            None if request.partition.is_some()
                || matches!(request.to, QueuePosition::Offset(_)) =>
            {
                return Err(OpError::new(
                    KafkaError::InvalidRequest,
                    "a partition or an offset needs a topic",
                ));
            }
            None => self
                .describe_queue(context, group)
                .await?
                .partitions
                .into_iter()
                .map(|it| it.topic)
                .collect(),
        };
        let mut partitions = Vec::new();
        for topic in topics {
            self.authorizer
                .require_on_topic(context, Operation::Read, topic.as_str())?;
            let ids = match request.partition {
                Some(index) => vec![self.topics.resolve_topic(&topic).await?.partition(index)?],
                None => self.partitions_of(&topic).await?,
            };
            partitions.extend(ids.into_iter().map(|id| (topic.clone(), id)));
        }
        let seek = SeekQueue {
            group: group.clone(),
            partitions,
            to: request.to,
            dry_run: request.dry_run,
        };
        let result = Box::pin(self.forwarder.run_at_coordinator(self, context, &seek)).await;
        if !request.dry_run {
            self.authorizer.audit_group_change(
                context,
                "seek_queue",
                group.as_str(),
                json!(request),
                &result,
            );
        }
        result
    }
}

/// The part of [`QueueOps::seek_queue`] that runs at the coordinator.
#[derive(Debug, Serialize, Deserialize)]
pub struct SeekQueue {
    group: GroupId,
    partitions: Vec<(TopicName, TopicIdPartition)>,
    to: QueuePosition,
    dry_run: bool,
}

impl GroupOperation for SeekQueue {
    const NAME: &'static str = "seek-queue";
    const UNKNOWN_OUTCOME: Option<&'static str> = Some("the queue may have been moved");
    type Subject = QueueOps;
    type Output = QueueMoves;

    fn group(&self) -> &GroupId {
        &self.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        require_read(access, &self.group)?;
        let topics: BTreeSet<_> = self.partitions.iter().map(|(it, _)| it.as_str()).collect();
        topics
            .into_iter()
            .try_for_each(|it| access.require(Operation::Read, Resource::topic(it)))
    }

    async fn run(
        &self,
        ops: &QueueOps,
        _context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<QueueMoves> {
        let group = self.group.clone();
        let states = coordinator
            .send(SnapshotQueue { group })
            .await?
            .description
            .partitions;
        let states: BTreeMap<_, _> = states.into_iter().map(|it| (it.partition, it)).collect();
        let targets = join_bounded(
            self.partitions
                .iter()
                .map(|(_, id)| self.resolve(ops, *id, states.get(id))),
        )
        .await;
        let (mut offsets, mut partitions) = (Vec::new(), Vec::new());
        for ((topic, id), target) in self.partitions.iter().zip(targets) {
            if let (bounds, Some(after)) = target? {
                offsets.push((*id, bounds, after));
                partitions.push(QueueMove {
                    topic: topic.clone(),
                    partition: id.partition,
                    before: states.get(id).map(|it| it.start_offset),
                    after,
                });
            }
        }
        if !self.dry_run {
            let group = self.group.clone();
            coordinator.send(SeekPartitions { group, offsets }).await?;
        }
        Ok(QueueMoves { partitions })
    }
}

impl SeekQueue {
    /// Returns a partition's bounds, and its new start offset unless it stays as it is.
    async fn resolve(
        &self,
        ops: &QueueOps,
        id: TopicIdPartition,
        state: Option<&SharePartitionDescription>,
    ) -> OpResult<(LogBounds, Option<Offset>)> {
        let isolation = isolation(&ops.share_settings(&self.group), true);
        let (offsets, epochs) = ops.offsets_and_epochs(id).await?;
        let (log_start, readable_end) = (offsets.log_start, offsets.end_for(isolation));
        let target = match self.to {
            QueuePosition::Earliest => Some(log_start),
            QueuePosition::Latest => Some(readable_end),
            // An earlier record may still be unfinished, and must not be purged.
            QueuePosition::Discarded => state.and_then(|state| {
                let discarded = state.losses.discarded.filter(|it| it.end > log_start)?;
                Some(discarded.first.min(state.start_offset).max(log_start))
            }),
            QueuePosition::Offset(offset) if (log_start..=readable_end).contains(&offset) => {
                Some(offset)
            }
            QueuePosition::Offset(offset) => {
                let message = format!(
                    "offset {offset} is outside partition {}, which spans {log_start} to {readable_end}",
                    id.partition
                );
                return Err(OpError::new(KafkaError::InvalidRequest, message));
            }
            QueuePosition::Timestamp(time) => {
                let start = ReadStart::Time(TimestampQuery::AtLeast(time.max(Timestamp(0))));
                Some(ops.records.resolve_start(id, start, isolation).await?)
            }
        };
        Ok((
            LogBounds {
                log_start,
                readable_end,
                log_end: None,
                epochs,
            },
            target,
        ))
    }
}
