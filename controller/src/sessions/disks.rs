//! [`BrokerDisks`]: the verdict on the brokers' log directories, from their heartbeats (ADR 0050).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use trimaran_api::controller::HeartbeatRequest;
use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_disk_health::{DiskFault, DiskJudge, DiskStatus, JudgedDisk};
use trimaran_types::{BrokerId, DirectoryId, MonotonicTime};

/// The log directories of all brokers.
#[derive(Debug, Default)]
pub(crate) struct BrokerDisks {
    judge: DiskJudge<BrokerId>,
    /// The brokers whose outliers are only reported.
    exempt: BTreeSet<BrokerId>,
}

impl BrokerDisks {
    /// Stores a heartbeat's report, and returns the disks whose verdict has changed.
    pub(crate) fn record(
        &mut self,
        request: &HeartbeatRequest,
        now: MonotonicTime,
    ) -> Vec<JudgedDisk> {
        if request.allows_bypass {
            self.exempt.remove(&request.broker_id);
        } else {
            self.exempt.insert(request.broker_id);
        }
        self.judge.record(now, request.broker_id, &request.disks)
    }

    pub(super) fn forget(&mut self, broker: BrokerId) {
        self.judge.forget(broker);
    }

    fn bypassed_with_brokers(&self) -> impl Iterator<Item = (BrokerId, &JudgedDisk)> {
        self.judge
            .outliers()
            .filter(|(broker, _)| !self.exempt.contains(broker))
    }

    /// Returns the directories whose replicas should neither lead nor be in an ISR, with their severity.
    pub(crate) fn bypassed(&self) -> BTreeMap<DirectoryId, u32> {
        self.bypassed_with_brokers()
            .map(|(_, disk)| (disk.id, disk.status.severity()))
            .collect()
    }

    /// Returns the directories that are full or degrade the cluster's health, whether or not they are bypassed.
    pub(crate) fn unreliable(&self) -> BTreeSet<DirectoryId> {
        let unreliable = self.judge.disks().filter(|(_, disk)| {
            disk.is_outlier
                || disk.status.is_full()
                || disk
                    .status
                    .fault
                    .as_ref()
                    .is_some_and(DiskFault::is_serious)
        });
        unreliable.map(|(_, disk)| disk.id).collect()
    }

    /// Returns the brokers that have a bypassed directory.
    pub(crate) fn slow_brokers(&self) -> Vec<BrokerId> {
        self.bypassed_with_brokers()
            .map(|(broker, _)| broker)
            .collect()
    }

    /// Describes the faults of a broker's disks.
    pub(crate) fn problems(&self, broker: BrokerId, now: MonotonicTime) -> Vec<Problem> {
        let disks = self.judge.disks_of(broker).iter();
        disks
            .filter_map(|disk| disk_problem("the log directory", disk, now))
            .collect()
    }
}

/// Describes a disk's fault. A hung or failed disk can stop its node, so an old report still counts.
pub(crate) fn disk_problem(noun: &str, disk: &JudgedDisk, now: MonotonicTime) -> Option<Problem> {
    let mut problem = Problem::of_disk(noun, &disk.status, disk.is_outlier)?;
    if let Some(age_ms) = disk.stale_ms(now) {
        problem.cause += &format!(" (last reported {} s ago)", age_ms / 1_000);
    }
    Some(problem)
}

/// Describes a controller's disk that is full or nearly so. Brokers report their own space.
pub(crate) fn space_problem(noun: &str, status: &DiskStatus) -> Option<Problem> {
    const LOW_BYTES: u64 = 256 << 20;
    let free_bytes = status.free_bytes.filter(|free| *free < LOW_BYTES)?;
    let (severity, state) = if status.is_full() {
        (Severity::Degraded, "full")
    } else {
        (Severity::Note, "nearly full")
    };
    Some(Problem {
        kind: kinds::DISK_SPACE.to_owned(),
        severity,
        summary: format!("{noun} {} is {state}", status.path),
        cause: format!("its file system has {} MiB free", free_bytes >> 20),
        remedy: "free space or enlarge the volume; a controller exits when a write fails"
            .to_owned(),
        partitions: 0,
    })
}

/// Logs the disks of `node` that have become outliers, or have recovered.
pub(crate) fn log_disk_verdicts(node: impl Display, changed: &[JudgedDisk]) {
    for disk in changed {
        let path = &disk.status.path;
        match disk.status.fault.as_ref().filter(|_| disk.is_outlier) {
            Some(fault) => {
                tracing::warn!(%node, path, %fault, "a disk is far worse than its peers")
            }
            None => tracing::info!(%node, path, "a disk has recovered"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_or_failing_disk_is_unreliable_even_without_better_peers() {
        let id = DirectoryId::from_uuid(uuid::Uuid::from_u128(700));
        let failing = DiskStatus {
            fault: Some(DiskFault::failing("I/O error".to_owned())),
            ..DiskStatus::default()
        };
        let full = DiskStatus {
            free_bytes: Some(0),
            ..DiskStatus::default()
        };
        for status in [failing, full] {
            let mut disks = BrokerDisks::default();
            disks
                .judge
                .record(MonotonicTime(0), BrokerId(1), &[(id, status)]);
            assert!(disks.bypassed().is_empty());
            assert_eq!(disks.unreliable(), [id].into());
        }
    }
}
