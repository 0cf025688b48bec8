//! Operations on streams groups (KIP-1071). The broker also creates an application's internal topics,
//! with the permissions of the member whose heartbeat finds them missing.

use std::time::Duration;

use futures_util::future::join_all;
use trimaran_api::controller::{ConfigEntry, CreateTopicRequest};
use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_broker_coordinators::groups::{DescribeStreamsGroup, ListStalledStreamsGroups};
use trimaran_coordinator::{
    Client, GroupId, InternalTopic, Leave, MemberEpoch, StatusCode, StreamsGroupDescription,
    StreamsHeartbeat, StreamsHeartbeatReply, StreamsLeave,
};
use trimaran_metadata::MetadataVersion;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::KafkaError;

use super::GroupOps;
use super::coordinator::client_identity;
use crate::fan_out::join_bounded;
use crate::security::require_on_topics;
use crate::{OpError, OpResult, RequestContext};

/// The number of failed topics that a status names, and of groups that the health report names.
const NAMED_MAX: usize = 3;
/// How long the health report waits for a coordinator.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(1);

impl GroupOps {
    /// Checks that the caller may be a member of the streams group `group`, and returns its identity.
    ///
    /// It needs Read on the group.
    ///
    /// # Errors
    /// Also fails while a broker may be too old for streams groups.
    pub fn admit_streams_member(&self, context: &RequestContext, group: &str) -> OpResult<Client> {
        self.metadata
            .require_version(MetadataVersion::V11, "a streams group")?;
        let access = self.authorizer.access(context);
        access.require(Operation::Read, Resource::group(group))?;
        Ok(client_identity(context))
    }

    /// Handles the heartbeat of a member that joins, stays in or leaves a streams group.
    ///
    /// It needs Read on the group and Describe on each topic of the topology. Missing internal topics
    /// are created if the caller has Create on them.
    ///
    /// # Errors
    /// Fails if the group rejects the heartbeat, or this broker does not coordinate the group.
    pub async fn streams_group_heartbeat(
        &self,
        context: &RequestContext,
        request: StreamsHeartbeat,
    ) -> OpResult<StreamsHeartbeatReply> {
        self.admit_streams_member(context, request.group.as_str())?;
        if let Some(topology) = &request.topology {
            let access = self.authorizer.access(context);
            require_on_topics(&access, Operation::Describe, topology.topics())?;
        }
        let coordinator = self.forwarder.local_coordinator(&request.group)?;
        if request.epoch < MemberEpoch::JOIN {
            let epoch = request.epoch.0;
            coordinator.send(into_leave(request)).await?;
            return Ok(StreamsHeartbeatReply {
                epoch,
                ..StreamsHeartbeatReply::default()
            });
        }
        let mut reply = coordinator.send(request).await?;
        let topics = std::mem::take(&mut reply.missing_topics);
        let mut statuses = reply.statuses.iter_mut();
        if let Some(status) =
            statuses.find(|status| status.code == StatusCode::MissingInternalTopics)
        {
            let failures = Box::pin(self.create_internal_topics(context, &topics)).await;
            status.detail += &describe_failures(&failures);
        }
        Ok(reply)
    }

    /// Describes a streams group with its topology and tasks, completely or not at all.
    ///
    /// It needs Describe on the group and on every topic of the topology.
    ///
    /// # Errors
    /// Fails if there is no such streams group, or this broker does not coordinate it.
    pub async fn describe_streams_group(
        &self,
        context: &RequestContext,
        name: &str,
    ) -> OpResult<StreamsGroupDescription> {
        self.authorizer
            .access(context)
            .require(Operation::Describe, Resource::group(name))?;
        let (group, coordinator) = self.local_group_coordinator(name)?;
        let description = coordinator.send(DescribeStreamsGroup { group }).await?;
        let access = self.authorizer.access(context);
        let topics = description.topology.topics();
        require_on_topics(&access, Operation::Describe, topics).map_err(|error| {
            // The original message would reveal the topic's name.
            let message = "the caller lacks the permission Describe on a topic of the group";
            OpError::new(error.code, message)
        })?;
        Ok(description)
    }

