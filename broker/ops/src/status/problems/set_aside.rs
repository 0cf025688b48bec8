//! Describes the logs that a broker has set aside, and what the salvage of a log has lost.

use std::path::Path;

use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_commit_log::SetAsideDir;

/// The number of salvaged logs that are reported, each as its own problem.
const LOSSES_MAX: usize = 20;

/// The end of a directory's name, and why the broker has set such logs aside. `saved_tails` describes the others.
const CAUSES: [(&str, &str); 3] = [
    ("-stray", "the metadata does not assign them to this broker"),
    ("-damaged", "they failed verification"),
    ("-distrusted", "they may differ from their leaders' logs"),
];

pub(super) fn problems(dirs: &[SetAsideDir]) -> Vec<Problem> {
    let committed = describe(dirs, "_committed-stray").map(|(count, remedy)| Problem {
        kind: kinds::COMMITTED_RECORDS.to_owned(),
        severity: Severity::Critical,
        summary: format!(
            "logs with committed records were set aside as logs/*_committed-stray: {count}"
        ),
        cause:
            "their partitions were moved away from this broker and the leader lacks these records"
                .to_owned(),
        remedy,
        partitions: count,
    });
    let unmatched = describe(dirs, "_unmatched-damaged").map(|(count, remedy)| Problem {
        kind: kinds::SET_ASIDE_LOGS.to_owned(),
        severity: Severity::Degraded,
        summary: format!("logs with records that their leaders may lack were set aside as logs/*_unmatched-damaged: {count}"),
        cause: "they were damaged while a leader was elected without an ISR, or another replica has lost records in a salvage; their records may have been acknowledged".to_owned(),
        remedy,
        partitions: count,
    });
    let others = CAUSES.into_iter().filter_map(|(suffix, cause)| {
        let (count, remedy) = describe(dirs, suffix)?;
        Some(Problem {
            kind: kinds::SET_ASIDE_LOGS.to_owned(),
            severity: Severity::Note,
            summary: format!("logs that were set aside as logs/*{suffix}: {count}"),
            cause: cause.to_owned(),
            remedy,
            partitions: count,
        })
    });
    let losses = dirs.iter().filter_map(of_loss).take(LOSSES_MAX);
    committed
        .into_iter()
        .chain(unmatched)
        .chain(losses)
        .chain(others)
        .collect()
}

/// Returns the number of logs whose names end in `suffix`, and the remedy, which names the first.
fn describe(dirs: &[SetAsideDir], suffix: &str) -> Option<(usize, String)> {
    let mut matching = dirs
        .iter()
        .filter(|dir| dir.loss.is_none() && dir.path.to_string_lossy().ends_with(suffix));
    let remedy = remedy(&matching.next()?.path);
    Some((1 + matching.count(), remedy))
}

/// Returns the remedy for logs that were set aside, the first of which is at `path`.
pub(super) fn remedy(path: &Path) -> String {
    format!(
        "on this broker, compare each with its partition; then add --restore to return the missing \
         records, and --discard to delete the log: trimaran log compare {}",
        path.display()
    )
}

fn of_loss(dir: &SetAsideDir) -> Option<Problem> {
    Some(Problem {
        kind: kinds::ACCEPTED_LOSS.to_owned(),
        severity: Severity::Note,
        summary: format!("{} was salvaged; {}", dir.partition, dir.loss.as_ref()?),
        cause: "its log was damaged, and an operator has created the file accept-data-loss"
            .to_owned(),
        remedy: format!(
            "start the partition's other brokers, which set aside and report their logs if those may have these records; tell the topic's \
             owners; then, on this broker, delete the report and the damaged bytes: trimaran log compare {} --discard --yes",
            dir.path.display()
        ),
        partitions: 1,
    })
}
