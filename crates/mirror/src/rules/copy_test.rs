//! Tests the copy of one partition against the responses of a source.

use trimaran_records::{RecordBatch, fillers};
use trimaran_types::{Offset, ProducerEpoch, ProducerId, Timestamp};

use super::batches::SourceBatches;
use super::copy::{CopyStart, PartitionCopy, Remedy, SourceRecords, Step};
use super::test_batches::batch;
use super::tombstones::TombstoneRisk;

const EMPTY: CopyStart = CopyStart {
    log_end: Offset::ZERO,
    last_batch: None,
    is_compacted: false,
    accepted_loss: None,
    skips_until: None,
    may_begin_late: true,
};

fn after(last: &RecordBatch) -> CopyStart {
    CopyStart {
        log_end: last.header().next_offset(),
        last_batch: Some(last.clone()),
        ..EMPTY
    }
}

fn encode(batches: &[RecordBatch]) -> Vec<u8> {
    batches.iter().flat_map(|it| it.bytes().to_vec()).collect()
}

fn respond(copy: &mut PartitionCopy, bytes: Vec<u8>, end: i64, is_overdue: bool) -> Step {
    let response = SourceRecords {
        content: SourceBatches::parse(bytes.into()),
        high_watermark: Offset(end),
    };
    let risk = if is_overdue {
        TombstoneRisk::StaleCopy
    } else {
        TombstoneRisk::None
    };
    copy.on_records(response, risk, Timestamp(1))
}

/// Returns the first offset, the next offset and the record count of each appended batch.
fn appended(step: Step) -> Vec<(i64, i64, u32)> {
    let Step::Append(batches) = step else {
        panic!("{step:?}")
    };
    let headers = batches.iter().map(RecordBatch::header);
    headers
        .map(|it| (it.base_offset.0, it.next_offset().0, it.record_count))
        .collect()
}

fn stopped(step: Step) -> (bool, String) {
    let Step::Stop(stop, _) = step else {
        panic!("{step:?}")
    };
    (stop.is_skippable, stop.cause)
}

#[test]
fn a_copy_continues_after_its_last_batch_and_drops_a_partial_one() {
    let log = [batch(0, &["a", "b"]), batch(2, &["c"]), batch(3, &["d"])];
    let mut copy = PartitionCopy::new(after(&log[0]));
    assert_eq!(
        (copy.fetch_offset(), copy.is_confirmed()),
        (Offset(1), false)
    );
    let mut bytes = encode(&log);
    bytes.pop();
    assert_eq!(
        respond(&mut copy, bytes, 4, false),
        Step::Append(vec![log[1].clone()])
    );
    assert_eq!(
        (copy.fetch_offset(), copy.is_confirmed()),
        (Offset(3), true)
    );
}

#[test]
fn a_new_copy_begins_at_the_start_of_the_source_however_large() {
    let start = 5_000_000_000;
    let mut copy = PartitionCopy::new(EMPTY);
    assert_eq!(copy.on_out_of_range(Offset(start + 1)), Step::Continue);
    assert_eq!(copy.fetch_offset(), Offset(start + 1));
    // The source's log starts within this batch.
    let step = respond(
        &mut copy,
        encode(&[batch(start, &["a", "b"])]),
        start + 2,
        false,
    );
    let span = i64::from(i32::MAX);
    let expected = [
        (0, span, 0),
        (span, 2 * span, 0),
        (2 * span, start, 0),
        (start, start + 2, 2),
    ];
    assert_eq!(appended(step), expected);

    let mut empty = PartitionCopy::new(EMPTY);
    empty.on_out_of_range(Offset(9));
    assert_eq!(respond(&mut empty, Vec::new(), 10, false), Step::Continue);
    assert_eq!(
        appended(respond(&mut empty, Vec::new(), 9, false)),
        [(0, 9, 0)]
    );
}

#[test]
fn a_rewritten_source_stops_the_copy() {
    let last = batch(4, &["a", "b"]);
    for source in [batch(4, &["a", "x"]), batch(5, &["b", "c"])] {
        let mut copy = PartitionCopy::new(after(&last));
        let (is_skippable, cause) = stopped(respond(&mut copy, encode(&[source]), 7, false));
        assert!(!is_skippable && cause.contains("rewritten"), "{cause}");
    }
}

#[test]
fn a_hole_at_the_last_copied_batch_stops_the_copy_until_the_loss_is_accepted() {
    let (last, next) = (batch(4, &["a", "b"]), batch(6, &["c"]));
    let filled = Vec::from_iter(fillers(Offset(4), Offset(6)).chain([next.clone()]));
    for source in [encode(&filled), encode(&[next])] {
        let mut copy = PartitionCopy::new(after(&last));
        let (is_skippable, cause) = stopped(respond(&mut copy, source.clone(), 7, false));
        assert!(
            is_skippable && cause.contains("lost the record at offset 4"),
            "{cause}"
        );
        let mut copy = PartitionCopy::new(CopyStart {
            accepted_loss: Some(Vec::new()),
            ..after(&last)
        });
        assert_eq!(appended(respond(&mut copy, source, 7, false)), [(6, 7, 1)]);
    }
}

