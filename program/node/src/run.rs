//! Starts and stops the roles of a node.
//!
//! The controller starts first and stops last, because the broker needs a quorum to register and to
//! hand over its leaderships. Each role has its own runtime, so a busy broker cannot delay Raft's
//! heartbeats. If one role fails, the process exits, unless the broker must report a loss of metadata.

use std::future::pending;
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;
use trimaran_broker::server::config::BrokerConfig;
use trimaran_broker::server::{self as broker, ReadinessProbe};
use trimaran_controller::{self as controller, Controller, EXIT_NEEDS_OPERATOR};
use trimaran_kafka_import::ImportError;

use crate::config::{InvalidConfig, NodeConfig};
use crate::health::{self, Probes, SocketKind};

/// Log filters select this module by the name of the program.
const LOG_TARGET: &str = "trimaran_server::run";

/// The target of the line that announces readiness. No log level hides it.
const READY_TARGET: &str = "trimaran_server::ready";
/// How often readiness is checked until the node is ready for the first time.
const READY_CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// How long the controller may take to close its log after the broker has failed.
const ABORT_TIMEOUT: Duration = Duration::from_secs(5);
/// The stack of the broker's thread, which is that of a main thread.
const BROKER_STACK_BYTES: usize = 8 * 1024 * 1024;
/// The controller's worker threads in a process that also runs a broker.
const COMBINED_CONTROLLER_THREADS: usize = 2;

/// Checks that the certificate files and the keytabs of each role can be used.
///
/// # Errors
/// Returns the error with which the node would fail to start.
pub fn check(config: &NodeConfig) -> anyhow::Result<()> {
    if let Some(config) = &config.controller {
        controller::check_certificates(config)?;
    }
    if let Some(config) = &config.broker {
        broker::check_certificates(config)?;
    }
    config.check_node_keytab()?;
    Ok(())
}

/// Runs a node until it receives a stop signal or one of its roles fails.
///
/// # Errors
/// Returns the failure. The process must then exit with [`exit_status`].
pub fn run(config: NodeConfig, health_socket: Option<&Path>) -> anyhow::Result<()> {
    start_logging(&config)?;
    check(&config)?;
    if let Some((request, broker)) = config.import.as_ref().zip(config.broker.as_ref()) {
        crate::import::run(request, broker.authorization.is_enforced())?;
    }
    // The directories of both roles are checked here, before either role writes anything.
    if let Some(config) = &config.broker {
        broker::check_log_directories(config)?;
    }
    if let Some(config) = &config.controller {
        controller::check_directory(config)?;
    }
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    if config.broker.is_some() {
        runtime.worker_threads(COMBINED_CONTROLLER_THREADS);
    }
    let runtime = runtime.enable_all().build();
    let runtime = runtime.context("cannot start the worker threads")?;
    let result = runtime.block_on(serve(config, health_socket));
    // A hung task must not prevent the process from exiting.
    runtime.shutdown_timeout(Duration::from_secs(1));
    result
}

/// Returns the exit status for an error of [`NodeConfig::load`], [`check`] or [`run`].
pub fn exit_status(error: &anyhow::Error) -> u8 {
    if let Some(fatal) = error.downcast_ref::<controller::Fatal>() {
        return fatal.exit_status();
    }
    let start_error = error.downcast_ref::<controller::StartError>();
    let broker_error = error.downcast_ref::<broker::Fatal>();
    let import_error = error.downcast_ref::<ImportError>();
    let needs_operator = error.is::<InvalidConfig>()
        || import_error.is_some_and(ImportError::needs_operator)
        || start_error.is_some_and(controller::StartError::needs_operator)
        || broker_error.is_some_and(broker::Fatal::needs_operator);
    if needs_operator {
        EXIT_NEEDS_OPERATOR
    } else {
        1
    }
}

fn start_logging(config: &NodeConfig) -> anyhow::Result<()> {
    let mut logging = config.logging.clone();
    // openraft's `info` output is useful only to its developers.
    let is_quiet = matches!(logging.level.as_str(), "error" | "off");
    if !is_quiet && !logging.level.contains("openraft") {
        logging.level.push_str(",openraft=warn");
    }
    logging.level.push_str(&format!(",{READY_TARGET}=info"));
    broker::logging::start(&logging).context("invalid logging.level")?;
    for note in config.notes() {
        tracing::info!(target: trimaran_logging::SETTINGS_TARGET, "{note}");
    }
    Ok(())
}

