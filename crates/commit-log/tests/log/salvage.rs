//! Tests the salvage of a damaged log, and the tools that read one.

use std::collections::BTreeSet;
use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use trimaran_commit_log::{
    BatchOutcome, Checkpointed, Disk, InspectEvent, Log, LogConfig, LogDir, LossReport, OpenMode,
    Patch, ReadOnlyDisk, SalvageParams, SetAsideLog, Severity, inspect_partition,
    parse_partition_dir, salvage_log,
};
use trimaran_records::{RecordBatch, TransactionEnd};
use trimaran_sim_disk::logs::{open_dir, open_log};
use trimaran_sim_disk::{Fault, SimDisk};
use trimaran_types::{LeaderEpoch, Offset, TopicPartition};

use crate::batches::batches;
use crate::clean_rig::CleanerPass;
use crate::producers::{append, end_marker, sequenced_batch};
use crate::rig::{NOW, Rig, batch_of, flush, topic_id};

const ROOT: &str = "/data";
const DIR: &str = "/data/logs/t-0";
const ONE_SEGMENT: u64 = 1 << 20;
fn params() -> SalvageParams {
    SalvageParams {
        topic_id: topic_id(),
        leader_epoch: LeaderEpoch(3),
        is_compacted: false,
        shares_losses: true,
    }
}

fn partition() -> TopicPartition {
    parse_partition_dir("t-0").unwrap()
}

fn log_dir(disk: &SimDisk) -> LogDir {
    open_dir(Arc::new(disk.clone()), Path::new(ROOT)).unwrap()
}

/// A batch and its place in the undamaged log.
struct Stored {
    batch: RecordBatch,
    file: PathBuf,
    bytes: Range<u64>,
}

impl Stored {
    fn offsets(&self) -> Range<Offset> {
        self.batch.header().base_offset..self.batch.header().next_offset()
    }
}

/// A log that was closed cleanly.
struct Original {
    disk: SimDisk,
    batches: Vec<Stored>,
    end: Offset,
    committed: BTreeSet<i64>,
}

impl Original {
    fn new(segment_bytes: u64, write: impl FnOnce(&mut Log)) -> Self {
        let disk = SimDisk::with_clock(NOW);
        let dir = log_dir(&disk);
        let config = LogConfig {
            segment_bytes,
            ..Rig::new().config
        };
        let (mut log, _) = open_log(&dir, "t-0", topic_id(), config).unwrap();
        dir.register_logs(&[partition()]).unwrap();
        log.assign_epoch(LeaderEpoch(0), Offset::ZERO).unwrap();
        write(&mut log);
        flush(&mut log);
        let committed = committed(&log);
        let end = log.close().unwrap();
        dir.write_recovery_points().unwrap();
        dir.write_log_starts().unwrap();
        let mut batches = Vec::new();
        for (name, content, _) in disk.files(Path::new(DIR), ".log") {
            let mut position = 0;
            for batch in trimaran_records::split(content.into()).map(Result::unwrap) {
                let bytes = position..position + batch.bytes().len() as u64;
                position = bytes.end;
                let file = Path::new(DIR).join(&name);
                batches.push(Stored { batch, file, bytes });
            }
        }
        Self {
            disk,
            batches,
            end,
            committed,
        }
    }

    fn copy(&self) -> SimDisk {
        self.disk.after_cut(false, |_| false)
    }

    /// Returns a copy in which one bit of the batch with this index is flipped.
    fn flipped(&self, index: usize, bit: u64) -> SimDisk {
        let (disk, stored) = (self.copy(), &self.batches[index]);
        let byte = stored.batch.bytes()[(bit / 8) as usize] ^ (1 << (bit % 8));
        overwrite(&disk, &stored.file, stored.bytes.start + bit / 8, &[byte]);
        disk
    }

    fn erase(&self, disk: &SimDisk, indexes: Range<usize>) {
        for stored in &self.batches[indexes] {
            let zeros = vec![0; stored.batch.bytes().len()];
            overwrite(disk, &stored.file, stored.bytes.start, &zeros);
        }
    }

