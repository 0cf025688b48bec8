//! What a replica knows about its records in the bucket, and the reads of those records (ADR 0058).
//!
//! The log's own start offset is the *local* start offset, which followers copy from their leader. Only a
//! leader knows the manifest, and with it the log start offset that clients see.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use trimaran_metadata::MetadataImage;
use trimaran_metadata::record::MirrorCut;
use trimaran_metadata::settings::{REMOTE_COPY_DISABLE, RemoteMode};
use trimaran_remote_log::{Bucket, Manifest, ManifestKind, RemoteError, RemoteReader, Retention};
use trimaran_types::replica::{
    AbortedRange, Isolation, OffsetAndTimestamp, ReadQuery, TimestampQuery,
};
use trimaran_types::{KafkaError, LeaderEpoch, Offset, TopicIdPartition, TopicName};

use super::error::{PartitionError, not_serving};
use super::handle::PartitionHandle;
use super::hold::CutHold;
use super::mailbox::{DeleteRecordsRequest, Event};
use super::read::{PartitionRecords, last_batch, to_ranges};
use super::status::{LocalReplicaStatus, PartitionRole};

/// How long a request waits for the store. Its downloads continue, so a retry gets further.
const STORE_WAIT: Duration = Duration::from_secs(5);

/// How long a query for offsets waits for a new leader to read its manifest.
const MANIFEST_WAIT: Duration = Duration::from_secs(2);

/// The most deletions of one partition that wait for the store.
const DELETIONS_MAX: usize = 64;

/// A topic's settings for the bucket.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RemoteSettings {
    /// What the topic keeps in the bucket.
    pub mode: RemoteMode,
    /// `remote.log.copy.disable`.
    pub is_frozen: bool,
    /// The limits on the whole log. Those of the local log are in its own configuration.
    pub retention: Retention,
}

impl RemoteSettings {
    /// Lets no record expire. Local segments that are in the bucket still do.
    pub(super) fn suspend_retention(&mut self, log: &mut trimaran_commit_log::LogConfig) {
        self.retention = Retention {
            age_ms: None,
            bytes: None,
        };
        if self.mode != RemoteMode::Tiered || self.is_frozen {
            log.retention_ms = None;
            log.retention_bytes = None;
        }
    }

    /// Returns the settings of `topic`, and lowers the retention of `log` to the local limits.
    pub(super) fn split_from<'a>(
        log: &mut trimaran_commit_log::LogConfig,
        (image, topic): (&MetadataImage, &TopicName),
        setting_value: impl Fn(&str) -> Option<&'a str>,
    ) -> Self {
        let mode = RemoteMode::of(image, topic);
        let is_frozen = setting_value(REMOTE_COPY_DISABLE) == Some("true");
        let retention = Retention {
            age_ms: log.retention_ms.filter(|_| log.deletes),
            bytes: log.retention_bytes.filter(|_| log.deletes),
        };
        if mode == RemoteMode::Tiered && !is_frozen {
            // A negative local limit cannot lower the total one.
            let lowered = |key, total: Option<u64>| {
                let local = setting_value(key).and_then(|value| value.parse::<u64>().ok());
                local.into_iter().chain(total).min()
            };
            log.retention_ms = lowered("local.retention.ms", retention.age_ms);
            log.retention_bytes = lowered("local.retention.bytes", retention.bytes);
            log.deletes = true;
        }
        Self {
            mode,
            is_frozen,
            retention,
        }
    }
}

/// A broker's access to its bucket.
#[derive(Debug)]
pub struct RemoteStorage {
    /// The cluster's prefix.
    pub bucket: Bucket,
    /// Reads segments through the broker's cache.
    pub reader: RemoteReader,
}

/// The state that all replicas of a broker share with the task that uploads.
#[derive(Debug, Default)]
pub struct RemoteShared {
    pub(crate) is_configured: AtomicBool,
    /// Set once the cluster's `metadata.version` allows tiered storage.
    pub(crate) storage: OnceLock<RemoteStorage>,
    /// The leaders that may need a task.
    pub(crate) due: Mutex<BTreeSet<TopicIdPartition>>,
    pub(crate) wake: Notify,
}

impl RemoteShared {
    pub(crate) fn is_configured(&self) -> bool {
        self.is_configured.load(Ordering::Relaxed)
    }
}

/// The state that one replica's owner shares with its readers and its upload task.
#[derive(Debug)]
pub(crate) struct RemoteLink {
    pub(super) shared: Arc<RemoteShared>,
    pub(crate) state: Mutex<LinkState>,
    /// Wakes the upload task.
    pub(crate) wake: Notify,
}

