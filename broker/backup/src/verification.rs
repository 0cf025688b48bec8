//! Reads a partition's objects to find damage, and has its leader repair that.

use std::time::Duration;

use serde_json::json;
use tokio::time::Instant;
use trimaran_api::rest::backup::{
    BackupRepair, BackupVerification, RepairBackupRequest, VerifyBackupRequest,
};
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_metadata::record::RemoteState;
use trimaran_metadata::settings::RemoteMode;
use trimaran_remote_log::{Bucket, DatedId, RemoteError, RemoteSegment};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{Offset, TopicIdPartition};

use super::known_damage::{self, KnownDamage};
use super::participant::BackupStep;
use super::{BackupOps, conflict};

/// After this time, a verification begins no further segment.
const VERIFY_STEP: Duration = Duration::from_secs(2);

impl BackupOps {
    /// Reads some segments of a partition and checks their checksums. It needs Alter on the cluster.
    ///
    /// # Errors
    /// Fails if the broker has no bucket, or the store fails.
    pub async fn verify_backup(
        &self,
        context: &RequestContext,
        request: VerifyBackupRequest,
    ) -> OpResult<BackupVerification> {
        self.authorizer
            .require_on_cluster(context, Operation::Alter)?;
        let bucket = self.bucket()?;
        let id = TopicIdPartition {
            topic_id: request.topic_id,
            partition: request.partition,
        };
        let snapshot = request
            .snapshot
            .map(|text| {
                DatedId::parse(&text)
                    .ok_or_else(|| conflict("a snapshot is named as the backup's status shows it"))
            })
            .transpose()?;
        let from = request.from_offset.unwrap_or(Offset::ZERO);
        let segments = listed_segments(bucket, id, snapshot, from).await?;
        let deadline = Instant::now() + VERIFY_STEP;
        let mut result = BackupVerification::default();
        let (mut verified, mut damage) = (Vec::new(), Vec::new());
        let mut previous_base = None;
        for segment in segments {
            if previous_base
                .replace(segment.base)
                .is_some_and(|base| base < segment.base)
                && Instant::now() > deadline
            {
                result.next_offset = Some(segment.base);
                break;
            }
            match bucket.verify(id, &segment).await {
                Err(error) if error.is_damage() => damage.push((segment, error)),
                result => result?,
            }
            verified.push(segment);
            result.segments += 1;
            result.bytes += segment.bytes;
        }
        if !damage.is_empty() {
            // The leader may have replaced or deleted a segment meanwhile.
            let current = listed_segments(bucket, id, snapshot, from).await?;
            damage.retain(|(segment, _)| current.contains(segment));
        }
        let image = self.metadata.image();
        if let Some(topic) = image.topics.get(id.topic_id) {
            let found = damage.iter().map(|(segment, error)| KnownDamage {
                partition: id,
                segment: *segment,
                cause: format!("{}-{}: {error}", topic.name, id.partition),
                found_at: self.metadata.now(),
            });
            // The response has the result, even if the bucket is read-only, or another verification has written first.
            let _ = Box::pin(known_damage::record(
                bucket,
                (id, &verified),
                found.collect(),
            ))
            .await;
        }
        (result.damaged_offsets, result.errors) = damage
            .into_iter()
            .map(|(segment, error)| (segment.base, error.to_string()))
            .unzip();
        Ok(result)
    }

    /// Has a partition's leader rebuild its manifest, and upload again what it still has. It needs Alter on the cluster.
    ///
    /// # Errors
    /// Fails if the partition has no leader or no records in the bucket, or the store fails.
    pub async fn repair_backup(
        &self,
        context: &RequestContext,
        request: RepairBackupRequest,
    ) -> OpResult<BackupRepair> {
        self.authorizer
            .require_on_cluster(context, Operation::Alter)?;
        let details = json!({ "topic_id": request.topic_id, "partition": request.partition });
        let result = self.repair_at_leader(request).await;
        self.authorizer.audit_change(
            context,
            "repair_backup",
            Resource::CLUSTER,
            details,
            &result,
        );
        result
    }

    async fn repair_at_leader(&self, request: RepairBackupRequest) -> OpResult<BackupRepair> {
        self.bucket()?.check_owner().await?;
        let id = TopicIdPartition {
            topic_id: request.topic_id,
            partition: request.partition,
        };
        let image = self.metadata.image();
        let topic = image
            .topics
            .get(id.topic_id)
            .filter(|topic| RemoteMode::of(&image, &topic.name) != RemoteMode::Local);
        match topic.and_then(|topic| topic.remote_state(id.partition)) {
            Some(RemoteState::LoadingUntil(_)) => {
                return Err(conflict(
                    "the partition is being restored, so no broker has its records",
                ));
            }
            None => return Err(conflict("no broker of this cluster uploads the partition")),
            Some(_) => {}
        }
        let leader = image
            .partition(id)
            .and_then(|state| state.leader)
            .ok_or_else(|| conflict("the partition has no leader"))?;
        let result = self
            .run_step_at(leader, BackupStep::Repair(id, request.damaged_offsets))
            .await?;
        Ok(BackupRepair {
            errors: result.damage,
        })
    }
}

/// Returns the segments that end after `from` in the manifest or the snapshot, and the pages that cannot be read.
pub(super) async fn listed_segments(
    bucket: &Bucket,
    id: TopicIdPartition,
    snapshot: Option<DatedId>,
    from: Offset,
) -> Result<Vec<RemoteSegment>, RemoteError> {
    let stored = bucket.manifest(id).await?;
    let mut manifest = stored
        .ok_or_else(|| RemoteError::Missing {
            object: bucket.manifest_url(id),
        })?
        .value;
    if let Some(snapshot) = snapshot {
        match bucket.snapshot(id, snapshot).await {
            Ok(saved) => {
                manifest.start = manifest.start.min(saved.start);
                manifest.segments.extend(saved.segments);
            }
            // It has expired, or the backup's status reports it.
            Err(error) if error.is_damage() => {}
            Err(error) => return Err(error),
        }
    }
    let mut leaves = bucket
        .expand(id, manifest.segments, manifest.start.max(from))
        .await?
        .leaves;
    // An earlier step has read the segments that begin before one at which this step continues.
    if leaves.iter().any(|leaf| leaf.base == from) {
        leaves.retain(|leaf| leaf.base >= from);
    }
    Ok(leaves)
}
