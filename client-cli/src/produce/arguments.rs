//! [`ProduceArguments`]: the arguments of `trimaran produce` and their conversion to [`InputOptions`].

use std::path::{Path, PathBuf};

use clap::Args;
use encoding_rs::Encoding;
use trimaran_types::TopicName;

use super::encode::SchemaOptions;
use super::input::{InputFormat, InputOptions, KeyFormat, KeySource, LineParts, TableOptions};
use super::property::Property;
use super::{Header, ProduceRecord};
use crate::failure::{Failure, Result};

/// Arguments of `trimaran produce`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    trimaran produce orders orders.csv --key-field id\n  \
    trimaran produce orders orders.csv --key-field id --encode\n  \
    trimaran produce orders export.json --encoding windows-1252\n  \
    echo 'k1:some text' | trimaran produce notes --format text --key-separator :\n  \
    trimaran produce orders --tombstone --key 42 --key-format json-string\n  \
    trimaran consume orders --format json --isolation read_committed | trimaran produce copy-of-orders")]
pub(crate) struct ProduceArguments {
    /// The topic.
    pub(crate) topic: TopicName,
    /// The file to send; default: standard input.
    pub(crate) file: Option<PathBuf>,
    /// The field of each JSON value or row to use as the record key. Records with the same key go
    /// to the same partition.
    #[arg(short, long, value_name = "FIELD", conflicts_with_all = ["key", "key_separator"])]
    pub(crate) key_field: Option<String>,
    /// The partition for every record. Default: that of its key.
    #[arg(short, long)]
    pub(crate) partition: Option<u32>,
    /// The input format. Default: inferred from the file extension (csv, tsv, txt, jsonl), otherwise json.
    /// The exports of `trimaran consume --format json`, the HTTP API and the console are detected automatically.
    #[arg(long, value_enum)]
    pub(crate) format: Option<InputFormat>,
    /// The input encoding, if there is no byte-order mark: utf-8, windows-1252, latin1, utf-16le,
    /// shift_jis, …
    #[arg(long, value_name = "NAME", value_parser = parse_encoding)]
    pub(crate) encoding: Option<&'static Encoding>,
    /// One key for every record.
    #[arg(long, conflicts_with = "key_separator")]
    pub(crate) key: Option<String>,
    /// The separator between key and value on each line; \t is a tab.
    #[arg(long, value_name = "TEXT", value_parser = parse_separator)]
    pub(crate) key_separator: Option<String>,
    /// The format of keys from --key, --key-field and --key-separator. Default: text with --format text,
    /// otherwise json.
    #[arg(long, value_enum)]
    pub(crate) key_format: Option<KeyFormat>,
    /// Send one tombstone for --key without reading any input. Compaction then removes the key's
    /// records.
    #[arg(long, requires = "key", conflicts_with_all = ["file", "null_marker"])]
    pub(crate) tombstone: bool,
    /// Treat a key, value or table field equal to this text as null. A null value is a tombstone.
    #[arg(long, value_name = "TEXT")]
    pub(crate) null_marker: Option<String>,
    /// A header to add to every record. Can be repeated.
    #[arg(short = 'H', long = "header", value_name = "NAME=VALUE", value_parser = parse_header)]
    pub(crate) headers: Vec<Header>,
    /// The field delimiter of a table. Default: detected from the header line.
    #[arg(long, value_name = "CHARACTER", value_parser = parse_delimiter)]
    pub(crate) delimiter: Option<u8>,
    /// The number of lines to skip before a table's header line.
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) skip_lines: u64,
    /// Remove the whitespace around a table's fields, and skip the rows whose fields are all empty.
    #[arg(long)]
    pub(crate) trim: bool,
    /// Treat the quotes in a table as ordinary characters, as many TSV files do.
    #[arg(long)]
    pub(crate) no_quotes: bool,
    /// A property of Kafka's console producer: parse.key, key.separator, parse.headers,
    /// headers.delimiter, headers.separator, headers.key.separator, null.marker. Implies text input
    /// unless --format is set.
    #[arg(
        long = "property",
        value_name = "NAME=VALUE",
        conflicts_with = "key_field"
    )]
    pub(crate) properties: Vec<Property>,
    #[command(flatten)]
    pub(super) schemas: SchemaOptions,
    /// How long to retry a batch that the cluster rejects without writing it, in seconds. The
    /// default matches Kafka's producer.
    #[arg(
        long,
        alias = "patience-s",
        default_value_t = 120,
        value_parser = clap::value_parser!(u64).range(0..=3_600)
    )]
    pub(crate) timeout_s: u64,
}

