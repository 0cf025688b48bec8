//! Flips bits in every kind of file. Opening and reading the logs must return either exactly what
//! was written or an error that reports the corruption. Derived files are rebuilt transparently.
//!
//! The tests flip a bit in every byte of a small file, every 7th byte of a file up to 4 KiB, and
//! every 97th byte of a larger file.

mod all_fixtures;
mod fixture;
mod observed;

use std::sync::Arc;

use trimaran_commit_log::LogDir;
use trimaran_records::BatchHeader;
use trimaran_sim_disk::{Node, SimDisk, Tree};
use trimaran_types::Offset;

use crate::expectations::open_dir;
use crate::producers::oracle::ProducerOracle;
use fixture::{DirFixture, Stop};
use observed::{ObservedLog, Outcome, UndetectableFields, observe};

const SMALL_BYTES_END: usize = 97;
const STEP_BYTES: usize = 7;
const LARGE_BYTES_MIN: usize = 4097;
const LARGE_STEP_BYTES: usize = 97;

/// The permitted effect of a flipped bit in a kind of file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FlipEffect {
    /// The file holds primary data, which must be either returned intact or reported as corrupt.
    MayBeReported,
    /// The file is derived from other files, holds a bound that may safely be lower, or has no
    /// meaningful content.
    Harmless,
}

use FlipEffect::{Harmless, MayBeReported};

/// Every kind of file in a log directory, identified by the suffix of its name.
const KINDS: [(&str, FlipEffect); 26] = [
    (".log", MayBeReported),
    (".index", Harmless),
    (".timeindex", Harmless),
    (".txnindex", Harmless),
    (".snapshot", Harmless),
    ("leader-epoch-checkpoint", MayBeReported),
    ("partition.metadata", MayBeReported),
    ("txnindex-checksums", Harmless),
    ("gaps-allowed", Harmless),
    (".log.swap", MayBeReported),
    (".index.swap", Harmless),
    (".timeindex.swap", Harmless),
    (".txnindex.swap", Harmless),
    (".log.cleaned", Harmless),
    (".index.cleaned", Harmless),
    (".timeindex.cleaned", Harmless),
    (".txnindex.cleaned", Harmless),
    (".deleted", Harmless),
    ("meta.properties", MayBeReported),
    (".kafka_cleanshutdown", Harmless),
    ("recovery-point-offset-checkpoint", Harmless),
    ("flushed-ends", Harmless),
    ("replication-offset-checkpoint", Harmless),
    ("log-start-offset-checkpoint", Harmless),
    ("cleaner-offset-checkpoint", Harmless),
    ("reserved-space", Harmless),
];

fn effect_of(path: &str) -> FlipEffect {
    let kind = KINDS.iter().find(|(kind, _)| path.ends_with(kind));
    kind.unwrap_or_else(|| panic!("{path} has an unknown file kind"))
        .1
}

/// Returns every file with its path.
fn files(tree: &Tree) -> Vec<(String, Node)> {
    let mut all_files = Vec::new();
    let mut dirs = vec![(String::new(), 0)];
    while let Some((path, dir)) = dirs.pop() {
        for (name, node) in &tree.dirs[&dir] {
            let path = format!("{path}/{name}");
            if tree.dirs.contains_key(node) {
                dirs.push((path, *node));
            } else {
                all_files.push((path, *node));
            }
        }
    }
    all_files.sort();
    all_files
}

fn flipped_files(fixture: &DirFixture) -> Vec<(String, Node)> {
    let mut files = files(&fixture.tree);
    files.retain(|(path, _)| (fixture.is_flipped)(path));
    files
}

/// Returns the number of the log that the file belongs to.
fn log_of(path: &str) -> Option<usize> {
    let (_, rest) = path.split_once("/logs/t-")?;
    rest.split_once('/')?.0.parse().ok()
}

/// Parses the base offset from a segment's name, including a `.swap` segment.
fn base_of(path: &str) -> Option<i64> {
    let name = path.rsplit_once('/')?.1;
    let name = name.strip_suffix(".swap").unwrap_or(name);
    name.strip_suffix(".log")?.parse().ok()
}

