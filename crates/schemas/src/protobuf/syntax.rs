//! The syntax tree of a `.proto` file. It has no comments, and its names are as they were written.

/// The highest field number, for which `max` stands in a message.
pub(super) const FIELD_NUMBER_MAX: i32 = (1 << 29) - 1;

#[derive(Debug, Default)]
pub(super) struct File {
    /// `proto2` or `proto3`, if the file declares it.
    pub(super) syntax: Option<&'static str>,
    /// Empty if the file has no package.
    pub(super) package: String,
    pub(super) imports: Vec<Import>,
    pub(super) options: Vec<Setting>,
    pub(super) types: Types,
    pub(super) services: Vec<Service>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Import {
    /// `public`, `weak` or empty.
    pub(super) modifier: &'static str,
    pub(super) path: String,
}

/// The declarations that both files and messages can contain.
#[derive(Debug, Default)]
pub(super) struct Types {
    pub(super) messages: Vec<Message>,
    pub(super) enums: Vec<Enum>,
    pub(super) extends: Vec<FieldBlock>,
}

#[derive(Debug, Default)]
pub(super) struct Message {
    pub(super) name: String,
    /// The byte offset in the source.
    pub(super) position: usize,
    pub(super) reserved: Vec<Ranges>,
    pub(super) options: Vec<Setting>,
    pub(super) fields: Vec<Field>,
    pub(super) oneofs: Vec<FieldBlock>,
    pub(super) extensions: Vec<Ranges>,
    pub(super) types: Types,
}

/// A `oneof`, or an `extend` with the name of the extended message.
#[derive(Debug, Default)]
pub(super) struct FieldBlock {
    pub(super) name: String,
    pub(super) options: Vec<Setting>,
    pub(super) fields: Vec<Field>,
}

#[derive(Debug)]
pub(super) struct Field {
    /// `optional`, `required`, `repeated` or empty.
    pub(super) label: &'static str,
    pub(super) kind: FieldKind,
    pub(super) name: String,
    pub(super) number: i32,
    /// The options, including `default` and `json_name`.
    pub(super) options: Vec<Setting>,
    /// The byte offset in the source.
    pub(super) position: usize,
}

#[derive(Debug)]
pub(super) enum FieldKind {
    /// A scalar type, a message or an enum.
    Named(String),
    /// The types of the key and of the value.
    Map(String, String),
    Group(Box<Message>),
}

/// A `reserved` or `extensions` statement.
#[derive(Debug)]
pub(super) struct Ranges {
    pub(super) items: Vec<Range>,
    pub(super) options: Vec<Setting>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Range {
    /// The first number, and the last one if the source has `to`.
    Numbers(i32, Option<i32>),
    Name(String),
}

#[derive(Debug, Default)]
pub(super) struct Enum {
    pub(super) name: String,
    pub(super) reserved: Vec<Ranges>,
    pub(super) options: Vec<Setting>,
    pub(super) values: Vec<EnumValue>,
}

#[derive(Debug)]
pub(super) struct EnumValue {
    pub(super) name: String,
    pub(super) number: i32,
    pub(super) options: Vec<Setting>,
}

#[derive(Debug, Default)]
pub(super) struct Service {
    pub(super) name: String,
    pub(super) options: Vec<Setting>,
    pub(super) methods: Vec<Method>,
}

#[derive(Debug)]
pub(super) struct Method {
    pub(super) name: String,
    pub(super) request: MethodType,
    pub(super) response: MethodType,
    pub(super) options: Vec<Setting>,
}

#[derive(Debug)]
pub(super) struct MethodType {
    pub(super) is_stream: bool,
    pub(super) name: String,
}

/// An option with its value.
#[derive(Debug, Clone)]
pub(super) struct Setting {
    /// The parts of the name, of which there is at least one. An extension is in parentheses.
    pub(super) path: Vec<String>,
    pub(super) value: Value,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Value {
    /// A number, a boolean or an enum value, as it was written.
    Word(String),
    Bytes(Vec<u8>),
    /// The items are not lists.
    List(Vec<Value>),
    /// The keys are distinct. An extension's key is in brackets.
    Message(Vec<(String, Value)>),
}

impl File {
    pub(super) fn is_proto3(&self) -> bool {
        self.syntax == Some("proto3")
    }
}

impl Types {
    /// Calls `visit` with these declarations and with those of every nested message, each with the
    /// full name of its scope.
    pub(super) fn walk(&self, scope: &str, visit: &mut impl FnMut(&str, &Self)) {
        visit(scope, self);
        for message in &self.messages {
            message.types.walk(&join(scope, &message.name), visit);
        }
    }
}

impl Message {
    /// Returns whether the message spells out a map's entry type, as generated classes do.
    pub(super) fn is_map_entry(&self) -> bool {
        find(&self.options, "map_entry").is_some_and(Value::is_true)
    }

