//! The compiled form of an Avro schema: a table of types that refer to each other by index.

use std::collections::{BTreeMap, BTreeSet};

use super::logical::Logical;
use crate::json_text::{Member, OrderedJson};

/// An index into [`Table::nodes`].
pub(super) type NodeId = usize;

/// The types of a schema and of its dependencies.
#[derive(Debug, Default)]
pub(super) struct Table {
    pub(super) nodes: Vec<Node>,
    /// The named types, by full name.
    pub(super) names: BTreeMap<String, NodeId>,
    /// The types that have been used but not yet defined. It is empty after compilation.
    pub(super) undefined: BTreeSet<NodeId>,
    /// Nodes before this one belong to dependencies.
    pub(super) first_own: NodeId,
    pub(super) root: NodeId,
}

#[derive(Debug)]
pub(super) struct Node {
    pub(super) kind: Kind,
    pub(super) logical: Option<Logical>,
    /// The value of the `type` attribute, or `union`.
    pub(super) keyword: &'static str,
    /// Present for records, enums and fixed types.
    pub(super) name: Option<Name>,
    pub(super) annotations: Annotations,
}

impl Node {
    /// Returns the name that identifies this type as a branch of a union.
    pub(super) fn label(&self) -> &str {
        self.name.as_ref().map_or(self.keyword, |name| &name.full)
    }
}

#[derive(Debug)]
pub(super) enum Kind {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Fixed(usize),
    Enum(Enum),
    Array(NodeId),
    Map(NodeId),
    Union(Vec<NodeId>),
    Record(Record),
}

/// Returns the keyword and the kind of the primitive type called `name`.
pub(super) fn primitive(name: &str) -> Option<(&'static str, Kind)> {
    Some(match name {
        "null" => ("null", Kind::Null),
        "boolean" => ("boolean", Kind::Boolean),
        "int" => ("int", Kind::Int),
        "long" => ("long", Kind::Long),
        "float" => ("float", Kind::Float),
        "double" => ("double", Kind::Double),
        "bytes" => ("bytes", Kind::Bytes),
        "string" => ("string", Kind::String),
        _ => return None,
    })
}

#[derive(Debug)]
pub(super) struct Enum {
    pub(super) symbols: Vec<String>,
    pub(super) positions: BTreeMap<String, usize>,
    pub(super) default: Option<String>,
}

#[derive(Debug, Default)]
pub(super) struct Record {
    pub(super) fields: Vec<Field>,
    pub(super) positions: BTreeMap<String, usize>,
}

#[derive(Debug)]
pub(super) struct Field {
    pub(super) name: String,
    pub(super) node: NodeId,
    pub(super) default: Option<OrderedJson<'static>>,
    /// The sort order, unless it is ascending.
    pub(super) order: Option<String>,
    pub(super) annotations: Annotations,
}

/// The attributes of a type or field that do not affect the encoding.
#[derive(Debug, Default)]
pub(super) struct Annotations {
    pub(super) doc: Option<String>,
    /// The aliases of a type are relative to its namespace, as [`Name::relative_to`] gives them.
    pub(super) aliases: Vec<String>,
    /// Attributes that the specification does not reserve, including `logicalType`.
    pub(super) properties: Vec<Member<'static>>,
}

#[derive(Clone, Debug)]
pub(super) struct Name {
    pub(super) full: String,
}

impl Name {
    /// Qualifies `name` with `namespace`, unless it contains a dot. A leading dot selects the null
    /// namespace, which is otherwise represented by an empty string.
    pub(super) fn new(name: &str, namespace: &str) -> Self {
        let full = match name.rsplit_once('.') {
            Some(("", simple)) => simple.to_owned(),
            None if !namespace.is_empty() => format!("{namespace}.{name}"),
            _ => name.to_owned(),
        };
        Self { full }
    }

    pub(super) fn namespace(&self) -> &str {
        self.full.rsplit_once('.').map_or("", |parts| parts.0)
    }

    pub(super) fn simple(&self) -> &str {
        let full = self.full.as_str();
        full.rsplit_once('.').map_or(full, |parts| parts.1)
    }

    /// Returns the shortest text from which [`Name::new`] restores this name in `namespace`.
    pub(super) fn relative_to(&self, namespace: &str) -> String {
        match self.namespace() {
            own if own == namespace => self.simple().to_owned(),
            "" => format!(".{}", self.full),
            _ => self.full.clone(),
        }
    }
}
