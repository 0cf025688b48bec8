//! [`explain`] describes the state of one [`Subject`], with its causes, effects and remedies.

use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerId, TopicPartition};

use crate::broker::explain_broker;
use crate::partition::explain_partition;
use crate::quorum::explain_quorum;
use crate::reassignment::explain_reassignment;
use crate::{ClusterFacts, CopyProgress};

/// What to explain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Subject {
    /// Whether the controllers have a quorum, and how many more may fail.
    Quorum,
    /// Why a broker is or is not in service.
    Broker(BrokerId),
    /// Why a partition is leaderless or under-replicated.
    Partition(TopicPartition),
    /// The progress of a partition's reassignment, and what delays it.
    Reassignment(TopicPartition),
}

/// The subject of an explanation does not exist.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnknownSubject {
    /// No broker is registered under this id.
    #[error("no broker {0} is registered")]
    Broker(BrokerId),
    /// The topic or its partition does not exist.
    #[error("there is no partition {0}")]
    Partition(TopicPartition),
}

/// Explains a subject. `progress` applies only to a reassignment. To complete the explanation of a
/// partition, pass the metadata log to [`crate::add_possible_losses`].
///
/// # Errors
/// Fails if the subject is not in the metadata of `facts`.
pub fn explain(
    facts: &ClusterFacts,
    subject: &Subject,
    progress: Option<CopyProgress>,
) -> Result<Explanation, UnknownSubject> {
    let find_partition = |name: &TopicPartition| {
        let partition = facts.partition(name);
        partition.ok_or_else(|| UnknownSubject::Partition(name.clone()))
    };
    Ok(match subject {
        Subject::Quorum => explain_quorum(facts),
        Subject::Broker(id) => explain_broker(facts, *id).ok_or(UnknownSubject::Broker(*id))?,
        Subject::Partition(name) => explain_partition(facts, find_partition(name)?),
        Subject::Reassignment(name) => {
            explain_reassignment(facts, name, find_partition(name)?.state, progress)
        }
    })
}

/// A verdict or an explanation, as a broker returns it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(rename = "{T}Diagnosis"))]
pub struct Diagnosis<T> {
    /// The verdict or the explanation.
    #[serde(flatten)]
    pub report: T,
    /// Whether the broker lacked facts from an active controller. The report then rests on what
    /// the broker knows, which may be out of date.
    pub is_partial: bool,
}

/// The state of a resource, with its causes, effects and remedies.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Explanation {
    /// The resource and its current state.
    pub state: String,
    /// The causes; empty if the resource is healthy.
    pub causes: Vec<String>,
    /// The effects on clients of the cluster.
    pub effects: Vec<String>,
    /// Suggested commands to paste or adapt.
    #[serde(rename = "try")]
    pub commands: Vec<String>,
}

impl Explanation {
    pub(crate) fn new(state: impl Into<String>) -> Self {
        Self {
            state: state.into(),
            ..Self::default()
        }
    }

    pub(crate) fn add_cause(&mut self, cause: impl Into<String>) {
        self.causes.push(cause.into());
    }

    pub(crate) fn add_effect(&mut self, effect: impl Into<String>) {
        self.effects.push(effect.into());
    }

    /// Adds a suggested command unless it is already listed.
    pub(crate) fn add_command(&mut self, command: impl Into<String>) {
        let command = command.into();
        if !self.commands.contains(&command) {
            self.commands.push(command);
        }
    }

    pub(crate) fn add_commands(&mut self, commands: impl IntoIterator<Item = String>) {
        commands.into_iter().for_each(|it| self.add_command(it));
    }

    /// Formats the explanation as text.
    pub fn text(&self) -> String {
        let mut text = self.state.clone();
        for (heading, lines) in [
            ("WHY", &self.causes),
            ("AFFECTS", &self.effects),
            ("TRY", &self.commands),
        ] {
            if !lines.is_empty() {
                text.push_str(&format!("\n\n{heading}\n  {}", lines.join("\n  ")));
            }
        }
        text
    }
}
