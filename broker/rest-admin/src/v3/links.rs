//! Builds all absolute links and resource names of the v3 API.

use trimaran_api::rest::{Link, ListMetadata, Metadata};
use trimaran_broker_rest_common::Caller;

/// Builds the links of one cluster.
#[derive(Debug, Clone, Copy)]
pub(super) struct Links<'a>(pub(super) &'a Caller);

impl Links<'_> {
    /// Returns the URL of `subpath` under `/v3/clusters/{cluster}`. An empty `subpath` means the
    /// cluster itself.
    pub(super) fn url(self, subpath: &str) -> String {
        let cluster_id = self.0.ops.metadata.cluster_id();
        self.0.url(&format!("/v3/clusters/{cluster_id}{subpath}"))
    }

    pub(super) fn related(self, subpath: &str) -> Link {
        Link {
            related: self.url(subpath),
        }
    }

    /// Returns the `metadata` of a resource, with the resource name `crn:///kafka={cluster}{name}`.
    pub(super) fn resource(self, subpath: &str, name: &str) -> Metadata {
        Metadata {
            this: self.url(subpath),
            resource_name: Some(format!(
                "crn:///kafka={}{name}",
                self.0.ops.metadata.cluster_id()
            )),
        }
    }

    /// Returns the `metadata` of a list.
    pub(super) fn list(self, subpath: &str) -> ListMetadata {
        ListMetadata {
            this: self.url(subpath),
            next: None,
        }
    }
}
