//! [`Delivery`]: a leased record, and its output forms.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use trimaran_api::rest::RecordHeaderV2;
use trimaran_api::rest::queues::QueueFormat;
use trimaran_types::{Offset, PartitionIndex, Timestamp, TopicName};

use super::describe::or_dash;
use crate::failure::{Failure, Result};
use crate::one_line::one_line;

/// The response to a receive request.
#[derive(Debug, Deserialize)]
pub(super) struct Batch {
    pub(super) lease_ms: u32,
    pub(super) records: Vec<Delivery>,
}

/// The API's `LeasedRecord` with its key and value unparsed, because parsing would round large
/// numbers, reorder fields and fail on deep nesting.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Delivery {
    pub(super) topic: TopicName,
    pub(super) partition: PartitionIndex,
    pub(super) offset: Offset,
    timestamp: Timestamp,
    key: Option<Box<RawValue>>,
    value: Option<Box<RawValue>>,
    #[serde(default)]
    headers: Vec<RecordHeaderV2>,
    format: QueueFormat,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    key_format: Option<QueueFormat>,
    pub(super) delivery_count: u16,
    pub(super) receipt: String,
}

impl Delivery {
    /// Removes the line breaks from JSON keys and values.
    pub(super) fn compact(&mut self) {
        for field in [&mut self.key, &mut self.value].into_iter().flatten() {
            *field = one_line(field).into_owned();
        }
    }

    /// Returns the bytes of the value, which are JSON if it was decoded with its schema. A tombstone
    /// has none.
    pub(super) fn value_bytes(&self) -> Result<Vec<u8>> {
        let Some(value) = &self.value else {
            return Ok(Vec::new());
        };
        let text = Self::text(value, self.format);
        if self.format != QueueFormat::Binary {
            return Ok(text.into_bytes());
        }
        STANDARD.decode(text).map_err(|error| {
            let offset = self.offset;
            Failure::failed(format!(
                "the value at offset {offset} is not valid base64: {error}"
            ))
        })
    }

    /// Returns the titles of the columns of [`Delivery::row`].
    pub(super) fn header() -> String {
        line("PARTITION", "OFFSET", "DELIVERY", "RECEIPT", "KEY", "VALUE")
    }

    /// Formats the record as one line of a table.
    pub(super) fn row(&self) -> String {
        let cell = |field: &RawValue, format| match format {
            QueueFormat::Binary => {
                format!("base64:{}", escape_controls(&Self::text(field, format)))
            }
            _ => escape_controls(&Self::text(field, format)),
        };
        line(
            &self.partition.to_string(),
            &self.offset.to_string(),
            &self.delivery_count.to_string(),
            &self.receipt,
            &or_dash(
                self.key
                    .as_deref()
                    .map(|it| cell(it, self.key_format.unwrap_or(self.format))),
            ),
            &or_dash(self.value.as_deref().map(|it| cell(it, self.format))),
        )
    }

    /// Returns the JSON text of a key or value, or the content of its string in the other formats.
    fn text(field: &RawValue, format: QueueFormat) -> String {
        let is_string = matches!(format, QueueFormat::Text | QueueFormat::Binary);
        match serde_json::from_str::<String>(field.get()) {
            Ok(content) if is_string => content,
            _ => field.get().to_owned(),
        }
    }
}

/// Formats a line with fixed column widths, so that the lines of later batches are aligned too.
fn line(
    partition: &str,
    offset: &str,
    delivery: &str,
    receipt: &str,
    key: &str,
    value: &str,
) -> String {
    format!("{partition:9}  {offset:10}  {delivery:8}  {receipt:60}  {key:10}  {value}")
}

/// Escapes control characters, so that a record can neither control a terminal nor span lines.
pub(super) fn escape_controls(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character.is_control() {
            true => escaped.extend(character.escape_default()),
            false => escaped.push(character),
        }
    }
    escaped
}
