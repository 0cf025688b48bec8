//! [`RemoteReader`]: reads and searches the segments that a manifest lists.

mod cache;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use parking_lot::Mutex;
use trimaran_types::replica::{AbortedRange, TimestampQuery};
use trimaran_types::{Offset, Timestamp, TopicIdPartition};

use crate::bucket::segment_key;
use crate::segment::{CHUNK_BYTES, Chunk, SegmentIndex, batches, record_times};
use crate::{Bucket, Manifest, RateLimiter, RemoteError, RemoteSegment, page};
use cache::{Cache, Download, Need, Part, Usage};

/// The default of `remote.log.cache.bytes`.
pub const CACHE_BYTES_DEFAULT: usize = 128 << 20;

/// How many chunks are requested ahead of a sequential reader.
const PREFETCH_CHUNKS: usize = 32;

/// A smaller read samples the log, for example to find the age of a group's next record, and starts no prefetching.
const SEQUENTIAL_READ_BYTES_MIN: usize = 64 * 1024;

/// The pause before a reader tries again to find memory for its download.
const MEMORY_PAUSE: Duration = Duration::from_millis(20);

/// The most damaged objects that are remembered.
const DAMAGED_MAX: usize = 100;

/// The result of a read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RemoteRecords {
    /// Whole batches, of which the first may start before the requested offset.
    pub bytes: Bytes,
    /// The aborted transactions that overlap them.
    pub aborted: Vec<AbortedRange>,
}

/// The reader of one broker.
#[derive(Debug)]
pub struct RemoteReader {
    bucket: Bucket,
    cache: Cache,
    rate: Arc<RateLimiter>,
    downloaded_bytes: Arc<AtomicU64>,
    /// The latest error of each segment that is missing or corrupt.
    damaged: Mutex<BTreeMap<(TopicIdPartition, Offset, u32), RemoteError>>,
}

/// A segment of a partition.
type Source<'a> = (TopicIdPartition, &'a RemoteSegment);

impl RemoteReader {
    /// Creates a reader that uses at most `cache_bytes` of memory.
    pub fn new(bucket: Bucket, cache_bytes: u64) -> Self {
        Self {
            bucket,
            cache: Cache::new(cache_bytes),
            rate: Arc::default(),
            downloaded_bytes: Arc::default(),
            damaged: Mutex::default(),
        }
    }

    /// Returns the limit on the downloads.
    pub fn rate(&self) -> &RateLimiter {
        &self.rate
    }

    /// Forgets the damage that readers have found in a partition, after its repair.
    pub fn forget_damage(&self, id: TopicIdPartition) {
        self.damaged
            .lock()
            .retain(|(partition, ..), _| *partition != id);
    }

    /// Returns the memory that the cache uses.
    pub fn cached_bytes(&self) -> u64 {
        self.cache.bytes()
    }

    /// Returns how often the limit of the cache has caused an eviction.
    pub fn cache_evictions(&self) -> u64 {
        self.cache.evictions()
    }

    /// Returns how many bytes were downloaded for readers.
    pub fn downloaded_bytes(&self) -> u64 {
        self.downloaded_bytes.load(Ordering::Relaxed)
    }

    /// Returns the errors of the segments in `manifest` that readers found missing or corrupt.
    pub fn damage(&self, id: TopicIdPartition, manifest: &Manifest) -> Vec<RemoteError> {
        let mut damaged = self.damaged.lock();
        damaged.retain(|(partition, base, nonce), _| {
            let lists = |entry: &RemoteSegment| {
                entry.nonce == *nonce || (entry.page.is_some() && entry.base <= *base)
            };
            *partition != id || manifest.segments_from(*base).first().is_some_and(lists)
        });
        let own = damaged.iter().filter(|(key, _)| key.0 == id);
        own.map(|(_, error)| error.clone()).collect()
    }

