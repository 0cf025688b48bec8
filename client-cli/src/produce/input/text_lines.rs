//! [`TextLines`] splits text into lines, using the line ending of the first line.

use std::io::{BufRead, Cursor, Read as _};

use super::BadLine;
use super::decoded::unreadable;
use crate::produce::record_limit::RecordLimit;

/// A line reader. Lines end with LF or CRLF. A bare CR ends lines only if the text has no LF within
/// the maximum line length.
pub(super) struct TextLines<B> {
    /// Bytes to read again, buffered by line ending detection or by a lookahead.
    lookahead: Cursor<Vec<u8>>,
    input: B,
    terminator: u8,
    buffer: Vec<u8>,
    number: u64,
    limit: RecordLimit,
}

impl<B: BufRead> TextLines<B> {
    pub(super) fn new(input: B, limit: RecordLimit) -> Self {
        Self {
            lookahead: Cursor::default(),
            input,
            terminator: b'\n',
            buffer: Vec::new(),
            number: 0,
            limit,
        }
    }

    pub(super) fn limit(&self) -> RecordLimit {
        self.limit
    }

    /// Returns the number of the last line read, counted from 1.
    pub(super) fn number(&self) -> u64 {
        self.number
    }

    /// Returns the next line without its line ending.
    pub(super) fn next(&mut self) -> Result<Option<&str>, BadLine> {
        self.number += 1;
        let line = self.number;
        self.read()?;
        if line == 1 && ends_with_cr(&self.buffer) {
            self.terminator = b'\r';
            self.lookahead = Cursor::new(std::mem::take(&mut self.buffer));
            self.read()?;
        }
        if self.buffer.is_empty() {
            return Ok(None);
        }
        let mut text: &[u8] = &self.buffer;
        if self.terminator == b'\r' {
            // Strip the LF of a CRLF that follows lines ending in a bare CR.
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

    /// Returns whether only blank lines remain. Blocks until the next non-blank line or the end of
    /// the input.
    pub(super) fn is_exhausted(&mut self) -> Result<bool, BadLine> {
        let number = self.number;
        let mut skipped = Vec::new();
        let is_exhausted = loop {
            self.read()?;
            skipped.extend_from_slice(&self.buffer);
            if self.buffer.is_empty() {
                break true;
            }
            if !self.buffer.trim_ascii().is_empty() || skipped.len() > self.limit.line_bytes() {
                break false;
            }
        };
        // Put the consumed bytes back, in front of the remaining lookahead.
        self.lookahead.read_to_end(&mut skipped).unwrap_or_default();
        self.lookahead = Cursor::new(skipped);
        self.number = number;
        Ok(is_exhausted)
    }

    fn read(&mut self) -> Result<(), BadLine> {
        self.buffer.clear();
        (&mut self.lookahead)
            .chain(&mut self.input)
            .take(self.limit.line_bytes() as u64 + 2)
            .read_until(self.terminator, &mut self.buffer)
            .map_err(|error| unreadable(self.number, &error))?;
        Ok(())
    }
}

/// Returns whether the first line, read up to an LF or the end of the input, uses bare CR line
/// endings.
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
    fn lf_crlf_and_cr_line_endings_are_accepted() {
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
    fn lookahead_does_not_consume_lines() {
        let mut lines = TextLines::new("a\n\n \nb\n\n".as_bytes(), RecordLimit::default());
        assert_eq!(lines.next().unwrap(), Some("a"));
        assert!(!lines.is_exhausted().unwrap());
        assert!(!lines.is_exhausted().unwrap());
        for expected in ["", " ", "b"] {
            assert_eq!(lines.next().unwrap(), Some(expected));
        }
        assert_eq!(lines.number(), 4);
        assert!(lines.is_exhausted().unwrap());
    }

    #[test]
    fn a_line_is_bounded() {
        let text = "x".repeat(RecordLimit::default().line_bytes() + 5);
        let mut lines = TextLines::new(text.as_bytes(), RecordLimit::default());
        assert_eq!(lines.next(), Err(BadLine::TooLong { line: 1 }));
    }
}
