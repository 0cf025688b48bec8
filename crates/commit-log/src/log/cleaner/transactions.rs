//! [`Transactions`] detects transaction markers whose transaction has no batches left.
//!
//! Such a marker may be removed after the same delay as a tombstone (KIP-534).

use std::collections::HashSet;

use trimaran_records::BatchHeader;
use trimaran_types::ProducerId;

/// The producers that have an open transaction at the current point of a pass. Its size is bounded
/// by the log's producer limit.
#[derive(Debug, Default)]
pub(super) struct Transactions {
    open: HashSet<ProducerId>,
}

impl Transactions {
    /// Processes the next batch of the log, and returns whether it is a marker whose transaction
    /// has no remaining batches.
    pub(super) fn is_lone_marker(&mut self, header: &BatchHeader) -> bool {
        let Some(producer) = header.producer else {
            return false;
        };
        if header.attributes.is_control() {
            return !self.open.remove(&producer.id);
        }
        if header.attributes.is_transactional() {
            self.open.insert(producer.id);
        }
        false
    }
}
