//! [`ConfigError`]: errors in reading and validating a node's configuration.

use crate::sensitive::{HIDDEN, is_sensitive};

/// Why a configuration cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read {path}: {cause}")]
    Unreadable {
        /// The file.
        path: String,
        /// The operating system's error message.
        cause: String,
    },
    /// The text is neither TOML nor a properties file.
    #[error("not valid TOML: line {line}, {content}: {cause}")]
    Syntax {
        /// The line number, starting at 1.
        line: usize,
        /// The content of the line.
        content: String,
        /// A description of the syntax error.
        cause: String,
    },
    /// A file whose name ends with `.properties` has a line that cannot be used.
    #[error("not a valid properties file: line {line}: {cause}")]
    PropertiesSyntax {
        /// The line number, starting at 1.
        line: usize,
        /// A description of the error, without the value.
        cause: String,
    },
    /// The configuration contains at least one unknown key.
    #[error("{}", .keys.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
    UnknownKeys {
        /// The unknown keys.
        keys: Vec<UnknownKey>,
    },
    /// A required key is missing.
    #[error("'{key}' is missing: {purpose}")]
    Missing {
        /// The key.
        key: String,
        /// The purpose of the setting.
        purpose: String,
    },
    /// A value is invalid.
    #[error("'{key}' = '{}' is not usable: {cause}", visible_value(.key, .value))]
    Value {
        /// The key.
        key: String,
        /// The rejected value.
        value: String,
        /// The reason why the value is invalid.
        cause: String,
    },
    /// A supported key cannot be used in this configuration, whatever its value.
    #[error("'{key}' cannot be used: {cause}")]
    Unusable {
        /// The key.
        key: String,
        /// The reason, and the remedy.
        cause: String,
    },
}

impl ConfigError {
    /// Creates a [`ConfigError::Value`]. The value of a sensitive setting is not stored.
    pub fn invalid(key: &str, value: &str, cause: impl std::fmt::Display) -> Self {
        Self::Value {
            key: key.to_owned(),
            value: visible_value(key, value).to_owned(),
            cause: cause.to_string(),
        }
    }
}

/// Returns `value`, or a placeholder if the setting `key` is sensitive.
pub(crate) fn visible_value<'a>(key: &str, value: &'a str) -> &'a str {
    if is_sensitive(key) { HIDDEN } else { value }
}

/// A configuration key that the node does not support.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnknownKey {
    /// The key.
    pub key: String,
    /// The suggested replacement or action, if any.
    pub advice: Option<String>,
}

impl std::fmt::Display for UnknownKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "unknown key '{}'", self.key)?;
        match &self.advice {
            Some(advice) => write!(f, "; {advice}"),
            None => Ok(()),
        }
    }
}
