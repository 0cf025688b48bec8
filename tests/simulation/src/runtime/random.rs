//! The simulation's only source of randomness. The seed determines every value.

use std::cell::Cell;
use std::time::Duration;

use trimaran_sim_disk::Seeded;

thread_local! {
    static STATE: Cell<u64> = const { Cell::new(0) };
}

pub(super) fn seed(seed: u64) {
    STATE.set(seed);
}

pub(crate) fn next() -> u64 {
    let mut generator = Seeded(STATE.get());
    let value = generator.next();
    STATE.set(generator.0);
    value
}

/// Returns a number from `low` to `high`, both included.
pub(crate) fn between(low: u64, high: u64) -> u64 {
    low + next() % (high - low + 1)
}

pub(crate) fn one_in(count: u64) -> bool {
    between(1, count) == 1
}

/// Returns a whole number of milliseconds from `low` to `high`, both included.
pub(crate) fn duration(low: Duration, high: Duration) -> Duration {
    Duration::from_millis(between(low.as_millis() as u64, high.as_millis() as u64))
}

/// Returns a time from `low` to `high` seconds, with a resolution of 1 ms.
pub(crate) fn seconds(low: u64, high: u64) -> Duration {
    duration(Duration::from_secs(low), Duration::from_secs(high))
}

/// Returns one of `choices`, which must not be empty.
pub(crate) fn pick<T: Clone>(choices: &[T]) -> T {
    choices[between(1, choices.len() as u64) as usize - 1].clone()
}

/// Returns the items in a random order.
pub(crate) fn shuffled<T>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut items: Vec<T> = items.into_iter().collect();
    items.sort_by_cached_key(|_| next());
    items
}
