//! Decides whether a reader's schema accepts the data that a writer's schema allows.
//!
//! The rules and their names follow Confluent's registry. A schema is split into parts that must
//! all hold: its own keywords, its unions, and the parts of its `$ref` and `allOf`. Each part of
//! the reader must follow from one part of the writer. This module handles the parts and recursion;
//! `scalars` and `containers` compare the keywords.

mod containers;
mod scalars;
#[cfg(test)]
mod tests;

use std::collections::{HashMap, HashSet};

use jsonschema::Validator;
use trimaran_types::schemas::CompatibilityPolicy;

use super::excerpt;
use super::graph::{FALSE, Graph, Node, NodeId, TRUE, types};
use crate::Incompatibility;

/// Maximum work of one check, in comparisons of subschemas, names and values.
const STEPS_MAX: usize = 2_000_000;
/// Maximum number of nested comparisons, which bounds the stack.
const DEPTH_MAX: usize = 200;
/// Maximum number of incompatibilities that one check lists.
const REPORTS_MAX: usize = 100;
/// The rules that the policy `LENIENT` lifts. It assumes that data has only declared properties.
const LENIENT_RULES: [&str; 6] = [
    "ADDITIONAL_PROPERTIES_NARROWED",
    "ADDITIONAL_PROPERTIES_REMOVED",
    "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
    "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
    "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
];

/// Returns the reasons why `reader` rejects data that `writer` allows.
pub(super) fn check(
    reader: &Graph,
    writer: &Graph,
    policy: CompatibilityPolicy,
) -> Vec<Incompatibility> {
    let mut checker = Checker {
        policy,
        reader,
        writer,
        is_reversed: false,
        is_trial: false,
        path: "#".to_owned(),
        reports: Vec::new(),
        failures: 0,
        steps: 0,
        depth: 0,
        assumed: HashSet::new(),
        assumption_order: Vec::new(),
        refuted: HashSet::new(),
        next_branch: HashMap::new(),
        patterns: HashMap::new(),
    };
    checker.compare(reader.root, writer.root);
    if checker.steps > STEPS_MAX {
        return vec![Incompatibility {
            path: "#".to_owned(),
            rule: "SCHEMA_TOO_COMPLEX",
            message: "the schemas are too complex to compare; simplify their unions and \
                      references, or set the subject's compatibility level to NONE"
                .to_owned(),
        }];
    }
    checker.reports
}

/// One of the conditions of a schema.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Part {
    /// The keywords of a node, other than `$ref`, `allOf`, `anyOf` and `oneOf`.
    Keywords(NodeId),
    /// The `anyOf` or `oneOf` of a node.
    Union(NodeId, &'static str),
}

/// The claim that a reader's part accepts the values of `types` that a writer's part allows.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Goal {
    reader: Part,
    writer: Part,
    types: u8,
    is_reversed: bool,
}

struct Checker<'a> {
    policy: CompatibilityPolicy,
    reader: &'a Graph,
    writer: &'a Graph,
    /// Whether the two graphs have changed roles, as they do under `not`.
    is_reversed: bool,
    /// Whether failures are only counted, because an alternative may still succeed.
    is_trial: bool,
    path: String,
    reports: Vec<Incompatibility>,
    /// The failures of the current trial, or of the whole check outside trials.
    failures: usize,
    steps: usize,
    depth: usize,
    /// The goals that are proven or in progress. Assuming the latter ends recursion.
    assumed: HashSet<Goal>,
    /// Lets a failed trial retract its goals, which may rest on a false assumption.
    assumption_order: Vec<Goal>,
    refuted: HashSet<Goal>,
    /// The branch of each union to try first. Versions mostly keep the order of their branches.
    next_branch: HashMap<NodeId, usize>,
    patterns: HashMap<&'a str, Option<Validator>>,
}

