//! Compatibility of objects and arrays.
//!
//! A content model says which undeclared properties or items are allowed: any (open), none
//! (closed), or those that match a subschema (partially open).

use std::collections::BTreeSet;

use serde_json::{Value, json};
use trimaran_types::schemas::CompatibilityPolicy;

use super::Checker;
use crate::json::graph::{FALSE, Node, NodeId, TRUE};
use crate::json::{compile, excerpt};

/// The steps that compiling a pattern counts as.
const PATTERN_STEPS: usize = 1000;

impl<'a> Checker<'a> {
    pub(super) fn compare_objects(&mut self, reader: &'a Node, writer: &'a Node) {
        let (accepted, written) = (reader.map("properties"), writer.map("properties"));
        if !self.spend(accepted.len() + written.len()) {
            return;
        }
        for (name, &id) in accepted {
            self.at(&["properties", name], |checker| match written.get(name) {
                Some(&written) => checker.compare(id, written),
                None => checker.compare_added_property(name, id, writer),
            });
        }
        for (name, &id) in written {
            if !accepted.contains_key(name) {
                self.at(&["properties", name], |checker| {
                    checker.compare_removed_property(name, reader, id);
                });
            }
        }
        self.compare_required(reader, writer);
        self.compare_pattern_properties(reader, writer);
        self.compare_rest("additionalProperties", reader, writer);
        self.compare_dependencies(reader, writer);
        self.compare_keyword("propertyNames", reader, writer);
        if self.policy == CompatibilityPolicy::Strict {
            self.compare_keyword("unevaluatedProperties", reader, writer);
        }
    }

    /// Returns the subschemas that apply to a property that `object` does not declare.
    fn undeclared_schemas(&mut self, object: &'a Node, name: &str) -> Vec<NodeId> {
        let mut schemas = Vec::new();
        for (pattern, id) in object.map("patternProperties") {
            let is_compiled = self.patterns.contains_key(pattern.as_str());
            if !self.spend(name.len() + if is_compiled { 1 } else { PATTERN_STEPS }) {
                break;
            }
            let matcher = (self.patterns.entry(pattern.as_str()))
                .or_insert_with(|| compile(&json!({ "pattern": pattern })).ok());
            let name = Value::from(name);
            if matcher.as_ref().is_some_and(|it| it.is_valid(&name)) {
                schemas.push(*id);
            }
        }
        if schemas.is_empty() {
            schemas.push(rest(object, "additionalProperties"));
        }
        schemas
    }

    fn compare_added_property(&mut self, name: &str, reader: NodeId, writer: &'a Node) {
        let written = self.undeclared_schemas(writer, name);
        if written.iter().any(|id| self.accepts(reader, *id)) {
            return;
        }
        let name = excerpt(name);
        if written == [TRUE] {
            self.report("PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", || {
                format!(
                    "the reader constrains the property `{name}`, but the writer's object is open, \
                     so its data may already hold any value under that name. Properties can be \
                     added only to an object with \"additionalProperties\": false. To close this \
                     one, set the subject's compatibility level to NONE, register the closed \
                     schema, and restore the level"
                )
            });
        } else {
            let rule = "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL";
            self.report(rule, || {
                format!(
                    "the reader's property `{name}` rejects values that the writer's \
                     `patternProperties` or `additionalProperties` allow under that name; accept \
                     those values, or choose another name"
                )
            });
        }
    }

    fn compare_removed_property(&mut self, name: &str, reader: &'a Node, writer: NodeId) {
        let accepted = self.undeclared_schemas(reader, name);
        if accepted.iter().all(|id| self.accepts(*id, writer)) {
            return;
        }
        let rule = if accepted == [FALSE] {
            "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"
        } else {
            "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL"
        };
        self.report(rule, || {
            format!(
                "the writer has the property `{}`, which the reader neither declares nor accepts \
                 as an additional property; keep it as an optional property",
                excerpt(name)
            )
        });
    }

    fn compare_required(&mut self, reader: &Node, writer: &Node) {
        let required = self.names(reader.assertions.get("required"));
        let guaranteed = self.names(writer.assertions.get("required"));
        for name in required.difference(&guaranteed) {
            let property = reader.map("properties").get(*name);
            let graph = self.reader;
            if property.is_some_and(|id| graph.reference_chain(*id).any(|node| node.has_default)) {
                continue;
            }
            let is_new = property.is_some() && !writer.map("properties").contains_key(*name);
            let rule = if is_new && rest(writer, "additionalProperties") != TRUE {
                "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL"
            } else {
                "REQUIRED_ATTRIBUTE_ADDED"
            };
            self.at(&["required", name], |checker| {
                checker.report(rule, || {
                    format!(
                        "the reader requires the property `{}`, which the writer may omit; make it \
                         optional, or give it a default",
                        excerpt(name)
                    )
                });
            });
        }
    }

