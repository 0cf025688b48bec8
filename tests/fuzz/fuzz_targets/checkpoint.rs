//! Replaces one checkpoint or metadata file with arbitrary bytes. The log must either open or
//! report an error, and must never return data that was not written.
//!
//! Partition lists are held in two sorted maps to detect changes, so each line costs some memory
//! regardless of its length.

#![no_main]

use libfuzzer_sys::fuzz_target;
use trimaran_fuzz::directory::{DIRECTORY_BYTES, Directory};
use trimaran_fuzz::memory::assert_peak_memory;
use trimaran_fuzz::verify::Guarantee;

const FILES: [&str; 13] = [
    "meta.properties",
    "logs/.kafka_cleanshutdown",
    "logs/flushed-ends",
    "logs/log-start-offset-checkpoint",
    "logs/recovery-point-offset-checkpoint",
    "logs/replication-offset-checkpoint",
    "logs/cleaner-offset-checkpoint",
    "logs/flush-journal-distrust",
    "logs/reserved-space",
    "logs/t-0/leader-epoch-checkpoint",
    "logs/t-0/partition.metadata",
    "logs/t-0/gaps-allowed",
    "logs/t-0/00000000000000000000.log.deleted",
];

/// Maximum memory per line of a partition list.
const LINE_BYTES: usize = 256;

fuzz_target!(|data: &[u8]| {
    let Some((choice, data)) = data.split_first() else {
        return;
    };
    let mut directory = Directory::after_shutdown(choice & 1 == 1);
    let path = FILES[usize::from(choice >> 1) % FILES.len()];
    directory.put(path, data.to_vec());
    let is_list = path.ends_with("-offset-checkpoint") || path.ends_with("-distrust");
    let lines = data.iter().filter(|byte| **byte == b'\n').count() + 1;
    let lines_bytes = if is_list { lines * LINE_BYTES } else { 0 };
    assert_peak_memory(data.len(), DIRECTORY_BYTES + lines_bytes, || {
        directory.verify_log(Guarantee::NoCorruptRecords)
    });
});
