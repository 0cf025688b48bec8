//! The leader's append path: writes all queued requests in one call, and acknowledges them when the
//! state machine allows.

use std::sync::Arc;

use tokio::sync::oneshot;
use tokio::time::Instant;
use trimaran_commit_log::{AppendError, AppendInfo as Written, Sequence};
use trimaran_metadata::record::DeferredMarker;
use trimaran_records::{BatchProducer, EndMarker, RecordBatch, TimestampType, TransactionEnd};
use trimaran_replication::leader::{Appended, Outcome};
use trimaran_types::replica::{AppendResponse, RequiredAcks};
use trimaran_types::{KafkaError, LeaderEpoch, Timestamp};

use super::Owner;
use crate::partition::append_request::{AppendOrigin, VerificationGuard};
use crate::partition::error::{PartitionError, append_rejected};
use crate::partition::mailbox::AppendRequest;
use crate::partition::role::Role;

/// The number of batches and bytes in a request.
#[derive(Debug, Clone, Copy)]
struct RequestSize {
    batches: usize,
    bytes: u64,
}

impl RequestSize {
    fn from_request(request: &AppendRequest) -> Self {
        let (batches, bytes) = (request.batches.len(), request.bytes());
        Self { batches, bytes }
    }
}

/// The producer of the first transactional batch in a client's request.
fn transactional_producer(request: &AppendRequest) -> Option<BatchProducer> {
    let batches = request
        .batches
        .iter()
        .filter(|_| request.origin.is_client());
    let mut headers = batches.map(RecordBatch::header);
    let header = headers.find(|header| header.attributes.is_transactional())?;
    header.producer
}

impl Owner {
    /// Writes the requests that are not throttled; see [`Owner::append_now`].
    pub(super) fn append(&mut self, requests: Vec<AppendRequest>) {
        self.record_first_sequences(&requests);
        let requests = match self.replication.role() {
            Role::Leader(leader) => {
                let is_disk_behind = self.flushes.throttles_appends(&self.log);
                self.delayed
                    .delay(requests, leader, self.context.now(), is_disk_behind)
            }
            _ => requests,
        };
        self.append_now(requests);
    }

    /// Records the first sequences of transactional producers. This runs before any check, because any
    /// rejection of a first batch would let the second one overtake it.
    fn record_first_sequences(&mut self, requests: &[AppendRequest]) {
        if !matches!(self.replication.role(), Role::Leader(_)) {
            return;
        }
        for producer in requests.iter().filter_map(transactional_producer) {
            self.appends
                .record_first_sequence(producer, &self.log, &self.context.broker.clock);
        }
    }

    /// Writes the requests' batches in order, and registers each request for acknowledgement.
    fn append_now(&mut self, requests: Vec<AppendRequest>) {
        if requests.is_empty() {
            return;
        }
        if !self.write_deferred_markers() {
            return self.reject_all(
                requests,
                KafkaError::KafkaStorageError,
                Outcome::NothingWritten,
            );
        }
        let mut epoch = None;
        let admit = |request: AppendRequest| match self.admit(&request) {
            Ok(current) => {
                epoch = Some(current);
                Some(request)
            }
            Err(error) => {
                self.reject(request, error, Outcome::NothingWritten);
                None
            }
        };
        let screened = (requests.into_iter())
            .filter_map(|it| self.screen_for_mirror(it))
            .filter_map(|it| self.screen_for_kept_records(it));
        let admitted: Vec<_> = screened.filter_map(admit).collect();
        let Some(epoch) = epoch else {
            return;
        };
        let shares_a_write = |it: &AppendRequest| {
            it.origin.is_client() && !matches!(it.origin, AppendOrigin::ConditionalClient(_))
        };
        if admitted.iter().all(shares_a_write) {
            return self.write(admitted, epoch);
        }
        let mut client_requests = Vec::new();
        for request in admitted {
            if matches!(request.origin, AppendOrigin::ConditionalClient(_)) {
                // The condition must count the earlier requests, so they are written first.
                self.write(std::mem::take(&mut client_requests), epoch);
                self.write(vec![request], epoch);
            } else if !request.origin.is_client() {
                // Other writes are validated differently and written separately, so that a
                // stale marker does not fail other requests.
                self.write(std::mem::take(&mut client_requests), epoch);
                if self.is_marker_of_earlier_transaction(&request) {
                    let error = KafkaError::InvalidProducerEpoch;
                    self.reject(request, error, Outcome::NothingWritten);
                } else {
                    self.write(vec![request], epoch);
                }
            } else {
                client_requests.push(request);
            }
        }
        self.write(client_requests, epoch);
    }

