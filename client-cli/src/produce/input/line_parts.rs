//! Parses lines with headers, a key or a null marker, as Kafka's console producer does.

use std::io::BufRead;

use super::exports::ExportForm;
use super::text_lines::TextLines;
use super::{BadLine, InputOptions, KeySource, RecordCallback, StopReason};
use crate::produce::bad_line::excerpt;
use crate::produce::key_field::find_field;
use crate::produce::property::Property;
use crate::produce::{Datum, Header, ProduceRecord};

/// The syntax of the headers, key and null marker on a line.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LineParts {
    /// Separates the key from the value.
    pub(super) key_separator: Option<String>,
    pub(crate) key_format: KeyFormat,
    pub(super) headers: Option<HeaderParts>,
    /// A key, value or header value equal to this text is null.
    pub(super) null_marker: Option<String>,
}

/// How headers are written at the beginning of a line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct HeaderParts {
    /// Terminates the list of headers.
    pub(super) delimiter: String,
    /// Separates one header from the next.
    pub(super) separator: String,
    /// Separates a header's key from its value.
    pub(super) key_separator: String,
}

/// How the text of a key is interpreted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum KeyFormat {
    /// JSON, in which a string keeps its quotes.
    #[default]
    Json,
    /// A JSON string without its quotes.
    JsonString,
    /// Text, stored without quotes as Kafka's console producer does.
    Text,
}

impl KeyFormat {
    /// Parses `text` as a key in this format.
    pub(crate) fn key(self, text: &str, line: u64) -> Result<Datum, BadLine> {
        match self {
            Self::Text => Ok(Datum::Text(text.to_owned())),
            Self::JsonString => Ok(Datum::json_string(text)),
            Self::Json => Datum::json(text, line).map_err(|_| BadLine::KeyNotJson {
                line,
                key: excerpt(text),
            }),
        }
    }
}

impl LineParts {
    /// Builds the line syntax from Kafka console producer properties.
    pub(crate) fn from_properties(properties: &[Property]) -> Self {
        let mut parts = Self::default();
        let (mut parses_key, mut parses_headers) = (false, false);
        let mut key_separator = "\t".to_owned();
        let mut headers = HeaderParts {
            delimiter: "\t".to_owned(),
            separator: ",".to_owned(),
            key_separator: ":".to_owned(),
        };
        for property in properties.iter().cloned() {
            match property {
                Property::ParseKey(flag) => parses_key = flag,
                Property::KeySeparator(text) => key_separator = text,
                Property::ParseHeaders(flag) => parses_headers = flag,
                Property::HeadersDelimiter(text) => headers.delimiter = text,
                Property::HeadersSeparator(text) => headers.separator = text,
                Property::HeadersKeySeparator(text) => headers.key_separator = text,
                Property::NullMarker(text) => parts.null_marker = Some(text),
            }
        }
        parts.key_separator = parses_key.then_some(key_separator);
        parts.headers = parses_headers.then_some(headers);
        parts
    }

    /// Overrides the key separator and null marker with the arguments that are `Some`.
    pub(crate) fn apply_overrides(
        &mut self,
        key_separator: Option<String>,
        null_marker: Option<String>,
    ) {
        self.key_separator = key_separator.or(self.key_separator.take());
        self.null_marker = null_marker.or(self.null_marker.take());
    }

    pub(crate) fn has_keys_or_headers(&self) -> bool {
        self.key_separator.is_some() || self.headers.is_some()
    }

    /// Returns whether a key separator, header syntax or null marker is configured.
    pub(super) fn is_used(&self) -> bool {
        self.key_separator.is_some() || self.headers.is_some() || self.null_marker.is_some()
    }

    pub(super) fn unless_null<'a>(&self, text: &'a str) -> Option<&'a str> {
        (self.null_marker.as_deref() != Some(text)).then_some(text)
    }
}