    /// Checks that `log` has exactly the original records that `loss` does not list.
    fn assert_kept(&self, log: &Log, loss: &LossReport, case: &str) {
        assert_eq!(log.log_end(), self.end, "{case}");
        let content = |batch: &RecordBatch| (batch.header().base_offset, batch.record_bytes());
        let is_served = |batch: &&RecordBatch| {
            batch.header().record_count > 0 && batch.header().next_offset() > log.log_start()
        };
        let is_kept = |batch: &&RecordBatch| {
            let last = batch.header().last_offset();
            !loss.lost.iter().any(|lost| lost.contains(&last))
        };
        let original = self.batches.iter().map(|stored| &stored.batch);
        let expected: Vec<_> = original
            .filter(is_served)
            .filter(is_kept)
            .map(content)
            .collect();
        let served = batches(&log.reader(), 1 << 20).unwrap();
        let served = served.iter().filter(is_served);
        // A marker may take a lost offset.
        let served = served.filter(|it| is_kept(it) || !it.header().attributes.is_control());
        assert_eq!(
            served.map(content).collect::<Vec<_>>(),
            expected,
            "{case}: {loss}"
        );
    }
}

fn overwrite(disk: &SimDisk, file: &Path, position: u64, bytes: &[u8]) {
    let file = disk.open(file, OpenMode::Existing).unwrap();
    file.write_all_at(position, bytes).unwrap();
    file.sync_data().unwrap();
}

fn remove_files(disk: &SimDisk, suffix: &str) {
    for (name, ..) in disk.files(Path::new(DIR), suffix) {
        disk.remove_file(&Path::new(DIR).join(name)).unwrap();
    }
}

/// Returns the offsets that a `read_committed` consumer receives.
fn committed(log: &Log) -> BTreeSet<i64> {
    let reader = log.reader();
    let aborted = reader
        .aborted_transactions(Offset::ZERO, log.log_end())
        .unwrap();
    let mut offsets = BTreeSet::new();
    for batch in batches(&reader, 1 << 20).unwrap() {
        let header = batch.header();
        let is_aborted = aborted.iter().any(|it| {
            header
                .producer
                .is_some_and(|producer| producer.id == it.producer)
                && (it.first..it.last).contains(&header.base_offset)
        });
        if !is_aborted && !header.attributes.is_control() {
            offsets.extend(batch.records().unwrap().map(|it| it.unwrap().offset.0));
        }
    }
    offsets
}

fn salvage_with(disk: &SimDisk, params: SalvageParams) -> (Log, LossReport) {
    let dir = log_dir(disk);
    let marker = Path::new(DIR).join("accept-data-loss");
    disk.open(&marker, OpenMode::OrCreate).unwrap();
    let loss = salvage_log(&dir, &partition(), params).unwrap();
    dir.accept_loss(topic_id(), &partition()).unwrap();
    let (log, report) = open_log(&dir, "t-0", topic_id(), Rig::new().config).unwrap();
    assert_eq!((report.torn_tail, log.lost_from()), (None, None));
    (log, loss)
}

fn salvage(disk: &SimDisk) -> (Log, LossReport) {
    salvage_with(disk, params())
}

fn offsets(ranges: &[(i64, i64)]) -> Vec<Range<Offset>> {
    ranges.iter().map(|it| Offset(it.0)..Offset(it.1)).collect()
}

/// Twelve batches of two records, in three epochs.
fn plain_log(segment_bytes: u64) -> Original {
    Original::new(segment_bytes, |log| {
        for number in 0..12_u8 {
            let epoch = LeaderEpoch(i32::from(number / 5));
            log.assign_epoch(epoch, log.log_end()).unwrap();
            // Each batch has 256 bytes, so that a flipped length can point to a later batch.
            let batch = batch_of(&[&[number; 88], &[number; 89]]);
            log.append_as_leader(vec![batch], epoch, NOW).unwrap();
        }
    })
}

/// Returns the base offsets of the batches that inspection shows, and its worst finding.
fn dump(disk: &SimDisk) -> (Vec<Offset>, Option<Severity>) {
    let mut shown = Vec::new();
    let mut on_event = |event: &InspectEvent<'_>| {
        if let InspectEvent::Batch { header, .. } = event {
            shown.push(header.base_offset);
        }
        ControlFlow::Continue(())
    };
    let checkpointed = Checkpointed {
        clean_shutdown: true,
        ..Checkpointed::default()
    };
    let disk = ReadOnlyDisk::wrap(Arc::new(disk.clone()));
    let summary = inspect_partition(&disk, Path::new(DIR), &checkpointed, &mut on_event);
    (shown, summary.unwrap().worst)
}

