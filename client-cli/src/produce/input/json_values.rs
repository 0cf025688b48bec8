//! Reads records from a sequence of JSON values: single-line values, multi-line values or array
//! elements.

use std::io::BufRead;

use serde_json::value::RawValue;

use super::exports::{ExportForm, note_about_near_export};
use super::json_source::{Rest, elements, value};
use super::text_lines::TextLines;
use super::{BadLine, InputFormat, InputOptions, KeySource, RecordCallback, StopReason};
use crate::output::notice;
use crate::produce::bad_line::excerpt;

/// Reads values to the end of the input.
pub(super) fn read<B: BufRead>(
    mut lines: TextLines<B>,
    plan: &InputOptions,
    on_record: &mut RecordCallback<'_>,
) -> Result<(), StopReason> {
    let mut values = RecordEmitter {
        plan,
        on_record,
        export: None,
    };
    let mut rest: Rest = String::new();
    loop {
        // Concatenated files can contain a byte-order mark in the middle of the input.
        let text = rest.trim_start_matches('\u{feff}').trim_ascii();
        if text.is_empty() {
            let number = lines.number() + 1;
            let Some(line) = lines.next()? else {
                return Ok(());
            };
            rest.clear();
            if values.emit_object_line(number, line)? {
                continue;
            }
            rest.push_str(line);
            if rest.trim_ascii().is_empty() {
                rest.clear();
            }
            continue;
        }
        let line = lines.number();
        rest = match serde_json::from_str::<Box<RawValue>>(text) {
            Ok(whole) if values.should_split(&whole, &mut lines)? => {
                let on_element = &mut |line, element| values.emit(line, element);
                elements(whole.get().to_owned(), &mut lines, on_element)?
            }
            Ok(whole) => {
                values.emit(line, whole)?;
                Rest::new()
            }
            Err(error) if plan.has_value_on_each_line => {
                return Err(BadLine::json(line, text, &error).into());
            }
            Err(error) if error.is_eof() && text.starts_with('[') => {
                let on_element = &mut |line, element| values.emit(line, element);
                elements(text.to_owned(), &mut lines, on_element)?
            }
            Err(_) if text.starts_with(['{', '[']) => {
                let (value, rest) = value(text.to_owned(), &mut lines)?;
                values.emit(line, value)?;
                rest
            }
            Err(error) => return Err(BadLine::json(line, text, &error).into()),
        };
    }
}

struct RecordEmitter<'a, 't> {
    plan: &'a InputOptions,
    on_record: &'a mut RecordCallback<'t>,
    /// The form of the values, if they are exported records. The outer `None` lasts until the first value is read.
    export: Option<Option<ExportForm>>,
}

impl RecordEmitter<'_, '_> {
    /// Returns whether `value`, which fills its line, is an array to split into one record per
    /// element.
    fn should_split<B: BufRead>(
        &self,
        value: &RawValue,
        lines: &mut TextLines<B>,
    ) -> Result<bool, BadLine> {
        let line = lines.number();
        let is_array = value.get().starts_with('[');
        if self.plan.format == Some(InputFormat::JsonArray) && !is_array {
            let text = excerpt(value.get());
            return Err(BadLine::NoArray { line, text });
        }
        if !is_array || self.plan.format.is_some() || self.plan.has_value_on_each_line {
            return Ok(is_array && self.plan.format == Some(InputFormat::JsonArray));
        }
        if matches!(self.plan.keys, KeySource::Field(_)) {
            // An array has no fields, so the key field must refer to its elements.
            return Ok(true);
        }
        // One array per line normally means one record per line. An array that is the entire input
        // is split if it comes from a file or contains objects.
        let is_file = self.plan.is_file;
        let has_objects = value.get().trim_start_matches(['[', ' ']).starts_with('{');
        let should_split = line == 1 && (is_file || has_objects) && lines.is_exhausted()?;
        if should_split && !is_file {
            print_split_notice();
        }
        Ok(should_split)
    }

