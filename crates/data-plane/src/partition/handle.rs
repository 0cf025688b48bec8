//! [`PartitionHandle`]: the interface to a replica for all code outside its owner.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{oneshot, watch};
use tokio::time::Instant;
use trimaran_commit_log::{
    CleanedSegment, CompletedFlushes, DeletedSegments, EvictableProducer, Log, LogReader,
    ProducerAccount, ProducerPosition, ReplaceError, ReplacedFiles, RetentionOutcome,
    SnapshotProducer,
};
use trimaran_limits::Limit;
use trimaran_metadata::settings::RemoteMode;
use trimaran_records::RecordBatch;
use trimaran_replication::Durability;
use trimaran_replication::leader::Outcome;
use trimaran_types::limits::BATCH_BYTES_DEFAULT;
use trimaran_types::replica::{
    AppendResponse, Isolation, PartitionOffsets, ReplicaSize, RequiredAcks,
};
use trimaran_types::{
    BrokerId, DirectoryId, KafkaError, LeaderEpoch, Offset, ProducerId, TopicIdPartition,
    TopicPartition,
};

use super::append_request::{AppendOrder, AppendOrigin, check_keys};
use super::broker_shared::BrokerShared;
use super::dir_shared::DirShared;
use super::error::{PartitionError, append_rejected, not_serving};
use super::mailbox::{
    AppendRequest, CloseMode, DeleteRecordsRequest, EpochEnd, Event, Inbox, Mailbox,
};
use super::owner::Owner;
use super::parked_fetches::ParkedFetches;
use super::read::DiskReads;
use super::remote::RemoteLink;
use super::role::Assignment;
use super::status::{LocalReplicaStatus, PartitionRole, StatusPublisher};
use super::topic_settings::TopicSettings;
use crate::byte_budget::{ByteBudget, ByteShare};
use crate::codec_work::CodecWork;
use crate::producer_budget::EvictionQuotas;

/// The bytes charged for each queued append in addition to its size, so that the number of small
/// appends is also bounded.
const WAITER_BYTES: usize = 1024;

/// How long the caller waits beyond its timeout before it treats the owner as stuck.
const GRACE: Duration = Duration::from_secs(5);

/// How long the caller of a dropped append waits to learn whether the owner has panicked.
const UNWIND_WAIT: Duration = Duration::from_millis(100);

/// A handle to a replica. Cheap to clone.
#[derive(Debug, Clone)]
pub struct PartitionHandle(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    id: TopicIdPartition,
    directory_id: DirectoryId,
    topic: TopicPartition,
    name: Arc<str>,
    mailbox: Arc<Mailbox>,
    status: watch::Receiver<LocalReplicaStatus>,
    /// The log reader, and the limit on concurrent disk reads in its log directory.
    reader: (LogReader, DiskReads),
    /// When the owner started, and the log's size at that time.
    opened: (Instant, u64),
    parked_fetches: Arc<ParkedFetches>,
    /// The broker's and the partition's byte budgets for queued appends, in that order.
    budgets: [Arc<ByteBudget>; 2],
    codecs: CodecWork,
    remote: Arc<RemoteLink>,
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.mailbox.close();
    }
}

/// The initial state of a replica's owner.
#[derive(Debug)]
pub struct PartitionStart {
    /// The partition.
    pub id: TopicIdPartition,
    /// The topic name and partition index.
    pub topic: TopicPartition,
    /// The recovered log.
    pub log: Log,
    /// The high watermark from the broker's previous run.
    pub high_watermark: Offset,
    /// The topic's settings.
    pub settings: TopicSettings,
    /// State shared within the log directory.
    pub dir: Arc<DirShared>,
    /// State shared within the broker.
    pub broker: Arc<BrokerShared>,
}

