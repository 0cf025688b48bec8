//! A consumer's positions: where it starts, seeks, and the offsets that it commits for its group.

use futures_util::{StreamExt as _, stream};
use serde::{Deserialize, Serialize};
use trimaran_api::replica::{Isolation, TimestampQuery};
use trimaran_broker_coordinators::groups::CoordinatorHandle;
use trimaran_broker_coordinators::groups::http_consumers::requests::{
    GetCommitted, GetPartitionsWithoutStart, GetSettings, Update,
};
use trimaran_security::acl::Operation;
use trimaran_types::{Offset, Timestamp, TopicIdPartition, TopicPartition};

use super::access::require_read;
use super::{
    CommittedPosition, ConsumerName, ConsumerOps, DeliveryId, GroupId, LocalConsumer, OffsetReset,
    PositionToCommit,
};
use crate::forwarding::GroupOperation;
use crate::records::ReadStart;
use crate::security::{Access, is_topic_visible, require_on_topics};
use crate::{OpResult, RequestContext};

/// Maximum number of concurrent offset queries.
const QUERY_CONCURRENCY: usize = 32;

/// Where a seek moves a position.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub enum SeekTarget {
    Offset(Offset),
    /// The first record at or after this time. If no record is that late, the end, as in Kafka.
    Timestamp(Timestamp),
    /// The log start offset.
    Beginning,
    /// The end that is visible at the consumer's isolation level.
    End,
}

/// The offsets that a commit stores.
#[derive(Debug, Serialize, Deserialize)]
pub enum OffsetsToCommit {
    /// The offsets after all records that were delivered.
    Delivered,
    Positions(Vec<PositionToCommit>),
}

impl ConsumerOps {
    /// Moves a consumer's positions, without committing anything. If a partition occurs more than
    /// once, its last target counts.
    ///
    /// It needs Read on each topic that it names.
    ///
    /// # Errors
    /// Fails if the consumer does not exist, a partition is not assigned to it, or a leader does not
    /// respond.
    pub async fn seek_consumer(
        &self,
        context: &RequestContext,
        name: ConsumerName,
        targets: Vec<(TopicPartition, SeekTarget)>,
    ) -> OpResult<()> {
        let operation = SeekConsumer { name, targets };
        self.forwarder
            .run_at_coordinator(self, context, &operation)
            .await
    }

    /// Commits offsets for a consumer's group.
    ///
    /// It needs Read on each topic whose offsets it commits.
    ///
    /// # Errors
    /// Fails if the consumer does not exist, or the group rejects an offset.
    pub async fn commit_consumer(
        &self,
        context: &RequestContext,
        name: ConsumerName,
        offsets: OffsetsToCommit,
        token: Option<DeliveryId>,
    ) -> OpResult<()> {
        let id = Some(rand::random());
        let operation = CommitConsumer {
            name,
            offsets,
            id,
            token,
        };
        self.forwarder
            .run_at_coordinator(self, context, &operation)
            .await
    }

    /// Returns the offsets that a consumer's group has committed in `partitions`, or all of them.
    ///
    /// It needs Describe on each topic that it names. A request for all offsets leaves out the
    /// topics that the caller may not describe.
    ///
    /// # Errors
    /// Fails if the consumer does not exist.
    pub async fn fetch_consumer_offsets(
        &self,
        context: &RequestContext,
        name: ConsumerName,
        partitions: Option<Vec<TopicPartition>>,
    ) -> OpResult<Vec<CommittedPosition>> {
        let operation = FetchConsumerOffsets { name, partitions };
        let mut offsets = self
            .forwarder
            .run_at_coordinator(self, context, &operation)
            .await?;
        let access = self.authorizer.access(context);
        offsets.retain(|it| is_topic_visible(&access, &it.partition.topic));
        Ok(offsets)
    }
}

/// The forwarded form of [`ConsumerOps::seek_consumer`].
#[derive(Debug, Serialize, Deserialize)]
pub struct SeekConsumer {
    name: ConsumerName,
    targets: Vec<(TopicPartition, SeekTarget)>,
}

impl GroupOperation for SeekConsumer {
    const NAME: &'static str = "seek-consumer";
    type Subject = ConsumerOps;
    type Output = ();

    fn group(&self) -> &GroupId {
        &self.name.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        let topics = self.targets.iter().map(|(it, _)| &it.topic);
        require_read(access, &self.name.group, topics)
    }

