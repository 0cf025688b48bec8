//! Tables with a header line, as spreadsheets save them: each row becomes a JSON object.
//!
//! Every field is a JSON string, as it is written and without the blanks around it: `007`, `1.234` and
//! `01/02/2026` mean different things in different countries, and who reads the topic knows which.

use std::cell::Cell;
use std::io::{self, BufRead, Cursor, ErrorKind, Read};
use std::rc::Rc;

use csv::{Reader, ReaderBuilder, StringRecord};
use serde_json::value::{RawValue, to_raw_value};

use super::decoded::unreadable;
use super::header_line::{HeaderLine, LineEnd};
use super::{BadLine, Keys, Plan, Stop, Take};
use crate::produce::bad_line::shown;

/// Stands behind the input. Where a quote is never closed, the last field swallows it.
const END: &str = "\u{1}\u{1}\u{1}";

/// The most column names that an error lists.
const LISTED_COLUMNS_MAX: usize = 100;

/// How a table is written.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct TableForm {
    /// Absent: what the header line has.
    pub(crate) delimiter: Option<u8>,
    /// Lines above the header.
    pub(crate) skip_lines: u64,
}

/// Reads a record from each row; rows without anything in them are skipped. `usual` is the delimiter that
/// the format is named after.
pub(super) fn read<B: BufRead>(
    mut input: B,
    plan: &Plan,
    usual: Option<u8>,
    take: &mut Take<'_>,
) -> Result<(), Stop> {
    let TableForm {
        delimiter,
        skip_lines,
    } = plan.table;
    let Some(header) = HeaderLine::read(&mut input, skip_lines, delimiter, usual)? else {
        return Ok(());
    };
    let left = Rc::new(Cell::new(plan.limit.line_bytes()));
    let end = format!("\n{END}\n");
    let input = Cursor::new(header.text).chain(input).chain(end.as_bytes());
    let input = Bounded {
        input,
        left: Rc::clone(&left),
    };
    let mut rows = Rows {
        rows: ReaderBuilder::new()
            .has_headers(false)
            .flexible(true)
            .delimiter(header.delimiter)
            .from_reader(input),
        fields: StringRecord::new(),
        left,
        row_bytes_max: plan.limit.line_bytes(),
        lines_before: header.line - 1,
        line_end: header.end,
        count: 0,
    };
    let Some(line) = rows.next()? else {
        return Ok(());
    };
    let columns = columns(&rows.fields, line)?;
    if let Keys::Field(field) = &plan.keys {
        check_key_column(&rows.fields, field, line)?;
    }
    while let Some(line) = rows.next()? {
        if rows.fields.iter().any(|field| !field.trim().is_empty()) {
            let object = object(&columns, &rows.fields, line, plan)?;
            if object.get().len() > plan.limit.record_bytes() {
                return Err(BadLine::TooLong { line }.into());
            }
            take((line, plan.record(line, object)?))?;
        }
    }
    Ok(())
}

struct Rows<R> {
    rows: Reader<R>,
    fields: StringRecord,
    left: Rc<Cell<usize>>,
    /// A longer row is rejected; it probably has an unclosed quote.
    row_bytes_max: usize,
    lines_before: u64,
    line_end: LineEnd,
    count: u64,
}

impl<R: Read> Rows<R> {
    /// Reads the next row; the number of the line where it begins.
    fn next(&mut self) -> Result<Option<u64>, BadLine> {
        self.left.set(self.row_bytes_max);
        let began = self.lines_before + self.rows.position().line();
        let read = self.rows.read_record(&mut self.fields);
        let is_row = read.map_err(|error| match error.into_kind() {
            csv::ErrorKind::Io(error) if error.kind() == ErrorKind::FileTooLarge => {
                open_quote(began)
            }
            csv::ErrorKind::Io(error) => unreadable(began, &error),
            other => BadLine::Unreadable {
                line: began,
                cause: format!("{other:?}"),
            },
        })?;
        self.count += 1;
        let last = self.fields.iter().next_back().unwrap_or_default();
        if !is_row || self.fields.len() == 1 && last == END {
            return Ok(None);
        }
        let breaks = self.fields.as_slice().matches('\n').count() as u64;
        // The parser stops behind the first letter of a line's end, and counts lines by their LF.
        let at = self.lines_before + self.rows.position().line() - breaks;
        if last.trim_end().ends_with(END) {
            return Err(open_quote(at));
        }
        Ok(Some(match self.line_end {
            LineEnd::Lf => at - 1,
            LineEnd::CrLf => at,
            LineEnd::Cr => self.lines_before + self.count,
        }))
    }
}

