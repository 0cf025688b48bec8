//! Collects the sizes of replicas from the brokers, to measure reassignments and to plan a
//! rebalance. A broker that does not respond contributes no sizes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use trimaran_api::controller::{PartitionSize, RebalancePlan, RebalanceRequest};
use trimaran_api::paths;
use trimaran_api::replica::ReplicaSize;
use trimaran_metadata::MetadataImage;
use trimaran_metadata::placement::MEASURED_REPLICAS_MAX;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{BrokerId, TopicIdPartition};

use super::{ClusterOps, ReassignmentStatus};
use crate::{OpResult, RequestContext};

/// The sizes of replicas, by partition and broker.
type ReplicaSizes = BTreeMap<(TopicIdPartition, BrokerId), ReplicaSize>;

/// How much data a reassignment copies to its new replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReassignmentProgress {
    pub bytes_total: u64,
    pub bytes_left: u64,
    /// The remaining time at the current rates, or `None` if an incomplete replica makes no progress.
    pub seconds_left: Option<u64>,
}

impl ClusterOps {
    /// Sets the progress of each reassignment that adds replicas, if its leader reports the
    /// partition's size. It sets nothing without Describe on the cluster, which replica sizes need.
    pub async fn measure_reassignments(
        &self,
        context: &RequestContext,
        reassignments: &mut [ReassignmentStatus],
    ) {
        if !(self.authorizer.access(context)).is_visible(Operation::Describe, Resource::CLUSTER) {
            return;
        }
        let mut brokers = BTreeSet::new();
        for reassignment in &*reassignments {
            if let Some(leader) = copy_source(reassignment) {
                brokers.insert(leader);
                brokers.extend(&reassignment.adding_replicas);
            }
        }
        let image = self.metadata.image();
        let queries = brokers
            .into_iter()
            .map(|broker| self.reassigning_replicas_of(&image, broker));
        let sizes: ReplicaSizes = join_all(queries).await.into_iter().flatten().collect();
        for reassignment in reassignments {
            reassignment.progress = progress(reassignment, &sizes);
        }
    }

    /// Has the controllers compute a plan that balances the partitions across all brokers except
    /// `without`. It changes nothing.
    ///
    /// # Errors
    /// Fails without Describe on the cluster, or if the controllers reject the request or cannot be
    /// reached.
    pub async fn plan_rebalance(
        &self,
        context: &RequestContext,
        without: Option<BrokerId>,
    ) -> OpResult<RebalancePlan> {
        self.authorizer
            .require_on_cluster(context, Operation::Describe)?;
        let sizes = self.largest_partitions().await;
        let request = RebalanceRequest { without, sizes };
        self.controllers
            .post_change(context, paths::REBALANCE, &request)
            .await
    }

    /// Returns the sizes of the local replicas of partitions that are being reassigned. It takes no
    /// context, because only other nodes request it.
    pub fn reassigning_local_replicas(&self) -> Vec<ReplicaSize> {
        self.replicas.reassigning_replicas()
    }

    /// Returns this broker's largest replicas. It takes no context, because only other nodes
    /// request it.
    pub fn largest_local_replicas(&self) -> Vec<PartitionSize> {
        let replicas = self.replicas.table().all().into_iter().map(|it| it.size());
        let mut sizes: Vec<PartitionSize> = replicas
            .map(|replica| PartitionSize {
                partition: replica.partition,
                bytes: replica.bytes,
            })
            .collect();
        sizes.sort_unstable_by_key(|replica| Reverse(replica.bytes));
        sizes.truncate(MEASURED_REPLICAS_MAX);
        sizes
    }

    async fn reassigning_replicas_of(
        &self,
        image: &MetadataImage,
        broker: BrokerId,
    ) -> ReplicaSizes {
        let sizes = if broker == self.metadata.broker_id() {
            self.reassigning_local_replicas()
        } else if let Some(registration) = image.brokers.get(broker).filter(|it| it.is_active()) {
            let response = self.peers.query(registration, paths::MOVING_REPLICAS);
            response.await.unwrap_or_default()
        } else {
            Vec::new()
        };
        let sizes = sizes.into_iter();
        sizes.map(|size| ((size.partition, broker), size)).collect()
    }

