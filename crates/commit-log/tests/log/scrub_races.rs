//! Tests scrubbing while the owner truncates, deletes, trims and compacts. A change between or
//! during scrub steps must neither raise a false alarm nor hide later corruption.

use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use trimaran_commit_log::{Log, LogConfig, LogReader, OpenMode, ReadError, ScrubCursor};
use trimaran_sim_disk::{Call, CallAction, Rule, RuledDisk, Seeded};
use trimaran_types::{LeaderEpoch, Offset};

use crate::clean_rig::{CleanerPass, keyed};
use crate::rig::{NOW, Rig, flush};
use crate::scrub::scrub_pass;

/// A change to apply during a read, and the number of reads to let through first.
#[derive(Default)]
struct PendingChange {
    change: Option<Box<dyn FnOnce() + Send>>,
    reads_before: usize,
}

/// A disk rule that applies the pending change when a `.log` file is next opened or read, before
/// any bytes are returned.
#[derive(Default)]
struct Hook(Mutex<PendingChange>);

fn fire(hook: &Mutex<PendingChange>) {
    let mut pending = hook.lock();
    let due = match pending.reads_before {
        0 => pending.change.take(),
        _ if pending.change.is_none() => None,
        _ => {
            pending.reads_before -= 1;
            None
        }
    };
    drop(pending);
    if let Some(change) = due {
        change();
    }
}

impl Rule for Hook {
    fn on(&self, call: Call<'_>, path: &Path) -> io::Result<CallAction> {
        let is_log = path.extension().is_some_and(|extension| extension == "log");
        match call {
            Call::Open(OpenMode::Existing) | Call::Read(..) if is_log => fire(&self.0),
            Call::Sync | Call::SyncDir => return Ok(CallAction::Skip),
            _ => {}
        }
        Ok(CallAction::Execute)
    }
}

/// A log, optionally compacted, that a test can change in the middle of a read.
pub(crate) struct Race {
    pub(crate) rig: Rig,
    hook: Arc<Hook>,
    pub(crate) log: Arc<Mutex<Log>>,
    pub(crate) reader: LogReader,
}

impl Race {
    pub(crate) fn new(compacted: bool) -> Self {
        let disk = RuledDisk::<Hook>::default();
        let hook = Arc::clone(&disk.0);
        let mut rig = Rig::on(Arc::new(disk));
        rig.config = LogConfig {
            compacted,
            segment_bytes: 1024,
            ..rig.config
        };
        let mut log = rig.fresh();
        fill(&mut log, 120);
        Self {
            reader: log.reader(),
            log: Arc::new(Mutex::new(log)),
            rig,
            hook,
        }
    }

    pub(crate) fn apply_during_next_read(&self, change: Change) {
        let log = Arc::clone(&self.log);
        let hook = Box::new(move || change.apply(&mut log.lock()));
        self.hook.0.lock().change = Some(hook);
    }

    /// Cancels the pending change. Returns whether there was one.
    pub(crate) fn unhook(&self) -> bool {
        self.hook.0.lock().change.take().is_some()
    }

    /// Lets `reads` reads through before the next change is applied.
    pub(crate) fn skip_reads(&self, reads: usize) {
        self.hook.0.lock().reads_before = reads;
    }

    pub(crate) fn apply_now(&self, change: Change) {
        // The owner also reads, which must not trigger a nested change.
        self.unhook();
        change.apply(&mut self.log.lock());
    }

    fn step(&self, position: ScrubCursor) -> Option<ScrubCursor> {
        // Use small steps, so that most positions are inside a segment.
        let step: Result<_, ReadError> = self.reader.scrub(position, 100);
        let step = step.unwrap_or_else(|error| panic!("false alarm: {error} ({error:?})"));
        step.next
    }
}

/// Appends batches of one to three records, with few keys and varying sizes, in the latest epoch.
fn fill(log: &mut Log, count: usize) {
    let epoch = log.latest_epoch().unwrap();
    for number in 0..count {
        let end = log.log_end().0;
        let value = "v".repeat(usize::try_from(end % 7).unwrap() * 17);
        let keys = ["a", "b", "c", "d", "e", "f"];
        let records: Vec<_> = (0..=number % 3)
            .map(|index| {
                let key = keys[(number * 5 + index + usize::try_from(end).unwrap()) % 6];
                (key, Some(value.as_str()))
            })
            .collect();
        log.append_as_leader(vec![keyed(&records)], epoch, NOW)
            .unwrap();
    }
    flush(log);
}