fn open_quote(line: u64) -> BadLine {
    BadLine::Table {
        line,
        cause: "a quote is opened in this row and never closed".to_owned(),
        fix: "close it; a quote within a quoted field is written twice",
    }
}

/// The names of the columns as JSON; none where the header is empty.
fn columns(header: &StringRecord, line: u64) -> Result<Vec<Option<String>>, BadLine> {
    let names: Vec<&str> = header.iter().map(str::trim).collect();
    for (place, name) in names.iter().enumerate() {
        if !name.is_empty() && names.iter().take(place).any(|other| other == name) {
            return Err(BadLine::Table {
                line,
                cause: format!("two columns are named '{}'", shown(name)),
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
    let mut listed: Vec<_> = listed.map(|name| format!("'{}'", shown(name))).collect();
    if names.len() > listed.len() {
        listed.push(format!("and {} more", names.len() - listed.len()));
    }
    Err(BadLine::Table {
        line,
        cause: format!(
            "the header has no column '{}' to take the key from; its columns are {}",
            shown(field),
            listed.join(", ")
        ),
        fix: "give --key-field one of these names; if the header is further down: --skip-lines N; \
              if the columns were not split: --delimiter",
    })
}

fn object(
    columns: &[Option<String>],
    fields: &StringRecord,
    line: u64,
    plan: &Plan,
) -> Result<Box<RawValue>, BadLine> {
    if fields.len() < columns.len() {
        return Err(BadLine::Table {
            line,
            cause: format!("{} fields for {} columns", fields.len(), columns.len()),
            fix: "complete the row; if the header stands further down: --skip-lines N; if fields \
                  are separated by something else: --delimiter",
        });
    }
    let mut object = String::from("{");
    for (place, field) in fields.iter().enumerate() {
        let text = field.trim();
        let Some(Some(name)) = columns.get(place) else {
            if text.is_empty() {
                continue;
            }
            return Err(BadLine::Table {
                line,
                cause: format!("'{}' is in a column without a name", shown(text)),
                fix: "name the column in the header line; if the header stands further down: \
                      --skip-lines N; if the field has the delimiter in it: put it in quotes",
            });
        };
        if text.starts_with('"') && field.starts_with([' ', '\t']) {
            return Err(BadLine::Table {
                line,
                cause: format!("there is a space before the quote of '{}'", shown(text)),
                fix: "remove the space, so that the quotes count",
            });
        }
        if object.len() > 1 {
            object.push(',');
        }
        object.push_str(name);
        object.push(':');
        match plan.parts.unless_null(text) {
            Some(text) => object.push_str(&json_string(text)),
            None => object.push_str("null"),
        }
    }
    object.push('}');
    Ok(RawValue::from_string(object).expect("strings between names are a JSON object"))
}

fn json_string(text: &str) -> String {
    let json = to_raw_value(text).expect("a string is always JSON");
    json.get().to_owned()
}

/// Fails where a row takes more than it may.
struct Bounded<R> {
    input: R,
    left: Rc<Cell<usize>>,
}

impl<R: Read> Read for Bounded<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.input.read(buffer)?;
        let left = self.left.get().checked_sub(read);
        self.left.set(left.ok_or(ErrorKind::FileTooLarge)?);
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::produce::input::InputFormat;

    fn rows(text: &str) -> Vec<(u64, String)> {
        Plan::of(Some(InputFormat::Csv)).all(text)
    }

    fn bad(text: &str) -> (usize, BadLine) {
        let (found, bad) = Plan::of(Some(InputFormat::Csv)).found(text);
        (found.len(), bad.expect(text))
    }

    const TABLE: &str = "id,name,price\n1,Müller,1.50\n007,\"a, \"\"b\"\"\",2\n";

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
        assert_eq!(rows(&format!("{TABLE}\n,,\n  \n")), expected);
        let changed = TABLE
            .replace(",2", ", 2,")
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
    fn a_line_that_names_the_delimiter_is_believed() {
        let found = rows("sep=;\r\na;b,c\r\n1;2\r\n");
        assert_eq!(found, [(3, r#"{"value":{"a":"1","b,c":"2"}}"#.to_owned())]);
    }

    #[test]
    fn a_quoted_field_may_have_lines_and_those_behind_it_keep_their_number() {
        for end in ["\n", "\r\n"] {
            let text = "a,b\n\n\"x\ny\",1\nz,2\n".replace('\n', end);
            let found = rows(&text);
            assert_eq!(
                found.iter().map(|row| row.0).collect::<Vec<_>>(),
                [3, 5],
                "{end:?}"
            );
            assert!(found[0].1.contains("x\\"), "{found:?}");
        }
    }

    #[test]
    fn what_can_be_read_in_two_ways_is_refused_with_the_way_out() {
        for (text, good, line, part) in [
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
            let (found, error) = bad(text);
            assert_eq!(found, good, "{text:?}");
            assert!(
                error.to_string().starts_with(&format!("line {line}: ")),
                "{text:?}: {error}"
            );
            assert!(error.fix().contains(part), "{text:?}: {error:?}");
        }
    }

    #[test]
    fn a_table_with_tabs_is_one_or_says_so() {
        let read = |text: &str| Plan::of(Some(InputFormat::Tsv)).found(text);
        let row = |json: &str| vec![(2, format!("{{\"value\":{json}}}"))];
        for (text, expected) in [
            ("a\tb,c\n1\t2\n", r#"{"a":"1","b,c":"2"}"#),
            ("name\nMüller, Hans\n", r#"{"name":"Müller, Hans"}"#),
        ] {
            assert_eq!(read(text), (row(expected), None));
        }
        for (text, line) in [("a;b\n1;2\n", 1), ("# by me\na\tb\n1\t2\n", 2)] {
            let (found, bad) = read(text);
            assert!(found.is_empty(), "{found:?}");
            let bad = bad.unwrap();
            assert!(
                bad.to_string().starts_with(&format!("line {line}: ")),
                "{bad}"
            );
            assert!(bad.fix().contains("--delimiter"), "{bad:?}");
        }
    }

    #[test]
    fn an_unknown_key_field_is_reported_with_the_columns() {
        let mut plan = Plan::of(Some(InputFormat::Csv));
        plan.keys = Keys::Field("ID".to_owned());
        let (found, bad) = plan.found(TABLE);
        assert!(found.is_empty());
        assert_eq!(
            bad.unwrap().to_string(),
            "line 1: the header has no column 'ID' to take the key from; its columns are 'id', \
             'name', 'price'"
        );
        let wide: Vec<_> = (0..103).map(|column| format!("c{column}")).collect();
        let (_, bad) = plan.found(&format!("{0}\n{0}\n", wide.join(",")));
        assert!(bad.unwrap().to_string().ends_with("'c99', and 3 more"));
    }

    #[test]
    fn skipped_lines_a_delimiter_and_a_marker_are_taken_as_told() {
        let mut plan = Plan::of(Some(InputFormat::Csv));
        plan.table.skip_lines = 2;
        plan.table.delimiter = Some(b':');
        plan.parts.null_marker = Some("NA".to_owned());
        plan.keys = crate::produce::input::Keys::Field("a".to_owned());
        assert_eq!(
            plan.all("Report, old\n\na:b,c\n1:NA\n"),
            [(4, r#"{"key":"1","value":{"a":"1","b,c":null}}"#.to_owned())]
        );
        assert!(rows("").is_empty() && rows("a,b\n").is_empty());
    }
}
