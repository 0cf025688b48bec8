//! Collects `/metrics` data on the consumer groups that this broker coordinates. The data is
//! queried on each scrape, and omitted if it does not arrive in time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::{StreamExt as _, stream};
use rand::seq::SliceRandom as _;
use tokio::time::{Instant, sleep, timeout};
use trimaran_api::limits::Limit;
use trimaran_api::replica::PartitionOffsets;
use trimaran_broker_coordinators::groups::{
    ConsumerLag, GroupMetrics, GroupSnapshot, LagDetail, SnapshotGroups,
};
use trimaran_types::{BrokerId, Offset, TopicIdPartition, TopicPartition};

use super::GroupOps;
use super::describe::DescribedGroup;
use super::lag::{first_unconsumed_offset, lag_in_records, leadership, with_sibling_partitions};
use super::unread::UnreadScan;

/// Timeout for each round of queries to the coordinators or the leaders. Prometheus allows 10 s for
/// a scrape.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of concurrent queries to one leader.
const CONCURRENCY_PER_LEADER: usize = 16;
/// Maximum number of group partitions that have their own series.
const PARTITIONS_MAX: usize = 10_000;
/// Maximum number of topics, summed over the other groups, that have their own totals.
const TOPICS_MAX: usize = 50_000;
/// Each multiple of this length in a group's name makes its series count once more against
/// these limits, because every metric line repeats the name.
const NAME_BYTES_PER_WEIGHT: usize = 256;

/// The scans of the last scrape, by partition and position.
pub type UnreadScans = BTreeMap<(TopicPartition, Offset), UnreadScan>;

impl GroupOps {
    /// Collects the current metrics of the groups that this broker coordinates.
    ///
    /// It reads as the broker itself. The metrics page checks the permission of its caller.
    pub(crate) async fn group_metrics(&self) -> GroupMetrics {
        let metrics = GroupMetrics::new(self.group_coordinators.counts().clone());
        let coordinators = self.group_coordinators.all_local();
        let queries = coordinators
            .iter()
            .map(|coordinator| timeout(TIMEOUT, coordinator.send(SnapshotGroups)));
        let results = join_all(queries).await;
        let all_responded = results.iter().all(|result| matches!(result, Ok(Ok(_))));
        let successful = results.into_iter().filter_map(|result| result.ok()?.ok());
        let mut groups: Vec<GroupSnapshot> = successful.flatten().collect();
        if all_responded {
            // A partial count would look as if the other groups had been deleted.
            metrics.count_by_state(&groups);
        }
        let details = choose_details(&mut groups);
        let uncommitted: Vec<_> = groups
            .iter()
            .map(|group| uncommitted_partitions(self, group))
            .collect();
        let committed = groups.iter().flat_map(|group| group.offsets.keys());
        let partitions = committed.chain(uncommitted.iter().flatten()).collect();
        let bounds = log_bounds(self, partitions).await;
        let scans = unread_scans(self, &groups, &bounds).await;
        let is_empty = |partition: &&TopicPartition| {
            bounds
                .get(partition)
                .is_some_and(|log| log.high_watermark == Offset::ZERO)
        };
        for ((group, detail), uncommitted) in groups.iter().zip(details).zip(&uncommitted) {
            let unmeasured = uncommitted
                .iter()
                .filter(|partition| !is_empty(partition))
                .count();
            metrics.add_group(group, detail, unmeasured, |partition, next| {
                let bounds = bounds.get(partition)?;
                let Some(first) = first_unconsumed_offset(bounds, next) else {
                    return Some(ConsumerLag {
                        records: 0,
                        seconds: Some(0.0),
                    });
                };
                let scan = scans.get(&(partition.clone(), first));
                let records = lag_in_records(
                    bounds.high_watermark,
                    first.plus(scan.map_or(0, |it| it.empty_offsets)),
                );
                let seconds = scan.and_then(|it| it.age_seconds(bounds.high_watermark));
                Some(ConsumerLag { records, seconds })
            });
        }
        metrics
    }
}

/// Sorts the groups by name, so that each scrape has the same series, and returns the detail of each.
fn choose_details(groups: &mut [GroupSnapshot]) -> Vec<LagDetail> {
    groups.sort_by(|a, b| a.description.group_id.cmp(&b.description.group_id));
    let mut partitions_left = PARTITIONS_MAX;
    let mut topics_left = TOPICS_MAX;
    let choose = |group: &GroupSnapshot| {
        let weight = 1 + group.description.group_id.as_str().len() / NAME_BYTES_PER_WEIGHT;
        if let Some(left) = partitions_left.checked_sub(weight * group.offsets.len()) {
            partitions_left = left;
            return LagDetail::Partitions;
        }
        let topics: BTreeSet<_> = group
            .offsets
            .keys()
            .map(|partition| &partition.topic)
            .collect();
        if let Some(left) = topics_left.checked_sub(weight * topics.len()) {
            topics_left = left;
            return LagDetail::Topics;
        }
        LagDetail::Group
    };
    let details: Vec<_> = groups.iter().map(choose).collect();
    let reduced = details
        .iter()
        .filter(|detail| **detail != LagDetail::Partitions)
        .count();
    if reduced > 0 {
        Limit::MetricSeries.report(format_args!(
            "groups need series for more than {PARTITIONS_MAX} partitions, so {reduced} of {} \
             groups have only their total lag",
            groups.len()
        ));
    }
    details
}

