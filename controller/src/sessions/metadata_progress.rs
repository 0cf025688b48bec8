//! [`MetadataProgress`]: tracks how far a broker lags behind the metadata log. Pure.

use trimaran_types::{MetadataOffset, MonotonicTime};

/// The maximum stored length of a broker's problem description.
const PROBLEM_BYTES_MAX: usize = 1_000;

/// A broker's metadata progress, according to its heartbeats.
#[derive(Debug, Clone, Default)]
pub(super) struct MetadataProgress {
    /// A log end offset that the broker has not reached yet, and the time at which it was observed.
    awaited: Option<(MetadataOffset, MonotonicTime)>,
    problem: Option<String>,
}

impl MetadataProgress {
    /// Records a heartbeat that has replayed everything before `reached`, while the log ends at
    /// `log_end`.
    pub(super) fn update(
        &mut self,
        reached: MetadataOffset,
        log_end: MetadataOffset,
        problem: Option<&str>,
        now: MonotonicTime,
    ) {
        self.awaited = match self.awaited {
            _ if reached >= log_end => None,
            // The log can grow continuously, so measure how long one particular record has been
            // missing.
            Some((end, since)) if reached < end => Some((end, since)),
            _ => Some((log_end, now)),
        };
        self.problem = problem.map(|problem| {
            let end = problem.floor_char_boundary(PROBLEM_BYTES_MAX);
            problem[..end].to_owned()
        });
    }

    /// Returns a lower bound on how long the broker has been missing a committed record.
    pub(super) fn lag_ms(&self, now: MonotonicTime) -> Option<u64> {
        self.awaited.map(|(_, since)| now.ms_since(since))
    }

    /// Returns the metadata problem that the broker reported, if any.
    pub(super) fn problem(&self) -> Option<&str> {
        self.problem.as_deref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lag_is_the_age_of_the_oldest_known_missing_record() {
        let mut progress = MetadataProgress::default();
        let mut lag_after = |reached, log_end, now| {
            let (reached, log_end) = (MetadataOffset(reached), MetadataOffset(log_end));
            progress.update(reached, log_end, None, MonotonicTime(now));
            progress.lag_ms(MonotonicTime(now))
        };
        assert_eq!(lag_after(7, 7, 0), None);
        assert_eq!(lag_after(7, 9, 100), Some(0));
        assert_eq!(
            lag_after(8, 20, 400),
            Some(300),
            "record 8 is still missing"
        );
        assert_eq!(
            lag_after(9, 30, 500),
            Some(0),
            "the lag resets when the broker makes progress in a growing log"
        );
        assert_eq!(lag_after(30, 30, 600), None);
    }

    #[test]
    fn problem_is_truncated_and_cleared_by_the_next_heartbeat() {
        let mut progress = MetadataProgress::default();
        let (end, now) = (MetadataOffset(1), MonotonicTime(0));
        progress.update(end, end, Some(&"ö".repeat(PROBLEM_BYTES_MAX)), now);
        assert_eq!(progress.problem().map(str::len), Some(PROBLEM_BYTES_MAX));
        progress.update(end, end, None, now);
        assert_eq!(progress.problem(), None);
    }
}
