//! Helpers for the tests that fail each disk call of a workload in turn.

use trimaran_sim_disk::{CrashOutcome, Seeded, SimDisk, Tree};

pub(crate) const EIO: i32 = 5;
pub(crate) const ENOSPC: i32 = 28;

/// Counts the outcomes of injected faults.
#[derive(Debug, Default)]
pub(crate) struct FaultStats {
    pub(crate) faults: usize,
    /// The faults that were skipped because another sweep fails the call in the same way.
    pub(crate) redundant: usize,
    pub(crate) offline: usize,
    pub(crate) rejected: usize,
    pub(crate) tolerated: usize,
    /// The number of segment writes made by journal replay.
    pub(crate) replays: usize,
}

/// Returns the disk states that the next process may find: with all writes, and after three kinds
/// of power cut.
pub(crate) fn restart_states(disk: &SimDisk, seed: u64) -> Vec<(Option<CrashOutcome>, Tree)> {
    let cut = disk.cut();
    let random = CrashOutcome::Random(Seeded(seed).next());
    let outcomes = [CrashOutcome::Nothing, CrashOutcome::Everything, random];
    let trees = outcomes.map(|surviving| (Some(surviving), cut.tree_after(surviving)));
    [(None, disk.live())].into_iter().chain(trees).collect()
}
