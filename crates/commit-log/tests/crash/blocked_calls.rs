//! Checks that a hung disk call blocks only its caller.
//!
//! Each call made by one log's owner, or by the flusher for that log, is blocked in turn. While it
//! is blocked, both that log and a second log stay readable, the second log accepts appends and
//! flushes, no further records of the blocked log are reported durable, and a power cut loses no
//! durable records.
//!
//! A journal writes its groups one at a time, so while a group write hangs, small flushes wait but
//! flushes directly to segment files do not.
//!
//! One exception: a log's own readers wait while the files of a compacted segment are being renamed
//! (ADR 0009).

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use trimaran_commit_log::{
    DirFailed, FlushRequest, FlushToken, Flusher, Log, LogConfig, LogDir, LogReader,
};
use trimaran_sim_disk::{CrashOutcome, HeldCall, SimDisk};
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use crate::expectations::{open_dir, open_dir_with, open_log, read_all};
use crate::maintenance::{self, EPOCH, KeyedRecord, NOW};

/// The time after which a deadlock fails the test. It has no other effect.
const TIMEOUT: Duration = Duration::from_secs(60);
const OTHER: usize = 1;
/// The call name that the owner's thread sends when it has finished.
const END: &str = "end";

/// Returns the record for an offset, which stays the same if the offset is reused after truncation.
fn record(offset: i64) -> KeyedRecord {
    let mut value = offset.to_be_bytes().to_vec();
    value.resize(100 + usize::try_from(offset % 3).unwrap() * 150, 3);
    (u8::try_from(offset % 5).unwrap(), Some(value.into()))
}

/// The owner of the log whose disk calls are blocked.
struct BlockedOwner<'a> {
    dir: &'a LogDir,
    flusher: &'a Flusher,
    log: Log,
    /// The offset up to which the flusher has reported records as durable.
    durable: &'a Arc<AtomicI64>,
    phase: &'a Mutex<&'static str>,
    has_journal: bool,
}

impl BlockedOwner<'_> {
    fn set_phase(&self, phase: &'static str) {
        *self.phase.lock().unwrap() = phase;
    }

    fn append(&mut self, count: usize) {
        self.set_phase("append");
        for _ in 0..count {
            let end = self.log.log_end().0;
            let batches = vec![
                maintenance::batch(&[record(end), record(end + 1)]),
                maintenance::batch(&[record(end + 2)]),
            ];
            self.log.append_as_leader(batches, EPOCH, NOW).unwrap();
        }
    }

    fn sync(&mut self, request: FlushRequest) {
        let (token, up_to_end) = (request.token(), request.up_to_end);
        let (sender, receiver) = mpsc::channel();
        let durable = Arc::clone(self.durable);
        let on_done = move |result: Result<(), _>| {
            if result.is_ok() {
                durable.fetch_max(up_to_end.0, Ordering::SeqCst);
            }
            sender.send(result).unwrap();
        };
        self.flusher.submit(request, Box::new(on_done));
        receiver.recv().unwrap().unwrap();
        self.log.flushed(&token);
    }

    fn flush(&mut self) {
        self.set_phase("flush");
        if let Some(request) = self.log.begin_flush() {
            self.sync(request);
        }
    }

    /// Appends one record and flushes it through the journal.
    fn append_via_journal(&mut self) {
        if !self.has_journal {
            return;
        }
        self.set_phase("add");
        let batches = vec![maintenance::batch(&[record(self.log.log_end().0)])];
        self.log.append_as_leader(batches, EPOCH, NOW).unwrap();
        if let Some(request) = self.log.begin_flush() {
            self.sync(request);
        }
    }

    fn checkpoint(&mut self) {
        self.set_phase("checkpoint");
        if let Some(request) = self.log.begin_checkpoint().unwrap() {
            self.sync(request);
        }
        self.dir.write_recovery_points().unwrap();
        self.dir.sync_flushed_ends().unwrap();
    }

    fn truncate(&mut self) {
        self.set_phase("truncate");
        let to = self.log.flushed_end();
        assert!(to < self.log.log_end());
        assert_eq!(self.log.truncate_to(to).unwrap(), to);
    }

    fn retain(&mut self) {
        self.set_phase("retain");
        let config = LogConfig {
            retention_bytes: Some(self.log.bytes() * 2 / 3),
            ..self.log.config().clone()
        };
        self.log.set_config(config).unwrap();
        let retained = self
            .log
            .apply_retention(self.log.flushed_end(), NOW)
            .unwrap();
        let start = retained.unwrap().log_start;
        self.dir.write_log_starts().unwrap();
        let deleted = self.log.delete_segments(start).unwrap().unwrap();
        deleted.sync().unwrap();
        deleted.remove().unwrap();
    }

    fn clean(&mut self) {
        self.set_phase("clean");
        let (cleaned, swaps) = maintenance::run_cleaner_pass(&mut self.log, NOW).unwrap();
        cleaned.unwrap();
        assert!(swaps > 0, "nothing was swapped in");
    }

    fn scrub(&mut self) {
        self.set_phase("scrub");
        let reader = self.log.reader();
        let mut position = reader.scrub_cursor(reader.log_start());
        while let Some(at) = position {
            position = reader.scrub(at, 1500).unwrap().next;
        }
    }

    fn run(mut self) {
        self.append(5);
        self.flush();
        self.append_via_journal();
        self.append_via_journal();
        self.append(5);
        self.checkpoint();
        self.append_via_journal();
        self.append(2);
        self.truncate();
        self.append(6);
        self.flush();
        self.append_via_journal();
        self.clean();
        self.scrub();
        self.retain();
        self.append(1);
        self.set_phase("close");
        let Self {
            log, dir, phase, ..
        } = self;
        let end = log.close().unwrap();
        *phase.lock().unwrap() = "open";
        assert_eq!(maintenance::open(dir).log_end(), end);
    }
}

