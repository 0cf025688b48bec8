//! Long-polls many local replicas and returns their record batches as stored in the log.
//!
//! Batches are always returned whole, and the client skips the records before its fetch offset.
//! Errors are bare codes, because one fetch may fail for thousands of partitions and clients
//! receive no messages for them.

mod admission;
mod partition_data;
mod permissions;
mod replica_selection;
mod session;
mod watches;

use std::time::Duration;

use admission::{DivergingEpoch, admit_all, out_of_range_error};
use parking_lot::Mutex;
use partition_data::{Delivery, FetchedPartition};
use permissions::{FetchPermission, fail_revoked};
use replica_selection::redirect_all;
use tokio::time::Instant;
use trimaran_api::replica::{Isolation, ReadQuery};
use trimaran_data_plane::byte_budget::{ByteBudget, ByteShare};
use trimaran_metadata::TopicImage;
use trimaran_security::quota::QuotaKind;
use trimaran_types::limits::LONG_POLL_MS_MAX;
use trimaran_types::{BrokerId, KafkaError, LeaderEpoch, Offset, TopicIdPartition};

use crate::RequestContext;
use crate::leaders::{PartitionLeader, check_epoch};
use crate::records::RecordOps;
use crate::topics::{TopicRef, TopicUse, partition_id};
pub use session::FetchSession;
use watches::{PartitionSet, Watches};

/// A response may use at most the free response memory divided by this. A slow client holds its
/// response in memory, so this leaves memory for other clients however many are slow.
const FREE_MEMORY_DIVISOR: usize = 16;

/// The delay before reading again when a fetch is still below its minimum size, so that small
/// appends accumulate.
const GATHER_PAUSE: Duration = Duration::from_millis(5);

/// Pause before partitions that wait for the bucket or a stalled log directory are read again.
const STALLED_PAUSE: Duration = Duration::from_millis(50);

/// A request to read from this broker's replicas.
#[derive(Debug)]
pub struct Fetch {
    pub fetcher: Fetcher,
    /// Whether a consumer can handle the response of a follower (KIP-392).
    pub accepts_followers: bool,
    /// The rack of a consumer that wants to read from the nearest replica.
    pub client_rack: Option<String>,
    /// How long to wait for `bytes_min`.
    pub wait: Duration,
    pub bytes_min: usize,
    /// The limit on all records, which the first batch may exceed.
    pub bytes_max: usize,
    /// The isolation level, which applies only to consumers and tools.
    pub isolation: Isolation,
    pub session: SessionAction,
    /// Whether the client identifies topics by id.
    pub uses_topic_ids: bool,
    /// Whether the front end can send records directly from their file.
    pub accepts_file_ranges: bool,
    /// The partitions to fetch, each at most once. An incremental fetch lists only those that are
    /// new or have changed.
    pub topics: Vec<(TopicRef, Vec<ConsumerFetchPosition>)>,
    /// The partitions to remove from the session.
    pub forgotten: Vec<(TopicRef, Vec<i32>)>,
}

/// The role in which a client fetches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fetcher {
    Consumer,
    /// A client that claims to be this follower.
    Broker(BrokerId),
    /// A client that copies a log between two directories of one broker.
    FutureReplica,
    /// A debugging tool, which is treated as a consumer that has chosen its replica on purpose.
    Tool,
}

/// The position and size limit for fetching one partition.
#[derive(Debug, Clone)]
pub struct ConsumerFetchPosition {
    /// The partition index, which may be invalid.
    pub partition: i32,
    /// The leader epoch that the client knows, if it wants it checked.
    pub current_leader_epoch: Option<LeaderEpoch>,
    pub offset: Offset,
    /// The epoch of the record before `offset`, if the client asks for a divergence check.
    pub last_fetched_epoch: Option<LeaderEpoch>,
    pub bytes_max: usize,
}

/// The effect of a fetch on its connection's fetch session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SessionAction {
    /// Uses no session, and closes the session with the id `closes`.
    Sessionless { closes: i32 },
    /// Creates a new session, replacing the current one.
    Create,
    /// Continues the session with an incremental fetch.
    Continue { id: i32, epoch: i32 },
}

