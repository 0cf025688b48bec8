//! [`Stragglers`]: the replicas that this broker's leaders have found to be slow or silent (ADR 0050), for the
//! heartbeats and the problem report.
//!
//! Bounds: one entry for each replica of a local leader, and one for each other broker.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use trimaran_replication::leader::Straggler;
use trimaran_types::{BrokerId, LeaderEpoch, MonotonicTime, TopicIdPartition};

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
    contacts: Mutex<BTreeMap<BrokerId, MonotonicTime>>,
}

impl Stragglers {
    pub(crate) fn record_contact(&self, follower: BrokerId, now: MonotonicTime) {
        self.contacts.lock().insert(follower, now);
    }

    pub(crate) fn last_contact(&self, follower: BrokerId) -> MonotonicTime {
        self.contacts
            .lock()
            .get(&follower)
            .copied()
            .unwrap_or_default()
    }

    /// Stores a finding, and returns whether it is new.
    pub(crate) fn record(&self, report: StragglerReport) -> bool {
        self.reports
            .lock()
            .insert((report.partition, report.straggler.replica), report)
            .is_none()
    }

    pub(crate) fn current(&self, now: MonotonicTime) -> Vec<StragglerReport> {
        let mut reports = self.reports.lock();
        reports.retain(|_, report| now < report.straggler.until);
        reports.values().copied().collect()
    }
}
