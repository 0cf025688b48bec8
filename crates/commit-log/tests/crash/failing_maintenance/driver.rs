//! [`MaintenanceDriver`]: performs [`ACTIONS`] on one log, returns their errors and tracks what the log must contain.

use std::sync::Arc;

use trimaran_commit_log::{
    AppendError, CleanError, CloseError, DeleteError, DeletedSegments, FlushRequest, Flusher, Log,
    LogConfig, LogDir, LogDirError, OpenError, ReadError,
};
use trimaran_records::RecordBatch;
use trimaran_sim_disk::{Seeded, SimDisk, logs};
use trimaran_types::Offset;

use crate::expectations::{open_dir_with, partition, topic_id};
use crate::maintenance::{EPOCH, Expectation, KeyedRecord, NOW, batch, config, run_cleaner_pass};

/// An operation that a log's owner performs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Open,
    Append,
    /// An append small enough to be flushed through the journal.
    SmallAppend,
    Flush,
    Checkpoint,
    /// Syncs the file of flushed end offsets.
    SyncFlushedEnds,
    /// A client deletes records.
    Trim,
    Retain,
    Delete,
    /// Removes the files of deleted segments.
    Remove,
    Clean,
    Scrub,
    Read,
    /// Stops cleanly.
    Close,
    Kill,
}

#[rustfmt::skip]
pub(super) const ACTIONS: [Action; 76] = {
    use Action::{
        SmallAppend, Append, Checkpoint, Clean, Close, Delete, Flush, Kill, SyncFlushedEnds, Open, Read, Remove, Retain, Scrub, Trim,
    };
    [
        Open, Append, Append, Append, Flush, Append, Append, Append, SyncFlushedEnds, Append, Checkpoint, Flush,
        SmallAppend, Flush, SmallAppend, Flush, Clean, Read, Append, Append, Flush, Scrub, Trim, Retain, Delete, Append, Remove, Flush,
        SmallAppend, Flush, SmallAppend, Flush, Kill, Open, Read, Append, Append, Append, Flush, SmallAppend, Flush, Clean, Scrub, Trim,
        Append, Append, Append, Checkpoint, SmallAppend, Flush, Retain, Delete, SmallAppend, Flush, Close,
        Open, Append, Append, Flush, Append, Flush, Clean, Retain, Delete, Remove, SyncFlushedEnds, Scrub, SmallAppend, Flush, SmallAppend, Flush,
        Close, Open, SmallAppend, Flush, Read,
    ]
};

/// The reason why an action failed.
#[derive(Debug)]
pub(super) enum ActionError {
    /// The directory is out of service.
    Offline,
    Rejected {
        error: String,
        /// Whether the action had no effect.
        is_unchanged: bool,
    },
}

/// A log's in-memory state: start, end and flushed end offsets, total size and size of its finished
/// segments.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct LogSummary(Offset, Offset, Offset, u64, u64);

pub(super) struct MaintenanceDriver {
    pub(super) disk: SimDisk,
    dir: Option<LogDir>,
    pub(super) log: Option<Log>,
    random: Seeded,
    pub(super) written: Vec<KeyedRecord>,
    /// The batches of an append that has not succeeded yet.
    pending: Vec<RecordBatch>,
    deleted: Vec<DeletedSegments>,
    pub(super) expected: Expectation,
    has_journal: bool,
}

fn rejected(error: &dyn std::error::Error, is_unchanged: bool) -> ActionError {
    let cause = error.source().map(ToString::to_string).unwrap_or_default();
    let error = format!("{error}: {cause}");
    ActionError::Rejected {
        error,
        is_unchanged,
    }
}

fn from_close_error(error: &CloseError) -> ActionError {
    match error {
        CloseError::DirFailed(_) => ActionError::Offline,
        CloseError::Io { .. } => rejected(error, true),
    }
}

fn from_dir_error(error: &LogDirError) -> ActionError {
    match error {
        LogDirError::DirFailed(_) => ActionError::Offline,
        LogDirError::Io { .. } => rejected(error, false),
        other => panic!("{other:?}"),
    }
}

fn from_delete_error(error: &DeleteError) -> ActionError {
    match error {
        DeleteError::DirFailed(_) => ActionError::Offline,
        DeleteError::Io { .. } => rejected(error, true),
    }
}

fn from_read_error(error: &ReadError) -> ActionError {
    match error {
        ReadError::Io { .. } => rejected(error, true),
        other => panic!("I/O failure was misclassified: {other:?}"),
    }
}

