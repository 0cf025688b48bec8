//! Checks whether a reader schema can read a writer's data, by Avro's rules of schema resolution.
//!
//! apache-avro's checker compares references to named types by name only, and does not report the
//! path of a field. The rule names here are those of Avro's Java library.

use std::collections::{BTreeSet, VecDeque};

use super::excerpt;
use super::nodes::{Enum, Kind, Node, NodeId, Record, Table};
use crate::Incompatibility;

const FINDINGS_MAX: usize = 100;

/// Limits the comparisons of one check, because each reader type can meet each writer type.
const STEPS_MAX: usize = 5_000_000;

/// The cost of queueing a pair of types, relative to a comparison of two names.
const STEPS_PER_PAIR: usize = 4;

/// A longer path is reported by its last segments.
const PATH_SEGMENTS_MAX: usize = 64;

pub(super) fn check(reader: &Table, writer: &Table) -> Vec<Incompatibility> {
    let mut checker = Checker {
        reader,
        writer,
        pending: VecDeque::new(),
        visited: BTreeSet::new(),
        segments: Vec::new(),
        steps: 0,
        findings: Vec::new(),
    };
    checker.enqueue(reader.root, writer.root, None);
    // A queue replaces recursion, because chains of named types can be arbitrarily long.
    while let Some((reader_id, writer_id, path)) = checker.pending.pop_front() {
        checker.compare(reader_id, writer_id, path);
        if checker.steps > STEPS_MAX {
            let message = "the schemas have too many combinations of types to compare; use fewer \
                           named types or smaller unions";
            checker.report(None, "SCHEMA_TOO_COMPLEX", message.to_owned());
            break;
        }
    }
    checker.findings
}

/// The index of a path's last segment in [`Checker::segments`], or `None` for the root.
type Path = Option<usize>;

struct Checker<'a> {
    reader: &'a Table,
    writer: &'a Table,
    pending: VecDeque<(NodeId, NodeId, Path)>,
    visited: BTreeSet<(NodeId, NodeId)>,
    /// Each path segment, with the path of its parent.
    segments: Vec<(Path, &'a str)>,
    steps: usize,
    findings: Vec<Incompatibility>,
}

impl<'a> Checker<'a> {
    fn enqueue(&mut self, reader_id: NodeId, writer_id: NodeId, path: Path) {
        self.steps += STEPS_PER_PAIR;
        if self.visited.insert((reader_id, writer_id)) {
            self.pending.push_back((reader_id, writer_id, path));
        }
    }

    fn compare(&mut self, reader_id: NodeId, writer_id: NodeId, path: Path) {
        let (reader_table, writer_table) = (self.reader, self.writer);
        let reader = &reader_table.nodes[reader_id];
        let writer = &writer_table.nodes[writer_id];
        match (&reader.kind, &writer.kind) {
            (_, Kind::Union(branches)) => {
                for branch in branches {
                    self.enqueue(reader_id, *branch, path);
                }
            }
            (Kind::Union(branches), _) => self.compare_union(branches, writer_id, path),
            _ if !kinds_match(&reader.kind, &writer.kind) => {
                let message = format!(
                    "the reader's type `{}` cannot read the writer's type `{}`",
                    reader.label(),
                    writer.label()
                );
                self.report(path, "TYPE_MISMATCH", message);
            }
            _ if !self.names_match(reader, writer) => {
                let message = format!(
                    "the reader's type is named `{}` and the writer's `{}`; keep the name or add \
                     an alias",
                    reader.label(),
                    writer.label()
                );
                self.report(path, "NAME_MISMATCH", message);
            }
            (Kind::Fixed(expected), Kind::Fixed(actual)) if expected != actual => {
                let message = format!("the reader expects {expected} bytes, the writer {actual}");
                self.report(path, "FIXED_SIZE_MISMATCH", message);
            }
            (Kind::Enum(reader), Kind::Enum(writer)) => self.compare_enums(reader, writer, path),
            (Kind::Record(reader), Kind::Record(writer)) => {
                self.compare_records(reader, writer, path);
            }
            (Kind::Array(reader), Kind::Array(writer)) | (Kind::Map(reader), Kind::Map(writer)) => {
                let path = self.extend(path, "[]");
                self.enqueue(*reader, *writer, path);
            }
            _ => {}
        }
    }