    /// Reads whole batches, from the one that contains `offsets.start`, that end within `offsets`.
    /// Returns at most `bytes_max` bytes, but at least one batch if there is one. The call completes at
    /// once if the batches are cached, and its downloads continue if it is cancelled.
    ///
    /// # Errors
    /// Fails if the store does, or if the offset's segment is missing, corrupt or not listed.
    pub async fn read(
        &self,
        id: TopicIdPartition,
        manifest: &Manifest,
        offsets: Range<Offset>,
        bytes_max: usize,
    ) -> Result<RemoteRecords, RemoteError> {
        let mut from = offsets.start;
        while from < offsets.end {
            let segments = &self.entries_from(id, manifest, from).await?;
            let Some(segment) = segments.first().filter(|it| it.base <= from) else {
                return Err(RemoteError::Gap {
                    object: self.bucket.manifest_url(id),
                    start: from,
                    end: segments.first().map_or(offsets.end, |it| it.base),
                });
            };
            let index = self.index((id, segment)).await?;
            let number = index.chunks.partition_point(|chunk| chunk.end <= from);
            if let Some(chunk) = index.chunks.get(number) {
                // The reader's own chunk gets its memory first.
                self.start_chunk((id, segment), (number, *chunk), Need::Now);
                if bytes_max >= SEQUENTIAL_READ_BYTES_MIN
                    && self.is_sequential(id, manifest, segment, number)
                {
                    self.prefetch_chunks(id, segments, number + 1);
                    self.prefetch_indexes(id, segments);
                }
                let bytes = self.chunk((id, segment), (number, *chunk)).await?;
                let range = from..offsets.end.min(segment.end);
                if let Some((positions, end)) = select(&bytes, range, bytes_max) {
                    if end == chunk.end {
                        let key = (segment_key(id, segment), Some(number));
                        self.cache.mark(&key, Usage::Finished);
                    }
                    return Ok(RemoteRecords {
                        // A copy, so that a slow client does not keep the whole chunk in memory.
                        bytes: Bytes::copy_from_slice(&bytes[positions]),
                        aborted: aborted_in(&index, manifest, from..end),
                    });
                }
            }
            from = segment.end;
        }
        Ok(RemoteRecords::default())
    }

    /// Returns enough entries for prefetching, of which the first is the segment that ends after `from`.
    async fn entries_from(
        &self,
        id: TopicIdPartition,
        manifest: &Manifest,
        from: Offset,
    ) -> Result<Vec<RemoteSegment>, RemoteError> {
        let upcoming = manifest
            .segments_from(from)
            .iter()
            .take(2 * PREFETCH_CHUNKS + 1);
        let mut entries: Vec<RemoteSegment> = upcoming.copied().collect();
        while let Some(first) = entries
            .first()
            .copied()
            .filter(|first| first.page.is_some())
        {
            let children = self.page((id, &first), from..first.end).await?;
            entries.splice(..1, children);
        }
        Ok(entries)
    }

    /// Returns the entries of a page that overlap `offsets`.
    async fn page(
        &self,
        source: Source<'_>,
        offsets: Range<Offset>,
    ) -> Result<Vec<RemoteSegment>, RemoteError> {
        let start = || self.start_index(source, Need::Now);
        match self.finish(source, None, start).await? {
            Part::Page(entries) => Ok(page::clip(
                &entries,
                offsets.start..offsets.end.min(source.1.end),
            )),
            Part::Index(_) | Part::Chunk(_) => Ok(Vec::new()),
        }
    }

    /// Returns the timestamp and offset of the first record below `end` that matches `query`.
    ///
    /// # Errors
    /// Fails like [`Self::read`].
    pub async fn search(
        &self,
        id: TopicIdPartition,
        manifest: &Manifest,
        end: Offset,
        query: TimestampQuery,
    ) -> Result<Option<(Timestamp, Offset)>, RemoteError> {
        self.bucket.check_gaps(id, manifest, end)?;
        let offsets = manifest.start..end;
        match query {
            TimestampQuery::AtLeast(min) => self.find_by_time(id, manifest, offsets, min).await,
            TimestampQuery::Max => self.find_latest(id, manifest, offsets).await,
        }
    }

    async fn find_by_time(
        &self,
        id: TopicIdPartition,
        manifest: &Manifest,
        offsets: Range<Offset>,
        min: Timestamp,
    ) -> Result<Option<(Timestamp, Offset)>, RemoteError> {
        let mut remaining = page::clip(&manifest.segments, offsets.clone());
        remaining.reverse();
        while let Some(segment) = &remaining.pop() {
            if segment.max_timestamp < min {
                continue;
            }
            if segment.page.is_some() {
                remaining.extend(
                    self.page((id, segment), offsets.clone())
                        .await?
                        .into_iter()
                        .rev(),
                );
                continue;
            }
            for chunk in self.chunks_in((id, segment), &offsets).await? {
                if chunk.1.max_timestamp >= min {
                    let times = self.times((id, segment), chunk, &offsets, min).await?;
                    if let Some(found) = times.first() {
                        return Ok(Some(*found));
                    }
                }
            }
        }
        Ok(None)
    }

