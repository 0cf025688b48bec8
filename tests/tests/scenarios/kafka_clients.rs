//! Kafka clients during broker failures: committed offsets never regress, and retried batches are
//! stored once.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bytes::Bytes;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    HeartbeatRequest, InitProducerIdRequest, JoinGroupRequest, JoinGroupResponse,
    OffsetCommitRequest, OffsetFetchRequest, ProduceRequest, SyncGroupRequest,
};
use kafka_protocol::protocol::StrBytes;
use trimaran_records::{BatchBuilder, BatchProducer, RecordBatch, TimestampType};
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;
use trimaran_types::{KafkaError, ProducerEpoch, ProducerId, Timestamp};

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "orders";
const GROUP: &str = "billing";
const PARTITIONS: u8 = 4;

#[test]
fn commits_and_idempotence_survive_broker_failures() {
    scenario(&ClusterSpec::three_and_three(), async |cluster| {
        let (_, admin) = cluster.clients()?;
        admin.create_topic(TOPIC, PARTITIONS.into(), 3, &[]).await?;
        check_group_commits(cluster).await?;
        admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
        check_idempotent_retries(cluster).await?;
        six_batches_in_flight(cluster).await
    });
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// The commit results that the group's members observed.
#[derive(Debug, Default)]
struct CommitHistory {
    /// The largest offset of each partition whose commit was acknowledged.
    acknowledged: BTreeMap<u8, i64>,
    /// Cases in which a later fetch returned a lower offset.
    regressions: Vec<String>,
}

/// A consumer that reads nothing and commits ever larger offsets.
struct Member<'a> {
    servers: String,
    history: &'a RefCell<CommitHistory>,
    coordinator: Option<KafkaConnection>,
    id: StrBytes,
    /// `None` until the member has joined or rejoined the group.
    generation: Option<i32>,
    /// The position in each assigned partition.
    positions: BTreeMap<u8, i64>,
}

impl<'a> Member<'a> {
    fn new(servers: &str, history: &'a RefCell<CommitHistory>) -> Self {
        Self {
            servers: servers.to_owned(),
            history,
            coordinator: None,
            id: text(""),
            generation: None,
            positions: BTreeMap::new(),
        }
    }

    /// Runs until this member owns `partitions` partitions and every partition has committed
    /// `offset`.
    async fn run_until(&mut self, partitions: usize, offset: i64) -> Result<()> {
        let history = self.history;
        let is_enough = || {
            let history = history.borrow();
            (0..PARTITIONS).all(|it| {
                history
                    .acknowledged
                    .get(&it)
                    .is_some_and(|at| *at >= offset)
            })
        };
        until("the group's commits", TIMEOUT, async || {
            if self.positions.len() == partitions && is_enough() {
                return Ok(Some(()));
            }
            let result = self.step().await;
            if result.is_err() {
                // The coordinator may have moved to another broker.
                self.coordinator = None;
            }
            result.map(|()| None)
        })
        .await
    }

    async fn step(&mut self) -> Result<()> {
        if self.coordinator.is_none() {
            let (_, found) = KafkaConnection::to_coordinator(&self.servers, GROUP).await?;
            self.coordinator = Some(found);
            self.fetch_committed_offsets().await?;
        }
        let Some(generation) = self.generation else {
            return self.join().await;
        };
        let heartbeat = HeartbeatRequest::default()
            .with_group_id(text(GROUP).into())
            .with_generation_id(generation)
            .with_member_id(self.id.clone());
        let response = self.coordinator()?.call(4, &heartbeat).await?;
        if self.check_membership(response.error_code)? {
            self.commit(generation).await?;
        }
        Ok(())
    }

    fn coordinator(&mut self) -> Result<&mut KafkaConnection> {
        self.coordinator.as_mut().context("no coordinator is known")
    }

