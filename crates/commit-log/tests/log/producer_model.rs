//! Checks producer state against a model, which is a plain list of batches. The log must match it
//! after any sequence of appends, duplicates, transactions, truncations, checkpoints, restarts and
//! corrupt snapshots.

use std::collections::BTreeMap;
use std::fs;

use proptest::prelude::*;
use trimaran_commit_log::{AppendError, Log, LogConfig};
use trimaran_records::{RecordBatch, TransactionEnd};
use trimaran_types::{Offset, ProducerId};

use crate::producers::{EPOCH, append, end_marker, sequenced_batch};
use crate::rig::{NOW, Rig, batch_of, flush, segment_files, sync};

const PRODUCERS: i64 = 3;

#[derive(Debug, Clone)]
enum Step {
    Plain(usize),
    Send {
        producer: i64,
        count: usize,
        transactional: bool,
    },
    /// Resends all of the producer's cached batches in one call.
    Resend(i64),
    SkipSequence(i64),
    BumpEpoch(i64),
    StaleEpoch(i64),
    End {
        producer: i64,
        abort: bool,
    },
    /// Truncates to this fraction of the log, out of 255.
    Truncate(u8),
    Checkpoint,
    Close,
    Kill,
    /// Corrupts a snapshot and restarts.
    Damage {
        index: usize,
        clean: bool,
    },
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let producer = 0..PRODUCERS;
    let step = prop_oneof![
        2 => (1_usize..4).prop_map(Step::Plain),
        8 => (producer.clone(), 1_usize..4, any::<bool>())
            .prop_map(|(producer, count, transactional)| Step::Send { producer, count, transactional }),
        3 => producer.clone().prop_map(Step::Resend),
        1 => producer.clone().prop_map(Step::SkipSequence),
        1 => producer.clone().prop_map(Step::BumpEpoch),
        1 => producer.clone().prop_map(Step::StaleEpoch),
        4 => (producer, any::<bool>()).prop_map(|(producer, abort)| Step::End { producer, abort }),
        1 => any::<u8>().prop_map(Step::Truncate),
        1 => Just(Step::Checkpoint),
        1 => Just(Step::Close),
        1 => Just(Step::Kill),
        1 => (any::<usize>(), any::<bool>()).prop_map(|(index, clean)| Step::Damage { index, clean }),
    ];
    prop::collection::vec(step, 1..80)
}

#[derive(Debug, Clone)]
enum BatchKind {
    Data { first: i32, transactional: bool },
    End { abort: bool },
}

/// A producer's batch in the log.
#[derive(Debug, Clone)]
struct ModelBatch {
    producer: i64,
    epoch: i16,
    base: i64,
    last: i64,
    kind: BatchKind,
}

/// The model's state for one producer.
#[derive(Debug, Clone, Default)]
struct ProducerState {
    epoch: i16,
    /// The base sequence, base offset and last offset of each batch in this epoch.
    batches: Vec<(i32, i64, i64)>,
    open: Option<i64>,
}

impl ProducerState {
    fn next_sequence(&self) -> i32 {
        let last = self.batches.last();
        last.map_or(0, |(first, base, last)| {
            first + i32::try_from(last - base).unwrap() + 1
        })
    }
}

#[derive(Default)]
struct Model {
    list: Vec<ModelBatch>,
    aborted: Vec<(i64, i64, i64)>,
    producers: BTreeMap<i64, ProducerState>,
}

impl Model {
    fn push(&mut self, entry: ModelBatch) {
        let state = self
            .producers
            .entry(entry.producer)
            .or_insert_with(|| ProducerState {
                epoch: entry.epoch,
                ..ProducerState::default()
            });
        if state.epoch != entry.epoch {
            state.epoch = entry.epoch;
            state.batches.clear();
        }
        match entry.kind {
            BatchKind::Data {
                first,
                transactional,
            } => {
                state.batches.push((first, entry.base, entry.last));
                if transactional {
                    state.open.get_or_insert(entry.base);
                }
            }
            BatchKind::End { abort } => {
                if let Some(first) = state.open.take()
                    && abort
                {
                    self.aborted.push((entry.producer, first, entry.last));
                }
            }
        }
        self.list.push(entry);
    }

    fn truncate(&mut self, to: i64) {
        let list = std::mem::take(&mut self.list);
        *self = Self::default();
        for entry in list.into_iter().filter(|entry| entry.last < to) {
            self.push(entry);
        }
    }
}