#[derive(Debug, Default)]
pub(crate) struct LinkState {
    pub(crate) settings: RemoteSettings,
    pub(crate) cut: Option<MirrorCut>,
    /// The manifest that this leader last wrote.
    pub(crate) manifest: Option<Arc<Manifest>>,
    /// Why the upload task's latest attempt failed.
    pub(crate) error: Option<String>,
    /// The deletions that the manifest must record first.
    pub(crate) deletions: Vec<DeleteRecordsRequest>,
    /// The cut that awaits its snapshot.
    pub(crate) hold: Option<CutHold>,
}

impl RemoteLink {
    pub(super) fn new(shared: Arc<RemoteShared>) -> Arc<Self> {
        Arc::new(Self {
            shared,
            state: Mutex::default(),
            wake: Notify::new(),
        })
    }

    /// Makes sure that the leader has an upload task, and wakes it.
    pub(super) fn request_task(&self, id: TopicIdPartition) {
        if self.shared.is_configured() {
            self.shared.due.lock().insert(id);
            self.shared.wake.notify_one();
            self.wake.notify_one();
        }
    }

    pub(super) fn queue_deletion(&self, partition: &Arc<str>, request: DeleteRecordsRequest) {
        let mut state = self.state.lock();
        let cause = match self.shared.is_configured() {
            false => NOT_CONFIGURED,
            true if state.deletions.len() >= DELETIONS_MAX => "too many deletions are waiting",
            true => {
                state.deletions.push(request);
                return self.wake.notify_one();
            }
        };
        let _ = request.reply.send(Err(remote_error(partition, cause)));
    }
}

const NOT_CONFIGURED: &str = "this broker has no remote.log.storage.url";

pub(crate) fn remote_error(partition: &Arc<str>, cause: impl ToString) -> PartitionError {
    PartitionError::Remote {
        partition: Arc::clone(partition),
        cause: cause.to_string(),
    }
}

/// The upload task's message to the owner, which ignores it unless it leads in the task's epoch.
#[derive(Debug)]
pub(crate) enum RemoteEvent {
    /// The manifest was written, or was emptied because the topic left the bucket.
    Written(Option<Arc<Manifest>>),
    /// The bucket has more than the log. Succeeds if the leader has appended nothing, and then it
    /// accepts no append for the rest of its epoch.
    Hold,
    /// The manifest cannot be read now, so a leader whose log is probably complete serves without it.
    Unavailable,
}

/// The leadership that an upload task belongs to has ended.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the leadership has ended")]
pub(crate) struct Deposed;

/// A [`RemoteEvent`], the sender's leader epoch, and the channel for whether it was applied.
pub(crate) type RemoteRequest = (RemoteEvent, LeaderEpoch, oneshot::Sender<bool>);

impl PartitionHandle {
    /// Returns the manifest of a tiered partition that this replica leads, once it has read it.
    pub fn tiered_manifest(&self) -> Option<Arc<Manifest>> {
        let state = self.remote().state.lock();
        let manifest = state.manifest.clone();
        manifest.filter(|it| {
            it.kind == ManifestKind::Tiered && state.settings.mode == RemoteMode::Tiered
        })
    }

    /// Returns whether the owner has applied the event.
    ///
    /// # Errors
    /// The replica does not lead in `epoch`, so what the caller has seen of its log may be outdated.
    pub(crate) async fn notify_owner(
        &self,
        event: RemoteEvent,
        epoch: LeaderEpoch,
    ) -> Result<bool, Deposed> {
        let (reply, applied) = oneshot::channel();
        self.send(Event::Remote(Box::new((event, epoch, reply))))
            .await;
        applied.await.map_err(|_| Deposed)
    }

    /// Returns the producers at the local start offset, if that is still `local_start`.
    pub(crate) async fn start_producers(&self, local_start: Offset) -> Option<Bytes> {
        let (reply, producers) = oneshot::channel();
        self.send(Event::StartProducers(local_start, reply)).await;
        producers.await.ok()
    }

    /// Gives a new leader a moment to learn its log start offset, unless its attempt has failed.
    pub(crate) async fn wait_for_log_start(&self) {
        if self.status().is_start_unknown && self.failure().is_none() {
            let mut watch = self.watch();
            let known = watch.wait_for(|status| !status.is_start_unknown);
            let _ = tokio::time::timeout(MANIFEST_WAIT, known).await;
        }
    }

    fn failure(&self) -> Option<String> {
        match self.remote().shared.is_configured() {
            true => self.remote().state.lock().error.clone(),
            false => Some(NOT_CONFIGURED.to_owned()),
        }
    }

