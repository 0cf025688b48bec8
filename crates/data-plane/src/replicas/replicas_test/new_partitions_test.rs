//! Tests that creating or changing partitions does not stall writes to others.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use futures_util::future::FutureExt as _;
use trimaran_sim_disk::RuledDisk;
use trimaran_types::Offset;

use super::super::checkpoints::IdleLogs;
use super::bad_disk::BadDisk;
use super::pair::{ONE, Pair, TWO, create_topic, directory};
use crate::partition::{LocalReplicaStatus, PartitionRole};

/// Enough to expose a follower that restarts its fetch for each new partition.
const CREATED_MAX: usize = 40;

#[tokio::test]
async fn new_partitions_do_not_block_existing_fetches() {
    let pair = Pair::start().await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    pair.append(ONE, id, "before").await.unwrap();
    let count = Arc::new(AtomicUsize::new(0));
    let quorum = Arc::clone(&pair.quorum);
    let follower = Arc::downgrade(&pair.broker(TWO).replicas);
    let created_so_far = Arc::clone(&count);
    // Add a partition to the follower before each fetch is served.
    let create_one = move || {
        let (quorum, follower) = (Arc::clone(&quorum), follower.clone());
        let number = created_so_far.fetch_add(1, Ordering::Relaxed);
        async move {
            if number >= CREATED_MAX {
                return;
            }
            let both = [ONE, TWO];
            let id = create_topic(&quorum, &format!("new-{number}"), &both, &both, 0);
            let follows = || {
                let handle = follower.upgrade()?.get(id)?;
                handle.status().leader_epoch
            };
            while follows().is_none() {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        }
        .boxed()
    };
    assert!(
        pair.fetches
            .before_response
            .set(Box::new(create_one))
            .is_ok()
    );
    let appended = pair.append(ONE, id, "meanwhile").await.unwrap();
    assert_eq!(appended.base_offset, Some(Offset(1)));
    let created = count.load(Ordering::Relaxed);
    assert!(created < CREATED_MAX, "the append waited for all new logs");
}

#[tokio::test]
async fn new_partitions_interrupt_the_long_poll_on_the_same_stream() {
    const CREATED: u32 = 20;
    let pair = Pair::start().await;
    let both = [ONE, TWO];
    let id = pair.create("flights", &both, &both).await;
    pair.append(ONE, id, "before").await.unwrap();
    let streams = || pair.fetches.streams.load(Ordering::Relaxed);
    let (before, started) = (streams(), Instant::now());
    for number in 0..CREATED {
        let id = pair.create(&format!("new-{number}"), &both, &both).await;
        pair.append(ONE, id, "a").await.unwrap();
    }
    assert_eq!(streams(), before);
    let polls = pair.context(TWO).replication.fetch_wait_max * CREATED;
    assert!(started.elapsed() < polls / 2, "{:?}", started.elapsed());
}

#[tokio::test]
async fn slow_log_creation_does_not_delay_leader_changes() {
    let disk = BadDisk::default();
    let mut pair = Pair::start().await;
    assert!(pair.stop(TWO).await);
    pair.disk = Arc::new(RuledDisk::new(disk.clone()));
    pair.restart(TWO).await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    pair.append(ONE, id, "before").await.unwrap();
    disk.hang_lists(&pair.log_dir(TWO, "slow-0"));
    let slow = pair.create_without_waiting("slow", &[ONE, TWO]);
    pair.until(ONE, slow, |status| status.role == PartitionRole::Leader)
        .await;
    for (leader, text) in [(TWO, "a"), (ONE, "b"), (TWO, "c")] {
        pair.elect(id, leader);
        pair.until(leader, id, |status| status.role == PartitionRole::Leader)
            .await;
        pair.append(leader, id, text).await.unwrap();
    }
    // A replica that is removed during its creation is deleted afterwards.
    assert!(pair.broker(TWO).replicas.get(slow).is_none());
    pair.delete(slow);
    let again = pair.create_without_waiting("slow", &[ONE, TWO]);
    disk.repair();
    pair.until(TWO, again, |status| status.role == PartitionRole::Follower)
        .await;
    assert!(pair.broker(TWO).replicas.get(slow).is_none());
    pair.append(ONE, again, "a").await.unwrap();
}

#[tokio::test]
async fn a_checkpoint_waiting_for_the_disk_does_not_block_requests() {
    let disk = BadDisk::default();
    let mut pair = Pair::start().await;
    assert!(pair.stop(ONE).await);
    pair.disk = Arc::new(RuledDisk::new(disk.clone()));
    pair.restart(ONE).await;
    let waiting = pair.create("flights", &[ONE], &[ONE]).await;
    pair.append(ONE, waiting, "a").await.unwrap();
    let id = pair.create("others", &[ONE], &[ONE]).await;
    let epochs = "leader-epoch-checkpoint.tmp";
    disk.hang_syncs(&pair.log_dir(ONE, "flights-0").join(epochs));
    let replicas = Arc::clone(&pair.broker(ONE).replicas);
    let checkpoint = tokio::spawn(async move {
        let mut at_rest = IdleLogs::default();
        replicas
            .advance_recovery_points(directory(ONE, 0), &mut at_rest)
            .await;
    });
    let started = Instant::now();
    for _ in 0..20 {
        pair.append(ONE, id, "b").await.unwrap();
    }
    assert!(started.elapsed() < Duration::from_secs(5));
    assert!(!checkpoint.is_finished());
    disk.repair();
    checkpoint.await.unwrap();
}

#[tokio::test]
async fn bulk_election_reaches_every_partition() {
    let pair = Pair::start().await;
    let names = (0..250).map(|number| format!("many-{number}"));
    let ids: Vec<_> = names
        .map(|name| pair.create_without_waiting(&name, &[ONE, TWO]))
        .collect();
    for (leader, follower) in [(ONE, TWO), (TWO, ONE)] {
        pair.elect_in(&ids, leader);
        for id in &ids {
            let leads = |status: &LocalReplicaStatus| status.role == PartitionRole::Leader;
            pair.until(leader, *id, leads).await;
            let follows = |status: &LocalReplicaStatus| status.role == PartitionRole::Follower;
            pair.until(follower, *id, follows).await;
        }
    }
}
