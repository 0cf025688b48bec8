//! The result of one seed, and the summary of many as a table and as JSON.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::runtime::Violation;

/// What a seed's process prints.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct SeedReport {
    pub(crate) seed: u64,
    /// The first failed check.
    pub(crate) violation: Option<Violation>,
    /// The hash of all packets and faults with their times.
    pub(crate) trace_hash: u64,
    pub(crate) simulated_seconds: f64,
    pub(crate) cpu_seconds: f64,
    /// The requests that the workloads sent.
    pub(crate) operations: u64,
    /// The number of faults of each kind that took effect.
    pub(crate) faults: BTreeMap<String, u64>,
    /// How the rounds of disasters and the seed have ended.
    pub(crate) outcomes: BTreeMap<String, u64>,
    /// The number of events of each kind in tiered storage.
    pub(crate) tiering: BTreeMap<String, u64>,
    /// The measurements of the scale mode.
    pub(crate) phases: Vec<Phase>,
}

/// One measurement of the scale mode.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Phase {
    pub(crate) name: String,
    pub(crate) simulated_seconds: f64,
    /// The real CPU time of the busiest controller, including the simulator's cost of its ticks.
    pub(crate) controller_cpu_seconds: f64,
    /// The bytes that all controllers sent to all brokers.
    pub(crate) bytes_to_brokers: u64,
    pub(crate) bytes_from_brokers: u64,
}

/// A seed that failed.
#[derive(Debug, Serialize)]
pub(crate) struct Failure {
    pub(crate) seed: u64,
    #[serde(flatten)]
    pub(crate) violation: Violation,
    /// The command that replays the seed.
    pub(crate) replay: String,
}

/// The totals of all seeds.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Summary {
    seeds: u64,
    simulated_hours: f64,
    cpu_seconds: f64,
    simulated_seconds_per_cpu_second: f64,
    operations: u64,
    faults: BTreeMap<String, u64>,
    outcomes: BTreeMap<String, u64>,
    tiered_seeds: u64,
    tiering: BTreeMap<String, u64>,
    phases: Vec<Phase>,
    /// The failed seeds, in ascending order.
    pub(crate) failures: Vec<Failure>,
}

impl Summary {
    /// Adds a seed, which `replay` runs again.
    pub(crate) fn add(&mut self, report: SeedReport, replay: String) {
        self.seeds += 1;
        self.simulated_hours += report.simulated_seconds / 3_600.0;
        self.cpu_seconds += report.cpu_seconds;
        if self.cpu_seconds > 0.0 {
            self.simulated_seconds_per_cpu_second =
                self.simulated_hours * 3_600.0 / self.cpu_seconds;
        }
        self.operations += report.operations;
        for (kind, count) in report.faults {
            *self.faults.entry(kind).or_default() += count;
        }
        for (outcome, count) in report.outcomes {
            *self.outcomes.entry(outcome).or_default() += count;
        }
        self.tiered_seeds += u64::from(!report.tiering.is_empty());
        for (event, count) in report.tiering {
            *self.tiering.entry(event).or_default() += count;
        }
        self.phases.extend(report.phases);
        if let Some(violation) = report.violation {
            self.failures.push(Failure {
                seed: report.seed,
                violation,
                replay,
            });
            self.failures.sort_by_key(|failure| failure.seed);
        }
    }

    fn write_phases(&self, output: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            output,
            "\n{:<38}{:>12}{:>18}{:>18}{:>20}",
            "phase", "simulated s", "controller CPU s", "bytes to brokers", "bytes from brokers"
        )?;
        for phase in &self.phases {
            writeln!(
                output,
                "{:<38}{:>12.2}{:>18.3}{:>18}{:>20}",
                phase.name,
                phase.simulated_seconds,
                phase.controller_cpu_seconds,
                phase.bytes_to_brokers,
                phase.bytes_from_brokers
            )?;
        }
        Ok(())
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, output: &mut fmt::Formatter<'_>) -> fmt::Result {
        let speed = self.simulated_seconds_per_cpu_second;
        let totals = [
            ("seeds", self.seeds.to_string()),
            ("failed seeds", self.failures.len().to_string()),
            ("simulated hours", format!("{:.2}", self.simulated_hours)),
            ("simulated seconds per CPU second", format!("{speed:.1}")),
            ("operations", self.operations.to_string()),
            ("faults", self.faults.values().sum::<u64>().to_string()),
        ];
        for (name, value) in totals {
            writeln!(output, "{name:<34}{value:>12}")?;
        }
        for (kind, count) in &self.faults {
            writeln!(output, "  {kind:<32}{count:>12}")?;
        }
        for (outcome, count) in &self.outcomes {
            writeln!(output, "{outcome:<34}{count:>12}")?;
        }
        if self.tiered_seeds > 0 {
            writeln!(output, "{:<34}{:>12}", "tiered seeds", self.tiered_seeds)?;
        }
        for (event, count) in &self.tiering {
            writeln!(output, "  {event:<32}{count:>12}")?;
        }
        if !self.phases.is_empty() {
            self.write_phases(output)?;
        }
        for failure in &self.failures {
            writeln!(
                output,
                "FAILED {}: {}",
                failure.violation.check, failure.replay
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn summary_adds_up_the_seeds_and_lists_the_failures() {
        let passed = SeedReport {
            simulated_seconds: 1_800.0,
            cpu_seconds: 30.0,
            operations: 5,
            faults: BTreeMap::from([("crash".to_owned(), 2)]),
            outcomes: BTreeMap::from([("rounds that ended healthy".to_owned(), 3)]),
            ..SeedReport::default()
        };
        let failed = SeedReport {
            seed: 7,
            violation: Some(Violation::new("no-panic", "overflow".to_owned())),
            ..passed.clone()
        };
        let mut summary = Summary::default();
        summary.add(passed, "first".to_owned());
        summary.add(failed, "second".to_owned());
        let expected = json!({
            "seeds": 2,
            "simulated_hours": 1.0,
            "cpu_seconds": 60.0,
            "simulated_seconds_per_cpu_second": 60.0,
            "operations": 10,
            "faults": { "crash": 4 },
            "outcomes": { "rounds that ended healthy": 6 },
            "tiered_seeds": 0,
            "tiering": {},
            "phases": [],
            "failures": [{ "seed": 7, "check": "no-panic", "detail": "overflow", "replay": "second" }],
        });
        assert_eq!(serde_json::to_value(&summary).unwrap(), expected);
        assert!(summary.to_string().ends_with("FAILED no-panic: second\n"));
    }
}
