//! Recognises and parses the forms in which Trimaran exports records.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use csv::StringRecord;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use trimaran_types::{PartitionIndex, Timestamp};

use super::{BadLine, ExportChecks, InputOptions, KeySource};
use crate::output::notice;
use crate::produce::{Datum, Header, ProduceRecord};
use crate::record_json::{self, CopiedRecord};

/// The shortest cursor that a broker issues is longer.
const CURSOR_CHARACTERS_MIN: usize = 12;

/// The header of the console's CSV download.
pub(super) const CONSOLE_COLUMNS: [&str; 8] = [
    "partition",
    "offset",
    "timestamp",
    "key",
    "key_encoding",
    "value",
    "value_encoding",
    "headers",
];

/// The origin of an export.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ExportForm {
    /// `trimaran consume --format json`.
    Command,
    /// The pages, the streams and the records of the HTTP API, and the console's downloads.
    Web,
    /// `trimaran queue receive --json`.
    Queue,
}

/// A response with records, or a line of a stream that has only a cursor.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Page<'a> {
    #[serde(borrow)]
    records: Option<Vec<&'a RawValue>>,
    cursor: Option<String>,
    caught_up: Option<bool>,
    receipt: Option<IgnoredAny>,
    lease_ms: Option<IgnoredAny>,
    #[serde(rename = "next_offset")]
    _next_offset: Option<IgnoredAny>,
    unavailable_partitions: Option<Vec<IgnoredAny>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WebRecord<'a> {
    partition: PartitionIndex,
    #[serde(rename = "offset")]
    _offset: u64,
    timestamp: Timestamp,
    #[serde(borrow)]
    key: &'a RawValue,
    #[serde(alias = "key_encoding")]
    key_format: Option<Encoding>,
    #[serde(borrow)]
    value: &'a RawValue,
    #[serde(alias = "value_encoding")]
    format: Option<Encoding>,
    #[serde(borrow, default)]
    headers: Vec<WebHeader<'a>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WebHeader<'a> {
    name: String,
    #[serde(borrow)]
    value: &'a RawValue,
    #[serde(alias = "encoding")]
    format: Option<Encoding>,
}

#[derive(Deserialize)]
struct QueueRecord<'a> {
    partition: PartitionIndex,
    timestamp: Timestamp,
    #[serde(borrow)]
    key: &'a RawValue,
    key_format: Option<Encoding>,
    #[serde(borrow)]
    value: &'a RawValue,
    format: Encoding,
    #[serde(borrow, default)]
    headers: Vec<QueueHeader<'a>>,
    #[serde(rename = "delivery_count")]
    _delivery_count: u16,
    #[serde(rename = "receipt")]
    _receipt: IgnoredAny,
}

#[derive(Deserialize)]
struct QueueHeader<'a> {
    key: String,
    #[serde(borrow)]
    value: &'a RawValue,
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Encoding {
    Json,
    #[serde(alias = "utf-8")]
    Text,
    #[serde(alias = "base64")]
    Binary,
    Schema,
}

impl ExportForm {
    /// Returns the form of an export whose first JSON value is `text`.
    pub(super) fn detect(text: &str) -> Option<Self> {
        if record_json::is_exported_record(text) {
            return Some(Self::Command);
        }
        if text.starts_with('{') && serde_json::from_str::<QueueRecord<'_>>(text).is_ok() {
            return Some(Self::Queue);
        }
        let has_formats = |record: WebRecord<'_>| {
            [
                (record.key, record.key_format),
                (record.value, record.format),
            ]
            .into_iter()
            .all(|(field, format)| format.is_some() || field.get() == "null")
        };
        (parse_page(text).is_some() || serde_json::from_str(text).is_ok_and(has_formats))
            .then_some(Self::Web)
    }

    /// Returns the records in one JSON value of an export.
    pub(super) fn parse(
        self,
        text: &str,
        checks: &mut ExportChecks,
    ) -> Result<Vec<CopiedRecord>, String> {
        match self {
            Self::Command => return Ok(vec![record_json::parse_record(text)?]),
            Self::Queue => return Ok(vec![parse_queue_record(text)?]),
            Self::Web => {}
        }
        let Some(page) = parse_page(text) else {
            return Ok(vec![parse_web_record(text)?]);
        };
        let is_complete = page.caught_up != Some(false)
            && page
                .unavailable_partitions
                .is_none_or(|partitions| partitions.is_empty());
        checks.add_page(page.records.is_some().then_some(is_complete));
        let records = page.records.into_iter().flatten();
        records
            .map(|record| parse_web_record(record.get()))
            .collect()
    }
}

