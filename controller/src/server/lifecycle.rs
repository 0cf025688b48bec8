//! [`Controller`]: start-up and shutdown of a controller.
//!
//! The listener opens first, because bootstrapping a quorum needs it. The node starts once the
//! directory is bootstrapped. The controller stops on request, or on a fatal error such as a failed
//! disk or a stopped Raft core.

use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use axum::http::{Method, Uri};
use futures_util::future::BoxFuture;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use trimaran_api::limits::{Reporter, start_recording};
use trimaran_api::paths;
use trimaran_api::rpc::Connector;
use trimaran_logging::AuditLog;
use trimaran_metadata::MetadataVersion;
use trimaran_transport::{
    AllowedHost, BindError, BrowserPolicy, Limits, Listener, NodeRole, NodeSecurity,
    RejectionObserver, Reserve,
};

use super::error::{COPY_FILE, Fatal, StartError};
use super::running::{RunningNode, open_store};
use crate::bootstrap::{BootstrapState, MetadataDirectory, Storage, bootstrap_cluster};
use crate::config::{ControllerConfig, controller_name};
use crate::http::{AccessControl, App, readiness_reasons, router, stop_reasons};
use crate::kafka;
use crate::raft::DiskTimes;
use crate::recovery::restore_staged;

/// How long a controller whose log has diverged keeps reporting that to the leader. The request that revealed it may have
/// timed out, and the leader retries every half second.
const DIVERGENCE_REPORT_TIME: Duration = Duration::from_secs(3);

/// The kind of shutdown that was requested.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StopMode {
    /// Transfer leadership first.
    Graceful,
    /// Stop immediately, as in a crash, but release the directory lock.
    Immediate,
}

/// A handle to a running controller.
pub struct Controller {
    address: SocketAddr,
    probe: ReadinessProbe,
    stop: tokio::sync::watch::Sender<Option<StopMode>>,
    task: JoinHandle<Result<(), Fatal>>,
}

/// Reports the readiness of a controller in this process, as its `/readyz` does.
#[derive(Clone)]
pub struct ReadinessProbe(Weak<App>);

impl ReadinessProbe {
    /// Returns the reasons why the controller is not ready. The list is empty if it is ready.
    pub fn reasons(&self) -> Vec<String> {
        let app = self.0.upgrade();
        app.map_or_else(
            || vec!["it has stopped".to_owned()],
            |app| readiness_reasons(&app),
        )
    }

    /// Returns the reasons why the node should not stop now, as `/readyz?probe=stop` does.
    #[inline(never)]
    pub fn stop_reasons(&self) -> BoxFuture<'_, Vec<String>> {
        Box::pin(async move {
            match self.0.upgrade() {
                Some(app) => stop_reasons(&app).await,
                None => Vec::new(),
            }
        })
    }

    /// Returns whether the controller stays out of the quorum because its disk was replaced.
    pub fn awaits_replacement(&self) -> bool {
        self.0
            .upgrade()
            .is_some_and(|app| app.bootstrap().awaits_replacement.load(Ordering::Relaxed))
    }
}

