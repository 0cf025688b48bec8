//! Protobuf schemas, given as `.proto` source or as a base64 `FileDescriptorProto`.
//!
//! Source is parsed into a `syntax` tree, and a descriptor is first converted to source (`decompile`).
//! The stored text is printed from that tree. For payloads and compatibility checks, the tree is
//! converted to a descriptor (`lower`) and linked with its imports (`compile`).

mod builtin;
mod compatibility;
mod compile;
mod decompile;
mod descriptor_check;
mod indexes;
mod json;
mod lower;
mod normalize;
mod parse;
mod payload;
mod print;
mod scan;
mod syntax;
#[cfg(test)]
mod tests;

use std::sync::OnceLock;

use prost_reflect::prost::Message as _;
use prost_reflect::{FileDescriptor, Kind, MessageDescriptor};

use self::compile::{Detail, Extensions};
use self::indexes::{IndexOrder, declared_indexes};
use self::normalize::{Form, Normalizer};
use crate::limits::SCHEMA_BYTES_MAX;
use crate::{DataError, Dependency, Equivalence, Incompatibility, Origin, SchemaError};

/// The estimated memory of a linked file, message, field or enum value, without its name.
const DEFINITION_BYTES: usize = 1536;

/// A compiled `.proto` file with its imports.
#[derive(Debug)]
pub(crate) struct ProtobufSchema {
    file: FileDescriptor,
    canonical_text: String,
    order: IndexOrder,
    imports: Vec<(String, String)>,
    extensions: Extensions,
    comparable_text: OnceLock<String>,
    serialized_text: OnceLock<Result<String, SchemaError>>,
}

fn invalid(cause: String) -> SchemaError {
    SchemaError::Invalid(format!("invalid Protobuf schema: {cause}"))
}

