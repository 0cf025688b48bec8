//! A schema as a graph of subschemas, with resolved references and the keywords of draft 2020-12.
//!
//! The validator is compiled from this graph, so it evaluates exactly what the cost analysis and
//! the compatibility check have seen.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

/// An index into [`Graph::nodes`].
pub(super) type NodeId = usize;

/// The schema `true`, which accepts every value.
pub(super) const TRUE: NodeId = 0;
/// The schema `false`, which accepts no value.
pub(super) const FALSE: NodeId = 1;

/// Sets of JSON types, as bit masks.
pub(super) mod types {
    use serde_json::Value;

    pub(in crate::json) const NULL: u8 = 1;
    pub(in crate::json) const BOOLEAN: u8 = 2;
    pub(in crate::json) const INTEGER: u8 = 4;
    pub(in crate::json) const FRACTION: u8 = 8;
    pub(in crate::json) const STRING: u8 = 16;
    pub(in crate::json) const ARRAY: u8 = 32;
    pub(in crate::json) const OBJECT: u8 = 64;
    pub(in crate::json) const NUMBER: u8 = INTEGER | FRACTION;
    pub(in crate::json) const ALL: u8 = 127;

    const NAMES: [(&str, u8); 7] = [
        ("null", NULL),
        ("boolean", BOOLEAN),
        ("integer", INTEGER),
        ("number", NUMBER),
        ("string", STRING),
        ("array", ARRAY),
        ("object", OBJECT),
    ];

    /// Returns the types that the value of a `type` keyword allows.
    pub(in crate::json) fn declared(keyword: &Value) -> u8 {
        let names = match keyword {
            Value::Array(names) => names.as_slice(),
            name => std::slice::from_ref(name),
        };
        let listed = |name: &str| names.iter().any(|listed| listed.as_str() == Some(name));
        let allowed = NAMES.iter().filter(|(name, _)| listed(name));
        allowed.fold(0_u8, |all, (_, mask)| all | mask)
    }

    pub(in crate::json) fn of(value: &Value) -> u8 {
        match value {
            Value::Null => NULL,
            Value::Bool(_) => BOOLEAN,
            Value::Number(_) if value.as_f64().is_some_and(|n| n.fract() == 0.0) => INTEGER,
            Value::Number(_) => FRACTION,
            Value::String(_) => STRING,
            Value::Array(_) => ARRAY,
            Value::Object(_) => OBJECT,
        }
    }

    /// Lists the types for a message, such as `null or string`.
    pub(in crate::json) fn describe(types: u8) -> String {
        let includes = |mask: u8| match mask {
            INTEGER => types & NUMBER == INTEGER,
            NUMBER => types & FRACTION != 0,
            _ => types & mask != 0,
        };
        let included = NAMES.iter().filter(|(_, mask)| includes(*mask));
        let names: Vec<&str> = included.map(|(name, _)| *name).collect();
        names.join(" or ")
    }
}

/// One subschema.
#[derive(Debug, Default)]
pub(super) struct Node {
    /// The keywords that contain no subschema, such as `type` and `required`.
    pub(super) assertions: Map<String, Value>,
    /// The keywords with one subschema. `$ref` is one of them.
    pub(super) singles: BTreeMap<&'static str, NodeId>,
    /// The keywords with an array of subschemas.
    pub(super) lists: BTreeMap<&'static str, Vec<NodeId>>,
    /// The keywords with an object of subschemas.
    pub(super) maps: BTreeMap<&'static str, BTreeMap<String, NodeId>>,
    /// The types that `type`, `enum` and `const` exclude.
    pub(super) excluded_types: u8,
    /// The type and text of each value that `enum` and `const` allow, if either is present.
    pub(super) values: Option<BTreeSet<(u8, String)>>,
    pub(super) has_default: bool,
    /// Whether the node is compiled once, as a definition, instead of inside its parent.
    pub(super) is_definition: bool,
}

impl Node {
    pub(super) fn types(&self) -> u8 {
        types::ALL & !self.excluded_types
    }

    pub(super) fn single(&self, keyword: &str) -> Option<NodeId> {
        self.singles.get(keyword).copied()
    }

    pub(super) fn list(&self, keyword: &str) -> &[NodeId] {
        self.lists.get(keyword).map_or(&[], Vec::as_slice)
    }

    pub(super) fn map(&self, keyword: &str) -> &BTreeMap<String, NodeId> {
        static EMPTY: BTreeMap<String, NodeId> = BTreeMap::new();
        self.maps.get(keyword).unwrap_or(&EMPTY)
    }

