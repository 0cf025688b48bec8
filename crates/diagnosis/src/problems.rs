//! Interprets what brokers report about themselves: their problems and the state of their disks.

use serde::Deserialize;
use trimaran_api::problems::{Problem, kinds};
use trimaran_types::BrokerId;

use crate::broker::metadata_problem;
use crate::{ClusterFacts, Explanation};

/// The log directory section of a broker's `/readyz` response.
#[derive(Debug, Clone, Default, Deserialize)]
pub struct DiskReport {
    /// Warnings about directories that still work but need an operator's attention.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// The broker's log directories.
    #[serde(default)]
    pub log_dirs: Vec<LogDirReport>,
}

/// One log directory in a [`DiskReport`].
#[derive(Debug, Clone, Deserialize)]
pub struct LogDirReport {
    /// The directory's path.
    pub path: String,
    /// `ok`, `lacks-room` or `failed`.
    pub state: String,
    /// The reason why the directory is offline.
    pub failure: Option<String>,
}

impl DiskReport {
    fn is_healthy(&self) -> bool {
        self.warnings.is_empty() && self.log_dirs.iter().all(|dir| dir.failure.is_none())
    }

    /// Adds the disk problems of broker `id` and their remedies to the explanation.
    pub(crate) fn explain(
        &self,
        facts: &ClusterFacts,
        id: BrokerId,
        explanation: &mut Explanation,
    ) {
        for warning in &self.warnings {
            explanation.add_cause(warning);
        }
        for dir in &self.log_dirs {
            if let Some(failure) = &dir.failure {
                explanation.add_cause(failure);
                explanation.add_command(facts.restart_broker_command(id));
            } else if dir.state == "lacks-room" {
                explanation.add_command(format!(
                    "trimaran topic alter TOPIC --set retention.ms=1d   (to find the largest \
                     logs, run on the broker's machine or in its container: du -s {}/logs/* | sort -n)",
                    dir.path
                ));
            }
        }
    }
}

/// Returns the reported problems, except those that other facts already explain. Those facts are
/// preferred because they also cover brokers of earlier releases.
pub(crate) fn reported_problems(
    facts: &ClusterFacts,
) -> impl Iterator<Item = (BrokerId, &Problem)> {
    let reports = facts.problems.iter();
    let in_service = reports.filter(|report| facts.image.brokers.is_active(report.broker_id));
    let all = in_service.flat_map(|report| {
        report
            .problems
            .iter()
            .map(|problem| (report.broker_id, problem))
    });
    // A disk can block its broker, so the active controller's report takes precedence.
    let of_controller = facts.brokers.iter().flat_map(|status| {
        let problems = status.disk_problems.iter();
        problems.map(|problem| (status.broker_id, problem))
    });
    let is_repeated = |id, problem: &Problem| {
        let known = facts
            .broker_status(id)
            .map_or(&[][..], |status| &status.disk_problems);
        known.iter().any(|known| known.summary == problem.summary)
    };
    let of_brokers = all.filter(move |(id, problem)| !is_repeated(*id, problem));
    of_controller
        .chain(of_brokers)
        .filter(|(id, problem)| match problem.kind.as_str() {
            kinds::LOG_DIRECTORY => !has_disk_trouble(facts, *id),
            kinds::METADATA_FEED => metadata_problem(facts, *id).is_none(),
            kinds::STARTING => false,
            _ => true,
        })
}

/// Returns whether broker `id` has a full or failed disk. A broker that has run out of file
/// descriptors rejects appends as if its disk were full, but needs a different remedy, so its own
/// problem report explains it instead.
pub(crate) fn has_disk_trouble(facts: &ClusterFacts, id: BrokerId) -> bool {
    let reports = facts
        .problems
        .iter()
        .filter(|report| report.broker_id == id);
    let mut problems = reports.flat_map(|report| &report.problems);
    facts
        .disks
        .get(&id)
        .is_some_and(|disks| !disks.is_healthy())
        && !problems.any(|problem| problem.kind == kinds::FILE_DESCRIPTORS)
}

/// Explains a problem that broker `id` reports.
pub(crate) fn explain_problem(id: BrokerId, problem: &Problem) -> Explanation {
    explain_node_problem(&format!("broker {id}"), problem)
}

/// Explains a problem of `node`, such as `controller 1`.
pub(crate) fn explain_node_problem(node: &str, problem: &Problem) -> Explanation {
    let mut explanation = Explanation::new(format!("{node}: {}", problem.summary));
    explanation.add_cause(&problem.cause);
    explanation.add_command(&problem.remedy);
    explanation
}
