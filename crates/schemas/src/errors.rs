//! Errors about schemas and payloads, and the findings of compatibility checks.

use std::fmt;

/// The reason why a schema was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SchemaError {
    /// The schema is malformed, or uses a type that it neither defines nor references.
    #[error("{0}")]
    Invalid(String),
    /// The schema exceeds one of the [`limits`](crate::limits).
    #[error("{0}")]
    TooLarge(String),
}

/// The reason why a payload, or its JSON form, does not match a schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataError {
    /// The location of the offending value, such as `customer.tags[2]`. Empty for the root.
    pub path: String,
    /// What is wrong with the value.
    pub message: String,
}

impl DataError {
    /// Creates an error about the root value.
    pub fn new(message: impl Into<String>) -> Self {
        Self {
            path: String::new(),
            message: message.into(),
        }
    }

    /// Prepends a field name or map key to the path.
    #[must_use]
    pub fn in_field(self, name: &str) -> Self {
        self.prepend(name)
    }

    /// Prepends an array index to the path.
    #[must_use]
    pub fn at_index(self, index: usize) -> Self {
        self.prepend(&format!("[{index}]"))
    }

    fn prepend(mut self, segment: &str) -> Self {
        if !self.path.is_empty() && !self.path.starts_with('[') {
            self.path.insert(0, '.');
        }
        self.path.insert_str(0, segment);
        self
    }
}

impl fmt::Display for DataError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.path.is_empty() {
            write!(f, "{}: ", self.path)?;
        }
        f.write_str(&self.message)
    }
}

impl std::error::Error for DataError {}

/// One reason why a reader schema cannot read the data of a writer schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incompatibility {
    /// The location of the offending field or type. Empty for the root.
    pub path: String,
    /// The name of the violated rule, such as `TYPE_MISMATCH`.
    pub rule: &'static str,
    /// The difference between the schemas.
    pub message: String,
}

impl fmt::Display for Incompatibility {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.rule)?;
        if !self.path.is_empty() {
            write!(f, " at {}", self.path)?;
        }
        write!(f, ": {}", self.message)
    }
}
