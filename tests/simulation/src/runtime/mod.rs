//! The simulated world: one clock, one source of randomness, machines, and a network between them.
//!
//! Everything runs on the thread that calls [`install`]. The [`Scheduler`] advances the world in
//! ticks. In each tick it delivers the packets that are due, and then runs every process until the
//! process's clock reaches the end of the tick. Timers have a resolution of 1 ms whatever the tick
//! is, but a packet takes at least until the next tick.

mod coroutines;
pub(crate) mod heap;
pub(crate) mod interposition;
mod logging;
mod machine;
pub(crate) mod network;
pub(crate) mod random;
mod scheduler;

use std::cell::RefCell;
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tracing_subscriber::filter::Targets;

pub(crate) use machine::{Machine, Usage};
pub(crate) use scheduler::Scheduler;

/// The wall clock at the start of every run: 2027-01-15T08:00:00Z.
const START_SINCE_EPOCH: Duration = Duration::from_secs(1_800_000_000);

/// The start of the current tick in milliseconds. The watchdog reads it from another thread.
static TICK_START_MS: AtomicU64 = AtomicU64::new(0);
static FIRST_VIOLATION: Mutex<Option<Violation>> = Mutex::new(None);

thread_local! {
    static TRACE: RefCell<DefaultHasher> = RefCell::new(DefaultHasher::new());
}

/// A failed check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Violation {
    /// The name of the check.
    pub(crate) check: String,
    /// What the check observed.
    pub(crate) detail: String,
}

impl Violation {
    pub(crate) fn new(check: &str, detail: String) -> Self {
        let check = check.to_owned();
        Self { check, detail }
    }

    /// Fails the run at the end of the current tick. Only the first violation is kept.
    pub(crate) fn report(self) {
        FIRST_VIOLATION.lock().get_or_insert(self);
    }

    /// Returns the first violation that was reported.
    pub(crate) fn first() -> Option<Self> {
        FIRST_VIOLATION.lock().clone()
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.check, self.detail)
    }
}

/// Reports a violation of the check with this name.
pub(crate) fn violation(check: &str, detail: String) {
    Violation::new(check, detail).report();
}

/// Makes the calling thread the simulation's thread. A process can call this only once.
///
/// # Errors
/// Fails if the linker did not give the simulator control of time and randomness.
pub(crate) fn install(seed: u64, log_filter: Targets) -> Result<(), Violation> {
    random::seed(seed);
    interposition::enable().map_err(|cause| Violation::new("determinism", cause.to_owned()))?;
    trimaran_runtime::install(&NodeRuntime);
    network::install();
    logging::install(log_filter);
    let print_panic = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        violation("no-panic", format!("{} {panic}", Machine::current_name()));
        print_panic(panic);
    }));
    Ok(())
}

/// Returns the simulated time since the start of the run, as the current process sees it.
pub(crate) fn elapsed() -> Duration {
    interposition::process_clock().unwrap_or_else(tick_start)
}

/// Returns the simulated time at which the current tick started.
pub(crate) fn tick_start() -> Duration {
    Duration::from_millis(TICK_START_MS.load(Ordering::Relaxed))
}

/// Adds an event and its time to the trace hash.
pub(crate) fn trace(event: impl Hash) {
    TRACE.with_borrow_mut(|hasher| (tick_start(), event).hash(hasher));
}

/// Returns the hash of all packets and faults so far.
pub(crate) fn trace_hash() -> u64 {
    TRACE.with_borrow(|hasher| hasher.finish())
}

/// Returns the current machine's wall clock as the time since the Unix epoch.
fn since_epoch() -> Duration {
    let offset_ms = Machine::current().map_or(0, Machine::clock_offset_ms);
    let offset = Duration::from_millis(offset_ms.unsigned_abs());
    if offset_ms < 0 {
        START_SINCE_EPOCH + elapsed() - offset
    } else {
        START_SINCE_EPOCH + elapsed() + offset
    }
}

/// Provides the nodes' threads and wall clocks.
struct NodeRuntime;

impl trimaran_runtime::Simulator for NodeRuntime {
    fn spawn(
        &self,
        _name: &str,
        work: Box<dyn FnOnce() + Send>,
    ) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(async move {
            wait_for_disk().await;
            coroutines::run(work).await;
            wait_for_disk().await;
        })
    }

    fn block_on(&self, future: Pin<&mut dyn Future<Output = ()>>) {
        if coroutines::block_on(future) {
            coroutines::block_on(std::pin::pin!(wait_for_disk()));
        }
    }

    fn wall_clock(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + since_epoch()
    }
}

/// Waits for the latency of the current machine's disk. Disk calls cannot suspend, because their
/// callers hold locks, so a coroutine waits whenever it starts, wakes or ends instead.
async fn wait_for_disk() {
    let latency_max = Machine::current().map_or(Duration::ZERO, Machine::disk_latency_max);
    let latency = random::duration(Duration::ZERO, latency_max);
    if !latency.is_zero() {
        tokio::time::sleep(latency).await;
    }
}
