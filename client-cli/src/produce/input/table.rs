//! Reads CSV and TSV tables with a header line. Each row becomes a JSON object.
//!
//! Every field becomes a JSON string, unchanged. Values such as `007`,
//! `1.234` and `01/02/2026` depend on the locale, so the consumer must interpret them.

use std::cell::Cell;
use std::io::{self, BufRead, Cursor, ErrorKind, Read};
use std::rc::Rc;

use csv::{Reader, ReaderBuilder, StringRecord};
use serde_json::value::{RawValue, to_raw_value};

use super::decoded::unreadable;
use super::exports::{CONSOLE_COLUMNS, parse_console_row};
use super::header_line::{HeaderLine, LineEnd};
use super::quotes::{QUOTES_FIX, StrictQuotes};
use super::{BadLine, InputOptions, KeySource, RecordCallback, StopReason};
use crate::output::notice;
use crate::produce::bad_line::excerpt;

/// Sentinel appended to the input. If a quote is never closed, the sentinel ends up in the last
/// field.
const END_SENTINEL: &str = "\u{1}\u{1}\u{1}";

/// Maximum number of column names listed in an error.
const LISTED_COLUMNS_MAX: usize = 100;

/// Options for parsing a table.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct TableOptions {
    /// If absent, the delimiter is detected from the header line.
    pub(crate) delimiter: Option<u8>,
    /// The number of lines to skip before the header.
    pub(crate) skip_lines: u64,
    /// Whether to remove the whitespace around fields, and to skip the rows that have nothing else.
    pub(crate) trims: bool,
    /// Whether quotes are ordinary characters.
    pub(crate) ignores_quotes: bool,
    /// Whether a table with the columns of the console's download holds exported records.
    pub(crate) restores_export: bool,
    /// Whether `--format csv` vouches for quoted fields that could also be several tab-separated rows.
    pub(crate) allows_any_field: bool,
}

/// Reads one record per row and skips blank lines. `format_delimiter` is the delimiter implied by
/// the input format.
pub(super) fn read<B: BufRead>(
    mut input: B,
    options: &InputOptions,
    format_delimiter: Option<u8>,
    on_record: &mut RecordCallback<'_>,
) -> Result<(), StopReason> {
    let TableOptions {
        trims,
        ignores_quotes,
        restores_export,
        allows_any_field,
        ..
    } = options.table;
    let Some(header) = HeaderLine::read(&mut input, options.table, format_delimiter)? else {
        return Ok(());
    };
    let remaining_bytes = Rc::new(Cell::new(options.limit.line_bytes()));
    let end = format!("\n{END_SENTINEL}\n");
    let input = Cursor::new(header.text).chain(input).chain(end.as_bytes());
    let line_end = if matches!(header.end, LineEnd::Cr) {
        b'\r'
    } else {
        b'\n'
    };
    let input: Box<dyn Read + '_> = match ignores_quotes {
        true => Box::new(input),
        false => Box::new(StrictQuotes::new(
            input,
            header.line,
            header.delimiter,
            line_end,
            trims,
        )),
    };
    let input = BoundedReader {
        input,
        remaining_bytes: Rc::clone(&remaining_bytes),
    };
    let mut rows = Rows {
        rows: ReaderBuilder::new()
            .has_headers(false)
            .flexible(true)
            .quoting(!ignores_quotes)
            .delimiter(header.delimiter)
            .from_reader(input),
        fields: StringRecord::new(),
        remaining_bytes,
        row_bytes_max: options.limit.line_bytes(),
        lines_before: header.line - 1,
        line_end: header.end,
        count: 0,
    };
    let Some(line) = rows.next()? else {
        return Ok(());
    };
    if rows.fields == CONSOLE_COLUMNS[..] {
        if restores_export {
            return restore_rows(rows, options, on_record);
        }
        options.warn_about_unrestored_export();
    }
    let columns = columns(&rows.fields, line)?;
    if let KeySource::Field(field) = &options.keys {
        check_key_column(&rows.fields, field, line)?;
    }
    // Under a title such as `Report,,`, a blank row must not become a record before the real header causes an error.
    let mut keeps_blank_rows = columns.iter().all(Option::is_some);
    // In a table of one column, a blank line may be a row. `None` once that has been reported.
    let mut next_line = (columns.len() == 1 && !trims).then_some(line + 1);
    while let Some(line) = rows.next()? {
        if let Some(blank) = next_line.take_if(|next| *next < line) {
            notice(&format!(
                "warning: blank lines such as line {blank} are skipped; write an empty value as \"\""
            ));
        }
        next_line =
            next_line.map(|_| line + 1 + rows.fields.as_slice().matches('\n').count() as u64);
        if header.delimiter == b'\t' && !allows_any_field {
            check_not_merged(&rows.fields, columns.len(), char::from(line_end), line)?;
        }
        let is_blank = rows.fields.iter().all(|field| field.trim().is_empty());
        if !is_blank || (keeps_blank_rows && !trims && rows.fields.len() >= columns.len()) {
            keeps_blank_rows = true;
            let object = row_to_json(&columns, &rows.fields, line, options)?;
            if object.get().len() > options.limit.record_bytes() {
                return Err(BadLine::TooLong { line }.into());
            }
            on_record(line, options.record(line, object)?.borrowed())?;
        }
    }
    Ok(())
}

