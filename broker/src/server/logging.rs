//! The process log, as human-readable text or as one JSON object per line.

use std::sync::LazyLock;

use tracing::Event;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::{LevelFilter, ParseError};
use trimaran_broker_ops::status::problems::RecurringLogs;
use trimaran_logging::levels;

use crate::server::config::{LogFormat, LoggingConfig};

/// The recurring lines of the process log. The state is global because the log is.
pub(super) static RECURRING_LOGS: LazyLock<RecurringLogs> = LazyLock::new(RecurringLogs::default);

/// The prefix of a directive, and the target to which it also applies. The first match counts.
const TARGETS: &[(&str, &str)] = &[
    ("trimaran_broker::cluster", "trimaran_broker_cluster"),
    (
        "trimaran_broker::coordinators",
        "trimaran_broker_coordinators",
    ),
    ("trimaran_broker::ops", "trimaran_broker_ops"),
    ("trimaran_broker::kafka", "trimaran_broker_kafka"),
    ("trimaran_broker::rest", "trimaran_broker_rest"),
    ("trimaran_broker::peer", "trimaran_broker_cluster::peer"),
    (
        "trimaran_broker::inter_node",
        "trimaran_broker_rest::inter_node",
    ),
    ("trimaran_broker", "trimaran_data_plane"),
];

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

/// Extends a filter to the crates of the broker. Directives for `trimaran_broker` also apply to the data
/// plane, and one for a layer, such as `trimaran_broker::kafka`, applies to that layer's crate.
fn with_broker_crates(level: &str) -> String {
    let mut filter = level.to_owned();
    for directive in level.split(',') {
        let translate = |(prefix, target): &(&str, &str)| {
            Some(format!(
                ",{target}{}",
                directive.trim_start().strip_prefix(prefix)?
            ))
        };
        filter.extend(TARGETS.iter().find_map(translate));
    }
    filter
}

/// Starts logging to standard error. Call it only once per process.
///
/// # Errors
/// Fails if the level is not a valid filter.
pub fn start(config: &LoggingConfig) -> Result<(), ParseError> {
    let directives = with_broker_crates(&config.level);
    let filter = EnvFilter::try_new(&directives)?;
    let lines = tracing_subscriber::fmt()
        .with_env_filter(trimaran_logging::with_summaries(filter))
        .with_writer(std::io::stderr);
    let observer = |event: &Event<'_>| RECURRING_LOGS.observe(event);
    match config.format {
        LogFormat::Text => {
            let lines = lines.with_ansi(false).with_filter_reloading();
            levels::install(&directives, lines.reload_handle());
            trimaran_logging::init(lines.finish(), observer);
        }
        LogFormat::Json => {
            let lines = lines.json().flatten_event(true).with_filter_reloading();
            levels::install(&directives, lines.reload_handle());
            trimaran_logging::init(lines.finish(), observer);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broker_directives_also_apply_to_the_data_plane() {
        assert_eq!(with_broker_crates("info"), "info");
        assert_eq!(
            with_broker_crates(
                "warn,trimaran_broker=debug,trimaran_broker::partition=trace,hyper=off"
            ),
            "warn,trimaran_broker=debug,trimaran_broker::partition=trace,hyper=off,\
             trimaran_data_plane=debug,trimaran_data_plane::partition=trace"
        );
    }

    #[test]
    fn directives_for_a_layer_apply_to_its_crate() {
        let filter =
            with_broker_crates("warn,trimaran_broker=info,trimaran_broker::kafka::login=debug");
        let targets: tracing_subscriber::filter::Targets = filter.parse().unwrap();
        assert!(targets.would_enable("trimaran_broker_kafka::login", &tracing::Level::DEBUG));
        assert!(!targets.would_enable("trimaran_broker_ops", &tracing::Level::DEBUG));
        assert!(targets.would_enable("trimaran_broker_ops", &tracing::Level::INFO));
    }
}
