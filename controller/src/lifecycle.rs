//! [`Controller`]: a controller from its directory to its last sync.
//!
//! The listener opens first, because the first start of a quorum needs it; the node follows once
//! the directory is founded. It ends on request, or by itself on a condition that it must not
//! survive: a failed disk, or a raft core that stopped.

use std::net::SocketAddr;
use std::sync::Arc;

use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use trimaran_listener::{AllowedHost, BindError, BrowserPolicy, Limits, Listener};

use crate::bootstrap::{BootstrapState, found_cluster};
use crate::config::ControllerConfig;
use crate::directory::{DirectoryError, MetadataDirectory};
use crate::fatal::Fatal;
use crate::http::{App, router};
use crate::running::{Running, open_store};
use crate::sync_times::SyncTimes;

/// Why a controller did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// Its directory cannot be used.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// Its listener cannot be opened.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// No HTTP client could be made.
    #[error("cannot make an HTTP client: {0}")]
    Client(#[from] reqwest::Error),
    /// The runtime is ending.
    #[error("the start was interrupted")]
    Interrupted,
}

impl StartError {
    /// Whether the same will happen at each start until somebody changes something.
    pub fn needs_operator(&self) -> bool {
        match self {
            Self::Directory(error) => error.needs_operator(),
            Self::Bind(error) => error.needs_operator(),
            Self::Client(_) | Self::Interrupted => false,
        }
    }
}

/// How a controller is asked to stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StopMode {
    /// Hand leadership over first.
    HandOver,
    /// At once, as after a crash, but with the directory's lock freed.
    AtOnce,
}

/// A controller, started.
pub struct Controller {
    address: SocketAddr,
    stop: tokio::sync::watch::Sender<Option<StopMode>>,
    task: JoinHandle<Result<(), Fatal>>,
}

impl Controller {
    /// Opens the directory and the listener, then goes on by itself.
    ///
    /// # Errors
    /// When the directory or the listener cannot be opened.
    pub async fn start(config: ControllerConfig) -> Result<Self, StartError> {
        let listener =
            trimaran_listener::bind(&config.listen_address.to_string(), config.allow_insecure)
                .await?;
        Self::start_on(config, listener).await
    }

    /// The same on a listener that is open already.
    ///
    /// # Errors
    /// When the directory cannot be opened.
    pub async fn start_on(
        config: ControllerConfig,
        listener: impl Into<Listener>,
    ) -> Result<Self, StartError> {
        let listener = listener.into();
        let (path, node_id, cluster_id) = (
            config.metadata_directory.clone(),
            config.node_id,
            config.cluster_id,
        );
        let directory = tokio::task::spawn_blocking(move || {
            MetadataDirectory::open(&path, node_id, cluster_id)
        })
        .await
        .map_err(|_| StartError::Interrupted)??;
        let address = listener.local_addr().map_err(|cause| BindError::Address {
            address: config.listen_address.to_string(),
            cause: cause.to_string(),
        })?;
        let http = trimaran_api::client::http_client(config.election_timeout)?;
        let bootstrap = Arc::new(BootstrapState::new(&config, directory));
        let app = Arc::new(App::new(Arc::clone(&bootstrap)));
        let stop = tokio::sync::watch::Sender::new(None);
        tracing::info!(controller = %node_id, %address, "controller starts");
        let task = tokio::spawn(live(
            config,
            bootstrap,
            app,
            http,
            listener,
            stop.subscribe(),
        ));
        Ok(Self {
            address,
            stop,
            task,
        })
    }

    /// Where it listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Waits until it ends by itself, which is always a failure.
    ///
    /// # Errors
    /// The condition that it must not survive.
    pub async fn ended(&mut self) -> Result<(), Fatal> {
        (&mut self.task)
            .await
            .unwrap_or_else(|error| Err(Fatal::Lost(error.to_string())))
    }

    /// Hands leadership over, syncs, closes.
    pub async fn stop(self) -> Result<(), Fatal> {
        self.end(StopMode::HandOver).await
    }

    /// Ends without a word to the others, as a crash would; the directory can be opened again.
    pub async fn stop_at_once(self) -> Result<(), Fatal> {
        self.end(StopMode::AtOnce).await
    }

    async fn end(mut self, mode: StopMode) -> Result<(), Fatal> {
        self.stop.send_replace(Some(mode));
        self.ended().await
    }
}

/// Browsers may use the controller's own names and those in `http.allowed.hosts`, but no foreign origin.
fn listener_limits(config: &ControllerConfig) -> Limits {
    let own = [config.listen_address.host(), config.own_address()];
    let own = own.into_iter().filter_map(AllowedHost::from_address);
    let policy = BrowserPolicy {
        origins: Vec::new(),
        hosts: own.chain(config.allowed_hosts.iter().cloned()).collect(),
        // Opening and closing a broker's session connection affects its fencing.
        get_changes_state: |path| path.ends_with("/session"),
    };
    Limits {
        browser_policy: Arc::new(policy),
        ..Limits::default()
    }
}

/// The whole life, after the listener is open.
async fn live(
    config: ControllerConfig,
    bootstrap: Arc<BootstrapState>,
    app: Arc<App>,
    http: reqwest::Client,
    listener: Listener,
    mut stop: tokio::sync::watch::Receiver<Option<StopMode>>,
) -> Result<(), Fatal> {
    let listener_stop = CancellationToken::new();
    let serving = tokio::spawn(trimaran_listener::serve(
        listener,
        router(Arc::clone(&app)),
        listener_limits(&config),
        listener_stop.clone(),
    ));
    let result = async {
        let sync_times = SyncTimes::default();
        // The store opens while the others are asked: a new one takes a while on a slow disk.
        let store = open_store(Arc::clone(&bootstrap), sync_times.clone());
        let founding = tokio::select! {
            founding = found_cluster(&config, &bootstrap, &http) => founding?,
            _ = asked(&mut stop) => {
                store.await?.close().await?;
                return Ok(());
            }
        };
        bootstrap.set_waiting_for("it reads its metadata log".to_owned());
        let store = store.await?;
        let mut running =
            Running::start(config, &bootstrap, store, founding, http, sync_times).await?;
        app.set_node(running.node());
        let mode = tokio::select! {
            fatal = running.fatal() => Err(fatal),
            mode = asked(&mut stop) => Ok(mode),
        };
        match mode {
            Ok(mode) => {
                if mode == StopMode::AtOnce {
                    listener_stop.cancel();
                }
                running.stop(mode == StopMode::HandOver).await
            }
            Err(fatal) => {
                running.abandon();
                Err(fatal)
            }
        }
    }
    .await;
    listener_stop.cancel();
    if serving.await.is_err() {
        tracing::warn!("the task of the listener has panicked, please report it");
    }
    result
}

/// Waits until somebody asks for the end.
async fn asked(stop: &mut tokio::sync::watch::Receiver<Option<StopMode>>) -> StopMode {
    let mode = stop.wait_for(Option::is_some).await;
    // A dropped handle asks for nothing better.
    mode.ok().and_then(|mode| *mode).unwrap_or(StopMode::AtOnce)
}
