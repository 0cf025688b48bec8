//! [`SimDisk`]: an in-memory file system that records every change, so that a test can simulate a power cut at any point. It can also fail or block a chosen call.
//!
//! Until a power cut it behaves like a file system with a page cache: all written data is readable.
//! [`crate::power_cut`] models what survives the cut.

mod fault;
mod op;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, mpsc};

use trimaran_commit_log::{Disk, DiskDir, DiskEntry, DiskFile, OpenMode};
use trimaran_types::Timestamp;

use crate::errno;
use crate::fingerprint::{fingerprint, fingerprint_of};
use crate::power_cut::{CrashOutcome, PowerCut};
use fault::Gate;
pub use fault::{Fault, GateGuard, HeldCall};
pub use op::{Names, Node, Op, Tree};

#[derive(Debug, Default)]
struct Inner {
    /// The initial contents, all of which are durable.
    base: Tree,
    live: Tree,
    next: Node,
    ops: Vec<Op>,
    calls: usize,
    fault: Option<(usize, Fault)>,
    fault_hit: Option<&'static str>,
    /// The disk's capacity in pages, if limited.
    pages_max: Option<usize>,
    reported_space: Option<(u64, u64)>,
    /// The number of operations recorded before the injected fault.
    ops_before_fault: usize,
    gate: Option<Gate>,
    /// Files whose page cache still holds, as clean pages, data that a failed sync lost.
    lost: BTreeSet<Node>,
    /// Whether a restart was simulated, after which `drop_page_cache` drops the lost data.
    drops_lost: bool,
    /// Pages that the device cannot read.
    unreadable: BTreeSet<(Node, usize)>,
    /// The simulated clock. Without it, files have no modification time.
    now: Option<Timestamp>,
    written_at: BTreeMap<Node, Timestamp>,
}

#[derive(Debug, Clone)]
pub struct SimDisk(Arc<Mutex<Inner>>);

#[derive(Debug)]
struct SimFile {
    disk: SimDisk,
    file: Node,
}

#[derive(Debug)]
struct SimDir {
    disk: SimDisk,
    dir: Node,
}

const ENOENT: i32 = 2;
const EINTR: i32 = 4;
const EIO: i32 = 5;
const ENOSPC: i32 = 28;
const PAGE_BYTES: usize = 4096;

/// Splits a path into its names. [`Path::components`] would take a tenth of a crash test's time.
fn names_in(path: &Path) -> impl DoubleEndedIterator<Item = &str> {
    let names = path.to_str().unwrap().split(['/']);
    names.filter(|name| !name.is_empty())
}

impl Inner {
    fn cut(&self) -> PowerCut {
        let mut cut = PowerCut::from_synced(&self.base);
        self.ops.iter().for_each(|op| cut.record(op));
        cut
    }

