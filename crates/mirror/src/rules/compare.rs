//! [`compare`]: compares a range of a mirrored partition with its source, record by record.

use std::collections::BTreeMap;
use std::ops::Range;

use trimaran_records::{DecompressLimits, Record, RecordBatch, decompress};
use trimaran_types::Offset;

/// A mirror changes only the leader epoch, which ends before this position of a batch.
const UNCHANGED_FROM: usize = 16;

/// The result of a comparison.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Comparison {
    /// The number of equal records.
    pub equal: u64,
    /// The number of records that only one side has, because the other has compacted them.
    pub compacted: u64,
    /// The first offset that differs, and how.
    pub difference: Option<(Offset, &'static str)>,
}

/// Compares the records in `range`. Both lists must be ordered, and complete within that range.
pub fn compare(
    local: &[RecordBatch],
    source: &[RecordBatch],
    range: Range<Offset>,
    is_compacted: bool,
) -> Comparison {
    let mut result = Comparison::default();
    // The records of the batches that differ, on this side and in the source.
    let mut records: BTreeMap<Offset, [Option<Record>; 2]> = BTreeMap::new();
    for (side, (batches, others)) in [(local, source), (source, local)].into_iter().enumerate() {
        for batch in batches {
            let (base, end) = (batch.header().base_offset, batch.header().next_offset());
            if end <= range.start || range.end <= base {
                continue;
            }
            if range.start <= base && end <= range.end && has_copy(batch, others) {
                result.equal += u64::from(batch.header().record_count) * side as u64;
                continue;
            }
            let Some(decoded) = decode(batch) else {
                result.difference = Some((base, "a batch cannot be decoded"));
                return result;
            };
            for record in decoded.into_iter().filter(|it| range.contains(&it.offset)) {
                let offset = record.offset;
                records.entry(offset).or_default()[side] = Some(record);
            }
        }
    }
    for (offset, pair) in records {
        let cause = match pair {
            [Some(local), Some(source)] if local == source => {
                result.equal += 1;
                continue;
            }
            [Some(_), Some(_)] => "the source has another record",
            _ if is_compacted => {
                result.compacted += 1;
                continue;
            }
            [Some(_), None] => "the source has no record",
            [None, _] => "this cluster has no record",
        };
        result.difference = Some((offset, cause));
        break;
    }
    result
}

/// Returns the first offset in `range` at which `other` lacks the record of `local`, or has another. Both lists must be
/// complete within that range.
pub fn first_missing(
    local: &[RecordBatch],
    other: &[RecordBatch],
    range: Range<Offset>,
) -> Option<Offset> {
    let others = other.iter().filter_map(decode).flatten();
    let others: BTreeMap<Offset, Record> = others.map(|it| (it.offset, it)).collect();
    let mut records = local.iter().filter_map(decode).flatten();
    records
        .find(|it| range.contains(&it.offset) && others.get(&it.offset) != Some(it))
        .map(|it| it.offset)
}

fn has_copy(batch: &RecordBatch, others: &[RecordBatch]) -> bool {
    let found =
        others.binary_search_by_key(&batch.header().base_offset, |it| it.header().base_offset);
    found.is_ok_and(|at| others[at].bytes()[UNCHANGED_FROM..] == batch.bytes()[UNCHANGED_FROM..])
}

/// Returns the records of a batch, or `None` if they are malformed.
pub(super) fn decode(batch: &RecordBatch) -> Option<Vec<Record>> {
    if batch.header().record_count == 0 {
        return Some(Vec::new());
    }
    let plain = decompress(batch, &DecompressLimits::default()).ok()?;
    plain.records().collect::<Result<_, _>>().ok()
}

#[cfg(test)]
mod tests {
    use trimaran_records::{Codec, compress};

    use super::*;
    use crate::rules::test_batches::batch;

    #[test]
    fn only_a_record_that_the_other_side_lacks_is_missing() {
        let whole = [batch(0, &["a", "b"]), batch(2, &["c", "d"])];
        let changed = [batch(0, &["a", "x"]), whole[1].clone()];
        let all = || Offset(0)..Offset(4);
        assert_eq!(first_missing(&whole, &whole[..1], all()), Some(Offset(2)));
        assert_eq!(first_missing(&whole, &changed, all()), Some(Offset(1)));
        assert_eq!(first_missing(&whole[1..], &whole, all()), None);
        assert_eq!(
            first_missing(&whole, &whole[1..], Offset(2)..Offset(4)),
            None
        );
    }

    #[test]
    fn records_are_compared_whatever_their_batches() {
        let local = [batch(0, &["a", "b"]), batch(2, &["c", "d"])];
        let packed = compress(&local[1], Codec::Lz4, &DecompressLimits::default()).unwrap();
        let all = Offset(0)..Offset(4);
        let equal = |source: &[RecordBatch], range| compare(&local, source, range, false).equal;
        assert_eq!(equal(&[local[0].clone(), packed], all.clone()), 4);
        assert_eq!(equal(&local, Offset(1)..Offset(3)), 2);

        let changed = [local[0].clone(), batch(2, &["c", "x"])];
        for is_compacted in [false, true] {
            let difference = compare(&local, &changed, all.clone(), is_compacted).difference;
            assert_eq!(
                difference,
                Some((Offset(3), "the source has another record"))
            );
        }
        let missing = compare(&local, &local[1..], all.clone(), false).difference;
        assert_eq!(missing, Some((Offset(0), "the source has no record")));
        let compacted = compare(&local[1..], &local, all, true);
        assert_eq!(
            (compacted.equal, compacted.compacted, compacted.difference),
            (2, 2, None)
        );
    }
}
