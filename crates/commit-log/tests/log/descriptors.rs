//! Tests a process that has run out of file descriptors. An operation that cannot open a file
//! fails, changes nothing, leaves the directory online and succeeds once descriptors are available.
//! Unlike a failed sync, a failed open is not fatal (ADR 0004).

use std::sync::{Arc, mpsc};

use trimaran_commit_log::{
    AppendError, CleanError, DeleteError, Flusher, Log, LogConfig, LogContext, OpenError,
    RetireReason, TruncateError,
};
use trimaran_records::TransactionEnd;
use trimaran_sim_disk::logs;
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use crate::clean_rig::CleanerPass;
use crate::cleaner;
use crate::few_descriptors::{FewDescriptors, Limit};
use crate::producers::{append, end_marker, sequenced_batch};
use crate::rig::{NOW, Rig, batch_of, flush, log_in, read_all, segment_files, sync, topic_id};

type Truncation = dyn Fn(&mut Log) -> Result<(), TruncateError>;

/// An upper bound on the number of files that any tested operation opens.
const OPENS_MAX: usize = 60;

fn limited() -> (Rig, Arc<Limit>) {
    let disk = FewDescriptors::default();
    let limit = Arc::clone(&disk.0);
    (Rig::on(Arc::new(disk)), limit)
}

fn open(rig: &Rig, context: &LogContext) -> Log {
    log_in(context, &rig.dir(), &rig.config)
}

/// Truncates a log of several segments while allowing only `allow_opens` opens. Returns whether the
/// first attempt succeeded.
fn truncate(opens: usize, keeps_active_file_open: bool, truncation: &Truncation) -> bool {
    let (rig, limit) = limited();
    let context = rig.context();
    let mut log = open(&rig, &context);
    rig.fill(&mut log, 30, 150);
    flush(&mut log);
    if !keeps_active_file_open {
        log.close_idle_file();
    }
    let (before, end) = (read_all(&log.reader(), 5000), log.log_end());
    let epochs = log.epochs().clone();
    context.files.close_idle();
    context.files.close_idle();
    limit.allow_opens(opens);
    let has_failed = match truncation(&mut log) {
        Ok(()) => false,
        Err(error) => {
            assert_eq!(context.health.failure(), None, "{opens}: {error}");
            limit.allow_opens(usize::MAX);
            assert_eq!(read_all(&log.reader(), 5000), before, "{opens}");
            assert_eq!((log.log_end(), log.epochs()), (end, &epochs), "{opens}");
            truncation(&mut log).unwrap();
            true
        }
    };
    limit.allow_opens(usize::MAX);
    // The current contents must survive a restart.
    let end = log.log_end();
    log.assign_epoch(LeaderEpoch(1), end).unwrap();
    rig.fill(&mut log, 3, 150);
    flush(&mut log);
    let before_restart = (read_all(&log.reader(), 5000), log.log_end());
    drop(log);
    let log = open(&rig, &rig.context());
    assert_eq!(
        (read_all(&log.reader(), 5000), log.log_end()),
        before_restart,
        "{opens}"
    );
    !has_failed
}

#[test]
fn truncation_without_descriptors_leaves_the_log_unchanged() {
    let truncations: [&Truncation; 4] = [
        &|log| log.truncate_to(Offset(29)).map(drop),
        &|log| log.truncate_to(Offset(4)).map(drop),
        &|log| log.truncate_fully_and_start_at(Offset(100)),
        &|log| log.truncate_fully_and_start_at(Offset(0)),
    ];
    for (number, truncation) in truncations.into_iter().enumerate() {
        for keeps_file in [true, false] {
            let opens_needed =
                (0..OPENS_MAX).find(|opens| truncate(*opens, keeps_file, truncation));
            assert!(
                opens_needed.is_some_and(|opens| opens > 1),
                "truncation {number}: {opens_needed:?}"
            );
        }
    }
}

#[test]
fn cleaner_pass_without_descriptors_can_be_retried() {
    for opens in 0..OPENS_MAX {
        let (limited, limit) = limited();
        let rig = Rig {
            config: cleaner::rig().config,
            ..limited
        };
        let context = rig.context();
        let mut log = open(&rig, &context);
        cleaner::append(&mut log, &["a", "b"].repeat(20));
        let before = cleaner::last_values(&log);
        context.files.close_idle();
        context.files.close_idle();
        limit.allow_opens(opens);
        let result = CleanerPass::default().run(&mut log);
        limit.allow_opens(usize::MAX);
        assert_eq!(context.health.failure(), None, "{opens}");
        match result {
            Some(Ok(_)) => {
                assert!(opens > 3, "{opens}");
                return;
            }
            Some(Err(error)) => {
                assert!(!error.is_permanent(), "{opens}: {error}");
                assert!(!matches!(error, CleanError::DirFailed(_)), "{error}");
            }
            // The pass could not even be planned.
            None => {}
        }
        if let Some(cleaned) = CleanerPass::default().run(&mut log) {
            cleaned.unwrap();
        }
        assert_eq!(cleaner::last_values(&log), before);
    }
    panic!("never cleaned");
}

