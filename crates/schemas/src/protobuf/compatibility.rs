//! The compatibility rules that Confluent's registry applies to Protobuf.
//!
//! Messages are matched by name, and fields by number. Imported messages are compared where a
//! field uses them. Enums may change freely.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use prost_reflect::{
    Cardinality, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, Syntax,
};

use super::lower::declared_names;
use super::type_name;
use crate::Incompatibility;

const FINDINGS_MAX: usize = 100;

/// The reasons why `reader` cannot read data written with `writer`.
pub(super) fn compare(reader: &FileDescriptor, writer: &FileDescriptor) -> Vec<Incompatibility> {
    let mut comparison = Comparison::default();
    let (new, old) = (reader.package_name(), writer.package_name());
    if new != old {
        let message = format!("the reader's package is \"{new}\", but the writer's is \"{old}\"");
        comparison.report("", "PACKAGE_CHANGED", message);
        return comparison.incompatibilities;
    }
    comparison.declarations(reader, writer.messages().collect());
    while let Some((reader, writer)) = comparison.queue.pop_front() {
        comparison.fields(&reader, &writer);
        comparison.oneofs(&reader, &writer);
    }
    comparison.incompatibilities
}

#[derive(Default)]
struct Comparison {
    /// The reader's and the writer's version of each message that is still to be compared.
    queue: VecDeque<(MessageDescriptor, MessageDescriptor)>,
    queued_names: BTreeSet<(String, String)>,
    incompatibilities: Vec<Incompatibility>,
}

impl Comparison {
    fn report(&mut self, path: &str, rule: &'static str, message: impl Into<String>) {
        if self.incompatibilities.len() == FINDINGS_MAX {
            return;
        }
        let (path, message) = (declared_names(path), message.into());
        self.incompatibilities.push(Incompatibility {
            path,
            rule,
            message,
        });
    }

    fn enqueue(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        let names = (reader.full_name().to_owned(), writer.full_name().to_owned());
        if self.queued_names.insert(names) {
            self.queue.push_back((reader.clone(), writer.clone()));
        }
    }

    fn declarations(&mut self, reader: &FileDescriptor, written: Vec<MessageDescriptor>) {
        for old in written
            .into_iter()
            .filter(|message| !message.is_map_entry())
        {
            let new = reader.parent_pool().get_message_by_name(old.full_name());
            // Records can name only the messages of the file itself.
            match new.filter(|new| new.parent_file().name() == reader.name()) {
                Some(new) => {
                    self.enqueue(&new, &old);
                    self.declarations(reader, old.child_messages().collect());
                }
                None => self.report(
                    old.full_name(),
                    "MESSAGE_REMOVED",
                    "the reader lacks this message of the writer; keep its declaration",
                ),
            }
        }
    }

    fn fields(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        for old in writer.fields() {
            if let Some(new) = reader.get_field(old.number()) {
                self.types(new.full_name(), &new.kind(), &old.kind());
                self.labels(&new, &old);
            } else if old.is_required() {
                let message = "the reader lacks this required field of the writer; keep the field";
                self.report(old.full_name(), "REQUIRED_FIELD_REMOVED", message);
            }
        }
        for new in reader.fields() {
            if new.is_required() && writer.get_field(new.number()).is_none() {
                let message = "the reader requires a field that the writer lacks; make it optional";
                self.report(new.full_name(), "REQUIRED_FIELD_ADDED", message);
            }
        }
    }

    fn types(&mut self, path: &str, reader: &Kind, writer: &Kind) {
        let rule = match (reader, writer) {
            // The name of an entry type follows the name of its field, which may change.
            (Kind::Message(new), Kind::Message(old))
                if new.is_map_entry() && old.is_map_entry() =>
            {
                for (new, old) in new.fields().zip(old.fields()) {
                    self.types(&format!("{path}.{}", new.name()), &new.kind(), &old.kind());
                }
                return;
            }
            // A message may move to another package, such as that of a new API version.
            (Kind::Message(new), Kind::Message(old)) if local_name(new) == local_name(old) => {
                self.enqueue(new, old);
                return;
            }
            (Kind::Message(_), Kind::Message(_)) => "FIELD_NAMED_TYPE_CHANGED",
            (Kind::Message(_), _) | (_, Kind::Message(_)) => "FIELD_KIND_CHANGED",
            _ if representative(reader) == representative(writer) => return,
            _ => "FIELD_SCALAR_KIND_CHANGED",
        };
        let (new, old) = (type_name(reader), type_name(writer));
        let message =
            format!("the reader's {new} cannot read the writer's {old}; use a new number");
        self.report(path, rule, message);
    }

