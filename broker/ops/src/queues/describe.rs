//! Describes, lists and deletes queues. The coordinator's broker adds what only the leaders know: the
//! backlog, and the age of the oldest record.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all, try_join_all};
use futures_util::{StreamExt as _, stream};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout_at};
use trimaran_api::paths;
use trimaran_api::rest::queues::{
    DeadLetterStatus, QueueCounts, QueueDescription, QueueList, QueueMember, QueuePartition,
    QueueSummary,
};
use trimaran_broker_coordinators::groups::CoordinatorHandle;
use trimaran_broker_coordinators::groups::queues::{QueueSnapshot, SnapshotQueue, SnapshotQueues};
use trimaran_coordinator::{GroupId, SharePartitionDescription};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{Offset, TopicIdPartition, TopicName};

use super::{QueueOps, problems};
use crate::forwarding::GroupOperation;
use crate::groups::is_listed;
use crate::security::{Access, is_topic_visible};
use crate::{OpResult, RequestContext};

/// How long a description waits for the leaders. It leaves out the values of those that are late.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);
/// The most partitions of a queue, and the most queues, that are measured concurrently.
const CONCURRENCY: usize = 32;

/// What a description requests from the leaders.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    /// Only the bounds of the logs.
    Offsets,
    /// Also records, for the age of the oldest one and the number of dead letters.
    Records,
}

/// Describes a queue at its coordinator, with all its topics.
#[derive(Debug, Serialize, Deserialize)]
pub struct DescribeQueue {
    group: GroupId,
}

impl GroupOperation for DescribeQueue {
    const NAME: &'static str = "describe-queue";
    type Subject = QueueOps;
    type Output = QueueDescription;

    fn group(&self) -> &GroupId {
        &self.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        access.require(Operation::Describe, Resource::group(self.group.as_str()))
    }

    async fn run(
        &self,
        ops: &QueueOps,
        _context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<QueueDescription> {
        let group = self.group.clone();
        let snapshot = coordinator.send(SnapshotQueue { group }).await?;
        Ok(ops
            .measure(snapshot, Instant::now() + LEADER_TIMEOUT, Detail::Records)
            .await)
    }
}

impl QueueOps {
    /// Describes a queue. It needs Describe on the group, and leaves out the topics that the caller may
    /// not describe.
    ///
    /// # Errors
    /// Fails if there is no such queue, or its coordinator is unavailable.
    pub async fn describe_queue(
        &self,
        context: &RequestContext,
        group: &GroupId,
    ) -> OpResult<QueueDescription> {
        let mut queue = self.measure_queue(context, group).await?;
        hide_topics(&self.authorizer.access(context), &mut queue);
        Ok(queue)
    }

    pub(super) async fn measure_queue(
        &self,
        context: &RequestContext,
        group: &GroupId,
    ) -> OpResult<QueueDescription> {
        let describe = DescribeQueue {
            group: group.clone(),
        };
        Box::pin(self.forwarder.run_at_coordinator(self, context, &describe)).await
    }

    /// Deletes a queue, but none of its records. It needs Delete on the group.
    ///
    /// # Errors
    /// Fails if there is no such queue, or it has members or waiting workers.
    pub async fn delete_queue(&self, context: &RequestContext, group: &GroupId) -> OpResult<()> {
        self.authorizer
            .access(context)
            .require(Operation::Delete, Resource::group(group.as_str()))?;
        // A consumer group with this id must not be deleted.
        self.measure_queue(context, group).await?;
        self.groups.delete_group(context, group).await
    }

    /// Lists the queues that the caller may describe.
    ///
    /// # Errors
    /// Fails if any coordinator is unavailable, because the list would be incomplete.
    pub async fn list_queues(&self, context: &RequestContext) -> OpResult<QueueList> {
        let queues = self.all_queues().await?.into_iter();
        let access = self.authorizer.access(context);
        let mut queues: Vec<_> = queues
            .filter(|it| is_listed(&access, &it.group))
            .map(|queue| summarise(&access, queue))
            .collect();
        queues.sort_by(|a, b| a.group.cmp(&b.group));
        Ok(QueueList { queues })
    }

    /// Describes the queues of the cluster. It checks no permission.
    pub async fn all_queues(&self) -> OpResult<Vec<QueueDescription>> {
        let brokers = self.groups.coordinating_brokers()?;
        let queries = brokers.iter().map(|(broker_id, address)| async move {
            match *broker_id == self.metadata.broker_id() {
                true => self.coordinated_queues().await,
                false => {
                    self.groups
                        .list_at(*broker_id, address, paths::COORDINATED_QUEUES)
                        .await
                }
            }
        });
        let queues = try_join_all(queries.collect::<Vec<_>>()).await?;
        Ok(queues.concat())
    }

    /// Describes the queues that this broker coordinates. It checks no permission.
    ///
    /// # Errors
    /// Fails if one of the coordinators has moved or does not respond.
    pub fn coordinated_queues(&self) -> BoxFuture<'_, OpResult<Vec<QueueDescription>>> {
        Box::pin(async move {
            let coordinators = self.group_coordinators.all_local();
            let queries = coordinators.iter().map(|it| it.send(SnapshotQueues));
            let snapshots = try_join_all(queries.collect::<Vec<_>>()).await?;
            Ok(self
                .measure_all(snapshots.concat(), LEADER_TIMEOUT, Detail::Records)
                .await)
        })
    }

    /// Returns the queues of this broker's coordinators, except for those that do not respond in time.
    pub(super) async fn snapshot_responsive_queues(&self, timeout: Duration) -> Vec<QueueSnapshot> {
        let coordinators = self.group_coordinators.all_local();
        let queries = coordinators
            .iter()
            .map(|it| tokio::time::timeout(timeout, it.send(SnapshotQueues)));
        let results = join_all(queries).await.into_iter();
        results
            .filter_map(|result| result.ok()?.ok())
            .flatten()
            .collect()
    }

