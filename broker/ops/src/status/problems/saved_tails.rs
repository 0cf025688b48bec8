//! Describes the records that this broker has saved beside its logs because their partitions lack them.

use std::collections::BTreeMap;

use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_commit_log::SavedTail;
use trimaran_data_plane::replicas::Replicas;
use trimaran_metadata::MetadataImage;

use super::storage::list;

/// Why a partition lacks the records of a tail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    AutomaticElection,
    /// An operator has given the records up.
    RequestedElection,
    /// The records may never have been acknowledged.
    EmptyIsr,
}

impl Cause {
    fn of(tail: &SavedTail, image: &MetadataImage) -> Self {
        let topic = image.topics.get(tail.id.topic_id);
        match topic.is_some_and(|topic| image.unclean_leader_election_enabled(&topic.name)) {
            _ if !tail.is_committed => Self::EmptyIsr,
            true => Self::AutomaticElection,
            false => Self::RequestedElection,
        }
    }

    const fn severity(self) -> Severity {
        match self {
            Self::AutomaticElection => Severity::Degraded,
            Self::RequestedElection | Self::EmptyIsr => Severity::Note,
        }
    }

    const fn description(self) -> &'static str {
        match self {
            Self::AutomaticElection | Self::RequestedElection => {
                "an unclean election has chosen a leader that lacks these committed records"
            }
            Self::EmptyIsr => {
                "a leader was elected without them while no replica was in sync; they were acknowledged only if its disk has lost writes"
            }
        }
    }
}

/// Returns one problem for each cause, and another for the tails of that cause whose records were deleted.
pub(super) fn problems(replicas: &Replicas) -> impl Iterator<Item = Problem> {
    let image = replicas.context().current_image();
    let mut groups: BTreeMap<_, Vec<SavedTail>> = BTreeMap::new();
    for tail in replicas.saved_tails() {
        let key = (Cause::of(&tail, &image), tail.is_emptied);
        groups.entry(key).or_default().push(tail);
    }
    let groups = groups.into_iter();
    groups.filter_map(|((cause, _), tails)| describe(replicas, cause, &tails))
}

fn describe(replicas: &Replicas, cause: Cause, tails: &[SavedTail]) -> Option<Problem> {
    let mut names: Vec<String> = tails.iter().map(|tail| tail.name.to_string()).collect();
    names.sort_unstable();
    names.dedup();
    let (first, partitions) = (tails.first()?, list(&names));
    let path = replicas.saved_tail_path(first);
    let (summary, remedy) = if first.is_emptied {
        (
            format!(
                "saved records of {partitions} were deleted before they were restored, because the partition now starts after their offsets"
            ),
            format!(
                "tell the topic's owners; then, on this broker, delete each logs/*-report: trimaran log compare {} --discard --yes",
                path.display()
            ),
        )
    } else {
        let summary = format!("records of {partitions} were truncated, and saved as logs/*-tail");
        (summary, super::set_aside::remedy(&path))
    };
    Some(Problem {
        kind: kinds::SET_ASIDE_LOGS.to_owned(),
        severity: cause.severity(),
        summary,
        cause: format!(
            "{}; in {}, they had the offsets {} to {}",
            cause.description(),
            first.name,
            first.offsets.start,
            first.offsets.end.plus(-1)
        ),
        remedy,
        partitions: names.len(),
    })
}
