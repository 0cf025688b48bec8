//! Converts a syntax tree into a descriptor whose names and options are not yet resolved.

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::ReflectMessage;
use prost_reflect::prost_types::descriptor_proto::{ExtensionRange, ReservedRange};
use prost_reflect::prost_types::enum_descriptor_proto::EnumReservedRange;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::uninterpreted_option::NamePart;
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, EnumOptions, EnumValueDescriptorProto, EnumValueOptions,
    FieldDescriptorProto, FieldOptions, FileDescriptorProto, FileOptions, MessageOptions,
    MethodDescriptorProto, MethodOptions, OneofDescriptorProto, OneofOptions,
    ServiceDescriptorProto, ServiceOptions, UninterpretedOption,
};

use super::compile::{Detail, Extensions};
use super::indexes::IndexOrder;
use super::print::print_value;
use super::syntax::{
    Enum, Field, FieldKind, File, Message, Range, Ranges, Service, Setting, Types, Value,
    default_json_name, extension_name, find, integer, join,
};

/// Follows the name of a field that was renamed for linking, and precedes the field's number.
const RENAMED: &str = "__renamed";

/// The options that affect the encoding or the validity of a file. They are set directly.
const STRUCTURAL_OPTIONS: [&str; 3] = ["packed", "map_entry", "allow_alias"];

/// Builds the options message `$type`, or `None` if it would be empty.
macro_rules! options {
    ($self:ident, $type:ident, $scope:expr, $options:expr $(, $flag:ident)?) => {{
        let mut options = $type::default();
        options.uninterpreted_option.extend($self.uninterpreted::<$type>($scope, $options));
        $(options.$flag = find($options, stringify!($flag)).map(Value::is_true);)?
        Some(options).filter(|options| *options != $type::default())
    }};
}

pub(super) struct Lowering<'a> {
    pub(super) extensions: &'a Extensions,
    pub(super) detail: Detail,
    pub(super) order: IndexOrder,
    pub(super) is_proto3: bool,
    /// Whether an option such as `(confluent.field_meta)` has been converted.
    pub(super) uses_confluent_options: bool,
}

/// The types that `map` and `group` fields declare, each with its position in the source.
type ImplicitTypes = Vec<(usize, DescriptorProto)>;

