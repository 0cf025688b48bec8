//! [`Subsets`]: selects the file trees to test after a power cut, without duplicates.
//!
//! The pending changes are page writes, length changes and directory changes. If their legal
//! subsets yield few enough trees, **all** are tested: every prefix of the writes to each page,
//! every length of each file, and every subset of directory changes. Larger states are sampled:
//! nothing, everything, all lengths, pages or names, each page or name as the only one lost or
//! preserved, pairs of them, and random subsets. Torn pages are sampled randomly in every state.
//!
//! Trees that differ only in unreachable files are equal. A tree is tested only once for each set
//! of durability guarantees.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fmt::Debug;
use std::sync::Arc;

use super::PowerCut;
use super::contents::{Content, next_combination, product};
use super::pending::Pair;
use crate::fingerprint::{fingerprint, fingerprint_of};
use crate::seeded::Seeded;
use crate::sim_disk::{Names, Node, Tree};

/// Maximum pending changes in one directory for exhaustive enumeration.
const EXHAUSTIVE_NAME_CHANGES_MAX: usize = 14;

/// Limits on the number of trees tested for one disk state.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// A state is tested exhaustively if it yields at most this many trees.
    pub exhaustive_trees_max: usize,
    /// Maximum pairs of pending changes to test in a sampled state.
    pub pairs_max: usize,
    /// The number of random subsets, which may include torn pages.
    pub random_subsets: usize,
}

impl Limits {
    /// Raises the limits for long test runs.
    fn scaled_for_run(self) -> Self {
        if crate::is_long() {
            Self {
                exhaustive_trees_max: self.exhaustive_trees_max.max(1 << 14),
                pairs_max: usize::MAX,
                random_subsets: self.random_subsets * 8,
            }
        } else {
            self
        }
    }
}

#[derive(Debug, Default, Clone, Copy)]
pub struct Coverage {
    /// States that were tested exhaustively.
    pub states_exhaustive: usize,
    /// States that were sampled.
    pub states_sampled: usize,
    /// The fewest pending operations in any sampled state.
    pub pending_sampled_min: Option<usize>,
    /// Distinct trees tested.
    pub trees: usize,
    /// Subsets skipped because their tree was already tested.
    pub repeated: usize,
    pub pairs: usize,
    pub pairs_left_out: usize,
}

impl Coverage {
    pub fn add(&mut self, other: &Self) {
        self.states_exhaustive += other.states_exhaustive;
        self.states_sampled += other.states_sampled;
        let least = self.pending_sampled_min.into_iter();
        self.pending_sampled_min = least.chain(other.pending_sampled_min).min();
        self.trees += other.trees;
        self.repeated += other.repeated;
        self.pairs += other.pairs;
        self.pairs_left_out += other.pairs_left_out;
    }
}

/// Chooses subsets and remembers which trees it has seen.
pub struct Subsets {
    limits: Limits,
    random: Seeded,
    /// The guarantee set and fingerprint of each tested tree.
    seen: HashSet<(usize, u64)>,
    /// Cached fingerprints of synced contents, keyed by address. Holding the `Arc` prevents the
    /// address from being reused.
    synced: BTreeMap<usize, (Arc<Vec<u8>>, u64)>,
    pub coverage: Coverage,
}

type Contents = BTreeMap<Node, Vec<Content>>;

/// One possible directory structure, and its files that have unsynced changes.
struct Shape {
    dirs: BTreeMap<Node, Names>,
    dirty: Vec<Node>,
}

/// Describes one exhaustively enumerated subset in failure messages.
struct SubsetDescription<'a> {
    dirs: &'a BTreeMap<Node, Names>,
    files: &'a BTreeMap<Node, &'a Content>,
}

impl Debug for SubsetDescription<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "names {:?}", self.dirs)?;
        for (node, content) in self.files {
            let (length, pages) = (content.length, &content.pages);
            write!(
                f,
                ", file {node}: length after {length} changes, pages after {pages:?}"
            )?;
        }
        Ok(())
    }
}

impl Subsets {
    pub fn new(limits: Limits, seed: u64) -> Self {
        Self {
            limits: limits.scaled_for_run(),
            random: Seeded(seed),
            seen: HashSet::new(),
            synced: BTreeMap::new(),
            coverage: Coverage::default(),
        }
    }

