//! [`TestReplicas`]: the data plane of broker 1 on an in-memory disk.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use trimaran_commit_log::{LogConfig, LogDir};
use trimaran_data_plane::config::ReplicationConfig;
use trimaran_data_plane::context::BrokerContext;
use trimaran_data_plane::failures::FailureKind;
use trimaran_data_plane::network::PartitionLeadership;
use trimaran_data_plane::partition::{
    AppendOrigin, AssignedRole, Assignment, LogDefaults, TopicSettings,
};
use trimaran_data_plane::replicas::{DataDirs, Replicas};
use trimaran_metadata::MetadataImage;
use trimaran_records::{
    BatchBuilder, BatchProducer, EndMarker, RecordBatch, TimestampType, TransactionEnd, split,
};
use trimaran_sim_disk::{Fault, SimDisk};
use trimaran_types::replica::RequiredAcks;
use trimaran_types::{
    BrokerEpoch, BrokerId, ClusterId, DirectoryId, ProducerEpoch, ProducerId, Timestamp,
    TopicIdPartition, TopicPartition,
};

use crate::network::TestNetwork;
use crate::{image, uuid};

const LOCAL: BrokerId = BrokerId(1);
const FOLLOWER: BrokerId = BrokerId(2);
const TIMEOUT: Duration = Duration::from_secs(3_600);
const PRODUCER: BatchProducer = BatchProducer {
    id: ProducerId(7),
    epoch: ProducerEpoch(0),
    base_sequence: 0,
};

/// Real replicas whose roles the test assigns. Each starts as a leader that is alone in its ISR.
///
/// Appends wait for no sync, because a paused clock would advance while the flusher's thread runs.
pub struct TestReplicas {
    replicas: Arc<Replicas>,
    disk: SimDisk,
    network: Arc<TestNetwork>,
    image: watch::Sender<Arc<MetadataImage>>,
    assignments: Mutex<BTreeMap<TopicIdPartition, Assignment>>,
}

impl Deref for TestReplicas {
    type Target = Replicas;

    fn deref(&self) -> &Replicas {
        &self.replicas
    }
}

impl TestReplicas {
    /// Opens partitions 0 and 1 of the topic `t`.
    pub async fn new() -> Self {
        let (disk, network) = (SimDisk::empty(), Arc::<TestNetwork>::default());
        disk.report_space(100, 50);
        let images = watch::Sender::default();
        let context = BrokerContext {
            broker_id: LOCAL,
            broker_epoch: watch::channel(Some(BrokerEpoch(0))).1,
            network: Arc::clone(&network) as _,
            image: images.subscribe(),
            lease: watch::channel(None).1,
            clock: Default::default(),
            replication: ReplicationConfig {
                detects_stragglers: false,
                fetch_shards: 1,
                lag_time_max: TIMEOUT,
                lag_bytes_max: 16 << 20,
                fetch_wait_max: Duration::from_millis(500),
                append_bytes_max: 64 << 20,
                producer_bytes_max: 1024 * 1024,
            },
            log_defaults: Arc::new(LogDefaults {
                broker_id: LOCAL,
                file: Default::default(),
                log: LogConfig {
                    flush_messages: i64::MAX.unsigned_abs(),
                    ..LogConfig::default()
                },
            }),
            disks: Arc::default(),
            failures: Arc::default(),
            follower_reads: Arc::default(),
        };
        let (cluster, directory) = (
            ClusterId::from_uuid(uuid(77)),
            DirectoryId::from_uuid(uuid(1)),
        );
        let dir = LogDir::open(
            Arc::new(disk.clone()),
            Path::new("/data"),
            cluster,
            LOCAL,
            directory,
        );
        let dirs = DataDirs::new(vec![dir.unwrap()], Vec::new()).unwrap();
        let replicas = Self {
            replicas: Replicas::new(context, dirs),
            disk,
            network,
            image: images,
            assignments: Mutex::default(),
        };
        replicas.host(&image("t", &[Some(1), Some(1)])).await;
        replicas
    }

    pub fn replicas(&self) -> Arc<Replicas> {
        Arc::clone(&self.replicas)
    }

    /// Leads the partitions of broker 1 in `image`, with their settings and leader epochs.
    pub async fn host(&self, image: &MetadataImage) {
        self.image.send_replace(Arc::new(image.clone()));
        for led in image.partitions_led_by(LOCAL) {
            let (id, topic) = (led.id(), &led.topic.name);
            let name = TopicPartition {
                topic: topic.clone(),
                partition: led.partition,
            };
            self.replicas
                .ensure_open(image, name, id, led.state)
                .await
                .unwrap();
            let settings = TopicSettings {
                min_isr: 1,
                ..TopicSettings::from_image(image, topic, led.state, &self.context().log_defaults)
            };
            let mut assignment =
                Assignment::from_image(image, led.state, LOCAL, Arc::new(settings));
            assignment.state.isr = vec![LOCAL];
            assignment.is_new = false;
            self.assign(id, assignment).await;
        }
    }

