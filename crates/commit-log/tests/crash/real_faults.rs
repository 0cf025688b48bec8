//! Tests real faults, using a child process with injected system call failures and with full file
//! systems.
//!
//! These tests report that they are skipped if the system lacks or forbids the necessary tools.
//! With `TRIMARAN_REQUIRE_FAULTS=1`, they fail instead.

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;

use trimaran_commit_log::{
    AppendError, FlushRequest, Flusher, JournalLimits, Log, LogConfig, LogDir, RealDisk,
    RetireReason, parse_partition_dir,
};
use trimaran_sim_disk::logs;
use trimaran_test_support::skip;
use trimaran_types::{LeaderEpoch, Offset};

use crate::expectations::{PREALLOCATION, read_all, topic_id};

pub(crate) const CHILD_DIR: &str = "TRIMARAN_FAULT_TEST_DIR";
/// The environment variable that makes the child use a journal.
pub(crate) const CHILD_JOURNAL: &str = "TRIMARAN_FAULT_TEST_JOURNAL";
const ROUNDS: usize = 8;

/// Journal limits at which three flushes fill one half of the journal.
const JOURNAL: JournalLimits = JournalLimits {
    half_bytes: 11 * 4096,
    flush_bytes_limit: 20_000,
    journalled_bytes_max: 128 * 1024,
    chunk_bytes: 4 * 4096,
    buffered_bytes_max: 100_000,
    logs_min: 1,
};

fn open(root: &Path) -> Result<(LogDir, Log), String> {
    let opened = logs::open_dir(Arc::new(RealDisk), root);
    let mut dir = opened.map_err(|error| error.to_string())?;
    dir.limit_preallocation(PREALLOCATION);
    if std::env::var_os(CHILD_JOURNAL).is_some() {
        dir.enable_journal(JOURNAL)
            .map_err(|error| error.to_string())?;
    }
    let log = open_log(&dir, "t-0", 1 << 20)?;
    Ok((dir, log))
}

fn open_log(dir: &LogDir, name: &str, segment_bytes: u64) -> Result<Log, String> {
    let config = LogConfig {
        segment_bytes,
        tail_bytes_max: 0,
        ..crate::expectations::config()
    };
    logs::open_log(dir, name, topic_id(0), config)
        .map(|opened| opened.0)
        .map_err(|error| error.to_string())
}

fn value(offset: i64) -> Arc<[u8]> {
    let mut value = offset.to_be_bytes().to_vec();
    value.resize(3000, 5);
    value.into()
}

/// Runs a flush and prints the durable offset.
fn flush(log: &mut Log, flusher: &Flusher, request: FlushRequest) {
    let token = request.token();
    let result = logs::serve(flusher, request);
    flusher.run_reclaim();
    match result {
        Ok(()) => {
            log.flushed(&token);
            println!("durable {}", log.flushed_end());
        }
        Err(error) => println!("failed {error}"),
    }
}

/// Appends, flushes and prints the durable offset, continuing after errors. Then simulates some
/// minutes without writes.
fn run_workload(dir: &LogDir, log: &mut Log, rounds: usize) {
    // Flush on this thread, so that no other I/O is in progress when a call fails.
    let flusher = Flusher::without_threads(Arc::clone(&dir.context().health));
    if log.latest_epoch().is_none() {
        log.assign_epoch(LeaderEpoch(0), Offset::ZERO).unwrap();
    }
    for round in 0..rounds {
        let end = log.log_end().0;
        let batches = (end..end + 3)
            .map(|offset| crate::workload::batch(&[value(offset)]))
            .collect();
        let epoch = log.latest_epoch().unwrap();
        match log.append_as_leader(batches, epoch, trimaran_types::Timestamp(1)) {
            Ok(_) => {}
            Err(AppendError::NoSpace { .. }) => println!("refused {}", log.log_end()),
            Err(error) => println!("failed {error}"),
        }
        let request = if round % 4 == 3 {
            match log.begin_checkpoint() {
                Ok(request) => request,
                Err(error) => {
                    println!("failed {error}");
                    continue;
                }
            }
        } else {
            log.begin_flush()
        };
        if let Some(request) = request {
            flush(log, &flusher, request);
        }
        for result in [dir.write_recovery_points(), dir.sync_flushed_ends()] {
            if let Err(error) = result {
                println!("failed {error}");
            }
        }
    }
    for _ in 0..3 {
        match log.begin_checkpoint() {
            Ok(Some(request)) => flush(log, &flusher, request),
            Ok(None) => log.close_idle_file(),
            Err(error) => println!("failed {error}"),
        }
    }
    let records = read_all(log).unwrap();
    assert_eq!(records.len() as i64, log.log_end().0);
}

