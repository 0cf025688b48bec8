//! Selects the seeds of a test, and reports the progress of a long run.

use std::io::Write;
use std::ops::RangeInclusive;
use std::sync::Mutex;
use std::thread;
use std::time::Instant;

const SELECTION: &str = "TRIMARAN_CRASH_SEEDS";

/// The seeds of one test. A long run prints each seed that passes, so that it can be resumed.
pub(crate) struct Seeds {
    test: String,
    range: RangeInclusive<u64>,
}

/// Returns `many` seeds in a long run and `few` otherwise, unless `TRIMARAN_CRASH_SEEDS` selects
/// others.
pub(crate) fn seeds(few: u64, many: u64) -> Seeds {
    let range = match std::env::var(SELECTION) {
        Ok(text) => parse(&text)
            .unwrap_or_else(|| panic!("{SELECTION} must be like 7 or 7-23, but is {text:?}")),
        Err(_) if crate::is_long() => 0..=many - 1,
        Err(_) => 0..=few - 1,
    };
    let test = thread::current().name().unwrap_or_default().to_owned();
    Seeds { test, range }
}

impl Seeds {
    pub(crate) fn run(self, mut check: impl FnMut(u64)) {
        for seed in self.range.clone() {
            self.run_one(seed, &mut check);
        }
    }

    /// Checks the seeds on one thread for each core.
    pub(crate) fn run_in_parallel(self, check: impl Fn(u64) + Sync) {
        let remaining = Mutex::new(self.range.clone());
        let next = || remaining.lock().unwrap().next();
        thread::scope(|scope| {
            for _ in 0..thread::available_parallelism().unwrap().get() {
                scope.spawn(|| {
                    while let Some(seed) = next() {
                        self.run_one(seed, &check);
                    }
                });
            }
        });
    }

    fn run_one(&self, seed: u64, check: impl FnOnce(u64)) {
        let started = Instant::now();
        check(seed);
        if crate::is_long() {
            let (test, first, last) = (&self.test, self.range.start(), self.range.end());
            let elapsed = started.elapsed();
            let line = format!("{test}: seed {seed} of {first}-{last} passed in {elapsed:.0?}\n");
            // The test harness would capture `eprintln!` until the test ends.
            std::io::stderr().write_all(line.as_bytes()).unwrap();
        }
    }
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
