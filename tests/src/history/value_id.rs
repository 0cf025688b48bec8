//! [`ValueId`]: uniquely identifies each value produced in a run.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A producer id and a sequence number, unique within a run.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct ValueId {
    /// The producer's id.
    pub producer: u32,
    /// The value's sequence number within that producer.
    pub sequence: u64,
}

impl ValueId {
    /// Returns the JSON record value: the id plus `padding_bytes` of padding.
    pub fn to_json(self, padding_bytes: usize) -> Value {
        json!({
            "producer": self.producer,
            "sequence": self.sequence,
            "padding": "x".repeat(padding_bytes),
        })
    }

    /// Parses the id from a record value, or returns `None` if the value contains no valid id.
    pub fn from_json(value: &Value) -> Option<Self> {
        Some(Self {
            producer: value.get("producer")?.as_u64()?.try_into().ok()?,
            sequence: value.get("sequence")?.as_u64()?,
        })
    }
}

impl std::fmt::Display for ValueId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{}", self.producer, self.sequence)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_round_trip_and_other_values_are_rejected() {
        let id = ValueId {
            producer: 3,
            sequence: u64::MAX,
        };
        assert_eq!(ValueId::from_json(&id.to_json(10)), Some(id));
        for invalid in [
            json!(null),
            json!({"producer": -1, "sequence": 0}),
            json!("3:7"),
        ] {
            assert_eq!(ValueId::from_json(&invalid), None);
        }
    }
}
