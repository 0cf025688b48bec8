//! Tests the text output, JSON output and exit codes of `trimaran log` on a data directory with a
//! flush journal.

#![expect(clippy::unwrap_used, reason = "tests report failures by panicking")]

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::Arc;

use serde_json::Value;
use trimaran_commit_log::{
    Flusher, JournalLimits, Log, LogConfig, LogDir, RealDisk, parse_partition_dir,
};
use trimaran_records::{BatchBuilder, TimestampType};
use trimaran_types::{BrokerId, LeaderEpoch, Offset, Timestamp, TopicId};

const ID: &str = "rYY3nnFSTqSSPHTTP0qT-g";
const BLOCK_BYTES: u64 = 4096;

/// A data directory named `broker-1` inside a temporary directory.
struct TestDataDir {
    root: tempfile::TempDir,
    /// Size of one batch in bytes.
    batch_bytes: u64,
}

impl TestDataDir {
    /// Creates logs t-0 and t-1 with three and two batches, flushed alternately through the journal
    /// with one group per flush. An earlier batch of t-1 is truncated, which empties the first
    /// journal file. Unless `clean_shutdown` is set, the logs are left as after a crash.
    fn new(clean_shutdown: bool) -> Self {
        let root = tempfile::tempdir().unwrap();
        let mut dir = LogDir::open(
            Arc::new(RealDisk),
            &root.path().join("broker-1"),
            ID.parse().unwrap(),
            BrokerId(1),
            ID.parse().unwrap(),
        )
        .unwrap();
        let limits = JournalLimits {
            logs_min: 1,
            ..JournalLimits::from_size(1 << 20).unwrap()
        };
        dir.enable_journal(limits).unwrap();
        let flusher = Flusher::without_threads(Arc::clone(&dir.context().health));
        let mut logs: Vec<Log> = (0..2).map(|number| open(&dir, number)).collect();
        let mut batch_bytes = 0;
        for number in [1, 0, 1, 0, 1, 0] {
            let log = &mut logs[number];
            let mut builder = BatchBuilder::new(TimestampType::CreateTime);
            let timestamp = Timestamp(1_700_000_000_000);
            builder.push(timestamp, None, Some(&[7; 300]), &[]).unwrap();
            let batch = builder.build().unwrap();
            let is_first = batch_bytes == 0;
            batch_bytes = batch.bytes().len() as u64;
            log.append_as_leader(vec![batch], LeaderEpoch(0), timestamp)
                .unwrap();
            let request = log.begin_flush().unwrap();
            let token = request.token();
            flusher.submit(request, Box::new(|done| done.unwrap()));
            flusher.run_pending();
            log.flushed(&token);
            if is_first {
                log.truncate_to(Offset::ZERO).unwrap();
                log.assign_epoch(LeaderEpoch(0), Offset::ZERO).unwrap();
            }
        }
        if clean_shutdown {
            for log in logs {
                log.close().unwrap();
            }
            dir.mark_clean_shutdown(None).unwrap();
        }
        Self { root, batch_bytes }
    }

    fn path(&self) -> PathBuf {
        self.root.path().join("broker-1")
    }

    fn logs(&self) -> PathBuf {
        self.path().join("logs")
    }

    fn segment(&self, number: usize) -> fs::File {
        let path = self.logs().join(format!("t-{number}"));
        let path = path.join("00000000000000000000.log");
        fs::OpenOptions::new().write(true).open(path).unwrap()
    }

    /// Simulates a power loss in which the last batch was synced only to the journal.
    fn lose_last_batch(&self, number: usize, batches: u64) {
        let file = self.segment(number);
        file.set_len((batches - 1) * self.batch_bytes).unwrap();
    }
}

fn open(dir: &LogDir, number: u32) -> Log {
    let partition = parse_partition_dir(&format!("t-{number}")).unwrap();
    let topic_id: TopicId = ID.parse().unwrap();
    let start = dir.open_params(&partition, topic_id);
    let path = dir.partition_dir(&partition);
    let (mut log, _) = Log::open(dir.context(), &path, LogConfig::default(), start).unwrap();
    log.assign_epoch(LeaderEpoch(0), Offset::ZERO).unwrap();
    log
}