    fn labels(&mut self, reader: &FieldDescriptor, writer: &FieldDescriptor) {
        let is_number = |kind: Kind| !matches!(kind, Kind::String | Kind::Bytes | Kind::Message(_));
        let (Some(new), Some(old)) = (explicit_label(reader), explicit_label(writer)) else {
            return;
        };
        if new != old && is_number(reader.kind()) && is_number(writer.kind()) {
            let message = format!(
                "the field is {new} in the reader but {old} in the writer; use a new number"
            );
            self.report(reader.full_name(), "FIELD_NUMERIC_LABEL_CHANGED", message);
        }
    }

    fn oneofs(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        let (new_oneofs, old_oneofs) = (oneof_members(reader), oneof_members(writer));
        for (name, members) in &new_oneofs {
            let written = members
                .keys()
                .filter_map(|number| writer.get_field(*number));
            // Fields that already excluded each other may move together.
            let origins: BTreeSet<String> = written
                .clone()
                .map(|old| oneof_name(&old).unwrap_or_else(|| old.full_name().to_owned()))
                .collect();
            if origins.len() <= 1 {
                continue;
            }
            if !origins.contains(name) {
                let message = "the writer can set several fields of this oneof together; \
                               move at most one existing field into a new oneof";
                self.report(name, "MULTIPLE_FIELDS_MOVED_TO_ONEOF", message);
                continue;
            }
            for old in written.filter(|old| oneof_name(old).as_ref() != Some(name)) {
                let message =
                    format!("the writer can set this field together with {name}; keep it outside");
                self.report(old.full_name(), "FIELD_MOVED_TO_EXISTING_ONEOF", message);
            }
        }
        for (name, members) in &old_oneofs {
            let is_removed = |old: &&FieldDescriptor| reader.get_field(old.number()).is_none();
            let removed: Vec<_> = members.values().filter(is_removed).collect();
            // A oneof may be removed together with all of its fields.
            if removed.len() == members.len() && !new_oneofs.contains_key(name) {
                continue;
            }
            for old in removed {
                let message = format!("the reader lacks this field of the oneof {name}; keep it");
                self.report(old.full_name(), "ONEOF_FIELD_REMOVED", message);
            }
        }
    }
}

/// The name of `message` within its package.
fn local_name(message: &MessageDescriptor) -> &str {
    message.full_name()[message.package_name().len()..].trim_start_matches('.')
}

/// The oneof that the source declares around `field`, unlike the one that `optional` implies.
fn oneof_name(field: &FieldDescriptor) -> Option<String> {
    let oneof = field.containing_oneof()?;
    (!field.field_descriptor_proto().proto3_optional()).then(|| oneof.full_name().to_owned())
}

/// The fields of each declared oneof, by the oneof's full name and the field's number.
fn oneof_members(message: &MessageDescriptor) -> BTreeMap<String, BTreeMap<u32, FieldDescriptor>> {
    let mut oneofs: BTreeMap<String, BTreeMap<u32, FieldDescriptor>> = BTreeMap::new();
    for field in message.fields() {
        if let Some(name) = oneof_name(&field) {
            oneofs
                .entry(name)
                .or_default()
                .insert(field.number(), field);
        }
    }
    oneofs
}

/// Scalar types can replace each other if they have the same representative.
fn representative(kind: &Kind) -> Kind {
    match kind {
        Kind::Int32 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => Kind::Int64,
        Kind::Sint32 => Kind::Sint64,
        Kind::Sfixed32 => Kind::Fixed32,
        Kind::Sfixed64 => Kind::Fixed64,
        Kind::String => Kind::Bytes,
        other => other.clone(),
    }
}

fn explicit_label(field: &FieldDescriptor) -> Option<&'static str> {
    match field.cardinality() {
        Cardinality::Repeated => Some("repeated"),
        Cardinality::Required => Some("required"),
        Cardinality::Optional => {
            let is_proto2 = field.parent_file().syntax() == Syntax::Proto2;
            let is_explicit = field.field_descriptor_proto().proto3_optional()
                || (is_proto2 && field.containing_oneof().is_none());
            is_explicit.then_some("optional")
        }
    }
}
