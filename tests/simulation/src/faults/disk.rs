//! Faults of disks.

use std::time::Duration;

use tokio::time::sleep;
use trimaran_records::BatchHeader;
use trimaran_sim_disk::FailingCalls;

use super::{FaultKind, Injector, Mode, Outcome, Role};
use crate::checks::{replicas, wait_for};
use crate::cluster::Disk;
use crate::runtime::random;
use crate::workloads::awaits_undelete;

/// The time in which a corrupt segment must be replaced: three times the longest scrub interval.
const REPAIR_LIMIT: Duration = Duration::from_secs(180);
/// The time from a failed start of a broker to its exit.
const EXIT_DELAY_MAX: Duration = Duration::from_secs(2);
/// The position in a batch from which the checksum covers it.
const CHECKSUMMED_FROM: u64 = 21;

/// The latency of a sick disk is random up to this, so some of its syncs are quick.
const SICK_LATENCY_MAX: Duration = Duration::from_secs(20);
/// The time in which a follower with such a disk must leave the ISR. A leader hands over first.
const BYPASS_LIMIT: Duration = Duration::from_secs(30);

impl Injector {
    pub(super) async fn slow_down_disk(&self, role: Role, mode: Mode) -> Outcome {
        let Some(target) = self.choose(role) else {
            return Ok(());
        };
        if Self::affects_one_broker(&target.node, role, mode) {
            target.node.slow_down_disk(SICK_LATENCY_MAX);
            self.probe
                .expect_bypass(&target.node, BYPASS_LIMIT, 2 * BYPASS_LIMIT)
                .await?;
        }
        let latency = Duration::from_millis(match mode {
            Mode::Storm => random::pick(&[200, 2_000, 15_000]),
            Mode::Lasting => random::pick(&[50, 300]),
        });
        target.node.slow_down_disk(latency);
        let subject = format!("{} by {latency:?}", target.node.name());
        self.hold(FaultKind::SlowDisk, &subject, mode).await?;
        target.node.slow_down_disk(Duration::ZERO);
        Ok(())
    }

    /// Fills a broker's disk. The broker must recover without a restart.
    pub(super) async fn fill_disk(&self, mode: Mode) -> Outcome {
        let Some(target) = self.choose(Role::Broker) else {
            return Ok(());
        };
        let node = &target.node;
        let disk = node.log_disk().expect("the node is a broker");
        disk.limit_free_bytes(random::pick(&[0, 0, 8_192]));
        // In a storm the broker may still be starting, and then fail to create its files.
        node.may_exit.set(mode == Mode::Storm);
        self.hold(FaultKind::FullDisk, node.name(), mode).await?;
        disk.heal();
        if mode == Mode::Storm {
            sleep(EXIT_DELAY_MAX).await;
        }
        node.may_exit.set(false);
        Ok(())
    }

    /// Makes writes or syncs fail, and then repairs the disk and restarts the node. Reads do not
    /// fail, because a broker discards a replica that it cannot read.
    pub(super) async fn fail_disk(&self, role: Role, mode: Mode) -> Outcome {
        let Some(target) = self.choose(role) else {
            return Ok(());
        };
        let node = &target.node;
        node.may_exit.set(true);
        match &node.disk {
            Disk::Controller(disk) => disk.set_failing(true),
            Disk::Broker(disk) => {
                let calls = random::pick(&[FailingCalls::Writes, FailingCalls::Syncs]);
                disk.fail(calls, random::pick(&[1, 5, 50]));
            }
        }
        self.hold(FaultKind::FailingDisk, node.name(), mode).await?;
        match &node.disk {
            Disk::Controller(disk) => disk.set_failing(false),
            Disk::Broker(disk) => disk.heal(),
        }
        node.kill();
        node.start();
        node.may_exit.set(false);
        Ok(())
    }

    pub(super) async fn wipe_broker(&self, mode: Mode) -> Outcome {
        let Some(target) = self.choose(Role::Broker) else {
            return Ok(());
        };
        target.node.wipe();
        self.hold(FaultKind::WipedBroker, target.node.name(), mode)
            .await?;
        target.node.start();
        Ok(())
    }

    /// Flips a bit in the first batch of a closed segment, and waits until that segment is gone or
    /// has other contents.
    pub(super) async fn corrupt_segment(&self) -> Outcome {
        let Some(target) = self.choose(Role::Broker) else {
            return Ok(());
        };
        let node = &target.node;
        let disk = node.log_disk().expect("the node is a broker");
        let image = self.cluster.metadata.image();
        let mut closed = Vec::new();
        // One topic is deleted and restored every few seconds. That renames its files, and ends each scrub of it.
        let lasting = image.partitions().filter(|it| !awaits_undelete(it.topic));
        for partition in lasting.filter(|it| it.state.isr.len() >= 3) {
            let name = format!("{}-{}", partition.topic.name, partition.partition.0);
            if partition.state.isr.iter().any(|id| id.0 == node.id) {
                closed.extend(replicas::segments(disk, &name).into_iter().rev().skip(1));
            }
        }
        let Some((path, header)) = random::shuffled(closed).into_iter().find_map(|path| {
            let header = BatchHeader::parse(&disk.read(&path)?).ok()?;
            Some((path, header))
        }) else {
            return Ok(());
        };
        let bit = random::between(CHECKSUMMED_FROM * 8, header.total_bytes() as u64 * 8 - 1);
        if !disk.flip_bit(&path, bit) {
            return Ok(());
        }
        let corrupt = disk.read(&path);
        let subject = format!("{} on {}", path.display(), node.name());
        self.record(FaultKind::Corruption, &subject);
        wait_for("P-CORRUPT repair", REPAIR_LIMIT, async || {
            if disk.read(&path) == corrupt {
                return Err(format!("{subject} is still corrupt"));
            }
            Ok(())
        })
        .await
    }
}
