//! The permission checks on the cluster.

use serde_json::Value;
use trimaran_security::acl::{Operation, Resource};

use super::ClusterOps;
use crate::{OpResult, RequestContext};

impl ClusterOps {
    /// Returns Kafka's bit field of the operations that the caller may run on the cluster. It is
    /// empty without Describe on the cluster.
    pub fn cluster_operations(&self, context: &RequestContext) -> i32 {
        let access = self.authorizer.access(context);
        match access.is_visible(Operation::Describe, Resource::CLUSTER) {
            true => access.operations(Resource::CLUSTER),
            false => 0,
        }
    }

    /// Runs a change that needs Alter on the cluster, and writes its outcome to the audit log as
    /// `action`. A change that is only validated has no `details`, and is not logged.
    ///
    /// # Errors
    /// Fails without starting `change` if the caller lacks the permission.
    pub(super) async fn alter_cluster<T>(
        &self,
        context: &RequestContext,
        action: &'static str,
        details: Option<Value>,
        change: impl Future<Output = OpResult<T>>,
    ) -> OpResult<T> {
        self.authorizer
            .require_on_cluster(context, Operation::Alter)?;
        let result = change.await;
        if let Some(details) = details {
            self.authorizer
                .audit_change(context, action, Resource::CLUSTER, details, &result);
        }
        result
    }
}