    /// Rejects an append while this leader lacks committed records, and returns any other. The bucket may still
    /// supply those records.
    fn screen_for_kept_records(&self, request: AppendRequest) -> Option<AppendRequest> {
        let leads = matches!(self.replication.role(), Role::Leader(_));
        if !leads
            || !self.lacks_committed_records
            || matches!(request.origin, AppendOrigin::Restore(_))
        {
            return Some(request);
        }
        let partition = Arc::clone(&self.context.name);
        let _ = request
            .reply
            .send(Err(PartitionError::LacksCommittedRecords { partition }));
        None
    }

    /// Ends the transactions whose markers the metadata holds. Returns `false` if a
    /// write has failed. No other append may then follow, because a producer's next transaction
    /// would merge with its open one.
    pub(super) fn write_deferred_markers(&mut self) -> bool {
        let Role::Leader(leader) = self.replication.role() else {
            return true;
        };
        let epoch = leader.leader_epoch();
        while let Some(deferred) = self.deferred_markers.first().copied() {
            if self.needs_marker(&deferred) {
                let end = if deferred.is_commit {
                    TransactionEnd::Commit
                } else {
                    TransactionEnd::Abort
                };
                let marker = EndMarker {
                    end,
                    coordinator_epoch: deferred.coordinator_epoch,
                    timestamp: self.context.wall_time(),
                };
                let (budget, now) = (&self.context.broker.append_budget, Instant::now());
                let request = AppendRequest {
                    origin: AppendOrigin::Coordinator(None),
                    batches: vec![marker.to_batch(deferred.producer_id, deferred.producer_epoch)],
                    acks: RequiredAcks::Leader,
                    queued_at: now,
                    deadline: now,
                    reply: oneshot::channel().0,
                    permits: [budget.share(), budget.share()],
                };
                self.write(vec![request], epoch);
                if self.needs_marker(&deferred) {
                    return false;
                }
            }
            self.deferred_markers.remove(0);
        }
        true
    }

    /// Returns whether the producer has an open transaction from before the marker was stored, and the
    /// marker is not fenced.
    fn needs_marker(&self, marker: &DeferredMarker) -> bool {
        self.log
            .producer(marker.producer_id)
            .is_some_and(|producer| {
                let is_earlier =
                    |start| self.log.epochs().epoch_at(start) <= Some(marker.leader_epoch);
                producer.transaction_start.is_some_and(is_earlier)
                    && producer.epoch <= marker.producer_epoch
                    && producer.coordinator_epoch <= Some(marker.coordinator_epoch)
            })
    }

    /// Returns whether `request` is a delayed copy of a marker, which would end the next transaction.
    fn is_marker_of_earlier_transaction(&self, request: &AppendRequest) -> bool {
        let is_coordinator = matches!(request.origin, AppendOrigin::Coordinator(_));
        let bumped =
            (request.batches.iter()).filter(|it| is_coordinator && EndMarker::is_bumped(it));
        bumped.filter_map(|it| it.header().producer).any(|marker| {
            let state = self.log.producer(marker.id);
            state.is_some_and(|it| it.epoch == marker.epoch && it.transaction_start.is_some())
        })
    }

    fn admit(&self, request: &AppendRequest) -> Result<LeaderEpoch, KafkaError> {
        let leader = match self.replication.role() {
            Role::Leader(leader) => leader,
            Role::Failed => return Err(KafkaError::KafkaStorageError),
            Role::Idle(_) | Role::Follower(_) => return Err(KafkaError::NotLeaderOrFollower),
        };
        if Instant::now() >= request.deadline {
            return Err(KafkaError::RequestTimedOut);
        }
        if let AppendOrigin::Coordinator(Some(epoch)) = request.origin
            && epoch != leader.leader_epoch()
        {
            return Err(KafkaError::NotLeaderOrFollower);
        }
        if self.awaits_remote_records() && !matches!(request.origin, AppendOrigin::Restore(_)) {
            return Err(KafkaError::NotLeaderOrFollower);
        }
        // Check each request separately, so that one oversized batch does not fail the others.
        let bytes_max = match request.origin {
            AppendOrigin::Mirror {
                leader_epoch,
                phase,
            } => {
                if leader_epoch != leader.leader_epoch() || Some(phase) != self.settings.mirror {
                    return Err(KafkaError::NotLeaderOrFollower);
                }
                usize::MAX
            }
            AppendOrigin::Restore(epoch) if epoch == leader.leader_epoch() => usize::MAX,
            AppendOrigin::Restore(_) => return Err(KafkaError::NotLeaderOrFollower),
            _ => self.settings.batch_bytes_max(),
        };
        if request
            .batches
            .iter()
            .any(|batch| batch.bytes().len() > bytes_max)
        {
            return Err(KafkaError::MessageTooLarge);
        }
        leader.admit(request.acks == RequiredAcks::All)?;
        Ok(leader.leader_epoch())
    }

