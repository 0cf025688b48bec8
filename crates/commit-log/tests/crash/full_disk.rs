//! Tests on a completely full real file system: retention still frees space, logs can be truncated,
//! the directory shuts down cleanly, and appends resume without intervention.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use trimaran_commit_log::{
    AppendError, Flusher, JournalLimits, Log, LogConfig, LogDir, LogDirError, RealDisk,
};
use trimaran_sim_disk::logs;
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use crate::expectations::{partition, read_all, topic_id};
use crate::real_faults::{CHILD_DIR, CHILD_JOURNAL, command_with_tmpfs, run_test};

const NOW: Timestamp = Timestamp(1_700_000_000_000);
const FILE_SYSTEM: &str = "1m";
const RESERVE_BYTES: u64 = 128 * 1024;
const BLOCK_BYTES: u64 = 4096;
const ROUNDS: usize = 12;

/// With these limits, the file system fills up while the journal's second half is being extended.
const JOURNAL: JournalLimits = JournalLimits {
    half_bytes: 288 * 1024,
    flush_bytes_limit: 20_000,
    journalled_bytes_max: 128 * 1024,
    chunk_bytes: 8 * 1024,
    buffered_bytes_max: 100_000,
    logs_min: 1,
};

fn has_journal() -> bool {
    std::env::var_os(CHILD_JOURNAL).is_some()
}

fn open(root: &Path) -> (LogDir, Log) {
    let mut dir = logs::open_dir(Arc::new(RealDisk), root).unwrap();
    if has_journal() {
        dir.enable_journal(JOURNAL).unwrap();
    }
    let config = LogConfig {
        segment_bytes: 64 * 1024,
        retention_bytes: Some(if has_journal() { 128 } else { 256 } * 1024),
        tail_bytes_max: 0,
        ..LogConfig::default()
    };
    let (log, _) = logs::open_log(&dir, "t-0", topic_id(0), config).unwrap();
    (dir, log)
}

fn append(log: &mut Log, bytes: usize) -> Result<(), AppendError> {
    let value: Arc<[u8]> = vec![7; bytes].into();
    let epoch = log.latest_epoch().unwrap();
    log.append_as_leader(vec![crate::workload::batch(&[value])], epoch, NOW)
        .map(|_| ())
}

fn flush(log: &mut Log, flusher: &Flusher) {
    while let Some(request) = log.begin_flush() {
        let token = request.token();
        logs::serve(flusher, request).unwrap();
        flusher.run_reclaim();
        log.flushed(&token);
    }
}

/// Appends until the disk is full, then uses up the remaining space with the `filler` file. Returns
/// the number of appends.
fn fill_up(log: &mut Log, flusher: &Flusher, filler: &Path) -> usize {
    let mut appended = 0;
    let append_error = loop {
        match append(log, 3000) {
            Ok(()) => {
                appended += 1;
                if has_journal() {
                    flush(log, flusher);
                }
            }
            Err(error) => break error,
        }
    };
    assert!(
        matches!(append_error, AppendError::NoSpace { .. }),
        "{append_error}"
    );
    flush(log, flusher);
    let mut filler = File::options()
        .create(true)
        .append(true)
        .open(filler)
        .unwrap();
    while filler.write_all(&[1; 512]).is_ok() {}
    while filler.write_all(&[1]).is_ok() {}
    appended
}

fn is_full(root: &Path) -> bool {
    let probe = root.join("probe");
    let written = fs::write(&probe, [1]);
    fs::remove_file(&probe).unwrap();
    written.is_err_and(|error| error.raw_os_error() == Some(28))
}

/// Runs the same retention steps as the broker, in the same order. Returns the number of deleted
/// segments.
fn retain(dir: &LogDir, log: &mut Log) -> Result<usize, LogDirError> {
    let Some(retained) = log.apply_retention(log.flushed_end(), NOW).unwrap() else {
        return Ok(0);
    };
    if retained.rolled {
        dir.sync_log(&partition(0))?;
    }
    dir.write_log_starts()?;
    let mut segments = 0;
    while let Some(deleted) = log.delete_segments(retained.log_start).unwrap() {
        segments += deleted.segments();
        deleted.sync()?;
        deleted.remove().unwrap();
    }
    Ok(segments)
}

struct TestPaths {
    root: PathBuf,
    filler: PathBuf,
    reserved: PathBuf,
}

/// Returns the paths on the small file system, or `None` unless this is the child process.
fn child_paths() -> Option<TestPaths> {
    let root = PathBuf::from(std::env::var_os(CHILD_DIR)?);
    Some(TestPaths {
        filler: root.join("filler"),
        reserved: root.join("logs/reserved-space"),
        root,
    })
}

