//! Ends a leader epoch.

use trimaran_types::KafkaError;

use super::{Action, Leader};

impl Leader {
    /// Steps down and rejects all pending appends (P-ONE-LEADER).
    ///
    /// Their records stay in the log, and survive only if the next leader has them.
    pub fn depose(self) -> Vec<Action> {
        self.suspend().reject_all(KafkaError::NotLeaderOrFollower)
    }
}