struct Run {
    rig: Rig,
    log: Option<Log>,
    model: Model,
    checkpointed: i64,
}

impl Run {
    fn new() -> Self {
        let mut rig = Rig::new();
        rig.config = LogConfig {
            segment_bytes: 1024,
            ..rig.config
        };
        let log = Some(rig.fresh());
        Self {
            rig,
            log,
            model: Model::default(),
            checkpointed: 0,
        }
    }

    fn log(&mut self) -> &mut Log {
        self.log.as_mut().unwrap()
    }

    fn producer_state(&self, producer: i64) -> ProducerState {
        self.model
            .producers
            .get(&producer)
            .cloned()
            .unwrap_or_default()
    }

    fn send(&mut self, producer: i64, epoch: i16, first: i32, count: usize, transactional: bool) {
        let end = self.log().log_end().0;
        let last = end + i64::try_from(count).unwrap() - 1;
        let batch = sequenced_batch(producer, epoch, first, count, transactional);
        let offsets = append(self.log(), vec![batch]).unwrap();
        assert_eq!(offsets, [(end, last, false)]);
        let kind = BatchKind::Data {
            first,
            transactional,
        };
        self.model.push(ModelBatch {
            producer,
            epoch,
            base: end,
            last,
            kind,
        });
    }

    fn assert_rejected(&mut self, batch: RecordBatch) {
        let end = self.log().log_end();
        let result = append(self.log(), vec![batch]);
        assert!(
            matches!(result, Err(AppendError::Producer { number: 0, .. })),
            "{result:?}"
        );
        assert_eq!(self.log().log_end(), end);
    }

    fn step(&mut self, step: &Step) {
        match *step {
            Step::Plain(count) => {
                let batch = batch_of(&vec![&b"plain"[..]; count]);
                append(self.log(), vec![batch]).unwrap();
            }
            Step::Send {
                producer,
                count,
                transactional,
            } => {
                let state = self.producer_state(producer);
                if state.open.is_some() && !transactional {
                    self.assert_rejected(sequenced_batch(
                        producer,
                        state.epoch,
                        state.next_sequence(),
                        count,
                        false,
                    ));
                } else {
                    self.send(
                        producer,
                        state.epoch,
                        state.next_sequence(),
                        count,
                        transactional,
                    );
                }
            }
            Step::Resend(producer) => self.resend(producer),
            Step::SkipSequence(_) | Step::BumpEpoch(_) | Step::StaleEpoch(_) => {
                self.step_existing_producer(step)
            }
            Step::End { producer, abort } => self.end(producer, abort),
            Step::Truncate(share) => {
                let log_end = self.log().log_end().0;
                let end = self
                    .log()
                    .truncate_to(Offset(log_end * i64::from(share) / 255))
                    .unwrap();
                self.model.truncate(end.0);
                self.checkpointed = self.checkpointed.min(end.0);
                self.assign_epoch();
            }
            Step::Checkpoint => {
                if let Some(request) = self.log().begin_checkpoint().unwrap() {
                    sync(self.log(), &request);
                    self.checkpointed = self.log().log_end().0;
                }
            }
            Step::Close => self.reopen(true),
            Step::Kill => self.reopen(false),
            Step::Damage { index, clean } => {
                let snapshots = segment_files(&self.rig.dir(), "snapshot");
                if let Some(path) = snapshots.values().nth(index % (snapshots.len() + 1)) {
                    let mut bytes = fs::read(path).unwrap();
                    let at = index % bytes.len();
                    bytes[at] ^= 1;
                    fs::write(path, bytes).unwrap();
                }
                self.reopen(clean);
            }
        }
    }

    /// Runs the steps that apply only to a producer with existing state.
    fn step_existing_producer(&mut self, step: &Step) {
        let (Step::SkipSequence(producer) | Step::BumpEpoch(producer) | Step::StaleEpoch(producer)) =
            *step
        else {
            return;
        };
        let Some(state) = self.model.producers.get(&producer).cloned() else {
            return;
        };
        let (epoch, next_sequence) = (state.epoch, state.next_sequence());
        match step {
            Step::SkipSequence(_) => {
                self.assert_rejected(sequenced_batch(producer, epoch, next_sequence + 3, 1, true))
            }
            Step::BumpEpoch(_) => {
                self.assert_rejected(sequenced_batch(producer, epoch + 1, 1, 1, true));
                self.send(producer, epoch + 1, 0, 2, state.open.is_some());
            }
            _ if epoch > 0 => {
                self.assert_rejected(sequenced_batch(producer, epoch - 1, next_sequence, 1, true))
            }
            _ => {}
        }
    }

