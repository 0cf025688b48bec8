//! The states of a session: what the broker requests, what the controllers report, and why the
//! session can end.

use std::time::Duration;

use trimaran_types::BrokerEpoch;

/// The state that the broker requests in its heartbeats.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SessionIntent {
    /// The broker requests to stay fenced, because its logs are not open yet.
    pub fence: bool,
    /// The broker requests a controlled shutdown.
    pub shutdown: bool,
}

impl SessionIntent {
    /// The broker is starting.
    pub const STARTING: Self = Self {
        fence: true,
        shutdown: false,
    };
    /// The broker is ready to serve.
    pub const SERVING: Self = Self {
        fence: false,
        shutdown: false,
    };
    /// The broker is handing over its leaderships before it stops.
    pub const STOPPING: Self = Self {
        fence: false,
        shutdown: true,
    };
}

/// The broker's state according to the latest heartbeat response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SessionState {
    /// The epoch of the current registration.
    pub broker_epoch: BrokerEpoch,
    /// Whether the controllers have fenced the broker.
    pub is_fenced: bool,
    /// Whether the broker has applied its own registration record.
    pub is_caught_up: bool,
    /// Whether the broker may shut down now.
    pub should_shut_down: bool,
    /// Whether the last heartbeat succeeded.
    pub is_connected: bool,
}

impl SessionState {
    /// Returns the state of a newly registered broker, which is fenced until its heartbeats report
    /// that it is ready.
    pub const fn registered(broker_epoch: BrokerEpoch) -> Self {
        Self {
            broker_epoch,
            is_fenced: true,
            is_caught_up: false,
            should_shut_down: false,
            is_connected: true,
        }
    }
}

/// A fatal session error, which stops the broker. All other failures are retried.
#[derive(Debug, thiserror::Error)]
pub enum SessionError {
    /// The controllers permanently reject this broker.
    #[error("the controllers rejected this broker: {message}")]
    Rejected {
        /// The controllers' error message.
        message: String,
    },
    /// Another live process is registered under this broker id.
    #[error(
        "another process is still registered under this node.id after {waited:?}: {message}; stop it \
         or give this broker another node.id"
    )]
    DuplicateRegistration {
        /// How long registration was retried.
        waited: Duration,
        /// The controllers' error message.
        message: String,
    },
    /// Another process runs with this broker's log directories, now or at an earlier start.
    #[error(
        "{message}. It will not start again. If the other process started from an older copy while this broker \
         was stopped, these log.dirs may have the only copy of acknowledged records: stop the other process. \
         Then, or if the original is gone for good, delete the file metadata/copied-node in the first of them. \
         Only if this broker is the copy, empty its log.dirs"
    )]
    Copy {
        /// The controllers' error message.
        message: String,
    },
    /// The controllers belong to a different cluster than the log directory.
    #[error(
        "the controllers registered this broker in cluster {theirs}, but its log directory \
         belongs to cluster {ours}"
    )]
    ClusterIdMismatch {
        /// The directory's cluster.
        ours: trimaran_types::ClusterId,
        /// The controllers' cluster.
        theirs: trimaran_types::ClusterId,
    },
    /// The session's thread cannot be started.
    #[error("cannot start the heartbeat thread: {0}")]
    Thread(std::io::Error),
}
