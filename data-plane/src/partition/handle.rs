//! [`PartitionHandle`]: how everybody else deals with a replica.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{oneshot, watch};
use tokio::time::Instant;
use trimaran_commit_log::{Log, LogReader};
use trimaran_records::RecordBatch;
use trimaran_replication::Durability;
use trimaran_replication::leader::Outcome;
use trimaran_types::limits::BATCH_BYTES_DEFAULT;
use trimaran_types::replica::{
    AppendResponse, Isolation, PartitionOffsets, ReplicaSize, RequiredAcks,
};
use trimaran_types::{
    DirectoryId, KafkaError, LeaderEpoch, Offset, TopicIdPartition, TopicPartition,
};

use super::alarms::AlarmAtEnd;
use super::durable_start::DurableStart;
use super::error::{PartitionError, append_refused, not_serving};
use super::event::{AppendRequest, Event};
use super::held::Held;
use super::keys::check_keys;
use super::mailbox::{Inbox, Mailbox};
use super::owner::Owner;
use super::parked_fetches::ParkedFetches;
use super::role::Role;
use super::status::{PartitionRole, PartitionStatus};
use super::{Assignment, Author, BrokerParts, Closing, DirParts, DiskReads, TopicSettings, Turn};
use crate::byte_budget::{ByteBudget, ByteShare};
use crate::codec_work::CodecWork;

/// What one waiting append costs beside its bytes, so that many small ones are bounded, too.
const WAITER_BYTES: usize = 1024;

/// How much longer than asked an answer is waited for before the owner counts as stuck.
const GRACE: Duration = Duration::from_secs(5);

/// A replica, to everybody but its owner. Cheap to clone.
#[derive(Debug, Clone)]
pub struct PartitionHandle(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    id: TopicIdPartition,
    directory_id: DirectoryId,
    topic: TopicPartition,
    name: Arc<str>,
    mailbox: Arc<Mailbox>,
    status: watch::Receiver<PartitionStatus>,
    /// With the bound on reads that wait for its directory.
    reader: (LogReader, DiskReads),
    /// When the owner began, and with how many bytes.
    began: (Instant, u64),
    parked_fetches: Arc<ParkedFetches>,
    /// The broker's bound on waiting appends, and the partition's own.
    budgets: [Arc<ByteBudget>; 2],
    codecs: CodecWork,
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.mailbox.close();
    }
}

/// What a replica's owner starts from.
#[derive(Debug)]
pub struct PartitionStart {
    /// The partition.
    pub id: TopicIdPartition,
    /// The partition, for people.
    pub topic: TopicPartition,
    /// The log, recovered.
    pub log: Log,
    /// The high watermark of the last run.
    pub high_watermark: Offset,
    /// The topic's settings.
    pub settings: TopicSettings,
    /// What it shares with the others of its log directory.
    pub dir: Arc<DirParts>,
    /// What it shares with the others of its broker.
    pub broker: Arc<BrokerParts>,
}

impl PartitionStart {
    /// Returns the status of the replica before it is assigned a role.
    fn initial_status(&self) -> PartitionStatus {
        let (log_start, log_end) = (self.log.log_start(), self.log.log_end());
        let high_watermark = self.high_watermark.min(log_end).max(log_start);
        PartitionStatus {
            role: PartitionRole::Idle,
            leader_epoch: None,
            log_start,
            high_watermark,
            lag: 0,
            first_unstable: self.log.first_unstable_offset(),
            flushed_end: self.log.flushed_end(),
            log_end,
            epoch_start: None,
            batch_bytes_max: self.settings.batch_bytes_max(),
            counts_synced: self.settings.durability() == Durability::Synced,
            needs_keys: self.settings.log.compacted,
            lacks_space: false,
        }
    }
}

