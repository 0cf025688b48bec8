//! [`IsrWorker`]: the task that sends ISR proposals to the controllers.

use std::collections::BTreeMap;
use std::sync::Arc;

use trimaran_replication::leader::{IsrProposal, IsrResponse};
use trimaran_types::{Backoff, KafkaError, LeaderEpoch, PartitionEpoch, TopicIdPartition};

use super::IsrChanges;
use crate::context::BrokerContext;
use crate::partition::{Event, IsrResponded};
use crate::replicas::ReplicaTable;

/// Delays after requests that fail as a whole or in part. The maximum is short, because writes wait for the ISR.
const RETRY_BACKOFF: Backoff = Backoff::from_millis(50, 400);

/// The maximum number of partitions per request, because the controllers limit the size of a
/// change.
const PARTITIONS_MAX: usize = 1_000;

/// Sends proposals and delivers the responses to the partitions' owners.
#[derive(Debug)]
pub struct IsrWorker {
    context: BrokerContext,
    changes: IsrChanges,
    table: Arc<ReplicaTable>,
}

type Proposals = BTreeMap<TopicIdPartition, IsrProposal>;

/// The proposals, at most one per partition, whose leaders have been notified that an attempt got
/// no response. Cleared by the next response.
type NotifiedProposals = BTreeMap<TopicIdPartition, (LeaderEpoch, PartitionEpoch)>;

impl IsrWorker {
    /// Creates a worker that sends the proposals in `changes` for the replicas in `table`.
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
        let mut notified = NotifiedProposals::new();
        let mut backoff = RETRY_BACKOFF;
        loop {
            self.changes.wait_for_proposals().await;
            let proposals = self.changes.take(PARTITIONS_MAX);
            if proposals.is_empty() {
                continue;
            }
            let Some(broker_epoch) = self.context.current_broker_epoch() else {
                self.changes.requeue(proposals);
                tokio::time::sleep(backoff.next_delay()).await;
                continue;
            };
            let request = self.context.network.alter_isr(broker_epoch, &proposals);
            match request.await {
                Ok(responses) => {
                    if is_failing {
                        tracing::info!("the controllers are reachable again: resuming ISR changes");
                    }
                    is_failing = false;
                    notified.clear();
                    if self.deliver(proposals, responses).await {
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
                            "no controller responds, so ISR changes are delayed"
                        );
                    }
                    is_failing = true;
                    self.notify_no_response(&proposals, &mut notified).await;
                    self.changes.requeue(proposals);
                    tokio::time::sleep(backoff.next_delay()).await;
                }
            }
        }
    }

    /// Delivers each response to its owner. A proposal that has no response fails with an error
    /// that makes the leader resend it. Returns whether any proposal failed, so that the caller can
    /// back off.
    async fn deliver(
        &self,
        proposals: Proposals,
        responses: Vec<(TopicIdPartition, IsrResponse)>,
    ) -> bool {
        let mut remaining = proposals;
        let mut some_failed = false;
        for (partition, response) in responses {
            let Some(proposal) = remaining.remove(&partition) else {
                continue;
            };
            some_failed |= response != IsrResponse::Committed;
            self.notify_owner(partition, &proposal, response).await;
        }
        for (partition, proposal) in remaining {
            some_failed = true;
            self.notify_owner(partition, &proposal, IsrResponse::NoResponse)
                .await;
            let response = IsrResponse::Failed(KafkaError::UnknownServerError);
            self.notify_owner(partition, &proposal, response).await;
        }
        some_failed
    }

    /// Notifies the owners that an attempt got no response, once per proposal.
    async fn notify_no_response(&self, proposals: &Proposals, notified: &mut NotifiedProposals) {
        for (partition, proposal) in proposals {
            let epochs = (proposal.leader_epoch, proposal.partition_epoch);
            if notified.insert(*partition, epochs) != Some(epochs) {
                self.notify_owner(*partition, proposal, IsrResponse::NoResponse)
                    .await;
            }
        }
    }

    async fn notify_owner(
        &self,
        partition: TopicIdPartition,
        proposal: &IsrProposal,
        response: IsrResponse,
    ) {
        let Some(handle) = self.table.get(partition) else {
            return;
        };
        let event = IsrResponded {
            leader_epoch: proposal.leader_epoch,
            base_epoch: proposal.partition_epoch,
            response,
        };
        // The send fails only if the owner has stopped, and then the response is not needed.
        handle.send(Event::IsrResponded(Box::new(event))).await;
    }
}
