//! Searches the retained metadata log for elections that may have lost acknowledged records.

use std::time::Duration;

use trimaran_metadata::record::PartitionChange;
use trimaran_metadata::{ChangeReason, MetadataRecord};
use trimaran_types::{Timestamp, TopicIdPartition};

use super::{ClusterFacts, Explanation};
use crate::connection::Connection;
use crate::failure::Result;
use crate::metadata::log_page;

/// Adds a cause for every election of the partition that may have lost records.
pub(super) async fn add_possible_losses(
    connection: &Connection,
    facts: &ClusterFacts,
    partition: TopicIdPartition,
    explanation: &mut Explanation,
) -> Result {
    let mut next = None;
    loop {
        let page = log_page(connection, next, Duration::ZERO).await?;
        for entry in &page.entries {
            for record in &entry.records {
                if let Some(loss) =
                    describe_possible_loss(facts, record, partition, entry.timestamp)
                {
                    explanation.add_cause(loss);
                }
            }
        }
        next = Some(page.next);
        if page.entries.is_empty() || page.next >= page.applied_end {
            return Ok(());
        }
    }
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
    use trimaran_types::{BrokerId, PartitionIndex, TopicId};

    use super::*;
    use crate::explain::test_facts::facts;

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
