//! Tests the journal with a running flusher on a real file system, and its offline inspection.

use std::ops::ControlFlow;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, LazyLock, OnceLock, mpsc};
use std::time::Duration;

use trimaran_commit_log::{
    Checkpointed, Disk, Flusher, InspectEvent, JournalFiles, JournalGroup, JournalLimits, Log,
    LogContext, OpenMode, Problem, ReadThroughJournal, RealDisk, inspect_journal,
    inspect_partition,
};
use trimaran_sim_disk::RuledDisk;
use trimaran_sim_disk::logs::flush;
use trimaran_types::{LeaderEpoch, Offset};

use crate::clean_rig::CleanerPass;
use crate::cleaner;
use crate::rig::{Faults, NOW, Rig, batch_of, log_in, new_log, read_all};

/// A generous timeout that expires only if the flusher is broken.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Each half of the journal holds sixteen blocks.
pub(crate) const LIMITS: JournalLimits = JournalLimits {
    half_bytes: 64 * 1024,
    flush_bytes_limit: 16 * 1024,
    journalled_bytes_max: 128 * 1024,
    chunk_bytes: 64 * 1024,
    buffered_bytes_max: 1 << 20,
    logs_min: 1,
};

pub(crate) fn context(disk: Arc<dyn Disk>, root: &Path) -> LogContext {
    let context = LogContext::standalone(disk, root);
    context.with_journal(root, LIMITS).unwrap()
}

pub(crate) fn open(context: &LogContext, root: &Path, number: usize) -> Log {
    let start = new_log();
    let dir = root.join(format!("t-{number}"));
    let config = trimaran_commit_log::LogConfig {
        segment_bytes: 1 << 20,
        ..Rig::new().config
    };
    let (mut log, _) = Log::open(context, &dir, config, start).unwrap();
    let epoch = log.latest_epoch().map_or(0, |epoch| epoch.0 + 1);
    log.assign_epoch(LeaderEpoch(epoch), log.log_end()).unwrap();
    log
}

/// Returns a closure that appends one batch to a log and flushes it.
fn busy(context: &LogContext, root: &Path) -> impl FnMut() + Send + use<> {
    let mut log = open(context, root, 0);
    let flusher = Flusher::without_threads(Arc::clone(&context.health));
    move || {
        append(&mut log, 300);
        flush(&flusher, &mut log);
    }
}

pub(crate) fn append(log: &mut Log, bytes: usize) {
    let epoch = log.latest_epoch().unwrap();
    let value = vec![9; bytes];
    log.append_as_leader(vec![batch_of(&[&value])], epoch, NOW)
        .unwrap();
}

#[test]
fn many_logs_wrap_the_journal_with_many_threads_and_lose_nothing() {
    let root = tempfile::tempdir().unwrap();
    let mut ends = vec![Offset::ZERO; 6];
    for start in 0..3 {
        let context = context(Arc::new(RealDisk), root.path());
        let mut logs: Vec<Log> = (0..6).map(|n| open(&context, root.path(), n)).collect();
        for (log, end) in logs.iter().zip(&ends) {
            assert_eq!(log.log_end(), *end, "start {start}");
        }
        let flusher = Flusher::start(Arc::clone(&context.health), 4).unwrap();
        let (sender, results) = mpsc::channel();
        for round in 0..60 {
            for (number, log) in logs.iter_mut().enumerate() {
                append(log, 50 + 37 * round * (number + 1) % 5000);
                let request = log.begin_flush().unwrap();
                let (token, sender) = (request.token(), sender.clone());
                let on_done = move |result| sender.send((number, token, result)).unwrap();
                flusher.submit(request, Box::new(on_done));
            }
            for _ in 0..6 {
                let (number, token, result) = results.recv_timeout(TIMEOUT).unwrap();
                assert_eq!(result, Ok(()));
                logs[number].flushed(&token);
            }
        }
        ends = logs.iter().map(Log::flushed_end).collect();
        for log in &logs {
            assert_eq!(log.flushed_end(), log.log_end());
            read_all(&log.reader(), 10_000);
        }
    }
    assert_eq!(ends, [Offset(180); 6]);
}

