//! [`PowerCut`]: models the disk states that a power cut can leave, assuming no more than ext4 guarantees.
//!
//! * `sync_data` persists a file's current content and length, but not its directory entry.
//! * `sync_dir` persists a directory's current entries.
//! * Each 4 KiB page independently holds its synced content or the result of any later write. In a
//!   torn page, this applies to each 512-byte sector.
//! * A file has any length that it had since its last sync. Length changes persist in order, but
//!   independently of pages. Unpersisted pages of a longer file read as zeros.
//! * Each unsynced directory change independently persists or is lost. This is stricter than ext4,
//!   which preserves their order, because other file systems do not. A rename is atomic.

mod contents;
mod pending;
mod subsets;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub use subsets::{Coverage, Limits, Subsets};

use crate::seeded::Seeded;
use crate::sim_disk::{Names, Node, Op, Tree};

const PAGE_BYTES: usize = 4096;
const SECTOR_BYTES: usize = 512;

#[derive(Debug, Clone)]
enum Change {
    Write(usize, Arc<[u8]>),
    SetLen(usize),
}

#[derive(Debug, Clone)]
enum NameChange {
    Put(String, Node),
    Removed(String),
    Moved(String, String, Node),
}

#[derive(Debug, Clone, Default)]
struct FileState {
    synced: Arc<Vec<u8>>,
    unsynced: Vec<Change>,
}

#[derive(Debug, Clone, Default)]
struct DirState {
    synced: Names,
    unsynced: Vec<NameChange>,
}

/// The synced and unsynced state of a disk just before a power cut.
#[derive(Debug, Clone, Default)]
pub struct PowerCut {
    files: BTreeMap<Node, FileState>,
    dirs: BTreeMap<Node, DirState>,
}

/// Selects which unsynced changes survive a power cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CrashOutcome {
    Nothing,
    Everything,
    /// New file lengths survive, but the written data does not.
    LengthsOnly,
    /// The written data survives, but new file lengths do not.
    PagesOnly,
    NamesOnly,
    AllButNames,
    AllButPage(Node, usize),
    OnlyPage(Node, usize),
    AllButName(Node, usize),
    OnlyName(Node, usize),
    /// A random selection from this seed, which may include torn pages.
    Random(u64),
}

impl PowerCut {
    pub fn from_synced(base: &Tree) -> Self {
        let mut cut = Self::default();
        for (file, content) in &base.files {
            cut.files.entry(*file).or_default().synced = Arc::clone(content);
        }
        for (dir, names) in &base.dirs {
            cut.dirs.entry(*dir).or_default().synced = names.clone();
        }
        cut
    }

    /// Records a disk operation.
    pub fn record(&mut self, op: &Op) {
        let name_change = |cut: &mut Self, dir: &Node, change| {
            cut.dirs.entry(*dir).or_default().unsynced.push(change);
        };
        match op {
            Op::Write { file, at, bytes } => {
                let change = Change::Write(*at, Arc::clone(bytes));
                self.files.entry(*file).or_default().unsynced.push(change);
            }
            Op::SetLen { file, bytes } => {
                let state = self.files.entry(*file).or_default();
                state.unsynced.push(Change::SetLen(*bytes));
            }
            Op::SyncData { file } => {
                let state = self.files.entry(*file).or_default();
                if !state.unsynced.is_empty() {
                    let count = state.unsynced.len();
                    state.synced = Arc::new(state.content(&|_, _| count, count));
                    state.unsynced.clear();
                }
            }
            Op::SyncFailed { file } => self.files.entry(*file).or_default().unsynced.clear(),
            Op::Create {
                dir,
                name,
                node,
                is_dir,
            } => {
                if *is_dir {
                    self.dirs.entry(*node).or_default();
                } else {
                    self.files.entry(*node).or_default();
                }
                name_change(self, dir, NameChange::Put(name.clone(), *node));
            }
            Op::Unlink { dir, name } => name_change(self, dir, NameChange::Removed(name.clone())),
            Op::Rename {
                dir,
                from,
                to,
                node,
            } => {
                let change = NameChange::Moved(from.clone(), to.clone(), *node);
                name_change(self, dir, change);
            }
            Op::SyncDir { dir } => {
                let state = self.dirs.entry(*dir).or_default();
                state.synced = state.names(&|_| true);
                state.unsynced.clear();
            }
        }
    }

    /// Returns the outcomes to test: the basic cases, each page or directory change as the only one
    /// lost or preserved, and `random_count` random ones.
    pub fn outcomes(&self, random_count: usize, random: &mut Seeded) -> Vec<CrashOutcome> {
        let mut outcomes = vec![CrashOutcome::Nothing];
        let dirty = |state: &&FileState| !state.unsynced.is_empty();
        let any_file = self.files.values().any(|state| dirty(&state));
        let any_name = self.dirs.values().any(|state| !state.unsynced.is_empty());
        if !any_file && !any_name {
            return outcomes;
        }
        outcomes.push(CrashOutcome::Everything);
        if any_file {
            outcomes.extend([CrashOutcome::LengthsOnly, CrashOutcome::PagesOnly]);
        }
        if any_name && any_file {
            outcomes.extend([CrashOutcome::NamesOnly, CrashOutcome::AllButNames]);
        }
        for (file, state) in self.files.iter().filter(|(_, state)| dirty(state)) {
            for page in state.dirty_pages() {
                outcomes.push(CrashOutcome::AllButPage(*file, page));
                outcomes.push(CrashOutcome::OnlyPage(*file, page));
            }
        }
        for (dir, state) in &self.dirs {
            for change in 0..state.unsynced.len() {
                outcomes.push(CrashOutcome::AllButName(*dir, change));
                outcomes.push(CrashOutcome::OnlyName(*dir, change));
            }
        }
        outcomes.extend((0..random_count).map(|_| CrashOutcome::Random(random.next())));
        outcomes
    }