    /// Returns whether `error` leaves the member in its generation. If not, prepares to rejoin.
    fn check_membership(&mut self, error: i16) -> Result<bool> {
        let is = |known: KafkaError| known.code() == error;
        if error == 0 {
            return Ok(true);
        }
        if is(KafkaError::UnknownMemberId) {
            self.id = text("");
        } else if !is(KafkaError::RebalanceInProgress) && !is(KafkaError::IllegalGeneration) {
            bail!("rejected with error code {error}");
        }
        self.generation = None;
        Ok(false)
    }

    async fn join(&mut self) -> Result<()> {
        let protocol = JoinGroupRequestProtocol::default().with_name(text("by-turns"));
        let join = JoinGroupRequest::default()
            .with_group_id(text(GROUP).into())
            .with_session_timeout_ms(6_000)
            .with_rebalance_timeout_ms(10_000)
            .with_member_id(self.id.clone())
            .with_protocol_type(text("scenario"))
            .with_protocols(vec![protocol]);
        let joined = self.coordinator()?.call(5, &join).await?;
        if joined.error_code == KafkaError::MemberIdRequired.code() {
            self.id = joined.member_id;
            return Ok(());
        }
        if !self.check_membership(joined.error_code)? {
            return Ok(());
        }
        let sync = SyncGroupRequest::default()
            .with_group_id(text(GROUP).into())
            .with_generation_id(joined.generation_id)
            .with_member_id(self.id.clone())
            .with_assignments(assign_round_robin(&joined));
        let synced = self.coordinator()?.call(3, &sync).await?;
        if self.check_membership(synced.error_code)? {
            self.generation = Some(joined.generation_id);
            self.positions = synced.assignment.iter().map(|it| (*it, 0)).collect();
            self.fetch_committed_offsets().await?;
        }
        Ok(())
    }

    /// Resumes from the committed offsets, and records any that are below an acknowledged commit.
    async fn fetch_committed_offsets(&mut self) -> Result<()> {
        let before = self.history.borrow().acknowledged.clone();
        let partitions = self.positions.keys().map(|it| i32::from(*it));
        let topic = OffsetFetchRequestTopic::default()
            .with_name(text(TOPIC).into())
            .with_partition_indexes(partitions.collect());
        let fetch = OffsetFetchRequest::default()
            .with_group_id(text(GROUP).into())
            .with_topics(Some(vec![topic]));
        let found = self.coordinator()?.call(7, &fetch).await?;
        ensure!(found.error_code == 0, "{found:?}");
        for partition in found.topics.iter().flat_map(|topic| &topic.partitions) {
            let (number, found) = (
                u8::try_from(partition.partition_index)?,
                partition.committed_offset,
            );
            let acknowledged_offset = before.get(&number).copied().unwrap_or(-1);
            if found < acknowledged_offset {
                let message =
                    format!("partition {number}: committed {acknowledged_offset}, then {found}");
                self.history.borrow_mut().regressions.push(message);
            }
            self.positions.insert(number, found.max(0));
        }
        Ok(())
    }

    async fn commit(&mut self, generation: i32) -> Result<()> {
        let partitions = self.positions.iter().map(|(number, position)| {
            OffsetCommitRequestPartition::default()
                .with_partition_index(i32::from(*number))
                .with_committed_offset(position + 1)
        });
        let topic = OffsetCommitRequestTopic::default()
            .with_name(text(TOPIC).into())
            .with_partitions(partitions.collect());
        let commit = OffsetCommitRequest::default()
            .with_group_id(text(GROUP).into())
            .with_generation_id_or_member_epoch(generation)
            .with_member_id(self.id.clone())
            .with_topics(vec![topic]);
        let committed = self.coordinator()?.call(7, &commit).await?;
        for partition in committed.topics.iter().flat_map(|topic| &topic.partitions) {
            if !self.check_membership(partition.error_code)? {
                return Ok(());
            }
            let number = u8::try_from(partition.partition_index)?;
            let position = self.positions.entry(number).or_default();
            *position += 1;
            let mut history = self.history.borrow_mut();
            let largest = history.acknowledged.entry(number).or_default();
            *largest = (*largest).max(*position);
        }
        Ok(())
    }
}

