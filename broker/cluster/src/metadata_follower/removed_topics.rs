//! [`RemovedTopics`]: the topics whose removal is replayed during broker start-up.
//!
//! A replayed removal proves that a local log belongs to a topic that was deleted while the broker
//! was down. A snapshot gives no such proof, because it only lists the topics that exist.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use trimaran_api::controller::MetadataLogPage;
use trimaran_metadata::MetadataRecord;
use trimaran_types::TopicId;

/// Maximum number of recorded topics. The logs of any further ones are kept as strays.
const TOPICS_MAX: usize = 100_000;

/// Records removed topics between `start_recording` and `finish`. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct RemovedTopics(Arc<Mutex<Option<BTreeSet<TopicId>>>>);

impl RemovedTopics {
    /// Starts recording and returns a handle to the result.
    pub(super) fn recorder(&self) -> Self {
        self.0.lock().get_or_insert_default();
        self.clone()
    }

    /// Returns whether removals are being recorded. No checkpoint may be written meanwhile, because
    /// a start from it would not replay the removals.
    pub(super) fn is_recording(&self) -> bool {
        self.0.lock().is_some()
    }

    /// Records the topics that a page of committed entries removes. This can include a removal that
    /// its guard rejected, so the caller must check that the topic no longer exists.
    pub(super) fn record_page(&self, page: &MetadataLogPage) {
        let mut topics = self.0.lock();
        let Some(topics) = topics.as_mut() else {
            return;
        };
        let records = page.entries.iter().flat_map(|entry| &entry.records);
        for record in records {
            if let MetadataRecord::RemoveTopic(removed) = record
                && topics.len() < TOPICS_MAX
            {
                topics.insert(removed.topic_id);
            }
        }
    }

    /// Returns the topics removed so far.
    pub fn topic_ids(&self) -> BTreeSet<TopicId> {
        self.0.lock().clone().unwrap_or_default()
    }

    /// Stops recording. Call it once the logs of the removed topics are durably deleted or set
    /// aside.
    pub fn finish(&self) {
        self.0.lock().take();
    }
}

#[cfg(test)]
mod tests {
    use trimaran_api::controller::FeedEntry;
    use trimaran_metadata::record::RemoveTopic;
    use trimaran_types::{ClusterId, MetadataOffset, Timestamp};

    use super::*;

    fn page(index: u64, topic_id: TopicId) -> MetadataLogPage {
        MetadataLogPage {
            history: trimaran_metadata::History::Unknown,
            cluster_id: ClusterId::from_uuid(uuid::Uuid::from_u128(1)),
            entries: vec![FeedEntry {
                index,
                term: 1,
                timestamp: Some(Timestamp(5)),
                base_offset: Some(MetadataOffset(index)),
                decided_in_term: Some(1),
                records: vec![MetadataRecord::RemoveTopic(RemoveTopic { topic_id })],
            }],
            next: index + 1,
            applied_end: index + 1,
            snapshot: None,
        }
    }

    #[test]
    fn removals_are_recorded_only_between_start_and_finish() {
        let id = |number| TopicId::from_uuid(uuid::Uuid::from_u128(number));
        let removed = RemovedTopics::default();
        removed.record_page(&page(1, id(6)));
        assert!(!removed.is_recording());
        let recorder = removed.recorder();
        removed.record_page(&page(2, id(7)));
        removed.record_page(&page(3, id(8)));
        assert_eq!(recorder.topic_ids(), BTreeSet::from([id(7), id(8)]));
        assert!(removed.is_recording());
        recorder.finish();
        removed.record_page(&page(4, id(9)));
        assert!(!removed.is_recording() && removed.topic_ids().is_empty());
    }
}
