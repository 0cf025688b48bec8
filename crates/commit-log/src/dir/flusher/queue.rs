//! [`Queue`] orders the pending sync jobs and tracks which requests wait for them. It performs no
//! I/O.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::path::Path;
use std::sync::Arc;

use super::{OnFlushed, Outcome, SyncTarget};
use crate::dir::journal::{Journal, PendingEntry};
use crate::disk::DirFailed;

/// Identifies what a job syncs. At most one job per key runs at a time.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum JobKey {
    /// The address of an open file, which is stable while any reference to it exists.
    File(usize),
    /// The path of a directory.
    Directory(Arc<Path>),
    /// A journal, identified by its address in memory.
    Journal(usize),
    /// A background sync that lets the journal at this address reuse its inactive half.
    JournalReclaim(usize),
}

/// The output of a successful job.
#[derive(Default)]
pub(super) struct JobOutput {
    /// The journal that was written, or that a file was synced for.
    pub(super) journal: Option<Arc<Journal>>,
    /// The entries that the journal did not write.
    pub(super) rejected: Vec<PendingEntry>,
}

/// A job that has been taken from the queue to run.
pub(super) struct Job {
    pub(super) key: JobKey,
    pub(super) target: SyncTarget,
    pub(super) requests: Vec<u64>,
}

struct QueuedJob {
    target: SyncTarget,
    requests: Vec<u64>,
}

/// How a request was added to the queue.
#[derive(Clone, Copy, PartialEq, Eq)]
enum EnqueueResult {
    /// It created a job that needs a thread to be woken.
    New,
    /// It needs no wakeup: it joined a queued job, or its target is being synced and that thread
    /// picks up the next job.
    Joined,
    /// The request is already part of this job.
    Duplicate,
}

struct PendingRequest {
    /// Its address identifies the log.
    log_dir: Arc<Path>,
    jobs_left: usize,
    on_done: OnFlushed,
}

fn is_reclaim(key: &JobKey) -> bool {
    matches!(key, JobKey::JournalReclaim(_))
}

/// The pending jobs and requests.
#[derive(Default)]
pub(super) struct Queue {
    order: VecDeque<JobKey>,
    jobs: HashMap<JobKey, QueuedJob>,
    running: HashSet<JobKey>,
    requests: BTreeMap<u64, PendingRequest>,
    last_request: u64,
    stopping: bool,
    /// The numbers of the threads that wait for a job, in the order in which they began to.
    pub(super) idle_threads: Vec<usize>,
}

impl Queue {
    pub(super) fn pending_requests(&self) -> usize {
        self.requests.len()
    }

    /// Returns whether at least `count` logs wait for a flush, including the one in `log_dir`.
    pub(super) fn are_logs_waiting(&self, log_dir: &Arc<Path>, count: usize) -> bool {
        if self.requests.len() + 1 < count {
            return false;
        }
        let mut logs = Vec::with_capacity(count);
        let mut waiting =
            std::iter::once(log_dir).chain(self.requests.values().map(|it| &it.log_dir));
        waiting.any(|log| {
            if !logs.iter().any(|seen| Arc::ptr_eq(seen, log)) {
                logs.push(Arc::clone(log));
            }
            logs.len() >= count
        })
    }

    /// Starts shutdown. Background jobs are dropped; jobs with waiting requests still run.
    pub(super) fn stop(&mut self) {
        self.stopping = true;
        self.order.retain(|key| !is_reclaim(key));
        self.jobs.retain(|key, _| !is_reclaim(key));
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.stopping && self.jobs.is_empty()
    }

    /// Queues a request and returns the number of threads to wake. Returns the callback as an error
    /// if there is nothing to sync.
    pub(super) fn submit(
        &mut self,
        log_dir: Arc<Path>,
        targets: impl Iterator<Item = SyncTarget>,
        on_done: OnFlushed,
    ) -> Result<usize, OnFlushed> {
        self.last_request += 1;
        let id = self.last_request;
        let (mut jobs_left, mut wakeups) = (0, 0);
        for target in targets {
            let enqueued = self.enqueue(target, id);
            jobs_left += usize::from(enqueued != EnqueueResult::Duplicate);
            wakeups += usize::from(enqueued == EnqueueResult::New);
        }
        if jobs_left == 0 {
            return Err(on_done);
        }
        self.requests.insert(
            id,
            PendingRequest {
                log_dir,
                jobs_left,
                on_done,
            },
        );
        Ok(wakeups)
    }

