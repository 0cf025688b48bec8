//! [`ProducerWorkload`]: appends batches from simulated producers to one log and records what the log must contain.
//!
//! It continues after errors: a rejected append must have changed nothing, and the same batches
//! must be accepted on retry.

use std::sync::Arc;

use trimaran_commit_log::{AppendError, FlushRequest, Flusher, Log, LogConfig, LogDir};
use trimaran_records::{
    BatchBuilder, BatchProducer, EndMarker, RecordBatch, TimestampType, TransactionEnd,
};
use trimaran_sim_disk::{Seeded, SimDisk, logs};
use trimaran_types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};

use super::oracle::ProducerOracle;
use crate::expectations::{open_dir_with, topic_id};

pub(super) const NOW: Timestamp = Timestamp(1_700_000_000_000);
const PRODUCERS: usize = 3;

/// The log's batches, from its start.
pub(super) type History = Arc<Vec<RecordBatch>>;

/// What the log must contain at one point in time.
#[derive(Debug, Clone, Default)]
pub(super) struct Expectation {
    pub(super) flushed_end: i64,
    /// The log must contain a prefix of one of these histories.
    pub(super) allowed: Vec<History>,
    /// Whether the log preallocates space, which it does for odd seeds.
    pub(super) preallocate: bool,
}

pub(super) struct ProducerWorkload {
    pub(super) disk: SimDisk,
    pub(super) dir: Option<LogDir>,
    pub(super) log: Option<Log>,
    /// Each expectation, with the number of disk operations from which it applies.
    pub(super) expectations: Vec<(usize, Expectation)>,
    pub(super) errors: Vec<String>,
    pub(super) truncations: usize,
    pub(super) restarts: usize,
    has_journal: bool,
    flusher: Option<Flusher>,
    random: Seeded,
    history: History,
    expected: Expectation,
    record_count: u64,
}

fn config(preallocate: bool) -> LogConfig {
    LogConfig {
        segment_bytes: 1_024,
        index_interval_bytes: 250,
        tail_bytes_max: 0,
        preallocate,
        ..LogConfig::default()
    }
}

pub(super) fn open(
    dir: &LogDir,
    expected: &Expectation,
) -> Result<Log, trimaran_commit_log::OpenError> {
    let opened = logs::open_log(dir, "t-0", topic_id(0), config(expected.preallocate));
    opened.map(|opened| opened.0)
}

pub(super) fn assign_next_epoch(log: &mut Log) -> LeaderEpoch {
    let epoch = LeaderEpoch(log.latest_epoch().map_or(0, |epoch| epoch.0 + 1));
    let end = log.log_end();
    log.assign_epoch(epoch, end).unwrap();
    epoch
}

pub(super) fn is_marker(batch: &RecordBatch) -> bool {
    batch.header().attributes.is_control()
}

impl ProducerWorkload {
    pub(super) fn begin(disk: SimDisk, seed: u64, has_journal: bool) -> Self {
        let mut workload = Self {
            disk,
            dir: None,
            log: None,
            expectations: Vec::new(),
            errors: Vec::new(),
            truncations: 0,
            restarts: 0,
            has_journal,
            flusher: None,
            random: Seeded(seed),
            history: History::default(),
            expected: Expectation {
                preallocate: seed % 2 == 1,
                allowed: vec![History::default()],
                ..Expectation::default()
            },
            record_count: 0,
        };
        workload.record_expectation();
        let opened = open_dir_with(&workload.disk, has_journal);
        workload.dir = workload.record_error(opened);
        let health = |dir: &LogDir| Arc::clone(&dir.context().health);
        let health = workload.dir.as_ref().map(health);
        workload.flusher = health.map(Flusher::without_threads);
        workload.reopen();
        workload
    }

    fn reopen(&mut self) {
        let Some(dir) = &self.dir else { return };
        let opened = open(dir, &self.expected);
        self.log = self.record_error(opened);
        if let Some(log) = &mut self.log {
            assign_next_epoch(log);
        }
    }

    fn record_error<T, E: std::error::Error>(&mut self, result: Result<T, E>) -> Option<T> {
        result
            .map_err(|error| self.errors.push(error.to_string()))
            .ok()
    }

    fn record_expectation(&mut self) {
        self.expectations
            .push((self.disk.ops_count(), self.expected.clone()));
    }

    pub(super) fn has_failed(&self) -> bool {
        let offline = |dir: &LogDir| dir.context().health.failure().is_some();
        self.dir.as_ref().is_some_and(offline)
    }

