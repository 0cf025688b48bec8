//! Measures and bounds the memory used by decoding.
//!
//! The bound is eight times the input size. Each target may add a fixed overhead and the size of
//! the requested output. Every Rust allocation is counted, including both the old and new buffer of
//! a reallocation. Allocations by the zstd C library are not counted. It uses one fixed-size
//! context, which a unit test checks.

use peak_alloc::PeakAlloc;

#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

/// Maximum bytes of memory per byte of input.
const RATIO_MAX: usize = 8;

/// Runs `work` and checks that its peak memory is at most eight times `input_bytes`, plus
/// `fixed_bytes`, plus the output size that `work` returns.
///
/// # Panics
/// Panics if the bound is exceeded.
pub fn within(input_bytes: usize, fixed_bytes: usize, work: impl FnOnce() -> usize) {
    let before = MEMORY.current_usage();
    MEMORY.reset_peak_usage();
    let made_bytes = work();
    let held = MEMORY.peak_usage().saturating_sub(before);
    let bytes_max = input_bytes * RATIO_MAX + fixed_bytes + made_bytes;
    assert!(
        held <= bytes_max,
        "peak memory was {held} bytes for {input_bytes} bytes of input and {made_bytes} of \
         output; the limit is {bytes_max}"
    );
}
