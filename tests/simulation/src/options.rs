//! The command line.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser};
use tracing_subscriber::filter::Targets;

use crate::cluster::{CONTROLLERS, Settings};
use crate::disasters::Disaster;
use crate::faults::FaultKind;
use crate::workloads::Workload;

const DURATION_DEFAULT: u64 = 300;

/// Runs Trimaran's controllers and brokers on a simulated clock, network and disk, with faults.
#[derive(Debug, Parser)]
#[command(name = "simulate")]
pub(crate) struct Options {
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    pub(crate) seed: u64,
    /// The number of consecutive seeds to run.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) seeds: u64,
    /// The number of seeds that run at once. The default is the number of processors.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) jobs: Option<u64>,
    /// Starts no further seed after this many real seconds.
    #[arg(long, value_name = "SECONDS")]
    pub(crate) time_limit: Option<u64>,
    /// Starts no further seed after a failure.
    #[arg(long)]
    pub(crate) fail_fast: bool,
    /// Runs each seed twice, and fails it if the traces differ.
    #[arg(long)]
    pub(crate) check_determinism: bool,
    /// Writes the summary to this file as JSON.
    #[arg(long, value_name = "FILE")]
    pub(crate) json: Option<PathBuf>,
    /// Prints the log events that match a filter such as `info` or `simulation=info,warn`.
    #[arg(long, value_name = "FILTER", value_parser = parse_filter, conflicts_with = "seeds")]
    pub(crate) log: Option<String>,
    /// Writes the clients' history to this file as JSON lines.
    #[arg(long, value_name = "FILE", conflicts_with = "seeds")]
    pub(crate) history: Option<PathBuf>,
    /// Fails a seed whose simulated time stands still for this many real seconds. The default is
    /// 60, and 3,600 with `--partitions`.
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) stall_limit: Option<u64>,
    /// Runs the seed in this process, and prints its report as JSON.
    #[arg(long, hide = true)]
    pub(crate) in_process: bool,
    #[command(flatten)]
    pub(crate) scenario: Scenario,
}

/// The options that determine a run together with its seed.
#[derive(Debug, Clone, Args)]
pub(crate) struct Scenario {
    /// The simulated time in which rounds of faults start.
    #[arg(long, value_name = "SECONDS", default_value_t = DURATION_DEFAULT)]
    pub(crate) duration: u64,
    /// The step of the simulated time instead of the one that the seed selects. It is also the
    /// least latency of a packet. Longer ticks run faster.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=50))]
    pub(crate) tick_ms: Option<u64>,
    /// The faults to inject instead of those that the seed selects. Without a value, none.
    #[arg(long, value_delimiter = ',', num_args = 0..)]
    pub(crate) faults: Option<Vec<FaultKind>>,
    /// The workloads to run instead of those that the seed selects. Without a value, none.
    #[arg(long, value_delimiter = ',', num_args = 0..)]
    pub(crate) workloads: Option<Vec<Workload>>,
    /// The number of brokers instead of the number that the seed selects.
    #[arg(long, value_parser = clap::value_parser!(u32).range(3..=1_000))]
    pub(crate) brokers: Option<u32>,
    /// Measures the controllers' load and the failover times of a cluster with this many
    /// partitions, instead of running workloads and faults.
    #[arg(long, requires = "brokers", conflicts_with_all = ["faults", "workloads", "history"])]
    pub(crate) partitions: Option<u32>,
    /// Runs two clusters that mirror each other in turn, with a promotion or a failover, a reversal
    /// and the way back. With `--disasters`, a standby follows the cluster that they strike instead.
    #[arg(long, conflicts_with_all = ["duration", "workloads", "partitions"])]
    pub(crate) mirrors: bool,
    /// Injects faults that the design does not tolerate, and checks that the cluster destroys no
    /// surviving record and reports every loss. Without a value, the seed selects the disasters.
    #[arg(
        long, value_delimiter = ',', num_args = 0..,
        conflicts_with_all = ["duration", "faults", "workloads", "partitions", "racks", "history"]
    )]
    pub(crate) disasters: Option<Vec<Disaster>>,
    /// Uses tiered storage in every seed, instead of two in five, or one in five with `--disasters`. A fault of the store implies it.
    /// With `--mirrors`, every seed restores the standby's backup, instead of one in ten.
    #[arg(long, conflicts_with = "partitions")]
    pub(crate) tiered: bool,
    /// Uses racks, and loses one while the disks are small, in every seed instead of one in five.
    #[arg(long, conflicts_with_all = ["mirrors", "brokers", "tiered"])]
    pub(crate) racks: bool,
}