impl PartitionStart {
    /// Returns the status of the replica before it is assigned a role.
    fn initial_status(&self) -> LocalReplicaStatus {
        let (log_start, log_end) = (self.log.log_start(), self.log.log_end());
        let high_watermark = self.high_watermark.min(log_end).max(log_start);
        LocalReplicaStatus {
            role: PartitionRole::Idle,
            leader_epoch: None,
            log_start,
            local_start: log_start,
            is_start_unknown: false,
            is_tiered: self.settings.remote.mode == RemoteMode::Tiered,
            is_restoring: false,
            high_watermark,
            lag: 0,
            is_fetch_rejected: false,
            kept_from: None,
            lost_from: self.log.lost_from(),
            first_unstable: self.log.first_unstable_offset(),
            flushed_end: self.log.flushed_end(),
            log_end,
            epoch_start: None,
            batch_bytes_max: self.settings.batch_bytes_max(),
            acks_require_sync: self.settings.durability() == Durability::Synced,
            needs_keys: self.settings.log.compacted,
            lacks_space: false,
            mirror: self.settings.mirror,
        }
    }
}

impl PartitionHandle {
    /// Starts the owner of a replica. It waits for its first assignment.
    #[must_use]
    pub fn start(start: PartitionStart) -> Self {
        let (mailbox, parked_fetches) = (Mailbox::new(), Arc::new(ParkedFetches::new(start.id)));
        let name: Arc<str> = Arc::from(start.topic.to_string());
        let runtime = tokio::runtime::Handle::current();
        let relay = move |done: CompletedFlushes| drop(runtime.spawn(async { done.notify() }));
        start.dir.flusher.set_relay(relay);
        start.settings.warn_about_clamped_settings(&name);
        let (status, status_receiver) =
            StatusPublisher::new(start.initial_status(), Arc::clone(&parked_fetches));
        let remote = RemoteLink::new(Arc::clone(&start.broker.remote));
        let handle = Self(Arc::new(Inner {
            id: start.id,
            directory_id: start.dir.directory_id,
            topic: start.topic.clone(),
            name: Arc::clone(&name),
            mailbox: Arc::clone(&mailbox),
            status: status_receiver,
            reader: (start.log.reader(), start.dir.disk_reads.clone()),
            opened: (Instant::now(), start.log.bytes()),
            parked_fetches,
            budgets: [
                Arc::clone(&start.broker.append_budget),
                ByteBudget::new(start.broker.partition_append_bytes_max),
            ],
            codecs: start.broker.codecs.clone(),
            remote: Arc::clone(&remote),
        }));
        tokio::spawn(Owner::new(start, name, Inbox(mailbox), status, remote).run());
        handle
    }

    /// Returns the topic id and partition index.
    #[must_use]
    pub fn id(&self) -> TopicIdPartition {
        self.0.id
    }

    /// Returns the replica's log directory.
    #[must_use]
    pub fn directory_id(&self) -> DirectoryId {
        self.0.directory_id
    }

    /// Returns the topic name and partition index.
    #[must_use]
    pub fn topic(&self) -> &TopicPartition {
        &self.0.topic
    }

    /// Returns the log's size and its average growth rate since it was opened.
    #[must_use]
    pub fn size(&self) -> ReplicaSize {
        let (opened_at, initial_bytes) = self.0.opened;
        let bytes = self.0.reader.0.bytes();
        let growth = u128::from(bytes.saturating_sub(initial_bytes));
        let rate = growth * 1_000 / opened_at.elapsed().as_millis().max(1);
        ReplicaSize {
            partition: self.0.id,
            bytes,
            bytes_per_second: u64::try_from(rate).unwrap_or(u64::MAX),
        }
    }

    /// Returns the current status. A replica whose owner panicked is reported as failed.
    #[must_use]
    pub fn status(&self) -> LocalReplicaStatus {
        let mut status = *self.0.status.borrow();
        if self.is_abandoned() {
            status.role = PartitionRole::Failed;
        }
        status
    }

    /// Returns whether the owner exited without publishing `Stopped`.
    pub(crate) fn is_abandoned(&self) -> bool {
        let has_exited = self.0.status.has_changed().is_err();
        has_exited && self.0.status.borrow().role != PartitionRole::Stopped
    }

    /// Returns the error for a request to a replica that has failed.
    pub(super) fn failed_replica_error(&self) -> PartitionError {
        if self.is_abandoned() {
            return self.panicked(Outcome::NothingWritten);
        }
        not_serving(self.name(), KafkaError::KafkaStorageError)
    }