impl Fetch {
    /// Returns whether only the leader may serve this request.
    const fn needs_leader(&self) -> bool {
        match self.fetcher {
            Fetcher::Broker(_) => true,
            Fetcher::FutureReplica => false,
            Fetcher::Consumer | Fetcher::Tool => !self.accepts_followers,
        }
    }

    /// Replaces the requested values with those that this broker honours.
    fn apply_limits(&mut self, bytes_max: usize) {
        self.wait = self.wait.min(Duration::from_millis(LONG_POLL_MS_MAX));
        self.bytes_max = self.bytes_max.min(bytes_max);
        // A minimum above the maximum could never be reached.
        self.bytes_min = self.bytes_min.min(self.bytes_max.max(1));
        if self.fetcher != Fetcher::Consumer {
            self.client_rack = None;
        }
        if matches!(self.fetcher, Fetcher::Broker(_) | Fetcher::FutureReplica) {
            self.isolation = Isolation::ReadUncommitted;
        }
    }
}

/// The result of a fetch.
#[derive(Debug)]
pub struct ConsumerFetchResult {
    /// The session that the client may continue.
    pub session_id: Option<i32>,
    /// The isolation level that was applied.
    pub isolation: Isolation,
    /// The requested partitions; within a session, only those with news.
    pub topics: Vec<(TopicRef, Vec<PartitionFetch>)>,
    /// The records' share of the response budget, to hold until they have been sent.
    pub share: ByteShare,
}

/// The state of one requested partition, including the result of its latest read.
#[derive(Debug)]
pub struct PartitionFetch {
    id: Result<TopicIdPartition, KafkaError>,
    pub position: ConsumerFetchPosition,
    pub result: Result<FetchedPartition, KafkaError>,
    /// Set instead of reading records if the client's log has diverged from this one.
    pub diverging: Option<DivergingEpoch>,
    /// Set instead of reading records if the consumer should read from another broker.
    pub preferred_replica: Option<BrokerId>,
    /// The leader to retry with, after a leadership error.
    pub leader: Option<Box<PartitionLeader>>,
    /// The last read found no records, and the replica has not changed since.
    is_unchanged: bool,
    /// The last read was abandoned because it had to wait for the bucket or a stalled log directory.
    is_stalled: bool,
}

impl PartitionFetch {
    /// Returns whether the response tells the client to truncate or to go elsewhere, and so has no records.
    pub const fn is_redirected(&self) -> bool {
        self.diverging.is_some() || self.preferred_replica.is_some()
    }

    fn has_records(&self) -> bool {
        self.result.as_ref().is_ok_and(|result| result.bytes() > 0)
    }

    /// Returns whether the client has all visible records, so that only a change of the replica can
    /// give it more.
    fn is_caught_up(&self, isolation: Isolation) -> bool {
        let is_at_end =
            |result: &FetchedPartition| result.visible_end(isolation) == self.position.offset;
        !self.is_redirected() && !self.is_stalled && self.result.as_ref().is_ok_and(is_at_end)
    }

    /// Discards the records that were read, and returns whether there were any.
    fn discard_records(&mut self) -> bool {
        let had_records = self.has_records();
        if let Ok(result) = &mut self.result {
            result.discard_records();
        }
        had_records
    }
}

