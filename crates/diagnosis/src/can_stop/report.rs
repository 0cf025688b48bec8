//! The request and the response of `GET /v1/can-stop`.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use trimaran_api::{ApiError, paths};
use trimaran_types::{BrokerId, ControllerId, KafkaError, PartitionIndex, TopicName};

use crate::text::list;

/// The nodes that would stop together. Brokers and controllers have separate ids.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StoppingNodes {
    /// The ids of the brokers.
    pub brokers: BTreeSet<BrokerId>,
    /// The ids of the controllers.
    pub controllers: BTreeSet<ControllerId>,
}

impl StoppingNodes {
    /// The query parameter that lists brokers.
    pub const BROKERS: &str = "brokers";
    /// The query parameter that lists controllers.
    pub const CONTROLLERS: &str = "controllers";

    /// Reads the decoded query parameters, each of which is a comma-separated list of ids.
    ///
    /// # Errors
    /// Returns status 400 unless the query names a node. Unknown parameters are rejected too, because
    /// ignoring a misspelt one would approve a stop that was not checked.
    pub fn from_query(parameters: &[(String, String)]) -> Result<Self, ApiError> {
        let mut nodes = Self::default();
        for (name, ids) in parameters {
            for id in ids.split(',') {
                match name.as_str() {
                    Self::BROKERS => nodes.brokers.insert(BrokerId(parse_id(id)?)),
                    Self::CONTROLLERS => nodes.controllers.insert(ControllerId(parse_id(id)?)),
                    _ => return Err(invalid_query(&format!("unknown parameter '{name:.64}'"))),
                };
            }
        }
        if parameters.is_empty() {
            return Err(invalid_query("the query names no node"));
        }
        Ok(nodes)
    }

    /// Returns the query parameters that name these nodes.
    pub fn to_query(&self) -> Vec<(&'static str, String)> {
        let brokers = self
            .brokers
            .iter()
            .map(|id| (Self::BROKERS, id.to_string()));
        let controllers = self
            .controllers
            .iter()
            .map(|id| (Self::CONTROLLERS, id.to_string()));
        brokers.chain(controllers).collect()
    }

    /// Returns the path and the query of the request that checks these nodes.
    pub fn to_path(&self) -> String {
        let pairs = self.to_query().into_iter();
        let pairs: Vec<String> = pairs.map(|(name, id)| format!("{name}={id}")).collect();
        format!("{}?{}", paths::CAN_STOP, pairs.join("&"))
    }

    /// Returns a text such as `brokers 1,2 and controller 1`.
    pub(super) fn describe(&self) -> String {
        let roles = [
            describe_role("broker", &self.brokers),
            describe_role("controller", &self.controllers),
        ];
        Vec::from_iter(roles.into_iter().flatten()).join(" and ")
    }
}

fn describe_role<T: Display>(role: &str, ids: &BTreeSet<T>) -> Option<String> {
    let plural = if ids.len() == 1 { "" } else { "s" };
    (!ids.is_empty()).then(|| format!("{role}{plural} {}", list(&Vec::from_iter(ids))))
}

fn parse_id<T: FromStr>(text: &str) -> Result<T, ApiError> {
    text.parse()
        .map_err(|_| invalid_query(&format!("'{text:.64}' is not a node id")))
}

fn invalid_query(cause: &str) -> ApiError {
    invalid_request(format!("{cause}; an example is ?brokers=1,2&controllers=3"))
}

pub(super) fn invalid_request(message: String) -> ApiError {
    ApiError::kafka(KafkaError::InvalidRequest, message).with_code(400)
}

/// Whether the nodes can stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum StopState {
    /// The stop would harm neither a partition nor the quorum.
    Safe,
    /// The stop would do harm, while a replica or a voter that could lessen it is down or behind.
    Unsafe,
    /// The stop would do harm at any time, because there are too few other replicas or voters.
    Unavoidable,
    /// No active controller has confirmed the state of the cluster.
    Unknown,
}

impl StopState {
    /// Returns whether a later check may have a better result.
    pub const fn may_improve(self) -> bool {
        matches!(self, Self::Unsafe | Self::Unknown)
    }
}

/// What a stop would do to a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum StopEffect {
    /// No in-sync replica would be left to lead it.
    Offline,
    /// It would reject writes with `acks=all`.
    BelowMinIsr,
}

/// A partition that the stop would harm.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PartitionAtRisk {
    /// The topic, which may be an internal one.
    pub topic: TopicName,
    /// The partition's index.
    pub partition: PartitionIndex,
    /// What would happen to the partition.
    pub effect: StopEffect,
    /// The working in-sync replicas that would remain.
    pub remaining: Vec<BrokerId>,
    /// The partition's `min.insync.replicas`, capped at its number of replicas.
    pub required: usize,
    /// The other replicas that are down or behind. If there are none, waiting cannot help.
    pub waiting_for: Vec<BrokerId>,
}

/// The voters of a quorum that the stop would leave without a majority.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct QuorumAtRisk {
    /// The working voters that would remain.
    pub remaining: Vec<ControllerId>,
    /// The size of a majority.
    pub required: usize,
    /// The other voters that are down or behind. If there are none, waiting cannot help.
    pub waiting_for: Vec<ControllerId>,
}

/// What would happen if some nodes stopped now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StopReport {
    /// Whether the nodes can stop.
    pub state: StopState,
    /// One sentence with the counts. It names no topic and no address.
    pub summary: String,
    /// The nodes that were checked, with both roles of each combined node.
    pub nodes: StoppingNodes,
    /// The number of partitions that would go offline.
    pub partitions_offline: usize,
    /// The number of other partitions that would be below `min.insync.replicas`.
    pub partitions_below_min_isr: usize,
    /// The first 1,000 of all these partitions, beginning with those for which waiting can help.
    pub partitions: Vec<PartitionAtRisk>,
    /// The quorum, if it would be lost.
    pub quorum: Option<QuorumAtRisk>,
    /// Why other nodes do not count as working, or why the state is unknown.
    pub notes: Vec<String>,
}

impl StopReport {
    /// Creates the report for a check that the active controller has not made, because of `cause`.
    pub fn unknown(nodes: StoppingNodes, cause: String) -> Self {
        Self {
            state: StopState::Unknown,
            summary: format!(
                "no active controller has confirmed that {} can stop",
                nodes.describe()
            ),
            nodes,
            partitions_offline: 0,
            partitions_below_min_isr: 0,
            partitions: Vec::new(),
            quorum: None,
            notes: vec![cause],
        }
    }

    /// Returns why `/readyz?probe=stop` fails; empty if it passes. Unavoidable harm passes, because
    /// it would otherwise delay every stop to no purpose.
    pub fn into_probe_reasons(self) -> Vec<String> {
        Vec::from_iter(self.state.may_improve().then_some(self.summary))
    }
}
