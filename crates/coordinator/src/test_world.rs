//! A coordinator with its log, topics, a clock and clients, for tests.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_metadata::record::{Partition, RegisterBroker, RemoveTopic, Topic};
use trimaran_metadata::{FenceReason, ImageDelta, MetadataImage, MetadataRecord};
use trimaran_types::{
    BrokerEpoch, BrokerId, DirectoryId, IncarnationId, MonotonicTime, Offset, PartitionIndex,
    Timestamp, TopicId, TopicIdPartition, TopicName, TopicPartition,
};
use uuid::Uuid;

use crate::{
    Committer, Completion, Context, Coordinator, CoordinatorSettings, Decision, EncodedRecord,
    GroupError, GroupId, Heartbeat, HeartbeatReply, Leave, MemberEpoch, MemberId, OffsetCommit,
    OffsetToCommit, RejectedOffset, Subscription,
};

pub(crate) fn group(id: &str) -> GroupId {
    GroupId::new(id).unwrap()
}

pub(crate) fn member(id: &str) -> MemberId {
    MemberId::new(id).unwrap()
}

pub(crate) fn topic(name: &str) -> TopicName {
    TopicName::new(name).unwrap()
}

pub(crate) fn partition(name: &str, number: u32) -> TopicPartition {
    TopicPartition {
        topic: topic(name),
        partition: PartitionIndex(number),
    }
}

pub(crate) fn names(topics: &[&str]) -> Subscription {
    Subscription {
        names: topics.iter().map(|name| topic(name)).collect(),
        pattern: None,
    }
}

/// A simulated KIP-848 client, which accepts its assignment and reports it as owned.
#[derive(Debug, Clone, Default)]
pub(crate) struct TestClient {
    pub(crate) epoch: i32,
    pub(crate) owned: BTreeSet<TopicIdPartition>,
}

/// A coordinator with its log, metadata, clock and clients.
pub(crate) struct World {
    pub(crate) coordinator: Coordinator,
    pub(crate) settings: CoordinatorSettings,
    pub(crate) image: MetadataImage,
    pub(crate) now: u64,
    /// The appended batches.
    pub(crate) log: Vec<Vec<EncodedRecord>>,
    pub(crate) clients: BTreeMap<MemberId, TestClient>,
    /// Responses to classic members that have not been delivered yet.
    pub(crate) completions: Vec<Completion>,
    last_id: u128,
}

impl World {
    /// Creates a world with three brokers in three racks and the given topics.
    pub(crate) fn new(topics: &[(&str, u32)]) -> Self {
        let settings = CoordinatorSettings::default();
        let mut world = Self {
            coordinator: Coordinator::new(settings.clone()),
            settings,
            image: MetadataImage::default(),
            now: 1_000,
            log: Vec::new(),
            clients: BTreeMap::new(),
            completions: Vec::new(),
            last_id: 1,
        };
        for number in 1..=3 {
            let directory = DirectoryId::from_uuid(world.next_uuid());
            let broker = RegisterBroker {
                broker_id: BrokerId(number),
                incarnation_id: IncarnationId::from_uuid(world.next_uuid()),
                broker_epoch: BrokerEpoch(world.image.position.next_offset.0),
                client_address: "127.0.0.1:1".to_owned(),
                inter_node_address: "127.0.0.1:2".to_owned(),
                kafka_address: None,
                listeners: Vec::new(),
                rack: Some(format!("rack-{number}")),
                directories: vec![directory],
                fenced: false,
                in_controlled_shutdown: false,
                reason: FenceReason::Registered,
                origin: None,
            };
            world.apply_metadata(&[broker.into()]);
        }
        for (name, partitions) in topics {
            world.add_partitions(name, *partitions);
        }
        world.start();
        world
    }

    fn next_uuid(&mut self) -> Uuid {
        self.last_id += 1;
        Uuid::from_u128(self.last_id)
    }