    /// Calls `on_tree` with the description, contents and fingerprint of each selected tree that
    /// has not been tested under the guarantee set `guarantees_id`.
    pub fn for_each_tree(
        &mut self,
        cut: &PowerCut,
        guarantees_id: usize,
        mut on_tree: impl FnMut(&dyn Debug, Tree, u64),
    ) {
        for state in cut.files.values() {
            let cached = self.synced.entry(Arc::as_ptr(&state.synced).addr());
            cached.or_insert_with(|| (Arc::clone(&state.synced), fingerprint(&state.synced)));
        }
        match self.shapes(cut) {
            Some((shapes, contents)) => {
                self.coverage.states_exhaustive += 1;
                for shape in &shapes {
                    self.for_each_tree_of_shape(cut, guarantees_id, shape, &contents, &mut on_tree);
                }
            }
            None => {
                self.coverage.states_sampled += 1;
                let pending = cut.pending_operations();
                let least = self.coverage.pending_sampled_min.into_iter();
                self.coverage.pending_sampled_min = least.chain([pending]).min();
                self.each_pair(cut, guarantees_id, &mut on_tree);
            }
        }
        // For exhaustively tested states, this adds the torn pages.
        for outcome in cut.outcomes(self.limits.random_subsets, &mut self.random) {
            let tree = cut.tree_after(outcome);
            self.offer(guarantees_id, &outcome, tree, &mut on_tree);
        }
    }

    /// Enumerates all possible directory structures and file contents, or returns `None` if there
    /// are too many trees.
    fn shapes(&self, cut: &PowerCut) -> Option<(Vec<Shape>, Contents)> {
        let max = self.limits.exhaustive_trees_max;
        let mut names: BTreeMap<Node, Vec<Names>> = BTreeMap::new();
        for (dir, state) in &cut.dirs {
            let changes = state.unsynced.len();
            if changes > EXHAUSTIVE_NAME_CHANGES_MAX {
                return None;
            }
            let all = 0..1_usize << changes;
            let distinct: BTreeSet<Names> = all
                .map(|kept| state.names(&|at| kept >> at & 1 == 1))
                .collect();
            names.insert(*dir, distinct.into_iter().collect());
        }
        if product(names.values().map(Vec::len)) > max {
            return None;
        }
        let mut all_dirs = BTreeSet::new();
        let ends: Vec<usize> = names.values().map(Vec::len).collect();
        let mut digits = vec![0; ends.len()];
        loop {
            let chosen: BTreeMap<Node, &Names> = names
                .iter()
                .zip(&digits)
                .map(|((dir, all), digit)| (*dir, &all[*digit]))
                .collect();
            all_dirs.insert(reachable(&chosen));
            if !next_combination(&mut digits, &ends) {
                break;
            }
        }
        let mut contents = Contents::new();
        let (mut shapes, mut trees) = (Vec::new(), 0_usize);
        for dirs in all_dirs {
            let mut dirty = Vec::new();
            for node in dirs.values().flat_map(BTreeMap::values) {
                let Some(state) = cut.files.get(node).filter(|it| !it.unsynced.is_empty()) else {
                    continue;
                };
                if !contents.contains_key(node) {
                    contents.insert(*node, state.contents(max)?);
                }
                dirty.push(*node);
            }
            trees = trees.saturating_add(product(dirty.iter().map(|node| contents[node].len())));
            if trees > max {
                return None;
            }
            shapes.push(Shape { dirs, dirty });
        }
        Some((shapes, contents))
    }

