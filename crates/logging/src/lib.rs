//! The rate limit on log lines, the buffer of recent lines and the audit log, shared by the broker and the controller.
//!
//! A failure that repeats must not fill the disk or hide other lines. Each log statement has a quota
//! (`quota`), and a summary reports how many of its lines were suppressed. `debug` and `trace` lines are never
//! limited, because an operator enables them to see every event.

mod audit;
pub mod levels;
mod panics;
mod quota;
mod recent;

use std::fmt::{Debug, Write as _};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::callsite::Identifier;
use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};
use tracing_subscriber::util::SubscriberInitExt as _;

pub use audit::{AuditDestination, AuditLog};
pub use panics::describe_panics;
use quota::{Quotas, Summary};
use recent::RecentLines;
pub use recent::recent_lines;

/// The target of the summaries, which are exempt from the limit.
const SUMMARY_TARGET: &str = "trimaran_logging";
/// The target of the notes about a node's settings. They are written once, at start-up, and are exempt
/// from the limit too.
pub const SETTINGS_TARGET: &str = "trimaran_settings";
/// Interval between checks for windows that have ended.
const SUMMARY_INTERVAL: Duration = Duration::from_secs(1);

/// Adds the summaries' target to `filter`. A filter that names only specific modules would
/// otherwise hide the summaries.
pub fn with_summaries(filter: EnvFilter) -> EnvFilter {
    let directive = format!("{SUMMARY_TARGET}=info").parse();
    filter.add_directive(directive.expect("a target and a level form a directive"))
}

/// Installs `subscriber` for the whole process, behind the rate limit. `observer` sees every event at `info`
/// or above, suppressed or not. From then on, panics are logged and counted.
///
/// # Panics
/// The process already has a subscriber.
pub fn init(subscriber: impl Subscriber + Send + Sync, observer: fn(&Event<'_>)) {
    panics::install_hook();
    let subscriber = subscriber.with(RecentLines);
    let limit = RateLimit::new(observer);
    let reporter = limit.clone();
    let thread = std::thread::Builder::new().name("log-summaries".to_owned());
    let spawned = thread.spawn(move || {
        loop {
            std::thread::sleep(SUMMARY_INTERVAL);
            reporter.write_summaries(Instant::now());
        }
    });
    match spawned {
        Ok(_) => subscriber.with(limit).init(),
        Err(error) => {
            // Without the thread no window would end, and suppressed statements would stay silent.
            subscriber.init();
            tracing::warn!(%error, "cannot start a thread; repeated log lines are not limited");
        }
    }
}

#[derive(Debug, Clone)]
struct RateLimit {
    quotas: Arc<Mutex<Quotas<Identifier>>>,
    observer: fn(&Event<'_>),
}

impl RateLimit {
    fn new(observer: fn(&Event<'_>)) -> Self {
        let quotas = Arc::default();
        Self { quotas, observer }
    }

    /// Ends the windows that are over, and logs each summary at the level of the suppressed lines.
    fn write_summaries(&self, now: Instant) {
        let summaries = self.quotas.lock().end_windows(now);
        for summary in summaries {
            let Summary {
                level,
                suppressed,
                example,
            } = summary;
            macro_rules! log_at {
                ($level:expr) => {
                    tracing::event!(
                        target: SUMMARY_TARGET, $level, suppressed, example,
                        "suppressed repeated log lines"
                    )
                };
            }
            match level {
                Level::ERROR => log_at!(Level::ERROR),
                Level::WARN => log_at!(Level::WARN),
                _ => log_at!(Level::INFO),
            }
        }
    }
}

impl<S: Subscriber> Layer<S> for RateLimit {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let metadata = event.metadata();
        let level = *metadata.level();
        let is_exempt = matches!(metadata.target(), SUMMARY_TARGET | SETTINGS_TARGET);
        if is_exempt || matches!(level, Level::DEBUG | Level::TRACE) {
            return true;
        }
        (self.observer)(event);
        let line = format_fields(event);
        let mut quotas = self.quotas.lock();
        quotas.admit(Instant::now(), metadata.callsite(), level, line)
    }
}

/// The message and the fields of an event, without its timestamp.
fn format_fields(event: &Event<'_>) -> String {
    let mut line = String::new();
    event.record(&mut |field: &Field, value: &dyn Debug| {
        let separator = if line.is_empty() { "" } else { " " };
        // Writing to a string fails only if a value's formatter does; the rest still identifies the line.
        let _ = match field.name() {
            "message" => write!(line, "{separator}{value:?}"),
            name => write!(line, "{separator}{name}={value:?}"),
        };
    });
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Collects the lines that pass the limit.
    #[derive(Clone, Default)]
    struct Output(Arc<Mutex<Vec<(Level, String)>>>);

    impl<S: Subscriber> Layer<S> for Output {
        fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
            let line = (*event.metadata().level(), format_fields(event));
            self.0.lock().push(line);
        }
    }

    #[test]
    fn repeated_warnings_are_summarised_and_debug_lines_are_not() {
        let (limit, output) = (RateLimit::new(|_| {}), Output::default());
        let filter = with_summaries(EnvFilter::new("storage=debug"));
        let subscriber = tracing_subscriber::registry()
            .with(output.clone())
            .with(filter)
            .with(limit.clone());
        tracing::subscriber::with_default(subscriber, || {
            for _ in 0..1_000 {
                tracing::warn!(target: "storage", partition = 7, "cannot write");
                tracing::debug!(target: "storage", "retrying");
                tracing::warn!(target: "disabled", "never counted");
            }
            limit.write_summaries(Instant::now() + quota::WINDOW);
        });
        let lines = output.0.lock();
        let count = |text: &str| lines.iter().filter(|(_, line)| line == text).count();
        assert_eq!(count("cannot write partition=7"), 5);
        assert_eq!(count("retrying"), 1_000);
        let summary =
            r#"suppressed repeated log lines suppressed=995 example="cannot write partition=7""#;
        assert_eq!(lines[1_005..], [(Level::WARN, summary.to_owned())]);
    }
}
