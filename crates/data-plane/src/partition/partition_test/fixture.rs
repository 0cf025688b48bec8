//! A test fixture: one owner with a real log in a temporary directory.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;
use trimaran_commit_log::{
    Disk, Flusher, Log, LogConfig, LogContext, LogOpenParams, RealDisk, UnsyncedBudget,
    UnsyncedLimits,
};
use trimaran_records::{BatchBuilder, RecordBatch, TimestampType, split};
use trimaran_replication::follower::FetchPosition;
use trimaran_replication::leader::{FollowerFetch, Outcome};
use trimaran_replication::{CommittedState, ReplicaBroker};
use trimaran_sim_disk::RuledDisk;
use trimaran_types::replica::{FetchPartitionResult, Isolation, ReadQuery, RequiredAcks};
use trimaran_types::{
    BrokerEpoch, BrokerId, DirectoryId, KafkaError, LeaderEpoch, Offset, PartitionEpoch,
    PartitionIndex, Timestamp, TopicId, TopicIdPartition, TopicName, TopicPartition,
};

use super::super::*;
use super::gate::Gate;
use crate::config::ReplicationConfig;

pub(super) const LOCAL: BrokerId = BrokerId(1);
pub(super) const PEER: BrokerId = BrokerId(2);
pub(super) const SHORT_TIMEOUT: Duration = Duration::from_millis(50);
/// A limit small enough for a few appends to reach.
pub(super) const LAG_BYTES_MAX: u64 = 4_096;
pub(super) const LONG: Duration = Duration::from_secs(20);

pub(super) struct Fixture {
    pub(super) handle: PartitionHandle,
    pub(super) context: LogContext,
    pub(super) temp_dir: tempfile::TempDir,
}

fn settings(min_isr: usize) -> TopicSettings {
    TopicSettings {
        mirror: None,
        is_closed: false,
        remote: crate::partition::RemoteSettings::default(),
        log: LogConfig::default(),
        min_isr,
        clamped: Vec::new(),
    }
}

pub(super) fn fixture_with(budget_bytes: usize) -> Fixture {
    fixture_on(Arc::new(RealDisk), budget_bytes)
}

/// Creates a fixture on a disk whose syncs block while the gate is closed.
pub(super) fn gated_fixture() -> (Fixture, Gate) {
    gated_fixture_with(UnsyncedLimits::default())
}

/// Creates a gated fixture with limits on unsynced data.
pub(super) fn gated_fixture_with(unsynced: UnsyncedLimits) -> (Fixture, Gate) {
    let gate = Gate::default();
    let disk = Arc::new(RuledDisk::new(gate.clone()));
    (fixture_with_limits(disk, 1 << 20, unsynced), gate)
}

fn fixture_on(disk: Arc<dyn Disk>, budget_bytes: usize) -> Fixture {
    fixture_with_limits(disk, budget_bytes, UnsyncedLimits::default())
}

fn fixture_with_limits(
    disk: Arc<dyn Disk>,
    budget_bytes: usize,
    unsynced: UnsyncedLimits,
) -> Fixture {
    let temp_dir = tempfile::tempdir().unwrap();
    let context = LogContext {
        unsynced: Arc::new(UnsyncedBudget::new(unsynced)),
        ..LogContext::standalone(disk, temp_dir.path())
    };
    let id = TopicIdPartition {
        topic_id: TopicId::from_uuid(uuid::Uuid::from_u128(7)),
        partition: PartitionIndex(0),
    };
    let topic = TopicPartition {
        topic: TopicName::new("flights").unwrap(),
        partition: PartitionIndex(0),
    };
    let open_as = LogOpenParams {
        topic_id: id.topic_id,
        recovery_point: Offset::ZERO,
        log_start: None,
        clean_shutdown: false,
    };
    let dir = temp_dir.path().join("flights-0");
    let (log, _) = Log::open(&context, &dir, LogConfig::default(), open_as).unwrap();
    let flusher = Arc::new(Flusher::start(Arc::clone(&context.health), 2).unwrap());
    let config = ReplicationConfig {
        detects_stragglers: false,
        fetch_shards: 1,
        lag_time_max: Duration::from_secs(10),
        lag_bytes_max: LAG_BYTES_MAX,
        fetch_wait_max: LONG,
        append_bytes_max: 2 * budget_bytes,
        producer_bytes_max: 1024 * 1024,
    };
    let handle = PartitionHandle::start(PartitionStart {
        id,
        topic,
        log,
        high_watermark: Offset::ZERO,
        settings: settings(1),
        dir: Arc::new(DirShared {
            directory_id: DirectoryId::from_uuid(uuid::Uuid::from_u128(9)),
            flusher,
            disk_reads: DiskReads::default(),
            log_starts: LogStartWriter::new(context.clone()),
            high_watermarks: Arc::new(crate::partition::HighWatermarkCheckpoint::new(
                context.clone(),
                [].into(),
            )),
            full_disk_gate: FullDiskGate::default(),
            retention: RetentionTrigger::default(),
        }),
        broker: Arc::new(BrokerShared::new(LOCAL, &config)),
    });
    Fixture {
        handle,
        context,
        temp_dir,
    }
}

pub(super) fn fixture() -> Fixture {
    fixture_with(1 << 20)
}

