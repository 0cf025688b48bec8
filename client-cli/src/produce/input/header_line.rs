//! [`HeaderLine`]: where a table begins, and what stands between its fields.

use std::io::BufRead;

use super::BadLine;
use super::decoded::unreadable;
use crate::produce::bad_line::shown;

/// The longest header line.
const HEADER_BYTES_MAX: usize = 1024 * 1024;

/// What spreadsheets put between fields.
const DELIMITERS: [u8; 4] = [b',', b';', b'\t', b'|'];

/// The first line of a table that is not blank.
pub(super) struct HeaderLine {
    /// With its end.
    pub(super) text: Vec<u8>,
    /// Its number, from 1.
    pub(super) line: u64,
    pub(super) delimiter: u8,
    pub(super) end: LineEnd,
}

/// How the header line ends, and so the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LineEnd {
    Lf,
    CrLf,
    Cr,
}

impl HeaderLine {
    /// Reads it behind `skip` lines; `None` where the input ends before it. `usual` is the delimiter that
    /// the table should have by its name.
    pub(super) fn read<B: BufRead>(
        input: &mut B,
        skip: u64,
        delimiter: Option<u8>,
        usual: Option<u8>,
    ) -> Result<Option<Self>, BadLine> {
        let mut number = 0;
        let mut named = None;
        loop {
            number += 1;
            let text = line(input, number)?;
            if text.is_empty() {
                return Ok(None);
            }
            if number <= skip || text.trim_ascii().is_empty() {
                continue;
            }
            if named.is_none()
                && let [b's' | b'S', b'e' | b'E', b'p' | b'P', b'=', delimiter] = without_end(&text)
            {
                // Excel's own way to say it.
                named = Some(*delimiter);
                continue;
            }
            let delimiter = match delimiter.or(named) {
                Some(delimiter) => delimiter,
                None => found_delimiter(&text, number, usual, input)?,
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

/// The next line with its end, to the last byte; a line break between quotes is no end.
fn line<B: BufRead>(input: &mut B, number: u64) -> Result<Vec<u8>, BadLine> {
    let failed = |error| unreadable(number, &error);
    let (mut text, mut is_quoted) = (Vec::new(), false);
    let mut byte = [0];
    while input.read(&mut byte).map_err(failed)? > 0 {
        text.push(byte[0]);
        match byte[0] {
            b'"' => is_quoted = !is_quoted,
            b'\n' if !is_quoted => break,
            b'\r' if !is_quoted => {
                if input.fill_buf().map_err(failed)?.starts_with(b"\n") {
                    input.consume(1);
                    text.push(b'\n');
                }
                break;
            }
            _ => {}
        }
        if text.len() > HEADER_BYTES_MAX {
            return Err(BadLine::TooLong { line: number });
        }
    }
    Ok(text)
}

fn without_end(line: &[u8]) -> &[u8] {
    let line = line.strip_suffix(b"\n").unwrap_or(line);
    line.strip_suffix(b"\r").unwrap_or(line)
}

/// The one delimiter that the header has, or the usual one. A header without any may be that of a single
/// column: then the lines that can be seen from here must have none, either.
fn found_delimiter<B: BufRead>(
    header: &[u8],
    number: u64,
    usual: Option<u8>,
    input: &mut B,
) -> Result<u8, BadLine> {
    match (delimiters(header).as_slice(), usual) {
        (found, Some(usual)) if found.contains(&usual) => return Ok(usual),
        ([], _) => {}
        ([other, ..], Some(usual)) => {
            return Err(BadLine::Table {
                line: number,
                cause: format!(
                    "the header has no {:?}, and {:?} may separate the fields",
                    char::from(usual),
                    char::from(*other)
                ),
                fix: "say which, for instance --delimiter ';', or --delimiter '\\t' where there is \
                      one column only",
            });
        }
        ([one], None) => return Ok(*one),
        ([one, other, ..], None) => {
            return Err(BadLine::Table {
                line: number,
                cause: format!(
                    "the header has {:?} and {:?}, and either may separate the fields",
                    char::from(*one),
                    char::from(*other)
                ),
                fix: "say which, for instance --delimiter ';'",
            });
        }
    }
    let seen = input
        .fill_buf()
        .map_err(|error| unreadable(number + 1, &error))?;
    for (text, line) in seen.split(|byte| *byte == b'\n').zip(number + 1..) {
        let found = delimiters(text).into_iter();
        let mut found = found.filter(|one| usual.is_none_or(|usual| usual == *one));
        if let Some(delimiter) = found.next() {
            let text = String::from_utf8_lossy(without_end(text));
            let header = String::from_utf8_lossy(without_end(header));
            return Err(BadLine::Table {
                line,
                cause: format!(
                    "'{}' has {:?}, the header '{}' in line {number} has not",
                    shown(&text),
                    char::from(delimiter),
                    shown(&header)
                ),
                fix: "if the header stands further down: --skip-lines N; if there is one column \
                      only: --delimiter ';' or another one that it does not have",
            });
        }
    }
    Ok(usual.unwrap_or(b','))
}

/// Those that stand outside of quotes.
fn delimiters(line: &[u8]) -> Vec<u8> {
    let mut is_quoted = false;
    let mut seen = [false; DELIMITERS.len()];
    for byte in line {
        is_quoted ^= *byte == b'"';
        if !is_quoted && let Some(place) = DELIMITERS.iter().position(|one| one == byte) {
            seen[place] = true;
        }
    }
    let all = DELIMITERS.into_iter().zip(seen);
    all.filter_map(|(one, is_there)| is_there.then_some(one))
        .collect()
}
