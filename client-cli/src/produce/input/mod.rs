//! Decodes the input of `trimaran produce` and parses it into records.

mod decoded;
mod export_checks;
mod exports;
mod header_line;
mod json_source;
mod json_values;
mod line_parts;
mod quotes;
mod table;
mod text_lines;

use std::cell::RefCell;
use std::io::{BufRead as _, Read};
use std::path::Path;

use encoding_rs::Encoding;
use serde_json::value::RawValue;
use trimaran_rest_body::split_json_value;

pub(super) use line_parts::{KeyFormat, LineParts};
pub(super) use table::TableOptions;

use super::key_field::find_field;
use super::record_limit::RecordLimit;
use super::{BadLine, DataFormat, Datum, Header, ProduceRecord, RecordRef};
use crate::output::notice;
use decoded::DecodedText;
use export_checks::ExportChecks;
use exports::ExportForm;
use text_lines::TextLines;

/// The format of the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum InputFormat {
    /// One record per JSON value; a value may span lines. A multi-line array yields one record per
    /// element, while a single-line array is one value.
    Json,
    /// JSON arrays; each element is a record.
    JsonArray,
    /// Lines of text, stored without quotes.
    Text,
    /// A table with a header line. Each row becomes a JSON object whose fields are strings.
    Csv,
    /// Like csv, but separated by tabs.
    Tsv,
    /// An export of `trimaran consume --format json`, the HTTP API or the console. Copies the key, value, headers and
    /// timestamp. Keyless records stay grouped by their source partition.
    Record,
}

/// Options that control how input is converted to records.
#[derive(Debug, Clone, Default)]
pub(super) struct InputOptions {
    /// If `None`, the first line determines whether the input is JSON values or exported records.
    pub(super) format: Option<InputFormat>,
    pub(super) encoding: Option<&'static Encoding>,
    /// Whether the input is a file, and therefore a single document.
    pub(super) is_file: bool,
    /// Whether the file's name promises exactly one JSON value on each line.
    pub(super) has_value_on_each_line: bool,
    pub(super) keys: KeySource,
    /// Headers added to every record.
    pub(super) headers: Vec<Header>,
    /// How to parse the key, headers and null marker on each line.
    pub(super) parts: LineParts,
    pub(super) table: TableOptions,
    pub(super) limit: RecordLimit,
    pub(super) export_checks: RefCell<ExportChecks>,
}

/// Where keys come from.
#[derive(Debug, Clone, Default)]
pub(super) enum KeySource {
    /// The key is parsed from the line, if it has one.
    #[default]
    None,
    /// The key is this field of each value.
    Field(String),
    /// Every record has this key.
    Constant(Datum),
}

/// The reason why reading stopped before the end of the input.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum StopReason {
    /// A line is invalid or unreadable.
    Bad(BadLine),
    /// The caller needs no more records.
    Cancelled,
}

/// Callback that receives each record as it is read, and the 1-based number of the line on which it
/// starts.
pub(super) type RecordCallback<'a> = dyn FnMut(u64, RecordRef<'_>) -> Result<(), StopReason> + 'a;

/// Reads the JSON values of `input` as records keyed by `field`.
pub(crate) fn keyed_values(input: impl Read, field: &str) -> Result<Vec<ProduceRecord>, BadLine> {
    let plan = InputOptions {
        keys: KeySource::Field(field.to_owned()),
        ..InputOptions::default()
    };
    let mut records = Vec::new();
    let read = plan.read(input, &mut |_, record| {
        records.push(ProduceRecord::from_borrowed(record));
        Ok(())
    });
    match read {
        Err(StopReason::Bad(bad)) => Err(bad),
        Ok(()) | Err(StopReason::Cancelled) => Ok(records),
    }
}

impl From<BadLine> for StopReason {
    fn from(bad: BadLine) -> Self {
        Self::Bad(bad)
    }
}

impl InputFormat {
    /// Infers the format from the file extension, or returns `None` if it is not recognised.
    pub(super) fn from_extension(path: &Path) -> Option<Self> {
        let extension = path.extension()?.to_str()?.to_ascii_lowercase();
        match extension.as_str() {
            "csv" => Some(Self::Csv),
            "tsv" | "tab" => Some(Self::Tsv),
            "txt" | "log" => Some(Self::Text),
            _ => None,
        }
    }
}

