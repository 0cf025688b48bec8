//! Summarises all topics, and the partitions of one topic.

use std::collections::BTreeSet;
use std::sync::Arc;

use trimaran_api::paths;
use trimaran_api::rest::summary::{
    PartitionSummary, PartitionSummaryList, TopicSummary, TopicSummaryList,
};
use trimaran_data_plane::blocking::run_with_permit;
use trimaran_metadata::settings::RemoteMode;
use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_security::acl::Operation;
use trimaran_types::{BrokerId, TopicId, TopicName};

use super::leader_logs::LeaderLogs;
use super::{SummaryOps, TopicQuery, TopicSelection, acquire, run_blocking};
use crate::security::is_topic_visible;
use crate::topics::is_internal_topic;
use crate::{OpResult, RequestContext};

/// The value of `cleanup.policy` if neither the topic nor the cluster sets it.
const CLEANUP_POLICY_DEFAULT: &str = "delete";

impl SummaryOps {
    /// Summarises those of the queried topics that the caller may describe.
    ///
    /// # Errors
    /// Fails if the broker is stopping.
    pub async fn summarize_topics(
        &self,
        context: &RequestContext,
        query: TopicQuery,
    ) -> OpResult<TopicSummaryList> {
        let permit = acquire(&self.summaries).await?;
        let image = self.metadata.image();
        let needs_logs = !query.is_metadata_only;
        let (ops, context, listed_image) = (self.clone(), context.clone(), Arc::clone(&image));
        let select = move || {
            let access = ops.authorizer.access(&context);
            let topics = listed_image.topics.iter();
            let (listed, omitted) =
                query.select(topics.filter(|topic| is_topic_visible(&access, &topic.name)));
            let ids: Vec<TopicId> = listed.iter().map(|topic| topic.topic_id).collect();
            (ids, omitted, TopicSelection::covering(&listed, &query))
        };
        let (listed, omitted_topics, selection) = run_blocking(select).await?;
        let needs_logs = needs_logs && !listed.is_empty();
        let parameters = serde_urlencoded::to_string(&selection).expect("every field is text");
        let path = format!("{}?{parameters}", paths::LEADER_LOGS);
        let local = async {
            match needs_logs {
                true => self.report_leader_logs(selection).await,
                false => Ok(Vec::new()),
            }
        };
        let reports = self
            .collect_reports(&image, |_| needs_logs, &path, local)
            .await;
        let summarize = move || {
            let logs = LeaderLogs::merge(&image, reports.by_broker);
            let topics = listed.into_iter().filter_map(|id| image.topics.get(id));
            TopicSummaryList {
                measured_at: reports.measured_at,
                topics: topics
                    .map(|topic| topic_summary(&image, topic, &logs))
                    .collect(),
                omitted_topics,
                unreachable_brokers: reports.unreachable.into_iter().collect(),
            }
        };
        Ok(run_with_permit(permit, summarize).await?)
    }

    /// Summarises the partitions of a topic.
    ///
    /// # Errors
    /// Fails without Describe on the topic, or if it is unknown.
    pub async fn summarize_partitions(
        &self,
        context: &RequestContext,
        name: &TopicName,
    ) -> OpResult<PartitionSummaryList> {
        self.authorizer
            .require_on_topic(context, Operation::Describe, name.as_str())?;
        let resolved = self.topics.resolve_topic(name).await?;
        let permit = acquire(&self.summaries).await?;
        let topic_id = resolved.topic().topic_id;
        let leaders = leaders_of(resolved.topic());
        let is_leader = |broker: BrokerId| leaders.contains(&broker);
        let path = paths::fill(paths::TOPIC_LEADER_LOGS, &[&topic_id]);
        let local = self.report_topic_logs(topic_id);
        let reports = self.collect_reports(resolved.image(), is_leader, &path, local);
        let reports = reports.await;
        let summarize = move || {
            let (image, topic) = (resolved.image(), resolved.topic());
            let logs = LeaderLogs::merge(image, reports.by_broker);
            let states = topic.partitions();
            let minimums = states.map(|(_, state)| image.min_insync_replicas(&topic.name, state));
            let min_insync_replicas = minimums.max().unwrap_or_default();
            PartitionSummaryList {
                measured_at: reports.measured_at,
                name: topic.name.clone(),
                topic_id,
                is_internal: is_internal_topic(topic.name.as_str()),
                is_tiered: RemoteMode::of(image, &topic.name) == RemoteMode::Tiered,
                min_insync_replicas,
                partitions: partition_summaries(topic, &logs),
            }
        };
        Ok(run_with_permit(permit, summarize).await?)
    }
}

