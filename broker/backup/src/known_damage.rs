//! [`KnownDamage`]: what verifications have found. It is kept in the bucket, so that every verdict includes it until a
//! repair has replaced the object.

use serde::{Deserialize, Serialize};
use trimaran_remote_log::{Bucket, ClusterIdentity, RemoteError, RemoteSegment};
use trimaran_types::{Timestamp, TopicIdPartition};

use super::verification::listed_segments;

/// The most objects that are recorded. One is enough for a verdict, and the next verification finds the others again.
const OBJECTS_MAX: usize = 100;

/// A missing or corrupt object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct KnownDamage {
    pub partition: TopicIdPartition,
    pub segment: RemoteSegment,
    /// The partition's name, and the error.
    pub cause: String,
    pub found_at: Timestamp,
}

fn key(cluster: &ClusterIdentity) -> String {
    format!("damage/{cluster}")
}

async fn is_listed(bucket: &Bucket, damage: &KnownDamage) -> Result<bool, RemoteError> {
    match listed_segments(bucket, damage.partition, None, damage.segment.base).await {
        Ok(segments) => Ok(segments.contains(&damage.segment)),
        Err(error) if error.is_damage() => Ok(false),
        Err(error) => Err(error),
    }
}

/// Replaces what is known about the `verified` segments of a partition with the damage that was `found` in them.
pub(super) async fn record(
    bucket: &Bucket,
    (partition, verified): (TopicIdPartition, &[RemoteSegment]),
    found: Vec<KnownDamage>,
) -> Result<(), RemoteError> {
    let key = key(bucket.cluster());
    let (stored, version) = bucket.load_if_intact::<Vec<KnownDamage>>(&key).await?;
    let stored = stored.unwrap_or_default();
    let mut known = found;
    for damage in &stored {
        let is_verified = damage.partition == partition && verified.contains(&damage.segment);
        if !is_verified && (damage.partition != partition || is_listed(bucket, damage).await?) {
            known.push(damage.clone());
        }
    }
    known.truncate(OBJECTS_MAX);
    if known != stored {
        bucket.check_owner().await?;
        bucket.save(&key, &known, version).await?;
    }
    Ok(())
}

/// Returns a damaged object that a selected partition still needs.
pub(super) async fn first(
    bucket: &Bucket,
    cluster: &ClusterIdentity,
    is_selected: impl Fn(TopicIdPartition) -> bool + Send,
) -> Result<Option<KnownDamage>, RemoteError> {
    let (stored, _) = bucket
        .load_if_intact::<Vec<KnownDamage>>(&key(cluster))
        .await?;
    for damage in stored.unwrap_or_default() {
        if is_selected(damage.partition) && is_listed(bucket, &damage).await? {
            return Ok(Some(damage));
        }
    }
    Ok(None)
}