    /// Returns the parent directory and the file name of `path`.
    fn parent<'a>(&self, path: &'a Path) -> io::Result<(Node, &'a str)> {
        let mut names = names_in(path);
        let file_name = names.next_back().unwrap();
        let dir = self.resolve(names)?;
        if !self.live.dirs.contains_key(&dir) {
            return Err(errno(20));
        }
        Ok((dir, file_name))
    }

    fn find(&self, path: &Path) -> io::Result<Node> {
        self.resolve(names_in(path))
    }

    fn resolve<'a>(&self, mut names: impl Iterator<Item = &'a str>) -> io::Result<Node> {
        names
            .try_fold(0, |dir, name| self.live.dirs.get(&dir)?.get(name).copied())
            .ok_or_else(|| errno(ENOENT))
    }

    fn segments(&self) -> Vec<Node> {
        let of_log = |names: &Names| -> Vec<Node> {
            let logs = names.iter().filter(|(name, _)| name.ends_with(".log"));
            logs.map(|(_, node)| *node).collect()
        };
        self.live.dirs.values().flat_map(of_log).collect()
    }

    fn create_node(&mut self, dir: Node, name: &str, is_dir: bool) -> Node {
        let node = self.next;
        self.next += 1;
        if is_dir {
            self.live.dirs.insert(node, Names::new());
        } else {
            self.live.files.insert(node, Arc::default());
            self.written_at.extend(self.now.map(|now| (node, now)));
        }
        let name = name.to_owned();
        let names = self.live.dirs.get_mut(&dir).unwrap();
        names.insert(name.clone(), node);
        self.ops.push(Op::Create {
            dir,
            name,
            node,
            is_dir,
        });
        node
    }

    fn pages(&self) -> usize {
        let names = self.live.dirs.values().flat_map(BTreeMap::values);
        let files = names.filter_map(|node| self.live.files.get(node));
        files
            .map(|content| content.len().div_ceil(PAGE_BYTES))
            .sum()
    }

    /// Returns how many of `bytes` written at `at` fit in the free space.
    fn fitting(&self, file: Node, at: usize, bytes: usize) -> usize {
        let Some(pages_max) = self.pages_max else {
            return bytes;
        };
        let own = self.live.files[&file].len().div_ceil(PAGE_BYTES);
        let free = pages_max.saturating_sub(self.pages());
        bytes.min(((own + free) * PAGE_BYTES).saturating_sub(at))
    }

    fn content(&mut self, file: Node) -> &mut Vec<u8> {
        self.written_at.extend(self.now.map(|now| (file, now)));
        Arc::make_mut(self.live.files.get_mut(&file).unwrap())
    }

    fn write(&mut self, file: Node, at: usize, bytes: &[u8]) {
        let content = self.content(file);
        if content.len() < at + bytes.len() {
            content.resize(at + bytes.len(), 0);
        }
        content[at..at + bytes.len()].copy_from_slice(bytes);
        let bytes = Arc::from(bytes);
        self.ops.push(Op::Write { file, at, bytes });
    }

    fn set_len(&mut self, file: Node, bytes: usize) {
        self.content(file).resize(bytes, 0);
        self.ops.push(Op::SetLen { file, bytes });
    }
}

impl SimDisk {
    /// Creates a disk whose durable contents are `tree`.
    pub fn from_tree(tree: Tree) -> Self {
        let last = tree.files.keys().chain(tree.dirs.keys()).max();
        let next = last.map_or(1, |last| last + 1);
        let mut tree = tree;
        tree.dirs.entry(0).or_default();
        Self(Arc::new(Mutex::new(Inner {
            base: tree.clone(),
            live: tree,
            next,
            ..Inner::default()
        })))
    }

    pub fn empty() -> Self {
        Self::from_tree(Tree::default())
    }

    /// Creates an empty disk with a clock set to `now`.
    pub fn with_clock(now: Timestamp) -> Self {
        let disk = Self::empty();
        disk.0.lock().unwrap().now = Some(now);
        disk
    }

    /// Returns the simulated time.
    pub fn now(&self) -> Timestamp {
        self.0.lock().unwrap().now.unwrap()
    }

    /// Advances the clock by `ms` milliseconds.
    pub fn advance_clock(&self, ms: i64) {
        let now = self.now();
        self.0.lock().unwrap().now = Some(Timestamp(now.0 + ms));
    }

    /// Returns a new disk with the same clock and the contents after a power cut. The cut loses
    /// unsynced directory changes if `loses_names` is set, and the unsynced data of the files
    /// selected by `loses_bytes`.
    pub fn after_cut(&self, loses_names: bool, loses_bytes: impl Fn(Node) -> bool) -> Self {
        let inner = self.0.lock().unwrap();
        let survivor = Self::from_tree(inner.cut().tree_losing(loses_names, &loses_bytes));
        let mut next = survivor.0.lock().unwrap();
        (next.now, next.written_at) = (inner.now, inner.written_at.clone());
        drop(next);
        survivor
    }

    /// Returns the name, content and modification time of each file in `dir` that ends with
    /// `suffix`.
    pub fn files(&self, dir: &Path, suffix: &str) -> Vec<(String, Vec<u8>, Timestamp)> {
        let inner = self.0.lock().unwrap();
        let names = inner.live.dirs[&inner.find(dir).unwrap()].iter();
        let matching = names.filter(|(name, _)| name.ends_with(suffix));
        matching
            .map(|(name, file)| {
                let content = inner.live.files[file].to_vec();
                (name.clone(), content, inner.written_at[file])
            })
            .collect()
    }

    pub fn cut(&self) -> PowerCut {
        self.0.lock().unwrap().cut()
    }

