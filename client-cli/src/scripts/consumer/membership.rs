//! [`Membership`]: takes part in a classic consumer group, with Java's default assignor, `range`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use trimaran_kafka_client::{Client, ClientError, Properties, Target, check};
use trimaran_kafka_wire::groups::consumer_protocol::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicPartitions,
};
use trimaran_kafka_wire::groups::heartbeat::HeartbeatRequest;
use trimaran_kafka_wire::groups::join_group::{JoinGroupRequest, JoinGroupResponse, Protocol};
use trimaran_kafka_wire::groups::leave_group::{LeaveGroupRequest, RequestMember};
use trimaran_kafka_wire::groups::sync_group::{MemberAssignment, SyncGroupRequest};
use trimaran_types::KafkaError;

use crate::scripts::offsets::{self, Offsets, Partition, Topics};
use crate::scripts::{Result, client_config};

const PROTOCOL_TYPE: &str = "consumer";
const ASSIGNOR: &str = "range";
/// Kafka's default of `max.poll.interval.ms`.
const REBALANCE_TIMEOUT: Duration = Duration::from_secs(300);

pub(super) struct Membership {
    /// A client whose requests may last as long as a rebalance.
    client: Client,
    pub(super) group: String,
    session_timeout_ms: i32,
    /// `enable.auto.commit`.
    commits: bool,
    /// Empty until the coordinator has assigned one.
    member_id: String,
    generation: i32,
}

impl Membership {
    pub(super) fn new(group: &str, properties: &Properties) -> Result<Self> {
        let mut config = client_config(properties)?;
        config.request_timeout += REBALANCE_TIMEOUT;
        let session_timeout = properties.duration("session.timeout.ms", 45_000)?;
        let commits = properties.get("enable.auto.commit");
        Ok(Self {
            client: Client::new(config),
            group: group.to_owned(),
            session_timeout_ms: milliseconds(session_timeout),
            commits: commits.is_none_or(|value| value.eq_ignore_ascii_case("true")),
            member_id: String::new(),
            generation: -1,
        })
    }

    fn coordinator(&self) -> Target {
        Target::Coordinator(self.group.clone())
    }

    /// Returns whether `error` means that the member must join again, and forgets an expired id.
    pub(super) fn needs_to_join(&mut self, error: &ClientError) -> bool {
        match error.kafka_error() {
            Some(KafkaError::UnknownMemberId) => {
                self.member_id.clear();
                true
            }
            Some(KafkaError::RebalanceInProgress | KafkaError::IllegalGeneration) => true,
            _ => false,
        }
    }

    /// Joins the group with a subscription to `topics`, and returns the assigned partitions.
    pub(super) async fn join(
        &mut self,
        topics: Vec<String>,
    ) -> std::result::Result<BTreeSet<Partition>, ClientError> {
        let subscription = ConsumerProtocolSubscription {
            topics,
            ..Default::default()
        };
        let coordinator = self.coordinator();
        let joined = loop {
            let request = JoinGroupRequest {
                group_id: self.group.clone(),
                session_timeout_ms: self.session_timeout_ms,
                rebalance_timeout_ms: milliseconds(REBALANCE_TIMEOUT),
                member_id: self.member_id.clone(),
                protocol_type: PROTOCOL_TYPE.to_owned(),
                protocols: vec![Protocol {
                    name: ASSIGNOR.to_owned(),
                    metadata: subscription.to_bytes(3),
                }],
                ..Default::default()
            };
            let needs_id =
                |it: &JoinGroupResponse| it.error_code == KafkaError::MemberIdRequired.into();
            let response = self.client.call(&coordinator, &request, |response| {
                match needs_id(response) {
                    true => Ok(()),
                    false => check(response.error_code, &None),
                }
            });
            let response = response.await?;
            self.member_id.clone_from(&response.member_id);
            if !needs_id(&response) {
                break response;
            }
        };
        self.generation = joined.generation_id;
        let request = SyncGroupRequest {
            group_id: self.group.clone(),
            generation_id: self.generation,
            member_id: self.member_id.clone(),
            group_instance_id: None,
            protocol_type: Some(PROTOCOL_TYPE.to_owned()),
            protocol_name: Some(ASSIGNOR.to_owned()),
            assignments: self.assign(&joined).await?,
        };
        let synced = (self.client).call(&coordinator, &request, |it| check(it.error_code, &None));
        Ok(offsets::assigned_partitions(synced.await?.assignment))
    }

