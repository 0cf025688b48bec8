//! [`HeaderLine`] locates a table's header and detects its field delimiter.

use std::io::BufRead;

use super::decoded::unreadable;
use super::quotes::QUOTES_FIX;
use super::{BadLine, TableOptions};
use crate::produce::bad_line::excerpt;

/// Maximum length of the header line, in bytes.
const HEADER_BYTES_MAX: usize = 1024 * 1024;

/// Field delimiters that spreadsheets commonly use.
const DELIMITERS: [u8; 4] = *b",;\t|";

/// The first line of a table that is not blank.
pub(super) struct HeaderLine {
    /// The line, including its terminator.
    pub(super) text: Vec<u8>,
    /// The 1-based line number.
    pub(super) line: u64,
    pub(super) delimiter: u8,
    pub(super) end: LineEnd,
}

/// The header's line terminator, assumed for all rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LineEnd {
    Lf,
    CrLf,
    Cr,
}

impl HeaderLine {
    /// Skips the lines before the header and reads the header, or returns `None` if the input ends first.
    /// `expected` is the delimiter implied by the format.
    pub(super) fn read<B: BufRead>(
        input: &mut B,
        options: TableOptions,
        expected: Option<u8>,
    ) -> Result<Option<Self>, BadLine> {
        let (skip, delimiter) = (options.skip_lines, options.delimiter);
        let mut number = 0;
        let mut declared = None;
        loop {
            number += 1;
            let text = read_line(input, number, options)?;
            if text.is_empty() {
                return Ok(None);
            }
            if number <= skip || text.trim_ascii().is_empty() {
                continue;
            }
            if declared.is_none()
                && let [b's' | b'S', b'e' | b'E', b'p' | b'P', b'=', delimiter] =
                    strip_line_ending(&text)
            {
                // Excel declares the delimiter in a `sep=` line.
                declared = Some(*delimiter);
                continue;
            }
            let delimiter = match delimiter.or(declared) {
                Some(delimiter) => delimiter,
                None => detect_delimiter(&text, number, expected, input)?,
            };
            let end = match text.as_slice() {
                [.., b'\r', b'\n'] => LineEnd::CrLf,
                [.., b'\r'] => LineEnd::Cr,
                _ => LineEnd::Lf,
            };
            return Ok(Some(Self {
                text,
                line: number,
                delimiter,
                end,
            }));
        }
    }
}

/// The place in a line, as far as it decides what a quote means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    FieldStart,
    Unquoted,
    Quoted,
    AfterQuote,
}

/// Reads the next line, including its terminator. A line break in a quoted field does not end the line.
fn read_line<B: BufRead>(
    input: &mut B,
    number: u64,
    options: TableOptions,
) -> Result<Vec<u8>, BadLine> {
    let to_bad_line = |error| unreadable(number, &error);
    let (mut text, mut place, mut spans_lines) = (Vec::new(), Place::FieldStart, false);
    // The table's parser reports the errors in the header.
    let check_skipped = |is_stray: bool| match is_stray && number <= options.skip_lines {
        true => Err(BadLine::Table {
            line: number,
            cause: "a quote in this skipped line would hide the following lines".to_owned(),
            fix: QUOTES_FIX,
        }),
        false => Ok(()),
    };
    let mut byte = [0];
    while input.read(&mut byte).map_err(to_bad_line)? > 0 {
        text.push(byte[0]);
        place = match (place, byte[0]) {
            (Place::Quoted, b'"') => Place::AfterQuote,
            (Place::Quoted, byte) => {
                spans_lines |= byte == b'\n' || byte == b'\r';
                Place::Quoted
            }
            (_, b'\n') => break,
            (_, b'\r') => {
                if input.fill_buf().map_err(to_bad_line)?.starts_with(b"\n") {
                    input.consume(1);
                    text.push(b'\n');
                }
                break;
            }
            (Place::FieldStart | Place::AfterQuote, b'"') if !options.ignores_quotes => {
                Place::Quoted
            }
            (_, byte) if DELIMITERS.contains(&byte) || options.delimiter == Some(byte) => {
                Place::FieldStart
            }
            (Place::FieldStart, b' ') => Place::FieldStart,
            (place, _) => {
                check_skipped(spans_lines && place == Place::AfterQuote)?;
                Place::Unquoted
            }
        };
        if text.len() > HEADER_BYTES_MAX {
            return Err(BadLine::TooLong { line: number });
        }
    }
    check_skipped(spans_lines && place == Place::Quoted)?;
    Ok(text)
}

fn strip_line_ending(line: &[u8]) -> &[u8] {
    let line = line.strip_suffix(b"\n").unwrap_or(line);
    line.strip_suffix(b"\r").unwrap_or(line)
}

/// Returns the expected delimiter or the only one in the header. A header without delimiters is
/// accepted as a single column only if the buffered lines have none either.
fn detect_delimiter<B: BufRead>(
    header: &[u8],
    number: u64,
    expected: Option<u8>,
    input: &mut B,
) -> Result<u8, BadLine> {
    match (delimiters(header).as_slice(), expected) {
        (candidates, Some(expected)) if candidates.contains(&expected) => return Ok(expected),
        ([], _) => {}
        ([other, ..], Some(expected)) => {
            return Err(BadLine::Table {
                line: number,
                cause: format!(
                    "the header has no {:?}, and {:?} may separate the fields",
                    char::from(expected),
                    char::from(*other)
                ),
                fix: "specify the delimiter, for instance --delimiter ';', or --delimiter '\\t' \
                     if there is only one column",
            });
        }
        ([candidate], None) => return Ok(*candidate),
        ([candidate, other, ..], None) => {
            return Err(BadLine::Table {
                line: number,
                cause: format!(
                    "the header has {:?} and {:?}, and either may separate the fields",
                    char::from(*candidate),
                    char::from(*other)
                ),
                fix: "specify the delimiter, for instance --delimiter ';'",
            });
        }
    }
    let buffered = input
        .fill_buf()
        .map_err(|error| unreadable(number + 1, &error))?;
    for (text, line) in buffered.split(|byte| *byte == b'\n').zip(number + 1..) {
        let candidates = delimiters(text).into_iter();
        let mut candidates =
            candidates.filter(|candidate| expected.is_none_or(|expected| expected == *candidate));
        if let Some(delimiter) = candidates.next() {
            let text = String::from_utf8_lossy(strip_line_ending(text));
            let header = String::from_utf8_lossy(strip_line_ending(header));
            return Err(BadLine::Table {
                line,
                cause: format!(
                    "'{}' contains {:?}, but the header '{}' in line {number} does not",
                    excerpt(&text),
                    char::from(delimiter),
                    excerpt(&header)
                ),
                fix: "if the header is on a later line, use --skip-lines N; if there is only one \
                     column, use --delimiter ';' or another character that the data does not \
                     contain",
            });
        }
    }
    Ok(expected.unwrap_or(b','))
}

/// Returns the delimiters that occur outside quotes in `line`.
fn delimiters(line: &[u8]) -> Vec<u8> {
    let mut is_quoted = false;
    let mut present = [false; DELIMITERS.len()];
    for byte in line {
        is_quoted ^= *byte == b'"';
        if !is_quoted && let Some(index) = DELIMITERS.iter().position(|candidate| candidate == byte)
        {
            present[index] = true;
        }
    }
    let all = DELIMITERS.into_iter().zip(present);
    all.filter_map(|(candidate, is_present)| is_present.then_some(candidate))
        .collect()
}