impl Lowering<'_> {
    /// Converts everything but the imports.
    pub(super) fn file(&mut self, name: &str, file: &File) -> FileDescriptorProto {
        let scope = &file.package;
        let types = self.types(scope, &file.types, Vec::new());
        FileDescriptorProto {
            name: Some(name.to_owned()),
            package: Some(scope.clone()).filter(|it| !it.is_empty()),
            syntax: self.is_proto3.then(|| "proto3".to_owned()),
            options: options!(self, FileOptions, scope, &file.options),
            message_type: types.nested_type,
            enum_type: types.enum_type,
            extension: types.extension,
            service: file
                .services
                .iter()
                .map(|it| self.service(scope, it))
                .collect(),
            ..FileDescriptorProto::default()
        }
    }

    fn types(
        &mut self,
        scope: &str,
        types: &Types,
        mut implicit: ImplicitTypes,
    ) -> DescriptorProto {
        let mut proto = DescriptorProto::default();
        for block in &types.extends {
            let extendee = block.name.trim_start_matches('.');
            if self.detail == Detail::Payloads && extendee.starts_with("google.protobuf.") {
                continue;
            }
            for field in &block.fields {
                let mut field = self.field(scope, field, &mut implicit);
                field.extendee = Some(block.name.clone());
                proto.extension.push(field);
            }
        }
        let declared = types
            .messages
            .iter()
            .map(|it| (it.position, self.message(scope, it)));
        let mut messages: Vec<_> = declared.chain(implicit).collect();
        if self.order == IndexOrder::Interleaved {
            messages.sort_by_key(|(position, _)| *position);
        }
        proto.nested_type = messages.into_iter().map(|(_, it)| it).collect();
        proto.enum_type = types
            .enums
            .iter()
            .map(|it| self.enumeration(scope, it))
            .collect();
        proto
    }

    fn message(&mut self, scope: &str, message: &Message) -> DescriptorProto {
        let scope = &join(scope, &message.name);
        let (mut implicit, mut oneof_decl) = (Vec::new(), Vec::new());
        let mut members: Vec<_> = message.fields.iter().map(|it| (it, None)).collect();
        for (index, oneof) in (0..).zip(message.oneofs.iter().filter(|it| !it.fields.is_empty())) {
            members.extend(oneof.fields.iter().map(|it| (it, Some(index))));
            let options = options!(self, OneofOptions, scope, &oneof.options);
            oneof_decl.push(OneofDescriptorProto {
                name: Some(oneof.name.clone()),
                options,
            });
        }
        members.sort_by_key(|(field, _)| field.position);
        let oneof_names = message.oneofs.iter().map(|it| it.name.clone());
        let mut names: BTreeSet<_> = message
            .all_fields()
            .map(|it| it.name.clone())
            .chain(oneof_names)
            .collect();
        let mut fields = Vec::new();
        for (member, oneof_index) in members {
            let mut field = self.field(scope, member, &mut implicit);
            field.oneof_index = oneof_index;
            if field.proto3_optional() {
                let mut name = format!("_{}", member.name);
                if !names.insert(name.clone()) {
                    name = format!("X{}{name}", member.number);
                }
                field.oneof_index = oneof_decl.len().try_into().ok();
                oneof_decl.push(OneofDescriptorProto {
                    name: Some(name),
                    options: None,
                });
            }
            fields.push(field);
        }
        separate_similar_names(&mut fields);
        DescriptorProto {
            name: Some(message.name.clone()),
            field: fields,
            oneof_decl,
            options: options!(self, MessageOptions, scope, &message.options, map_entry),
            reserved_range: numbers(&message.reserved, 1, |start, end| ReservedRange {
                start,
                end,
            }),
            reserved_name: reserved_names(&message.reserved),
            extension_range: numbers(&message.extensions, 1, |start, end| ExtensionRange {
                start,
                end,
                options: None,
            }),
            ..self.types(scope, &message.types, implicit)
        }
    }

    fn field(
        &mut self,
        scope: &str,
        field: &Field,
        implicit: &mut ImplicitTypes,
    ) -> FieldDescriptorProto {
        let mut proto = match &field.kind {
            FieldKind::Named(name) => plain_field(&field.name, field.number, name),
            FieldKind::Map(key, value) => {
                let name = default_json_name(&format!("_{}_entry", field.name));
                let mut proto = plain_field(&field.name, field.number, &name);
                proto.set_label(Label::Repeated);
                let entry = DescriptorProto {
                    name: Some(name),
                    field: vec![plain_field("key", 1, key), plain_field("value", 2, value)],
                    options: Some(MessageOptions {
                        map_entry: Some(true),
                        ..MessageOptions::default()
                    }),
                    ..DescriptorProto::default()
                };
                implicit.push((field.position, entry));
                proto
            }
            FieldKind::Group(body) => {
                implicit.push((field.position, self.message(scope, body)));
                let mut proto = plain_field(&field.name.to_ascii_lowercase(), field.number, "");
                proto.type_name = Some(field.name.clone());
                proto.set_type(Type::Group);
                proto
            }
        };
        match field.label {
            "repeated" => proto.set_label(Label::Repeated),
            "required" => proto.set_label(Label::Required),
            "optional" if self.is_proto3 => proto.proto3_optional = Some(true),
            _ => {}
        }
        let default = find(&field.options, "default").filter(|_| !self.is_proto3);
        proto.default_value = default.map(|it| value_text(it, proto.r#type()));
        proto.json_name = find(&field.options, "json_name").map(|it| value_text(it, Type::String));
        proto.options = options!(self, FieldOptions, scope, &field.options, packed);
        proto
    }

    fn enumeration(&mut self, scope: &str, declared: &Enum) -> EnumDescriptorProto {
        let values = declared.values.iter().map(|it| EnumValueDescriptorProto {
            name: Some(it.name.clone()),
            number: Some(it.number),
            options: options!(self, EnumValueOptions, scope, &it.options),
        });
        let mut value: Vec<_> = values.collect();
        // Confluent's normalisation moves negative numbers before the zero that proto3 requires first.
        if self.is_proto3
            && let Some(zero) = value.iter().position(|it| it.number() == 0)
        {
            value[..=zero].rotate_right(1);
        }
        EnumDescriptorProto {
            name: Some(declared.name.clone()),
            value,
            options: options!(self, EnumOptions, scope, &declared.options, allow_alias),
            reserved_range: numbers(&declared.reserved, 0, |start, end| EnumReservedRange {
                start,
                end,
            }),
            reserved_name: reserved_names(&declared.reserved),
        }
    }

    fn service(&mut self, scope: &str, service: &Service) -> ServiceDescriptorProto {
        let methods = service.methods.iter().map(|it| MethodDescriptorProto {
            name: Some(it.name.clone()),
            input_type: Some(it.request.name.clone()),
            output_type: Some(it.response.name.clone()),
            client_streaming: it.request.is_stream.then_some(true),
            server_streaming: it.response.is_stream.then_some(true),
            options: options!(self, MethodOptions, scope, &it.options),
        });
        ServiceDescriptorProto {
            name: Some(service.name.clone()),
            method: methods.collect(),
            options: options!(self, ServiceOptions, scope, &service.options),
        }
    }

    /// Converts the options that the level of detail includes, and whose declarations are known.
    fn uninterpreted<T: ReflectMessage + Default>(
        &mut self,
        scope: &str,
        options: &[Setting],
    ) -> Vec<UninterpretedOption> {
        let mut converted = Vec::new();
        for option in options {
            let required = if option.is_confluent() {
                Detail::ConfluentOptions
            } else {
                Detail::AllOptions
            };
            if self.detail < required {
                continue;
            }
            let mut path = option.path.clone();
            if let Some(name) = self.extensions.resolve_option(scope, option) {
                self.uses_confluent_options |= option.is_confluent();
                path[0] = format!("(.{name})");
            } else if STRUCTURAL_OPTIONS.contains(&path[0].as_str())
                || path[0] == "uninterpreted_option"
                || T::default()
                    .descriptor()
                    .get_field_by_name(&path[0])
                    .is_none()
            {
                continue;
            }
            converted.extend(
                option
                    .value
                    .items()
                    .iter()
                    .map(|it| uninterpreted_option(&path, it)),
            );
        }
        converted
    }
}

fn uninterpreted_option(path: &[String], value: &Value) -> UninterpretedOption {
    let parts = path.iter().map(|part| NamePart {
        name_part: extension_name(part).unwrap_or(part).to_owned(),
        is_extension: part.starts_with('('),
    });
    let mut option = UninterpretedOption {
        name: parts.collect(),
        ..UninterpretedOption::default()
    };
    match value {
        Value::Bytes(bytes) => option.string_value = Some(bytes.clone()),
        Value::Word(word) => match integer(word) {
            Some(number @ 0..) => option.positive_int_value = number.try_into().ok(),
            Some(number) => option.negative_int_value = number.try_into().ok(),
            None if word.starts_with(|first: char| first.is_alphabetic() || first == '_') => {
                option.identifier_value = Some(word.clone());
            }
            None => option.double_value = word.parse().ok(),
        },
        Value::Message(_) | Value::List(_) => {
            let text = print_value(value);
            option.aggregate_value = text.get(1..text.len() - 1).map(str::to_owned);
        }
    }
    option
}

pub(super) fn scalar_type(name: &str) -> Option<Type> {
    let kind = Type::from_str_name(&format!("TYPE_{}", name.to_ascii_uppercase()))?;
    let is_scalar = !matches!(kind, Type::Group | Type::Message | Type::Enum);
    (is_scalar && !name.contains(char::is_uppercase)).then_some(kind)
}

fn plain_field(name: &str, number: i32, type_name: &str) -> FieldDescriptorProto {
    let scalar = scalar_type(type_name);
    FieldDescriptorProto {
        name: Some(name.to_owned()),
        number: Some(number),
        label: Some(Label::Optional.into()),
        r#type: scalar.map(i32::from),
        type_name: scalar.is_none().then(|| type_name.to_owned()),
        ..FieldDescriptorProto::default()
    }
}

/// Returns a value as descriptors spell the default of a field of type `kind`.
fn value_text(value: &Value, kind: Type) -> String {
    match value {
        Value::Bytes(bytes) if kind == Type::Bytes => {
            let escape = |byte: &u8| match byte.is_ascii_alphanumeric() {
                true => char::from(*byte).to_string(),
                false => format!("\\{byte:03o}"),
            };
            bytes.iter().map(escape).collect()
        }
        Value::Bytes(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        other => {
            let text = print_value(other);
            integer(&text).map_or(text, |it| it.to_string())
        }
    }
}

/// Converts the ranges of numbers. `end_offset` is 1 if their ends are exclusive.
fn numbers<T>(
    statements: &[Ranges],
    end_offset: i32,
    convert: fn(Option<i32>, Option<i32>) -> T,
) -> Vec<T> {
    let ranges = statements
        .iter()
        .flat_map(|it| &it.items)
        .filter_map(|range| match *range {
            Range::Numbers(first, last) => Some((first, last.unwrap_or(first))),
            Range::Name(_) => None,
        });
    ranges
        .map(|(first, last)| convert(Some(first), Some(last.saturating_add(end_offset))))
        .collect()
}

fn reserved_names(statements: &[Ranges]) -> Vec<String> {
    let names = statements
        .iter()
        .flat_map(|it| &it.items)
        .filter_map(|range| match range {
            Range::Name(name) => Some(name.clone()),
            Range::Numbers(..) => None,
        });
    names.collect()
}

/// `prost-reflect` rejects fields such as `id` and `_id` in one message, although Java and `protoc`
/// accept them. All but one are therefore renamed, and keep their JSON names. Fields that would share
/// a JSON name get their declared names as JSON names.
fn separate_similar_names(fields: &mut [FieldDescriptorProto]) {
    let json_name = |it: &FieldDescriptorProto| {
        it.json_name
            .clone()
            .unwrap_or_else(|| default_json_name(it.name()))
    };
    let mut similar: BTreeMap<String, Vec<&mut FieldDescriptorProto>> = BTreeMap::new();
    for field in fields {
        let key = field.name().replace('_', "").to_ascii_lowercase();
        similar.entry(key).or_default().push(field);
    }
    for mut fields in similar.into_values().filter(|it| it.len() > 1) {
        // Linking rejects equal names.
        if fields
            .iter()
            .map(|it| it.name())
            .collect::<BTreeSet<_>>()
            .len()
            < fields.len()
        {
            continue;
        }
        let is_shared = fields
            .iter()
            .map(|it| json_name(it))
            .collect::<BTreeSet<_>>()
            .len()
            < fields.len();
        for field in &mut fields {
            field.json_name = Some(if is_shared {
                field.name().to_owned()
            } else {
                json_name(field)
            });
        }
        // JSON input may use either name, so a field whose names differ needs both.
        fields.sort_by_key(|it| it.name() == it.json_name());
        for field in &mut fields[1..] {
            field.name = Some(format!("{}{RENAMED}{}", field.name(), field.number()));
        }
    }
}

/// Restores the declared names of the renamed fields in a name or a path.
pub(super) fn declared_names(path: &str) -> String {
    let parts = path.split(RENAMED).enumerate();
    parts
        .map(|(index, it)| it.trim_start_matches(|next: char| index > 0 && next.is_ascii_digit()))
        .collect()
}
