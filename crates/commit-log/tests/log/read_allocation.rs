//! Checks that recovery sizes its read buffers by the actual file lengths, not by the lengths that
//! headers claim.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use trimaran_commit_log::{Disk, OpenMode, RealDisk};
use trimaran_sim_disk::{Call, CallAction, RuledDisk};

use crate::journal::LIMITS;
use crate::rig::{Rig, read_all};

/// The block size of a header scan.
const BLOCK_BYTES: usize = 4096;

#[test]
fn nothing_is_reserved_beyond_the_end_of_a_file() {
    let excess = Arc::new(AtomicUsize::new(0));
    let max_excess = Arc::clone(&excess);
    let disk = RuledDisk::new(move |call: Call<'_>, path: &Path| {
        if let Call::Read(position, bytes_max) = call {
            let remaining = std::fs::metadata(path)?.len().saturating_sub(position);
            let excess = bytes_max.saturating_sub(usize::try_from(remaining).unwrap());
            max_excess.fetch_max(1 + excess, Ordering::SeqCst);
        }
        Ok(CallAction::Execute)
    });
    let rig = Rig {
        journal: Some(LIMITS),
        ..Rig::on(Arc::new(disk))
    };
    let mut log = rig.fresh();
    rig.fill(&mut log, 60, 200);
    log.close().unwrap();
    // A group header that claims 16 MiB, in a 20 KiB file.
    let mut claims = b"TRIMJNL1....\0\0\x10\0".to_vec();
    claims.resize(5 * 4096, 0);
    std::fs::write(rig.root.path().join("flush-journal.0"), claims).unwrap();
    for cleanly in [true, false, true] {
        let (log, _) = rig.open(0, cleanly).unwrap();
        assert_eq!(read_all(&log.reader(), 1000).len(), 60);
    }
    // A torn tail makes recovery search for valid batches after it.
    let last = rig.segments().into_values().next_back().unwrap();
    let bytes = std::fs::metadata(&last).unwrap().len();
    RealDisk
        .open(&last, OpenMode::Existing)
        .unwrap()
        .truncate(bytes - 20)
        .unwrap();
    assert!(rig.open(0, false).unwrap().1.torn_tail.is_some());
    let excess = excess.load(Ordering::SeqCst).checked_sub(1).unwrap();
    assert!(excess <= BLOCK_BYTES, "{excess} bytes too many");
}
