//! The operator who restores the quorum after a round, with the procedures of the recovery guide.

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::try_join_all;
use serde_json::json;
use tokio::time::sleep;
use trimaran_api::controller::QuorumStatus;
use trimaran_api::paths;
use trimaran_api::problems::{
    ProblemsResponse, RECOVER_FROM_BROKERS, RESTART_AFTER_RECOVERY, kinds,
};
use trimaran_controller::recover_embedded;
use trimaran_diagnosis::QuorumHealth;
use trimaran_types::ControllerId;

use super::{Outcome, Search};
use crate::cluster::Node;
use crate::runtime::{Violation, elapsed, random};

const QUORUM_RECOVERS: &str = "quorum-recovers";
const REPAIR_LIMIT: Duration = Duration::from_secs(400);
const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// How long nothing must have needed a repair. A broker takes seconds to notice outdated controllers.
const QUIET_PERIOD: Duration = Duration::from_secs(10);
/// After this time without an active controller, the operator recovers the quorum.
const ELECTION_LIMIT: Duration = Duration::from_secs(45);
/// A controller that has exited this often cannot start.
const EXITS_MAX: u32 = 2;

impl Search<'_> {
    /// Repairs the quorum until every controller is a voter and every running broker follows them.
    pub(super) async fn repair_quorum(&self) -> Outcome {
        let began = elapsed();
        let (mut quiet_since, mut led_at) = (began, began);
        while elapsed() < quiet_since + QUIET_PERIOD {
            sleep(POLL_INTERVAL).await;
            let state = match self.cluster.active_controller().await {
                Ok((active, quorum)) => {
                    led_at = elapsed();
                    let voters = self.repair_voters(&active, &quorum).await;
                    self.repair_brokers().await?.and(voters)
                }
                Err(cause) if elapsed() > led_at + ELECTION_LIMIT => {
                    self.recover_from_brokers().await?;
                    led_at = elapsed();
                    Err(cause)
                }
                Err(cause) => Err(cause),
            };
            if let Err(cause) = state {
                if elapsed() > began + REPAIR_LIMIT {
                    return Err(Violation::new(QUORUM_RECOVERS, cause));
                }
                quiet_since = elapsed();
            }
        }
        self.is_quorum_affected.set(false);
        Ok(())
    }

    /// Adds, moves or replaces the controllers that are not working voters, and describes one of them.
    async fn repair_voters(&self, active: &Node, quorum: &QuorumStatus) -> Result<(), String> {
        let (health, admin) = (QuorumHealth::from_status(quorum), &self.cluster.admin);
        let mut state = Ok(());
        for node in &self.cluster.controllers {
            let (id, address) = (ControllerId(node.id.into()), node.http_address());
            let voter = quorum.voters.iter().find(|it| it.controller_id == id);
            // A move needs this confirmation even if an election has already found the controller.
            let request = json!({ "controller_id": id, "address": address });
            let added = admin.post(active, paths::QUORUM_ADD, &request).await;
            if voter.is_some_and(|it| health.is_alive(it) && !it.is_catching_up) {
                continue;
            }
            let has_other_disk = added.as_ref().is_err_and(|it| it.contains("replaced disk"));
            if has_other_disk || node.exits.get() >= EXITS_MAX {
                let request = json!({ "controller_id": id });
                let removed = admin.post(active, paths::QUORUM_REMOVE, &request).await;
                if removed.is_ok() || voter.is_none() {
                    self.empty_controller(node);
                    node.start();
                }
            }
            state = Err(format!(
                "{} is {voter:?}; adding it: {added:?}",
                node.name()
            ));
        }
        state
    }

    /// Follows the advice of the brokers that do not follow the controllers, and describes one of them.
    async fn repair_brokers(&self) -> Outcome<Result<(), String>> {
        let mut state = Ok(());
        // A broker that has lost its identity exits at every start.
        for broker in self.cluster.brokers.iter().filter(|it| it.is_running()) {
            let response = self.cluster.admin.get(broker, paths::PROBLEMS).await;
            let ProblemsResponse { problems } = response.unwrap_or_default();
            let find = |kind: &str| problems.iter().find(|it| it.kind == kind);
            let Some(problem) = find(kinds::METADATA_FEED).or_else(|| find(kinds::STARTING)) else {
                continue;
            };
            state = Err(format!("{}: {}", broker.name(), problem.cause));
            if problem.cause.contains(RECOVER_FROM_BROKERS) {
                self.recover_from_brokers().await?;
                break;
            }
            if problem.cause.contains(RESTART_AFTER_RECOVERY) {
                self.record("operator-restarts", broker.name());
                broker.shut_down().await?;
                broker.start();
            }
        }
        Ok(state)
    }

    /// Stops all nodes, and recovers the quorum with the metadata of all brokers.
    async fn recover_from_brokers(&self) -> Outcome {
        let cluster = &self.cluster;
        for nodes in [&cluster.brokers, &cluster.controllers] {
            try_join_all(nodes.iter().map(|it| it.shut_down())).await?;
            // The service manager would restart a process that had failed before the signal.
            nodes.iter().for_each(|it| it.kill());
        }
        let images = Vec::from_iter(cluster.brokers.iter().filter_map(|it| it.image_file()));
        let mut result = Ok(());
        for survivor in random::shuffled(&cluster.controllers) {
            result = self.recover_on(survivor, images.clone()).await;
            if result.is_ok() {
                let others = cluster.controllers.iter().filter(|it| it.id != survivor.id);
                others.for_each(|it| self.empty_controller(it));
                break;
            }
        }
        cluster.nodes().for_each(Node::start);
        result.map_err(|cause| Violation::new(QUORUM_RECOVERS, cause))
    }

    /// Runs `trimaran quorum recover` on a stopped controller, and starts it.
    pub(super) async fn recover_on(
        &self,
        survivor: &Rc<Node>,
        images: Vec<Vec<u8>>,
    ) -> Result<(), String> {
        let subject = format!("{} with {} images", survivor.name(), images.len());
        let disk = survivor.metadata_disk().expect("the node is a controller");
        let recovery = recover_embedded(disk.clone(), ControllerId(survivor.id.into()), images);
        let recovered = recovery.await;
        recovered.map_err(|error| format!("cannot recover {subject}: {error}"))?;
        self.record("operator-recovers", &subject);
        survivor.exits.set(0);
        survivor.start();
        Ok(())
    }

    /// Replaces a controller's machine. The new one has the present addresses in its file.
    pub(super) fn empty_controller(&self, node: &Node) {
        self.record("operator-empties", node.name());
        node.wipe();
        node.update_addresses(&self.cluster.controllers, &self.cluster.settings);
    }
}
