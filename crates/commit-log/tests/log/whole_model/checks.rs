//! Checks the log against the model after each operation, and its files after a clean shutdown.

use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use proptest::sample::Index;
use trimaran_commit_log::{
    Checkpointed, Disk, InspectEvent, Problem, ReadError, Severity, inspect_partition,
};
use trimaran_records::RecordBatch;
use trimaran_sim_disk::SimDisk;
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use super::model::{Batch, Model};
use super::replica::Replica;
use crate::rig::first_max_timestamp;

/// The read size for scanning the whole log, enough for a few batches.
const READ_BYTES: usize = 700;

fn offset_ranges(batches: &[Batch]) -> Vec<(i64, i64)> {
    let range = |batch: &Batch| (batch.base, batch.last);
    batches.iter().map(range).collect()
}

impl Replica {
    /// Reads every batch from the log start offset.
    pub(super) fn read_all(&self) -> Vec<RecordBatch> {
        crate::batches::batches(&self.log.reader(), READ_BYTES).unwrap()
    }

    /// Asserts that the log contains exactly the model's batches, bit for bit.
    pub(super) fn check(&self) {
        let (log, model) = (&self.log, &self.model);
        assert_eq!(
            (log.log_start().0, log.log_end().0),
            (model.log_start, model.log_end)
        );
        let flushed_end = log.flushed_end().0;
        assert!((model.committed..=model.log_end).contains(&flushed_end));
        let actual = self.read_all();
        let ranges = actual.iter().map(|batch| {
            let header = batch.header();
            (header.base_offset.0, header.last_offset().0)
        });
        let visible = model.visible();
        assert_eq!(ranges.collect::<Vec<_>>(), offset_ranges(visible));
        for (actual, expected) in actual.iter().zip(visible) {
            assert!(
                *actual.bytes() == expected.bytes,
                "wrong bytes at offset {}",
                expected.base
            );
        }
        let is_above_start = |(_, end): &(i32, i64)| *end > model.log_start;
        for (epoch, end) in model.epochs().into_iter().filter(is_above_start) {
            let epoch = LeaderEpoch(epoch);
            let actual = log.end_offset_for_epoch(epoch);
            assert_eq!(actual, Some((epoch, Offset(end))));
        }
        if let Some(last) = visible.last() {
            let latest = model.assigned.map_or(last.epoch, |(epoch, _)| epoch);
            assert_eq!(log.latest_epoch(), Some(LeaderEpoch(latest)));
        }
        for outside in [model.log_start - 1, model.log_end + 1] {
            let result = log.reader().read(Offset(outside), Offset(i64::MAX), 1);
            let is_out_of_range = matches!(result, Err(ReadError::OutOfRange { .. }));
            assert!(is_out_of_range, "{outside}: {result:?}");
        }
        self.check_sizes();
    }

    fn check_sizes(&self) {
        let files = self.segment_files();
        let (_, finished) = files.split_last().unwrap();
        let file_bytes: u64 = files.iter().map(|file| file.1.len() as u64).sum();
        assert!(file_bytes >= self.log.bytes());
        assert!(self.log.config().preallocate || file_bytes == self.log.bytes());
        // Compaction may enlarge batches when it sets a delete horizon.
        let config = self.log.config();
        let mut sizes = finished.iter().map(|file| file.1.len() as u64);
        assert!(config.compacted || sizes.all(|bytes| bytes <= config.segment_bytes));
    }

    /// Checks that a read returns whole batches, starting with the one at or after `from`. It must
    /// return at least one, and further ones only within `bytes_max`.
    pub(super) fn read(&self, from: &Index, before: &Index, bytes_max: usize) {
        let model = &self.model;
        let from = Model::pick_offset(from, model.log_start, model.log_end);
        let before = Model::pick_offset(before, from, model.log_end + 1);
        let reader = self.log.reader();
        let bytes_read = reader
            .read(Offset(from), Offset(before), bytes_max)
            .unwrap();
        let visible = model.visible();
        let mut expected = visible[visible.partition_point(|it| it.last < from)..].iter();
        let first = expected.next().filter(|first| first.end() <= before);
        let Some(first) = first.filter(|_| from < before) else {
            assert!(bytes_read.is_empty(), "{from} to {before}");
            return;
        };
        assert!(bytes_read.starts_with(&first.bytes), "{from} to {before}");
        assert!(bytes_read.len() <= bytes_max.max(first.bytes.len()));
        let mut remaining = bytes_read.slice(first.bytes.len()..);
        while !remaining.is_empty() {
            let next = expected.next().unwrap();
            assert!(
                remaining.starts_with(&next.bytes),
                "expected the batch at {}",
                next.base
            );
            assert!(next.end() <= before);
            let _ = remaining.split_to(next.bytes.len());
        }
    }

    pub(super) fn find_time(&self, ms: i64, before: &Index) {
        let model = &self.model;
        let before = Model::pick_offset(before, model.log_start, model.log_end);
        let at_least = Timestamp(self.now().0 + ms);
        let reader = self.log.reader();
        let actual = reader
            .offset_for_timestamp(at_least, Offset(before))
            .unwrap();
        assert_eq!(
            actual.map(|(time, offset)| (time.0, offset.0)),
            model.times(before).find(|(time, _)| *time >= at_least.0),
            "first record at {at_least:?} or later below {before}"
        );
    }

    pub(super) fn find_max_time(&self, before: &Index) {
        let model = &self.model;
        let before = Model::pick_offset(before, model.log_start, model.log_end);
        let reader = self.log.reader();
        let actual = reader.offset_of_max_timestamp(Offset(before)).unwrap();
        assert_eq!(
            actual.map(|(time, offset)| (time.0, offset.0)),
            first_max_timestamp(model.times(before)),
            "first record with the largest timestamp below {before}"
        );
    }
}

/// Asserts that a closed log's batches, indexes, epochs and snapshots are all valid.
pub(super) fn check_files(disk: &SimDisk, dir: &Path, model: &Model) {
    let checkpointed = Checkpointed {
        recovery_point: Some(Offset(model.log_end)),
        log_start: Some(Offset(model.log_start)),
        ..Checkpointed::default()
    };
    let start = format!("{:020}.", model.log_start);
    let bases = disk.files(dir, ".log").into_iter().map(|file| file.0);
    let first = bases.filter(|name| *name <= format!("{start}log")).max();
    let mut on_event = |event: &InspectEvent<'_>| {
        if let InspectEvent::Finding(finding) = event {
            let is_acceptable = match finding.problem {
                // A snapshot that a power cut corrupted is removed when it is next needed.
                Problem::Snapshot => true,
                Problem::EpochsDiffer { start } => start.0 < model.latest_start,
                // Recovery ignores segments below the log start offset.
                _ if finding.severity == Severity::Rebuilt => {
                    let name = finding.file.with_extension("log");
                    let name = name.file_name().and_then(|name| name.to_str());
                    name < first.as_deref()
                }
                _ => finding.severity == Severity::Note,
            };
            assert!(is_acceptable, "{finding:?}");
        }
        ControlFlow::Continue(())
    };
    let disk: Arc<dyn Disk> = Arc::new(disk.clone());
    let summary = inspect_partition(&disk, dir, &checkpointed, &mut on_event).unwrap();
    assert_eq!(summary.end, Some(Offset(model.log_end)));
}
