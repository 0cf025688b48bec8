//! Prints a descriptor as `.proto` source.
//!
//! Records name their type by its index among its siblings, and the types that `map` and `group`
//! fields declare implicitly take indexes too. The printer therefore interleaves messages with
//! those fields, so that every message keeps its index.
//!
//! Comments and the options of extension ranges are omitted, as they are in generated code.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use prost_reflect::prost_types::FieldDescriptorProto;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::{
    DynamicMessage, EnumDescriptor, ExtensionDescriptor, FieldDescriptor, FileDescriptor, Kind,
    MessageDescriptor, OneofDescriptor, ServiceDescriptor, Syntax, Value,
};

use crate::limits::SCHEMA_BYTES_MAX;

const FIELD_NUMBER_MAX: i32 = (1 << 29) - 1;

/// The order of imports, fields, enum values, extensions and reserved numbers and names.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    Declared,
    Sorted,
}

/// Prints `file`. The text is cut off once it is well beyond [`SCHEMA_BYTES_MAX`].
pub(super) fn print(file: &FileDescriptor, order: Order) -> String {
    let pool = file.parent_pool();
    let mut scopes: Vec<String> = pool
        .files()
        .map(|file| file.package_name().into())
        .collect();
    scopes.extend(
        pool.all_messages()
            .map(|message| message.full_name().to_owned()),
    );
    scopes.extend(
        pool.all_enums()
            .map(|declared| declared.full_name().to_owned()),
    );
    scopes.extend(
        pool.services()
            .map(|service| service.full_name().to_owned()),
    );
    let inner_names = scopes
        .iter()
        .flat_map(|scope| scope.split('.').skip(1))
        .collect();
    let mut printer = Printer {
        out: String::new(),
        depth: 0,
        order,
        syntax: file.syntax(),
        inner_names,
    };
    printer.file(file);
    printer.out
}

