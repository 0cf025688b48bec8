//! `CreateAcls`: creates ACLs.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to create ACLs.
    pub struct CreateAclsRequest {
        /// The ACLs to create.
        pub creations: Vec<AclCreation>,
    }

    /// An ACL to create.
    pub struct AclCreation {
        /// The kind of resource, such as 2 for a topic.
        pub resource_type: i8,
        /// The resource's name or prefix.
        pub resource_name: String,
        /// How the name is matched: 3 for literally, 4 as a prefix.
        pub resource_pattern_type: i8 = 3,
        /// The principal that the ACL applies to.
        pub principal: String,
        /// The client address that the ACL applies to, or `*`.
        pub host: String,
        /// The operation, such as 3 for read or 4 for write.
        pub operation: i8,
        /// The permission: 2 denies and 3 allows.
        pub permission_type: i8,
    }

    /// The results of the creations.
    pub struct CreateAclsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// One result for each ACL, in the order of the request.
        pub results: Vec<AclCreationResult>,
    }

    /// The result for one ACL.
    pub struct AclCreationResult {
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
    }
}
