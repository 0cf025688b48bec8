//! [`Bucket`]: the keys of a cluster's prefix, and the objects that are not segments.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerId, ClusterId, Offset, Timestamp, TopicId, TopicIdPartition};

use crate::segment::{SegmentIndex, SegmentUpload};
use crate::store::{Condition, Store, StoreError, StoreUrl, Version};
use crate::{DatedId, Manifest, RemoteError, RemoteSegment, document};

const OWNER_KEY: &str = "cluster";
const PROBES_FOLDER: &str = "probes";
const TOPICS_FOLDER: &str = "topics";

/// Identifies a cluster in the bucket. The id is not enough: one that is configured stays the same when
/// all disks are lost, and the empty cluster must not overwrite the backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClusterIdentity(pub String);

impl ClusterIdentity {
    /// Returns the identity of the cluster whose metadata log began at `created_at`.
    pub fn new(id: ClusterId, created_at: Timestamp) -> Self {
        Self(format!("{id}.{}", created_at.0))
    }
}

impl fmt::Display for ClusterIdentity {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// The object that says which cluster may write to the prefix.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    /// The cluster.
    pub cluster: ClusterIdentity,
    /// The restore with which it took the prefix over.
    pub restore: Option<Restore>,
}

/// A cluster's restore of another cluster's backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restore {
    /// The cluster that wrote the backup.
    pub from: ClusterIdentity,
    /// How far it has come.
    pub stage: RestoreStage,
    /// The backup's prefix, if it is another one.
    #[serde(default)]
    pub location: Option<String>,
    /// When the cluster last took manifests over. It deletes no snapshot for one retention after that.
    #[serde(default)]
    pub adopted_at: Option<Timestamp>,
}

impl Owner {
    /// Returns the restore, if its backup is in this prefix.
    pub fn takeover(&self) -> Option<&Restore> {
        self.restore
            .as_ref()
            .filter(|restore| restore.location.is_none())
    }

    /// Returns how far the restore has come.
    pub fn stage(&self) -> Option<RestoreStage> {
        self.restore.as_ref().map(|restore| restore.stage)
    }

    /// Returns the cluster that has written the prefix's latest complete backup.
    pub fn backed_up_cluster(&self) -> &ClusterIdentity {
        let running = self
            .takeover()
            .filter(|restore| restore.stage == RestoreStage::Running);
        running.map_or(&self.cluster, |restore| &restore.from)
    }
}

/// The place of a manifest that may be missing or corrupt.
#[derive(Debug)]
pub(crate) struct ManifestSlot {
    pub manifest: Option<Manifest>,
    pub version: Option<Version>,
}

/// How far a restore has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RestoreStage {
    /// It is unfinished, so the cluster is not worth a backup yet.
    Running,
    /// Some topics were restored.
    Partial,
    /// Everything was restored.
    Complete,
}

/// A decoded object, with the version that a conditional write must name.
#[derive(Debug, Clone)]
pub struct Stored<T> {
    /// The content.
    pub value: T,
    /// The object's version.
    pub version: Version,
}

/// A cluster's view of its prefix in a store. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Bucket {
    store: Arc<dyn Store>,
    location: Arc<str>,
    cluster: ClusterIdentity,
    is_read_only: bool,
}

fn snapshot_key(id: TopicIdPartition, snapshot: DatedId) -> String {
    format!("{}/{}", partition_folder(id), snapshot.snapshot_name())
}

/// Returns the folder with all objects of a topic.
pub fn topic_folder(topic: impl fmt::Display) -> String {
    format!("{TOPICS_FOLDER}/{topic}")
}

pub(crate) fn partition_folder(id: TopicIdPartition) -> String {
    format!("{}/{}", topic_folder(id.topic_id), id.partition)
}

pub(crate) fn manifest_key(id: TopicIdPartition) -> String {
    format!("{}/manifest", partition_folder(id))
}

pub(crate) fn segment_key(id: TopicIdPartition, segment: &RemoteSegment) -> String {
    format!("{}/{}", partition_folder(id), segment.name())
}

impl Bucket {
    /// Creates the view of the cluster `cluster`. Messages call the prefix `location`.
    pub fn new(store: Arc<dyn Store>, location: &str, cluster: ClusterIdentity) -> Self {
        Self {
            store,
            location: location.into(),
            cluster,
            is_read_only: false,
        }
    }

    /// Returns a view of another prefix, which rejects every write.
    ///
    /// # Errors
    /// Fails if no client can be created for the URL.
    pub fn open_read_only(&self, url: &StoreUrl) -> Result<Self, String> {
        let view = Self::new(
            self.store.open_other(url)?,
            &url.to_string(),
            self.cluster.clone(),
        );
        Ok(Self {
            is_read_only: true,
            ..view
        })
    }

