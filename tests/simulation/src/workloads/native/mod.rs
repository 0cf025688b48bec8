//! Clients of the native HTTP API, and the checks that the history checker cannot make for them.

pub(super) mod conditional;
pub(super) mod cursors;
mod page;
pub(super) mod transactions;
pub(super) mod workers;

use std::collections::BTreeMap;

use trimaran_tests::history::{History, ValueId};
use trimaran_types::Offset;

use crate::runtime::Violation;

/// The offset of every value that a final read returned.
type StoredValues = BTreeMap<ValueId, Offset>;

/// The clients' observations for which the history has no kind of entry.
#[derive(Debug, Default)]
pub(super) struct Observations {
    writes: Vec<conditional::Write>,
    conflicts: Vec<conditional::Conflict>,
    /// The readers, once they have stopped.
    readers: Vec<cursors::Reader>,
}

impl Observations {
    /// Compares the observations with the final reads of a history that has passed the checker.
    pub(super) fn check(&self, history: &History) -> Result<(), Violation> {
        let records = history.final_reads.iter().flat_map(|read| &read.records);
        let stored: StoredValues = records
            .filter_map(|record| Some((record.value?, record.offset)))
            .collect();
        let results = [
            (
                "P-ORDER expected-offset",
                conditional::check_writes(&self.writes, &stored),
            ),
            (
                "P-ORDER justified-conflict",
                conditional::check_conflicts(self, &stored),
            ),
            (
                "P-VISIBLE cursor-catches-up",
                cursors::check(&self.readers, history),
            ),
            (
                "P-WHOLE atomic-request",
                transactions::check(history, &stored),
            ),
            ("P-WHOLE one-output", workers::check(history, &stored)),
        ];
        for (check, result) in results {
            result.map_err(|error| Violation::new(check, format!("{error:#}")))?;
        }
        Ok(())
    }
}

/// Returns the header lines of a JSON request, with `key` as its idempotency key.
fn json_headers(key: Option<ValueId>) -> String {
    let key = key.map(|key| format!("idempotency-key: {}-{}\r\n", key.producer, key.sequence));
    format!(
        "content-type: application/json\r\n{}",
        key.unwrap_or_default()
    )
}
