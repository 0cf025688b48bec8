//! Evicts a follower's records from the page cache once they are synced (ADR 0029).
//!
//! Clients read from the leader, so follower data would otherwise waste two thirds of a broker's
//! cache.

use crate::dir::flusher::FlushToken;
use crate::log::Log;

/// The newest bytes stay cached, because clients and followers resume there if this replica becomes
/// the leader.
const CACHED_BYTES: u64 = 16 * 1024 * 1024;

/// The eviction granularity. The kernel caches files in folios of up to this size and does not
/// evict part of one.
const STEP_BYTES: u64 = 2 * 1024 * 1024;

impl Log {
    /// Completes a flush like [`Self::flushed`], and evicts as many older bytes from the page cache
    /// as it synced. Does not block on the disk.
    pub fn flushed_as_follower(&mut self, token: &FlushToken) {
        let start = self.evictable_end();
        self.flushed(token);
        let end = self.evictable_end();
        // The cleaner reads every replica of a compacted log. A journalled flush counts too, because
        // the segment's own syncs follow it by much less than the bytes that stay cached.
        if start < end
            && !self.config.compacted
            && let Some(file) = &self.active.file
        {
            file.evict(start..end);
            self.shared.forget_verified();
        }
    }

    /// Returns the file position up to which the active segment is synced and old enough to evict.
    const fn evictable_end(&self) -> u64 {
        let needed = self.flush.unsynced.bytes() + CACHED_BYTES;
        self.active.bytes.saturating_sub(needed) / STEP_BYTES * STEP_BYTES
    }
}
