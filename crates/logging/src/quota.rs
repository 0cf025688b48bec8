//! [`Quotas`]: how many lines each log statement may write in a window. The caller supplies the time.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, Hash};
use std::time::{Duration, Instant};

use tracing::Level;

/// A statement's window starts with its first line and lasts this long.
pub(crate) const WINDOW: Duration = Duration::from_secs(10);
/// Lines per window that have the same message and the same field values.
const IDENTICAL_LINES_MAX: u32 = 5;
/// Warnings or errors per statement and window, whatever their field values.
const PROBLEM_LINES_MAX: u32 = 100;
/// Maximum `info` lines per statement and window. At start-up, a broker writes one such line for
/// each partition.
const INFO_LINES_MAX: u32 = 2_000;

/// A summary of one log statement's suppressed lines in one window.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Summary {
    pub(crate) level: Level,
    pub(crate) suppressed: u64,
    /// The last suppressed line.
    pub(crate) example: String,
}

#[derive(Debug)]
struct Window {
    started_at: Instant,
    written: u32,
    /// How often each line was written, by its hash. It has at most `written` entries.
    written_by_line: HashMap<u64, u32>,
    summary: Option<Summary>,
}

/// The open windows, at most one for each log statement in the program.
#[derive(Debug)]
pub(crate) struct Quotas<Statement>(HashMap<Statement, Window>);

impl<Statement> Default for Quotas<Statement> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

impl<Statement: Eq + Hash> Quotas<Statement> {
    /// Counts a line and returns whether to write it.
    pub(crate) fn admit(
        &mut self,
        now: Instant,
        statement: Statement,
        level: Level,
        line: String,
    ) -> bool {
        let hash = self.0.hasher().hash_one(&line);
        let window = self.0.entry(statement).or_insert_with(|| Window {
            started_at: now,
            written: 0,
            written_by_line: HashMap::new(),
            summary: None,
        });
        let lines_max = match level {
            Level::ERROR | Level::WARN => PROBLEM_LINES_MAX,
            _ => INFO_LINES_MAX,
        };
        if window.written < lines_max {
            let identical = window.written_by_line.entry(hash).or_default();
            if *identical < IDENTICAL_LINES_MAX {
                *identical += 1;
                window.written += 1;
                return true;
            }
        }
        let earlier = window.summary.as_ref().map_or(0, |it| it.suppressed);
        window.summary = Some(Summary {
            level,
            suppressed: earlier + 1,
            example: line,
        });
        false
    }

    /// Renews the quota of each statement whose window is over, and returns the summaries of the
    /// lines suppressed in those windows.
    pub(crate) fn end_windows(&mut self, now: Instant) -> Vec<Summary> {
        let ended = self
            .0
            .extract_if(|_, window| now >= window.started_at + WINDOW);
        ended.filter_map(|(_, window)| window.summary).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identical_lines_do_not_suppress_other_lines_and_resume_in_the_next_window() {
        let (mut quotas, start) = (Quotas::default(), Instant::now());
        let mut admit =
            |statement, line: &str| quotas.admit(start, statement, Level::WARN, line.to_owned());
        assert_eq!((0..500).filter(|_| admit(1, "partition=0")).count(), 5);
        assert!(admit(1, "partition=1"));
        assert!(admit(2, "partition=0"));
        assert_eq!(quotas.end_windows(start + WINDOW / 2), []);
        let summary = Summary {
            level: Level::WARN,
            suppressed: 495,
            example: "partition=0".to_owned(),
        };
        assert_eq!(quotas.end_windows(start + WINDOW), [summary]);
        assert!(quotas.admit(start + WINDOW, 1, Level::WARN, "partition=0".to_owned()));
    }

    #[test]
    fn lines_with_changing_values_are_limited_by_their_statement() {
        for (level, expected) in [
            (Level::ERROR, 100),
            (Level::WARN, 100),
            (Level::INFO, 2_000),
        ] {
            let (mut quotas, start) = (Quotas::default(), Instant::now());
            let written = (0..3_000).filter(|port| quotas.admit(start, 1, level, port.to_string()));
            assert_eq!(written.count() as u64, expected);
            let summaries = quotas.end_windows(start + WINDOW);
            assert_eq!(summaries[0].suppressed, 3_000 - expected);
        }
    }
}
