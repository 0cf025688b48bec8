//! `trimaran health`: reports cluster health as a one-line summary and an exit code, for monitoring
//! and scripts.

mod verdict;

use std::time::Duration;

use clap::Args;
use tokio::time::Instant;

use crate::connection::Connection;
use crate::explain::ClusterFacts;
use crate::failure::{Failure, Result};
use crate::output::Printer;
use verdict::{HealthState, Verdict};

/// The default timeout of `--wait`.
const WAIT_DEFAULT: &str = "60s";
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The exit code if the cluster's state cannot be determined.
const EXIT_CODE_UNKNOWN: u8 = 3;

/// Arguments of `trimaran health`.
#[derive(Debug, Args)]
#[command(
    after_help = "Exit codes: 0 healthy, 1 degraded (fully available, with reduced redundancy), 2 \
         critical (partly or fully unavailable), 3 unknown (no broker responds)."
)]
pub(crate) struct HealthArguments {
    /// Wait up to this long for the cluster to become healthy [default: 60s].
    #[arg(long, value_name = "TIME", num_args = 0..=1, default_missing_value = WAIT_DEFAULT,
          value_parser = humantime::parse_duration)]
    wait: Option<Duration>,
}

impl HealthArguments {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let deadline = self.wait.map(|wait| Instant::now() + wait);
        let result = loop {
            let result = ClusterFacts::gather(connection)
                .await
                .map(|facts| Verdict::from_facts(&facts));
            let is_healthy =
                matches!(&result, Ok(verdict) if verdict.state == HealthState::Healthy);
            if is_healthy || deadline.is_none_or(|deadline| Instant::now() >= deadline) {
                break result;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        };
        let verdict = result.map_err(|failure| failure.with_exit_code(EXIT_CODE_UNKNOWN))?;
        printer.result(&verdict, Verdict::text)?;
        match verdict.state {
            HealthState::Healthy => Ok(()),
            state => Err(Failure::verdict(state as u8)),
        }
    }
}

#[cfg(test)]
mod health_test;