/// Assigns partitions round-robin as the group leader, encoded as one byte each.
fn assign_round_robin(joined: &JoinGroupResponse) -> Vec<SyncGroupRequestAssignment> {
    let count = joined.members.len();
    let members = joined.members.iter().enumerate();
    let assignments = members.map(|(index, member)| {
        let own: Vec<u8> = (0..PARTITIONS)
            .filter(|partition| usize::from(*partition) % count == index)
            .collect();
        SyncGroupRequestAssignment::default()
            .with_member_id(member.member_id.clone())
            .with_assignment(own.into())
    });
    assignments.collect()
}

/// Two members share the topic; their coordinator is killed, then one of them falls silent, then all controllers
/// are killed.
async fn check_group_commits(cluster: &mut Cluster) -> Result<()> {
    let servers = cluster.bootstrap_servers();
    let history = RefCell::default();
    let (mut a, mut b) = (
        Member::new(&servers, &history),
        Member::new(&servers, &history),
    );
    tokio::try_join!(a.run_until(2, 20), b.run_until(2, 20))?;
    let (coordinator, _) = KafkaConnection::to_coordinator(&servers, GROUP).await?;
    let coordinator = NodeName::Broker(coordinator);
    cluster.kill(coordinator)?;
    tokio::try_join!(a.run_until(2, 40), b.run_until(2, 40))?;
    cluster.restart(coordinator).await?;
    b.run_until(PARTITIONS.into(), 60).await?;

    // Without controllers, the group must keep working, including a new member that replaces `b`.
    for id in 1..=3 {
        cluster.kill(NodeName::Controller(id))?;
    }
    b.run_until(PARTITIONS.into(), 80).await?;
    let mut c = Member::new(&servers, &history);
    c.run_until(PARTITIONS.into(), 100).await?;
    cluster.restart_all().await?;
    let regressions = std::mem::take(&mut history.borrow_mut().regressions);
    ensure!(regressions.is_empty(), "{regressions:?}");
    Ok(())
}

/// Builds a batch of `count` records whose sequence numbers start at `first`.
fn batch(id: ProducerId, epoch: i16, first: i32, count: usize) -> Result<Bytes> {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    for _ in 0..count {
        builder.push(Timestamp(5), None, Some(b"value"), &[])?;
    }
    let plain = builder.build().context("no records")?;
    let mut header = *plain.header();
    header.producer = Some(BatchProducer {
        id,
        epoch: ProducerEpoch(epoch),
        base_sequence: first,
    });
    Ok(RecordBatch::assemble(&header, &plain.record_bytes())?.into_bytes())
}

/// Produces `records` and returns the error code and base offset.
async fn produce(leader: &mut KafkaConnection, records: Bytes) -> Result<(i16, i64)> {
    let data = PartitionProduceData::default().with_records(Some(records));
    let topic = TopicProduceData::default()
        .with_name(text(TOPIC).into())
        .with_partition_data(vec![data]);
    let request = ProduceRequest::default()
        .with_transactional_id(None)
        .with_acks(-1)
        .with_timeout_ms(10_000)
        .with_topic_data(vec![topic]);
    let response = leader.call(9, &request).await?;
    let topic = response
        .responses
        .first()
        .context("no topic in the response")?;
    let done = topic
        .partition_responses
        .first()
        .context("no partition in the response")?;
    Ok((done.error_code, done.base_offset))
}

