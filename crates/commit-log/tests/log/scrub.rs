//! Checks that scrubbing reads every finished segment and detects corruption in it.

use std::fs;
use std::os::unix::fs::FileExt;

use trimaran_commit_log::{Damage, LogReader, ReadError};
use trimaran_types::Offset;

use crate::rig::Rig;

/// Runs one scrub pass. Returns the numbers of verified bytes and segments.
pub(crate) fn scrub_pass(reader: &LogReader, bytes_max: usize) -> Result<(u64, usize), ReadError> {
    let (mut bytes, mut segments) = (0, 0);
    let mut position = reader.scrub_cursor(reader.log_start());
    while let Some(at) = position {
        let step = reader.scrub(at, bytes_max)?;
        assert_ne!(step.next, Some(at), "a scrub step made no progress");
        bytes += step.bytes;
        segments += usize::from(step.is_end_of_segment);
        position = step.next;
    }
    Ok((bytes, segments))
}

fn sealed_bytes(rig: &Rig) -> u64 {
    let mut files = rig.segments();
    files.pop_last();
    let bytes = |path| fs::metadata(path).unwrap().len();
    files.values().map(bytes).sum()
}

#[test]
fn a_pass_reads_every_byte_of_the_finished_segments() {
    let (rig, log) = Rig::filled(60, 200);
    let finished = rig.segments().len() - 1;
    assert!(finished >= 3);
    let reader = log.reader();
    assert_eq!(reader.sealed_bytes(), sealed_bytes(&rig));
    for bytes_max in [1, 700, 1 << 20] {
        let result = scrub_pass(&reader, bytes_max).unwrap();
        assert_eq!(result, (sealed_bytes(&rig), finished));
    }
    // A scrub that starts inside a segment covers that whole segment.
    let segments = reader.sealed_segments();
    let last = segments.last().unwrap();
    let position = reader.scrub_cursor(last.base.next()).unwrap();
    assert_eq!(position.base(), last.base);
    let step = reader.scrub(position, 1 << 20).unwrap();
    assert_eq!((step.bytes, step.next), (last.bytes, None));
}

#[test]
fn a_log_of_one_segment_has_nothing_to_scrub() {
    let rig = Rig::new();
    let mut log = rig.fresh();
    assert_eq!(scrub_pass(&log.reader(), 1 << 20).unwrap(), (0, 0));
    rig.fill(&mut log, 2, 10);
    assert_eq!(scrub_pass(&log.reader(), 1 << 20).unwrap(), (0, 0));
    assert_eq!(log.reader().sealed_bytes(), 0);
}

#[test]
fn records_below_the_log_start_are_not_scrubbed() {
    let (rig, mut log) = Rig::filled(60, 200);
    let reader = log.reader();
    let second = *rig.segments().keys().nth(1).unwrap();
    // Move the log start offset into the middle of the second segment.
    log.advance_log_start(Offset(second + 3));
    let before = scrub_pass(&reader, 500).unwrap();
    assert!(before.0 < sealed_bytes(&rig) && before.1 > 0);
    let paths: Vec<_> = rig.segments().into_values().take(2).collect();
    for path in &paths {
        let file = fs::OpenOptions::new().write(true).open(path).unwrap();
        file.write_all_at(&[0xff; 4], 70).unwrap();
    }
    assert_eq!(scrub_pass(&reader, 500).unwrap(), before);
}

#[test]
fn base_offset_in_a_compacted_log_is_checked_against_the_next_batch() {
    let rig = crate::cleaner::rig();
    let mut log = rig.fresh();
    crate::cleaner::append(&mut log, &["a", "b", "c", "d", "e"].repeat(30));
    let reader = log.reader();
    scrub_pass(&reader, 100).unwrap();
    // Flip a bit that moves a batch's base offset past its neighbours. An indexed read would see
    // only a gap.
    let path = rig.segments().into_values().next().unwrap();
    let original = fs::read(&path).unwrap();
    let file = fs::OpenOptions::new().write(true).open(&path).unwrap();
    file.write_all_at(&[original[7] ^ 2], 7).unwrap();
    for bytes_max in [1, 200, 1 << 20] {
        match scrub_pass(&reader, bytes_max) {
            Err(ReadError::Corrupt { cause, .. }) => {
                assert!(matches!(cause, Damage::NotContiguous { .. }), "{cause:?}");
            }
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn truncated_or_emptied_segment_is_reported_as_corrupt() {
    let (rig, log) = Rig::filled(60, 200);
    let reader = log.reader();
    let path = rig.segments().into_values().nth(1).unwrap();
    let bytes = fs::metadata(&path).unwrap().len();
    let file = fs::OpenOptions::new().write(true).open(&path).unwrap();
    for length in [bytes - 1, bytes / 2, 0] {
        file.set_len(length).unwrap();
        let result = scrub_pass(&reader, 1 << 20);
        assert!(
            matches!(result, Err(ReadError::Corrupt { .. })),
            "{result:?}"
        );
    }
}

#[test]
fn missing_segment_is_reported_as_an_io_error() {
    let (rig, log) = Rig::filled(60, 200);
    fs::remove_file(rig.segments().into_values().nth(1).unwrap()).unwrap();
    let result = scrub_pass(&log.reader(), 1 << 20);
    let is_not_found = matches!(&result, Err(ReadError::Io { source, .. })
        if source.kind() == std::io::ErrorKind::NotFound);
    assert!(is_not_found, "{result:?}");
}
