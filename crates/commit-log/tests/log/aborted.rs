//! Tests the aborted transaction index. An index that fails its checksum is rebuilt at start-up,
//! and reported as corrupt at any other time.

use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, mpsc};

use trimaran_commit_log::{
    AbortedTransaction, Damage, Log, LogReader, ReadError, TruncateError, parse_partition_dir,
};
use trimaran_records::TransactionEnd;
use trimaran_types::Offset;

use crate::clean_rig::{ABORT, CleanerPass, TRANSACTIONAL, keyed, marker, producer_batch};
use crate::producers::{EPOCH, append, end_marker, sequenced_batch};
use crate::rig::{Gate, NOW, Rig, flush, log_in, segment_files};

const CHECKSUMS_FILE: &str = "txnindex-checksums";

/// Builds a log with twenty interleaved aborted transactions from each of two producers, over
/// several segments.
fn aborted_log(rig: &Rig) -> Log {
    let mut log = rig.fresh();
    for n in 0..20 {
        for producer in [1, 2] {
            append(&mut log, vec![sequenced_batch(producer, 0, n, 1, true)]).unwrap();
        }
        for producer in [1, 2] {
            let marker = end_marker((producer, 0), TransactionEnd::Abort);
            log.append_as_coordinator(vec![marker], EPOCH, NOW).unwrap();
        }
    }
    log
}

fn all_aborted(reader: &LogReader) -> Result<Vec<AbortedTransaction>, ReadError> {
    reader.aborted_transactions(Offset(0), Offset(i64::MAX))
}

fn txn_index_files(rig: &Rig) -> Vec<PathBuf> {
    let files = segment_files(&rig.dir(), "txnindex");
    files.into_values().collect()
}

/// Ways to corrupt the index of a finished segment.
const CORRUPTIONS: [fn(&PathBuf); 4] = [
    // Remove the last entry, which leaves a well-formed file.
    |path| {
        let bytes = fs::read(path).unwrap();
        fs::write(path, &bytes[..bytes.len() - 34]).unwrap();
    },
    |path| {
        let mut bytes = fs::read(path).unwrap();
        bytes.extend_from_within(..34);
        fs::write(path, bytes).unwrap();
    },
    |path| fs::remove_file(path).unwrap(),
    // Change the first entry's last stable offset, which would end a search early.
    |path| {
        let mut bytes = fs::read(path).unwrap();
        bytes[29] ^= 1;
        fs::write(path, bytes).unwrap();
    },
];

#[test]
fn index_with_wrong_checksum_is_rebuilt_on_open() {
    for clean in [true, false] {
        for corrupt in CORRUPTIONS {
            let rig = Rig::new();
            let log = aborted_log(&rig);
            let expected = all_aborted(&log.reader()).unwrap();
            assert_eq!(expected.len(), 40);
            let end = log.close().unwrap();
            let original: Vec<_> = txn_index_files(&rig)
                .iter()
                .map(|it| fs::read(it).unwrap())
                .collect();
            assert!(original.len() > 2);
            corrupt(&txn_index_files(&rig)[1]);
            for _ in 0..2 {
                let (log, _) = rig.open(end.0, clean).unwrap();
                assert_eq!(all_aborted(&log.reader()).unwrap(), expected);
                log.close().unwrap();
                let current = txn_index_files(&rig)
                    .into_iter()
                    .map(|it| fs::read(it).unwrap());
                assert!(current.eq(original.iter().cloned()));
            }
        }
    }
}

/// `rm *index*` also removes the checksums that would reveal the missing transaction indexes.
#[test]
fn aborted_transactions_survive_the_removal_of_all_index_files() {
    for clean in [true, false] {
        let rig = Rig::new();
        let log = aborted_log(&rig);
        let expected = all_aborted(&log.reader()).unwrap();
        let end = log.close().unwrap();
        for entry in fs::read_dir(rig.dir()).unwrap().map(Result::unwrap) {
            if entry.file_name().to_string_lossy().contains("index") {
                fs::remove_file(entry.path()).unwrap();
            }
        }
        for _ in 0..2 {
            let (log, _) = rig.open(end.0, clean).unwrap();
            assert_eq!(all_aborted(&log.reader()).unwrap(), expected);
            log.close().unwrap();
        }
    }
}

/// Reopens a cleanly closed log and then corrupts one of its indexes.
fn corrupted_while_open(corrupt: fn(&PathBuf)) -> (Rig, Log) {
    let rig = Rig::new();
    let end = aborted_log(&rig).close().unwrap();
    let (log, _) = rig.open(end.0, true).unwrap();
    corrupt(&txn_index_files(&rig)[1]);
    (rig, log)
}

