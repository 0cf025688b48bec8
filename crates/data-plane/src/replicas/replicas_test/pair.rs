//! A test fixture of two brokers and simulated controllers.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use trimaran_commit_log::{Disk, LogConfig, LogDir, LogDirError, RealDisk};
use trimaran_metadata::record::{
    Config, ConfigResourceType, Partition, PartitionChange, RegisterBroker, RemoveTopic, Topic,
};
use trimaran_metadata::{ChangeReason, FenceReason, LeaderRecovery, MetadataImage, MetadataRecord};
use trimaran_records::{BatchBuilder, RecordBatch, TimestampType, split};
use trimaran_types::heartbeat::SessionLease;
use trimaran_types::replica::{AppendResponse, RequiredAcks};
use trimaran_types::{
    BrokerEpoch, BrokerId, ClusterId, DirectoryId, IncarnationId, LeaderEpoch, Offset,
    PartitionEpoch, PartitionIndex, Timestamp, TopicId, TopicIdPartition, TopicName,
};
use uuid::Uuid;

use crate::assignments::Assignments;
use crate::config::ReplicationConfig;
use crate::context::BrokerContext;
use crate::fetcher::Fetchers;
use crate::isr_changes::IsrWorker;
use crate::lease::LeaderLease;
use crate::partition::{LocalReplicaStatus, LogDefaults, PartitionError, PartitionHandle};
use crate::replicas::{DataDirs, OpenProgress, OpenReport, Replicas};

use super::links::{Fetches, Links};
use super::quorum::Quorum;

pub(super) const ONE: BrokerId = BrokerId(1);
pub(super) const TWO: BrokerId = BrokerId(2);
/// A limit small enough for a few appends to reach.
pub(super) const LAG_BYTES_MAX: u64 = 64 << 10;
const LONG: Duration = Duration::from_secs(20);

pub(super) struct Broker {
    pub(super) replicas: Arc<Replicas>,
    pub(super) fetchers: Arc<Fetchers>,
    tasks: Vec<JoinHandle<()>>,
}

pub(super) struct Pair {
    pub(super) quorum: Arc<Quorum>,
    links: Arc<Links>,
    temp_dirs: [tempfile::TempDir; 2],
    brokers: [Option<Broker>; 2],
    lag_time_max: Duration,
    /// The number of log directories per broker in addition to the first.
    pub(super) extra_dirs: usize,
    /// The disk for brokers that start from now on.
    pub(super) disk: Arc<dyn Disk>,
    /// The topics whose removal a starting broker has replayed from the metadata log.
    pub(super) removed: BTreeSet<TopicId>,
    pub(super) fetches: Arc<Fetches>,
    lease: watch::Sender<Option<LeaderLease>>,
}

fn broker_index(id: BrokerId) -> usize {
    usize::try_from(id.0).unwrap() - 1
}

/// Returns the id of a broker's log directory.
pub(super) fn directory(id: BrokerId, number: usize) -> DirectoryId {
    DirectoryId::from_uuid(Uuid::from_u128(
        1_000 + u128::from(id.0) + 100 * number as u128,
    ))
}

impl Pair {
    pub(super) async fn start() -> Self {
        Self::start_with(Duration::from_secs(10)).await
    }

    pub(super) async fn start_with(lag_time_max: Duration) -> Self {
        Self::start_as(lag_time_max, 0).await
    }

    /// Starts both brokers with `extra_dirs` log directories in addition to the first.
    pub(super) async fn start_with_dirs(extra_dirs: usize) -> Self {
        Self::start_as(Duration::from_secs(10), extra_dirs).await
    }

    async fn start_as(lag_time_max: Duration, extra_dirs: usize) -> Self {
        let image = watch::Sender::new(Arc::new(MetadataImage::default()));
        let quorum = Arc::new(Quorum {
            image,
            changing: Mutex::new(100),
        });
        let links = Arc::new(Links::new(Arc::clone(&quorum)));
        let mut pair = Self {
            quorum,
            temp_dirs: [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()],
            brokers: [None, None],
            lag_time_max,
            extra_dirs,
            disk: Arc::new(RealDisk),
            removed: BTreeSet::new(),
            fetches: Arc::clone(&links.fetches),
            links,
            lease: watch::Sender::new(None),
        };
        pair.restart(ONE).await;
        pair.restart(TWO).await;
        pair
    }