    /// Returns whether this is a view of another prefix than the cluster's.
    pub const fn is_read_only(&self) -> bool {
        self.is_read_only
    }

    fn writable_store(&self, key: &str) -> Result<&dyn Store, RemoteError> {
        match self.is_read_only {
            true => Err(self.error(
                key,
                StoreError::Denied("a restore only reads its source".to_owned()),
            )),
            false => Ok(&*self.store),
        }
    }

    /// Returns the URL of the prefix.
    pub fn location(&self) -> &str {
        &self.location
    }

    /// Returns the cluster that uses this view.
    pub const fn cluster(&self) -> &ClusterIdentity {
        &self.cluster
    }

    /// Returns the URL of an object.
    pub fn url(&self, key: &str) -> String {
        format!("{}/{key}", self.location)
    }

    /// Returns the URL of a partition's manifest.
    pub fn manifest_url(&self, id: TopicIdPartition) -> String {
        self.url(&manifest_key(id))
    }

    /// Checks that the manifest's segments cover all offsets from its start up to `local_start`.
    ///
    /// # Errors
    /// Fails with [`RemoteError::Gap`] otherwise.
    pub fn check_gaps(
        &self,
        id: TopicIdPartition,
        manifest: &Manifest,
        local_start: Offset,
    ) -> Result<(), RemoteError> {
        manifest
            .gap(local_start)
            .map_or(Ok(()), |Range { start, end }| {
                let object = self.manifest_url(id);
                Err(RemoteError::Gap { object, start, end })
            })
    }

    fn error(&self, key: &str, error: StoreError) -> RemoteError {
        let object = self.url(key);
        match error {
            StoreError::NotFound => RemoteError::Missing { object },
            StoreError::Conflict => RemoteError::Conflict { object },
            StoreError::Denied(cause) => RemoteError::Denied { object, cause },
            StoreError::Unavailable(cause) => RemoteError::Unavailable { object, cause },
        }
    }

    pub(crate) fn corrupt(&self, key: &str, cause: String) -> RemoteError {
        let object = self.url(key);
        RemoteError::Corrupt { object, cause }
    }

    /// Reads a JSON object, or returns `None` if it does not exist.
    ///
    /// # Errors
    /// Fails if the store does, or the object is corrupt.
    pub async fn load<T: DeserializeOwned>(
        &self,
        key: &str,
    ) -> Result<Option<Stored<T>>, RemoteError> {
        let Some(Stored {
            value: bytes,
            version,
        }) = self.get(key).await?
        else {
            return Ok(None);
        };
        let value = document::decode(&bytes).map_err(|cause| self.corrupt(key, cause))?;
        Ok(Some(Stored { value, version }))
    }

    /// Reads a JSON object that must exist.
    ///
    /// # Errors
    /// Fails if the store does, or the object is missing or corrupt.
    pub async fn require<T: DeserializeOwned>(&self, key: &str) -> Result<T, RemoteError> {
        let value = self.load(key).await?.map(|stored| stored.value);
        value.ok_or_else(|| self.error(key, StoreError::NotFound))
    }

    /// Reads a JSON object that the caller can replace if it is corrupt. Such an object has only a version.
    ///
    /// # Errors
    /// Fails if the store does.
    pub async fn load_if_intact<T: DeserializeOwned>(
        &self,
        key: &str,
    ) -> Result<(Option<T>, Option<Version>), RemoteError> {
        Ok(match self.get(key).await? {
            Some(stored) => (document::decode(&stored.value).ok(), Some(stored.version)),
            None => (None, None),
        })
    }

    pub(crate) async fn get(&self, key: &str) -> Result<Option<Stored<Bytes>>, RemoteError> {
        match self.store.get(key).await {
            Ok((value, version)) => Ok(Some(Stored { value, version })),
            Err(StoreError::NotFound) => Ok(None),
            Err(error) => Err(self.error(key, error)),
        }
    }

    /// Writes a JSON object, if it still has the version `replaces`, or is still absent.
    ///
    /// # Errors
    /// Fails with [`RemoteError::Conflict`] otherwise. After any error, the write may have taken effect.
    pub async fn save(
        &self,
        key: &str,
        value: &(impl Serialize + Sync),
        replaces: Option<Version>,
    ) -> Result<Version, RemoteError> {
        self.put_document(key, document::encode(value, document::FORMAT), replaces)
            .await
    }

