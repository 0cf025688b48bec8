//! [`Snapshot`]: the content of the source registry.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};
use trimaran_api::rest::schemas::SchemaBody;
use trimaran_types::schemas::ContextName;

/// A subject and a version number.
pub(super) type VersionKey = (String, i32);

/// The versions and the configuration of a registry.
#[derive(Debug, Default)]
pub(super) struct Snapshot {
    pub(super) versions: BTreeMap<VersionKey, SourceVersion>,
    /// The configurations by subject or context, with `None` for the default context.
    pub(super) configs: BTreeMap<Option<String>, Map<String, Value>>,
    /// The highest id that each context has assigned.
    pub(super) highest_ids: BTreeMap<ContextName, i32>,
}

/// A version in the source registry.
#[derive(Debug, Default)]
pub(super) struct SourceVersion {
    /// The schema with its id, version and GUID.
    pub(super) body: SchemaBody,
    pub(super) is_deleted: bool,
}

impl SourceVersion {
    /// Returns the versions that the schema refers to as a version of `subject`.
    pub(super) fn references(&self, subject: &str) -> impl Iterator<Item = VersionKey> {
        let (context, _) = ContextName::split(subject);
        self.body
            .references
            .iter()
            .flatten()
            .map(move |it| (context.qualify(&it.subject), it.version))
    }
}

impl Snapshot {
    /// Returns every version once, after the versions that it refers to unless they form a cycle.
    pub(super) fn in_dependency_order(&self) -> Vec<(&VersionKey, &SourceVersion)> {
        let (mut ordered, mut visited) = (Vec::new(), BTreeSet::new());
        // The flag tells whether the references of the entry have been pushed.
        let mut stack: Vec<_> = self.versions.iter().rev().map(|it| (it, false)).collect();
        while let Some(((key, version), is_expanded)) = stack.pop() {
            if is_expanded {
                ordered.push((key, version));
            } else if visited.insert(key) {
                stack.push(((key, version), true));
                let references = version.references(&key.0);
                let entries = references.filter_map(|it| self.versions.get_key_value(&it));
                stack.extend(entries.map(|entry| (entry, false)));
            }
        }
        ordered
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::selector::parse_reference;

    fn order(subjects: &[(&str, &[&str])]) -> Vec<String> {
        let mut snapshot = Snapshot::default();
        for (subject, references) in subjects {
            let references = references.iter().map(|it| format!("name={it}:1"));
            let references = references.map(|it| parse_reference(&it).unwrap());
            let body = SchemaBody {
                references: Some(references.collect()),
                ..SchemaBody::default()
            };
            let is_deleted = false;
            let version = SourceVersion { body, is_deleted };
            snapshot.versions.insert((subject.to_string(), 1), version);
        }
        let ordered = snapshot.in_dependency_order();
        ordered.iter().map(|(key, _)| key.0.clone()).collect()
    }

    #[test]
    fn references_come_before_their_users() {
        let ordered = order(&[("a", &["c", "b"]), ("b", &["c"]), ("c", &["d"]), ("d", &[])]);
        assert_eq!(ordered, ["d", "c", "b", "a"]);
    }

    #[test]
    fn circular_and_missing_references_lose_no_version() {
        let ordered = order(&[("a", &["b"]), ("b", &["a"]), ("c", &["missing"])]);
        assert_eq!(ordered, ["b", "a", "c"]);
    }
}