#[test]
fn flipped_bit_costs_at_most_its_batch() {
    let original = plain_log(1024);
    // The first and last batches of the log, of a segment and of an epoch.
    for index in [0, 3, 4, 5, 9, 11] {
        for bit in 0..70 * 8 {
            let (disk, case) = (original.flipped(index, bit), format!("{index}, bit {bit}"));
            let (shown, _) = dump(&disk);
            for (other, stored) in original.batches.iter().enumerate() {
                assert!(
                    other == index || shown.contains(&stored.offsets().start),
                    "{case}"
                );
            }
            let (log, loss) = salvage(&disk);
            let is_epoch = (12..16).contains(&(bit / 8));
            let lost = (!is_epoch).then(|| original.batches[index].offsets());
            assert_eq!(loss.lost, Vec::from_iter(lost), "{case}");
            original.assert_kept(&log, &loss, &case);
            assert!(log.latest_epoch() <= Some(params().leader_epoch), "{case}");
        }
    }
}

#[test]
fn several_holes_are_reported_and_a_follower_continues_from_any_batch() {
    let original = plain_log(ONE_SEGMENT);
    let disk = original.flipped(1, 700);
    original.erase(&disk, 3..7);
    original.erase(&disk, 10..12);
    let (log, loss) = salvage(&disk);
    assert_eq!(loss.lost, offsets(&[(2, 4), (6, 14), (20, 24)]));
    original.assert_kept(&log, &loss, "");
    let starts = log.epochs().entries().iter().map(|entry| entry.start.0);
    assert_eq!(starts.collect::<Vec<_>>(), [0, 10, 20]);
    for copied in 0..original.batches.len() {
        let rig = Rig::new();
        let (mut follower, _) = rig.open(0, false).unwrap();
        for stored in &original.batches[..copied] {
            follower
                .append_as_follower(stored.batch.bytes().clone(), NOW)
                .unwrap();
        }
        let rest = log.reader().read(follower.log_end(), original.end, 1 << 20);
        follower.append_as_follower(rest.unwrap(), NOW).unwrap();
        assert_eq!(follower.log_end(), original.end);
    }
    drop(log);
    let set_aside = log_dir(&disk).set_aside_dirs().unwrap();
    assert_eq!(set_aside[0].loss, Some(loss));
    assert_eq!(disk.files(&set_aside[0].path, ".log").len(), 3);
    assert_eq!(dump(&disk).1, Some(Severity::Note));
}

#[test]
fn missing_segments_and_a_missing_end_keep_their_offsets() {
    let original = plain_log(1024);
    for (suffix, lost) in [
        ("00.log", (0, 8)),
        ("08.log", (8, 16)),
        ("16.log", (16, 24)),
        ("", (0, 24)),
    ] {
        let disk = original.copy();
        remove_files(&disk, suffix);
        let (log, loss) = salvage(&disk);
        assert_eq!(loss.lost, offsets(&[lost]), "{suffix}");
        original.assert_kept(&log, &loss, suffix);
    }
    for (bytes, first_lost) in [(0, 16), (260, 18), (512, 20), (1000, 22)] {
        let disk = original.copy();
        let last = disk.open(&original.batches[11].file, OpenMode::Existing);
        last.unwrap().truncate(bytes).unwrap();
        let (log, loss) = salvage(&disk);
        assert_eq!(loss.lost, offsets(&[(first_lost, 24)]));
        original.assert_kept(&log, &loss, "truncated");
    }
}

#[test]
fn damaged_last_batch_keeps_its_offsets_without_any_checkpoint() {
    let original = plain_log(ONE_SEGMENT);
    for bit in [3, 70, 26 * 8, 700] {
        let disk = original.flipped(11, bit);
        remove_files(&disk, ".snapshot");
        for name in ["recovery-point-offset-checkpoint", "flushed-ends"] {
            disk.remove_file(&Path::new(ROOT).join("logs").join(name))
                .unwrap();
        }
        assert!(salvage(&disk).0.log_end() >= original.end, "bit {bit}");
    }
}

