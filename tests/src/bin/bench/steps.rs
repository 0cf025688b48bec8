//! [`Steps`]: breaks a failover down into phases, using the timestamps in the node logs.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use trimaran_tests::cluster::{Cluster, NodeName};

use super::report::Report;
use super::statistics::{median, ms};

const DAY_US: u64 = 24 * 60 * 60 * 1_000_000;

/// The log fragment and report label of each failover phase, in chronological order.
const LOG_MARKERS: [(&str, &str); 3] = [
    ("process has ended", "until a controller detects the exit"),
    ("fenced a broker", "until the fencing is committed"),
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
        for ((marker, _), times) in LOG_MARKERS.iter().zip(&mut self.times) {
            let lines = logs.iter().flat_map(|log| log.lines().rev().take(10_000));
            let matches = lines.filter(|line| line.contains(marker));
            let matches = matches.filter_map(time_of_day);
            let delay_us = matches.map(|timestamp_us| (timestamp_us + DAY_US - since) % DAY_US);
            // Lines from before the kill wrap around to almost a full day, so skip them.
            if let Some(first) = delay_us.filter(|delay_us| *delay_us < DAY_US / 2).min() {
                times.push(ms(Duration::from_micros(first)));
            }
        }
    }

    pub(super) fn add_to_report(&self, part: &'static str, report: &mut Report) {
        for ((_, label), times) in LOG_MARKERS.iter().zip(&self.times) {
            if !times.is_empty() {
                report.add(
                    part,
                    format!("  of which {label}, p50"),
                    median(times),
                    "ms",
                );
            }
        }
    }
}

/// Parses the timestamp at the start of a log line as microseconds since midnight.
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
    fn time_of_day_parses_leading_timestamp() {
        let line = "2026-12-23T01:02:03.000456Z  INFO a word with a T";
        assert_eq!(time_of_day(line), Some(3_723_000_456));
        assert_eq!(time_of_day("=== starts ==="), None);
    }
}
