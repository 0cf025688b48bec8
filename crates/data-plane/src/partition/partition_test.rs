//! Tests one owner with a real log. Each test plays the role of its peers.

mod append_time_test;
mod back_pressure_test;
mod closing_test;
mod compacted_leader_test;
mod durable_start_test;
mod epochs_test;
mod fixture;
mod flushes_test;
mod full_disk_test;
mod gate;
mod new_partition_test;
mod producers_test;
mod slow_disk_test;
mod slow_reads_test;
mod transactions_test;

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::oneshot;
use trimaran_replication::leader::{FetchDecision, FollowerFetch};
use trimaran_types::replica::{DivergingEpoch, FetchPartitionResult, RequiredAcks};
use trimaran_types::{BrokerEpoch, KafkaError, LeaderEpoch, Offset};

use fixture::{
    LOCAL, PEER, SHORT_TIMEOUT, assignment, batch, code_and_outcome, fixture, fixture_with,
    gated_fixture,
};

use super::*;

#[tokio::test]
async fn a_single_replica_acknowledges_what_is_synced_and_serves_it() {
    let fixture = fixture();
    fixture.lead(&[LOCAL], 0, 1).await;
    assert_eq!(
        fixture
            .append(&["a", "b"], RequiredAcks::All)
            .await
            .unwrap(),
        Some(Offset(0))
    );
    assert_eq!(
        fixture.append(&["c"], RequiredAcks::Leader).await.unwrap(),
        Some(Offset(2))
    );
    assert_eq!(
        fixture.append(&["d"], RequiredAcks::None).await.unwrap(),
        None
    );
    let status = fixture
        .wait_for_status(|status| status.high_watermark == Offset(4))
        .await;
    assert_eq!((status.flushed_end, status.log_end), (Offset(4), Offset(4)));
    assert_eq!(fixture.read(0, 0).await.unwrap(), ["a", "b", "c", "d"]);
    assert_eq!(fixture.read(2, 0).await.unwrap(), ["c", "d"]);
    assert_eq!(fixture.read(4, 10).await.unwrap(), [""; 0]);
    let offsets = fixture.handle.offsets().unwrap();
    assert_eq!(
        (offsets.high_watermark, offsets.leader_epoch),
        (Offset(4), LeaderEpoch(0))
    );
    for offset in [5, 900] {
        let error = fixture.read(offset, 0).await.unwrap_err();
        let PartitionError::OffsetOutOfRange {
            log_start,
            high_watermark,
            ..
        } = error
        else {
            panic!("{error:?}");
        };
        assert_eq!((log_start, high_watermark), (Offset(0), Offset(4)));
    }
}

#[tokio::test]
async fn concurrent_appends_return_their_own_offsets() {
    let fixture = fixture();
    fixture.lead(&[LOCAL], 0, 1).await;
    let texts: Vec<String> = (0..200).map(|number| format!("record {number}")).collect();
    let appends = texts.iter().map(|text| fixture.append_one(text));
    let offsets = futures_util::future::join_all(appends).await;
    let read = fixture.read(0, 0).await.unwrap();
    assert_eq!(read.len(), 200);
    for (text, offset) in texts.iter().zip(offsets) {
        assert_eq!(&read[usize::try_from(offset.0).unwrap()], text);
    }
}

#[tokio::test]
async fn an_append_waits_for_the_followers_disk() {
    let fixture = fixture();
    fixture.lead(&[LOCAL, PEER], 0, 2).await;
    fixture.peer_fetches(0, 0, 0).await;
    let append = fixture.append(&["a"], RequiredAcks::All);
    let reading = fixture.read(0, 20_000);
    let follow = async {
        fixture
            .wait_for_status(|status| status.flushed_end == Offset(1))
            .await;
        let reply = fixture.peer_fetches(0, 0, 0).await;
        assert_eq!(
            reply.decision,
            FetchDecision::Read {
                from: Offset(0),
                before: Offset(1)
            }
        );
        // The follower has not flushed the record, so the high watermark does not advance.
        assert_eq!(
            fixture.peer_fetches(1, 0, 0).await.high_watermark,
            Offset(0)
        );
        assert_eq!(
            fixture.peer_fetches(1, 1, 0).await.high_watermark,
            Offset(1)
        );
    };
    let (appended, read, ()) = tokio::join!(append, reading, follow);
    assert_eq!(appended.unwrap(), Some(Offset(0)));
    assert_eq!(read.unwrap(), ["a"]);
}

