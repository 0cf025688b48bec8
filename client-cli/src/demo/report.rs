//! [`Report`]: the measurements of one demo run.

use std::time::{Duration, Instant};

use serde::Serialize;

use super::check::Findings;
use super::readers::GroupStats;
use super::senders::Produced;
use crate::failure::{Failure, Result};
use crate::output::{grouped, milliseconds};
use crate::produce::Outcome;

/// The results of the demo.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    pub(super) records: usize,
    pub(super) acknowledged: usize,
    /// Records whose first attempt had an unknown outcome.
    pub(super) unknown: usize,
    /// Unacknowledged records that were found in the log.
    pub(super) unknown_written: usize,
    /// Records that were absent from the log and were resent at the end.
    pub(super) sent_again: usize,
    pub(super) lost: usize,
    pub(super) differing: usize,
    pub(super) reordered: usize,
    pub(super) duplicated: usize,
    pub(super) killed: String,
    /// Partitions that the killed broker led.
    pub(super) killed_leader_count: usize,
    /// Deprecated name of `killed_leader_count`.
    killed_led: usize,
    /// Records without a response when the broker was killed.
    pub(super) in_flight_at_kill: usize,
    /// Deprecated name of `in_flight_at_kill`.
    open_at_kill: usize,
    pub(super) longest_gap_ms: u64,
    pub(super) produce_seconds: f64,
    pub(super) cold_start_ms: u64,
    pub(super) back_in_sync_seconds: f64,
    /// Records that no member of the consumer group received.
    pub(super) missed_by_group: usize,
    /// The time from the failed member's last request until the other member had its partitions.
    pub(super) member_replaced_ms: u64,
    /// Descriptions of the first violations.
    pub(super) examples: Vec<String>,
    #[serde(skip)]
    pub(super) is_clean: bool,
}

/// Measurements collected while the demo runs.
pub(super) struct Measurements {
    pub(super) started: Instant,
    pub(super) killed: String,
    pub(super) killed_leader_count: usize,
    pub(super) killed_at: Instant,
    pub(super) in_flight_at_kill: usize,
    pub(super) back_in_sync: Duration,
    pub(super) group: GroupStats,
}

impl Report {
    /// Builds the report from the findings before (`first`) and after (`last`) absent records were
    /// resent.
    pub(super) fn new(
        produced: &Produced,
        measured: Measurements,
        first: &Findings,
        last: Findings,
    ) -> Self {
        let times = &produced.acknowledged_at;
        let unknown = produced
            .outcomes
            .iter()
            .filter(|outcome| matches!(outcome, Outcome::Unknown { .. }))
            .count();
        let produce = match times.as_slice() {
            [first, .., last] => last.duration_since(*first),
            _ => Duration::ZERO,
        };
        let cold_start = times.first().map_or(Duration::ZERO, |first| {
            first.duration_since(measured.started)
        });
        Self {
            records: produced.outcomes.len(),
            acknowledged: last.acknowledged,
            unknown,
            unknown_written: first.unacknowledged_written,
            sent_again: first.absent.len(),
            lost: first.lost.max(last.lost),
            differing: first.differing.max(last.differing),
            reordered: first.reordered,
            duplicated: last.duplicated,
            killed: measured.killed,
            killed_leader_count: measured.killed_leader_count,
            in_flight_at_kill: measured.in_flight_at_kill,
            killed_led: measured.killed_leader_count,
            open_at_kill: measured.in_flight_at_kill,
            longest_gap_ms: ms(longest_gap(times, measured.killed_at)),
            produce_seconds: produce.as_secs_f64(),
            cold_start_ms: ms(cold_start),
            back_in_sync_seconds: measured.back_in_sync.as_secs_f64(),
            missed_by_group: measured.group.missed,
            member_replaced_ms: ms(measured.group.taken_over_after),
            is_clean: first.is_clean()
                && measured.group.missed == 0
                && last.lost + last.differing + last.unexpected + last.gaps == 0
                && last.absent.is_empty()
                && last.duplicated <= unknown,
            examples: first
                .examples
                .iter()
                .chain(&last.examples)
                .cloned()
                .collect(),
        }
    }

