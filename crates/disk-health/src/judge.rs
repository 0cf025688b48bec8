//! [`DiskJudge`]: compares the disks of the brokers, or those of the controllers.
//!
//! A disk with a fault is an *outlier* if most disks of the other nodes have none, and are much faster. So
//! there is no outlier while all disks are slow. An outlier remains one until its own node ends the fault.

use std::collections::BTreeMap;

use trimaran_types::{DirectoryId, MonotonicTime};

use crate::DiskStatus;
use crate::timings::SLOW_MS;

/// How many times slower than its peers an outlier is.
const OUTLIER_FACTOR: u64 = 8;
/// A peer's report that precedes the report of a fault by more than this may precede a common cause.
const REPORT_SKEW_MS_MAX: u64 = 500;
/// A node whose last report is older is no peer.
const STALE_MS: u64 = 5_000;

/// A directory's last report, and the verdict on it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JudgedDisk {
    /// The directory.
    pub id: DirectoryId,
    /// Its node's last report.
    pub status: DiskStatus,
    /// Whether the cluster works better without it.
    pub is_outlier: bool,
    reported_at: MonotonicTime,
    faulty_since: Option<MonotonicTime>,
}

impl JudgedDisk {
    /// Returns the age of the report if the node has stopped reporting.
    pub fn stale_ms(&self, now: MonotonicTime) -> Option<u64> {
        Some(now.ms_since(self.reported_at)).filter(|age_ms| *age_ms >= STALE_MS)
    }
}

/// The disks of a group of nodes, each of which has an id of the type `Node`.
#[derive(Debug, Clone)]
pub struct DiskJudge<Node> {
    nodes: BTreeMap<Node, Vec<JudgedDisk>>,
}

impl<Node> Default for DiskJudge<Node> {
    fn default() -> Self {
        Self {
            nodes: BTreeMap::new(),
        }
    }
}

impl<Node: Copy + Ord> DiskJudge<Node> {
    /// Replaces the report of `node`, and judges its disks. Returns those whose verdict has changed.
    pub fn record(
        &mut self,
        now: MonotonicTime,
        node: Node,
        report: &[(DirectoryId, DiskStatus)],
    ) -> Vec<JudgedDisk> {
        let earlier = self.nodes.remove(&node).unwrap_or_default();
        let mut disks = Vec::new();
        let mut changed = Vec::new();
        for (id, status) in report {
            let previous = earlier.iter().find(|disk| disk.id == *id);
            let was_outlier = previous.is_some_and(|disk| disk.is_outlier);
            let since = previous.and_then(|disk| disk.faulty_since).unwrap_or(now);
            let is_faulty = status
                .fault
                .as_ref()
                .is_some_and(|fault| !fault.is_saturated);
            let disk = JudgedDisk {
                id: *id,
                status: status.clone(),
                is_outlier: is_faulty && (was_outlier || self.are_peers_better(now, since, status)),
                reported_at: now,
                faulty_since: is_faulty.then_some(since),
            };
            if disk.is_outlier != was_outlier {
                changed.push(disk.clone());
            }
            disks.push(disk);
        }
        self.nodes.insert(node, disks);
        changed
    }

    /// Compares `status` with all stored disks. Those that are already outliers are no measure.
    fn are_peers_better(
        &self,
        now: MonotonicTime,
        faulty_since: MonotonicTime,
        status: &DiskStatus,
    ) -> bool {
        let is_better = |peer: &&JudgedDisk| {
            let limit_ms = SLOW_MS.max(peer.status.latency_ms.saturating_mul(OUTLIER_FACTOR));
            peer.status.fault.is_none()
                && !peer.status.is_suspect
                && faulty_since.ms_since(peer.reported_at) <= REPORT_SKEW_MS_MAX
                && (status.is_failing() || status.recent_latency_ms() >= limit_ms)
        };
        let disks = self.nodes.values().flatten();
        let peers = disks.filter(|peer| !peer.is_outlier && peer.stale_ms(now).is_none());
        let (better, others): (Vec<_>, Vec<_>) = peers.partition(is_better);
        better.len() > others.len()
    }

    /// Discards the report of a node that has restarted.
    pub fn forget(&mut self, node: Node) {
        self.nodes.remove(&node);
    }

    /// Returns the disks in the last report of `node`.
    pub fn disks_of(&self, node: Node) -> &[JudgedDisk] {
        self.nodes.get(&node).map_or(&[], Vec::as_slice)
    }

