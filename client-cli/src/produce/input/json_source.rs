//! A JSON value, or the elements of an array, out of as many lines as they take.

use std::cell::Cell;
use std::fmt;
use std::io::{self, BufRead, ErrorKind, Read};

use serde::Deserialize as _;
use serde::de::{Deserializer as _, Error as _, SeqAccess, Visitor};
use serde_json::Deserializer;
use serde_json::value::RawValue;

use super::text_lines::TextLines;
use super::{BadLine, Stop};
use crate::one_line::one_line;
use crate::produce::bad_line::shown;

/// What is left of a line behind a value.
pub(super) type Rest = String;

type TakeElement<'a> = dyn FnMut(u64, Box<RawValue>) -> Result<(), Stop> + 'a;

/// The value that begins with `text`, the end of the current line, and goes on in the next ones.
pub(super) fn value<B: BufRead>(
    text: String,
    lines: &mut TextLines<B>,
) -> Result<(Box<RawValue>, Rest), BadLine> {
    let place = Place::new(lines.number(), lines.limit().indented_bytes());
    let mut source = Source::new(text, lines, &place);
    let value = Box::<RawValue>::deserialize(&mut Deserializer::from_reader(&mut source));
    match value {
        Ok(value) => Ok((one_line(&value).into_owned(), source.rest())),
        Err(error) => Err(source.explain(&error)),
    }
}

/// Hands each element of the array that begins with `text` to `take`, as soon as it is read.
pub(super) fn elements<B: BufRead>(
    text: String,
    lines: &mut TextLines<B>,
    take: &mut TakeElement<'_>,
) -> Result<Rest, Stop> {
    let place = Place::new(lines.number(), lines.limit().indented_bytes());
    let mut source = Source::new(text, lines, &place);
    let mut stopped = None;
    let elements = Elements {
        place: &place,
        take,
        stopped: &mut stopped,
    };
    let read = Deserializer::from_reader(&mut source).deserialize_seq(elements);
    match (read, stopped) {
        (_, Some(stop)) => Err(stop),
        (Ok(()), None) => Ok(source.rest()),
        (Err(error), None) => Err(source.explain(&error).into()),
    }
}

/// How far the parser has come; shared by what it reads from and what it gives elements to.
struct Place {
    first_line: u64,
    line: Cell<u64>,
    /// Bytes that the value under way may still take.
    left: Cell<usize>,
    value_bytes_max: usize,
}

impl Place {
    fn new(line: u64, value_bytes_max: usize) -> Self {
        Self {
            first_line: line,
            line: Cell::new(line),
            left: Cell::new(value_bytes_max),
            value_bytes_max,
        }
    }
}

/// The end of a line, then the lines behind it. The parser takes no byte behind an object or array.
struct Source<'a, B> {
    text: Vec<u8>,
    at: usize,
    /// How the value began, for a message.
    began: String,
    lines: &'a mut TextLines<B>,
    place: &'a Place,
    failed: Option<BadLine>,
}

impl<'a, B: BufRead> Source<'a, B> {
    fn new(mut text: String, lines: &'a mut TextLines<B>, place: &'a Place) -> Self {
        let began = shown(&text);
        text.push('\n');
        Self {
            began,
            text: text.into_bytes(),
            at: 0,
            lines,
            place,
            failed: None,
        }
    }

    fn rest(self) -> Rest {
        let rest = self.text.get(self.at..).unwrap_or_default();
        String::from_utf8_lossy(rest).into_owned()
    }

    fn explain(self, error: &serde_json::Error) -> BadLine {
        let first = self.place.first_line;
        self.failed
            .unwrap_or_else(|| BadLine::json(first, &self.began, error))
    }

    fn fail(&mut self, bad: BadLine) -> io::Error {
        self.failed = Some(bad);
        ErrorKind::InvalidData.into()
    }
}

impl<B: BufRead> Read for Source<'_, B> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.at == self.text.len() {
            let next = self.lines.next().map(|line| {
                line.map(|line| {
                    self.text.clear();
                    self.text.extend_from_slice(line.as_bytes());
                    self.text.push(b'\n');
                })
            });
            match next {
                Ok(None) => return Ok(0),
                Ok(Some(())) => self.at = 0,
                Err(bad) => return Err(self.fail(bad)),
            }
            self.place.line.set(self.lines.number());
            let left = self.place.left.get().checked_sub(self.text.len());
            let line = self.place.first_line;
            self.place
                .left
                .set(left.ok_or_else(|| self.fail(BadLine::TooLong { line }))?);
        }
        let read = self.text.get(self.at..).unwrap_or_default().read(buffer)?;
        self.at += read;
        Ok(read)
    }
}

struct Elements<'a, 't> {
    place: &'a Place,
    take: &'a mut TakeElement<'t>,
    stopped: &'a mut Option<Stop>,
}

impl<'de> Visitor<'de> for Elements<'_, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<(), A::Error> {
        while let Some(element) = elements.next_element::<Box<RawValue>>()? {
            self.place.left.set(self.place.value_bytes_max);
            let breaks = element.get().bytes().filter(|byte| *byte == b'\n').count();
            let line = self.place.line.get().saturating_sub(breaks as u64);
            if let Err(stop) = (self.take)(line, one_line(&element).into_owned()) {
                *self.stopped = Some(stop);
                return Err(A::Error::custom("stopped"));
            }
        }
        Ok(())
    }
}