impl RecordOps {
    /// Reads the requested partitions, or those of the session in `session_slot`, and waits for
    /// records as the request allows. Each partition succeeds or fails by itself.
    ///
    /// A consumer needs Read on each topic, and a follower ClusterAction on the cluster. A fetch
    /// checks this for the partitions that it reads, which are all of its session after a change of the ACLs.
    ///
    /// # Errors
    /// Fails if the request cannot continue the session that it names.
    pub async fn fetch(
        &self,
        context: &RequestContext,
        session_slot: &Mutex<Option<FetchSession>>,
        mut fetch: Fetch,
    ) -> Result<ConsumerFetchResult, KafkaError> {
        let allowance = self
            .security
            .allowance(context, QuotaKind::ConsumerByteRate);
        if let Some(allowance) = &allowance {
            fetch.bytes_max = fetch.bytes_max.min(allowance.burst_bytes());
        }
        fetch.apply_limits(self.fetch_bytes_max);
        let budget = &self.memory.for_fetch_sessions(&context.principal);
        let mut session = FetchSession::resolve(
            &mut session_slot.lock(),
            &mut fetch,
            budget,
            &self.metadata.image(),
        )?;
        let mut requested = std::mem::take(&mut fetch.topics);
        // As in Kafka, a client that is over its quota gets an empty response.
        if allowance
            .as_ref()
            .is_some_and(|allowance| !allowance.wait().is_zero())
        {
            requested.clear();
            fetch.wait = Duration::ZERO;
        }
        let mut topics = resolve_partitions(self, context, fetch.fetcher, requested);
        let share = long_poll(context, self, &mut topics, &fetch, session.as_mut()).await;
        let mut bytes = 0;
        for (topic, partition_fetches) in &mut topics {
            for partition_fetch in partition_fetches {
                match &partition_fetch.result {
                    Ok(result) => {
                        if let Ok(id) = partition_fetch.id {
                            self.traffic.fetched(
                                context,
                                id,
                                result.record_count(),
                                result.bytes(),
                            );
                        }
                        if let Some(range) = &result.file_range {
                            self.traffic.fetched_zero_copy(range.bytes());
                        }
                        bytes += result.bytes();
                    }
                    Err(KafkaError::NotLeaderOrFollower | KafkaError::FencedLeaderEpoch) => {
                        let image = self.metadata.image();
                        let id = topic.partition(&image, partition_fetch.position.partition);
                        partition_fetch.leader =
                            id.ok().and_then(|id| PartitionLeader::of(&image, id));
                    }
                    Err(_) => {}
                }
            }
        }
        if let Some(allowance) = allowance {
            allowance.spend_bytes(bytes);
        }
        if let Some(session) = &mut session {
            session.watch_idle(self, &topics, &fetch);
            session.retain_changed(&mut topics);
        }
        let session_id = session.as_ref().map(FetchSession::id);
        if session.is_some() {
            *session_slot.lock() = session;
        }
        Ok(ConsumerFetchResult {
            session_id,
            isolation: fetch.isolation,
            topics,
            share,
        })
    }
}

/// Reads until there are enough records or the wait ends, and returns their share of the budget.
/// Idle partitions of `session` are added to `topics` when they change.
async fn long_poll(
    context: &RequestContext,
    ops: &RecordOps,
    topics: &mut Vec<(TopicRef, Vec<PartitionFetch>)>,
    fetch: &Fetch,
    mut session: Option<&mut FetchSession>,
) -> ByteShare {
    let mut deadline = Instant::now() + fetch.wait;
    let mut own_watches = None;
    let budget = ops.memory.for_responses(&context.principal);
    // As in Kafka, a fetch without partitions does not wait.
    let is_empty =
        topics.is_empty() && (session.is_none() || matches!(fetch.session, SessionAction::Create));
    loop {
        let mut share = budget.share();
        let all = topics.iter_mut().flat_map(|topic| &mut topic.1);
        let mut due: Vec<_> = all
            .filter(|it| !it.is_unchanged || it.id.is_err())
            .collect();
        admit_all(ops, &mut due, fetch).await;
        redirect_all(ops, context, &mut due, fetch);
        let is_complete = read_all(ops, &budget, &mut due, fetch, &mut share).await;
        if is_complete || is_empty || Instant::now() >= deadline {
            return share;
        }
        let watches = match &mut session {
            Some(session) => &mut session.watches,
            None => own_watches.get_or_insert_with(Watches::default),
        };
        let mut changed = PartitionSet::default();
        let wait = wait_for_changes(ops, topics, share, watches, &mut changed, deadline);
        if context.connection.while_open(wait).await.is_none() {
            // The client has half-closed the connection, so respond with the records that are
            // available now.
            deadline = Instant::now();
        }
        watches.take_changed(&mut changed);
        for (topic, partitions) in topics.iter_mut() {
            for partition in partitions {
                partition.is_unchanged &= !changed.remove(topic, partition.position.partition);
            }
        }
        fail_revoked(ops, context, fetch.fetcher, topics);
        if let Some(session) = &session {
            let positions = session.positions(&changed, |_, _| true);
            merge(
                topics,
                resolve_partitions(ops, context, fetch.fetcher, positions),
            );
        }
    }
}

