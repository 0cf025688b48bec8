//! Takes a consistent cut for a standby. It has the order of a checkpoint's cut, but needs no bucket (ADR 0065).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout_at};
use trimaran_broker_coordinators::groups::SnapshotGroups;
use trimaran_broker_coordinators::groups::queues::ExportQueues;
use trimaran_broker_coordinators::runtime::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use trimaran_broker_ops::OpResult;
use trimaran_broker_ops::fan_out::join_bounded;
use trimaran_metadata::MetadataImage;
use trimaran_metadata::record::{GroupPoint, GroupPosition, PartitionPoint};
use trimaran_metadata::settings::COORDINATOR_TOPICS;
use trimaran_mirror::rules::failover_points::{SourceCut, TopicCut};
use trimaran_remote_log::DatedId;
use trimaran_types::{TopicId, TopicIdPartition};

use super::BackupOps;
use super::cut::{ByLeader, by_leader};
use super::participant::{BackupStep, PARTITION_WAIT, StepResult};

/// The positions of a consumer group or a queue.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ExportedGroup {
    pub id: String,
    is_queue: bool,
    has_members: bool,
    /// Whether only a mirror can have given a consumer group its offsets.
    #[serde(skip)]
    pub is_copied: bool,
    pub positions: Vec<(TopicIdPartition, GroupPosition)>,
}

impl BackupOps {
    /// Takes a cut through the topics of `image`. It is consistent only if it `holds_commits`.
    pub async fn cut_for_standby(&self, image: &MetadataImage, holds_commits: bool) -> SourceCut {
        let id = DatedId::new(self.metadata.now());
        let mut cut = SourceCut {
            inconsistency: (!holds_commits).then(|| "commits were not held".to_owned()),
            ..SourceCut::default()
        };
        let groups = by_leader(image, |topic| topic.name.as_str() == OFFSETS_TOPIC);
        let leaders = by_leader(image, |topic| {
            !COORDINATOR_TOPICS.contains(&topic.name.as_str()) && !topic.is_closed
        });
        let mut results = self
            .run_everywhere(&groups, &BackupStep::ExportQueues, &mut cut.groups_error)
            .await;

        let holds_commits = holds_commits && cut.groups_error.is_none();
        let transactions = by_leader(image, |topic| {
            holds_commits && topic.name.as_str() == TRANSACTIONS_TOPIC
        });
        let held_at = Instant::now();
        self.run_everywhere(
            &transactions,
            &|ids| BackupStep::Hold(id, ids),
            &mut cut.inconsistency,
        )
        .await;
        results.extend(
            self.run_everywhere(&groups, &BackupStep::ExportGroups, &mut cut.groups_error)
                .await,
        );
        // An offline partition matters only to a standby that copies it.
        results.extend(
            self.run_everywhere(&leaders, &BackupStep::ExportOffsets, &mut None)
                .await,
        );
        self.run_everywhere(
            &transactions,
            &|ids| BackupStep::Release(id, ids),
            &mut cut.inconsistency,
        )
        .await;
        if !transactions.is_empty() {
            cut.held = held_at.elapsed();
        }

        add_results(&mut cut, image, results);
        cut
    }

    /// Returns the results of the leaders that succeed, and notes the first failure.
    async fn run_everywhere(
        &self,
        leaders: &ByLeader,
        step: &(dyn Fn(Vec<TopicIdPartition>) -> BackupStep + Sync),
        failure: &mut Option<String>,
    ) -> Vec<StepResult> {
        if leaders.contains_key(&None) {
            failure.get_or_insert_with(|| "a coordinator is offline".to_owned());
        }
        let mut results = Vec::new();
        for (_, result) in self.run_at_leaders(leaders, step).await {
            match result {
                Ok(result) => results.push(result),
                Err(error) => {
                    failure.get_or_insert(error.message);
                }
            }
        }
        results
    }

