//! Prints a compiled Avro schema in the layout of Avro's Java library, which Confluent stores.

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::nodes::{Annotations, Field, Kind, Name, Node, NodeId, Table, primitive};
use crate::json_text::{Member, OrderedJson};
use crate::limits::AVRO_DEPTH_MAX;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// Retains all attributes. Types of dependencies appear by name.
    Canonical,
    /// The canonical style with sorted properties and aliases.
    Normalized,
    /// The normalised style, with each type of a dependency defined at its first use.
    Inlined,
    /// The canonical style, with each type of a dependency defined at its first use.
    Resolved,
    /// A self-contained schema for validation: it has no annotations or field defaults, and
    /// placeholders stand for the types of dependencies. Characters that the specification forbids
    /// but Avro's Java library has long accepted are escaped: any character in a namespace, and
    /// non-ASCII letters and digits in a name.
    Structure,
}

pub(super) fn print(table: &Table, style: Style) -> String {
    Printer::new(table, style).node(table.root, "").to_string()
}

/// Returns `None` if inlining nests the types too deeply for a schema.
pub(super) fn print_inlined(table: &Table, style: Style) -> Option<String> {
    let mut printer = Printer::new(table, style);
    let json = printer.node(table.root, "");
    (!printer.is_truncated).then(|| json.to_string())
}

struct Printer<'a> {
    table: &'a Table,
    style: Style,
    /// The named types whose definitions have been printed.
    defined: BTreeSet<NodeId>,
    /// The number of types that enclose the current one.
    depth: usize,
    /// Whether a type was omitted because of its depth.
    is_truncated: bool,
}

impl<'a> Printer<'a> {
    fn new(table: &'a Table, style: Style) -> Self {
        Self {
            table,
            style,
            defined: BTreeSet::new(),
            depth: 0,
            is_truncated: false,
        }
    }

    fn sorts(&self) -> bool {
        matches!(self.style, Style::Normalized | Style::Inlined)
    }

