//! The classic group protocol: `JoinGroup` (11), `SyncGroup` (14), `Heartbeat` (12) and
//! `LeaveGroup` (13).

use trimaran_broker_ops::groups::{
    ClassicLeave, GroupSender, InstanceId, Join, JoinGroup, JoinOutcome, MemberId, SyncGroup,
};
use trimaran_kafka_wire::groups::heartbeat::{HeartbeatRequest, HeartbeatResponse};
use trimaran_kafka_wire::groups::join_group::{JoinGroupRequest, JoinGroupResponse, Member};
use trimaran_kafka_wire::groups::leave_group::{
    LeaveGroupRequest, LeaveGroupResponse, RequestMember, ResponseMember,
};
use trimaran_kafka_wire::groups::sync_group::{SyncGroupRequest, SyncGroupResponse};
use trimaran_types::KafkaError;

use crate::error::member_error;
use crate::{Context, NoResponse, Request};

/// The first version of `JoinGroup` with a rebalance timeout. Before it, the session timeout applies.
const REBALANCE_TIMEOUT_FROM: i16 = 1;
/// The first version of `JoinGroup` in which a new member must obtain a member id and then rejoin
/// with it (KIP-394).
const MEMBER_ID_REQUIRED_FROM: i16 = 4;
/// The first version of `JoinGroup` in which the group leader can be instructed to skip the
/// assignment (KIP-814).
const SKIPS_ASSIGNMENT_FROM: i16 = 9;
/// The first version of `SyncGroup` that must state the protocol type and name (KIP-559).
const PROTOCOL_FROM: i16 = 5;
/// The first version of `LeaveGroup` that can remove several members in one request.
const BATCHED_LEAVE_FROM: i16 = 3;

/// Responds when all members have joined or the rebalance timeout expires.
pub(super) async fn join(
    context: &Context,
    request: Request<JoinGroupRequest>,
) -> Result<JoinGroupResponse, NoResponse> {
    let (version, caller, body) = (request.version, &request.context, request.body);
    let rebalance_timeout_ms = if version >= REBALANCE_TIMEOUT_FROM {
        body.rebalance_timeout_ms
    } else {
        body.session_timeout_ms
    };
    let protocols = body.protocols.into_iter();
    let join = JoinGroup {
        group: body.group_id,
        member: body.member_id.clone(),
        instance: body.group_instance_id,
        protocol_type: body.protocol_type,
        protocols: protocols
            .map(|it| (it.name, it.metadata.to_vec()))
            .collect(),
        session_timeout_ms: u32::try_from(body.session_timeout_ms).unwrap_or_default(),
        rebalance_timeout_ms: u32::try_from(rebalance_timeout_ms).unwrap_or_default(),
        requires_member_id: version >= MEMBER_ID_REQUIRED_FROM,
        may_skip_assignment: version >= SKIPS_ASSIGNMENT_FROM,
    };
    // Stop waiting if the client disconnects. It either rejoins or its session expires.
    let joining = context.ops.groups.join_group(caller, join);
    let outcome = caller.connection.while_open(joining).await;
    let (error, member_id) = match outcome.ok_or(NoResponse::NotRequested)? {
        Ok(JoinOutcome::Joined(joined)) => return Ok(join_response(joined)),
        Ok(JoinOutcome::MemberIdRequired(id)) => (KafkaError::MemberIdRequired, id.to_string()),
        Err(error) => match member_error(error.code) {
            // Kafka does not echo the member id with these errors.
            code @ (KafkaError::NotCoordinator | KafkaError::GroupAuthorizationFailed) => {
                (code, String::new())
            }
            code => (code, body.member_id),
        },
    };
    Ok(JoinGroupResponse {
        error_code: error.into(),
        member_id,
        ..Default::default()
    })
}

