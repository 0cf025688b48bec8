//! Interrupts the work that a cluster does on its own data: self-healing, moves between log
//! directories, and parking.

use std::rc::Rc;
use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;
use trimaran_api::paths;
use trimaran_api::rest::nodes::LogDirList;
use trimaran_types::BrokerId;

use super::{FaultKind, Injector, Mode, Outcome, Role};
use crate::checks::wait_for;
use crate::cluster::{LOG_DIRS, Node};
use crate::runtime::{elapsed, random};

/// How long a broker waits for the rename at which it crashes.
const STEP_WAIT: Duration = Duration::from_secs(20);
const MOVE_LIMIT: Duration = Duration::from_secs(300);
const HEALING_LIMIT: Duration = Duration::from_secs(600);

impl Injector {
    pub(super) async fn crash_broker_at_step(&self) -> Outcome {
        if let Some(target) = self.choose(Role::Broker) {
            self.crash_at_step(&target.node).await;
        }
        Ok(())
    }

    async fn crash_at_step(&self, node: &Rc<Node>) {
        let (disk, end) = (
            node.log_disk().expect("the node is a broker"),
            elapsed() + STEP_WAIT,
        );
        let step = random::between(0, 40);
        disk.kill_at_step(Some(step));
        node.may_exit.set(true);
        while disk.awaits_step() && elapsed() < end {
            sleep(self.cluster.settings.tick).await;
        }
        disk.kill_at_step(None);
        if random::one_in(2) {
            node.kill();
        } else {
            node.cut_power();
        }
        node.may_exit.set(false);
        self.record(
            FaultKind::CrashAtStep,
            &format!("{} at step {step}", node.name()),
        );
        sleep(random::seconds(0, 10)).await;
        node.start();
    }

    /// Requests a few moves, and checks that they end.
    pub(super) async fn move_between_directories(&self) -> Outcome {
        let Some(target) = self
            .choose(Role::Broker)
            .filter(|_| self.cluster.settings.has_two_dirs)
        else {
            return Ok(());
        };
        let (node, image, admin) = (
            &target.node,
            self.cluster.metadata.image(),
            &self.cluster.admin,
        );
        let path = paths::fill(paths::LOG_DIRS, &[&node.id]);
        let request_moves = async {
            for replica in random::shuffled(image.partitions_hosted_on(BrokerId(node.id)))
                .into_iter()
                .take(6)
            {
                let request = json!({
                    "topic": replica.topic.name,
                    "partition": replica.partition,
                    "path": random::pick(&LOG_DIRS),
                });
                if admin.post(node, &path, &request).await.is_ok() {
                    self.record(
                        FaultKind::DirectoryMove,
                        &format!("{request} on {}", node.name()),
                    );
                }
            }
        };
        if random::one_in(3) {
            request_moves.await;
        } else {
            tokio::join!(request_moves, self.crash_at_step(node));
        }
        wait_for("directory-moves-end", MOVE_LIMIT, async || {
            let dirs: LogDirList = admin.get(node, &path).await?;
            let mut replicas = dirs
                .log_dirs
                .iter()
                .flat_map(|it| it.topics.values().flatten());
            replicas
                .find(|it| it.is_future)
                .map_or(Ok(()), |_| Err(format!("{} has {dirs:?}", node.name())))
        })
        .await
    }

    pub(super) async fn destroy_broker(&self, mode: Mode) -> Outcome {
        let Some(target) = self
            .choose(Role::Broker)
            .filter(|_| self.cluster.settings.heals && self.cluster.brokers.len() > 3)
        else {
            return Ok(());
        };
        let node = &target.node;
        node.wipe();
        self.hold(FaultKind::DestroyedBroker, node.name(), mode)
            .await?;
        wait_for("self-healing", HEALING_LIMIT, async || {
            let image = self.cluster.metadata.image();
            let remaining = image.partitions_hosted_on(BrokerId(node.id)).next();
            remaining.map_or(Ok(()), |it| {
                Err(format!(
                    "{}-{} is still on {}: {:?}",
                    it.topic.name,
                    it.partition,
                    node.name(),
                    it.state
                ))
            })
        })
        .await?;
        node.start();
        Ok(())
    }
}
