//! Tests a segment that is sealed while a checkpoint is in progress. Its last time index entry and
//! the trimming of its preallocated space come after the checkpoint selected its files, so the
//! recovery point must not advance past that segment.

use trimaran_commit_log::{Log, LogDir};
use trimaran_records::{BatchBuilder, TimestampType};
use trimaran_sim_disk::logs::sync;
use trimaran_sim_disk::{Seeded, SimDisk};
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use crate::expectations::{open_dir, open_log};

const EPOCH: LeaderEpoch = LeaderEpoch(0);
const BEFORE: i64 = 20;

const fn timestamp(offset: i64) -> Timestamp {
    Timestamp(1_700_000_000_000 + offset * 10)
}

fn append(log: &mut Log, value_bytes: usize) {
    let at = timestamp(log.log_end().0);
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    let value = vec![3; value_bytes];
    builder.push(at, None, Some(&value), &[]).unwrap();
    let batch = builder.build().unwrap();
    log.append_as_leader(vec![batch], EPOCH, at).unwrap();
}

/// Starts a checkpoint at [`BEFORE`], seals the segment there and then completes the checkpoint.
/// Optionally runs a second checkpoint.
fn checkpointed(number: usize, second_checkpoint: bool) -> (SimDisk, LogDir) {
    let disk = SimDisk::empty();
    let dir = open_dir(&disk).unwrap();
    let (mut log, _) = open_log(&dir, number, 0).unwrap();
    log.assign_epoch(EPOCH, Offset::ZERO).unwrap();
    for _ in 0..BEFORE {
        append(&mut log, 100);
    }
    let request = log.begin_checkpoint().unwrap().unwrap();
    sync(&request);
    // Roll the segment before the log learns that the sync has completed.
    append(&mut log, 11_000);
    log.flushed(&request.token());
    assert_eq!(log.flushed_end(), Offset(BEFORE));
    if second_checkpoint {
        let request = log.begin_checkpoint().unwrap().unwrap();
        sync(&request);
        log.flushed(&request.token());
    }
    dir.write_recovery_points().unwrap();
    (disk, dir)
}

#[test]
fn timestamp_lookups_survive_a_power_cut_after_the_checkpoint() {
    for number in 0..2 {
        let (disk, dir) = checkpointed(number, false);
        drop(dir);
        let cut = disk.cut();
        for survives in cut.outcomes(50, &mut Seeded(7)) {
            let after_cut = SimDisk::from_tree(cut.tree_after(survives));
            let dir = open_dir(&after_cut).unwrap();
            let (log, _) = open_log(&dir, number, 0).unwrap();
            assert!(log.log_end() >= Offset(BEFORE), "{survives:?}");
            let reader = log.reader();
            for offset in 0..BEFORE {
                let result = reader.offset_for_timestamp(timestamp(offset), log.log_end());
                let expected = Some((timestamp(offset), Offset(offset)));
                assert_eq!(result.unwrap(), expected, "{survives:?}");
            }
        }
    }
}

#[test]
fn next_checkpoint_advances_past_the_sealed_segment() {
    for (second_checkpoint, expected) in [(false, Offset::ZERO), (true, Offset(BEFORE + 1))] {
        let (disk, dir) = checkpointed(0, second_checkpoint);
        drop(dir);
        let dir = open_dir(&SimDisk::from_tree(disk.live())).unwrap();
        let partition = crate::expectations::partition(0);
        let start = dir.open_params(&partition, crate::expectations::topic_id(0));
        assert_eq!(start.recovery_point, expected);
    }
}
