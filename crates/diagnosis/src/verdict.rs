//! [`Verdict`]: derives the health of a cluster from the collected facts.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_metadata::settings::{can_take_replicas, default_replication_factor};
use trimaran_metadata::{MIN_INSYNC_REPLICAS_DEFAULT, MetadataImage};
use trimaran_types::BrokerId;

use crate::broker::{explain_broker, has_lost_metadata, metadata_problem};
use crate::certificates::controller_problems;
use crate::clocks::clock_problems;
use crate::features::release_notes;
use crate::partition::explain_partition;
use crate::problems::{explain_node_problem, explain_problem, has_disk_trouble, reported_problems};
use crate::quorum::explain_quorum;
use crate::racks::rack_problem;
use crate::text::{counted, grouped};
use crate::{ClusterFacts, Explanation, QuorumHealth};

/// Maximum number of partitions to explain individually. The others are only counted.
const EXPLAINED_PARTITIONS_MAX: usize = 5;

/// The overall health of a cluster. The values are the exit codes, and follow the convention of
/// monitoring plugins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum HealthState {
    /// No problems were found.
    Healthy = 0,
    /// The cluster is fully available, but with reduced redundancy.
    Degraded = 1,
    /// The cluster is partly or fully unavailable.
    Critical = 2,
}

/// The number of partitions in total and in each unhealthy state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PartitionCounts {
    /// All partitions.
    pub all: usize,
    /// Partitions without a leader.
    pub leaderless: usize,
    /// Partitions with a leader, but with fewer in-sync replicas than `min.insync.replicas`.
    pub under_min_isr: usize,
    /// Partitions with fewer in-sync replicas than their replication factor.
    pub under_replicated: usize,
    /// Partitions with a leader and enough in-sync replicas, whose writes time out.
    pub timing_out: usize,
    /// Partitions with enough in-sync replicas, whose leader rejects writes because it lacks committed records.
    #[serde(default)]
    pub lacking_records: usize,
}

/// The health of a cluster, with explanations of its problems.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Verdict {
    /// The overall health.
    pub state: HealthState,
    /// A one-line summary.
    pub summary: String,
    /// The partitions, counted by state.
    pub partitions: PartitionCounts,
    /// The problems, most severe first.
    pub problems: Vec<Explanation>,
    /// Informational notes, which do not affect the state.
    pub notes: Vec<Explanation>,
}

impl Verdict {
    /// Evaluates the health of a cluster.
    pub fn from_facts(facts: &ClusterFacts) -> Self {
        let quorum = facts.active_quorum().map(QuorumHealth::from_status);
        let brokers = BrokerStates::from_facts(facts);
        let (mut partitions, unusable_partitions) = count_partitions(facts);
        let mut reported: Vec<_> = reported_problems(facts).collect();
        reported.sort_by_key(|(_, problem)| Reverse(problem.severity));
        let timing_out = reported.iter().map(|(_, problem)| problem);
        let timing_out = timing_out.filter(|problem| problem.kind == kinds::WRITES_TIMING_OUT);
        partitions.timing_out = timing_out.map(|problem| problem.partitions).sum();
        let (node_notes, of_nodes): (Vec<_>, Vec<_>) = controller_problems(facts)
            .into_iter()
            .chain(clock_problems(facts))
            .partition(|(_, problem)| problem.severity == Severity::Note);
        let all = reported.iter().map(|(_, problem)| *problem);
        let mut all = all.chain(of_nodes.iter().map(|(_, problem)| problem));
        let of_quorum = facts.active_quorum().map_or(&[][..], |it| &it.problems);
        let is_quorum_critical = of_quorum.iter().any(|it| it.severity == Severity::Critical);
        let is_critical = is_quorum_critical || all.any(|it| it.severity == Severity::Critical);
        let (informational, reported): (Vec<_>, Vec<_>) = reported
            .into_iter()
            .partition(|(_, problem)| problem.severity == Severity::Note);
        let explain_reported = |(id, problem): &(BrokerId, &Problem)| explain_problem(*id, problem);

        let mut problems = Vec::new();
        // The usual advice for a missing voter would destroy the metadata that only it has.
        if !is_quorum_critical
            && quorum.is_none_or(|quorum| quorum.alive < quorum.voters || quorum.catching_up > 0)
        {
            problems.push(explain_quorum(facts));
        }
        problems.extend(brokers.default_write_problem());
        let faulty = brokers.missing.iter().chain(&brokers.stale_metadata);
        let faulty = faulty.chain(&brokers.with_disk_trouble);
        problems.extend(faulty.filter_map(|id| explain_broker(facts, *id)));
        problems.extend(reported.iter().map(explain_reported));
        let explain_node = |(node, problem): &(String, _)| explain_node_problem(node, problem);
        problems.extend(of_nodes.iter().map(explain_node));
        problems.extend(unusable_partitions);
        let mut notes = release_notes(facts);
        notes.extend(informational.iter().map(explain_reported));
        notes.extend(node_notes.iter().map(explain_node));

        let racks = rack_problem(&facts.image);
        for problem in of_quorum.iter().chain(&racks) {
            let list = if problem.severity == Severity::Note {
                &mut notes
            } else {
                &mut problems
            };
            list.push(explain_node_problem("cluster", problem));
        }
        // If no broker follows the controllers, no metadata change takes effect.
        let is_frozen = quorum.is_none_or(|quorum| quorum.lacks_working_disks)
            || brokers.in_service == brokers.stale_metadata.len()
            || brokers.have_lost_metadata;
        let state = if is_frozen || is_critical || partitions.unusable() > 0 {
            HealthState::Critical
        } else if problems.is_empty() && partitions.under_replicated == 0 {
            HealthState::Healthy
        } else {
            HealthState::Degraded
        };
        let reporting: BTreeSet<BrokerId> = reported.iter().map(|(id, _)| *id).collect();
        Self {
            state,
            summary: summary(quorum, partitions, &brokers, reporting.len()),
            partitions,
            problems,
            notes,
        }
    }