    pub(super) fn step(&mut self) {
        if self.log.is_none() {
            return;
        }
        match self.random.below(100) {
            0..62 => {
                self.send();
                // Flush early, because segments are small and a flush after a roll bypasses the
                // journal.
                if self.has_journal && self.random.one_in(2) {
                    self.flush();
                }
            }
            62..76 => self.flush(),
            76..83 => self.checkpoint(),
            83..88 => {
                let synced = self.dir.as_ref().unwrap().sync_flushed_ends();
                self.record_error(synced);
            }
            88..94 => {
                self.truncate();
                // Append different batches past the old end, so that any stale state becomes wrong.
                for _ in 0..4 {
                    self.send();
                    if self.random.one_in(2) {
                        self.checkpoint();
                    }
                }
            }
            94..97 => self.restart(),
            _ => self.resend_last_batches(),
        }
    }

    /// Closes the log cleanly and reopens it.
    fn restart(&mut self) {
        let Some(log) = self.log.take() else { return };
        let closed = log.close();
        let Some(end) = self.record_error(closed) else {
            return;
        };
        self.expected.flushed_end = end.0;
        self.expected.allowed = vec![Arc::clone(&self.history)];
        self.record_expectation();
        self.restarts += 1;
        self.reopen();
    }

    fn producer(&self, id: i64, epoch: i16, base_sequence: i32) -> BatchBuilder {
        BatchBuilder::new(TimestampType::CreateTime).producer(BatchProducer {
            id: ProducerId(id),
            epoch: ProducerEpoch(epoch),
            base_sequence,
        })
    }

    /// Generates a random batch that is valid after the current history.
    fn next_batch(&mut self, oracle: &ProducerOracle) -> RecordBatch {
        let id = i64::try_from(self.random.below(PRODUCERS)).unwrap();
        let mut state = oracle.producers.get(&id).cloned().unwrap_or_default();
        let choice = self.random.below(100);
        if state.open.is_some() && choice < 35 {
            let end = match choice % 2 {
                0 => TransactionEnd::Abort,
                _ => TransactionEnd::Commit,
            };
            let marker = EndMarker {
                end,
                coordinator_epoch: 0,
                timestamp: NOW,
            };
            return marker.to_batch(ProducerId(id), ProducerEpoch(state.epoch));
        }
        let mut builder = if (35..45).contains(&choice) {
            BatchBuilder::new(TimestampType::CreateTime)
        } else {
            // Occasionally bump the producer's epoch.
            if (45..50).contains(&choice) && !state.batches.is_empty() {
                state.epoch += 1;
                state.batches.clear();
            }
            let builder = self.producer(id, state.epoch, state.next_sequence());
            if state.open.is_some() || choice.is_multiple_of(2) {
                builder.transactional()
            } else {
                builder
            }
        };
        for _ in 0..=self.random.below(3) {
            self.record_count += 1;
            let mut value = self.record_count.to_be_bytes().to_vec();
            value.resize(8 + self.random.below(60), 5);
            builder.push(NOW, None, Some(&value), &[]).unwrap();
        }
        builder.build().unwrap()
    }

    /// Returns `None` only if a truncation removed all epochs and then the directory failed.
    fn leader_epoch(&self) -> Option<LeaderEpoch> {
        let epoch = self.log.as_ref().unwrap().latest_epoch();
        assert!(epoch.is_some() || self.has_failed());
        epoch
    }

    /// Appends a few client batches or one marker.
    fn send(&mut self) {
        let mut after = self.history.to_vec();
        let Some(epoch) = self.leader_epoch() else {
            return;
        };
        let mut sent: Vec<RecordBatch> = Vec::new();
        for _ in 0..=self.random.below(3) {
            let batch = self.next_batch(&ProducerOracle::from_batches(&after));
            if is_marker(&batch) && !sent.is_empty() {
                break;
            }
            let end = after.last().map_or(0, |last| last.header().next_offset().0);
            after.push(batch.clone().stamped(Offset(end), epoch));
            let is_last = is_marker(&batch);
            sent.push(batch);
            if is_last {
                break;
            }
        }
        let after = History::new(after);
        self.expected.allowed.push(Arc::clone(&after));
        self.record_expectation();
        // A retry of a rejected append must be accepted as new, not as a duplicate.
        for _ in 0..2 {
            match self.append(&sent, epoch) {
                Ok(()) => {
                    self.history = after;
                    return;
                }
                Err(error @ (AppendError::NoSpace { .. } | AppendError::DirFailed(_))) => {
                    self.errors.push(error.to_string());
                    self.check_producer_state();
                }
                Err(error) => panic!("{error}"),
            }
        }
    }