impl Controller {
    /// Opens the listener and the directory, then runs the controller in a background task.
    ///
    /// # Errors
    /// Fails if the directory, the listener, the certificates or the audit log cannot be opened.
    pub fn start(config: ControllerConfig) -> BoxFuture<'static, Result<Self, StartError>> {
        Self::start_boxed(config, None, Storage::FileSystem)
    }

    /// Starts a controller on a listener that is already bound.
    ///
    /// # Errors
    /// Fails if the directory, the certificates or the audit log cannot be opened.
    pub fn start_on(
        config: ControllerConfig,
        listener: impl Into<Listener>,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        Self::start_boxed(config, Some(listener.into()), Storage::FileSystem)
    }

    /// Starts a controller on `listener`, or else on its configured address.
    ///
    /// Every crate that awaits an `async fn`, or inlines the function that boxes it, compiles it
    /// again with all that it calls. Here that would be the whole controller and openraft.
    #[inline(never)]
    pub(super) fn start_boxed(
        config: ControllerConfig,
        listener: Option<Listener>,
        storage: Storage,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(async move {
            let listener = match listener {
                Some(listener) => listener,
                None => bind_listener(&config).await?,
            };
            Self::start_with_storage(config, listener, storage).await
        })
    }

    async fn start_with_storage(
        config: ControllerConfig,
        listener: Listener,
        storage: Storage,
    ) -> Result<Self, StartError> {
        let access = open_access_control(&config)?;
        let (path, node_id, cluster_id) = (
            config.metadata_directory.clone(),
            config.node_id,
            config.cluster_id,
        );
        let directory = trimaran_runtime::spawn_blocking(move || match storage {
            Storage::FileSystem => MetadataDirectory::open(&path, node_id, cluster_id),
            Storage::Memory(disk) => {
                MetadataDirectory::open_in_memory(disk, &path, node_id, cluster_id)
            }
        })
        .await
        .map_err(|_| StartError::Interrupted)??;
        let directory = match directory.storage() {
            Storage::FileSystem => restore_staged(&config, directory).await.map_err(Box::new)?,
            Storage::Memory(_) => directory,
        };
        let address = listener.local_addr().map_err(|cause| BindError::Address {
            address: config.listen_address.to_string(),
            cause: cause.to_string(),
        })?;
        if !address.ip().to_canonical().is_loopback() && !config.security.requires_tls() {
            let lacking = match access.nodes().login {
                Some(_) => "TLS",
                None => "TLS or authentication",
            };
            tracing::warn!(%address, "INSECURE: listening beyond loopback without {lacking}");
        }
        let connector =
            Connector::new(config.election_timeout).secured(access.nodes(), NodeRole::Controller);
        let bootstrap = Arc::new(BootstrapState::new(&config, directory));
        let app = Arc::new(App::new(Arc::clone(&bootstrap), access));
        let probe = ReadinessProbe(Arc::downgrade(&app));
        let stop = tokio::sync::watch::Sender::new(None);
        tracing::info!(controller = %node_id, %address, "controller starts");
        let task = tokio::spawn(run_controller(
            config,
            bootstrap,
            app,
            connector,
            listener,
            stop.subscribe(),
        ));
        Ok(Self {
            address,
            probe,
            stop,
            task,
        })
    }

    /// Returns the listen address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns a probe of this controller's readiness.
    pub fn readiness(&self) -> ReadinessProbe {
        self.probe.clone()
    }

    /// Waits for the controller to exit. Without a stop request, it exits only on failure.
    ///
    /// # Errors
    /// Returns the fatal error that terminated the controller.
    pub async fn wait_for_exit(&mut self) -> Result<(), Fatal> {
        (&mut self.task)
            .await
            .unwrap_or_else(|error| Err(Fatal::TaskFailed(error.to_string())))
    }

    /// Transfers leadership, then syncs and closes the log.
    pub async fn stop(self) -> Result<(), Fatal> {
        self.stop_with_mode(StopMode::Graceful).await
    }

    /// Stops without notifying the other controllers, as a crash would. The directory can be
    /// reopened afterwards.
    pub async fn stop_immediately(self) -> Result<(), Fatal> {
        self.stop_with_mode(StopMode::Immediate).await
    }

    async fn stop_with_mode(mut self, mode: StopMode) -> Result<(), Fatal> {
        self.stop.send_replace(Some(mode));
        self.wait_for_exit().await
    }
}

/// Checks that this controller may use its directory, as a start would. Writes nothing, and blocks.
///
/// # Errors
/// Fails if the directory is not writable, or holds data that is not this controller's.
pub fn check_directory(config: &ControllerConfig) -> Result<(), StartError> {
    let path = &config.metadata_directory;
    Ok(MetadataDirectory::check(
        path,
        config.node_id,
        config.cluster_id,
    )?)
}

/// Loads the certificates of `config` as a start would, and opens nothing else.
///
/// # Errors
/// Fails if a store cannot be read, or if the certificate does not suit this controller.
pub fn check_certificates(config: &ControllerConfig) -> Result<(), StartError> {
    load_node_security(config).map(drop)
}

async fn bind_listener(config: &ControllerConfig) -> Result<Listener, StartError> {
    let allow_open = config.allow_insecure || config.security.requires_tls();
    let address = config.listen_address.to_string();
    Ok(trimaran_transport::bind(&address, allow_open).await?)
}

fn load_node_security(config: &ControllerConfig) -> Result<NodeSecurity, StartError> {
    let (tls, trust) = (&config.security.tls, &config.security.trust);
    let own = controller_name(config.node_id.0);
    Ok(NodeSecurity::load(tls.as_ref(), trust.as_ref(), own)?)
}

/// Loads the certificates and opens the audit log.
fn open_access_control(config: &ControllerConfig) -> Result<AccessControl, StartError> {
    let security = &config.security;
    let nodes = load_node_security(config)?;
    let audit_log = AuditLog::open(
        &security.audit_log,
        &format!("controller-{}", config.node_id),
    );
    let audit_log = audit_log.map_err(|cause| StartError::AuditLog {
        destination: security.audit_log.to_string(),
        cause,
    })?;
    Ok(AccessControl::new(security, nodes, audit_log))
}

/// Serves the listener and reloads its certificates until `stop` is cancelled, and then flushes the
/// audit log.
async fn serve(listener: Listener, app: Arc<App>, limits: Limits, stop: CancellationToken) {
    let routes = router(Arc::clone(&app));
    let kafka = kafka::handler(Arc::clone(&app), routes.clone(), &limits);
    let serving =
        trimaran_transport::serve_with_frames(listener, routes, Some(kafka), limits, stop);
    // A task of its own keeps a slow file system from delaying the accept loop.
    let reloading = app
        .access()
        .tls()
        .map(|tls| tokio::spawn(tls.clone().reload_on_change()));
    serving.await;
    if let Some(reloading) = reloading {
        reloading.abort();
    }
    // This fails only if the runtime is shutting down.
    drop(trimaran_runtime::spawn_blocking(move || app.access().audit_log().flush()).await);
}

