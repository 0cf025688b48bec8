//! Tests when a leader may send a consumer to its follower.

use trimaran_types::Offset;

use super::LONG;
use super::pair::{ONE, Pair, TWO};

#[tokio::test]
async fn leader_delegates_only_offsets_that_the_follower_has() {
    let pair = Pair::start().await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    for text in ["a", "b", "c"] {
        pair.append(ONE, id, text).await.unwrap();
    }
    let (leader, follower) = (&pair.broker(ONE).replicas, &pair.broker(TWO).replicas);
    leader.delete_records(id, Offset(1), LONG).await.unwrap();
    let delegated = (0..6).filter(|offset| leader.delegate_read(id, TWO, Offset(*offset)));
    assert_eq!(delegated.collect::<Vec<_>>(), [1, 2, 3]);
    assert!(!follower.delegate_read(id, ONE, Offset(1)));
    assert!(follower.is_replicating(id, ONE));
    assert!(!leader.is_replicating(id, ONE));
}