#[test]
fn segments_are_not_deleted_until_their_renames_can_be_synced() {
    let (rig, limit) = limited();
    let context = rig.context();
    let mut log = open(&rig, &context);
    rig.fill(&mut log, 12, 600);
    flush(&mut log);
    let config = LogConfig {
        retention_bytes: Some(2500),
        ..log.config().clone()
    };
    log.set_config(config).unwrap();
    let retained = log.apply_retention(log.log_end(), NOW).unwrap().unwrap();
    let segments = rig.segments();
    limit.allow_opens(0);
    let result = log.delete_segments(retained.log_start);
    assert!(matches!(result, Err(DeleteError::Io { .. })), "{result:?}");
    assert_eq!((rig.segments(), context.health.failure()), (segments, None));
    limit.allow_opens(usize::MAX);
    let deleted = log.delete_segments(retained.log_start).unwrap().unwrap();
    // The directory is renamed before the segment renames are synced, which must not cause a
    // failure.
    limit.allow_opens(0);
    log.discard();
    std::fs::rename(rig.dir(), rig.root.path().join("t-0.x-delete")).unwrap();
    deleted.sync().unwrap();
    assert_eq!(context.health.failure(), None);
}

#[test]
fn retention_retries_reading_a_segment_age() {
    let (rig, limit) = limited();
    let mut log = open(&rig, &rig.context());
    rig.fill(&mut log, 12, 600);
    let end = log.close().unwrap();
    let (mut log, _) = rig.open(end.0, true).unwrap();
    let later = Timestamp(NOW.0 + 8 * 24 * 3_600_000);
    limit.allow_opens(0);
    assert_eq!(log.apply_retention(end, later).unwrap(), None);
    limit.allow_opens(usize::MAX);
    assert_eq!(
        log.apply_retention(end, later).unwrap().unwrap().log_start,
        end
    );
}

#[test]
fn log_emptied_by_retention_releases_its_directory_descriptor() {
    let (rig, limit) = limited();
    let mut log = open(&rig, &rig.context());
    rig.fill(&mut log, 1, 600);
    let checkpoint = |log: &mut Log| {
        let request = log.begin_checkpoint().unwrap();
        request.map(|request| sync(log, &request)).is_some()
    };
    while checkpoint(&mut log) {}
    let later = Timestamp(NOW.0 + 8 * 24 * 3_600_000);
    log.apply_retention(log.log_end(), later).unwrap().unwrap();
    let open_before = limit.held();
    assert!(checkpoint(&mut log));
    assert!(limit.held() < open_before);
    assert!(!checkpoint(&mut log), "once");
}

#[test]
fn retention_reports_a_roll_until_the_new_segment_is_durable() {
    let (_rig, mut log) = Rig::filled(12, 600);
    flush(&mut log);
    let later = Timestamp(NOW.0 + 8 * 24 * 3_600_000);
    for _ in 0..2 {
        let retained = log.apply_retention(log.log_end(), later).unwrap().unwrap();
        assert!(retained.rolled);
    }
    flush(&mut log);
    let retained = log.apply_retention(log.log_end(), later).unwrap().unwrap();
    assert!(!retained.rolled);
}

#[test]
fn finished_segments_keep_their_indexes_when_others_can_be_closed() {
    let (rig, limit) = limited();
    let context = rig.context();
    let mut log = open(&rig, &context);
    rig.fill(&mut log, 40, 150);
    flush(&mut log);
    assert!(!read_all(&log.reader(), 500).is_empty());
    assert!(context.files.open_count() > 4);
    // Descriptors can now be freed only by closing the cached files of older segments.
    limit.allow_additional_open(0);
    for _ in 0..30 {
        log.append_as_leader(vec![batch_of(&[&[1; 600]])], LeaderEpoch(0), NOW)
            .unwrap();
        flush(&mut log);
    }
    let segments = rig.segments();
    let indexes = segment_files(&rig.dir(), "index");
    let times = segment_files(&rig.dir(), "timeindex");
    let (active, _) = segments.last_key_value().unwrap();
    for base in segments.keys().filter(|base| *base != active) {
        assert!(
            indexes.contains_key(base) && times.contains_key(base),
            "{base}"
        );
    }
}

