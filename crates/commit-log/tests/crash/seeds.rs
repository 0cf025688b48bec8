//! Selects the seeds of a test, and reports the progress of a long run.

use std::io::Write;
use std::ops::RangeInclusive;
use std::time::Instant;

const SELECTION: &str = "TRIMARAN_CRASH_SEEDS";

/// Returns `many` seeds in a long run and `few` otherwise, unless `TRIMARAN_CRASH_SEEDS` selects
/// others. A long run prints each seed as it begins, so that an interrupted run can be resumed.
pub(crate) fn seeds(few: u64, many: u64) -> impl Iterator<Item = u64> {
    let seeds = match std::env::var(SELECTION) {
        Ok(text) => parse(&text)
            .unwrap_or_else(|| panic!("{SELECTION} must be like 7 or 7-23, but is {text:?}")),
        Err(_) if crate::is_long() => 0..=many - 1,
        Err(_) => 0..=few - 1,
    };
    let test = std::thread::current().name().unwrap_or_default().to_owned();
    let (last, started) = (*seeds.end(), Instant::now());
    seeds.inspect(move |seed| {
        if crate::is_long() {
            let seconds = started.elapsed().as_secs();
            let line = format!("{test}: seeds {seed}-{last} remain after {seconds} s\n");
            // The test harness would capture `eprintln!` until the test ends.
            std::io::stderr().write_all(line.as_bytes()).unwrap();
        }
    })
}

fn parse(text: &str) -> Option<RangeInclusive<u64>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let seeds = first.parse().ok()?..=last.parse().ok()?;
    (!seeds.is_empty()).then_some(seeds)
}

#[test]
fn selection_is_one_seed_or_a_range_that_is_not_empty() {
    assert_eq!(parse("7"), Some(7..=7));
    assert_eq!(parse("7-23"), Some(7..=23));
    for invalid in ["", "23-7", "7-", "-7", "7..23"] {
        assert_eq!(parse(invalid), None, "{invalid}");
    }
}