impl PartitionHandle {
    /// Starts the owner of a replica. It waits for its first assignment.
    #[must_use]
    pub fn start(start: PartitionStart) -> Self {
        let (mailbox, parked_fetches) = (Mailbox::new(), Arc::new(ParkedFetches::new(start.id)));
        let name: Arc<str> = Arc::from(start.topic.to_string());
        start.settings.warn_about_clamped_settings(&name);
        let initial = start.initial_status();
        let (log_start, high_watermark) = (initial.log_start, initial.high_watermark);
        let (status, shown) = watch::channel(initial);
        let handle = Self(Arc::new(Inner {
            id: start.id,
            directory_id: start.dir.directory_id,
            topic: start.topic,
            name: Arc::clone(&name),
            mailbox: Arc::clone(&mailbox),
            status: shown,
            reader: (start.log.reader(), start.dir.disk_reads.clone()),
            began: (Instant::now(), start.log.bytes()),
            parked_fetches: Arc::clone(&parked_fetches),
            budgets: [
                Arc::clone(&start.broker.append_budget),
                ByteBudget::new(start.broker.partition_append_bytes_max),
            ],
            codecs: start.broker.codecs.clone(),
        }));
        let owner = Box::new(Owner {
            inbox: Inbox(mailbox),
            id: start.id,
            name,
            log: start.log,
            role: Role::IDLE,
            partition_epoch: None,
            settings: Arc::new(start.settings),
            high_watermark,
            status,
            parked_fetches,
            waiting: std::collections::HashMap::new(),
            held: Held::default(),
            held_for_replicas: Held::default(),
            held_for_disk: Held::default(),
            awaits_replicas: false,
            next_waiter: 0,
            flushing: None,
            flush_gathers: false,
            durable_start: DurableStart::new(start.dir.log_starts.clone(), log_start),
            checkpoint_due: None,
            unflushed_since: None,
            synced_replies: Vec::new(),
            copy_window: super::copy_window::CopyWindow::default(),
            lacks_space: false,
            deletions: Vec::new(),
            reported_stall: super::reported_stall::ReportedStall::default(),
            write_noted: None,
            first_sequences: super::first_sequences::FirstSequences::default(),
            dir: start.dir,
            _end: AlarmAtEnd(Arc::clone(&start.broker.alarms)),
            broker: start.broker,
        });
        tokio::spawn(owner.run());
        handle
    }

    /// The partition.
    #[must_use]
    pub fn id(&self) -> TopicIdPartition {
        self.0.id
    }

    /// The log directory that it lies in.
    #[must_use]
    pub fn directory_id(&self) -> DirectoryId {
        self.0.directory_id
    }

    /// The partition, for people.
    #[must_use]
    pub fn topic(&self) -> &TopicPartition {
        &self.0.topic
    }

    /// How large the log is, and how fast it has grown since it was opened.
    #[must_use]
    pub fn size(&self) -> ReplicaSize {
        let (since, before) = self.0.began;
        let bytes = self.0.reader.0.bytes();
        let came = u128::from(bytes.saturating_sub(before));
        let rate = came * 1_000 / since.elapsed().as_millis().max(1);
        ReplicaSize {
            partition: self.0.id,
            bytes,
            bytes_per_second: u64::try_from(rate).unwrap_or(u64::MAX),
        }
    }

    /// The replica as it is now. One whose owner ended without saying so, in a panic, has failed:
    /// nobody acts for it any more.
    #[must_use]
    pub fn status(&self) -> PartitionStatus {
        let mut status = *self.0.status.borrow();
        if self.is_abandoned() {
            status.role = PartitionRole::Failed;
        }
        status
    }

    /// Whether the owner ended without a word.
    pub(crate) fn is_abandoned(&self) -> bool {
        let is_over = self.0.status.has_changed().is_err();
        is_over && self.0.status.borrow().role != PartitionRole::Stopped
    }

