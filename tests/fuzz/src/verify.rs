//! Opens a corrupted log directory and verifies everything that can be read from it.

use trimaran_commit_log::{Log, LogDir, LogReader};
use trimaran_records::split;
use trimaran_types::Offset;

use crate::directory::{
    ABORTED, Directory, LOG_START, MARKER, RECORDS, SYNCED_END, TRANSACTION, is_written, open_dir,
    open_log, partition, timestamp,
};
use crate::memory_disk::MemoryDisk;

/// The guarantees that the log must meet, whatever the corrupted file contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Guarantee {
    /// The log may fail to open, but any record that it returns must be one that was written.
    NoCorruptRecords,
    /// Every record must be readable by offset and by timestamp.
    Records,
    /// Every record must be readable, and the aborted transactions must be correct.
    Transactions,
}

impl Directory {
    /// Opens the directory and checks that all readable records match those written. The last batch
    /// of an uncleanly closed log may have a different offset. Returns the number of bytes by which
    /// the disk grew.
    ///
    /// # Panics
    /// Panics if a record does not match, or if data required by `guarantee` is missing.
    pub fn verify_log(self, guarantee: Guarantee) -> usize {
        let recorded_end = if self.is_end_recorded {
            Offset(i64::MAX)
        } else {
            SYNCED_END
        };
        let before = self.tree.bytes();
        let disk = MemoryDisk::from_tree(self.tree);
        if let Some((dir, log)) =
            open_dir(&disk).and_then(|dir| open_log(&dir).map(|log| (dir, log)))
        {
            check_checkpoints(&dir, &log);
            read_log(&log, recorded_end, guarantee);
        } else {
            assert_eq!(
                guarantee,
                Guarantee::NoCorruptRecords,
                "the log failed to open"
            );
        }
        disk.tree().bytes().saturating_sub(before)
    }
}

/// Checks that no checkpointed offset is beyond the log end offset.
fn check_checkpoints(dir: &LogDir, log: &Log) {
    let partition = partition();
    let context = dir.context();
    let ends = [
        context.cleaner_offsets.get(&partition),
        context.log_starts.get(&partition),
    ];
    for end in ends.into_iter().flatten() {
        assert!(
            end <= log.log_end(),
            "checkpointed offset {end} is beyond the log end offset {}",
            log.log_end()
        );
    }
}

fn read_log(log: &Log, recorded_end: Offset, guarantee: Guarantee) {
    let requires_all_records = guarantee != Guarantee::NoCorruptRecords;
    let reader = log.reader();
    let mut from = reader.log_start();
    let mut count = 0;
    while from < log.log_end() {
        let Ok(bytes) = reader.read(from, Offset(i64::MAX), 1000) else {
            assert!(!requires_all_records, "read failed at offset {from}");
            from = from.next();
            continue;
        };
        if bytes.is_empty() {
            break;
        }
        for batch in split(bytes) {
            let batch = batch.expect("reads return only valid batches");
            let end = batch.header().next_offset();
            let is_control = batch.header().attributes.is_control();
            for record in batch.records().expect("the batch is uncompressed") {
                let record = record.expect("the record is valid");
                let matches_offset = |written: i64| is_written(&record, is_control, written);
                let offset = record.offset.0;
                // If the log end was not recorded, no following batch confirms the last batch's
                // offset, so that batch may hold records that were written at later offsets.
                let may_be_later = end == log.log_end() && end >= recorded_end;
                let is_later = || (offset..RECORDS).any(matches_offset);
                assert!(
                    matches_offset(offset) || (may_be_later && is_later()),
                    "unexpected record at offset {offset}"
                );
                count += 1;
            }
            from = end;
        }
    }
    assert!(
        !requires_all_records || count == RECORDS - LOG_START.0,
        "read {count} records"
    );
    check_lookups(&reader, log.log_end(), guarantee);
}

fn check_lookups(reader: &LogReader, end: Offset, guarantee: Guarantee) {
    let requires_all_records = guarantee != Guarantee::NoCorruptRecords;
    for offset in (LOG_START.0..RECORDS).step_by(11) {
        let actual = reader.offset_for_timestamp(timestamp(offset), end);
        let expected = Some((timestamp(offset), Offset(offset)));
        assert!(!requires_all_records || actual.is_ok_and(|actual| actual == expected));
    }
    let latest = Offset(RECORDS - 1);
    let actual = reader.offset_of_max_timestamp(end);
    assert!(
        !requires_all_records || actual.is_ok_and(|it| it == Some((timestamp(latest.0), latest)))
    );
    let actual = reader.aborted_transactions(LOG_START, end);
    if guarantee == Guarantee::Transactions {
        let actual = actual.expect("the transaction index is intact");
        let [aborted] = actual[..] else {
            panic!("expected one aborted transaction, got {actual:?}");
        };
        let fields = (aborted.producer, aborted.first, aborted.last);
        assert_eq!(fields, (ABORTED, TRANSACTION, MARKER));
    }
}