    /// Selects the branch with the writer's full name, or else the first branch that matches.
    fn compare_union(&mut self, branches: &[NodeId], writer_id: NodeId, path: Path) {
        let (reader_table, writer_table) = (self.reader, self.writer);
        let writer = &writer_table.nodes[writer_id];
        self.steps += branches.len();
        let mut candidates = branches
            .iter()
            .map(|id| (*id, &reader_table.nodes[*id]))
            .filter(|(_, reader)| kinds_match(&reader.kind, &writer.kind));
        let branch = candidates
            .clone()
            .find(|(_, reader)| reader.label() == writer.label())
            .or_else(|| candidates.find(|(_, reader)| self.names_match(reader, writer)));
        match branch {
            Some((reader_id, _)) => self.enqueue(reader_id, writer_id, path),
            None => {
                let message = format!(
                    "the reader's union has no branch for the writer's type `{}`",
                    writer.label()
                );
                self.report(path, "MISSING_UNION_BRANCH", message);
            }
        }
    }

    fn names_match(&mut self, reader: &Node, writer: &Node) -> bool {
        let (Some(reader_name), Some(writer_name)) = (&reader.name, &writer.name) else {
            return true;
        };
        let aliases = &reader.annotations.aliases;
        self.steps += aliases.len();
        reader_name.simple() == writer_name.simple()
            || aliases.contains(&writer_name.relative_to(reader_name.namespace()))
    }

    fn compare_enums(&mut self, reader: &Enum, writer: &Enum, path: Path) {
        if reader.default.is_some() {
            return;
        }
        self.steps += writer.symbols.len();
        let symbols = writer.symbols.iter().map(String::as_str);
        let missing: Vec<&str> = symbols
            .filter(|symbol| !reader.positions.contains_key(*symbol))
            .collect();
        if !missing.is_empty() && self.findings.len() < FINDINGS_MAX {
            let message = format!(
                "the reader's enum lacks the symbols {}; add them or give the enum a default",
                excerpt(&missing.join(", "))
            );
            self.report(path, "MISSING_ENUM_SYMBOLS", message);
        }
    }

    fn compare_records(&mut self, reader: &'a Record, writer: &Record, path: Path) {
        for field in &reader.fields {
            let aliases = &field.annotations.aliases;
            self.steps += 1 + aliases.len();
            let mut names = std::iter::once(&field.name).chain(aliases);
            let path = self.extend(path, &field.name);
            match names.find_map(|name| writer.positions.get(name)) {
                Some(position) => self.enqueue(field.node, writer.fields[*position].node, path),
                None if field.default.is_some() => {}
                None => {
                    let message = format!(
                        "the reader's field `{}` is absent from the writer's schema and has no \
                         default value; give the field a default",
                        field.name
                    );
                    self.report(path, "READER_FIELD_MISSING_DEFAULT_VALUE", message);
                }
            }
        }
    }

    fn extend(&mut self, parent: Path, segment: &'a str) -> Path {
        self.segments.push((parent, segment));
        Some(self.segments.len() - 1)
    }

    fn report(&mut self, path: Path, rule: &'static str, message: String) {
        if self.findings.len() == FINDINGS_MAX {
            return;
        }
        let ancestors = std::iter::successors(path, |index| self.segments[*index].0);
        let mut text = String::new();
        for index in ancestors.take(PATH_SEGMENTS_MAX) {
            if !text.is_empty() && !text.starts_with('[') {
                text.insert(0, '.');
            }
            text.insert_str(0, self.segments[index].1);
        }
        self.findings.push(Incompatibility {
            path: text,
            rule,
            message,
        });
    }
}

/// Returns whether the kinds are equal, or the writer's can be promoted to the reader's.
fn kinds_match(reader: &Kind, writer: &Kind) -> bool {
    std::mem::discriminant(reader) == std::mem::discriminant(writer)
        || matches!(
            (reader, writer),
            (Kind::Long, Kind::Int)
                | (Kind::Float, Kind::Int | Kind::Long)
                | (Kind::Double, Kind::Int | Kind::Long | Kind::Float)
                | (Kind::String, Kind::Bytes)
                | (Kind::Bytes, Kind::String)
        )
}