    fn resend(&mut self, producer: i64) {
        let state = self.producer_state(producer);
        let recent = state.batches.iter().rev().take(5).rev();
        let (batches, expected): (Vec<_>, Vec<_>) = recent
            .map(|&(first, base, last)| {
                let count = usize::try_from(last - base + 1).unwrap();
                (
                    sequenced_batch(producer, state.epoch, first, count, true),
                    (base, last, true),
                )
            })
            .unzip();
        let end = self.log().log_end();
        assert_eq!(append(self.log(), batches).unwrap(), expected);
        assert_eq!(self.log().log_end(), end);
        // Only the last five batches are detected as duplicates.
        if let Some(&(first, base, last)) = state.batches.iter().rev().nth(5) {
            let count = usize::try_from(last - base + 1).unwrap();
            self.assert_rejected(sequenced_batch(producer, state.epoch, first, count, true));
        }
    }

    fn end(&mut self, producer: i64, abort: bool) {
        let end = self.log().log_end().0;
        let epoch = self.producer_state(producer).epoch;
        let outcome = if abort {
            TransactionEnd::Abort
        } else {
            TransactionEnd::Commit
        };
        let marker = end_marker((producer, epoch), outcome);
        self.log()
            .append_as_coordinator(vec![marker], EPOCH, NOW)
            .unwrap();
        let kind = BatchKind::End { abort };
        self.model.push(ModelBatch {
            producer,
            epoch,
            base: end,
            last: end,
            kind,
        });
    }

    fn reopen(&mut self, clean: bool) {
        let mut log = self.log.take().unwrap();
        let recovery_point = if clean {
            log.close().unwrap().0
        } else {
            flush(&mut log);
            drop(log);
            self.checkpointed
        };
        let (log, _) = self.rig.open(recovery_point, clean).unwrap();
        self.log = Some(log);
        self.checkpointed = recovery_point;
        self.assign_epoch();
    }

    /// Assigns the leader epoch again, because an empty log has none.
    fn assign_epoch(&mut self) {
        let log = self.log();
        let end = log.log_end();
        log.assign_epoch(EPOCH, end).unwrap();
    }

    fn check(&mut self) {
        let log = self.log.as_mut().unwrap();
        let end = log.log_end();
        let ends: Vec<_> = log
            .producer_positions()
            .iter()
            .map(|end| (end.producer.0, end.epoch.0, end.last_offset.map(|at| at.0)))
            .collect();
        let expected: Vec<_> = self
            .model
            .producers
            .iter()
            .map(|(producer, state)| {
                (
                    *producer,
                    state.epoch,
                    state.batches.last().map(|batch| batch.2),
                )
            })
            .collect();
        assert_eq!(ends, expected);
        log.on_high_watermark(end);
        let open = self
            .model
            .producers
            .values()
            .filter_map(|state| state.open)
            .min();
        assert_eq!(log.first_unstable_offset().map(|at| at.0), open);
        let end = end.0;
        for (from, before) in [
            (0, end),
            (end / 3, end / 2),
            (end / 2, end + 1),
            (0, end / 4),
        ] {
            let actual: Vec<_> = log
                .reader()
                .aborted_transactions(Offset(from), Offset(before))
                .unwrap()
                .iter()
                .map(|entry| (entry.producer.0, entry.first.0, entry.last.0))
                .collect();
            let overlaps = |entry: &&(i64, i64, i64)| entry.2 >= from && entry.1 < before;
            let expected: Vec<_> = self
                .model
                .aborted
                .iter()
                .filter(overlaps)
                .copied()
                .collect();
            assert_eq!(actual, expected, "{from}..{before}");
        }
    }
}

/// Returns the number of cases: few by default, and thousands with `TRIMARAN_LONG=1`.
fn cases() -> u32 {
    if std::env::var_os("TRIMARAN_LONG").is_some() {
        2000
    } else {
        48
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(), ..ProptestConfig::default() })]

    #[test]
    fn producer_state_matches_the_model(steps in steps()) {
        let mut run = Run::new();
        for step in &steps {
            run.step(step);
            run.check();
        }
        for clean in [false, true] {
            run.reopen(clean);
            run.check();
            for producer in 0..PRODUCERS {
                run.resend(producer);
            }
        }
        let ids = run.log().producer_positions();
        prop_assert!(ids.iter().all(|end| end.producer >= ProducerId(0)));
    }
}