    async fn run(
        &self,
        ops: &ConsumerOps,
        context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<()> {
        let consumer = LocalConsumer::new(ops, context, coordinator, &self.name);
        consumer.require_owner().await?;
        let isolation = consumer.send(GetSettings).await?.isolation;
        let mut queries = stream::iter(self.targets.clone())
            .map(|(partition, target)| resolve_target(ops, partition, target, isolation))
            .buffered(QUERY_CONCURRENCY);
        let mut positions = Vec::with_capacity(self.targets.len());
        while let Some(position) = queries.next().await {
            positions.push(position?);
        }
        Ok(consumer.send(Update::Seek(positions)).await?)
    }
}

async fn resolve_target(
    ops: &ConsumerOps,
    partition: TopicPartition,
    target: SeekTarget,
    isolation: Isolation,
) -> OpResult<(TopicPartition, Offset)> {
    let start = match target {
        SeekTarget::Offset(offset) => return Ok((partition, offset)),
        SeekTarget::Timestamp(time) => ReadStart::Time(TimestampQuery::AtLeast(time)),
        SeekTarget::Beginning => ReadStart::Earliest,
        SeekTarget::End => ReadStart::Latest,
    };
    let id = ops.metadata.partition_id(&partition)?;
    Ok((
        partition,
        ops.records.resolve_start(id, start, isolation).await?,
    ))
}

/// The forwarded form of [`ConsumerOps::commit_consumer`].
#[derive(Debug, Serialize, Deserialize)]
pub struct CommitConsumer {
    name: ConsumerName,
    offsets: OffsetsToCommit,
    /// Lets the coordinator recognise a retry. Brokers of earlier releases omit it.
    #[serde(default)]
    id: Option<u64>,
    /// The last response that a commit without offsets covers.
    #[serde(default)]
    token: Option<DeliveryId>,
}

impl GroupOperation for CommitConsumer {
    const NAME: &'static str = "commit-consumer";
    type Subject = ConsumerOps;
    type Output = ();

    fn group(&self) -> &GroupId {
        &self.name.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        let positions = match &self.offsets {
            OffsetsToCommit::Delivered => &[],
            OffsetsToCommit::Positions(positions) => positions.as_slice(),
        };
        let topics = positions.iter().map(|it| &it.partition.topic);
        require_read(access, &self.name.group, topics)
    }

    async fn run(
        &self,
        ops: &ConsumerOps,
        context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<()> {
        let consumer = LocalConsumer::new(ops, context, coordinator, &self.name);
        let topics = consumer.require_owner().await?;
        let commit = match &self.offsets {
            OffsetsToCommit::Delivered => {
                require_on_topics(&ops.authorizer.access(context), Operation::Read, &topics)?;
                if self.token.is_none() {
                    consumer.await_verdict().await?;
                }
                Update::CommitDelivered(self.id, self.token)
            }
            OffsetsToCommit::Positions(positions) => Update::CommitPositions(positions.clone()),
        };
        Ok(consumer.send(commit).await?)
    }
}

/// The forwarded form of [`ConsumerOps::fetch_consumer_offsets`].
#[derive(Debug, Serialize, Deserialize)]
pub struct FetchConsumerOffsets {
    name: ConsumerName,
    partitions: Option<Vec<TopicPartition>>,
}

impl GroupOperation for FetchConsumerOffsets {
    const NAME: &'static str = "fetch-consumer-offsets";
    type Subject = ConsumerOps;
    type Output = Vec<CommittedPosition>;

    fn group(&self) -> &GroupId {
        &self.name.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        require_read(access, &self.name.group, [])?;
        let topics = self.partitions.iter().flatten().map(|it| &it.topic);
        require_on_topics(access, Operation::Describe, topics)
    }

    async fn run(
        &self,
        ops: &ConsumerOps,
        context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<Vec<CommittedPosition>> {
        let consumer = LocalConsumer::new(ops, context, coordinator, &self.name);
        consumer.require_owner().await?;
        Ok(consumer.send(GetCommitted(self.partitions.clone())).await?)
    }
}

impl LocalConsumer<'_> {
    /// Sets the consumer's position in each of its partitions that has none yet, according to its
    /// offset reset policy. A read retries the partitions whose leader is missing or does not respond.
    pub(super) async fn initialise_positions(self) -> OpResult<()> {
        let (settings, mut partitions) = self.send(GetPartitionsWithoutStart).await?;
        if partitions.is_empty() {
            return Ok(());
        }
        let (ops, image, isolation) = (self.ops, self.ops.metadata.image(), settings.isolation);
        partitions.retain(|id| image.partition(*id).is_some_and(|it| it.leader.is_some()));
        let start = match settings.reset {
            OffsetReset::Earliest => ReadStart::Earliest,
            OffsetReset::Latest => ReadStart::Latest,
        };
        let query = |id: TopicIdPartition| async move {
            Some((
                id,
                ops.records.resolve_start(id, start, isolation).await.ok()?,
            ))
        };
        let queries = stream::iter(partitions).map(query);
        let starts: Vec<_> = queries.buffer_unordered(QUERY_CONCURRENCY).collect().await;
        let starts: Vec<_> = starts.into_iter().flatten().collect();
        if !starts.is_empty() {
            self.send(Update::SetStartOffsets(starts)).await?;
        }
        Ok(())
    }
}
