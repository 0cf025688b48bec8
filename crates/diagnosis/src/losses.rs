//! Searches the retained metadata log for elections that may have lost acknowledged records.

use trimaran_api::controller::MetadataLogPage;
use trimaran_metadata::record::PartitionChange;
use trimaran_metadata::{ChangeReason, MetadataRecord};
use trimaran_types::{Timestamp, TopicIdPartition, TopicPartition};

use crate::{ClusterFacts, Explanation};

/// Adds a cause for every election of the partition in `page` that may have lost records. Returns
/// the index of the next page to read, or `None` if the search is complete.
pub fn add_possible_losses(
    facts: &ClusterFacts,
    name: &TopicPartition,
    page: &MetadataLogPage,
    explanation: &mut Explanation,
) -> Option<u64> {
    let partition = facts.partition(name)?.id();
    for entry in &page.entries {
        for record in &entry.records {
            if let Some(loss) = describe_possible_loss(facts, record, partition, entry.timestamp) {
                explanation.add_cause(loss);
            }
        }
    }
    (!page.entries.is_empty() && page.next < page.applied_end).then_some(page.next)
}

fn describe_possible_loss(
    facts: &ClusterFacts,
    record: &MetadataRecord,
    partition: TopicIdPartition,
    at: Option<Timestamp>,
) -> Option<String> {
    let MetadataRecord::PartitionChange(change) = record else {
        return None;
    };
    let PartitionChange {
        topic_id,
        leader: Some(Some(leader)),
        reason: ChangeReason::ElectedUncleanly | ChangeReason::ElectedLastKnown,
        ..
    } = change
    else {
        return None;
    };
    if (*topic_id, change.partition) != (partition.topic_id, partition.partition) {
        return None;
    }
    let when = at.map_or_else(|| "once".to_owned(), |at| facts.format_age(at));
    Some(format!(
        "acknowledged records may have been LOST {when}: broker {leader} was elected although it \
         may have been missing some ({}); that broker's log output gives the first affected \
         offset",
        change.reason
    ))
}

#[cfg(test)]
mod tests {
    use trimaran_api::controller::FeedEntry;
    use trimaran_types::{BrokerId, ClusterId, PartitionIndex, TopicId};

    use super::*;
    use crate::test_facts::{facts, orders_0};

    #[test]
    fn search_continues_until_the_end_of_the_log() {
        let facts = facts(&[], (Some(1), &[1], ChangeReason::Created), [None, None]);
        let id = facts.partition(&orders_0()).unwrap().id();
        let mut change =
            PartitionChange::new(id.topic_id, id.partition, ChangeReason::ElectedUncleanly);
        change.leader = Some(Some(BrokerId(2)));
        let entry = FeedEntry {
            index: 4,
            term: 1,
            timestamp: None,
            base_offset: None,
            decided_in_term: None,
            records: vec![change.into()],
        };
        for (entries, applied_end, next) in [(1, 9, Some(5)), (1, 5, None), (0, 9, None)] {
            let page = MetadataLogPage {
                history: trimaran_metadata::History::Unknown,
                cluster_id: ClusterId::from_uuid(uuid::Uuid::from_u128(2)),
                entries: vec![entry.clone(); entries],
                next: 5,
                applied_end,
                snapshot: None,
            };
            let mut explanation = Explanation::default();
            assert_eq!(
                add_possible_losses(&facts, &orders_0(), &page, &mut explanation),
                next
            );
            assert_eq!(explanation.causes.len(), entries);
        }
    }

    #[test]
    fn only_elections_that_may_lose_records_are_reported() {
        let all = (Some(1), &[1, 2, 3][..], ChangeReason::Created);
        let facts = facts(&[], all, [None, None]);
        let topic_id = TopicId::from_uuid(uuid::Uuid::from_u128(7));
        let partition = PartitionIndex(0);
        let elected = |reason, leader| {
            let mut change = PartitionChange::new(topic_id, partition, reason);
            change.leader = leader;
            MetadataRecord::from(change)
        };
        let id = |topic_id| TopicIdPartition {
            topic_id,
            partition,
        };
        let at = Some(Timestamp(9_000));
        let second = Some(Some(BrokerId(2)));
        let unclean = elected(ChangeReason::ElectedUncleanly, second);
        let text = describe_possible_loss(&facts, &unclean, id(topic_id), at).unwrap();
        assert!(
            text.contains("LOST 5.0s ago: broker 2 was elected"),
            "{text}"
        );
        let other = TopicId::from_uuid(uuid::Uuid::from_u128(8));
        assert_eq!(
            describe_possible_loss(&facts, &unclean, id(other), at),
            None
        );
        let clean = elected(ChangeReason::Elected, second);
        assert_eq!(
            describe_possible_loss(&facts, &clean, id(topic_id), at),
            None
        );
        let no_leader = elected(ChangeReason::ElectedUncleanly, None);
        assert_eq!(
            describe_possible_loss(&facts, &no_leader, id(topic_id), at),
            None
        );
    }
}
