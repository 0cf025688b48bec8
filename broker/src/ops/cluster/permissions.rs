//! The permission checks that operations of several subjects share, and those on the cluster.

use trimaran_security::acl::{Operation, Resource};

use crate::ops::{OpResult, Ops, RequestContext};

impl Ops {
    /// Fails like [`Access::require`], but writes nothing to the audit log unless it fails.
    ///
    /// It is for the checks that accompany an operation's own, so that `authorizer.mode = report`
    /// logs each request once. A front end calls it where a denial takes precedence over the errors
    /// of decoding, and an operation calls it again after a wait.
    ///
    /// # Errors
    /// Returns the authorisation error of the resource's type.
    ///
    /// [`Access::require`]: crate::ops::security::Access::require
    pub(crate) fn reject_if_denied(
        &self,
        context: &RequestContext,
        operation: Operation,
        resource: Resource<'_>,
    ) -> OpResult<()> {
        let access = self.access(context);
        if access.is_visible(operation, resource) {
            return Ok(());
        }
        access.require(operation, resource)
    }

    /// Returns Kafka's bit field of the operations that the caller may run on the cluster. It is
    /// empty without Describe on the cluster.
    pub(crate) fn cluster_operations(&self, context: &RequestContext) -> i32 {
        let access = self.access(context);
        match access.is_visible(Operation::Describe, Resource::CLUSTER) {
            true => access.operations(Resource::CLUSTER),
            false => 0,
        }
    }

    /// Requires permission for `operation` on the cluster.
    pub(in crate::ops) fn require_on_cluster(
        &self,
        context: &RequestContext,
        operation: Operation,
    ) -> OpResult<()> {
        self.access(context).require(operation, Resource::CLUSTER)
    }
}
