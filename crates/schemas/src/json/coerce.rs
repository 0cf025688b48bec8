//! Converts the strings of CSV input to the numbers, booleans and nulls that a schema expects.

use std::collections::BTreeSet;

use super::graph::{Graph, Node, NodeId, types};
use crate::json_text::OrderedJson;

/// Converts each string in `value` for which none of the applicable `schemas` allows a string.
pub(super) fn convert_strings(graph: &Graph, schemas: &[NodeId], value: &mut OrderedJson<'_>) {
    match value {
        OrderedJson::String(text) => {
            let allowed = (schemas.iter()).fold(0, |all, id| all | allowed_types(graph, *id));
            if let Some(converted) = convert(text, allowed) {
                *value = converted;
            }
        }
        OrderedJson::Array(items) => {
            let nodes = expand(graph, schemas);
            for (index, item) in items.iter_mut().enumerate() {
                let schema = |node: &&Node| {
                    let declared = node.list("prefixItems").get(index).copied();
                    declared.or_else(|| node.single("items"))
                };
                let schemas: Vec<NodeId> = nodes.iter().filter_map(schema).collect();
                convert_strings(graph, &schemas, item);
            }
        }
        OrderedJson::Object(members) => {
            let nodes = expand(graph, schemas);
            for (name, member) in members {
                let name: &str = name;
                let schema = |node: &&Node| {
                    let declared = node.map("properties").get(name).copied();
                    let has_patterns = !node.map("patternProperties").is_empty();
                    declared.or(node
                        .single("additionalProperties")
                        .filter(|_| !has_patterns))
                };
                let schemas: Vec<NodeId> = nodes.iter().filter_map(schema).collect();
                convert_strings(graph, &schemas, member);
            }
        }
        _ => {}
    }
}

fn convert(text: &str, allowed: u8) -> Option<OrderedJson<'static>> {
    if allowed & types::STRING != 0 {
        return None;
    }
    let value = match text {
        "" => OrderedJson::Null,
        _ => OrderedJson::parse_data(text, 0).ok()?,
    };
    let needed = match value {
        OrderedJson::Null => types::NULL,
        OrderedJson::Bool(_) => types::BOOLEAN,
        OrderedJson::Number(_) => types::NUMBER,
        _ => return None,
    };
    (allowed & needed != 0).then(|| value.to_static())
}

/// Returns the types that a node can allow. The cost analysis bounds the recursion.
fn allowed_types(graph: &Graph, id: NodeId) -> u8 {
    let node = &graph.nodes[id];
    let mut allowed = node.types();
    for member in node.list("allOf").iter().chain(node.singles.get("$ref")) {
        allowed &= allowed_types(graph, *member);
    }
    for keyword in ["anyOf", "oneOf"] {
        if let Some(branches) = node.lists.get(keyword) {
            allowed &= (branches.iter()).fold(0_u8, |all, id| all | allowed_types(graph, *id));
        }
    }
    allowed
}

/// Returns `schemas` and the nodes that they refer to or combine.
fn expand<'a>(graph: &'a Graph, schemas: &[NodeId]) -> Vec<&'a Node> {
    let mut visited = BTreeSet::new();
    let mut pending = schemas.to_vec();
    while let Some(id) = pending.pop() {
        if visited.insert(id) {
            let node = &graph.nodes[id];
            pending.extend(node.single("$ref"));
            for keyword in ["allOf", "anyOf", "oneOf"] {
                pending.extend(node.list(keyword));
            }
        }
    }
    visited.into_iter().map(|id| &graph.nodes[id]).collect()
}
