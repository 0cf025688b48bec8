//! [`Batch`]: consecutive records of the input, divided into requests that are sent concurrently.
//!
//! Brokers do not order concurrent requests, so no two requests of a batch write to the same
//! partition. The broker still chooses the partition of a key; the batch only predicts it.

use trimaran_types::PartitionIndex;

use super::batch_limit::BatchLimit;
use super::request::{REQUEST_BYTES_MAX, Request, RequestWriter};
use super::{DataFormat, RecordRef};

/// Consecutive records of one format.
#[derive(Debug)]
pub(super) struct Batch {
    pub(super) requests: Vec<Request>,
    pub(super) records: usize,
    /// The approximate size of the records.
    pub(super) bytes: usize,
}

/// Collects records into one batch after another.
#[derive(Debug)]
pub(super) struct BatchBuilder {
    /// The limit for the batches that start from now on.
    pub(super) next_limit: BatchLimit,
    /// The topic's partition count. If it is absent, each batch is a single request.
    pub(super) partitions: Option<u32>,
    /// The partition for keyless records in the next batch, before it is reduced modulo the
    /// partition count.
    next_partition: u32,
    /// Whether any record so far had a key or a partition.
    has_keys_or_partitions: bool,
    open: Option<OpenBatch>,
}

#[derive(Debug)]
struct OpenBatch {
    format: DataFormat,
    limit: BatchLimit,
    layout: Layout,
    writers: Vec<RequestWriter>,
    records: usize,
    bytes: usize,
}

/// How the records of a batch are divided among its requests.
#[derive(Debug, Clone, Copy)]
enum Layout {
    /// One request has all records.
    Single,
    /// No record has a key or a partition. The requests are filled one after another, and go to
    /// consecutive partitions that start at `first`.
    Consecutive {
        partitions: u32,
        first: u32,
        current: usize,
    },
    /// A record's partition selects its request. Keyless records go to the partition `keyless`.
    ByPartition {
        partitions: u32,
        keyless: PartitionIndex,
    },
}

impl Layout {
    /// Returns the partition of the request at `index`, if the layout fixes one.
    fn partition(self, index: u32) -> Option<PartitionIndex> {
        match self {
            Self::Consecutive {
                partitions, first, ..
            } => Some(PartitionIndex((first + index) % partitions)),
            Self::Single | Self::ByPartition { .. } => None,
        }
    }
}

