//! The *origins* of a topic: the topics from which the cluster has copied its records (ADR 0076).
//!
//! Reading a copy needs Read on the copy and on each of its origins. Diverged records exist nowhere else, so changing
//! them needs the same permission on their origins too. The subject of a diverged schema has an origin in the same way.

use trimaran_security::acl::{AclPolicy, Decision, Operation, Requester, Resource, ResourceType};
use trimaran_types::{diverged_schema_origin, side_topic_origin};

use super::MetadataImage;
use crate::settings::ORIGIN_TOPICS;

/// Returns the origins of `topic`, whose value of [`ORIGIN_TOPICS`] is `setting`. Without one, the name of a
/// topic with diverged records says where they come from, which also protects those of earlier releases.
pub fn origins_of<'a>(topic: &'a str, setting: Option<&'a str>) -> impl Iterator<Item = &'a str> {
    let list = setting.or_else(|| side_topic_origin(topic));
    list.into_iter()
        .flat_map(|list| list.split(','))
        .filter(|name| !name.is_empty())
}

/// Returns the value of [`ORIGIN_TOPICS`] that `copy` needs if it gets the records of `source`, whose own value
/// is `setting`. Returns `None` if the name of the copy already says the same.
pub fn origins_for_copy(copy: &str, source: &str, setting: Option<&str>) -> Option<String> {
    let mut names: Vec<&str> = origins_of(source, setting).collect();
    names.retain(|name| *name != source);
    names.push(source);
    names.retain(|name| *name != copy);
    (!origins_of(copy, None).eq(names.iter().copied())).then(|| names.join(","))
}

impl MetadataImage {
    /// Returns the resources on which a caller needs `operation` too, besides its permission on `resource`.
    pub fn guarding_origins<'a>(
        &'a self,
        operation: Operation,
        resource: Resource<'a>,
    ) -> impl Iterator<Item = Resource<'a>> {
        let is_guarded = match operation {
            Operation::Read => true,
            Operation::Write | Operation::Delete | Operation::AlterConfigs => {
                side_topic_origin(resource.name).is_some()
            }
            _ => false,
        };
        let topics = (is_guarded && resource.resource_type == ResourceType::Topic).then(|| {
            let setting = self.configs.topic_value(resource.name, ORIGIN_TOPICS);
            origins_of(resource.name, setting)
        });
        let subject = (resource.resource_type == ResourceType::Subject)
            .then(|| diverged_schema_origin(resource.name));
        let names = topics.into_iter().flatten().chain(subject.flatten());
        names.map(move |name| Resource::new(resource.resource_type, name))
    }

    /// Decides whether `requester` may perform `operation` on `resource`. If only the rules of an origin
    /// forbid that, returns their decision and that origin.
    pub fn decide_access<'a>(
        &'a self,
        policy: &AclPolicy,
        requester: Requester<'_>,
        operation: Operation,
        resource: Resource<'a>,
    ) -> (Decision<'a>, Option<&'a str>) {
        let decide = |resource| policy.decide(&self.acls, requester, operation, resource);
        let own = decide(resource);
        let denial = self
            .guarding_origins(operation, resource)
            .map(|origin| (decide(origin), Some(origin.name)))
            .find(|(decision, _)| own.is_allowed() && !decision.is_allowed());
        denial.unwrap_or((own, None))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DIVERGED: &str = "a.diverged-1799040356";

    #[test]
    fn origins_guard_reads_of_copies_and_changes_of_diverged_records() {
        let subject = |name| Resource::new(ResourceType::Subject, name);
        let image = MetadataImage::default();
        for (operation, resource, expected) in [
            (
                Operation::Read,
                Resource::topic(DIVERGED),
                Some(Resource::topic("a")),
            ),
            (
                Operation::Write,
                Resource::topic(DIVERGED),
                Some(Resource::topic("a")),
            ),
            (
                Operation::Delete,
                Resource::topic(DIVERGED),
                Some(Resource::topic("a")),
            ),
            (Operation::Describe, Resource::topic(DIVERGED), None),
            (Operation::Read, Resource::group(DIVERGED), None),
            (
                Operation::Read,
                subject(":.eu:a.diverged-schema-7"),
                Some(subject(":.eu:a")),
            ),
            (Operation::Read, subject("diverged-schema-7"), None),
            (Operation::Read, subject("a.diverged-schema-"), None),
        ] {
            let origins: Vec<_> = image.guarding_origins(operation, resource).collect();
            assert_eq!(
                origins,
                Vec::from_iter(expected),
                "{operation:?} {resource}"
            );
        }
    }

    #[test]
    fn copy_inherits_the_origins_of_its_source() {
        for (copy, source, setting, expected) in [
            ("b", "a", None, Some("a")),
            ("c", "b", Some("a"), Some("a,b")),
            ("c", "b", Some(""), Some("b")),
            ("a", "b", Some("a"), Some("b")),
            ("b", DIVERGED, None, Some("a,a.diverged-1799040356")),
            ("a", "a", None, None),
            ("b", "b", Some("a"), Some("a")),
            (DIVERGED, "a", None, None),
            (DIVERGED, "a", Some("z"), Some("z,a")),
            (DIVERGED, "long", None, Some("long")),
            (DIVERGED, DIVERGED, Some(""), Some("")),
        ] {
            let origins = origins_for_copy(copy, source, setting);
            assert_eq!(origins.as_deref(), expected, "{copy} from {source}");
        }
    }
}
