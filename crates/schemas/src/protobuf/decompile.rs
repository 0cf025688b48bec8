//! Converts a `FileDescriptorProto` into unformatted source. The source spells out the entry types
//! of maps, so that it numbers its messages as the descriptor does.
//!
//! The descriptor is read as a dynamic message, because only that form holds custom options.

use std::collections::BTreeMap;

use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::{DynamicMessage, Kind, Value};

use super::print::quote;
use super::syntax::default_json_name;

/// Ends the name of an empty message that takes the index of a group, which source does not count.
pub(super) const GROUP_PLACEHOLDER: &str = "__group";

pub(super) fn decompile(file: &DynamicMessage) -> String {
    let (file, mut out) = (Node(file), String::new());
    let is_proto3 = file.text("syntax") == "proto3";
    if !file.text("syntax").is_empty() {
        out += &format!("syntax = {};\n", quote(file.text("syntax").as_bytes()));
    }
    if !file.text("package").is_empty() {
        out += &format!("package {};\n", file.text("package"));
    }
    let mut modifiers = BTreeMap::new();
    for (list, modifier) in [("weak_dependency", "weak"), ("public_dependency", "public")] {
        modifiers.extend(file.values(list).iter().map(|it| (it.as_i32(), modifier)));
    }
    for (index, path) in (0..).zip(file.strings("dependency")) {
        out += &format!(
            "import {} {path};\n",
            modifiers.get(&Some(index)).unwrap_or(&"")
        );
    }
    out += &Scope::new(file, "message_type", is_proto3).body();
    out.extend(file.children("service").map(service));
    out
}

/// A part of the descriptor.
#[derive(Clone, Copy)]
struct Node<'a>(&'a DynamicMessage);

impl<'a> Node<'a> {
    fn get(self, name: &str) -> Option<&'a Value> {
        self.0
            .fields()
            .find(|(field, _)| field.name() == name)
            .map(|(_, value)| value)
    }

    fn text(self, name: &str) -> &'a str {
        self.get(name).and_then(Value::as_str).unwrap_or_default()
    }

    fn number(self, name: &str) -> i32 {
        self.get(name)
            .and_then(|it| it.as_i32().or(it.as_enum_number()))
            .unwrap_or_default()
    }

    fn flag(self, name: &str) -> bool {
        self.get(name) == Some(&Value::Bool(true))
    }

    fn values(self, name: &str) -> &'a [Value] {
        self.get(name).map_or(&[], items)
    }

    fn strings(self, name: &str) -> impl Iterator<Item = String> + use<'a> {
        self.values(name)
            .iter()
            .filter_map(Value::as_str)
            .map(|it| quote(it.as_bytes()))
    }

    fn children(self, name: &str) -> impl Iterator<Item = Self> + use<'a> {
        self.values(name)
            .iter()
            .filter_map(Value::as_message)
            .map(Node)
    }

    /// Returns the unqualified name of a field's type, if the field is a group.
    fn group_name(self) -> Option<&'a str> {
        self.text("type_name")
            .rsplit('.')
            .next()
            .filter(|_| self.number("type") == Type::Group as i32)
    }

    fn options(self) -> Vec<String> {
        let mut out = Vec::new();
        for options in self.children("options") {
            for (name, kind, value) in members(options.0, ['(', ')']) {
                out.extend(
                    items(value)
                        .iter()
                        .map(|it| format!("{name} = {}", literal(it, &kind))),
                );
            }
        }
        out
    }

    /// Returns the options, reserved items and extension ranges. `end_offset` is 1 if the ends of the
    /// ranges are exclusive.
    fn header(self, end_offset: i32) -> String {
        let mut out = String::new();
        out.extend(self.options().iter().map(|it| format!("option {it};\n")));
        for (list, keyword) in [
            ("reserved_range", "reserved"),
            ("extension_range", "extensions"),
        ] {
            for range in self.children(list) {
                out += &match (
                    range.number("start"),
                    range.number("end").saturating_sub(end_offset),
                ) {
                    (first, last) if first == last => format!("{keyword} {first};\n"),
                    (first, last) => format!("{keyword} {first} to {last};\n"),
                };
            }
        }
        out.extend(
            self.strings("reserved_name")
                .map(|it| format!("reserved {it};\n")),
        );
        out
    }
}