    async fn find_latest(
        &self,
        id: TopicIdPartition,
        manifest: &Manifest,
        offsets: Range<Offset>,
    ) -> Result<Option<(Timestamp, Offset)>, RemoteError> {
        let rank = |entry: &RemoteSegment| (entry.max_timestamp, std::cmp::Reverse(entry.base));
        let mut remaining = page::clip(&manifest.segments, offsets.clone());
        remaining.sort_by_key(rank);
        let mut best: Option<(Timestamp, Offset)> = None;
        let beats = |found: (Timestamp, Offset), best: Option<(Timestamp, Offset)>| {
            best.is_none_or(|best| (found.0, best.1) > (best.0, found.1))
        };
        while let Some(segment) = &remaining.pop() {
            if !beats((segment.max_timestamp, segment.base), best) {
                continue;
            }
            if segment.page.is_some() {
                remaining.extend(self.page((id, segment), offsets.clone()).await?);
                remaining.sort_by_key(rank);
                continue;
            }
            let mut chunks = self.chunks_in((id, segment), &offsets).await?;
            chunks.sort_by_key(|(_, it)| std::cmp::Reverse(it.max_timestamp));
            for chunk in chunks {
                if beats((chunk.1.max_timestamp, segment.base), best) {
                    let min = best.map_or(Timestamp(0), |best| best.0);
                    for found in self.times((id, segment), chunk, &offsets, min).await? {
                        best = Some(found).filter(|it| beats(*it, best)).or(best);
                    }
                }
            }
        }
        Ok(best)
    }

    async fn chunks_in(
        &self,
        source: Source<'_>,
        offsets: &Range<Offset>,
    ) -> Result<Vec<(usize, Chunk)>, RemoteError> {
        let index = self.index(source).await?;
        let chunks = index.chunks.iter().copied().enumerate();
        Ok(chunks.filter(|(_, it)| it.end > offsets.start).collect())
    }

    /// Returns the timestamps and offsets of a chunk's records in `offsets` that are not before `min`.
    async fn times(
        &self,
        (id, segment): Source<'_>,
        chunk: (usize, Chunk),
        offsets: &Range<Offset>,
        min: Timestamp,
    ) -> Result<Vec<(Timestamp, Offset)>, RemoteError> {
        let bytes = self.chunk((id, segment), chunk).await?;
        let offsets = offsets.start..offsets.end.min(segment.end);
        let mut found = Vec::new();
        for (header, range) in batches(&bytes) {
            if header.max_timestamp >= min || header.may_understate_max_timestamp() {
                let corrupt = |cause| self.bucket.corrupt(&segment_key(id, segment), cause);
                let times = record_times(bytes.slice(range)).map_err(corrupt)?;
                let is_wanted = |it: &(Timestamp, Offset)| it.0 >= min && offsets.contains(&it.1);
                found.extend(times.into_iter().filter(is_wanted));
                tokio::task::coop::consume_budget().await;
            }
        }
        Ok(found)
    }

    /// Returns whether the previous chunk was just read to its end. Other readers want few records.
    fn is_sequential(
        &self,
        id: TopicIdPartition,
        manifest: &Manifest,
        segment: &RemoteSegment,
        number: usize,
    ) -> bool {
        if let Some(previous) = number.checked_sub(1) {
            return (self.cache).is_finished(&(segment_key(id, segment), Some(previous)));
        }
        let cached = self
            .entries_from(id, manifest, Offset(segment.base.0 - 1))
            .now_or_never();
        let entries = cached.and_then(Result::ok).unwrap_or_default();
        entries.first().is_some_and(|it| {
            let index = self.start_index((id, it), Need::Prefetch);
            let last = index.and_then(loaded_index).map(|it| it.chunks.len() - 1);
            last.is_some() && self.cache.is_finished(&(segment_key(id, it), last))
        })
    }

    /// Starts the downloads of the indexes after the first of `segments`. They run ahead of the chunks,
    /// which would otherwise wait for an index in every segment.
    fn prefetch_indexes(&self, id: TopicIdPartition, segments: &[RemoteSegment]) {
        let mut remaining = 2 * PREFETCH_CHUNKS as u64;
        for segment in segments.iter().skip(1) {
            if remaining == 0 || self.start_index((id, segment), Need::Prefetch).is_none() {
                return;
            }
            remaining = remaining.saturating_sub(segment.bytes.div_ceil(CHUNK_BYTES as u64));
        }
    }

    /// Starts the downloads from chunk `next` of the first of `segments` on, as far as indexes are loaded.
    fn prefetch_chunks(&self, id: TopicIdPartition, segments: &[RemoteSegment], mut next: usize) {
        let mut remaining = PREFETCH_CHUNKS;
        for segment in segments {
            let download = self.start_index((id, segment), Need::Prefetch);
            let Some(index) = download.and_then(loaded_index) else {
                return;
            };
            for chunk in index.chunks.iter().copied().enumerate().skip(next) {
                let started = || self.start_chunk((id, segment), chunk, Need::Prefetch);
                if remaining == 0 || started().is_none() {
                    return;
                }
                remaining -= 1;
            }
            next = 0;
        }
    }

    async fn index(&self, source: Source<'_>) -> Result<Arc<SegmentIndex>, RemoteError> {
        let start = || self.start_index(source, Need::Now);
        match self.finish(source, None, start).await? {
            Part::Index(index) => Ok(index),
            Part::Page(_) | Part::Chunk(_) => Ok(Arc::default()),
        }
    }

