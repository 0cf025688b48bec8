//! Measures and bounds the memory used by decoding.
//!
//! The bound is eight times the input size. Each target may add a fixed overhead and the size of
//! the requested output. Every Rust allocation is counted, including both the old and new buffer of
//! a reallocation. Allocations by the zstd C library are not counted. `decompress` uses
//! one fixed-size zstd context, which a unit test checks.

use peak_alloc::PeakAlloc;

#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

/// Maximum bytes of memory per byte of input.
const RATIO_MAX: usize = 8;

/// Runs `operation` and checks that its peak memory is at most eight times `input_bytes`, plus
/// `fixed_bytes`, plus the output size that `operation` returns.
///
/// # Panics
/// Panics if the bound is exceeded.
pub fn assert_peak_memory(
    input_bytes: usize,
    fixed_bytes: usize,
    operation: impl FnOnce() -> usize,
) {
    let before = MEMORY.current_usage();
    MEMORY.reset_peak_usage();
    let output_bytes = operation();
    let peak_bytes = MEMORY.peak_usage().saturating_sub(before);
    let bytes_max = input_bytes * RATIO_MAX + fixed_bytes + output_bytes;
    assert!(
        peak_bytes <= bytes_max,
        "peak memory was {peak_bytes} bytes for {input_bytes} bytes of input and {output_bytes} of \
         output; the limit is {bytes_max}"
    );
}

/// Returns the result of `operation`, whose memory must be within the bound of
/// [`assert_peak_memory`]. The result counts towards that bound.
///
/// # Panics
/// Panics if the bound is exceeded.
pub fn with_peak_memory<T>(
    input_bytes: usize,
    fixed_bytes: usize,
    operation: impl FnOnce() -> T,
) -> T {
    let mut result = None;
    assert_peak_memory(input_bytes, fixed_bytes, || {
        result = Some(operation());
        0
    });
    result.expect("the operation has run")
}
