//! [`ConfigError`].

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
        /// The line, from 1.
        line: usize,
        /// The content of the line.
        content: String,
        /// What is wrong with it.
        cause: String,
    },
    /// Keys that the node does not know; at least one.
    #[error("{}", .keys.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
    UnknownKeys {
        /// Each of them.
        keys: Vec<UnknownKey>,
    },
    /// A required key is missing.
    #[error("'{key}' is missing: {purpose}")]
    Missing {
        /// The key.
        key: String,
        /// What it is for.
        purpose: String,
    },
    /// A value is invalid.
    #[error("'{key}' = '{value}' is not usable: {cause}")]
    Value {
        /// The key.
        key: String,
        /// The value given.
        value: String,
        /// What is wrong with it.
        cause: String,
    },
}

/// A key that the node does not know.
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
