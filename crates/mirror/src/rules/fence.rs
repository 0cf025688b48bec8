//! The ACLs with which a promotion keeps producers from writing to the source. No mirror copies its own.

use std::collections::BTreeSet;

use trimaran_metadata::record::MirrorTopic;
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
pub fn fence_acls(image: &MetadataImage, mirror: &str) -> BTreeSet<Acl> {
    let mut acls = BTreeSet::new();
    for link in image.mirrors.topics_of(mirror).map(|topic| &topic.link) {
        let acl = |operation: &Operation| fence_acl(link.name.as_str(), *operation);
        acls.extend(link.fence.iter().map(acl));
        // Earlier releases recorded no fences. An ACL that is here already is the operator's own.
        if link.phase.is_writable() && recorded_fence(link).is_none() {
            acls.extend(
                FENCE_OPERATIONS
                    .iter()
                    .map(acl)
                    .filter(|acl| !image.acls.contains(acl)),
            );
        } else if image.metadata_version() < MetadataVersion::V11 {
            acls.insert(acl(&Operation::Write));
        }
    }
    acls
}
