//! [`LogView`]: the log's bounds and a cache of its recent entries. Performs no I/O.
//!
//! Invariants, checked by `validate` after each change in debug builds:
//! - `first <= next`, and the log is empty when they are equal.
//! - The recent entries are consecutive and end immediately before `next`.
//! - Every entry that the writer has not yet written is among the recent entries.

use std::collections::VecDeque;

use crate::stored_types::StoredLogId;

/// An appended entry does not have the next index.
#[derive(Debug, thiserror::Error)]
#[error("non-consecutive log entry {found}, expected entry {expected}")]
pub(crate) struct NotConsecutive {
    pub(crate) expected: u64,
    pub(crate) found: u64,
}

struct CachedEntry<E> {
    entry: E,
    bytes: usize,
    /// The sequence number of the write that persists this entry.
    write_number: u64,
}

pub(crate) struct LogView<E> {
    first: u64,
    next: u64,
    last_purged: Option<StoredLogId>,
    last: Option<StoredLogId>,
    recent: VecDeque<CachedEntry<E>>,
    recent_bytes: usize,
    recent_bytes_max: usize,
    /// Incremented whenever entries are removed, so that a read can detect a concurrent removal.
    removals: u64,
}

/// The next step of a read: either a range to read from disk or cached entries.
pub(crate) struct ReadPlan<E> {
    /// The index range to read from disk. Empty if no disk read is needed.
    pub(crate) disk: std::ops::Range<u64>,
    pub(crate) recent: Vec<E>,
    pub(crate) removals: u64,
}

impl<E: Clone> LogView<E> {
    /// Creates the view of a recovered log covering `[first, next)`. `last` is the last entry or,
    /// if the log is empty, the last purged entry.
    pub(crate) fn new(
        first: u64,
        next: u64,
        last_purged: Option<StoredLogId>,
        last: Option<StoredLogId>,
        recent_bytes_max: usize,
    ) -> Self {
        Self {
            first,
            next,
            last_purged,
            last,
            recent: VecDeque::new(),
            recent_bytes: 0,
            recent_bytes_max,
            removals: 0,
        }
    }

    pub(crate) fn last_purged(&self) -> Option<StoredLogId> {
        self.last_purged
    }

    /// Returns the first index that truncating after `last_retained` would remove, if any.
    pub(crate) fn first_truncated_index(&self, last_retained: Option<StoredLogId>) -> Option<u64> {
        let from = last_retained
            .map_or(0, |log_id| log_id.index.saturating_add(1))
            .max(self.first);
        (from < self.next).then_some(from)
    }

    pub(crate) fn last(&self) -> Option<StoredLogId> {
        self.last
    }

    pub(crate) fn removals(&self) -> u64 {
        self.removals
    }

    /// Returns the range of indexes in the log.
    #[cfg(test)]
    pub(crate) fn range(&self) -> std::ops::Range<u64> {
        self.first..self.next
    }

    /// Appends entries that the write numbered `write_number` will persist. A log that has never
    /// held entries may start at any index.
    pub(crate) fn append(
        &mut self,
        entries: Vec<(StoredLogId, E, usize)>,
        write_number: u64,
        last_completed_write: u64,
    ) -> Result<(), NotConsecutive> {
        let mut expected = self.next;
        for (position, (log_id, ..)) in entries.iter().enumerate() {
            if position == 0 && self.last.is_none() {
                expected = log_id.index;
            }
            if log_id.index != expected || expected == u64::MAX {
                return Err(NotConsecutive {
                    expected,
                    found: log_id.index,
                });
            }
            expected += 1;
        }
        for (log_id, entry, bytes) in entries {
            if self.last.is_none() {
                self.first = log_id.index;
            }
            self.next = log_id.index + 1;
            self.last = Some(log_id);
            self.recent_bytes = self.recent_bytes.saturating_add(bytes);
            self.recent.push_back(CachedEntry {
                entry,
                bytes,
                write_number,
            });
        }
        self.evict(last_completed_write);
        self.validate();
        Ok(())
    }

