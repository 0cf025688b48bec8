//! Crash and disk fault tests, which check that synced data survives every simulated failure.
//!
//! `TRIMARAN_LONG=1` runs many more seeds and lifts the limits on the cases tried per seed.
//! `TRIMARAN_CRASH_SEEDS` selects other seeds.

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
mod recovery_cache;
mod rolled_back_append;
mod sealed_during_checkpoint;
mod seeds;
mod sweep;
mod workload;

use trimaran_sim_disk::is_long;

use seeds::seeds;

/// With the system allocator, allocation takes a fifth of these tests' time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
