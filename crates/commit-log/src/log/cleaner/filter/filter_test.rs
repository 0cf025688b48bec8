//! Tests edge cases of the batch filter: an offset map that ends inside a batch, and rebuilt
//! batches that are too large.

use trimaran_records::{BatchBuilder, Compression, TimestampType};
use trimaran_types::Offset;
use trimaran_types::limits::BATCH_BYTES_DEFAULT;

use super::*;

type Keyed<'a> = (&'a str, Option<&'a [u8]>);

fn keyed(records: &[Keyed<'_>]) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    for (key, value) in records {
        let key = Some(key.as_bytes());
        builder.push(Timestamp(7), key, *value, &[]).unwrap();
    }
    builder.build().unwrap().stamped(Offset(0), LeaderEpoch(0))
}

/// Filters a batch whose header need not be retained. The map covers offsets below `map_end`, and
/// `last` gives each key's latest offset.
fn run_filter(
    batch: &RecordBatch,
    map_end: i64,
    last: &[(&str, i64)],
) -> Result<FilterDecision, RecordsError> {
    let mut map = OffsetMap::new(1 << 10);
    map.clear_for(last.len() as u64);
    for (key, offset) in last {
        map.put(key.as_bytes(), Offset(*offset)).unwrap();
    }
    let mut filter = BatchFilter {
        map: &map,
        map_end: Offset(map_end),
        inputs: &CleanInputs::default(),
        now: Timestamp(1_700_000_000_000),
        delete_retention_ms: 1000,
        transactions: Transactions::default(),
        latest_epoch: Some(LeaderEpoch(0)),
        counts: RecordCounts::default(),
        removed_markers: HashSet::new(),
        purge_limit: None,
        purged_end: None,
    };
    filter.filter(batch, false)
}

fn expect_replacement(filtered: Result<FilterDecision, RecordsError>) -> RecordBatch {
    match filtered {
        Ok(FilterDecision::Replace(batch)) => batch,
        other => panic!("expected a replacement batch: {other:?}"),
    }
}

#[test]
fn batch_extending_beyond_the_map_gets_no_delete_horizon() {
    let batch = keyed(&[("early", None), ("old", Some(b"1")), ("late", None)]);
    let last = [("early", 0), ("old", 9), ("late", 2)];
    assert_eq!(run_filter(&batch, 1, &last), Ok(FilterDecision::RetainAll));
    for (map_end, has_horizon) in [(2, false), (3, true)] {
        let filtered = expect_replacement(run_filter(&batch, map_end, &last));
        assert_eq!(filtered.header().record_count, 2);
        let attributes = filtered.header().attributes;
        assert_eq!(attributes.has_delete_horizon(), has_horizon, "{map_end}");
    }
}

/// Encodes a raw Snappy block that uses only matches at distance `period`.
fn snappy_with_period(plain: &[u8], period: usize) -> Vec<u8> {
    let mut block = Vec::new();
    let mut length = plain.len();
    while length > 0x7f {
        block.push(length.to_le_bytes()[0] | 0x80);
        length >>= 7;
    }
    block.push(length.to_le_bytes()[0]);
    for (number, piece) in plain.chunks(60).enumerate() {
        let tag = (piece.len() - 1).to_le_bytes()[0] << 2;
        let before = (number * 60).checked_sub(period);
        if before.is_some_and(|at| plain[at..].starts_with(piece)) {
            block.push(tag | 2);
            block.extend_from_slice(&u16::try_from(period).unwrap().to_le_bytes());
        } else {
            block.push(tag);
            block.extend_from_slice(piece);
        }
    }
    block
}

#[test]
fn a_batch_that_compresses_worse_than_its_source_is_still_cleaned() {
    // Simulate an encoder that finds matches at a distance that ours does not search.
    let small = keyed(&[("k", Some(b"v"))]);
    let mut seed = 1_u64;
    let noise: Vec<u8> = std::iter::repeat_with(|| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        seed.to_be_bytes()[0]
    })
    .take(30 * 1024)
    .collect();
    let count = 450;
    let header = BatchHeader {
        last_offset_delta: 100 + count,
        ..*small.header()
    };
    let mut whole = FilteredBatch::new(&header);
    let plain = recode::decompress_records(&small).unwrap();
    let view = plain.views().next().unwrap().unwrap();
    for number in 100..100 + count {
        whole.push(&RecordView {
            offset: Offset(i64::from(number)),
            key: Some(format!("k{number}").as_bytes()),
            value: Some(&noise),
            ..view
        });
    }
    let period = whole.records().len() / count as usize;
    let block = snappy_with_period(whole.records(), period);
    let batch = whole.build_compressed(Compression::Snappy, &block).unwrap();
    let filtered = expect_replacement(run_filter(&batch, 1000, &[("k100", 900)]));
    assert_eq!(filtered.header().record_count, count - 1);
    assert!(filtered.bytes().len() > BATCH_BYTES_DEFAULT);
    // If no record is removed, the batch is not re-encoded.
    assert_eq!(run_filter(&batch, 1000, &[]), Ok(FilterDecision::RetainAll));
}

#[test]
fn tombstones_are_retained_if_the_horizon_does_not_fit() {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    let mut push = |key: &str, value: Option<&[u8]>| {
        let pushed = builder.push(Timestamp(7), Some(key.as_bytes()), value, &[]);
        pushed.is_ok()
    };
    assert!(push("dead", None) && push("old", Some(b"1")));
    while push("filler", Some(&[1; 500])) {}
    let batch = builder.build().unwrap().stamped(Offset(0), LeaderEpoch(0));
    assert!(batch.bytes().len() > BATCH_BYTES_DEFAULT - 1000);
    let filtered = expect_replacement(run_filter(
        &batch,
        i64::MAX,
        &[("dead", 0), ("old", 1 << 40)],
    ));
    assert!(!filtered.header().attributes.has_delete_horizon());
    assert_eq!(
        filtered.header().record_count,
        batch.header().record_count - 1
    );
    let filtered = run_filter(&batch, i64::MAX, &[("dead", 0)]);
    assert_eq!(filtered, Ok(FilterDecision::RetainAll));
}
