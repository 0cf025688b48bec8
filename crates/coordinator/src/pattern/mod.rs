//! [`Pattern`]: a regular expression that a client sends.

mod re2;

#[cfg(test)]
mod pattern_test;

use regex::{Regex, RegexBuilder};

/// Longest pattern in RE2 syntax, in bytes. This is the limit of a string in Kafka's protocol.
const RE2_BYTES_MAX: usize = 32_767;

/// Longest pattern in the syntax of the `regex` crate, in bytes.
const NATIVE_BYTES_MAX: usize = 4 * 1024;

/// Memory that a compiled pattern may take for each byte of the length limit.
const PROGRAM_BYTES_PER_BYTE: usize = 256;

/// A regular expression that a whole name has to match. Matching takes time linear in the name's length.
#[derive(Debug, Clone)]
pub struct Pattern {
    text: String,
    regex: Regex,
}

/// Why a text is not a valid pattern.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidPattern {
    /// The pattern exceeds the length limit.
    #[error("the pattern has {length} bytes, the limit is {limit}")]
    TooLong {
        /// Its length in bytes.
        length: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// The pattern has a syntax error, or its compiled form would take too much memory.
    #[error("the pattern is not a valid RE2 regular expression: {reason}")]
    Syntax {
        /// Why the pattern was rejected.
        reason: String,
    },
}

impl Pattern {
    /// Compiles a pattern in the syntax of RE2/J, the library that Kafka brokers use.
    ///
    /// # Errors
    /// The pattern is invalid or too large.
    pub fn new(text: &str) -> Result<Self, InvalidPattern> {
        check_length(text, RE2_BYTES_MAX)?;
        let translated = re2::translate(text).map_err(syntax_error)?;
        Self::compile(text, &translated, RE2_BYTES_MAX)
    }

    /// Compiles a pattern in the syntax of the `regex` crate, which the HTTP API accepts.
    pub(crate) fn native(text: &str) -> Result<Self, InvalidPattern> {
        check_length(text, NATIVE_BYTES_MAX)?;
        // Without this check, an unbalanced parenthesis could close the group that `compile` adds.
        Regex::new(text).map_err(syntax_error)?;
        Self::compile(text, text, NATIVE_BYTES_MAX)
    }

    fn compile(text: &str, source: &str, length_limit: usize) -> Result<Self, InvalidPattern> {
        let regex = RegexBuilder::new(&format!("^(?:{source})$"))
            .size_limit(length_limit * PROGRAM_BYTES_PER_BYTE)
            .build()
            .map_err(|error| match error {
                // The crate's message quotes the whole source, which is not what the client sent.
                regex::Error::Syntax(message) => {
                    syntax_error(message.rsplit("error: ").next().unwrap_or_default())
                }
                error => syntax_error(error),
            })?;
        let text = text.to_owned();
        Ok(Self { text, regex })
    }

    /// The pattern as the client sent it.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Whether the whole name matches.
    pub fn matches(&self, name: &str) -> bool {
        self.regex.is_match(name)
    }
}

fn check_length(text: &str, limit: usize) -> Result<(), InvalidPattern> {
    let length = text.len();
    if length > limit {
        return Err(InvalidPattern::TooLong { length, limit });
    }
    Ok(())
}

fn syntax_error(reason: impl std::fmt::Display) -> InvalidPattern {
    let reason = reason.to_string();
    InvalidPattern::Syntax { reason }
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for Pattern {}
