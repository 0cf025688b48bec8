//! A member of a group with the classic protocol and eager rebalancing.

use std::time::Duration;

use anyhow::{Context as _, Result};
use rand::RngExt as _;
use trimaran_kafka_wire::ErrorCode;
use trimaran_kafka_wire::groups::consumer_protocol::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicPartitions,
};
use trimaran_kafka_wire::groups::heartbeat::HeartbeatRequest;
use trimaran_kafka_wire::groups::join_group::{JoinGroupRequest, JoinGroupResponse, Protocol};
use trimaran_kafka_wire::groups::leave_group::LeaveGroupRequest;
use trimaran_kafka_wire::groups::sync_group::{MemberAssignment, SyncGroupRequest};
use trimaran_types::KafkaError;

use super::{Assignment, PAUSE_MS, POLLS_PER_MEMBER};
use crate::workloads::PARTITIONS;
use crate::workloads::client::{
    CallError, CallResult, Client, Committer, Coordinator, REQUEST_TIMEOUT, tolerate,
};
use crate::workloads::topics::INPUT_TOPIC;

/// The group's id.
pub(crate) const GROUP: &str = "classic-group";
const COORDINATOR: Coordinator = Coordinator::Group(GROUP);
const REBALANCE_TIMEOUT_MS: i32 = 10_000;
/// How long a member waits for a response that a rebalance delays.
const REBALANCE_LIMIT: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
struct Member {
    /// Empty until the coordinator has assigned an id.
    id: String,
    /// `None` while the member has to join.
    generation: Option<i32>,
    assignment: Assignment,
}

/// Runs one member after another until the workloads stop.
pub(crate) async fn consume(mut client: Client) -> Result<()> {
    let mut member = Member::default();
    while client.pause(PAUSE_MS).await {
        match member.step(&mut client).await {
            Err(CallError::Kafka(KafkaError::UnknownMemberId)) => member = Member::default(),
            Err(error) if error.invalidates_membership() => member.generation = None,
            result => {
                tolerate(result).with_context(|| format!("{member:?}"))?;
            }
        }
    }
    Ok(())
}

impl Member {
    async fn step(&mut self, client: &mut Client) -> CallResult<()> {
        let Some(generation) = self.generation else {
            return self.join(client).await;
        };
        if client.one_in(POLLS_PER_MEMBER) {
            return std::mem::take(self).leave_or_crash(client).await;
        }
        let request = HeartbeatRequest {
            group_id: GROUP.to_owned(),
            generation_id: generation,
            member_id: self.id.clone(),
            group_instance_id: None,
        };
        client
            .call_coordinator(COORDINATOR, 4, request, REQUEST_TIMEOUT, |it| it.error_code)
            .await?;
        let committer = Committer {
            group: GROUP,
            member_id: &self.id,
            epoch: generation,
            is_classic: true,
        };
        self.assignment.poll(client, committer).await
    }

    async fn leave_or_crash(self, client: &mut Client) -> CallResult<()> {
        if client.one_in(3) {
            return Ok(());
        }
        let request = LeaveGroupRequest {
            group_id: GROUP.to_owned(),
            member_id: self.id,
            members: Vec::new(),
        };
        client
            .call_coordinator(COORDINATOR, 2, request, REQUEST_TIMEOUT, |it| it.error_code)
            .await
            .map(drop)
    }

    /// Gives up all partitions, joins the next generation, and takes its assignment.
    async fn join(&mut self, client: &mut Client) -> CallResult<()> {
        self.assignment = Assignment::default();
        let mut joined = self.send_join(client).await?;
        if joined.error_code != ErrorCode::NONE {
            joined = self.send_join(client).await?;
        }
        let request = SyncGroupRequest {
            group_id: GROUP.to_owned(),
            generation_id: joined.generation_id,
            member_id: self.id.clone(),
            assignments: assign(&joined),
            ..Default::default()
        };
        let synced = client
            .call_coordinator(COORDINATOR, 4, request, REBALANCE_LIMIT, |it| it.error_code)
            .await?;
        let topics = ConsumerProtocolAssignment::partitions_from_bytes(synced.assignment)
            .map_err(|error| CallError::Invalid(format!("the assignment: {error}")))?;
        let partitions = topics.into_iter().flat_map(|topic| topic.partitions);
        self.assignment.replace(partitions);
        self.generation = Some(joined.generation_id);
        Ok(())
    }

    /// Sends `JoinGroup`. A new member receives its id with `MEMBER_ID_REQUIRED`, which is no failure.
    async fn send_join(&mut self, client: &mut Client) -> CallResult<JoinGroupResponse> {
        let subscription = ConsumerProtocolSubscription {
            topics: vec![INPUT_TOPIC.to_owned()],
            ..Default::default()
        };
        let request = JoinGroupRequest {
            group_id: GROUP.to_owned(),
            session_timeout_ms: client.rng.random_range(6_000..=12_000),
            rebalance_timeout_ms: REBALANCE_TIMEOUT_MS,
            member_id: self.id.clone(),
            protocol_type: "consumer".to_owned(),
            protocols: vec![Protocol {
                name: "roundrobin".to_owned(),
                metadata: subscription.to_bytes(1),
            }],
            ..Default::default()
        };
        let error_code = |response: &JoinGroupResponse| {
            if response.error_code == ErrorCode::from(KafkaError::MemberIdRequired) {
                ErrorCode::NONE
            } else {
                response.error_code
            }
        };
        let call = client.call_coordinator(COORDINATOR, 7, request, REBALANCE_LIMIT, error_code);
        let response = call.await?;
        self.id.clone_from(&response.member_id);
        Ok(response)
    }
}

/// Distributes the partitions among the members, which only the leader's response lists. The
/// distribution rotates with the generation, so that every rebalance moves partitions.
fn assign(joined: &JoinGroupResponse) -> Vec<MemberAssignment> {
    let count = i32::try_from(joined.members.len()).unwrap_or(i32::MAX);
    let mut assignments = Vec::new();
    for (rank, member) in (0..count).zip(&joined.members) {
        let is_owner = |index: &i32| (index + joined.generation_id) % count == rank;
        let assignment = ConsumerProtocolAssignment {
            assigned_partitions: vec![TopicPartitions {
                topic: INPUT_TOPIC.to_owned(),
                partitions: (0..PARTITIONS.cast_signed()).filter(is_owner).collect(),
            }],
            user_data: None,
        };
        assignments.push(MemberAssignment {
            member_id: member.member_id.clone(),
            assignment: assignment.to_bytes(1),
        });
    }
    assignments
}
