//! [`Outcome`]: what a client knows about the effect of a request.

use serde::{Deserialize, Serialize};

/// The outcome of a write from the client's point of view.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The write took effect before the response arrived.
    Acked,
    /// The write definitely has no effect.
    Rejected(String),
    /// The write may take effect at any time after it was sent, or never.
    Unknown(String),
}

impl Default for Outcome {
    fn default() -> Self {
        Self::Unknown(String::new())
    }
}
