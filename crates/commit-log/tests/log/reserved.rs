//! Checks that essential operations use the directory's reserved space when the disk is full.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use trimaran_commit_log::{Disk, RetireReason, parse_partition_dir};
use trimaran_records::TransactionEnd;
use trimaran_sim_disk::logs::open_dir;
use trimaran_sim_disk::{Call, CallAction, RuledDisk};
use trimaran_types::Timestamp;

use crate::clean_rig::CleanerPass;
use crate::cleaner;
use crate::producers::{EPOCH, append, end_marker, sequenced_batch};
use crate::rig::{NOW, Rig, flush, log_in, segment_files};

const RESERVED: &str = "reserved-space";

/// Returns a disk and a switch. Once the switch is set, the calls that `needs_block` selects fail
/// with ENOSPC until the reserve file is accessed.
fn disk(needs_block: fn(Call<'_>, &Path) -> bool) -> (Arc<dyn Disk>, Arc<AtomicBool>) {
    let is_full = Arc::new(AtomicBool::new(false));
    let switch = Arc::clone(&is_full);
    let rule = move |call: Call<'_>, path: &Path| {
        if path.ends_with(RESERVED) {
            is_full.store(false, Ordering::SeqCst);
        } else if is_full.load(Ordering::SeqCst) && needs_block(call, path) {
            return Err(ErrorKind::StorageFull.into());
        }
        Ok(CallAction::Execute)
    };
    (Arc::new(RuledDisk::new(rule)), switch)
}

#[test]
fn roll_writes_the_transaction_index_on_a_full_disk() {
    let (disk, is_full) = disk(|call, path| {
        matches!(call, Call::Write(_)) && path.extension().is_some_and(|it| it == "txnindex")
    });
    let rig = Rig::on(disk);
    std::fs::write(rig.root.path().join(RESERVED), [1; 65_536]).unwrap();
    let context = rig.context();
    let mut log = log_in(&context, &rig.dir(), &rig.config);
    append(&mut log, vec![sequenced_batch(1, 0, 0, 1, true)]).unwrap();
    let marker = end_marker((1, 0), TransactionEnd::Abort);
    log.append_as_coordinator(vec![marker], EPOCH, NOW).unwrap();
    flush(&mut log);
    is_full.store(true, Ordering::SeqCst);
    let later = Timestamp(NOW.0 + 30 * 24 * 3_600_000);
    log.apply_retention(log.log_end(), later).unwrap().unwrap();
    assert_eq!(context.health.failure(), None);
    assert!(!is_full.load(Ordering::SeqCst));
    let (_, index) = segment_files(&rig.dir(), "txnindex").pop_first().unwrap();
    assert_eq!(std::fs::metadata(index).unwrap().len(), 34);
}

#[test]
fn compacted_segment_is_swapped_in_on_a_full_disk() {
    let (disk, is_full) = disk(|call, path| {
        matches!(call, Call::Rename(_)) && path.extension().is_some_and(|it| it == "cleaned")
    });
    let rig = Rig {
        disk,
        ..cleaner::rig()
    };
    std::fs::write(rig.root.path().join(RESERVED), [1; 65_536]).unwrap();
    let mut log = rig.fresh();
    cleaner::append(&mut log, &["a", "b"].repeat(40));
    let values = cleaner::last_values(&log);
    is_full.store(true, Ordering::SeqCst);
    CleanerPass::default().run(&mut log).unwrap().unwrap();
    assert!(!is_full.load(Ordering::SeqCst));
    assert_eq!(cleaner::last_values(&log), values);
}

#[test]
fn deleted_log_is_set_aside_on_a_full_disk() {
    let (disk, is_full) =
        disk(|call, path| matches!(call, Call::Rename(_)) && path.ends_with("t-0"));
    let root = tempfile::tempdir().unwrap();
    let dir = open_dir(disk, root.path()).unwrap();
    dir.fill_reserve(65_536).unwrap();
    let partition = parse_partition_dir("t-0").unwrap();
    let path = dir.partition_dir(&partition);
    log_in(dir.context(), &path, &Rig::new().config)
        .close()
        .unwrap();
    is_full.store(true, Ordering::SeqCst);
    let moved = dir.retire_logs(&[partition], RetireReason::Delete).unwrap();
    assert!(!is_full.load(Ordering::SeqCst));
    assert!(!path.exists() && moved[0].exists());
}
