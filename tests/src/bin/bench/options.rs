//! [`Options`]: the benchmark's command-line options.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Parser, ValueEnum};

use super::row::Row;

/// A part of the benchmark. The parts run in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Part {
    /// HTTP produce throughput, latency and server CPU cost.
    Produce,
    /// One, three and eight consumers of the same records, with and without zero-copy reads.
    FanOut,
    /// How fast one HTTP worker finishes a backlog, in a group under `/v1` and as a v2 consumer.
    Groups,
    /// CPU time for delivering one record to an HTTP consumer of 30 and of 3,000 partitions, compared
    /// with a Kafka consumer.
    WideTopics,
    /// Startup time and resource usage of one broker with 10,000 partitions.
    Many,
    /// Controller memory with 100,000 partitions.
    ControllerMemory,
    /// CPU time of plans, views, joins and fetches, at one size and at ten times that size.
    Growth,
}

/// Measures a cluster of six real processes on this machine.
///
/// Absolute times differ between machines and moments: compare the ratios to the baseline of the
/// same run.
#[derive(Debug, Parser)]
#[command(name = "bench")]
pub(crate) struct Options {
    /// Run fewer and shorter rounds
    #[arg(long)]
    quick: bool,
    /// Run only this part
    #[arg(long, value_name = "PART")]
    only: Option<Part>,
    /// Run only this row of the produce part, given as RECORDS/ACKS/CONNECTIONS
    #[arg(long, value_name = "ROW", value_parser = Row::named, long_help = row_help())]
    row: Option<Row>,
    /// Connect the consumers of the fan-out part through a veth pair; needs an empty network namespace
    #[arg(long, requires = "only")]
    pub(crate) veth: bool,
    /// Broker setting for the produce part; may be repeated
    #[arg(long = "broker", value_name = "KEY=VALUE", value_parser = parse_setting)]
    pub(crate) broker_settings: Vec<(String, String)>,
    /// Output file for the results as JSON
    #[arg(long, value_name = "FILE", default_value_os_t = default_json())]
    pub(crate) json: PathBuf,
}

fn row_help() -> String {
    let row_names = Row::names();
    format!("Run only this row of the produce part, given as RECORDS/ACKS/CONNECTIONS: {row_names}")
}

fn default_json() -> PathBuf {
    std::env::temp_dir().join("trimaran-bench.json")
}

fn parse_setting(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err("expected KEY=VALUE".to_owned()),
    }
}

impl Options {
    pub(crate) fn is_selected(&self, part: Part) -> bool {
        self.only.is_none_or(|only| only == part)
    }

    /// Returns whether to run `row`. All rows run unless `--row` is given.
    pub(crate) fn is_row_selected(&self, row: Row) -> bool {
        self.row.is_none_or(|selected| selected == row)
    }

    /// Factor of the sizes in the growth part.
    pub(crate) const fn growth_scale(&self) -> u32 {
        if self.quick { 1 } else { 10 }
    }

    /// Number of 128 KiB batches in each partition of the fan-out part.
    pub(crate) const fn fan_out_batches(&self) -> usize {
        if self.quick { 50 } else { 300 }
    }

    /// Number of 1,000-partition topics in the controller memory benchmark.
    pub(crate) const fn controller_memory_topics(&self) -> u32 {
        if self.quick { 2 } else { 100 }
    }

    /// Number of 1,000-partition topics in the single-broker benchmark.
    pub(crate) const fn many_topics(&self) -> u32 {
        if self.quick { 1 } else { 10 }
    }

    /// How long one row of the produce table is measured.
    pub(crate) const fn row_duration(&self) -> Duration {
        Duration::from_millis(if self.quick { 1_000 } else { 5_000 })
    }

    /// Unmeasured warm-up time before each measurement.
    pub(crate) const fn warm_up(&self) -> Duration {
        Duration::from_millis(if self.quick { 300 } else { 1_500 })
    }

    /// Number of rounds per measurement. The median is reported.
    pub(crate) const fn rounds(&self) -> usize {
        if self.quick { 1 } else { 3 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(arguments: &[&str]) -> Result<Options, String> {
        let line = [&["bench"], arguments].concat();
        Options::try_parse_from(line).map_err(|error| error.to_string())
    }

    #[test]
    fn options_select_parts_and_default_to_all() {
        let all = parse(&[]).unwrap();
        let parts = Part::value_variants();
        assert!(parts.iter().all(|part| all.is_selected(*part)) && !all.quick);
        assert!(Row::all().into_iter().all(|row| all.is_row_selected(row)));
        let some = parse(&["--only", "controller-memory", "--row", "500/all/64"]).unwrap();
        let selected: Vec<_> = parts
            .iter()
            .filter(|part| some.is_selected(**part))
            .collect();
        assert_eq!(selected, [&Part::ControllerMemory]);
        let rows: Vec<_> = Row::all()
            .into_iter()
            .filter(|row| some.is_row_selected(*row))
            .collect();
        assert_eq!(
            rows.iter().map(Row::to_string).collect::<Vec<_>>(),
            ["500/all/64"]
        );
        let set = parse(&["--broker", "a.b=1", "--broker", "c=x=y"]).unwrap();
        let expected = [("a.b", "1"), ("c", "x=y")];
        assert_eq!(
            set.broker_settings,
            expected.map(|(key, value)| (key.into(), value.into()))
        );
    }

    #[test]
    fn invalid_arguments_list_the_valid_values() {
        for (arguments, expected_fragment) in [
            (&["--row", "2/all/64"][..], "1/leader/1, 1/all/1"),
            (&["--row", "2/all/64"], "no row is called '2/all/64'"),
            (&["--only", "nothing"], "controller-memory"),
            (&["--broker", "a"], "expected KEY=VALUE"),
            (&["--fast"], "unexpected argument '--fast'"),
            (&["--help"], "--row <ROW>"),
            (&["--help"], "500/all/64"),
        ] {
            let error = parse(arguments).unwrap_err();
            assert!(error.contains(expected_fragment), "{arguments:?}: {error}");
        }
    }
}