    fn append(&mut self, sent: &[RecordBatch], epoch: LeaderEpoch) -> Result<(), AppendError> {
        let log = self.log.as_mut().unwrap();
        let end = log.log_end();
        let appended = if is_marker(&sent[0]) {
            log.append_as_coordinator(sent.to_vec(), epoch, NOW)
        } else {
            log.append_as_leader(sent.to_vec(), epoch, NOW)
        };
        let appended_batches = appended?.batches;
        assert_eq!(appended_batches[0].base, end);
        assert!(
            appended_batches.iter().all(|batch| !batch.is_duplicate),
            "{appended_batches:?}"
        );
        Ok(())
    }

    /// Resends each producer's last batch and checks that it is detected as a duplicate.
    fn resend_last_batches(&mut self) {
        let Some(epoch) = self.leader_epoch() else {
            return;
        };
        let oracle = ProducerOracle::from_batches(self.history.iter());
        let log = self.log.as_mut().unwrap();
        for producer in oracle.producers.values() {
            let Some((base, last, _)) = producer.batches.last() else {
                continue;
            };
            let batch = find_batch(&self.history, *base).clone();
            let result = match log.append_as_leader(vec![batch], epoch, NOW) {
                Err(AppendError::DirFailed(_)) => return,
                result => result.unwrap().batches[0],
            };
            let expected = (Offset(*base), Offset(*last), true);
            assert_eq!((result.base, result.last, result.is_duplicate), expected);
        }
    }

    fn flush(&mut self) {
        let request = self.log.as_mut().unwrap().begin_flush();
        if let Some(request) = request {
            self.sync(request);
        }
    }

    fn sync(&mut self, request: FlushRequest) {
        let token = request.token();
        let flusher = self.flusher.as_ref().unwrap();
        let result = logs::serve(flusher, request);
        if self.has_journal && self.random.one_in(4) {
            flusher.run_reclaim();
        }
        if self.record_error(result).is_some() {
            let log = self.log.as_mut().unwrap();
            log.flushed(&token);
            self.expected.flushed_end = log.flushed_end().0;
            self.expected.allowed = vec![Arc::clone(&self.history)];
            self.record_expectation();
        }
    }

    fn checkpoint(&mut self) {
        let checkpoint_request = self.log.as_mut().unwrap().begin_checkpoint();
        if let Some(Some(request)) = self.record_error(checkpoint_request) {
            self.sync(request);
        }
        let written = self.dir.as_ref().unwrap().write_recovery_points();
        self.record_error(written);
    }

    fn truncate(&mut self) {
        let Some(last) = self.history.len().checked_sub(1) else {
            return;
        };
        let retained = last - self.random.below(10.min(last + 1));
        let offset = self.history[retained].header().base_offset;
        let truncated = History::new(self.history[..retained].to_vec());
        let before = self.expected.clone();
        self.expected.flushed_end = before.flushed_end.min(offset.0);
        self.expected.allowed.push(Arc::clone(&truncated));
        self.record_expectation();
        let result = self.log.as_mut().unwrap().truncate_to(offset);
        match self.record_error(result) {
            Some(end) => {
                assert_eq!(end, offset);
                self.truncations += 1;
                self.expected.allowed = vec![Arc::clone(&truncated)];
                self.history = truncated;
                assign_next_epoch(self.log.as_mut().unwrap());
                self.record_expectation();
            }
            None if !self.has_failed() => {
                self.expected = before;
                self.record_expectation();
                self.check_producer_state();
            }
            None => {}
        }
    }

    /// Checks that the log's producer state matches the batches that it accepted.
    pub(super) fn check_producer_state(&mut self) {
        if self.has_failed() {
            return;
        }
        if let Some(log) = &mut self.log {
            ProducerOracle::from_batches(self.history.iter())
                .check(log)
                .unwrap();
        }
    }

    pub(super) fn oracle(&self) -> ProducerOracle {
        ProducerOracle::from_batches(self.history.iter())
    }
}

pub(super) fn find_batch(history: &[RecordBatch], base: i64) -> &RecordBatch {
    let batch = history.iter().find(|it| it.header().base_offset.0 == base);
    batch.unwrap()
}
