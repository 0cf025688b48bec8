//! [`Op`], a recorded disk operation, and [`Tree`], the contents of a disk.

use std::collections::BTreeMap;
use std::sync::Arc;

/// The id of a file or directory, like an inode number. The root directory is 0.
pub type Node = usize;

pub type Names = BTreeMap<String, Node>;

/// A recorded change to the disk, similar to a file system journal entry.
#[derive(Debug, Clone)]
pub enum Op {
    Write {
        file: Node,
        at: usize,
        bytes: Arc<[u8]>,
    },
    SetLen {
        file: Node,
        bytes: usize,
    },
    SyncData {
        file: Node,
    },
    /// A sync failed. Unsynced data is permanently lost, even if the page cache still shows it
    /// (Rebello et al.).
    SyncFailed {
        file: Node,
    },
    Create {
        dir: Node,
        name: String,
        node: Node,
        is_dir: bool,
    },
    Unlink {
        dir: Node,
        name: String,
    },
    Rename {
        dir: Node,
        from: String,
        to: String,
        node: Node,
    },
    SyncDir {
        dir: Node,
    },
}

/// The contents of a disk: file data and directory entries, both keyed by node id.
#[derive(Debug, Clone, Default)]
pub struct Tree {
    pub files: BTreeMap<Node, Arc<Vec<u8>>>,
    pub dirs: BTreeMap<Node, Names>,
}