/// Adds partitions to the entries of their topics, or to new entries.
fn merge(
    topics: &mut Vec<(TopicRef, Vec<PartitionFetch>)>,
    added: Vec<(TopicRef, Vec<PartitionFetch>)>,
) {
    for (topic, partitions) in added {
        match topics.iter_mut().rfind(|entry| entry.0 == topic) {
            Some(entry) => entry.1.extend(partitions),
            None => topics.push((topic, partitions)),
        }
    }
}

/// Checks the permission for each topic, and then looks up its partitions.
fn resolve_partitions(
    ops: &RecordOps,
    context: &RequestContext,
    fetcher: Fetcher,
    topics: Vec<(TopicRef, Vec<ConsumerFetchPosition>)>,
) -> Vec<(TopicRef, Vec<PartitionFetch>)> {
    let (access, image) = (ops.authorizer.access(context), ops.metadata.image());
    let permission = FetchPermission::of(&access, fetcher);
    let resolve = |(topic, positions): (TopicRef, Vec<ConsumerFetchPosition>)| {
        let authorized = permission.check(&access, &image, &topic);
        let found = authorized.and_then(|()| topic.find(&image));
        if let Ok(found) = found {
            ops.topics
                .users
                .record(context, &image, found, TopicUse::Fetch);
        }
        let resolve = |position| new_partition_fetch(found, position);
        let partition_fetches = positions.into_iter().map(resolve).collect();
        (topic, partition_fetches)
    };
    topics.into_iter().map(resolve).collect()
}

fn new_partition_fetch(
    topic: Result<&TopicImage, KafkaError>,
    position: ConsumerFetchPosition,
) -> PartitionFetch {
    let id = topic.and_then(|topic| partition_id(topic, position.partition));
    PartitionFetch {
        id,
        result: id.map(|_| FetchedPartition::EMPTY),
        diverging: None,
        preferred_replica: None,
        leader: None,
        is_unchanged: false,
        position,
        is_stalled: false,
    }
}

/// After this many partitions whose next batch did not fit, a response counts as full. Each such batch
/// has been read and verified in vain, and a consumer with a backlog may have thousands of partitions.
const DISCARDED_READS_MAX: usize = 2;

/// Reads all partitions within the size limits, and returns whether the response should be sent
/// now.
async fn read_all(
    ops: &RecordOps,
    budget: &ByteBudget,
    partition_fetches: &mut [&mut PartitionFetch],
    fetch: &Fetch,
    share: &mut ByteShare,
) -> bool {
    let free_bytes = budget.free_bytes();
    let response_bytes_max = fetch.bytes_max.min(free_bytes / FREE_MEMORY_DIVISOR);
    let (mut bytes, mut discarded_count) = (0, 0);
    let mut is_complete = false;
    let delivery = match fetch.accepts_file_ranges && ops.is_zero_copy_enabled {
        true => Delivery::ZeroCopy,
        false => Delivery::Copy,
    };
    for partition_fetch in partition_fetches {
        let (Ok(id), false) = (partition_fetch.id, partition_fetch.is_redirected()) else {
            is_complete = true;
            continue;
        };
        let remaining_bytes = response_bytes_max.saturating_sub(bytes);
        let bytes_max = partition_fetch.position.bytes_max.min(remaining_bytes);
        // The first batch of a response is sent whatever its size, so that the consumer can make
        // progress.
        let is_first = bytes == 0;
        let has_capacity = is_first || (bytes_max > 0 && discarded_count < DISCARDED_READS_MAX);
        let query = immediate_query(&partition_fetch.position, bytes_max.max(1), fetch.isolation);
        let read_bytes = unless_stalled(ops, id, query.offset, async {
            if is_first {
                FetchedPartition::read_within_budget(ops, id, query, delivery, share).await
            } else if has_capacity {
                FetchedPartition::read(ops, id, query, delivery).await
            } else {
                FetchedPartition::offsets_only(ops, id)
            }
        });
        let result = read_bytes.await;
        partition_fetch.is_stalled = result.is_none();
        let result = result.unwrap_or_else(|| {
            share.shrink_to(bytes);
            FetchedPartition::offsets_only(ops, id)
        });
        let result = result.map_err(|error| error.kafka_error());
        let current_epoch = partition_fetch.position.current_leader_epoch;
        partition_fetch.result = match result {
            Err(KafkaError::OffsetOutOfRange) => {
                Err(out_of_range_error(ops, id, current_epoch, fetch))
            }
            result => result.and_then(|result| {
                check_epoch(current_epoch, result.bounds.leader_epoch).map(|()| result)
            }),
        };
        let Ok(result) = &mut partition_fetch.result else {
            // Release the memory of records that failed the epoch check. Otherwise fetches could
            // deadlock, each waiting for memory that another holds.
            share.shrink_to(bytes);
            is_complete = true;
            continue;
        };
        let read_bytes = result.bytes();
        if !is_first && (read_bytes > remaining_bytes || !share.grow(read_bytes)) {
            result.discard_records();
            discarded_count += usize::from(read_bytes > 0);
            is_complete = true;
        }
        bytes += result.bytes();
        is_complete |= result.has_more_records(fetch.isolation)
            || !has_capacity && result.is_visible(partition_fetch.position.offset, fetch.isolation);
    }
    is_complete || bytes >= fetch.bytes_min
}

