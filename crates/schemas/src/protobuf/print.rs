//! Prints a syntax tree in the layout that Confluent's registry stores and its clients send.
//!
//! Statements are grouped by kind, and keep their order within a group. Messages therefore keep the
//! indexes by which records name them.

use std::fmt::Write as _;

use super::syntax::{
    Enum, FIELD_NUMBER_MAX, Field, FieldBlock, FieldKind, File, Message, Method, MethodType, Range,
    Ranges, Service, Setting, Types, Value,
};
use crate::limits::SCHEMA_BYTES_MAX;

/// Prints `file`. The text is cut off once it is well beyond [`SCHEMA_BYTES_MAX`].
pub(super) fn print(file: &File) -> String {
    Printer::default().file(file)
}

/// Prints `file` without extensions, and without custom options other than Confluent's.
pub(super) fn print_without_extensions(file: &File) -> String {
    Printer {
        omits_extensions: true,
        ..Printer::default()
    }
    .file(file)
}

pub(super) const fn is_cut_off(text: &str) -> bool {
    text.len() > 2 * SCHEMA_BYTES_MAX
}

/// Prints a value in Protobuf's text format.
pub(super) fn print_value(value: &Value) -> String {
    let mut printer = Printer::default();
    printer.value(value);
    printer.out
}

/// Returns a string literal.
pub(super) fn quote(bytes: &[u8]) -> String {
    let mut out = String::from('"');
    let octal = |out: &mut String, byte: u8| write!(out, "\\{byte:03o}").unwrap_or_default();
    for chunk in bytes.utf8_chunks() {
        for next in chunk.valid().chars() {
            match next {
                '\x07'..='\r' => out.extend(['\\', b"abtnvfr"[next as usize - 7].into()]),
                '\\' | '"' | '\'' => out.extend(['\\', next]),
                _ if next.is_ascii_control() => octal(&mut out, next as u8),
                _ => out.push(next),
            }
        }
        chunk
            .invalid()
            .iter()
            .for_each(|byte| octal(&mut out, *byte));
    }
    out + "\""
}

#[derive(Default)]
struct Printer {
    out: String,
    depth: usize,
    omits_extensions: bool,
}

impl Printer {
    /// Appends text that has a line break at most at its end. Blank lines are indented too.
    fn push(&mut self, text: &str) {
        if !is_cut_off(&self.out) {
            if self.out.ends_with('\n') {
                self.out.extend(std::iter::repeat_n("  ", self.depth));
            }
            self.out.push_str(text);
        }
    }

    /// Prints a line break and then the items at `indent` further levels, unless there are none.
    fn section<T>(
        &mut self,
        indent: usize,
        items: impl IntoIterator<Item = T>,
        print: impl Fn(&mut Self, T),
    ) {
        for (index, item) in items.into_iter().enumerate() {
            if index == 0 {
                self.push("\n");
            }
            self.depth += indent;
            print(self, item);
            self.depth -= indent;
        }
    }

    fn file(mut self, file: &File) -> String {
        if let Some(syntax) = file.syntax {
            self.push(&format!("syntax = \"{syntax}\";\n"));
        }
        if !file.package.is_empty() {
            self.push(&format!("package {};\n", file.package));
        }
        let mut imports: Vec<_> = file.imports.iter().collect();
        imports.sort_by_key(|import| import.modifier);
        self.section(0, imports, |printer, import| {
            let (modifier, path) = (spaced(import.modifier), quote(import.path.as_bytes()));
            printer.push(&format!("import {modifier}{path};\n"));
        });
        self.option_section(0, &file.options);
        self.types(0, &file.types);
        self.extends(0, &file.types);
        self.section(0, &file.services, Self::service);
        if self.out.is_empty() {
            self.push("syntax = \"proto2\";\n");
        }
        self.out
    }

    fn types(&mut self, indent: usize, types: &Types) {
        let has_types = !types.messages.is_empty() || !types.enums.is_empty();
        self.section(indent, has_types.then_some(types), |printer, types| {
            for message in &types.messages {
                printer.push(&format!("message {}", message.name));
                printer.message_body(message);
            }
            types.enums.iter().for_each(|it| printer.enumeration(it));
        });
    }

    fn extends(&mut self, indent: usize, types: &Types) {
        if !self.omits_extensions {
            self.section(indent, &types.extends, |printer, it| {
                printer.field_block("extend", it)
            });
        }
    }

    fn message_body(&mut self, message: &Message) {
        self.push(" {");
        self.section(1, &message.reserved, |printer, it| {
            printer.ranges("reserved", it, FIELD_NUMBER_MAX)
        });
        self.option_section(1, &message.options);
        self.fields(&message.fields, &message.oneofs);
        if !self.omits_extensions {
            self.section(1, &message.extensions, |printer, it| {
                printer.ranges("extensions", it, FIELD_NUMBER_MAX)
            });
        }
        self.extends(1, &message.types);
        self.types(1, &message.types);
        self.push("}\n");
    }

    fn fields(&mut self, fields: &[Field], oneofs: &[FieldBlock]) {
        let is_group = |field: &&Field| matches!(field.kind, FieldKind::Group(_));
        self.section(1, fields.iter().filter(|it| !is_group(it)), Self::field);
        self.section(1, oneofs, |printer, it| printer.field_block("oneof", it));
        self.section(1, fields.iter().filter(is_group), Self::field);
    }

