//! The heartbeat of the consumer group protocol (KIP-848), with which a member joins, reports the
//! partitions that it owns, and leaves.

use trimaran_broker_coordinators::groups::{
    ConsumerHeartbeat, CoordinationError, HeartbeatSubscription,
};
use trimaran_coordinator::{
    AssignorName, GroupError, Heartbeat, Leave, MemberEpoch, MemberId, TopicPattern,
};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, TopicIdPartition, TopicName};

use super::GroupOps;
use super::access::caller_identity;
use super::coordinator::{client_identity, parse_instance_id};
use crate::security::Access;
use crate::{OpError, OpResult, RequestContext};

/// A member's heartbeat. An optional field that is `None` keeps its previous value.
#[derive(Debug, Clone)]
pub struct ConsumerGroupHeartbeat {
    /// The group id.
    pub group: String,
    /// The member id.
    pub member: String,
    /// Whether the broker generates the id of a joining member that has none.
    pub may_generate_member_id: bool,
    /// The member's epoch, or one of the constants for joining and leaving.
    pub epoch: MemberEpoch,
    /// The group instance id of a static member.
    pub instance: Option<String>,
    /// The member's rack.
    pub rack: Option<String>,
    /// How long the member may take to release partitions.
    pub rebalance_timeout_ms: Option<u32>,
    /// The subscribed topic names.
    pub topic_names: Option<Vec<String>>,
    /// The subscribed pattern. An empty string removes it.
    pub pattern: Option<String>,
    /// The name of the preferred assignor.
    pub assignor: Option<String>,
    /// The partitions that the member owns, with one entry for each reported topic.
    pub owned: Option<Vec<Vec<TopicIdPartition>>>,
}

/// The response to a heartbeat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberHeartbeatOutcome {
    /// The member id.
    pub member: MemberId,
    /// The epoch for the member's next requests.
    pub epoch: MemberEpoch,
    /// The time until the next heartbeat is due, or 0 if the member has left.
    pub heartbeat_interval_ms: u32,
    /// The member's partitions, sorted, or `None` if the member knows them already.
    pub assignment: Option<Vec<TopicIdPartition>>,
}

impl GroupOps {
    /// Handles the heartbeat of a member that joins, stays in or leaves a consumer group.
    ///
    /// It needs Read on the group, and Describe on each topic that it names. A pattern leaves out
    /// the topics that the caller may not describe.
    ///
    /// # Errors
    /// Fails if the request is invalid, the group rejects it, or this broker does not coordinate
    /// the group.
    pub async fn consumer_group_heartbeat(
        &self,
        context: &RequestContext,
        mut request: ConsumerGroupHeartbeat,
    ) -> OpResult<MemberHeartbeatOutcome> {
        request.authorize(&self.authorizer.access(context))?;
        let is_new = request.member.is_empty() && request.epoch == MemberEpoch::JOIN;
        if is_new && request.may_generate_member_id {
            request.member = uuid::Uuid::new_v4().to_string();
        }
        request.validate()?;
        let assignor = request
            .assignor
            .as_deref()
            .map(parse_assignor)
            .transpose()?;
        if request.epoch < MemberEpoch::JOIN {
            return self.leave_consumer_group(&request).await;
        }
        let (group, coordinator) = self.local_group_coordinator(&request.group)?;
        // A client sends all fields after it has missed a response, so it needs the assignment again.
        let is_full = request.has_subscription()
            && request.owned.is_some()
            && request.rebalance_timeout_ms.is_some();
        let change = request.subscription_change()?;
        let member = parse_member_id(&request.member)?;
        let heartbeat = Heartbeat {
            group,
            member: member.clone(),
            epoch: request.epoch,
            instance: parse_instance_id(request.instance.as_deref())?,
            rack: request.rack,
            client: client_identity(context),
            subscription: None,
            owned: request.owned.map(|topics| topics.concat()),
            rebalance_timeout_ms: request.rebalance_timeout_ms,
            session_timeout_ms: None,
            assignor,
        };
        let sender = caller_identity(context);
        let reply = coordinator.send(ConsumerHeartbeat {
            heartbeat,
            change,
            sender,
        });
        let reply = reply.await.map_err(heartbeat_error)?;
        Ok(MemberHeartbeatOutcome {
            member,
            epoch: reply.epoch,
            heartbeat_interval_ms: reply.heartbeat_interval_ms,
            assignment: (is_full || reply.assignment_changed).then_some(reply.assignment),
        })
    }

