//! [`Event`]: the inputs of the supervisor.

use tokio::sync::oneshot;

use super::node_name::DevNodeName;
use super::node_view::NodeView;
use super::readiness::Readiness;

/// One run of a node's process. Events from earlier runs are ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct NodeRun {
    pub(super) node: DevNodeName,
    pub(super) number: u64,
}

/// An action to perform on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Start,
    /// Sends SIGTERM and replies when the process has exited.
    Stop,
    /// Sends SIGKILL and replies when the process has exited.
    Kill,
}

/// The state of the node after an action, or the reason why the action was rejected.
pub(super) type ActionResult = Result<NodeView, String>;

/// An input of the supervisor.
#[derive(Debug)]
pub(super) enum Event {
    /// A request to start, stop or kill a node.
    ActionRequested(DevNodeName, Action, oneshot::Sender<ActionResult>),
    /// A request to add and start a broker.
    AddBrokerRequested(oneshot::Sender<ActionResult>),
    /// A process ended, with this status.
    Exited(NodeRun, String),
    /// The readiness reported by a node changed.
    Readiness(NodeRun, Readiness),
}