impl MaintenanceDriver {
    pub(super) fn new(disk: SimDisk, has_journal: bool) -> Self {
        Self {
            disk,
            dir: None,
            log: None,
            random: Seeded(77),
            written: Vec::new(),
            pending: Vec::new(),
            deleted: Vec::new(),
            expected: Expectation::default(),
            has_journal,
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        let offline = |dir: &LogDir| dir.context().health.failure().is_some();
        self.dir.as_ref().is_some_and(offline)
    }

    pub(super) fn summary(&self) -> Option<LogSummary> {
        let log = self.log.as_ref()?;
        Some(LogSummary(
            log.log_start(),
            log.log_end(),
            log.flushed_end(),
            log.bytes(),
            log.reader().sealed_bytes(),
        ))
    }

    pub(super) fn perform(&mut self, action: Action) -> Result<(), ActionError> {
        if action == Action::Open {
            return self.open();
        }
        if action == Action::Kill {
            (self.log, self.dir) = (None, None);
            self.deleted.clear();
            return Ok(());
        }
        let Some(mut log) = self.log.take() else {
            return Ok(());
        };
        if action == Action::Close {
            return self.close(log);
        }
        let result = match action {
            Action::Append => self.append(&mut log, 4),
            Action::SmallAppend => self.append(&mut log, 1),
            Action::Flush => match log.begin_flush() {
                Some(request) => self.sync(&mut log, request),
                None => Ok(()),
            },
            Action::Checkpoint => self.checkpoint(&mut log),
            Action::SyncFlushedEnds => self
                .dir()
                .sync_flushed_ends()
                .map_err(|e| from_dir_error(&e)),
            Action::Trim => self.trim(&mut log),
            Action::Retain => self.retain(&mut log),
            Action::Delete => self.delete(&mut log),
            Action::Remove => self.remove(),
            Action::Clean => self.clean(&mut log),
            Action::Scrub => scrub(&log),
            _ => read(&log),
        };
        self.log = Some(log);
        result
    }

    fn dir(&self) -> &LogDir {
        self.dir.as_ref().unwrap()
    }

    fn open(&mut self) -> Result<(), ActionError> {
        if self.dir.is_none() {
            let opened = open_dir_with(&self.disk, self.has_journal);
            self.dir = Some(opened.map_err(|error| from_dir_error(&error))?);
        }
        let (mut log, _) = match logs::open_log(self.dir(), "t-0", topic_id(0), config()) {
            Ok(opened) => opened,
            Err(OpenError::DirFailed(_)) => return Err(ActionError::Offline),
            Err(error @ OpenError::Io { .. }) => return Err(rejected(&error, false)),
            Err(error) => panic!("I/O failure was misclassified: {error:?}"),
        };
        let end = log.log_end();
        if log.latest_epoch() != Some(EPOCH) {
            log.assign_epoch(EPOCH, end).unwrap();
        }
        self.expected.flushed_end = end.0;
        self.written.truncate(usize::try_from(end.0).unwrap());
        self.expected.written_end = self.written.len();
        self.pending.clear();
        self.log = Some(log);
        Ok(())
    }

    fn append(&mut self, log: &mut Log, batches: usize) -> Result<(), ActionError> {
        if self.pending.is_empty() {
            for _ in 0..batches {
                let first = self.written.len();
                for _ in 0..=self.random.below(2) {
                    let number = self.written.len();
                    let mut value = number.to_be_bytes().to_vec();
                    value.resize(8 + self.random.below(400), number.to_le_bytes()[0]);
                    let value = (!self.random.one_in(9)).then(|| value.into());
                    let key = u8::try_from(self.random.below(7)).unwrap();
                    self.written.push((key, value));
                }
                self.pending.push(batch(&self.written[first..]));
            }
            self.expected.written_end = self.written.len();
        }
        match log.append_as_leader(self.pending.clone(), EPOCH, NOW) {
            Ok(_) => {
                self.pending.clear();
                Ok(())
            }
            Err(AppendError::DirFailed(_)) => Err(ActionError::Offline),
            Err(error @ AppendError::NoSpace { .. }) => Err(rejected(&error, true)),
            Err(error) => panic!("{error:?}"),
        }
    }

    /// Executes a flush and then the flusher's background work.
    fn sync(&mut self, log: &mut Log, request: FlushRequest) -> Result<(), ActionError> {
        let flusher = Flusher::without_threads(Arc::clone(&self.dir().context().health));
        let token = request.token();
        logs::serve(&flusher, request).map_err(|_| ActionError::Offline)?;
        log.flushed(&token);
        self.expected.flushed_end = log.flushed_end().0;
        while flusher.run_reclaim() {}
        Ok(())
    }

    fn checkpoint(&mut self, log: &mut Log) -> Result<(), ActionError> {
        let checkpoint_request = log
            .begin_checkpoint()
            .map_err(|error| from_close_error(&error))?;
        if let Some(request) = checkpoint_request {
            self.sync(log, request)?;
        }
        let written = self.dir().write_recovery_points();
        written.map_err(|error| from_dir_error(&error))
    }

    fn write_start(&mut self, log: &Log) -> Result<(), ActionError> {
        let written = self.dir().write_log_starts();
        written.map_err(|error| from_dir_error(&error))?;
        self.expected.start.0 = log.log_start().0;
        Ok(())
    }

    fn trim(&mut self, log: &mut Log) -> Result<(), ActionError> {
        let (start, end) = (log.log_start().0, log.flushed_end().0);
        let to = start + (end - start) / 4;
        self.expected.start.1 = self.expected.start.1.max(to);
        log.advance_log_start(Offset(to));
        self.write_start(log)
    }

    fn retain(&mut self, log: &mut Log) -> Result<(), ActionError> {
        let config = LogConfig {
            retention_bytes: Some(log.bytes() / 2),
            ..log.config().clone()
        };
        log.set_config(config).unwrap();
        let retained = log.apply_retention(log.flushed_end(), NOW);
        let retained = retained.map_err(|error| from_delete_error(&error))?;
        self.expected.start.1 = self.expected.start.1.max(log.log_start().0);
        if retained.is_some_and(|retained| retained.rolled) {
            let synced = self.dir().sync_log(&partition(0));
            synced.map_err(|_| ActionError::Offline)?;
        }
        self.write_start(log)
    }

    fn delete(&mut self, log: &mut Log) -> Result<(), ActionError> {
        let start = Offset(self.expected.start.0);
        while let Some(deleted) = log
            .delete_segments(start)
            .map_err(|e| from_delete_error(&e))?
        {
            deleted.sync().map_err(|_| ActionError::Offline)?;
            let is_all = deleted.is_last_round();
            self.deleted.push(deleted);
            if is_all {
                break;
            }
        }
        Ok(())
    }

    fn remove(&mut self) -> Result<(), ActionError> {
        let has_failed = self.has_failed();
        for deleted in std::mem::take(&mut self.deleted) {
            let removed = deleted.remove();
            if has_failed {
                assert!(removed.is_err(), "removed from a directory that has failed");
            }
            // The next start removes any remaining files.
            removed.map_err(|error| rejected(&error, true))?;
        }
        Ok(())
    }

    fn clean(&mut self, log: &mut Log) -> Result<(), ActionError> {
        let end = log.flushed_end().0;
        let Some((cleaned, _)) = run_cleaner_pass(log, NOW) else {
            return Ok(());
        };
        self.expected.cleaned_before = end;
        match cleaned {
            Ok(_) => Ok(()),
            Err(CleanError::DirFailed(_)) => Err(ActionError::Offline),
            Err(error @ (CleanError::NoSpace { .. } | CleanError::Read { .. })) => {
                Err(rejected(&error, false))
            }
            Err(error) => panic!("I/O failure was misclassified: {error:?}"),
        }
    }

    /// Shuts down cleanly. The simulated process ends even if that fails.
    fn close(&mut self, log: Log) -> Result<(), ActionError> {
        let dir = self.dir.take().unwrap();
        self.deleted.clear();
        let closed = log.close().map(|end| {
            self.expected.flushed_end = end.0;
            dir.mark_clean_shutdown(None)
        });
        let has_failed = dir.context().health.failure().is_some();
        match closed {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => Err(from_dir_error(&error)),
            Err(error) => Err(from_close_error(&error)),
        }
        .inspect_err(|error| assert_eq!(matches!(error, ActionError::Offline), has_failed))
    }
}

fn scrub(log: &Log) -> Result<(), ActionError> {
    let reader = log.reader();
    let mut position = reader.scrub_cursor(reader.log_start());
    while let Some(at) = position {
        let step = reader.scrub(at, 1000);
        position = step.map_err(|error| from_read_error(&error))?.next;
    }
    Ok(())
}

pub(super) fn read(log: &Log) -> Result<(), ActionError> {
    let reader = log.reader();
    let mut from = reader.log_start();
    while from < log.log_end() {
        let bytes = reader.read(from, Offset(i64::MAX), 2000);
        let bytes = bytes.map_err(|error| from_read_error(&error))?;
        for batch in trimaran_records::split(bytes) {
            from = batch.unwrap().header().next_offset();
        }
    }
    Ok(())
}
