//! [`SendWindow`]: the records that a leader has sent on one stream, and that the follower has yet to
//! acknowledge (ADR 0049).
//!
//! A partition without such records may always send, so that a hung disk stops only its own partitions.

use std::collections::{BTreeMap, VecDeque};

use trimaran_types::{Offset, TopicIdPartition};

const PARTITION_RESULTS_MAX: usize = 64;
const PARTITION_BYTES_MAX: usize = 4 * 1024 * 1024;
const STREAM_BYTES_MAX: usize = 16 * 1024 * 1024;

#[derive(Debug)]
struct SentRecords {
    end: Offset,
    bytes: usize,
}

#[derive(Debug, Default)]
pub(super) struct SendWindow {
    /// No queue is empty.
    partitions: BTreeMap<TopicIdPartition, VecDeque<SentRecords>>,
    bytes: usize,
}

impl SendWindow {
    /// Returns the offset after the unacknowledged records, if there are any.
    pub(super) fn sent_end(&self, id: TopicIdPartition) -> Option<Offset> {
        Some(self.partitions.get(&id)?.back()?.end)
    }

    pub(super) fn is_open(&self, id: TopicIdPartition) -> bool {
        self.partitions.get(&id).is_none_or(|sent| {
            sent.len() < PARTITION_RESULTS_MAX
                && self.bytes < STREAM_BYTES_MAX
                && sent.iter().map(|it| it.bytes).sum::<usize>() < PARTITION_BYTES_MAX
        })
    }

    pub(super) fn on_sent(&mut self, id: TopicIdPartition, end: Offset, bytes: usize) {
        self.bytes += bytes;
        self.partitions
            .entry(id)
            .or_default()
            .push_back(SentRecords { end, bytes });
    }

    pub(super) fn acknowledge(&mut self, id: TopicIdPartition, log_end: Offset) {
        let Some(sent) = self.partitions.get_mut(&id) else {
            return;
        };
        while let Some(records) = sent.pop_front_if(|it| it.end <= log_end) {
            self.bytes -= records.bytes;
        }
        if sent.is_empty() {
            self.partitions.remove(&id);
        }
    }

    pub(super) fn remove(&mut self, id: TopicIdPartition) {
        self.acknowledge(id, Offset(i64::MAX));
    }
}

#[cfg(test)]
mod tests {
    use trimaran_types::{PartitionIndex, TopicId};

    use super::*;

    fn id(partition: u32) -> TopicIdPartition {
        TopicIdPartition {
            topic_id: TopicId::from_uuid(uuid::Uuid::nil()),
            partition: PartitionIndex(partition),
        }
    }

    #[test]
    fn one_acknowledgement_releases_all_earlier_results() {
        for (bytes, results) in [(1, 64), (1 << 20, 4)] {
            let mut window = SendWindow::default();
            for end in 1..=results {
                assert!(window.is_open(id(0)));
                window.on_sent(id(0), Offset(end), bytes);
            }
            assert!(!window.is_open(id(0)));
            window.acknowledge(id(0), Offset(results - 1));
            assert_eq!(
                (window.sent_end(id(0)), window.bytes),
                (Some(Offset(results)), bytes)
            );
            window.acknowledge(id(0), Offset(results));
            assert_eq!(window.sent_end(id(0)), None);
        }
    }

    #[test]
    fn full_stream_still_sends_one_result_for_each_partition() {
        let mut window = SendWindow::default();
        window.on_sent(id(0), Offset(1), STREAM_BYTES_MAX);
        assert!(window.is_open(id(1)));
        window.on_sent(id(1), Offset(1), 1);
        assert!(!window.is_open(id(1)));
        window.remove(id(0));
        assert!(window.is_open(id(1)));
    }
}
