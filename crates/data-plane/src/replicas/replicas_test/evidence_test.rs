//! Tests that a broker discards committed records, or starts an empty log, only with evidence.

use std::sync::Arc;

use trimaran_metadata::record::{
    Config, ConfigResourceType, PartitionChange, RemoveTopic, RestoreTopic, SoftDeleteTopic,
};
use trimaran_metadata::{ChangeReason, MetadataVersion, RECOVERY_GAP};
use trimaran_types::{MetadataOffset, Offset, Timestamp, TopicIdPartition};

use super::pair::{ONE, Pair, TWO, read_all};
use super::quorum::directory;
use crate::partition::PartitionRole;

/// Starts a pair that keeps replica histories, and in which one replica can commit records.
async fn start_pair() -> Pair {
    let pair = Pair::start().await;
    let min_isr = Config {
        resource_type: ConfigResourceType::Broker,
        resource_name: String::new(),
        name: "min.insync.replicas".to_owned(),
        value: Some("1".to_owned()),
    };
    pair.quorum
        .change(&[MetadataVersion::V11.record().into(), min_isr.into()]);
    pair
}

/// Returns a pair in which both brokers have "a", and broker 1 leads.
async fn replicated_record() -> (Pair, TopicIdPartition) {
    let pair = start_pair().await;
    let id = pair.create("t", &[ONE, TWO], &[ONE, TWO]).await;
    pair.append(ONE, id, "a").await.unwrap();
    (pair, id)
}

fn only_broker_two(id: TopicIdPartition, reason: ChangeReason) -> PartitionChange {
    PartitionChange {
        leader: Some(Some(TWO)),
        isr: Some(vec![TWO]),
        ..PartitionChange::new(id.topic_id, id.partition, reason)
    }
}

fn move_to_broker_two(pair: &Pair, id: TopicIdPartition) {
    let change = PartitionChange {
        replicas: Some(vec![TWO]),
        directories: Some(vec![directory(TWO)]),
        ..only_broker_two(id, ChangeReason::Reassigned)
    };
    pair.quorum.change(&[change.into()]);
}

/// Returns a pair in which broker 2 was elected cleanly, although only broker 1 has "b".
async fn leader_without_a_committed_record() -> (Pair, TopicIdPartition) {
    let (mut pair, id) = replicated_record().await;
    assert!(pair.stop(TWO).await);
    pair.shrink_isr(id, &[ONE]);
    pair.append(ONE, id, "b").await.unwrap();
    pair.set_isr(id, TWO, &[TWO]);
    pair.restart(TWO).await;
    pair.until(ONE, id, |status| status.kept_from == Some(Offset(1)))
        .await;
    (pair, id)
}

const fn soft_deletion(id: TopicIdPartition) -> SoftDeleteTopic {
    SoftDeleteTopic {
        topic_id: id.topic_id,
        deleted_at: Timestamp(0),
        offset: MetadataOffset::ZERO,
        expires_at: Timestamp(1),
        was_mirrored: false,
        has_purged_namesake: false,
    }
}

fn restore_on_broker_two(pair: &Pair, id: TopicIdPartition) {
    let topic_id = id.topic_id;
    let election = only_broker_two(id, ChangeReason::Elected);
    pair.quorum
        .change(&[RestoreTopic { topic_id }.into(), election.into()]);
}

fn recover_quorum_without(pair: &Pair, id: TopicIdPartition) {
    pair.quorum.image.send_modify(|image| {
        let topic_id = id.topic_id;
        let mut recovered = image
            .replay_pending(&[RemoveTopic { topic_id }.into()])
            .unwrap();
        recovered.position.next_offset = image.position.next_offset.plus(RECOVERY_GAP.into());
        *image = Arc::new(recovered);
    });
}

async fn until(condition: impl Fn() -> bool) {
    let reached = async {
        while !condition() {
            tokio::time::sleep(std::time::Duration::from_millis(5)).await;
        }
    };
    let timeout = std::time::Duration::from_secs(60);
    tokio::time::timeout(timeout, reached).await.unwrap();
}

