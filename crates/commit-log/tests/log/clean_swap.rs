//! Tests recovery from a segment swap that a disk failure interrupted.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use trimaran_commit_log::{CleanError, OpenError, RealDisk};
use trimaran_records::BatchHeader;

use crate::clean_rig::CleanerPass;
use crate::cleaner::{append, last_values, rig};
use crate::rig::{FaultyDisk, Rig, segment_files};

/// A log with an interrupted swap, and its contents before the pass.
struct InterruptedSwap {
    rig: Rig,
    values: Vec<(String, String)>,
    end: i64,
    indexes: BTreeMap<i64, Vec<u8>>,
}

/// Runs a pass in which one rename of the first swap fails, after `renames` successful ones.
fn interrupted(renames: usize) -> InterruptedSwap {
    let disk = FaultyDisk::default();
    let faults = Arc::clone(&disk.0);
    let mut rig = rig();
    rig.disk = Arc::new(disk);
    let mut log = rig.fresh();
    append(&mut log, &["a", "b"].repeat(40));
    let (values, end) = (last_values(&log), log.log_end().0);
    let indexes = segment_files(&rig.dir(), "index").into_iter();
    let indexes = indexes.map(|(base, path)| (base, std::fs::read(path).unwrap()));
    let indexes = indexes.collect();
    *faults.renames.lock().unwrap() = Some((ErrorKind::Other, renames));
    let cleaned = CleanerPass::default().run(&mut log).unwrap();
    assert!(
        matches!(cleaned, Err(CleanError::DirFailed(_))),
        "{cleaned:?}"
    );
    rig.disk = Arc::new(RealDisk);
    InterruptedSwap {
        rig,
        values,
        end,
        indexes,
    }
}

impl InterruptedSwap {
    fn path(&self, name: &str) -> PathBuf {
        self.rig.dir().join(format!("{:020}.{name}", 0))
    }

    /// Opens the log and asserts that it is as before the pass, including its first index.
    fn assert_rolled_back(&self) {
        let (log, _) = self.rig.open(self.end, false).unwrap();
        assert_eq!(
            (last_values(&log), log.log_end().0),
            (self.values.clone(), self.end)
        );
        let index = std::fs::read(self.path("index")).unwrap();
        assert_eq!(index, self.indexes[&0]);
        for name in ["index.swap", "timeindex.swap", "log.cleaned"] {
            assert!(!self.path(name).exists(), "{name}");
        }
    }
}

#[test]
fn evidence_of_an_uncommitted_swap_remains_in_a_failed_directory() {
    let after = interrupted(2);
    assert!(after.path("timeindex.swap").exists());
    assert!(after.path("log.cleaned").exists());
    after.assert_rolled_back();
}

#[test]
fn swap_indexes_without_their_segment_are_discarded() {
    let after = interrupted(2);
    std::fs::remove_file(after.path("log.cleaned")).unwrap();
    assert!(after.path("timeindex.swap").exists());
    after.assert_rolled_back();
}

#[test]
fn swap_segment_with_a_corrupt_offset_range_replaces_nothing() {
    // Corrupt the last batch's base offset (which has no checksum) or last offset, or empty the
    // file.
    for corruption in [Some((5, 1)), Some((26, 8)), None] {
        let after = interrupted(3);
        let path = after.path("log.swap");
        let mut bytes = std::fs::read(&path).unwrap();
        let (mut at, mut last) = (0, 0);
        while at < bytes.len() {
            last = at;
            at += BatchHeader::parse(&bytes[at..]).unwrap().total_bytes();
        }
        match corruption {
            Some((position, bit)) => bytes[last + position] ^= bit,
            None => bytes.clear(),
        }
        std::fs::write(&path, &bytes).unwrap();
        let segments = after.rig.segments();
        let opened = after.rig.open(after.end, false);
        assert!(
            matches!(opened, Err(OpenError::Corrupt { .. })),
            "{corruption:?}"
        );
        assert_eq!(after.rig.segments(), segments);
    }
}
