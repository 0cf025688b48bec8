//! Faults of processes, power and clocks.

use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;

use super::{FaultKind, Injector, Mode, Outcome, Role};
use crate::checks::check_fenced;
use crate::runtime::{Violation, elapsed, random};

/// The largest jump of a wall clock. It is below `message.timestamp.after.max.ms`, beyond which a
/// broker is right to reject the clients' records.
const CLOCK_JUMP_MAX_MS: u64 = 30 * 60 * 1_000;

impl Injector {
    pub(super) async fn stop_node(&self, kind: FaultKind, role: Role, mode: Mode) -> Outcome {
        let Some(target) = self.choose(role) else {
            return Ok(());
        };
        let node = &target.node;
        match kind {
            FaultKind::Crash => node.kill(),
            FaultKind::LongAbsence if random::one_in(2) => node.shut_down().await?,
            _ => node.cut_power(),
        }
        self.hold(kind, node.name(), mode).await?;
        // A broker without replicas is not missed.
        let image = self.cluster.metadata.image();
        let mut replicas = image.partitions().flat_map(|it| it.state.replicas.iter());
        if mode == Mode::Lasting && (!node.is_broker() || replicas.any(|id| id.0 == node.id)) {
            self.probe.expect_unhealthy(node.name()).await?;
        }
        node.start();
        Ok(())
    }

    /// Cuts the power of all nodes that no other fault has reserved, and restarts them one by one.
    pub(super) async fn cut_all_power(&self) -> Outcome {
        let nodes = self.candidates(Role::Any);
        let targets: Vec<_> = nodes.iter().filter_map(|it| self.reserve(it)).collect();
        if random::one_in(2) {
            // A healthy disk rarely has unsynced data at the moment of the cut.
            for target in &targets {
                target.node.slow_down_disk(Duration::from_secs(1));
            }
            sleep(random::seconds(1, 4)).await;
        }
        for target in &targets {
            target.node.cut_power();
            target.node.slow_down_disk(Duration::ZERO);
        }
        let subject = format!("{} nodes", targets.len());
        self.record(FaultKind::TotalPowerCut, &subject);
        for target in targets {
            sleep(random::seconds(0, 3)).await;
            target.node.start();
        }
        Ok(())
    }

    pub(super) async fn pause(&self, role: Role, mode: Mode) -> Outcome {
        let Some(target) = self.choose(role) else {
            return Ok(());
        };
        target.node.machine.set_paused(true);
        let paused_at = elapsed();
        let is_only_fault = Self::affects_one_broker(&target.node, role, mode);
        if is_only_fault {
            let (follower_limit, leader_limit) = self.cluster.settings.silence_limits();
            self.probe
                .expect_bypass(&target.node, follower_limit, leader_limit)
                .await?;
        }
        self.hold(FaultKind::Pause, target.node.name(), mode)
            .await?;
        if is_only_fault {
            check_fenced(&self.cluster, &target.node, elapsed() - paused_at)?;
        }
        target.node.machine.set_paused(false);
        Ok(())
    }

    pub(super) async fn restart_all(&self) -> Outcome {
        self.record(FaultKind::RollingRestart, "all nodes");
        for node in self.candidates(Role::Any) {
            let Some(_target) = self.reserve(&node) else {
                continue;
            };
            node.shut_down().await?;
            self.expect_placement().await?;
            sleep(random::seconds(0, 2)).await;
            node.start();
            sleep(random::seconds(0, 5)).await;
        }
        Ok(())
    }

    /// Checks that a stopped broker still counts towards the replication factor of a new topic.
    async fn expect_placement(&self) -> Outcome {
        let count_brokers = || {
            let image = self.cluster.metadata.image();
            image
                .brokers
                .iter()
                .filter(|it| !it.directories.is_empty() && !image.is_cordoned(it.broker_id))
                .count()
        };
        let brokers = count_brokers();
        let body =
            json!({ "name": "placed", "replication_factor": brokers, "validate_only": true });
        let is_rejected = async || {
            self.cluster
                .change("/v1/topics", &body)
                .await
                .is_err_and(|it| it.contains("usable brokers"))
        };
        if !is_rejected().await {
            return Ok(());
        }
        // Another fault may have just taken a broker's disk, so let the model of the metadata catch up.
        sleep(Duration::from_secs(30)).await;
        if is_rejected().await && count_brokers() >= brokers {
            let detail =
                format!("{brokers} brokers are registered, but a topic cannot use them all");
            return Err(Violation::new("restart-blocks-nothing", detail));
        }
        Ok(())
    }

    pub(super) async fn jump_clock(&self, mode: Mode) -> Outcome {
        let node = random::pick(&self.candidates(Role::Any));
        let jump_max = random::pick(&[1_000, 60_000, CLOCK_JUMP_MAX_MS]);
        let offset_ms = random::between(1, jump_max).cast_signed() * random::pick(&[-1, 1]);
        node.machine.set_clock_offset_ms(offset_ms);
        let subject = format!("{} by {offset_ms} ms", node.name());
        self.hold(FaultKind::ClockJump, &subject, mode).await?;
        node.machine.set_clock_offset_ms(0);
        Ok(())
    }
}