    fn panicked(&self, outcome: Outcome) -> PartitionError {
        let partition = Arc::clone(self.name());
        PartitionError::Panicked { partition, outcome }
    }

    /// Returns the error for an append that the owner has dropped without a reply.
    async fn unanswered_append_error(&self) -> PartitionError {
        // A panic drops the request shortly before it drops the publisher of the status.
        let mut statuses = self.watch();
        let ended = statuses.wait_for(|status| status.role != PartitionRole::Leader);
        drop(tokio::time::timeout(UNWIND_WAIT, ended).await);
        if self.is_abandoned() {
            return self.panicked(Outcome::Unknown);
        }
        append_rejected(
            self.name(),
            KafkaError::NotLeaderOrFollower,
            Outcome::Unknown,
        )
    }

    /// Appends a client's batches in order, and waits up to `timeout` for the requested `acks`.
    ///
    /// # Errors
    /// The error's outcome states whether anything may have been written.
    pub async fn append(
        &self,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> Result<AppendResponse, PartitionError> {
        let (order, origin) = (AppendOrder::default(), AppendOrigin::Client);
        self.append_ordered(order, origin, batches, acks, timeout)
            .await
    }

    /// Appends batches from any origin. `order` is released once the append is queued, so that
    /// pipelined appends stay ordered.
    ///
    /// # Errors
    /// The error's outcome states whether anything may have been written.
    pub async fn append_ordered(
        &self,
        order: AppendOrder,
        origin: AppendOrigin,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> Result<AppendResponse, PartitionError> {
        let leader_epoch = self.ensure_leader()?;
        if batches.is_empty() {
            let partition = Arc::clone(&self.0.name);
            return Err(PartitionError::NoBatches { partition });
        }
        if self.status().needs_keys && origin.is_client() {
            check_keys(&self.0.codecs, &self.0.name, &batches).await?;
        }
        let bytes: usize = batches.iter().map(|batch| batch.bytes().len()).sum();
        let queued_at = Instant::now();
        let deadline = queued_at + timeout;
        let permits = self.reserve_queue_space(bytes, deadline).await?;
        // Other callers hold the memory of their whole request until the append completes.
        let batches = match acks {
            RequiredAcks::None => batches.into_iter().map(RecordBatch::detached).collect(),
            RequiredAcks::Leader | RequiredAcks::All => batches,
        };
        let (reply, receiver) = oneshot::channel();
        let request = Box::new(AppendRequest {
            origin,
            batches,
            queued_at,
            acks,
            deadline,
            reply,
            permits,
        });
        let rejected = |error, outcome| append_rejected(&self.0.name, error, outcome);
        if !self.0.mailbox.send(Event::Append(request)) {
            let error = KafkaError::NotLeaderOrFollower;
            return Err(rejected(error, Outcome::NothingWritten));
        }
        drop(order);
        if acks == RequiredAcks::None {
            return Ok(AppendResponse {
                base_offset: None,
                log_append_time: None,
                leader_epoch,
                is_duplicate: false,
            });
        }
        match tokio::time::timeout_at(deadline + GRACE, receiver).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) => Err(Box::pin(self.unanswered_append_error()).await),
            Err(_) => Err(rejected(KafkaError::RequestTimedOut, Outcome::Unknown)),
        }
    }

    /// Charges an append to the partition's and the broker's queue budgets.
    ///
    /// An append above the default batch size could fill a budget by itself, and would never find it empty under
    /// steady traffic. It is admitted by [`ByteShare::grow_large`] instead, and waits for that until `deadline`.
    async fn reserve_queue_space(
        &self,
        bytes: usize,
        deadline: Instant,
    ) -> Result<[ByteShare; 2], PartitionError> {
        let [broker, partition] = &self.0.budgets;
        let overloaded = |budget: &ByteBudget| {
            PartitionError::Overloaded {
                partition: Arc::clone(&self.0.name),
                used_bytes: budget.used_bytes(),
            }
            .reported_as(Limit::PartitionQueue)
        };
        let (mut partition_share, mut broker_share) = (partition.share(), broker.share());
        if bytes > BATCH_BYTES_DEFAULT {
            let admitted = tokio::time::timeout_at(deadline, broker_share.grow_large(bytes)).await;
            admitted.map_err(|_| overloaded(broker))?;
        } else if !partition_share.grow_within_or_alone(bytes + WAITER_BYTES) {
            return Err(overloaded(partition));
        } else if !broker_share.grow_within_or_alone(bytes + WAITER_BYTES) {
            return Err(overloaded(broker));
        }
        Ok([partition_share, broker_share])
    }

