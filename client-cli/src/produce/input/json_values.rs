//! JSON values one after the other: one a line, over several lines, or as the elements of an array.

use std::io::BufRead;

use serde_json::value::RawValue;

use super::json_source::{Rest, elements, value};
use super::text_lines::TextLines;
use super::{BadLine, InputFormat, Keys, Plan, Stop, Take};
use crate::produce::bad_line::shown;
use crate::produce::{Datum, ProduceRecord};
use crate::record_json::{self, CopiedRecord};

/// Reads values to the end of the input.
pub(super) fn read<B: BufRead>(
    mut lines: TextLines<B>,
    plan: &Plan,
    take: &mut Take<'_>,
) -> Result<(), Stop> {
    let mut values = Values {
        plan,
        take,
        are_copies: (plan.format == Some(InputFormat::Record)).then_some(true),
    };
    let mut rest: Rest = String::new();
    loop {
        // Files that were saved with a byte-order mark and then joined have one within.
        let text = rest.trim_start_matches('\u{feff}').trim_ascii();
        if text.is_empty() {
            let Some(line) = lines.next()? else {
                return Ok(());
            };
            rest.clear();
            rest.push_str(line);
            if rest.trim_ascii().is_empty() {
                rest.clear();
            }
            continue;
        }
        let line = lines.number();
        rest = match serde_json::from_str::<Box<RawValue>>(text) {
            Ok(whole) if values.splits(&whole, &mut lines)? => {
                let take = &mut |line, element| values.take(line, element);
                elements(whole.get().to_owned(), &mut lines, take)?
            }
            Ok(whole) => {
                values.take(line, whole)?;
                Rest::new()
            }
            Err(error) if error.is_eof() && text.starts_with('[') => {
                let take = &mut |line, element| values.take(line, element);
                elements(text.to_owned(), &mut lines, take)?
            }
            Err(_) if text.starts_with(['{', '[']) => {
                let (value, rest) = value(text.to_owned(), &mut lines)?;
                values.take(line, value)?;
                rest
            }
            Err(error) => return Err(BadLine::json(line, text, &error).into()),
        };
    }
}

struct Values<'a, 't> {
    plan: &'a Plan,
    take: &'a mut Take<'t>,
    /// Whether values are what `trimaran consume` writes of records; unknown before the first one.
    are_copies: Option<bool>,
}

impl Values<'_, '_> {
    /// Whether the elements of a value that is all there is on its line are the records.
    fn splits<B: BufRead>(
        &self,
        value: &RawValue,
        lines: &mut TextLines<B>,
    ) -> Result<bool, BadLine> {
        let line = lines.number();
        let is_array = value.get().starts_with('[');
        if self.plan.format == Some(InputFormat::JsonArray) && !is_array {
            let text = shown(value.get());
            return Err(BadLine::NoArray { line, text });
        }
        if !is_array || self.plan.format.is_some() {
            return Ok(is_array && self.plan.format == Some(InputFormat::JsonArray));
        }
        if matches!(self.plan.keys, Keys::Field(_)) {
            // An array has no fields, so that those of its elements must be meant.
            return Ok(true);
        }
        // Lines of arrays are values. An array that is all there is, is a list of records: in a file, and
        // where its elements are objects.
        let is_file = self.plan.is_file;
        let has_objects = value.get().trim_start_matches(['[', ' ']).starts_with('{');
        let splits = line == 1 && (is_file || has_objects) && lines.is_over()?;
        if splits && !is_file {
            note_split();
        }
        Ok(splits)
    }

    fn take(&mut self, line: u64, value: Box<RawValue>) -> Result<(), Stop> {
        let are_copies = *self
            .are_copies
            .get_or_insert_with(|| self.plan.format.is_none() && record_json::is_copy(value.get()));
        if are_copies {
            let record = self.copy(line, value.get())?;
            return (self.take)((line, record));
        }
        if value.get().len() > self.plan.limit.record_bytes() {
            return Err(BadLine::TooLong { line }.into());
        }
        (self.take)((line, self.plan.record(line, value)?))
    }

    fn copy(&self, line: u64, text: &str) -> Result<ProduceRecord, BadLine> {
        let CopiedRecord {
            partition,
            key,
            value,
            headers,
            timestamp,
        } = record_json::read(text).map_err(|cause| BadLine::NoCopy { line, cause })?;
        let record = match &self.plan.keys {
            Keys::None => ProduceRecord::new(key, value).out_of(partition),
            Keys::Constant(key) => match value.map(Datum::into_json) {
                Some(Ok(json)) => ProduceRecord::new(Some(key.clone()), Some(Datum::Json(json))),
                value => ProduceRecord::new(Some(key.clone()), value.and_then(Result::err)),
            },
            Keys::Field(field) => match value.map(Datum::into_json) {
                Some(Ok(json)) => ProduceRecord::with_key_field(json, line, field)?,
                _ => return Err(BadLine::no_key(line, field)),
            },
        };
        let headers = headers.into_iter().chain(self.plan.headers.iter().cloned());
        Ok(record.with_headers(headers).at(timestamp))
    }
}

