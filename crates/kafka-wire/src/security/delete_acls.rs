//! `DeleteAcls`: deletes the ACLs that match filters.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to delete ACLs.
    pub struct DeleteAclsRequest {
        /// The filters that select the ACLs.
        pub filters: Vec<AclFilter>,
    }

    /// A filter for ACLs.
    pub struct AclFilter {
        /// The kind of resource to match, or 1 for any.
        pub resource_type_filter: i8,
        /// The resource name to match, or `None` for any.
        pub resource_name_filter: Option<String>,
        /// The pattern type to match, or 1 for any.
        pub pattern_type_filter: i8 = 3,
        /// The principal to match, or `None` for any.
        pub principal_filter: Option<String>,
        /// The host to match, or `None` for any.
        pub host_filter: Option<String>,
        /// The operation to match, or 1 for any.
        pub operation: i8,
        /// The permission to match, or 1 for any.
        pub permission_type: i8,
    }

    /// The results of the deletions.
    pub struct DeleteAclsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// One result for each filter, in the order of the request.
        pub filter_results: Vec<FilterResult>,
    }

    /// The result for one filter.
    pub struct FilterResult {
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// The ACLs that the filter selected.
        pub matching_acls: Vec<MatchingAcl>,
    }

    /// A selected ACL, and the result of its deletion.
    pub struct MatchingAcl {
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// The kind of resource, such as 2 for a topic.
        pub resource_type: i8,
        /// The resource's name or prefix.
        pub resource_name: String,
        /// How the name is matched: 3 for literally, 4 as a prefix.
        pub pattern_type: i8 = 3,
        /// The principal that the ACL applies to.
        pub principal: String,
        /// The client address that the ACL applies to, or `*`.
        pub host: String,
        /// The operation, such as 3 for read or 4 for write.
        pub operation: i8,
        /// The permission: 2 denies and 3 allows.
        pub permission_type: i8,
    }
}
