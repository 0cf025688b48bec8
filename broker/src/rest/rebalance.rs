//! `GET /v1/rebalance`: collects partition sizes from the brokers and has the controllers compute a
//! plan.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use futures_util::future::join_all;
use trimaran_api::controller::{PartitionSize, RebalancePlan, RebalanceRequest};
use trimaran_api::paths;
use trimaran_types::{BrokerId, TopicIdPartition};

use super::app::ClientService;
use super::cluster_changes::forward_change;
use super::query::{QueryArgs, bad_request};
use super::{HttpResult, Ops};

/// Maximum number of replicas that a broker reports. Those beyond its thousand largest hold little
/// data.
const REPORTED_REPLICAS_MAX: usize = 1_000;

/// Returns a plan for balancing partitions across the brokers.
pub(super) async fn plan(ClientService(service): ClientService, query: QueryArgs) -> HttpResult {
    let without = match query.number("without")? {
        None => None,
        Some(id) => Some(BrokerId(u32::try_from(id).map_err(|_| {
            bad_request(format!("'without' = '{id}' is not a broker id"))
        })?)),
    };
    let request = RebalanceRequest {
        without,
        sizes: large_partitions(&service).await,
    };
    forward_change::<_, RebalancePlan>(&service, paths::REBALANCE, &request).await
}

/// Returns the largest partitions of the cluster, from the brokers that respond. Replicas differ in
/// size while one is catching up, so the largest one is used.
async fn large_partitions(service: &Ops) -> Vec<PartitionSize> {
    let image = service.image();
    let others = image
        .brokers
        .iter()
        .filter(|broker| broker.is_active() && broker.broker_id != service.broker_id());
    let queries = others.map(|broker| {
        service
            .peers()
            .query::<Vec<PartitionSize>>(broker, paths::LARGE_REPLICAS)
    });
    let remote_replicas = join_all(queries).await.into_iter().flatten().flatten();
    let mut sizes: BTreeMap<TopicIdPartition, u64> = BTreeMap::new();
    for replica in remote_replicas.chain(largest_local_replicas(service)) {
        let size = sizes.entry(replica.partition).or_default();
        *size = replica.bytes.max(*size);
    }
    let sizes = sizes.into_iter();
    sizes
        .map(|(partition, bytes)| PartitionSize { partition, bytes })
        .collect()
}

pub(crate) fn largest_local_replicas(service: &Ops) -> Vec<PartitionSize> {
    let dirs = service.router().local().log_dirs();
    let replicas = dirs.iter().flat_map(|dir| &dir.replicas);
    let mut sizes: Vec<PartitionSize> = replicas
        .map(|replica| PartitionSize {
            partition: replica.partition,
            bytes: replica.bytes,
        })
        .collect();
    sizes.sort_unstable_by_key(|replica| Reverse(replica.bytes));
    sizes.truncate(REPORTED_REPLICAS_MAX);
    sizes
}
