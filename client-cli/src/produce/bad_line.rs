//! [`BadLine`]: why the input cannot go on at a line, and what helps.

/// Characters of a value that are shown.
const SHOWN_CHARS_MAX: usize = 40;

/// A line that cannot be a record. Lines count from 1.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BadLine {
    /// Not JSON.
    #[error("line {line} is not JSON: {cause}: '{text}'")]
    Json {
        line: u64,
        cause: String,
        text: String,
    },
    /// No object, or one without the key's field.
    #[error("line {line} has no field '{field}' to take the key from")]
    NoKey { line: u64, field: String },
    /// The key is a bare word among JSON values.
    #[error("line {line}: the key '{key}' is not JSON")]
    KeyNotJson { line: u64, key: String },
    /// A key with the JSON value null, which is what people write for a tombstone.
    #[error("line {line}: null may be the JSON value or a tombstone")]
    KeyedNull { line: u64 },
    /// A line without the separator behind its key or its headers.
    #[error("line {line} has no {separator:?} after its {what}: '{text}'")]
    NoSeparator {
        line: u64,
        what: &'static str,
        separator: String,
        text: String,
    },
    /// An array where single values were asked for.
    #[error("line {line} has no JSON array: '{text}'")]
    NoArray { line: u64, text: String },
    /// Not as `trimaran consume --format json` writes records.
    #[error("line {line} is not a record as 'trimaran consume --format json' writes it: {cause}")]
    NoCopy { line: u64, cause: String },
    /// The record exceeds the topic's size limit.
    #[error("line {line} is longer than a record may be under the topic's max.message.bytes")]
    TooLong { line: u64 },
    /// Bytes that the encoding does not have.
    #[error("line {line} is not {encoding} text: it has the byte 0x{byte:02X}")]
    NotText {
        line: u64,
        encoding: &'static str,
        byte: u8,
    },
    /// The input's first bytes are those of something else.
    #[error("the input is {what}, not text")]
    Foreign {
        what: &'static str,
        fix: &'static str,
    },
    /// A table that can be read in more than one way, or in none.
    #[error("line {line}: {cause}")]
    Table {
        line: u64,
        cause: String,
        fix: &'static str,
    },
    /// The input failed.
    #[error("cannot read line {line}: {cause}")]
    Unreadable { line: u64, cause: String },
}

impl BadLine {
    /// What begins on `line` has no such field.
    pub(crate) fn no_key(line: u64, field: &str) -> Self {
        let field = field.to_owned();
        Self::NoKey { line, field }
    }

    /// What begins on `line` with `text` is not JSON.
    pub(crate) fn json(line: u64, text: &str, error: &serde_json::Error) -> Self {
        let told = error.to_string();
        let cause = told
            .rsplit_once(" at line ")
            .map_or(told.as_str(), |(cause, _)| cause);
        // The parser counts from where the value begins.
        let at = line + (error.line() as u64).saturating_sub(1);
        let place = if at == line {
            format!("column {}", error.column())
        } else {
            format!("line {at} column {}", error.column())
        };
        Self::Json {
            line,
            cause: format!("{cause} at {place}"),
            text: shown(text),
        }
    }

    /// What can be done about it.
    pub(super) fn fix(&self) -> String {
        match self {
            Self::Json { .. } => {
                "correct the line; if the lines are text: --format text; a table with a header: \
                 --format csv"
            }
            Self::NoKey { .. } => "add the field to the line, or leave out --key-field",
            Self::KeyNotJson { .. } => {
                "--key-format text (stored as it is, as kafka-console-producer does) or \
                 --key-format json-string (stored in quotes, as --key-field does); if values are \
                 text, too: --format text"
            }
            Self::KeyedNull { .. } => {
                "--null-marker null (a tombstone) or --key-format text (the value null)"
            }
            Self::NoSeparator { .. } => "correct the line, or name the separator: --key-separator",
            Self::NoArray { .. } => "the same without --format json-array",
            Self::NoCopy { .. } => "to send the lines as values: --format json",
            Self::TooLong { .. } => {
                "shorten the line or raise the topic's max.message.bytes; if it is an array whose \
                 elements are records: --format json-array"
            }
            Self::NotText { .. } => {
                "name the encoding of the file, for instance --encoding windows-1252"
            }
            Self::Foreign { fix, .. } | Self::Table { fix, .. } => fix,
            Self::Unreadable { .. } => "send the rest again",
        }
        .to_owned()
    }
}

/// The beginning of `text`, for a message.
pub(super) fn shown(text: &str) -> String {
    let mut chars = text.chars();
    let mut shown: String = chars.by_ref().take(SHOWN_CHARS_MAX).collect();
    if chars.next().is_some() {
        shown.push('…');
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_in_json_is_told_by_the_lines_of_the_input() {
        let error = |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap_err();
        assert_eq!(
            BadLine::json(7, "{\"a\" 1}", &error("{\"a\" 1}")).to_string(),
            "line 7 is not JSON: expected `:` at column 6: '{\"a\" 1}'"
        );
        assert_eq!(
            BadLine::json(7, "{", &error("{\n1}")).to_string(),
            "line 7 is not JSON: key must be a string at line 8 column 1: '{'"
        );
    }
}