/// Browsers may use the controller's own names and those in `http.allowed.hosts`, but no foreign origin.
fn listener_limits(config: &ControllerConfig, app: &Arc<App>) -> Limits {
    let own = [config.listen_address.host(), config.own_address()];
    let own = own.into_iter().filter_map(AllowedHost::from_address);
    let policy = BrowserPolicy {
        origins: Vec::new(),
        hosts: own.chain(config.allowed_hosts.iter().cloned()).collect(),
        // Opening and closing a broker's session connection affects its fencing.
        get_changes_state: |path| path.ends_with("/session"),
    };
    let audit = |mechanism| {
        let app = Arc::clone(app);
        Some(RejectionObserver::new(move |address, cause: &str| {
            app.access().audit_failed_login(mechanism, address, cause);
        }))
    };
    app.access().nodes().protect(Limits {
        reserve: Some(Reserve {
            connections: Reserve::CONNECTIONS,
            is_for_nodes: true,
            is_essential,
        }),
        browser_policy: Arc::new(policy),
        on_rejected: audit("TLS"),
        on_login_rejected: audit("SCRAM-SHA-256"),
        ..Limits::default()
    })
}

/// Returns whether `health`, the quorum or the brokers' sessions, metadata or replication depend on a request.
fn is_essential(method: &Method, uri: &Uri) -> bool {
    match uri.path() {
        paths::BROKER_HEARTBEAT
        | paths::ALTER_PARTITIONS
        | paths::METADATA_LOG
        | paths::METADATA_SNAPSHOT
        | paths::BOOTSTRAP
        | paths::CLUSTER
        | paths::QUORUM
        | paths::HEALTHZ
        | paths::READYZ => true,
        paths::BROKERS => true,
        paths::FEATURES => method == Method::GET,
        path => path.starts_with("/raft/") || path.ends_with("/session"),
    }
}

/// Runs the controller from bootstrap to shutdown on an open listener.
async fn run_controller(
    config: ControllerConfig,
    bootstrap: Arc<BootstrapState>,
    app: Arc<App>,
    connector: Connector,
    listener: Listener,
    mut stop: tokio::sync::watch::Receiver<Option<StopMode>>,
) -> Result<(), Fatal> {
    if !trimaran_runtime::is_simulated() {
        start_recording(Reporter::Controller);
    }
    let listener_stop = CancellationToken::new();
    let serving = tokio::spawn(serve(
        listener,
        Arc::clone(&app),
        listener_limits(&config, &app),
        listener_stop.clone(),
    ));
    let result = Box::pin(async {
        let (storage, directory) = (bootstrap.storage(), config.metadata_directory.clone());
        // Blocking is harmless here and below, because the controller does not serve.
        if let Some(message) = storage.read_file(&directory, COPY_FILE) {
            return Err(Fatal::Copy(message, directory));
        }
        let disk_times = DiskTimes::new(&config.metadata_directory);
        // Open the store while querying the other voters, because creating one is slow on a slow
        // disk.
        let store = open_store(Arc::clone(&bootstrap), disk_times.clone());
        let founding = tokio::select! {
            founding = bootstrap_cluster(&config, &bootstrap, &connector) => founding?,
            _ = wait_for_stop_request(&mut stop) => {
                store.await?.close().await?;
                return Ok(());
            }
        };
        bootstrap.set_waiting_for("it is reading its metadata log".to_owned());
        let store = store.await?;
        let mut running =
            RunningNode::start(config, &bootstrap, store, founding, connector, disk_times).await?;
        app.set_node(running.node());
        let mode = tokio::select! {
            fatal = running.wait_for_fatal_error() => Err(fatal),
            mode = wait_for_stop_request(&mut stop) => Ok(mode),
        };
        match mode {
            Ok(mode) => {
                if mode == StopMode::Immediate {
                    listener_stop.cancel();
                }
                running.stop(mode == StopMode::Graceful).await
            }
            Err(fatal) => {
                let level = running.node().raft.published().image().metadata_version();
                running.abandon();
                if let (Fatal::Copy(message, _), true) = (&fatal, level >= MetadataVersion::V12) {
                    storage.replace_file(&directory, COPY_FILE, message.clone())?;
                }
                if let Fatal::Diverged(cause) = &fatal {
                    app.set_divergence(cause);
                    let stopped = wait_for_stop_request(&mut stop);
                    drop(tokio::time::timeout(DIVERGENCE_REPORT_TIME, stopped).await);
                }
                Err(fatal)
            }
        }
    })
    .await;
    listener_stop.cancel();
    if serving.await.is_err() {
        tracing::warn!("the listener task panicked; please report this as a bug");
    }
    result
}

/// Waits for a stop request.
async fn wait_for_stop_request(
    stop: &mut tokio::sync::watch::Receiver<Option<StopMode>>,
) -> StopMode {
    let mode = stop.wait_for(Option::is_some).await;
    // Dropping the handle counts as an immediate stop.
    mode.ok()
        .and_then(|mode| *mode)
        .unwrap_or(StopMode::Immediate)
}
