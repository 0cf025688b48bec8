//! Test and benchmark helpers that open and flush logs, as a partition's owner does.

use std::path::Path;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use trimaran_commit_log::{
    CleanControl, CleanedSegment, DirFailed, Disk, FlushRequest, Flusher, Log, LogConfig,
    LogContext, LogDir, LogDirError, LogOpenParams, OpenError, RecoveryReport, ReplaceError,
    ReplacedFiles, parse_partition_dir,
};
use trimaran_types::{BrokerId, LeaderEpoch, Offset, TopicId};

/// Opens a log directory for a single-node cluster.
pub fn open_dir(disk: Arc<dyn Disk>, root: &Path) -> Result<LogDir, LogDirError> {
    let cluster = "AAAAAAAAAAAAAAAAAAAAAQ".parse().unwrap();
    let directory = "AAAAAAAAAAAAAAAAAAAAAg".parse().unwrap();
    LogDir::open(disk, root, cluster, BrokerId(1), directory)
}

/// Opens the named log with the recovery state that its log directory has recorded.
pub fn open_log(
    dir: &LogDir,
    name: &str,
    topic_id: TopicId,
    config: LogConfig,
) -> Result<(Log, RecoveryReport), OpenError> {
    let partition = parse_partition_dir(name).unwrap();
    let start = dir.open_params(&partition, topic_id);
    Log::open(dir.context(), &dir.partition_dir(&partition), config, start)
}

pub fn topic_id() -> TopicId {
    "rYY3nnFSTqSSPHTTP0qT-g".parse().unwrap()
}

/// Returns the open parameters for a log that has no recorded state.
pub fn new_log() -> LogOpenParams {
    LogOpenParams {
        topic_id: topic_id(),
        recovery_point: Offset::ZERO,
        log_start: None,
        clean_shutdown: false,
    }
}

/// Opens a log that shares `context`, and assigns leader epoch 0 if it has no epoch yet.
pub fn log_in(context: &LogContext, dir: &Path, config: &LogConfig) -> Log {
    let (mut log, _) = Log::open(context, dir, config.clone(), new_log()).unwrap();
    if log.latest_epoch().is_none() {
        log.assign_epoch(LeaderEpoch(0), Offset::ZERO).unwrap();
    }
    log
}

/// Syncs the files of a flush request on this thread, without notifying the log.
pub fn sync(request: &FlushRequest) {
    for file in &request.files {
        file.sync_data().unwrap();
    }
    if let Some(names) = &request.dir_handle {
        names.sync().unwrap();
    }
}

/// Runs a request on a flusher that has no threads, without notifying the log.
pub fn serve(flusher: &Flusher, request: FlushRequest) -> Result<(), DirFailed> {
    let (sender, receiver) = mpsc::channel();
    flusher.submit(request, Box::new(move |done| sender.send(done).unwrap()));
    flusher.run_pending();
    receiver.recv().unwrap()
}

/// Flushes the whole log using a flusher that has no threads.
pub fn flush(flusher: &Flusher, log: &mut Log) {
    while let Some(request) = log.begin_flush() {
        let token = request.token();
        serve(flusher, request).unwrap();
        log.flushed(&token);
    }
}

/// A cleaner control that replaces segments on the cleaner's own thread and counts the
/// replacements.
pub struct InlineSegmentReplacer<'a> {
    pub log: &'a mut Log,
    pub swaps: usize,
}

impl CleanControl for InlineSegmentReplacer<'_> {
    fn throttle(&mut self, _bytes: u64) -> Option<Duration> {
        Some(Duration::ZERO)
    }

    fn replace(&mut self, cleaned: CleanedSegment) -> Result<ReplacedFiles, ReplaceError> {
        self.swaps += 1;
        self.log.replace_segments(&cleaned)
    }
}