    /// Returns the log's offsets as they may be reported to consumers.
    ///
    /// # Errors
    /// Fails if this broker is not the leader. Fails with the retriable `OFFSET_NOT_AVAILABLE` if
    /// it is a new leader whose high watermark has not yet reached the start of its epoch.
    pub fn offsets(&self) -> Result<PartitionOffsets, PartitionError> {
        // A second look at the status could return the offsets of a follower, or of a later epoch.
        let status = self.status();
        let leader_epoch = self.leader_epoch_in(&status)?;
        if Some(status.high_watermark) < status.epoch_start || status.is_restoring {
            let partition = Arc::clone(&self.0.name);
            return Err(PartitionError::CommittedEndUnknown { partition });
        }
        Ok(PartitionOffsets {
            log_start: status.log_start,
            high_watermark: status.high_watermark,
            last_stable: Some(status.end_for(Isolation::ReadCommitted)),
            log_end: status.log_end,
            leader_epoch,
            found: None,
            lacks_start: status.lacks_start(),
        })
    }

    /// Returns the largest epoch in the leader's log that is not above `epoch`, with its end
    /// offset.
    ///
    /// # Errors
    /// Fails if this replica is not the leader.
    pub async fn end_of_epoch(&self, epoch: LeaderEpoch) -> Result<EpochEnd, PartitionError> {
        let _ = self.ensure_leader()?;
        let (reply, receiver) = oneshot::channel();
        let owner_stopped = || not_serving(self.name(), KafkaError::NotLeaderOrFollower);
        if !self.send(Event::EndOfEpoch(epoch, reply)).await {
            return Err(owner_stopped());
        }
        receiver.await.unwrap_or_else(|_| Err(owner_stopped()))
    }

    /// Returns the state of every producer that the log tracks.
    ///
    /// # Errors
    /// Fails if the replica has failed or was closed.
    pub async fn producers(&self) -> Result<Vec<SnapshotProducer>, PartitionError> {
        if self.status().role == PartitionRole::Failed {
            return Err(self.failed_replica_error());
        }
        let (reply, receiver) = oneshot::channel();
        self.send(Event::AllProducers(reply)).await;
        let owner_stopped = |_| not_serving(self.name(), KafkaError::NotLeaderOrFollower);
        receiver.await.map_err(owner_stopped)
    }

    /// Deletes the records below `before` and returns the new log start offset, which is not yet
    /// persisted on this broker.
    ///
    /// # Errors
    /// Fails if this replica is not the leader, with `OFFSET_OUT_OF_RANGE` above the high
    /// watermark, and with `POLICY_VIOLATION` if the cleanup policy forbids deletion.
    /// `REQUEST_TIMED_OUT` means that an in-sync replica did not follow in time; the records are
    /// still deleted locally.
    pub async fn delete_records(
        &self,
        before: Offset,
        timeout: Duration,
    ) -> Result<Offset, PartitionError> {
        self.request_deletion(before, timeout, false).await
    }

    /// Raises the log start offset of a mirrored partition, whatever its cleanup policy. It returns once
    /// every in-sync replica has fetched from this leader and has reached that offset.
    ///
    /// # Errors
    /// Fails like [`Self::delete_records`], or if the topic is writable.
    pub async fn follow_log_start(
        &self,
        start: Offset,
        timeout: Duration,
    ) -> Result<Offset, PartitionError> {
        self.request_deletion(start, timeout, true).await
    }

