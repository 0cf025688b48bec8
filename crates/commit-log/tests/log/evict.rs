//! Tests that a follower evicts records from the page cache once they are synced and no longer
//! recent.

use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use trimaran_commit_log::{Log, LogConfig};
use trimaran_sim_disk::{Call, CallAction, RuledDisk};

use crate::rig::{Rig, flush, log_in};

const MIB: u64 = 1024 * 1024;

/// The range of each eviction call, in MiB.
type Evicted = Arc<Mutex<Vec<(u64, u64)>>>;

fn watched(compacted: bool) -> (Rig, Log, Evicted) {
    let evicted = Evicted::default();
    let recorded = Arc::clone(&evicted);
    let rig = Rig::on(Arc::new(RuledDisk::new(move |call: Call<'_>, _: &Path| {
        if let Call::Evict(start, end) = call {
            recorded.lock().push((start / MIB, end / MIB));
        }
        Ok(CallAction::Execute)
    })));
    let config = LogConfig {
        segment_bytes: 40 * MIB,
        compacted,
        ..LogConfig::default()
    };
    let log = log_in(&rig.context(), &rig.dir(), &config);
    (rig, log, evicted)
}

/// Appends slightly more than `mib` MiB.
fn append(rig: &Rig, log: &mut Log, mib: usize) {
    rig.fill(log, 2 * mib, 512 * 1024);
}

fn flush_as_follower(log: &mut Log) {
    let request = log.begin_flush().unwrap();
    log.flushed_as_follower(&request.token());
}

#[test]
fn only_old_synced_follower_writes_are_evicted() {
    let (rig, mut log, evicted) = watched(false);
    append(&rig, &mut log, 20);
    flush(&mut log);
    assert_eq!(*evicted.lock(), []);

    append(&rig, &mut log, 5);
    let request = log.begin_flush().unwrap();
    append(&rig, &mut log, 6);
    log.flushed_as_follower(&request.token());
    assert_eq!(*evicted.lock(), [(4, 8)]);
    flush_as_follower(&mut log);
    assert_eq!(*evicted.lock(), [(4, 8), (8, 14)]);

    // Positions in the next segment start from zero.
    append(&rig, &mut log, 28);
    flush_as_follower(&mut log);
    assert_eq!(evicted.lock()[2..], [(0, 2)]);
}

#[test]
fn compacted_log_is_never_evicted() {
    let (rig, mut log, evicted) = watched(true);
    append(&rig, &mut log, 20);
    flush_as_follower(&mut log);
    assert_eq!(*evicted.lock(), []);
}