impl ProduceArguments {
    /// Validates the arguments and builds the options for reading the input.
    pub(super) fn input_options(&self) -> Result<InputOptions> {
        let format = self.input_format();
        let is_text = format == Some(InputFormat::Text);
        let is_table = matches!(format, Some(InputFormat::Csv | InputFormat::Tsv));
        if self.key_field.is_some() && is_text {
            return Err(Failure::usage("--key-field needs JSON lines")
                .try_next("the same command without --format text"));
        }
        if !is_table
            && (self.delimiter.is_some() || self.skip_lines > 0 || self.trim || self.no_quotes)
        {
            return Err(Failure::usage(
                "--delimiter, --skip-lines, --trim and --no-quotes apply only to tabular input",
            )
            .try_next("the same command with --format csv"));
        }
        if is_text
            && self
                .key_format
                .is_some_and(|format| format != KeyFormat::Text)
        {
            return Err(Failure::usage("--format text requires text keys")
                .try_next("the same command without --key-format, or with --format json"));
        }
        let mut parts = LineParts::from_properties(&self.properties);
        parts.apply_overrides(self.key_separator.clone(), self.null_marker.clone());
        let is_lines = is_text || matches!(format, None | Some(InputFormat::Json));
        if parts.has_keys_or_headers() && !is_lines {
            return Err(Failure::usage(
                "parsing keys or headers from each line requires text or JSON lines",
            )
            .try_next("--key-field FIELD, or another --format"));
        }
        parts.key_format = self.key_format(is_text);
        Ok(InputOptions {
            format,
            encoding: self.encoding,
            is_file: self.is_file(),
            has_value_on_each_line: format.is_none()
                && self.file.as_deref().is_some_and(is_json_lines),
            keys: self.keys(parts.key_format)?,
            headers: self.headers.clone(),
            parts,
            table: TableOptions {
                delimiter: self.delimiter,
                skip_lines: self.skip_lines,
                trims: self.trim,
                ignores_quotes: self.no_quotes,
                restores_export: self.format == Some(InputFormat::Record)
                    || (self.format.is_none() && self.key_field.is_none()),
                allows_any_field: self.format == Some(InputFormat::Csv),
            },
            ..InputOptions::default()
        })
    }

    /// Builds the record that `--tombstone` sends.
    pub(super) fn tombstone(&self) -> Result<ProduceRecord> {
        let key = match self.keys(self.key_format(self.format == Some(InputFormat::Text)))? {
            KeySource::Constant(key) => Some(key),
            KeySource::None | KeySource::Field(_) => None,
        };
        Ok(ProduceRecord::new(key, None).with_headers(self.headers.iter().cloned()))
    }

    /// Returns whether every key is text, even if it looks like JSON.
    pub(super) fn has_text_keys(&self) -> bool {
        let has_keys =
            self.key.is_some() || self.key_field.is_some() || self.key_separator.is_some();
        has_keys && self.key_format == Some(KeyFormat::Text)
    }

    /// Returns whether the input is a regular file.
    pub(super) fn is_file(&self) -> bool {
        self.file.as_ref().is_some_and(|path| path.is_file())
    }

    fn input_format(&self) -> Option<InputFormat> {
        if self.format.is_some() {
            return self.format;
        }
        if !self.properties.is_empty() {
            return Some(InputFormat::Text);
        }
        let from_extension = self.file.as_deref().and_then(InputFormat::from_extension);
        // Plain text has no fields, so `--key-field` implies JSON.
        from_extension.filter(|format| *format != InputFormat::Text || self.key_field.is_none())
    }

    fn key_format(&self, is_text: bool) -> KeyFormat {
        let default = if is_text {
            KeyFormat::Text
        } else {
            KeyFormat::Json
        };
        self.key_format.unwrap_or(default)
    }

    fn keys(&self, format: KeyFormat) -> Result<KeySource> {
        match (&self.key_field, &self.key) {
            (Some(field), _) => Ok(KeySource::Field(field.clone())),
            (None, None) => Ok(KeySource::None),
            (None, Some(key)) => format
                .key(key, 1)
                .map(KeySource::Constant)
                .map_err(|error| {
                    Failure::usage(format!("the key '{key}' is not JSON")).try_next(error.fix())
                }),
        }
    }
}

fn is_json_lines(path: &Path) -> bool {
    path.extension().is_some_and(|extension| {
        ["jsonl", "ndjson"]
            .iter()
            .any(|name| extension.eq_ignore_ascii_case(name))
    })
}

fn parse_encoding(label: &str) -> Result<&'static Encoding, String> {
    // Accept common spellings such as "Latin-1", whose standard labels have no dash.
    let normalised = label.to_ascii_lowercase().replace(['-', '_', ' '], "");
    Encoding::for_label_no_replacement(label.as_bytes())
        .or_else(|| Encoding::for_label_no_replacement(normalised.as_bytes()))
        .ok_or_else(|| {
            "expected a name such as utf-8, windows-1252, latin1, utf-16le or shift_jis".to_owned()
        })
}

