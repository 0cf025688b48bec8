//! [`FlushSizes`] tracks the bytes appended between flushes, to decide how much space to
//! preallocate. Performs no I/O.
//!
//! Preallocation helps small flushes, where the fixed cost of a sync dominates. It does not help
//! large flushes, because every byte is written twice, or logs that are not busy.

use crate::dir::preallocation_budget::PreallocationLimits;

const LARGE_FLUSH_BYTES_MIN: u64 = 64 * 1024;

/// The approximate number of flushes per chunk. Only one of them extends the file.
const FLUSHES_IN_CHUNK: u64 = 16;

/// Statistics on the bytes appended between flushes.
#[derive(Debug, Default)]
pub(crate) struct FlushSizes {
    bytes_since: u64,
    small_in_a_row: u32,
    mean_bytes: u64,
}

impl FlushSizes {
    /// Records an append.
    pub(crate) const fn appended(&mut self, bytes: u64) {
        self.bytes_since = self.bytes_since.saturating_add(bytes);
    }

    /// Records the start of a flush.
    pub(crate) fn record_flush(&mut self) {
        match std::mem::take(&mut self.bytes_since) {
            0 => {}
            LARGE_FLUSH_BYTES_MIN.. => self.reset(),
            bytes => {
                self.mean_bytes = match self.small_in_a_row {
                    0 => bytes,
                    _ => (3 * self.mean_bytes + bytes).div_ceil(4),
                };
                self.small_in_a_row = self.small_in_a_row.saturating_add(1);
            }
        }
    }

    /// Resets the statistics.
    pub(crate) fn reset(&mut self) {
        *self = Self::default();
    }

    /// Returns the size of the next chunk to preallocate, or `None` if the log should not
    /// preallocate.
    pub(crate) fn chunk_bytes(&self, limits: &PreallocationLimits) -> Option<u64> {
        let is_small = self.small_in_a_row >= limits.flushes_min.max(1)
            && self.bytes_since < LARGE_FLUSH_BYTES_MIN;
        let target_bytes = FLUSHES_IN_CHUNK * self.mean_bytes;
        is_small.then(|| {
            target_bytes
                .min(limits.chunk_bytes_max)
                .max(limits.chunk_bytes_min)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: PreallocationLimits = PreallocationLimits {
        bytes_max: u64::MAX,
        chunk_bytes_min: 64 * 1024,
        chunk_bytes_max: 1024 * 1024,
        flushes_min: 8,
    };

    fn flushes(flush_sizes: &mut FlushSizes, count: usize, bytes: u64) {
        for _ in 0..count {
            flush_sizes.appended(bytes);
            flush_sizes.record_flush();
        }
    }

    #[test]
    fn preallocation_starts_after_enough_small_flushes() {
        let mut flush_sizes = FlushSizes::default();
        flushes(&mut flush_sizes, 7, 1000);
        assert_eq!(flush_sizes.chunk_bytes(&LIMITS), None);
        // Empty flushes do not count.
        flushes(&mut flush_sizes, 9, 0);
        assert_eq!(flush_sizes.chunk_bytes(&LIMITS), None);
        flushes(&mut flush_sizes, 1, 1000);
        assert_eq!(flush_sizes.chunk_bytes(&LIMITS), Some(64 * 1024));
    }

    #[test]
    fn chunk_size_follows_the_flush_size_within_limits() {
        let chunk_after = |bytes| {
            let mut flush_sizes = FlushSizes::default();
            flushes(&mut flush_sizes, 20, bytes);
            flush_sizes.chunk_bytes(&LIMITS)
        };
        assert_eq!(chunk_after(1), Some(64 * 1024));
        assert_eq!(chunk_after(10_000), Some(160_000));
        assert_eq!(chunk_after(65_535), Some(16 * 65_535));
        assert_eq!(chunk_after(65_536), None);
    }

    #[test]
    fn large_append_resets_the_statistics() {
        let mut flush_sizes = FlushSizes::default();
        flushes(&mut flush_sizes, 20, 1000);
        flush_sizes.appended(65_536);
        assert_eq!(flush_sizes.chunk_bytes(&LIMITS), None);
        flush_sizes.record_flush();
        flushes(&mut flush_sizes, 7, 1000);
        assert_eq!(flush_sizes.chunk_bytes(&LIMITS), None);
        flushes(&mut flush_sizes, 1, 1000);
        assert!(flush_sizes.chunk_bytes(&LIMITS).is_some());
    }
}
