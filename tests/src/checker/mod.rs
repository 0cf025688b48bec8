//! Checks a history against the guarantees in `docs/invariants.md`, with one rule per file.
//!
//! The rules follow Jepsen's Kafka workload for a log without transactions or compaction. An
//! acknowledged write must be present, a rejected write must be absent, and a write with an unknown
//! outcome may be either. Ordering relies only on the clock that all clients share.

mod acked;
mod anomaly;
mod duplicates;
mod final_log;
mod one_value;
mod real_time;
mod unsent;
mod verdict;
mod visible;

#[cfg(test)]
mod checker_test;

pub use anomaly::Anomaly;
pub use verdict::Verdict;

use crate::history::History;

/// Checks `history`, which must include a final read of every partition used.
pub fn check(history: &History) -> Verdict {
    let mut anomalies = final_log::incomplete(history);
    anomalies.extend(one_value::two_values(history));
    anomalies.extend(acked::lost(history));
    anomalies.extend(real_time::out_of_order(history));
    anomalies.extend(visible::unseen_or_vanished(history));
    anomalies.extend(unsent::never_written(history));
    let (forbidden, allowed) = duplicates::duplicates(history);
    anomalies.extend(forbidden);
    Verdict::new(history, anomalies, allowed)
}
