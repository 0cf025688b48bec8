//! The record of a classic group: Kafka's `GroupMetadataValue`, which holds all members.
//!
//! ```text
//! value 3  protocol type string, generation i32, protocol string?, leader string?, timestamp i64,
//!          members: member id string, instance id string?, client id string, client host string,
//!                   rebalance timeout i32, session timeout i32, subscription bytes, assignment bytes
//! ```
//!
//! Version 3 is written. Versions 0 to 2, which have fewer fields, and version 4, the flexible
//! encoding of 3, can also be read.

use trimaran_types::{Timestamp, TopicName};

use super::reader::{DecodeError, Reader};
use super::writer::Writer;
use crate::{Client, InstanceId, MemberId};

/// The persisted state of a classic group.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct ClassicGroupValue {
    /// The protocol type, such as `consumer` or `connect`.
    pub(crate) protocol_type: String,
    /// Incremented by every rebalance.
    pub(crate) generation: i32,
    /// The assignor that the members agreed on.
    pub(crate) protocol: Option<String>,
    /// The member that computes the assignment.
    pub(crate) leader: Option<MemberId>,
    /// When the group entered its current state. For an empty group, that is when it became empty.
    pub(crate) state_timestamp: Option<Timestamp>,
    /// The members, sorted by id.
    pub(crate) members: Vec<ClassicMemberValue>,
}

/// The persisted state of a classic member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClassicMemberValue {
    /// The member id.
    pub(crate) member: MemberId,
    /// The group instance id of a static member.
    pub(crate) instance: Option<InstanceId>,
    /// The client id and host.
    pub(crate) client: Client,
    /// How long a rebalance waits for the member to rejoin.
    pub(crate) rebalance_timeout_ms: i32,
    /// How long the member may go without a heartbeat.
    pub(crate) session_timeout_ms: i32,
    /// The subscription, in the protocol's encoding.
    pub(crate) subscription: Vec<u8>,
    /// The assignment from the leader, in the protocol's encoding.
    pub(crate) assignment: Vec<u8>,
}

impl ClassicGroupValue {
    /// Returns whether any member subscribes to `topic`. Only the consumer protocol can be decoded,
    /// so members of other protocols are assumed to subscribe to every topic.
    pub(crate) fn is_subscribed_to(&self, topic: &TopicName) -> bool {
        self.members.iter().any(|member| {
            self.protocol_type != "consumer"
                || subscribes(&member.subscription, topic).unwrap_or(true)
        })
    }
}

/// Returns whether an encoded subscription (version i16, then an array of topic names) contains
/// `topic`.
fn subscribes(subscription: &[u8], topic: &TopicName) -> Result<bool, DecodeError> {
    let mut reader = Reader::new(subscription);
    reader.i16()?;
    for _ in 0..reader.array_length()? {
        if reader.string()? == topic.as_str() {
            return Ok(true);
        }
    }
    Ok(false)
}

pub(super) fn encode(group: &ClassicGroupValue) -> Vec<u8> {
    let mut writer = Writer::version(3);
    writer.string(&group.protocol_type);
    writer.i32(group.generation);
    writer.nullable_string(group.protocol.as_deref());
    writer.nullable_string(group.leader.as_ref().map(MemberId::as_str));
    writer.i64(group.state_timestamp.map_or(-1, |since| since.0));
    writer.array_length(group.members.len());
    for member in &group.members {
        writer.string(member.member.as_str());
        writer.nullable_string(member.instance.as_ref().map(InstanceId::as_str));
        writer.string(&member.client.id);
        writer.string(&member.client.host);
        writer.i32(member.rebalance_timeout_ms);
        writer.i32(member.session_timeout_ms);
        writer.bytes(&member.subscription);
        writer.bytes(&member.assignment);
    }
    writer.finish()
}

pub(super) fn decode(
    version: i16,
    value: &mut Reader<'_>,
) -> Result<ClassicGroupValue, DecodeError> {
    if !(0..=4).contains(&version) {
        return Err(DecodeError::Version(version));
    }
    let mut fields = FieldReader {
        flexible: version >= 4,
        value,
    };
    let mut group = ClassicGroupValue {
        protocol_type: fields.string()?.to_owned(),
        generation: fields.value.i32()?,
        protocol: fields.nullable_string()?.map(str::to_owned),
        leader: fields.nullable_string()?.map(member_id).transpose()?,
        state_timestamp: None,
        members: Vec::new(),
    };
    if version >= 2 {
        group.state_timestamp = Some(fields.value.i64()?)
            .filter(|since| *since >= 0)
            .map(Timestamp);
    }
    for _ in 0..fields.array_length()? {
        group.members.push(decode_member(version, &mut fields)?);
    }
    fields.skip_tagged_fields()?;
    Ok(group)
}

fn decode_member(
    version: i16,
    fields: &mut FieldReader<'_, '_>,
) -> Result<ClassicMemberValue, DecodeError> {
    let member = member_id(fields.string()?)?;
    let instance = if version >= 3 {
        fields.nullable_string()?
    } else {
        None
    };
    let client = Client {
        id: fields.string()?.to_owned(),
        host: fields.string()?.to_owned(),
    };
    let rebalance_timeout_ms = if version >= 1 {
        Some(fields.value.i32()?)
    } else {
        None
    };
    let session_timeout_ms = fields.value.i32()?;
    let member = ClassicMemberValue {
        member,
        instance: instance
            .map(|instance| {
                InstanceId::new(instance).map_err(|_| DecodeError::Field("instance id"))
            })
            .transpose()?,
        client,
        rebalance_timeout_ms: rebalance_timeout_ms.unwrap_or(session_timeout_ms),
        session_timeout_ms,
        subscription: fields.bytes()?.to_vec(),
        assignment: fields.bytes()?.to_vec(),
    };
    fields.skip_tagged_fields()?;
    Ok(member)
}

fn member_id(text: &str) -> Result<MemberId, DecodeError> {
    MemberId::new(text).map_err(|_| DecodeError::Field("member id"))
}

/// Reads fields in either the flexible or the non-flexible encoding.
struct FieldReader<'r, 'a> {
    flexible: bool,
    value: &'r mut Reader<'a>,
}

impl<'a> FieldReader<'_, 'a> {
    fn string(&mut self) -> Result<&'a str, DecodeError> {
        if self.flexible {
            self.value.compact_string()
        } else {
            self.value.string()
        }
    }

    fn nullable_string(&mut self) -> Result<Option<&'a str>, DecodeError> {
        if self.flexible {
            self.value.compact_nullable_string()
        } else {
            self.value.nullable_string()
        }
    }

    fn bytes(&mut self) -> Result<&'a [u8], DecodeError> {
        if self.flexible {
            self.value.compact_bytes()
        } else {
            self.value.bytes()
        }
    }

    fn array_length(&mut self) -> Result<usize, DecodeError> {
        if self.flexible {
            self.value.compact_length()
        } else {
            self.value.array_length()
        }
    }

    fn skip_tagged_fields(&mut self) -> Result<(), DecodeError> {
        if self.flexible {
            self.value.tagged_fields(|_, _| Ok(()))
        } else {
            Ok(())
        }
    }
}
