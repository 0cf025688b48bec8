//! Detects committed offsets beyond the end of their logs, from which a group would skip new records.
//!
//! A log loses its end in an unclean election, for example. That always starts a leader epoch, so the
//! check runs only after an epoch has changed, and while it has a finding or an unanswered query.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;
use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_broker_coordinators::groups::{GroupSnapshot, SnapshotGroups};
use trimaran_coordinator::GroupId;
use trimaran_metadata::MetadataImage;
use trimaran_types::{LeaderEpoch, Offset, TopicPartition};

use super::GroupOps;
use super::metrics::query_leaders;

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(1);
const LEADER_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of problems in a broker's report.
const REPORTED_MAX: usize = 20;

/// The committed offsets that are beyond the end of their logs, by group and partition.
pub(crate) type OffsetsBeyondEnd = BTreeMap<(GroupId, TopicPartition), OffsetBeyondEnd>;

/// A committed offset, and the lowest end that its log was seen to have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct OffsetBeyondEnd {
    committed: Offset,
    log_end: Offset,
    /// Where the records begin that the group has not read. Some may have been written before the first check.
    first_unread: Offset,
}

/// What the checks have learned about the logs since the last change of a leader epoch.
#[derive(Debug, Default)]
struct CheckProgress {
    /// A value that changes with the leader epoch of any partition.
    epochs: i64,
    /// The partitions whose leaders have responded. A check may have time for only some of them.
    checked: BTreeSet<TopicPartition>,
    is_complete: bool,
}

impl GroupOps {
    /// Checks the committed offsets of the groups that this broker coordinates. Never returns.
    pub async fn watch_committed_offsets(self) {
        let mut progress = CheckProgress::default();
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let epochs = sum_of_epochs(&self.metadata.image());
            if epochs != progress.epochs {
                progress = CheckProgress {
                    epochs,
                    ..CheckProgress::default()
                };
            }
            if !progress.is_complete || !self.offsets_beyond_end.lock().is_empty() {
                Box::pin(self.check_committed_offsets(&mut progress)).await;
            }
        }
    }

    /// Returns a note for each committed offset beyond the end of its log.
    pub(crate) fn offset_problems(&self) -> Vec<Problem> {
        let findings = self.offsets_beyond_end.lock();
        let reported = findings.iter().take(REPORTED_MAX);
        reported
            .map(|((group, partition), finding)| finding.problem(group, partition))
            .collect()
    }

    async fn check_committed_offsets(&self, progress: &mut CheckProgress) {
        // The offsets are read before the ends, so that a consumer's progress cannot look like a finding.
        let Some(groups) = self.snapshot_all_groups().await else {
            return;
        };
        let image = self.metadata.image();
        // A mirror copies a group's offsets before it has all their records.
        let is_writable = |partition: &TopicPartition| {
            let id = image.resolve_partition_id(partition);
            id.is_some_and(|id| image.mirrors.read_only_phase(id.topic_id).is_none())
        };
        let unchecked: BTreeSet<_> = groups
            .iter()
            .flat_map(|group| group.offsets.keys())
            .filter(|partition| is_writable(partition) && !progress.checked.contains(partition))
            .collect();
        let requests: Vec<_> = unchecked.iter().map(|it| ((*it).clone(), ())).collect();
        let query = |id, ()| async move { self.router.offsets(id, None).await.ok() };
        let responses = query_leaders(self, requests, query).await;
        progress.is_complete = responses.len() == unchecked.len();
        let ends: BTreeMap<_, _> = responses
            .into_iter()
            .map(|((partition, ()), offsets)| (partition, offsets.log_end))
            .collect();
        let mut findings = find_beyond_end(&groups, &ends, &self.offsets_beyond_end.lock());
        for ((group, partition), finding) in findings.iter_mut().take(REPORTED_MAX) {
            let snapshot = groups
                .iter()
                .find(|snapshot| snapshot.description.group_id == *group);
            let epoch = snapshot.and_then(|snapshot| snapshot.offsets.get(partition)?.leader_epoch);
            if let Some(start) = self.start_of_replacements(&image, partition, epoch).await {
                finding.first_unread = finding.first_unread.min(start);
            }
        }
        *self.offsets_beyond_end.lock() = findings;
        progress.checked.extend(ends.into_keys());
    }

    /// Returns where the log continues after the epoch of a commit, or after an unclean election, whichever is first.
    async fn start_of_replacements(
        &self,
        image: &MetadataImage,
        partition: &TopicPartition,
        committed_epoch: Option<i32>,
    ) -> Option<Offset> {
        let id = image.resolve_partition_id(partition)?;
        let after_commit = committed_epoch
            .filter(|epoch| *epoch >= 0)
            .map(|epoch| LeaderEpoch(epoch.saturating_add(1)));
        let first_epoch = after_commit
            .into_iter()
            .chain(image.partition(id)?.history.unclean_epoch)
            .min()?;
        let history = timeout(LEADER_TIMEOUT, self.router.history(id))
            .await
            .ok()?
            .ok()?;
        let (_, start) = history
            .epochs
            .iter()
            .find(|(epoch, _)| *epoch >= first_epoch)?;
        Some(history.offsets.log_start.max(*start))
    }

    /// Returns the groups that this broker coordinates, or `None` if a coordinator does not respond.
    async fn snapshot_all_groups(&self) -> Option<Vec<GroupSnapshot>> {
        let coordinators = self.group_coordinators.all_local();
        let queries = coordinators
            .iter()
            .map(|coordinator| timeout(COORDINATOR_TIMEOUT, coordinator.send(SnapshotGroups)));
        let mut groups = Vec::new();
        for result in join_all(queries).await {
            groups.extend(result.ok()?.ok()?);
        }
        Some(groups)
    }
}