    pub(crate) fn apply_metadata(&mut self, records: &[MetadataRecord]) {
        let next = self
            .image
            .replay_pending(records)
            .expect("valid metadata records");
        let delta = ImageDelta::between(&self.image, &next);
        self.image = next;
        let context = context(&self.image, self.now);
        let decision = self.coordinator.topics_changed(context, &delta);
        self.append(decision);
    }

    /// Adds partitions to a topic, and creates the topic if necessary.
    pub(crate) fn add_partitions(&mut self, name: &str, count: u32) {
        let name = topic(name);
        let existing = self.image.topics.by_name(&name);
        let before = existing.map_or(0, |topic| u32::try_from(topic.partition_count()).unwrap());
        let mut records = Vec::new();
        let topic_id = existing.map(|topic| topic.topic_id).unwrap_or_else(|| {
            self.last_id += 1;
            let topic_id = TopicId::from_uuid(Uuid::from_u128(self.last_id));
            records.push(Topic::new(name, topic_id).into());
            topic_id
        });
        for number in before..before + count {
            let replicas = vec![BrokerId(number % 3 + 1)];
            let directories: Vec<DirectoryId> = replicas
                .iter()
                .map(|broker| self.image.brokers.get(*broker).unwrap().directories[0])
                .collect();
            let partition = PartitionIndex(number);
            records.push(Partition::created(topic_id, partition, replicas, directories).into());
        }
        self.apply_metadata(&records);
    }

    pub(crate) fn remove_topic(&mut self, name: &str) {
        let topic_id = self.topic_id(name);
        self.apply_metadata(&[RemoveTopic { topic_id }.into()]);
    }

    pub(crate) fn topic_id(&self, name: &str) -> TopicId {
        self.image
            .topics
            .by_name(&topic(name))
            .expect("an existing topic")
            .topic_id
    }

    fn start(&mut self) {
        let context = context(&self.image, self.now);
        let decision = self.coordinator.start(context);
        self.append(decision);
    }

    pub(crate) fn append<T>(&mut self, decision: Decision<T>) -> T {
        self.completions.extend(decision.completions);
        if !decision.records.is_empty() {
            self.log.push(decision.records);
        }
        decision.reply
    }

    pub(crate) fn send(&mut self, request: &Heartbeat) -> Result<HeartbeatReply, GroupError> {
        let context = context(&self.image, self.now);
        let decision = self.coordinator.heartbeat(context, request)?;
        Ok(self.append(decision))
    }

    pub(crate) fn leave(&mut self, request: &Leave) -> Result<(), GroupError> {
        let context = context(&self.image, self.now);
        let decision = self.coordinator.leave(context, request)?;
        self.clients.remove(&request.member);
        self.append(decision);
        Ok(())
    }

    /// Joins a client to group "g".
    pub(crate) fn join(&mut self, id: &str, topics: &[&str]) -> HeartbeatReply {
        self.join_with(&join_heartbeat(id, topics))
            .expect("a member may join")
    }

    pub(crate) fn join_with(&mut self, request: &Heartbeat) -> Result<HeartbeatReply, GroupError> {
        let reply = self.send(request)?;
        self.clients
            .insert(request.member.clone(), TestClient::default());
        self.apply_reply(request.member.as_str(), &reply);
        Ok(reply)
    }

    /// Sends the client's next heartbeat and applies the reply.
    pub(crate) fn heartbeat(&mut self, id: &str) -> Result<HeartbeatReply, GroupError> {
        let request = self.next_heartbeat(id);
        let reply = self.send(&request)?;
        self.apply_reply(id, &reply);
        Ok(reply)
    }

    pub(crate) fn next_heartbeat(&self, id: &str) -> Heartbeat {
        let client = &self.clients[&member(id)];
        Heartbeat {
            epoch: MemberEpoch(client.epoch),
            owned: Some(client.owned.iter().copied().collect()),
            subscription: None,
            rebalance_timeout_ms: None,
            ..join_heartbeat(id, &[])
        }
    }

