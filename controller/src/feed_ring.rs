//! [`FeedRing`]: a bounded in-memory cache of the most recently applied entries. It does no I/O.

use std::collections::VecDeque;

use crate::type_config::LogData;

/// The maximum number of entries, regardless of their size.
const ENTRIES_MAX: usize = 20_000;

/// The estimated memory overhead of an entry in addition to its payload.
const ENTRY_OVERHEAD_BYTES: usize = 128;

/// One applied entry of the log.
#[derive(Debug, Clone)]
pub(crate) struct AppliedEntry {
    /// Its raft index.
    pub index: u64,
    /// Its raft term.
    pub term: u64,
    /// Its records; absent on blank and membership entries.
    pub data: Option<LogData>,
}

impl AppliedEntry {
    /// Returns the size in bytes that the entry counts towards the cache limit.
    pub(crate) fn bytes(&self) -> usize {
        let data = self.data.as_ref().map_or(0, |data| data.bytes().len());
        data.saturating_add(ENTRY_OVERHEAD_BYTES)
    }
}

/// Consecutive entries that end at the last one applied.
#[derive(Debug)]
pub(crate) struct FeedRing {
    entries: VecDeque<AppliedEntry>,
    bytes: usize,
    bytes_max: usize,
}

impl FeedRing {
    /// Creates an empty ring that holds at most `bytes_max` bytes.
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            entries: VecDeque::new(),
            bytes: 0,
            bytes_max,
        }
    }

    /// Appends the latest applied entry. Clears the ring first if the entry is not contiguous.
    pub(crate) fn push(&mut self, entry: AppliedEntry) {
        if self
            .entries
            .back()
            .is_some_and(|last| last.index.checked_add(1) != Some(entry.index))
        {
            self.clear();
        }
        self.bytes = self.bytes.saturating_add(entry.bytes());
        self.entries.push_back(entry);
        while self.entries.len() > ENTRIES_MAX
            || (self.bytes > self.bytes_max && self.entries.len() > 1)
        {
            if let Some(oldest) = self.entries.pop_front() {
                self.bytes = self.bytes.saturating_sub(oldest.bytes());
            }
        }
    }

    /// Removes all entries, for example after a snapshot has replaced the log.
    pub(crate) fn clear(&mut self) {
        self.entries.clear();
        self.bytes = 0;
    }

    /// Returns the entries from `index` on, up to `bytes_max` bytes; the first entry may exceed the
    /// limit. Returns `None` if the ring is empty or starts after `index`.
    pub(crate) fn read_from(&self, index: u64, bytes_max: usize) -> Option<Vec<AppliedEntry>> {
        let first = self.entries.front()?.index;
        let skip = usize::try_from(index.checked_sub(first)?).ok()?;
        let mut bytes = 0_usize;
        let mut selected = Vec::new();
        for entry in self.entries.iter().skip(skip) {
            bytes = bytes.saturating_add(entry.bytes());
            if bytes > bytes_max && !selected.is_empty() {
                break;
            }
            selected.push(entry.clone());
        }
        Some(selected)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(index: u64) -> AppliedEntry {
        AppliedEntry {
            index,
            term: 1,
            data: None,
        }
    }

    fn indexes(entries: &[AppliedEntry]) -> Vec<u64> {
        entries.iter().map(|entry| entry.index).collect()
    }

    #[test]
    fn retains_newest_entries_within_byte_limit() {
        let mut ring = FeedRing::new(ENTRY_OVERHEAD_BYTES * 4);
        for index in 1..=10 {
            ring.push(entry(index));
        }
        assert!(ring.read_from(6, 10_000).is_none());
        assert_eq!(indexes(&ring.read_from(7, 10_000).unwrap()), [7, 8, 9, 10]);
        assert_eq!(indexes(&ring.read_from(8, 1).unwrap()), [8]);
        assert_eq!(indexes(&ring.read_from(11, 1).unwrap()), [0; 0]);
    }

    #[test]
    fn index_gap_clears_the_ring() {
        let mut ring = FeedRing::new(1_000_000);
        ring.push(entry(1));
        ring.push(entry(5));
        assert!(ring.read_from(1, 1).is_none());
        assert_eq!(indexes(&ring.read_from(5, 1).unwrap()), [5]);
        ring.clear();
        assert!(ring.read_from(5, 1).is_none());
    }
}
