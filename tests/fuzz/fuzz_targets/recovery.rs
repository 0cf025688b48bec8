//! Recovers a log whose segments have bytes replaced, removed or inserted at arbitrary positions.

#![no_main]

use libfuzzer_sys::fuzz_target;
use trimaran_fuzz::directory::{DIRECTORY_BYTES, Directory};
use trimaran_fuzz::memory::assert_peak_memory;
use trimaran_fuzz::verify::Guarantee;

fuzz_target!(|data: &[u8]| {
    let Some((choice, data)) = data.split_first() else {
        return;
    };
    let mut directory = Directory::after_shutdown(choice & 1 == 1);
    let files = directory.log_files(".log");
    let (changes, rest) = data.as_chunks::<5>();
    for [file_index, high, low, kind, byte] in changes {
        let path = &files[usize::from(*file_index) % files.len()];
        let content = directory.file(path).expect("the segment exists");
        let position = usize::from(u16::from_be_bytes([*high, *low])) % (content.len() + 1);
        match kind % 4 {
            0 if position < content.len() => content[position] = *byte,
            1 => content.truncate(position),
            2 => {
                let end = (position + usize::from(*byte)).min(content.len());
                content.drain(position..end);
            }
            _ => drop(content.splice(position..position, rest.iter().copied())),
        }
    }
    assert_peak_memory(directory.bytes(), DIRECTORY_BYTES, || {
        directory.verify_log(Guarantee::NoCorruptRecords)
    });
});