    pub(crate) async fn save_manifest(
        &self,
        id: TopicIdPartition,
        manifest: &Manifest,
        replaces: Option<Version>,
    ) -> Result<Version, RemoteError> {
        let has_pages = manifest.segments.iter().any(|entry| entry.page.is_some());
        let format = if has_pages {
            document::PAGED_FORMAT
        } else {
            document::FORMAT
        };
        self.put_document(
            &manifest_key(id),
            document::encode(manifest, format),
            replaces,
        )
        .await
    }

    async fn put_document(
        &self,
        key: &str,
        content: Bytes,
        replaces: Option<Version>,
    ) -> Result<Version, RemoteError> {
        let condition = replaces.map_or(Condition::Absent, Condition::Matches);
        let put = self.writable_store(key)?.put(key, vec![content], condition);
        put.await.map_err(|error| self.error(key, error))
    }

    /// Reads a partition's manifest.
    ///
    /// # Errors
    /// Fails like [`Self::load`].
    pub async fn manifest(
        &self,
        id: TopicIdPartition,
    ) -> Result<Option<Stored<Manifest>>, RemoteError> {
        self.load(&manifest_key(id)).await
    }

    pub(crate) async fn manifest_slot(
        &self,
        id: TopicIdPartition,
    ) -> Result<ManifestSlot, RemoteError> {
        let (manifest, version) = self.load_if_intact(&manifest_key(id)).await?;
        Ok(ManifestSlot { manifest, version })
    }

    /// Reads a snapshot of a partition's manifest.
    ///
    /// # Errors
    /// Fails like [`Self::require`].
    pub async fn snapshot(
        &self,
        id: TopicIdPartition,
        snapshot: DatedId,
    ) -> Result<Manifest, RemoteError> {
        self.require(&snapshot_key(id, snapshot)).await
    }

    pub(crate) async fn save_snapshot(
        &self,
        id: TopicIdPartition,
        manifest: &Manifest,
        at: Timestamp,
    ) -> Result<DatedId, RemoteError> {
        let snapshot = DatedId::new(at);
        self.save(&snapshot_key(id, snapshot), manifest, None)
            .await?;
        Ok(snapshot)
    }

    /// Reads the object that names the prefix's owner.
    ///
    /// # Errors
    /// Fails like [`Self::load`].
    pub async fn owner(&self) -> Result<Option<Stored<Owner>>, RemoteError> {
        self.load(OWNER_KEY).await
    }

    /// Replaces the object that names the prefix's owner.
    ///
    /// # Errors
    /// Fails like [`Self::save`].
    pub async fn save_owner(
        &self,
        owner: &Owner,
        replaces: Option<Version>,
    ) -> Result<Version, RemoteError> {
        self.save(OWNER_KEY, owner, replaces).await
    }

    /// Checks that the prefix belongs to this cluster, and claims it if it is unused.
    ///
    /// # Errors
    /// Fails with [`RemoteError::Foreign`] if it belongs to another cluster.
    pub async fn check_owner(&self) -> Result<Owner, RemoteError> {
        let mut stored = self.owner().await?;
        if stored.is_none() {
            let owner = Owner {
                cluster: self.cluster.clone(),
                restore: None,
            };
            match self.save_owner(&owner, None).await {
                Err(RemoteError::Conflict { .. }) => stored = self.owner().await?,
                result => return result.map(|_| owner),
            }
        }
        match stored.map(|it| it.value) {
            Some(owner) if owner.cluster == self.cluster => Ok(owner),
            Some(owner) => Err(RemoteError::Foreign {
                object: self.location.to_string(),
                owner: owner.cluster,
            }),
            None => Err(self.error(OWNER_KEY, StoreError::NotFound)),
        }
    }

    /// Checks that the store enforces conditional writes, with an object that only `broker` uses.
    ///
    /// # Errors
    /// Fails with [`RemoteError::Unconditional`] if it does not.
    pub async fn check_conditions(&self, broker: BrokerId) -> Result<(), RemoteError> {
        let key = format!("{PROBES_FOLDER}/{broker}");
        let earlier = self.load::<u64>(&key).await?.map(|it| it.version);
        let stale = self.save(&key, &rand::random::<u64>(), earlier).await?;
        let replaces = Some(stale.clone());
        self.save(&key, &rand::random::<u64>(), replaces).await?;
        for replaces in [Some(stale), None] {
            match self.save(&key, &rand::random::<u64>(), replaces).await {
                Err(RemoteError::Conflict { .. }) => {}
                Err(error) => return Err(error),
                Ok(_) => {
                    let object = self.location.to_string();
                    return Err(RemoteError::Unconditional { object });
                }
            }
        }
        Ok(())
    }

