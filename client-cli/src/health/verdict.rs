//! [`Verdict`]: derives the health of a cluster from the collected facts. Performs no I/O.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serde::Serialize;
use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_types::BrokerId;

use crate::explain::{self, Explanation, Facts};
use crate::output::{counted, grouped};
use crate::quorum::QuorumHealth;

/// Partitions that are explained one by one; the others are as many more of the same.
const PARTITIONS_MAX: usize = 5;

/// How well a cluster is. The numbers are those of monitoring plugins, and exit codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum State {
    /// Nothing is missing.
    Healthy = 0,
    /// All of it works, with less to spare.
    Degraded = 1,
    /// Something does not work.
    Critical = 2,
}

/// How many of the partitions lack what.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub(super) struct Partitions {
    all: usize,
    /// Without a leader.
    leaderless: usize,
    /// With a leader, and fewer in sync than `min.insync.replicas`.
    under_min_isr: usize,
    /// With fewer replicas in sync than there are to be.
    under_replicated: usize,
    /// With a leader and enough in-sync replicas, but writes time out.
    timing_out: usize,
}

/// Whether a cluster is well, and why not.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Verdict {
    pub(super) state: State,
    /// One line.
    pub(super) summary: String,
    pub(super) partitions: Partitions,
    /// What is wrong, the worst first.
    pub(super) problems: Vec<Explanation>,
    /// What is worth knowing, and no fault.
    pub(super) notes: Vec<Explanation>,
}

impl Verdict {
    /// Judges a cluster.
    pub(super) fn of(facts: &Facts) -> Self {
        let strength = QuorumHealth::from_status(&facts.quorum);
        let has_leader = facts.quorum.leader_id.is_some();
        let brokers = Brokers::of(facts);
        let (mut partitions, unusable_partitions) = count(facts);
        let mut reported: Vec<_> = explain::reported_problems(facts).collect();
        reported.sort_by_key(|(_, problem)| Reverse(problem.severity));
        let timing_out = reported.iter().map(|(_, problem)| problem);
        let timing_out = timing_out.filter(|it| it.kind == kinds::WRITES_TIMING_OUT);
        partitions.timing_out = timing_out.map(|it| it.partitions).sum();
        let is_critical = reported
            .iter()
            .any(|(_, it)| it.severity == Severity::Critical);
        let (noted, reported): (Vec<_>, Vec<_>) = reported
            .into_iter()
            .partition(|(_, problem)| problem.severity == Severity::Note);
        let explain_reported =
            |(id, problem): &(BrokerId, &Problem)| explain::problem(*id, problem);

        let mut problems = Vec::new();
        if !has_leader || strength.alive < strength.voters {
            problems.push(explain::quorum(facts));
        }
        let faulty = brokers.missing.iter().chain(&brokers.stale_metadata);
        let faulty = faulty.chain(&brokers.with_disk_trouble);
        problems.extend(faulty.filter_map(|id| explain::broker(facts, *id)));
        problems.extend(reported.iter().map(explain_reported));
        problems.extend(unusable_partitions);
        let mut notes = explain::features(facts);
        notes.extend(noted.iter().map(explain_reported));

        // If no broker follows the controllers, no metadata change takes effect.
        let is_frozen = !has_leader || brokers.in_service == brokers.stale_metadata.len();
        let state = if is_frozen || is_critical || partitions.unusable() > 0 {
            State::Critical
        } else if problems.is_empty() && partitions.under_replicated == 0 {
            State::Healthy
        } else {
            State::Degraded
        };
        let reporting: BTreeSet<BrokerId> = reported.iter().map(|(id, _)| *id).collect();
        Self {
            state,
            summary: summary(facts, partitions, &brokers, reporting.len()),
            partitions,
            problems,
            notes,
        }
    }

    /// The verdict for people.
    pub(super) fn text(&self) -> String {
        let word = match self.state {
            State::Healthy => "HEALTHY",
            State::Degraded => "DEGRADED",
            State::Critical => "CRITICAL",
        };
        let mut text = format!("{word}  {}", self.summary);
        for problem in &self.problems {
            text.push_str(&format!("\n\n{}", in_short(problem)));
        }
        for note in &self.notes {
            text.push_str(&format!("\n\nnote: {}", in_short(note)));
        }
        text
    }
}

/// Formats the state, the causes and the first suggested command.
fn in_short(explanation: &Explanation) -> String {
    let mut text = explanation.state.clone();
    for cause in &explanation.causes {
        text.push_str(&format!("\n  why: {cause}"));
    }
    if let Some(command) = explanation.commands.first() {
        text.push_str(&format!("\n  try: {command}"));
    }
    text
}

impl Partitions {
    /// The number of partitions that cannot be written.
    const fn unusable(&self) -> usize {
        self.leaderless + self.under_min_isr + self.timing_out
    }
}

/// The brokers by their state. Each is in at most one of the lists.
struct Brokers {
    in_service: usize,
    /// Out of service while they host replicas. An empty broker that was stopped is not missing.
    missing: Vec<BrokerId>,
    /// In service, but with stale metadata.
    stale_metadata: Vec<BrokerId>,
    /// In service, with a full or failed disk.
    with_disk_trouble: Vec<BrokerId>,
}

impl Brokers {
    fn of(facts: &Facts) -> Self {
        let ids = facts.image.brokers.iter().map(|it| it.broker_id);
        let (active, mut missing): (Vec<_>, Vec<_>) =
            ids.partition(|id| facts.image.brokers.is_active(*id));
        missing.retain(|id| facts.image.partitions_hosted_on(*id).next().is_some());
        let in_service = active.len();
        let (stale_metadata, mut with_disk_trouble): (Vec<_>, Vec<_>) = active
            .into_iter()
            .partition(|id| explain::trouble_of_broker(facts, *id).is_some());
        with_disk_trouble.retain(|id| explain::has_disk_trouble(facts, *id));
        Self {
            in_service,
            missing,
            stale_metadata,
            with_disk_trouble,
        }
    }
}

/// The first line of the verdict. `reporting` is the number of brokers that report problems.
fn summary(facts: &Facts, partitions: Partitions, brokers: &Brokers, reporting: usize) -> String {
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
    let strength = QuorumHealth::from_status(&facts.quorum);
    summary.push_str(&match facts.quorum.leader_id {
        None => "; NO QUORUM".to_owned(),
        Some(_) => format!(
            "; {} of {} controllers, {} more may fail",
            strength.alive, strength.voters, strength.spare
        ),
    });
    summary
}

/// Counts the partitions, and explains the first that cannot be written.
fn count(facts: &Facts) -> (Partitions, Vec<Explanation>) {
    let mut partitions = Partitions::default();
    let mut explained = Vec::new();
    for found in facts.image.partitions() {
        let state = found.state;
        let minimum = facts.image.min_insync_replicas(&found.topic.name, state);
        partitions.all += 1;
        partitions.under_replicated += usize::from(state.is_under_replicated());
        let is_unusable = if state.leader.is_none() {
            partitions.leaderless += 1;
            true
        } else {
            let is_under = state.isr.len() < minimum;
            partitions.under_min_isr += usize::from(is_under);
            is_under
        };
        if is_unusable && explained.len() < PARTITIONS_MAX {
            explained.push(explain::partition_at_hand(facts, found));
        }
    }
    (partitions, explained)
}