    /// Returns the strings in an array of property names.
    fn names<'v>(&mut self, array: Option<&'v Value>) -> BTreeSet<&'v str> {
        match array {
            Some(Value::Array(names)) if self.spend(names.len()) => {
                names.iter().filter_map(Value::as_str).collect()
            }
            _ => BTreeSet::new(),
        }
    }

    /// Different patterns are assumed to match different names.
    fn compare_pattern_properties(&mut self, reader: &Node, writer: &Node) {
        let accepted = reader.map("patternProperties");
        let written = writer.map("patternProperties");
        let patterns: BTreeSet<&String> = accepted.keys().chain(written.keys()).collect();
        for pattern in patterns {
            let schema = |node: &Node| {
                let declared = node.map("patternProperties").get(pattern).copied();
                declared.unwrap_or_else(|| rest(node, "additionalProperties"))
            };
            self.at(&["patternProperties", pattern], |checker| {
                checker.compare(schema(reader), schema(writer));
            });
        }
    }

    /// Compares `additionalProperties`, or the `items` that follow a tuple.
    fn compare_rest(&mut self, keyword: &str, reader: &Node, writer: &Node) {
        let Some(accepted) = reader.single(keyword) else {
            return;
        };
        let written = rest(writer, keyword);
        let (noun, removed, narrowed) = match keyword {
            "items" => (
                "items",
                "ADDITIONAL_ITEMS_REMOVED",
                "ADDITIONAL_ITEMS_NARROWED",
            ),
            _ => (
                "properties",
                "ADDITIONAL_PROPERTIES_REMOVED",
                "ADDITIONAL_PROPERTIES_NARROWED",
            ),
        };
        self.at(&[keyword], |checker| {
            if accepted != FALSE && written != TRUE {
                checker.compare(accepted, written);
            } else if !checker.accepts(accepted, written) {
                checker.report(if accepted == FALSE { removed } else { narrowed }, || {
                    format!(
                        "the writer allows undeclared {noun} that the reader rejects; allow them \
                         as the writer does"
                    )
                });
            }
        });
    }

    fn compare_dependencies(&mut self, reader: &Node, writer: &Node) {
        let lists = reader.assertions.get("dependentRequired");
        for (name, list) in lists.and_then(Value::as_object).into_iter().flatten() {
            if !self.spend(1) {
                return;
            }
            let written = writer.assertions.get("dependentRequired");
            let written = written.and_then(|lists| lists.get(name));
            let (required, guaranteed) = (self.names(Some(list)), self.names(written));
            let Some(missing) = required.difference(&guaranteed).next() else {
                continue;
            };
            let rule = match written {
                None => "DEPENDENCY_ARRAY_ADDED",
                Some(_) if guaranteed.is_subset(&required) => "DEPENDENCY_ARRAY_EXTENDED",
                Some(_) => "DEPENDENCY_ARRAY_CHANGED",
            };
            self.at(&["dependencies", name], |checker| {
                checker.report(rule, || {
                    format!(
                        "the reader requires `{}` whenever `{}` is present, but the writer does \
                         not; remove that dependency",
                        excerpt(missing),
                        excerpt(name)
                    )
                });
            });
        }
        for (name, &id) in reader.map("dependentSchemas") {
            if !self.spend(1) {
                return;
            }
            let written = writer.map("dependentSchemas").get(name);
            self.at(&["dependencies", name], |checker| match written {
                Some(&written) => checker.compare(id, written),
                None if checker.accepts(id, TRUE) => {}
                None => checker.report("DEPENDENCY_SCHEMA_ADDED", || {
                    format!(
                        "the reader applies a schema whenever `{}` is present, but the writer does \
                         not; remove that dependency",
                        excerpt(name)
                    )
                }),
            });
        }
    }

    pub(super) fn compare_arrays(&mut self, reader: &Node, writer: &Node) {
        let (accepted, written) = (reader.list("prefixItems"), writer.list("prefixItems"));
        let length = accepted.len().max(written.len());
        if !self.spend(length) {
            return;
        }
        for index in 0..length {
            self.at(&["items", &index.to_string()], |checker| {
                match (accepted.get(index), written.get(index)) {
                    (Some(&accepted), Some(&written)) => checker.compare(accepted, written),
                    (Some(&id), None) => checker.compare_added_item(id, rest(writer, "items")),
                    (None, _) => {
                        checker.compare_removed_item(rest(reader, "items"), written[index]);
                    }
                }
            });
        }
        self.compare_rest("items", reader, writer);
        if reader.single("contains").is_some() && writer.single("contains").is_none() {
            self.at(&["contains"], |checker| {
                checker.report("CONTAINS_ADDED", || {
                    "the reader requires a matching item, but the writer does not; remove \
                     `contains`"
                        .to_owned()
                });
            });
        } else {
            self.compare_keyword("contains", reader, writer);
        }
        self.compare_keyword("unevaluatedItems", reader, writer);
    }

    fn compare_added_item(&mut self, item: NodeId, writer_rest: NodeId) {
        if self.accepts(item, writer_rest) {
            return;
        }
        let rule = if writer_rest == TRUE {
            "ITEM_ADDED_TO_OPEN_CONTENT_MODEL"
        } else {
            "ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL"
        };
        self.report(rule, || {
            "the reader's tuple rejects values that the writer allows as additional items at this \
             position; accept those values, or keep the tuple's length"
                .to_owned()
        });
    }

    fn compare_removed_item(&mut self, reader_rest: NodeId, item: NodeId) {
        if self.accepts(reader_rest, item) {
            return;
        }
        let rule = if reader_rest == FALSE {
            "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL"
        } else {
            "ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL"
        };
        self.report(rule, || {
            "the writer's tuple has an item at this position, which the reader neither declares \
             nor accepts as an additional item; keep it"
                .to_owned()
        });
    }
}

/// Returns the subschema for undeclared properties or items. `keyword` is `additionalProperties` or
/// `items`; without it, the corresponding `unevaluated` keyword applies.
fn rest(node: &Node, keyword: &str) -> NodeId {
    let unevaluated = match keyword {
        "items" => "unevaluatedItems",
        _ => "unevaluatedProperties",
    };
    // Other subschemas can evaluate properties and items, and so exempt them.
    let has_other_subschemas = node.lists.keys().any(|key| *key != "prefixItems")
        || node.maps.contains_key("dependentSchemas")
        || ["$ref", "if", "contains"]
            .iter()
            .any(|key| node.single(key).is_some());
    let fallback = node.single(unevaluated).filter(|_| !has_other_subschemas);
    node.single(keyword).or(fallback).unwrap_or(TRUE)
}
