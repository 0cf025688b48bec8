//! Reports slow and silent leaders to the controllers, and slow disks to the operator (ADR 0050).

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use trimaran_types::heartbeat::StragglingLeaders;
use trimaran_types::limits::REPLICAS_REPORTED_MAX;
use trimaran_types::{BrokerEpoch, BrokerId, LeaderEpoch, TopicIdPartition};

use super::Replicas;
use crate::stragglers::StragglerReport;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// A directory hands over its leaderships when writes have blocked its threads for this long. Its
/// leaders cannot notice that themselves. A saturated disk can block a write for several seconds.
const HUNG_WRITE_TIMEOUT: Duration = Duration::from_secs(9);
/// The least delay that can explain why a directory's replicas are out of sync.
const SLOW_DISK_DELAY: Duration = Duration::from_millis(100);

/// A slow log directory, whose replicas are out of sync.
#[derive(Debug)]
pub struct SlowDir {
    /// The directory's path.
    pub path: PathBuf,
    /// How long its syncs or writes take.
    pub delay: Duration,
    /// The number of its replicas that are outside their ISR.
    pub out_of_sync: usize,
}

impl Replicas {
    /// Keeps the straggling leaders in the heartbeats up to date, until the future is dropped.
    pub async fn watch_stragglers(
        self: Arc<Self>,
        silent_leaders: impl Fn() -> Vec<(BrokerId, BrokerEpoch)>,
    ) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            self.report_stragglers(StragglingLeaders {
                slow: self.slow_leaderships(),
                silent: silent_leaders(),
                ..StragglingLeaders::default()
            });
        }
    }

    fn slow_leaderships(&self) -> Vec<(TopicIdPartition, LeaderEpoch)> {
        let (local, image) = (self.context.broker_id, self.context.current_image());
        let own = self
            .stragglers()
            .into_iter()
            .filter(|it| it.straggler.replica == local);
        let mut slow: Vec<_> = own.map(|it| (it.partition, it.leader_epoch)).collect();
        for dir in self
            .dirs
            .working()
            .filter(|it| it.probe_threads() >= HUNG_WRITE_TIMEOUT)
        {
            let led = image
                .partitions_led_by(local)
                .filter(|it| it.state.directory_of(local) == Some(dir.id()));
            slow.extend(led.map(|it| (it.id(), it.state.leader_epoch)));
        }
        slow.truncate(REPLICAS_REPORTED_MAX);
        slow
    }

    /// Returns the stragglers of the partitions that this broker leads. A follower counts while it is
    /// in service, but outside the ISR.
    pub fn stragglers(&self) -> Vec<StragglerReport> {
        let image = self.context.current_image();
        let mut reports = self.shared.stragglers.current(self.shared.clock.now());
        reports.retain(|report| {
            let replica = report.straggler.replica;
            image.brokers.is_active(replica)
                && image.partition(report.partition).is_some_and(|state| {
                    state.leader_epoch == report.leader_epoch
                        && (state.leader == Some(replica) || !state.isr.contains(&replica))
                })
        });
        reports
    }

    /// Returns the slow log directories.
    pub fn slow_dirs(&self) -> Vec<SlowDir> {
        let (local, image) = (self.context.broker_id, self.context.current_image());
        let slow = self.dirs.working().filter_map(|dir| {
            let delay = dir.flusher().recent_sync_time().max(dir.probe_threads());
            if delay < SLOW_DISK_DELAY {
                return None;
            }
            let out_of_sync = image
                .partitions_hosted_on(local)
                .filter(|it| {
                    it.state.directory_of(local) == Some(dir.id())
                        && !it.state.isr.contains(&local)
                        && !it.state.adding_replicas.contains(&local)
                })
                .count();
            (out_of_sync > 0).then(|| SlowDir {
                path: dir.dir.data_dir().to_owned(),
                delay,
                out_of_sync,
            })
        });
        slow.collect()
    }
}
