//! Decodes binary messages within limits on depth and memory.
//!
//! A scan of the wire format, which allocates nothing, estimates the size of the decoded message
//! and finds the path of a malformed field. Required fields and the contents of `Any` are checked
//! after decoding, because a message can arrive in several parts that are merged.

use prost_reflect::prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::{DynamicMessage, Kind, MessageDescriptor, ReflectMessage as _, Value};

use super::lower::declared_names;
use super::type_name;
use crate::DataError;
use crate::limits::{DATA_DEPTH_MAX, DECODED_BYTES_MAX};

/// Estimated memory of a decoded value.
const VALUE_BYTES: usize = 64;
/// Estimated memory of a decoded message, without its values.
const MESSAGE_BYTES: usize = 256;

/// Decodes `payload` and checks its required fields. Unknown fields are allowed.
pub(super) fn decode(
    descriptor: &MessageDescriptor,
    payload: &[u8],
) -> Result<DynamicMessage, DataError> {
    Decoder {
        remaining_bytes: DECODED_BYTES_MAX,
    }
    .decode(descriptor, payload, 1)
}

struct Decoder {
    remaining_bytes: usize,
}

impl Decoder {
    fn charge(&mut self, bytes: usize) -> Result<(), DataError> {
        self.remaining_bytes = self.remaining_bytes.checked_sub(bytes).ok_or_else(|| {
            DataError::new(format!(
                "the decoded message would exceed {DECODED_BYTES_MAX} bytes"
            ))
        })?;
        Ok(())
    }

    fn decode(
        &mut self,
        descriptor: &MessageDescriptor,
        payload: &[u8],
        depth: usize,
    ) -> Result<DynamicMessage, DataError> {
        self.charge(payload.len())?;
        let mut input = payload;
        self.scan_message(Some(descriptor), &mut input, None, depth)?;
        let message = DynamicMessage::decode(descriptor.clone(), payload)
            .map_err(|error| DataError::new(error.to_string()))?;
        self.check_message(&message, depth)?;
        Ok(message)
    }

    /// Scans to the end of `input`, or to the end of `group`. An unknown group has no descriptor.
    fn scan_message(
        &mut self,
        descriptor: Option<&MessageDescriptor>,
        input: &mut &[u8],
        group: Option<u32>,
        depth: usize,
    ) -> Result<(), DataError> {
        if depth > DATA_DEPTH_MAX {
            return Err(DataError::new(format!(
                "the message is nested deeper than {DATA_DEPTH_MAX} levels"
            )));
        }
        self.charge(MESSAGE_BYTES)?;
        while !input.is_empty() {
            let (number, wire_type) = decode_key(input).map_err(|_| {
                DataError::new("invalid field tag; the data is not a Protobuf message")
            })?;
            if wire_type == WireType::EndGroup && group == Some(number) {
                return Ok(());
            }
            self.charge(VALUE_BYTES)?;
            if let Some(field) = descriptor.and_then(|message| message.get_field(number)) {
                // Setting a member of a oneof clears each of the others.
                self.charge(
                    field
                        .containing_oneof()
                        .map_or(0, |oneof| oneof.fields().len()),
                )?;
                self.scan_field(
                    &field.kind(),
                    field.is_list(),
                    number,
                    wire_type,
                    input,
                    depth,
                )
                .map_err(|error| error.in_field(&declared_names(field.name())))?;
            } else if let Some(field) = descriptor.and_then(|message| message.get_extension(number))
            {
                self.scan_field(
                    &field.kind(),
                    field.is_list(),
                    number,
                    wire_type,
                    input,
                    depth,
                )
                .map_err(|error| error.in_field(field.full_name()))?;
            } else if wire_type == WireType::StartGroup {
                self.scan_message(None, input, Some(number), depth + 1)?;
            } else {
                take_value(wire_type, input)?;
            }
        }
        match group {
            Some(number) => Err(DataError::new(format!("the group {number} is not closed"))),
            None => Ok(()),
        }
    }

