//! [`Readiness`]: whether the broker is ready for requests, and if not, why.

pub mod isolation;
pub mod rollout;
pub(crate) mod stop;

use std::sync::OnceLock;

use tokio::sync::watch;
use trimaran_api::rest::WriteOutcome;
pub use trimaran_data_plane::replicas::DataDirStatus;
use trimaran_diagnosis::{DiskReport, LogDirReport};
use trimaran_types::KafkaError;

use self::isolation::NetworkIsolation;
use self::rollout::Blocker;
use self::stop::StopProbe;
use crate::OpError;

/// The phase of the broker's start-up or shutdown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Phase {
    /// The broker is catching up with the metadata log.
    Metadata {
        /// Why the metadata feed is failing, if it is.
        problem: Option<String>,
    },
    /// The broker is registering with the controllers.
    Registering,
    /// The broker is opening its logs.
    Recovering {
        /// The number of open logs.
        opened: usize,
        /// The total number of logs.
        total: usize,
    },
    /// The broker is asking the controllers to create the first administrator.
    CreatingAdministrator,
    /// The broker has finished starting up and is waiting to be unfenced.
    WaitingToServe,
    /// The broker is serving.
    Serving,
    /// The broker is handing over its leaderships before it stops.
    Stopping,
}

/// The broker's readiness at one moment.
#[derive(Debug)]
pub struct ReadinessReport {
    /// Why new requests should go to another broker; empty if the broker is ready.
    pub reasons: Vec<String>,
    pub out_of_service: OutOfService,
    pub log_dirs: Vec<DataDirStatus>,
}

impl ReadinessReport {
    pub fn is_ready(&self) -> bool {
        self.reasons.is_empty()
    }

    /// Returns the warnings about directories that still work but need an operator's attention.
    pub fn warnings(&self) -> Vec<String> {
        self.log_dirs
            .iter()
            .filter_map(DataDirStatus::warning)
            .collect()
    }

    /// Returns what other brokers read from this broker's `/readyz` for a diagnosis.
    pub(crate) fn disk_report(&self) -> DiskReport {
        let report = |dir: &DataDirStatus| LogDirReport {
            path: dir.path.display().to_string(),
            state: dir.state().to_owned(),
            failure: dir.failure.clone(),
        };
        DiskReport {
            warnings: self.warnings(),
            log_dirs: self.log_dirs.iter().map(report).collect(),
        }
    }
}

/// The broker's readiness, which the lifecycle updates and the listeners read.
#[derive(Debug)]
pub struct Readiness {
    phase: watch::Sender<Phase>,
    is_fenced: watch::Sender<bool>,
    isolation: watch::Sender<Option<NetworkIsolation>>,
    stop_probe: OnceLock<StopProbe>,
    failure: OnceLock<String>,
    replicas: OnceLock<ReplicaStatusProbe>,
    dirs: OnceLock<DirStatusProbe>,
    pub(crate) missing_keys: OnceLock<MissingKeysProbe>,
    /// Empty once the broker has caught up.
    rollout_blockers: watch::Sender<Vec<Blocker>>,
}

/// A callback that returns the replicas that are out of service.
struct ReplicaStatusProbe(Box<dyn Fn() -> OutOfService + Send + Sync>);

/// Replicas that cannot serve.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OutOfService {
    /// The names of their partitions (`topic-n`), sorted.
    pub names: Vec<String>,
    /// The cause and the next step or remedy, for the first hundred replicas of each kind.
    pub reasons: Vec<String>,
    /// The partitions (`topic-n`, sorted) that reject appends on this broker because the disk is
    /// full.
    pub out_of_space: Vec<String>,
    /// The number of stray logs: logs that are retained although the committed metadata does not
    /// account for them.
    pub retained_strays: u64,
}

impl std::fmt::Debug for ReplicaStatusProbe {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ReplicaStatusProbe")
    }
}

/// A callback that returns whether a listener cannot verify tokens yet.
pub(crate) struct MissingKeysProbe(pub(crate) Box<dyn Fn() -> bool + Send + Sync>);

