//! The consumer protocol that classic members embed in their requests: the subscription in
//! JoinGroup (`ConsumerProtocolSubscription`) and the assignment in SyncGroup
//! (`ConsumerProtocolAssignment`).
//!
//! ```text
//! subscription   version i16, topic names, user data bytes?; v1+: owned (topic name, partitions i32);
//!                v2+: generation i32; v3+: rack string?
//! assignment     version i16, topic name, partitions i32; user data bytes?
//! ```

use std::collections::BTreeSet;

use trimaran_types::{PartitionIndex, TopicName, TopicPartition};

use super::reader::{DecodeError, Reader};
use super::writer::Writer;

/// The newest version of subscriptions and assignments.
const VERSION_MAX: i16 = 3;

/// A classic member's subscribed topics, owned partitions and rack.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct MemberSubscription {
    pub(crate) topics: BTreeSet<TopicName>,
    pub(crate) owned: Vec<TopicPartition>,
    pub(crate) rack: Option<String>,
}

impl MemberSubscription {
    /// Decodes a subscription. Returns `None` if the bytes are not in the consumer protocol's
    /// format.
    pub(crate) fn parse(bytes: &[u8]) -> Option<Self> {
        Self::decode(Reader::new(bytes)).ok()
    }

    fn decode(mut reader: Reader<'_>) -> Result<Self, DecodeError> {
        let version = reader.i16()?;
        let mut subscription = Self::default();
        for _ in 0..reader.array_length()? {
            // An invalid name is treated as a missing topic, and does not invalidate the
            // subscription.
            subscription
                .topics
                .extend(TopicName::new(reader.string()?).ok());
        }
        reader.nullable_bytes()?;
        if version >= 1 {
            subscription.owned = read_partitions(&mut reader)?;
        }
        if version >= 2 {
            reader.i32()?;
        }
        if version >= 3 {
            subscription.rack = reader.nullable_string()?.map(str::to_owned);
        }
        Ok(subscription)
    }
}

/// Decodes the partitions of an assignment. Returns `None` if the bytes are not in the consumer
/// protocol's format.
pub(crate) fn decode_assignment(bytes: &[u8]) -> Option<Vec<TopicPartition>> {
    let mut reader = Reader::new(bytes);
    reader.i16().ok()?;
    read_partitions(&mut reader).ok()
}

/// Returns whether an assignment carries assignor user data in addition to the partitions.
pub(crate) fn has_user_data(assignment: &[u8]) -> bool {
    let user_data = || {
        let mut reader = Reader::new(assignment);
        reader.i16()?;
        read_partitions(&mut reader)?;
        reader.nullable_bytes()
    };
    user_data().is_ok_and(|data| data.is_some_and(|data| !data.is_empty()))
}

/// Encodes an assignment with the version of the member's subscription. All versions have the same
/// fields.
pub(crate) fn assignment_for(subscription: &[u8], partitions: &[TopicPartition]) -> Vec<u8> {
    let version = Reader::new(subscription).i16().unwrap_or_default();
    let mut bytes = encode_assignment(partitions);
    bytes[..2].copy_from_slice(&version.clamp(0, VERSION_MAX).to_be_bytes());
    bytes
}

/// Encodes an assignment. The partitions must be grouped by topic.
pub(crate) fn encode_assignment(partitions: &[TopicPartition]) -> Vec<u8> {
    let topics: Vec<_> = partitions
        .chunk_by(|left, right| left.topic == right.topic)
        .filter_map(|topic_partitions| Some((&topic_partitions.first()?.topic, topic_partitions)))
        .collect();
    let mut writer = Writer::version(0);
    writer.array_length(topics.len());
    for (topic, topic_partitions) in topics {
        writer.string(topic.as_str());
        writer.array_length(topic_partitions.len());
        for partition in topic_partitions {
            writer.u32(partition.partition.0);
        }
    }
    // The assignor's user data is null.
    writer.i32(-1);
    writer.finish()
}

fn read_partitions(reader: &mut Reader<'_>) -> Result<Vec<TopicPartition>, DecodeError> {
    let mut partitions = Vec::new();
    for _ in 0..reader.array_length()? {
        let topic = topic_name(reader.string()?)?;
        for _ in 0..reader.array_length()? {
            let number =
                u32::try_from(reader.i32()?).map_err(|_| DecodeError::Field("partition"))?;
            partitions.push(TopicPartition {
                topic: topic.clone(),
                partition: PartitionIndex(number),
            });
        }
    }
    Ok(partitions)
}

fn topic_name(text: &str) -> Result<TopicName, DecodeError> {
    TopicName::new(text).map_err(|_| DecodeError::Field("topic"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_world::{partition, topic};

    #[test]
    fn subscriptions_of_every_version_are_read() {
        // Version 3 as Kafka's clients write it: topic "x", no user data, owned partition x-1,
        // generation 7, rack "r".
        let sections = [
            &[0, 3, 0, 0, 0, 1, 0, 1, b'x', 255, 255, 255, 255][..],
            &[0, 0, 0, 1, 0, 1, b'x', 0, 0, 0, 1, 0, 0, 0, 1],
            &[0, 0, 0, 7],
            &[0, 1, b'r'],
        ];
        for (version, parts) in [(0_u8, 1), (1, 2), (2, 3), (3, 4)] {
            let mut bytes = sections[..parts].concat();
            bytes[1] = version;
            let expected = MemberSubscription {
                topics: BTreeSet::from([topic("x")]),
                owned: if version >= 1 {
                    vec![partition("x", 1)]
                } else {
                    Vec::new()
                },
                rack: (version >= 3).then(|| "r".to_owned()),
            };
            assert_eq!(
                MemberSubscription::parse(&bytes),
                Some(expected),
                "version {version}"
            );
            assert_eq!(MemberSubscription::parse(&bytes[..bytes.len() - 1]), None);
        }
    }

    #[test]
    fn an_illegal_topic_name_does_not_invalidate_a_subscription() {
        let bytes = b"\0\0\0\0\0\x02\0\x01#\0\x01x\xff\xff\xff\xff";
        let subscription = MemberSubscription::parse(bytes).unwrap();
        assert_eq!(subscription.topics, BTreeSet::from([topic("x")]));
    }

    #[test]
    fn assignment_round_trips() {
        let all = [partition("x", 0), partition("x", 4), partition("y", 1)];
        assert_eq!(
            decode_assignment(&encode_assignment(&all)),
            Some(all.to_vec())
        );
        assert_eq!(
            encode_assignment(&[]),
            [0, 0, 0, 0, 0, 0, 255, 255, 255, 255]
        );
        assert_eq!(decode_assignment(&[0, 0, 0, 0, 0, 9]), None);
    }
}
