//! The benchmark that `make bench` runs against a cluster of six local processes.
//!
//! See `--help` for the options. Absolute times vary between machines and runs, so compare ratios
//! to the baseline of the same run.

mod baseline;
mod connection;
mod controller_memory;
mod fake_broker;
mod fan_out;
mod groups;
mod growth;
mod machine;
mod many;
mod options;
mod produce;
mod report;
mod resources;
mod row;
mod statistics;
mod wide_topics;

use std::process::ExitCode;

use anyhow::Result;
use clap::Parser as _;
use trimaran_tests::cluster::block_on;

use options::{Options, Part};
use report::Report;

fn main() -> ExitCode {
    let options = Options::parse();
    match block_on(run(&options)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("bench: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn run(options: &Options) -> Result<()> {
    let mut report = Report::new(machine::describe());
    if options.is_selected(Part::Produce) {
        produce::measure(options, &mut report).await?;
    }
    if options.is_selected(Part::FanOut) {
        fan_out::measure(options, &mut report).await?;
    }
    if options.is_selected(Part::Groups) {
        groups::measure(options, &mut report).await?;
    }
    if options.is_selected(Part::WideTopics) {
        wide_topics::measure(options, &mut report).await?;
    }
    if options.is_selected(Part::Many) {
        many::measure(options, &mut report).await?;
    }
    if options.is_selected(Part::ControllerMemory) {
        controller_memory::measure(options, &mut report).await?;
    }
    if options.is_selected(Part::Growth) {
        growth::measure(options, &mut report).await?;
    }
    report.write(&options.json)?;
    println!("JSON results written to {}", options.json.display());
    Ok(())
}