    /// Returns the brokers that have run [`Self::check_conditions`] on this prefix.
    ///
    /// # Errors
    /// Fails if the store does.
    pub async fn brokers(&self) -> Result<Vec<BrokerId>, RemoteError> {
        let keys = self.list(PROBES_FOLDER).await?;
        let ids = keys
            .iter()
            .filter_map(|key| key.rsplit('/').next()?.parse().ok());
        Ok(ids.map(BrokerId).collect())
    }

    /// Uploads a segment, and verifies it by reading it back.
    ///
    /// # Errors
    /// Fails if the store does, or returns other bytes. The object may then exist.
    pub async fn upload(
        &self,
        id: TopicIdPartition,
        upload: &mut SegmentUpload,
    ) -> Result<(), RemoteError> {
        let parts = upload.take_parts();
        self.put_verified(id, &upload.segment, parts).await
    }

    pub(crate) async fn put_verified(
        &self,
        id: TopicIdPartition,
        entry: &RemoteSegment,
        parts: Vec<Bytes>,
    ) -> Result<(), RemoteError> {
        let key = segment_key(id, entry);
        // The name is unique, so the write needs no condition.
        let put = self
            .writable_store(&key)?
            .put(&key, parts, Condition::Always);
        put.await.map_err(|error| self.error(&key, error))?;
        // No manifest lists the object yet, so even a corrupt one is only a failed attempt.
        self.verify(id, entry)
            .await
            .map_err(|error| match error.is_damage() {
                true => self.error(
                    &key,
                    StoreError::Unavailable(format!("after its upload, {error}")),
                ),
                false => error,
            })
    }

    /// Reads a whole segment and checks all its checksums.
    ///
    /// # Errors
    /// Fails if the store does, or the object is missing or corrupt.
    pub async fn verify(
        &self,
        id: TopicIdPartition,
        segment: &RemoteSegment,
    ) -> Result<(), RemoteError> {
        self.download(id, segment).await.map(drop)
    }

    pub(crate) async fn download(
        &self,
        id: TopicIdPartition,
        segment: &RemoteSegment,
    ) -> Result<Bytes, RemoteError> {
        let key = segment_key(id, segment);
        let object = self.get_range(&key, 0..segment.index_range().end).await?;
        SegmentIndex::verify_object(segment, &object).map_err(|cause| self.corrupt(&key, cause))?;
        Ok(object)
    }

    pub(crate) async fn get_range(
        &self,
        key: &str,
        range: Range<u64>,
    ) -> Result<Bytes, RemoteError> {
        let bytes = self.store.get_range(key, range).await;
        bytes.map_err(|error| self.error(key, error))
    }

    pub(crate) async fn list(&self, folder: &str) -> Result<Vec<String>, RemoteError> {
        let keys = self.store.list(folder).await;
        keys.map_err(|error| self.error(folder, error))
    }

    /// Returns the last parts of the keys in a folder.
    ///
    /// # Errors
    /// Fails if the store does.
    pub async fn names(&self, folder: &str) -> Result<BTreeSet<String>, RemoteError> {
        let keys = self.list(folder).await?.into_iter();
        Ok(keys
            .filter_map(|key| Some(key.rsplit('/').next()?.to_owned()))
            .collect())
    }

    /// Deletes objects.
    ///
    /// # Errors
    /// Fails if the store does. Some objects may then remain.
    pub async fn delete(&self, keys: Vec<String>) -> Result<(), RemoteError> {
        let Some(first) = keys.first().cloned() else {
            return Ok(());
        };
        let deleted = self.writable_store(&first)?.delete(keys).await;
        deleted.map_err(|error| match self.error(&first, error) {
            RemoteError::Denied { object, cause } => RemoteError::DeletionDenied { object, cause },
            other => other,
        })
    }

    /// Deletes all objects of a topic.
    ///
    /// # Errors
    /// Fails if the store does. Some objects may then remain.
    pub async fn delete_topic(&self, topic: TopicId) -> Result<(), RemoteError> {
        let folder = topic_folder(topic);
        self.delete(self.list(&folder).await?).await?;
        self.delete_leftovers(&folder).await
    }

    pub(crate) async fn delete_leftovers(&self, folder: &str) -> Result<(), RemoteError> {
        let deleted = self.writable_store(folder)?.delete_leftovers(folder).await;
        deleted.map_err(|error| self.error(folder, error))
    }

    /// Returns the names of the topics' folders. Each should be a topic's id.
    ///
    /// # Errors
    /// Fails if the store does.
    pub async fn topic_folders(&self) -> Result<BTreeSet<String>, RemoteError> {
        let names = self.store.folders(TOPICS_FOLDER).await;
        names.map_err(|error| self.error(TOPICS_FOLDER, error))
    }

    /// Returns whether the store is known to keep earlier versions of deleted objects.
    pub fn keeps_versions(&self) -> bool {
        self.store.keeps_versions()
    }
}
