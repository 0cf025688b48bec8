//! [`AbortedTransaction`]: one entry of a `.txnindex` file.

use trimaran_types::{Offset, ProducerId};

use crate::segment::index::IndexEntry;

const VERSION: i16 = 0;

/// A transaction that was aborted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AbortedTransaction {
    /// The producer that owned the transaction.
    pub producer: ProducerId,
    /// Offset of its first record.
    pub first: Offset,
    /// Offset of its marker.
    pub last: Offset,
    /// The last stable offset after the abort. No transaction that ends later starts below it.
    pub last_stable: Offset,
}

/// Uses Kafka's big-endian entry format (`AbortedTxn.java`): version i16, producer id i64, first
/// offset i64, last offset i64, last stable offset i64.
impl IndexEntry for AbortedTransaction {
    const BYTES: usize = 34;

    fn encode(self, into: &mut Vec<u8>) {
        into.extend_from_slice(&VERSION.to_be_bytes());
        for number in [
            self.producer.0,
            self.first.0,
            self.last.0,
            self.last_stable.0,
        ] {
            into.extend_from_slice(&number.to_be_bytes());
        }
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (version, rest) = bytes.split_first_chunk()?;
        let read_i64 =
            |position: usize| Some(i64::from_be_bytes(*rest.get(position..)?.first_chunk()?));
        let entry = Self {
            producer: ProducerId(read_i64(0)?),
            first: Offset(read_i64(8)?),
            last: Offset(read_i64(16)?),
            last_stable: Offset(read_i64(24)?),
        };
        let is_plausible = i16::from_be_bytes(*version) == VERSION
            && entry.producer.0 >= 0
            && entry.first.0 >= 0
            && entry.first < entry.last
            && entry.last_stable.0 >= 0;
        is_plausible.then_some(entry)
    }

    fn follows(self, previous: Self) -> bool {
        self.last > previous.last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_entries_are_rejected() {
        let entry = AbortedTransaction {
            producer: ProducerId(0x0102),
            first: Offset(3),
            last: Offset(0x0405),
            last_stable: Offset(6),
        };
        let mut bytes = Vec::new();
        entry.encode(&mut bytes);
        assert_eq!(AbortedTransaction::decode(&bytes), Some(entry));
        for (position, value) in [(1, 1), (2, 0x80), (10, 0x80), (17, 9), (26, 0x80)] {
            let mut damaged = bytes.clone();
            damaged[position] = value;
            if position == 17 {
                damaged[16..18].copy_from_slice(&[9, 9]);
            }
            assert_eq!(
                AbortedTransaction::decode(&damaged),
                None,
                "byte {position}"
            );
        }
    }
}
