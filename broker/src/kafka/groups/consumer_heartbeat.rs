//! `ConsumerGroupHeartbeat` (68): members of groups whose assignment is computed here (KIP-848) join, say
//! what they hold, and leave.

use trimaran_coordinator::{
    AssignorName, GroupError, Heartbeat, HeartbeatReply, Leave, MemberEpoch, MemberId, TopicPattern,
};
use trimaran_types::{KafkaError, PartitionIndex, TopicId, TopicIdPartition, TopicName};

use super::assignment::write_ids;
use super::sender::instance;
use super::{client, coordinator};
use crate::groups::{CoordinationError, SubscriptionChange};
use crate::kafka::{Answer, Context, Malformed, Reader, Refused, Request, Writer, told};

struct Beat {
    group: String,
    member: String,
    epoch: MemberEpoch,
    instance: Option<String>,
    rack: Option<String>,
    /// -1 leaves it as it was.
    rebalance_timeout_ms: i32,
    names: Option<Vec<String>>,
    /// Empty is none.
    pattern: Option<String>,
    assignor: Option<String>,
    /// One element for each topic.
    owned: Option<Vec<Vec<TopicIdPartition>>>,
}

fn read(body: &mut Reader, version: i16) -> Result<Beat, Malformed> {
    let beat = Beat {
        group: body.string()?,
        member: body.string()?,
        epoch: MemberEpoch(body.i32()?),
        instance: body.nullable_string()?,
        rack: body.nullable_string()?,
        rebalance_timeout_ms: body.i32()?,
        names: body.nullable_array(Reader::string)?,
        pattern: if version >= 1 {
            body.nullable_string()?
        } else {
            None
        },
        assignor: body.nullable_string()?,
        owned: body.nullable_structs(read_owned)?,
    };
    Ok(beat)
}

fn read_owned(body: &mut Reader) -> Result<Vec<TopicIdPartition>, Malformed> {
    let topic_id = TopicId::from_uuid(body.uuid()?);
    let numbers = body.array(Reader::i32)?;
    // Numbers that no partition has are nobody's.
    let named = numbers.into_iter().filter_map(|number| {
        let partition = PartitionIndex(u32::try_from(number).ok()?);
        Some(TopicIdPartition {
            topic_id,
            partition,
        })
    });
    Ok(named.collect())
}

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let mut beat = request.read(read)?;
    if beat.member.is_empty() && request.version == 0 && beat.epoch == MemberEpoch::JOIN {
        beat.member = uuid::Uuid::new_v4().to_string();
    }
    // A client sends all fields after it has missed a response, so it needs the assignment again.
    let is_full =
        beat.has_subscription() && beat.owned.is_some() && beat.rebalance_timeout_ms != -1;
    let (member, epoch) = (beat.member.clone(), beat.epoch);
    let result = match validate(&beat) {
        Err(error) => Err(error),
        Ok(_) if epoch < MemberEpoch::JOIN => leave(context, &beat).await.map(|()| None),
        Ok(assignor) => self::beat(context, &request, beat, assignor)
            .await
            .map(Some),
    };
    let (code, message) = told(&result);
    reply.i32(0);
    reply.i16(code);
    reply.nullable_string(message);
    reply.nullable_string(result.is_ok().then_some(member.as_str()));
    reply.i32(match &result {
        Ok(Some(response)) => response.epoch.0,
        Ok(None) => epoch.0,
        Err(_) => 0,
    });
    let response = result.ok().flatten();
    let interval = response.as_ref().map_or(0, |it| it.heartbeat_interval_ms);
    reply.i32(i32::try_from(interval).unwrap_or(i32::MAX));
    match response.filter(|response| is_full || response.assignment_changed) {
        None => reply.i8(-1),
        Some(response) => {
            reply.i8(1);
            write_ids(reply, &response.assignment);
        }
    }
    reply.tags();
    Ok(())
}

impl Beat {
    const fn has_subscription(&self) -> bool {
        self.names.is_some() || self.pattern.is_some()
    }
}

