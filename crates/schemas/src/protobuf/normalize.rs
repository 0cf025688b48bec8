//! Rewrites a syntax tree so that different spellings of a schema become equal.

use std::collections::BTreeMap;
use std::mem::take;

use prost_reflect::DescriptorPool;

use super::compile::{Extensions, META_FILE};
use super::decompile::GROUP_PLACEHOLDER;
use super::lower::scalar_type;
use super::syntax::{
    Enum, Field, FieldBlock, FieldKind, File, Message, Range, Ranges, Setting, Types, Value,
    default_json_name, extension_name, integer, join, resolve,
};
use super::type_name;

/// Both forms have full type names, `map<…>` fields, and sorted imports, options and ranges.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// The text for `normalize=true`, in which fields and enum values are sorted too.
    Normalized,
    /// A text for comparisons. It is the same for a file and for the descriptor of its generated code.
    Comparable,
}

pub(super) struct Normalizer<'a> {
    pub(super) pool: &'a DescriptorPool,
    pub(super) extensions: &'a Extensions,
    pub(super) form: Form,
}

impl Normalizer<'_> {
    pub(super) fn file(&self, file: &mut File) {
        file.syntax = file.syntax.filter(|_| file.is_proto3());
        let scope = &file.package;
        if self.form == Form::Comparable {
            file.imports.retain(|it| it.path != META_FILE);
        }
        file.imports.sort();
        file.imports.dedup();
        self.options(scope, &mut file.options);
        self.types(scope, &mut file.types);
        for service in &mut file.services {
            self.options(scope, &mut service.options);
            for method in &mut service.methods {
                self.qualify(scope, &mut method.request.name);
                self.qualify(scope, &mut method.response.name);
                self.options(scope, &mut method.options);
            }
        }
    }

    fn qualify(&self, scope: &str, name: &mut String) {
        let exists = |name: &str| {
            self.pool.get_message_by_name(name).is_some()
                || self.pool.get_enum_by_name(name).is_some()
        };
        if scalar_type(name).is_none() && !name.starts_with('.') {
            // The pool lacks the types that only the declarations of options use.
            *name = format!(".{}", resolve(scope, name, exists).as_ref().unwrap_or(name));
        }
    }

    fn types(&self, scope: &str, types: &mut Types) {
        let is_comparable = self.form == Form::Comparable;
        types.messages.retain(|it| {
            !(it.is_map_entry() || is_comparable && it.name.ends_with(GROUP_PLACEHOLDER))
        });
        types
            .messages
            .iter_mut()
            .for_each(|it| self.message(scope, it));
        types
            .enums
            .iter_mut()
            .for_each(|it| self.enumeration(scope, it));
        let mut positions = BTreeMap::new();
        for mut block in take(&mut types.extends) {
            self.qualify(scope, &mut block.name);
            let position: usize = *positions
                .entry(block.name.clone())
                .or_insert(types.extends.len());
            match types.extends.get_mut(position) {
                Some(earlier) => earlier.fields.append(&mut block.fields),
                None => types.extends.push(block),
            }
        }
        for block in &mut types.extends {
            block.fields.sort_by_key(|it| it.number);
            self.fields(scope, &mut block.fields);
        }
        if is_comparable {
            types
                .extends
                .sort_by(|left, right| left.name.cmp(&right.name));
        }
    }

    fn message(&self, scope: &str, message: &mut Message) {
        let scope = &join(scope, &message.name);
        self.options(scope, &mut message.options);
        self.ranges(scope, &mut message.reserved);
        self.ranges(scope, &mut message.extensions);
        self.fields(scope, &mut message.fields);
        message.oneofs.retain(|it| !it.fields.is_empty());
        for FieldBlock {
            options, fields, ..
        } in &mut message.oneofs
        {
            self.options(scope, options);
            self.fields(scope, fields);
        }
        if self.form == Form::Normalized {
            message.oneofs.sort_by_key(|it| it.fields[0].number);
        }
        self.types(scope, &mut message.types);
    }

    fn fields(&self, scope: &str, fields: &mut [Field]) {
        if self.form == Form::Normalized {
            fields.sort_by_key(|it| it.number);
        }
        for field in fields {
            match &mut field.kind {
                FieldKind::Named(name) | FieldKind::Map(_, name) => self.qualify(scope, name),
                FieldKind::Group(body) => self.message(scope, body),
            }
            if let FieldKind::Named(name) = &field.kind
                && name.starts_with('.')
                && let Some(entry) = self.pool.get_message_by_name(name)
                && entry.is_map_entry()
            {
                let (key, value) = (entry.map_entry_key_field(), entry.map_entry_value_field());
                field.kind = FieldKind::Map(type_name(&key.kind()), type_name(&value.kind()));
                field.label = "";
            }
            if self.form == Form::Comparable {
                let implied = Value::Bytes(default_json_name(&field.name).into());
                field
                    .options
                    .retain(|it| it.path != ["json_name"] || it.value != implied);
            }
            self.options(scope, &mut field.options);
        }
    }

    fn enumeration(&self, scope: &str, declared: &mut Enum) {
        self.options(scope, &mut declared.options);
        self.ranges(scope, &mut declared.reserved);
        for value in &mut declared.values {
            self.options(scope, &mut value.options);
        }
        // The first value is the default, and the first alias is the name in JSON, so both stay first.
        if let (Form::Normalized, [_, others @ ..]) = (self.form, &mut declared.values[..]) {
            others.sort_by_key(|it| it.number);
        }
    }

    /// Gives each range a statement of its own.
    fn ranges(&self, scope: &str, statements: &mut Vec<Ranges>) {
        for Ranges { items, mut options } in take(statements) {
            // Generated code omits the options of ranges.
            options.retain(|_| self.form == Form::Normalized);
            self.options(scope, &mut options);
            for mut item in items {
                if let Range::Numbers(first, last) = &mut item {
                    last.take_if(|last| last == first);
                }
                statements.push(Ranges {
                    items: vec![item],
                    options: options.clone(),
                });
            }
        }
        statements.sort_by(|left, right| left.items.cmp(&right.items));
    }

    /// Sorts options, and merges the statements that set parts of one declared option.
    fn options(&self, scope: &str, options: &mut Vec<Setting>) {
        let mut declared: BTreeMap<String, Vec<Setting>> = BTreeMap::new();
        for option in take(options) {
            match self.extensions.resolve_option(scope, &option) {
                Some(name) => declared
                    .entry(format!("({name})"))
                    .or_default()
                    .push(option),
                None if self.form == Form::Comparable && option.path[0] == "features" => {
                    declared
                        .entry(option.path[0].clone())
                        .or_default()
                        .push(option);
                }
                None => options.push(option),
            }
        }
        for (name, statements) in declared {
            for value in merged(statements, 1).items() {
                options.push(Setting {
                    path: vec![name.clone()],
                    value: value.clone(),
                });
            }
        }
        options.sort_by_cached_key(|it| it.extension().unwrap_or(&it.path[0]).to_owned());
        for option in options {
            self.value(scope, &mut option.value);
        }
    }

    fn value(&self, scope: &str, value: &mut Value) {
        match value {
            Value::Bytes(_) => {}
            Value::Word(word) if self.form == Form::Comparable && word == "-nan" => {
                "nan".clone_into(word)
            }
            Value::Word(word) => {
                let float = || word.parse::<f64>().ok().filter(|it| it.is_finite());
                let number = integer(word).map(|it| it.to_string());
                if let Some(number) = number.or_else(|| Some((float()? + 0.0).to_string())) {
                    *word = number;
                }
            }
            Value::List(items) => {
                items.iter_mut().for_each(|item| self.value(scope, item));
                if self.form == Form::Comparable && items.iter().all(is_map_entry) {
                    items.sort();
                }
            }
            Value::Message(members) => {
                members.retain(|(_, value)| !value.items().is_empty());
                for (key, value) in &mut *members {
                    if key.starts_with('[')
                        && let Some(name) =
                            self.extensions.resolve(scope, key.trim_matches(['[', ']']))
                    {
                        *key = format!("[{name}]");
                    }
                    if let Value::List(items) = value
                        && items.len() == 1
                    {
                        *value = items.remove(0);
                    }
                    self.value(scope, value);
                }
                members.sort_by(|left, right| left.0.cmp(&right.0));
            }
        }
    }
}

fn is_map_entry(value: &Value) -> bool {
    matches!(value, Value::Message(members) if members.iter().all(|(key, _)| key == "key" || key == "value"))
}

/// Returns the value that statements such as `(rules).string.min = 1` and `(rules).string.max = 9`
/// describe together. Their names are equal up to `depth` parts.
fn merged(statements: Vec<Setting>, depth: usize) -> Value {
    let mut by_part: BTreeMap<String, Vec<Setting>> = BTreeMap::new();
    let mut values = Vec::new();
    for statement in statements {
        match statement.path.get(depth) {
            Some(part) => by_part.entry(part.clone()).or_default().push(statement),
            None => values.extend_from_slice(statement.value.items()),
        }
    }
    if !by_part.is_empty() {
        let mut members = match values.pop_if(|it| matches!(it, Value::Message(_))) {
            Some(Value::Message(members)) => members,
            _ => Vec::new(),
        };
        for (part, statements) in by_part {
            let key = extension_name(&part).map(|name| format!("[{name}]"));
            members.push((key.unwrap_or(part), merged(statements, depth + 1)));
        }
        values.push(Value::message(members));
    }
    Value::List(values)
}
