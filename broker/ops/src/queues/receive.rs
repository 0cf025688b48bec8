//! Leases records for a worker and reads them, waiting for the first one if necessary.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use trimaran_broker_cluster::response_body::reserve_response;
use trimaran_broker_coordinators::groups::queues::LeaseRequest;
use trimaran_coordinator::{Acknowledgement, Acquire, Disposition, GroupId, Holder, Lease};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::limits::{LONG_POLL_MS_MAX, READ_BYTES_MAX};
use trimaran_types::{TopicId, TopicIdPartition};

use super::leases::{Acknowledged, CorrectLeases};
use super::reading::{Corrections, LeasedBatches, ReadLimits};
use super::{Exchange, QueueOps, isolation};
use crate::fan_out::join_bounded;
use crate::{ByteShare, OpError, OpResult, RequestContext};

/// The most requests for the same partitions of a group that wait at the coordinator, from one broker.
/// The others wait on this broker, where they need no connection to the coordinator.
const LONG_POLLS_MAX: usize = 32;
/// The pause before another attempt, after one that leased records but could not read them.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// A worker's request for records.
#[derive(Debug, Clone)]
pub(super) struct Receive {
    /// The group.
    pub group: GroupId,
    /// The holder of the new leases.
    pub holder: Holder,
    /// The partitions, on whose topics the caller has Read.
    pub partitions: Vec<TopicIdPartition>,
    /// The most records to lease.
    pub records_max: u32,
    /// A soft limit on the stored size of the batches, in bytes.
    pub bytes_max: usize,
    /// How long to wait for the first record.
    pub wait: Duration,
    /// The duration of the leases in milliseconds, or `None` for the group's.
    pub lease_ms: Option<u32>,
    /// Whether the worker uses HTTP. Unless the group's settings differ, it then reads only committed records,
    /// and a partition that the group has never read starts at its first record.
    pub is_http: bool,
    /// Acknowledgements to apply first, in the same write as the new leases.
    pub acknowledgements: Vec<Acknowledgement>,
}

/// The response to a [`Receive`].
#[derive(Debug)]
pub(super) struct Received {
    /// The result of each acknowledgement.
    pub acknowledged: Acknowledged,
    /// The partitions that have leased records or an error.
    pub partitions: Vec<LeasedBatches>,
    /// The duration of the leases, in milliseconds.
    pub lease_ms: u32,
    /// The batches' share of the response budget.
    pub share: ByteShare,
}

/// Limits the long polls that this broker has at coordinators.
#[derive(Debug, Default)]
pub struct LongPollSlots(Mutex<BTreeMap<SlotKey, Weak<Semaphore>>>);

/// A group and its sorted partitions. All requests with the same key share the list.
type SlotKey = (GroupId, Arc<[TopicIdPartition]>);

/// A request's access to the slots for its partitions. The last one removes their entry.
#[derive(Debug)]
struct SlotUser<'a> {
    all: &'a LongPollSlots,
    key: SlotKey,
    slots: Arc<Semaphore>,
}

impl LongPollSlots {
    /// Returns the slots for a request, and moves its partitions into their key.
    fn for_request(&self, request: &mut Receive) -> SlotUser<'_> {
        request.partitions.sort_unstable();
        let key = (
            request.group.clone(),
            std::mem::take(&mut request.partitions).into(),
        );
        let mut all = self.0.lock();
        let existing = all.get_key_value(&key);
        let existing = existing.and_then(|(key, slots)| Some((key.clone(), slots.upgrade()?)));
        let (key, slots) = existing.unwrap_or_else(|| {
            let slots = Arc::new(Semaphore::new(LONG_POLLS_MAX));
            all.insert(key.clone(), Arc::downgrade(&slots));
            (key, slots)
        });
        SlotUser {
            all: self,
            key,
            slots,
        }
    }
}