    /// Returns the error for a request that needs the manifest, which this leader does not have.
    pub(crate) fn manifest_unknown(&self) -> PartitionError {
        let cause = self.failure();
        let cause = cause
            .as_deref()
            .unwrap_or("the store has not responded yet");
        remote_error(self.name(), cause)
    }

    /// Runs `query` on the current manifest, and again if the leader has meanwhile deleted its segment.
    async fn query_remote<'a, T, F: Future<Output = Result<T, RemoteError>>>(
        &'a self,
        query: impl Fn(&'a RemoteReader, Arc<Manifest>) -> F,
    ) -> Result<Option<T>, PartitionError> {
        let storage = self.remote().shared.storage.get();
        let Some((storage, manifest)) = storage.zip(self.tiered_manifest()) else {
            return Err(self.manifest_unknown());
        };
        let revision = manifest.revision;
        match tokio::time::timeout(STORE_WAIT, query(&storage.reader, manifest)).await {
            Ok(Ok(result)) => Ok(Some(result)),
            Ok(Err(RemoteError::Missing { .. } | RemoteError::Gap { .. }))
                if self.tiered_manifest().map(|it| it.revision) != Some(revision) =>
            {
                Ok(None)
            }
            Ok(Err(error)) => Err(remote_error(self.name(), error)),
            Err(_) => Err(remote_error(
                self.name(),
                format_args!("{} is slow to respond", storage.bucket.location()),
            )),
        }
    }

    /// Reads below the local start offset. Returns `None` if the caller must try again with a new status.
    pub(super) async fn read_remote(
        &self,
        query: &ReadQuery,
        status: &LocalReplicaStatus,
        empty: PartitionRecords,
    ) -> Result<Option<PartitionRecords>, PartitionError> {
        if status.is_start_unknown {
            self.wait_for_log_start().await;
            return match self.status().is_start_unknown {
                true => Err(self.manifest_unknown()),
                false => Ok(None),
            };
        }
        let read = self.query_remote(|reader, manifest| async move {
            let end = manifest.end.max(status.local_start);
            let offsets = query.offset..end.min(status.end_for(query.isolation));
            let bytes_max = query.bytes_max;
            reader.read(self.id(), &manifest, offsets, bytes_max).await
        });
        Ok(read.await?.map(|records| PartitionRecords {
            bytes: records.bytes,
            aborted: match query.isolation {
                Isolation::ReadCommitted => records.aborted,
                Isolation::ReadUncommitted => Vec::new(),
            },
            ..empty
        }))
    }

    /// Reads batches from the bucket or the disk, even beyond the last stable offset, with the aborted
    /// transactions that overlap them.
    ///
    /// # Errors
    /// Fails if the store or the disk does, or the records move between them. A retry may succeed.
    pub async fn read_whole(
        &self,
        offsets: Range<Offset>,
        bytes_max: usize,
    ) -> Result<(Bytes, Vec<AbortedRange>), PartitionError> {
        let Range { start, end } = offsets;
        let local_start = self.status().local_start;
        let result = if start < local_start {
            let read = self.query_remote(|reader, manifest| async move {
                let offsets = start..end.min(manifest.end.max(local_start));
                reader.read(self.id(), &manifest, offsets, bytes_max).await
            });
            read.await?.map(|records| (records.bytes, records.aborted))
        } else {
            let read = self.read_log(move |log| {
                let bytes = log.read(start, end, bytes_max)?;
                let next = last_batch(&bytes).map_or(end, |it| it.next_offset());
                let aborted = to_ranges(log.aborted_transactions(start, next)?);
                // This fails if retention has deleted a part of that list meanwhile.
                log.read(start, start, 0).map(|_| (bytes, aborted))
            });
            Some(
                read.await?
                    .map_err(|error| remote_error(self.name(), error))?,
            )
        };
        result.ok_or_else(|| not_serving(self.name(), KafkaError::NotLeaderOrFollower))
    }

    /// Searches the records below the local start offset of `status`.
    pub(crate) async fn search_remote(
        &self,
        query: TimestampQuery,
        status: &LocalReplicaStatus,
    ) -> Result<Option<OffsetAndTimestamp>, PartitionError> {
        if status.role != PartitionRole::Leader || status.log_start >= status.local_start {
            return Ok(None);
        }
        let (id, end) = (self.id(), status.local_start);
        let search = self.query_remote(|reader, manifest| async move {
            reader.search(id, &manifest, end, query).await
        });
        let retry = || not_serving(self.name(), KafkaError::NotLeaderOrFollower);
        let found = search.await?.ok_or_else(retry)?;
        Ok(found.map(|(timestamp, offset)| OffsetAndTimestamp { offset, timestamp }))
    }
}
