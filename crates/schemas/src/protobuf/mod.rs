//! Protobuf schemas, given as `.proto` source or as a base64 `FileDescriptorProto`.
//!
//! Both forms are compiled to a descriptor, and the canonical text is printed from that descriptor.
//! A schema therefore has one identity, whichever form a client sends.

mod builtin;
mod compatibility;
mod compile;
mod descriptor_check;
mod json;
mod payload;
mod print;
mod source_check;
#[cfg(test)]
mod tests;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::prost::Message as _;
use prost_reflect::{FileDescriptor, MessageDescriptor};

use self::print::Order;
use crate::limits::SCHEMA_BYTES_MAX;
use crate::{DataError, Dependency, Incompatibility, SchemaError};

/// A compiled `.proto` file with its imports.
#[derive(Debug)]
pub(crate) struct ProtobufSchema {
    file: FileDescriptor,
    canonical_text: String,
}

impl ProtobufSchema {
    /// Compiles `text`. Imports resolve only to `dependencies` and to the built-in files.
    pub(crate) fn parse(text: &str, dependencies: &[Dependency<'_>]) -> Result<Self, SchemaError> {
        let invalid = |cause| SchemaError::Invalid(format!("invalid Protobuf schema: {cause}"));
        let imports = compile::Compiler::with_dependencies(dependencies).map_err(invalid)?;
        let mut file = imports.clone().compile(text).map_err(invalid)?;
        let canonical_text = print::print(&file, Order::Declared);
        if canonical_text.len() > SCHEMA_BYTES_MAX {
            return Err(SchemaError::TooLarge(format!(
                "the canonical text of the Protobuf schema exceeds {SCHEMA_BYTES_MAX} bytes; \
                 move some of its types into referenced schemas"
            )));
        }
        if canonical_text != text {
            // Only the canonical text is stored, and a descriptor can express more than source can.
            file = imports.compile(&canonical_text).map_err(|cause| {
                invalid(format!("its canonical text does not compile: {cause}"))
            })?;
        }
        Ok(Self {
            file,
            canonical_text,
        })
    }

    /// The source without comments, in declaration order and with fully qualified type names.
    pub(crate) fn canonical_text(&self) -> &str {
        &self.canonical_text
    }

    /// The canonical text, sorted wherever that changes neither message indexes nor defaults.
    pub(crate) fn normalized_text(&self) -> String {
        print::print(&self.file, Order::Sorted)
    }

    /// The base64 `FileDescriptorProto`, custom options included.
    pub(crate) fn serialized_text(&self) -> String {
        STANDARD.encode(self.file.encode_to_vec())
    }

    /// The full name of the message at `message_indexes`, if there is one.
    pub(crate) fn record_name(&self, message_indexes: &[u32]) -> Option<String> {
        let message = self.message(message_indexes).ok()?;
        Some(message.full_name().to_owned())
    }

    /// The reasons why this schema cannot read data written with `writer`.
    pub(crate) fn incompatibilities(&self, writer: &Self) -> Vec<Incompatibility> {
        compatibility::compare(&self.file, &writer.file)
    }

    /// Appends the binary form of `json`, which is in Protobuf's standard JSON mapping.
    pub(crate) fn encode(
        &self,
        message_indexes: &[u32],
        json: &str,
        out: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        let descriptor = self.message(message_indexes)?;
        let bytes = json::read(&descriptor, json)?.encode_to_vec();
        // The JSON mapping checks neither required fields nor the limits that readers apply.
        payload::decode(&descriptor, &bytes)?;
        out.extend_from_slice(&bytes);
        Ok(())
    }

    /// Like [`Self::encode`], but also accepts the strings of a CSV row for fields of any type.
    pub(crate) fn encode_plain(
        &self,
        message_indexes: &[u32],
        json: &str,
        out: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        let json = json::convert_plain(&self.message(message_indexes)?, json)?;
        self.encode(message_indexes, &json, out)
    }

    /// Appends `payload` in the standard JSON mapping, default values included.
    pub(crate) fn decode(
        &self,
        message_indexes: &[u32],
        payload: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        json::write(
            &payload::decode(&self.message(message_indexes)?, payload)?,
            out,
        )
    }

    /// Checks that `payload` is a well-formed message with all its required fields.
    pub(crate) fn validate(
        &self,
        message_indexes: &[u32],
        payload: &[u8],
    ) -> Result<(), DataError> {
        payload::decode(&self.message(message_indexes)?, payload).map(drop)
    }

    fn message(&self, indexes: &[u32]) -> Result<MessageDescriptor, DataError> {
        let (first, nested) = indexes.split_first().unwrap_or((&0, &[]));
        let outermost = self.file.messages().nth(*first as usize);
        outermost
            .and_then(|message| nested.iter().try_fold(message, nested_message))
            .ok_or_else(|| {
                DataError::new(format!(
                    "the schema has no message at the indexes {:?}",
                    &indexes[..indexes.len().min(16)]
                ))
            })
    }
}

/// Indexes count the entry types of maps, as descriptors do. An entry type is never the type of a
/// record, so an index that selects one must have been counted in the source, without them.
fn nested_message(parent: MessageDescriptor, index: &u32) -> Option<MessageDescriptor> {
    let index = *index as usize;
    let child = parent.child_messages().nth(index)?;
    if !child.is_map_entry() {
        return Some(child);
    }
    parent
        .child_messages()
        .filter(|child| !child.is_map_entry())
        .nth(index)
}
