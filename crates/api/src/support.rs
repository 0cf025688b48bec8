//! The messages of `trimaran support-bundle`. Brokers and controllers serve their own reports, and
//! relay those of other nodes.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerId, ControllerId};

use crate::{ApiError, paths};

/// A broker or a controller, whose name is `broker-1` or `controller-1`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeId {
    /// The broker with this id.
    Broker(BrokerId),
    /// The controller with this id.
    Controller(ControllerId),
}

impl fmt::Display for NodeId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Broker(id) => write!(formatter, "broker-{id}"),
            Self::Controller(id) => write!(formatter, "controller-{id}"),
        }
    }
}

impl FromStr for NodeId {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let node = match name.split_once('-') {
            Some(("broker", id)) => id.parse().ok().map(BrokerId).map(Self::Broker),
            Some(("controller", id)) => id.parse().ok().map(ControllerId).map(Self::Controller),
            _ => None,
        };
        node.ok_or_else(|| {
            format!("'{name:.64}' is not a node; expected a name such as broker-1 or controller-2")
        })
    }
}

/// The nodes that one node knows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct KnownNodes {
    /// The name of the responding node, such as `broker-1`.
    pub served_by: String,
    /// Whether that node has yet to start serving other requests.
    pub is_starting: bool,
    /// The names of the registered brokers and of the controllers, whether they are running or not.
    pub nodes: Vec<String>,
    /// The reasons why nodes may be missing from the list.
    pub errors: Vec<String>,
}

/// One aspect of a node's state. Each has its own request, so that one that hangs withholds no other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReportKind {
    /// The node's identity and release.
    Version,
    /// The latest log lines.
    Log,
    /// The effective settings, without sensitive values.
    Settings,
    /// The reasons why the node is not ready.
    Readiness,
    /// A broker's problems.
    Problems,
    /// A controller's view of the quorum.
    Quorum,
    /// The metrics page.
    Metrics,
    /// The node's own metadata image as a tree, without credentials.
    Metadata,
}

impl ReportKind {
    /// All kinds.
    pub const ALL: [Self; 8] = [
        Self::Version,
        Self::Log,
        Self::Settings,
        Self::Readiness,
        Self::Problems,
        Self::Quorum,
        Self::Metrics,
        Self::Metadata,
    ];

    /// Returns the name of the report's file, which is also the value of the query parameter `file`.
    pub const fn file_name(self) -> &'static str {
        match self {
            Self::Version => "version.json",
            Self::Log => "log.txt",
            Self::Settings => "settings.json",
            Self::Readiness => "readiness.json",
            Self::Problems => "problems.json",
            Self::Quorum => "quorum.json",
            Self::Metrics => "metrics.txt",
            Self::Metadata => "metadata.json",
        }
    }

    /// Returns a route with the same content that every listener of `node` serves, even in a release
    /// without support reports.
    pub const fn equivalent_path(self, node: NodeId) -> Option<&'static str> {
        match (self, node) {
            (Self::Version, _) => Some(paths::CLUSTER),
            (Self::Readiness, _) => Some(paths::READYZ),
            (Self::Metrics, _) => Some(paths::METRICS),
            (Self::Problems, NodeId::Broker(_)) => Some(paths::PROBLEMS),
            (Self::Quorum, NodeId::Controller(_)) => Some(paths::QUORUM),
            (Self::Metadata, NodeId::Controller(_)) => Some(paths::METADATA_TREE),
            _ => None,
        }
    }
}

/// The reason why a node of an earlier release lacks a report.
pub const UNSUPPORTED_REPORT: &str = "the node runs an earlier release, which lacks this report";

/// The query of a request for a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReportQuery {
    /// The node to report on, or `None` for the one that receives the request.
    pub node: Option<NodeId>,
    /// The report.
    pub kind: ReportKind,
}

impl ReportQuery {
    /// Parses the parameters `node` and `file`.
    ///
    /// # Errors
    /// Returns status 400 if `file` is missing, or if either is invalid.
    pub fn parse(node: Option<&str>, file: Option<&str>) -> Result<Self, ApiError> {
        let mut kinds = ReportKind::ALL.into_iter();
        let Some(kind) = kinds.find(|kind| Some(kind.file_name()) == file) else {
            let names = ReportKind::ALL.map(ReportKind::file_name).join(", ");
            return Err(ApiError::new(400, format!("'file' must be one of {names}")));
        };
        let node = node.map(NodeId::from_str).transpose();
        let node = node.map_err(|message| ApiError::new(400, message))?;
        Ok(Self { node, kind })
    }
}
