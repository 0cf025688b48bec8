//! Encodes partition assignments by topic id, by topic name, and in the classic consumer protocol's
//! embedded format.

use bytes::Bytes;
use trimaran_coordinator::MemberDescription;
use trimaran_metadata::MetadataImage;
use trimaran_types::{TopicIdPartition, TopicPartition};

use crate::kafka::partitions::{parse_partition, wire_partition_index};
use crate::kafka::{DecodeError, Reader, Writer};

/// Splits a sorted assignment into one slice per topic.
fn by_topic(partitions: &[TopicIdPartition]) -> Vec<&[TopicIdPartition]> {
    partitions
        .chunk_by(|previous, next| previous.topic_id == next.topic_id)
        .collect()
}

/// Writes an assignment with topics identified by id.
pub(super) fn write_ids(reply: &mut Writer, partitions: &[TopicIdPartition]) {
    reply.structs(by_topic(partitions), |reply, topic_partitions| {
        reply.uuid(topic_partitions[0].topic_id.as_uuid());
        reply.array(topic_partitions, |reply, partition| {
            reply.i32(wire_partition_index(partition.partition))
        });
    });
    reply.tags();
}

/// Writes an assignment with topic ids and names, omitting deleted topics.
pub(super) fn write_with_names(
    reply: &mut Writer,
    image: &MetadataImage,
    partitions: &[TopicIdPartition],
) {
    let with_topics = by_topic(partitions)
        .into_iter()
        .filter_map(|topic_partitions| {
            let topic = image.topics.get(topic_partitions[0].topic_id)?;
            Some((topic, topic_partitions))
        });
    reply.structs(
        with_topics.collect::<Vec<_>>(),
        |reply, (topic, topic_partitions)| {
            reply.uuid(topic.topic_id.as_uuid());
            reply.string(topic.name.as_str());
            reply.array(topic_partitions, |reply, partition| {
                reply.i32(wire_partition_index(partition.partition))
            });
        },
    );
    reply.tags();
}

/// Decodes the partitions in a `ConsumerProtocolAssignment` of any version. The bytes come from a
/// client and may be arbitrary, so malformed input yields an empty list.
pub(crate) fn decode_classic_assignment(assignment: &[u8]) -> Vec<TopicPartition> {
    let read = || {
        let mut reader = Reader::new(Bytes::copy_from_slice(assignment), false);
        let _version = reader.i16()?;
        let topics = reader.array(|reader| Ok((reader.string()?, reader.array(Reader::i32)?)))?;
        Ok::<_, DecodeError>(topics)
    };
    let topics = read().unwrap_or_default().into_iter();
    let partitions = topics.flat_map(|(topic, numbers)| {
        let topic_partitions = numbers.into_iter();
        topic_partitions.filter_map(move |number| parse_partition(&topic, number))
    });
    partitions.collect()
}

/// Returns a member's subscription and assignment in the classic format
/// (`ConsumerProtocolSubscription` and `ConsumerProtocolAssignment`, version 0), which tools expect
/// for both group protocols.
pub(super) fn encode_classic_member(
    image: &MetadataImage,
    member: &MemberDescription,
) -> (Bytes, Bytes) {
    if let (Some(subscription), Some(assignment)) =
        (&member.classic_subscription, &member.classic_assignment)
    {
        return (subscription.clone().into(), assignment.clone().into());
    }
    let mut subscription = Writer::plain();
    subscription.i16(0);
    subscription.array(&member.subscription.names, |writer, topic| {
        writer.string(topic.as_str());
    });
    // The assignor's user data is null.
    subscription.i32(-1);
    let mut assignment = Writer::plain();
    let with_topics = by_topic(&member.assignment)
        .into_iter()
        .filter_map(|topic_partitions| {
            let topic = image.topics.get(topic_partitions[0].topic_id)?;
            Some((topic, topic_partitions))
        });
    assignment.i16(0);
    assignment.array(
        with_topics.collect::<Vec<_>>(),
        |writer, (topic, topic_partitions)| {
            writer.string(topic.name.as_str());
            writer.array(topic_partitions, |writer, partition| {
                writer.i32(wire_partition_index(partition.partition))
            });
        },
    );
    assignment.i32(-1);
    (subscription.into_bytes(), assignment.into_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classic_assignment_decodes_and_malformed_input_is_empty() {
        let mut encoded = Writer::plain();
        encoded.i16(3);
        encoded.array(["t", "u"], |writer, topic| {
            writer.string(topic);
            writer.array([0, 2], |writer, number| writer.i32(number));
        });
        encoded.i32(-1);
        let encoded = encoded.into_bytes();
        let decoded = decode_classic_assignment(&encoded);
        let decoded: Vec<String> = decoded.iter().map(ToString::to_string).collect();
        assert_eq!(decoded, ["t-0", "t-2", "u-0", "u-2"]);
        for end in 0..encoded.len() - 4 {
            assert_eq!(decode_classic_assignment(&encoded[..end]), []);
        }
        assert_eq!(decode_classic_assignment(&[0xff; 40]), []);
    }
}
