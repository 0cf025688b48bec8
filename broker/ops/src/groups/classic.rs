//! The classic group protocol, in which the group leader computes the assignment.
//!
//! Every request needs Read on the group.

use trimaran_broker_coordinators::groups::{ClassicHeartbeat, CoordinationError, RemoveMembers};
use trimaran_coordinator::{
    ClassicJoin, ClassicLeave, ClassicSender, ClassicSync, GroupError, GroupId, InstanceId, Join,
    MemberId, Sync, WaiterId,
};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::KafkaError;

use super::GroupOps;
use super::coordinator::{client_identity, parse_instance_id, truncate_client_id};
use crate::{OpError, OpResult, RequestContext};

/// A request to join a classic group.
#[derive(Debug, Clone)]
pub struct JoinGroup {
    /// The group id.
    pub group: String,
    /// The member id, which is empty for a new member.
    pub member: String,
    /// The group instance id of a static member.
    pub instance: Option<String>,
    /// The protocol type, such as `consumer` or `connect`.
    pub protocol_type: String,
    /// The supported protocols in order of preference, each with the member's metadata.
    pub protocols: Vec<(String, Vec<u8>)>,
    /// How long the member may go without a heartbeat.
    pub session_timeout_ms: u32,
    /// How long a rebalance waits for the member to rejoin.
    pub rebalance_timeout_ms: u32,
    /// Whether a new member must obtain a member id and then rejoin with it (KIP-394).
    pub requires_member_id: bool,
    /// Whether a rejoining static leader can be instructed to skip the assignment (KIP-814).
    pub may_skip_assignment: bool,
}

/// The result of a request to join a classic group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JoinOutcome {
    /// The member belongs to a new generation.
    Joined(Join),
    /// The member must join again with this id.
    MemberIdRequired(MemberId),
}

/// The member of a classic group that sent a request.
#[derive(Debug, Clone)]
pub struct GroupSender {
    /// The group id.
    pub group: String,
    /// The member id.
    pub member: String,
    /// The group instance id of a static member.
    pub instance: Option<String>,
    /// The generation that the member last joined.
    pub generation: i32,
}

impl GroupSender {
    /// An invalid id needs no check here, because it matches no member.
    fn in_group(&self, group: GroupId) -> ClassicSender {
        ClassicSender {
            group,
            member: MemberId::unchecked(&self.member),
            instance: self.instance.as_deref().map(InstanceId::unchecked),
            generation: self.generation,
        }
    }
}

/// A request for a member's assignment. The group leader's request supplies all assignments.
#[derive(Debug, Clone)]
pub struct SyncGroup {
    /// The member.
    pub sender: GroupSender,
    /// The protocol type that the member expects.
    pub protocol_type: Option<String>,
    /// The protocol that the member expects.
    pub protocol: Option<String>,
    /// Whether the request must state the protocol type and the protocol (KIP-559).
    pub requires_protocol: bool,
    /// Each member's id and encoded assignment.
    pub assignments: Vec<(String, Vec<u8>)>,
}

impl GroupOps {
    /// Joins a classic group, and waits until all members have joined or the rebalance times out.
    ///
    /// # Errors
    /// Fails if the group rejects the member, or this broker does not coordinate it.
    pub async fn join_group(
        &self,
        context: &RequestContext,
        request: JoinGroup,
    ) -> OpResult<JoinOutcome> {
        self.authorizer
            .access(context)
            .require(Operation::Read, Resource::group(&request.group))?;
        let (group, coordinator) = self.local_group_coordinator(&request.group)?;
        let client = client_identity(context);
        let prefix = truncate_client_id(request.instance.as_ref().unwrap_or(&client.id));
        let generated_id = format!("{prefix}-{}", uuid::Uuid::new_v4());
        let member = Some(request.member.as_str()).filter(|member| !member.is_empty());
        let join = ClassicJoin {
            group,
            member: member.map(parse_member_id).transpose()?,
            generated_member_id: parse_member_id(&generated_id)?,
            requires_member_id: request.requires_member_id,
            may_skip_assignment: request.may_skip_assignment,
            instance: parse_instance_id(request.instance.as_deref())?,
            client,
            protocol_type: request.protocol_type,
            protocols: request.protocols,
            session_timeout_ms: request.session_timeout_ms,
            rebalance_timeout_ms: request.rebalance_timeout_ms,
            waiter: WaiterId(0),
        };
        let joined = match coordinator.send(join).await {
            Ok(pending) => pending.joined().await,
            Err(error) => Err(error),
        };
        match joined {
            Ok(joined) => Ok(JoinOutcome::Joined(joined)),
            Err(CoordinationError::Group(GroupError::MemberIdRequired { member })) => {
                Ok(JoinOutcome::MemberIdRequired(member))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Returns a member's assignment once the group leader has submitted it.
    ///
    /// # Errors
    /// Fails if the group rejects the request, or this broker does not coordinate it.
    pub async fn sync_group(&self, context: &RequestContext, request: SyncGroup) -> OpResult<Sync> {
        let names_protocol = request.protocol_type.is_some() && request.protocol.is_some();
        if request.requires_protocol && !names_protocol {
            let message = "the request must state the protocol type and the protocol";
            return Err(OpError::new(KafkaError::InconsistentGroupProtocol, message));
        }
        self.authorizer
            .access(context)
            .require(Operation::Read, Resource::group(&request.sender.group))?;
        let (group, coordinator) = self.local_group_coordinator(&request.sender.group)?;
        // An assignment with an invalid member id belongs to no member, and is dropped.
        let assignments = request.assignments.into_iter();
        let assignments = assignments
            .filter_map(|(member, assignment)| Some((MemberId::new(&member).ok()?, assignment)));
        let sync = ClassicSync {
            sender: request.sender.in_group(group),
            protocol_type: request.protocol_type,
            protocol: request.protocol,
            assignments: assignments.collect(),
            waiter: WaiterId(0),
        };
        Ok(coordinator.send(sync).await?.synced().await?)
    }

    /// Renews the session of a classic member.
    ///
    /// # Errors
    /// Fails if the member must rejoin, or this broker does not coordinate the group.
    pub async fn classic_heartbeat(
        &self,
        context: &RequestContext,
        sender: &GroupSender,
    ) -> OpResult<()> {
        self.authorizer
            .access(context)
            .require(Operation::Read, Resource::group(&sender.group))?;
        let (group, coordinator) = self.local_group_coordinator(&sender.group)?;
        let heartbeat = ClassicHeartbeat(sender.in_group(group));
        Ok(coordinator.send(heartbeat).await?)
    }

    /// Removes members from a group, and returns a result for each.
    ///
    /// # Errors
    /// Fails if this broker does not coordinate the group.
    pub async fn leave_group(
        &self,
        context: &RequestContext,
        group: &str,
        members: Vec<ClassicLeave>,
    ) -> OpResult<Vec<Result<(), KafkaError>>> {
        self.authorizer
            .access(context)
            .require(Operation::Read, Resource::group(group))?;
        let (group, coordinator) = self.local_group_coordinator(group)?;
        let results = coordinator.send(RemoveMembers { group, members }).await?;
        let results = results.into_iter();
        Ok(results
            .map(|result| result.map_err(|error| error.kafka_error()))
            .collect())
    }
}

fn parse_member_id(text: &str) -> OpResult<MemberId> {
    MemberId::new(text)
        .map_err(|error| OpError::new(KafkaError::UnknownMemberId, error.to_string()))
}
