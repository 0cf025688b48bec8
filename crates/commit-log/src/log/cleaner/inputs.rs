//! [`CleanInputs`]: the producer and transaction state that a cleaner pass needs.

use std::collections::HashMap;

use trimaran_records::BatchHeader;
use trimaran_types::ProducerId;

use crate::segment::aborted::AbortedTransaction;
use crate::segment::producers::ProducerPosition;

/// The producer positions and aborted transactions of a log.
#[derive(Debug, Clone, Default)]
pub(super) struct CleanInputs {
    /// The current position of each live producer, and its position at the end of the plan if that
    /// differs.
    positions: HashMap<ProducerId, [Option<ProducerPosition>; 2]>,
    aborted: HashMap<ProducerId, Vec<AbortedTransaction>>,
}

impl CleanInputs {
    /// Combines the live producers, their positions at the end of the plan, and the aborted
    /// transactions.
    pub(super) fn new(
        live: impl IntoIterator<Item = ProducerPosition>,
        at_end: impl IntoIterator<Item = ProducerPosition>,
        aborted: impl IntoIterator<Item = AbortedTransaction>,
    ) -> Self {
        let mut by_producer: HashMap<ProducerId, Vec<AbortedTransaction>> = HashMap::new();
        for range in aborted {
            by_producer.entry(range.producer).or_default().push(range);
        }
        by_producer
            .values_mut()
            .for_each(|ranges| ranges.sort_by_key(|range| range.first));
        let mut positions: HashMap<_, _> = live
            .into_iter()
            .map(|end| (end.producer, [Some(end), None]))
            .collect();
        for end in at_end {
            if let Some([_, before]) = positions.get_mut(&end.producer) {
                *before = Some(end);
            }
        }
        Self {
            positions,
            aborted: by_producer,
        }
    }

    /// Returns whether the batch must be retained, even if empty, to preserve its producer's state.
    pub(super) fn is_last_of_producer(&self, header: &BatchHeader) -> bool {
        let Some((producer, positions)) = header
            .producer
            .and_then(|producer| Some((producer, self.positions.get(&producer.id)?)))
        else {
            return false;
        };
        positions.iter().flatten().any(|end| match end.last_offset {
            Some(last) => header.last_offset() == last,
            None => header.attributes.is_control() && producer.epoch == end.epoch,
        })
    }

    /// Whether the batch's records were aborted.
    pub(super) fn is_aborted(&self, header: &BatchHeader) -> bool {
        if !header.attributes.is_transactional() || header.attributes.is_control() {
            return false;
        }
        let ranges = header
            .producer
            .and_then(|producer| self.aborted.get(&producer.id));
        ranges.is_some_and(|ranges| {
            // A producer's transactions never overlap.
            let at = ranges.partition_point(|range| range.first <= header.base_offset);
            at > 0 && header.base_offset <= ranges[at - 1].last
        })
    }
}
