//! [`BadLine`]: errors in the input, each with a suggested fix.

/// Maximum number of characters of a value shown in a message.
const EXCERPT_CHARS_MAX: usize = 40;

/// An input line that cannot be converted to a record. Line numbers start at 1.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BadLine {
    /// The line is not valid JSON.
    #[error("line {line} is not JSON: {cause}: '{text}'")]
    Json {
        line: u64,
        cause: String,
        text: String,
    },
    /// The value is not an object, or lacks the key field.
    #[error("line {line} has no field '{field}' to take the key from")]
    NoKey { line: u64, field: String },
    /// The key is not valid JSON although the key format is JSON.
    #[error("line {line}: the key '{key}' is not JSON")]
    KeyNotJson { line: u64, key: String },
    /// A keyed record has the JSON value null, which may have been meant as a tombstone.
    #[error("line {line}: null is ambiguous: it may be the JSON value or a tombstone")]
    KeyedNull { line: u64 },
    /// The separator after the key or the headers is missing.
    #[error("line {line} has no {separator:?} after its {what}: '{text}'")]
    NoSeparator {
        line: u64,
        what: &'static str,
        separator: String,
        text: String,
    },
    /// A JSON array was expected but not found.
    #[error("line {line} has no JSON array: '{text}'")]
    NoArray { line: u64, text: String },
    /// The line is not in the format of the export.
    #[error("line {line} is not an exported record: {cause}")]
    InvalidConsumedRecord { line: u64, cause: String },
    /// The input is the output of `trimaran consume --format json`, which has its own notation for null.
    #[error("--null-marker does not apply to the output of 'trimaran consume --format json'")]
    NullMarkerForExport,
    /// The record exceeds the topic's size limit.
    #[error("line {line} is longer than a record may be under the topic's max.message.bytes")]
    TooLong { line: u64 },
    /// The bytes are invalid in the input's encoding.
    #[error("line {line} is not {encoding} text: it has the byte 0x{byte:02X}")]
    NotText {
        line: u64,
        encoding: &'static str,
        byte: u8,
    },
    /// The first bytes of the input identify a non-text format.
    #[error("the input is {what}, not text")]
    BinaryFormat {
        what: &'static str,
        fix: &'static str,
    },
    /// The table is ambiguous or malformed.
    #[error("line {line}: {cause}")]
    Table {
        line: u64,
        cause: String,
        fix: &'static str,
    },
    /// The key or the value cannot be encoded with the selected schema.
    #[error("line {line}: the {part} {cause}")]
    NotEncodable {
        line: u64,
        part: &'static str,
        cause: String,
    },
    /// Reading the input failed.
    #[error("cannot read line {line}: {cause}")]
    Unreadable { line: u64, cause: String },
}

impl BadLine {
    /// Creates the error for a value that starts on `line` and lacks the key field.
    pub(crate) fn no_key(line: u64, field: &str) -> Self {
        let field = field.to_owned();
        Self::NoKey { line, field }
    }

    /// Creates the error for invalid JSON `text` that starts on `line`.
    pub(crate) fn json(line: u64, text: &str, error: &serde_json::Error) -> Self {
        let message = error.to_string();
        let cause = message
            .rsplit_once(" at line ")
            .map_or(message.as_str(), |(cause, _)| cause);
        // The parser's line numbers are relative to the start of the value.
        let error_line = line + (error.line() as u64).saturating_sub(1);
        let position = if error_line == line {
            format!("column {}", error.column())
        } else {
            format!("line {error_line} column {}", error.column())
        };
        Self::Json {
            line,
            cause: format!("{cause} at {position}"),
            text: excerpt(text),
        }
    }

    /// Returns the suggested fix.
    pub(super) fn fix(&self) -> String {
        match self {
            Self::Json { .. } => {
                "correct the line, or use --format text for plain text or --format csv for a \
                 table with a header"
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
            Self::NoSeparator { .. } => {
                "correct the line, or specify the separator with --key-separator"
            }
            Self::NoArray { .. } => "the same command without --format json-array",
            Self::InvalidConsumedRecord { .. } => "to send the lines as values: --format json",
            Self::NullMarkerForExport => "the same command without --null-marker",
            Self::TooLong { .. } => {
                "shorten the line or raise the topic's max.message.bytes; if it is an array whose \
                 elements are records: --format json-array"
            }
            Self::NotText { .. } => {
                "specify the encoding of the file, for instance --encoding windows-1252"
            }
            Self::BinaryFormat { fix, .. } | Self::Table { fix, .. } => fix,
            Self::NotEncodable { .. } => {
                "correct the line, or compare it with the schema: trimaran schema show SUBJECT"
            }
            Self::Unreadable { .. } => "send the rest again",
        }
        .to_owned()
    }
}

/// Truncates `text` for use in a message.
pub(super) fn excerpt(text: &str) -> String {
    let mut chars = text.chars();
    let mut truncated: String = chars.by_ref().take(EXCERPT_CHARS_MAX).collect();
    if chars.next().is_some() {
        truncated.push('…');
    }
    truncated
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_error_position_uses_input_line_numbers() {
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
