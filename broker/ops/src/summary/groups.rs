//! Summarises all consumer groups. Each broker reports the committed offsets of its groups together
//! with its high watermarks, so the lag of all groups needs one request per broker.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use trimaran_api::paths;
use trimaran_api::rest::GroupOverview;
use trimaran_api::rest::summary::{GroupSummary, GroupSummaryList};
use trimaran_broker_coordinators::groups::{
    CoordinationError, GroupSnapshot, SnapshotGroups, offsets_topic,
};
use trimaran_data_plane::blocking::run_with_permit;
use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{Offset, PartitionIndex, TopicName, TopicPartition};

use super::leader_logs::{LeaderLog, LeaderLogs};
use super::reports::Reports;
use super::{SummaryOps, acquire, run_blocking};
use crate::groups::{DescribedGroup, is_listed, lag_in_records, query_leaders};
use crate::security::{Access, is_topic_visible};
use crate::{OpResult, RequestContext};

/// How long a report waits for a coordinator, which may be loading. The remainder of the report's
/// timeout is for sending the other coordinators' groups.
const COORDINATOR_TIMEOUT: Duration = Duration::from_millis(700);

/// The most positions from which a summary reads the log.
const SCANS_MAX: usize = 256;

/// A broker's part of the summary of the groups.
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupReport {
    groups: Vec<GroupOffsets>,
    /// Whether all coordinators of the broker responded.
    is_complete: bool,
    leader_logs: Vec<LeaderLog>,
}

/// A group and its committed offsets.
#[derive(Debug, Serialize, Deserialize)]
struct GroupOffsets {
    overview: GroupOverview,
    /// The committed offsets by topic. An assigned topic without a commit has an empty list.
    topics: BTreeMap<TopicName, Vec<(PartitionIndex, Option<Offset>)>>,
}

impl SummaryOps {
    /// Summarises the groups that `GroupOps::list_groups` shows the caller. Their topics and lag cover
    /// only the topics that the caller may describe, and require Describe on the group.
    ///
    /// # Errors
    /// Fails if the broker is stopping.
    pub async fn summarize_groups(&self, context: &RequestContext) -> OpResult<GroupSummaryList> {
        let permit = acquire(&self.summaries).await?;
        let (image, local) = (self.metadata.image(), self.report_groups());
        let reports = self.collect_reports(&image, |_| true, paths::GROUP_REPORT, local);
        let mut reports = reports.await;
        Box::pin(self.skip_empty_offsets(&image, &mut reports)).await;
        let (ops, context) = (self.clone(), context.clone());
        let merge = move || merge_reports(&image, &ops.authorizer.access(&context), reports);
        Ok(run_with_permit(permit, merge).await?)
    }

    /// Moves committed offsets past those that have no record. It reads only from the positions with the
    /// least lag, where a transaction marker would make a finished group appear to be behind.
    async fn skip_empty_offsets(&self, image: &MetadataImage, reports: &mut Reports<GroupReport>) {
        let logs = reports
            .by_broker
            .iter()
            .map(|(broker, it)| (*broker, it.leader_logs.clone()));
        let logs = LeaderLogs::merge(image, logs);
        let groups = reports
            .by_broker
            .iter_mut()
            .flat_map(|(_, it)| &mut it.groups);
        let mut lagging = Vec::new();
        for (name, offsets) in groups.flat_map(|it| &mut it.topics) {
            let topic = image.topics.by_name(name);
            for (index, next) in offsets {
                let (Some(log), Some(next)) = (topic.and_then(|it| logs.get(it, *index)), next)
                else {
                    continue;
                };
                *next = log.log_start.max(*next);
                if *next < log.high_watermark {
                    let partition = TopicPartition {
                        topic: name.clone(),
                        partition: *index,
                    };
                    lagging.push((lag_in_records(log.high_watermark, *next), partition, next));
                }
            }
        }
        lagging.sort_by_key(|(lag, ..)| *lag);
        let nearest = lagging.iter().take(SCANS_MAX);
        let positions: BTreeSet<_> = nearest
            .map(|(_, partition, next)| (partition.clone(), **next))
            .collect();
        let scans = query_leaders(&self.groups, positions, |id, offset| {
            self.groups.scan_unread(id, offset)
        })
        .await;
        let scans = BTreeMap::from_iter(scans);
        for (_, partition, next) in lagging {
            *next = next.plus(
                scans
                    .get(&(partition, *next))
                    .map_or(0, |it| it.empty_offsets),
            );
        }
    }

    /// Reports the groups that this broker coordinates, and the logs that it leads.
    ///
    /// It checks no permission, because only brokers call it, and they filter the result.
    ///
    /// # Errors
    /// Fails if the broker is stopping.
    pub async fn report_groups(&self) -> OpResult<GroupReport> {
        let ((snapshots, is_complete), leader_logs) = tokio::join!(
            self.snapshot_local_groups(),
            self.report_leader_logs(super::TopicSelection::default())
        );
        let ops = self.clone();
        let convert = move || {
            let snapshots = snapshots.into_iter();
            snapshots.map(|it| GroupOffsets::new(&ops, it)).collect()
        };
        Ok(GroupReport {
            groups: run_blocking(convert).await?,
            is_complete,
            leader_logs: leader_logs?,
        })
    }

