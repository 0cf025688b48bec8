//! [`Fatal`]: the unrecoverable errors of a broker.

use std::io;
use std::net::SocketAddr;

use trimaran_broker_cluster::metadata_follower::FollowerError;
use trimaran_broker_cluster::session::SessionError;
use trimaran_commit_log::LogDirError;
use trimaran_config::{UnusableDirectory, directory_advice};
use trimaran_data_plane::replicas::OpenAllError;
use trimaran_kerberos::KerberosError;
use trimaran_transport::{BindError, TlsError};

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
    /// The host name of a listener without TLS or authentication resolves to a non-loopback address.
    #[error(
        "{key}: {address} is not loopback, and {weakness}. Alternatively, listen on localhost, or \
         set allow_insecure = true to accept the risk"
    )]
    Insecure {
        /// The setting that configures the listener.
        key: &'static str,
        /// The resolved address.
        address: SocketAddr,
        /// What the listener lacks, and the remedy.
        weakness: String,
    },
    /// The certificates of a client listener cannot be used.
    #[error("listener {listener}: {error}")]
    Tls {
        /// The listener's name.
        listener: String,
        /// The cause and the remedy.
        error: TlsError,
    },
    /// The keytab of a client listener, or the Kerberos library, cannot be used.
    #[error("the listener {listener} cannot use GSSAPI: {error}")]
    Kerberos {
        /// The listener's name.
        listener: String,
        /// The cause and the remedy.
        error: KerberosError,
    },
    /// The certificates for the connections between nodes cannot be used.
    #[error(
        "TLS between nodes: {0}\nIf these files are meant only for clients, give the nodes their own \
         under listener.name.inter_node.ssl.*, or set security.inter.broker.protocol = PLAINTEXT"
    )]
    NodeTls(TlsError),
    /// The audit log cannot be opened.
    #[error(
        "audit.log: cannot open {destination}: {cause}; choose a file that the broker's user can \
         write, or stdout"
    )]
    AuditLog {
        /// The value of `audit.log`.
        destination: String,
        /// The I/O error.
        cause: io::Error,
    },
    /// A host in `max.connections.per.ip.overrides` does not resolve.
    #[error(
        "max.connections.per.ip.overrides: cannot resolve {host}: {cause}; correct the name, or use \
         an IP address"
    )]
    UnknownHost {
        /// The host name.
        host: String,
        /// The resolver's error.
        cause: io::Error,
    },
    /// No advertised address can be determined for a wildcard listener.
    #[error(
        "cannot determine an address to advertise for the wildcard listener {listener}: neither \
         the controllers' host names nor this machine's resolve to a usable address; set \
         advertised.listeners and advertised.listeners.inter_node"
    )]
    NoAddress {
        /// The listener.
        listener: SocketAddr,
    },
    /// The log directory cannot be used.
    #[error(transparent)]
    Directory(LogDirError),
    /// The log directory is not writable, or holds the data of another product or role.
    #[error(transparent)]
    UnusableDirectory(#[from] UnusableDirectory),
    /// The metadata log belongs to another cluster.
    #[error(transparent)]
    Metadata(#[from] FollowerError),
    /// A setting conflicts with the log directories or with the cluster.
    #[error(transparent)]
    Setting(trimaran_config::ConfigError),
    /// The controllers reject this broker.
    #[error(transparent)]
    Session(#[from] SessionError),
    /// The logs cannot be opened.
    #[error(transparent)]
    Logs(#[from] OpenAllError),
    /// The client for the object store cannot be created.
    #[error("cannot use {url} (remote.log.storage.url): {cause}")]
    Store {
        /// The prefix.
        url: String,
        /// The library's error.
        cause: String,
    },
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
    #[error("the task '{task}' ended unexpectedly, which is a bug in Trimaran: please report it")]
    TaskEnded {
        /// The task's name.
        task: &'static str,
    },
    /// No log directory works any more. Only the recovery at the next start can make one usable
    /// again.
    #[error(
        "every log directory is offline: {}, then restart this broker",
        directory_remedy()
    )]
    DirectoriesFailed,
}

fn directory_remedy() -> &'static str {
    match trimaran_logging::describe_panics() {
        Some(_) => "see the log for the cause, and report its panic as a bug in Trimaran",
        None => "check the disks",
    }
}

impl From<LogDirError> for Fatal {
    fn from(error: LogDirError) -> Self {
        match error {
            LogDirError::Io { path, source } => match directory_advice(&path, &source) {
                Some(advice) => Self::UnusableDirectory(UnusableDirectory::Inaccessible {
                    path,
                    cause: source,
                    advice,
                }),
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
            Self::UnusableDirectory(_) | Self::Metadata(_) | Self::Session(_) => true,
            Self::Insecure { .. } | Self::Tls { .. } | Self::NodeTls(_) => true,
            Self::Setting(_) | Self::Kerberos { .. } => true,
            Self::AuditLog { cause, .. } => cause.kind() != io::ErrorKind::StorageFull,
            Self::Directory(error) => is_foreign(error),
            Self::Logs(OpenAllError::DuplicateLog { .. }) => true,
            Self::Logs(OpenAllError::Dir(error)) => is_foreign(error),
            Self::Logs(OpenAllError::Log(_))
            | Self::NoAddress { .. }
            | Self::DirectoriesFailed
            | Self::UnknownHost { .. }
            | Self::Store { .. }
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
    use std::path::PathBuf;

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