    /// Returns the initial contents and all operations since.
    pub fn recorded(&self) -> (Tree, Vec<Op>) {
        let inner = self.0.lock().unwrap();
        (inner.base.clone(), inner.ops.clone())
    }

    /// Returns the contents of the page cache, which is what the next process sees after a process
    /// crash.
    pub fn live(&self) -> Tree {
        self.0.lock().unwrap().live.clone()
    }

    /// Returns a fingerprint of the names and file contents that the next process would see.
    pub fn fingerprint(&self) -> u64 {
        let live = &self.0.lock().unwrap().live;
        fingerprint_of(&live.dirs, &|file| fingerprint(&live.files[&file]))
    }

    pub fn ops_count(&self) -> usize {
        self.0.lock().unwrap().ops.len()
    }

    pub fn calls(&self) -> usize {
        self.0.lock().unwrap().calls
    }

    /// Returns the node number of `path`.
    pub fn node(&self, path: &Path) -> Option<Node> {
        self.0.lock().unwrap().find(path).ok()
    }

    /// Whether the file is named like a segment.
    pub fn is_segment(&self, file: Node) -> bool {
        self.0.lock().unwrap().segments().contains(&file)
    }

    pub fn segment_writes(&self) -> usize {
        let inner = self.0.lock().unwrap();
        let segments = inner.segments();
        let is_segment_write =
            |op: &&Op| matches!(op, Op::Write { file, .. } if segments.contains(file));
        inner.ops.iter().filter(is_segment_write).count()
    }

    /// Injects `fault` into call number `call`, counting from 1.
    pub fn fail_at(&self, call: usize, fault: Fault) {
        self.0.lock().unwrap().fault = Some((call, fault));
    }

    /// Makes the disk full. New pages can then be written only after others are freed.
    pub fn fill_up(&self) {
        self.limit_free_pages(0);
    }

    /// Makes the disk full except for `pages` free pages.
    pub fn limit_free_pages(&self, pages: usize) {
        let mut inner = self.0.lock().unwrap();
        inner.pages_max = Some(inner.pages() + pages);
    }

    /// Simulates a restart: from now on, `drop_page_cache` exposes the data loss of a failed sync.
    /// Until then, readers still see the written data.
    pub fn begin_next_process(&self) {
        self.0.lock().unwrap().drops_lost = true;
    }

    /// Removes the capacity limit.
    pub fn free_pages(&self) {
        self.0.lock().unwrap().pages_max = None;
    }

    /// Sets the sizes that the disk reports. They do not limit writes.
    pub fn report_space(&self, total_bytes: u64, free_bytes: u64) {
        self.0.lock().unwrap().reported_space = Some((total_bytes, free_bytes));
    }

    /// Makes reads of one page of a file fail.
    pub fn make_page_unreadable(&self, path: &Path, page: usize) {
        let mut inner = self.0.lock().unwrap();
        let file = inner.find(path).unwrap();
        inner.unreadable.insert((file, page));
    }

    /// Blocks call number `call` before it executes, reporting it on `entered`, until the returned
    /// guard is dropped.
    pub fn hold_at(&self, call: usize, entered: mpsc::Sender<HeldCall>) -> GateGuard {
        self.hold(call, Fault::Slow, entered)
    }

    /// Blocks the sync with call number `call` after it has taken effect, until the returned guard
    /// is dropped.
    pub fn hold_after_sync(&self, call: usize, entered: mpsc::Sender<HeldCall>) -> GateGuard {
        self.hold(call, Fault::Late, entered)
    }

    fn hold(&self, call: usize, fault: Fault, entered: mpsc::Sender<HeldCall>) -> GateGuard {
        let is_open = Arc::new((Mutex::new(false), Condvar::new()));
        let keeper = GateGuard(Arc::clone(&is_open));
        let mut inner = self.0.lock().unwrap();
        inner.fault = Some((call, fault));
        inner.gate = Some(Gate { entered, is_open });
        keeper
    }

