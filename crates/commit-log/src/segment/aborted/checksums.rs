//! [`TxnIndexChecksums`]: the `txnindex-checksums` file, which protects a log's transaction indexes.
//!
//! Kafka's `.txnindex` has no checksum. A wrong or missing entry makes aborted records look
//! committed or vice versa, and the cleaner then removes the records that look aborted. This
//! Trimaran-specific file therefore stores the entry count and CRC-32C of each index.
//!
//! The file is replaced atomically, after the index entries are written and before the recovery
//! point advances. It therefore covers every entry below the recovery point, and all entries after
//! a clean shutdown. An index that does not match is rebuilt from the batches, so an outdated
//! checksum only costs time.

use std::collections::BTreeMap;
use std::io;

use trimaran_types::Offset;

use super::AbortedTransaction;
use crate::disk::{DiskFile, checksum_line};
use crate::segment::index::IndexEntry as _;

/// The entry count and checksum of one transaction index.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct TxnIndexChecksum {
    pub entries: usize,
    crc: u32,
}

/// The checksums of all non-empty transaction indexes, by segment base offset.
pub(crate) type TxnIndexChecksums = BTreeMap<Offset, TxnIndexChecksum>;

fn encode(entries: &[AbortedTransaction]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(entries.len() * AbortedTransaction::BYTES);
    entries.iter().for_each(|entry| entry.encode(&mut bytes));
    bytes
}

impl TxnIndexChecksum {
    /// Computes the checksum of an index with exactly these entries.
    pub(crate) fn from_entries(entries: &[AbortedTransaction]) -> Self {
        Self::default().extended_by(entries)
    }

    /// Returns the checksum after `entries` are appended to the index.
    #[must_use]
    pub(crate) fn extended_by(self, entries: &[AbortedTransaction]) -> Self {
        Self {
            entries: self.entries + entries.len(),
            crc: crc32c::crc32c_append(self.crc, &encode(entries)),
        }
    }

    /// Returns the encoded size of the entries, or `None` on overflow.
    pub(crate) fn bytes(self) -> Option<u64> {
        (self.entries as u64).checked_mul(AbortedTransaction::BYTES as u64)
    }

    /// Reads the entries that this checksum covers from the start of the file. Returns `None` if
    /// they do not match.
    pub(crate) fn read_from(
        self,
        file: &dyn DiskFile,
    ) -> io::Result<Option<Vec<AbortedTransaction>>> {
        let in_file = file.bytes()?;
        let Some(bytes) = self.bytes().filter(|bytes| *bytes <= in_file) else {
            return Ok(None);
        };
        let mut raw = Vec::new();
        file.read_at(0, usize::try_from(bytes).unwrap_or(0), &mut raw)?;
        let (chunks, _) = raw.as_chunks::<{ AbortedTransaction::BYTES }>();
        let entries: Vec<_> = chunks
            .iter()
            .map_while(|chunk| AbortedTransaction::decode(chunk))
            .collect();
        Ok((Self::from_entries(&entries) == self).then_some(entries))
    }
}

/// The active segment's transaction index: the checksum of the written entries, and the pending
/// entries.
#[derive(Debug, Clone, Default)]
pub(crate) struct TxnIndexTail {
    pub written: TxnIndexChecksum,
    pub pending: Vec<AbortedTransaction>,
}

impl TxnIndexTail {
    /// Encodes the pending entries in the file format.
    pub(crate) fn encode_pending(&self) -> Vec<u8> {
        encode(&self.pending)
    }

    /// Records that the pending entries have been written to the file.
    pub(crate) fn mark_written(&mut self) {
        self.written = self.written.extended_by(&self.pending);
        self.pending.clear();
    }
}

/// Formats the file: a version line, a count line, `base entries checksum` lines and a checksum
/// line.
pub(crate) fn format(sums: &TxnIndexChecksums) -> String {
    let mut text = format!("0\n{}\n", sums.len());
    for (base, sum) in sums {
        text.push_str(&format!("{base} {} {}\n", sum.entries, sum.crc));
    }
    checksum_line::append_checksum(text)
}

/// Parses the file's content. Returns `None` if it is corrupt.
pub(crate) fn parse(text: &str) -> Option<TxnIndexChecksums> {
    let mut lines = checksum_line::verify_and_strip(text)?.lines();
    if lines.next()? != "0" {
        return None;
    }
    let count: usize = lines.next()?.parse().ok()?;
    let mut sums = TxnIndexChecksums::new();
    for line in lines {
        let mut fields = line.split(' ');
        let base = Offset(fields.next()?.parse().ok().filter(|&base| base >= 0)?);
        let sum = TxnIndexChecksum {
            entries: fields.next()?.parse().ok()?,
            crc: fields.next()?.parse().ok()?,
        };
        if fields.next().is_some() {
            return None;
        }
        sums.insert(base, sum);
    }
    (sums.len() == count).then_some(sums)
}

#[cfg(test)]
mod tests {
    use trimaran_types::ProducerId;

    use super::*;

    fn entry(last: i64) -> AbortedTransaction {
        AbortedTransaction {
            producer: ProducerId(1),
            first: Offset(last - 2),
            last: Offset(last),
            last_stable: Offset(last + 1),
        }
    }

    #[test]
    fn golden() {
        let sums = TxnIndexChecksums::from([
            (
                Offset(0),
                TxnIndexChecksum::from_entries(&[entry(3), entry(9)]),
            ),
            (Offset(120), TxnIndexChecksum::from_entries(&[entry(130)])),
        ]);
        let text = format(&sums);
        let expected = "0\n2\n0 2 1924531970\n120 1 1415013331\n#crc32c 3804792735\n";
        assert_eq!(text, expected);
        assert_eq!(parse(&text), Some(sums));
        let empty = TxnIndexChecksums::new();
        assert_eq!(parse(&format(&empty)), Some(empty));
    }

    #[test]
    fn malformed_content_is_rejected() {
        for damaged in [
            "",
            "0\n",
            "1\n0\n",
            "0\n1\n",
            "0\n1\n-1 1 1\n",
            "0\n1\n0 1\n",
            "0\n1\n0 1 1 1\n",
            "0\n1\n0 -1 1\n",
            "0\n1\n0 1 4294967296\n",
            "0\n2\n0 1 1\n0 1 1\n",
        ] {
            let text = checksum_line::append_checksum(damaged.to_owned());
            assert_eq!(parse(&text), None, "{damaged:?}");
        }
        assert_eq!(parse("0\n0\n"), None, "without a checksum");
    }

    #[test]
    fn checksum_is_incremental_and_order_sensitive() {
        let (a, b) = (entry(3), entry(9));
        assert_eq!(
            TxnIndexChecksum::from_entries(&[a]).extended_by(&[b]),
            TxnIndexChecksum::from_entries(&[a, b])
        );
        assert_ne!(
            TxnIndexChecksum::from_entries(&[b, a]),
            TxnIndexChecksum::from_entries(&[a, b])
        );
        let mut tail = TxnIndexTail {
            written: TxnIndexChecksum::from_entries(&[a]),
            pending: vec![b],
        };
        assert_eq!(tail.encode_pending().len(), AbortedTransaction::BYTES);
        tail.mark_written();
        assert_eq!(tail.written, TxnIndexChecksum::from_entries(&[a, b]));
        assert!(tail.pending.is_empty());
    }
}
