//! [`TextLines`]: text by lines that end as the file's first one does.

use std::io::{BufRead, Cursor, Read as _};

use super::BadLine;
use super::decoded::unreadable;
use crate::produce::record_limit::RecordLimit;

/// Lines end with LF or CRLF. Only where a text has no LF at all, or none within the bytes that a line
/// may have, a CR ends them.
pub(super) struct TextLines<B> {
    /// What was read before it was known how lines end, or is to be read again.
    ahead: Cursor<Vec<u8>>,
    input: B,
    end: u8,
    buffer: Vec<u8>,
    number: u64,
    limit: RecordLimit,
}

impl<B: BufRead> TextLines<B> {
    pub(super) fn new(input: B, limit: RecordLimit) -> Self {
        Self {
            ahead: Cursor::default(),
            input,
            end: b'\n',
            buffer: Vec::new(),
            number: 0,
            limit,
        }
    }

    pub(super) fn limit(&self) -> RecordLimit {
        self.limit
    }

    /// The number of the last line read, from 1.
    pub(super) fn number(&self) -> u64 {
        self.number
    }

    /// The next line, without its end.
    pub(super) fn next(&mut self) -> Result<Option<&str>, BadLine> {
        self.number += 1;
        let line = self.number;
        self.read()?;
        if line == 1 && ends_with_cr(&self.buffer) {
            self.end = b'\r';
            self.ahead = Cursor::new(std::mem::take(&mut self.buffer));
            self.read()?;
        }
        if self.buffer.is_empty() {
            return Ok(None);
        }
        let mut text: &[u8] = &self.buffer;
        if self.end == b'\r' {
            // The other half of a CRLF behind lines that ended with a CR alone.
            text = text.strip_prefix(b"\n").unwrap_or(text);
        }
        text = text.strip_suffix(b"\n").unwrap_or(text);
        text = text.strip_suffix(b"\r").unwrap_or(text);
        if text.len() >= self.limit.line_bytes() {
            return Err(BadLine::TooLong { line });
        }
        let text = std::str::from_utf8(text).map_err(|error| BadLine::Unreadable {
            line,
            cause: error.to_string(),
        });
        text.map(Some)
    }

    /// Whether nothing but blank lines follows. Waits for the next line that is not blank, or the end.
    pub(super) fn is_over(&mut self) -> Result<bool, BadLine> {
        let number = self.number;
        let mut skipped = Vec::new();
        let is_over = loop {
            self.read()?;
            skipped.extend_from_slice(&self.buffer);
            if self.buffer.is_empty() {
                break true;
            }
            if !self.buffer.trim_ascii().is_empty() || skipped.len() > self.limit.line_bytes() {
                break false;
            }
        };
        // What was read comes again, before what was ahead already.
        self.ahead.read_to_end(&mut skipped).unwrap_or_default();
        self.ahead = Cursor::new(skipped);
        self.number = number;
        Ok(is_over)
    }

    fn read(&mut self) -> Result<(), BadLine> {
        self.buffer.clear();
        (&mut self.ahead)
            .chain(&mut self.input)
            .take(self.limit.line_bytes() as u64 + 2)
            .read_until(self.end, &mut self.buffer)
            .map_err(|error| unreadable(self.number, &error))?;
        Ok(())
    }
}

/// Whether a first line that goes to an LF, or to the end, has its ends inside.
fn ends_with_cr(line: &[u8]) -> bool {
    !line.ends_with(b"\n") && line.contains(&b'\r')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(text: &str) -> Vec<String> {
        let mut lines = TextLines::new(text.as_bytes(), RecordLimit::default());
        let mut all = Vec::new();
        while let Some(line) = lines.next().unwrap() {
            all.push(line.to_owned());
            assert_eq!(lines.number(), all.len() as u64);
        }
        all
    }

    #[test]
    fn lines_end_as_people_s_editors_end_them() {
        for text in [
            "a\nb\n\nc",
            "a\r\nb\r\n\r\nc\r\n",
            "a\rb\r\rc\r",
            "a\rb\r\rc",
            "a\nb\r\n\nc\n",
        ] {
            assert_eq!(lines(text), ["a", "b", "", "c"], "{text:?}");
        }
        assert_eq!(lines("10%\r20%\ndone\n"), ["10%\r20%", "done"]);
        assert_eq!(lines("a\r"), ["a"]);
        assert!(lines("").is_empty());
    }

    #[test]
    fn a_look_ahead_loses_nothing() {
        let mut lines = TextLines::new("a\n\n \nb\n\n".as_bytes(), RecordLimit::default());
        assert_eq!(lines.next().unwrap(), Some("a"));
        assert!(!lines.is_over().unwrap());
        assert!(!lines.is_over().unwrap());
        for expected in ["", " ", "b"] {
            assert_eq!(lines.next().unwrap(), Some(expected));
        }
        assert_eq!(lines.number(), 4);
        assert!(lines.is_over().unwrap());
    }

    #[test]
    fn a_line_is_bounded() {
        let text = "x".repeat(RecordLimit::default().line_bytes() + 5);
        let mut lines = TextLines::new(text.as_bytes(), RecordLimit::default());
        assert_eq!(lines.next(), Err(BadLine::TooLong { line: 1 }));
    }
}
