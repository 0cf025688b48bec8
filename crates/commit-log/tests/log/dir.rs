//! Tests the data directory: its ownership, the state that a restart reads, and the logs that are
//! never deleted automatically.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use trimaran_commit_log::{Log, LogDir, LogDirError, RealDisk, RetireReason, parse_partition_dir};
use trimaran_sim_disk::logs;
use trimaran_types::{
    BrokerEpoch, BrokerId, ClusterId, DirectoryId, LeaderEpoch, Offset, TopicPartition,
};
use uuid::Uuid;

use crate::rig::{Rig, topic_id};

fn open(root: &Path, cluster: u128, node: u32) -> Result<LogDir, LogDirError> {
    let cluster = ClusterId::from_uuid(Uuid::from_u128(cluster));
    let directory = DirectoryId::from_uuid(Uuid::from_u128(77));
    LogDir::open(Arc::new(RealDisk), root, cluster, BrokerId(node), directory)
}

fn partition(name: &str) -> TopicPartition {
    parse_partition_dir(name).unwrap()
}

fn open_log(dir: &LogDir, name: &str) -> Log {
    let opened = logs::open_log(dir, name, topic_id(), Rig::new().config);
    opened.unwrap().0
}

#[test]
fn checkpoint_write_detects_a_vanished_directory() {
    let root = tempfile::tempdir().unwrap();
    let dir = open(root.path(), 1, 1).unwrap();
    dir.write_high_watermarks(&BTreeMap::new()).unwrap();
    fs::rename(root.path().join("logs"), root.path().join("gone")).unwrap();
    let result = dir.write_high_watermarks(&BTreeMap::new());
    assert!(
        matches!(result, Err(LogDirError::DirFailed(_))),
        "{result:?}"
    );
    assert!(dir.context().health.failure().is_some());
    assert!(matches!(
        dir.write_log_starts(),
        Err(LogDirError::DirFailed(_))
    ));
}

#[test]
fn a_directory_has_one_owner() {
    let root = tempfile::tempdir().unwrap();
    let dir = open(root.path(), 1, 1).unwrap();
    let id = dir.directory_id();
    assert!(matches!(
        open(root.path(), 1, 1),
        Err(LogDirError::InUse { .. })
    ));
    drop(dir);
    let other = open(root.path(), 2, 1).unwrap_err();
    assert!(matches!(other, LogDirError::OtherCluster { .. }));
    assert!(other.to_string().contains(
        "to cluster AAAAAAAAAAAAAAAAAAAAAQ, but this node is in cluster AAAAAAAAAAAAAAAAAAAAAg"
    ));
    assert!(matches!(
        open(root.path(), 1, 2),
        Err(LogDirError::OtherNode { .. })
    ));
    assert_eq!(open(root.path(), 1, 1).unwrap().directory_id(), id);
    let meta = fs::read_to_string(root.path().join("meta.properties")).unwrap();
    assert_eq!(
        meta,
        "cluster.id=AAAAAAAAAAAAAAAAAAAAAQ\ndirectory.id=AAAAAAAAAAAAAAAAAAAATQ\nnode.id=1\nversion=1\n"
    );
    fs::remove_file(root.path().join("meta.properties")).unwrap();
    fs::create_dir(root.path().join("logs/t-0")).unwrap();
    assert!(matches!(
        open(root.path(), 1, 1),
        Err(LogDirError::MissingMetaProperties { .. })
    ));
    fs::write(root.path().join("meta.properties"), "version=1\n").unwrap();
    assert!(matches!(
        open(root.path(), 1, 1),
        Err(LogDirError::InvalidMeta { .. })
    ));
}

#[test]
fn clean_shutdown_marker_is_consumed_by_the_next_start() {
    let root = tempfile::tempdir().unwrap();
    let rig = Rig::new();
    let dir = open(root.path(), 1, 1).unwrap();
    assert_eq!(dir.clean_shutdown(), None);
    let mut log = open_log(&dir, "t-3");
    log.assign_epoch(LeaderEpoch(2), Offset(0)).unwrap();
    rig.fill(&mut log, 100, 50);
    log.close().unwrap();
    let marks = BTreeMap::from([(partition("t-3"), Offset(90))]);
    dir.write_high_watermarks(&marks).unwrap();
    dir.mark_clean_shutdown(Some(BrokerEpoch(12))).unwrap();
    drop(dir);
    let read = |name: &str| fs::read_to_string(root.path().join("logs").join(name)).unwrap();
    for (name, content) in [
        ("recovery-point-offset-checkpoint", "0\n2\nt 3 100\n"),
        ("replication-offset-checkpoint", "0\n2\nt 3 90\n"),
    ] {
        let checksum = crc32c::crc32c(content.as_bytes());
        assert_eq!(read(name), format!("{content}#crc32c 0 {checksum}\n"));
    }
    assert_eq!(
        read(".kafka_cleanshutdown"),
        r#"{"brokerEpoch":12,"version":0}"#
    );

    let dir = open(root.path(), 1, 1).unwrap();
    assert_eq!(
        dir.clean_shutdown().unwrap().broker_epoch,
        Some(BrokerEpoch(12))
    );
    assert_eq!(dir.high_watermark(&partition("t-3")), Some(Offset(90)));
    let start = dir.open_params(&partition("t-3"), topic_id());
    assert_eq!(
        (start.recovery_point, start.clean_shutdown),
        (Offset(100), true)
    );
    assert_eq!(open_log(&dir, "t-3").latest_epoch(), Some(LeaderEpoch(2)));
    drop(dir);
    assert_eq!(open(root.path(), 1, 1).unwrap().clean_shutdown(), None);
}