#[test]
fn a_low_high_watermark_is_a_truncation_only_if_the_log_is_short() {
    let mut copy = PartitionCopy::new(after(&batch(4, &["a"])));
    for _ in 0..2 {
        assert_eq!(respond(&mut copy, Vec::new(), 4, false), Step::Continue);
        assert_eq!(copy.fetch_offset(), Offset(5));
        // The probe's records are not appended, because the last batch is unconfirmed.
        assert_eq!(
            respond(&mut copy, encode(&[batch(5, &["b"])]), 6, false),
            Step::Continue
        );
        assert_eq!(copy.fetch_offset(), Offset(4));
    }
    respond(&mut copy, Vec::new(), 4, false);
    assert!(
        stopped(copy.on_out_of_range(Offset::ZERO))
            .1
            .contains("truncated below offset 5")
    );
}

#[test]
fn deleted_records_are_skipped_only_on_request_and_open_transactions_are_aborted() {
    let start = after(&batch(4, &["a"]));
    let mut copy = PartitionCopy::new(start.clone());
    assert_eq!(copy.on_out_of_range(Offset(5)), Step::Continue);
    assert!(copy.is_confirmed());
    let (is_skippable, cause) = stopped(copy.on_out_of_range(Offset(9)));
    assert!(is_skippable && cause.contains("offsets 5 to 8"), "{cause}");

    let accepted_loss = Some(vec![(ProducerId(1), ProducerEpoch(0))]);
    let mut copy = PartitionCopy::new(CopyStart {
        accepted_loss,
        ..start
    });
    copy.on_out_of_range(Offset(9));
    let step = respond(&mut copy, encode(&[batch(9, &["b"])]), 10, false);
    assert_eq!(appended(step), [(5, 6, 1), (6, 9, 0), (9, 10, 1)]);
    // The permission covers one loss.
    assert!(stopped(copy.on_out_of_range(Offset(20))).0);
}

#[test]
fn old_formats_are_skipped_only_on_request() {
    let old = [
        &2_i64.to_be_bytes()[..],
        &22_i32.to_be_bytes(),
        &[0, 0, 0, 0, 1],
        &[0; 17],
    ]
    .concat();
    let bytes = [old, encode(&[batch(3, &["a"])])].concat();
    let mut copy = PartitionCopy::new(EMPTY);
    let (is_skippable, cause) = stopped(respond(&mut copy, bytes.clone(), 4, false));
    assert!(
        is_skippable && cause.contains("offset 0 has message format"),
        "{cause}"
    );
    let mut copy = PartitionCopy::new(CopyStart {
        accepted_loss: Some(Vec::new()),
        ..EMPTY
    });
    assert_eq!(
        appended(respond(&mut copy, bytes, 4, false)),
        [(0, 3, 0), (3, 4, 1)]
    );
}

#[test]
fn compaction_stops_only_a_copy_that_may_have_missed_tombstones() {
    let start = CopyStart {
        is_compacted: true,
        ..after(&batch(0, &["a"]))
    };
    let compacted = encode(&[batch(5, &["b"]), batch(8, &["c"])]);
    let step = respond(
        &mut PartitionCopy::new(start.clone()),
        compacted.clone(),
        9,
        false,
    );
    assert_eq!(appended(step), [(1, 5, 0), (5, 6, 1), (8, 9, 1)]);
    let step = respond(&mut PartitionCopy::new(start.clone()), compacted, 9, true);
    assert!(matches!(step, Step::Stop(_, Some(Remedy::CopyAgain))));
    assert!(stopped(step).1.contains("delete.retention.ms"));
    let step = respond(
        &mut PartitionCopy::new(start),
        encode(&[batch(1, &["b"])]),
        2,
        true,
    );
    assert_eq!(appended(step), [(1, 2, 1)]);
}

#[test]
fn a_corrupt_batch_is_never_appended() {
    let mut bytes = encode(&[batch(0, &["a"]), batch(1, &["b"])]);
    *bytes.last_mut().unwrap() ^= 1;
    let mut copy = PartitionCopy::new(EMPTY);
    assert_eq!(
        appended(respond(&mut copy, bytes.clone(), 2, false)),
        [(0, 1, 1)]
    );
    let second = bytes.split_off(bytes.len() / 2);
    assert!(
        stopped(respond(&mut copy, second, 2, false))
            .1
            .contains("offset 1 is invalid")
    );
}

#[test]
fn an_empty_copy_skips_only_up_to_the_accepted_offset() {
    for (skips_until, expected) in [(None, Some(60)), (Some(59), Some(60)), (Some(60), None)] {
        let start = CopyStart {
            may_begin_late: false,
            accepted_loss: skips_until.map(|_| Vec::new()),
            skips_until: skips_until.map(Offset),
            ..EMPTY
        };
        let remedy = match PartitionCopy::new(start).on_out_of_range(Offset(60)) {
            Step::Stop(_, remedy) => remedy,
            _ => None,
        };
        assert_eq!(
            remedy,
            expected.map(|offset| Remedy::SkipTo(Offset(offset)))
        );
    }
}
