//! The ACLs with which a promotion keeps producers from writing to the source. No mirror of this cluster copies them.

use std::collections::BTreeSet;

use trimaran_metadata::record::{Mirror, MirrorTopic};
use trimaran_metadata::{MetadataImage, MetadataVersion};
use trimaran_security::acl::{Acl, Operation, PatternType, Permission, ResourceType};

/// The operations for which a fence can have an ACL. It denies the first, and allows the others.
pub const FENCE_OPERATIONS: [Operation; 3] = [
    Operation::Write,
    Operation::Read,
    Operation::DescribeConfigs,
];

/// Returns a fence's ACL for one operation.
pub fn fence_acl(topic: &str, operation: Operation) -> Acl {
    Acl {
        resource_type: ResourceType::Topic,
        resource_name: topic.to_owned(),
        pattern_type: PatternType::Literal,
        principal: "User:*".to_owned(),
        host: "*".to_owned(),
        operation,
        permission: if operation == Operation::Write {
            Permission::Deny
        } else {
            Permission::Allow
        },
    }
}

/// Returns the operations of a topic's fence, or `None` if it may have one from before `metadata.version` 11.
pub fn recorded_fence(link: &MirrorTopic) -> Option<&[Operation]> {
    (*link != link.to_version_0()).then_some(&link.fence[..])
}

/// Returns the ACLs of a mirror's source that belong to a fence.
pub fn fence_acls(image: &MetadataImage, mirror: &Mirror) -> BTreeSet<Acl> {
    let mut acls = BTreeSet::new();
    let siblings = image
        .mirrors
        .iter()
        .filter(|other| other.source_cluster_id == mirror.source_cluster_id);
    for link in siblings
        .flat_map(|other| image.mirrors.topics_of(&other.name))
        .map(|topic| &topic.link)
    {
        let unrecorded =
            (image.metadata_version() < MetadataVersion::V11).then_some(&Operation::Write);
        acls.extend(
            link.fence
                .iter()
                .chain(unrecorded)
                .map(|operation| fence_acl(link.name.as_str(), *operation)),
        );
    }
    // A writable topic may have been fenced by an earlier release, or by a mirror that has been deleted with its records.
    for topic in image.topics.iter().filter(|_| !mirror.scope.standby) {
        let link = image.mirrors.topic(topic.topic_id).map(|topic| &topic.link);
        if link.is_none_or(|link| link.phase.is_writable() && recorded_fence(link).is_none()) {
            let possible =
                FENCE_OPERATIONS.map(|operation| fence_acl(topic.name.as_str(), operation));
            acls.extend(possible.into_iter().filter(|acl| !image.acls.contains(acl)));
        }
    }
    acls
}
