//! A member of a group with the consumer protocol of KIP-848.

use anyhow::{Context as _, Result};
use trimaran_kafka_wire::groups::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use trimaran_types::KafkaError;

use super::{Assignment, PAUSE_MS, POLLS_PER_MEMBER};
use crate::workloads::client::{
    CallError, CallResult, Client, Committer, Coordinator, REQUEST_TIMEOUT, tolerate,
};
use crate::workloads::topics::INPUT_TOPIC;

/// The group's id.
pub(crate) const GROUP: &str = "consumer-group";
const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;

#[derive(Debug)]
struct Member {
    id: String,
    epoch: i32,
    /// The partitions that the next heartbeat reports as owned.
    owned: Vec<TopicPartitions>,
    assignment: Assignment,
}

/// Runs one member after another until the workloads stop.
pub(crate) async fn consume(mut client: Client) -> Result<()> {
    let mut member = Member::new(format!("member-{}", client.next_id()));
    while client.pause(PAUSE_MS).await {
        match member.step(&mut client).await {
            // The next heartbeat returns the current epoch.
            Err(CallError::Kafka(KafkaError::StaleMemberEpoch)) => {}
            Err(error) if error.invalidates_membership() => member = Member::new(member.id),
            result => {
                tolerate(result).with_context(|| format!("{member:?}"))?;
            }
        }
    }
    Ok(())
}

impl Member {
    fn new(id: String) -> Self {
        Self {
            id,
            epoch: JOIN_EPOCH,
            owned: Vec::new(),
            assignment: Assignment::default(),
        }
    }

    async fn step(&mut self, client: &mut Client) -> CallResult<()> {
        if self.epoch != JOIN_EPOCH && client.one_in(POLLS_PER_MEMBER) {
            let successor = Self::new(format!("member-{}", client.next_id()));
            let leaving = std::mem::replace(self, successor);
            // The other members crash, and keep their partitions until their session expires.
            if !client.one_in(3) {
                leaving.heartbeat(client, LEAVE_EPOCH).await?;
            }
            return Ok(());
        }
        let response = self.heartbeat(client, self.epoch).await?;
        self.epoch = response.member_epoch;
        if let Some(assignment) = response.assignment {
            self.owned = assignment.topic_partitions;
            let partitions = self.owned.iter().flat_map(|topic| &topic.partitions);
            self.assignment.replace(partitions.copied());
        }
        let committer = Committer {
            group: GROUP,
            member_id: &self.id,
            epoch: self.epoch,
            is_classic: false,
        };
        self.assignment.poll(client, committer).await
    }

    /// Sends a heartbeat with all fields, so that the response makes up for any that was lost.
    async fn heartbeat(
        &self,
        client: &mut Client,
        epoch: i32,
    ) -> CallResult<ConsumerGroupHeartbeatResponse> {
        let request = ConsumerGroupHeartbeatRequest {
            group_id: GROUP.to_owned(),
            member_id: self.id.clone(),
            member_epoch: epoch,
            rebalance_timeout_ms: 10_000,
            subscribed_topic_names: Some(vec![INPUT_TOPIC.to_owned()]),
            topic_partitions: Some(self.owned.clone()),
            ..Default::default()
        };
        let coordinator = Coordinator::Group(GROUP);
        client
            .call_coordinator(coordinator, 1, request, REQUEST_TIMEOUT, |it| it.error_code)
            .await
    }
}
