//! Avro schemas, and the conversion between Avro's binary and JSON encodings.
//!
//! A schema is compiled into a table of nodes, which printing, compatibility checks and both
//! conversions use. Only the conversions for people interpret logical types.

mod compatibility;
mod compile;
mod decode;
mod defaults;
mod encode;
mod logical;
mod names;
mod nodes;
mod print;
#[cfg(test)]
mod tests;

use crate::json_text::OrderedJson;
use crate::limits::{AVRO_DEPTH_MAX, DATA_DEPTH_MAX, DECODED_BYTES_MAX};
use crate::{DataError, Dependency, Incompatibility, SchemaError};

use encode::Notation;
pub use logical::UtcOffset;
use nodes::{Kind, Table};
use print::Style;

/// An Avro schema with the types of its dependencies.
#[derive(Debug)]
pub(crate) struct AvroSchema {
    table: Table,
    canonical_text: String,
}

impl AvroSchema {
    /// Parses a schema, without checking its defaults.
    pub(crate) fn parse(text: &str, dependencies: &[Dependency<'_>]) -> Result<Self, SchemaError> {
        let table = compile::compile(text, dependencies)?;
        let canonical_text = print::print(&table, Style::Canonical);
        // Printing moves each definition to the type's first use, which can nest it more deeply.
        crate::json_text::check_schema_depth(&canonical_text, AVRO_DEPTH_MAX)?;
        // apache-avro enforces the specification's rules for names, symbols and unions. It receives
        // only the structure, because it copies a type for each alias and can take exponential
        // time to check a default.
        apache_avro::Schema::parse_str(&print::print(&table, Style::Structure))
            .map_err(|error| SchemaError::Invalid(format!("invalid Avro schema: {error}")))?;
        Ok(Self {
            table,
            canonical_text,
        })
    }

    pub(crate) fn canonical_text(&self) -> &str {
        &self.canonical_text
    }

    pub(crate) fn normalized_text(&self) -> String {
        print::print(&self.table, Style::Normalized)
    }

    pub(crate) fn inlined_text(&self) -> Option<String> {
        print::print_inlined(&self.table, Style::Inlined)
    }

    pub(crate) fn resolved_text(&self) -> Result<String, SchemaError> {
        let message = "the schema is nested too deeply to inline its references";
        print::print_inlined(&self.table, Style::Resolved)
            .ok_or_else(|| SchemaError::TooLarge(message.to_owned()))
    }

    pub(crate) fn check_names(&self) -> Result<(), SchemaError> {
        names::check(&self.table)
    }

    pub(crate) fn check_defaults(&self) -> Result<(), SchemaError> {
        defaults::check(&self.table, self.canonical_text.len())
    }

    pub(crate) fn top_level_fields(&self) -> Vec<String> {
        match &self.table.nodes[self.table.root].kind {
            Kind::Record(record) => record.positions.keys().cloned().collect(),
            _ => Vec::new(),
        }
    }

    /// Returns the estimated memory of the table, without its texts.
    pub(crate) fn compiled_bytes(&self) -> usize {
        let members = self.table.nodes.iter().map(|node| match &node.kind {
            Kind::Record(record) => 512 + 320 * record.fields.len(),
            Kind::Enum(enumeration) => 512 + 128 * enumeration.symbols.len(),
            _ => 0,
        });
        self.table.nodes.capacity() * size_of::<nodes::Node>() + members.sum::<usize>()
    }

    pub(crate) fn record_name(&self) -> Option<String> {
        let name = self.table.nodes[self.table.root].name.as_ref()?;
        Some(name.full.clone())
    }

    pub(crate) fn incompatibilities(&self, writer: &Self) -> Vec<Incompatibility> {
        compatibility::check(&self.table, &writer.table)
    }

    pub(crate) fn encode(&self, json: &str, out: &mut Vec<u8>) -> Result<(), DataError> {
        encode::encode(&self.table, json, Notation::Avro, None, out)
    }

    pub(crate) fn encode_plain(
        &self,
        json: &str,
        utc_offset: Option<UtcOffset>,
        out: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        encode::encode(&self.table, json, Notation::Plain, utc_offset, out)
    }

    pub(crate) fn decode(&self, payload: &[u8], out: &mut Vec<u8>) -> Result<(), DataError> {
        decode::decode(&self.table, payload, Some(out), false)
    }

    pub(crate) fn decode_readable(
        &self,
        payload: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        decode::decode(&self.table, payload, Some(out), true)
    }

    pub(crate) fn validate(&self, payload: &[u8]) -> Result<(), DataError> {
        decode::decode(&self.table, payload, None, false)
    }
}

/// Limits the work and the output of one conversion.
///
/// The size of the input does not bound either: nulls and empty records occupy no bytes, defaults
/// can contain further defaults, and a value may be tried against every branch of nested unions.
struct Budget {
    steps: usize,
    output_end: usize,
}

impl Budget {
    const BASE_STEPS: usize = 4096;
    const STEPS_PER_NODE: usize = 16;
    const STEPS_PER_BYTE: usize = 256;
    /// Caps the steps of a large input, in addition to two steps for each of its bytes.
    const STEPS_MAX: usize = 1 << 24;

    fn new(table: &Table, input_bytes: usize, output_start: usize) -> Self {
        let steps = Self::BASE_STEPS
            + Self::STEPS_PER_NODE * table.nodes.len()
            + Self::STEPS_PER_BYTE * input_bytes;
        Self {
            steps: steps.min(Self::STEPS_MAX + 2 * input_bytes),
            output_end: output_start + DECODED_BYTES_MAX,
        }
    }

    fn spend(&mut self, steps: usize) -> Result<(), DataError> {
        self.steps = self.steps.saturating_sub(steps);
        if self.is_exhausted() {
            return Err(DataError::new(
                "the data expands to too many values for its size; reduce the number of nulls, \
                 empty records, omitted fields or unwrapped unions",
            ));
        }
        Ok(())
    }

    fn is_exhausted(&self) -> bool {
        self.steps == 0
    }

    /// Accounts for one value at `depth`.
    fn enter(&mut self, depth: usize) -> Result<(), DataError> {
        if depth > DATA_DEPTH_MAX {
            return Err(DataError::new(format!(
                "the data is nested more than {DATA_DEPTH_MAX} levels deep"
            )));
        }
        self.spend(1)
    }

    fn check_output(&mut self, output: &[u8]) -> Result<(), DataError> {
        if output.len() > self.output_end {
            self.steps = 0;
            return Err(DataError::new(format!(
                "the converted data exceeds the limit of {DECODED_BYTES_MAX} bytes"
            )));
        }
        Ok(())
    }
}

/// Shortens untrusted text for an error message.
fn excerpt(text: &str) -> String {
    match text.char_indices().nth(64) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}

/// Describes a JSON value for an error message.
fn describe(value: &OrderedJson<'_>) -> String {
    match value {
        OrderedJson::Null | OrderedJson::Bool(_) => value.to_string(),
        OrderedJson::Number(text) => excerpt(text),
        OrderedJson::String(text) => format!("{:?}", excerpt(text)),
        OrderedJson::Array(_) => "an array".to_owned(),
        OrderedJson::Object(_) => "an object".to_owned(),
    }
}
