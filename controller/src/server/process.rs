//! [`run`]: runs a controller process and returns its exit status.

use std::process::ExitCode;

use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use super::embedded::{Environment, serve_embedded};
use crate::bootstrap::Storage;
use crate::config::ControllerConfig;

/// Runs a controller until it receives a termination signal or fails.
///
/// This function blocks instead of being `async` because a future is compiled in the crate that
/// awaits it, so the binary would compile the whole controller again.
pub fn run(runtime: &Runtime, config: ControllerConfig) -> ExitCode {
    runtime.block_on(serve(config))
}

async fn serve(config: ControllerConfig) -> ExitCode {
    let (mut terminate, mut interrupt) = match (
        signal(SignalKind::terminate()),
        signal(SignalKind::interrupt()),
    ) {
        (Ok(terminate), Ok(interrupt)) => (terminate, interrupt),
        (Err(error), _) | (_, Err(error)) => {
            tracing::error!("cannot start: {error}");
            return ExitCode::FAILURE;
        }
    };
    let stop = CancellationToken::new();
    let environment = Environment {
        storage: Storage::FileSystem,
        stop: stop.clone(),
    };
    tokio::spawn(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        stop.cancel();
    });
    match serve_embedded(config, environment).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!("{error}");
            ExitCode::from(error.exit_status())
        }
    }
}
