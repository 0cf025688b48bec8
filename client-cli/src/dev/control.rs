//! The control protocol of `trimaran dev`: one JSON line in each direction, over a Unix socket in
//! the cluster's directory.

use std::io;
use std::os::unix::net::{SocketAddr, UnixStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::layout::Layout;
use super::node_name::{DevNodeName, DevNodeRole};
use super::node_view::NodeView;
use crate::connection::Target;
use crate::failure::{Failure, Result};

/// Maximum size of one line, in bytes.
pub(super) const LINE_BYTES_MAX: u64 = 256 * 1024;

/// The response timeout, long enough for a graceful stop.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// A control request from another terminal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "command", rename_all = "kebab-case")]
pub(super) enum Request {
    Kill { node: DevNodeName },
    Stop { node: DevNodeName },
    Start { node: DevNodeName },
    AddBroker,
    Status,
}

/// The response to a control request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Response {
    /// The current state of the affected nodes.
    Nodes(Vec<NodeView>),
    /// The reason why the request was rejected.
    #[serde(rename = "refused")]
    Rejected(String),
}

/// Returns the control socket path of the cluster in `directory`.
pub(super) fn socket_path(directory: &Path) -> PathBuf {
    directory.join("dev.sock")
}

/// Calls `open` with a path of the control socket that fits into a socket address.
pub(super) fn open_socket<T>(
    directory: &Path,
    open: impl FnOnce(PathBuf) -> io::Result<T>,
) -> io::Result<T> {
    let path = socket_path(directory);
    if SocketAddr::from_pathname(&path).is_ok() {
        return open(path);
    }
    // TMPDIR may be what makes the path too long.
    let temporary = tempfile::tempdir_in("/tmp")?;
    let link = temporary.path().join("cluster");
    std::os::unix::fs::symlink(std::path::absolute(directory)?, &link)?;
    open(socket_path(&link))
}

/// Returns the brokers and then the controllers of a development cluster that runs in `directory`
/// or one of its default subdirectories.
///
/// A stopped cluster is ignored, because another program may now use its ports.
pub(crate) fn running_targets(directory: &Path) -> Vec<Target> {
    candidate_directories(directory)
        .filter(|candidate| open_socket(candidate, UnixStream::connect).is_ok())
        .find_map(|candidate| Layout::open(&candidate).ok().flatten())
        .map(|layout| {
            vec![
                layout.broker_target(),
                layout.target(DevNodeRole::Controller),
            ]
        })
        .unwrap_or_default()
}

/// Fails if `directory` has a development cluster. The caller has found none running, and would otherwise reach another cluster.
pub(crate) fn reject_stopped_cluster(directory: &Path) -> Result {
    let is_cluster = |candidate: &PathBuf| matches!(Layout::open(candidate), Ok(Some(_)));
    // The demo's directory is only left behind for inspection.
    let mut candidates = candidate_directories(directory)
        .filter(|candidate| !candidate.ends_with(crate::demo::DEFAULT_DIRECTORY));
    let Some(stopped) = candidates.find(is_cluster) else {
        return Ok(());
    };
    let stopped = stopped
        .strip_prefix(".")
        .ok()
        .filter(|path| *path != Path::new(""))
        .unwrap_or(&stopped)
        .display();
    Err(Failure::failed(format!("the development cluster in {stopped} is not running")).try_next(format!(
        "start it: trimaran dev --data {stopped}; name another cluster with --server or --profile; or delete it: trimaran dev reset --data {stopped}"
    )))
}

fn candidate_directories(directory: &Path) -> impl Iterator<Item = PathBuf> {
    let names = ["", super::DEFAULT_DIRECTORY, crate::demo::DEFAULT_DIRECTORY];
    names.into_iter().map(|name| directory.join(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_serialised_as_plain_json() {
        let request = Request::Kill {
            node: DevNodeName::broker(2),
        };
        let line = r#"{"command":"kill","node":"broker-2"}"#;
        assert_eq!(serde_json::to_string(&request).unwrap(), line);
        assert_eq!(serde_json::from_str::<Request>(line).unwrap(), request);
        assert!(serde_json::from_str::<Request>(r#"{"command":"kill"}"#).is_err());
        assert!(serde_json::from_str::<Request>(r#"{"command":"eat","node":"broker-2"}"#).is_err());
    }

    #[test]
    fn running_targets_ignores_a_stopped_cluster() {
        let directory = tempfile::tempdir().unwrap();
        let options = super::super::layout::LayoutOptions {
            controllers: Some(1),
            brokers: Some(2),
            base_port: None,
            secure: false,
            tiered: false,
        };
        let layout = Layout::open_or_create(directory.path(), options).unwrap();
        assert_eq!(running_targets(directory.path()), []);
        let _socket =
            std::os::unix::net::UnixListener::bind(socket_path(directory.path())).unwrap();
        assert_eq!(running_targets(directory.path())[0], layout.broker_target());
    }
}
