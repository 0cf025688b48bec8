//! 64-bit fingerprints of files and trees, with which the crash tests recognise a repeated state.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use crc_fast::CrcAlgorithm;

use crate::sim_disk::{Names, Node};

/// Returns the fingerprint of a file. Its polynomial differs from that of the checksums inside the
/// file, which would cancel out the bytes that they cover.
pub(crate) fn fingerprint(content: &[u8]) -> u64 {
    crc_fast::checksum(CrcAlgorithm::Crc64Nvme, content)
}

/// Returns the fingerprint of the files and directories that are reachable from the root.
pub(crate) fn fingerprint_of(dirs: &BTreeMap<Node, Names>, of_file: &dyn Fn(Node) -> u64) -> u64 {
    fn walk(
        dirs: &BTreeMap<Node, Names>,
        dir: Node,
        of_file: &dyn Fn(Node) -> u64,
        hasher: &mut DefaultHasher,
    ) {
        for (name, node) in &dirs[&dir] {
            name.hash(hasher);
            if dirs.contains_key(node) {
                1_u8.hash(hasher);
                walk(dirs, *node, of_file, hasher);
            } else {
                of_file(*node).hash(hasher);
            }
        }
        2_u8.hash(hasher);
    }
    let mut hasher = DefaultHasher::new();
    walk(dirs, 0, of_file, &mut hasher);
    hasher.finish()
}
