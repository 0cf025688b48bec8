//! Fuzzes the two files of a flush journal with arbitrary bytes and with generated groups that may
//! be invalid or corrupted. Recovery must replay exactly the valid groups, and the journal must
//! remain usable.

#![no_main]

use libfuzzer_sys::fuzz_target;
use trimaran_fuzz::FuzzInput;
use trimaran_fuzz::directory::{DIRECTORY_BYTES, Directory};
use trimaran_fuzz::journal::{
    ExpectedRecovery, HALVES, corrupt_halves, expected_recovery, generate_halves, repair_checksums,
};
use trimaran_fuzz::memory::assert_peak_memory;

fn generate_files(choice: u8, input: &mut FuzzInput<'_>, directory: &Directory) -> [Vec<u8>; 2] {
    let mut halves = if choice & 6 == 6 {
        let bytes = input.bytes(usize::MAX);
        let (first, second) = bytes.split_at(bytes.len() / 2);
        [first.to_vec(), second.to_vec()]
    } else {
        let lengths = directory.segments();
        let lengths: Vec<(i64, usize)> = lengths
            .iter()
            .filter_map(|(path, content)| {
                let base = path.file_stem()?.to_str()?.parse().ok()?;
                Some((base, content.len()))
            })
            .collect();
        let mut halves = generate_halves(input, &lengths);
        if choice & 6 == 4 {
            corrupt_halves(input, &mut halves);
        }
        halves
    };
    if choice & 8 == 8 {
        halves.iter_mut().for_each(|half| repair_checksums(half));
    }
    halves
}

fuzz_target!(|data: &[u8]| {
    let mut input = FuzzInput::new(data);
    let choice = input.byte();
    let cleanly = choice & 0x11 == 0x11;
    let mut directory = Directory::after_shutdown(cleanly);
    let halves = generate_files(choice, &mut input, &directory);
    let missing_half = match choice >> 4 {
        number @ 0..2 => Some(usize::from(number)),
        _ => None,
    };
    let present_halves =
        [0, 1].map(|half| (missing_half != Some(half)).then_some(&halves[half][..]));
    for (name, half) in HALVES.iter().zip(present_halves) {
        if let Some(half) = half {
            directory.put(name, half.to_vec());
        }
    }
    let segments = directory.segments();
    let expected = if cleanly {
        ExpectedRecovery {
            files: segments,
            flushed: None,
        }
    } else {
        expected_recovery(present_halves, &segments)
    };
    directory.check_read_through_journal(&expected);
    let copy = directory.clone();
    let journal_bytes: usize = present_halves.iter().flatten().map(|half| half.len()).sum();
    assert_peak_memory(journal_bytes, DIRECTORY_BYTES, || {
        directory.check_recovery(&expected)
    });
    copy.check_append_survives_power_cut();
});
