//! `trimaran consume`: writes the records of a topic to standard output.
//!
//! `reader` runs every form of the command: it decides what to request, what a failure means and when to stop.
//! `positions` is its state. Its records come from polls of single partitions, from `search` or from `group`.

mod decode;
mod filter;
mod group;
mod marks;
mod outage;
mod positions;
mod reader;
mod requests;
mod search;
mod sink;
mod start;
mod template;

use clap::{Args, ValueEnum};
use trimaran_api::replica::Isolation;
use trimaran_api::rest::search::SearchFilter;
use trimaran_types::{Timestamp, TopicName};

pub(crate) use search::latest_matches;
pub(crate) use start::{StartPosition, parse_time, reject_time_as_offset};

use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::{OutputFormat, Printer};
use crate::record_json::DataFormat;
use sink::Sink;
use template::Template;

/// The number of partitions whose offsets are requested concurrently. Concurrency matters for
/// topics with thousands of mostly empty partitions. A broker may query the controllers for each
/// request, and allows 64 concurrent queries.
pub(crate) const CONCURRENT_OFFSET_REQUESTS: usize = 16;

/// Arguments of `trimaran consume`.
#[derive(Debug, Args)]
pub(crate) struct ConsumeArguments {
    /// The topic.
    pub(crate) topic: TopicName,
    /// Read only this partition. Default: all partitions, one after another.
    #[arg(short, long)]
    pub(crate) partition: Option<u32>,
    /// Start position in each partition: earliest, latest, an offset, -10 for ten offsets before
    /// the end, or a time such as 2026-11-21T10:00:00Z or -1h. A number is always an offset.
    #[arg(short, long, default_value = "earliest", allow_hyphen_values = true)]
    pub(crate) from: StartPosition,
    /// Start each partition at its first record at or after this time, or at the end if there is
    /// none. Accepts ISO 8601 (2026-11-21T10:00:00Z, 2026-11-21T11:00+01:00), milliseconds since
    /// 1970, or a relative time (-1h, -90s). A date or time without a zone is in UTC.
    #[arg(
        long,
        value_name = "TIME",
        value_parser = parse_time,
        allow_hyphen_values = true,
        conflicts_with = "from"
    )]
    pub(crate) from_time: Option<Timestamp>,
    /// Stop each partition before this position, which is written as for --from. Default: the
    /// partition's current end.
    #[arg(long, allow_hyphen_values = true, conflicts_with_all = ["follow", "group"])]
    pub(crate) to: Option<StartPosition>,
    /// Stop each partition before its first record at or after this time, which is written as for
    /// --from-time.
    #[arg(
        long,
        value_name = "TIME",
        value_parser = parse_time,
        allow_hyphen_values = true,
        conflicts_with_all = ["to", "follow", "group"]
    )]
    pub(crate) to_time: Option<Timestamp>,
    /// Stop after this many records.
    #[arg(short = 'n', long)]
    pub(crate) count: Option<u64>,
    /// Keep waiting for new records after reaching the end, also in partitions that are added, and
    /// through outages. Order is preserved within each partition.
    #[arg(long)]
    pub(crate) follow: bool,
    /// Fail if the remaining partitions cannot be read for this many seconds. With --follow, the
    /// default is to wait indefinitely, and otherwise 20.
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(0..=86_400))]
    pub(crate) timeout_s: Option<u64>,
    /// Read as a member of this consumer group: resume from its committed offsets, share partitions
    /// with other members, and commit the records that were printed. A record in a pipe counts as printed,
    /// so use --count instead of head.
    #[arg(short, long, value_name = "GROUP", conflicts_with_all = ["partition", "from_time"])]
    pub(crate) group: Option<String>,
    /// Print only the records that match: key=KEY, header.NAME, header.NAME=VALUE, value.PATH,
    /// value.PATH=VALUE (a JSON field, such as value.user.tags.0=new), or text=TEXT (anywhere in
    /// the key, value or headers). If repeated, all filters must match. The broker scans the
    /// partitions together, and the scanned offsets are reported on standard error.
    #[arg(
        long = "filter",
        value_name = "EXPR",
        value_parser = filter::parse,
        conflicts_with = "group"
    )]
    pub(crate) filters: Vec<SearchFilter>,
    /// Convert Avro, Protobuf and JSON Schema data to JSON, with the registered schema that each
    /// key or value names. Other data is written unchanged. --filter then matches the decoded data.
    #[arg(long)]
    pub(crate) decode: bool,
    /// Show Avro's decimals, dates and times as the bytes and numbers that they are stored as.
    #[arg(long, requires = "decode")]
    pub(crate) avro_json: bool,
    /// The isolation level for transactional records.
    #[arg(long, value_enum, default_value_t = IsolationLevel::ReadUncommitted)]
    pub(crate) isolation: IsolationLevel,
    /// The output format of each record.
    #[arg(long, value_enum, default_value_t = RecordFormat::Value)]
    pub(crate) format: RecordFormat,
    /// Write each record with this template: %v or %s value, %k key, %h headers, %t topic, %p partition,
    /// %o offset, %T timestamp, %K and %S the sizes of key and value, %% a percent sign. \n, \r, \t, \0
    /// and \\ are escapes, and no newline is added. For example: '%p:%o\t%k\t%v\n'.
    #[arg(long, conflicts_with_all = ["format", "key_format", "value_format"])]
    pub(crate) template: Option<Template>,
    /// How --format json writes keys; default: JSON if a key is valid JSON, else text, else binary. A key
    /// that does not fit is written in a form that preserves it, and key_type names that form.
    #[arg(long, value_enum)]
    pub(crate) key_format: Option<DataFormat>,
    /// How --format json writes values, with the same choices and default as --key-format. With
    /// --format value, binary writes base64, and text and json write the bytes unchanged.
    #[arg(long, value_enum)]
    pub(crate) value_format: Option<DataFormat>,
}