impl InputOptions {
    /// Builds the record that copies an exported one.
    pub(super) fn restore(
        &self,
        line: u64,
        copied: CopiedRecord,
    ) -> Result<ProduceRecord, BadLine> {
        let CopiedRecord {
            partition,
            key,
            value,
            headers,
            timestamp,
        } = copied;
        let record = match &self.keys {
            KeySource::None => ProduceRecord::new(key, value).with_source_partition(partition),
            KeySource::Constant(key) => match value.map(Datum::into_json) {
                Some(Ok(json)) => ProduceRecord::new(Some(key.clone()), Some(Datum::Json(json))),
                value => ProduceRecord::new(Some(key.clone()), value.and_then(Result::err)),
            },
            KeySource::Field(field) => match value.map(Datum::into_json) {
                Some(Ok(json)) => {
                    ProduceRecord::with_key_field(json, line, field, self.parts.key_format)?
                }
                _ => return Err(BadLine::no_key(line, field)),
            },
        };
        let key = record
            .key
            .as_deref()
            .filter(|_| matches!(self.keys, KeySource::None));
        let mut checks = self.export_checks.borrow_mut();
        let reversal = checks.add_record(key.map(RawValue::get), partition.zip(timestamp));
        let placement = key
            .and(partition)
            .and_then(|source| checks.check_placement(record.borrowed(), source));
        for warning in reversal.into_iter().chain(placement.as_deref()) {
            notice(&format!("warning: line {line} {warning}"));
        }
        let headers = headers.into_iter().chain(self.headers.iter().cloned());
        Ok(record.with_headers(headers).with_timestamp(timestamp))
    }
}

/// Returns a note if `text`, which is no export, resembles one.
pub(super) fn note_about_near_export(text: &str) -> Option<&'static str> {
    let value = serde_json::from_str::<serde_json::Value>(text).ok()?;
    let record = value.get(0).unwrap_or(&value);
    let has_all = |names: &[&str]| names.iter().all(|name| record.get(name).is_some());
    if has_all(&["key_type", "value_type"]) {
        return Some(
            "note: the input looks like an export with added or removed fields, so each entry is stored whole; \
             to restore its records, use --format record",
        );
    }
    has_all(&["topic", "partition", "offset", "key", "value"]).then_some(
        "note: the input looks like records of the REST Proxy API, which name no format, so each is stored whole; \
         to restore them, export the topic with /v1 or 'trimaran consume --format json'",
    )
}

/// Parses a row of the console's CSV download.
pub(super) fn parse_console_row(row: &StringRecord) -> Result<CopiedRecord, String> {
    let cells: Vec<_> = row.iter().map(without_formula_guards).collect();
    let [
        partition,
        offset,
        timestamp,
        key,
        key_encoding,
        value,
        value_encoding,
        headers,
    ] = cells.as_slice()
    else {
        return Err(format!("expected {} fields", CONSOLE_COLUMNS.len()));
    };
    let json = |text: &str| {
        serde_json::from_str::<serde_json::Value>(text).map_err(|error| error.to_string())
    };
    // Only the encoding tells an empty field from a null one.
    let record = serde_json::json!({
        "partition": json(partition)?, "offset": json(offset)?, "timestamp": json(timestamp)?,
        "key": (!key_encoding.is_empty() || !key.is_empty()).then_some(key),
        "key_encoding": (!key_encoding.is_empty()).then_some(key_encoding),
        "value": (!value_encoding.is_empty() || !value.is_empty()).then_some(value),
        "value_encoding": (!value_encoding.is_empty()).then_some(value_encoding),
        "headers": json(headers)?,
    });
    parse_web_record(&record.to_string())
}

