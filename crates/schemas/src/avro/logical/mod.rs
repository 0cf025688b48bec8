//! Avro's logical types in the notation that people read and write.

mod decimal;
mod temporal;

use serde_json::{Value, json};
use uuid::Uuid;

pub use temporal::UtcOffset;

use super::nodes::Kind;
use crate::json_text::OrderedJson;
use crate::wire::{read_zigzag, write_length, write_zigzag};
use decimal::Decimal;
use temporal::Temporal;

const DURATION_PARTS: [&str; 3] = ["months", "days", "milliseconds"];

#[derive(Debug, Clone, Copy)]
pub(super) enum Logical {
    Decimal {
        precision: u32,
        scale: u32,
    },
    /// A decimal whose values have their own scale.
    BigDecimal,
    Uuid,
    Duration,
    Temporal(Temporal),
}

impl Logical {
    /// Returns the logical type that `json` declares. The specification ignores an invalid one.
    pub(super) fn of(kind: &Kind, json: &OrderedJson<'_>) -> Option<Self> {
        Some(match (json.get("logicalType")?.as_str()?, kind) {
            ("decimal", Kind::Bytes | Kind::Fixed(_)) => {
                let precision = count(json.get("precision")?)?;
                let scale = json.get("scale").map_or(Some(0), count)?;
                (precision >= scale.max(1)).then_some(Self::Decimal { precision, scale })?
            }
            ("big-decimal", Kind::Bytes) => Self::BigDecimal,
            ("uuid", Kind::String | Kind::Fixed(16)) => Self::Uuid,
            ("duration", Kind::Fixed(12)) => Self::Duration,
            (name, _) => Self::Temporal(Temporal::of(name, kind)?),
        })
    }

    /// Appends the binary form of `value`. An error completes a sentence that starts with the value.
    pub(super) fn encode(
        self,
        kind: &Kind,
        value: &OrderedJson<'_>,
        offset: Option<UtcOffset>,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        let text = match value {
            OrderedJson::String(text) | OrderedJson::Number(text) => text.trim(),
            _ => "",
        };
        let bytes = match self {
            Self::Temporal(temporal) => {
                write_zigzag(temporal.parse(text, value.as_str().is_none(), offset)?, out);
                return Ok(());
            }
            Self::Decimal { precision, scale } => {
                let size = if let Kind::Fixed(size) = kind {
                    Some(*size)
                } else {
                    None
                };
                Decimal::parse(text)?
                    .fit(precision, scale)?
                    .to_bytes(size)?
            }
            Self::BigDecimal => {
                let (decimal, mut bytes) = (Decimal::parse(text)?, Vec::new());
                let unscaled = decimal.to_bytes(None)?;
                write_length(unscaled.len(), &mut bytes);
                bytes.extend(unscaled);
                write_zigzag(decimal.scale, &mut bytes);
                bytes
            }
            Self::Uuid => match (Uuid::try_parse(text).map_err(|_| "is not a UUID")?, kind) {
                // The spelling of a key selects its partition, so a valid one is kept.
                (_, Kind::String) if text.len() == 36 => text.into(),
                (uuid, Kind::String) => uuid.to_string().into_bytes(),
                (uuid, _) => uuid.as_bytes().to_vec(),
            },
            Self::Duration => duration_bytes(value).ok_or(
                r#"is not a duration such as {"months": 0, "days": 1, "milliseconds": 0}"#,
            )?,
        };
        if !matches!(kind, Kind::Fixed(_)) {
            write_length(bytes.len(), out);
        }
        out.extend(bytes);
        Ok(())
    }

    /// Returns the readable form of an int or a long, unless it is outside the calendar.
    pub(super) fn format_number(self, number: i64) -> Option<String> {
        match self {
            Self::Temporal(temporal) => temporal.format(number),
            _ => None,
        }
    }

    /// Returns the readable form of bytes, unless they are not a value of this type.
    pub(super) fn format_bytes(self, mut bytes: &[u8]) -> Option<Value> {
        Some(match self {
            Self::Decimal { scale, .. } => decimal::format(bytes, scale.into())?.into(),
            Self::BigDecimal => {
                let length = usize::try_from(read_zigzag(&mut bytes)?).ok()?;
                decimal::format(bytes.split_off(..length)?, read_zigzag(&mut bytes)?)?.into()
            }
            Self::Uuid => Uuid::from_slice(bytes).ok()?.to_string().into(),
            Self::Duration => {
                let numbers = bytes
                    .as_chunks()
                    .0
                    .iter()
                    .map(|it| json!(u32::from_le_bytes(*it)));
                DURATION_PARTS.into_iter().zip(numbers).collect()
            }
            Self::Temporal(_) => return None,
        })
    }
}

fn count(json: &OrderedJson<'_>) -> Option<u32> {
    match json {
        OrderedJson::Number(text) => text.parse().ok(),
        _ => None,
    }
}

fn duration_bytes(value: &OrderedJson<'_>) -> Option<Vec<u8>> {
    let OrderedJson::Object(members) = value else {
        return None;
    };
    let mut parts = [[0; 4]; 3];
    for (key, value) in members {
        parts[DURATION_PARTS.iter().position(|it| it == key)?] = count(value)?.to_le_bytes();
    }
    Some(parts.concat())
}

#[cfg(test)]
mod tests;
