//! The groups' part in transactions: offsets that count when the transaction of their writer does.
//!
//! A transaction may end while a commit of its producer is on the way, and nobody would ever decide on
//! offsets that were written after its marker. So the first commit of a transaction is checked with its
//! coordinator, and is written only if nothing has ended meanwhile.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use trimaran_api::replica::AppendResponse;
use trimaran_coordinator::{GroupId, OffsetCommit, ProducerIdentity, RefusedOffset};
use trimaran_data_plane::partition::PartitionError;
use trimaran_data_plane::replicas::MarkerKeeper;
use trimaran_records::{BatchProducer, EndMarker};
use trimaran_replication::leader::Outcome;
use trimaran_types::{KafkaError, LeaderEpoch, ProducerId, TopicIdPartition, TopicPartition};

use super::{Coordinators, Shard};
use crate::coordination::{CoordinationError, Written};

/// Producers share so many counters: one that ends a transaction lets a few others check again.
const COUNTERS: usize = 64;

/// Counts the transactions that have ended here. Not in the log: each coordinator begins somewhere else, so that
/// who was checked by the one before is checked again.
#[derive(Debug)]
pub(super) struct Ends([u64; COUNTERS]);

impl Default for Ends {
    fn default() -> Self {
        let (somewhere, _) = uuid::Uuid::new_v4().as_u64_pair();
        Self([somewhere; COUNTERS])
    }
}

impl Ends {
    const fn of(&mut self, producer: ProducerId) -> &mut u64 {
        let place = producer.0.unsigned_abs() % COUNTERS as u64;
        &mut self.0[place as usize]
    }
}

/// What has become of offsets in a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CommitInTransaction {
    /// They are written, but for these.
    Written(Vec<RefusedOffset>),
    /// They are not: the transaction's coordinator is to be asked whether the group is part of it. The number
    /// is to be brought along then.
    Unchecked(u64),
}

impl Shard {
    /// Remembers offsets for when the writer's transaction is committed. `checked` is what the last try has
    /// answered.
    ///
    /// # Errors
    /// The group's refusal of all; or a later holder has taken over the writer's id.
    pub fn commit_in_transaction(
        &mut self,
        writer: ProducerIdentity,
        request: &OffsetCommit,
        checked: Option<u64>,
    ) -> Result<CommitInTransaction, CoordinationError> {
        let is_open = self.groups.open_transaction(writer.producer) == Some(writer);
        let ended = *self.ends.of(writer.producer);
        if !is_open && checked != Some(ended) {
            return Ok(CommitInTransaction::Unchecked(ended));
        }
        let image = Arc::clone(&self.image);
        let context = self.context(&image);
        let decision = self
            .groups
            .commit_in_transaction(context, writer, request)?;
        self.create_group(&request.group);
        if !decision.records.is_empty() {
            self.written
                .push(Written::InTransaction(writer, decision.records));
        }
        Ok(CommitInTransaction::Written(decision.reply))
    }

    /// The partitions of a group for which a transaction may yet bring another offset.
    pub fn pending_offsets_of(&self, group: &GroupId) -> BTreeSet<TopicPartition> {
        self.groups.pending_offsets_of(group)
    }

    /// Ends a producer's transaction: its marker goes into the log, and its offsets count or are gone.
    ///
    /// # Errors
    /// The marker is of an earlier transaction.
    pub fn end_transaction(
        &mut self,
        writer: ProducerIdentity,
        marker: EndMarker,
    ) -> Result<(), CoordinationError> {
        let ended = self.ends.of(writer.producer);
        *ended = ended.wrapping_add(1);
        match self.groups.open_transaction(writer.producer) {
            // It has written nothing here, or was ended before.
            None => Ok(()),
            Some(open) if writer.epoch < open.epoch => Err(CoordinationError::StaleMarker),
            Some(_) => {
                self.written.push(Written::End(writer, marker));
                self.groups.end_transaction(writer.producer, marker.end);
                Ok(())
            }
        }
    }
}

impl MarkerKeeper for Coordinators {
    fn keeps(&self, partition: TopicIdPartition) -> bool {
        self.keep_in(partition)
    }

    fn write(
        &self,
        partition: TopicIdPartition,
        writer: BatchProducer,
        marker: EndMarker,
    ) -> BoxFuture<'_, Result<AppendResponse, PartitionError>> {
        let writer = ProducerIdentity {
            producer: writer.id,
            epoch: writer.epoch,
        };
        async move {
            let handle = self.keeper_of(partition);
            let handle = handle.ok_or(PartitionError::NoReplica { partition })?;
            // The log would refuse it, and the groups would have to be loaded again.
            let producers = self.local().producers(partition).await?;
            let mut ends = producers.iter().filter(|it| it.producer == writer.producer);
            if ends.any(|last| last.coordinator_epoch > Some(marker.coordinator_epoch)) {
                return Err(not_marked(
                    partition,
                    &CoordinationError::DeposedCoordinator,
                ));
            }
            let ended = handle.call(move |shard| shard.end_transaction(writer, marker));
            match ended.await {
                Ok(()) => Ok(AppendResponse {
                    base_offset: None,
                    log_append_time: None,
                    leader_epoch: LeaderEpoch(0),
                    is_repetition: false,
                }),
                Err(error) => Err(not_marked(partition, &error)),
            }
        }
        .boxed()
    }
}

/// A marker may be written twice without harm.
fn not_marked(partition: TopicIdPartition, error: &CoordinationError) -> PartitionError {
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
    PartitionError::Refused {
        partition: format!("{}-{}", super::OFFSETS_TOPIC, partition.partition).into(),
        error,
        outcome,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use trimaran_coordinator::Committer;
    use trimaran_data_plane::partition::Author;
    use trimaran_records::TransactionEnd;
    use trimaran_types::replica::RequiredAcks;
    use trimaran_types::{ProducerEpoch, Timestamp};

    use super::*;
    use crate::groups::instances_test::shard;
    use crate::http::test_client::TestBroker;
    use crate::routing::LocalPartitions;

    #[tokio::test]
    async fn the_marker_of_a_deposed_coordinator_is_refused_before_it_is_written() {
        let broker = TestBroker::coordinating();
        let image = Arc::clone(&broker.images.borrow());
        let groups = broker.app.service().unwrap().groups();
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
        let (local, author) = (&broker.partitions, Author::Coordinator(None));
        let later = local.append_from(author, partition, marker(6), acks, timeout);
        later.await.unwrap();
        let append = |epoch| local.append(partition, marker(epoch), acks, timeout);
        let refused = append(5).await.unwrap_err();
        assert_eq!(
            refused.kafka_error(),
            KafkaError::TransactionCoordinatorFenced
        );
        assert!(append(6).await.is_ok());
    }

    #[test]
    fn who_was_checked_by_the_coordinator_before_is_checked_again() {
        let writer = ProducerIdentity {
            producer: ProducerId(1),
            epoch: ProducerEpoch(0),
        };
        let request = OffsetCommit {
            group: GroupId::new("g").unwrap(),
            committer: Committer::Standalone,
            offsets: Vec::new(),
        };
        let commit = |shard: &mut Shard, checked| {
            let committed = shard.commit_in_transaction(writer, &request, checked);
            match committed.unwrap() {
                CommitInTransaction::Written(_) => None,
                CommitInTransaction::Unchecked(ended) => Some(ended),
            }
        };
        let (mut before, mut after) = (shard(), shard());
        let checked = commit(&mut before, None);
        assert_ne!(checked, None);
        assert_eq!(commit(&mut before, checked), None);
        assert_ne!(commit(&mut after, checked), None);
    }
}