/// A file or a message.
struct Scope<'a> {
    node: Node<'a>,
    messages: Vec<Node<'a>>,
    /// The messages that no group has printed, by name.
    unprinted: BTreeMap<&'a str, Node<'a>>,
    is_proto3: bool,
}

impl<'a> Scope<'a> {
    fn new(node: Node<'a>, messages_field: &str, is_proto3: bool) -> Self {
        let messages: Vec<_> = node.children(messages_field).collect();
        let unprinted = messages.iter().map(|it| (it.text("name"), *it)).collect();
        Self {
            node,
            messages,
            unprinted,
            is_proto3,
        }
    }

    fn nested(&self, message: Node<'a>) -> String {
        format!(
            " {{\n{}}}\n",
            Self::new(message, "nested_type", self.is_proto3).body()
        )
    }

    fn body(mut self) -> String {
        let mut out = self.node.header(1);
        let mut oneofs: Vec<_> = self
            .node
            .children("oneof_decl")
            .map(|it| (it, String::new()))
            .collect();
        for field in self.node.children("field") {
            let index = field
                .get("oneof_index")
                .filter(|_| !field.flag("proto3_optional"));
            match index.and_then(|it| oneofs.get_mut(usize::try_from(it.as_i32()?).ok()?)) {
                Some((_, members)) => *members += &self.field(field, true),
                None => out += &self.field(field, false),
            }
        }
        for (oneof, members) in oneofs.iter().filter(|(_, members)| !members.is_empty()) {
            out += &format!(
                "oneof {} {{\n{}{members}}}\n",
                oneof.text("name"),
                oneof.header(0)
            );
        }
        let extensions: Vec<_> = self.node.children("extension").collect();
        for block in
            extensions.chunk_by(|left, right| left.text("extendee") == right.text("extendee"))
        {
            let fields: String = block.iter().map(|it| self.field(*it, false)).collect();
            out += &format!("extend {} {{\n{fields}}}\n", block[0].text("extendee"));
        }
        let mut placeholders = String::new();
        for message in &self.messages {
            let name = message.text("name");
            if self.unprinted.contains_key(name) {
                out += &std::mem::take(&mut placeholders);
                out += &format!("message {name}{}", self.nested(*message));
            } else {
                placeholders += &format!("message {name}{GROUP_PLACEHOLDER} {{}}\n");
            }
        }
        out.extend(self.node.children("enum_type").map(enumeration));
        out
    }

    fn field(&mut self, field: Node<'a>, is_in_oneof: bool) -> String {
        let label = match Label::try_from(field.number("label")) {
            Ok(Label::Repeated) => "repeated",
            Ok(Label::Required) => "required",
            _ if is_in_oneof || self.is_proto3 && !field.flag("proto3_optional") => "",
            _ => "optional",
        };
        let (name, kind) = (
            field.text("name"),
            Type::try_from(field.number("type")).unwrap_or(Type::Message),
        );
        let mut options = field.options();
        if let Some(Value::String(default)) = field.get("default_value") {
            options.push(match kind {
                Type::String => format!("default = {}", quote(default.as_bytes())),
                Type::Bytes => format!("default = \"{default}\""),
                _ => format!("default = {default}"),
            });
        }
        if let Some(Value::String(json_name)) = field.get("json_name")
            && *json_name != default_json_name(name)
        {
            options.push(format!("json_name = {}", quote(json_name.as_bytes())));
        }
        let rest = format!("= {} [{}]", field.number("number"), options.join(", "));
        if let Some(group) = field.group_name() {
            // A group whose type is declared elsewhere or used twice gets no body, and does not parse.
            let body = self.unprinted.remove(group).map(|it| self.nested(it));
            return format!("{label} group {group} {rest}{}", body.unwrap_or_default());
        }
        let type_name = match field.text("type_name") {
            "" => &kind.as_str_name()["TYPE_".len()..].to_ascii_lowercase(),
            name => name,
        };
        format!("{label} {type_name} {name} {rest};\n")
    }
}

