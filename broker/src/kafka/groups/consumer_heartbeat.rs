//! `ConsumerGroupHeartbeat` (68): members of groups with server-side assignment (KIP-848) use this
//! request to join, report the partitions that they own, and leave.

use trimaran_coordinator::{
    AssignorName, GroupError, Heartbeat, HeartbeatReply, Leave, MemberEpoch, MemberId, TopicPattern,
};
use trimaran_types::{KafkaError, PartitionIndex, TopicId, TopicIdPartition, TopicName};

use super::assignment::write_ids;
use super::client_identity;
use crate::coordinators::groups::{CoordinationError, SubscriptionChange};
use crate::kafka::group_coordinator::local_coordinator;
use crate::kafka::group_sender::parse_instance_id;
use crate::kafka::{
    Context, DecodeError, HandlerResult, Reader, Request, ResponseError, Writer,
    error_code_and_message,
};

struct HeartbeatRequest {
    group: String,
    member: String,
    epoch: MemberEpoch,
    instance: Option<String>,
    rack: Option<String>,
    /// -1 means unchanged.
    rebalance_timeout_ms: i32,
    topic_names: Option<Vec<String>>,
    /// An empty string clears the pattern.
    pattern: Option<String>,
    assignor: Option<String>,
    /// The partitions that the member owns, grouped by topic.
    owned: Option<Vec<Vec<TopicIdPartition>>>,
}

fn read_request(body: &mut Reader, version: i16) -> Result<HeartbeatRequest, DecodeError> {
    let parsed = HeartbeatRequest {
        group: body.string()?,
        member: body.string()?,
        epoch: MemberEpoch(body.i32()?),
        instance: body.nullable_string()?,
        rack: body.nullable_string()?,
        rebalance_timeout_ms: body.i32()?,
        topic_names: body.nullable_array(Reader::string)?,
        pattern: if version >= 1 {
            body.nullable_string()?
        } else {
            None
        },
        assignor: body.nullable_string()?,
        owned: body.nullable_structs(read_owned)?,
    };
    Ok(parsed)
}