async fn until_set_aside(pair: &Pair) {
    until(|| pair.broker(ONE).replicas.dirs().strays_kept() > 0).await;
}

#[tokio::test]
async fn committed_record_is_kept_across_a_restart_until_an_unclean_election() {
    let (mut pair, id) = leader_without_a_committed_record().await;
    assert!(pair.stop(ONE).await);
    pair.restart(ONE).await;
    pair.until(ONE, id, |status| status.kept_from.is_some())
        .await;
    let replica = pair.broker(ONE).replicas.get(id).unwrap();
    assert_eq!(read_all(&replica), ["a", "b"]);

    let election = only_broker_two(id, ChangeReason::ElectedUncleanly);
    pair.quorum.change(&[election.into()]);
    pair.until_isr(id, &[TWO, ONE]).await;
    assert_eq!(read_all(&replica), ["a"]);
    assert_eq!(replica.status().kept_from, None);
    // The next record at offset 1 must not count as committed after a crash.
    let checkpoint = pair.log_dir(ONE, "replication-offset-checkpoint");
    let checkpoint = std::fs::read_to_string(checkpoint).unwrap();
    assert!(checkpoint.contains("t 0 1\n"), "{checkpoint}");
}

#[tokio::test]
async fn move_sets_aside_the_log_with_kept_records() {
    let (pair, id) = leader_without_a_committed_record().await;
    move_to_broker_two(&pair, id);
    until_set_aside(&pair).await;
    assert_eq!(pair.broker(ONE).replicas.dirs().committed_strays_kept(), 1);
}

#[tokio::test]
async fn broker_that_learns_of_an_election_and_a_move_at_once_keeps_its_log() {
    let (mut pair, id) = replicated_record().await;
    assert!(pair.stop(TWO).await);
    pair.shrink_isr(id, &[ONE]);
    pair.append(ONE, id, "b").await.unwrap();
    let election = only_broker_two(id, ChangeReason::Elected);
    let moved = PartitionChange {
        replicas: Some(vec![TWO]),
        directories: Some(vec![directory(TWO)]),
        ..PartitionChange::new(id.topic_id, id.partition, ChangeReason::Reassigned)
    };
    pair.quorum.change(&[election.into(), moved.into()]);
    // Without a response from the leader, nothing is known to be lost.
    let replicas = Arc::clone(&pair.broker(ONE).replicas);
    until(|| replicas.dirs().has_uncompared_strays()).await;
    assert_eq!(replicas.dirs().committed_strays_kept(), 0);
    pair.restart(TWO).await;
    until(|| replicas.dirs().committed_strays_kept() == 1).await;
}

#[tokio::test]
async fn returning_broker_keeps_a_moved_log_that_the_leader_may_lack() {
    let (mut pair, id) = leader_without_a_committed_record().await;
    assert!(pair.stop(ONE).await);
    move_to_broker_two(&pair, id);
    let report = pair.restart(ONE).await;
    assert_eq!((report.ended, report.strays), (0, 1));
    assert_eq!(pair.broker(ONE).replicas.dirs().committed_strays_kept(), 1);
}

#[tokio::test]
async fn committed_record_is_kept_after_a_crash_that_follows_a_restoration() {
    let (mut pair, id) = leader_without_a_committed_record().await;
    pair.quorum.change(&[soft_deletion(id).into()]);
    let entry = format!("{} 0 2\n", trimaran_commit_log::parked_name(id).topic);
    let checkpoint = pair.log_dir(ONE, "replication-offset-checkpoint");
    until(|| std::fs::read_to_string(&checkpoint).is_ok_and(|text| text.contains(&entry))).await;
    restore_on_broker_two(&pair, id);
    pair.until(ONE, id, |status| status.kept_from.is_some())
        .await;
    pair.crash(ONE).await;
    pair.restart(ONE).await;
    pair.until(ONE, id, |status| status.kept_from == Some(Offset(1)))
        .await;
}