/// Checks that every readable record has the contents that were written.
fn verify_records(reader: &LogReader) {
    for batch in crate::batches::batches(reader, 2000).unwrap() {
        for actual in batch.records().unwrap() {
            let actual = actual.unwrap();
            let (key, value) = record(actual.offset.0);
            assert_eq!(actual.key.unwrap()[..], [key]);
            assert_eq!(actual.value.as_deref(), value.as_deref());
        }
    }
}

/// Receives the result of a flush.
type FlushReceiver = mpsc::Receiver<Result<(), DirFailed>>;

fn append_other(log: &mut Log, bytes: usize) {
    let batches = vec![crate::workload::batch(&[vec![8; bytes].into()])];
    log.append_as_leader(batches, LeaderEpoch(0), Timestamp(1))
        .unwrap();
}

fn submit(log: &mut Log, flusher: &Flusher) -> (FlushToken, FlushReceiver) {
    let request = log.begin_flush().unwrap();
    let token = request.token();
    let (sender, receiver) = mpsc::channel();
    // The receiver may have been dropped.
    let on_done = move |result| drop(sender.send(result));
    flusher.submit(request, Box::new(on_done));
    (token, receiver)
}

/// Appends to, reads and flushes the second log. Returns a pending small flush, which may have to
/// wait for the blocked call.
fn use_other_log(log: &mut Log, flusher: &Flusher) -> FlushReceiver {
    append_other(log, 100);
    let (_, small) = submit(log, flusher);
    (0..4).for_each(|_| append_other(log, 4000));
    assert_eq!(read_all(log).unwrap().len() as i64, log.log_end().0);
    let (token, receiver) = submit(log, flusher);
    receiver.recv_timeout(TIMEOUT).unwrap().unwrap();
    log.flushed(&token);
    assert_eq!(log.flushed_end(), log.log_end());
    small
}

/// Returns whether the call is a rename during a segment swap, which blocks that log's readers.
fn is_swap_rename(phase: &str, call: &HeldCall) -> bool {
    let target = call.target.as_ref().map(|path| path.to_str().unwrap());
    phase == "clean" && target.is_some_and(|target| !target.ends_with(".swap"))
}

/// Returns the end offsets of both logs after a power cut that preserves only synced data.
fn ends_after_a_cut(disk: &SimDisk) -> (i64, i64) {
    let cut = disk.cut();
    let after_cut = SimDisk::from_tree(cut.tree_after(CrashOutcome::Nothing));
    let next = open_dir(&after_cut).unwrap();
    let end = maintenance::open(&next).log_end().0;
    let (other, _) = open_log(&next, OTHER, 0).unwrap();
    (end, other.log_end().0)
}

