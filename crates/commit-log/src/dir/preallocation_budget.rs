//! [`PreallocationBudget`] enforces [`PreallocationLimits`] on the logs of a directory.
//!
//! Preallocated space consists of zeros written after a log's data. Appends then overwrite existing
//! blocks, so syncing them changes no file metadata (see `log/write/preallocated.rs`).

use std::sync::atomic::{AtomicU64, Ordering};

/// The default limit for a directory: enough for 4,096 busy logs with the smallest chunk each.
const BYTES_MAX_DEFAULT: u64 = 256 * 1024 * 1024;

/// Controls when logs preallocate space, and how much.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PreallocationLimits {
    /// The total for all logs of a directory, in bytes. A log that gets no preallocated space extends its
    /// file with each write.
    pub bytes_max: u64,
    /// The smallest chunk, in bytes. The last chunk of a segment may be smaller.
    pub chunk_bytes_min: u64,
    /// The largest chunk, in bytes.
    pub chunk_bytes_max: u64,
    /// The number of consecutive small flushes after which a log starts to preallocate.
    pub flushes_min: u32,
}

impl Default for PreallocationLimits {
    fn default() -> Self {
        Self {
            bytes_max: BYTES_MAX_DEFAULT,
            chunk_bytes_min: 64 * 1024,
            chunk_bytes_max: 1024 * 1024,
            flushes_min: 8,
        }
    }
}

/// Bounds the preallocated space of the logs of one directory.
#[derive(Debug)]
pub struct PreallocationBudget {
    limits: PreallocationLimits,
    used: AtomicU64,
}

impl PreallocationBudget {
    /// Creates an unused budget.
    pub const fn new(limits: PreallocationLimits) -> Self {
        Self {
            limits,
            used: AtomicU64::new(0),
        }
    }

    /// Returns the limits.
    pub const fn limits(&self) -> &PreallocationLimits {
        &self.limits
    }

    /// Returns the number of bytes currently preallocated.
    pub fn used_bytes(&self) -> u64 {
        self.used.load(Ordering::Relaxed)
    }

    /// Acquires `bytes` from the budget and returns whether they were available.
    pub(crate) fn try_acquire(&self, bytes: u64) -> bool {
        let add_within_limit = |used: u64| {
            let after = used.checked_add(bytes)?;
            (after <= self.limits.bytes_max).then_some(after)
        };
        self.used
            .try_update(Ordering::Relaxed, Ordering::Relaxed, add_within_limit)
            .is_ok()
    }

    pub(crate) fn release(&self, bytes: u64) {
        self.used.fetch_sub(bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn concurrent_logs_never_exceed_the_limit() {
        let budget = &PreallocationBudget::new(PreallocationLimits {
            bytes_max: 10,
            ..PreallocationLimits::default()
        });
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(move || {
                    for _ in 0..50_000 {
                        if budget.try_acquire(6) {
                            assert_eq!(budget.used_bytes(), 6);
                            budget.release(6);
                        }
                    }
                });
            }
        });
        assert_eq!(budget.used_bytes(), 0);
    }
}
