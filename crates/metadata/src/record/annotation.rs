//! The [`Annotation`] record, which changes no metadata.

use serde::{Deserialize, Serialize};

/// Explains to an operator why the controller wrote the next record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Annotation {
    /// The explanation.
    pub text: String,
}
