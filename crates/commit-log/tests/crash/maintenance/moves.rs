//! Copies a log to another directory during the maintenance workload, and simulates a power cut at
//! every point of the switch.

use trimaran_commit_log::{LogCopy, parked_name};
use trimaran_types::{PartitionIndex, TopicIdPartition};

use super::*;

fn id() -> TopicIdPartition {
    TopicIdPartition {
        topic_id: topic_id(0),
        partition: PartitionIndex(0),
    }
}

fn open_target(disk: &SimDisk) -> LogDir {
    logs::open_dir(Arc::new(disk.clone()), Path::new("/target")).unwrap()
}

/// Checks every log that a broker could use, and returns their number.
fn check_copies(
    disk: &SimDisk,
    written: &[KeyedRecord],
    expected: &Expectation,
) -> Result<usize, String> {
    let mut copies = 0;
    for dir in [open_dir(disk).unwrap(), open_target(disk)] {
        if dir.holds(id(), &partition(0)).unwrap() {
            dir.unpark_log(id(), &partition(0)).unwrap();
            check(&open(&dir), written, expected)?;
            copies += 1;
        }
    }
    Ok(copies)
}

#[test]
fn every_usable_copy_is_complete_after_a_power_cut_during_a_move() {
    crate::seeds(6, 100).run(|seed| {
        let mut workload = MaintenanceWorkload::begin(
            seed,
            Scenario {
                has_journal: seed % 3 == 0,
                ..Scenario::default()
            },
        );
        // A broker registers every log before its first append, and looks only for registered logs.
        workload.dir.register_logs(&[partition(0)]).unwrap();
        let target = open_target(&workload.disk);
        target.register_logs(&[parked_name(id())]).unwrap();
        let mut copy = LogCopy::begin(id(), workload.log.reader(), &target).unwrap();
        for _ in 0..STEPS {
            copy.advance(700).unwrap();
            workload.step();
        }
        workload.flush();

        let MaintenanceWorkload {
            disk,
            log,
            dir,
            written,
            expected,
            ..
        } = workload;
        log.close().unwrap();
        let check_from = disk.ops_count();
        dir.park_logs(&[(partition(0), id())]).unwrap();
        copy.finish(&dir, &target).unwrap();
        target.unpark_log(id(), &partition(0)).unwrap();

        let (base, ops) = disk.recorded();
        let (mut cut, mut subsets) = (PowerCut::from_synced(&base), Subsets::new(LIMITS, !seed));
        for (count, op) in (1..).zip(&ops) {
            cut.record(op);
            if count < check_from {
                continue;
            }
            let copies_min = if count == ops.len() { 2 } else { 1 };
            subsets.for_each_tree(&cut, copies_min, |surviving, tree, _| {
                let copies = check_copies(&SimDisk::from_tree(tree), &written, &expected);
                assert!(
                    copies.as_ref().is_ok_and(|it| *it >= copies_min),
                    "seed {seed}, {surviving:.4000?} after {op:.200?}: {copies:?}"
                );
            });
        }
    });
}
