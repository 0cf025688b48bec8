//! [`Verdict`]: the anomalies of a run and counts of its outcomes.

use std::collections::BTreeSet;

use anyhow::{Result, bail};
use serde_json::{Value, json};

use super::Anomaly;
use super::log::{Log, Logs};
use super::record::Content;
use crate::history::{AttemptOutcome, History};

/// Maximum number of anomalies listed in an error message.
const ANOMALIES_REPORTED_MAX: usize = 10;

/// The result of checking a history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    /// The violated guarantees, with at most 100 anomalies for each check.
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
    /// Entries of all kinds in the history.
    pub operations: usize,
}

impl Verdict {
    pub(super) fn new(
        history: &History,
        logs: &Logs<'_>,
        anomalies: Vec<Anomaly>,
        duplicates_allowed: usize,
    ) -> Self {
        let mut verdict = Self {
            anomalies,
            acked: 0,
            rejected: 0,
            unknown: 0,
            unknown_and_stored: logs.values().map(unknown_and_stored).sum(),
            duplicates_allowed,
            read: history.reads.iter().map(|read| read.records.len()).sum(),
            operations: history.event_count(),
        };
        for attempt in &history.attempts {
            match attempt.outcome {
                AttemptOutcome::Acked(_) => verdict.acked += 1,
                AttemptOutcome::Rejected(_) => verdict.rejected += 1,
                AttemptOutcome::Unknown(_) => verdict.unknown += 1,
            }
        }
        verdict
    }

    /// Returns the verdict as a JSON object.
    pub fn to_json(&self) -> Value {
        let anomalies: Vec<Value> = self.anomalies.iter().map(Anomaly::to_json).collect();
        json!({
            "passed": self.anomalies.is_empty(),
            "anomalies": anomalies,
            "acked": self.acked,
            "rejected": self.rejected,
            "unknown": self.unknown,
            "unknown_and_stored": self.unknown_and_stored,
            "duplicates_allowed": self.duplicates_allowed,
            "read": self.read,
            "operations": self.operations,
        })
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

fn unknown_and_stored(log: &Log<'_>) -> usize {
    let read = log.records.iter().filter(|record| record.is_read);
    let stored: BTreeSet<Content> = read.map(|record| record.content).collect();
    log.attempts
        .iter()
        .filter(|attempt| matches!(attempt.outcome, AttemptOutcome::Unknown(_)))
        .filter(|attempt| stored.contains(&Content::sent(attempt)))
        .count()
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
