//! Tests which sync a write joins. The flusher has no threads, so the test runs each sync itself.

use std::path::Path;

use futures_util::FutureExt as _;
use trimaran_commit_log::{Flusher, JOURNAL_BYTES_MIN, JournalLimits, Log, LogConfig, LogDir};
use trimaran_sim_disk::{SimDisk, logs};
use trimaran_types::Timestamp;

use super::*;
use crate::partition::Clock;
use crate::partition::flushes::Flushes;

struct Writer {
    _dir: LogDir,
    log: Log,
    flusher: Flusher,
    flushes: Flushes,
}

impl Writer {
    fn new() -> Self {
        let mut dir = logs::open_dir(Arc::new(SimDisk::empty()), Path::new("/data")).unwrap();
        let limits = JournalLimits {
            logs_min: 1,
            ..JournalLimits::from_size(JOURNAL_BYTES_MIN).unwrap()
        };
        dir.enable_journal(limits).unwrap();
        let (mut log, _) =
            logs::open_log(&dir, "t-0", logs::topic_id(), LogConfig::default()).unwrap();
        log.assign_epoch(LeaderEpoch(0), Offset::ZERO).unwrap();
        Self {
            flusher: Flusher::without_threads(Arc::clone(&dir.context().health)),
            _dir: dir,
            log,
            flushes: Flushes::default(),
        }
    }

    fn write(&mut self, bytes: usize) {
        let batches = vec![batch(&[&"x".repeat(bytes)])];
        self.log
            .append_as_leader(batches, LeaderEpoch(0), Timestamp(1))
            .unwrap();
        self.flushes
            .flush_if_due(&mut self.log, None, &self.flusher, &Clock::start());
    }

    /// Applies the completed flushes, and returns the flushed end after each.
    fn completions(&mut self) -> Vec<i64> {
        let mut ends = Vec::new();
        while let Some(token) = self.flushes.completion().now_or_never() {
            self.log.flushed(&token.unwrap());
            ends.push(self.log.flushed_end().0);
        }
        ends
    }
}

#[tokio::test]
async fn write_joins_the_next_sync_even_before_the_owner_observes_the_last() {
    let mut writer = Writer::new();
    for _ in 0..2 {
        (0..3).for_each(|_| writer.write(100));
        assert_eq!(writer.flusher.pending_requests(), 1);
        writer.flusher.run_pending();
    }
    assert_eq!(writer.completions(), [3, 6]);
    assert!(!writer.flushes.is_in_flight());
}

#[tokio::test]
async fn small_write_does_not_wait_for_a_checkpoint() {
    let mut writer = Writer::new();
    writer.write(100);
    writer.flusher.run_pending();
    assert_eq!(writer.completions(), [1]);
    let slow = Flusher::without_threads(Arc::new(trimaran_commit_log::DirHealth::new(Path::new(
        "/data",
    ))));
    let checkpoint = writer.log.begin_checkpoint().unwrap().unwrap();
    writer.flushes.submit(&slow, checkpoint, None);
    writer.write(100);
    writer.flusher.run_pending();
    assert_eq!(writer.completions(), [2]);
    // A large write needs a sync of the same file.
    writer.write(100_000);
    assert_eq!(writer.flusher.pending_requests(), 0);
}
