//! [`Options`]: the benchmark's command-line options.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Parser, ValueEnum};

use super::row::Row;

/// A part of the benchmark. The parts run in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Part {
    /// Time from starting six processes to the first acknowledged record.
    Start,
    /// Start-up time and idle memory of one `trimaran-server`, compared with a separate controller
    /// and broker.
    SingleNode,
    /// Memory and CPU usage of an idle cluster, with no partitions and with 10,000.
    Idle,
    /// Produce gaps when a partition leader is killed or paused, with few and many partitions.
    Failover,
    /// Produce and admin gaps when the active controller is killed.
    ControllerFailover,
    /// HTTP produce throughput, latency and server CPU cost.
    Produce,
    /// Kafka protocol batch throughput, compared with plain writes and reads of the same bytes.
    Kafka,
    /// One, three and eight consumers of the same records, with and without zero-copy reads.
    FanOut,
    /// Loading a file of small JSON lines with `trimaran produce`, and with kcat in each codec.
    FileLoad,
    /// Produce throughput and topic creation rate with three, four and six brokers.
    Brokers,
    /// The cost of TLS, of 10,000 ACLs and of HTTP Basic, each relative to a cluster or listener
    /// without it.
    Security,
    /// Schema lookups, metadata changes beside 100,000 schema versions, Avro over HTTP and
    /// validation, each relative to a baseline.
    Schemas,
    /// Pauses and failed requests while producing single records for minutes, synced and in memory,
    /// followed by leader kills.
    Sustained,
    /// Consumer groups: time to the first record, session expiry, commits, rebalances, idle members
    /// and coordinator loading.
    Groups,
    /// CPU time for delivering one record to an HTTP consumer of 30 and of 3,000 partitions, compared
    /// with a Kafka consumer.
    WideTopics,
    /// Queues: the share consumer's throughput compared with Apache Kafka, and the latency and
    /// throughput of HTTP workers.
    Queues,
    /// Startup time and resource usage of one broker with 10,000 partitions.
    Many,
    /// Catch-up time of a new replica, compared with a plain copy of the same bytes.
    CatchUp,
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
    /// Run the failover part with this partition count only
    #[arg(long, value_name = "COUNT")]
    partitions: Option<u32>,
    /// Connect the consumers of the fan-out part through a veth pair; needs an empty network namespace
    #[arg(long, requires = "only")]
    pub(crate) veth: bool,
    /// Broker setting for the produce and sustained parts; may be repeated
    #[arg(long = "broker", value_name = "KEY=VALUE", value_parser = parse_setting)]
    pub(crate) broker_settings: Vec<(String, String)>,
    /// Duration of each half of the sustained part, in seconds
    #[arg(long, value_name = "SECONDS")]
    sustained: Option<u64>,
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

    /// Number of cold starts to measure.
    pub(crate) const fn starts(&self) -> usize {
        if self.quick { 2 } else { 7 }
    }

    /// Number of kills in each failover benchmark.
    pub(crate) const fn kills(&self) -> usize {
        if self.quick { 3 } else { 20 }
    }

    /// Number of leader pauses in the failover part. Each lasts a session timeout.
    pub(crate) const fn pauses(&self) -> usize {
        if self.quick { 1 } else { 7 }
    }

    /// Partition counts with which the failover part runs.
    pub(crate) fn failover_sizes(&self) -> Vec<u32> {
        match self.partitions {
            Some(only) => vec![only],
            None if self.quick => vec![10],
            None => vec![10, 1_000, 10_000],
        }
    }

    /// Number of 128 KiB batches in each partition of the fan-out part.
    pub(crate) const fn fan_out_batches(&self) -> usize {
        if self.quick { 50 } else { 300 }
    }

    /// Broker counts of the clusters that the brokers part compares.
    pub(crate) const fn broker_counts(&self) -> &[u32] {
        if self.quick { &[3, 4] } else { &[3, 4, 6] }
    }

    /// Number of topics created sequentially. The concurrent run creates eight times as many.
    pub(crate) const fn created_topics(&self) -> u32 {
        if self.quick { 10 } else { 100 }
    }

    /// Number of bytes that the new replica must replicate in the catch-up part.
    pub(crate) const fn catch_up_bytes(&self) -> u64 {
        if self.quick {
            50_000_000
        } else {
            2_000_000_000
        }
    }

    /// Number of 1,000-partition topics in the controller memory benchmark.
    pub(crate) const fn controller_memory_topics(&self) -> u32 {
        if self.quick { 2 } else { 100 }
    }

    /// Partition count of the idle cluster, and the settling time before it is measured.
    pub(crate) const fn idle_partitions(&self) -> (u32, Duration) {
        match self.quick {
            true => (100, Duration::from_secs(1)),
            // Brokers check each new log once, a minute after startup.
            false => (10_000, Duration::from_secs(70)),
        }
    }

    /// Number of 1,000-partition topics in the single-broker benchmark.
    pub(crate) const fn many_topics(&self) -> u32 {
        if self.quick { 1 } else { 10 }
    }

    /// Number of group members that share 1,000 partitions.
    pub(crate) const fn group_members(&self) -> usize {
        if self.quick { 10 } else { 100 }
    }

    /// Number of groups with ten idle members each.
    pub(crate) const fn idle_groups(&self) -> usize {
        if self.quick { 50 } else { 1_000 }
    }

    /// Number of groups with 1,000 committed offsets each.
    pub(crate) const fn loaded_groups(&self) -> u32 {
        if self.quick { 10 } else { 100 }
    }

    /// Number of records that are loaded for the share consumers.
    pub(crate) const fn queue_records(&self) -> u32 {
        if self.quick { 200_000 } else { 1_000_000 }
    }

    /// Number of records sent to a waiting HTTP worker, a multiple of the nine pairs of brokers.
    pub(crate) const fn queue_latency_samples(&self) -> usize {
        if self.quick { 108 } else { 900 }
    }

    /// How long one row of the produce table is measured.
    pub(crate) const fn row_duration(&self) -> Duration {
        Duration::from_millis(if self.quick { 1_000 } else { 5_000 })
    }

    /// How long each half of the sustained part is measured.
    pub(crate) fn sustained_duration(&self) -> Duration {
        let default = if self.quick { 5 } else { 120 };
        Duration::from_secs(self.sustained.unwrap_or(default))
    }

    /// Unmeasured warm-up time before each measurement.
    pub(crate) const fn warm_up(&self) -> Duration {
        Duration::from_millis(if self.quick { 300 } else { 1_500 })
    }

    /// Number of pairs of rounds for each load with and without TLS.
    pub(crate) const fn tls_pairs(&self) -> usize {
        if self.quick { 6 } else { 20 }
    }

    /// Number of pairs of rounds for each load that measures the CPU time of ACLs or of a login.
    pub(crate) const fn cpu_pairs(&self) -> usize {
        if self.quick { 40 } else { 200 }
    }

    /// Number of versions that the schemas part registers, a multiple of 1,000.
    pub(crate) const fn schema_versions(&self) -> u32 {
        if self.quick { 2_000 } else { 100_000 }
    }

    /// Number of pairs of rounds for each comparison of the schemas part.
    pub(crate) const fn schema_pairs(&self) -> usize {
        if self.quick { 3 } else { 15 }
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
        let some = parse(&["--only", "controller-failover", "--row", "500/all/64"]).unwrap();
        let selected: Vec<_> = parts
            .iter()
            .filter(|part| some.is_selected(**part))
            .collect();
        assert_eq!(selected, [&Part::ControllerFailover]);
        let rows: Vec<_> = Row::all()
            .into_iter()
            .filter(|row| some.is_row_selected(*row))
            .collect();
        assert_eq!(
            rows.iter().map(Row::to_string).collect::<Vec<_>>(),
            ["500/all/64"]
        );
        let long = parse(&["--quick", "--sustained", "1800"]).unwrap();
        assert_eq!(long.sustained_duration(), Duration::from_secs(1_800));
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
            (&["--only", "nothing"], "controller-failover"),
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
