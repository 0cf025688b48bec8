//! [`Sink`]: decodes and formats the records that `trimaran consume` prints.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::decode::RecordDecoder;
use super::{ConsumeArguments, RecordFormat};
use crate::connection::Connection;
use crate::failure::Result;
use crate::output::{OutputFormat, Printer, notice};
use crate::partition_reader::ReadRecord;
use crate::record_json::{self, DataFormat, DataFormats};

/// Formats records until the requested count is reached.
#[derive(Debug)]
pub(super) struct Sink<'a> {
    arguments: &'a ConsumeArguments,
    buffer: Printer<Vec<u8>>,
    decoder: Option<RecordDecoder>,
    has_reported_mismatch: bool,
    has_reported_transactions: bool,
    remaining: u64,
}

impl<'a> Sink<'a> {
    pub(super) fn new(connection: &Connection, arguments: &'a ConsumeArguments) -> Self {
        let shows_keys = arguments.format == RecordFormat::Json || arguments.template.is_some();
        let decoder = || {
            RecordDecoder::new(
                connection,
                &arguments.topic,
                shows_keys,
                !arguments.avro_json,
            )
        };
        Self {
            arguments,
            buffer: Printer::new(OutputFormat::Table, Vec::new()),
            decoder: arguments.decode.then(decoder),
            has_reported_mismatch: false,
            has_reported_transactions: false,
            remaining: arguments.count.unwrap_or(u64::MAX),
        }
    }

    /// Returns how many more records may be printed.
    pub(super) fn remaining(&self) -> usize {
        usize::try_from(self.remaining).unwrap_or(usize::MAX)
    }

    /// Warns once if the export could turn aborted records into committed ones.
    pub(super) fn note_possible_transaction(&mut self) {
        if self.arguments.is_uncommitted_export()
            && !std::mem::replace(&mut self.has_reported_transactions, true)
        {
            notice(
                "warning: if the topic has transactions, the export includes the aborted records; to omit them, add --isolation read_committed",
            );
        }
    }

    /// Applies `--decode`. After a failure, it can be called again with the same records.
    pub(super) async fn decode(&mut self, records: &mut [ReadRecord]) -> Result {
        if let Some(decoder) = &mut self.decoder {
            for record in records {
                decoder.decode(record).await?;
            }
        }
        Ok(())
    }

    /// Returns the output for `records`, of which there may be at most [`Self::remaining`].
    pub(super) fn format(&mut self, records: &[ReadRecord]) -> Result<Vec<u8>> {
        assert!(
            records.len() <= self.remaining(),
            "more records than --count"
        );
        self.remaining -= records.len() as u64;
        for record in records {
            match (&self.arguments.template, self.arguments.format) {
                (Some(template), _) => self
                    .buffer
                    .raw(&template.render(&self.arguments.topic, record))?,
                (None, RecordFormat::Json) => self.write_json(record)?,
                (None, RecordFormat::Value) => self.write_value(record)?,
            }
        }
        Ok(self.buffer.take_output())
    }

    fn write_json(&mut self, record: &ReadRecord) -> Result {
        let formats = DataFormats {
            key: self.arguments.key_format,
            value: self.arguments.value_format,
        };
        let json = record_json::json(record, formats);
        if let Some(part) = json.mismatched_part(formats)
            && !std::mem::replace(&mut self.has_reported_mismatch, true)
        {
            notice(&format!(
                "the {part} at offset {} of partition {} does not fit --{part}-format; such {part}s \
                 are written in the form that {part}_type names",
                record.offset, record.partition
            ));
        }
        self.buffer.json_line(&json)
    }

    fn write_value(&mut self, record: &ReadRecord) -> Result {
        let value = record.value.as_deref().unwrap_or_default();
        if self.arguments.value_format == Some(DataFormat::Binary) {
            return self.buffer.line(&STANDARD.encode(value));
        }
        self.buffer.raw(value)?;
        self.buffer.raw(b"\n")
    }
}