fn restore_rows<R: Read>(
    mut rows: Rows<R>,
    options: &InputOptions,
    on_record: &mut RecordCallback<'_>,
) -> Result<(), StopReason> {
    while let Some(line) = rows.next()? {
        let copied = parse_console_row(&rows.fields)
            .map_err(|cause| BadLine::InvalidConsumedRecord { line, cause })?;
        on_record(line, options.restore(line, copied)?.borrowed())?;
    }
    Ok(())
}

/// Rejects a tab-separated row that spans lines of which the first and the last would also be complete rows.
fn check_not_merged(
    fields: &StringRecord,
    column_count: usize,
    line_end: char,
    line: u64,
) -> Result<(), BadLine> {
    if !fields.as_slice().contains(line_end) {
        return Ok(());
    }
    let text = Vec::from_iter(fields).join("\t");
    let mut lines = text
        .split(line_end)
        .filter(|part| !part.trim_matches('\r').is_empty());
    let is_row =
        |part: Option<&str>| part.is_some_and(|part| part.split('\t').count() >= column_count);
    if !(is_row(lines.next()) && is_row(lines.next_back())) {
        return Ok(());
    }
    Err(BadLine::Table {
        line,
        cause: "a quoted field spans several lines, each of which could be a row".to_owned(),
        fix: "if they are rows, use --no-quotes; if they are one field, use --format csv",
    })
}

struct Rows<R> {
    rows: Reader<R>,
    fields: StringRecord,
    remaining_bytes: Rc<Cell<usize>>,
    /// A longer row is rejected; it probably has an unclosed quote.
    row_bytes_max: usize,
    lines_before: u64,
    line_end: LineEnd,
    count: u64,
}