/// Reads one record per line. Blank lines are skipped, except in plain text input.
pub(super) fn read<B: BufRead>(
    mut lines: TextLines<B>,
    options: &InputOptions,
    is_json: bool,
    on_record: &mut RecordCallback<'_>,
) -> Result<(), StopReason> {
    let is_plain_text = !is_json && !options.parts.is_used();
    while let Some(text) = lines.next()? {
        if text.trim_ascii().is_empty() && !is_plain_text {
            continue;
        }
        let (text, line) = (text.to_owned(), lines.number());
        if text.len() > options.limit.record_bytes() {
            return Err(BadLine::TooLong { line }.into());
        }
        on_record(
            line,
            parse_record(&text, line, options, is_json)?.borrowed(),
        )?;
    }
    Ok(())
}

fn parse_record(
    text: &str,
    line: u64,
    options: &InputOptions,
    is_json: bool,
) -> Result<ProduceRecord, BadLine> {
    let parts = &options.parts;
    let is_detected = line == 1 && options.format.is_none() && !parts.has_keys_or_headers();
    if is_detected && ExportForm::detect(text).is_some() {
        return Err(BadLine::NullMarkerForExport);
    }
    let (mut headers, mut rest) = (Vec::new(), text);
    if let Some(syntax) = &parts.headers {
        let (header_list, remainder) = split(rest, &syntax.delimiter, "headers", line)?;
        rest = remainder;
        for header in header_list
            .split(syntax.separator.as_str())
            .filter(|it| !it.is_empty())
        {
            let (key, value) = split(header, &syntax.key_separator, "header's key", line)?;
            let value = parts.unless_null(value).map(str::as_bytes);
            headers.push(Header::new(key.to_owned(), value));
        }
    }
    let key = match (&parts.key_separator, &options.keys) {
        (Some(separator), _) => {
            let (key, remainder) = split(rest, separator, "key", line)?;
            rest = remainder;
            let key = parts.unless_null(key);
            key.map(|key| parts.key_format.key(key, line)).transpose()?
        }
        (None, KeySource::Constant(key)) => Some(key.clone()),
        (None, KeySource::Field(field)) => return keyed_by_field(text, line, field, options),
        (None, KeySource::None) => None,
    };
    let value = parts.unless_null(rest);
    let value = value.map(|value| match is_json {
        true => Datum::json(value, line),
        false => Ok(Datum::Text(value.to_owned())),
    });
    let headers = headers.into_iter().chain(options.headers.iter().cloned());
    Ok(ProduceRecord::keyed(key, value.transpose()?, line)?.with_headers(headers))
}

/// Builds a record from a line of JSON. It has no key if the field is null or equals the null marker.
fn keyed_by_field(
    text: &str,
    line: u64,
    field: &str,
    options: &InputOptions,
) -> Result<ProduceRecord, BadLine> {
    let text = options.parts.unless_null(text);
    let text = text.ok_or_else(|| BadLine::no_key(line, field))?.trim();
    let value = serde_json::from_str(text).map_err(|error| BadLine::json(line, text, &error))?;
    let key: Option<String> =
        find_field(text, field).and_then(|key| serde_json::from_str(key.get()).ok());
    if key.is_some() && key == options.parts.null_marker {
        let record = ProduceRecord::new(None, Some(Datum::Json(value)));
        return Ok(record.with_headers(options.headers.iter().cloned()));
    }
    options.record(line, value)
}

