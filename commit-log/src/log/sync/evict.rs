//! A follower's records leave the page cache once they are synced (ADR 0029).
//!
//! Clients read at the leader. Kept, the copies would take two thirds of a broker's cache from what is read.

use crate::dir::flusher::FlushToken;
use crate::log::Log;

/// The newest bytes stay, for the day when this replica leads: clients and other followers go on from there.
const KEPT_BYTES: u64 = 16 * 1024 * 1024;

/// Bytes go in whole steps. The system keeps a file in pieces of up to this size, and drops none in part.
const STEP_BYTES: u64 = 2 * 1024 * 1024;

impl Log {
    /// As [`Self::flushed`], and as many older bytes leave the page cache as the flush has synced. Waits for no disk.
    pub fn flushed_as_follower(&mut self, token: &FlushToken) {
        let start = self.evictable_end();
        self.flushed(token);
        let end = self.evictable_end();
        // What the journal alone has is not written to its file yet. The cleaner reads every replica.
        let is_unneeded = token.in_files && !self.config.compacted;
        if start < end
            && is_unneeded
            && let Some(file) = &self.active.file
        {
            file.evict(start..end);
        }
    }

    /// Where the bytes of the active segment end that are neither new nor in memory alone.
    const fn evictable_end(&self) -> u64 {
        let needed = self.flush.unsynced.bytes() + KEPT_BYTES;
        self.active.bytes.saturating_sub(needed) / STEP_BYTES * STEP_BYTES
    }
}
