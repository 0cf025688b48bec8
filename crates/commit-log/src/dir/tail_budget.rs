//! [`TailBudget`] limits the total memory of all tail caches in a process.

use std::sync::Weak;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use parking_lot::Mutex;

/// A log that caches its most recent batches in memory.
pub(crate) trait HasTail: std::fmt::Debug + Send + Sync {
    /// Returns the time of the last append, as given by [`TailBudget::tick`].
    fn last_append(&self) -> u64;

    /// Clears the tail cache.
    fn drop_tail(&self);
}

/// Limits the memory of tail caches. When the limit is exceeded, the least recently appended logs
/// lose their caches until an eighth of the budget is free.
#[derive(Debug)]
pub struct TailBudget {
    bytes_max: usize,
    used: AtomicUsize,
    clock: AtomicU64,
    evictions: AtomicU64,
    logs: Mutex<Vec<Weak<dyn HasTail>>>,
}

impl TailBudget {
    /// Creates a budget of `bytes_max` bytes, shared by all logs.
    pub const fn new(bytes_max: usize) -> Self {
        Self {
            bytes_max,
            used: AtomicUsize::new(0),
            clock: AtomicU64::new(0),
            evictions: AtomicU64::new(0),
            logs: Mutex::new(Vec::new()),
        }
    }

    /// Returns the total size of all tail caches.
    pub fn used_bytes(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    /// Returns how often the limit has caused an eviction.
    pub fn evictions(&self) -> u64 {
        self.evictions.load(Ordering::Relaxed)
    }

    /// Registers a log whose tail cache may be evicted.
    pub(crate) fn register(&self, log: Weak<dyn HasTail>) {
        let mut logs = self.logs.lock();
        // Prune only when the vector would grow, so that opening many logs does not take quadratic
        // time.
        if logs.len() == logs.capacity() {
            logs.retain(|weak| weak.strong_count() > 0);
        }
        logs.push(log);
    }

    /// Advances the budget's logical clock and returns its previous value.
    pub(crate) fn tick(&self) -> u64 {
        self.clock.fetch_add(1, Ordering::Relaxed)
    }

    /// Accounts for a tail that held `before` bytes and now holds `after`.
    pub(crate) fn record_resize(&self, before: usize, after: usize) {
        if after >= before {
            self.used.fetch_add(after - before, Ordering::Relaxed);
        } else {
            self.used.fetch_sub(before - after, Ordering::Relaxed);
        }
    }

    /// Evicts tail caches if the limit is exceeded. Must not be called while holding a log's lock.
    pub(crate) fn enforce(&self) {
        if self.used_bytes() <= self.bytes_max {
            return;
        }
        let Some(mut logs) = self.logs.try_lock() else {
            return; // Another thread is already evicting.
        };
        self.evictions.fetch_add(1, Ordering::Relaxed);
        let mut live = Vec::with_capacity(logs.len());
        logs.retain(|weak| {
            weak.upgrade().is_some_and(|log| {
                live.push(log);
                true
            })
        });
        // Other threads keep appending, and a sort may panic if a key changes. Read each key once.
        live.sort_by_cached_key(|log| log.last_append());
        let target_bytes = self.bytes_max - self.bytes_max / 8;
        for log in live {
            if self.used_bytes() <= target_bytes {
                break;
            }
            log.drop_tail();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    /// A log with one cached byte, which another thread seems to append to after each look at it.
    #[derive(Debug)]
    struct BusyLog {
        budget: Arc<TailBudget>,
        last_append: AtomicU64,
        bytes: AtomicUsize,
    }

    impl HasTail for BusyLog {
        fn last_append(&self) -> u64 {
            self.last_append
                .swap(LOGS + self.budget.tick(), Ordering::Relaxed)
        }

        fn drop_tail(&self) {
            self.budget
                .record_resize(self.bytes.swap(0, Ordering::Relaxed), 0);
        }
    }

    const LOGS: u64 = 1_000;

    #[test]
    fn appends_during_an_eviction_do_not_change_its_order() {
        let budget = Arc::new(TailBudget::new(800));
        let mut logs = Vec::new();
        for number in 0..LOGS {
            let appended_at = number * 617 % LOGS;
            let log = Arc::new(BusyLog {
                budget: Arc::clone(&budget),
                last_append: AtomicU64::new(appended_at),
                bytes: AtomicUsize::new(1),
            });
            budget.register(Arc::<BusyLog>::downgrade(&log));
            budget.record_resize(0, 1);
            logs.push((appended_at, log));
        }
        budget.enforce();
        for (appended_at, log) in logs {
            let is_evicted = log.bytes.load(Ordering::Relaxed) == 0;
            assert_eq!(is_evicted, appended_at < 300, "{appended_at}");
        }
    }

    #[derive(Debug)]
    struct SharedLog {
        budget: Arc<TailBudget>,
        last_append: AtomicU64,
        bytes: Mutex<usize>,
    }

    impl HasTail for SharedLog {
        fn last_append(&self) -> u64 {
            self.last_append.load(Ordering::Relaxed)
        }

        fn drop_tail(&self) {
            let mut bytes = self.bytes.lock();
            self.budget.record_resize(std::mem::take(&mut *bytes), 0);
        }
    }

    #[test]
    fn concurrent_appends_and_evictions_keep_the_total_exact() {
        let budget = &Arc::new(TailBudget::new(800));
        let new_log = |_| {
            let log = Arc::new(SharedLog {
                budget: Arc::clone(budget),
                last_append: AtomicU64::new(0),
                bytes: Mutex::new(0),
            });
            budget.register(Arc::<SharedLog>::downgrade(&log));
            log
        };
        let logs = &Vec::from_iter((0..LOGS).map(new_log));
        std::thread::scope(|scope| {
            for thread in 0..8 {
                scope.spawn(move || {
                    for round in 0..20_000 {
                        let log = &logs[(thread + round * 617) % logs.len()];
                        log.last_append.store(budget.tick(), Ordering::Relaxed);
                        let mut bytes = log.bytes.lock();
                        budget.record_resize(*bytes, *bytes + 1);
                        *bytes += 1;
                        drop(bytes);
                        budget.enforce();
                    }
                });
            }
        });
        budget.enforce();
        let cached: usize = logs.iter().map(|log| *log.bytes.lock()).sum();
        assert_eq!(budget.used_bytes(), cached);
        assert!(cached <= 800);
    }
}
