//! The Kafka members of share groups: their heartbeats and their descriptions. Clients send both
//! requests to the group's coordinator.

use trimaran_broker_coordinators::groups::queues::SnapshotQueue;
use trimaran_coordinator::{
    GroupState, MemberEpoch, MemberId, ShareHeartbeat, ShareHeartbeatReply, ShareMember,
};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, TopicName};

use super::QueueOps;
use crate::groups::{AssignedTopic, client_identity, resolve_ids, share_group_state};
use crate::security::require_on_topics;
use crate::{OpError, OpResult, RequestContext};

/// The longest member id that Kafka accepts, in characters. It fits a UUID.
const MEMBER_ID_CHARS_MAX: usize = 36;

/// A member's heartbeat. An optional field that is `None` keeps its previous value.
#[derive(Debug, Clone)]
pub struct ShareGroupHeartbeat {
    /// The group id.
    pub group: String,
    /// The member id.
    pub member: String,
    /// The member's epoch, or one of the constants for joining and leaving.
    pub epoch: MemberEpoch,
    /// The member's rack.
    pub rack: Option<String>,
    /// The subscribed topic names.
    pub topic_names: Option<Vec<String>>,
}

/// A share group and its Kafka members.
#[derive(Debug, Clone)]
pub struct DescribedShareGroup {
    /// The group's state.
    pub state: GroupState,
    /// The group epoch.
    pub epoch: i32,
    /// The members, sorted by id, each with its assignment.
    pub members: Vec<(ShareMember, Vec<AssignedTopic>)>,
}

impl QueueOps {
    /// Handles the heartbeat of a member that joins, stays in or leaves a share group. The first
    /// member creates the group.
    ///
    /// It needs Read on the group, and Describe on each topic that it names.
    ///
    /// # Errors
    /// Fails if the request is invalid, the group rejects it, or this broker does not coordinate
    /// the group.
    pub async fn share_group_heartbeat(
        &self,
        context: &RequestContext,
        request: ShareGroupHeartbeat,
    ) -> OpResult<ShareHeartbeatReply> {
        self.require_queues()?;
        let access = self.authorizer.access(context);
        access.require(Operation::Read, Resource::group(&request.group))?;
        check_member_id(&request.member)?;
        for topic in request.topic_names.iter().flatten() {
            access.require(Operation::Describe, Resource::topic(topic))?;
        }
        request.validate()?;
        let (group, coordinator) = self.groups.local_group_coordinator(&request.group)?;
        // An invalid name can never match a topic, so it is dropped from the subscription.
        let topics = request.topic_names.map(|names| {
            let valid_names = names.iter().filter_map(|name| TopicName::new(name).ok());
            valid_names.collect()
        });
        let heartbeat = ShareHeartbeat {
            group,
            member: MemberId::unchecked(&request.member),
            epoch: request.epoch,
            rack: request.rack,
            client: client_identity(context),
            topics,
        };
        Ok(coordinator.send(heartbeat).await?)
    }

    /// Describes the members of a share group, completely or not at all.
    ///
    /// It needs Describe on the group and on every topic in the members' assignments.
    ///
    /// # Errors
    /// Fails if there is no such share group, or this broker does not coordinate it.
    pub async fn describe_share_group(
        &self,
        context: &RequestContext,
        name: &str,
    ) -> OpResult<DescribedShareGroup> {
        self.require_queues()?;
        self.authorizer
            .access(context)
            .require(Operation::Describe, Resource::group(name))?;
        let (group, coordinator) = self.groups.local_group_coordinator(name)?;
        let group = coordinator.send(SnapshotQueue { group }).await?.description;
        let (image, state) = (self.metadata.image(), share_group_state(&group));
        let members = group.members.into_iter().map(|member| {
            let assignment = resolve_ids(&image, &member.assignment);
            (member, assignment)
        });
        let members: Vec<_> = members.collect();
        let topics = members.iter().flat_map(|it| &it.1).map(|it| &it.name);
        require_on_topics(
            &self.authorizer.access(context),
            Operation::Describe,
            topics,
        )
        .map_err(|error| {
            // The original message would reveal the topic's name.
            let message = "the caller lacks the permission Describe on a topic of the group";
            OpError::new(error.code, message)
        })?;
        Ok(DescribedShareGroup {
            state,
            epoch: group.epoch,
            members,
        })
    }
}

impl ShareGroupHeartbeat {
    /// Runs the checks that need no group state.
    fn validate(&self) -> OpResult<()> {
        let is_blank = |text: &str| text.chars().all(|character| character <= ' ');
        let has_topics = self.topic_names.as_ref().is_some_and(|it| !it.is_empty());
        #[rustfmt::skip]
        let violations = [
            (is_blank(&self.member), "the member id is empty"),
            (is_blank(&self.group), "GroupId can't be empty."),
            (self.rack.as_deref().is_some_and(is_blank), "the rack id is empty"),
            (self.epoch == MemberEpoch::JOIN && !has_topics, "a joining member must subscribe to a topic"),
            (self.epoch < MemberEpoch::LEFT, "the member epoch is below -1"),
        ];
        match violations.into_iter().find(|(applies, _)| *applies) {
            Some((_, message)) => Err(OpError::new(KafkaError::InvalidRequest, message)),
            None => Ok(()),
        }
    }
}

/// Checks the length of the id that a member of a share group has generated.
pub(super) fn check_member_id(member: &str) -> OpResult<()> {
    if (1..=MEMBER_ID_CHARS_MAX).contains(&member.chars().count()) {
        return Ok(());
    }
    let message = format!("the member id must have 1 to {MEMBER_ID_CHARS_MAX} characters");
    Err(OpError::new(KafkaError::InvalidRequest, message))
}
