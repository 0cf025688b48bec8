//! Tests the basic behaviour of a cleaner pass.

use trimaran_commit_log::{CleanError, CleanerSettings, Log, LogConfig};
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use crate::clean_rig::{CleanerPass, keyed, records};
use crate::rig::{NOW, Rig, batch_of, flush};

pub(crate) fn rig() -> Rig {
    let mut rig = Rig::new();
    rig.config = LogConfig {
        compacted: true,
        segment_bytes: 1024,
        ..rig.config
    };
    rig
}

/// Appends a one-record batch with the value `v<offset>` for each key, and flushes.
pub(crate) fn append(log: &mut Log, keys: &[&str]) {
    let epoch = log.latest_epoch().unwrap();
    for key in keys {
        let value = format!("v{}", log.log_end());
        let batch = keyed(&[(key, Some(&value))]);
        log.append_as_leader(vec![batch], epoch, NOW).unwrap();
    }
    flush(log);
}

fn roll(log: &mut Log, rig: &Rig) {
    let before = rig.segments().len();
    while rig.segments().len() == before {
        append(log, &["filler"]);
    }
}

pub(crate) fn last_values(log: &Log) -> Vec<(String, String)> {
    let mut last = std::collections::BTreeMap::new();
    for (_, key, value) in records(&log.reader()) {
        match value {
            Some(value) => last.insert(key, value),
            None => last.remove(&key),
        };
    }
    last.into_iter().collect()
}

#[test]
fn gaps_must_be_allowed_before_compaction() {
    let mut rig = rig();
    rig.config.compacted = false;
    let mut log = rig.fresh();
    append(&mut log, &["a"].repeat(40));
    assert!(
        CleanerPass::default().run(&mut log).is_none(),
        "not compacted"
    );
    assert!(!rig.dir().join("gaps-allowed").exists());
    log.allow_gaps().unwrap();
    assert!(rig.dir().join("gaps-allowed").exists());
    CleanerPass::default().run(&mut log).unwrap().unwrap();
    assert_eq!(last_values(&log).len(), 1);
}

#[test]
fn full_offset_map_ends_the_pass_and_the_next_pass_continues() {
    let rig = rig();
    let mut log = rig.fresh();
    let keys: Vec<String> = (0..120).map(|n| format!("k{}", n % 60)).collect();
    let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
    append(&mut log, &keys);
    roll(&mut log, &rig);
    let before = last_values(&log);
    let pass = CleanerPass {
        cleaner: CleanerSettings {
            map_bytes_max: 24 * 20,
            io_bytes: 300,
        },
        ..CleanerPass::default()
    };
    let mut ends = Vec::new();
    while let Some(report) = pass.run(&mut log) {
        ends.push(report.unwrap().clean_end.0);
        assert_eq!(last_values(&log), before);
    }
    assert!(ends.len() > 3 && ends.is_sorted(), "{ends:?}");
    let stored = records(&log.reader());
    let below: Vec<_> = stored.iter().filter(|r| r.0 < 120).map(|r| &r.1).collect();
    assert_eq!(below.len(), 60);
}

#[test]
fn stopped_pass_leaves_a_valid_log_and_no_temporary_files() {
    for steps_max in 1..40 {
        let rig = rig();
        let mut log = rig.fresh();
        append(&mut log, &["a", "b", "c"].repeat(25));
        let before = last_values(&log);
        let pass = CleanerPass {
            steps_max,
            ..CleanerPass::default()
        };
        match pass.run(&mut log).unwrap() {
            Err(CleanError::Stopped) => {}
            Ok(_) => assert!(steps_max > 10),
            Err(error) => panic!("{error}"),
        }
        assert_eq!(last_values(&log), before, "{steps_max}");
        let entries = std::fs::read_dir(rig.dir()).unwrap();
        for name in entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()) {
            let is_expected = ["log", "index", "timeindex", "leader-epoch-checkpoint"]
                .iter()
                .chain(&["partition.metadata", "gaps-allowed", "snapshot"])
                .any(|end| name.ends_with(end));
            assert!(is_expected, "{name}");
        }
        CleanerPass::default().run(&mut log).unwrap().unwrap();
        assert_eq!(last_values(&log), before);
    }
}

#[test]
fn appends_after_truncation_below_the_clean_end_are_dirty() {
    let rig = rig();
    let mut log = rig.fresh();
    append(&mut log, &["a", "b"].repeat(40));
    let clean_end = CleanerPass::default()
        .run(&mut log)
        .unwrap()
        .unwrap()
        .clean_end;
    log.truncate_to(Offset(10)).unwrap();
    // Append past the old clean end. If the cleaner still used it, no pass would deduplicate these
    // records.
    append(&mut log, &["q"; 50]);
    append(&mut log, &["r"; 40]);
    assert!(log.log_end() > clean_end);
    let report = CleanerPass::default().run(&mut log).unwrap().unwrap();
    let stored = records(&log.reader()).into_iter();
    let below = stored.filter(|r| r.1 == "q" && r.0 < report.clean_end.0);
    assert_eq!(below.count(), 1);
}

#[test]
fn records_without_a_key_are_removed_and_counted() {
    let rig = rig();
    let mut log = rig.fresh();
    log.append_as_leader(vec![batch_of(&[b"x", b"y"])], LeaderEpoch(0), NOW)
        .unwrap();
    roll(&mut log, &rig);
    let report = CleanerPass::default().run(&mut log).unwrap().unwrap();
    assert_eq!(report.records_without_key, 2);
}

#[test]
fn corrupt_segment_is_reported_and_not_modified() {
    let rig = rig();
    let mut log = rig.fresh();
    append(&mut log, &["a"].repeat(40));
    let path = rig.segments().into_values().nth(1).unwrap();
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[70] ^= 1;
    std::fs::write(&path, &bytes).unwrap();
    let error = CleanerPass::default().run(&mut log).unwrap().unwrap_err();
    assert!(error.is_permanent(), "{error}");
    assert_eq!(std::fs::read(&path).unwrap(), bytes);
}

#[test]
fn max_compaction_lag_rolls_the_active_segment() {
    let mut rig = rig();
    rig.config.compaction_lag_ms_max = 50;
    let mut log = rig.fresh();
    append(&mut log, &["a"]);
    let later = Timestamp(NOW.0 + 51);
    log.append_as_leader(vec![keyed(&[("a", None)])], LeaderEpoch(0), later)
        .unwrap();
    assert_eq!(rig.segments().len(), 2);
}

#[test]
fn concurrent_reader_sees_every_key() {
    let rig = rig();
    let mut log = rig.fresh();
    append(&mut log, &["a", "b", "c", "d"].repeat(20));
    let reader = log.reader();
    let stop = std::sync::atomic::AtomicBool::new(false);
    std::thread::scope(|scope| {
        let reading = scope.spawn(|| {
            let mut rounds = 0;
            while !stop.load(std::sync::atomic::Ordering::Relaxed) || rounds == 0 {
                let mut keys: Vec<_> = records(&reader).into_iter().map(|r| r.1).collect();
                keys.sort();
                keys.dedup();
                assert!(keys.len() >= 4);
                rounds += 1;
            }
        });
        for _ in 0..30 {
            append(&mut log, &["a", "b", "c", "d"].repeat(6));
            if let Some(result) = CleanerPass::default().run(&mut log) {
                result.unwrap();
            }
        }
        stop.store(true, std::sync::atomic::Ordering::Relaxed);
        reading.join().unwrap();
    });
}
