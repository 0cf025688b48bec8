//! [`File`]: the cached and the durable content of one file.

use std::collections::VecDeque;
use std::sync::Arc;

use trimaran_types::Timestamp;

use super::content::{Content, PAGE_BYTES};
use crate::{CrashOutcome, Node, Op, PowerCut, Tree};

/// Beyond these limits the oldest unsynced changes reach the device, like the kernel's writeback.
const UNSYNCED_CHANGES_MAX: usize = 1024;
const UNSYNCED_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The id of the file in its own [`Op`]s.
const FILE: Node = 1;

#[derive(Debug, Default)]
pub(super) struct File {
    /// The content that readers see.
    pub(super) cached: Content,
    durable: Content,
    /// The writes and length changes that `durable` lacks, oldest first.
    unsynced: VecDeque<Op>,
    unsynced_bytes: usize,
    /// Whether `cached` still shows changes that a failed sync lost.
    has_lost_changes: bool,
    /// Whether the file was removed, and no longer counts as used space.
    pub(super) is_unlinked: bool,
    pub(super) modified_at: Option<Timestamp>,
    /// The revision of the device at the last change of `cached`.
    pub(super) revision: u64,
}

fn apply(content: &mut Content, change: &Op) {
    match change {
        Op::Write { at, bytes, .. } => content.write(*at, bytes),
        Op::SetLen { bytes, .. } => content.set_len(*bytes),
        other => unreachable!("{other:?} does not change a file's content"),
    }
}

fn written_bytes(change: &Op) -> usize {
    match change {
        Op::Write { bytes, .. } => bytes.len(),
        _ => 0,
    }
}

impl File {
    /// Returns a durable copy of the content that readers see.
    pub(super) fn copy(&self) -> Self {
        Self {
            cached: self.cached.clone(),
            durable: self.cached.clone(),
            modified_at: self.modified_at,
            ..Self::default()
        }
    }

    /// Returns the number of pages that the file occupies.
    pub(super) const fn pages(&self) -> usize {
        if self.is_unlinked {
            return 0;
        }
        self.cached.len().div_ceil(PAGE_BYTES)
    }

    pub(super) fn write(&mut self, at: usize, bytes: &[u8]) {
        if !bytes.is_empty() {
            self.change(Op::Write {
                file: FILE,
                at,
                bytes: Arc::from(bytes),
            });
        }
    }

    pub(super) fn set_len(&mut self, bytes: usize) {
        self.change(Op::SetLen { file: FILE, bytes });
    }

    fn change(&mut self, change: Op) {
        apply(&mut self.cached, &change);
        self.unsynced_bytes += written_bytes(&change);
        self.unsynced.push_back(change);
        while self.unsynced.len() > UNSYNCED_CHANGES_MAX || self.unsynced_bytes > UNSYNCED_BYTES_MAX
        {
            self.persist_oldest();
        }
    }

    fn persist_oldest(&mut self) {
        let change = self.unsynced.pop_front().unwrap();
        self.unsynced_bytes -= written_bytes(&change);
        apply(&mut self.durable, &change);
    }

    pub(super) fn sync(&mut self) {
        while !self.unsynced.is_empty() {
            self.persist_oldest();
        }
    }

    /// Loses the unsynced changes, although readers still see them.
    pub(super) fn fail_sync(&mut self) {
        self.has_lost_changes |= !self.unsynced.is_empty();
        self.unsynced.clear();
        self.unsynced_bytes = 0;
    }

    /// Exposes the loss of a failed sync. Later changes stay in the cache.
    pub(super) fn drop_lost_changes(&mut self) {
        if std::mem::take(&mut self.has_lost_changes) {
            self.cached = self.durable.clone();
            for change in &self.unsynced {
                apply(&mut self.cached, change);
            }
        }
    }

    pub(super) fn cut_power(&mut self, outcome: CrashOutcome) {
        if !self.unsynced.is_empty() {
            let mut base = Tree::default();
            base.files.insert(FILE, Arc::new(self.durable.to_vec()));
            let mut cut = PowerCut::from_synced(&base);
            self.unsynced.iter().for_each(|change| cut.record(change));
            self.durable = Content::from_bytes(&cut.tree_after(outcome).files[&FILE]);
            self.fail_sync();
        }
        self.drop_lost_changes();
    }

    /// Inverts one bit in the cache and on the device, and returns whether the file has that bit.
    pub(super) fn flip_bit(&mut self, bit: u64) -> bool {
        let (at, mask) = (usize::try_from(bit / 8).unwrap(), 1_u8 << (bit % 8));
        // An unsynced write would otherwise repair the device's copy.
        self.sync();
        self.durable.invert(at, mask);
        self.cached.invert(at, mask)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writeback_bounds_the_unsynced_changes() {
        let mut file = File::default();
        for at in 0..UNSYNCED_CHANGES_MAX + 3 {
            file.write(at, &[7]);
        }
        file.cut_power(CrashOutcome::Nothing);
        assert_eq!(file.cached.to_vec(), [7, 7, 7]);
    }
}