    /// Formats the verdict as text.
    pub fn text(&self) -> String {
        let label = match self.state {
            HealthState::Healthy => "HEALTHY",
            HealthState::Degraded => "DEGRADED",
            HealthState::Critical => "CRITICAL",
        };
        let mut text = format!("{label}  {}", self.summary);
        let mut shown = BTreeSet::new();
        for problem in &self.problems {
            text.push_str(&format!("\n\n{}", format_brief(problem, &mut shown)));
        }
        for note in &self.notes {
            text.push_str(&format!("\n\nnote: {}", format_brief(note, &mut shown)));
        }
        text
    }
}

/// Formats the state, the causes and the first suggested command. It adds the further commands that can change
/// the cluster, unless they are already `shown`.
fn format_brief<'a>(explanation: &'a Explanation, shown: &mut BTreeSet<&'a str>) -> String {
    let mut text = explanation.state.clone();
    for cause in &explanation.causes {
        text.push_str(&format!("\n  why: {cause}"));
    }
    for (position, command) in explanation.commands.iter().enumerate() {
        let is_new = shown.insert(command) && !command.starts_with("curl ");
        if position == 0 || is_new {
            text.push_str(&format!("\n  try: {command}"));
        }
    }
    text
}

impl PartitionCounts {
    /// The number of partitions that cannot be written.
    const fn unusable(&self) -> usize {
        self.leaderless + self.under_min_isr + self.timing_out + self.lacking_records
    }
}

/// The brokers by their state. Each is in at most one of the lists.
struct BrokerStates {
    in_service: usize,
    /// The brokers in service that a topic with the default settings needs for a write, if there are fewer.
    needed_by_new_topics: Option<usize>,
    /// Brokers that are out of service. One without replicas counts only if new topics need it.
    missing: Vec<BrokerId>,
    /// In service, but with stale metadata.
    stale_metadata: Vec<BrokerId>,
    /// In service, with a full or failed disk.
    with_disk_trouble: Vec<BrokerId>,
    /// Whether any broker has metadata that the controllers have lost.
    have_lost_metadata: bool,
}

