//! Checks P-VALID: the record readers can read every batch that produce validation accepts.

use trimaran_records::{DecompressLimits, RecordBatch, decompress};

/// Reads a batch that validation accepted, with both the borrowing and the owning reader.
///
/// # Panics
/// Panics if the batch is unreadable or its records disagree with its header.
pub fn assert_readable(batch: &RecordBatch) {
    let batch = RecordBatch::parse(batch.bytes().clone()).expect("a validated batch parses");
    let header = batch.header();
    let plain = decompress(&batch, &DecompressLimits::default());
    let plain = plain.expect("a validated batch decompresses");
    let mut next_offset = header.base_offset;
    for view in plain.views() {
        let view = view.expect("a validated record is readable");
        assert_eq!(view.offset, next_offset);
        assert!(view.timestamp <= header.max_timestamp);
        next_offset = next_offset.next();
    }
    assert_eq!(next_offset, header.next_offset());
    for record in plain.records() {
        record.expect("a validated record is readable");
    }
}