    /// Changes a replica's role, ISR or settings, and waits until it has applied the change.
    pub async fn reassign(&self, partition: TopicIdPartition, edit: impl FnOnce(&mut Assignment)) {
        let mut assignment = self.assignments.lock()[&partition].clone();
        edit(&mut assignment);
        self.assign(partition, assignment).await;
    }

    async fn assign(&self, partition: TopicIdPartition, mut assignment: Assignment) {
        let handle = self.get(partition).unwrap();
        if let Some(previous) = self.assignments.lock().get(&partition) {
            assignment.state.partition_epoch.0 = previous.state.partition_epoch.0 + 1;
        }
        self.assignments
            .lock()
            .insert(partition, assignment.clone());
        let leadership = PartitionLeadership {
            topic_id: partition.topic_id,
            leader: Some((LOCAL, assignment.state.leader_epoch)),
        };
        self.network
            .leaderships
            .lock()
            .insert(handle.topic().clone(), leadership);
        assert!(handle.assign(assignment).await);
        // The replica's owner responds to this query after it has applied the assignment.
        handle.producers().await.unwrap();
    }

    /// Makes the replica the leader, or else idle, in a new leader epoch.
    pub async fn set_leading(&self, partition: TopicIdPartition, is_leading: bool) {
        let role = if is_leading {
            AssignedRole::Leader
        } else {
            AssignedRole::Idle
        };
        self.reassign(partition, |it| {
            it.role = role;
            it.state.leader_epoch.0 += 1;
        })
        .await;
    }

    /// Raises the minimum ISR, so that appends fail with `NOT_ENOUGH_REPLICAS`.
    pub async fn require_more_replicas(&self, partition: TopicIdPartition) {
        self.reassign(partition, |it| Arc::make_mut(&mut it.settings).min_isr = 2)
            .await;
    }

    /// Adds a follower that never fetches to the ISR, so that appends are written but not committed.
    pub async fn add_silent_follower(&self, partition: TopicIdPartition) {
        self.reassign(partition, |it| it.state.isr.push(FOLLOWER))
            .await;
    }

    /// Hands the leadership to another broker.
    pub async fn depose(&self, partition: TopicIdPartition) {
        self.reassign(partition, |it| {
            it.role = AssignedRole::Follower { leader: FOLLOWER };
            it.state.leader_epoch.0 += 1;
        })
        .await;
    }

    /// Fails the next call to the disk.
    pub fn fail_next_disk_call(&self, error: rustix::io::Errno) {
        self.disk
            .fail_at(self.disk.calls() + 1, Fault::Errno(error.raw_os_error()));
    }

    /// Sets whether the controllers fail to confirm leaderships.
    pub fn set_controllers_unreachable(&self, are_unreachable: bool) {
        self.network
            .are_controllers_unreachable
            .store(are_unreachable, Ordering::Relaxed);
    }

    /// Records that the fetches from `leader` have just begun to fail.
    pub fn lose_leader(&self, leader: BrokerId) {
        self.context()
            .failures
            .record(FailureKind::FetchFailing, leader, &"connection refused");
    }

    /// Appends one batch of values.
    pub async fn append_values(&self, partition: TopicIdPartition, values: &[&str]) {
        let builder = BatchBuilder::new(TimestampType::CreateTime);
        self.append_unchecked(partition, build(builder, values))
            .await;
    }

    /// Appends one batch of values in a transaction, which stays open.
    pub async fn append_in_transaction(&self, partition: TopicIdPartition, values: &[&str]) {
        let builder = BatchBuilder::new(TimestampType::CreateTime)
            .producer(PRODUCER)
            .transactional();
        self.append_unchecked(partition, build(builder, values))
            .await;
    }

    pub async fn commit_transaction(&self, partition: TopicIdPartition) {
        let marker = EndMarker {
            end: TransactionEnd::Commit,
            coordinator_epoch: 0,
            timestamp: Timestamp(2_000),
        };
        self.append_unchecked(partition, marker.to_batch(PRODUCER.id, PRODUCER.epoch))
            .await;
    }

    async fn append_unchecked(&self, partition: TopicIdPartition, batch: RecordBatch) {
        let origin = AppendOrigin::Coordinator(None);
        self.append_from(origin, partition, vec![batch], RequiredAcks::All, TIMEOUT)
            .await
            .unwrap();
    }

    /// Returns the batches in a partition's log, committed or not.
    pub fn stored(&self, partition: TopicIdPartition) -> Vec<RecordBatch> {
        let mut batches: Vec<RecordBatch> = Vec::new();
        let Some(handle) = self.get(partition) else {
            return batches;
        };
        let (mut next, end) = (handle.status().log_start, handle.status().log_end);
        while next < end {
            let bytes = handle.reader().read(next, end, 1 << 20).unwrap();
            batches.extend(split(bytes).map(Result::unwrap));
            next = batches.last().unwrap().header().next_offset();
        }
        batches
    }
}

/// Builds a batch whose records have the timestamp 2,000.
fn build(mut builder: BatchBuilder, values: &[&str]) -> RecordBatch {
    for value in values {
        builder
            .push(Timestamp(2_000), None, Some(value.as_bytes()), &[])
            .unwrap();
    }
    builder.build().unwrap()
}
