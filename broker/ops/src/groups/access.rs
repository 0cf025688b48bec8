//! The caller's identity and permissions in a group.

use trimaran_broker_coordinators::groups::ClientIdentity;
use trimaran_security::acl::Resource;

use super::GroupOps;
use crate::RequestContext;

impl GroupOps {
    /// Returns the operations that the caller may perform on a group, as Kafka's bit field. Callers
    /// need no permission to learn their own.
    pub fn group_operations(&self, context: &RequestContext, group: &str) -> i32 {
        self.authorizer
            .access(context)
            .operations(Resource::group(group))
    }
}

/// Returns the caller as a coordinator knows it.
pub(crate) fn caller_identity(context: &RequestContext) -> ClientIdentity {
    ClientIdentity {
        principal: context.principal.clone(),
        address: context.peer_address.map(|address| address.ip()),
    }
}
