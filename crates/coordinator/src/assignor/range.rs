//! The `range` assignor, which splits each topic into one range per subscriber.
//!
//! Static members come first, ordered by instance id, so that they keep their ranges across
//! restarts. Topics with the same subscribers and partition count are split identically, so a
//! consumer can join their records.

use super::{MemberSpec, TopicToAssign, subscribers};

pub(super) fn owners(
    topics: &[TopicToAssign<'_>],
    members: &[MemberSpec<'_>],
) -> Vec<Vec<Option<usize>>> {
    let mut order: Vec<usize> = (0..members.len()).collect();
    order.sort_by_key(|index| {
        let member = &members[*index];
        (member.instance.is_none(), member.instance, member.member)
    });
    let mut rank = vec![0; members.len()];
    for (position, index) in order.into_iter().enumerate() {
        rank[index] = position;
    }
    let split_topic = |topic: &TopicToAssign<'_>, mut member_indexes: Vec<usize>| {
        member_indexes.sort_by_key(|index| rank[*index]);
        ranges(topic.partitions.len(), &member_indexes)
    };
    topics
        .iter()
        .zip(subscribers(topics.len(), members))
        .map(|(topic, member_indexes)| split_topic(topic, member_indexes))
        .collect()
}

/// Returns the owner of each partition, with one range per member. The first ranges get one extra
/// partition if the division has a remainder.
fn ranges(partitions: usize, member_indexes: &[usize]) -> Vec<Option<usize>> {
    let (Some(base_size), Some(remainder)) = (
        partitions.checked_div(member_indexes.len()),
        partitions.checked_rem(member_indexes.len()),
    ) else {
        return vec![None; partitions];
    };
    member_indexes
        .iter()
        .enumerate()
        .flat_map(|(index, member_index)| {
            std::iter::repeat_n(
                Some(*member_index),
                base_size + usize::from(index < remainder),
            )
        })
        .collect()
}