    fn node(&mut self, id: NodeId, namespace: &str) -> OrderedJson<'a> {
        if self.depth > AVRO_DEPTH_MAX {
            self.is_truncated = true;
            return OrderedJson::Null;
        }
        self.depth += 1;
        let json = self.node_content(id, namespace);
        self.depth -= 1;
        json
    }

    fn node_content(&mut self, id: NodeId, namespace: &str) -> OrderedJson<'a> {
        let table = self.table;
        let node = &table.nodes[id];
        if let Some(name) = &node.name {
            return self.named(id, name, namespace);
        }
        let mut members = vec![member("type", string(node.keyword))];
        match &node.kind {
            Kind::Union(branches) => return self.union(branches, namespace),
            Kind::Array(items) => members.push(member("items", self.node(*items, namespace))),
            Kind::Map(values) => members.push(member("values", self.node(*values, namespace))),
            _ => {}
        }
        members.extend(self.properties(&node.annotations));
        if members.len() == 1 {
            return string(node.keyword);
        }
        OrderedJson::Object(members)
    }

    fn union(&mut self, branches: &[NodeId], namespace: &str) -> OrderedJson<'a> {
        match (self.style, branches) {
            // Unions with fewer than two branches are valid, but apache-avro logs them as errors.
            (Style::Structure, []) => string("null"),
            (Style::Structure, [only]) => self.node(*only, namespace),
            _ => OrderedJson::Array(
                branches
                    .iter()
                    .map(|id| self.node(*id, namespace))
                    .collect(),
            ),
        }
    }

    fn named(&mut self, id: NodeId, name: &'a Name, namespace: &str) -> OrderedJson<'a> {
        let table = self.table;
        let is_own =
            id >= table.first_own || matches!(self.style, Style::Inlined | Style::Resolved);
        let needs_definition = is_own || self.style == Style::Structure;
        if !needs_definition || !self.defined.insert(id) {
            let reference = self.reference(name, namespace);
            let text = match reference.rsplit_once('.') {
                Some((prefix, simple)) => {
                    format!("{}.{}", self.namespace(prefix), self.name(simple))
                }
                None => self.name(&reference).into_owned(),
            };
            return OrderedJson::String(text.into());
        }
        let node = &table.nodes[id];
        let keyword = match (self.style, &node.kind) {
            _ if !is_own => "fixed",
            (Style::Structure, Kind::Record(_)) => "record",
            _ => node.keyword,
        };
        let mut members = vec![
            member("type", string(keyword)),
            member("name", OrderedJson::String(self.name(name.simple()))),
        ];
        if name.namespace() != namespace {
            let text = self.namespace(name.namespace());
            members.push(member("namespace", OrderedJson::String(text)));
        }
        if is_own {
            self.definition(node, name.namespace(), &mut members);
        } else {
            members.push(member("size", OrderedJson::Number("1".into())));
        }
        OrderedJson::Object(members)
    }

    fn name<'t>(&self, text: &'t str) -> Cow<'t, str> {
        self.escape(text, |next| !next.is_ascii() && next.is_alphanumeric())
    }

    fn namespace<'t>(&self, text: &'t str) -> Cow<'t, str> {
        self.escape(text, |next| !next.is_ascii_alphabetic())
    }

    fn escape<'t>(&self, text: &'t str, needs_escape: fn(char) -> bool) -> Cow<'t, str> {
        if self.style != Style::Structure || !text.contains(needs_escape) {
            return Cow::Borrowed(text);
        }
        let mut escaped = String::new();
        for next in text.chars() {
            if needs_escape(next) {
                escaped.extend(["_", u32::from(next).to_string().as_str(), "_"]);
            } else {
                escaped.push(next);
            }
        }
        Cow::Owned(escaped)
    }

    fn reference(&self, name: &Name, namespace: &str) -> String {
        // Java omits the leading dot of the null namespace, which is safe unless the enclosing
        // namespace has a type of the same name.
        let omits_dot = name.namespace().is_empty()
            && self.style != Style::Structure
            && !(self.table.names).contains_key(&Name::new(&name.full, namespace).full);
        if omits_dot || primitive(name.simple()).is_some() {
            name.full.clone()
        } else {
            name.relative_to(namespace)
        }
    }

    fn definition(&mut self, node: &'a Node, namespace: &str, members: &mut Vec<Member<'a>>) {
        members.extend(self.doc(&node.annotations));
        match &node.kind {
            Kind::Record(record) => {
                let fields = record.fields.iter();
                let fields = fields.map(|field| self.field(field, namespace)).collect();
                members.push(member("fields", OrderedJson::Array(fields)));
            }
            Kind::Enum(enumeration) => {
                let symbol = |text: &'a String| OrderedJson::String(self.name(text));
                let symbols = enumeration.symbols.iter().map(symbol);
                members.push(member("symbols", OrderedJson::Array(symbols.collect())));
                let default = enumeration.default.as_ref();
                members.extend(default.map(|text| member("default", symbol(text))));
            }
            Kind::Fixed(size) => {
                members.push(member("size", OrderedJson::Number(size.to_string().into())));
            }
            _ => {}
        }
        members.extend(self.properties(&node.annotations));
        members.extend(self.aliases(&node.annotations));
    }

    fn field(&mut self, field: &'a Field, namespace: &str) -> OrderedJson<'a> {
        let mut members = vec![
            member("name", OrderedJson::String(self.name(&field.name))),
            member("type", self.node(field.node, namespace)),
        ];
        if self.style != Style::Structure {
            members.extend(self.doc(&field.annotations));
            if let Some(default) = &field.default {
                members.push(member("default", default.clone()));
            }
            if let Some(order) = &field.order {
                members.push(member("order", string(order)));
            }
            members.extend(self.aliases(&field.annotations));
            members.extend(self.properties(&field.annotations));
        }
        OrderedJson::Object(members)
    }

    fn doc(&self, annotations: &'a Annotations) -> Option<Member<'a>> {
        let doc = annotations.doc.as_deref()?;
        (self.style != Style::Structure).then(|| member("doc", string(doc)))
    }

    fn aliases(&self, annotations: &'a Annotations) -> Option<Member<'a>> {
        if self.style == Style::Structure || annotations.aliases.is_empty() {
            return None;
        }
        let mut aliases: Vec<&'a str> = annotations.aliases.iter().map(String::as_str).collect();
        if self.sorts() {
            aliases.sort_unstable();
        }
        let aliases = aliases.into_iter().map(string).collect();
        Some(member("aliases", OrderedJson::Array(aliases)))
    }

    fn properties(&self, annotations: &'a Annotations) -> Vec<Member<'a>> {
        if self.style == Style::Structure {
            return Vec::new();
        }
        let mut properties = annotations.properties.clone();
        if self.sorts() {
            properties.sort_by(|a, b| a.0.cmp(&b.0));
            for (_, value) in &mut properties {
                value.sort_keys();
            }
        }
        properties
    }
}

fn member<'a>(key: &'a str, value: OrderedJson<'a>) -> Member<'a> {
    (Cow::Borrowed(key), value)
}

fn string(text: &str) -> OrderedJson<'_> {
    OrderedJson::String(Cow::Borrowed(text))
}
