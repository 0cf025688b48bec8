//! Changes that an operator makes: reassignments, their cancellation, and changes of the quorum.

use std::time::Duration;

use serde_json::{Value, json};
use trimaran_api::controller::VoterRole;
use trimaran_api::paths;

use super::links::{BlockedLinks, both_ways};
use super::{FaultKind, Injector, Mode, Outcome, Role};
use crate::checks::wait_for;
use crate::cluster::Node;
use crate::runtime::random;

/// The time in which a change of the quorum must complete. It outlasts any storm.
const QUORUM_CHANGE_LIMIT: Duration = Duration::from_secs(600);

impl Injector {
    /// Moves all partitions of a topic to three random brokers, and cancels the move if `kind` says
    /// so. A rejected request is no error, because other faults may prevent it.
    pub(super) async fn reassign(&self, kind: FaultKind) -> Outcome {
        let image = self.cluster.metadata.image();
        let topics: Vec<_> = image.topics.iter().collect();
        let topic = random::pick(&topics);
        let request = |to: Value| {
            let partitions = topic.partitions();
            let moves = partitions
                .map(|(index, _)| json!({ "topic": topic.name, "partition": index, "to": to }));
            json!({ "reassignments": moves.collect::<Vec<_>>() })
        };
        let mut brokers = self.candidates(Role::Broker);
        // A cancellation risks most if the targets are new and the original replicas are out of sync.
        let isolates_originals = kind == FaultKind::CancelledReassignment && random::one_in(3);
        if isolates_originals && let Some((_, state)) = topic.partitions().next() {
            brokers.sort_by_key(|broker| state.replicas.iter().any(|id| id.0 == broker.id));
        }
        let targets: Vec<u32> = brokers.iter().take(3).map(|broker| broker.id).collect();
        // A move of a small topic ends at once, unless one of its targets cannot copy the data.
        let _blocked = (kind == FaultKind::CancelledReassignment).then(|| {
            let machines: Vec<_> = brokers.iter().map(|broker| broker.machine).collect();
            let (stalled, others) = machines.split_at(1);
            BlockedLinks::new(both_ways(stalled, others))
        });
        let start = request(json!(targets));
        if self
            .cluster
            .change(paths::REASSIGNMENTS, &start)
            .await
            .is_err()
        {
            return Ok(());
        }
        let subject = format!("{} to {targets:?}", topic.name);
        self.record(FaultKind::Reassignment, &subject);
        if kind == FaultKind::Reassignment {
            return Ok(());
        }
        tokio::time::sleep(random::seconds(0, random::pick(&[2, 30]))).await;
        let _isolated = isolates_originals.then(|| {
            let originals: Vec<_> = brokers.iter().skip(3).map(|it| it.machine).collect();
            let others = self.cluster.nodes().map(|node| node.machine);
            let others = others.filter(|it| originals.iter().all(|cut| cut.index != it.index));
            BlockedLinks::new(both_ways(&originals, &others.collect::<Vec<_>>()))
        });
        if isolates_originals {
            tokio::time::sleep(random::seconds(5, 20)).await;
        }
        // One request would fail as a whole if any of its partitions had finished moving.
        let mut is_cancelled = false;
        for (index, _) in topic.partitions() {
            let partition = json!({ "topic": topic.name, "partition": index, "to": null });
            let cancel = json!({ "reassignments": [partition] });
            is_cancelled |= self
                .cluster
                .change(paths::REASSIGNMENTS, &cancel)
                .await
                .is_ok();
        }
        if is_cancelled {
            self.record(kind, &subject);
        }
        Ok(())
    }

    pub(super) async fn transfer_leadership(&self) -> Outcome {
        let to = random::pick(&self.cluster.controllers);
        let request = json!({ "to": to.id });
        if self
            .cluster
            .change(paths::QUORUM_TRANSFER, &request)
            .await
            .is_ok()
        {
            self.record(FaultKind::QuorumTransfer, to.name());
        }
        Ok(())
    }

    /// Replaces a controller as the manual describes: removes it from the quorum, starts it with an
    /// empty disk, and adds it. A wiped controller loses its disk before the removal.
    pub(super) async fn replace_controller(&self, kind: FaultKind, mode: Mode) -> Outcome {
        let Some(target) = self.choose(Role::Controller) else {
            return Ok(());
        };
        let node = &target.node;
        node.may_exit.set(true);
        if kind == FaultKind::WipedController {
            node.wipe();
            if random::one_in(2) {
                // The controller must refuse to vote without its data.
                node.start();
            }
        }
        let remove = json!({ "controller_id": node.id });
        self.change_quorum(node, paths::QUORUM_REMOVE, &remove)
            .await?;
        self.hold(kind, node.name(), mode).await?;
        node.wipe();
        node.start();
        let add = json!({ "controller_id": node.id, "address": node.http_address() });
        self.change_quorum(node, paths::QUORUM_ADD, &add).await?;
        node.may_exit.set(false);
        Ok(())
    }

    /// Repeats a request to add or remove `node` until the change is committed.
    async fn change_quorum(&self, node: &Node, path: &str, request: &Value) -> Outcome {
        wait_for("quorum-changes", QUORUM_CHANGE_LIMIT, async || {
            let Err(error) = self.cluster.change(path, request).await else {
                return Ok(());
            };
            // An earlier attempt may have succeeded. A later commit proves that it is final.
            let (_, quorum) = self.cluster.active_controller().await?;
            let mut voters = quorum.voters.iter();
            let member = voters.find(|voter| voter.controller_id.0 == u64::from(node.id));
            let is_done = match member {
                Some(member) => path == paths::QUORUM_ADD && member.role != VoterRole::Learner,
                None => path == paths::QUORUM_REMOVE,
            };
            if !is_done {
                return Err(error);
            }
            self.cluster.commit_metadata().await?;
            let (_, later) = self.cluster.active_controller().await?;
            if later.leader_epoch != quorum.leader_epoch {
                return Err(error);
            }
            Ok(())
        })
        .await
    }
}
