//! Tests that a replica whose owner has panicked keeps its log, and returns to service.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use trimaran_sim_disk::{Call, CallAction, Rule, RuledDisk};
use trimaran_types::replica::RequiredAcks;
use trimaran_types::{BrokerId, TopicIdPartition};

use super::pair::{ONE, Pair, TWO, batch, read_all};

/// Panics at the next write to a segment, once it is set.
#[derive(Debug, Clone, Default)]
struct PanicAtWrite(Arc<AtomicBool>);

impl Rule for PanicAtWrite {
    fn on(&self, call: Call<'_>, path: &Path) -> io::Result<CallAction> {
        if matches!(call, Call::Write(_)) && path.extension() == Some("log".as_ref()) {
            assert!(!self.0.swap(false, Ordering::SeqCst), "on purpose");
        }
        Ok(CallAction::Execute)
    }
}

/// Commits two records, and makes the leader, broker 1, panic. The controllers do not know it yet.
async fn panicked_leader(brokers: &[BrokerId]) -> (Pair, TopicIdPartition) {
    let mut pair = Pair::start().await;
    let rule = PanicAtWrite::default();
    pair.disk = Arc::new(RuledDisk::new(rule.clone()));
    pair.stop(ONE).await;
    pair.restart(ONE).await;
    let id = pair.create("flights", brokers, brokers).await;
    for text in ["a", "b"] {
        pair.append(ONE, id, text).await.unwrap();
    }
    rule.0.store(true, Ordering::SeqCst);
    let replicas = Arc::clone(&pair.broker(ONE).replicas);
    let append = || {
        replicas.append(
            id,
            vec![batch("x")],
            RequiredAcks::All,
            Duration::from_secs(60),
        )
    };
    let during = append().await.unwrap_err().to_string();
    drop(
        replicas
            .reports()
            .wait_for(|report| !report.damaged.is_empty())
            .await,
    );
    let after = append().await.unwrap_err().to_string();
    for text in [&during, &after, &replicas.out_of_service_reasons()[0]] {
        assert!(text.contains("bug in Trimaran"), "{text}");
    }
    (pair, id)
}

fn records(pair: &Pair, id: TopicIdPartition) -> Vec<String> {
    read_all(&pair.broker(ONE).replicas.get(id).unwrap())
}

#[tokio::test]
async fn panicked_leader_rejoins_with_its_own_log() {
    let (mut pair, id) = panicked_leader(&[ONE, TWO]).await;
    pair.forward_reports(ONE);
    pair.until_out_of_service(ONE, &[]).await;
    pair.until_isr(id, &[TWO, ONE]).await;
    pair.append(TWO, id, "c").await.unwrap();
    assert_eq!(records(&pair, id), ["a", "b", "c"]);
    assert!(pair.dirs_ending_in(ONE, "-damaged").is_empty());
}

#[tokio::test]
async fn only_replica_leads_again_after_a_panic_without_a_restart() {
    let (mut pair, id) = panicked_leader(&[ONE]).await;
    pair.forward_reports(ONE);
    pair.append(ONE, id, "c").await.unwrap();
    assert_eq!(records(&pair, id), ["a", "b", "c"]);
    assert!(pair.dirs_ending_in(ONE, "-damaged").is_empty());
}

#[tokio::test]
async fn log_that_fails_verification_after_a_panic_is_quarantined() {
    let (mut pair, id) = panicked_leader(&[ONE, TWO]).await;
    pair.damage(ONE, "flights-0");
    pair.forward_reports(ONE);
    pair.until_out_of_service(ONE, &[]).await;
    pair.until_isr(id, &[TWO, ONE]).await;
    assert_eq!(records(&pair, id), ["a", "b"]);
    assert_eq!(pair.dirs_ending_in(ONE, "-damaged").len(), 1);
}
