//! Changes the log levels of this process while it runs. Names and rules follow Kafka's broker
//! loggers (KIP-412).

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tracing_subscriber::{EnvFilter, reload};

use crate::with_summaries;

/// The logger whose level applies to those without their own.
pub const ROOT: &str = "root";

const LEVELS: [&str; 6] = ["TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"];

/// The crates that log. Their modules are loggers too, but are listed only once they have a level.
const LOGGERS: [&str; 13] = [
    ROOT,
    "openraft",
    "trimaran_broker",
    "trimaran_broker_cluster",
    "trimaran_broker_coordinators",
    "trimaran_broker_kafka",
    "trimaran_broker_ops",
    "trimaran_broker_rest",
    "trimaran_commit_log",
    "trimaran_controller",
    "trimaran_data_plane",
    "trimaran_raft_store",
    "trimaran_transport",
];
const NAME_BYTES_MAX: usize = 200;
const OVERRIDES_MAX: usize = 1_000;

type Reload = Box<dyn Fn(EnvFilter) + Send>;

struct State {
    configured: String,
    overrides: BTreeMap<String, String>,
    reload: Option<Reload>,
}

/// The subscriber is global, so its levels are too.
static STATE: Mutex<State> = Mutex::new(State {
    configured: String::new(),
    overrides: BTreeMap::new(),
    reload: None,
});

/// Connects the levels to the process's subscriber, whose filter was built from the directives in
/// `configured`.
pub fn install<S: 'static>(configured: &str, handle: reload::Handle<EnvFilter, S>) {
    let mut state = STATE.lock();
    state.configured = configured.to_owned();
    // A reload fails only if the subscriber is gone.
    state.reload = Some(Box::new(move |filter| drop(handle.reload(filter))));
}

/// Returns the level of each logger.
pub fn current() -> BTreeMap<String, String> {
    STATE.lock().levels()
}

/// Sets the levels of loggers, or with `None` restores their configured levels.
///
/// # Errors
/// Changes nothing if a logger or a level is unknown, and returns a message that says so.
pub fn change(
    changes: &BTreeMap<String, Option<String>>,
    validate_only: bool,
) -> Result<(), String> {
    let mut state = STATE.lock();
    let overrides = state.overrides_after(changes)?;
    if !validate_only {
        state.overrides = overrides;
        if let Some(reload) = &state.reload {
            reload(with_summaries(EnvFilter::new(state.directives())));
        }
        tracing::info!(target: crate::SUMMARY_TARGET, ?changes, "changed the log levels");
    }
    Ok(())
}

impl State {
    fn overrides_after(
        &self,
        changes: &BTreeMap<String, Option<String>>,
    ) -> Result<BTreeMap<String, String>, String> {
        let mut overrides = self.overrides.clone();
        for (name, level) in changes {
            if !is_logger(name) {
                return Err(format!(
                    "logger '{name:.64}' does not exist; expected one of these, or a module of \
                     one: {}",
                    LOGGERS.join(", ")
                ));
            }
            match level {
                Some(level) if !LEVELS.contains(&level.as_str()) => {
                    return Err(format!(
                        "'{level:.64}' is not a log level; expected {}",
                        LEVELS.join(", ")
                    ));
                }
                Some(level) => overrides.insert(name.clone(), level.clone()),
                None => overrides.remove(name),
            };
        }
        if overrides.len() > OVERRIDES_MAX {
            return Err(format!(
                "at most {OVERRIDES_MAX} loggers can have their own level"
            ));
        }
        Ok(overrides)
    }

    /// A later directive replaces an earlier one with the same target.
    fn directives(&self) -> String {
        let overrides = self.overrides.iter().map(|(name, level)| {
            let level = if level == "FATAL" { "OFF" } else { level };
            if name == ROOT {
                format!(",{level}")
            } else {
                format!(",{name}={level}")
            }
        });
        self.configured.clone() + &overrides.collect::<String>()
    }

    fn levels(&self) -> BTreeMap<String, String> {
        let directives = self.directives();
        let level_of = |name: &str| {
            let pairs = directives
                .split(',')
                .map(str::trim)
                .filter(|it| !it.is_empty())
                .map(|it| it.rsplit_once('=').unwrap_or(("", it)));
            let closest = pairs
                .filter(|(target, _)| name.starts_with(target))
                .max_by_key(|(target, _)| target.len());
            closest
                .map_or("OFF", |(_, level)| level)
                .to_uppercase()
                .replace("OFF", "FATAL")
        };
        let names = LOGGERS
            .into_iter()
            .chain(self.overrides.keys().map(String::as_str));
        names
            .map(|name| (name.to_owned(), level_of(name)))
            .collect()
    }
}

fn is_logger(name: &str) -> bool {
    let mut parts = name.split("::");
    name.len() <= NAME_BYTES_MAX
        && parts.next().is_some_and(|it| LOGGERS.contains(&it))
        && parts.all(|it| {
            !it.is_empty()
                && it
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logger_has_the_level_of_its_closest_directive() {
        let mut state = State {
            configured: "info,openraft=warn".to_owned(),
            overrides: BTreeMap::new(),
            reload: None,
        };
        let set = |name: &str, level: &str| [(name.to_owned(), Some(level.to_owned()))].into();
        for (name, level) in [(ROOT, "DEBUG"), ("trimaran_broker", "FATAL")] {
            state.overrides = state.overrides_after(&set(name, level)).unwrap();
        }
        let levels = state.levels();
        assert_eq!(
            [
                ROOT,
                "openraft",
                "trimaran_transport",
                "trimaran_broker_ops"
            ]
            .map(|it| &levels[it]),
            ["DEBUG", "WARN", "DEBUG", "FATAL"]
        );
        for (name, level) in [
            ("kafka.server", "INFO"),
            ("openraft::a=b,c", "INFO"),
            (ROOT, "LOUD"),
        ] {
            assert!(state.overrides_after(&set(name, level)).is_err(), "{name}");
        }
    }
}
