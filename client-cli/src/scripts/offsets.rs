//! The requests for partitions and their offsets that the scripts for consumers share.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use trimaran_kafka_client::{Client, ClientError, Target, check};
use trimaran_kafka_wire::groups::consumer_protocol::ConsumerProtocolAssignment;
use trimaran_kafka_wire::groups::offset_commit::{self, OffsetCommitRequest};
use trimaran_kafka_wire::groups::offset_fetch::{OffsetFetchRequest, RequestGroup};
use trimaran_kafka_wire::records::list_offsets::{self, ListOffsetsRequest};
use trimaran_kafka_wire::topics::metadata::MetadataResponse;
use trimaran_types::KafkaError;
use uuid::Uuid;

use super::timeout_ms;
use super::topics::name_of;

/// The timestamps with which `ListOffsets` requests the ends of a log.
pub(super) const LATEST: i64 = -1;
pub(super) const EARLIEST: i64 = -2;

/// A topic's name and a partition's index.
pub(super) type Partition = (String, i32);
pub(super) type Offsets = BTreeMap<Partition, i64>;

/// The topics that exist, according to one response.
#[derive(Default)]
pub(super) struct Topics {
    ids: BTreeMap<String, Uuid>,
    names: BTreeMap<Uuid, String>,
    /// The address of each partition's leader, if it has one.
    pub(super) leaders: BTreeMap<Partition, Option<String>>,
}

impl Topics {
    /// Keeps the topics whose names `is_wanted` accepts.
    pub(super) fn new(metadata: &MetadataResponse, is_wanted: impl Fn(&str) -> bool) -> Self {
        let mut topics = Self::default();
        for topic in metadata.topics.iter().filter(|it| is_wanted(name_of(it))) {
            let name = name_of(topic).to_owned();
            for partition in &topic.partitions {
                let mut brokers = metadata.brokers.iter();
                let leader = brokers.find(|broker| broker.node_id == partition.leader_id);
                let address = leader.map(|broker| format!("{}:{}", broker.host, broker.port));
                let key = (name.clone(), partition.partition_index);
                topics.leaders.insert(key, address);
            }
            topics.names.insert(topic.topic_id, name.clone());
            topics.ids.insert(name, topic.topic_id);
        }
        topics
    }

    pub(super) async fn all(client: &mut Client) -> Result<Self, ClientError> {
        Ok(Self::new(&client.metadata(None).await?, |_| true))
    }

    pub(super) fn id(&self, topic: &str) -> Uuid {
        self.ids.get(topic).copied().unwrap_or_default()
    }

    /// Returns the name of a topic in a response, whose version has either the name or the id.
    pub(super) fn name<'a>(&'a self, name: &'a str, id: Uuid) -> Option<&'a str> {
        match name.is_empty() {
            true => self.names.get(&id).map(String::as_str),
            false => Some(name),
        }
    }

    pub(super) fn partitions_of(&self, topic: &str) -> impl Iterator<Item = &Partition> {
        let range = (topic.to_owned(), 0)..=(topic.to_owned(), i32::MAX);
        self.leaders.range(range).map(|(partition, _)| partition)
    }

    /// Groups partitions by the address of their leader, and drops those without one.
    pub(super) fn by_leader<'a>(
        &self,
        partitions: impl IntoIterator<Item = &'a Partition>,
    ) -> BTreeMap<&str, Vec<&'a Partition>> {
        let mut groups: BTreeMap<&str, Vec<&Partition>> = BTreeMap::new();
        for partition in partitions {
            if let Some(Some(leader)) = self.leaders.get(partition) {
                groups.entry(leader).or_default().push(partition);
            }
        }
        groups
    }
}

/// Returns the partitions in the assignment of a classic member. A member may get an empty text instead.
pub(super) fn assigned_partitions(assignment: Bytes) -> BTreeSet<Partition> {
    let mut partitions = BTreeSet::new();
    for topic in ConsumerProtocolAssignment::partitions_from_bytes(assignment).unwrap_or_default() {
        let indexes = topic.partitions.iter();
        partitions.extend(indexes.map(|index| (topic.topic.clone(), *index)));
    }
    partitions
}

/// Groups the entries of a request by their topic.
pub(super) fn by_topic<'a, T>(
    entries: impl IntoIterator<Item = (&'a Partition, T)>,
) -> BTreeMap<&'a str, Vec<T>> {
    let mut topics: BTreeMap<&str, Vec<T>> = BTreeMap::new();
    for ((topic, _), entry) in entries {
        topics.entry(topic).or_default().push(entry);
    }
    topics
}