impl std::fmt::Debug for MissingKeysProbe {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("MissingKeysProbe")
    }
}

/// A callback that returns the status of the log directories.
struct DirStatusProbe(Box<dyn Fn() -> Vec<DataDirStatus> + Send + Sync>);

impl std::fmt::Debug for DirStatusProbe {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("DirStatusProbe")
    }
}

impl Default for Readiness {
    fn default() -> Self {
        Self {
            phase: watch::Sender::new(Phase::Metadata { problem: None }),
            is_fenced: watch::Sender::new(true),
            isolation: watch::Sender::new(None),
            stop_probe: OnceLock::new(),
            failure: OnceLock::new(),
            replicas: OnceLock::new(),
            dirs: OnceLock::new(),
            missing_keys: OnceLock::new(),
            rollout_blockers: watch::Sender::new(vec![Blocker::stale_metadata()]),
        }
    }
}

impl Readiness {
    /// Sets the current phase.
    pub fn set_phase(&self, phase: Phase) {
        self.phase.send_replace(phase);
    }

    /// Records whether the controllers have fenced the broker.
    pub fn set_fenced(&self, is_fenced: bool) {
        self.is_fenced.send_replace(is_fenced);
    }

    /// Records a permanent failure that does not stop the process. Only the first failure is
    /// retained.
    pub fn set_failure(&self, failure: String) {
        // The first failure is the most informative one.
        let _ = self.failure.set(failure);
    }

    /// Sets the callback that reports the local replicas that cannot serve.
    pub fn set_replica_probe(&self, replicas: impl Fn() -> OutOfService + Send + Sync + 'static) {
        // `set` cannot fail, because the data plane is opened only once.
        let _ = self.replicas.set(ReplicaStatusProbe(Box::new(replicas)));
    }

    /// Returns the partitions whose local replica is corrupt or has failed. This alone does not
    /// make the broker unready, because it serves the other partitions and forwards requests for
    /// those that it does not lead.
    pub fn out_of_service(&self) -> OutOfService {
        self.replicas
            .get()
            .map_or_else(OutOfService::default, |replicas| (replicas.0)())
    }

    /// Sets the callback that reports the status of the log directories.
    pub fn set_dir_probe(&self, dirs: impl Fn() -> Vec<DataDirStatus> + Send + Sync + 'static) {
        // `set` cannot fail, because the data plane is opened only once.
        let _ = self.dirs.set(DirStatusProbe(Box::new(dirs)));
    }

    /// Returns the status of the log directories, or nothing before they are opened. The broker
    /// serves as long as one is online.
    pub fn log_dirs(&self) -> Vec<DataDirStatus> {
        self.dirs.get().map_or_else(Vec::new, |dirs| (dirs.0)())
    }

    /// Returns whether the broker is ready, and the state of its replicas and log directories.
    pub fn report(&self) -> ReadinessReport {
        ReadinessReport {
            reasons: self.reasons(),
            out_of_service: self.out_of_service(),
            log_dirs: self.log_dirs(),
        }
    }

    /// Records what keeps the broker from having caught up.
    pub fn set_rollout_blockers(&self, blockers: Vec<Blocker>) {
        self.rollout_blockers.send_replace(blockers);
    }

    /// Returns the reasons why a rolling update must wait for this broker. The list is empty if it
    /// has caught up, and is not fenced, cut off or stopping.
    pub(crate) fn rollout_reasons(&self, with_details: bool) -> Vec<String> {
        if self.missing_keys.get().is_some_and(|probe| probe.0()) {
            return vec!["the identity provider's keys have not been fetched".to_owned()];
        }
        // The last broker of a cluster whose other nodes are down must stay in service.
        if let Some(isolation) = self.isolation().filter(|cut| cut.quorum_may_exist) {
            return vec![isolation.reason().to_owned()];
        }
        let blockers = self.rollout_blockers.borrow().clone();
        if blockers.is_empty() && !self.is_fenced() && *self.phase.borrow() != Phase::Stopping {
            return Vec::new();
        }
        let reasons = match with_details {
            true => self.reasons(),
            false => self.reasons_without_details(),
        };
        if !reasons.is_empty() {
            return reasons;
        }
        blockers.iter().map(|it| it.reason(with_details)).collect()
    }