impl<'a> Checker<'a> {
    fn report(&mut self, rule: &'static str, message: impl FnOnce() -> String) {
        if self.policy == CompatibilityPolicy::Lenient && LENIENT_RULES.contains(&rule) {
            return;
        }
        self.failures += 1;
        if !self.is_trial && self.reports.len() < REPORTS_MAX {
            let report = Incompatibility {
                path: self.path.clone(),
                rule,
                message: message(),
            };
            if !self.reports.contains(&report) {
                self.reports.push(report);
            }
        }
    }

    /// Accounts for work, and returns whether the check may continue.
    fn spend(&mut self, steps: usize) -> bool {
        self.steps = self.steps.saturating_add(steps);
        self.steps <= STEPS_MAX
    }

    /// Runs `check` with `segments` appended to the path.
    fn at(&mut self, segments: &[&str], check: impl FnOnce(&mut Self)) {
        let length = self.path.len();
        if !self.is_trial {
            for segment in segments {
                self.path.push('/');
                self.path += &excerpt(segment).replace('~', "~0").replace('/', "~1");
            }
        }
        check(self);
        self.path.truncate(length);
    }

    /// Returns whether `check` finds no incompatibility, and reports none.
    fn trial(&mut self, check: impl FnOnce(&mut Self)) -> bool {
        let assumptions = self.assumption_order.len();
        let failures = std::mem::take(&mut self.failures);
        let was_trial = std::mem::replace(&mut self.is_trial, true);
        check(self);
        self.is_trial = was_trial;
        let passed = std::mem::replace(&mut self.failures, failures) == 0;
        if !passed {
            for goal in self.assumption_order.drain(assumptions..) {
                self.assumed.remove(&goal);
            }
        }
        passed
    }

    fn accepts(&mut self, reader: NodeId, writer: NodeId) -> bool {
        self.trial(|checker| checker.compare(reader, writer))
    }

    /// Returns whether the writer's node accepts all that the reader's node allows.
    fn accepts_reversed(&mut self, reader: NodeId, writer: NodeId) -> bool {
        self.reverse();
        let accepts = self.accepts(writer, reader);
        self.reverse();
        accepts
    }

    fn reverse(&mut self) {
        std::mem::swap(&mut self.reader, &mut self.writer);
        self.is_reversed = !self.is_reversed;
    }

    fn compare(&mut self, reader: NodeId, writer: NodeId) {
        let writer_parts = self.parts(self.writer, writer);
        self.compare_with_parts(reader, &writer_parts, types::ALL);
    }

    /// Splits a node into at least one part.
    fn parts(&mut self, graph: &Graph, id: NodeId) -> Vec<Part> {
        let mut parts = Vec::new();
        let mut pending = vec![id];
        while self.spend(1)
            && let Some(id) = pending.pop()
        {
            let node = &graph.nodes[id];
            if id == FALSE || has_keywords(node) {
                parts.push(Part::Keywords(id));
            }
            for keyword in ["anyOf", "oneOf"] {
                if node.lists.contains_key(keyword) {
                    parts.push(Part::Union(id, keyword));
                }
            }
            pending.extend(node.list("allOf").iter().rev());
            pending.extend(node.single("$ref"));
        }
        if parts.is_empty() {
            parts.push(Part::Keywords(TRUE));
        }
        parts
    }

    fn compare_with_parts(&mut self, reader: NodeId, writer_parts: &[Part], types: u8) {
        let reader_parts = self.parts(self.reader, reader);
        let is_aligned = reader_parts.len() == writer_parts.len();
        for (index, part) in reader_parts.into_iter().enumerate() {
            let counterpart = is_aligned.then(|| writer_parts[index]);
            self.compare_part(part, writer_parts, counterpart, types);
        }
    }

    /// Checks that `reader` follows from one of `writer_parts`. If it does not, `counterpart` is
    /// the part whose differences explain why.
    fn compare_part(
        &mut self,
        reader: Part,
        writer_parts: &[Part],
        counterpart: Option<Part>,
        types: u8,
    ) {
        if let [writer] = writer_parts {
            return self.prove(reader, *writer, types);
        }
        for writer in counterpart.iter().chain(writer_parts) {
            if self.trial(|checker| checker.prove(reader, *writer, types)) {
                return;
            }
        }
        match counterpart {
            Some(writer) => self.prove(reader, writer, types),
            None => self.report("PRODUCT_TYPE_EXTENDED", || {
                "the reader's schema combines a condition that the writer's schema does not \
                 guarantee; remove it, or loosen it"
                    .to_owned()
            }),
        }
    }