impl Drop for SlotUser<'_> {
    fn drop(&mut self) {
        let mut all = self.all.0.lock();
        // The reference is released under the lock, so that exactly one user finds none left.
        self.slots = Arc::new(Semaphore::new(0));
        if all.get(&self.key).is_some_and(|it| it.strong_count() == 0) {
            all.remove(&self.key);
        }
    }
}

impl QueueOps {
    /// Applies the request's acknowledgements, and leases and reads records. It needs Read on the group.
    ///
    /// # Errors
    /// Fails if the caller lacks a permission or the coordinator is unavailable. Once acknowledgements
    /// are applied, a later error only ends the wait, so that the caller learns their results.
    pub(super) async fn receive_batches(
        &self,
        context: &RequestContext,
        mut request: Receive,
    ) -> OpResult<Received> {
        self.require_queues()?;
        let settings = self.share_settings(&request.group);
        let mut received = Received {
            acknowledged: Vec::new(),
            partitions: Vec::new(),
            lease_ms: request.lease_ms.unwrap_or(settings.lease_ms),
            share: self.memory.for_responses(&context.principal).share(),
        };
        let result = self
            .receive_into(&mut received, context, &mut request)
            .await;
        match result {
            Err(error) if received.acknowledged.is_empty() => Err(error),
            _ => Ok(received),
        }
    }

