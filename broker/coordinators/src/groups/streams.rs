//! The requests to streams groups (KIP-1071).

use trimaran_coordinator::{
    GroupError, GroupId, StreamsGroupDescription, StreamsHeartbeat, StreamsHeartbeatReply,
    StreamsLeave,
};

use super::shard::Shard;
use crate::runtime::{CoordinationError, Request};

impl Request<Shard> for StreamsHeartbeat {
    type Response = StreamsHeartbeatReply;

    fn apply(self, shard: &mut Shard) -> Result<StreamsHeartbeatReply, CoordinationError> {
        shard.require_streams_type(&self.group)?;
        Ok(shard.try_decide(|groups, context| groups.streams_heartbeat(context, &self))?)
    }
}

impl Request<Shard> for StreamsLeave {
    type Response = ();

    fn apply(self, shard: &mut Shard) -> Result<(), CoordinationError> {
        shard.require_streams_type(&self.leave.group)?;
        Ok(shard.try_decide(|groups, context| groups.streams_leave(context, &self))?)
    }
}

/// Describes a streams group with its topology and tasks.
#[derive(Debug)]
pub struct DescribeStreamsGroup {
    /// The group.
    pub group: GroupId,
}

impl Request<Shard> for DescribeStreamsGroup {
    type Response = StreamsGroupDescription;

    fn apply(self, shard: &mut Shard) -> Result<StreamsGroupDescription, CoordinationError> {
        shard.require_streams_type(&self.group)?;
        let description = shard
            .groups
            .describe_streams_group(&shard.image, &self.group);
        Ok(description?)
    }
}

/// Lists the streams groups whose members get no tasks, each with the reason.
#[derive(Debug, Clone, Copy)]
pub struct ListStalledStreamsGroups;

impl Request<Shard> for ListStalledStreamsGroups {
    type Response = Vec<(GroupId, String)>;

    fn apply(self, shard: &mut Shard) -> Result<Self::Response, CoordinationError> {
        Ok(shard.groups.stalled_streams_groups())
    }
}

impl Shard {
    /// Fails if `group` is a share group. The coordinator checks the other types.
    fn require_streams_type(&self, group: &GroupId) -> Result<(), GroupError> {
        if self.queues.groups.contains(group) {
            let group = group.clone();
            return Err(GroupError::NotStreamsGroup { group });
        }
        Ok(())
    }
}
