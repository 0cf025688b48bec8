//! The fixtures for the bit flip tests. Each contains certain kinds of files.

use std::collections::BTreeSet;

use trimaran_commit_log::LogConfig;
use trimaran_records::{
    BatchProducer, Codec, DecompressLimits, EndMarker, RecordBatch, TransactionEnd, compress,
};
use trimaran_sim_disk::{CrashOutcome, Op, PowerCut};
use trimaran_types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};

use super::fixture::{DirFixture, FixtureBuilder, Stop, batch, config, plain_builder, time, value};
use crate::maintenance::run_cleaner_pass;

const LOG_START: i64 = 3;

/// Builds logs with several segments and epochs, whose first records have been deleted.
pub(super) fn plain(stop: Stop) -> DirFixture {
    let mut builder = DirFixture::begin("plain", 2, config(6_000));
    for offset in 0..100 {
        for number in 0..2 {
            if offset % 40 == 0 {
                let epoch = LeaderEpoch(i32::try_from(offset / 40).unwrap());
                builder.logs[number]
                    .assign_epoch(epoch, Offset(offset))
                    .unwrap();
            }
            let bytes = usize::try_from(offset % 7).unwrap() * 60 + number;
            let records = [(None, value(offset, bytes))];
            builder.append(number, batch(plain_builder(), offset, &records));
        }
    }
    for log in &mut builder.logs {
        log.advance_log_start(Offset(LOG_START));
    }
    builder.checkpoint();
    builder.stop(stop)
}

/// Generates batches from three producers with interleaved transactions, both committed and
/// aborted.
struct Producers {
    sequences: [i32; 3],
    open: [bool; 3],
}

impl Producers {
    fn next_batch(&mut self, step: usize, base: i64, key: Option<&str>) -> RecordBatch {
        let producer = step * 7 % 3;
        let id = i64::try_from(producer).unwrap();
        if self.open[producer] && step.is_multiple_of(4) {
            self.open[producer] = false;
            let end = match step % 3 {
                0 => TransactionEnd::Commit,
                _ => TransactionEnd::Abort,
            };
            let marker = EndMarker {
                end,
                coordinator_epoch: 0,
                timestamp: time(base),
            };
            return marker.to_batch(ProducerId(id), ProducerEpoch(0));
        }
        self.open[producer] = true;
        let builder = plain_builder()
            .producer(BatchProducer {
                id: ProducerId(id),
                epoch: ProducerEpoch(0),
                base_sequence: self.sequences[producer],
            })
            .transactional();
        let records: Vec<_> = (base..)
            .take(1 + step % 2)
            .map(|offset| (key, value(offset, step % 5 * 9)))
            .collect();
        self.sequences[producer] += i32::try_from(records.len()).unwrap();
        batch(builder, base, &records)
    }
}

const PRODUCERS: Producers = Producers {
    sequences: [0; 3],
    open: [false; 3],
};

/// Builds a log with transactional producers.
pub(super) fn producers(stop: Stop) -> DirFixture {
    let mut builder = DirFixture::begin("producers", 1, config(1_300));
    let mut producers = PRODUCERS;
    for step in 0..70 {
        if step == 50 {
            builder.checkpoint();
        }
        let next = producers.next_batch(step, builder.end(), None);
        builder.append(0, next);
    }
    builder.stop(stop)
}

const CODECS: [Option<Codec>; 5] = [
    None,
    Some(Codec::Gzip { level: 1 }),
    Some(Codec::Snappy),
    Some(Codec::Lz4),
    Some(Codec::Zstd { level: 1 }),
];

