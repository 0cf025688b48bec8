//! [`DeletedKeys`]: checks that no upload brings a deleted key of a compacted topic back (P-TIER).

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use bytes::Bytes;
use trimaran_records::{DecompressLimits, decompress, split};
use trimaran_types::Offset;

/// The last tombstone of each key that the copy of one partition has ever had.
#[derive(Default)]
pub(super) struct DeletedKeys(BTreeMap<Bytes, Offset>);

impl DeletedKeys {
    /// Learns the tombstones in a copy's segments, and fails if a deleted value is its key's last record.
    /// It ignores transactional values, which may be aborted.
    pub(super) fn follow(&mut self, segments: impl Iterator<Item = Bytes>) -> Result<()> {
        let mut latest = BTreeMap::new();
        for batch in segments.flat_map(split) {
            let batch = batch?;
            let attributes = batch.header().attributes;
            if attributes.is_control() {
                continue;
            }
            for record in decompress(&batch, &DecompressLimits::default())?.records() {
                let record = record?;
                let Some(key) = record.key else { continue };
                let is_plain = !attributes.is_transactional();
                if record.value.is_none() && is_plain {
                    let deleted_at = self.0.entry(key.clone()).or_insert(record.offset);
                    *deleted_at = record.offset.max(*deleted_at);
                }
                let found = (record.offset, record.value.is_some() && is_plain);
                let last = latest.entry(key).or_insert(found);
                *last = found.max(*last);
            }
        }
        for (key, (offset, is_value)) in latest {
            if let Some(deleted_at) = self.0.get(&key).filter(|it| is_value && **it > offset) {
                bail!(
                    "has the value of {key:?} at offset {offset}, but not its tombstone at {deleted_at}"
                );
            }
        }
        Ok(())
    }
}
