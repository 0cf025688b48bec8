//! Bounds the time and the stack that validation needs, before a schema is compiled.
//!
//! A subschema applies either in place, to the same value as its parent (`$ref`, `allOf`, `not`),
//! or to the value's properties and items. Only the second kind consumes input.

use super::graph::{Graph, Node, NodeId};
use crate::SchemaError;
use crate::limits::DATA_DEPTH_MAX;

/// Maximum number of subschemas that apply to one value in place.
const IN_PLACE_EVALUATIONS_MAX: usize = 20_000;
/// Maximum length of a chain of subschemas that apply in place.
const IN_PLACE_NESTING_MAX: usize = 64;
/// Maximum number of subschemas that the validator has on its stack.
const NESTING_MAX: usize = 512;
/// Maximum number of evaluations for which the validator may collect errors.
const COLLECTED_ERRORS_MAX: usize = 200_000;

/// What a payload of each depth can cost.
#[derive(Debug)]
pub(super) struct Cost {
    /// For each permitted payload depth, the evaluations on one path through the payload.
    evaluations: Vec<usize>,
    has_unions: bool,
}

#[derive(Clone, Copy, Default, PartialEq)]
struct Bound {
    evaluations: usize,
    nesting: usize,
}

impl Cost {
    /// Rejects cycles that consume no input, and schemas that expand too far in place.
    pub(super) fn analyze(graph: &Graph) -> Result<Self, SchemaError> {
        let children: Vec<_> = graph.nodes.iter().map(Node::children).collect();
        let order = in_place_order(&children)?;
        let next_depth = |shallower: &[Bound]| {
            let mut bounds = vec![Bound::default(); children.len()];
            for &id in &order {
                bounds[id] = bound(&children[id], &bounds, shallower);
            }
            bounds
        };
        let mut bounds = next_depth(&vec![Bound::default(); children.len()]);
        check_in_place(&bounds)?;
        let mut evaluations = Vec::new();
        while evaluations.len() <= DATA_DEPTH_MAX && bounds[graph.root].nesting <= NESTING_MAX {
            evaluations.push(bounds[graph.root].evaluations);
            let deeper = next_depth(&bounds);
            if deeper == bounds {
                evaluations.resize(DATA_DEPTH_MAX + 1, bounds[graph.root].evaluations);
            }
            bounds = deeper;
        }
        let is_union = |(keyword, _): &(&str, NodeId)| matches!(*keyword, "anyOf" | "oneOf");
        let has_unions = children.iter().flatten().any(is_union);
        Ok(Self {
            evaluations,
            has_unions,
        })
    }

    /// Returns the deepest nesting of arrays and objects that a payload may have.
    pub(super) fn payload_depth_max(&self) -> usize {
        self.evaluations.len() - 1
    }

    /// Returns whether the validator can afford to locate the error in an invalid payload.
    ///
    /// The validator memoises verdicts, but not errors, and it collects the errors of every branch
    /// of a failed union. With recursive unions, their number is exponential in the depth.
    pub(super) fn can_locate_error(&self, depth: usize, values: usize) -> bool {
        let is_cheap = |per_path: &usize| per_path.saturating_mul(values) <= COLLECTED_ERRORS_MAX;
        !self.has_unions || self.evaluations.get(depth).is_some_and(is_cheap)
    }
}

fn applies_in_place(keyword: &str) -> bool {
    matches!(
        keyword,
        "$ref" | "allOf" | "anyOf" | "oneOf" | "not" | "if" | "then" | "else" | "dependentSchemas"
    )
}

/// Orders the nodes so that each follows those that it applies in place.
fn in_place_order(children: &[Vec<(&str, NodeId)>]) -> Result<Vec<NodeId>, SchemaError> {
    let mut parents = vec![Vec::new(); children.len()];
    let mut unordered_children = vec![0_usize; children.len()];
    for (parent, edges) in children.iter().enumerate() {
        for (_, child) in edges.iter().filter(|(key, _)| applies_in_place(key)) {
            parents[*child].push(parent);
            unordered_children[parent] += 1;
        }
    }
    let mut ready: Vec<NodeId> = (0..children.len())
        .filter(|id| unordered_children[*id] == 0)
        .collect();
    let mut order = Vec::new();
    while let Some(id) = ready.pop() {
        order.push(id);
        for &parent in &parents[id] {
            unordered_children[parent] -= 1;
            if unordered_children[parent] == 0 {
                ready.push(parent);
            }
        }
    }
    if order.len() < children.len() {
        return Err(SchemaError::Invalid(
            "the schema has a `$ref` cycle that validation could never leave; a recursive \
             reference must be inside a property or an array item"
                .to_owned(),
        ));
    }
    Ok(order)
}

/// Computes a node's bound from those of its children, at this payload depth and one level less.
fn bound(children: &[(&str, NodeId)], current: &[Bound], shallower: &[Bound]) -> Bound {
    let (mut sum, mut largest, mut nesting, mut passes) = (1_usize, 0_usize, 0_usize, 1_usize);
    for &(keyword, id) in children {
        let child = if applies_in_place(keyword) {
            current[id]
        } else {
            shallower[id]
        };
        nesting = nesting.max(child.nesting);
        match keyword {
            // At most one of these applies to any property or item.
            "properties" | "additionalProperties" | "prefixItems" | "items" => {
                largest = largest.max(child.evaluations);
            }
            _ => sum = sum.saturating_add(child.evaluations),
        }
        // These keywords evaluate their siblings again, to learn what those cover.
        if keyword.starts_with("unevaluated") {
            passes = 2;
        }
    }
    Bound {
        evaluations: sum.saturating_add(largest).saturating_mul(passes),
        nesting: nesting + 1,
    }
}

fn check_in_place(bounds: &[Bound]) -> Result<(), SchemaError> {
    for bound in bounds {
        if bound.nesting > IN_PLACE_NESTING_MAX {
            return Err(SchemaError::TooLarge(format!(
                "the schema nests more than {IN_PLACE_NESTING_MAX} references and combinators on \
                 one value; flatten them"
            )));
        }
        if bound.evaluations > IN_PLACE_EVALUATIONS_MAX {
            return Err(SchemaError::TooLarge(format!(
                "the schema's references and combinators apply more than \
                 {IN_PLACE_EVALUATIONS_MAX} subschemas to one value; simplify them"
            )));
        }
    }
    Ok(())
}