    /// Counts a call and returns the fault injected for it, if any.
    fn call(
        &self,
        name: &'static str,
        target: Option<&Path>,
    ) -> (MutexGuard<'_, Inner>, Option<Fault>) {
        let mut inner = self.0.lock().unwrap();
        inner.calls += 1;
        let fault = match inner.fault {
            Some((at, fault)) if at == inner.calls => fault,
            _ => return (inner, None),
        };
        inner.fault_hit = Some(name);
        inner.ops_before_fault = inner.ops.len();
        if fault != Fault::Slow {
            return (inner, Some(fault));
        }
        let gate = inner.gate.clone().unwrap();
        drop(inner);
        let target = target.map(Path::to_owned);
        gate.pass(HeldCall { name, target });
        (self.0.lock().unwrap(), None)
    }

    fn plain_call(&self, name: &'static str) -> io::Result<MutexGuard<'_, Inner>> {
        plain(self.call(name, None))
    }

    /// Returns the operations since the injected fault, including any that the failed call made.
    pub fn ops_since_fault(&self) -> Vec<Op> {
        let inner = self.0.lock().unwrap();
        inner.ops[inner.ops_before_fault..].to_vec()
    }

    pub fn failed_call(&self) -> Option<&'static str> {
        self.0.lock().unwrap().fault_hit
    }
}

/// Applies a fault to a call that cannot partially succeed.
fn plain(
    (inner, fault): (MutexGuard<'_, Inner>, Option<Fault>),
) -> io::Result<MutexGuard<'_, Inner>> {
    match fault {
        Some(Fault::Errno(code) | Fault::Short(code)) => Err(errno(code)),
        Some(Fault::Killed) => Err(errno(EINTR)),
        Some(Fault::Slow | Fault::Late) | None => Ok(inner),
    }
}

impl Disk for SimDisk {
    fn space(&self, _path: &Path) -> Option<(u64, u64)> {
        self.0.lock().unwrap().reported_space
    }

    fn open(&self, path: &Path, how: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let mut inner = self.plain_call("open")?;
        let (dir, name) = inner.parent(path)?;
        let existing = inner.live.dirs[&dir].get(name).copied();
        let file = match (existing, how) {
            (None, OpenMode::Existing) => return Err(errno(ENOENT)),
            (None, _) => inner.create_node(dir, name, false),
            (Some(file), OpenMode::Empty) => {
                inner.set_len(file, 0);
                file
            }
            (Some(file), _) => file,
        };
        let disk = self.clone();
        Ok(Arc::new(SimFile { disk, file }))
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        let mut inner = self.plain_call("create_dir")?;
        let mut at = 0;
        for name in names_in(path) {
            at = match inner.live.dirs[&at].get(name) {
                Some(existing) => *existing,
                None => inner.create_node(at, name, true),
            };
        }
        Ok(())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DiskEntry>> {
        let inner = self.plain_call("list")?;
        let dir = inner.find(dir)?;
        let names = inner.live.dirs[&dir].iter();
        let entry = |(name, node): (&String, &Node)| DiskEntry {
            name: name.clone(),
            is_dir: inner.live.dirs.contains_key(node),
            bytes: inner.live.files.get(node).map_or(0, |f| f.len() as u64),
        };
        Ok(names.map(entry).collect())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut inner = plain(self.call("rename", Some(to)))?;
        let (dir, from) = inner.parent(from)?;
        let (to_dir, to) = inner.parent(to)?;
        assert_eq!(dir, to_dir, "names never move between directories");
        let names = inner.live.dirs.get_mut(&dir).unwrap();
        let node = names.remove(from).ok_or_else(|| errno(ENOENT))?;
        names.insert(to.to_owned(), node);
        let (from, to) = (from.to_owned(), to.to_owned());
        inner.ops.push(Op::Rename {
            dir,
            from,
            to,
            node,
        });
        Ok(())
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        let mut inner = self.plain_call("remove_file")?;
        let (dir, name) = inner.parent(path)?;
        let names = inner.live.dirs.get_mut(&dir).unwrap();
        names.remove(name).ok_or_else(|| errno(ENOENT))?;
        let name = name.to_owned();
        inner.ops.push(Op::Unlink { dir, name });
        Ok(())
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        self.remove_file(path)
    }

    fn open_dir(&self, dir: &Path) -> io::Result<Box<dyn DiskDir>> {
        let inner = self.plain_call("open_dir")?;
        let dir = inner.find(dir)?;
        let disk = self.clone();
        Ok(Box::new(SimDir { disk, dir }))
    }

    fn lock(&self, _: &Path) -> io::Result<Option<Box<dyn Send + Sync>>> {
        drop(self.plain_call("lock")?);
        Ok(Some(Box::new(())))
    }
}

impl DiskDir for SimDir {
    fn sync(&self) -> io::Result<()> {
        let mut inner = self.disk.plain_call("sync_dir")?;
        let dir = self.dir;
        inner.ops.push(Op::SyncDir { dir });
        Ok(())
    }
}

impl DiskFile for SimFile {
    fn read_at(&self, position: u64, bytes_max: usize, into: &mut Vec<u8>) -> io::Result<usize> {
        let inner = self.disk.plain_call("read_at")?;
        let content = &inner.live.files[&self.file];
        let from = content.len().min(usize::try_from(position).unwrap());
        let end = content.len().min(from.saturating_add(bytes_max));
        let mut pages = from / PAGE_BYTES..end.div_ceil(PAGE_BYTES);
        if from < end && pages.any(|page| inner.unreadable.contains(&(self.file, page))) {
            return Err(errno(EIO));
        }
        into.extend_from_slice(&content[from..end]);
        Ok(end - from)
    }

