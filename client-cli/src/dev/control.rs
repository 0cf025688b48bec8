//! The control protocol of `trimaran dev`: one JSON line in each direction, over a Unix socket in
//! the cluster's directory.

use std::io;
use std::os::unix::fs::MetadataExt as _;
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

/// Returns the brokers and then the controllers of a development cluster that runs for `directory`.
///
/// A stopped cluster is ignored, because another program may now use its ports.
pub(crate) fn running_targets(directory: &Path) -> Vec<Target> {
    candidate_directories(directory)
        .into_iter()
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
    // The demo's directory is only left behind for inspection.
    let left_behind = directory.join(crate::demo::DEFAULT_DIRECTORY);
    let mut candidates = candidate_directories(directory).into_iter();
    let Some(stopped) = candidates.find(|candidate| *candidate != left_behind) else {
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
    )).transient())
}

/// Returns the directories of the clusters that a command in `directory` may mean, the nearest first.
fn candidate_directories(directory: &Path) -> Vec<PathBuf> {
    // A cluster with a damaged layout counts, so that its commands do not reach another.
    let has_cluster = |candidate: &PathBuf| !matches!(Layout::open(candidate), Ok(None));
    let named = std::env::var_os(super::DIRECTORY_VARIABLE).filter(|name| !name.is_empty());
    // The directory of an ephemeral cluster is gone once that has stopped.
    if let Some(named) = named {
        return vec![named.into()];
    }
    // Any project may have a file with the layout's name.
    let own = Some(directory.join("")).filter(|own| matches!(Layout::open(own), Ok(Some(_))));
    let mut candidates = Vec::from_iter(own);
    candidates.extend(Some(directory.join(super::DEFAULT_DIRECTORY)).filter(has_cluster));
    let needs_project = candidates.is_empty();
    candidates.extend(Some(directory.join(crate::demo::DEFAULT_DIRECTORY)).filter(has_cluster));
    if needs_project {
        candidates.extend(enclosing_cluster(directory));
    }
    candidates
}

/// Returns the directory that the option `--data` means. Its default also finds the cluster of a parent directory.
pub(super) fn project_cluster(data: PathBuf) -> PathBuf {
    if data != Path::new(super::DEFAULT_DIRECTORY) || data.exists() {
        return data;
    }
    enclosing_cluster(Path::new(".")).unwrap_or(data)
}

/// Returns the user's own cluster in the nearest parent of `directory`. The home directory is not a project.
fn enclosing_cluster(directory: &Path) -> Option<PathBuf> {
    let home = std::env::home_dir().and_then(|home| home.canonicalize().ok());
    let directory = directory.canonicalize().ok()?;
    let parents = directory
        .ancestors()
        .skip(1)
        .filter(|parent| Some(*parent) != home.as_deref());
    let user = rustix::process::geteuid().as_raw();
    parents
        .map(|parent| parent.join(super::DEFAULT_DIRECTORY))
        .find(|candidate| {
            candidate
                .metadata()
                .is_ok_and(|metadata| metadata.uid() == user)
                && !matches!(Layout::open(candidate), Ok(None))
        })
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

    #[test]
    fn subdirectory_belongs_to_the_cluster_of_its_project() {
        let project = tempfile::tempdir_in("/tmp").unwrap();
        let (cluster, inner) = (
            project.path().join(super::super::DEFAULT_DIRECTORY),
            project.path().join("src/main"),
        );
        std::fs::create_dir_all(&inner).unwrap();
        assert!(reject_stopped_cluster(&inner).is_ok());
        let options = super::super::layout::LayoutOptions {
            controllers: Some(1),
            brokers: Some(1),
            base_port: None,
            secure: false,
            tiered: false,
        };
        let layout = Layout::open_or_create(&cluster, options).unwrap();
        assert!(reject_stopped_cluster(&inner).is_err());
        let socket = std::os::unix::net::UnixListener::bind(socket_path(&cluster)).unwrap();
        assert_eq!(
            running_targets(&inner)[0].servers,
            layout.broker_target().servers
        );
        drop(socket);
        std::fs::write(cluster.join("dev.json"), "").unwrap();
        for directory in [project.path(), &inner] {
            assert!(reject_stopped_cluster(directory).is_err());
        }
    }
}
