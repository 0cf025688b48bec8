//! What operators do to the controllers' machines: they restore, lose, move and copy them.

use std::rc::Rc;
use std::time::Duration;

use tokio::time::sleep;

use super::{Disaster, Outcome, Search};
use crate::checks::wait_for;
use crate::cluster::{CONTROLLERS, Node};
use crate::runtime::{Violation, random};

const COPY_IS_REJECTED: &str = "copy-is-rejected";
/// The time in which a copy must exit. A controller's copy campaigns several times first.
const REJECTION_LIMIT: Duration = Duration::from_secs(120);

impl Search<'_> {
    pub(super) fn save_controller_snapshots(&self) {
        let mut snapshots = self.controller_snapshots.borrow_mut();
        for node in &self.cluster.controllers {
            let disk = node.metadata_disk().expect("the node is a controller");
            snapshots.entry(node.id).or_default().push(disk.snapshot());
        }
    }

    /// Returns the volumes of some of the stopped `nodes` to earlier moments, if they are controllers.
    pub(super) fn restore_controllers(&self, nodes: &[Rc<Node>]) {
        if !self.enabled.contains(&Disaster::RestoredController) {
            return;
        }
        let percent = random::pick(&[0, 50, 100]);
        for node in nodes.iter().filter(|_| random::between(1, 100) <= percent) {
            let Some(disk) = node.metadata_disk() else {
                continue;
            };
            let snapshots = &self.controller_snapshots.borrow()[&node.id];
            let count = snapshots.len();
            let number = random::pick(&[count, random::between(1, count as u64) as usize]);
            disk.restore(&snapshots[number - 1]);
            let subject = format!("{}: snapshot {number} of {count}", node.name());
            self.record(Disaster::RestoredController, &subject);
            // One controller copies the entries from the others, unless its snapshot is of a former voter.
            let is_harmless = nodes.len() == 1
                && self.cluster.controllers.len() > 1
                && !self.is_quorum_affected.get();
            self.allow_lost_metadata(is_harmless);
        }
    }

    fn allow_lost_metadata(&self, must_recover: bool) {
        self.is_quorum_affected.set(true);
        self.cluster.metadata.allow_forks();
        let controllers = self.cluster.controllers.iter();
        controllers.for_each(|it| it.may_exit.set(true));
        if !must_recover {
            self.is_damage_evident.set(false);
            self.expectations.borrow_mut().allow_any_failure();
        }
    }

    /// Reserves all controllers, if there are several and no other event uses one.
    fn reserve_quorum(&self) -> Option<Vec<Rc<Node>>> {
        let nodes = random::shuffled(self.cluster.controllers.iter().cloned());
        let is_free = |node: &Rc<Node>| !self.reserved.borrow().contains(node.name());
        (nodes.len() == CONTROLLERS as usize && nodes.iter().all(is_free))
            .then(|| self.reserve(nodes))
    }

    fn release(&self, nodes: &[Rc<Node>]) {
        let mut reserved = self.reserved.borrow_mut();
        reserved.retain(|name| nodes.iter().all(|it| it.name() != *name));
    }

    /// Stops the survivor, which then misses some changes, and later the others. After the recovery they
    /// return, with their old disks or with empty ones.
    pub(super) async fn lose_majority(&self) -> Outcome {
        // The survivor must be a voter in its own log.
        let is_settled = !self.is_quorum_affected.get();
        let Some(nodes) = is_settled.then(|| self.reserve_quorum()).flatten() else {
            return Ok(());
        };
        let (survivor, lost) = (&nodes[0], &nodes[1..]);
        survivor.cut_power();
        sleep(random::seconds(0, random::pick(&[0, 15]))).await;
        lost.iter().for_each(|it| it.cut_power());
        self.record(Disaster::LostMajority, survivor.name());
        self.allow_lost_metadata(false);
        sleep(random::seconds(0, 5)).await;
        let brokers = self.cluster.brokers.iter();
        let images = brokers.filter_map(|it| it.image_file().filter(|_| random::one_in(3)));
        self.recover_on(survivor, images.collect())
            .await
            .map_err(|cause| Violation::new("quorum-recovers", cause))?;
        sleep(random::seconds(2, 10)).await;
        for node in lost {
            if random::one_in(2) {
                self.empty_controller(node);
            }
            node.start();
        }
        self.release(&nodes);
        Ok(())
    }

    /// The first controller never moves, because a node with an empty disk needs one address.
    pub(super) async fn move_controller(&self) -> Outcome {
        let movable = random::shuffled(self.cluster.controllers.iter().skip(1).cloned());
        for node in self.reserve(movable.into_iter().take(1).collect()) {
            node.kill();
            node.change_address();
            self.record(Disaster::MovedController, &node.http_address());
            self.is_quorum_affected.set(true);
            sleep(random::seconds(0, 5)).await;
            node.start();
            self.release(&[node]);
        }
        Ok(())
    }

    /// Starts a copy of a node of the healthy cluster, and again while its original is down.
    pub(super) async fn copy_node(&self, round: u32) -> Outcome {
        let cluster = &self.cluster;
        // The copy of a controller contacts only the others' addresses in its file, so it is isolated if none of those is current.
        let is_visible = |it: &&Rc<Node>| {
            let mut others = cluster.controllers.iter().filter(|other| other.id != it.id);
            it.is_broker() || others.any(|other| !other.has_moved())
        };
        let original = random::pick(&cluster.nodes().filter(is_visible).collect::<Vec<_>>());
        let copy = original.copy(&format!("copy-{round}"), &cluster.settings);
        self.record(Disaster::CopiedNode, original.name());
        copy.may_exit.set(true);
        let exits = original.exits.get();
        let has_exited = async || match copy.is_running() {
            true => Err(format!("the copy of {} still runs", original.name())),
            false => Ok(()),
        };
        copy.start();
        wait_for(COPY_IS_REJECTED, REJECTION_LIMIT, has_exited).await?;
        if original.exits.get() > exits {
            let detail = format!("{} has exited, like its copy", original.name());
            return Err(Violation::new(COPY_IS_REJECTED, detail));
        }
        original.kill();
        self.expectations.borrow_mut().stopped_nodes += 1;
        copy.start();
        wait_for(COPY_IS_REJECTED, REJECTION_LIMIT, has_exited).await?;
        original.start();
        Box::pin(self.settle()).await.map(drop)
    }
}
