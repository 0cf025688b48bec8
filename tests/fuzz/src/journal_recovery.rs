//! Recovers a directory with an arbitrary journal, and compares the result with an independent
//! implementation.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use trimaran_commit_log::{Flusher, JournalLimits, Log, OpenMode, ReadThroughJournal};
use trimaran_records::{BatchBuilder, TimestampType, split};
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use crate::directory::{Directory, log_dir, logs_dir, open_dir, open_log, partition};
use crate::journal::{ExpectedRecovery, HALVES};
use crate::memory_disk::{MemoryDisk, Tree};

/// Journal limits with 16 blocks per file.
const LIMITS: JournalLimits = JournalLimits {
    half_bytes: 64 * 1024,
    flush_bytes_limit: 16 * 1024,
    journalled_bytes_max: 128 * 1024,
    chunk_bytes: 64 * 1024,
    buffered_bytes_max: 1 << 20,
    logs_min: 1,
};

/// Segment contents by path.
pub type Segments = BTreeMap<PathBuf, Vec<u8>>;

/// Borrowed segment contents, so that comparisons do not add to the measured memory.
type BorrowedSegments<'a> = BTreeMap<&'a Path, &'a [u8]>;

fn segments_of(tree: &Tree) -> BorrowedSegments<'_> {
    let is_log = |path: &Path| path.extension().is_some_and(|it| it == "log");
    tree.files_in(&log_dir())
        .filter(|(path, _)| is_log(path))
        .collect()
}

impl Directory {
    /// Returns the log's segments.
    pub fn segments(&self) -> Segments {
        let segments = segments_of(&self.tree).into_iter();
        segments
            .map(|(path, content)| (path.to_owned(), content.to_vec()))
            .collect()
    }

    /// Reads the segments through the journal without modifying the directory.
    ///
    /// # Panics
    /// Panics if they differ from the expected recovery result.
    pub fn check_read_through_journal(&self, expected: &ExpectedRecovery) {
        let disk = MemoryDisk::from_tree(self.tree.clone());
        let overlay = ReadThroughJournal::open(Arc::new(disk), &logs_dir());
        let overlay = overlay.expect("the in-memory disk cannot fail");
        let flushed = overlay.flushed_end(&partition());
        assert_eq!(flushed.map(|end| end.0), expected.flushed);
        let overlay_disk = overlay.disk();
        for (path, content) in &expected.files {
            let file = overlay_disk.open(path, OpenMode::Existing);
            let file = file.expect("the segment exists");
            let mut actual = Vec::new();
            let read = file.read_at(0, content.len() + 1, &mut actual);
            read.expect("the in-memory disk cannot fail");
            assert!(
                actual == *content,
                "{} differs from the expected content",
                path.display()
            );
        }
    }

    /// Runs recovery twice, and returns the number of bytes by which the disk grew.
    ///
    /// # Panics
    /// Panics if the first recovery does not produce the expected segments, the second changes any
    /// segment, the log opens without synced records, or an unmodified log fails to open.
    pub fn check_recovery(self, expected: &ExpectedRecovery) -> usize {
        let disk = MemoryDisk::from_tree(self.tree.clone());
        let dir = open_dir(&disk).expect("the directory opens with any journal");
        let recovered = disk.tree();
        let files = expected.files.iter();
        let expected_segments: BorrowedSegments<'_> = files
            .map(|(path, content)| (path.as_path(), content.as_slice()))
            .collect();
        let actual = segments_of(&recovered);
        assert!(
            actual == expected_segments,
            "recovery produced unexpected segment contents"
        );
        let log = open_log(&dir);
        let flushed = expected.flushed.unwrap_or(0);
        match &log {
            Some(log) => assert!(
                log.log_end().0 >= flushed,
                "the log is missing synced records"
            ),
            None => assert!(
                flushed > 0 || actual != segments_of(&self.tree),
                "an unmodified log failed to open"
            ),
        }
        log.as_ref().map(read_to_end);
        drop((log, dir));
        let after_first_recovery = disk.tree();
        let second_disk = MemoryDisk::from_tree(after_first_recovery.clone());
        let dir = open_dir(&second_disk).expect("reopening succeeds");
        let actual = second_disk.tree();
        assert!(
            segments_of(&actual) == segments_of(&after_first_recovery),
            "the second recovery changed a segment"
        );
        drop(dir);
        actual.bytes().saturating_sub(self.tree.bytes())
    }