    /// Returns the disk contents after a power cut with this outcome.
    pub fn tree_after(&self, outcome: CrashOutcome) -> Tree {
        let mut random = Seeded(match outcome {
            CrashOutcome::Random(seed) => seed,
            _ => 0,
        });
        let mut tree = Tree::default();
        for (file, state) in &self.files {
            let content = if state.unsynced.is_empty() {
                Arc::clone(&state.synced)
            } else {
                Arc::new(state.content_after(*file, outcome, &mut random))
            };
            tree.files.insert(*file, content);
        }
        for (dir, state) in &self.dirs {
            let preserved: Vec<bool> = state.unsynced.iter().map(|_| random.one_in(2)).collect();
            let names = state.names(&|at| match outcome {
                CrashOutcome::Nothing
                | CrashOutcome::LengthsOnly
                | CrashOutcome::PagesOnly
                | CrashOutcome::AllButNames => false,
                CrashOutcome::AllButName(other, change) => (other, change) != (*dir, at),
                CrashOutcome::OnlyName(other, change) => (other, change) == (*dir, at),
                CrashOutcome::OnlyPage(..)
                | CrashOutcome::Everything
                | CrashOutcome::NamesOnly
                | CrashOutcome::AllButPage(..) => true,
                CrashOutcome::Random(_) => preserved[at],
            });
            tree.dirs.insert(*dir, names);
        }
        tree
    }
}

impl FileState {
    fn dirty_pages(&self) -> BTreeSet<usize> {
        let mut pages = BTreeSet::new();
        for change in &self.unsynced {
            if let Change::Write(at, bytes) = change {
                pages.extend(at / PAGE_BYTES..=(at + bytes.len() - 1) / PAGE_BYTES);
            }
        }
        pages
    }

    /// Returns the file length after the first `changes` changes.
    fn length(&self, changes: usize) -> usize {
        let mut length = self.synced.len();
        for change in &self.unsynced[..changes] {
            match change {
                Change::Write(at, bytes) => length = length.max(at + bytes.len()),
                Change::SetLen(bytes) => length = *bytes,
            }
        }
        length
    }

    fn content_after(&self, file: Node, outcome: CrashOutcome, random: &mut Seeded) -> Vec<u8> {
        let all = self.unsynced.len();
        match outcome {
            CrashOutcome::Nothing | CrashOutcome::NamesOnly | CrashOutcome::OnlyName(..) => {
                self.synced.to_vec()
            }
            CrashOutcome::Everything | CrashOutcome::AllButNames | CrashOutcome::AllButName(..) => {
                self.content(&|_, _| all, all)
            }
            CrashOutcome::LengthsOnly => self.content(&|_, _| 0, all),
            CrashOutcome::PagesOnly => self.content(&|_, _| all, 0),
            CrashOutcome::AllButPage(other, lost) => {
                let keeps = |page| other != file || page != lost;
                self.content(&|page, _| if keeps(page) { all } else { 0 }, all)
            }
            CrashOutcome::OnlyPage(other, preserved_page) => {
                let keeps = |page| other == file && page == preserved_page;
                let lengths = if other == file { all } else { 0 };
                self.content(&|page, _| if keeps(page) { all } else { 0 }, lengths)
            }
            CrashOutcome::Random(_) => {
                let lengths = random.below(all + 1);
                let (seed, is_torn) = (random.next(), random.one_in(2));
                let chosen = |page: usize, sector: usize| {
                    let sector = if is_torn { sector } else { 0 };
                    Seeded(seed ^ ((page as u64) << 20) ^ sector as u64).below(all + 1)
                };
                self.content(&chosen, lengths)
            }
        }
    }

    /// Builds the file content. Each sector reflects the first `changes(page, sector)` changes, and
    /// the length reflects the first `lengths` changes.
    fn content(&self, changes: &dyn Fn(usize, usize) -> usize, lengths: usize) -> Vec<u8> {
        let length = self.length(lengths);
        let mut content = self.synced.to_vec();
        content.resize(length.max(content.len()), 0);
        for (number, change) in self.unsynced.iter().enumerate() {
            let (mut at, bytes): (usize, &[u8]) = match change {
                Change::Write(at, bytes) => (*at, bytes),
                // Bytes beyond a truncation point read as zeros afterwards.
                Change::SetLen(_) if number >= lengths => continue,
                Change::SetLen(bytes) => {
                    let from = content.len().min(*bytes);
                    content[from..].fill(0);
                    continue;
                }
            };
            let end = (at + bytes.len()).min(content.len());
            let mut from = 0;
            while at < end {
                let stop = ((at / SECTOR_BYTES + 1) * SECTOR_BYTES).min(end);
                if number < changes(at / PAGE_BYTES, at % PAGE_BYTES / SECTOR_BYTES) {
                    content[at..stop].copy_from_slice(&bytes[from..from + stop - at]);
                }
                from += stop - at;
                at = stop;
            }
        }
        content.truncate(length);
        content
    }
}

impl DirState {
    fn names(&self, survives: &dyn Fn(usize) -> bool) -> Names {
        let mut names = self.synced.clone();
        for (_, change) in self
            .unsynced
            .iter()
            .enumerate()
            .filter(|(at, _)| survives(*at))
        {
            match change {
                NameChange::Put(name, node) => {
                    names.insert(name.clone(), *node);
                }
                NameChange::Removed(name) => {
                    names.remove(name);
                }
                NameChange::Moved(from, to, node) => {
                    names.remove(from);
                    names.insert(to.clone(), *node);
                }
            }
        }
        names
    }
}
