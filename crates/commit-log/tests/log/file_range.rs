//! Checks which batches may be sent without being copied, and that they equal what a read returns.

use std::fs::File;
use std::io::{self, Read as _, Seek as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::FileExt as _;

use trimaran_commit_log::{FileRange, Log, LogReader};
use trimaran_types::Offset;

use crate::rig::{Rig, flush, read_all};

const MIB: usize = 1024 * 1024;
const END: Offset = Offset(i64::MAX);

/// Returns a log of 1,000 batches of about 5 KB, in three segments.
fn filled() -> (Rig, Log) {
    let mut rig = Rig::new();
    rig.config.segment_bytes = 2 * 1024 * 1024;
    rig.config.index_interval_bytes = 12_000;
    let mut log = rig.fresh();
    rig.fill(&mut log, 1_000, 5_000);
    flush(&mut log);
    (rig, log)
}

/// Reads the whole log and locates a range. The kernel may evict a page in between, so it retries.
fn verify_and_locate(reader: &LogReader, from: i64, before: Offset, bytes_max: usize) -> FileRange {
    let located = (0..10).find_map(|_| {
        read_all(reader, MIB);
        reader.locate_verified(Offset(from), before, bytes_max)
    });
    located.unwrap()
}

fn sent(range: &mut FileRange) -> io::Result<Vec<u8>> {
    let (mut target, mut bytes) = (tempfile::tempfile()?, Vec::new());
    range.send_to(target.as_fd())?;
    target.rewind()?;
    target.read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[test]
fn range_holds_whole_batches_within_the_limits_of_a_read() {
    let (rig, log) = filled();
    let reader = log.reader();
    let second_segment = *rig.segments().keys().nth(1).unwrap();
    for (from, before, bytes_max, ends) in [
        // 206 batches fit, and the index has an entry for every third.
        (0, END, MIB, 204..=206),
        (17, Offset(100), MIB, 100..=100),
        (300, END, MIB, second_segment..=second_segment),
        (850, END, 300 * 1024, 908..=910),
        (900, END, MIB, 1_000..=1_000),
    ] {
        let mut range = verify_and_locate(&reader, from, before, bytes_max);
        let offsets = range.offsets();
        assert!(
            offsets.start.0 == from && ends.contains(&offsets.end.0),
            "{from}: {offsets:?}"
        );
        let expected = reader.read(offsets.start, offsets.end, bytes_max).unwrap();
        assert_eq!(range.bytes(), expected.len());
        assert!(sent(&mut range).unwrap() == expected, "from {from}");
    }
}

#[test]
fn unverified_batches_are_not_located() {
    let (rig, log) = filled();
    let reader = log.reader();
    assert!(reader.locate_verified(Offset(0), END, MIB).is_none());
    let batch_bytes = reader.read(Offset(0), END, 1).unwrap().len() as u64;
    let segment = File::options()
        .write(true)
        .open(&rig.segments()[&0])
        .unwrap();
    segment
        .write_all_at(&[0xff], 100 * batch_bytes + 500)
        .unwrap();
    let located = (0..10).find_map(|_| {
        reader.read(Offset(0), END, MIB).unwrap();
        reader.locate_verified(Offset(0), END, MIB)
    });
    assert_eq!(located.unwrap().offsets(), Offset(0)..Offset(100));
    for from in [100, 101] {
        assert!(reader.locate_verified(Offset(from), END, MIB).is_none());
    }
}

#[test]
fn failed_read_discards_the_verification_of_the_whole_log() {
    let (rig, log) = filled();
    let reader = log.reader();
    verify_and_locate(&reader, 900, END, MIB);
    let segment = File::options()
        .write(true)
        .open(&rig.segments()[&0])
        .unwrap();
    segment.write_all_at(&[0xff], 500).unwrap();
    assert!(reader.read(Offset(0), END, MIB).unwrap_err().is_damage());
    assert!(reader.locate_verified(Offset(900), END, MIB).is_none());
}

#[test]
fn truncation_invalidates_located_and_verified_batches() {
    let (rig, mut log) = filled();
    let reader = log.reader();
    let mut range = verify_and_locate(&reader, 0, END, MIB);
    log.truncate_to(Offset(100)).unwrap();
    rig.fill(&mut log, 200, 5_000);
    assert!(
        sent(&mut range)
            .unwrap_err()
            .to_string()
            .contains("the log changed")
    );
    assert!(reader.locate_verified(Offset(0), END, MIB).is_none());
}