    /// Returns the largest partitions of the cluster. Replicas differ in size while one is catching
    /// up, so the largest one is used.
    async fn largest_partitions(&self) -> Vec<PartitionSize> {
        let image = self.metadata.image();
        let others = image
            .brokers
            .iter()
            .filter(|broker| broker.is_active() && broker.broker_id != self.metadata.broker_id());
        let queries = others.map(|broker| {
            self.peers
                .query::<Vec<PartitionSize>>(broker, paths::LARGE_REPLICAS)
        });
        let remote_replicas = join_all(queries).await.into_iter().flatten().flatten();
        let mut sizes: BTreeMap<TopicIdPartition, u64> = BTreeMap::new();
        for replica in remote_replicas.chain(self.largest_local_replicas()) {
            let size = sizes.entry(replica.partition).or_default();
            *size = replica.bytes.max(*size);
        }
        let sizes = sizes.into_iter();
        sizes
            .map(|(partition, bytes)| PartitionSize { partition, bytes })
            .collect()
    }
}

/// Returns the leader from which the new replicas copy, if the reassignment adds any.
fn copy_source(reassignment: &ReassignmentStatus) -> Option<BrokerId> {
    let adds_replicas = !reassignment.adding_replicas.is_empty();
    reassignment.leader.filter(|_| adds_replicas)
}

fn progress(
    reassignment: &ReassignmentStatus,
    sizes: &ReplicaSizes,
) -> Option<ReassignmentProgress> {
    let size_on = |broker| sizes.get(&(reassignment.partition, broker));
    let leader_bytes = size_on(copy_source(reassignment)?)?.bytes;
    let mut progress = ReassignmentProgress {
        bytes_total: 0,
        bytes_left: 0,
        seconds_left: Some(0),
    };
    for replica in &reassignment.adding_replicas {
        let (bytes, rate) = size_on(*replica).map_or((0, 0), |it| (it.bytes, it.bytes_per_second));
        let missing_bytes = leader_bytes.saturating_sub(bytes);
        let replica_seconds = match missing_bytes {
            0 => Some(0),
            _ => missing_bytes.checked_div(rate),
        };
        progress.bytes_total = progress.bytes_total.saturating_add(leader_bytes);
        progress.bytes_left = progress.bytes_left.saturating_add(missing_bytes);
        // The slowest replica determines the remaining time.
        let seconds = progress.seconds_left.zip(replica_seconds);
        progress.seconds_left = seconds.map(|(slowest, current)| slowest.max(current));
    }
    Some(progress)
}

#[cfg(test)]
mod tests {
    use trimaran_test_replicas::partition;
    use trimaran_types::TopicName;

    use super::*;

    /// Measures a reassignment from leader 1 to the new replicas 2 and 3, given the bytes and the
    /// rate that each broker reports.
    fn measure(reports: &[(u32, u64, u64)]) -> Option<(u64, u64, Option<u64>)> {
        let partition = partition(1, 0);
        let reassignment = ReassignmentStatus {
            topic: TopicName::new("t").unwrap(),
            partition,
            leader: Some(BrokerId(1)),
            replicas: (1..=3).map(BrokerId).collect(),
            adding_replicas: vec![BrokerId(2), BrokerId(3)],
            removing_replicas: Vec::new(),
            progress: None,
        };
        let sizes = reports.iter().map(|&(broker, bytes, bytes_per_second)| {
            let size = ReplicaSize {
                partition,
                bytes,
                bytes_per_second,
            };
            ((partition, BrokerId(broker)), size)
        });
        progress(&reassignment, &sizes.collect())
            .map(|it| (it.bytes_total, it.bytes_left, it.seconds_left))
    }

    #[test]
    fn slowest_new_replica_determines_the_remaining_time() {
        let reports = [(1, 100, 0), (2, 40, 20), (3, 80, 2)];
        assert_eq!(measure(&reports), Some((200, 80, Some(10))));
        assert_eq!(measure(&reports[..2]), Some((200, 160, None)));
        assert_eq!(measure(&reports[1..]), None);
    }
}