    /// Emits `text` without copying it if it is one plain object, as most lines are. Returns false
    /// for any other line, including an invalid one.
    fn emit_object_line(&mut self, line: u64, text: &str) -> Result<bool, StopReason> {
        if self.export != Some(None) || self.plan.format == Some(InputFormat::JsonArray) {
            return Ok(false);
        }
        let Some(record) = self.plan.borrow_object(text.trim_ascii()) else {
            return Ok(false);
        };
        (self.on_record)(line, record).map(|()| true)
    }

    fn emit(&mut self, line: u64, value: Box<RawValue>) -> Result<(), StopReason> {
        let export = *self.export.get_or_insert_with(|| match self.plan.format {
            None => {
                let form = ExportForm::detect(value.get());
                if let Some(note) = form
                    .is_none()
                    .then(|| note_about_near_export(value.get()))
                    .flatten()
                {
                    notice(note);
                }
                form
            }
            Some(InputFormat::Record) => {
                ExportForm::detect(value.get()).or(Some(ExportForm::Command))
            }
            Some(_) => {
                if ExportForm::detect(value.get()).is_some() {
                    self.plan.warn_about_unrestored_export();
                }
                None
            }
        });
        if let Some(form) = export {
            let parsed = form.parse(value.get(), &mut self.plan.export_checks.borrow_mut());
            for copied in parsed.map_err(|cause| BadLine::InvalidConsumedRecord { line, cause })? {
                let record = self.plan.restore(line, copied)?;
                (self.on_record)(line, record.borrowed())?;
            }
            return Ok(());
        }
        if value.get().len() > self.plan.limit.record_bytes() {
            return Err(BadLine::TooLong { line }.into());
        }
        (self.on_record)(line, self.plan.record(line, value)?.borrowed())
    }
}

