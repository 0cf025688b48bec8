//! [`Owner`]: a test owner of logs that use a journal, with helpers for simulating power cuts.

use std::path::Path;
use std::sync::Arc;

use trimaran_commit_log::{FlushRequest, Flusher, Log, LogDir};
use trimaran_sim_disk::{CrashOutcome, Op, PowerCut, Seeded, SimDisk, Tree, logs};
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use crate::expectations::{open_dir, open_journalled, open_log, read_all};
use crate::workload::batch;

pub(super) const BLOCK: usize = 4096;
pub(super) const HALVES: [&str; 2] = ["/data/logs/flush-journal.0", "/data/logs/flush-journal.1"];

pub(super) struct Owner {
    pub(super) disk: SimDisk,
    pub(super) dir: LogDir,
    pub(super) flusher: Arc<Flusher>,
    pub(super) logs: Vec<Log>,
}

impl Owner {
    pub(super) fn new(disk: SimDisk, logs: usize) -> Self {
        let dir = open_journalled(&disk).unwrap();
        let health = Arc::clone(&dir.context().health);
        let mut owner = Self {
            logs: Vec::new(),
            flusher: Arc::new(Flusher::without_threads(health)),
            dir,
            disk,
        };
        for number in 0..logs {
            owner.open(number);
        }
        owner
    }

    /// Opens a log, assigns it a new epoch and adds it to the end of `logs`.
    pub(super) fn open(&mut self, number: usize) -> trimaran_commit_log::RecoveryReport {
        let (mut log, report) = open_log(&self.dir, number, 0).unwrap();
        let end = log.log_end();
        let epoch = log.latest_epoch().map_or(0, |epoch| epoch.0) + 1;
        log.assign_epoch(LeaderEpoch(epoch), end).unwrap();
        self.logs.push(log);
        report
    }

    pub(super) fn append(&mut self, number: usize, bytes: usize) {
        let log = &mut self.logs[number];
        let value: Arc<[u8]> = vec![7; bytes].into();
        let epoch = log.latest_epoch().unwrap();
        log.append_as_leader(vec![batch(&[value])], epoch, Timestamp(1))
            .unwrap();
    }

    pub(super) fn begin_flush(&mut self, number: usize) -> FlushRequest {
        self.logs[number].begin_flush().unwrap()
    }

    /// Executes a flush request without notifying the log.
    pub(super) fn serve(&self, request: FlushRequest) {
        logs::serve(&self.flusher, request).unwrap();
    }

    pub(super) fn flush(&mut self, number: usize) {
        let request = self.begin_flush(number);
        let token = request.token();
        self.serve(request);
        self.logs[number].flushed(&token);
    }

    /// Appends a hundred bytes and makes them durable.
    pub(super) fn append_and_flush(&mut self, number: usize) {
        self.append(number, 100);
        self.flush(number);
    }

    pub(super) fn clean_all(&self) {
        while self.flusher.run_reclaim() {}
    }

    pub(super) fn ends(&self) -> Vec<Offset> {
        self.logs.iter().map(Log::flushed_end).collect()
    }

    /// Returns the numbers of segment syncs and journal syncs so far.
    pub(super) fn syncs(&self) -> (usize, usize) {
        let (_, ops) = self.disk.recorded();
        let halves = HALVES.map(|path| self.disk.node(Path::new(path)));
        let mut count = (0, 0);
        for op in &ops {
            if let Op::SyncData { file } = op {
                if halves.contains(&Some(*file)) {
                    count.1 += 1;
                } else if self.disk.is_segment(*file) {
                    count.0 += 1;
                }
            }
        }
        count
    }

    /// Returns the disk state that a power cut would leave now.
    pub(super) fn state_after_cut(&self) -> Tree {
        synced_state(&self.disk)
    }

    /// Consumes the owner and returns the disk state that a power cut leaves.
    pub(super) fn cut(self) -> Tree {
        self.state_after_cut()
    }
}

/// Returns the disk state after a power cut that preserves only synced data.
pub(super) fn synced_state(disk: &SimDisk) -> Tree {
    let cut = disk.cut();
    cut.tree_after(CrashOutcome::Nothing)
}

/// Asserts that each log recovers to its expected end offset without a torn tail.
pub(super) fn assert_ends(disk: &SimDisk, ends: &[Offset], context: &str) {
    let dir = open_dir(disk).unwrap();
    for (number, end) in ends.iter().enumerate() {
        let (log, report) = open_log(&dir, number, 0).unwrap();
        assert_eq!((log.log_end(), report.torn_tail), (*end, None), "{context}");
        read_all(&log).unwrap();
    }
}

/// Cuts the power after each operation from the `from`-th on, with none, all and random subsets of
/// the unsynced changes surviving, and with each page or directory entry alone lost or preserved.
/// Each log must reach its offset in `before`. After the last operation, it must reach its offset in
/// `after`.
pub(super) fn cut_at_every_change(
    disk: &SimDisk,
    from: usize,
    before: &[Offset],
    after: &[Offset],
) {
    let (base, ops) = disk.recorded();
    assert!(from < ops.len(), "nothing was changed");
    let mut cut = PowerCut::from_synced(&base);
    for (count, op) in (1..).zip(&ops) {
        cut.record(op);
        if count < from {
            continue;
        }
        let ends = if count == ops.len() { after } else { before };
        for surviving in cut.outcomes(8, &mut Seeded(count as u64)) {
            let after_cut = SimDisk::from_tree(cut.tree_after(surviving));
            let dir = open_dir(&after_cut).unwrap();
            for (number, end) in ends.iter().enumerate() {
                let name =
                    format!("log {number}, {count} changes, {surviving:?}, after {op:.200?}");
                let (log, _) =
                    open_log(&dir, number, 0).unwrap_or_else(|error| panic!("{name}: {error:?}"));
                assert!(log.log_end() >= *end, "{name}: {}", log.log_end());
                read_all(&log).unwrap_or_else(|error| panic!("{name}: {error}"));
            }
        }
    }
}
