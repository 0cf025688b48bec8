//! Protobuf's standard JSON mapping, with field paths in errors.

use std::io;

use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, SerializeOptions};
use serde_json::Value as Json;

use crate::DataError;
use crate::json::to_value;
use crate::json_text::OrderedJson;
use crate::limits::DECODED_BYTES_MAX;

/// The nesting depth that `serde_json` accepts in [`read`].
const JSON_DEPTH_MAX: usize = 127;

/// Parses `json`. Unknown fields are rejected.
pub(super) fn read(
    descriptor: &MessageDescriptor,
    json: &str,
) -> Result<DynamicMessage, DataError> {
    let mut deserializer = serde_json::Deserializer::from_str(json);
    let result = DynamicMessage::deserialize(descriptor.clone(), &mut deserializer)
        .and_then(|message| deserializer.end().map(|()| message));
    result.or_else(|error| {
        find_error(descriptor, &parse(json)?)?;
        Err(DataError::new(error.to_string()))
    })
}

/// Appends `message` to `out`, which is unchanged after an error.
pub(super) fn write(message: &DynamicMessage, out: &mut Vec<u8>) -> Result<(), DataError> {
    let start = out.len();
    let options = SerializeOptions::new().skip_default_fields(false);
    let writer = LimitedWriter {
        out: &mut *out,
        remaining_bytes: DECODED_BYTES_MAX,
    };
    let result = message.serialize_with_options(&mut serde_json::Serializer::new(writer), &options);
    result.map_err(|error| {
        out.truncate(start);
        DataError::new(error.to_string())
    })
}

/// Converts the strings of a CSV row to the standard mapping, which already accepts numbers in
/// strings. An empty string leaves a field unset unless the field holds text or bytes.
pub(super) fn convert_plain(
    descriptor: &MessageDescriptor,
    json: &str,
) -> Result<String, DataError> {
    let mut json = parse(json)?;
    convert_message(descriptor, &mut json);
    Ok(json.to_string())
}

fn convert_message(descriptor: &MessageDescriptor, json: &mut Json) {
    let Json::Object(members) = json else {
        return;
    };
    members.retain(|name, value| {
        let Some(field) = find_field(descriptor, name) else {
            return true;
        };
        let kind = field.kind();
        if value.as_str() == Some("") && (field.is_list() || !accepts_empty_string(&kind)) {
            return false;
        }
        match value {
            Json::Array(items) => items.iter_mut().for_each(|item| convert_value(&kind, item)),
            _ => convert_value(&kind, value),
        }
        true
    });
}

fn accepts_empty_string(kind: &Kind) -> bool {
    match kind {
        Kind::Message(message) => matches!(
            message.full_name().strip_prefix("google.protobuf."),
            Some("StringValue" | "BytesValue" | "Value")
        ),
        _ => matches!(kind, Kind::String | Kind::Bytes),
    }
}

fn convert_value(kind: &Kind, value: &mut Json) {
    let converted = match kind {
        Kind::Message(message) if has_object_form(message) => {
            convert_message(message, value);
            None
        }
        Kind::Message(message) if message.full_name() == "google.protobuf.BoolValue" => {
            parse_bool(value)
        }
        Kind::Bool => parse_bool(value),
        Kind::Enum(_) => value
            .as_str()
            .and_then(|text| text.parse::<i32>().ok())
            .map(Json::from),
        _ => None,
    };
    if let Some(converted) = converted {
        *value = converted;
    }
}

fn parse_bool(value: &Json) -> Option<Json> {
    value
        .as_str()?
        .to_ascii_lowercase()
        .parse()
        .ok()
        .map(Json::Bool)
}

fn parse(json: &str) -> Result<Json, DataError> {
    to_value(OrderedJson::parse_data(json, JSON_DEPTH_MAX)?)
        .map_err(|error| DataError::new(format!("invalid JSON: {error}")))
}

fn find_field(descriptor: &MessageDescriptor, name: &str) -> Option<FieldDescriptor> {
    descriptor
        .get_field_by_json_name(name)
        .or_else(|| descriptor.get_field_by_name(name))
}

/// Whether the JSON of `message` is an object of its fields, unlike maps and well-known types.
fn has_object_form(message: &MessageDescriptor) -> bool {
    !message.is_map_entry() && message.package_name() != "google.protobuf"
}

/// Finds the innermost field that cannot be read. `prost-reflect` reports no path, so each field is
/// read separately.
fn find_error(descriptor: &MessageDescriptor, json: &Json) -> Result<(), DataError> {
    let members = json.as_object().filter(|_| has_object_form(descriptor));
    for (name, value) in members.into_iter().flatten() {
        let field = find_field(descriptor, name);
        let kind = field.as_ref().map(FieldDescriptor::kind);
        let nested = kind
            .as_ref()
            .and_then(Kind::as_message)
            .filter(|kind| has_object_form(kind));
        let check = |value: &Json, in_list: bool| match nested {
            Some(nested) if value.is_object() => find_error(nested, value),
            _ => {
                let value = if in_list {
                    Json::Array(vec![value.clone()])
                } else {
                    value.clone()
                };
                let alone = Json::Object([(name.clone(), value)].into_iter().collect());
                DynamicMessage::deserialize(descriptor.clone(), alone)
                    .map(drop)
                    .map_err(|error| DataError::new(error.to_string()))
            }
        };
        match value
            .as_array()
            .filter(|_| field.as_ref().is_some_and(FieldDescriptor::is_list))
        {
            Some(items) => items.iter().enumerate().try_for_each(|(index, item)| {
                check(item, true).map_err(|error| error.at_index(index))
            }),
            None => check(value, false),
        }
        .map_err(|error| error.in_field(name))?;
    }
    Ok(())
}

/// Default values and field names can make the JSON far larger than the payload.
struct LimitedWriter<'a> {
    out: &'a mut Vec<u8>,
    remaining_bytes: usize,
}

impl io::Write for LimitedWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.remaining_bytes = self
            .remaining_bytes
            .checked_sub(bytes.len())
            .ok_or_else(|| {
                io::Error::other(format!(
                    "the decoded message would exceed {DECODED_BYTES_MAX} bytes"
                ))
            })?;
        self.out.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
