//! The process's interface to the operating system: stop signals, the limit on open files and the
//! available memory.

use std::fs;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::Fatal;

/// Receives the signals that request a clean shutdown.
#[derive(Debug)]
pub(super) struct StopSignals {
    terminate: Signal,
    interrupt: Signal,
}

impl StopSignals {
    /// Installs the handlers. From then on these signals no longer terminate the process directly.
    pub(super) fn listen() -> Result<Self, Fatal> {
        let on = |kind| {
            signal(kind).map_err(|cause| Fatal::System {
                what: "a signal handler",
                cause,
            })
        };
        Ok(Self {
            terminate: on(SignalKind::terminate())?,
            interrupt: on(SignalKind::interrupt())?,
        })
    }

    /// Waits for the next signal and returns its name.
    pub(super) async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "SIGINT",
        }
    }
}

/// The descriptors needed besides those of connections: active logs, open indexes, inter-node
/// streams and a reserve.
const OTHER_FILES: u64 = 4_096;

/// Raises the soft limit to the hard limit. Logs a warning if that is too low for `connections_max`
/// connections on each client listener, because logs cannot roll when descriptors run out.
pub(super) fn raise_open_file_limit(connections_max: usize, client_listeners: usize) {
    let before = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: before.maximum,
        maximum: before.maximum,
    };
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        tracing::warn!(%error, "cannot raise the limit on open files");
    }
    let limit = getrlimit(Resource::Nofile).current;
    let needed = required_descriptors(connections_max, client_listeners);
    // `None` means unlimited.
    if limit.is_some_and(|limit| limit < needed) {
        tracing::warn!(
            limit,
            needed,
            "the limit on open files is low, so connections may exhaust the file descriptors \
             needed for logs; raise it (ulimit -n, LimitNOFILE) or lower max.connections"
        );
    }
}

fn required_descriptors(connections_max: usize, client_listeners: usize) -> u64 {
    u64::try_from(connections_max.saturating_mul(client_listeners))
        .unwrap_or(u64::MAX)
        .saturating_add(OTHER_FILES)
}

const MEMINFO_PATH: &str = "/proc/meminfo";
const CGROUP_LIMIT_PATH: &str = "/sys/fs/cgroup/memory.max";

/// Returns the machine's total memory, or the container's limit if that is lower. Returns `None` if
/// neither can be determined.
pub(super) fn available_memory_bytes() -> Option<u64> {
    let read = |path| fs::read_to_string(path).unwrap_or_default();
    parse_memory_limit(&read(MEMINFO_PATH), &read(CGROUP_LIMIT_PATH))
}

fn parse_memory_limit(machine: &str, container: &str) -> Option<u64> {
    let total = machine
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:"))
        .and_then(|rest| rest.trim().strip_suffix("kB")?.trim().parse::<u64>().ok())
        .and_then(|kib| kib.checked_mul(1024));
    // The container has no limit if the file is missing or contains `max`.
    let limit = container.trim().parse().ok();
    total.into_iter().chain(limit).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn soft_limit_is_raised_to_the_hard_limit() {
        raise_open_file_limit(1, 2);
        let limit = getrlimit(Resource::Nofile);
        assert_eq!(limit.current, limit.maximum);
        assert_eq!(required_descriptors(4_096, 2), 12_288);
        assert_eq!(required_descriptors(usize::MAX, 2), u64::MAX);
    }

    #[test]
    fn limit_is_the_lower_of_machine_memory_and_cgroup_limit() {
        let machine = "MemFree:  5 kB\nMemTotal:       24682496 kB\n";
        assert_eq!(parse_memory_limit(machine, ""), Some(24_682_496 * 1024));
        assert_eq!(parse_memory_limit("MemTotal: 4 kB", "max\n"), Some(4096));
        assert_eq!(
            parse_memory_limit(machine, "2147483648\n"),
            Some(2_147_483_648)
        );
        assert_eq!(parse_memory_limit("MemTotal: many", ""), None);
    }
}