/// Warns that the array was split, since the user may have intended a single record.
fn print_split_notice() {
    use std::io::Write as _;
    let note = "note: the input is one array, each of its elements is sent as a record; to send the \
                array as one: --format json";
    // The notice is optional, so ignore a closed standard error.
    let _ = writeln!(std::io::stderr(), "{note}");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::produce::{Datum, ProduceRecord};

    fn values(plan: &InputOptions, text: &str) -> Vec<(u64, String)> {
        let value = |text: String| {
            let value = text.strip_prefix("{\"value\":").unwrap();
            value.strip_suffix('}').unwrap().to_owned()
        };
        plan.parse_valid(text)
            .into_iter()
            .map(|(line, record)| (line, value(record)))
            .collect()
    }

    fn expected(lines: &[(u64, &str)]) -> Vec<(u64, String)> {
        lines
            .iter()
            .map(|(line, text)| (*line, (*text).to_owned()))
            .collect()
    }

    #[test]
    fn parses_common_json_layouts() {
        let plan = InputOptions::with_format(None);
        for (text, lines) in [
            (
                "{\"a\": 1.0}\n\n  \n17\n",
                &[(1, "{\"a\": 1.0}"), (4, "17")][..],
            ),
            (
                "{\"a\":1}\r{\"a\":2}\r",
                &[(1, "{\"a\":1}"), (2, "{\"a\":2}")],
            ),
            (
                "{\"a\":1}{\"a\":2}\n3",
                &[(1, "{\"a\":1}"), (1, "{\"a\":2}"), (2, "3")],
            ),
            (
                "{\n  \"a\": \"x  y\",\n  \"b\": [1, 2]\n}\n{\n}\n",
                &[(1, "{\"a\":\"x  y\",\"b\":[1,2]}"), (5, "{}")],
            ),
            (
                "[\n  {\"a\": 1},\n  {\n    \"a\": 2\n  }, 3\n]\n4\n",
                &[(2, "{\"a\": 1}"), (3, "{\"a\":2}"), (5, "3"), (7, "4")],
            ),
            ("[1,2]\n[3]\n", &[(1, "[1,2]"), (2, "[3]")]),
            ("1\n\u{feff}2\n", &[(1, "1"), (2, "2")]),
            ("[\n]\n \n", &[]),
            ("", &[]),
        ] {
            assert_eq!(values(&plan, text), expected(lines), "{text:?}");
        }
    }

    #[test]
    fn single_line_array_is_split_depending_on_format_and_source() {
        let text = "[{\"k\":1}, {\"k\":2}]\n";
        let split = expected(&[(1, "{\"k\":1}"), (1, "{\"k\":2}")]);
        let whole = expected(&[(1, text.trim())]);
        let mut plan = InputOptions::with_format(None);
        assert_eq!(values(&plan, text), split);
        assert_eq!(values(&plan, "[1,2]\n"), expected(&[(1, "[1,2]")]));
        let lines = values(&plan, &text.repeat(2));
        assert_eq!(lines, expected(&[(1, text.trim()), (2, text.trim())]));
        plan.is_file = true;
        assert_eq!(values(&plan, text), split);
        assert_eq!(values(&plan, "[1,2]\n"), expected(&[(1, "1"), (1, "2")]));
        assert_eq!(
            values(&plan, "[1]\n\n[2]\n"),
            expected(&[(1, "[1]"), (3, "[2]")])
        );
        assert_eq!(
            values(&InputOptions::with_format(Some(InputFormat::Json)), text),
            whole
        );
        let array = InputOptions::with_format(Some(InputFormat::JsonArray));
        assert_eq!(values(&array, text), split);
        assert!(
            array
                .records("7\n")
                .1
                .unwrap()
                .to_string()
                .contains("line 1 has no JSON array: '7'")
        );
        let mut keyed = InputOptions::with_format(None);
        keyed.keys = KeySource::Field("k".to_owned());
        assert_eq!(keyed.parse_valid(text).len(), 2);
        assert!(keyed.parse_valid(text)[1].1.starts_with("{\"key\":2,"));
    }

    #[test]
    fn invalid_line_is_reported_after_preceding_records() {
        for (text, good, message) in [
            (
                "1\n2\n{\n4\n",
                2,
                "line 3 is not JSON: key must be a string at line 4 column 1",
            ),
            (
                "1\nabc\n2",
                1,
                "line 2 is not JSON: expected value at column 1",
            ),
            (
                "{\"a\":1},\n{\"a\":2}",
                1,
                "line 1 is not JSON: expected value at column 1",
            ),
            ("2026-11-21\n", 0, "line 1 is not JSON"),
            ("1 2\n", 0, "line 1 is not JSON: trailing characters"),
            (
                "[\n1,\n2",
                2,
                "line 1 is not JSON: EOF while parsing a list",
            ),
            (
                "[\n1,\n]\n",
                1,
                "line 1 is not JSON: trailing comma at line 3 column 1",
            ),
            (
                "[1\n2]\n",
                1,
                "line 1 is not JSON: expected `,` or `]` at line 2 column 1",
            ),
            ("{\"a\":\n", 0, "line 1 is not JSON: EOF"),
        ] {
            let (found, bad) = InputOptions::with_format(None).records(text);
            let bad = bad.unwrap().to_string();
            assert!(bad.starts_with(message), "{text:?}: {bad}");
            assert_eq!(found.len(), good, "{text:?}");
        }
    }

    /// The first line is never borrowed, because it decides whether the input is an export.
    #[test]
    fn borrowed_line_yields_the_same_records_and_errors_as_the_first_line() {
        let too_long = format!("{{\"k\":\"{}\"}}", "x".repeat(1024 * 1024));
        let deep = format!("{{\"k\":1,\"v\":{}{}}}", "[".repeat(40), "]".repeat(40));
        for keys in [
            KeySource::None,
            KeySource::Field("k".to_owned()),
            KeySource::Constant(Datum::json_string("c")),
            KeySource::Constant(Datum::Text("c".to_owned())),
        ] {
            let mut plan = InputOptions::with_format(None);
            plan.keys = keys;
            plan.headers = vec![crate::produce::Header::new("h".to_owned(), None)];
            for line in [
                " {\"k\" : \"\u{e9}\", \"v\": 1e400}\t",
                "\u{feff}{\"k\":1}",
                r#"{"k":null}"#,
                r#"{"k":1,"k":{"a": 2}}"#,
                r#"{"v":1}"#,
                r#"{"k":1}{"k":2}"#,
                r#"{"k":1} x"#,
                r#"{"k":1,"v":01}"#,
                r#"{"k":1,"\ud800":2}"#,
                "{\"k\":\n1}",
                &too_long,
                &deep,
            ] {
                let first = plan.records(&format!("\n{line}\n"));
                let (mut records, bad) = plan.records(&format!("{{\"k\":0}}\n{line}\n"));
                records.remove(0);
                assert_eq!((records, bad), first, "{line:.40}");
            }
        }
    }

    #[test]
    fn the_record_limit_follows_the_topic() {
        use crate::produce::record_limit::RecordLimit;
        let bytes = RecordLimit::default().record_bytes();
        let long = format!("1\n\"{}\"\n", "x".repeat(bytes));
        let (found, bad) = InputOptions::with_format(None).records(&long);
        assert_eq!((found.len(), bad), (1, Some(BadLine::TooLong { line: 2 })));
        let mut plan = InputOptions::with_format(None);
        plan.limit = RecordLimit::new(bytes + 2);
        assert_eq!(plan.parse_valid(&long).len(), 2);
    }

    #[test]
    fn exported_record_uses_requested_key_or_keeps_its_partition() {
        let copy = |value: &str, kind: &str| {
            format!(
                r#"{{"partition":4,"offset":7,"key":null,"value":{value},"key_type":null,"value_type":{kind}}}"#
            )
        };
        let json = copy(r#"{"id":5}"#, r#""JSON""#);
        let mut plan = InputOptions::with_format(None);
        assert_eq!(
            plan.parse_valid(&json),
            expected(&[(1, r#"{"partition":4,"value":"eyJpZCI6NX0="}"#)])
        );
        plan.keys = KeySource::Field("id".to_owned());
        assert_eq!(
            plan.parse_valid(&json),
            expected(&[(1, r#"{"key":5,"value":{"id":5}}"#)])
        );
        for (value, kind) in [("null", "null"), (r#""x""#, r#""STRING""#)] {
            let (_, bad) = plan.records(&copy(value, kind));
            assert_eq!(bad, Some(BadLine::no_key(1, "id")));
        }
        plan.keys = KeySource::Constant(Datum::Text("k".to_owned()));
        assert_eq!(
            plan.parse_valid(&copy("null", "null")),
            expected(&[(1, r#"{"key":"k","value":null}"#)])
        );
    }

    #[test]
    fn key_from_a_field_has_the_requested_format() {
        use super::super::KeyFormat;
        let mut plan = InputOptions::with_format(None);
        plan.keys = KeySource::Field("k".to_owned());
        for (format, field, key) in [
            (KeyFormat::Text, r#""ada""#, Datum::Text("ada".to_owned())),
            (KeyFormat::Text, "7", Datum::Text("7".to_owned())),
            (KeyFormat::JsonString, "7", Datum::json_string("7")),
        ] {
            plan.parts.key_format = format;
            let line = format!(r#"{{"k":{field}}}"#);
            let record = ProduceRecord::new(Some(key), Some(Datum::json(&line, 1).unwrap()));
            let json = record.borrowed().to_json();
            assert_eq!(plan.parse_valid(&line), expected(&[(1, json.as_str())]));
        }
    }

    #[test]
    fn export_format_is_detected_from_first_line_only() {
        let copy = r#"{"partition":0,"offset":7,"timestamp":5,"key":"k","value":null,"key_type":"STRING","value_type":null,"headers":[]}"#;
        let plan = InputOptions::with_format(None);
        assert_eq!(
            plan.parse_valid(copy),
            expected(&[(1, r#"{"key":"aw==","value":null,"timestamp":5}"#)])
        );
        let (found, bad) = plan.records(&format!("{copy}\n{{}}\n"));
        assert_eq!(found.len(), 1);
        assert!(
            bad.unwrap()
                .to_string()
                .starts_with("line 2 is not an exported record")
        );
        for plan in [InputOptions::with_format(Some(InputFormat::Json)), plan] {
            let text = if plan.format.is_some() {
                copy.to_owned()
            } else {
                format!("1\n{copy}")
            };
            let all = plan.parse_valid(&text);
            assert!(all.last().unwrap().1.contains("\"offset\":7"));
        }
    }
}
