//! Finds the copies that lack the beginning of their source's log, as a former source does after its own retention.

use std::collections::BTreeMap;

use trimaran_broker_ops::OpResult;
use trimaran_metadata::record::Mirror;
use trimaran_mirror::rules::settings::SettingsPlan;
use trimaran_mirror::source::{Boundary, Source, SourceCluster};
use trimaran_types::{Offset, PartitionIndex, Timestamp, TopicIdPartition};

use super::status::StatusFacts;
use super::sync::link_of;
use super::{MirrorOps, conflict};

/// A partition whose log begins later here than in the source.
#[derive(Debug)]
pub(super) struct ShortLog {
    id: TopicIdPartition,
    pub name: String,
    pub missing: std::ops::Range<Offset>,
    /// Whether the source's retention lets it delete all those records; `None` if it has not responded.
    pub has_expired: Option<bool>,
}

/// Compares the log start offsets. The copies follow the source's, so `facts` must be older than this call.
pub(super) async fn find_short_logs(
    facts: &StatusFacts,
    mirror: &Mirror,
    source: &mut Source,
    cluster: &SourceCluster,
    settings: &BTreeMap<String, SettingsPlan>,
) -> Vec<ShortLog> {
    let mut short = Vec::new();

    for (name, starts) in source.offsets(cluster, Boundary::Start).await {
        let Some((topic, settings)) = link_of(&facts.image, mirror, &name).zip(settings.get(&name))
        else {
            continue;
        };
        let mut unexpired = None;
        for (index, start) in starts.into_iter().enumerate() {
            let id = TopicIdPartition {
                topic_id: topic.link.topic_id,
                partition: PartitionIndex(index as u32),
            };
            let Some((report, start)) = facts.current_report(id).zip(start) else {
                continue;
            };
            let Some(own_start) = report.log_start.filter(|own| *own > start) else {
                continue;
            };
            if unexpired.is_none() {
                unexpired = first_unexpired(source, cluster, &name, settings, facts.now).await;
            }
            let is_full = settings
                .retention("retention.bytes")
                .is_some_and(|limit| report.bytes >= limit);
            let first = unexpired.as_ref().and_then(|offsets| offsets[index]);
            // A lookup by time finds no record without a timestamp.
            let is_conclusive =
                first != Some(Offset(i64::MAX)) || settings.retention("retention.ms").is_some();
            short.push(ShortLog {
                id,
                name: format!("{name}-{index}"),
                missing: start..own_start,
                has_expired: first.map(|first| is_full || (is_conclusive && first >= own_start)),
            });
        }
    }
    short
}

/// Returns the first offset in each partition that the source's `retention.ms` still protects.
async fn first_unexpired(
    source: &mut Source,
    cluster: &SourceCluster,
    name: &str,
    settings: &SettingsPlan,
    now: Timestamp,
) -> Option<Vec<Option<Offset>>> {
    let since = settings
        .retention("retention.ms")
        .map_or(0, |ms| now.0.saturating_sub_unsigned(ms));
    let topic = SourceCluster {
        brokers: cluster.brokers.clone(),
        topics: [(name.to_owned(), cluster.topics.get(name)?.clone())].into(),
        ..SourceCluster::default()
    };
    source
        .offsets(&topic, Boundary::Since(Timestamp(since)))
        .await
        .remove(name)
}

impl MirrorOps {
    /// Has each partition copied again that lacks records which the source must keep.
    pub(super) async fn restore_log_starts(
        &self,
        mirror: &Mirror,
        source: &mut Source,
        cluster: &SourceCluster,
        settings: &BTreeMap<String, SettingsPlan>,
    ) -> OpResult<()> {
        if mirror.scope.keep_deleted_records {
            return Ok(());
        }
        let facts = self.facts().await;
        if facts
            .partitions
            .values()
            .all(|report| report.log_start <= Some(Offset::ZERO))
        {
            return Ok(());
        }
        let mut short = find_short_logs(&facts, mirror, source, cluster, settings).await;
        short.retain(|log| log.has_expired == Some(false));
        if let Some(log) = short.first().filter(|_| !self.has_standbys()) {
            return Err(conflict(format!(
                "{} lacks the source's oldest records; to copy them, run `trimaran features upgrade`, or delete the topic here",
                log.name
            )));
        }
        let ids: Vec<TopicIdPartition> = short.iter().map(|log| log.id).collect();
        self.copy_again(mirror, &facts, &ids).await
    }
}
