//! Clients' appends: all that wait in one write, and their acknowledgement when the core says so.

use tokio::time::Instant;
use trimaran_commit_log::{AppendError, Appended as Written};
use trimaran_records::{BatchProducer, RecordBatch, TimestampType};
use trimaran_replication::leader::{Action, Appended, Outcome, WaiterId};
use trimaran_types::replica::{AppendResponse, RequiredAcks};
use trimaran_types::{KafkaError, LeaderEpoch, MonotonicTime, Timestamp};

use super::error::{PartitionError, append_refused};
use super::event::{AppendRequest, IsrAnswered};
use super::owner::{Owner, Waiting};
use super::role::Role;
use super::{Author, Clock, ProducerMark};

/// What a request brings.
#[derive(Debug, Clone, Copy)]
struct Size {
    batches: usize,
    bytes: u64,
}

impl Size {
    fn of(request: &AppendRequest) -> Self {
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
    /// Writes what need not be held back; see [`Owner::append_now`].
    pub(super) fn append(&mut self, requests: Vec<AppendRequest>) {
        self.record_first_sequences(&requests);
        let requests = self.hold_back(requests);
        self.append_now(requests);
    }

    /// Runs before any check, because every reason to reject a first batch lets the second one overtake it.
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

    /// Writes the requests' batches behind each other and begins to wait for what they asked for.
    pub(super) fn append_now(&mut self, requests: Vec<AppendRequest>) {
        if requests.is_empty() {
            return;
        }
        let mut admitted = Vec::with_capacity(requests.len());
        for request in requests {
            match self.admit(&request) {
                Ok(epoch) => admitted.push((request, epoch)),
                Err(error) => self.refuse(request, error, Outcome::NothingWritten),
            }
        }
        let Some((_, epoch)) = admitted.first() else {
            return;
        };
        let epoch = *epoch;
        let mut of_clients = Vec::with_capacity(admitted.len());
        for (request, _) in admitted {
            if request.author.is_coordinator() {
                // Judged by other rules, and alone: a marker that comes late must not refuse its neighbours.
                self.write(std::mem::take(&mut of_clients), epoch);
                self.write(vec![request], epoch);
            } else {
                of_clients.push(request);
            }
        }
        self.write(of_clients, epoch);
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
        if let Author::Coordinator(Some(epoch)) = request.author
            && epoch != leader.leader_epoch()
        {
            return Err(KafkaError::NotLeaderOrFollower);
        }
        // Each request by itself: one batch that is too large must not refuse its neighbours.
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

    /// Writes requests of clients, or one of a coordinator.
    fn write(&mut self, requests: Vec<AppendRequest>, epoch: LeaderEpoch) {
        let Some(first) = requests.first() else {
            return;
        };
        let is_coordinator = first.author.is_coordinator();
        if !self.begin_epoch(epoch) {
            self.refuse_all(
                requests,
                KafkaError::KafkaStorageError,
                Outcome::NothingWritten,
            );
            return;
        }
        let wall = Clock::wall();
        let mut requests = match is_coordinator {
            true => requests,
            false => self.refuse_for_producers(requests, wall),
        };
        if requests.is_empty() {
            return;
        }
        // What each request adds is remembered before the log takes the batches.
        let sizes: Vec<Size> = requests.iter().map(Size::of).collect();
        // What a producer repeats needs no free space, and must not hear that it was not written.
        let mut batches = requests.iter().flat_map(|request| &request.batches);
        let may_repeat = batches.any(|batch| batch.header().producer.is_some());
        if !may_repeat && !self.may_have_space(sizes.iter().map(|size| size.bytes).sum()) {
            self.refuse_for_space(requests);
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
        self.found_space();
        self.note_write();
        self.await_acknowledgements(requests.into_iter().zip(sizes), &appended, epoch);
        self.publish();
        self.parked_fetches.wake_all();
        self.flush_if_due();
    }

    /// Lets each request, with the size that it had, wait for what it asked for.
    fn await_acknowledgements(
        &mut self,
        requests: impl Iterator<Item = (AppendRequest, Size)>,
        written: &Written,
        epoch: LeaderEpoch,
    ) {
        let timestamp_type = self.log.config().timestamp_type;
        let now = self.now();
        let mut actions = Vec::new();
        let mut batches = written.batches.iter();
        for (request, size) in requests {
            let own: Vec<_> = batches.by_ref().take(size.batches).collect();
            let Some(first) = own.first() else { continue };
            // The last batch may be a repetition of one that lies before the others.
            let last = own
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
                is_repetition: own.iter().all(|batch| batch.is_duplicate),
            };
            let (waiter, deadline) = self.begin_to_wait(request, response, now);
            if let Role::Leader(leader) = &mut self.role {
                let appended = Appended {
                    waiter,
                    deadline,
                    base_offset: first.base,
                    end: last.next(),
                    bytes: size.bytes,
                };
                leader.appended(now, appended, &mut actions);
            }
        }
        self.carry_out(actions);
    }

    /// Keeps who asked until the records are acknowledged; until when, if that is to be waited for.
    fn begin_to_wait(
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
        let waiting = Waiting {
            reply,
            response,
            permits,
        };
        self.waiting.insert(waiter, waiting);
        (waiter, deadline)
    }

    /// Whether the log is in the leader's epoch now.
    fn begin_epoch(&mut self, epoch: LeaderEpoch) -> bool {
        if self.log.latest_epoch() == Some(epoch) {
            return true;
        }
        let log_end = self.log.log_end();
        let begun = self.log.assign_epoch(epoch, log_end);
        if let Err(error) = &begun {
            tracing::error!(
                partition = %self.name,
                %error,
                "cannot begin to lead: the log refuses the leader epoch"
            );
        }
        begun.is_ok()
    }

    /// Refuses the requests whose producers may not write them, each by itself, and tells the rest.
    fn refuse_for_producers(
        &mut self,
        requests: Vec<AppendRequest>,
        now: Timestamp,
    ) -> Vec<AppendRequest> {
        let requests = self.reject_unverified(requests);
        let groups: Vec<&[RecordBatch]> = requests.iter().map(|it| &*it.batches).collect();
        let refusals = self.log.producer_refusals(&groups, now);
        let mut rest = Vec::with_capacity(requests.len());
        for (request, refusal) in requests.into_iter().zip(refusals) {
            match refusal {
                None => rest.push(request),
                Some(cause) => {
                    tracing::debug!(partition = %self.name, %cause, "append refused for its producer");
                    self.refuse(request, cause.kafka_error(), Outcome::NothingWritten);
                }
            }
        }
        rest
    }

    /// Rejects the requests that may not begin a transaction in this partition, and returns the others.
    fn reject_unverified(&self, requests: Vec<AppendRequest>) -> Vec<AppendRequest> {
        let mut rest = Vec::with_capacity(requests.len());
        for request in requests {
            match self.check_transaction_start(&request) {
                Ok(()) => rest.push(request),
                Err(error) => drop(request.reply.send(Err(error))),
            }
        }
        rest
    }

    /// The first batch of a transaction needs its coordinator's verification: the transaction may have ended, and no
    /// marker would ever follow the batch (KIP-890).
    fn check_transaction_start(&self, request: &AppendRequest) -> Result<(), PartitionError> {
        let Some(producer) = transactional_producer(request) else {
            return Ok(());
        };
        let known = self.log.producer(producer.id);
        if let Some(known) = &known {
            let is_open = known.transaction_first.is_some() && known.epoch == producer.epoch;
            // The log itself rejects an old epoch.
            if is_open || producer.epoch < known.epoch {
                return Ok(());
            }
        }
        let mark = ProducerMark::of(known.as_ref());
        if request.author != Author::CheckedClient(mark) {
            let partition = self.name.clone();
            return Err(PartitionError::UncheckedTransaction { partition, mark });
        }
        if known.is_none() && self.first_sequences.overtakes(producer) {
            let error = KafkaError::OutOfOrderSequenceNumber;
            return Err(append_refused(&self.name, error, Outcome::NothingWritten));
        }
        Ok(())
    }

    /// The log wrote nothing of it.
    fn append_failed(&mut self, requests: Vec<AppendRequest>, error: &AppendError) {
        let kafka_error = match error {
            AppendError::DirFailed(_) => {
                // Some of it may have reached the file, and the next start may find it there.
                self.fail(&error.to_string());
                self.refuse_all(requests, KafkaError::KafkaStorageError, Outcome::Unknown);
                return;
            }
            AppendError::NoSpace { .. } => {
                self.found_no_space(error);
                self.refuse_for_space(requests);
                return;
            }
            AppendError::WrongEpoch { .. } => {
                tracing::error!(
                    partition = %self.name,
                    %error,
                    "the log refuses an append of this leader epoch"
                );
                KafkaError::KafkaStorageError
            }
            AppendError::BatchTooLarge { .. } => KafkaError::MessageTooLarge,
            AppendError::Invalid { .. } => KafkaError::CorruptMessage,
            AppendError::Producer { cause, .. } => cause.kafka_error(),
        };
        self.refuse_all(requests, kafka_error, Outcome::NothingWritten);
    }

    fn refuse_for_space(&self, requests: Vec<AppendRequest>) {
        for request in requests {
            let partition = self.name.clone();
            let _ = request
                .reply
                .send(Err(PartitionError::NoSpace { partition }));
        }
    }

    fn refuse_all(&self, requests: Vec<AppendRequest>, error: KafkaError, outcome: Outcome) {
        for request in requests {
            self.refuse(request, error, outcome);
        }
    }

    pub(super) fn refuse(&self, request: AppendRequest, error: KafkaError, outcome: Outcome) {
        let _ = request
            .reply
            .send(Err(append_refused(&self.name, error, outcome)));
    }

    /// Carries out what the leader's core has decided.
    pub(super) fn carry_out(&mut self, actions: Vec<Action>) {
        for action in actions {
            match action {
                Action::AdvanceHighWatermark { .. } => self.publish(),
                Action::Acknowledge { waiter, .. } => {
                    if let Some(waiting) = self.waiting.remove(&waiter) {
                        // A caller that is gone does not mind.
                        let _ = waiting.reply.send(Ok(waiting.response));
                        drop(waiting.permits);
                    }
                }
                Action::Refuse {
                    waiter,
                    error,
                    outcome,
                } => {
                    if let Some(waiting) = self.waiting.remove(&waiter) {
                        let refusal = append_refused(&self.name, error, outcome);
                        let _ = waiting.reply.send(Err(refusal));
                        drop(waiting.permits);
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

    /// The controllers have answered; an answer to an earlier leadership is dropped.
    pub(super) fn isr_answered(&mut self, answered: IsrAnswered) {
        let IsrAnswered {
            leader_epoch,
            proposed_on,
            answer,
        } = answered;
        let now = self.now();
        let mut actions = Vec::new();
        if let Role::Leader(leader) = &mut self.role
            && leader.leader_epoch() == leader_epoch
        {
            tracing::info!(partition = %self.name, ?answer, "ISR change answered");
            leader.isr_answered(now, proposed_on, answer, &mut actions);
        }
        self.carry_out(actions);
        self.answer_deletions();
        self.parked_fetches.unsettle();
    }
}
