//! [`History`]: decides how long a limit is listed, and when it degrades health.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::{Duration, Instant};

use crate::catalog::{Limit, Scope};

/// How long a limit stays listed. It exceeds the usual intervals of scrapes and health checks.
const LISTED_FOR: Duration = Duration::from_secs(5 * 60);
/// Reports with shorter gaps form one series. Kafka's clients reconnect after at most 10 s by default.
const GAP_MAX: Duration = Duration::from_secs(15);
/// A shorter series is a burst, which clients overcome by retrying.
const PERSISTENT_AFTER: Duration = Duration::from_secs(10);
/// Reports that follow more closely are skipped, so that an overloaded node does not format them all.
const RESOLUTION: Duration = Duration::from_millis(100);
const CAUSE_CHARACTERS_MAX: usize = 500;

/// A limit that was reached recently.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reached {
    /// The limit.
    pub limit: Limit,
    /// The cause of the latest report.
    pub cause: String,
    /// The time since the latest report.
    pub age: Duration,
    /// Whether a resource that clients share has been exhausted for 10 s, and still is.
    pub degrades_health: bool,
}

/// The latest series of reports of each limit.
#[derive(Debug, Default)]
pub(crate) struct History(BTreeMap<Limit, Series>);

#[derive(Debug)]
struct Series {
    first: Instant,
    last: Instant,
    cause: String,
}

impl History {
    pub(crate) fn record(&mut self, limit: Limit, cause: &dyn Display, now: Instant) {
        let first = match self.0.get(&limit) {
            Some(series) if now - series.last < RESOLUTION => return,
            Some(series) if now - series.last <= GAP_MAX => series.first,
            _ => now,
        };
        // A cause may quote a name that a client chose, and is printed on an operator's terminal.
        let cause = cause
            .to_string()
            .chars()
            .filter(|character| !character.is_control())
            .take(CAUSE_CHARACTERS_MAX)
            .collect();
        self.0.insert(
            limit,
            Series {
                first,
                last: now,
                cause,
            },
        );
    }

    pub(crate) fn reached(&self, now: Instant) -> Vec<Reached> {
        let listed = self.0.iter().filter_map(|(limit, series)| {
            let age = now - series.last;
            let persists = age <= GAP_MAX && series.last - series.first >= PERSISTENT_AFTER;
            (age <= LISTED_FOR).then(|| Reached {
                limit: *limit,
                cause: series.cause.clone(),
                age,
                degrades_health: persists && limit.scope() == Scope::Shared,
            })
        });
        listed.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether reports at these seconds degrade health at the second `now`; `None` if unlisted.
    fn degrades(limit: Limit, reports: &[u64], now: u64) -> Option<bool> {
        let start = Instant::now();
        let mut history = History::default();
        for second in reports {
            history.record(limit, &"cause", start + Duration::from_secs(*second));
        }
        let reached = history.reached(start + Duration::from_secs(now)).pop();
        reached.map(|reached| reached.degrades_health)
    }

    #[test]
    fn one_report_of_any_limit_is_a_note_for_five_minutes() {
        for limit in Limit::ALL {
            let states = [0, 300, 301].map(|now| degrades(*limit, &[0], now));
            assert_eq!(states, [Some(false), Some(false), None]);
        }
    }

    #[test]
    fn only_a_shared_resource_that_stays_exhausted_degrades_health() {
        assert_eq!(degrades(Limit::Connections, &[0, 5, 9], 12), Some(false));
        assert_eq!(degrades(Limit::Connections, &[0, 5, 10], 25), Some(true));
        assert_eq!(degrades(Limit::Connections, &[0, 5, 10], 26), Some(false));
        assert_eq!(degrades(Limit::Connections, &[0, 16, 32], 32), Some(false));
        assert_eq!(degrades(Limit::RequestSize, &[0, 5, 10], 10), Some(false));
    }

    #[test]
    fn cause_is_bounded_and_has_no_control_characters() {
        let now = Instant::now();
        let mut history = History::default();
        history.record(Limit::Quota, &"é\n\x1b".repeat(1_000), now);
        assert_eq!(history.reached(now)[0].cause, "é".repeat(500));
    }
}