#[tokio::test]
async fn committed_record_of_a_compacted_log_is_kept_although_the_leader_has_a_longer_tail() {
    let (mut pair, id) = replicated_record().await;
    // From offset 1, broker 2 has "x" and "y", and broker 1 has "b" in a later epoch.
    pair.elect(id, TWO);
    assert!(pair.stop(ONE).await);
    pair.shrink_isr(id, &[TWO]);
    pair.append(TWO, id, "x").await.unwrap();
    pair.append(TWO, id, "y").await.unwrap();
    assert!(pair.stop(TWO).await);
    pair.set_isr(id, ONE, &[ONE]);
    pair.restart(ONE).await;
    pair.append(ONE, id, "b").await.unwrap();
    pair.set_config(id, "cleanup.policy", "compact");
    pair.set_isr(id, TWO, &[TWO]);
    pair.restart(TWO).await;
    pair.until(ONE, id, |status| status.kept_from == Some(Offset(1)))
        .await;
}

#[tokio::test]
async fn parked_log_keeps_its_high_watermark_across_restarts() {
    let (mut pair, id) = leader_without_a_committed_record().await;
    assert!(pair.stop(ONE).await);
    let topic_id = id.topic_id;
    pair.quorum.change(&[soft_deletion(id).into()]);
    // The first start parks the log, and the second finds it parked.
    pair.restart(ONE).await;
    assert!(pair.stop(ONE).await);
    pair.restart(ONE).await;
    let election = only_broker_two(id, ChangeReason::Elected);
    pair.quorum
        .change(&[RestoreTopic { topic_id }.into(), election.into()]);
    pair.until(ONE, id, |status| status.kept_from == Some(Offset(1)))
        .await;
}

#[tokio::test]
async fn running_broker_sets_aside_a_topic_that_a_recovered_quorum_lacks() {
    let (pair, id) = replicated_record().await;
    recover_quorum_without(&pair, id);
    until_set_aside(&pair).await;
}

#[tokio::test]
async fn returning_broker_deletes_a_moved_log_once_the_leader_confirms_its_records() {
    for (has_history, is_leader_running) in
        [(true, true), (true, false), (false, true), (false, false)]
    {
        let (mut pair, id) = replicated_record().await;
        assert!(pair.stop(ONE).await);
        if !has_history {
            pair.quorum.change(&[MetadataVersion::V10.record().into()]);
        }
        move_to_broker_two(&pair, id);
        if !is_leader_running {
            assert!(pair.stop(TWO).await);
        }
        let report = pair.restart(ONE).await;
        let expected = if is_leader_running { (1, 0) } else { (0, 1) };
        assert_eq!((report.ended, report.strays), expected);
        let replicas = Arc::clone(&pair.broker(ONE).replicas);
        assert_eq!(replicas.dirs().committed_strays_kept(), 0);
        if !is_leader_running {
            pair.restart(TWO).await;
            until(|| replicas.dirs().strays_kept() == 0).await;
        }
    }
}

#[tokio::test]
async fn replica_that_joined_the_isr_is_never_created_empty() {
    let mut pair = start_pair().await;
    assert!(pair.stop(TWO).await);
    let id = pair.create_without_waiting("t", &[ONE, TWO]);
    pair.shrink_isr(id, &[ONE]);
    pair.until(ONE, id, |status| status.role == PartitionRole::Leader)
        .await;
    pair.append(ONE, id, "a").await.unwrap();
    // Broker 2 is admitted and elected, but its directory has no trace of the log.
    let admission = only_broker_two(id, ChangeReason::IsrExpanded);
    pair.quorum.change(&[admission.into()]);
    pair.restart(TWO).await;
    pair.until_out_of_service(TWO, &["t-0"]).await;
    assert_eq!(read_all(&pair.broker(ONE).replicas.get(id).unwrap()), ["a"]);
}

