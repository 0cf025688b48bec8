//! Computes the partition changes and elections that follow from a setting change.

use trimaran_metadata::settings::{RemoteMode, is_compacted};
use trimaran_metadata::{MetadataImage, MetadataRecord};
use trimaran_types::{KafkaError, TopicName};

use super::check::{Change, invalid};
use crate::decide::partitions::min_isr_changes;
use crate::decide::{DecisionError, FollowUp};

const LAG_MIN: &str = "min.compaction.lag.ms";
const LAG_MAX: &str = "max.compaction.lag.ms";

/// The effects of a setting change on the cluster.
pub(in crate::decide) struct Consequences {
    /// The setting records, followed by the partition changes that must be committed in the same
    /// entry.
    pub(in crate::decide) records: Vec<MetadataRecord>,
    /// The image after the records are applied.
    pub(in crate::decide) after: MetadataImage,
    /// `ElectLeaderless` if a leaderless partition allows unclean elections.
    pub(in crate::decide) follow_up: FollowUp,
}

/// Returns the side effects of `records`, which change the settings of one topic or of all.
///
/// # Errors
/// Fails if the records cannot be replayed, which is an internal error.
pub(in crate::decide) fn consequences(
    view: &MetadataImage,
    mut records: Vec<MetadataRecord>,
    topic: Option<&TopicName>,
) -> Result<Consequences, DecisionError> {
    let replayed = |records: &[MetadataRecord]| {
        let after = view.replay_pending(records);
        after.map_err(|cause| DecisionError::new(KafkaError::UnknownServerError, cause.to_string()))
    };
    let mut after = replayed(&records)?;
    if topic.is_none() {
        let is_tiered = |name: &TopicName| RemoteMode::of(&after, name) == RemoteMode::Tiered;
        let mut names = after.topics.iter().map(|topic| &topic.name);
        if let Some(name) = names.find(|name| is_tiered(name) && is_compacted(&after, name)) {
            return Err(invalid(format!(
                "topic '{name}' uses tiered storage, and cannot become compacted; give it \
                 cleanup.policy=delete first"
            )));
        }
    }
    // This must be in the same entry: once the high watermark can advance with a smaller ISR,
    // replicas outside the ISR are no longer eligible (KIP-966).
    let changes = min_isr_changes(&after, topic);
    if !changes.is_empty() {
        records.extend(changes.into_iter().map(MetadataRecord::from));
        after = replayed(&records)?;
    }
    let needs_election = after.topics.iter().any(|candidate| {
        topic.is_none_or(|topic| candidate.name == *topic)
            && candidate
                .partitions()
                .any(|(_, state)| state.leader.is_none())
            && after.unclean_leader_election_enabled(&candidate.name)
    });
    let follow_up = match needs_election {
        true => FollowUp::ElectLeaderless,
        false => FollowUp::Nothing,
    };
    Ok(Consequences {
        records,
        after,
        follow_up,
    })
}

/// Returns whether any change affects a compaction lag, under its topic or broker name.
pub(in crate::decide) fn touches_lags(changes: &[Change]) -> bool {
    changes
        .iter()
        .any(|change| change.name.ends_with("compaction.lag.ms"))
}

/// Rejects a topic whose minimum compaction lag exceeds its maximum.
pub(in crate::decide) fn check_lags(
    after: &MetadataImage,
    topic: &TopicName,
) -> Result<(), DecisionError> {
    let lag = |key| after.effective_config(topic, key)?.parse::<u64>().ok();
    let (min, max) = (lag(LAG_MIN).unwrap_or(0), lag(LAG_MAX).unwrap_or(u64::MAX));
    if min <= max {
        return Ok(());
    }
    Err(invalid(format!(
        "topic '{topic}' would have {LAG_MIN} {min}, which is above its {LAG_MAX} {max}"
    )))
}
