//! [`UncleanElections`]: logs and counts leader elections that may lose acknowledged records.

use prometheus_client::metrics::counter::Counter;
use trimaran_metadata::{ChangeReason, MetadataImage, MetadataRecord};

/// The number of unclean elections since this controller started. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct UncleanElections(Counter);

impl UncleanElections {
    /// Logs and counts the unclean elections in `records`, which were decided on `view`.
    pub(crate) fn observe(&self, view: &MetadataImage, records: &[MetadataRecord]) {
        for record in records {
            let MetadataRecord::PartitionChange(change) = record else {
                continue;
            };
            let (Some(Some(leader)), reason) = (change.leader, change.reason) else {
                continue;
            };
            let may_lose_records = matches!(
                reason,
                ChangeReason::ElectedUncleanly | ChangeReason::ElectedLastKnown
            );
            if !may_lose_records {
                continue;
            }
            self.0.inc();
            let topic = view.topics.get(change.topic_id);
            let name = topic.map_or("?", |topic| topic.name.as_str());
            let state = topic.and_then(|topic| topic.partition(change.partition));
            let last = state.map(|state| &state.last_known_eligible[..]);
            let last_leader = last.and_then(<[_]>::first);
            tracing::warn!(
                partition = format!("{name}-{}", change.partition), %leader, ?last_leader, %reason,
                "elected a leader that may lack acknowledged records; the leader's log reports \
                 the first affected offset"
            );
        }
    }

    pub(crate) fn counter(&self) -> Counter {
        self.0.clone()
    }
}