fn trimaran(args: &[&str], path: &Path) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_trimaran"));
    command.args(args).arg(path).output().unwrap()
}

fn stdout_text(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).unwrap()
}

/// Runs `trimaran log verify` and returns its exit code and JSON output.
fn verify(path: &Path) -> (Option<i32>, Value) {
    let output = trimaran(&["log", "verify", "-o", "json"], path);
    let value = serde_json::from_slice(&output.stdout).unwrap();
    (output.status.code(), value)
}

fn worst_severities(verified: &Value) -> Vec<(&str, &str)> {
    let partitions = verified["partitions"].as_array().unwrap().iter();
    partitions
        .map(|partition| {
            let dir = Path::new(partition["directory"].as_str().unwrap());
            let name = dir.file_name().unwrap().to_str().unwrap();
            (name, partition["worst"].as_str().unwrap_or("good"))
        })
        .collect()
}

#[test]
fn verify_checks_logs_as_if_journal_were_replayed() {
    let data = TestDataDir::new(false);
    data.lose_last_batch(0, 3);
    let output = trimaran(&["log", "verify"], &data.path());
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let stdout = stdout_text(&output);
    let row = stdout.lines().find(|line| line.contains("t-0")).unwrap();
    for word in ["t-0", "3", "note"] {
        assert!(row.split_whitespace().any(|it| it == word), "{row}");
    }
    let note = format!(
        "{} bytes are in the flush journal, the next start puts them in place",
        data.batch_bytes
    );
    assert!(stdout.contains(&note), "{stdout}");
    assert!(
        stdout.contains("flush journal: 5 groups up to number 6"),
        "{stdout}"
    );
    let (code, verified) = verify(&data.path());
    assert_eq!(code, Some(0));
    assert_eq!(
        worst_severities(&verified),
        [("t-0", "note"), ("t-1", "good")]
    );
    let partitions = &verified["partitions"];
    for (number, end) in [(0, 3), (1, 2)] {
        assert_eq!(partitions[number]["end_offset"], end);
        assert_eq!(partitions[number]["set_aside"], false);
    }
    let journal = &verified["journal"];
    assert_eq!(journal["newest"], 6);
    assert_eq!(journal["unsound"], Value::Null);
    // Verifying a single partition gives the same result.
    let (code, verified) = verify(&data.logs().join("t-0"));
    assert_eq!(code, Some(0));
    assert_eq!(worst_severities(&verified), [("t-0", "note")]);
}

#[test]
fn corrupt_journal_group_fails_only_the_log_missing_its_bytes() {
    let data = TestDataDir::new(false);
    let path = data.logs().join("flush-journal.1");
    let file = fs::OpenOptions::new().write(true).open(path).unwrap();
    let last = 4 * BLOCK_BYTES;
    file.write_all_at(b"x", last + 70).unwrap();
    let (code, verified) = verify(&data.path());
    assert_eq!(verified["journal"]["not_whole"][0]["position"], last);
    assert_eq!(code, Some(0), "{verified}");
    assert_eq!(
        worst_severities(&verified),
        [("t-0", "good"), ("t-1", "good")]
    );
    data.lose_last_batch(0, 3);
    let (code, verified) = verify(&data.path());
    assert_eq!(code, Some(1), "{verified}");
    assert_eq!(
        worst_severities(&verified),
        [("t-0", "damage"), ("t-1", "good")]
    );
    let output = trimaran(&["log", "verify"], &data.path());
    let errors = String::from_utf8(output.stderr).unwrap();
    assert!(errors.contains("1 of 2 partitions are damaged"), "{errors}");
}

