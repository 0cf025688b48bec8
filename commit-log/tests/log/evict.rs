//! A follower's records leave the page cache when they are synced and no longer new.

use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use trimaran_commit_log::{Log, LogConfig};
use trimaran_sim_disk::{Call, Fate, RuledDisk};

use crate::rig::{Rig, flush, log_in};

const MIB: u64 = 1024 * 1024;

/// From which MiB up to which, for each call.
type Evicted = Arc<Mutex<Vec<(u64, u64)>>>;

fn watched(compacted: bool) -> (Rig, Log, Evicted) {
    let evicted = Evicted::default();
    let seen = Arc::clone(&evicted);
    let rig = Rig::on(Arc::new(RuledDisk::new(move |call: Call<'_>, _: &Path| {
        if let Call::Evict(start, end) = call {
            seen.lock().push((start / MIB, end / MIB));
        }
        Ok(Fate::Done)
    })));
    let config = LogConfig {
        segment_bytes: 40 * MIB,
        compacted,
        ..LogConfig::default()
    };
    let log = log_in(&rig.context(), &rig.dir(), &config);
    (rig, log, evicted)
}

/// Appends a little more than so many MiB.
fn append(rig: &Rig, log: &mut Log, mib: usize) {
    rig.fill(log, 2 * mib, 512 * 1024);
}

fn flush_as_follower(log: &mut Log) {
    let request = log.begin_flush().unwrap();
    log.flushed_as_follower(&request.token());
}

#[test]
fn a_follower_keeps_what_is_new_or_not_synced_and_what_it_wrote_as_a_leader() {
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

    // The next segment is counted from its own start.
    append(&rig, &mut log, 28);
    flush_as_follower(&mut log);
    assert_eq!(evicted.lock()[2..], [(0, 2)]);
}

#[test]
fn a_compacted_log_keeps_everything() {
    let (rig, mut log, evicted) = watched(true);
    append(&rig, &mut log, 20);
    flush_as_follower(&mut log);
    assert_eq!(*evicted.lock(), []);
}
