//! The benchmark that `make bench` runs against a cluster of six local processes.
//!
//! See `--help` for the options. Absolute times vary between machines and runs, so compare ratios
//! to the baseline of the same run.

mod baseline;
mod brokers;
mod bulk;
mod catch_up;
mod connection;
mod controller_failover;
mod controller_memory;
mod failover;
mod fake_broker;
mod fan_out;
mod file_load;

mod groups;
mod growth;
mod idle;
mod kafka;
mod machine;
mod many;
mod options;
mod probe;
mod produce;
mod queues;
mod report;
mod resources;
mod row;
mod schemas;
mod security;
mod single_node;
mod start;
mod statistics;
mod steps;
mod sustained;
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
    if options.is_selected(Part::Start) {
        start::measure(options, &mut report).await?;
    }
    if options.is_selected(Part::SingleNode) {
        single_node::measure(options, &mut report).await?;
    }
    if options.is_selected(Part::Idle) {
        idle::measure(options, &mut report).await?;
    }
    if options.is_selected(Part::Failover) {
        failover::measure(options, &mut report).await?;
    }
    if options.is_selected(Part::ControllerFailover) {
        controller_failover::measure(options, &mut report).await?;
    }
    if options.is_selected(Part::Produce) {
        produce::measure(options, &mut report).await?;
    }
    if options.is_selected(Part::Kafka) {
        kafka::measure(options, &mut report).await?;
    }

    if options.is_selected(Part::FanOut) {
        fan_out::measure(options, &mut report).await?;
    }
    if options.is_selected(Part::FileLoad) {
        file_load::measure(options, &mut report).await?;
    }
    if options.is_selected(Part::Brokers) {
        brokers::measure(options, &mut report).await?;
    }
    if options.is_selected(Part::Security) {
        security::measure(options, &mut report).await?;
    }
    if options.is_selected(Part::Schemas) {
        schemas::measure(options, &mut report).await?;
    }
    if options.is_selected(Part::Sustained) {
        sustained::measure(options, &mut report).await?;
    }
    if options.is_selected(Part::Groups) {
        groups::measure(options, &mut report).await?;
    }
    if options.is_selected(Part::WideTopics) {
        wide_topics::measure(options, &mut report).await?;
    }
    if options.is_selected(Part::Queues) {
        queues::measure(options, &mut report).await?;
    }
    if options.is_selected(Part::Many) {
        many::measure(options, &mut report).await?;
    }
    if options.is_selected(Part::CatchUp) {
        catch_up::measure(options, &mut report).await?;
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