/// Returns the partitions that are assigned to the group's members, and have no committed offset.
fn uncommitted_partitions(ops: &GroupOps, group: &GroupSnapshot) -> Vec<TopicPartition> {
    let members = DescribedGroup::new(ops, group.description.clone()).members;
    let assigned: Vec<_> = members
        .iter()
        .flat_map(|member| member.partitions())
        .collect();
    with_sibling_partitions(ops, assigned.iter().chain(group.offsets.keys()))
        .into_iter()
        .filter(|partition| !group.offsets.contains_key(partition))
        .collect()
}

/// Returns the offset bounds of these partitions, omitting those whose leader does not respond in time.
async fn log_bounds(
    ops: &GroupOps,
    partitions: BTreeSet<&TopicPartition>,
) -> BTreeMap<TopicPartition, PartitionOffsets> {
    let requests = partitions
        .into_iter()
        .cloned()
        .map(|partition| (partition, ()));
    let query = |id, ()| async move { ops.router.offsets(id, None).await.ok() };
    let started = Instant::now();
    let responses = query_leaders(ops, requests, query).await;
    if started.elapsed() >= TIMEOUT {
        Limit::MetricSeries.report(
            "the lag of some partitions is unknown: their leaders did not respond within 1 s",
        );
    }
    responses
        .into_iter()
        .map(|((partition, ()), bounds)| (partition, bounds))
        .collect()
}

/// Scans the records that these groups will read next. Results are cached
/// between scrapes, so an idle group causes no reads.
async fn unread_scans(
    ops: &GroupOps,
    groups: &[GroupSnapshot],
    bounds: &BTreeMap<TopicPartition, PartitionOffsets>,
) -> UnreadScans {
    let offsets = groups.iter().flat_map(|group| &group.offsets);
    let required = offsets.filter_map(|(partition, committed)| {
        let first = first_unconsumed_offset(bounds.get(partition)?, committed.next_offset)?;
        Some((partition.clone(), first))
    });
    let required: BTreeSet<_> = required.collect();
    let mut cached = ops.unread_scans.lock().clone();
    cached.retain(|key, scan| {
        required.contains(key)
            && bounds
                .get(&key.0)
                .is_some_and(|it| scan.is_current(it.high_watermark))
    });
    let mut missing: Vec<_> = required
        .into_iter()
        .filter(|key| !cached.contains_key(key))
        .collect();
    // If the time does not suffice for all scans, a fixed order would always omit the same groups.
    missing.shuffle(&mut rand::rng());
    let query = |id, offset| ops.scan_unread(id, offset);
    let responses = query_leaders(ops, missing, query).await;
    cached.extend(responses);
    ops.unread_scans.lock().clone_from(&cached);
    cached
}

/// Sends one query per partition to its leader. Responses that do not arrive in time are omitted.
pub(crate) async fn query_leaders<Q, A, F>(
    ops: &GroupOps,
    requests: impl IntoIterator<Item = (TopicPartition, Q)>,
    query: impl Fn(TopicIdPartition, Q) -> F + Sync,
) -> Vec<((TopicPartition, Q), A)>
where
    Q: Copy + Send,
    A: Send,
    F: Future<Output = Option<A>> + Send,
{
    let image = ops.metadata.image();
    let mut by_leader: BTreeMap<BrokerId, Vec<_>> = BTreeMap::new();
    for (partition, request) in requests {
        if let Some((id, leader)) = leadership(&image, &partition) {
            let leader_queue = by_leader.entry(leader).or_default();
            leader_queue.push((partition, id, request));
        }
    }
    let query = &query;
    // One queue per leader, so that an unresponsive leader delays only its own partitions.
    let queues = by_leader.into_values().map(|requests| {
        let queries = requests
            .into_iter()
            .map(|(partition, id, request)| async move {
                Some(((partition, request), query(id, request).await?))
            });
        stream::iter(queries)
            .buffer_unordered(CONCURRENCY_PER_LEADER)
            .boxed()
    });
    let results = stream::select_all(queues).take_until(sleep(TIMEOUT));
    results.filter_map(std::future::ready).collect().await
}