impl Options {
    /// Returns the filter of `--log`, which selects nothing by default.
    pub(crate) fn log_filter(&self) -> Targets {
        let filter = self.log.as_deref();
        filter.and_then(|it| it.parse().ok()).unwrap_or_default()
    }

    /// Returns the arguments of the process that runs `seed`.
    pub(crate) fn child_arguments(&self, seed: u64) -> Vec<String> {
        let mut arguments = self.scenario.arguments(seed);
        arguments.push("--in-process".to_owned());
        arguments.extend(self.log.iter().map(|filter| format!("--log={filter}")));
        let history = self.history.iter();
        arguments.extend(history.map(|path| format!("--history={}", path.display())));
        arguments.extend(self.stall_limit.map(|it| format!("--stall-limit={it}")));
        arguments
    }
}

impl Scenario {
    /// Returns the cluster's settings: the defaults in the scale mode, and drawn ones otherwise.
    pub(crate) fn settings(&self, seed: u64) -> Settings {
        let mut settings = match self.partitions {
            Some(_) => Settings::defaults(),
            None if self.disasters.is_some() => Settings::draw_for_disasters(),
            None if self.mirrors => Settings::draw_small(),
            None => Settings::draw(),
        };
        let is_requested = |kind| self.faults.as_ref().is_some_and(|it| it.contains(&kind));
        if is_requested(FaultKind::WipedController) || is_requested(FaultKind::QuorumChange) {
            settings.controllers = CONTROLLERS;
        }
        settings.has_two_dirs |= is_requested(FaultKind::DirectoryMove);
        settings.heals |= is_requested(FaultKind::DestroyedBroker);
        let is_ordinary = self.partitions.is_none() && !self.mirrors && self.disasters.is_none();
        let needs_store = self.tiered || FaultKind::OF_STORE.into_iter().any(is_requested);
        let is_drawn =
            is_ordinary && !needs_store && self.brokers.is_none() && self.faults.is_none();
        if self.racks || (is_drawn && seed % 5 == 3) {
            settings.use_racks();
        } else if (is_ordinary && (needs_store || matches!(seed % 5, 2 | 4)))
            || (self.disasters.is_some() && (needs_store || seed.is_multiple_of(5)))
        {
            settings.draw_tiering();
        }
        settings.brokers = self.brokers.unwrap_or(settings.brokers);
        settings.tick = self.tick_ms.map_or(settings.tick, Duration::from_millis);
        settings
    }

    /// Returns the arguments that repeat the run of `seed`.
    pub(crate) fn arguments(&self, seed: u64) -> Vec<String> {
        let mut arguments = vec![format!("--seed={seed}")];
        arguments.extend(self.mirrors.then(|| "--mirrors".to_owned()));
        arguments.extend(self.disasters.as_deref().map(|it| list("--disasters", it)));
        arguments.extend(self.tiered.then(|| "--tiered".to_owned()));
        arguments.extend(self.racks.then(|| "--racks".to_owned()));
        if self.duration != DURATION_DEFAULT {
            arguments.push(format!("--duration={}", self.duration));
        }
        arguments.extend(self.tick_ms.map(|tick| format!("--tick-ms={tick}")));
        arguments.extend(self.faults.as_deref().map(|it| list("--faults", it)));
        arguments.extend(self.workloads.as_deref().map(|it| list("--workloads", it)));
        arguments.extend(self.brokers.map(|count| format!("--brokers={count}")));
        arguments.extend(self.partitions.map(|count| format!("--partitions={count}")));
        arguments
    }
}

fn list(option: &str, values: &[impl ToString]) -> String {
    if values.is_empty() {
        return option.to_owned();
    }
    let values: Vec<String> = values.iter().map(ToString::to_string).collect();
    format!("{option}={}", values.join(","))
}

fn parse_filter(text: &str) -> Result<String, String> {
    match text.parse::<Targets>() {
        Ok(_) => Ok(text.to_owned()),
        Err(error) => Err(format!(
            "{error}; use LEVEL or TARGET=LEVEL, separated by commas"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replay_arguments_repeat_the_scenario_and_omit_the_runner_options() {
        let line =
            "simulate --seeds 9 --tick-ms 2 --faults crash,full-disk --workloads --brokers 4";
        let options = Options::try_parse_from(line.split(' ')).unwrap();
        assert_eq!(
            options.scenario.arguments(7).join(" "),
            "--seed=7 --tick-ms=2 --faults=crash,full-disk --workloads --brokers=4"
        );
    }
}
