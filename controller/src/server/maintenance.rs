//! The slow periodic work of the active controller: self-healing, and looking for missing voters.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use trimaran_api::problems::{Problem, kinds};
use trimaran_clock::ClockCensus;
use trimaran_disk_health::DiskJudge;
use trimaran_metadata::settings::{HealingMode, MaintenanceSettings};
use trimaran_metadata::{BrokersImage, PartitionState};
use trimaran_types::TopicIdPartition;

use super::clocks::watch_clocks;
use super::comparisons::compare_logs;
use super::disks::judge_voter_disks;
use super::voters::watch_voters;
use crate::decide::rebalance::{Healer, HealingMove, Observations, start_moves};
use crate::http::{Node, fetch_loads};
use crate::proposer::Confirm;

const TICK: Duration = Duration::from_secs(1);
const HEALING_KINDS: [&str; 2] = [kinds::SELF_HEALING, kinds::PLACEMENT];

/// Runs the work during each term in which this controller is active, until it shuts down.
pub(super) async fn maintain(node: Arc<Node>) {
    let (mut active_term, stopping) = (node.proposer.watch_active_term(), node.raft.stopping());
    loop {
        node.problems.lock().clear();
        *node.settled_end.lock() = None;
        *node.voter_disks.lock() = DiskJudge::default();
        *node.clocks.lock() = ClockCensus::default();
        node.raft.clock().cluster().reset();
        let is_active = active_term.borrow_and_update().is_some();
        tokio::select! {
            () = stopping.cancelled() => return,
            changed = active_term.changed() => if changed.is_err() { return },
            _ = async { tokio::join!(heal(&node), watch_voters(&node), judge_voter_disks(&node), watch_clocks(&node), compare_logs(&node)) }, if is_active => {}
        }
    }
}

pub(super) fn report(node: &Node, replaced_kinds: &[&str], problems: Vec<Problem>) {
    let mut current = node.problems.lock();
    current.retain(|problem| !replaced_kinds.contains(&problem.kind.as_str()));
    current.extend(problems);
}

/// Plans a round after each interval, when the brokers or the settings change, and when the
/// previous moves have completed.
async fn heal(node: &Node) {
    let (mut healer, clock) = (Healer::default(), node.raft.clock());
    let (mut planned_at, mut stable_since) = (clock.now(), clock.now());
    let (mut brokers, mut inputs, mut moving) = (BrokersImage::default(), None, Vec::new());
    loop {
        tokio::time::sleep(TICK).await;
        let (image, now) = (node.raft.published().image(), clock.now());
        let settings = MaintenanceSettings::from_image(&image);
        if brokers != image.brokers {
            (brokers, stable_since, inputs) = (image.brokers.clone(), now, None);
        }
        if settings.mode == HealingMode::Off || node.raft.has_lost_quorum() {
            report(node, &HEALING_KINDS, Vec::new());
            inputs = None;
            continue;
        }
        let lost = node
            .sessions
            .lock()
            .lost(node.proposer.active_term(), &image, now);
        let has_changed = inputs.replace((settings, lost.clone())) != inputs;
        let has_completed = !moving.is_empty()
            && !moving.iter().any(|id| {
                image
                    .partition(*id)
                    .is_some_and(PartitionState::is_reassigning)
            });
        if !has_changed && !has_completed && now.ms_since(planned_at) < settings.interval_ms {
            continue;
        }
        let is_stable = now.ms_since(stable_since) >= settings.interval_ms;
        let loads = if is_stable || !lost.is_empty() {
            fetch_loads(node, &image).await
        } else {
            BTreeMap::new()
        };
        let full_replicas = node.sessions.lock().full_replicas();
        let observed = Observations {
            lost,
            loads,
            full_replicas,
            slow: node.sessions.lock().disks().slow_brokers(),
        };
        let planning =
            trimaran_runtime::spawn_blocking(move || (healer.plan(&image, &observed, now), healer));
        let plan;
        (plan, healer) = planning.await.unwrap_or_default();
        report(node, &HEALING_KINDS, plan.notes);
        planned_at = now;
        if has_completed {
            moving.clear();
        }
        if !plan.moves.is_empty() {
            moving = start(node, plan.moves).await;
            healer.record_started(moving.iter().copied(), now);
        }
    }
}

/// Commits moves, and returns the partitions of those that have started.
async fn start(node: &Node, moves: Vec<HealingMove>) -> Vec<TopicIdPartition> {
    tracing::info!(
        partitions = moves.len(),
        first = moves[0].explanation,
        "self-healing starts moves"
    );
    let full_replicas = node.sessions.lock().full_replicas();
    let connectivity = node.sessions.lock().connectivity();
    let proposal = node.proposer.propose(Confirm::Nothing, move |view| {
        start_moves(view, &full_replicas, &connectivity, moves)
    });
    proposal
        .await
        .inspect_err(
            |error| tracing::warn!(%error, "cannot start the moves of self-healing; trying again"),
        )
        .unwrap_or_default()
}