    async fn chunk(&self, source: Source<'_>, chunk: (usize, Chunk)) -> Result<Bytes, RemoteError> {
        let start = || self.start_chunk(source, chunk, Need::Now);
        match self.finish(source, Some(chunk.0), start).await? {
            Part::Chunk(bytes) => Ok(bytes),
            Part::Index(_) | Part::Page(_) => Ok(Bytes::new()),
        }
    }

    /// Waits for memory and then for the download, and keeps the list of damaged segments.
    async fn finish(
        &self,
        (id, segment): Source<'_>,
        number: Option<usize>,
        start: impl Fn() -> Option<Download>,
    ) -> Result<Part, RemoteError> {
        let (result, _) = loop {
            match start() {
                Some(download) => break download.await,
                None => tokio::time::sleep(MEMORY_PAUSE).await,
            }
        };
        self.cache
            .mark(&(segment_key(id, segment), number), Usage::Begun);
        let (mut damaged, key) = (self.damaged.lock(), (id, segment.base, segment.nonce));
        match &result {
            Err(error) if error.is_damage() && damaged.len() < DAMAGED_MAX => {
                damaged.insert(key, error.clone());
            }
            Ok(Part::Chunk(_) | Part::Page(_)) => drop(damaged.remove(&key)),
            _ => {}
        }
        result
    }

    fn start_index(&self, (id, segment): Source<'_>, need: Need) -> Option<Download> {
        let segment = *segment;
        let decode = move |bytes: Bytes| match segment.page {
            Some(_) => page::decode(&segment, &bytes).map(|entries| Part::Page(entries.into())),
            None => {
                SegmentIndex::decode(&segment, &bytes).map(|index| Part::Index(Arc::new(index)))
            }
        };
        let key = (segment_key(id, &segment), None);
        self.start(key, segment.index_range(), need, decode)
    }

    fn start_chunk(
        &self,
        (id, segment): Source<'_>,
        (number, chunk): (usize, Chunk),
        need: Need,
    ) -> Option<Download> {
        let verify = move |bytes: Bytes| {
            chunk.verify(&bytes)?;
            // A small download can be a slice of the connection's much larger buffer.
            Ok(Part::Chunk(
                match bytes.len() < crate::segment::CHUNK_BYTES / 2 {
                    true => Bytes::copy_from_slice(&bytes),
                    false => bytes,
                },
            ))
        };
        let key = (segment_key(id, segment), Some(number));
        self.start(key, chunk.range(), need, verify)
    }

    fn start(
        &self,
        key: cache::Key,
        range: Range<u64>,
        need: Need,
        verify: impl FnOnce(Bytes) -> Result<Part, String> + Send + 'static,
    ) -> Option<Download> {
        let (object, bytes) = (key.0.clone(), range.end - range.start);
        self.cache.start(key, (bytes, need), || {
            let (bucket, counter) = (self.bucket.clone(), Arc::clone(&self.downloaded_bytes));
            let rate = Arc::clone(&self.rate);
            async move {
                rate.acquire(bytes).await;
                let content = bucket.get_range(&object, range).await?;
                counter.fetch_add(bytes, Ordering::Relaxed);
                verify(content).map_err(|cause| bucket.corrupt(&object, cause))
            }
        })
    }
}

fn loaded_index(download: Download) -> Option<Arc<SegmentIndex>> {
    match download.peek()? {
        (Ok(Part::Index(index)), _) => Some(Arc::clone(index)),
        _ => None,
    }
}

/// Returns the positions and the end offset of the batches that a read returns.
fn select(
    chunk: &Bytes,
    offsets: Range<Offset>,
    bytes_max: usize,
) -> Option<(Range<usize>, Offset)> {
    let mut wanted = batches(chunk)
        .skip_while(|(header, _)| header.next_offset() <= offsets.start)
        .take_while(|(header, _)| header.next_offset() <= offsets.end);
    let first = wanted.next()?;
    let start = first.1.start;
    let fitting = wanted.take_while(|(_, range)| range.end - start <= bytes_max);
    let (header, range) = fitting.last().unwrap_or(first);
    Some((start..range.end, header.next_offset()))
}

fn aborted_in(
    index: &SegmentIndex,
    manifest: &Manifest,
    offsets: Range<Offset>,
) -> Vec<AbortedRange> {
    // A restore's marker replaces one that was never uploaded.
    let is_replaced = |it: &AbortedRange| {
        let mut restored = manifest.aborted.iter();
        restored.any(|other| {
            other.producer == it.producer && (it.first..=it.last).contains(&other.last)
        })
    };
    let own = index.aborted.iter().filter(|it| !is_replaced(it));
    let all = own.chain(&manifest.aborted);
    let overlapping = all.filter(|it| it.last >= offsets.start && it.first < offsets.end);
    overlapping.copied().collect()
}
