//! Runs one seed in this process. The simulation has its own thread, whose stack address does not
//! depend on the arguments or the environment. The main thread is its watchdog.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;
use std::rc::Rc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context as _, Result};
use tracing_subscriber::filter::Targets;
use trimaran_tests::history::{History, Recorder};

use crate::faults::FaultCounts;
use crate::options::{Options, Scenario};
use crate::report::{Phase, SeedReport};
use crate::runtime::{self, Machine, Scheduler, Violation, interposition};
use crate::workloads::Workloads;
use crate::{disasters, mirrors, scale, scenario, store};

const STACK_BYTES: usize = 64 << 20;
/// The real time that a stuck thread gets to print its backtrace.
const BACKTRACE_TIME: Duration = Duration::from_secs(5);

/// What a run has produced so far. A run can end at any tick.
#[derive(Default)]
pub(crate) struct Results {
    pub(crate) recorder: Recorder,
    pub(crate) workloads: RefCell<Vec<Workloads>>,
    pub(crate) faults: FaultCounts,
    /// The number of disasters of each kind, and of the ordinary events between them.
    pub(crate) disasters: RefCell<BTreeMap<String, u64>>,
    /// How the rounds of disasters and the seed have ended.
    pub(crate) outcomes: RefCell<BTreeMap<String, u64>>,
    pub(crate) phases: RefCell<Vec<Phase>>,
    is_finished: Cell<bool>,
}

/// Runs the seed, prints its report as JSON, and returns whether it passed.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let (sender, receiver) = mpsc::channel();
    let (seed, scenario, filter) = (options.seed, options.scenario.clone(), options.log_filter());
    let builder = thread::Builder::new().name("simulation".to_owned());
    let thread = builder
        .stack_size(STACK_BYTES)
        .spawn(move || drop(sender.send(simulate(seed, scenario, filter))))
        .context("cannot start the simulation's thread")?;
    let default_limit = options.scenario.partitions.map_or(60, |_| 3_600);
    let stall_limit = Duration::from_secs(options.stall_limit.unwrap_or(default_limit));
    let (mut report, history) = watch(&thread, &receiver, stall_limit);
    report.seed = seed;
    report.violation = Violation::first();
    report.simulated_seconds = runtime::tick_start().as_secs_f64();
    report.cpu_seconds = interposition::cpu_time().as_secs_f64();
    if let Some(path) = &options.history {
        write_history(&history, path)
            .with_context(|| format!("cannot write {}", path.display()))?;
    }
    println!("{}", serde_json::to_string(&report)?);
    Ok(report.violation.is_none())
}

fn write_history(history: &History, path: &Path) -> Result<()> {
    history.write_json_lines(File::create(path)?)
}

/// Waits for the simulation's result, and reports a violation if its time stands still.
fn watch(
    thread: &JoinHandle<()>,
    result: &Receiver<(SeedReport, History)>,
    stall_limit: Duration,
) -> (SeedReport, History) {
    loop {
        let (time, cpu) = (runtime::tick_start(), interposition::cpu_time());
        match result.recv_timeout(stall_limit) {
            Ok(result) => return result,
            Err(RecvTimeoutError::Timeout) if runtime::tick_start() > time => {}
            Err(RecvTimeoutError::Timeout) => {
                let is_spinning = interposition::cpu_time() - cpu > stall_limit / 20;
                let (check, verb) = if is_spinning {
                    ("no-busy-loop", "spins")
                } else {
                    ("no-deadlock", "blocks the simulation's thread")
                };
                runtime::violation(check, format!("{} {verb}", Machine::current_name()));
                interposition::request_backtrace(thread);
                thread::sleep(BACKTRACE_TIME);
                return Default::default();
            }
            Err(RecvTimeoutError::Disconnected) => {
                runtime::violation("no-panic", "the simulator panicked".to_owned());
                return Default::default();
            }
        }
    }
}

/// Runs the simulation until its scenario ends or a check fails.
fn simulate(seed: u64, scenario: Scenario, log_filter: Targets) -> (SeedReport, History) {
    if let Err(violation) = runtime::install(seed, log_filter) {
        violation.report();
        return Default::default();
    }
    let results = Rc::new(Results::default());
    let settings = scenario.settings(seed);
    let mut scheduler = Scheduler::new(settings.tick);
    let shared = Rc::clone(&results);
    Machine::create("operator".to_owned()).start(async move {
        let outcome = match scenario.partitions {
            Some(partitions) => Box::pin(scale::run(settings, partitions, &shared)).await,
            None if scenario.mirrors && scenario.disasters.is_none() => {
                Box::pin(mirrors::run(seed, &scenario, settings, &shared)).await
            }
            None if scenario.disasters.is_some() => {
                Box::pin(disasters::run(seed, &scenario, settings, &shared)).await
            }
            None => Box::pin(scenario::run(seed, &scenario, settings, &shared)).await,
        };
        outcome.unwrap_or_else(Violation::report);
        shared.is_finished.set(true);
    });
    while !results.is_finished.get() && Violation::first().is_none() {
        scheduler.step();
    }
    // The process is about to exit, so dropping the nodes would only take time.
    std::mem::forget(scheduler);
    let (workloads, faults) = (results.workloads.borrow(), results.faults.borrow());
    let report = SeedReport {
        trace_hash: runtime::trace_hash(),
        operations: workloads.iter().map(|it| it.progress().operations).sum(),
        faults: faults
            .iter()
            .map(|(kind, count)| (kind.to_string(), *count))
            .chain(results.disasters.take())
            .collect(),
        outcomes: results.outcomes.take(),
        tiering: store::with(|store| {
            let events = store.objects.coverage.iter();
            events
                .map(|(event, count)| ((*event).to_owned(), *count))
                .collect()
        }),
        phases: results.phases.take(),
        ..SeedReport::default()
    };
    (report, results.recorder.history())
}
