//! The input as records: decoded, then read in the format that it has.

mod decoded;
mod header_line;
mod json_source;
mod json_values;
mod line_parts;
mod table;
mod text_lines;

use std::io::Read;
use std::path::Path;

use encoding_rs::Encoding;
use serde_json::value::RawValue;

pub(super) use line_parts::{KeyFormat, LineParts};
pub(super) use table::TableForm;

use super::record_limit::RecordLimit;
use super::{BadLine, Datum, Header, ProduceRecord};
use decoded::DecodedText;
use text_lines::TextLines;

/// What the input is made of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum InputFormat {
    /// JSON values, each one record: one a line, or over several lines. Of an array over several lines
    /// each element is a record; one on a single line is a value.
    Json,
    /// JSON arrays; each element is a record.
    JsonArray,
    /// Lines of text, stored without quotes.
    Text,
    /// A table with a header line; each row is a JSON object, each of its fields a string as written.
    Csv,
    /// The same with tabs.
    Tsv,
    /// What `trimaran consume --format json` writes: copies key, value, headers and timestamp. Records
    /// without a key stay together by their partition.
    Record,
}

/// How records are made of the input.
#[derive(Debug, Clone, Default)]
pub(super) struct Plan {
    /// Absent: JSON values, or records where the first line is one.
    pub(super) format: Option<InputFormat>,
    pub(super) encoding: Option<&'static Encoding>,
    /// Whether it is a file of its own, and so one document.
    pub(super) is_file: bool,
    pub(super) keys: Keys,
    /// Headers of every record.
    pub(super) headers: Vec<Header>,
    /// What stands on a line beside the value.
    pub(super) parts: LineParts,
    pub(super) table: TableForm,
    pub(super) limit: RecordLimit,
}

/// Where keys come from.
#[derive(Debug, Clone, Default)]
pub(super) enum Keys {
    /// From the line or nowhere.
    #[default]
    None,
    /// This field of each value.
    Field(String),
    /// The same for all.
    Constant(Datum),
}

/// A record and the line where it begins, from 1.
pub(super) type Found = (u64, ProduceRecord);

/// Why reading ends before the input does.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// It cannot go on.
    Bad(BadLine),
    /// Nobody wants more.
    Unwanted,
}

/// Takes each record as it is read.
pub(super) type Take<'a> = dyn FnMut(Found) -> Result<(), Stop> + 'a;

/// The JSON values of `input`, each with the key that its `field` is.
pub(crate) fn keyed_values(input: impl Read, field: &str) -> Result<Vec<ProduceRecord>, BadLine> {
    let plan = Plan {
        keys: Keys::Field(field.to_owned()),
        ..Plan::default()
    };
    let mut records = Vec::new();
    let read = plan.read(input, &mut |(_, record)| {
        records.push(record);
        Ok(())
    });
    match read {
        Err(Stop::Bad(bad)) => Err(bad),
        Ok(()) | Err(Stop::Unwanted) => Ok(records),
    }
}

impl From<BadLine> for Stop {
    fn from(bad: BadLine) -> Self {
        Self::Bad(bad)
    }
}

impl InputFormat {
    /// What the ending of a file's name says; `None` where it says nothing.
    pub(super) fn of_name(path: &Path) -> Option<Self> {
        let ending = path.extension()?.to_str()?.to_ascii_lowercase();
        match ending.as_str() {
            "csv" => Some(Self::Csv),
            "tsv" | "tab" => Some(Self::Tsv),
            "txt" | "log" => Some(Self::Text),
            _ => None,
        }
    }
}

impl Plan {
    /// Reads `input` to its end, or to the first line that is no record.
    pub(super) fn read(&self, input: impl Read, take: &mut Take<'_>) -> Result<(), Stop> {
        let text = DecodedText::new(input, self.encoding);
        let format = self.format.unwrap_or(InputFormat::Json);
        match format {
            InputFormat::Csv => table::read(text, self, None, take),
            InputFormat::Tsv => table::read(text, self, Some(b'\t'), take),
            InputFormat::Text => {
                line_parts::read(TextLines::new(text, self.limit), self, false, take)
            }
            InputFormat::Json if self.parts.is_used() => {
                line_parts::read(TextLines::new(text, self.limit), self, true, take)
            }
            InputFormat::Json | InputFormat::JsonArray | InputFormat::Record => {
                json_values::read(TextLines::new(text, self.limit), self, take)
            }
        }
    }

    /// The record of a JSON value.
    fn record(&self, line: u64, value: Box<RawValue>) -> Result<ProduceRecord, BadLine> {
        let record = match &self.keys {
            Keys::None => ProduceRecord::new(None, Some(Datum::Json(value))),
            Keys::Constant(key) => {
                ProduceRecord::keyed(Some(key.clone()), Some(Datum::Json(value)), line)?
            }
            Keys::Field(field) => ProduceRecord::with_key_field(value, line, field)?,
        };
        Ok(record.with_headers(self.headers.iter().cloned()))
    }
}

#[cfg(test)]
impl Plan {
    fn of(format: Option<InputFormat>) -> Self {
        Self {
            format,
            ..Self::default()
        }
    }

    /// The records of `text` as requests have them, each with its line, and what ended them.
    fn found(&self, text: &str) -> (Vec<(u64, String)>, Option<BadLine>) {
        let mut found = Vec::new();
        let ended = self.read(text.as_bytes(), &mut |(line, record)| {
            found.push((line, serde_json::to_string(&record).unwrap()));
            Ok(())
        });
        match ended {
            Ok(()) => (found, None),
            Err(Stop::Bad(bad)) => (found, Some(bad)),
            Err(Stop::Unwanted) => unreachable!("all are wanted"),
        }
    }

    /// The same where all of it is good.
    fn all(&self, text: &str) -> Vec<(u64, String)> {
        let (found, bad) = self.found(text);
        assert_eq!(bad, None, "{text:?}");
        found
    }
}
