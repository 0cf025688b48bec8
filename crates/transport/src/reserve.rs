//! [`Reserve`]: the connections that a node keeps for replication, heartbeats, the quorum and health
//! checks, and the file descriptors that those need.

use std::os::fd::AsRawFd as _;
use std::time::Duration;

use http::{Method, Uri};
use rustix::process::{Resource, getrlimit};
use tokio::net::TcpStream;

/// How long a reserved connection may be idle, so that it soon becomes free again.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// The connections that an HTTP listener accepts beyond its limit. They serve only essential requests.
#[derive(Debug, Clone, Copy)]
pub struct Reserve {
    /// The number of connections.
    pub connections: usize,
    /// Whether the connections are for other nodes. Only those get the last file descriptors, and stay open
    /// after a response.
    pub is_for_nodes: bool,
    /// Returns whether the cluster or its monitoring depends on a request. Any other gets a 503 response.
    pub is_essential: fn(&Method, &Uri) -> bool,
}

impl Reserve {
    /// The usual size, which gives each node of a large cluster several connections.
    pub const CONNECTIONS: usize = 1_024;
}

/// Returns whether `socket` has taken one of the last descriptors of the process, which are reserved.
pub(crate) fn has_reserved_descriptor(socket: &TcpStream) -> bool {
    // The system assigns the lowest free number, so every lower descriptor is in use.
    let in_use = u64::from(socket.as_raw_fd().unsigned_abs());
    let limit = getrlimit(Resource::Nofile).current;
    limit.is_some_and(|limit| in_use >= available_to_clients(limit))
}

/// Returns `limit` minus half of the descriptors that the logs leave to connections.
fn available_to_clients(limit: u64) -> u64 {
    limit - (limit / 32).min(128)
}
