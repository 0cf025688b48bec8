//! [`AbortedBatches`]: identifies the batches of aborted transactions.

use std::collections::BTreeMap;

use trimaran_api::replica::AbortedRange;
use trimaran_records::BatchHeader;
use trimaran_types::{Offset, ProducerId};

/// The offset ranges of aborted transactions: maps a producer id and first offset to the offset of
/// the abort marker.
#[derive(Debug)]
pub(crate) struct AbortedBatches(BTreeMap<(ProducerId, Offset), Offset>);

impl AbortedBatches {
    pub(crate) fn new(aborted: &[AbortedRange]) -> Self {
        let ranges = aborted
            .iter()
            .map(|transaction| ((transaction.producer, transaction.first), transaction.last));
        Self(ranges.collect())
    }

    /// Returns whether the batch lies between the first record of an aborted transaction of its
    /// producer and that transaction's marker. A producer has only one open transaction at a time.
    pub(crate) fn contains(&self, header: &BatchHeader) -> bool {
        let Some(producer) = header.producer else {
            return false;
        };
        let before = self.0.range(..=(producer.id, header.base_offset));
        before.last().is_some_and(|((id, _), marker)| {
            *id == producer.id
                && *marker > header.base_offset
                && header.attributes.is_transactional()
        })
    }
}

#[cfg(test)]
mod tests {
    use trimaran_records::{BatchBuilder, BatchProducer, TimestampType};
    use trimaran_types::{LeaderEpoch, ProducerEpoch, Timestamp};

    use super::*;

    fn batch(producer: i64, offset: i64, is_transactional: bool) -> BatchHeader {
        let mut builder = BatchBuilder::new(TimestampType::CreateTime).producer(BatchProducer {
            id: ProducerId(producer),
            epoch: ProducerEpoch(0),
            base_sequence: 0,
        });
        if is_transactional {
            builder = builder.transactional();
        }
        builder.push(Timestamp(1), None, Some(b"v"), &[]).unwrap();
        let batch = builder.build().unwrap();
        *batch.stamped(Offset(offset), LeaderEpoch(0)).header()
    }

    #[test]
    fn batch_is_aborted_only_within_an_aborted_range_of_its_producer() {
        let range = |producer, first, last| AbortedRange {
            producer: ProducerId(producer),
            first: Offset(first),
            last: Offset(last),
        };
        let aborted = AbortedBatches::new(&[range(1, 5, 9), range(2, 3, 7), range(1, 20, 22)]);
        for (header, expected) in [
            (batch(1, 5, true), true),
            (batch(1, 8, true), true),
            (batch(1, 4, true), false),
            (batch(1, 10, true), false),
            (batch(1, 21, true), true),
            (batch(2, 3, true), true),
            (batch(2, 8, true), false),
            (batch(3, 6, true), false),
            (batch(2, 4, false), false),
        ] {
            assert_eq!(aborted.contains(&header), expected, "{header:?}");
        }
    }
}
