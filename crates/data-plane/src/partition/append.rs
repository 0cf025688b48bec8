//! The leader's append path: writes all queued requests in one call, and acknowledges them when the
//! state machine allows.

use tokio::time::Instant;
use trimaran_commit_log::{AppendError, AppendInfo as Written};
use trimaran_records::{BatchProducer, RecordBatch, TimestampType};
use trimaran_replication::leader::{Action, Appended, Outcome, WaiterId};
use trimaran_types::replica::{AppendResponse, RequiredAcks};
use trimaran_types::{KafkaError, LeaderEpoch, MonotonicTime, Timestamp};

use super::error::{PartitionError, append_rejected};
use super::event::{AppendRequest, IsrResponded};
use super::owner::{Owner, PendingAck};
use super::role::Role;
use super::{AppendOrigin, Clock, VerificationGuard};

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

/// The producer of the first transactional batch in a request.
fn transactional_producer(request: &AppendRequest) -> Option<BatchProducer> {
    let mut headers = request.batches.iter().map(RecordBatch::header);
    let header = headers.find(|header| header.attributes.is_transactional())?;
    header.producer
}

impl Owner {
    /// Writes the requests that are not throttled; see [`Owner::append_now`].
    pub(super) fn append(&mut self, requests: Vec<AppendRequest>) {
        self.record_first_sequences(&requests);
        let requests = self.delay_appends(requests);
        self.append_now(requests);
    }

    /// Records the first sequences of transactional producers. This runs before any check, because any
    /// rejection of a first batch would let the second one overtake it.
    fn record_first_sequences(&mut self, requests: &[AppendRequest]) {
        if !matches!(self.role, Role::Leader(_)) {
            return;
        }
        for producer in requests.iter().filter_map(transactional_producer) {
            match self.log.producer(producer.id) {
                Some(_) => self.first_sequences.remove(producer.id),
                None => self.first_sequences.record(producer, self.now()),
            }
        }
    }

    /// Writes the requests' batches in order, and registers each request for acknowledgement.
    pub(super) fn append_now(&mut self, requests: Vec<AppendRequest>) {
        if requests.is_empty() {
            return;
        }
        let mut admitted = Vec::with_capacity(requests.len());
        for request in requests {
            match self.admit(&request) {
                Ok(epoch) => admitted.push((request, epoch)),
                Err(error) => self.reject(request, error, Outcome::NothingWritten),
            }
        }
        let Some((_, epoch)) = admitted.first() else {
            return;
        };
        let epoch = *epoch;
        let mut client_requests = Vec::with_capacity(admitted.len());
        for (request, _) in admitted {
            if request.origin.is_coordinator() {
                // Coordinator writes are validated differently and written separately, so that a
                // stale marker does not fail other requests.
                self.write(std::mem::take(&mut client_requests), epoch);
                self.write(vec![request], epoch);
            } else {
                client_requests.push(request);
            }
        }
        self.write(client_requests, epoch);
    }

