//! [`ProposerTask`]: receives changes, decides them, proposes them to Raft and responds.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use openraft::ReadPolicy;
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use openraft::type_config::alias::OneshotReceiverOf;
use openraft::vote::leader_id_std::CommittedLeaderId;
use prometheus_client::metrics::counter::Counter;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use trimaran_metadata::{
    ChangeReason, MetadataEntry, MetadataImage, MetadataRecord, MetadataVersion,
};
use trimaran_types::MetadataOffset;

use super::handle::{Confirm, Job, MAILBOX_LENGTH, ProposeError, Proposer, Waiter};
use super::pending::{Batch, EnqueueOutcome, Pending};
use crate::raft::{Clock, EntryOutcome, Leadership, LogData, Published, Raft, TypeConfig};

/// The maximum number of in-flight entries. At this limit, changes wait in the mailbox.
const IN_FLIGHT_MAX: usize = 256;
/// The maximum number of changes decided between checks of leadership and receipts.
const JOBS_PER_ROUND_MAX: usize = 1_024;

type Receipt = OneshotReceiverOf<TypeConfig, ClientWriteResult<TypeConfig>>;

/// The state of the proposer task.
enum Phase {
    /// This controller is not the leader, so changes are rejected.
    NotLeader,
    /// This controller is the leader but has not applied the first entry of its term. Changes wait.
    Activating { term: u64 },
    /// The task decides and proposes changes.
    Active(Box<Pending<Waiter>>),
    /// The pending state was abandoned. Changes wait until all of its in-flight entries are
    /// resolved.
    Draining { term: u64 },
}

/// The task that decides changes and proposes them to Raft.
pub(crate) struct ProposerTask {
    raft: Raft,
    published: Arc<Published>,
    clock: Clock,
    leadership: watch::Receiver<Leadership>,
    applied: watch::Receiver<u64>,
    jobs: mpsc::Receiver<Job>,
    active_term: watch::Sender<Option<u64>>,
    phase: Phase,
    /// The number of activations; detects a decision made on an abandoned view.
    activations: u64,
    /// The metadata version to write if the log is still empty.
    initial_version: MetadataVersion,
    initial_records: Vec<MetadataRecord>,
    unclean_elections: UncleanElections,
    /// The receipts of in-flight entries, in log order. Waiters of the current phase are stored in
    /// `Pending`, and waiters of an abandoned phase are stored here.
    in_flight: VecDeque<(Receipt, Option<Vec<Waiter>>)>,
}

impl ProposerTask {
    /// Creates the task and its handle. The caller must run the task.
    pub(crate) fn new(
        raft: Raft,
        published: Arc<Published>,
        clock: Clock,
        leadership: watch::Receiver<Leadership>,
        timeout: Duration,
    ) -> (Self, Proposer) {
        let (sender, jobs) = mpsc::channel(MAILBOX_LENGTH);
        let active_term = watch::Sender::new(None);
        let proposer = Proposer::new(sender, active_term.subscribe(), timeout);
        let applied = published.watch();
        let task = Self {
            raft,
            published,
            clock,
            leadership,
            applied,
            jobs,
            active_term,
            phase: Phase::NotLeader,
            activations: 0,
            initial_version: MetadataVersion::V1,
            initial_records: Vec::new(),
            unclean_elections: UncleanElections::default(),
            in_flight: VecDeque::new(),
        };
        (task, proposer)
    }

    /// Sets the initial metadata version, which becomes the first record of an empty log.
    #[must_use]
    pub(crate) fn with_initial_version(mut self, level: MetadataVersion) -> Self {
        self.initial_version = level.min(MetadataVersion::LATEST);
        self
    }

    /// Sets the records that follow the metadata version in an empty log.
    #[must_use]
    pub(crate) fn with_initial_records(mut self, records: Vec<MetadataRecord>) -> Self {
        self.initial_records = records;
        self
    }

    /// Sets the counter for unclean elections.
    #[must_use]
    pub(crate) fn with_unclean_elections(mut self, unclean_elections: UncleanElections) -> Self {
        self.unclean_elections = unclean_elections;
        self
    }

