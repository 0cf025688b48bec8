//! Checks that offline verification agrees with recovery, scrubbing and reads, both after a power
//! cut and after a power cut with added corruption.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use trimaran_commit_log::{
    DirState, Disk, DiskEntry, Finding, InspectEvent, Log, LogDir, OpenError, OpenMode,
    PartitionSummary, Problem, Severity, inspect_partition, parse_partition_dir,
};
use trimaran_sim_disk::{CrashOutcome, Op, PowerCut, Seeded, SimDisk, Tree};
use trimaran_types::Offset;

use crate::expectations::{config, open_dir};
use crate::workload::Workload;

const LOGS_DIR: &str = "/data/logs";
const STEPS: usize = 40;
/// Unless this is a long run, only one in this many operations is checked.
const CHECK_EVERY: usize = 5;

/// The number of rounds of checks on the final state.
const FINAL_STATE_ROUNDS: usize = 10;

/// Counts the cases encountered, so that the tests can assert their coverage.
#[derive(Debug, Default)]
struct Coverage {
    logs: usize,
    torn: usize,
    preallocated: usize,
    journalled: usize,
    swaps: usize,
    corrupt: usize,
    failed_opens: usize,
}

type Inspections = BTreeMap<PathBuf, (PartitionSummary, Vec<Finding>)>;

/// Inspects each log that has a segment.
fn inspect_logs(disk: &SimDisk) -> Inspections {
    let arc: Arc<dyn Disk> = Arc::new(disk.clone());
    let notes = DirState::read(Arc::clone(&arc), Path::new(LOGS_DIR)).unwrap();
    let mut inspections = Inspections::new();
    for dir in log_directories(disk) {
        let mut findings = Vec::new();
        let mut on_event = |event: &InspectEvent<'_>| {
            if let InspectEvent::Finding(finding) = event {
                findings.push((*finding).clone());
            }
            ControlFlow::Continue(())
        };
        let log_state = notes.checkpointed(&dir);
        let summary = inspect_partition(&notes.disk(), &dir, &log_state, &mut on_event).unwrap();
        inspections.insert(dir, (summary, findings));
    }
    assert_eq!(disk.ops_count(), 0, "inspection must not write to the disk");
    inspections
}

fn names(disk: &SimDisk, dir: &Path) -> Vec<String> {
    let entries = disk.list(dir).unwrap().into_iter();
    entries.map(|entry| entry.name).collect()
}

fn log_directories(disk: &SimDisk) -> Vec<PathBuf> {
    let logs_dir = Path::new(LOGS_DIR);
    let is_log = |entry: &DiskEntry| {
        entry.is_dir
            && parse_partition_dir(&entry.name).is_some()
            && names(disk, &logs_dir.join(&entry.name))
                .iter()
                .any(|file| file.ends_with(".log") || file.ends_with(".log.swap"))
    };
    let entries = disk.list(logs_dir).unwrap().into_iter().filter(is_log);
    entries.map(|entry| logs_dir.join(entry.name)).collect()
}

/// The result of recovering a log and reading all of it.
#[derive(Debug)]
struct RecoveryOutcome {
    /// The corruption error, if any.
    corruption: Option<String>,
    open_failed: bool,
    is_torn: bool,
    was_preallocated: bool,
    log_start: Offset,
    log_end: Option<Offset>,
}

fn recover(dir: &LogDir, at: &Path) -> RecoveryOutcome {
    let mut recovery = RecoveryOutcome {
        corruption: None,
        open_failed: true,
        is_torn: false,
        was_preallocated: false,
        log_start: Offset::ZERO,
        log_end: None,
    };
    let stored = dir.partitions().unwrap();
    let stored = stored.into_iter().find(|stored| stored.dir == at).unwrap();
    let Some(topic_id) = stored.topic_id else {
        recovery.corruption = Some("no topic id".to_owned());
        return recovery;
    };
    let open_as = dir.open_params(&stored.partition, topic_id);
    recovery.log_start = open_as.log_start.unwrap_or(Offset::ZERO);
    match Log::open(dir.context(), at, config(), open_as) {
        Ok((log, report)) => {
            recovery.open_failed = false;
            recovery.corruption = read_everything(&log).err();
            recovery.is_torn = report.torn_tail.is_some();
            recovery.was_preallocated = report.preallocated_bytes > 0;
            recovery.log_end = Some(log.log_end());
        }
        Err(error @ OpenError::Corrupt { .. }) => recovery.corruption = Some(error.to_string()),
        Err(error) => panic!("{}: {error:?}", at.display()),
    }
    recovery
}