/// Removes the apostrophes with which the console keeps a spreadsheet from evaluating text.
fn without_formula_guards(cell: &str) -> String {
    let is_formula = |text: &&str| {
        let text = text.trim_start_matches('\'').trim_start_matches([' ', '"']);
        text.starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠'])
    };
    let parts = cell.split_inclusive([';', '\t', '\r', '\n']);
    parts
        .map(|part| part.strip_prefix('\'').filter(is_formula).unwrap_or(part))
        .collect()
}

fn parse_page(text: &str) -> Option<Page<'_>> {
    let page: Page<'_> = serde_json::from_str(text)
        .ok()
        .filter(|_| text.starts_with('{'))?;
    let is_cursor = |text: &str| {
        text.len() >= CURSOR_CHARACTERS_MIN
            && text
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    let has_cursor = page.cursor.as_deref().is_some_and(is_cursor);
    let is_ours = match page.records {
        Some(_) => {
            (has_cursor && page.caught_up.is_some())
                || (page.receipt.is_some() && page.lease_ms.is_some())
        }
        None => has_cursor,
    };
    is_ours.then_some(page)
}

fn parse_web_record(text: &str) -> Result<CopiedRecord, String> {
    let record: WebRecord<'_> = serde_json::from_str(text).map_err(|error| {
        let reported = serde_json::from_str::<serde_json::Value>(text).unwrap_or_default();
        match reported.get("error") {
            Some(cause) => format!("the export has an error in its place: {cause}"),
            None => error.to_string(),
        }
    })?;
    let headers = record.headers.into_iter().map(|header| {
        let value = decode(
            "a header",
            header.value,
            header
                .format
                .or((header.value.get() != "null").then_some(Encoding::Text)),
        )?;
        Ok(Header::new(header.name, value.as_deref()))
    });
    Ok(CopiedRecord {
        partition: Some(record.partition),
        key: decode("the key", record.key, record.key_format)?.map(Datum::Bytes),
        value: decode("the value", record.value, record.format)?.map(Datum::Bytes),
        headers: headers.collect::<Result<_, String>>()?,
        timestamp: Some(record.timestamp).filter(|time| time.0 >= 0),
    })
}

fn parse_queue_record(text: &str) -> Result<CopiedRecord, String> {
    let record: QueueRecord<'_> = serde_json::from_str(text).map_err(|error| error.to_string())?;
    if matches!(record.format, Encoding::Json) && record.value.get() == "null" {
        return Err(
            "its value may be JSON's null or a tombstone, so export it with --format binary"
                .to_owned(),
        );
    }
    let bytes = |part: &str, field: &RawValue, encoding: Encoding| {
        decode(part, field, (field.get() != "null").then_some(encoding))
    };
    let headers = record.headers.into_iter().map(|header| {
        Ok(Header::new(
            header.key,
            bytes("a header", header.value, Encoding::Binary)?.as_deref(),
        ))
    });
    Ok(CopiedRecord {
        partition: Some(record.partition),
        key: bytes(
            "the key",
            record.key,
            record.key_format.unwrap_or(record.format),
        )?
        .map(Datum::Bytes),
        value: bytes("the value", record.value, record.format)?.map(Datum::Bytes),
        headers: headers.collect::<Result<_, String>>()?,
        timestamp: Some(record.timestamp).filter(|time| time.0 >= 0),
    })
}

