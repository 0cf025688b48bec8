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
pub enum Owes {
    /// The log may fail to open, but any record that it returns must be one that was written.
    NothingElse,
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
    /// Panics if a record does not match, or if data required by `owes` is missing.
    pub fn read_everything(self, owes: Owes) -> usize {
        let noted_end = if self.end_is_noted {
            Offset(i64::MAX)
        } else {
            SYNCED_END
        };
        let before = self.tree.bytes();
        let disk = MemoryDisk::holding(self.tree);
        if let Some((dir, log)) =
            open_dir(&disk).and_then(|dir| open_log(&dir).map(|log| (dir, log)))
        {
            check_notes(&dir, &log);
            read_log(&log, noted_end, owes);
        } else {
            assert_eq!(owes, Owes::NothingElse, "does not open");
        }
        disk.tree().bytes().saturating_sub(before)
    }
}

/// Checks that no checkpointed offset is beyond the log end offset.
fn check_notes(dir: &LogDir, log: &Log) {
    let partition = partition();
    let context = dir.context();
    let ends = [
        context.cleaner_offsets.get(&partition),
        context.log_starts.get(&partition),
    ];
    for end in ends.into_iter().flatten() {
        assert!(end <= log.log_end(), "{end} is noted of {}", log.log_end());
    }
}

fn read_log(log: &Log, noted_end: Offset, owes: Owes) {
    let all = owes != Owes::NothingElse;
    let reader = log.reader();
    let mut from = reader.log_start();
    let mut count = 0;
    while from < log.log_end() {
        let Ok(bytes) = reader.read(from, Offset(i64::MAX), 1000) else {
            assert!(!all, "cannot be read at {from}");
            from = from.next();
            continue;
        };
        if bytes.is_empty() {
            break;
        }
        for batch in split(bytes) {
            let batch = batch.expect("only good batches are served");
            let end = batch.header().next_offset();
            let is_control = batch.header().attributes.is_control();
            for record in batch.records().expect("not compressed") {
                let record = record.expect("a good record");
                let is = |written: i64| is_written(&record, is_control, written);
                let offset = record.offset.0;
                // If the log end was not recorded, no following batch confirms the last batch's
                // offset, so it may hold a later record.
                let may_be_later = end == log.log_end() && end >= noted_end;
                let is_later = || (offset..RECORDS).any(is);
                assert!(
                    is(offset) || (may_be_later && is_later()),
                    "offset {offset}"
                );
                count += 1;
            }
            from = end;
        }
    }
    assert!(!all || count == RECORDS - LOG_START.0, "{count} records");
    look_up(&reader, log.log_end(), owes);
}

fn look_up(reader: &LogReader, end: Offset, owes: Owes) {
    let all = owes != Owes::NothingElse;
    for offset in (LOG_START.0..RECORDS).step_by(11) {
        let found = reader.offset_for_timestamp(timestamp(offset), end);
        let right = Some((timestamp(offset), Offset(offset)));
        assert!(!all || found.is_ok_and(|found| found == right));
    }
    let latest = Offset(RECORDS - 1);
    let found = reader.offset_of_max_timestamp(end);
    assert!(!all || found.is_ok_and(|it| it == Some((timestamp(latest.0), latest))));
    let found = reader.aborted_transactions(LOG_START, end);
    if owes == Owes::Transactions {
        let found = found.expect("its index is as it was written");
        let [aborted] = found[..] else {
            panic!("{found:?}");
        };
        let known = (aborted.producer, aborted.first, aborted.last);
        assert_eq!(known, (ABORTED, TRANSACTION, MARKER));
    }
}