#[tokio::test]
async fn first_member_of_the_isr_reports_that_it_started_without_its_log() {
    let (mut pair, _) = replicated_record().await;
    assert!(pair.stop(TWO).await);
    pair.create_without_waiting("newer", &[TWO]);
    pair.restart(TWO).await;
    assert_eq!(pair.broker(TWO).replicas.started_empty(), ["newer-0"]);
}

#[tokio::test]
async fn returning_broker_keeps_a_parked_log_that_was_moved_after_its_restoration() {
    let (mut pair, id) = leader_without_a_committed_record().await;
    assert!(pair.stop(ONE).await);
    pair.quorum.change(&[soft_deletion(id).into()]);
    pair.restart(ONE).await;
    assert!(pair.stop(ONE).await);
    restore_on_broker_two(&pair, id);
    move_to_broker_two(&pair, id);
    pair.restart(ONE).await;
    let dirs = pair.broker(ONE).replicas.dirs();
    until(|| dirs.committed_strays_kept() == 1).await;
}

#[tokio::test]
async fn returning_broker_deletes_a_log_that_was_moved_before_its_topic_was_deleted() {
    let (mut pair, id) = replicated_record().await;
    assert!(pair.stop(ONE).await);
    move_to_broker_two(&pair, id);
    pair.quorum.change(&[soft_deletion(id).into()]);
    let report = pair.restart(ONE).await;
    assert_eq!((report.ended, report.strays), (1, 0));
}

#[tokio::test]
async fn unclean_election_does_not_justify_a_later_truncation_of_its_winner() {
    let (mut pair, id) = replicated_record().await;
    assert!(pair.stop(TWO).await);
    pair.shrink_isr(id, &[ONE]);
    pair.append(ONE, id, "b").await.unwrap();
    let unclean = PartitionChange {
        leader: Some(Some(ONE)),
        ..PartitionChange::new(id.topic_id, id.partition, ChangeReason::ElectedUncleanly)
    };
    pair.quorum.change(&[
        unclean.into(),
        only_broker_two(id, ChangeReason::Elected).into(),
    ]);
    pair.restart(TWO).await;
    pair.until(ONE, id, |status| status.kept_from == Some(Offset(1)))
        .await;
}

#[tokio::test]
async fn moved_log_of_a_deleted_topic_is_compared_after_the_restoration() {
    for lacks_record in [true, false] {
        let (mut pair, id) = if lacks_record {
            leader_without_a_committed_record().await
        } else {
            replicated_record().await
        };
        assert!(pair.stop(ONE).await);
        if !lacks_record {
            pair.shrink_isr(id, &[ONE]);
            pair.set_isr(id, TWO, &[TWO]);
        }
        move_to_broker_two(&pair, id);
        pair.quorum.change(&[soft_deletion(id).into()]);
        let report = pair.restart(ONE).await;
        assert_eq!((report.ended, report.strays), (0, 1));
        assert!(pair.stop(ONE).await);
        pair.restart(ONE).await;
        let dirs = pair.broker(ONE).replicas.dirs();
        assert!(dirs.has_uncompared_strays());
        assert_eq!(dirs.committed_strays_kept(), 0);

        restore_on_broker_two(&pair, id);
        until(|| !dirs.has_uncompared_strays()).await;
        assert_eq!(dirs.committed_strays_kept(), u64::from(lacks_record));
        until(|| dirs.strays_kept() == u64::from(lacks_record)).await;
    }
}

#[tokio::test]
async fn moved_log_whose_name_is_taken_is_compared() {
    let (mut pair, id) = leader_without_a_committed_record().await;
    assert!(pair.stop(ONE).await);
    pair.quorum.change(&[soft_deletion(id).into()]);
    pair.restart(ONE).await;
    let topic_id = pair.create("t", &[ONE], &[ONE]).await.topic_id;
    assert!(pair.stop(ONE).await);
    pair.quorum.change(&[RemoveTopic { topic_id }.into()]);
    restore_on_broker_two(&pair, id);
    move_to_broker_two(&pair, id);
    pair.restart(ONE).await;
    let dirs = pair.broker(ONE).replicas.dirs();
    until(|| dirs.committed_strays_kept() == 1).await;
}