impl<R: Read> Rows<R> {
    /// Reads the next row and returns the number of its first line.
    fn next(&mut self) -> Result<Option<u64>, BadLine> {
        self.remaining_bytes.set(self.row_bytes_max);
        let start_line = self.lines_before + self.rows.position().line();
        let read = self.rows.read_record(&mut self.fields);
        let is_row = read.map_err(|error| match error.into_kind() {
            csv::ErrorKind::Io(error) if error.kind() == ErrorKind::FileTooLarge => {
                unclosed_quote_error(start_line)
            }
            csv::ErrorKind::Io(error) => error
                .downcast()
                .unwrap_or_else(|error| unreadable(start_line, &error)),
            other => BadLine::Unreadable {
                line: start_line,
                cause: format!("{other:?}"),
            },
        })?;
        self.count += 1;
        let last = self.fields.iter().next_back().unwrap_or_default();
        if !is_row {
            return Ok(None);
        }
        if self.fields.len() == 1 && last == END_SENTINEL {
            let is_end = self
                .rows
                .read_record(&mut self.fields)
                .is_ok_and(|is_row| !is_row);
            return is_end.then_some(None).ok_or_else(|| BadLine::Table {
                line: start_line,
                cause: "the row has only control characters".to_owned(),
                fix: "remove the row",
            });
        }
        let line_breaks = self.fields.as_slice().matches('\n').count() as u64;
        // The parser stops after the first byte of a line ending, and counts lines by LF.
        let parser_line = self.lines_before + self.rows.position().line() - line_breaks;
        if last.trim_end().ends_with(END_SENTINEL) {
            return Err(unclosed_quote_error(parser_line));
        }
        Ok(Some(match self.line_end {
            LineEnd::Lf => parser_line - 1,
            LineEnd::CrLf => parser_line,
            LineEnd::Cr => self.lines_before + self.count,
        }))
    }
}

fn unclosed_quote_error(line: u64) -> BadLine {
    BadLine::Table {
        line,
        cause: "a quote is opened in this row and never closed".to_owned(),
        fix: QUOTES_FIX,
    }
}

/// Returns the column names as JSON strings, with `None` for unnamed columns.
fn columns(header: &StringRecord, line: u64) -> Result<Vec<Option<String>>, BadLine> {
    let names: Vec<&str> = header.iter().map(str::trim).collect();
    for (index, name) in names.iter().enumerate() {
        if !name.is_empty() && names.iter().take(index).any(|other| other == name) {
            return Err(BadLine::Table {
                line,
                cause: format!("two columns are named '{}'", excerpt(name)),
                fix: "rename one of them in the header line",
            });
        }
    }
    let quoted = |name: &&str| (!name.is_empty()).then(|| json_string(name));
    Ok(names.iter().map(quoted).collect())
}

/// Fails with the list of columns if `--key-field` names none of them.
fn check_key_column(header: &StringRecord, field: &str, line: u64) -> Result<(), BadLine> {
    let names = header.iter().map(str::trim).filter(|name| !name.is_empty());
    let names: Vec<&str> = names.collect();
    if names.contains(&field) {
        return Ok(());
    }
    let listed = names.iter().take(LISTED_COLUMNS_MAX);
    let mut listed: Vec<_> = listed.map(|name| format!("'{}'", excerpt(name))).collect();
    if names.len() > listed.len() {
        listed.push(format!("and {} more", names.len() - listed.len()));
    }
    Err(BadLine::Table {
        line,
        cause: format!(
            "the header has no column '{}' to take the key from; its columns are {}",
            excerpt(field),
            listed.join(", ")
        ),
        fix: "set --key-field to one of these names; if the header is on a later line, use \
             --skip-lines N; if the columns were not split, use --delimiter",
    })
}

fn row_to_json(
    columns: &[Option<String>],
    fields: &StringRecord,
    line: u64,
    options: &InputOptions,
) -> Result<Box<RawValue>, BadLine> {
    if fields.len() < columns.len() {
        return Err(BadLine::Table {
            line,
            cause: format!("{} fields for {} columns", fields.len(), columns.len()),
            fix: "complete the row; if the header is further down, use --skip-lines N; if the \
                 fields have another separator, use --delimiter",
        });
    }
    let mut object = String::from("{");
    for (index, field) in fields.iter().enumerate() {
        let text = if options.table.trims {
            field.trim()
        } else {
            field
        };
        let Some(Some(name)) = columns.get(index) else {
            if text.trim().is_empty() {
                continue;
            }
            return Err(BadLine::Table {
                line,
                cause: format!("'{}' is in a column without a name", excerpt(text)),
                fix: "name the column in the header line; if the header is further down, use \
                     --skip-lines N; if the field contains the delimiter, put it in quotes",
            });
        };
        if object.len() > 1 {
            object.push(',');
        }
        object.push_str(name);
        object.push(':');
        match options.parts.unless_null(text) {
            Some(text) => object.push_str(&json_string(text)),
            None => object.push_str("null"),
        }
    }
    object.push('}');
    Ok(RawValue::from_string(object).expect("the object is built from valid JSON strings"))
}