impl InputOptions {
    /// Reads `input` until it ends or a line is invalid.
    pub(super) fn read(
        &self,
        input: impl Read,
        on_record: &mut RecordCallback<'_>,
    ) -> Result<(), StopReason> {
        let mut text = DecodedText::new(input, self.encoding);
        let format = self.format.unwrap_or(InputFormat::Json);
        let is_console_table = format == InputFormat::Record
            && text
                .fill_buf()
                .is_ok_and(|start| start.starts_with(b"partition,"));
        match format {
            _ if is_console_table => table::read(text, self, None, on_record),
            InputFormat::Csv => table::read(text, self, None, on_record),
            InputFormat::Tsv => table::read(text, self, Some(b'\t'), on_record),
            InputFormat::Text => {
                if text.fill_buf().is_ok_and(starts_with_export) {
                    self.warn_about_unrestored_export();
                }
                line_parts::read(TextLines::new(text, self.limit), self, false, on_record)
            }
            InputFormat::Json if self.parts.is_used() => {
                line_parts::read(TextLines::new(text, self.limit), self, true, on_record)
            }
            InputFormat::Json | InputFormat::JsonArray | InputFormat::Record => {
                json_values::read(TextLines::new(text, self.limit), self, on_record)?;
                if let Some(warning) = self.export_checks.borrow().final_warning() {
                    notice(&format!("warning: {warning}"));
                }
                Ok(())
            }
        }
    }

    fn warn_about_unrestored_export(&self) {
        if matches!(self.keys, KeySource::None) {
            notice(
                "note: the input looks like an export, but each entry is stored whole; to restore its records, use --format record",
            );
        }
    }

    /// Returns the record that [`Self::record`] would build from `text`, without allocating. Returns
    /// `None` unless `text` is exactly one JSON object, is within the size limit, and needs no
    /// conversion to another embedded format. It may also return `None` for a deeply nested object.
    fn borrow_object<'a>(&'a self, text: &'a str) -> Option<RecordRef<'a>> {
        if !text.starts_with('{') || text.len() > self.limit.record_bytes() {
            return None;
        }
        let validate = || split_json_value(text).filter(|(_, rest)| rest.is_empty());
        let key = match &self.keys {
            KeySource::None => validate().map(|_| None)?,
            KeySource::Constant(Datum::Json(key)) => validate().map(|_| Some(&**key))?,
            KeySource::Constant(_) => return None,
            KeySource::Field(_) if self.parts.key_format != KeyFormat::Json => return None,
            KeySource::Field(field) => {
                Some(find_field(text, field)?).filter(|it| it.get() != "null")
            }
        };
        Some(RecordRef {
            partition: None,
            key,
            value: text,
            timestamp: None,
            headers: &self.headers,
            format: DataFormat::Json,
        })
    }

    /// Builds a record from a JSON value.
    fn record(&self, line: u64, value: Box<RawValue>) -> Result<ProduceRecord, BadLine> {
        let record = match &self.keys {
            KeySource::None => ProduceRecord::new(None, Some(Datum::Json(value))),
            KeySource::Constant(key) => {
                ProduceRecord::keyed(Some(key.clone()), Some(Datum::Json(value)), line)?
            }
            KeySource::Field(field) => {
                ProduceRecord::with_key_field(value, line, field, self.parts.key_format)?
            }
        };
        Ok(record.with_headers(self.headers.iter().cloned()))
    }
}

fn starts_with_export(start: &[u8]) -> bool {
    let line = start
        .split(|byte| *byte == b'\n')
        .next()
        .unwrap_or_default();
    str::from_utf8(line).is_ok_and(|line| ExportForm::detect(line.trim()).is_some())
}

#[cfg(test)]
impl InputOptions {
    fn with_format(format: Option<InputFormat>) -> Self {
        Self {
            format,
            ..Self::default()
        }
    }

    /// Parses `text` and returns the serialised records with their line numbers, and the first
    /// error, if any.
    fn records(&self, text: &str) -> (Vec<(u64, String)>, Option<BadLine>) {
        let mut records = Vec::new();
        let result = self.read(text.as_bytes(), &mut |line, record| {
            records.push((line, record.to_json()));
            Ok(())
        });
        match result {
            Ok(()) => (records, None),
            Err(StopReason::Bad(bad)) => (records, Some(bad)),
            Err(StopReason::Cancelled) => unreachable!("the callback never cancels"),
        }
    }

    /// Parses `text` and asserts that every line is valid.
    fn parse_valid(&self, text: &str) -> Vec<(u64, String)> {
        let (records, bad) = self.records(text);
        assert_eq!(bad, None, "{text:?}");
        records
    }
}
