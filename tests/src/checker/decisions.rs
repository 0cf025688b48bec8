//! [`Decisions`]: the outcome of each transaction, as its client reported it or as reads prove it.

use std::collections::HashMap;
use std::time::Duration;

use super::log::{Log, Logs};
use super::record::Write;
use super::report::Operation as _;
use super::timeline::END_OF_RUN;
use crate::history::{Event, History, Transaction, TransactionOutcome};

/// The known outcome of a transaction.
pub(super) struct Decision {
    pub(super) is_commit: bool,
    /// A time at which the coordinator had decided.
    pub(super) by: Duration,
    /// The operation that shows the outcome.
    pub(super) proof: Option<Event>,
}

/// The transactions of a run.
#[derive(Default)]
pub(super) struct Decisions<'a> {
    entries: HashMap<u64, &'a Transaction>,
    decisions: HashMap<u64, Decision>,
    /// For each producer instance, the last transaction that may have committed.
    last_commits: HashMap<u32, u64>,
}

impl<'a> Decisions<'a> {
    pub(super) fn new(history: &'a History, logs: &Logs<'_>) -> Self {
        let mut this = Self::default();
        for transaction in &history.transactions {
            let entry = this.entries.entry(transaction.id).or_insert(transaction);
            if transaction.outcome != TransactionOutcome::Unknown {
                *entry = transaction;
            }
        }
        for (&id, &entry) in &this.entries {
            if entry.outcome != TransactionOutcome::Aborted || entry.after_delayed_end {
                let last = this.last_commits.entry(entry.instance).or_default();
                *last = id.max(*last);
            }
            if entry.outcome != TransactionOutcome::Unknown && !entry.after_delayed_end {
                let decision = Decision {
                    is_commit: entry.outcome == TransactionOutcome::Committed,
                    by: entry.completed,
                    proof: entry.event(),
                };
                this.decisions.insert(id, decision);
            }
        }
        for log in logs.values().filter(|log| !log.settings.lossy) {
            this.infer_commits(log);
        }
        for log in logs.values().filter(|log| !log.settings.lossy) {
            this.infer_aborts(log);
        }
        this
    }

    /// A transaction has committed if a `read_committed` consumer read one of its records.
    fn infer_commits(&mut self, log: &Log<'_>) {
        for record in &log.records {
            let id = record.write.and_then(|write| self.deciding(write));
            if let (Some(id), Some(read)) = (id, record.committed_read) {
                self.decisions.entry(id).or_insert_with(|| Decision {
                    is_commit: true,
                    by: read.time(),
                    proof: read.event(),
                });
            }
        }
    }

    /// Any other transaction has aborted if a final read passed over an acknowledged record of it.
    fn infer_aborts(&mut self, log: &Log<'_>) {
        let Some(read) = log.final_reads.first().filter(|_| !log.settings.compacted) else {
            return;
        };
        for record in log.range(read.start, read.stable_end.unwrap_or(read.end)) {
            let id = record.write.and_then(|write| self.deciding(write));
            if let (Some(id), Some(_)) = (id, record.ack) {
                self.decisions.entry(id).or_insert_with(|| Decision {
                    is_commit: false,
                    by: END_OF_RUN,
                    proof: read.event(),
                });
            }
        }
    }

    /// Returns the client's report of a transaction.
    pub(super) fn entry(&self, id: u64) -> Option<&'a Transaction> {
        self.entries.get(&id).copied()
    }

    /// Returns the outcome of a transaction, if it is known.
    pub(super) fn get(&self, id: u64) -> Option<&Decision> {
        self.decisions.get(&id)
    }

    /// Returns whether a request of transaction `id` must share its outcome. Before KIP-890, a
    /// delayed `EndTxn` can split a transaction, and an unacknowledged request can join a later
    /// one.
    pub(super) fn binds(&self, id: u64, is_acked: bool) -> bool {
        self.entry(id).is_none_or(|entry| {
            let last_commit = self.last_commits.get(&entry.instance);
            let may_join_later =
                entry.shared_epoch && !is_acked && last_commit.is_some_and(|last| *last > id);
            !entry.after_delayed_end && !may_join_later
        })
    }

    /// Returns the transaction whose outcome `write` must share.
    pub(super) fn deciding(&self, write: Write<'_>) -> Option<u64> {
        let id = write.first.transaction?;
        self.binds(id, write.is_acked).then_some(id)
    }

    /// Returns the known outcome that `write` must share.
    pub(super) fn of(&self, write: Write<'_>) -> Option<&Decision> {
        self.get(self.deciding(write)?)
    }

    /// Returns whether `write` must never be visible to `read_committed` consumers.
    pub(super) fn is_aborted(&self, write: Write<'_>) -> bool {
        self.of(write).is_some_and(|decision| !decision.is_commit)
    }
}