#[tokio::test]
async fn timeout_keeps_the_records_and_reports_unknown_outcome() {
    let fixture = fixture();
    fixture.lead(&[LOCAL, PEER], 0, 2).await;
    let batches = vec![batch(&["a"])];
    let error = fixture
        .handle
        .append(batches, RequiredAcks::All, SHORT_TIMEOUT)
        .await
        .unwrap_err();
    assert_eq!(
        code_and_outcome(&error),
        (Some(KafkaError::RequestTimedOut), Some("unknown"))
    );
    assert_eq!(fixture.handle.status().log_end, Offset(1));
    assert_eq!(fixture.read(0, 0).await.unwrap(), [""; 0]);
}

#[tokio::test]
async fn append_below_min_isr_writes_nothing() {
    let fixture = fixture();
    fixture.lead(&[LOCAL], 0, 2).await;
    let error = fixture.append(&["a"], RequiredAcks::All).await.unwrap_err();
    assert_eq!(
        code_and_outcome(&error),
        (Some(KafkaError::NotEnoughReplicas), Some("nothing-written"))
    );
    assert_eq!(fixture.handle.status().log_end, Offset(0));
}

#[tokio::test]
async fn raised_min_isr_applies_even_if_log_settings_are_invalid() {
    let fixture = fixture();
    fixture.lead(&[LOCAL], 0, 1).await;
    let mut raised = assignment(AssignedRole::Leader, &[LOCAL], 0, 2);
    Arc::make_mut(&mut raised.settings).log.segment_bytes = 0;
    assert!(fixture.handle.assign(raised).await);
    let error = fixture.append(&["a"], RequiredAcks::All).await.unwrap_err();
    assert_eq!(
        code_and_outcome(&error).0,
        Some(KafkaError::NotEnoughReplicas)
    );
}

#[tokio::test]
async fn non_leader_rejects_appends_and_reads() {
    let fixture = fixture();
    let expected = (
        Some(KafkaError::NotLeaderOrFollower),
        Some("nothing-written"),
    );
    let error = fixture.append(&["a"], RequiredAcks::All).await.unwrap_err();
    assert_eq!(code_and_outcome(&error), expected);
    assert_eq!(
        code_and_outcome(&fixture.read(0, 0).await.unwrap_err()),
        expected
    );
    assert_eq!(
        code_and_outcome(&fixture.handle.offsets().unwrap_err()),
        expected
    );
}

