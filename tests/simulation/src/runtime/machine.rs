//! [`Machine`]: a simulated computer, which runs at most one process at a time.

use std::time::Duration;

use parking_lot::Mutex;

use super::{network, scheduler};

/// The machine whose process is running. The watchdog reads it from another thread.
static CURRENT: Mutex<Option<&'static Machine>> = Mutex::new(None);

/// A computer with a name, an address and a wall clock. It exists until the run ends.
#[derive(Debug)]
pub(crate) struct Machine {
    /// The machine's position in the order of creation, which also determines its address.
    pub(crate) index: usize,
    /// The host name.
    pub(crate) name: String,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    clock_offset_ms: i64,
    disk_latency_max: Duration,
    is_paused: bool,
    measures_cpu: bool,
    usage: Usage,
}

/// The resources that a machine's processes have used.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Usage {
    /// Log events at the level INFO or above, before any rate limit.
    pub(crate) log_lines: u64,
    /// How often the current process has run out of work and waited.
    pub(crate) waits: u64,
    /// The tasks that the current process has now.
    pub(crate) tasks: usize,
    /// Real CPU time. It is zero unless [`Machine::measure_cpu`] was called.
    pub(crate) cpu: Duration,
}

impl Machine {
    /// Creates a machine without a process, and connects it to the network.
    pub(crate) fn create(name: String) -> &'static Self {
        Box::leak(Box::new(Self {
            index: network::with(|network| network.add_host(&name)),
            name,
            state: Mutex::default(),
        }))
    }

    pub(super) fn current() -> Option<&'static Self> {
        *CURRENT.lock()
    }

    /// Returns the name of the machine whose process is running.
    pub(crate) fn current_name() -> &'static str {
        Self::current().map_or("simulator", |machine| machine.name.as_str())
    }

    /// Runs `action` with this machine as the current one.
    pub(super) fn enter<T>(&'static self, action: impl FnOnce() -> T) -> T {
        *CURRENT.lock() = Some(self);
        let result = action();
        *CURRENT.lock() = None;
        result
    }

    /// Powers the machine on and starts a process, which runs until it is killed.
    pub(crate) fn start(&'static self, main: impl Future<Output = ()> + 'static) {
        self.set_paused(false);
        network::with(|network| network.power_on(self.index));
        scheduler::replace_process(self, Some(Box::pin(main)));
    }

    /// Kills the process. The operating system resets its connections.
    pub(crate) fn kill(&'static self) {
        network::with(|network| network.reset_host(self.index));
        scheduler::replace_process(self, None);
    }

    /// Cuts the power. The machine sends no packet until it is started again.
    pub(crate) fn cut_power(&'static self) {
        network::with(|network| network.power_off(self.index));
        scheduler::replace_process(self, None);
    }

    /// Stops or continues all tasks and timers of the process, like SIGSTOP and SIGCONT. The clocks
    /// keep running, and the operating system keeps accepting connections and data.
    pub(crate) fn set_paused(&self, is_paused: bool) {
        self.state.lock().is_paused = is_paused;
    }

    pub(super) fn is_paused(&self) -> bool {
        self.state.lock().is_paused
    }

    /// Sets how far the wall clock is ahead of the true time.
    pub(crate) fn set_clock_offset_ms(&self, offset_ms: i64) {
        self.state.lock().clock_offset_ms = offset_ms;
    }

    pub(crate) fn clock_offset_ms(&self) -> i64 {
        self.state.lock().clock_offset_ms
    }

    /// Sets the longest delay of a step of blocking work.
    pub(crate) fn set_disk_latency_max(&self, latency: Duration) {
        self.state.lock().disk_latency_max = latency;
    }

    pub(super) fn disk_latency_max(&self) -> Duration {
        self.state.lock().disk_latency_max
    }

    /// Starts measuring [`Usage::cpu`], which costs two system calls in each tick.
    pub(crate) fn measure_cpu(&self) {
        self.state.lock().measures_cpu = true;
    }

    pub(super) fn measures_cpu(&self) -> bool {
        self.state.lock().measures_cpu
    }

    pub(crate) fn usage(&self) -> Usage {
        self.state.lock().usage
    }

    pub(super) fn update_usage(&self, update: impl FnOnce(&mut Usage)) {
        update(&mut self.state.lock().usage);
    }
}
