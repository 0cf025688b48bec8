//! Turns the problems that brokers report about themselves into explanations.

use std::time::Duration;

use reqwest::StatusCode;
use trimaran_api::client::CallError;
use trimaran_api::paths;
use trimaran_api::problems::{BrokerProblems, ClusterProblemsResponse, Problem, kinds};
use trimaran_types::BrokerId;

use super::{ClusterFacts, Explanation, metadata_problem};
use crate::connection::Connection;
use crate::failure::{Failure, Result};

/// Requests the problems of all brokers in service.
pub(super) async fn fetch_problems(connection: &Connection) -> Result<Vec<BrokerProblems>> {
    let response = connection.read(paths::BROKER_PROBLEMS, &[], Duration::ZERO, None);
    match response.await {
        Ok(ClusterProblemsResponse { brokers }) => Ok(brokers),
        // A broker of an earlier release does not have the route.
        Err(CallError::Refused(error)) if error.status == StatusCode::NOT_FOUND => Ok(Vec::new()),
        Err(error) => Err(Failure::from_read_error(&error)),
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
    all.filter(|(id, problem)| match problem.kind.as_str() {
        kinds::LOG_DIRECTORY => !has_disk_trouble(facts, *id),
        kinds::METADATA_FEED => metadata_problem(facts, *id).is_none(),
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
pub(crate) fn problem(id: BrokerId, problem: &Problem) -> Explanation {
    let mut explanation = Explanation::new(format!("broker {id}: {}", problem.summary));
    explanation.add_cause(&problem.cause);
    explanation.add_command(&problem.remedy);
    explanation
}