fn split<'a>(
    text: &'a str,
    separator: &str,
    what: &'static str,
    line: u64,
) -> Result<(&'a str, &'a str), BadLine> {
    text.split_once(separator)
        .ok_or_else(|| BadLine::NoSeparator {
            line,
            what,
            separator: separator.to_owned(),
            text: excerpt(text),
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::produce::input::InputFormat;

    fn options_with(format: Option<InputFormat>, parts: LineParts) -> InputOptions {
        InputOptions {
            parts,
            ..InputOptions::with_format(format)
        }
    }

    fn with_null_marker() -> InputOptions {
        let mut parts = LineParts::default();
        parts.apply_overrides(None, Some("NULL".to_owned()));
        options_with(None, parts)
    }

    #[test]
    fn key_field_applies_together_with_a_null_marker() {
        let mut options = with_null_marker();
        options.keys = KeySource::Field("k".to_owned());
        let parse =
            |text| parse_record(text, 1, &options, true).map(|record| record.borrowed().to_json());
        assert_eq!(
            parse(r#"{"k":"a"}"#).unwrap(),
            r#"{"key":"a","value":{"k":"a"}}"#
        );
        assert_eq!(
            parse(r#"{"k":"NULL"}"#).unwrap(),
            r#"{"value":{"k":"NULL"}}"#
        );
        assert_eq!(parse("NULL"), Err(BadLine::no_key(1, "k")));
    }

    #[test]
    fn export_is_rejected_together_with_a_null_marker() {
        let export = r#"{"partition":0,"offset":0,"timestamp":1,"key":null,"key_type":null,"value":1,"value_type":"JSON","headers":[]}"#;
        let result = parse_record(export, 1, &with_null_marker(), true);
        assert_eq!(result.unwrap_err(), BadLine::NullMarkerForExport);
    }

    fn parts(key_separator: &str, key_format: KeyFormat) -> LineParts {
        LineParts {
            key_separator: Some(key_separator.to_owned()),
            key_format,
            null_marker: Some("NULL".to_owned()),
            headers: None,
        }
    }

    fn line(number: u64, text: &str) -> (u64, String) {
        (number, text.to_owned())
    }

    #[test]
    fn every_text_line_is_a_value_including_blank_lines() {
        let plan = options_with(Some(InputFormat::Text), LineParts::default());
        assert_eq!(
            plan.parse_valid("a \"b\"\r\n\r\nNULL"),
            [
                line(1, r#"{"value":"a \"b\""}"#),
                line(2, r#"{"value":""}"#),
                line(3, r#"{"value":"NULL"}"#)
            ]
        );
    }

    #[test]
    fn parses_key_separator_and_null_marker() {
        let text = options_with(Some(InputFormat::Text), parts(":", KeyFormat::Text));
        assert_eq!(
            text.parse_valid("k:a:b\n\nk:NULL\nNULL:x\n"),
            [
                line(1, r#"{"key":"k","value":"a:b"}"#),
                line(3, r#"{"key":"k","value":null}"#),
                line(4, r#"{"value":"x"}"#)
            ]
        );
        let (records, error) = text.records("k:v\nno key\n");
        assert_eq!(records.len(), 1);
        assert_eq!(
            error.unwrap().to_string(),
            "line 2 has no \":\" after its key: 'no key'"
        );
    }

    #[test]
    fn unquoted_key_requires_text_or_json_string_format() {
        let (records, error) =
            options_with(None, parts("\t", KeyFormat::Json)).records("7\t{\"a\":1}\nk\t1\n");
        assert_eq!(records, [line(1, r#"{"key":7,"value":{"a":1}}"#)]);
        let error = error.unwrap();
        assert_eq!(error.to_string(), "line 2: the key 'k' is not JSON");
        assert!(error.fix().contains("--key-format text"));
        let (_, error) = options_with(None, parts("\t", KeyFormat::Json)).records("7\tnull\n");
        assert!(error.unwrap().fix().contains("--null-marker null"));
        for (format, expected) in [
            (KeyFormat::JsonString, r#"{"key":"k","value":1}"#),
            (KeyFormat::Text, r#"{"key":"aw==","value":"MQ=="}"#),
        ] {
            assert_eq!(
                options_with(None, parts("\t", format)).parse_valid("k\t1"),
                [line(1, expected)]
            );
        }
    }

    #[test]
    fn headers_precede_the_key() {
        let mut with_headers = parts("\t", KeyFormat::Text);
        let properties = ["parse.headers=true".parse().unwrap()];
        with_headers.headers = LineParts::from_properties(&properties).headers;
        let plan = options_with(Some(InputFormat::Text), with_headers);
        assert_eq!(
            plan.parse_valid("a:hi,n:NULL\tk\tv\n\tk\tv"),
            [
                line(
                    1,
                    r#"{"key":"k","value":"v","headers":[{"key":"a","value":"aGk="},{"key":"n","value":null}]}"#
                ),
                line(2, r#"{"key":"k","value":"v"}"#)
            ]
        );
    }
}
