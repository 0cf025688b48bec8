//! [`SlowReads`]: lets a slow read continue after its request has been answered without it.
//!
//! A poll does not wait long for one partition while others have records. If the next poll started the same
//! read anew, a partition behind a slow link would never be delivered. It takes over the running read instead.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::Instant;
use trimaran_api::replica::Isolation;
use trimaran_types::{Offset, TopicIdPartition};

use super::many::STALL_TIMEOUT;

/// How long the result of an abandoned read waits for the next poll.
const RESULT_LIFETIME: Duration = Duration::from_secs(30);
/// The limit on the requested sizes of all abandoned reads, in bytes.
const ABANDONED_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Identifies the reads that can stand in for each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReadKey {
    partition: TopicIdPartition,
    offset: Offset,
    is_read_committed: bool,
}

impl ReadKey {
    pub(super) fn new(partition: TopicIdPartition, offset: Offset, isolation: Isolation) -> Self {
        Self {
            partition,
            offset,
            is_read_committed: isolation == Isolation::ReadCommitted,
        }
    }
}

#[derive(Debug)]
struct AbandonedRead<T> {
    result: Shared<BoxFuture<'static, T>>,
    bytes_max: usize,
    abandoned_at: Instant,
}

/// A broker's abandoned reads, whose results have the type `T`.
#[derive(Debug)]
pub(crate) struct SlowReads<T>(Mutex<BTreeMap<ReadKey, AbandonedRead<T>>>);

impl<T> Default for SlowReads<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Clone + Send + Sync + 'static> SlowReads<T> {
    /// Awaits the abandoned read with this key, or else `read`. If the caller gives up after a stall, the
    /// read continues for the next one.
    pub(super) async fn run(
        self: &Arc<Self>,
        key: ReadKey,
        bytes_max: usize,
        read: impl Future<Output = T> + Send + 'static,
    ) -> T {
        let abandoned = self.0.lock().get(&key).map(|read| read.result.clone());
        if let Some(result) = abandoned {
            return result.await;
        }
        let mut running = RunningRead {
            reads: self,
            key,
            bytes_max,
            slow_from: Instant::now() + STALL_TIMEOUT / 2,
            read: Some(read.boxed()),
        };
        let result = running.read.as_mut().expect("it was just set").await;
        running.read = None;
        result
    }

    /// Runs `read` in a task of its own and stores its result for a while, unless too many reads do that.
    fn abandon(self: &Arc<Self>, key: ReadKey, bytes_max: usize, read: BoxFuture<'static, T>) {
        let Ok(runtime) = Handle::try_current() else {
            return;
        };
        let mut reads = self.0.lock();
        let total: usize = reads.values().map(|read| read.bytes_max).sum();
        if total + bytes_max > ABANDONED_BYTES_MAX || reads.contains_key(&key) {
            return;
        }
        let (result, abandoned_at) = (read.shared(), Instant::now());
        reads.insert(
            key,
            AbandonedRead {
                result: result.clone(),
                bytes_max,
                abandoned_at,
            },
        );
        drop(reads);
        let reads = Arc::clone(self);
        runtime.spawn(async move {
            drop(result.await);
            tokio::time::sleep(RESULT_LIFETIME).await;
            let mut reads = reads.0.lock();
            if reads
                .get(&key)
                .is_some_and(|read| read.abandoned_at == abandoned_at)
            {
                reads.remove(&key);
            }
        });
    }

    /// Drops the result with this key, once a response has used it.
    pub(super) fn forget(&self, key: ReadKey) {
        self.0.lock().remove(&key);
    }
}

/// Passes its read to [`SlowReads::abandon`] when it is dropped late and unfinished.
struct RunningRead<'a, T: Clone + Send + Sync + 'static> {
    reads: &'a Arc<SlowReads<T>>,
    key: ReadKey,
    bytes_max: usize,
    slow_from: Instant,
    read: Option<BoxFuture<'static, T>>,
}

impl<T: Clone + Send + Sync + 'static> Drop for RunningRead<'_, T> {
    fn drop(&mut self) {
        if let Some(read) = self.read.take()
            && Instant::now() >= self.slow_from
            && !std::thread::panicking()
        {
            self.reads.abandon(self.key, self.bytes_max, read);
        }
    }
}

#[cfg(test)]
mod tests {
    use trimaran_test_replicas::uuid;
    use trimaran_types::{PartitionIndex, TopicId};

    use super::*;

    /// Starts a read that returns `number` after 1.8 s, and waits for it as long as a poll does.
    async fn poll(reads: &Arc<SlowReads<u32>>, bytes_max: usize, number: u32) -> Option<u32> {
        let key = ReadKey {
            partition: TopicIdPartition {
                topic_id: TopicId::from_uuid(uuid(1)),
                partition: PartitionIndex(0),
            },
            offset: Offset(0),
            is_read_committed: false,
        };
        let read = tokio::time::sleep(Duration::from_millis(1_800)).map(move |()| number);
        let running = reads.run(key, bytes_max, read);
        tokio::time::timeout(STALL_TIMEOUT, running).await.ok()
    }

    #[tokio::test(start_paused = true)]
    async fn later_poll_receives_the_result_of_the_first_read() {
        let reads = Arc::default();
        for number in 1..4 {
            assert_eq!(poll(&reads, 1, number).await, None);
        }
        // A full response has no room for the result, which must then wait for another poll.
        for number in 4..6 {
            assert_eq!(poll(&reads, 1, number).await, Some(1));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn abandoned_reads_are_limited_in_time_and_size() {
        let reads = Arc::default();
        poll(&reads, ABANDONED_BYTES_MAX + 1, 1).await;
        assert!(reads.0.lock().is_empty());
        poll(&reads, ABANDONED_BYTES_MAX, 2).await;
        assert_eq!(reads.0.lock().len(), 1);
        tokio::time::sleep(RESULT_LIFETIME * 2).await;
        assert!(reads.0.lock().is_empty());
    }
}