fn enumeration(node: Node<'_>) -> String {
    let value = |it: Node<'_>| {
        format!(
            "{} = {} [{}];\n",
            it.text("name"),
            it.number("number"),
            it.options().join(", ")
        )
    };
    let values: String = node.children("value").map(value).collect();
    format!(
        "enum {} {{\n{}{values}}}\n",
        node.text("name"),
        node.header(0)
    )
}

fn service(node: Node<'_>) -> String {
    let mut out = format!("service {} {{\n{}", node.text("name"), node.header(0));
    for method in node.children("method") {
        let side = |flag, name| {
            format!(
                "({} {})",
                if method.flag(flag) { "stream" } else { "" },
                method.text(name)
            )
        };
        let (request, response) = (
            side("client_streaming", "input_type"),
            side("server_streaming", "output_type"),
        );
        out += &format!(
            "rpc {} {request} returns {response} {{{}}}\n",
            method.text("name"),
            method.header(0)
        );
    }
    out + "}\n"
}

fn items(value: &Value) -> &[Value] {
    value.as_list().unwrap_or(std::slice::from_ref(value))
}

/// Returns the fields that are set, and then the extensions with their names in brackets.
fn members(message: &DynamicMessage, [open, close]: [char; 2]) -> Vec<(String, Kind, &Value)> {
    let fields = message.fields().map(|(field, value)| {
        let kind = field.kind();
        let group = kind.as_message().filter(|_| field.is_group());
        (
            group.map_or(field.name(), |it| it.name()).to_owned(),
            kind,
            value,
        )
    });
    let extensions = message
        .extensions()
        .map(|(it, value)| (format!("{open}{}{close}", it.full_name()), it.kind(), value));
    fields.chain(extensions).collect()
}

fn literal(value: &Value, kind: &Kind) -> String {
    let list = |items: Vec<String>| format!("[{}]", items.join(", "));
    match value {
        Value::Bool(value) => value.to_string(),
        Value::I64(value) => value.to_string(),
        Value::U32(value) => value.to_string(),
        Value::U64(value) => value.to_string(),
        Value::F32(value) => format!("{value:?}").to_ascii_lowercase(),
        Value::F64(value) => format!("{value:?}").to_ascii_lowercase(),
        Value::String(value) => quote(value.as_bytes()),
        Value::Bytes(value) => quote(value),
        Value::I32(number) | Value::EnumNumber(number) => {
            let named = kind.as_enum().and_then(|it| it.get_value(*number));
            named.map_or_else(|| number.to_string(), |it| it.name().to_owned())
        }
        Value::List(items) => list(items.iter().map(|it| literal(it, kind)).collect()),
        Value::Map(map) => {
            let kind = &kind
                .as_message()
                .map_or(Kind::String, |it| it.map_entry_value_field().kind());
            let entries = map
                .iter()
                .collect::<BTreeMap<_, _>>()
                .into_iter()
                .map(|(key, value)| {
                    let key = literal(&key.clone().into(), &Kind::String);
                    format!("{{key: {key}, value: {}}}", literal(value, kind))
                });
            list(entries.collect())
        }
        Value::Message(message) => {
            let members = members(message, ['[', ']']).into_iter();
            let members =
                members.map(|(name, kind, value)| format!("{name}: {}", literal(value, &kind)));
            format!("{{{}}}", members.collect::<Vec<_>>().join(", "))
        }
    }
}
