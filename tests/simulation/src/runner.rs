//! Runs each seed in its own process, because the simulator replaces process-wide state, and so that
//! a seed's crash cannot affect another seed.

use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Instant;

use anyhow::{Context as _, Result, bail};
use parking_lot::Mutex;

use crate::options::Options;
use crate::report::{SeedReport, Summary};
use crate::runtime::{Violation, heap, interposition};

struct Runner<'a> {
    options: &'a Options,
    started: Instant,
    started_seeds: AtomicU64,
    is_stopping: AtomicBool,
    summary: Mutex<Summary>,
}

/// Runs the seeds, prints their summary, and returns whether all passed.
pub(crate) fn run(options: &Options) -> Result<bool> {
    if let Err(error) = interposition::disable_address_randomization() {
        eprintln!(
            "warning: cannot disable address randomization ({error}), so seeds with JSON schemas \
             may not replay; allow the personality system call"
        );
    }
    let runner = Runner {
        options,
        started: Instant::now(),
        started_seeds: AtomicU64::new(0),
        is_stopping: AtomicBool::new(false),
        summary: Mutex::default(),
    };
    let processors = thread::available_parallelism().map_or(1, |count| count.get() as u64);
    let jobs = options.jobs.unwrap_or(processors).min(options.seeds);
    thread::scope(|scope| {
        let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(|| runner.work())).collect();
        let mut workers = workers.into_iter();
        workers.try_for_each(|worker| worker.join().expect("a worker does not panic"))
    })?;
    let summary = runner.summary.into_inner();
    print!("\n{summary}");
    if let Some(path) = &options.json {
        std::fs::write(path, serde_json::to_string_pretty(&summary)? + "\n")
            .with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(summary.failures.is_empty())
}

impl Runner<'_> {
    fn work(&self) -> Result<()> {
        while let Some(seed) = self.next_seed() {
            let checked = self.check_seed(seed);
            let (report, stderr) =
                checked.inspect_err(|_| self.is_stopping.store(true, Ordering::Relaxed))?;
            let arguments = self.options.scenario.arguments(seed).join(" ");
            let replay = format!("make sim ARGS='{arguments} --log=info'");
            let (time, trace) = (report.simulated_seconds, report.trace_hash);
            match &report.violation {
                None => println!("seed {seed} passed: {time:.0} s, trace {trace:016x}"),
                Some(violation) => {
                    println!(
                        "{stderr}seed {seed} FAILED at {time:.3} s: {violation}\n  replay: {replay}"
                    );
                    self.is_stopping
                        .fetch_or(self.options.fail_fast, Ordering::Relaxed);
                }
            }
            self.summary.lock().add(report, replay);
        }
        Ok(())
    }

    fn next_seed(&self) -> Option<u64> {
        let limit = self.options.time_limit;
        let is_late = limit.is_some_and(|seconds| self.started.elapsed().as_secs() >= seconds);
        let index = self.started_seeds.fetch_add(1, Ordering::Relaxed);
        let may_start = !is_late && !self.is_stopping.load(Ordering::Relaxed);
        (may_start && index < self.options.seeds).then(|| self.options.seed.wrapping_add(index))
    }

    /// Runs a seed, twice if its determinism is checked. Returns its report and its standard error.
    fn check_seed(&self, seed: u64) -> Result<(SeedReport, String)> {
        let (mut report, stderr) = self.run_process(seed)?;
        if self.options.check_determinism && report.violation.is_none() {
            let (second, _) = self.run_process(seed)?;
            if second.trace_hash != report.trace_hash || second.violation.is_some() {
                let detail = format!(
                    "two runs had the traces {:016x} and {:016x}; compare two logs of the seed",
                    report.trace_hash, second.trace_hash
                );
                report.violation = Some(Violation::new("determinism", detail));
            }
        }
        Ok((report, stderr))
    }

    fn run_process(&self, seed: u64) -> Result<(SeedReport, String)> {
        // This path still names the running program after a build has replaced its file.
        let mut command = Command::new("/proc/self/exe");
        command.args(self.options.child_arguments(seed));
        command.env("GLIBC_TUNABLES", heap::GLIBC_TUNABLES);
        if self.options.log.is_some() {
            command.stderr(Stdio::inherit());
        }
        let output = command.output().context("cannot start a seed's process")?;
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        if output.status.code() == Some(2) {
            bail!("cannot run seed {seed}: {stderr}");
        }
        let stdout = String::from_utf8_lossy(&output.stdout);
        let last_line = stdout.lines().next_back().unwrap_or_default();
        let report = serde_json::from_str(last_line).unwrap_or_else(|_| {
            let detail = format!("the process ended without a report: {}", output.status);
            SeedReport {
                seed,
                violation: Some(Violation::new("no-panic", detail)),
                ..SeedReport::default()
            }
        });
        Ok((report, stderr))
    }
}
