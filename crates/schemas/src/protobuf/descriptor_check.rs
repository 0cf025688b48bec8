//! Checks a file before `prost-reflect` links it. That crate trusts its input to come from a
//! compiler, and panics or takes quadratic time on some files that `protoc` would reject.

use std::collections::BTreeSet;

use prost_reflect::DescriptorPool;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
};

use super::scan::is_package_character;
use crate::limits::PROTOBUF_DEPTH_MAX;

/// Messages, fields, enum values and other named definitions in one file.
const DEFINITIONS_MAX: usize = 20_000;
/// Every definition stores its full name, so long prefixes multiply.
pub(super) const FULL_NAME_BYTES_MAX: usize = 512;
/// Reserved and extension ranges in one message or enum.
const RANGES_MAX: usize = 1_000;
/// Extensions in a schema and its imports. They are looked up by a linear search.
const EXTENSIONS_MAX: usize = 1_000;

/// The unqualified name of the extended message and the number of every extension so far.
pub(super) type ExtensionNumbers = BTreeSet<(String, i32)>;

/// Checks `file`, and adds its extensions to `extensions`.
pub(super) fn check(
    file: &FileDescriptorProto,
    extensions: &mut ExtensionNumbers,
) -> Result<(), String> {
    if !matches!(file.syntax.as_deref(), None | Some("proto2" | "proto3")) {
        return Err("only the syntaxes proto2 and proto3 are supported".to_owned());
    }
    let mut checker = Checker {
        definitions: 0,
        extensions,
    };
    let package = file.package();
    check_package(package)?;
    for message in &file.message_type {
        checker.message(package, message, 1)?;
    }
    for service in &file.service {
        let scope = checker.define(package, service.name())?;
        for method in &service.method {
            checker.define(&scope, method.name())?;
        }
    }
    checker.enums(package, &file.enum_type)?;
    checker.extensions(package, &file.extension)
}

fn check_package(package: &str) -> Result<(), String> {
    if package.len() >= FULL_NAME_BYTES_MAX {
        return Err(format!(
            "a full name is longer than {FULL_NAME_BYTES_MAX} bytes"
        ));
    }
    let is_valid = |part: &str| !part.is_empty() && part.chars().all(is_package_character);
    match package.is_empty() || package.split('.').all(is_valid) {
        true => Ok(()),
        false => Err(format!("{package:?} is not the name of a package")),
    }
}

/// Checks a linked pool for singular fields of an entry type, which could nest an entry in itself.
pub(super) fn check_map_entry_uses(pool: &DescriptorPool) -> Result<(), String> {
    for message in pool.all_messages() {
        for field in message.fields().filter(|field| !field.is_map()) {
            if field
                .kind()
                .as_message()
                .is_some_and(|kind| kind.is_map_entry())
            {
                return Err(format!(
                    "{} cannot have a map entry as its type",
                    field.full_name()
                ));
            }
        }
    }
    Ok(())
}

struct Checker<'a> {
    definitions: usize,
    extensions: &'a mut ExtensionNumbers,
}

