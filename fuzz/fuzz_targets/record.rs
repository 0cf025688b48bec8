//! Parses arbitrary records in a batch with a valid checksum, as a malicious producer could send.
//!
//! Borrowed records must not allocate. A shared record allocates a header list, in which two input
//! bytes can become one entry, so its bound is the maximum header count.

#![no_main]

use libfuzzer_sys::fuzz_target;
use trimaran_fuzz::memory::within;
use trimaran_fuzz::with_good_checksum;
use trimaran_records::{RecordBatch, RecordHeader, RecordRules, validate_batch};
use trimaran_types::Timestamp;
use trimaran_types::limits::STORED_HEADERS_MAX;

const ERROR_BYTES: usize = 1024;
const HEADERS_BYTES: usize = STORED_HEADERS_MAX * size_of::<RecordHeader>();

fuzz_target!(|data: &[u8]| {
    let Some(bytes) = with_good_checksum(data) else {
        return;
    };
    let Ok(batch) = RecordBatch::parse(bytes) else {
        return;
    };
    within(data.len(), ERROR_BYTES, || {
        if let Ok(views) = batch.record_views() {
            for view in views.map_while(Result::ok) {
                view.headers.for_each(drop);
            }
        }
        0
    });
    within(data.len(), ERROR_BYTES + HEADERS_BYTES, || {
        if let Ok(records) = batch.records() {
            for record in records.map_while(Result::ok) {
                assert!(
                    record.headers.len() <= data.len() / 2,
                    "more than there are"
                );
            }
        }
        0
    });
    // P-VALID: the readers can read whatever validation accepts.
    if let Ok(batch) = validate_batch(batch, &RecordRules::PERMISSIVE, Timestamp(0))
        && let Ok(mut views) = batch.record_views()
    {
        let max_timestamp = batch.header().max_timestamp;
        assert!(views.all(|view| view.is_ok_and(|view| view.timestamp <= max_timestamp)));
    }
});
