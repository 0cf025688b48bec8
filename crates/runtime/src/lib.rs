//! The interface through which nodes use threads, blocking waits and the wall clock.
//!
//! In production, each function forwards to the standard library, Tokio or `parking_lot`. After
//! [`install`], blocking code runs as coroutines of a [`Simulator`] instead, so that a whole cluster
//! runs deterministically on one thread.
//!
//! Code must not hold a mutex across a wait of this crate if other code may lock that mutex: in a
//! simulation, the second lock would block the only thread.
//!
//! Monotonic time and randomness need no interface, because the simulator replaces their system calls.

mod condvar;
mod self_wakes;
mod simulator;
mod threads;
mod waits;

use std::time::SystemTime;

pub use condvar::Condvar;
pub use self_wakes::SelfWakes;
pub use simulator::{Simulator, install, is_simulated};
pub use threads::{Thread, catch_panic, parallelism, spawn_blocking, spawn_isolated, spawn_thread};
pub use waits::{receive, receive_next, sleep, sleep_holding};

/// Returns the time of this node's wall clock, which can jump in either direction.
pub fn wall_clock() -> SystemTime {
    simulator::installed().map_or_else(SystemTime::now, |simulator| simulator.wall_clock())
}
