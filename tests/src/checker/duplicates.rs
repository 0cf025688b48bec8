//! Detects duplicate values in the log.
//!
//! A request is written at most once, so a value may appear once per attempt that was not
//! definitely rejected. Without idempotence, retrying after an unknown outcome can cause such
//! duplicates, which are counted but allowed.

use std::collections::BTreeMap;

use super::{Anomaly, final_log};
use crate::history::{AttemptOutcome, History};

/// Returns the forbidden duplicates and the number of allowed duplicates.
pub(super) fn duplicates(history: &History) -> (Vec<Anomaly>, usize) {
    let mut attempt_counts: BTreeMap<_, usize> = BTreeMap::new();
    for attempt in &history.attempts {
        if !matches!(attempt.outcome, AttemptOutcome::Rejected(_)) {
            *attempt_counts
                .entry((attempt.partition, attempt.value))
                .or_default() += 1;
        }
    }
    let mut forbidden = Vec::new();
    let mut allowed = 0;
    for (key, offsets) in final_log::offsets_by_value(history) {
        if offsets.len() < 2 {
            continue;
        }
        if offsets.len() <= attempt_counts.get(&key).copied().unwrap_or(0) {
            allowed += offsets.len() - 1;
        } else {
            let (partition, value) = key;
            forbidden.push(Anomaly::Duplicated {
                partition,
                value,
                offsets,
            });
        }
    }
    (forbidden, allowed)
}