    /// Formats the report as text.
    pub(super) fn text(&self) -> String {
        let format_row = |name: &str, value: String| format!("  {name:<44}{value}\n");
        let mut text = String::from("Measured in this run:\n");
        text.push_str(&format_row("records sent", grouped(self.records)));
        let acknowledged = grouped(self.acknowledged);
        text.push_str(&format_row("records acknowledged", acknowledged));
        text.push_str(&format_row(
            "records of unknown outcome (response lost)",
            format!(
                "{} ({} were in the log)",
                self.unknown, self.unknown_written
            ),
        ));
        text.push_str(&format_row(
            "records sent again at the end",
            grouped(self.sent_again),
        ));
        text.push_str(&format_row(
            "acknowledged records lost",
            self.lost.to_string(),
        ));
        text.push_str(&format_row(
            "acknowledged records that differ",
            self.differing.to_string(),
        ));
        text.push_str(&format_row(
            "acknowledged records out of order",
            self.reordered.to_string(),
        ));
        text.push_str(&format_row(
            "records duplicated",
            self.duplicated.to_string(),
        ));
        text.push_str(&format_row(
            "longest gap between acknowledgements",
            format!("{} ms (around the kill)", self.longest_gap_ms),
        ));
        text.push_str(&format_row(
            "time to produce, including the kill",
            milliseconds(Duration::try_from_secs_f64(self.produce_seconds).unwrap_or_default()),
        ));
        text.push_str(&format_row(
            "cold start to first acknowledged record",
            format!(
                "{} ms (six processes, topic creation included)",
                self.cold_start_ms
            ),
        ));
        text.push_str(&format_row(
            "time from restart to rejoining every ISR",
            milliseconds(
                Duration::try_from_secs_f64(self.back_in_sync_seconds).unwrap_or_default(),
            ),
        ));
        text.push_str(&format_row(
            "records that the group did not read",
            self.missed_by_group.to_string(),
        ));
        if cfg!(debug_assertions) {
            text.push_str("  (unoptimised build; `make build` compiles an optimised one)\n");
        }
        for example in &self.examples {
            text.push_str(&format!("  WRONG: {example}\n"));
        }
        text.push_str(if self.is_clean {
            "\nEvery acknowledged record is at its offset, with its key and value."
        } else {
            "\nNOT CLEAN: see the numbers above."
        });
        text
    }

    /// Fails if any guarantee was violated.
    pub(super) fn verdict(&self) -> Result {
        if self.is_clean {
            return Ok(());
        }
        Err(Failure::failed(format!(
            "{} lost, {} differing, {} out of order, {} duplicated, {} not read by the group",
            self.lost, self.differing, self.reordered, self.duplicated, self.missed_by_group
        ))
        .try_next("check the logs in the cluster's directory; data and logs are kept"))
    }
}

/// Returns the longest interval between acknowledgements that ends after the kill.
fn longest_gap(times: &[Instant], killed_at: Instant) -> Duration {
    times
        .windows(2)
        .filter_map(|pair| match pair {
            [before, after] if *after >= killed_at => Some(after.duration_since(*before)),
            _ => None,
        })
        .max()
        .unwrap_or_default()
}

fn ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longest_gap_ignores_gaps_before_the_kill() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let times = [at(0), at(500), at(510), at(590), at(600)];
        assert_eq!(longest_gap(&times, at(505)), Duration::from_millis(80));
        assert_eq!(longest_gap(&times, at(900)), Duration::ZERO);
        assert_eq!(longest_gap(&[], at(0)), Duration::ZERO);
    }

    fn report(first: Findings, last: Findings) -> Report {
        let now = Instant::now();
        let outcomes = vec![Outcome::Unknown {
            reason: "x".to_owned(),
        }];
        let produced = Produced {
            outcomes,
            acknowledged_at: vec![now],
        };
        let measured = Measurements {
            started: now,
            killed: "broker-1".to_owned(),
            killed_leader_count: 2,
            killed_at: now,
            in_flight_at_kill: 1,
            back_in_sync: Duration::ZERO,
            group: GroupStats {
                records: 1,
                missed: 0,
                taken_over_after: Duration::ZERO,
            },
        };
        Report::new(&produced, measured, &first, last)
    }

    #[test]
    fn only_a_clean_run_succeeds() {
        let clean = Findings::default();
        assert!(report(clean.clone(), clean.clone()).verdict().is_ok());
        let absent = Findings {
            absent: vec![0],
            ..clean.clone()
        };
        // A record that was absent at first and then resent is not a violation.
        assert!(report(absent.clone(), clean.clone()).verdict().is_ok());
        assert!(report(clean.clone(), absent).verdict().is_err());
        let lost = Findings {
            lost: 1,
            ..clean.clone()
        };
        assert!(report(lost, clean.clone()).verdict().is_err());
        // One duplicate is explained by the one record of unknown outcome, two are not.
        let duplicated = |count| Findings {
            duplicated: count,
            ..clean.clone()
        };
        assert!(report(clean.clone(), duplicated(1)).verdict().is_ok());
        assert!(report(clean.clone(), duplicated(2)).verdict().is_err());
    }
}