    fn prove(&mut self, reader: Part, writer: Part, types: u8) {
        let goal = Goal {
            reader,
            writer,
            types,
            is_reversed: self.is_reversed,
        };
        if self.depth >= DEPTH_MAX {
            self.steps = usize::MAX;
        }
        if !self.spend(1) || reader == Part::Keywords(TRUE) {
            return;
        }
        if self.is_trial && (self.failures > 0 || self.refuted.contains(&goal)) {
            self.failures += 1;
            return;
        }
        if !self.assumed.insert(goal) {
            return;
        }
        self.assumption_order.push(goal);
        let failures = self.failures;
        self.depth += 1;
        match (reader, writer) {
            (_, Part::Union(id, keyword)) => self.compare_writer_union(reader, id, keyword, types),
            (Part::Union(id, keyword), Part::Keywords(writer)) => {
                self.compare_reader_union(id, keyword, writer, types);
            }
            (Part::Keywords(reader), Part::Keywords(writer)) => {
                self.compare_keywords(reader, writer, types);
            }
        }
        self.depth -= 1;
        if self.failures > failures {
            self.refuted.insert(goal);
        }
    }

    /// The reader must accept every branch of the writer's union.
    fn compare_writer_union(&mut self, reader: Part, writer: NodeId, keyword: &str, types: u8) {
        let graph = self.writer;
        let branches = graph.nodes[writer].list(keyword);
        if keyword == "anyOf" && branches.len() > 1 && matches!(reader, Part::Union(_, "oneOf")) {
            return self.report("COMBINED_TYPE_CHANGED", || {
                "the reader has `oneOf` where the writer has `anyOf`, so it rejects values that \
                 match several branches; keep `anyOf`"
                    .to_owned()
            });
        }
        if self.spend(branches.len()) {
            for branch in branches {
                let parts = self.parts(graph, *branch);
                self.compare_writer_branch(reader, &parts, types);
            }
        }
    }

    fn compare_writer_branch(&mut self, reader: Part, parts: &[Part], types: u8) {
        // A nested union, or several parts together, may match a reader's branch only as a whole.
        if let Part::Union(id, keyword) = reader
            && !matches!(parts, [Part::Keywords(_)])
            && self.has_accepting_branch(id, keyword, parts, types)
        {
            return;
        }
        self.compare_part(reader, parts, parts.first().copied(), types);
    }

    /// For each type that the writer allows, one branch of the reader's union must accept it.
    fn compare_reader_union(&mut self, reader: NodeId, keyword: &str, writer: NodeId, types: u8) {
        let graph = self.reader;
        let branches = graph.nodes[reader].list(keyword);
        let parts = [Part::Keywords(writer)];
        let written = written_types(&self.writer.nodes[writer]) & types;
        let mut unsupported = 0_u8;
        for single_type in (0..7).map(|bit| 1_u8 << bit) {
            if written & single_type == 0
                || self.has_accepting_branch(reader, keyword, &parts, single_type)
                || !self.spend(branches.len())
            {
                continue;
            }
            let mut candidates = (branches.iter().enumerate())
                .filter(|(_, branch)| graph.types(**branch) & single_type != 0);
            match (candidates.next(), candidates.next()) {
                (None, _) => unsupported |= single_type,
                (Some((index, branch)), None) => {
                    self.at(&[keyword, &index.to_string()], |checker| {
                        checker.compare_with_parts(*branch, &parts, single_type);
                    });
                }
                _ => {
                    return self.report("COMBINED_TYPE_SUBSCHEMAS_CHANGED", || {
                        format!(
                            "no branch of the reader's `{keyword}` accepts every {} that the \
                             writer allows; keep the existing branches, and add new ones",
                            types::describe(single_type)
                        )
                    });
                }
            }
        }
        if unsupported != 0 {
            self.report("SUM_TYPE_NARROWED", || {
                let names = types::describe(unsupported);
                format!("the writer allows {names}; add such a branch to the reader's `{keyword}`")
            });
        }
    }