/// Patches the log from a copy that has the original batches below `copy_end`, and returns two at a time.
fn patch(disk: &SimDisk, original: &Original, copy_end: i64, params: SalvageParams) {
    let mut patch = Patch::begin(&log_dir(disk), &partition(), params).unwrap();
    while let Some(from) = patch.next_offset() {
        let is_next = |it: &&Stored| it.offsets().end > from && it.offsets().end.0 <= copy_end;
        let batches = original.batches.iter().filter(is_next).take(2);
        let bytes: Vec<u8> = batches.flat_map(|it| it.batch.bytes().to_vec()).collect();
        match bytes.is_empty() {
            true => patch.skip_hole(Offset(copy_end)),
            false => patch.add(bytes.into()).unwrap(),
        }
    }
    patch.apply().unwrap();
}

#[test]
fn patch_fills_the_holes_as_far_as_the_copy_reaches() {
    let original = plain_log(1024);
    for (copy_end, lost) in [
        (24, &[][..]),
        (20, &[(20, 24)]),
        (6, &[(16, 24)]),
        (4, &[(4, 6), (16, 24)]),
    ] {
        let disk = original.flipped(2, 700);
        remove_files(&disk, "16.log");
        patch(&disk, &original, copy_end, params());
        let (log, loss) = salvage(&disk);
        assert_eq!(loss.lost, offsets(lost), "{copy_end}");
        original.assert_kept(&log, &loss, &copy_end.to_string());
    }
}

#[test]
fn patch_repairs_any_batch_and_any_part_of_a_longer_hole() {
    let original = plain_log(1024);
    for index in 0..original.batches.len() - 1 {
        for is_partial in [false, true] {
            let disk = original.flipped(index, 700);
            original.erase(&disk, index + 1..index + 2);
            let second = original.batches[index + 1].offsets();
            let copy_end = if is_partial { second.start } else { second.end };
            patch(&disk, &original, copy_end.0, params());
            let (log, loss) = salvage(&disk);
            let case = format!("batch {index}, partial: {is_partial}");
            assert_eq!(
                loss.lost,
                Vec::from_iter(is_partial.then_some(second)),
                "{case}"
            );
            original.assert_kept(&log, &loss, &case);
        }
    }
}

#[test]
fn patch_returns_no_record_whose_tombstone_may_have_been_purged() {
    let original = Original::new(ONE_SEGMENT, |log| {
        Rig::new().fill(log, 6, 100);
        log.raise_purged_end(log.log_end().plus(-3)).unwrap();
    });
    let last = original.batches.len() - 1;
    let disk = original.flipped(1, 700);
    original.erase(&disk, last..last + 1);
    let params = SalvageParams {
        is_compacted: true,
        ..params()
    };
    patch(&disk, &original, original.end.0, params);
    let (_, loss) = salvage_with(&disk, params);
    assert_eq!(loss.lost, [original.batches[1].offsets()]);
}

#[test]
fn only_a_salvaged_log_and_one_that_ends_before_the_loss_adopt_it() {
    let original = plain_log(1024);
    let (salvaged, loss) = salvage(&original.flipped(2, 700));
    assert!(salvaged.adopt_losses(&loss.lost).unwrap());

    let disk = original.copy();
    let (mut intact, _) = salvage(&disk);
    assert!(!intact.adopt_losses(&loss.lost).unwrap());
    intact.truncate_to(loss.lost[0].start).unwrap();
    assert!(intact.adopt_losses(&loss.lost).unwrap());
    Rig::new().fill(&mut intact, 2, 100);
    assert!(intact.adopt_losses(&loss.lost).unwrap());
}

#[test]
fn unreadable_page_costs_only_its_batches() {
    let original = Original::new(ONE_SEGMENT, |log| Rig::new().fill(log, 20, 954));
    let disk = original.copy();
    disk.make_page_unreadable(&original.batches[0].file, 2);
    assert_eq!(dump(&disk).0.len(), 16);
    let (log, loss) = salvage(&disk);
    assert_eq!(loss.lost, offsets(&[(8, 12)]));
    original.assert_kept(&log, &loss, "");
}

#[test]
fn batch_inside_a_damaged_record_is_not_served() {
    let original = Original::new(ONE_SEGMENT, |log| {
        let inner = batch_of(&[b"inner"]).stamped(Offset(1), LeaderEpoch(0));
        for value in [b"first", &inner.bytes()[..], b"third"] {
            append(log, vec![batch_of(&[value])]).unwrap();
        }
    });
    for bit in (8 * 8..12 * 8).chain(16 * 8..61 * 8) {
        let (log, loss) = salvage(&original.flipped(1, bit));
        assert_eq!(loss.lost, offsets(&[(1, 2)]), "bit {bit}");
        original.assert_kept(&log, &loss, "");
    }
}