#[tokio::test]
async fn parked_log_that_a_recovered_quorum_lacks_is_set_aside() {
    let (mut pair, id) = replicated_record().await;
    assert!(pair.stop(ONE).await);
    pair.quorum.change(&[soft_deletion(id).into()]);
    pair.restart(ONE).await;
    assert!(pair.stop(ONE).await);
    recover_quorum_without(&pair, id);
    pair.restart(ONE).await;
    until_set_aside(&pair).await;
}

#[tokio::test]
async fn replica_without_a_log_is_reported_while_its_partition_has_no_leader() {
    let mut pair = start_pair().await;
    assert!(pair.stop(TWO).await);
    let id = pair.create_without_waiting("t", &[ONE, TWO]);
    let offline = PartitionChange {
        leader: Some(None),
        isr: Some(Vec::new()),
        ..only_broker_two(id, ChangeReason::BrokerFenced)
    };
    pair.quorum.change(&[offline.into()]);
    pair.restart(TWO).await;
    let reports = pair.broker(TWO).replicas.reports();
    until(|| {
        reports
            .borrow()
            .damaged
            .iter()
            .any(|replica| replica.partition == id)
    })
    .await;
}

#[tokio::test]
async fn damaged_log_is_compared_with_a_leader_that_was_elected_without_an_isr() {
    for lacks_record in [true, false] {
        let (mut pair, id) = replicated_record().await;
        pair.quorum.change(&[MetadataVersion::V12.record().into()]);
        pair.append(ONE, id, "b").await.unwrap();
        assert!(pair.stop(TWO).await);
        pair.shrink_isr(id, &[ONE]);
        if lacks_record {
            pair.append(ONE, id, "c").await.unwrap();
        }
        assert!(pair.stop(ONE).await);
        // Only the first batch is damaged.
        let segment = pair.log_dir(ONE, "t-0").join("00000000000000000000.log");
        let mut bytes = std::fs::read(&segment).unwrap();
        bytes[trimaran_records::BATCH_HEADER_BYTES] ^= 1;
        std::fs::write(segment, bytes).unwrap();
        pair.set_isr(id, TWO, &[TWO]);
        pair.restart(TWO).await;
        pair.restart(ONE).await;
        pair.until_isr(id, &[TWO, ONE]).await;
        until(|| pair.dirs_ending_in(ONE, "_uncompared-damaged").is_empty()).await;
        assert_eq!(pair.dirs_ending_in(ONE, "-damaged").len(), 1);
        let unmatched = pair.dirs_ending_in(ONE, "_unmatched-damaged");
        assert_eq!(unmatched.len(), usize::from(lacks_record));
    }
}

#[tokio::test]
async fn oldest_segment_that_is_lost_before_any_checkpoint_is_copied_again() {
    let (mut pair, id) = replicated_record().await;
    pair.set_config(id, "segment.ms", "1");
    let dir = pair.log_dir(TWO, "t-0");
    let segments = || {
        let files = std::fs::read_dir(&dir).unwrap().flatten();
        files
            .filter(|file| file.path().extension() == Some("log".as_ref()))
            .count()
    };
    while segments() < 2 {
        pair.append(ONE, id, "b").await.unwrap();
    }
    pair.crash(TWO).await;
    pair.shrink_isr(id, &[ONE]);
    std::fs::remove_file(dir.join("00000000000000000000.log")).unwrap();
    drop(std::fs::remove_file(dir.join("leader-epoch-checkpoint")));
    pair.restart(TWO).await;
    pair.until_isr(id, &[ONE, TWO]).await;
    assert_eq!(
        read_all(&pair.broker(TWO).replicas.get(id).unwrap())[0],
        "a"
    );
}
