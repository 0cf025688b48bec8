//! Parses partition names such as `orders-0`.

use trimaran_types::{PartitionIndex, TopicName, TopicPartition};

/// Parses `TOPIC-P`.
pub(crate) fn partition_name(text: &str) -> Result<TopicPartition, String> {
    let expected = || "expected a topic and a partition, such as orders-0".to_owned();
    let (topic, partition) = text.rsplit_once('-').ok_or_else(expected)?;
    Ok(TopicPartition {
        topic: TopicName::new(topic).map_err(|invalid| invalid.to_string())?,
        partition: PartitionIndex(partition.parse().map_err(|_| expected())?),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_is_split_at_the_last_hyphen() {
        let parsed = partition_name("eu-orders-12").unwrap();
        assert_eq!(
            (parsed.topic.as_str(), parsed.partition),
            ("eu-orders", PartitionIndex(12))
        );
        for invalid_name in ["orders", "orders-", "-1", "orders-x", "a b-1", ""] {
            assert!(partition_name(invalid_name).is_err(), "{invalid_name}");
        }
    }
}