    /// Returns the groups of this broker, and whether all of its coordinators responded.
    async fn snapshot_local_groups(&self) -> (Vec<GroupSnapshot>, bool) {
        let coordinators = self.group_coordinators.all_local();
        let queries = coordinators
            .iter()
            .map(|coordinator| timeout(COORDINATOR_TIMEOUT, coordinator.send(SnapshotGroups)));
        let (mut snapshots, mut is_complete) = (Vec::new(), true);
        for result in join_all(queries).await {
            match result {
                Ok(Ok(groups)) => snapshots.extend(groups),
                // The new coordinator reports these groups.
                Ok(Err(CoordinationError::NotCoordinator)) => {}
                Ok(Err(_)) | Err(_) => is_complete = false,
            }
        }
        (snapshots, is_complete)
    }
}

impl GroupOffsets {
    fn new(ops: &SummaryOps, snapshot: GroupSnapshot) -> Self {
        let group = DescribedGroup::new(&ops.groups, snapshot.description);
        let mut topics: BTreeMap<TopicName, Vec<(PartitionIndex, Option<Offset>)>> =
            BTreeMap::new();
        for assigned in group.members.iter().flat_map(|member| member.partitions()) {
            let is_committed = snapshot.offsets.contains_key(&assigned);
            let offsets = topics.entry(assigned.topic).or_default();
            offsets.extend((!is_committed).then_some((assigned.partition, None)));
        }
        for (partition, committed) in snapshot.offsets {
            let offsets = topics.entry(partition.topic).or_default();
            offsets.push((partition.partition, Some(committed.next_offset)));
        }
        Self {
            overview: group.overview(),
            topics,
        }
    }

    /// Summarises the group over the topics that exist and are visible to the caller.
    fn summarize(
        self,
        image: &MetadataImage,
        access: &Access<'_>,
        logs: &LeaderLogs,
    ) -> GroupSummary {
        // Describe on the cluster lists a group, but does not reveal its offsets.
        let group = Resource::group(self.overview.group_id.as_str());
        let (visible, mut total_lag) = match access.is_visible(Operation::Describe, group) {
            true => (self.topics, Some(0_i64)),
            false => (BTreeMap::new(), None),
        };
        let (mut topics, mut is_incomplete) = (Vec::new(), false);
        for (name, offsets) in visible {
            let topic = image.topics.by_name(&name);
            let Some(topic) = topic.filter(|_| is_topic_visible(access, &name)) else {
                continue;
            };
            let offsets = BTreeMap::from_iter(offsets);
            let indexes = topic.partitions().map(|(partition, _)| partition);
            for partition in BTreeSet::from_iter(indexes.chain(offsets.keys().copied())) {
                let log = logs.get(topic, partition);
                let Some(next_offset) = offsets.get(&partition).copied().flatten() else {
                    is_incomplete |= log.is_none_or(|log| log.high_watermark > Offset::ZERO);
                    continue;
                };
                total_lag = total_lag.zip(log).map(|(sum, log)| {
                    sum.saturating_add(lag_in_records(
                        log.high_watermark,
                        next_offset.max(log.log_start),
                    ))
                });
            }
            topics.push(name);
        }
        GroupSummary {
            id: self.overview.group_id,
            state: self.overview.state,
            group_type: self.overview.group_type,
            members: self.overview.members,
            is_incomplete: is_incomplete || topics.is_empty(),
            topics,
            total_lag,
        }
    }
}

