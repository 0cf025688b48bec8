//! The last steps of a restore, just before its topics serve clients and retention begins.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use trimaran_api::controller::{AlterTopicConfigsRequest, ConfigEntry, TopicStatus};
use trimaran_api::paths;
use trimaran_broker_ops::fan_out::join_bounded;
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_data_plane::partition::{AppendOrder, AppendOrigin, PartitionRole};
use trimaran_metadata::record::RemoteState;
use trimaran_metadata::settings::RemoteMode;
use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_mirror::rules::ending::reset_markers;
use trimaran_remote_log::{Bucket, Manifest, RemoteError};
use trimaran_types::replica::RequiredAcks;
use trimaran_types::{TopicId, TopicIdPartition};

use crate::cut::by_leader;
use crate::participant::BackupStep;
use crate::settings::suspend_retention;
use crate::{BackupOps, MANIFESTS_AT_ONCE, unavailable};

const APPEND_TIMEOUT: Duration = Duration::from_secs(10);

impl BackupOps {
    /// Has the leaders of the closed topics among `ids` forget this cluster's producers, which a standby's backup has too. A tiered
    /// topic begins with an empty local log, and knows none.
    pub(super) async fn forget_own_producers(&self, ids: &BTreeSet<TopicId>) -> OpResult<()> {
        let image = self.metadata.image();
        let leaders = by_leader(&image, |topic| {
            topic.is_closed
                && image.producer_ids.next_producer_id > 0
                && ids.contains(&topic.topic_id)
                && RemoteMode::of(&image, &topic.name) != RemoteMode::Tiered
        });
        if leaders.contains_key(&None) {
            return Err(unavailable("a restored partition has no leader"));
        }
        let results = self
            .run_at_leaders(&leaders, &BackupStep::ResetProducers)
            .await;
        results
            .into_iter()
            .try_for_each(|(_, result)| result.map(drop))
    }

    /// Runs [`BackupStep::ResetProducers`] at a leader.
    pub(crate) async fn reset_producers(&self, ids: Vec<TopicIdPartition>) -> OpResult<()> {
        let resets = ids.into_iter().map(|id| self.reset_partition(id).boxed());
        join_bounded(resets).await.into_iter().collect()
    }

    async fn reset_partition(&self, id: TopicIdPartition) -> OpResult<()> {
        let moved = || unavailable("a restored partition has no leader on this broker");
        let handle = self.router.local().get(id).ok_or_else(moved)?;
        // A closed partition serves no offsets, but nothing else appends to it either.
        let status = handle.status();
        let epoch = status
            .leader_epoch
            .filter(|_| status.role == PartitionRole::Leader);
        let origin = AppendOrigin::Restore(epoch.ok_or_else(moved)?);
        let producers = handle
            .producers()
            .await
            .map_err(|error| unavailable(error.to_string()))?;
        let image = self.metadata.image();
        let remote = image
            .topics
            .get(id.topic_id)
            .and_then(|topic| topic.remote_state(id.partition));
        if status.high_watermark < status.log_end
            || matches!(remote, Some(RemoteState::LoadingUntil(_)))
        {
            return Err(unavailable("a restored partition is still being loaded"));
        }
        let markers = reset_markers(
            status.log_end,
            &producers,
            &image.producer_ids,
            self.metadata.now(),
        );
        if !markers.is_empty() {
            let appended = handle.append_ordered(
                AppendOrder::default(),
                origin,
                markers,
                RequiredAcks::All,
                APPEND_TIMEOUT,
            );
            appended
                .await
                .map_err(|error| unavailable(error.to_string()))?;
        }
        Ok(())
    }

    /// Judges the retention of the closed topics among `ids` again, because their records have aged since their creation.
    /// Returns the warnings, and the topics' new settings.
    pub(super) async fn review_retention(
        &self,
        ids: &BTreeSet<TopicId>,
        are_requested: bool,
    ) -> OpResult<(Vec<String>, Vec<(String, AlterTopicConfigsRequest)>)> {
        let (image, bucket) = (self.metadata.image(), self.bucket()?);
        let (mut warnings, mut changes) = (Vec::new(), Vec::new());
        let topics: Vec<&TopicImage> = ids.iter().filter_map(|id| image.topics.get(*id)).collect();
        for topic in topics
            .into_iter()
            .filter(|topic| topic.is_closed && expires(&image, topic))
        {
            let topic_id = topic.topic_id;
            let ids: Vec<_> = topic
                .partitions()
                .map(|(partition, _)| TopicIdPartition {
                    topic_id,
                    partition,
                })
                .collect();
            let manifests = stream::iter(ids).map(|id| unfolded(bucket, id).boxed());
            let manifests: Vec<_> = manifests
                .buffered(MANIFESTS_AT_ONCE)
                .boxed()
                .try_collect()
                .await?;
            let mut settings = BTreeMap::new();
            let now = self.metadata.now();
            warnings.extend(suspend_retention(
                (&topic.name, are_requested),
                &mut settings,
                &image,
                &manifests,
                now,
            ));
            if !settings.is_empty() {
                let configs = settings.into_iter().map(|(name, value)| ConfigEntry {
                    name,
                    value: Some(value),
                });
                let request = AlterTopicConfigsRequest {
                    configs: configs.collect(),
                    validate_only: false,
                };
                changes.push((paths::fill(paths::TOPIC_CONFIGS, &[&topic.name]), request));
            }
        }
        Ok((warnings, changes))
    }

    pub(super) async fn change_settings(
        &self,
        context: &RequestContext,
        changes: Vec<(String, AlterTopicConfigsRequest)>,
    ) -> OpResult<()> {
        for (path, request) in changes {
            let _: TopicStatus =
                Box::pin(self.controllers.post_change(context, &path, &request)).await?;
        }
        Ok(())
    }
}

fn expires(image: &MetadataImage, topic: &TopicImage) -> bool {
    image.effective_config(&topic.name, "retention.ms") != Some("-1")
}

/// Returns a restored partition's manifest, with its segments in place of their pages.
async fn unfolded(bucket: &Bucket, id: TopicIdPartition) -> Result<Option<Manifest>, RemoteError> {
    let Some(mut manifest) = bucket.manifest(id).await?.map(|stored| stored.value) else {
        return Ok(None);
    };
    let entries = std::mem::take(&mut manifest.segments);
    manifest.segments = bucket.expand(id, entries, manifest.start).await?.leaves;
    Ok(Some(manifest))
}
