//! [`elect_preferred`]: leaderships go back to the replicas that are to have them (Kafka's
//! `auto.leader.rebalance.enable`).
//!
//! Who comes back into service takes no leadership from anybody. So they would gather on the brokers
//! that failed least; asked for now and then, this spreads them again.

use std::collections::BTreeSet;

use trimaran_metadata::record::PartitionChange;
use trimaran_metadata::{ChangeReason, MetadataImage, MetadataRecord, PartitionRef};
use trimaran_types::TopicIdPartition;

use super::change_builder::ChangeBuilder;
use super::free_space::LackingSpace;
use super::isolation::Connectivity;
use crate::decide::{Decision, FollowUp};

/// Leaderships that one decision moves at most: each is a short stop for its producers (Kafka's number).
const ELECTIONS_MAX: usize = 1_000;

/// Elects the first replica wherever another one leads, if it is in sync, has free space and is reachable for the
/// other replicas. `only` restricts the election to the given partitions.
pub fn elect_preferred(
    view: &MetadataImage,
    lacking: &LackingSpace,
    connectivity: &Connectivity,
    only: Option<&BTreeSet<TopicIdPartition>>,
) -> Decision<FollowUp> {
    let mut changes = view
        .partitions()
        .filter(|found| only.is_none_or(|only| only.contains(&found.id())))
        .filter_map(|found| back_to_preferred(view, found, lacking, connectivity));
    let records: Vec<MetadataRecord> = changes
        .by_ref()
        .take(ELECTIONS_MAX)
        .map(MetadataRecord::from)
        .collect();
    let response = match changes.next() {
        Some(_) => FollowUp::DecideAgain,
        None => FollowUp::Nothing,
    };
    Decision { records, response }
}

fn back_to_preferred(
    view: &MetadataImage,
    found: PartitionRef<'_>,
    lacking: &LackingSpace,
    connectivity: &Connectivity,
) -> Option<PartitionChange> {
    let state = found.state;
    let preferred = *state.replicas.first()?;
    let is_led_by_another = state.leader.is_some_and(|leader| leader != preferred);
    if !is_led_by_another || !state.isr.contains(&preferred) || lacking.has(preferred, found.id()) {
        return None;
    }
    if connectivity.is_unreachable_for_a_replica(view, state, preferred) {
        return None;
    }
    let change = ChangeBuilder::new(view, found, ChangeReason::Elected, Some(preferred))
        .with_leader(preferred)
        .build()?;
    (change.leader == Some(Some(preferred))).then_some(change)
}

#[cfg(test)]
mod tests {
    use trimaran_types::BrokerId;

    use super::*;
    use crate::decide::world::World;

    #[test]
    fn leaders_go_back_when_they_are_in_sync_and_have_free_space() {
        let mut world = World::with_brokers(3);
        world.create("t", &[&[1, 2, 3], &[2, 3, 1]], &[]);
        world.fence(1);
        world.unfence(1);
        let balance = |world: &mut World| {
            let decision = elect_preferred(
                &world.image,
                &world.lacking_space,
                &world.connectivity,
                None,
            );
            let count = decision.records.len();
            assert_eq!(world.commit(decision), FollowUp::Nothing);
            count
        };
        assert_eq!(balance(&mut world), 0, "not in sync yet");
        world.set_isr("t", 0, &[1, 2, 3]);
        let partition = world.partition_id("t", 0);
        world.lacking_space.said(BrokerId(1), &[partition]);
        assert_eq!(balance(&mut world), 0, "no free space");
        world.lacking_space.said(BrokerId(1), &[]);
        let other = BTreeSet::from([world.partition_id("t", 1)]);
        let decision = elect_preferred(
            &world.image,
            &world.lacking_space,
            &world.connectivity,
            Some(&other),
        );
        assert_eq!(decision.records, [], "another partition is meant");
        assert_eq!(balance(&mut world), 1);
        assert_eq!(world.state("t", 0).leader, Some(BrokerId(1)));
        assert_eq!(balance(&mut world), 0);
    }
}