#[tokio::test]
async fn deposed_leader_rejects_pending_appends_and_truncates() {
    let fixture = fixture();
    fixture.lead(&[LOCAL, PEER], 0, 2).await;
    fixture.peer_fetches(0, 0, 0).await;
    let append = fixture.append(&["lost"], RequiredAcks::All);
    let reading = fixture.read(0, 20_000);
    let depose = async {
        fixture
            .wait_for_status(|status| status.flushed_end == Offset(1))
            .await;
        let role = AssignedRole::Follower { leader: PEER };
        let follow = assignment(role, &[LOCAL, PEER], 1, 2);
        assert!(fixture.handle.assign(follow).await);
    };
    let (appended, read, ()) = tokio::join!(append, reading, depose);
    let deposed = Some(KafkaError::NotLeaderOrFollower);
    assert_eq!(
        code_and_outcome(&appended.unwrap_err()),
        (deposed, Some("unknown"))
    );
    assert_eq!(code_and_outcome(&read.unwrap_err()).0, deposed);
    // A delayed fetch from the old epoch is rejected.
    let late = fixture.peer_fetches(1, 1, 0).await.decision;
    assert_eq!(
        late,
        FetchDecision::Rejected(KafkaError::NotLeaderOrFollower)
    );

    // The new leader began its epoch at offset 0.
    let position = fixture.position().await;
    assert_eq!(
        (position.fetch_offset, position.last_fetched_epoch),
        (Offset(1), Some(LeaderEpoch(0)))
    );
    let diverging = DivergingEpoch {
        epoch: LeaderEpoch(0),
        end_offset: Offset(0),
    };
    let shorter = FetchPartitionResult {
        diverging: Some(diverging),
        ..fixture.result(0, Bytes::new())
    };
    let next = fixture.fetched(position, shorter).await;
    let position = next.position.unwrap();
    assert_eq!(
        (
            position.fetch_offset,
            position.last_fetched_epoch,
            next.pause
        ),
        (Offset(0), None, false)
    );

    let copied = batch(&["kept", "too"])
        .stamped(Offset(0), LeaderEpoch(1))
        .into_bytes();
    let next = fixture.fetched(position, fixture.result(1, copied)).await;
    let next = next.position.unwrap();
    assert_eq!(
        (next.fetch_offset, next.flushed_end),
        (Offset(2), Offset(2))
    );
    assert_eq!(next.last_fetched_epoch, Some(LeaderEpoch(1)));
    assert_eq!(fixture.handle.status().high_watermark, Offset(1));

    // After re-election, a delayed fetch response is ignored.
    fixture.lead(&[LOCAL], 2, 1).await;
    fixture
        .wait_for_status(|status| status.high_watermark == Offset(2))
        .await;
    assert_eq!(fixture.read(0, 0).await.unwrap(), ["kept", "too"]);
    let appended = fixture.append(&["more"], RequiredAcks::All).await;
    assert_eq!(appended.unwrap(), Some(Offset(2)));
    let late = fixture.fetched(next, fixture.result(9, Bytes::new())).await;
    assert_eq!(late, NextFetch::STOP);
}

#[tokio::test]
async fn bad_bytes_from_a_leader_pause_the_follower() {
    let fixture = fixture();
    let role = AssignedRole::Follower { leader: PEER };
    assert!(fixture.handle.assign(assignment(role, &[PEER], 1, 1)).await);
    let position = fixture.position().await;
    let whole = batch(&["a"])
        .stamped(Offset(0), LeaderEpoch(1))
        .into_bytes();
    let mut flipped = whole.to_vec();
    *flipped.last_mut().unwrap() ^= 1;
    let newer = batch(&["a"])
        .stamped(Offset(0), LeaderEpoch(2))
        .into_bytes();
    let short = whole.slice(..whole.len() - 1);
    for bad in [Bytes::from(flipped), newer, short, Bytes::from_static(b"x")] {
        let next = fixture.fetched(position, fixture.result(9, bad)).await;
        assert_eq!(
            next,
            NextFetch {
                position: Some(position),
                pause: true
            }
        );
        assert_eq!(fixture.handle.status().high_watermark, Offset(0));
    }
    let next = fixture.fetched(position, fixture.result(9, whole)).await;
    assert_eq!(next.position.unwrap().fetch_offset, Offset(1));
}

#[tokio::test]
async fn follower_reports_its_lag() {
    let fixture = fixture();
    let role = AssignedRole::Follower { leader: PEER };
    assert!(fixture.handle.assign(assignment(role, &[PEER], 1, 1)).await);
    let mut position = fixture.position().await;
    for (offset, lag) in [(0, 2), (1, 1), (2, 0), (3, 0)] {
        let copied = batch(&["a"]).stamped(Offset(offset), LeaderEpoch(1));
        let result = fixture.result(3, copied.into_bytes());
        position = fixture.fetched(position, result).await.position.unwrap();
        let status = fixture.handle.status();
        assert_eq!((status.log_end, status.lag), (Offset(offset + 1), lag));
    }
}