    /// Computes every member's assignment. Only the group's leader is told the members.
    async fn assign(
        &mut self,
        joined: &JoinGroupResponse,
    ) -> std::result::Result<Vec<MemberAssignment>, ClientError> {
        let mut subscribers: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
        for member in &joined.members {
            let subscription = ConsumerProtocolSubscription::from_bytes(member.metadata.clone());
            for topic in subscription.unwrap_or_default().topics {
                subscribers
                    .entry(topic)
                    .or_default()
                    .insert(&member.member_id);
            }
        }
        let names: Vec<&str> = subscribers.keys().map(String::as_str).collect();
        let topics = Topics::new(&self.client.metadata(Some(&names)).await?, |_| true);
        let assignment_of = |member_id: &str| {
            let ranges = subscribers.iter().filter_map(|(topic, members)| {
                let position = members.iter().position(|member| *member == member_id)?;
                let count = topics.partitions_of(topic).count();
                let indexes = range(count, members.len(), position);
                Some(TopicPartitions {
                    topic: topic.clone(),
                    partitions: indexes.filter_map(|index| index.try_into().ok()).collect(),
                })
            });
            let assignment = ConsumerProtocolAssignment {
                assigned_partitions: ranges.filter(|it| !it.partitions.is_empty()).collect(),
                user_data: None,
            };
            MemberAssignment {
                member_id: member_id.to_owned(),
                assignment: assignment.to_bytes(3),
            }
        };
        let members = joined.members.iter();
        Ok(members.map(|it| assignment_of(&it.member_id)).collect())
    }

    pub(super) async fn send_heartbeat(&mut self) -> std::result::Result<(), ClientError> {
        let request = HeartbeatRequest {
            group_id: self.group.clone(),
            generation_id: self.generation,
            member_id: self.member_id.clone(),
            group_instance_id: None,
        };
        let coordinator = self.coordinator();
        let sent = (self.client).call(&coordinator, &request, |it| check(it.error_code, &None));
        sent.await.map(drop)
    }

    pub(super) async fn commit(
        &mut self,
        topics: &Topics,
        positions: &Offsets,
    ) -> std::result::Result<(), ClientError> {
        if !self.commits || self.member_id.is_empty() {
            return Ok(());
        }
        let member = (self.member_id.as_str(), self.generation);
        offsets::commit(&mut self.client, topics, &self.group, member, positions).await
    }

    pub(super) async fn leave(&mut self) -> std::result::Result<(), ClientError> {
        if self.member_id.is_empty() {
            return Ok(());
        }
        let request = LeaveGroupRequest {
            group_id: self.group.clone(),
            member_id: self.member_id.clone(),
            members: vec![RequestMember {
                member_id: self.member_id.clone(),
                ..Default::default()
            }],
        };
        let coordinator = self.coordinator();
        let left = (self.client).call(&coordinator, &request, |it| check(it.error_code, &None));
        left.await.map(drop)
    }
}

/// Returns the partitions of the member at `position`. The first members share the remainder.
fn range(partitions: usize, members: usize, position: usize) -> std::ops::Range<usize> {
    let start =
        |position: usize| position * (partitions / members) + position.min(partitions % members);
    start(position)..start(position + 1)
}

fn milliseconds(duration: Duration) -> i32 {
    duration.as_millis().try_into().unwrap_or(i32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_cover_every_partition_once() {
        assert_eq!([0, 1, 2].map(|it| range(7, 3, it)), [0..3, 3..5, 5..7]);
        assert_eq!([0, 1, 2].map(|it| range(2, 3, it)), [0..1, 1..2, 2..2]);
    }
}