    /// Iterates over the fields, including those in oneofs.
    pub(super) fn all_fields(&self) -> impl Iterator<Item = &Field> {
        let members = self.oneofs.iter().flat_map(|oneof| &oneof.fields);
        self.fields.iter().chain(members)
    }
}

impl Setting {
    /// Returns the name of a custom option without its parentheses.
    pub(super) fn extension(&self) -> Option<&str> {
        extension_name(&self.path[0])
    }

    /// Returns whether this is an option such as `(confluent.field_meta)`.
    pub(super) fn is_confluent(&self) -> bool {
        let name = self.extension().unwrap_or_default().trim_start_matches('.');
        name.starts_with("confluent.") && name.ends_with("_meta")
    }
}

impl Value {
    pub(super) fn is_true(&self) -> bool {
        matches!(self, Self::Word(word) if word == "true")
    }

    /// Returns the items of a list, or else the value itself.
    pub(super) fn items(&self) -> &[Self] {
        match self {
            Self::List(items) => items,
            single => std::slice::from_ref(single),
        }
    }

    /// Creates a message. The values of a repeated key become one list.
    pub(super) fn message(members: Vec<(String, Self)>) -> Self {
        let into_items = |value| match value {
            Self::List(items) => items,
            single => vec![single],
        };
        let mut positions = std::collections::BTreeMap::new();
        let mut merged: Vec<(String, Self)> = Vec::new();
        for (key, value) in members {
            let position: usize = *positions.entry(key.clone()).or_insert(merged.len());
            if let Some((_, earlier)) = merged.get_mut(position) {
                let mut items = into_items(std::mem::replace(earlier, Self::List(Vec::new())));
                items.extend(into_items(value));
                *earlier = Self::List(items);
            } else {
                merged.push((key, value));
            }
        }
        Self::Message(merged)
    }
}

/// Returns the name inside the parentheses of a part of an option's name.
pub(super) fn extension_name(part: &str) -> Option<&str> {
    part.strip_prefix('(')?.strip_suffix(')')
}

/// Returns the value of a standard option.
pub(super) fn find<'a>(options: &'a [Setting], name: &str) -> Option<&'a Value> {
    options
        .iter()
        .find(|option| option.path == [name])
        .map(|option| &option.value)
}

pub(super) fn join(scope: &str, name: &str) -> String {
    match scope {
        "" => name.to_owned(),
        _ => format!("{scope}.{name}"),
    }
}

/// Returns the full name that `name` denotes in `scope`, searching from the innermost scope outwards.
pub(super) fn resolve(
    mut scope: &str,
    name: &str,
    exists: impl Fn(&str) -> bool,
) -> Option<String> {
    if let Some(absolute) = name.strip_prefix('.') {
        return exists(absolute).then(|| absolute.to_owned());
    }
    loop {
        let candidate = join(scope, name);
        if exists(&candidate) {
            return Some(candidate);
        }
        if scope.is_empty() {
            return None;
        }
        scope = scope.rsplit_once('.').map_or("", |(outer, _)| outer);
    }
}

/// Parses a decimal, hexadecimal or octal integer.
pub(super) fn integer(word: &str) -> Option<i128> {
    let (sign, digits) = word.strip_prefix('-').map_or((1, word), |rest| (-1, rest));
    let (digits, radix) = match digits.as_bytes() {
        [b'0', b'x' | b'X', ..] => (&digits[2..], 16),
        [b'0', ..] => (digits, 8),
        _ => (digits, 10),
    };
    Some(sign * i128::from(u64::from_str_radix(digits, radix).ok()?))
}

pub(super) fn default_json_name(field_name: &str) -> String {
    let mut parts = field_name.split('_');
    let mut name = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let mut characters = part.chars();
        name.extend(characters.next().map(|first| first.to_ascii_uppercase()));
        name.extend(characters);
    }
    name
}
