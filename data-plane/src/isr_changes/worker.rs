//! [`IsrWorker`]: the one task that talks to the controllers about ISRs.

use std::collections::BTreeMap;
use std::sync::Arc;

use trimaran_replication::leader::{IsrAnswer, IsrProposal};
use trimaran_types::{Backoff, KafkaError, LeaderEpoch, PartitionEpoch, TopicIdPartition};

use super::IsrChanges;
use crate::context::BrokerContext;
use crate::partition::{Event, IsrAnswered};
use crate::replicas::ReplicaTable;

/// Delays after requests that fail as a whole or in part. The maximum is short, because writes wait for the ISR.
const RETRY_BACKOFF: Backoff = Backoff::from_millis(50, 400);

/// Most partitions in one request; the controllers bound what they decide at once.
const PARTITIONS_MAX: usize = 1_000;

/// Sends proposals and brings the answers back to the owners.
#[derive(Debug)]
pub struct IsrWorker {
    context: BrokerContext,
    changes: IsrChanges,
    table: Arc<ReplicaTable>,
}

type Proposals = BTreeMap<TopicIdPartition, IsrProposal>;

/// The proposals whose leaders have heard that an attempt has no answer, since the controllers
/// answered last; at most one for each partition.
type Told = BTreeMap<TopicIdPartition, (LeaderEpoch, PartitionEpoch)>;

impl IsrWorker {
    /// For the proposals in `changes`, of the replicas in `table`.
    pub const fn new(
        context: BrokerContext,
        changes: IsrChanges,
        table: Arc<ReplicaTable>,
    ) -> Self {
        Self {
            context,
            changes,
            table,
        }
    }

    /// Runs until it is dropped.
    pub async fn run(self) {
        let mut is_failing = false;
        let mut told = Told::new();
        let mut backoff = RETRY_BACKOFF;
        loop {
            self.changes.news().await;
            let proposals = self.changes.take(PARTITIONS_MAX);
            if proposals.is_empty() {
                continue;
            }
            let Some(broker_epoch) = self.context.current_broker_epoch() else {
                self.changes.put_back(proposals);
                tokio::time::sleep(backoff.next_delay()).await;
                continue;
            };
            let asked = self.context.network.alter_isr(broker_epoch, &proposals);
            match asked.await {
                Ok(answers) => {
                    if is_failing {
                        tracing::info!("the controllers answer again: ISR changes go on");
                    }
                    is_failing = false;
                    told.clear();
                    if self.deliver(proposals, answers).await {
                        tokio::time::sleep(backoff.next_delay()).await;
                    } else {
                        backoff.reset();
                    }
                }
                Err(cause) => {
                    if !is_failing {
                        let partitions = proposals.len();
                        tracing::warn!(
                            partitions,
                            %cause,
                            "no controller answers, so changes of the ISR wait"
                        );
                    }
                    is_failing = true;
                    self.tell_unanswered(&proposals, &mut told).await;
                    self.changes.put_back(proposals);
                    tokio::time::sleep(backoff.next_delay()).await;
                }
            }
        }
    }

    /// Hands every owner its answer. A proposal that the answer left out is sent again.
    /// Tells whether some failed, so that the next round does not follow at once.
    async fn deliver(
        &self,
        proposals: Proposals,
        answers: Vec<(TopicIdPartition, IsrAnswer)>,
    ) -> bool {
        let mut left = proposals;
        let mut some_failed = false;
        for (partition, answer) in answers {
            let Some(proposal) = left.remove(&partition) else {
                continue;
            };
            some_failed |= answer != IsrAnswer::Committed;
            self.tell(partition, &proposal, answer).await;
        }
        for (partition, proposal) in left {
            some_failed = true;
            self.tell(partition, &proposal, IsrAnswer::Unanswered).await;
            let answer = IsrAnswer::Failed(KafkaError::UnknownServerError);
            self.tell(partition, &proposal, answer).await;
        }
        some_failed
    }

    /// Tells the owners that an attempt has no answer, once for each proposal.
    async fn tell_unanswered(&self, proposals: &Proposals, told: &mut Told) {
        for (partition, proposal) in proposals {
            let epochs = (proposal.leader_epoch, proposal.partition_epoch);
            if told.insert(*partition, epochs) != Some(epochs) {
                self.tell(*partition, proposal, IsrAnswer::Unanswered).await;
            }
        }
    }

    async fn tell(&self, partition: TopicIdPartition, proposal: &IsrProposal, answer: IsrAnswer) {
        let Some(handle) = self.table.get(partition) else {
            return;
        };
        let answered = IsrAnswered {
            leader_epoch: proposal.leader_epoch,
            proposed_on: proposal.partition_epoch,
            answer,
        };
        // An owner that has ended has no use for it.
        handle.send(Event::IsrAnswered(Box::new(answered))).await;
    }
}