/// Blocks the `number`-th call and checks the invariants. Returns the phase and the call, or `None`
/// if there are fewer calls.
fn block_call(number: usize, has_journal: bool) -> Option<(&'static str, HeldCall)> {
    let disk = SimDisk::empty();
    let dir = open_dir_with(&disk, has_journal).unwrap();
    let flusher = Flusher::start(Arc::clone(&dir.context().health), 4).unwrap();
    let (mut other, _) = open_log(&dir, OTHER, 0).unwrap();
    other.assign_epoch(LeaderEpoch(0), Offset::ZERO).unwrap();
    let mut log = maintenance::open(&dir);
    log.assign_epoch(EPOCH, Offset::ZERO).unwrap();
    let reader = log.reader();
    let (durable, phase) = (Arc::new(AtomicI64::new(0)), Mutex::new("begin"));
    let (entered, events) = mpsc::channel();
    let gate = disk.hold_at(disk.calls() + number, entered.clone());
    let blocked_owner = BlockedOwner {
        dir: &dir,
        flusher: &flusher,
        log,
        durable: &durable,
        phase: &phase,
        has_journal,
    };
    let (reader, other, flusher) = (&reader, &mut other, &flusher);
    std::thread::scope(|scope| {
        let gate = gate;
        let owner = scope.spawn(move || {
            blocked_owner.run();
            // Notify the main thread that no call is left to block.
            let call = HeldCall {
                name: END,
                target: None,
            };
            entered.send(call).unwrap();
        });
        let call = events.recv_timeout(TIMEOUT).unwrap();
        if call.name == END {
            owner.join().unwrap();
            return None;
        }
        let phase = *phase.lock().unwrap();
        let durable_then = durable.load(Ordering::SeqCst);
        let (sender, receiver) = mpsc::channel();
        // A log that is being opened has no reader yet.
        let has_readers = phase != "open" && !is_swap_rename(phase, &call);
        let bystander = scope.spawn(move || {
            if has_readers {
                verify_records(reader);
            }
            let small = use_other_log(other, flusher);
            sender.send((other.flushed_end().0, small)).unwrap();
        });
        let (other_durable, small) = receiver
            .recv_timeout(TIMEOUT)
            .unwrap_or_else(|error| panic!("{phase}, {call:?} blocks other threads: {error}"));
        bystander.join().unwrap();
        // The second log has been flushed, but the blocked log's durable offset must not have
        // advanced.
        assert_eq!(
            durable.load(Ordering::SeqCst),
            durable_then,
            "{phase}, {call:?}"
        );
        let ends = ends_after_a_cut(&disk);
        let is_durable = ends.0 >= durable_then && ends.1 >= other_durable;
        assert!(is_durable, "{phase}, {call:?}: {ends:?}");
        drop(gate);
        owner.join().unwrap();
        small.recv_timeout(TIMEOUT).unwrap().unwrap();
        Some((phase, call))
    })
}

type Counts = std::collections::BTreeMap<(&'static str, &'static str), usize>;

/// Blocks every call in turn and counts the calls by phase and name.
fn block_each_call(has_journal: bool) -> Counts {
    let mut counts = Counts::new();
    for (phase, call) in (1..).map_while(|number| block_call(number, has_journal)) {
        *counts.entry((phase, call.name)).or_insert(0) += 1;
    }
    let total: usize = counts.values().sum();
    println!("journal: {has_journal}: {total} calls held in turn: {counts:?}");
    counts
}

#[test]
fn hung_call_blocks_only_its_caller_and_reports_nothing_durable() {
    let counts = block_each_call(false);
    for expected in [
        ("append", "write_all_at"),
        ("flush", "sync_data"),
        ("flush", "sync_dir"),
        ("checkpoint", "sync_data"),
        ("truncate", "truncate"),
        ("clean", "rename"),
        ("scrub", "read_at"),
        ("retain", "remove_file"),
        ("close", "sync_data"),
        ("open", "read_at"),
    ] {
        assert!(counts.contains_key(&expected), "{expected:?}");
    }
}

#[test]
fn hung_call_blocks_only_its_caller_with_a_journal() {
    let counts = block_each_call(true);
    for expected in [
        ("add", "write_all_at"),
        ("add", "sync_data"),
        ("truncate", "sync_data"),
        ("clean", "write_all_at"),
        ("open", "read_at"),
    ] {
        assert!(counts.contains_key(&expected), "{expected:?}");
    }
}
