//! The requests and responses of the classic group protocol.

use crate::{Client, GroupError, GroupId, InstanceId, MemberId};

/// A broker-assigned id of a request that is waiting for its response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WaiterId(pub u64);

/// The response to a waiting request. It is sent together with the reply of the decision that
/// contains it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Completion {
    /// The waiting request.
    pub waiter: WaiterId,
    /// The response or error.
    pub result: Result<ClassicResponse, GroupError>,
}

/// The response to a JoinGroup or SyncGroup request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClassicResponse {
    /// The response to a [`ClassicJoin`].
    Join(Join),
    /// The response to a [`ClassicSync`].
    Sync(Sync),
}

/// A `JoinGroup` request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClassicJoin {
    /// The group, which is created by its first member.
    pub group: GroupId,
    /// The member id, if one has been assigned.
    pub member: Option<MemberId>,
    /// A broker-generated id, used if the member has none.
    pub generated_member_id: MemberId,
    /// Whether a new member must rejoin with its assigned id (version 4 and later).
    pub requires_member_id: bool,
    /// Whether the response can instruct a rejoining static leader to skip the assignment (version
    /// 9 and later).
    pub may_skip_assignment: bool,
    /// The group instance id of a static member.
    pub instance: Option<InstanceId>,
    /// The client id and host.
    pub client: Client,
    /// The protocol type, such as `consumer` or `connect`.
    pub protocol_type: String,
    /// The supported protocols (assignors) in order of preference, each with the member's metadata.
    pub protocols: Vec<(String, Vec<u8>)>,
    /// How long the member may go without a heartbeat.
    pub session_timeout_ms: u32,
    /// How long a rebalance waits for this member to rejoin.
    pub rebalance_timeout_ms: u32,
    /// Identifies this request in the later completion.
    pub waiter: WaiterId,
}

/// A `JoinGroup` response, sent once a generation has started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Join {
    /// The id of the member that joined.
    pub member: MemberId,
    /// The generation.
    pub generation: i32,
    /// The protocol type.
    pub protocol_type: String,
    /// The selected protocol (assignor), which all members support.
    pub protocol: String,
    /// The group leader, which computes the assignment.
    pub leader: MemberId,
    /// Whether the leader must keep the existing assignment and only monitor topic metadata.
    pub skips_assignment: bool,
    /// For the leader, each member's id, instance id and metadata. Empty for other members.
    pub members: Vec<(MemberId, Option<InstanceId>, Vec<u8>)>,
}

/// A `SyncGroup` request, which fetches the member's assignment. The leader's request supplies all
/// assignments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClassicSync {
    /// The member that sent the request.
    pub sender: ClassicSender,
    /// The protocol type, if the request has one.
    pub protocol_type: Option<String>,
    /// The protocol name, if the request has one.
    pub protocol: Option<String>,
    /// Each member's encoded assignment. Only the leader sends these.
    pub assignments: Vec<(MemberId, Vec<u8>)>,
    /// Identifies this request in the later completion.
    pub waiter: WaiterId,
}

/// A `SyncGroup` response, which carries the member's assignment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sync {
    /// The protocol type.
    pub protocol_type: String,
    /// The selected protocol (assignor).
    pub protocol: String,
    /// The assignment, in the protocol's encoding.
    pub assignment: Vec<u8>,
}

/// The identity and generation of the member that sent a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClassicSender {
    /// The group.
    pub group: GroupId,
    /// The member.
    pub member: MemberId,
    /// The group instance id of a static member.
    pub instance: Option<InstanceId>,
    /// The generation that the member last joined.
    pub generation: i32,
}

/// One member in a `LeaveGroup` request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClassicLeave {
    /// The member id. It is empty if an operator removes a static member by its instance id.
    pub member: MemberId,
    /// The instance id of a static member.
    pub instance: Option<InstanceId>,
}
