//! The limits that this process has reached recently, for `trimaran health`.
//!
//! Code that rejects or omits something calls [`Limit::report`]. Pure code puts the [`Limit`] into its
//! error instead, and its caller reports it. A new limit needs an entry in `catalog.rs` and a row in one of
//! the docs' tables of limits, which `tests/tests/limits/listed.rs` compares.
//!
//! The history belongs to the process, like its log. Simulated nodes share a process, so they do not call
//! [`start_recording`], and their reports have no effect.

mod catalog;
mod history;

use std::fmt::Display;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

pub use catalog::Limit;
use history::History;
pub use history::Reached;

/// The role that lists the limits of its process. In a process with both roles, it is the broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reporter {
    /// A controller, which lists them in its status.
    Controller,
    /// A broker, which lists them among its problems.
    Broker,
}

fn recording() -> MutexGuard<'static, Option<(Reporter, History)>> {
    static RECORDING: Mutex<Option<(Reporter, History)>> = Mutex::new(None);
    RECORDING.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Keeps all later reports. Each role of the process calls it when it starts.
pub fn start_recording(role: Reporter) {
    let mut recording = recording();
    let (reporter, _) = recording.get_or_insert_with(|| (role, History::default()));
    *reporter = role.max(*reporter);
}

/// Returns the limits that were reached in the last five minutes, unless another role lists them.
pub fn reached(role: Reporter) -> Vec<Reached> {
    match &*recording() {
        Some((reporter, history)) if *reporter == role => history.reached(Instant::now()),
        _ => Vec::new(),
    }
}

impl Limit {
    /// Records that this limit has just rejected or omitted something. Every caller of `health` can read
    /// `cause`, so it must quote neither records nor secrets.
    pub fn report(self, cause: impl Display) {
        if let Some((_, history)) = &mut *recording() {
            history.record(self, &cause, Instant::now());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_role_lists_the_reports_of_all_threads_once_recording_has_started() {
        Limit::Quota.report("too early");
        start_recording(Reporter::Controller);
        assert_eq!(reached(Reporter::Controller), []);
        std::thread::scope(|scope| {
            for limit in Limit::ALL {
                scope.spawn(move || limit.report("cause"));
            }
        });
        assert_eq!(reached(Reporter::Controller).len(), Limit::ALL.len());
        start_recording(Reporter::Broker);
        start_recording(Reporter::Controller);
        assert_eq!(reached(Reporter::Controller), []);
        assert_eq!(reached(Reporter::Broker).len(), Limit::ALL.len());
    }
}
