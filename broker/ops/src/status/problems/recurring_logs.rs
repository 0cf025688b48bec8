//! Reports warnings and errors that the broker keeps logging.
//!
//! This covers the failures that a background task retries without keeping state, such as retention that
//! cannot delete a segment or a checkpoint that cannot be written. A recurring error degrades the broker's
//! health. A recurring warning is only a note, because clients can cause warnings.
//!
//! Bounds: one entry for each log statement in the program.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::field::{Field, Visit};
use tracing::{Event, Level};
use trimaran_api::problems::{Problem, Severity, kinds};

/// Lines of one statement within this time count as one occurrence, such as one line for each partition.
const BURST: Duration = Duration::from_secs(1);
/// A line is reported from its third occurrence, if the first was at least this long ago.
const SPAN_MIN: Duration = Duration::from_secs(15);
/// A longer gap begins a new series. Retention, the slowest task that retries, runs every five minutes.
const GAP_MAX: Duration = Duration::from_secs(11 * 60);
/// A line stays reported for twice its interval, and at least for this long.
const HOLD_MIN: Duration = Duration::from_secs(10);
/// Maximum stored size of a message, and separately of its fields, in bytes.
const TEXT_BYTES_MAX: usize = 500;

/// Warnings with this log target mean that clients cannot connect, so they count as errors.
const ACCEPT_TARGET: &str = "trimaran_transport::accept";

/// Tracks the warnings and errors of one broker. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct RecurringLogs {
    /// The series of each log statement, by the name that `tracing` derives from its file and line.
    series: Arc<Mutex<BTreeMap<&'static str, (Series, Line)>>>,
}

/// The times at which one log statement occurred.
#[derive(Debug, Clone, Copy)]
struct Series {
    first: Instant,
    last: Instant,
    /// The last two gaps between occurrences, the latest first.
    gaps: [Option<Duration>; 2],
}

impl Series {
    const fn starting(now: Instant) -> Self {
        Self {
            first: now,
            last: now,
            gaps: [None; 2],
        }
    }

    /// The series after another occurrence; `None` if that belongs to the previous burst.
    fn continued(self, now: Instant) -> Option<Self> {
        let gap = now.saturating_duration_since(self.last);
        if gap < BURST {
            return None;
        }
        if gap > self.hold().unwrap_or(GAP_MAX) {
            return Some(Self::starting(now));
        }
        Some(Self {
            first: self.first,
            last: now,
            gaps: [Some(gap), self.gaps[0]],
        })
    }

    /// How long after its last occurrence the series ends; `None` before its interval is known.
    fn hold(&self) -> Option<Duration> {
        let interval = self.gaps[0]?.min(self.gaps[1]?);
        Some((interval * 2).clamp(HOLD_MIN, GAP_MAX))
    }

    fn is_recurring(&self, now: Instant) -> bool {
        let silence = now.saturating_duration_since(self.last);
        self.last - self.first >= SPAN_MIN && self.hold().is_some_and(|hold| silence <= hold)
    }
}

/// The latest occurrence of a log statement.
#[derive(Debug)]
struct Line {
    severity: Severity,
    message: String,
    fields: String,
}

impl Line {
    fn of(event: &Event<'_>) -> Self {
        let metadata = event.metadata();
        let is_error = *metadata.level() == Level::ERROR || metadata.target() == ACCEPT_TARGET;
        let mut line = Self {
            severity: if is_error {
                Severity::Degraded
            } else {
                Severity::Note
            },
            message: String::new(),
            fields: String::new(),
        };
        event.record(&mut line);
        for text in [&mut line.message, &mut line.fields] {
            text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
        }
        line
    }
}

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        // Writing to a string cannot fail.
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.fields, " {name}={value:?}"),
        };
    }
}

impl RecurringLogs {
    /// Counts a log event. The subscriber calls this before it applies the rate limit.
    pub fn observe(&self, event: &Event<'_>) {
        if !matches!(*event.metadata().level(), Level::ERROR | Level::WARN) {
            return;
        }
        let (name, now) = (event.metadata().name(), Instant::now());
        let previous = self.series.lock().get(name).map(|(series, _)| *series);
        let series = previous.map_or(Some(Series::starting(now)), |it| it.continued(now));
        if let Some(series) = series {
            // Formatting a field may log, so it happens outside the lock.
            let line = Line::of(event);
            self.series.lock().insert(name, (series, line));
        }
    }

    pub(super) fn problems(&self) -> Vec<Problem> {
        let now = Instant::now();
        let all = self.series.lock();
        let recurring = all.values().filter(|(series, _)| series.is_recurring(now));
        let problems = recurring.map(|(series, line)| Problem {
            kind: kinds::RECURRING_LOG_LINE.to_owned(),
            severity: line.severity,
            summary: format!(
                "logged repeatedly for {} s: {}",
                (now - series.first).as_secs(),
                line.message
            ),
            cause: match line.fields.trim_start() {
                "" => line.message.clone(),
                fields => fields.to_owned(),
            },
            remedy:
                "remove the cause; the broker's log has the details, and the report ends when the \
                     message stops"
                    .to_owned(),
            partitions: 0,
        });
        problems.collect()
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};

    use super::*;

    /// Whether a line that occurred at these seconds is reported at the second `now`.
    fn is_reported(occurrences: &[u64], now: u64) -> bool {
        let start = Instant::now();
        let at = |seconds: u64| start + Duration::from_secs(seconds);
        let mut series = Series::starting(at(occurrences[0]));
        for seconds in &occurrences[1..] {
            series = series.continued(at(*seconds)).unwrap_or(series);
        }
        series.is_recurring(at(now))
    }

    #[test]
    fn a_line_is_reported_while_it_recurs_at_its_own_interval() {
        assert!(is_reported(&[0, 5, 10, 15], 25));
        assert!(!is_reported(&[0, 5, 10, 15], 26));
        assert!(is_reported(&[0, 300, 600], 900));
        assert!(!is_reported(&[0, 300, 600], 1_201));
    }

    #[test]
    fn bursts_and_unrelated_occurrences_are_not_reported() {
        assert!(!is_reported(&[0, 0, 0, 20, 20], 20));
        assert!(!is_reported(&[0, 1, 2, 3], 3));
        assert!(!is_reported(&[0, 5, 10, 15, 100], 100));
        assert!(!is_reported(&[0, 1_000, 2_000], 2_000));
    }

    #[test]
    fn the_message_and_fields_of_errors_are_stored_and_info_lines_are_ignored() {
        struct Observer(RecurringLogs);
        impl<S: tracing::Subscriber> Layer<S> for Observer {
            fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
                self.0.observe(event);
            }
        }
        let logs = RecurringLogs::default();
        let subscriber = tracing_subscriber::registry().with(Observer(logs.clone()));
        tracing::subscriber::with_default(subscriber, || {
            tracing::error!(error = %"denied", "cannot write the test file");
            tracing::info!("wrote the test file");
        });
        let all = logs.series.lock();
        let lines = all.values().map(|(_, line)| line);
        let lines: Vec<_> = lines
            .map(|line| (line.severity, line.message.as_str(), line.fields.as_str()))
            .collect();
        assert_eq!(
            lines,
            [(
                Severity::Degraded,
                "cannot write the test file",
                " error=denied"
            )]
        );
    }
}
