//! Measures the progress of reassignments in bytes, by querying the leaders and the brokers that
//! receive new replicas.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use trimaran_api::paths;
use trimaran_api::replica::ReplicaSize;
use trimaran_api::rest::ReassignmentData;
use trimaran_metadata::MetadataImage;
use trimaran_types::{BrokerId, TopicIdPartition};

use crate::rest::Caller;

/// The sizes of replicas, by partition and broker.
type ReplicaSizes = BTreeMap<(TopicIdPartition, BrokerId), ReplicaSize>;

/// Fills in each reassignment's total bytes, remaining bytes and remaining time, if its leader
/// reports the partition's size.
pub(super) async fn add_progress(service: &Caller, reassignments: &mut [ReassignmentData]) {
    let image = service.image();
    let sources = reassignments.iter().map(|reassignment| {
        let topic = image.topics.by_name(&reassignment.topic_name)?;
        let partition = reassignment.partition_id;
        let leader = topic.partition(partition)?.leader?;
        let topic_id = topic.topic_id;
        let id = TopicIdPartition {
            topic_id,
            partition,
        };
        (!reassignment.adding_replicas.is_empty()).then_some((id, leader))
    });
    let sources: Vec<Option<(TopicIdPartition, BrokerId)>> = sources.collect();
    let involved = reassignments
        .iter()
        .zip(&sources)
        .filter_map(|(reassignment, source)| {
            let (_, leader) = (*source)?;
            Some(reassignment.adding_replicas.iter().copied().chain([leader]))
        });
    let brokers: BTreeSet<BrokerId> = involved.flatten().collect();
    let queries = brokers
        .into_iter()
        .map(|broker_id| query_replica_sizes(service, &image, broker_id));
    let sizes: ReplicaSizes = join_all(queries).await.into_iter().flatten().collect();
    for (reassignment, source) in reassignments.iter_mut().zip(sources) {
        if let Some((id, leader)) = source {
            fill_progress(reassignment, id, leader, &sizes);
        }
    }
}

fn fill_progress(
    data: &mut ReassignmentData,
    id: TopicIdPartition,
    leader: BrokerId,
    sizes: &ReplicaSizes,
) {
    let Some(leader_size) = sizes.get(&(id, leader)) else {
        return;
    };
    let (mut remaining_bytes, mut seconds) = (0_u64, Some(0_u64));
    for replica in &data.adding_replicas {
        let size = sizes.get(&(id, *replica));
        let missing_bytes = leader_size
            .bytes
            .saturating_sub(size.map_or(0, |size| size.bytes));
        let rate = size.map_or(0, |size| size.bytes_per_second);
        remaining_bytes = remaining_bytes.saturating_add(missing_bytes);
        let replica_seconds = match missing_bytes {
            0 => Some(0),
            _ => missing_bytes.checked_div(rate),
        };
        // The slowest replica determines the remaining time.
        seconds = seconds
            .zip(replica_seconds)
            .map(|(slowest, current)| slowest.max(current));
    }
    let new_replica_count = u64::try_from(data.adding_replicas.len()).unwrap_or(u64::MAX);
    data.bytes_total = Some(leader_size.bytes.saturating_mul(new_replica_count));
    data.bytes_left = Some(remaining_bytes);
    data.seconds_left = seconds;
}

async fn query_replica_sizes(
    service: &Caller,
    image: &MetadataImage,
    broker: BrokerId,
) -> Vec<((TopicIdPartition, BrokerId), ReplicaSize)> {
    let sizes = if broker == service.broker_id() {
        service.router().local().reassigning_replicas()
    } else if let Some(registered) = image
        .brokers
        .get(broker)
        .filter(|registration| registration.is_active())
    {
        let response = service
            .peers()
            .query(registered, paths::MOVING_REPLICAS)
            .await;
        response.unwrap_or_default()
    } else {
        Vec::new()
    };
    let keyed = sizes
        .into_iter()
        .map(|size| ((size.partition, broker), size));
    keyed.collect()
}
