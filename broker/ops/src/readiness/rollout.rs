//! [`Blocker`]: the reasons why a rolling update must not restart another broker yet.
//!
//! A broker has caught up when it is in the ISR of all its partitions, and its storage works. Two
//! kinds of partition are exempt, because they could block an update indefinitely although no
//! restart can harm them:
//!
//! - A partition that a reassignment is adding to this broker does not depend on it yet.
//! - A partition without a leader may be waiting for a broker that only the update can repair. It
//!   blocks for a limited time, so that an ordinary election can finish.

use std::collections::BTreeSet;

use trimaran_metadata::{BrokerRegistration, MetadataImage, PartitionState};
use trimaran_types::{BrokerEpoch, BrokerId};

use super::ReadinessReport;

/// The most partitions or directories that a reason names.
const NAMES_MAX: usize = 10;

/// What keeps a broker from having caught up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// The broker's image does not show its current registration as active.
    StaleMetadata,
    /// A log directory is offline.
    OfflineDirectory,
    /// A replica is corrupt or cannot be opened.
    ReplicaOutOfService,
    /// A partition has no leader, and this broker no longer has its data.
    ReplicaLost,
    /// A replica is outside the ISR of a partition that has a leader.
    ReplicaBehind,
    /// A partition has no leader.
    NoLeader,
}

/// One cause, and the partitions or log directories that it affects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Blocker {
    pub cause: Cause,
    count: usize,
    /// The names of the first [`NAMES_MAX`] of them.
    names: Vec<String>,
}

impl Blocker {
    /// Creates the blocker of a broker that has not seen itself active in the metadata yet.
    pub const fn stale_metadata() -> Self {
        Self {
            cause: Cause::StaleMetadata,
            count: 0,
            names: Vec::new(),
        }
    }

    /// Returns the cause and the remedy. Only the details contain names and numbers.
    pub fn reason(&self, with_details: bool) -> String {
        let text = match self.cause {
            Cause::StaleMetadata => "waiting for the metadata to show this broker as active",
            Cause::OfflineDirectory => {
                "a log directory is offline: repair the disk or remove it from log.dirs, then \
                 restart this broker"
            }
            Cause::ReplicaOutOfService => {
                "replicas are out of service: run `trimaran health` for the causes and remedies"
            }
            Cause::ReplicaLost => {
                "this broker has lost its replicas of partitions that have no leader: restore its \
                 volume or start another replica's broker, or accept the loss with `trimaran elect \
                 --unclean`"
            }
            Cause::ReplicaBehind => "replicas are not in sync with their leaders yet",
            Cause::NoLeader => "waiting for partitions to get a leader",
        };
        if !with_details || self.names.is_empty() {
            return text.to_owned();
        }
        let names = self.names.join(", ");
        match self.count - self.names.len() {
            0 => format!("{text} ({names})"),
            more => format!("{text} ({names} and {more} more)"),
        }
    }
}

/// Returns what keeps the broker with this id and epoch from having caught up, the most severe
/// cause first. `report` provides the state of its storage. O(its replicas).
pub fn find_blockers(
    broker: BrokerId,
    epoch: BrokerEpoch,
    image: &MetadataImage,
    report: &ReadinessReport,
) -> Vec<Blocker> {
    // Registering removes a broker from every ISR, so an older image may list a previous process.
    let registration = image.brokers.get(broker);
    let Some(registration) = registration.filter(|it| it.broker_epoch == epoch && it.is_active())
    else {
        return vec![Blocker::stale_metadata()];
    };
    let mut blockers = Vec::new();
    for dir in report.log_dirs.iter().filter(|dir| dir.failure.is_some()) {
        add(&mut blockers, Cause::OfflineDirectory, || {
            dir.path.display().to_string()
        });
    }
    let adding: BTreeSet<String> = image
        .partitions_hosted_on(broker)
        .filter(|partition| partition.state.adding_replicas.contains(&broker))
        .map(|partition| format!("{}-{}", partition.topic.name, partition.partition))
        .collect();
    let out_of_service = report.out_of_service.names.iter();
    for name in out_of_service.filter(|name| !adding.contains(*name)) {
        add(&mut blockers, Cause::ReplicaOutOfService, || name.clone());
    }
    for partition in image.partitions_hosted_on(broker) {
        if let Some(cause) = partition_cause(partition.state, registration) {
            add(&mut blockers, cause, || {
                format!("{}-{}", partition.topic.name, partition.partition)
            });
        }
    }
    blockers.sort_by_key(|blocker| blocker.cause);
    blockers
}

/// Returns the blocker of a broker that had caught up, and has left an ISR since. It has one only while another
/// active broker is in all of its ISRs, so that these blockers never remove every broker from service.
pub fn find_relapse(broker: BrokerId, image: &MetadataImage) -> Vec<Blocker> {
    let is_in_sync = |id: BrokerId| {
        let counts = image.replica_counts(id);
        let mut hosted = image.partitions_hosted_on(id);
        counts.in_sync == counts.replicas || !hosted.any(|partition| is_behind(partition.state, id))
    };
    let mut active = image.brokers.iter().filter(|other| other.is_active());
    let mut blockers = Vec::new();
    if is_in_sync(broker) || !active.any(|other| is_in_sync(other.broker_id)) {
        return blockers;
    }
    for partition in image.partitions_hosted_on(broker) {
        if is_behind(partition.state, broker) {
            add(&mut blockers, Cause::ReplicaBehind, || {
                format!("{}-{}", partition.topic.name, partition.partition)
            });
        }
    }
    blockers
}

fn is_behind(state: &PartitionState, replica: BrokerId) -> bool {
    state.leader.is_some()
        && !state.isr.contains(&replica)
        && !state.adding_replicas.contains(&replica)
}

fn partition_cause(state: &PartitionState, registration: &BrokerRegistration) -> Option<Cause> {
    let broker = registration.broker_id;
    if state.adding_replicas.contains(&broker) {
        return None;
    }
    if state.leader.is_some() {
        return is_behind(state, broker).then_some(Cause::ReplicaBehind);
    }
    match state.directory_of(broker) {
        Some(directory) if registration.directories.contains(&directory) => Some(Cause::NoLeader),
        // If the update itself loses the volumes, continuing would destroy the other brokers' data.
        _ => Some(Cause::ReplicaLost),
    }
}

fn add(blockers: &mut Vec<Blocker>, cause: Cause, name: impl FnOnce() -> String) {
    match blockers.iter_mut().find(|blocker| blocker.cause == cause) {
        Some(blocker) => {
            blocker.count += 1;
            if blocker.names.len() < NAMES_MAX {
                blocker.names.push(name());
            }
        }
        None => blockers.push(Blocker {
            cause,
            count: 1,
            names: vec![name()],
        }),
    }
}
