//! [`Sender`]: the fields that identify the group member that sent a request.

use trimaran_coordinator::{ClassicSender, Committer, GroupId, InstanceId, MemberEpoch, MemberId};
use trimaran_types::KafkaError;

use super::{DecodeError, Reader};

/// A member's identity and its generation or member epoch, as sent in a request.
#[derive(Debug)]
pub(super) struct Sender {
    pub(super) group: String,
    /// -1 if the sender is not a member.
    pub(super) generation: i32,
    pub(super) member: String,
    pub(super) instance: Option<String>,
}

impl Sender {
    // TRANSITION: remove when no handler reads fields by position.
    /// Reads the identity fields. `has_instance` is set for versions that support static membership
    /// (KIP-345).
    pub(super) fn read(body: &mut Reader, has_instance: bool) -> Result<Self, DecodeError> {
        Ok(Self {
            group: body.string()?,
            generation: body.i32()?,
            member: body.string()?,
            instance: if has_instance {
                body.nullable_string()?
            } else {
                None
            },
        })
    }

    /// An invalid id needs no check here, because it matches no member.
    pub(super) fn to_classic_sender(&self, group: GroupId) -> ClassicSender {
        ClassicSender {
            group,
            member: MemberId::unchecked(&self.member),
            instance: self.instance.as_deref().map(InstanceId::unchecked),
            generation: self.generation,
        }
    }

    /// Tools, and classic consumers that assign partitions manually, send neither a generation nor an id.
    pub(super) fn committer(&self) -> Committer {
        if self.generation < 0 && self.member.is_empty() && self.instance.is_none() {
            return Committer::Standalone;
        }
        Committer::Member {
            member: MemberId::unchecked(&self.member),
            epoch: MemberEpoch(self.generation),
            instance: self.instance.as_deref().map(InstanceId::unchecked),
        }
    }
}

/// Validates the instance id of a static member.
pub(super) fn parse_instance_id(name: Option<&str>) -> Result<Option<InstanceId>, KafkaError> {
    let instance = name.map(InstanceId::new).transpose();
    instance.map_err(|_| KafkaError::InvalidRequest)
}
