//! [`Bucket`]: the keys of a cluster's prefix, and the objects that are not segments.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerId, ClusterId, Offset, Timestamp, TopicId, TopicIdPartition};

use crate::segment::{SegmentIndex, SegmentUpload};
use crate::store::{Condition, Store, StoreError, Version};
use crate::{Manifest, RemoteError, RemoteSegment, document};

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
}

fn topic_folder(topic: TopicId) -> String {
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
        let (bytes, version) = match self.store.get(key).await {
            Err(StoreError::NotFound) => return Ok(None),
            result => result.map_err(|error| self.error(key, error))?,
        };
        let value = document::decode(&bytes).map_err(|cause| self.corrupt(key, cause))?;
        Ok(Some(Stored { value, version }))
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
        let condition = replaces.map_or(Condition::Absent, Condition::Matches);
        let put = self
            .store
            .put(key, vec![document::encode(value)], condition);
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
        let key = segment_key(id, &upload.segment);
        // The name is unique, so the write needs no condition.
        let put = self.store.put(&key, upload.take_parts(), Condition::Always);
        put.await.map_err(|error| self.error(&key, error))?;
        self.verify(id, &upload.segment).await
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
        let key = segment_key(id, segment);
        let object = self.get_range(&key, 0..segment.index_range().end).await?;
        SegmentIndex::verify_object(segment, &object).map_err(|cause| self.corrupt(&key, cause))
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

    pub(crate) async fn delete(&self, keys: Vec<String>) -> Result<(), RemoteError> {
        let Some(first) = keys.first().cloned() else {
            return Ok(());
        };
        let deleted = self.store.delete(keys).await;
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
        self.delete(self.list(&topic_folder(topic)).await?).await
    }
}
