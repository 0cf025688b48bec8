//! `trimaran consume`: writes the records of a topic to standard output.

mod decode;
mod filter;
mod follow;
mod group;
mod search;
mod start;

use std::io::{BufWriter, Stdout, Write};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, ValueEnum};
use futures_util::future::join_all;
use trimaran_api::replica::Isolation;
use trimaran_api::rest::search::SearchFilter;
use trimaran_api::rest::{OffsetsV2, TopicV2};
use trimaran_types::{Offset, PartitionIndex, Timestamp, TopicName};

pub(crate) use search::latest_matches;
pub(crate) use start::{StartPosition, parse_time, reject_time_as_offset};

use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::{OutputFormat, Printer, notice};
use crate::partition_reader::{PartitionReader, ReadRecord};
use crate::record_json::{self, DataFormat, DataFormats};
use decode::RecordDecoder;

/// The long-poll wait of a read below the end offset. The data exists, so the wait only has to
/// cover a leader change.
const READ_WAIT: Duration = Duration::from_secs(1);

/// The number of consecutive empty reads before the end offset after which the command fails.
const EMPTY_READS_MAX: usize = 5;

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
    /// Start position in each partition: earliest, latest, an offset, -10 for ten records before
    /// the end, or a time in the format of --from-time.
    #[arg(short, long, default_value = "earliest", allow_hyphen_values = true)]
    pub(crate) from: StartPosition,
    /// Start each partition at its first record at or after this time, or at the end if there is
    /// none. Accepts ISO 8601 (2026-11-21T10:00:00Z, 2026-11-21T11:00+01:00), milliseconds since
    /// 1970, or a relative time (-1h, -90s).
    #[arg(
        long,
        value_name = "TIME",
        value_parser = parse_time,
        allow_hyphen_values = true,
        conflicts_with = "from"
    )]
    pub(crate) from_time: Option<Timestamp>,
    /// Stop after this many records.
    #[arg(short = 'n', long)]
    pub(crate) count: Option<u64>,
    /// Keep waiting for new records after reaching the end. Order is preserved within each
    /// partition.
    #[arg(long)]
    pub(crate) follow: bool,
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
    pub(crate) async fn run(self, connection: &Connection, printer: Printer) -> Result {
        // The global `-o json` option also selects JSON records.
        let is_json = self.format == RecordFormat::Json || printer.format() == OutputFormat::Json;
        let format = if is_json {
            RecordFormat::Json
        } else {
            RecordFormat::Value
        };
        if self.key_format.is_some() && !is_json {
            let message = "--key-format has no effect, because --format value writes no keys";
            return Err(Failure::usage(message).try_next("the same command with --format json"));
        }
        if let Some(group) = &self.group {
            let buffer = Printer::new(printer.format(), Vec::new());
            let mut sink = self.sink(connection, format, buffer);
            return group::run(connection, &self, group, &mut sink).await;
        }
        let mut sink = self.sink(connection, format, printer);
        if !self.filters.is_empty() {
            return search::run(connection, &self, &mut sink).await;
        }
        let partitions = self.partitions(connection).await?;
        if self.follow {
            return follow::run(connection, &self, &partitions, &mut sink).await;
        }
        self.read_all(connection, &partitions, &mut sink).await
    }

    fn sink<W: Write>(
        &self,
        connection: &Connection,
        format: RecordFormat,
        printer: Printer<W>,
    ) -> Sink<W> {
        let is_json = format == RecordFormat::Json;
        Sink {
            printer,
            format,
            data_formats: DataFormats {
                key: self.key_format,
                value: self.value_format,
            },
            decoder: self
                .decode
                .then(|| RecordDecoder::new(connection, &self.topic, is_json, !self.avro_json)),
            has_reported_mismatch: false,
            has_reported_gaps: false,
            remaining: self.count.unwrap_or(u64::MAX),
        }
    }

    /// Reads the partitions one after another, each up to its end offset.
    async fn read_all(
        &self,
        connection: &Connection,
        partitions: &[PartitionIndex],
        sink: &mut Sink,
    ) -> Result {
        let (mut out_of_range, mut any_in_range, mut skipped) = (None, false, 0);
        for partitions in partitions.chunks(CONCURRENT_OFFSET_REQUESTS) {
            let resolve_start = |partition: &PartitionIndex| {
                let isolation = self.isolation.into();
                self.start()
                    .resolve(connection, &self.topic, *partition, isolation)
            };
            let starts = join_all(partitions.iter().map(resolve_start)).await;
            for (partition, start) in partitions.iter().zip(starts) {
                if sink.remaining == 0 {
                    return Ok(());
                }
                let (bounds, from) = start?;
                let end = bounds.end_offset;
                if from > end {
                    skipped += 1;
                    out_of_range.get_or_insert_with(|| {
                        offset_out_of_range(&self.topic, *partition, from, &bounds)
                    });
                    continue;
                }
                any_in_range = true;
                self.read_to_end(connection, *partition, from, end, sink)
                    .await?;
            }
        }
        // Fail if the offset is out of range in every partition, because empty output would look
        // like success.
        match out_of_range {
            Some(failure) if !any_in_range => return Err(failure),
            Some(failure) => notice(&format!(
                "warning: {skipped} of the partitions end before that offset; {}",
                failure.message()
            )),
            None => {}
        }
        Ok(())
    }

    fn start(&self) -> StartPosition {
        self.from_time.map_or(self.from, StartPosition::Since)
    }

    async fn partitions(&self, connection: &Connection) -> Result<Vec<PartitionIndex>> {
        if let Some(partition) = self.partition {
            return Ok(vec![PartitionIndex(partition)]);
        }
        let topic: TopicV2 = connection
            .get(&format!("topics/{}", self.topic), &[])
            .await?;
        Ok(topic
            .partitions
            .iter()
            .map(|partition| partition.partition)
            .collect())
    }

    /// Reads a partition from an offset up to the end offset observed at the start.
    async fn read_to_end(
        &self,
        connection: &Connection,
        partition: PartitionIndex,
        from: Offset,
        end: Offset,
        sink: &mut Sink,
    ) -> Result {
        let mut reader = PartitionReader::new(connection, &self.topic, partition, from)
            .with_isolation(self.isolation.into());
        let (mut empty_reads, mut record_count) = (0, 0);
        while reader.position() < end && sink.remaining > 0 {
            // Do not wait for records after the end offset.
            let wait = if empty_reads == 0 {
                Duration::ZERO
            } else {
                READ_WAIT
            };
            let mut records = reader.read(wait).await?;
            empty_reads = if records.is_empty() {
                empty_reads + 1
            } else {
                0
            };
            if empty_reads == EMPTY_READS_MAX {
                return Err(no_progress_error(
                    &self.topic,
                    partition,
                    reader.position(),
                    end,
                ));
            }
            records.retain(|record| record.offset < end);
            sink.decode(&mut records).await?;
            sink.write(&records)?;
            record_count += records.len() as u64;
        }
        // The markers of transactions leave gaps in the offsets, and so does compaction.
        let has_gaps = record_count < reader.position().min(end).0.abs_diff(from.0);
        let is_uncommitted_export =
            sink.format == RecordFormat::Json && self.isolation == IsolationLevel::ReadUncommitted;
        if has_gaps
            && is_uncommitted_export
            && !std::mem::replace(&mut sink.has_reported_gaps, true)
        {
            notice(
                "warning: if the topic has transactions, the export includes the aborted records; to omit them, add --isolation read_committed",
            );
        }
        Ok(())
    }
}

