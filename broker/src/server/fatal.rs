//! [`Fatal`]: the unrecoverable errors of a broker.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use trimaran_commit_log::LogDirError;
use trimaran_config::directory_advice;
use trimaran_data_plane::replicas::OpenAllError;
use trimaran_transport::BindError;

use crate::cluster::metadata_follower::FollowerError;
use crate::cluster::session::SessionError;

/// An error that ends the broker process.
#[derive(Debug, thiserror::Error)]
pub enum Fatal {
    /// A listener cannot be opened.
    #[error("{key}: {error}")]
    Bind {
        /// The setting that configures the listener.
        key: &'static str,
        /// The bind error.
        error: BindError,
    },
    /// No advertised address can be determined for a wildcard listener.
    #[error(
        "cannot determine an address to advertise for the wildcard listener {listener}: neither \
         the controllers' host names nor this machine's resolve to a usable address; set \
         advertised.listeners.client and advertised.listeners.inter_node"
    )]
    NoAddress {
        /// The listener.
        listener: SocketAddr,
    },
    /// The log directory cannot be used.
    #[error(transparent)]
    Directory(LogDirError),
    /// The log directory is not writable.
    #[error("cannot use {}: {cause}: {advice}", path.display())]
    Forbidden {
        /// The file or directory.
        path: PathBuf,
        /// The I/O error.
        cause: io::Error,
        /// The remedy to show to the operator.
        advice: &'static str,
    },
    /// The metadata log belongs to another cluster.
    #[error(transparent)]
    Metadata(#[from] FollowerError),
    /// The controllers reject this broker.
    #[error(transparent)]
    Session(#[from] SessionError),
    /// The logs cannot be opened.
    #[error(transparent)]
    Logs(#[from] OpenAllError),
    /// The operating system did not provide a thread, socket or signal handler.
    #[error("cannot obtain {what} from the operating system")]
    System {
        /// The resource that was requested.
        what: &'static str,
        /// The I/O error.
        #[source]
        cause: std::io::Error,
    },
    /// A task that must run until shutdown has ended, which indicates a bug.
    #[error("the task '{task}' ended unexpectedly")]
    TaskEnded {
        /// The task's name.
        task: &'static str,
    },
}

impl From<LogDirError> for Fatal {
    fn from(error: LogDirError) -> Self {
        match error {
            LogDirError::Io { path, source } => match directory_advice(&source) {
                Some(advice) => Self::Forbidden {
                    path,
                    cause: source,
                    advice,
                },
                None => Self::Directory(LogDirError::Io { path, source }),
            },
            other => Self::Directory(other),
        }
    }
}

impl Fatal {
    /// Returns whether the error will recur on every start until an operator intervenes. A port or
    /// directory that another process holds, or a full or missing disk, may become available by
    /// itself.
    pub fn needs_operator(&self) -> bool {
        match self {
            Self::Bind { error, .. } => error.needs_operator(),
            Self::Forbidden { .. } | Self::Metadata(_) | Self::Session(_) => true,
            Self::Directory(error) => is_foreign(error),
            Self::Logs(OpenAllError::DuplicateLog { .. }) => true,
            Self::Logs(OpenAllError::Dir(error)) => is_foreign(error),
            Self::Logs(OpenAllError::Log(_))
            | Self::NoAddress { .. }
            | Self::System { .. }
            | Self::TaskEnded { .. } => false,
        }
    }
}

/// Returns whether the directory belongs to another cluster or node, or its owner cannot be
/// determined.
fn is_foreign(error: &LogDirError) -> bool {
    match error {
        LogDirError::OtherCluster { .. }
        | LogDirError::OtherNode { .. }
        | LogDirError::MissingMetaProperties { .. }
        | LogDirError::InvalidMeta { .. } => true,
        LogDirError::InUse { .. } | LogDirError::DirFailed(_) | LogDirError::Io { .. } => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_permanent_errors_need_an_operator() {
        let io_error = |code: i32| {
            Fatal::from(LogDirError::Io {
                path: "/data/1".into(),
                source: io::Error::from_raw_os_error(code),
            })
        };
        let read_only = io_error(rustix::io::Errno::ROFS.raw_os_error());
        assert!(read_only.needs_operator());
        let message = read_only.to_string();
        for part in ["/data/1", "Read-only file system", "ReadWritePaths="] {
            assert!(message.contains(part), "{message}");
        }
        assert!(!io_error(rustix::io::Errno::NOSPC.raw_os_error()).needs_operator());
        let data_dir = PathBuf::from("/data/1");
        let in_use = Fatal::from(LogDirError::InUse {
            data_dir: data_dir.clone(),
        });
        assert!(!in_use.needs_operator());
        assert!(Fatal::from(LogDirError::MissingMetaProperties { data_dir }).needs_operator());
    }
}