fn read_owned(body: &mut Reader) -> Result<Vec<TopicIdPartition>, DecodeError> {
    let topic_id = TopicId::from_uuid(body.uuid()?);
    let indexes = body.array(Reader::i32)?;
    // Ignore negative indexes, which cannot identify a partition.
    let partitions = indexes.into_iter().filter_map(|index| {
        let partition = PartitionIndex(u32::try_from(index).ok()?);
        Some(TopicIdPartition {
            topic_id,
            partition,
        })
    });
    Ok(partitions.collect())
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let mut parsed = request.read(read_request)?;
    if parsed.member.is_empty() && request.version == 0 && parsed.epoch == MemberEpoch::JOIN {
        parsed.member = uuid::Uuid::new_v4().to_string();
    }
    // A client sends all fields after it has missed a response, so it needs the assignment again.
    let is_full =
        parsed.has_subscription() && parsed.owned.is_some() && parsed.rebalance_timeout_ms != -1;
    let (member, epoch) = (parsed.member.clone(), parsed.epoch);
    let result = match validate(&parsed) {
        Err(error) => Err(error),
        Ok(_) if epoch < MemberEpoch::JOIN => leave(context, &parsed).await.map(|()| None),
        Ok(assignor) => self::send_heartbeat(context, &request, parsed, assignor)
            .await
            .map(Some),
    };
    let (code, message) = error_code_and_message(&result);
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
    let interval = response
        .as_ref()
        .map_or(0, |response| response.heartbeat_interval_ms);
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

impl HeartbeatRequest {
    const fn has_subscription(&self) -> bool {
        self.topic_names.is_some() || self.pattern.is_some()
    }
}

/// Runs the checks that need no group state, and returns the assignor that the member requested.
fn validate(parsed: &HeartbeatRequest) -> Result<Option<AssignorName>, ResponseError> {
    let is_blank = |text: &str| text.chars().all(|character| character <= ' ');
    let is_join = parsed.epoch == MemberEpoch::JOIN;
    let owns_nothing = parsed.owned.as_ref().is_some_and(Vec::is_empty);
    #[rustfmt::skip]
    let violations = [
        (is_blank(&parsed.member), "the member id is empty"),
        (is_blank(&parsed.group), "the group id is empty"),
        (parsed.instance.as_deref().is_some_and(is_blank), "the instance id is empty"),
        (parsed.rack.as_deref().is_some_and(is_blank), "the rack id is empty"),
        (is_join && parsed.rebalance_timeout_ms == -1, "a joining member must send its rebalance timeout"),
        (is_join && !owns_nothing, "a joining member must send an empty list of partitions"),
        (is_join && !parsed.has_subscription(), "a joining member must send its subscription"),
        (parsed.epoch == MemberEpoch::LEFT_TEMPORARILY && parsed.instance.is_none(), "epoch -2 needs an instance id"),
        (parsed.epoch < MemberEpoch::LEFT_TEMPORARILY, "the member epoch is below -2"),
    ];
    if let Some((_, message)) = violations.into_iter().find(|(applies, _)| *applies) {
        return Err(ResponseError::new(KafkaError::InvalidRequest, message));
    }
    let assignor = parsed.assignor.as_deref().map(|name| {
        AssignorName::from_name(name).ok_or_else(|| {
            let supported = AssignorName::ALL.map(AssignorName::as_str).join(", ");
            let message = format!("assignor '{name}' is unknown; expected one of {supported}");
            ResponseError::new(KafkaError::UnsupportedAssignor, message)
        })
    });
    assignor.transpose()
}

/// Converts a coordinator error for the response. A classic group that cannot be converted is
/// reported as `GROUP_ID_NOT_FOUND`.
fn heartbeat_error(error: &CoordinationError) -> ResponseError {
    let code = match error {
        CoordinationError::Group(GroupError::ProtocolMismatch { .. }) => {
            KafkaError::GroupIdNotFound
        }
        error => error.to_admin_error(),
    };
    ResponseError::new(code, error.to_string())
}

impl From<CoordinationError> for ResponseError {
    fn from(error: CoordinationError) -> Self {
        Self::new(error.to_member_error(), error.to_string())
    }
}

fn parse_member_id(id: &str) -> Result<MemberId, ResponseError> {
    MemberId::new(id)
        .map_err(|error| ResponseError::new(KafkaError::InvalidRequest, error.to_string()))
}

fn response_error_for(error: KafkaError) -> ResponseError {
    let message = match error {
        KafkaError::NotCoordinator => "this broker does not coordinate the group",
        KafkaError::InvalidGroupId => "the group id is empty or too long",
        _ => "the instance id is empty or too long",
    };
    ResponseError::new(error, message)
}

async fn leave(context: &Context, parsed: &HeartbeatRequest) -> Result<(), ResponseError> {
    let (group, coordinator_handle) =
        local_coordinator(context, &parsed.group).map_err(response_error_for)?;
    let leave = Leave {
        group,
        member: parse_member_id(&parsed.member)?,
        instance: parse_instance_id(parsed.instance.as_deref()).map_err(response_error_for)?,
        temporary: parsed.epoch == MemberEpoch::LEFT_TEMPORARILY,
    };
    let response = coordinator_handle.call(move |shard| shard.consumer_leave(&leave));
    response.await.map_err(|error| heartbeat_error(&error))
}

async fn send_heartbeat(
    context: &Context,
    request: &Request,
    parsed: HeartbeatRequest,
    assignor: Option<AssignorName>,
) -> Result<HeartbeatReply, ResponseError> {
    let (group, coordinator_handle) =
        local_coordinator(context, &parsed.group).map_err(response_error_for)?;
    let change = subscription_change(&parsed)?;
    let timeout_ms = Some(parsed.rebalance_timeout_ms).filter(|ms| *ms != -1);
    let heartbeat = Heartbeat {
        group,
        member: parse_member_id(&parsed.member)?,
        epoch: parsed.epoch,
        instance: parse_instance_id(parsed.instance.as_deref()).map_err(response_error_for)?,
        rack: parsed.rack,
        client: client_identity(context, request),
        subscription: None,
        owned: parsed.owned.map(|topics| topics.concat()),
        rebalance_timeout_ms: timeout_ms.map(|ms| u32::try_from(ms).unwrap_or_default()),
        session_timeout_ms: None,
        assignor,
    };
    let response =
        coordinator_handle.call(move |shard| shard.consumer_heartbeat(heartbeat, change));
    response.await.map_err(|error| heartbeat_error(&error))
}

fn subscription_change(parsed: &HeartbeatRequest) -> Result<SubscriptionChange, ResponseError> {
    // An invalid name can never match a topic, so it is dropped from the subscription.
    let topic_names = parsed.topic_names.as_ref().map(|topic_names| {
        let valid_names = topic_names
            .iter()
            .filter_map(|name| TopicName::new(name).ok());
        valid_names.collect()
    });
    let pattern = parsed.pattern.as_deref().map(|text| match text {
        "" => Ok(None),
        text => TopicPattern::from_heartbeat(text).map(Some),
    });
    let pattern = pattern.transpose().map_err(|error| {
        ResponseError::new(KafkaError::InvalidRegularExpression, error.to_string())
    })?;
    Ok(SubscriptionChange {
        names: topic_names,
        pattern,
    })
}
