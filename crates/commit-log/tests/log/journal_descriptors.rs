//! Tests a journal with entries for more logs than the process can have open. The journal holds no
//! descriptors beyond those of the logs' owners, releases them at a checkpoint, and needs only a
//! few at a time for replay.

use std::fs::File;
use std::path::Path;
use std::sync::{Arc, mpsc};

use trimaran_commit_log::{
    AppendError, FlushRequest, Flusher, JournalLimits, Log, LogContext, is_exhausted,
};
use trimaran_types::Offset;

use crate::few_descriptors::{FewDescriptors, Limit};
use crate::journal::open;
use crate::rig::{NOW, batch_of, read_all};

/// The number of descriptors allowed in addition to those already open.
const SPARE_DESCRIPTORS: usize = 12;
/// The maximum number of segments that replay has open at once.
const FILES_MAX: usize = 256;

const SEGMENT: &str = "00000000000000000000.log";

const LIMITS: JournalLimits = JournalLimits {
    half_bytes: 1 << 20,
    flush_bytes_limit: 16 * 1024,
    journalled_bytes_max: 128 * 1024,
    chunk_bytes: 64 * 1024,
    buffered_bytes_max: 1 << 20,
    logs_min: 1,
};

fn limited_disk() -> (Arc<FewDescriptors>, Arc<Limit>) {
    let disk = FewDescriptors::default();
    let limit = Arc::clone(&disk.0);
    (Arc::new(disk), limit)
}

fn append(log: &mut Log) -> Result<(), AppendError> {
    let epoch = log.latest_epoch().unwrap();
    let batches = vec![batch_of(&[&[9; 100]])];
    log.append_as_leader(batches, epoch, NOW).map(drop)
}

/// Queues the flush requests of all logs before executing any.
fn flush(logs: &mut [Log], flusher: &Flusher, begin: impl Fn(&mut Log) -> Option<FlushRequest>) {
    let (sender, receiver) = mpsc::channel();
    let mut tokens = Vec::new();
    for log in &mut *logs {
        let request = begin(log).unwrap();
        tokens.push(request.token());
        let sender = sender.clone();
        flusher.submit(
            request,
            Box::new(move |result| sender.send(result).unwrap()),
        );
    }
    flusher.run_pending();
    for (log, token) in logs.iter_mut().zip(&tokens) {
        receiver.recv().unwrap().unwrap();
        log.flushed(token);
        assert_eq!(log.flushed_end(), log.log_end());
    }
}

#[test]
fn dirty_logs_hold_one_descriptor_each_until_their_checkpoint() {
    let (disk, limit) = limited_disk();
    let root = tempfile::tempdir().unwrap();
    let context = LogContext::standalone(disk, root.path());
    let context = context.with_journal(root.path(), LIMITS).unwrap();
    let mut logs: Vec<Log> = (0..3 * SPARE_DESCRIPTORS)
        .map(|number| open(&context, root.path(), number))
        .collect();
    let flusher = Flusher::without_threads(Arc::clone(&context.health));
    let idle = limit.held();
    for round in 0..3 {
        limit.allow_additional_open(SPARE_DESCRIPTORS);
        let (active, others) = logs[round * SPARE_DESCRIPTORS..].split_at_mut(SPARE_DESCRIPTORS);
        active.iter_mut().for_each(|log| append(log).unwrap());
        for log in &mut *others {
            let error = append(log).unwrap_err();
            assert!(matches!(error, AppendError::NoSpace { .. }), "{error}");
            assert_eq!((log.log_end(), log.bytes()), (Offset::ZERO, 0));
        }
        // A journal flush needs no descriptor, and the segment stays open because it is not synced
        // yet.
        flush(active, &flusher, Log::begin_flush);
        active.iter_mut().for_each(Log::close_idle_file);
        assert_eq!(limit.held(), idle + SPARE_DESCRIPTORS);
        // More descriptors become available. Then one checkpoint syncs the files, and the next
        // closes them.
        limit.allow_additional_open(SPARE_DESCRIPTORS);
        let close_indexes = || (0..2).for_each(|_| context.files.close_idle());
        for log in active.chunks_mut(1) {
            flush(log, &flusher, |log| log.begin_checkpoint().unwrap());
            close_indexes();
        }
        for log in active {
            assert!(log.begin_checkpoint().unwrap().is_none());
            log.close_idle_file();
        }
        assert_eq!(limit.held(), idle, "held by the journal alone");
    }
    assert_eq!(context.health.failure(), None);
}

/// Creates logs whose records exist only in the journal, as after a power cut.
fn create_journal_only_logs(root: &Path, logs: usize) {
    let context = LogContext::standalone(limited_disk().0, root);
    let context = context.with_journal(root, LIMITS).unwrap();
    let mut logs: Vec<Log> = (0..logs)
        .map(|number| open(&context, root, number))
        .collect();
    let flusher = Flusher::without_threads(Arc::clone(&context.health));
    logs.iter_mut().for_each(|log| append(log).unwrap());
    flush(&mut logs, &flusher, Log::begin_flush);
    for log in logs {
        let path = log.dir().join(SEGMENT);
        let file = File::options().write(true).open(path).unwrap();
        assert!(file.metadata().unwrap().len() > 100);
        file.set_len(0).unwrap();
    }
}

#[test]
fn replay_restores_more_files_than_can_be_open_at_once() {
    let root = tempfile::tempdir().unwrap();
    let logs = 2 * SPARE_DESCRIPTORS;
    create_journal_only_logs(root.path(), logs);
    for at_once in 1.. {
        let (disk, limit) = limited_disk();
        limit.allow_additional_open(at_once);
        let context = LogContext::standalone(disk, root.path());
        match context.with_journal(root.path(), LIMITS) {
            Ok(context) => {
                assert!((3..SPARE_DESCRIPTORS).contains(&at_once), "{at_once}");
                for number in 0..logs {
                    limit.allow_additional_open(SPARE_DESCRIPTORS);
                    let log = open(&context, root.path(), number);
                    assert_eq!(read_all(&log.reader(), 1000).len(), 1, "log {number}");
                }
                return;
            }
            Err(error) => assert!(is_exhausted(&error), "{at_once}: {error}"),
        }
    }
}

#[test]
fn replay_bounds_its_open_files() {
    let root = tempfile::tempdir().unwrap();
    create_journal_only_logs(root.path(), FILES_MAX + 30);
    let (disk, limit) = limited_disk();
    let context = LogContext::standalone(disk, root.path());
    drop(context.with_journal(root.path(), LIMITS).unwrap());
    let peak = limit.peak_held();
    assert!((FILES_MAX..FILES_MAX + 8).contains(&peak), "{peak}");
    for number in 0..FILES_MAX + 30 {
        let path = root.path().join(format!("t-{number}/{SEGMENT}"));
        assert!(std::fs::metadata(path).unwrap().len() > 100, "log {number}");
    }
}
