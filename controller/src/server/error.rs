//! The errors that prevent a controller from starting or terminate it, and their exit statuses.

use std::path::PathBuf;

use trimaran_raft_store::{OpenError, StoreFault, WriteError};
use trimaran_transport::{BindError, TlsError};

use crate::bootstrap::{AdoptError, BootstrapError, DirectoryError};
use crate::raft::RaftStartError;
use crate::recovery::RecoveryError;

/// The exit status for a configuration or directory that an operator must fix; clap uses it for
/// usage errors too. A service manager must not restart the process on it
/// (`RestartPreventExitStatus=` in deploy/systemd).
pub const EXIT_NEEDS_OPERATOR: u8 = 2;

/// The file in the metadata directory that records why the quorum has rejected it as a copy.
pub(super) const COPY_FILE: &str = "copied-node";

/// Why a controller exited with an error.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The controller did not start.
    #[error("cannot start: {0}")]
    Start(#[from] StartError),
    /// The controller failed after it had started.
    #[error("the controller is exiting: {0}")]
    Fatal(#[from] Fatal),
}

impl ServeError {
    /// Returns the exit status, which is [`EXIT_NEEDS_OPERATOR`] unless a restart may help.
    pub fn exit_status(&self) -> u8 {
        match self {
            Self::Start(error) if error.needs_operator() => EXIT_NEEDS_OPERATOR,
            Self::Start(_) => 1,
            Self::Fatal(fatal) => fatal.exit_status(),
        }
    }
}

/// Why a controller did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The copy of the metadata that `recover` has placed in the directory cannot be restored.
    #[error(transparent)]
    Restore(#[from] Box<RecoveryError>),
    /// Its directory cannot be used.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// Its listener cannot be opened.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// Its certificates cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// Its audit log cannot be opened.
    #[error(
        "cannot open the audit log {destination}: {cause}; correct audit.log, or set it to off"
    )]
    AuditLog {
        /// The value of `audit.log`.
        destination: String,
        /// The operating system's error.
        cause: std::io::Error,
    },
    /// The runtime is shutting down.
    #[error("startup was interrupted")]
    Interrupted,
}

impl StartError {
    /// Returns whether the error recurs at every start until an operator intervenes.
    pub fn needs_operator(&self) -> bool {
        match self {
            Self::Directory(error) => error.needs_operator(),
            Self::Bind(error) => error.needs_operator(),
            Self::Restore(_) | Self::Tls(_) | Self::AuditLog { .. } => true,
            Self::Interrupted => false,
        }
    }
}

/// An error that terminates the controller.
#[derive(Debug, thiserror::Error)]
pub enum Fatal {
    /// Bootstrapping the cluster cannot succeed.
    #[error(transparent)]
    Bootstrap(#[from] BootstrapError),
    /// The directory cannot be used.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// The raft store cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The Raft store failed. The entries that it acknowledged are still stored on the other
    /// controllers.
    #[error("{0}")]
    Store(String),
    /// The other controllers' log has diverged from the log applied here.
    #[error(
        "{0}. This controller is stopping and must not be started again before an operator has \
         investigated: keep its directory, which may hold the only copy of acknowledged changes. \
         Check for a controller whose directory was corrupted or restored from a backup, and see \
         \"What to do when\" in docs/operate/troubleshooting.md"
    )]
    Diverged(String),
    /// Another process runs with this controller's directory, now or at an earlier start.
    #[error(
        "{0}. It will not start again. If the other process started from an older copy while this controller \
         was stopped, stop that process. Then, or if the original is gone for good, delete the file {COPY_FILE} \
         in {path}. Only if this controller is the copy, empty that directory",
        path = .1.display()
    )]
    Copy(String, PathBuf),
    /// A recovery has continued the cluster without this controller.
    #[error(
        "{0}. Its log would continue the old quorum: move the content of {path} away, \
         start it again, and add it with `trimaran quorum add`",
        path = .1.display()
    )]
    Superseded(String, PathBuf),
    /// The raft core stopped.
    #[error("raft stopped: {0}")]
    Raft(String),
    /// The Raft timer settings are inconsistent.
    #[error("raft cannot be configured: {0}")]
    Config(String),
    /// A controller task panicked or was cancelled.
    #[error("a controller task failed: {0}")]
    TaskFailed(String),
}

impl Fatal {
    /// Returns the exit status: 2 if an operator must intervene, 70 if a restart may help.
    pub fn exit_status(&self) -> u8 {
        match self {
            Self::Directory(error) if !error.needs_operator() => 70,
            Self::Bootstrap(_)
            | Self::Directory(_)
            | Self::Open(_)
            | Self::Config(_)
            | Self::Copy(..)
            | Self::Superseded(..)
            | Self::Diverged(_) => 2,
            Self::Store(_) | Self::Raft(_) | Self::TaskFailed(_) => 70,
        }
    }
}

impl From<&StoreFault> for Fatal {
    fn from(fault: &StoreFault) -> Self {
        match fault {
            StoreFault::Disk { .. } => Self::Store(fault.to_string()),
            StoreFault::Contradicted { .. }
            | StoreFault::TwoLeaders { .. }
            | StoreFault::Diverged(_) => Self::Diverged(fault.to_string()),
        }
    }
}

impl From<WriteError> for Fatal {
    fn from(error: WriteError) -> Self {
        Self::Store(error.to_string())
    }
}

impl From<AdoptError> for Fatal {
    fn from(error: AdoptError) -> Self {
        Self::Bootstrap(BootstrapError::Adopt(error))
    }
}

impl From<RaftStartError> for Fatal {
    fn from(error: RaftStartError) -> Self {
        match error {
            RaftStartError::Config(error) => Self::Config(error.to_string()),
            RaftStartError::Load(error) => Self::Raft(error.to_string()),
        }
    }
}
