//! What members of classic consumer groups say to each other: the subscription that each sends with its
//! join, and the assignment that it gets (`ConsumerProtocolSubscription`, `ConsumerProtocolAssignment`).
//!
//! ```text
//! subscription   version i16, topic names, user data bytes?; from 1 on: held (topic name, partitions i32);
//!                from 2 on: generation i32; from 3 on: rack string?
//! assignment     version i16, topic name, partitions i32; user data bytes?
//! ```

use std::collections::BTreeSet;

use trimaran_types::{PartitionIndex, TopicName, TopicPartition};

use super::reader::{Malformed, Reader};
use super::writer::Writer;

/// The newest version of subscriptions and assignments.
const VERSION_MAX: i16 = 3;

/// What a member wants, and what it says to hold.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct MemberSubscription {
    pub(crate) topics: BTreeSet<TopicName>,
    pub(crate) held: Vec<TopicPartition>,
    pub(crate) rack: Option<String>,
}

impl MemberSubscription {
    /// Reads a subscription; `None` where it is in other words.
    pub(crate) fn read(bytes: &[u8]) -> Option<Self> {
        Self::decode(Reader::new(bytes)).ok()
    }

    fn decode(mut said: Reader<'_>) -> Result<Self, Malformed> {
        let version = said.i16()?;
        let mut wish = Self::default();
        for _ in 0..said.array_length()? {
            // An illegal name is a topic that does not exist, and does not invalidate the subscription.
            wish.topics.extend(TopicName::new(said.string()?).ok());
        }
        said.nullable_bytes()?;
        if version >= 1 {
            wish.held = partitions(&mut said)?;
        }
        if version >= 2 {
            said.i32()?;
        }
        if version >= 3 {
            wish.rack = said.nullable_string()?.map(str::to_owned);
        }
        Ok(wish)
    }
}

/// The partitions of an assignment; `None` where it is in other words.
pub(crate) fn assigned(bytes: &[u8]) -> Option<Vec<TopicPartition>> {
    let mut said = Reader::new(bytes);
    said.i16().ok()?;
    partitions(&mut said).ok()
}

/// Whether an assignment carries data of its assignor in addition to the partitions.
pub(crate) fn has_user_data(assignment: &[u8]) -> bool {
    let user_data = || {
        let mut reader = Reader::new(assignment);
        reader.i16()?;
        partitions(&mut reader)?;
        reader.nullable_bytes()
    };
    user_data().is_ok_and(|data| data.is_some_and(|data| !data.is_empty()))
}

/// An assignment in the version of the member's subscription. All versions have the same fields.
pub(crate) fn assignment_for(subscription: &[u8], partitions: &[TopicPartition]) -> Vec<u8> {
    let version = Reader::new(subscription).i16().unwrap_or_default();
    let mut bytes = assignment_bytes(partitions);
    bytes[..2].copy_from_slice(&version.clamp(0, VERSION_MAX).to_be_bytes());
    bytes
}

/// An assignment; the partitions come by topic.
pub(crate) fn assignment_bytes(partitions: &[TopicPartition]) -> Vec<u8> {
    let topics: Vec<_> = partitions
        .chunk_by(|one, next| one.topic == next.topic)
        .filter_map(|of_topic| Some((&of_topic.first()?.topic, of_topic)))
        .collect();
    let mut writer = Writer::version(0);
    writer.array_length(topics.len());
    for (topic, of_topic) in topics {
        writer.string(topic.as_str());
        writer.array_length(of_topic.len());
        for partition in of_topic {
            writer.u32(partition.partition.0);
        }
    }
    // No data of an assignor's own.
    writer.i32(-1);
    writer.finish()
}

fn partitions(said: &mut Reader<'_>) -> Result<Vec<TopicPartition>, Malformed> {
    let mut partitions = Vec::new();
    for _ in 0..said.array_length()? {
        let topic = name(said.string()?)?;
        for _ in 0..said.array_length()? {
            let number = u32::try_from(said.i32()?).map_err(|_| Malformed::Field("partition"))?;
            partitions.push(TopicPartition {
                topic: topic.clone(),
                partition: PartitionIndex(number),
            });
        }
    }
    Ok(partitions)
}

fn name(text: &str) -> Result<TopicName, Malformed> {
    TopicName::new(text).map_err(|_| Malformed::Field("topic"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_world::{partition, topic};

    #[test]
    fn subscriptions_of_every_version_are_read() {
        // Version 3 as Kafka's clients write it: topic "x", no user data, x-1 held, generation 7, rack "r".
        let whole = [
            &[0, 3, 0, 0, 0, 1, 0, 1, b'x', 255, 255, 255, 255][..],
            &[0, 0, 0, 1, 0, 1, b'x', 0, 0, 0, 1, 0, 0, 0, 1],
            &[0, 0, 0, 7],
            &[0, 1, b'r'],
        ];
        for (version, parts) in [(0_u8, 1), (1, 2), (2, 3), (3, 4)] {
            let mut bytes = whole[..parts].concat();
            bytes[1] = version;
            let expected = MemberSubscription {
                topics: BTreeSet::from([topic("x")]),
                held: if version >= 1 {
                    vec![partition("x", 1)]
                } else {
                    Vec::new()
                },
                rack: (version >= 3).then(|| "r".to_owned()),
            };
            assert_eq!(
                MemberSubscription::read(&bytes),
                Some(expected),
                "version {version}"
            );
            assert_eq!(MemberSubscription::read(&bytes[..bytes.len() - 1]), None);
        }
    }

    #[test]
    fn an_illegal_topic_name_does_not_invalidate_a_subscription() {
        let bytes = b"\0\0\0\0\0\x02\0\x01#\0\x01x\xff\xff\xff\xff";
        let subscription = MemberSubscription::read(bytes).unwrap();
        assert_eq!(subscription.topics, BTreeSet::from([topic("x")]));
    }

    #[test]
    fn an_assignment_is_read_as_it_was_written() {
        let all = [partition("x", 0), partition("x", 4), partition("y", 1)];
        assert_eq!(assigned(&assignment_bytes(&all)), Some(all.to_vec()));
        assert_eq!(
            assignment_bytes(&[]),
            [0, 0, 0, 0, 0, 0, 255, 255, 255, 255]
        );
        assert_eq!(assigned(&[0, 0, 0, 0, 0, 9]), None);
    }
}
