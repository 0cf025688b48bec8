//! Crash and disk fault tests, which check that synced data survives every simulated failure.
//!
//! `TRIMARAN_LONG=1` runs many more seeds and lifts the limits on the cases tried per seed.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

#[path = "../shared/batches.rs"]
mod batches;
mod bit_flips;
mod blocked_calls;
mod every_crash;
mod expectations;
mod failing_calls;
mod failing_maintenance;
mod flushed_end;
mod full_disk;
mod journal;
mod maintenance;
mod offline_verification;
mod producers;
mod real_faults;
mod rolled_back_append;
mod sealed_during_checkpoint;
mod sweep;
mod workload;

use trimaran_sim_disk::is_long;

/// Returns `many` seeds in a long run and `few` otherwise.
fn seeds(few: u64, many: u64) -> std::ops::Range<u64> {
    0..if is_long() { many } else { few }
}
