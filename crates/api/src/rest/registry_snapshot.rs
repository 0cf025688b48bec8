//! [`Snapshot`]: the content of another schema registry, which an import or a mirror copies.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};
use trimaran_types::schemas::ContextName;

use super::schemas::SchemaBody;

/// A subject and a version number.
pub type VersionKey = (String, i32);

/// The versions and the configuration of a registry.
#[derive(Debug, Default)]
pub struct Snapshot {
    /// The live and the soft-deleted versions.
    pub versions: BTreeMap<VersionKey, SourceVersion>,
    /// The configurations by subject or context, with `None` for the default context.
    pub configs: BTreeMap<Option<String>, Map<String, Value>>,
    /// The highest id that each context has assigned.
    pub highest_ids: BTreeMap<ContextName, i32>,
}

/// A version in the source registry.
#[derive(Debug, Default)]
pub struct SourceVersion {
    /// The schema with its id, version and GUID.
    pub body: SchemaBody,
    /// Whether the version is soft-deleted.
    pub is_deleted: bool,
}

impl SourceVersion {
    /// Returns the versions that the schema refers to as a version of `subject`.
    pub fn references(&self, subject: &str) -> impl Iterator<Item = VersionKey> {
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
    pub fn in_dependency_order(&self) -> Vec<(&VersionKey, &SourceVersion)> {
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
    use crate::rest::schemas::ReferenceData;

    fn order(subjects: &[(&str, &[&str])]) -> Vec<String> {
        let mut snapshot = Snapshot::default();
        for (subject, references) in subjects {
            let references = references.iter().map(|it| ReferenceData {
                name: "name".to_owned(),
                subject: it.to_string(),
                version: 1,
            });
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
