//! The process's log: text for people, or one JSON object a line.

use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::{LevelFilter, ParseError};

use crate::config::{LogFormat, LoggingConfig};

/// Whether `level` can be used: a level, or such a filter as `info,trimaran_broker=debug`.
///
/// # Errors
/// What is wrong with it. A bare word that is no level would be taken for the name of a module and
/// silence the rest.
pub fn check_level(level: &str) -> Result<(), String> {
    EnvFilter::try_new(level).map_err(|error| error.to_string())?;
    let bare = level.split(',').map(str::trim);
    for word in bare.filter(|part| !part.contains(['=', '['])) {
        if word.parse::<LevelFilter>().is_err() {
            return Err(format!(
                "'{word}' is not a level: expected error, warn, info, debug, trace or off, or a filter \
                 such as info,trimaran_broker=debug"
            ));
        }
    }
    Ok(())
}

/// The same filter, in which `trimaran_broker` means the data plane, too: a crate of its own, and yet a part
/// of the broker.
fn with_data_plane(level: &str) -> String {
    let parts = level.split(',');
    let own = parts.filter(|part| part.trim_start().starts_with("trimaran_broker"));
    let meant = own.map(|part| {
        format!(
            ",{}",
            part.replace("trimaran_broker", "trimaran_data_plane")
        )
    });
    format!("{level}{}", meant.collect::<String>())
}

/// Starts logging to standard error; counts once in a process.
///
/// # Errors
/// The level is no filter.
pub fn start(config: &LoggingConfig) -> Result<(), ParseError> {
    let filter = EnvFilter::try_new(with_data_plane(&config.level))?;
    let lines = tracing_subscriber::fmt()
        .with_env_filter(trimaran_logging::with_summaries(filter))
        .with_writer(std::io::stderr);
    let observer = crate::problems::observe_log_event;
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
    fn the_data_plane_is_logged_as_the_rest_of_the_broker() {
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