fn read_everything(log: &Log) -> Result<(), String> {
    let reader = log.reader();
    let mut position = reader.scrub_cursor(log.log_start());
    while let Some(at) = position {
        let scrubbed = reader.scrub(at, 1 << 20);
        position = scrubbed.map_err(|error| format!("scrub: {error}"))?.next;
    }
    crate::batches::batches(&reader, 1 << 20).map(drop)
}

/// Returns an error if offline inspection disagrees with recovery.
fn compare(tree: &Tree, coverage: &mut Coverage) -> Result<(), String> {
    let inspections = inspect_logs(&SimDisk::from_tree(tree.clone()));
    let disk = SimDisk::from_tree(tree.clone());
    let is_swap = |dir: &PathBuf| names(&disk, dir).iter().any(|it| it.ends_with(".swap"));
    coverage.swaps += log_directories(&disk)
        .iter()
        .filter(|dir| is_swap(dir))
        .count();
    let dir = open_dir(&disk).map_err(|error| format!("{error:?}"))?;
    for (at, (summary, findings)) in inspections {
        let recovery = recover(&dir, &at);
        let has = |predicate: fn(&Finding) -> bool| findings.iter().any(predicate);
        let is_corrupt = summary.worst == Some(Severity::Damage);
        // Two findings can go undetected online: corruption below the log start offset, which is
        // never read, and an epoch history that starts too late. Readers detect only wrong epoch
        // entries.
        let is_undetectable_online = findings
            .iter()
            .filter(|finding| finding.severity == Severity::Damage)
            .all(|finding| {
                finding.offset < Some(recovery.log_start)
                    || matches!(finding.problem, Problem::EpochsDiffer { .. })
            });
        let has_torn = has(|finding| finding.severity == Severity::TornTail);
        let has_preallocated =
            has(|finding| matches!(finding.problem, Problem::Preallocated { .. }));
        let agrees = match recovery.corruption {
            Some(_) => is_corrupt,
            None if is_corrupt => is_undetectable_online,
            None => {
                (has_torn, has_preallocated) == (recovery.is_torn, recovery.was_preallocated)
                    && (recovery.is_torn || summary.end == recovery.log_end)
            }
        };
        if !agrees {
            let at = at.display();
            return Err(format!("{at}: {recovery:?}, but {summary:?} {findings:#?}"));
        }
        coverage.logs += 1;
        coverage.torn += usize::from(has_torn);
        coverage.preallocated += usize::from(has_preallocated);
        coverage.journalled +=
            usize::from(has(|it| matches!(it.problem, Problem::Journalled { .. })));
        coverage.corrupt += usize::from(recovery.corruption.is_some());
        coverage.failed_opens += usize::from(recovery.open_failed);
    }
    Ok(())
}

