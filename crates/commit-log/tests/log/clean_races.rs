//! Tests a cleaner pass while the log's owner appends, truncates and deletes, and the state after a
//! restart.

use std::sync::Arc;

use parking_lot::Mutex;
use trimaran_commit_log::{
    CleanControl, CleanError, CleanJob, CleanReport, CleanedSegment, Cleaner, CleanerSettings, Log,
    ReplaceError, ReplacedFiles,
};

use crate::clean_rig::{CleanerPass, records};
use crate::rig::{NOW, Rig};
use crate::scrub_races::{CHANGES, Change, Race};

/// A cleaner control for a log that has a separate owner, as in a broker.
struct SharedLogControl(Arc<Mutex<Log>>);

impl CleanControl for SharedLogControl {
    fn throttle(&mut self, _bytes: u64) -> Option<std::time::Duration> {
        Some(std::time::Duration::ZERO)
    }

    fn replace(&mut self, cleaned: CleanedSegment) -> Result<ReplacedFiles, ReplaceError> {
        self.0.lock().replace_segments(&cleaned)
    }
}

fn clean(race: &Race, change: Change) -> Option<Result<CleanReport, CleanError>> {
    let pass = CleanerPass::default();
    let (limit, config, ends) = {
        let log = race.log.lock();
        (
            log.flushed_end(),
            log.config().clone(),
            log.producer_positions(),
        )
    };
    let plan = race.reader.plan_cleaning(limit, &pass.settings, NOW)?;
    let job = CleanJob {
        log: &race.reader,
        config: &config,
        plan,
        settings: &pass.settings,
        producer_ends: &ends,
        now: NOW,
    };
    race.apply_during_next_read(change);
    let settings = CleanerSettings {
        map_bytes_max: 1 << 20,
        io_bytes: 300,
    };
    let mut control = SharedLogControl(Arc::clone(&race.log));
    Some(Cleaner::new(settings).clean(&job, &mut control))
}

/// Only corruption may make a log uncleanable, never a concurrent operation by its owner.
#[test]
fn concurrent_owner_operations_are_reported_as_changed() {
    for change in CHANGES {
        if matches!(change, Change::Compact) {
            // Only one pass runs at a time.
            continue;
        }
        let mut was_interrupted = false;
        for reads in (0..60).step_by(4) {
            let race = Race::new(true);
            race.skip_reads(reads);
            let cleaned = clean(&race, change).unwrap();
            let is_over = race.unhook();
            match cleaned {
                Ok(_) => {}
                Err(CleanError::Changed) => was_interrupted = true,
                Err(error) => panic!("{change:?} within read {reads}: {error} ({error:?})"),
            }
            assert_no_temporary_files(&race.rig);
            let mut log = race.log.lock();
            if let Some(second_pass) = CleanerPass::default().run(&mut log) {
                second_pass.unwrap();
            }
            let (end, contents) = (log.log_end(), records(&race.reader));
            assert!(contents.is_empty() || contents[0].0 >= log.log_start().0 - 2);
            drop(log);
            if is_over {
                break;
            }
            let mut rig = race.rig;
            rig.log_start = Some(race.reader.log_start());
            drop(race.log);
            let (log, _) = rig.open(0, false).unwrap();
            assert_eq!((log.log_end(), records(&log.reader())), (end, contents));
        }
        let removes_records = matches!(
            change,
            Change::Truncate(_) | Change::TruncateFully | Change::Retain
        );
        assert!(
            was_interrupted || !removes_records,
            "{change:?} never interrupted a pass"
        );
    }
}

fn assert_no_temporary_files(rig: &Rig) {
    let entries = std::fs::read_dir(rig.dir()).unwrap();
    for entry in entries {
        let name = entry.unwrap().file_name().into_string().unwrap();
        assert!(
            !name.ends_with(".cleaned") && !name.ends_with(".swap"),
            "{name}"
        );
    }
}
