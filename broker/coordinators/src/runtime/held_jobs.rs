//! [`HeldJobs`]: the jobs that wait for their [`Obstacle`](super::Obstacle) to go away.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::handle::{Job, MAILBOX_JOBS_MAX};

/// After this time a job runs despite its obstacle, and its caller decides whether to try again.
pub(super) const HOLD_TIME_MAX: Duration = Duration::from_millis(100);

/// The held jobs with their deadlines, oldest first.
pub(super) struct HeldJobs<S>(VecDeque<(Instant, Job<S>)>);

impl<S> HeldJobs<S> {
    pub(super) const fn new() -> Self {
        Self(VecDeque::new())
    }

    /// Holds the job if it is blocked and there is room. Otherwise returns it.
    pub(super) fn hold_if_blocked(&mut self, job: Job<S>, state: &S) -> Option<Job<S>> {
        if self.0.len() >= MAILBOX_JOBS_MAX || !job.is_blocked(state) {
            return Some(job);
        }
        self.0.push_back((Instant::now() + HOLD_TIME_MAX, job));
        None
    }

    /// Removes and returns the jobs that are no longer blocked, or have waited long enough.
    pub(super) fn release(&mut self, state: &S) -> Vec<Job<S>> {
        let now = Instant::now();
        let mut released = Vec::new();
        for (deadline, job) in std::mem::take(&mut self.0) {
            if deadline > now && job.is_blocked(state) {
                self.0.push_back((deadline, job));
            } else {
                released.push(job);
            }
        }
        released
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.0.front().map(|(deadline, _)| *deadline)
    }
}