    /// Appends and flushes a record through the journal, and checks that it survives a power cut
    /// that loses the segment write.
    ///
    /// # Panics
    /// Panics if the record is lost.
    pub fn check_append_survives_power_cut(self) {
        let disk = MemoryDisk::from_tree(self.tree);
        let mut dir = open_dir(&disk).expect("the directory opens with any journal");
        dir.enable_journal(LIMITS)
            .expect("the in-memory disk cannot fail");
        let Some(mut log) = open_log(&dir) else {
            return;
        };
        let end = log.log_end();
        let next = log.latest_epoch().map_or(Some(0), |it| it.0.checked_add(1));
        let Some(epoch) = next.map(LeaderEpoch) else {
            return;
        };
        if log.assign_epoch(epoch, end).is_err() {
            return;
        }
        let before = disk.tree();
        let mut builder = BatchBuilder::new(TimestampType::CreateTime);
        let pushed = builder.push(Timestamp(1), None, Some(b"last"), &[]);
        pushed.expect("the record fits in a batch");
        let batch = builder.build().expect("the batch has a record");
        if log
            .append_as_leader(vec![batch], epoch, Timestamp(1))
            .is_err()
        {
            return;
        }
        let request = log.begin_flush().expect("the log has unflushed records");
        let token = request.token();
        let flusher = Flusher::without_threads(Arc::clone(&dir.context().health));
        flusher.submit(
            request,
            Box::new(|result| result.expect("the in-memory disk cannot fail")),
        );
        flusher.run_pending();
        log.flushed(&token);
        let after = disk.tree();
        drop((log, dir));
        let Some(after_power_cut) = revert_segments(&before, after) else {
            return;
        };
        let disk = MemoryDisk::from_tree(after_power_cut);
        let dir = open_dir(&disk).expect("reopening succeeds");
        let log = open_log(&dir).expect("reopening succeeds");
        assert_eq!(log.log_end(), end.next(), "a synced record was lost");
        let last = log
            .reader()
            .read(end, Offset(i64::MAX), 1)
            .expect("the synced record is readable");
        let batch = split(last)
            .next()
            .expect("the batch exists")
            .expect("the batch is valid");
        let record = batch.records().expect("the batch is uncompressed").next();
        let record = record
            .expect("the batch has a record")
            .expect("the record is valid");
        assert_eq!(record.value.as_deref(), Some(&b"last"[..]));
    }
}

/// Simulates a power cut that reverts all segments to `before`. Returns `None` if the flush did not
/// use only the journal.
fn revert_segments(before: &Tree, after: Tree) -> Option<Tree> {
    let old = segments_of(before);
    let is_same_set = segments_of(&after).keys().eq(old.keys());
    let half = |tree: &Tree, path: &Path| tree.file(path).map(<[u8]>::to_vec);
    let has_group = HALVES.iter().any(|name| {
        let path = logs_dir().join(name.trim_start_matches("logs/"));
        half(before, &path) != half(&after, &path)
    });
    let mut after_power_cut = after;
    for (path, content) in old {
        after_power_cut.put(path, content.to_vec());
    }
    (is_same_set && has_group).then_some(after_power_cut)
}

/// Reads a whole log whose expected contents are unknown.
fn read_to_end(log: &Log) {
    let reader = log.reader();
    let mut from = reader.log_start();
    while from < log.log_end() {
        let read = reader.read(from, Offset(i64::MAX), 1000);
        let last = read.ok().and_then(|bytes| split(bytes).last());
        from = match last {
            Some(batch) => batch
                .expect("reads return only valid batches")
                .header()
                .next_offset(),
            None => return,
        };
    }
}