    /// Removes the entries after `last_retained`, or all entries for `None`. Returns the removed
    /// indexes.
    pub(crate) fn truncate_after(
        &mut self,
        last_retained: Option<StoredLogId>,
    ) -> std::ops::Range<u64> {
        let Some(from) = self.first_truncated_index(last_retained) else {
            return self.next..self.next;
        };
        let removed = from..self.next;
        for _ in removed.clone() {
            let Some(recent) = self.recent.pop_back() else {
                break;
            };
            self.recent_bytes = self.recent_bytes.saturating_sub(recent.bytes);
        }
        self.next = from;
        self.last = if from == self.first {
            self.last_purged
        } else {
            last_retained
        };
        self.removals += 1;
        self.validate();
        removed
    }

    /// Removes the entries up to and including `up_to`, which may be beyond the end of the log.
    /// Returns the removed indexes, or `None` if they were already purged.
    pub(crate) fn purge(&mut self, up_to: StoredLogId) -> Option<std::ops::Range<u64>> {
        if self
            .last_purged
            .is_some_and(|purged| purged.index >= up_to.index)
        {
            return None;
        }
        let first = up_to.index.saturating_add(1).max(self.first);
        let removed = self.first..first.min(self.next);
        while self.next.saturating_sub(self.recent.len() as u64) < first {
            let Some(recent) = self.recent.pop_front() else {
                break;
            };
            self.recent_bytes = self.recent_bytes.saturating_sub(recent.bytes);
        }
        if first >= self.next {
            self.next = first;
            self.last = Some(up_to);
        }
        self.first = first;
        self.last_purged = Some(up_to);
        self.removals += 1;
        self.validate();
        Some(removed)
    }

    /// Plans the next step of reading `[start, end)`, clipped to the log's bounds. The plan is
    /// either a disk range or up to `bytes_max` bytes of cached entries. The first cached entry is
    /// included regardless of its size.
    pub(crate) fn plan(&self, start: u64, end: u64, bytes_max: usize) -> ReadPlan<E> {
        let start = start.max(self.first);
        let end = end.min(self.next).max(start);
        let recent_start = self.next.saturating_sub(self.recent.len() as u64);
        let disk = start..end.min(recent_start).max(start);
        let mut recent = Vec::new();
        if !disk.is_empty() {
            return ReadPlan {
                disk,
                recent,
                removals: self.removals,
            };
        }
        let skip = usize::try_from(start - recent_start.min(start)).unwrap_or(usize::MAX);
        let take = usize::try_from(end - start).unwrap_or(usize::MAX);
        let mut bytes = 0_usize;
        for item in self.recent.iter().skip(skip).take(take) {
            bytes = bytes.saturating_add(item.bytes);
            if bytes > bytes_max && !recent.is_empty() {
                break;
            }
            recent.push(item.entry.clone());
        }
        ReadPlan {
            disk,
            recent,
            removals: self.removals,
        }
    }

    fn evict(&mut self, last_completed_write: u64) {
        while self.recent_bytes > self.recent_bytes_max {
            match self.recent.front() {
                Some(oldest) if oldest.write_number <= last_completed_write => {
                    self.recent_bytes = self.recent_bytes.saturating_sub(oldest.bytes);
                    self.recent.pop_front();
                }
                _ => break,
            }
        }
    }

    fn validate(&self) {
        debug_assert!(
            self.first <= self.next,
            "first {} next {}",
            self.first,
            self.next
        );
        debug_assert!(self.recent.len() as u64 <= self.next - self.first);
        debug_assert_eq!(
            self.recent_bytes,
            self.recent.iter().map(|recent| recent.bytes).sum::<usize>()
        );
    }
}

#[cfg(test)]
#[path = "log_view_test.rs"]
mod tests;