async fn serve(config: NodeConfig, health_socket: Option<&Path>) -> anyhow::Result<()> {
    // A broker handles the signals itself, because it must stop before the controller does.
    let has_broker = config.broker.is_some();
    let signals = (!has_broker).then(stop_signal).transpose()?;
    let mut controller = match config.controller {
        Some(mut controller) => {
            controller.shares_process = has_broker;
            Some(Controller::start(controller).await?)
        }
        None => None,
    };
    let broker = config.broker.map(|it| (it, ReadinessProbe::default()));
    let probes = Probes {
        controller: controller.as_ref().map(Controller::readiness),
        broker: broker.as_ref().map(|(_, probe)| probe.clone()),
    };
    report_readiness(probes, health_socket);
    let stop_request = async {
        if let Some((config, probe)) = broker {
            run_broker(config, probe).await?;
        }
        if let Some(signals) = signals {
            signals.await;
        }
        anyhow::Ok(())
    };
    tokio::pin!(stop_request);
    let result = tokio::select! {
        result = &mut stop_request => result,
        result = wait_for_exit(controller.as_mut()) => {
            // The broker's metadata is the evidence that the other controllers have lost theirs. Without its
            // report, they would issue ids again.
            if has_broker && let Err(error @ controller::Fatal::Diverged(_)) = &result {
                tracing::error!(target: LOG_TARGET, "{error}. The broker keeps running: see `trimaran health`");
                stop_request.await?;
            }
            return Ok(result?);
        }
    };
    match controller {
        Some(controller) if result.is_ok() => Ok(controller.stop().await?),
        Some(controller) => {
            // RocksDB aborts a process that exits while it is in use, which would hide the exit status.
            drop(tokio::time::timeout(ABORT_TIMEOUT, controller.stop_immediately()).await);
            result
        }
        None => result,
    }
}

/// Installs the signal handlers, and returns a future that waits for SIGTERM or SIGINT.
fn stop_signal() -> anyhow::Result<impl Future<Output = ()>> {
    let listen = |kind| signal(kind).context("cannot install a signal handler");
    let mut terminate = listen(SignalKind::terminate())?;
    let mut interrupt = listen(SignalKind::interrupt())?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}

/// Runs the broker on a thread of its own, until it has stopped.
async fn run_broker(config: BrokerConfig, probe: ReadinessProbe) -> anyhow::Result<()> {
    let (sender, result) = oneshot::channel();
    std::thread::Builder::new()
        .name("broker".to_owned())
        .stack_size(BROKER_STACK_BYTES)
        .spawn(move || sender.send(broker::run(config, &probe)).is_ok())
        .context("cannot start the broker's thread")?;
    let result = result.await;
    Ok(result.context("the broker panicked; please report this bug")??)
}

/// Waits for the controller to fail. Without a controller, it never returns.
async fn wait_for_exit(controller: Option<&mut Controller>) -> Result<(), controller::Fatal> {
    match controller {
        Some(controller) => controller.wait_for_exit().await,
        None => pending().await,
    }
}

/// Serves the health socket, and logs one line when the node is ready for the first time.
fn report_readiness(probes: Probes, health_socket: Option<&Path>) {
    for kind in [SocketKind::Health, SocketKind::CanStop] {
        let Some(path) = health_socket.map(|socket| kind.path(socket)) else {
            break;
        };
        match health::bind(&path) {
            Ok(listener) => drop(tokio::spawn(health::serve(listener, probes.clone(), kind))),
            Err(error) => tracing::warn!(
                target: LOG_TARGET,
                path = %path.display(),
                %error,
                "cannot open the health socket, so 'trimaran-server health' or --can-stop will fail; set {} to \
                 an unused path in a writable directory",
                health::HEALTH_SOCKET_VARIABLE
            ),
        }
    }
    tokio::spawn(async move {
        while !probes.reasons().is_empty() {
            tokio::time::sleep(READY_CHECK_INTERVAL).await;
        }
        tracing::info!(
            target: READY_TARGET,
            "ready (for tools that wait for Kafka's log: Transitioning from RECOVERY to RUNNING, \
             Kafka Server started)"
        );
    });
}