    async fn receive_into(
        &self,
        received: &mut Received,
        context: &RequestContext,
        request: &mut Receive,
    ) -> OpResult<()> {
        let deadline = Instant::now() + request.wait.min(Duration::from_millis(LONG_POLL_MS_MAX));
        let user = self.long_polls.for_request(request);
        // Acknowledgements never wait, because a failover during the wait would repeat them.
        let may_wait = request.acknowledgements.is_empty();
        let mut slot = user.slots.try_acquire().ok().filter(|_| may_wait);
        loop {
            let has_waited = slot.is_some();
            let wait_until = if has_waited { deadline } else { Instant::now() };
            let leases = self.request_leases(received, context, request, &user.key.1, wait_until);
            let leases = Box::pin(leases).await?;
            drop(slot);
            let has_leases = !leases.is_empty();
            let reading = self.read_for_worker(received, context, request, leases);
            let has_progress = Box::pin(reading).await?;
            if !received.partitions.is_empty() {
                return Ok(());
            }
            // Offsets without records were skipped, so even a request that does not wait tries again.
            if has_progress && Instant::now() < context.deadline {
                slot = None;
                continue;
            }
            let next_slot = async {
                if has_leases || has_waited {
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                user.slots.acquire().await.ok()
            };
            if Instant::now() >= deadline {
                return Ok(());
            }
            let next_slot = tokio::time::timeout_at(deadline, next_slot);
            match context.connection.while_open(next_slot).await {
                Some(Ok(Some(next))) => slot = Some(next),
                _ => return Ok(()),
            }
        }
    }

    /// Makes one call to the coordinator. The first one carries the acknowledgements.
    async fn request_leases(
        &self,
        received: &mut Received,
        context: &RequestContext,
        request: &mut Receive,
        partitions: &[TopicIdPartition],
        wait_until: Instant,
    ) -> OpResult<Vec<Lease>> {
        let wait = wait_until.saturating_duration_since(Instant::now());
        let exchange = Exchange {
            group: request.group.clone(),
            acknowledgements: std::mem::take(&mut request.acknowledgements),
            leases: Some(LeaseRequest {
                acquire: Acquire {
                    holder: request.holder,
                    partitions: partitions.to_vec(),
                    records_max: request.records_max,
                    lease_ms: received.lease_ms,
                },
                wait_ms: u32::try_from(wait.as_micros().div_ceil(1_000)).unwrap_or(u32::MAX),
                starts_at_earliest: request.is_http,
            }),
        };
        let call = self.forwarder.run_at_coordinator(self, context, &exchange);
        let (acknowledged, leases) = match wait.is_zero() {
            true => call.await?,
            false => (context.connection.while_open(call).await)
                .unwrap_or_else(|| Ok(Default::default()))?,
        };
        received.acknowledged.extend(acknowledged);
        Ok(leases)
    }

    /// Reads the leased records into `received`, and reports the other leased offsets to the coordinator.
    /// Returns whether it skipped offsets that have no records.
    async fn read_for_worker(
        &self,
        received: &mut Received,
        context: &RequestContext,
        request: &Receive,
        leases: Vec<Lease>,
    ) -> OpResult<bool> {
        let by_partition: Vec<_> = leases.chunk_by(|a, b| a.partition == b.partition).collect();
        let bytes_max = request.bytes_max.min(READ_BYTES_MAX) / by_partition.len().max(1);
        let limits = ReadLimits {
            isolation: isolation(&self.share_settings(&request.group), request.is_http),
            bytes_max: bytes_max.max(1),
            // Unread records must be returned before their leases expire, or the delivery would count.
            timeout: Duration::from_millis((received.lease_ms / 2).into()),
        };
        let reads = by_partition.into_iter().filter_map(|leases| {
            Some(self.read_leases(leases.first()?.partition, leases.to_vec(), limits))
        });
        let mut partitions = join_bounded(reads).await;
        let topics = partitions.iter().map(|it| it.partition.topic_id);
        let admitted = self
            .recheck_read(context, &request.group, topics)
            .and_then(|()| {
                let bytes = partitions.iter().map(LeasedBatches::bytes).sum();
                reserve_response(&self.memory.for_responses(&context.principal), bytes)
                    .map_err(OpError::relayed)
            });
        let (mut corrections, mut has_progress) = (Vec::new(), false);
        for read in &mut partitions {
            has_progress |= read
                .corrections
                .iter()
                .any(|(_, it)| *it != Disposition::Unsent);
            corrections.push((read.partition, std::mem::take(&mut read.corrections)));
            if admitted.is_err() {
                corrections.push(read.all_unsent());
            }
        }
        self.send_corrections(&request.group, request.holder, corrections)
            .await;
        received.share = admitted?;
        let is_reported = |error: &OpError| {
            !error.is_retriable || error.reason.is_some() || error.is_storage_failure()
        };
        partitions.retain(|it| !it.leases.is_empty() || it.error.as_ref().is_some_and(is_reported));
        received.partitions = partitions;
        Ok(has_progress)
    }

    /// Fails if the caller has lost Read on the group or on one of `topics` during the wait.
    fn recheck_read(
        &self,
        context: &RequestContext,
        group: &GroupId,
        topics: impl Iterator<Item = TopicId>,
    ) -> OpResult<()> {
        self.authorizer.reject_if_denied(
            context,
            Operation::Read,
            Resource::group(group.as_str()),
        )?;
        let image = self.metadata.image();
        topics
            .filter_map(|id| image.topics.get(id))
            .try_for_each(|topic| {
                self.authorizer.reject_if_denied(
                    context,
                    Operation::Read,
                    Resource::topic(topic.name.as_str()),
                )
            })
    }

    /// Sends corrections to the coordinator. If that fails, their leases expire.
    pub(super) async fn send_corrections(
        &self,
        group: &GroupId,
        holder: Holder,
        corrections: Vec<Corrections>,
    ) {
        let corrections = corrections
            .into_iter()
            .filter(|(_, ranges)| !ranges.is_empty());
        let corrections = corrections.map(|(partition, ranges)| Acknowledgement {
            partition,
            holder,
            ranges,
            ignores_finished_prefix: true,
            is_repeatable: false,
        });
        let corrections: Vec<_> = corrections.collect();
        if corrections.is_empty() {
            return;
        }
        let context = RequestContext::internal(self.request_timeout);
        let operation = CorrectLeases(Exchange {
            group: group.clone(),
            acknowledgements: corrections,
            leases: None,
        });
        if let Err(error) = Box::pin(
            self.forwarder
                .run_at_coordinator(self, &context, &operation),
        )
        .await
        {
            tracing::debug!(%group, %error, "cannot return unsent records; their leases will expire");
        }
    }
}