async fn check_idempotent_retries(cluster: &mut Cluster) -> Result<()> {
    let servers = cluster.bootstrap_servers();
    let request = InitProducerIdRequest::default().with_transactional_id(None);
    let mut any = KafkaConnection::open_any(&servers).await?;
    let (one, other) = (any.call(4, &request).await?, any.call(4, &request).await?);
    ensure!(one.error_code == 0 && one.producer_id != other.producer_id);
    let id = ProducerId(one.producer_id.0);
    let unknown_producer = ProducerId(other.producer_id.0);

    let (leader, mut connection) = KafkaConnection::to_leader(&servers, TOPIC, 0).await?;
    let rejected = |error: KafkaError| (error.code(), -1);
    for (records, expected) in [
        (batch(id, 0, 0, 3)?, (0, 0)),
        (batch(id, 0, 3, 2)?, (0, 3)),
        // A retry, as after a lost response, returns the original offset.
        (batch(id, 0, 0, 3)?, (0, 0)),
        (
            batch(id, 0, 9, 1)?,
            rejected(KafkaError::OutOfOrderSequenceNumber),
        ),
        // An unknown producer may start at any sequence, because retention may have removed its
        // earlier batches.
        (batch(unknown_producer, 0, 5, 1)?, (0, 5)),
        (batch(id, 1, 0, 1)?, (0, 6)),
        (
            batch(id, 0, 5, 1)?,
            rejected(KafkaError::InvalidProducerEpoch),
        ),
    ] {
        let result = produce(&mut connection, records).await?;
        ensure!(result == expected, "{result:?} instead of {expected:?}");
    }
    cluster.kill(NodeName::Broker(leader))?;
    let repeated = until("the next leader's response", TIMEOUT, async || {
        let (next, mut connection) = KafkaConnection::to_leader(&servers, TOPIC, 0).await?;
        ensure!(next != leader, "the leader has not changed");
        let (error, offset) = produce(&mut connection, batch(id, 1, 0, 1)?).await?;
        ensure!(error == 0, "rejected with error code {error}");
        Ok(Some(offset))
    });
    let offset = repeated.await?;
    ensure!(offset == 6, "stored twice, again at {offset}");
    cluster.restart(NodeName::Broker(leader)).await
}

/// A producer at its maximum epoch resends six batches, one more than the log remembers, after
/// every process was killed. Each must be stored once, and the next epoch bump must yield a new
/// producer id.
async fn six_batches_in_flight(cluster: &mut Cluster) -> Result<()> {
    let servers = cluster.bootstrap_servers();
    let request = InitProducerIdRequest::default().with_transactional_id(None);
    let mut any = KafkaConnection::open_any(&servers).await?;
    let initial = any.call(4, &request).await?;
    let id = ProducerId(initial.producer_id.0);
    let (_, mut connection) = KafkaConnection::to_leader(&servers, TOPIC, 0).await?;
    let (error, first) = produce(&mut connection, batch(id, i16::MAX, 0, 1)?).await?;
    ensure!(error == 0, "rejected with error code {error}");
    for sequence in 1..6 {
        let result = produce(&mut connection, batch(id, i16::MAX, sequence, 1)?).await?;
        ensure!(result == (0, first + i64::from(sequence)), "{result:?}");
    }
    cluster.kill_all()?;
    cluster.restart_all().await?;
    for sequence in 0..6 {
        let repeated = until("the leader's response", TIMEOUT, async || {
            let (_, mut connection) = KafkaConnection::to_leader(&servers, TOPIC, 0).await?;
            let records = batch(id, i16::MAX, sequence, 1)?;
            let (error, offset) = produce(&mut connection, records).await?;
            let is_too_old = sequence == 0 && error == KafkaError::OutOfOrderSequenceNumber.code();
            ensure!(error == 0 || is_too_old, "rejected with error code {error}");
            Ok(Some((is_too_old, offset)))
        });
        let result = repeated.await?;
        let is_once = result.0 || result.1 == first + i64::from(sequence);
        ensure!(
            is_once,
            "batch {sequence} is at {result:?}, the first at {first}"
        );
    }
    let request = request
        .with_producer_id(initial.producer_id)
        .with_producer_epoch(i16::MAX);
    let mut any = KafkaConnection::open_any(&servers).await?;
    let next = any.call(4, &request).await?;
    ensure!(
        next.producer_id != initial.producer_id && next.producer_epoch == 0,
        "{next:?}"
    );
    let (_, mut connection) = KafkaConnection::to_leader(&servers, TOPIC, 0).await?;
    let records = batch(ProducerId(next.producer_id.0), 0, 0, 1)?;
    let result = produce(&mut connection, records).await?;
    ensure!(
        result == (0, first + 6),
        "{result:?} behind six from {first} on"
    );
    Ok(())
}
