//! [`Problems`]: the one place that collects the current problems of this broker.
//!
//! Each source derives its problems from the current state when a report is requested, so a problem
//! disappears with its cause. `GET /v1/problems` serves the report, and `trimaran health` shows it.
//!
//! To report a new failure, record it in the data plane's `Failures` and describe it in `storage`, or add a
//! source. As a fallback, `recurring_logs` reports any warning or error that the broker keeps logging.

mod descriptors;
mod recurring_logs;
mod saved_tails;
mod set_aside;
mod space;
mod storage;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use tokio::sync::watch;
use trimaran_api::limits::Reporter;
use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_data_plane::replicas::Replicas;

pub use recurring_logs::RecurringLogs;

use trimaran_broker_cluster::metadata_follower::FeedStatus;
use trimaran_broker_coordinators::runtime::LoadingGauge;

use crate::readiness::Readiness;

/// A coordinator that has been loading for longer is reported.
const LOADING_MAX: Duration = Duration::from_secs(15);

/// Returns the current problems of one component. It must not block.
type Source = Box<dyn Fn() -> Vec<Problem> + Send + Sync>;

/// The sources of this broker's problems.
pub struct Problems {
    sources: RwLock<Vec<Source>>,
}

impl fmt::Debug for Problems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Problems").finish_non_exhaustive()
    }
}

impl Default for Problems {
    /// Starts with the sources that concern the whole process.
    fn default() -> Self {
        let panics = || Vec::from_iter(trimaran_logging::describe_panics().map(Problem::panic));
        let sources: Vec<Source> = vec![
            Box::new(descriptors::problems),
            Box::new(panics),
            Box::new(|| Problem::of_limits(Reporter::Broker)),
        ];
        Self {
            sources: RwLock::new(sources),
        }
    }
}

impl Problems {
    /// Adds a source. It runs for every report and must not block.
    pub fn add_source(&self, source: impl Fn() -> Vec<Problem> + Send + Sync + 'static) {
        self.sources.write().push(Box::new(source));
    }

    /// Reports the warnings and errors that the broker keeps logging.
    pub fn watch_log(&self, recurring_logs: RecurringLogs) {
        self.add_source(move || recurring_logs.problems());
    }

    /// Reports what the broker waits for, until it serves.
    pub fn watch_start(&self, readiness: Arc<Readiness>) {
        self.add_source(move || {
            let problem = (!readiness.accepts_requests()).then(|| Problem {
                kind: kinds::STARTING.to_owned(),
                severity: Severity::Note,
                summary: "the broker is starting".to_owned(),
                cause: readiness.reasons().join("; "),
                remedy: "trimaran health --wait".to_owned(),
                partitions: 0,
            });
            problem.into_iter().collect()
        });
    }

    /// Reports the problems of log directories, replicas, writes, replication and compaction.
    pub fn watch_replicas(&self, replicas: Arc<Replicas>) {
        self.add_source(move || storage::problems(&replicas));
    }

    /// Reports a metadata follower that makes no progress.
    pub fn watch_metadata_feed(&self, feed: watch::Receiver<FeedStatus>) {
        self.add_source(move || {
            let problem = feed.borrow().current_problem().map(|cause| Problem {
                kind: kinds::METADATA_FEED.to_owned(),
                severity: Severity::Degraded,
                summary: "the metadata log is not being followed".to_owned(),
                cause: cause.to_owned(),
                remedy: "check the controllers with `trimaran quorum`, and the network to them"
                    .to_owned(),
                partitions: 0,
            });
            problem.into_iter().collect()
        });
    }

    /// Reports coordinators of the internal topic `topic` that do not finish loading.
    pub fn watch_coordinators(&self, topic: &'static str, loading: LoadingGauge) {
        self.add_source(move || {
            let partitions = loading.count_longer_than(LOADING_MAX);
            let problem = (partitions > 0).then(|| Problem {
                kind: kinds::COORDINATOR_LOADING.to_owned(),
                severity: Severity::Critical,
                summary: format!(
                    "the coordinators of {partitions} partitions of {topic} have been loading for more \
                     than {} s and serve no requests",
                    LOADING_MAX.as_secs()
                ),
                cause: "a coordinator loads only a log that is readable and committed to its end"
                    .to_owned(),
                remedy: format!(
                    "start the brokers that `trimaran topic describe {topic}` shows as out of sync; \
                     otherwise see this broker's log"
                ),
                partitions,
            });
            problem.into_iter().collect()
        });
    }

    /// Returns the current problems of all sources.
    pub fn current(&self) -> Vec<Problem> {
        self.sources
            .read()
            .iter()
            .flat_map(|source| source())
            .collect()
    }
}
