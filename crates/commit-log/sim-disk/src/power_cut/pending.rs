//! [`UnsyncedChange`]: unsynced changes that a power cut can lose independently, and the resulting disk contents.

use std::sync::Arc;

use super::{Change, FileState, PAGE_BYTES, PowerCut};
use crate::sim_disk::{Node, Tree};

/// An unsynced change that independently survives or is lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum UnsyncedChange {
    Length(Node),
    Page(Node, usize),
    Name(Node, usize),
}

/// Two pending changes that are lost or preserved together.
#[derive(Debug)]
pub(super) enum Pair {
    Lost(UnsyncedChange, UnsyncedChange),
    Preserved(UnsyncedChange, UnsyncedChange),
    /// Only these two pages survive, along with all lengths and directory changes.
    OnlyPages(UnsyncedChange, UnsyncedChange),
}

impl Pair {
    pub(super) fn keeps(&self, pending: UnsyncedChange) -> bool {
        let is_page = matches!(pending, UnsyncedChange::Page(..));
        match self {
            Self::Lost(a, b) => pending != *a && pending != *b,
            Self::Preserved(a, b) => pending == *a || pending == *b,
            Self::OnlyPages(a, b) => !is_page || pending == *a || pending == *b,
        }
    }
}

impl PowerCut {
    /// Counts the unsynced page writes, length changes and directory changes.
    pub(super) fn pending_operations(&self) -> usize {
        let of_file = |state: &FileState| {
            let mut length = state.synced.len();
            let mut count = 0;
            for change in &state.unsynced {
                let next = match change {
                    Change::Write(at, bytes) => {
                        count += (at + bytes.len() - 1) / PAGE_BYTES - at / PAGE_BYTES + 1;
                        length.max(at + bytes.len())
                    }
                    Change::SetLen(bytes) => *bytes,
                };
                count += usize::from(next != length);
                length = next;
            }
            count
        };
        let names: usize = self.dirs.values().map(|state| state.unsynced.len()).sum();
        names + self.files.values().map(of_file).sum::<usize>()
    }

    pub(super) fn pending(&self) -> Vec<UnsyncedChange> {
        let mut all = Vec::new();
        for (file, state) in self
            .files
            .iter()
            .filter(|(_, state)| !state.unsynced.is_empty())
        {
            let pages = state.dirty_pages().into_iter();
            all.extend(pages.map(|page| UnsyncedChange::Page(*file, page)));
            if state.length(state.unsynced.len()) != state.synced.len() {
                all.push(UnsyncedChange::Length(*file));
            }
        }
        for (dir, state) in &self.dirs {
            all.extend((0..state.unsynced.len()).map(|at| UnsyncedChange::Name(*dir, at)));
        }
        all
    }

    /// Returns the disk contents after losing the pending directory changes if `loses_names` is
    /// set, and the unsynced data of the files selected by `loses_bytes`.
    pub fn tree_losing(&self, loses_names: bool, loses_bytes: &dyn Fn(Node) -> bool) -> Tree {
        self.tree_keeping(&|pending| match pending {
            UnsyncedChange::Name(..) => !loses_names,
            UnsyncedChange::Page(file, _) | UnsyncedChange::Length(file) => !loses_bytes(file),
        })
    }

    /// Returns the disk contents if only the changes selected by `keeps` survive. Each page and
    /// length has all of its changes or none.
    pub(super) fn tree_keeping(&self, keeps: &dyn Fn(UnsyncedChange) -> bool) -> Tree {
        let mut tree = Tree::default();
        for (file, state) in &self.files {
            let all = state.unsynced.len();
            let content = if all == 0 {
                Arc::clone(&state.synced)
            } else {
                let pages = |page, _| {
                    if keeps(UnsyncedChange::Page(*file, page)) {
                        all
                    } else {
                        0
                    }
                };
                let length = if keeps(UnsyncedChange::Length(*file)) {
                    all
                } else {
                    0
                };
                Arc::new(state.content(&pages, length))
            };
            tree.files.insert(*file, content);
        }
        for (dir, state) in &self.dirs {
            let names = state.names(&|at| keeps(UnsyncedChange::Name(*dir, at)));
            tree.dirs.insert(*dir, names);
        }
        tree
    }
}