    /// Writes a group of client requests, or a single request that is conditional or has another origin.
    fn write(&mut self, requests: Vec<AppendRequest>, epoch: LeaderEpoch) {
        let Some(first) = requests.first() else {
            return;
        };
        let origin = first.origin;
        if !self.ensure_epoch(epoch) {
            self.reject_all(
                requests,
                KafkaError::KafkaStorageError,
                Outcome::NothingWritten,
            );
            return;
        }
        let wall = self.context.wall_time();
        let mut requests = match origin.is_client() {
            true => self.reject_invalid_producers(requests, wall),
            false => requests,
        };
        self.reject_unmet_conditions(&mut requests, epoch);
        if requests.is_empty() {
            return;
        }
        // Record the sizes before the batches are moved into the log.
        let sizes: Vec<RequestSize> = requests.iter().map(RequestSize::from_request).collect();
        // A duplicate needs no disk space and must not be reported as unwritten, so skip the check
        // if there may be one.
        let mut batches = requests.iter().flat_map(|request| &request.batches);
        let may_be_duplicate = batches.any(|batch| batch.header().producer.is_some());
        if !may_be_duplicate && !self.may_have_space(sizes.iter().map(|size| size.bytes).sum()) {
            self.reject_out_of_space(requests);
            return;
        }
        let batches: Vec<RecordBatch> = requests
            .iter_mut()
            .flat_map(|request| std::mem::take(&mut request.batches))
            .collect();
        let previous_end = self.log.log_end();
        let appended = match origin {
            AppendOrigin::Coordinator(_) => self.log.append_as_coordinator(batches, epoch, wall),
            AppendOrigin::Mirror { .. } | AppendOrigin::Restore(_) => {
                self.log.append_as_mirror(&batches, epoch, wall)
            }
            AppendOrigin::Client
            | AppendOrigin::VerifiedClient(_)
            | AppendOrigin::CoordinatedClient
            | AppendOrigin::ConditionalClient(_) => self.log.append_as_leader(batches, epoch, wall),
        };
        let appended = match appended {
            Ok(appended) => appended,
            Err(error) => {
                self.append_failed(requests, &error);
                return;
            }
        };
        self.clear_out_of_space();
        self.appends.record_write(
            &self.context.broker.written,
            self.context.id,
            self.context.now(),
        );
        // Publish first: a client that gets its response with `acks=1` may at once read from the new
        // log end on another thread.
        self.publish();
        self.await_acknowledgements(requests.into_iter().zip(sizes), &appended, epoch);
        let parked = self.status.parked_fetches();
        match &appended.written {
            Some(batches) => parked.push(epoch, previous_end..appended.end, batches),
            None => parked.wake_all(),
        }
        self.flush_if_due();
    }

    /// Rejects a conditional request unless the log ends at its offset, counting unreplicated records. The retry
    /// of a stored request passes, and the log then reports it as a duplicate.
    fn reject_unmet_conditions(
        &self,
        requests: &mut Vec<AppendRequest>,
        leader_epoch: LeaderEpoch,
    ) {
        let Some(AppendOrigin::ConditionalClient(expected)) =
            requests.first().map(|request| request.origin)
        else {
            return;
        };
        let end = self.log.log_end();
        let holds = expected.offset == end
            && expected
                .leader_epoch
                .is_none_or(|epoch| epoch == leader_epoch);
        let is_unmet = |request: &mut AppendRequest| {
            !holds && !request.batches.iter().all(|batch| self.is_stored(batch))
        };
        for request in requests.extract_if(.., is_unmet) {
            let partition = self.context.name.clone();
            let _ = request.reply.send(Err(PartitionError::UnexpectedEnd {
                partition,
                expected: expected.offset,
                end,
                leader_epoch,
            }));
        }
    }

