//! Handling of SIGTERM and SIGINT.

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
