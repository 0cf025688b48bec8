//! Tests that the overlay behaves like a real disk and never modifies its base disk.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::disk::RealDisk;

/// Larger than two pages, so that changes overlap both within and across pages.
const FILE_BYTES_MAX: usize = 10_000;

#[derive(Debug, Clone)]
enum Change {
    Write {
        file: usize,
        at: usize,
        bytes: Vec<u8>,
    },
    Truncate {
        file: usize,
        bytes: usize,
    },
    Rename {
        from: usize,
        to: usize,
    },
    Remove {
        file: usize,
    },
    Empty {
        file: usize,
    },
}

fn change() -> impl Strategy<Value = Change> {
    let file = 0..3_usize;
    prop_oneof![
        4 => (file.clone(), 0..FILE_BYTES_MAX, proptest::collection::vec(any::<u8>(), 0..6000))
            .prop_map(|(file, at, bytes)| Change::Write { file, at, bytes }),
        3 => (file.clone(), 0..FILE_BYTES_MAX)
            .prop_map(|(file, bytes)| Change::Truncate { file, bytes }),
        1 => (file.clone(), file.clone()).prop_map(|(from, to)| Change::Rename { from, to }),
        1 => file.clone().prop_map(|file| Change::Remove { file }),
        1 => file.prop_map(|file| Change::Empty { file }),
    ]
}

fn path(dir: &Path, file: usize) -> PathBuf {
    dir.join(format!("{file}"))
}

fn apply(disk: &dyn Disk, dir: &Path, change: &Change) -> Result<(), io::ErrorKind> {
    let result = match change {
        Change::Write { file, at, bytes } => disk
            .open(&path(dir, *file), OpenMode::OrCreate)
            .and_then(|open| open.write_all_at(*at as u64, bytes)),
        Change::Truncate { file, bytes } => disk
            .open(&path(dir, *file), OpenMode::Existing)
            .and_then(|open| open.truncate(*bytes as u64)),
        Change::Rename { from, to } if from == to => Ok(()),
        Change::Rename { from, to } => disk.rename(&path(dir, *from), &path(dir, *to)),
        Change::Remove { file } => disk.remove_file(&path(dir, *file)),
        Change::Empty { file } => disk.open(&path(dir, *file), OpenMode::Empty).map(drop),
    };
    result.map_err(|error| error.kind())
}

fn contents(disk: &dyn Disk, dir: &Path) -> BTreeMap<String, Vec<u8>> {
    let read = |entry: DiskEntry| {
        let file = disk
            .open(&dir.join(&entry.name), OpenMode::Existing)
            .unwrap();
        let mut bytes = Vec::new();
        // Use two reads with a boundary inside a page.
        let first = file.read_at(0, 777, &mut bytes).unwrap();
        file.read_at(first as u64, 20_000, &mut bytes).unwrap();
        assert_eq!(file.bytes().unwrap(), bytes.len() as u64);
        assert_eq!(entry.bytes, bytes.len() as u64);
        (entry.name, bytes)
    };
    disk.list(dir).unwrap().into_iter().map(read).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]
    #[test]
    fn overlay_behaves_like_a_real_disk(
        before in proptest::collection::vec(change(), 0..4),
        after in proptest::collection::vec(change(), 0..8),
    ) {
        let (base_dir, reference_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        for change in &before {
            for dir in [base_dir.path(), reference_dir.path()] {
                let _ = apply(&RealDisk, dir, change);
            }
        }
        let original = contents(&RealDisk, base_dir.path());
        let overlay = OverlayDisk::new(Arc::new(RealDisk), u64::MAX);
        for change in &after {
            let result = apply(&overlay, base_dir.path(), change);
            prop_assert_eq!(result, apply(&RealDisk, reference_dir.path(), change), "{:?}", change);
            prop_assert_eq!(contents(&overlay, base_dir.path()), contents(&RealDisk, reference_dir.path()));
        }
        prop_assert_eq!(contents(&RealDisk, base_dir.path()), original);
    }
}

#[test]
fn overlay_is_bounded_and_truncation_frees_pages() {
    let dir = tempfile::tempdir().unwrap();
    let overlay = OverlayDisk::new(Arc::new(RealDisk), 2 * 4096);
    let file = overlay
        .open(&path(dir.path(), 0), OpenMode::OrCreate)
        .unwrap();
    file.write_all_at(0, &[1; 8192]).unwrap();
    let full = file.write_all_at(8192, &[1]).unwrap_err();
    assert_eq!(full.kind(), io::ErrorKind::StorageFull);
    assert_eq!(file.bytes().unwrap(), 8192);
    file.truncate(4096).unwrap();
    file.write_all_at(8192, &[1]).unwrap();
    assert_eq!(file.bytes().unwrap(), 8193);
}
