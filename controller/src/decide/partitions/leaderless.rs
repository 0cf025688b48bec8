//! [`elect_leaderless`]: elects leaders for leaderless partitions.

use trimaran_metadata::{ChangeReason, MetadataImage, MetadataRecord};

use super::broker_changes::collect_within_budget;
use super::change_builder::ChangeBuilder;
use crate::decide::budget::RecordBudget;
use crate::decide::{Decision, FollowUp};

/// Elects a leader for every leaderless partition that has an electable replica.
///
/// Every new active controller must call this once, because its predecessor may have failed in the
/// middle of a split decision. Other decisions request it as a follow-up.
pub fn elect_leaderless(view: &MetadataImage) -> Decision<FollowUp> {
    elect_with_budget(view, RecordBudget::half_entry())
}

fn elect_with_budget(view: &MetadataImage, mut budget: RecordBudget) -> Decision<FollowUp> {
    let changes = view.leaderless_partitions().filter_map(|partition| {
        ChangeBuilder::new(view, partition, ChangeReason::Elected, None).build()
    });
    let (changes, is_complete) = collect_within_budget(changes, &mut budget);
    let records = changes.into_iter().map(MetadataRecord::from).collect();
    let response = if is_complete {
        FollowUp::Nothing
    } else {
        FollowUp::DecideAgain
    };
    Decision { records, response }
}

#[cfg(test)]
mod leaderless_test;