    fn has_accepting_branch(
        &mut self,
        reader: NodeId,
        keyword: &str,
        writer_parts: &[Part],
        types: u8,
    ) -> bool {
        let graph = self.reader;
        let branches = graph.nodes[reader].list(keyword);
        let first = self.next_branch.get(&reader).copied().unwrap_or(0);
        for index in (first..first + branches.len()).map(|index| index % branches.len()) {
            let branch = branches[index];
            if self.trial(|checker| checker.compare_with_parts(branch, writer_parts, types)) {
                self.next_branch.insert(reader, index + 1);
                return true;
            }
        }
        false
    }

    fn compare_keywords(&mut self, reader: NodeId, writer: NodeId, types: u8) {
        let (reader_graph, writer_graph): (&'a Graph, &'a Graph) = (self.reader, self.writer);
        let (reader, writer) = (&reader_graph.nodes[reader], &writer_graph.nodes[writer]);
        let written = written_types(writer) & types;
        self.compare_types(reader, written);
        let shared = written & reader.types();
        if shared == 0 {
            return;
        }
        self.compare_scalars(reader, writer, shared);
        if shared & types::OBJECT != 0 {
            self.compare_objects(reader, writer);
        }
        if shared & types::ARRAY != 0 {
            self.compare_arrays(reader, writer);
        }
        self.compare_conditions(reader, writer);
    }

    /// Compares `not`, and `if` with its branches.
    fn compare_conditions(&mut self, reader: &Node, writer: &Node) {
        if let Some(excluded) = reader.single("not")
            && !self.accepts_reversed(excluded, writer.single("not").unwrap_or(FALSE))
        {
            self.at(&["not"], |checker| {
                checker.report("NOT_TYPE_EXTENDED", || {
                    "the reader's `not` excludes values that the writer allows; narrow or remove it"
                        .to_owned()
                });
            });
        }
        let Some(condition) = reader.single("if") else {
            return;
        };
        let is_unchanged = writer.single("if").is_some_and(|written| {
            self.accepts(condition, written) && self.accepts_reversed(condition, written)
        });
        if is_unchanged {
            self.compare_keyword("then", reader, writer);
            self.compare_keyword("else", reader, writer);
        } else {
            self.at(&["if"], |checker| {
                checker.report("CONDITION_CHANGED", || {
                    "the reader's `if` is new or differs from the writer's; keep the writer's \
                     condition, or remove it"
                        .to_owned()
                });
            });
        }
    }

    /// Compares the subschemas of a keyword that allows everything if it is absent.
    fn compare_keyword(&mut self, keyword: &str, reader: &Node, writer: &Node) {
        if let Some(reader) = reader.single(keyword) {
            let writer = writer.single(keyword).unwrap_or(TRUE);
            self.at(&[keyword], |checker| checker.compare(reader, writer));
        }
    }
}

fn has_keywords(node: &Node) -> bool {
    !node.assertions.is_empty()
        || !node.maps.is_empty()
        || node.lists.contains_key("prefixItems")
        || node.singles.keys().any(|keyword| *keyword != "$ref")
}

/// Returns the types of a writer's values. As in Confluent's registry, a schema that has no `type`
/// but has `properties` describes objects, and one that has `items` describes arrays.
fn written_types(node: &Node) -> u8 {
    let mut implied = 0_u8;
    if node.maps.contains_key("properties") {
        implied |= types::OBJECT;
    }
    if node.singles.contains_key("items") || node.lists.contains_key("prefixItems") {
        implied |= types::ARRAY;
    }
    if node.excluded_types == 0 && implied != 0 {
        implied
    } else {
        node.types()
    }
}