#[test]
fn index_corrupted_while_open_is_reported() {
    for corrupt in [CORRUPTIONS[0], CORRUPTIONS[2], CORRUPTIONS[3]] {
        let (_rig, log) = corrupted_while_open(corrupt);
        let error = all_aborted(&log.reader()).expect_err("the index is corrupt");
        assert!(error.is_damage(), "{error}");
    }
}

/// Truncation would otherwise record a valid checksum for the rest of the corrupt index.
#[test]
fn truncation_inside_a_segment_with_a_corrupt_index_fails() {
    for corrupt in [CORRUPTIONS[0], CORRUPTIONS[2], CORRUPTIONS[3]] {
        let (rig, mut log) = corrupted_while_open(corrupt);
        let end = log.log_end();
        let base = *rig.segments().keys().nth(1).unwrap();
        let result = log.truncate_to(Offset(base + 3));
        let Err(TruncateError::Read(error)) = result else {
            panic!("{result:?}");
        };
        assert!(error.is_damage(), "{error}");
        assert_eq!(log.log_end(), end);
        // Truncating to the start of that segment is allowed.
        assert_eq!(log.truncate_to(Offset(base)).unwrap(), Offset(base));
    }
}

#[test]
fn index_matches_its_checksum_after_truncation() {
    let rig = Rig::new();
    let mut log = aborted_log(&rig);
    let expected = all_aborted(&log.reader()).unwrap();
    let end = log.truncate_to(Offset(expected[23].last.0 + 1)).unwrap();
    let expected = &expected[..24];
    assert_eq!(all_aborted(&log.reader()).unwrap(), expected);
    drop(log);
    // The checksum file is missing or predates the truncation.
    let (log, _) = rig.open(0, false).unwrap();
    assert_eq!(all_aborted(&log.reader()).unwrap(), expected);
    assert_eq!(log.close().unwrap(), end);
    let before = txn_index_files(&rig)
        .iter()
        .map(fs::read)
        .map(Result::unwrap)
        .count();
    let (log, _) = rig.open(end.0, true).unwrap();
    assert_eq!(all_aborted(&log.reader()).unwrap(), expected);
    assert_eq!(txn_index_files(&rig).len(), before);
}

/// Logs written by Kafka or by an earlier release have no checksum file.
#[test]
fn indexes_are_rebuilt_without_a_checksum_file() {
    for content in [None, Some("0\n0\n"), Some("")] {
        let rig = Rig::new();
        let log = aborted_log(&rig);
        let expected = all_aborted(&log.reader()).unwrap();
        let end = log.close().unwrap();
        let checksums = rig.dir().join(CHECKSUMS_FILE);
        let original = fs::read(&checksums).unwrap();
        match content {
            Some(content) => fs::write(&checksums, content).unwrap(),
            None => fs::remove_file(&checksums).unwrap(),
        }
        for file in txn_index_files(&rig) {
            fs::write(file, [0; 68]).unwrap();
        }
        let (mut log, _) = rig.open(end.0, true).unwrap();
        assert_eq!(all_aborted(&log.reader()).unwrap(), expected);
        // The next checkpoint writes the checksums, even without appends.
        let _ = log.begin_checkpoint().unwrap();
        assert_eq!(fs::read(&checksums).unwrap(), original);
        log.close().unwrap();
        assert_eq!(fs::read(&checksums).unwrap(), original);
    }
}

/// Recovery scans from the last index entry before the recovery point. It reads earlier aborted
/// transactions from the index, as far as the checksum file covers it.
#[test]
fn checkpoint_checksums_cover_all_entries_below_the_recovery_point() {
    let rig = Rig::new();
    let mut log = rig.fresh();
    let abort = |log: &mut Log, sequence| {
        append(log, vec![sequenced_batch(1, 0, sequence, 1, true)]).unwrap();
        let marker = end_marker((1, 0), TransactionEnd::Abort);
        log.append_as_coordinator(vec![marker], EPOCH, NOW).unwrap();
    };
    abort(&mut log, 0);
    let end = log.close().unwrap();
    let (mut log, _) = rig.open(end.0, true).unwrap();
    abort(&mut log, 1);
    rig.fill(&mut log, 8, 60);
    let expected = all_aborted(&log.reader()).unwrap();
    let request = log.begin_checkpoint().unwrap().unwrap();
    let synced = request.files.iter().try_for_each(|file| file.sync_data());
    synced.unwrap();
    log.flushed(&request.token());
    let end = log.log_end();
    drop(log);
    assert_eq!(rig.segments().len(), 1);
    let (log, report) = rig.open(end.0, false).unwrap();
    assert!(report.scanned_batches < 5, "{report:?}");
    assert_eq!(all_aborted(&log.reader()).unwrap(), expected);
}

