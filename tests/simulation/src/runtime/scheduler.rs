//! [`Scheduler`]: runs the machines' processes tick by tick.
//!
//! Each process is the only host of its own turmoil simulation. A simulation steps all of its hosts
//! together, so one shared simulation could not pause a process.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use tokio::runtime::Handle;

use super::interposition::cpu_time;
use super::{Machine, TICK_START_MS, elapsed, network, random, tick_start, violation};

/// The main future of a process.
type Main = LocalBoxFuture<'static, ()>;

thread_local! {
    /// Processes to start or kill. A tokio runtime cannot be created or dropped inside another one,
    /// so a request waits until the requesting process has finished its tick.
    static REQUESTS: RefCell<VecDeque<(&'static Machine, Option<Main>)>> =
        const { RefCell::new(VecDeque::new()) };
}

/// Drops the machine's process before it runs again, and starts `main` if it is given.
pub(super) fn replace_process(machine: &'static Machine, main: Option<Main>) {
    REQUESTS.with_borrow_mut(|requests| requests.push_back((machine, main)));
}

/// Owns all processes and advances the simulated time.
pub(crate) struct Scheduler {
    tick: Duration,
    /// The process of each machine, by the machine's index.
    processes: Vec<Option<Process>>,
}

impl Scheduler {
    /// Creates a scheduler. `tick` must be a positive whole number of milliseconds.
    pub(crate) const fn new(tick: Duration) -> Self {
        Self {
            tick,
            processes: Vec::new(),
        }
    }

    /// Advances the world by one tick.
    pub(crate) fn step(&mut self) {
        self.apply_requests();
        network::with(|network| network.advance(tick_start()));
        for index in 0..self.processes.len() {
            if let Some(process) = &mut self.processes[index] {
                process.step();
                self.apply_requests();
            }
        }
        TICK_START_MS.fetch_add(self.tick.as_millis() as u64, Ordering::Relaxed);
    }

    fn apply_requests(&mut self) {
        while let Some((machine, main)) = REQUESTS.with_borrow_mut(VecDeque::pop_front) {
            if self.processes.len() <= machine.index {
                self.processes.resize_with(machine.index + 1, || None);
            }
            let slot = &mut self.processes[machine.index];
            machine.enter(|| {
                if let Some(Process { host, runtime, .. }) = slot.take() {
                    // Destructors expect a runtime, also those that run after its shutdown.
                    let _context = runtime.enter();
                    drop(host);
                }
                *slot = main.map(|main| Process::start(machine, main, self.tick));
            });
        }
    }
}

struct Process {
    machine: &'static Machine,
    host: turmoil::Sim<'static>,
    runtime: Handle,
}

impl Process {
    fn start(machine: &'static Machine, main: Main, tick: Duration) -> Self {
        let mut host = turmoil::Builder::new()
            .tick_duration(tick)
            .rng_seed(random::next())
            .build();
        let runtime = Rc::new(Cell::new(None));
        let (started_on, main) = (Rc::clone(&runtime), Cell::new(Some(main)));
        host.host(machine.name.as_str(), move || {
            started_on.set(Some(Handle::current()));
            let main = main.take().expect("a host is never restarted");
            async move {
                main.await;
                std::future::pending::<turmoil::Result>().await
            }
        });
        Self {
            machine,
            host,
            runtime: runtime.take().expect("turmoil starts a host at once"),
        }
    }

    fn step(&mut self) {
        let machine = self.machine;
        if machine.is_paused() {
            return;
        }
        self.catch_up();
        let cpu_before = machine.measures_cpu().then(cpu_time);
        if let Err(error) = machine.enter(|| self.host.step()) {
            violation("no-panic", format!("{}: {error}", machine.name));
        }
        let metrics = self.runtime.metrics();
        machine.update_usage(|usage| {
            usage.cpu += cpu_before.map_or(Duration::ZERO, |before| cpu_time() - before);
            usage.tasks = metrics.num_alive_tasks();
            usage.waits = metrics.worker_park_count(0);
        });
    }

    /// Moves the clock over the ticks that a pause skipped, so that the missed timers fire together.
    fn catch_up(&self) {
        let _context = self.runtime.enter();
        let lag = tick_start().saturating_sub(elapsed());
        if !lag.is_zero() {
            // The first poll moves the clock. The rest of the future only yields.
            tokio::time::advance(lag).now_or_never();
        }
    }
}
