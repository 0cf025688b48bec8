//! Transactional offset commits, which take effect when the producer's transaction commits.
//!
//! A transaction can end while one of its offset commits is in flight, and offsets written after
//! the marker would stay pending forever. The first commit of a transaction is therefore verified
//! with the transaction coordinator, and is written only if no transaction of the producer has
//! ended in the meantime.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use trimaran_api::replica::AppendResponse;
use trimaran_coordinator::{OffsetCommit, ProducerIdentity, RejectedOffset};
use trimaran_data_plane::partition::PartitionError;
use trimaran_data_plane::replicas::MarkerWriter;
use trimaran_records::{BatchProducer, EndMarker};
use trimaran_replication::leader::Outcome;
use trimaran_types::{KafkaError, LeaderEpoch, ProducerId, TopicIdPartition};

use super::{GroupCoordinators, Shard};
use crate::runtime::{CoordinationError, PendingWrite, Request};

/// The number of counters that producers are hashed to. Ending a transaction makes the few
/// producers that share its counter verify again.
const COUNTERS: usize = 64;

/// Counts the transactions that have ended in this partition. The counters are not persisted and
/// start at a random value, so a verification is invalid after a coordinator change.
#[derive(Debug)]
pub(super) struct EndCounters([u64; COUNTERS]);

impl Default for EndCounters {
    fn default() -> Self {
        let (random_start, _) = uuid::Uuid::new_v4().as_u64_pair();
        Self([random_start; COUNTERS])
    }
}

impl EndCounters {
    const fn counter_mut(&mut self, producer: ProducerId) -> &mut u64 {
        let index = producer.0.unsigned_abs() % COUNTERS as u64;
        &mut self.0[index as usize]
    }
}

/// The result of a transactional offset commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TransactionalCommit {
    /// The offsets were written, except for these rejected ones.
    Written(Vec<RejectedOffset>),
    /// Nothing was written. The caller must verify with the transaction coordinator that the group
    /// is part of the transaction, and then retry with this counter value.
    NeedsVerification(u64),
}

/// Writes offsets that take effect when the transaction of `producer` commits.
#[derive(Debug)]
pub struct CommitInTransaction {
    /// The producer whose transaction includes the offsets.
    pub producer: ProducerIdentity,
    /// The group, the committer and the offsets. All attempts share them.
    pub commit: Arc<OffsetCommit>,
    /// The counter value that the previous attempt returned.
    pub verified_at: Option<u64>,
}

impl Request<Shard> for CommitInTransaction {
    type Response = TransactionalCommit;

    fn apply(self, shard: &mut Shard) -> Result<TransactionalCommit, CoordinationError> {
        shard.reject_share_group(&self.commit.group)?;
        let writer = self.producer;
        let is_open = shard.groups.open_transaction(writer.producer) == Some(writer);
        let end_count = *shard.end_counters.counter_mut(writer.producer);
        if !is_open && self.verified_at != Some(end_count) {
            return Ok(TransactionalCommit::NeedsVerification(end_count));
        }
        let image = Arc::clone(&shard.image);
        let context = shard.context(&image);
        let decision = shard
            .groups
            .commit_in_transaction(context, writer, &self.commit)?;
        shard.create_group(&self.commit.group);
        if !decision.records.is_empty() {
            let write = PendingWrite::InTransaction(writer, decision.records);
            shard.pending_writes.push(write);
        }
        Ok(TransactionalCommit::Written(decision.reply))
    }
}

/// Ends a producer's transaction by queueing its marker and committing or discarding its offsets.
/// It fails if the marker belongs to an earlier transaction than the open one.
struct ApplyMarker {
    writer: ProducerIdentity,
    marker: EndMarker,
    /// Whether the epoch of `writer` is above that of the marker's transaction.
    is_bumped: bool,
}

impl Request<Shard> for ApplyMarker {
    type Response = ();

