//! `JoinGroup` (11): joins a classic group. The response is sent when all members have joined or
//! the rebalance timeout expires.

use trimaran_coordinator::{ClassicJoin, GroupError, Join, MemberId, WaiterId};
use trimaran_types::KafkaError;

use super::{CLIENT_ID_BYTES_MAX, client_identity};
use crate::coordinators::groups::CoordinationError;
use crate::kafka::group_coordinator::local_coordinator;
use crate::kafka::group_sender::parse_instance_id;
use crate::kafka::{
    Context, DecodeError, HandlerResult, NoResponse, Reader, Request, Writer, error_code,
};

/// The first version in which a new member must obtain a member id and then rejoin with it
/// (KIP-394).
const MEMBER_ID_REQUIRED_FROM: i16 = 4;
/// The first version in which the group leader can be instructed to skip the assignment (KIP-814).
const SKIPS_ASSIGNMENT_FROM: i16 = 9;

struct JoinGroupRequest {
    group: String,
    session_timeout_ms: i32,
    rebalance_timeout_ms: i32,
    member: String,
    instance: Option<String>,
    protocol_type: String,
    protocols: Vec<(String, Vec<u8>)>,
}

fn read_request(body: &mut Reader, version: i16) -> Result<JoinGroupRequest, DecodeError> {
    let group = body.string()?;
    let session_timeout_ms = body.i32()?;
    let rebalance_timeout_ms = if version >= 1 {
        body.i32()?
    } else {
        session_timeout_ms
    };
    let join = JoinGroupRequest {
        group,
        session_timeout_ms,
        rebalance_timeout_ms,
        member: body.string()?,
        instance: if version >= 5 {
            body.nullable_string()?
        } else {
            None
        },
        protocol_type: body.string()?,
        protocols: body.structs(|body| {
            let name = body.string()?;
            Ok((name, body.nullable_bytes()?.unwrap_or_default().to_vec()))
        })?,
    };
    if version >= 8 {
        let _reason = body.nullable_string()?;
    }
    Ok(join)
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let parsed = request.read(read_request)?;
    let mut member = parsed.member.clone();
    // Stop waiting if the client disconnects. It either rejoins or its session expires.
    let joining = context.peer.while_open(join(context, &request, parsed));
    let joined = joining.await.ok_or(NoResponse::NotRequested)?;
    let joined = joined.map_err(|failure| {
        if let Some(assigned_id) = failure.assigned_id {
            member = assigned_id.to_string();
        } else if failure.error == KafkaError::NotCoordinator {
            // Kafka does not echo the member id with this error.
            member.clear();
        }
        failure.error
    });
    write_response(reply, request.version, &member, &joined);
    Ok(())
}

/// The reason why a join failed.
struct JoinError {
    error: KafkaError,
    /// The member id with which the client must rejoin.
    assigned_id: Option<MemberId>,
}

impl From<KafkaError> for JoinError {
    fn from(error: KafkaError) -> Self {
        Self {
            error,
            assigned_id: None,
        }
    }
}

impl From<CoordinationError> for JoinError {
    fn from(error: CoordinationError) -> Self {
        Self {
            error: error.to_member_error(),
            assigned_id: match error {
                CoordinationError::Group(GroupError::MemberIdRequired { member }) => Some(member),
                _ => None,
            },
        }
    }
}

async fn join(
    context: &Context,
    request: &Request,
    parsed: JoinGroupRequest,
) -> Result<Join, JoinError> {
    let (group, coordinator_handle) = local_coordinator(context, &parsed.group)?;
    let client = client_identity(context, request);
    let ms = |ms| u32::try_from(ms).unwrap_or_default();
    let prefix = parsed.instance.as_ref().unwrap_or(&client.id);
    let prefix = &prefix[..prefix.floor_char_boundary(CLIENT_ID_BYTES_MAX)];
    let fresh_member = format!("{prefix}-{}", uuid::Uuid::new_v4());
    let member = Some(parsed.member.as_str()).filter(|member| !member.is_empty());
    let id = |text: &str| MemberId::new(text).map_err(|_| KafkaError::UnknownMemberId);
    let join = ClassicJoin {
        group,
        member: member.map(id).transpose()?,
        generated_member_id: id(&fresh_member)?,
        requires_member_id: request.version >= MEMBER_ID_REQUIRED_FROM,
        may_skip_assignment: request.version >= SKIPS_ASSIGNMENT_FROM,
        instance: parse_instance_id(parsed.instance.as_deref())?,
        client,
        protocol_type: parsed.protocol_type,
        protocols: parsed.protocols,
        session_timeout_ms: ms(parsed.session_timeout_ms),
        rebalance_timeout_ms: ms(parsed.rebalance_timeout_ms),
        waiter: WaiterId(0),
    };
    Ok(coordinator_handle.join(join).await?)
}

fn write_response(
    reply: &mut Writer,
    version: i16,
    member: &str,
    joined: &Result<Join, KafkaError>,
) {
    let success = joined.as_ref().ok();
    if version >= 2 {
        reply.i32(0);
    }
    reply.i16(error_code(joined));
    reply.i32(success.map_or(-1, |joined| joined.generation));
    let protocol = success.map(|joined| joined.protocol.as_str());
    if version >= 7 {
        reply.nullable_string(success.map(|joined| joined.protocol_type.as_str()));
        reply.nullable_string(protocol);
    } else {
        reply.string(protocol.unwrap_or_default());
    }
    reply.string(success.map_or("", |joined| joined.leader.as_str()));
    if version >= SKIPS_ASSIGNMENT_FROM {
        reply.bool(success.is_some_and(|joined| joined.skips_assignment));
    }
    reply.string(success.map_or(member, |joined| joined.member.as_str()));
    let members = success.map_or(&[][..], |joined| &joined.members);
    reply.structs(members, |reply, (member, instance, subscription)| {
        reply.string(member.as_str());
        if version >= 5 {
            reply.nullable_string(instance.as_ref().map(|instance| instance.as_str()));
        }
        reply.bytes(subscription.clone().into());
    });
    reply.tags();
}
