//! [`Replica`]: a log in its own directory, together with its model. Every operation is applied to both.

use std::path::Path;
use std::sync::Arc;

use trimaran_commit_log::{
    AppendError, FlushRequest, FlushToken, Flusher, Log, LogDir, RecoveryReport,
    parse_partition_dir,
};
use trimaran_sim_disk::{SimDisk, logs};
use trimaran_types::{LeaderEpoch, Offset, Timestamp, TopicPartition};

use super::model::{Model, Record, build_batch};
use super::operation::{BatchSpec, JOURNAL, LogSetup, Operation, PowerLoss, SEGMENT_MS};
use crate::rig::{NOW, topic_id};

pub(super) fn partition() -> TopicPartition {
    parse_partition_dir("t-0").unwrap()
}

pub(super) struct Replica {
    setup: LogSetup,
    pub(super) disk: SimDisk,
    pub(super) dir: LogDir,
    flusher: Flusher,
    pub(super) log: Log,
    pub(super) model: Model,
    /// The tokens of completed flushes that the log has not been notified of.
    pending_tokens: Vec<FlushToken>,
}

impl Replica {
    pub(super) fn new(setup: LogSetup) -> Self {
        Self::open(setup, SimDisk::with_clock(NOW), Model::default()).0
    }

    fn open(setup: LogSetup, disk: SimDisk, model: Model) -> (Self, RecoveryReport) {
        let mut dir = logs::open_dir(Arc::new(disk.clone()), Path::new("/data")).unwrap();
        dir.limit_preallocation(setup.preallocation());
        if setup.has_journal {
            dir.enable_journal(JOURNAL).unwrap();
        }
        let (log, report) = logs::open_log(&dir, "t-0", topic_id(), setup.config())
            .unwrap_or_else(|error| panic!("not opened: {error:?}"));
        let flusher = Flusher::without_threads(Arc::clone(&dir.context().health));
        let replica = Self {
            setup,
            disk,
            dir,
            flusher,
            log,
            model,
            pending_tokens: Vec::new(),
        };
        (replica, report)
    }

    pub(super) fn now(&self) -> Timestamp {
        self.disk.now()
    }

    pub(super) fn apply(mut self, operation: &Operation) -> Self {
        match operation {
            Operation::Append(batches) => self.append(batches),
            Operation::Resend(producer, back) => self.resend(*producer, *back),
            Operation::Follow(follow) => self.follow(follow),
            Operation::Roll(batches) => {
                self.disk.advance_clock(SEGMENT_MS + 1);
                self.append(batches);
            }
            Operation::NewEpoch => self.new_epoch(),
            Operation::Read {
                from,
                before,
                bytes_max,
            } => self.read(from, before, *bytes_max),
            Operation::FindTime(ms, before) => self.find_time(*ms, before),
            Operation::FindMaxTime(before) => self.find_max_time(before),
            Operation::Flush { commits } => {
                self.flush();
                if *commits {
                    self.commit();
                }
            }
            Operation::Sync => {
                if let Some(request) = self.log.begin_flush() {
                    let token = self.sync(request);
                    self.pending_tokens.push(token);
                }
            }
            Operation::Synced => self.notify_synced(),
            Operation::Checkpoint => self.checkpoint(),
            Operation::Truncate(to) => {
                let to = Model::pick_offset(to, self.model.committed, self.model.log_end);
                self.truncate(to);
            }
            Operation::TruncateFully(distance) => {
                let at = (self.model.log_end + distance).max(0);
                self.truncate_fully(at);
            }
            Operation::Trim(to) => self.trim(to),
            Operation::Retain { bytes, ms } => self.retain(*bytes, *ms),
            Operation::Clean(pass) => self.clean(pass),
            Operation::Wait(ms) => self.disk.advance_clock(*ms),
            Operation::Crash(loss) => return self.crash(*loss),
            Operation::Close(loss) => return self.close(*loss),
        }
        self
    }

    /// Returns the epoch to append in, assigning it again if an emptied log has none.
    fn current_epoch(&mut self) -> LeaderEpoch {
        if let Some(epoch) = self.log.latest_epoch() {
            return epoch;
        }
        let epoch = LeaderEpoch(self.model.epoch);
        self.log.assign_epoch(epoch, self.log.log_end()).unwrap();
        self.model.assigned = Some((epoch.0, self.model.log_end));
        epoch
    }

    pub(super) fn append(&mut self, batches: &[BatchSpec]) {
        let (now, epoch, base) = (self.now(), self.current_epoch(), self.model.log_end);
        let to_append = batches
            .iter()
            .map(|batch| self.model.produce(batch, epoch, now))
            .collect();
        let appended = self.log.append_as_leader(to_append, epoch, now).unwrap();
        assert_eq!(
            (appended.base_offset.0, appended.end.0),
            (base, self.model.log_end)
        );
        let actual: Vec<(i64, i64, bool)> = appended
            .batches
            .iter()
            .map(|batch| (batch.base.0, batch.last.0, batch.is_duplicate))
            .collect();
        let new = &self.model.batches[self.model.batches.len() - batches.len()..];
        let expected: Vec<_> = new.iter().map(|it| (it.base, it.last, false)).collect();
        assert_eq!(actual, expected);
    }