    /// Appends whole batches, one behind the other, and waits as `acks` says, at most `timeout`.
    ///
    /// # Errors
    /// Each tells by its outcome whether something may have been written.
    pub async fn append(
        &self,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> Result<AppendResponse, PartitionError> {
        let (turn, author) = (Turn::default(), Author::Client);
        self.append_in_turn(turn, author, batches, acks, timeout)
            .await
    }

    /// The same for anybody, and for who appends more before this is acknowledged.
    ///
    /// # Errors
    /// As there.
    pub async fn append_in_turn(
        &self,
        turn: Turn,
        author: Author,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> Result<AppendResponse, PartitionError> {
        let leader_epoch = self.leading()?;
        if batches.is_empty() {
            let partition = Arc::clone(&self.0.name);
            return Err(PartitionError::NoBatches { partition });
        }
        if self.status().needs_keys && !author.is_coordinator() {
            check_keys(&self.0.codecs, &self.0.name, &batches).await?;
        }
        let bytes: usize = batches.iter().map(|batch| batch.bytes().len()).sum();
        let deadline = Instant::now() + timeout;
        let permits = self.reserve_queue_space(bytes, deadline).await?;
        let (reply, answer) = oneshot::channel();
        let request = Box::new(AppendRequest {
            author,
            batches,
            acks,
            deadline,
            reply,
            permits,
        });
        let refused = |error, outcome| append_refused(&self.0.name, error, outcome);
        if !self.0.mailbox.send(Event::Append(request)) {
            let error = KafkaError::NotLeaderOrFollower;
            return Err(refused(error, Outcome::NothingWritten));
        }
        drop(turn);
        if acks == RequiredAcks::None {
            return Ok(AppendResponse {
                base_offset: None,
                log_append_time: None,
                leader_epoch,
                is_repetition: false,
            });
        }
        match tokio::time::timeout_at(deadline + GRACE, answer).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => Err(refused(KafkaError::NotLeaderOrFollower, Outcome::Unknown)),
            Err(_) => Err(refused(KafkaError::RequestTimedOut, Outcome::Unknown)),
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
        let overloaded = |budget: &ByteBudget| PartitionError::Overloaded {
            partition: Arc::clone(&self.0.name),
            used_bytes: budget.used_bytes(),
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

    /// The bounds of the log, as consumers may rely on them.
    ///
    /// # Errors
    /// This broker does not lead; or it has begun to and does not know yet how far its
    /// predecessors' records are committed (`OFFSET_NOT_AVAILABLE`, retriable).
    pub fn offsets(&self) -> Result<PartitionOffsets, PartitionError> {
        let leader_epoch = self.leading()?;
        let status = self.status();
        if Some(status.high_watermark) < status.epoch_start {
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
        })
    }

    /// Passes the newest metadata on to the owner; `false` when it has ended.
    pub async fn assign(&self, assignment: Assignment) -> bool {
        self.send(Event::Assign(Box::new(assignment))).await
    }

    /// Ends the owner and waits for it.
    ///
    /// # Errors
    /// The log could not be made durable; the directory was not closed cleanly.
    pub async fn close(&self, how: Closing) -> Result<(), String> {
        let (reply, closed) = oneshot::channel();
        if !self.send(Event::Close(how, reply)).await {
            return Err("its task had ended before".to_owned());
        }
        closed
            .await
            .unwrap_or_else(|_| Err("its task ended without closing the log".to_owned()))
    }

    /// Whoever has something for thousands of replicas lets others run in between.
    pub(crate) async fn send(&self, event: Event) -> bool {
        tokio::task::coop::consume_budget().await;
        self.0.mailbox.send(event)
    }

    pub(super) fn send_blocking(&self, event: Event) -> bool {
        self.0.mailbox.send(event)
    }

    /// Whether both are the same replica in the same life: of one that was set aside and begun anew
    /// there are two.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    pub(crate) fn parked_fetches(&self) -> &ParkedFetches {
        &self.0.parked_fetches
    }

    pub(crate) fn reader(&self) -> &LogReader {
        &self.0.reader.0
    }

    pub(super) fn disk_reads(&self) -> &DiskReads {
        &self.0.reader.1
    }

    pub(super) fn name(&self) -> &Arc<str> {
        &self.0.name
    }

    pub(super) fn watch(&self) -> watch::Receiver<PartitionStatus> {
        self.0.status.clone()
    }

    /// The epoch that this broker leads in.
    pub(super) fn leading(&self) -> Result<LeaderEpoch, PartitionError> {
        let status = self.status();
        match (status.role, status.leader_epoch) {
            (PartitionRole::Leader, Some(epoch)) => Ok(epoch),
            (PartitionRole::Failed, _) => {
                Err(not_serving(&self.0.name, KafkaError::KafkaStorageError))
            }
            _ => Err(not_serving(&self.0.name, KafkaError::NotLeaderOrFollower)),
        }
    }
}
