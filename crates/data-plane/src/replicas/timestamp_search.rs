//! Looks up offsets by timestamp in partitions that this broker leads.
//!
//! A search may scan a whole segment, so it runs on a blocking thread. Concurrency is limited to
//! bound memory use.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use trimaran_commit_log::{LogReader, ReadError};
use trimaran_limits::Limit;
use trimaran_types::replica::{OffsetAndTimestamp, PartitionOffsets, TimestampQuery};
use trimaran_types::{DirectoryId, KafkaError, Offset, TopicIdPartition};

use super::Replicas;
use super::fetch::leads_in;
use crate::blocking;
use crate::partition::{PartitionError, PartitionHandle, not_serving};

impl Replicas {
    /// Returns the offsets from [`Replicas::offsets`] and the record below their high watermark
    /// that matches `query`. The search covers every record that any reader saw before the request
    /// (P-VISIBLE).
    ///
    /// # Errors
    /// Fails like `Replicas::offsets`, and with `NOT_LEADER_OR_FOLLOWER` if leadership ends during
    /// the search, `THROTTLING_QUOTA_EXCEEDED` if too many searches are running, `CORRUPT_MESSAGE`
    /// if the records are malformed, or `KAFKA_STORAGE_ERROR`.
    pub async fn offsets_by_time(
        &self,
        partition: TopicIdPartition,
        query: TimestampQuery,
    ) -> Result<PartitionOffsets, PartitionError> {
        let handle = self.local_replica(partition)?;
        loop {
            if let Some(offsets) = self.search_both_tiers(&handle, query).await? {
                return Ok(offsets);
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    /// Searches the bucket and the disk. Returns `None` if records have moved between them meanwhile.
    fn search_both_tiers<'a>(
        &'a self,
        handle: &'a PartitionHandle,
        query: TimestampQuery,
    ) -> BoxFuture<'a, Result<Option<PartitionOffsets>, PartitionError>> {
        Box::pin(async move {
            let offsets = self.offsets_of(handle).await?;
            let (reader, before) = (handle.reader().clone(), offsets.high_watermark);
            let status = handle.status();
            let remote = handle.search_remote(query, &status).await?;
            let found = match (remote, query) {
                (Some(_), TimestampQuery::AtLeast(_)) => Ok(None),
                _ => {
                    let search = move || search(&reader, query, before);
                    self.searches.run(handle, search).await?
                }
            };
            if status.is_tiered && handle.reader().log_start() != status.local_start {
                return Ok(None);
            }
            let is_later =
                |it: &OffsetAndTimestamp| remote.is_none_or(|old| it.timestamp > old.timestamp);
            let found = found.map(|local| local.filter(is_later).or(remote));
            // A role change is published before any truncation, so an unchanged epoch proves that the
            // result matches `offsets`.
            if !leads_in(handle, offsets.leader_epoch) {
                let error = KafkaError::NotLeaderOrFollower;
                return Err(not_serving(&handle.topic().to_string(), error));
            }
            match found {
                Ok(found) => Ok(Some(PartitionOffsets { found, ..offsets })),
                Err(error) => Err(self.search_failed(handle, before, error).await),
            }
        })
    }

    pub(super) async fn search_failed(
        &self,
        handle: &PartitionHandle,
        before: Offset,
        error: ReadError,
    ) -> PartitionError {
        let name = handle.topic().to_string();
        match error {
            ReadError::OutOfRange { .. } | ReadError::Truncating => {
                not_serving(&name, KafkaError::NotLeaderOrFollower)
            }
            ReadError::Records { offset, cause } => PartitionError::TimestampsUnreadable {
                partition: name.into(),
                offset,
                cause: cause.to_string(),
            },
            error => {
                tracing::error!(partition = name, %error, "cannot search a log by time");
                if let ReadError::Corrupt { offset, .. } = error {
                    self.verify_corruption(handle, offset, before).await;
                }
                not_serving(&name, KafkaError::KafkaStorageError)
            }
        }
    }
}

pub(super) fn search(
    reader: &LogReader,
    query: TimestampQuery,
    before: Offset,
) -> Result<Option<OffsetAndTimestamp>, ReadError> {
    let found = match query {
        TimestampQuery::AtLeast(at_least) => reader.offset_for_timestamp(at_least, before),
        TimestampQuery::Max => reader.offset_of_max_timestamp(before),
    };
    Ok(found?.map(|(timestamp, offset)| OffsetAndTimestamp { offset, timestamp }))
}

/// The maximum number of concurrent searches per log directory.
pub(super) const RUNNING_MAX: usize = 4;
/// How long a search waits for a permit.
const TURN_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a request waits for a search, including the wait for a permit, if the broker has
/// several log directories. After a timeout the search continues and fills the page cache, so a
/// retry gets further.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(4);

/// Limits the searches of each log directory.
#[derive(Debug, Default)]
pub(super) struct SearchLimiter(Mutex<HashMap<DirectoryId, Arc<Semaphore>>>);

impl SearchLimiter {
    /// The permits for searches in one directory.
    pub(super) fn permits(&self, directory: DirectoryId) -> Arc<Semaphore> {
        let new = || Arc::new(Semaphore::new(RUNNING_MAX));
        Arc::clone(self.0.lock().entry(directory).or_insert_with(new))
    }

