//! Repeatedly kills a child process that appends, truncates, purges and votes in the same
//! directory. Every acknowledged write must survive, and the log must have no gaps.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use openraft::Vote;
use openraft::storage::{RaftLogReader, RaftLogStorage};

use crate::support::{directory, entry, log_id, open, submit};

const DIRECTORY_ENV_VAR: &str = "TRIMARAN_TEST_KILL_DIRECTORY";
const ROUND_ENV_VAR: &str = "TRIMARAN_TEST_KILL_ROUND";

/// The progress that the child process has reported.
#[derive(Default)]
struct ChildProgress {
    acked: Option<u64>,
    vote: u64,
}

#[test]
fn acknowledged_writes_survive_process_kill() {
    if let Ok(path) = std::env::var(DIRECTORY_ENV_VAR) {
        return run_child(&path);
    }
    let directory = directory();
    let mut progress = ChildProgress::default();
    for round in 1..=10_u64 {
        run_and_kill(directory.path(), round, &mut progress);
        assert_recovered(directory.path(), &progress);
    }
    assert!(
        progress.acked.is_some_and(|acked| acked > 100),
        "{:?}",
        progress.acked
    );
}

fn run_and_kill(path: &Path, round: u64, progress: &mut ChildProgress) {
    let mut child = Command::new(std::env::current_exe().unwrap())
        .args([
            "--exact",
            std::thread::current().name().unwrap(),
            "--nocapture",
        ])
        .env(DIRECTORY_ENV_VAR, path)
        .env(ROUND_ENV_VAR, round.to_string())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let output = BufReader::new(child.stdout.take().unwrap());
    let mut lines = output.lines();
    // Start the timer at the child's first line, so that a slow machine does not kill it before it
    // starts.
    while lines.next().unwrap().unwrap() != "begun" {}
    let killer = std::thread::spawn(move || {
        std::thread::sleep(Duration::from_millis(30 + (round * 67) % 170));
        child.kill().unwrap();
        child.wait().unwrap();
    });
    for line in lines {
        let Ok(line) = line else { break };
        let mut fields = line.split(' ');
        let (event, number) = (
            fields.next(),
            fields.next().and_then(|number| number.parse().ok()),
        );
        match (event, number, fields.next()) {
            (Some("acked"), Some(index), Some(".")) => {
                progress.acked = progress.acked.max(Some(index))
            }
            // The child reports this before truncating, so later entries may be removed from now
            // on.
            (Some("truncating"), Some(index), Some(".")) => {
                progress.acked = progress.acked.min(Some(index))
            }
            (Some("voted"), Some(term), Some(".")) => progress.vote = term,
            _ => {}
        }
    }
    killer.join().unwrap();
}

fn assert_recovered(path: &Path, progress: &ChildProgress) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let store = open(path);
        let state = store.log().get_log_state().await.unwrap();
        let last = state.last_log_id.map(|log_id| log_id.index);
        assert!(
            last >= progress.acked,
            "last {last:?}, acknowledged {:?}",
            progress.acked
        );
        let vote = store.log().reader().read_vote().await.unwrap();
        assert!(vote.map_or(0, |vote| vote.leader_id.term) >= progress.vote);
        let entries = store.log().reader().try_get_log_entries(..).await.unwrap();
        let first = state
            .last_purged_log_id
            .map_or(0, |log_id| log_id.index + 1);
        for (position, stored) in entries.iter().enumerate() {
            assert_eq!(stored.log_id.index, first + position as u64);
            let term = stored.log_id.leader_id.term;
            assert_eq!(*stored, entry(term, stored.log_id.index), "content");
            assert!(
                vote.is_some_and(|vote| vote.leader_id.term >= term),
                "an entry was persisted before the vote of its term"
            );
        }
        let count = entries.len() as u64;
        assert_eq!(
            last.map_or(0, |last| last + 1) - first,
            count,
            "all of the log is readable"
        );
        store.close().await.unwrap();
    });
}

/// The part of the test that runs in a child process.
fn run_child(path: &str) {
    let term: u64 = std::env::var(ROUND_ENV_VAR).unwrap().parse().unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(run_child_workload(Path::new(path), term));
}

fn report(text: std::fmt::Arguments<'_>) {
    // Use a single write call, so that a kill cannot leave a partial line.
    let line = format!("{text}\n");
    std::io::stdout().write_all(line.as_bytes()).unwrap();
    std::io::stdout().flush().unwrap();
}

async fn run_child_workload(path: &Path, term: u64) {
    let store = open(path);
    let mut log = store.log();
    report(format_args!("\nbegun"));
    log.save_vote(&Vote::new(term, 1)).await.unwrap();
    report(format_args!("voted {term} ."));
    let state = log.get_log_state().await.unwrap();
    let mut next = state.last_log_id.map_or(0, |log_id| log_id.index + 1);
    for step in 0..=u64::MAX {
        let mut waiting = Vec::new();
        for _ in 0..8 {
            let end = next + 1 + step % 5;
            let entries = (next..end).map(|index| entry(term, index)).collect();
            waiting.push((end - 1, submit(&mut log, entries).await));
            next = end;
        }
        for (last, done) in waiting {
            done.await.unwrap();
            report(format_args!("acked {last} ."));
        }
        if step % 7 == 6 {
            let keep = next - 4;
            report(format_args!("truncating {keep} ."));
            log.truncate_after(Some(log_id(term, keep))).await.unwrap();
            next = keep + 1;
        }
        if step % 11 == 10 {
            let up_to = next - 20;
            log.purge(log_id(term, up_to)).await.unwrap();
            log.save_committed(Some(log_id(term, next - 1)))
                .await
                .unwrap();
        }
    }
}
