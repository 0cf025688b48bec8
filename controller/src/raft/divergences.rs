//! [`Divergences`]: the members that have reported to this leader that its log lacks entries which they have committed.
//!
//! Such a member stops at once, and may have the only copy of those entries. Without this record, it would look like
//! any other controller that is down.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use trimaran_api::ApiError;
use trimaran_types::DirectoryId;

/// The words with which every release describes that fault.
const LOST_DATA: &str = "has lost synced data";

/// The directory of each such member, by its id.
#[derive(Debug, Default)]
pub(super) struct Divergences(Mutex<BTreeMap<u64, DirectoryId>>);

impl Divergences {
    /// Records the response of a member, if it reports that fault.
    pub(super) fn record(&self, member: u64, directory: DirectoryId, response: &ApiError) {
        if response.body.message.contains(LOST_DATA) {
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