/// The result of `read`, or `None` if it has to wait for the bucket or a stalled log directory. The response then carries no records
/// for this partition, so that those of the others are not held up. The abandoned read still fills the
/// cache for the next attempt.
async fn unless_stalled<T>(
    ops: &RecordOps,
    id: TopicIdPartition,
    offset: Offset,
    read_bytes: impl Future<Output = T>,
) -> Option<T> {
    // Created only if the read is not ready at once.
    let stalled = async { ops.replicas.read_stalled(id, offset).await };
    tokio::select! {
        biased;
        result = read_bytes => Some(result),
        () = stalled => None,
    }
}

/// Builds a read query that does not wait.
fn immediate_query(
    position: &ConsumerFetchPosition,
    bytes_max: usize,
    isolation: Isolation,
) -> ReadQuery {
    ReadQuery {
        offset: position.offset,
        bytes_max,
        bytes_min: 1,
        wait_ms: 0,
        isolation,
    }
}

/// Waits until a partition changes, and adds it to `changed`, or until the deadline passes.
///
/// A waiting fetch holds no memory. It discards its records, and reads them again together with
/// newer ones.
async fn wait_for_changes(
    ops: &RecordOps,
    topics: &mut Vec<(TopicRef, Vec<PartitionFetch>)>,
    share: ByteShare,
    watches: &mut Watches,
    changed: &mut PartitionSet,
    deadline: Instant,
) {
    let (mut had_records, mut until) = (false, deadline);
    for (topic, partitions) in topics {
        for partition in partitions.iter_mut().filter(|it| !it.is_unchanged) {
            if partition.is_stalled {
                until = deadline.min(Instant::now() + STALLED_PAUSE);
                continue;
            }
            partition.is_unchanged = !partition.discard_records();
            had_records |= !partition.is_unchanged;
            watches.watch(ops, topic, partition);
        }
    }
    drop(share);
    // After a timeout, the caller reads once more and responds.
    let _ = tokio::time::timeout_at(until, watches.wait(changed)).await;
    if had_records {
        tokio::time::sleep_until(deadline.min(Instant::now() + GATHER_PAUSE)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_of_the_broker_lowers_both_sizes_of_a_fetch() {
        let mut fetch = Fetch {
            fetcher: Fetcher::Consumer,
            accepts_followers: false,
            client_rack: None,
            wait: Duration::ZERO,
            bytes_min: 2_000,
            bytes_max: 3_000,
            isolation: Isolation::ReadUncommitted,
            session: SessionAction::Create,
            uses_topic_ids: false,
            accepts_file_ranges: false,
            topics: Vec::new(),
            forgotten: Vec::new(),
        };
        fetch.apply_limits(4_000);
        assert_eq!((fetch.bytes_min, fetch.bytes_max), (2_000, 3_000));
        fetch.apply_limits(1_024);
        assert_eq!((fetch.bytes_min, fetch.bytes_max), (1_024, 1_024));
    }
}