/// Some mean the array itself, so nobody should have to find out from the topic.
fn note_split() {
    use std::io::Write as _;
    let note = "note: the input is one array, each of its elements is sent as a record; to send the \
                array as one: --format json";
    // Standard error that is gone needs no note.
    let _ = writeln!(std::io::stderr(), "{note}");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(plan: &Plan, text: &str) -> Vec<(u64, String)> {
        let value = |text: String| {
            let value = text.strip_prefix("{\"value\":").unwrap();
            value.strip_suffix('}').unwrap().to_owned()
        };
        plan.all(text)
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
    fn values_come_as_people_save_them() {
        let plan = Plan::of(None);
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
    fn an_array_on_one_line_is_split_where_that_is_meant() {
        let text = "[{\"k\":1}, {\"k\":2}]\n";
        let split = expected(&[(1, "{\"k\":1}"), (1, "{\"k\":2}")]);
        let whole = expected(&[(1, text.trim())]);
        let mut plan = Plan::of(None);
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
        assert_eq!(values(&Plan::of(Some(InputFormat::Json)), text), whole);
        let array = Plan::of(Some(InputFormat::JsonArray));
        assert_eq!(values(&array, text), split);
        assert!(
            array
                .found("7\n")
                .1
                .unwrap()
                .to_string()
                .contains("line 1 has no JSON array: '7'")
        );
        let mut keyed = Plan::of(None);
        keyed.keys = Keys::Field("k".to_owned());
        assert_eq!(keyed.all(text).len(), 2);
        assert!(keyed.all(text)[1].1.starts_with("{\"key\":2,"));
    }

    #[test]
    fn a_bad_line_is_named_and_ends_the_input_after_those_before_it() {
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
            let (found, bad) = Plan::of(None).found(text);
            let bad = bad.unwrap().to_string();
            assert!(bad.starts_with(message), "{text:?}: {bad}");
            assert_eq!(found.len(), good, "{text:?}");
        }
    }

    #[test]
    fn the_record_limit_follows_the_topic() {
        use crate::produce::record_limit::RecordLimit;
        let bytes = RecordLimit::default().record_bytes();
        let long = format!("1\n\"{}\"\n", "x".repeat(bytes));
        let (found, bad) = Plan::of(None).found(&long);
        assert_eq!((found.len(), bad), (1, Some(BadLine::TooLong { line: 2 })));
        let mut plan = Plan::of(None);
        plan.limit = RecordLimit::new(bytes + 2);
        assert_eq!(plan.all(&long).len(), 2);
    }

    #[test]
    fn a_copy_gets_the_key_that_was_asked_for_or_keeps_its_own_place() {
        let copy = |value: &str, kind: &str| {
            format!(
                r#"{{"partition":4,"offset":7,"key":null,"value":{value},"key_type":null,"value_type":{kind}}}"#
            )
        };
        let json = copy(r#"{"id":5}"#, r#""JSON""#);
        let mut plan = Plan::of(None);
        assert_eq!(
            plan.all(&json),
            expected(&[(1, r#"{"partition":4,"value":"eyJpZCI6NX0="}"#)])
        );
        plan.keys = Keys::Field("id".to_owned());
        assert_eq!(
            plan.all(&json),
            expected(&[(1, r#"{"key":5,"value":{"id":5}}"#)])
        );
        for (value, kind) in [("null", "null"), (r#""x""#, r#""STRING""#)] {
            let (_, bad) = plan.found(&copy(value, kind));
            assert_eq!(bad, Some(BadLine::no_key(1, "id")));
        }
        plan.keys = Keys::Constant(Datum::Text("k".to_owned()));
        assert_eq!(
            plan.all(&copy("null", "null")),
            expected(&[(1, r#"{"key":"k","value":null}"#)])
        );
    }

    #[test]
    fn copies_are_recognised_by_their_first_line_alone() {
        let copy = r#"{"partition":0,"offset":7,"timestamp":5,"key":"k","value":null,"key_type":"STRING","value_type":null,"headers":[]}"#;
        let plan = Plan::of(None);
        assert_eq!(
            plan.all(copy),
            expected(&[(1, r#"{"key":"aw==","value":null,"timestamp":5}"#)])
        );
        let (found, bad) = plan.found(&format!("{copy}\n{{}}\n"));
        assert_eq!(found.len(), 1);
        assert!(
            bad.unwrap()
                .to_string()
                .starts_with("line 2 is not a record")
        );
        for plan in [Plan::of(Some(InputFormat::Json)), plan] {
            let text = if plan.format.is_some() {
                copy.to_owned()
            } else {
                format!("1\n{copy}")
            };
            let all = plan.all(&text);
            assert!(all.last().unwrap().1.contains("\"offset\":7"));
        }
    }
}