    pub(super) async fn export_groups(
        &self,
        coordinators: &[TopicIdPartition],
    ) -> OpResult<Vec<ExportedGroup>> {
        let snapshots = self
            .transactions
            .group_coordinators
            .send_to_each(coordinators, SnapshotGroups)
            .await?;
        let image = self.metadata.image();
        let groups = snapshots.into_iter().flatten().map(|group| {
            let is_copied = group.description.protocol_type.is_empty()
                && group
                    .offsets
                    .values()
                    .all(|offset| offset.leader_epoch < Some(0));
            let positions = group.offsets.into_iter().filter_map(|(partition, offset)| {
                let id = image.resolve_partition_id(&partition)?;
                let is_current = offset.topic_id.is_none_or(|topic| topic == id.topic_id);
                is_current.then_some((
                    id,
                    GroupPosition {
                        metadata: offset.metadata,
                        ..GroupPosition::at(offset.next_offset)
                    },
                ))
            });
            ExportedGroup {
                id: group.description.group_id.as_str().to_owned(),
                is_queue: false,
                has_members: !group.description.members.is_empty(),
                is_copied,
                positions: positions.collect(),
            }
        });
        Ok(groups.collect())
    }

    pub(super) async fn export_queues(
        &self,
        coordinators: &[TopicIdPartition],
    ) -> OpResult<Vec<ExportedGroup>> {
        let queues = self
            .transactions
            .group_coordinators
            .send_to_each(coordinators, ExportQueues)
            .await?;
        let queues = queues
            .into_iter()
            .flatten()
            .map(|(id, positions)| ExportedGroup {
                id: id.as_str().to_owned(),
                is_queue: true,
                has_members: false,
                is_copied: false,
                positions,
            });
        Ok(queues.collect())
    }

    pub(super) async fn export_offsets(
        &self,
        partitions: Vec<TopicIdPartition>,
    ) -> Vec<(TopicIdPartition, PartitionPoint)> {
        let deadline = Instant::now() + PARTITION_WAIT;
        let points = partitions.into_iter().map(|id| async move {
            let replicas = self.router.local();
            let start = timeout_at(deadline, replicas.log_start(id))
                .await
                .ok()?
                .ok()?;
            let offsets = timeout_at(deadline, replicas.offsets(id))
                .await
                .ok()?
                .ok()?;
            let end = offsets.high_watermark;
            Some((
                id,
                PartitionPoint {
                    start,
                    stable_end: offsets.last_stable.unwrap_or(end),
                    end,
                },
            ))
        });
        join_bounded(points).await.into_iter().flatten().collect()
    }
}

/// Sorts the brokers' results by topic.
fn add_results(cut: &mut SourceCut, image: &MetadataImage, results: Vec<StepResult>) {
    let mut groups = Vec::new();
    let mut offsets = BTreeMap::new();
    for result in results {
        groups.extend(result.exported_groups);
        offsets.extend(result.exported_offsets);
    }
    for topic in image.topics.iter() {
        let topic_id = topic.topic_id;
        let partitions = topic.partitions().map(|(partition, _)| {
            offsets
                .get(&TopicIdPartition {
                    topic_id,
                    partition,
                })
                .copied()
        });
        cut.topics.insert(
            topic_id,
            TopicCut {
                partitions: partitions.collect(),
                groups: Vec::new(),
                is_mirrored: image.mirrors.read_only_phase(topic_id).is_some(),
            },
        );
    }
    groups.sort_by(|left, right| left.id.cmp(&right.id));
    for group in groups {
        let mut by_topic: BTreeMap<TopicId, Vec<_>> = BTreeMap::new();
        for (id, position) in group.positions {
            by_topic
                .entry(id.topic_id)
                .or_default()
                .push((id.partition, position));
        }
        for (id, positions) in by_topic {
            if let Some(topic) = cut.topics.get_mut(&id) {
                topic.groups.push(GroupPoint {
                    id: group.id.clone(),
                    is_queue: group.is_queue,
                    positions,
                });
            }
        }
        cut.groups.insert(group.id, group.has_members);
    }
}
