//! Sends the ISR proposals of local leaders to the controllers, and returns the responses.
//!
//! The broker has one request in flight, which batches the proposals of many partitions. It is
//! retried until it gets a response, and until then the leaders must assume that it may have taken
//! effect (KIP-497). The queue holds at most one proposal per partition.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use trimaran_replication::leader::{IsrProposal, IsrResponse};
use trimaran_types::{Backoff, KafkaError, LeaderEpoch, PartitionEpoch, TopicIdPartition};

use crate::context::BrokerContext;
use crate::partition::{Event, IsrResponded};
use crate::replicas::ReplicaTable;

/// The queue of ISR proposals. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct IsrChanges(Arc<Pending>);

#[derive(Debug, Default)]
struct Pending {
    proposals: Mutex<BTreeMap<TopicIdPartition, IsrProposal>>,
    notify: Notify,
}

impl IsrChanges {
    /// Creates an empty queue.
    pub fn new() -> Self {
        Self::default()
    }

    /// Queues `proposal`, replacing any queued proposal of the partition.
    pub fn propose(&self, partition: TopicIdPartition, proposal: IsrProposal) {
        self.0.proposals.lock().insert(partition, proposal);
        self.0.notify.notify_one();
    }

    /// Removes the partition's unsent proposal because its leader epoch has ended.
    pub fn withdraw(&self, partition: TopicIdPartition) {
        self.0.proposals.lock().remove(&partition);
    }

    /// Takes up to `count_max` proposals.
    fn take(&self, count_max: usize) -> BTreeMap<TopicIdPartition, IsrProposal> {
        let mut pending = self.0.proposals.lock();
        let split_key = pending.keys().nth(count_max).copied();
        let remaining = split_key
            .map(|key| pending.split_off(&key))
            .unwrap_or_default();
        let batch = std::mem::replace(&mut *pending, remaining);
        if !pending.is_empty() {
            self.0.notify.notify_one();
        }
        batch
    }

    /// Requeues proposals that could not be sent, unless the partition has a newer one.
    fn requeue(&self, proposals: BTreeMap<TopicIdPartition, IsrProposal>) {
        let mut pending = self.0.proposals.lock();
        for (partition, proposal) in proposals {
            pending.entry(partition).or_insert(proposal);
        }
        self.0.notify.notify_one();
    }

    async fn wait_for_proposals(&self) {
        self.0.notify.notified().await;
    }
}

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

#[cfg(test)]
mod tests {
    use trimaran_replication::leader::IsrChange;
    use trimaran_types::{BrokerId, LeaderEpoch, PartitionEpoch, PartitionIndex, TopicId};

    use super::*;

    fn id(partition: u32) -> TopicIdPartition {
        let topic_id = TopicId::from_uuid(uuid::Uuid::from_u128(1));
        TopicIdPartition {
            topic_id,
            partition: PartitionIndex(partition),
        }
    }

    fn proposal(partition_epoch: i32) -> IsrProposal {
        IsrProposal {
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(partition_epoch),
            members: Vec::new(),
            change: IsrChange::Expand(BrokerId(2)),
        }
    }

    #[tokio::test]
    async fn proposals_are_taken_in_bounded_rounds_and_newer_ones_win() {
        let changes = IsrChanges::new();
        for partition in 0..5 {
            changes.propose(id(partition), proposal(1));
        }
        changes.withdraw(id(4));
        changes.wait_for_proposals().await;
        let first = changes.take(3);
        assert_eq!(
            first.keys().copied().collect::<Vec<_>>(),
            [id(0), id(1), id(2)]
        );
        // The remaining proposal triggers another notification.
        changes.wait_for_proposals().await;
        changes.propose(id(1), proposal(2));
        changes.requeue(first);
        let second = changes.take(10);
        let epochs: Vec<i32> = second
            .values()
            .map(|queued| queued.partition_epoch.0)
            .collect();
        assert_eq!(epochs, [1, 2, 1, 1]);
        assert!(changes.take(10).is_empty());
    }
}
