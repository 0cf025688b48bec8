//! Parses arbitrary records in a batch with a valid checksum, as a malicious producer could send.
//!
//! Borrowed records must not allocate. An owned record allocates a header list, in which two input
//! bytes can become one entry, so its bound is the maximum header count.

#![no_main]

use libfuzzer_sys::fuzz_target;
use trimaran_fuzz::memory::assert_peak_memory;
use trimaran_fuzz::validation::assert_readable;
use trimaran_fuzz::with_valid_checksum;
use trimaran_records::{RecordBatch, RecordHeader, RecordRules, validate_batch};
use trimaran_types::Timestamp;
use trimaran_types::limits::STORED_HEADERS_MAX;

const ERROR_BYTES: usize = 1024;
const HEADERS_BYTES: usize = STORED_HEADERS_MAX * size_of::<RecordHeader>();

fuzz_target!(|data: &[u8]| {
    let Some(bytes) = with_valid_checksum(data) else {
        return;
    };
    let Ok(batch) = RecordBatch::parse(bytes) else {
        return;
    };
    assert_peak_memory(data.len(), ERROR_BYTES, || {
        if let Ok(views) = batch.record_views() {
            for view in views.map_while(Result::ok) {
                view.headers.for_each(drop);
            }
        }
        0
    });
    assert_peak_memory(data.len(), ERROR_BYTES + HEADERS_BYTES, || {
        if let Ok(records) = batch.records() {
            for record in records.map_while(Result::ok) {
                assert!(
                    record.headers.len() <= data.len() / 2,
                    "the record has more headers than the input can encode"
                );
            }
        }
        0
    });
    if let Ok(batch) = validate_batch(batch, &RecordRules::PERMISSIVE, Timestamp(0)) {
        assert_readable(&batch);
    }
});
