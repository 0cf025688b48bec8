//! Checks that large files are removed incrementally, and that readers never see a partly removed
//! file as valid data.

use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use trimaran_commit_log::{Log, LogContext, ReadError, RemovalSteps, Remover};
use trimaran_types::Offset;

use crate::retention::file_names;
use crate::rig::{Rig, flush, log_in, read_all};

const STEP_BYTES: u64 = 700;

/// A rig whose removal steps are so small that every segment counts as a large file.
struct RemovalRig {
    rig: Rig,
    context: LogContext,
}

impl RemovalRig {
    fn new() -> Self {
        let rig = Rig::new();
        let context = rig.context();
        let steps = RemovalSteps {
            step_bytes: STEP_BYTES,
            pause: Duration::ZERO,
        };
        let (disk, health) = (Arc::clone(&context.disk), Arc::clone(&context.health));
        let remover = Arc::new(Remover::new(disk, health, steps));
        let context = LogContext { remover, ..context };
        Self { rig, context }
    }

    fn open(&self) -> Log {
        log_in(&self.context, &self.rig.dir(), &self.rig.config)
    }

    /// Builds a log with several segments of two or three records.
    fn filled(&self) -> Log {
        let mut log = self.open();
        self.rig.fill(&mut log, 12, 600);
        flush(&mut log);
        log
    }

    fn first_segment(&self) -> PathBuf {
        self.rig.segments().into_values().next().unwrap()
    }
}

#[test]
fn deleted_segment_is_shrunk_before_it_is_unlinked() {
    let fixture = RemovalRig::new();
    let mut log = fixture.filled();
    let open_file = File::open(fixture.first_segment()).unwrap();
    assert!(open_file.metadata().unwrap().len() > 2 * STEP_BYTES);
    log.advance_log_start(log.log_end());
    let start = log.log_start();
    let deleted = log.delete_segments(start).unwrap().unwrap();
    deleted.sync().unwrap();
    deleted.remove().unwrap();
    assert!((1..=STEP_BYTES).contains(&open_file.metadata().unwrap().len()));
    assert_eq!(
        file_names(&fixture.rig.dir(), ".deleted"),
        Vec::<String>::new()
    );
}

#[test]
fn truncation_does_not_wait_for_segment_removal() {
    let fixture = RemovalRig::new();
    let mut log = fixture.filled();
    let segments = fixture.rig.segments().len();
    assert_eq!(log.truncate_to(Offset(1)).unwrap(), Offset(1));
    let leftovers = file_names(&fixture.rig.dir(), ".log.deleted");
    assert_eq!(leftovers.len(), segments - 1);
    assert!(fixture.context.remover.has_pending());
    // Meanwhile, the log reuses the same segment names.
    fixture.rig.fill(&mut log, 12, 600);
    fixture.context.remover.remove_pending();
    assert!(file_names(&fixture.rig.dir(), ".deleted").is_empty());
    assert_eq!(read_all(&log.reader(), 1000).len(), 13);
}

#[test]
fn partly_removed_segment_is_ignored_and_removed_after_restart() {
    let fixture = RemovalRig::new();
    let mut log = fixture.filled();
    let second = *fixture.rig.segments().keys().nth(1).unwrap();
    log.advance_log_start(Offset(second));
    let deleted = log.delete_segments(Offset(second)).unwrap().unwrap();
    deleted.sync().unwrap();
    drop((deleted, log));
    let leftovers = file_names(&fixture.rig.dir(), ".log.deleted");
    let half = fixture.rig.dir().join(&leftovers[0]);
    let half = File::options().write(true).open(half).unwrap();
    half.set_len(STEP_BYTES + 1).unwrap();

    let log = fixture.open();
    assert_eq!(read_all(&log.reader(), 1000)[0].0, second);
    assert_eq!(file_names(&fixture.rig.dir(), ".deleted"), leftovers);
    fixture.context.remover.remove_pending();
    assert!(file_names(&fixture.rig.dir(), ".deleted").is_empty());
}

#[test]
fn readers_of_a_discarded_log_do_not_report_corruption() {
    let fixture = RemovalRig::new();
    let log = fixture.filled();
    let reader = log.reader();
    // This read opens the log's files.
    assert_eq!(read_all(&reader, 1000).len(), 12);
    let position = reader.scrub_cursor(Offset::ZERO).unwrap();
    log.discard();
    File::create(fixture.first_segment()).unwrap();
    let read = reader.read(Offset::ZERO, Offset(12), 1000);
    assert!(matches!(read, Err(ReadError::Truncating)), "{read:?}");
    assert_eq!(reader.scrub(position, 1000).unwrap().next, None);
}