    fn admit(&self, request: &AppendRequest) -> Result<LeaderEpoch, KafkaError> {
        let leader = match &self.role {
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
        // Check each request separately, so that one oversized batch does not fail the others.
        let bytes_max = self.settings.batch_bytes_max();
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

    /// Writes a group of client requests, or a single coordinator request.
    fn write(&mut self, requests: Vec<AppendRequest>, epoch: LeaderEpoch) {
        let Some(first) = requests.first() else {
            return;
        };
        let is_coordinator = first.origin.is_coordinator();
        if !self.ensure_epoch(epoch) {
            self.reject_all(
                requests,
                KafkaError::KafkaStorageError,
                Outcome::NothingWritten,
            );
            return;
        }
        let wall = Clock::wall();
        let mut requests = match is_coordinator {
            true => requests,
            false => self.reject_invalid_producers(requests, wall),
        };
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
        let appended = match is_coordinator {
            true => self.log.append_as_coordinator(batches, epoch, wall),
            false => self.log.append_as_leader(batches, epoch, wall),
        };
        let appended = match appended {
            Ok(appended) => appended,
            Err(error) => {
                self.append_failed(requests, &error);
                return;
            }
        };
        self.clear_out_of_space();
        self.record_write();
        self.await_acknowledgements(requests.into_iter().zip(sizes), &appended, epoch);
        self.publish();
        self.parked_fetches.wake_all();
        self.flush_if_due();
    }

    /// Registers each written request with the state machine, which decides when to acknowledge it.
    fn await_acknowledgements(
        &mut self,
        requests: impl Iterator<Item = (AppendRequest, RequestSize)>,
        written: &Written,
        epoch: LeaderEpoch,
    ) {
        let timestamp_type = self.log.config().timestamp_type;
        let now = self.now();
        let mut actions = Vec::new();
        let mut batches = written.batches.iter();
        for (request, size) in requests {
            let request_batches: Vec<_> = batches.by_ref().take(size.batches).collect();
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
            let (waiter, deadline) = self.register_waiter(request, response, now);
            if let Role::Leader(leader) = &mut self.role {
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

    /// Stores the request's reply until it is acknowledged. Returns its waiter id and, for
    /// `acks=all`, its deadline.
    fn register_waiter(
        &mut self,
        request: AppendRequest,
        response: AppendResponse,
        now: MonotonicTime,
    ) -> (WaiterId, Option<MonotonicTime>) {
        let waiter = WaiterId(self.next_waiter);
        self.next_waiter += 1;
        let remaining = request.deadline.saturating_duration_since(Instant::now());
        let remaining_ms = u64::try_from(remaining.as_millis()).unwrap_or(u64::MAX);
        let deadline = (request.acks == RequiredAcks::All).then(|| now.plus_ms(remaining_ms));
        let AppendRequest { reply, permits, .. } = request;
        let pending = PendingAck {
            reply,
            response,
            permits,
        };
        self.waiting.insert(waiter, pending);
        (waiter, deadline)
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
                partition = %self.name,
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
        let mut accepted = Vec::with_capacity(requests.len());
        for (request, rejection) in requests.into_iter().zip(errors) {
            match rejection {
                None => accepted.push(request),
                Some(cause) => {
                    tracing::debug!(partition = %self.name, %cause, "append rejected by the producer state check");
                    self.reject(request, cause.kafka_error(), Outcome::NothingWritten);
                }
            }
        }
        accepted
    }

    /// Rejects the requests that may not begin a transaction in this partition, and returns the others.
    fn reject_unverified(&self, requests: Vec<AppendRequest>) -> Vec<AppendRequest> {
        let mut accepted = Vec::with_capacity(requests.len());
        for request in requests {
            match self.check_transaction_start(&request) {
                Ok(()) => accepted.push(request),
                Err(error) => drop(request.reply.send(Err(error))),
            }
        }
        accepted
    }

    /// The first batch of a transaction needs its coordinator's verification: the transaction may have ended, and no
    /// marker would ever follow the batch (KIP-890).
    fn check_transaction_start(&self, request: &AppendRequest) -> Result<(), PartitionError> {
        let Some(producer) = transactional_producer(request) else {
            return Ok(());
        };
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
            let partition = self.name.clone();
            return Err(PartitionError::UnverifiedTransaction {
                partition,
                guard: mark,
            });
        }
        if producer_state.is_none() && self.first_sequences.overtakes(producer) {
            let error = KafkaError::OutOfOrderSequenceNumber;
            return Err(append_rejected(&self.name, error, Outcome::NothingWritten));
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
                    partition = %self.name,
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
            let partition = self.name.clone();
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

    pub(super) fn reject(&self, request: AppendRequest, error: KafkaError, outcome: Outcome) {
        let _ = request
            .reply
            .send(Err(append_rejected(&self.name, error, outcome)));
    }

    /// Executes the actions of the leader state machine.
    pub(super) fn execute_actions(&mut self, actions: Vec<Action>) {
        for action in actions {
            match action {
                Action::AdvanceHighWatermark { .. } => self.publish(),
                Action::Acknowledge { waiter, .. } => {
                    if let Some(pending) = self.waiting.remove(&waiter) {
                        // The send fails only if the caller has stopped waiting.
                        let _ = pending.reply.send(Ok(pending.response));
                        drop(pending.permits);
                    }
                }
                Action::Reject {
                    waiter,
                    error,
                    outcome,
                } => {
                    if let Some(pending) = self.waiting.remove(&waiter) {
                        let rejection = append_rejected(&self.name, error, outcome);
                        let _ = pending.reply.send(Err(rejection));
                        drop(pending.permits);
                    }
                }
                Action::ProposeIsr(proposal) => {
                    tracing::info!(
                        partition = %self.name,
                        change = ?proposal.change,
                        partition_epoch = %proposal.partition_epoch,
                        "proposing an ISR change"
                    );
                    self.broker.isr_changes.propose(self.id, proposal);
                }
            }
        }
    }

    /// Handles the controllers' response to an ISR proposal. A response for an earlier leader epoch
    /// is ignored.
    pub(super) fn on_isr_response(&mut self, event: IsrResponded) {
        let IsrResponded {
            leader_epoch,
            base_epoch,
            response,
        } = event;
        let now = self.now();
        let mut actions = Vec::new();
        if let Role::Leader(leader) = &mut self.role
            && leader.leader_epoch() == leader_epoch
        {
            tracing::info!(partition = %self.name, ?response, "ISR change response received");
            leader.on_isr_response(now, base_epoch, response, &mut actions);
        }
        self.execute_actions(actions);
        self.complete_deletions();
        self.parked_fetches.unsettle();
    }
}