    /// Runs until `stop` is cancelled, then fails all waiting changes.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        self.follow_leadership();
        loop {
            // Propose any record that activation has queued.
            self.flush().await;
            let is_activating = matches!(self.phase, Phase::Activating { .. });
            let accepts_jobs = match &self.phase {
                Phase::NotLeader => true,
                Phase::Active(pending) => pending.in_flight() < IN_FLIGHT_MAX,
                Phase::Activating { .. } | Phase::Draining { .. } => false,
            };
            tokio::select! {
                biased;
                () = stop.cancelled() => break,
                changed = self.leadership.changed() => {
                    if changed.is_err() {
                        break;
                    }
                    self.follow_leadership();
                }
                result = next_receipt(&mut self.in_flight) => self.on_receipt(result),
                changed = self.applied.changed(), if is_activating => {
                    if changed.is_err() {
                        break;
                    }
                    self.try_activate();
                }
                job = self.jobs.recv(), if accepts_jobs => match job {
                    Some(job) => self.on_jobs(job).await,
                    None => break,
                },
            }
        }
        self.abandon(&ProposeError::Unknown);
        self.active_term.send_replace(None);
    }

    /// Updates the phase after this controller gains or loses leadership, or its term changes.
    fn follow_leadership(&mut self) {
        let leadership = *self.leadership.borrow_and_update();
        let own_term = match &self.phase {
            Phase::NotLeader => None,
            Phase::Activating { term } | Phase::Draining { term } => Some(*term),
            Phase::Active(pending) => Some(pending.term),
        };
        let leader_term = leadership.is_leader.then_some(leadership.term);
        if leader_term == own_term {
            return;
        }
        self.abandon(&ProposeError::NotController);
        self.active_term.send_replace(None);
        if let Some(term) = leader_term {
            self.activate_when_drained(term);
        }
    }

    /// Activates only after all earlier proposals are resolved, because one of them could occupy
    /// the position that new proposals assume (ADR 0002).
    fn activate_when_drained(&mut self, term: u64) {
        if self.in_flight.is_empty() {
            self.phase = Phase::Activating { term };
            self.try_activate();
        } else {
            self.phase = Phase::Draining { term };
        }
    }

    /// Activates once the image includes an entry of this leader's term. The image then includes
    /// all entries of earlier terms, so no entry from a previous leader can precede new proposals.
    fn try_activate(&mut self) {
        self.applied.borrow_and_update();
        let Phase::Activating { term } = self.phase else {
            return;
        };
        let image = self.published.image();
        if image.position.term == term {
            tracing::info!(
                term,
                next_offset = %image.position.next_offset,
                "this controller is active"
            );
            self.activations = self.activations.saturating_add(1);
            let mut pending = Pending::begin(term, image.as_ref().clone());
            if image.position.next_offset == MetadataOffset::ZERO
                && self.initial_version > MetadataVersion::V1
            {
                let no_op: Waiter = Box::new(|_| {});
                let mut records = vec![self.initial_version.record().into()];
                records.extend_from_slice(&self.initial_records);
                pending.enqueue(records, no_op);
            }
            self.phase = Phase::Active(Box::new(pending));
            self.active_term.send_replace(Some(term));
        }
    }

    /// Decides `first` and any other queued changes, and proposes their records.
    async fn on_jobs(&mut self, first: Job) {
        let mut next = Some(first);
        let mut job_count = 0_usize;
        while let Some(job) = next {
            job_count = job_count.saturating_add(1);
            let Phase::Active(pending) = &mut self.phase else {
                (job.reject)(Err(ProposeError::NotController));
                break;
            };
            let activations_before = self.activations;
            let (records, waiter) = (job.decide)(pending.view());
            if !pending.fits(records.len()) || !pending.fits_bytes(&records) {
                self.flush().await;
            }
            // If the flush failed, this decision was based on abandoned records and must fail too.
            let Phase::Active(pending) = &mut self.phase else {
                waiter(Err(ProposeError::NotController));
                break;
            };
            if activations_before != self.activations {
                waiter(Err(ProposeError::NotController));
                break;
            }
            self.unclean_elections.observe(pending.view(), &records);
            match pending.enqueue(records, waiter) {
                EnqueueOutcome::InBatch | EnqueueOutcome::AfterInFlight => {}
                EnqueueOutcome::NothingPending(waiter) => self.confirm(job.confirm, waiter),
                EnqueueOutcome::Contradiction(waiter, cause) => {
                    tracing::error!(%cause, "a change contradicts the metadata: please report");
                    waiter(Err(ProposeError::Unwritable(cause)));
                }
            }
            let has_capacity = match &self.phase {
                Phase::Active(pending) => !pending.is_batch_full(),
                _ => false,
            };
            next = if has_capacity && job_count < JOBS_PER_ROUND_MAX {
                self.jobs.try_recv().ok()
            } else {
                None
            };
        }
        self.flush().await;
    }

    /// Confirms a decision without records while nothing is pending.
    fn confirm(&self, confirm: Confirm, waiter: Waiter) {
        if confirm == Confirm::Nothing {
            waiter(Ok(()));
            return;
        }
        let raft = self.raft.clone();
        tokio::spawn(async move {
            let confirmed = raft.ensure_linearizable(ReadPolicy::ReadIndex).await;
            waiter(
                confirmed
                    .map(|_| ())
                    .map_err(|_| ProposeError::NotController),
            );
        });
    }

    /// Proposes the open batch, if there is one.
    async fn flush(&mut self) {
        let Phase::Active(pending) = &mut self.phase else {
            return;
        };
        let Some(batch) = pending.take_batch() else {
            return;
        };
        let Batch {
            base_offset,
            records,
            waiters,
        } = batch;
        let term = pending.term;
        let entry = MetadataEntry {
            term,
            base_offset,
            timestamp: self.clock.wall(),
            records,
        };
        let data = match LogData::new(entry) {
            Ok(data) => data,
            Err(error) => {
                let error = ProposeError::Unwritable(error.to_string());
                fail_waiters(waiters, &error);
                self.fail(term);
                return;
            }
        };
        let (responder, receipt) = ProgressResponder::complete_only();
        // Raft accepts the write only in the term in which it was decided. This check is in
        // addition to the entry's own guard.
        let sent = self
            .raft
            .write(data)
            .with_leader(CommittedLeaderId::new(term))
            .responder(responder)
            .await;
        if sent.is_err() {
            fail_waiters(waiters, &ProposeError::NotController);
            self.fail(term);
            return;
        }
        pending.mark_in_flight(waiters);
        self.in_flight.push_back((receipt, None));
    }

    /// Handles the outcome of the oldest in-flight entry and notifies its waiters.
    fn on_receipt(&mut self, result: Option<ClientWriteResult<TypeConfig>>) {
        let Some((_, abandoned)) = self.in_flight.pop_front() else {
            return;
        };
        let (waiters, term) = match (abandoned, &mut self.phase) {
            (Some(waiters), _) => (waiters, None),
            (None, Phase::Active(pending)) => (pending.pop_in_flight(), Some(pending.term)),
            (None, _) => (Vec::new(), None),
        };
        let failure = match result {
            Some(Ok(response)) => match response.data {
                EntryOutcome::Applied | EntryOutcome::NoRecords => None,
                EntryOutcome::Rejected { cause } => {
                    tracing::warn!(%cause, "a change was not applied because another change came first");
                    Some(ProposeError::NotController)
                }
            },
            // The entry may still be committed by the next leader.
            Some(Err(_)) | None => Some(ProposeError::Unknown),
        };
        match &failure {
            None => waiters.into_iter().for_each(|waiter| waiter(Ok(()))),
            Some(error) => fail_waiters(waiters, error),
        }
        if let (Some(_), Some(term)) = (failure, term) {
            self.fail(term);
        }
        if self.in_flight.is_empty()
            && let Phase::Draining { term } = self.phase
        {
            self.activate_when_drained(term);
        }
    }

    /// Discards the pending state after a failure, and reactivates in the same term once the
    /// in-flight entries are resolved.
    fn fail(&mut self, term: u64) {
        self.abandon(&ProposeError::NotController);
        self.active_term.send_replace(None);
        self.activate_when_drained(term);
    }

    /// Leaves the active phase. The unsent batch fails with `error`; waiters of in-flight entries
    /// stay with their receipts.
    fn abandon(&mut self, error: &ProposeError) {
        let Phase::Active(pending) = &mut self.phase else {
            self.phase = Phase::NotLeader;
            return;
        };
        if let Some(batch) = pending.take_batch() {
            fail_waiters(batch.waiters, error);
        }
        for (_, waiters) in self
            .in_flight
            .iter_mut()
            .filter(|(_, waiters)| waiters.is_none())
        {
            *waiters = Some(pending.pop_in_flight());
        }
        self.phase = Phase::NotLeader;
    }
}