    /// Reports the streams groups of this broker whose members get no tasks.
    pub(crate) async fn streams_problems(&self) -> Vec<Problem> {
        let coordinators = self.group_coordinators.all_local();
        let queries = coordinators.iter().map(|coordinator| {
            tokio::time::timeout(HEALTH_TIMEOUT, coordinator.send(ListStalledStreamsGroups))
        });
        // A coordinator that does not respond is reported as a problem of its own.
        let results = join_all(queries).await.into_iter();
        let responses = results.filter_map(|result| result.ok()?.ok());
        let mut stalled: Vec<(GroupId, String)> = responses.flatten().collect();
        stalled.sort();
        let others = stalled.len().saturating_sub(NAMED_MAX);
        let named = stalled.into_iter().take(NAMED_MAX);
        let mut problems: Vec<Problem> = named.map(stalled_problem).collect();
        if let Some(last) = problems.last_mut().filter(|_| others > 0) {
            last.summary += &format!("; `trimaran group list` shows {others} more such groups");
        }
        problems
    }

    /// Creates `topics`, and returns those that cannot be created.
    async fn create_internal_topics<'a>(
        &self,
        context: &RequestContext,
        topics: &'a [InternalTopic],
    ) -> Vec<(&'a str, OpError)> {
        let requests: Vec<CreateTopicRequest> = topics.iter().map(creation_request).collect();
        let requests = requests.into_iter();
        let creations = requests.map(|request| self.topics.create_topic(context, request));
        let results = topics.iter().zip(join_bounded(creations).await);
        results
            .filter_map(|(topic, result)| Some((topic.name.as_str(), result.err()?)))
            // The heartbeat of another member was first.
            .filter(|(_, error)| error.code != KafkaError::TopicAlreadyExists)
            .collect()
    }
}

fn into_leave(request: StreamsHeartbeat) -> StreamsLeave {
    StreamsLeave {
        leave: Leave {
            group: request.group,
            member: request.member,
            instance: request.instance,
            temporary: request.epoch == MemberEpoch::LEFT_TEMPORARILY,
        },
        requests_shutdown: request.requests_shutdown,
    }
}

fn creation_request(topic: &InternalTopic) -> CreateTopicRequest {
    let configs = topic.configs.iter().map(|(name, value)| ConfigEntry {
        name: name.clone(),
        value: Some(value.clone()),
    });
    let replication_factor = Some(i64::from(topic.replication_factor));
    CreateTopicRequest {
        name: topic.name.to_string(),
        partitions: Some(topic.partitions.into()),
        replication_factor: replication_factor.filter(|factor| *factor > 0),
        assignments: None,
        configs: configs.collect(),
        validate_only: false,
    }
}

/// Returns the text that Kafka appends to the status of missing internal topics.
fn describe_failures(failures: &[(&str, OpError)]) -> String {
    let denied = failures
        .iter()
        .filter(|(_, error)| error.code == KafkaError::TopicAuthorizationFailed);
    let denied: Vec<&str> = denied.map(|(topic, _)| *topic).collect();
    if !denied.is_empty() {
        return format!("; Unauthorized to CREATE on topics {}.", denied.join(", "));
    }
    let named = failures.iter().take(NAMED_MAX);
    let named = named.map(|(topic, error)| format!("{topic} ({})", error.message));
    let named = named.collect::<Vec<String>>().join(", ");
    match failures.len() {
        0 => String::new(),
        1..=NAMED_MAX => format!("; Creation failed: {named}."),
        count => format!("; Creation failed: {named} and {} more.", count - NAMED_MAX),
    }
}

/// The cause lies in the application, so the cluster still counts as healthy.
fn stalled_problem((group, cause): (GroupId, String)) -> Problem {
    Problem {
        kind: kinds::STREAMS_GROUP.to_owned(),
        severity: Severity::Note,
        summary: format!("the members of streams group {:?} get no tasks", group.as_str()),
        cause,
        remedy: "create the source topics with matching partition counts; the application's log says why \
                 an internal topic cannot be created"
            .to_owned(),
        partitions: 0,
    }
}
