//! [`Reservation`]: limits the number of node processes that concurrent tests run.

use std::collections::{HashMap, VecDeque};
use std::num::NonZero;
use std::sync::LazyLock;
use std::thread::{self, ThreadId};

use parking_lot::{Condvar, Mutex};

/// The variable that overrides the limit. With the value 1, one test runs at a time.
const LIMIT_VARIABLE: &str = "TRIMARAN_TEST_PROCESSES";

const PROCESSES_PER_CORE: u32 = 8;

static BUDGET: LazyLock<Mutex<Budget>> = LazyLock::new(|| Mutex::new(Budget::new(limit())));
static CHANGED: Condvar = Condvar::new();

fn limit() -> u32 {
    if let Ok(text) = std::env::var(LIMIT_VARIABLE) {
        let limit = text.parse();
        return limit.unwrap_or_else(|_| panic!("{LIMIT_VARIABLE}={text} is not a number"));
    }
    let cores = thread::available_parallelism().map_or(1, NonZero::get);
    u32::try_from(cores).map_or(u32::MAX, |cores| cores * PROCESSES_PER_CORE)
}

/// The processes of each running test, and the tests that wait. A test is identified by its thread.
struct Budget {
    limit: u32,
    running: HashMap<ThreadId, u32>,
    waiting: VecDeque<ThreadId>,
}

impl Budget {
    fn new(limit: u32) -> Self {
        Self {
            limit,
            running: HashMap::new(),
            waiting: VecDeque::new(),
        }
    }

    /// Grants `processes` to `test`, or queues it. A running test never waits for more, because two
    /// such tests would wait for each other. A test that exceeds the limit runs alone.
    fn try_acquire(&mut self, test: ThreadId, processes: u32) -> bool {
        if !self.running.contains_key(&test) {
            if !self.waiting.contains(&test) {
                self.waiting.push_back(test);
            }
            let used: u32 = self.running.values().sum();
            let fits = used == 0 || used + processes <= self.limit;
            if !fits || self.waiting.front() != Some(&test) {
                return false;
            }
            self.waiting.pop_front();
        }
        *self.running.entry(test).or_default() += processes;
        true
    }

    fn release(&mut self, test: ThreadId, processes: u32) {
        self.running.entry(test).and_modify(|it| *it -= processes);
        self.running.retain(|_, processes| *processes > 0);
    }
}

/// The permission to run a number of processes, which ends when it is dropped.
#[derive(Debug)]
pub struct Reservation {
    test: ThreadId,
    processes: u32,
}

impl Reservation {
    /// Blocks until the calling test may start `processes` more processes.
    pub fn acquire(processes: u32) -> Self {
        let test = thread::current().id();
        let mut budget = BUDGET.lock();
        while !budget.try_acquire(test, processes) {
            CHANGED.wait(&mut budget);
        }
        CHANGED.notify_all();
        Self { test, processes }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        BUDGET.lock().release(self.test, self.processes);
        CHANGED.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn three_tests() -> [ThreadId; 3] {
        std::array::from_fn(|_| thread::spawn(|| ()).thread().id())
    }

    #[test]
    fn small_test_does_not_overtake_a_waiting_one() {
        let [first, large, small] = three_tests();
        let mut budget = Budget::new(8);
        assert!(budget.try_acquire(first, 6));
        assert!(!budget.try_acquire(large, 6));
        assert!(!budget.try_acquire(small, 2));
        budget.release(first, 6);
        assert!(budget.try_acquire(large, 6));
        assert!(budget.try_acquire(small, 2));
    }

    #[test]
    fn test_that_exceeds_the_limit_runs_alone_and_may_grow() {
        let [large, other, _] = three_tests();
        let mut budget = Budget::new(4);
        assert!(budget.try_acquire(large, 6));
        assert!(!budget.try_acquire(other, 1));
        assert!(budget.try_acquire(large, 6));
        budget.release(large, 6);
        assert!(!budget.try_acquire(other, 1));
        budget.release(large, 6);
        assert!(budget.try_acquire(other, 1));
    }
}
