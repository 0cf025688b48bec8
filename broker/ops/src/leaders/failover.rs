//! Delays a response that would name a leader that is about to be replaced (ADR 0042).
//!
//! A Kafka client backs off for 100 ms if a response names no newer leader, which is several times
//! as long as a failover takes.

use std::time::Duration;

use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_types::{KafkaError, TopicIdPartition};

use super::Leaders;
use crate::leaders::PartitionLeader;

/// How long a response waits for a new leader. Waiting longer than the client would back off gains
/// nothing.
const FAILOVER_TIMEOUT: Duration = Duration::from_millis(100);
/// For this long after fetches from a leader begin to fail, the controllers are expected to replace it.
const FAILOVER_WINDOW: Duration = Duration::from_millis(250);
/// How much sooner than this broker a client may notice that another broker has exited.
const FAILURE_NOTICE_DELAY: Duration = Duration::from_millis(3);
/// How much later than this broker a new leader may receive the metadata that elects it. Until then,
/// it would send the client back.
const METADATA_SKEW: Duration = Duration::from_millis(2);

/// Gives this broker time to notice the exit of a leader that a client may already have noticed.
pub(crate) async fn wait_for_failure_notice() {
    tokio::time::sleep(FAILURE_NOTICE_DELAY).await;
}

impl Leaders {
    /// Waits until the metadata satisfies `has_failed_over`, or the timeout passes.
    async fn wait_for_election(&self, has_failed_over: impl Fn(&MetadataImage) -> bool) {
        if has_failed_over(&self.metadata.image()) {
            return;
        }
        let elected = tokio::time::timeout(FAILOVER_TIMEOUT, self.wait_for_image(has_failed_over));
        if elected.await.is_ok() {
            tokio::time::sleep(METADATA_SKEW).await;
        }
    }

    /// Returns the leader for a client whose batch this broker has rejected as misdirected. A stopping
    /// broker rejects batches before it has handed over, and waits until it can name its successor.
    pub(crate) async fn next_leader(
        &self,
        partition: TopicIdPartition,
    ) -> Option<Box<PartitionLeader>> {
        let is_settled = |image: &MetadataImage| {
            let state = image.partition(partition);
            state.is_none_or(|state| {
                state.leader != Some(self.metadata.broker_id()) || state.isr.len() < 2
            })
        };
        self.wait_for_election(is_settled).await;
        PartitionLeader::of(&self.metadata.image(), partition)
    }

    /// Waits if a partition of `topics` has a leader that this broker has just lost contact with.
    /// Returns whether `topics` may be outdated now.
    pub(crate) async fn wait_for_failover(
        &self,
        topics: &[Result<TopicImage, KafkaError>],
    ) -> bool {
        let lost = self
            .replicas
            .context()
            .failures
            .leaders_lost_within(FAILOVER_WINDOW);
        let awaits_failover = |topic: &TopicImage| {
            topic.partitions().any(|(_, state)| {
                state.isr.len() > 1 && state.leader.is_some_and(|leader| lost.contains(&leader))
            })
        };
        if lost.is_empty() || !topics.iter().flatten().any(awaits_failover) {
            return false;
        }
        let has_failed_over = |image: &MetadataImage| {
            let ids = topics.iter().flatten().map(|topic| topic.topic_id);
            !ids.filter_map(|id| image.topics.get(id))
                .any(awaits_failover)
        };
        self.wait_for_election(has_failed_over).await;
        true
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::time::{Instant, sleep};
    use trimaran_test_replicas::{image, partition};
    use trimaran_types::BrokerId;

    use super::*;
    use crate::subjects::Ops;
    use crate::test_broker::{TestBroker, user_context};
    use crate::topics::MetadataQuery;

    const DELAY: Duration = Duration::from_millis(10);

    /// Creates broker 1, in whose metadata `leader` leads the only partition.
    async fn broker_with_leader(leader: u32) -> (TestBroker, Arc<Ops>) {
        let broker = TestBroker::serving().await;
        broker.edit_image(|current| *current = image("t", &[Some(leader)]));
        let ops = Arc::clone(broker.app.ops().unwrap());
        (broker, ops)
    }

    async fn elect_after_delay(broker: &TestBroker, leader: u32) {
        sleep(DELAY).await;
        broker.edit_image(|current| *current = image("t", &[Some(leader)]));
    }

    async fn leader_in_metadata(ops: &Ops, may_follow_disconnect: bool) -> Option<BrokerId> {
        let query = MetadataQuery {
            topics: None,
            create_missing: false,
            may_follow_disconnect,
        };
        let metadata = ops.topics.cluster_metadata(&user_context("u"), query).await;
        let (_, state) = metadata.topics[0].as_ref().unwrap().partitions().next()?;
        state.leader
    }

    #[tokio::test(start_paused = true)]
    async fn resigning_leader_names_its_successor() {
        let (broker, ops) = broker_with_leader(1).await;
        let (leader, ()) = tokio::join!(
            ops.records.leaders.next_leader(partition(1, 0)),
            elect_after_delay(&broker, 3)
        );
        assert_eq!(leader.unwrap().broker_id, Some(BrokerId(3)));
        let began = Instant::now();
        ops.records.leaders.next_leader(partition(1, 0)).await;
        assert_eq!(began.elapsed(), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn metadata_waits_only_for_the_replacement_of_a_lost_leader() {
        let (broker, ops) = broker_with_leader(2).await;
        let began = Instant::now();
        broker.partitions.lose_leader(BrokerId(4));
        assert_eq!(leader_in_metadata(&ops, false).await, Some(BrokerId(2)));
        assert_eq!(began.elapsed(), Duration::ZERO);
        broker.partitions.lose_leader(BrokerId(2));
        assert_eq!(leader_in_metadata(&ops, false).await, Some(BrokerId(2)));
        assert_eq!(began.elapsed(), FAILOVER_TIMEOUT);
        let (leader, ()) = tokio::join!(
            leader_in_metadata(&ops, false),
            elect_after_delay(&broker, 3)
        );
        assert_eq!(leader, Some(BrokerId(3)));
        assert_eq!(began.elapsed(), FAILOVER_TIMEOUT + DELAY + METADATA_SKEW);
    }

    #[tokio::test(start_paused = true)]
    async fn metadata_names_the_successor_if_the_client_notices_the_failure_first() {
        let (broker, ops) = broker_with_leader(2).await;
        let fail_over = async {
            sleep(Duration::from_millis(1)).await;
            broker.partitions.lose_leader(BrokerId(2));
            elect_after_delay(&broker, 3).await;
        };
        let (leader, ()) = tokio::join!(leader_in_metadata(&ops, true), fail_over);
        assert_eq!(leader, Some(BrokerId(3)));
    }
}