impl Checker<'_> {
    /// Counts a definition and returns its full name.
    fn define(&mut self, scope: &str, name: &str) -> Result<String, String> {
        self.definitions += 1;
        if self.definitions > DEFINITIONS_MAX {
            return Err(format!(
                "the file has more than {DEFINITIONS_MAX} definitions; split it"
            ));
        }
        if scope.len() + name.len() >= FULL_NAME_BYTES_MAX {
            return Err(format!(
                "a full name is longer than {FULL_NAME_BYTES_MAX} bytes"
            ));
        }
        if !name.starts_with(|first: char| !first.is_ascii_digit())
            || !name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
        {
            return Err(format!("{name:?} is not an identifier"));
        }
        Ok(if scope.is_empty() {
            name.to_owned()
        } else {
            format!("{scope}.{name}")
        })
    }

    fn message(
        &mut self,
        scope: &str,
        message: &DescriptorProto,
        depth: usize,
    ) -> Result<(), String> {
        if depth > PROTOBUF_DEPTH_MAX + usize::from(is_map_entry(message)) {
            return Err(format!(
                "the schema is nested deeper than {PROTOBUF_DEPTH_MAX} levels"
            ));
        }
        let name = self.define(scope, message.name())?;
        if is_map_entry(message)
            && !(message.nested_type.is_empty() && message.enum_type.is_empty())
        {
            return Err(format!("the map entry {name} cannot have nested types"));
        }
        if scope == "google.protobuf" && name.ends_with("Options") {
            return Err(format!(
                "{name} is built in; import google/protobuf/descriptor.proto"
            ));
        }
        if is_map_entry(message) && !has_key_and_value(message) {
            return Err(format!(
                "{name} is not a valid map entry; declare a map<K, V> field"
            ));
        }
        let reserved = message
            .reserved_range
            .iter()
            .map(|range| (range.start(), range.end()));
        let extensible = message
            .extension_range
            .iter()
            .map(|range| (range.start(), range.end()));
        let ranges = reserved
            .chain(extensible)
            .map(|(start, end)| (start, end.saturating_sub(1)));
        check_ranges(&name, ranges.collect())?;
        for field in &message.field {
            self.field(&name, field)?;
        }
        for oneof in &message.oneof_decl {
            self.define(&name, oneof.name())?;
        }
        for nested in &message.nested_type {
            self.message(&name, nested, depth + 1)?;
        }
        self.enums(&name, &message.enum_type)?;
        self.extensions(&name, &message.extension)
    }

    fn field(&mut self, scope: &str, field: &FieldDescriptorProto) -> Result<(), String> {
        let name = self.define(scope, field.name())?;
        let default = field.default_value.as_deref();
        if default.is_some() && field.label() == Label::Repeated {
            return Err(format!("the repeated field {name} cannot have a default"));
        }
        if field.r#type() == Type::Bytes && !default.is_none_or(is_escaped_bytes) {
            return Err(format!(
                "the default of {name} is not a valid escaped string"
            ));
        }
        Ok(())
    }

    fn enums(&mut self, scope: &str, enums: &[EnumDescriptorProto]) -> Result<(), String> {
        for declared in enums {
            let name = self.define(scope, declared.name())?;
            let ranges = declared
                .reserved_range
                .iter()
                .map(|range| (range.start(), range.end()));
            check_ranges(&name, ranges.collect())?;
            for value in &declared.value {
                self.define(scope, value.name())?;
            }
        }
        Ok(())
    }

    fn extensions(&mut self, scope: &str, fields: &[FieldDescriptorProto]) -> Result<(), String> {
        for field in fields {
            self.field(scope, field)?;
            let extendee = field.extendee().rsplit('.').next().unwrap_or_default();
            let number = field.number();
            if !self.extensions.insert((extendee.to_owned(), number)) {
                return Err(format!(
                    "two extensions of {extendee} have the number {number}"
                ));
            }
            if self.extensions.len() > EXTENSIONS_MAX {
                return Err(format!("there are more than {EXTENSIONS_MAX} extensions"));
            }
        }
        Ok(())
    }
}

/// `ranges` are inclusive.
fn check_ranges(owner: &str, mut ranges: Vec<(i32, i32)>) -> Result<(), String> {
    if ranges.len() > RANGES_MAX {
        return Err(format!(
            "{owner} has more than {RANGES_MAX} ranges of numbers; merge them"
        ));
    }
    ranges.sort_unstable();
    if ranges.iter().any(|(first, last)| first > last)
        || ranges.windows(2).any(|pair| pair[0].1 >= pair[1].0)
    {
        return Err(format!(
            "{owner} has empty or overlapping ranges of numbers"
        ));
    }
    Ok(())
}

/// Returns whether a message is the entry type of a map.
fn is_map_entry(message: &DescriptorProto) -> bool {
    message
        .options
        .as_ref()
        .is_some_and(|options| options.map_entry())
}

fn has_key_and_value(entry: &DescriptorProto) -> bool {
    let [key, value] = entry.field.as_slice() else {
        return false;
    };
    (key.number(), value.number()) == (1, 2)
        && (key.label(), value.label()) == (Label::Optional, Label::Optional)
        && key.type_name().is_empty()
        && !matches!(key.r#type(), Type::Double | Type::Float | Type::Bytes)
        && value.r#type() != Type::Group
}

/// Whether `text` is ASCII and has no octal escape above `\377`.
fn is_escaped_bytes(text: &str) -> bool {
    let overflows =
        |window: &[u8]| matches!(window, [b'\\', b'4'..=b'7', b'0'..=b'7', b'0'..=b'7']);
    text.is_ascii()
        && !text
            .replace("\\\\", "_")
            .as_bytes()
            .windows(4)
            .any(overflows)
}