#[test]
fn flush_needs_no_new_descriptor_and_survives_a_directory_rename() {
    let (rig, limit) = limited();
    let context = rig.context();
    let mut log = open(&rig, &context);
    let flusher = Flusher::start(Arc::clone(&context.health), 2).unwrap();
    let flush = |log: &mut Log| {
        let (sender, done) = mpsc::channel();
        let request = log.begin_flush().unwrap();
        let token = request.token();
        assert!(request.dir_handle.is_some());
        flusher.submit(request, Box::new(move |done| sender.send(done).unwrap()));
        done.recv().unwrap().unwrap();
        log.flushed(&token);
    };
    // Roll a segment, so that the flush must sync the directory.
    rig.fill(&mut log, 10, 600);
    limit.allow_opens(0);
    flush(&mut log);
    assert_eq!(log.flushed_end(), log.log_end());
    limit.allow_opens(usize::MAX);
    rig.fill(&mut log, 10, 600);
    std::fs::rename(rig.dir(), rig.root.path().join("elsewhere")).unwrap();
    flush(&mut log);
    assert_eq!(context.health.failure(), None);
}

#[test]
fn open_close_and_set_aside_can_be_retried() {
    let partition = trimaran_commit_log::parse_partition_dir("t-0").unwrap();
    let (mut opened, mut closed, mut aside) = (0, 0, 0);
    for opens in 0..OPENS_MAX {
        let (rig, limit) = limited();
        let dir = logs::open_dir(Arc::clone(&rig.disk), rig.root.path()).unwrap();
        let open = || logs::open_log(&dir, "t-0", topic_id(), rig.config.clone());
        limit.allow_opens(opens);
        let first = open();
        limit.allow_opens(usize::MAX);
        let (mut log, _) = first.unwrap_or_else(|error| {
            assert!(matches!(error, OpenError::Io { .. }), "{opens}: {error}");
            opened += 1;
            open().unwrap()
        });
        log.assign_epoch(LeaderEpoch(0), Offset::ZERO).unwrap();
        rig.fill(&mut log, 12, 600);
        flush(&mut log);
        rig.fill(&mut log, 1, 60);
        let end = log.log_end();
        limit.allow_opens(opens);
        let close_result = log.close();
        limit.allow_opens(usize::MAX);
        closed += usize::from(close_result.is_err());
        let (log, _) = open().unwrap();
        assert_eq!(log.log_end(), end, "{opens}");
        log.discard();
        limit.allow_opens(opens);
        let moved = dir.retire_logs(std::slice::from_ref(&partition), RetireReason::Stray);
        limit.allow_opens(usize::MAX);
        assert_eq!(dir.context().health.failure(), None, "{opens}");
        aside += usize::from(moved.is_err());
        dir.retire_logs(std::slice::from_ref(&partition), RetireReason::Stray)
            .unwrap();
        assert_eq!(dir.strays().unwrap(), 1);
        // Syncing a log that has been set aside does nothing.
        dir.sync_log(&partition).unwrap();
        assert_eq!(dir.context().health.failure(), None);
    }
    assert!(
        opened > 3 && closed > 1 && aside > 1,
        "{opened}, {closed}, {aside}"
    );
}

/// Rolling a segment is atomic: if it fails, the append is rejected and can be retried.
#[test]
fn roll_without_descriptors_never_drops_the_indexes() {
    for has_aborted in [false, true] {
        let mut failures = 0;
        for opens in 0..OPENS_MAX {
            let (rig, limit) = limited();
            let context = rig.context();
            let mut log = open(&rig, &context);
            if has_aborted {
                append(&mut log, vec![sequenced_batch(1, 0, 0, 1, true)]).unwrap();
                let abort = end_marker((1, 0), TransactionEnd::Abort);
                log.append_as_coordinator(vec![abort], LeaderEpoch(0), NOW)
                    .unwrap();
            }
            rig.fill(&mut log, 5, 200);
            assert_eq!(rig.segments().len(), 1);
            let larger = || vec![batch_of(&[&[1; 1500]])];
            limit.allow_opens(opens);
            let appended = log.append_as_leader(larger(), LeaderEpoch(0), NOW);
            limit.allow_opens(usize::MAX);
            if let Err(error) = appended {
                assert!(matches!(error, AppendError::NoSpace { .. }), "{error}");
                failures += 1;
                log.append_as_leader(larger(), LeaderEpoch(0), NOW).unwrap();
            }
            assert_eq!(context.health.failure(), None, "{opens}");
            assert_eq!(rig.segments().len(), 2);
            let mut kinds = vec!["index", "timeindex"];
            kinds.extend(has_aborted.then_some("txnindex"));
            for kind in kinds {
                let finished = segment_files(&rig.dir(), kind).remove(&0);
                let bytes = finished.map_or(0, |path| std::fs::metadata(path).unwrap().len());
                assert!(bytes > 0, "{opens} {kind}");
            }
        }
        assert!(failures > 2, "{failures}");
    }
}