/// Returns which header fields this flip may change undetectably. A batch's leader epoch is outside
/// its checksum: in segments that recovery scans, any epoch that fits between its neighbours is
/// accepted, while elsewhere the epoch history exposes it. The base offset is also outside the
/// checksum, and in a log with gaps only its neighbours bound it.
fn undetectable(fixture: &DirFixture, path: &str, content: &[u8], at: usize) -> UndetectableFields {
    let Some(base) = base_of(path) else {
        return UndetectableFields::default();
    };
    let mut batch_start = 0;
    while let Ok(header) = BatchHeader::parse(&content[batch_start..])
        && batch_start + header.total_bytes() <= at
    {
        batch_start += header.total_bytes();
    }
    let in_batch = at - batch_start;
    let directory = path.rsplit_once('/').map(|(directory, _)| directory);
    let is_scanned = !files(&fixture.tree).iter().any(|(other, _)| {
        let is_same_dir = other.rsplit_once('/').map(|(directory, _)| directory) == directory;
        let next = base_of(other).filter(|other| is_same_dir && *other > base);
        next.is_some_and(|next| next <= fixture.scanned_from)
    });
    UndetectableFields {
        epochs: is_scanned && (12..16).contains(&in_batch),
        offsets: fixture.has_gaps && in_batch < 8,
    }
}

/// Returns the expected contents of each log, read before any bit is flipped.
fn expected_contents(fixture: &DirFixture) -> Vec<ObservedLog> {
    let read_logs = |tree: Tree| -> Vec<ObservedLog> {
        let dir = open_dir(&SimDisk::from_tree(tree)).unwrap();
        let read_one =
            |number| observe(fixture, &dir, number, Offset(i64::MAX), &fixture.name).unwrap();
        (0..fixture.logs).map(read_one).collect()
    };
    // Also collect the batches below the log start offset.
    let mut from_zero = fixture.tree.clone();
    for names in from_zero.dirs.values_mut() {
        names.remove("log-start-offset-checkpoint");
    }
    let mut expected_logs = read_logs(fixture.tree.clone());
    for (expected, all) in expected_logs.iter_mut().zip(read_logs(from_zero)) {
        expected.batches = all.batches;
    }
    expected_logs
}

/// Checks the logs that a flipped bit in this file can affect.
fn check_logs(
    fixture: &DirFixture,
    expected_logs: &[ObservedLog],
    dir: &LogDir,
    flip: (&str, UndetectableFields),
) -> Outcome {
    let (name, undetectable) = flip;
    let numbers = match log_of(name) {
        Some(number) => number..number + 1,
        None => 0..expected_logs.len(),
    };
    let mut outcome = Outcome::Exact;
    for number in numbers {
        let expected = &expected_logs[number];
        let log_outcome = match observe(fixture, dir, number, expected.end, name) {
            None => Outcome::Reported,
            Some(batches) => expected.compare(&batches, fixture, undetectable, name),
        };
        if log_outcome == Outcome::Reported {
            outcome = Outcome::Reported;
        }
    }
    outcome
}

fn flip_everywhere(fixture: &DirFixture) {
    let expected_logs = expected_contents(fixture);
    let identity = {
        let dir = open_dir(&SimDisk::from_tree(fixture.tree.clone())).unwrap();
        dir.directory_id()
    };
    let (mut exact, mut reported) = (0, 0);
    for (path, node) in flipped_files(fixture) {
        let effect = effect_of(&path);
        let original = Arc::clone(&fixture.tree.files[&node]);
        let step = match original.len() {
            0..SMALL_BYTES_END => 1,
            SMALL_BYTES_END..LARGE_BYTES_MIN => STEP_BYTES,
            _ => LARGE_STEP_BYTES,
        };
        for at in (0..original.len()).step_by(step) {
            let mut flipped = original.to_vec();
            flipped[at] ^= 1 << (at % 8);
            let mut corrupt = fixture.tree.clone();
            corrupt.files.insert(node, Arc::new(flipped));
            let name = format!("{}: {path} at {at}", fixture.name);
            let outcome = match open_dir(&SimDisk::from_tree(corrupt)) {
                // With a different directory id, the cluster does not rely on these logs (ADR
                // 0006).
                Ok(dir) if dir.directory_id() != identity => Outcome::Reported,
                Ok(dir) => {
                    let undetectable = undetectable(fixture, &path, &original, at);
                    check_logs(fixture, &expected_logs, &dir, (&name, undetectable))
                }
                Err(_) => Outcome::Reported,
            };
            assert!(
                effect == MayBeReported || outcome == Outcome::Exact,
                "{name}"
            );
            match outcome {
                Outcome::Exact => exact += 1,
                Outcome::Reported => reported += 1,
            }
        }
    }
    println!(
        "{}: {exact} flips harmless, {reported} reported",
        fixture.name
    );
    assert!(exact + reported > 0);
}