/// Kafka's `isolation.level`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "snake_case")]
pub(crate) enum IsolationLevel {
    /// All records.
    ReadUncommitted,
    /// Only committed records, up to the first open transaction.
    ReadCommitted,
}

impl From<IsolationLevel> for Isolation {
    fn from(level: IsolationLevel) -> Self {
        match level {
            IsolationLevel::ReadUncommitted => Self::ReadUncommitted,
            IsolationLevel::ReadCommitted => Self::ReadCommitted,
        }
    }
}

/// The output format of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum RecordFormat {
    /// The raw bytes of the value, followed by a newline.
    Value,
    /// One line of JSON with partition, offset, timestamp, key, value and headers. key_type and
    /// value_type give the encoding: JSON, STRING (stored without quotes), BINARY (in base64), or
    /// null if absent; a value without a type is a tombstone. `trimaran produce` accepts this
    /// format.
    Json,
}

impl ConsumeArguments {
    pub(crate) async fn run(mut self, connection: &Connection, printer: Printer) -> Result {
        // The global `-o json` option also selects JSON records.
        if printer.format() == OutputFormat::Json {
            self.format = RecordFormat::Json;
        }
        self.validate()?;
        reader::run(connection, &self, Sink::new(connection, &self)).await
    }

    fn validate(&self) -> Result {
        if self.key_format.is_some() && self.format != RecordFormat::Json {
            let message = "--key-format has no effect, because --format value writes no keys";
            return Err(Failure::usage(message).try_next("the same command with --format json"));
        }
        if self.template.is_some() && self.format == RecordFormat::Json {
            return Err(Failure::usage(
                "--template and --output json exclude each other",
            ));
        }
        if let (StartPosition::Since(start), Some(StartPosition::Since(end))) =
            (self.start(), self.end())
            && end < start
        {
            return Err(Failure::usage("the end time is before the start time"));
        }
        match (&self.group, self.from) {
            (None, _) | (_, StartPosition::Earliest | StartPosition::Latest) => Ok(()),
            (Some(group), _) => {
                let message = "a group resumes from its committed offsets: with --group, --from must be \
                     earliest or latest and applies only to partitions without one";
                let next = format!(
                    "trimaran group seek {group} --topic {} --to OFFSET",
                    self.topic
                );
                Err(Failure::usage(message).try_next(next))
            }
        }
    }

    fn start(&self) -> StartPosition {
        self.from_time.map_or(self.from, StartPosition::Since)
    }

    fn end(&self) -> Option<StartPosition> {
        self.to_time.map(StartPosition::Since).or(self.to)
    }

    /// Returns whether the output is an export that should have all records up to the end of the log.
    fn is_export_to_the_end(&self) -> bool {
        self.format == RecordFormat::Json
            && !self.follow
            && self.count.is_none()
            && self.end().is_none()
    }

    /// Returns whether the output is an export that includes the records of aborted transactions.
    fn is_uncommitted_export(&self) -> bool {
        self.format == RecordFormat::Json && self.isolation == IsolationLevel::ReadUncommitted
    }
}