    fn apply(self, shard: &mut Shard) -> Result<(), CoordinationError> {
        let Self {
            writer,
            marker,
            is_bumped,
        } = self;
        let end_count = shard.end_counters.counter_mut(writer.producer);
        *end_count = end_count.wrapping_add(1);
        match shard.groups.open_transaction(writer.producer) {
            // The producer has written nothing to this partition, or the transaction has already
            // ended.
            None => Ok(()),
            Some(open)
                if writer.epoch < open.epoch || (is_bumped && writer.epoch == open.epoch) =>
            {
                Err(CoordinationError::StaleMarker)
            }
            Some(_) => {
                let moved = shard.advance_consumers(writer.producer, marker.end);
                shard
                    .pending_writes
                    .push(PendingWrite::Marker(writer, marker));
                shard.decide(|groups, context| {
                    groups.complete_transaction(context, writer.producer, marker.end)
                });
                for name in &moved {
                    shard.finish_hand_over_if_due(name);
                }
                Ok(())
            }
        }
    }
}

impl MarkerWriter for GroupCoordinators {
    fn handles(&self, partition: TopicIdPartition) -> bool {
        self.is_state_partition(partition)
    }

    fn write(
        &self,
        partition: TopicIdPartition,
        writer: BatchProducer,
        marker: EndMarker,
        is_bumped: bool,
    ) -> BoxFuture<'_, Result<AppendResponse, PartitionError>> {
        let writer = ProducerIdentity {
            producer: writer.id,
            epoch: writer.epoch,
        };
        async move {
            let handle = self.local_for_partition(partition);
            let handle = handle.ok_or(PartitionError::NoReplica { partition })?;
            // Check the coordinator epoch first. If the log rejected the marker, the groups would
            // have to be reloaded.
            let producers = self.local().producers(partition).await?;
            let mut producer_states = producers.iter().filter(|it| it.producer == writer.producer);
            if producer_states.any(|last| last.coordinator_epoch > Some(marker.coordinator_epoch)) {
                return Err(marker_error(
                    partition,
                    &CoordinationError::DeposedCoordinator,
                ));
            }
            match handle
                .send(ApplyMarker {
                    writer,
                    marker,
                    is_bumped,
                })
                .await
            {
                Ok(()) => Ok(AppendResponse {
                    base_offset: None,
                    log_append_time: None,
                    leader_epoch: LeaderEpoch(0),
                    is_duplicate: false,
                }),
                Err(error) => Err(marker_error(partition, &error)),
            }
        }
        .boxed()
    }
}