/// Checks that the offsets and producer state of a gapless fixture match its batches.
fn check_baseline(fixture: &DirFixture) {
    let dir = open_dir(&SimDisk::from_tree(fixture.tree.clone())).unwrap();
    for number in 0..fixture.logs {
        let mut log = fixture.open(&dir, number).unwrap();
        let batches = crate::batches::batches(&log.reader(), 1).unwrap();
        ProducerOracle::from_batches(&batches)
            .check(&mut log)
            .unwrap();
        let next: Vec<_> = batches.iter().map(|it| it.header().next_offset()).collect();
        let base: Vec<_> = batches.iter().map(|it| it.header().base_offset).collect();
        assert_eq!(base[1..], next[..next.len() - 1]);
        assert_eq!(next.last(), Some(&log.log_end()));
    }
}

const STOPS: [Stop; 2] = [Stop::Clean, Stop::Killed];

fn flip_after_each_stop(make: fn(Stop) -> DirFixture) {
    for fixture in STOPS.map(make) {
        if !fixture.has_gaps {
            check_baseline(&fixture);
        }
        flip_everywhere(&fixture);
    }
}

#[test]
fn flips_in_segments_indexes_epochs_and_checkpoints() {
    flip_after_each_stop(all_fixtures::plain);
}

#[test]
fn flips_in_producer_state() {
    flip_after_each_stop(all_fixtures::producers);
}

#[test]
fn flips_in_compressed_batches() {
    flip_after_each_stop(all_fixtures::codecs);
}

#[test]
fn flips_in_compacted_logs() {
    flip_after_each_stop(all_fixtures::compacted);
}

#[test]
fn flips_in_files_of_an_interrupted_swap() {
    all_fixtures::swaps().iter().for_each(flip_everywhere);
}

/// Checks that the fixtures cover every kind of file.
#[test]
fn bit_flips_cover_every_kind_of_file() {
    let builders = [
        all_fixtures::plain as fn(Stop) -> DirFixture,
        all_fixtures::producers,
        all_fixtures::codecs,
        all_fixtures::compacted,
    ];
    let stopped = builders.into_iter().flat_map(|make| STOPS.map(make));
    let all_fixtures = stopped.chain(all_fixtures::swaps());
    let paths: Vec<String> = all_fixtures
        .flat_map(|fixture| {
            let flipped = flipped_files(&fixture).into_iter();
            let has_bytes = |(path, node): (String, Node)| {
                (!fixture.tree.files[&node].is_empty()).then_some(path)
            };
            flipped.filter_map(has_bytes).collect::<Vec<_>>()
        })
        .collect();
    for (kind, _) in KINDS {
        assert!(paths.iter().any(|path| path.ends_with(kind)), "{kind}");
    }
}

#[test]
fn flips_in_the_log_start_checkpoint_hide_no_record() {
    let fixture = all_fixtures::plain(Stop::Clean);
    let is_starts = |path: &str| path.ends_with("log-start-offset-checkpoint");
    let (path, node) = files(&fixture.tree)
        .into_iter()
        .find(|(path, _)| is_starts(path))
        .unwrap();
    let original = Arc::clone(&fixture.tree.files[&node]);
    let expected_logs = expected_contents(&fixture);
    for at in 0..original.len() {
        for bit in 0..8 {
            let mut flipped = original.to_vec();
            flipped[at] ^= 1 << bit;
            let mut corrupt = fixture.tree.clone();
            corrupt.files.insert(node, Arc::new(flipped));
            let dir = open_dir(&SimDisk::from_tree(corrupt)).unwrap();
            for (number, expected) in expected_logs.iter().enumerate() {
                let start = fixture.open(&dir, number).unwrap().log_start();
                let expected_start = expected.start;
                let is_acceptable = start == expected_start || start == Offset::ZERO;
                assert!(is_acceptable, "{path}, byte {at}, bit {bit}: {start}");
            }
        }
    }
}