/// Builds the error for a start offset beyond the end of the partition.
fn offset_out_of_range(
    topic: &TopicName,
    partition: PartitionIndex,
    from: Offset,
    bounds: &OffsetsV2,
) -> Failure {
    let OffsetsV2 {
        beginning_offset: start,
        end_offset: end,
    } = bounds;
    Failure::failed(format!(
        "{topic}-{partition} has records from offset {start} up to {end} (excluded), none at {from}"
    ))
    .try_next(format!(
        "trimaran consume {topic} --partition {partition} --from {start}   (or --from earliest)"
    ))
}

fn no_progress_error(
    topic: &TopicName,
    partition: PartitionIndex,
    position: Offset,
    end: Offset,
) -> Failure {
    Failure::failed(format!(
        "{topic}-{partition} returned no records at offset {position} in {EMPTY_READS_MAX} reads, \
         although it ends at {end}"
    ))
    .try_next(format!("trimaran topic describe {topic}"))
}

/// Prints records until the requested count is reached.
#[derive(Debug)]
struct Sink<W: Write = BufWriter<Stdout>> {
    printer: Printer<W>,
    format: RecordFormat,
    data_formats: DataFormats,
    decoder: Option<RecordDecoder>,
    has_reported_mismatch: bool,
    has_reported_gaps: bool,
    remaining: u64,
}

impl<W: Write> Sink<W> {
    /// Applies `--decode` to those of the records that [`Sink::write`] will print.
    async fn decode(&mut self, records: &mut [ReadRecord]) -> Result {
        let count = usize::try_from(self.remaining).unwrap_or(usize::MAX);
        if let Some(decoder) = &mut self.decoder {
            for record in records.iter_mut().take(count) {
                decoder.decode(record).await?;
            }
        }
        Ok(())
    }

    fn write<'a>(&mut self, records: impl IntoIterator<Item = &'a ReadRecord>) -> Result {
        for record in records {
            if self.remaining == 0 {
                break;
            }
            self.remaining -= 1;
            match self.format {
                RecordFormat::Json => self.write_json(record)?,
                RecordFormat::Value => self.write_value(record)?,
            }
        }
        self.printer.flush()
    }

    fn write_json(&mut self, record: &ReadRecord) -> Result {
        let json = record_json::json(record, self.data_formats);
        if let Some(part) = json.mismatched_part(self.data_formats)
            && !std::mem::replace(&mut self.has_reported_mismatch, true)
        {
            notice(&format!(
                "the {part} at offset {} of partition {} does not fit --{part}-format; such {part}s \
                 are written in the form that {part}_type names",
                record.offset, record.partition
            ));
        }
        self.printer.json_line(&json)
    }

    fn write_value(&mut self, record: &ReadRecord) -> Result {
        let value = record.value.as_deref().unwrap_or_default();
        if self.data_formats.value == Some(DataFormat::Binary) {
            return self.printer.line(&STANDARD.encode(value));
        }
        self.printer.raw(value)?;
        self.printer.raw(b"\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn out_of_range_error_reports_the_offset_bounds() {
        let bounds = OffsetsV2 {
            beginning_offset: Offset(3),
            end_offset: Offset(9),
        };
        let topic = TopicName::new("t").unwrap();
        let failure = offset_out_of_range(&topic, PartitionIndex(1), Offset(999), &bounds);
        assert_eq!(
            failure.message(),
            "t-1 has records from offset 3 up to 9 (excluded), none at 999"
        );
    }
}