    /// Adds a request to the target's queued job, creating the job if necessary.
    fn enqueue(&mut self, target: SyncTarget, id: u64) -> EnqueueResult {
        let target = match target {
            SyncTarget::Journal(journal, mut entries) => {
                for entry in &mut entries {
                    entry.request_id = id;
                }
                SyncTarget::Journal(journal, entries)
            }
            other => other,
        };
        let key = target.key();
        match self.jobs.get_mut(&key) {
            Some(job) if job.requests.last() == Some(&id) => EnqueueResult::Duplicate,
            Some(job) => {
                job.requests.push(id);
                if let (SyncTarget::Journal(_, queued_entries), SyncTarget::Journal(_, entries)) =
                    (&mut job.target, target)
                {
                    queued_entries.extend(entries);
                }
                EnqueueResult::Joined
            }
            None => {
                let enqueued = if self.running.contains(&key) {
                    EnqueueResult::Joined
                } else {
                    EnqueueResult::New
                };
                self.order.push_back(key.clone());
                let requests = vec![id];
                self.jobs.insert(key, QueuedJob { target, requests });
                enqueued
            }
        }
    }

    /// Queues a reclaim job for a journal, unless one is already queued or running. Returns the
    /// number of threads to wake.
    fn enqueue_reclaim(&mut self, journal: Arc<Journal>) -> usize {
        let target = SyncTarget::JournalReclaim(journal);
        let key = target.key();
        if self.stopping || self.jobs.contains_key(&key) || self.running.contains(&key) {
            return 0;
        }
        self.order.push_back(key.clone());
        let requests = Vec::new();
        self.jobs.insert(key, QueuedJob { target, requests });
        1
    }

    /// Takes the oldest job that matches `filter` and whose target is not being synced.
    pub(super) fn take_job(&mut self, filter: fn(&JobKey) -> bool) -> Option<Job> {
        let is_free = |key: &JobKey| filter(key) && !self.running.contains(key);
        let at = self.order.iter().position(is_free)?;
        let key = self.order.remove(at)?;
        let QueuedJob { target, requests } = self.jobs.remove(&key)?;
        self.running.insert(key.clone());
        Some(Job {
            key,
            target,
            requests,
        })
    }

    /// Takes the oldest job that a request is waiting for.
    pub(super) fn take_foreground(&mut self) -> Option<Job> {
        self.take_job(|key| !is_reclaim(key))
    }

    /// Takes the oldest background reclaim job.
    pub(super) fn take_reclaim(&mut self) -> Option<Job> {
        self.take_job(is_reclaim)
    }

    /// Finishes a job, and returns the completed requests and the number of threads to wake. A
    /// failed job fails all requests.
    pub(super) fn finish(
        &mut self,
        key: &JobKey,
        mut ids: Vec<u64>,
        result: Result<JobOutput, DirFailed>,
    ) -> (Vec<Outcome>, usize) {
        self.running.remove(key);
        let output = match result {
            Ok(output) => output,
            Err(failed) => return (self.fail_all(&failed), 0),
        };
        // The calling thread takes one job itself, such as the next job for the same target.
        let mut wakeups = 0;
        let rejected: HashSet<u64> = output.rejected.iter().map(|it| it.request_id).collect();
        ids.retain(|id| !rejected.contains(id));
        for entry in output.rejected {
            // Sync the entry's file instead; the request stays pending.
            let target = SyncTarget::File {
                file: entry.file,
                log_dir: entry.log_dir,
                journal: output.journal.clone(),
            };
            wakeups += usize::from(self.enqueue(target, entry.request_id) == EnqueueResult::New);
        }
        if let Some(journal) = output.journal.filter(|journal| journal.needs_reclaim()) {
            wakeups += self.enqueue_reclaim(journal);
        }
        (self.complete_requests(&ids), wakeups)
    }

    fn fail_all(&mut self, failed: &DirFailed) -> Vec<Outcome> {
        self.order.clear();
        self.jobs.clear();
        let all = std::mem::take(&mut self.requests);
        all.into_values()
            .map(|request| (request.on_done, Err(failed.clone())))
            .collect()
    }

    fn complete_requests(&mut self, ids: &[u64]) -> Vec<Outcome> {
        let mut outcomes = Vec::new();
        for id in ids {
            let Some(request) = self.requests.get_mut(id) else {
                continue;
            };
            request.jobs_left -= 1;
            if request.jobs_left == 0
                && let Some(request) = self.requests.remove(id)
            {
                outcomes.push((request.on_done, Ok(())));
            }
        }
        outcomes
    }
}