/// Converts a failure to write a marker into a partition error. Retrying is safe, because duplicate
/// markers are harmless.
fn marker_error(partition: TopicIdPartition, error: &CoordinationError) -> PartitionError {
    let (error, outcome) = match error {
        CoordinationError::StaleMarker => {
            (KafkaError::InvalidProducerEpoch, Outcome::NothingWritten)
        }
        CoordinationError::DeposedCoordinator => {
            let error = KafkaError::TransactionCoordinatorFenced;
            (error, Outcome::NothingWritten)
        }
        CoordinationError::NotCoordinator => {
            (KafkaError::NotLeaderOrFollower, Outcome::NothingWritten)
        }
        _ => (KafkaError::RequestTimedOut, Outcome::Unknown),
    };
    PartitionError::Rejected {
        partition: format!("{}-{}", super::OFFSETS_TOPIC, partition.partition).into(),
        error,
        outcome,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use trimaran_broker_cluster::ControllerClient;
    use trimaran_coordinator::{Committer, GroupId, OffsetToCommit};
    use trimaran_data_plane::partition::AppendOrigin;
    use trimaran_records::TransactionEnd;
    use trimaran_test_replicas::{TestReplicas, image, with_topic};
    use trimaran_transport::Connector;
    use trimaran_types::replica::RequiredAcks;
    use trimaran_types::{
        BrokerId, Offset, PartitionIndex, ProducerEpoch, Timestamp, TopicName, TopicPartition,
    };

    use super::*;
    use crate::groups::instances_test::shard;
    use crate::groups::{GroupsConfig, OFFSETS_TOPIC};

    #[tokio::test]
    async fn marker_of_a_deposed_coordinator_is_rejected_before_the_append() {
        let local = TestReplicas::new().await;
        let image = Arc::new(with_topic(&image("t", &[Some(1)]), OFFSETS_TOPIC, 2, 3));
        local.host(&image).await;
        let (_sender, images) = tokio::sync::watch::channel(Arc::clone(&image));
        let connector = Connector::new(Duration::from_secs(10));
        let controllers = Arc::new(ControllerClient::new(
            connector,
            vec!["127.0.0.1:1".to_owned()],
        ));
        let groups = Arc::new(GroupCoordinators::new(
            BrokerId(1),
            images,
            local.replicas(),
            controllers,
            GroupsConfig::default(),
        ));
        local.set_marker_writer(Arc::clone(&groups) as _);
        let partition = groups.partition_of(&image, "g").unwrap();
        let marker = |coordinator_epoch| {
            let marker = EndMarker {
                end: TransactionEnd::Commit,
                coordinator_epoch,
                timestamp: Timestamp(1),
            };
            vec![marker.to_batch(ProducerId(1), ProducerEpoch(0))]
        };
        let (acks, timeout) = (RequiredAcks::All, Duration::from_secs(5));
        let author = AppendOrigin::Coordinator(None);
        let later = local.append_from(author, partition, marker(6), acks, timeout);
        later.await.unwrap();
        let append = |epoch| local.append(partition, marker(epoch), acks, timeout);
        let error = append(5).await.unwrap_err();
        assert_eq!(
            error.kafka_error(),
            KafkaError::TransactionCoordinatorFenced
        );
        assert!(append(6).await.is_ok());
    }

    #[test]
    fn bumped_marker_does_not_end_the_next_transaction() {
        let writer = ProducerIdentity {
            producer: ProducerId(1),
            epoch: ProducerEpoch(3),
        };
        let mut shard = shard();
        let partition = TopicPartition {
            topic: TopicName::new("t").unwrap(),
            partition: PartitionIndex(0),
        };
        let offset = OffsetToCommit {
            next_offset: Offset(5),
            leader_epoch: None,
            metadata: String::new(),
        };
        let offsets = OffsetCommit {
            group: GroupId::new("g").unwrap(),
            committer: Committer::Standalone,
            offsets: vec![(partition, offset)],
        };
        let image = Arc::clone(&shard.image);
        let context = shard.context(&image);
        drop(
            shard
                .groups
                .commit_in_transaction(context, writer, &offsets)
                .unwrap(),
        );
        let mut end = |is_bumped| {
            let marker = EndMarker {
                end: TransactionEnd::Abort,
                coordinator_epoch: 0,
                timestamp: Timestamp(1),
            };
            let request = ApplyMarker {
                writer,
                marker,
                is_bumped,
            };
            let result = request.apply(&mut shard);
            (result, shard.groups.open_transaction(writer.producer))
        };
        assert_eq!(
            end(true),
            (Err(CoordinationError::StaleMarker), Some(writer))
        );
        assert_eq!(end(false), (Ok(()), None));
    }

    #[test]
    fn verification_is_repeated_after_a_coordinator_change() {
        let writer = ProducerIdentity {
            producer: ProducerId(1),
            epoch: ProducerEpoch(0),
        };
        let offsets = Arc::new(OffsetCommit {
            group: GroupId::new("g").unwrap(),
            committer: Committer::Standalone,
            offsets: Vec::new(),
        });
        let commit = |shard: &mut Shard, verified_at| {
            let request = CommitInTransaction {
                producer: writer,
                commit: Arc::clone(&offsets),
                verified_at,
            };
            match request.apply(shard).unwrap() {
                TransactionalCommit::Written(_) => None,
                TransactionalCommit::NeedsVerification(end_count) => Some(end_count),
            }
        };
        let (mut before, mut after) = (shard(), shard());
        let verified_at = commit(&mut before, None);
        assert_ne!(verified_at, None);
        assert_eq!(commit(&mut before, verified_at), None);
        assert_ne!(commit(&mut after, verified_at), None);
    }
}
