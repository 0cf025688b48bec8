//! The process's interface to the operating system: stop signals, the limit on open files and the
//! available memory.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;
use trimaran_config::{Deployment, Resources};

use super::Fatal;

/// Receives the signals that request a clean shutdown.
#[derive(Debug)]
pub(super) enum StopSignals {
    Process {
        terminate: Signal,
        interrupt: Signal,
    },
    /// Cancelling the token counts as one signal. The token is `None` once that was received.
    Embedded(Option<CancellationToken>),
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
        Ok(Self::Process {
            terminate: on(SignalKind::terminate())?,
            interrupt: on(SignalKind::interrupt())?,
        })
    }

    /// Waits for the next signal and returns its name.
    pub(super) async fn next(&mut self) -> &'static str {
        match self {
            Self::Process {
                terminate,
                interrupt,
            } => tokio::select! {
                _ = terminate.recv() => "SIGTERM",
                _ = interrupt.recv() => "SIGINT",
            },
            Self::Embedded(Some(stop)) => {
                stop.cancelled().await;
                *self = Self::Embedded(None);
                "stop request"
            }
            Self::Embedded(None) => std::future::pending().await,
        }
    }
}

/// The descriptors needed besides those of connections: active logs, open indexes, inter-node
/// streams and a reserve.
const OTHER_FILES: u64 = 4_096;

/// Raises the soft limit to the hard limit. Logs a warning if that is too low for `connections_max`
/// connections, because logs cannot roll when descriptors run out.
pub(super) fn raise_open_file_limit(connections_max: usize) {
    let before = getrlimit(Resource::Nofile);
    // macOS has no hard limit, but may reject a soft limit above its `OPEN_MAX`.
    let portable_max = before.current.map(|current| current.max(10_240));
    let raised = Rlimit {
        current: before.maximum.or(portable_max),
        maximum: before.maximum,
    };
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        tracing::warn!(%error, "cannot raise the limit on open files");
    }
    let limit = getrlimit(Resource::Nofile).current;
    let needed = required_descriptors(connections_max);
    // `None` means unlimited.
    if limit.is_some_and(|limit| limit < needed) {
        tracing::warn!(
            limit,
            needed,
            "the limit on open files is low, so connections may exhaust the file descriptors \
             needed for logs; raise it ({}) or lower max.connections",
            Deployment::detect().open_files_setting()
        );
    }
}

fn required_descriptors(connections_max: usize) -> u64 {
    u64::try_from(connections_max)
        .unwrap_or(u64::MAX)
        .saturating_add(OTHER_FILES)
}

/// Returns the machine's total memory, or the container's limit if that is lower. Returns `None` if
/// neither can be determined.
pub(super) fn available_memory_bytes() -> Option<u64> {
    Resources::detect().memory_bytes
}

/// Logs the limits from which the defaults of memory budgets and thread counts are derived.
pub(super) fn log_resources(resources: Resources) {
    tracing::info!(
        memory_mib = resources.memory_bytes.map(|bytes| bytes >> 20),
        processors = resources.processors,
        open_files = resources.open_files,
        "detected the limits of the machine or container"
    );
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn cancellation_is_one_signal_so_that_the_shutdown_is_not_cut_short() {
        let stop = CancellationToken::new();
        let mut signals = StopSignals::Embedded(Some(stop.clone()));
        assert_eq!(signals.next().now_or_never(), None);
        stop.cancel();
        assert_eq!(signals.next().now_or_never(), Some("stop request"));
        assert_eq!(signals.next().now_or_never(), None);
    }

    #[test]
    fn soft_limit_is_raised_to_the_hard_limit() {
        raise_open_file_limit(1);
        let limit = getrlimit(Resource::Nofile);
        assert_eq!(limit.current, limit.maximum);
        assert_eq!(required_descriptors(4_096), 8_192);
        assert_eq!(required_descriptors(usize::MAX), u64::MAX);
    }
}