/// The name of a type in source. Messages and enums are fully qualified.
pub(super) fn type_name(kind: &Kind) -> String {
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

/// The oneof that the source declares around `field`, unlike the one that `optional` implies.
pub(super) fn declared_oneof(field: &FieldDescriptor) -> Option<OneofDescriptor> {
    field
        .containing_oneof()
        .filter(|_| !field.field_descriptor_proto().proto3_optional())
}

/// What fields and extensions have in common.
struct Field {
    proto: FieldDescriptorProto,
    kind: Kind,
    default: Value,
    options: DynamicMessage,
}

impl Field {
    fn of_message(field: &FieldDescriptor) -> Self {
        Self {
            proto: field.field_descriptor_proto().clone(),
            kind: field.kind(),
            default: field.default_value(),
            options: field.options(),
        }
    }

    fn of_extension(field: &ExtensionDescriptor) -> Self {
        Self {
            proto: field.field_descriptor_proto().clone(),
            kind: field.kind(),
            default: field.default_value(),
            options: field.options(),
        }
    }

    fn map_entry(&self) -> Option<&MessageDescriptor> {
        let is_repeated = self.proto.label() == Label::Repeated;
        self.kind
            .as_message()
            .filter(|message| is_repeated && message.is_map_entry())
    }

    fn group(&self) -> Option<&MessageDescriptor> {
        self.kind
            .as_message()
            .filter(|_| self.proto.r#type() == Type::Group)
    }

    fn declares_type(&self) -> bool {
        self.map_entry().or(self.group()).is_some()
    }
}

/// The message types of a file or message that are not printed yet.
#[derive(Default)]
struct PendingTypes {
    /// Each explicit message, after the number of implicit types that precede it.
    messages: VecDeque<(usize, MessageDescriptor)>,
    /// The full names of the groups.
    groups: BTreeSet<String>,
    implicit_printed: usize,
}

impl PendingTypes {
    fn new<'a>(
        types: impl Iterator<Item = MessageDescriptor>,
        fields: impl Iterator<Item = &'a FieldDescriptorProto>,
    ) -> Self {
        let groups: BTreeSet<&str> = fields
            .filter(|field| field.r#type() == Type::Group)
            .map(|field| field.type_name().trim_start_matches('.'))
            .collect();
        let mut pending = Self::default();
        for (index, message) in types.enumerate() {
            if groups.contains(message.full_name()) {
                pending.groups.insert(message.full_name().to_owned());
            } else if !message.is_map_entry() {
                pending
                    .messages
                    .push_back((index - pending.messages.len(), message));
            }
        }
        pending
    }
}

struct Printer<'a> {
    out: String,
    depth: usize,
    order: Order,
    syntax: Syntax,
    /// Names of nested packages and types. They can shadow the first part of an option's name.
    inner_names: BTreeSet<&'a str>,
}

impl Printer<'_> {
    fn push(&mut self, text: &str) {
        if self.out.len() <= 2 * SCHEMA_BYTES_MAX {
            self.out.push_str(text);
        }
    }

    fn start_line(&mut self, text: &str) {
        self.push(&"  ".repeat(self.depth));
        self.push(text);
    }

    fn line(&mut self, text: &str) {
        self.start_line(text);
        self.push("\n");
    }

    /// Starts a paragraph, unless the output is at the start of a block.
    fn blank_line(&mut self) {
        if !self.out.ends_with("{\n") {
            self.push("\n");
        }
    }

    fn open(&mut self, header: &str) {
        self.blank_line();
        self.line(&format!("{header} {{"));
        self.depth += 1;
    }

    fn close(&mut self) {
        self.depth -= 1;
        self.line("}");
    }

    fn sort<T, K: Ord>(&self, items: &mut [T], key: impl FnMut(&T) -> K) {
        if self.order == Order::Sorted {
            items.sort_by_cached_key(key);
        }
    }

    fn file(&mut self, file: &FileDescriptor) {
        let proto = file.file_descriptor_proto();
        let version = if self.syntax == Syntax::Proto2 { 2 } else { 3 };
        self.line(&format!("syntax = \"proto{version}\";"));
        if !proto.package().is_empty() {
            self.line(&format!("package {};", proto.package()));
        }
        let mut imports: Vec<(i32, &String)> = (0..).zip(&proto.dependency).collect();
        self.sort(&mut imports, |(_, name)| (*name).clone());
        if !imports.is_empty() {
            self.blank_line();
        }
        for (index, name) in imports {
            let modifier = if proto.public_dependency.contains(&index) {
                "public "
            } else if proto.weak_dependency.contains(&index) {
                "weak "
            } else {
                ""
            };
            self.line(&format!("import {modifier}{};", quote(name)));
        }
        let options = file.options();
        if options.fields().next().is_some() || options.extensions().next().is_some() {
            self.blank_line();
        }
        self.option_statements(&options);
        let mut types = PendingTypes::new(file.messages(), proto.extension.iter());
        self.declarations(
            file.extensions().collect(),
            file.enums().collect(),
            &mut types,
        );
        for service in file.services() {
            self.service(&service);
        }
    }

    /// Prints what can occur in both files and messages.
    fn declarations(
        &mut self,
        mut extensions: Vec<ExtensionDescriptor>,
        enums: Vec<EnumDescriptor>,
        types: &mut PendingTypes,
    ) {
        self.sort(&mut extensions, |extension| {
            (
                extension.containing_message().full_name().to_owned(),
                extension.number(),
            )
        });
        for extension in extensions {
            let field = Field::of_extension(&extension);
            if field.declares_type() {
                self.messages(types.implicit_printed, types);
            }
            self.open(&format!(
                "extend .{}",
                extension.containing_message().full_name()
            ));
            self.field(&field, types);
            self.close();
        }
        self.messages(usize::MAX, types);
        for declared in enums {
            self.enumeration(&declared);
        }
    }

    /// Prints the pending messages that follow at most `implicit_types` implicit types.
    fn messages(&mut self, implicit_types: usize, types: &mut PendingTypes) {
        let due = types
            .messages
            .partition_point(|(preceding, _)| *preceding <= implicit_types);
        for (_, message) in types.messages.drain(..due) {
            self.open(&format!("message {}", message.name()));
            self.message_body(&message);
            self.close();
        }
    }

    fn message_body(&mut self, message: &MessageDescriptor) {
        let proto = message.descriptor_proto();
        self.option_statements(&message.options());
        let inclusive = |start: i32, end: i32| (start, end.saturating_sub(1));
        let reserved = proto
            .reserved_range
            .iter()
            .map(|r| inclusive(r.start(), r.end()));
        self.ranges("reserved", reserved.collect(), FIELD_NUMBER_MAX);
        self.reserved_names(&proto.reserved_name);
        let extensible = proto
            .extension_range
            .iter()
            .map(|r| inclusive(r.start(), r.end()));
        self.ranges("extensions", extensible.collect(), FIELD_NUMBER_MAX);

        let all_fields = proto.field.iter().chain(&proto.extension);
        let mut types = PendingTypes::new(message.child_messages(), all_fields);
        for (oneof, fields) in self.field_statements(message) {
            if fields.iter().any(Field::declares_type) {
                self.messages(types.implicit_printed, &mut types);
            }
            if let Some(oneof) = &oneof {
                self.open(&format!("oneof {}", oneof.name()));
                self.option_statements(&oneof.options());
            }
            for field in &fields {
                self.field(field, &mut types);
            }
            if oneof.is_some() {
                self.close();
            }
        }
        let extensions = message.child_extensions().collect();
        self.declarations(extensions, message.child_enums().collect(), &mut types);
    }

    /// Single fields and oneofs, each oneof at the position of its first field.
    fn field_statements(
        &self,
        message: &MessageDescriptor,
    ) -> Vec<(Option<OneofDescriptor>, Vec<Field>)> {
        let mut fields: Vec<FieldDescriptor> = message.fields().collect();
        fields.sort_by(|left, right| left.path().cmp(right.path()));
        self.sort(&mut fields, FieldDescriptor::number);
        let mut statements: Vec<(Option<OneofDescriptor>, Vec<Field>)> = Vec::new();
        let mut positions = BTreeMap::new();
        for field in fields {
            let oneof = declared_oneof(&field);
            let position = match &oneof {
                Some(oneof) => *positions
                    .entry(oneof.name().to_owned())
                    .or_insert(statements.len()),
                None => statements.len(),
            };
            if position == statements.len() {
                statements.push((oneof, Vec::new()));
            }
            statements[position].1.push(Field::of_message(&field));
        }
        statements
    }

    fn field(&mut self, field: &Field, types: &mut PendingTypes) {
        let proto = &field.proto;
        let label = match proto.label() {
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            Label::Optional if proto.proto3_optional() => "optional ",
            Label::Optional if self.syntax == Syntax::Proto2 && proto.oneof_index.is_none() => {
                "optional "
            }
            Label::Optional => "",
        };
        let declaration = if let Some(entry) = field.map_entry() {
            let key = type_name(&entry.map_entry_key_field().kind());
            let value = type_name(&entry.map_entry_value_field().kind());
            format!("map<{key}, {value}> {}", proto.name())
        } else if let Some(group) = field.group() {
            format!("{label}group {}", group.name())
        } else {
            format!("{label}{} {}", type_name(&field.kind), proto.name())
        };
        self.start_line(&format!("{declaration} = {}", proto.number()));
        let mut pseudo_options = Vec::new();
        if let Some(default) = &proto.default_value {
            // An enum's default is printed by name, because its number can have aliases.
            let is_enum = field.kind.as_enum().is_some();
            let text = if is_enum {
                default.clone()
            } else {
                scalar(&field.default, &field.kind)
            };
            pseudo_options.push(format!("default = {text}"));
        }
        if proto
            .json_name
            .as_ref()
            .is_some_and(|name| *name != default_json_name(proto.name()))
        {
            pseudo_options.push(format!("json_name = {}", quote(proto.json_name())));
        }
        self.option_list(&pseudo_options, &field.options);
        types.implicit_printed += usize::from(field.declares_type());
        // A group whose type is declared elsewhere or used twice gets no body. The text then does
        // not compile, and the schema is rejected.
        match field
            .group()
            .filter(|group| types.groups.remove(group.full_name()))
        {
            Some(group) => {
                self.push(" {\n");
                self.depth += 1;
                self.message_body(group);
                self.close();
            }
            None => self.push(";\n"),
        }
    }

    fn enumeration(&mut self, declared: &EnumDescriptor) {
        let proto = declared.enum_descriptor_proto();
        self.open(&format!("enum {}", declared.name()));
        self.option_statements(&declared.options());
        let reserved = proto
            .reserved_range
            .iter()
            .map(|range| (range.start(), range.end()));
        self.ranges("reserved", reserved.collect(), i32::MAX);
        self.reserved_names(&proto.reserved_name);
        let mut values: Vec<_> = declared.values().collect();
        values.sort_by(|left, right| left.path().cmp(right.path()));
        // The first value is the default, so it stays first.
        if let Some((_, others)) = values.split_first_mut() {
            self.sort(others, |value| value.number());
        }
        for value in values {
            self.start_line(&format!("{} = {}", value.name(), value.number()));
            self.option_list(&[], &value.options());
            self.push(";\n");
        }
        self.close();
    }

    fn service(&mut self, service: &ServiceDescriptor) {
        self.open(&format!("service {}", service.name()));
        self.option_statements(&service.options());
        let stream = |is_streaming: bool| if is_streaming { "stream " } else { "" };
        for method in service.methods() {
            let header = format!(
                "rpc {} ({}.{}) returns ({}.{})",
                method.name(),
                stream(method.is_client_streaming()),
                method.input().full_name(),
                stream(method.is_server_streaming()),
                method.output().full_name(),
            );
            let options = method.options();
            if self.options(&options).is_empty() {
                self.line(&format!("{header};"));
            } else {
                self.open(&header);
                self.option_statements(&options);
                self.close();
            }
        }
        self.close();
    }

    /// `ranges` are inclusive, and `max` is the number that the keyword `max` stands for.
    fn ranges(&mut self, keyword: &str, mut ranges: Vec<(i32, i32)>, max: i32) {
        self.sort(&mut ranges, |range| *range);
        for (first, last) in ranges {
            self.line(&if first == last {
                format!("{keyword} {first};")
            } else if last >= max {
                format!("{keyword} {first} to max;")
            } else {
                format!("{keyword} {first} to {last};")
            });
        }
    }

    fn reserved_names(&mut self, names: &[String]) {
        let mut names = names.to_vec();
        self.sort(&mut names, String::clone);
        for name in names {
            self.line(&format!("reserved {};", quote(&name)));
        }
    }

    /// The name, type and value of each option: standard before custom ones, then by number.
    fn options<'m>(&self, options: &'m DynamicMessage) -> Vec<(String, Kind, &'m Value)> {
        let standard = options
            .fields()
            .map(|(field, value)| (field.name().to_owned(), field.kind(), value));
        let custom = options.extensions().map(|(extension, value)| {
            let name = extension.full_name();
            let first_part = name.split('.').next().unwrap_or_default();
            let root = if self.inner_names.contains(first_part) {
                "."
            } else {
                ""
            };
            (format!("({root}{name})"), extension.kind(), value)
        });
        standard.chain(custom).collect()
    }

    fn option_statements(&mut self, options: &DynamicMessage) {
        for (name, kind, value) in self.options(options) {
            for element in elements(value) {
                self.start_line(&format!("option {name} = "));
                self.value(element, &kind);
                self.push(";\n");
            }
        }
    }

    fn option_list(&mut self, pseudo_options: &[String], options: &DynamicMessage) {
        let mut separator = " [";
        for option in pseudo_options {
            self.push(&format!("{separator}{option}"));
            separator = ", ";
        }
        for (name, kind, value) in self.options(options) {
            for element in elements(value) {
                self.push(&format!("{separator}{name} = "));
                self.value(element, &kind);
                separator = ", ";
            }
        }
        if separator == ", " {
            self.push("]");
        }
    }

    /// Prints the value of an option, using the text format for a message.
    fn value(&mut self, value: &Value, kind: &Kind) {
        let Value::Message(message) = value else {
            self.push(&scalar(value, kind));
            return;
        };
        self.push("{");
        for (field, value) in message.fields() {
            let kind = field.kind();
            let group = kind.as_message().filter(|_| field.is_group());
            self.member(
                group.map_or(field.name(), |group| group.name()),
                value,
                &kind,
            );
        }
        for (extension, value) in message.extensions() {
            self.member(
                &format!("[{}]", extension.full_name()),
                value,
                &extension.kind(),
            );
        }
        self.push(" }");
    }

    fn member(&mut self, name: &str, value: &Value, kind: &Kind) {
        if let (Value::Map(map), Kind::Message(entry)) = (value, kind) {
            for (key, value) in map.iter().collect::<BTreeMap<_, _>>() {
                self.push(&format!(" {name}: {{"));
                self.member(
                    "key",
                    &Value::from(key.clone()),
                    &entry.map_entry_key_field().kind(),
                );
                self.member("value", value, &entry.map_entry_value_field().kind());
                self.push(" }");
            }
            return;
        }
        for element in elements(value) {
            self.push(&format!(" {name}: "));
            self.value(element, kind);
        }
    }
}