fn leaders_of(topic: &TopicImage) -> BTreeSet<BrokerId> {
    let partitions = topic.partitions();
    partitions.filter_map(|(_, state)| state.leader).collect()
}

fn topic_summary(image: &MetadataImage, topic: &TopicImage, logs: &LeaderLogs) -> TopicSummary {
    let cleanup_policy = image.effective_config(&topic.name, "cleanup.policy");
    let mut summary = TopicSummary {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        is_internal: is_internal_topic(topic.name.as_str()),
        is_tiered: RemoteMode::of(image, &topic.name) == RemoteMode::Tiered,
        partitions: topic.partition_count(),
        replication_factor: 0,
        cleanup_policy: cleanup_policy.unwrap_or(CLEANUP_POLICY_DEFAULT).to_owned(),
        leaderless: 0,
        under_replicated: 0,
        records: Some(0),
        end_offsets: Some(0),
        bytes: Some(0),
    };
    for (index, state) in topic.partitions() {
        summary.replication_factor = summary.replication_factor.max(state.settled_replicas());
        summary.leaderless += usize::from(state.leader.is_none());
        summary.under_replicated += usize::from(state.is_under_replicated());
        let log = logs.get(topic, index);
        summary.records = summary
            .records
            .zip(log)
            .map(|(sum, log)| sum.saturating_add(log.high_watermark.distance_from(log.log_start)));
        let end_offsets = summary.end_offsets.zip(log);
        summary.end_offsets =
            end_offsets.map(|(sum, log)| sum.saturating_add(log.high_watermark.0));
        let bytes = summary.bytes.zip(log);
        summary.bytes = bytes.map(|(sum, log)| sum.saturating_add(log.bytes));
    }
    summary
}

fn partition_summaries(topic: &TopicImage, logs: &LeaderLogs) -> Vec<PartitionSummary> {
    let summaries = topic.partitions().map(|(partition, state)| {
        let log = logs.get(topic, partition);
        PartitionSummary {
            partition,
            leader: state.leader,
            replicas: state.replicas.clone(),
            isr: state.isr.clone(),
            adding_replicas: state.adding_replicas.clone(),
            removing_replicas: state.removing_replicas.clone(),
            start_offset: log.map(|log| log.log_start),
            end_offset: log.map(|log| log.high_watermark),
            bytes: log.map(|log| log.bytes),
        }
    });
    summaries.collect()
}

#[cfg(test)]
mod tests {
    use trimaran_test_replicas::{image, image_with};

    use super::*;
    use crate::summary::leader_logs::LeaderLog;

    /// Summarises the topic of `image`, given the reports of the first `brokers` brokers.
    fn summarize(image: &MetadataImage, brokers: usize) -> TopicSummary {
        let reports = [
            (BrokerId(1), vec![LeaderLog::for_test(0, 4..10, 600)]),
            (BrokerId(2), vec![LeaderLog::for_test(1, 0..7, 70)]),
        ];
        let logs = LeaderLogs::merge(image, reports.into_iter().take(brokers));
        topic_summary(image, image.topics.iter().next().unwrap(), &logs)
    }

    fn totals(summary: &TopicSummary) -> (Option<i64>, Option<i64>, Option<u64>) {
        (summary.records, summary.end_offsets, summary.bytes)
    }

    #[test]
    fn totals_add_the_logs_of_all_leaders() {
        let image = image_with("t", &[Some(1), Some(2)], &[("cleanup.policy", "compact")]);
        let summary = summarize(&image, 2);
        assert_eq!(totals(&summary), (Some(13), Some(17), Some(670)));
        assert_eq!((summary.partitions, summary.leaderless), (2, 0));
        assert_eq!(summary.cleanup_policy, "compact");
    }

    #[test]
    fn totals_are_unknown_if_a_leader_is_missing_or_did_not_report() {
        let unreported = summarize(&image("t", &[Some(1), Some(2)]), 1);
        assert_eq!(totals(&unreported), (None, None, None));
        assert_eq!(unreported.cleanup_policy, "delete");
        let leaderless = summarize(&image("t", &[None, Some(2)]), 2);
        assert_eq!(totals(&leaderless), (None, None, None));
        assert_eq!((unreported.leaderless, leaderless.leaderless), (0, 1));
    }
}
