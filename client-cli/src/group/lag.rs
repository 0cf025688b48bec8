//! `trimaran group lag`: shows a group's lag per partition, once or repeatedly.

use std::io::IsTerminal as _;
use std::time::Duration;

use clap::Args;
use trimaran_api::paths;
use trimaran_api::rest::{LagData, ResourceList};
use trimaran_diagnosis::{LagFilter, LagReport, is_lag_incomplete};
use trimaran_types::{KafkaError, PartitionIndex, TopicName};

use super::group_path;
use crate::connection::{Connection, escape_segment};
use crate::diagnosis::now;
use crate::failure::{Failure, Result};
use crate::output::{OutputFormat, Printer, notice, table, timestamp};

/// The refresh interval of `--watch`.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);
/// The escape sequence that clears the terminal.
const CLEAR_SCREEN: &[u8] = b"\x1b[H\x1b[J";

/// The column headers for [`lag_cells`].
pub(super) const HEADER: [&str; 6] = [
    "TOPIC",
    "PARTITION",
    "CURRENT-OFFSET",
    "LOG-END-OFFSET",
    "LAG",
    "TIME-LAG",
];

/// Arguments of `trimaran group lag`.
#[derive(Debug, Args)]
pub(crate) struct LagArguments {
    /// The group.
    group: String,
    /// Only this topic.
    #[arg(short, long)]
    topic: Option<TopicName>,
    /// Only this partition of the topic.
    #[arg(short, long, requires = "topic")]
    partition: Option<u32>,
    /// Refresh every two seconds until Ctrl-C. With --output json, each measurement is one line.
    #[arg(short, long)]
    watch: bool,
}

impl LagArguments {
    /// Prints the lag once, or repeatedly with `--watch`.
    pub(super) async fn run(&self, connection: &Connection, printer: &mut Printer) -> Result {
        let mut report = self.measure(connection).await?;
        if !self.watch {
            return printer.result(&report, format_report);
        }
        loop {
            print_watch_update(&report, printer)?;
            report = loop {
                tokio::time::sleep(WATCH_INTERVAL).await;
                match self.measure(connection).await {
                    Ok(report) => break report,
                    Err(failure) if failure.has_kafka_error(KafkaError::GroupIdNotFound) => {
                        return Err(failure);
                    }
                    // Keep watching, because the broker may recover.
                    Err(failure) => notice(failure.message()),
                }
            };
        }
    }

    async fn measure(&self, connection: &Connection) -> Result<LagReport> {
        let filter = LagFilter {
            topic: self.topic.clone(),
            partition: self.partition.map(PartitionIndex),
        };
        let report = measure(connection, &self.group, filter).await?;
        if let Some(topic) = self.topic.as_ref().filter(|_| report.lags.is_empty()) {
            return Err(self.no_offsets_error(connection, topic).await);
        }
        Ok(report)
    }

    /// Builds the error for a topic without lag entries: either the topic or partition does not
    /// exist, or the group does not consume it.
    async fn no_offsets_error(&self, connection: &Connection, topic: &TopicName) -> Failure {
        let (mut path, mut subject) = (format!("topics/{topic}"), format!("topic {topic}"));
        if let Some(partition) = self.partition {
            path.push_str(&format!("/partitions/{partition}"));
            subject = format!("{topic}-{partition}");
        }
        match connection.get::<serde::de::IgnoredAny>(&path, &[]).await {
            Err(failure) => failure,
            Ok(_) => Failure::failed(format!(
                "group '{}' does not consume {subject} and has no committed offset for it",
                self.group
            ))
            .try_next(format!("trimaran group lag {}", self.group)),
        }
    }
}

/// Fetches a group's lag in the partitions that `filter` selects.
pub(super) async fn measure(
    connection: &Connection,
    group: &str,
    filter: LagFilter,
) -> Result<LagReport> {
    let path = paths::fill(paths::GROUP_LAG, &[&escape_segment(group)]);
    let mut query = Vec::from_iter(
        filter
            .topic
            .as_ref()
            .map(|topic| ("topic", topic.to_string())),
    );
    query.extend(
        filter
            .partition
            .map(|index| ("partition", index.to_string())),
    );
    match connection.get_optional(&path, &query).await {
        Ok(Some(report)) => Ok(report),
        Err(failure) if !failure.has_kafka_error(KafkaError::UnsupportedVersion) => Err(failure),
        // The broker or the group's coordinator may be of an earlier release, which serves the v3 API.
        Ok(None) | Err(_) => {
            let path = format!("{}/lags", group_path(connection, group).await?);
            let all: ResourceList<LagData> = connection.get(&path, &[]).await?;
            Ok(LagReport::new(group.to_owned(), now(), all.data, &filter))
        }
    }
}