    /// Adds the values that the leaders report within `timeout` to each snapshot.
    pub(super) async fn measure_all(
        &self,
        snapshots: Vec<QueueSnapshot>,
        timeout: Duration,
        detail: Detail,
    ) -> Vec<QueueDescription> {
        let deadline = Instant::now() + timeout;
        let queues = snapshots
            .into_iter()
            .map(|it| self.measure(it, deadline, detail));
        let queues: Vec<_> = queues.collect();
        stream::iter(queues).buffered(CONCURRENCY).collect().await
    }

    fn measure(
        &self,
        snapshot: QueueSnapshot,
        deadline: Instant,
        detail: Detail,
    ) -> BoxFuture<'_, QueueDescription> {
        Box::pin(async move {
            let (image, group) = (self.metadata.image(), snapshot.description);
            let dead_letter_topic = self.share_settings(&group.group).dead_letter_topic;
            let is_blocked = snapshot.dead_letter_error.is_some();
            let partitions = group.partitions.iter().filter_map(|state| {
                let topic = image.topics.get(state.partition.topic_id)?.name.clone();
                let is_source = Some(&topic) != dead_letter_topic.as_ref();
                is_source
                    .then(|| self.measure_partition(topic, *state, is_blocked, deadline, detail))
            });
            let partitions = stream::iter(partitions.collect::<Vec<_>>());
            let mut partitions: Vec<_> = partitions.buffered(CONCURRENCY).collect().await;
            partitions.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
            let mut dead_letters = None;
            if let Some(topic) = dead_letter_topic {
                let counts = match detail {
                    Detail::Offsets => None,
                    Detail::Records => {
                        Box::pin(self.count_dead_letters(&group, &topic, deadline)).await
                    }
                };
                dead_letters = Some(DeadLetterStatus {
                    awaiting_redrive: counts.map(|(own, _)| own),
                    unrelated: counts.map_or(0, |(_, unrelated)| unrelated),
                    topic,
                    error: snapshot.dead_letter_error,
                });
            }
            let members = group.members.into_iter().map(|member| QueueMember {
                member_id: member.member.to_string(),
                client_id: member.client.id,
                host: member.client.host,
                topics: member.topics.into_iter().collect(),
            });
            QueueDescription {
                group: group.group.to_string(),
                coordinator: self.metadata.broker_id(),
                members: members.collect(),
                totals: QueueCounts::sum(partitions.iter().map(|it| &it.counts)),
                dead_letters,
                partitions,
            }
        })
    }

    async fn measure_partition(
        &self,
        topic: TopicName,
        state: SharePartitionDescription,
        is_blocked: bool,
        deadline: Instant,
        detail: Detail,
    ) -> QueuePartition {
        let mut counts = QueueCounts {
            backlog: None,
            in_flight: state.leased,
            delayed: state.delayed,
            dead_letters_pending: state.dead,
            oldest_age_seconds: None,
            acknowledged: state.totals.accepted,
            redelivered: state.totals.redelivered,
            dead_lettered: state.totals.dead_lettered,
            discarded: state.totals.discarded,
            expired: state.totals.expired,
            skipped: state.totals.skipped,
            purged: state.totals.purged,
            requeued: state.totals.requeued,
        };
        let mut log = None;
        let querying = async {
            log = self.log_range(state.partition).await;
            let Some((log_start, end)) = log else {
                return;
            };
            counts.expired += state.unnoticed_expired(log_start);
            counts.backlog = Some(state.backlog(log_start, end));
            let oldest = state.start_offset.max(log_start);
            counts.oldest_age_seconds = match oldest < end {
                true if detail == Detail::Offsets => None,
                true => self
                    .groups
                    .scan_unread(state.partition, oldest)
                    .await
                    .and_then(|it| it.age_seconds(end)),
                false => Some(0.0),
            };
        };
        let _ = timeout_at(deadline, Box::pin(querying)).await;
        QueuePartition {
            topic,
            partition: state.partition.partition,
            start_offset: state.start_offset,
            next_offset: state.next_offset,
            counts,
            problems: problems::of_partition(&state, log, is_blocked),
        }
    }

    /// Returns the log start offset and the high watermark, unless the leader is unavailable.
    pub(super) async fn log_range(&self, id: TopicIdPartition) -> Option<(Offset, Offset)> {
        self.metadata
            .with_image(|image| image.partition(id)?.leader)?;
        let offsets = Box::pin(self.router.offsets(id, None)).await.ok()?;
        Some((offsets.log_start, offsets.high_watermark))
    }
}

/// Removes everything about the topics that the caller may not describe.
fn hide_topics(access: &Access<'_>, queue: &mut QueueDescription) {
    let is_visible = |topic: &TopicName| is_topic_visible(access, topic);
    queue.partitions.retain(|it| is_visible(&it.topic));
    queue.totals = QueueCounts::sum(queue.partitions.iter().map(|it| &it.counts));
    queue.dead_letters.take_if(|it| !is_visible(&it.topic));
    for member in &mut queue.members {
        member.topics.retain(is_visible);
    }
}

fn summarise(access: &Access<'_>, mut queue: QueueDescription) -> QueueSummary {
    hide_topics(access, &mut queue);
    let problems = problems::of_queue(&queue);
    let topics: BTreeSet<_> = queue.partitions.into_iter().map(|it| it.topic).collect();
    QueueSummary {
        group: queue.group,
        topics: topics.into_iter().collect(),
        members: queue.members.len(),
        problems,
        totals: queue.totals,
        dead_letters: queue.dead_letters,
    }
}
