//! [`Simulator`]: the replacement for threads and the wall clock in a simulation.

use std::pin::{Pin, pin};
use std::sync::OnceLock;
use std::time::SystemTime;

static SIMULATOR: OnceLock<&'static dyn Simulator> = OnceLock::new();

/// Runs the blocking code of all simulated nodes on one thread.
pub trait Simulator: Sync {
    /// Returns a future that runs `work` as a stackful coroutine of the current node. A panic of
    /// `work` propagates to the task that polls the future, and dropping the future unwinds `work`.
    fn spawn(
        &self,
        name: &str,
        work: Box<dyn FnOnce() + Send>,
    ) -> Pin<Box<dyn Future<Output = ()> + Send>>;

    /// Suspends the current coroutine until `future` is ready. Outside a coroutine, and in one that
    /// a crash is unwinding, it polls `future` once and returns.
    fn block_on(&self, future: Pin<&mut dyn Future<Output = ()>>);

    /// Returns the time of the current node's wall clock.
    fn wall_clock(&self) -> SystemTime;
}

/// Makes this process a simulation. Call it before any node starts.
///
/// # Panics
/// Panics if a simulator is already installed.
pub fn install(simulator: &'static dyn Simulator) {
    let is_first = SIMULATOR.set(simulator).is_ok();
    assert!(is_first, "a process can install only one simulator");
}

/// Returns whether this process is a simulation.
#[inline]
pub fn is_simulated() -> bool {
    installed().is_some()
}

#[inline]
pub(crate) fn installed() -> Option<&'static dyn Simulator> {
    SIMULATOR.get().copied()
}

/// Returns the output of `future`, or `None` if it is not ready and the caller cannot be suspended.
pub(crate) fn block_on<T>(simulator: &dyn Simulator, future: impl Future<Output = T>) -> Option<T> {
    let mut output = None;
    {
        let storing = pin!(async { output = Some(future.await) });
        simulator.block_on(storing);
    }
    output
}