/// An operation by the log's owner.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Change {
    Append,
    /// Truncates this many offsets and appends different records in a new epoch.
    Truncate(i64),
    /// Removes all records and restarts the log at a later offset.
    TruncateFully,
    /// Advances the log start offset by this many offsets.
    Trim(i64),
    /// Deletes the oldest segments through retention.
    Retain,
    Compact,
}

impl Change {
    fn apply(self, log: &mut Log) {
        match self {
            Self::Append => fill(log, 5),
            Self::Truncate(offsets) => {
                let end = Offset((log.log_end().0 - offsets).max(0));
                log.truncate_to(end).unwrap();
                // The new epoch may be lower than that of the truncated records, as on a diverged
                // follower.
                let latest = log.latest_epoch().map_or(0, |epoch| epoch.0);
                let start = log.log_end();
                log.assign_epoch(LeaderEpoch(latest + 1), start).unwrap();
                fill(log, 30);
            }
            Self::TruncateFully => {
                let end = log.log_end();
                log.truncate_fully_and_start_at(Offset(end.0 + 100))
                    .unwrap();
                let start = log.log_end();
                log.assign_epoch(LeaderEpoch(0), start).unwrap();
                fill(log, 30);
            }
            Self::Trim(offsets) => log.advance_log_start(Offset(log.log_start().0 + offsets)),
            Self::Retain => {
                let config = LogConfig {
                    retention_bytes: Some(log.bytes() * 2 / 3),
                    ..log.config().clone()
                };
                log.set_config(config).unwrap();
                let end = log.flushed_end();
                if let Some(retained) = log.apply_retention(end, NOW).unwrap()
                    && let Some(deleted) = log.delete_segments(retained.log_start).unwrap()
                {
                    deleted.remove().unwrap();
                }
            }
            Self::Compact => {
                if let Some(cleaned) = CleanerPass::default().run(log) {
                    cleaned.unwrap();
                }
            }
        }
    }
}

pub(crate) const CHANGES: [Change; 7] = [
    Change::Append,
    Change::Truncate(10),
    Change::Truncate(70),
    Change::TruncateFully,
    Change::Trim(9),
    Change::Retain,
    Change::Compact,
];

#[test]
fn owner_operation_during_a_read_is_not_reported_as_corruption() {
    for compacted in [false, true] {
        for change in CHANGES {
            // Apply the change at successive steps of a pass.
            for reads in (0..40).step_by(5) {
                let race = Race::new(compacted);
                let mut position = race.reader.scrub_cursor(Offset::ZERO);
                for read in 0.. {
                    let Some(at) = position else { break };
                    if read == reads {
                        race.apply_during_next_read(change);
                    }
                    position = race.step(at);
                }
                assert!(scrub_pass(&race.reader, 300).unwrap().0 > 0);
            }
        }
    }
}

/// Applies random changes between and during scrub steps, and then checks that flipped bits in the
/// resulting segments are detected.
#[test]
fn random_changes_raise_no_false_alarm_and_hide_no_corruption() {
    for seed in 0..4_u64 {
        let race = Race::new(seed % 2 == 0);
        let mut random = Seeded(seed);
        let mut position = None;
        for _ in 0..150 {
            match random.below(8) {
                0 => race.apply_now(CHANGES[random.below(CHANGES.len())]),
                1 => race.apply_during_next_read(CHANGES[random.below(CHANGES.len())]),
                _ => {}
            }
            position = match position {
                Some(at) => race.step(at),
                None => race.reader.scrub_cursor(race.reader.log_start()),
            };
        }
        race.unhook();
        race.apply_now(Change::Append);
        race.apply_now(Change::Truncate(1));
        scrub_pass(&race.reader, 300).unwrap();
        let finished = race.reader.sealed_segments();
        assert!(finished.len() > 1, "seed {seed}");
        for segment in finished[1..].iter().rev().take(4) {
            let path = &race.rig.segments()[&segment.base.0];
            let original = std::fs::read(path).unwrap();
            let file = std::fs::OpenOptions::new().write(true).open(path).unwrap();
            file.write_all_at(&[original[30] ^ 1], 30).unwrap();
            let result = scrub_pass(&race.reader, 300);
            assert!(
                matches!(&result, Err(ReadError::Corrupt { file, .. }) if file == path),
                "seed {seed}: {result:?}"
            );
            file.write_all_at(&original[30..31], 30).unwrap();
        }
    }
}