impl BrokerStates {
    fn from_facts(facts: &ClusterFacts) -> Self {
        let ids = facts.image.brokers.iter().map(|broker| broker.broker_id);
        let (active, mut missing): (Vec<_>, Vec<_>) =
            ids.partition(|id| facts.image.brokers.is_active(*id));
        let takes_replicas = |id: &BrokerId| {
            let broker = facts.image.brokers.get(*id);
            broker.is_some_and(|broker| can_take_replicas(&facts.image, broker))
        };
        let needed = default_min_insync_replicas(&facts.image);
        let lacks_brokers = active.iter().filter(|id| takes_replicas(id)).count() < needed
            && missing.iter().any(takes_replicas);
        missing.retain(|id| {
            facts.image.partitions_hosted_on(*id).next().is_some()
                || has_lost_metadata(facts, *id)
                || (lacks_brokers && takes_replicas(id))
        });
        let mut all = active.iter().chain(&missing);
        let have_lost_metadata = all.any(|id| has_lost_metadata(facts, *id));
        let in_service = active.len();
        let (stale_metadata, mut with_disk_trouble): (Vec<_>, Vec<_>) = active
            .into_iter()
            .partition(|id| metadata_problem(facts, *id).is_some());
        with_disk_trouble.retain(|id| has_disk_trouble(facts, *id));
        Self {
            in_service,
            needed_by_new_topics: lacks_brokers.then_some(needed),
            missing,
            stale_metadata,
            with_disk_trouble,
            have_lost_metadata,
        }
    }

    fn default_write_problem(&self) -> Option<Explanation> {
        let needed = counted(self.needed_by_new_topics?, "broker");
        let mut explanation =
            Explanation::new("too few brokers are in service for writes to a new topic".to_owned());
        explanation.add_cause(format!(
            "by default, min.insync.replicas needs {needed} that can take replicas"
        ));
        explanation.add_command("trimaran broker list");
        Some(explanation)
    }
}

/// Returns the in-sync replicas that a new topic needs. Defaults that only the controllers' files have are unknown here.
fn default_min_insync_replicas(image: &MetadataImage) -> usize {
    let (_, configured) = image.cluster_default("min.insync.replicas");
    let minimum = configured.and_then(|value| value.parse().ok());
    let replicas = usize::try_from(default_replication_factor(image)).unwrap_or(1);
    minimum.unwrap_or(MIN_INSYNC_REPLICAS_DEFAULT).min(replicas)
}

/// Formats the first line of the verdict. `quorum` is absent if there is no leader, and `reporting`
/// is the number of brokers that report problems.
fn summary(
    quorum: Option<QuorumHealth>,
    partitions: PartitionCounts,
    brokers: &BrokerStates,
    reporting: usize,
) -> String {
    let mut summary = format!(
        "{} of {} partitions can be written, {} under-replicated; {} in service",
        grouped(partitions.all.saturating_sub(partitions.unusable())),
        grouped(partitions.all),
        grouped(partitions.under_replicated),
        counted(brokers.in_service, "broker")
    );
    for (count, state) in [
        (brokers.missing.len(), "missing"),
        (
            brokers.stale_metadata.len(),
            "not following the controllers",
        ),
        (
            brokers.with_disk_trouble.len(),
            "with a full or failed disk",
        ),
        (reporting, "with problems"),
    ] {
        if count > 0 {
            summary.push_str(&format!(", {count} {state}"));
        }
    }
    summary.push_str(&match quorum {
        None => "; NO QUORUM".to_owned(),
        Some(quorum) if quorum.lacks_working_disks => format!(
            "; {} of {} controllers, but NO QUORUM of working disks",
            quorum.alive, quorum.voters
        ),
        Some(quorum) => format!(
            "; {} of {} controllers, {} more may fail",
            quorum.alive, quorum.voters, quorum.tolerated_failures
        ),
    });
    summary
}

/// Counts the partitions by state, and explains the first few that cannot be written.
fn count_partitions(facts: &ClusterFacts) -> (PartitionCounts, Vec<Explanation>) {
    let mut partitions = PartitionCounts::default();
    let mut explained = Vec::new();
    for partition in facts.image.partitions() {
        let state = partition.state;
        let minimum = facts
            .image
            .min_insync_replicas(&partition.topic.name, state);
        partitions.all += 1;
        partitions.under_replicated += usize::from(state.is_under_replicated());
        let is_unusable = if state.leader.is_none() {
            partitions.leaderless += 1;
            true
        } else {
            let is_under_min_isr = state.isr.len() < minimum;
            partitions.under_min_isr += usize::from(is_under_min_isr);
            let lacks_records = !is_under_min_isr && !state.history.holders().is_empty();
            partitions.lacking_records += usize::from(lacks_records);
            is_under_min_isr || lacks_records
        };
        if is_unusable && explained.len() < EXPLAINED_PARTITIONS_MAX {
            explained.push(explain_partition(facts, partition));
        }
    }
    (partitions, explained)
}
