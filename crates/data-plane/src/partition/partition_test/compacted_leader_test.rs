//! Tests replication from a compacted log, one batch per response.

use std::sync::Arc;

use bytes::Bytes;
use trimaran_commit_log::{
    CleanControl, CleanJob, CleanedSegment, Cleaner, CleanerSettings, CompactionSettings, Log,
    LogConfig, LogContext, LogOpenParams, RealDisk, ReplaceError, ReplacedFiles,
};
use trimaran_records::{BatchBuilder, TimestampType};
use trimaran_types::{LeaderEpoch, Offset, Timestamp, TopicId};

use super::fixture::{Fixture, LOCAL, PEER, assignment, fixture};
use crate::partition::AssignedRole;

const NOW: Timestamp = Timestamp(1_700_000_000_000);

struct Owned<'a>(&'a mut Log);

impl CleanControl for Owned<'_> {
    fn throttle(&mut self, _bytes: u64) -> Option<std::time::Duration> {
        Some(std::time::Duration::ZERO)
    }

    fn replace(&mut self, cleaned: CleanedSegment) -> Result<ReplacedFiles, ReplaceError> {
        self.0.replace_segments(&cleaned)
    }
}

fn append(log: &mut Log, key: &str, value: &str) {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    let (key, value) = (Some(key.as_bytes()), Some(value.as_bytes()));
    builder.push(NOW, key, value, &[]).unwrap();
    let batches = vec![builder.build().unwrap()];
    log.append_as_leader(batches, LeaderEpoch(0), NOW).unwrap();
}

fn flush(log: &mut Log) {
    while let Some(request) = log.begin_flush() {
        let synced = request.files.iter().try_for_each(|file| file.sync_data());
        synced.unwrap();
        log.flushed(&request.token());
    }
}

fn clean(log: &mut Log) {
    let reader = log.reader();
    let settings = CompactionSettings {
        dirty_ratio_min: 0.0,
        ..CompactionSettings::default()
    };
    let limit = log.flushed_end();
    let plan = reader.plan_cleaning(limit, &settings, NOW).unwrap();
    let (config, producer_ends) = (log.config().clone(), log.producer_positions());
    let job = CleanJob {
        log: &reader,
        config: &config,
        plan,
        settings: &settings,
        producer_ends: &producer_ends,
        now: NOW,
    };
    let mut cleaner = Cleaner::new(CleanerSettings::default());
    cleaner.clean(&job, &mut Owned(log)).unwrap();
}

/// Creates a compacted log in which few of 200 records remain, nearly all after a gap.
fn compacted(dir: &std::path::Path) -> Log {
    let context = LogContext::standalone(Arc::new(RealDisk), dir);
    let config = LogConfig {
        segment_bytes: 2048,
        compacted: true,
        tail_bytes_max: 0,
        ..LogConfig::default()
    };
    let open_as = LogOpenParams {
        topic_id: TopicId::from_uuid(uuid::Uuid::from_u128(7)),
        recovery_point: Offset::ZERO,
        log_start: None,
        clean_shutdown: false,
    };
    let (mut log, _) = Log::open(&context, &dir.join("t-0"), config, open_as).unwrap();
    log.assign_epoch(LeaderEpoch(0), Offset::ZERO).unwrap();
    for number in 0..200 {
        append(
            &mut log,
            ["a", "b", "c", "d"][number / 7 % 4],
            &number.to_string(),
        );
    }
    flush(&mut log);
    clean(&mut log);
    log
}

fn read_all(log: &trimaran_commit_log::LogReader) -> Bytes {
    let (mut bytes, mut from) = (Vec::new(), log.log_start());
    while from < log.log_end() {
        let read = log.read(from, Offset(i64::MAX), 1).unwrap();
        let header = trimaran_records::BatchHeader::parse(&read).unwrap();
        from = header.next_offset();
        bytes.extend_from_slice(&read);
    }
    bytes.into()
}

/// Replicates the whole log, one batch per response, and returns how many responses started after a
/// gap.
async fn replicate(follower: &Fixture, leader: &Log) -> usize {
    let (reader, end) = (leader.reader(), leader.log_end());
    let mut gaps = 0;
    let mut position = follower.position().await;
    while position.fetch_offset < end {
        let bytes = reader.read(position.fetch_offset, end, 1).unwrap();
        let header = trimaran_records::BatchHeader::parse(&bytes).unwrap();
        gaps += usize::from(header.base_offset > position.fetch_offset);
        let next = follower
            .fetched(position, follower.result(end.0, bytes))
            .await;
        assert!(!next.pause, "at {}", position.fetch_offset);
        position = next.position.unwrap();
        assert_eq!(position.fetch_offset, header.next_offset());
    }
    gaps
}

#[tokio::test]
async fn new_replica_replicates_a_compacted_log_with_gaps() {
    let dir = tempfile::tempdir().unwrap();
    let leader = compacted(dir.path());
    // The topic is no longer compacted, so only the fetched batches reveal the gaps.
    let follower = fixture();
    let role = AssignedRole::Follower { leader: PEER };
    follower
        .handle
        .assign(assignment(role, &[PEER, LOCAL], 0, 1))
        .await;
    let gaps = replicate(&follower, &leader).await;
    assert!(gaps > 3, "{gaps}");
    let copied = read_all(follower.handle.reader());
    assert!(copied == read_all(&leader.reader()), "the same batches");
    assert!(
        follower
            .temp_dir
            .path()
            .join("flights-0/gaps-allowed")
            .exists()
    );
    let status = follower
        .wait_for_status(|status| status.high_watermark == leader.log_end())
        .await;
    assert_eq!(status.log_end, leader.log_end());
}

#[tokio::test]
async fn replica_resumes_after_the_leader_compacts() {
    let dir = tempfile::tempdir().unwrap();
    let mut leader = compacted(dir.path());
    let follower = fixture();
    let role = AssignedRole::Follower { leader: PEER };
    follower
        .handle
        .assign(assignment(role, &[PEER, LOCAL], 0, 1))
        .await;
    replicate(&follower, &leader).await;
    let was_at = follower.position().await.fetch_offset;
    for number in 200..400 {
        append(&mut leader, ["a", "b"][number / 7 % 2], &number.to_string());
    }
    flush(&mut leader);
    clean(&mut leader);
    let next = leader.reader().read(was_at, leader.log_end(), 1).unwrap();
    let header = trimaran_records::BatchHeader::parse(&next).unwrap();
    assert!(
        header.base_offset > was_at,
        "the next response starts after a gap"
    );
    replicate(&follower, &leader).await;
    assert_eq!(follower.position().await.fetch_offset, leader.log_end());
}
