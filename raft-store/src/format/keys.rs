//! The keys of the three column families.
//!
//! The `meta` family uses the `META_*` names, `log` uses the index (u64), and `snapshot` uses the
//! sequence (u64) followed by the chunk number (u32). Numbers are big-endian, so that keys sort in
//! numeric order.

use super::FormatError;
use super::scanner::Scanner;

/// The key of the store's format marker.
pub(crate) const META_FORMAT: &[u8] = b"format";
/// The key of the vote.
pub(crate) const META_VOTE: &[u8] = b"vote";
/// The key of the committed log id, which is only a hint.
pub(crate) const META_COMMITTED: &[u8] = b"committed";
/// The key of the last purged log id.
pub(crate) const META_LAST_PURGED: &[u8] = b"last-purged";
/// The key of the pointer to the current snapshot.
pub(crate) const META_SNAPSHOT: &[u8] = b"snapshot";

pub(crate) fn log_key(index: u64) -> [u8; 8] {
    index.to_be_bytes()
}

pub(crate) fn parse_log_key(key: &[u8]) -> Result<u64, FormatError> {
    let mut scanner = Scanner::new(key);
    let index = scanner.read_u64()?;
    scanner.end()?;
    Ok(index)
}

pub(crate) fn snapshot_chunk_key(sequence: u64, number: u32) -> [u8; 12] {
    let mut key = [0; 12];
    key[..8].copy_from_slice(&sequence.to_be_bytes());
    key[8..].copy_from_slice(&number.to_be_bytes());
    key
}

/// Returns the first key of snapshot `sequence`, which is also the exclusive upper bound of the
/// previous snapshot.
pub(crate) fn snapshot_first_key(sequence: u64) -> [u8; 12] {
    snapshot_chunk_key(sequence, 0)
}

pub(crate) fn parse_snapshot_sequence(key: &[u8]) -> Result<u64, FormatError> {
    let mut scanner = Scanner::new(key);
    let sequence = scanner.read_u64()?;
    scanner.read_u32()?;
    scanner.end()?;
    Ok(sequence)
}
