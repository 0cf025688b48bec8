//! Deterministic simulation of a whole cluster: the real controllers and brokers run in one thread,
//! on a simulated clock, network and disk. A seed determines the settings, the workloads, the faults
//! and every interleaving.
//!
//! [`runner`] starts one process for each seed. In that process, [`seed`] drives the [`runtime`],
//! on which the operator's machine runs [`scenario`], [`disasters`], [`mirrors`] or [`scale`].

mod checks;
mod cluster;
mod disasters;
mod faults;
mod mirrors;
mod options;
mod report;
mod runner;
mod runtime;
mod scale;
mod scenario;
mod seed;
mod store;
mod workloads;

use std::process::ExitCode;

use clap::Parser as _;

use options::Options;

/// Exits with 0 if all seeds pass, 1 if a seed fails, and 2 if the simulator cannot run.
fn main() -> ExitCode {
    let options = Options::parse();
    let has_passed = if options.in_process {
        seed::run(&options)
    } else {
        runner::run(&options)
    };
    match has_passed {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::from(2)
        }
    }
}