fn reserved_bytes(paths: &TestPaths) -> u64 {
    fs::metadata(&paths.reserved).map_or(0, |meta| meta.len())
}

/// The test body, which runs only in a child process.
#[test]
fn child() {
    let Some(paths) = child_paths() else {
        return;
    };
    let (dir, mut log) = open(&paths.root);
    log.assign_epoch(LeaderEpoch(0), Offset::ZERO).unwrap();
    let flusher = Flusher::without_threads(Arc::clone(&dir.context().health));
    append(&mut log, 100).unwrap();
    flush(&mut log, &flusher);
    dir.write_recovery_points().unwrap();
    dir.write_log_starts().unwrap();

    // Without reserved space, only an operator could free space again.
    fs::write(&paths.filler, [1; 64 * 1024]).unwrap();
    fill_up(&mut log, &flusher, &paths.filler);
    assert!(is_full(&paths.root));
    if has_journal() {
        let journal = fs::read(paths.root.join("logs/flush-journal.1")).unwrap();
        assert!(journal.starts_with(b"TRIMJNL1"));
        assert!((journal.len() as u64) < JOURNAL.half_bytes);
    }
    let stuck = retain(&dir, &mut log).unwrap_err();
    assert!(matches!(stuck, LogDirError::Io { .. }), "{stuck}");
    fs::remove_file(&paths.filler).unwrap();
    assert!(retain(&dir, &mut log).unwrap() > 0);

    assert_eq!(dir.fill_reserve(RESERVE_BYTES).unwrap(), RESERVE_BYTES);
    for round in 0..ROUNDS {
        let appended = fill_up(&mut log, &flusher, &paths.filler);
        assert!(round == 0 || appended > 10, "round {round}: {appended}");
        assert!(is_full(&paths.root), "round {round}");
        // The stored epochs and the recovery point are above the truncation offset, so truncation
        // must lower both first.
        let epoch = LeaderEpoch(1 + i32::try_from(round).unwrap());
        log.assign_epoch(epoch, log.log_end()).unwrap();
        // The checkpoint may fail for lack of space for the indexes, which this test does not
        // cover.
        if let Ok(Some(request)) = log.begin_checkpoint() {
            logs::sync(&request);
            log.flushed(&request.token());
        }
        dir.write_recovery_points().unwrap();
        let end = log.log_end();
        let cut = log.truncate_to(Offset(end.0 - 1)).unwrap();
        assert!(cut < end);
        log.assign_epoch(epoch, cut).unwrap();
        fill_up(&mut log, &flusher, &paths.filler);
        assert!(is_full(&paths.root), "round {round}");

        let before = log.log_start();
        assert!(retain(&dir, &mut log).unwrap() > 0, "round {round}");
        assert!(log.log_start() > before);
        // Newly created files used some of the reserve, and there is free space again.
        let remaining = reserved_bytes(&paths);
        assert!(
            remaining >= RESERVE_BYTES - 4 * BLOCK_BYTES,
            "{round}: {remaining}"
        );
        assert_eq!(dir.fill_reserve(RESERVE_BYTES).unwrap(), RESERVE_BYTES);
    }
    assert!(dir.context().health.failure().is_none());

    // A clean shutdown can also write its marker on a full disk.
    fill_up(&mut log, &flusher, &paths.filler);
    assert!(is_full(&paths.root));
    let (start, end) = (log.log_start(), log.log_end());
    log.close().unwrap();
    dir.write_log_starts().unwrap();
    dir.mark_clean_shutdown(None).unwrap();
    drop(dir);
    let (dir, log) = open(&paths.root);
    assert!(dir.clean_shutdown().is_some());
    assert_eq!((log.log_start(), log.log_end()), (start, end));
    let records = read_all(&log).unwrap();
    assert_eq!(records.last().unwrap().0 + 1, end.0);
    // The marker used a block of the reserve, which cannot be refilled yet.
    let remaining = dir.fill_reserve(RESERVE_BYTES).unwrap();
    assert!(remaining >= RESERVE_BYTES - 4 * BLOCK_BYTES, "{remaining}");
    println!("child done");
}

fn run_on_full_disk(has_journal: bool) {
    let root = tempfile::tempdir().unwrap();
    let Some(mut command) = command_with_tmpfs(FILE_SYSTEM, root.path()) else {
        return;
    };
    if has_journal {
        command.env(CHILD_JOURNAL, "1");
    }
    let output = run_test(&mut command, "full_disk::child", root.path());
    println!("{output}");
}

#[test]
fn retention_frees_space_on_a_full_file_system() {
    run_on_full_disk(false);
}

#[test]
fn retention_frees_space_on_a_full_file_system_with_a_journal() {
    run_on_full_disk(true);
}