    async fn leave_consumer_group(
        &self,
        request: &ConsumerGroupHeartbeat,
    ) -> OpResult<MemberHeartbeatOutcome> {
        let (group, coordinator) = self.local_group_coordinator(&request.group)?;
        let member = parse_member_id(&request.member)?;
        let leave = Leave {
            group,
            member: member.clone(),
            instance: parse_instance_id(request.instance.as_deref())?,
            temporary: request.epoch == MemberEpoch::LEFT_TEMPORARILY,
        };
        coordinator.send(leave).await.map_err(heartbeat_error)?;
        Ok(MemberHeartbeatOutcome {
            member,
            epoch: request.epoch,
            heartbeat_interval_ms: 0,
            assignment: None,
        })
    }
}

impl ConsumerGroupHeartbeat {
    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        access.require(Operation::Read, Resource::group(&self.group))?;
        let mut topics = self.topic_names.iter().flatten();
        topics.try_for_each(|topic| access.require(Operation::Describe, Resource::topic(topic)))
    }

    const fn has_subscription(&self) -> bool {
        self.topic_names.is_some() || self.pattern.is_some()
    }

    /// Runs the checks that need no group state.
    fn validate(&self) -> OpResult<()> {
        let is_blank = |text: &str| text.chars().all(|character| character <= ' ');
        let is_join = self.epoch == MemberEpoch::JOIN;
        let owns_nothing = self.owned.as_ref().is_some_and(Vec::is_empty);
        #[rustfmt::skip]
        let violations = [
            (is_blank(&self.member), "the member id is empty"),
            (is_blank(&self.group), "GroupId can't be empty."),
            (self.instance.as_deref().is_some_and(is_blank), "the instance id is empty"),
            (self.rack.as_deref().is_some_and(is_blank), "the rack id is empty"),
            (is_join && self.rebalance_timeout_ms.is_none(), "a joining member must send its rebalance timeout"),
            (is_join && !owns_nothing, "a joining member must send an empty list of partitions"),
            (is_join && !self.has_subscription(), "a joining member must send its subscription"),
            (self.epoch == MemberEpoch::LEFT_TEMPORARILY && self.instance.is_none(), "epoch -2 needs an instance id"),
            (self.epoch < MemberEpoch::LEFT_TEMPORARILY, "the member epoch is below -2"),
        ];
        match violations.into_iter().find(|(applies, _)| *applies) {
            Some((_, message)) => Err(OpError::new(KafkaError::InvalidRequest, message)),
            None => Ok(()),
        }
    }

    fn subscription_change(&self) -> OpResult<HeartbeatSubscription> {
        // An invalid name can never match a topic, so it is dropped from the subscription.
        let names = self.topic_names.as_ref().map(|names| {
            let valid_names = names.iter().filter_map(|name| TopicName::new(name).ok());
            valid_names.collect()
        });
        let pattern = self.pattern.as_deref().map(|text| match text {
            "" => Ok(None),
            text => TopicPattern::from_heartbeat(text).map(Some),
        });
        let pattern = pattern.transpose().map_err(|error| {
            OpError::new(KafkaError::InvalidRegularExpression, error.to_string())
        })?;
        Ok(HeartbeatSubscription { names, pattern })
    }
}

fn parse_assignor(name: &str) -> OpResult<AssignorName> {
    AssignorName::from_name(name).ok_or_else(|| {
        let supported = AssignorName::ALL.map(AssignorName::as_str).join(", ");
        let message =
            format!("ServerAssignor {name} is not supported. Supported assignors: {supported}.");
        OpError::new(KafkaError::UnsupportedAssignor, message)
    })
}

fn parse_member_id(text: &str) -> OpResult<MemberId> {
    MemberId::new(text).map_err(|error| OpError::new(KafkaError::InvalidRequest, error.to_string()))
}

/// As in Kafka, a classic group that cannot be converted is reported as `GROUP_ID_NOT_FOUND`.
fn heartbeat_error(error: CoordinationError) -> OpError {
    match error {
        CoordinationError::Group(
            GroupError::ProtocolMismatch { .. } | GroupError::UpgradeRejected { .. },
        ) => OpError::new(KafkaError::GroupIdNotFound, error.to_string()),
        error => error.into(),
    }
}