    fn for_each_tree_of_shape(
        &mut self,
        cut: &PowerCut,
        guarantees_id: usize,
        shape: &Shape,
        contents: &Contents,
        on_tree: &mut impl FnMut(&dyn Debug, Tree, u64),
    ) {
        let clean: BTreeMap<Node, (&Arc<Vec<u8>>, u64)> = shape
            .dirs
            .values()
            .flat_map(BTreeMap::values)
            .filter(|node| !shape.dirs.contains_key(*node) && !shape.dirty.contains(*node))
            .map(|node| (*node, &cut.files[node].synced))
            .map(|(node, content)| (node, (content, self.fingerprint_in(content))))
            .collect();
        let ends: Vec<usize> = shape
            .dirty
            .iter()
            .map(|node| contents[node].len())
            .collect();
        let mut digits = vec![0; ends.len()];
        loop {
            let chosen: BTreeMap<Node, &Content> = shape
                .dirty
                .iter()
                .zip(&digits)
                .map(|(node, digit)| (*node, &contents[node][*digit]))
                .collect();
            let of_file = |node: Node| match chosen.get(&node) {
                Some(content) => content.fingerprint,
                None => clean[&node].1,
            };
            let print = fingerprint_of(&shape.dirs, &of_file);
            if self.is_new(guarantees_id, print) {
                let clean = clean.iter().map(|(node, it)| (*node, Arc::clone(it.0)));
                let dirty = chosen
                    .iter()
                    .map(|(node, it)| (*node, Arc::clone(&it.bytes)));
                let tree = Tree {
                    files: clean.chain(dirty).collect(),
                    dirs: shape.dirs.clone(),
                };
                let description = SubsetDescription {
                    dirs: &shape.dirs,
                    files: &chosen,
                };
                on_tree(&description, tree, print);
            }
            if !next_combination(&mut digits, &ends) {
                return;
            }
        }
    }

    fn each_pair(
        &mut self,
        cut: &PowerCut,
        guarantees_id: usize,
        on_tree: &mut impl FnMut(&dyn Debug, Tree, u64),
    ) {
        let pending = cut.pending();
        let count = pending.len() * pending.len().saturating_sub(1) / 2;
        let max = self.limits.pairs_max;
        self.coverage.pairs += count.min(max);
        self.coverage.pairs_left_out += count.saturating_sub(max);
        let pairs: Vec<(usize, usize)> = if count <= max {
            let all = (0..pending.len()).flat_map(|a| (0..a).map(move |b| (a, b)));
            all.collect()
        } else {
            let mut chosen = BTreeSet::new();
            while chosen.len() < max {
                let (a, b) = (
                    self.random.below(pending.len()),
                    self.random.below(pending.len()),
                );
                if a > b {
                    chosen.insert((a, b));
                }
            }
            chosen.into_iter().collect()
        };
        for (a, b) in pairs {
            let (a, b) = (pending[a], pending[b]);
            for pair in [
                Pair::Lost(a, b),
                Pair::Preserved(a, b),
                Pair::OnlyPages(a, b),
            ] {
                let tree = cut.tree_keeping(&|pending| pair.keeps(pending));
                self.offer(guarantees_id, &pair, tree, on_tree);
            }
        }
    }

    fn offer(
        &mut self,
        guarantees_id: usize,
        outcome: &dyn Debug,
        tree: Tree,
        on_tree: &mut impl FnMut(&dyn Debug, Tree, u64),
    ) {
        let print = fingerprint_of(&tree.dirs, &|node| self.fingerprint_in(&tree.files[&node]));
        if self.is_new(guarantees_id, print) {
            on_tree(outcome, tree, print);
        }
    }

    fn is_new(&mut self, guarantees_id: usize, fingerprint: u64) -> bool {
        let is_new = self.seen.insert((guarantees_id, fingerprint));
        if is_new {
            self.coverage.trees += 1;
        } else {
            self.coverage.repeated += 1;
        }
        is_new
    }

    /// Returns the fingerprint of `content`. Only synced contents are cached, because the others
    /// are built for a single subset.
    fn fingerprint_in(&self, content: &Arc<Vec<u8>>) -> u64 {
        let cached = self.synced.get(&Arc::as_ptr(content).addr());
        cached.map_or_else(|| fingerprint(content), |cached| cached.1)
    }
}

/// Returns the directories reachable from the root, with their entries.
fn reachable(dirs: &BTreeMap<Node, &Names>) -> BTreeMap<Node, Names> {
    let mut reached = BTreeMap::new();
    let mut next = vec![0];
    while let Some(dir) = next.pop() {
        let names = dirs[&dir];
        next.extend(names.values().filter(|node| dirs.contains_key(*node)));
        reached.insert(dir, names.clone());
    }
    reached
}