/// Exercises renames and unlinks by deleting a second log's oldest segments and then the whole log.
fn delete_segments_and_log(dir: &LogDir) -> Result<(), Box<dyn std::error::Error>> {
    let partition = parse_partition_dir("t-1").unwrap();
    let mut log = open_log(dir, "t-1", 7000)?;
    log.assign_epoch(LeaderEpoch(0), Offset::ZERO)?;
    for offset in 0..7 {
        let batches = vec![crate::workload::batch(&[value(offset)])];
        log.append_as_leader(batches, LeaderEpoch(0), trimaran_types::Timestamp(1))?;
    }
    // If an index cannot be written, it is dropped and the append still succeeds.
    let names = std::fs::read_dir(dir.partition_dir(&partition))?;
    let names: Vec<_> = names.map(|entry| entry.unwrap().path()).collect();
    let count = |extension: &str| {
        names
            .iter()
            .filter(|path| path.extension() == Some(extension.as_ref()))
            .count()
    };
    if count("index") + 1 < count("log") || count("timeindex") + 1 < count("log") {
        println!("failed to write an index");
    }
    let flusher = Flusher::without_threads(Arc::clone(&dir.context().health));
    if let Some(request) = log.begin_flush() {
        let token = request.token();
        logs::serve(&flusher, request)?;
        log.flushed(&token);
    }
    log.advance_log_start(Offset(6));
    dir.write_log_starts()?;
    let deleted = log.delete_segments(Offset(6))?.ok_or("nothing to delete")?;
    deleted.sync()?;
    deleted.remove()?;
    log.discard();
    dir.retire_logs(&[partition], RetireReason::Delete)?;
    dir.remove_deleted()?;
    Ok(())
}

/// The test body, which runs only in a child process.
#[test]
fn child() {
    let Some(root) = std::env::var_os(CHILD_DIR) else {
        return;
    };
    match open(Path::new(&root)) {
        Ok((dir, mut log)) => {
            run_workload(&dir, &mut log, ROUNDS);
            if let Err(error) = delete_segments_and_log(&dir) {
                println!("failed {error}");
            }
            let (failed, end) = (dir.context().health.failure().is_some(), log.log_end());
            drop((dir, log));
            // Verify here, because the parent cannot read the child's private file system.
            match if failed {
                None
            } else {
                Some(open(Path::new(&root)))
            } {
                Some(Ok((_, log))) => {
                    assert_eq!(log.log_end(), end);
                    check_values(&log);
                }
                Some(Err(error)) => println!("failed {error}"),
                None => {}
            }
        }
        Err(error) => println!("failed {error}"),
    }
    println!("child done");
}

fn check_values(log: &Log) {
    for (expected, (offset, _, actual)) in (0..).zip(read_all(log).unwrap()) {
        assert_eq!((offset, actual), (expected, value(expected)));
    }
}

fn run_child(command: &mut Command, root: &Path) -> String {
    run_test(command, "real_faults::child", root)
}

