//! What members of a classic group say, and the answers.

use crate::{Client, GroupError, GroupId, InstanceId, MemberId};

/// A request that waits for its answer, by a number that the broker gave it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WaiterId(pub u64);

/// A waiting request gets its answer, together with the reply of the decision that it came with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Woken {
    /// The request.
    pub waiter: WaiterId,
    /// Its answer.
    pub answer: Result<ClassicAnswer, GroupError>,
}

/// The answer to a request that waited.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClassicAnswer {
    /// To [`ClassicJoin`].
    Joined(Joined),
    /// To [`ClassicSync`].
    Synced(Synced),
}

/// A member joins a group, or joins it again (`JoinGroup`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClassicJoin {
    /// The group; the first member makes it.
    pub group: GroupId,
    /// The member, if it has been given an id.
    pub member: Option<MemberId>,
    /// The id that it gets if it has none; drawn by the broker.
    pub fresh_member: MemberId,
    /// Whether a member without an id is sent away with one, to come back with it (version 4 on).
    pub must_know_its_id: bool,
    /// Whether a member that leads, and is back, can be told to leave the assignment as it is (version 9 on).
    pub may_skip_assignment: bool,
    /// The lasting name of a static member.
    pub instance: Option<InstanceId>,
    /// Who it is.
    pub client: Client,
    /// What the group is for: `consumer`, `connect`.
    pub protocol_type: String,
    /// The assignors that the member knows, in the order of its liking, each with what it wants.
    pub protocols: Vec<(String, Vec<u8>)>,
    /// How long it may be silent.
    pub session_timeout_ms: u32,
    /// How long the others wait for it when they share out anew.
    pub rebalance_timeout_ms: u32,
    /// Who waits for the answer.
    pub waiter: WaiterId,
}

/// A generation has begun.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Joined {
    /// The id of the one who joined.
    pub member: MemberId,
    /// The generation.
    pub generation: i32,
    /// What the group is for.
    pub protocol_type: String,
    /// The assignor that all know.
    pub protocol: String,
    /// Who computes the assignment.
    pub leader: MemberId,
    /// Whether the leader leaves the assignment as it is, and only watches the topics.
    pub skips_assignment: bool,
    /// For the leader: every member, its lasting name, and what it wants. Empty for the others.
    pub members: Vec<(MemberId, Option<InstanceId>, Vec<u8>)>,
}

/// A member asks what it is to read; the leader brings the answer for all (`SyncGroup`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClassicSync {
    /// Who asks.
    pub sender: ClassicSender,
    /// What the group is for, if told.
    pub protocol_type: Option<String>,
    /// The assignor, if told.
    pub protocol: Option<String>,
    /// From the leader: what each member is to read, in the words of the protocol.
    pub assignments: Vec<(MemberId, Vec<u8>)>,
    /// Who waits for the answer.
    pub waiter: WaiterId,
}

/// What a member is to read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Synced {
    /// What the group is for.
    pub protocol_type: String,
    /// The assignor.
    pub protocol: String,
    /// In the words of the protocol.
    pub assignment: Vec<u8>,
}

/// A member and the generation that it acts in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClassicSender {
    /// The group.
    pub group: GroupId,
    /// The member.
    pub member: MemberId,
    /// Its lasting name, if it has one.
    pub instance: Option<InstanceId>,
    /// The generation of its last join.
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