/// Parses a separator. Expands `\t` to a tab, which is hard to type in a shell.
pub(super) fn parse_separator(text: &str) -> Result<String, String> {
    match text {
        "" => Err("expected at least one character".to_owned()),
        text => Ok(text.replace("\\t", "\t")),
    }
}

fn parse_delimiter(text: &str) -> Result<u8, String> {
    match parse_separator(text)?.as_bytes() {
        [byte] if byte.is_ascii() && !b"\"\r\n".contains(byte) => Ok(*byte),
        _ => Err("expected one character such as ; or \\t".to_owned()),
    }
}

fn parse_header(text: &str) -> Result<Header, String> {
    let (name, value) = text
        .split_once('=')
        .ok_or_else(|| "expected NAME=VALUE".to_owned())?;
    Ok(Header::new(name.to_owned(), Some(value.as_bytes())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        produce: ProduceArguments,
    }

    fn parse(line: &str) -> Result<ProduceArguments, clap::Error> {
        let args = ["produce", "t"]
            .into_iter()
            .chain(line.split_terminator(' '));
        Line::try_parse_from(args).map(|line| line.produce)
    }

    fn format(line: &str) -> Option<InputFormat> {
        parse(line).unwrap().input_options().unwrap().format
    }

    #[test]
    fn format_comes_from_the_flag_or_file_extension() {
        for (line, expected) in [
            ("", None),
            ("a.ndjson", None),
            ("a.CSV", Some(InputFormat::Csv)),
            ("a.tsv", Some(InputFormat::Tsv)),
            ("a.txt", Some(InputFormat::Text)),
            ("a.txt -k id", None),
            ("a.txt --format csv", Some(InputFormat::Csv)),
            ("--property parse.key=true", Some(InputFormat::Text)),
            (
                "--property parse.key=true --format json",
                Some(InputFormat::Json),
            ),
        ] {
            assert_eq!(format(line), expected, "{line}");
        }
    }

    #[test]
    fn file_of_json_lines_has_one_record_on_each_line() {
        let mut options = parse("a.JSONL").unwrap().input_options().unwrap();
        options.is_file = true;
        let read = |text: &str| {
            let mut values = Vec::new();
            let result = options.read(text.as_bytes(), &mut |_, record| {
                values.push(record.value.to_owned());
                Ok(())
            });
            (values, result.is_ok())
        };
        assert_eq!(read("[{},2]\n"), (vec!["[{},2]".to_owned()], true));
        for merged in ["{\"a\":\n1}", "[1,\n2]", "{}{}"] {
            assert_eq!(
                read(&format!("1\n{merged}\n")),
                (vec!["1".to_owned()], false),
                "{merged}"
            );
        }
    }

    #[test]
    fn common_encoding_aliases_are_accepted() {
        for (name, expected) in [
            ("UTF8", "UTF-8"),
            ("utf-16le", "UTF-16LE"),
            ("Latin-1", "windows-1252"),
            ("ISO-8859-1", "windows-1252"),
            ("cp1252", "windows-1252"),
            ("ISO-8859-15", "ISO-8859-15"),
            ("Shift_JIS", "Shift_JIS"),
        ] {
            assert_eq!(parse_encoding(name).unwrap().name(), expected);
        }
        assert!(parse_encoding("klingon").is_err());
    }

    #[test]
    fn conflicting_or_invalid_arguments_are_rejected() {
        for line in [
            "--key a --key-field b",
            "--key a --key-separator :",
            "--tombstone",
            "--tombstone --key 1 a.csv",
            "--delimiter ;;",
            "--key-separator=",
            "--header x",
            "--property parse.keys=true",
            "--encoding klingon",
        ] {
            assert_eq!(parse(line).unwrap_err().exit_code(), 2, "{line}");
        }
        for line in [
            "--key-field a --format text",
            "--delimiter ;",
            "--key-separator : --format csv",
            "--key k1",
        ] {
            assert!(parse(line).unwrap().input_options().is_err(), "{line}");
        }
    }

    #[test]
    fn tombstone_key_uses_the_selected_key_format() {
        for (line, expected) in [
            ("--tombstone --key 42", r#"{"key":42,"value":null}"#),
            (
                "--tombstone --key k --key-format text",
                r#"{"key":"k","value":null}"#,
            ),
            (
                "--tombstone --key k --format text",
                r#"{"key":"k","value":null}"#,
            ),
            (
                "--tombstone --key k --key-format json-string -H a=b",
                r#"{"key":"k","value":null,"headers":[{"key":"a","value":"Yg=="}]}"#,
            ),
        ] {
            let record = parse(line).unwrap().tombstone().unwrap();
            assert_eq!(record.borrowed().to_json(), expected);
        }
        let result = parse("--tombstone --key k").unwrap().tombstone();
        assert_eq!(result.unwrap_err().message(), "the key 'k' is not JSON");
    }
}