#[test]
fn cleaner_syncs_journalled_files_before_the_swap() {
    /// These logs and the compacted one fit in one journal half, with one block each.
    const OTHERS: usize = 12;
    static FAULTS: LazyLock<Arc<Faults>> = LazyLock::new(Arc::default);
    static BEFORE_SWAP: OnceLock<usize> = OnceLock::new();
    let syncs = || FAULTS.syncs.load(Ordering::SeqCst);
    let root = tempfile::tempdir().unwrap();
    let context = context(Arc::new(RuledDisk(Arc::clone(&FAULTS))), root.path());
    let flusher = Flusher::without_threads(Arc::clone(&context.health));
    let mut compacted = log_in(&context, &root.path().join("t-0"), &cleaner::rig().config);
    cleaner::append(&mut compacted, &["a", "b"].repeat(40));
    let mut logs: Vec<Log> = (1..=OTHERS)
        .map(|n| open(&context, root.path(), n))
        .collect();
    for log in logs.iter_mut().chain([&mut compacted]) {
        // The first flush must also sync the directory, so it bypasses the journal.
        for _ in 0..2 {
            append(log, 50);
            flush(&flusher, log);
        }
    }
    let pass = CleanerPass {
        before_swap: |_| {
            BEFORE_SWAP.get_or_init(|| FAULTS.syncs.load(Ordering::SeqCst));
        },
        ..CleanerPass::default()
    };
    let before = syncs();
    pass.run(&mut compacted).unwrap().unwrap();
    let synced = BEFORE_SWAP.get().unwrap() - before;
    assert!(synced > OTHERS, "{synced}");
}

#[test]
fn inspection_sees_the_data_that_replay_would_restore() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("t-0");
    {
        let context = context(Arc::new(RealDisk), root.path());
        let mut log = open(&context, root.path(), 0);
        let flusher = Flusher::without_threads(Arc::clone(&context.health));
        for _ in 0..4 {
            append(&mut log, 300);
            flush(&flusher, &mut log);
        }
    }
    // Simulate a power cut's effect on unsynced bytes: a hole and a missing tail.
    let segment = dir.join("00000000000000000000.log");
    let file = RealDisk.open(&segment, OpenMode::Existing).unwrap();
    let bytes = file.bytes().unwrap();
    file.write_all_at(bytes / 4, &[0; 200]).unwrap();
    file.truncate(bytes / 2 + 10).unwrap();
    let view = ReadThroughJournal::open(Arc::new(RealDisk), root.path()).unwrap();
    assert_eq!(view.journal_only_bytes(&dir), bytes / 4 * 3);
    let checkpointed = Checkpointed {
        flushed_end: Some(Offset(4)),
        journalled_bytes: bytes / 4 * 3,
        ..Checkpointed::default()
    };
    let mut findings = Vec::new();
    let mut on_event = |event: &InspectEvent<'_>| {
        if let InspectEvent::Finding(finding) = event {
            findings.push(finding.problem.clone());
        }
        ControlFlow::Continue(())
    };
    let summary = inspect_partition(&view.disk(), &dir, &checkpointed, &mut on_event).unwrap();
    assert_eq!((summary.records, summary.end), (4, Some(Offset(4))));
    assert_eq!(summary.bytes, bytes);
    let expected = Problem::Journalled {
        bytes: bytes / 4 * 3,
    };
    assert!(findings.contains(&expected), "{findings:?}");
    assert_eq!(
        file.bytes().unwrap(),
        bytes / 2 + 10,
        "inspection must not modify the file"
    );
    drop(context(Arc::new(RealDisk), root.path()));
    assert_eq!(file.bytes().unwrap(), bytes);
    let view = ReadThroughJournal::open(Arc::new(RealDisk), root.path()).unwrap();
    assert_eq!(view.journal_only_bytes(&dir), 0);
}

/// A running broker may overwrite groups between the initial scan and the reading of each group.
#[test]
fn overwritten_groups_are_not_listed() {
    let root = tempfile::tempdir().unwrap();
    let context = context(Arc::new(RealDisk), root.path());
    let mut flush = busy(&context, root.path());
    (0..10).for_each(|_| flush());
    let mut listed = Vec::new();
    let mut on_group = |group: &JournalGroup| {
        if listed.is_empty() {
            (0..60).for_each(|_| flush());
        }
        listed.push(group.number);
        ControlFlow::Continue(())
    };
    let files = JournalFiles::in_dir(root.path());
    let summary = inspect_journal(&RealDisk, &files, &mut on_group).unwrap();
    let groups = summary.unwrap().groups;
    assert!(!listed.is_empty() && listed.len() < groups, "{listed:?}");
}
