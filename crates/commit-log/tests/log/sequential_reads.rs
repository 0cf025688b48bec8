//! Tests that a sequential reader takes each byte from the file once, and never from a position that has changed.

use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use trimaran_commit_log::{Log, LogConfig};
use trimaran_sim_disk::{Call, CallAction, RuledDisk};
use trimaran_types::Offset;

use crate::rig::{Rig, log_in, read_all, records_in};

const READ_BYTES: usize = 1024 * 1024;

/// The length of each read of any file.
type Reads = Arc<Mutex<Vec<usize>>>;

fn uncached_log() -> (Rig, Log, Reads) {
    let reads = Reads::default();
    let recorded = Arc::clone(&reads);
    let rig = Rig::on(Arc::new(RuledDisk::new(move |call: Call<'_>, _: &Path| {
        if let Call::Read(_, bytes) = call {
            recorded.lock().push(bytes);
        }
        Ok(CallAction::Execute)
    })));
    let config = LogConfig {
        tail_bytes_max: 0,
        ..LogConfig::default()
    };
    let log = log_in(&rig.context(), &rig.dir(), &config);
    (rig, log, reads)
}

#[test]
fn each_byte_is_read_once_and_only_the_first_read_searches() {
    for (sizes, calls_max) in [
        (&[1_000][..], 12),
        (&[16_000], 12),
        (&[600_000], 16),
        (&[100_000, 700_000, 300_000], 24),
    ] {
        let (rig, mut log, reads) = uncached_log();
        let mut count = 0;
        while log.bytes() < 6 * READ_BYTES as u64 {
            rig.fill(&mut log, 1, sizes[count % sizes.len()]);
            count += 1;
        }
        reads.lock().clear();
        assert_eq!(read_all(&log.reader(), READ_BYTES).len(), count);
        let reads = reads.lock();
        // The entries of the index are shorter than a batch's header.
        let first_header = reads.iter().position(|bytes| *bytes > 16).unwrap();
        let reads = &reads[first_header..];
        let excess = reads.iter().sum::<usize>() as u64 - log.bytes();
        assert!(excess < log.bytes() / 200, "{sizes:?}: {reads:?}");
        assert!(reads.len() <= calls_max, "{sizes:?}: {reads:?}");
    }
}

#[test]
fn position_of_a_read_is_not_used_after_a_truncation() {
    let (rig, mut log, _) = uncached_log();
    let reader = log.reader();
    let read = |from| records_in(reader.read(Offset(from), Offset(9), 1).unwrap());
    rig.fill(&mut log, 4, 1_000);
    assert_eq!(read(1).len(), 1);
    log.truncate_to(Offset(1)).unwrap();
    rig.fill(&mut log, 3, 2_000);
    assert_eq!(read(2), [(2, 0, vec![1; 2_000])]);
}
