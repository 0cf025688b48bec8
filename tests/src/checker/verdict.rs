//! [`Verdict`]: the anomalies of a run and counts of its outcomes.

use anyhow::{Result, bail};

use super::{Anomaly, final_log};
use crate::history::{AttemptOutcome, History};

/// Maximum number of anomalies listed in an error message.
const ANOMALIES_REPORTED_MAX: usize = 10;

/// The result of checking a history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    /// Every violated guarantee.
    pub anomalies: Vec<Anomaly>,
    /// Attempts that were acknowledged.
    pub acked: usize,
    /// Attempts that were definitely rejected.
    pub rejected: usize,
    /// Attempts with an unknown outcome.
    pub unknown: usize,
    /// Attempts with an unknown outcome whose value is in the log.
    pub unknown_and_stored: usize,
    /// Duplicates explained by a retry after an unknown outcome.
    pub duplicates_allowed: usize,
    /// Records that consumers saw during the run.
    pub read: usize,
}

impl Verdict {
    pub(super) fn new(
        history: &History,
        anomalies: Vec<Anomaly>,
        duplicates_allowed: usize,
    ) -> Self {
        let offsets = final_log::offsets_by_value(history);
        let is_stored = |partition, value| offsets.contains_key(&(partition, value));
        let mut verdict = Self {
            anomalies,
            acked: 0,
            rejected: 0,
            unknown: 0,
            unknown_and_stored: 0,
            duplicates_allowed,
            read: history.reads.iter().map(|read| read.records.len()).sum(),
        };
        for attempt in &history.attempts {
            match attempt.outcome {
                AttemptOutcome::Acked(_) => verdict.acked += 1,
                AttemptOutcome::Rejected(_) => verdict.rejected += 1,
                AttemptOutcome::Unknown(_) => {
                    verdict.unknown += 1;
                    let stored = is_stored(attempt.partition, attempt.value);
                    verdict.unknown_and_stored += usize::from(stored);
                }
            }
        }
        verdict
    }

    /// Returns an error if the run has any anomaly.
    pub fn into_result(self) -> Result<Self> {
        if self.anomalies.is_empty() {
            return Ok(self);
        }
        let lines: Vec<String> = self
            .anomalies
            .iter()
            .take(ANOMALIES_REPORTED_MAX)
            .map(|anomaly| format!("  {anomaly}"))
            .collect();
        bail!(
            "{} guarantee violations ({self}):\n{}",
            self.anomalies.len(),
            lines.join("\n")
        )
    }
}

impl std::fmt::Display for Verdict {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{} acknowledged, {} rejected, {} unknown ({} stored), {} allowed duplicates, {} read",
            self.acked,
            self.rejected,
            self.unknown,
            self.unknown_and_stored,
            self.duplicates_allowed,
            self.read
        )
    }
}
