//! [`TailCache`]: an in-memory cache of the newest batches of a log.
//!
//! Invariant: the chunks are contiguous, and each holds only complete batches.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::{Bytes, BytesMut};
use trimaran_records::BatchHeader;
use trimaran_types::Offset;

/// The maximum number of chunks in one cache, which bounds the work of one read.
const CHUNKS_MAX: usize = 4096;

/// A chunk that yields at least this much is returned without copying. Smaller ones are
/// concatenated with the next.
const WITHOUT_COPY_BYTES_MIN: usize = 64 * 1024;

#[derive(Debug, Clone)]
struct Chunk {
    base: Offset,
    end: Offset,
    bytes: Bytes,
    /// The memory that the chunk keeps allocated.
    memory_bytes: usize,
}

/// The newest batches of a log.
#[derive(Debug, Default)]
pub(crate) struct TailCache {
    chunks: VecDeque<Chunk>,
    bytes: usize,
}

impl TailCache {
    /// Returns the memory that the chunks keep allocated.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds newly appended batches that keep `memory_bytes` allocated, and evicts the oldest ones
    /// beyond `bytes_max`.
    pub(crate) fn push(
        &mut self,
        offsets: Range<Offset>,
        bytes: Bytes,
        memory_bytes: usize,
        bytes_max: usize,
    ) {
        let (base, end) = (offsets.start, offsets.end);
        if self.chunks.back().is_some_and(|chunk| chunk.end != base) {
            self.clear();
        }
        if self.chunks.len() == CHUNKS_MAX {
            self.evict_oldest();
        }
        self.bytes += memory_bytes;
        self.chunks.push_back(Chunk {
            base,
            end,
            bytes,
            memory_bytes,
        });
        while self.bytes > bytes_max {
            self.evict_oldest();
        }
    }

    fn evict_oldest(&mut self) {
        if let Some(chunk) = self.chunks.pop_front() {
            self.bytes -= chunk.memory_bytes;
        }
        // A few large chunks may have replaced thousands of small ones.
        if self.chunks.len() < self.chunks.capacity() / 8 {
            self.chunks.shrink_to(2 * self.chunks.len());
        }
    }

    /// Clears the cache.
    pub(crate) fn clear(&mut self) {
        self.chunks = VecDeque::new();
        self.bytes = 0;
    }

    /// Evicts the chunks that start below `end`, because they no longer match the files.
    pub(crate) fn evict_before(&mut self, end: Offset) {
        while self.chunks.front().is_some_and(|chunk| chunk.base < end) {
            self.evict_oldest();
        }
    }

    /// Returns whether the cache reaches back to `offset`.
    pub(crate) fn starts_at_or_before(&self, offset: Offset) -> bool {
        self.chunks
            .front()
            .is_some_and(|chunk| chunk.base <= offset)
    }

    /// Returns enough chunks for `bytes_max`, starting with the one that contains `from`, or `None`
    /// if `from` is not cached. It only clones references, so the lock is held briefly.
    pub(crate) fn chunks_from(&self, from: Offset, bytes_max: usize) -> Option<Vec<Bytes>> {
        if !self.starts_at_or_before(from) {
            return None;
        }
        let first = self.chunks.partition_point(|chunk| chunk.end <= from);
        let mut selected = Vec::new();
        let mut later_bytes = 0;
        for chunk in self.chunks.range(first..) {
            if later_bytes >= bytes_max {
                break;
            }
            // The first chunk's contribution is unknown until its headers are parsed, so it is not
            // counted.
            if !selected.is_empty() {
                later_bytes += chunk.bytes.len();
            }
            selected.push(chunk.bytes.clone());
        }
        (!selected.is_empty()).then_some(selected)
    }
}

/// Returns the complete batches in `chunks` from the one that contains `from` up to the offset
/// `end`. The result is limited to `bytes_max`, but always includes the first batch.
pub(crate) fn slice_batches(
    chunks: &[Bytes],
    from: Offset,
    end: Offset,
    bytes_max: usize,
) -> Bytes {
    let mut parts: Vec<Bytes> = Vec::new();
    let (mut total, mut pinned_bytes) = (0, 0);
    for chunk in chunks {
        let (start, stop) = batch_range(
            chunk,
            from,
            end,
            bytes_max - total.min(bytes_max),
            parts.is_empty(),
        );
        if start < stop {
            total += stop - start;
            pinned_bytes += chunk.len();
            parts.push(chunk.slice(start..stop));
        }
        let enough = parts.len() == 1 && total >= WITHOUT_COPY_BYTES_MIN;
        if stop < chunk.len() || enough {
            break;
        }
    }
    // A response is charged only for its length, so a small one must not keep a large chunk allocated.
    if parts.len() == 1 && total >= WITHOUT_COPY_BYTES_MIN.min(pinned_bytes / 2) {
        return parts.remove(0);
    }
    let mut joined = BytesMut::with_capacity(total);
    parts.iter().for_each(|part| joined.extend_from_slice(part));
    joined.freeze()
}

/// Returns the byte range of the requested batches within a chunk.
fn batch_range(
    chunk: &[u8],
    from: Offset,
    end: Offset,
    bytes_left: usize,
    always_include_first: bool,
) -> (usize, usize) {
    let (mut start, mut stop) = (None, 0);
    while let Ok(header) = BatchHeader::parse(&chunk[stop..]) {
        let next = stop + header.total_bytes();
        if header.last_offset() < from {
            stop = next;
            continue;
        }
        let begin = start.unwrap_or(stop);
        let is_first = always_include_first && start.is_none();
        if header.next_offset() > end
            || next > chunk.len()
            || (next - begin > bytes_left && !is_first)
        {
            break;
        }
        start = Some(begin);
        stop = next;
    }
    (start.unwrap_or(stop), stop)
}
