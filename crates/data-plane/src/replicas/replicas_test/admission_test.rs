//! Tests the sizes with which a broker admits the replicas that it must copy.

use super::pair::{ONE, Pair, TWO};

#[tokio::test]
async fn copy_is_admitted_with_a_size_from_after_its_assignment() {
    let pair = Pair::start().await;
    let earlier = pair.create("earlier", &[ONE], &[ONE]).await;
    let later = pair.create("later", &[ONE], &[ONE]).await;
    // The survey for the first copy finds the second partition empty.
    pair.reassign(earlier, &[ONE, TWO]);
    pair.until(TWO, earlier, |status| status.leader_epoch.is_some())
        .await;
    pair.append(ONE, later, &"x".repeat(10_000)).await.unwrap();

    pair.reassign(later, &[ONE, TWO]);
    pair.until(TWO, later, |status| status.leader_epoch.is_some())
        .await;
    let reserved = pair.broker(TWO).replicas.reserved_bytes(later);
    assert!(reserved > Some(10_000), "{reserved:?}");
}
