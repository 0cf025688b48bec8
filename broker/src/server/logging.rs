//! The process log, as human-readable text or as one JSON object per line.

use std::sync::LazyLock;

use tracing::Event;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::{LevelFilter, ParseError};

use crate::ops::status::problems::RecurringLogs;
use crate::server::config::{LogFormat, LoggingConfig};

/// The recurring lines of the process log. The state is global because the log is.
pub(super) static RECURRING_LOGS: LazyLock<RecurringLogs> = LazyLock::new(RecurringLogs::default);

/// Checks that `level` is a level or a filter such as `info,trimaran_broker=debug`.
///
/// # Errors
/// Returns a description of the problem. A bare word that is not a level is rejected, because it
/// would be read as a module name and silence everything else.
pub fn check_level(level: &str) -> Result<(), String> {
    EnvFilter::try_new(level).map_err(|error| error.to_string())?;
    let directives = level.split(',').map(str::trim);
    for word in directives.filter(|part| !part.contains(['=', '['])) {
        if word.parse::<LevelFilter>().is_err() {
            return Err(format!(
                "'{word}' is not a level: expected error, warn, info, debug, trace or off, or a filter \
                 such as info,trimaran_broker=debug"
            ));
        }
    }
    Ok(())
}

/// Extends a filter so that its `trimaran_broker` directives also apply to the data plane, which is
/// a separate crate but part of the broker.
fn with_data_plane(level: &str) -> String {
    let parts = level.split(',');
    let broker_directives = parts.filter(|part| part.trim_start().starts_with("trimaran_broker"));
    let data_plane_directives = broker_directives.map(|part| {
        format!(
            ",{}",
            part.replace("trimaran_broker", "trimaran_data_plane")
        )
    });
    format!("{level}{}", data_plane_directives.collect::<String>())
}

/// Starts logging to standard error. Call it only once per process.
///
/// # Errors
/// Fails if the level is not a valid filter.
pub fn start(config: &LoggingConfig) -> Result<(), ParseError> {
    let filter = EnvFilter::try_new(with_data_plane(&config.level))?;
    let lines = tracing_subscriber::fmt()
        .with_env_filter(trimaran_logging::with_summaries(filter))
        .with_writer(std::io::stderr);
    let observer = |event: &Event<'_>| RECURRING_LOGS.observe(event);
    match config.format {
        LogFormat::Text => trimaran_logging::init(lines.with_ansi(false).finish(), observer),
        LogFormat::Json => {
            trimaran_logging::init(lines.json().flatten_event(true).finish(), observer)
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broker_directives_also_apply_to_the_data_plane() {
        assert_eq!(with_data_plane("info"), "info");
        assert_eq!(
            with_data_plane(
                "warn,trimaran_broker=debug,trimaran_broker::partition=trace,hyper=off"
            ),
            "warn,trimaran_broker=debug,trimaran_broker::partition=trace,hyper=off,\
             trimaran_data_plane=debug,trimaran_data_plane::partition=trace"
        );
    }
}