    /// Returns whether a batch that has passed the producer state checks repeats its producer's last one.
    fn is_stored(&self, batch: &RecordBatch) -> bool {
        let header = batch.header();
        header.producer.is_some_and(|producer| {
            let last = Sequence(producer.base_sequence).plus(header.last_offset_delta);
            self.log
                .producer(producer.id)
                .is_some_and(|state| state.last_sequence == last)
        })
    }

    /// Registers each written request with the state machine, which decides when to acknowledge it.
    fn await_acknowledgements(
        &mut self,
        requests: impl Iterator<Item = (AppendRequest, RequestSize)>,
        written: &Written,
        epoch: LeaderEpoch,
    ) {
        let timestamp_type = self.log.config().timestamp_type;
        let now = self.context.now();
        let mut actions = Vec::new();
        let mut batches = &written.batches[..];
        for (request, size) in requests {
            let request_batches = batches.split_off(..size.batches).unwrap_or_default();
            let Some(first) = request_batches.first() else {
                continue;
            };
            // The last batch may be a duplicate with a lower offset than the others.
            let last = request_batches
                .iter()
                .map(|batch| batch.last)
                .max()
                .unwrap_or(first.last);
            let response = AppendResponse {
                base_offset: Some(first.base),
                log_append_time: match timestamp_type {
                    TimestampType::CreateTime => None,
                    TimestampType::LogAppendTime => Some(first.max_timestamp),
                },
                leader_epoch: epoch,
                is_duplicate: request_batches.iter().all(|batch| batch.is_duplicate),
            };
            let (waiter, deadline) = self.appends.register(request, response, last.next(), now);
            if let Role::Leader(leader) = self.replication.role_mut() {
                let appended = Appended {
                    waiter,
                    deadline,
                    base_offset: first.base,
                    end: last.next(),
                    bytes: size.bytes,
                };
                leader.on_append(now, appended, &mut actions);
            }
        }
        self.execute_actions(actions);
    }

    /// Starts `epoch` in the log if necessary, and returns whether the log is now in that epoch.
    fn ensure_epoch(&mut self, epoch: LeaderEpoch) -> bool {
        if self.log.latest_epoch() == Some(epoch) {
            return true;
        }
        let log_end = self.log.log_end();
        let result = self.log.assign_epoch(epoch, log_end);
        if let Err(error) = &result {
            tracing::error!(
                partition = %self.context.name,
                %error,
                "cannot start leading: the log rejects the leader epoch"
            );
        }
        result.is_ok()
    }

    /// Rejects each request that fails the producer state checks, and returns the others.
    fn reject_invalid_producers(
        &mut self,
        requests: Vec<AppendRequest>,
        now: Timestamp,
    ) -> Vec<AppendRequest> {
        let requests = self.reject_unverified(requests);
        let groups: Vec<&[RecordBatch]> =
            requests.iter().map(|request| &*request.batches).collect();
        let errors = self.log.validate_producer_batches(&groups, now);
        let mut errors = errors.into_iter();
        let unless_rejected = |request: AppendRequest| {
            let Some(cause) = errors.next().flatten() else {
                return Some(request);
            };
            tracing::debug!(partition = %self.context.name, %cause, "append rejected by the producer state check");
            let Some(stored_records) = cause.stored_records() else {
                self.reject(request, cause.kafka_error(), Outcome::NothingWritten);
                return None;
            };
            let _ = request.reply.send(Err(PartitionError::KeyInUse {
                partition: self.context.name.clone(),
                stored_records,
            }));
            None
        };
        requests.into_iter().filter_map(unless_rejected).collect()
    }

    /// Rejects the requests that may not begin a transaction in this partition, and returns the others.
    fn reject_unverified(&self, requests: Vec<AppendRequest>) -> Vec<AppendRequest> {
        let unless_rejected = |request: AppendRequest| {
            let Err(error) = self.check_transaction_start(&request) else {
                return Some(request);
            };
            let _ = request.reply.send(Err(error));
            None
        };
        requests.into_iter().filter_map(unless_rejected).collect()
    }

