//! [`Stragglers`]: the followers that this broker's leaders have found to be slow or silent (ADR 0050).
//!
//! Bounds: one entry for each replica of a local leader, and one for each other broker.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use tokio::sync::watch;
use trimaran_metadata::{MetadataImage, PartitionState};
use trimaran_replication::leader::Straggler;
use trimaran_replication::{Bypass, FollowerPace};
use trimaran_types::{BrokerId, DirectoryId, LeaderEpoch, MonotonicTime, TopicIdPartition};

use crate::broker_times::BrokerTimes;
use crate::partition::Clock;

/// The log directories and the brokers that this broker's leaders keep out of their ISRs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Bypassed {
    directories: BTreeMap<DirectoryId, u32>,
    pub(crate) brokers: BTreeSet<BrokerId>,
}

impl Bypassed {
    /// Returns the verdict on the replica that `broker` has of a partition.
    pub(crate) fn of_replica(&self, state: &PartitionState, broker: BrokerId) -> Option<Bypass> {
        let directory = state.directory_of(broker);
        if let Some(&severity) = directory.and_then(|id| self.directories.get(&id)) {
            return Some(Bypass::Disk { severity });
        }
        self.brokers.contains(&broker).then_some(Bypass::Broker)
    }
}

/// A straggler, and the leadership that found it.
#[derive(Debug, Clone, Copy)]
pub struct StragglerReport {
    /// The partition.
    pub partition: TopicIdPartition,
    /// The epoch in which this broker led it.
    pub leader_epoch: LeaderEpoch,
    /// The finding.
    pub straggler: Straggler,
}

/// The findings of all local leaders, and the time of each follower's last request.
#[derive(Debug, Default)]
pub struct Stragglers {
    reports: Mutex<BTreeMap<(TopicIdPartition, BrokerId), StragglerReport>>,
    contacts: BrokerTimes,
    paces: Mutex<BTreeMap<BrokerId, FollowerPace>>,
    /// Whether a follower was late recently. Otherwise a timely append needs no lock.
    has_suspects: AtomicBool,
    pub(crate) bypassed: watch::Sender<Bypassed>,
}

impl Stragglers {
    pub(crate) fn record_pace(&self, follower: BrokerId, is_late: bool, clock: &Clock) {
        if is_late || self.has_suspects.load(Ordering::Relaxed) {
            let now = clock.now();
            let mut paces = self.paces.lock();
            paces.entry(follower).or_default().record(now, is_late);
            let has_suspects = paces.values().any(|pace| pace.is_suspect(now));
            self.has_suspects.store(has_suspects, Ordering::Relaxed);
        }
    }

    /// Publishes the controller's verdict on the `directories` with this broker's own on its followers,
    /// and discards the findings that have expired.
    pub(crate) fn publish_verdicts(
        &self,
        now: MonotonicTime,
        image: &MetadataImage,
        directories: BTreeMap<DirectoryId, u32>,
    ) {
        self.reports
            .lock()
            .retain(|_, report| now < report.straggler.until);
        let mut paces = self.paces.lock();
        paces.retain(|follower, _| image.brokers.is_active(*follower));
        let slow = paces.iter().filter(|(_, pace)| pace.is_slow(now));
        let latest = Bypassed {
            directories,
            brokers: slow.map(|(follower, _)| *follower).collect(),
        };
        drop(paces);
        if *self.bypassed.borrow() != latest {
            tracing::info!(directories = ?latest.directories, brokers = ?latest.brokers,
                "the set of bypassed log directories and followers has changed");
            self.bypassed.send_replace(latest);
        }
    }

    pub(crate) fn record_contact(&self, follower: BrokerId, now: MonotonicTime) {
        self.contacts.advance(follower, now.0);
    }

    pub(crate) fn last_contact(&self, follower: BrokerId) -> MonotonicTime {
        MonotonicTime(self.contacts.get(follower))
    }

    /// Stores a finding, and returns whether it is new.
    pub(crate) fn record(&self, report: StragglerReport) -> bool {
        self.reports
            .lock()
            .insert((report.partition, report.straggler.replica), report)
            .is_none()
    }

    pub(crate) fn current(&self) -> Vec<StragglerReport> {
        self.reports.lock().values().copied().collect()
    }
}
