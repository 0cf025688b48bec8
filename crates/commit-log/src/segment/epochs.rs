//! [`EpochCache`] maps leader epochs to their start offsets (KIP-101, KIP-279). It performs no I/O.
//!
//! Invariant: both epochs and start offsets are strictly increasing. An epoch without records is
//! dropped when the next epoch starts at the same offset.

use std::sync::Arc;

use trimaran_types::{LeaderEpoch, Offset};

/// Where the records of one leader epoch start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochStart {
    /// The epoch.
    pub epoch: LeaderEpoch,
    /// The offset of the epoch's first record, whether or not it has been appended yet.
    pub start: Offset,
}

impl EpochStart {
    /// Returns whether this entry may directly follow `previous`.
    pub(crate) fn follows(&self, previous: &Self) -> bool {
        previous.epoch < self.epoch && previous.start < self.start
    }
}

/// An epoch is older than the log's latest epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("leader epoch {epoch} is older than the log's latest epoch {latest}")]
pub struct StaleEpoch {
    /// The rejected epoch.
    pub epoch: LeaderEpoch,
    /// The log's latest epoch.
    pub latest: LeaderEpoch,
}

/// The leader epochs of one log, oldest first. It is cheap to clone, so that readers can hold a
/// snapshot.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EpochCache {
    entries: Arc<[EpochStart]>,
}

impl EpochCache {
    /// Creates a cache from strictly increasing entries.
    pub(crate) fn from_entries(entries: Vec<EpochStart>) -> Self {
        Self {
            entries: entries.into(),
        }
    }

    /// Returns the entries, oldest first.
    pub fn entries(&self) -> &[EpochStart] {
        &self.entries
    }

    /// Returns the latest epoch, whether or not it has records.
    pub fn latest(&self) -> Option<LeaderEpoch> {
        self.entries.last().map(|entry| entry.epoch)
    }

    /// Starts `epoch` at `start`. Assigning the latest epoch again has no effect.
    ///
    /// # Errors
    /// Fails if the epoch is older than the latest epoch.
    pub fn assign(&mut self, epoch: LeaderEpoch, start: Offset) -> Result<(), StaleEpoch> {
        match self.latest() {
            Some(latest) if latest > epoch => return Err(StaleEpoch { epoch, latest }),
            Some(latest) if latest == epoch => return Ok(()),
            _ => {}
        }
        self.truncate_from(start);
        let entries = self.entries.iter().copied();
        self.entries = entries.chain([EpochStart { epoch, start }]).collect();
        Ok(())
    }

    /// Removes the epochs that start at or after `end`, because their records were truncated.
    pub fn truncate_from(&mut self, end: Offset) {
        let retained = self.entries.partition_point(|entry| entry.start < end);
        if retained < self.entries.len() {
            self.entries = self.entries[..retained].into();
        }
    }

    /// Removes the epochs that end below the new log start offset `start`, to keep the list short.
    /// The epoch that contains `start` keeps its original start offset: otherwise it could look
    /// like an epoch without records, which a truncation would remove.
    pub fn advance_start(&mut self, start: Offset) {
        let covered = self.entries.partition_point(|entry| entry.start <= start);
        if let Some(removed @ 1..) = covered.checked_sub(1) {
            self.entries = self.entries[removed..].into();
        }
    }

    /// Returns the epoch of the record at `offset`, which must be in the log, or `None` if the
    /// offset precedes the first epoch.
    pub fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        let next = self.entries.partition_point(|entry| entry.start <= offset);
        Some(self.entries[next.checked_sub(1)?].epoch)
    }

    /// Returns the largest cached epoch that is at most `epoch`, and its end offset. Returns `None`
    /// if the cache is empty or `epoch` is newer than the latest epoch. If `epoch` precedes the
    /// first cached epoch, returns `epoch` with that first epoch's start offset.
    pub fn end_offset_for(
        &self,
        epoch: LeaderEpoch,
        log_end: Offset,
    ) -> Option<(LeaderEpoch, Offset)> {
        let latest = self.latest()?;
        if epoch > latest {
            return None;
        }
        let next = self.entries.partition_point(|entry| entry.epoch <= epoch);
        let end = self.entries.get(next).map_or(log_end, |entry| entry.start);
        let floor_epoch = next
            .checked_sub(1)
            .map_or(epoch, |index| self.entries[index].epoch);
        Some((floor_epoch, end))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cache(entries: &[(i32, i64)]) -> EpochCache {
        let mut cache = EpochCache::default();
        for &(epoch, start) in entries {
            cache
                .assign(LeaderEpoch(epoch), Offset(start))
                .expect("in order");
        }
        cache
    }

    fn pairs(cache: &EpochCache) -> Vec<(i32, i64)> {
        cache
            .entries()
            .iter()
            .map(|e| (e.epoch.0, e.start.0))
            .collect()
    }

    #[test]
    fn end_offsets_follow_kafkas_table() {
        let cache = cache(&[(2, 10), (4, 20), (7, 35)]);
        let table = [
            (0, Some((0, 10))),
            (1, Some((1, 10))),
            (2, Some((2, 20))),
            (3, Some((2, 20))),
            (4, Some((4, 35))),
            (6, Some((4, 35))),
            (7, Some((7, 50))),
            (8, None),
        ];
        for (epoch, expected) in table {
            let result = cache.end_offset_for(LeaderEpoch(epoch), Offset(50));
            assert_eq!(result.map(|(e, o)| (e.0, o.0)), expected, "epoch {epoch}");
        }
        assert_eq!(
            EpochCache::default().end_offset_for(LeaderEpoch(0), Offset(5)),
            None
        );
    }

    #[test]
    fn assign_keeps_epochs_and_offsets_increasing() {
        assert_eq!(
            pairs(&cache(&[(1, 0), (2, 0), (3, 5), (3, 9)])),
            [(2, 0), (3, 5)]
        );
        let mut epochs = cache(&[(1, 0), (5, 5)]);
        let error = epochs.assign(LeaderEpoch(4), Offset(9));
        assert_eq!(
            error,
            Err(StaleEpoch {
                epoch: LeaderEpoch(4),
                latest: LeaderEpoch(5)
            })
        );
        epochs.assign(LeaderEpoch(6), Offset(3)).expect("newer");
        assert_eq!(pairs(&epochs), [(1, 0), (6, 3)]);
    }

    #[test]
    fn truncation_removes_epochs_without_records() {
        let mut epochs = cache(&[(1, 0), (2, 10), (3, 20)]);
        epochs.truncate_from(Offset(11));
        assert_eq!(pairs(&epochs), [(1, 0), (2, 10)]);
        epochs.truncate_from(Offset(10));
        assert_eq!(pairs(&epochs), [(1, 0)]);
    }

    #[test]
    fn advancing_the_start_removes_earlier_epochs() {
        let table: [(i64, &[(i32, i64)]); 5] = [
            (-1, &[(1, 0), (2, 10), (3, 20)]),
            (5, &[(1, 0), (2, 10), (3, 20)]),
            (10, &[(2, 10), (3, 20)]),
            (19, &[(2, 10), (3, 20)]),
            (90, &[(3, 20)]),
        ];
        for (start, expected) in table {
            let mut epochs = cache(&[(1, 0), (2, 10), (3, 20)]);
            epochs.advance_start(Offset(start));
            assert_eq!(pairs(&epochs), expected, "start {start}");
        }
        let mut empty = EpochCache::default();
        empty.advance_start(Offset(5));
        assert_eq!(empty, EpochCache::default());
    }
}