fn join_response(joined: Join) -> JoinGroupResponse {
    let members = joined.members.into_iter();
    let members = members.map(|(member, instance, subscription)| Member {
        member_id: member.to_string(),
        group_instance_id: instance.as_ref().map(ToString::to_string),
        metadata: subscription.into(),
    });
    JoinGroupResponse {
        generation_id: joined.generation,
        protocol_type: Some(joined.protocol_type),
        protocol_name: Some(joined.protocol),
        leader: joined.leader.to_string(),
        skip_assignment: joined.skips_assignment,
        member_id: joined.member.to_string(),
        members: members.collect(),
        ..Default::default()
    }
}

/// Responds with the member's assignment once the group leader has submitted it.
pub(super) async fn sync(
    context: &Context,
    request: Request<SyncGroupRequest>,
) -> Result<SyncGroupResponse, NoResponse> {
    let (caller, body) = (&request.context, request.body);
    let assignments = body.assignments.into_iter();
    let assignments = assignments.map(|it| (it.member_id, it.assignment.to_vec()));
    let sync = SyncGroup {
        sender: GroupSender {
            group: body.group_id,
            member: body.member_id,
            instance: body.group_instance_id,
            generation: body.generation_id,
        },
        protocol_type: body.protocol_type,
        protocol: body.protocol_name,
        requires_protocol: request.version >= PROTOCOL_FROM,
        assignments: assignments.collect(),
    };
    let syncing = context.ops.groups.sync_group(caller, sync);
    let outcome = caller.connection.while_open(syncing).await;
    Ok(match outcome.ok_or(NoResponse::NotRequested)? {
        Ok(synced) => SyncGroupResponse {
            protocol_type: Some(synced.protocol_type),
            protocol_name: Some(synced.protocol),
            assignment: synced.assignment.into(),
            ..Default::default()
        },
        Err(error) => SyncGroupResponse {
            error_code: member_error(error.code).into(),
            ..Default::default()
        },
    })
}

/// Keeps a member's session alive, and reports whether the member must rejoin.
pub(super) async fn heartbeat(
    context: &Context,
    request: Request<HeartbeatRequest>,
) -> HeartbeatResponse {
    let (caller, body) = (&request.context, request.body);
    let sender = GroupSender {
        group: body.group_id,
        member: body.member_id,
        instance: body.group_instance_id,
        generation: body.generation_id,
    };
    let result = context.ops.groups.classic_heartbeat(caller, &sender).await;
    HeartbeatResponse {
        error_code: result.err().map(|error| member_error(error.code)).into(),
        ..Default::default()
    }
}

/// Removes members, at their own or an operator's request. Each member gets its own result.
pub(super) async fn leave(
    context: &Context,
    request: Request<LeaveGroupRequest>,
) -> LeaveGroupResponse {
    let (caller, body) = (&request.context, request.body);
    let is_batched = request.version >= BATCHED_LEAVE_FROM;
    let members = if is_batched {
        body.members
    } else {
        vec![RequestMember {
            member_id: body.member_id,
            ..Default::default()
        }]
    };
    let leaving = members.iter().map(|it| ClassicLeave {
        member: MemberId::unchecked(&it.member_id),
        instance: it.group_instance_id.as_deref().map(InstanceId::unchecked),
    });
    let leaving = leaving.collect();
    let results = context
        .ops
        .groups
        .leave_group(caller, &body.group_id, leaving)
        .await;
    let (error, results) = match results {
        Ok(results) if is_batched => (None, results),
        Ok(results) => (results.into_iter().find_map(Result::err), Vec::new()),
        Err(error) => (Some(member_error(error.code)), Vec::new()),
    };
    let members = members.into_iter().zip(&results);
    let members = members.map(|(member, result)| ResponseMember {
        member_id: member.member_id,
        group_instance_id: member.group_instance_id,
        error_code: result.into(),
    });
    LeaveGroupResponse {
        error_code: error.into(),
        members: members.collect(),
        ..Default::default()
    }
}