#[tokio::test]
async fn divergence_is_detected_before_the_first_record_of_an_epoch() {
    let fixture = fixture();
    fixture.lead(&[LOCAL], 0, 1).await;
    fixture.append_one("a").await;
    fixture.lead(&[LOCAL], 5, 1).await;
    // The peer has a record of epoch 3, which this leader never saw.
    let fetch = FollowerFetch {
        replica: PEER,
        broker_epoch: BrokerEpoch(2),
        leader_epoch: LeaderEpoch(5),
        fetch_offset: Offset(2),
        flushed_end: Offset(2),
        last_fetched_epoch: Some(LeaderEpoch(3)),
        log_start: Offset(0),
    };
    let (reply, receiver) = oneshot::channel();
    let request = FollowerRequest {
        sends_ahead: false,
        fetch,
        waiter: Arc::default(),
        reply: Some(reply),
    };
    assert!(
        fixture
            .handle
            .send(Event::FollowerFetch(Box::new(request)))
            .await
    );
    let expected = FetchDecision::Diverging {
        epoch: LeaderEpoch(0),
        end: Offset(1),
    };
    assert_eq!(receiver.await.unwrap().decision, expected);
}

#[tokio::test]
async fn pending_append_bytes_are_bounded() {
    let fixture = fixture_with(4_096);
    fixture.lead(&[LOCAL, PEER], 0, 2).await;
    let append = || {
        fixture
            .handle
            .append(vec![batch(&["a"])], RequiredAcks::All, SHORT_TIMEOUT)
    };
    let results = futures_util::future::join_all((0..8).map(|_| append())).await;
    let overloaded: Vec<_> = results
        .iter()
        .filter_map(|result| result.as_ref().err())
        .filter(|error| matches!(error, PartitionError::Overloaded { .. }))
        .collect();
    assert_eq!(overloaded.len(), 5, "{results:?}");
    assert_eq!(code_and_outcome(overloaded[0]).1, Some("nothing-written"));
    // Completed appends release their reservations.
    let again = append().await.unwrap_err();
    assert_eq!(
        code_and_outcome(&again).0,
        Some(KafkaError::RequestTimedOut)
    );
}

#[tokio::test]
async fn batch_over_the_topic_limit_fails_only_its_own_request() {
    let fixture = fixture();
    let mut small = assignment(AssignedRole::Leader, &[LOCAL], 0, 1);
    Arc::make_mut(&mut small.settings).log.batch_bytes_max = 200;
    assert!(fixture.handle.assign(small).await);
    fixture
        .wait_for_status(|status| status.role == PartitionRole::Leader)
        .await;
    let text = "x".repeat(300);
    let texts = [text.as_str()];
    let (large, fits) = tokio::join!(
        fixture.append(&texts, RequiredAcks::All),
        fixture.append(&["a"], RequiredAcks::All),
    );
    let expected = (Some(KafkaError::MessageTooLarge), Some("nothing-written"));
    assert_eq!(code_and_outcome(&large.unwrap_err()), expected);
    assert_eq!(fits.unwrap(), Some(Offset(0)));
}

