//! Tests which flushes use the journal, and how journalled logs are closed and deleted.

use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use trimaran_commit_log::{
    Flusher, JournalLimits, Log, LogConfig, LogContext, LogDir, RealDisk, RetireReason,
    parse_partition_dir,
};
use trimaran_sim_disk::logs::{flush, open_dir, open_log};
use trimaran_types::{LeaderEpoch, Offset};

use crate::journal::{LIMITS, append, open};
use crate::rig::{FaultyDisk, Gate, Rig, log_in, topic_id};

/// A generous timeout that expires only if the journal is broken.
const TIMEOUT: Duration = Duration::from_secs(60);

fn goes_through_journal(root: &Path, log: &mut Log, flusher: &Flusher) -> bool {
    let journal =
        || ["flush-journal.0", "flush-journal.1"].map(|it| std::fs::read(root.join(it)).unwrap());
    let before = journal();
    flush(flusher, log);
    journal() != before
}

#[test]
fn logs_that_delay_flushes_use_no_journal_memory() {
    let root = tempfile::tempdir().unwrap();
    let limits = JournalLimits {
        // Either append below fits with its overhead, but both together do not.
        buffered_bytes_max: 1_500,
        ..LIMITS
    };
    let context = LogContext::standalone(Arc::new(RealDisk), root.path());
    let context = context.with_journal(root.path(), limits).unwrap();
    let flusher = Flusher::without_threads(Arc::clone(&context.health));
    let mut batching = open_with(&context, root.path(), 0, 10);
    let mut prompt = open(&context, root.path(), 1);
    for log in [&mut batching, &mut prompt] {
        append(log, 10);
        flush(&flusher, log);
    }
    append(&mut batching, 700);
    append(&mut prompt, 500);
    assert!(goes_through_journal(root.path(), &mut prompt, &flusher));
    assert!(!goes_through_journal(root.path(), &mut batching, &flusher));
    assert_eq!(batching.flushed_end(), batching.log_end());
}

#[test]
fn journal_is_bypassed_until_enough_logs_flush_concurrently() {
    let root = tempfile::tempdir().unwrap();
    let limits = JournalLimits {
        logs_min: 3,
        ..LIMITS
    };
    let context = LogContext::standalone(Arc::new(RealDisk), root.path());
    let context = context.with_journal(root.path(), limits).unwrap();
    let flusher = Flusher::without_threads(Arc::clone(&context.health));
    let mut logs: Vec<Log> = (0..3)
        .map(|number| open(&context, root.path(), number))
        .collect();
    for log in &mut logs {
        append(log, 10);
        flush(&flusher, log);
        append(log, 10);
    }
    assert!(!goes_through_journal(root.path(), &mut logs[0], &flusher));
    append(&mut logs[0], 10);
    let requests = logs.iter_mut().map(|log| log.begin_flush().unwrap());
    let tokens: Vec<_> = requests
        .map(|request| {
            let token = request.token();
            flusher.submit(request, Box::new(|result| result.unwrap()));
            token
        })
        .collect();
    flusher.run_pending();
    for (log, token) in logs.iter_mut().zip(&tokens) {
        log.flushed(token);
    }
    append(&mut logs[0], 10);
    assert!(goes_through_journal(root.path(), &mut logs[0], &flusher));
}

fn config() -> LogConfig {
    LogConfig {
        segment_bytes: 1 << 20,
        ..Rig::new().config
    }
}

fn open_with(context: &LogContext, root: &Path, number: usize, flush_messages: u64) -> Log {
    let config = LogConfig {
        flush_messages,
        ..config()
    };
    let dir = root.join(format!("t-{number}"));
    log_in(context, &dir, &config)
}

const LOGS: usize = 40;

/// Creates a directory of logs whose latest records are in the journal.
fn busy_directory(disk: FaultyDisk, root: &Path) -> (LogDir, Vec<Log>) {
    let mut dir = open_dir(Arc::new(disk), root).unwrap();
    let limits = JournalLimits {
        half_bytes: 1 << 20,
        ..LIMITS
    };
    dir.enable_journal(limits).unwrap();
    let flusher = Flusher::without_threads(Arc::clone(&dir.context().health));
    let mut logs = Vec::new();
    for number in 0..LOGS {
        let name = format!("t-{number}");
        let (mut log, _) = open_log(&dir, &name, topic_id(), config()).unwrap();
        log.assign_epoch(LeaderEpoch(0), Offset::ZERO).unwrap();
        append(&mut log, 100);
        flush(&flusher, &mut log);
        logs.push(log);
    }
    (dir, logs)
}

#[test]
fn deleting_many_logs_invalidates_the_journal_once() {
    let disk = FaultyDisk::default();
    let faults = Arc::clone(&disk.0);
    let root = tempfile::tempdir().unwrap();
    let (dir, logs) = busy_directory(disk, root.path());
    drop(logs);
    let partitions: Vec<_> = (0..LOGS)
        .map(|number| parse_partition_dir(&format!("t-{number}")).unwrap())
        .collect();
    let before = faults.syncs.load(Ordering::SeqCst);
    dir.retire_logs(&partitions, RetireReason::Delete).unwrap();
    let syncs = faults.syncs.load(Ordering::SeqCst) - before;
    // Expect one sync per journalled file, plus a few for the whole operation.
    assert!((LOGS..LOGS + 12).contains(&syncs), "{syncs} syncs");
}

#[test]
fn a_clean_stop_syncs_each_file_once() {
    let disk = FaultyDisk::default();
    let faults = Arc::clone(&disk.0);
    let root = tempfile::tempdir().unwrap();
    let (dir, logs) = busy_directory(disk, root.path());
    let before = faults.syncs.load(Ordering::SeqCst);
    for log in logs {
        log.close().unwrap();
    }
    let closed = faults.syncs.load(Ordering::SeqCst);
    assert!(closed - before >= LOGS);
    let before = closed;
    dir.mark_clean_shutdown(None).unwrap();
    let syncs = faults.syncs.load(Ordering::SeqCst) - before;
    assert!(syncs < 12, "{syncs} syncs");
}

#[test]
fn small_flushes_continue_while_a_deleted_log_is_synced() {
    let disk = FaultyDisk::default();
    let faults = Arc::clone(&disk.0);
    let root = tempfile::tempdir().unwrap();
    let (dir, mut logs) = busy_directory(disk, root.path());
    drop(logs.remove(0));
    let (entered, at_gate) = mpsc::channel();
    let (release, released) = mpsc::channel();
    let release_too = Arc::new(Mutex::new(released));
    *faults.gate.lock().unwrap() = Some(Gate {
        entered,
        release: release_too,
    });
    std::thread::scope(|scope| {
        let deleting = scope.spawn(|| {
            let partition = parse_partition_dir("t-0").unwrap();
            dir.retire_logs(&[partition], RetireReason::Delete)
        });
        at_gate.recv_timeout(TIMEOUT).unwrap();
        let flushing = scope.spawn(|| {
            let flusher = Flusher::without_threads(Arc::clone(&dir.context().health));
            append(&mut logs[0], 100);
            flush(&flusher, &mut logs[0]);
        });
        // The flush reaches its journal sync while the deletion is still in its segment sync.
        let second = at_gate.recv_timeout(TIMEOUT);
        *faults.gate.lock().unwrap() = None;
        for _ in 0..2 {
            release.send(()).unwrap();
        }
        second.unwrap();
        flushing.join().unwrap();
        deleting.join().unwrap().unwrap();
    });
}
