//! [`Cache`]: the downloaded indexes and chunks of a broker, within a limit on memory.
//!
//! A download runs in a task of its own, so it outlives the request that began it, and its memory is
//! reserved from the start. What was downloaded but not read yet is protected for a while. Otherwise many
//! readers would evict each other's chunks, and none would advance.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::segment::SegmentIndex;
use crate::{RemoteError, RemoteSegment};

/// The least memory that an entry is charged, which bounds the number of entries.
const ENTRY_BYTES_MIN: u64 = 64 << 10;

/// How long an unread entry is safe from a reader that needs its memory.
const UNREAD_PROTECTION: Duration = Duration::from_secs(2);

/// How long an entry that is not read to its end is safe from prefetching.
const IDLE_AFTER: Duration = Duration::from_secs(10);

/// How long a failed download is remembered, for a reader that polls.
const FAILURE_LIFETIME: Duration = Duration::from_secs(1);

/// An object's key, and the number of a chunk or `None` for the index.
pub(super) type Key = (String, Option<usize>);

/// A verified part of an object.
#[derive(Debug, Clone)]
pub(super) enum Part {
    Index(Arc<SegmentIndex>),
    Page(Arc<[RemoteSegment]>),
    Chunk(Bytes),
}

/// A download, which yields its result and the time at which it ended.
pub(super) type Download = Shared<BoxFuture<'static, (Result<Part, RemoteError>, Instant)>>;

/// How far readers have used an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Usage {
    Finished,
    Begun,
    Unread,
}

/// Why a part is wanted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    Now,
    Prefetch,
}

#[derive(Debug)]
struct Entry {
    download: Download,
    bytes: u64,
    usage: Usage,
    used_at: Instant,
}

impl Entry {
    fn may_evict(&self, need: Need, now: Instant) -> bool {
        let Some((result, ended_at)) = self.download.peek() else {
            return false;
        };
        let idle = now.duration_since(self.used_at.max(*ended_at));
        match (need, self.usage) {
            _ if result.is_err() => true,
            (_, Usage::Finished) | (Need::Now, Usage::Begun) => true,
            (Need::Now, Usage::Unread) => idle > UNREAD_PROTECTION,
            (Need::Prefetch, _) => idle > IDLE_AFTER,
        }
    }

    fn is_expired_failure(&self, now: Instant) -> bool {
        matches!(self.download.peek(), Some((Err(_), at)) if now.duration_since(*at) > FAILURE_LIFETIME)
    }
}

#[derive(Debug)]
pub(super) struct Cache {
    bytes_max: u64,
    evictions: AtomicU64,
    entries: Mutex<BTreeMap<Key, Entry>>,
}

impl Cache {
    pub(super) const fn new(bytes_max: u64) -> Self {
        Self {
            bytes_max,
            evictions: AtomicU64::new(0),
            entries: Mutex::new(BTreeMap::new()),
        }
    }

    pub(super) fn evictions(&self) -> u64 {
        self.evictions.load(Ordering::Relaxed)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.entries.lock().values().map(|entry| entry.bytes).sum()
    }

    /// Returns the download of `key`, and starts it if necessary. Returns `None` if there is no memory for it.
    pub(super) fn start<F>(
        &self,
        key: Key,
        (bytes, need): (u64, Need),
        download: impl FnOnce() -> F,
    ) -> Option<Download>
    where
        F: Future<Output = Result<Part, RemoteError>> + Send + 'static,
    {
        let (mut entries, now) = (self.entries.lock(), Instant::now());
        match entries.get(&key) {
            Some(entry) if !entry.is_expired_failure(now) => return Some(entry.download.clone()),
            _ => entries.remove(&key),
        };
        let bytes = bytes.max(ENTRY_BYTES_MIN);
        if !self.make_room(&mut entries, bytes, need) {
            return None;
        }
        let download = download().map(|result| (result, Instant::now()));
        let download = download.boxed().shared();
        tokio::spawn(download.clone());
        let entry = Entry {
            download: download.clone(),
            bytes,
            usage: Usage::Unread,
            used_at: now,
        };
        entries.insert(key, entry);
        Some(download)
    }

    fn make_room(&self, entries: &mut BTreeMap<Key, Entry>, bytes: u64, need: Need) -> bool {
        let now = Instant::now();
        let sum = |wanted: &dyn Fn(&Entry) -> bool| -> u64 {
            let entries = entries.values().filter(|entry| wanted(entry));
            entries.map(|entry| entry.bytes).sum()
        };
        // Prefetching leaves half of the memory to what readers need now.
        if need == Need::Prefetch
            && sum(&|it| !it.may_evict(need, now)) + bytes > self.bytes_max / 2
        {
            return false;
        }
        let mut used = sum(&|_| true);
        // A part that exceeds the limit by itself is admitted to an empty cache.
        while used > 0 && used + bytes > self.bytes_max {
            let evictable = entries.iter().filter(|(_, it)| it.may_evict(need, now));
            let Some((key, _)) = evictable.min_by_key(|(_, it)| (it.usage, it.used_at)) else {
                return false;
            };
            let key = key.clone();
            self.evictions.fetch_add(1, Ordering::Relaxed);
            used -= entries.remove(&key).map_or(0, |entry| entry.bytes);
        }
        true
    }

    /// Records that a reader has used the entry.
    pub(super) fn mark(&self, key: &Key, usage: Usage) {
        if let Some(entry) = self.entries.lock().get_mut(key) {
            (entry.usage, entry.used_at) = (usage, Instant::now());
        }
    }

    /// Returns whether a reader has read the entry to its end.
    pub(super) fn is_finished(&self, key: &Key) -> bool {
        let entries = self.entries.lock();
        entries
            .get(key)
            .is_some_and(|it| it.usage == Usage::Finished)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 8)]
    async fn concurrent_readers_get_their_own_chunks_within_the_limit() {
        let cache = Arc::new(Cache::new(4 * ENTRY_BYTES_MIN));
        let mut tasks = tokio::task::JoinSet::new();
        for task in 0..8 {
            let cache = Arc::clone(&cache);
            tasks.spawn(async move {
                for round in 0..500 {
                    let chunk = (task + round) % 16;
                    let key = (String::new(), Some(chunk));
                    let download = || async move { Ok(Part::Chunk(Bytes::from(vec![0; chunk]))) };
                    if let Some(download) = cache.start(key.clone(), (1, Need::Now), download) {
                        let (part, _) = download.await;
                        assert!(matches!(part, Ok(Part::Chunk(bytes)) if bytes.len() == chunk));
                        cache.mark(&key, Usage::Finished);
                    }
                    assert!(cache.bytes() <= 4 * ENTRY_BYTES_MIN);
                }
            });
        }
        let finished = tokio::time::timeout(Duration::from_secs(120), tasks.join_all());
        finished.await.expect("a task was never woken");
        assert!(cache.evictions() > 0);
    }
}