    async fn request_deletion(
        &self,
        before: Offset,
        timeout: Duration,
        is_from_mirror: bool,
    ) -> Result<Offset, PartitionError> {
        let _ = self.ensure_leader()?;
        let deadline = Instant::now() + timeout;
        let (reply, receiver) = oneshot::channel();
        let request = DeleteRecordsRequest {
            before,
            is_from_mirror,
            deadline,
            reply,
        };
        let owner_stopped = || not_serving(self.name(), KafkaError::NotLeaderOrFollower);
        if !self.send(Event::DeleteRecords(Box::new(request))).await {
            return Err(owner_stopped());
        }
        match tokio::time::timeout_at(deadline + GRACE, receiver).await {
            Ok(result) => result.unwrap_or_else(|_| {
                Err(PartitionError::DeletionUnsettled {
                    partition: Arc::clone(self.name()),
                    error: KafkaError::NotLeaderOrFollower,
                })
            }),
            Err(_) => Err(PartitionError::DeletionTimedOut {
                partition: Arc::clone(self.name()),
            }),
        }
    }

    /// The followers that the controllers may have in the ISR; `None` if this replica does not lead.
    pub(crate) async fn followers_in_maximal_isr(&self) -> Option<Vec<BrokerId>> {
        let (reply, response) = oneshot::channel();
        self.send(Event::MaximalIsr(reply)).await;
        response.await.ok()
    }

    /// Sends the latest assignment to the owner. Returns `false` if the owner has stopped.
    pub async fn assign(&self, assignment: Assignment) -> bool {
        self.send(Event::Assign(Box::new(assignment))).await
    }

    /// Stops the owner and waits for it to close the log.
    ///
    /// # Errors
    /// Fails if the owner has already stopped or the log could not be synced. The directory then
    /// does not count as cleanly closed.
    pub async fn close(&self, mode: CloseMode) -> Result<(), String> {
        let (reply, closed) = oneshot::channel();
        if !self.send(Event::Close(mode, reply)).await {
            return Err("the partition's task had already stopped".to_owned());
        }
        closed.await.unwrap_or_else(|_| {
            Err("the partition's task ended without closing the log".to_owned())
        })
    }

    /// Sends an event and returns `false` if the owner has stopped. Yields cooperatively, because
    /// callers may loop over thousands of replicas.
    pub(crate) async fn send(&self, event: Event) -> bool {
        tokio::task::coop::consume_budget().await;
        self.0.mailbox.send(event)
    }

    /// Sends an event without yielding, and returns `false` if the owner has stopped.
    pub(crate) fn send_now(&self, event: Event) -> bool {
        self.0.mailbox.send(event)
    }

    /// Returns whether both handles refer to the same instance. A recreated replica is a new
    /// instance.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    pub(crate) fn parked_fetches(&self) -> &ParkedFetches {
        &self.0.parked_fetches
    }

    /// Returns the reader of the log, which also sees uncommitted records.
    pub fn reader(&self) -> &LogReader {
        &self.0.reader.0
    }

    pub(super) fn disk_reads(&self) -> &DiskReads {
        &self.0.reader.1
    }

    pub(crate) fn remote(&self) -> &RemoteLink {
        &self.0.remote
    }

    pub(crate) fn name(&self) -> &Arc<str> {
        &self.0.name
    }

    pub(crate) fn watch(&self) -> watch::Receiver<LocalReplicaStatus> {
        self.0.status.clone()
    }

    /// Returns the leader epoch, or an error if this replica is not the leader.
    fn ensure_leader(&self) -> Result<LeaderEpoch, PartitionError> {
        self.leader_epoch_in(&self.status())
    }

    fn leader_epoch_in(&self, status: &LocalReplicaStatus) -> Result<LeaderEpoch, PartitionError> {
        match (status.role, status.leader_epoch) {
            (PartitionRole::Leader, Some(epoch)) => Ok(epoch),
            (PartitionRole::Failed, _) => Err(self.failed_replica_error()),
            _ => Err(not_serving(&self.0.name, KafkaError::NotLeaderOrFollower)),
        }
    }
}

/// The requests of the producer budget.
impl PartitionHandle {
    /// Charges the memory of a Kafka producer whose batch the log has accepted to `account`.
    pub fn charge_producer(&self, producer: ProducerId, account: ProducerAccount) {
        self.0
            .mailbox
            .send(Event::ChargeProducer(producer, account));
    }

    /// Lists the producers without an open transaction, or none if the owner has stopped.
    pub(crate) async fn evictable_producers(&self) -> Vec<EvictableProducer> {
        let (reply, producers) = oneshot::channel();
        self.send(Event::EvictableProducers(reply)).await;
        producers.await.unwrap_or_default()
    }

