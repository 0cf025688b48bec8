//! Converts JSON to Avro's binary encoding.

use super::logical::UtcOffset;
use super::nodes::{Field, Kind, Node, NodeId, Record, Table};
use super::{Budget, describe, excerpt};
use crate::DataError;
use crate::json_text::{Member, OrderedJson};
use crate::limits::DATA_DEPTH_MAX;
use crate::wire::{write_length, write_zigzag};

/// The number of bytes of text whose processing costs one step of the [`Budget`].
const BYTES_PER_STEP: usize = 32;

/// The cost of building the error for a union branch that does not fit.
const STEPS_PER_FAILED_BRANCH: usize = 16;

/// The way in which JSON represents unions and scalars.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Notation {
    /// Avro's JSON encoding: a union value other than null is wrapped, as in `{"int": 1}`.
    Avro,
    /// Union values may be unwrapped. Strings may stand for numbers and booleans, and an empty
    /// string for null. Logical types have their readable form.
    Plain,
    /// The default of a field: a union value is unwrapped and has the first type that fits.
    FieldDefault,
}

pub(super) fn encode(
    table: &Table,
    json: &str,
    notation: Notation,
    utc_offset: Option<UtcOffset>,
    out: &mut Vec<u8>,
) -> Result<(), DataError> {
    let value = OrderedJson::parse_data(json, DATA_DEPTH_MAX + 1)?;
    let start = out.len();
    let budget = Budget::new(table, json.len(), start);
    let initial_steps = budget.steps;
    let mut encoder = Encoder {
        table,
        notation,
        utc_offset,
        budget,
        out,
    };
    encoder.value(table.root, &value, 0)?;
    // The budget for decoding depends on the size of the payload, which may be far smaller than
    // the JSON. A payload that could not be decoded again is rejected.
    let payload = &encoder.out[start..];
    if initial_steps - encoder.budget.steps >= Budget::new(table, payload.len(), 0).steps {
        super::decode::decode(table, payload, None, false)?;
    }
    Ok(())
}

struct Encoder<'a> {
    table: &'a Table,
    notation: Notation,
    budget: Budget,
    utc_offset: Option<UtcOffset>,
    out: &'a mut Vec<u8>,
}

