//! [`NodeView`]: the status of a node as shown to users.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::node_name::DevNodeName;

/// The lifecycle state of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum NodeState {
    /// The process is running but not ready.
    Starting,
    /// The node is ready.
    Ready,
    /// A graceful stop was requested.
    Stopping,
    /// The node stopped on request.
    Stopped,
    /// The node was killed on request.
    Killed,
    /// The process exited unexpectedly.
    Died,
}

impl NodeState {
    /// Returns the state name, which matches the JSON form.
    pub(crate) const fn text(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Ready => "ready",
            Self::Stopping => "stopping",
            Self::Stopped => "stopped",
            Self::Killed => "killed",
            Self::Died => "died",
        }
    }
}

/// The status of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeView {
    pub(crate) node: DevNodeName,
    pub(crate) state: NodeState,
    /// The reason why the node is not ready, or its exit status.
    pub(crate) detail: Option<String>,
    /// The process id while the node runs.
    pub(crate) pid: Option<u32>,
    /// The node's HTTP address.
    pub(crate) address: String,
    /// Whether that address uses TLS.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) tls: bool,
    /// The path of the node's log file.
    pub(crate) log: PathBuf,
}

/// The columns of [`row`].
pub(crate) const HEADER: [&str; 5] = ["NODE", "STATE", "ADDRESS", "PID", "DETAIL"];

/// A line of the table of nodes.
pub(crate) fn row(view: &NodeView) -> Vec<String> {
    vec![
        view.node.to_string(),
        view.state.text().to_owned(),
        format!(
            "{}://{}",
            if view.tls { "https" } else { "http" },
            view.address
        ),
        view.pid
            .map_or_else(|| "-".to_owned(), |pid| pid.to_string()),
        view.detail.clone().unwrap_or_default(),
    ]
}