fn json_string(text: &str) -> String {
    let json = to_raw_value(text).expect("a string is always JSON");
    json.get().to_owned()
}

/// A reader that fails when a row exceeds the size limit.
struct BoundedReader<R> {
    input: R,
    remaining_bytes: Rc<Cell<usize>>,
}

impl<R: Read> Read for BoundedReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.input.read(buffer)?;
        let remaining_bytes = self.remaining_bytes.get().checked_sub(read);
        self.remaining_bytes
            .set(remaining_bytes.ok_or(ErrorKind::FileTooLarge)?);
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::produce::input::InputFormat;

    fn rows(text: &str) -> Vec<(u64, String)> {
        InputOptions::with_format(Some(InputFormat::Csv)).parse_valid(text)
    }

    fn parse_invalid(text: &str) -> (usize, BadLine) {
        let (records, error) = InputOptions::with_format(Some(InputFormat::Csv)).records(text);
        (records.len(), error.expect(text))
    }

    const TABLE: &str = "id,name,price\n1,Müller,1.50\n007,\"a, \"\"b\"\"\",2\n";

    #[test]
    fn row_that_equals_the_sentinel_does_not_end_the_table() {
        let (count, error) = parse_invalid(&format!("a,b\n1,2\n{END_SENTINEL}\n3,4\n"));
        assert!(
            count == 1 && error.to_string().contains("line 3"),
            "{error}"
        );
    }

    #[test]
    fn each_row_is_an_object_of_strings() {
        let expected = [
            (
                2,
                r#"{"value":{"id":"1","name":"Müller","price":"1.50"}}"#.to_owned(),
            ),
            (
                3,
                r#"{"value":{"id":"007","name":"a, \"b\"","price":"2"}}"#.to_owned(),
            ),
        ];
        assert_eq!(rows(TABLE), expected);
        assert_eq!(rows(&TABLE.replace('\n', "\r\n")), expected);
        assert_eq!(rows(&TABLE.replace('\n', "\r")), expected);
        assert_eq!(rows(TABLE.trim_end()), expected);
        assert_eq!(rows(&format!("{TABLE}\n,\n  \n")), expected);
        let changed = TABLE
            .replace(",2", ",2,")
            .replace("50", "50,")
            .replace("price", "price ,");
        assert_eq!(rows(&changed), expected);
        for delimiter in [';', '\t', '|'] {
            let other = TABLE.replace(',', &delimiter.to_string());
            let other = other.replace(&format!("a{delimiter}"), "a,");
            assert_eq!(rows(&other), expected, "{delimiter:?}");
        }
    }

    #[test]
    fn whitespace_and_empty_rows_are_kept_unless_trimming_is_requested() {
        let table = "a,b\n 1 ,\" \"\"x\"\"\n\"\n,\n";
        let mut options = InputOptions::with_format(Some(InputFormat::Csv));
        let row = |line, json: &str| (line, format!("{{\"value\":{json}}}"));
        assert_eq!(
            options.parse_valid(table),
            [
                row(2, r#"{"a":" 1 ","b":" \"x\"\n"}"#),
                row(4, r#"{"a":"","b":""}"#)
            ]
        );
        options.table.trims = true;
        assert_eq!(
            options.parse_valid(table),
            [row(2, r#"{"a":"1","b":"\"x\""}"#)]
        );
    }

    #[test]
    fn stray_quotes_never_merge_or_change_rows() {
        for rows in [
            "2\t\"Open\n3\t12\" mix\n",
            "2\t\"Open\n3\t12\"\n",
            "2\t\"Quoted\" and more\n3\tb\n",
            "2\t\"Open\n\n3\t12\"\n",
            "2\t\"Open\t\n3\t12\"\n",
        ] {
            for end in ["\n", "\r\n", "\r"] {
                let table = format!("id\ttitle\n1\ta\n{rows}").replace('\n', end);
                let mut options = InputOptions::with_format(Some(InputFormat::Tsv));
                let (records, error) = options.records(&table);
                let error = error.expect(&table);
                assert!(
                    records.len() == 1 && error.to_string().starts_with("line 3: "),
                    "{table:?}: {error}"
                );
                assert!(error.fix().contains("--no-quotes"));
                options.table.ignores_quotes = true;
                assert_eq!(options.parse_valid(&table).len(), 3);
            }
        }
    }

    #[test]
    fn random_tables_arrive_unchanged() {
        use rand::seq::IndexedRandom as _;
        use rand::{RngExt as _, SeedableRng as _};
        let mut rng = rand::rngs::StdRng::seed_from_u64(97);
        let characters = ['a', 'é', ' ', '"', ',', ';', '\t', '\n', '\r'];
        for _ in 0..500 {
            let mut field = || {
                String::from_iter(
                    (0..rng.random_range(0..5)).filter_map(|_| characters.choose(&mut rng)),
                )
            };
            let written = [(); 3].map(|()| [field(), field()]);
            let mut writer = csv::Writer::from_writer(b"a,b\n".to_vec());
            for row in &written {
                writer.write_record(row).unwrap();
            }
            let table = String::from_utf8(writer.into_inner().unwrap()).unwrap();
            let expected = written
                .map(|[a, b]| serde_json::json!({ "value": { "a": a, "b": b } }).to_string());
            assert_eq!(
                Vec::from_iter(rows(&table).into_iter().map(|(_, record)| record)),
                expected,
                "{table:?}"
            );
        }
    }

    #[test]
    fn stray_quotes_are_found_in_any_tab_separated_table() {
        let (records, error) =
            InputOptions::with_format(Some(InputFormat::Tsv)).records("title\n\"Open\n12\"\n");
        assert!(records.is_empty() && error.is_some());
        let table = "id\ttitle\n2\t\"Open\n3\t12\"\n";
        assert_eq!(parse_invalid(table).0, 0);
        let mut options = InputOptions::with_format(Some(InputFormat::Csv));
        options.table.allows_any_field = true;
        assert_eq!(options.parse_valid(table).len(), 1);
    }

    #[test]
    fn quote_in_a_skipped_line_hides_no_rows() {
        let mut options = InputOptions::with_format(Some(InputFormat::Csv));
        options.table.skip_lines = 1;
        let table = |title: &str| format!("{title}\na,b\n1,2\n3,4\" x\n");
        for title in ["Stock of 3.5\" disks", "\"Stock,\n\"\"new\"\"\","] {
            assert_eq!(options.parse_valid(&table(title)).len(), 2, "{title}");
        }
        for text in [table("\"Stock"), "\"Stock\na,b\n1,2\n".to_owned()] {
            assert!(
                options
                    .records(&text)
                    .1
                    .unwrap()
                    .to_string()
                    .starts_with("line 1: "),
                "{text}"
            );
        }
        options.table.ignores_quotes = true;
        assert_eq!(options.parse_valid(&table("\"Stock")).len(), 2);
    }

    #[test]
    fn sep_line_sets_the_delimiter() {
        let records = rows("sep=;\r\na;b,c\r\n1;2\r\n");
        assert_eq!(
            records,
            [(3, r#"{"value":{"a":"1","b,c":"2"}}"#.to_owned())]
        );
    }

    #[test]
    fn line_numbers_account_for_multiline_quoted_fields() {
        for end in ["\n", "\r\n"] {
            let text = "a,b\n\n\"x\ny\",1\nz,2\n".replace('\n', end);
            let records = rows(&text);
            assert_eq!(
                records.iter().map(|row| row.0).collect::<Vec<_>>(),
                [3, 5],
                "{end:?}"
            );
            assert!(records[0].1.contains("x\\"), "{records:?}");
        }
    }

    #[test]
    fn ambiguous_tables_are_rejected_with_a_suggested_fix() {
        for (text, valid_rows, line, part) in [
            ("a;b,c\n1;2,3\n", 0, 1, "--delimiter"),
            ("name\nMüller, Hans\n", 0, 2, "--delimiter"),
            ("# Exported\n# by me\na,b\n1,2\n", 0, 3, "--skip-lines"),
            ("Report,,\n,,\na,b,c\n1,2,3\n", 0, 3, "--skip-lines"),
            ("a,a\n1,2\n", 0, 1, "rename"),
            ("a,b\n1,2\n3\n", 1, 3, "complete"),
            ("a,b\n1,2\n3,4,5\n", 1, 3, "quotes"),
            ("a,b\n1,2\n3, \"4, 5\"\n", 1, 3, "space"),
            ("a,b\n1,2\n3,\"4\n5,6\n", 1, 3, "close"),
        ] {
            let (records, error) = parse_invalid(text);
            assert_eq!(records, valid_rows, "{text:?}");
            assert!(
                error.to_string().starts_with(&format!("line {line}: ")),
                "{text:?}: {error}"
            );
            assert!(error.fix().contains(part), "{text:?}: {error:?}");
        }
    }

    #[test]
    fn tsv_splits_on_tabs_or_suggests_a_delimiter() {
        let read = |text: &str| InputOptions::with_format(Some(InputFormat::Tsv)).records(text);
        let row = |json: &str| vec![(2, format!("{{\"value\":{json}}}"))];
        for (text, expected) in [
            ("a\tb,c\n1\t2\n", r#"{"a":"1","b,c":"2"}"#),
            ("name\nMüller, Hans\n", r#"{"name":"Müller, Hans"}"#),
        ] {
            assert_eq!(read(text), (row(expected), None));
        }
        for (text, line) in [("a;b\n1;2\n", 1), ("# by me\na\tb\n1\t2\n", 2)] {
            let (records, error) = read(text);
            assert!(records.is_empty(), "{records:?}");
            let error = error.unwrap();
            assert!(
                error.to_string().starts_with(&format!("line {line}: ")),
                "{error}"
            );
            assert!(error.fix().contains("--delimiter"), "{error:?}");
        }
    }

    #[test]
    fn an_unknown_key_field_is_reported_with_the_columns() {
        let mut options = InputOptions::with_format(Some(InputFormat::Csv));
        options.keys = KeySource::Field("ID".to_owned());
        let (records, error) = options.records(TABLE);
        assert!(records.is_empty());
        assert_eq!(
            error.unwrap().to_string(),
            "line 1: the header has no column 'ID' to take the key from; its columns are 'id', \
             'name', 'price'"
        );
        let wide: Vec<_> = (0..103).map(|column| format!("c{column}")).collect();
        let (_, error) = options.records(&format!("{0}\n{0}\n", wide.join(",")));
        assert!(error.unwrap().to_string().ends_with("'c99', and 3 more"));
    }

    #[test]
    fn skip_lines_delimiter_and_null_marker_are_applied() {
        let mut options = InputOptions::with_format(Some(InputFormat::Csv));
        options.table.skip_lines = 2;
        options.table.delimiter = Some(b':');
        options.parts.null_marker = Some("NA".to_owned());
        options.keys = crate::produce::input::KeySource::Field("a".to_owned());
        assert_eq!(
            options.parse_valid("Report, old\n\na:b,c\n1:NA\n"),
            [(4, r#"{"key":"1","value":{"a":"1","b,c":null}}"#.to_owned())]
        );
        assert!(rows("").is_empty() && rows("a,b\n").is_empty());
    }
}