fn decode(
    part: &str,
    field: &RawValue,
    encoding: Option<Encoding>,
) -> Result<Option<Vec<u8>>, String> {
    let text = || {
        serde_json::from_str::<String>(field.get()).map_err(|_| format!("{part} is not a string"))
    };
    Ok(Some(match encoding {
        None if field.get() == "null" => return Ok(None),
        None => return Err(format!("{part} has no format")),
        Some(Encoding::Json) => field.get().as_bytes().to_vec(),
        Some(Encoding::Text) => text()?.into_bytes(),
        Some(Encoding::Binary) => STANDARD
            .decode(text()?)
            .map_err(|error| format!("{part} is not base64: {error}"))?,
        Some(Encoding::Schema) => {
            return Err(format!(
                "{part} was decoded with its schema, so export it in the format binary"
            ));
        }
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::produce::input::InputFormat;

    const CURSOR: &str = r#"{"cursor":"AQAAAAAAAAAAAAAA-_"}"#;

    #[test]
    fn every_form_restores_the_same_record() {
        let command = r#"{"partition":1,"offset":0,"timestamp":5,"key":"7","value":{"base64":"/w=="},"key_type":"STRING","value_type":"BINARY","headers":[{"key":"a","value":"b"},{"key":"n","value":null}]}"#;
        let http = r#"{"partition":1,"offset":0,"timestamp":5,"key":"7","key_format":"text","value":"/w==","format":"binary","headers":[{"name":"a","value":"b"},{"name":"n","value":null}]}"#;
        let console = r#"{"partition":1,"offset":0,"timestamp":5,"key":"7","key_encoding":"utf-8","value":"/w==","value_encoding":"base64","headers":[{"name":"a","value":"b","encoding":"utf-8"},{"name":"n","value":null,"encoding":null}]}"#;
        let records = |text: &str| {
            Vec::from_iter(
                InputOptions::default()
                    .parse_valid(text)
                    .into_iter()
                    .map(|(_, record)| record),
            )
        };
        let expected = records(command);
        assert_eq!(expected.len(), 1);
        for text in [
            http.to_owned(),
            console.to_owned(),
            r#"{"topic":"t","key":"7","value":"/w==","partition":1,"offset":0,"timestamp":5,"headers":[{"key":"a","value":"Yg=="},{"key":"n","value":null}],"format":"binary","key_format":"text","delivery_count":1,"receipt":"r"}"#.to_owned(),
            format!("{CURSOR}\n{http}\n\n{CURSOR}\n"),
            format!(
                r#"{{"records":[{http}],"cursor":"AQAAAAAAAAAAAAAA","caught_up":true,"next_offset":1}}"#
            ),
        ] {
            assert_eq!(records(&text), expected, "{text}");
        }
    }

    #[test]
    fn console_table_restores_its_records_unless_the_format_is_explicit() {
        let table = "\u{feff}partition,offset,timestamp,key,key_encoding,value,value_encoding,headers\r\n\
            0,1,2,\"''=1\",\"utf-8\",\"' @A,\"\"x\"\";'-1\r\n'b\",\"utf-8\",\"[]\"\r\n\
            0,2,3,\"\",\"utf-8\",,,\"[{\"\"name\"\":\"\"a\"\",\"\"value\"\":\"\"/w==\"\",\"\"encoding\"\":\"\"base64\"\"}]\"\r\n";
        let lines = r#"
            {"partition":0,"offset":1,"timestamp":2,"key":"'=1","key_format":"text","value":" @A,\"x\";-1\r\n'b","format":"text"}
            {"partition":0,"offset":2,"timestamp":3,"key":"","key_format":"text","value":null,"headers":[{"name":"a","value":"/w==","format":"binary"}]}"#;
        let records = |options: &InputOptions, text| {
            Vec::from_iter(
                options
                    .parse_valid(text)
                    .into_iter()
                    .map(|(_, record)| record),
            )
        };
        let mut options = InputOptions::with_format(Some(InputFormat::Csv));
        assert!(records(&options, table)[0].contains("key_encoding"));
        options.table.restores_export = true;
        assert_eq!(
            records(
                &InputOptions {
                    format: Some(InputFormat::Record),
                    ..options.clone()
                },
                table
            ),
            records(&options, table)
        );
        assert_eq!(
            records(&options, table),
            records(&InputOptions::default(), lines)
        );
    }

    #[test]
    fn similar_values_are_no_export_and_a_failed_export_is_an_error() {
        for text in [
            "[]",
            "{}",
            r#"{"cursor":"next"}"#,
            r#"{"records":[1],"cursor":"AQAAAAAAAAAAAAAA"}"#,
            r#"{"partition":0,"offset":0,"timestamp":5,"key":"a","value":1}"#,
        ] {
            assert_eq!(ExportForm::detect(text), None, "{text}");
        }
        let (_, error) = InputOptions::default().records(&format!(
            "{CURSOR}\n{{\"error\":{{\"message\":\"gap\"}}}}\n"
        ));
        let message = error.unwrap().to_string();
        assert!(
            message.starts_with("line 2") && message.contains("gap"),
            "{message}"
        );
    }
}
