//! [`LiveKeys`]: compares the keys that have a value in a compacted partition and in its source.
//!
//! Each side compacts at its own pace, so only the last committed record of each key must agree. The caller reads the
//! copy first, and then the source up to its current end, which includes every record that has replaced another.

use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher as _, RandomState};

use trimaran_records::{Record, RecordBatch};
use trimaran_types::{Offset, ProducerId};

use super::compare::decode;

/// The most keys of one partition, which need about 100 MB.
const KEYS_MAX: usize = 3_500_000;
/// The offset of a key without a value.
const ABSENT: Offset = Offset(-1);
/// The offset of a key that the copy has changed since, so that compaction may have removed its value.
const CHANGED: Offset = Offset(-2);

/// The cluster from which records come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    /// This cluster.
    Copy,
    /// The source.
    Source,
}

/// The offset of each key's value on both sides.
#[derive(Debug)]
pub struct LiveKeys {
    hasher: RandomState,
    offsets: HashMap<u64, [Offset; 2]>,
    /// A key that changes from this offset on is not compared.
    end: Offset,
}

impl LiveKeys {
    /// Compares the keys as they are at `end`.
    pub fn new(end: Offset) -> Self {
        Self {
            hasher: RandomState::new(),
            offsets: HashMap::new(),
            end,
        }
    }

    /// Adds one response to a `read_committed` fetch, with the producer and the first offset of its aborted transactions.
    ///
    /// # Errors
    /// Returns why the keys cannot be compared.
    pub fn add(
        &mut self,
        side: Side,
        batches: &[RecordBatch],
        mut aborted: Vec<(ProducerId, Offset)>,
    ) -> Result<(), &'static str> {
        aborted.sort_by_key(|(_, first)| std::cmp::Reverse(*first));
        let mut aborting = BTreeSet::new();
        for batch in batches {
            let header = batch.header();
            while let Some((producer, _)) =
                aborted.pop_if(|(_, first)| *first <= header.last_offset())
            {
                aborting.insert(producer);
            }
            let transaction = header
                .producer
                .filter(|_| header.attributes.is_transactional());
            if header.attributes.is_control() {
                aborting.retain(|id| transaction.is_none_or(|producer| producer.id != *id));
            } else if transaction.is_none_or(|producer| !aborting.contains(&producer.id)) {
                for record in decode(batch).ok_or("a batch cannot be decoded")? {
                    self.add_record(side, &record);
                }
            }
            if self.offsets.len() > KEYS_MAX {
                return Err("it has more than 3,500,000 keys");
            }
        }
        Ok(())
    }

    fn add_record(&mut self, side: Side, record: &Record) {
        let Some(key) = &record.key else { return };
        let hash = self.hasher.hash_one(key);
        let offsets = self.offsets.entry(hash).or_insert([ABSENT; 2]);
        offsets[side as usize] = if record.value.is_some() {
            record.offset
        } else {
            ABSENT
        };
        if record.offset >= self.end && side == Side::Copy {
            offsets[side as usize] = CHANGED;
        } else if record.offset >= self.end || *offsets == [ABSENT; 2] {
            self.offsets.remove(&hash);
        }
    }

    /// Returns the first difference, ignoring the records before `start`.
    pub fn difference(&self, start: Offset) -> Option<(Offset, &'static str)> {
        let compared = self.offsets.values().filter(|[copy, _]| *copy != CHANGED);
        let differences = compared.filter_map(|offsets| {
            match offsets.map(|offset| Some(offset).filter(|offset| *offset >= start)) {
                [copy, source] if copy == source => None,
                [copy, None] => Some((copy?, "the source has deleted the key of this record")),
                [_, Some(source)] => Some((
                    source,
                    "this record is its key's value in the source, but not here",
                )),
            }
        });
        differences.min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::test_batches::{batch, transactional};

    #[test]
    fn only_the_last_committed_value_before_the_end_must_agree() {
        for (source, start, expected) in [
            (vec![batch(1, &["b"])], 0, None),
            (vec![batch(5, &["later"])], 0, None),
            (vec![], 0, Some(1)),
            (vec![], 2, None),
            (vec![batch(3, &["missed"])], 0, Some(3)),
        ] {
            let mut keys = LiveKeys::new(Offset(5));
            let copy = [batch(0, &["a", "b"]), transactional(7, 2, &["aborted"])];
            keys.add(Side::Copy, &copy, vec![(ProducerId(7), Offset(2))])
                .unwrap();
            keys.add(Side::Source, &source, Vec::new()).unwrap();
            assert_eq!(
                keys.difference(Offset(start)).map(|(offset, _)| offset.0),
                expected
            );
        }
    }
}