    fn field_block(&mut self, keyword: &str, block: &FieldBlock) {
        self.push(&format!("{keyword} {} {{", block.name));
        self.option_section(1, &block.options);
        self.fields(&block.fields, &[]);
        self.push("}\n");
    }

    fn field(&mut self, field: &Field) {
        let kind = match &field.kind {
            FieldKind::Named(name) => name,
            FieldKind::Map(key, value) => &format!("map<{key}, {value}>"),
            FieldKind::Group(_) => "group",
        };
        self.push(&format!(
            "{}{kind} {} = {}",
            spaced(field.label),
            field.name,
            field.number
        ));
        self.option_list(&field.options);
        match &field.kind {
            FieldKind::Group(body) => self.message_body(body),
            _ => self.push(";\n"),
        }
    }

    fn ranges(&mut self, keyword: &str, ranges: &Ranges, max: i32) {
        let items = ranges.items.iter().map(|range| match range {
            Range::Name(name) => quote(name.as_bytes()),
            Range::Numbers(only, None) => only.to_string(),
            Range::Numbers(first, Some(last)) if *last == max => format!("{first} to max"),
            Range::Numbers(first, Some(last)) => format!("{first} to {last}"),
        });
        self.push(&format!(
            "{keyword} {}",
            items.collect::<Vec<_>>().join(", ")
        ));
        self.option_list(&ranges.options);
        self.push(";\n");
    }

    fn enumeration(&mut self, declared: &Enum) {
        self.push(&format!("enum {} {{\n", declared.name));
        self.depth += 1;
        for ranges in &declared.reserved {
            self.ranges("reserved", ranges, i32::MAX);
        }
        for option in self.printed(&declared.options) {
            self.option_statement(option);
        }
        for value in &declared.values {
            self.push(&format!("{} = {}", value.name, value.number));
            self.option_list(&value.options);
            self.push(";\n");
        }
        self.depth -= 1;
        self.push("}\n");
    }

    fn service(&mut self, service: &Service) {
        self.push(&format!("service {} {{", service.name));
        self.option_section(1, &service.options);
        self.section(1, &service.methods, Self::method);
        self.push("}\n");
    }

    fn method(&mut self, method: &Method) {
        let text =
            |it: &MethodType| format!("({}{})", if it.is_stream { "stream " } else { "" }, it.name);
        let (request, response) = (text(&method.request), text(&method.response));
        self.push(&format!("rpc {} {request} returns {response}", method.name));
        if !self.printed(&method.options).is_empty() {
            self.push(" {");
            self.option_section(1, &method.options);
            self.push("}");
        }
        self.push(";\n");
    }

    fn printed<'a>(&self, options: &'a [Setting]) -> Vec<&'a Setting> {
        let is_printed =
            |it: &&Setting| !self.omits_extensions || it.extension().is_none() || it.is_confluent();
        let mut options: Vec<_> = options.iter().filter(is_printed).collect();
        options.sort_by_key(|it| (it.path == ["json_name"], it.path == ["default"]));
        options
    }

    fn option_section(&mut self, indent: usize, options: &[Setting]) {
        self.section(indent, self.printed(options), Self::option_statement);
    }

    fn option_statement(&mut self, option: &Setting) {
        self.push("option ");
        self.option(option);
        self.push(";\n");
    }

    fn option_list(&mut self, options: &[Setting]) {
        let options = self.printed(options);
        if !options.is_empty() {
            self.push(" ");
            self.short_list(&options, |printer, option| printer.option(option));
        }
    }

    fn option(&mut self, option: &Setting) {
        self.push(&format!("{} = ", option.path.join(".")));
        match &option.value {
            Value::List(items) => self.short_list(items, Self::value),
            value => self.value(value),
        }
    }

    fn value(&mut self, value: &Value) {
        match value {
            Value::Word(word) => self.push(word),
            Value::Bytes(bytes) => self.push(&quote(bytes)),
            Value::List(items) => self.lines(["[\n", "]"], items, Self::value),
            Value::Message(members) => {
                self.lines(["{\n", "}"], members, |printer, (key, value)| {
                    printer.push(&format!("{key}: "));
                    printer.value(value);
                })
            }
        }
    }

    /// Prints a list, on one line if it has one item.
    fn short_list<T>(&mut self, items: &[T], print: fn(&mut Self, &T)) {
        let [only] = items else {
            return self.lines(["[\n", "]"], items, print);
        };
        self.push("[");
        print(self, only);
        self.push("]");
    }

    fn lines<T>(&mut self, [open, close]: [&str; 2], items: &[T], print: fn(&mut Self, &T)) {
        self.push(open);
        self.depth += 1;
        for (count, item) in (1..).zip(items) {
            print(self, item);
            self.push(if count < items.len() { ",\n" } else { "\n" });
        }
        self.depth -= 1;
        self.push(close);
    }
}

fn spaced(keyword: &str) -> String {
    match keyword {
        "" => String::new(),
        _ => format!("{keyword} "),
    }
}