    /// Returns every subschema with its keyword.
    pub(super) fn children(&self) -> Vec<(&'static str, NodeId)> {
        let mut children: Vec<_> = self.singles.iter().map(|(key, id)| (*key, *id)).collect();
        for (keyword, list) in &self.lists {
            children.extend(list.iter().map(|id| (*keyword, *id)));
        }
        for (keyword, map) in &self.maps {
            children.extend(map.values().map(|id| (*keyword, *id)));
        }
        children
    }

    /// Derives `excluded_types` and `values` from the assertions.
    pub(super) fn summarize(&mut self) {
        let entry = |value: &Value| match value.as_f64() {
            // `1.0` and `1` are the same value, and `Display` prints both as `1`.
            Some(number) if value.is_f64() => (types::of(value), number.to_string()),
            _ => (types::of(value), value.to_string()),
        };
        let declared = self.assertions.get("type");
        let mut allowed = declared.map_or(types::ALL, types::declared);
        let listed = self.assertions.get("enum").and_then(Value::as_array);
        self.values = listed.map(|values| values.iter().map(entry).collect());
        if let Some(constant) = self.assertions.get("const").map(entry) {
            let values = self.values.get_or_insert_with(|| [constant.clone()].into());
            values.retain(|value| *value == constant);
        }
        if let Some(values) = &self.values {
            allowed &= values.iter().fold(0_u8, |all, (mask, _)| all | mask);
        }
        self.excluded_types = types::ALL & !allowed;
    }
}

/// The subschemas that the root can reach.
#[derive(Debug)]
pub(super) struct Graph {
    /// Begins with [`TRUE`] and [`FALSE`].
    pub(super) nodes: Vec<Node>,
    pub(super) root: NodeId,
}

impl Graph {
    /// Returns `id` and the nodes that its chain of `$ref` leads to. The cost analysis has verified
    /// that the chain ends.
    pub(super) fn reference_chain(&self, id: NodeId) -> impl Iterator<Item = &Node> {
        std::iter::successors(Some(&self.nodes[id]), |node| {
            node.single("$ref").map(|target| &self.nodes[target])
        })
    }

    /// Returns the types that a node and the targets of its references allow.
    pub(super) fn types(&self, id: NodeId) -> u8 {
        let chain = self.reference_chain(id);
        chain.fold(types::ALL, |allowed, node| allowed & node.types())
    }

    /// Returns an equivalent draft 2020-12 document, which refers only to its own definitions.
    pub(super) fn to_document(&self) -> Value {
        let definitions: Map<String, Value> = (FALSE + 1..self.nodes.len())
            .filter(|id| self.nodes[*id].is_definition)
            .map(|id| (format!("d{id}"), self.body(id)))
            .collect();
        let mut document = Map::new();
        self.insert_reference(&mut document, self.root);
        document.insert("$defs".to_owned(), Value::Object(definitions));
        Value::Object(document)
    }

    fn insert_reference(&self, object: &mut Map<String, Value>, target: NodeId) {
        if self.nodes[target].is_definition {
            object.insert("$ref".to_owned(), format!("#/$defs/d{target}").into());
        } else if target == FALSE {
            object.insert("allOf".to_owned(), json!([false]));
        }
    }

    fn subschema(&self, id: NodeId) -> Value {
        match id {
            TRUE | FALSE => Value::Bool(id == TRUE),
            _ if self.nodes[id].is_definition => json!({ "$ref": format!("#/$defs/d{id}") }),
            _ => self.body(id),
        }
    }

    fn body(&self, id: NodeId) -> Value {
        let node = &self.nodes[id];
        let mut object = node.assertions.clone();
        for (keyword, list) in &node.lists {
            let subschemas = list.iter().map(|id| self.subschema(*id));
            object.insert((*keyword).to_owned(), subschemas.collect());
        }
        for (keyword, map) in &node.maps {
            let entries = map
                .iter()
                .map(|(key, id)| (key.clone(), self.subschema(*id)));
            object.insert((*keyword).to_owned(), Value::Object(entries.collect()));
        }
        for (keyword, id) in &node.singles {
            if *keyword == "$ref" {
                self.insert_reference(&mut object, *id);
            } else {
                object.insert((*keyword).to_owned(), self.subschema(*id));
            }
        }
        Value::Object(object)
    }
}