    /// Resends a producer's batch. The last batch is always detected as a duplicate, while an
    /// earlier one may be rejected if compaction removed it. No batch is ever written twice.
    fn resend(&mut self, producer: i64, back: usize) {
        let produced = self.model.produced.iter().rev();
        let mut produced = produced.filter(|produced| produced.producer == producer);
        let Some(produced) = produced.nth(back).copied() else {
            return;
        };
        if produced.base < self.model.log_start {
            return;
        }
        let record = Record {
            offset: 0,
            timestamp: self.now().0,
            key: "repeated".into(),
            value: None,
        };
        let records = vec![record; usize::try_from(produced.count()).unwrap()];
        let batch = build_batch(Some((producer, produced.sequence)), &records);
        let epoch = self.current_epoch();
        let now = self.now();
        match self.log.append_as_leader(vec![batch], epoch, now) {
            Ok(appended) => {
                let actual = appended.batches[0];
                assert!(actual.is_duplicate, "{produced:?} is written twice");
                assert_eq!(
                    (actual.base.0, actual.last.0),
                    (produced.base, produced.last)
                );
            }
            Err(AppendError::Producer { .. }) if back > 0 => {}
            Err(error) => panic!("{produced:?}: {error}"),
        }
    }

    pub(super) fn new_epoch(&mut self) {
        self.model.epoch += 1;
        let epoch = LeaderEpoch(self.model.epoch);
        self.log.assign_epoch(epoch, self.log.log_end()).unwrap();
        self.model.assigned = Some((epoch.0, self.model.log_end));
    }

    /// Executes a flush request and returns the token with which to notify the log.
    fn sync(&self, request: FlushRequest) -> FlushToken {
        let token = request.token();
        logs::serve(&self.flusher, request).unwrap();
        token
    }

    fn notify_synced(&mut self) {
        for token in self.pending_tokens.drain(..) {
            self.log.flushed(&token);
        }
    }

    /// Flushes as a broker does, through the journal if there is one.
    pub(super) fn flush(&mut self) {
        logs::flush(&self.flusher, &mut self.log);
        assert_eq!(self.log.flushed_end(), self.log.log_end());
    }

    pub(super) fn commit(&mut self) {
        let end = self.log.flushed_end();
        self.model.committed = end.0;
        self.log.on_high_watermark(end);
    }

    fn checkpoint(&mut self) {
        match self.log.begin_checkpoint().unwrap() {
            Some(request) => {
                let token = self.sync(request);
                self.log.flushed(&token);
            }
            None => self.log.close_idle_file(),
        }
        while self.flusher.run_reclaim() {}
        self.dir.write_recovery_points().unwrap();
        self.dir.sync_flushed_ends().unwrap();
        self.write_start();
    }

    pub(super) fn write_start(&mut self) {
        self.dir.write_log_starts().unwrap();
        self.model.persist_start();
    }

    pub(super) fn truncate(&mut self, to: i64) {
        let end = if to < self.model.log_end {
            self.model.end_of_truncation(to)
        } else {
            self.model.log_end
        };
        assert_eq!(self.log.truncate_to(Offset(to)).unwrap(), Offset(end));
        self.model.truncate(end);
    }

    pub(super) fn truncate_fully(&mut self, at: i64) {
        self.log.truncate_fully_and_start_at(Offset(at)).unwrap();
        self.model.truncate_fully(at);
    }

    /// Simulates a process crash, with a power cut unless `loss` is empty.
    fn crash(self, loss: PowerLoss) -> Self {
        let after_crash = loss.apply_to(&self.disk);
        let flushed_end = self.log.flushed_end().0;
        assert!(self.model.committed <= flushed_end);
        let recovered = Self::restarted(self.setup, after_crash, self.model, flushed_end);
        assert!(
            loss != PowerLoss::NOTHING || recovered.1,
            "records are missing after a crash that lost no writes"
        );
        recovered.0
    }

    /// Returns a copy of this replica on its own disk.
    pub(super) fn copied(&self) -> Self {
        let after_crash = PowerLoss::NOTHING.apply_to(&self.disk);
        let flushed_end = self.log.flushed_end().0;
        let (copy, is_complete) =
            Self::restarted(self.setup, after_crash, self.model.clone(), flushed_end);
        assert!(is_complete);
        copy
    }

    /// Recovers the log from `disk`. Returns the replica and whether all records survived.
    fn restarted(
        setup: LogSetup,
        disk: SimDisk,
        mut model: Model,
        flushed_end: i64,
    ) -> (Self, bool) {
        let log_end = model.log_end;
        model.on_process_exit();
        let (mut replica, report) = Self::open(setup, disk, model);
        let end = replica.log.log_end().0;
        assert!(
            (flushed_end..=log_end).contains(&end),
            "{end} is not from {flushed_end} to {log_end}"
        );
        replica.model.lose_from(end);
        (replica, end == log_end && report.torn_tail.is_none())
    }

    /// Shuts down cleanly, checks the files and reopens the log, which must have lost no records.
    pub(super) fn close(mut self, loss: PowerLoss) -> Self {
        self.write_start();
        let Self {
            setup,
            disk,
            dir,
            flusher,
            log,
            mut model,
            ..
        } = self;
        assert_eq!(log.close().unwrap().0, model.log_end);
        drop(flusher);
        dir.mark_clean_shutdown(None).unwrap();
        super::checks::check_files(&disk, &dir.partition_dir(&partition()), &model);
        let disk = loss.apply_to(&disk);
        drop(dir);
        model.on_process_exit();
        let (replica, report) = Self::open(setup, disk, model);
        assert!(replica.dir.clean_shutdown().is_some());
        assert_eq!(report.torn_tail, None);
        assert_eq!(replica.log.log_end().0, replica.model.log_end);
        replica
    }
}
