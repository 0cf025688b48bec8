//! The interface for the programs that run a broker: [`run`] and [`ReadinessProbe`], and
//! [`serve_embedded`] for several brokers in one process.

use std::sync::Arc;

use futures_util::future::{BoxFuture, LocalBoxFuture};
use tokio::runtime::{Builder, Runtime};
use tokio_util::sync::CancellationToken;
use trimaran_broker_ops::readiness::Readiness;
use trimaran_commit_log::Disk;
use trimaran_data_plane::blocking::BLOCKING_THREAD_IDLE_MAX;
use trimaran_remote_log::store::Store;

use super::config::BrokerConfig;
use super::run::{serve_in, serve_on};
use super::{Fatal, RecurringLogs};

/// Reports the readiness of a broker in this process, as its `/readyz` does.
#[derive(Debug, Clone, Default)]
pub struct ReadinessProbe(Arc<Readiness>);

impl ReadinessProbe {
    /// Returns the reasons why the broker is not ready. The list is empty if it is ready.
    pub fn reasons(&self) -> Vec<String> {
        self.0.reasons()
    }

    /// Returns the reasons why the node should not stop now, as `/readyz?probe=stop` does.
    pub fn stop_reasons(&self) -> BoxFuture<'_, Vec<String>> {
        Box::pin(self.0.stop_reasons())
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

/// What an embedded broker uses instead of the state of its process.
#[derive(Debug)]
pub struct Environment {
    /// The file system of the log directories.
    pub disk: Arc<dyn Disk>,
    /// Replaces the store that `remote.log.storage.url` names.
    pub store: Option<Arc<dyn Store>>,
    /// Cancelling this token starts a clean shutdown, as SIGTERM does.
    pub stop: CancellationToken,
    /// The broker reports the recurring warnings and errors that the caller passes to this tracker.
    pub recurring_logs: RecurringLogs,
}

/// Runs a broker on the current runtime until it is stopped or fails. Unlike [`run`], it installs no
/// signal handler, changes no limit of the process, and does not check the log directories for
/// permissions or for the data of other products.
///
/// Background tasks may outlive the future, so the caller must drop the runtime when the future ends.
/// The future is boxed so that the caller does not compile the whole broker again.
///
/// # Errors
/// Returns an unrecoverable error. Nothing was shut down cleanly in that case.
pub fn serve_embedded(
    config: BrokerConfig,
    environment: Environment,
) -> LocalBoxFuture<'static, Result<(), Fatal>> {
    Box::pin(serve_in(config, environment))
}

/// Builds the runtime. A single thread uses the current-thread runtime, because waking another
/// thread costs more than most requests. Several threads use work stealing.
fn runtime(threads: usize) -> std::io::Result<Runtime> {
    let mut runtime = match threads {
        1 => Builder::new_current_thread(),
        _ => Builder::new_multi_thread(),
    };
    runtime.thread_keep_alive(BLOCKING_THREAD_IDLE_MAX);
    runtime.worker_threads(threads).enable_all().build()
}