/// Returns the offset at `timestamp` of each partition that has a leader and such an offset.
pub(super) async fn list(
    client: &mut Client,
    topics: &Topics,
    partitions: &[Partition],
    timestamp: i64,
    reads_committed: bool,
) -> Result<Offsets, ClientError> {
    let mut offsets = Offsets::new();
    for partitions in topics.by_leader(partitions).into_values() {
        let entries = partitions.iter().map(|partition| {
            let entry = list_offsets::RequestPartition {
                partition_index: partition.1,
                timestamp,
                ..Default::default()
            };
            (*partition, entry)
        });
        let topics = by_topic(entries).into_iter().map(|(name, partitions)| {
            let name = name.to_owned();
            list_offsets::RequestTopic { name, partitions }
        });
        let request = ListOffsetsRequest {
            replica_id: -1,
            isolation_level: reads_committed.into(),
            topics: topics.collect(),
            timeout_ms: timeout_ms(client),
        };
        let leader = Target::Leader(partitions[0].0.clone(), partitions[0].1);
        let response = client.call(&leader, &request, |response| {
            let mut results = response.topics.iter().flat_map(|topic| &topic.partitions);
            results.try_for_each(|result| check(result.error_code, &None))
        });
        for topic in response.await?.topics {
            for result in topic.partitions.iter().filter(|result| result.offset >= 0) {
                offsets.insert((topic.name.clone(), result.partition_index), result.offset);
            }
        }
    }
    Ok(offsets)
}

/// Returns a group's committed offsets, each with its leader epoch. With `waits_for_transactions`, it
/// retries while a transaction has pending offsets.
pub(super) async fn committed(
    client: &mut Client,
    topics: &Topics,
    group: &str,
    waits_for_transactions: bool,
) -> Result<BTreeMap<Partition, (i64, i32)>, ClientError> {
    let request = OffsetFetchRequest {
        group_id: group.to_owned(),
        topics: None,
        groups: vec![RequestGroup {
            group_id: group.to_owned(),
            topics: None,
            ..Default::default()
        }],
        require_stable: waits_for_transactions,
    };
    let coordinator = Target::Coordinator(group.to_owned());
    let response = client.call(&coordinator, &request, |response| {
        check(response.error_code, &None)?;
        (response.groups.iter()).try_for_each(|group| check(group.error_code, &None))?;
        let of_groups = response.groups.iter().flat_map(|group| &group.topics);
        let results = of_groups
            .chain(&response.topics)
            .flat_map(|topic| &topic.partitions);
        let mut codes = results.map(|result| result.error_code);
        match codes.any(|code| code == KafkaError::UnstableOffsetCommit.into()) {
            true => Err(KafkaError::UnstableOffsetCommit.into()),
            false => Ok(()),
        }
    });
    let response = response.await?;
    let of_groups = response.groups.iter().flat_map(|group| &group.topics);
    let mut offsets = BTreeMap::new();
    for topic in of_groups.chain(&response.topics) {
        let Some(name) = topics.name(&topic.name, topic.topic_id) else {
            continue;
        };
        for result in topic
            .partitions
            .iter()
            .filter(|it| it.committed_offset >= 0)
        {
            let position = (result.committed_offset, result.committed_leader_epoch);
            offsets.insert((name.to_owned(), result.partition_index), position);
        }
    }
    Ok(offsets)
}

/// Commits offsets as the member with this id and generation. An administrator uses `("", -1)`.
pub(super) async fn commit(
    client: &mut Client,
    topics: &Topics,
    group: &str,
    (member_id, generation): (&str, i32),
    offsets: &Offsets,
) -> Result<(), ClientError> {
    if offsets.is_empty() {
        return Ok(());
    }
    let entries = offsets.iter().map(|(partition, offset)| {
        let entry = offset_commit::RequestPartition {
            partition_index: partition.1,
            committed_offset: *offset,
            committed_metadata: Some(String::new()),
            ..Default::default()
        };
        (partition, entry)
    });
    let request_topic = |(name, partitions): (&str, _)| offset_commit::RequestTopic {
        name: name.to_owned(),
        topic_id: topics.id(name),
        partitions,
    };
    let request = OffsetCommitRequest {
        group_id: group.to_owned(),
        generation_id_or_member_epoch: generation,
        member_id: member_id.to_owned(),
        topics: by_topic(entries).into_iter().map(request_topic).collect(),
        ..Default::default()
    };
    let coordinator = Target::Coordinator(group.to_owned());
    let committed = client.call(&coordinator, &request, |response| {
        let mut results = response.topics.iter().flat_map(|topic| &topic.partitions);
        results.try_for_each(|result| check(result.error_code, &None))
    });
    committed.await.map(drop)
}
