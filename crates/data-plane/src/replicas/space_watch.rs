//! [`SpaceWatch`]: reports replicas that stay out of disk space, so that leadership moves away.
//!
//! A brief shortage is not worth an election, so reporting starts after [`TIMEOUT`]. It continues
//! after resigning, so that leadership does not return to a full disk.
//!
//! A caught-up follower appends nothing and would never notice free space, so its directory is
//! probed periodically.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, MissedTickBehavior};
use trimaran_types::limits::REPLICAS_REPORTED_MAX;
use trimaran_types::{DirectoryId, TopicIdPartition};

use super::Replicas;
use crate::partition::{Event, PartitionHandle, PartitionRole};

/// The interval between checks for full disks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long a replica is out of space before it is reported: longer than a burst, and shorter than
/// `delivery.timeout.ms` (two minutes).
const TIMEOUT: Duration = Duration::from_secs(5);

/// The number of checks between probes of a directory.
const CHECKS_PER_PROBE: u32 = 5;

/// The free space at which a directory no longer counts as full. This is the default maximum batch
/// size.
const SPACE_BYTES_MIN: u64 = 1024 * 1024;

/// Tracks when each replica ran out of disk space. Performs no I/O.
#[derive(Debug, Default)]
struct SpaceWatch {
    since: BTreeMap<TopicIdPartition, Instant>,
}

/// A replica that is currently out of space, and whether it is the leader.
type OutOfSpaceReplica = (TopicIdPartition, bool);

impl SpaceWatch {
    /// Records the replicas that are out of space, and returns those past the timeout: leaders
    /// first, up to the heartbeat limit.
    fn update(&mut self, now: Instant, lacking: &[OutOfSpaceReplica]) -> Vec<TopicIdPartition> {
        let ids: BTreeSet<TopicIdPartition> = lacking.iter().map(|(id, _)| *id).collect();
        self.since.retain(|id, _| ids.contains(id));
        for id in ids {
            self.since.entry(id).or_insert(now);
        }
        let is_past_timeout = |id: &TopicIdPartition| {
            let since = self.since.get(id);
            since.is_some_and(|since| now.saturating_duration_since(*since) >= TIMEOUT)
        };
        let mut reported: Vec<(bool, TopicIdPartition)> = lacking
            .iter()
            .filter(|(id, _)| is_past_timeout(id))
            .map(|(id, leads)| (!leads, *id))
            .collect();
        reported.sort_unstable();
        reported.truncate(REPLICAS_REPORTED_MAX);
        reported.into_iter().map(|(_, id)| id).collect()
    }
}

fn leads(handle: &PartitionHandle) -> bool {
    handle.status().role == PartitionRole::Leader
}

impl Replicas {
    /// Monitors replicas that are out of space, until dropped.
    pub async fn watch_free_space(self: Arc<Self>) {
        let mut watch = SpaceWatch::default();
        let mut interval = tokio::time::interval(CHECK_INTERVAL);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for check in (1..=u32::MAX).cycle() {
            interval.tick().await;
            let alarm = &self.shared.alarms.out_of_space;
            let mut lacking = match alarm.take() {
                true => self.table.open_where(|handle| handle.status().lacks_space),
                false => Vec::new(),
            };
            if !lacking.is_empty() {
                alarm.raise();
            }
            let current: Vec<OutOfSpaceReplica> = lacking
                .iter()
                .map(|replica| (replica.id(), leads(replica)))
                .collect();
            self.report_out_of_space(watch.update(Instant::now(), &current));
            lacking.retain(|handle| !leads(handle));
            if check.is_multiple_of(CHECKS_PER_PROBE) && !lacking.is_empty() {
                self.probe_free_space(lacking).await;
            }
        }
    }

    /// Notifies the given followers whose directory has free space again.
    async fn probe_free_space(self: &Arc<Self>, lacking: Vec<PartitionHandle>) {
        let ids: BTreeSet<DirectoryId> =
            lacking.iter().map(PartitionHandle::directory_id).collect();
        let replicas = Arc::clone(self);
        let probe = trimaran_runtime::spawn_blocking(move || {
            let mut with_space = ids;
            with_space.retain(|id| replicas.has_free_space(*id));
            with_space
        });
        let with_space = match probe.await {
            Ok(with_space) => with_space,
            Err(error) => {
                tracing::error!(
                    %error,
                    "cannot check for free space: a task has panicked, please report it"
                );
                return;
            }
        };
        for handle in lacking {
            if with_space.contains(&handle.directory_id()) {
                handle.send(Event::SpaceAvailable).await;
            }
        }
    }

    /// Returns whether the directory has free space for an append of the default maximum size.
    /// Blocks.
    pub(crate) fn has_free_space(&self, id: DirectoryId) -> bool {
        let Some(log_dir) = self.dirs.get(id) else {
            return false;
        };
        log_dir
            .dir()
            .has_free_space(SPACE_BYTES_MIN)
            .unwrap_or_else(|error| {
                tracing::warn!(
                    directory = %id,
                    %error,
                    "cannot determine the free space of a log directory"
                );
                false
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use trimaran_types::{PartitionIndex, TopicId};

    fn id(number: u32) -> TopicIdPartition {
        TopicIdPartition {
            topic_id: TopicId::from_uuid(uuid::Uuid::from_u128(7)),
            partition: PartitionIndex(number),
        }
    }

    #[test]
    fn replica_is_reported_after_the_timeout_until_it_has_space() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut watch = SpaceWatch::default();
        assert_eq!(watch.update(at(0), &[(id(1), true)]), []);
        assert_eq!(
            watch.update(at(4_999), &[(id(1), true), (id(2), false)]),
            []
        );
        assert_eq!(watch.update(at(5_000), &[(id(1), true)]), [id(1)]);
        // Losing leadership does not end the report.
        assert_eq!(watch.update(at(6_000), &[(id(1), false)]), [id(1)]);
        assert_eq!(watch.update(at(7_000), &[]), []);
        assert_eq!(watch.update(at(8_000), &[(id(1), true)]), []);
        assert_eq!(watch.update(at(12_999), &[(id(1), true)]), []);
        assert_eq!(watch.update(at(13_000), &[(id(1), true)]), [id(1)]);
    }

    #[test]
    fn report_lists_leaders_first_up_to_the_heartbeat_limit() {
        let start = Instant::now();
        let mut watch = SpaceWatch::default();
        let lacking: Vec<OutOfSpaceReplica> = (0..1_500)
            .map(|index| (id(index), index % 2 == 1))
            .collect();
        assert_eq!(watch.update(start, &lacking), []);
        let reported = watch.update(start + TIMEOUT, &lacking);
        assert_eq!(reported.len(), REPLICAS_REPORTED_MAX);
        let leaders: Vec<_> = (0..750).map(|index| id(2 * index + 1)).collect();
        assert_eq!(reported[..750], leaders);
        assert_eq!(
            reported[750..],
            (0..250).map(|index| id(2 * index)).collect::<Vec<_>>()
        );
    }
}
