//! [`Checkpoint`]: the stored form of [`ConsumerProgress`], from which the next coordinator continues.
//!
//! A checkpoint is not a commit: other members of the group never see it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use trimaran_types::{Offset, PartitionIndex, Timestamp, TopicId, TopicIdPartition};

use super::progress::{Delivery, Position, raise};
use super::{ConsumerProgress, DeliveryId, OffsetsByPartition};
use crate::OffsetRange;

type Stored<T> = Vec<(TopicId, PartitionIndex, T)>;

/// When the state must be stored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CheckpointDue {
    /// The last checkpoint is current.
    #[default]
    Never,
    /// Until then, a failover delivers more records again.
    Eventually,
    /// Until then, a failover can also make one commit fail.
    Soon,
    /// Before the response.
    Now,
}

/// Which positions a checkpoint contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckpointScope {
    /// For a manual assignment, whose committed offsets can expire, or belong to other consumers too.
    AllPositions,
    /// For a group member. Its idle partitions continue at the group's offsets, as after a rebalance.
    UncommittedPositions,
}

/// The fields of a stored consumer that hold its progress. Every release ignores those that it does not know.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Checkpoint {
    /// The processed offsets. A partition without one continues at the group's offset.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    positions: Stored<Offset>,
    /// The offsets at which a restarted client continues, where they differ from the committed ones.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    restarts: Stored<Offset>,
    /// The ends of the received but uncommitted records. It is present only if every later delivery writes
    /// another checkpoint, as are the next two fields.
    #[serde(skip_serializing_if = "Option::is_none")]
    delivered: Option<Stored<Offset>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    token: Option<DeliveryId>,
    /// Each delivery's id, whether it needs a verdict, and its ranges.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unconfirmed: Vec<(DeliveryId, bool, Stored<OffsetRange>)>,
    /// The unconfirmed deliveries that have lost a partition.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    trimmed: Vec<DeliveryId>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    revoked: Stored<Offset>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reported: Option<(u64, TopicId, PartitionIndex)>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_lost_topic: bool,
}

fn encode<T>(entries: impl IntoIterator<Item = (TopicIdPartition, T)>) -> Stored<T> {
    entries
        .into_iter()
        .map(|(id, value)| (id.topic_id, id.partition, value))
        .collect()
}

fn decode<T: Copy>(stored: &Stored<T>) -> impl Iterator<Item = (TopicIdPartition, T)> {
    stored.iter().map(|&(topic_id, partition, value)| {
        (
            TopicIdPartition {
                topic_id,
                partition,
            },
            value,
        )
    })
}

impl ConsumerProgress {
    /// Whether each delivery is stored before it is sent, so that the next coordinator can commit it. Streams
    /// and consumers that only commit automatically are spared this write.
    pub(super) fn stores_deliveries(&self) -> bool {
        self.commits_manually && !self.is_streaming()
    }

    pub(super) fn deliveries_changed(&mut self, due: CheckpointDue) {
        self.due = self.due.max(if self.stores_deliveries() {
            due
        } else {
            CheckpointDue::Eventually
        });
    }

    /// Returns when the changes since the last checkpoint must be stored.
    pub const fn checkpoint_due(&self) -> CheckpointDue {
        self.due
    }