pub(super) fn assignment(
    role: AssignedRole,
    isr: &[BrokerId],
    epoch: i32,
    min_isr: usize,
) -> Assignment {
    let peer = |id: u64| ReplicaBroker {
        bypass: None,
        broker_epoch: BrokerEpoch(id),
        active: true,
    };
    Assignment {
        role,
        state: CommittedState {
            eligible: Vec::new(),
            replicas: vec![LOCAL, PEER],
            removing_replicas: Vec::new(),
            isr: isr.to_vec(),
            leader_epoch: LeaderEpoch(epoch),
            partition_epoch: PartitionEpoch(epoch),
        },
        peers: [(LOCAL, peer(1)), (PEER, peer(2))].into(),
        settings: Arc::new(settings(min_isr)),
        is_new: false,
        deferred_markers: Vec::new(),
        cut: None,
        remote: None,
        may_lack_records: false,
        lacks_committed_records: false,
        lost_offsets: Vec::new(),
        uncompared: Vec::new(),
        evidence: trimaran_replication::follower::TruncationEvidence::default(),
    }
}

pub(super) fn batch(values: &[&str]) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    for value in values {
        builder
            .push(Timestamp(1), None, Some(value.as_bytes()), &[])
            .unwrap();
    }
    builder.build().unwrap()
}

impl Fixture {
    pub(super) async fn lead(&self, isr: &[BrokerId], epoch: i32, min_isr: usize) {
        assert!(
            self.handle
                .assign(assignment(AssignedRole::Leader, isr, epoch, min_isr))
                .await
        );
        let mut watch = self.handle.watch();
        let leads = |status: &LocalReplicaStatus| status.leader_epoch == Some(LeaderEpoch(epoch));
        watch.wait_for(leads).await.unwrap();
    }

    pub(super) async fn append(
        &self,
        values: &[&str],
        acks: RequiredAcks,
    ) -> Result<Option<Offset>, PartitionError> {
        let response = self.handle.append(vec![batch(values)], acks, LONG).await;
        response.map(|response| response.base_offset)
    }

    pub(super) async fn read(
        &self,
        offset: i64,
        wait_ms: u64,
    ) -> Result<Vec<String>, PartitionError> {
        let offset = Offset(offset);
        let query = ReadQuery {
            offset,
            bytes_max: 1 << 20,
            bytes_min: 1,
            wait_ms,
            isolation: Isolation::ReadUncommitted,
        };
        self.handle
            .read(&query)
            .await
            .map(|records| values(records.bytes))
    }

    pub(super) async fn peer_fetches(
        &self,
        log_end: i64,
        flushed_end: i64,
        epoch: i32,
    ) -> FetchReply {
        let fetch = FollowerFetch {
            replica: PEER,
            broker_epoch: BrokerEpoch(2),
            leader_epoch: LeaderEpoch(epoch),
            fetch_offset: Offset(log_end),
            flushed_end: Offset(flushed_end),
            last_fetched_epoch: None,
            log_start: Offset(0),
        };
        let (reply, receiver) = oneshot::channel();
        let request = FollowerRequest {
            fetch,
            waiter: Arc::default(),
            sends_ahead: false,
            reply: Some(reply),
        };
        assert!(
            self.handle
                .send(Event::FollowerFetch(Box::new(request)))
                .await
        );
        receiver.await.unwrap()
    }

    pub(super) async fn position(&self) -> FetchPosition {
        let (reply, receiver) = oneshot::channel();
        assert!(self.handle.send(Event::GetFetchPosition(reply)).await);
        receiver.await.unwrap().position.unwrap()
    }

    pub(super) async fn fetched(
        &self,
        position: FetchPosition,
        result: FetchPartitionResult,
    ) -> NextFetch {
        let (reply, receiver) = oneshot::channel();
        let fetched = Fetched {
            position,
            result,
            reply,
        };
        assert!(self.handle.send(Event::Fetched(Box::new(fetched))).await);
        receiver.await.unwrap()
    }

    pub(super) fn result(&self, high_watermark: i64, records: Bytes) -> FetchPartitionResult {
        FetchPartitionResult {
            partition: self.handle.id(),
            error: None,
            high_watermark: Offset(high_watermark),
            log_start: Offset(0),
            diverging: None,
            records,
        }
    }

    pub(super) async fn wait_for_status(
        &self,
        mut condition: impl FnMut(&LocalReplicaStatus) -> bool,
    ) -> LocalReplicaStatus {
        let mut watch = self.handle.watch();
        let status = tokio::time::timeout(LONG, watch.wait_for(|status| condition(status))).await;
        *status.expect("in time").unwrap()
    }
}

fn values(bytes: Bytes) -> Vec<String> {
    split(bytes)
        .flat_map(|batch| batch.unwrap().records().unwrap())
        .map(|record| String::from_utf8(record.unwrap().value.unwrap().to_vec()).unwrap())
        .collect()
}

pub(super) fn code_and_outcome(
    error: &PartitionError,
) -> (Option<KafkaError>, Option<&'static str>) {
    let outcome = match error.outcome() {
        Outcome::NothingWritten => "nothing-written",
        Outcome::Unknown => "unknown",
    };
    (Some(error.kafka_error()), Some(outcome))
}

impl Fixture {
    pub(super) async fn append_one(&self, text: &str) -> Offset {
        self.append(&[text], RequiredAcks::All)
            .await
            .unwrap()
            .unwrap()
    }
}