    /// The first batch of a transaction needs its coordinator's verification: the transaction may have ended, and no
    /// marker would ever follow the batch (KIP-890).
    fn check_transaction_start(&self, request: &AppendRequest) -> Result<(), PartitionError> {
        let Some(producer) = transactional_producer(request) else {
            return Ok(());
        };
        if request.origin == AppendOrigin::CoordinatedClient {
            return Ok(());
        }
        let producer_state = self.log.producer(producer.id);
        if let Some(producer_state) = &producer_state {
            let is_open = producer_state.transaction_start.is_some()
                && producer_state.epoch == producer.epoch;
            // The log itself rejects an old epoch.
            if is_open || producer.epoch < producer_state.epoch {
                return Ok(());
            }
        }
        let mark = VerificationGuard::from_producer(producer_state.as_ref());
        if request.origin != AppendOrigin::VerifiedClient(mark) {
            let partition = self.context.name.clone();
            return Err(PartitionError::UnverifiedTransaction {
                partition,
                guard: mark,
            });
        }
        if producer_state.is_none() && self.appends.overtakes_first_sequence(producer) {
            let error = KafkaError::OutOfOrderSequenceNumber;
            return Err(append_rejected(
                &self.context.name,
                error,
                Outcome::NothingWritten,
            ));
        }
        Ok(())
    }

    /// Rejects the requests of a failed write.
    fn append_failed(&mut self, requests: Vec<AppendRequest>, error: &AppendError) {
        let kafka_error = match error {
            AppendError::DirFailed(_) => {
                // Part of the write may have reached the file, where recovery may find it.
                self.fail(&error.to_string());
                self.reject_all(requests, KafkaError::KafkaStorageError, Outcome::Unknown);
                return;
            }
            AppendError::NoSpace { .. } => {
                self.on_no_space(error);
                self.reject_out_of_space(requests);
                return;
            }
            AppendError::WrongEpoch { .. } => {
                tracing::error!(
                    partition = %self.context.name,
                    %error,
                    "the log rejects an append in this leader epoch"
                );
                KafkaError::KafkaStorageError
            }
            AppendError::BatchTooLarge { .. } => KafkaError::MessageTooLarge,
            AppendError::Invalid { .. } => KafkaError::CorruptMessage,
            AppendError::Producer { cause, .. } => cause.kafka_error(),
        };
        self.reject_all(requests, kafka_error, Outcome::NothingWritten);
    }

    fn reject_out_of_space(&self, requests: Vec<AppendRequest>) {
        for request in requests {
            let partition = self.context.name.clone();
            let _ = request
                .reply
                .send(Err(PartitionError::NoSpace { partition }));
        }
    }

    fn reject_all(&self, requests: Vec<AppendRequest>, error: KafkaError, outcome: Outcome) {
        for request in requests {
            self.reject(request, error, outcome);
        }
    }

    fn reject(&self, request: AppendRequest, error: KafkaError, outcome: Outcome) {
        let _ = request
            .reply
            .send(Err(append_rejected(&self.context.name, error, outcome)));
    }

    /// Writes the appends that are ready and rejects those that timed out. Cheap if none is
    /// delayed.
    pub(super) fn release_delayed(&mut self) {
        self.release_for_replicas();
        self.release_for_disk();
        while self.delayed.is_throttling() {
            let Role::Leader(leader) = self.replication.role() else {
                self.delayed
                    .reject_all(&self.context.name, self.replication.role());
                return;
            };
            let ready = self.delayed.take_unthrottled(leader, self.context.now());
            if ready.is_empty() {
                break;
            }
            // If these are rejected, the next iteration can release more.
            self.append_now(ready);
        }
        self.delayed.expire_throttled(&self.context.name);
    }

    /// Writes the appends that waited for a new partition's replicas, once the ISR is ready.
    fn release_for_replicas(&mut self) {
        if !self.delayed.waits_for_replicas() {
            return;
        }
        let Role::Leader(leader) = self.replication.role() else {
            self.delayed.set_awaits_replicas(false);
            self.delayed
                .reject_all(&self.context.name, self.replication.role());
            return;
        };
        if self.delayed.are_replicas_ready(leader) {
            self.end_creation_grace();
            let ready = self.delayed.take_waiting_for_replicas();
            self.append_now(ready);
        }
        self.delayed.expire_waiting_for_replicas(&self.context.name);
    }

    /// Resubmits the appends that waited for a flush, in order.
    fn release_for_disk(&mut self) {
        if !self.delayed.waits_for_disk() {
            return;
        }
        if !matches!(self.replication.role(), Role::Leader(_)) {
            self.delayed
                .reject_all(&self.context.name, self.replication.role());
        } else if !self.flushes.throttles_appends(&self.log) {
            let ready = self.delayed.take_waiting_for_disk();
            self.append(ready);
        }
        self.delayed.expire_waiting_for_disk(&self.context.name);
    }
}