fn merge_reports(
    image: &MetadataImage,
    access: &Access<'_>,
    reports: Reports<GroupReport>,
) -> GroupSummaryList {
    let mut unreachable = reports.unreachable;
    // No broker reports the groups of a leaderless partition, so its replicas count as unreachable.
    for (_, state) in offsets_topic(image)
        .into_iter()
        .flat_map(TopicImage::partitions)
    {
        if state.leader.is_none() {
            unreachable.extend(&state.replicas);
        }
    }
    let mut groups: Vec<GroupOffsets> = Vec::new();
    let mut leader_logs = Vec::new();
    for (broker, report) in reports.by_broker {
        if !report.is_complete {
            unreachable.insert(broker);
        }
        groups.extend(report.groups);
        leader_logs.push((broker, report.leader_logs));
    }
    groups.retain(|group| is_listed(access, &group.overview.group_id));
    groups.sort_by(|a, b| a.overview.group_id.cmp(&b.overview.group_id));
    // Two brokers may report a group while its coordinator moves.
    groups.dedup_by(|a, b| a.overview.group_id == b.overview.group_id);
    let logs = LeaderLogs::merge(image, leader_logs);
    let groups = groups.into_iter();
    let groups = groups
        .map(|it| it.summarize(image, access, &logs))
        .collect();
    GroupSummaryList {
        measured_at: reports.measured_at,
        groups,
        unreachable_brokers: unreachable.into_iter().collect(),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use trimaran_api::rest::{GroupStateV3, GroupTypeV3};
    use trimaran_broker_coordinators::groups::OFFSETS_TOPIC;
    use trimaran_test_replicas::image;
    use trimaran_types::{BrokerId, Timestamp};

    use super::*;
    use crate::test_broker::{TestBroker, user_context};

    fn group(id: &str, topic: &str, committed: &[(u32, i64)]) -> GroupOffsets {
        let offsets = committed.iter();
        let offsets = offsets.map(|&(index, offset)| (PartitionIndex(index), Some(Offset(offset))));
        GroupOffsets {
            overview: GroupOverview {
                group_id: id.to_owned(),
                is_simple: true,
                partition_assignor: String::new(),
                state: GroupStateV3::Empty,
                group_type: GroupTypeV3::Classic,
                members: 0,
                is_mixed: false,
            },
            topics: BTreeMap::from([(TopicName::new(topic).unwrap(), offsets.collect())]),
        }
    }

    /// Merges a complete report of broker 1 and an incomplete one of broker 2 for `alice`. Broker 3
    /// has not responded.
    fn merge(broker: &TestBroker) -> GroupSummaryList {
        let first = GroupReport {
            groups: vec![
                group("moving", "t", &[(0, 10)]),
                group("behind", "t", &[(0, 4), (1, 5)]),
                group("unknown", "t", &[(0, 4), (2, 0)]),
            ],
            is_complete: true,
            leader_logs: vec![LeaderLog::for_test(0, 0..10, 0)],
        };
        let second = GroupReport {
            groups: vec![
                group("moving", "t", &[(0, 10)]),
                group("ahead", "t", &[(0, 99), (1, 6)]),
                group("orphaned", "deleted", &[(0, 1)]),
            ],
            is_complete: false,
            leader_logs: vec![LeaderLog::for_test(1, 0..7, 0)],
        };
        let reports = Reports {
            measured_at: Timestamp(0),
            by_broker: BTreeMap::from([(BrokerId(1), first), (BrokerId(2), second)]),
            unreachable: BTreeSet::from([BrokerId(3)]),
        };
        let (ops, alice) = (broker.app.ops().unwrap(), user_context("alice"));
        let image = image("t", &[Some(1), Some(2), Some(3)]);
        merge_reports(&image, &ops.authorizer.access(&alice), reports)
    }

    /// Returns the id, the number of topics and the lag of each group.
    fn lags(list: &GroupSummaryList) -> Vec<(&str, usize, Option<i64>)> {
        let groups = list.groups.iter();
        groups
            .map(|it| (it.id.as_str(), it.topics.len(), it.total_lag))
            .collect()
    }

    #[tokio::test]
    async fn lag_uses_the_high_watermarks_of_all_brokers() {
        let list = merge(&TestBroker::serving().await);
        let expected = [
            ("ahead", 1, Some(1)),
            ("behind", 1, Some(8)),
            ("moving", 1, Some(0)),
            ("orphaned", 0, Some(0)),
            ("unknown", 1, None),
        ];
        assert_eq!(lags(&list), expected);
        assert_eq!(list.unreachable_brokers, [BrokerId(2), BrokerId(3)]);
    }

    #[tokio::test]
    async fn hidden_groups_are_omitted_and_hidden_topics_add_no_lag() {
        let broker = TestBroker::enforcing().await;
        broker.allow("alice", Operation::Describe, Resource::group("behind"));
        assert_eq!(lags(&merge(&broker)), [("behind", 0, Some(0))]);
        broker.allow("alice", Operation::Describe, Resource::topic("t"));
        assert_eq!(lags(&merge(&broker)), [("behind", 1, Some(8))]);
    }

    #[tokio::test]
    async fn describe_on_the_cluster_lists_groups_without_topics_and_lag() {
        let broker = TestBroker::enforcing().await;
        broker.allow("alice", Operation::Describe, Resource::CLUSTER);
        broker.allow("alice", Operation::Describe, Resource::topic("t"));
        broker.allow("alice", Operation::Describe, Resource::group("behind"));
        let expected = [("ahead", 0, None), ("behind", 1, Some(8))];
        assert_eq!(lags(&merge(&broker))[..2], expected);
    }

    #[tokio::test]
    async fn replicas_of_a_leaderless_offsets_partition_are_unreachable() {
        let broker = TestBroker::serving().await;
        let (ops, alice) = (broker.app.ops().unwrap(), user_context("alice"));
        for (leader, is_complete) in [(Some(1), true), (None, false)] {
            let reports = Reports {
                measured_at: Timestamp(0),
                by_broker: BTreeMap::new(),
                unreachable: BTreeSet::new(),
            };
            let image = image(OFFSETS_TOPIC, &[leader]);
            let list = merge_reports(&image, &ops.authorizer.access(&alice), reports);
            assert_eq!(list.unreachable_brokers.is_empty(), is_complete);
        }
    }
}