    /// Grants both brokers a long lease.
    pub(super) fn give_lease(&self) {
        let granted = SessionLease {
            session_ms: 600_000,
            quorum_age_ms: 0,
            metadata_end: self.image().position.next_offset,
        };
        let lease = LeaderLease::new(
            tokio::time::Instant::now(),
            granted,
            Duration::from_secs(600),
        );
        self.lease.send_replace(Some(lease));
    }

    /// Returns the number of fetches that followers have sent.
    pub(super) fn fetches(&self) -> usize {
        self.fetches.count.load(Ordering::Relaxed)
    }

    /// Starts a broker on its directories, with a new registration.
    pub(super) async fn restart(&mut self, id: BrokerId) -> OpenReport {
        let context = self.context(id);
        let replicas = Replicas::new(context.clone(), self.data_dirs(id));
        self.register(id, &replicas);
        let image = context.current_image();
        let progress = watch::Sender::new(OpenProgress::default());
        let opening = replicas.open_all(&image, &self.removed, 8, &progress);
        let report = opening.await.unwrap();
        let fetchers = Arc::new(Fetchers::new(context.clone()));
        let mut assignments = Assignments::new(Arc::clone(&replicas), Arc::clone(&fetchers));
        assignments.apply(image).await;
        let worker = IsrWorker::new(
            context.clone(),
            replicas.isr_changes().clone(),
            Arc::clone(replicas.table()),
        );
        let tasks = vec![
            tokio::spawn(assignments.run(context.image.clone())),
            tokio::spawn(worker.run()),
            tokio::spawn(Arc::clone(&replicas).watch_directories()),
            tokio::spawn(Arc::clone(&replicas).watch_replicas()),
            tokio::spawn(Arc::clone(&replicas).watch_moved_logs()),
            tokio::spawn(Arc::clone(&replicas).watch_saved_tails()),
        ];
        self.brokers[broker_index(id)] = Some(Broker {
            replicas,
            fetchers,
            tasks,
        });
        report
    }

    /// Forwards the broker's replica reports to the controllers from now on.
    pub(super) fn forward_reports(&mut self, id: BrokerId) {
        let quorum = Arc::clone(&self.quorum);
        let broker = self.brokers[broker_index(id)].as_mut().expect("running");
        let mut reports = broker.replicas.reports();
        broker.tasks.push(tokio::spawn(async move {
            loop {
                let report = Arc::clone(&reports.borrow_and_update());
                quorum.apply_report(id, &report);
                if reports.changed().await.is_err() {
                    return;
                }
            }
        }));
    }

    pub(super) fn data_dirs(&self, id: BrokerId) -> DataDirs {
        let cluster_id = ClusterId::from_uuid(Uuid::from_u128(1));
        let open = |number: usize| {
            let (dir_path, started) = (self.dir_path(id, number), std::time::Instant::now());
            loop {
                match LogDir::open(
                    Arc::clone(&self.disk),
                    &dir_path,
                    cluster_id,
                    id,
                    directory(id, number),
                ) {
                    // After a crash, a blocking thread may still be releasing the directory.
                    Err(LogDirError::InUse { .. })
                        if started.elapsed() < Duration::from_secs(30) =>
                    {
                        std::thread::yield_now()
                    }
                    result => break result.unwrap(),
                }
            }
        };
        let dirs = (0..=self.extra_dirs).map(open).collect();
        DataDirs::new(dirs, Vec::new()).unwrap()
    }

    /// Returns the path of a broker's log directory.
    pub(super) fn dir_path(&self, id: BrokerId, number: usize) -> PathBuf {
        let first = self.temp_dirs[broker_index(id)].path();
        match number {
            0 => first.to_owned(),
            number => first.join(format!("extra-{number}")),
        }
    }

    pub(super) fn image(&self) -> Arc<MetadataImage> {
        Arc::clone(&self.quorum.image.borrow())
    }

    pub(super) fn context(&self, id: BrokerId) -> BrokerContext {
        let broker_epoch = BrokerEpoch(self.quorum.fresh_uuid().as_u128().try_into().unwrap());
        BrokerContext {
            broker_id: id,
            broker_epoch: watch::channel(Some(broker_epoch)).1,
            network: Arc::clone(&self.links) as _,
            image: self.quorum.image.subscribe(),
            lease: self.lease.subscribe(),
            clock: Default::default(),
            replication: ReplicationConfig {
                detects_stragglers: false,
                fetch_shards: 1,
                lag_time_max: self.lag_time_max,
                lag_bytes_max: LAG_BYTES_MAX,
                fetch_wait_max: Duration::from_millis(500),
                append_bytes_max: 64 << 20,
                producer_bytes_max: 1024 * 1024,
            },
            log_defaults: Arc::new(LogDefaults {
                broker_id: id,
                file: Default::default(),
                log: LogConfig::default(),
            }),
            disks: Arc::default(),
            failures: Arc::default(),
            follower_reads: Arc::default(),
        }
    }

