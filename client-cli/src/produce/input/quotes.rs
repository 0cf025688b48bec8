//! [`StrictQuotes`]: stops a table at a misplaced quote, where the parser would drop characters or merge rows.

use std::io::{self, ErrorKind, Read};

use super::BadLine;

/// The remedy for a file whose quotes are ordinary characters.
pub(super) const QUOTES_FIX: &str = "close it at the end of its field, and write a quote within the field twice; if the file quotes no fields, use --no-quotes";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    FieldStart,
    /// The field has only spaces so far.
    Indented,
    Unquoted,
    Quoted,
    /// After a quote within a quoted field, which either ends it or is the first of a pair.
    AfterQuote,
    /// After the spaces that follow a quoted field.
    Padded,
}

/// Passes on its input up to the first misplaced quote, and then fails with a [`BadLine`].
pub(super) struct StrictQuotes<R> {
    input: R,
    delimiter: u8,
    /// The byte that ends a line.
    line_end: u8,
    allows_padding: bool,
    state: State,
    line: u64,
    opening_line: u64,
    failure: Option<BadLine>,
}

impl<R> StrictQuotes<R> {
    pub(super) const fn new(
        input: R,
        first_line: u64,
        delimiter: u8,
        line_end: u8,
        allows_padding: bool,
    ) -> Self {
        Self {
            input,
            delimiter,
            line_end,
            allows_padding,
            state: State::FieldStart,
            line: first_line,
            opening_line: first_line,
            failure: None,
        }
    }

    fn advance(&mut self, byte: u8) -> Result<(), BadLine> {
        use State::{AfterQuote, FieldStart, Indented, Padded, Quoted, Unquoted};
        self.state = match (self.state, byte) {
            (Quoted, b'"') => AfterQuote,
            (Quoted, _) | (AfterQuote, b'"') => Quoted,
            _ if [self.delimiter, b'\r', b'\n'].contains(&byte) => FieldStart,
            (FieldStart, b'"') => {
                self.opening_line = self.line;
                Quoted
            }
            (FieldStart | Indented, b' ' | b'\t') => Indented,
            (Indented, b'"') => {
                return Err(BadLine::Table {
                    line: self.line,
                    cause: "there is a space before the quote of a field".to_owned(),
                    fix: "remove the space so that the field is parsed as quoted; if the file quotes no fields, use --no-quotes",
                });
            }
            (FieldStart | Indented | Unquoted, _) => Unquoted,
            (AfterQuote | Padded, b' ' | b'\t') if self.allows_padding => Padded,
            (AfterQuote | Padded, _) => {
                return Err(BadLine::Table {
                    line: self.opening_line,
                    cause: format!(
                        "a field begins with a quote, but continues after the closing one in line {}",
                        self.line
                    ),
                    fix: QUOTES_FIX,
                });
            }
        };
        self.line += u64::from(byte == self.line_end);
        Ok(())
    }
}

impl<R: Read> Read for StrictQuotes<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut length = 0;
        if self.failure.is_none() {
            let read = self.input.read(buffer)?;
            while length < read && self.failure.is_none() {
                self.failure = self.advance(buffer[length]).err();
                length += usize::from(self.failure.is_none());
            }
        }
        match &self.failure {
            Some(failure) if length == 0 => {
                Err(io::Error::new(ErrorKind::InvalidData, failure.clone()))
            }
            _ => Ok(length),
        }
    }
}
