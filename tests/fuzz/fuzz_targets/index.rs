//! Replaces an index or producer snapshot of a valid log with arbitrary bytes. The records must
//! still be read correctly.

#![no_main]

use libfuzzer_sys::fuzz_target;
use trimaran_fuzz::directory::{DIRECTORY_BYTES, Directory};
use trimaran_fuzz::memory::assert_peak_memory;
use trimaran_fuzz::verify::Guarantee;

/// As in Kafka, content without a checksum is trusted after a clean shutdown.
const SUFFIXES: [(&str, Guarantee); 4] = [
    (".index", Guarantee::Transactions),
    (".timeindex", Guarantee::Transactions),
    (".txnindex", Guarantee::Records),
    (".snapshot", Guarantee::Records),
];

fuzz_target!(|data: &[u8]| {
    let Some((choice, data)) = data.split_first() else {
        return;
    };
    let mut directory = Directory::after_shutdown(choice & 1 == 1);
    let (suffix, guarantee) = SUFFIXES[usize::from(choice >> 1 & 3)];
    let mut content = data.to_vec();
    if suffix == ".snapshot" && choice & 8 == 8 && content.len() > 6 {
        // Make the version and checksum valid.
        let crc = crc32c::crc32c(&content[6..]);
        content[..2].copy_from_slice(&[0, 1]);
        content[2..6].copy_from_slice(&crc.to_be_bytes());
    }
    // The file can belong to any segment. The latest snapshot is at the log end offset.
    let segments = directory.log_files(".log");
    let mut paths: Vec<String> = segments
        .iter()
        .map(|path| path.replace(".log", suffix))
        .collect();
    paths.extend(directory.log_files(suffix));
    let path = &paths[usize::from(choice >> 4) % paths.len()];
    directory.put(path, content);
    assert_peak_memory(data.len(), DIRECTORY_BYTES, || {
        directory.verify_log(guarantee)
    });
});
