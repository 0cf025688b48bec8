//! `trimaran health`: reports cluster health as a one-line summary and an exit code, for monitoring
//! and scripts.

use std::time::Duration;

use clap::Args;
use tokio::time::Instant;
use trimaran_diagnosis::{HealthState, Verdict};

use crate::connection::{Connection, ConnectionOptions};
use crate::diagnosis;
use crate::failure::{Failure, Result};
use crate::output::Printer;

/// The default timeout of `--wait`.
const WAIT_DEFAULT: &str = "60s";
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The exit code if the cluster's state cannot be determined.
const EXIT_CODE_UNKNOWN: u8 = 3;

/// Arguments of `trimaran health`.
#[derive(Debug, Args)]
#[command(
    after_help = "Exit codes: 0 healthy, 1 degraded (fully available, with reduced redundancy), 2 \
         critical (partly or fully unavailable), 3 unknown (no broker or no controller responds)."
)]
pub(crate) struct HealthArguments {
    /// Wait up to this long for the cluster to become healthy [default: 60s].
    #[arg(long, value_name = "TIME", num_args = 0..=1, default_missing_value = WAIT_DEFAULT,
          value_parser = crate::units::parse_duration)]
    wait: Option<Duration>,
}

impl HealthArguments {
    /// Runs the command. With `--wait`, it also waits for a stopped development cluster.
    pub(crate) async fn connect_and_run(
        self,
        options: &ConnectionOptions,
        printer: Printer,
    ) -> Result {
        let started = Instant::now();
        loop {
            let wait = self.wait.map(|wait| wait.saturating_sub(started.elapsed()));
            match options.connect() {
                Ok(connection) => return Self { wait }.run(&connection, printer).await,
                Err(failure) if failure.is_transient() && wait > Some(Duration::ZERO) => {
                    tokio::time::sleep(POLL_INTERVAL).await
                }
                Err(failure) => return Err(failure.with_exit_code(EXIT_CODE_UNKNOWN)),
            }
        }
    }

    async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let deadline = self.wait.map(|wait| Instant::now() + wait);
        let result = loop {
            let result = diagnosis::health(connection).await;
            let is_healthy =
                matches!(&result, Ok(verdict) if verdict.state == HealthState::Healthy);
            let is_final = is_healthy || result.as_ref().is_err_and(Failure::is_permanent);
            if is_final || deadline.is_none_or(|deadline| Instant::now() >= deadline) {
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
mod tests {
    use super::*;

    #[tokio::test]
    async fn unreachable_cluster_exits_with_the_unknown_code() {
        let free = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = free.local_addr().unwrap().to_string();
        drop(free);
        let connection = Connection::open(vec![address]).unwrap();
        let printer = Printer::to_stdout(crate::output::OutputFormat::Json);
        let failure = HealthArguments { wait: None }
            .run(&connection, printer)
            .await;
        let code = failure.unwrap_err().exit_code();
        assert_eq!(code, std::process::ExitCode::from(EXIT_CODE_UNKNOWN));
    }
}