    fn scan_field(
        &mut self,
        kind: &Kind,
        is_list: bool,
        number: u32,
        wire_type: WireType,
        input: &mut &[u8],
        depth: usize,
    ) -> Result<(), DataError> {
        if let (Kind::Message(group), WireType::StartGroup) = (kind, wire_type) {
            return self.scan_message(Some(group), input, Some(number), depth + 1);
        }
        if wire_type != kind.wire_type() {
            if !is_list || wire_type != WireType::LengthDelimited {
                let expected = type_name(kind);
                return Err(DataError::new(format!(
                    "wire type {wire_type:?} cannot hold {expected}"
                )));
            }
            let mut packed = take_value(wire_type, input)?;
            while !packed.is_empty() {
                self.charge(VALUE_BYTES)?;
                take_value(kind.wire_type(), &mut packed)?;
            }
            return Ok(());
        }
        let mut value = take_value(wire_type, input)?;
        match kind {
            Kind::Message(message) => self.scan_message(Some(message), &mut value, None, depth + 1),
            Kind::String if std::str::from_utf8(value).is_err() => {
                Err(DataError::new("the string is not valid UTF-8"))
            }
            _ => Ok(()),
        }
    }

    fn check_message(&mut self, message: &DynamicMessage, depth: usize) -> Result<(), DataError> {
        let descriptor = message.descriptor();
        // This function and the JSON mapping visit absent fields too.
        self.charge(descriptor.fields().len())?;
        for field in descriptor.fields() {
            if field.is_required() && !message.has_field(&field) {
                return Err(DataError::new("the required field is missing")
                    .in_field(&declared_names(field.name())));
            }
        }
        for (field, value) in message.fields() {
            self.check_value(value, depth)
                .map_err(|error| error.in_field(&declared_names(field.name())))?;
        }
        for (field, value) in message.extensions() {
            self.check_value(value, depth)
                .map_err(|error| error.in_field(field.full_name()))?;
        }
        if descriptor.full_name() == "google.protobuf.Any" {
            self.check_any(message, depth)?;
        }
        Ok(())
    }

    fn check_value(&mut self, value: &Value, depth: usize) -> Result<(), DataError> {
        match value {
            Value::Message(message) => self.check_message(message, depth + 1),
            Value::List(values) => values.iter().enumerate().try_for_each(|(index, value)| {
                self.check_value(value, depth)
                    .map_err(|error| error.at_index(index))
            }),
            Value::Map(map) => map
                .values()
                .try_for_each(|value| self.check_value(value, depth)),
            _ => Ok(()),
        }
    }

    /// The JSON mapping expands an `Any` of a known type, so its contents count toward the limits.
    fn check_any(&mut self, any: &DynamicMessage, depth: usize) -> Result<(), DataError> {
        let mut url = "";
        let mut payload: &[u8] = &[];
        for (field, value) in any.fields() {
            match (field.number(), value) {
                (1, Value::String(text)) => url = text.as_str(),
                (2, Value::Bytes(bytes)) => payload = &bytes[..],
                _ => {}
            }
        }
        let name = url.rsplit('/').next().unwrap_or_default();
        let contents = any.descriptor().parent_pool().get_message_by_name(name);
        match contents {
            Some(descriptor) => self.decode(&descriptor, payload, depth + 1).map(drop),
            None => Ok(()),
        }
    }
}

/// Consumes one value. Returns its bytes, or no bytes for a varint.
fn take_value<'a>(wire_type: WireType, input: &mut &'a [u8]) -> Result<&'a [u8], DataError> {
    let invalid_varint = |_| DataError::new("a varint is truncated or too long");
    let length = match wire_type {
        WireType::Varint => decode_varint(input).map(|_| 0).map_err(invalid_varint)?,
        WireType::LengthDelimited => decode_varint(input).map_err(invalid_varint)?,
        WireType::ThirtyTwoBit => 4,
        WireType::SixtyFourBit => 8,
        WireType::StartGroup | WireType::EndGroup => {
            return Err(DataError::new("unexpected group tag"));
        }
    };
    let bytes: &'a [u8] = input;
    let (value, rest) = usize::try_from(length)
        .ok()
        .and_then(|length| bytes.split_at_checked(length))
        .ok_or_else(|| DataError::new(format!("a value of {length} bytes is truncated")))?;
    *input = rest;
    Ok(value)
}