    fn register(&self, id: BrokerId, replicas: &Arc<Replicas>) {
        // The context's broker epoch is the last number that the quorum generated.
        let last = *self.quorum.changing.lock();
        let address = format!("broker-{id}:{last}");
        self.links.listen(&address, replicas);
        self.quorum
            .change(&[MetadataRecord::RegisterBroker(RegisterBroker {
                broker_id: id,
                incarnation_id: IncarnationId::from_uuid(Uuid::from_u128(last)),
                broker_epoch: BrokerEpoch(last.try_into().unwrap()),
                client_address: address.clone(),
                inter_node_address: address,
                kafka_address: None,
                listeners: Vec::new(),
                rack: None,
                directories: (0..=self.extra_dirs)
                    .map(|number| directory(id, number))
                    .collect(),
                fenced: false,
                in_controlled_shutdown: false,
                reason: FenceReason::Registered,
                origin: None,
            })]);
    }

    pub(super) fn broker(&self, id: BrokerId) -> &Broker {
        self.brokers[broker_index(id)].as_ref().expect("running")
    }

    /// Shuts the broker down, and returns whether the shutdown was clean.
    pub(super) async fn stop(&mut self, id: BrokerId) -> bool {
        let broker = self.brokers[broker_index(id)].take().expect("running");
        broker.fetchers.stop();
        for task in broker.tasks {
            task.abort();
            let _ = task.await;
        }
        let was_clean = broker.replicas.shutdown().await;
        drop(broker.fetchers);
        wait_until_dropped(broker.replicas).await;
        was_clean
    }

    /// Simulates a crash: stops a broker without closing its logs or writing clean-shutdown
    /// markers.
    pub(super) async fn crash(&mut self, id: BrokerId) {
        let broker = self.brokers[broker_index(id)].take().expect("running");
        broker.fetchers.stop();
        for task in broker.tasks {
            task.abort();
            let _ = task.await;
        }
        drop(broker.fetchers);
        wait_until_dropped(broker.replicas).await;
    }

    /// Creates a single-partition topic and waits until every replica has been assigned a role.
    pub(super) async fn create(
        &self,
        name: &str,
        replicas: &[BrokerId],
        isr: &[BrokerId],
    ) -> TopicIdPartition {
        let id = self.create_records(name, replicas, isr, 0);
        for replica in replicas {
            self.until(*replica, id, |status| status.leader_epoch.is_some())
                .await;
        }
        id
    }

    /// Creates a topic in the log directories with index `number`, and waits for both replicas.
    pub(super) async fn create_in(&self, name: &str, number: usize) -> TopicIdPartition {
        let id = self.create_records(name, &[ONE, TWO], &[ONE, TWO], number);
        for replica in [ONE, TWO] {
            self.until(replica, id, |status| status.leader_epoch.is_some())
                .await;
        }
        id
    }

    /// Creates a topic without waiting.
    pub(super) fn create_without_waiting(
        &self,
        name: &str,
        replicas: &[BrokerId],
    ) -> TopicIdPartition {
        self.create_records(name, replicas, replicas, 0)
    }

    /// Creates a topic in the log directories with index `number`, without waiting.
    pub(super) fn create_without_waiting_in(&self, name: &str, number: usize) -> TopicIdPartition {
        self.create_records(name, &[ONE, TWO], &[ONE, TWO], number)
    }

    fn create_records(
        &self,
        name: &str,
        replicas: &[BrokerId],
        isr: &[BrokerId],
        number: usize,
    ) -> TopicIdPartition {
        create_topic(&self.quorum, name, replicas, isr, number)
    }

    pub(super) fn delete(&self, id: TopicIdPartition) {
        let topic_id = id.topic_id;
        self.quorum
            .change(&[MetadataRecord::RemoveTopic(RemoveTopic { topic_id })]);
    }

    pub(super) fn elect(&self, id: TopicIdPartition, leader: BrokerId) {
        self.elect_in(&[id], leader);
    }

