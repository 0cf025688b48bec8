//! Parses JSON values and arrays that span several lines.

use std::cell::Cell;
use std::fmt;
use std::io::{self, BufRead, ErrorKind, Read};

use serde::Deserialize as _;
use serde::de::{Deserializer as _, Error as _, SeqAccess, Visitor};
use serde_json::Deserializer;
use serde_json::value::RawValue;

use super::text_lines::TextLines;
use super::{BadLine, StopReason};
use crate::one_line::one_line;
use crate::produce::bad_line::excerpt;

/// The remainder of a line after a value.
pub(super) type Rest = String;

type ElementCallback<'a> = dyn FnMut(u64, Box<RawValue>) -> Result<(), StopReason> + 'a;

/// Parses the value that starts with `text`, the remainder of the current line, reading more lines
/// as needed.
pub(super) fn value<B: BufRead>(
    text: String,
    lines: &mut TextLines<B>,
) -> Result<(Box<RawValue>, Rest), BadLine> {
    let position = ParsePosition::new(lines.number(), lines.limit().indented_bytes());
    let mut source = Source::new(text, lines, &position);
    let value = Box::<RawValue>::deserialize(&mut Deserializer::from_reader(&mut source));
    match value {
        Ok(value) => Ok((one_line(&value).into_owned(), source.rest())),
        Err(error) => Err(source.into_error(&error)),
    }
}

/// Parses the array that starts with `text` and passes each element to `on_element` as soon as it
/// is read.
pub(super) fn elements<B: BufRead>(
    text: String,
    lines: &mut TextLines<B>,
    on_element: &mut ElementCallback<'_>,
) -> Result<Rest, StopReason> {
    let position = ParsePosition::new(lines.number(), lines.limit().indented_bytes());
    let mut source = Source::new(text, lines, &position);
    let mut stopped = None;
    let elements = ElementVisitor {
        position: &position,
        on_element,
        stopped: &mut stopped,
    };
    let read = Deserializer::from_reader(&mut source).deserialize_seq(elements);
    match (read, stopped) {
        (_, Some(stop)) => Err(stop),
        (Ok(()), None) => Ok(source.rest()),
        (Err(error), None) => Err(source.into_error(&error).into()),
    }
}

/// The parser's position, shared by its reader and its element visitor.
struct ParsePosition {
    first_line: u64,
    line: Cell<u64>,
    /// Bytes that the current value may still use before it exceeds the limit.
    remaining_bytes: Cell<usize>,
    value_bytes_max: usize,
}

impl ParsePosition {
    fn new(line: u64, value_bytes_max: usize) -> Self {
        Self {
            first_line: line,
            line: Cell::new(line),
            remaining_bytes: Cell::new(value_bytes_max),
            value_bytes_max,
        }
    }
}

/// Reads the remainder of the current line, then the following lines. The parser consumes nothing
/// past the end of an object or array.
struct Source<'a, B> {
    text: Vec<u8>,
    cursor: usize,
    /// The start of the value, for error messages.
    preview: String,
    lines: &'a mut TextLines<B>,
    position: &'a ParsePosition,
    failed: Option<BadLine>,
}

impl<'a, B: BufRead> Source<'a, B> {
    fn new(mut text: String, lines: &'a mut TextLines<B>, position: &'a ParsePosition) -> Self {
        let preview = excerpt(&text);
        text.push('\n');
        Self {
            preview,
            text: text.into_bytes(),
            cursor: 0,
            lines,
            position,
            failed: None,
        }
    }

    fn rest(self) -> Rest {
        let rest = self.text.get(self.cursor..).unwrap_or_default();
        String::from_utf8_lossy(rest).into_owned()
    }

    fn into_error(self, error: &serde_json::Error) -> BadLine {
        let first = self.position.first_line;
        self.failed
            .unwrap_or_else(|| BadLine::json(first, &self.preview, error))
    }

    fn fail(&mut self, bad: BadLine) -> io::Error {
        self.failed = Some(bad);
        ErrorKind::InvalidData.into()
    }
}

impl<B: BufRead> Read for Source<'_, B> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.cursor == self.text.len() {
            let next = self.lines.next().map(|line| {
                line.map(|line| {
                    self.text.clear();
                    self.text.extend_from_slice(line.as_bytes());
                    self.text.push(b'\n');
                })
            });
            match next {
                Ok(None) => return Ok(0),
                Ok(Some(())) => self.cursor = 0,
                Err(bad) => return Err(self.fail(bad)),
            }
            self.position.line.set(self.lines.number());
            let remaining_bytes = self
                .position
                .remaining_bytes
                .get()
                .checked_sub(self.text.len());
            let line = self.position.first_line;
            self.position
                .remaining_bytes
                .set(remaining_bytes.ok_or_else(|| self.fail(BadLine::TooLong { line }))?);
        }
        let read = self
            .text
            .get(self.cursor..)
            .unwrap_or_default()
            .read(buffer)?;
        self.cursor += read;
        Ok(read)
    }
}

struct ElementVisitor<'a, 't> {
    position: &'a ParsePosition,
    on_element: &'a mut ElementCallback<'t>,
    stopped: &'a mut Option<StopReason>,
}

impl<'de> Visitor<'de> for ElementVisitor<'_, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<(), A::Error> {
        while let Some(element) = elements.next_element::<Box<RawValue>>()? {
            self.position
                .remaining_bytes
                .set(self.position.value_bytes_max);
            let breaks = element.get().bytes().filter(|byte| *byte == b'\n').count();
            let line = self.position.line.get().saturating_sub(breaks as u64);
            if let Err(stop) = (self.on_element)(line, one_line(&element).into_owned()) {
                *self.stopped = Some(stop);
                return Err(A::Error::custom("stopped"));
            }
        }
        Ok(())
    }
}
