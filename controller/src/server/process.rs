//! [`run`]: runs a controller process and returns its exit status.

use std::process::ExitCode;

use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};

use super::lifecycle::Controller;
use crate::config::ControllerConfig;

/// The exit status for a configuration or directory that an operator must fix; clap uses it for
/// usage errors too. A service manager must not restart the process on it
/// (`RestartPreventExitStatus=` in deploy/systemd).
pub const EXIT_NEEDS_OPERATOR: u8 = 2;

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
        (Err(error), _) | (_, Err(error)) => return report_start_failure(&error, false),
    };
    let mut controller = match Controller::start(config).await {
        Ok(controller) => controller,
        Err(error) => return report_start_failure(&error, error.needs_operator()),
    };
    let result = tokio::select! {
        result = controller.wait_for_exit() => result,
        _ = terminate.recv() => controller.stop().await,
        _ = interrupt.recv() => controller.stop().await,
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(fatal) => {
            tracing::error!("the controller is exiting: {fatal}");
            ExitCode::from(fatal.exit_status())
        }
    }
}

fn report_start_failure(error: &dyn std::error::Error, needs_operator: bool) -> ExitCode {
    tracing::error!("cannot start: {error}");
    if needs_operator {
        ExitCode::from(EXIT_NEEDS_OPERATOR)
    } else {
        ExitCode::FAILURE
    }
}