    /// Elects `leader` for all of `ids` in one metadata entry.
    pub(super) fn elect_in(&self, ids: &[TopicIdPartition], leader: BrokerId) {
        let change = |id: &TopicIdPartition| {
            let reason = ChangeReason::Elected;
            let mut change = PartitionChange::new(id.topic_id, id.partition, reason);
            change.leader = Some(Some(leader));
            MetadataRecord::PartitionChange(change)
        };
        let changes: Vec<MetadataRecord> = ids.iter().map(change).collect();
        self.quorum.change(&changes);
    }

    pub(super) fn set_isr(&self, id: TopicIdPartition, leader: BrokerId, isr: &[BrokerId]) {
        let reason = ChangeReason::Elected;
        let mut change = PartitionChange::new(id.topic_id, id.partition, reason);
        change.leader = Some(Some(leader));
        change.isr = Some(isr.to_vec());
        self.quorum
            .change(&[MetadataRecord::PartitionChange(change)]);
    }

    /// Sets the ISR without changing the leader or its epoch.
    pub(super) fn shrink_isr(&self, id: TopicIdPartition, isr: &[BrokerId]) {
        let reason = ChangeReason::Elected;
        let mut change = PartitionChange::new(id.topic_id, id.partition, reason);
        change.isr = Some(isr.to_vec());
        self.quorum
            .change(&[MetadataRecord::PartitionChange(change)]);
    }

    /// Reassigns the partition to the first log directories of `replicas`. Broker 1 remains the
    /// leader.
    pub(super) fn reassign(&self, id: TopicIdPartition, replicas: &[BrokerId]) {
        let reason = ChangeReason::Reassigned;
        let mut change = PartitionChange::new(id.topic_id, id.partition, reason);
        change.replicas = Some(replicas.to_vec());
        change.directories = Some(replicas.iter().map(|id| directory(*id, 0)).collect());
        change.isr = Some(vec![ONE]);
        self.quorum
            .change(&[MetadataRecord::PartitionChange(change)]);
    }

    pub(super) fn partition_epoch(&self, id: TopicIdPartition) -> PartitionEpoch {
        let image = self.quorum.image.borrow();
        image.partition(id).unwrap().partition_epoch
    }

    /// Deletes a log's directory.
    pub(super) fn delete_log_dir(&self, id: BrokerId, name: &str) {
        std::fs::remove_dir_all(self.log_dir(id, name)).unwrap();
    }

    /// Flips a bit in the first record of a log's first segment.
    pub(super) fn damage(&self, id: BrokerId, name: &str) {
        let path = self.log_dir(id, name).join("00000000000000000000.log");
        let mut bytes = std::fs::read(&path).unwrap();
        bytes[65] ^= 1;
        std::fs::write(&path, bytes).unwrap();
    }

    pub(super) fn log_dir(&self, id: BrokerId, name: &str) -> std::path::PathBuf {
        self.temp_dirs[broker_index(id)]
            .path()
            .join("logs")
            .join(name)
    }