fn sum_of_epochs(image: &MetadataImage) -> i64 {
    let partitions = image.topics.iter().flat_map(|topic| topic.partitions());
    partitions
        .map(|(_, state)| 1 + i64::from(state.leader_epoch.0))
        .sum()
}

/// Returns the new findings, and the earlier ones whose groups have not committed since. New records
/// do not end a finding, because they are the ones that the group would skip.
fn find_beyond_end(
    groups: &[GroupSnapshot],
    log_ends: &BTreeMap<TopicPartition, Offset>,
    earlier: &OffsetsBeyondEnd,
) -> OffsetsBeyondEnd {
    let mut findings = OffsetsBeyondEnd::new();
    for group in groups {
        for (partition, offset) in &group.offsets {
            let key = (group.description.group_id.clone(), partition.clone());
            let committed = offset.next_offset;
            let unchanged = earlier.get(&key).filter(|it| it.committed == committed);
            let ends = unchanged.map(|it| it.log_end).into_iter();
            let lowest_end = ends.chain(log_ends.get(partition).copied()).min();
            if let Some(log_end) = lowest_end.filter(|end| *end < committed) {
                let first_unread =
                    unchanged.map_or(log_end, |finding| finding.first_unread.min(log_end));
                findings.insert(
                    key,
                    OffsetBeyondEnd {
                        committed,
                        log_end,
                        first_unread,
                    },
                );
            }
        }
    }
    findings
}

impl OffsetBeyondEnd {
    /// Returns a note, because a client may also commit such an offset on purpose.
    fn problem(self, group: &GroupId, name: &TopicPartition) -> Problem {
        let Self {
            committed,
            log_end,
            first_unread,
        } = self;
        let (group, topic, partition) = (group.as_str(), &name.topic, name.partition.0);
        Problem {
            kind: kinds::OFFSET_BEYOND_END.to_owned(),
            severity: Severity::Note,
            summary: format!(
                "group {group} would skip the records of {name} from offset {first_unread} to {}",
                committed.plus(-1)
            ),
            cause: format!(
                "its committed offset is {committed}, but the log ended at {log_end}; usually an \
                 unclean election has removed records that the group had read"
            ),
            remedy: format!(
                "stop the group's consumers, then: trimaran group seek {group} --topic {topic} \
                 --partition {partition} --to {first_unread}"
            ),
            partitions: 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use trimaran_transport::Peer;
    use trimaran_types::{PartitionIndex, TopicName};

    use super::*;
    use crate::groups::OffsetToCommit;
    use crate::test_broker::TestBroker;
    use crate::{ClientListener, RequestContext};

    fn partition() -> TopicPartition {
        TopicPartition {
            topic: TopicName::new("t").unwrap(),
            partition: PartitionIndex(0),
        }
    }

    async fn commit_and_check(ops: &GroupOps, offset: i64) -> Vec<Problem> {
        let timeout = Duration::from_secs(30);
        let context = RequestContext::new(ClientListener::Http, Peer::default(), timeout);
        let offset = OffsetToCommit {
            next_offset: Offset(offset),
            leader_epoch: None,
            metadata: String::new(),
        };
        let group = GroupId::new("g").unwrap();
        let committed = ops.set_offsets(&context, &group, vec![(partition(), offset)]);
        committed.await.unwrap();
        let mut progress = CheckProgress::default();
        ops.check_committed_offsets(&mut progress).await;
        assert!(progress.is_complete);
        ops.offset_problems()
    }

    #[tokio::test]
    async fn offset_beyond_the_end_is_reported_until_the_group_moves() {
        let broker = TestBroker::coordinating().await;
        let ops = &broker.app.ops().unwrap().groups;
        let problems = commit_and_check(ops, 5).await;
        assert_eq!(
            problems[0].summary,
            "group g would skip the records of t-0 from offset 0 to 4"
        );
        assert!(problems[0].remedy.ends_with("--partition 0 --to 0"));

        let groups = ops.snapshot_all_groups().await.unwrap();
        let earlier = ops.offsets_beyond_end.lock().clone();
        let grown_log = BTreeMap::from([(partition(), Offset(9))]);
        assert_eq!(find_beyond_end(&groups, &grown_log, &earlier), earlier);

        assert!(commit_and_check(ops, 0).await.is_empty());
    }
}