#[test]
fn damage_before_the_log_start_loses_nothing() {
    let original = Original::new(ONE_SEGMENT, |log| {
        Rig::new().fill(log, 6, 30);
        log.advance_log_start(Offset(3));
    });
    let (log, loss) = salvage(&original.flipped(1, 600));
    assert!(loss.is_empty(), "{loss}");
    assert_eq!(log.log_start(), Offset(3));
    original.assert_kept(&log, &loss, "");
}

#[test]
fn gaps_of_a_compacted_log_are_no_loss() {
    let original = Original::new(1024, |log| {
        log.allow_gaps().unwrap();
        let keys: Vec<_> = (0..60)
            .map(|n| format!("k{}", if n % 3 == 0 { n } else { 1 }))
            .collect();
        crate::cleaner::append(log, &keys.iter().map(String::as_str).collect::<Vec<_>>());
        CleanerPass::default().run(log).unwrap().unwrap();
    });
    assert!(original.batches.len() < 40);
    for index in 0..original.batches.len() {
        for bit in [4 * 8, 6 * 8, 11 * 8, 26 * 8, 40 * 8] {
            let (log, loss) = salvage(&original.flipped(index, bit));
            original.assert_kept(&log, &loss, "");
            let is_lost = |it: &&Stored| {
                loss.lost
                    .iter()
                    .any(|lost| lost.contains(&it.offsets().start))
            };
            assert_eq!(
                original.batches.iter().filter(is_lost).count(),
                1,
                "{index}, bit {bit}"
            );
        }
    }
}

/// Writes batches of one offset. A digit is a record of that producer's transaction, and `c` or `a` after
/// it makes it the marker.
fn transactional_log(script: &str) -> Original {
    Original::new(ONE_SEGMENT, |log| {
        let mut sequences = [0; 10];
        for step in script.split(' ') {
            let producer: usize = step[..1].parse().unwrap();
            let end = match &step[1..] {
                "c" => TransactionEnd::Commit,
                "a" => TransactionEnd::Abort,
                _ => {
                    let batch = sequenced_batch(producer as i64, 0, sequences[producer], 1, true);
                    sequences[producer] += 1;
                    append(log, vec![batch]).unwrap();
                    continue;
                }
            };
            let marker = end_marker((producer as i64, 0), end);
            log.append_as_coordinator(vec![marker], LeaderEpoch(0), NOW)
                .unwrap();
        }
    })
}

const INTERLEAVED: &str = "1 2 1 3 1a 2 1 2c 3a 1c 2 3 1 2a 3c 1c 2 1 2c 1a";

/// Checks the promises that hold even if the outcomes of transactions are lost.
fn assert_isolated(original: &Original, mut log: Log, loss: &LossReport, case: &str) {
    let served = committed(&log);
    assert!(served.is_subset(&original.committed), "{case}: {served:?}");
    for hidden in original.committed.difference(&served) {
        let mut reported = loss.lost.iter().chain(&loss.aborted);
        assert!(
            reported.any(|it| it.contains(&Offset(*hidden))),
            "{case}: {hidden}, {loss}"
        );
    }
    log.on_high_watermark(original.end);
    assert_eq!(log.first_unstable_offset(), None, "{case}");
}

#[test]
fn flipped_bit_changes_no_outcome_of_a_transaction() {
    let original = transactional_log(INTERLEAVED);
    for (index, stored) in original.batches.iter().enumerate() {
        for bit in (0..stored.batch.bytes().len() as u64 * 8)
            .step_by(11)
            .chain([22 * 8 + 5])
        {
            let (disk, case) = (original.flipped(index, bit), format!("{index}, bit {bit}"));
            let (log, loss) = salvage(&disk);
            assert!(loss.aborted.is_empty(), "{case}: {loss}");
            assert!(
                loss.is_empty() || !stored.batch.header().attributes.is_control(),
                "{case}"
            );
            assert_isolated(&original, log, &loss, &case);
        }
    }
}

