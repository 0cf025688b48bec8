//! Tests of pipelining, of the bulk lane, and of the protocol of earlier releases.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use trimaran_sim_disk::RuledDisk;

use super::bad_disk::BadDisk;
use super::*;

#[tokio::test]
async fn follower_receives_records_during_a_sync_but_acknowledges_none() {
    let disk = BadDisk::default();
    let mut pair = Pair::start().await;
    assert!(pair.stop(TWO).await);
    pair.disk = Arc::new(RuledDisk::new(disk.clone()));
    pair.restart(TWO).await;
    let id = pair.create("t", &[ONE, TWO], &[ONE, TWO]).await;
    pair.append(ONE, id, "first").await.unwrap();
    disk.hang_syncs(&pair.log_dir(TWO, "t-0").join("00000000000000000000.log"));
    let leader = &pair.broker(ONE).replicas;
    for end in 2..=10 {
        leader
            .append(id, vec![batch("a")], RequiredAcks::Leader, LONG)
            .await
            .unwrap();
        pair.until(TWO, id, |status| status.log_end == Offset(end))
            .await;
    }
    assert_eq!(leader.get(id).unwrap().status().high_watermark, Offset(1));
    disk.repair();
    pair.until(ONE, id, |status| status.high_watermark == Offset(10))
        .await;
}

#[tokio::test]
async fn large_batches_move_to_a_second_stream_unless_the_leader_is_of_an_earlier_release() {
    for (is_alternating, streams) in [(false, 2), (true, 1)] {
        let pair = Pair::start().await;
        pair.fetches
            .are_alternating
            .store(is_alternating, Ordering::Relaxed);
        let bulk = pair.create("bulk", &[ONE, TWO], &[ONE, TWO]).await;
        let small = pair.create("small", &[ONE, TWO], &[ONE, TWO]).await;
        let texts: Vec<String> = (0..10)
            .map(|number| number.to_string().repeat(70_000))
            .collect();
        for text in &texts {
            let appended = tokio::join!(pair.append(ONE, bulk, text), pair.append(ONE, small, "a"));
            assert!(matches!(appended, (Ok(_), Ok(_))), "{appended:?}");
        }
        assert_eq!(pair.fetches.streams.load(Ordering::Relaxed), streams);
        assert_eq!(
            read_all(&pair.broker(TWO).replicas.get(bulk).unwrap()),
            texts
        );
    }
}

/// Each query of an owner would cost a record two hand-offs between tasks.
async fn check_records_are_pushed_without_queries() {
    let pair = Pair::start().await;
    let id = pair.create("t", &[ONE, TWO], &[ONE, TWO]).await;
    let queries = || pair.fetches.owner_queries.load(Ordering::Relaxed);
    let mut texts = Vec::new();
    // The second record is too large for a stream's queue, so it is read from the log.
    for bytes in [1, 1024 * 1024 - 70] {
        texts.push("x".repeat(bytes));
        texts.extend((0..100).map(|number| number.to_string()));
    }
    let mut queried_records = 0;
    for text in &texts {
        let before = queries();
        pair.append(ONE, id, text).await.unwrap();
        queried_records += usize::from(queries() != before);
    }
    // A busy machine can make the stream time out and start again.
    assert!((1..20).contains(&queried_records), "{queried_records}");
    assert_eq!(read_all(&pair.broker(TWO).replicas.get(id).unwrap()), texts);
    let end = Offset(texts.len().try_into().unwrap());
    pair.until(TWO, id, |status| status.high_watermark == end)
        .await;
}

#[tokio::test]
async fn records_are_pushed_without_queries_on_one_thread() {
    check_records_are_pushed_without_queries().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn records_are_pushed_without_queries_on_four_threads() {
    check_records_are_pushed_without_queries().await;
}