/// Builds a log with batches in every codec.
pub(super) fn codecs(stop: Stop) -> DirFixture {
    let mut builder = DirFixture::begin("codecs", 1, config(1_500));
    for number in 0..20 {
        let base = builder.end();
        let records: Vec<_> = (base..base + 4)
            .map(|offset| (None, value(offset, 40)))
            .collect();
        let plain = batch(plain_builder(), base, &records);
        let limits = DecompressLimits::default();
        let compressed = match CODECS[number % 5] {
            None => plain,
            Some(codec) => compress(&plain, codec, &limits).unwrap(),
        };
        builder.append(0, compressed);
        if number == 15 {
            builder.checkpoint();
        }
    }
    builder.stop(stop)
}

const KEYS: [&str; 4] = ["a", "b", "c", "d"];

fn to_be_compacted(name: &str) -> FixtureBuilder {
    let compacted = LogConfig {
        compacted: true,
        index_interval_bytes: 100,
        ..config(1_300)
    };
    let mut builder = DirFixture::begin(name, 1, compacted);
    let mut producers = PRODUCERS;
    for step in 0..70 {
        let base = builder.end();
        let key = KEYS[step * 5 % 4];
        let next = match step % 3 {
            0 => {
                let value = (step % 9 > 0).then(|| value(base, 20)).flatten();
                batch(plain_builder(), base, &[(Some(key), value)])
            }
            _ => producers.next_batch(step, base, Some(key)),
        };
        builder.append(0, next);
    }
    builder.checkpoint();
    builder
}

fn compact(builder: &mut FixtureBuilder) {
    let (cleaned, swaps) = run_cleaner_pass(&mut builder.logs[0], time(10_000)).unwrap();
    let report = cleaned.unwrap();
    assert!(swaps > 0 && report.records_dropped > 5, "{report:?}");
}

/// Builds a compacted log with further records after the compacted part.
pub(super) fn compacted(stop: Stop) -> DirFixture {
    let mut builder = to_be_compacted("compacted");
    compact(&mut builder);
    append_keyed(&mut builder, 10);
    builder.stop(stop)
}

fn append_keyed(builder: &mut FixtureBuilder, count: usize) {
    for step in 0..count {
        let base = builder.end();
        let records = [(Some(KEYS[step % 4]), value(base, 30))];
        builder.append(0, batch(plain_builder(), base, &records));
    }
}

fn is_leftover(path: &str) -> bool {
    [".cleaned", ".swap", ".deleted"]
        .iter()
        .any(|suffix| path.ends_with(suffix))
}

/// Builds a fixture for each distinct point at which the process can die during the swaps of two
/// compactions. The second compaction merges the output of the first.
pub(super) fn swaps() -> Vec<DirFixture> {
    let mut builder = to_be_compacted("swap");
    let before = builder.disk.ops_count();
    compact(&mut builder);
    append_keyed(&mut builder, 30);
    builder.checkpoint();
    compact(&mut builder);
    let (base, ops) = builder.disk.recorded();
    let template = builder.stop(Stop::Killed);
    let mut cut = PowerCut::from_synced(&base);
    let mut fixtures: Vec<DirFixture> = Vec::new();
    let mut covered = BTreeSet::new();
    for (at, op) in ops.iter().enumerate() {
        let is_step = at >= before && matches!(op, Op::Rename { .. } | Op::Unlink { .. });
        // Keep one fixture per combination of leftover file kinds, whichever segments they belong
        // to.
        if is_step {
            let tree = cut.tree_after(CrashOutcome::Everything);
            let names = tree.dirs.values().flat_map(|names| names.keys());
            let kinds: BTreeSet<String> = names
                .filter(|name| is_leftover(name))
                .map(|name| match name.ends_with(".deleted") {
                    true => "deleted".to_owned(),
                    false => name.split_once('.').unwrap().1.to_owned(),
                })
                .collect();
            if !kinds.is_empty() && covered.insert(kinds.clone()) {
                fixtures.push(DirFixture {
                    name: format!("swap with {kinds:?}"),
                    tree,
                    is_flipped: is_leftover,
                    ..template.clone()
                });
            }
        }
        cut.record(op);
    }
    assert!(fixtures.len() > 5, "{}", fixtures.len());
    fixtures
}