    /// Returns all disks with their nodes.
    pub fn disks(&self) -> impl Iterator<Item = (Node, &JudgedDisk)> {
        let nodes = self.nodes.iter();
        nodes.flat_map(|(node, disks)| disks.iter().map(|disk| (*node, disk)))
    }

    /// Returns the outliers with their nodes.
    pub fn outliers(&self) -> impl Iterator<Item = (Node, &JudgedDisk)> {
        self.disks().filter(|(_, disk)| disk.is_outlier)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DiskCall, DiskFault};

    fn sound(latency_ms: u64) -> DiskStatus {
        DiskStatus {
            latency_ms,
            ..DiskStatus::default()
        }
    }

    fn faulty(latency_ms: u64, is_saturated: bool) -> DiskStatus {
        let fault = DiskFault {
            call: DiskCall::Sync,
            duration_ms: latency_ms,
            is_saturated,
            error: None,
        };
        DiskStatus {
            fault: Some(fault),
            ..sound(latency_ms)
        }
    }

    fn slow(latency_ms: u64) -> DiskStatus {
        faulty(latency_ms, false)
    }

    /// Lets the nodes 0, 1 and so on report twice, and returns the outliers.
    fn report(judge: &mut DiskJudge<usize>, now: u64, disks: &[DiskStatus]) -> Vec<usize> {
        let id: DirectoryId = "AAAAAAAAAAAAAAAAAAAAAQ".parse().unwrap();
        for _ in 0..2 {
            for (node, status) in disks.iter().enumerate() {
                judge.record(MonotonicTime(now), node, &[(id, status.clone())]);
            }
        }
        judge.outliers().map(|(node, _)| node).collect()
    }

    #[test]
    fn outlier_needs_a_fault_and_a_majority_of_much_faster_peers() {
        let failing = DiskStatus {
            fault: Some(DiskFault::failing("I/O error".to_owned())),
            ..sound(0)
        };
        for (disks, expected) in [
            (vec![slow(300), sound(2), sound(2)], vec![0]),
            (vec![failing, sound(2), sound(2)], vec![0]),
            (vec![slow(300), slow(300), sound(2), sound(2)], vec![0, 1]),
            (vec![sound(300), sound(2), sound(2)], vec![]),
            (vec![slow(300), sound(50), sound(50)], vec![]),
            (vec![slow(300), slow(300), sound(2)], vec![]),
            (vec![slow(9_000), slow(300), slow(300)], vec![]),
            (vec![faulty(900, true), sound(2), sound(2)], vec![]),
            (vec![slow(2), sound(0), sound(0)], vec![]),
            (vec![slow(9_000)], vec![]),
        ] {
            let outliers = report(&mut DiskJudge::default(), 0, &disks);
            assert_eq!(outliers, expected, "{disks:?}");
        }
    }

    #[test]
    fn disks_that_stall_in_bursts_are_compared_by_their_bursts() {
        let between_bursts = |status| DiskStatus {
            latency_ms: 2,
            is_suspect: true,
            ..status
        };
        let bursty = between_bursts(slow(1_500));
        assert_eq!(bursty.severity(), 2);
        let alone = [bursty.clone(), sound(2), sound(2)];
        assert_eq!(report(&mut DiskJudge::default(), 0, &alone), [0]);
        let shared = [bursty, between_bursts(sound(2)), between_bursts(sound(2))];
        assert!(report(&mut DiskJudge::default(), 0, &shared).is_empty());
    }

    #[test]
    fn verdict_lasts_exactly_as_long_as_the_fault() {
        let judge = &mut DiskJudge::default();
        assert_eq!(report(judge, 0, &[slow(300), sound(2)]), [0]);
        assert_eq!(report(judge, 1_000, &[slow(2), sound(2)]), [0]);
        assert_eq!(report(judge, 2_000, &[slow(300), slow(300)]), [0]);
        assert!(report(judge, 3_000, &[sound(2), sound(2)]).is_empty());
    }

    #[test]
    fn earlier_reports_of_peers_are_no_evidence() {
        let judge = &mut DiskJudge::default();
        report(judge, 0, &[sound(2), sound(2), sound(2)]);
        assert!(report(judge, 3_000, &[slow(300), slow(300), slow(300)]).is_empty());
    }
}