#[test]
fn lost_marker_reveals_no_aborted_record_and_leaves_no_transaction_open() {
    let original = transactional_log(INTERLEAVED);
    let count = original.batches.len();
    let derived_files: [&[&str]; 5] = [
        &[],
        &[".txnindex"],
        &[".txnindex", "-checksums"],
        &[".snapshot"],
        &[".txnindex", "-checksums", ".snapshot"],
    ];
    for removed in derived_files {
        for (first, length) in (0..count).flat_map(|first| [1, 2, 5].map(|length| (first, length)))
        {
            for second in [None, Some(first + length + 2).filter(|it| *it < count)] {
                let disk = original.copy();
                original.erase(&disk, first..count.min(first + length));
                second.inspect(|index| original.erase(&disk, *index..index + 1));
                removed
                    .iter()
                    .for_each(|suffix| remove_files(&disk, suffix));
                let (log, loss) = salvage(&disk);
                let case = format!("{first}+{length} and {second:?} without {removed:?}");
                let is_outcome_known = removed.is_empty() && second.is_none();
                assert!(
                    !is_outcome_known || loss.aborted.is_empty(),
                    "{case}: {loss}"
                );
                assert_isolated(&original, log, &loss, &case);
            }
        }
    }
}

#[test]
fn transactions_with_intact_markers_survive_several_holes() {
    let original = transactional_log("1 2 3 3 3 1c 2c 3c");
    let disk = original.copy();
    original.erase(&disk, 2..3);
    original.erase(&disk, 4..5);
    let (log, loss) = salvage(&disk);
    assert_eq!(committed(&log), BTreeSet::from([0, 1, 3]), "{loss}");
}

#[test]
fn transaction_continues_if_sequence_numbers_account_for_the_hole() {
    let original = transactional_log("1 1 1 1 1c");
    let disk = original.copy();
    original.erase(&disk, 1..3);
    remove_files(&disk, ".snapshot");
    assert_eq!(committed(&salvage(&disk).0), BTreeSet::from([0, 3]));
}

#[test]
fn producer_continues_after_its_last_batch_is_lost() {
    let original = Original::new(ONE_SEGMENT, |log| {
        for sequence in [0, 3] {
            append(log, vec![sequenced_batch(7, 0, sequence, 3, false)]).unwrap();
        }
    });
    let (mut log, _) = salvage(&original.flipped(1, 600));
    let appended = append(&mut log, vec![sequenced_batch(7, 0, 6, 1, false)]);
    assert_eq!(appended.unwrap(), [(6, 6, false)]);
}

#[test]
fn interrupted_salvage_is_completed_and_reported() {
    let original = plain_log(1024);
    let damaged = original.flipped(1, 700);
    original.erase(&damaged, 5..7);
    remove_files(&damaged, "16.log");
    let damaged = damaged.after_cut(false, |_| false);
    let expected = offsets(&[(2, 4), (10, 14), (16, 24)]);
    for (call, fault) in
        (1..).flat_map(|call| [Fault::Killed, Fault::Short(28)].map(|it| (call, it)))
    {
        let disk = damaged.after_cut(false, |_| false);
        let dir = log_dir(&disk);
        disk.fail_at(disk.calls() + call, fault);
        drop(salvage_log(&dir, &partition(), params()));
        if disk.failed_call().is_none() {
            assert!(call > 50);
            break;
        }
        for (loses_names, loses_bytes) in [(false, false), (false, true), (true, true)] {
            let disk = disk.after_cut(loses_names, |_| loses_bytes);
            let (log, _) = salvage(&disk);
            let loss = LossReport {
                lost: expected.clone(),
                ..LossReport::default()
            };
            original.assert_kept(&log, &loss, &format!("call {call}"));
            drop(log);
            let reports = log_dir(&disk).set_aside_dirs().unwrap();
            assert!(
                reports.iter().any(|it| it.loss.as_ref() == Some(&loss)),
                "call {call}"
            );
        }
    }
}

#[test]
fn set_aside_log_calls_a_batch_committed_only_with_its_marker() {
    use BatchOutcome::{Aborted, Committed, Undecided};
    let original = transactional_log("1 1a 1 1a 1 1c 2");
    let disk = original.copy();
    original.erase(&disk, 3..4);
    let mut log = SetAsideLog::open(Arc::new(disk), Path::new(DIR)).unwrap();
    let read = log.read().unwrap().into_iter();
    let outcomes: Vec<_> = read
        .map(|(batch, it)| (batch.header().base_offset.0, it))
        .collect();
    assert_eq!(
        outcomes,
        [(0, Aborted), (2, Undecided), (4, Committed), (6, Undecided)]
    );
    assert_eq!((log.damaged_bytes(), log.read().unwrap().len()), (78, 0));
}
