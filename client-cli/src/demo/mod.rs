//! `trimaran demo`: starts a six-process cluster, kills a leader while real data is produced and
//! consumed by a group, and then verifies the records.

mod check;
mod fresh_topic;
mod readers;
mod report;
mod restore;
mod rows;
mod senders;
mod steps;

use std::path::PathBuf;

use clap::Args;

use crate::dev::{self, Cluster, Layout, LayoutOptions, Signals};
use crate::failure::{Failure, Result};
use crate::output::Printer;

/// The default directory of the demo cluster.
pub(crate) const DEFAULT_DIRECTORY: &str = ".trimaran-demo";

/// Arguments of `trimaran demo`.
#[derive(Debug, Args)]
pub(crate) struct DemoArguments {
    /// The input: one JSON object per line, with a `tailnum` field that becomes the key.
    #[arg(long, value_name = "FILE")]
    data: PathBuf,
    /// Stop the cluster and exit after the result, instead of leaving it running.
    #[arg(long)]
    once: bool,
    /// The directory for the cluster's data, configuration and logs. Its `flights` topic is
    /// recreated.
    #[arg(long, value_name = "DIR", default_value = DEFAULT_DIRECTORY)]
    dir: PathBuf,
}

impl DemoArguments {
    pub(crate) async fn run(self, mut printer: Printer) -> Result {
        let rows = rows::read(&self.data)?;
        let layout = Layout::open_or_create(&self.dir, LayoutOptions::default())?;
        let mut signals = Signals::install()?;
        let cluster = Cluster::start(layout, Vec::new()).await?;
        let result = tokio::select! {
            result = steps::run(&cluster, &rows, &mut printer) => result,
            () = signals.next() => Err(Failure::failed("interrupted before the demo finished")),
        };
        if result.is_ok() && !self.once {
            if let Err(failure) = steps::print_next_steps(&cluster, &self.dir, &mut printer) {
                dev::stop(&cluster, &mut signals).await;
                return Err(failure);
            }
            dev::supervise(&cluster, &mut signals).await;
        }
        dev::stop(&cluster, &mut signals).await;
        result
    }
}
