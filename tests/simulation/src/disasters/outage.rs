//! An outage stops any set of nodes, damages the volumes of some, and starts the nodes in any order.

use std::rc::Rc;

use tokio::time::sleep;
use trimaran_sim_disk::VolumeSnapshot;

use super::ledger::Step;
use super::{Disaster, Outcome, Search};
use crate::cluster::Node;
use crate::runtime::random;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stop {
    Shutdown,
    Crash,
    PowerCut,
}

/// A broker whose volume an outage damages.
pub(super) struct Victim {
    pub(super) node: Rc<Node>,
    pub(super) disaster: Disaster,
    /// The volume a few seconds before the outage.
    pub(super) recent: VolumeSnapshot,
}

impl Search<'_> {
    pub(super) async fn stop_and_damage(&self) -> Outcome {
        self.run_outage(self.reserve_nodes()).await
    }

    pub(super) async fn stop_and_damage_controllers(&self) -> Outcome {
        let mut nodes = random::shuffled(self.cluster.controllers.iter().cloned());
        nodes.truncate(random::pick(&[1, 1, 2, 3]));
        self.run_outage(self.reserve(nodes)).await
    }

    async fn run_outage(&self, nodes: Vec<Rc<Node>>) -> Outcome {
        let victims = self.choose_victims(&nodes).await;
        self.stop_nodes(&nodes, &victims).await?;
        // No design can prevent a disaster between a broker's check of another copy and its own
        // deletion, so the deletions that are already under way end first.
        sleep(random::seconds(1, random::pick(&[2, 2, 10]))).await;
        for victim in &victims {
            self.damage(victim)?;
        }
        self.restore_controllers(&nodes);
        let gap_max = random::pick(&[0, 3, 3, 12]);
        for node in random::shuffled(nodes) {
            node.start();
            tracing::info!(target: "simulation", subject = node.name(), "start");
            sleep(random::seconds(0, gap_max)).await;
            self.reserved.borrow_mut().remove(node.name());
        }
        Ok(())
    }

    /// Reserves one broker, some brokers, all brokers or all nodes. The controllers come last.
    fn reserve_nodes(&self) -> Vec<Rc<Node>> {
        let mut nodes = random::shuffled(self.cluster.brokers.iter().cloned());
        let brokers = nodes.len();
        nodes.extend(self.cluster.controllers.iter().cloned());
        nodes.truncate(random::pick(&[1, 1, 2, brokers, nodes.len(), nodes.len()]));
        self.reserve(nodes)
    }

    /// Returns those of `nodes` that no other event has reserved.
    pub(super) fn reserve(&self, mut nodes: Vec<Rc<Node>>) -> Vec<Rc<Node>> {
        nodes.retain(|node| self.reserved.borrow_mut().insert(node.name()));
        self.expectations.borrow_mut().stopped_nodes += nodes.len();
        nodes
    }

    /// Draws the victims among `nodes`, and takes their snapshots at different moments.
    async fn choose_victims(&self, nodes: &[Rc<Node>]) -> Vec<Victim> {
        let mut disasters = self.enabled.clone();
        disasters.retain(|it| it.damages_volume());
        if disasters.is_empty() {
            return Vec::new();
        }
        let brokers = random::shuffled(nodes.iter().filter_map(|it| Some((it, it.log_disk()?))));
        let count = random::pick(&[0, 1, 1, 1, 1, 2, 2, brokers.len()]);
        let mut victims = Vec::new();
        for (node, disk) in brokers.into_iter().take(count) {
            victims.push(Victim {
                node: Rc::clone(node),
                disaster: random::pick(&disasters),
                recent: disk.snapshot(),
            });
            sleep(random::seconds(1, 3)).await;
        }
        victims
    }

    async fn stop_nodes(&self, nodes: &[Rc<Node>], victims: &[Victim]) -> Outcome {
        let stop = random::pick(&[Stop::Shutdown, Stop::Crash, Stop::PowerCut]);
        let is_staggered = random::one_in(3);
        let is_total = nodes.len() == self.cluster.nodes().count() && !is_staggered;
        if is_total && stop == Stop::PowerCut {
            self.record("total-power-cut", "all nodes");
        }
        for node in nodes {
            let loses_writes =
                |it: &Victim| Rc::ptr_eq(&it.node, node) && it.disaster == Disaster::LostWrites;
            let needs_power_cut = victims.iter().any(loses_writes);
            self.stop_node(
                node,
                if needs_power_cut {
                    Stop::PowerCut
                } else {
                    stop
                },
            )
            .await?;
            if is_staggered {
                sleep(random::seconds(0, 4)).await;
            }
        }
        Ok(())
    }

    async fn stop_node(&self, node: &Node, stop: Stop) -> Outcome {
        match stop {
            Stop::Shutdown => {
                self.record("shutdown", node.name());
                node.shut_down().await?;
                // The service manager would restart a process that had failed before the signal.
                node.kill();
                self.save_snapshot(node);
            }
            Stop::Crash => {
                self.record("crash", node.name());
                node.kill();
            }
            Stop::PowerCut => {
                self.record("power-cut", node.name());
                self.apply(Step::PowerCut, || node.cut_power())?;
            }
        }
        Ok(())
    }
}