impl Encoder<'_> {
    fn value(
        &mut self,
        id: NodeId,
        value: &OrderedJson<'_>,
        depth: usize,
    ) -> Result<(), DataError> {
        self.budget.enter(depth)?;
        let table = self.table;
        let node = &table.nodes[id];
        match (&node.kind, value) {
            (Kind::Union(branches), _) => self.union(branches, value, depth + 1)?,
            (Kind::Record(record), OrderedJson::Object(members)) => {
                self.record(record, members, depth + 1)?;
            }
            (Kind::Array(item_type), OrderedJson::Array(items)) => {
                self.start_block(items.len());
                for (index, item) in items.iter().enumerate() {
                    self.value(*item_type, item, depth + 1)
                        .map_err(|error| error.at_index(index))?;
                }
                self.out.push(0);
            }
            (Kind::Map(value_type), OrderedJson::Object(members)) => {
                self.start_block(members.len());
                for (key, item) in members {
                    self.budget.spend(key.len() / BYTES_PER_STEP)?;
                    write_string(key, self.out);
                    self.value(*value_type, item, depth + 1)
                        .map_err(|error| error.in_field(&excerpt(key)))?;
                }
                self.out.push(0);
            }
            _ => {
                if let OrderedJson::String(text) | OrderedJson::Number(text) = value {
                    self.budget.spend(text.len() / BYTES_PER_STEP)?;
                }
                match node.logical.filter(|_| self.notation == Notation::Plain) {
                    Some(logical) => logical
                        .encode(&node.kind, value, self.utc_offset, self.out)
                        .map_err(|cause| DataError::new(format!("{} {cause}", describe(value))))?,
                    None => write_scalar(&node.kind, value, self.notation, self.out)
                        .ok_or_else(|| mismatch(node, value))?,
                }
            }
        }
        self.budget.check_output(self.out)
    }

    fn start_block(&mut self, count: usize) {
        if count > 0 {
            write_length(count, self.out);
        }
    }

    fn record(
        &mut self,
        record: &Record,
        members: &[Member<'_>],
        depth: usize,
    ) -> Result<(), DataError> {
        let fields = &record.fields;
        self.budget.spend((fields.len() + members.len()) / 8)?;
        let is_in_order = fields.len() == members.len()
            && (fields.iter().zip(members)).all(|(field, (key, _))| *key == field.name);
        if is_in_order {
            for (field, (_, value)) in fields.iter().zip(members) {
                self.value(field.node, value, depth)
                    .map_err(|error| error.in_field(&field.name))?;
            }
            return Ok(());
        }
        let mut values = vec![None; fields.len()];
        for (key, value) in members {
            let Some(position) = record.positions.get(&**key) else {
                let error = DataError::new("the schema has no such field");
                return Err(error.in_field(&excerpt(key)));
            };
            values[*position] = Some(value);
        }
        for (field, value) in fields.iter().zip(values) {
            let result = match value {
                Some(value) => self.value(field.node, value, depth),
                None => self.omitted_field(field, depth),
            };
            result.map_err(|error| error.in_field(&field.name))?;
        }
        Ok(())
    }

    fn omitted_field(&mut self, field: &Field, depth: usize) -> Result<(), DataError> {
        let missing = || DataError::new("the field is missing and has no default");
        let Some(default) = &field.default else {
            if self.notation != Notation::Plain {
                return Err(missing());
            }
            let null = self.value(field.node, &OrderedJson::Null, depth);
            return null.map_err(|_| missing());
        };
        // Avro's Java library accepts a string as the default of a floating-point field.
        let inner = match self.table.nodes[field.node].kind {
            Kind::Float | Kind::Double => Notation::Plain,
            _ => Notation::FieldDefault,
        };
        let notation = std::mem::replace(&mut self.notation, inner);
        let result = self.value(field.node, default, depth);
        self.notation = notation;
        result.map_err(|mut error| {
            if notation != Notation::FieldDefault {
                let context = "the field is missing and its default cannot be used: ";
                error.message.insert_str(0, context);
            }
            error
        })
    }

    fn union(
        &mut self,
        branches: &[NodeId],
        value: &OrderedJson<'_>,
        depth: usize,
    ) -> Result<(), DataError> {
        self.budget.spend(branches.len() / 8)?;
        let table = self.table;
        let wrapped: Option<(&str, &OrderedJson<'_>)> = match value {
            OrderedJson::Null => Some(("null", value)),
            OrderedJson::Object(members) if self.notation != Notation::FieldDefault => {
                match members.as_slice() {
                    [(label, inner)] => Some((&**label, inner)),
                    _ => None,
                }
            }
            _ => None,
        };
        if let Some((label, inner)) = wrapped
            && let Some(index) = (branches.iter()).position(|id| table.nodes[*id].label() == label)
        {
            let result = self.branch(index, branches[index], inner, depth);
            // In plain JSON, the apparent wrapper may be a map or a record with one field.
            if result.is_ok() || self.notation != Notation::Plain || self.budget.is_exhausted() {
                return result;
            }
        }
        if self.notation == Notation::Avro {
            return Err(DataError::new(format!(
                "expected a value of the union [{}], found {}; wrap a value other than null as \
                 {{\"TYPE\": value}}",
                self.labels(branches),
                describe(value)
            )));
        }
        self.unwrapped_union(branches, value, depth)
    }

    fn unwrapped_union(
        &mut self,
        branches: &[NodeId],
        value: &OrderedJson<'_>,
        depth: usize,
    ) -> Result<(), DataError> {
        let table = self.table;
        let mut errors = Vec::new();
        for rank in 0..=LAST_RANK {
            for (index, id) in branches.iter().enumerate() {
                let kind = &table.nodes[*id].kind;
                if branch_rank(kind, self.notation) != rank {
                    continue;
                }
                match self.branch(index, *id, value, depth) {
                    Ok(()) => return Ok(()),
                    Err(error) if self.budget.is_exhausted() => return Err(error),
                    Err(_) if matches!(kind, Kind::Null) => {}
                    Err(error) => errors.push(error),
                }
            }
        }
        // The error of an optional value's only type is the more precise one.
        if errors.len() == 1 {
            return Err(errors.remove(0));
        }
        Err(DataError::new(format!(
            "{} matches no branch of the union [{}]",
            describe(value),
            self.labels(branches)
        )))
    }

    /// Writes a branch index and its value, or nothing if the value does not fit.
    fn branch(
        &mut self,
        index: usize,
        id: NodeId,
        value: &OrderedJson<'_>,
        depth: usize,
    ) -> Result<(), DataError> {
        let start = self.out.len();
        write_length(index, self.out);
        let result = self.value(id, value, depth);
        if result.is_err() {
            self.out.truncate(start);
            if !self.budget.is_exhausted() {
                self.budget.spend(STEPS_PER_FAILED_BRANCH)?;
            }
        }
        result
    }

    fn labels(&self, branches: &[NodeId]) -> String {
        const LISTED_MAX: usize = 8;
        let listed = branches.iter().take(LISTED_MAX);
        let mut labels: Vec<&str> = listed.map(|id| self.table.nodes[*id].label()).collect();
        if branches.len() > LISTED_MAX {
            labels.push("...");
        }
        labels.join(", ")
    }
}