#[test]
fn set_aside_logs_free_their_name_and_strays_are_retained() {
    let root = tempfile::tempdir().unwrap();
    let rig = Rig::new();
    let dir = open(root.path(), 1, 1).unwrap();
    for name in ["a-0", "b-1"] {
        let mut log = open_log(&dir, name);
        log.assign_epoch(LeaderEpoch(0), Offset(0)).unwrap();
        rig.fill(&mut log, 3, 50);
        log.close().unwrap();
    }
    fs::create_dir(dir.logs_dir().join("notes")).unwrap();
    dir.write_recovery_points().unwrap();
    let partitions = dir.partitions().unwrap();
    assert_eq!(
        partitions
            .iter()
            .map(|f| f.partition.to_string())
            .collect::<Vec<_>>(),
        ["a-0", "b-1"]
    );
    assert!(partitions.iter().all(|f| f.topic_id == Some(topic_id())));

    let moved = dir
        .retire_logs(&[partition("a-0")], RetireReason::Delete)
        .unwrap();
    dir.retire_logs(&[partition("b-1")], RetireReason::Stray)
        .unwrap();
    assert!(
        moved[0]
            .file_name()
            .unwrap()
            .to_str()
            .unwrap()
            .starts_with("a-0.")
            && moved[0].exists()
    );
    assert_eq!(dir.partitions().unwrap(), []);
    // A log with the same name is treated as new, not as having lost its records.
    let mut recreated = open_log(&dir, "a-0");
    assert_eq!(recreated.log_end(), Offset(0));
    recreated.assign_epoch(LeaderEpoch(0), Offset(0)).unwrap();
    drop(recreated);
    dir.retire_logs(&[partition("a-0")], RetireReason::Delete)
        .unwrap();

    assert_eq!(dir.remove_deleted().unwrap(), 2);
    let mut remaining: Vec<_> = fs::read_dir(dir.logs_dir())
        .unwrap()
        .map(|entry| entry.unwrap())
        .filter(|entry| entry.file_type().unwrap().is_dir())
        .map(|entry| entry.file_name().into_string().unwrap())
        .collect();
    remaining.sort();
    assert_eq!(remaining.len(), 2);
    assert!(remaining[0].starts_with("b-1.") && remaining[0].ends_with("-stray"));
    assert_eq!(remaining[1], "notes");
}

#[test]
fn lost_log_is_distinguished_from_one_never_registered() {
    let root = tempfile::tempdir().unwrap();
    let dir = open(root.path(), 1, 1).unwrap();
    assert!(dir.has_checkpoints());
    for name in ["a-0", "b-1", "c-2"] {
        drop(open_log(&dir, name));
        if name != "c-2" {
            dir.register_logs(&[partition(name)]).unwrap();
        }
    }
    drop(dir);
    // No recovery point was ever written for any of these logs.
    let dir = open(root.path(), 1, 1).unwrap();
    assert!(dir.has_checkpoints());
    assert_eq!(dir.registered_logs(), [partition("a-0"), partition("b-1")]);
    let start = dir.open_params(&partition("a-0"), topic_id());
    assert_eq!(start.recovery_point, Offset(0));
    assert!(!dir.is_lost(&partition("a-0")).unwrap());
    fs::remove_dir_all(dir.partition_dir(&partition("a-0"))).unwrap();
    let segment = dir.partition_dir(&partition("b-1"));
    fs::remove_file(segment.join("00000000000000000000.log")).unwrap();
    fs::remove_dir_all(dir.partition_dir(&partition("c-2"))).unwrap();
    let lost = ["a-0", "b-1", "c-2"].map(|name| dir.is_lost(&partition(name)).unwrap());
    assert_eq!(lost, [true, true, false]);
    // Once set aside, the logs may be recreated.
    let lost_partitions = [partition("a-0"), partition("b-1")];
    assert_eq!(
        dir.retire_logs(&lost_partitions, RetireReason::Damaged)
            .unwrap()
            .len(),
        1
    );
    assert_eq!(dir.damaged_logs().unwrap(), 1);
    assert!(!dir.is_lost(&partition("a-0")).unwrap());
    assert_eq!(
        dir.remove_deleted().unwrap(),
        0,
        "corrupt logs are retained for the operator"
    );
    drop(dir);
    assert_eq!(open(root.path(), 1, 1).unwrap().registered_logs(), []);
}

#[test]
fn missing_or_corrupt_recovery_checkpoint_is_reported() {
    let root = tempfile::tempdir().unwrap();
    drop(open(root.path(), 1, 1).unwrap());
    let checkpoint = root.path().join("logs/recovery-point-offset-checkpoint");
    let content = fs::read_to_string(&checkpoint).unwrap();
    assert!(content.starts_with("0\n1\n#crc32c 0 "), "{content}");
    fs::write(&checkpoint, "garbage").unwrap();
    assert!(!open(root.path(), 1, 1).unwrap().has_checkpoints());
    fs::remove_file(&checkpoint).unwrap();
    assert!(!open(root.path(), 1, 1).unwrap().has_checkpoints());
}
