//! [`Divergences`]: the members that have reported to this leader that its log lacks entries which they have committed.
//!
//! Such a member stops, and may have the only copy of those entries. Without this record, it would look like
//! any other controller that is down.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use trimaran_api::ApiError;
use trimaran_types::DirectoryId;

/// The words with which every release describes that fault. A member that has followed another leader in this leader's
/// term reports the lost vote, before it compares any entry.
const FAULT_PHRASES: [&str; 2] = ["has lost synced data", "a controller has lost its vote"];

/// The directory of each such member, by its id.
#[derive(Debug, Default)]
pub(super) struct Divergences(Mutex<BTreeMap<u64, DirectoryId>>);

impl Divergences {
    /// Records the response of a member, if it reports that fault.
    pub(super) fn record(&self, member: u64, directory: DirectoryId, response: &ApiError) {
        let message = &response.body.message;
        if FAULT_PHRASES.iter().any(|it| message.contains(it)) {
            self.0.lock().insert(member, directory);
        }
    }

    /// Forgets a member that has accepted entries again.
    pub(super) fn clear(&self, member: u64) {
        self.0.lock().remove(&member);
    }

    pub(super) fn members(&self) -> BTreeMap<u64, DirectoryId> {
        self.0.lock().clone()
    }
}

#[cfg(test)]
mod tests {
    use trimaran_raft_store::StoreFault;

    use super::*;

    #[test]
    fn records_a_contradicted_entry_and_a_second_leader_but_no_disk_fault() {
        let contradicted = StoreFault::Contradicted {
            index: 14,
            committed: 20,
        };
        let two_leaders = StoreFault::TwoLeaders {
            term: 2,
            known: 2,
            other: 1,
        };
        let disk = StoreFault::Disk {
            operation: "sync",
            cause: "Input/output error".to_owned(),
        };
        let divergences = Divergences::default();
        for (member, fault) in (1..).zip([contradicted, two_leaders, disk]) {
            let response = ApiError::new(503, fault.to_string());
            divergences.record(member, DirectoryId::LOST, &response);
        }
        assert_eq!(Vec::from_iter(divergences.members().into_keys()), [1, 2]);
    }
}