const LAST_RANK: u8 = 3;

/// Orders the branches for an unwrapped value, so that a string stays a string and a number keeps
/// its precision where the union allows it.
fn branch_rank(kind: &Kind, notation: Notation) -> u8 {
    match kind {
        _ if notation == Notation::FieldDefault => 0,
        Kind::Null | Kind::Boolean | Kind::Int | Kind::Long | Kind::Bytes | Kind::Fixed(_) => 1,
        Kind::Double => 2,
        Kind::Float => LAST_RANK,
        _ => 0,
    }
}

/// Writes a value that contains no other values. Returns `None` if it does not fit `kind`.
fn write_scalar(
    kind: &Kind,
    value: &OrderedJson<'_>,
    notation: Notation,
    out: &mut Vec<u8>,
) -> Option<()> {
    let coercible = value.as_str().filter(|_| notation == Notation::Plain);
    let coercible = coercible.map(str::trim);
    let number = match value {
        OrderedJson::Number(text) => Some(&**text),
        _ => coercible,
    };
    match (kind, value) {
        (Kind::Null, OrderedJson::Null) => {}
        (Kind::Null, _) if coercible == Some("") => {}
        (Kind::Boolean, OrderedJson::Bool(flag)) => out.push(u8::from(*flag)),
        (Kind::Boolean, _) => {
            let flag: bool = coercible?.to_ascii_lowercase().parse().ok()?;
            out.push(u8::from(flag));
        }
        (Kind::Int, _) => write_zigzag(i32::try_from(parse_integer(number?)?).ok()?.into(), out),
        (Kind::Long, _) => write_zigzag(parse_integer(number?)?, out),
        (Kind::Float, _) => {
            let float = match non_finite(value) {
                Some(float) => float as f32,
                None => number?.parse::<f32>().ok().filter(|x| x.is_finite())?,
            };
            out.extend_from_slice(&float.to_le_bytes());
        }
        (Kind::Double, _) => {
            let finite = || number?.parse::<f64>().ok().filter(|x| x.is_finite());
            out.extend_from_slice(&non_finite(value).or_else(finite)?.to_le_bytes());
        }
        (Kind::String, OrderedJson::String(text)) => write_string(text, out),
        (Kind::Bytes, OrderedJson::String(text)) => {
            write_length(text.chars().count(), out);
            write_latin1(text, out)?;
        }
        (Kind::Fixed(size), OrderedJson::String(text)) if text.chars().count() == *size => {
            write_latin1(text, out)?;
        }
        (Kind::Enum(enumeration), OrderedJson::String(text)) => {
            write_length(*enumeration.positions.get(&**text)?, out);
        }
        _ => return None,
    }
    Some(())
}

/// Parses an integer, which may have a fraction of zeros.
pub(super) fn parse_integer(text: &str) -> Option<i64> {
    text.parse().ok().or_else(|| {
        let (whole, fraction) = text.split_once('.')?;
        let is_whole = fraction.bytes().all(|digit| digit == b'0');
        whole.parse().ok().filter(|_| is_whole)
    })
}

/// Parses the strings that stand for the floating-point values that JSON lacks.
fn non_finite(value: &OrderedJson<'_>) -> Option<f64> {
    match value.as_str()? {
        "NaN" => Some(f64::NAN),
        "Infinity" => Some(f64::INFINITY),
        "-Infinity" => Some(f64::NEG_INFINITY),
        _ => None,
    }
}

fn write_string(text: &str, out: &mut Vec<u8>) {
    write_length(text.len(), out);
    out.extend_from_slice(text.as_bytes());
}

fn write_latin1(text: &str, out: &mut Vec<u8>) -> Option<()> {
    for character in text.chars() {
        out.push(u8::try_from(character).ok()?);
    }
    Some(())
}

#[cold]
fn mismatch(node: &Node, value: &OrderedJson<'_>) -> DataError {
    let expected = match &node.kind {
        Kind::Int => "an int (a 32-bit integer)".to_owned(),
        Kind::Long => "a long (a 64-bit integer)".to_owned(),
        Kind::Bytes => "bytes (a string of characters up to U+00FF)".to_owned(),
        Kind::Fixed(size) => format!("a string of {size} characters up to U+00FF"),
        Kind::Enum(_) => format!("a symbol of the enum `{}`", node.label()),
        Kind::Record(_) => format!("an object for the record `{}`", node.label()),
        _ => format!("a value of type {}", node.keyword),
    };
    DataError::new(format!("expected {expected}, found {}", describe(value)))
}