    /// Returns once the producers are evicted, or the owner has stopped.
    pub(crate) async fn evict_producers(&self, quotas: EvictionQuotas) {
        let (reply, evicted) = oneshot::channel();
        self.send(Event::EvictProducers(Box::new((quotas, reply))))
            .await;
        let _ = evicted.await;
    }
}

/// The requests of retention and of the log cleaner.
impl PartitionHandle {
    /// Applies the retention settings, and returns what may be deleted once the log start offset is durable.
    ///
    /// The log may need a segment's record timestamps first. They are read here, outside the partition's task.
    pub(crate) async fn retain(&self) -> Option<RetentionOutcome> {
        let mut retained = self.apply_retention().await;
        // Each existing segment is scanned once at most, so the loop ends even while records keep arriving.
        let mut unscanned = Offset::ZERO..self.status().log_end;
        while let Some(base) = self.reader().pending_retention_scan()
            && unscanned.contains(&base)
        {
            unscanned.start = base.next();
            let reader = self.reader().clone();
            let scanned =
                trimaran_runtime::spawn_blocking(move || reader.scan_for_retention()).await;
            if let Err(error) = scanned.unwrap_or_else(|error| Err(io::Error::other(error))) {
                tracing::warn!(
                    partition = %self.name(), %base, %error,
                    "cannot read the record timestamps of a segment; retention keeps it for now"
                );
                break;
            }
            retained = self.apply_retention().await.or(retained);
        }
        retained
    }

    async fn apply_retention(&self) -> Option<RetentionOutcome> {
        let (reply, receiver) = oneshot::channel();
        if !self.send(Event::Retain(reply)).await {
            return None;
        }
        receiver.await.ok().flatten()
    }

    /// Removes the segments that end at or below `durable_start` from the log.
    pub(crate) async fn delete_segments(&self, durable_start: Offset) -> Option<DeletedSegments> {
        let (reply, receiver) = oneshot::channel();
        let event = Event::DeleteSegments(Box::new((durable_start, reply)));
        if !self.send(event).await {
            return None;
        }
        receiver.await.ok().flatten()
    }

    /// Makes the owner swap in a cleaned segment. Blocks, so do not call it on a runtime thread.
    ///
    /// # Errors
    /// Fails like [`trimaran_commit_log::Log::replace_segments`], and with `ReplaceError::Changed`
    /// if the owner has stopped.
    pub(crate) fn replace_segments_blocking(
        &self,
        cleaned: CleanedSegment,
    ) -> Result<ReplacedFiles, ReplaceError> {
        let (reply, receiver) = oneshot::channel();
        let event = Event::ReplaceSegments(Box::new((cleaned, reply)));
        if !self.send_now(event) {
            return Err(ReplaceError::Changed);
        }
        trimaran_runtime::receive(receiver).unwrap_or(Err(ReplaceError::Changed))
    }

    /// Returns each producer's last position, or `None` if the owner has stopped. Blocks, so do not
    /// call it on a runtime thread.
    pub(crate) fn producer_ends_blocking(&self) -> Option<Vec<ProducerPosition>> {
        let (reply, receiver) = oneshot::channel();
        self.send_now(Event::ProducerEnds(reply))
            .then(|| trimaran_runtime::receive(receiver))
            .flatten()
    }

    /// Returns the offset from which the cleaner must retain tombstones and markers for a follower
    /// that is still catching up. Blocks, so do not call it on a runtime thread.
    pub(crate) fn purge_limit_blocking(&self) -> Option<Offset> {
        let (reply, limit) = oneshot::channel();
        self.send_now(Event::PurgeLimit(reply));
        // If the owner has stopped, the limit is irrelevant because the segment swap will fail.
        trimaran_runtime::receive(limit).flatten()
    }

    /// Returns whether the log can be cleaned, which requires that the replica has neither failed
    /// nor stopped.
    pub(crate) fn is_in_service(&self) -> bool {
        !matches!(
            self.status().role,
            PartitionRole::Failed | PartitionRole::Stopped
        )
    }
}