/// Corrupts a random file in a way that no power cut could.
fn corrupt_random_file(tree: &Tree, random: &mut Seeded) -> (String, Tree) {
    let disk = SimDisk::from_tree(tree.clone());
    let logs_dir = PathBuf::from(LOGS_DIR);
    let mut files: Vec<PathBuf> = Vec::new();
    let dirs = log_directories(&disk).into_iter().chain([logs_dir]);
    for dir in dirs {
        let entries = disk.list(&dir).unwrap().into_iter();
        let files_in = entries.filter(|entry| !entry.is_dir && entry.bytes > 0);
        files.extend(files_in.map(|entry| dir.join(entry.name)));
    }
    let Some(last) = files.len().checked_sub(1) else {
        return ("nothing".to_owned(), tree.clone());
    };
    let path = &files[random.below(last + 1)];
    let file = disk.open(path, OpenMode::Existing).unwrap();
    let bytes = file.bytes().unwrap();
    let at = random.below(usize::try_from(bytes).unwrap()) as u64;
    match random.below(4) {
        0 => file.truncate(at).unwrap(),
        1 => {
            let zeros = vec![0; random.below(300) + 1];
            file.write_all_at(at, &zeros).unwrap();
        }
        2 if path.extension().is_some_and(|it| it == "log") => {
            file.write_all_at(bytes, &[0; 700]).unwrap();
        }
        _ => {
            let mut byte = Vec::new();
            file.read_at(at, 1, &mut byte).unwrap();
            file.write_all_at(at, &[byte[0] ^ 1 << random.below(8)])
                .unwrap();
        }
    }
    (
        format!("{} at {at} of {bytes}", path.display()),
        disk.live(),
    )
}

fn compare_all(
    name: &str,
    (base, ops): &(Tree, Vec<Op>),
    with_corruption: bool,
    coverage: &mut Coverage,
) {
    let started_at = Instant::now();
    let mut random = Seeded(1);
    let mut cut = PowerCut::from_synced(base);
    for (count, op) in (1..).zip(ops) {
        cut.record(op);
        let is_selected = crate::is_long() || count % CHECK_EVERY == 0 || count == ops.len();
        let dir_exists = SimDisk::from_tree(cut.tree_after(CrashOutcome::Nothing))
            .list(Path::new(LOGS_DIR))
            .is_ok();
        if !is_selected || !dir_exists {
            continue;
        }
        let random_subset = CrashOutcome::Random(random.next());
        // The final state is that of a clean shutdown or a kill.
        let times = if count == ops.len() {
            FINAL_STATE_ROUNDS
        } else {
            1
        };
        let outcomes = [
            CrashOutcome::Nothing,
            CrashOutcome::Everything,
            random_subset,
        ];
        for surviving in outcomes.into_iter().cycle().take(3 * times) {
            let (description, tree) = match (cut.tree_after(surviving), with_corruption) {
                (tree, false) => ("no damage".to_owned(), tree),
                (tree, true) => corrupt_random_file(&tree, &mut random),
            };
            if let Err(error) = compare(&tree, coverage) {
                panic!(
                    "{name}, {count} changes, {surviving:?}, {description}: {error}\nafter {op:.200?}"
                );
            }
        }
    }
    println!("{name}: {coverage:?} in {:.1?}", started_at.elapsed());
}

fn record_appends(seed: u64, has_journal: bool) -> (Tree, Vec<Op>) {
    let disk = SimDisk::empty();
    let mut workload = Workload::begin(disk.clone(), seed, has_journal);
    workload.run(STEPS);
    workload.stop_cleanly();
    drop(workload);
    disk.recorded()
}

fn recorded() -> [(&'static str, (Tree, Vec<Op>)); 4] {
    [
        ("appends", record_appends(1, false)),
        ("appends with a journal", record_appends(4, true)),
        ("upkeep", crate::maintenance::recorded(1, false)),
        (
            "upkeep with a journal",
            crate::maintenance::recorded(1, true),
        ),
    ]
}

#[test]
fn verify_and_recovery_accept_a_torn_tail() {
    let mut all = Coverage::default();
    for (name, recorded) in &recorded() {
        let before = all.logs;
        compare_all(name, recorded, false, &mut all);
        assert!(all.logs > before + 50, "{name}: {all:?}");
    }
    assert!(all.torn > 20 && all.preallocated > 20, "{all:?}");
    assert!(all.swaps > 20 && all.journalled > 20, "{all:?}");
    assert_eq!(all.corrupt, 0);
}

#[test]
fn verify_reports_all_corruption_that_recovery_or_reads_detect() {
    for (name, recorded) in &recorded() {
        let mut coverage = Coverage::default();
        compare_all(name, recorded, true, &mut coverage);
        assert!(
            coverage.corrupt > 10 && coverage.failed_opens > 5,
            "{name}: {coverage:?}"
        );
    }
}