    fn apply_reply(&mut self, id: &str, reply: &HeartbeatReply) {
        let client = self.clients.get_mut(&member(id)).unwrap();
        client.epoch = reply.epoch.0;
        client.owned = reply.assignment.iter().copied().collect();
    }

    /// Sends heartbeats from all clients until every assignment is stable.
    pub(crate) fn settle(&mut self) {
        let ids: Vec<String> = self
            .clients
            .keys()
            .map(|id| id.as_str().to_owned())
            .collect();
        for _ in 0..10 {
            let settled = |id: &String| self.heartbeat(id).expect("a live member").settled;
            if ids.iter().map(settled).filter(|settled| !settled).count() == 0 {
                return;
            }
        }
        panic!(
            "the group did not stabilise: {:?}",
            self.coordinator.describe(&group("g"))
        );
    }

    /// Returns the number of partitions that each client owns.
    pub(crate) fn owned_counts(&self) -> Vec<usize> {
        self.clients
            .values()
            .map(|client| client.owned.len())
            .collect()
    }

    pub(crate) fn commit(
        &mut self,
        committer: Committer,
        partition: TopicPartition,
        next_offset: i64,
    ) -> Result<Vec<RejectedOffset>, GroupError> {
        let offset = OffsetToCommit {
            next_offset: Offset(next_offset),
            leader_epoch: None,
            metadata: String::new(),
        };
        self.commit_offset(committer, partition, offset)
    }

    pub(crate) fn commit_offset(
        &mut self,
        committer: Committer,
        partition: TopicPartition,
        offset: OffsetToCommit,
    ) -> Result<Vec<RejectedOffset>, GroupError> {
        let request = OffsetCommit {
            group: group("g"),
            committer,
            offsets: vec![(partition, offset)],
        };
        let context = context(&self.image, self.now);
        let decision = self.coordinator.commit(context, &request)?;
        Ok(self.append(decision))
    }

    pub(crate) fn committed(&self, partition: &TopicPartition) -> Option<i64> {
        self.coordinator
            .offsets(&self.image, &group("g"))
            .find(|(stored, _)| *stored == partition)
            .map(|(_, offset)| offset.next_offset.0)
    }

    /// Advances the clock without sending any request.
    pub(crate) fn advance_time(&mut self, ms: u64) {
        self.now += ms;
        while self
            .coordinator
            .next_deadline()
            .is_some_and(|at| at.0 <= self.now)
        {
            let context = context(&self.image, self.now);
            let decision = self.coordinator.tick(context);
            self.append(decision);
        }
    }

    /// Returns a new coordinator that has replayed the log but is not started.
    pub(crate) fn replayed(&self) -> Coordinator {
        let mut coordinator = Coordinator::new(self.settings.clone());
        for record in self.log.iter().flatten() {
            coordinator
                .replay(&record.key, record.value.as_deref())
                .expect("our own record");
        }
        coordinator
    }

    /// Replaces the coordinator with a new one that is loaded from the log.
    pub(crate) fn fail_over(&mut self) {
        self.coordinator = self.replayed();
        self.start();
    }
}

pub(crate) fn context(image: &MetadataImage, now: u64) -> Context<'_> {
    let wall = Timestamp(1_700_000_000_000 + i64::try_from(now).unwrap());
    Context {
        now: MonotonicTime(now),
        wall_time: wall,
        image,
    }
}

/// Builds the first heartbeat of a member of group "g".
pub(crate) fn join_heartbeat(id: &str, topics: &[&str]) -> Heartbeat {
    Heartbeat {
        group: group("g"),
        member: member(id),
        epoch: MemberEpoch::JOIN,
        instance: None,
        rack: None,
        client: crate::Client {
            id: "test".to_owned(),
            host: "/127.0.0.1".to_owned(),
        },
        subscription: Some(names(topics)),
        owned: Some(Vec::new()),
        rebalance_timeout_ms: Some(60_000),
        session_timeout_ms: None,
        assignor: None,
    }
}