fn elements(value: &Value) -> &[Value] {
    value.as_list().unwrap_or(std::slice::from_ref(value))
}

fn scalar(value: &Value, kind: &Kind) -> String {
    match value {
        Value::Bool(value) => value.to_string(),
        Value::I32(value) => value.to_string(),
        Value::I64(value) => value.to_string(),
        Value::U32(value) => value.to_string(),
        Value::U64(value) => value.to_string(),
        Value::F32(value) => format!("{value:?}").to_ascii_lowercase(),
        Value::F64(value) => format!("{value:?}").to_ascii_lowercase(),
        Value::String(value) => quote(value),
        Value::Bytes(value) => format!("\"{}\"", value.escape_ascii()),
        Value::EnumNumber(number) => kind
            .as_enum()
            .and_then(|declared| declared.get_value(*number))
            .map_or_else(|| number.to_string(), |value| value.name().to_owned()),
        Value::Message(_) | Value::List(_) | Value::Map(_) => "{}".to_owned(),
    }
}

fn quote(text: &str) -> String {
    let mut quoted = String::from('"');
    for next in text.chars() {
        match u8::try_from(next) {
            Ok(byte) if byte.is_ascii() && byte != b'\'' => {
                quoted.extend(byte.escape_ascii().map(char::from));
            }
            _ => quoted.push(next),
        }
    }
    quoted.push('"');
    quoted
}

fn default_json_name(field_name: &str) -> String {
    let mut parts = field_name.split('_');
    let mut name = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let mut characters = part.chars();
        name.extend(characters.next().map(|first| first.to_ascii_uppercase()));
        name.extend(characters);
    }
    name
}