/// Runs the named test in a child process that uses `root`, and returns its standard output.
pub(crate) fn run_test(command: &mut Command, test: &str, root: &Path) -> String {
    let output = command
        .args(["--exact", test, "--nocapture"])
        .env(CHILD_DIR, root)
        .stderr(Stdio::piped())
        .output()
        .unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(
        stdout.contains("child done"),
        "{stdout}\n{}",
        String::from_utf8_lossy(&output.stderr)
    );
    stdout
}

/// Returns the last offset that the child reported as durable, and asserts that none follows a
/// directory failure.
fn last_durable_offset(stdout: &str) -> i64 {
    let mut durable = 0;
    let mut has_failed = false;
    for line in stdout.lines() {
        if let Some(end) = line.strip_prefix("durable ") {
            assert!(!has_failed, "durable after a failure:\n{stdout}");
            durable = end.parse().unwrap();
        }
        has_failed |= line.starts_with("failed ") && line.contains("out of service");
    }
    durable
}

/// Checks that strace can trace a process on this system.
fn strace_works() -> Result<(), String> {
    let probe = Command::new("strace")
        .args(["-o", "/dev/null", "true"])
        .output();
    match probe {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

/// The system calls that modify the disk. `?` marks those that not every platform has.
const MUTATING_SYSCALLS: &str = "pwrite64,fdatasync,fsync,ftruncate,\
    ?rename,?renameat,?renameat2,?unlink,?unlinkat,?rmdir";

/// Fails the child's n-th use of each system call, for every n, without and with a journal.
fn sweep(calls: &[&str], errno: &str, calls_min: usize) {
    for has_journal in [false, true] {
        // A log that flushes through the journal neither preallocates nor trims space, so it makes
        // fewer calls.
        let calls_min = if has_journal {
            calls_min / 2
        } else {
            calls_min
        };
        sweep_syscalls(calls, errno, calls_min, has_journal);
    }
}

fn sweep_syscalls(calls: &[&str], errno: &str, calls_min: usize, has_journal: bool) {
    if let Err(reason) = strace_works() {
        return skip(format!("strace cannot attach: {reason}"));
    }
    let sweep_call = |call: &&str| sweep_syscall(call, errno, has_journal);
    let injected: usize = calls.iter().map(sweep_call).sum();
    println!("{calls:?} = {errno}, journal: {has_journal}: {injected} calls failed in turn");
    assert!(injected >= calls_min, "{calls:?}");
}

fn sweep_syscall(call: &str, errno: &str, has_journal: bool) -> usize {
    let mut injected = 0;
    for number in 1.. {
        let root = tempfile::tempdir().unwrap();
        let trace = root.path().join("trace");
        let data = root.path().join("data");
        let mut command = Command::new("strace");
        if has_journal {
            command.env(CHILD_JOURNAL, "1");
        }
        command
            .args(["-f", "-qq", "-e", &format!("trace={MUTATING_SYSCALLS}")])
            .args(["-e", &format!("inject=?{call}:error={errno}:when={number}")])
            .arg("-o")
            .arg(&trace)
            .arg(std::env::current_exe().unwrap());
        let stdout = run_child(&mut command, &data);
        let traced = std::fs::read_to_string(&trace).unwrap();
        let Some((_, after)) = traced.split_once("(INJECTED)") else {
            break;
        };
        injected += 1;
        if stdout.contains("out of service") {
            let later: Vec<_> = after.lines().skip(1).collect();
            let is_change = |line: &&&str| line.contains('(') && !line.contains("+++");
            assert_eq!(
                later.iter().find(is_change),
                None,
                "{call} {number}:\n{stdout}"
            );
        } else {
            assert!(
                errno == "ENOSPC" || stdout.starts_with("failed ") || stdout.contains("\nfailed "),
                "{call} {number} was not reported:\n{stdout}"
            );
        }
        let durable = last_durable_offset(&stdout);
        let (_, log) = open(&data).unwrap_or_else(|error| panic!("{call} {number}: {error}"));
        assert!(
            log.log_end() >= Offset(durable),
            "{call} {number}:\n{stdout}"
        );
        check_values(&log);
    }
    injected
}

#[test]
fn durable_records_survive_any_failed_fdatasync() {
    sweep(&["fdatasync"], "EIO", 6);
}

#[test]
fn durable_records_survive_any_failed_directory_sync() {
    sweep(&["fsync"], "EIO", 6);
}

#[test]
fn durable_records_survive_any_failed_write() {
    sweep(&["pwrite64"], "EIO", 6);
    sweep(&["pwrite64"], "ENOSPC", 6);
}

#[test]
fn durable_records_survive_any_failed_truncate() {
    sweep(&["ftruncate"], "EIO", 2);
    sweep(&["ftruncate"], "ENOSPC", 2);
}

#[test]
fn durable_records_survive_any_failed_rename() {
    let calls = ["rename", "renameat", "renameat2"];
    sweep(&calls, "EIO", 12);
    sweep(&calls, "ENOSPC", 12);
}

#[test]
fn durable_records_survive_any_failed_unlink() {
    sweep(&["unlink", "unlinkat"], "EIO", 6);
}

/// Returns a command that runs this test binary with a private file system of `size` mounted at
/// `root`, or `None` if the system does not allow that.
pub(crate) fn command_with_tmpfs(size: &str, root: &Path) -> Option<Command> {
    let mount = format!(r#"mount -t tmpfs -o size={size} none "${CHILD_DIR}""#);
    let isolated = || {
        let mut command = Command::new("unshare");
        command.args(["--user", "--map-root-user", "--mount", "sh", "-c"]);
        command.env(CHILD_DIR, root);
        command
    };
    match isolated().arg(&mount).output() {
        Ok(output) if output.status.success() => {
            let mut command = isolated();
            command.arg(format!(r#"{mount} && exec "$@""#)).arg("sh");
            command.arg(std::env::current_exe().unwrap());
            Some(command)
        }
        Ok(output) => {
            let reason = String::from_utf8_lossy(&output.stderr).trim().to_owned();
            skip(format!("cannot mount a private file system: {reason}"));
            None
        }
        Err(error) => {
            skip(format!("cannot run unshare: {error}"));
            None
        }
    }
}

#[test]
fn full_file_system_rejects_appends_without_losing_records() {
    for has_journal in [false, true] {
        fill_a_file_system(has_journal);
    }
}

fn fill_a_file_system(has_journal: bool) {
    let root = tempfile::tempdir().unwrap();
    let Some(mut command) = command_with_tmpfs("96k", root.path()) else {
        return;
    };
    if has_journal {
        command.env(CHILD_JOURNAL, "1");
    }
    let stdout = run_child(&mut command, root.path());
    assert!(stdout.contains("\nrefused "), "{stdout}");
    assert!(last_durable_offset(&stdout) > 0, "{stdout}");
    assert!(!stdout.contains("out of service"), "{stdout}");
}

#[test]
fn file_size_limit_rejects_appends_without_losing_records() {
    for has_journal in [false, true] {
        grow_to_the_size_limit(has_journal);
    }
}

fn grow_to_the_size_limit(has_journal: bool) {
    let root = tempfile::tempdir().unwrap();
    let script = r#"trap "" XFSZ; ulimit -f 40; exec "$@""#;
    let mut command = Command::new("bash");
    if has_journal {
        command.env(CHILD_JOURNAL, "1");
    }
    command.args(["-c", script, "bash"]);
    command.arg(std::env::current_exe().unwrap());
    let stdout = run_child(&mut command, root.path());
    assert!(stdout.contains("\nrefused "), "{stdout}");
    assert!(!stdout.contains("out of service"), "{stdout}");
    let (_, log) = open(root.path()).unwrap();
    assert!(
        log.log_end() >= Offset(last_durable_offset(&stdout).max(3)),
        "{stdout}"
    );
    check_values(&log);
}