impl BatchBuilder {
    /// Creates a builder whose keyless records start at `first_partition`, modulo the partition count.
    pub(super) fn new(partitions: Option<u32>, first_partition: u32) -> Self {
        Self {
            next_limit: BatchLimit::INITIAL,
            partitions,
            next_partition: first_partition,
            has_keys_or_partitions: false,
            open: None,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open.is_none()
    }

    /// Adds `record` and returns true, unless the record must wait for the next batch.
    pub(super) fn try_push(&mut self, line: u64, record: RecordRef<'_>) -> bool {
        self.has_keys_or_partitions |= record.has_key_or_partition();
        if self.open.is_none() {
            self.open = Some(self.start_batch(record.format));
        }
        let open = self.open.as_mut();
        open.is_some_and(|batch| batch.try_push(line, record))
    }

    /// Returns whether there is an open batch that is certain to write to none of `partitions`.
    pub(super) fn is_disjoint_from(&self, partitions: &[PartitionIndex]) -> bool {
        self.open.as_ref().is_some_and(|open| {
            (0..).zip(&open.writers).all(|(index, writer)| {
                let partition = open.layout.partition(index);
                writer.is_empty() || partition.is_some_and(|it| !partitions.contains(&it))
            })
        })
    }

    /// Returns the records that were added since the last call, if there are any.
    pub(super) fn take(&mut self) -> Option<Batch> {
        let open = self.open.take()?;
        let partition = |index| open.layout.partition(index);
        let requests: Vec<Request> = (0..)
            .zip(open.writers)
            .filter(|(_, writer)| !writer.is_empty())
            .map(|(index, writer)| writer.finish(open.format, partition(index)))
            .collect();
        let used_partitions = requests.iter().filter(|it| it.partition.is_some()).count();
        self.next_partition = (self.next_partition).wrapping_add(used_partitions.max(1) as u32);
        Some(Batch {
            requests,
            records: open.records,
            bytes: open.bytes,
        })
    }

    fn start_batch(&self, format: DataFormat) -> OpenBatch {
        let limit = self.next_limit;
        let partitions = self.partitions.unwrap_or(1).max(1);
        let requests = limit.requests().min(partitions as usize);
        let first = self.next_partition % partitions;
        let layout = match (requests, self.has_keys_or_partitions) {
            (1, _) => Layout::Single,
            (_, false) => Layout::Consecutive {
                partitions,
                first,
                current: 0,
            },
            (_, true) => Layout::ByPartition {
                partitions,
                keyless: PartitionIndex(first),
            },
        };
        let writers = (0..requests).map(|_| RequestWriter::with_capacity(REQUEST_BYTES_MAX));
        OpenBatch {
            format,
            limit,
            layout,
            writers: writers.collect(),
            records: 0,
            bytes: 0,
        }
    }
}

impl OpenBatch {
    fn try_push(&mut self, line: u64, mut record: RecordRef<'_>) -> bool {
        let bytes = record.size();
        let is_full = self.records >= self.limit.records || self.bytes + bytes > self.limit.bytes;
        if self.records > 0 && (is_full || record.format != self.format) {
            return false;
        }
        let index = match &mut self.layout {
            Layout::Single => 0,
            Layout::Consecutive { .. } if record.has_key_or_partition() => return false,
            Layout::Consecutive { current, .. } => {
                let writer = self.writers.get(*current);
                *current += usize::from(writer.is_some_and(|it| !it.has_room_for(bytes)));
                *current
            }
            Layout::ByPartition {
                partitions,
                keyless,
            } => {
                if !record.has_key_or_partition() {
                    record.partition = Some(*keyless);
                }
                // The broker rejects a key that cannot be decoded, whichever request has it.
                let partition = record.target_partition(*partitions).unwrap_or(*keyless);
                partition.0 as usize % self.writers.len()
            }
        };
        let writer = self.writers.get_mut(index);
        let Some(writer) = writer.filter(|writer| writer.has_room_for(bytes)) else {
            return false;
        };
        writer.push(line, record);
        self.records += 1;
        self.bytes += bytes;
        true
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use trimaran_records::partition_for_key;
    use trimaran_rest_body::DataKind;
    use trimaran_rest_body::v2::parse_records;

    use super::*;
    use crate::produce::{Datum, ProduceRecord};

    fn json(text: &str) -> Option<Datum> {
        Some(Datum::json(text, 1).unwrap())
    }

    fn text(bytes: usize) -> ProduceRecord {
        ProduceRecord::new(None, Some(Datum::Text("x".repeat(bytes))))
    }

    /// Divides `records` into batches at the highest limit. The lines are numbered from 1.
    fn full_batches(
        partitions: Option<u32>,
        records: impl IntoIterator<Item = ProduceRecord>,
    ) -> Vec<Batch> {
        let mut builder = BatchBuilder::new(partitions, 4);
        builder.next_limit = BatchLimit::MAX;
        let mut batches = Vec::new();
        for (line, record) in (1..).zip(records) {
            if !builder.try_push(line, record.borrowed()) {
                batches.extend(builder.take());
                assert!(builder.try_push(line, record.borrowed()));
            }
        }
        batches.extend(builder.take());
        batches
    }

    /// The partition and the lines of a request.
    type Shape = (Option<u32>, Vec<u64>);

    fn shapes(batches: &[Batch]) -> Vec<Vec<Shape>> {
        let shape = |request: &Request| (request.partition.map(|it| it.0), request.lines.clone());
        let shapes = batches
            .iter()
            .map(|it| it.requests.iter().map(shape).collect());
        shapes.collect()
    }

    /// Partitions the records as a broker does, and checks that only one request of each batch writes
    /// to a partition, in the order of the input. Returns the number of records.
    fn assert_ordered_per_partition(batches: &[Batch], count: u32, kind: DataKind) -> usize {
        let mut lines: BTreeMap<PartitionIndex, Vec<u64>> = BTreeMap::new();
        for batch in batches {
            let mut owners = BTreeMap::new();
            for (index, request) in batch.requests.iter().enumerate() {
                let drafts = parse_records(&request.body, kind).unwrap();
                assert_eq!(drafts.len(), request.lines.len());
                for (draft, line) in drafts.iter().zip(&request.lines) {
                    let by_key = || partition_for_key(draft.key.as_deref()?, count);
                    let partition = request.partition.or(draft.partition).or_else(by_key);
                    let partition = partition.expect("the broker must not choose at random");
                    assert_eq!(*owners.entry(partition).or_insert(index), index, "{line}");
                    lines.entry(partition).or_default().push(*line);
                }
            }
        }
        assert!(lines.values().all(|lines| lines.is_sorted()));
        lines.values().map(Vec::len).sum()
    }

    #[test]
    fn keyless_records_fill_requests_for_consecutive_partitions() {
        let batches = full_batches(Some(6), vec![text(400_000); 11]);
        assert_eq!(
            shapes(&batches),
            [
                vec![
                    (Some(4), vec![1, 2]),
                    (Some(5), vec![3, 4]),
                    (Some(0), vec![5, 6]),
                    (Some(1), vec![7, 8])
                ],
                vec![(Some(2), vec![9, 10]), (Some(3), vec![11])],
            ]
        );
    }

    #[test]
    fn batch_is_one_request_unless_the_topic_has_several_known_partitions() {
        for partitions in [None, Some(0), Some(1)] {
            let batches = full_batches(partitions, vec![text(400_000); 3]);
            assert_eq!(shapes(&batches), [[(None, vec![1, 2])], [(None, vec![3])]]);
        }
    }

    #[test]
    fn request_has_at_most_the_records_that_a_broker_accepts() {
        let batches = full_batches(Some(2), vec![text(1); 25_000]);
        let requests = batches.iter().flat_map(|batch| &batch.requests);
        let sizes: Vec<usize> = requests.map(|request| request.lines.len()).collect();
        assert_eq!(sizes, [10_000, 10_000, 5_000]);
    }

    #[test]
    fn record_above_the_request_size_is_sent_alone() {
        let large = || text(REQUEST_BYTES_MAX + 1);
        let batches = full_batches(None, [large(), large(), text(1), large()]);
        let alone = |line| vec![(None, vec![line])];
        assert_eq!(shapes(&batches), [1, 2, 3, 4].map(alone));
    }

    #[test]
    fn batch_is_disjoint_only_if_its_requests_name_other_partitions() {
        let is_disjoint = |partitions, record: ProduceRecord, busy| {
            let mut builder = BatchBuilder::new(partitions, 5);
            builder.next_limit = BatchLimit::MAX;
            for line in 1..=3 {
                assert!(builder.try_push(line, record.borrowed()));
            }
            builder.is_disjoint_from(&[PartitionIndex(busy)])
        };
        for busy in 0..6 {
            let expected = busy != 5 && busy != 0;
            assert_eq!(is_disjoint(Some(6), text(400_000), busy), expected);
            assert!(!is_disjoint(None, text(1), busy));
            let keyed = ProduceRecord::new(json("1"), None);
            assert!(!is_disjoint(Some(6), keyed, busy));
        }
    }

    #[test]
    fn batch_has_one_format() {
        let number = || ProduceRecord::new(None, json("1"));
        let batches = full_batches(None, [text(1), number(), number(), text(1)]);
        let records: Vec<usize> = batches.iter().map(|batch| batch.records).collect();
        assert_eq!(records, [1, 2, 1]);
    }

    #[test]
    fn requests_of_a_batch_share_no_partition_whatever_the_json_key() {
        let records = (0..3_000_u32).map(|number| {
            let id = number % 101;
            let key = match number % 8 {
                0 | 1 => None,
                2 => json("null"),
                3 => json(&format!("{id}")),
                4 => json(&format!("{id}.50")),
                5 => json(&format!("{{ \"id\": {id} }}")),
                6 => json(&format!("\"\\u006b{id}\"")),
                _ => json(&format!("\"k{id} \u{1f600}\"")),
            };
            let source = (number % 8 == 1).then_some(PartitionIndex(id % 7));
            ProduceRecord::new(key, json("1")).with_source_partition(source)
        });
        let batches = full_batches(Some(7), records);
        // The first record is keyless, so its batch ends at the first record with a partition.
        let requests: Vec<usize> = batches.iter().map(|it| it.requests.len()).collect();
        assert_eq!(requests, [1, 4]);
        let records = assert_ordered_per_partition(&batches, 7, DataKind::Json);
        assert_eq!(records, 3_000);
    }

    #[test]
    fn requests_of_a_batch_share_no_partition_with_text_and_binary_keys() {
        let text_key: fn(String) -> Datum = Datum::Text;
        let binary_key: fn(String) -> Datum = |key| Datum::Bytes(key.into_bytes());
        for (datum, kind) in [(text_key, DataKind::String), (binary_key, DataKind::Binary)] {
            let keys = (0..500).map(|number| datum(format!("\"k\"\t{number}")));
            let batches = full_batches(Some(5), keys.map(|it| ProduceRecord::new(Some(it), None)));
            assert_eq!(batches[0].requests.len(), 4);
            assert_eq!(assert_ordered_per_partition(&batches, 5, kind), 500);
        }
    }
}