impl Drop for ProposerTask {
    fn drop(&mut self) {
        for (_, waiters) in self.in_flight.drain(..) {
            fail_waiters(waiters.unwrap_or_default(), &ProposeError::Unknown);
        }
    }
}

fn fail_waiters(waiters: Vec<Waiter>, error: &ProposeError) {
    for waiter in waiters {
        waiter(Err(error.clone()));
    }
}

/// Waits for the oldest receipt. Never completes if nothing is in flight.
async fn next_receipt(
    in_flight: &mut VecDeque<(Receipt, Option<Vec<Waiter>>)>,
) -> Option<ClientWriteResult<TypeConfig>> {
    match in_flight.front_mut() {
        Some((receipt, _)) => receipt.await.ok(),
        None => std::future::pending().await,
    }
}

/// Counts the leader elections since this controller started that may have lost acknowledged
/// records. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct UncleanElections(Counter);

impl UncleanElections {
    /// Logs and counts the unclean elections in `records`, which were decided on `view`.
    fn observe(&self, view: &MetadataImage, records: &[MetadataRecord]) {
        for record in records {
            let MetadataRecord::PartitionChange(change) = record else {
                continue;
            };
            let (Some(Some(leader)), reason) = (change.leader, change.reason) else {
                continue;
            };
            let may_lose_records = matches!(
                reason,
                ChangeReason::ElectedUncleanly | ChangeReason::ElectedLastKnown
            );
            if !may_lose_records {
                continue;
            }
            self.0.inc();
            let topic = view.topics.get(change.topic_id);
            let name = topic.map_or("?", |topic| topic.name.as_str());
            let state = topic.and_then(|topic| topic.partition(change.partition));
            let last = state.map(|state| &state.last_known_eligible[..]);
            let last_leader = last.and_then(<[_]>::first);
            tracing::warn!(
                partition = format!("{name}-{}", change.partition), %leader, ?last_leader, %reason,
                "elected a leader that may lack acknowledged records; the leader's log reports \
                 the first affected offset"
            );
        }
    }

    pub(crate) fn counter(&self) -> Counter {
        self.0.clone()
    }
}

#[cfg(test)]
mod task_test;
