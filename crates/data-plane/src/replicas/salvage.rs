//! Keeps the other copies of the records that a salvage gives up (ADR 0073).
//!
//! The bucket's copies return to the log before the salvage. The offsets that remain lost go to the metadata, so
//! that the other replicas set their logs aside.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use trimaran_commit_log::{OpenError, Patch};
use trimaran_metadata::{MetadataImage, MetadataVersion};
use trimaran_remote_log::segment::CHUNK_BYTES;
use trimaran_remote_log::{EpochStart, LocalLog, Manifest, ManifestKind, RemoteError};
use trimaran_types::heartbeat::SalvagedReplica;
use trimaran_types::limits::{LOST_RANGES_MAX, SALVAGES_REPORTED_MAX};
use trimaran_types::offset_ranges::{covers, merged};
use trimaran_types::{DirectoryId, Offset, TopicIdPartition, TopicPartition};

use super::create::LogOrigin;
use super::{CreateError, Replicas};
use crate::partition::RemoteStorage;

/// How long the manifest may delay the start of the broker. The attempt is then repeated in the background.
const MANIFEST_TIMEOUT: Duration = Duration::from_secs(10);
const STORAGE_POLL_INTERVAL: Duration = Duration::from_millis(10);

impl Replicas {
    /// Fills the holes of a log that awaits its salvage with the batches that the bucket has.
    ///
    /// # Errors
    /// Fails if the store or the disk does. The log must not be salvaged before another attempt has succeeded.
    pub(super) async fn patch_from_bucket(
        self: &Arc<Self>,
        directory: DirectoryId,
        name: &TopicPartition,
        id: TopicIdPartition,
        origin: LogOrigin,
    ) -> Result<(), CreateError> {
        let LogOrigin::LossAccepted(params) = origin else {
            return Ok(());
        };
        let Some((storage, manifest)) = self.own_manifest(name, id).await? else {
            return Ok(());
        };
        let (replicas, partition) = (Arc::clone(self), name.clone());
        let begun = blocking(name, move || {
            // An earlier attempt to open the log may have completed the salvage.
            let dir = replicas.dirs.get(directory).map(|dir| &dir.dir);
            let dir = dir.filter(|dir| dir.has_loss_marker(&partition));
            dir.map(|dir| Patch::begin(dir, &partition, params))
                .transpose()
        });
        let Some(mut patch) = begun.await? else {
            return Ok(());
        };
        let copy_end = usable_end(&manifest, &patch);
        while let Some(from) = patch.next_offset() {
            let offsets = from.max(manifest.start)..copy_end;
            match storage
                .reader
                .read(id, &manifest, offsets, CHUNK_BYTES)
                .await
            {
                Ok(records) if records.bytes.is_empty() => patch.skip_hole(copy_end),
                Ok(records) => {
                    let add = move || patch.add(records.bytes).map(|()| patch);
                    patch = blocking(name, add).await?;
                }
                Err(error) if error.is_damage() => patch.skip_hole(from),
                Err(error) => return Err(store_error(name, &error)),
            }
        }
        let bytes = blocking(name, move || patch.apply()).await?;
        tracing::info!(partition = %name, bytes, "filled the holes of a damaged log from the bucket, as far as it has the records");
        Ok(())
    }

    /// Returns the partition's manifest, if this broker has a bucket with one that belongs to this cluster.
    async fn own_manifest(
        &self,
        name: &TopicPartition,
        id: TopicIdPartition,
    ) -> Result<Option<(&RemoteStorage, Manifest)>, CreateError> {
        let (image, shared) = (self.context.current_image(), self.remote_shared());
        let topic = image.topics.get(id.topic_id);
        let has_manifest = topic.is_some_and(|topic| topic.remote_state(id.partition).is_some());
        if !has_manifest || !shared.is_configured() {
            return Ok(None);
        }
        let read = async {
            // Another task sets the storage while the broker starts.
            loop {
                if let Some(storage) = shared.storage.get() {
                    return (storage, storage.bucket.manifest(id).await);
                }
                tokio::time::sleep(STORAGE_POLL_INTERVAL).await;
            }
        };
        let timed_out = |_| store_error(name, &"the store does not respond");
        let (storage, stored) =
            (tokio::time::timeout(MANIFEST_TIMEOUT, read).await).map_err(timed_out)?;
        // An unmounted directory looks like a bucket without the manifest.
        let missing = || RemoteError::Missing {
            object: storage.bucket.manifest_url(id),
        };
        let stored = stored.and_then(|stored| stored.ok_or_else(missing));
        let manifest = stored.map_err(|error| store_error(name, &error))?.value;
        Ok((manifest.cluster == *storage.bucket.cluster()).then_some((storage, manifest)))
    }

