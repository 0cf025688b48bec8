//! Destroys a log directory of a broker while leaders are asking to add its replicas to their ISRs.

use std::path::Path;
use std::time::Duration;

use tokio::time::sleep;
use trimaran_metadata::{BrokerRegistration, PartitionRef};
use trimaran_types::{BrokerId, TopicIdPartition};

use super::links::{BlockedLinks, both_ways};
use super::{FaultKind, Injector, Outcome, Role};
use crate::checks::{WRITE_LIMIT, poll_until, replicas, wait_for};
use crate::cluster::{LOG_DIRS, Node};
use crate::runtime::{Violation, random};

/// A broker notices the failure when it next writes a checkpoint.
const DETECTION_LIMIT: Duration = Duration::from_secs(6);

fn name_of(partition: &PartitionRef<'_>) -> String {
    format!("{}-{}", partition.topic.name, partition.partition)
}

impl Injector {
    /// Delays the leaders' requests until the controllers know of the failure. Then all brokers
    /// crash, and the one with the empty directory starts first.
    pub(super) async fn lose_directory(&self) -> Outcome {
        let target = self.choose(Role::Broker);
        let Some(target) = target.filter(|_| self.cluster.settings.has_two_dirs) else {
            return Ok(());
        };
        let joiner = &target.node;
        let id = BrokerId(joiner.id);
        let brokers = self.cluster.brokers.iter();
        let others: Vec<_> = brokers.filter(|broker| broker.id != joiner.id).collect();
        let leaders: Vec<_> = others.iter().map(|broker| broker.machine).collect();
        let controllers = self.cluster.controllers.iter();
        let controllers: Vec<_> = controllers.map(|node| node.machine).collect();

        joiner.kill();
        let is_fenced = async || self.check_registration(id, |broker| broker.fenced);
        wait_for("sessions-expire", WRITE_LIMIT, is_fenced).await?;
        let held_fetches = BlockedLinks::new(both_ways(&[joiner.machine], &leaders));
        joiner.start();
        let is_active = async || self.check_registration(id, BrokerRegistration::is_active);
        wait_for("cluster-recovers", WRITE_LIMIT, is_active).await?;
        sleep(Duration::from_millis(500)).await;
        let held_requests = BlockedLinks::new(both_ways(&leaders, &controllers));
        drop(held_fetches);
        sleep(random::seconds(1, 3)).await;

        joiner.may_exit.set(true);
        let lost = self.remove_directory(joiner);
        self.record(FaultKind::LostDirectory, joiner.name());
        let has_failed =
            async || self.check_registration(id, |broker| broker.directories.len() == 1);
        let tick = self.cluster.settings.tick;
        let is_recorded = poll_until("", DETECTION_LIMIT, tick, has_failed)
            .await
            .is_ok();
        joiner.machine.set_paused(true);
        drop(held_requests);
        sleep(Duration::from_secs(3)).await;
        if is_recorded {
            self.check_not_admitted(joiner, &lost);
        }

        others.iter().for_each(|broker| broker.kill());
        sleep(Duration::from_secs(1)).await;
        joiner.kill();
        joiner.machine.set_paused(false);
        // The broker may have created files there again.
        self.remove_directory(joiner);
        joiner.may_exit.set(false);
        joiner.start();
        sleep(random::seconds(10, 20)).await;
        others.iter().for_each(|broker| broker.start());
        Ok(())
    }

    fn check_registration(
        &self,
        id: BrokerId,
        condition: impl Fn(&BrokerRegistration) -> bool,
    ) -> Result<(), String> {
        match self.cluster.metadata.image().brokers.get(id) {
            Some(broker) if condition(broker) => Ok(()),
            other => Err(format!("broker {id} is registered as {other:?}")),
        }
    }

    /// Removes the broker's second log directory, and returns the partitions whose logs it had.
    fn remove_directory(&self, broker: &Node) -> Vec<TopicIdPartition> {
        let mount = broker.log_disk().expect("the node is a broker").mount();
        let directory = Path::new(LOG_DIRS[1]);
        let image = self.cluster.metadata.image();
        let lost = image
            .partitions_hosted_on(BrokerId(broker.id))
            .filter(|partition| {
                mount
                    .list(&directory.join("logs").join(name_of(partition)))
                    .is_ok()
            })
            .map(|partition| partition.id())
            .collect();
        // The directory may be missing already.
        let _ = mount.remove_dir(directory);
        lost
    }

    fn check_not_admitted(&self, broker: &Node, lost: &[TopicIdPartition]) {
        let image = self.cluster.metadata.image();
        let disk = broker.log_disk().expect("the node is a broker");
        for partition in lost.iter().filter_map(|id| image.partition_ref(*id)) {
            let name = name_of(&partition);
            if partition.state.isr.contains(&BrokerId(broker.id))
                && replicas::segments(disk, &name).is_empty()
            {
                let detail = format!(
                    "{} joined the ISR of {name} without its log; no record was lost",
                    broker.name()
                );
                let violation = Violation::new("P-ISR member-has-log", detail);
                self.deferred_violation.set(Some(violation));
            }
        }
    }

    /// Fails if a replica was admitted without its log. A run checks this last, to show that the
    /// records survive even then.
    pub(crate) fn check_admissions(&self) -> Outcome {
        self.deferred_violation.take().map_or(Ok(()), Err)
    }
}