#[tokio::test]
async fn batch_larger_than_a_segment_fails_only_its_own_request() {
    let fixture = fixture();
    let mut small = assignment(AssignedRole::Leader, &[LOCAL], 0, 1);
    Arc::make_mut(&mut small.settings).log.segment_bytes = 1024;
    assert!(fixture.handle.assign(small).await);
    let status = fixture
        .wait_for_status(|status| status.role == PartitionRole::Leader)
        .await;
    assert_eq!(status.batch_bytes_max, 1024);
    let text = "x".repeat(2_000);
    let texts = [text.as_str()];
    let (large, fits) = tokio::join!(
        fixture.append(&texts, RequiredAcks::All),
        fixture.append(&["a"], RequiredAcks::All),
    );
    let expected = (Some(KafkaError::MessageTooLarge), Some("nothing-written"));
    assert_eq!(code_and_outcome(&large.unwrap_err()), expected);
    assert_eq!(fits.unwrap(), Some(Offset(0)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn busy_mailbox_does_not_delay_deadlines() {
    let fixture = fixture();
    fixture.lead(&[LOCAL, PEER], 0, 1).await;
    let flood = (0..4).map(|_| {
        let handle = fixture.handle.clone();
        tokio::spawn(async move {
            while handle
                .send(Event::GetFetchPosition(oneshot::channel().0))
                .await
            {}
        })
    });
    let flood: Vec<_> = flood.collect();
    let batches = vec![batch(&["a"])];
    let started = tokio::time::Instant::now();
    let error = fixture
        .handle
        .append(batches, RequiredAcks::All, SHORT_TIMEOUT)
        .await
        .unwrap_err();
    flood.iter().for_each(tokio::task::JoinHandle::abort);
    assert_eq!(
        code_and_outcome(&error).0,
        Some(KafkaError::RequestTimedOut)
    );
    // The timeout came from the owner, not from the caller's grace period.
    assert!(started.elapsed() < std::time::Duration::from_secs(4));
}

#[tokio::test]
async fn directory_failure_takes_the_replica_offline() {
    let fixture = fixture();
    fixture.lead(&[LOCAL, PEER], 0, 1).await;
    let waiting = fixture.append(&["a"], RequiredAcks::All);
    let fail = async {
        fixture
            .wait_for_status(|status| status.flushed_end == Offset(1))
            .await;
        let error = std::io::Error::other("the device is gone");
        fixture
            .context
            .health
            .fail("sync", std::path::Path::new("flights-0"), &error);
        let error = fixture.append(&["b"], RequiredAcks::All).await.unwrap_err();
        assert_eq!(
            code_and_outcome(&error).0,
            Some(KafkaError::KafkaStorageError)
        );
    };
    let (waited, ()) = tokio::join!(waiting, fail);
    let failed = (Some(KafkaError::KafkaStorageError), Some("unknown"));
    assert_eq!(code_and_outcome(&waited.unwrap_err()), failed);
    assert_eq!(fixture.handle.status().role, PartitionRole::Failed);
    // A new assignment does not return a failed replica to service.
    assert!(
        fixture
            .handle
            .assign(assignment(AssignedRole::Leader, &[LOCAL], 9, 1))
            .await
    );
    let error = fixture.append(&["c"], RequiredAcks::All).await.unwrap_err();
    assert_eq!(
        code_and_outcome(&error).0,
        Some(KafkaError::KafkaStorageError)
    );
}

#[tokio::test]
async fn a_replica_whose_owner_panicked_has_failed() {
    let (fixture, gate) = gated_fixture();
    fixture.lead(&[LOCAL], 0, 1).await;
    let mut watch = fixture.handle.watch();
    watch.borrow_and_update();
    gate.panic_at_writes();
    let error = fixture.append(&["a"], RequiredAcks::All).await.unwrap_err();
    assert_eq!(code_and_outcome(&error).1, Some("unknown"));
    assert!(error.to_string().contains("bug in Trimaran"), "{error}");
    while watch.changed().await.is_ok() {}
    assert_eq!(fixture.handle.status().role, PartitionRole::Failed);
    let error = fixture.append(&["b"], RequiredAcks::All).await.unwrap_err();
    assert_eq!(
        code_and_outcome(&error).0,
        Some(KafkaError::NotLeaderOrFollower)
    );
    assert!(error.to_string().contains("bug in Trimaran"), "{error}");
}

#[tokio::test]
async fn cleanly_closed_replica_rejects_appends() {
    let fixture = fixture();
    fixture.lead(&[LOCAL], 0, 1).await;
    fixture.append_one("a").await;
    assert_eq!(fixture.handle.close(CloseMode::Clean).await, Ok(()));
    let error = fixture.append(&["b"], RequiredAcks::All).await.unwrap_err();
    assert_eq!(code_and_outcome(&error).1, Some("nothing-written"));
    assert_eq!(fixture.handle.status().role, PartitionRole::Stopped);
    assert!(fixture.handle.close(CloseMode::Clean).await.is_err());
}