    /// Runs a search in the log of `handle` on a blocking thread.
    ///
    /// # Errors
    /// `THROTTLING_QUOTA_EXCEEDED` if no permit became free in time, and `KAFKA_STORAGE_ERROR` if
    /// the search timed out. Both are retriable. The call also fails if the process stops or
    /// `search` panics.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        handle: &PartitionHandle,
        search: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, PartitionError> {
        let searching = self.run_in(handle.directory_id(), search);
        if !handle.has_sibling_directories() {
            return searching.await;
        }
        let timed_out = |_| {
            Err(not_serving(
                &handle.topic().to_string(),
                KafkaError::KafkaStorageError,
            ))
        };
        tokio::time::timeout(SEARCH_TIMEOUT, searching)
            .await
            .unwrap_or_else(timed_out)
    }

    async fn run_in<T: Send + 'static>(
        &self,
        directory: DirectoryId,
        search: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, PartitionError> {
        let acquire = self.permits(directory).acquire_owned();
        let permit = match tokio::time::timeout(TURN_TIMEOUT, acquire).await {
            Ok(permit) => permit.map_err(blocking::task_error)?,
            Err(_) => {
                let running_max = RUNNING_MAX;
                return Err(PartitionError::TooManySearches { running_max }
                    .reported_as(Limit::TimeSearches));
            }
        };
        Ok(blocking::run_with_permit(permit, search).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::poll;

    const DIRECTORY: DirectoryId = DirectoryId::from_uuid(uuid::Uuid::from_u128(1_001));
    const OTHER_DIRECTORY: DirectoryId = DirectoryId::from_uuid(uuid::Uuid::from_u128(1_002));

    #[tokio::test]
    async fn concurrency_limit_holds_when_callers_are_cancelled() {
        let searches = SearchLimiter::default();
        let here = std::thread::current().id();
        let there = searches
            .run_in(DIRECTORY, || std::thread::current().id())
            .await;
        assert_ne!(there, Ok(here));
        let broken: Result<(), PartitionError> =
            searches.run_in(DIRECTORY, || panic!("on purpose")).await;
        assert!(broken.is_err());
        let (release, waits) = std::sync::mpsc::channel::<()>();
        let waits = Arc::new(std::sync::Mutex::new(waits));
        for _ in 0..RUNNING_MAX {
            let waits = Arc::clone(&waits);
            let mut search =
                Box::pin(searches.run_in(DIRECTORY, move || waits.lock().unwrap().recv().unwrap()));
            assert!(poll!(&mut search).is_pending());
        }
        let mut next = Box::pin(searches.run_in(DIRECTORY, || 2));
        assert!(poll!(&mut next).is_pending());
        assert_eq!(searches.permits(DIRECTORY).available_permits(), 0);
        for _ in 0..RUNNING_MAX {
            release.send(()).unwrap();
        }
        assert_eq!(next.await, Ok(2));
    }

    #[tokio::test(start_paused = true)]
    async fn search_is_rejected_when_no_permit_frees_up() {
        let searches = SearchLimiter::default();
        let all = u32::try_from(RUNNING_MAX).unwrap();
        let taken = searches
            .permits(DIRECTORY)
            .acquire_many_owned(all)
            .await
            .unwrap();
        let error = searches.run_in(DIRECTORY, || 1).await.unwrap_err();
        let running_max = RUNNING_MAX;
        assert_eq!(error, PartitionError::TooManySearches { running_max });
        assert_eq!(searches.run_in(OTHER_DIRECTORY, || 1).await, Ok(1));
        drop(taken);
        assert_eq!(searches.run_in(DIRECTORY, || 1).await, Ok(1));
    }
}
