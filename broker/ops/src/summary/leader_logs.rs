//! [`LeaderLogs`]: the offsets and sizes of partitions, as their leaders report them.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};
use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_types::{BrokerId, Offset, PartitionIndex, TopicId, TopicIdPartition};

use super::{SummaryOps, TopicSelection, run_blocking};
use crate::OpResult;

/// The log of a partition's leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderLog {
    pub(super) partition: TopicIdPartition,
    pub(super) log_start: Offset,
    pub(super) high_watermark: Offset,
    pub(super) bytes: u64,
}

/// The logs of the partitions whose leaders have reported them.
#[derive(Debug, Default)]
pub(super) struct LeaderLogs(HashMap<TopicIdPartition, LeaderLog>);

impl LeaderLogs {
    /// Merges the reports of the brokers. It ignores a log unless `image` names its broker as the
    /// leader, because a deposed leader reports stale offsets.
    pub(super) fn merge(
        image: &MetadataImage,
        reports: impl IntoIterator<Item = (BrokerId, Vec<LeaderLog>)>,
    ) -> Self {
        let mut merged = HashMap::new();
        for (broker, logs) in reports {
            merged.reserve(logs.len());
            for log in logs {
                if image.partition(log.partition).and_then(|it| it.leader) == Some(broker) {
                    merged.insert(log.partition, log);
                }
            }
        }
        Self(merged)
    }

    pub(super) fn get(&self, topic: &TopicImage, partition: PartitionIndex) -> Option<&LeaderLog> {
        self.0.get(&TopicIdPartition {
            topic_id: topic.topic_id,
            partition,
        })
    }
}

impl SummaryOps {
    /// Reports the logs that this broker leads, of the selected topics. It omits a partition whose
    /// new leader does not know the high watermark yet.
    ///
    /// It checks no permission, because only brokers call it, and they filter the result.
    ///
    /// # Errors
    /// Fails if the broker is stopping.
    pub async fn report_leader_logs(&self, selection: TopicSelection) -> OpResult<Vec<LeaderLog>> {
        let ops = self.clone();
        run_blocking(move || {
            let image = ops.metadata.image();
            ops.leader_logs_of(
                image
                    .topics
                    .iter()
                    .filter(|topic| selection.contains(&topic.name)),
            )
        })
        .await
    }

    /// Reports the logs of one topic, as [`Self::report_leader_logs`] does.
    ///
    /// # Errors
    /// Fails if the broker is stopping.
    pub async fn report_topic_logs(&self, topic_id: TopicId) -> OpResult<Vec<LeaderLog>> {
        let ops = self.clone();
        run_blocking(move || ops.leader_logs_of(ops.metadata.image().topics.get(topic_id))).await
    }

    fn leader_logs_of<'a>(
        &self,
        topics: impl IntoIterator<Item = &'a TopicImage>,
    ) -> Vec<LeaderLog> {
        let (local, broker_id) = (&self.replicas, self.metadata.broker_id());
        let mut logs = Vec::new();
        for topic in topics {
            let partitions = topic.partitions();
            let led = partitions.filter(|(_, state)| state.leader == Some(broker_id));
            logs.extend(led.filter_map(|(index, _)| {
                let partition = TopicIdPartition {
                    topic_id: topic.topic_id,
                    partition: index,
                };
                let offsets = local.unconfirmed_offsets(partition).ok()?;
                Some(LeaderLog {
                    partition,
                    log_start: offsets.log_start,
                    high_watermark: offsets.high_watermark,
                    bytes: local.log_bytes(partition)?,
                })
            }));
        }
        logs
    }
}

#[cfg(test)]
impl LeaderLog {
    /// Creates the log of a partition of the topic in `trimaran_test_replicas::image`.
    pub(super) fn for_test(index: u32, offsets: std::ops::Range<i64>, bytes: u64) -> Self {
        Self {
            partition: TopicIdPartition {
                topic_id: TopicId::from_uuid(uuid::Uuid::from_u128(1)),
                partition: PartitionIndex(index),
            },
            log_start: Offset(offsets.start),
            high_watermark: Offset(offsets.end),
            bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use trimaran_test_replicas::image;

    use super::*;

    #[test]
    fn only_the_report_of_the_current_leader_is_used() {
        let image = image("t", &[Some(1), None]);
        let current = LeaderLog::for_test(0, 0..9, 90);
        let stale = [0, 1, 2].map(|index| LeaderLog::for_test(index, 0..5, 50));
        let reports = [(BrokerId(1), vec![current]), (BrokerId(2), stale.to_vec())];
        let logs = LeaderLogs::merge(&image, reports);
        let topic = image.topics.iter().next().unwrap();
        let merged = [0, 1, 2].map(|index| logs.get(topic, PartitionIndex(index)).copied());
        assert_eq!(merged, [Some(current), None, None]);
    }
}