    /// Returns the state, which the caller must store.
    pub fn take_checkpoint(&mut self, scope: CheckpointScope) -> Checkpoint {
        self.due = CheckpointDue::Never;
        let is_stored = |(id, position): &(&TopicIdPartition, &Position)| {
            let mut deliveries = self.deliveries.iter();
            scope == CheckpointScope::AllPositions
                || !position.is_at_commit()
                || deliveries.any(|delivery| delivery.ranges.contains_key(id))
        };
        let stored: Vec<_> = self.positions.iter().filter(is_stored).collect();
        let offsets = |select: fn(&Position) -> Option<Offset>| {
            encode(
                stored
                    .iter()
                    .filter_map(|(id, position)| Some((**id, select(position)?))),
            )
        };
        let is_complete = self.stores_deliveries()
            && self.restored.is_none()
            && !stored.iter().any(|(_, position)| position.is_uncertain);
        let deliveries = self
            .deliveries
            .iter()
            .filter(|it| is_complete && !it.is_overdue);
        Checkpoint {
            positions: offsets(|it| it.processed),
            restarts: offsets(|position| {
                let restart_at = position.restart_at;
                restart_at.filter(|_| restart_at != position.committed)
            }),
            delivered: is_complete.then(|| offsets(Position::uncommitted_end)),
            token: is_complete.then_some(self.token),
            trimmed: deliveries
                .clone()
                .filter(|delivery| delivery.is_trimmed)
                .map(|delivery| delivery.id)
                .collect(),
            unconfirmed: deliveries
                .map(|it| (it.id, it.needs_verdict, encode(it.ranges.clone())))
                .collect(),
            has_lost_topic: self.has_lost_topic,
            revoked: encode(self.uncovered.clone()),
            reported: self
                .reported
                .map(|(commit, id)| (commit, id.topic_id, id.partition)),
        }
    }

    /// Loads a checkpoint. Its positions take effect with the next call of [`Self::assign`].
    pub fn restore(commits_manually: bool, checkpoint: Checkpoint, written_at: Timestamp) -> Self {
        let deliveries = checkpoint
            .unconfirmed
            .iter()
            .map(|(id, needs_verdict, ranges)| Delivery {
                id: *id,
                ranges: decode(ranges).collect(),
                needs_verdict: *needs_verdict,
                is_overdue: false,
                is_trimmed: checkpoint.trimmed.contains(id),
            });
        Self {
            commits_manually: commits_manually || checkpoint.delivered.is_some(),
            deliveries: deliveries.collect(),
            token: checkpoint.token.unwrap_or_default(),
            uncovered: decode(&checkpoint.revoked).collect(),
            reported: checkpoint.reported.map(|(commit, topic_id, partition)| {
                (
                    commit,
                    TopicIdPartition {
                        topic_id,
                        partition,
                    },
                )
            }),
            has_lost_topic: checkpoint.has_lost_topic,
            restored: Some((checkpoint, written_at)),
            ..Self::default()
        }
    }

    /// Adds those of `partitions` that are not assigned yet. They start at the offsets that `committed` returns
    /// with their times, except that the first assignment after a load continues from the checkpoint.
    pub fn assign(
        &mut self,
        partitions: &BTreeSet<TopicIdPartition>,
        committed: impl Fn(TopicIdPartition) -> Option<(Offset, Timestamp)>,
    ) {
        for id in partitions {
            self.positions.entry(*id).or_insert_with(|| {
                let offset = committed(*id).map(|it| it.0);
                Position {
                    received: offset,
                    processed: offset,
                    restart_at: offset,
                    committed: offset,
                    ..Position::default()
                }
            });
        }
        let Some((checkpoint, written_at)) = self.restored.take() else {
            return;
        };
        let processed: OffsetsByPartition = decode(&checkpoint.positions).collect();
        let restarts: OffsetsByPartition = decode(&checkpoint.restarts).collect();
        let mut delivered: OffsetsByPartition =
            checkpoint.delivered.iter().flat_map(decode).collect();
        for (id, position) in &mut self.positions {
            let (processed, delivered) = (processed.get(id).copied(), delivered.remove(id));
            // Every commit of the consumer is checkpointed. A newer commit therefore comes from another consumer, or
            // from a coordinator of an earlier release, which does not store deliveries.
            if processed.is_some() && committed(*id).is_some_and(|it| it.1 > written_at) {
                position.is_uncertain = true;
                continue;
            }
            position.restart_at = restarts.get(id).copied().or(position.restart_at);
            position.processed = processed.or(position.processed);
            position.received = delivered.or(position.processed);
            position.is_uncertain = checkpoint.delivered.is_none();
            position.has_uncommitted_records = delivered.is_some()
                || (position.is_uncertain && position.processed > position.committed);
        }
        // The remaining partitions were reassigned while no coordinator was running.
        for (id, end) in delivered {
            raise(&mut self.uncovered, id, end);
        }
    }
}
