//! Compiles the JSON of an Avro schema and its dependencies into a table of nodes.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::mem::discriminant;

use super::logical::Logical;
use super::nodes::{Annotations, Enum, Field, Kind, Name, Node, NodeId, Record, Table, primitive};
use super::{describe, excerpt};
use crate::json_text::{Member, OrderedJson};
use crate::limits::AVRO_DEPTH_MAX;
use crate::{Dependency, SchemaError};

/// Limits full names and field names, because every use of a name copies or compares it.
const NAME_BYTES_MAX: usize = 512;

/// The attributes that Avro's Java library does not retain as properties of a type.
const TYPE_ATTRIBUTES: &[&str] = &[
    "aliases",
    "doc",
    "fields",
    "items",
    "name",
    "namespace",
    "size",
    "symbols",
    "type",
    "values",
];
const FIELD_ATTRIBUTES: &[&str] = &["aliases", "default", "doc", "name", "order", "type"];

pub(super) fn compile(text: &str, dependencies: &[Dependency<'_>]) -> Result<Table, SchemaError> {
    let mut table = Table::default();
    let mut compiled = BTreeSet::new();
    // Several references may name the same schema.
    for dependency in dependencies {
        if compiled.insert(dependency.text) {
            table
                .add_document(dependency.text)
                .map_err(|error| within("the reference", dependency.name, error))?;
        }
    }
    table.first_own = table.nodes.len();
    table.root = table.add_document(text)?;
    Ok(table)
}

impl Table {
    fn add_document(&mut self, text: &str) -> Result<NodeId, SchemaError> {
        let text = blank_comments(text);
        let root = self.add_type(&OrderedJson::parse_schema(&text, AVRO_DEPTH_MAX)?, "")?;
        let Some(&id) = self.undefined.first() else {
            return Ok(root);
        };
        let error = invalid(format!(
            "unknown type `{}`; define it, or add a reference to the schema that defines it",
            excerpt(self.nodes[id].label())
        ));
        let field = self.nodes.iter().find_map(|node| match &node.kind {
            Kind::Record(record) => record.fields.iter().find(|it| self.mentions(it.node, id)),
            _ => None,
        });
        Err(match field {
            Some(field) => within("field", &field.name, error),
            None => error,
        })
    }

    /// Returns whether `outer` is `inner`, or contains it through arrays, maps and unions.
    fn mentions(&self, outer: NodeId, inner: NodeId) -> bool {
        match &self.nodes[outer].kind {
            Kind::Array(item) | Kind::Map(item) => self.mentions(*item, inner),
            Kind::Union(branches) => branches.iter().any(|it| self.mentions(*it, inner)),
            _ => outer == inner,
        }
    }

    fn add_type(&mut self, json: &OrderedJson<'_>, namespace: &str) -> Result<NodeId, SchemaError> {
        let type_name = match json {
            OrderedJson::Array(branches) => return self.add_union(branches, namespace),
            OrderedJson::String(name) => return self.add_by_name(name, json, namespace),
            OrderedJson::Object(_) => required_string(json, "type")?,
            _ => return Err(mistyped("a type", "a name, an object or an array", json)),
        };
        match type_name {
            "record" | "error" | "enum" | "fixed" => {
                let id = self.add_definition(type_name, json, namespace)?;
                self.first_definition(id)
            }
            "array" => {
                let items = self.add_type(required(json, "items")?, namespace)?;
                Ok(self.add_unnamed("array", Kind::Array(items), json))
            }
            "map" => {
                let values = self.add_type(required(json, "values")?, namespace)?;
                Ok(self.add_unnamed("map", Kind::Map(values), json))
            }
            name => self.add_by_name(name, json, namespace),
        }
    }

    fn add_definition(
        &mut self,
        type_name: &str,
        json: &OrderedJson<'_>,
        namespace: &str,
    ) -> Result<NodeId, SchemaError> {
        match type_name {
            "record" => self.add_record("record", json, namespace),
            "error" => self.add_record("error", json, namespace),
            "enum" => self.add_named("enum", Kind::Enum(parse_enum(json)?), json, namespace),
            _ => self.add_named("fixed", Kind::Fixed(parse_size(json)?), json, namespace),
        }
    }

    /// Returns the first definition of the type that `id` defines. As in Java, a type may be defined
    /// again if only its documentation and its aliases differ.
    fn first_definition(&self, id: NodeId) -> Result<NodeId, SchemaError> {
        let name = self.nodes[id].label();
        let first = self.names[name];
        if first == id || self.has_same_definition(first, id) {
            return Ok(first);
        }
        Err(invalid(format!(
            "the type `{name}` is defined twice, in different ways; rename one, or refer to it by \
             name after its first definition"
        )))
    }

    fn has_same_definition(&self, one: NodeId, other: NodeId) -> bool {
        let (one, other) = (&self.nodes[one], &self.nodes[other]);
        let is_same_type = |one: &NodeId, other: &NodeId| {
            let is_unnamed = self.nodes[*one].name.is_none() && self.nodes[*other].name.is_none();
            one == other || (is_unnamed && self.has_same_definition(*one, *other))
        };
        let is_same_field = |(one, other): (&Field, &Field)| {
            (&one.name, &one.default, &one.order) == (&other.name, &other.default, &other.order)
                && one.annotations.properties == other.annotations.properties
                && is_same_type(&one.node, &other.node)
        };
        let has_same_content = match (&one.kind, &other.kind) {
            (Kind::Fixed(one), Kind::Fixed(other)) => one == other,
            (Kind::Enum(one), Kind::Enum(other)) => {
                one.symbols == other.symbols && one.default == other.default
            }
            (Kind::Array(one), Kind::Array(other)) | (Kind::Map(one), Kind::Map(other)) => {
                is_same_type(one, other)
            }
            (Kind::Union(one), Kind::Union(other)) => {
                let mut pairs = one.iter().zip(other);
                one.len() == other.len() && pairs.all(|(one, other)| is_same_type(one, other))
            }
            (Kind::Record(one), Kind::Record(other)) => {
                let mut pairs = one.fields.iter().zip(&other.fields);
                one.fields.len() == other.fields.len() && pairs.all(is_same_field)
            }
            (one, other) => discriminant(one) == discriminant(other),
        };
        has_same_content
            && one.keyword == other.keyword
            && one.annotations.properties == other.annotations.properties
    }

    /// Adds a primitive type, or finds a named type, whose definition may follow.
    fn add_by_name(
        &mut self,
        name: &str,
        json: &OrderedJson<'_>,
        namespace: &str,
    ) -> Result<NodeId, SchemaError> {
        if let Some((keyword, kind)) = primitive(name) {
            return Ok(self.add_unnamed(keyword, kind, json));
        }
        let full = Name::new(name, namespace).full;
        let node = self.names.get(&full).or_else(|| self.names.get(name));
        if let Some(id) = node {
            return Ok(*id);
        }
        check_name_length(&full)?;
        let id = self.add_unnamed("null", Kind::Null, &OrderedJson::Null);
        self.names.insert(full.clone(), id);
        self.nodes[id].name = Some(Name { full });
        self.undefined.insert(id);
        Ok(id)
    }

    fn add_union(
        &mut self,
        branches: &[OrderedJson<'_>],
        namespace: &str,
    ) -> Result<NodeId, SchemaError> {
        let mut nodes = Vec::with_capacity(branches.len());
        let mut labels = BTreeSet::new();
        for branch in branches {
            if matches!(branch, OrderedJson::Array(_)) {
                return Err(invalid("a union cannot directly contain another union"));
            }
            let node = self.add_type(branch, namespace)?;
            let label = self.nodes[node].label();
            if !labels.insert(label.to_owned()) {
                return Err(invalid(format!("a union contains `{label}` twice")));
            }
            nodes.push(node);
        }
        Ok(self.add_unnamed("union", Kind::Union(nodes), &OrderedJson::Null))
    }

    fn add_unnamed(&mut self, keyword: &'static str, kind: Kind, json: &OrderedJson<'_>) -> NodeId {
        self.nodes.push(Node {
            logical: Logical::of(&kind, json),
            kind,
            keyword,
            name: None,
            annotations: Annotations {
                properties: properties(json, TYPE_ATTRIBUTES),
                ..Annotations::default()
            },
        });
        self.nodes.len() - 1
    }

    fn add_named(
        &mut self,
        keyword: &'static str,
        kind: Kind,
        json: &OrderedJson<'_>,
        enclosing_namespace: &str,
    ) -> Result<NodeId, SchemaError> {
        let namespace = optional_string(json, "namespace")?.unwrap_or(enclosing_namespace);
        let name = Name::new(required_string(json, "name")?, namespace);
        check_name_length(&name.full)?;
        if name.full.starts_with('.') || primitive(&name.full).is_some() {
            return Err(invalid(format!("a type cannot be named `{}`", name.full)));
        }
        let next = self.nodes.len();
        let known = *self.names.entry(name.full.clone()).or_insert(next);
        // A repeated definition gets a node of its own, which serves only for the comparison.
        let id = match self.undefined.remove(&known) {
            true => known,
            false => next,
        };
        let mut annotations = parse_annotations(json, TYPE_ATTRIBUTES, name.namespace())?;
        if matches!(kind, Kind::Enum(_)) {
            annotations.properties.retain(|(key, _)| key != "default");
        }
        let node = Node {
            logical: Logical::of(&kind, json),
            kind,
            keyword,
            name: Some(name),
            annotations,
        };
        match self.nodes.get_mut(id) {
            Some(placeholder) => *placeholder = node,
            None => self.nodes.push(node),
        }
        Ok(id)
    }

    fn add_record(
        &mut self,
        keyword: &'static str,
        json: &OrderedJson<'_>,
        enclosing_namespace: &str,
    ) -> Result<NodeId, SchemaError> {
        // The name is defined first, because the fields may refer to it. Until the record is complete,
        // no repeated definition equals it.
        let id = self.add_named(keyword, Kind::Null, json, enclosing_namespace)?;
        let name = self.nodes[id].name.clone();
        let namespace = name.as_ref().map_or("", Name::namespace);
        let mut record = Record::default();
        for (position, field) in array(required(json, "fields")?, "fields")?
            .iter()
            .enumerate()
        {
            let field_name = required_string(field, "name")?;
            check_name_length(field_name)?;
            let field = self
                .parse_field(field_name, field, namespace)
                .map_err(|error| within("field", field_name, error))?;
            record.positions.insert(field.name.clone(), position);
            record.fields.push(field);
        }
        self.nodes[id].kind = Kind::Record(record);
        Ok(id)
    }

    fn parse_field(
        &mut self,
        name: &str,
        json: &OrderedJson<'_>,
        namespace: &str,
    ) -> Result<Field, SchemaError> {
        let order = optional_string(json, "order")?.map(str::to_ascii_lowercase);
        let order = order.filter(|order| order != "ascending");
        if !matches!(order.as_deref(), None | Some("descending" | "ignore")) {
            return Err(invalid("`order` must be ascending, descending or ignore"));
        }
        Ok(Field {
            name: name.to_owned(),
            node: self.add_type(required(json, "type")?, namespace)?,
            default: json.get("default").map(OrderedJson::to_static),
            order,
            annotations: parse_annotations(json, FIELD_ATTRIBUTES, "")?,
        })
    }
}

/// Replaces the comments that Avro's Java parser allows with spaces, keeping lines and columns.
fn blank_comments(text: &str) -> String {
    let (mut out, mut rest) = (String::with_capacity(text.len()), text);
    let (mut in_string, mut is_escaped) = (false, false);
    while let Some(next) = rest.chars().next() {
        let length = if !in_string && rest.starts_with("//") {
            rest.find(['\n', '\r']).unwrap_or(rest.len())
        } else if !in_string && let Some(comment) = rest.strip_prefix("/*") {
            let Some(end) = comment.find("*/") else { break };
            end + 4
        } else {
            in_string ^= next == '"' && !is_escaped;
            is_escaped = next == '\\' && !is_escaped;
            out.push(next);
            rest = &rest[next.len_utf8()..];
            continue;
        };
        out.extend(
            rest[..length]
                .chars()
                .map(|it| if it == '\n' { it } else { ' ' }),
        );
        rest = &rest[length..];
    }
    out + rest
}

fn parse_enum(json: &OrderedJson<'_>) -> Result<Enum, SchemaError> {
    let symbols = strings(required(json, "symbols")?, "symbols")?;
    Ok(Enum {
        positions: symbols.iter().cloned().zip(0..).collect(),
        symbols,
        default: optional_string(json, "default")?.map(str::to_owned),
    })
}

fn parse_size(json: &OrderedJson<'_>) -> Result<usize, SchemaError> {
    let value = required(json, "size")?;
    let size = match value {
        OrderedJson::Number(text) => text.parse::<i32>().ok(),
        _ => None,
    };
    size.and_then(|size| usize::try_from(size).ok())
        .ok_or_else(|| mistyped("`size`", "a non-negative 32-bit integer", value))
}

fn parse_annotations(
    json: &OrderedJson<'_>,
    reserved: &[&str],
    namespace: &str,
) -> Result<Annotations, SchemaError> {
    let mut aliases = Vec::new();
    if let Some(value) = json.get("aliases") {
        let mut seen = BTreeSet::new();
        for alias in strings(value, "aliases")? {
            let alias = Name::new(&alias, namespace).relative_to(namespace);
            if seen.insert(alias.clone()) {
                aliases.push(alias);
            }
        }
    }
    Ok(Annotations {
        doc: optional_string(json, "doc")?.map(str::to_owned),
        aliases,
        properties: properties(json, reserved),
    })
}

fn properties(json: &OrderedJson<'_>, reserved: &[&str]) -> Vec<Member<'static>> {
    let OrderedJson::Object(members) = json else {
        return Vec::new();
    };
    members
        .iter()
        .filter(|(key, _)| !reserved.iter().any(|name| key == name))
        .map(|(key, value)| (Cow::Owned(key.to_string()), value.to_static()))
        .collect()
}

fn check_name_length(name: &str) -> Result<(), SchemaError> {
    if name.len() > NAME_BYTES_MAX {
        return Err(SchemaError::TooLarge(format!(
            "the name `{}` is longer than {NAME_BYTES_MAX} bytes",
            excerpt(name)
        )));
    }
    Ok(())
}

fn required<'j, 'a>(
    json: &'j OrderedJson<'a>,
    key: &str,
) -> Result<&'j OrderedJson<'a>, SchemaError> {
    json.get(key)
        .ok_or_else(|| invalid(format!("an Avro type or field lacks the attribute `{key}`")))
}

fn required_string<'j>(json: &'j OrderedJson<'_>, key: &str) -> Result<&'j str, SchemaError> {
    let value = required(json, key)?;
    value
        .as_str()
        .ok_or_else(|| mistyped(&format!("`{key}`"), "a string", value))
}

/// Returns a string attribute. A null counts as absent.
fn optional_string<'j>(
    json: &'j OrderedJson<'_>,
    key: &str,
) -> Result<Option<&'j str>, SchemaError> {
    match json.get(key) {
        None | Some(OrderedJson::Null) => Ok(None),
        Some(_) => required_string(json, key).map(Some),
    }
}

fn array<'j, 'a>(
    value: &'j OrderedJson<'a>,
    key: &str,
) -> Result<&'j [OrderedJson<'a>], SchemaError> {
    match value {
        OrderedJson::Array(items) => Ok(items),
        _ => Err(mistyped(&format!("`{key}`"), "an array", value)),
    }
}

fn strings(value: &OrderedJson<'_>, key: &str) -> Result<Vec<String>, SchemaError> {
    let items = array(value, key)?.iter().map(|item| {
        let text = item.as_str().map(str::to_owned);
        text.ok_or_else(|| mistyped(&format!("each item of `{key}`"), "a string", item))
    });
    items.collect()
}

fn invalid(message: impl Into<String>) -> SchemaError {
    SchemaError::Invalid(message.into())
}

fn mistyped(subject: &str, expected: &str, actual: &OrderedJson<'_>) -> SchemaError {
    let actual = describe(actual);
    invalid(format!("{subject} must be {expected}, not {actual}"))
}

/// Prefixes an error with its location.
fn within(kind: &str, name: &str, mut error: SchemaError) -> SchemaError {
    let (SchemaError::Invalid(message) | SchemaError::TooLarge(message)) = &mut error;
    message.insert_str(0, &format!("in {kind} `{}`: ", excerpt(name)));
    error
}
