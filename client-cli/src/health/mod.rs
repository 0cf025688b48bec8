//! `trimaran health`: one line and an exit code, as monitoring and scripts want them.

mod verdict;

use std::time::Duration;

use clap::Args;
use tokio::time::Instant;

use crate::connection::Connection;
use crate::explain::Facts;
use crate::failure::{Failure, Result};
use crate::output::Printer;
use verdict::{State, Verdict};

/// The default timeout of `--wait`.
const WAIT_DEFAULT: &str = "60s";
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The exit code if the cluster's state cannot be determined.
const UNKNOWN: u8 = 3;

/// Whether to wait.
#[derive(Debug, Args)]
#[command(
    after_help = "Exit codes: 0 healthy, 1 degraded (all works, with less to spare), 2 critical \
                        (something does not work), 3 unknown (nobody answers)."
)]
pub(crate) struct HealthArguments {
    /// Wait until the cluster is healthy, at most so long [default: 60s].
    #[arg(long, value_name = "TIME", num_args = 0..=1, default_missing_value = WAIT_DEFAULT,
          value_parser = humantime::parse_duration)]
    wait: Option<Duration>,
}

impl HealthArguments {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let deadline = self.wait.map(|wait| Instant::now() + wait);
        let found = loop {
            let found = Facts::gather(connection).await.map(|it| Verdict::of(&it));
            let is_well = matches!(&found, Ok(verdict) if verdict.state == State::Healthy);
            if is_well || deadline.is_none_or(|deadline| Instant::now() >= deadline) {
                break found;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        };
        let verdict = found.map_err(|failure| failure.with_exit_code(UNKNOWN))?;
        printer.result(&verdict, Verdict::text)?;
        match verdict.state {
            State::Healthy => Ok(()),
            state => Err(Failure::verdict(state as u8)),
        }
    }
}

#[cfg(test)]
mod health_test;
