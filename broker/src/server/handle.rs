//! The interface for the programs that run a broker: [`run`] and [`ReadinessProbe`].

use std::sync::Arc;

use tokio::runtime::{Builder, Runtime};

use super::Fatal;
use super::config::BrokerConfig;
use super::run::serve_on;
use crate::ops::status::readiness::Readiness;

/// Reports the readiness of a broker in this process, as its `/readyz` does.
#[derive(Debug, Clone, Default)]
pub struct ReadinessProbe(Arc<Readiness>);

impl ReadinessProbe {
    /// Returns the reasons why the broker is not ready. The list is empty if it is ready.
    pub fn reasons(&self) -> Vec<String> {
        self.0.reasons()
    }

    pub(super) fn readiness(&self) -> Arc<Readiness> {
        Arc::clone(&self.0)
    }
}

/// Runs a broker until the process receives a stop signal or the broker fails.
///
/// This function blocks instead of returning a future, because the program that awaited the future
/// would compile the whole broker again.
///
/// # Errors
/// Returns an unrecoverable error. Nothing was shut down cleanly in that case, and the process must
/// exit immediately.
pub fn run(config: BrokerConfig, probe: &ReadinessProbe) -> Result<(), Fatal> {
    tracing::info!(
        broker_id = %config.broker_id,
        version = env!("CARGO_PKG_VERSION"),
        "broker starts"
    );
    let runtime = runtime(config.network_threads).map_err(|cause| Fatal::System {
        what: "the worker threads",
        cause,
    })?;
    let result = serve_on(&runtime, config, probe);
    // Do not wait for running tasks, because nothing may be written after a fatal error.
    runtime.shutdown_background();
    result
}

/// Builds the runtime. A single thread uses the current-thread runtime, because waking another
/// thread costs more than most requests. Several threads use work stealing.
fn runtime(threads: usize) -> std::io::Result<Runtime> {
    let mut runtime = match threads {
        1 => Builder::new_current_thread(),
        _ => Builder::new_multi_thread(),
    };
    runtime.worker_threads(threads).enable_all().build()
}