impl ProtobufSchema {
    /// Compiles `text`. Imports resolve only to `dependencies` and to the built-in files.
    pub(crate) fn parse(
        text: &str,
        dependencies: &[Dependency<'_>],
        origin: Origin,
    ) -> Result<Self, SchemaError> {
        let imports: Vec<_> = dependencies
            .iter()
            .map(|it| (it.name.to_owned(), it.text.to_owned()))
            .collect();
        let mut tree = compile::read(text, &imports).map_err(invalid)?;
        let order = match origin {
            Origin::Stored => IndexOrder::of_stored(text, &tree),
            Origin::Submitted => IndexOrder::Declared,
        };
        let mut canonical_text = print::print(&tree);
        let is_too_large = canonical_text.len() > SCHEMA_BYTES_MAX;
        // A stored text must stay readable, although its layout may be more compact.
        if order == IndexOrder::Interleaved
            || is_too_large && origin == Origin::Stored && parse::parse(text).is_ok()
        {
            text.clone_into(&mut canonical_text);
        } else if is_too_large {
            return Err(SchemaError::TooLarge(format!(
                "the canonical text of the Protobuf schema exceeds {SCHEMA_BYTES_MAX} bytes; \
                 move some of its types into referenced schemas"
            )));
        }
        if canonical_text != text {
            tree = parse::parse(&canonical_text).map_err(invalid)?;
        }
        let link = |detail| compile::link(&tree, &imports, detail, order);
        // The first attempt fails if a payload has a type of `descriptor.proto`.
        let (file, extensions) = link(Detail::Payloads)
            .or_else(|_| link(Detail::Declarations))
            .map_err(invalid)?;
        Ok(Self {
            file,
            canonical_text,
            order,
            imports,
            extensions,
            comparable_text: OnceLock::new(),
            serialized_text: OnceLock::new(),
        })
    }

    pub(crate) fn canonical_text(&self) -> &str {
        &self.canonical_text
    }

    fn tree(&self) -> syntax::File {
        parse::parse(&self.canonical_text).expect("the canonical text has been parsed before")
    }

    fn text_in(&self, form: Form) -> String {
        let (mut tree, pool) = (self.tree(), self.file.parent_pool());
        Normalizer {
            pool,
            extensions: &self.extensions,
            form,
        }
        .file(&mut tree);
        print::print(&tree)
    }

    pub(crate) fn normalized_text(&self) -> String {
        self.text_in(Form::Normalized)
    }

    pub(crate) fn text_without_extensions(&self) -> String {
        print::print_without_extensions(&self.tree())
    }

    /// The base64 `FileDescriptorProto`, with the options whose declarations are known.
    pub(crate) fn serialized_text(&self) -> Result<String, SchemaError> {
        let serialize = || {
            let tree = self.tree();
            let link = |detail| compile::link(&tree, &self.imports, detail, self.order);
            // Registration does not check the values of options, so some may be invalid.
            let (file, _) = link(Detail::AllOptions).or_else(|_| link(Detail::ConfluentOptions))?;
            compile::serialize(&file)
        };
        self.serialized_text
            .get_or_init(|| serialize().map_err(invalid))
            .clone()
    }

    fn comparable_text(&self) -> &str {
        self.comparable_text
            .get_or_init(|| self.text_in(Form::Comparable))
    }

    pub(crate) fn equivalence(&self, stored: &Self) -> Equivalence {
        let text = self.comparable_text();
        if text != stored.comparable_text() || print::is_cut_off(text) {
            return Equivalence::Different;
        }
        self.index_equivalence(stored)
    }

    pub(crate) fn index_equivalence(&self, stored: &Self) -> Equivalence {
        if declared_indexes(&self.tree()) == declared_indexes(&stored.tree()) {
            Equivalence::Same
        } else if stored.order == IndexOrder::Interleaved {
            Equivalence::EarlierIndexes
        } else {
            Equivalence::OtherIndexes
        }
    }

    pub(crate) fn top_level_fields(&self) -> Vec<String> {
        let messages = self.tree().types.messages;
        messages
            .iter()
            .flat_map(|it| it.all_fields())
            .map(|it| it.name.clone())
            .collect()
    }

    /// The estimated memory of the descriptors, including those of built-in imports.
    pub(crate) fn compiled_bytes(&self) -> usize {
        let pool = self.file.parent_pool();
        let bytes =
            |name: &str, members: usize| (1 + members) * (DEFINITION_BYTES + 3 * name.len());
        let messages = pool
            .all_messages()
            .map(|it| bytes(it.full_name(), it.fields().len() + it.oneofs().len()));
        let enums = pool
            .all_enums()
            .map(|it| bytes(it.full_name(), it.values().len()));
        let services = pool
            .services()
            .map(|it| bytes(it.full_name(), it.methods().len()));
        messages.chain(enums).chain(services).sum::<usize>()
            + bytes("", pool.files().len() + pool.all_extensions().len())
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
        indexes::message_at(&self.file, self.order, indexes).ok_or_else(|| {
            DataError::new(format!(
                "the schema has no message at the indexes {:?}",
                &indexes[..indexes.len().min(16)]
            ))
        })
    }
}

/// The name of a type in source. Messages and enums are fully qualified.
fn type_name(kind: &Kind) -> String {
    let scalar = match kind {
        Kind::Message(message) => return format!(".{}", message.full_name()),
        Kind::Enum(declared) => return format!(".{}", declared.full_name()),
        Kind::Double => "double",
        Kind::Float => "float",
        Kind::Int32 => "int32",
        Kind::Int64 => "int64",
        Kind::Uint32 => "uint32",
        Kind::Uint64 => "uint64",
        Kind::Sint32 => "sint32",
        Kind::Sint64 => "sint64",
        Kind::Fixed32 => "fixed32",
        Kind::Fixed64 => "fixed64",
        Kind::Sfixed32 => "sfixed32",
        Kind::Sfixed64 => "sfixed64",
        Kind::Bool => "bool",
        Kind::String => "string",
        Kind::Bytes => "bytes",
    };
    scalar.to_owned()
}