/// The checks that need no group state. Returns the assignor that the member asks for.
fn validate(beat: &Beat) -> Result<Option<AssignorName>, Refused> {
    let is_blank = |text: &str| text.chars().all(|character| character <= ' ');
    let is_join = beat.epoch == MemberEpoch::JOIN;
    let owns_nothing = beat.owned.as_ref().is_some_and(Vec::is_empty);
    #[rustfmt::skip]
    let violations = [
        (is_blank(&beat.member), "the member id is empty"),
        (is_blank(&beat.group), "the group id is empty"),
        (beat.instance.as_deref().is_some_and(is_blank), "the instance id is empty"),
        (beat.rack.as_deref().is_some_and(is_blank), "the rack id is empty"),
        (is_join && beat.rebalance_timeout_ms == -1, "a joining member must send its rebalance timeout"),
        (is_join && !owns_nothing, "a joining member must send an empty list of partitions"),
        (is_join && !beat.has_subscription(), "a joining member must send what it subscribes to"),
        (beat.epoch == MemberEpoch::AWAY && beat.instance.is_none(), "epoch -2 needs an instance id"),
        (beat.epoch < MemberEpoch::AWAY, "the member epoch is below -2"),
    ];
    if let Some((_, message)) = violations.into_iter().find(|(applies, _)| *applies) {
        return Err(Refused::new(KafkaError::InvalidRequest, message));
    }
    let assignor = beat.assignor.as_deref().map(|name| {
        AssignorName::of(name).ok_or_else(|| {
            let known = AssignorName::ALL.map(AssignorName::as_str).join(", ");
            let message = format!("assignor '{name}' is unknown; expected one of {known}");
            Refused::new(KafkaError::UnsupportedAssignor, message)
        })
    });
    assignor.transpose()
}

/// For this request, a classic group that cannot be converted is a group that does not exist.
fn heartbeat_error(error: &CoordinationError) -> Refused {
    let code = match error {
        CoordinationError::Group(GroupError::OtherProtocol { .. }) => KafkaError::GroupIdNotFound,
        error => error.for_operators(),
    };
    Refused::new(code, error.to_string())
}

impl From<CoordinationError> for Refused {
    fn from(error: CoordinationError) -> Self {
        Self::new(error.for_members(), error.to_string())
    }
}

fn member(id: &str) -> Result<MemberId, Refused> {
    MemberId::new(id).map_err(|error| Refused::new(KafkaError::InvalidRequest, error.to_string()))
}

fn elsewhere(error: KafkaError) -> Refused {
    let message = match error {
        KafkaError::NotCoordinator => "this broker does not coordinate the group",
        KafkaError::InvalidGroupId => "the group id is empty or too long",
        _ => "the instance id is empty or too long",
    };
    Refused::new(error, message)
}

async fn leave(context: &Context, beat: &Beat) -> Result<(), Refused> {
    let (group, handle) = coordinator(context, &beat.group).map_err(elsewhere)?;
    let leave = Leave {
        group,
        member: member(&beat.member)?,
        instance: instance(beat.instance.as_deref()).map_err(elsewhere)?,
        returns: beat.epoch == MemberEpoch::AWAY,
    };
    let left = handle.call(move |shard| shard.member_leaves(&leave));
    left.await.map_err(|error| heartbeat_error(&error))
}

async fn beat(
    context: &Context,
    request: &Request,
    beat: Beat,
    assignor: Option<AssignorName>,
) -> Result<HeartbeatReply, Refused> {
    let (group, handle) = coordinator(context, &beat.group).map_err(elsewhere)?;
    let change = subscription_change(&beat)?;
    let timeout_ms = Some(beat.rebalance_timeout_ms).filter(|ms| *ms != -1);
    let heartbeat = Heartbeat {
        group,
        member: member(&beat.member)?,
        epoch: beat.epoch,
        instance: instance(beat.instance.as_deref()).map_err(elsewhere)?,
        rack: beat.rack,
        client: client(context, request),
        subscription: None,
        owned: beat.owned.map(|topics| topics.concat()),
        rebalance_timeout_ms: timeout_ms.map(|ms| u32::try_from(ms).unwrap_or_default()),
        session_timeout_ms: None,
        assignor,
    };
    let response = handle.call(move |shard| shard.member_beats(heartbeat, change));
    response.await.map_err(|error| heartbeat_error(&error))
}

fn subscription_change(beat: &Beat) -> Result<SubscriptionChange, Refused> {
    // An illegal name is a topic that does not exist. It never will, so the subscription need not keep it.
    let names = beat.names.as_ref().map(|names| {
        let legal = names.iter().filter_map(|name| TopicName::new(name).ok());
        legal.collect()
    });
    let pattern = beat.pattern.as_deref().map(|text| match text {
        "" => Ok(None),
        text => TopicPattern::from_heartbeat(text).map(Some),
    });
    let pattern = pattern
        .transpose()
        .map_err(|error| Refused::new(KafkaError::InvalidRegularExpression, error.to_string()))?;
    Ok(SubscriptionChange { names, pattern })
}
