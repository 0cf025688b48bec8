//! [`Steps`]: breaks a failover down into phases, using the timestamps in the node logs.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use trimaran_tests::cluster::{Cluster, NodeName};

use super::report::Report;
use super::statistics::{median, ms};

const DAY_US: u64 = 24 * 60 * 60 * 1_000_000;

/// What is looked for in the logs, in the order in which it happens.
const LOG_MARKERS: [(&str, &str); 3] = [
    ("process has ended", "until a controller has seen it"),
    ("fenced a broker", "until that is committed"),
    ("leading partition=failover-0", "until another broker leads"),
];

/// The time to reach each phase, per kill.
#[derive(Debug, Default)]
pub(super) struct Steps {
    times: [Vec<f64>; LOG_MARKERS.len()],
}

impl Steps {
    /// Records the phases that the nodes logged after `killed`.
    pub(super) fn record_from_logs(&mut self, cluster: &Cluster, killed: SystemTime) {
        let since = killed.duration_since(UNIX_EPOCH).unwrap_or_default();
        let since = u64::try_from(since.as_micros()).unwrap_or(0) % DAY_US;
        let names: Vec<NodeName> = cluster.names();
        let logs = names.into_iter().filter_map(|name| cluster.node(name).ok());
        let logs: Vec<String> = logs.map(|node| node.log()).collect();
        for ((sign, _), times) in LOG_MARKERS.iter().zip(&mut self.times) {
            let lines = logs.iter().flat_map(|log| log.lines().rev().take(10_000));
            let seen = lines.filter(|line| line.contains(sign));
            let seen = seen.filter_map(time_of_day);
            let after = seen.map(|at| (at + DAY_US - since) % DAY_US);
            // Lines from before the kill wrap around to almost a full day, so skip them.
            if let Some(first) = after.filter(|after| *after < DAY_US / 2).min() {
                times.push(ms(Duration::from_micros(first)));
            }
        }
    }

    pub(super) fn add_to_report(&self, part: &'static str, report: &mut Report) {
        for ((_, what), times) in LOG_MARKERS.iter().zip(&self.times) {
            if !times.is_empty() {
                report.add(part, format!("  of which {what}, p50"), median(times), "ms");
            }
        }
    }
}

/// Microseconds since midnight, of a line that begins with its time.
fn time_of_day(line: &str) -> Option<u64> {
    let (_, time) = line.split_once('T')?;
    let (time, _) = time.split_once('Z')?;
    let (clock, fraction) = time.split_once('.')?;
    let mut seconds = 0;
    for part in clock.split(':') {
        seconds = seconds * 60 + part.parse::<u64>().ok()?;
    }
    Some(seconds * 1_000_000 + fraction.get(..6)?.parse::<u64>().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_begins_with_its_time() {
        let line = "2026-12-23T01:02:03.000456Z  INFO a word with a T";
        assert_eq!(time_of_day(line), Some(3_723_000_456));
        assert_eq!(time_of_day("=== starts ==="), None);
    }
}
