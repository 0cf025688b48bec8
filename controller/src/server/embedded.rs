//! [`serve_embedded`]: runs a controller without depending on its process, so that the simulator
//! can run several.

use tokio_util::sync::CancellationToken;

use super::error::ServeError;
use super::lifecycle::Controller;
use crate::bootstrap::Storage;
use crate::config::ControllerConfig;

/// The storage and the stop signal of a controller.
#[derive(Debug, Clone)]
pub struct Environment {
    /// Where the controller keeps its data.
    pub storage: Storage,
    /// Cancelling this token has the effect of SIGTERM: the controller transfers leadership and
    /// closes its log.
    pub stop: CancellationToken,
}

/// Runs a controller until `environment.stop` is cancelled or the controller fails.
///
/// # Errors
/// Fails if the controller cannot start, or stops because of a fatal error. Some of its tasks may
/// then still be running, so the caller must shut down the runtime.
pub async fn serve_embedded(
    config: ControllerConfig,
    environment: Environment,
) -> Result<(), ServeError> {
    let Environment { storage, stop } = environment;
    let mut controller = Controller::start_boxed(config, None, storage).await?;
    let result = tokio::select! {
        result = controller.wait_for_exit() => result,
        () = stop.cancelled() => controller.stop().await,
    };
    Ok(result?)
}