    fn write_all_at(&self, position: u64, bytes: &[u8]) -> io::Result<()> {
        let at = usize::try_from(position).unwrap();
        let (mut inner, fault) = self.disk.call("write_all_at", None);
        match fault {
            None | Some(Fault::Slow | Fault::Late) if bytes.is_empty() => Ok(()),
            None | Some(Fault::Slow | Fault::Late) => {
                let fitting = inner.fitting(self.file, at, bytes.len());
                if fitting > 0 {
                    inner.write(self.file, at, &bytes[..fitting]);
                }
                if fitting < bytes.len() {
                    return Err(errno(ENOSPC));
                }
                Ok(())
            }
            Some(Fault::Errno(code)) => Err(errno(code)),
            Some(Fault::Killed) => Err(errno(EINTR)),
            Some(Fault::Short(code)) => {
                if bytes.len() > 1 {
                    inner.write(self.file, at, &bytes[..bytes.len() / 2]);
                }
                Err(errno(code))
            }
        }
    }

    fn sync_data(&self) -> io::Result<()> {
        let file = self.file;
        let (mut inner, fault) = self.disk.call("sync_data", None);
        if fault == Some(Fault::Killed) {
            return Err(errno(EINTR));
        }
        if let Some(Fault::Errno(code) | Fault::Short(code)) = fault {
            inner.ops.push(Op::SyncFailed { file });
            inner.lost.insert(file);
            return Err(errno(code));
        }
        inner.ops.push(Op::SyncData { file });
        if fault == Some(Fault::Late) {
            let gate = inner.gate.clone().unwrap();
            drop(inner);
            let (name, target) = ("sync_data", None);
            gate.pass(HeldCall { name, target });
        }
        Ok(())
    }

    fn truncate(&self, bytes: u64) -> io::Result<()> {
        let mut inner = self.disk.plain_call("truncate")?;
        inner.set_len(self.file, usize::try_from(bytes).unwrap());
        Ok(())
    }

    fn bytes(&self) -> io::Result<u64> {
        let inner = self.disk.plain_call("bytes")?;
        Ok(inner.live.files[&self.file].len() as u64)
    }

    fn modified_at(&self) -> io::Result<Option<Timestamp>> {
        let inner = self.disk.0.lock().unwrap();
        Ok(inner.written_at.get(&self.file).copied())
    }

    fn set_modified_at(&self, at: Timestamp) -> io::Result<()> {
        let mut inner = self.disk.0.lock().unwrap();
        if inner.now.is_some() {
            inner.written_at.insert(self.file, at);
        }
        Ok(())
    }

    fn drop_page_cache(&self) {
        let mut inner = self.disk.0.lock().unwrap();
        if inner.drops_lost && inner.lost.remove(&self.file) {
            let mut survivor = inner.cut().tree_after(CrashOutcome::Everything);
            let content = survivor.files.remove(&self.file).unwrap();
            inner.live.files.insert(self.file, content);
        }
    }
}