fn print_watch_update(report: &LagReport, printer: &mut Printer) -> Result {
    if printer.format() == OutputFormat::Json {
        printer.json_line(report)?;
        return printer.flush();
    }
    let is_terminal = std::io::stdout().is_terminal();
    if is_terminal {
        printer.raw(CLEAR_SCREEN)?;
    }
    let at = timestamp(Some(report.measured_at));
    printer.line(&format!("{at}  group {}\n", report.group))?;
    printer.line(&format_report(report))?;
    if !is_terminal {
        printer.line("")?;
    }
    printer.flush()
}

fn format_report(report: &LagReport) -> String {
    if report.lags.is_empty() {
        return NO_OFFSETS_MESSAGE.to_owned();
    }
    let mut rows: Vec<_> = report.lags.iter().map(lag_cells).collect();
    let none = String::new;
    rows.push(vec![
        "TOTAL".to_owned(),
        none(),
        none(),
        none(),
        format_total(&report.lags, str::to_owned),
        match report.lags.iter().any(|lag| lag.lag.is_some()) {
            true => format_time_lag(report.max_lag_seconds),
            false => "-".to_owned(),
        },
    ]);
    table(&HEADER, rows)
}

/// Formats the total of `lags`, and marks it if it omits a partition. `with_unit` completes a number.
pub(super) fn format_total(lags: &[LagData], with_unit: impl Fn(&str) -> String) -> String {
    let total: i64 = lags.iter().filter_map(|lag| lag.lag).sum();
    match (!is_lag_incomplete(lags), total) {
        (true, _) => with_unit(&total.to_string()),
        (false, 0) => "unknown".to_owned(),
        (false, _) => format!("at least {}", with_unit(&total.to_string())),
    }
}

/// The message for a group without assignments or committed offsets.
pub(super) const NO_OFFSETS_MESSAGE: &str =
    "the group has no assigned partitions and no committed offsets";

/// Formats a partition's lag as table cells.
pub(super) fn lag_cells(lag: &LagData) -> Vec<String> {
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    vec![
        lag.topic_name.to_string(),
        lag.partition_id.to_string(),
        or_dash(lag.current_offset.map(|value| value.to_string())),
        or_dash(lag.log_end_offset.map(|value| value.to_string())),
        or_dash(lag.lag.map(|value| value.to_string())),
        or_dash(lag.lag_seconds.map(format_time_lag)),
    ]
}

/// Formats the age of the next record to consume, truncated to whole seconds.
fn format_time_lag(seconds: f64) -> String {
    let whole = Duration::try_from_secs_f64(seconds)
        .unwrap_or_default()
        .as_secs();
    humantime::format_duration(Duration::from_secs(whole)).to_string()
}

#[cfg(test)]
mod tests {
    use trimaran_types::Timestamp;

    use super::*;

    fn lag(partition: u32, current: Option<i64>, seconds: Option<f64>) -> LagData {
        serde_json::from_value(serde_json::json!({
            "kind": "KafkaConsumerLag", "metadata": { "self": "x" },
            "cluster_id": "AAAAAAAAAAAAAAAAAAAAAg", "consumer_group_id": "g", "topic_name": "t",
            "partition_id": partition, "current_offset": current, "log_end_offset": 7,
            "lag": current.map(|value| 7 - value), "lag_seconds": seconds, "consumer_id": "",
            "instance_id": null, "client_id": "",
        }))
        .unwrap()
    }

    #[test]
    fn unknown_values_are_dashes_and_last_row_is_the_total() {
        let lags = vec![
            lag(0, Some(2), Some(61.7)),
            lag(1, None, None),
            lag(2, Some(4), Some(0.4)),
        ];
        let report = LagReport {
            is_incomplete: true,
            group: "g".to_owned(),
            measured_at: Timestamp(0),
            total_lag: 8,
            max_lag_seconds: 61.7,
            lags,
        };
        let text = format_report(&report);
        let rows: Vec<Vec<&str>> = text
            .lines()
            .map(|line| line.split_whitespace().collect())
            .collect();
        assert_eq!(rows[0], HEADER);
        assert_eq!(rows[1], ["t", "0", "2", "7", "5", "1m", "1s"]);
        assert_eq!(rows[2], ["t", "1", "-", "7", "-", "-"]);
        assert_eq!(rows[3], ["t", "2", "4", "7", "3", "0s"]);
        assert_eq!(rows[4], ["TOTAL", "at", "least", "8", "1m", "1s"]);
    }
}
