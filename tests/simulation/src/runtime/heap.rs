//! The simulator's allocator, which counts the bytes in use.

#![expect(unsafe_code, reason = "an allocator is an unsafe trait")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

/// Lets glibc cache more freed blocks and keep freed pages, because a simulation allocates the same
/// sizes again and again. mimalloc does not fit, because it chooses random addresses.
pub(crate) const GLIBC_TUNABLES: &str = "glibc.malloc.tcache_count=1024:\
     glibc.malloc.trim_threshold=268435456:glibc.malloc.mmap_threshold=33554432:\
     glibc.malloc.arena_max=1:glibc.malloc.top_pad=16777216";

thread_local! {
    static USED_BYTES: Cell<i64> = const { Cell::new(0) };
}

/// Returns the bytes that this thread has allocated and not freed.
pub(crate) fn used_bytes() -> i64 {
    USED_BYTES.get()
}

fn count(freed: usize, allocated: usize) {
    USED_BYTES.set(USED_BYTES.get() - freed as i64 + allocated as i64);
}

struct CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

// SAFETY: Every method passes its arguments to `System`, and returns that result.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(0, layout.size());
        // SAFETY: The caller upholds the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(0, layout.size());
        // SAFETY: The caller upholds the same contract.
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        count(layout.size(), 0);
        // SAFETY: The caller upholds the same contract.
        unsafe { System.dealloc(block, layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        count(layout.size(), new_size);
        // SAFETY: The caller upholds the same contract.
        unsafe { System.realloc(block, layout, new_size) }
    }
}