#[test]
fn verify_trusts_the_clean_shutdown_marker() {
    let data = TestDataDir::new(true);
    let (code, verified) = verify(&data.path());
    assert_eq!(code, Some(0));
    assert_eq!(
        worst_severities(&verified),
        [("t-0", "good"), ("t-1", "good")]
    );
    assert_eq!(verified["journal"]["was_clean"], true);
    assert_eq!(verified["journal"]["groups_counting"], 0);
    // Recovery truncates preallocated space after a crash, but after a clean shutdown it counts as
    // corruption.
    data.segment(0).set_len(9000).unwrap();
    let (code, verified) = verify(&data.path());
    assert_eq!(code, Some(1));
    assert_eq!(
        worst_severities(&verified),
        [("t-0", "damage"), ("t-1", "good")]
    );
    fs::remove_file(data.logs().join(".kafka_cleanshutdown")).unwrap();
    let (code, verified) = verify(&data.path());
    assert_eq!(
        (code, worst_severities(&verified)[0]),
        (Some(0), ("t-0", "note"))
    );
}

#[test]
fn set_aside_directories_are_listed_without_failing_verify() {
    let data = TestDataDir::new(true);
    for (number, suffix) in [(0, "damaged"), (1, "stray")] {
        data.segment(number).write_all_at(b"xx", 30).unwrap();
        let from = data.logs().join(format!("t-{number}"));
        let to = format!("t-{number}.{ID}-{suffix}");
        fs::rename(from, data.logs().join(to)).unwrap();
    }
    fs::remove_file(data.logs().join("recovery-point-offset-checkpoint")).unwrap();
    let (code, verified) = verify(&data.path());
    assert_eq!(code, Some(0), "{verified}");
    let worst = worst_severities(&verified);
    assert!(worst.len() == 2 && worst.iter().all(|(_, worst)| *worst == "damage"));
    assert_eq!(verified["partitions"][0]["set_aside"], true);
    // Verification fails if the user names a corrupt set-aside directory explicitly.
    let damaged_dir = data.logs().join(format!("t-0.{ID}-damaged"));
    assert_eq!(verify(&damaged_dir).0, Some(1));
}

#[test]
fn dump_lists_journal_groups() {
    let data = TestDataDir::new(false);
    let path = data.logs().join("flush-journal.1");
    let output = trimaran(&["log", "dump", "-o", "json"], &path);
    assert!(output.status.success(), "{output:?}");
    let lines: Vec<Value> = stdout_text(&output)
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let (summary, groups) = lines.split_last().unwrap();
    assert_eq!(summary["kind"], "journal");
    assert_eq!(groups.len(), 5);
    for (number, group) in (0..).zip(groups) {
        assert_eq!(group["number"], number + 2);
        assert_eq!(group["position"], number * BLOCK_BYTES);
        assert_eq!(group["low_water"], 0);
        assert_eq!(group["counts"], true);
        let entry = &group["entries"][0];
        assert_eq!(entry["log"], format!("t-{}", number % 2));
        assert_eq!(entry["position"], number / 2 * data.batch_bytes);
        assert_eq!(entry["bytes"], data.batch_bytes);
        assert_eq!(entry["void"], false);
    }
    let output = trimaran(&["log", "dump", "-n", "2"], &path);
    let stdout = stdout_text(&output);
    let groups: Vec<&str> = stdout
        .lines()
        .filter(|it| it.contains(": group "))
        .collect();
    assert_eq!(groups.len(), 2, "{stdout}");
    assert!(
        groups[0].contains("group 2, 4096 bytes, counts"),
        "{stdout}"
    );
    let entry = format!("t-1: {} bytes at 0 of the segment at 0", data.batch_bytes);
    assert!(stdout.contains(&entry), "{stdout}");
    // Dumping the data directory prints a summary of the journal.
    let stdout = stdout_text(&trimaran(&["log", "dump"], &data.path()));
    assert!(stdout.contains("flush journal: 5 groups"), "{stdout}");
    let missing_file_output = trimaran(&["log", "dump"], &data.logs().join("flush-journal-7"));
    assert_eq!(missing_file_output.status.code(), Some(1));
}
