//! Parses arbitrary bytes as record batches from a socket or file. Parsing must allocate nothing
//! but an error message. The bytes also go through produce validation, and every batch that it
//! accepts must be readable.

#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use trimaran_fuzz::memory::assert_peak_memory;
use trimaran_fuzz::validation::assert_readable;
use trimaran_fuzz::with_valid_checksum;
use trimaran_records::{ProducedBatch, RecordBatch, RecordRules, split};
use trimaran_types::Timestamp;

const ERROR_BYTES: usize = 1024;

fuzz_target!(|data: &[u8]| {
    let bytes = Bytes::copy_from_slice(data);
    assert_peak_memory(data.len(), ERROR_BYTES, || {
        for batch in split(bytes.clone()) {
            let Ok(batch) = batch else {
                break;
            };
            if let Ok(records) = batch.record_views() {
                records.take_while(Result::is_ok).for_each(drop);
            }
        }
        let _ = RecordBatch::parse(bytes.clone());
        let _ = RecordBatch::verify_first(&bytes);
        0
    });
    // Random input rarely has a valid checksum, so a repaired copy is validated too.
    for bytes in [Some(bytes), with_valid_checksum(data)]
        .into_iter()
        .flatten()
    {
        if let Ok(produced) = ProducedBatch::new(bytes)
            && let Ok(batch) = produced.validate(&RecordRules::PERMISSIVE, Timestamp(0))
        {
            assert_readable(&batch);
        }
    }
});