    /// Returns whether client requests are accepted, which they are from the first time that the
    /// broker serves until it has stopped.
    pub fn accepts_requests(&self) -> bool {
        matches!(*self.phase.borrow(), Phase::Serving | Phase::Stopping)
    }

    /// Returns whether the controllers have fenced the broker.
    pub fn is_fenced(&self) -> bool {
        *self.is_fenced.borrow()
    }

    /// Returns the reasons why new requests should go to another broker. The list is empty if the
    /// broker is ready.
    pub fn reasons(&self) -> Vec<String> {
        let mut reasons = Vec::from_iter(self.phase_reason(true));
        reasons.extend(self.failure.get().cloned());
        reasons
    }

    /// Returns the reasons without the addresses and paths that their details may contain.
    pub(crate) fn reasons_without_details(&self) -> Vec<String> {
        let mut reasons = Vec::from_iter(self.phase_reason(false));
        let failure = self
            .failure
            .get()
            .map(|_| "the broker has failed; see its log");
        reasons.extend(failure.map(str::to_owned));
        reasons
    }

    fn phase_reason(&self, with_details: bool) -> Option<String> {
        Some(match &*self.phase.borrow() {
            Phase::Metadata {
                problem: Some(problem),
            } if with_details => problem.clone(),
            Phase::Metadata { .. } => {
                "the broker has not caught up with the metadata log yet".to_owned()
            }
            Phase::Registering => "not registered with the controllers yet".to_owned(),
            Phase::Recovering { opened, total } => {
                format!("opening logs: {opened} of {total} are open")
            }
            Phase::CreatingAdministrator => "creating the first administrator".to_owned(),
            Phase::WaitingToServe => {
                "waiting for the controllers to unfence this broker".to_owned()
            }
            Phase::Stopping => "the broker is shutting down".to_owned(),
            Phase::Serving if self.is_fenced() => {
                "the controllers have fenced this broker".to_owned()
            }
            Phase::Serving => self.release_reason()?.to_owned(),
        })
    }

    /// Returns the error for an early request without paths and addresses, as a client gets it before it has logged in.
    pub(crate) fn not_ready_error_without_details(&self) -> OpError {
        not_ready(&self.reasons_without_details())
    }

    /// Returns that error with the details.
    pub(crate) fn not_ready_error(&self) -> OpError {
        not_ready(&self.reasons())
    }
}

fn not_ready(reasons: &[String]) -> OpError {
    let reasons = reasons.join("; ");
    let message = format!("the broker is not ready to serve yet: {reasons}");
    OpError::new(KafkaError::BrokerNotAvailable, message).with_outcome(WriteOutcome::NothingWritten)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_phase_except_unfenced_serving_has_a_reason() {
        let readiness = Readiness::default();
        assert!(!readiness.accepts_requests());
        for (phase, part) in [
            (Phase::Metadata { problem: None }, "metadata log"),
            (
                Phase::Metadata {
                    problem: Some("nobody at c:1".to_owned()),
                },
                "nobody at c:1",
            ),
            (Phase::Registering, "registered"),
            (
                Phase::Recovering {
                    opened: 3,
                    total: 7,
                },
                "3 of 7",
            ),
            (Phase::CreatingAdministrator, "administrator"),
            (Phase::WaitingToServe, "unfence this broker"),
            (Phase::Stopping, "shutting down"),
            (Phase::Serving, "fenced"),
        ] {
            readiness.set_phase(phase);
            assert!(
                readiness.reasons()[0].contains(part),
                "{:?}",
                readiness.reasons()
            );
        }
        readiness.set_fenced(false);
        assert!(readiness.reasons().is_empty());
        assert!(readiness.accepts_requests());
        readiness.set_failure("the log directory has failed".to_owned());
        assert_eq!(readiness.reasons(), ["the log directory has failed"]);
    }
}