    /// Records that this process has salvaged a replica. Blocks.
    pub(super) fn remember_salvage(&self, id: TopicIdPartition) {
        // A report that finds no remains forgets the salvage, so they must be listed first.
        self.dirs.list_set_aside();
        self.new_salvages.lock().insert(id);
    }

    /// Returns the salvaged replicas whose lost offsets `image` lacks, or takes for copied again although they are newly lost.
    pub(super) fn unrecorded_salvages(&self, image: &MetadataImage) -> Vec<SalvagedReplica> {
        if image.metadata_version() < MetadataVersion::V12 {
            return Vec::new();
        }
        let mut new_salvages = self.new_salvages.lock();
        let mut unrecorded: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for dir in self.dirs.set_aside_dirs().iter() {
            // A log that was salvaged below `metadata.version` 12 would look like the others.
            let (Some(topic_id), Some(loss), true) = (dir.topic_id, &dir.loss, dir.is_loss_shared)
            else {
                continue;
            };
            let id = TopicIdPartition {
                topic_id,
                partition: dir.partition.partition,
            };
            let state = image.partition(id);
            let Some(state) = state.filter(|it| it.replicas.contains(&self.context.broker_id))
            else {
                continue;
            };
            let mirrored = image.mirrors.topic(topic_id);
            let mirrored = mirrored.filter(|_| new_salvages.contains(&id));
            let replaced =
                mirrored.map_or(&[][..], |it| &it.partition(id.partition).replaced_losses);
            for offsets in loss.unreadable() {
                let is_lost_again = replaced
                    .iter()
                    .any(|it| it.start < offsets.end && offsets.start < it.end);
                if is_lost_again || !covers(&state.history.lost_offsets, &offsets) {
                    unrecorded.entry(id).or_default().push(offsets);
                }
            }
        }
        new_salvages.retain(|id| unrecorded.contains_key(id));
        let replicas = unrecorded
            .into_iter()
            .map(|(partition, lost)| SalvagedReplica {
                partition,
                lost_offsets: merged(lost, LOST_RANGES_MAX),
            });
        replicas.take(SALVAGES_REPORTED_MAX).collect()
    }
}

/// Returns the offset below which the manifest's records are those of the damaged log.
fn usable_end(manifest: &Manifest, patch: &Patch) -> Offset {
    let epochs = patch.epochs().entries().iter().map(|it| EpochStart {
        epoch: it.epoch,
        start: it.start,
    });
    match manifest.kind {
        ManifestKind::Tiered => manifest.agreed_end(&LocalLog {
            offsets: patch.log_start()..manifest.end,
            epochs: epochs.collect(),
        }),
        // The epochs of a copy also differ without a loss, but not after its last claim.
        ManifestKind::Copy => epochs
            .filter(|entry| entry.epoch > manifest.leader_epoch)
            .map(|entry| entry.start)
            .fold(manifest.end, Offset::min),
    }
}

fn store_error(partition: &TopicPartition, cause: &dyn std::fmt::Display) -> CreateError {
    CreateError::Bucket {
        partition: partition.clone(),
        cause: cause.to_string(),
    }
}

async fn blocking<T: Send + 'static>(
    name: &TopicPartition,
    step: impl FnOnce() -> Result<T, OpenError> + Send + 'static,
) -> Result<T, CreateError> {
    let partition = name.clone();
    match trimaran_runtime::spawn_blocking(step).await {
        Ok(result) => result.map_err(|cause| CreateError::Open { partition, cause }),
        Err(_) => Err(CreateError::Panicked { partition }),
    }
}
