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