/// Another thread may persist the recovery point as soon as it is published, so the checksums must
/// be written first.
#[test]
fn failed_checksum_write_on_close_does_not_advance_the_recovery_point() {
    let mut failures = 0;
    for successful_renames in 0..5 {
        let (rig, faults) = Rig::faulty();
        let context = rig.context();
        let mut log = log_in(&context, &rig.dir(), &rig.config);
        append(&mut log, vec![sequenced_batch(1, 0, 0, 1, true)]).unwrap();
        let marker = end_marker((1, 0), TransactionEnd::Abort);
        log.append_as_coordinator(vec![marker], EPOCH, NOW).unwrap();
        let end = log.log_end();
        *faults.renames.lock().unwrap() = Some((ErrorKind::Other, successful_renames));
        let closed = log.close();
        let partition = parse_partition_dir("t-0").unwrap();
        let point = context.recovery_points.get(&partition);
        failures += usize::from(closed.is_err());
        assert!(
            closed.is_ok() || point < Some(end),
            "{successful_renames}: {point:?}"
        );
    }
    assert!((2..5).contains(&failures), "{failures}");
}

#[test]
fn log_has_a_checksum_file_from_its_first_marker() {
    let rig = Rig::new();
    let mut log = rig.fresh();
    append(&mut log, vec![sequenced_batch(1, 0, 0, 2, true)]).unwrap();
    let end = log.close().unwrap();
    assert!(!rig.dir().join(CHECKSUMS_FILE).exists());
    let (mut log, _) = rig.open(end.0, true).unwrap();
    let marker = end_marker((1, 0), TransactionEnd::Commit);
    log.append_as_coordinator(vec![marker], EPOCH, NOW).unwrap();
    log.close().unwrap();
    assert!(rig.dir().join(CHECKSUMS_FILE).exists());
}

/// With a wrong index, the cleaner would drop committed records or retain aborted ones.
#[test]
fn cleaner_rejects_a_corrupt_index() {
    for corrupt in CORRUPTIONS {
        let rig = crate::cleaner::rig();
        let mut log = rig.fresh();
        for n in 0..30 {
            let records = [("a", Some("aborted")), ("b", Some("aborted"))];
            let batches = vec![
                keyed(&[("c", Some("plain"))]),
                producer_batch(1, n * 2, TRANSACTIONAL, &records),
            ];
            log.append_as_leader(batches, EPOCH, NOW).unwrap();
            let aborted = marker(1, ABORT);
            log.append_as_coordinator(vec![aborted], EPOCH, NOW)
                .unwrap();
        }
        flush(&mut log);
        let end = log.close().unwrap();
        let (mut log, _) = rig.open(end.0, true).unwrap();
        let before = all_aborted(&log.reader()).unwrap();
        corrupt(&txn_index_files(&rig)[1]);
        let cleaned = CleanerPass::default().run(&mut log).unwrap();
        // An extra entry at the end is ignored.
        match all_aborted(&log.reader()) {
            Ok(current) => assert_eq!(current.len(), before.len()),
            Err(error) => {
                assert!(matches!(
                    error,
                    ReadError::Io { .. }
                        | ReadError::Corrupt {
                            cause: Damage::AbortedTransactions,
                            ..
                        }
                ));
                let result = cleaned.expect_err("the cleaner used a corrupt index");
                assert!(result.to_string().len() > 3, "{result}");
            }
        }
    }
}

#[test]
fn reader_sees_the_retained_transactions_throughout_a_truncation() {
    let (rig, faults) = Rig::faulty();
    let mut log = aborted_log(&rig);
    let reader = log.reader();
    let expected = all_aborted(&reader).unwrap()[..24].to_vec();
    let end = expected[23].last.next();
    let (entered, at_sync) = mpsc::channel();
    let (release, released) = mpsc::channel();
    *faults.gate.lock().unwrap() = Some(Gate {
        entered,
        release: Arc::new(Mutex::new(released)),
    });
    let truncation = std::thread::spawn(move || {
        let result = log.truncate_to(end);
        *faults.gate.lock().unwrap() = None;
        result
    });
    let mut syncs = 0;
    for () in at_sync {
        assert_eq!(
            reader.aborted_transactions(Offset::ZERO, end).unwrap(),
            expected
        );
        syncs += 1;
        release.send(()).unwrap();
    }
    assert_eq!(truncation.join().unwrap().unwrap(), end);
    assert!(syncs > 1);
}