    /// Waits until exactly these replicas of the broker are out of service.
    pub(super) async fn until_out_of_service(&self, broker_id: BrokerId, names: &[&str]) {
        let reached = async {
            while self.broker(broker_id).replicas.out_of_service() != names {
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        };
        let in_time = tokio::time::timeout(LONG, reached).await.is_ok();
        let out_of_service = self.broker(broker_id).replicas.out_of_service();
        assert!(
            in_time,
            "timed out; broker {broker_id} has these replicas out of service: {out_of_service:?}"
        );
    }

    pub(super) fn set_config(&self, id: TopicIdPartition, name: &str, value: &str) {
        let image = Arc::clone(&self.quorum.image.borrow());
        let topic = image.topics.get(id.topic_id).unwrap().name.to_string();
        self.quorum.change(&[MetadataRecord::Config(Config {
            resource_type: ConfigResourceType::Topic,
            resource_name: topic,
            name: name.to_owned(),
            value: Some(value.to_owned()),
        })]);
    }

    pub(super) fn set_cluster_config(&self, name: &str, value: &str) {
        self.quorum.change(&[MetadataRecord::Config(Config {
            resource_type: ConfigResourceType::Broker,
            resource_name: String::new(),
            name: name.to_owned(),
            value: Some(value.to_owned()),
        })]);
    }

    pub(super) async fn append(
        &self,
        broker_id: BrokerId,
        id: TopicIdPartition,
        text: &str,
    ) -> Result<AppendResponse, PartitionError> {
        let deadline = tokio::time::Instant::now() + LONG;
        loop {
            let replicas = &self.broker(broker_id).replicas;
            let result = replicas
                .append(id, vec![batch(text)], RequiredAcks::All, LONG)
                .await;
            // Retry, because the broker may not have applied the election yet.
            let is_early = result.as_ref().is_err_and(|error| {
                error.kafka_error() == trimaran_types::KafkaError::NotLeaderOrFollower
            }) && self.quorum.image.borrow().partition(id).is_some();
            if !is_early || tokio::time::Instant::now() > deadline {
                return result;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    /// Waits until the broker's replica exists and its status satisfies `condition`.
    pub(super) async fn until(
        &self,
        broker_id: BrokerId,
        id: TopicIdPartition,
        condition: impl Fn(&LocalReplicaStatus) -> bool,
    ) {
        let current_status = || {
            self.broker(broker_id)
                .replicas
                .get(id)
                .map(|handle| handle.status())
        };
        let reached = async {
            while !current_status().is_some_and(|status| condition(&status)) {
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        };
        let in_time = tokio::time::timeout(LONG, reached).await.is_ok();
        assert!(
            in_time,
            "timed out; broker {broker_id} has status {:?}",
            current_status()
        );
    }

    pub(super) async fn until_isr(&self, id: TopicIdPartition, isr: &[BrokerId]) {
        let mut image = self.quorum.image.subscribe();
        let reached =
            image.wait_for(|image| image.partition(id).is_some_and(|state| state.isr == isr));
        tokio::time::timeout(LONG, reached)
            .await
            .expect("the ISR reaches the expected value in time")
            .unwrap();
    }

    pub(super) fn stray_directories(&self, id: BrokerId) -> usize {
        self.dirs_ending_in(id, "-stray").len()
    }

    pub(super) fn dirs_ending_in(&self, id: BrokerId, end: &str) -> Vec<std::path::PathBuf> {
        let logs = self.temp_dirs[broker_index(id)].path().join("logs");
        let paths = std::fs::read_dir(logs)
            .unwrap()
            .map(|entry| entry.unwrap().path());
        paths
            .filter(|path| path.to_string_lossy().ends_with(end))
            .collect()
    }
}

/// Creates a single-partition topic in the log directories with index `number`.
pub(super) fn create_topic(
    quorum: &Quorum,
    name: &str,
    replicas: &[BrokerId],
    isr: &[BrokerId],
    number: usize,
) -> TopicIdPartition {
    let topic_id = TopicId::from_uuid(quorum.fresh_uuid());
    let partition = PartitionIndex(0);
    quorum.change(&[
        MetadataRecord::Topic(Topic::new(TopicName::new(name).unwrap(), topic_id)),
        MetadataRecord::Partition(Partition {
            topic_id,
            partition,
            replicas: replicas.to_vec(),
            directories: replicas.iter().map(|id| directory(*id, number)).collect(),
            isr: isr.to_vec(),
            leader: isr.first().copied(),
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            leader_recovery: LeaderRecovery::Recovered,
            history: trimaran_metadata::record::ReplicaHistory::default(),
            adding_replicas: Vec::new(),
            removing_replicas: Vec::new(),
            eligible_leader_replicas: Vec::new(),
            last_known_eligible: Vec::new(),
            reason: ChangeReason::Created,
            reason_broker: None,
            origin: None,
        }),
    ]);
    TopicIdPartition {
        topic_id,
        partition,
    }
}

/// Waits until the last reference to `replicas` is dropped, which releases the directory locks.
async fn wait_until_dropped(replicas: Arc<Replicas>) {
    let last = Arc::downgrade(&replicas);
    drop(replicas);
    while last.strong_count() > 0 {
        tokio::task::yield_now().await;
    }
}

pub(super) fn batch(text: &str) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    builder
        .push(Timestamp(1), None, Some(text.as_bytes()), &[])
        .unwrap();
    builder.build().unwrap()
}

/// Returns every record in the replica's log, committed or not.
pub(super) fn read_all(handle: &PartitionHandle) -> Vec<String> {
    let mut texts = Vec::new();
    let mut from = Offset(0);
    loop {
        let bytes = handle
            .reader()
            .read(from, Offset(i64::MAX), 1 << 20)
            .unwrap();
        if bytes.is_empty() {
            return texts;
        }
        for batch in split(bytes) {
            let batch = batch.unwrap();
            from = batch.header().next_offset();
            for record in batch.records().unwrap() {
                let value = record.unwrap().value.unwrap();
                texts.push(String::from_utf8(value.to_vec()).unwrap());
            }
        }
    }
}
