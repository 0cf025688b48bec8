//! Keeps RocksDB from hanging on a damaged record type in its manifest or its write-ahead log.
//!
//! Its reader acts on a fragment's type before it verifies the checksum. For the types of recycled logs, which this
//! store never writes, it then reads the same fragment for ever.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use crate::open_error::OpenError;
use crate::synced_mark::{BLOCK_BYTES, FRAGMENT_HEADER_BYTES, parse_fragment};

/// The types of the fragments of recycled logs.
const RECYCLABLE_TYPES: [u8; 6] = [5, 6, 7, 8, 11, 131];
/// A type that RocksDB does not know. The fragment then fails its checksum like any other damaged one.
const UNKNOWN_TYPE: u8 = 0x7f;

/// Replaces the recyclable types in the logs of the closed database in `path`. Intact fragments never change.
pub(crate) fn replace_recyclable(path: &Path) -> Result<(), OpenError> {
    let replace = || -> io::Result<()> {
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if !name.starts_with("MANIFEST-") && !name.ends_with(".log") {
                continue;
            }
            let log = fs::read(entry.path())?;
            for (index, block) in log.chunks(BLOCK_BYTES).enumerate() {
                if let Some(position) = find_recyclable(block) {
                    let file = File::options().write(true).open(entry.path())?;
                    file.write_all_at(&[UNKNOWN_TYPE], (index * BLOCK_BYTES + position) as u64)?;
                }
            }
        }
        Ok(())
    };
    replace().map_err(|cause| OpenError::ReadLog {
        path: path.display().to_string(),
        cause,
    })
}

/// Returns the position of the type of a block's first invalid fragment, if that type is recyclable. RocksDB skips
/// the rest of the block.
fn find_recyclable(block: &[u8]) -> Option<usize> {
    let mut position = 0;
    while let Some((_, content)) = parse_fragment(&block[position..]) {
        position += FRAGMENT_HEADER_BYTES + content.len();
    }
    let position = position + FRAGMENT_HEADER_BYTES - 1;
    RECYCLABLE_TYPES
        .contains(block.get(position)?)
        .then_some(position)
}
