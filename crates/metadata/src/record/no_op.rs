//! The [`NoOp`] record, which changes no metadata.

use serde::{Deserialize, Serialize};

/// A record that changes nothing and shows that the log is still advancing (Kafka's `NoOpRecord`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NoOp {}
